/* SPDX-License-Identifier: Apache-2.0 */
/*
 * causes.c: groups and prints failures.
 */
#include "config.h"

#include "cli/common/causes.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/number.h"
#include "core/util/alloc.h"

#define GROUPS_SHOWN 10 /* the number of error groups listed without --verbose */
#define NUMBERS_SHOWN 8 /* the member numbers listed for each group */
#define LINE_SIZE 640   /* has room for that many members, and cuts a list of long names */

/* Returns a new string with the line of output that explains the failure. The outcome gives any other cause. */
static char *
find_output_line(const json_t *task)
{
	char *line = task_last_line(task);

	if (!*line || !get_string(task, "error_line") || !get_int(task, "exit", 0) ||
	    (get_string(task, "reason_code") && !has_string(task, "reason_code", "RetriesExhausted")))
		return line;
	free(line);
	return xstrdup(get_string(task, "error_line"));
}

static void
add_lost_worker(struct causes *causes, const json_t *member)
{
	const char *worker = get_string(json_object_get(member, "task"), "on");
	char *earlier = causes->lost;

	if (!worker || !has_string(member, "state", "lost"))
		return;
	causes->lost = xasprintf("%s %s", earlier ? earlier : "", worker);
	free(earlier);
}

static const json_t *
first_member(const json_t *group)
{
	return get_element(group, "members", 0);
}

void
causes_add(void *context, json_t *member)
{
	struct causes *causes = context;

	if (json_object_get(member, "error"))
		return; /* the result was removed by retention */
	const int code = task_exit_code(member);

	causes->added++;
	causes->code = !causes->code || causes->code == code ? code : EXIT_NO;
	if (causes->wants && !causes->wants(member))
		return;
	if (!causes->groups)
		causes->groups = json_object();
	const char *cause = get_string_or(member, "error_hash", get_string_or(member, "state", ""));
	json_t *group = json_object_get(causes->groups, cause);
	if (!group)
		group = put_value(causes->groups, cause, json_pack("{s[] s{}}", "members", "names"));
	else if (task_exit_code(first_member(group)) != code)
		put_bool(group, "mixed", true);
	add_int(group, "count", 1);
	if (get_count(group, "count") <= NUMBERS_SHOWN)
		json_array_append(json_object_get(group, "members"), member);
	const char *name = causes->job_name ? causes->job_name : get_string(member, "name");
	if (name && json_object_size(json_object_get(group, "names")) <= NUMBERS_SHOWN)
		put_bool(json_object_get(group, "names"), name, true);
	add_lost_worker(causes, member);
}

void
causes_add_members(struct causes *causes, const json_t *job)
{
	const char *id = get_string(job, "id");
	const json_t *counts = json_object_get(json_object_get(job, "job"), "counts");
	json_t *states = json_pack("[ssss]", "failed", "timeout", "lost", "expired");
	json_t *request = json_pack("{s[s+] so}", "ids", id, "[*]", "states", states), *reply;
	int64_t expected = causes->added;

	EACH_ITEM (state, states)
		expected += get_count(counts, json_string_value(state));
	if (cli_try("task.get", request, causes_add, causes, &reply) == ZKQ_OK) {
		if (expected > causes->added)
			causes->missing += expected - causes->added;
		return;
	}
	cli_message("%s: cannot read all failures: %s", id, get_string(json_object_get(reply, "error"), "message"));
	causes->code = EXIT_NO;
}

/* Returns a copy of the input item of a failed member, or NULL. Unlike the member "item", it is never an index. */
static char *
get_input_item(const json_t *member)
{
	size_t len;

	return get_bytes(json_object_get(member, "task"), "item", &len);
}

static const char *
get_member_name(const json_t *member)
{
	return get_string_or(member, "member_name", get_string(member, "id"));
}

/* Writes a list such as "lint, test[2,5]". */
static void
list_members(const json_t *members, bool has_more, char list[LINE_SIZE])
{
	const char *previous = "";

	EACH_ITEM (member, members) {
		const char *name = get_member_name(member);
		const size_t len = strcspn(name, "[");

		if (name[len] && strncmp(name, previous, len + 1) == 0) {
			list[strlen(list) - 1] = '\0';
			append_format(list, LINE_SIZE, ",", "%s", name + len + 1);
		} else {
			append_format(list, LINE_SIZE, ", ", "%s", name);
		}
		previous = name;
	}
	if (has_more && *list == '[')
		list[strlen(list) - 1] = '\0';
	if (has_more)
		append_format(list, LINE_SIZE, ",", "%s", *list == '[' ? "...]" : " ...");
}

