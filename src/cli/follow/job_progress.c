/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_progress.c: the progress bar of jobs, and the summary of their failures.
 */
#include "config.h"

#include "cli/follow/job_progress.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/causes.h"
#include "cli/common/number.h"
#include "cli/common/task_view.h"
#include "cli/define/reread.h"
#include "cli/follow/stage_progress.h"
#include "cli/trust/declared.h"
#include "core/util/alloc.h"
#include "status/result.h"

#define BAR_COLUMNS_MAX 30
#define BAR_COLUMNS_MIN 5
#define LINE_SIZE 256
#define HINT_TIMEOUT_S 5     /* drained workers and later retries are only hints */
#define RETRIES_FOLLOWED 100 /* idempotency keys that were written by hand can form a cycle of retries */
#define HOURS_IN_MS (3600 * 1000)

/* The states of members that have ended. */
static const struct {
	const char *key, *label;
	bool failure;
} end_states[] = {
	{ "done", "done", false },
	{ "failed", "failed", true },
	{ "timeout", "timed out", true },
	{ "lost", "lost", true },
	{ "expired", "expired", true },
	{ "cancelled", "cancelled", false },
	{ "skipped", "skipped", false },
};
#define END_STATES (sizeof end_states / sizeof *end_states)

struct totals {
	int64_t size, ended, done, failed, running;
	int64_t started_ms; /* the start of the earliest job; 0 = none has started */
};

static struct {
	json_t *jobs; /* the latest counts, by id */
	int64_t shown_ms;
	int64_t shown_tenth;
	bool drawn;
} state;

static void
add_totals(struct totals *totals, const json_t *progress)
{
	const json_t *counts = json_object_get(progress, "counts");
	const int64_t started_ms = get_time(progress, "started");

	totals->size += get_count(progress, "size");
	totals->done += get_count(counts, "done");
	totals->running += get_count(counts, "running");
	for (size_t i = 0; i < END_STATES; i++) {
		const int64_t count = get_count(counts, end_states[i].key);

		totals->ended += count;
		if (end_states[i].failure)
			totals->failed += count;
	}

	if (started_ms && (!totals->started_ms || started_ms < totals->started_ms))
		totals->started_ms = started_ms;
}

/* ---- the bar ---- */

void
job_progress_update(const json_t *item)
{
	if (!state.jobs)
		state.jobs = json_object();
	json_object_set(state.jobs, get_string(item, "id"),
	    json_object_get(item, json_object_get(item, "progress") ? "progress" : "job"));
}

void
job_progress_erase(void)
{
	stage_progress_erase();
	if (state.drawn)
		print_format(stderr, "\r\x1b[K");
	state.drawn = false;
}

/* Assumes that the remaining members take as long as those that have run. */
static void
format_expected_end(const struct totals *totals, char *text, size_t size)
{
	const int64_t now_ms = cli_wall();
	const int64_t ran = totals->done + totals->failed;
	char left[DURATION_SIZE], time[32];

	if (ran == 0 || totals->ended >= totals->size || !totals->started_ms || now_ms <= totals->started_ms)
		return;

	const int64_t left_ms =
	    (int64_t)((double)(now_ms - totals->started_ms) * (double)(totals->size - totals->ended) / (double)ran);
	const char *clock = strchr(cli_format_time(now_ms + left_ms, time), ' ');
	if (left_ms < 12 * HOURS_IN_MS && clock)
		snprintf(text, size, "  ends %.5s (%s)", clock + 1, duration_age(left_ms, left));
	else
		snprintf(text, size, "  ends in %s", duration_age(left_ms, left));
}

/* A line that wraps could not be erased, so the bar gets only the columns that the text leaves. */
static void
draw_bar(const struct totals *totals, const char *text)
{
	const int known = terminal_columns(stderr);
	const int columns = (known > 0 ? known : 80) - 1;
	const int room = columns - (int)strlen(text) - (int)strlen("[] ");
	const int width = room > BAR_COLUMNS_MAX ? BAR_COLUMNS_MAX : room;
	char bar[BAR_COLUMNS_MAX + 1] = "";

	for (int i = 0; i < width; i++)
		bar[i] = i < width * totals->ended / totals->size ? '#' : '-';
	if (width >= BAR_COLUMNS_MIN)
		print_format(stderr, "\r[%s] %s\x1b[K", bar, text);
	else
		print_format(stderr, "\r%.*s\x1b[K", columns, text);
	state.drawn = true;
}

