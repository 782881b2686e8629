/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq cron apply: makes the schedules of a queue match a YAML file.
 */
#include "config.h"

#include "cli/cron/apply.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/describe.h"
#include "base/exit_codes.h"
#include "base/words.h"
#include "base/yaml_text.h"
#include "cli/common/local_files.h"
#include "cli/cron/advice.h"
#include "cli/returned/permit.h"
#include "cli/submit/files.h"
#include "cli/submit/task_options.h"
#include "cli/yaml/mapping.h"
#include "core/util/alloc.h"

#define WORKER_CHECKS_MAX 20 /* each one reads all workers, which would make a large file slow */
#define REASON_MAX 256       /* the library's limit, in bytes */
#define NAMED_FILES_MAX 20   /* for each schedule; more would hide its other differences */

static bool dry, prune;

static const struct option_row options[] = {
	{ .name = "dry-run",
	    .kind = OPTION_FLAG,
	    .into = &dry,
	    .help = "only show the differences; exit with 1 if there are any" },
	{ .name = "prune",
	    .kind = OPTION_FLAG,
	    .into = &prune,
	    .help = "remove the queue's schedules that the file does not have" },
	TRUST_FILE_ROW,
	CRON_DEFAULT_QUEUE_ROW,
	{ 0 },
};

/* ---- differences ---- */

/* Returns the new text of a value of describe.h. */
static char *
format_value(json_t *value)
{
	char *text = json_is_string(value) ? xstrdup(json_string_value(value)) : format_yaml(value);

	if (!json_is_string(value))
		text[strcspn(text, "\n")] = '\0';
	return text;
}

/* Adds the values below a mapping to fields, under paths such as "stages.load.mem". */
static void
flatten(json_t *fields, const char *prefix, json_t *mapping)
{
	const char *key;
	json_t *value;

	json_object_foreach (mapping, key, value) {
		char *path = xasprintf("%s%s%s", prefix, prefix[0] ? "." : "", key);
		json_auto_t *numbered = json_object();

		EACH_ITEM (stage, strcmp(key, "stages") == 0 ? value : NULL) {
			char number[24];

			snprintf(number, sizeof number, "%zu", stage_index + 1);
			json_object_set(numbered, number, stage);
		}
		if (json_object_size(numbered) || json_is_object(value))
			flatten(fields, path, json_is_object(value) ? value : numbered);
		else
			json_object_set(fields, path, value);
		free(path);
	}
}

/* Every checkout changes the modification times in an archive, so only the first half of its digest is compared. */
static int
summarize_files(json_t *mapping, const char *stage, const json_t *files, void *wanted)
{
	json_auto_t *task = copy_members(json_object(), files, "files_digest");
	/* An archive that another program has packed has no digest. */
	const bool is_unknown = wanted && files_are_sent(files) && !get_string(files, "files_digest");
	const int code = is_unknown ? files_read_digest(cron_queue, files, task) : 0;

	if (files_are_sent(files))
		put_format(mapping, "files", "%.*s", MANIFEST_SHA256_SIZE / 2,
		    get_string_or(task, "files_digest", "unknown"));
	EACH_ITEM (input, json_object_get(files, "inputs"))
		if (!has_string(input, "as", "archive"))
			add_string(ensure_array(mapping, get_string_or(input, "as", "")),
			    get_string_or(input, "sha256", ""));
	/* Applying the file replaces an invalid archive. */
	return code == FILES_INVALID ? 0 : code;
}

/* Returns a copy of a record in which each stage has its files, because it does not matter which of them share some. */
static json_t *
unshare_files(const json_t *record)
{
	json_t *copy = json_deep_copy(record), *job = json_object_get(copy, "job");
	json_auto_t *files = copy_members(json_object(), json_object_get(job, "shared"), FILE_MEMBERS);

	EACH_ITEM (stage, json_object_get(job, "stages")) {
		json_t *task = json_object_get(stage, "task");

		if (files_are_sent(task))
			continue;
		json_array_extend(json_object_get(task, "inputs"), json_object_get(files, "inputs"));
		json_object_update_missing(task, files);
	}
	json_object_del(job, "shared");
	return copy;
}

