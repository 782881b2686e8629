/* SPDX-License-Identifier: Apache-2.0 */
/*
 * doctor.c: the method cluster.doctor. It gathers facts, first from the servers without a session and then from the
 * tree, and emits what checks.c finds in them.
 *
 * The doctor must work on a broken cluster. A missing session, tree or permission is therefore a fact and not an error,
 * and the checks that would need more are skipped.
 */
#include "config.h"

#include "lib/diagnosis/doctor.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/time/schedule.h"
#include "core/util/alloc.h"
#include "lib/diagnosis/finding.h"
#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/methods/admin/fsck.h"
#include "lib/methods/schedule/zones.h"
#include "lib/store_client/http.h"
#include "zk/four_letter.h"

#define WORDS_MS 4000     /* a server that has not answered by then will not answer */
#define QUORUM_MS 1000    /* a firewall usually drops the connection attempt without an answer */
#define PORT_MS 2000      /* for the handshake with a worker or a store */
#define PORTS_AT_ONCE 200 /* each takes a file descriptor */

/* ---- servers and ports ---- */

static enum word_fact
word_fact_of(enum four_letter_state state)
{
	if (state == FOUR_LETTER_ANSWERED)
		return ANSWERED;
	return state == FOUR_LETTER_DENIED ? NOT_ALLOWED : NOT_ANSWERED;
}

static void
parse_server(struct arena *arena, const struct four_letter_server *response, struct fact_server *server)
{
	*server = (struct fact_server){ .name = arena_string(arena, response->name),
		.address = arena_string(arena, response->address),
		.why = response->why,
		.connect_ms = response->connect_ms,
		.srvr = word_fact_of(response->state[FOUR_LETTER_SRVR]),
		.conf = word_fact_of(response->state[FOUR_LETTER_CONF]),
		.mntr = word_fact_of(response->state[FOUR_LETTER_MNTR]),
		.version = { UNKNOWN },
		.latency_avg_ms = UNKNOWN,
		.outstanding = UNKNOWN,
		.tick_ms = UNKNOWN,
		.sync_limit = UNKNOWN,
		.max_connections = UNKNOWN,
		.max_session_ms = UNKNOWN,
		.disk_bytes = UNKNOWN,
		.data_bytes = UNKNOWN,
		.slow_syncs = UNKNOWN,
		.open_files = UNKNOWN,
		.max_files = UNKNOWN,
		.large_known = response->large_known,
		.large_ok = response->large_ok };
	if (server->srvr == ANSWERED)
		facts_read_srvr(server, response->text[FOUR_LETTER_SRVR], arena);
	if (server->conf == ANSWERED)
		facts_read_conf(server, response->text[FOUR_LETTER_CONF]);
	if (server->mntr == ANSWERED)
		facts_read_mntr(server, response->text[FOUR_LETTER_MNTR]);
}

static void
query_servers(struct zkq_call *call, struct facts *facts)
{
	const int timeout_ms = (int)MIN(call->timeout_ms, WORDS_MS);
	struct four_letter *words = call_probe(call, four_letter_query, facts->hosts, timeout_ms);

	facts->server_count = words->count;
	facts->servers = arena_alloc(&call->arena, (size_t)words->count * sizeof *facts->servers);
	for (int i = 0; i < words->count; i++)
		parse_server(&call->arena, &words->servers[i], &facts->servers[i]);
	four_letter_free(words);
}

/* Tries to connect to the ports that the servers use among themselves. Sends nothing. */
static void
probe_quorum_ports(struct doctor *doctor)
{
	struct facts *facts = &doctor->facts;

	if (!doctor->quorum_ports || !*doctor->quorum_ports)
		return;
	struct four_letter *ports = call_probe(doctor->call, four_letter_probe, doctor->quorum_ports, QUORUM_MS);
	facts->quorum_ports = ports->count;
	for (int i = 0; i < ports->count; i++) {
		const struct four_letter_server *port = &ports->servers[i];
		const char *before = facts->quorum_reached;

		if (port->why)
			continue;
		facts->on_server |= port->local;
		if (before)
			facts->quorum_reached = arena_printf(&doctor->call->arena, "%s, %s", before, port->name);
		else
			facts->quorum_reached = arena_string(&doctor->call->arena, port->name);
	}

	four_letter_free(ports);
}

/* Returns whether the probe is still waiting for its server to prove that it has the announced key. */
static bool
is_probing(const struct http *probe)
{
	return http_open_now(probe) && !probe->transferred;
}

