/* SPDX-License-Identifier: Apache-2.0 */
/*
 * check_servers.c: the findings about the ZooKeeper servers, the session and clocks.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/model/limits.h"
#include "lib/diagnosis/finding.h"
#include "zk/zk.h"

#define CLOCK_OFF_MS 1000  /* more than a slow network explains */
#define WORKER_OFF_MS 2000 /* larger, as it also takes time to write a report */
#define SLOW_MS 20         /* average latency: every step of a task takes a few of these */
#define VERY_SLOW_MS 200
#define BUSY 100 /* requests waiting in a server */
/* With purging, even a flood of tasks leaves only about 6 GB. */
#define LOGS_LARGE (INT64_C(10) << 30)
#define DATA_LARGE (1LL << 30) /* servers hold all of it on their heap, and send it to each other */
#define SPARE_CONNECTIONS 10   /* for the commands of users on a host */
#define SESSION_SHORT_MS 4000

#define SERVER(server) TEXT("server", (server)->name)
#define TIMEOUTS(facts) \
	SECONDS("granted_seconds", (facts)->granted_ms), SECONDS("requested_seconds", (facts)->requested_ms)
#define DIRECTION(offset_ms) TEXT("direction", (offset_ms) > 0 ? "ahead of" : "behind")
#define NAME_ALL_SERVERS "list all servers in --zk (ZKQ_ZK, zkq.conf)"
#define SEPARATE_DISK "give its transaction log (dataLogDir) a disk of its own"

static int
count_reachable(const struct facts *facts)
{
	int count = 0;

	for (int i = 0; i < facts->server_count; i++)
		count += !facts->servers[i].why;
	return count;
}

static bool
mode_is(const struct fact_server *server, const char *mode)
{
	return server->mode && strcmp(server->mode, mode) == 0;
}

static const char *
version_of(const struct checker *checker, const struct fact_server *server)
{
	return arena_printf(checker->arena, "%d.%d.%d", server->version[0], server->version[1], server->version[2]);
}

static void
check_server(const struct checker *checker, const struct fact_server *server)
{
	if (server->why)
		REPORT(checker, count_reachable(checker->facts) ? LEVEL_WARNING : LEVEL_ERROR, "ServerUnreachable",
		    "{server}", "{error}",
		    "start it, or correct --zk (ZKQ_ZK, zkq.conf); the ensemble works while more than half of its "
		    "servers do",
		    .values = { SERVER(server), TEXT("error", server->why) });
	else if (server->idle)
		REPORT(checker, LEVEL_WARNING, "ServerNotServing", "{server}", "running, but not serving requests",
		    "see its log: it is not part of a quorum", .values = { SERVER(server) });
	else if (server->srvr == NOT_ALLOWED)
		REPORT(checker, LEVEL_NOTE, "ServerStatusDenied", "{server}",
		    "reachable, but its four-letter command srvr is disabled",
		    "in its zoo.cfg: 4lw.commands.whitelist=srvr,conf,mntr", .values = { SERVER(server) });
	else if (server->srvr == NOT_ANSWERED)
		REPORT(checker, LEVEL_WARNING, "ServerSilent", "{server}", "accepts connections, but does not answer",
		    "see its log: it may be hung, overloaded or in a long garbage collection; or this port belongs "
		    "to TLS (write tls:HOST:PORT; see TLS in zkq-install(7)) or to another service",
		    .values = { SERVER(server) });
	else
		REPORT(checker, LEVEL_OK, "ServerOk", "{server}",
		    "<{mode}, ><{product} >{version}, connected in {connect_ms} ms",
		    .values = { SERVER(server), TEXT("mode", server->mode),
			TEXT("product", server->keeper ? "ClickHouse Keeper" : NULL),
			TEXT("version", version_of(checker, server)), NUMBER("connect_ms", server->connect_ms) });
}

void
check_servers(const struct checker *checker)
{
	for (int i = 0; i < checker->facts->server_count; i++)
		check_server(checker, &checker->facts->servers[i]);
}

