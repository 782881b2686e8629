/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_report.c: prints the items of task.retry, and counts them for the summary.
 */
#include "config.h"

#include "cli/task/retry_report.h"

#include <string.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/schedule_view.h"
#include "cli/common/task_view.h"
#include "cli/follow/follow.h"
#include "cli/task/processed_inputs.h"
#include "cli/task/request.h"
#include "cli/task/retry_advice.h"
#include "cli/task/retry_state.h"

#define STAGES_TEXT_SIZE 200 /* the list of the stages that run is cut after a few lines */

static struct {
	int items;      /* all that were reported, which include the following */
	int dependents; /* retried because they had been skipped */
	int before;     /* already retried by an earlier command */
	int refused;
	int superseded; /* by a later run of their schedule */

	json_t *stored_jobs; /* the runs that a selection has left out, as counts by queue and job */
} state;

static void
print_choices(const json_t *item)
{
	json_auto_t *words = json_array();
	bool is_partial = false;
	bool has_other_items = false;

	EACH_ITEM (name, json_object_get(item, "from"))
		add_value(words, json_sprintf("--from=%s", json_string_value(name)));
	EACH_ITEM (stage, json_object_get(item, "changed")) {
		add_value(words, json_sprintf("--from=%s", get_string_or(stage, "stage", "")));
		is_partial |= get_string(stage, "indexes") != NULL;
		has_other_items |= get_bool(stage, "other_items");
	}

	/* After a success, the changed files may be the job's own results. After a failure, they are corrections. */
	const char *id = get_string_or(item, "id", "");
	const bool is_changed = json_object_get(item, "changed") != NULL;
	const bool may_keep = is_changed && !has_other_items;
	const bool is_done = has_string(json_object_get(retry.old, id), "state", "done");

	/* Unlike --from, --rerun-changed refuses to process those results again. */
	if (is_partial || (is_changed && is_done)) {
		json_array_clear(words);
		add_string(words, "--rerun-changed");
	}
	if (may_keep && is_done)
		retry_propose("to keep its old results", json_pack("[s]", "--keep-results"));
	if (get_string(retry.processed, id))
		cli_message("%s; " PROCESSED_INPUTS_ADVICE, get_string(retry.processed, id));
	else
		retry_propose("to run that work again", json_incref(words));
	if (may_keep && !is_done)
		retry_propose("to keep its old results", json_pack("[s]", "--keep-results"));
}

static void
propose_skip(const json_t *item)
{
	json_t *words = json_array();

	EACH_ITEM (name, json_object_get(item, "skip"))
		add_value(words, json_sprintf("--skip=%s", json_string_value(name)));
	retry_propose("to give up these receivers too", words);
}

static void
print_failure(const json_t *item)
{
	const char *id = TASK_ID(item);
	const char *message = get_string(json_object_get(item, "error"), "message");

	if (get_string(item, "unconfirmed_id"))
		cli_message("%s: %s; look for %s", id, print_advice(message), get_string(item, "unconfirmed_id"));
	else if (request_has_error(item, "NotFound"))
		cli_message("%s: %s", id, print_advice(message));
	else
		cli_message("%s: not retried: %s", id, print_advice(message));
	if (json_object_get(item, "changed") || json_object_get(item, "from"))
		print_choices(item);
	if (json_object_get(item, "skip"))
		propose_skip(item);
}

static void
print_retry(const json_t *item)
{
	json_t *stages = json_object_get(item, "stages");
	json_t *count;
	char list[STAGES_TEXT_SIZE] = "";
	const char *name;

	json_object_foreach (stages, name, count)
		append_format(list, sizeof list, ", ", "%s (%lld)", name, (long long)json_integer_value(count));
	if (stages && !*list)
		strcpy(list, "no command");
	if (retry.dry_run)
		request_print(item, "would run %s",
		    stages ? list : get_string_or(json_object_get(item, "task"), "name", "again"));
	else if (!settings.json)
		follow_print_id(get_string(item, "retried_as"), retry.follow);
	fflush(stdout);
	if (settings.quiet || settings.json)
		return;

	if (!retry.dry_run && json_object_size(stages) > 1)
		cli_message("continuing with %s", list);
	EACH_ITEM (kept, json_object_get(item, "kept"))
		cli_message("keeping %lld result%s of %s from the earlier definition", get_count(kept, "members"),
		    plural(get_count(kept, "members")), get_string_or(kept, "stage", "the job"));
}

