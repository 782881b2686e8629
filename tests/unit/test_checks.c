/* SPDX-License-Identifier: Apache-2.0 */
/* test_checks: the findings that cluster.doctor derives from facts, and the parsing of four-letter words. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/diagnosis/finding.h"

static struct arena arena;
static struct facts facts;
static struct fact_server servers[3];
static json_t *worker, *queue; /* the first ones of the facts */

/* In the text, single quotes stand for double quotes. */
static json_t *
parse(const char *text)
{
	char *copy = arena_string(&arena, text);

	for (char *quote = copy; (quote = strchr(quote, '\''));)
		*quote = '"';
	json_t *value = json_loads(copy, 0, NULL);
	ck_assert_msg(value, "invalid JSON: %s", text);
	return value;
}

static void
update(json_t *object, const char *members)
{
	json_object_update_new(object, parse(members));
}

static void
replace(json_t **array, const char *text)
{
	json_decref(*array);
	*array = parse(text);
}

/* A cluster with which nothing is wrong. */
static void
setup(void)
{
	static const char *const modes[] = { "follower", "leader", "follower" };
	static const char *const names[] = { "zk1:2181", "zk2:2181", "zk3:2181" };

	for (int i = 0; i < 3; i++)
		servers[i] = (struct fact_server){ .name = names[i],
			.address = names[i],
			.connect_ms = 1,
			.srvr = ANSWERED,
			.conf = ANSWERED,
			.mntr = ANSWERED,
			.version = { 3, 9, 4 },
			.mode = modes[i],
			.latency_avg_ms = 0.5,
			.outstanding = 0,
			.tick_ms = 500,
			.sync_limit = 4,
			.max_connections = 0,
			.max_session_ms = 40000,
			.data_bytes = 1000,
			.slow_syncs = 0,
			.open_files = 10,
			.max_files = 1000,
			.large_known = true,
			.large_ok = true };
	facts_free(&facts);
	facts = (struct facts){ .hosts = "zk1,zk2,zk3",
		.root = "/zkq",
		.key_advice = "get the key",
		.version = "99.1.0",
		.servers = servers,
		.server_count = 3,
		.connected = true,
		.server = "zk1:2181",
		.requested_ms = 10000,
		.granted_ms = 10000,
		.clock_known = true,
		.clock_offset_ms = 3,
		.clock_error_ms = 2,
		.root_state = ROOT_GOOD,
		.format = 2,
		.cluster = "x",
		.permissions =
		    parse("[{'path':'/zkq/queues/default/inbox','action':'submit to it','result':'allowed'}]"),
		.dispatchers = parse("[{'name':'d1','host':'a','candidate_seconds':100},{'name':'d2','host':'a'}]"),
		.workers = parse("[{'name':'w1','host':'b','version':'99.1.0','state':'up','claims':0,"
				 "'queues':['default'],'users':{'default':'zkq-task'},'log':'10.0.0.7:9797'}]"),
		.clocks = parse("[{'worker':'w1','offset_seconds':0.1}]"),
		.queues = parse("[{'name':'default','submitters':'key admin','workers':1,'max_waiting':200000}]") };
	worker = json_array_get(facts.workers, 0);
	queue = json_array_get(facts.queues, 0);
}

static json_t *findings;

static void
teardown(void)
{
	facts_free(&facts);
	facts = (struct facts){ 0 };
	json_decref(findings);
	findings = NULL;
	arena_free(&arena);
}

struct seen {
	int ok, errors;
	char text[16384]; /* "error leader dispatcher: no leader -> ...", a line for each finding that is not ok */
};

static const struct seen *
judge(void)
{
	static const char *const harmful[] = { "tickTime", "syncLimit", "SessionTimeout", "whitelist=" };
	static struct seen seen;

	memset(&seen, 0, sizeof seen);
	json_decref(findings);
	findings = checks_run(&facts, &arena);
	EACH_ITEM (finding, findings) {
		const bool ok = has_string(finding, "level", "ok");
		const size_t len = strlen(seen.text);

		ck_assert(*get_string(finding, "code") && *get_string(finding, "object") &&
		    *get_string(finding, "value"));
		ck_assert(json_is_object(json_object_get(finding, "values")));
		ck_assert((get_string(finding, "next") == NULL) == ok);
		/* No advice harms the other clients of the ensemble. */
		for (size_t i = 0; !ok && i < sizeof harmful / sizeof *harmful; i++)
			ck_assert_ptr_null(strstr(get_string(finding, "next"), harmful[i]));
		ck_assert_msg(!strchr(get_string(finding, "value"), '?'), "a value is missing: %s",
		    get_string(finding, "value"));
		seen.ok += ok;
		seen.errors += has_string(finding, "level", "error");
		if (!ok)
			snprintf(seen.text + len, sizeof seen.text - len, "%s %s %s: %s -> %s\n",
			    get_string(finding, "level"), get_string(finding, "check"), get_string(finding, "object"),
			    get_string(finding, "value"), get_string(finding, "next"));
	}
	return &seen;
}

