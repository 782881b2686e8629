/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_cleanup.c: removes old task output by age, total size and free space.
 */
#include "config.h"

#include "io/log_cleanup.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "io/capture.h"
#include "io/directory.h"

#define STEPS 16              /* histogram buckets per doubling of age, so ages are accurate to 1/16 */
#define AGES (48 * STEPS)     /* fixed, so memory use does not depend on the number of tasks */
#define EXPIRED (2 * AGES)    /* the bucket of output that has exceeded its maximum age */
#define BUCKETS (EXPIRED + 1) /* the ages of log_cleanup.last_resort, those of other output, and EXPIRED */

/*
 * State of one cleanup, which scans the directory twice. The first scan builds a histogram of disk usage by age, from
 * which the cutoff age is computed. The second scan removes everything at or beyond the cutoff.
 */
struct pass {
	struct log_cleanup *logs;
	struct sum {
		uint64_t bytes, inodes;
		uint64_t returned_bytes; /* the part of bytes that log_cleanup.bytes_max does not limit */
	} sums[BUCKETS];                 /* disk usage by bucket; the last one is removed first */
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

int64_t
log_cleanup_now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME_COARSE, &now);
	return ms_of(&now);
}

/* Returns the histogram bucket of an age. A negative age, caused by a wrong clock, counts as the youngest. */
static int
bucket_of(int64_t age_ms)
{
	if (age_ms < STEPS)
		return age_ms < 0 ? 0 : (int)age_ms;
	int doublings = 63 - __builtin_clzll((unsigned long long)age_ms) - 4; /* 4 = log2(STEPS) */
	int bucket = doublings * STEPS + (int)(age_ms >> doublings);
	return MIN(bucket, AGES - 1);
}

static void
add_file(struct measure *measure, const char *name, const struct stat *stat)
{
	if (fnmatch("*." CAPTURE_FILES_WORD, name, 0) == 0)
		measure->sum.returned_bytes += (uint64_t)stat->st_blocks * 512;
	measure->sum.bytes += (uint64_t)stat->st_blocks * 512;
	measure->sum.inodes++;
	if (ms_of(&stat->st_mtim) > measure->newest_ms)
		measure->newest_ms = ms_of(&stat->st_mtim);
}

/* Opens a subdirectory without following a symbolic link. Returns NULL on failure. */
static DIR *
open_directory(int parent, const char *name)
{
	int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;

	if (!directory && fd >= 0)
		close(fd);
	return directory;
}

/*
 * Adds a task's directory and its files to measure, or deletes them if removing is set. Returns false if the directory
 * cannot be opened or removed.
 */
static bool
walk_directory(int parent, const char *name, bool removing, struct measure *measure)
{
	struct dirent *entry;
	struct stat stat;
	DIR *directory = open_directory(parent, name);

	if (!directory)
		return false;
	const int fd = dirfd(directory);
	if (!removing && fstat(fd, &stat) == 0)
		add_file(measure, "", &stat);
	while ((entry = readdir(directory))) {
		if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
			continue;
		if (removing)
			unlinkat(fd, entry->d_name, 0);
		else if (fstatat(fd, entry->d_name, &stat, AT_SYMLINK_NOFOLLOW) == 0)
			add_file(measure, entry->d_name, &stat);
	}
	closedir(directory);
	return !removing || unlinkat(parent, name, AT_REMOVEDIR) == 0;
}

static int
compare_by_name(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void
sort_names(const char **names, int count)
{
	if (count > 0)
		qsort(names, (size_t)count, sizeof *names, compare_by_name);
}

/* names must be sorted. */
static bool
has_name(const char *const *names, int count, const char *name)
{
	return count > 0 && bsearch(&name, names, (size_t)count, sizeof *names, compare_by_name);
}

/* The id of a task begins with the name of its queue and a dot. */
static const char *
name_age_file(const char *id, char name[NAME_MAX + 1])
{
	snprintf(name, NAME_MAX + 1, ".keep.%.*s", (int)strcspn(id, "."), id);
	return name;
}

void
log_cleanup_set_age(int logs_fd, const char *queue, int64_t age_s)
{
	char name[NAME_MAX + 1], text[24];

	snprintf(text, sizeof text, "%lld\n", (long long)age_s);
	if (age_s)
		directory_write(logs_fd, name_age_file(queue, name), text);
	else
		unlinkat(logs_fd, name_age_file(queue, name), 0);
}

int64_t
log_cleanup_get_age(int logs_fd, const char *id, int64_t default_s)
{
	char name[NAME_MAX + 1], text[24];
	const int64_t age_s = directory_read(logs_fd, name_age_file(id, name), text, sizeof text) > 0 ? atoll(text) : 0;

	return age_s > 0 ? age_s : default_s;
}

static int
choose_bucket(const struct pass *pass, const char *id, int64_t age_ms)
{
	if (has_name(pass->logs->last_resort, pass->logs->last_resort_count, id))
		return bucket_of(age_ms);
	const int64_t age_max_s = log_cleanup_get_age(pass->logs->fd, id, pass->logs->age_max_s);

	return age_ms / 1000 >= age_max_s ? EXPIRED : AGES + bucket_of(age_ms);
}

/*
 * Scans all task directories that are not in use. Adds them to the histogram or, if removing is set, deletes those in
 * bucket from or later. A directory modified since in_use was listed may belong to a new task and is skipped.
 */
static void
scan_tasks(struct pass *pass, bool removing, int from)
{
	struct log_cleanup *logs = pass->logs;
	DIR *directory = open_directory(logs->fd, ".");
	const struct dirent *entry;

	while (directory && (entry = readdir(directory))) {
		struct measure measure = { 0 };

		/* Skip an unreadable directory, because its age is unknown. */
		if (entry->d_name[0] == '.' || has_name(logs->in_use, logs->in_use_count, entry->d_name) ||
		    !walk_directory(logs->fd, entry->d_name, false, &measure) ||
		    (measure.newest_ms >= logs->listed_ms && measure.newest_ms <= log_cleanup_now_ms()))
			continue;
		const int bucket = choose_bucket(pass, entry->d_name, logs->listed_ms - measure.newest_ms);
		if (!removing) {
			pass->sums[bucket].bytes += measure.sum.bytes;
			pass->sums[bucket].returned_bytes += measure.sum.returned_bytes;
			pass->sums[bucket].inodes += measure.sum.inodes;
		} else if (bucket >= from && walk_directory(logs->fd, entry->d_name, true, NULL)) {
			logs->removed++;
			logs->removed_last_resort += bucket < AGES;
			logs->removed_bytes += measure.sum.bytes;
		}
	}
	if (directory)
		closedir(directory);
}

/* Returns the first bucket that must be removed to satisfy the age limit, size limit and free space targets. */
static int
first_bucket_to_remove(const struct pass *pass)
{
	const struct log_cleanup *logs = pass->logs;
	int from = EXPIRED;
	uint64_t total = 0, bytes = 0, inodes = 0;

	for (int i = 0; i < from; i++) {
		total += pass->sums[i].bytes - pass->sums[i].returned_bytes;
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
	struct pass pass = { .logs = logs };

	logs->removed = logs->removed_bytes = logs->removed_last_resort = 0;
	sort_names(logs->in_use, logs->in_use_count);
	sort_names(logs->last_resort, logs->last_resort_count);
	scan_tasks(&pass, false, 0);
	scan_tasks(&pass, true, first_bucket_to_remove(&pass));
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
