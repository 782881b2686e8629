/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files_progress.c: a terminal gets one line that is overwritten, and a log gets a line every few seconds.
 */
#include "config.h"

#include "cli/files/files_progress.h"

#include <unistd.h>

#include "base/size.h"
#include "cli/common/cli.h"

#define PROGRESS_TERMINAL_MS 500
#define PROGRESS_LOG_MS 5000 /* elsewhere, each report takes a line */

static struct {
	int64_t shown_ms; /* or when the transfer began */
	int width;        /* of the unfinished line on the terminal */
} progress;

void
files_reset_progress(void)
{
	if (progress.width)
		print_format(stderr, "\r%*s\r", progress.width, "");
	progress.width = 0;
	progress.shown_ms = cli_now();
}

void
files_show_progress(const char *verb, const char *name, int64_t bytes, int64_t expected_bytes)
{
	const bool terminal = isatty(STDERR_FILENO);
	char size[SIZE_TEXT];
	char total[SIZE_TEXT] = "";

	if (settings.quiet || cli_now() - progress.shown_ms < (terminal ? PROGRESS_TERMINAL_MS : PROGRESS_LOG_MS))
		return;
	files_reset_progress();
	size_short((uint64_t)bytes, size);
	if (expected_bytes >= bytes)
		size_short((uint64_t)expected_bytes, total);
	if (terminal)
		progress.width =
		    print_format(stderr, "%s %.40s: %s%s%s", verb, name, size, *total ? " of " : "", total);
	else
		cli_message("%s %s: %s%s%s", verb, name, size, *total ? " of " : "", total);
}