/* --quiet does not hide this, because the user would wait in vain. */
static void
print_start_rule(const json_t *item)
{
	const char *id = get_string_or(item, "retried_as", "ID");
	const int64_t at_ms = get_time(item, "start_at");
	const int64_t members_at_ms = get_time(item, "members_start_at");
	char time[32];

	if (get_bool(item, "held"))
		cli_message("%s was held, and so is its retry; to start it: zkq release %s", TASK_ID(item), id);
	if (get_bool(item, "members_held"))
		cli_message(
		    "members of %s were held, so the retry holds all members that it repeats in their stages; to "
		    "start them: zkq release --members %s",
		    TASK_ID(item), id);
	if (at_ms)
		cli_message("the retry of %s keeps the start time %s; to start it now: zkq update --start-at=now %s",
		    TASK_ID(item), cli_format_time(at_ms, time), id);
	if (members_at_ms)
		cli_message("stages in the retry of %s keep their start times, up to %s; to start them now: "
			    "zkq update --start-at=now --members --state=delayed,blocked,held %s",
		    TASK_ID(item), cli_format_time(members_at_ms, time), id);
}

/* --quiet does not hide this, because the job will end as done without this work. */
static void
print_given_up(const json_t *item)
{
	const long long not_failed = get_count(item, "not_failed");

	if (!get_string(item, "given_up"))
		return;

	/* A command that waits names these members when the job has ended. */
	if (retry.dry_run || !retry.wait_for)
		cli_message("%s: these members %s given up, and count as done without running: %s", TASK_ID(item),
		    retry.dry_run ? "would be" : "are", get_string(item, "given_up"));
	if (not_failed)
		cli_message("warning: %lld of the given-up members did not fail, but %s skipped or cancelled",
		    not_failed, not_failed == 1 ? "was" : "were");
	EACH_ITEM (follower, json_object_get(item, "followers"))
		cli_message(
		    "warning: the retry's success releases the follower %s, which then runs without the results of the "
		    "given-up members",
		    json_string_value(follower));
}

static void
print_warnings(const json_t *item)
{
	print_given_up(item);
	EACH_ITEM (warning, json_object_get(item, "warnings"))
		cli_message("warning: %s", get_string(warning, "message"));
	if (get_string(item, "final"))
		cli_message("warning: the final stage %s has run; if it has removed files that a successful stage left "
			    "on a shared file system, repeat that stage with --from",
		    get_string(item, "final"));
	if (get_string(item, "left_out"))
		cli_message(
		    "warning: %s has other unsuccessful members, which keep their outcomes, so the new job will "
		    "end as FAILED; retry it afterwards to run them",
		    TASK_ID(item));
	if (get_string(item, "removed_workers"))
		cli_message("warning: leaving out removed workers: %s", get_string(item, "removed_workers"));
	if (get_string(item, "changed_schedule") &&
	    !get_bool(json_object_get(retry.schedules, get_string_or(item, "id", "")), "is_same"))
		cli_message_once("warning: schedule %s has changed, but the retry has the old command and files; "
				 "--reread uses the new ones",
		    get_string(item, "changed_schedule"));
}

/*
 * For each schedule with new tries, names its followers, which may have used the results of the earlier try, or have
 * run or been missed without them. Also names the tries that wait because the schedule is a follower itself.
 */
static void
report_schedules(void)
{
	json_auto_t *queues = json_object(); /* by queue and schedule: the new ids */
	const char *queue, *name;
	json_t *schedules, *ids;

	EACH_ITEM (item, retry.created) {
		if (!get_string(item, "schedule"))
			continue;
		schedules = ensure_object(queues, get_string(item, "queue"));
		add_string(ensure_array(schedules, get_string(item, "schedule")), get_string(item, "retried_as"));
	}

	json_object_foreach (queues, queue, schedules) {
		json_object_foreach (schedules, name, ids) {
			cron_report_repeat(queue, name);
			cron_report_waits(queue, name, ids);
		}
	}
}

