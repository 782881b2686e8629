/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files.h: sends local files with a task, and reads those of an existing task. Functions that return an int return
 * 0, or the exit code after printing an error. They call methods, which releases the previous reply.
 */
#pragma once

#include "base/manifest.h"
#include "cli/common/call.h"
#include "cli/submit/script.h"

/* Sets where large input is uploaded from now on. With dry_run, nothing is. */
void files_set_queue(const char *queue, bool dry_run);
/*
 * Sets the files of a task to the list of scripts, which may be NULL, and those of sent, which has the parameters
 * "files" and "exclude" of task.attach. member is the task of a job with the items for replacement strings, or NULL.
 * The paths must be permitted; see local_files.h.
 */
int files_send(json_t *task, const struct script *script, const json_t *sent, const json_t *member);
/* Refuses a task whose write-back would cover a file that a YAML file has sent from another directory. */
int files_check_returned(const json_t *task);
/* Returns the checksums, by name, of the files that were packed since the last call, or NULL. The caller owns them. */
json_t *files_take_checksums(void);
/* Appends the rest of fd to the standard input of the task. */
int files_send_stdin(json_t *task, int fd);
bool files_are_sent(const json_t *task);
/*
 * Warns if one of the NULL-terminated arguments names a local file that the task will not find.
 * They are relative to directory, or if that is NULL, to the current one.
 */
void files_warn_if_unsent(const json_t *task, const char *directory, char *const *arguments);
/* Like files_warn_if_unsent(), for the program at the start of a shell command. command may be NULL. */
void files_warn_of_shell(const json_t *task, const char *directory, const char *command);
/* Warns if a hook of a task or of a queue's settings begins with a relative path to a local file. */
void files_warn_of_hooks(const json_t *object);
/* Returns a new array of the names of the files that are sent with a task. A stored input has one name. */
json_t *files_list_sent(const json_t *task);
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
/*
 * Reads the sent files of an existing task without unpacking them. Sets "files_digest" in task, and collects their
 * checksums for files_take_checksums(). Returns FILES_INVALID after a message if an archive is invalid.
 */
int files_read_digest(const char *queue, const json_t *files, json_t *task);
/* Writes an element of a task's "inputs" to the descriptor of a regular file. */
int files_download_input(const char *queue, const json_t *input, FILE *file);

#define FILES_KEPT (-1)
#define FILES_INVALID (-2)

/* Warns that a script's option, "send" or "return", has left out a hidden file, unless name is empty. */
void files_warn_about_hidden(const char *name, const char *option);
/* Removes the report of progress from the terminal, and delays the next one. Call this before and after a transfer. */
void files_reset_progress(void);
void files_show_progress(const char *verb, const char *name, int64_t bytes, int64_t expected_bytes);
/*
 * Creates directory, which the user has named, and the relative path subdirectory in it, which may be NULL and in which
 * no link is followed. Sets *fd to the last of them, or to -1.
 */
int files_open_directory(const char *directory, const char *subdirectory, int *fd);
