/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json.h: encodes and decodes records and tasks as single-line JSON. Within the codec, only the json*.c files use
 * jansson. PROTOCOL.md and zkq-task(5) describe the fields.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "codec/input.h"
#include "codec/task_fields.h"
#include "core/model/record.h"
#include "core/util/arena.h"

struct json_t;

/* Makes jansson call out_of_memory() when memory runs out. It affects the whole process, so libzkq must not call it. */
void jansson_use_xmalloc(void);

/*
 * Encodes record as JSON in arena and sets *len. REC_NONE yields "", REC_BYTES its raw bytes, and REC_TASK and
 * REC_BATCH the stored texts of their tasks.
 */
const char *record_encode(struct arena *arena, const struct record *record, size_t *len);

/*
 * Decodes len bytes as a record of the given kind, allocating in arena. Unknown fields are ignored, but rec_queue and
 * rec_task preserve them in their text, and rec_root and rec_schedule in their member unknown. Returns false if the
 * data is invalid, with the reason in *why. REC_TASK, REC_REQUEST and REC_QUEUE never fail; their errors are stored in
 * their member invalid.
 */
bool record_decode(struct arena *arena, enum record_kind kind, const char *data, size_t len, struct record *record,
    const char **why);
/*
 * Like record_decode() for REC_RESULT, but also returns the parsed JSON, which the caller owns. Returns NULL if the
 * data is invalid.
 */
struct json_t *result_decode_and_parse(struct arena *arena, const char *data, size_t len, struct rec_result *result);
/* The reason that a decoder gives for a record with a later "v". Compare its address. */
extern const char record_too_new[];

/*
 * Decodes only the tasks at positions first to first + count - 1 of a REC_BATCH, which must be below MULTI_TASKS_MAX.
 * batch->tasks, in arena, begins with the task at first, and has fewer than count tasks if the batch ends earlier. The
 * other tasks are not validated. Returns false if the data is invalid, with the reason in *why.
 */
bool batch_decode(struct arena *arena, const char *data, size_t len, int first, int count, struct rec_batch *batch,
    const char **why);

/* Returns the "format" field of a root record, even of one that record_decode() rejects, or 0 if there is none. */
int record_tree_format(struct arena *arena, const char *data, size_t len);

#define TASK_TYPE_FLAG bool
#define TASK_TYPE_INTEGER int
#define TASK_TYPE_DURATION int64_t
#define TASK_TYPE_TEXT const char *
#define TASK_MEMBER(key, rules, type, member, ...) TASK_TYPE_##type member;

/* The longest item that the task and the result of a member record. It bounds the size of results. */
#define ITEM_BYTES 1024

