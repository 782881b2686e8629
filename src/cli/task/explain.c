/* SPDX-License-Identifier: Apache-2.0 */
/* zkq explain: prints why tasks run or wait. */
#include "config.h"

#include <string.h>
#include <sys/param.h>

#include "base/duration.h"
#include "base/words.h"
#include "cli/common/selector.h"
#include "cli/follow/job_progress.h"
#include "cli/task/task_detail.h"
#include "core/util/alloc.h"
#include "status/reason_text.h"

static const struct option_row options[] = {
	SELECTOR_ROWS,
	HISTORY_ROWS,
	{ 0 },
};

/* Returns the ending of a present-tense verb whose subject is count tasks: "s" or "". */
static const char *
verb_ending(long long count)
{
	return count == 1 ? "s" : "";
}

static void
print_age(const char *prefix, const json_t *object, const char *key)
{
	char age[32];

	if (get_time(object, key))
		print_out("%s%s", prefix, cli_format_age(get_time(object, key), age));
}

/* Formats the time remaining until the timestamp in the member 'key', e.g. "4m". Returns NULL if it has passed. */
static const char *
time_until(const json_t *task, const char *key, char buffer[DURATION_SIZE])
{
	const int64_t left_ms = get_time(task, key) - cli_wall();

	if (left_ms <= 0)
		return NULL;
	return duration_short(MAX(left_ms, 1000), buffer);
}

/* ---- a waiting task ---- */

static bool
is_first(const json_t *task)
{
	return get_count(task, "higher") == 0 && get_count(task, "before") == 0;
}

static void
print_position(const json_t *task)
{
	const long long before = get_count(task, "before");
	const long long behind = get_count(task, "behind");

	print_out("Position  ");
	if (has_any(task, "reason", "NoMatch NoWorker")) {
		print_out("irrelevant: no available worker can run it\n");
		return;
	}

	if (is_first(task))
		print_out("first");
	else if (get_string(task, "to") && get_count(task, "higher") == 0)
		print_out("%lld other task%s for that worker come%s first", before, plural(before),
		    verb_ending(before));
	else
		print_out("%lld of higher priority and %lld of the same%s come first", get_count(task, "higher"),
		    before, get_string(task, "group") ? " group" : "");
	if (behind > 0)
		print_out(", %lld come%s after it", behind, verb_ending(behind));
	putchar('\n');
}

static void
print_max_priority(const json_t *task)
{
	const long long most = get_count(task, "max_priority");

	if (!json_object_get(task, "max_priority"))
		return;
	print_out("Priority  %lld, but its queue has --max-priority %lld: ", get_count(task, "priority"), most);
	if (get_count(task, "priority") > most)
		print_out("against other queues, it counts as %lld\n", most);
	else
		print_out("on its worker, it starts after the tasks of priority %lld or higher\n", most);
}

/* Prints "holds 75% of the contested slots, and is due 50%" for a queue, or for the queue of a task. */
static void
print_share(const json_t *queue)
{
	print_out("holds %.0f%% of the contested %s, and is due %.0f%%\n", 100 * get_real(queue, "share"),
	    get_string_or(queue, "share_resource", "slots"), 100 * get_real(queue, "share_due"));
}

static void
print_shares(const json_t *task)
{
	const long long others = get_count(task, "in_other_queues");
	const json_t *next = json_object_get(task, "next_queue");
	const bool unknown = get_bool(task, "shares_unknown"); /* "others" then lacks the unreadable queues */

	if (unknown && !json_object_get(task, "share")) {
		print_out("Shares    its queue uses %g slot%s; queues that your keys cannot read may go first\n",
		    get_real(task, "slots_used"), get_real(task, "slots_used") == 1 ? "" : "s");
		return;
	}
	if (others == 0 && !next && !unknown)
		return;
	if (unknown)
		print_out("Shares    its queue ");
	else
		print_out("Shares    %lld of its priority wait%s in other queues; its own queue ", others,
		    verb_ending(others));
	if (json_object_get(task, "share"))
		print_share(task);
	else
		print_out("has weight %lld of %lld\n", get_count(task, "weight"), get_count(task, "total_weight"));
	if (next) {
		print_labelled("", "queue %s goes first: it ", get_string(next, "name"));
		print_share(next);
	} else if (unknown) {
		print_labelled("", "queues that your keys cannot read may go first\n");
	}
}

