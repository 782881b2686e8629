/* SPDX-License-Identifier: Apache-2.0 */
/*
 * record.h: the lines in the files of a queue's history. zkq-store writes them, and libzkq reads them.
 *
 * A record is the copy of a result, as one line of JSON:
 *
 *     {"v":1,"id":"default.812.k3v9q7xa2m4t","result_hash":"9f86d081884c7d65","state":"done",...}
 *
 * It decodes as a result (REC_RESULT), and has all members of the result, including those that this version does not
 * know, except for the definition: "task", "task_base64", and "shared", "stages" and "sig" in the data of a job. A
 * definition can contain secrets, and only a retry needs all of it. The fields from which readers derive something are
 * kept in "task_excerpt" and in the "outline" of a job, unless they would make the record invalid or large.
 *
 * The label "retried" of a result has a line of its own, because it can be created after the result has been copied:
 *
 *     {"v":1,"id":"default.812.k3v9q7xa2m4t","result_hash":"60303ae22b998861","retried_as":"default.813.w2b8d0c5n7yh"}
 *
 * The first three members of every line have this order and spelling. All functions are thread-safe.
 */
#pragma once

#include "codec/path.h"

/* Hexadecimal digits of a SHA-256, with a NUL. 64 bits are enough, because only lines with the same id are compared. */
#define HISTORY_HASH_SIZE 17
/* Bytes of a line, without its newline. This is twice the size of the largest znode. */
#define HISTORY_LINE_MAX (2 << 20)
/* The same for a spilled record. Any queue can spill, and records count towards no quota. */
#define SPILLED_LINE_MAX (64 << 10)
#define HISTORY_DAY_MS INT64_C(86400000)
/* In place of a day: the line or the file has labels. */
#define HISTORY_LABELS (-1)

/* The beginning of a line. Two lines are copies of the same result or label if their keys are equal. */
struct history_key {
	struct task_id id;
	char hash[HISTORY_HASH_SIZE];
};

struct history_line {
	struct history_key key;
	int32_t day; /* the day of the task's end in UTC, counted from 1970-01-01; or HISTORY_LABELS */
	char *text;  /* terminated, without a newline; the owner frees it */
	size_t len;
};

/* Writes the hash of the bytes of a result, as history_make_record() would. */
void history_hash(const char *data, size_t len, char hash[HISTORY_HASH_SIZE]);
/* Returns the day of a time in milliseconds since 1970, limited to the years 1970 to 9999. */
int32_t history_day_of(int64_t time_ms);

/*
 * Makes the record for the len bytes in the znode of the result id. The line depends only on these arguments. Returns
 * false, and leaves line->text NULL, if the result is invalid, names another task, or is too large. A worker can write
 * any bytes, so that is not an error of the store.
 */
bool history_make_record(const struct task_id *id, const char *data, size_t len, struct history_line *line);
/*
 * Like history_make_record(), but for a queue without a history. If the line would exceed SPILLED_LINE_MAX, it omits
 * the parts without which readers can do, such as the outline of a job.
 */
bool history_make_spilled_record(const struct task_id *id, const char *data, size_t len, struct history_line *line);
/* Makes the line which states that the task id was retried as successor; see retry_key_read(). */
void history_make_label(const struct task_id *id, const struct task_id *successor, struct history_line *line);

/*
 * Reads the key of a line without parsing the rest. text has len bytes, and need not be terminated. Returns false if
 * the line does not begin as described above.
 */
bool history_parse_key(const char *text, size_t len, struct history_key *key);
/* Reads the successor in the line of a label, whose key is given. Returns false if it names none in the same queue. */
bool history_parse_label(const char *text, size_t len, const struct history_key *key, struct task_id *successor);
