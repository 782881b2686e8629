/* SPDX-License-Identifier: Apache-2.0 */
/*
 * local_files.c: records what the command line names, and confines the files that other sources name.
 */
#include "config.h"

#include "cli/files/local_files.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/members.h"
#include "cli/files/local_inputs.h"
#include "cli/files/record.h"
#include "core/util/alloc.h"

static json_t *roots;
static bool confined;

const json_t *
local_roots(void)
{
	if (!roots) {
		roots = json_array();
		if (settings.trust_file)
			add_string(roots, "/");
		confine_add_root(roots, ".");
	}
	return roots;
}

void
local_permit(const char *path)
{
	local_roots();
	if (!confined)
		confine_add_root(roots, path);
}

void
local_confine(void)
{
	local_roots();
	confined = !settings.trust_file;
}

bool
local_is_confined(void)
{
	return confined;
}

bool
local_is_permitted(const char *path)
{
	const int fd = confine_open(local_roots(), path, O_PATH);

	return fd >= 0 && close(fd) == 0;
}

int
local_open(const char *path, int flags)
{
	if (path && !(flags & O_PATH)) {
		local_inputs_add(path);
		record_add_input(path);
	}
	if (path)
		return confine_open(confined ? roots : NULL, path, flags);
	if (confined) {
		errno = EXDEV;
		return -1;
	}
	record_add_redirection();
	return STDIN_FILENO;
}

FILE *
local_fopen(const char *path)
{
	const int fd = local_open(path, O_RDONLY);

	if (fd < 0)
		return NULL;
	if (path)
		return xcheck(fdopen(fd, "r"));
	return stdin;
}

FILE *
local_inspect(const char *path)
{
	const int fd = confine_open(confined ? roots : NULL, path, O_RDONLY);

	return fd >= 0 ? xcheck(fdopen(fd, "r")) : NULL;
}

const char *
local_strerror(void)
{
	return errno == EXDEV ? "it is, or leads, " CONFINE_OUTSIDE "; " CONFINE_HINT : strerror(errno);
}

int
local_fail(const char *name)
{
	return cli_fail(EXIT_NO_INPUT, "NoInput", NULL, true, "cannot open %s: %s", name, local_strerror());
}
