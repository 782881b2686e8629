/* SPDX-License-Identifier: Apache-2.0 */
/*
 * variables.c: reads the worker's env-file; see variables.h.
 */
#include "config.h"

#include "workerd/common/variables.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#include "base/env_file.h"
#include "base/log.h"
#include "base/trusted_path.h"
#include "core/util/arena.h"

#define VARIABLES_MAX 256

struct variables {
	struct arena arena;
	const char *list[VARIABLES_MAX + 1];
};

static struct variables current;

/* Adds the variable of the last line, which replaces an earlier one of the same name. Returns 1 or -1. */
static int
add_variable(struct variables *variables, struct line_input *line)
{
	const size_t len = strcspn(line->text, "=");
	size_t i = 0;

	if (strncmp(line->text, "ZKQ_", 4) == 0)
		return line_input_reject(line, "%.*s: a name must not begin with ZKQ_", (int)len, line->text);
	while (variables->list[i] && strncmp(variables->list[i], line->text, len + 1) != 0)
		i++;
	if (i == VARIABLES_MAX)
		return line_input_reject(line, "the file can have at most %d variables", VARIABLES_MAX);
	variables->list[i] = arena_string(&variables->arena, line->text);
	return 1;
}

/* Returns NULL after logging an error. */
static FILE *
open_file(const char *path)
{
	char why[PATH_MAX + 256];
	struct stat status;
	FILE *in = NULL;

	/* A user who could change the file could run code in every task. A pipe would block the runner. */
	if (trusted_path_check(path, why, sizeof why) != TRUST_OK)
		log_error("env-file %s: %s", path, why);
	else if (stat(path, &status) == 0 && !S_ISREG(status.st_mode))
		log_error("env-file %s: not a regular file", path);
	else if (!(in = fopen(path, "re")))
		log_error("env-file %s: %s", path, strerror(errno));
	return in;
}

static bool
read_file(const char *path, struct variables *variables)
{
	static char text[ENV_FILE_LINE_MAX];
	struct line_input line = {
		.in = open_file(path), .text = text, .size = sizeof text, .mib_max = ENV_FILE_MIB_MAX
	};
	int result;

	if (!line.in)
		return false;
	while ((result = env_file_next(&line)) > 0 && (result = add_variable(variables, &line)) > 0)
		;
	if (line.problem[0])
		log_error("env-file %s, line %d: %s", path, line.number, line.problem);
	else if (result < 0)
		log_error("env-file %s: %s", path, strerror(errno));
	fclose(line.in);
	return result == 0;
}

bool
variables_load(const char *path)
{
	struct variables loaded = { 0 };

	if (path && *path && !read_file(path, &loaded)) {
		arena_free(&loaded.arena);
		return false;
	}
	arena_free(&current.arena);
	current = loaded;
	return true;
}

const char *const *
variables_get(void)
{
	return current.list;
}
