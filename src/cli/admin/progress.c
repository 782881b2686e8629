/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.c: draws the progress line of commands that read many znodes.
 */
#include "config.h"

#include "cli/admin/progress.h"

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
		fputs("\r\033[K", stderr);
	drawn = progress != NULL;
	if (json_object_get(progress, "total"))
		fprintf(stderr, "%lld of %lld results searched", (long long)get_int(progress, "znodes", 0),
		    (long long)get_int(progress, "total", 0));
	else if (progress)
		fprintf(stderr, "%lld znodes read", (long long)get_int(progress, "znodes", 0));
	if (json_object_get(progress, "changed"))
		fprintf(stderr, ", %lld changed", (long long)get_int(progress, "changed", 0));
	return drawn;
}
