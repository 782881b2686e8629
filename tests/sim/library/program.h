/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A simulated process that has a real handle of libzkq. Everything from zkq.h down to src/zk/zk.c is the product's
 * code. session.c replaces the ZooKeeper client library, and program.c the event loop, the clocks and getrandom().
 */
#pragma once

#include "tests/sim/cluster_parts.h"
#include "zkq.h"

struct program {
	struct actor *actor;
	const char *root;        /* of the tree; borrowed */
	const char *key_file;    /* its access keys, one per line; borrowed, and read again at each start */
	struct zkq *handle;      /* NULL while the process is down */
	struct session *session; /* NULL between two sessions */
	const struct keys *keys; /* those of the tree, as far as the handle knows them */
	/* Chooses the fault that hits a request of this program, if any. */
	enum mishap_kind (*choose_mishap)(void *context, const struct raw_request *request);
	void *context;
};

/* The program on whose behalf libzkq is running, or NULL. */
extern struct program *current_program;

/* Adds a program to the cluster and starts it. The structure must live until cluster_free() has returned. */
void program_add(struct cluster *cluster, struct program *program, int number);
/* Returns whether the process is neither down nor stopped. The next three functions require that. */
bool program_is_running(const struct program *program);
/* Starts a method, and takes ownership of request. If the process is killed, on_reply runs with the actor down. */
struct zkq_call *program_call(struct program *program, const char *method, struct json_t *request,
    zkq_json_reply_fn *on_reply, void *context);
void program_cancel(struct program *program, struct zkq_call *call);
/* Closes the handle, which cancels its calls, and opens a new one. Must not be called from a callback of libzkq. */
void program_reopen(struct program *program);
/* Schedules a zkq_dispatch(). */
void program_wake(struct program *program);
