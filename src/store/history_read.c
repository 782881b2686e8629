/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_read.c: the handler for GET /history/, which lists and sends the files of a queue's history.
 *
 * The store does not decompress them. Each request is one listing or one read, so a client that sends several at once
 * overlaps their round trips to a bucket.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "daemon/log_response.h"
#include "lib/api/daemon.h"
#include "store/routes.h"

#define USAGE "expected /history/QUEUE/, /history/QUEUE/SEGMENT/ or /history/QUEUE/SEGMENT/FILE; see zkq-store(8)"

/* ---- listings ---- */

struct listed_file {
	struct history_file file;
	uint64_t size;
};

struct listing {
	size_t name_offset; /* of the segment in the name of an object */
	bool has_period;
	int64_t first_day, last_day;
	struct listed_file *files;
	int count, room;
	int in_period; /* the first so many files are those of the period, sorted by segment */
	bool is_too_long;
	char *text;
	size_t len, sent;
};

static void
free_listing(void *state)
{
	struct listing *listing = state;

	free(listing->files);
	free(listing->text);
	free(listing);
}

static void
add_file(struct listing *listing, const struct listed_file *file)
{
	if (listing->count == HISTORY_LISTED_MAX) {
		listing->is_too_long = true;
		return;
	}
	struct listed_file *added = array_add(&listing->files, &listing->count, &listing->room, sizeof *added);

	*added = *file;
}

static int
compare_segments(const void *a, const void *b)
{
	const struct listed_file *one = a;
	const struct listed_file *other = b;

	return (one->file.seg > other->file.seg) - (one->file.seg < other->file.seg);
}

static void
add_file_of_period(void *context, const char *name, const struct object_info *info)
{
	struct listing *listing = context;
	struct listed_file found = { .size = info->size };

	if (!history_parse_name(name + listing->name_offset, &found.file))
		return;
	if (!listing->has_period || (found.file.day >= listing->first_day && found.file.day <= listing->last_day))
		add_file(listing, &found);
}

/* The labels of a segment complete its records, and its later files may supersede them. */
static void
add_related_file(void *context, const char *name, const struct object_info *info)
{
	struct listing *listing = context;
	struct listed_file found = { .size = info->size };

	if (!history_parse_name(name + listing->name_offset, &found.file))
		return;
	if (found.file.day != HISTORY_LABELS && found.file.day <= listing->last_day)
		return;
	if (bsearch(&found, listing->files, (size_t)listing->in_period, sizeof found, compare_segments))
		add_file(listing, &found);
}

static void
format_listing(struct listing *listing)
{
	FILE *text = xcheck(open_memstream(&listing->text, &listing->len));
	char name[HISTORY_NAME_SIZE];

	for (int i = 0; i < listing->count; i++)
		fprintf(text, "%s %" PRIu64 "\n", history_write_name(&listing->files[i].file, name),
		    listing->files[i].size);
	if (fclose(text) != 0)
		out_of_memory();
}

static enum backend_status
list_files(struct exchange *exchange)
{
	struct listing *listing = exchange->state;
	enum backend_status status = backend.list(exchange->name, add_file_of_period, listing);

	/* A second listing keeps the memory in proportion to the period, however much has been recorded since. */
	if (status == BACKEND_OK && listing->has_period && listing->count > 0) {
		listing->in_period = listing->count;
		qsort(listing->files, (size_t)listing->count, sizeof *listing->files, compare_segments);
		status = backend.list(exchange->name, add_related_file, listing);
	}
	if (status == BACKEND_OK && !listing->is_too_long)
		format_listing(listing);
	free(listing->files);
	listing->files = NULL;
	return status;
}

static enum backend_status
fill_listing(struct exchange *exchange)
{
	struct listing *listing = exchange->state;

	memcpy(exchange->data, listing->text + listing->sent, exchange->len);
	listing->sent += exchange->len;
	return BACKEND_OK;
}