/* The complete specification of a task: every field that a submitter may set and that the runner needs. */
struct task_spec {
	const char *const *argv; /* NULL-terminated, argv[0] not empty; any bytes but NUL. NULL only with noop */
	bool noop;
	bool shell;                 /* argv holds the task's shell text and its arguments; see shell_text.h */
	bool expand_variables;      /* some fields contain references to variables; see template_expand_variables() */
	const char *cwd;            /* an absolute path or TASK_DEFAULT_DIRECTORY; NULL = unset */
	const char *const *env;     /* NULL-terminated "NAME=VALUE"; NULL = none */
	const char *const *secrets; /* NULL-terminated names, sorted and unique after decoding; NULL = none */
	const char *input;          /* standard input, any bytes; NULL = empty */
	size_t input_len;
	const char *files; /* gzipped tar archive to unpack in the scratch directory; NULL = none */
	size_t files_len;
	const struct task_input *inputs; /* unpacked in order, before files; a later file replaces an earlier one */
	int input_count;
	const char *const *send_each; /* NULL-terminated paths of the files that only this member gets; NULL = none */
	const char *const *share;     /* NULL-terminated paths of the sent files that are shared; NULL = none */
	const char *const *excluded;  /* NULL-terminated patterns that the client has not sent; NULL = none */
	const char *files_digest;     /* identifies the files in all archives, whatever their times; NULL = unknown */
	bool script;                  /* argv[0] is relative to the scratch directory */
	const char *const *returns;   /* NULL-terminated patterns of the files to return; NULL = none */
	int script_returns;           /* the first patterns, this many, come from a script and select no hidden files */
	/*
	 * A JSON object with the fields that select the files to receive: "receive", "receive_each",
	 * "receive_optional" and "receive_stages", and the "job_id" and "index" that they refer to. NULL = the task
	 * receives nothing.
	 */
	const char *receive;
	bool receives_stages; /* decoded only: the task has "receive_stages" */
	/* The PLAIN fields of task_fields.h. An absent text is NULL. A negative duration means "use the default". */
	TASK_FIELDS(TASK_MEMBER, TASK_SKIP, TASK_SKIP, TASK_SKIP)
	int warn_signal;            /* signal number; 0 = none */
	int64_t warn_before_ms;     /* negative = unset; decoding fills in the default */
	int priority;               /* negative = unset; decoding fills in the default */
	struct retry_policy policy; /* all zero = no retries; negative delays = unset, defaulted by decoding */
	enum class_mode mode;
	enum on_lost on_lost;
	struct start_rule when;
	struct hooks hooks;
	struct placing placing; /* placement constraints; need.slots is 0 if unset */
	const char *affinity;   /* affinity key; NULL = none */
	const char *by;         /* the submitter; NULL = unset */
	const char *person;     /* see task_find_person(); it is encoded as a part of the lineage */
	int64_t accepted_ms;    /* see struct rec_task; it is a part of the lineage too */
	const char *lineage;    /* a JSON object with what retries need (PROTOCOL.md); NULL = none */
	bool is_listed;         /* from the lineage: the task is a stage in a list, and has no label */
	bool has_only_scripts;  /* from the lineage: all its files are scripts, which the user has not named */
	bool runs_calls;        /* from the lineage: the task is a batch of the Python executor */
	const char *retry_of;   /* the id of the retried task; NULL = none */
	/* for a job: the workers that retries have left out, separated by spaces; NULL = none */
	const char *removed_workers;
	/* The following fields apply to members of a job, which are the tasks that it consists of. */
	const char *item; /* the input item of a member, at most ITEM_BYTES; any bytes but NUL; NULL = none */
	bool has_index;   /* the task is an element of an array, and index is valid */
	int index;
	const char *label; /* name of the task's stage (its entry in the job); NULL = none */
	/*
	 * Numbers of the members that this one waits for, as ranges such as "1,5-9": those in needs must succeed, and
	 * those in needs_any must end. NULL = none.
	 */
	const char *needs, *needs_any;
	bool final;
	bool no_write_back; /* the field write_back is false */
	bool intermediate;  /* only later stages get its files */
	bool job_files;     /* the script and sent files are stored with the job */
	const char *job_id; /* added by the worker when it starts the member; NULL = none */
	int job_size;       /* number of members when the job was first submitted; 0 = unset */
	/*
	 * For a hook task, which runs a hook such as --on-fail: the id of the task that triggered it, or a summary of
	 * the events, and the ended task's name and state. NULL for other tasks.
	 */
	const char *hook_of, *hook_name, *hook_state;
	/* The following fields apply to tasks created by a schedule; schedule is NULL for other tasks. */
	const char *schedule, *scheduled_time; /* such as "2026-12-24T01:30:00Z" */
	const char *date;         /* the day of that time in the schedule's zone, or the day that a user has given */
	const char *time_of_day;  /* of that time in the schedule's zone, such as "02:30" */
	const char *default_date; /* in a pipeline without a date: the day of its first submission */
	int64_t missed;           /* number of immediately preceding scheduled times that got no task */
	bool dated;               /* the try is dated although it has no when.turn; see "Runs" in PROTOCOL.md */
	const char *key;          /* idempotency key, NULL = none; decoded but never encoded */
	int64_t at_wall_ms;       /* time of submission; 0 = unset */
	/* The old defaults that decoding has filled in, and that are not encoded; see json_defaults.h. */
	struct {
		bool is_old; /* the task has the old defaults, even if it states all of their fields */
		bool orphans, cwd;
		bool interpreter; /* the shell text counts as beginning with "#!/bin/sh" */
	} implied;
};

/* Returns true if name is a valid name for a secret, which is also the name of its environment variable. */
bool secret_name_ok(const char *name);
/* Returns whether a user name or reason has at most REMARK_MAX bytes. */
bool remark_ok(const char *text);
#define SECRET_NAME_PHRASE \
	"names of secrets are at most 64 letters, digits and _, and do not begin with a digit or ZKQ_"

/*
 * Returns the name to show in lists: the task's name, or else the base name of its program. NULL if neither is usable.
 */
