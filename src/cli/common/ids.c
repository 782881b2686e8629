/* SPDX-License-Identifier: Apache-2.0 */
/* Ids as they are given: whole, their beginnings, "last", names in an inbox. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/last_id.h"
#include "base/memory.h"
#include "cli/common/cli.h"
#include "cli/common/line_reader.h"
#include "cli/common/task_info.h"

#define CHUNK 250       /* ids asked for at once */
#define LINE_MAX_ID 256 /* a line with an id */
#define TOKEN_LEAST 4   /* a beginning of less is no name for a task */
#define TOKEN_WHOLE 12  /* of a single task; that of a batch is longer */
#define TOKEN_MOST 16
#define SHOWN_MAX 5 /* candidates that a message names */

void
cli_ids_add(struct ids *ids, const char *id)
{
	if (ids->count == 0 || (ids->count >= 64 && (ids->count & (ids->count - 1)) == 0))
		ids->items = memory_resize(ids->items, ids->count ? (size_t)ids->count * 2 : 64, sizeof *ids->items);
	ids->items[ids->count++] = memory_string(id);
}

/* A segment's number: 32 bits, without leading zeros. */
static bool
looks_like_segment(const char *text, size_t len)
{
	char digits[12];

	if (len == 0 || len > 10 || strspn(text, "0123456789") != len || (text[0] == '0' && len > 1))
		return false;
	snprintf(digits, sizeof digits, "%.*s", (int)len, text);
	return strtoull(digits, NULL, 10) <= UINT32_MAX;
}

/* "<queue>.<segment>.<token>": exactly two dots, nothing empty, nothing that no id has. */
static bool
looks_like_id(const char *text)
{
	const char *dot = strchr(text, '.');
	int dots = 0, len = 0;

	if (!dot || !looks_like_segment(dot + 1, strcspn(dot + 1, ".")))
		return false;
	for (const char *p = text; *p; p++) {
		if (*p == '.') {
			if (len == 0)
				return false;
			dots++;
			len = 0;
			continue;
		}
		if (!strchr("abcdefghijklmnopqrstuvwxyz0123456789_-", *p))
			return false;
		len++;
	}
	return dots == 2 && len > 0 && strlen(text) < ZKQ_ID_SIZE;
}

static bool
looks_like_name(const char *text)
{
	return *text && *text != '.' && strlen(text) <= ZKQ_ID_SIZE * 2 && !strchr(text, '/');
}

/* The beginning of a token, or all of it. */
static bool
looks_like_token(const char *text)
{
	size_t len = strlen(text);

	return len >= TOKEN_LEAST && len <= TOKEN_MOST && strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789") == len;
}

static bool
looks_valid(const char *text, bool inbox)
{
	return looks_like_id(text) || looks_like_token(text) || (inbox && !strchr(text, '.') && looks_like_name(text));
}

static int
use_last_id(struct ids *ids)
{
	char id[ZKQ_ID_SIZE];

	if (!last_id_read(settings.zk, settings.root, id, sizeof id))
		return cli_fail(EXIT_NO, "NotFound", NULL, true,
		    "last: this user has submitted nothing to %s with root %s from this host: give the "
		    "id",
		    settings.zk, settings.root);
	cli_ids_add(ids, id);
	return 0;
}

int
cli_ids_take(struct ids *ids, const char *text, bool inbox)
{
	if (strcmp(text, "last") == 0)
		return use_last_id(ids);
	if (looks_valid(text, inbox)) {
		cli_ids_add(ids, text);
		return 0;
	}
	if (!inbox && strncmp(text, "t-", 2) == 0 && !strchr(text, '.'))
		return cli_fail(EXIT_DATA, "Invalid", NULL, false,
		    "no task id: '%s' is a name in an inbox: zkq show tells the id that "
		    "its task got",
		    text);
	return cli_fail(EXIT_DATA, "Invalid", NULL, false, "no task id: '%s' (ids look like default.4.k3v9q7xa2m4t)%s",
	    text, cli_name_hint(text));
}

/* Texts as they are, to be looked at together. */
static int
read_ids(struct ids *ids)
{
	char text[LINE_MAX_ID];
	struct line_input line = { .in = stdin, .name = "standard input", .text = text, .size = sizeof text };
	const int before = ids->count;
	int code = 0;

	while (code == 0 && line_reader_next(&line, &code) > 0) {
		text[strcspn(text, " \t")] = '\0';
		if (*text)
			cli_ids_add(ids, text);
	}
	/* The exit status of a pipeline would otherwise hide that the command before this one has failed. */
	if (code == 0 && ids->count == before && !ids->stream)
		code = cli_fail(EXIT_NO, "NotFound", NULL, true,
		    "standard input contains no task id; check the command or file that provides the ids");
	ids->stream = true;
	return code;
}

