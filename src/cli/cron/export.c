/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq cron export: writes the schedules of a queue as YAML, and their files into a directory beside it.
 *
 * Nothing is written until every target is known to be unused, or --force is given. A written export succeeds only if
 * applying it would change nothing. That cannot be checked for a schedule whose inherited values are left out.
 */
#include "config.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/cron/apply.h"
#include "cli/define/script.h"
#include "cli/files/files_stored.h"
#include "cli/files/local_files.h"
#include "core/util/alloc.h"
#include "definition/text/describe.h"
#include "definition/text/directive.h"
#include "definition/text/inherited.h"
#include "definition/text/yaml_text.h"

static bool force;
static bool incomplete;        /* a file of a schedule was left out */
static json_t *masked;         /* the set of the schedules with inherited variables */
static char *path, *directory; /* the YAML file, and its directory with a final slash; NULL = standard output */

static const struct option_row options[] = {
	{ .name = "force", .kind = OPTION_FLAG, .into = &force, .help = "overwrite existing files" },
	TRUST_FILE_ROW,
	CRON_DEFAULT_QUEUE_ROW,
	{ 0 },
};

static int
check_unused(const char *target)
{
	struct stat file;

	if (force || lstat(target, &file) != 0)
		return 0;
	return cli_fail(EXIT_NO, "Exists", NULL, true, "%s exists, so nothing was written; use --force to overwrite it",
	    target);
}

static int
check_directory(json_t *mapping, const char *stage, const json_t *files, void *schedule)
{
	if (!path)
		return cli_usage("the schedule %s has files, which cannot be printed; name a file to write, as in "
				 "zkq cron export schedules.yaml",
		    (char *)schedule);

	char *target = xasprintf("%s" EXPORT_DIRECTORY "/%s", directory, (char *)schedule);
	const int code = check_unused(target);
	free(target);
	return code;
}

/* A file that takes the place of another only when it is complete, so that a full disk destroys nothing. */
struct replacement {
	int directory_fd;
	const char *name;
	char *temporary;
	FILE *out;
};

