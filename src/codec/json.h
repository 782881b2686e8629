/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json.h: records as one line of JSON each. Only json*.c use jansson.
 * Fields and their types are described in zkq-znodes(7) and zkq-task(5).
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "codec/task_fields.h"
#include "core/model/record.h"
#include "core/util/arena.h"

/* Makes jansson call out_of_memory() when memory runs out. It affects the whole process, so libzkq must not call it. */
void jansson_use_xmalloc(void);

/* Encodes record as JSON in arena and sets *len. REC_NONE gives "", REC_BYTES the bytes as they are, and REC_TASK and
 * REC_BATCH their texts. */
const char *record_encode(struct arena *arena, const struct record *record, size_t *len);

/* Reads len bytes as a record of kind. Unknown fields are ignored (rec_queue and rec_task keep them in
 * text). False when the bytes are no such record; then *why is a phrase for people.
 * REC_TASK and REC_REQUEST never fail: what is wrong stands in task.invalid, request.wrong. */
bool record_decode(struct arena *arena, enum record_kind kind, const char *data, size_t len, struct record *record,
    const char **why);

/* The field "format" of a root record of any version, even one that record_decode() rejects. 0 if there is none. */
int record_tree_format(struct arena *arena, const char *data, size_t len);

#define TASK_TYPE_FLAG bool
#define TASK_TYPE_INTEGER int
#define TASK_TYPE_DURATION int64_t
#define TASK_TYPE_TEXT const char *
#define TASK_MEMBER(key, type, member, ...) TASK_TYPE_##type member;

/* All that a task says: what its runner needs and what a submitter may write. */
struct task_spec {
	const char *const *argv; /* NULL-terminated, argv[0] not empty; any bytes but NUL. NULL = noop only */
	bool noop;
	const char *cwd;            /* absolute; NULL = the worker's */
	const char *const *env;     /* NULL-terminated "NAME=VALUE"; NULL = none */
	const char *const *secrets; /* NULL-terminated names; NULL = none. Decoded: sorted, each once */
	const char *input;          /* standard input, any bytes; NULL = empty */
	size_t input_len;
	const char *files; /* a tar archive with gzip, for the scratch directory; NULL = none */
	size_t files_len;
	bool script;                /* argv[0] is relative to the scratch directory */
	const char *const *returns; /* NULL-terminated patterns of the files to return; NULL = none */
	/* Text is NULL if absent. A duration that has a default is negative if it is not to be written. */
	TASK_FIELDS(TASK_MEMBER, TASK_SKIP, TASK_SKIP, TASK_SKIP)
	int warn_signal;            /* number; 0 = none */
	int64_t warn_before_ms;     /* < 0 = not said; decoded: the default then */
	int priority;               /* < 0 = not said; decoded: the default then */
	struct retry_policy policy; /* all zero = none; delays < 0 = not said; decoded: the defaults then */
	enum class_mode mode;
	enum on_lost on_lost;
	struct start_rule when;
	struct hooks hooks;
	struct placing placing; /* need.slots 0 = not said */
	const char *affinity;   /* NULL = none */
	const char *by;         /* NULL = not said */
	const char *retry_of;   /* the id of the retried task; NULL = none */
	/* Of a member of a job: */
	bool has_index; /* it is an element of an array */
	int index;
	const char *label;             /* of its stage; NULL = none */
	const char *needs, *needs_any; /* the numbers of the members that it waits for; NULL = none */
	bool final;
	bool job_files; /* the job has its script and sent files */
	/* Of a hook task: what it is for, NULL for other tasks; and the name and state of the task that has ended. */
	const char *hook_of, *hook_name, *hook_state;
	/* NULL = no schedule made it. */
	const char *schedule, *instant; /* instant: "2026-12-24T01:30:00Z" */
	int64_t missed;                 /* instants right before that for which there is no task */
	const char *key;                /* idempotency key, NULL = none; decoded only */
	int64_t at_wall_ms;             /* 0 = not said */
	bool hold;                      /* decoded only; applies only when libzkq submits the task */
};

/* Whether name can be that of a secret, and so of a variable. */
bool secret_name_ok(const char *name);
#define SECRET_NAME_PHRASE \
	"names of secrets are at most 64 letters, digits and _, and do not begin with a digit or ZKQ_"

/* The name that lists show: the task's own, or else that of its program. NULL = none. */
const char *task_label(const struct task_spec *spec);
/*
 * Returns a command line for display, in arena: valid UTF-8 of at most COMMAND_BYTES, which ends with "..." if it was
 * truncated. Words are quoted as for a shell. Returns NULL if argv is NULL.
 */
