/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cgroup.c: per-task control groups (cgroup v2), and the limits of our own group (also v1).
 */
#include "config.h"

#include "io/cgroup.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/bpf.h>
#include <linux/magic.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/directory.h"

/*
 * cgroup v2 forbids processes in a group whose children have controllers, so our own processes move to this leaf group.
 */
#define LEAF "/zkq-runner"
/*
 * Where root mounts the hierarchy if the system has not. All workers of a machine share this mount, and it outlives
 * them, so it is not in a directory that systemd or an operator removes with a worker.
 */
#define RUNTIME_DIRECTORY "/run/zkq-worker"
#define OWN_MOUNT RUNTIME_DIRECTORY "/cgroup"

#define DEFAULT_WEIGHT 100   /* cpu.weight of a new group */
#define WEIGHT_MAX 10000     /* the kernel's limit for cpu.weight */
#define DEPTH_MAX 16         /* nesting depth up to which groups created by a task are removed */
#define SPARES_MAX 256       /* sub-groups kept for reuse; more short tasks rarely end at once */
#define PROCESSES_MAX "4096" /* pids.max of a task (includes threads), so that a fork bomb cannot starve other tasks */
#define STATISTICS_SIZE 4096 /* holds memory.stat, which has about 60 short lines */
#define STOP_PASSES_MAX 32   /* bounds the time for which a task that keeps forking can occupy its killer */

struct cgroup {
	int fd; /* the group's directory */
	char path[PATH_MAX];
	uint64_t last_number;
	uint64_t spares[SPARES_MAX]; /* numbers of sub-groups that can be reused */
	int spare_count;
	bool has_kill, has_freeze; /* the kernel has cgroup.kill (Linux 5.14) and cgroup.freeze (5.2) */
	bool limits_processes;     /* the groups below it have the pids controller */
	/* ports already blocked; the kernel attaches at most 64 BPF programs to a group */
	bool forbidden[UINT16_MAX + 1];
};

static char proc_file[32] = "/proc/self/cgroup";
/* cached path of our own group; still needed after the process of cgroup_use_process() has died */
static char cached_group[PATH_MAX];
static char failure[320]; /* see cgroup_failure() */

void
cgroup_use_process(pid_t pid)
{
	if (pid)
		snprintf(proc_file, sizeof proc_file, "/proc/%d/cgroup", (int)pid);
}

/* Decodes the octal escapes of mountinfo in place. The names of systemd's groups often contain a backslash. */
static void
unescape_path(char *path)
{
	for (char *at = path; (at = strchr(at, '\\')); at++) {
		unsigned code;

		if (strlen(at) < 4 || sscanf(at + 1, "%3o", &code) != 1)
			continue;
		*at = (char)code;
		memmove(at + 1, at + 4, strlen(at + 4) + 1);
	}
}

enum mount_state {
	MOUNT_NONE,
	MOUNT_HIDDEN, /* covered by another mount, or not accessible */
	MOUNT_FOUND
};

/* Returns whether a list such as "rw,cpu,cpuacct" has this controller. */
static bool
lists_controller(const char *list, const char *controller)
{
	const size_t len = strlen(controller);

	for (const char *at = list; (at = strstr(at, controller)); at += len)
		if ((at == list || at[-1] == ',') && (at[len] == ',' || at[len] == '\0'))
			return true;
	return false;
}

/* Returns whether a line of mountinfo describes the hierarchy; see find_mount(). */
static bool
is_hierarchy(const char *line, const char *controller)
{
	const char *type = strstr(line, controller ? " - cgroup " : " - cgroup2 ");
	char options[256];

	if (!type || !controller)
		return type != NULL;
	return sscanf(type, " - cgroup %*s %255s", options) == 1 && lists_controller(options, controller);
}

/*
 * Finds the first accessible mount of a hierarchy, and the group that is at its top. controller selects one of cgroup
 * v1, and is NULL for that of v2.
 */
static enum mount_state
find_mount(const char *controller, char directory[PATH_MAX], char top[PATH_MAX])
{
	const long magic = controller ? CGROUP_SUPER_MAGIC : CGROUP2_SUPER_MAGIC;
	FILE *file = fopen("/proc/self/mountinfo", "re");
	enum mount_state state = MOUNT_NONE;
	char line[PATH_MAX + 256];
	struct statfs system;

	if (!file)
		return MOUNT_HIDDEN;
	while (state != MOUNT_FOUND && fgets(line, sizeof line, file)) {
		if (!is_hierarchy(line, controller) || sscanf(line, "%*s %*s %*s %4095s %4095s", top, directory) != 2)
			continue;
		unescape_path(top);
		unescape_path(directory);
		state = statfs(directory, &system) == 0 && system.f_type == magic ? MOUNT_FOUND : MOUNT_HIDDEN;
	}
	fclose(file);
	return state;
}