/*
 * What can be no id stays among others, made harmless: they have their turn, and the command says that there is no such
 * task.
 */
static void
add_sanitized(struct ids *ids, const char *text)
{
	size_t size = 4 * strlen(text) + 1;
	char *harmless = memory_new(size);

	terminal_safe(text, strlen(text), harmless, size);
	cli_ids_add(ids, harmless);
	free(harmless);
}

static int
add_all(struct ids *ids, const struct ids *texts)
{
	char last[ZKQ_ID_SIZE];
	int good = 0;

	for (int i = 0; i < texts->count; i++) {
		const char *text = texts->items[i];
		bool is_last = strcmp(text, "last") == 0;
		bool is_good = is_last ? last_id_read(settings.zk, settings.root, last, sizeof last)
				       : looks_valid(text, ids->inbox);

		good += is_good;
		if (is_good)
			cli_ids_add(ids, is_last ? last : text);
		else
			add_sanitized(ids, text);
	}
	return good ? 0 : cli_ids_take(ids, texts->items[0], ids->inbox);
}

int
cli_ids(char **operands, bool inbox, struct ids *ids)
{
	struct ids texts = { 0 };
	int code = 0;

	memset(ids, 0, sizeof *ids);
	ids->inbox = inbox;
	ids->given = operands[0] != NULL;
	if (!operands[0])
		return cli_usage("an id is missing ('-' reads ids from standard input)");
	for (; code == 0 && *operands; operands++)
		if (strcmp(*operands, "-") == 0)
			code = read_ids(&texts);
		else
			cli_ids_add(&texts, *operands);
	ids->stream = texts.stream;
	if (code == 0)
		code = add_all(ids, &texts);
	cli_ids_free(&texts);
	if (code)
		cli_ids_free(ids);
	return code;
}

void
cli_ids_free(struct ids *ids)
{
	for (int i = 0; i < ids->count; i++)
		free(ids->items[i]);
	free(ids->items);
	memset(ids, 0, sizeof *ids);
}

/* ---- beginnings ---- */

struct id_matches {
	char ids[SHOWN_MAX][ZKQ_ID_SIZE];
	int count;
};

static void
on_match(void *context, const char *id, int ended)
{
	struct id_matches *found = context;

	if (found->count < SHOWN_MAX)
		snprintf(found->ids[found->count++], ZKQ_ID_SIZE, "%s", id);
}

/*
 * Whether what is given may be the beginning of an id only. A token of a batch has an x and a number behind the twelve.
 */
static bool
is_id_prefix(const char *text)
{
	const char *dot = strrchr(text, '.');
	size_t len = dot ? strlen(dot + 1) : 0;

	return dot ? len < TOKEN_WHOLE || (len == TOKEN_WHOLE + 1 && dot[len] == 'x') : looks_like_token(text);
}

int
cli_id_error(const char *id, int error)
{
	return error == ZKQ_EINVAL && (!looks_like_id(id) || is_id_prefix(id)) ? ZKQ_ENOENT : error;
}

static int
report_ambiguous(const char *text, const struct id_matches *found, int total)
{
	char names[SHOWN_MAX * (ZKQ_ID_SIZE + 2)] = "";

	for (int i = 0; i < found->count; i++)
		snprintf(names + strlen(names), sizeof names - strlen(names), "%s%s", i ? ", " : "", found->ids[i]);
	return cli_fail(EXIT_DATA, "Ambiguous", text, false, "%s: %d ids begin like this: %s%s; type more of it", text,
	    total, names, total > found->count ? " ..." : "");
}

/* What no id begins with stays: it is the name of an inbox task, or the command says that there is no such task. */
static int
resolve_prefixes(struct zkq *handle, struct ids *ids, int index)
{
	char *text = ids->items[index];
	struct id_matches found = { .count = 0 };
	int total;

	int error = zkq_find_sync(handle, text, cli_left(), on_match, &found, &total);
	if (error != ZKQ_OK && error != ZKQ_EINVAL)
		return cli_fail_error(error, NULL, NULL);
	if (total > 1)
		return report_ambiguous(text, &found, total);
	if (total == 0 && ids->whole == IDS_MUST_BE)
		return cli_fail(EXIT_NO, "NotFound", text, true, "%s: " CLI_NO_TASK "%s", text, cli_name_hint(text));
	if (total == 0 && ids->whole == IDS_MAY_BE_GONE && cli_id_is_complete(text) && !settings.quiet)
		cli_message("%s: " CLI_NO_TASK "; it counts as ended", text);
	if (total == 1) {
		free(text);
		ids->items[index] = memory_string(found.ids[0]);
	}
	return 0;
}

