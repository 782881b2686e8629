/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mistakes.c: recognizes habits from other tools, and words the advice.
 */
#include "config.h"

#include "cli/define/mistakes.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/hook_word.h"
#include "base/words.h"
#include "cli/define/local_options.h"
#include "core/util/alloc.h"

#define LONG_TIMEOUT_MS 300000 /* a --timeout this long was probably meant as the task's time limit */

/* ---- options ---- */

/* Returns NULL if the command is one, or else a new message. It does not repeat a URL, which may be a secret. */
static char *
explain_hook(const char *name, const char *command)
{
	const enum hook_word word = hook_classify(command);
	const char *target = word == HOOK_URL ? "URL" : "mailto:ADDRESS";
	const char *what = word == HOOK_URL ? "a URL" : "a mail address";
	static const char insist[] = "if it is a program, write 'command' before it";

	if (word == HOOK_PROGRAM)
		return NULL;
	if (strcmp(name, "on-fail") == 0)
		return xasprintf("a hook is a shell command, not %s; to report failures, use --notify=%s; %s", what,
		    target, insist);
	return xasprintf("a hook is a shell command, not %s; to send a message, use --%s='zkq notify %s'; %s", what,
	    name, target, insist);
}

void
mistakes_check_hook(const char *name, const char *command)
{
	const char *why = explain_hook(name, command);

	if (why)
		cli_fatal_usage("--%s: %s", name, why);
}

/* A step or a limit is no index, so its zeros mislead nobody. */
static void
check_indexes(const struct layer *layer, const char *text)
{
	char *plain = xstrdup(text), *end = plain;
	bool starts_index = true;

	for (const char *next = text; *next; next++) {
		if (starts_index && *next == '0' && isdigit((unsigned char)next[1]))
			continue;
		starts_index = *next == ',' || *next == '-';
		*end++ = *next;
	}
	*end = '\0';
	if (strcmp(plain, text) != 0)
		layer_fatal(layer, "array",
		    "'%s': an index has no leading zeros; write %s, or for padded text give the output of 'seq -w' to "
		    "'--each -', or list it in 'items'",
		    text, plain);
	free(plain);
}

void
mistakes_check_option(const struct layer *layer, const char *name, const char *text)
{
	const char *why = has_word("on-fail on-done on-end", name) ? explain_hook(name, text) : NULL;

	if (why)
		layer_fatal(layer, name, "%s", why);
	if (text && strcmp(name, "array") == 0)
		check_indexes(layer, text);
}

void
mistakes_check_timeout(const json_t *task)
{
	char time[DURATION_SIZE];

	if (!settings.timeout_given || options_given("time-limit") || json_object_get(task, "time_limit"))
		return;
	duration_exact(settings.timeout_ms, time);
	if (settings.timeout_ms >= LONG_TIMEOUT_MS)
		cli_fatal_usage(
		    "--timeout only limits the wait for ZooKeeper; to limit the task, write --time-limit=%s "
		    "in its place; to wait that long, give both options, or put 'timeout = %s' under "
		    "[client] in zkq.conf",
		    time, time);
	if (isatty(STDERR_FILENO) && !settings.quiet)
		cli_message(
		    "warning: --timeout only limits the wait for ZooKeeper; use --time-limit to limit the task");
}

/* ---- standard input ---- */

/* A path such as /dev/stdin opens the file again, so the offset of standard input does not show this. */
static bool
is_read_by_option(const struct stat *input)
{
	int count;
	const struct option_use *uses = options_uses(&count);
	struct stat file;

	for (int i = 0; i < count; i++)
		EACH_LOCAL_OPTION (option) {
			if (!(option->reads & READS_STREAM) || strcmp(option->name, uses[i].row->name) != 0)
				continue;
			if (strcmp(uses[i].argument, "-") == 0)
				return true;
			if (stat(uses[i].argument, &file) == 0 && file.st_dev == input->st_dev &&
			    file.st_ino == input->st_ino)
				return true;
		}
	return false;
}

void
mistakes_check_input(void)
{
	struct stat input;

	if (options_given("stdin") || fstat(STDIN_FILENO, &input) != 0 || !S_ISREG(input.st_mode))
		return;

	/* A file that was partly read is probably the input of an enclosing "while read" loop. */
	const bool is_unread = input.st_size > 0 && lseek(STDIN_FILENO, 0, SEEK_CUR) == 0;
	const bool is_from_worker = input.st_nlink == 0 && getenv("ZKQ_ID");

	if (is_unread && !is_from_worker && !is_read_by_option(&input))
		cli_fatal_usage("standard input is a file, but would not be sent with the task; add '-i -' to send it, "
				"or '</dev/null' if it is not meant for the task");
}