const char *task_label(const struct task_spec *spec);
/*
 * Returns a command line for display, in arena: valid UTF-8 of at most COMMAND_BYTES, which ends with "..." if it was
 * truncated. Words are quoted as for a shell; a shell text is shown as it is. Returns NULL if there is no command.
 */
const char *task_command(struct arena *arena, const struct task_spec *spec);
/* Returns the borrowed name under which zkq-web has authenticated the submitter of a task, or NULL. */
const char *task_find_person(const struct json_t *task);
/* Returns NULL, or a static message if the text is not a valid pattern of the field "return". */
const char *task_return_error(struct arena *arena, const char *pattern);
/*
 * Sets files to the paths, in arena, to which an attempt of a valid task writes its standard output and standard error;
 * NULL = the stream is not redirected. directory is the working directory, or NULL for the task's cwd, if it has one.
 */
void task_output_files(struct arena *arena, const struct task_spec *spec, const struct task_id *id, uint32_t attempt,
    const char *directory, const char *files[2]);
/* Like task_output_files() for the JSON of a task, but returns UTF-8 of at most OUTPUT_FILE_BYTES, for display. */
void task_output_names(struct arena *arena, const char *json, const struct task_id *id, uint32_t attempt,
    const char *names[2]);
/*
 * Prepares a decoded task for task_encode(): unsets the fields that have their defaults, except for the priority, and
 * gives equal values one spelling, in arena. Digests rely on this to give equal tasks the same text.
 */
void task_omit_defaults(struct arena *arena, struct task_spec *spec);
/* Formats a task in arena. Its strings, except for argv and input, must be UTF-8. The result is not validated. */
const char *task_encode(struct arena *arena, const struct task_spec *spec, size_t *len);
/*
 * Decodes and validates a task (zkq-task(5)), allocating in arena. Returns false if invalid, with the reason in *why.
 */
bool task_decode(struct arena *arena, const char *data, size_t len, struct task_spec *spec, const char **why);
/* Like task_decode(), but also rejects unknown fields and policies. Used for tasks from a user's file. */
bool task_decode_strict(struct arena *arena, const char *data, size_t len, struct task_spec *spec, const char **why);
/* Returns why a valid task cannot be submitted outside a pipeline, as a static string, or NULL if it can. */
const char *task_check_single(const struct task_spec *spec);

/*
 * Returns the task that an unsuccessful result contains, in arena: without its signature, and with the time limit that
 * its last attempt had. result->task must be set.
 */
const char *task_text_of_result(struct arena *arena, const struct rec_result *result);
/*
 * Returns the JSON, in arena, of a task that retries the task id. It has no idempotency key, and when and
 * at_wall_ms replace the old values. NULL if text is not a JSON object.
 */
const char *task_text_for_retry(struct arena *arena, const char *text, size_t len, const char *id,
    const struct start_rule *when, int64_t at_wall_ms, size_t *new_len);
/*
 * Returns a hash of a decoded task that ignores its JSON formatting, its submitter and its start times, which differ
 * when a command such as "zkq submit --start-by=2h" is repeated. The hash is positive as an int64_t.
 */
uint64_t task_fingerprint(struct arena *arena, const struct task_spec *spec);
/* Returns whether files are sent with the task, inline or as inputs. */
bool task_has_files(const struct task_spec *spec);
/* Returns whether a task is a stage: a member that has a label, waits for other members, or is final. */
bool task_is_stage(const struct task_spec *spec);
/* Returns whether a task is a stage without files or cwd, which starts in an empty scratch directory. */
bool task_starts_empty(const struct task_spec *spec);
/* Returns the borrowed cwd of a task, or NULL if that is absent or TASK_DEFAULT_DIRECTORY. */
const char *task_own_directory(const struct task_spec *spec);
/*
 * Removes the archives from each object within value that has a files_digest, so that tasks, jobs and schedules can be
 * compared without the modification times of their files.
 */
void task_strip_archives(struct json_t *value);
/*
 * Removes the sources with "sent_only" from "receive_stages", without modifying that array. They follow from the other
 * fields, so a comparison must not depend on whether a task has them.
 */
void task_strip_updates(struct json_t *task);

