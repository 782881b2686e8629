/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and runs the simulated cluster; see cluster.h. */
#include "cluster_parts.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "alerts.h"
#include "codec/hash.h"
#include "codec/json.h"
#include "codec/path.h"

uint32_t sim_segment_size = 500;
int64_t sim_day_ms = 24 * HOUR_MS;
int64_t sim_failure_count = 10000;

void *
need(void *memory)
{
	if (!memory)
		abort();
	return memory;
}

static void
say(struct cluster *cluster, const char *kind, const char *format, va_list list)
{
	if (!cluster->conf.verbose)
		return;
	printf("%12.6f  %s", (double)cluster->agenda.now_us / 1e6, kind);
	vprintf(format, list);
	putchar('\n');
}

void
cluster_say(struct cluster *cluster, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	say(cluster, "", format, list);
	va_end(list);
}

void
cluster_fault(struct cluster *cluster, const char *format, ...)
{
	va_list list;

	cluster->faults++;
	va_start(list, format);
	say(cluster, "fault: ", format, list);
	va_end(list);
}

void
cluster_conf_default(struct cluster_conf *conf, uint64_t seed)
{
	*conf = (struct cluster_conf){
		.seed = seed,
		.ensemble = { .servers = 1,
		    .latency_us = 500,
		    .commit_us = 1000,
		    .lag_us = 5000,
		    .tick_ms = 500,
		    .reconnect_us = 500000 },
		.dispatchers = 2,
		.workers = 2,
		.submitters = 1,
		.slots = 2,
		.session_timeout_ms = SESSION_TIMEOUT_MS,
		.lost_after_ms = LOST_AFTER_MS,
		.segment_size = 500,
		.failure_count = 10000,
		.day_ms = 24 * HOUR_MS,
		.task_min_us = 100000,
		.task_max_us = 100000,
		.freeze_max_us = 10000,
		.pause_limit_ms = PAUSE_LIMIT_MS,
	};
}

static void
add_actor(struct cluster *cluster, enum actor_kind kind, char letter, int number)
{
	struct actor *actor = need(calloc(1, sizeof *actor));

	actor->cluster = cluster;
	actor->kind = kind;
	snprintf(actor->name, sizeof actor->name, number ? "%c%d" : "%c", letter, number);
	snprintf(actor->host, sizeof actor->host, "host-%s", actor->name);
	snprintf(actor->boot, sizeof actor->boot, "boot-%s-0", actor->name);
	actor->clock_ms = agenda_between(&cluster->agenda, 1000, 1000000000);
	actor->wall_ms = agenda_between(&cluster->agenda, -3600000, 3600000);
	actor->clock_ppm = agenda_between(&cluster->agenda, -500, 500);
	actor->wake_us = INT64_MAX;
	if (kind == ACTOR_WORKER)
		actor->runner = runner_new(cluster, actor);
	if (kind == ACTOR_SUBMITTER)
		actor->user = user_new(cluster, actor);
	cluster->actors[cluster->actor_count++] = actor;
}

struct actor *
cluster_add_program(struct cluster *cluster, int number)
{
	struct actor *person = cluster->actors[--cluster->actor_count];

	add_actor(cluster, ACTOR_PROGRAM, 'a', number);
	cluster->actors[cluster->actor_count++] = person;
	return cluster->actors[cluster->actor_count - 2];
}

struct cluster *
cluster_new(const struct cluster_conf *conf)
{
	struct cluster *cluster = need(calloc(1, sizeof *cluster));

	cluster->conf = *conf;
	sim_segment_size = (uint32_t)conf->segment_size;
	sim_failure_count = conf->failure_count;
	sim_day_ms = conf->day_ms;
	agenda_init(&cluster->agenda, conf->seed);
	cluster->ensemble = ensemble_new(&conf->ensemble, &cluster->agenda, trace_txn, cluster);
	cluster->invariant = invariant_new(SIM_ROOT, ensemble_tree(cluster->ensemble), cluster->conf.slots);
	static const struct {
		enum task_class class;
		enum treatment treatment;
	} special[] = {
		{ CLASS_ONCE, TREAT_ONCE },
		{ CLASS_FAIL, TREAT_FAIL },
		{ CLASS_HOLD, TREAT_HOLD },
	};
	for (size_t i = 0; i < sizeof special / sizeof *special; i++) {
		const char *text = user_class_text(special[i].class);

		invariant_class(cluster->invariant, text_hash(text, strlen(text)), special[i].treatment);
	}
	for (int i = 1; i <= conf->dispatchers; i++)
		add_actor(cluster, ACTOR_DISPATCHER, 'd', i);
	for (int i = 1; i <= conf->workers; i++)
		add_actor(cluster, ACTOR_WORKER, 'w', i);
	for (int i = 1; i <= conf->submitters; i++)
		add_actor(cluster, ACTOR_SUBMITTER, 's', i);
	add_actor(cluster, ACTOR_PERSON, 'p', 0);
	for (int i = 0; i < cluster->actor_count; i++)
		actor_start(cluster->actors[i]);
	return cluster;
}