/* wanted has the fields with which a stored record will be compared. If it is NULL, no files are read. */
static int
list_fields(const char *name, const json_t *record, json_t *wanted, json_t *fields)
{
	json_auto_t *unshared = unshare_files(record), *mapping = describe_schedule(name, unshared);
	const int code = describe_each_files(mapping, summarize_files, wanted);
	const char *label;
	json_t *stage;

	flatten(fields, "", mapping);
	/* The order of the stages decides which of them start first. */
	json_object_foreach (json_object_get(mapping, "stages"), label, stage)
		add_string(ensure_array(fields, "stages"), label);
	return code;
}

static int
has_inputs(json_t *mapping, const char *stage, const json_t *files, void *context)
{
	return json_object_get(files, "inputs") != NULL;
}

/* Returns whether the file store has lost a file of a schedule, which applying the same definition repairs. */
static bool
has_lost_input(const char *name, const json_t *stored)
{
	json_auto_t *mapping = describe_schedule(name, stored), *request = cron_request(name);

	put_bool(request, "dry_run", true);
	put_bool(request, "check_inputs", true);
	return describe_each_files(mapping, has_inputs, NULL) &&
	    cli_try("schedule.set", json_incref(request), NULL, NULL, NULL) == ZKQ_EINVAL;
}

static void
put_side(json_t *difference, const char *side, json_t *value)
{
	char *text = value ? format_value(value) : NULL;

	if (text)
		put_format(difference, side, "%s", text);
	free(text);
}

/* Returns whether a new version of tzdata has changed the zone. Exceptions that have passed do not count. */
static bool
has_new_rules(const json_t *stored, const json_t *wanted)
{
	bool differs = strcmp(get_string_or(stored, "rule", ""), get_string_or(wanted, "rule", "")) != 0;

	EACH_ITEM (exception, json_object_get(wanted, "exceptions")) {
		bool known = get_time(exception, "from") <= cli_wall();

		EACH_ITEM (old, json_object_get(stored, "exceptions"))
			known |= json_equal(old, exception);
		differs |= !known;
	}
	return differs && has_string(stored, "zone", get_string(wanted, "zone"));
}

static int
read_checksums(json_t *mapping, const char *stage, const json_t *files, void *context)
{
	json_auto_t *task = json_object();

	return files_are_sent(files) ? files_read_digest(cron_queue, files, task) : 0;
}

/*
 * Appends a difference for each file whose checksum in the stored record, which may be NULL, is not the one in new.
 * Returns false if it can name none, for example because only a permission has changed.
 */
static bool
name_changed_files(const char *name, const json_t *stored, json_t *new, json_t *differences)
{
	json_auto_t *mapping = stored ? describe_schedule(name, stored) : json_object(), *both = json_object();
	const int code = describe_each_files(mapping, read_checksums, NULL);
	json_auto_t *old = files_take_checksums();
	const char *file;
	json_t *checksum;
	int count = 0;

	if (code)
		return false;
	json_object_update(both, old);
	json_object_update(both, new);
	json_object_foreach (both, file, checksum) {
		if (json_equal(json_object_get(old, file), json_object_get(new, file)) || count++ >= NAMED_FILES_MAX)
			continue;
		json_t *difference = add_value(differences, cli_request("field", "file"));

		if (get_string(new, file))
			put_format(difference, "new", "%s%s", file, get_string(old, file) ? " (modified)" : "");
		else
			put_format(difference, "old", "%s", file);
	}
	if (count > NAMED_FILES_MAX)
		put_format(add_value(differences, cli_request("field", "files")), "new", "%d more differ",
		    count - NAMED_FILES_MAX);
	return count > 0;
}

/* Returns whether a field of list_fields() is the digest of the files of a schedule or stage. */
static bool
is_digest(const char *field)
{
	const char *rest = has_prefix(field, "stages.") ? strchr(field + strlen("stages."), '.') : NULL;

	return strcmp(rest ? rest + 1 : field, "files") == 0;
}

/*
 * Appends {"field", "old", "new"} to differences. The record "stored" may be NULL. The files of "wanted" must be those
 * of files_take_checksums().
 */
