/* SPDX-License-Identifier: Apache-2.0 */
/*
 * record.c: converts results to lines of the history.
 *
 * A result is parsed and written again, so that no newline or repeated member in it can forge another line or id.
 */
#include "config.h"

#include "lib/history/record.h"

#include <float.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/members.h"
#include "base/sha256.h"
#include "codec/json.h"
#include "codec/json_numbers.h"
#include "core/model/numbers.h"
#include "core/util/alloc.h"
#include "core/util/date.h"

#define BEFORE_ID "{\"v\":1,\"id\":\""
#define BEFORE_HASH "\",\"result_hash\":\""
/* zkq writes fewer digits than this, so its numbers keep their spelling. */
#define DUMP_FLAGS (JSON_COMPACT | JSON_REAL_PRECISION(15))

/*
 * The fields of a definition that a record keeps. These are lists of what is harmless, so that a new field stays out
 * of the history until it is added here.
 */
#define IDENTITY_FIELDS "name description by at schedule scheduled_time date time_of_day default_date retry_of"
#define MEMBER_FIELDS "label index item item_base64 needs needs_any final on removed_workers"
#define RETURN_FIELDS "return script_returns"
#define REQUEST_FIELDS "cpus mem gpus resources"

/*
 * Limits in bytes for what a record takes from a definition. Records count towards no quota, and the definition of an
 * invalid or forged task can have any contents.
 */
#define EXCERPT_MAX (16 * 1024)  /* without the lineage; it holds the longest item and 64 long return patterns */
#define SHORT_PART_MAX 2048      /* more than any valid name, submitter, schedule or list of resources */
#define OUTLINE_MAX (256 * 1024) /* the most that job_compile() stores of the stages */
#define SCALAR_MAX 32            /* a number, a boolean or a time */
#define TEXT_MAX 512             /* the longest description of a task */
#define SHORT_LIST_MAX 256       /* a list of members that has been shortened for messages */
#define RANGE_MAX (sizeof "9999999-9999999:9999999") /* with its comma; only leading zeros make a range longer */

/*
 * A field of a lineage or a stage that a record keeps. These parts of a genuine job can be almost as large as a znode,
 * so each value has its own limit. An array of fields ends with a NULL name.
 */
struct kept_field {
	const char *name;
	size_t max_bytes;
	bool may_list_members; /* a valid list of member numbers can exceed max_bytes */
};

static const struct kept_field lineage_fields[] = {
	{ "try", .max_bytes = SCALAR_MAX },
	{ "kept_members", .max_bytes = SCALAR_MAX },
	{ "first_try", .max_bytes = ID_MAX },
	{ "ignore_follows", .max_bytes = SCALAR_MAX },
	{ 0 },
};

/* A row of "digests", without the digests. A stage that has no name is named by its numbers. */
static const struct kept_field row_fields[] = {
	{ "stage", .max_bytes = TASK_NAME_MAX, .may_list_members = true },
	{ "labeled", .max_bytes = SCALAR_MAX },
	{ "numbers", .may_list_members = true },
	{ "offset", .max_bytes = SCALAR_MAX },
	{ 0 },
};

/* An element of "kept". */
static const struct kept_field kept_result_fields[] = {
	{ "stage", .max_bytes = TASK_NAME_MAX, .may_list_members = true },
	{ "members", .max_bytes = SCALAR_MAX },
	{ "indexes", .max_bytes = SHORT_LIST_MAX },
	{ "items", .max_bytes = SCALAR_MAX },
	{ "by", .max_bytes = REMARK_MAX },
	{ "at", .max_bytes = SCALAR_MAX },
	{ "numbers", .may_list_members = true },
	{ "only_given_up", .max_bytes = SCALAR_MAX },
	{ 0 },
};

static const struct kept_field given_up_fields[] = {
	{ "numbers", .may_list_members = true },
	{ "names", .max_bytes = SHORT_LIST_MAX },
	{ "by", .max_bytes = REMARK_MAX },
	{ "at", .max_bytes = SCALAR_MAX },
	{ 0 },
};

static const struct kept_field stage_fields[] = {
	{ "numbers", .may_list_members = true },
	{ "expand", .max_bytes = SCALAR_MAX },
	{ "offset", .max_bytes = SCALAR_MAX },
	{ 0 },
};