/* Asserts that the last judge() had a finding with this code and exactly these values. */
static void
expect_values(const char *code, const char *text)
{
	json_t *values = parse(text);
	bool found = false;

	EACH_ITEM (finding, findings)
		found |= has_string(finding, "code", code) && json_equal(json_object_get(finding, "values"), values);
	json_decref(values);
	ck_assert_msg(found, "no %s with %s", code, text);
}

/* The facts lead to exactly one finding that is not ok, which begins with start and holds part. */
static void
expect(const char *start, const char *part)
{
	const struct seen *seen = judge();

	ck_assert_msg(strncmp(seen->text, start, strlen(start)) == 0, "not '%s' but '%s'", start, seen->text);
	ck_assert_msg(strstr(seen->text, part) != NULL, "no '%s' in '%s'", part, seen->text);
	ck_assert_msg(strchr(seen->text, '\n') == seen->text + strlen(seen->text) - 1, "more than one: '%s'",
	    seen->text);
}

START_TEST(healthy_cluster_has_no_problems)
{
	const struct seen *seen = judge();

	ck_assert_str_eq(seen->text, "");
	ck_assert_int_ge(seen->ok, 10);
}
END_TEST

START_TEST(output_ports)
{
	put_string(worker, "output_error", "no answer");
	expect("warning output worker w1", "10.0.0.7:9797: no answer -> check that it is running");
	json_object_del(worker, "output_error");
	put_int(worker, "occupied_port", 9797);
	expect("warning output worker w1", "default port 9797 was in use");
	json_object_del(worker, "occupied_port");
	put_string(worker, "log", "127.0.0.1:9797"); /* the port that answered is one of this machine's */
	expect("warning output worker w1", "loopback address");
	facts.own_host = "b.example.com";
	ck_assert_str_eq(judge()->text, "");
	put_string(worker, "output_error", "wrong key"); /* on the worker's machine, loopback is not the cause */
	expect("warning output worker w1", "127.0.0.1:9797: wrong key");
	json_object_del(worker, "log");
	expect("warning output worker w1", "no output port");
}
END_TEST

START_TEST(worker_on_a_server)
{
	servers[1].address = "10.0.0.7:2181";
	expect("note colocated worker w1", "zk2:2181");
	servers[1].address = "10.0.0.2:2181";
	put_string(worker, "host", "zk3.example.com:4026532301");
	expect("note colocated worker w1", "zk3:2181");
}
END_TEST

START_TEST(quorum_ports)
{
	ck_assert_str_eq(facts_read_quorum_ports("", &arena), "");
	ck_assert_str_eq(facts_read_quorum_ports("server.1=zk1:2888:3888:participant;0.0.0.0:2181\nserver.2\n"
						 "server.3=[fd00::3]:1:2|10.0.0.3:3:4:observer\nversion=0",
			     &arena),
	    "zk1:2888,zk1:3888,[fd00::3]:1,[fd00::3]:2,10.0.0.3:3,10.0.0.3:4");
	facts.quorum_ports = 6;
	ck_assert_str_eq(judge()->text, "");
	facts.quorum_reached = "zk1:3888";
	expect("warning quorum quorum ports: reachable from this machine (zk1:3888)", "firewall");
	facts.on_server = true;
	expect("note quorum quorum ports: this machine is a ZooKeeper server", "zk1:3888");
}
END_TEST

