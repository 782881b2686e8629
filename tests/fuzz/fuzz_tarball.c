/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Archives of sent and returned files. Whatever the input, unpacking creates only regular files, directories and
 * relative links, and only below its directory, which contains a symbolic link to the outside. The input is also packed
 * as a file name.
 */
#include "config.h"

#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/tarball.h"
#include "fuzz.h"

#define BLOCK 512
#define CHECKSUM_AT 148
#define CHECKSUM_LEN 8
#define NAME_LEN_MAX 300

static char top[] = "/tmp/zkq-fuzz-tarball-XXXXXX", inside[64], outside[64], link_path[64];
static int files_seen;

static void
remove_top(void)
{
	unlink(link_path);
	rmdir(inside);
	rmdir(outside);
	rmdir(top);
}

static void
create_top(void)
{
	MUST(mkdtemp(top));
	snprintf(inside, sizeof inside, "%s/in", top);
	snprintf(outside, sizeof outside, "%s/out", top);
	snprintf(link_path, sizeof link_path, "%s/in/link", top);
	MUST(mkdir(inside, 0700) == 0 && mkdir(outside, 0700) == 0 && symlink("../out", link_path) == 0);
	atexit(remove_top);
}

static int
check_and_remove(const char *path, const struct stat *stat, int flag, struct FTW *place)
{
	(void)flag;
	if (place->level == 0 || strcmp(path, inside) == 0 || strcmp(path, outside) == 0)
		return 0;
	if (strcmp(path, link_path) == 0)
		return !S_ISLNK(stat->st_mode);
	MUST(strncmp(path, inside, strlen(inside)) == 0 && path[strlen(inside)] == '/');
	char real[PATH_MAX];
	/* A new link can leave the directory only through the existing one. */
	if (S_ISLNK(stat->st_mode) && realpath(path, real))
		MUST(strncmp(real, inside, strlen(inside)) == 0 || strcmp(real, outside) == 0);
	MUST(S_ISDIR(stat->st_mode) || S_ISLNK(stat->st_mode) || (S_ISREG(stat->st_mode) && stat->st_nlink == 1));
	MUST(!(stat->st_mode & (S_ISUID | S_ISGID)));
	return remove(path);
}

static void
on_file(void *context, const char *name)
{
	(void)context;
	MUST(name[0] && tarball_path_is_below(name));
	files_seen++;
}

static bool
unpack(int fd, bool sent)
{
	const int directory = open(inside, O_PATH | O_DIRECTORY);
	struct tarball_report report = { 0 };
	const bool unpacked = tarball_unpack(fd,
	    &(struct tarball_target){ .directory_fd = directory,
		.sent = sent,
		.trusted = true,
		.existing = TARBALL_REFUSE,
		.on_file = on_file },
	    &report);

	MUST(unpacked == (report.message[0] == '\0'));
	MUST(nftw(top, check_and_remove, 16, FTW_DEPTH | FTW_PHYS) == 0);
	close(directory);
	return unpacked;
}

/* Otherwise nearly every mutation of a header would be refused for its checksum. */
static void
repair_checksums(uint8_t *data, size_t size)
{
	for (uint8_t *header = data; header + BLOCK <= data + size; header += BLOCK) {
		unsigned sum = 0;

		if (memcmp(header + 257, "ustar", 5) != 0)
			continue;
		memset(header + CHECKSUM_AT, ' ', CHECKSUM_LEN);
		for (int i = 0; i < BLOCK; i++)
			sum += header[i];
		snprintf((char *)header + CHECKSUM_AT, CHECKSUM_LEN, "%06o", sum);
	}
}

/* A name that the sender accepts as it is must arrive. */
static void
round_trip(const char *path)
{
	const int fd = memfd_create("archive", 0);
	struct tarball_report report = { 0 };
	struct tarball_writer *writer = tarball_create(fd, true, &report);
	char *name = tarball_name_of(path);

	MUST(tarball_path_is_below(name));
	tarball_add_program(writer, name, "x", 1);
	files_seen = 0;
	if (tarball_finish(writer) && name[0] && strlen(name) <= NAME_MAX && strncmp(name, "link", 4) != 0)
		MUST(unpack(fd, true) && files_seen == 1);
	free(name);
	close(fd);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = fuzz_text(data, size);
	const int fd = memfd_create("archive", 0);

	if (!inside[0])
		create_top();
	repair_checksums((uint8_t *)text, size);
	MUST(write(fd, text, size) == (ssize_t)size);
	unpack(fd, size > 0 && data[0] == 0x1f);
	if (strlen(text) <= NAME_LEN_MAX)
		round_trip(text);
	close(fd);
	free(text);
	return 0;
}
