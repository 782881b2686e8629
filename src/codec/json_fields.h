/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_fields.h: field-by-field JSON encoding and decoding. Internal to the codec.
 *
 * The text_*() functions append to a growing buffer. The read_*() functions get one field of a parsed object, and treat
 * null like an absent field. The first invalid field sets reader.why. Later reads are harmless but their results are
 * meaningless, so callers check for an error only once, at the end.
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

/* Starts a JSON object in arena with its version field: {"v":version */
void text_open(struct text *text, struct arena *arena, int version);
/* Appends the closing brace. Returns the text and sets *len. */
const char *text_close(struct text *text, size_t *len);
/* Append len bytes, or a NUL-terminated string, without quoting or escaping. */
void text_raw(struct text *text, const char *bytes, size_t len);
void text_append(struct text *text, const char *string);
/* Appends "key": to an object, preceded by a comma if necessary. */
void text_key(struct text *text, const char *key);
/* Appends len bytes as a quoted JSON string. Invalid UTF-8 becomes U+FFFD. */
void text_quoted(struct text *text, const char *bytes, size_t len);
/* The following functions append one "key":value pair. A NULL string and a time of 0 are omitted. */
void text_string(struct text *text, const char *key, const char *value);
void text_strings(struct text *text, const char *key, const char *const *strings, int count);
/* Appends a field whose value is JSON text, unless that is NULL. */
void text_json(struct text *text, const char *key, const char *json);
/* Appends the members in a result of read_unknown() to an object that is not empty. */
void text_members(struct text *text, const char *object);
void text_id(struct text *text, const char *key, const struct task_id *id);
void text_int(struct text *text, const char *key, int64_t value);
void text_uint(struct text *text, const char *key, uint64_t value);
void text_bool(struct text *text, const char *key, bool value);
void text_null(struct text *text, const char *key);
/* Appends ms as a number of seconds with one to three decimals. */
void text_seconds(struct text *text, const char *key, int64_t ms);
/* Appends value / 1000 with as few decimals as possible. */
void text_thousandths(struct text *text, const char *key, int64_t value);
void text_double(struct text *text, const char *key, double value);
void text_time(struct text *text, const char *key, int64_t wall_ms);
/* Appends len bytes as a quoted base64 string, without a key. */
void text_base64(struct text *text, const char *bytes, size_t len);
/* Returns the length that text_quoted() would write, or 0 if the bytes are not UTF-8 or contain a NUL. */
size_t text_quoted_len(const char *bytes, size_t len);

/* ---- reading ---- */

/* The names of all fields that were read, for detecting unknown ones. May contain duplicates. */
struct fields_read {
	const char *keys[192];
	int count;
};

struct reader {
	struct arena *arena;
	struct json_t *object;
	const char *data; /* the parsed text and its length; unset in the reader of a nested object */
	size_t len;
	const char *why;
	struct fields_read *fields_read; /* records the fields read; NULL = unknown fields are ignored */
};

/*
 * Parses data and opens a reader on it. Returns false, with reader->why set and nothing to close, if data is not a JSON
 * object or its version is above newest.
 */
bool reader_open(struct reader *reader, struct arena *arena, const char *data, size_t len, int newest);
/* Like reader_open(), for data that has already been parsed. Takes over the reference to parsed. */
bool reader_open_parsed(struct reader *reader, struct arena *arena, const char *data, size_t len, struct json_t *parsed,
    int newest);
/* Releases the parsed object. Returns true if all fields were valid. */
bool reader_close(struct reader *reader);
/* Records the error "key: phrase" in reader->why, unless an earlier error is there. */
void reader_fail(struct reader *reader, const char *key, const char *phrase);
/*
 * If reader->fields_read is set, records an error for the first field that was not read. The message refers to page,
 * the name of a manual page.
 */
