/* SPDX-License-Identifier: Apache-2.0 */
/* zkq status: lists tasks, and says who leads and how many workers there are. */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/output.h"
#include "cli/common/listing.h"
#include "cli/common/selector.h"
#include "cli/common/task_info.h"
#include "cli/cron/cron.h"

#define CHUNK 1000               /* ids asked for at once */
#define FAILED_WITHIN_MS 3600000 /* failures that are shown beside the active tasks: so long ago, */
#define FAILED_SHOWN 10          /* so many, */
#define FAILED_LOOKED 5000 /* among so many of the newest results: each is a read; looked for elsewhere: --failed */
#define SCHEDULES_READ 200 /* more are only counted: each is two reads */
#define LINES_LEFT 7       /* of a terminal that is redrawn: header, summary, hints */

static const char *worker, *since;
static bool ended, only_failed;
static int limit;
static int64_t since_ms, watch_ms; /* since_ms: of the wall clock, 0 = any time */

static const struct option_row options[] = {
	SELECTOR_ROWS,
	{ .letter = 'W',
	    .name = "worker",
	    .argument = "NAME",
	    .kind = OPTION_TEXT,
	    .into = &worker,
	    .once = true,
	    .help = "tasks that this worker has or had" },
	{ .letter = 'a',
	    .name = "all",
	    .kind = OPTION_FLAG,
	    .into = &ended,
	    .help = "also ended tasks, as long as results are kept" },
	{ .name = "failed",
	    .kind = OPTION_FLAG,
	    .into = &only_failed,
	    .help = "failed tasks: not DONE, CANCELLED, SKIPPED\nor DISCARDED" },
	{ .name = "since",
	    .argument = "TIME",
	    .kind = OPTION_TEXT,
	    .into = &since,
	    .once = true,
	    .help = "also ended since: 1h, yesterday, 08:30, 2026-11-20" },
	{ .letter = 'n',
	    .name = "limit",
	    .argument = "N",
	    .kind = OPTION_NUMBER,
	    .into = &limit,
	    .preset = "50",
	    .max = 100000000,
	    .help = "at most N tasks; 0 = no limit" },
	{ .letter = 'w',
	    .name = "watch",
	    .argument = "TIME",
	    .bare = "2s",
	    .kind = OPTION_TIME,
	    .into = &watch_ms,
	    .min = 100,
	    .max = 86400000,
	    .help = "repeat every TIME (2s)" },
	{ 0 },
};

/* The reply about a task that was named by id, formatted while its data was valid. */
struct named_task {
	int error;
	bool selected;
	char *json;          /* with --json */
	struct task_row row; /* otherwise */
};

static struct {
	struct listing listing;
	int shown, shown_failed, matching;
	struct zkq_list_counts ended;
	char leader[96];
	int dispatchers, workers, draining, lost;
	int64_t waiting, blocked, delayed, held, running, results, dead, inbox;
	struct {
		int count, paused, overdue, read;
		int64_t next_ms; /* 0 = none */
		char next[65];   /* whose time that is */
	} schedules;
	int code;
	struct named_task named[CHUNK]; /* of the ids asked for at once */
	bool named_known;               /* one of the ids is that of a task */
	bool worker_known;
	int left, error; /* of the questions asked at once */
} state;

/* Neither ids nor options that say which tasks: what is active, and what has failed of late. */
static bool
is_unfiltered(void)
{
	return !choice.states && !choice.name && !ended && !only_failed && since_ms == 0;
}

static bool
is_selected(const struct zkq_info *info)
{
	if (!selector_matches(info))
		return false;
	if (worker && !(info->worker && strcmp(info->worker, worker) == 0))
		return false;
	if (only_failed && !task_info_failed(info))
		return false;
	if (since_ms > 0 && info->ended && info->ended_ms < since_ms)
		return false;
	return true;
}

static void
add_row(const struct zkq_info *info)
{
	state.shown++;
	state.shown_failed += task_info_failed(info);
	if (settings.json) {
		jsonout_object(&state.listing.json, NULL);
		task_info_json(&state.listing.json, info);
		jsonout_end(&state.listing.json);
	} else {
		task_info_row(state.listing.table, info);
	}
}

/* ---- named ones ---- */