static bool
any_is_probing(const struct http *probes, int count)
{
	for (int i = 0; i < count; i++)
		if (is_probing(&probes[i]))
			return true;
	return false;
}

static int
await_probes(struct zkq_call *call, struct http *probes, int count)
{
	int64_t until_ms = link_now_ms() + PORT_MS;
	struct pollfd fds[PORTS_AT_ONCE];
	int error = ZKQ_OK;

	assert(count <= PORTS_AT_ONCE);
	while (error == ZKQ_OK && any_is_probing(probes, count) && link_now_ms() < until_ms) {
		for (int i = 0; i < count; i++) {
			const int fd = is_probing(&probes[i]) ? probes[i].fd : -1;

			fds[i] = (struct pollfd){ .fd = fd, .events = http_events(&probes[i]) };
		}
		error = call_poll(call, fds, count, until_ms);

		const int64_t busy_since_ms = link_now_ms();
		for (int i = 0; i < count; i++)
			if (fds[i].revents)
				http_work(&probes[i], NULL, NULL);
		until_ms += link_now_ms() - busy_since_ms; /* the servers are not to blame for this time */
	}
	return error;
}

static const char *
explain_failed_probe(const struct http *probe)
{
	/* It was never started. */
	if (probe->state == HTTP_CLOSED)
		return "it has not announced a TLS key; see its log";
	return is_probing(probe) ? "timed out" : probe->reason;
}

/* Connects to the address in a member of at most PORTS_AT_ONCE daemons, beginning with first. Sends no token. */
static int
probe_output_ports(struct zkq_call *call, const json_t *daemons, const char *member, size_t first)
{
	const int count = (int)MIN(json_array_size(daemons) - first, PORTS_AT_ONCE);
	struct http *probes = xcalloc((size_t)count, sizeof *probes);
	struct http_endpoint endpoint;

	for (int i = 0; i < count; i++)
		if (http_read_endpoint(json_array_get(daemons, first + i), member, &endpoint))
			http_start(&probes[i], NULL, &endpoint,
			    &(struct http_message){ .method = "HEAD", .path = "/" });
	const int error = await_probes(call, probes, count);

	for (int i = 0; i < count; i++) {
		if (!probes[i].transferred)
			put_string(json_array_get(daemons, first + i), "output_error",
			    explain_failed_probe(&probes[i]));
		http_close(&probes[i]);
	}
	free(probes);
	return error;
}

/* The probes have their own timeout. */
static int
probe_daemons(struct zkq_call *call, const json_t *daemons, const char *member)
{
	int error = ZKQ_OK;

	call_set_timeout(call, -1);
	for (size_t i = 0; error == ZKQ_OK && i < json_array_size(daemons); i += PORTS_AT_ONCE)
		error = probe_output_ports(call, daemons, member, i);
	return error;
}

/* ---- the tree ---- */

/* Returns whether a valid schedule depends on time zone rules that differ from those of this machine. */
static bool
has_other_rules(const json_t *schedule)
{
	char *text = json_dumps(json_object_get(schedule, "schedule"), JSON_COMPACT);
	char why[CRON_EXPR_WHY_SIZE];
	struct arena arena = { 0 };
	struct record record;
	struct cron_expr times;
	struct zone zone;
	const char *error;
	bool differs = false;

	if (!text)
		return false;
	const bool is_valid = record_decode(&arena, REC_SCHEDULE, text, strlen(text), &record, &error) &&
	    schedule_calendar(&record.schedule, get_string(schedule, "name"), &times, &zone, why);

	if (is_valid && !times.every_s)
		differs = zones_differ(get_string(schedule, "zone"), &zone, link_wall_ms() / 1000);
	arena_free(&arena);
	free(text);
	return differs;
}

static int
read_structure(struct doctor *doctor)
{
	/* Unreadable znodes would appear to be missing. */
	EACH_ITEM (queue, doctor->facts.queues)
		if (get_string(queue, "unreadable"))
			return ZKQ_OK;
	doctor->facts.violations = json_array();
	return fsck_frame(doctor->call, doctor->facts.violations);
}

