/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scenes that reach every call site of dispatcher, worker and submitter, with work and faults at fixed times. replies.c
 * runs each scene repeatedly and replaces one reply at a time.
 */
#ifndef ZKQ_SIM_REPLIES_H
#define ZKQ_SIM_REPLIES_H

#include "cluster.h"

struct scene {
	const char *name;
	void (*configure)(struct cluster_conf *conf);
	/* Puts into the agenda what will happen; end_us is when it is over. */
	void (*begin)(struct cluster *cluster);
	int64_t end_us;
	/* Every five seconds after the end, until everything is drained; may be NULL. */
	void (*tidy)(struct cluster *cluster);
};

extern const struct scene scenes[];
extern const int scene_count;

/* One thing that happens: act(cluster, number). */
struct cue {
	int64_t at_ms;
	void (*act)(struct cluster *cluster, int number);
	int number;
};

/* Puts them into the agenda; they must live as long as that. */
void scene_play(struct cluster *cluster, const struct cue *cues, int count);
#define PLAY(cluster, cues) scene_play(cluster, cues, (int)(sizeof(cues) / sizeof *(cues)))
/* The submitter with that number, if it is up; else the other one. */
struct actor *scene_user(struct cluster *cluster, int number);
/* How long tasks run from now on: so long to twice as long. */
void scene_run_ms(struct cluster *cluster, int ms);

/* replies_patience.c: begins the scene of retries and holds. */
void scene_patience(struct cluster *cluster);

/* All is well again: what is left must end, and what comes now, too. False when it does not. */
bool scene_drains(struct cluster *cluster, const struct scene *scene);

/* Names of the call sites that worker and submitter number; NULL beyond the last one. */
const char *worker_tag(uint32_t tag);
const char *submitter_tag(uint32_t tag);

#endif
