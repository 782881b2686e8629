/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spawn.c: starts child processes and explains why a start failed.
 */
#include "config.h"

#include "io/spawn.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/capability.h>
#include <linux/keyctl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/clock.h"
#include "io/directory.h"
#include "io/process.h"
#include "io/syscalls.h"
#include "io/vfork.h"

#define OOM_SCORE_MAX "1000"
#define CHILDREN_MAX 8192 /* concurrent children; a worker has tens or hundreds of slots */
#define USER_PART 4 /* one user may have a quarter of the machine's processes, so a fork bomb leaves room for others */

/* An error slot for each child. Unlike a pipe per child, shared memory needs no descriptors and no waiting. */
static struct spawn_error *errors;
static int *unused, unused_count;
/* The parameters of the child in each slot. They are copied, because spawn() returns before the child has used them. */
static struct spawn_request *requests[CHILDREN_MAX];
static struct rlimit original_file_limit;
static struct rlimit process_limit; /* for tasks of other users; see read_process_limit() */
static bool proc_hides_users;       /* /proc hides other users, so a task that changed its user could not be found */

const char *
spawn_stage_word(enum spawn_stage stage)
{
	static const char *const words[] = { "fork", "setup", "nice", "chdir", "output", "exec" };

	return words[stage];
}

/*
 * Returns the number of processes and threads that the user of a task may have: a part of what the machine allows, or
 * our own limit if that is lower. Unlike pids.max, it needs no cgroup, and covers all tasks of the user together.
 */
static struct rlimit
read_process_limit(void)
{
	static const char *const maxima[] = { "/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max" };
	struct rlimit limit = { RLIM_INFINITY, RLIM_INFINITY };
	char text[32];

	getrlimit(RLIMIT_NPROC, &limit);
	for (size_t i = 0; i < sizeof maxima / sizeof *maxima; i++) {
		const rlim_t part = directory_read(AT_FDCWD, maxima[i], text, sizeof text) > 0
		    ? strtoul(text, NULL, 10) / USER_PART
		    : 0;

		if (part && part < limit.rlim_max)
			limit.rlim_max = part;
	}
	if (limit.rlim_cur > limit.rlim_max)
		limit.rlim_cur = limit.rlim_max;
	return limit;
}

