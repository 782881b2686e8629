/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.c: draws the progress line of commands that read many znodes.
 */
#include "config.h"

#include "cli/common/progress.h"

#include <unistd.h>

json_t *
progress_request(void)
{
	return json_pack("{sb}", "progress", !settings.quiet && !settings.json && isatty(STDERR_FILENO));
}

bool
progress_show(const json_t *item)
{
	static bool drawn;
	const json_t *progress = json_object_get(item, "progress");

	if (drawn)
		print_format(stderr, "\r\033[K");
	drawn = progress != NULL;
	if (json_object_get(progress, "history_files"))
		print_format(stderr, "%lld of %lld files of the history searched", get_count(progress, "history_files"),
		    get_count(progress, "history_files_total"));
	else if (json_object_get(progress, "total"))
		print_format(stderr, "%lld of %lld results searched", get_count(progress, "znodes"),
		    get_count(progress, "total"));
	else if (progress)
		print_format(stderr, "%lld znodes read", get_count(progress, "znodes"));
	if (json_object_get(progress, "changed"))
		print_format(stderr, ", %lld changed", get_count(progress, "changed"));
	return drawn;
}