static int
examine_tree(struct doctor *doctor)
{
	struct facts *facts = &doctor->facts;
	int error = doctor_read_tasks(doctor);

	EACH_ITEM (dispatcher, facts->dispatchers) {
		const int64_t age_ms = ensemble_clock_now(doctor->call->handle) - get_time(dispatcher, "since");

		put_ms(dispatcher, "candidate_seconds", MAX(age_ms, 0));
	}

	EACH_ITEM (schedule, facts->schedules)
		put_bool(schedule, "other_rules", has_other_rules(schedule));
	if (error == ZKQ_ENOAUTH)
		return doctor_find_denied(doctor);
	if (error == ZKQ_ENOTREE)
		return ZKQ_OK;
	if (error == ZKQ_OK && !facts->limited)
		error = read_structure(doctor);
	if (error == ZKQ_OK)
		error = doctor_read_quotas(doctor);
	if (error != ZKQ_OK)
		return error;
	return doctor_read_znodes(doctor);
}

/* The lack of a session is a finding, not an error. */
static int
examine_cluster(struct doctor *doctor)
{
	struct zkq_call *call = doctor->call;
	struct zkq *handle = call->handle;
	struct facts *facts = &doctor->facts;
	char server[ZK_SERVER_SIZE];
	enum rc rc;

	int error = call_connect(call);
	if (error == ZKQ_OK) {
		call_progress(call);
		plan_sync(&call->plan, 0, 0, node_plain(NODE_ROOT));
		error = call_result(call, &rc);
	}

	facts->trust = zk_trust(link_zk(handle->link));
	if (error == ZKQ_EUNREACHABLE || error == ZKQ_ESASL) {
		facts->connect_error = call_connection_state(call);
		facts->kerberos_failed = handle->kerberos_failed;
		return ZKQ_OK;
	}

	facts->connected = true;
	facts->requested_ms = handle->requested_timeout_ms;
	facts->granted_ms = handle->session_timeout_ms;
	if (zk_server(link_zk(handle->link), server, sizeof server))
		facts->server = arena_string(&call->arena, server);
	if (error == ZKQ_OK)
		error = doctor_read_root(doctor);
	if (error == ZKQ_OK && facts->root_state == ROOT_GOOD)
		error = examine_tree(doctor);
	/* Incomplete facts would lead to wrong findings. */
	if (error != ZKQ_OK)
		facts->root_state = ROOT_UNKNOWN;
	return error;
}

static void
emit_findings(struct zkq_call *call, const struct facts *facts)
{
	json_auto_t *findings = checks_run(facts, &call->arena);
	int errors = 0;
	int warnings = 0;
	int notes = 0;

	EACH_ITEM (finding, findings) {
		errors += has_string(finding, "level", "error");
		warnings += has_string(finding, "level", "warning");
		notes += has_string(finding, "level", "note");
		call_emit(call, json_incref(finding));
	}

	put_int(call->reply, "errors", errors);
	put_int(call->reply, "warnings", warnings);
	put_int(call->reply, "notes", notes);
}

static int
run_doctor(struct zkq_call *call, const json_t *request)
{
	struct zkq *handle = call->handle;
	char host[256] = "";
	struct doctor doctor = { .call = call,
		.facts = { .hosts = handle->hosts,
		    .root = handle->root,
		    .own_host = host,
		    .key_advice = handle->key_advice,
		    .version = zkq_version(),
		    .dry_run = get_bool(request, "dry_run") || handle->flags & ZKQ_READ_ONLY } };

	gethostname(host, sizeof host - 1);
	query_servers(call, &doctor.facts);
	/*
	 * Suspend the handle's trust check of the tree. That fails while other calls are running; then only a tree that
	 * passes the check can be examined.
	 */
	if (call_accept_any_tree(call) != ZKQ_OK)
		json_object_clear(call->error);
	int error = examine_cluster(&doctor);
	call_restore_tree_check(call);
	if (error == ZKQ_OK && doctor.facts.key)
		doctor.facts.server_without_acls = call_find_server_without_acls(call);
	if (error == ZKQ_OK)
		probe_quorum_ports(&doctor);
	if (error == ZKQ_OK)
		error = probe_daemons(call, doctor.facts.workers, "log");
	if (error == ZKQ_OK)
		error = probe_daemons(call, doctor.facts.stores, "address");
	if (error != ZKQ_ECANCELLED)
		emit_findings(call, &doctor.facts);
	facts_free(&doctor.facts);
	return error;
}

const struct method method_cluster_doctor = {
	.name = "cluster.doctor",
	.params =
	    (const struct param[]){
		{ .name = "dry_run", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = run_doctor,
	.reads = true,
	.items = true,
	.offline = true,
	.any_root = true,
};
