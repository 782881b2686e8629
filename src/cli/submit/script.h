/* SPDX-License-Identifier: Apache-2.0 */
/*
 * script.h: finds the local script that a command line names, and applies the options in its "#ZKQ" lines.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct script {
	const char *path; /* as on the command line; NULL = there is no local script */
	const char *name; /* the path in the task's scratch directory */
	const char *data;
	size_t len;
	bool explicit;    /* named by --script, so the operands are only its arguments */
	bool has_options; /* the script has "#ZKQ" lines */
};

/*
 * Loads the script that option (the value of --script, or NULL) or program (the first operand, or NULL) names. The
 * latter counts if it is a relative path to a local file. This may parse the command line again, so call it before
 * using any other option. The strings are never freed. Returns 0, or the exit code after printing an error.
 */
int script_load(const char *option, const char *program, struct script *script);
