/* SPDX-License-Identifier: Apache-2.0 */
/*
 * causes.c: groups and prints failures.
 *
 * A group keeps only its first few tasks and names, so the memory grows with the number of causes, not of failures.
 */
#include "config.h"

#include "cli/common/causes.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/number.h"
#include "core/util/alloc.h"
#include "status/result.h"

#define GROUPS_SHOWN 10 /* the number of error groups listed without --verbose */
#define NUMBERS_SHOWN 8 /* the member numbers listed for each group */
#define LINE_SIZE 640   /* has room for that many members, and cuts a list of long names */

/* Returns a new string with the line of output that explains the failure. The outcome gives any other cause. */
static char *
find_output_line(const json_t *task)
{
	const bool has_other_reason =
	    get_string(task, "reason_code") && !has_string(task, "reason_code", "RetriesExhausted");
	const bool has_exit_error = get_string(task, "error_line") && get_int(task, "exit", 0) != 0;
	char *line = task_last_line(task);

	if (!*line || !has_exit_error || has_other_reason)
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

	char *quoted = shell_quote(worker);

	causes->lost = xasprintf("%s %s", earlier ? earlier : "", quoted);
	free(quoted);
	free(earlier);
}

static const json_t *
first_member(const json_t *group)
{
	return get_element(group, "members", 0);
}

/* name may be NULL. */
static void
add_to_group(json_t *group, json_t *member, const char *name)
{
	json_t *members = ensure_array(group, "members");
	json_t *names = ensure_object(group, "names");

	add_int(group, "count", 1);
	if (json_array_size(members) < NUMBERS_SHOWN)
		json_array_append(members, member);
	if (task_exit_code(member) != task_exit_code(first_member(group)))
		put_bool(group, "mixed", true);

	/* Keep one name beyond the limit, so that the message can show that the list is incomplete. */
	if (name && json_object_size(names) <= NUMBERS_SHOWN)
		put_bool(names, name, true);
}

void
causes_add(void *context, json_t *member)
{
	struct causes *causes = context;

	if (json_object_get(member, "error"))
		return; /* the result was removed by retention */

	const int code = task_exit_code(member);

	causes->added++;
	if (causes->code == 0)
		causes->code = code;
	else if (causes->code != code)
		causes->code = EXIT_NO;
	if (causes->wants && !causes->wants(member))
		return;

	const char *cause = get_string_or(member, "error_hash", get_string_or(member, "state", ""));
	const char *name = causes->job_name ? causes->job_name : get_string(member, "name");
	if (!causes->groups)
		causes->groups = json_object();
	add_to_group(ensure_object(causes->groups, cause), member, name);
	add_lost_worker(causes, member);
}

void
causes_add_members(struct causes *causes, const json_t *job)
{
	const char *id = get_string(job, "id");
	const json_t *counts = json_object_get(json_object_get(job, "job"), "counts");
	json_t *states = json_pack("[ssss]", "failed", "timeout", "lost", "expired");
	json_t *request = json_pack("{s[s+] so sb}", "ids", id, "[*]", "states", states, "earlier_members", true);
	json_t *reply;
	int64_t expected = causes->added;

	EACH_ITEM (state, states)
		expected += get_count(counts, json_string_value(state));
	if (cli_try("task.get", request, causes_add, causes, &reply) == ZKQ_OK) {
		if (expected > causes->added)
			causes->missing += expected - causes->added;
		return;
	}

	cli_message("%s: cannot read all failures: %s", id,
	    print_advice(get_string(json_object_get(reply, "error"), "message")));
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
		const bool continues_stage = name[len] == '[' && strncmp(name, previous, len + 1) == 0;

		if (continues_stage) {
			list[strlen(list) - 1] = '\0'; /* reopens the brackets */
			append_format(list, LINE_SIZE, ",", "%s", name + len + 1);
		} else {
			append_format(list, LINE_SIZE, ", ", "%s", name);
		}
		previous = name;
	}

	if (has_more && *list == '[') {
		list[strlen(list) - 1] = '\0';
		append_format(list, LINE_SIZE, ",", "...]");
	} else if (has_more) {
		append_format(list, LINE_SIZE, ", ", "...");
	}
}

/* Prints a line such as "test[2] on node07 $ TEXT". */
static void
print_member(const struct causes *causes, const json_t *member, const char *separator, const char *text)
{
	const char *worker = get_string(member, "worker");

	if (!text)
		return;
	if (worker)
		causes->print("    %s on %s%s%s", get_member_name(member), worker, separator, text);
	else
		causes->print("    %s%s%s", get_member_name(member), separator, text);
}

/* Prints the items of the members, or else the command of the first. Returns whether items were left out. */
static bool
print_group(const struct causes *causes, const json_t *group)
{
	const json_t *first = first_member(group);
	const json_t *members = json_object_get(group, "members");
	const int64_t count = get_count(group, "count");
	char title[32];
	char outcome[TASK_TEXT_SIZE] = "";
	char grouped[NUMBER_SIZE];
	char list[LINE_SIZE] = "";
	char *line = find_output_line(first);
	bool has_items = false;

	list_members(members, count > NUMBERS_SHOWN, list);
	if (!get_bool(group, "mixed"))
		task_outcome(first, outcome);
	number_grouped(count, grouped);
	task_state_title(first, title);
	if (*outcome)
		causes->print("  %s %s (%s): %s", grouped, title, outcome, list);
	else
		causes->print("  %s %s: %s", grouped, title, list);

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
	const json_t *first = first_member(group);
	const json_t *value;
	char title[32], grouped[NUMBER_SIZE];
	char list[LINE_SIZE] = "";
	const char *name;
	int count = 0;

	json_object_foreach (json_object_get(group, "names"), name, value) {
		append_format(list, sizeof list, "", "%s%s", count ? ", " : ": ", count < NUMBERS_SHOWN ? name : "...");
		count++;
	}

	causes->print("  %s %s%s", number_grouped(get_count(group, "count"), grouped), task_state_title(first, title),
	    list);
	if (get_string(first, "error_line"))
		causes->print("    %s", get_string(first, "error_line"));
}

static int
compare_groups(const void *a, const void *b)
{
	const json_t *left = *(json_t *const *)a;
	const json_t *right = *(json_t *const *)b;

	if (get_count(left, "count") != get_count(right, "count"))
		return (int)(get_count(right, "count") - get_count(left, "count"));
	return (int)(get_count(first_member(left), "member") - get_count(first_member(right), "member"));
}

void
causes_print(const struct causes *causes, const char *id)
{
	json_t **sorted = xcalloc(json_object_size(causes->groups), sizeof *sorted);
	const char *cause;
	json_t *group;
	size_t count = 0;
	bool more_items = false;

	json_object_foreach (causes->groups, cause, group)
		sorted[count++] = group;
	qsort(sorted, count, sizeof *sorted, compare_groups);

	const size_t shown = settings.verbose ? count : MIN(count, GROUPS_SHOWN);
	for (size_t i = 0; i < shown; i++) {
		if (id)
			more_items |= print_group(causes, sorted[i]);
		else
			print_named_group(causes, sorted[i]);
	}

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