static void
on_listed(struct exchange *exchange)
{
	const struct listing *listing = exchange->state;

	exchange->state_bytes = listing->len;
	if (exchange->status != BACKEND_OK)
		exchange_reply(exchange, 502, "cannot list the history in %s", backend.location);
	else if (listing->is_too_long)
		exchange_reply(exchange, 413, "more than %d files match; search a shorter period", HISTORY_LISTED_MAX);
	else
		exchange_send(exchange, "text/plain", listing->len, fill_listing);
}

/* directory is "" or "SEGMENT/". */
static void
get_listing(struct exchange *exchange, const char *directory)
{
	struct listing *listing = exchange->state = xcalloc(1, sizeof *listing);
	const bool has_last_day = http_query(exchange->request, "last_day") != NULL;
	uint64_t first_day, last_day;

	exchange->release = free_listing;
	if (!log_query_number(exchange->request, "first_day", &first_day) || first_day > INT32_MAX ||
	    !log_query_number(exchange->request, "last_day", &last_day) || last_day > INT32_MAX) {
		exchange_reply(exchange, 400, "the parameters first_day and last_day must be numbers of days");
		return;
	}
	listing->has_period = first_day > 0 || has_last_day;
	listing->first_day = (int64_t)first_day;
	listing->last_day = has_last_day ? (int64_t)last_day : INT32_MAX;
	listing->name_offset = strlen(exchange->name) - strlen(directory);
	exchange_run(exchange, list_files, on_listed);
}

/* ---- files ---- */

struct file_range {
	uint64_t offset, size;
};

/* A range beyond the end of the file is the client's mistake, and must not count as a failure of the backend. */
static enum backend_status
fill_range(struct exchange *exchange)
{
	struct file_range *range = exchange->state;
	const enum backend_status status = backend.read(exchange->name, range->offset, exchange->data, exchange->len);
	struct object_info info;

	range->offset += exchange->len;
	if (status != BACKEND_FAILED || backend_throttled)
		return status;
	char *why = xstrdup(backend_error());
	const bool is_shorter = backend.stat(exchange->name, &info) == BACKEND_OK && info.size < range->offset;

	backend_fail(status, "%s", why);
	free(why);
	return is_shorter ? BACKEND_MISSING : status;
}

static void
get_range(struct exchange *exchange)
{
	struct file_range *range = exchange->state = xcalloc(1, sizeof *range);
	const bool has_numbers = log_query_number(exchange->request, "offset", &range->offset) &&
	    log_query_number(exchange->request, "size", &range->size);

	if (!has_numbers || range->offset > INT64_MAX / 2 || range->size == 0 || range->size > HISTORY_RANGE_MAX)
		exchange_reply(exchange, 400, "expected the parameters offset, and size from 1 to %d",
		    HISTORY_RANGE_MAX);
	else
		exchange_send(exchange, "application/octet-stream", range->size, fill_range);
}

/* ---- GET /history/ ---- */

static bool
is_directory(const char *name)
{
	const size_t digits = strspn(name, "0123456789");

	return !*name || (digits > 0 && digits <= strlen("4294967295") && strcmp(name + digits, "/") == 0);
}

void
history_get(struct exchange *exchange, const char *path)
{
	const char *queue = exchange->grant.queue;
	struct history_file file;

	if (!has_prefix(path, queue) || path[strlen(queue)] != '/') {
		exchange_reply(exchange, 403, "this token is valid only for queue %s", queue);
		return;
	}
	if (exchange->grant.right == STORE_OUTPUT) {
		exchange_reply(exchange, 403, "the token of a worker cannot read the history");
		return;
	}
	const char *name = path + strlen(queue) + 1;

	if (!is_directory(name) && !history_parse_name(name, &file)) {
		exchange_reply(exchange, 400, USAGE);
		return;
	}
	snprintf(exchange->name, sizeof exchange->name, "%s/" HISTORY_DIRECTORY "%s", exchange->grant.space, name);
	if (is_directory(name))
		get_listing(exchange, name);
	else
		get_range(exchange);
}
