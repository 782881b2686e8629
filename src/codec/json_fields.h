/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_fields.h: writing and reading JSON, field by field; only for the files json*.c.
 *
 * Writing appends to a text. Reading asks an object for its fields. The first field that is wrong sets why, and then it
 * does not matter what is read. null means the same as no field.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/model/record.h"
#include "core/util/arena.h"

struct json_t;

/* ---- writing ---- */

struct text {
	struct arena *arena;
	char *data; /* NUL-terminated */
	size_t len, room;
};

/* {"v":version */
void text_open(struct text *text, struct arena *arena, int version);
/* Appends "}"; returns the text and its length. */
const char *text_close(struct text *text, size_t *len);
void text_raw(struct text *text, const char *bytes, size_t len);
void text_words(struct text *text, const char *string);
/* ,"key": */
void text_key(struct text *text, const char *key);
/* A JSON string of len bytes; bytes that are not UTF-8 become U+FFFD. */
void text_quoted(struct text *text, const char *bytes, size_t len);
/* ,"key":value. Nothing is written for a string that is NULL and a time that is 0. */
void text_string(struct text *text, const char *key, const char *value);
void text_strings(struct text *text, const char *key, const char *const *strings, int count);
void text_id(struct text *text, const char *key, const struct task_id *id);
void text_int(struct text *text, const char *key, int64_t value);
void text_uint(struct text *text, const char *key, uint64_t value);
void text_bool(struct text *text, const char *key, bool value);
void text_null(struct text *text, const char *key);
/* Seconds, with three decimals at most and one at least. */
void text_seconds(struct text *text, const char *key, int64_t ms);
/* value / 1000, with as few decimals as possible. */
void text_thousandths(struct text *text, const char *key, int64_t value);
void text_double(struct text *text, const char *key, double value);
void text_time(struct text *text, const char *key, int64_t wall_ms);
void text_base64(struct text *text, const char *bytes, size_t len);
/* The length that text_quoted() would write; 0 when the bytes are not UTF-8 or contain a NUL. */
size_t text_quoted_len(const char *bytes, size_t len);

/* ---- reading ---- */

/* All fields that were read, so that unknown ones can be found. Some stand there more than once. */
struct fields_read {
	const char *keys[128];
	int count;
};

struct reader {
	struct arena *arena;
	struct json_t *object;
	const char *data; /* the text that was parsed, and its length; not of an object in it */
	size_t len;
	const char *why;
	struct fields_read *asked; /* NULL = unknown fields are ignored */
};

/* False (and nothing to close) when it is no object, or of a version above newest. */
bool reader_open(struct reader *reader, struct arena *arena, const char *data, size_t len, int newest);
/* Whether no field was wrong. */
bool reader_close(struct reader *reader);
/* Sets why to "key: phrase", unless it is set already. */
void reader_fail(struct reader *reader, const char *key, const char *phrase);
/* With asked: fails if there is a field that was not read. page: the manual page that lists the fields. */
void reader_reject_unknown(struct reader *reader, const char *page);
/*
 * A reader of the same object that only marks fields as known. It has failed already, so it does not matter what it
 * reads.
 */
struct reader reader_that_asks(const struct reader *reader);
/* The field, or NULL. */
struct json_t *read_field(struct reader *reader, const char *key);
const char *read_string(struct reader *reader, const char *key);
/* The bytes of a field in base64; NULL when absent. */
const char *read_base64(struct reader *reader, const char *key, size_t *len);
int64_t read_int(struct reader *reader, const char *key, int64_t least, int64_t most, int64_t absent);
uint64_t read_uint(struct reader *reader, const char *key);
double read_double(struct reader *reader, const char *key, double least, double absent);
bool read_bool(struct reader *reader, const char *key, bool absent);
/* Seconds as milliseconds. */
int64_t read_ms(struct reader *reader, const char *key, int64_t absent);
/* The same for what a person writes: from 0.001 s, or from 0 if zero_too. */
int64_t read_duration(struct reader *reader, const char *key, bool zero_too, int64_t absent);
int64_t read_time(struct reader *reader, const char *key);
bool read_id(struct reader *reader, const char *key, struct task_id *id);
/* A reader for an object inside; do not close it. False when absent. */
bool read_object(struct reader *reader, const char *key, struct reader *inner);
/* If something inside was wrong, the outer reader fails, too. */
void read_object_end(struct reader *reader, const char *key, const struct reader *inner);

