/* SPDX-License-Identifier: Apache-2.0 */
/*
 * check_access.c: the findings about who may submit tasks, as which user they run, and what is unprotected.
 */
#include "config.h"

#include <string.h>

#include "base/credential.h"
#include "lib/diagnosis/finding.h"
#include "lib/handle/error.h"

#define ZNODES(znodes) TEXT("path", (znodes).path), NUMBER("count", (znodes).count), TEXT("more", (znodes).more)
/* A template fragment for a row of describe_access(). */
#define ON_WORKERS "on <worker {worker}><{count} workers>"
/* clang-format off */
#define MEMBER(row, key) { key, json_incref(json_object_get(row, key)) }
/* clang-format on */
#define ACCESS(row) MEMBER(row, "submitters"), MEMBER(row, "user"), MEMBER(row, "workers")

static json_t *
new_row(const json_t *queue, const char *user)
{
	json_t *row = json_pack("{s[]}", "workers");

	put_string(row, "queue", get_string(queue, "name"));
	put_string_or_null(row, "submitters", get_string(queue, "submitters"));
	put_string_or_null(row, "user", user);
	return row;
}

/* A row has "worker" if there is only one, and otherwise "count". */
static void
add_worker(json_t *row, const json_t *worker)
{
	json_t *names = json_object_get(row, "workers");

	add_string(names, get_string(worker, "name"));
	put_string_or_null(row, "worker", json_array_size(names) == 1 ? get_string(worker, "name") : NULL);
	if (json_array_size(names) > 1)
		put_int(row, "count", (int64_t)json_array_size(names));
}

/* rows are those of one queue. */
static json_t *
find_or_add_row(json_t *rows, const json_t *queue, const char *user)
{
	EACH_ITEM (row, rows)
		if (has_string(row, "user", user))
			return row;
	return add_value(rows, new_row(queue, user));
}

/*
 * Returns a new array with a row for each queue and user that its tasks run as. The user is "" for the worker's own
 * user, and null if no worker serves the queue.
 */
static json_t *
describe_access(const struct facts *facts)
{
	json_t *all = json_array();

	EACH_ITEM (queue, facts->queues) {
		const char *name = get_string(queue, "name");
		json_auto_t *rows = json_array();

		EACH_ITEM (worker, facts->workers) {
			const char *user = get_string_or(json_object_get(worker, "users"), name, "");

			if (contains_string(json_object_get(worker, "queues"), name))
				add_worker(find_or_add_row(rows, queue, user), worker);
		}
		if (json_array_size(rows) == 0)
			add_value(rows, new_row(queue, NULL));
		json_array_extend(all, rows);
	}
	return all;
}

void
check_access(const struct checker *checker)
{
	json_auto_t *rows = describe_access(checker->facts);

	EACH_ITEM (key, checker->facts->keys)
		REPORT(checker, LEVEL_OK, "AccessKey", "key {name}",
		    get_bool(key, "yours") ? "{rights}; you have it" : "{rights}", NULL, key);
	EACH_ITEM (row, rows) {
		const char *user = get_string(row, "user");
		const char *text;

		if (!user)
			text = "no worker serves it";
		else if (*user)
			text = "its tasks run as {user} " ON_WORKERS;
		else
			text = "its tasks run as the worker's own user " ON_WORKERS;
		REPORT(checker, LEVEL_OK, "Access", "queue {queue}", text, NULL, row, { ACCESS(row) });
	}
}

static void
check_task_users(const struct checker *checker)
{
	json_auto_t *rows = describe_access(checker->facts);

	EACH_ITEM (row, rows) {
		if (has_string(row, "user", "root"))
			REPORT(checker, LEVEL_WARNING, "TasksRunAsRoot", "queue {queue}",
			    "anyone who can submit to this queue can run commands as root " ON_WORKERS,
			    "in zkq.conf there: [queue {queue}] user = zkq-task; see USERS in zkq-worker(8)", row,
			    { ACCESS(row) });
		else if (has_string(row, "user", ""))
			REPORT(checker, LEVEL_NOTE, "TasksRunAsWorker", "queue {queue}",
			    "its tasks run as the worker's own user " ON_WORKERS
			    ", and can read the worker's access key",
			    "start the worker as root, so that it can run tasks as a separate user; see "
			    "USERS in zkq-worker(8)",
			    row, { ACCESS(row) });
	}
}