int
retry_report_item(const json_t *item)
{
	const json_t *error = json_object_get(item, "error");
	const char *new_id = get_string(item, "retried_as");
	const bool dependent = get_bool(item, "dependent");
	const bool impossible = request_has_error(item, "Invalid") || request_has_error(item, "Changed");

	state.items++;
	if (error && !settings.json)
		print_failure(item);
	if (get_bool(item, "superseded")) {
		state.superseded++;
		return EXIT_OK;
	}

	if (get_string(item, "stored_job")) {
		if (!state.stored_jobs)
			state.stored_jobs = json_object();
		add_int(ensure_object(state.stored_jobs, get_string_or(item, "queue", "")),
		    get_string(item, "stored_job"), 1);
		return EXIT_OK;
	}

	if (!error && !get_bool(item, "existed")) {
		if (!retry.dry_run) {
			cli_accepted();
			add_value(retry.created, copy_members(json_object(), item, "id retried_as queue schedule"));
		}
		state.dependents += dependent;
		print_retry(item);
		print_start_rule(item);
		print_warnings(item);
		return EXIT_OK;
	}

	/* A dependent task that another failure still blocks, or that was just retried, is no error of this command. */
	if (dependent && (!error || (impossible && !get_bool(item, "unpaired"))))
		return EXIT_OK;
	if (error) {
		state.refused++;
		return impossible ? EXIT_NO : cli_exit_code(error);
	}
	state.before++;
	if (!retry.by_options && !settings.json)
		cli_message("%s: already retried as %s; use --again to retry it once more", TASK_ID(item), new_id);
	return retry.by_options ? EXIT_OK : EXIT_NO;
}

static void
print_summary(void)
{
	const size_t created = json_array_size(retry.created);

	if (retry.dry_run)
		cli_message("nothing was submitted");
	else if (state.dependents)
		cli_message("%zu retried, including %d that had been skipped as a result", created, state.dependents);
	else
		cli_message("%zu retried", created);
	if (state.before)
		cli_message("%d had already been retried; use --again to include them", state.before);
	if (state.superseded)
		cli_message("%d not retried, because a later run of the schedule has superseded it; name its id, or "
			    "start it anew with 'zkq cron run'",
		    state.superseded);
	if (state.refused)
		cli_message("%d not retried", state.refused);
}

/* --quiet does not hide this, because these failures remain. */
static void
print_stored_jobs(void)
{
	const char *queue, *name;
	json_t *jobs, *count;

	json_object_foreach (state.stored_jobs, queue, jobs)
		json_object_foreach (jobs, name, count)
			cli_message("left out %lld run%s of the stored job %s, which must be retried by id; "
				    "to list them: zkq cron show %s -Q %s",
			    (long long)json_integer_value(count), plural(json_integer_value(count)), name, name, queue);
}

int
retry_report_outcome(int code)
{
	const bool needs_summary = state.items > 1 || (state.items == 1 && retry.by_options);
	const bool has_skipped_all = state.items == state.before + state.superseded;

	report_schedules();
	if (needs_summary && !settings.json && !settings.quiet)
		print_summary();
	if (!settings.json)
		print_stored_jobs();

	/* The user may mean a job that has succeeded, so repeating nothing is no success. */
	if (code == EXIT_OK && retry.from.count && retry.by_options && !choice.failed && has_skipped_all) {
		cli_message("--from has repeated nothing, because a selection without ids finds only failed jobs; to "
			    "repeat a stage of a successful job, give its id, which 'zkq status --all' lists");
		code = EXIT_NO;
	}

	const bool has_retry = json_array_size(retry.created) > 0 || (retry.dry_run && code == EXIT_OK);

	/* --quiet does not hide this, because the retry would seem to have the latest edits. */
	if (retry.old_files && has_retry)
		cli_message("the retry uses the script and files as they were submitted; see --reread");
	else if (state.dependents)
		cli_message("the skipped tasks use their commands and files as they were submitted; --reread and other "
			    "corrections apply only to the tasks that you select");
	return code;
}