/* Sets file->out. The new file gets the owner and mode of the old one, if possible. Returns the exit code. */
static int
begin_replacement(struct replacement *file)
{
	struct stat old;
	const bool exists =
	    fstatat(file->directory_fd, file->name, &old, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(old.st_mode);
	char *temporary = xasprintf("%s.%ld.part", file->name, (long)getpid());
	const int fd =
	    openat(file->directory_fd, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, exists ? 0600 : 0666);

	if (fd < 0) {
		const int code = cli_fail_file(EXIT_IO, "create", temporary);

		free(temporary);
		return code;
	}
	/* Only root can keep another user as the owner. Without the old group, its rights must not pass to another. */
	if (exists) {
		const bool has_group =
		    fchown(fd, old.st_uid, old.st_gid) == 0 || fchown(fd, (uid_t)-1, old.st_gid) == 0;

		fchmod(fd, old.st_mode & (has_group ? 0777 : 0707));
	}
	file->temporary = temporary;
	file->out = xcheck(fdopen(fd, "w"));
	return 0;
}

/* Replaces the old file, unless code reports that the contents are incomplete. Returns the exit code. */
static int
finish_replacement(struct replacement *file, int code)
{
	if (code == 0 &&
	    (fflush(file->out) != 0 || ferror(file->out) || fsync(fileno(file->out)) != 0 ||
		renameat(file->directory_fd, file->temporary, file->directory_fd, file->name) != 0))
		code = cli_fail_file(EXIT_IO, "write", file->name);
	if (code)
		unlinkat(file->directory_fd, file->temporary, 0);
	fclose(file->out);
	free(file->temporary);
	return code;
}

static int
write_stdin(json_t *mapping, const json_t *input, int directory_fd)
{
	struct replacement file = { .directory_fd = directory_fd, .name = STDIN_FILE };
	const int code = begin_replacement(&file);

	if (code)
		return code;
	put_string(mapping, "stdin", file.name);
	return finish_replacement(&file, files_download_input(cron_queue, input, file.out));
}

struct exported {
	const char *name;
	bool is_sent_whole; /* a stage is sent the schedule's directory, which must not contain those of other stages */
};

static bool
sends_parent(const json_t *stage)
{
	return !json_object_get(stage, "files") && contains_string(json_object_get(stage, "send"), ".");
}

static bool
is_sent_whole(const json_t *mapping)
{
	json_t *stages = json_object_get(mapping, "stages"), *stage;
	const char *label;
	bool found = false;

	json_object_foreach (stages, label, stage)
		found |= sends_parent(stage);
	EACH_ITEM (item, stages)
		found |= sends_parent(item);
	return found;
}

/* Each schedule has its own directory, because two of them may store different versions of one script. */
static int
write_files(json_t *mapping, const char *stage, const json_t *files, void *context)
{
	const struct exported *schedule = context;
	json_auto_t *names = json_array();
	char *target;
	int fd;

	if (stage)
		target = xasprintf(EXPORT_DIRECTORY "/%s%cstage-%s", schedule->name,
		    schedule->is_sent_whole ? '+' : '/', stage);
	else
		target = xasprintf(EXPORT_DIRECTORY "/%s", schedule->name);

	int code = files_open_directory(directory, target, &fd);

	if (code == 0)
		code = files_extract(cron_queue, files, fd, target, names);
	if (code == FILES_KEPT) {
		incomplete = true;
		code = 0;
	}

	if (stage)
		put_format(mapping, "local-dir", "%s%s", schedule->is_sent_whole ? "../" : "", basename(target));
	else
		put_string(mapping, "local-dir", target);
	describe_sent(mapping, names);
	EACH_ITEM (input, json_object_get(files, "inputs"))
		if (code == 0 && has_string(input, "as", "stdin"))
			code = write_stdin(mapping, input, fd);
	if (fd >= 0)
		close(fd);
	free(target);
	return code;
}

/* Returns whether a word of a command names an exported file that has directives. */
static bool
names_directives(void *local, const char *word, enum directive_role role)
{
	char *file = xasprintf("%s/%s", (char *)local, word);
	json_auto_t *lines = script_list_directives(file);

	free(file);
	return json_array_size(lines) > 0;
}

/*
 * Lists the directives of the scripts of a schedule or stage, whose "local-dir" is relative to parent. The fields
 * already have the effect of these lines, which may name files that were not sent. A command that has such a script
 * as an argument was set with --ignore-directives, and needs that option again.
 */
static void
put_directives(json_t *mapping, const char *parent)
{
	const char *program = json_string_value(get_element(mapping, "command", 0));
	const char *label;
	char *local = xasprintf("%s/%s", parent, get_string_or(mapping, "local-dir", "."));
	json_t *stages = json_object_get(mapping, "stages");
	json_t *stage;

	if (program && has_prefix(program, "./")) {
		char *script = xasprintf("%s/%s", local, program);
		json_auto_t *lines = script_list_directives(script);

		if (json_array_size(lines))
			json_object_set(mapping, "ignore-directives", lines);
		free(script);
	} else {
		json_auto_t *task = json_pack("{sO* sO*}", "argv", json_object_get(mapping, "command"), "shell",
		    json_object_get(mapping, "shell"));
		char *name = directive_find_script(task, names_directives, local);

		if (name)
			put_bool(mapping, "ignore-directives", true);
		free(name);
	}

	/* Named stages are a mapping, and unnamed ones an array. */
	json_object_foreach (stages, label, stage)
		put_directives(stage, local);

	EACH_ITEM (item, stages)
		put_directives(item, local);
	free(local);
}

/* Renaming would replace a link or a device itself. Returns the exit code. */
static int
check_replaceable(const char *target)
{
	struct stat old;

	if (lstat(target, &old) != 0 || S_ISREG(old.st_mode))
		return 0;
	return cli_fail(EXIT_IO, "IO", NULL, true, "cannot create %s: %s", path,
	    S_ISLNK(old.st_mode) && !settings.trust_file ? "it is a symbolic link; name its target, or add --trust-file"
							 : "it is neither a regular file nor a link to one");
}

static int
write_document(const char *text)
{
	char *resolved = settings.trust_file ? realpath(path, NULL) : NULL;
	struct replacement file = { .directory_fd = AT_FDCWD, .name = resolved ? resolved : path };
	int code = check_replaceable(file.name);

	if (code == 0)
		code = begin_replacement(&file);
	if (code == 0) {
		print_format(file.out, "%s", text);
		code = finish_replacement(&file, 0);
	}
	free(resolved);
	return code;
}

/* Makes sure that applying the export would change nothing. */
static int
verify_export(void)
{
	json_auto_t *plan = json_array();

	if (incomplete)
		return cli_fail(EXIT_NO, "OutputIncomplete", NULL, true,
		    "%s is incomplete, and applying it would remove files from the schedules; if you trust them, "
		    "repeat the export with --force --trust-file",
		    path);

	const int code = apply_plan(path, true, masked, plan);
	if (code)
		return code;

	EACH_ITEM (step, plan)
		if (!has_string(step, "change", "unchanged"))
			return cli_fail(EXIT_NO, "Invalid", NULL, true,
			    "the export of %s differs from the cluster; its directory may have older files; see "
			    "'zkq cron apply --dry-run %s'",
			    get_string(step, "name"), path);
	return 0;
}

static void
note_masked(const char *name, const json_t *record)
{
	json_auto_t *shown = inherited_mask_schedule(record);

	if (json_equal(shown, record))
		return;
	if (!masked)
		masked = json_object();
	put_bool(masked, name, true);
	cli_message(
	    "%s: only the names of the variables from --here are exported; remove those that it does not need, "
	    "and give the others a value, or apply the file with --trust-file to copy them from your environment",
	    name);
}

/* Adds the mapping of each existing schedule to schedules, and checks that its files have a place. Writes nothing. */
static int
describe_schedules(json_t *existing, json_t *schedules)
{
	const char *name;
	json_t *item;

	json_object_foreach (existing, name, item) {
		if (get_string(item, "invalid_reason"))
			return cli_fail(EXIT_DATA, "Invalid", NULL, true,
			    "%s: invalid schedule (%s); replace or remove it first", name,
			    print_advice(get_string(item, "invalid_reason")));

		note_masked(name, json_object_get(item, "schedule"));

		const json_t *mapping = put_value(schedules, name, describe_listed_schedule(item));
		json_auto_t *copy = json_deep_copy(mapping); /* visiting the files removes them */
		const int code = describe_each_files(copy, check_directory, (char *)name);
		if (code)
			return code;
	}
	return 0;
}

/* Writes the files of all schedules, and makes their mappings refer to them. */
static int
write_all_files(json_t *schedules)
{
	const char *name;
	json_t *mapping;

	assert(directory);
	if (access(directory, F_OK) != 0 && mkdir(directory, 0777) != 0)
		return cli_fail_file(EXIT_IO, "create", directory);

	/* The commands of the schedules name the scripts that are read. */
	local_permit(directory);
	local_confine();

	json_object_foreach (schedules, name, mapping) {
		const int code =
		    describe_each_files(mapping, write_files, &(struct exported){ name, is_sent_whole(mapping) });

		if (code)
			return code;
		put_directives(mapping, directory);
	}
	return 0;
}

static int
export_to_file(json_t *existing)
{
	json_auto_t *root = cli_request("queue", cron_queue);
	json_t *schedules = ensure_object(root, "schedules");
	int code = check_unused(path);

	if (code == 0)
		code = describe_schedules(existing, schedules);
	if (code == 0)
		code = write_all_files(schedules);
	if (code)
		return code;

	char *text = format_yaml(root);
	code = write_document(text);
	if (code == 0)
		code = verify_export();
	if (code == 0 && settings.json)
		cron_print_yaml(text);
	free(text);
	return code;
}

static int
export_to_stdout(json_t *existing)
{
	json_auto_t *root = cli_request("queue", cron_queue);
	const int code = describe_schedules(existing, ensure_object(root, "schedules"));

	if (code)
		return code;

	char *text = format_yaml(root);
	cron_print_yaml(text);
	free(text);
	return 0;
}

static void
on_any_schedule(void *context, json_t *schedule)
{
	const char *queue = get_string(schedule, "queue");

	if (strcmp(queue, cron_queue) != 0)
		cli_message_once("the schedules of the queue %s are not included; export them with -Q %s", queue,
		    queue);
}

/* Sets path and directory from an operand, which may name either. */
static void
choose_path(const char *operand)
{
	const bool ends_with_slash = basename(operand)[0] == '\0';
	struct stat file;

	if (ends_with_slash)
		path = xasprintf("%sschedules.yaml", operand);
	else if (stat(operand, &file) == 0 && S_ISDIR(file.st_mode))
		path = xasprintf("%s/schedules.yaml", operand);
	else
		path = xstrdup(operand);

	if (strchr(path, '/'))
		directory = xstrndup(path, (size_t)(basename(path) - path));
	else
		directory = xstrdup("./");
}

static int
cmd_cron_export(int argc, char **argv)
{
	json_auto_t *existing = json_object();

	if (argc > 1)
		return cli_usage("specify only one file");
	if (argc == 1 && argv[0][0] && strcmp(argv[0], "-") != 0)
		choose_path(argv[0]);

	int code = cron_select_queue();
	if (code == 0)
		code = cron_list_existing(existing);
	if (code)
		return code;

	if (path)
		code = export_to_file(existing);
	else
		code = export_to_stdout(existing);
	if (code)
		return code;

	const size_t count = json_object_size(existing);
	if (path && !settings.quiet)
		cli_message("queue %s: wrote %zu schedule%s to %s", cron_queue, count, plural(count), path);
	if (!options_given("queue"))
		cli_try("schedule.list", json_pack("{si}", "history", 0), on_any_schedule, NULL, NULL);
	return EXIT_OK;
}

const struct command command_cron_export = {
	.name = "cron export",
	.about = "write the schedules of a queue as YAML, with their scripts",
	.usage = "zkq cron export [OPTIONS] [FILE]",
	.examples = "zkq cron export ops/schedules.yaml",
	.notes = "The files of each schedule go into schedules.d/NAME, beside FILE. Without FILE, the YAML is "
		 "printed, which is possible only if no schedule has files.",
	.options = options,
	.reads = true,
	.run = cmd_cron_export,
};
