/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declarations shared by the actions of programs. Each file has the actions of one area, the checks of their replies,
 * and the invariants of their transactions. The checks know only requests, replies and the tree.
 */
#pragma once

#include <uthash.h>

#include "base/members.h"
#include "codec/json.h"
#include "codec/path.h"
#include "core/util/alloc.h"
#include "library.h"
#include "program.h"

#define USERS 3          /* programs that work with tasks: enough for a race with a third party */
#define SCHEDULE_NAMES 2 /* few, so that changes collide */
#define QUEUE_PATH SIM_ROOT "/queues/default"

#define VIOLATION(library, ...) invariant_break((library)->cluster->invariant, __VA_ARGS__)

/* A property of the tree that changes over time. A reply about it is right if it was true at some time of the call. */
struct fact {
	bool value;
	int64_t changed_zxid;
};

/* The history of a task, from the transactions. */
struct known_task {
	char id[ID_MAX + 1];
	struct task_id parsed;
	bool is_own;              /* a program has submitted it, or its job */
	bool is_job;              /* the entry of a job */
	struct known_task *job;   /* of a member, once the job is accepted */
	uint32_t number;          /* of a member */
	struct known_task *retry; /* the task that has this id as its "retry_of" */
	struct known_task *retry_of;
	bool restarted;                  /* for the first job of a chain: a call has named a stage to start from */
	uint32_t conditions;             /* a bit for each enum condition_kind that it has ever had */
	struct known_schedule *schedule; /* of a run of a program's schedule */
	/* For such a run, from runs.c: */
	int64_t at_ms;
	bool is_dated, is_manual;
	bool is_live;                     /* the leader has created or admitted it, and has not recorded its outcome */
	bool has_run;                     /* it has had a claim */
	const struct operation *backfill; /* the call that has submitted it with a range, or NULL */
	int retry_calls;                  /* calls of task.retry that name it, less those that reported no new task */
	enum task_state end;              /* in its first result; STATE_WAITING = it has none */
	bool is_unneeded;                 /* that result is skipped, because there was nothing to do */
	int64_t accepted_zxid;            /* for a member, that of its job; 0 = not accepted */
	int64_t ended_zxid;
	int64_t hold_request_zxids[2]; /* of the last two requests to hold or release it, the newer one first */
	struct fact held, dismissed, has_result;
	UT_hash_handle hh;
};

#define EACH_KNOWN_TASK(library, task) for (struct known_task *task = (library)->tasks; task; task = task->hh.next)

struct operation;
typedef void check_fn(struct operation *operation, int error, const json_t *reply);

/* One call of a method. What it writes carries its number, often in the label "L<number>". */
struct operation {
	struct library *library;
	struct program *program;
	int number;
	const char *method;
	json_t *request;
	check_fn *check;       /* may be NULL; not called if the process is killed */
	struct zkq_call *call; /* NULL once it has ended */
	int64_t start_zxid;    /* the newest transaction at its start */
	int64_t common_zxid;   /* the newest one that all servers had then, which even a read without a sync sees */
	bool is_final;         /* its reply rules out further writes */
	json_t *written;       /* has a member for each of its effects that the tree has shown */
	json_t *denied;        /* the same for the effects that its reply has ruled out */
};

struct known_schedule {
	struct fact exists, paused;
	json_t *record; /* the last one, or NULL */
	/* The reference for its table of runs, in no order: */
	struct known_run {
		int64_t at_ms;
		const struct known_task *try; /* the one whose outcome counts */
		bool open;
	} * runs;
	int run_count, run_room;
	json_t *intervals; /* an array of the intervals that it has ever had, in seconds */
};

struct library {
	struct chaos *chaos;
	struct cluster *cluster;
	struct program users[USERS];
	int program_count;
	struct operation **operations; /* by number */
	int operation_count, operation_room;
	uint32_t actions;    /* the enabled rows of the table in library.c, as bits */
	uint32_t mishap_ppm; /* of the writes of programs */
	struct known_task *tasks;
	struct known_schedule schedules[SCHEDULE_NAMES];
	enum overlap overlap;      /* of those schedules */
	struct rotation *rotation; /* NULL = this run has no access keys */
	struct copy *copy;         /* NULL = this run has no import */
};

typedef void action_fn(struct library *library, struct program *program, struct rng *rng);

/* ---- library.c ---- */

