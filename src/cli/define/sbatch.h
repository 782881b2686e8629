/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sbatch.h: warns about the "#SBATCH" lines of a script for Slurm, which zkq does not obey. Like Slurm, the functions
 * look only at the lines before the first command. path names the script in the warnings.
 */
#pragma once

#include "cli/define/layer.h"

/* Unless the script also has directives, warns about each option in these lines, and names the converter. */
void sbatch_warn_if_unconverted(const char *path, const char *script);
/*
 * A script that also has directives serves both systems, so most differences are intended. Warns only if its "#SBATCH"
 * lines ask for an array or for GPUs, and no layer of the task does. The stack must include the directives.
 */
void sbatch_warn_if_incomplete(const char *path, const char *script, const struct stack *stack);
