/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit_stream.c: submits independent tasks, one JSON object per line. A regular file is validated completely before
 * anything is sent; a pipe is sent as it arrives. Ids are printed in the order of the lines.
 *
 * Earlier lines may have been accepted when an error occurs, so no error is fatal here: the open calls end first, and
 * the user learns the outcome of every line that was sent.
 */
#include "config.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/output.h"
#include "base/words.h"
#include "cli/common/last_id.h"
#include "cli/common/number.h"
#include "cli/define/script.h"
#include "cli/define/task_options.h"
#include "cli/files/files.h"
#include "cli/files/local_files.h"
#include "cli/submit/stream_lines.h"
#include "cli/submit/submit.h"
#include "core/util/alloc.h"
#include "files/output_path.h"

#define SCRIPTS_KEPT 100         /* packed scripts, of up to 86 kB each */
#define BATCH_TASKS 500          /* lines in one call */
#define BATCH_BYTES (256 * 1024) /* a batch must not time out while those before it are written */
#define BATCHES_OPEN 4           /* calls at once: keeps the servers busy and memory small */
#define PROGRESS_MS 200
#define TOKEN_LENGTH 12 /* the length of an id's last part, without the "x" and the index of a task in a batch */

/* ---- batches ---- */

struct batch {
	struct batch *next;
	json_t *tasks; /* the lines, as strings, or as objects if they may have been changed */
	int64_t line[BATCH_TASKS];
	/*
	 * No other batch may be sent at the same time. A call that must first connect or look up dependencies could be
	 * overtaken, and tasks with idempotency keys are so slow that the following call could time out.
	 */
	bool alone;
	json_t *reply; /* NULL until the call has ended */
};

/* Accepted lines whose ids differ only in the number at their end. */
struct run {
	char first_id[ZKQ_ID_SIZE], last_id[ZKQ_ID_SIZE];
	int64_t first_line, last_line;
};

static struct {
	const char *name, *queue;
	bool hold, terminal;
	struct batch *first, *last; /* sent but not printed, in the order of their lines */
	int open;
	json_t *writers; /* the line number for each output file */
	struct run *runs;
	size_t run_count;
	int64_t accepted, existed, refused, unknown;
	int64_t printed;           /* the number of items printed with --json */
	int64_t last_line;         /* the last line whose outcome was printed */
	bool cut;                  /* some lines were not sent */
	char last_id[ZKQ_ID_SIZE]; /* the last id that was accepted */
	json_t *scripts;           /* the fields for each version of a script that was packed */
	int64_t began_ms, shown_ms;
	int code; /* the exit code for a task that was not accepted; nothing more is sent */
} state;

static void
free_batch(struct batch *batch)
{
	json_decref(batch->tasks);
	json_decref(batch->reply);
	free(batch);
}

/* Rejects a line that would overwrite the output file of an earlier one. Returns 0, or the exit code. */
static int
check_output_file(const json_t *task, const char *field, int64_t number)
{
	const char *file = get_string(task, field);
	const char *name = get_string(task, "name");

	/* A service appends, and a relative path without a cwd is in a scratch directory. */
	if (!file || get_string(task, "restart") || (file[0] != '/' && !get_string(task, "cwd")))
		return 0;
	if (!name)
		name = json_string_value(get_element(task, "argv", 0));

	char *absolute = xasprintf("%s/%s", file[0] == '/' ? "" : get_string(task, "cwd"), file);
	char *current = get_current_dir_name();
	char *path = output_path_canonical(absolute, current);
	char *key = xasprintf("%s\n%s", path, name && output_path_uses(path, "{name} %x") ? name : "");
	int64_t writer = number;

	if (!output_path_uses(path, "{id} %j %A") && !output_path_is_device(path)) {
		writer = get_int(state.writers, key, number);
		put_int(state.writers, key, writer);
	}

	if (writer != number)
		cli_fail(EXIT_DATA, "Invalid", NULL, false,
		    "%s: lines %lld and %lld would overwrite the same file, %s; put {id} into its name", state.name,
		    (long long)writer, (long long)number, path);
	free(key);
	free(path);
	free(current);
	free(absolute);
	return writer != number ? EXIT_DATA : 0;
}

