/* SPDX-License-Identifier: Apache-2.0 */
/*
 * results_csv.c: prints tasks as CSV; see results_csv.h.
 */
#include "config.h"

#include "cli/task/results_csv.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/output.h"
#include "base/words.h"
#include "core/util/alloc.h"

#define DEFAULT_FIELDS "id,name,state,exit,seconds,tail,orphans_killed,given_up"

enum format {
	FORMAT_CELL, /* as in a table */
	FORMAT_TEXT, /* a member of the task, unchanged */
	FORMAT_ID,
	FORMAT_EXIT,
	FORMAT_RUN_TIME,
	FORMAT_CPU,
	FORMAT_MEMORY,
	FORMAT_STORED,
	FORMAT_WAIT,
	FORMAT_AGE,
	FORMAT_TAIL,
	FORMAT_LEFT_FILES, /* their directory on the worker */
	FORMAT_FLAG,       /* "true", or empty */
};

struct column {
	const char *field;
	enum format format;
	const char *member; /* for FORMAT_TEXT and FORMAT_FLAG */
	int cell;           /* for FORMAT_CELL: the index in task_columns */
};

struct csv {
	struct column *columns;
	int count;
	bool needs_cells;
	bool terminal;
};

/* The default columns, and those whose values differ from the cells of a table. */
static const struct column own_columns[] = {
	{ "id", .format = FORMAT_ID },
	{ "name", FORMAT_TEXT, .member = "name" },
	{ "state", FORMAT_TEXT, .member = "state" },
	{ "item", FORMAT_TEXT, .member = "item" },
	{ "scheduled", FORMAT_TEXT, .member = "scheduled_time" },
	{ "submitted", FORMAT_TEXT, .member = "submitted" },
	{ "started", FORMAT_TEXT, .member = "started" },
	{ "ended", FORMAT_TEXT, .member = "ended" },
	{ "exit", .format = FORMAT_EXIT },
	{ "seconds", .format = FORMAT_RUN_TIME },
	{ "time", .format = FORMAT_RUN_TIME },
	{ "cpu", .format = FORMAT_CPU },
	{ "mem", .format = FORMAT_MEMORY },
	{ "stored", .format = FORMAT_STORED },
	{ "wait", .format = FORMAT_WAIT },
	{ "age", .format = FORMAT_AGE },
	{ "tail", .format = FORMAT_TAIL },
	{ "orphans_killed", FORMAT_FLAG, .member = "orphans_killed" },
	{ "left_files", .format = FORMAT_LEFT_FILES },
	{ "given_up", FORMAT_FLAG, .member = "given_up" },
	{ 0 },
};

/* ---- choosing columns ---- */

/* Returns the index of the field in task_columns, or -1. */
static int
find_cell(const char *field)
{
	for (int i = 0; i < TASK_COLUMNS; i++)
		if (strcasecmp(task_columns[i].field, field) == 0)
			return i;
	return -1;
}

static int
report_unknown(const char *field)
{
	char names[512] = "";

	for (int i = 0; i < TASK_COLUMNS; i++)
		append_format(names, sizeof names, ", ", "%s", task_columns[i].field);

	for (const struct column *own = own_columns; own->field; own++)
		if (find_cell(own->field) < 0)
			append_format(names, sizeof names, ", ", "%s", own->field);
	return cli_usage("option '--output': no field '%s'; the fields are: %s", field, names);
}

static int
add_column(struct csv *csv, const char *field)
{
	csv->columns = xreallocarray(csv->columns, (size_t)csv->count + 1, sizeof *csv->columns);
	for (const struct column *own = own_columns; own->field; own++) {
		if (strcasecmp(own->field, field) == 0) {
			csv->columns[csv->count++] = *own;
			return EXIT_OK;
		}
	}

	const int cell = find_cell(field);
	if (cell < 0)
		return report_unknown(field);
	csv->columns[csv->count++] = (struct column){ task_columns[cell].field, FORMAT_CELL, .cell = cell };
	csv->needs_cells = true;
	return EXIT_OK;
}

int
csv_new(const char *fields, struct csv **csv)
{
	struct csv *created = xcalloc(1, sizeof *created);
	char *list = xstrdup(fields ? fields : DEFAULT_FIELDS);
	int code = EXIT_OK;

	created->terminal = isatty(STDOUT_FILENO);
	for (char *rest = list; rest && code == EXIT_OK;)
		code = add_column(created, strsep(&rest, ","));
	free(list);
	if (code == EXIT_OK)
		*csv = created;
	else
		csv_destroy(created);
	return code;
}

