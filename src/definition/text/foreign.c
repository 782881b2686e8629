/* SPDX-License-Identifier: Apache-2.0 */
/*
 * foreign.c: finds syntax that has no effect, such as that of Slurm and GNU parallel; see foreign.h.
 */
#include "config.h"

#include "definition/text/foreign.h"

#include <regex.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "core/util/alloc.h"

#define WARNINGS_MAX 20
/* The text may come from any HTTP client, so the searches must not take quadratic time. */
#define VARIABLES_MAX 200        /* occurrences that are examined in one text */
#define REPLACEMENT_BYTES_MAX 80 /* of a replacement string */
#define BRACES_MAX 1000          /* that are examined in one task */

void
foreign_warn(json_t *warnings, const char *format, ...)
{
	bool wanted = json_array_size(warnings) < WARNINGS_MAX;
	json_t *warning;
	va_list list;
	size_t i;

	va_start(list, format);
	char *message = xvasprintf(format, list);
	va_end(list);
	json_array_foreach (warnings, i, warning)
		wanted &= !has_string(warning, "message", message);
	if (wanted) {
		warning = add_value(warnings, json_pack("{ss}", "code", "NoEffect"));
		put_format(warning, "message", "%s", message);
	}
	free(message);
}

void
foreign_check_variables(json_t *warnings, const char *name, const char *text)
{
	/* Slurm's variables, ours, and a remark if there is one. */
	static const char *const equivalents[][3] = {
		{ "SLURM_ARRAY_JOB_ID", "ZKQ_JOB_ID" },
		{ "SLURM_ARRAY_TASK_COUNT", "ZKQ_JOB_SIZE",
		    " for a plain array; in a pipeline that counts all stages, so pass the number in 'env'" },
		{ "SLURM_ARRAY_TASK_ID", "ZKQ_INDEX" },
		{ "SLURM_CPUS_PER_TASK SLURM_CPUS_ON_NODE", "ZKQ_CPUS" },
		{ "SLURM_JOB_ID SLURM_JOBID", "ZKQ_ID" },
		{ "SLURM_JOB_NAME", "ZKQ_NAME" },
		{ "SLURM_JOB_PARTITION", "ZKQ_QUEUE" },
		{ "SLURM_SUBMIT_DIR", "PWD with --here" },
		{ "SLURMD_NODENAME SLURM_JOB_NODELIST", "ZKQ_WORKER" },
	};
	int count = 0;

	for (const char *at = text; (at = strstr(at, "SLURM")) && count++ < VARIABLES_MAX; at++) {
		char *variable = xstrndup(at, strspn(at, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"));
		const char *ours = "one of the variables in zkq-task(5)", *remark = NULL;

		for (size_t i = 0; i < sizeof equivalents / sizeof *equivalents; i++)
			if (has_word(equivalents[i][0], variable)) {
				ours = equivalents[i][1];
				remark = equivalents[i][2];
			}
		/* A script for both systems has an expression such as ${ZKQ_INDEX:-$SLURM_ARRAY_TASK_ID}. */
		if (strchr(variable, '_') && !strstr(text, ours))
			foreign_warn(warnings, "%s: %s is not set by zkq; use %s%s", name, variable, ours,
			    remark ? remark : "");
		free(variable);
	}
}

/* Warns about the first match in word. *braces counts the places that were examined. */
static void
check_word(json_t *warnings, const regex_t *pattern, const char *word, int *braces)
{
	char text[REPLACEMENT_BYTES_MAX + 1];
	regmatch_t match;

	for (const char *at = word; (at = strchr(at, '{')) && (*braces)++ < BRACES_MAX; at++) {
		snprintf(text, sizeof text, "%.*s", REPLACEMENT_BYTES_MAX, at);
		if ((at > word && at[-1] == '$') || regexec(pattern, text, 1, &match, 0) != 0)
			continue;
		foreign_warn(warnings,
		    "%.*s is not replaced, unlike in GNU parallel; see REPLACEMENT STRINGS in zkq-jobs(7)",
		    (int)match.rm_eo, text);
		return;
	}
}

/* Hooks are not checked, because their commands may have a {} of their own, as find(1) does. */
static void
check_unexpanded_fields(json_t *warnings, const json_t *task)
{
	static const char *const keys[] = { "affinity", "description" };

	for (size_t i = 0; i < sizeof keys / sizeof *keys; i++)
		for (const char *at = get_string_or(task, keys[i], ""); (at = strchr(at, '{')); at++) {
			const int len = 1 + (int)strspn(at + 1, "0123456789./#");

			if (at[len] != '}')
				continue;
			foreign_warn(warnings,
			    "%.*s is not replaced in '%s', so all members get the same value; for different ones, "
			    "write a stage for each member",
			    len + 1, at, keys[i]);
			break;
		}
}

void
foreign_check_template(json_t *warnings, const json_t *task)
{
	/* {%}, {##}, {0#}, {-1}, {+/}, {..}, {/..}, {:-default}, {%suffix}, {#prefix}, {/from/to} and {= code =} */
	static const char others[] = "^[{](0?%|[0#]#|-[0-9]+[./]*|[0-9]*([+][./]+|/?[.]{2,3}|(:-|[%#])[^}]+|:[0-9:]+|"
				     "/[^}]+/[^}]*|=.*=))[}]";
	static const char *const keys[] = { "argv", "shell", "return", "cwd", "name" };
	int braces = 0;
	regex_t pattern;

	if (regcomp(&pattern, others, REG_EXTENDED) != 0)
		out_of_memory();
	for (size_t k = 0; k < sizeof keys / sizeof *keys; k++) {
		const json_t *value = json_object_get(task, keys[k]);

		for (size_t i = 0; i == 0 || i < json_array_size(value); i++) {
			const char *word = json_string_value(json_is_array(value) ? json_array_get(value, i) : value);

			if (word)
				check_word(warnings, &pattern, word, &braces);
		}
	}
	regfree(&pattern);
	check_unexpanded_fields(warnings, task);
}