/* Many lines run the same script, which is packed again only if it has changed. */
static int
send_script(json_t *task, const struct script *script)
{
	struct stat file;

	if (json_object_get(task, "inputs") || stat(script->path, &file) != 0)
		return files_send(task, script, NULL, NULL);

	char *key = xasprintf("%lld.%ld %lld %s", (long long)file.st_ctime, file.st_ctim.tv_nsec,
	    (long long)file.st_size, script->path);
	json_t *fields = json_object_get(state.scripts, key);
	int code = 0;
	if (!fields) {
		if (json_object_size(state.scripts) == SCRIPTS_KEPT)
			json_object_clear(state.scripts);
		fields = put_value(state.scripts, key, json_object());
		code = files_send(fields, script, NULL, NULL);
	}
	json_object_update(task, fields);
	free(key);
	return code;
}

/* Appends a line to the batch, with the local script that it runs. Returns 0, or the exit code. */
static int
add_line(struct batch *batch, const char *line, int64_t number)
{
	json_auto_t *task = parse_json(line, JSON_REJECT_DUPLICATES, NULL);
	const bool redirects = get_string(task, "stdout") || get_string(task, "stderr");
	struct script *script = NULL;
	int code = script_load_line(task, NULL, &script);

	script_note_in_place();

	if (code == 0 && script)
		code = send_script(task, script);
	if (code == 0)
		code = task_resolve_line_output(task, NULL);
	if (code == 0)
		code = check_output_file(task, "stdout", number);
	if (code == 0)
		code = check_output_file(task, "stderr", number);

	/* The method reports a line that is not UTF-8, or not JSON. */
	if (code == 0)
		add_value(batch->tasks, script || redirects ? json_incref(task) : json_string_nocheck(line));
	batch->alone |= json_object_get(task, "after") || json_object_get(task, "after_any") ||
	    json_object_get(task, "after_fail") || json_object_get(task, "receive") ||
	    json_object_get(task, "idempotency_key");
	script_free_list(script);
	return code;
}

/* Reads the lines that are available. With block, it waits for the first one. */
static struct batch *
read_batch(struct stream_lines *lines, bool block, enum lines_result *result, int *code)
{
	struct batch *batch = xcalloc(1, sizeof *batch);
	size_t bytes = 0;
	char *line;

	batch->tasks = json_array();
	for (int count = 0; count < BATCH_TASKS && bytes < BATCH_BYTES; count++) {
		*result = stream_lines_next(lines, block && count == 0, &line, code);
		if (*result != LINES_ONE)
			break;

		*code = add_line(batch, line, lines->number);
		if (*code) {
			*result = LINES_BAD;
			break;
		}

		batch->line[count] = lines->number;
		bytes += strlen(line) +
		    json_string_length(json_object_get(json_array_get(batch->tasks, count), "files_base64"));
	}
	return batch;
}

static json_t *
make_request(const struct batch *batch, bool dry)
{
	return json_pack("{ss sO sb sb}", "queue", state.queue, "tasks", batch->tasks, "hold", state.hold, "dry_run",
	    dry);
}

/* line is an element of the tasks of a batch. */
static bool
has_large_input(json_t *line)
{
	json_auto_t *task = json_is_string(line) ? parse_json(json_string_value(line), 0, NULL) : json_incref(line);
	size_t len = 0;

	free(get_bytes(task, "stdin", &len));
	return len > TASK_INPUT_MAX;
}

/* Validates a batch, and removes its lines from the first invalid one on. Returns 0, or the exit code. */
static int
check_batch(struct batch *batch)
{
	json_t *reply;

	if (cli_try("task.submit", make_request(batch, true), NULL, NULL, &reply) == ZKQ_OK) {
		submit_print_warnings(reply);
		return 0;
	}

	json_t *error = json_object_get(reply, "error");
	const size_t valid = (size_t)get_int(error, "index", 0);
	if (has_string(error, "field", "queue"))
		put_string(error, "message", "queue: all lines must go to one queue; use --queue=NAME");
	if (has_string(error, "field", "stdin") && has_large_input(json_array_get(batch->tasks, valid)))
		put_format(error, "message", "%s; use --file, which uploads larger input",
		    get_string(error, "message"));
	if (json_object_get(error, "index"))
		put_format(error, "message", "%s, line %lld: %s", state.name, (long long)batch->line[valid],
		    get_string(error, "message"));

	/* The lines before this one are sent, so repeating the command is not safe. */
	if (valid > 0 || state.first)
		put_bool(error, "retry_safe", false);
	while (json_array_size(batch->tasks) > valid)
		json_array_remove(batch->tasks, json_array_size(batch->tasks) - 1);
	return cli_report(reply);
}

