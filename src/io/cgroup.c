/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "io/cgroup.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/bpf.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/directory.h"

/* No group may have processes beside groups whose use is limited: ours move into this one below it. */
#define LEAF "/zkq-runner"

#define DEFAULT_WEIGHT 100   /* cpu.weight of a new group */
#define DEPTH_MAX 16         /* of the groups that a task has made and that are removed with its own */
#define SPARES_MAX 256       /* more short tasks rarely end at once */
#define PROCESSES_MAX "4096" /* of a task, threads counted: others can still start some when it makes more and more */

struct cgroup {
	int fd; /* of the group's directory */
	char path[PATH_MAX];
	uint64_t last_number;
	uint64_t spares[SPARES_MAX]; /* numbers of sub-groups that can be reused */
	int spare_count;
	bool limits_processes;          /* the groups below it have the pids controller */
	bool forbidden[UINT16_MAX + 1]; /* by port; the kernel attaches only 64 programs to a group */
};

static char whose[32] = "/proc/self/cgroup";
static char last_known[PATH_MAX]; /* the group of that process, which is still needed after its death */

void
cgroup_of(pid_t pid)
{
	if (pid)
		snprintf(whose, sizeof whose, "/proc/%d/cgroup", (int)pid);
}

/* Our own group's directory; false when there is no version 2 hierarchy. */
static bool
own_group(char *path, size_t size)
{
	char line[PATH_MAX + 256], mount[PATH_MAX] = "";
	char *group = last_known;
	FILE *file = fopen("/proc/self/mountinfo", "re");

	if (!file)
		return false;
	while (!*mount && fgets(line, sizeof line, file)) {
		char *type = strstr(line, " - cgroup2 ");
		if (type)
			sscanf(line, "%*s %*s %*s %*s %4095s", mount);
	}
	fclose(file);
	file = *group ? NULL : fopen(whose, "re");
	while (file && !*group && fgets(line, sizeof line, file))
		sscanf(line, "0::%4095[^\n]", group);
	if (file)
		fclose(file);
	if (!*mount || !*group)
		return false;
	char *leaf = strrchr(group, '/');
	if (leaf && strcmp(leaf, LEAF) == 0)
		*leaf = '\0';
	int len = snprintf(path, size, "%s%s", mount, strcmp(group, "/") == 0 ? "" : group);
	return len > 0 && (size_t)len < size;
}

/*
 * The smallest limit in that file of our group and those above it: the first number, or, of a time in a period, the
 * whole processors that it comes to. 0 = there is none.
 */
static uint64_t
smallest_limit(const char *name)
{
	char group[PATH_MAX], path[PATH_MAX + 32], *end;
	uint64_t least = 0;

	if (!own_group(group, sizeof group))
		return 0;
	for (; (end = strrchr(group, '/')); *end = '\0') {
		unsigned long long value, period;

		snprintf(path, sizeof path, "%s/%s", group, name);
		FILE *file = fopen(path, "re");
		int read = file ? fscanf(file, "%llu %llu", &value, &period) : 0;
		if (file)
			fclose(file);
		if (read == 2 && period > 0)
			value = value < period ? 1 : value / period;
		if (read > 0 && value > 0 && (!least || value < least))
			least = value;
	}
	return least;
}

uint64_t
cgroup_cpus(void)
{
	return smallest_limit("cpu.max");
}

uint64_t
cgroup_memory(void)
{
	return smallest_limit("memory.max");
}

static bool
group_path(const char *name, char *path, size_t size)
{
	char own[PATH_MAX];

	if (!own_group(own, sizeof own))
		return false;
	int len = snprintf(path, size, "%s/%s", own, name);
	return len > 0 && (size_t)len < size;
}

