/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_references.c: a record keeps its files if it is recent, which means that its task has ended within the
 * queue's --keep time, or if it is a member of a kept job. A job is kept if it is live or recent, or if its retry is
 * a kept job. The records of kept jobs and of their members do not expire either.
 *
 * Only the files of the recent days are read in full. Of the older ones, only those in the segments of kept jobs are
 * read. The sets get only names for which the backend has an object, so a flood of tasks without files needs no memory.
 */
#include "config.h"

#include "store/history_references.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "codec/json.h"
#include "core/util/array.h"
#include "store/history_load.h"

/* The spelling of two members in every record; see record.c in lib/history. */
#define JOB_MEMBER "\"job\":"
#define FILES_MEMBER "\"files_sha256\":\""

struct listed_file {
	struct history_file file;
	uint64_t size;
};

struct scan {
	const char *space;
	struct references *references;
	int32_t first_day; /* the first day whose files are read in full */
	struct listed_file *files;
	int file_count, file_room;
	const struct history_file *current; /* the file that is being read */
	struct name_set pieces, outputs;    /* the digests and the tokens for which the backend has objects */

	struct name_set jobs, member_segments; /* the tokens of the kept jobs, and the segments of their members */
	struct task_id *earlier_tries;         /* jobs that are to be kept, but have yet to be looked for */
	int earlier_count, earlier_room;
	struct name_set wanted_jobs; /* the tokens of the earlier tries that are being looked for */

	struct arena arena; /* for the record that was decoded last */
	bool has_invalid_record;
	char in_use[TOKEN_MAX + 1]; /* a given job, or the job of a given member, that has a kept retry */
	enum backend_status status;
	char error[BACKEND_ERROR_SIZE];
};

static void
add_segment(struct name_set *set, uint32_t seg)
{
	name_set_add(set, (const char *)&seg, sizeof seg);
}

static bool
has_segment(struct name_set *set, uint32_t seg)
{
	return name_set_has(set, (const char *)&seg, sizeof seg);
}

/* ---- the backend ---- */

static void
note_failure(struct scan *scan, const char *why)
{
	scan->status = BACKEND_FAILED;
	snprintf(scan->error, sizeof scan->error, "%s", why);
}

static void
visit_objects(struct scan *scan, const char *directory, object_visit_fn *visit)
{
	char prefix[OBJECT_NAME_SIZE];

	snprintf(prefix, sizeof prefix, "%s/%s", scan->space, directory);
	if (scan->status == BACKEND_OK && backend.list(prefix, visit, scan) != BACKEND_OK)
		note_failure(scan, backend_error());
}

static void
add_file(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;
	struct history_file file;

	if (!history_parse_name(name + strlen(scan->space) + strlen("/" HISTORY_DIRECTORY), &file))
		return;
	if (file.day == HISTORY_LABELS)
		return;
	struct listed_file *added = array_add(&scan->files, &scan->file_count, &scan->file_room, sizeof *added);

	*added = (struct listed_file){ file, info->size };
}

static void
add_piece(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;
	const char *digest = strrchr(name, '/') + 1;

	(void)info;
	name_set_add(&scan->pieces, digest, strlen(digest));
}

/* The name is SPACE/out/SEGMENT/TOKEN/... */
static void
add_output(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;
	const char *slash = strchr(name + strlen(scan->space) + strlen("/out/"), '/');

	(void)info;
	if (slash)
		name_set_add(&scan->outputs, slash + 1, strcspn(slash + 1, "/"));
}

static void
read_file(struct scan *scan, const struct listed_file *listed, history_line_fn *on_line)
{
	char name[OBJECT_NAME_SIZE];
	char relative[HISTORY_NAME_SIZE];
	bool is_intact;

	if (scan->status != BACKEND_OK)
		return;
	history_write_name(&listed->file, relative);
	snprintf(name, sizeof name, "%s/" HISTORY_DIRECTORY "%s", scan->space, relative);
	scan->current = &listed->file;
	scan->has_invalid_record = false;
	const enum backend_status status = history_load(name, listed->size, on_line, scan, &is_intact);

	if (status == BACKEND_MISSING) /* the file has just expired */
		return;
	if (status != BACKEND_OK) {
		note_failure(scan, backend_error());
		return;
	}
	/* A damaged file must not prevent the deletion of the whole history, which a user has asked for. */
	if ((is_intact && !scan->has_invalid_record) || scan->references->keep_history.state == KEEP_HISTORY_NONE)
		return;
	note_failure(scan,
	    arena_printf(&scan->arena, "%s is damaged; restore that file of the store from a backup, or remove it",
		name));
}

/* ---- records ---- */

