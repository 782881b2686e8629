/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store.h: runs the cleanup, the archiver and the heartbeat of zkq-store on the handle of fixture.h, with a backend in
 * memory. The work of their threads runs between two dispatches, so a test can act before any operation of the backend.
 */
#pragma once

#include "store/backend.h"
#include "tests/lib/fixture.h"

#define SPACE "default.aaaaaaaaaaaaaaaa" /* of the queue "default" */
#define BACKEND_ID "bbbbbbbbbbbbbbbb"

/* ---- the backend, which has the servers' clock; names are relative to SPACE ---- */

extern int operations;                 /* that the store has begun */
extern int failing_operation;          /* the number of one that fails, from 1; 0 = none */
extern enum backend_status put_status; /* what put() returns if it has created the object */
/* If set, runs before each operation, which is "list", "put", "read" or "remove". name is a full name. */
extern void (*on_operation)(const char *operation, const char *name);

/* Creates or replaces an object. A name that ends with ".gz" gets the text in compressed form. */
void put_object(const char *name, const char *text, int64_t age_s);
void remove_object(const char *name);
bool has_object(const char *name);
/* Returns the static list of the objects below a directory, sorted, without the directory and ".jsonl.gz". */
const char *list_objects(const char *directory);

/* ---- the daemon ---- */

extern bool is_announced, owns_backend; /* both are true at first */
extern const char *other_space;         /* the session lists it in addition to SPACE; at first it is SPACE */
extern char warnings[4096];             /* the lines that the store has logged as warnings */

/* Starts with a new fixture, an empty backend, and the record of SPACE in storekeys. Call it once in a process. */
void start_store(void);
/* Stops the store, and frees the backend. */
void stop_store(void);
/* Runs the store for some virtual time. */
void run_store(int64_t duration_ms);
/* Runs a complete cleanup, and then the repetitions that it schedules for the next hour. */
void run_cleanups(void);
/* Runs a complete cleanup, which may fail. */
void run_one_cleanup(void);