void reader_reject_unknown(struct reader *reader, const char *page);
/* Returns the fields that were not read as a JSON object, or NULL if there are none. Requires reader->fields_read. */
const char *read_unknown(struct reader *reader);
/* Returns the value of a field as a borrowed reference, or NULL if it is absent or null. */
struct json_t *read_field(struct reader *reader, const char *key);
/* Returns a copy of a string field in the reader's arena, or NULL if it is absent or invalid. */
const char *read_string(struct reader *reader, const char *key);
/* Returns the JSON text of a field, or NULL if it is absent, empty, nested too deeply or of another type. */
const char *read_json(struct reader *reader, const char *key, int type);
/* Returns the decoded bytes of a base64 field and sets *len, or NULL if the field is absent or invalid. */
const char *read_base64(struct reader *reader, const char *key, size_t *len);
/* Read a number within the given bounds, or a boolean. For a missing field they return absent (read_uint(): 0). */
int64_t read_int(struct reader *reader, const char *key, int64_t least, int64_t most, int64_t absent);
uint64_t read_uint(struct reader *reader, const char *key);
double read_double(struct reader *reader, const char *key, double least, double absent);
bool read_bool(struct reader *reader, const char *key, bool absent);
/* Reads a number of seconds and returns it in milliseconds, or absent if there is no such field. */
int64_t read_ms(struct reader *reader, const char *key, int64_t absent);
/* Like read_ms(), for a duration written by a user: it must be at least 0.001 s, or at least 0 if write_zero is set. */
int64_t read_duration(struct reader *reader, const char *key, bool write_zero, int64_t absent);
/* Reads an RFC 3339 time, and returns milliseconds since 1970, or 0 if the field is absent. */
int64_t read_time(struct reader *reader, const char *key);
/* Reads a required task id. Returns false and records an error if it is missing or invalid. */
bool read_id(struct reader *reader, const char *key, struct task_id *id);
/* Sets up inner to read a nested object; do not close it. Returns false if the field is absent or not an object. */
bool read_object(struct reader *reader, const char *key, struct reader *inner);
/* Propagates an error of the nested reader inner to reader. */
void read_object_end(struct reader *reader, const char *key, const struct reader *inner);

/* Reads the field "class", a hash of 16 hexadecimal digits. Returns 0 if it is absent or invalid. */
uint64_t read_class_hash(struct reader *reader);

#define SECONDS_MAX 1000000000 /* 31 years; anything longer is a mistake, and could overflow in milliseconds */

/* Decodes base64; the result is NUL-terminated. Returns NULL if text is not base64. */
const char *base64_read(struct arena *arena, const char *text, size_t *len);

/* ---- JSON text ---- */

/* Returns a new reference to the JSON value that text begins with, and sets *length. Returns NULL if there is none. */
struct json_t *value_parse(const char *text, size_t len, size_t *length);
const char *skip_space(const char *text);
/*
 * Finds a field in the valid, NUL-terminated JSON object and returns the original text of its value, setting *len.
 * quoted_key includes its quotes and must match literally. Returns NULL if it is not found.
 */
const char *value_of(const char *object, size_t object_len, const char *quoted_key, size_t *len);
/* Returns a copy of JSON text in arena, trimmed, and with newlines and tabs replaced by spaces. */
char *one_line(struct arena *arena, const char *text, size_t len);

/* ---- jansson ---- */

/* Sets a field of an object and takes over the reference to value, which is the result of a jansson constructor. */
void jansson_set(struct json_t *object, const char *key, struct json_t *value);
/* Serializes json as one line in arena and sets *len. */
const char *jansson_format(struct arena *arena, const struct json_t *json, size_t *len);
/*
 * Parses JSON and returns a new reference. Returns NULL on error, with the reason in *why (in arena) if why is not
 * NULL.
 */
struct json_t *json_read_parse(struct arena *arena, const char *data, size_t len, const char **why);
/* Returns true if the len bytes at text are exactly one JSON object, nested no deeper than a task may be. */
bool is_task_object(struct arena *arena, const char *text, size_t len);
/* Returns NULL, or a message in arena if the JSON is nested more than max levels deep. */
const char *check_depth(struct arena *arena, const char *data, size_t len, int max);

/* ---- field tables ---- */

enum field_type {
	FIELD_CUSTOM, /* handled by custom functions; the default type of a row */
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
	FIELD_LIST,
	FIELD_UNKNOWN
};