void
csv_destroy(struct csv *csv)
{
	if (csv)
		free(csv->columns);
	free(csv);
}

bool
csv_has_column(const struct csv *csv, const char *field)
{
	for (int i = 0; i < csv->count; i++)
		if (strcmp(csv->columns[i].field, field) == 0)
			return true;
	return false;
}

/* ---- printing ---- */

struct row {
	const struct csv *csv;
	const json_t *task;
	FILE *out;
};

static void
write_string(FILE *out, const char *text)
{
	if (text)
		output_csv(out, text, strlen(text));
}

static void
write_member(FILE *out, const json_t *task, const char *key)
{
	size_t len;
	char *text = get_bytes(task, key, &len);

	if (text)
		output_csv(out, text, len);
	free(text);
}

static void
write_exit(FILE *out, const json_t *task)
{
	const int64_t signal = get_int(task, "signal", 0);
	const int64_t code = get_int(task, "exit", -1);

	if (signal > 0)
		print_format(out, "%d", (int)(EXIT_SIGNAL + signal));
	else if (code >= 0)
		print_format(out, "%d", (int)code);
}

static void
write_age(FILE *out, const json_t *task)
{
	const int64_t since_ms = get_time(task, task_has_ended(task) ? "ended" : "submitted");

	if (since_ms)
		print_format(out, "%.3f", (double)(cli_wall() - since_ms) / 1000);
}

static bool
has_run(const json_t *task)
{
	return task_has_ended(task) && get_string(task, "started");
}

static void
write_value(FILE *out, const struct column *column, const json_t *task, const char *const *cells)
{
	switch (column->format) {
	case FORMAT_CELL:
		write_string(out, cells[column->cell]);
		break;
	case FORMAT_TEXT:
		write_member(out, task, column->member);
		break;
	case FORMAT_ID:
		write_string(out, TASK_ID(task));
		break;
	case FORMAT_EXIT:
		write_exit(out, task);
		break;
	case FORMAT_RUN_TIME:
		if (has_run(task))
			print_format(out, "%.3f", get_real(task, "run_seconds"));
		break;
	case FORMAT_CPU:
		if (has_run(task))
			print_format(out, "%.3f", get_real(task, "cpu_seconds"));
		break;
	case FORMAT_MEMORY:
		if (has_run(task))
			print_format(out, "%lld", get_count(task, "max_rss_bytes"));
		break;
	case FORMAT_STORED:
		if (has_run(task))
			print_format(out, "%lld", get_count(task, "files_bytes"));
		break;
	case FORMAT_WAIT:
		if (task_wait_ms(task) >= 0)
			print_format(out, "%.3f", (double)task_wait_ms(task) / 1000);
		break;
	case FORMAT_AGE:
		write_age(out, task);
		break;
	case FORMAT_TAIL:
		if (!get_bool(task, "tail_masked"))
			write_member(out, task, "tail");
		break;
	case FORMAT_LEFT_FILES:
		if (json_object_get(task, "left_files"))
			write_string(out, get_string_or(json_object_get(task, "left_files"), "directory", "not kept"));
		break;
	case FORMAT_FLAG:
		if (get_bool(task, column->member))
			print_format(out, "true");
		break;
	}
}

static void
write_row(void *context, const char *const *cells)
{
	const struct row *row = context;

	for (int i = 0; i < row->csv->count; i++) {
		if (i > 0)
			putc(',', row->out);
		write_value(row->out, &row->csv->columns[i], row->task, cells);
	}

	putc('\n', row->out);
}

static void
write_task(FILE *out, const struct csv *csv, const json_t *task)
{
	static const char *const no_cells[TASK_COLUMNS];
	struct row row = { csv, task, out };

	if (csv->needs_cells)
		task_format_cells(task, write_row, &row);
	else
		write_row(&row, no_cells);
}

void
csv_print_task(const struct csv *csv, const json_t *task)
{
	char *line;
	size_t size;

	if (!csv->terminal) {
		write_task(stdout, csv, task);
		return;
	}

	FILE *out = xcheck(open_memstream(&line, &size));
	write_task(out, csv, task);
	fclose(out);
	terminal_write(stdout, line, size, true);
	free(line);
}

void
csv_print_header(const struct csv *csv)
{
	for (int i = 0; i < csv->count; i++)
		print_out("%s%s", i > 0 ? "," : "", csv->columns[i].field);
	putchar('\n');
}
