/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl_probe.c: asks all servers at once, because each has its own configuration.
 *
 * The probe reads, because even a write that fails is added to the transaction log. It reads the ACL before and after
 * the data, so that a tree that is just being secured or opened is not mistaken for one whose ACLs are ignored.
 */
#include "config.h"

#include "zk/acl_probe.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/alloc.h"
#include "zk/link.h"
#include "zk/resolve.h"

#define PROBED_CHILD "queues" /* every tree has it, and only holders of an access key may read it */
#define FIRST_ANSWER_MS 10000 /* the caller has just reached a server, so only a very busy one needs this long */
#define OTHER_ANSWERS_MS 1000 /* after the first answer; a server that is down delays a daemon's start by this much */
#define PROBE_REQUESTS 3

static const enum zk_request_kind requests[PROBE_REQUESTS] = { REQ_ACL, REQ_GET, REQ_ACL };

enum verdict {
	VERDICT_PENDING,
	VERDICT_NO_EVIDENCE,
	VERDICT_FOLLOWS_ACLS,
	VERDICT_IGNORES_ACLS
};

struct server_probe {
	const char *address, *path;
	struct zk *zk;
	int replies; /* that are evidence */
	enum verdict verdict;
};

/* Other schemes, such as "world" and "ip", can admit a session without credentials. */
static bool
needs_credentials(const struct raw_reply *reply)
{
	for (int i = 0; i < reply->acl_count; i++) {
		const char *scheme = reply->acl[i].scheme;

		if (strcmp(scheme, "digest") != 0 && strcmp(scheme, "sasl") != 0 && strcmp(scheme, "auth") != 0)
			return false;
	}
	return true;
}

static void
on_reply(void *context, uint64_t index, const struct raw_reply *reply)
{
	struct server_probe *probe = context;

	if (probe->verdict != VERDICT_PENDING)
		return;
	if (reply->rc != RC_OK)
		probe->verdict = reply->rc == RC_NOAUTH ? VERDICT_FOLLOWS_ACLS : VERDICT_NO_EVIDENCE;
	else if (requests[index] == REQ_ACL && !needs_credentials(reply))
		probe->verdict = VERDICT_FOLLOWS_ACLS;
	else if (++probe->replies == PROBE_REQUESTS)
		probe->verdict = VERDICT_IGNORES_ACLS;
}

static void
on_watch(void *context, enum watch_kind kind, const char *path)
{
	(void)context, (void)kind, (void)path;
}

static void
on_state(void *context, enum zk_state state, int64_t session_id, int32_t timeout_ms, bool fresh, const char *detail)
{
	struct server_probe *probe = context;

	(void)session_id, (void)timeout_ms, (void)fresh, (void)detail;
	if (state != ZK_CONNECTED || probe->verdict != VERDICT_PENDING)
		return;
	for (uint64_t i = 0; i < PROBE_REQUESTS; i++)
		zk_send(probe->zk, i, &(struct raw_request){ .kind = requests[i], .path = probe->path });
}

static void
start_probe(struct server_probe *probe, const char *address, const char *path)
{
	static const struct zk_callbacks callbacks = { .reply = on_reply, .watch = on_watch, .state = on_state };
	const char *port = strrchr(address, ':');
	const bool is_ipv6 = port != strchr(address, ':');
	char *host = xasprintf(is_ipv6 ? "[%.*s]%s" : "%.*s%s", (int)(port - address), address, port);

	*probe = (struct server_probe){ .address = address, .path = path };
	probe->zk = zk_new(&(struct zk_conf){ .hosts = host }, &callbacks, probe);
	if (!probe->zk)
		probe->verdict = VERDICT_NO_EVIDENCE;
	free(host);
}

static void
await_verdicts(struct server_probe *probes, int count)
{
	struct pollfd *fds = xcalloc((size_t)count, sizeof *fds);
	int64_t end_ms = link_now_ms() + FIRST_ANSWER_MS;

	for (;;) {
		int pending = 0;

		for (struct server_probe *probe = probes; probe < probes + count; probe++) {
			if (probe->verdict == VERDICT_PENDING)
				zk_dispatch(probe->zk);
			if (probe->verdict == VERDICT_PENDING)
				fds[pending++] = (struct pollfd){ .fd = zk_fd(probe->zk), .events = POLLIN };
		}

		const int64_t now_ms = link_now_ms();

		if (pending < count)
			end_ms = MIN(end_ms, now_ms + OTHER_ANSWERS_MS);
		if (pending == 0 || now_ms >= end_ms)
			break;
		/* The timers of a handle only repeat what has failed, for which the probe does not wait. */
		poll(fds, (nfds_t)pending, (int)(end_ms - now_ms));
	}
	free(fds);
}

/* Returns the new name under which the user has configured an address. */
static char *
name_server(const char *names, const char *address)
{
	struct server_name name;

	if (!resolve_find_name(names, address, &name))
		return xstrdup(address);
	return xasprintf(strchr(name.host, ':') ? "[%s]:%d" : "%s:%d", name.host, name.port);
}

/* addresses and names come from resolve_hosts(). Modifies addresses. */
static void
probe_addresses(char *addresses, const char *names, const char *path, acl_answer_fn *on_answer, void *context)
{
	size_t room = 1;
	int count = 0;

	for (const char *at = addresses; *at; at++)
		room += *at == ',';

	struct server_probe *probes = xcalloc(room, sizeof *probes);

	for (const char *address; (address = strsep(&addresses, ","));)
		if (count == 0 || strcmp(address, probes[0].address) != 0) /* the first may be repeated */
			start_probe(&probes[count++], address, path);
	await_verdicts(probes, count);
	for (int i = 0; i < count; i++) {
		const enum verdict verdict = probes[i].verdict;
		char *name = name_server(names, probes[i].address);

		if (verdict == VERDICT_FOLLOWS_ACLS || verdict == VERDICT_IGNORES_ACLS)
			on_answer(context, probes[i].address, name, verdict == VERDICT_IGNORES_ACLS);
		free(name);
		zk_free(probes[i].zk);
	}
	free(probes);
}

void
acl_probe_each(const char *hosts, const char *root, acl_answer_fn *on_answer, void *context)
{
	const char *why;
	char *names = NULL;
	char *addresses = resolve_hosts(hosts, &names, &why);
	char *path = xasprintf("%s/" PROBED_CHILD, root);

	if (addresses)
		probe_addresses(addresses, names, path, on_answer, context);
	free(path);
	free(addresses);
	free(names);
}

static void
keep_first_offender(void *context, const char *address, const char *name, bool ignores_acls)
{
	char **found = context;

	(void)address;
	if (ignores_acls && !*found)
		*found = xstrdup(name);
}

char *
acl_probe_servers(const char *hosts, const char *root)
{
	char *found = NULL;

	acl_probe_each(hosts, root, keep_first_offender, &found);
	return found;
}