/* Returns a result that is valid until the next call, or NULL. */
static const struct rec_result *
decode_record(struct scan *scan, const char *text, size_t len)
{
	const char *why;

	arena_reset(&scan->arena);
	struct record *record = arena_alloc(&scan->arena, sizeof *record);

	if (record_decode(&scan->arena, REC_RESULT, text, len, record, &why))
		return &record->result;
	scan->has_invalid_record = true;
	return NULL;
}

/* Decoding is slow, so this function and the next rule out most records first. They may err only towards true. */
static bool
may_be_job(const struct history_key *key, const char *text)
{
	return !token_is_member(key->id.token, NULL, NULL) && strstr(text, JOB_MEMBER);
}

static bool
may_have_objects(struct scan *scan, const struct history_key *key, const char *text)
{
	const size_t digits = SHA256_HEX_SIZE - 1;

	for (const char *at = strstr(text, FILES_MEMBER); at; at = strstr(at, FILES_MEMBER)) {
		at += strlen(FILES_MEMBER);
		if (name_set_has(&scan->pieces, at, strnlen(at, digits)))
			return true;
	}
	return name_set_has(&scan->outputs, key->id.token, strlen(key->id.token));
}

static bool
is_given(struct scan *scan, const char *token)
{
	return references_is_given(scan->references, token, strlen(token));
}

static void
add_objects(struct scan *scan, const struct rec_result *result)
{
	struct references *references = scan->references;
	struct name_set *roots = is_given(scan, result->token) ? &references->released : &references->inputs;

	name_set_add_digests(roots, result->outcome.files_sha256, SHA256_HEX_SIZE);
	name_set_add(&references->ended, result->token, strlen(result->token));
}

static void
keep_current_file(struct scan *scan)
{
	name_set_add(&scan->references->needed_files, (const char *)scan->current, sizeof *scan->current);
}

/* ---- jobs ---- */

static void
keep_job(struct scan *scan, const char *token, const struct rec_job_data *data)
{
	struct task_id earlier;

	name_set_add(&scan->jobs, token, strlen(token));
	for (int i = 0; i < data->part_count; i++)
		add_segment(&scan->member_segments, data->parts[i].seg);
	if (!data->retry_of || !id_parse(data->retry_of, &earlier))
		return;
	struct task_id *added =
	    array_add(&scan->earlier_tries, &scan->earlier_count, &scan->earlier_room, sizeof *added);

	*added = earlier;
	/* A retry delivers the files of the members that it has not repeated. */
	if (!is_given(scan, token) && references_covers_given(scan->references, earlier.token, strlen(earlier.token)))
		strcpy(scan->in_use, earlier.token);
}

static void
on_line_of_recent_day(void *context, const struct history_key *key, const char *text, size_t len)
{
	struct scan *scan = context;
	const bool has_objects = may_have_objects(scan, key, text);

	if (!has_objects && !may_be_job(key, text))
		return;
	const struct rec_result *result = decode_record(scan, text, len);

	if (!result)
		return;
	const bool is_recent = references_is_recent(scan->references, result);

	if (has_objects && (is_recent || is_given(scan, result->token)))
		add_objects(scan, result);
	if (result->job && is_recent)
		keep_job(scan, result->token, &result->job->data);
}

static void
read_recent(struct scan *scan)
{
	const struct references *references = scan->references;

	for (int i = 0; i < references->job_count; i++)
		if (references->jobs[i].is_recent)
			keep_job(scan, references->jobs[i].token, &references->jobs[i].data);
	for (int i = 0; i < scan->file_count; i++)
		if (scan->files[i].file.day >= scan->first_day)
			read_file(scan, &scan->files[i], on_line_of_recent_day);
}

static bool
is_wanted_job(struct scan *scan, const char *token)
{
	return name_set_has(&scan->wanted_jobs, token, strlen(token));
}

static void
on_line_of_earlier_try(void *context, const struct history_key *key, const char *text, size_t len)
{
	struct scan *scan = context;

	if (!is_wanted_job(scan, key->id.token))
		return;
	const struct rec_result *result = decode_record(scan, text, len);

	keep_current_file(scan);
	if (result && result->job)
		keep_job(scan, result->token, &result->job->data);
}

