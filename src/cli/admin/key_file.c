/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_file.c: reads and atomically replaces key files.
 *
 * A file gets its permissions before any secret is written to it, and its name only when it is complete and on disk.
 */
#include "config.h"

#include "cli/admin/key_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/options.h"
#include "base/trusted_path.h"
#include "base/words.h"
#include "cli/common/cli.h"
#include "core/util/alloc.h"

#define SECRET_BYTES 16

static bool
is_admin(const char *name)
{
	return strcmp(name, "admin") == 0;
}

static bool
is_token(const char *name)
{
	return strcmp(name, CREDENTIAL_TOKEN_NAME) == 0;
}

/* The worker, the store and zkq-web have groups of their own, so that their users can read no other key. */
static const char *
default_group(const char *name)
{
	const char *dot = strchr(name, '.');

	if (strcmp(dot ? dot + 1 : name, "worker") == 0)
		return "zkq-worker";
	if (strcmp(name, "read") == 0)
		return "zkq-web";
	return strcmp(name, "store") == 0 ? "zkq-store" : "zkq";
}

/* Returns a new path for the file with this name in the same directory as path. */
static char *
sibling_path(const char *path, const char *name)
{
	const char *slash = strrchr(path, '/');

	return xasprintf("%.*s%s", slash ? (int)(slash + 1 - path) : 0, path, name);
}

static char *
key_file_find(const char *name)
{
	const char *const *directories = options_directories();
	const char *given = getenv("ZKQ_AUTH");

	if (settings.auth_file)
		return is_admin(name) ? xstrdup(settings.auth_file) : sibling_path(settings.auth_file, name);
	if ((given && *given) || !directories[0])
		return NULL;

	/* Root uses the last directory, which is that of the system. */
	if (geteuid() == 0) {
		while (directories[1])
			directories++;
	}
	return xasprintf("%s/keys/%s", *directories, name);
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

	file->credential = (struct credential){ 0 };
	if (!file->path)
		file->path = key_file_find(file->name);
	if (!file->path && !is_admin(file->name))
		return 0;

	/* Root would otherwise adopt a key that another user has placed there, or write through that user's links. */
	if (file->path && trusted_path_check(file->path, why, sizeof why) == TRUST_REFUSED)
		return cli_fail(EXIT_CONFIG, "Config", NULL, true, "cannot use the key file %s: %s", file->path, why);
	if (file->path && access(file->path, F_OK) != 0 && errno == ENOENT)
		return 0;

	const int code = is_token(file->name)
	    ? credential_read_for_url(&file->credential, file->path, NULL, why, sizeof why)
	    : credential_read(&file->credential, file->path, NULL, why, sizeof why);
	if (code)
		return cli_fail(code, "Config", NULL, true, "%s", why);
	return 0;
}

int
key_file_read_any(struct key_file *file)
{
	const int code = key_file_read(file);

	if (code || file->credential.count || settings.auth_file)
		return code;
	for (const char *const *directory = options_directories(); *directory; directory++) {
		char *path = xasprintf("%s/keys/%s", *directory, file->name);

		if (access(path, R_OK) == 0) {
			free(file->path);
			file->path = path;
			return key_file_read(file);
		}
		free(path);
	}
	return 0;
}

/* Returns false unless the path is a regular, trusted file that begins with a limited key. */
static bool
read_limited_file(const char *path, struct credential *found)
{
	struct stat status;
	char why[1024];

	if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
		return false;
	if (trusted_path_check(path, why, sizeof why) != TRUST_OK)
		return false;
	return credential_read(found, path, NULL, why, sizeof why) == 0 && credential_is_limited(found->keys);
}

char *
key_file_read_limited(const struct key_file *admin)
{
	char *keys = xstrdup("");

	if (!admin->path)
		return keys;

	char *path = sibling_path(admin->path, ".");
	DIR *directory = opendir(path);
	free(path);
	if (!directory)
		return keys;

	for (const struct dirent *entry; (entry = readdir(directory));) {
		char *file = sibling_path(admin->path, entry->d_name);
		struct credential found;

		if (credential_is_key_file(entry->d_name) && read_limited_file(file, &found)) {
			char *before = keys;

			keys = xasprintf("%s\n%s", before, found.keys);
			free(before);
		}
		free(file);
	}

	closedir(directory);
	return keys;
}