static int
compare_records(const char *name, const json_t *stored, const json_t *wanted, json_t *differences)
{
	json_auto_t *old = json_object(), *new = json_object(), *both = json_object();
	json_auto_t *checksums = files_take_checksums(), *digests = json_array();
	const bool is_lost = stored && has_lost_input(name, stored);
	const char *field;
	json_t *value;

	list_fields(name, wanted, NULL, new);
	const int code = stored ? list_fields(name, stored, is_lost ? NULL : new, old) : 0;
	put_string(old, "files", is_lost ? "missing from the file store" : NULL);
	json_object_update(both, new);
	json_object_update(both, old);
	json_object_foreach (both, field, value) {
		if (json_equal(json_object_get(old, field), json_object_get(new, field)))
			continue;
		json_t *difference = add_value(is_digest(field) ? digests : differences, cli_request("field", field));
		put_side(difference, "old", json_object_get(old, field));
		put_side(difference, "new", json_object_get(new, field));
	}
	if (code == 0 && json_array_size(digests) &&
	    (is_lost || !name_changed_files(name, stored, checksums, differences)))
		json_array_extend(differences, digests);
	if (has_new_rules(stored, wanted))
		add_value(differences,
		    json_pack("{ss ss}", "field", "tz", "new", "the rules of this machine's tzdata"));
	return code;
}

/* ---- planning ---- */

/* Reads the top level of the pipeline that the field "file" of a schedule names. */
static int
read_pipeline(struct layer *schedule, struct layer **layer)
{
	char *path = layer_path(schedule, layer_text(schedule, "file"));
	int code = layer_check_path(schedule, "file", layer_text(schedule, "file"));
	json_t *root;

	if (code == 0 && layer_values(schedule, "stages"))
		code = layer_fail(schedule, "stages", "cannot be combined with 'file'");
	if (code == 0 && (code = document_load(path, &root)) == 0)
		code = mapping_read_pipeline(root, path, cron_options, layer);
	if (code == 0 && get_string(root, "queue") && !has_string(root, "queue", cron_queue))
		code = layer_fail(*layer, "queue", "must be the queue of the schedule that runs this file");
	json_object_del(schedule->local, "file");
	free(path);
	return code;
}

static int
make_request(struct layer *top, const char *name, struct definition *definition, json_t *request)
{
	static const struct mapping_kind kind = { cron_options, "file stages paused pause-reason", NULL };
	json_t *schedules = json_array_get(layer_values(top, "schedules"), 0);
	struct layer *own = NULL, *pipeline = NULL;
	int code = mapping_read(json_object_get(schedules, name), document_locate(schedules, name), top, &kind, &own);

	if (code == 0 && layer_text(own, "file"))
		code = read_pipeline(own, &pipeline);
	if (code || (code = task_options_read_files(own)))
		return code;
	if (layer_text(own, "pause-reason") && strlen(layer_text(own, "pause-reason")) > REASON_MAX)
		return layer_fail(own, "pause-reason", "must have at most %d bytes", REASON_MAX);
	if (layer_text(own, "paused")) {
		put_bool(request, "paused", true);
		put_string(request, "reason", layer_text(own, "pause-reason"));
	}
	const struct stack stack = stack_push(STACK(top, pipeline), own);
	if (!stack_find(&stack, LAYER_TIMES))
		return layer_fail(own, "at", "missing; write the times to run, such as 'at: 02:30'");
	if ((code = cron_add_options(&stack, request)) || (code = definition_from_stack(definition, &stack, 1)))
		return code;
	cron_add_definition(definition, request);
	return 0;
}

/* existing is the item of schedule.list, or NULL. */
static int
plan_schedule(struct layer *top, const char *name, const json_t *existing, json_t *step)
{
	json_t *request = put_value(step, "request", cli_request("name", name)), *reply;
	const json_t *stored = get_string(existing, "invalid_reason") ? NULL : json_object_get(existing, "schedule");

	/* Otherwise, applying the file on a machine in another time zone would move every run. */
	put_string(request, "zone", stored ? get_string(existing, "zone") : NULL);
	json_decref(files_take_checksums()); /* discards the checksums of the previous schedule */
	struct definition definition = { .is_schedule = true };
	int code = make_request(top, name, &definition, request);
	json_auto_t *check = json_deep_copy(request);

	delete_members(check, "paused reason");
	if (code == 0 && cli_try("schedule.check", json_incref(check), NULL, NULL, &reply) != ZKQ_OK)
		code = definition_report(&definition, reply);
	definition_free(&definition);
	if (code)
		return code;
	put_string(step, "change", existing ? "changed" : "new");
	json_auto_t *wanted = json_incref(json_object_get(reply, "schedule"));
	code = compare_records(name, stored, wanted, ensure_array(step, "differences"));
	if (get_bool(request, "paused") && !existing)
		add_value(json_object_get(step, "differences"), json_pack("{ss ss}", "field", "paused", "new", "true"));
	if (get_bool(request, "paused") && existing && !get_bool(existing, "paused") && !settings.quiet)
		cli_message("%s: stays active, because 'paused' applies only to a new schedule; see 'zkq cron pause'",
		    name);
	if (!get_element(step, "differences", 0))
		put_string(step, "change", "unchanged");
	return code;
}

