/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files_stored.h: reads the files that were sent with an existing task. Functions that return an int return 0, or the
 * exit code after printing an error. They call methods, which releases the previous reply.
 */
#pragma once

#include "cli/files/files.h"

#define FILES_KEPT (-1)
#define FILES_INVALID (-2)

/*
 * Unpacks the files that are sent with a task, replacing existing ones, and appends their names to the array names. The
 * directory is below the one that the user has named; messages use directory_name. Returns FILES_KEPT after a message
 * if a protected file was left out.
 */
int files_extract(const char *queue, const json_t *task, int directory_fd, const char *directory_name, json_t *names);
/*
 * Reads the manifest of the files of a task, or of the member "shared" of a job, into an empty manifest, which the
 * caller frees. Returns FILES_INVALID after a message if it is invalid.
 */
int files_load_sent(const char *queue, const json_t *task, struct manifest *manifest);
/* Reads the files that a job sends to any of its stages into an empty manifest, which the caller frees. */
int files_load_job(const char *queue, const json_t *job, struct manifest *manifest);
/*
 * Reads the sent files of an existing task without unpacking them. Sets "files_digest" in task, and collects their
 * checksums for files_take_checksums(). Returns FILES_INVALID after a message if an archive is invalid.
 */
int files_read_digest(const char *queue, const json_t *files, json_t *task);
/* Writes an element of a task's "inputs" to the descriptor of a regular file. */
int files_download_input(const char *queue, const json_t *input, FILE *file);

/*
 * Creates directory, which the user has named, and the relative path subdirectory in it, which may be NULL and in which
 * no link is followed. Sets *fd to the last of them, or to -1.
 */
int files_open_directory(const char *directory, const char *subdirectory, int *fd);
