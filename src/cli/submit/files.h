/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files.h: sends local files with a task, and receives the files that it returns. Functions that return an int return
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
/* Returns whether this process has packed the files of a task, or of the member "shared" of a job. */
bool files_were_packed(const json_t *task);
/*
 * Reads the manifest of those files, for all members, into an empty manifest, which the caller frees. Returns
 * FILES_INVALID after a message if it is invalid.
 */
int files_load_sent(const char *queue, const json_t *task, struct manifest *manifest);
/*
 * Reads the sent files of an existing task without unpacking them. Sets "files_digest" in task, and collects their
 * checksums for files_take_checksums(). Returns FILES_INVALID after a message if an archive is invalid.
 */
int files_read_digest(const char *queue, const json_t *files, json_t *task);
/* Writes an element of a task's "inputs" to the descriptor of a regular file. */
int files_download_input(const char *queue, const json_t *input, FILE *file);
/* Returns whether the array has the path, or a pattern that matches it. */
bool files_match(const json_t *array, const char *path);

#define FILES_KEPT (-1)
#define FILES_INVALID (-2)

struct receive_options {
	const char *directory;    /* created if it is missing */
	const char *subdirectory; /* the one below it that receives the files, or NULL */
	/*
	 * The task as it was submitted, or the member "return_spec" of its result. Files that its field "return" does
	 * not name are refused. Sent files that come back unchanged replace nothing, because the user may have edited
	 * them in the meantime.
	 */
	const json_t *task;
	bool overwrite; /* replace files that have other contents, unless the task has not succeeded */
};

/*
 * Records the arguments of --return on the command line. Only these permit hidden files at the top of the directory,
 * files in a ".git", and writing through a link; the patterns of a task may come from a file or from the cluster.
 */
void files_set_returns(const struct option_list *patterns);
/*
 * Creates directory, which the user has named, and the relative path subdirectory in it, which may be NULL and in which
 * no link is followed. Sets *fd to the last of them, or to -1.
 */
int files_open_directory(const char *directory, const char *subdirectory, int *fd);
/* Writes the stream "files" or "result" of a task to file. After an error, the contents must be discarded. */
int files_download(const char *id, const char *stream, FILE *file);
/*
 * Fetches the files that an ended task has returned, and appends their names, which need not be UTF-8, to the array
 * names. Returns FILES_KEPT after a message if the task has not succeeded and would have replaced a file.
 */
int files_receive(const json_t *ended, const struct receive_options *options, json_t *names);