/* Returns the task as a JSON object, which the caller frees. */
static char *
format_json(const struct zkq_info *info)
{
	struct jsonout json;
	char *text = NULL;
	size_t size = 0;
	FILE *out = open_memstream(&text, &size);

	if (out) {
		jsonout_start(&json, out);
		jsonout_object(&json, NULL);
		task_info_json(&json, info);
		jsonout_end(&json);
	}
	if (!out || fclose(out) != 0)
		exit(cli_fail_error(ZKQ_ENOMEM, NULL, NULL));
	text[size - 1] = '\0'; /* the newline */
	return text;
}

/* Answers come in any order and are shown in that of the ids. */
static void
on_named(void *context, int index, int error, const struct zkq_info *info)
{
	struct named_task *named = &state.named[index];

	named->error = error;
	named->selected = error == ZKQ_OK && is_selected(info);
	if (named->selected && settings.json)
		named->json = format_json(info);
	else if (named->selected)
		task_row_format(&named->row, info);
}

/* Prints the reply and frees it. */
static void
show_named(const char *id, struct named_task *named)
{
	int error = cli_id_error(id, named->error);

	if (error == ZKQ_OK) {
		const bool shown = named->selected && (!options_given("limit") || limit == 0 || state.shown < limit);

		state.named_known = true;
		state.shown += shown;
		if (shown && settings.json)
			jsonout_text(&state.listing.json, NULL, named->json, strlen(named->json));
		task_row_move(&named->row, shown && !settings.json ? state.listing.table : NULL);
		free(named->json);
		named->json = NULL;
		return;
	}
	if (settings.json) {
		jsonout_object(&state.listing.json, NULL);
		task_info_json_error(&state.listing.json, id, error);
		jsonout_end(&state.listing.json);
	}
	state.code = state.code ? state.code : cli_error_exit(error);
	cli_message_id(id, error);
}

static int
list_named(struct zkq *handle, const struct ids *ids)
{
	int error = ZKQ_OK;

	for (int first = 0; first < ids->count && error == ZKQ_OK; first += CHUNK) {
		int count = ids->count - first < CHUNK ? ids->count - first : CHUNK;

		for (int i = 0; i < count; i++)
			state.named[i].error = ZKQ_ECANCELLED;
		cli_restart(); /* each chunk has its time */
		error =
		    zkq_get_sync(handle, (const char *const *)ids->items + first, count, cli_left(), on_named, NULL);
		for (int i = 0; i < count; i++)
			show_named(ids->items[first + i], &state.named[i]);
	}
	return error;
}

/* ---- all ---- */

static void
on_listed(void *context, int index, int error, const struct zkq_info *info)
{
	cli_restart(); /* a long list is no reason to give up */
	if (error == ZKQ_OK && info)
		add_row(info);
}

static void
on_dispatcher(void *context, const struct zkq_dispatcher_info *info)
{
	state.dispatchers++;
	if (info->leads)
		snprintf(state.leader, sizeof state.leader, "%s", info->name ? info->name : "?");
}

static void
on_worker(void *context, const struct zkq_worker_info *info)
{
	if (worker && strcmp(info->name, worker) == 0)
		state.worker_known = true;
	if (strcmp(info->state, "lost") == 0)
		state.lost++;
	else
		state.workers++;
	if (strcmp(info->state, "draining") == 0)
		state.draining++;
}

static void
on_queue(void *context, const struct zkq_queue_info *info)
{
	if (info->unreadable) {
		cli_message("queue %s: you may not read %s, so not all of its tasks may be shown and counted",
		    info->name, info->unreadable);
		state.code = EXIT_NO;
	}
	state.waiting += info->waiting;
	state.blocked += info->blocked;
	state.delayed += info->delayed;
	state.held += info->held;
	state.running += info->running;
	state.results += info->results;
	state.dead += info->dead;
	state.inbox += info->inbox;
}

static void
on_schedule(void *context, const struct zkq_schedule_info *info)
{
	state.schedules.count++;
	state.schedules.read += info->json != NULL;
	state.schedules.paused += info->paused;
	state.schedules.overdue += cron_overdue(info) || (info->wrong && !info->paused);
	if (!info->next_ms || (state.schedules.next_ms && state.schedules.next_ms <= info->next_ms))
		return;
	state.schedules.next_ms = info->next_ms;
	snprintf(state.schedules.next, sizeof state.schedules.next, "%s", info->name);
}