void
cluster_free(struct cluster *cluster)
{
	if (!cluster)
		return;
	for (int i = 0; i < cluster->actor_count; i++) {
		struct actor *actor = cluster->actors[i];

		if (actor->up)
			actor_finish(actor);
		plan_free(&actor->plan);
		arena_free(&actor->replies);
		arena_free(&actor->requests);
		runner_free(actor->runner);
		user_free(actor->user);
		free(actor->held);
		free(actor->recalled);
		free(actor);
	}
	trace_free(cluster);
	doubt_free(cluster);
	alerts_free(cluster);
	invariant_free(cluster->invariant);
	invariant_free(cluster->backup.invariant);
	ensemble_copy_free(cluster->backup.ensemble);
	ensemble_free(cluster->ensemble);
	agenda_free(&cluster->agenda);
	free(cluster->alive);
	free(cluster);
}

const char *
cluster_broken(const struct cluster *cluster)
{
	return invariant_broken(cluster->invariant);
}

bool
cluster_run(struct cluster *cluster, int64_t until_us)
{
	while (agenda_next(&cluster->agenda) <= until_us) {
		agenda_step(&cluster->agenda);
		if (cluster_broken(cluster))
			return false;
	}
	cluster->agenda.now_us = until_us;
	return true;
}

struct actor *
cluster_actor(struct cluster *cluster, const char *name)
{
	for (int i = 0; i < cluster->actor_count; i++)
		if (strcmp(cluster->actors[i]->name, name) == 0)
			return cluster->actors[i];
	abort();
}

struct actor *
cluster_leader(struct cluster *cluster)
{
	for (int i = 0; i < cluster->actor_count; i++) {
		struct dispatcher_view view;

		if (!actor_dispatcher(cluster->actors[i]))
			continue;
		dispatcher_view(actor_dispatcher(cluster->actors[i]), &view);
		if (view.role == ROLE_LEADER)
			return cluster->actors[i];
	}
	return NULL;
}

/* ---- restores ---- */

void
cluster_back_up(struct cluster *cluster)
{
	cluster_say(cluster, "ZooKeeper's data is copied");
	ensemble_copy_free(cluster->backup.ensemble);
	invariant_free(cluster->backup.invariant);
	cluster->backup.ensemble = ensemble_copy(cluster->ensemble);
	cluster->backup.invariant = invariant_copy(cluster->invariant);
	cluster->backup.zxid = ensemble_zxid(cluster->ensemble);
}

void
cluster_restore(struct cluster *cluster, int64_t until_us, bool standalone)
{
	cluster_fault(cluster, "ZooKeeper's data is restored%s", standalone ? " on a standalone server" : "");
	reached(cluster, REACHED_RESTORE);
	ensemble_restore(cluster->ensemble, cluster->backup.ensemble, until_us, standalone);
	cluster->invariant = invariant_restore(cluster->invariant, cluster->backup.invariant);
	for (int i = 0; i < cluster->actor_count; i++)
		if (cluster->actors[i]->user) {
			actor_kill(cluster->actors[i]);
			user_forget_tasks(cluster->actors[i]->user);
			actor_start(cluster->actors[i]);
		}
}

struct rec_root
cluster_root(const struct cluster *cluster)
{
	const struct znode *root = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT);
	struct rec_root times = { 0 };
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	if (root && root->blob && record_decode(&arena, REC_ROOT, root->blob->data, root->blob->len, &record, &why))
		times =
		    (struct rec_root){ .restored_ms = record.root.restored_ms, .hold_off_ms = record.root.hold_off_ms };
	arena_free(&arena);
	return times;
}

/* ---- what is left ---- */

static int
left_below(const struct tree *tree, const struct znode *at, FILE *stream)
{
	struct node node;
	int count = 0;

	if (path_parse(SIM_ROOT, at->path, &node)) {
		switch (node.kind) {
		case NODE_TASK:
		case NODE_BATCH:
		case NODE_JOB:
		case NODE_JOB_DATA:
		case NODE_CLAIM:
		case NODE_ORDER:
		case NODE_CONDITION:
		case NODE_REQUEST:
		case NODE_INBOX_TASK:
		case NODE_SCHEDULE:
			count = 1;
			break;
		case NODE_HOOK:
			count = at->blob && strstr(at->blob->data, "\"commands\":"); /* a digest may wait for long */
			break;
		case NODE_RETRY: {
			/* One whose task was removed by hand stays until its segment is deleted. */
			char path[PATH_BUFFER];
			struct node segment = node_of_segment(NODE_SEGMENT, node.queue, node.seg);

			path_write(SIM_ROOT, &segment, false, path, sizeof path);
			count = !tree_find(tree, path);
			break;
		}
		case NODE_SEGMENT:
			count = at->stat.version > 0;
			break;
		case NODE_ASSIGNMENT:
			count = !at->children;
			break;
		default:
			break;
		}
	}
	if (count && stream)
		fprintf(stream, "  left: %s %s\n", at->path, at->blob ? at->blob->data : "");
	for (const struct znode *child = at->children; child; child = child->next)
		count += left_below(tree, child, stream);
	return count;
}