/* Goes back by one try in all chains of retries. */
static void
read_earlier_tries(struct scan *scan)
{
	const struct references *references = scan->references;
	struct name_set segments = { 0 };

	for (int i = 0; i < scan->earlier_count; i++) {
		const struct task_id *id = &scan->earlier_tries[i];

		if (name_set_has(&scan->jobs, id->token, strlen(id->token)))
			continue;
		name_set_add(&scan->wanted_jobs, id->token, strlen(id->token));
		add_segment(&segments, id->seg);
	}
	scan->earlier_count = 0;

	for (int i = 0; i < references->job_count; i++)
		if (is_wanted_job(scan, references->jobs[i].token))
			keep_job(scan, references->jobs[i].token, &references->jobs[i].data);
	for (int i = 0; i < scan->file_count; i++)
		if (has_segment(&segments, scan->files[i].file.seg))
			read_file(scan, &scan->files[i], on_line_of_earlier_try);
	name_set_free(&scan->wanted_jobs);
	name_set_free(&segments);
}

static void
on_line_of_old_member(void *context, const struct history_key *key, const char *text, size_t len)
{
	struct scan *scan = context;
	char job[TOKEN_LEN + 1];

	if (!token_is_member(key->id.token, job, NULL) || !name_set_has(&scan->jobs, job, TOKEN_LEN))
		return;
	keep_current_file(scan);
	if (!may_have_objects(scan, key, text))
		return;
	const struct rec_result *result = decode_record(scan, text, len);

	if (result)
		add_objects(scan, result);
}

/* The day on which the --keep time begins has both old and recent records, so its files are read again. */
static void
read_old_members(struct scan *scan)
{
	const int32_t last_day = history_day_of(scan->references->began_ms - scan->references->keep_ms);

	for (int i = 0; i < scan->file_count; i++) {
		const struct history_file *file = &scan->files[i].file;

		if (file->day <= last_day && has_segment(&scan->member_segments, file->seg))
			read_file(scan, &scan->files[i], on_line_of_old_member);
	}
}

/* ---- expiry ---- */

static bool
may_expire(const struct scan *scan, const struct history_file *file)
{
	const struct references *references = scan->references;

	return references->expires_records && references->record_age_ms > 0 &&
	    file->day < history_day_of(references->began_ms - references->record_age_ms);
}

static bool
has_expiring_files(const struct scan *scan)
{
	for (int i = 0; i < scan->file_count; i++)
		if (may_expire(scan, &scan->files[i].file))
			return true;
	return false;
}

static void
on_line_of_old_result(void *context, const struct history_key *key, const char *text, size_t len)
{
	struct scan *scan = context;

	(void)text, (void)len;
	if (name_set_has(&scan->references->ended, key->id.token, strlen(key->id.token)))
		keep_current_file(scan);
}

/* An old result, such as an open failure, can still be in ZooKeeper. The mark tells the leader that it has a record. */
static void
read_old_results(struct scan *scan)
{
	for (int i = 0; i < scan->file_count; i++) {
		const struct history_file *file = &scan->files[i].file;

		if (may_expire(scan, file) && has_segment(&scan->references->result_segments, file->seg))
			read_file(scan, &scan->files[i], on_line_of_old_result);
	}
}

/* ---- the scan ---- */

static void
read_history(struct scan *scan)
{
	visit_objects(scan, HISTORY_DIRECTORY, add_file);
	if (scan->file_count == 0)
		return;
	visit_objects(scan, "in/", add_piece);
	visit_objects(scan, "out/", add_output);
	if (scan->pieces.count == 0 && scan->outputs.count == 0 && !has_expiring_files(scan))
		return;

	if (scan->references->keep_history.state == KEEP_HISTORY_UNSET)
		read_old_results(scan);
	read_recent(scan);
	for (int length = 1; scan->earlier_count > 0 && length < RETRY_CHAIN_MAX; length++)
		read_earlier_tries(scan);
	read_old_members(scan);
}

static void
free_scan(struct scan *scan)
{
	free(scan->files);
	free(scan->earlier_tries);
	name_set_free(&scan->pieces);
	name_set_free(&scan->outputs);
	name_set_free(&scan->jobs);
	name_set_free(&scan->member_segments);
	arena_free(&scan->arena);
}

enum backend_status
history_references_add(const char *space, struct references *references, int64_t given_age_s)
{
	/* The request of a prune can have any number. */
	const int64_t given_age_ms = references->given ? MIN(MAX(given_age_s, 0), INT32_MAX) * 1000 : 0;
	struct scan scan = { .space = space,
		.references = references,
		.first_day = history_day_of(references->began_ms - MAX(references->keep_ms, given_age_ms)) };

	if (references->has_queue)
		read_history(&scan);
	free_scan(&scan);
	if (scan.status != BACKEND_OK)
		return backend_fail(scan.status, "cannot read the history, so nothing was deleted: %s", scan.error);
	if (scan.in_use[0])
		return backend_fail(BACKEND_FAILED, IN_USE_FORMAT, scan.in_use);
	return BACKEND_OK;
}