static void
on_part_done(void *context, int error, int total)
{
	state.left--;
	state.error = state.error ? state.error : error;
}

static void
on_list_done(void *context, int error, int total)
{
	state.matching = total;
	on_part_done(context, error, total);
}

/* What the options choose. text and words hold what it points to. */
static struct zkq_list_options
build_filter(char text[SELECTOR_TEXT], const char *words[SELECTOR_STATES + 1], int most)
{
	struct zkq_list_options chosen = { .size = sizeof chosen,
		.worker = worker,
		.limit = most,
		.failed = only_failed,
		.latest = 1,
		.brief = settings.fields && !settings.json && strcmp(settings.fields, "id") == 0,
		.counts = &state.ended,
		.since_ms = since_ms,
		.each_worker = on_worker,
		.each_queue = on_queue };

	selector_fill(&chosen, text, words);
	if (is_unfiltered()) {
		chosen.ended = chosen.failed = 1;
		chosen.since_ms = cli_wall() - FAILED_WITHIN_MS;
		chosen.ended_limit = most ? FAILED_SHOWN : 0;
		chosen.newest = FAILED_LOOKED;
	} else if (only_failed) {
		chosen.ended = 2;
	} else if (!chosen.ended && (ended || since_ms > 0)) {
		chosen.ended = 1;
	}
	return chosen;
}

static int
asked(int error)
{
	state.left += error == ZKQ_OK;
	return error;
}

/* The list tells of queues and workers, too: so the tree is read once, and counts are of the same moment as rows. */
static int
list_all(struct zkq *handle, int most, bool for_ever)
{
	char text[SELECTOR_TEXT];
	const char *words[SELECTOR_STATES + 1];
	struct zkq_list_options chosen = build_filter(text, words, most);

	int error = asked(zkq_list(handle, &chosen, on_listed, on_list_done, NULL));
	error = error ? error : asked(zkq_dispatchers(handle, on_dispatcher, on_part_done, NULL));
	state.error = state.error ? state.error : error;
	/* Meanwhile the others go on. Whatever goes wrong here goes wrong there, too, or leaves out one line. */
	if (error == ZKQ_OK && is_unfiltered() && !worker && !chosen.brief &&
	    (settings.json || (!settings.quiet && !settings.no_header)))
		zkq_schedules_sync(handle, choice.queue, NULL, SCHEDULES_READ, cli_left(), on_schedule, NULL);
	while (state.left > 0 && (for_ever || !cli_timed_out()))
		cli_dispatch(handle, for_ever ? -1 : cli_left(), -1);
	return state.left > 0 ? ZKQ_ETIMEOUT : state.error;
}

/* ---- what is printed ---- */

/* ", 2 failed in the last hour", and of how many results when that is not of all. */
static void
describe_failures(char *text, size_t size)
{
	const struct zkq_list_counts *counts = &state.ended;

	if (counts->partial && counts->matching)
		snprintf(text, size, ", at least %d failed in the last hour (%d results looked at)", counts->matching,
		    counts->looked);
	else if (counts->partial && state.results + state.dead > 0)
		snprintf(text, size, ", no failure among %d of the newest results", counts->looked);
	else if (counts->matching)
		snprintf(text, size, ", %d failed in the last hour", counts->matching);
}

/* "3 schedules (1 paused, 1 overdue); next: nightly, Thu 2026-12-24 02:30." */
static void
print_schedules(void)
{
	const int paused = state.schedules.paused, overdue = state.schedules.overdue;
	char time[CRON_TEXT];

	if (!state.schedules.count)
		return;
	printf("%d schedule%s", state.schedules.count, state.schedules.count == 1 ? "" : "s");
	if (paused && overdue)
		printf(" (%d paused, %d overdue)", paused, overdue);
	else if (paused || overdue)
		printf(" (%d %s)", paused + overdue, paused ? "paused" : "overdue");
	if (!state.schedules.read)
		fputs("; zkq cron list tells how they are doing", stdout);
	else if (state.schedules.next_ms)
		printf("; next: %s, %s", state.schedules.next, cron_clock_here(state.schedules.next_ms, time));
	puts(".");
}

