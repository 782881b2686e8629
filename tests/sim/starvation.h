/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Floods a cluster with tasks of several queues, and checks that none starves: no task waits forever while a worker on
 * which it fits keeps starting other queues' tasks of its priority. A task fits if it has room beside the worker's
 * services and its tasks of higher priority. Exempt are tasks that a limit holds back, and tasks behind an older
 * running task of their own queue.
 *
 * "Forever" is STARVED_AFTER_MS, so tasks other than services must take at most a few minutes. The check knows only
 * what was submitted and what the runners have started. Workers must not fail.
 */
#ifndef ZKQ_SIM_STARVATION_H
#define ZKQ_SIM_STARVATION_H

#include "cluster.h"

#define STARVED_AFTER_MS (75 * 60 * 1000)

/* Equal tasks, except that their run times vary by a fifth. */
struct flood {
	const char *queue;
	int slots, gpus;
	int64_t run_ms;
	int count;   /* 0 = tasks are submitted as fast as they start */
	int urgency; /* added to the default priority */
	int only_on; /* the number of the only worker that may run them; 0 = any */
	bool service;
	bool limited;       /* the tasks use a named limit of 1 */
	const char *fields; /* further fields of the tasks, with a comma before each; may be NULL */
};

struct starvation;

/* Creates the queues "second" and "third", and takes over cluster->on_line. All tasks must come from this file. */
struct starvation *starvation_new(struct cluster *cluster);
void starvation_free(struct starvation *starvation);
/* Begins a flood, and returns the serial number of its first task. */
uint64_t starvation_add(struct starvation *starvation, struct flood flood);
/* Runs the cluster, and keeps the floods going. A task that starves breaks the cluster's invariants. */
void starvation_run_ms(struct starvation *starvation, int64_t ms);
/* Returns the mean number of slots that the queue's tasks have taken during the last ms. */
double starvation_mean_slots(const struct starvation *starvation, const char *queue, int64_t ms);
bool starvation_has_started(const struct starvation *starvation, uint64_t serial);

#endif
