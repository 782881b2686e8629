/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_daemons.c: finds the daemons that a change of the access keys would lock out.
 */
#include "config.h"

#include "lib/methods/admin/key_daemons.h"

#include <stdio.h>
#include <string.h>

#include "base/words.h"
#include "lib/handle/method.h"
#include "lib/methods/cluster/queue.h"
#include "lib/methods/cluster/worker.h"
#include "lib/store_client/records.h"

/*
 * Describes the workers, but omits the assignment znodes that cannot be read. Every worker key can create such a
 * znode, which must not block a revocation. The sweep reports it.
 */
static int
read_workers(struct zkq_call *call, json_t **array)
{
	struct tree_snapshot snapshot = { .conf.no_queues = true };
	int error = tree_snapshot_load(call, &snapshot);

	if (error == ZKQ_ENOAUTH && snapshot.observer && observer_done(snapshot.observer) &&
	    !tree_snapshot_tree(&snapshot)->abandon_reason)
		error = ZKQ_OK;
	*array = error == ZKQ_OK ? describe_workers(&snapshot) : json_array();
	tree_snapshot_free(&snapshot);
	return error;
}

int
key_daemons_read(struct zkq_call *call, struct daemons *daemons)
{
	const struct arena_mark mark = arena_mark(&call->arena);
	int error = describe_dispatchers(call, &daemons->dispatchers);

	daemons->workers = daemons->stores = NULL;
	if (error == ZKQ_OK)
		error = store_read_instances(call, &daemons->stores);
	arena_release(&call->arena, mark); /* key_daemons_check() polls */
	if (error != ZKQ_OK)
		return error;
	return read_workers(call, &daemons->workers);
}

void
key_daemons_free(struct daemons *daemons)
{
	json_decref(daemons->dispatchers);
	json_decref(daemons->workers);
	json_decref(daemons->stores);
}

static bool
presents_key(const json_t *daemon, const struct keys *keys)
{
	const json_t *marks = json_object_get(daemon, "keys");
	char mark[MARK_SIZE];

	for (int i = 0; i < keys->count; i++) {
		acl_key_fingerprint(keys->list[i].id, mark, sizeof mark);
		/*
		 * Daemons separate key fingerprints by spaces, so only the last word of a name with spaces is compared.
		 */
		const char *word = strrchr(mark, ' ') ? strrchr(mark, ' ') + 1 : mark;
		if (contains_string(marks, word))
			return true;
	}
	return false;
}

static bool
presents_name(const json_t *daemon, const char *name)
{
	const json_t *marks = json_object_get(daemon, "keys");

	EACH_ITEM (mark, marks)
		if (json_is_string(mark) && acl_same_name(json_string_value(mark), name))
			return true;
	return false;
}

static void
count_daemons(struct census *census, const char *kind, const json_t *daemons, const struct keys *keys)
{
	EACH_ITEM (daemon, daemons) {
		if (has_string(daemon, "state", "lost"))
			continue;
		if (presents_key(daemon, keys)) {
			census->with_key++;
		} else if (!census->name || presents_name(daemon, census->name)) {
			census->without_key++;
			append_format(census->names, sizeof census->names, ", ", "%s %s", kind,
			    get_string(daemon, "name"));
		}
	}
}

struct census
key_daemons_count(const struct daemons *daemons, const struct keys *keys, const char *name)
{
	struct census census = { .name = name };

	count_daemons(&census, "dispatcher", daemons->dispatchers, keys);
	count_daemons(&census, "worker", daemons->workers, keys);
	count_daemons(&census, "store", daemons->stores, keys);
	return census;
}

int
key_daemons_check(struct sweep *sweep)
{
	struct zkq_call *call = sweep->call;
	const int64_t began_ms = link_now_ms();
	const char *remedy = sweep->mode == SWEEP_REMOVE
	    ? "stop these daemons or restart them with another access key"
	    : "copy the key file there and reload these daemons (systemctl reload)";

	for (bool first = true;; first = false) {
		struct daemons daemons;
		int error = key_daemons_read(call, &daemons);
		const struct census census = key_daemons_count(&daemons, &sweep->keys, sweep->change.name);

		key_daemons_free(&daemons);
		if (error != ZKQ_OK || !census.without_key)
			return error;
		if (sweep->mode != SWEEP_REVOKE || link_now_ms() - began_ms >= call->timeout_ms) {
			put_string(call->error, "code", "NotShown");
			put_format(call->error, "hint", "%s, or use --force", remedy);
			return call_fail(call, ZKQ_EBUSY, "nothing was changed: this would lock out %s", census.names);
		}
		if (first)
			acl_sweep_emit_finding(call, "WaitingForDaemons", NULL,
			    arena_printf(&call->arena, "waiting for %s: %s", census.names, remedy));
		error = acl_sweep_pause_until(call, link_now_ms() + POLL_MS);
		if (error != ZKQ_OK)
			return error;
	}
}

int
key_daemons_report_lost_workers(struct zkq_call *call)
{
	json_t *workers;
	const int error = read_workers(call, &workers);
	int lost = 0;

	EACH_ITEM (worker, workers) {
		if (!has_string(worker, "state", "lost"))
			continue;
		lost++;
		acl_sweep_emit_finding(call, "WorkerLost", NULL,
		    arena_printf(&call->arena, "worker %s: not connected, so it may still accept its old output token",
			get_string(worker, "name")));
	}

	put_int(call->reply, "lost_workers", lost);
	json_decref(workers);
	return error;
}
