/* SPDX-License-Identifier: Apache-2.0 */
/*
 * selector.c: turns ids and selection options into a request.
 */
#include "config.h"

#include "cli/common/selector.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/last_id.h"
#include "base/timestamp.h"
#include "cli/common/line_reader.h"
#include "cli/common/task_view.h"
#include "core/util/alloc.h"

#define ID_LINE_MAX 256
/* The lengths of a token, or of a prefix of one that can stand for an id. */
#define TOKEN_LEAST 4
#define TOKEN_MOST 20
#define TOKEN_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789"

struct choice choice;

bool
selector_has_filter(void)
{
	return choice.queue || choice.name || choice.states || choice.worker || choice.user || choice.since ||
	    choice.until || choice.schedule || choice.error;
}

static int
add_time(json_t *request, const char *option, const char *text)
{
	int64_t wall_ms = 0;
	const char *problem =
	    text && strcmp(text, "0") != 0 ? timestamp_parse(text, settings.utc, cli_wall(), &wall_ms) : NULL;

	if (problem)
		return cli_usage("option '--%s': '%s': %s", option, text, problem);
	/* A time before 1970 must not turn into "no bound". */
	if (text)
		put_time(request, option, wall_ms > 0 ? wall_ms : 1);
	return EXIT_OK;
}

/*
 * Accepts "QUEUE.SEGMENT.TOKEN" and "TOKEN", whose token may be incomplete, and optionally the name of an inbox znode.
 */
static bool
is_plausible_id(const char *text, bool inbox)
{
	const size_t len = strlen(text), queue_len = strspn(text, TOKEN_CHARACTERS "_-");

	if (!strchr(text, '.') && inbox)
		return len > 0 && len <= 2 * ZKQ_ID_SIZE && !strchr(text, '/');
	if (!strchr(text, '.'))
		return len >= TOKEN_LEAST && len <= TOKEN_MOST && strspn(text, TOKEN_CHARACTERS "_") == len;
	const char *segment = text + queue_len + 1;
	const size_t digits = strspn(segment, "0123456789");
	if (queue_len == 0 || text[queue_len] != '.' || digits == 0 || segment[digits] != '.' || len >= ZKQ_ID_SIZE)
		return false;
	if ((segment[0] == '0' && digits > 1) || strtoull(segment, NULL, 10) > UINT32_MAX)
		return false;
	const char *token = segment + digits + 1;
	return *token && token[strspn(token, TOKEN_CHARACTERS "_-")] == '\0';
}

/* Returns whether the id is "last", perhaps with members in brackets. */
static bool
is_last(const char *text)
{
	return strcmp(text, "last") == 0 || strncmp(text, "last[", strlen("last[")) == 0;
}

static int
reject_id(const char *text)
{
	if (is_last(text))
		return cli_fail(EXIT_NO, "NotFound", NULL, true,
		    "last: this terminal or script has submitted nothing to %s with root %s: give an id or a name", settings.zk,
		    settings.root);
	if (strncmp(text, "t-", 2) == 0 && !strchr(text, '.'))
		return cli_fail(EXIT_DATA, "Invalid", NULL, false,
		    "invalid task id: '%s' is the name of an inbox znode; 'zkq show' prints the id of its task", text);
	return cli_fail(EXIT_DATA, "Invalid", NULL, false,
	    "invalid task id: '%s' (ids look like default.4.k3v9q7xa2m4t)%s", text, cli_name_hint(text));
}

/* Appends the id. Returns whether it can name a task. */
static bool
add_id(json_t *ids, const char *text)
{
	/*
	 * Commands that only show tasks also accept the znode name of a task that is still in an inbox, and has no id
	 * yet.
	 */
	const bool inbox = cli_only_reads() && cli_error_exit_code(EXIT_NO) == EXIT_NO && !choice.no_inbox_names;
	char last[ZKQ_ID_SIZE];
	char *stem = xasprintf("%.*s", (int)strcspn(text, "["), text);
	const char *members = text + strlen(stem);
	const bool found = is_last(text) && last_id_read(settings.zk, settings.root, last, sizeof last);
	const bool plausible = is_last(text) ? found : is_plausible_id(stem, inbox && !*members);
	char *id = xasprintf("%s%s", found ? last : stem, members);

	add_string(ids, id);
	free(id);
	free(stem);
	return plausible;
}

