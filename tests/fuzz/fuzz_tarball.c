/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Archives and manifests of sent and returned files. Whatever the input, unpacking creates only regular files,
 * directories and links, and only below its directory, which contains a symbolic link to the outside. The input is also
 * packed as a file name.
 */
#include "config.h"

#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/manifest_tar.h"
#include "fuzz.h"

#define BLOCK 512
#define CHECKSUM_AT 148
#define CHECKSUM_LEN 8
#define NAME_LEN_MAX 300

static char top[] = "/tmp/zkq-fuzz-tarball-XXXXXX", inside[64], outside[64], link_path[64];

static void
remove_top(void)
{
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
	MUST(mkdir(inside, 0700) == 0 && mkdir(outside, 0700) == 0);
	atexit(remove_top);
}

static int
check_and_remove(const char *path, const struct stat *stat, int flag, struct FTW *place)
{
	(void)flag;
	if (place->level == 0 || strcmp(path, inside) == 0 || strcmp(path, outside) == 0)
		return 0;
	MUST(strncmp(path, inside, strlen(inside)) == 0 && path[strlen(inside)] == '/');
	MUST(S_ISDIR(stat->st_mode) || S_ISLNK(stat->st_mode) || (S_ISREG(stat->st_mode) && stat->st_nlink == 1));
	MUST(!(stat->st_mode & (S_ISUID | S_ISGID)));
	return remove(path);
}

static const char *
get_no_extent(void *context, const struct extent *extent)
{
	(void)context;
	(void)extent;
	return NULL;
}

/* Frees the manifest. */
static bool
unpack(struct manifest *manifest, struct manifest_report *report)
{
	const int directory = open(inside, O_PATH | O_DIRECTORY);

	MUST(symlink("../out", link_path) == 0);
	const bool unpacked =
	    manifest_unpack(manifest, directory, &(struct extent_source){ .get = get_no_extent }, report);
	MUST(unpacked == (report->status == MANIFEST_OK));
	MUST(nftw(top, check_and_remove, 16, FTW_DEPTH | FTW_PHYS) == 0);
	close(directory);
	manifest_free(manifest);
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
	struct manifest_report report = { 0 };
	struct manifest manifest = { 0 };
	json_auto_t *task = json_object();
	char *name = path_in_manifest(path);

	MUST(path_is_below(name));
	manifest_add_data(&manifest, name, "x", 1, 0);
	const bool is_packed = manifest_sort(&manifest, &report) && tar_put_inline(&manifest, task, &report);
	manifest_free(&manifest);
	if (is_packed && strlen(name) <= NAME_MAX)
		MUST(manifest_load_sent(&manifest, task, NULL, NULL, &report) && manifest_find(&manifest, name) &&
		    unpack(&manifest, &report));
	free(name);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = fuzz_text(data, size);
	struct manifest_report report = { 0 };
	struct manifest manifest = { 0 };

	if (!inside[0])
		create_top();
	repair_checksums((uint8_t *)text, size);
	if (strncmp(text, MANIFEST_MAGIC, strlen(MANIFEST_MAGIC)) == 0)
		manifest_parse(&manifest, text, size, &report);
	else
		tar_read(&manifest, text, size, NULL, NULL, &report);
	unpack(&manifest, &report);
	if (strlen(text) <= NAME_LEN_MAX)
		round_trip(text);
	free(text);
	return 0;
}
