/* SPDX-License-Identifier: Apache-2.0 */
/*
 * follow_job.c: follows a job until it ends. The output of a member is fetched only when the member has ended, and for
 * one member at a time, so outputs do not mix, only the last attempt is shown, and nothing has to be buffered.
 */
#include "config.h"

#include "cli/submit/follow_job.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/output.h"
#include "base/words.h"
#include "cli/common/number.h"
#include "cli/common/output_stream.h"
#include "cli/submit/job_progress.h"
#include "core/util/alloc.h"

#define WARNINGS_SHOWN 20 /* the maximum number of warnings about incomplete output */

static struct {
	const char *id;
	const struct follow_options *options;
	json_t *members;      /* by number, ascending: "tag" and some fields of the task; NULL if not needed */
	void *next;           /* with keep_order, the iterator of members that is to be shown next */
	json_t *ended;        /* the results of members that were not shown yet, by number, in the order of arrival */
	json_t *job;          /* the last item of the wait for the job; NULL until then */
	json_t *failure;      /* the reply of a wait that has failed */
	json_t *received;     /* the set of the names of the returned files */
	int error, waits;     /* the error code that goes with 'failure'; the number of waits still running */
	int incomplete;       /* members whose output or files could not be fetched */
	const json_t *stages; /* of a stored definition; NULL = this process has submitted the job */
	bool has_bar;         /* a progress bar is shown */
} state;

/* The member whose output is being shown. */
struct shown {
	int64_t number;
	const char *tag; /* NULL = none */
	bool in_line[2]; /* the last line of standard output or standard error has no newline yet */
};

/* ---- data from the submission ---- */

bool
follow_job_needs_members(const json_t *job, const struct follow_options *options)
{
	bool returns = json_object_get(json_object_get(job, "defaults"), "return");

	EACH_ITEM (task, json_object_get(job, "tasks"))
		returns |= json_object_get(task, "return") != NULL;
	return options->tag || options->keep_order || (options->output && returns);
}

static const char *
format_number(const json_t *member, char text[NUMBER_SIZE])
{
	snprintf(text, NUMBER_SIZE, "%lld", get_count(member, "member"));
	return text;
}

void
follow_job_add_member(void *context, json_t *member)
{
	const json_t *task = json_object_get(member, "task");
	const char *label = get_string(task, get_string(task, "on") ? "on" : "label");
	char number[NUMBER_SIZE];
	size_t len;
	char *item = get_bytes(member, "item", &len);

	format_number(member, number);
	/* A newline or a tab in the tag would break the format. */
	const char *name = label ? label : number;
	char *tag = terminal_cut(item ? item : name, 0);
	if (!state.members)
		state.members = json_object();
	json_t *known = put_value(state.members, number,
	    copy_members(json_object(), task, "return script_returns label index receive_stages"));
	if (label && !item && json_object_get(task, "index"))
		put_format(known, "tag", "%s[%lld]", tag, get_count(task, "index"));
	else
		put_format(known, "tag", "%s", tag);
	free(tag);
	free(item);
}

/* Returns whether a list such as "1-3,7" has the number. */
static bool
has_number(const char *list, int64_t number)
{
	for (char *end; *list; list = end + (*end != '\0')) {
		const int64_t first = strtoll(list, &end, 10), last = *end == '-' ? strtoll(end + 1, &end, 10) : first;

		if (first <= number && number <= last)
			return true;
	}
	return false;
}

/* Like follow_job_add_member(), for the result of a member of state.stages. */
static void
add_stored_member(const json_t *member)
{
	char number[NUMBER_SIZE];

	if (!state.members)
		state.members = json_object();
	json_t *known = put_value(state.members, format_number(member, number), json_object());
	EACH_ITEM (stage, state.stages) {
		const json_t *task = json_object_get(stage, "task");

		if (!has_number(get_string_or(stage, "numbers", ""), get_count(member, "member")))
			continue;
		copy_members(known, task, "label receive receive_stages");
		put_int(known, "index", get_count(member, "member") - get_int(stage, "offset", 0));
		if (get_string(task, "on")) /* as with --all-workers */
			put_string(known, "tag", get_string(member, "worker"));
	}
}