/* ---- printing ---- */

static const char *
format_lines(int64_t first, int64_t last, char text[64])
{
	if (first == last)
		snprintf(text, 64, "line %lld", (long long)first);
	else
		snprintf(text, 64, "lines %lld-%lld", (long long)first, (long long)last);
	return text;
}

/* Reports count lines, from index first on, that have the same error. */
static void
report_failed(const struct batch *batch, size_t first, size_t count, const json_t *item)
{
	const json_t *error = json_object_get(item, "error");
	const bool unknown = has_string(error, "code", "OutcomeUnknown");
	const int code = has_string(error, "code", "NoQueue") ? EXIT_DATA : cli_exit_code(error);
	char lines[64];

	/* The error of the call suggests a queue with a similar name. */
	if (has_string(json_object_get(batch->reply, "error"), "code", "NoQueue"))
		error = json_object_get(batch->reply, "error");

	const char *hint = get_string(error, "hint");
	format_lines(batch->line[first], batch->line[first + count - 1], lines);
	if (unknown && get_string(item, "id"))
		cli_message("%s, %s: %s (the first would be %s)", state.name, lines,
		    print_advice(get_string(error, "message")), get_string(item, "id"));
	else
		cli_message("%s, %s: %s%s%s%s", state.name, lines,
		    unknown ? "" : "not accepted: ", print_advice(get_string(error, "message")),
		    hint ? cli_hint_separator(error) : "", print_advice(hint ? hint : ""));
	if (!state.code || code == EXIT_TEMPORARY)
		state.code = code;
	if (unknown)
		state.unknown += (int64_t)count;
	else
		state.refused += (int64_t)count;
}

/* Remembers accepted ids compactly, because there may be millions. */
static void
remember_id(const char *id, int64_t line)
{
	const size_t stem = (size_t)(strrchr(id, '.') + 1 - id) + TOKEN_LENGTH;

	if (strncmp(state.last_id, id, stem) != 0) {
		/* The array grows whenever its length reaches a power of two. */
		if ((state.run_count & (state.run_count - 1)) == 0)
			state.runs = xreallocarray(state.runs, 2 * state.run_count + 1, sizeof *state.runs);
		snprintf(state.runs[state.run_count].first_id, ZKQ_ID_SIZE, "%s", id);
		state.runs[state.run_count++].first_line = line;
	}
	state.runs[state.run_count - 1].last_line = line;
	snprintf(state.runs[state.run_count - 1].last_id, ZKQ_ID_SIZE, "%s", id);
	snprintf(state.last_id, sizeof state.last_id, "%s", id);
}

static void
print_item(json_t *item, int64_t line)
{
	const bool accepted = !json_object_get(item, "error");

	if (accepted) {
		state.accepted++;
		state.existed += get_bool(item, "existed");
		cli_accepted();
		remember_id(get_string(item, "id"), line);
		submit_warn_if_failed(item);
	}

	if (settings.json) {
		/* The index counts the tasks of the whole input, not those of one call. */
		put_int(item, "index", state.printed++);
		put_int(item, "line", line);
		cli_print_item("task.submit", item);
	} else if (accepted) {
		print_out("%s\n", state.last_id);
	}
	state.last_line = line;
}

