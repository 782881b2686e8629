/* SPDX-License-Identifier: Apache-2.0 */
/*
 * facts.c: parses the responses to four-letter words. A value that is not well-formed remains UNKNOWN.
 */
#include "config.h"

#include "lib/diagnosis/facts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/methods/admin/known_bugs.h"

/* The rest of the line that begins with key, or NULL. */
static const char *
line_of(const char *text, const char *key)
{
	size_t len = strlen(key);

	if (!text)
		return NULL;
	while (*text) {
		if (strncmp(text, key, len) == 0)
			return text + len;
		text += strcspn(text, "\n");
		if (*text == '\n')
			text++;
	}
	return NULL;
}

static int64_t
number_of(const char *text, const char *key)
{
	const char *value = line_of(text, key);
	char *end;

	if (!value)
		return UNKNOWN;
	long long number = strtoll(value, &end, 10);
	return end == value || number < 0 ? UNKNOWN : number;
}

void
facts_read_srvr(struct fact_server *server, const char *text, struct arena *arena)
{
	const char *latency = line_of(text, "Latency min/avg/max: ");
	const char *mode = line_of(text, "Mode: ");

	server->idle = strstr(text, "not currently serving requests") != NULL;
	server->keeper = known_bugs_read_version(text, server->version);
	if (latency && strchr(latency, '/'))
		server->latency_avg_ms = strtod(strchr(latency, '/') + 1, NULL);
	server->outstanding = number_of(text, "Outstanding: ");
	if (mode)
		server->mode = arena_printf(arena, "%.*s", (int)strcspn(mode, "\r\n"), mode);
}

void
facts_read_conf(struct fact_server *server, const char *text)
{
	server->tick_ms = number_of(text, "tickTime=");
	server->sync_limit = number_of(text, "syncLimit=");
	server->max_session_ms = number_of(text, "maxSessionTimeout=");
	server->max_connections = number_of(text, "maxClientCnxns=");
	/* The two directories are usually the same, and some versions of ZooKeeper exchange their sizes. */
	server->disk_bytes = MAX(number_of(text, "dataLogSize="), number_of(text, "dataDirSize="));
	/* This is the directory in zoo_sample.cfg and in Debian's package. Others below /tmp were chosen on purpose. */
	server->in_tmp = strstr(text, "dataDir=/tmp/zookeeper/") || strstr(text, "dataLogDir=/tmp/zookeeper/");
}

void
facts_read_mntr(struct fact_server *server, const char *text)
{
	server->data_bytes = number_of(text, "zk_approximate_data_size\t");
	server->slow_syncs = number_of(text, "zk_fsync_threshold_exceed_count\t");
	server->open_files = number_of(text, "zk_open_file_descriptor_count\t");
	server->max_files = number_of(text, "zk_max_file_descriptor_count\t");
}

/* Appends "HOST:2888,HOST:3888" to the list if address begins with "HOST:2888:3888". HOST may be in brackets. */
static const char *
append_ports(struct arena *arena, const char *list, const char *address)
{
	int host_len = (int)strcspn(address, *address == '[' ? "]\n" : ":\n");
	int quorum_port, election_port;

	if (address[host_len] == ']')
		host_len++;
	if (sscanf(address + host_len, ":%5d:%5d", &quorum_port, &election_port) != 2)
		return list;
	return arena_printf(arena, "%s%s%.*s:%d,%.*s:%d", list, *list ? "," : "", host_len, address, quorum_port,
	    host_len, address, election_port);
}

/* The lines have the form "server.1=HOST:2888:3888[|HOST:2888:3888]:participant;0.0.0.0:2181". */
const char *
facts_read_quorum_ports(const char *config, struct arena *arena)
{
	const char *list = "";
	const char *at = line_of(config, "server.");

	while (at) {
		at += strcspn(at, "=\n");
		while (*at == '=' || *at == '|') {
			at++;
			list = append_ports(arena, list, at);
			at += strcspn(at, "|;\n");
		}
		at = line_of(at + strcspn(at, "\n"), "server.");
	}
	return list;
}

void
facts_free(struct facts *facts)
{
	json_t *const arrays[] = { facts->keys, facts->outdated_key_files, facts->dispatchers, facts->workers,
		facts->queues, facts->schedules, facts->problems, facts->violations, facts->permissions, facts->clocks,
		facts->parents, facts->quotas, facts->stores };

	for (size_t i = 0; i < sizeof arrays / sizeof *arrays; i++)
		json_decref(arrays[i]);
}