START_TEST(server)
{
	servers[2] =
	    (struct fact_server){ .name = "zk3:2181", .why = "refused", .version = { UNKNOWN }, .tick_ms = UNKNOWN };
	expect("warning server zk3:2181: refused", "start it");
	setup();
	servers[2].idle = true;
	servers[2].mode = NULL;
	expect("warning server zk3:2181: running, but", "quorum");
	setup();
	servers[0].srvr = NOT_ALLOWED;
	servers[0].mode = NULL;
	expect("note server zk1:2181", "add srvr to 4lw.commands.whitelist in zoo.cfg, and keep");
	setup();
	servers[0].srvr = NOT_ANSWERED;
	servers[0].mode = NULL;
	expect("warning server zk1:2181: accepts connections, but does not answer", "hung, overloaded");
	expect("warning server zk1:2181", "garbage collection");
	expect("warning server zk1:2181", "TLS");
}
END_TEST

START_TEST(unreachable)
{
	for (int i = 0; i < 3; i++)
		servers[i] =
		    (struct fact_server){ .name = "zk", .why = "refused", .version = { UNKNOWN }, .tick_ms = UNKNOWN };
	facts.connected = false;
	facts.connect_error = "connecting to zk";
	facts.root_state = ROOT_UNKNOWN;
	const struct seen *seen = judge();
	ck_assert_int_eq(seen->errors, 4);
	ck_assert_ptr_nonnull(strstr(seen->text, "error session session: none: "));
}
END_TEST

START_TEST(ensemble)
{
	servers[0].mode = "standalone";
	expect("error ensemble ensemble: these servers are not one ensemble", "--zk");
	setup();
	servers[1].mode = "follower";
	expect("note ensemble ensemble: the ZooKeeper leader is not among the listed servers", "--zk");
	setup();
	facts.server_count = 1;
	servers[0].mode = "standalone";
	expect("note ensemble ensemble: a single server", "three");
	servers[0].mode = "leader";
	expect("note ensemble ensemble: only one server is listed", "all servers");
}
END_TEST

/* Gives all servers a version. Returns the level and the number of the bug for each finding about the first one. */
static const char *
find_bugs(const int version[3])
{
	const char *text = "";

	for (int i = 0; i < 3; i++)
		memcpy(servers[i].version, version, sizeof servers[i].version);
	judge();
	EACH_ITEM (finding, findings) {
		const char *bug = strstr(get_string(finding, "value"), "ZOOKEEPER");

		if (has_string(finding, "check", "version") && has_string(finding, "object", "zk1:2181"))
			text = arena_printf(&arena, "%s%s%.5s;", text, get_string(finding, "level"),
			    bug ? bug + strlen("ZOOKEEPER") : "");
	}
	return text;
}

START_TEST(version)
{
	static const struct {
		int version[3];
		const char *bugs;
	} rows[] = {
		{ { 3, 4, 14 }, "error;" },
		{ { 3, 5, 0 }, "warning;" },
		{ { 3, 5, 9 }, "warning;" },
		{ { 3, 6, 0 }, "warning-4785;warning-4846;" },
		{ { 3, 8, 4 }, "warning-4785;warning-4846;" },
		{ { 3, 8, 5 }, "" },
		{ { 3, 9, 0 }, "warning-4785;warning-4846;" },
		{ { 3, 9, 1 }, "warning-4785;warning-4846;" },
		{ { 3, 9, 2 }, "warning-4846;" },
		{ { 3, 9, 3 }, "warning-4925;warning-4846;" },
		{ { 3, 9, 4 }, "" },
		{ { 4, 0, 0 }, "" },
	};

	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
		ck_assert_str_eq(find_bugs(rows[i].version), rows[i].bugs);
	facts.server_count = 1;
	find_bugs((int[]){ 3, 9, 2 });
	ck_assert_ptr_nonnull(strstr(judge()->text,
	    "3.6.0 to 3.8.4 and 3.9.0 to 3.9.3) -> upgrade it to 3.9.4; the upgrade also recovers a server"));
	find_bugs((int[]){ 3, 5, 9 });
	ck_assert_ptr_nonnull(strstr(judge()->text, "-> upgrade it to 3.8.5 or 3.9.4\n"));
	setup();
	facts_read_srvr(&servers[1], "ClickHouse Keeper version: v26.2.1.1139-stable-0123abcd\nMode: follower\n",
	    &arena);
	ck_assert_int_eq(servers[1].version[0], 26);
	ck_assert_ptr_nonnull(strstr(judge()->text, "ClickHouse Keeper: it does not report its syncLimit"));
	setup();
	servers[1].version[2] = 5;
	ck_assert_ptr_nonnull(strstr(judge()->text, "note version zk2:2181: runs a different version than zk1:2181"));
}
END_TEST

