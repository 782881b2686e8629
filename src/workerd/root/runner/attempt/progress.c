/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.c: polls the message file of a running task; see progress.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/progress.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "core/model/limits.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"
#include "workerd/common/secrets.h"
#include "workerd/root/runner/attempt/scratch.h"

#define SPACE " \t\r\n"
#define FILE_BYTES_MAX (1024 * 1024) /* a file that occupies more is truncated */

bool
progress_begin(struct progress *progress, int scratch_fd, const char *name, uid_t uid)
{
	const int flags = O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
	const int fd = scratch_prepare_file(scratch_fd, name, uid) ? openat(scratch_fd, name, flags) : -1;

	assert(!progress->fd && !progress->text);
	if (fd < 0)
		return false;
	progress->name = name;
	progress->fd = fd;
	return true;
}

/*
 * Returns bytes as valid UTF-8 of at most MESSAGE_BYTES, without leading and trailing white space, or NULL if nothing
 * remains. The caller frees the result.
 */
static char *
sanitize_message(char *bytes, size_t len)
{
	char *text = xmalloc(MESSAGE_BYTES + 1);
	size_t skip = 0;

	while (len > 0 && bytes[len - 1] && strchr(SPACE, bytes[len - 1]))
		len--;
	while (skip < len && bytes[skip] && strchr(SPACE, bytes[skip]))
		skip++;
	if (utf8_copy(bytes + skip, len - skip, text, MESSAGE_BYTES + 1) > 0)
		return text;
	free(text);
	return NULL;
}

static bool
replace_message(struct progress *progress, char *text)
{
	bool changed = (text == NULL) != (progress->text == NULL) || (text && strcmp(text, progress->text) != 0);

	free(progress->text);
	progress->text = text;
	return changed;
}

bool
progress_poll(struct progress *progress)
{
	char bytes[MESSAGE_BYTES + 64]; /* with extra room for white space, which is trimmed */
	struct stat stat;

	if (!progress->fd || fstat(progress->fd, &stat) != 0)
		return false;
	/*
	 * Truncate a large file: it shares a disk with the output of all tasks, and only its beginning is ever read.
	 * Test its blocks, because writes through a mapping can allocate them without changing its size or times.
	 */
	if (stat.st_blocks > FILE_BYTES_MAX / 512 && ftruncate(progress->fd, sizeof bytes) != 0)
		log_debug("runner: cannot truncate a message file: %s", strerror(errno));
	if (stat.st_nlink == 0)
		return replace_message(progress, NULL);
	bool same = progress->size == stat.st_size && progress->changed.tv_sec == stat.st_ctim.tv_sec &&
	    progress->changed.tv_nsec == stat.st_ctim.tv_nsec;
	if (same && !progress->again)
		return false;
	/* File timestamps are coarse, so read the file once more to catch a write within the same clock tick. */
	progress->again = !same;
	progress->size = stat.st_size;
	progress->changed = stat.st_ctim;
	ssize_t len = stat.st_size > 0 ? pread(progress->fd, bytes, sizeof bytes, 0) : 0;
	secrets_mask(progress->secrets, bytes, len > 0 ? (size_t)len : 0);
	/* An empty file is probably being rewritten, so keep the previous message. */
	return len > 0 && replace_message(progress, sanitize_message(bytes, (size_t)len));
}

void
progress_end(struct progress *progress, int scratch_fd)
{
	if (!progress->name)
		return;
	progress->again = true;
	progress_poll(progress);
	if (progress->size > 0)
		unlinkat(scratch_fd, progress->name, 0);
}

void
progress_free(struct progress *progress)
{
	free(progress->text);
	if (progress->fd)
		close(progress->fd);
	memset(progress, 0, sizeof *progress);
}