int
key_file_check_group(const char *group)
{
	if (!group || getgrnam(group))
		return 0;
	if (!*group)
		return cli_usage("--unix-group needs the name of a Unix group");
	return cli_fail(EXIT_CONFIG, "Config", NULL, true, "group %s: no such Unix group; create it with 'groupadd %s'",
	    group, group);
}

bool
key_file_has_other_key(const struct key_file *file)
{
	char *prefix = xasprintf("digest:%s:" CREDENTIAL_LIMITED, file->name);
	bool foreign = false;

	for (const char *key = file->credential.keys; *key; key += strcspn(key, "\n"), key += *key == '\n')
		foreign |= !has_prefix(key, prefix);
	free(prefix);
	return foreign;
}

int
key_file_check_contents(const struct key_file *file)
{
	if (is_admin(file->name) || !key_file_has_other_key(file))
		return 0;
	return cli_fail(EXIT_CONFIG, "Config", NULL, true,
	    "cannot store the key '%s' in %s: the file contains another access key; rename that file first", file->name,
	    file->path);
}

int
key_file_back_up(const struct key_file *file)
{
	/* The name contains a dot, so it is never mistaken for a key file. A link keeps the permissions. */
	char *backup = xasprintf("%s.old-%lld", file->path, (long long)cli_wall());
	const int code = link(file->path, backup) == 0 ? 0 : key_file_fail("write", backup);

	if (!code)
		cli_message("the tree at %s does not list the key in %s, which may belong to another tree; saved it "
			    "as %s",
		    settings.root, file->path, backup);
	free(backup);
	return code;
}

/* Creates the parent directories of path. Root's are accessible to all users, because each key file has its group. */
static int
make_directory(const char *path)
{
	char *directory = xstrdup(path);
	char why[1024];
	int code = 0;

	for (char *slash = strchr(directory + 1, '/'); slash && !code; slash = strchr(slash + 1, '/')) {
		const mode_t mode = geteuid() == 0 ? 0755 : 0700;

		*slash = '\0';
		const bool created = mkdir(directory, mode) == 0;
		if (created ? chmod(directory, mode) != 0 : errno != EEXIST)
			code = key_file_fail("make", directory);
		else if (created)
			code = cli_sync_parent(directory);
		*slash = '/';
		/* Another user may have created the directory since key_file_read() found it missing. */
		if (!code && trusted_path_check(path, why, sizeof why) == TRUST_REFUSED)
			code = cli_fail(EXIT_CONFIG, "Config", NULL, true, "cannot use the key file %s: %s", path, why);
	}
	free(directory);
	return code;
}

/*
 * Any reader of the key file or its directory could hold a lock on those, so the lock is a separate, private file. If
 * that cannot be created, as in a read-only directory, or belongs to another user, the key is changed without a lock.
 */
int
key_file_lock(struct key_file *file, bool create)
{
	struct stat status;
	int code = 0;

	if (!file->path)
		return 0;
	if (create && !file->credential.count)
		code = make_directory(file->path);
	if (code)
		return code;

	char *path = xasprintf("%s.lock", file->path);
	const int fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
	if (fd >= 0 && fstat(fd, &status) == 0 && status.st_uid == geteuid() && !(status.st_mode & 077)) {
		const bool busy = flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;

		/* The previous holder may have deleted the file since it was opened. */
		if (!busy && fstat(fd, &status) == 0 && status.st_nlink > 0) {
			file->lock_path = path;
			file->lock_fd = fd;
			return key_file_read(file);
		}
		code = cli_fail(EXIT_TEMPORARY, "Contested", NULL, true,
		    "%s: another command is changing this key; try again when it has finished", file->path);
	}

	if (fd >= 0)
		close(fd);
	free(path);
	return code;
}

