/* SPDX-License-Identifier: Apache-2.0 */
/* error_line.c: chooses the error line of a failure, and reduces it to its pattern. */
#include "core/model/error_line.h"

#include <string.h>

#include "core/util/utf8.h"

#define ELLIPSIS "\xe2\x80\xa6"
#define DIGITS "0123456789"
#define LOWER_CASE "abcdefghijklmnopqrstuvwxyz"
#define LETTERS LOWER_CASE "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define SEPARATORS " \"'`()[]{}<>,;=" /* delimit the words that a pattern keeps or replaces as a whole */
#define SIGNAL_ABORT 6                /* a program that aborts has usually printed the reason */
#define EXTENSION_MAX 4               /* bytes after the last dot of a file name */
#define WORD_NUMBER_MAX 2             /* a word with more groups of digits than this is treated as an id */

/* How well a line of output explains a failure, from worst to best. The last line of the highest rank is chosen. */
enum rank {
	RANK_BLANK,
	RANK_DETAIL, /* belongs to an earlier line, such as a stack frame */
	RANK_PLAIN,
	RANK_SUMMARY, /* reports that something failed, but not why */
	RANK_ERROR,
};

/* These lists are in lower case. A leading space matches the beginning of a word or of the line. */
static const char *const detail_starts[] = { "at ", "... ", "^", "line ",
	"detail:", "hint:", "context:", "statement:", "traceback ", "during handling of", "the above exception",
	"note:", "warn", "goroutine ", NULL };
static const char *const plain_words[] = { " 0 error", " no error", " 0 fail", "errors=0", "errors: 0", "failed=0",
	"failed: 0", "warning:", NULL };
static const char *const summary_words[] = { "make: ***", "]: ***", "exit status", "exit code", "exited with",
	"returned non-zero", "build fail", "conversion failed", "aborting due to", NULL };
static const char *const error_words[] = { "error", "exception", "fatal", "panic", "fail", "caused by", "cannot",
	"can't", "could not", "couldn't", "unable to", "denied", "refused", "not found", "no such", "does not exist",
	"no space", "not permitted", "invalid", "timed out", "reset by peer", "unreachable", "killed", " abort",
	"segmentation fault", "out of memory", "assertion", "unbound variable", NULL };

static bool
contains_any(const char *text, const char *const *words)
{
	while (*words && !strstr(text, *words))
		words++;
	return *words != NULL;
}

static enum rank
rank_line(const char *line)
{
	const char *text = line + strspn(line, " ");
	char lower[ERROR_LINE_MAX + 2] = " ";

	if (!*text)
		return RANK_BLANK;
	for (size_t i = 0; text[i]; i++)
		lower[i + 1] = text[i] >= 'A' && text[i] <= 'Z' ? (char)(text[i] - 'A' + 'a') : text[i];
	for (const char *const *start = detail_starts; *start; start++)
		if (strncmp(lower + 1, *start, strlen(*start)) == 0)
			return RANK_DETAIL;
	if (!contains_any(lower, plain_words) && contains_any(lower, summary_words))
		return RANK_SUMMARY;
	if (!contains_any(lower, plain_words) && contains_any(lower, error_words))
		return text == line ? RANK_ERROR : RANK_SUMMARY;
	return text == line ? RANK_PLAIN : RANK_DETAIL;
}

/* Copies the line at text without color sequences and control characters. Returns the beginning of the next line. */
static const char *
read_line(const char *text, const char *end, char line[ERROR_LINE_MAX + 1])
{
	char bytes[ERROR_LINE_MAX + 4]; /* room for the rest of a character that utf8_copy() then leaves out */
	size_t len = 0;

	for (; text < end && *text != '\n' && *text != '\r'; text++) {
		if (*text == '\x1b' && text + 2 < end && text[1] == '[')
			for (text += 2; text + 1 < end && *text >= ' ' && *text < '@';)
				text++;
		else if (len < sizeof bytes)
			bytes[len++] = (unsigned char)*text < ' ' || *text == '\x7f' ? ' ' : *text;
	}
	while (len > 0 && bytes[len - 1] == ' ')
		len--;
	utf8_copy(bytes, len, line, ERROR_LINE_MAX + 1);
	return text < end ? text + 1 : end;
}

/* Copies the last line of the highest rank in text to best, without its indentation. Returns that rank. */
static enum rank
choose_line(const char *text, size_t len, char best[ERROR_LINE_MAX + 1])
{
	enum rank best_rank = RANK_BLANK;
	bool after_frame = false;
	char line[ERROR_LINE_MAX + 1];

	for (const char *end = len ? text + len : text; text != end;) {
		text = read_line(text, end, line);
		enum rank rank = rank_line(line);

		/* A Python traceback ends with the exception, whatever its name is. */
		if (after_frame && line[0] && line[0] != ' ')
			rank = RANK_ERROR;
		after_frame = strncmp(line, "  File \"", 8) == 0 || (after_frame && rank != RANK_ERROR);
		if (rank != RANK_BLANK && rank >= best_rank) {
			strcpy(best, line + strspn(line, " "));
			best_rank = rank;
		}
	}
	return best_rank;
}

/* Returns zkq's own explanation of the failure, or NULL if the task's output explains it better. */
static const char *
known_reason(const struct outcome *outcome)
{
	switch (outcome->reason_code) {
	case END_NONE: /* a text without a code is only a hint */
	case END_RETRIES_EXHAUSTED:
		return NULL;
	case END_TIME_LIMIT:
		return "time limit exceeded";
	case END_WORKER_LOST:
	case END_CRASH_LIMIT: /* the details name the worker, which would split one cause into many */
		return end_reason_text(outcome->reason_code, NULL);
	default:
		return end_reason_text(outcome->reason_code, outcome->reason);
	}
}

