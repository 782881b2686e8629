/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hold_off.c: the dispatchers' part of a restore of ZooKeeper (PROTOCOL.md, "Restores").
 *
 * The hold-off lasts while the root has the field hold_off. Each leader measures it anew on its own clock.
 */
#include "core/leader/txn.h"
#include "core/tree/read.h"
#include "core/tree/worker.h"

/* The leader sets its candidate this long after it has seen a change, which bounds the cost to one write a second. */
#define WITNESS_MS 1000

static int64_t
larger(int64_t a, int64_t b)
{
	return a > b ? a : b;
}

static int64_t
longest_lease_ms(const struct dispatcher *d)
{
	int64_t longest = 0;

	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		longest = larger(longest, worker->lost_after_ms);
	return longest;
}

void
hold_off_note_leases(struct dispatcher *d)
{
	if (d->tree->workers_ready)
		d->longest_lease_ms = longest_lease_ms(d);
}

bool
hold_off_blocks(const struct dispatcher *d)
{
	return d->restore.unrecorded || d->restore.hold_off_ms || restore_check_is_reading(&d->restore);
}

/* Returns whether this leader is measuring the hold-off that the root records. */
static bool
is_waiting(const struct dispatcher *d)
{
	const struct hold_off_rule *rule = &d->rules.hold_off;

	return rule->end_ms && rule->restored_ms == d->restore.restored_ms &&
	    rule->hold_off_ms == d->restore.hold_off_ms;
}

void
hold_off_reply(struct dispatcher *d, const struct zk_reply *reply)
{
	const bool refused = reply->rc != RC_OK && reply->rc != RC_BADVERSION;

	if (reply->rc == RC_NOAUTH)
		read_denied(d->tree, "write to the root of the tree");
	else if (refused && reply->rc != RC_UNKNOWN && reply->rc != RC_NOTSENT)
		plan_note(d->plan, NOTE_ERROR,
		    "tree: cannot write to the root znode: %s; no tasks are assigned; retrying", rc_word(reply->rc));
	restore_check_read_root(&d->restore, d->now_ms + (refused ? RETRY_PAUSE_MS : 0), false);
}

static void
on_end_written(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	(void)txn;
	hold_off_reply(d, reply);
}

void
hold_off_write_root(struct dispatcher *d, const struct zk_reply *reply)
{
	const struct restore_check *check = &d->restore;
	struct record record = reply->record;
	struct rec_root *root = &record.root;

	if (check->unrecorded || (check->hold_off_ms && check->hold_off_ms < d->longest_lease_ms)) {
		if (check->unrecorded)
			root->restored_ms = larger(d->wall_ms, root->restored_ms + 1);
		/* A standby knows no workers, and leaves the length of the hold-off to the leader. */
		root->hold_off_ms = larger(larger(root->hold_off_ms, d->longest_lease_ms), 1);
		add_set(d->plan, plan_multi(d->plan, "restored", TAG_RESTORE, 0), reply->node, reply->stat.version,
		    &record);
	} else if (is_waiting(d) && d->rules.hold_off.ending) {
		root->hold_off_ms = 0;
		txn_set(txn_new(d, "end-hold-off", on_end_written, NULL), reply->node, reply->stat.version, &record);
	}
}

/* A worker of one queue is not believed, because it could then stop the tasks of all other queues. */
static bool
is_reported(const struct dispatcher *d)
{
	for (const struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		if (worker->found_restore == d->restore.restored_ms + 1 && worker->listed && !worker->only_queue[0])
			return true;
	return false;
}

static void
update_witness(struct dispatcher *d)
{
	if (!restore_check_own_is_behind(&d->restore)) {
		d->rules.hold_off.witness_ms = 0;
		return;
	}
	if (d->now_ms >= d->rules.hold_off.witness_ms) {
		d->tree->record_due |= d->rules.hold_off.witness_ms != 0;
		d->rules.hold_off.witness_ms = d->now_ms + WITNESS_MS;
	}
	plan_wake(d->plan, d->rules.hold_off.witness_ms);
}

static void
begin_wait(struct dispatcher *d)
{
	const int64_t lease_ms = larger(d->restore.hold_off_ms, longest_lease_ms(d));
	const int64_t wait_ms = lease_ms > 1 ? lease_ms : LOST_AFTER_MS;

	d->rules.hold_off.restored_ms = d->restore.restored_ms;
	d->rules.hold_off.hold_off_ms = d->restore.hold_off_ms;
	d->rules.hold_off.end_ms = d->now_ms + wait_ms;
	d->rules.hold_off.ending = false;
	plan_note(d->plan, NOTE_WARNING,
	    "dispatcher %s: assigning no tasks for %.0f s, until the attempts that the restored data lacks are dead",
	    d->name, (double)wait_ms / 1000);
}

void
hold_off_run(struct dispatcher *d)
{
	const struct restore_check *check = &d->restore;
	const struct hold_off_rule *rule = &d->rules.hold_off;

	update_witness(d);
	if (check->root.stat.czxid && !check->unrecorded && !restore_check_is_reading(check) && is_reported(d))
		restore_check_read_root(&d->restore, 0, true);
	d->tree->restored_ms = check->restored_ms;
	d->tree->record_due |= d->tree->leader_info.reading != (check->hold_off_ms > 0);
	d->tree->leader_info.reading = check->hold_off_ms > 0;
	if (!check->hold_off_ms || !d->tree->workers_ready) {
		if (rule->end_ms)
			plan_note(d->plan, NOTICE, "dispatcher %s: assigning tasks again after the restore", d->name);
		d->rules.hold_off.end_ms = 0;
		return;
	}
	if (!is_waiting(d))
		begin_wait(d);
	if (d->now_ms < rule->end_ms) {
		plan_wake(d->plan, rule->end_ms);
	} else if (!rule->ending) {
		d->rules.hold_off.ending = true;
		restore_check_read_root(&d->restore, 0, false);
	}
}