void
check_ensemble(const struct checker *checker)
{
	const struct facts *facts = checker->facts;
	int leaders = 0;
	int standalone = 0;
	int known = 0;

	for (int i = 0; i < facts->server_count; i++) {
		known += facts->servers[i].mode != NULL;
		leaders += mode_is(&facts->servers[i], "leader");
		standalone += mode_is(&facts->servers[i], "standalone");
	}

	if (leaders > 1 || (standalone && known > 1))
		REPORT(checker, LEVEL_ERROR, "SeveralEnsembles", "ensemble",
		    "these servers are not one ensemble: {leaders} are leaders, {standalone} are standalone",
		    "list only the servers of one ensemble in --zk (ZKQ_ZK, zkq.conf)",
		    .values = { NUMBER("leaders", leaders), NUMBER("standalone", standalone) });
	else if (standalone)
		REPORT(checker, LEVEL_NOTE, "Standalone", "ensemble",
		    "a single server: the cluster stops while it is down",
		    "run three servers to survive the loss of one");
	else if (known == facts->server_count && known && !leaders)
		REPORT(checker, LEVEL_NOTE, "EnsembleLeaderNotListed", "ensemble",
		    "the ZooKeeper leader is not among the listed servers", NAME_ALL_SERVERS);
	else if (facts->server_count == 1)
		REPORT(checker, LEVEL_NOTE, "OneServerListed", "ensemble",
		    "only one server is listed: clients lose their sessions when it stops", NAME_ALL_SERVERS);
	else if (known)
		REPORT(checker, LEVEL_OK, "EnsembleOk", "ensemble", "{servers} servers, {reachable} reachable",
		    .values = { NUMBER("servers", facts->server_count), NUMBER("reachable", count_reachable(facts)) });
}

static const struct known_bug {
	int from[3], below[3]; /* the affected versions */
	enum level level;
	const char *problem, *upgrade;
} known_bugs[] = {
	{ { 0, 0, 0 }, { 3, 5, 0 }, LEVEL_ERROR, "too old: zkq needs 3.5", "3.8.5 or 3.9.4" },
	{ { 3, 5, 0 }, { 3, 6, 0 }, LEVEL_WARNING, "no longer maintained", "3.8.5 or 3.9.4" },
	{ { 3, 6, 0 }, { 3, 8, 5 }, LEVEL_WARNING, "can lose committed writes when a server rejoins (ZOOKEEPER-4785)",
	    "3.8.5 or 3.9.4" },
	{ { 3, 9, 0 }, { 3, 9, 2 }, LEVEL_WARNING, "can lose committed writes when a server rejoins (ZOOKEEPER-4785)",
	    "3.9.4" },
	{ { 3, 9, 3 }, { 3, 9, 4 }, LEVEL_WARNING, "can lose data (ZOOKEEPER-4925)", "3.9.4" },
};

static int
compare_versions(const int a[3], const int b[3])
{
	for (int i = 0; i < 3; i++)
		if (a[i] != b[i])
			return a[i] < b[i] ? -1 : 1;
	return 0;
}

static void
check_known_bugs(const struct checker *checker, const struct fact_server *server)
{
	for (size_t i = 0; i < sizeof known_bugs / sizeof *known_bugs; i++) {
		const struct known_bug *bug = &known_bugs[i];

		if (compare_versions(server->version, bug->from) >= 0 &&
		    compare_versions(server->version, bug->below) < 0)
			REPORT(checker, bug->level, "ServerOutdated", "{server}", "{version} {problem}",
			    "upgrade it to {upgrade}",
			    .values = { SERVER(server), TEXT("version", version_of(checker, server)),
				TEXT("problem", bug->problem), TEXT("upgrade", bug->upgrade) });
	}
}