/* Returns whether one of the limits has been reached. */
static bool
print_limits(const json_t *limits)
{
	bool reached = false;

	EACH_ITEM (limit, limits) {
		const char *name = get_string(limit, "name");

		print_labelled(limit_index ? "" : "Limits", "%s", name ? name : "its queue");
		print_out("  %lld of %lld running", get_count(limit, "running"), get_count(limit, "max"));
		EACH_ITEM (keeper, json_object_get(limit, "kept_for"))
			print_optional(keeper_index ? ", and one for " : "; a place is kept for ",
			    json_string_value(keeper));
		putchar('\n');
		reached |= get_count(limit, "running") >= get_count(limit, "max");
	}
	return reached;
}

static void
print_policy(const json_t *task)
{
	print_labelled("Policy", "%s", get_string(task, "policy"));
	if (get_count(task, "weight") > 1)
		print_out(", its queue has weight %lld", get_count(task, "weight"));
	print_optional(", alternating with groups other than ", get_string(task, "group"));
	putchar('\n');
}

/* Prints a line for each worker. room is the text for a worker that could take the task. */
static void
print_workers(const json_t *workers, const char *room)
{
	int width = 0;

	EACH_ITEM (worker, workers)
		width = MAX(width, terminal_width(get_string(worker, "worker")));
	if (json_array_size(workers) == 0)
		print_out("Workers   none is registered\n");

	EACH_ITEM (worker, workers) {
		char text[TASK_TEXT_SIZE];
		const char *code = get_string(worker, "reason");
		const long long slots = get_count(worker, "slots");
		const long long claims = get_count(worker, "claims");

		print_labelled(worker_index ? "" : "Workers", "%-*s  %s", width, get_string(worker, "worker"),
		    code ? task_format_reason(reason_text_of_worker(code), code, text) : room);
		print_optional(": ", get_string(worker, "detail"));
		print_age(", since ", worker, "since");
		print_out("  (%lld slot%s, %lld claim%s", slots, plural(slots), claims, plural(claims));
		if (!has_string(worker, "reason", "Reserved")) /* otherwise the detail names the task */
			print_optional(", reserved for ", get_string(worker, "reserved_for"));
		print_out(")\n");
	}
}

static void
print_reservation(const json_t *reservation)
{
	print_labelled("Reserve", "worker %s is reserved for it", get_string(reservation, "worker"));
	print_age(" since ", reservation, "since");
	print_optional("; the oldest task in its way is ", get_string(reservation, "waits_for"));
	putchar('\n');
	if (get_bool(reservation, "keeps_places"))
		print_labelled("", "a place in each of its limits is kept for it\n");
}

static void
print_room(const json_t *task)
{
	const long long preemptible = get_count(task, "preemptible_tasks");
	char left[DURATION_SIZE];

	if (json_object_get(task, "reservation"))
		print_reservation(json_object_get(task, "reservation"));
	else if (time_until(task, "reserve_at", left))
		print_out("Reserve   in %s, a worker may reserve capacity for it\n", left);
	else if (get_time(task, "reserve_at"))
		print_out("Reserve   in its turn, once it has been ready to start for 5m; see zkq-sharing(7)\n");
	if (preemptible == 0)
		return;
	print_out("Preempt   %lld running task%s of lower priority can be preempted for it", preemptible,
	    plural(preemptible));
	print_optional(" in ", time_until(task, "preempt_at", left));
	putchar('\n');
}

static void
print_waiting(const json_t *task)
{
	const char *room = is_first(task) ? "would be chosen" : "has free capacity, but other tasks come first";

	print_position(task);
	print_shares(task);

	const bool reached = print_limits(json_object_get(task, "limits"));
	/* Do not claim that other tasks get the free room first: they may be waiting for the same reason. */
	if (has_any(task, "reason", "Limit Throttled HistoryBehind ResultsStuck") ||
	    (reached && !has_string(task, "reason", "Ready")))
		room = "has free capacity";
	print_policy(task);
	print_workers(json_object_get(task, "workers"), room);
	print_room(task);
}

/* ---- a running task ---- */

static void
print_loss(const json_t *task)
{
	char after[DURATION_SIZE];

	print_out("If lost   ");
	if (has_string(task, "if_lost", "waiting"))
		print_out("it is requeued ");
	else if (has_string(task, "if_lost", "held"))
		print_out("it is held ");
	else
		print_out("it ends as %s ", get_string(task, "if_lost"));
	if (get_bool(task, "lost_at_once"))
		print_out("at once; the old copy may still be running\n");
	else
		print_out("%s after the leader detects the loss\n",
		    duration_short(get_ms(task, "lost_after_seconds", 0), after));
}

/* ---- the command ---- */

