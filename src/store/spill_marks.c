/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spill_marks.c: the name of a mark is that of its file, with a dot for the slash and without the extension.
 */
#include "config.h"

#include "store/spill_marks.h"

#include <stdio.h>
#include <string.h>

#define EXTENSION ".jsonl.gz"

static const char *
format_mark(const char *space, const struct history_file *file, char name[OBJECT_NAME_SIZE])
{
	char relative[HISTORY_NAME_SIZE];
	const size_t len = strlen(history_write_name(file, relative)) - strlen(EXTENSION);

	relative[strcspn(relative, "/")] = '.';
	snprintf(name, OBJECT_NAME_SIZE, "%s/" SPILL_MARK_DIRECTORY "%.*s", space, (int)len, relative);
	return name;
}

enum backend_status
spill_marks_add(const char *space, const struct history_file *file)
{
	char name[OBJECT_NAME_SIZE];

	format_mark(space, file, name);
	const enum backend_status status =
	    backend.put_in_reserve ? backend.put_in_reserve(name, "", 0) : backend.put(name, "", 0);

	return status == BACKEND_EXISTS ? BACKEND_OK : status;
}

enum backend_status
spill_marks_remove(const char *space, const struct history_file *file)
{
	char name[OBJECT_NAME_SIZE];

	return backend.remove(format_mark(space, file, name));
}

struct listing {
	size_t prefix_len;
	spill_mark_fn *visit;
	void *context;
};

static void
visit_mark(void *context, const char *name, const struct object_info *info)
{
	const struct listing *listing = context;
	char relative[OBJECT_NAME_SIZE];
	struct history_file file;

	snprintf(relative, sizeof relative, "%s" EXTENSION, name + listing->prefix_len);
	relative[strcspn(relative, ".")] = '/';
	if (history_parse_name(relative, &file))
		listing->visit(listing->context, &file, info);
}

enum backend_status
spill_marks_list(const char *space, spill_mark_fn *visit, void *context)
{
	char prefix[OBJECT_NAME_SIZE];
	struct listing listing = { .visit = visit, .context = context };

	listing.prefix_len = (size_t)snprintf(prefix, sizeof prefix, "%s/" SPILL_MARK_DIRECTORY, space);
	return backend.list(prefix, visit_mark, &listing);
}

struct clearing {
	const char *space;
	enum backend_status status;
};

static void
clear_mark(void *context, const struct history_file *file, const struct object_info *mark)
{
	struct clearing *clearing = context;

	(void)mark;
	if (clearing->status == BACKEND_OK)
		clearing->status = spill_marks_remove(clearing->space, file);
}

enum backend_status
spill_marks_clear(const char *space)
{
	struct clearing clearing = { space, BACKEND_OK };
	const enum backend_status status = spill_marks_list(space, clear_mark, &clearing);

	return status == BACKEND_OK ? clearing.status : status;
}