/* Describes how one field of a record is encoded and decoded. A record's table has one such row per field. */
struct field {
	const char *key;
	enum field_type type;
	size_t at;           /* offset of the member in the record */
	int64_t least, most; /* valid range of a number; most 0 = the type's maximum. LIST: maximum length */
	int64_t absent;      /* the value that a number gets if its field is missing */
	bool required;       /* a record without the field is invalid */
	/*
	 * Write the field whatever its value. Otherwise a number is omitted unless it is positive, or it is negative
	 * and the member least allows negative values.
	 */
	bool always;
	bool write_zero;                     /* also write the value 0; implied if the member absent is negative */
	bool lenient;                        /* WORD: treat an unknown word, perhaps from a later version, as absent */
	bool (*ok)(const char *text);        /* STRING: validates the value; may be NULL */
	const char *(*word)(unsigned value); /* WORD: returns the word for a value, or NULL to omit the field */
	bool omit_default;                   /* WORD: omit the field if its value is the default in absent */
	const char *phrase;                  /* STRING, WORD, LIST: the error message */
	const struct field *fields;          /* OBJECT: table of nested fields of the same record; LIST: of one item */
	size_t count_at, size;               /* LIST, RANGES: offset of the item count; LIST: size of one item */
	/* OWN: custom functions that handle one or more fields, or only validate. Either may be NULL. */
	void (*write)(struct text *text, const void *record);
	void (*read)(struct reader *reader, void *record);
};

#define ROW(record, name, of_type, member) .key = name, .type = of_type, .at = offsetof(struct record, member)
/* Defines a row whose field type follows from the C type of the member. Further initializers may follow. */
#define FIELD(record, name, member, ...) \
	{ \
		ROW(record, name, _Generic(((struct record *)0)->member, bool: FIELD_BOOL, \
	int: FIELD_INT, uint32_t: FIELD_UINT, int64_t: FIELD_INT64, uint64_t: FIELD_INT64, double: FIELD_REAL, \
	const char *: FIELD_STRING), member), __VA_ARGS__ \
	}
/* Defines a row for a member in milliseconds that is encoded as seconds. */
#define SECONDS(record, name, member, ...) \
	{ \
		ROW(record, name, FIELD_SECONDS, member), __VA_ARGS__ \
	}
/* Like SECONDS, for a duration that users write; see read_duration(). */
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
/* Defines the last row, which keeps the fields that no other row has read; see read_unknown(). */
#define UNKNOWN_MEMBERS(record, member) \
	{ \
		ROW(record, NULL, FIELD_UNKNOWN, member) \
	}
#define OWN(writes, reads) \
	{ \
		.type = FIELD_CUSTOM, .write = writes, .read = reads \
	}
#define END \
	{ \
		.type = FIELD_END \
	}

/* Encode and decode all fields of a table, which must end with END. */
void fields_write(struct text *text, const struct field *fields, const void *record);
void fields_read(struct reader *reader, const struct field *fields, void *record);

extern const struct field result_fields[], retry_fields[], candidate_fields[], worker_fields[], report_fields[],
    queue_fields[], pause_fields[], class_fields[], drain_fields[], schedule_fields[], cursor_fields[],
    hook_record_fields[];
/* The table of struct hooks, which is part of tasks and queues. */
extern const struct field hooks_fields[];
extern const struct field job_fields[], job_data_fields[];

/* ---- fields shared by several records ---- */

/* Reads an array of at most max strings that satisfy ok. phrase describes such a string. Returns their number. */
int read_hook_list(struct reader *reader, const char *key, const char **list, int max, bool (*ok)(const char *),
    const char *phrase);

struct task_spec;
/* Gives each duration of task_fields.h that has a default that value. */
void task_set_default_durations(struct task_spec *spec);

/* Write and read the input item of a member: "item", or "item_base64" if it is not UTF-8. NULL means no item. */
void encode_item(struct text *text, const char *item);
const char *decode_item(struct reader *reader);

