/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sbatch.h: checks the "#SBATCH" lines of a script for Slurm, which zkq does not obey. Like Slurm, the functions
 * look only at the lines before the first command. path names the script in the messages.
 */
#pragma once

#include "cli/define/layer.h"

/* Unless the script also has directives, warns about each option in these lines, and names the converter. */
void sbatch_warn_if_unconverted(const char *path, const char *script);
/*
 * Ends the command if these lines ask for an array and no layer of the task does. For a script that also has
 * directives, and thus serves both systems, likewise warns about GPUs. The stack must include the directives.
 */
void sbatch_check_resources(const char *path, const char *script, const struct stack *stack);