/* Prints a line such as "default.1.k3v9q7xa2m4t frame WAITING the queue is paused since 40s". */
static void
print_heading(const json_t *task)
{
	const char *name = get_string(task, "name");
	char state[32], reason[TASK_TEXT_SIZE];

	terminal_print(TASK_ID(task));
	print_optional("  ", name ? name : "-");
	print_out("  %s", task_state_title(task, state));
	print_optional("  ", task_reason(task, reason));
	if (get_string(task, "worker")) {
		print_optional("  on ", get_string(task, "worker"));
		print_age(" since ", task, "claimed");
		print_out("  attempt %lld", get_count(task, "attempt"));
		if (settings.verbose)
			print_optional("  fence ", get_string(task, "fence"));
	} else {
		print_age("  since ", task, "submitted");
	}
	putchar('\n');
}

static void
print_last_end(const json_t *task)
{
	const json_t *attempts = json_object_get(task, "attempts");
	const json_t *last = json_array_get(attempts, json_array_size(attempts) - 1);
	char outcome[TASK_TEXT_SIZE];

	if (!last)
		return;
	print_labelled("Last end", "attempt %lld", get_count(last, "attempt"));
	print_optional(" on ", get_string(last, "worker"));
	print_optional(": ", task_outcome(last, outcome));
	putchar('\n');
}

static void
print_live(const json_t *task)
{
	print_heading(task);
	task_print_job(task);
	task_print_conditions(task);
	if (get_string(json_object_get(task, "task"), "restart")) {
		print_labelled("Service", "it restarts whenever it ends; to stop it: zkq cancel %s",
		    get_string(task, "id"));
		putchar('\n');
	}

	print_last_end(task);
	print_max_priority(task);

	const bool has_position = json_object_get(task, "higher") != NULL;
	if (has_position)
		print_waiting(task);
	if (get_bool(task, "preemptible"))
		print_out("Preempt   may be stopped for a long-waiting task of higher priority\n");
	if (get_bool(task, "lost_at_once") || json_object_get(task, "lost_after_seconds"))
		print_loss(task);
	if (get_string(task, "remedy")) {
		char *remedy = print_add_connection(get_string(task, "remedy"));

		print_labelled("To run", "%s", remedy);
		free(remedy);
		putchar('\n');
	}

	if (!get_bool(task, "has_leader") && get_string(task, "worker"))
		print_out("Leader    none: if its worker is lost, the task is not requeued until there is a leader\n");
}

static void
print_znode_paths(const json_t *paths)
{
	EACH_ITEM (path, paths) {
		print_labelled(path_index ? "" : "Znodes", "%s", json_string_value(path));
		putchar('\n');
	}
}

/* The id of the task if only one was explained, and it can need a retry. No method can be called during a listing. */
static char *only_failure;

static void
print_retry(const char *id)
{
	char *refusal = NULL;
	char *command = job_propose_retry(id, &refusal);
	char *text = print_add_connection(command ? command : refusal);

	print_labelled(command ? "Retry" : "No retry", "%s\n", text);
	free(text);
	free(command);
	free(refusal);
}

static void
print_explanation(const json_t *task, bool first)
{
	char *id = shell_quote(TASK_ID(task));

	free(only_failure);
	only_failure = NULL;
	if (first && task_has_failed(task) && !get_string(task, "retried_as") && !get_bool(task, "from_history"))
		only_failure = xstrdup(TASK_ID(task));

	if (!first)
		putchar('\n');
	if (task_has_ended(task)) {
		task_print_line(task);
		if (get_bool(task, "from_history"))
			print_out("Source    the queue's history\n");
		print_labelled("More", "zkq show %s", id);
		if (get_time(task, "started"))
			print_out("; zkq logs %s", id);
		putchar('\n');
	} else {
		print_live(task);
	}
	free(id);
	if (settings.verbose)
		print_znode_paths(json_object_get(task, "paths"));
	if (json_object_get(task, "next_member")) {
		print_out("\nA waiting member:\n");
		print_explanation(json_object_get(task, "next_member"), true);
	}
}

static int
cmd_explain(int argc, char **argv)
{
	const int code = task_query("task.explain", json_object(), argv, print_explanation, NULL);

	if (only_failure)
		print_retry(only_failure);
	free(only_failure);
	return code;
}

const struct command command_explain = {
	.name = "explain",
	.about = "explain why a task is waiting, and what to do",
	.usage = "zkq explain [OPTIONS] ID...\n"
		 "zkq explain [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.everyday = "Selection: queue name state\n"
		    "Output: json verbose",
	.examples = "zkq explain last\n"
		    "zkq explain --queue=render --state=waiting",
	.notes = "ID may be a name, 'last', or '-' for stdin. This command works without a dispatcher. zkq-status(1) "
		 "lists the reasons.",
	.options = options,
	.reads = true,
	.run = cmd_explain,
};