/* Prints a line such as "test[2] on node07 $ TEXT". */
static void
print_member(const struct causes *causes, const json_t *member, const char *separator, const char *text)
{
	const char *worker = get_string(member, "worker");

	if (text)
		causes->print("    %s%s%s%s%s", get_member_name(member), worker ? " on " : "", worker ? worker : "",
		    separator, text);
}

/* Prints the items of the members, or else the command of the first. Returns whether items were left out. */
static bool
print_group(const struct causes *causes, const json_t *group)
{
	const json_t *first = first_member(group), *members = json_object_get(group, "members");
	const int64_t count = get_count(group, "count");
	char title[32], outcome[TASK_TEXT_SIZE] = "", grouped[NUMBER_SIZE], list[LINE_SIZE] = "";
	char *line = find_output_line(first);
	bool has_items = false;

	list_members(members, count > NUMBERS_SHOWN, list);
	if (!get_bool(group, "mixed"))
		task_outcome(first, outcome);
	causes->print("  %s %s%s%s%s: %s", number_grouped(count, grouped), task_state_title(first, title),
	    *outcome ? " (" : "", outcome, *outcome ? ")" : "", list);
	EACH_ITEM (member, members) {
		char *item = get_input_item(member);

		print_member(causes, member, ": ", item);
		has_items |= item != NULL;
		free(item);
	}
	if (!has_items)
		print_member(causes, first, " $ ", get_string(first, "command"));
	if (*line && has_items)
		causes->print("    output of %s: %.200s", get_member_name(first), line);
	else if (*line)
		causes->print("    %.200s", line);
	free(line);
	return has_items && count > NUMBERS_SHOWN;
}

/* Prints a line such as "40 FAILED: convert, backup", and the error. */
static void
print_named_group(const struct causes *causes, const json_t *group)
{
	const json_t *first = first_member(group), *value;
	char title[32], grouped[NUMBER_SIZE], list[LINE_SIZE] = "";
	const char *name;
	int count = 0;

	json_object_foreach (json_object_get(group, "names"), name, value)
		append_format(list, sizeof list, "", "%s%s", *list ? ", " : ": ",
		    ++count > NUMBERS_SHOWN ? "..." : name);
	causes->print("  %s %s%s", number_grouped(get_count(group, "count"), grouped), task_state_title(first, title),
	    list);
	if (get_string(first, "error_line"))
		causes->print("    %s", get_string(first, "error_line"));
}

static int
compare_groups(const void *a, const void *b)
{
	const json_t *left = *(json_t *const *)a, *right = *(json_t *const *)b;
	const int64_t larger = get_count(right, "count") - get_count(left, "count");

	return (int)(larger ? larger
			    : get_int(first_member(left), "member", 0) - get_int(first_member(right), "member", 0));
}

void
causes_print(const struct causes *causes, const char *id)
{
	json_t *groups = causes->groups;
	json_t **sorted = xcalloc(json_object_size(groups), sizeof *sorted), *group;
	const char *cause;
	size_t count = 0, shown = 0;
	bool more_items = false;

	json_object_foreach (groups, cause, group)
		sorted[count++] = group;
	qsort(sorted, count, sizeof *sorted, compare_groups);
	while (shown < count && (shown < GROUPS_SHOWN || settings.verbose))
		if (id)
			more_items |= print_group(causes, sorted[shown++]);
		else
			print_named_group(causes, sorted[shown++]);
	if (shown < count && !id)
		causes->print("  and %zu other errors; --verbose lists all", count - shown);
	else if (shown < count)
		causes->print("  and %zu other errors; 'zkq wait --verbose %s' lists all", count - shown, id);
	if (causes->missing)
		causes->print("  %lld with an unknown cause: the results are no longer kept",
		    (long long)causes->missing);
	if (more_items)
		causes->print("to list all failed items: zkq results %s -s failed,timeout,lost,expired -o item", id);
	if (count && id)
		causes->print("to see the output of a member: zkq logs '%s'", TASK_ID(first_member(sorted[0])));
	free(sorted);
}

void
causes_free(struct causes *causes)
{
	json_decref(causes->groups);
	free(causes->lost);
}