/* Starts a program; see struct program. */
void library_add_program(struct library *library, struct program *program, const char *root, const char *key_file);
/* Formats and parses JSON in which single quotes stand for double quotes. Returns a new reference. */
json_t *make_json(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns a new reference to the JSON in a znode's data, or NULL. blob may be NULL. */
json_t *parse_blob(const struct blob *blob);
/* Starts a call with a random timeout. Its number is the previous operation_count. Takes ownership of request. */
struct operation *operation_start(struct library *library, struct program *program, struct rng *rng, const char *method,
    json_t *request, check_fn *check);
/* Returns the operation whose label is at the beginning of text, or NULL. text may be NULL. */
struct operation *operation_of_label(const struct library *library, const char *text);
/* Record that the tree shows an effect, or that the reply rules it out. Both together are a violation. */
void operation_wrote(struct operation *operation, const char *effect, const char *value);
void operation_denies(struct operation *operation, const char *effect);
/* Returns whether an item or reply has this error. */
bool has_error(const json_t *item, int error);
void fact_set(struct fact *fact, bool value, int64_t zxid);
/* Returns whether the fact has had the value at any time since the start of the operation. */
bool fact_was(const struct fact *fact, bool value, const struct operation *operation);

/* ---- tasks.c ---- */

void tasks_on_change(struct library *library, const struct txn *txn, const struct change *change,
    const struct node *node);
void tasks_free(struct library *library);
/* Returns NULL if the tree has never had the task. id may be NULL. */
struct known_task *tasks_find(const struct library *library, const char *id);
/* Returns one of the newest tasks of the programs for which wanted is true, or NULL. wanted may be NULL. */
struct known_task *tasks_pick(const struct library *library, struct rng *rng,
    bool (*wanted)(const struct known_task *task));
/* Returns whether the task has ended, and retention has removed its result. */
bool tasks_is_removed(const struct known_task *task);

/* ---- submit.c ---- */

action_fn act_submit_tasks, act_submit_job, act_submit_again;
void submit_on_accepted(struct library *library, const struct known_task *task, const char *label);

/* ---- retry.c ---- */

action_fn act_retry;
void retry_on_accepted(struct library *library, struct known_task *old, struct known_task *new);
void retry_on_assigned(struct library *library, const struct known_task *task, const struct node *claim);
void retry_on_done(struct library *library, const struct known_task *task);
void retry_on_job_znode(struct library *library, const struct txn *txn, const struct change *change);

/* ---- requests.c ---- */

action_fn act_request;
/* Soon updates or dismisses some tasks, which changes their znodes while a call that starts now reads them. */
void requests_disturb_read(struct library *library, struct rng *rng);
void requests_on_created(struct library *library, const struct change *change, const struct node *node);

/* ---- reads.c ---- */

action_fn act_get, act_list, act_view;

/* ---- schedules.c ---- */

action_fn act_schedule;
/* Starts a random call for the schedule with this number. One that does not exist is usually created. */
void schedules_start_change(struct library *library, struct program *program, struct rng *rng, int schedule);
/* Returns NULL for the schedules that no program has created. */
struct known_schedule *schedules_find(struct library *library, const char *name);
void schedules_on_change(struct library *library, const struct txn *txn, const struct change *change,
    const struct node *node);

/* ---- runs.c ---- */

action_fn act_run;
/* definition is that of a new task of one of the programs' schedules. */
void runs_on_created(struct library *library, struct known_task *try, const struct known_task *old,
    const json_t *definition);
void runs_on_assigned(struct library *library, struct known_task *task);
void runs_on_ended(struct library *library, const struct known_task *try);
/* Call it after the other changes of the transaction have been processed. */
void runs_on_cursor(struct library *library, const struct txn *txn, const struct change *change,
    const struct node *node);

/* ---- keys.c ---- */

/* Adds the users, with access keys, and the administrators. */
struct rotation *keys_new(struct library *library, struct rng *rng);
void keys_free(struct rotation *rotation); /* may be NULL */
/* Starts the calls that are due. */
void keys_proceed(struct library *library, struct rng *rng);
bool keys_are_replaced(const struct rotation *rotation);
void keys_on_txn(struct library *library, const struct txn *txn);
/* For ensemble_conf.choose_acl, with the library as its context. */
int keys_choose_acl(void *context, const struct client *client, const struct raw_op *op, struct raw_acl *acl);

/* ---- import.c ---- */

/* Adds the programs that import. */
struct copy *import_new(struct library *library, struct rng *rng);
void import_free(struct copy *copy); /* may be NULL */
/* Starts the calls that are due. */
void import_proceed(struct library *library, struct rng *rng);
bool import_is_checked(const struct copy *copy);
/* For the changes outside SIM_ROOT. */
void import_on_change(struct library *library, const struct txn *txn, const struct change *change);
