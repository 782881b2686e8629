/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "io/log_cleanup.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define STEPS 16             /* of age between one and twice as much: ages are sorted to within a sixteenth, */
#define BUCKETS (48 * STEPS) /* ... whatever the number of folders */

/*
 * A pass reads the directory twice. First it sums up what there is by age, which tells from which age on too much is
 * there or has to go for want of room; then it removes what is as old as that or older than age_max_s.
 */
struct pass {
	struct log_cleanup *logs;
	int64_t now_ms;
	struct sum {
		uint64_t bytes, inodes;
	} sums[BUCKETS]; /* the youngest first */
};

struct measure {
	int64_t newest_ms;
	struct sum sum;
};

static int64_t
ms_of(const struct timespec *time)
{
	return (int64_t)time->tv_sec * 1000 + time->tv_nsec / 1000000;
}

/* The clock that file times are taken from. */
static int64_t
file_clock_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME_COARSE, &now);
	return ms_of(&now);
}

/* Files from the future, written while the clock was wrong, count as young. */
static int
bucket_of(int64_t age_ms)
{
	if (age_ms < STEPS)
		return age_ms < 0 ? 0 : (int)age_ms;
	int doublings = 63 - __builtin_clzll((unsigned long long)age_ms) - 4; /* 2^4 = STEPS */
	int bucket = doublings * STEPS + (int)(age_ms >> doublings);
	return bucket < BUCKETS ? bucket : BUCKETS - 1;
}

static void
add_file(struct measure *measure, const struct stat *stat)
{
	measure->sum.bytes += (uint64_t)stat->st_blocks * 512;
	measure->sum.inodes++;
	if (ms_of(&stat->st_mtim) > measure->newest_ms)
		measure->newest_ms = ms_of(&stat->st_mtim);
}

/* Returns NULL if the directory cannot be opened. Follows no link. */
static DIR *
open_directory(int parent, const char *name)
{
	int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;

	if (!directory && fd >= 0)
		close(fd);
	return directory;
}

/* Calls for the folder and each file in it: sums it up, or removes it. False when it cannot be read now. */
static bool
walk_directory(int parent, const char *name, bool removing, struct measure *measure)
{
	struct dirent *entry;
	struct stat stat;
	DIR *folder = open_directory(parent, name);

	if (!folder)
		return false;
	const int fd = dirfd(folder);
	if (!removing && fstat(fd, &stat) == 0)
		add_file(measure, &stat);
	while ((entry = readdir(folder))) {
		if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
			continue;
		if (removing)
			unlinkat(fd, entry->d_name, 0);
		else if (fstatat(fd, entry->d_name, &stat, AT_SYMLINK_NOFOLLOW) == 0)
			add_file(measure, &stat);
	}
	closedir(folder);
	return !removing || unlinkat(parent, name, AT_REMOVEDIR) == 0;
}

static int
compare_by_name(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static bool
in_use(const struct log_cleanup *logs, const char *name)
{
	return logs->in_use_count &&
	    bsearch(&name, logs->in_use, (size_t)logs->in_use_count, sizeof *logs->in_use, compare_by_name);
}

/*
 * Goes through all folders that may be removed: adds them up, or removes those whose bucket is from or a later one. A
 * folder that was written to since the pass began may belong to a new task, and stays.
 */
static void
read_all(struct pass *pass, bool removing, int from)
{
	struct log_cleanup *logs = pass->logs;
	DIR *folder = open_directory(logs->fd, ".");
	const struct dirent *entry;

	while (folder && (entry = readdir(folder))) {
		struct measure measure = { 0 };

		/* A folder that cannot be read now may be young, and stays. */
		if (entry->d_name[0] == '.' || in_use(logs, entry->d_name) ||
		    !walk_directory(logs->fd, entry->d_name, false, &measure) ||
		    (measure.newest_ms >= pass->now_ms && measure.newest_ms <= file_clock_ms()))
			continue;
		int bucket = bucket_of(pass->now_ms - measure.newest_ms);
		if (!removing) {
			pass->sums[bucket].bytes += measure.sum.bytes;
			pass->sums[bucket].inodes += measure.sum.inodes;
		} else if (bucket >= from && walk_directory(logs->fd, entry->d_name, true, NULL)) {
			logs->removed++;
			logs->removed_bytes += measure.sum.bytes;
		}
	}
	if (folder)
		closedir(folder);
}

/* The first bucket that is to go. */
static int
first_bucket_to_remove(const struct pass *pass)
{
	const struct log_cleanup *logs = pass->logs;
	int from = bucket_of(logs->age_max_s * 1000);
	uint64_t total = 0, bytes = 0, inodes = 0;

	for (int i = 0; i < from; i++) {
		total += pass->sums[i].bytes;
		if (total > logs->bytes_max)
			from = i;
	}
	for (int i = BUCKETS - 1; i >= 0 && (bytes < logs->free_bytes || inodes < logs->free_inodes); i--) {
		bytes += pass->sums[i].bytes;
		inodes += pass->sums[i].inodes;
		if (i < from)
			from = i;
	}
	return from;
}

void
log_cleanup_run(struct log_cleanup *logs)
{
	struct pass pass = { .logs = logs, .now_ms = file_clock_ms() };

	logs->removed = logs->removed_bytes = 0;
	if (logs->in_use_count)
		qsort(logs->in_use, (size_t)logs->in_use_count, sizeof *logs->in_use, compare_by_name);
	read_all(&pass, false, 0);
	read_all(&pass, true, first_bucket_to_remove(&pass));
}

void
log_cleanup_attempts(int logs_fd, const char *id, uint32_t last)
{
	DIR *directory = open_directory(logs_fd, id);
	const struct dirent *entry;

	if (!directory)
		return;
	while ((entry = readdir(directory))) {
		char *end;
		const unsigned long attempt = strtoul(entry->d_name, &end, 10);

		if (attempt > 0 && attempt <= last && *end == '.')
			unlinkat(dirfd(directory), entry->d_name, 0);
	}
	closedir(directory);
}