START_TEST(disabled_commands)
{
	servers[1].mntr = NOT_ALLOWED;
	expect("note words zk2:2181: without the command mntr", "-> add mntr to 4lw.commands.whitelist in zoo.cfg");
	expect_values("ServerCountersDenied", "{'server':'zk2:2181','others':0}");
	servers[1].conf = servers[2].conf = NOT_ALLOWED;
	expect("note words zk2:2181 and 1 more: without the command conf, the size of the logs and maxClientCnxns are "
	       "unchecked -> purging must be on",
	    "add conf and mntr to 4lw.commands.whitelist");
	setup();
	servers[0].conf = NOT_ANSWERED;
	expect("note words zk1:2181: ", "add conf to 4lw.commands.whitelist");
	servers[0].srvr = NOT_ANSWERED;
	expect("warning server zk1:2181", "does not answer");
	servers[0].srvr = servers[0].conf = NOT_ALLOWED;
	judge();
	expect_values("ServerDetailsDenied", "{'server':'zk1:2181','others':0,'commands':'conf'}");
}
END_TEST

START_TEST(session)
{
	servers[1].sync_limit = 5; /* exactly a quarter of the timeout */
	ck_assert_str_eq(judge()->text, "");
	expect_values("SessionOk", "{'granted_seconds':10.0,'requested_seconds':10.0,'server':'zk1:2181'}");
	servers[1].sync_limit = 6;
	expect("note session session timeout: a partitioned server can serve stale data for up to 3.0 s",
	    "set session-timeout = 12s for the dispatchers and workers; a lost machine is then replaced later");
	servers[0].max_session_ms = UNKNOWN;
	servers[2].max_session_ms = 10500;
	expect("note session", "set session-timeout = 10500ms for");
	servers[2].max_session_ms = 10000;
	expect("note session", "-> the servers grant at most session-timeout = 10s\n");
	servers[1].max_session_ms = servers[2].max_session_ms = INT64_MAX;
	servers[1].sync_limit = servers[1].tick_ms = INT64_MAX;
	expect("note session", "set session-timeout = 600s for");
	servers[1].sync_limit = UNKNOWN; /* as on a standalone server */
	ck_assert_str_eq(judge()->text, "");

	setup();
	facts.granted_ms = 12000;
	expect("note session session timeout: 12.0 s granted instead of 10.0 s -> session-timeout = 12s fits",
	    "a lost machine is then replaced later");
	servers[0].tick_ms = 6000;
	expect("note session", "set session-timeout = 40s for");

	setup();
	facts.granted_ms = 8000;
	expect("warning session session timeout: 8.0 s granted instead of 10.0 s", "at most session-timeout = 8s");
	facts.granted_ms = 7000;
	judge();
	expect_values("SyncLimitHigh", "{'stale_seconds':2.0,'granted_seconds':7.0,'session_timeout':'7s'}");
}
END_TEST

START_TEST(connection_limit)
{
	judge();
	expect_values("MaxConnectionsOk", "{'max':0}");
	servers[1].max_connections = 200;
	servers[2].max_connections = 300;
	ck_assert_str_eq(judge()->text, "");
	expect_values("MaxConnectionsOk", "{'max':200}");
	servers[0].max_connections = UNKNOWN;
	servers[2].max_connections = 199;
	expect("warning connections maxClientCnxns: zk3:2181 allows 199 connections", "maxClientCnxns=300\n");
	servers[1].max_connections = 1;
	expect("warning connections maxClientCnxns: zk2:2181 allows 1 connection ", "maxClientCnxns=300\n");
	servers[1].max_connections = servers[2].max_connections = UNKNOWN;
	judge();
	EACH_ITEM (finding, findings)
		ck_assert(!has_string(finding, "check", "connections"));
}
END_TEST

