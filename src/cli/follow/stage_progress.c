/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stage_progress.c: counts the members of each stage by phase, and shows them as a table or in messages.
 *
 * The counts of a stage always add up to its size. The cursor rests on an empty line above the table, so erasing
 * everything below it removes the table, even after the terminal has rewrapped its lines or echoed a key.
 */
#include "config.h"

#include "cli/follow/stage_progress.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/words.h"
#include "core/util/alloc.h"

#define DEFAULT_ROWS 24
#define STATE_COLUMNS 9
#define TIME_COLUMNS 7
#define COUNTS_COLUMNS 30 /* long names are cut to leave this much for the counts */
#define NAME_COLUMNS_MIN 12
#define TEXT_SIZE 160
/* From the top left corner, tmux would copy the screen to its history, so this begins in the second column. */
#define ERASE_BELOW "\r \x1b[J\r"

/* A stage is in the first phase that one of its members has. */
enum phase {
	RUNNING,
	WAITING,
	FAILED,
	CANCELLED,
	SKIPPED,
	GIVEN_UP,
	DONE,
	KEPT,
	PHASES
};

static const struct {
	const char *word;
	int color; /* an SGR number */
	int rank;  /* if the table is too long, the lowest ranks are shown */
} phases[PHASES] = {
	[RUNNING] = { "running", 36, 0 },
	[WAITING] = { "waiting", 0, 1 },
	[FAILED] = { "failed", 31, 0 },
	[CANCELLED] = { "cancelled", 31, 2 },
	[SKIPPED] = { "skipped", 2, 2 },
	[GIVEN_UP] = { "given up", 33, 2 },
	[DONE] = { "done", 32, 2 },
	[KEPT] = { "kept", 32, 3 },
};
#define RANKS 4

struct stage {
	const char *name;
	long long size, last;     /* the number of members, and the highest member number */
	long long counts[PHASES]; /* of members */
	bool has_started;
	int64_t claimed_ms;           /* of the first member that was seen running; 0 = none */
	int64_t started_ms, ended_ms; /* from results; 0 = none */
};

static struct {
	struct stage *stages;
	int count, name_width;
	bool has_table;
	char *frame; /* what was drawn last */
	volatile sig_atomic_t is_drawn;
} state;

#define EACH_STAGE(stage) for (struct stage *stage = state.stages; stage && stage < state.stages + state.count; stage++)

/* ---- counting ---- */

static struct stage *
find_stage(int64_t number)
{
	EACH_STAGE (stage)
		if (number <= stage->last)
			return stage;
	return NULL;
}

static enum phase
get_phase(const struct stage *stage)
{
	enum phase phase = RUNNING;

	while (phase < KEPT && stage->counts[phase] == 0)
		phase++;

	/* The members of an array may be too short to be seen running. */
	return phase == WAITING && stage->started_ms ? RUNNING : phase;
}

static void
move_members(struct stage *stage, enum phase from, enum phase to, long long count)
{
	count = MIN(count, stage->counts[from]);
	stage->counts[from] -= count;
	stage->counts[to] += count;
}

/* Writes a text such as "3/8 done, 1 failed, 2 running", which is empty for a stage with one member. */
static const char *
format_counts(const struct stage *stage, char text[TEXT_SIZE])
{
	static const enum phase shown[] = { FAILED, RUNNING, CANCELLED, SKIPPED, GIVEN_UP, KEPT };

	*text = '\0';
	if (stage->size <= 1)
		return text;

	snprintf(text, TEXT_SIZE, "%lld/%lld done", stage->counts[DONE] + stage->counts[KEPT], stage->size);
	for (size_t i = 0; i < sizeof shown / sizeof *shown; i++)
		if (stage->counts[shown[i]])
			append_format(text, TEXT_SIZE, ", ", "%lld %s", stage->counts[shown[i]], phases[shown[i]].word);
	return text;
}

static const char *
format_time(const struct stage *stage, char text[DURATION_SIZE])
{
	const int64_t start_ms = stage->started_ms ? stage->started_ms : stage->claimed_ms;
	const int64_t end_ms = get_phase(stage) == RUNNING ? cli_wall() : stage->ended_ms;

	if (!start_ms || !end_ms)
		return "";
	return duration_age(MAX(end_ms - start_ms, 0), text);
}

static void
report_start(struct stage *stage)
{
	if (!stage->has_started && !state.has_table)
		cli_message("stage %s: started", stage->name);
	stage->has_started = true;
}