int
spawn_init(void)
{
	if (errors)
		return 0;
	/* Raise our soft limit to the hard limit. Children get the original limit back. */
	if (getrlimit(RLIMIT_NOFILE, &original_file_limit) != 0)
		return -1;
	struct rlimit raised = { original_file_limit.rlim_max, original_file_limit.rlim_max };
	setrlimit(RLIMIT_NOFILE, &raised);
	process_limit = read_process_limit();
	proc_hides_users = process_others_hidden();
	unused = xcalloc(CHILDREN_MAX, sizeof *unused);
	errors = mmap(NULL, CHILDREN_MAX * sizeof *errors, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (errors == MAP_FAILED) {
		errors = NULL;
		free(unused);
		return -1;
	}
	for (int i = 0; i < CHILDREN_MAX; i++)
		unused[i] = CHILDREN_MAX - 1 - i;
	unused_count = CHILDREN_MAX;
	return 0;
}

bool
spawn_guards_memory(void)
{
	FILE *file = fopen("/proc/sys/fs/suid_dumpable", "re");
	int value = 0; /* a sandbox that lacks this file creates no dumps */

	if (file) {
		if (fscanf(file, "%d", &value) != 1)
			value = 1;
		fclose(file);
	}
	return value != 1;
}

void
spawn_release(struct spawn_error *error)
{
	if (!error)
		return;
	int slot = (int)(error - errors);
	free(requests[slot]);
	requests[slot] = NULL;
	unused[unused_count++] = slot;
}

/* ---- copying the parameters into one allocation ---- */

struct spawn_request {
	struct spawn spawn;
	struct identity identity;
	struct spawn_error *error;
	pid_t parent;
	const char *room[]; /* the argv and environment arrays, followed by the groups and strings */
};

static size_t
list_length(const char *const *list, size_t *bytes)
{
	size_t count = 0;

	for (; list && list[count]; count++)
		*bytes += strlen(list[count]) + 1;
	return count;
}

static const char *
copy_string(char **end, const char *string)
{
	const char *start = *end;

	if (!string)
		return NULL;
	*end = stpcpy(*end, string) + 1;
	return start;
}

static const char *const *
copy_list(const char ***room, char **end, const char *const *list)
{
	const char *const *start = *room;

	if (!list)
		return NULL;
	for (; *list; list++)
		*(*room)++ = copy_string(end, *list);
	*(*room)++ = NULL;
	return start;
}

static struct spawn_request *
new_request(const struct spawn *wanted)
{
	const char *const texts[] = { wanted->program ? wanted->program : "", wanted->path ? wanted->path : "",
		wanted->cwd ? wanted->cwd : "", wanted->output_paths[0] ? wanted->output_paths[0] : "",
		wanted->output_paths[1] ? wanted->output_paths[1] : "", NULL };
	size_t bytes = 0, strings = list_length(wanted->argv, &bytes) + list_length(wanted->environ, &bytes) + 2;

	list_length(texts, &bytes);
	size_t groups = wanted->identity ? (size_t)wanted->identity->group_count * sizeof(gid_t) : 0;
	struct spawn_request *request = xmalloc(sizeof *request + strings * sizeof *request->room + groups + bytes);
	const char **room = request->room;
	gid_t *own_groups = (gid_t *)(room + strings);
	char *end = (char *)own_groups + groups;
	request->spawn = *wanted;
	request->spawn.argv = copy_list(&room, &end, wanted->argv);
	request->spawn.environ = copy_list(&room, &end, wanted->environ);
	request->spawn.program = copy_string(&end, wanted->program);
	request->spawn.path = copy_string(&end, wanted->path);
	request->spawn.cwd = copy_string(&end, wanted->cwd);
	for (int i = 0; i < 2; i++)
		request->spawn.output_paths[i] = copy_string(&end, wanted->output_paths[i]);
	if (wanted->identity) {
		request->identity = *wanted->identity;
		request->identity.groups = own_groups;
		if (groups)
			memcpy(own_groups, wanted->identity->groups, groups);
		request->spawn.identity = &request->identity;
	}
	request->parent = getpid();
	return request;
}

/* ---- code that runs in the child, which may share our memory ---- */

static void
reset_signals(void)
{
	/*
	 * A zeroed kernel struct sigaction means SIG_DFL. Use the raw system call, because the C library refuses to
	 * reset its two internal signals, and we may have inherited them as ignored.
	 */
	static const unsigned long default_action[8];
	sigset_t none;

	for (int number = 1; number < NSIG; number++) {
		if (number != SIGKILL && number != SIGSTOP)
			syscall(SYS_rt_sigaction, number, default_action, NULL, (size_t)(NSIG - 1) / 8);
	}
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
}

/* Closes all descriptors from first on. Returns false with errno on failure. */
static bool
close_from(int first)
{
	struct dirent64 entries[8];
	long len;

	if (syscall(SYS_close_range, first, ~0u, 0) == 0)
		return true;
	/* The call is missing before Linux 5.9, and seccomp may refuse it. opendir() would allocate memory. */
	close(first); /* makes room in a full descriptor table */
	const int list = open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (list < 0)
		return false;
	while ((len = syscall(SYS_getdents64, list, entries, sizeof entries)) > 0) {
		for (long at = 0; at < len;) {
			const struct dirent64 *entry = (const void *)((const char *)entries + at);
			const int fd = atoi(entry->d_name);

			if (fd >= first && fd != list)
				close(fd);
			at += entry->d_reclen;
		}
	}
	return len == 0 && close(list) == 0;
}

/*
 * Installs the child's standard and passed descriptors and closes all others. The sources of descriptors 0 to 2 must
 * not be among those targets.
 */
static bool
place_descriptors(const struct spawn *spawn)
{
	int in = spawn->in, next = 3;

	if (in < 0 && (in = open("/dev/null", O_RDONLY)) < 0)
		return false;
	if ((in != 0 && dup2(in, 0) < 0) || (spawn->out >= 0 && dup2(spawn->out, 1) < 0) ||
	    (spawn->err >= 0 && dup2(spawn->err, 2) < 0))
		return false;
	/* Move the passed descriptors above the target range first, so that dup2() cannot overwrite one of them. */
	int moved[SPAWN_PASS_MAX], count = 0;
	while (count < SPAWN_PASS_MAX && spawn->pass[count] > 0) {
		moved[count] = fcntl(spawn->pass[count], F_DUPFD, 3 + SPAWN_PASS_MAX);
		if (moved[count++] < 0)
			return false;
	}
	for (int i = 0; i < count; i++, next++) {
		if (dup2(moved[i], next) < 0)
			return false;
	}
	return close_from(next);
}

static bool
restrict_task(const struct spawn *spawn)
{
	struct rlimit none = { 0, 0 }, memory = { spawn->memory_max, spawn->memory_max }, mark;

	umask(022);
	/* EPERM: the limit is already lower */
	if (spawn->memory_max && setrlimit(RLIMIT_DATA, &memory) != 0 && errno != EPERM)
		return false;
	if (setrlimit(RLIMIT_CORE, &none) != 0 || getrlimit(RLIMIT_LOCKS, &mark) != 0)
		return false;
	mark.rlim_cur = spawn->mark;
	/* EPERM: a sandbox that does not support this limit */
	return setrlimit(RLIMIT_LOCKS, &mark) == 0 || errno == EPERM;
}

/*
 * Without this, the kernel kills the largest process, which is often a database server. The value does not reach our
 * parent, although we share its memory, because the kernel exempts a child of vfork(2). A parent that is neither root
 * nor dumpable has no access to the file.
 *
 * A write with CAP_SYS_RESOURCE would also make the value a minimum, and programs that reset it, such as Podman without
 * root, would fail. So that capability is set aside for the write.
 */
static void
raise_oom_score(void)
{
	struct __user_cap_header_struct head = { .version = _LINUX_CAPABILITY_VERSION_3 };
	struct __user_cap_data_struct own[_LINUX_CAPABILITY_U32S_3], reduced[_LINUX_CAPABILITY_U32S_3];

	if (syscall(SYS_capget, &head, own) != 0)
		return;

	const int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	memcpy(reduced, own, sizeof own);
	reduced[CAP_TO_INDEX(CAP_SYS_RESOURCE)].effective &= ~CAP_TO_MASK(CAP_SYS_RESOURCE);
	syscall(SYS_capset, &head, reduced);
	(void)!write(fd, OOM_SCORE_MAX, strlen(OOM_SCORE_MAX));
	syscall(SYS_capset, &head, own);
	close(fd);
}

/*
 * Switches to the given identity. The user id changes last, because the other steps need root. Raw system calls are
 * used because the C library's wrappers take locks and act on all threads of the parent, whose memory we share.
 */
static bool
switch_user(const struct identity *identity)
{
	struct __user_cap_header_struct head = { .version = _LINUX_CAPABILITY_VERSION_3 };
	struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = { { 0 } };

	/*
	 * Join a new session keyring, so that the task cannot use the keys of root's login session. If keyctl is denied
	 * here, the task cannot use keyrings either.
	 */
	syscall(SYS_keyctl, KEYCTL_JOIN_SESSION_KEYRING, NULL);
	/* This only lowers the limit, so it can fail only in a sandbox that does not support it. */
	setrlimit(RLIMIT_NPROC, &process_limit);
	if (syscall(SETGROUPS, (size_t)identity->group_count, identity->groups) != 0 ||
	    syscall(SETRESGID, identity->gid, identity->gid, identity->gid) != 0 ||
	    syscall(SETRESUID, identity->uid, identity->uid, identity->uid) != 0)
		return false;
	/* Clear the inheritable capabilities, which a container runtime may have set and which survive setresuid(). */
	return identity->uid == 0 || syscall(SYS_capset, &head, none) == 0;
}

/*
 * Diagnoses a file that execve() rejected with errno number. Records in error whether the file exists and whether its
 * "#!" interpreter is unusable. Returns the errno value to report.
 */
static int
inspect_program(const char *file, int number, struct spawn_error *error)
{
	char line[SPAWN_INTERPRETER + 8];
	struct statfs mount;
	int fd = open(file, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	ssize_t len = fd >= 0 ? read(fd, line, sizeof line - 1) : 0;

	if (len < 0 && errno == EISDIR)
		number = EISDIR;
	if (fd >= 0)
		close(fd);
	if (fd >= 0 || access(file, F_OK) == 0)
		error->file_exists = true;
	if (number == EACCES && statfs(file, &mount) == 0 && mount.f_flags & ST_NOEXEC)
		error->is_noexec = true;
	line[len > 0 ? len : 0] = '\0';
	if (strncmp(line, "#!", 2) != 0)
		return number;
	char *name = line + 2 + strspn(line + 2, " \t");
	name[strcspn(name, " \t\n")] = '\0';
	if (strlen(name) < SPAWN_INTERPRETER && access(name, X_OK) != 0)
		strcpy(error->interpreter, name);
	return number;
}

static const char *
program_of(const struct spawn *spawn)
{
	return spawn->program ? spawn->program : spawn->argv[0];
}

/* Like execvp(3), but searches spawn->path and never falls back to a shell. Returns an errno value on failure. */
static int
exec_in_path(const struct spawn *spawn, struct spawn_error *why)
{
	char *const *argv = (char *const *)spawn->argv, *const *environment = (char *const *)spawn->environ;
	const char *name = program_of(spawn), *from = spawn->path;
	char file[PATH_MAX];
	int error = ENOENT;

	if (strchr(name, '/') || !from) {
		execve(name, argv, environment);
		return inspect_program(name, errno, why);
	}
	if (!*name)
		return ENOENT;
	for (;;) {
		size_t len = strcspn(from, ":");
		int all = snprintf(file, sizeof file, "%.*s%s%s", (int)len, from, len ? "/" : "./", name);
		if (all > 0 && (size_t)all < sizeof file) {
			execve(file, argv, environment);
			int number = errno;
			inspect_program(file, number, why);
			/*
			 * Remember a file without execute permission, but continue, because a later directory may have
			 * a usable one. EACCES from an inaccessible directory counts as "not found".
			 */
			if (number == EACCES && access(file, F_OK) == 0)
				error = EACCES;
			else if (number != EACCES && number != ENOENT && number != ENOTDIR)
				return number;
		}
		if (!from[len])
			return error;
		from += len + 1;
	}
}

/* Moves the calling process into its cgroup, which may be frozen or killed already. Returns false on failure. */
static bool
join_cgroup(const struct spawn *spawn)
{
	/* A frozen child would keep the sockets of a dead parent open, and so hide its death. */
	if (spawn->dies_with_parent)
		prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0);
	int fd = openat(spawn->cgroup_fd, "cgroup.procs", O_WRONLY | O_CLOEXEC);
	bool joined = fd >= 0 && write(fd, "0", 1) == 1;

	/* cgroup_kill() has found the group empty, and removed it. */
	if (!joined && (errno == ENOENT || errno == ENODEV))
		kill(getpid(), SIGKILL);
	if (fd >= 0)
		close(fd);
	return joined;
}

/* Creates the directory cwd with its parents and changes into it. Returns false on failure. */
static bool
make_work_directory(const char *cwd)
{
	int fd = directory_open(cwd);

	return fd >= 0 && fchdir(fd) == 0 && close(fd) == 0;
}

static bool
is_same_file(int fd, int other_fd)
{
	struct stat one, other;

	return fstat(fd, &one) == 0 && fstat(other_fd, &other) == 0 && one.st_dev == other.st_dev &&
	    one.st_ino == other.st_ino;
}

/* Implements SPAWN_RENAME. path may be NULL. RENAME_NOREPLACE is not used, because NFS lacks it. */
static bool
rename_output(const char *path)
{
	char backup[PATH_MAX + 16];
	struct stat file;
	unsigned number = 0;

	if (!path || stat(path, &file) != 0 || !S_ISREG(file.st_mode))
		return true;
	do
		snprintf(backup, sizeof backup, "%s.~%u~", path, ++number);
	while (lstat(backup, &file) == 0);
	return rename(path, backup) == 0;
}

static bool
redirect_output(const struct spawn *spawn, struct spawn_error *error)
{
	const int append = spawn->existing_output == SPAWN_APPEND ? O_APPEND : 0;
	/* With O_NONBLOCK, a FIFO without a reader is an error instead of an endless wait. */
	const int flags = O_WRONLY | O_CREAT | (append ? 0 : O_TRUNC) | O_NOCTTY | O_NONBLOCK | O_CLOEXEC;

	/* Rename both files before creating either, because they may be the same. */
	for (error->stream = 0; spawn->existing_output == SPAWN_RENAME && error->stream < 2; error->stream++)
		if (!rename_output(spawn->output_paths[error->stream]))
			return false;
	for (error->stream = 0; error->stream < 2; error->stream++) {
		const char *path = spawn->output_paths[error->stream];

		if (!path)
			continue;
		const int fd = open(path, flags, 0666);
		/* Two streams in one file must share their offset, or they would overwrite each other. */
		if (fd < 0 || fcntl(fd, F_SETFL, append) != 0 ||
		    dup2(is_same_file(fd, STDOUT_FILENO) ? STDOUT_FILENO : fd, STDOUT_FILENO + error->stream) < 0)
			return false;
	}
	return true;
}

static void
run_child(const void *context, bool outside)
{
	const struct spawn_request *request = context;
	const struct spawn *spawn = &request->spawn;
	struct spawn_error *error = request->error;

	error->stage = SPAWN_SETUP;
	if (outside && !join_cgroup(spawn))
		goto failed;
	if (spawn->task && setsid() < 0)
		goto failed;
	reset_signals();
	if (!place_descriptors(spawn) || setrlimit(RLIMIT_NOFILE, &original_file_limit) != 0 ||
	    (spawn->task && !restrict_task(spawn)))
		goto failed;
	/* From here on the process can be found by its cgroup or its mark, so it can be stopped from outside. */
	errno = ETIME;
	if (spawn->start_by_ms && clock_boot_ms() >= spawn->start_by_ms)
		goto failed;
	if (spawn->is_expendable)
		raise_oom_score();
	if (spawn->identity && !switch_user(spawn->identity))
		goto failed;
	if ((spawn->no_new_privileges || (spawn->task && proc_hides_users)) &&
	    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
		goto failed;
	/* Set the parent death signal only now, because changing the user clears it. */
	if (spawn->dies_with_parent) {
		if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) != 0)
			goto failed;
		if (getppid() != request->parent)
			_exit(127); /* the parent died before the signal was armed */
	}
	error->stage = SPAWN_NICE;
	if (spawn->nice && setpriority(PRIO_PROCESS, 0, spawn->nice) != 0)
		goto failed;
	/* Change directory as the task's user, because root may have no access to an NFS home directory. */
	error->stage = SPAWN_CHDIR;
	if (spawn->cwd && chdir(spawn->cwd) != 0 &&
	    !(spawn->make_cwd && errno == ENOENT && make_work_directory(spawn->cwd))) {
		if (!spawn->may_lack_cwd || chdir("/") != 0)
			goto failed;
		error->in_root_directory = true;
	}
	if (spawn->task)
		umask(spawn->umask); /* set late: a directory created above may be shared by all tasks */
	error->stage = SPAWN_OUTPUT;
	if (!redirect_output(spawn, error))
		goto failed;
	error->stage = SPAWN_EXEC;
	errno = exec_in_path(spawn, error);
failed:
	error->error = errno;
	_exit(127);
}

