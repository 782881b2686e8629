/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.h: the command-line options common to both daemons, and the settings derived from them.
 */
#pragma once

#include <stdbool.h>

#include "base/credential.h"
#include "base/options.h"
#include "codec/path.h"

#define HOSTS_SIZE 2048
#define SESSION_MIN_MS 500
#define SESSION_MAX_MS (10 * 60 * 1000)

struct daemon_options {
	const char *kerberos_service, *kerberos_keytab; /* NULL = not set */
	char hosts[HOSTS_SIZE];                         /* ZooKeeper servers, without a chroot path */
	char root[ROOT_MAX + 1];                        /* full path of the root znode, including any chroot */
	struct credential credential;                   /* access keys for authenticating to ZooKeeper */
	bool open;            /* --open: also accept a tree that clients without an access key can change */
	bool check;           /* --check-config */
	const char *key_name; /* prefer this key file to the admin key; set this before the keys are read */
};

extern struct daemon_options daemon_options;

/* Option tables that go before and after the daemon's own table in struct options. */
extern const struct option_row daemon_zk_rows[], daemon_common_rows[];

/* Parses the command line and opens the log. Returns -1 to continue, or the code to exit with. */
int daemon_options_parse(const struct options *command, int argc, char **argv);
/*
 * Fills daemon_options from the parsed options. who is the prefix of log messages, such as "worker w1". Processes that
 * connect to ZooKeeper set with_credential, which also reads the access keys and checks the open file limit. Returns -1
 * to continue, or the code to exit with.
 */
int daemon_options_read(const struct options *command, const char *who, bool with_credential);
/* Reads the access keys into daemon_options. On failure, logs the error, keeps the previous keys and returns false. */
bool daemon_keys_read(const char *who);
/* Prints the effective settings, for --check-config. Call daemon_options_read() with with_credential first. */
void daemon_options_print(const struct options *command, FILE *out);
/*
 * Rereads the configuration files and applies the log settings. If the files are invalid, changes nothing and returns
 * false.
 */
bool daemon_options_reload(const struct options *command);
