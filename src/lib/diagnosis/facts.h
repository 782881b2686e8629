/* SPDX-License-Identifier: Apache-2.0 */
/*
 * facts.h: what cluster.doctor knows about a cluster. doctor.c and znodes.c gather the facts, and check_*.c evaluate
 * them. A number that could not be determined is UNKNOWN, and a string or a JSON array is NULL.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/members.h"
#include "core/model/record.h"
#include "core/util/arena.h"
#include "zk/trust.h"

#define UNKNOWN (-1)
#define EVERYBODY "everybody" /* the submitters of an open queue */
/* the most ready tasks that are watched to detect a stalled leader; a working one starts one of them at once */
#define STALLED_MAX 100
#define CHILDREN_MANY 10000 /* listing this many children takes half of the 1 MB that zkCli and Java clients accept */

/* How a server responded to a four-letter word, which is a ZooKeeper admin command such as "srvr". */
enum word_fact {
	NOT_ANSWERED,
	NOT_ALLOWED,
	ANSWERED
};

struct fact_server {
	const char *name, *address;
	const char *why; /* why it cannot be reached, or NULL */
	int64_t connect_ms;
	enum word_fact srvr, conf, mntr;
	bool idle;        /* up, but not serving requests */
	int version[3];   /* version[0] may be UNKNOWN */
	bool keeper;      /* ClickHouse Keeper; version is that of ClickHouse */
	const char *mode; /* "leader", "follower", "observer", "standalone" */
	double latency_avg_ms;
	int64_t outstanding;
	int64_t tick_ms, sync_limit, max_connections;          /* from conf */
	int64_t max_session_ms;                                /* likewise */
	int64_t disk_bytes;                                    /* of transaction logs and snapshots; from conf */
	bool in_tmp;                                           /* the data is in /tmp, where a reboot removes it */
	int64_t data_bytes, slow_syncs, open_files, max_files; /* from mntr */
	bool large_known, large_ok;                            /* whether it accepts requests of 900 kB */
};

enum root_fact {
	ROOT_UNKNOWN,
	ROOT_ABSENT,
	ROOT_DENIED,
	ROOT_FOREIGN,
	ROOT_HALF,   /* an import has not finished */
	ROOT_PARTLY, /* the root is readable, but the path in facts.denied is not */
	ROOT_GOOD
};

struct fact_znodes {
	int count;
	const char *path; /* an example */
	const char *more; /* further paths, separated by commas; NULL = none */
};

struct facts {
	const char *hosts, *root, *version; /* the settings and the version of this program */
	const char *own_host;               /* the name of this machine */
	const char *key_advice;             /* how to get the right access key */
	bool dry_run;

	struct fact_server *servers;
	int server_count;
	int quorum_ports;           /* quorum and election ports in the ensemble's configuration; 0 = unknown */
	const char *quorum_reached; /* the ports that accept connections from here, "zk1:3888, ..."; NULL = none */
	bool on_server;             /* a server of the ensemble runs on this machine */

	bool connected;
	bool kerberos_failed;             /* the reason is in connect_error */
	const char *connect_error;        /* why there is no session */
	const char *server;               /* the server that the session is connected to */
	int64_t requested_ms, granted_ms; /* the requested and the negotiated session timeout */
	bool clock_known;
	int64_t clock_offset_ms, clock_error_ms; /* our clock minus the server's, and the margin of error */

	enum root_fact root_state;
	const char *denied;
	int format;
	const char *cluster;
	const char *key;            /* the fingerprint of the newest access key; NULL = the root names none */
	json_t *keys;               /* the newest access key of each name: name, key (its fingerprint) and rights */
	json_t *outdated_key_files; /* the sources of this client's access keys that have been replaced in the tree */
	int ignored_keys;           /* access keys that this client has not loaded, because it has too many */
	bool limited;               /* this client has no admin key */
	enum tree_trust trust;
	const char *server_without_acls; /* a server that has let a client without a key read a protected znode */
	const char *open_path;           /* the highest part of the tree that every client may change, or NULL */
	/* in a tree with access keys: znodes that a client without a key may have changed, or that we cannot read */
	struct fact_znodes untrusted;
	struct fact_znodes exposed; /* in such a tree: other znodes that a client without the right key can read */
	/* in a tree with access keys: schedules that a client without a key can change, but has not */
	struct fact_znodes open_schedules;
	int64_t unchecked_acls;     /* znodes whose ACLs were not read because of the size of the tree; a lower bound */
	struct fact_znodes foreign; /* znodes whose names do not belong in the tree */

	struct rec_budget budget;

	int stalled;            /* tasks that could start, but that the leader does not assign */
	int64_t stalled_ms;     /* how long they were watched */
	const char *stalled_id; /* an example */

	/* The items of dispatcher.list, with "candidate_seconds". */
	json_t *dispatchers;
	/* The items of worker.list, with "output_error" if the handshake with the address in "log" has failed. */
	json_t *workers;
	/* From store_read_instances(), with "output_error" likewise for "address". */
	json_t *stores;
	/* The items of queue.list, with "submitters" and "inbox_age_seconds". */
	json_t *queues;
	/* The items of schedule.list, with "other_rules" if this machine has other rules for the time zone. */
	json_t *schedules;
	json_t *problems;       /* as in struct diagnosis */
	json_t *violations;     /* the findings of admin.fsck about the structure */
	json_t *permissions;    /* "path", "action" and "result": "allowed", "denied", "missing" or "quota" */
	json_t *clocks;         /* "worker" and "offset_seconds", its clock minus the server's */
	json_t *quotas;         /* hard ZooKeeper quotas: "path", and the data "limits" and "stats"; NULL = unknown */
	const char *quota_open; /* a znode that defines such a quota and that every client may change, or NULL */
	json_t *parents;        /* "path" and "children" of znodes with more than CHILDREN_MANY */
};

/* Parse the responses to four-letter words. */
void facts_read_srvr(struct fact_server *server, const char *text, struct arena *arena);
void facts_read_conf(struct fact_server *server, const char *text);
void facts_read_mntr(struct fact_server *server, const char *text);
/*
 * Extracts the quorum and election ports from the data of /zookeeper/config, as "host:port,...". The result is in the
 * arena; it is "" for a standalone server.
 */
const char *facts_read_quorum_ports(const char *config, struct arena *arena);
/* Frees the JSON arrays. */
void facts_free(struct facts *facts);