pid_t
spawn(const struct spawn *wanted, struct spawn_error **error)
{
	if (unused_count == 0) {
		errno = EAGAIN;
		return -1;
	}
	struct spawn_request *request = new_request(wanted);
	if (!request)
		return -1;
	int slot = unused[--unused_count];
	requests[slot] = request;
	request->error = *error = &errors[slot];
	**error = (struct spawn_error){ .stage = SPAWN_FORK };
	pid_t pid = vfork_run(wanted->cgroup_fd, run_child, request);
	if (pid < 0) {
		int number = errno;
		spawn_release(*error);
		*error = NULL;
		errno = number;
	}
	return pid;
}

#define REASON_SIZE (SPAWN_INTERPRETER + 64)

/* Explains why execve() rejected a file that exists or is inaccessible. Returns text or a static string. */
static const char *
exec_failure_reason(const struct spawn_error *error, char text[REASON_SIZE])
{
	const char *interpreter = error->interpreter;

	if (error->is_noexec)
		return "permission denied: its file system is mounted with noexec";
	if (strchr(interpreter, '\r'))
		return SPAWN_CARRIAGE_RETURN;
	if (interpreter[0]) {
		snprintf(text, REASON_SIZE, "bad interpreter: %s is missing or not executable", interpreter);
		return text;
	}
	switch (error->error) {
	case ENOEXEC:
		return "exec format error: not a binary for this machine or a script that starts with #!";
	case ENOENT:
		return "its dynamic loader is missing; it was probably built for another system";
	case EACCES:
		return error->file_exists ? "permission denied: the file is not executable (chmod +x)"
					  : "permission denied: the task's user cannot enter a directory in this path";
	default:
		return strerror(error->error);
	}
}