const char *
error_line_find(struct arena *arena, const struct outcome *outcome, const char *worker)
{
	const char *reason = known_reason(outcome);
	char line[ERROR_LINE_MAX + 1];
	const char *where = arena_printf(arena, " on %s", worker ? worker : "");
	const char *found = reason && worker ? strstr(reason, where) : NULL;

	/* Remove " on WORKER", so that the same problem on different workers gives the same line. */
	if (found && strchr(" :;", found[strlen(where)]))
		reason = arena_printf(arena, "%.*s%s", (int)(found - reason), reason, found + strlen(where));
	if (reason && choose_line(reason, strlen(reason), line) != RANK_BLANK)
		return arena_string(arena, line);
	const enum rank rank = choose_line(outcome->tail, outcome->tail_len, line);
	if (outcome->signal && (outcome->signal != SIGNAL_ABORT || rank != RANK_ERROR))
		return arena_printf(arena, "killed by signal %d", outcome->signal);
	if (rank != RANK_BLANK)
		return arena_string(arena, line);
	if (outcome->has_exit)
		return arena_printf(arena, "exit code %d without output", outcome->exit_code);
	return "failed without output";
}

const char *
result_error_line(struct arena *arena, const struct rec_result *result)
{
	if (result->job || !task_state_is_failure(result->outcome.state))
		return NULL;
	return result->error_line ? result->error_line : error_line_find(arena, &result->outcome, result->worker);
}

const char *
attempt_error_line(const struct rec_attempt *attempt)
{
	return attempt->end == ATTEMPT_LOST ? end_reason_text(END_WORKER_LOST, NULL) : attempt->error_line;
}

/* ---- patterns ---- */

/* Returns whether the text ends like the name of a file, in a dot and a few lower-case letters or digits. */
static bool
has_extension(const char *text, size_t len)
{
	size_t dot = len;

	while (dot > 0 && strchr(DIGITS LOWER_CASE, text[dot - 1]))
		dot--;
	return dot > 1 && dot < len && len - dot <= EXTENSION_MAX && text[dot - 1] == '.' &&
	    strchr(LOWER_CASE, text[dot]);
}

/*
 * Returns the length of a file name that begins at text and may contain spaces, or 0. Such a name is in quotes, or it
 * begins with a directory and extends to a colon, as in "sox: in/a b.wav: not a WAV file", or to the end of the line.
 */
static size_t
measure_file_name(const char *line, const char *text)
{
	const bool quoted = text > line && strchr("\"'`", text[-1]);
	const bool has_directory = memchr(text, '/', strcspn(text, " ")) && strncmp(text, "I/O", 3) != 0;
	const char *end = quoted ? strchr(text, text[-1] == '"' ? '"' : '\'') : strstr(text, ": ");
	const size_t len = end ? (size_t)(end - text) : strlen(text);

	if (quoted)
		return end && *text != ' ' && (has_directory || has_extension(text, len)) ? len : 0;
	return has_directory && (has_extension(text, len) || (end && text - line > 2 && text[-2] == ':')) ? len : 0;
}

/* Returns whether the word is a path, an address or an id, rather than a name such as "utf8" or "orders_2026_12". */
static bool
is_variable(const char *word, size_t len)
{
	int numbers = 0, changes = 0;

	for (size_t i = 0; i < len; i++) {
		const bool digit = strchr(DIGITS, word[i]);

		numbers += digit && (i == 0 || !strchr(DIGITS, word[i - 1]));
		changes +=
		    i > 0 && strchr(digit ? LETTERS : DIGITS, word[i - 1]) && strchr(digit ? DIGITS : LETTERS, word[i]);
	}
	const bool hexadecimal = strspn(word, DIGITS "abcdefABCDEFx-") >= len;
	return (memchr(word, '/', len) && strncmp(word, "I/O", len) != 0) || has_extension(word, len) ||
	    (numbers && hexadecimal) || numbers > WORD_NUMBER_MAX || changes > WORD_NUMBER_MAX;
}

void
error_line_pattern(const char *line, char pattern[ERROR_PATTERN_SIZE])
{
	char text[ERROR_LINE_MAX + 1];
	/*
	 * Keep the number in the "exit code" and "killed by signal" lines of error_line_find(), because only the number
	 * distinguishes their causes.
	 */
	const bool made_up = strncmp(line, "exit code ", 10) == 0 || strncmp(line, "killed by signal ", 17) == 0;

	utf8_copy(line, strlen(line), text, sizeof text);
	for (const char *at = text, *word_end = text; *at;) {
		size_t skip = strspn(at, DIGITS);

		if (skip && at[skip] == '.' && strspn(at + skip + 1, DIGITS))
			skip += 1 + strspn(at + skip + 1, DIGITS);
		if (at >= word_end) {
			size_t len = strcspn(at, SEPARATORS);

			word_end = at + len;
			while (len > 0 && strchr(":.", at[len - 1]))
				len--;
			if (is_variable(at, len))
				skip = len;
			if ((len = measure_file_name(text, at)) > 0) {
				skip = len;
				word_end = at + len;
			}
		}
		if (skip && !made_up) {
			pattern = (char *)memcpy(pattern, ELLIPSIS, strlen(ELLIPSIS)) + strlen(ELLIPSIS);
			at += skip;
		} else {
			*pattern++ = *at++;
		}
	}
	*pattern = '\0';
}
