/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connect.c: parses ZooKeeper connect strings.
 */
#include "codec/connect.h"

#include <arpa/inet.h>
#include <nettle/sha2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/path.h"
#include "core/util/digest.h"

#define HOST_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"

bool
host_is_literal(const char *host)
{
	char plain[HOST_SIZE];
	unsigned char address[sizeof(struct in6_addr)];
	size_t len = strcspn(host, "%");

	if (inet_pton(AF_INET, host, address) == 1)
		return true;
	if (len >= sizeof plain)
		return false;
	memcpy(plain, host, len);
	plain[len] = '\0';
	const char *zone = host[len] ? host + len + 1 : NULL;
	return inet_pton(AF_INET6, plain, address) == 1 &&
	    (!zone || (*zone && strlen(zone) <= 32 && zone[strspn(zone, HOST_LETTERS)] == '\0'));
}

static bool
host_ok(const char *host)
{
	size_t len = strlen(host);

	return (len >= 1 && len <= 253 && strspn(host, HOST_LETTERS) == len) || host_is_literal(host);
}

/* Parses a port number from 1 to 65535 without leading zeros. Returns false if text is anything else. */
static bool
parse_port(const char *text, int *port)
{
	size_t len = strlen(text);

	if (len < 1 || len > 5 || strspn(text, "0123456789") != len || text[0] == '0')
		return false;
	*port = atoi(text);
	return *port <= 65535;
}

/* Reads "[::1]" or "[::1]:2181" and leaves only the host in buffer, without brackets. */
static bool
parse_bracketed_host(char *buffer, int *port)
{
	char *end = strchr(buffer, ']');

	if (!end)
		return false;
	*end = '\0';
	if ((end[1] && end[1] != ':') || (end[1] == ':' && !parse_port(end + 2, port)))
		return false;
	memmove(buffer, buffer + 1, (size_t)(end - buffer));
	return strchr(buffer, ':') && host_is_literal(buffer);
}

static bool
parse_plain_host(char *buffer, int *port)
{
	char *colon = strrchr(buffer, ':');

	if (!colon)
		return host_ok(buffer);
	*colon = '\0';
	if (host_ok(buffer) && parse_port(colon + 1, port))
		return true;
	*colon = ':';
	*port = PORT_DEFAULT;
	return host_is_literal(buffer);
}

bool
server_name_parse(const char *text, size_t len, struct server_name *name)
{
	char buffer[HOST_SIZE + sizeof "[]:65535"];
	const size_t prefix_len = strlen(TLS_PREFIX);

	/* "tls:2181" is a host named tls. TLS has no default port. */
	name->tls = len > prefix_len && !memcmp(text, TLS_PREFIX, prefix_len) &&
	    memchr(text + prefix_len, ':', len - prefix_len);
	if (name->tls) {
		text += prefix_len;
		len -= prefix_len;
	}
	name->port = PORT_DEFAULT;
	if (len < 1 || len >= sizeof buffer || memchr(text, '\0', len))
		return false;
	memcpy(buffer, text, len);
	buffer[len] = '\0';
	if (!(buffer[0] == '[' ? parse_bracketed_host(buffer, &name->port) : parse_plain_host(buffer, &name->port)) ||
	    strlen(buffer) >= HOST_SIZE)
		return false;
	strcpy(name->host, buffer);
	name->literal = host_is_literal(name->host);
	return true;
}

void
server_name_use_tunnel(struct server_name *name)
{
	char text[HOST_SIZE + sizeof ":65535"];
	uint8_t digest[SHA256_DIGEST_SIZE];
	struct sha256_ctx hash;

	if (!name->tls)
		return;
	snprintf(text, sizeof text, "%s:%d", name->host, name->port);
	sha256_init(&hash);
	sha256_update(&hash, strlen(text), (const uint8_t *)text);
	WRITE_DIGEST(sha256_digest, &hash, sizeof digest, digest);
	snprintf(name->host, sizeof name->host, "127.%d.%d.%d", digest[0], digest[1], digest[2]);
	name->port = TUNNEL_PORT;
	name->literal = true;
}

bool
hosts_use_tls(const char *hosts)
{
	struct server_name first;

	return server_name_parse(hosts, strcspn(hosts, ",/"), &first) && first.tls;
}

bool
connect_string_split(const char *connect, const char *root, char *hosts, size_t hosts_size, char *whole_root,
    size_t root_size)
{
	size_t len = strcspn(connect, "/"), used = 0;
	const char *chroot = strcmp(connect + len, "/") == 0 ? "" : connect + len;

	/* Reject a comma in the chroot: the user has written a chroot after each server instead of once at the end. */
	if ((*chroot && (!root_ok(chroot) || strchr(chroot, ','))) || !root_ok(root))
		return false;
	for (const char *at = connect, *end = connect + len;; at++) {
		struct server_name name;
		size_t entry = strcspn(at, ",/");

		/* In a mixed list, a forgotten prefix would send the access keys unencrypted. */
		if (!server_name_parse(at, entry, &name) || name.tls != hosts_use_tls(connect))
			return false;
		int more = snprintf(hosts + used, hosts_size - used, "%s%s%s:%d", used ? "," : "",
		    name.tls ? TLS_PREFIX : "", name.host, name.port);
		if (more < 0 || (size_t)more >= hosts_size - used)
			return false;
		used += (size_t)more;
		at += entry;
		if (at == end)
			break;
	}
	int root_len = snprintf(whole_root, root_size, "%s%s", chroot, root);
	return root_len > 0 && (size_t)root_len < root_size && root_ok(whole_root);
}