static const struct kept_field stage_task_fields[] = {
	{ "label", .max_bytes = TASK_NAME_MAX },
	{ "name", .max_bytes = TASK_NAME_MAX },
	{ "description", .max_bytes = TEXT_MAX },
	{ "needs", .may_list_members = true },
	{ "needs_any", .may_list_members = true },
	{ "receive_optional", .max_bytes = TEXT_MAX },
	{ "final", .max_bytes = SCALAR_MAX },
	{ "on", .max_bytes = WORKER_NAME_MAX },
	{ "retries", .max_bytes = SCALAR_MAX },
	{ "priority", .max_bytes = SCALAR_MAX },
	{ 0 },
};

/*
 * What a spilled record loses if it is too large, the least useful first. The results of very large jobs lack the same
 * parts. Each element is a path of keys.
 */
static const char *const optional_parts[][3] = {
	{ "job", "data", "outline" },
	{ "job", "members" },
	{ "task_excerpt", "lineage", "kept" },
	{ "task_excerpt", "lineage", "digests" },
	{ "job", "data", "numbers" },
	{ "reason" },
	{ "return_spec" },
	{ "attempts" },
	{ "job", "data", "parts" },
};

void
history_hash(const char *data, size_t len, char hash[HISTORY_HASH_SIZE])
{
	char digest[SHA256_TEXT_SIZE];

	sha256_hex(data, len, digest);
	memcpy(hash, digest, HISTORY_HASH_SIZE - 1);
	hash[HISTORY_HASH_SIZE - 1] = '\0';
}

int32_t
history_day_of(int64_t time_ms)
{
	return (int32_t)MIN(MAX(time_ms, 0) / HISTORY_DAY_MS, date_days(9999, 12, 31));
}

/* ---- writing ---- */

/* Rounding to DUMP_FLAGS makes the largest numbers overflow, and the record could then not be parsed. */
static bool
has_huge_number(json_t *value)
{
	const char *key;
	json_t *member;

	EACH_ITEM (element, value)
		if (has_huge_number(element))
			return true;
	json_object_foreach (value, key, member)
		if (has_huge_number(member))
			return true;
	return json_real_value(value) > DBL_MAX / 2 || json_real_value(value) < -DBL_MAX / 2;
}

/* Returns the bytes of a value in a record: 0 for NULL, and SIZE_MAX if it would make the record invalid. */
static size_t
measure(json_t *value)
{
	return has_huge_number(value) ? SIZE_MAX : json_dumpb(value, NULL, 0, DUMP_FLAGS | JSON_ENCODE_ANY);
}

static void
drop_if_larger(json_t *object, const char *key, size_t max_bytes)
{
	if (measure(json_object_get(object, key)) > max_bytes)
		json_object_del(object, key);
}

static bool
is_member_list(const char *text, uint32_t max_members)
{
	const uint32_t count = numbers_count(text);
	struct number_range range;

	for (const char *start = text; numbers_read(&text, &range); start = text)
		if ((size_t)(text - start) > RANGE_MAX)
			return false;
	return count > 0 && count <= max_members;
}

static bool
is_valid_value(json_t *value, const struct kept_field *field, uint32_t max_members)
{
	if (!json_is_string(value))
		return measure(value) <= SCALAR_MAX;
	if (field->may_list_members && is_member_list(json_string_value(value), max_members))
		return true;
	/* Escaping doubles a quotation mark, but a control character takes six bytes. */
	return json_string_length(value) <= field->max_bytes && measure(value) <= 2 * field->max_bytes + strlen("\"\"");
}

/* Returns a new object with those of the fields that are valid. A list can have up to max_members numbers. */
static json_t *
copy_valid_fields(const json_t *object, const struct kept_field *fields, uint32_t max_members)
{
	json_t *copy = json_object();

	for (const struct kept_field *field = fields; field->name; field++) {
		json_t *value = json_object_get(object, field->name);

		if (value && is_valid_value(value, field, max_members))
			put_value(copy, field->name, json_incref(value));
	}
	return copy;
}

/* Returns the first of the "numbers" of an object, or UINT32_MAX if there is none. object may be NULL. */
static uint32_t
read_first_number(const json_t *object)
{
	const char *numbers = get_string_or(object, "numbers", "");
	struct number_range range;

	return numbers_read(&numbers, &range) ? range.first : UINT32_MAX;
}

static json_t *
copy_kept_results(const json_t *element, uint32_t max_members)
{
	const json_t *given_up = json_object_get(element, "given_up");
	json_t *copy = copy_valid_fields(element, kept_result_fields, max_members);

	if (given_up)
		put_value(copy, "given_up", copy_valid_fields(given_up, given_up_fields, max_members));
	return copy;
}