static void
check_trust(const struct checker *checker)
{
	const struct facts *facts = checker->facts;

	if (facts->server_without_acls)
		REPORT(checker, LEVEL_ERROR, "AclsIgnored", "{server}",
		    "ignores ACLs (skipACL), so any client can run commands on the workers; "
		    "daemons start only with --open, and zkq-web serves only the admin key by default",
		    "remove skipACL from zoo.cfg and from the Java options of every server, and restart them",
		    .values = { TEXT("server", facts->server_without_acls) });
	if (facts->trust == TREE_FOREIGN)
		REPORT(checker, LEVEL_ERROR, "TreeNotSealed", "{path}",
		    "is not sealed with your access key, so another client may have created it; daemons refuse it",
		    "if it is yours, run zkq admin secure; otherwise delete it and run zkq admin init",
		    .values = { TEXT("path", facts->root) });
	else if (facts->trust == TREE_LOCKED)
		REPORT(checker, LEVEL_ERROR, "TreeHasOtherKey", "{path}",
		    "belongs to another access key; daemons with yours refuse it", "{key_advice}",
		    .values = { TEXT("path", facts->root), TEXT("key_advice", facts->key_advice) });
	else if (facts->trust == TREE_OPEN && !facts->open_path)
		REPORT(checker, LEVEL_WARNING, "SecureUnfinished", "{path}",
		    "is treated as unprotected, because zkq admin secure has not finished",
		    "run zkq admin secure again", .values = { TEXT("path", facts->root) });
}

static void
check_acls(const struct checker *checker)
{
	const struct facts *facts = checker->facts;

	if (facts->untrusted.count)
		REPORT(checker, LEVEL_ERROR, "UntrustedZnodes", "{path}",
		    "a client without the access key can change it, or may have done so ({count} such "
		    "{count|znode|znodes})<; also {more}>",
		    "zkq admin fsck lists each of them with its remedy", .values = { ZNODES(facts->untrusted) });
	if (facts->exposed.count)
		REPORT(checker, LEVEL_WARNING, "ReadableZnodes", "{path}",
		    "a client without a key for it can read it ({count} such {count|znode|znodes})<; also {more}>",
		    "run zkq admin secure", .values = { ZNODES(facts->exposed) });
	if (facts->open_schedules.count)
		REPORT(checker, LEVEL_WARNING, "OpenSchedules", "{path}",
		    "a client without the access key can change this schedule, which then stops ({count} such "
		    "{count|schedule|schedules})<; also {more}>",
		    "if it is yours, replace it with zkq cron set --replace; otherwise zkq cron remove",
		    .values = { ZNODES(facts->open_schedules) });
	if (facts->unchecked_acls)
		REPORT(checker, LEVEL_NOTE, "AclsNotChecked", "ACLs",
		    "not checked for at least {count} {count|znode|znodes}, because the tree is large",
		    "zkq admin fsck finds all znodes that a client without the access key can change",
		    .values = { NUMBER("count", facts->unchecked_acls) });
	else if (facts->limited)
		REPORT(checker, LEVEL_NOTE, "AclsNotChecked", "ACLs", "not checked, because that needs the admin key",
		    "run zkq doctor or zkq admin fsck with the admin key", .values = { TEXT("path", facts->root) });
	if (facts->open_path)
		REPORT(checker, LEVEL_WARNING, "TreeOpen", "{path}",
		    "any client that can reach ZooKeeper can change it, and so run commands on the workers",
		    "close it with zkq admin secure, or firewall the ZooKeeper port; see zkq-security(7)",
		    .values = { TEXT("path", facts->open_path) });
}

static bool
has_newest_key(const struct facts *facts, const json_t *daemon)
{
	const json_t *presented = json_object_get(daemon, "keys");

	EACH_ITEM (key, facts->keys)
		if (contains_string(presented, get_string(key, "key")))
			return true;
	return contains_string(presented, facts->key);
}

/* Counts the running daemons that do not have the newest access key of any name, and names the first one. */
static void
count_keyless(const struct checker *checker, json_t *daemons, const char *kind, int *count, const char **first)
{
	EACH_ITEM (daemon, daemons) {
		if (has_string(daemon, "state", "lost") || has_newest_key(checker->facts, daemon))
			continue;
		if (*count == 0)
			*first = arena_printf(checker->arena, "%s %s", kind, get_string(daemon, "name"));
		(*count)++;
	}
}

