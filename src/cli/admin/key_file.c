/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_file.c: reads and atomically replaces the file with the admin access key.
 */
#include "config.h"

#include "cli/admin/key_file.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/options.h"
#include "base/trusted_path.h"
#include "cli/common/cli.h"
#include "core/util/alloc.h"

#define GROUP "zkq" /* the group of the dispatchers, and of the users who may use the cluster */
#define SECRET_BYTES 16

static char *
key_file_find(void)
{
	const char *const *folders = options_directories(), *given = getenv("ZKQ_AUTH");

	if (settings.auth_file)
		return xstrdup(settings.auth_file);
	if ((given && *given) || !folders[0])
		return NULL;
	while (geteuid() == 0 && folders[1])
		folders++;
	return xasprintf("%s/keys/admin", *folders);
}

static int
key_file_fail(const char *what, const char *path)
{
	int code = errno == EACCES || errno == EPERM || errno == EROFS ? EXIT_NOT_ALLOWED : EXIT_IO;

	return cli_fail(code, "IO", NULL, true, "cannot %s %s: %s", what, path, strerror(errno));
}

int
key_file_read(struct key_file *file)
{
	char why[1024];

	*file = (struct key_file){ .path = key_file_find() };
	/* Root would otherwise adopt a key that another user has placed there, or write through that user's links. */
	if (file->path && trusted_path_check(file->path, why, sizeof why) == TRUST_REFUSED)
		return cli_fail(EXIT_CONFIG, "Config", NULL, true, "cannot use the key file %s: %s", file->path, why);
	if (file->path && access(file->path, F_OK) != 0 && errno == ENOENT)
		return 0;
	int code = credential_read(&file->credential, file->path, NULL, why, sizeof why);
	return code ? cli_fail(code, "Config", NULL, true, "%s", why) : 0;
}

/*
 * Creates the parent directories of path. The last one holds the keys, so only those who may read the keys can access
 * it.
 */
static int
make_directory(const char *path, const struct group *group)
{
	char *directory = xstrdup(path), why[1024];
	int code = 0;

	for (char *slash = strchr(directory + 1, '/'); slash && !code; slash = strchr(slash + 1, '/')) {
		bool last = !strchr(slash + 1, '/');

		*slash = '\0';
		if (mkdir(directory, last || geteuid() != 0 ? 0700 : 0755) == 0) {
			if (last && group && (chown(directory, 0, group->gr_gid) != 0 || chmod(directory, 0750) != 0))
				code = key_file_fail("change", directory);
		} else if (errno != EEXIST) {
			code = key_file_fail("make", directory);
		}
		*slash = '/';
		/* Another user may have created the directory since key_file_read() found it missing. */
		if (!code && trusted_path_check(path, why, sizeof why) == TRUST_REFUSED)
			code = cli_fail(EXIT_CONFIG, "Config", NULL, true, "cannot use the key file %s: %s", path, why);
	}
	free(directory);
	return code;
}

static void
write_secret(FILE *out)
{
	unsigned char secret[SECRET_BYTES];

	while (getrandom(secret, sizeof secret, 0) != (ssize_t)sizeof secret)
		;
	fputs("digest:admin:", out);
	for (int i = 0; i < SECRET_BYTES; i++)
		fprintf(out, "%02x", secret[i]);
	fputc('\n', out);
}

static bool
write_keys(FILE *out, const struct key_file *file, bool new_key, int keep)
{
	const char *key = file->credential.keys;

	if (new_key)
		write_secret(out);
	for (; keep > 0 && *key; keep--) {
		size_t len = strcspn(key, "\n");

		fprintf(out, "%.*s\n", (int)len, key);
		key += len + (key[len] != '\0');
	}
	return fflush(out) == 0 && fsync(fileno(out)) == 0;
}

/* Gives the new file the owner, group and mode of the file that it replaces, or the defaults if there is none. */
static bool
set_permissions(int fd, const struct key_file *file, const struct group *group)
{
	struct stat old;

	if (file->credential.count && stat(file->path, &old) == 0)
		return fchown(fd, old.st_uid, old.st_gid) == 0 && fchmod(fd, old.st_mode & 0660) == 0;
	return fchmod(fd, group ? 0640 : 0600) == 0 && (!group || fchown(fd, 0, group->gr_gid) == 0);
}

int
key_file_write(struct key_file *file, bool new_key, int keep)
{
	const struct group *group = geteuid() == 0 ? getgrnam(GROUP) : NULL;
	bool there = file->credential.count > 0;
	int code = there ? 0 : make_directory(file->path, group);

	if (code)
		return code;
	/* The temporary name contains a dot, so it is never mistaken for a key file. */
	char *part = xasprintf("%s.XXXXXX", file->path);
	int fd = mkostemp(part, O_CLOEXEC);
	FILE *out = fd < 0 ? NULL : fdopen(fd, "w");
	if (!out) {
		code = key_file_fail("write", part);
	} else {
		bool good = set_permissions(fd, file, group) && write_keys(out, file, new_key, keep);

		if (!good || (there ? rename(part, file->path) : link(part, file->path)) != 0)
			code = key_file_fail("write", file->path);
		fclose(out);
		if (code || !there)
			unlink(part);
	}
	free(part);
	if (code)
		return code;
	key_file_free(file);
	code = key_file_read(file);
	if (group)
		file->readers = "root and group " GROUP;
	else
		file->readers = geteuid() == 0 ? "root" : "you";
	return code;
}

void
key_file_free(struct key_file *file)
{
	free(file->path);
	file->path = NULL;
}
