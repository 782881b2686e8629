/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outputs.c: the note of the delivered outputs. Each line has a hash of a path, and the beginning of a checksum. The
 * last line for a path counts, so concurrent commands only append.
 */
#include "config.h"

#include "cli/returned/outputs.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/members.h"
#include "cli/common/last_id.h"
#include "core/util/alloc.h"
#include "files/manifest_merge.h"

#define HASH_LEN 16 /* hexadecimal digits */
#define LINE_LEN (2 * HASH_LEN + 1)
#define KEEP_DAYS 100           /* after the last new output in a directory; enough for a quarterly job */
#define OBSOLETE_LINES_MIN 4096 /* shortening a note can drop the lines of a concurrent command, so it is rare */

static json_t *known; /* by the hash of each path: its line; NULL until the note is read */

static const char *
hash_text(const char *text, char hash[SHA256_TEXT_SIZE])
{
	sha256_hex(text, strlen(text), hash);
	hash[HASH_LEN] = '\0';
	return hash;
}

static void
format_line(const char *path, const char *checksum, char line[LINE_LEN + 1])
{
	char hash[SHA256_TEXT_SIZE];

	snprintf(line, LINE_LEN + 1, "%.*s%.*s\n", HASH_LEN, hash_text(path, hash), HASH_LEN, checksum);
}

static int
open_note(int flags)
{
	char *directory = getcwd(NULL, 0);
	char hash[SHA256_TEXT_SIZE];
	const int fd = directory ? last_id_open_note("outputs", hash_text(directory, hash), flags, KEEP_DAYS) : -1;

	free(directory);
	return fd;
}

/* lines is an object like known. Uses one write(), so that the lines of concurrent commands do not mix. */
static void
write_lines(json_t *lines, int flags)
{
	const int fd = open_note(O_WRONLY | O_CREAT | O_APPEND | flags);
	const char *hash;
	const json_t *line;

	if (fd < 0)
		return;
	char *text = xmalloc(json_object_size(lines) * LINE_LEN + 1), *end = text;

	json_object_foreach (lines, hash, line)
		end = mempcpy(end, json_string_value(line), LINE_LEN);
	(void)!write(fd, text, (size_t)(end - text));
	free(text);
	close(fd);
}

static void
add_line(json_t *lines, const char *line)
{
	if (strlen(line) == LINE_LEN)
		json_object_setn_new_nocheck(lines, line, HASH_LEN, json_string_nocheck(line));
}

/* Sets known, and removes the obsolete lines from the note if they are many. */
static void
read_note(void)
{
	if (known)
		return;
	const int fd = open_note(O_RDONLY);
	char line[LINE_LEN + 1];
	size_t count = 0;

	known = json_object();
	if (fd < 0)
		return;
	FILE *in = xcheck(fdopen(fd, "r"));

	for (; fgets(line, sizeof line, in); count++)
		add_line(known, line);
	fclose(in);
	if (count > 2 * json_object_size(known) + OBSOLETE_LINES_MIN)
		write_lines(known, O_TRUNC);
}

/* A file that a task has changed in place still has the user's data. */
static bool
is_new_output(const struct change *change)
{
	const struct manifest_entry *entry = change->entry;

	return change->is_done && change->decision == DECISION_WRITE && entry->type == ENTRY_FILE &&
	    entry->provenance && !provenance_has_base(entry);
}

void
outputs_record(const struct delivery *delivery, const char *place)
{
	char *prefix = path_relative_to(".", place);
	json_auto_t *lines = json_object();
	char line[LINE_LEN + 1];

	EACH_CHANGE (change, delivery) {
		if (!prefix || !is_new_output(change))
			continue;
		char *path = xasprintf("%s%s%s", prefix, prefix[0] ? "/" : "", change->entry->path);

		format_line(path, change->entry->checksum, line);
		add_line(lines, line);
		free(path);
	}
	free(prefix);
	if (json_object_size(lines) == 0)
		return;
	read_note();
	json_object_update(known, lines);
	write_lines(lines, 0);
}

bool
outputs_contain(const char *path, const char *checksum)
{
	char line[LINE_LEN + 1];

	read_note();
	format_line(path, checksum, line);
	const char *last = json_string_value(json_object_getn(known, line, HASH_LEN));

	return last && strcmp(last, line) == 0;
}