START_TEST(quota_use)
{
	static const struct {
		const char *path;
		int byte_limit, count_limit;
		const char *stats, *use; /* use is NULL if there is no warning about it */
	} rows[] = {
		{ "/zkq", 1000, -1, "count=5000,bytes=949", NULL },
		{ "/zkq", 1000, -1, "count=5000,bytes=950", "95% of its hard ZooKeeper quota of 1000 bytes" },
		{ "/zkq/queues", 1000, -1, "count=1,bytes=2000", "100% of" },
		{ "/zkq/queues/default", -1, 100, "count=94,bytes=5000", NULL },
		{ "/zkq/queues/default", 9000, 100, "count=95,bytes=5000",
		    "95% of its hard ZooKeeper quota of 100 znodes" },
		{ "/zkq/queues/default/done", 0, -1, "count=0,bytes=0", "100% of" },
		{ "/zkq/queues/default/done", 0, -1, "", NULL },
		{ "/zkq/queues/default/tasks", 1000, -1, "count=1,bytes=1000", NULL },
		{ "/zkq/queues/def", 1000, -1, "count=1,bytes=1000", NULL },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		const char *use = NULL;

		replace(&facts.quotas,
		    arena_printf(&arena,
			"[{'path':'%s','stats':'%s','limits':'count=1,bytes=1=;byteHardLimit=%d;countHardLimit=%d'}]",
			rows[i].path, rows[i].stats, rows[i].byte_limit, rows[i].count_limit));
		ck_assert_int_eq(judge()->errors, 0);
		EACH_ITEM (finding, findings)
			if (has_string(finding, "code", "QuotaNearlyFull") && has_string(finding, "level", "warning"))
				use = get_string(finding, "value");
		ck_assert_msg(rows[i].use ? use && strstr(use, rows[i].use) == use : !use, "row %zu: %s", i,
		    use ? use : "no warning");
	}
}
END_TEST

START_TEST(data_directory_and_requests)
{
	servers[0].in_tmp = true;
	expect("warning load zk1:2181: keeps its data in /tmp/zookeeper", "dataDir=/var/lib/zookeeper");
	setup();
	servers[1].large_ok = false;
	expect("error requests zk2:2181: refuses requests of 900000", "jute.maxbuffer");
}
END_TEST

START_TEST(load)
{
	servers[0].latency_avg_ms = 50;
	expect("note load zk1:2181: average latency 50 ms", "dataLogDir");
	servers[0].latency_avg_ms = 500;
	expect("warning load zk1:2181: average latency 500 ms", "dataLogDir");
	setup();
	servers[1].outstanding = 400;
	expect("warning load zk2:2181: 400 outstanding requests", "1,000");
	setup();
	servers[1].slow_syncs = 3;
	expect("warning load zk2:2181: 3 disk writes", "disk");
	setup();
	servers[1].data_bytes = 3LL << 30;
	expect("warning load zk2:2181: the tree has 3072 MB", "-Xmx");
	setup();
	servers[1].disk_bytes = 50LL << 30;
	expect("note load zk2:2181: has 50 GB of transaction logs", "autopurge");
	setup();
	servers[1].open_files = 900;
	expect("warning load zk2:2181: 900 of 1000", "LimitNOFILE");
}
END_TEST

START_TEST(clocks)
{
	facts.clock_offset_ms = 1002;
	ck_assert_str_eq(judge()->text, "");
	facts.clock_offset_ms = -61000;
	expect("warning clock clock: the local clock is 61.0 s behind the server's", "NTP");
	facts.clock_offset_ms = 7300000;
	expect("warning clock clock: the local clock is 2 h ahead of the server's", "NTP");
	facts.clock_known = false;
	put_ms(json_array_get(facts.clocks, 0), "offset_seconds", -5000);
	expect("warning clock clock of worker w1: 5.0 s behind", "NTP");
}
END_TEST

START_TEST(root)
{
	facts.root_state = ROOT_ABSENT;
	expect("error root /zkq: there is no zkq tree", "zkq admin init --zk zk1,zk2,zk3");
	facts.root_state = ROOT_DENIED;
	expect("error root /zkq: permission denied", "get the key");
	facts.root_state = ROOT_PARTLY;
	facts.denied = "/zkq/candidates";
	expect("error root /zkq/candidates: permission denied",
	    "get the key; or, if zkq admin secure was interrupted, run it again");
	facts.root_state = ROOT_FOREIGN;
	expect("error root /zkq: exists, but", "--root");
	facts.root_state = ROOT_HALF;
	expect("error root /zkq: an import has not finished", "again");
}
END_TEST

START_TEST(permissions)
{
	json_t *probe = json_array_get(facts.permissions, 0);

	put_string(probe, "result", "denied");
	expect("warning permissions /zkq/queues/default/inbox: you are not allowed to submit",
	    "if you need this permission: get the key");
	put_string(probe, "result", "quota");
	expect("error permissions /zkq/queues/default/inbox: no znodes can be created: a ZooKeeper quota", "setquota");
	put_string(probe, "result", "missing");
	ck_assert_str_eq(judge()->text, "");
	setup();
	facts.dry_run = true;
	expect("note permissions permissions:", "--dry-run");
}
END_TEST