static int
read_ids(json_t *ids, bool *plausible)
{
	char text[ID_LINE_MAX];
	struct line_input line = { .in = stdin, .name = "standard input", .text = text, .size = sizeof text };
	const size_t before = json_array_size(ids);
	int code = EXIT_OK;

	if (feof(stdin))
		return EXIT_OK; /* "-" was given twice */
	while (code == EXIT_OK && line_reader_next(&line, &code) > 0) {
		text[strcspn(text, " \t")] = '\0';
		if (*text)
			*plausible |= add_id(ids, text);
	}
	/* The exit status of a pipeline would otherwise hide that the command before this one has failed. */
	if (code == EXIT_OK && json_array_size(ids) == before)
		return cli_fail(EXIT_NO, "NotFound", NULL, true,
		    "standard input contains no task id; check the command or file that provides the ids");
	return code;
}

/*
 * Adds the operands to the request as "ids". Fails if none of them looks like an id. If at least one does, the
 * malformed ones are passed on too, and are later reported as unknown tasks.
 */
static int
add_ids(json_t *request, char **operands)
{
	json_t *ids = put_value(request, "ids", json_array());
	bool plausible = false;
	int code = EXIT_OK;

	for (; code == EXIT_OK && *operands; operands++)
		if (strcmp(*operands, "-") == 0)
			code = read_ids(ids, &plausible);
		else
			plausible |= add_id(ids, *operands);
	return code == EXIT_OK && !plausible ? reject_id(json_string_value(json_array_get(ids, 0))) : code;
}

/* --state may narrow --failed, but must not select tasks that have not failed. */
static int
check_failed_states(const json_t *states)
{
	for (size_t i = 0; choice.failed && i < json_array_size(states); i++) {
		const char *state = json_string_value(json_array_get(states, i));
		char item[32];

		snprintf(item, sizeof item, ",%s,", state);
		if (!strcasestr("," FAILED_STATES ",", item))
			return cli_usage("--failed excludes the state '%s': use --state alone", state);
	}
	return EXIT_OK;
}

int
selector_request(char **operands, json_t *request)
{
	put_string(request, "queue", choice.queue);
	put_string(request, "name", choice.name);
	put_string(request, "worker", choice.worker);
	put_string(request, "submitter", choice.user);
	put_string(request, "schedule", choice.schedule);
	put_string(request, "error", choice.error);
	if (choice.members)
		put_bool(request, "members", true);
	if (choice.states) {
		json_t *states = put_value(request, "states", json_array());
		char *copy = xstrdup(choice.states);

		for (char *rest = copy; rest;)
			add_string(states, strsep(&rest, ","));
		free(copy);
	}
	int code = check_failed_states(json_object_get(request, "states"));
	if (code == EXIT_OK)
		code = add_time(request, "since", choice.since);
	if (code == EXIT_OK)
		code = add_time(request, "until", choice.until);
	return code == EXIT_OK && operands && operands[0] ? add_ids(request, operands) : code;
}

int
selector_missing(void)
{
	return cli_usage("an id is missing ('-' reads ids from standard input); or choose tasks with -Q, --name or -s");
}

struct spool {
	struct spill spill;
	int64_t *count;
};

static void
spool_item(void *context, json_t *item)
{
	struct spool *spool = context;

	json_dumpf(item, spill_file(&spool->spill), JSON_COMPACT);
	++*spool->count;
}

int
selector_each(const char *method, json_t *request, int (*each)(const json_t *item), int64_t *count)
{
	struct spool spool = { .count = count };
	json_t *reply;

	*count = 0;
	int code = cli_try(method, request, spool_item, &spool, &reply) == ZKQ_OK ? EXIT_OK : cli_report(reply);
	FILE *items = code == EXIT_OK && *count ? spill_rewind(&spool.spill) : NULL;

	for (int64_t i = 0; items && i < *count; i++) {
		json_t *item = json_loadf(items, JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, NULL);
		const int own_code = item ? each(item) : cli_fail_file(EXIT_IO, "read", "a temporary file");

		code = code ? code : own_code;
		if (!item)
			break;
		json_decref(item);
	}
	spill_free(&spool.spill);
	return code;
}

bool
selector_report_unreadable(const json_t *reply)
{
	json_t *parts = json_object_get(reply, "unreadable");
	const char *queue;
	const json_t *part;

	json_object_foreach (parts, queue, part)
		cli_message("queue %s: not allowed to read %s, so the output may be incomplete; see 'zkq admin fsck'",
		    queue, json_string_value(part));
	return json_object_size(parts) > 0;
}

int
selector_report_item(const json_t *item)
{
	const json_t *error = json_object_get(item, "error");
	const char *id = TASK_ID(item);

	cli_message("%s: %s%s", id, get_string(error, "message"),
	    has_string(error, "message", CLI_NO_TASK) ? cli_name_hint(id) : "");
	return cli_exit_code(error);
}
