/* SPDX-License-Identifier: Apache-2.0 */
/*
 * check_quotas.c: reads and checks the ZooKeeper quotas of the queues.
 *
 * zkq's own limits restrain only clients that obey them. A hard quota on the znodes in which a team may create children
 * also stops a client that does not. A quota above them would keep workers from writing results.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/words.h"
#include "lib/diagnosis/doctor.h"
#include "lib/diagnosis/finding.h"
#include "lib/handle/handle.h"

#define QUOTAS "/zookeeper/quota"
#define NEARLY_FULL_PERCENT 95

/* The children of a queue that only submitters fill. */
static const char *const submitted[] = { "tasks", "inbox", "keys", "classes", "jobs", "requests", "schedules" };
#define SUBMITTED (sizeof submitted / sizeof *submitted)

/* ---- reading ---- */

/*
 * Returns the number after key, or a negative one if there is none. The limits of a quota have the form
 * "count=-1,bytes=-1=;byteHardLimit=9;countHardLimit=-1", and its stats "count=1,bytes=5".
 */
static long long
read_number(const char *text, const char *key)
{
	const char *at = strstr(text, key);

	return at ? strtoll(at + strlen(key), NULL, 10) : UNKNOWN;
}

/* arg is the index of the quota. */
static void
on_quota_stats(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	struct doctor *doctor = context;

	if (reply->rc == RC_OK)
		put_string(json_array_get(doctor->facts.quotas, arg), "stats",
		    arena_copy(&doctor->call->arena, reply->data, reply->len));
}

static void
on_quota(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct doctor *doctor = context;
	struct arena *arena = &doctor->call->arena;

	if (reply->rc != RC_OK)
		return;
	const char *limits = arena_copy(arena, reply->data, reply->len);
	if (read_number(limits, "byteHardLimit=") < 0 && read_number(limits, "countHardLimit=") < 0)
		return;

	const char *start = strstr(request->path, QUOTAS) + strlen(QUOTAS);
	const char *path = arena_copy(arena, start, (size_t)(strrchr(start, '/') - start));
	const char *stats = arena_printf(arena, QUOTAS "%s/zookeeper_stats", path);
	json_t *quota = add_value(doctor->facts.quotas, json_object());

	put_string(quota, "path", path);
	put_string(quota, "limits", limits);
	call_send(doctor->call, &(struct raw_request){ .kind = REQ_GET, .path = stats }, on_quota_stats, doctor,
	    json_array_size(doctor->facts.quotas) - 1);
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

	facts->quotas = json_array();
	/* The root includes a chroot, on which the ensemble's operator may have set a quota. */
	for (const char *slash = strchr(facts->root + 1, '/'); slash; slash = strchr(slash + 1, '/'))
		fetch_quota(doctor, arena_copy(arena, facts->root, (size_t)(slash - facts->root)));
	fetch_quota(doctor, facts->root);
	fetch_quota(doctor, arena_printf(arena, "%s/queues", facts->root));
	EACH_ITEM (queue, facts->queues) {
		fetch_quota(doctor, queue_path(arena, facts, queue, NULL));
		fetch_quota(doctor, queue_path(arena, facts, queue, "done"));
		for (size_t i = 0; i < SUBMITTED; i++)
			fetch_quota(doctor, queue_path(arena, facts, queue, submitted[i]));
	}
	return call_drain(doctor->call, 0);
}

/* ---- the check ---- */

/* Returns whether the subtree of path has the results of a queue. */
static bool
covers_results(const struct checker *checker, const char *path)
{
	const char *prefix = arena_printf(checker->arena, "%s/", path);

	EACH_ITEM (queue, checker->facts->queues)
		if (has_prefix(queue_path(checker->arena, checker->facts, queue, "done/"), prefix))
			return true;
	return false;
}

static bool
has_quota(const struct facts *facts, const char *path)
{
	EACH_ITEM (quota, facts->quotas)
		if (has_string(quota, "path", path))
			return true;
	return false;
}

/* The probes of check_permissions() have no data, so they pass a quota on bytes that is exhausted. */
static void
check_quota_use(const struct checker *checker, const json_t *quota)
{
	static const struct {
		const char *limit, *used, *unit;
	} kinds[] = { { "byteHardLimit=", "bytes=", "bytes" }, { "countHardLimit=", "count=", "znodes" } };

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
		const long long limit = read_number(get_string_or(quota, "limits", ""), kinds[i].limit);
		const long long used = read_number(get_string_or(quota, "stats", ""), kinds[i].used);
		const double percent = limit > 0 ? MIN((double)used * 100 / (double)limit, 100) : 100;

		if (limit >= 0 && used >= 0 && percent >= NEARLY_FULL_PERCENT)
			REPORT(checker, LEVEL_WARNING, "QuotaNearlyFull", "{path}",
			    "{used_percent}% of its hard ZooKeeper quota of {limit} {unit} is used; when it is "
			    "exhausted, workers cannot write results",
			    "raise it in zkCli.sh: see listquota and setquota", quota,
			    { NUMBER("used_percent", percent), NUMBER("limit", limit), TEXT("unit", kinds[i].unit) });
	}
}

static void
check_queue_quotas(const struct checker *checker)
{
	const struct facts *facts = checker->facts;
	const char *wide = NULL;
	const char *missing = NULL;
	int count = 0;

	EACH_ITEM (quota, facts->quotas) {
		if (!covers_results(checker, get_string(quota, "path")))
			continue;
		if (!wide)
			wide = get_string(quota, "path");
		check_quota_use(checker, quota);
	}

	EACH_ITEM (queue, facts->queues) {
		for (size_t i = 0; i < SUBMITTED; i++) {
			const char *path = queue_path(checker->arena, facts, queue, submitted[i]);

			if (has_quota(facts, path))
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