START_TEST(structure)
{
	replace(&facts.violations,
	    "[{'level':'note'},{'level':'error','path':'/zkq/queues/default/done','value':'is missing',"
	    "'next':'zkq admin fsck --repair: make it'}]");
	expect("error structure /zkq/queues/default/done: is missing", "-> zkq admin fsck --repair: make it");
}
END_TEST

START_TEST(daemons)
{
	json_array_remove(facts.dispatchers, 1);
	expect("note leader dispatcher: d1 on a is the leader, connected for 100.0 s; no standby", "second");
	facts.stalled = 2;
	facts.stalled_ms = 7500;
	facts.stalled_id = "default.0.abc";
	expect(
	    "error leader dispatcher: d1 on a is the leader, but has assigned nothing for 7.5 s: 2 tasks could start, "
	    "default.0.abc for example",
	    "systemctl restart zkq-dispatcher");
	facts.stalled = STALLED_MAX;
	expect("error leader dispatcher: d1", "100 or more tasks could start");
	setup();
	update(worker, "{'queues':['default','rendr']}");
	expect("warning workers worker w1: serves queue rendr, which does not exist", "zkq queue create rendr");
	setup();
	put_string(worker, "unserved", "queue render: no user \"render\"");
	expect("warning workers worker w1: does not serve queue render: no user", "zkq.conf");
	setup();
	put_string(worker, "version", "99.0.0");
	expect("note release worker w1: runs zkq 99.0.0, but this client is 99.1.0", "upgrading");
	setup();
	put_string(worker, "unenforced", "no cgroup v2");
	expect("note enforcement worker w1: no cgroup v2", "zkq-worker(8)");
	add_value(facts.workers, json_deep_copy(worker));
	json_object_del(add_value(facts.workers, json_deep_copy(worker)), "unenforced");
	expect("note enforcement worker w1 and 1 more: no cgroup v2", "zkq-worker(8)");
}
END_TEST

/* Gives one daemon of each kind a version. Returns the level and the object of each finding about versions. */
static const char *
judge_version(int major, int minor, const char *rest)
{
	const char *text = "";

	setup();
	facts.stores = parse("[{'name':'s1','location':'/srv','address':'10.0.0.8:9798'}]");
	json_t *records[] = { json_array_get(facts.dispatchers, 1), worker, json_array_get(facts.stores, 0) };

	for (size_t i = 0; i < sizeof records / sizeof *records; i++)
		put_format(records[i], "version", "%d.%d%s", major, minor, rest);
	judge();
	EACH_ITEM (finding, findings)
		if (has_string(finding, "check", "release"))
			text = arena_printf(&arena, "%s%s %s;", text, get_string(finding, "level"),
			    get_string(finding, "object"));
	return text;
}

START_TEST(daemons_before_the_preceding_release)
{
	static const char errors[] = "error dispatcher d2;error worker w1;error store s1;";
	static const char notes[] = "note dispatcher d2;note worker w1;";
	char *dot;
	const int major = (int)strtol(PRECEDING_RELEASE, &dot, 10), minor = (int)strtol(dot + 1, NULL, 10);

	ck_assert_str_eq(judge_version(1, 0, ".0"), errors);
	ck_assert_str_eq(judge_version(major - 1, minor + 10, ".0"), errors);
	if (minor > 0)
		ck_assert_str_eq(judge_version(major, minor - 1, ".99"), errors);
	ck_assert_str_eq(judge_version(major, minor, ".0"), notes);
	ck_assert_str_eq(judge_version(major, minor, ".1"), notes);
	ck_assert_str_eq(judge_version(major, minor + 8, ".0"), notes); /* numbers are not compared as text */
	ck_assert_str_eq(judge_version(major + 9, 0, ".0"), notes);
	ck_assert_str_eq(judge_version(99, 1, ".0"), "");
}
END_TEST