static void
write_secret(FILE *out, const char *name)
{
	unsigned char secret[SECRET_BYTES];

	while (getrandom(secret, sizeof secret, 0) != (ssize_t)sizeof secret)
		;
	print_format(out, "digest:%s:%s", name, is_admin(name) ? "" : CREDENTIAL_LIMITED);
	for (int i = 0; i < SECRET_BYTES; i++)
		print_format(out, "%02x", secret[i]);
	fputc('\n', out);
}

static bool
write_keys(FILE *out, const struct key_file *file, bool new_key, int keep)
{
	const char *key = file->credential.keys;

	if (new_key)
		write_secret(out, file->name);
	for (; keep > 0 && *key; keep--) {
		size_t len = strcspn(key, "\n");

		print_format(out, "%.*s\n", (int)len, key);
		key += len + (key[len] != '\0');
	}
	return fflush(out) == 0 && fsync(fileno(out)) == 0;
}

/* Gives the new file the owner, group and mode of the file that it replaces, or the defaults if there is none. */
static bool
set_permissions(int fd, const struct key_file *file, const struct group *group)
{
	struct stat old;

	if (!file->group && file->credential.count && stat(file->path, &old) == 0)
		return fchown(fd, old.st_uid, old.st_gid) == 0 && fchmod(fd, old.st_mode & 0660) == 0;
	if (!group)
		return fchmod(fd, 0600) == 0;
	return fchown(fd, (uid_t)-1, group->gr_gid) == 0 && fchmod(fd, 0640) == 0;
}

/* Lets the group of a key file find it in a key directory that is closed to other users. */
static void
open_directory(const struct key_file *file)
{
	char *path = sibling_path(file->path, ".");
	const size_t len = strlen(path);
	const size_t suffix = strlen("/keys/.");
	struct stat status;

	if (len >= suffix && strcmp(path + len - suffix, "/keys/.") == 0 && stat(path, &status) == 0 &&
	    chmod(path, (status.st_mode & 07777) | 0055) != 0)
		cli_message("cannot make %s readable for group %s: %s", path, file->group, strerror(errno));
	free(path);
}

int
key_file_write(struct key_file *file, bool new_key, int keep)
{
	const char *group_name = file->group ? file->group : default_group(file->name);
	const bool has_group = (file->group || geteuid() == 0) && !is_token(file->name);
	const struct group *group = has_group ? getgrnam(group_name) : NULL;
	bool there = file->credential.count > 0;
	int code;

	if (there)
		code = key_file_check_contents(file);
	else
		code = make_directory(file->path);
	if (code)
		return code;

	if (there && is_admin(file->name) && strcmp(group_name, default_group(file->name)) != 0)
		cli_message("warning: the dispatcher of the packages can read %s only if it has the group zkq; "
			    "to share the key, keep that group and add the account to it",
		    file->path);

	/* The temporary name contains a dot, so it is never mistaken for a key file. */
	char *part = xasprintf("%s.XXXXXX", file->path);
	int fd = mkostemp(part, O_CLOEXEC);
	FILE *out = fd < 0 ? NULL : fdopen(fd, "w");
	if (!out) {
		code = key_file_fail("write", part);
	} else {
		bool good = set_permissions(fd, file, group) && write_keys(out, file, new_key, keep);

		/* Unlike rename(), link() fails if another command has created the file meanwhile. */
		if (good && there)
			good = rename(part, file->path) == 0;
		else if (good)
			good = link(part, file->path) == 0;
		if (!good)
			code = key_file_fail("write", file->path);
		fclose(out);
		if (code || !there)
			unlink(part);
	}

	free(part);
	if (!code)
		code = cli_sync_parent(file->path);
	if (code)
		return code;

	snprintf(file->readers, sizeof file->readers, "%s%s%s", geteuid() == 0 ? "root" : "you",
	    group ? " and group " : "", group ? group->gr_name : "");
	if (file->group)
		open_directory(file);
	return key_file_read(file);
}

void
key_file_free(struct key_file *file)
{
	if (file->lock_path) {
		unlink(file->lock_path);
		close(file->lock_fd);
	}
	free(file->lock_path);
	free(file->path);
	file->path = file->lock_path = NULL;
}