/* "class", 16 hexadecimal digits; 0 when it is absent. */
uint64_t read_class_hash(struct reader *reader);

#define SECONDS_MAX 1000000000 /* 31 years: longer durations are mistakes, and ms must fit everywhere */

/* Decodes base64; the result is NUL-terminated. Returns NULL if text is not base64. */
const char *base64_read(struct arena *arena, const char *text, size_t *len);

/* ---- JSON text ---- */

/* Returns the length of the JSON value that text begins with, or 0 if there is none. */
size_t value_length(const char *text, size_t len);
const char *skip_space(const char *text);
/*
 * Returns the original text of a field's value, and sets *len. object is a valid, NUL-terminated JSON object. Returns
 * NULL if it does not contain the key, including its quotes, literally.
 */
const char *value_of(const char *object, size_t object_len, const char *quoted_key, size_t *len);
/* Copies JSON text onto one line, without white space around it. */
char *one_line(struct arena *arena, const char *text, size_t len);

/* ---- jansson ---- */

/* Sets a field of an object and takes over the reference to value, which is the result of a jansson constructor. */
void jansson_set(struct json_t *object, const char *key, struct json_t *value);
/* Returns the JSON on one line, in arena. */
const char *jansson_format(struct arena *arena, const struct json_t *json, size_t *len);
/* Returns a new reference, or NULL if the data is not JSON. Then *why, unless why is NULL, is the reason, in arena. */
struct json_t *json_read_parse(struct arena *arena, const char *data, size_t len, const char **why);
/* Whether len bytes are one JSON object. */
bool is_object(struct arena *arena, const char *text, size_t len);

/* ---- records as tables ---- */

enum field_type {
	FIELD_OWN, /* the default */
	FIELD_END,
	FIELD_BOOL,
	FIELD_INT,
	FIELD_UINT,
	FIELD_INT64,
	FIELD_REAL,
	FIELD_STRING,
	FIELD_SECONDS,
	FIELD_DURATION,
	FIELD_TIME,
	FIELD_WORD,
	FIELD_ID,
	FIELD_RANGES,
	FIELD_OBJECT,
	FIELD_LIST
};

/* A row for each field of a record, by which it is written and read. */
struct field {
	const char *key;
	enum field_type type;
	size_t at;           /* where its member is in the record */
	int64_t least, most; /* of numbers that are read; most 0 = what the type allows. LIST: most items */
	int64_t absent;      /* the number when there is no such field */
	bool required;       /* a record without the field is wrong */
	bool always;   /* else a number is written only if it is above 0; a negative one also if least is negative */
	bool zero_too; /* 0 is written, too. Implied if absent is -1 */
	bool lenient;  /* WORD: an unknown word, perhaps of a later version, counts as absent */
	bool (*ok)(const char *text);        /* STRING: others are wrong; may be NULL */
	const char *(*word)(unsigned value); /* WORD: the word for a value; NULL = it is not written */
	bool omit_default;                   /* WORD: the value "absent" is not written */
	const char *phrase;                  /* STRING, WORD, LIST: the error message */
	const struct field *fields;          /* OBJECT: of the same record; LIST: of each item */
	size_t count_at, size;               /* LIST, RANGES: where the number of items is; LIST: the size of one */
	/* OWN: functions for a special field, for several, or for a check. Either may be NULL. */
	void (*write)(struct text *text, const void *record);
	void (*read)(struct reader *reader, void *record);
};

#define ROW(record, name, of_type, member) .key = name, .type = of_type, .at = offsetof(struct record, member)
/* A row of a table. The type follows from the member; other values of the row may follow. */
#define FIELD(record, name, member, ...) \
	{ \
		ROW(record, name, _Generic(((struct record *)0)->member, bool: FIELD_BOOL, \
	int: FIELD_INT, uint32_t: FIELD_UINT, int64_t: FIELD_INT64, uint64_t: FIELD_INT64, double: FIELD_REAL, \
	const char *: FIELD_STRING), member), __VA_ARGS__ \
	}
/* Members in milliseconds: a duration, a time. */
#define SECONDS(record, name, member, ...) \
	{ \
		ROW(record, name, FIELD_SECONDS, member), __VA_ARGS__ \
	}