/* Writes a setting of the group at path; 0, or -1 with errno. */
static int
cgroup_set(const char *path, const char *name, const char *value)
{
	char file[PATH_MAX + 64];

	snprintf(file, sizeof file, "%s/%s", path, name);
	int fd = open(file, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return -1;
	ssize_t written = write(fd, value, strlen(value));
	int error = errno;
	close(fd);
	errno = error;
	return written < 0 ? -1 : 0;
}

/*
 * Lets the groups below path be limited; false with errno. Without memory nothing is: a group that has processes may
 * let others share processors, and from then on none of these can have a process.
 */
static bool
enable_controller(const char *path)
{
	if (cgroup_set(path, "cgroup.subtree_control", "+memory") != 0)
		return false;
	cgroup_set(path, "cgroup.subtree_control", "+cpu");
	cgroup_set(path, "cgroup.subtree_control", "+pids");
	return true;
}

/*
 * Where the group is ours alone, as a service's with Delegate=yes, its tasks can be limited. Elsewhere all stays as it
 * was.
 */
static void
enable_limits(const char *group)
{
	char own[PATH_MAX], leaf[PATH_MAX + sizeof LEAF];

	if (!own_group(own, sizeof own))
		return;
	if (!enable_controller(own)) {
		if (errno != EBUSY)
			return;
		snprintf(leaf, sizeof leaf, "%s" LEAF, own);
		if ((mkdir(leaf, 0755) != 0 && errno != EEXIST) || cgroup_set(leaf, "cgroup.procs", "0") != 0)
			return;
		if (!enable_controller(own)) {
			cgroup_set(own, "cgroup.procs", "0");
			rmdir(leaf);
			return;
		}
	}
	enable_controller(group);
}

struct cgroup *
cgroup_open(const char *name)
{
	struct cgroup *cgroup = xcalloc(1, sizeof *cgroup);

	if (group_path(name, cgroup->path, sizeof cgroup->path) &&
	    (cgroup->fd = open(cgroup->path, O_PATH | O_DIRECTORY | O_CLOEXEC)) >= 0)
		return cgroup;
	free(cgroup);
	return NULL;
}

struct cgroup *
cgroup_new(const char *name)
{
	char path[PATH_MAX];

	if (!group_path(name, path, sizeof path) || mkdir(path, 0755) != 0)
		return NULL;
	struct cgroup *cgroup = cgroup_open(name);
	if (!cgroup || faccessat(cgroup->fd, "cgroup.kill", W_OK, 0) != 0) {
		cgroup_free(cgroup);
		rmdir(path);
		return NULL;
	}
	enable_limits(path);
	cgroup->limits_processes = cgroup_has_controller(cgroup, "pids");
	return cgroup;
}

/* Whether a small file of the group child below the directory fd contains text. False with errno 0 if it does not. */
static bool
file_contains(int fd, const char *child, const char *name, const char *text)
{
	char path[NAME_MAX + 32], content[PATH_MAX];

	snprintf(path, sizeof path, "%s/%s", child, name);
	if (directory_read(fd, path, content, sizeof content) < 0)
		return false;
	errno = 0;
	return strstr(content, text) != NULL;
}

bool
cgroup_has_controller(const struct cgroup *cgroup, const char *controller)
{
	return file_contains(cgroup->fd, ".", "cgroup.subtree_control", controller);
}

bool
cgroup_contains(const struct cgroup *cgroup, pid_t pid)
{
	char directory[32], part[NAME_MAX + 3];

	snprintf(directory, sizeof directory, "/proc/%d", (int)pid);
	snprintf(part, sizeof part, "%s/", strrchr(cgroup->path, '/'));
	return file_contains(AT_FDCWD, directory, "cgroup", part);
}

/* Runs a program at each bind(2) of that kind below the group: return port != the forbidden one. */
static bool
forbid_bind(int group, enum bpf_attach_type kind, int port)
{
	const struct bpf_insn code[] = {
		{ .code = BPF_LDX | BPF_MEM | BPF_W,
		    .dst_reg = 2,
		    .src_reg = 1,
		    .off = offsetof(struct bpf_sock_addr, user_port) },
		{ .code = BPF_ALU64 | BPF_MOV | BPF_K, .dst_reg = 0, .imm = 0 },
		{ .code = BPF_JMP | BPF_JEQ | BPF_K, .dst_reg = 2, .off = 1, .imm = htons((uint16_t)port) },
		{ .code = BPF_ALU64 | BPF_MOV | BPF_K, .dst_reg = 0, .imm = 1 },
		{ .code = BPF_JMP | BPF_EXIT },
	};
	union bpf_attr load, attach;

	/* The kernel wants zeros behind what a command uses. */
	memset(&load, 0, sizeof load);
	load.prog_type = BPF_PROG_TYPE_CGROUP_SOCK_ADDR;
	load.expected_attach_type = kind;
	load.insns = (uintptr_t)code;
	load.insn_cnt = sizeof code / sizeof *code;
	load.license = (uintptr_t) "Apache-2.0";
	int program = (int)syscall(SYS_bpf, BPF_PROG_LOAD, &load, sizeof load);
	if (program < 0)
		return false;
	memset(&attach, 0, sizeof attach);
	attach.target_fd = (uint32_t)group;
	attach.attach_bpf_fd = (uint32_t)program;
	attach.attach_type = kind;
	attach.attach_flags = BPF_F_ALLOW_MULTI;
	bool done = syscall(SYS_bpf, BPF_PROG_ATTACH, &attach, sizeof attach) == 0;
	int error = errno;
	close(program);
	errno = error;
	return done;
}

bool
cgroup_forbid_port(struct cgroup *cgroup, int port)
{
	if (cgroup->forbidden[(uint16_t)port])
		return true;
	int group = openat(cgroup->fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (group < 0)
		return false;
	bool done = forbid_bind(group, BPF_CGROUP_INET4_BIND, port) && forbid_bind(group, BPF_CGROUP_INET6_BIND, port);
	int error = errno;
	cgroup->forbidden[(uint16_t)port] = done;
	close(group);
	errno = error;
	return done;
}

int
cgroup_make(struct cgroup *cgroup, const char *child)
{
	if (mkdirat(cgroup->fd, child, 0755) != 0 && errno != EEXIST)
		return -1;
	return openat(cgroup->fd, child, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

bool
cgroup_limit(struct cgroup *cgroup, const char *child, uint64_t memory_bytes, int64_t cpus)
{
	char path[PATH_MAX + NAME_MAX], value[32];
	int64_t weight = cpus / 10;

	snprintf(path, sizeof path, "%s/%s", cgroup->path, child);
	snprintf(value, sizeof value, "%lld", (long long)(weight < 1 ? 1 : weight > 10000 ? 10000 : weight));
	if (weight != DEFAULT_WEIGHT)
		cgroup_set(path, "cpu.weight", value);
	if (cgroup->limits_processes)
		cgroup_set(path, "pids.max", PROCESSES_MAX);
	if (!memory_bytes)
		return true;
	snprintf(value, sizeof value, "%llu", (unsigned long long)memory_bytes);
	cgroup_set(path, "memory.oom.group", "1");
	cgroup_set(path, "memory.swap.max", "0"); /* absent where there is no swap */
	return cgroup_set(path, "memory.max", value) == 0;
}

bool
cgroup_out_of_memory(const struct cgroup *cgroup, const char *child)
{
	char path[PATH_MAX + NAME_MAX + 16], line[128];
	unsigned long long count = 0;

	snprintf(path, sizeof path, "%s/%s/memory.events", cgroup->path, child);
	FILE *file = fopen(path, "re");
	if (!file)
		return false;
	while (!count && fgets(line, sizeof line, file))
		sscanf(line, "oom_kill %llu", &count);
	fclose(file);
	return count > 0;
}

/* Failures are ignored, because the callers check the state of the group afterwards. */
static void
set_switch(int fd, const char *child, const char *name, bool on)
{
	char path[NAME_MAX + 32];

	snprintf(path, sizeof path, "%s/%s", child, name);
	int file = openat(fd, path, O_WRONLY | O_CLOEXEC);
	if (file < 0)
		return;
	ssize_t written = write(file, on ? "1" : "0", 1);
	(void)written;
	close(file);
}

void
cgroup_kill(struct cgroup *cgroup, const char *child)
{
	set_switch(cgroup->fd, child, "cgroup.kill", true);
}

void
cgroup_freeze(struct cgroup *cgroup, const char *child, bool frozen)
{
	set_switch(cgroup->fd, child, "cgroup.freeze", frozen);
}

bool
cgroup_is_frozen(const struct cgroup *cgroup, const char *child)
{
	return file_contains(cgroup->fd, child, "cgroup.events", "frozen 1");
}

int
cgroup_open_members(const struct cgroup *cgroup, const char *child)
{
	char path[NAME_MAX + 32];

	snprintf(path, sizeof path, "%s/cgroup.procs", child);
	return openat(cgroup->fd, path, O_RDONLY | O_CLOEXEC);
}

int
cgroup_each(int members, void (*each)(void *context, pid_t pid), void *context)
{
	int copy = lseek(members, 0, SEEK_SET) == 0 ? fcntl(members, F_DUPFD_CLOEXEC, 0) : -1, count = 0, pid;
	FILE *file = copy >= 0 ? fdopen(copy, "r") : NULL;

	if (!file) {
		if (copy >= 0)
			close(copy);
		return 0;
	}
	for (; fscanf(file, "%d", &pid) == 1; count++) {
		/* A process of another PID namespace is listed as 0. */
		if (each && pid > 0)
			each(context, pid);
	}
	fclose(file);
	return count;
}

static void
remove_tree(int parent, const char *name, int depth)
{
	int fd = depth < DEPTH_MAX ? openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
	DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;
	const struct dirent *entry;

	while (directory && (entry = readdir(directory))) {
		if (entry->d_type == DT_DIR && strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			remove_tree(fd, entry->d_name, depth + 1);
	}
	if (directory)
		closedir(directory);
	else if (fd >= 0)
		close(fd);
	unlinkat(parent, name, AT_REMOVEDIR);
}

/* Whether the group provably has no process, also in the groups below it. */
static bool
is_empty(int fd, const char *child)
{
	return file_contains(fd, child, "cgroup.events", "populated 0") || errno == ENOENT || errno == ENODEV;
}

bool
cgroup_remove(struct cgroup *cgroup, const char *child)
{
	if (unlinkat(cgroup->fd, child, AT_REMOVEDIR) == 0)
		return true;
	if (!is_empty(cgroup->fd, child))
		return false;
	remove_tree(cgroup->fd, child, 0);
	return true;
}

uint64_t
cgroup_next_number(struct cgroup *cgroup, bool may_reuse)
{
	return may_reuse && cgroup->spare_count > 0 ? cgroup->spares[--cgroup->spare_count] : ++cgroup->last_number;
}

bool
cgroup_is_unused(const struct cgroup *cgroup, const char *child)
{
	struct stat stat;

	return file_contains(cgroup->fd, child, "cgroup.events", "populated 0\nfrozen 0") &&
	    fstatat(cgroup->fd, child, &stat, 0) == 0 && stat.st_nlink == 2;
}

void
cgroup_release(struct cgroup *cgroup, uint64_t number, bool reuse)
{
	char child[24];

	snprintf(child, sizeof child, "%llu", (unsigned long long)number);
	if (reuse && cgroup->spare_count < SPARES_MAX)
		cgroup->spares[cgroup->spare_count++] = number;
	else
		cgroup_remove(cgroup, child);
}

void
cgroup_free(struct cgroup *cgroup)
{
	if (!cgroup)
		return;
	remove_tree(AT_FDCWD, cgroup->path, 0);
	close(cgroup->fd);
	free(cgroup);
}

bool
cgroup_sweep(const char *name)
{
	char path[PATH_MAX];

	if (!group_path(name, path, sizeof path))
		return true;
	int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT;
	set_switch(fd, ".", "cgroup.kill", true);
	bool empty = is_empty(fd, ".");
	close(fd);
	if (empty)
		remove_tree(AT_FDCWD, path, 0);
	return empty;
}