/* "4 waiting, 2 running, 1204 results kept.", "Leader d1, 6 workers (1 draining)." */
static void
print_summary(void)
{
	char leader[200], later[96] = "", held[64] = "", inbox[64] = "", dead[64] = "", more[96] = "", failed[96] = "";

	terminal_safe(state.leader, strlen(state.leader), leader, sizeof leader);
	if (state.blocked && state.delayed)
		snprintf(later, sizeof later, " (%lld blocked, %lld delayed)", (long long)state.blocked,
		    (long long)state.delayed);
	else if (state.blocked || state.delayed)
		snprintf(later, sizeof later, " (%lld %s)", (long long)(state.blocked + state.delayed),
		    state.blocked ? "blocked" : "delayed");
	if (state.held > 0)
		snprintf(held, sizeof held, ", %lld held", (long long)state.held);
	if (state.inbox > 0)
		snprintf(inbox, sizeof inbox, ", %lld in the inbox", (long long)state.inbox);
	if (is_unfiltered())
		describe_failures(failed, sizeof failed);
	if (state.dead > 0)
		snprintf(dead, sizeof dead, ", %lld dead letter%s", (long long)state.dead, state.dead == 1 ? "" : "s");
	printf("%s%lld waiting%s%s, %lld running%s%s, %lld result%s kept%s.\n", state.shown ? "\n" : "",
	    (long long)state.waiting, later, held, (long long)state.running, inbox, failed, (long long)state.results,
	    state.results == 1 ? "" : "s", dead);
	print_schedules();
	if (state.draining || state.lost)
		snprintf(more, sizeof more, " (%d draining, %d lost)", state.draining, state.lost);
	if (*state.leader)
		printf("Leader %s, ", leader);
	else
		printf("No leader: %s, ", state.dispatchers ? "an election is going on" : "no dispatcher is up");
	printf("%d worker%s%s.\n", state.workers, state.workers == 1 ? "" : "s", more);
}

/* What to do when there is nothing to see, or nobody to do it. */
static void
print_hints(void)
{
	char daemon[CLI_DAEMON_OPTIONS], of[64] = "";

	if (choice.queue)
		terminal_safe(choice.queue, strlen(choice.queue), of, sizeof of);
	if (!state.shown && !is_unfiltered())
		puts("No tasks match.");
	else if (!state.shown && state.results + state.dead > 0)
		printf("No active tasks. What has ended:  zkq status --all\n");
	else if (!state.shown && !state.inbox)
		printf("No tasks yet. A first one:  zkq submit %s%s%s-- uname -a\n", choice.queue ? "-Q " : "", of,
		    choice.queue ? " " : "");
	print_summary();
	if (!state.dispatchers)
		printf("No task starts without one:  zkq-dispatcher %s\n", cli_daemon_options(daemon));
	if (!state.workers)
		printf("No task can run. On a worker's host:  zkq-worker %s\n", cli_daemon_options(daemon));
}

/* What a limit left out; that of failures in a plain list is another one. */
static void
print_omitted(void)
{
	int more = state.matching - state.shown;
	int failed = is_unfiltered() ? state.ended.matching - state.shown_failed : 0;

	if (more > failed)
		printf("... and %d more (--limit=0 shows all)\n", more - failed);
	if (failed > 0)
		printf("... and %d more that failed (--failed shows all)\n", failed);
}

static void
print_status(bool named, bool good)
{
	struct jsonout *json = &state.listing.json;

	listing_rows(&state.listing, good);
	if (settings.json && !named) {
		jsonout_number(json, "matching", state.matching);
		jsonout_string(json, "leader", *state.leader ? state.leader : NULL);
		jsonout_number(json, "dispatchers", state.dispatchers);
		jsonout_number(json, "workers", state.workers);
		jsonout_number(json, "workers_draining", state.draining);
		jsonout_number(json, "workers_lost", state.lost);
		jsonout_number(json, "waiting", state.waiting);
		jsonout_number(json, "held", state.held);
		jsonout_number(json, "running", state.running);
		jsonout_number(json, "results", state.results);
		jsonout_number(json, "dead", state.dead);
		jsonout_number(json, "inbox", state.inbox);
		if (is_unfiltered()) {
			jsonout_number(json, "failed_last_hour", state.ended.matching);
			jsonout_bool(json, "failed_all_seen", !state.ended.partial);
		}
		if (state.schedules.count)
			jsonout_number(json, "schedules", state.schedules.count);
		if (state.schedules.read)
			jsonout_number(json, "schedules_overdue", state.schedules.overdue);
	}
	if (!settings.json && !named && !settings.quiet && !settings.no_header && good) {
		print_omitted();
		print_hints();
	}
	listing_end(&state.listing, good);
}

