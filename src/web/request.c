/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.c: turns the members "script", "args" and "files" of a task into the archive that zkq-task(5) expects.
 */
#include "config.h"

#include "web/request.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "core/util/alloc.h"
#include "definition/text/directive.h"
#include "definition/text/foreign.h"
#include "files/manifest_tar.h"
#include "zkq_private.h"

#define LAYERS_MERGED_MAX 16 /* merging takes time for each pair, and libzkq refuses a request with more anyway */
#define SCRIPT_NAME "script"
#define DIRECTIVES_REFUSED "#ZKQ lines are not supported over HTTP; use query parameters such as ?cpus=4"

/* Returns NULL, or why the script would not run as its author expects. script ends with a NUL. */
static const char *
check_script(const char *script)
{
	const char *line = strchr(script, '\n');

	if (!has_prefix(script, "#!"))
		return "script: the first line must name an interpreter, as in #!/bin/sh";
	if (!line)
		return "script: it has no line breaks; with curl, use --data-binary instead of -d";
	if (line[-1] == '\r')
		return "script: its lines end in a carriage return, as in files from Windows";
	return directive_in_text(script) ? "script: " DIRECTIVES_REFUSED : NULL;
}

static void
warn_about_slurm(json_t *warnings, const char *name, const char *script)
{
	char *copy = xstrdup(script);

	for (char *rest = copy, *line; (line = strsep(&rest, "\n"));)
		if (directive_classify(line) == LINE_COMMAND)
			foreign_check_variables(warnings, name, line);
		else if (has_prefix(line, "#SBATCH"))
			foreign_warn(warnings,
			    "%s: #SBATCH lines are ignored; use query parameters such as ?cpus=4, or convert the "
			    "script for the zkq command with zkq-from-sbatch; see zkq-cookbook(7)",
			    name);
	free(copy);
}

/* Like add_file(), returns NULL or what is wrong. */
static const char *
add_script(struct manifest *manifest, json_t *task, json_t *warnings)
{
	size_t len;
	char *script = get_bytes(task, "script", &len);
	const json_t *arguments = json_object_get(task, "args");
	const char *problem = script ? check_script(script) : "script_base64: invalid base64";

	if (json_object_get(task, "argv") || (arguments && !json_is_array(arguments)))
		problem = "args: a script takes its arguments from the array args, not from argv";
	if (json_object_get(json_object_get(task, "files"), SCRIPT_NAME))
		problem = "files: the name '" SCRIPT_NAME "' is used for the script";
	if (!problem) {
		manifest_add_data(manifest, SCRIPT_NAME, script, len, ENTRY_PROGRAM);
		warn_about_slurm(warnings, SCRIPT_NAME, script);
		json_array_extend(put_value(task, "argv", json_pack("[s]", "./" SCRIPT_NAME)), (json_t *)arguments);
		put_bool(task, "script", true);
		json_object_del(task, "script_base64");
		json_object_del(task, "args");
	}
	free(script);
	return problem;
}

static bool
is_below_file(const json_t *files, const char *path)
{
	for (const char *slash = path; (slash = strchr(slash, '/')); slash++)
		if (json_object_getn(files, path, (size_t)(slash - path)))
			return true;
	return false;
}

/* Also adds the text of the file to scripts, by name. */
static const char *
add_file(struct manifest *manifest, const json_t *files, const char *path, json_t *file, json_t *scripts)
{
	json_auto_t *object = json_is_string(file) ? json_pack("{sO}", "data", file) : json_incref(file);
	char *name = path_normalize(path);
	const char *problem = NULL;
	size_t len;
	char *data = json_object_size(object) == 1 ? get_bytes(object, "data", &len) : NULL;

	if (!path_is_below(path) || !*name || strcmp(name, path) != 0)
		problem = "files: each name must be a relative path without '.' and '..'";
	else if (strlen(path) >= PATH_MAX)
		problem = "files: a name is longer than a path can be";
	else if (is_below_file(files, path))
		problem = "files: a name is used for both a file and a directory";
	else if (!data)
		problem = "files: each file must be a string, or an object with data_base64";
	else
		manifest_add_data(manifest, name, data, len, 0);
	if (!problem)
		json_object_set_new(scripts, path, json_string_nocheck(data));
	free(data);
	free(name);
	return problem;
}

static bool
fail_packing(struct draft *draft, const struct manifest_report *report)
{
	static const char *const codes[] = {
		[MANIFEST_INVALID] = "Invalid", [MANIFEST_TOO_LARGE] = "TooLarge", [MANIFEST_FAILED] = "System"
	};

	return draft_fail(draft, codes[report->status], "cannot send the files: %s", report->message);
}

/* libzkq validates such an archive, and turns it into pieces for the store. */
static bool
set_large_archive(struct draft *draft, json_t *task, const char *data, size_t len)
{
	put_value(task, "files", json_stringn_nocheck(data, len));
	return draft_charge(draft, len);
}

bool
request_set_archive(struct draft *draft, json_t *task, const char *data, size_t len)
{
	struct manifest_report report = { 0 };
	struct manifest manifest = { 0 };

	if (tar_read(&manifest, data, len, NULL, NULL, &report))
		tar_put_inline(&manifest, task, &report);
	manifest_free(&manifest);
	if (report.status == MANIFEST_TOO_LARGE)
		return set_large_archive(draft, task, data, len);
	return report.status ? fail_packing(draft, &report) : draft_charge(draft, TAR_INLINE_MAX);
}

static bool
on_archive_data(void *file, const char *data, size_t len)
{
	return fwrite(data, 1, len, file) == len;
}