const char *
spawn_error_text(const struct spawn_error *error, const char *where, char text[SPAWN_ERROR_TEXT_SIZE])
{
	const struct spawn *spawn = &requests[error - errors]->spawn;
	const char *program = program_of(spawn), *why = strerror(error->error);
	const char *requested_cwd = spawn->cwd ? spawn->cwd : ".";
	const char *cwd = error->in_root_directory ? "/" : requested_cwd;
	const bool relative = program[0] != '/' && strchr(program, '/');
	char room[REASON_SIZE];

	if (error->stage == SPAWN_CHDIR)
		snprintf(text, SPAWN_ERROR_TEXT_SIZE, "cannot enter directory %.300s%s: %s", cwd, where, why);
	else if (error->stage == SPAWN_OUTPUT)
		snprintf(text, SPAWN_ERROR_TEXT_SIZE, "cannot create the output file %.300s%s: %s",
		    spawn->output_paths[error->stream != 0], where, why);
	else if (error->stage == SPAWN_NICE)
		snprintf(text, SPAWN_ERROR_TEXT_SIZE, "cannot set niceness %d%s: %s", spawn->nice, where, why);
	else if (error->stage != SPAWN_EXEC)
		snprintf(text, SPAWN_ERROR_TEXT_SIZE, "%.120s: %s%s: %s", program, spawn_stage_word(error->stage),
		    where, why);
	else if (error->file_exists || error->error != ENOENT)
		snprintf(text, SPAWN_ERROR_TEXT_SIZE, "%.160s%s%.160s%s: %s", program, relative ? " in " : "",
		    relative ? cwd : "", where, exec_failure_reason(error, room));
	else if (program[0] == '/')
		snprintf(text, SPAWN_ERROR_TEXT_SIZE, "%.300s: No such file%s", program, where);
	else if (relative || !spawn->path)
		snprintf(text, SPAWN_ERROR_TEXT_SIZE, "%.160s: No such file in %.160s%s", program, cwd, where);
	else
		snprintf(text, SPAWN_ERROR_TEXT_SIZE, "%.160s: No such file%s in PATH=%.120s", program, where,
		    spawn->path);
	return text;
}

int
spawn_input(const char *data, size_t len)
{
	size_t done = 0;

	if (len == 0)
		return open("/dev/null", O_RDONLY | O_CLOEXEC);
	int fd = memfd_create("stdin", MFD_CLOEXEC);
	if (fd < 0)
		return -1;
	while (done < len) {
		ssize_t wrote = write(fd, data + done, len - done);
		if (wrote < 0 && errno != EINTR) {
			int number = errno;
			close(fd);
			errno = number;
			return -1;
		}
		if (wrote > 0)
			done += (size_t)wrote;
	}
	lseek(fd, 0, SEEK_SET);
	return fd;
}