START_TEST(queues)
{
	put_int(queue, "inbox", 3);
	put_int(queue, "inbox_age_seconds", 60);
	ck_assert_str_eq(judge()->text, "");
	put_int(queue, "inbox_age_seconds", 300);
	expect("warning queues queue default: 3 tasks in the inbox, the oldest for 300.0 s", "leader's log");
	expect_values("InboxStuck", "{'name':'default','inbox':3,'inbox_age_seconds':300}");
	update(worker, "{'queues':[]}");
	put_string(queue, "name", "<{inbox}>"); /* a value is not a template */
	expect("warning queues queue <{inbox}>: 3 tasks", "leader's log");
}
END_TEST

START_TEST(schedules)
{
	replace(&facts.schedules, "[{'queue':'default','name':'nightly','zone':'Europe/Berlin','other_rules':true}]");
	expect("warning schedules schedule nightly: stores time zone rules for Europe/Berlin", "tzdata");
}
END_TEST

START_TEST(hooks_that_are_addresses)
{
	put_string(queue, "on_done", "curl https://example.org/done");
	replace(&facts.schedules, "[{'name':'a','schedule':{'task':{'on_fail':'mail ops@example.org'}}}]");
	ck_assert_str_eq(judge()->text, "");
	put_string(queue, "on_done", "https://example.org/done");
	expect("warning queues queue default: its --on-done is a URL or a mail address", "--notify");
	setup();
	replace(&facts.schedules, "[{'name':'a','schedule':{'task':{'on_fail':'ops@example.org'}}}]");
	expect("warning schedules schedule a: its --on-fail is", "--notify");
	replace(&facts.schedules, "[{'name':'b','schedule':{'job':{'on_end':'mailto:ops'}}}]");
	expect("warning schedules schedule b: its --on-end is", "--on-end='zkq notify");
}
END_TEST

START_TEST(large_parents_and_foreign_znodes)
{
	replace(&facts.parents, "[{'path':'/zkq/queues/default/inbox','children':30000}]");
	expect("warning children /zkq/queues/default/inbox: 30000 children", "CLIENT_JVMFLAGS");
	setup();
	facts.foreign = (struct fact_znodes){ 1, "/zkq/x", NULL };
	expect("note foreign /zkq/x: does not belong to zkq", "fsck");
}
END_TEST

START_TEST(access_table)
{
	char text[512];
	FILE *out = fmemopen(text, sizeof text, "w");

	replace(&facts.workers,
	    "[{'name':'w1','queues':['default','render'],'users':{'default':'zkq-task','render':'render'}},"
	    "{'name':'w2','queues':['default'],'users':{'default':'anna'}},"
	    "{'name':'w3','queues':['render','default'],'users':{'default':'zkq-task','render':'render'}},"
	    "{'name':'w4','state':'lost','claims':1},{'name':'w5','queues':['default']}]");
	replace(&facts.queues,
	    "[{'name':'default','submitters':'key admin'},{'name':'rend','submitters':'everybody'},"
	    "{'name':'render','submitters':'key admin'}]");
	judge();
	EACH_ITEM (finding, findings) {
		const json_t *values = json_object_get(finding, "values");
		const char *user = get_string(values, "user");

		if (!has_string(finding, "code", "Access"))
			continue;
		fprintf(out, "%s, %s: %s on", get_string(values, "queue"), get_string(values, "submitters"),
		    user ? user : "none");
		EACH_ITEM (name, json_object_get(values, "workers"))
			fprintf(out, " %s", json_string_value(name));
		fputs(";\n", out);
	}
	fclose(out);
	ck_assert_str_eq(text,
	    "default, key admin: zkq-task on w1 w3;\ndefault, key admin: anna on w2;\ndefault, key admin:  on w5;\n"
	    "rend, everybody: none on;\nrender, key admin: render on w1 w3;\n");
}
END_TEST

START_TEST(open_tree_and_missing_keys)
{
	facts.open_path = "/zkq";
	expect("warning open /zkq: any client", "zkq admin secure");
	setup();
	facts.key = "admin:zJ3vQ8kx";
	update(json_array_get(facts.dispatchers, 0), "{'keys':['admin:old','admin:zJ3vQ8kx']}");
	expect("warning open access keys: dispatcher d2 does not have the newest key, and 1 more", "copy the key file");
	setup();
	update(worker, "{'users':{'default':'root'}}");
	expect("warning open queue default: anyone who can submit to this queue can run commands as root on worker w1",
	    "[queue default] user = zkq-task");
	update(worker, "{'users':{}}");
	expect("note open queue default: its tasks run as the worker's own user on worker w1",
	    "start the worker as root");
}
END_TEST