const char *task_command(struct arena *arena, const char *const *argv);
/*
 * Replaces the placeholders in the path for standard output or standard error. name may be NULL. Returns the path in
 * arena, or NULL if it has an unknown placeholder.
 */
const char *task_output_path(struct arena *arena, const char *pattern, const char *id, const char *name,
    uint32_t attempt);
/* Formats a task in arena. Its strings, except for argv and input, must be UTF-8. The result is not validated. */
const char *task_encode(struct arena *arena, const struct task_spec *spec, size_t *len);
/* Reads a task, everything in arena. False when it is invalid (zkq-task(5)); then *why says why. */
bool task_decode(struct arena *arena, const char *data, size_t len, struct task_spec *spec, const char **why);
/* The same, but unknown fields are refused: for tasks that come from a user's file. */
bool task_decode_strict(struct arena *arena, const char *data, size_t len, struct task_spec *spec, const char **why);

/*
 * Returns the JSON, in arena, of a task that retries the task id. It has no idempotency key, and when, by and
 * at_wall_ms replace the old values. NULL if text is not a JSON object.
 */
const char *task_text_again(struct arena *arena, const char *text, size_t len, const char *id,
    const struct start_rule *when, const char *by, int64_t at_wall_ms, size_t *new_len);
/*
 * Returns a hash of a decoded task that ignores its JSON formatting, its submitter and its start times, which differ
 * when a command such as "zkq submit --start-by=2h" is repeated. The hash is positive as an int64_t.
 */
uint64_t task_fingerprint(struct arena *arena, const struct task_spec *spec);

struct job_plan;
struct json_t;

/*
 * Cuts a job in its numbered form (zkq-api(7)) into the parts that transactions create, all in arena. submitted_ms is
 * the time from which "start_in" counts. Returns NULL, or what is wrong; *index is then the position of the stage that
 * is at fault, or -1.
 */
const char *job_compile(struct arena *arena, struct json_t *job, int64_t submitted_ms, struct job_plan *plan,
    int *index);
/* item is the member's item with spaces between its columns, or NULL. The arguments are valid only during the call. */
typedef void job_member_fn(void *context, uint32_t number, const struct rec_task *task, const char *item);
/* Calls visit for each member of a stage that job_compile() has accepted, in the order of their numbers. */
void job_stage_visit(struct json_t *stage, job_member_fn *visit, void *context);
/* Returns a new object with those members of a job in its numbered form that make up the task of its entry. */
struct json_t *job_entry_of(const struct json_t *job);

/* The text of the class of such tasks, in arena or static. */
const char *class_text_of(struct arena *arena, const struct task_spec *spec);
/* 0 when key is NULL. */
uint64_t affinity_hash(const char *key);
/* "exclusive", "non-exclusive" ...; "requeue", "fail", "hold". */
const char *class_mode_word(enum class_mode mode);
const char *on_lost_word(enum on_lost on_lost);
/* "finish", "requeue", "kill"; NULL is the first. */
const char *drain_mode_word(enum drain_mode mode);
bool drain_mode_parse(const char *word, enum drain_mode *mode);

/* What is wrong with an idempotency key, as a static phrase, or NULL. */
const char *task_key_error(const char *key);

/* Whether text is valid as a hook command, or as a target of notifications. The phrases describe valid texts. */
bool hook_command_ok(const char *text);
bool notify_target_ok(const char *text);
#define HOOK_COMMAND_PHRASE "a shell command of 1 to 4096 bytes"
#define NOTIFY_TARGET_PHRASE "mailto:ADDRESS with one address, or an http:// or https:// URL, in at most 1024 bytes"

/* Canonical class text of a task without special needs, and its hash. */
extern const char class_default_text[];
uint64_t class_default_hash(void);

/* Changes paused, paused_for (for_ms; 0 = without end), paused_by, paused_reason in the text of a queue's
 * configuration, keeping the rest. text may be NULL or empty. NULL if text is not an object. */
const char *queue_text_paused(struct arena *arena, const char *text, bool paused, int64_t for_ms, const char *by,
    const char *reason, int64_t wall_ms);
/* The same for deleting and delete_force. */
const char *queue_text_deleting(struct arena *arena, const char *text, bool force, const char *by, int64_t wall_ms);
/*
 * The same for weight, limit, policy and retain_age. weight 0, limit -1, POLICY_UNSAID and retain_age_ms 0 leave the
 * old value; limit 0 removes it. With a retain_age, number and size of the results have no limit any more. A hook
 * command that is NULL and a notify_count of -1 leave the old value; "" and 0 remove it.
 */
const char *queue_text_set(struct arena *arena, const char *text, const struct rec_queue *settings, const char *by,
    int64_t wall_ms);