void
job_progress_show(void)
{
	char text[LINE_SIZE], number[4][NUMBER_SIZE];
	struct totals totals = { 0 };
	const json_t *progress;
	const char *id;

	if (!state.jobs || cli_now() - state.shown_ms < JOB_PROGRESS_MS)
		return;
	state.shown_ms = cli_now();
	json_object_foreach (state.jobs, id, progress)
		add_totals(&totals, progress);
	if (totals.size <= 0)
		return;

	const int len = snprintf(text, sizeof text, "%3d%% of %s  %s done  %s running  %s failed",
	    (int)(100 * totals.ended / totals.size), number_grouped(totals.size, number[0]),
	    number_grouped(totals.done, number[1]), number_grouped(totals.running, number[2]),
	    number_grouped(totals.failed, number[3]));
	format_expected_end(&totals, text + len, sizeof text - (size_t)len);
	if (isatty(STDERR_FILENO))
		draw_bar(&totals, text);
	else if (10 * totals.ended / totals.size > state.shown_tenth)
		print_format(stderr, "%s\n", text);
	state.shown_tenth = 10 * totals.ended / totals.size;
}

/* ---- the end of a job ---- */

/* Returns why members did not run, or NULL if the counts need no explanation. */
static const char *
find_cause(const json_t *job, const struct totals *totals)
{
	const json_t *summary = json_object_get(job, "job");
	const char *reason = get_string(job, "reason");

	if (!has_string(job, "state", "failed"))
		return reason && !has_string(job, "state", reason) ? reason : NULL;
	if (get_count(json_object_get(summary, "counts"), "skipped") == 0)
		return NULL;
	if (totals->failed > get_int(summary, "max_fails", INT64_MAX))
		return "it was stopped after too many failures";
	return NULL;
}

/* Prints a line such as "default.4.p8f3k2m9q1za (gzip): FAILED: 1,990 done, 10 failed in 12s". */
static void
print_counts(const json_t *job, const struct totals *totals)
{
	const json_t *counts = json_object_get(json_object_get(job, "job"), "counts");
	const char *reason = find_cause(job, totals);
	char *name = task_name_with_date(job, "job");
	char text[LINE_SIZE] = "";
	char title[32];
	char number[NUMBER_SIZE];
	char time[DURATION_SIZE];

	for (size_t i = 0; i < END_STATES; i++) {
		const int64_t count = get_count(counts, end_states[i].key);

		if (count || i == 0)
			append_format(text, sizeof text, ", ", "%s %s", number_grouped(count, number),
			    end_states[i].label);
	}

	if (get_count(json_object_get(job, "job"), "kept"))
		append_format(text, sizeof text, ", ", "%s kept",
		    number_grouped(get_count(json_object_get(job, "job"), "kept"), number));
	if (get_count(json_object_get(job, "job"), "given_up"))
		append_format(text, sizeof text, " ", "(%s given up)",
		    number_grouped(get_count(json_object_get(job, "job"), "given_up"), number));
	cli_message("%s (%s): %s: %s%s%s%s%s", get_string(job, "id"), name, task_state_title(job, title), text,
	    totals->started_ms ? " in " : "",
	    totals->started_ms ? duration_age(get_time(job, "ended") - totals->started_ms, time) : "",
	    reason ? "; " : "", reason ? reason : "");
	free(name);
}

/* Returns the new array of the items of a call, or NULL. The call is only for a hint, so errors are ignored. */
static json_t *
fetch_items(const char *method, json_t *request)
{
	json_t *reply;

	put_int(request, "timeout_seconds", HINT_TIMEOUT_S);
	cli_try(method, request, NULL, NULL, &reply);
	return json_incref(json_object_get(reply, "items"));
}

/* Like fetch_items() for one complete id. Returns its new item, or NULL. */
static json_t *
fetch_item(const char *method, const char *id, bool dry_run)
{
	json_auto_t *items =
	    fetch_items(method, json_pack("{s[s] sb}", "ids", id, dry_run ? "dry_run" : "literal_ids", true));

	return json_incref(json_array_get(items, 0));
}

/*
 * Predicts whether the worker will stay drained, by the rules of core/leader/pinned.c. The leader may not have reacted
 * to the end of the member yet.
 */
static bool
drain_stays(const json_t *drain)
{
	json_auto_t *task = fetch_item("task.get", get_string(drain, "task"), false);
	const bool untouched = !get_bool(drain, "after_failure") && !get_int(task, "attempt", 0) &&
	    has_any(task, "state", "cancelled skipped expired");

	return !untouched && !has_string(task, "state", "done");
}