void
check_versions(const struct checker *checker)
{
	const struct fact_server *first = NULL;

	for (int i = 0; i < checker->facts->server_count; i++) {
		const struct fact_server *server = &checker->facts->servers[i];

		if (server->version[0] == UNKNOWN)
			continue;
		if (server->keeper && !(first && first->keeper))
			REPORT(checker, LEVEL_NOTE, "ClickHouseKeeper", "{server}",
			    "ClickHouse Keeper: it does not report its syncLimit and tickTime",
			    "check in its configuration that a partitioned server stops serving within a quarter of "
			    "the session timeout",
			    .values = { SERVER(server) });
		if (first && compare_versions(first->version, server->version) != 0)
			REPORT(checker, LEVEL_NOTE, "ServerVersionsDiffer", "{server}",
			    "runs a different version than {other}",
			    "fine while upgrading; afterwards, use one version",
			    .values = { SERVER(server), TEXT("other", first->name) });
		if (!first)
			first = server;
		check_known_bugs(checker, server);
	}
}

void
check_four_letter(const struct checker *checker)
{
	const struct fact_server *first = NULL;
	int count = 0;

	for (int i = 0; i < checker->facts->server_count; i++) {
		const struct fact_server *server = &checker->facts->servers[i];
		const bool has_status = !server->why && server->srvr == ANSWERED;
		const bool has_details = server->conf == ANSWERED && server->mntr == ANSWERED;

		if (!has_status || has_details)
			continue;
		if (!first)
			first = server;
		count++;
	}

	if (first)
		REPORT(checker, LEVEL_NOTE, "ServerDetailsDenied", "{server}< and {others} more>",
		    "configuration and counters are not available",
		    "to also check limits, disks and sizes, temporarily set in zoo.cfg: "
		    "4lw.commands.whitelist=srvr,conf,mntr",
		    .values = { SERVER(first), NUMBER("others", count - 1) });
}

/* Returns the first server that has reported its configuration, or NULL. */
static const struct fact_server *
first_with_conf(const struct facts *facts)
{
	for (int i = 0; i < facts->server_count; i++)
		if (facts->servers[i].tick_ms > 0)
			return &facts->servers[i];
	return NULL;
}

static void
check_session_timeout(const struct checker *checker)
{
	const struct facts *facts = checker->facts;

	if (facts->granted_ms < facts->requested_ms)
		REPORT(checker, LEVEL_WARNING, "SessionTimeoutLowered", "session timeout",
		    "{granted_seconds} granted instead of {requested_seconds}",
		    "in zoo.cfg: maxSessionTimeout={suggested_ms} (its default is 20 x tickTime)",
		    .values = { TIMEOUTS(facts), NUMBER("suggested_ms", facts->requested_ms * 4) });
	else if (facts->granted_ms > facts->requested_ms)
		REPORT(checker, LEVEL_WARNING, "SessionTimeoutRaised", "session timeout",
		    "{granted_seconds} granted instead of {requested_seconds}: lost daemons are detected later",
		    "in zoo.cfg: lower tickTime or minSessionTimeout", .values = { TIMEOUTS(facts) });
	else if (facts->granted_ms < SESSION_SHORT_MS)
		REPORT(checker, LEVEL_WARNING, "SessionTimeoutShort", "session timeout",
		    "{granted_seconds}: a daemon that stalls for this long loses its session", "request 10s",
		    .values = { TIMEOUTS(facts) });
	else
		REPORT(checker, LEVEL_OK, "SessionOk", "session timeout",
		    "{granted_seconds} as requested<, with {server}>",
		    .values = { TIMEOUTS(facts), TEXT("server", facts->server) });
}

/* A partitioned server should stop serving within a quarter of the session timeout. */
static void
check_sync_limit(const struct checker *checker)
{
	const struct facts *facts = checker->facts;
	const struct fact_server *conf = first_with_conf(facts);

	if (!conf || conf->sync_limit * conf->tick_ms <= facts->granted_ms / 4)
		return;
	const int64_t suggested = facts->granted_ms / 4 / conf->tick_ms;
	REPORT(checker, LEVEL_NOTE, "SyncLimitHigh", "syncLimit",
	    "{sync_limit} x {tick_ms} ms: a partitioned server can serve stale data for up to {stale_seconds}",
	    "in zoo.cfg: syncLimit={suggested}, or raise the session timeout of the daemons",
	    .values = { NUMBER("sync_limit", conf->sync_limit), NUMBER("tick_ms", conf->tick_ms),
		SECONDS("stale_seconds", conf->sync_limit * conf->tick_ms), NUMBER("suggested", MAX(suggested, 1)) });
}

