/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json.h: records as one line of JSON each. Only json*.c use jansson.
 * Fields and their types are described in zkq-znodes(7) and zkq-task(5).
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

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

/*
 * Plain fields of a task, a row each: ADD(type, member, how JSON has it: see codec/json_fields.h). From a row follow
 * the member of struct task_spec, reading and writing, what libzkq takes over from the member of the same name in
 * struct zkq_task, and the way to the runner. A new field needs a row here, and one among the options in
 * cli/submit/task_options.c: the command line sees zkq.h alone.
 */
#define TASK_FIELDS(ADD) \
	ADD(int64_t, time_limit_ms, DURATION, "time_limit") /* 0 = none */ \
	ADD(int64_t, kill_grace_ms, DURATION, "kill_grace", .absent = KILL_GRACE_MS, \
	    .zero_too = true) /* < 0 = not said */ \
	ADD(int64_t, pause_limit_ms, DURATION, "pause_limit", .absent = PAUSE_LIMIT_MS, \
	    .zero_too = true)                                   /* 0 = killed when the lease ends; < 0 = not said */ \
	ADD(int, nice, FIELD, "nice", .least = -20, .most = 19) /* 0 = as the worker */ \
	ADD(const char *, umask, FIELD, "umask", .ok = umask_ok, .phrase = UMASK_PHRASE) /* octal; NULL = 022 */
#define TASK_MEMBER(type, member, ...) type member;

/* All that a task says: what its runner needs and what a submitter may write. */
struct task_spec {
	const char *const *argv; /* NULL-terminated, argv[0] not empty; any bytes but NUL. NULL = noop only */
	bool noop;
	const char *name;       /* NULL = none */
	const char *cwd;        /* absolute; NULL = the worker's */
	const char *const *env; /* NULL-terminated "NAME=VALUE"; NULL = none */
	const char *input;      /* standard input, any bytes; NULL = empty */
	size_t input_len;
	TASK_FIELDS(TASK_MEMBER)
	int warn_signal;            /* number; 0 = none */
	int64_t warn_before_ms;     /* < 0 = not said; decoded: the default then */
	int priority;               /* < 0 = not said; decoded: the default then */
	struct retry_policy policy; /* all zero = none; delays < 0 = not said; decoded: the defaults then */
	enum class_mode mode;
	enum on_lost on_lost;
	struct start_rule when;
	struct placing placing; /* need.slots 0 = not said */
	const char *affinity;   /* NULL = none */
	const char *by;         /* NULL = not said */
	/* Decoded only; NULL = no schedule made it. */
	const char *schedule, *instant; /* instant: "2026-12-24T01:30:00Z" */
	int64_t missed;                 /* instants right before that for which there is no task */
	const char *key;                /* idempotency key, NULL = none; decoded only */
	int64_t at_wall_ms;             /* 0 = not said; encoded only */
};

/* The name that lists show: the task's own, or else that of its program. NULL = none. */
const char *task_label(const struct task_spec *spec);
/* Spells a task in arena. NULL when it cannot be spelled; then *why is a phrase for people ("env: not
 * UTF-8"). What is spelled may still be invalid: task_decode() tells. */
const char *task_encode(struct arena *arena, const struct task_spec *spec, size_t *len, const char **why);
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

/* Reads a list such as "1-3,75,SIGSEGV,timeout", of exit codes, signals and timeout. False when it is wrong. */
bool ends_parse(const char *list, struct end_set *set);
/* The text of the class of such tasks, in arena or static. */
const char *class_text_of(struct arena *arena, const struct task_spec *spec);
/* 0 when key is NULL. */
uint64_t affinity_hash(const char *key);
/* "exclusive", "overlap" ...; "requeue", "fail", "hold". */
const char *class_mode_word(enum class_mode mode);
const char *on_lost_word(enum on_lost on_lost);
/* The reverse; NULL is the default. False when it is no such word. */
bool class_mode_parse(const char *word, enum class_mode *mode);
bool on_lost_parse(const char *word, enum on_lost *on_lost);
/* "finish", "requeue", "kill"; NULL is the first. */
const char *drain_mode_word(enum drain_mode mode);
bool drain_mode_parse(const char *word, enum drain_mode *mode);

/* What is wrong with an idempotency key, as a static phrase, or NULL. */
const char *task_key_error(const char *key);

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
 * old value; limit 0 removes it. With a retain_age, number and size of the results have no limit any more.
 */
const char *queue_text_set(struct arena *arena, const char *text, const struct rec_queue *settings, const char *by,
    int64_t wall_ms);
