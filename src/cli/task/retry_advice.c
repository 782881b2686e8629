/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_advice.c: formats variants of the running command line.
 */
#include "config.h"

#include "cli/task/retry_advice.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/selector.h"
#include "cli/common/task_view.h"
#include "cli/define/overrides.h"
#include "cli/task/retry_state.h"
#include "core/util/alloc.h"

struct kept_options {
	enum retry_part part;
	json_t *words;
};

static enum retry_part
classify_option(const struct option_row *row)
{
	if (has_word("failed queue name state worker user schedule error since until members", row->name))
		return RETRY_SELECTION;
	if (!row->into || has_word("from skip forget", row->name))
		return RETRY_CORRECTIONS;
	return RETRY_OTHERS;
}

static const char *
on_option(void *context, const struct option_row *row, const char *argument)
{
	const struct kept_options *kept = context;

	if (classify_option(row) >= kept->part) {
		char *word = xasprintf("--%s%s%s", row->name, argument ? "=" : "", argument ? argument : "");

		add_string(kept->words, word);
		free(word);
	}
	return NULL;
}

/* Returns a new array of options. The command line is parsed again, because it may abbreviate or combine them. */
static json_t *
list_options(enum retry_part part)
{
	const struct option_list *line = cli_command_line();
	struct kept_options kept = { part, json_array() };
	struct options options = *cli_options();
	char **argv = xcalloc((size_t)line->count + 2, sizeof *argv);

	argv[0] = "retry";
	for (int i = 0; i < line->count; i++)
		argv[i + 1] = (char *)line->items[i];
	options.screen = on_option;
	options.screen_context = &kept;
	options_parse(&options, line->count + 1, argv);
	free(argv);
	return kept.words;
}

bool
retry_has_corrections(void)
{
	json_auto_t *with = list_options(RETRY_CORRECTIONS);
	json_auto_t *without = list_options(RETRY_OTHERS);

	return json_array_size(with) > json_array_size(without);
}

char *
retry_format_command(const json_t *words, enum retry_part kept, const json_t *ids)
{
	json_auto_t *given = list_options(kept);
	json_auto_t *all = json_pack("[ss]", "zkq", "retry");
	const bool replaces_keeping = retry.keep_results && contains_string(words, "--rerun-changed");

	EACH_ITEM (word, words)
		if (!contains_string(given, json_string_value(word)))
			json_array_append(all, word);

	/* Ids from standard input would be missing from the pasted command. */
	if (kept == RETRY_SELECTION && !retry.has_piped_ids && !replaces_keeping) {
		for (int i = 0; i < cli_command_line()->count; i++)
			add_string(all, cli_command_line()->items[i]);
		return join_command(all);
	}

	EACH_ITEM (word, given)
		if (!replaces_keeping || strcmp(json_string_value(word), "--keep-results") != 0)
			json_array_append(all, word);
	json_array_extend(all, kept == RETRY_SELECTION ? retry.ids : (json_t *)ids);
	return join_command(all);
}

void
retry_propose(const char *purpose, json_t *words)
{
	char *command = retry_format_command(words, RETRY_SELECTION, NULL);

	cli_message("%s: %s", purpose, command);
	free(command);
	json_decref(words);
}

/* With several tasks, an added option would also change the others. */
static void
propose_choice(const char *purpose, const json_t *words, const json_t *old, bool is_alone)
{
	json_auto_t *ids = retry_list_ids(old);
	char *command = retry_format_command(words, is_alone ? RETRY_SELECTION : RETRY_CORRECTIONS, ids);

	cli_message("%s: %s", purpose, command);
	free(command);
}

static void
print_hidden_edit(const char *setting, const json_t *values)
{
	char *in_file = json_dumps(json_object_get(values, "file"), JSON_ENCODE_ANY);
	char *corrected = json_dumps(json_object_get(values, "retry"), JSON_ENCODE_ANY);

	cli_message("%s: the file now has %.200s, but an earlier retry has set %.200s", setting,
	    in_file && !json_is_null(json_object_get(values, "file")) ? in_file : "no value",
	    corrected ? corrected : "another");
	free(in_file);
	free(corrected);
}

void
retry_refuse_hidden_edits(const json_t *old, json_t *hidden, bool is_alone)
{
	const int code = cli_fail(EXIT_NO, "Changed", TASK_ID(old), true,
	    "%s: not retried: the option of an earlier retry would override your edit%s", TASK_ID(old),
	    is_alone ? "" : "; nothing was submitted, so retry it separately, and then the others");
	json_t *to_forget = json_array(), *to_keep = json_array(), *values;
	bool can_keep = true;
	const char *setting;

	json_object_foreach (hidden, setting, values) {
		print_hidden_edit(setting, values);
		add_value(to_forget, json_sprintf("--forget=%s", setting));
		can_keep &= overrides_format(to_keep, setting, json_object_get(values, "retry"));
	}

	propose_choice("to use the file's values", to_forget, old, is_alone);
	if (can_keep)
		propose_choice("to keep the earlier retry's values", to_keep, old, is_alone);
	else
		cli_message("to keep the earlier retry's values, give their options again");
	json_decref(to_forget);
	json_decref(to_keep);
	cli_exit(code);
}