struct job_plan;
/* Called after each member of a job. Returns whether to continue. */
typedef bool job_proceed_fn(void *context);
/*
 * Compiles a job into *plan: splits it into parts that each fit into one transaction, allocating in arena. job must be
 * in its numbered form (zkq-api(7)), a list of stages that each have a task template and the numbers of the members
 * created from it. submitted_ms is the time from which "start_in" counts. Returns NULL on success, or an error message;
 * *index is then the position of the invalid stage, or -1. proceed may be NULL.
 */
const char *job_compile(struct arena *arena, struct json_t *job, int64_t submitted_ms, struct job_plan *plan,
    int *index, job_proceed_fn *proceed, void *context);
/*
 * Receives one member of a job. item is its input item, with the columns joined by spaces, or NULL. The arguments are
 * valid only during the call. Returns whether to continue.
 */
typedef bool job_member_fn(void *context, uint32_t number, const struct rec_task *task, const char *item);
/* Calls visit for each member of a stage that job_compile() has accepted, in the order of their numbers. */
void job_stage_visit(struct json_t *stage, job_member_fn *visit, void *context);
/* Receives one member of a job, and returns whether to continue. scratch is reset after the call. */
typedef bool job_spec_fn(void *context, struct arena *scratch, uint32_t number, const struct task_spec *spec);
/* Like job_stage_visit(), but much faster, because the members are not encoded. */
void job_stage_visit_specs(struct json_t *stage, job_spec_fn *visit, void *context);
/*
 * Returns a new JSON object for the job's entry task, a no-op that represents the whole job in its queue. It has the
 * fields of job (see job_compile()) except for its stages, shared files and job limits. The caller releases it.
 */
struct json_t *job_entry_of(const struct json_t *job);
/* Returns whether the data of a job has room for all of these stages. */
bool job_keeps_all_stages(const struct json_t *stages);

/*
 * Returns the canonical JSON of the task's class: the scheduling requirements, such as mode, resources and placement,
 * that it shares with similar tasks. The text is either in arena or static.
 */
const char *class_text_of(struct arena *arena, const struct task_spec *spec);
/* Returns the hash of an affinity key, which is 0 only if key is NULL. */
uint64_t affinity_hash(const char *key);
/* Return the JSON spelling of a value, such as "exclusive" or "requeue". */
const char *class_mode_word(enum class_mode mode);
const char *on_lost_word(enum on_lost on_lost);
/* Convert between a drain mode and "finish", "requeue" or "kill". A NULL word parses as "finish". */
const char *drain_mode_word(enum drain_mode mode);
bool drain_mode_parse(const char *word, enum drain_mode *mode);

/* Validates an idempotency key. Returns NULL if it is valid, otherwise a static error text. */
const char *task_key_error(const char *key);

/* Validate a hook command and a notification target. The phrases below describe valid values in error messages. */
bool hook_command_ok(const char *text);
bool notify_target_ok(const char *text);
#define HOOK_COMMAND_PHRASE "a shell command of 1 to 4096 bytes"
#define NOTIFY_TARGET_PHRASE "mailto:ADDRESS with one address, or an http:// or https:// URL, in at most 1024 bytes"

/* The canonical class text of a task with default requirements, and its hash. */
extern const char class_default_text[];
uint64_t class_default_hash(void);

/*
 * Marks a queue as being deleted in its JSON configuration, preserving all other fields. With force, the deletion does
 * not wait for the remaining tasks. text may be NULL or empty. Returns the new text in arena, or NULL if text is not a
 * JSON object.
 */
const char *queue_text_deleting(struct arena *arena, const char *text, bool force, const char *by, int64_t wall_ms);
/*
 * Like queue_text_deleting(), but applies the weight, limits, policy, retention and hooks in settings.
 *
 * These values keep the old setting: weight 0, stored_max 0, limit -1, has_max_priority false, POLICY_UNSET,
 * retain_age_ms 0, KEEP_HISTORY_UNSET, a NULL hook command and notify_count -1. These remove it: limit 0, max_priority
 * PRIORITY_MAX, an empty hook command and notify_count 0. Setting retain_age_ms also lifts the limits on the number and
 * size of results.
 */
const char *queue_text_set(struct arena *arena, const char *text, const struct rec_queue *settings, const char *by,
    int64_t wall_ms);

/* Returns whether text is valid as the setting "follows" of a schedule. */
bool schedule_follows_ok(const char *text);
#define FOLLOWS_PHRASE "must be the name of one schedule of the same queue, alone or with @today or @yesterday"
