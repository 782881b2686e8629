/* SPDX-License-Identifier: Apache-2.0 */
/*
 * credential.h: loads the access keys with which a program authenticates to ZooKeeper. Read access to a key file grants
 * all rights of its keys.
 *
 * An access key is a line "digest:NAME:SECRET", and a key file holds one or more. Key files are in the directory keys/
 * next to each configuration file: ~/.config/zkq/keys and /etc/zkq/keys, or only next to the file given by --config.
 * The SECRET of a limited key (zk/acl.h) begins with CREDENTIAL_LIMITED, so that it is never made an admin key.
 *
 * A personal token has the form of a limited key. Only zkq-web accepts it, so it is kept apart from the access keys and
 * is never presented to ZooKeeper.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#define CREDENTIAL_SIZE 4096       /* total bytes of all access keys; far above any realistic secret */
#define CREDENTIAL_KEYS_MAX 8      /* each access key costs one request when a session starts */
#define CREDENTIAL_SOURCE_SIZE 256 /* longer source names are truncated */
#define CREDENTIAL_LIMITED "limited-"
#define CREDENTIAL_TOKEN_NAME "token.user" /* no access key can have this name */
#define CREDENTIAL_TOKEN_PREFIX "digest:" CREDENTIAL_TOKEN_NAME ":" CREDENTIAL_LIMITED
#define CREDENTIAL_TOKENS_SIZE 1024 /* total bytes of all personal tokens; enough for a dozen clusters */

struct credential {
	char keys[CREDENTIAL_SIZE]; /* one per line, as in zkq_options.auth and zk_conf.auth; "" = none */
	int count;
	char from[CREDENTIAL_KEYS_MAX]
		 [CREDENTIAL_SOURCE_SIZE];   /* the source of each access key: a file name or "ZKQ_AUTH" */
	char closed[CREDENTIAL_SOURCE_SIZE]; /* the first key file that exists but is unreadable; "" = none */
	int left_out;                        /* number of access keys ignored because of the limits above */
	bool skip_limited;                   /* while loading: this directory has provided an admin key */
	const char *const *directories;      /* the directories that were searched (borrowed); NULL = none */

	char tokens[CREDENTIAL_TOKENS_SIZE];     /* the personal tokens, one per line; "" = none */
	char token_from[CREDENTIAL_SOURCE_SIZE]; /* the source of the first one */
};

/*
 * Loads access keys from the first of these sources that is set: file; a non-empty $ZKQ_AUTH; all readable files in
 * keys/ below the NULL-terminated directories (see options_directories()). Duplicate keys are ignored. So are file
 * names with characters other than a-z, A-Z, 0-9, - and _ before an optional ".read" or ".worker", which excludes
 * backup copies, and the limited keys in a directory whose admin key is readable. Finding no key is not an error, but a
 * world-readable key file is, and so is a file or $ZKQ_AUTH that has only personal tokens.
 *
 * Returns 0, or an exit code with a message in why. May block if file is a FIFO.
 */
int credential_read(struct credential *credential, const char *file, const char *const *directories, char *why,
    size_t why_size);
/* Like credential_read(), for a client of zkq-web, which needs no access key if it has a personal token. */
int credential_read_for_url(struct credential *credential, const char *file, const char *const *directories, char *why,
    size_t why_size);
/* Like credential_read(), but if the directories have a readable key file with this name, loads only that. */
int credential_read_own(struct credential *credential, const char *name, const char *file,
    const char *const *directories, char *why, size_t why_size);
/*
 * Returns whether the access keys that credential_read() finds may submit to exactly one queue, and writes its name to
 * queue, a buffer of size bytes. Returns false if file is a pipe, which can be read only once.
 */
bool credential_find_only_queue(const char *file, const char *const *directories, char *queue, size_t size);
/* Like credential_find_only_queue(), for access keys that have been read, one per line. */
bool credential_get_only_queue(const char *keys, char *queue, size_t size);
/* Returns whether name is that of a key file, as opposed to a backup copy or a temporary file. */
bool credential_is_key_file(const char *name);
/* Returns whether the first line of keys is a limited key. */
bool credential_is_limited(const char *keys);
/* Returns whether any line of keys is a personal token. */
bool credential_has_token(const char *keys);
/* Returns the NAME part of access key i, which has *len bytes and is not NUL-terminated. */
const char *credential_name(const struct credential *credential, int i, int *len);
/*
 * Writes advice for a permission error: which access keys were used, or why there is none, and what to do. The phrase
 * is meant to follow "not allowed: ". Returns text.
 */
const char *credential_advice(const struct credential *credential, char *text, size_t size);
/*
 * Looks for the key file with this name in the directories that were searched. If it was not loaded because it is
 * unreadable or because of the limits above, writes that reason and what to do, and returns true.
 */
bool credential_explain_skipped(const struct credential *credential, const char *name, char *text, size_t size);
/* Prints the name and source of each access key as configuration file comments, followed by an empty line. */
void credential_print(const struct credential *credential, FILE *out);