static void
report_if_ended(const struct stage *stage)
{
	char counts[TEXT_SIZE], buffer[DURATION_SIZE];

	if (state.has_table || get_phase(stage) <= WAITING)
		return;

	const char *time = format_time(stage, buffer);

	format_counts(stage, counts);
	cli_message("stage %s: %s%s%s%s%s", stage->name, phases[get_phase(stage)].word, *time ? " after " : "", time,
	    *counts ? "; " : "", counts);
}

/* A program that reads a pipe, such as tee or less, may write to the same terminal at any time. */
static bool
can_draw(void)
{
	const char *term = getenv("TERM");
	struct stat out;

	return isatty(STDERR_FILENO) && !settings.json && !(term && strcmp(term, "dumb") == 0) &&
	    fstat(STDOUT_FILENO, &out) == 0 && !S_ISFIFO(out.st_mode);
}

static void catch_suspend(void);

/* After Ctrl-Z, the shell would print its prompt into the table. */
static void
on_suspend(int number)
{
	const int saved = errno;

	stage_progress_erase();
	raise(number);
	catch_suspend();
	errno = saved;
}

static void
catch_suspend(void)
{
	sigaction(SIGTSTP,
	    &(struct sigaction){ .sa_handler = on_suspend, .sa_flags = SA_RESETHAND | SA_NODEFER | SA_RESTART }, NULL);
}

bool
stage_progress_begin(const json_t *stages, json_t *repeated)
{
	const char *number;
	json_t *unused;

	state.stages = xcalloc(json_array_size(stages) + 1, sizeof *state.stages);
	EACH_ITEM (given, stages) {
		struct stage *stage = &state.stages[state.count++];

		stage->name = get_string_or(given, "name", "(unnamed)");
		stage->last = get_count(given, "last");
		stage->size = get_count(given, "size");
		stage->counts[json_object_size(repeated) ? KEPT : WAITING] = stage->size;
		state.name_width = MAX(state.name_width, terminal_width(stage->name));
	}
	json_object_foreach (repeated, number, unused)
		if (find_stage(atoi(number)))
			move_members(find_stage(atoi(number)), KEPT, WAITING, 1);
	state.has_table = state.count && can_draw();
	if (state.has_table)
		catch_suspend();
	EACH_STAGE (stage)
		report_if_ended(stage);
	return state.has_table;
}

bool
stage_progress_needs_running(void)
{
	EACH_STAGE (stage)
		if (get_phase(stage) <= WAITING && (state.has_table || !stage->has_started))
			return true;
	return false;
}

void
stage_progress_set_running(const json_t *members)
{
	EACH_STAGE (stage)
		move_members(stage, RUNNING, WAITING, stage->size);
	EACH_ITEM (member, members) {
		struct stage *stage = find_stage(get_count(member, "member"));

		if (!stage || !stage->counts[WAITING])
			continue;
		move_members(stage, WAITING, RUNNING, 1);
		report_start(stage);
		if (!stage->claimed_ms)
			stage->claimed_ms = get_time(member, "claimed");
	}
}

void
stage_progress_note_start(const json_t *member)
{
	struct stage *stage = find_stage(get_count(member, "member"));

	if (stage && get_time(member, "started") && !get_bool(member, "given_up"))
		report_start(stage);
}

void
stage_progress_add_result(const json_t *member)
{
	struct stage *stage = find_stage(get_count(member, "member"));
	const int64_t started_ms = get_time(member, "started");
	enum phase phase = DONE;

	if (!stage)
		return;
	while (phase > FAILED && !has_string(member, "state", phases[phase].word))
		phase--;
	if (phase == DONE && get_bool(member, "given_up"))
		phase = GIVEN_UP;
	stage_progress_note_start(member);

	/* In a busy array, another member takes the place of this one. */
	move_members(stage, stage->counts[WAITING] ? WAITING : RUNNING, phase, 1);
	if (started_ms && phase != GIVEN_UP) {
		stage->started_ms = stage->started_ms ? MIN(stage->started_ms, started_ms) : started_ms;
		stage->ended_ms = MAX(stage->ended_ms, get_time(member, "ended"));
	}
	report_if_ended(stage);
}

bool
stage_progress_is_single(const json_t *member)
{
	const struct stage *stage = find_stage(get_count(member, "member"));

	return stage && stage->size - stage->counts[KEPT] == 1 && get_phase(stage) == RUNNING;
}

/* ---- the table ---- */