static int
read_top_level(const char *path, bool dry_run, struct layer **top)
{
	static const struct mapping_kind kind = { cron_options, "queue schedules", NULL };
	json_t *root;
	int code = document_load(path, &root);

	if (code)
		return code;
	mapping_permit_directory(path);
	local_confine();
	if (!json_is_object(json_object_get(root, "schedules")))
		return document_fail(document_locate(root, json_object_get(root, "schedules") ? "schedules" : ""), NULL,
		    "expected 'schedules:', and below it each name with its fields; see zkq-yaml(5)");
	const char *queue = get_string(root, "queue");
	if (queue && options_given("queue") && strcmp(queue, cron_queue) != 0)
		return document_fail(document_locate(root, "queue"), "queue",
		    "differs from --queue; leave out one of them");
	/* The default queue depends on the environment, and may hold the schedules of another file. */
	if (prune && !queue && !options_given("queue"))
		return document_fail(document_locate(root, ""), "queue",
		    "missing; --prune requires this field or --queue");
	cron_queue = queue ? queue : cron_queue;
	if ((code = cron_select_queue()))
		return code;
	files_set_queue(cron_queue, dry_run);
	return mapping_read_top(root, path, "schedules", &kind, top);
}

/*
 * Moves each step behind that of the schedule which it follows, so that no cycle exists in between either. Refuses a
 * cycle that would remain. existing has the items of schedule.list.
 */
static int
order_steps(const struct layer *top, const json_t *existing, json_t *plan)
{
	json_auto_t *pending = json_copy(plan), *follows = json_object();

	EACH_ITEM (step, plan) {
		const char *name = get_string(step, "name");
		const json_t *request = json_object_get(step, "request");

		put_string(follows, name,
		    get_string_or(request || prune ? request : json_object_get(existing, name), "follows", ""));
	}
	json_array_clear(plan);
	for (size_t before = SIZE_MAX; json_array_size(plan) != before;) {
		before = json_array_size(plan);
		EACH_ITEM (step, pending) {
			const char *followed = get_string(follows, get_string(step, "name"));

			if (!followed || get_string(follows, followed))
				continue;
			json_object_del(follows, get_string(step, "name"));
			json_array_append(plan, step);
		}
	}
	if (json_object_size(follows) == 0)
		return 0;
	return layer_fail(top, "schedules",
	    "%s could never run, because schedules follow each other in a cycle; remove one 'follows'",
	    json_object_iter_key(json_object_iter(follows)));
}

int
apply_plan(const char *path, bool dry_run, json_t *plan)
{
	struct layer *top = NULL;
	json_auto_t *existing = json_object();
	int code = read_top_level(path, dry_run, &top);
	json_t *schedules = json_array_get(layer_values(top, "schedules"), 0), *value;
	const char *name;

	if (code || (code = cron_list_existing(existing)))
		return code;
	json_object_foreach (existing, name, value)
		if (!json_object_get(schedules, name))
			copy_members(add_value(plan, json_pack("{ss ss}", "name", name, "change", "removed")), value,
			    CRON_LEFT_BEHIND);
	if (json_object_size(schedules) + (prune ? 0 : json_array_size(plan)) > CRON_SCHEDULES_MAX)
		return layer_fail(top, "schedules", "a queue can have at most 1000; use several queues");
	json_object_foreach (schedules, name, value)
		if (code == 0)
			code = plan_schedule(top, name, json_object_get(existing, name),
			    add_value(plan, cli_request("name", name)));
	return code ? code : order_steps(top, existing, plan);
}

/* ---- changing ---- */

static void
print_side(const json_t *difference, const char *side, char sign)
{
	if (!get_string(difference, side))
		return;
	printf("  %c ", sign);
	terminal_print(get_string(difference, "field"));
	fputs(": ", stdout);
	terminal_print(get_string(difference, side));
	putchar('\n');
}

static void
print_step(const json_t *step)
{
	printf("%s: %s%s\n", get_string(step, "name"), dry ? "would be " : "", get_string(step, "change"));
	EACH_ITEM (difference, json_object_get(step, "differences")) {
		print_side(difference, "old", '-');
		print_side(difference, "new", '+');
	}
	fflush(stdout);
}