void
check_session(const struct checker *checker)
{
	const struct facts *facts = checker->facts;

	if (facts->trust == TREE_NEEDS_SASL) {
		REPORT(checker, LEVEL_ERROR, "SaslRequired", "session", "none: " ZK_SASL_MESSAGE,
		    "see KERBEROS in zkq-install(7)");
	} else if (facts->kerberos_failed) {
		REPORT(checker, LEVEL_ERROR, "KerberosFailed", "session", "none: {error}",
		    "see KERBEROS in zkq-install(7)", .values = { TEXT("error", facts->connect_error) });
	} else if (!facts->connected) {
		REPORT(checker, LEVEL_ERROR, "NoSession", "session", "none: {error}",
		    "check the servers above: more than half of them must be running",
		    .values = { TEXT("error", facts->connect_error) });
	} else {
		check_session_timeout(checker);
		check_sync_limit(checker);
	}
}

static void
count_by_host(json_t *counts, const json_t *daemons)
{
	EACH_ITEM (daemon, daemons)
		if (get_string(daemon, "host"))
			add_int(counts, get_string(daemon, "host"), 1);
}

/* Returns the largest number of dispatchers and workers on one host. */
static int64_t
count_most_daemons(const struct facts *facts)
{
	json_auto_t *counts = json_object();
	const char *host;
	const json_t *count;
	int64_t most = 0;

	count_by_host(counts, facts->dispatchers);
	count_by_host(counts, facts->workers);
	json_object_foreach (counts, host, count)
		most = MAX(most, json_integer_value(count));
	return most;
}

void
check_connections(const struct checker *checker)
{
	const struct facts *facts = checker->facts;
	const struct fact_server *conf = first_with_conf(facts);
	const int64_t daemons = count_most_daemons(facts);

	if (!conf || conf->max_connections == UNKNOWN)
		return;
	if (conf->max_connections > 0 && conf->max_connections < daemons + SPARE_CONNECTIONS)
		REPORT(checker, LEVEL_WARNING, "MaxConnectionsLow", "maxClientCnxns",
		    "{max} connections from one address are allowed; one host has {daemons} daemons",
		    "in zoo.cfg: maxClientCnxns=0, or at least {suggested}",
		    .values = { NUMBER("max", conf->max_connections), NUMBER("daemons", daemons),
			NUMBER("suggested", daemons + 5 * SPARE_CONNECTIONS) });
	else
		REPORT(checker, LEVEL_OK, "MaxConnectionsOk", "maxClientCnxns",
		    conf->max_connections ? "{max}" : "0: no limit",
		    .values = { NUMBER("max", conf->max_connections) });
}

void
check_requests(const struct checker *checker)
{
	int accepting = 0;

	for (int i = 0; i < checker->facts->server_count; i++) {
		const struct fact_server *server = &checker->facts->servers[i];

		if (!server->large_known)
			continue;
		if (server->large_ok)
			accepting++;
		else
			REPORT(checker, LEVEL_ERROR, "MaxBufferLow", "{server}",
			    "refuses requests of {bytes} bytes: batches will break the connection",
			    "remove jute.maxbuffer and largeRequestMaxBytes from the server's options: "
			    "their defaults are enough",
			    .values = { SERVER(server), NUMBER("bytes", REQUEST_BYTES_MAX) });
	}

	if (accepting == checker->facts->server_count)
		REPORT(checker, LEVEL_OK, "MaxBufferOk", "jute.maxbuffer", "requests of {bytes} bytes are accepted",
		    .values = { NUMBER("bytes", REQUEST_BYTES_MAX) });
}