/* Starts a new row. It must not wrap, or the cursor would not return to its place. */
static void
print_row(FILE *out, int color, const char *text)
{
	char *cut = terminal_cut(text, MAX(terminal_columns(stderr) - 1, 1));

	if (color && terminal_color(stderr, settings.color))
		print_format(out, "\n\x1b[%dm%s\x1b[m", color, cut);
	else
		print_format(out, "\n%s", cut);
	free(cut);
}

char *
stage_progress_shorten(const char *name, int width)
{
	const int len = (int)strlen(name);
	const int tail = width / 2;

	if (len <= width || terminal_width(name) != len)
		return terminal_cut(name, width);
	return xasprintf("%.*s…%s", width - tail - 1, name, name + len - tail);
}

static void
print_stage(FILE *out, const struct stage *stage)
{
	const int room = terminal_columns(stderr) - STATE_COLUMNS - TIME_COLUMNS - COUNTS_COLUMNS;
	const int width = MIN(state.name_width, MAX(room, NAME_COLUMNS_MIN));
	char counts[TEXT_SIZE];
	char time[DURATION_SIZE];
	char *name = stage_progress_shorten(stage->name, width);
	char *text = xasprintf("%s%*s  %-*s%*s  %s", name, width - terminal_width(name), "", STATE_COLUMNS,
	    phases[get_phase(stage)].word, TIME_COLUMNS, format_time(stage, time), format_counts(stage, counts));

	print_row(out, phases[get_phase(stage)].color, text);
	free(text);
	free(name);
}

/* Prints this many rows. If there are more stages, the last row counts those that matter least. */
static void
print_table(FILE *out, int rows)
{
	int room = rows < state.count ? rows - 1 : rows;
	int quotas[RANKS] = { 0 }; /* how many stages of each rank are shown */
	int hidden[PHASES] = { 0 };
	char text[TEXT_SIZE] = "";

	EACH_STAGE (stage)
		quotas[phases[get_phase(stage)].rank]++;
	for (int rank = 0; rank < RANKS; rank++) {
		quotas[rank] = MIN(quotas[rank], room);
		room -= quotas[rank];
	}

	EACH_STAGE (stage) {
		const enum phase phase = get_phase(stage);

		if (quotas[phases[phase].rank] > 0) {
			quotas[phases[phase].rank]--;
			print_stage(out, stage);
		} else {
			hidden[phase]++;
		}
	}

	for (enum phase phase = 0; phase < PHASES; phase++)
		if (hidden[phase])
			append_format(text, sizeof text, ", ", "%s%d %s", *text ? "" : "other stages: ", hidden[phase],
			    phases[phase].word);
	if (*text)
		print_row(out, 0, text);
}

/* Writes the frame at once, so that it does not flicker. A third of the screen is left for the output. */
static void
draw_frame(const json_t *unfinished, bool is_final)
{
	struct winsize window = { 0 };
	const bool has_height = ioctl(STDERR_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_row > 0;
	const int height = has_height ? window.ws_row : DEFAULT_ROWS;
	const int lines = MIN((int)json_array_size(unfinished), height / 4);
	const int rows = is_final ? state.count : MIN(state.count, MAX(height * 2 / 3, 1));
	char *frame;
	size_t len;
	FILE *out = xcheck(open_memstream(&frame, &len));

	print_format(out, ERASE_BELOW);
	for (int i = 0; i < lines; i++)
		print_row(out, 0, json_string_value(json_array_get(unfinished, (size_t)i)));
	print_table(out, rows);
	if (is_final)
		print_format(out, "\n");
	else
		print_format(out, "\r\x1b[%dA", lines + rows);
	if (fclose(out) != 0)
		out_of_memory();
	if (!state.is_drawn || strcmp(frame, state.frame) != 0) {
		state.is_drawn = !is_final;
		fwrite(frame, 1, len, stderr);
	}
	free(state.frame);
	state.frame = frame;
}

void
stage_progress_draw(const json_t *unfinished)
{
	const pid_t foreground = tcgetpgrp(STDERR_FILENO);

	/* In the background, the table would erase the line that the user is typing. */
	if (foreground > 0 && foreground != getpgrp())
		state.is_drawn = false;
	else if (state.has_table)
		draw_frame(unfinished, false);
}

void
stage_progress_erase(void)
{
	if (state.is_drawn && write(STDERR_FILENO, ERASE_BELOW, strlen(ERASE_BELOW)) > 0)
		state.is_drawn = false;
}

void
stage_progress_end(void)
{
	if (state.has_table)
		draw_frame(NULL, true);
	free(state.stages);
	free(state.frame);
	memset(&state, 0, sizeof state);
}
