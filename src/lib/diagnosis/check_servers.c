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
#include "lib/methods/admin/known_bugs.h"
#include "zk/zk.h"

#define CLOCK_OFF_MS 1000  /* more than a slow network explains */
#define WORKER_OFF_MS 2000 /* larger, as it also takes time to write a report */
#define SLOW_MS 20         /* average latency: every step of a task takes a few of these */
#define VERY_SLOW_MS 200
#define BUSY 100 /* requests waiting in a server */
/* With purging, even a flood of tasks leaves only about 6 GB. */
#define LOGS_LARGE (INT64_C(10) << 30)
#define DATA_LARGE (1LL << 30) /* servers hold all of it on their heap, and send it to each other */
#define CONNECTIONS_FEW 200    /* a user can easily have this many commands waiting on one host */
#define CONNECTIONS_ENOUGH 300
#define SESSION_SHORT_MS 4000
#define SESSION_LONGEST_MS (10 * 60 * 1000) /* the daemons accept no longer session-timeout */

#define SERVER(server) TEXT("server", (server)->name)
#define TIMEOUTS(facts) \
	SECONDS("granted_seconds", (facts)->granted_ms), SECONDS("requested_seconds", (facts)->requested_ms)
#define DIRECTION(offset_ms) TEXT("direction", (offset_ms) > 0 ? "ahead of" : "behind")
#define NAME_ALL_SERVERS "list all servers in --zk (ZKQ_ZK, zkq.conf)"
/* A whole line would replace the commands that other programs need, such as ruok. */
#define TO_WHITELIST " to 4lw.commands.whitelist in zoo.cfg, and keep the commands that are listed there"
#define SET_TIMEOUT "set session-timeout = {session_timeout} for the dispatchers and workers"
#define REPLACED_LATER "; a lost machine is then replaced later"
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
		    "reachable, but its four-letter command srvr is disabled", "add srvr" TO_WHITELIST,
		    .values = { SERVER(server) });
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
		REPORT(checker, LEVEL_OK, "EnsembleOk", "ensemble", "{servers} servers listed, {reachable} reachable",
		    .values = { NUMBER("servers", facts->server_count), NUMBER("reachable", count_reachable(facts)) });
}

static void
check_known_bugs(const struct checker *checker, const struct fact_server *server)
{
	const struct known_bug *bug = NULL;

	while ((bug = known_bugs_find(server->version, bug)))
		REPORT(checker, bug->kind == BUG_UNSUPPORTED ? LEVEL_ERROR : LEVEL_WARNING, "ServerOutdated",
		    "{server}", "{version} {problem}",
		    bug->kind == BUG_NEW_ACL ? "upgrade it to {upgrade}; " NEW_ACL_RECOVERY : "upgrade it to {upgrade}",
		    .values = { SERVER(server), TEXT("version", version_of(checker, server)),
			TEXT("problem", bug->problem), TEXT("upgrade", bug->upgrade) });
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
			    "give the daemons a session-timeout of four times the period for which a partitioned "
			    "server keeps serving" REPLACED_LATER,
			    .values = { SERVER(server) });
		if (first && memcmp(first->version, server->version, sizeof first->version) != 0)
			REPORT(checker, LEVEL_NOTE, "ServerVersionsDiffer", "{server}",
			    "runs a different version than {other}",
			    "fine while upgrading; afterwards, use one version",
			    .values = { SERVER(server), TEXT("other", first->name) });
		if (!first)
			first = server;
		check_known_bugs(checker, server);
	}
}

struct server_count {
	const struct fact_server *first;
	int count;
};

/* Counts the server if it has refused a command, or has answered only srvr. */
static void
count_missing(struct server_count *missing, const struct fact_server *server, enum word_fact word)
{
	if (word == ANSWERED || (word == NOT_ANSWERED && server->srvr != ANSWERED))
		return;
	if (missing->count++ == 0)
		missing->first = server;
}

void
check_four_letter(const struct checker *checker)
{
	struct server_count conf = { 0 }, mntr = { 0 };

	for (int i = 0; i < checker->facts->server_count; i++) {
		const struct fact_server *server = &checker->facts->servers[i];

		count_missing(&conf, server, server->conf);
		count_missing(&mntr, server, server->mntr);
	}

	if (conf.first)
		REPORT(checker, LEVEL_NOTE, "ServerDetailsDenied", "{server}< and {others} more>",
		    "without the command conf, the size of the logs and maxClientCnxns are unchecked",
		    "purging must be on (autopurge.purgeInterval), which no server reports; to check the rest, add "
		    "{commands}" TO_WHITELIST,
		    .values = { SERVER(conf.first), NUMBER("others", conf.count - 1),
			TEXT("commands", mntr.first ? "conf and mntr" : "conf") });
	else if (mntr.first)
		REPORT(checker, LEVEL_NOTE, "ServerCountersDenied", "{server}< and {others} more>",
		    "without the command mntr, slow disks, file descriptors and the size of the data are unchecked",
		    "add mntr" TO_WHITELIST, .values = { SERVER(mntr.first), NUMBER("others", mntr.count - 1) });
}

/* Returns the value "session_timeout", in the syntax of zkq.conf. */
static struct finding_value
format_timeout(const struct checker *checker, long long ms)
{
	const char *text =
	    ms % 1000 ? arena_printf(checker->arena, "%lldms", ms) : arena_printf(checker->arena, "%llds", ms / 1000);

	return (struct finding_value)TEXT("session_timeout", text);
}