START_TEST(parses_four_letter_words)
{
	struct fact_server one = { .version = { UNKNOWN } };

	facts_read_srvr(&one,
	    "Zookeeper version: 3.8.0-${mvngit.commit.id}, built on 2024-12-29 17:54 UTC\nLatency min/avg/max: "
	    "0/1.25/9\n"
	    "Received: 3\nOutstanding: 7\nZxid: 0x0\nMode: standalone\nNode count: 5\n",
	    &arena);
	ck_assert_int_eq(one.version[0], 3);
	ck_assert_int_eq(one.version[1], 8);
	ck_assert_double_eq_tol(one.latency_avg_ms, 1.25, 1e-9);
	ck_assert_int_eq(one.outstanding, 7);
	ck_assert_str_eq(one.mode, "standalone");
	facts_read_conf(&one, "clientPort=1\ntickTime=2000\nmaxClientCnxns=60\nsyncLimit=5\nmaxSessionTimeout=40000\n");
	ck_assert_int_eq(one.tick_ms, 2000);
	ck_assert_int_eq(one.sync_limit, 5);
	ck_assert_int_eq(one.max_connections, 60);
	ck_assert_int_eq(one.max_session_ms, 40000);
	ck_assert(!one.in_tmp);
	facts_read_conf(&one, "dataDir=/tmp/zookeeper/version-2\ntickTime=2000\n");
	ck_assert(one.in_tmp);
	facts_read_conf(&one, "dataDirSize=900\ndataLogSize=53687091200\n");
	ck_assert_int_eq(one.disk_bytes, 50LL << 30);
	facts_read_mntr(&one,
	    "zk_version\t3.8.0\nzk_approximate_data_size\t44\nzk_fsync_threshold_exceed_count\t2\n"
	    "zk_open_file_descriptor_count\t38\nzk_max_file_descriptor_count\t20000\n");
	ck_assert_int_eq(one.data_bytes, 44);
	ck_assert_int_eq(one.slow_syncs, 2);
	ck_assert_int_eq(one.max_files, 20000);
}
END_TEST

START_TEST(invalid_server_replies)
{
	static const char *const texts[] = { "", "\n", "Mode: ", "Mode: \n",
		"Latency min/avg/max:", "Latency min/avg/max: \n", "Zookeeper version: x.y.z\n",
		"Zookeeper version: 99999999999999.1.1", "Outstanding: -5\n", "tickTime=x\n",
		"zk_approximate_data_size\t99999999999999999999999\n" };

	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		struct fact_server one = { .version = { UNKNOWN }, .tick_ms = 1 };

		facts_read_srvr(&one, texts[i], &arena);
		facts_read_conf(&one, texts[i]);
		facts_read_mntr(&one, texts[i]);
		ck_assert_int_eq(one.tick_ms, UNKNOWN);
		ck_assert_int_ne(one.outstanding, -5);
	}
}
END_TEST

int
main(void)
{
	TCase *cases = tcase_create("checks");
	Suite *suite = suite_create("checks");

	tcase_add_checked_fixture(cases, setup, teardown);
	tcase_add_test(cases, healthy_cluster_has_no_problems);
	tcase_add_test(cases, quorum_ports);
	tcase_add_test(cases, server);
	tcase_add_test(cases, unreachable);
	tcase_add_test(cases, ensemble);
	tcase_add_test(cases, version);
	tcase_add_test(cases, session);
	tcase_add_test(cases, disabled_commands);
	tcase_add_test(cases, connection_limit);
	tcase_add_test(cases, quota_use);
	tcase_add_test(cases, data_directory_and_requests);
	tcase_add_test(cases, load);
	tcase_add_test(cases, clocks);
	tcase_add_test(cases, root);
	tcase_add_test(cases, permissions);
	tcase_add_test(cases, structure);
	tcase_add_test(cases, daemons);
	tcase_add_test(cases, daemons_before_the_preceding_release);
	tcase_add_test(cases, output_ports);
	tcase_add_test(cases, worker_on_a_server);
	tcase_add_test(cases, queues);
	tcase_add_test(cases, schedules);
	tcase_add_test(cases, hooks_that_are_addresses);
	tcase_add_test(cases, large_parents_and_foreign_znodes);
	tcase_add_test(cases, access_table);
	tcase_add_test(cases, open_tree_and_missing_keys);
	tcase_add_test(cases, parses_four_letter_words);
	tcase_add_test(cases, invalid_server_replies);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