static int
left(struct cluster *cluster, FILE *stream)
{
	const struct znode *root = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT);
	int count = root ? left_below(ensemble_tree(cluster->ensemble), root, stream) : 1;

	for (int i = 0; i < cluster->actor_count; i++) {
		int open = cluster->actors[i]->user ? user_open(cluster->actors[i]->user) : 0;

		if (open && stream)
			fprintf(stream, "  left: %d calls of %s have no answer\n", open, cluster->actors[i]->name);
		count += open;
	}
	return count;
}

int
cluster_left(struct cluster *cluster)
{
	return left(cluster, NULL);
}

/* Whether the actor does what it is there for, or could. */
static bool
well(const struct actor *actor)
{
	struct dispatcher_view dispatcher;
	struct worker_view worker;

	if (!actor->up || !client_connected(actor->client))
		return false;
	if (actor->kind == ACTOR_DISPATCHER) {
		dispatcher_view(actor->state, &dispatcher);
		return dispatcher.role == ROLE_LEADER || (dispatcher.role == ROLE_CANDIDATE && dispatcher.has_leader);
	}
	if (actor->kind != ACTOR_WORKER)
		return true;
	worker_view(actor->state, &worker);
	return worker.registered && !worker.draining;
}

bool
cluster_drained(struct cluster *cluster, FILE *stream)
{
	int count = left(cluster, stream);

	for (int i = 0; cluster->healed && i < cluster->actor_count; i++)
		if (!well(cluster->actors[i])) {
			if (stream)
				fprintf(stream, "  left: %s has not recovered\n", cluster->actors[i]->name);
			count++;
		}
	return count == 0 && (!cluster->healed || cluster_leader(cluster));
}

void
cluster_print(struct cluster *cluster, FILE *stream)
{
	struct invariant_counts counts;
	const struct znode *assign = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/assign");

	invariant_counts(cluster->invariant, &counts);
	fprintf(stream, "  at %.3f s, zxid %lld: %llu accepted, %llu results, %llu claims, %llu starts\n",
	    (double)cluster->agenda.now_us / 1e6, (long long)ensemble_zxid(cluster->ensemble),
	    (unsigned long long)counts.accepted, (unsigned long long)counts.results, (unsigned long long)counts.claims,
	    (unsigned long long)counts.starts);
	for (int i = 0; i < cluster->actor_count; i++) {
		const struct actor *actor = cluster->actors[i];

		if (!actor->up) {
			fprintf(stream, "  %s: down\n", actor->name);
		} else if (actor->kind == ACTOR_DISPATCHER) {
			struct dispatcher_view view;

			dispatcher_view(actor->state, &view);
			fprintf(stream,
			    "  %s: role %d, %llu waiting, %llu claimed, %llu frozen, %llu segments, %llu workers, "
			    "%llu set aside\n",
			    actor->name, view.role, (unsigned long long)view.waiting, (unsigned long long)view.claimed,
			    (unsigned long long)view.frozen, (unsigned long long)view.segments,
			    (unsigned long long)view.workers, (unsigned long long)view.set_aside);
		} else if (actor->kind == ACTOR_WORKER) {
			struct worker_view view;

			worker_view(actor->state, &view);
			fprintf(stream, "  %s: %sregistered%s, %d running, %d unstarted, %d ending; runner has %d\n",
			    actor->name, view.registered ? "" : "not ", view.draining ? ", draining" : "", view.running,
			    view.unstarted, view.ending, runner_running(actor->runner));
		} else {
			fprintf(stream, "  %s: %s, %d requests out\n", actor->name,
			    client_connected(actor->client) ? "connected" : "not connected",
			    client_outstanding(actor->client));
		}
	}
	for (const struct znode *folder = assign ? assign->children : NULL; folder; folder = folder->next) {
		fprintf(stream, "  %s %s\n", folder->path, folder->blob ? folder->blob->data : "");
		for (const struct znode *child = folder->children; child; child = child->next)
			fprintf(stream, "    %s %s\n", child->name, child->blob ? child->blob->data : "");
	}
}
