/* SPDX-License-Identifier: Apache-2.0 */
/*
 * callers.c: walks up the process tree. Neither the parent nor the session identifies a script: "$(...)", pipelines and
 * wrappers such as timeout(1) change the parent, and all scripts of a terminal share its session.
 */
#include "config.h"

#include "cli/common/callers.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/words.h"

#define PF_FORKNOEXEC 0x40 /* the kernel's flag for a process that has not called exec(), such as a subshell */
#define INTERPRETERS "sh ash bash dash ksh mksh zsh csh tcsh fish python perl ruby node"
/* These programs run a command in a new session on behalf of their caller. */
#define USER_SWITCHERS "sudo su runuser doas"
#define PROC_FILE_SIZE 1024

struct caller {
	char name[16], tag[CALLER_SIZE];
	int pid, parent, group, session;
	int foreground_group; /* of its terminal; -1 = it has none */
	bool is_subshell, ignores_interrupt;
};

/* Reads the beginning of a file, which is then followed by two NUL bytes. A missing file reads as empty. */
static void
read_file(const char *path, char text[PROC_FILE_SIZE])
{
	FILE *in = fopen(path, "re");
	const size_t len = in ? fread(text, 1, PROC_FILE_SIZE - 2, in) : 0;

	text[len] = text[len + 1] = '\0';
	if (in)
		fclose(in);
}

/* Returns the prefix of all local tags. Hosts and containers can share a home directory. */
static const char *
get_machine_prefix(void)
{
	static char prefix[32];
	char boot_id[PROC_FILE_SIZE];
	struct stat namespace;

	if (*prefix)
		return prefix;
	read_file("/proc/sys/kernel/random/boot_id", boot_id);
	snprintf(prefix, sizeof prefix, "%.8s.%x.", boot_id,
	    stat("/proc/self/ns/pid", &namespace) == 0 ? (unsigned)namespace.st_ino : 0);
	return prefix;
}

static bool
read_caller(int pid, struct caller *caller)
{
	char path[32], text[PROC_FILE_SIZE];
	unsigned long long flags, start, ignored;

	snprintf(path, sizeof path, "/proc/%d/stat", pid);
	read_file(path, text);
	const char *name = strchr(text, '('), *end = strrchr(text, ')');

	/* Fields 4 to 6, 8, 9, 22 and 33 of proc(5). */
	if (!name || !end ||
	    sscanf(end,
		") %*s %d %d %d %*s %d %llu %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %llu"
		" %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %llu",
		&caller->parent, &caller->group, &caller->session, &caller->foreground_group, &flags, &start,
		&ignored) != 7)
		return false;
	caller->pid = pid;
	caller->is_subshell = flags & PF_FORKNOEXEC;
	caller->ignores_interrupt = ignored & 1U << (SIGINT - 1);
	snprintf(caller->name, sizeof caller->name, "%.*s", (int)(end - name - 1), name + 1);
	snprintf(caller->tag, sizeof caller->tag, "%s%d.%llu", get_machine_prefix(), pid, start);
	return true;
}

enum role {
	ROLE_PROGRAM,
	ROLE_FRAGMENT, /* a subshell, or "sh -c", which watch(1), make(1) and system(3) start for each command */
	ROLE_SCRIPT,   /* or an interactive shell */
};

static enum role
find_role(const struct caller *caller)
{
	char path[32], words[PROC_FILE_SIZE];
	enum role role = ROLE_SCRIPT;

	if (caller->is_subshell)
		return ROLE_FRAGMENT;
	snprintf(path, sizeof path, "/proc/%d/cmdline", caller->pid);
	read_file(path, words);
	for (const char *word = words + strlen(words) + 1; *word; word += strlen(word) + 1) {
		if (word[0] == '-' && word[1] != '-' && strchr(word, 'c'))
			role = ROLE_FRAGMENT;
		if (word[0] != '-' && strcmp(word, "pipefail") != 0)
			break;
	}
	char *slash = strrchr(words, '/');
	char *program = slash ? slash + 1 : words + strspn(words, "-");

	program[strcspn(program, "0123456789")] = '\0';
	return *program && has_word(INTERPRETERS, program) ? role : ROLE_PROGRAM;
}

/* For "&", a shell with job control creates a process group, and any other shell ignores SIGINT. */
static bool
is_in_background(const struct caller *caller, const struct caller *parent)
{
	if (has_word(USER_SWITCHERS, parent->name))
		return false;
	if (caller->group != parent->group && caller->foreground_group > 0)
		return caller->group != caller->foreground_group;
	return caller->ignores_interrupt && !parent->ignores_interrupt;
}

void
callers_find(struct callers *callers)
{
	struct caller caller, parent = { 0 };

	*callers = (struct callers){ 0 };
	/* This process counts too, because a shell may exec() its last command. */
	for (bool more = read_caller(getpid(), &caller); more; caller = parent) {
		const enum role role = find_role(&caller);

		strcpy(callers->tags[callers->count++], caller.tag);
		more = callers->count < CALLERS_MAX && read_caller(caller.parent, &parent) &&
		    (parent.session == caller.session || has_word(USER_SWITCHERS, parent.name));
		const bool detached = more && role != ROLE_PROGRAM && is_in_background(&caller, &parent);

		if (!callers->own && (!more || role == ROLE_SCRIPT))
			callers->own = callers->count;
		if (!callers->waiting && (!more || detached))
			callers->waiting = callers->count;
	}
}

bool
callers_has_ended(const char *tag)
{
	const size_t len = strlen(get_machine_prefix());
	struct caller caller;

	return strncmp(tag, get_machine_prefix(), len) == 0 &&
	    (!read_caller(atoi(tag + len), &caller) || strcmp(caller.tag, tag) != 0);
}