/* ---- batches ---- */

struct batch_expansion {
	struct ids ids;
	char **given;
	int at; /* those before it have their place in ids */
};

static void
add_given(struct batch_expansion *whole, int end)
{
	while (whole->at < end)
		cli_ids_add(&whole->ids, whole->given[whole->at++]);
}

/* The id of a batch gives way to those of its tasks. */
static void
on_member(void *context, int index, const char *id)
{
	struct batch_expansion *whole = context;

	add_given(whole, index);
	whole->at = index + 1;
	cli_ids_add(&whole->ids, id);
}

static int
expand_batches(struct zkq *handle, struct ids *ids)
{
	struct batch_expansion whole = { .given = ids->items };
	int error = ids->count
	    ? zkq_batches_sync(handle, (const char *const *)ids->items, ids->count, cli_left(), on_member, &whole)
	    : ZKQ_OK;

	if (error == ZKQ_OK && whole.at) {
		add_given(&whole, ids->count);
		for (int i = 0; i < ids->count; i++)
			free(ids->items[i]);
		free(ids->items);
		ids->items = whole.ids.items;
		ids->count = whole.ids.count;
		return 0;
	}
	cli_ids_free(&whole.ids);
	return error == ZKQ_OK ? 0 : cli_fail_error(error, NULL, NULL);
}

int
cli_find_ids(struct zkq *handle, struct ids *ids)
{
	int code = 0;

	for (int i = 0; code == 0 && i < ids->count; i++)
		if (ids->whole || is_id_prefix(ids->items[i]))
			code = resolve_prefixes(handle, ids, i);
	return code ? code : expand_batches(handle, ids);
}

bool
cli_id_is_complete(const char *id)
{
	return strchr(id, '.') && looks_like_id(id) && !is_id_prefix(id);
}

int
cli_open_ids(struct zkq **handle, struct ids *ids)
{
	int code = cli_open(handle, true);

	if (code == 0)
		code = cli_find_ids(*handle, ids);
	if (code && *handle) {
		zkq_close(*handle);
		*handle = NULL;
	}
	if (code)
		cli_ids_free(ids);
	return code;
}

/* ---- what is said of each ---- */

static struct {
	const struct id_query *about;
	struct ids ids;
	int first, code; /* first: of those that are asked for now */
	bool printed;
	struct jsonout json;
} asked;

void
cli_answered(int index, int error, const void *answer)
{
	const char *id = asked.ids.items[asked.first + index];

	error = cli_id_error(id, error);
	if (settings.json) {
		jsonout_object(&asked.json, NULL);
		if (error == ZKQ_OK)
			asked.about->json(&asked.json, answer);
		else
			task_info_json_error(&asked.json, id, error);
		jsonout_end(&asked.json);
	} else if (error == ZKQ_OK) {
		asked.about->text(answer, !asked.printed);
		asked.printed = true;
	}
	if (error == ZKQ_OK)
		return;
	asked.code = asked.code ? asked.code : cli_error_exit(error);
	cli_message_id(id, error);
}

int
cli_query(const struct id_query *about, char **operands)
{
	struct zkq *handle;
	int code = cli_ids(operands, true, &asked.ids), error = ZKQ_OK;

	if (code == 0)
		code = cli_open_ids(&handle, &asked.ids);
	if (code)
		return code;
	asked.about = about;
	if (settings.json)
		task_info_json_begin(&asked.json, about->schema);
	for (; asked.first < asked.ids.count && error == ZKQ_OK; asked.first += CHUNK) {
		int left = asked.ids.count - asked.first;

		error =
		    about->ask(handle, (const char *const *)asked.ids.items + asked.first, left < CHUNK ? left : CHUNK);
	}
	if (settings.json) {
		jsonout_end(&asked.json);
		task_info_json_finish(&asked.json, error == ZKQ_OK);
	}
	code = error == ZKQ_OK ? asked.code : cli_fail_error(error, NULL, NULL);
	zkq_close(handle);
	cli_ids_free(&asked.ids);
	return code;
}