static void
add_lineage(json_t *excerpt, const json_t *definition, bool is_job)
{
	const json_t *whole = json_object_get(definition, "lineage");
	const json_t *table = is_job ? member_table_of(definition) : NULL;
	json_auto_t *lineage = copy_valid_fields(whole, lineage_fields, 0);
	size_t kept_count = 0;

	EACH_ITEM (row, table) {
		const uint32_t members = numbers_count(get_string(row, "numbers"));
		const json_t *kept = get_element(whole, "kept", kept_count);

		add_value(ensure_array(lineage, "digests"), copy_valid_fields(row, row_fields, members));
		/* "kept" has at most one element for each row, in the same order. */
		if (read_first_number(kept) < read_first_number(json_array_get(table, row_index + 1))) {
			add_value(ensure_array(lineage, "kept"), copy_kept_results(kept, members));
			kept_count++;
		}
	}
	if (json_object_size(lineage) > 0)
		put_value(excerpt, "lineage", json_incref(lineage));
}

/* Returns the key of the largest member that exceeds SHORT_PART_MAX, or NULL. */
static const char *
find_largest_part(json_t *excerpt)
{
	const char *key, *largest = NULL;
	size_t largest_bytes = SHORT_PART_MAX;
	json_t *part;

	json_object_foreach (excerpt, key, part) {
		const size_t bytes = measure(part);

		if (bytes > largest_bytes) {
			largest = key;
			largest_bytes = bytes;
		}
	}
	return largest;
}

static json_t *
make_excerpt(const json_t *definition, bool is_job)
{
	json_t *excerpt = copy_members(json_object(), definition,
	    IDENTITY_FIELDS " " MEMBER_FIELDS " " RETURN_FIELDS " " REQUEST_FIELDS);
	const char *largest;

	while (measure(excerpt) > EXCERPT_MAX && (largest = find_largest_part(excerpt)))
		json_object_del(excerpt, largest);
	add_lineage(excerpt, definition, is_job);
	return excerpt;
}

/* Replaces the outline in the data of a job. A job that has none is displayed by its stages. */
static void
replace_outline(json_t *data)
{
	const json_t *stages = json_object_get(data, "outline");
	json_auto_t *outline = json_array();

	if (!json_is_array(stages))
		stages = json_object_get(data, "stages");
	EACH_ITEM (stage, stages) {
		json_t *copy = add_value(outline, copy_valid_fields(stage, stage_fields, JOB_SIZE_MAX));
		const uint32_t max_needed =
		    read_first_number(stage); /* a stage needs only members with lower numbers */

		put_value(copy, "task",
		    copy_valid_fields(json_object_get(stage, "task"), stage_task_fields, max_needed));
	}
	if (json_is_array(stages) && member_rows_ok(outline) && measure(outline) <= OUTLINE_MAX)
		put_value(data, "outline", json_incref(outline));
	else
		json_object_del(data, "outline");
}

static void
remove_definition(json_t *result)
{
	const json_t *definition = json_object_get(result, "task");
	json_t *data = json_object_get(json_object_get(result, "job"), "data");

	json_object_del(result, "task_excerpt");
	if (json_is_object(definition))
		put_value(result, "task_excerpt", make_excerpt(definition, data != NULL));
	delete_members(result, "task task_base64");
	/* These members of the result repeat or quote fields of the definition that can be long. */
	drop_if_larger(result, "return_spec", EXCERPT_MAX);
	drop_if_larger(result, "reason", EXCERPT_MAX);
	if (!json_is_object(data))
		return;

	replace_outline(data);
	delete_members(data, "shared stages sig");
	drop_if_larger(data, "retry_of", SHORT_PART_MAX);
}

/* Writes line->key, and then the members, of which there must be at least one. */
static void
write_line(struct history_line *line, const json_t *members)
{
	char *rest = xcheck(json_dumps(members, DUMP_FLAGS));
	char id[ID_MAX + 1];

	id_write(&line->key.id, id);
	line->text = xasprintf(BEFORE_ID "%s" BEFORE_HASH "%s\",%s", id, line->key.hash, rest + strlen("{"));
	line->len = strlen(line->text);
	free(rest);
}

static bool
is_same_task(const struct task_id *one, const struct task_id *other)
{
	return one->seg == other->seg && strcmp(one->token, other->token) == 0 && strcmp(one->queue, other->queue) == 0;
}

