/* SPDX-License-Identifier: Apache-2.0 */
/*
 * check_quotas.c: reads and checks the ZooKeeper quotas of the queues.
 *
 * zkq's own limits restrain only clients that obey them. A hard quota on the znodes in which a team may create children
 * also stops a client that does not. A quota above them would keep workers from writing results.
 */
#include "config.h"

#include <string.h>

#include "lib/diagnosis/doctor.h"
#include "lib/diagnosis/finding.h"
#include "lib/handle/handle.h"

#define QUOTAS "/zookeeper/quota"

/* The children of a queue that only submitters fill. */
static const char *const submitted[] = { "tasks", "inbox", "keys", "classes", "jobs", "requests", "schedules" };
#define SUBMITTED (sizeof submitted / sizeof *submitted)

/* ---- reading ---- */

/*
 * Returns whether the data of a quota, such as "count=-1,bytes=-1=;byteHardLimit=9;countHardLimit=-1", has a hard
 * limit.
 */
static bool
has_hard_limit(struct arena *arena, const struct raw_reply *reply)
{
	static const char key[] = "HardLimit=";

	if (reply->rc != RC_OK)
		return false;
	const char *text = arena_copy(arena, reply->data, reply->len);

	for (const char *at = strstr(text, key); at; at = strstr(at + 1, key))
		if (at[strlen(key)] != '-')
			return true;
	return false;
}

static void
on_quota(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct doctor *doctor = context;
	const char *path = strstr(request->path, QUOTAS) + strlen(QUOTAS);

	if (has_hard_limit(&doctor->call->arena, reply))
		add_string(doctor->facts.quotas,
		    arena_copy(&doctor->call->arena, path, (size_t)(strrchr(path, '/') - path)));
}

static void
on_quota_acl(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	struct doctor *doctor = context;

	if (reply->rc != RC_OK || doctor->facts.quota_open)
		return;
	for (int i = 0; i < reply->acl_count; i++)
		if (strcmp(reply->acl[i].scheme, "world") == 0 && reply->acl[i].perms & ~PERM_READ)
			doctor->facts.quota_open = arena_string(&doctor->call->arena, request->path);
}

static void
fetch_quota(struct doctor *doctor, const char *path)
{
	const char *limits = arena_printf(&doctor->call->arena, QUOTAS "%s/zookeeper_limits", path);

	call_send(doctor->call, &(struct raw_request){ .kind = REQ_GET, .path = limits }, on_quota, doctor, 0);
	call_send(doctor->call, &(struct raw_request){ .kind = REQ_ACL, .path = limits }, on_quota_acl, doctor, 0);
}

/* Returns the path of a queue, or of one of its children if that is not NULL. */
static const char *
queue_path(struct arena *arena, const struct facts *facts, const json_t *queue, const char *child)
{
	if (!child)
		return arena_printf(arena, "%s/queues/%s", facts->root, get_string(queue, "name"));
	return arena_printf(arena, "%s/queues/%s/%s", facts->root, get_string(queue, "name"), child);
}

int
doctor_read_quotas(struct doctor *doctor)
{
	struct facts *facts = &doctor->facts;
	struct arena *arena = &doctor->call->arena;

	/* The quotas are outside of a chroot. */
	if (doctor->call->handle->chroot[0])
		return ZKQ_OK;
	facts->quotas = json_array();
	fetch_quota(doctor, facts->root);
	fetch_quota(doctor, arena_printf(arena, "%s/queues", facts->root));
	EACH_ITEM (queue, facts->queues) {
		fetch_quota(doctor, queue_path(arena, facts, queue, NULL));
		for (size_t i = 0; i < SUBMITTED; i++)
			fetch_quota(doctor, queue_path(arena, facts, queue, submitted[i]));
	}
	return call_drain(doctor->call, 0);
}

/* ---- the check ---- */

/* Returns the path of a znode that has a hard quota and contains the queue's results, or NULL. */
static const char *
find_wide_quota(const struct checker *checker, const json_t *queue)
{
	const struct facts *facts = checker->facts;
	const char *const paths[] = { facts->root, arena_printf(checker->arena, "%s/queues", facts->root),
		queue_path(checker->arena, facts, queue, NULL) };

	for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
		if (contains_string(facts->quotas, paths[i]))
			return paths[i];
	return NULL;
}

static void
check_queue_quotas(const struct checker *checker)
{
	const struct facts *facts = checker->facts;
	const char *wide = NULL;
	const char *missing = NULL;
	int count = 0;

	EACH_ITEM (queue, facts->queues) {
		if (!wide)
			wide = find_wide_quota(checker, queue);
		for (size_t i = 0; i < SUBMITTED; i++) {
			const char *path = queue_path(checker->arena, facts, queue, submitted[i]);

			if (contains_string(facts->quotas, path))
				continue;
			if (!missing)
				missing = path;
			count++;
		}
	}

	/* With one queue, or in an open tree, there are no teams to separate. */
	const bool has_teams = json_array_size(facts->queues) > 1 && facts->trust == TREE_CLOSED;
	if (wide)
		REPORT(checker, LEVEL_WARNING, "QuotaTooWide", "{path}",
		    "when its ZooKeeper quota is exhausted, workers cannot write results",
		    "use smaller quotas if you can; see SHARING A CLUSTER in zkq-queue(1)",
		    .values = { TEXT("path", wide) });
	else if (missing && has_teams)
		REPORT(checker, LEVEL_NOTE, "QuotaMissing", "{path}",
		    "has no hard ZooKeeper quota ({count} such {count|znode|znodes}), so a client that "
		    "ignores zkq's limits can fill the servers' memory",
		    "if teams do not trust each other, set quotas; see SHARING A CLUSTER in zkq-queue(1)",
		    .values = { TEXT("path", missing), NUMBER("count", count) });
	else if (!missing && json_array_size(facts->quotas))
		REPORT(checker, LEVEL_OK, "QuotasOk", "quotas",
		    "set for every queue; they take effect if the servers have enforceQuota=true");
}

void
check_quotas(const struct checker *checker)
{
	const struct facts *facts = checker->facts;

	if (facts->quotas)
		check_queue_quotas(checker);
	if (facts->quota_open)
		REPORT(checker, LEVEL_WARNING, "QuotaUnprotected", "{path}", "any client can raise this quota",
		    "restrict the ACLs below /zookeeper/quota; see SHARING A CLUSTER in zkq-queue(1)",
		    .values = { TEXT("path", facts->quota_open) });
}
