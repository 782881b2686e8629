/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fixture.h: runs the real libzkq on the simulated ensemble, in virtual time. Each test starts with a tree that has the
 * queue "default", and an open handle. The test itself acts as dispatcher and worker.
 */
#pragma once

#include <check.h>
#include <stdio.h>
#include <string.h>

#include "base/members.h"
#include "codec/json.h"
#include "codec/path.h"
#include "tests/sim/ensemble.h"
#include "zk/link.h"
#include "zkq.h"

#define IDS_MAX 2000
#define SIGNING_KEY "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef" /* of every queue */

#define RUN_TESTS(name, ...) \
	run_tests(name, (const TTest *const[]){ __VA_ARGS__ }, \
	    sizeof((const TTest *const[]){ __VA_ARGS__ }) / sizeof(TTest *))
int run_tests(const char *name, const TTest *const *tests, size_t count);

/* Starts with a new ensemble and handle, for the rows of a table or without run_tests(). */
void reset_fixture(void);

/* ---- the library ---- */

extern struct zkq *handle;
extern json_t *reply;                  /* of the last invoke() */
extern char id[ZKQ_ID_SIZE];           /* of the last submit_one() or submit_json() */
extern char ids[IDS_MAX][ZKQ_ID_SIZE]; /* of the last submit_many() */
extern char reported_wait[100];        /* of the last call of on_transfer_wait */

struct zkq *open_handle(const char *root);
/* Runs a method and returns its error. In the request, single quotes stand for double quotes. */
int invoke(const char *method, const char *format, ...) __attribute__((format(printf, 2, 3)));
json_t *item_at(size_t index);
size_t item_count(void);
/* Summarizes objects: the paths "name error.code" give "a:- b:NotFound". The result is static. */
const char *members_of(const json_t *array, const char *paths);
const char *items_as(const char *paths);
/* Submits the command "true", with further members of the task such as "'priority':7". */
void submit_json(const char *fields);
void submit_one(void);
void submit_many(int count);

/* ---- the ensemble ---- */

extern struct agenda agenda;
extern struct ensemble *ensemble;
extern struct ensemble_conf conf;
extern void (*world)(void);          /* if set, runs once per virtual millisecond */
extern int reads_sent, writes_sent;  /* by the library */
extern int64_t local_clock_error_ms; /* link_wall_ms() minus the servers' clock */
extern bool foreign_tree;            /* makes zk_refusal() return TREE_FOREIGN */
extern int other_format;             /* what zk_other_format() returns */

/* If set, runs before the library sends a request, for example to call client_mishap(). */
extern void (*on_send)(const struct zk_request *request);
/* The connection of the handle that was opened last. */
struct client *library_client(void);

/* ---- the test's own client, which acts as dispatcher and worker ---- */

extern struct client *hand;
extern char hand_created[256]; /* the path of its last sequential znode */
/* Settings for make_worker(), which registers "w1" with 4 slots: */
extern struct rec_worker worker_has;
extern bool worker_drains, worker_renders;
/* Settings for finish(): output beyond the tail (both streams, stdout), the task of failures, the reason. */
extern uint64_t more_bytes, more_out, dropped_bytes;
extern const char *kept_task, *end_reason, *skipped_for;
extern int64_t unreached_start_ms;
extern bool has_real_times; /* finish() ends the task now, and it has started only if it has an attempt */
extern bool kept_as_is;     /* finish() does not sign kept_task */

/* Creates a znode. format and the arguments after data give its path. */
void make(const char *format, const char *data, ...) __attribute__((format(printf, 1, 3)));
enum rc do_op(enum op_kind kind, const char *path, const char *data, int flags);
/* A result also gets its label. */
void make_record(const struct node *node, const struct record *record);
void make_queue(const char *queue, const char *settings);
void make_tree(void);
struct node find_task(const char *id_text);
/* Returns text with the signature that it would have as that task. The result is valid until the next call. */
const char *signed_text(const struct task_id *task, const char *text);
void finish(const char *id_text, enum task_state state, int exit_code, const char *out, uint32_t attempt);
void make_worker(const char *log);
void claim(uint32_t run);
const char *claim_of(int from, int count);
void mark_started(void);
const struct znode *request_about(const char *task);
const char *asked_of(const char *task);
void drop_requests(void);
void cut_off(void);
void cut_after_sending(void);