/* Reports workers that use the admin key, unless it is the only key of the tree, as in zkq dev. */
static void
check_worker_keys(const struct checker *checker)
{
	const struct facts *facts = checker->facts;
	const char *first = NULL;
	int count = 0;

	if (json_array_size(facts->keys) <= 1)
		return;

	EACH_ITEM (worker, facts->workers) {
		if (has_string(worker, "state", "lost") ||
		    !contains_string(json_object_get(worker, "keys"), facts->key))
			continue;
		if (count == 0)
			first = get_string(worker, "name");
		count++;
	}

	if (count)
		REPORT(checker, LEVEL_NOTE, "WorkerHasAdminKey", "worker {worker}",
		    "uses the admin key, so root on its machine controls all queues<; so do {others} more>",
		    "replace keys/admin there by keys/worker (zkq admin key worker --new creates it), and reload",
		    .values = { TEXT("worker", first), NUMBER("others", count - 1) });
}

static void
check_key_files(const struct checker *checker)
{
	const struct facts *facts = checker->facts;

	EACH_ITEM (key, facts->keys)
		if (get_bool(key, "has_older"))
			REPORT(checker, LEVEL_WARNING, "AccessKeyNotRevoked", "key {name}",
			    "its replacement is unfinished, so the old key still grants access",
			    "distribute the new key file, then run zkq admin key {name} --revoke-old", key);
	EACH_ITEM (file, facts->outdated_key_files)
		REPORT(checker, LEVEL_WARNING, "AccessKeyOutdated", "{path}",
		    "its access key is outdated or from another tree, and grants no access", OUTDATED_KEY_REMEDY,
		    .values = { TEXT("path", json_string_value(file)) });
	if (facts->ignored_keys && facts->limited)
		REPORT(checker, LEVEL_WARNING, "TooManyAccessKeys", "access keys",
		    "{count} of your access keys {count|is|are} not loaded, because the limit is {limit}",
		    "remove the key files that you do not need, or specify one with --auth-file",
		    .values = { NUMBER("count", facts->ignored_keys), NUMBER("limit", CREDENTIAL_KEYS_MAX) });
}

static void
check_daemon_keys(const struct checker *checker)
{
	const char *first = NULL;
	int keyless = 0;

	if (!checker->facts->key)
		return;

	count_keyless(checker, checker->facts->dispatchers, "dispatcher", &keyless, &first);
	count_keyless(checker, checker->facts->workers, "worker", &keyless, &first);
	count_keyless(checker, checker->facts->stores, "store", &keyless, &first);
	if (keyless)
		REPORT(checker, LEVEL_WARNING, "AccessKeyMissing", "access keys",
		    "{daemon} does not have the newest key<, and {others} more>",
		    "copy the key file there, and reload the daemons; zkq admin key lists the daemons that lack it",
		    .values = { TEXT("daemon", first), NUMBER("others", keyless - 1) });
}

void
check_open(const struct checker *checker)
{
	check_trust(checker);
	check_acls(checker);
	check_key_files(checker);
	check_daemon_keys(checker);
	check_worker_keys(checker);
	check_task_users(checker);
}

void
check_quorum_ports(const struct checker *checker)
{
	const struct facts *facts = checker->facts;

	if (facts->quorum_reached && facts->on_server)
		REPORT(checker, LEVEL_NOTE, "QuorumPortsLocal", "quorum ports",
		    "this machine is a ZooKeeper server: any local user can join the ensemble at {ports} "
		    "and bypass the access key",
		    "run zkq doctor on a worker, too, and allow no untrusted users or tasks here; see "
		    "zkq-security(7)",
		    .values = { TEXT("ports", facts->quorum_reached) });
	else if (facts->quorum_reached)
		REPORT(checker, LEVEL_WARNING, "QuorumPortsReachable", "quorum ports",
		    "reachable from this machine ({ports}): a client that can connect there can join the ensemble and "
		    "bypass the access key",
		    "restrict them to the servers with a firewall, unless the ensemble uses quorum TLS or SASL; see "
		    "zkq-security(7)",
		    .values = { TEXT("ports", facts->quorum_reached) });
	else if (facts->quorum_ports)
		REPORT(checker, LEVEL_OK, "QuorumPortsOk", "quorum ports",
		    "none of the {count} ports is reachable from this machine",
		    .values = { NUMBER("count", facts->quorum_ports) });
}
