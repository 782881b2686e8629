/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state.h: the state of one call of task.output or task.files, which the parts of these methods share.
 *
 * Functions that take a struct output that is not const may block its call. They record an error in output->error.
 */
#pragma once

#include "lib/methods/output/fetch.h"
#include "lib/reader/locate.h"

#define PAUSE_MIN_MS 25 /* most short tasks have ended by then, so their claim is never searched for */

enum output_source {
	SOURCE_NONE,    /* no output was found */
	SOURCE_WORKER,  /* all of the output, from the worker, the store or the result */
	SOURCE_PARTIAL, /* the download could not be completed */
	SOURCE_TAIL,    /* only the tail in the result */
	SOURCE_ALTERED, /* nothing, because only the tail remains, and get_exact_tail() refuses it */
	SOURCE_DROPPED, /* all that the worker has stored, but it dropped some */
};

struct claim_place {
	char worker[WORKER_NAME_MAX + 1];
	int attempt; /* 0 = no worker has the task */
};

/* A search for the claim lists the assignment znodes of all workers, so it is repeated only if necessary. */
struct claim_search {
	struct location task;
	int64_t assigned_zxid;  /* of the latest assignment before the last search; 0 = none */
	struct node assignment; /* the parent of the claim that was found last, if any */
	int workers;
	int64_t pause_ms, due_ms; /* for a task whose znode does not show its assignments */
};

struct output {
	struct zkq_call *call;
	struct task_id id;
	struct fetch_options options;
	int wanted_attempt;  /* 0 = the last one, or with follow all of them */
	int resumed_attempt; /* when following all attempts: the one that an earlier call was reading; else 0 */
	bool may_restart;    /* the task may be a service */
	struct fetch fetch;
	struct output_items items;
	struct claim_place claim;
	struct claim_search search;
	json_t *task; /* owned; NULL until it has been read or has ended */
	bool final;   /* no output is expected beyond what the worker has now */
	int missed;   /* earlier attempts whose output could not be fetched */
	int error;    /* ends the method */
};

bool output_follows_all(const struct output *output);
/* Returns 0 if the task has not started, or has not been read. */
int output_last_attempt(const struct output *output);
bool output_task_has_ended(const struct output *output);
/* Returns the bytes of a stream according to the result. */
uint64_t output_stream_size(const struct output *output, int stream);
int64_t output_dropped_bytes(const struct output *output);
/* The sizes are 0, whatever the attempt wrote, if it was lost with its worker or storing its output has timed out. */
bool output_has_unknown_sizes(const struct output *output);
/* Returns a borrowed element of the "attempts" of the task, or NULL. */
const json_t *output_find_attempt(const struct output *output, int attempt);
/* Keeps the first error. */
void output_set_error(struct output *output, int error);
/* Replaces output->task by the present state of the task. */
void output_read_task(struct output *output);
