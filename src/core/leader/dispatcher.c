/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dispatcher.c: the dispatcher's step function, which routes each event to the election, the tree or a transaction.
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/leader/election.h"
#include "core/leader/txn.h"
#include "core/tree/read.h"
#include "core/util/alloc.h"

struct dispatcher *
dispatcher_new(const struct dispatcher_conf *conf)
{
	struct dispatcher *d = xcalloc(1, sizeof *d);

	assert(conf->name);
	assert(conf->max_rate >= 0 && conf->tree_bytes >= 0);
	d->tree = xcalloc(1, sizeof *d->tree);
	d->tree->leader = d;
	d->tree->recall = migrate_recall;
	d->tree->queue_rules_size = sizeof(struct queue_rules);
	d->tree->worker_rules_size = sizeof(struct worker_rules);
	d->tree->reads_max = READS_IN_FLIGHT_MAX;
	d->tree->leader_info = (struct leader_info){ .present = true, .max_rate = conf->max_rate };
	d->restore.tag = TAG_RESTORE;
	d->name = xstrdup(conf->name);
	d->host = xstrdup(conf->host ? conf->host : "");
	d->boot = xstrdup(conf->boot);
	d->former = xstrdup(conf->former);
	d->http = xstrdup(conf->http);
	d->console_url = xstrdup(conf->console_url);
	d->version = xstrdup(conf->version);
	dispatcher_set_keys(d, conf->keys);
	d->tree->record_due = false; /* the candidate znode is created with the key fingerprints */
	d->no_tree = xstrdup(conf->no_tree);
	d->by = xasprintf("dispatcher %s", d->name);
	d->booted = conf->former; /* the process that this one replaces has already found the tree complete */
	d->waits_for_tree = conf->waits_for_tree || conf->former;
	d->pid = conf->pid;
	d->start = conf->start;
	d->max_rate = conf->max_rate;
	d->tree_bytes = conf->tree_bytes ? conf->tree_bytes : TREE_BYTES;
	rng_seed(&d->rng, conf->seed);
	return d;
}

void
dispatcher_free(struct dispatcher *d)
{
	if (!d)
		return;
	leader_stop(d);
	restore_check_free(&d->restore);
	free(d->tree);
	free(d->own_candidate);
	free(d->predecessor);
	free(d->first);
	free(d->former);
	free(d->find_name);
	predecessor_forget(d);
	free(d->name);
	free(d->host);
	free(d->boot);
	free(d->http);
	free(d->console_url);
	free(d->version);
	free(d->no_tree);
	free(d->by);
	free(d);
}

/*
 * Lets the dispatcher use a connection once the restore check has passed. After a restore, it starts over in a new
 * session, because an earlier candidate of this one may be back, with an epoch that has been used.
 */
static void
on_check_reply(struct dispatcher *d, const struct zk_reply *reply)
{
	const bool new_session = d->restore.new_session, awaited = reply->arg == d->restore.pending;

	if (restore_check_reply(&d->restore, reply, d->now_ms)) {
		plan_note(d->plan, NOTE_WARNING, "dispatcher %s: " RESTORE_MESSAGE, d->name);
		hold_off_note_leases(d);
		d->outdated_session = new_session ? 0 : d->session_id;
		d->tree->connected = false;
	}
	if (!awaited || !d->restore.passed)
		return;
	if (reply->kind == REQ_GET && reply->rc == RC_OK)
		hold_off_write_root(d, reply);
	if (d->outdated_session == d->session_id) {
		/* The candidate stays until the root is written, so that the next leader finds the hold-off. */
		if (!d->restore.unrecorded && !restore_check_is_reading(&d->restore))
			d->tree->abandon_reason = "it starts a new session after the restore";
	} else if (!d->tree->connected) {
		d->tree->connected = true;
		election_connected(d, new_session);
	}
}

static void
handle_reply(struct dispatcher *d, const struct zk_reply *reply)
{
	uint32_t generation = TAG_GENERATION(reply->tag);

	if (reply->rc == RC_OK && reply->kind != REQ_MULTI && reply->kind != REQ_SYNC)
		clock_learn(d->tree, &reply->stat);
	if (TAG_KIND(reply->tag) != TAG_RESTORE)
		restore_check_note_reply(&d->restore, reply);
	switch (TAG_KIND(reply->tag)) {
	case TAG_RESTORE:
		if (reply->kind == REQ_MULTI)
			hold_off_reply(d, reply);
		else
			on_check_reply(d, reply);
		break;
	case TAG_ELECTION:
		if (generation == d->election_turn)
			election_reply(d, reply);
		break;
	case TAG_READ:
		if (generation == d->tree->generation)
			read_reply(d->tree, reply);
		break;
	case TAG_TXN:
		if (generation == d->tree->generation)
			txn_reply(d, reply);
		break;
	}
}

static void
plan_exit(struct dispatcher *d)
{
	struct effect *effect = plan_effect(d->plan, FX_EXIT);

	effect->exit_code = d->exit_code;
}

void
dispatcher_step(struct dispatcher *d, const struct core_event *event, struct plan *plan)
{
	d->plan = d->tree->plan = plan;
	d->now_ms = d->tree->now_ms = event->now_ms;
	d->wall_ms = d->tree->wall_ms = event->wall_ms;
	if (d->stopping)
		return;
	restore_check_event(&d->restore, event);
	switch (event->kind) {
	case EV_CONNECTED:
		d->tree->connected = false; /* until on_check_reply() */
		d->session_id = event->session.id;
		d->timeout_ms = event->session.timeout_ms;
		if (event->session.fresh)
			memcpy(d->uuid, event->session.uuid, sizeof d->uuid);
		break;
	case EV_DISCONNECTED:
		d->tree->connected = false;
		break;
	case EV_EXPIRED:
		d->tree->connected = false;
		election_lost(d);
		break;
	case EV_REPLY:
		handle_reply(d, &event->reply);
		break;
	case EV_WATCH:
		election_watch(d, &event->watch.node);
		if (d->candidacy == CANDIDACY_LEADING)
			leader_notify(d, &event->watch.node);
		break;
	case EV_PROBED:
		predecessor_probed(d, event->probed.arg, event->probed.dead);
		break;
	case EV_STOP:
		plan_note(plan, NOTICE, "dispatcher %s: stopping%s", d->name,
		    d->candidacy == CANDIDACY_LEADING ? "; a standby will take over" : "");
		d->stopping = true;
		break;
	default:
		break;
	}
	if (d->stopping) {
		plan_exit(d);
		return;
	}
	election_tick(d);
	if (d->candidacy == CANDIDACY_LEADING)
		leader_run(d);
	restore_check_run(&d->restore, plan, d->now_ms);
}