static int
execute_step(json_t *step, bool check_workers)
{
	const bool removes = has_string(step, "change", "removed");
	const char *name = get_string(step, "name");
	json_t *request = cron_request(name), *reply;

	json_object_update(request, json_object_get(step, "request"));
	if (!removes)
		put_bool(request, "check_workers", check_workers);
	const int code = cli_call(removes ? "schedule.remove" : "schedule.set", request, &reply);
	if (code) {
		cli_message("stopped at the schedule %s; apply the file again to make the remaining changes", name);
		return code;
	}
	if (get_string(reply, "no_worker"))
		cli_message("warning: no worker can run the tasks of %s now: %s", name, get_string(reply, "no_worker"));
	cron_warn_of_missing(name, reply);
	if (!removes && get_bool(reply, "paused") && !settings.quiet)
		cli_message("%s: the schedule is paused; 'zkq cron resume' resumes it", name);
	delete_members(step, CRON_LEFT_BEHIND);
	copy_members(step, reply, CRON_LEFT_BEHIND);
	json_object_set(step, "reply", reply);
	if (!get_bool(reply, "has_leader") && !settings.quiet)
		cli_message_once("no dispatcher is the leader; the changes take effect once there is one");
	return 0;
}

/* An error is ignored, because it may only be due to the earlier steps, which a dry run has not made. */
static void
preview_step(json_t *step)
{
	json_t *request = cron_request(get_string(step, "name")), *reply;

	json_object_update(request, json_object_get(step, "request"));
	put_bool(request, "dry_run", true);
	if (cli_try("schedule.set", request, NULL, NULL, &reply) == ZKQ_OK)
		json_object_set(step, "reply", reply);
}

/* Adds the name of the schedule to moved if its times have changed. */
static void
report_effects(json_t *step, json_t *moved)
{
	if (has_string(step, "change", "removed"))
		cron_warn_left_behind(step);
	if (!has_string(step, "change", "changed"))
		return;
	if (dry)
		preview_step(step);
	const json_t *reply = json_object_get(step, "reply");

	advice_report_change(reply, dry);
	if (advice_is_moved(reply))
		add_string(moved, get_string(step, "name"));
}

/* The plan begins with the removals, so that a renamed schedule never exists twice. */
static int
cmd_cron_apply(int argc, char **argv)
{
	json_auto_t *plan = json_array(), *moved = json_array(), *reply = cli_request("schema", "zkq.cron.apply/1");
	const bool prints = !settings.json && !settings.quiet;
	int code = apply_plan(argv[0], dry, plan), changed = 0;

	if (code)
		return code;
	EACH_ITEM (step, plan) {
		if (has_string(step, "change", "removed") && !prune) {
			put_string(step, "change", "kept");
			if (prints)
				cli_message("%s is not in the file; --prune removes it", get_string(step, "name"));
		} else if (!has_string(step, "change", "unchanged")) {
			if (!dry && (code = execute_step(step, changed < WORKER_CHECKS_MAX)))
				return code;
			changed++;
			if (prints)
				print_step(step);
			report_effects(step, moved);
		}
		if (!dry && declared_has_patterns(json_object_get(step, "request"))) {
			permit_reset();
			declared_add(permit_get_declared(), json_object_get(step, "request"));
			cron_save_permit(get_string(step, "name"), NULL);
		}
		delete_members(step, "request reply");
	}
	advice_report_moves(cron_queue, moved, dry);
	put_time(reply, "time", cli_wall());
	put_string(reply, "queue", cron_queue);
	json_object_set(reply, "items", plan);
	if (settings.json)
		cli_print_json(reply);
	if (prints)
		cli_message("queue %s: %d of %zu schedules %schanged", cron_queue, changed, json_array_size(plan),
		    dry ? "would be " : "");
	return dry && changed ? EXIT_NO : EXIT_OK;
}

const struct command command_cron_apply = {
	.name = "cron apply",
	.about = "create and change schedules to match a YAML file",
	.usage = "zkq cron apply [OPTIONS] FILE",
	.examples = "zkq cron apply --prune --dry-run schedules.yaml",
	.notes =
	    "'zkq help yaml' describes the file; '-' is standard input. Pauses and the history of runs are kept. A "
	    "file with an error changes nothing.",
	.options = options,
	.operand = "file",
	.run = cmd_cron_apply,
};