static void
check_server_load(const struct checker *checker, const struct fact_server *server)
{
	if (server->in_tmp)
		REPORT(checker, LEVEL_WARNING, "DataInTmp", "{server}",
		    "keeps its data in /tmp/zookeeper: a reboot removes the tree, with all tasks",
		    "stop the server, move /tmp/zookeeper/version-2 to /var/lib/zookeeper, set "
		    "dataDir=/var/lib/zookeeper in its zoo.cfg, write a number such as 1 to the file myid "
		    "next to zoo.cfg, and start the server",
		    .values = { SERVER(server) }, .setup = true);
	if (server->latency_avg_ms >= SLOW_MS)
		REPORT(checker, server->latency_avg_ms >= VERY_SLOW_MS ? LEVEL_WARNING : LEVEL_NOTE, "LatencyHigh",
		    "{server}", "average latency {latency_ms} ms",
		    SEPARATE_DISK "; look for long garbage collection pauses",
		    .values = { SERVER(server), NUMBER("latency_ms", MIN(server->latency_avg_ms, INT32_MAX)) });
	if (server->outstanding >= BUSY)
		REPORT(checker, LEVEL_WARNING, "RequestsOutstanding", "{server}", "{requests} outstanding requests",
		    "look for other clients that overload the server; above 1,000 requests, it throttles all clients",
		    .values = { SERVER(server), NUMBER("requests", server->outstanding) });
	if (server->slow_syncs > 0)
		REPORT(checker, LEVEL_WARNING, "SlowDisk", "{server}", "{count} disk writes took longer than a second",
		    SEPARATE_DISK, .values = { SERVER(server), NUMBER("count", server->slow_syncs) });
	if (server->data_bytes > DATA_LARGE)
		REPORT(checker, LEVEL_WARNING, "DataLarge", "{server}", "the tree has {megabytes} MB",
		    "delete data that is no longer needed, and check -Xmx of the server",
		    .values = { SERVER(server), NUMBER("megabytes", server->data_bytes >> 20) });
	if (server->disk_bytes > LOGS_LARGE)
		REPORT(checker, LEVEL_NOTE, "LogsLarge", "{server}",
		    "has {gigabytes} GB of transaction logs and snapshots, and stops if its disk becomes full",
		    "set autopurge.purgeInterval and snapSizeLimitInKb in its zoo.cfg; see zkq-install(7)",
		    .values = { SERVER(server), NUMBER("gigabytes", server->disk_bytes >> 30) });
	if (server->max_files > 0 && server->open_files * 10 > server->max_files * 8)
		REPORT(checker, LEVEL_WARNING, "FileDescriptorsLow", "{server}",
		    "{open} of {max} file descriptors are used",
		    "raise LimitNOFILE= in its systemd unit, or connect fewer clients",
		    .values = { SERVER(server), NUMBER("open", server->open_files), NUMBER("max", server->max_files) });
}

void
check_load(const struct checker *checker)
{
	for (int i = 0; i < checker->facts->server_count; i++)
		check_server_load(checker, &checker->facts->servers[i]);
}

void
check_clock(const struct checker *checker)
{
	const struct facts *facts = checker->facts;
	const int64_t least_ms = llabs(facts->clock_offset_ms) - facts->clock_error_ms;

	if (facts->clock_known && least_ms > CLOCK_OFF_MS)
		REPORT(checker, LEVEL_WARNING, "ClockSkew", "clock",
		    "the local clock is {skew_seconds} {direction} the server's",
		    "run an NTP service on both; displayed times are wrong, but no decision depends on them",
		    .values = { SECONDS("skew_seconds", least_ms), DIRECTION(facts->clock_offset_ms) });
	else if (facts->clock_known)
		REPORT(checker, LEVEL_OK, "ClockOk", "clock", "within {skew_seconds} of the server's",
		    .values = { SECONDS("skew_seconds", llabs(facts->clock_offset_ms) + facts->clock_error_ms) });
	EACH_ITEM (clock, facts->clocks) {
		const int64_t offset_ms = get_ms(clock, "offset_seconds", 0);

		if (llabs(offset_ms) > WORKER_OFF_MS)
			REPORT(checker, LEVEL_WARNING, "WorkerClockSkew", "clock of worker {worker}",
			    "{skew_seconds} {direction} the server's", "run an NTP service there", clock,
			    { SECONDS("skew_seconds", llabs(offset_ms)), DIRECTION(offset_ms) });
	}
}