/* ---- showing a member ---- */

static void
show_data(struct shown *shown, int stream, const char *data, size_t len)
{
	json_t *item =
	    json_pack("{sI ss}", "member", (json_int_t)shown->number, "stream", stream ? "stderr" : "stdout");
	char *text;
	size_t size;
	FILE *out = xcheck(open_memstream(&text, &size));

	for (const char *end = data + len, *next; data < end; data = next) {
		const char *newline = memchr(data, '\n', (size_t)(end - data));

		next = newline ? newline + 1 : end;
		if (shown->tag && !shown->in_line[stream])
			fprintf(out, "%s\t", shown->tag);
		fwrite(data, 1, (size_t)(next - data), out);
		shown->in_line[stream] = !newline;
	}
	if (fclose(out) != 0)
		out_of_memory();
	put_bytes(item, "data", text, size);
	job_progress_erase();
	output_stream_show(item);
	follow_check_reader();
	json_decref(item);
	free(text);
}

static void
on_output(void *shown, json_t *item)
{
	size_t len;
	char *data = get_bytes(item, "data", &len);

	if (data)
		show_data(shown, has_string(item, "stream", "stderr"), data, len);
	free(data);
}

static void
report_incomplete(const json_t *member, const json_t *problem)
{
	job_progress_erase();
	if (++state.incomplete <= WARNINGS_SHOWN)
		cli_message("%s[%lld]: the output is incomplete: %s", state.id, get_count(member, "member"),
		    get_string(problem, "message"));
}

static void
fetch_output(const json_t *member, struct shown *shown)
{
	json_t *request = json_pack("{ss sb}", "id", get_string(member, "id"), "raw", true), *reply;

	if (settings.timeout_given)
		put_ms(request, "timeout_seconds", cli_left());
	const int error = cli_try("task.output", request, on_output, shown, &reply);
	const json_t *problem = json_object_get(reply, error == ZKQ_OK ? "incomplete" : "error");
	if (problem)
		report_incomplete(member, problem);
}

static void
show_output(const json_t *member, const char *tag)
{
	const size_t out = (size_t)get_count(member, "stdout_bytes"), err = (size_t)get_count(member, "stderr_bytes");
	struct shown shown = { .number = get_int(member, "member", 0), .tag = settings.json ? NULL : tag };
	size_t len;
	char *tail = get_exact_tail(member, &len);
	const bool sizes_unknown = has_string(member, "state", "done") && !get_bool(member, "log_complete");

	/* The result holds all of a short output, but does not separate the streams. */
	if (out + err != len || (out && err) || sizes_unknown)
		fetch_output(member, &shown);
	else if (len)
		show_data(&shown, err > 0, tail, len);
	free(tail);
	/*
	 * End an unfinished line. Otherwise the next tag would be in the middle of it, or the progress bar would
	 * overwrite it.
	 */
	for (int stream = 0; stream < 2; stream++)
		if (shown.in_line[stream] && !settings.json && (tag || isatty(stream ? STDERR_FILENO : STDOUT_FILENO)))
			show_data(&shown, stream, "\n", 1);
	output_stream_end();
}

static void
receive_files(const json_t *member, const json_t *known)
{
	json_auto_t *names = json_array();

	job_progress_erase();
	state.incomplete += !follow_receive(member, known, names);
	EACH_ITEM (name, names)
		json_object_set_nocheck(state.received, json_string_value(name), json_true());
}

/* Shows one member, and returns false if none is ready. */
static bool
show_next_member(void)
{
	/*
	 * With keep_order, wait for the next member by number. Once all waits have ended, skip a member that has no
	 * result.
	 */
	const bool ordered = state.options->keep_order && state.next;
	void *entry = ordered ? json_object_iter_at(state.ended, json_object_iter_key(state.next))
			      : json_object_iter(state.ended);

	if (ordered && (entry || state.waits == 0))
		state.next = json_object_iter_next(state.members, state.next);
	if (!entry)
		return ordered && state.waits == 0;
	const json_t *member = json_object_iter_value(entry);
	if (state.stages)
		add_stored_member(member);
	json_t *known = json_object_get(state.members, json_object_iter_key(entry));
	if (!output_broken())
		show_output(member, state.options->tag || state.stages ? get_string(known, "tag") : NULL);
	if (get_count(member, "files_bytes") > 0 && (state.stages || json_object_get(known, "return")))
		receive_files(member, known);
	if (settings.json)
		cli_print_item("task.wait", member);
	if (get_bool(member, "orphans_killed"))
		job_progress_erase();
	follow_warn_of_orphans(member);
	json_object_del(state.ended, json_object_iter_key(entry));
	return true;
}

