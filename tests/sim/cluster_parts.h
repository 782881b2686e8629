/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declarations shared by the files of the simulated cluster: actor.c (incarnations and steps), request.c (an actor's
 * requests to the ensemble), trace.c (readable transactions), person.c (manual changes) and cluster.c.
 */
#ifndef ZKQ_SIM_CLUSTER_PARTS_H
#define ZKQ_SIM_CLUSTER_PARTS_H

#include "cluster.h"
#include "codec/wire.h"

enum purpose {
	PURPOSE_OTHER,
	PURPOSE_SUBMIT,
	PURPOSE_ASSIGN,
	PURPOSE_FINISH
};

/* A request without its reply. */
struct pending {
	struct pending *next, **link;
	struct actor *actor;
	struct wire_pending wire;
	enum rc rc; /* refused before it was sent */
	enum purpose purpose;
	char token[TOKEN_MAX + 1]; /* SUBMIT: of the first task */
};

struct probe {
	uint64_t arg;
	bool dead;
	uint64_t life;
};

#define PROBES 16 /* answered within a millisecond each */

/* What is to happen to a stopped process when it goes on. */
struct held_event {
	agenda_fn *function;
	void *context, *object;
	uint64_t arg;
};

struct actor {
	struct cluster *cluster;
	enum actor_kind kind;
	char name[16], host[32], boot[48];
	bool up;
	int64_t frozen_until_us;
	struct held_event *held;
	int held_count, held_room;
	uint64_t freezes; /* each has a number: the thaw of an older one means nothing */
	bool told;        /* to stop */
	uint64_t life;
	void *state;
	void (*step)(void *state, const struct core_event *event, struct plan *plan);
	struct client *client;
	struct plan plan;
	struct arena replies, requests;
	struct pending *pendings;
	int64_t wake_us;
	uint64_t wake_generation;
	int64_t spin_ms;
	int spins;
	int64_t clock_ms, wall_ms; /* what its clocks are ahead */
	int64_t clock_ppm;         /* and how much faster than virtual time the first one is */
	struct process_id process;
	bool exiting;               /* FX_EXIT */
	char former[UUID_LEN + 16]; /* FX_CANDIDATE: for the next life */
	bool stepping;
	int reboots;
	struct probe probes[PROBES];
	int probe_next;
	/* The claims that have an order to release them in a worker's last listing. */
	uint64_t *recalled;
	int recalled_count;
	struct runner *runner;
	struct user *user;
	/* A program has no step function, and creates its own clients. */
	struct program *program;
	void (*on_start)(struct actor *actor), (*on_finish)(struct actor *actor);
};

/* ---- cluster.c ---- */

void *need(void *memory); /* aborts when there is none */
/* Adds the actor "a<number>", which is not started yet. */
struct actor *cluster_add_program(struct cluster *cluster, int number);

/* ---- actor.c ---- */

void actor_finish(struct actor *actor);

/* ---- request.c ---- */

extern const struct client_callbacks actor_callbacks;
void pending_free(struct pending *pending);
/* A pending one of the actor, without anything of its wire. */
struct pending *pending_new(struct actor *actor);
void actor_request(struct actor *actor, struct zk_request *request);

/* The submit of this task was told as accepted, perhaps after its reply was lost. */
void doubt_resolved(struct cluster *cluster, const char *token);
void doubt_free(struct cluster *cluster);

/* ---- trace.c ---- */

/* For ensemble_new(): tells the invariants, whoever waits for commits, and the trace. */
void trace_txn(void *cluster, const struct txn *txn);
void trace_free(struct cluster *cluster);

#endif
