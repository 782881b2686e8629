/* SPDX-License-Identifier: Apache-2.0 */
/*
 * four_letter.h: queries ZooKeeper servers with four-letter commands, which need no session. The server configuration
 * may disable them (by default all except srvr), so the results serve only for diagnosis.
 */
#pragma once

#include <stdbool.h>

#define FOUR_LETTER_REFUSED "connection refused"
#define FOUR_LETTER_CLOSED_AT_ONCE \
	"the server closes connections immediately: the port requires TLS (write tls:HOST:PORT), maxClientCnxns " \
	"reached for this host, or no quorum"
/* Variant for a client that has had a session: a server also rejects a client that has seen a newer zxid. */
#define FOUR_LETTER_CLOSED_ON_RECONNECT \
	"the server closes connections immediately: maxClientCnxns reached for this host, or no quorum, or the " \
	"ensemble has lost its data"
/* The equivalents for a TLS server. Only the tunnel knows why it closes a connection. */
#define FOUR_LETTER_NO_TUNNEL \
	"no TLS tunnel to this server is running: name it in the system's zkq.conf, and run systemctl " \
	"restart zkq-tunnel"
#define FOUR_LETTER_TUNNEL_CLOSED \
	"the TLS tunnel closes connections: the server is down or has no quorum, or a certificate was rejected; see " \
	"journalctl -u zkq-tunnel"
#define FOUR_LETTER_TUNNEL_TIMEOUT \
	"no reply through the TLS tunnel in time: the server may be overloaded, down or behind a firewall; see " \
	"journalctl -u zkq-tunnel"

enum four_letter_command {
	FOUR_LETTER_SRVR,
	FOUR_LETTER_CONF,
	FOUR_LETTER_MNTR,
	FOUR_LETTER_COUNT
};

enum four_letter_state {
	FOUR_LETTER_SILENT,   /* the server is unreachable, or closed the connection without a reply */
	FOUR_LETTER_DENIED,   /* the command is not in the server's whitelist */
	FOUR_LETTER_ANSWERED, /* the reply is in four_letter_server.text */
};

struct four_letter_server {
	char name[304];   /* as written in the host list, such as "zk1:2181" */
	const char *why;  /* static text explaining why the server is unreachable; NULL = reachable */
	bool refused;     /* the connection was refused or the host name is unknown, so waiting would not help */
	char address[64]; /* numeric address and port that accepted the connection */
	bool local;       /* the address belongs to this machine */
	int connect_ms;
	enum four_letter_state state[FOUR_LETTER_COUNT];
	char *text[FOUR_LETTER_COUNT]; /* NUL-terminated reply, at most 64 KiB; NULL unless FOUR_LETTER_ANSWERED */
	bool large_known, large_ok;    /* large_ok, valid if large_known: jute.maxbuffer allows REQUEST_BYTES_MAX */
};

struct four_letter {
	struct four_letter_server *servers;
	int count;
};

/*
 * Sends all commands to every server of "host[:port],..." in parallel. Blocks for about timeout_ms at most, plus the
 * time of the DNS lookups. The caller frees the result with four_letter_free().
 */
struct four_letter *four_letter_query(const char *hosts, int timeout_ms);
/* Like four_letter_query(), but sends only srvr. */
struct four_letter *four_letter_query_status(const char *hosts, int timeout_ms);
/* Like four_letter_query(), but only tests whether each server accepts connections. */
struct four_letter *four_letter_probe(const char *hosts, int timeout_ms);
void four_letter_free(struct four_letter *words);