/* ---- waiting ---- */

static void
on_member(void *context, json_t *member)
{
	char number[NUMBER_SIZE];

	if (json_object_get(member, "error"))
		report_incomplete(member, json_object_get(member, "error"));
	else
		json_object_set(state.ended, format_number(member, number), member);
}

static void
on_job(void *context, json_t *item)
{
	if (!json_object_get(item, "progress")) {
		state.job = json_incref(item);
		return;
	}
	follow_job_progress(json_object_get(item, "progress"));
	if (state.has_bar)
		job_progress_update(item);
}

static void
on_reply(void *context, int error, json_t *reply)
{
	state.waits--;
	if (error == ZKQ_OK || state.failure)
		return;
	state.error = error;
	state.failure = json_incref(reply);
}

static void
start_wait(const char *suffix, bool progress, zkq_json_item_fn *on_item)
{
	json_t *request = json_pack("{s[s+] sb}", "ids", state.id, suffix, "progress", progress);

	if (settings.timeout_given)
		put_ms(request, "timeout_seconds", cli_left());
	state.waits++;
	cli_start("task.wait", request, on_item, on_reply, NULL);
}

static int
report_job(void)
{
	const json_t *error = json_object_get(state.job, "error");
	const size_t files = json_object_size(state.received);

	if (error)
		return cli_fail(EXIT_ZKQ_ERROR, get_string(error, "code"), state.id, false, "%s: %s", state.id,
		    get_string(error, "message"));
	if (settings.json)
		cli_print_item("task.wait", state.job);
	if (!state.options->output)
		follow_warn_of_orphans(state.job); /* otherwise each member had its own warning */
	if (files && !settings.quiet)
		cli_message("received %zu file%s", files, plural(files));
	const int code = job_report_end(state.job,
	    !settings.quiet && (state.has_bar || settings.verbose || !has_string(state.job, "state", "done")));
	if (follow_interrupted() && has_string(state.job, "state", "cancelled"))
		return EXIT_SIGNAL + follow_interrupted();
	if (state.incomplete)
		return cli_fail(EXIT_ZKQ_ERROR, "OutputIncomplete", state.id, false,
		    "%s: the job ended with exit status %d, but the output or files of %d members are incomplete",
		    state.id, code, state.incomplete);
	return follow_check_collisions(code);
}

int
follow_job(const char *id, const json_t *job, const struct follow_options *options)
{
	state.has_bar = isatty(STDERR_FILENO) && !settings.quiet;
	state.id = id;
	state.stages = json_object_get(job, "stages");
	state.options = options;
	state.next = json_object_iter(state.members);
	state.ended = json_object();
	state.received = json_object();
	follow_begin(id, "job", options, json_object_get(job, "defaults"));
	start_wait("", true, on_job);
	if (options->output)
		start_wait("[*]", false, on_member);
	while (!state.failure) {
		const bool shown = show_next_member();

		if (!shown && state.waits == 0)
			break;
		job_progress_show();
		const int64_t idle_ms = state.has_bar ? JOB_PROGRESS_MS : -1;

		cli_poll(shown ? 0 : idle_ms, -1);
	}
	job_progress_erase();
	if (state.failure)
		return follow_end(state.error, state.failure);
	follow_end(ZKQ_OK, NULL);
	const int code = report_job();

	/* The caller may follow another job. */
	json_decref(state.members);
	json_decref(state.ended);
	json_decref(state.job);
	json_decref(state.received);
	memset(&state, 0, sizeof state);
	return code;
}