/* Names the workers that a job with --drained has left out of service. */
static void
print_drained(const char *id)
{
	json_auto_t *workers = fetch_items("worker.list", json_object());

	EACH_ITEM (worker, workers) {
		const json_t *drain = json_object_get(worker, "drain");
		const char *name = get_string(worker, "name");
		const char *task = get_string(drain, "task");

		/* The token of a member begins with that of its job. */
		if (task && strstr(task, strrchr(id, '.')) && drain_stays(drain))
			cli_message(
			    "worker %s stays drained until a retry succeeds there, or until 'zkq worker resume %s'",
			    name, name);
	}
}

/* Returns the new command that retries a job, given the item of a dry run, or else NULL after setting *refusal. */
static char *
format_retry(const char *id, const json_t *item, bool writes_back, char **refusal)
{
	json_auto_t *words = json_pack("[ss]", "zkq", "retry");
	const json_t *error = json_object_get(item, "error");

	if (has_string(error, "code", "Invalid") && !get_element(item, "from", 0)) {
		*refusal = xstrdup(get_string(error, "message"));
		return NULL;
	}

	EACH_ITEM (stage, json_object_get(item, "from"))
		add_value(words, json_sprintf("--from=%s", json_string_value(stage)));
	if (writes_back)
		add_string(words, "--follow");
	add_string(words, id);
	return join_command(words);
}

char *
job_propose_retry(const char *id, char **refusal)
{
	json_auto_t *item = fetch_item("task.retry", id, true);

	return format_retry(id, item, false, refusal);
}

static void
print_retry_step(const char *id)
{
	json_auto_t *item = fetch_item("task.retry", id, true);
	char *refusal = NULL;
	char *command = format_retry(id, item, declared_has_patterns(item), &refusal);

	if (command)
		cli_message("to run the members that are not done: %s", print_advice(command));
	else
		cli_message("it cannot be retried as it is: %s", print_advice(refusal));

	/* The same options are needed then, such as --from for lost files. */
	if (command && (get_string(item, "schedule") || reread_has_files(item)))
		cli_message("to do so after you have corrected the %s: zkq retry --reread %s",
		    get_string(item, "schedule") ? "schedule" : "pipeline, a script or a sent file",
		    command + strlen("zkq retry "));
	free(command);
	free(refusal);
}

/* Advises a retry of the job, or reports on its latest retry. The items of task.wait do not show retries. */
static void
print_retry_advice(const char *id, const char *lost_workers)
{
	json_auto_t *chain = json_array();
	char title[32];

	for (const char *next = id; next && json_array_size(chain) < RETRIES_FOLLOWED;) {
		json_t *item = fetch_item("task.get", next, false);

		if (!item)
			break;
		next = get_string(item, "retried_as");
		json_array_append_new(chain, item);
	}

	const json_t *latest = json_array_get(chain, json_array_size(chain) - 1);
	const bool retried = json_array_size(chain) > 1;

	if (retried)
		cli_message("it was retried as %s%s%s", get_string(latest, "id"),
		    get_string(latest, "state") ? ", which is " : "", task_state_title(latest, title));
	if (!retried || (task_has_ended(latest) && !has_string(latest, "state", "done")))
		print_retry_step(retried ? get_string(latest, "id") : id);
	if (!retried && lost_workers)
		cli_message("to continue without a worker that is gone for good: zkq worker remove%s && zkq retry %s",
		    lost_workers, id);
}

int
job_report_end(const json_t *job, bool print)
{
	const char *id = get_string(job, "id");
	const bool done = has_string(job, "state", "done");
	const int64_t lost = get_count(json_object_get(json_object_get(job, "job"), "counts"), "lost");
	struct causes failures = { .print = cli_message, .wants = settings.quiet ? task_must_explain : NULL };
	struct totals totals = { 0 };

	add_totals(&totals, json_object_get(job, "job"));
	job_progress_erase();
	if (totals.failed)
		causes_add_members(&failures, job);

	const bool essential = json_object_size(failures.groups) || task_must_explain(job);
	/* A job that is done has a reason only if it left out workers or stages; its exit status hides that. */
	if (print || (settings.quiet && essential) || (done && get_string(job, "reason"))) {
		print_counts(job, &totals);
		causes_print(&failures, id);
	}

	task_warn_of_given_up(job);
	if (print && !done) {
		print_drained(id);
		/* There is nothing to continue with if all other members are done. */
		print_retry_advice(id, totals.done + lost < totals.size ? failures.lost : NULL);
	}
	causes_free(&failures);
	return failures.code && has_string(job, "state", "failed") ? failures.code : task_exit_code(job);
}
