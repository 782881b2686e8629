/* SPDX-License-Identifier: Apache-2.0 */
/*
 * background.c: finds and names the background processes of an attempt; see background.h.
 *
 * The runner is a subreaper, so once the main process has exited, each of them is or descends from a child of the
 * runner. The id of the session cannot be reused while one of them exists.
 */
#include "config.h"

#include "workerd/root/runner/attempt/background.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/model/limits.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"
#include "io/directory.h"
#include "io/process.h"
#include "workerd/root/runner/attempt/task_io.h"

#define CHILDREN_MAX 4096 /* of the runner */
#define VISITED_MAX 64    /* processes whose names are read */
#define NAMES_MAX 5
#define NAME_SIZE 17 /* the kernel keeps 15 bytes, and adds a newline */
#define LIST_SIZE (NAMES_MAX * (NAME_SIZE + sizeof ", ") + sizeof "...")

int
background_wait_seconds(const struct task_spec *spec)
{
	if (spec->orphans && strcmp(spec->orphans, "fail") != 0)
		return strcmp(spec->orphans, "wait") == 0 ? INT_MAX : 0;
	/* A service must restart, and a task for one worker fails as soon as it leaves any process. */
	return spec->restart || spec->hook_of || spec->when.on ? 0 : BACKGROUND_WAIT_SECONDS;
}

bool
background_is_among(const struct attempt *attempt, const pid_t *children, int count)
{
	for (int i = 0; i < count; i++)
		if (getsid(children[i]) == attempt->main.pid)
			return true;
	return false;
}

/* Stores up to VISITED_MAX of the processes, each after its parent, and returns their number. */
static int
list_processes(const struct attempt *attempt, pid_t pids[VISITED_MAX])
{
	static pid_t children[CHILDREN_MAX];
	int found = process_children(children, CHILDREN_MAX);
	int count = 0;

	for (int parent = 0;; parent++) {
		for (int i = 0; i < MIN(found, CHILDREN_MAX) && count < VISITED_MAX; i++)
			if (background_is_among(attempt, &children[i], 1))
				pids[count++] = children[i];
		if (parent == count)
			return count;
		found = process_children_of(pids[parent], children, CHILDREN_MAX);
	}
}

/* Unlike the command line, the name can be read while the process hangs in the kernel. Returns false if it is gone. */
static bool
read_name(pid_t pid, char name[NAME_SIZE])
{
	char path[32];

	snprintf(path, sizeof path, "/proc/%d/comm", (int)pid);
	if (directory_read(AT_FDCWD, path, name, NAME_SIZE) <= 0)
		return false;
	name[strcspn(name, "\n")] = '\0';
	return true;
}

char *
background_list_names(const struct attempt *attempt)
{
	pid_t pids[VISITED_MAX];
	const int count = list_processes(attempt, pids);
	char names[NAMES_MAX + 1][NAME_SIZE], list[LIST_SIZE] = "";
	char *end = list;
	int distinct = 0;

	for (int i = 0; i < count && distinct <= NAMES_MAX; i++) {
		int same = 0;

		if (!read_name(pids[i], names[distinct]))
			continue;
		while (strcmp(names[same], names[distinct]) != 0)
			same++;
		if (same < distinct)
			continue;
		end = stpcpy(stpcpy(end, distinct ? ", " : ""), distinct < NAMES_MAX ? names[distinct] : "...");
		distinct++;
	}

	char *valid = xmalloc(3 * LIST_SIZE);

	task_io_mask(attempt->io, list);
	utf8_copy(list, strlen(list), valid, 3 * LIST_SIZE);
	return valid;
}
