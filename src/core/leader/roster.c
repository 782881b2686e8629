/* SPDX-License-Identifier: Apache-2.0 */
/*
 * roster.c: keeps R/roster/<worker>, a persistent copy of the ephemeral R/workers/<worker>.
 *
 * An entry has data version 0 while its worker is registered. It is written once more when the worker is found gone, so
 * its mtime is the time since which the worker is down. It is deleted ROSTER_AGE_MS after that.
 *
 * A name is checked by reading both znodes and correcting the entry. Names are checked one at a time, because nothing
 * waits for this, and a new leader checks all of them. The creation of an entry checks the registration, so an entry
 * that a worker or an operator deletes after the worker has left does not come back.
 */
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/leader/txn.h"
#include "core/tree/match.h"
#include "core/tree/read.h"
#include "core/tree/worker.h"

#define LIST_EVERY_MS (3600 * 1000) /* interval for finding expired entries, which are kept for days */

struct roster_name {
	struct roster_name *prev, *next;
	char name[WORKER_NAME_MAX + 1];
};

static void
add_name(struct dispatcher *d, const char *name)
{
	struct roster_name *due = xcalloc(1, sizeof *due);

	strcpy(due->name, name);
	DL_APPEND(d->rules.roster.due, due);
}

/*
 * Ends the check of the first worker in the list. If again is set, that worker is checked once more after the others.
 */
static void
end_check(struct dispatcher *d, bool again)
{
	struct roster_name *first = d->rules.roster.due;

	if (again) {
		add_name(d, first->name);
		d->rules.roster.not_before_ms = d->now_ms + RETRY_PAUSE_MS;
	}
	DL_DELETE(d->rules.roster.due, first);
	free(first);
	free(d->rules.roster.record);
	d->rules.roster.record = NULL;
	d->rules.roster.busy = false;
}

static void
on_written(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	(void)txn;
	end_check(d, reply->rc != RC_OK);
}

/* Returns a record with a copy of the bytes that lives as long as the plan. */
static struct record
copy_bytes(struct dispatcher *d, const char *data, size_t len)
{
	return (struct record){ .kind = REC_BYTES, .bytes = { arena_copy(&d->plan->arena, data, len), len } };
}

static void
write_registered(struct dispatcher *d, const struct node *entry, bool replace)
{
	const struct record record = copy_bytes(d, d->rules.roster.record, d->rules.roster.record_len);
	struct txn *txn = txn_new(d, "roster", on_written, NULL);

	txn_check(txn, node_of_worker(NODE_WORKER, entry->worker), ANY_VERSION);
	if (replace)
		txn_delete(txn, *entry, ANY_VERSION);
	txn_create(txn, *entry, &record);
}

static bool
is_current(const struct roster_rule *roster, const struct zk_reply *entry)
{
	return entry->rc == RC_OK && entry->stat.version == 0 && entry->record.bytes.len == roster->record_len &&
	    memcmp(entry->record.bytes.data, roster->record, roster->record_len) == 0;
}

static void
on_entry_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	const struct roster_rule *roster = &d->rules.roster;
	const struct node entry = read->node;
	const bool exists = reply->rc == RC_OK, down = exists && !roster->record;

	read_free(tree, read);
	if (!exists && reply->rc != RC_NONODE) {
		end_check(d, true);
	} else if (roster->record && !is_current(roster, reply)) {
		write_registered(d, &entry, exists);
	} else if (down && reply->stat.version == 0) {
		const struct record same = copy_bytes(d, reply->record.bytes.data, reply->record.bytes.len);

		txn_set(txn_new(d, "roster", on_written, NULL), entry, 0, &same);
	} else if (down && clock_is_old(tree, reply->stat.mzxid, reply->stat.mtime_ms, ROSTER_AGE_MS)) {
		txn_delete(txn_new(d, "roster", on_written, NULL), entry, reply->stat.version);
	} else {
		end_check(d, false);
	}
}

static void
on_record_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	const struct node entry = node_of_worker(NODE_ROSTER_WORKER, read->node.worker);

	read_free(tree, read);
	if (reply->rc != RC_OK && reply->rc != RC_NONODE) {
		end_check(d, true);
		return;
	}
	if (reply->rc == RC_OK) {
		d->rules.roster.record_len = reply->record.bytes.len;
		d->rules.roster.record = xmemdup(reply->record.bytes.data, reply->record.bytes.len);
	}
	read_start(tree, REQ_GET, entry, REC_BYTES, false, on_entry_read, NULL);
}

static void
on_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	(void)read;
	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_ROSTER_WORKER && !match_worker(tree, reply->children[i].worker))
			add_name(tree->leader, reply->children[i].worker);
}

void
roster_run(struct dispatcher *d)
{
	struct roster_rule *roster = &d->rules.roster;

	if (!d->tree->ready)
		return;
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next) {
		const uint32_t r = worker->live == LIVE_PRESENT ? worker->r : 0;

		if (worker->rules->roster.r != r)
			add_name(d, worker->name);
		worker->rules->roster.r = r;
	}
	if (!roster->list)
		roster->list = read_new(d->tree, REQ_LIST, node_plain(NODE_ROSTER), REC_NONE, false, on_listed, NULL);
	if (d->now_ms >= roster->list_ms) {
		roster->list_ms = d->now_ms + LIST_EVERY_MS;
		read_want(d->tree, roster->list);
	}
	plan_wake(d->plan, roster->list_ms);
	if (roster->busy || !roster->due)
		return;
	roster->busy = true;
	const struct node record = node_of_worker(NODE_WORKER, roster->due->name);
	read_want_at(d->tree, read_new(d->tree, REQ_GET, record, REC_BYTES, false, on_record_read, NULL),
	    roster->not_before_ms);
}

void
roster_stop(struct dispatcher *d)
{
	while (d->rules.roster.due)
		end_check(d, false);
}