/* A limit is for people: others get all. On a terminal that is redrawn, no more than it holds. */
static int
max_rows(void)
{
	struct winsize size;

	if (options_given("limit") || (!settings.json && isatty(STDOUT_FILENO) && !watch_ms))
		return limit;
	if (settings.json || !isatty(STDOUT_FILENO))
		return 0;
	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_row <= LINES_LEFT + 1)
		return limit;
	int room = size.ws_row - LINES_LEFT - (is_unfiltered() ? FAILED_SHOWN / 2 : 0);
	return room < 1 ? 1 : room < limit ? room : limit;
}

/* One look. again: it is not the first one. */
static int
show_once(struct zkq *handle, const struct ids *ids, bool again)
{
	int code = state.code;

	memset(&state, 0, sizeof state);
	state.code = again ? code : EXIT_OK;
	cli_since(since, &since_ms); /* "1h" moves on while one watches */
	code = listing_begin(&state.listing, "zkq.status/1", info_columns, TASK_INFO_COLUMNS);
	if (code)
		return code;
	int error = ids->given ? list_named(handle, ids) : list_all(handle, max_rows(), again);
	if (again && error == ZKQ_OK && !settings.json)
		fputs(isatty(STDOUT_FILENO) ? "\x1b[H\x1b[2J" : "\n", stdout);
	print_status(ids->given, error == ZKQ_OK);
	if (error == ZKQ_OK && !ids->given && worker && state.shown == 0 && !state.worker_known)
		cli_message("no worker %s is registered now, and no task names it", worker);
	return error == ZKQ_OK ? state.code : cli_fail_error(error, error == ZKQ_ENOQUEUE ? choice.queue : NULL, NULL);
}

/* Until something fails, or, of tasks that are named, none is there any more. */
static int
show_repeatedly(struct zkq *handle, const struct ids *ids)
{
	int code = EXIT_OK;

	if (isatty(STDOUT_FILENO) && !settings.json)
		fputs("\x1b[H\x1b[2J", stdout);
	for (bool again = false; (code == EXIT_OK || code == EXIT_NO) && !output_broken(); again = true) {
		code = show_once(handle, ids, again);
		fflush(stdout);
		if (ids->given && !state.named_known)
			break;
		int64_t next_ms = cli_now() + watch_ms;
		while (cli_now() < next_ms)
			cli_dispatch(handle, next_ms - cli_now(), -1);
		cli_restart();
	}
	return code;
}

static int
cmd_status(int argc, char **argv)
{
	struct zkq *handle;
	struct ids ids = { 0 };
	int code = selector_check();

	if (code == 0)
		code = cli_since(since, &since_ms);
	if (code == 0 && argc > 0)
		code = cli_ids(argv, true, &ids);
	if (code == 0)
		code = listing_check(info_columns, TASK_INFO_COLUMNS);
	if (code == 0)
		code = cli_open_ids(&handle, &ids);
	if (code == 0) {
		code = watch_ms ? show_repeatedly(handle, &ids) : show_once(handle, &ids, false);
		zkq_close(handle);
	}
	cli_ids_free(&ids);
	return code;
}

const struct command command_status = {
	.name = "status",
	.about = "list tasks",
	.usage = "zkq status [OPTIONS] [ID...]",
	.notes = "Without ids it shows live tasks, in the order in which they start, and those that failed within the "
		 "last hour.\nEnded "
		 "tasks come after live ones, the latest first unless --limit=0. It works without a dispatcher.\nWhy "
		 "tasks wait: "
		 "zkq-status(1), and zkq explain.",
	.options = options,
	.reads = true,
	.lists = true,
	.run = cmd_status,
};
