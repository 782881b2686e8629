/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resolve.c: resolves the host names of ZooKeeper servers to numeric addresses.
 */
#include "config.h"

#include "zk/resolve.h"

#include <assert.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "core/util/alloc.h"

#define SERVERS_MAX 64        /* an ensemble has 3 to 7 servers, each with a few addresses at most */
#define SERVER_SIZE (46 + 40) /* room for an IPv6 address, its zone, a colon and the port */

struct servers {
	char list[SERVERS_MAX][SERVER_SIZE];
	int count;
	char *names; /* a line "ADDRESS:PORT SERVER" for each element of list */
};

bool
resolve_is_literal(const char *hosts)
{
	while (*hosts) {
		size_t len = strcspn(hosts, ",");
		struct server_name name;

		if (server_name_parse(hosts, len, &name) && !name.literal && !name.tls)
			return false;
		hosts += len + (hosts[len] == ',');
	}
	return true;
}

static void
add_server(struct servers *servers, const char *address, int port)
{
	char server[SERVER_SIZE];

	if (servers->count == SERVERS_MAX ||
	    snprintf(server, sizeof server, "%s:%d", address, port) >= (int)sizeof server)
		return;
	for (int i = 0; i < servers->count; i++)
		if (strcmp(servers->list[i], server) == 0)
			return;
	memcpy(servers->list[servers->count++], server, sizeof server);
}

/* Adds every address of the named server to servers. Returns NULL on success, or a static error text. */
static const char *
look_up(struct servers *servers, struct server_name *name)
{
	struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM }, *found;

	server_name_use_tunnel(name);
	if (name->literal) {
		add_server(servers, name->host, name->port);
		return NULL;
	}
	int error = getaddrinfo(name->host, NULL, &hints, &found);
	if (error)
		return gai_strerror(error);
	for (struct addrinfo *at = found; at; at = at->ai_next) {
		char address[NI_MAXHOST];

		if (getnameinfo(at->ai_addr, at->ai_addrlen, address, sizeof address, NULL, 0, NI_NUMERICHOST) == 0 &&
		    host_is_literal(address))
			add_server(servers, address, name->port);
	}
	freeaddrinfo(found);
	return NULL;
}

/* Records that the addresses from index first on belong to the server that is written as the len bytes at text. */
static void
add_names(struct servers *servers, int first, const char *text, size_t len)
{
	for (int i = first; i < servers->count; i++) {
		char *before = servers->names;

		servers->names = xasprintf("%s%s %.*s\n", before, servers->list[i], (int)len, text);
		free(before);
	}
}

static char *
join_servers(const struct servers *servers)
{
	char *text = xmalloc((size_t)(servers->count + 1) * (SERVER_SIZE + 1));
	char *at = text;

	for (int i = 0; i < servers->count; i++)
		at += sprintf(at, "%s%s", i ? "," : "", servers->list[i]);
	if (servers->count % 2 == 0)
		sprintf(at, ",%s", servers->list[0]);
	return text;
}

char *
resolve_hosts(const char *hosts, char **names, const char **why)
{
	struct servers *servers = xcalloc(1, sizeof *servers);
	char *text = NULL;

	servers->names = xstrdup("");
	*why = "no servers are configured";
	while (*hosts) {
		size_t len = strcspn(hosts, ",");
		const char *error = "invalid server name";
		const int first = servers->count;
		struct server_name name;

		if (server_name_parse(hosts, len, &name))
			error = look_up(servers, &name);
		add_names(servers, first, hosts, len);
		if (error)
			*why = error;
		hosts += len + (hosts[len] == ',');
	}
	if (servers->count)
		text = join_servers(servers);
	*names = servers->names;
	free(servers);
	return text;
}

bool
resolve_find_name(const char *names, const char *address, struct server_name *name)
{
	const size_t len = strlen(address);

	for (; *names; names += strcspn(names, "\n") + 1)
		if (strncmp(names, address, len) == 0 && names[len] == ' ')
			return server_name_parse(names + len + 1, strcspn(names + len + 1, "\n"), name);
	return false;
}

static bool
contains_server(const char *servers, const char *server, size_t len)
{
	while (*servers) {
		size_t this = strcspn(servers, ",");

		if (this == len && memcmp(servers, server, len) == 0)
			return true;
		servers += this + (servers[this] == ',');
	}
	return false;
}

static bool
contains_all(const char *servers, const char *others)
{
	while (*others) {
		size_t len = strcspn(others, ",");

		if (!contains_server(servers, others, len))
			return false;
		others += len + (others[len] == ',');
	}
	return true;
}

bool
resolve_same(const char *a, const char *b)
{
	return contains_all(a, b) && contains_all(b, a);
}

/* Appends the addresses of a result of resolve_hosts() to servers, without duplicates and those in except. */
static void
split_servers(struct servers *servers, const char *text, const char *except)
{
	while (*text) {
		const size_t len = strcspn(text, ",");
		const char *rest = text + len + (text[len] == ',');

		if (!contains_server(except, text, len) && !contains_server(rest, text, len)) {
			assert(servers->count < SERVERS_MAX);
			snprintf(servers->list[servers->count++], SERVER_SIZE, "%.*s", (int)len, text);
		}
		text = rest;
	}
}

char *
resolve_replace_moved(const char *servers, const char *found, const char *current)
{
	struct servers result = { 0 }, added = { 0 };
	int used = 0;

	if (!contains_server(servers, current, strlen(current)))
		return NULL;
	split_servers(&result, servers, "");
	split_servers(&added, found, servers);
	for (int i = 0; i < result.count && used < added.count; i++) {
		char *address = result.list[i];

		if (strcmp(address, current) != 0 && !contains_server(found, address, strlen(address)))
			memcpy(address, added.list[used++], SERVER_SIZE);
	}
	if (used == 0)
		return NULL;
	/* One more address fits in place of the duplicate that makes the count odd. */
	if (used < added.count && result.count % 2 == 0 && result.count < SERVERS_MAX)
		memcpy(result.list[result.count++], added.list[used], SERVER_SIZE);
	return join_servers(&result);
}

char *
resolve_merge_names(const char *names, const char *old_names, const char *servers)
{
	char *merged = xmalloc(strlen(names) + strlen(old_names) + 1);
	char *end = stpcpy(merged, names);

	for (const char *line = old_names; *line; line += strcspn(line, "\n") + 1) {
		char address[SERVER_SIZE];
		struct server_name name;

		snprintf(address, sizeof address, "%.*s", (int)strcspn(line, " "), line);
		if (contains_server(servers, address, strlen(address)) && !resolve_find_name(names, address, &name))
			end += sprintf(end, "%.*s\n", (int)strcspn(line, "\n"), line);
	}
	return merged;
}
