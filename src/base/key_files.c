/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_files.c: identifies key files by their inodes, because a configuration directory is often a symbolic link.
 */
#include "config.h"

#include "base/key_files.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/credential.h"
#include "base/text_line.h"
#include "base/words.h"
#include "core/util/alloc.h"

static bool
begins_with_key(const char *path)
{
	FILE *file = fopen(path, "re");
	char text[CREDENTIAL_SIZE];

	if (!file)
		return false;
	const size_t len = fread(text, 1, sizeof text - 1, file);

	fclose(file);
	text[len] = '\0';

	const char *start = text + text_line_measure_mark(text, len);
	return has_prefix(start + strspn(start, " \t\r\n"), "digest:");
}

static void
add_file(struct key_files *files, const char *path)
{
	char *real = realpath(path, NULL);
	struct stat status;

	/* A pipe can be read only once, so it must not be opened here. */
	if (!real || stat(real, &status) != 0 || !S_ISREG(status.st_mode) || !begins_with_key(real)) {
		free(real);
		return;
	}
	files->list = xcheck(reallocarray(files->list, (size_t)files->count + 1, sizeof *files->list));
	files->list[files->count++] = (struct key_file_id){ real, status.st_dev, status.st_ino };
}

static void
add_directory(struct key_files *files, const char *parent)
{
	char *path = xasprintf("%s/keys", parent);
	DIR *directory = opendir(path);

	for (const struct dirent *entry; directory && (entry = readdir(directory));) {
		char *file = xasprintf("%s/%s", path, entry->d_name);

		add_file(files, file);
		free(file);
	}
	if (directory)
		closedir(directory);
	free(path);
}

struct key_files
key_files_find(const char *file, const char *const *directories)
{
	struct key_files files = { 0 };

	if (file)
		add_file(&files, file);
	for (; directories && *directories; directories++)
		add_directory(&files, *directories);
	return files;
}

bool
key_files_contain(const struct key_files *files, dev_t device, ino_t inode)
{
	for (int i = 0; files && i < files->count; i++)
		if (files->list[i].device == device && files->list[i].inode == inode)
			return true;
	return false;
}

void
key_files_free(struct key_files *files)
{
	for (int i = 0; i < files->count; i++)
		free(files->list[i].path);
	free(files->list);
	*files = (struct key_files){ 0 };
}
