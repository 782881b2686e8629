/* SPDX-License-Identifier: Apache-2.0 */
/*
 * upload_marker.c: names, parses and creates markers; see upload_marker.h.
 */
#include "config.h"

#include "workerd/common/upload_marker.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/directory.h"

const char *
upload_marker_format(const struct upload_marker *marker, char name[MARKER_SIZE])
{
	snprintf(name, MARKER_SIZE, "%s,%u,%" PRId64 ",%" PRIu64, marker->id, marker->run, marker->started_wall_ms,
	    marker->output_bytes);
	return name;
}

bool
upload_marker_parse(const char *name, struct upload_marker *marker)
{
	const size_t id_len = strcspn(name, ",");

	snprintf(marker->id, sizeof marker->id, "%.*s", (int)id_len, name);
	return id_parse(marker->id, &marker->task) &&
	    sscanf(name + id_len, ",%u,%" SCNd64 ",%" SCNu64, &marker->run, &marker->started_wall_ms,
		&marker->output_bytes) == 3;
}

void
upload_marker_create(int logs_fd, const struct upload_marker *marker, const struct owner *owner)
{
	char name[MARKER_SIZE];

	mkdirat(logs_fd, LOG_UPLOADS, 0700);
	const int fd = openat(logs_fd, LOG_UPLOADS, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return;
	if (!owner || fchown(fd, owner->uid, (gid_t)-1) == 0)
		mknodat(fd, upload_marker_format(marker, name), S_IFREG | 0600, 0);
	close(fd);
}