static void
print_batch(struct batch *batch)
{
	const size_t count = json_array_size(batch->tasks);
	json_t *items = json_object_get(batch->reply, "items");

	/* Without items, the call has failed before it sent anything. */
	if (!items && !state.last_line) {
		state.code = cli_report(batch->reply);
		state.cut = true;
		return;
	}

	if (!items)
		items = put_value(batch->reply, "items", json_array());
	while (json_array_size(items) < count)
		add_value(items, json_pack("{sO}", "error", json_object_get(batch->reply, "error")));

	/* Consecutive lines with the same error share one message. */
	size_t first = 0;

	for (size_t i = 0; i < count; i++) {
		json_t *error = json_object_get(json_array_get(items, i), "error");

		print_item(json_array_get(items, i), batch->line[i]);
		if (json_equal(error, json_object_get(json_array_get(items, i + 1), "error")))
			continue;
		if (error)
			report_failed(batch, first, i + 1 - first, json_array_get(items, first));
		first = i + 1;
	}
	fflush(stdout);
}

static void
show_progress(bool last)
{
	char text[64];
	const int64_t now = cli_now();
	const double seconds = (double)(now - state.began_ms) / 1000;

	if (!state.terminal || (!last && now - state.shown_ms < PROGRESS_MS))
		return;
	state.shown_ms = now;
	snprintf(text, sizeof text, "%lld accepted  %.0f/s", (long long)state.accepted,
	    seconds > 0 ? (double)state.accepted / seconds : 0.0);
	if (last)
		print_format(stderr, "\r%40s\r", "");
	else
		print_format(stderr, "\r%-40s", text);
}

/*
 * Repeats the accepted ids on standard error if they may not have reached the reader of standard output. Without them,
 * the user could not find the tasks.
 */
static void
print_unread_ids(void)
{
	char lines[64];

	if (!state.accepted || !output_unread())
		return;
	for (const struct run *run = state.runs; run < state.runs + state.run_count; run++) {
		const bool several = run->last_line > run->first_line;

		cli_message("%s, %s: accepted as %s%s%s", state.name,
		    format_lines(run->first_line, run->last_line, lines), run->first_id, several ? " to " : "",
		    several ? run->last_id : "");
	}
}

static void
print_summary(int code)
{
	char number[3][NUMBER_SIZE];
	char existed[64] = "";
	char other[128] = "";
	char cut[64] = "";

	if (state.existed)
		snprintf(existed, sizeof existed, ", %s of them earlier with the same idempotency key",
		    number_grouped(state.existed, number[1]));
	if (state.refused || state.unknown)
		snprintf(other, sizeof other, "; %s not accepted, %s unknown", number_grouped(state.refused, number[1]),
		    number_grouped(state.unknown, number[2]));
	if (state.cut && state.last_line)
		snprintf(cut, sizeof cut, "; nothing after line %lld was sent", (long long)state.last_line);
	else if (state.cut)
		snprintf(cut, sizeof cut, "; nothing was sent");
	if (!settings.quiet || code)
		cli_message("%s task%s accepted in %.2f s%s%s%s", number_grouped(state.accepted, number[0]),
		    plural(state.accepted), (double)(cli_now() - state.began_ms) / 1000, existed, other, cut);
}

/* ---- sending ---- */

static void
keep_reply(void *context, int error, json_t *reply)
{
	((struct batch *)context)->reply = json_incref(reply);
}

/* Lets the open calls run, and prints the batches that have ended. Waits at most limit_ms, or until fd is readable. */
static void
run_calls(int64_t limit_ms, int fd)
{
	if (state.first && !state.first->reply)
		cli_poll(limit_ms, fd);
	while (state.first && state.first->reply) {
		struct batch *batch = state.first;

		print_batch(batch);
		state.first = batch->next;
		state.open--;
		free_batch(batch);
	}
	show_progress(false);
}

static void
send_batch(struct batch *batch)
{
	const bool must_connect = !state.first && !state.last_line;

	if (must_connect)
		batch->alone = true;
	while (state.open >= BATCHES_OPEN || (state.first && (batch->alone || state.last->alone)))
		run_calls(PROGRESS_MS, -1);
	if (state.code) {
		state.cut = true;
		free_batch(batch);
		return;
	}

	if (state.first)
		state.last->next = batch;
	else
		state.first = batch;
	state.last = batch;
	state.open++;
	cli_start("task.submit", make_request(batch, false), NULL, keep_reply, batch);
	run_calls(0, -1);
}

