/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connect.h: parses the server names in a ZooKeeper connect string. path.h declares connect_string_split().
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define HOST_SIZE 256 /* a DNS name has at most 253 characters */
#define PORT_DEFAULT 2181
#define TLS_PREFIX "tls:"
/* A privileged port, so that no task can listen there and receive the access keys while the tunnel is down. */
#define TUNNEL_PORT 281

struct server_name {
	char host[HOST_SIZE]; /* without brackets */
	int port;
	bool literal; /* host is a numeric IPv4 or IPv6 address, not a name */
	bool tls;     /* the server is reached through zkq-tunnel */
};

/*
 * Parses len bytes of the form "host[:port]" or "tls:host:port". Returns false on a syntax error. An IPv6 address may
 * be written with or without brackets. Without them, the last number is the port, unless the address is incomplete
 * without it.
 */
bool server_name_parse(const char *text, size_t len, struct server_name *name);
/*
 * Replaces the host and port of a TLS server by the loopback address at which zkq-tunnel forwards to it. Leaves other
 * servers unchanged. The address is a hash of "host:port", so a client can never reach a server that it did not name.
 */
void server_name_use_tunnel(struct server_name *name);
/* Returns true if the servers use TLS. connect_string_split() ensures that either all or none do. */
bool hosts_use_tls(const char *hosts);
/* Returns true if host is a numeric IPv4 or IPv6 address. An IPv6 address may have a %zone suffix. */
bool host_is_literal(const char *host);