/* Encode and decode the placement constraints of a class or task. Unset fields are omitted. */
void encode_placing(struct text *text, const struct placing *placing);
void decode_placing(struct reader *reader, struct placing *placing);
/* Encode and decode resource amounts, as in "key":{"gpu":2,"mem":1024}. */
void encode_amounts(struct text *text, const char *key, const struct amounts *amounts);
void decode_amounts(struct reader *reader, const char *key, struct amounts *amounts);
void encode_labels(struct text *text, const struct labels *labels);
void decode_labels(struct reader *reader, struct labels *labels);
/*
 * Encode and decode ranges of claim numbers, which identify the tasks assigned to a worker, as in
 * "key":["1-814","816"].
 */
void write_ranges(struct text *text, const char *key, const struct range *ranges, int count);
const struct range *read_ranges(struct reader *reader, const char *key, int *count);
/* Encode and decode the retry fields of a task. Decoding requires policy->retries and policy->restart to be set. */
void encode_policy(struct text *text, const struct retry_policy *policy);
void decode_policy(struct reader *reader, struct retry_policy *policy);
/*
 * Validates the placement policy: "near" requires the policy nearest, and an affinity key requires hash. Sets the
 * required policy if none was given, and rejects any other.
 */
void validate_placement_policy(struct reader *reader, struct placing *placing, const char *affinity);
/* Returns whether text is valid as the name of a task. */
bool task_name_ok(const char *text);
/* Returns whether text can be the label of a stage. A label needs no quotes in a proposed command. */
bool stage_label_ok(const char *text);
/* Returns what applies to a queue whose record cannot be decoded, for the reason why; see rec_queue.invalid. */
struct rec_queue decode_invalid_queue(struct arena *arena, const char *data, size_t len, const char *why);
/* Decodes a task into *task, allocating in arena. An invalid task sets task->invalid instead of failing. */
void decode_task(struct arena *arena, const char *data, size_t len, struct rec_task *task);
/*
 * Returns the task's JSON in arena, without its signature and with the changes in *task applied: a new time limit or
 * submission time, and for a task that a schedule creates, the schedule's name, scheduled time, missed runs and start
 * deadline.
 */
const char *encode_changed_task(struct arena *arena, const struct rec_task *task, size_t *len);
/* Returns the target and the events of a decoded task, in arena, or NULL unless it is a valid notification. */
const struct rec_hook *decode_notification(struct arena *arena, const struct rec_task *task);
/* Returns the JSON, in arena, of a task that runs a hook command or sends a notification. */
const char *encode_hook_task(struct arena *arena, const struct hook_task *task, size_t *len);
/* Implements batch_decode() for a JSON array of tasks. */
bool decode_task_array(struct arena *arena, const char *data, size_t len, int first, int count, struct rec_batch *batch,
    const char **why);
/*
 * Implements batch_decode() for a block, the znode that stores the templates for a range of a job's members, by
 * expanding it into one task per member. Positions that the block does not define are marked invalid.
 */
bool decode_block(struct arena *arena, const char *data, size_t len, int first, int count, struct rec_batch *batch,
    const char **why);
/*
 * Returns the JSON of a block's members, in arena: MULTI_TASKS_MAX texts, with NULL at the positions that the block
 * does not define. Returns NULL for an invalid block.
 */
const char *const *block_member_texts(struct arena *arena, const char *data, size_t len);
/* Encode and decode the field "job" of a struct rec_result. */
void encode_job_result(struct text *text, const void *record);
void decode_job_result(struct reader *reader, void *record);

/* The fields "receive", "receive_each", "receive_optional" and "receive_stages" of a struct task_spec. */
void encode_receive(struct text *text, const void *record);
void decode_receive(struct reader *reader, void *record);
/* Returns task_spec.receive after task_strip_updates(), in the arena. */
const char *receive_without_updates(struct arena *arena, const char *receive);
/* Adds the tasks in "receive" to when->after. Call it after the dependencies have been decoded. */
void imply_dependencies(struct reader *reader, struct start_rule *when);

/* The field "left_files" of a struct rec_result, and that of other records. Each is omitted if there are none. */
void encode_left_files(struct text *text, const void *record);
void decode_left_files(struct reader *reader, void *record);
void encode_left_note(struct text *text, const struct left_note *note);
void decode_left_note(struct reader *reader, struct left_note *note);