/* Reads and sends until the end, the first invalid line, or the first task that is not accepted. */
static int
send_lines(struct stream_lines *lines, bool checked)
{
	enum lines_result result = LINES_ONE;
	int code = 0;

	state.began_ms = cli_now();
	files_set_queue(state.queue, false);
	json_object_clear(state.scripts);
	while (!code && !state.code && result != LINES_END) {
		struct batch *batch = read_batch(lines, !state.first, &result, &code);

		if (!checked && json_array_size(batch->tasks) > 0) {
			const int invalid = check_batch(batch);

			if (invalid)
				code = invalid;
		}

		if (json_array_size(batch->tasks))
			send_batch(batch);
		else
			free_batch(batch);
		if (result == LINES_NONE_YET)
			run_calls(PROGRESS_MS, lines->fd);
	}
	state.cut |= code || result != LINES_END;
	while (state.first)
		run_calls(PROGRESS_MS, -1);
	show_progress(true);

	/* EXIT_TEMPORARY (unknown outcome) takes precedence. EXIT_UNAVAILABLE would promise that nothing was sent. */
	if (!code || state.code == EXIT_TEMPORARY)
		code = state.code;
	if (code == EXIT_UNAVAILABLE && state.accepted)
		code = EXIT_TEMPORARY;

	print_unread_ids();
	free(state.runs);
	if (state.accepted)
		last_id_save(settings.zk, settings.root, state.last_id);
	print_summary(code);
	if (state.accepted)
		submit_warn_if_stuck(state.last_id);
	return code;
}

/* Validates all lines, and counts them. Returns 0 or the exit code. */
static int
check_lines(struct stream_lines *lines, int64_t *count)
{
	enum lines_result result = LINES_ONE;
	int code = 0;

	while (!code && result != LINES_END) {
		struct batch *batch = read_batch(lines, true, &result, &code);

		if (!code)
			code = check_batch(batch);
		*count += (int64_t)json_array_size(batch->tasks);
		free_batch(batch);
	}
	return code;
}

static int
submit_lines(struct stream_lines *lines, bool dry)
{
	const off_t start = lseek(lines->fd, 0, SEEK_CUR); /* a script may have consumed part of standard input */
	char number[NUMBER_SIZE];
	struct stat status;
	int64_t count = 0;

	if (!dry && (fstat(lines->fd, &status) != 0 || !S_ISREG(status.st_mode)))
		return send_lines(lines, false);

	const int code = check_lines(lines, &count);
	if (code == 0 && dry && !settings.quiet)
		cli_message("%s: %s line%s, each a task; nothing was sent", lines->name, number_grouped(count, number),
		    plural(count));
	if (code && !dry)
		cli_message("%s: nothing was sent", lines->name);
	if (code || dry)
		return code;
	if (lseek(lines->fd, start, SEEK_SET) < 0)
		return cli_fail_file(EXIT_IO, "rewind", lines->name);
	*lines =
	    (struct stream_lines){ .fd = lines->fd, .name = lines->name, .data = lines->data, .size = lines->size };
	return send_lines(lines, true);
}

int
submit_stream(const char *file, const char *queue, bool hold, bool dry)
{
	const bool is_stdin = strcmp(file, "-") == 0;
	struct stream_lines lines = { .fd = is_stdin ? STDIN_FILENO : open(file, O_RDONLY | O_CLOEXEC),
		.name = is_stdin ? "standard input" : file };

	if (lines.fd < 0)
		return cli_fail_file(EXIT_NO_INPUT, "open", file);
	local_confine();
	state.name = lines.name;
	state.queue = queue;
	state.hold = hold;

	/* If the ids go to the same terminal, they show the progress. */
	state.terminal = isatty(STDERR_FILENO) && !isatty(STDOUT_FILENO) && !settings.quiet;
	state.writers = json_object();
	state.scripts = json_object();
	files_set_queue(queue, true); /* until the lines have been validated */
	const int code = submit_lines(&lines, dry);
	json_decref(state.writers);
	json_decref(state.scripts);
	free(lines.data);
	if (!is_stdin)
		close(lines.fd);
	return code;
}
