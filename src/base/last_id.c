/* SPDX-License-Identifier: Apache-2.0 */
/*
 * last_id.c: the per-user file of the most recently submitted ids.
 */
#include "config.h"

#include "base/last_id.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/trusted_path.h"

#define CLUSTERS_MAX 20 /* lines in the file: one per cluster, most recent first */
#define LINE_SIZE 1024
#define FILE_MAX (CLUSTERS_MAX * LINE_SIZE) /* a larger file cannot have been written by zkq */

/*
 * Determines the file's path: $ZKQ_LAST, $XDG_STATE_HOME/zkq/last or ~/.local/state/zkq/last. With make, creates
 * missing directories, but never the home directory or the parent of $XDG_STATE_HOME. Returns false if there is no
 * usable path.
 */
static bool
path_of(char path[PATH_MAX], bool make)
{
	const char *own = getenv("ZKQ_LAST"), *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
	size_t existing_len = 0; /* length of the prefix of path that must already exist */
	char why[256];
	int len;

	if (own && *own) {
		len = snprintf(path, PATH_MAX, "%s", own);
		make = false;
	} else if (state && *state == '/') {
		len = snprintf(path, PATH_MAX, "%s/zkq/last", state);
		existing_len = (size_t)(strrchr(state, '/') - state);
	} else if (home && *home == '/') {
		len = snprintf(path, PATH_MAX, "%s/.local/state/zkq/last", home);
		existing_len = strlen(home);
	} else {
		return false;
	}
	/* sudo may keep the caller's HOME; root must not create files there, or follow the links there. */
	if (len >= PATH_MAX || trusted_path_check(path, why, sizeof why) == TRUST_REFUSED)
		return false;
	for (char *slash = path + existing_len + 1; make && (slash = strchr(slash, '/')); slash++) {
		*slash = '\0';
		mkdir(path, 0700);
		*slash = '/';
	}
	return true;
}

/* Returns true if a line of the form "<id> <servers> <root>\n" belongs to the cluster. */
static bool
is_of_cluster(const char *line, const char *servers, const char *root)
{
	const char *space = strchr(line, ' '), *line_servers = space ? space + 1 : "";
	const size_t servers_len = strcspn(line_servers, " ");

	if (!line_servers[servers_len] || strlen(servers) != servers_len ||
	    strncmp(servers, line_servers, servers_len) != 0)
		return false;
	const char *line_root = line_servers + servers_len + 1;
	const size_t root_len = strcspn(line_root, "\n");
	return strlen(root) == root_len && strncmp(root, line_root, root_len) == 0;
}

static bool
is_record(const struct stat *stat)
{
	return S_ISREG(stat->st_mode) && stat->st_size <= FILE_MAX;
}

/* Opens the file for reading. Returns NULL unless it is a small regular file: a FIFO or device could block forever. */
static FILE *
open_record(const char *path)
{
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_NOCTTY | O_CLOEXEC);
	struct stat stat;
	FILE *in = fd >= 0 && fstat(fd, &stat) == 0 && is_record(&stat) ? fdopen(fd, "r") : NULL;

	if (fd >= 0 && !in)
		close(fd);
	return in;
}

/* Returns true if path is missing or a small regular file. Devices, links and unrelated files must not be replaced. */
static bool
is_replaceable(const char *path)
{
	struct stat stat;

	return lstat(path, &stat) == 0 ? is_record(&stat) : errno == ENOENT;
}

/* Copies the lines of all other clusters from the file at path to out, up to the limit. */
static void
copy_other_clusters(const char *path, const char *servers, const char *root, FILE *out)
{
	char line[LINE_SIZE];
	FILE *in = open_record(path);
	int kept = 1;

	while (in && kept < CLUSTERS_MAX && fgets(line, sizeof line, in))
		if (strchr(line, '\n') && !is_of_cluster(line, servers, root)) {
			fputs(line, out);
			kept++;
		}
	if (in)
		fclose(in);
}

void
last_id_save(const char *servers, const char *root, const char *id)
{
	char path[PATH_MAX], temporary[PATH_MAX + 32];

	if (!path_of(path, true) || !is_replaceable(path) ||
	    strlen(servers) + strlen(root) + strlen(id) > LINE_SIZE - 4)
		return;
	snprintf(temporary, sizeof temporary, "%s.%ld", path, (long)getpid());
	int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
	FILE *out = fd < 0 ? NULL : fdopen(fd, "w");
	if (!out) {
		if (fd >= 0)
			close(fd);
		return;
	}
	fprintf(out, "%s %s %s\n", id, servers, root);
	copy_other_clusters(path, servers, root, out);
	if (fclose(out) != 0 || rename(temporary, path) != 0)
		unlink(temporary);
}

bool
last_id_read(const char *servers, const char *root, char *id, size_t size)
{
	char path[PATH_MAX], line[LINE_SIZE];
	bool found = false;
	FILE *in = path_of(path, false) ? open_record(path) : NULL;

	while (in && !found && fgets(line, sizeof line, in)) {
		size_t len = strcspn(line, " ");

		found = is_of_cluster(line, servers, root) && len < size;
		if (found)
			snprintf(id, size, "%.*s", (int)len, line);
	}
	if (in)
		fclose(in);
	return found;
}
