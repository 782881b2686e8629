/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reread.c: adds to the origin of a definition (origin.h) what only a retry needs: the checksums of the pipeline and
 * the scripts, and the standard input that cannot be read again.
 */
#include "config.h"

#include "cli/submit/reread.h"

#include <errno.h>
#include <fcntl.h>
#include <nettle/base16.h>
#include <nettle/sha2.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "cli/common/local_files.h"
#include "cli/returned/permit.h"
#include "cli/submit/layer.h"
#include "core/util/alloc.h"

#define CHECKSUM_BYTES 16 /* of a SHA-256; it only causes a warning */
#define CHECKSUM_SIZE (BASE16_ENCODE_LENGTH(CHECKSUM_BYTES) + 1)
#define READ_BYTES (64 * 1024)

/* Returns false and sets errno unless the path is a readable regular file within the roots, which may be NULL. */
static bool
compute_checksum(const json_t *roots, const char *path, char checksum[CHECKSUM_SIZE])
{
	const int fd = confine_open(roots, path, O_RDONLY | O_NONBLOCK);
	uint8_t block[READ_BYTES];
	struct sha256_ctx hash;
	struct stat status;
	ssize_t len = -1;

	if (fd < 0)
		return false;
	sha256_init(&hash);
	errno = EINVAL;
	if (fstat(fd, &status) == 0 && S_ISREG(status.st_mode))
		while ((len = read(fd, block, sizeof block)) > 0)
			sha256_update(&hash, (size_t)len, block);
	close(fd);
	sha256_digest(&hash, CHECKSUM_BYTES, block);
	base16_encode_update(checksum, CHECKSUM_BYTES, block);
	checksum[CHECKSUM_SIZE - 1] = '\0';
	return len == 0;
}

/* Returns a new object with the standard input of a task, which may be NULL. */
static json_t *
copy_stdin(const json_t *task)
{
	json_t *input = copy_members(json_object(), task, "stdin stdin_base64");

	EACH_ITEM (stored, json_object_get(task, "inputs"))
		if (has_string(stored, "as", "stdin"))
			json_array_append(ensure_array(input, "inputs"), stored);
	return input;
}

void
reread_record(const struct definition *definition)
{
	json_auto_t *origin = json_deep_copy(definition->origin), *input = copy_stdin(definition->merged);
	json_t *local = json_object_get(origin, "local");
	char checksum[CHECKSUM_SIZE];

	if (!origin)
		return;
	const char *stdin_path = layer_text(origin, "stdin");
	const bool is_piped = stdin_path ? job_input_is_stdin(stdin_path) : definition->has_piped_stdin;

	if (is_piped)
		json_object_del(local, "stdin");
	if (!definition->job && json_array_size(definition->sources) == 0 && !json_object_get(local, "send") &&
	    !json_object_get(local, "share") && !json_object_get(local, "stdin") && !json_object_get(local, "env-file"))
		return;
	/* Input from a pipe becomes an option. A single task has it anyway, but a job loses it when it succeeds. */
	if (is_piped) {
		put_bool(origin, "piped", true);
		json_object_update(layer_fields(origin), definition->job ? input : NULL);
	}
	if (!definition->job)
		delete_members(layer_fields(origin), "stdin stdin_base64 inputs");
	EACH_ITEM (path, definition->sources)
		if (compute_checksum(NULL, json_string_value(path), checksum))
			put_string(ensure_object(origin, "checksums"), json_string_value(path), checksum);
	/* The library records the options of a job. Those of an earlier definition are part of this one. */
	if (definition->job && json_equal(layer_fields(origin), definition->options))
		json_object_del(origin, "fields");
	put_value(definition->job ? definition->job : definition->merged, "lineage",
	    json_pack("{sO so*}", "origin", origin, "options", definition->job ? json_object() : NULL));
}

static json_t *
get_origin(const json_t *old)
{
	return json_object_get(json_object_get(old, "lineage"), "origin");
}

bool
reread_is_possible(const json_t *old)
{
	return json_is_object(json_object_get(get_origin(old), "local"));
}

bool
reread_has_sources(const json_t *old)
{
	return json_object_size(json_object_get(get_origin(old), "checksums")) > 0;
}

bool
reread_warn_if_changed(const json_t *old)
{
	static json_t *known; /* by path; thousands of tasks may have the same script */
	char checksum[CHECKSUM_SIZE];
	bool any = false;
	const char *path;
	json_t *recorded;

	known = known ? known : json_object();
	json_object_foreach (json_object_get(get_origin(old), "checksums"), path, recorded) {
		if (!json_object_get(known, path)) {
			bool exists = compute_checksum(local_roots(), path, checksum);
			const bool is_outside = !exists && errno == EXDEV;

			/* The user has named this file if the submission was made in this directory. */
			if (is_outside && permit_load(get_string(old, "id")))
				exists = compute_checksum(NULL, path, checksum);
			else if (is_outside)
				cli_message("warning: %s is not checked for changes, because it is outside the current "
					    "directory; the retry runs the submitted version unless you add --reread "
					    "--trust-file",
				    path);
			put_string_or_null(known, path, exists ? checksum : NULL);
		}
		if (!get_string(known, path) || json_equal(json_object_get(known, path), recorded))
			continue;
		cli_message_once("warning: %s has changed since the submission, but the retry runs the old version; "
				 "--reread%s uses the new one",
		    path, local_is_permitted(path) ? "" : " --trust-file");
		any = true;
	}
	return any;
}

static bool
sends_items(const json_t *origin)
{
	EACH_ITEM (path, layer_values(origin, "send"))
		if (json_is_string(path) && strchr(json_string_value(path), '{'))
			return true;
	return false;
}

/*
 * Returns a new array with the items of a job that has one stage, or NULL. If the job was too large to keep them, they
 * are null, and the library takes those that it needs from the results of the members.
 */
static json_t *
find_items(const json_t *old)
{
	json_t *items = json_object_get(old, "items");

	if (json_is_array(items))
		return json_incref(items);
	if (!get_count(old, "size") || layer_text(get_origin(old), "colsep") || sends_items(get_origin(old)))
		return NULL;
	items = json_array();
	for (long long i = 0; i < get_count(old, "size"); i++)
		add_value(items, json_null());
	return items;
}

int
reread_build(const json_t *old, struct definition *definition, json_t **whole)
{
	json_auto_t *origin = reread_is_possible(old) ? json_deep_copy(get_origin(old)) : NULL;
	json_auto_t *items = job_input_is_stdin(layer_text(origin, "each")) ? find_items(old) : NULL;

	if (origin && !json_is_object(layer_fields(origin)))
		json_object_update(put_value(origin, "fields", json_object()),
		    json_object_get(json_object_get(old, "lineage"), "options"));
	if (get_bool(origin, "piped"))
		json_object_update_new(layer_fields(origin), copy_stdin(json_object_get(old, "task")));
	definition->stored = origin;
	definition->items = items;
	const int code = definition_build(definition, (char *[]){ NULL });

	definition->stored = definition->items = NULL;
	if (code)
		return code;
	definition->has_piped_stdin |= get_bool(origin, "piped");
	reread_record(definition);
	json_object_set(definition->job, "options", definition->options);
	*whole = json_incref(definition->job ? definition->job : definition->merged);
	return 0;
}