/* Creates a directory that the unprivileged processes of the worker can enter, whatever our umask is. */
static bool
make_public_directory(const char *path)
{
	return mkdir(path, 0755) == 0 ? chmod(path, 0755) == 0 : errno == EEXIST;
}

/*
 * Mounts the hierarchy at OWN_MOUNT. Returns 0 or an errno value.
 *
 * A mount from the initial cgroup namespace would reset options such as nsdelegate for the whole machine, so a child in
 * a new namespace makes it. Such a mount also shows nothing above our own group.
 */
static int
mount_hierarchy(void)
{
	const pid_t pid = fork();
	int status;

	if (pid == 0) {
		const bool mounted = unshare(CLONE_NEWCGROUP) == 0 && make_public_directory(RUNTIME_DIRECTORY) &&
		    make_public_directory(OWN_MOUNT) &&
		    mount("cgroup2", OWN_MOUNT, "cgroup2", MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL) == 0;

		/* EBUSY: another worker has just mounted it. */
		_exit(mounted || errno == EBUSY ? 0 : errno);
	}
	if (pid < 0 || TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) < 0)
		return errno;
	return WIFEXITED(status) ? WEXITSTATUS(status) : EPERM; /* a seccomp filter may kill the child */
}

/* Writes the directory of a group to path. Returns false if its hierarchy is not mounted; see find_mount(). */
static bool
locate_group(const char *controller, const char *group, char *path, size_t size)
{
	char directory[PATH_MAX], top[PATH_MAX];

	if (find_mount(controller, directory, top) != MOUNT_FOUND)
		return false;
	const size_t top_len = strlen(top);
	if (strncmp(group, top, top_len) == 0 && (group[top_len] == '/' || group[top_len] == '\0'))
		group += top_len;
	int len = snprintf(path, size, "%s%s", directory, strcmp(group, "/") == 0 ? "" : group);
	return len > 0 && (size_t)len < size;
}

/* Writes the directory of our own group to path. Returns false if there is no cgroup v2 hierarchy. */
static bool
own_group(char *path, size_t size)
{
	char line[PATH_MAX + 256];
	char *group = cached_group;
	FILE *file = *group ? NULL : fopen(proc_file, "re");

	while (file && !*group && fgets(line, sizeof line, file))
		sscanf(line, "0::%4095[^\n]", group);
	if (file)
		fclose(file);
	if (!*group)
		return false;
	char *leaf = strrchr(group, '/');
	if (leaf && strcmp(leaf, LEAF) == 0)
		*leaf = '\0';
	return locate_group(NULL, group, path, size);
}

/* Writes the directory of our own group in the v1 hierarchy of a controller to path. Returns false if there is none. */
static bool
own_v1_group(const char *controller, char path[PATH_MAX])
{
	char line[PATH_MAX + 256], controllers[256], group[PATH_MAX];
	FILE *file = fopen(proc_file, "re");
	bool found = false;

	if (!file)
		return false;
	while (!found && fgets(line, sizeof line, file))
		found = sscanf(line, "%*d:%255[^:]:%4095[^\n]", controllers, group) == 2 &&
		    lists_controller(controllers, controller);
	fclose(file);
	return found && locate_group(controller, group, path, PATH_MAX);
}

/* Returns the number at an index of a control file, or 0 if there is none, as for "max" and "-1". */
static uint64_t
read_number(const char *group, const char *name, int index)
{
	char path[PATH_MAX + 32], content[64];
	long long numbers[2] = { 0 };

	snprintf(path, sizeof path, "%s/%s", group, name);
	if (directory_read(AT_FDCWD, path, content, sizeof content) >= 0)
		sscanf(content, "%lld %lld", &numbers[0], &numbers[1]);
	return (uint64_t)MAX(numbers[index], 0);
}

static uint64_t
read_cpu_limit(const char *group, bool is_v1)
{
	const uint64_t quota = read_number(group, is_v1 ? "cpu.cfs_quota_us" : "cpu.max", 0);
	const uint64_t period = is_v1 ? read_number(group, "cpu.cfs_period_us", 0) : read_number(group, "cpu.max", 1);

	return quota && period ? MAX(quota / period, 1) : 0;
}

