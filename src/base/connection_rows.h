/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connection_rows.h: the options with which every program finds its configuration and connects to ZooKeeper.
 *
 * All programs read the same section of zkq.conf and the same variables, so their names and defaults must agree. Each
 * macro gives members of a struct option_row (options.h). A table adds the variable to set, as in
 * { ROW_ZK, .into = &settings.zk }, and may add a check.
 */
#pragma once

#define ROW_ZK \
	.letter = 'z', .name = "zk", .argument = "HOSTS", .kind = OPTION_TEXT, .preset = "127.0.0.1:2181", \
	.env = "ZKQ_ZK", .section = "zookeeper", .help = "ZooKeeper servers, HOST[:PORT],...[/CHROOT]"

#define ROW_ROOT \
	.name = "root", .argument = "PATH", .kind = OPTION_TEXT, .preset = "/zkq", .env = "ZKQ_ROOT", \
	.section = "zookeeper", .last_wins = true, .help = "root znode"

/* The table also adds the help, because each program has another default. */
#define ROW_AUTH_FILE \
	.name = "auth-file", .argument = "FILE", .kind = OPTION_TEXT, .env_instead = "ZKQ_AUTH", .section = "zookeeper"

#define ROW_KERBEROS_SERVICE \
	.name = "kerberos-service", .argument = "NAME", .kind = OPTION_TEXT, .section = "zookeeper", \
	.last_wins = true, .help = "authenticate with Kerberos to this service, usually zookeeper"

#define ROW_KERBEROS_KEYTAB \
	.name = "kerberos-keytab", .argument = "FILE", .kind = OPTION_TEXT, .section = "zookeeper", \
	.help = "keytab for Kerberos (default: the ticket cache)"

#define ROW_CONFIG \
	.letter = 'c', .name = "config", .argument = "FILE", .kind = OPTION_CONFIG, .env = "ZKQ_CONFIG", \
	.help = "read only this configuration file; see zkq.conf(5)"