static bool
set_files(struct draft *draft, json_t *task, struct manifest *manifest)
{
	struct manifest_report report = { 0 };
	char *archive;
	size_t len;

	if (manifest_sort(manifest, &report) && tar_put_inline(manifest, task, &report))
		return draft_charge(draft, json_string_length(json_object_get(task, "files_base64")));
	if (report.status != MANIFEST_TOO_LARGE)
		return fail_packing(draft, &report);
	report = (struct manifest_report){ 0 };
	FILE *out = xcheck(open_memstream(&archive, &len));
	tar_write(manifest, NULL, on_archive_data, out, &report);
	fclose(out);
	const bool packed = report.status ? fail_packing(draft, &report) : set_large_archive(draft, task, archive, len);
	free(archive);
	return packed;
}

/* Returns false after draft_fail(). task may be NULL or invalid, which libzkq reports. */
static bool
pack_files(struct draft *draft, json_t *task, json_t *scripts)
{
	const bool has_script = get_string(task, "script") || get_string(task, "script_base64");
	json_t *files = json_object_get(task, "files"), *file;
	struct manifest manifest = { 0 };
	const char *path;

	if (!has_script && !files)
		return true;
	if ((files && !json_is_object(files)) || json_object_get(task, "files_base64"))
		return draft_fail(draft, "Invalid",
		    "files: must be an object; neither it nor the text of a script can be combined with files_base64");
	const char *problem = has_script ? add_script(&manifest, task, draft->warnings) : NULL;
	json_object_foreach (files, path, file)
		problem = problem ? problem : add_file(&manifest, files, path, file, scripts);
	json_object_del(task, "files");
	const bool packed = problem ? draft_fail(draft, "Invalid", "%s", problem) : set_files(draft, task, &manifest);
	manifest_free(&manifest);
	return packed;
}

/* The parts of a request that concern each of its tasks. */
struct packing {
	struct draft *draft;
	json_t *defaults; /* the merged defaults and options, or NULL */
	json_t *scripts;  /* the text of the request's files, since a member can run a file of the defaults */
};

static bool
lookup_script(void *context, const char *word, enum directive_role role)
{
	const struct packing *packing = context;
	char *name = path_normalize(word);
	const char *text = word[0] == '/' ? NULL : get_string(packing->scripts, name);
	const bool found = text && (role != ROLE_ARGUMENT || has_prefix(text, "#!")) && directive_in_text(text);

	if (text && role != ROLE_ARGUMENT)
		warn_about_slurm(packing->draft->warnings, name, text);
	/* Many tasks may run one file, so keep only what the next lookup needs. */
	if (text && role != ROLE_ARGUMENT)
		put_string(packing->scripts, name, found ? DIRECTIVE_MARKER : "");
	free(name);
	return found;
}

static bool
pack_task(struct packing *packing, json_t *task)
{
	struct draft *draft = packing->draft;

	if (!draft_charge(draft, 0) || !pack_files(draft, task, packing->scripts))
		return false;
	EACH_ITEM (word, json_object_get(task, "argv"))
		if (json_is_string(word))
			foreign_check_variables(draft->warnings, "the command", json_string_value(word));
	foreign_check_variables(draft->warnings, "the command", get_string_or(task, "shell", ""));
	json_auto_t *layers = json_pack("[O* O*]", packing->defaults, task), *complete = zkq_merge(layers, 0);
	char *name = directive_find_script(complete, lookup_script, packing);
	const bool accepted = !name || draft_fail(draft, "Invalid", "%s: " DIRECTIVES_REFUSED, name);
	free(name);
	return accepted;
}

static bool
pack_tasks(struct packing *packing, json_t *tasks)
{
	EACH_ITEM (task, tasks) {
		/* The script and the files in a string would be neither packed nor checked. */
		if (!json_is_object(task))
			return draft_fail(packing->draft, "Usage", "tasks: over HTTP, each task must be an object");
		if (!pack_task(packing, task))
			return false;
	}
	return true;
}

/* Returns a new array with the defaults and the options of a job or a request. */
static json_t *
list_layers(const json_t *holder)
{
	json_t *defaults = json_object_get(holder, "defaults");
	json_t *layers = json_is_array(defaults) ? json_copy(defaults) : json_pack("[O*]", defaults);

	json_array_append(layers, json_object_get(holder, "options"));
	return layers;
}

json_t *
request_merge_defaults(const json_t *holder)
{
	json_auto_t *layers = list_layers(holder);

	return json_array_size(layers) <= LAYERS_MERGED_MAX ? zkq_merge(layers, 0) : NULL;
}

/* Packs the layers and the tasks of a job or a request. */
static bool
pack_holder(struct packing *packing, const json_t *holder)
{
	json_auto_t *layers = list_layers(holder), *unpacked = request_merge_defaults(holder);
	json_t *files = json_object_get(unpacked, "files");
	bool packed = true;

	/* A task's archive replaces that of the defaults, so a task that has only a script needs their files, too. */
	EACH_ITEM (task, json_object_get(holder, "tasks"))
		if (files && !json_object_get(task, "files") &&
		    (get_string(task, "script") || get_string(task, "script_base64")))
			json_object_set(task, "files", files);
	EACH_ITEM (layer, layers)
		packed = packed && pack_task(packing, layer);
	json_auto_t *defaults = request_merge_defaults(holder);
	packing->defaults = defaults;
	packed = packed && pack_tasks(packing, json_object_get(holder, "tasks"));
	packing->defaults = NULL;
	return packed;
}

bool
request_prepare(struct draft *draft)
{
	const json_t *request = draft->request;
	json_auto_t *scripts = json_object();
	struct packing packing = { .draft = draft, .scripts = scripts };

	return pack_task(&packing, json_object_get(request, "task")) &&
	    pack_task(&packing, json_object_get(request, "changes")) && pack_holder(&packing, request) &&
	    pack_holder(&packing, json_object_get(request, "job"));
}