static uint64_t
read_memory_limit(const char *group, bool is_v1)
{
	return read_number(group, is_v1 ? "memory.limit_in_bytes" : "memory.max", 0);
}

/*
 * Returns the smallest limit of our group and its ancestors, or 0 if there is none. A controller belongs to only one
 * hierarchy, even if both versions are mounted.
 */
static uint64_t
smallest_limit(const char *controller, uint64_t (*read_limit)(const char *group, bool is_v1))
{
	char group[PATH_MAX], *end;
	const bool is_v1 = own_v1_group(controller, group);
	uint64_t least = 0;

	if (!is_v1 && !own_group(group, sizeof group))
		return 0;
	for (; (end = strrchr(group, '/')); *end = '\0') {
		const uint64_t value = read_limit(group, is_v1);

		if (value > 0 && (!least || value < least))
			least = value;
	}
	return least;
}

uint64_t
cgroup_cpus(void)
{
	return smallest_limit("cpu", read_cpu_limit);
}

uint64_t
cgroup_memory(void)
{
	return smallest_limit("memory", read_memory_limit);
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

/* Writes value to a control file of the group at path. Returns 0, or -1 with errno. */
static int
write_control(const char *path, const char *name, const char *value)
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
 * Enables the memory, cpu and pids controllers for the children of the group at path. Returns false with errno if
 * memory cannot be enabled, and then enables none: the kernel accepts cpu even in a group that has processes, but its
 * children could then no longer hold any.
 */
static bool
enable_controllers(const char *path)
{
	if (write_control(path, "cgroup.subtree_control", "+memory") != 0)
		return false;
	write_control(path, "cgroup.subtree_control", "+cpu");
	write_control(path, "cgroup.subtree_control", "+pids");
	return true;
}

/*
 * Enables resource limits for tasks if we are alone in our group, as in a systemd service with Delegate=yes. Otherwise
 * leaves the hierarchy unchanged.
 */
static void
enable_limits(const char *group)
{
	char own[PATH_MAX], leaf[PATH_MAX + sizeof LEAF];

	if (!own_group(own, sizeof own))
		return;
	if (!enable_controllers(own)) {
		if (errno != EBUSY)
			return;
		snprintf(leaf, sizeof leaf, "%s" LEAF, own);
		if ((mkdir(leaf, 0755) != 0 && errno != EEXIST) || write_control(leaf, "cgroup.procs", "0") != 0)
			return;
		if (!enable_controllers(own)) {
			write_control(own, "cgroup.procs", "0");
			rmdir(leaf);
			return;
		}
	}
	enable_controllers(group);
}

static bool
has_control(int group, const char *name)
{
	const int fd = openat(group, name, O_WRONLY | O_CLOEXEC);

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}

struct cgroup *
cgroup_open(const char *name)
{
	struct cgroup *cgroup = xcalloc(1, sizeof *cgroup);

	if (!group_path(name, cgroup->path, sizeof cgroup->path) ||
	    (cgroup->fd = open(cgroup->path, O_PATH | O_DIRECTORY | O_CLOEXEC)) < 0) {
		free(cgroup);
		return NULL;
	}
	cgroup->has_kill = has_control(cgroup->fd, "cgroup.kill");
	cgroup->has_freeze = has_control(cgroup->fd, "cgroup.freeze");
	return cgroup;
}

bool
cgroup_can_freeze(const struct cgroup *cgroup)
{
	return cgroup->has_freeze;
}

bool
cgroup_can_kill_any_user(const struct cgroup *cgroup)
{
	return cgroup->has_kill || geteuid() == 0;
}

struct cgroup *
cgroup_new(const char *name)
{
	char path[PATH_MAX], top[PATH_MAX];
	/* A mount that is read-only or hidden is a decision of the administrator, which a new mount would override. */
	const int error = geteuid() == 0 && find_mount(NULL, path, top) == MOUNT_NONE ? mount_hierarchy() : 0;

	if (error) {
		snprintf(failure, sizeof failure,
		    "no cgroup v2 is mounted, and mounting it at " OWN_MOUNT " failed (%s)", strerror(error));
		return NULL;
	}
	if (!group_path(name, path, sizeof path)) {
		snprintf(failure, sizeof failure, "no cgroup v2 is mounted where the worker can access it");
		return NULL;
	}
	/* The unprivileged HTTP process reads the statistics of the sub-groups, whatever our umask is. */
	struct cgroup *cgroup = mkdir(path, 0755) == 0 && chmod(path, 0755) == 0 ? cgroup_open(name) : NULL;
	if (!cgroup) {
		*strrchr(path, '/') = '\0';
		snprintf(failure, sizeof failure, "no cgroup can be created in %.200s (%s)", path, strerror(errno));
		return NULL;
	}
	if (!has_control(cgroup->fd, "cgroup.threads")) {
		snprintf(failure, sizeof failure, "no cgroup.threads (Linux 4.14)");
		cgroup_free(cgroup);
		return NULL;
	}
	/* On a system that does not use this hierarchy, enabling a controller would take it away from cgroup v1. */
	if (strncmp(path, OWN_MOUNT "/", strlen(OWN_MOUNT "/")) != 0)
		enable_limits(path);
	cgroup->limits_processes = cgroup_has_controller(cgroup, "pids");
	return cgroup;
}

const char *
cgroup_failure(void)
{
	return failure;
}

/*
 * Returns true if the small file child/name below directory fd contains text. Otherwise errno is 0 if the file was
 * read, or the cause of the failure.
 */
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

/* Returns the number in this base that follows prefix in the cgroup path of a process, or 0. */
static uint64_t
read_path_number(pid_t pid, const char *prefix, int base)
{
	char path[32], content[2 * PATH_MAX];

	snprintf(path, sizeof path, "/proc/%d/cgroup", (int)pid);
	const char *found =
	    directory_read(AT_FDCWD, path, content, sizeof content) > 0 ? strstr(content, prefix) : NULL;
	return found ? strtoull(found + strlen(prefix), NULL, base) : 0;
}

uint64_t
cgroup_number_of(const char *name, pid_t pid)
{
	char prefix[NAME_MAX + 3];

	snprintf(prefix, sizeof prefix, "/%s/", name);
	return read_path_number(pid, prefix, 10);
}

uint64_t
cgroup_login_session_of(pid_t pid)
{
	return read_path_number(pid, ".slice/session-", 36); /* such as session-7.scope or session-c12.scope */
}

/* Attaches a BPF program that makes bind(2) to port fail in the group and below. kind selects IPv4 or IPv6. */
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

	/* The kernel requires the unused part of the union to be zero. */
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
cgroup_create_child(struct cgroup *cgroup, const char *child)
{
	if (mkdirat(cgroup->fd, child, 0755) == 0) {
		/* The HTTP process reads the statistics, as in cgroup_new(). */
		if (fchmodat(cgroup->fd, child, 0755, 0) != 0)
			return -1;
	} else if (errno != EEXIST) {
		return -1;
	}
	return openat(cgroup->fd, child, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

bool
cgroup_limit(struct cgroup *cgroup, const char *child, uint64_t memory_bytes, int64_t cpus)
{
	char path[PATH_MAX + NAME_MAX], value[32];
	int64_t weight = cpus / 10;

	snprintf(path, sizeof path, "%s/%s", cgroup->path, child);
	snprintf(value, sizeof value, "%lld", (long long)MAX(1, MIN(weight, WEIGHT_MAX)));
	if (weight != DEFAULT_WEIGHT)
		write_control(path, "cpu.weight", value);
	if (cgroup->limits_processes)
		write_control(path, "pids.max", PROCESSES_MAX);
	if (!memory_bytes)
		return true;
	snprintf(value, sizeof value, "%llu", (unsigned long long)memory_bytes);
	write_control(path, "memory.oom.group", "1");
	write_control(path, "memory.swap.max", "0"); /* the file is absent on systems without swap */
	return write_control(path, "memory.max", value) == 0;
}

bool
cgroup_child_path(const struct cgroup *cgroup, const char *child, char path[PATH_MAX])
{
	return snprintf(path, PATH_MAX, "%s/%s", cgroup->path, child) < PATH_MAX;
}

/* Returns the number in the line "KEY NUMBER" of the control file name of the group at path, or -1. */
static int64_t
read_statistic(const char *path, const char *name, const char *key)
{
	char file[PATH_MAX + 32], content[STATISTICS_SIZE];
	const size_t len = strlen(key);

	snprintf(file, sizeof file, "%s/%s", path, name);
	if (directory_read(AT_FDCWD, file, content, sizeof content) < 0)
		return -1;
	for (char *rest = content; rest;) {
		const char *line = strsep(&rest, "\n");

		if (strncmp(line, key, len) == 0 && line[len] == ' ')
			return strtoll(line + len, NULL, 10);
	}
	return -1;
}

int64_t
cgroup_read_cpu_us(const char *path)
{
	return read_statistic(path, "cpu.stat", "usage_usec");
}

int64_t
cgroup_read_resident_bytes(const char *path)
{
	const int64_t anonymous = read_statistic(path, "memory.stat", "anon");
	const int64_t mapped = read_statistic(path, "memory.stat", "file_mapped");

	return anonymous < 0 || mapped < 0 ? -1 : anonymous + mapped;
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

/* Writes 1 or 0 to a control file. Returns false on failure. */
static bool
set_switch(int fd, const char *child, const char *name, bool on)
{
	char path[NAME_MAX + 32];

	snprintf(path, sizeof path, "%s/%s", child, name);
	int file = openat(fd, path, O_WRONLY | O_CLOEXEC);
	if (file < 0)
		return false;
	ssize_t written = write(file, on ? "1" : "0", 1);
	close(file);
	return written == 1;
}

/* Returns true if the group and its descendants are known to have no process, or if the group no longer exists. */
static bool
is_empty(int fd, const char *child)
{
	return file_contains(fd, child, "cgroup.events", "populated 0") || errno == ENOENT || errno == ENODEV;
}

/* Opens the group name below parent for next_subgroup(). Returns NULL on failure. */
static DIR *
open_group(int parent, const char *name)
{
	const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *group = fd >= 0 ? fdopendir(fd) : NULL;

	if (!group && fd >= 0)
		close(fd);
	return group;
}

/* Returns the name of the next group directly below this one, or NULL. */
static const char *
next_subgroup(DIR *group)
{
	const struct dirent *entry;

	while ((entry = readdir(group))) {
		if (entry->d_type == DT_DIR && strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			return entry->d_name;
	}
	return NULL;
}

struct signal_pass {
	int signal;
	uint64_t checksum; /* of the ids that were listed */
};

static void
signal_member(void *context, pid_t thread)
{
	struct signal_pass *pass = context;

	kill(thread, pass->signal);
	pass->checksum += (uint64_t)thread * (uint64_t)thread;
}

/* Signals the processes of a group and its descendants. Returns a checksum that changes with the set of processes. */
static uint64_t
signal_tree(int parent, const char *name, int signal)
{
	struct signal_pass pass = { .signal = signal };
	DIR *group = open_group(parent, name);

	if (!group)
		return 0;
	/* Before Linux 5.2, cgroup.procs omits a process whose main thread has exited. kill(2) accepts any thread. */
	const int members = openat(dirfd(group), "cgroup.threads", O_RDONLY | O_CLOEXEC);
	if (members >= 0) {
		cgroup_each(members, signal_member, &pass);
		close(members);
	}
	for (const char *subgroup; (subgroup = next_subgroup(group));)
		pass.checksum += signal_tree(dirfd(group), subgroup, signal);
	closedir(group);
	return pass.checksum;
}

/* Kills the processes of a group and its descendants. Returns true if none can have been missed. */
static bool
kill_tree(int parent, const char *name)
{
	uint64_t before = 0;

	if (set_switch(parent, name, "cgroup.kill", true))
		return true;
	/*
	 * Stop all processes first. Otherwise a script would continue when its child dies, and a fork bomb would
	 * replace each killed process. Unlike cgroup.freeze, SIGSTOP is available on every kernel.
	 */
	for (int pass = 0; pass < STOP_PASSES_MAX; pass++) {
		const uint64_t checksum = signal_tree(parent, name, SIGSTOP);

		if (checksum == before)
			break;
		before = checksum;
	}
	signal_tree(parent, name, SIGKILL);
	return is_empty(parent, name);
}

bool
cgroup_kill(struct cgroup *cgroup, const char *child)
{
	return unlinkat(cgroup->fd, child, AT_REMOVEDIR) == 0 || kill_tree(cgroup->fd, child);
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
	DIR *group = depth < DEPTH_MAX ? open_group(parent, name) : NULL;

	if (group) {
		for (const char *subgroup; (subgroup = next_subgroup(group));)
			remove_tree(dirfd(group), subgroup, depth + 1);
		closedir(group);
	}
	unlinkat(parent, name, AT_REMOVEDIR);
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
	kill_tree(fd, ".");
	bool empty = is_empty(fd, ".");
	close(fd);
	if (empty)
		remove_tree(AT_FDCWD, path, 0);
	return empty;
}
