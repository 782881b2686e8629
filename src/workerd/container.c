/* SPDX-License-Identifier: Apache-2.0 */
#include "workerd/container.h"

#include <string.h>

const char *const *
container_command(struct arena *arena, const char *image_command, const char *image, const char *const *argv)
{
	/* With exec, the runtime is the main process, which gets the warning signal. $0 begins the shell's messages. */
	const char *const prefix[] = { "/bin/sh", "-c", arena_printf(arena, "exec %s \"$@\"", image_command),
		"image-command", image };
	size_t count = 0;

	while (argv[count])
		count++;
	const char **list = arena_alloc(arena, sizeof prefix + (count + 1) * sizeof *list);
	memcpy(list, prefix, sizeof prefix);
	memcpy(list + sizeof prefix / sizeof *prefix, argv, count * sizeof *list);
	return list;
}
