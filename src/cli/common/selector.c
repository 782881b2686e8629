/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "cli/common/selector.h"

#include <fnmatch.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/exit_codes.h"
#include "base/timestamp.h"
#include "core/util/alloc.h"

#define CHUNK 1000 /* ids asked for at once */

struct choice choice;

bool
selector_has_filter(void)
{
	return choice.queue || choice.name || choice.states || choice.worker || choice.user || choice.since ||
	    choice.until;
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

static int
add_ids(json_t *request, char **operands)
{
	struct ids ids;
	const int code = cli_ids(operands, cli_only_reads() && cli_own(EXIT_NO) == EXIT_NO, &ids);
	json_t *array = put_value(request, "ids", json_array());

	for (int i = 0; i < ids.count; i++)
		add_string(array, ids.items[i]);
	cli_ids_free(&ids);
	return code;
}

int
selector_request(char **operands, json_t *request)
{
	put_string(request, "queue", choice.queue);
	put_string(request, "name", choice.name);
	put_string(request, "worker", choice.worker);
	put_string(request, "submitter", choice.user);
	if (choice.states) {
		json_t *states = put_value(request, "states", json_array());
		char *copy = xstrdup(choice.states);

		for (char *rest = copy; rest;)
			add_string(states, strsep(&rest, ","));
		free(copy);
	}
	int code = add_time(request, "since", choice.since);
	if (code == EXIT_OK)
		code = add_time(request, "until", choice.until);
	return code == EXIT_OK && operands && operands[0] ? add_ids(request, operands) : code;
}

int
selector_missing(void)
{
	return cli_usage("an id is missing ('-' reads ids from standard input); or choose tasks with -Q, --name or -s");
}

int
selector_report_item(const json_t *item)
{
	const json_t *error = json_object_get(item, "error");
	const char *id = get_string(item, "id");

	if (has_string(error, "code", "NotFound"))
		cli_message("%s: " CLI_NO_TASK "%s", id, cli_name_hint(id));
	else
		cli_message("%s: %s", id, get_string(error, "message"));
	return cli_exit_code(error);
}

const char *const choice_live[] = { "waiting", "held", "blocked", "delayed", "running", "stopping", NULL };
const char *const choice_waiting[] = { "waiting", "held", "blocked", "delayed", NULL };
static const char *const ended[] = { "done", "failed", "timeout", "cancelled", "expired", "skipped", "lost", "dead",
	"discarded", NULL };

/* Whether word is in the list "a,b,c", in any case; the letters of tables (R, W ...) are not taken: they collide. */
static bool
selector_listed(const char *list, const char *word)
{
	size_t len = strlen(word);

	for (const char *p = list; *p;) {
		size_t n = strcspn(p, ",");

		if (n == len && strncasecmp(p, word, n) == 0)
			return true;
		p += n + (p[n] == ',');
	}
	return false;
}

static bool
is_listed(const char *list, const char *const *words)
{
	for (; *words; words++)
		if (selector_listed(list, *words))
			return true;
	return false;
}

bool
selector_names(const char *const *states)
{
	return choice.states && is_listed(choice.states, states);
}

/* What other schedulers call these states. */
static const struct {
	const char *names, *states;
} aliases[] = {
	{ "pending,queued", "waiting,held,blocked,delayed" },
	{ "completed,succeeded", "done" },
	{ "canceled", "cancelled" },
};

/* Returns the comma-separated states that one word of --state stands for, or NULL. */
static const char *
resolve_state(const char *word)
{
	for (size_t i = 0; i < sizeof aliases / sizeof *aliases; i++)
		if (selector_listed(aliases[i].names, word))
			return aliases[i].states;
	return is_listed(word, choice_live) || is_listed(word, ended) ? word : NULL;
}

/* Appends those of the states that are in wanted and not yet in text. */
static void
add_states(char text[SELECTOR_TEXT], const char *wanted, const char *const *states)
{
	for (; *states; states++)
		if (selector_listed(wanted, *states) && !selector_listed(text, *states))
			snprintf(text + strlen(text), SELECTOR_TEXT - strlen(text), "%s%s", *text ? "," : "", *states);
}

int
selector_check(void)
{
	static char canonical[SELECTOR_TEXT];
	char word[64], states[SELECTOR_TEXT] = "";

	for (const char *p = choice.states; p; p = *p ? p + 1 : NULL) {
		size_t n = strcspn(p, ",");

		snprintf(word, sizeof word, "%.*s", (int)(n < sizeof word ? n : sizeof word - 1), p);
		const char *wanted = resolve_state(word);
		if (!wanted)
			return cli_usage("option '--state': '%s': must be waiting, held, blocked, delayed, running, "
					 "stopping, done, failed, timeout, cancelled, expired, skipped, lost, dead or "
					 "discarded",
			    word);
		add_states(states, wanted, choice_live);
		add_states(states, wanted, ended);
		p += n;
	}
	if (choice.states)
		choice.states = strcpy(canonical, states);
	return cli_check_queue(choice.queue);
}

void
selector_fill(struct zkq_list_options *options, char text[SELECTOR_TEXT], const char *words[SELECTOR_STATES + 1])
{
	char *rest = text;
	int count = 0;

	options->queue = choice.queue;
	options->name = choice.name;
	if (!choice.states)
		return;
	snprintf(text, SELECTOR_TEXT, "%s", choice.states);
	while (rest && count < SELECTOR_STATES)
		words[count++] = strsep(&rest, ",");
	words[count] = NULL;
	options->states = words;
	options->ended = !is_listed(choice.states, ended) ? 0 : is_listed(choice.states, choice_live) ? 1 : 2;
}

static bool
matches_user(const struct zkq_info *info)
{
	size_t len;

	if (!choice.user)
		return true;
	/* The value includes its quotes. */
	const char *by = info->task_json ? jsontext_member(info->task_json, strlen(info->task_json), "by", &len) : NULL;
	const size_t wanted = strlen(choice.user);
	return by && len >= wanted + 2 && memcmp(by + 1, choice.user, wanted) == 0 &&
	    (len == wanted + 2 || by[wanted + 1] == '@');
}

bool
selector_matches(const struct zkq_info *info)
{
	if (choice.states && !(info->state && selector_listed(choice.states, info->state)))
		return false;
	if (choice.name && fnmatch(choice.name, info->name ? info->name : "", 0) != 0)
		return false;
	return matches_user(info) && (!choice.queue || strcmp(info->queue, choice.queue) == 0);
}

/* ---- those that are named ---- */

static bool left_out[CHUNK];

/* What is unknown stays: the command says so. */
static void
on_named(void *context, int index, int error, const struct zkq_info *info)
{
	left_out[index] = error == ZKQ_OK && !selector_matches(info);
}

static int
exclude(struct zkq *handle, struct ids *ids)
{
	int kept = 0, error = ZKQ_OK;

	for (int first = 0; first < ids->count && error == ZKQ_OK; first += CHUNK) {
		int count = ids->count - first < CHUNK ? ids->count - first : CHUNK;

		memset(left_out, 0, sizeof left_out);
		cli_restart(); /* each chunk has its time */
		error =
		    zkq_get_sync(handle, (const char *const *)ids->items + first, count, cli_left(), on_named, NULL);
		for (int i = 0; i < count; i++) {
			char *id = ids->items[first + i];

			ids->items[first + i] = NULL;
			if (left_out[i])
				free(id);
			else
				ids->items[kept++] = id;
		}
	}
	ids->count = error == ZKQ_OK ? kept : ids->count;
	return error;
}

/* ---- those that are not ---- */

static int running;

int
selector_running(void)
{
	return running;
}

struct selection {
	struct ids *ids;
	void *live; /* tsearch(3) tree of the ids of live tasks, which are borrowed from ids */
};

static int
compare_ids(const void *a, const void *b)
{
	return strcmp(a, b);
}

static void
keep_id(void *id)
{
}

/* Live tasks are listed before results, so a task that ends in between is reported twice. */
static void
on_task(void *context, int index, int error, const struct zkq_info *info)
{
	struct selection *selection = context;
	struct ids *ids = selection->ids;

	if (error != ZKQ_OK || !matches_user(info) || (choice.skip_retried && info->retried_as) ||
	    tfind(info->id, &selection->live, compare_ids))
		return;
	cli_ids_add(ids, info->id);
	running += !info->ended && info->worker;
	if (!info->ended)
		tsearch(ids->items[ids->count - 1], &selection->live, compare_ids);
}

static int
list_tasks(struct zkq *handle, const struct zkq_list_options *usual, struct ids *ids)
{
	struct zkq_list_options options = *usual;
	const char *words[SELECTOR_STATES + 1];
	char text[SELECTOR_TEXT];
	struct selection selection = { .ids = ids };

	options.size = sizeof options;
	options.brief = !choice.user;
	options.failed = usual->failed && !choice.states;
	selector_fill(&options, text, words);
	int error = zkq_list_sync(handle, &options, cli_left(), on_task, &selection, NULL);
	tdestroy(selection.live, keep_id);
	return error;
}

int
selector_fail(struct zkq *handle, int error)
{
	if (error == ZKQ_ENOQUEUE && choice.queue)
		return cli_fail_queue(handle, EXIT_DATA, choice.queue);
	return cli_fail_error(error, NULL, NULL);
}

int
selector_open(char **operands, const struct zkq_list_options *usual, struct zkq **handle, struct ids *ids)
{
	bool chosen = choice.queue || choice.name || choice.states || choice.user || !operands;
	int code = selector_check();

	memset(ids, 0, sizeof *ids);
	if (code == 0 && !chosen && !operands[0])
		code = cli_usage(
		    "an id is missing ('-' reads ids from standard input); or choose tasks with -Q, --name or -s");
	else if (code == 0 && operands && operands[0])
		code = cli_ids(operands, false, ids);
	if (code == 0)
		code = cli_open_ids(handle, ids);
	if (code || !chosen)
		return code;
	int error = ids->given ? exclude(*handle, ids) : list_tasks(*handle, usual, ids);
	cli_restart(); /* the time is for what is done with them */
	if (error == ZKQ_OK && ids->count)
		return 0;
	if (error == ZKQ_OK && !choice.name && (!operands || choice.may_be_empty)) {
		if (!settings.quiet)
			cli_message("no task matches");
		return 0;
	}
	code = error == ZKQ_OK ? cli_fail(EXIT_NO, "NotFound", NULL, true, "no task matches")
			       : selector_fail(*handle, error);
	zkq_close(*handle);
	*handle = NULL;
	cli_ids_free(ids);
	return code;
}
