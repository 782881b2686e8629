/* SPDX-License-Identifier: Apache-2.0 */
/*
 * restore_check.c: compares the witnesses of a daemon with ZooKeeper's data; see restore_check.h.
 */
#include "core/model/restore_check.h"

#include <stdlib.h>

#include "core/util/alloc.h"

#define RETRY_MS 250 /* delay before a failed read is repeated on the same connection */

/* ---- witnesses ---- */

static int64_t
last_change(const struct znode_stat *stat)
{
	return stat->mzxid > stat->pzxid ? stat->mzxid : stat->pzxid;
}

static void
set_witness(struct witness *witness, struct node node, const struct znode_stat *stat)
{
	node.text = xstrdup(node.text);
	free((char *)witness->node.text);
	*witness = (struct witness){ node, *stat };
}

void
restore_check_free(struct restore_check *check)
{
	free((char *)check->own.node.text);
	free((char *)check->newest.node.text);
}

void
restore_check_note_own(struct restore_check *check, struct node node, const struct znode_stat *stat)
{
	if (!stat->czxid)
		return;
	/* A root that was missing has no watch, and must exist by now. */
	check->root_stale |= !check->root.stat.czxid && stat->czxid != check->own.stat.czxid;
	set_witness(&check->own, node, stat);
}

void
restore_check_note_reply(struct restore_check *check, const struct zk_reply *reply)
{
	if (reply->rc == RC_OK && reply->kind != REQ_MULTI &&
	    last_change(&reply->stat) > last_change(&check->newest.stat))
		set_witness(&check->newest, reply->node, &reply->stat);
}

bool
restore_check_own_is_behind(const struct restore_check *check)
{
	return last_change(&check->newest.stat) > last_change(&check->own.stat);
}

/* The zxids of a new ensemble begin again, so they alone do not identify a znode. */
static bool
is_same_znode(const struct znode_stat *now, const struct znode_stat *seen)
{
	return now->czxid == seen->czxid && now->ctime_ms == seen->ctime_ms;
}

/* Returns whether the state of a znode cannot have followed the state that was seen. */
static bool
went_back(const struct znode_stat *now, const struct znode_stat *seen)
{
	if (!is_same_znode(now, seen))
		return now->czxid < seen->czxid && now->ctime_ms < seen->ctime_ms;
	return now->mzxid < seen->mzxid || now->pzxid < seen->pzxid ||
	    (now->version <= seen->version && now->mzxid != seen->mzxid);
}

/* ---- the reads ---- */

void
restore_check_event(struct restore_check *check, const struct core_event *event)
{
	if (event->kind == EV_WATCH && event->watch.node.kind == NODE_ROOT)
		check->root_stale = true;
	if (event->kind != EV_CONNECTED && event->kind != EV_DISCONNECTED && event->kind != EV_EXPIRED)
		return;
	check->connected = event->kind == EV_CONNECTED;
	check->new_session |= check->connected && event->session.fresh;
	check->passed = false;
	check->pending = 0;
	check->retry_ms = 0;
	check->root_stale |= check->new_session || !check->own.stat.czxid;
	check->step = CHECK_OWN;
}

void
restore_check_read_root(struct restore_check *check, int64_t at_ms, bool found)
{
	check->root_stale = true;
	check->went_back |= found;
	check->retry_ms = at_ms;
}

bool
restore_check_is_reading(const struct restore_check *check)
{
	return check->root_stale;
}

/* Skips the steps that have nothing to read. */
static void
select_step(struct restore_check *check)
{
	if (check->step == CHECK_OWN && !check->own.stat.czxid)
		check->step = CHECK_NEWEST;
	if (check->step == CHECK_NEWEST && !restore_check_own_is_behind(check))
		check->step = CHECK_ROOT;
	if (check->step >= CHECK_ROOT)
		check->step = check->root_stale ? CHECK_ROOT : CHECK_DONE;
}

