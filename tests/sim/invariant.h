/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The invariants of the tree at every zxid, and of the attempts at every moment (PROTOCOL.md). The checker uses only
 * the transactions; all it knows about the actors is which of them are dispatchers.
 */
#ifndef ZKQ_SIM_INVARIANT_H
#define ZKQ_SIM_INVARIANT_H

#include <stdbool.h>
#include <stdint.h>

#include "core/model/node.h"
#include "core/model/record.h"
#include "ensemble.h"

struct invariant;

struct invariant *invariant_new(const char *root, const struct tree *tree, int slots);
void invariant_free(struct invariant *invariant);

/* After each transaction; from_dispatcher: who asked for it is one. */
void invariant_txn(struct invariant *invariant, const struct txn *txn, bool from_dispatcher);
/* The whole tree once more, from scratch. */
void invariant_scan(struct invariant *invariant);
/* First starts in the order of priority and place are demanded from now on. */
void invariant_fifo(struct invariant *invariant);

/* Returns a copy of the state, for invariant_restore(). Not possible after invariant_fifo(). */
struct invariant *invariant_copy(const struct invariant *from);
/*
 * ZooKeeper was restored. Frees now, and returns the state of the copy with the attempts that run now. All invariants
 * then apply to the new history; in addition, no claim may be made while an attempt of the lost history runs.
 */
struct invariant *invariant_restore(struct invariant *now, const struct invariant *copy);

/* The worker tells its runner to start it; by the servers' clock. */
void invariant_begins(struct invariant *invariant, const struct node *claim, int64_t time_ms);
/* An attempt's process starts. Returns how many of that task run now. */
int invariant_started(struct invariant *invariant, const struct node *claim, bool exclusive);
/* The attempt makes no more progress: it has ended, or it is frozen. A frozen copy may exist beside its successor. */
void invariant_halted(struct invariant *invariant, const struct node *claim);
/* A frozen attempt runs again. As for a start, its claim must exist and no other copy may run. */
void invariant_thawed(struct invariant *invariant, const struct node *claim);
/* It has been told to end. */
void invariant_stopping(struct invariant *invariant, const struct node *claim);
/* Its runner is stopped beyond its lease: it may overlap with another one. */
void invariant_excused(struct invariant *invariant, const struct node *claim);
/* It is started with this text: its time limit must be the one that the tree says. */
void invariant_text(struct invariant *invariant, const struct node *claim, const char *text);
/* Whether the task once had this priority. */
bool invariant_had_priority(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token,
    int priority);
/* What becomes of a task whose worker is lost, where it is not simply run again. */
enum treatment {
	TREAT_ONCE, /* it starts once at most */
	TREAT_FAIL, /* once an attempt has started it ends */
	TREAT_HOLD, /* ... it is held in the same transaction */
};

void invariant_class(struct invariant *invariant, uint64_t class_hash, enum treatment treatment);
/* The servers' clock has jumped: nothing is known of ages any more. */
void invariant_jumped(struct invariant *invariant);
bool invariant_has_jumped(const struct invariant *invariant);

/* NULL, or what was broken first. */
const char *invariant_broken(const struct invariant *invariant);
/* The same text for two breaks of the same invariant. */
const char *invariant_broken_kind(const struct invariant *invariant);
/* For anyone who finds something else broken. */
void invariant_break(struct invariant *invariant, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Serial number of the task ("S<number>" in its payload), in the order of first sight of other tokens; name:
 * "t17" or the token. For traces. */
const char *invariant_task_name(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token);
/* The next task that a request is about; *at: NULL at first. False: there is none left. */
bool invariant_asked(const struct node *request, const struct blob *blob, const char **at, char token[TOKEN_MAX + 1]);
/* Whether the task with this serial was ever accepted; id may be NULL. */
bool invariant_accepted(const struct invariant *invariant, uint64_t serial, char id[64]);
/*
 * Somebody is going to delete the task's znode with zkCli: it may be nowhere from now on. Writes its path; false when
 * it does not wait or run.
 */
bool invariant_by_hand(struct invariant *invariant, uint64_t serial, char *path, size_t size);
/*
 * An operator is going to create the task's hold, or to create or delete its retry record, with zkCli. Its present
 * claim may stay beside the hold. The daemons' next retry record must still continue their previous one.
 */
void invariant_edit_by_hand(struct invariant *invariant, uint64_t serial);
/* Id of a task whose result has once been there. */
bool invariant_has_result(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token);
/* ... and says that the task was cancelled. */
bool invariant_cancelled(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token);

/* Whether somebody has removed it: by hand, or with its queue. */
bool invariant_removed(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token);

/* Where a task is, in the eyes of one who sees everything. */
enum phase {
	PHASE_NONE,
	PHASE_WAITING,
	PHASE_DELAYED,
	PHASE_HELD,
	PHASE_CLAIMED,
	PHASE_RUNNING,
	PHASE_STOPPING,
	PHASE_ENDED
};

/* Whether its class has this treatment. */
bool invariant_treated(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token,
    enum treatment treatment);
enum phase invariant_phase(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token);

struct invariant_counts {
	uint64_t accepted, results, claims, revoked, refused, starts, segments, retention, moved, cancelled;
};

void invariant_counts(const struct invariant *invariant, struct invariant_counts *counts);

#endif
