/* SPDX-License-Identifier: Apache-2.0 */
/*
 * four_letter.h: what each server of an ensemble tells without a session: the four-letter words, which an operator's
 * configuration may forbid (all but srvr, by default). For people and for diagnosis; nothing may depend on it.
 */
#pragma once

#include <stdbool.h>

#define FOUR_LETTER_REFUSED "connection refused"
#define FOUR_LETTER_CLOSED_AT_ONCE \
	"connections are taken and closed at once: maxClientCnxns reached for this host, or no quorum"
/* To who has had a session: then the server may also be behind what it has seen. */
#define FOUR_LETTER_CLOSED_AGAIN FOUR_LETTER_CLOSED_AT_ONCE ", or the servers have lost data that were there before"

enum four_letter_command {
	FOUR_LETTER_SRVR,
	FOUR_LETTER_CONF,
	FOUR_LETTER_MNTR,
	FOUR_LETTER_COUNT
};

enum four_letter_state {
	FOUR_LETTER_SILENT,   /* no answer: not reachable, or closed without one */
	FOUR_LETTER_DENIED,   /* not in the whitelist of the server */
	FOUR_LETTER_ANSWERED, /* text */
};

struct four_letter_server {
	char name[304];   /* "zk1:2181" as in hosts */
	const char *why;  /* static phrase: why it cannot be reached; NULL = it can */
	bool refused;     /* its host says so itself, or there is none of that name: waiting would not help */
	char address[64]; /* that answered */
	bool local;       /* that address belongs to this machine */
	int connect_ms;
	enum four_letter_state state[FOUR_LETTER_COUNT];
	char *text[FOUR_LETTER_COUNT]; /* NUL-terminated, at most 64 KiB of it; NULL unless FOUR_LETTER_ANSWERED */
	bool large_known, large_ok;    /* whether it takes requests of REQUEST_BYTES_MAX: jute.maxbuffer */
};

struct four_letter {
	struct four_letter_server *servers;
	int count;
};

/* Asks every server of "host[:port],...", all at once. Blocks for at most about timeout_ms, and as long as the
 * name servers let it. */
struct four_letter *four_letter_query(const char *hosts, int timeout_ms);
/* The same without a word: only whether each takes connections. */
struct four_letter *four_letter_probe(const char *hosts, int timeout_ms);
void four_letter_free(struct four_letter *words);
