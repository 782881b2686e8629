/* SPDX-License-Identifier: Apache-2.0 */
/*
 * secrets.c: reads the secrets of a task from files, and masks them in text; see secrets.h.
 */
#include "config.h"

#include "workerd/common/secrets.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text_line.h"
#include "base/trusted_path.h"
#include "codec/json.h"
#include "core/util/alloc.h"
#include "core/util/arena.h"

#define VALUE_MAX (64 * 1024) /* enough for a certificate chain, and half of the kernel's limit for a variable */
#define ENTRIES_MAX 64        /* maximum secrets per queue; the worker's record lists their names */
#define WHY_SIZE 512
#define IGNORED "'\"\\ \t\r\n" /* characters that secrets_mask() skips when it compares */

struct secrets {
	struct arena arena;
	int count;
	const char *names[SECRETS_MAX], *paths[SECRETS_MAX];
	const char *variables[SECRETS_MAX + 1];
	const char *patterns[SECRETS_MAX + 1]; /* the values without IGNORED */
};

/* ---- configuration ---- */

bool
secrets_next(const char **list, struct secret_file *entry)
{
	if (!*list)
		return false;
	const char *name = *list + strspn(*list, " "), *path = name + strcspn(name, "=,"), *end = strchrnul(path, ',');

	snprintf(entry->name, sizeof entry->name, "%.*s", (int)(path - name), name);
	path += *path == '=';
	snprintf(entry->path, sizeof entry->path, "%.*s", (int)(end - path), path);
	*list = *end ? end + 1 : NULL;
	return true;
}

static bool
find_entry(const char *list, const char *name, struct secret_file *entry)
{
	while (secrets_next(&list, entry))
		if (strcmp(entry->name, name) == 0)
			return true;
	return false;
}

const char *
secrets_check(const char *list)
{
	struct secret_file entry, other;

	for (int count = 1; secrets_next(&list, &entry); count++) {
		if (entry.path[0] != '/')
			return "must be NAME=FILE with an absolute path, such as DB_PASSWORD=/etc/zkq/secrets/db";
		if (!secret_name_ok(entry.name))
			return SECRET_NAME_PHRASE;
		if (find_entry(list, entry.name, &other))
			return "a name is given twice";
		if (count > ENTRIES_MAX)
			return "a queue can have at most 64 secrets";
	}
	return NULL;
}

/* ---- the secrets of one attempt ---- */

struct secrets *
secrets_select(const char *list, const char *const *names)
{
	struct secrets *secrets = xcalloc(1, sizeof *secrets);
	struct secret_file entry;

	for (; *names; names++) {
		if (secrets->count == SECRETS_MAX || !find_entry(list, *names, &entry)) {
			secrets_free(secrets);
			return NULL;
		}
		secrets->names[secrets->count] = arena_string(&secrets->arena, entry.name);
		secrets->paths[secrets->count++] = arena_string(&secrets->arena, entry.path);
	}
	return secrets;
}

/*
 * Removes a leading byte order mark and the trailing line breaks, and terminates the value. The rest is unchanged,
 * because a secret can have several lines. Returns NULL, or an error message.
 */
static const char *
trim_value(char *value, size_t len)
{
	const size_t mark_len = text_line_measure_mark(value, len);

	if (memchr(value, '\0', len))
		return text_line_check_encoding(value, len) == TEXT_UTF16
		    ? text_line_explain(TEXT_UTF16)
		    : "a variable cannot contain a NUL byte; encode the file with base64";
	len -= mark_len;
	memmove(value, value + mark_len, len);
	while (len > 0 && strchr("\r\n", value[len - 1]))
		len--;
	value[len] = '\0';
	return len > 0 ? NULL : "the file is empty";
}

/* Reads a file into value. Returns NULL, or an error message that may point to why. */
static const char *
read_value(const char *path, char value[VALUE_MAX + 1], char why[WHY_SIZE])
{
	/* A user who could replace the file with a link could read any file of root. */
	const enum trust trust = trusted_path_check(path, why, WHY_SIZE);

	if (trust != TRUST_OK)
		return trust == TRUST_MISSING ? strerror(ENOENT) : why;
	const int fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
	if (fd < 0)
		return strerror(errno);
	ssize_t len = 0, got = 0;
	while (len <= VALUE_MAX && (got = read(fd, value + len, (size_t)(VALUE_MAX + 1 - len))) > 0)
		len += got;
	const int error = errno;
	close(fd);
	if (got < 0)
		return strerror(error);
	if (len > VALUE_MAX)
		return "the file is larger than 64 KiB";
	return trim_value(value, (size_t)len);
}

/*
 * Copies text without IGNORED and NUL bytes, and returns the new length. origins, unless NULL, gets each byte's offset.
 */
static size_t
strip_ignored(const char *text, size_t len, char *stripped, size_t *origins)
{
	size_t count = 0;

	for (size_t i = 0; i < len; i++) {
		if (strchr(IGNORED, text[i]))
			continue;
		if (origins)
			origins[count] = i;
		stripped[count++] = text[i];
	}
	return count;
}

const char *
secrets_read(struct secrets *secrets)
{
	struct arena *arena = &secrets->arena;
	char value[VALUE_MAX + 1], why[WHY_SIZE];

	assert(secrets->count <= SECRETS_MAX && !secrets->variables[0]);
	for (int i = 0; i < secrets->count; i++) {
		const char *error = read_value(secrets->paths[i], value, why);

		if (error)
			return arena_printf(arena, "cannot read secret %s from %s: %s", secrets->names[i],
			    secrets->paths[i], error);
		secrets->variables[i] = arena_printf(arena, "%s=%s", secrets->names[i], value);
		secrets->patterns[i] = arena_copy(arena, value, strip_ignored(value, strlen(value), value, NULL));
	}
	return NULL;
}

const char *const *
secrets_variables(const struct secrets *secrets)
{
	return secrets->variables;
}

bool
secrets_mask(const struct secrets *secrets, char *text, size_t len)
{
	if (!secrets || len == 0)
		return false;
	char *stripped = xmalloc(len);
	size_t *origins = xcalloc(len, sizeof *origins);
	const size_t count = strip_ignored(text, len, stripped, origins);
	bool found = false;

	for (const char *const *pattern = secrets->patterns; *pattern; pattern++) {
		const size_t pattern_len = strlen(*pattern), run = pattern_len < SECRET_RUN ? pattern_len : SECRET_RUN;

		for (size_t start = 0; start + run <= count; start++) {
			if (!memmem(*pattern, pattern_len, stripped + start, run))
				continue;
			for (size_t i = start; i < start + run; i++)
				text[origins[i]] = '*';
			found = true;
		}
	}
	free(origins);
	free(stripped);
	return found;
}

void
secrets_free(struct secrets *secrets)
{
	if (!secrets)
		return;
	arena_free(&secrets->arena);
	free(secrets);
}
