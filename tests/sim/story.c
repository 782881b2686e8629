/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for writing scenarios; see story.h. */
#include "story.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "codec/path.h"
#include "tests/unit/support.h"

#define PATIENCE_US (10 * MINUTE_US)

struct story {
	struct cluster *cluster;
	char leader[16]; /* who led at first, and "other" */
	char **lines;
	int count, room, seen;
};

static void
on_line(void *context, const char *line)
{
	struct story *story = context;
	char text[65600];
	const char *colon = strchr(line, ':');

	if (line[0] == 'd' && colon && story->leader[0]) {
		bool first = strncmp(line, story->leader, strlen(story->leader)) == 0;

		snprintf(text, sizeof text, "%s%s", first ? "leader" : "other", colon);
		line = text;
	}
	if (story->count == story->room) {
		story->room = story->room ? story->room * 2 : 64;
		story->lines = realloc(story->lines, (size_t)story->room * sizeof *story->lines);
		if (!story->lines)
			abort();
	}
	story->lines[story->count++] = strdup(line);
}

uint64_t
story_seed(uint64_t number)
{
	const char *shift = getenv("ZKQ_SEED_SHIFT");

	/* The factor keeps the ranges of seeds of different shifts apart. */
	return number + (shift ? 1000 * strtoull(shift, NULL, 10) : 0);
}

void
story_conf(struct cluster_conf *conf)
{
	cluster_conf_default(conf, story_seed(20261120));
	conf->workers = 1;
	conf->ensemble.reconnect_us = 20000;
	conf->verbose = getenv("ZKQ_STORY_VERBOSE") != NULL;
}

static void
fine(struct story *story)
{
	if (cluster_broken(story->cluster))
		ck_abort_msg("broken: %s", cluster_broken(story->cluster));
}

static void
note_second_registration(void *context, const char *line)
{
	bool *seen = context;

	if (strstr(line, "+live w1#1-2"))
		*seen = true;
}

/*
 * Returns the first seed, from that of conf on, with which w1 registers at its first attempt. With other seeds it tries
 * before the tree exists, and its registrations then have other numbers than those in the expected lines.
 */
static uint64_t
find_regular_seed(struct cluster_conf conf)
{
	conf.verbose = false;
	for (;; conf.seed++) {
		struct cluster *cluster = cluster_new(&conf);
		bool registers_twice = false;

		cluster->on_line = note_second_registration;
		cluster->line_context = &registers_twice;
		cluster_run(cluster, SECOND_US / 4);
		cluster_free(cluster);
		if (!registers_twice)
			return conf.seed;
	}
}

struct story *
story_begin(const struct cluster_conf *conf)
{
	struct story *story = calloc(1, sizeof *story);
	struct cluster_conf regular = *conf;

	if (!story)
		abort();
	regular.seed = find_regular_seed(*conf);
	story->cluster = cluster_new(&regular);
	while (!cluster_leader(story->cluster) && !cluster_broken(story->cluster) &&
	    agenda_step(&story->cluster->agenda))
		if (story->cluster->agenda.now_us > PATIENCE_US)
			ck_abort_msg("nobody leads");
	fine(story);
	snprintf(story->leader, sizeof story->leader, "%s", actor_name(cluster_leader(story->cluster)));
	story->cluster->on_line = on_line;
	story->cluster->line_context = story;
	story_run_ms(story, 1000);
	story_forget(story);
	return story;
}

void
story_forget(struct story *story)
{
	while (story->count)
		free(story->lines[--story->count]);
	story->seen = 0;
}

void
story_end(struct story *story)
{
	story_drain(story);
	invariant_scan(story->cluster->invariant);
	story_leave(story);
}

void
story_end_large(struct story *story)
{
	if (test_all())
		story_drain(story);
	invariant_scan(story->cluster->invariant);
	story_leave(story);
}

void
story_leave(struct story *story)
{
	fine(story);
	ck_assert_msg(!story->cluster->restores || story->cluster->reached.counts[REACHED_RESTORE],
	    "a daemon reports a restore, and there was none");
	story_forget(story);
	free(story->lines);
	cluster_free(story->cluster);
	free(story);
}

struct cluster *
story_cluster(struct story *story)
{
	return story->cluster;
}

struct actor *
story_actor(struct story *story, const char *name)
{
	return cluster_actor(story->cluster, name);
}

struct actor *
story_leader(struct story *story)
{
	return cluster_actor(story->cluster, story->leader);
}

static void
print_lines(const struct story *story)
{
	for (int i = 0; i < story->count; i++)
		printf("%s\n", story->lines[i]);
}

void
story_until(struct story *story, const char *line)
{
	int64_t limit_us = story->cluster->agenda.now_us + PATIENCE_US;

	for (;;) {
		while (story->seen < story->count)
			if (strcmp(story->lines[story->seen++], line) == 0)
				return;
		if (story->cluster->agenda.now_us > limit_us || !agenda_step(&story->cluster->agenda)) {
			print_lines(story);
			ck_abort_msg("never came: %s", line);
		}
		fine(story);
	}
}