/* A duration that people write: from 0.001 s, or from 0 if zero_too. */
#define DURATION(record, name, member, ...) \
	{ \
		ROW(record, name, FIELD_DURATION, member), __VA_ARGS__ \
	}
#define TIME(record, name, member) \
	{ \
		ROW(record, name, FIELD_TIME, member) \
	}
#define WORD(record, name, member, spelled_by, last, ...) \
	{ \
		ROW(record, name, FIELD_WORD, member), .word = spelled_by, .most = last, __VA_ARGS__ \
	}
#define LIST(record, name, member, count, rows, ...) \
	{ \
		ROW(record, name, FIELD_LIST, member), .fields = rows, .count_at = offsetof(struct record, count), \
						       .size = sizeof *((struct record *)0)->member, __VA_ARGS__ \
	}
#define RANGES(record, name, member, count, ...) \
	{ \
		ROW(record, name, FIELD_RANGES, member), .count_at = offsetof(struct record, count), __VA_ARGS__ \
	}
#define OBJECT(name, rows) \
	{ \
		.key = name, .type = FIELD_OBJECT, .fields = rows \
	}
#define OWN(writes, reads) \
	{ \
		.type = FIELD_OWN, .write = writes, .read = reads \
	}
#define END \
	{ \
		.type = FIELD_END \
	}

/* Writes, and reads, all fields of a table that ends with END. */
void fields_write(struct text *text, const struct field *fields, const void *record);
void fields_read(struct reader *reader, const struct field *fields, void *record);

extern const struct field result_fields[], retry_fields[], candidate_fields[], worker_fields[], report_fields[],
    queue_fields[], class_fields[], drain_fields[], schedule_fields[], cursor_fields[], hook_record_fields[];
/* Of struct hooks, which is part of a task and of a queue. */
extern const struct field hooks_fields[];
extern const struct field job_fields[], job_data_fields[];
/* Of rec_worker: what it has and serves. */
extern const struct field capacity_fields[];

/* ---- what several records have ---- */

/* The fields of a class or task that say where it may run. Only those that are set are written. */
void encode_placing(struct text *text, const struct placing *placing);
void decode_placing(struct reader *reader, struct placing *placing);
/* "key":{"gpu":2,"mem":1024} */
void encode_amounts(struct text *text, const char *key, const struct amounts *amounts);
void decode_amounts(struct reader *reader, const char *key, struct amounts *amounts);
void encode_labels(struct text *text, const struct labels *labels);
void decode_labels(struct reader *reader, struct labels *labels);
/* "key":["1-814","816"]: numbers of claims. */
void write_ranges(struct text *text, const char *key, const struct range *ranges, int count);
const struct range *read_ranges(struct reader *reader, const char *key, int *count);
/* The fields of a task that decide what follows an attempt. "retries" and "restart" must have been read before. */
void encode_policy(struct text *text, const struct retry_policy *policy);
void decode_policy(struct reader *reader, struct retry_policy *policy);
/*
 * near works only with the policy "nearest", affinity only with "hash". Sets that policy if there is none, and refuses
 * others.
 */
void decode_aim(struct reader *reader, struct placing *placing, const char *affinity);
/* Marks every field that a task may have as known. */
void request_task_fields(const struct reader *reader);
/* Returns the text of a task without its sent files. Such a task is invalid, so it cannot run without them. */
const char *task_text_without_files(struct arena *arena, const char *text);
/* Sets task.invalid instead of failing. */
void decode_task(struct arena *arena, const char *data, size_t len, struct rec_task *task);
/* The text of the task with its new time limit, and what its schedule says. */
const char *encode_changed(struct arena *arena, const struct rec_task *task, size_t *len);
const char *encode_hook_task(struct arena *arena, const struct hook_task *task, size_t *len);
bool decode_batch(struct arena *arena, const char *data, size_t len, struct rec_batch *batch, const char **why);
/* Expands the stages of a block of a job. The tasks of numbers that the block does not have are invalid. */
bool decode_block(struct arena *arena, const char *data, size_t len, struct rec_batch *batch, const char **why);
/* The field "job" of a struct rec_result. */
void encode_job_result(struct text *text, const void *record);
void decode_job_result(struct reader *reader, void *record);