/* Returns the data as a new object, and sets *day. Returns NULL unless it is a valid result of the task. */
static json_t *
parse_result(const struct task_id *id, const char *data, size_t len, int32_t *day)
{
	struct arena arena = { 0 };
	struct rec_result result;
	json_auto_t *parsed = result_decode_and_parse(&arena, data, len, &result);
	const bool valid = parsed && is_same_task(&result.id, id);

	if (valid)
		*day = history_day_of(result.outcome.ended_wall_ms ? result.outcome.ended_wall_ms : result.at_wall_ms);
	arena_free(&arena);
	return valid ? json_incref(parsed) : NULL;
}

/* One invalid record would make its whole file count as damaged. result has the members from which it was written. */
static bool
is_valid_line(struct history_line *line, json_t *result)
{
	/* Decoding is slow, and only an excerpt, an outline or a number that overflows by rounding can be invalid. */
	if (!json_object_get(result, "task_excerpt") && !json_object_get(result, "job") && !has_huge_number(result))
		return true;
	json_auto_t *again = parse_result(&line->key.id, line->text, line->len, &line->day);

	return again != NULL;
}

/* Returns whether the result had the part, with a size that is worth removing. */
static bool
drop_optional_part(json_t *result, const char *const path[3])
{
	int last = 0;

	for (; last < 2 && path[last + 1]; last++)
		result = json_object_get(result, path[last]);
	return measure(json_object_get(result, path[last])) > SHORT_PART_MAX &&
	    json_object_del(result, path[last]) == 0;
}

static void
shorten_line(struct history_line *line, json_t *result, size_t max_bytes)
{
	for (size_t i = 0; i < sizeof optional_parts / sizeof *optional_parts && line->len > max_bytes; i++) {
		if (!drop_optional_part(result, optional_parts[i]))
			continue;
		free(line->text);
		write_line(line, result);
	}
}

static bool
make_record(const struct task_id *id, const char *data, size_t len, size_t max_bytes, struct history_line *line)
{
	*line = (struct history_line){ .key.id = *id };
	json_auto_t *result = parse_result(id, data, len, &line->day);

	if (!result)
		return false;
	history_hash(data, len, line->key.hash);
	remove_definition(result);
	delete_members(result, "v id result_hash");
	write_line(line, result);
	shorten_line(line, result, max_bytes);
	if (line->len <= max_bytes && is_valid_line(line, result))
		return true;
	free(line->text);
	line->text = NULL;
	return false;
}

bool
history_make_record(const struct task_id *id, const char *data, size_t len, struct history_line *line)
{
	return make_record(id, data, len, HISTORY_LINE_MAX, line);
}

bool
history_make_spilled_record(const struct task_id *id, const char *data, size_t len, struct history_line *line)
{
	return make_record(id, data, len, SPILLED_LINE_MAX, line);
}

void
history_make_label(const struct task_id *id, const struct task_id *successor, struct history_line *line)
{
	json_auto_t *members = json_object();
	char text[ID_MAX + 1];

	*line = (struct history_line){ .key.id = *id, .day = HISTORY_LABELS };
	id_write(successor, text);
	history_hash(text, strlen(text), line->key.hash);
	put_string(members, "retried_as", text);
	write_line(line, members);
}

/* ---- reading ---- */

/*
 * Expects the text before at *at, and copies what follows it, up to the next quotation mark, to value. Leaves *at at
 * that mark. Returns false if the line is different, or the value does not fit into size bytes.
 */
static bool
read_value(const char **at, const char *end, const char *before, char *value, size_t size)
{
	const size_t skipped = strlen(before);

	if ((size_t)(end - *at) < skipped || memcmp(*at, before, skipped) != 0)
		return false;
	const char *start = *at + skipped;
	const char *quote = memchr(start, '"', MIN((size_t)(end - start), size));

	if (!quote || memchr(start, '\0', (size_t)(quote - start)))
		return false;
	memcpy(value, start, (size_t)(quote - start));
	value[quote - start] = '\0';
	*at = quote;
	return true;
}

bool
history_parse_key(const char *text, size_t len, struct history_key *key)
{
	const char *end = text + len;
	char id[ID_MAX + 1];

	if (!read_value(&text, end, BEFORE_ID, id, sizeof id) || !id_parse(id, &key->id))
		return false;
	if (!read_value(&text, end, BEFORE_HASH, key->hash, sizeof key->hash))
		return false;
	return strspn(key->hash, "0123456789abcdef") == HISTORY_HASH_SIZE - 1;
}

bool
history_parse_label(const char *text, size_t len, const struct history_key *key, struct task_id *successor)
{
	json_auto_t *label = parse_json_bytes(text, len, 0, NULL);

	return id_parse(get_string_or(label, "retried_as", ""), successor) &&
	    strcmp(successor->queue, key->id.queue) == 0;
}