void
story_run_ms(struct story *story, int64_t ms)
{
	cluster_run(story->cluster, story->cluster->agenda.now_us + ms * 1000);
	fine(story);
}

void
story_drain(struct story *story)
{
	int64_t limit_us = story->cluster->agenda.now_us + PATIENCE_US;

	while (!cluster_drained(story->cluster, NULL)) {
		if (story->cluster->agenda.now_us > limit_us) {
			print_lines(story);
			cluster_drained(story->cluster, stdout);
			cluster_print(story->cluster, stdout);
			ck_abort_msg("not everything has ended");
		}
		story_run_ms(story, 100);
	}
}

struct story *
story_one_ahead(struct cluster_conf *conf)
{
	conf->workers = 2;
	conf->slots = 1;
	conf->task_min_us = conf->task_max_us = 5000;
	struct story *story = story_begin(conf);
	struct actor *s1 = story_actor(story, "s1");

	actor_stop(story_actor(story, "w2"));
	user_submit(s1, 40, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story->cluster->conf.task_min_us = story->cluster->conf.task_max_us = 60 * SECOND_US;
	user_submit(s1, 2, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t41");
	return story;
}

void
story_expect(struct story *story, const char *lines)
{
	const char *at = lines;

	for (int i = 0; i < story->count || *at; i++) {
		size_t len = strcspn(at, "\n");

		if (i >= story->count || strlen(story->lines[i]) != len || strncmp(story->lines[i], at, len) != 0) {
			print_lines(story);
			ck_abort_msg("line %d is \"%s\", not \"%.*s\"", i + 1, i < story->count ? story->lines[i] : "",
			    (int)len, at);
		}
		at += len + (at[len] == '\n');
	}
}

void
story_skip(struct story *story, const char *line)
{
	ck_assert_int_eq(story_count(story, line), 1);
	for (int i = 0; i < story->count; i++)
		if (strcmp(story->lines[i], line) == 0) {
			free(story->lines[i]);
			memmove(story->lines + i, story->lines + i + 1,
			    (size_t)(--story->count - i) * sizeof *story->lines);
			break;
		}
	story->seen = story->count;
}

int
story_count(struct story *story, const char *line)
{
	int count = 0;

	for (int i = 0; i < story->count; i++)
		count += strcmp(story->lines[i], line) == 0;
	return count;
}

int
story_lines(const struct story *story)
{
	return story->count;
}

const char *
story_line(const struct story *story, int index)
{
	return index < story->count ? story->lines[index] : "";
}

const struct znode *
story_find_znode(const struct cluster *cluster, struct node node)
{
	char path[PATH_BUFFER];

	path_write(SIM_ROOT, &node, false, path, sizeof path);
	return tree_find(ensemble_tree(cluster->ensemble), path);
}

struct record
story_decode(const struct znode *znode, enum record_kind kind, struct arena *arena)
{
	const struct blob *blob = znode ? znode->blob : NULL;
	struct record record;
	const char *why;

	if (!blob || blob->len == 0 || !record_decode(arena, kind, blob->data, blob->len, &record, &why))
		memset(&record, 0, sizeof record);
	return record;
}

struct rec_queue
story_read_settings(const struct cluster *cluster, const char *queue, struct arena *arena)
{
	return story_decode(story_find_znode(cluster, node_of_queue(NODE_QUEUE, queue)), REC_QUEUE, arena).queue;
}

struct rec_cursor
story_read_cursor(const struct cluster *cluster, const char *queue, const char *schedule, struct arena *arena)
{
	char path[PATH_BUFFER];

	snprintf(path, sizeof path, SIM_ROOT "/queues/%s/cursors/%s", queue, schedule);
	return story_decode(tree_find(ensemble_tree(cluster->ensemble), path), REC_CURSOR, arena).cursor;
}

bool
story_is_throttled(const struct cluster *cluster, const char *queue)
{
	struct arena arena = { 0 };
	const struct rec_budget budget =
	    story_decode(story_find_znode(cluster, node_plain(NODE_QUEUES)), REC_BUDGET, &arena).budget;
	bool is_throttled = false;

	for (int i = 0; i < budget.usage_count; i++)
		is_throttled |= budget.usage[i].throttled && strcmp(budget.usage[i].queue, queue) == 0;
	arena_free(&arena);
	return is_throttled;
}

bool
story_has_ended(const struct cluster *cluster, uint64_t serial)
{
	char text[64];
	struct task_id id;

	if (!invariant_accepted(cluster->invariant, serial, text) || !id_parse(text, &id))
		return false;
	return invariant_has_result(cluster->invariant, id.queue, id.seg, id.token) ||
	    invariant_removed(cluster->invariant, id.queue, id.seg, id.token);
}

void
story_replace_leader(struct story *story)
{
	struct actor *leader = cluster_leader(story->cluster);

	if (!leader)
		return;
	actor_kill(leader);
	actor_start(leader);
}

void
story_set_distance(struct story *story, int64_t distance_us)
{
	for (int i = 0; i < story->cluster->conf.dispatchers; i++)
		client_set_distance(actor_client(story->cluster->actors[i]), distance_us);
}
