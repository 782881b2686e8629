/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A scenario ("story" in identifiers) drives a deterministic cluster into a specific situation. Its trace, the readable
 * sequence of transactions and starts, is then compared with the expected lines.
 */
#ifndef ZKQ_SIM_STORY_H
#define ZKQ_SIM_STORY_H

#include <check.h>
#include <stdbool.h>

#include "cluster.h"

struct story;

/* The JSON members of a task whose input is in the store. */
#define STORED_INPUT \
	"\"inputs\":[{\"name\":\"data\",\"as\":\"stdin\",\"size\":1,\"sha256\":" \
	"\"0000000000000000000000000000000000000000000000000000000000000000\"}]"

/* Returns the seed with this number. ZKQ_SEED_SHIFT=N changes all seeds, and a scenario must pass with any N. */
uint64_t story_seed(uint64_t number);
/* conf: from story_conf(), perhaps changed. Runs until everybody has registered and a leader leads. */
void story_conf(struct cluster_conf *conf);
struct story *story_begin(const struct cluster_conf *conf);
/*
 * Of two workers with one slot w2 is stopped; w1 was given two tasks while tasks were short, and now runs t41 for a
 * minute and has t42 ahead. conf: may be changed before.
 */
struct story *story_one_ahead(struct cluster_conf *conf);
/* Everything must be drained and nothing broken. */
void story_end(struct story *story);
/* Like story_end(), for tests that leave thousands of tasks: runs them to their end only with ZKQ_TEST_ALL=1. */
void story_end_large(struct story *story);
/* Whatever is left to do. */
void story_leave(struct story *story);
struct cluster *story_cluster(struct story *story);
struct actor *story_actor(struct story *story, const char *name);
/* The dispatcher that leads, and one that does not. */
struct actor *story_leader(struct story *story);
/* Runs until this line has come (at once if it has come since the last call that returned): the moment of the commit,
 * before anyone has a reply. Fails after 10 virtual minutes. */
void story_until(struct story *story, const char *line);
void story_run_ms(struct story *story, int64_t ms);
/* Runs until nothing is left to do. */
void story_drain(struct story *story);
/* Makes the story forget the lines so far. */
void story_forget(struct story *story);
/* The lines since then are these, one string with '\n' behind each. Lines that begin with "d1:" or "d2:" begin
 * with "leader:" or "other:" by who led when the story was begun. */
void story_expect(struct story *story, const char *lines);
/* The line has come once; the story forgets it, wherever it stands. */
void story_skip(struct story *story, const char *line);
/* How often a line has come. */
int story_count(struct story *story, const char *line);
/* Number of lines, and the one at index. */
int story_lines(const struct story *story);
const char *story_line(const struct story *story, int index);

/* ---- for scenarios that inspect the newest tree ---- */

/* Returns NULL if the znode does not exist. */
const struct znode *story_find_znode(const struct cluster *cluster, struct node node);
/* Returns the data of the znode, in the arena. The record is zero if the znode is NULL, empty or invalid. */
struct record story_decode(const struct znode *znode, enum record_kind kind, struct arena *arena);
struct rec_queue story_read_settings(const struct cluster *cluster, const char *queue, struct arena *arena);
struct rec_cursor story_read_cursor(const struct cluster *cluster, const char *queue, const char *schedule,
    struct arena *arena);
/* Returns whether the published budget shows the queue as throttled. */
bool story_is_throttled(const struct cluster *cluster, const char *queue);
/* Returns whether the task with this serial number has been accepted and has had a result, or has lost its queue. */
bool story_has_ended(const struct cluster *cluster, uint64_t serial);
/* Kills and restarts the leader, if there is one. */
void story_replace_leader(struct story *story);
/* Sets the network delay of all dispatchers, until they are restarted. */
void story_set_distance(struct story *story, int64_t distance_us);

#endif