void
restore_check_run(struct restore_check *check, struct plan *plan, int64_t now_ms)
{
	const struct node root = node_plain(NODE_ROOT);
	const struct node parent = node_plain(check->own.node.kind == NODE_CANDIDATE ? NODE_CANDIDATES : NODE_ASSIGN);

	if (!check->connected || check->pending)
		return;
	select_step(check);
	if (check->step == CHECK_DONE)
		return;
	if (now_ms < check->retry_ms) {
		plan_wake(plan, check->retry_ms);
		return;
	}
	check->pending = ++check->sent;
	/* Only within a session does a server refuse a client that has seen newer data than it has. */
	if (check->new_session && check->root.stat.czxid)
		plan_sync(plan, check->tag, check->pending, root);
	if (check->step == CHECK_ROOT)
		plan_get(plan, check->tag, check->pending, root, REC_ROOT, true);
	else if (check->step == CHECK_OWN_PARENT)
		plan_exists(plan, check->tag, check->pending, parent, false);
	else
		plan_exists(plan, check->tag, check->pending,
		    check->step == CHECK_OWN ? check->own.node : check->newest.node, false);
}

static void
on_witness_read(struct restore_check *check, const struct zk_reply *reply)
{
	const struct znode_stat *now = &reply->stat;
	const struct znode_stat *seen = check->step == CHECK_NEWEST ? &check->newest.stat : &check->own.stat;

	if (reply->rc == RC_OK && check->step == CHECK_OWN_PARENT)
		/* Deleting the znode would have changed its parent, so the znode has never been created. */
		check->went_back |= now->pzxid < seen->czxid && now->ctime_ms <= seen->ctime_ms;
	else if (reply->rc == RC_OK)
		check->went_back |= went_back(now, seen);
	check->root_stale |= check->went_back || reply->rc != RC_OK;
	if (check->step == CHECK_OWN)
		check->step = reply->rc == RC_NONODE ? CHECK_OWN_PARENT : CHECK_NEWEST;
	else
		check->step++;
}

/* Returns whether there has been a restore of which the daemon did not know. */
static bool
on_root_read(struct restore_check *check, const struct zk_reply *reply)
{
	const bool usable = reply->rc == RC_OK && !reply->bad && reply->record.root.format == TREE_FORMAT;
	const struct rec_root root = usable ? reply->record.root : (struct rec_root){ 0 };
	const bool same_tree = usable && is_same_znode(&reply->stat, &check->root.stat);
	const bool recorded = same_tree ? root.restored_ms > check->restored_ms : root.hold_off_ms > 0;
	const bool found = check->went_back || (usable && went_back(&reply->stat, &check->root.stat)) ||
	    (same_tree && root.restored_ms < check->restored_ms);
	const bool restored = found || (recorded && !check->unrecorded);

	check->unrecorded = usable && !recorded && (found || (check->unrecorded && same_tree));
	/* After a restore or in another tree, the old zxids mean nothing. */
	if (restored || (check->root.stat.czxid && !same_tree))
		check->own.stat = check->newest.stat = (struct znode_stat){ 0 };
	check->root.stat = usable ? reply->stat : (struct znode_stat){ 0 };
	check->restored_ms = root.restored_ms;
	check->hold_off_ms = root.hold_off_ms;
	check->went_back = check->root_stale = false;
	return restored;
}

bool
restore_check_reply(struct restore_check *check, const struct zk_reply *reply, int64_t now_ms)
{
	bool restored = false;

	if (reply->arg != check->pending || (reply->kind == REQ_SYNC && reply->rc == RC_OK))
		return false;
	check->pending = 0;
	if (reply->kind == REQ_SYNC || (reply->rc != RC_OK && reply->rc != RC_NONODE && reply->rc != RC_NOAUTH)) {
		check->retry_ms = now_ms + RETRY_MS;
		return false;
	}
	if (check->step == CHECK_ROOT)
		restored = on_root_read(check, reply);
	else
		on_witness_read(check, reply);
	select_step(check);
	if (check->step == CHECK_DONE) {
		check->passed = true;
		check->new_session = false;
	}
	return restored;
}
