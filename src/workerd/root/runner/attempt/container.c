/* SPDX-License-Identifier: Apache-2.0 */
/*
 * container.c: builds the command line that runs a task in a container; see container.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/container.h"

#include <string.h>

const char *const *
container_command(struct arena *arena, const char *image_command, const char *image, const char *const *argv)
{
	/*
	 * Use exec so that the container runtime is the main process and receives the warning signal. "image-command"
	 * becomes $0, the prefix of the shell's error messages.
	 */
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