/* Returns the longest time for which a partitioned server can keep serving, or 0 if no server has reported it. */
static int64_t
find_stale_ms(const struct facts *facts)
{
	int64_t stale_ms = 0;

	for (int i = 0; i < facts->server_count; i++) {
		const struct fact_server *server = &facts->servers[i];

		if (server->tick_ms > 0)
			stale_ms = MAX(stale_ms, MIN(server->sync_limit, INT32_MAX) * MIN(server->tick_ms, INT32_MAX));
	}
	return stale_ms;
}

/* Returns the longest session timeout that a daemon can get from every server. */
static int64_t
find_longest_timeout_ms(const struct facts *facts)
{
	int64_t longest_ms = facts->granted_ms < facts->requested_ms ? facts->granted_ms : SESSION_LONGEST_MS;

	for (int i = 0; i < facts->server_count; i++)
		if (facts->servers[i].max_session_ms > 0)
			longest_ms = MIN(longest_ms, facts->servers[i].max_session_ms);
	return longest_ms;
}

static void
check_session_timeout(const struct checker *checker)
{
	const struct facts *facts = checker->facts;

	if (facts->granted_ms < facts->requested_ms)
		REPORT(checker, LEVEL_WARNING, "SessionTimeoutLowered", "session timeout",
		    "{granted_seconds} granted instead of {requested_seconds}",
		    "the daemons get at most session-timeout = {session_timeout}, so keep their machines from stalling "
		    "for that long",
		    .values = { TIMEOUTS(facts), format_timeout(checker, facts->granted_ms) });
	else if (facts->granted_ms < SESSION_SHORT_MS)
		REPORT(checker, LEVEL_WARNING, "SessionTimeoutShort", "session timeout",
		    "{granted_seconds}: a daemon that stalls for this long loses its session", "request 10s",
		    .values = { TIMEOUTS(facts) });
	else if (facts->granted_ms == facts->requested_ms)
		REPORT(checker, LEVEL_OK, "SessionOk", "session timeout",
		    "{granted_seconds} as requested<, with {server}>",
		    .values = { TIMEOUTS(facts), TEXT("server", facts->server) });
}

/*
 * Names the session timeout that fits the ensemble: a partitioned server should stop serving within a quarter of it.
 * The advice never changes the timing of the servers, because their other clients depend on it. It is only a note,
 * because the daemons do not publish their own timeouts, and may have this one already.
 */
static void
propose_session_timeout(const struct checker *checker)
{
	const struct facts *facts = checker->facts;
	const int64_t stale_ms = find_stale_ms(facts);
	const int64_t fitting_ms = MIN(4 * MIN(stale_ms, SESSION_LONGEST_MS), find_longest_timeout_ms(facts));

	if (stale_ms > facts->granted_ms / 4)
		REPORT(checker, LEVEL_NOTE, "SyncLimitHigh", "session timeout",
		    "a partitioned server can serve stale data for up to {stale_seconds}, which is more than a "
		    "quarter of {granted_seconds}",
		    fitting_ms > facts->requested_ms ? "unless you have done so, " SET_TIMEOUT REPLACED_LATER
						     : "the servers grant at most session-timeout = {session_timeout}",
		    .values = { SECONDS("stale_seconds", stale_ms), format_timeout(checker, fitting_ms),
			SECONDS("granted_seconds", facts->granted_ms) });
	else if (facts->granted_ms > facts->requested_ms)
		REPORT(checker, LEVEL_NOTE, "SessionTimeoutRaised", "session timeout",
		    "{granted_seconds} granted instead of {requested_seconds}",
		    "session-timeout = {session_timeout} fits these servers, and the daemons get it by "
		    "themselves" REPLACED_LATER,
		    .values = { TIMEOUTS(facts), format_timeout(checker, facts->granted_ms) });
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
		propose_session_timeout(checker);
	}
}

void
check_connections(const struct checker *checker)
{
	const struct fact_server *strictest = NULL;
	bool known = false;

	for (int i = 0; i < checker->facts->server_count; i++) {
		const struct fact_server *server = &checker->facts->servers[i];

		known |= server->max_connections != UNKNOWN;
		if (server->max_connections > 0 && (!strictest || server->max_connections < strictest->max_connections))
			strictest = server;
	}

	if (strictest && strictest->max_connections < CONNECTIONS_FEW)
		REPORT(checker, LEVEL_WARNING, "MaxConnectionsLow", "maxClientCnxns",
		    "{server} allows {max} {max|connection|connections} from one address; each waiting zkq command "
		    "takes one, so they can lock out the other clients of their host",
		    "in zoo.cfg: maxClientCnxns={suggested}",
		    .values = { SERVER(strictest), NUMBER("max", strictest->max_connections),
			NUMBER("suggested", CONNECTIONS_ENOUGH) });
	else if (known)
		REPORT(checker, LEVEL_OK, "MaxConnectionsOk", "maxClientCnxns", strictest ? "{max}" : "0: no limit",
		    .values = { NUMBER("max", strictest ? strictest->max_connections : 0) });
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
		    "set autopurge.purgeInterval and snapSizeLimitInKb in its zoo.cfg; see zkq-ensemble(7)",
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
