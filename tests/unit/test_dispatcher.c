/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the dispatcher's step function on a simulated ensemble. The test acts as the workers and users. */
#include <check.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "codec/json.h"
#include "codec/path.h"
#include "codec/time.h"
#include "codec/wire.h"
#include "core/dispatcher.h"
#include "end_task.h"
#include "tests/sim/ensemble.h"

#define ROOT "/zkq"
#define QUEUE ROOT "/queues/default"

static struct agenda agenda;
static struct ensemble *ensemble;
static char notes[1 << 16];

/* ---- a driver ---- */

static struct arena reply_arena; /* of the reply at hand; here, as a step may be left by longjmp() */
static struct driver *drivers;   /* all of a test, the killed ones too: freed at its end */

struct driver {
	struct driver *next;
	struct dispatcher *dispatcher;
	struct client *client;
	struct plan plan;
	struct wire_pending *pending; /* by cookie */
	uint64_t sent;
	int sessions;
	int64_t wake_ms;
	bool exited;
	bool hangs; /* nothing reaches it, but its session lives */
	int listed; /* so often it has asked for the listing of segment 0 */
	int exit_code;
	char name[8];
	bool probing; /* an FX_PROBE is to be answered */
	uint64_t probe_arg;
	int probes;
	char candidate[64]; /* FX_CANDIDATE */
};

/* What the machine is taken to say of every process that is probed. */
static bool process_dead;

static int64_t
now_ms(void)
{
	return agenda.now_us / 1000;
}

static void step(struct driver *driver, struct core_event *event);

static void
tick(void *context, void *object, uint64_t arg)
{
	struct driver *driver = context;
	struct core_event event = { .kind = EV_TICK };

	(void)object;
	if (driver->dispatcher && (int64_t)arg == driver->wake_ms)
		step(driver, &event);
}

static void
execute_effect(struct driver *driver, const struct zk_request *request)
{
	struct arena arena = { 0 };
	struct raw_request raw;

	driver->listed += request->kind == REQ_LIST && request->node.kind == NODE_SEGMENT && request->node.seg == 0;
	if ((driver->sent & (driver->sent - 1)) == 0) /* a power of two, or none: full */
		driver->pending =
		    realloc(driver->pending, (driver->sent ? driver->sent * 2 : 1) * sizeof *driver->pending);
	/* A passing ck_assert() costs a system call, which is too slow for code that runs on every step. */
	wire_pending_init(&driver->pending[driver->sent], request, now_ms());
	enum rc rc = wire_request(&arena, ROOT, request, &raw);
	if (rc != RC_OK)
		ck_abort_msg("cannot encode a request: %s", rc_word(rc));
	client_send(driver->client, driver->sent++, &raw);
	arena_free(&arena);
}

static void
step(struct driver *driver, struct core_event *event)
{
	if (driver->hangs)
		return;
	event->now_ms = now_ms();
	event->wall_ms = now_ms();
	plan_reset(&driver->plan);
	dispatcher_step(driver->dispatcher, event, &driver->plan);
	for (int i = 0; i < driver->plan.count; i++) {
		const struct effect *effect = &driver->plan.effects[i];

		if (effect->kind == FX_REQUEST)
			execute_effect(driver, &effect->request);
		else if (effect->kind == FX_EXIT)
			driver->exited = true, driver->exit_code = effect->exit_code;
		else if (effect->kind == FX_CANDIDATE)
			snprintf(driver->candidate, sizeof driver->candidate, "%s", effect->candidate);
		else if (effect->kind == FX_PROBE) {
			driver->probing = true;
			driver->probe_arg = effect->probe.arg;
			driver->probes++;
		} else if (effect->kind == FX_NOTE) {
			size_t len = strlen(notes);

			snprintf(notes + len, sizeof notes - len, "%s %s\n", driver->name, effect->note.text);
			if (getenv("ZKQ_TRACE"))
				printf("%6lld %s %s\n", (long long)now_ms(), driver->name, effect->note.text);
		}
	}
	driver->wake_ms = driver->plan.wake_ms;
	if (driver->wake_ms != NEVER)
		agenda_at(&agenda, driver->wake_ms * 1000, tick, driver, NULL, (uint64_t)driver->wake_ms);
	if (driver->probing) {
		struct core_event probed = { .kind = EV_PROBED };

		driver->probing = false;
		probed.probed.arg = driver->probe_arg;
		probed.probed.dead = process_dead;
		step(driver, &probed);
	}
}

static const char *withheld; /* the reply to the next transaction of that name does not arrive */
static uint64_t withheld_cookie;

static void
on_reply(void *context, uint64_t cookie, const struct raw_reply *raw)
{
	struct driver *driver = context;
	struct core_event event = { .kind = EV_REPLY };

	if (!driver->dispatcher)
		return;
	const struct wire_pending *pending = &driver->pending[cookie];
	if (withheld && pending->name && !strcmp(pending->name, withheld)) {
		withheld = NULL;
		withheld_cookie = cookie;
		return;
	}
	const struct raw_reply refused = { .rc = RC_NOAUTH, .failed_op = -1 };
	const bool hidden = pending->kind != REQ_MULTI && !strcmp(pending->node.worker, "hidden");
	arena_reset(&reply_arena);
	wire_reply(&reply_arena, ROOT, pending, hidden ? &refused : raw, now_ms(), &event.reply);
	step(driver, &event);
}

static void
on_watch(void *context, enum watch_kind kind, const char *path)
{
	struct driver *driver = context;
	struct core_event event = { .kind = EV_WATCH };

	event.watch.kind = kind;
	if (driver->dispatcher && path_parse(ROOT, path, &event.watch.node))
		step(driver, &event);
}

static void
on_state(void *context, int state, int64_t session_id, int32_t timeout_ms, bool fresh)
{
	static const enum event_kind kinds[] = { EV_CONNECTED, EV_DISCONNECTED, EV_EXPIRED };
	struct driver *driver = context;
	struct core_event event = { .kind = kinds[state] };

	if (!driver->dispatcher)
		return;
	event.session.id = session_id;
	event.session.timeout_ms = timeout_ms;
	event.session.fresh = fresh;
	if (fresh)
		snprintf(event.session.uuid, sizeof event.session.uuid, "%08x%08x%016x", (unsigned)driver->sessions++,
		    (unsigned)driver->name[1], 7u);
	step(driver, &event);
}

static const struct client_callbacks driver_callbacks = { on_reply, on_watch, on_state };

static const char *no_tree, *former; /* of who is started next */

static struct driver *
driver_on(const char *name, const char *boot)
{
	struct driver *driver = calloc(1, sizeof *driver);
	struct dispatcher_conf conf = { .name = name,
		.host = "h",
		.pid = name[1],
		.boot = boot,
		.start = 1000,
		.seed = 5,
		.no_tree = no_tree,
		.former = former };

	strcpy(driver->name, name);
	driver->dispatcher = dispatcher_new(&conf);
	driver->client = client_new(ensemble, &driver_callbacks, driver, 2000);
	driver->next = drivers;
	drivers = driver;
	return driver;
}

static struct driver *
driver_new(const char *name)
{
	return driver_on(name, "b1");
}

static void
driver_kill(struct driver *driver)
{
	client_kill(driver->client);
	dispatcher_free(driver->dispatcher);
	plan_free(&driver->plan);
	driver->dispatcher = NULL;
}

/* ---- a hand that writes and reads znodes by path ---- */

static struct client *hand;
static bool hand_up;
static enum rc hand_rc;
static int hand_failed_op;
static int replies;

static void
hand_reply(void *context, uint64_t cookie, const struct raw_reply *raw)
{
	(void)context;
	(void)cookie;
	hand_rc = raw->rc;
	hand_failed_op = raw->failed_op;
	replies++;
}

static void
hand_watch(void *context, enum watch_kind kind, const char *path)
{
	(void)context;
	(void)kind;
	(void)path;
}

static void
hand_state(void *context, int state, int64_t session_id, int32_t timeout_ms, bool fresh)
{
	(void)context;
	(void)session_id;
	(void)timeout_ms;
	(void)fresh;
	hand_up = state == CLIENT_CONNECTED;
}

static const struct client_callbacks hand_callbacks = { hand_reply, hand_watch, hand_state };

static void
run_ms(int64_t ms)
{
	agenda_run(&agenda, agenda.now_us + ms * 1000);
}

/* Ops of one multi, collected by op(). */
static struct raw_op ops[300];
static int op_count;

static void __attribute__((format(printf, 4, 5)))
op(enum op_kind kind, int flags, const char *data, const char *format, ...)
{
	static char paths[300][512], datas[300][1024];
	va_list list;
	struct raw_op *raw = &ops[op_count];

	va_start(list, format);
	vsnprintf(paths[op_count], sizeof paths[0], format, list);
	va_end(list);
	snprintf(datas[op_count], sizeof datas[0], "%s", data ? data : "");
	*raw = (struct raw_op){ .kind = kind,
		.path = paths[op_count],
		.data = datas[op_count],
		.len = strlen(datas[op_count]),
		.version = ANY_VERSION,
		.flags = flags };
	op_count++;
}

static enum rc
do_ops(struct client *client)
{
	struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = op_count };
	int before = replies;

	client_send(client, 0, &request);
	for (int i = 0; i < 1000 && replies == before; i++)
		run_ms(1);
	ck_assert_msg(replies == before + 1, "no reply");
	op_count = 0;
	return hand_rc;
}

static int
by_name(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Children of a path, sorted, in one string; "" when there are none, "-" when no node. */
static const char *
children(const char *format, ...)
{
	static char out[1 << 16];
	char path[512];
	va_list list;

	va_start(list, format);
	vsnprintf(path, sizeof path, format, list);
	va_end(list);
	const struct znode *node = tree_find(ensemble_tree(ensemble), path);
	const char *names[1024];
	int count = 0;
	out[0] = '\0';
	if (!node)
		return "-";
	for (const struct znode *child = node->children; child && count < 1024; child = child->next)
		names[count++] = child->name;
	qsort(names, (size_t)count, sizeof *names, by_name);
	for (int i = 0; i < count; i++)
		strcat(strcat(out, names[i]), " ");
	return out;
}

static const char *
data_of(const char *format, ...)
{
	char path[512];
	va_list list;

	va_start(list, format);
	vsnprintf(path, sizeof path, format, list);
	va_end(list);
	const struct znode *node = tree_find(ensemble_tree(ensemble), path);
	return !node ? "-" : node->blob ? node->blob->data : "";
}

/* ---- a worker and a user by hand ---- */

static struct client *worker;

static struct queue_count tally; /* what reports say of ended tasks; without a queue nothing */

static const char *
report(int r, int slots, int ahead, int low, int returned)
{
	static char text[2048];
	struct rec_report rec = { .lost_after_ms = 3000,
		.r = (uint32_t)r,
		.process = { "h", "b", 1, 1 },
		.low = (uint64_t)low,
		.slots = slots,
		.prefetch = ahead,
		.load1 = -1 };
	uint64_t last[1] = { (uint64_t)returned };
	struct record record = { .kind = REC_REPORT, .report = rec };
	struct arena arena = { 0 };
	size_t len;

	record.report.counts = &tally;
	record.report.counts_count = tally.queue != NULL;
	if (returned) {
		record.report.returned_total = 1;
		record.report.returned_last = last;
		record.report.returned_count = 1;
	}
	snprintf(text, sizeof text, "%s", record_encode(&arena, &record, &len));
	arena_free(&arena);
	return text;
}

static const char *
worker_record(const char *inc, int r)
{
	static char text[1024];
	static const char *const queues[] = { "default" };
	struct record record = { .kind = REC_WORKER,
		.worker = {
		    .r = (uint32_t)r, .process = { "h", "b", 2, 2 }, .slots = 2, .queues = queues, .queue_count = 1 } };
	struct arena arena = { 0 };
	size_t len;

	strcpy(record.worker.inc, inc);
	snprintf(text, sizeof text, "%s", record_encode(&arena, &record, &len));
	arena_free(&arena);
	return text;
}

static void
register_worker(int slots, int ahead)
{
	worker = client_new(ensemble, &hand_callbacks, NULL, 2000);
	run_ms(200);
	op(OP_CREATE, CREATE_EPHEMERAL, worker_record("aaaaaaaa", 1), ROOT "/workers/w1");
	op(OP_CREATE, 0, report(1, slots, ahead, 0, 0), ROOT "/assign/w1.aaaaaaaa");
	op(OP_CREATE, CREATE_EPHEMERAL, "", ROOT "/assign/w1.aaaaaaaa/live-1");
	ck_assert_int_eq(do_ops(worker), RC_OK);
}

static void
register_class(void)
{
	op(OP_CREATE, 0, class_default_text, QUEUE "/classes/%016llx", (unsigned long long)class_default_hash());
	do_ops(hand);
}

static void
submit(int priority, const char *token)
{
	op(OP_CHECK, 0, "", QUEUE "/tasks/0");
	ops[0].version = 0;
	op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}", QUEUE "/tasks/0/%d.%016llx.-.%s-", priority,
	    (unsigned long long)class_default_hash(), token);
	ck_assert_int_eq(do_ops(hand), RC_OK);
}

/* Name of the i-th claim in the folder, "" when there is none. */
static const char *
claim_name(int i)
{
	static char name[256];
	char all[1 << 16];
	char *save = NULL;

	snprintf(all, sizeof all, "%s", children(ROOT "/assign/w1.aaaaaaaa"));
	for (char *word = strtok_r(all, " ", &save); word; word = strtok_r(NULL, " ", &save))
		if (strchr("0123456789", word[0]) && i-- == 0) {
			snprintf(name, sizeof name, "%s", word);
			return name;
		}
	return "";
}

static struct driver *d1;
static struct dispatcher_view view;

static void
setup(void)
{
	struct ensemble_conf conf = {
		.servers = 1, .latency_us = 1000, .commit_us = 500, .lag_us = 0, .tick_ms = 100, .reconnect_us = 20000
	};

	notes[0] = '\0';
	tally.queue = NULL;
	agenda_init(&agenda, 3);
	ensemble = ensemble_new(&conf, &agenda, NULL, NULL);
	hand = client_new(ensemble, &hand_callbacks, NULL, 20000);
	d1 = driver_new("d1");
	run_ms(500);
}

static void
teardown(void)
{
	driver_kill(d1);
	ensemble_free(ensemble);
	agenda_free(&agenda);
	arena_free(&reply_arena);
	while (drivers) {
		struct driver *driver = drivers;

		drivers = driver->next;
		for (uint64_t i = 0; i < driver->sent; i++)
			wire_pending_free(&driver->pending[i]);
		free(driver->pending);
		free(driver);
	}
}

static void
look(const struct driver *driver)
{
	dispatcher_view(driver->dispatcher, &view);
}

#define CANCEL "{\"v\":1,\"end\":\"cancelled\"}"

START_TEST(test_creates_the_tree)
{
	look(d1);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	ck_assert_str_eq(children(ROOT), "assign candidates drain history limits queues retired roster store workers ");
	ck_assert_str_eq(children(QUEUE),
	    "classes cursors done hooks inbox jobs keys logkeys moved pause requests "
	    "retry schedules signing-key storekeys tasks ");
	ck_assert_str_eq(children(QUEUE "/tasks"), "0 ");
}
END_TEST

static void
delete_all(const char *path)
{
	const struct znode *node = tree_find(ensemble_tree(ensemble), path);
	char below[512];

	while (node->children) {
		snprintf(below, sizeof below, "%s/%s", path, node->children->name);
		delete_all(below);
	}
	op(OP_DELETE, 0, NULL, "%s", path);
	ck_assert_int_eq(do_ops(hand), RC_OK);
}

/*
 * A dispatcher that may not create the tree exits if there is none, and creates nothing. It works normally in an
 * existing tree, and waits for a new one if that is deleted.
 */
START_TEST(test_no_tree)
{
	teardown();
	no_tree = "no key: do this";
	setup();
	ck_assert(d1->exited && d1->exit_code == 78);
	ck_assert_str_eq(notes, "d1 dispatcher d1: no key: do this\n");
	ck_assert_str_eq(children(ROOT), "-");
	no_tree = NULL;
	struct driver *maker = driver_new("d2");
	run_ms(500);
	driver_kill(maker);
	no_tree = "no key";
	struct driver *guest = driver_new("d3");
	run_ms(5000);
	look(guest);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	delete_all(ROOT);
	run_ms(10000);
	ck_assert(!guest->exited && strstr(notes, "d3 dispatcher d3: no key\n"));
	ck_assert_str_eq(children(ROOT), "-");
	no_tree = NULL;
	maker = driver_new("d4");
	run_ms(500);
	driver_kill(maker);
	run_ms(5000);
	look(guest);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	driver_kill(guest);
}
END_TEST

/* The current leader recreates deleted parts of the tree; without R/workers, no worker could register. */
START_TEST(test_deleted_znodes_are_recreated)
{
	static const char *const parts[] = { "workers", "roster", "assign", "retired", "drain", "limits" };

	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
		op(OP_DELETE, 0, NULL, ROOT "/%s", parts[i]);
		ck_assert_int_eq(do_ops(hand), RC_OK);
		run_ms(i ? 3000 : 12000); /* a new leader has not looked at them yet */
		ck_assert_str_eq(children(ROOT),
		    "assign candidates drain history limits queues retired roster store workers ");
	}
	look(d1);
	ck_assert_int_eq(view.role, ROLE_LEADER);
}
END_TEST

static const struct znode *
class_znode(int i, char text[64])
{
	char path[256];

	snprintf(text, 64, "{\"v\":1,\"crash_limit\":%d}", 100 + i);
	snprintf(path, sizeof path, QUEUE "/classes/%016llx", (unsigned long long)text_hash(text, strlen(text)));
	return tree_find(ensemble_tree(ensemble), path);
}

static void
make_classes(int from, int to)
{
	for (int i = from; i < to; i++) {
		char text[64];

		class_znode(i, text);
		op(OP_CREATE, 0, text, QUEUE "/classes/%016llx", (unsigned long long)text_hash(text, strlen(text)));
		if (op_count == 200 || i == to - 1)
			ck_assert_int_eq(do_ops(hand), RC_OK);
	}
}

static int
classes_there(int count)
{
	char text[64];
	int there = 0;

	for (int i = 0; i < count; i++)
		there += class_znode(i, text) != NULL;
	return there;
}

/* After too many classes were submitted, those that no task uses are deleted, so the queue keeps accepting new ones. */
START_TEST(test_unused_classes_are_deleted)
{
	const struct znode *folder = tree_find(ensemble_tree(ensemble), QUEUE "/classes");
	char text[64];

	make_classes(0, 3);
	class_znode(1, text);
	op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}", QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaaa-",
	    (unsigned long long)text_hash(text, strlen(text)));
	ck_assert_int_eq(do_ops(hand), RC_OK);
	make_classes(3, CLASSES_KEPT);
	run_ms(2000);
	ck_assert_int_eq(classes_there(CLASSES_KEPT), CLASSES_KEPT);
	make_classes(CLASSES_KEPT, CLASSES_KEPT + 10);
	run_ms(1000);
	ck_assert_int_eq(classes_there(CLASSES_KEPT + 10), CLASSES_KEPT + 10); /* their tasks may be on their way */
	run_ms(70000);
	int left = classes_there(CLASSES_KEPT + 10);
	ck_assert_int_ge(left, CLASSES_KEPT / 2);
	ck_assert_int_le(left, CLASSES_KEPT);
	ck_assert_int_eq(class_znode(1, text)->stat.version, 0);
	ck_assert_int_eq(folder->stat.version % 2, 0);
}
END_TEST

/* A leader died during the cleanup. The next one reopens the classes that are in use, and deletes the others. */
START_TEST(test_class_cleanup_resumes_after_failover)
{
	const struct znode *folder = tree_find(ensemble_tree(ensemble), QUEUE "/classes");
	char text[64];

	make_classes(0, 3);
	for (int i = 0; i < 2; i++) {
		class_znode(i, text);
		op(OP_SET, 0, text, QUEUE "/classes/%016llx", (unsigned long long)text_hash(text, strlen(text)));
	}
	op(OP_SET, 0, "", QUEUE "/classes");
	op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}", QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaaa-",
	    (unsigned long long)text_hash(text, strlen(text)));
	ck_assert_int_eq(do_ops(hand), RC_OK);
	driver_kill(d1);
	d1 = driver_new("d1");
	run_ms(8000);
	ck_assert_ptr_null(class_znode(0, text));
	ck_assert_int_eq(class_znode(1, text)->stat.version, 0);
	ck_assert_int_eq(class_znode(2, text)->stat.version, 0);
	ck_assert_int_eq(folder->stat.version % 2, 0);
}
END_TEST

/* d1 leads, and there is no other candidate. */
static void
leads_alone(void)
{
	const char *names = children(ROOT "/candidates");

	look(d1);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	ck_assert_msg(strchr(names, ' ') == names + strlen(names) - 1, "%s", names);
}

/*
 * With servers that never restore a session, a leader does not wait behind its own former candidate, whether or not it
 * learned that znode's name. Requests still in flight from the old session fail.
 */
START_TEST(test_session_not_restored)
{
	static const struct mishap cut = { .kind = MISHAP_CUT_AFTER };

	driver_kill(d1);
	d1 = driver_on("d5", NULL); /* it cannot tell its own candidate by the record */
	run_ms(3000);
	for (int i = 0; i < 3; i++) {
		client_orphan(d1->client);
		run_ms(300);
		leads_alone();
	}
	driver_kill(d1);
	d1 = driver_new("d6");
	run_ms(3000);
	client_orphan(d1->client);
	for (int i = 0; i < 300 && client_session(d1->client); i++)
		run_ms(1);
	client_mishap(d1->client, &cut); /* it never hears that its candidate was created */
	for (int i = 0; i < 300 && !client_connected(d1->client); i++)
		run_ms(1);
	for (int i = 0; i < 300 && client_connected(d1->client); i++)
		run_ms(1);
	client_orphan(d1->client);
	run_ms(300);
	leads_alone();
}
END_TEST

/*
 * The replacement of a killed dispatcher removes its candidate without inspecting any process, so the next in line
 * leads.
 */
START_TEST(test_replacement_removes_old_candidate)
{
	struct driver *d2 = driver_on("d2", NULL), *again;

	run_ms(300);
	former = d1->candidate;
	driver_kill(d1);
	again = driver_on("d7", NULL);
	former = NULL;
	run_ms(300);
	look(d2);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	look(again);
	ck_assert_int_eq(view.role, ROLE_CANDIDATE);
	driver_kill(d2);
	d1 = again;
}
END_TEST

/* A restarted dispatcher does not wait for its dead predecessor's session, and leaves other candidates alone. */
START_TEST(test_restart_does_not_wait_for_predecessor)
{
	struct driver *d2 = driver_new("d2"), *away, *again;

	process_dead = false;
	run_ms(300);
	look(d2);
	ck_assert_int_eq(view.role, ROLE_CANDIDATE);
	driver_kill(d2);
	process_dead = true;
	driver_kill(d1);
	away = driver_on("d3", "b2");
	run_ms(300);
	look(away);
	ck_assert_int_eq(view.role, ROLE_CANDIDATE); /* another boot proves nothing */
	again = driver_new("d4");
	run_ms(300);
	ck_assert_int_eq(again->probes, 2);
	look(away);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	look(again);
	ck_assert_int_eq(view.role, ROLE_CANDIDATE);
	driver_kill(away);
	driver_kill(again);
	d1 = driver_new("d1");
}
END_TEST

/* A candidate that no session owns would never disappear, and would block all candidates behind it. */
START_TEST(test_candidate_without_a_session)
{
	struct driver *d2;

	op(OP_CREATE, 0, "junk", ROOT "/candidates/ffffffffffffffffffffffffffffffff-n_0000000000");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	d2 = driver_new("d2");
	run_ms(300);
	ck_assert_ptr_null(strstr(children(ROOT "/candidates"), "ffffffff"));
	look(d1);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	driver_kill(d2);
}
END_TEST

/* A new leader does not wait for a worker that never existed and whose report names no registration. */
START_TEST(test_worker_znode_without_registration)
{
	op(OP_CREATE, 0, "{\"v\":1,\"lost_after\":1.0}", ROOT "/assign/ghost.aaaaaaab");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	client_expire(d1->client);
	run_ms(1000);
	register_class();
	register_worker(2, 0);
	submit(5, "aaaaaaaaaaa1");
	run_ms(1000);
	look(d1);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	ck_assert_int_eq(view.claimed, 1);
}
END_TEST

/* An unreadable znode may hold claims unless it is empty. A server does not always report the number of children. */
START_TEST(test_unreadable_worker_znode)
{
	op(OP_CREATE, 0, "{}", ROOT "/assign/hidden.aaaaaaab");
	op(OP_CREATE, 0, "", ROOT "/assign/hidden.aaaaaaab/child");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	client_expire(d1->client);
	run_ms(1000);
	register_class();
	register_worker(2, 0);
	submit(5, "aaaaaaaaaaa1");
	run_ms(30000);
	look(d1);
	ck_assert_int_eq(view.claimed, 0);
	ck_assert_ptr_nonnull(strstr(notes,
	    "worker hidden: not allowed to list the assignment znode of incarnation aaaaaaab: it may contain claims"));
	op(OP_DELETE, 0, "", ROOT "/assign/hidden.aaaaaaab/child");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(15000);
	look(d1);
	ck_assert_int_eq(view.claimed, 1);
	ck_assert_ptr_null(strstr(children(ROOT "/assign"), "hidden"));
}
END_TEST

START_TEST(test_assign_and_finish)
{
	register_class();
	register_worker(2, 0);
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	run_ms(200);
	submit(9, "aaaaaaaaaaa3");
	submit(5, "aaaaaaaaaaa4");
	run_ms(500);
	look(d1);
	ck_assert_int_eq(view.claimed + view.waiting, 4);
	ck_assert_ptr_nonnull(strstr(claim_name(0), "1:default:0:5."));
	ck_assert_ptr_nonnull(strstr(claim_name(1), "2:default:0:5."));
	/* A higher priority takes what would run behind: with no assign-ahead only slots count. */
	ck_assert_ptr_null(strstr(claim_name(2), ":9."));
	/* The first is finished. */
	char claim[256];
	snprintf(claim, sizeof claim, "%s", claim_name(0));
	op(OP_DELETE, 0, "", ROOT "/assign/w1.aaaaaaaa/%s", claim);
	op(OP_DELETE, 0, "", QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaa1-0000000000",
	    (unsigned long long)class_default_hash());
	op(OP_CREATE, 0, "{}", QUEUE "/done/0/aaaaaaaaaaa1");
	op(OP_SET, 0, report(1, 2, 0, 1, 0), ROOT "/assign/w1.aaaaaaaa");
	ck_assert_int_eq(do_ops(worker), RC_OK);
	run_ms(500);
	ck_assert_ptr_nonnull(strstr(claim_name(1), "3:default:0:9."));
	look(d1);
	ck_assert_int_eq(view.claimed, 2);
	ck_assert_int_eq(view.waiting, 1);
}
END_TEST

/* Whether the one candidate's record holds the text. */
static bool
own_says(const char *text)
{
	char path[256];

	snprintf(path, sizeof path, ROOT "/candidates/%s", children(ROOT "/candidates"));
	path[strcspn(path, " \n")] = '\0';
	return strstr(data_of(path), text) != NULL;
}

/* A hung leader keeps its session, so the next in line removes it. A leader that is merely idle is left alone. */
START_TEST(test_hung_leader_is_removed)
{
	register_class();
	register_worker(2, 0);
	struct driver *d2 = driver_new("d2"), *d3;
	run_ms(1000);
	d3 = driver_new("d3");
	run_ms(600000);
	look(d1);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	d1->hangs = true;
	submit(5, "aaaaaaaaaaa1");
	run_ms(90000);
	look(d2);
	ck_assert_int_eq(view.role, ROLE_CANDIDATE);
	run_ms(60000);
	look(d2);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	ck_assert_int_eq(view.claimed, 1);
	look(d3);
	ck_assert_int_eq(view.role, ROLE_CANDIDATE);
	ck_assert(strstr(notes, "d2 dispatcher d2: removing the leader d1, which has sent no heartbeat for 12"));
	driver_kill(d2);
	driver_kill(d3);
}
END_TEST

/* The next in line hangs, too. */
START_TEST(test_leader_and_standby_hang)
{
	register_class();
	register_worker(2, 0);
	struct driver *d2 = driver_new("d2"), *d3;
	run_ms(1000);
	d3 = driver_new("d3");
	run_ms(60000);
	d1->hangs = d2->hangs = true;
	submit(5, "aaaaaaaaaaa1");
	run_ms(450000);
	look(d3);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	ck_assert_int_eq(view.claimed, 1);
	driver_kill(d2);
	driver_kill(d3);
}
END_TEST

/* A standby reads no segment. When it takes over, it sees each closed segment as it is then. */
START_TEST(test_closed_segment_at_takeover)
{
	static const struct {
		const char *change;
		int lists, claimed;
	} rows[] = { { NULL, 1, 3 },
		/* who holds a task watches its segment from then on */ { "+c.aaaaaaaaaaa2.hold", 2, 2 },
		{ "-aaaaaaaaaaa2", 1, 2 }, { "-aaaaaaaaaaa2 +", 1, 3 }, { "retry/0/aaaaaaaaaaa2", 1, 2 },
		{ "cut", 1, 3 } };
	char name[128];

	register_class();
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	submit(5, "aaaaaaaaaaa3");
	op(OP_SET, 0, "", QUEUE "/tasks/0");
	op(OP_SET, 0, "{\"v\":1,\"tail\":1}", QUEUE "/tasks");
	op(OP_CREATE, 0, "", QUEUE "/tasks/1");
	op(OP_CREATE, 0, "", QUEUE "/done/1");
	op(OP_CREATE, 0, "", QUEUE "/retry/1");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	struct driver *d2 = driver_new("d2");
	run_ms(100000);
	ck_assert_int_eq(d2->listed, 0);
	snprintf(name, sizeof name, QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaa2-0000000001",
	    (unsigned long long)class_default_hash());
	if (rows[_i].change && *rows[_i].change == '+')
		op(OP_CREATE, 0, "{\"v\":1}", QUEUE "/tasks/0/%s", rows[_i].change + 1);
	if (rows[_i].change && *rows[_i].change == '-')
		op(OP_DELETE, 0, "", "%s", name);
	if (rows[_i].change && *rows[_i].change == 'r')
		op(OP_CREATE, 0, "{\"v\":1,\"runs\":1,\"delay\":3600}", QUEUE "/%s", rows[_i].change);
	if (rows[_i].change && strchr(rows[_i].change, ' ')) { /* as many as before, but another one */
		name[strlen(name) - 12] = '9';
		op(OP_CREATE, 0, "{\"v\":1,\"argv\":[\"true\"]}", "%s", name);
	}
	if (op_count)
		ck_assert_int_eq(do_ops(hand), RC_OK);
	else if (rows[_i].change) { /* what changes between two connections may not be told */
		client_cut(d2->client);
		run_ms(10000);
	}
	driver_kill(d1);
	run_ms(5000);
	register_worker(10, 0);
	run_ms(2000);
	look(d2);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	ck_assert_int_eq(view.claimed, rows[_i].claimed);
	ck_assert_int_eq(d2->listed, rows[_i].lists);
	driver_kill(d2);
}
END_TEST

/* A worker with an implausible report gets no tasks until it sends a valid one. */
START_TEST(test_implausible_report)
{
	static const struct {
		const char *text;
		bool good;
	} rows[] = {
		{ "{\"v\":1,\"r\":1,\"lost_after\":3,\"slots\":2,\"at\":\"2001-01-01T00:00:00.000Z\"}", true },
		{ "{\"v\":1,\"r\":1,\"lost_after\":3,\"slots\":2,\"at\":\"2099-01-01T00:00:00.000Z\"}", false },
		{ "{\"v\":1,\"r\":1,", false },
		{ "{\"v\":1,\"r\":1,\"lost_after\":3,\"slots\":2,\"load\":{\"load1\":NaN}}", false },
		{ "{\"v\":1,\"r\":1,\"lost_after\":3,\"slots\":-2}", false },
		/* the second claim is still to come */
		{ "{\"v\":1,\"r\":1,\"lost_after\":3,\"slots\":2,\"low\":2}", false },
	};

	register_class();
	register_worker(2, 0);
	submit(5, "aaaaaaaaaaa1");
	run_ms(500);
	op(OP_SET, ANY_VERSION, rows[_i].text, ROOT "/assign/w1.aaaaaaaa");
	ck_assert_int_eq(do_ops(worker), RC_OK);
	run_ms(500);
	submit(5, "aaaaaaaaaaa2");
	run_ms(1000);
	look(d1);
	ck_assert_int_eq(view.claimed, rows[_i].good ? 2 : 1);
	/* Only a leader knows what was assigned: it tells. */
	ck_assert_int_eq(own_says("\"distrusted\":{\"w1.aaaaaaaa\":"), _i == 5);
	op(OP_SET, ANY_VERSION, report(1, 2, 0, 0, 0), ROOT "/assign/w1.aaaaaaaa");
	ck_assert_int_eq(do_ops(worker), RC_OK);
	run_ms(1000);
	look(d1);
	ck_assert_int_eq(view.claimed, 2);
	ck_assert(!own_says("distrusted"));
}
END_TEST

/* The last report of a lost worker resolves claims that the leader never created. Its real claim is still revoked. */
START_TEST(test_revoke_after_implausible_report)
{
	register_class();
	register_worker(2, 0);
	submit(5, "aaaaaaaaaaa1");
	run_ms(500);
	op(OP_SET, ANY_VERSION, "{\"v\":1,\"r\":1,\"lost_after\":3,\"slots\":2,\"done\":[\"2-2000\"]}",
	    ROOT "/assign/w1.aaaaaaaa");
	ck_assert_int_eq(do_ops(worker), RC_OK);
	run_ms(1000);
	ck_assert(own_says("distrusted"));
	client_expire(worker);
	run_ms(2000);
	look(d1);
	ck_assert_int_eq(view.claimed, 1); /* lost_after has not passed */
	run_ms(3000);
	look(d1);
	ck_assert_int_eq(view.revoked_total, 1);
	ck_assert_int_eq(view.waiting, 1);
	ck_assert_str_eq(children(ROOT "/assign"), "");
}
END_TEST

/*
 * The leader misses the watch event of the report that ends a task, and then sees a newer zxid. So no watch repeats the
 * event after the reconnect.
 */
START_TEST(test_watch_lost)
{
	char claim[256];

	register_class();
	register_worker(2, 0);
	submit(5, "aaaaaaaaaaa1");
	run_ms(500);
	snprintf(claim, sizeof claim, "%s", claim_name(0));
	ensemble_conf(ensemble)->drop_watch_ppm = 1000000;
	op(OP_DELETE, 0, "", ROOT "/assign/w1.aaaaaaaa/%s", claim);
	op(OP_DELETE, 0, "", QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaa1-0000000000",
	    (unsigned long long)class_default_hash());
	op(OP_CREATE, 0, "{}", QUEUE "/done/0/aaaaaaaaaaa1");
	op(OP_SET, 0, report(1, 1, 0, 1, 0), ROOT "/assign/w1.aaaaaaaa");
	ck_assert_int_eq(do_ops(worker), RC_OK);
	run_ms(100);
	ensemble_conf(ensemble)->drop_watch_ppm = 0;
	op(OP_SET, ANY_VERSION, "{}", QUEUE "/pause");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(500);
	look(d1);
	ck_assert_int_eq(view.claimed, 1);
	client_cut(d1->client);
	run_ms(2000);
	look(d1);
	ck_assert_int_eq(view.claimed, 0);
}
END_TEST

/*
 * Another client marks a queue as deleted at each step of its deletion, including while the leader's own marking or
 * cleanup multi is in flight. The replies must not touch freed memory, which the sanitizer checks.
 */
START_TEST(test_queue_marked_deleted_by_another_client)
{
	op(OP_SET, 0, "{\"v\":1,\"deleting\":true}", QUEUE);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(_i < 20 ? _i : 980 + _i); /* the first steps; the record is written a second later */
	op(OP_SET, 0, "{\"v\":1,\"deleting\":true,\"deleted\":true,\"next\":1}", QUEUE);
	do_ops(hand);
	run_ms(_i % 7);
	op(OP_SET, 0, "{\"v\":1}", QUEUE); /* and that it is not, after all */
	do_ops(hand);
	run_ms(_i % 5);
	op(OP_SET, 0, "{\"v\":1,\"deleting\":true,\"deleted\":true,\"next\":1}", QUEUE);
	do_ops(hand);
	run_ms(5000);
	ck_assert_str_eq(children(ROOT "/queues"), "");
	look(d1);
	ck_assert_int_eq(view.role, ROLE_LEADER);
}
END_TEST

/* A running task was held manually. Its claim is still revoked, and the task stays held. */
START_TEST(test_revoke_and_hold)
{
	static const char text[] = "{\"v\":1,\"mode\":\"exclusive\",\"on_lost\":\"hold\",\"crash_limit\":5}";
	unsigned long long hash = text_hash(text, strlen(text));

	op(OP_CREATE, 0, text, QUEUE "/classes/%016llx", hash);
	do_ops(hand);
	register_worker(2, 0);
	for (int i = 1; i <= 2; i++)
		op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}",
		    QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaa%d-", hash, i);
	do_ops(hand);
	run_ms(500);
	for (int i = 0; i < 2; i++)
		op(OP_SET, 0, "started", ROOT "/assign/w1.aaaaaaaa/%s", claim_name(i));
	op(OP_CREATE, 0, "{\"v\":1,\"by\":\"me\"}", QUEUE "/tasks/0/c.aaaaaaaaaaa1.hold");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	client_expire(worker);
	run_ms(5000);
	look(d1);
	ck_assert_int_eq(view.revoked_total, 2);
	ck_assert_int_eq(view.held, 2);
	ck_assert_ptr_nonnull(strstr(data_of(QUEUE "/tasks/0/c.aaaaaaaaaaa1.hold"), "me"));
	ck_assert_ptr_nonnull(strstr(data_of(QUEUE "/tasks/0/c.aaaaaaaaaaa2.hold"), "its worker was lost"));
}
END_TEST

/* An at-most-once task is lost with its worker, even if the new leader could not read its class at first. */
START_TEST(test_revoke_of_an_unreadable_class)
{
	static const char text[] = "{\"v\":1,\"mode\":\"at-most-once\",\"on_lost\":\"requeue\",\"crash_limit\":5}";
	unsigned long long hash = text_hash(text, strlen(text));
	struct driver *d2 = driver_new("d2");

	op(OP_CREATE, 0, text, QUEUE "/classes/%016llx", hash);
	do_ops(hand);
	register_worker(1, 0);
	op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}", QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaa1-",
	    hash);
	do_ops(hand);
	run_ms(500);
	op(OP_SET, 0, "started", ROOT "/assign/w1.aaaaaaaa/%s", claim_name(0));
	op(OP_SET, ANY_VERSION, "?", QUEUE "/classes/%016llx", hash);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	client_expire(d1->client);
	client_expire(worker);
	run_ms(10000);
	ck_assert_str_ne(claim_name(0), "");
	op(OP_SET, ANY_VERSION, text, QUEUE "/classes/%016llx", hash);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(20000);
	ck_assert_str_eq(children(QUEUE "/tasks/0"), "");
	ck_assert_ptr_nonnull(strstr(data_of(QUEUE "/done/0/aaaaaaaaaaa1"), "lost"));
	driver_kill(d2);
}
END_TEST

START_TEST(test_take_over)
{
	struct driver *d2 = driver_new("d2");

	register_class();
	register_worker(1, 0);
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	run_ms(300);
	client_expire(d1->client);
	run_ms(500);
	look(d2);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	ck_assert_int_eq(view.claimed, 1);
	ck_assert_int_eq(view.waiting, 1);
	/* The claim is returned: the slot is assigned again, under a number of the new leader's own. */
	char claim[256];
	snprintf(claim, sizeof claim, "%s", claim_name(0));
	op(OP_DELETE, 0, "", ROOT "/assign/w1.aaaaaaaa/%s", claim);
	op(OP_SET, 0, report(1, 1, 0, 1, 1), ROOT "/assign/w1.aaaaaaaa");
	ck_assert_int_eq(do_ops(worker), RC_OK);
	run_ms(300);
	ck_assert_ptr_nonnull(strstr(claim_name(0), "1000000001:default:0:5."));
	/* The slot went to the next task while the retry record of the first was read. */
	ck_assert_ptr_nonnull(strstr(claim_name(0), "aaaaaaaaaaa2"));
	look(d2);
	ck_assert_int_eq(view.waiting, 1);
	driver_kill(d2);
}
END_TEST

static void
keep_queue(void *context, const struct queue_view *one)
{
	*(struct queue_view *)context = *one;
}

static struct queue_view
queue_of(const struct driver *driver)
{
	struct queue_view queue = { 0 };

	dispatcher_each_queue(driver->dispatcher, now_ms(), keep_queue, &queue);
	return queue;
}

/* The counters cover only what happened under this leader; the next leader starts at 0. */
START_TEST(test_counters_restart_with_each_leader)
{
	struct driver *d2 = driver_new("d2");
	struct queue_view queue;
	char claim[256];

	register_class();
	register_worker(1, 0);
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	run_ms(1000);
	queue = queue_of(d1);
	ck_assert_uint_eq(queue.counts.submitted, 2);
	ck_assert_uint_eq(queue.counts.assigned, 1);
	ck_assert_uint_eq(queue.waiting, 1);
	ck_assert_uint_eq(queue.claimed, 1);
	ck_assert_int_gt(queue.oldest_ms, 900);
	ck_assert_int_le(queue.oldest_ms, 1010); /* includes the time that the reply to the submit took */
	snprintf(claim, sizeof claim, "%s", claim_name(0));
	op(OP_DELETE, 0, "", ROOT "/assign/w1.aaaaaaaa/%s", claim);
	op(OP_DELETE, 0, "", QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaa1-0000000000",
	    (unsigned long long)class_default_hash());
	op(OP_CREATE, 0, "{}", QUEUE "/done/0/aaaaaaaaaaa1");
	tally = (struct queue_count){ .queue = "default", .done = 1 };
	op(OP_SET, 0, report(1, 1, 0, 1, 0), ROOT "/assign/w1.aaaaaaaa");
	ck_assert_int_eq(do_ops(worker), RC_OK);
	submit(5, "aaaaaaaaaaa3");
	op(OP_CREATE, 0, CANCEL, QUEUE "/requests/0.aaaaaaaaaaa3");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(500);
	queue = queue_of(d1);
	ck_assert_uint_eq(queue.counts.submitted, 3);
	ck_assert_uint_eq(queue.counts.assigned, 2);
	ck_assert_uint_eq(queue.counts.done, 1);
	ck_assert_uint_eq(queue.counts.failed, 0);
	ck_assert_uint_eq(queue.counts.cancelled, 1);
	ck_assert_int_eq(queue.oldest_ms, -1);
	look(d1);
	ck_assert_int_gt(view.last_end_wall_ms, 0);
	ck_assert_uint_eq(view.workers, 1);
	ck_assert_uint_eq(view.slots, 1);
	client_expire(d1->client);
	client_expire(worker);
	run_ms(500);
	look(d1);
	ck_assert_uint_eq(view.elections_lost_total, 1);
	look(d2);
	ck_assert_uint_eq(view.elections_won_total, 1);
	ck_assert_uint_eq(view.workers_lost, 1);
	ck_assert_uint_eq(view.slots, 0);
	run_ms(4000);
	queue = queue_of(d2);
	ck_assert_uint_eq(queue.counts.worker_lost, 1);
	ck_assert_uint_eq(queue.counts.submitted + queue.counts.assigned + queue.counts.done, 0);
	ck_assert_uint_eq(queue.waiting, 1);
	driver_kill(d2);
}
END_TEST

/* What a listing of the segment shows of conditions. */
static const char *
conditions(void)
{
	static char text[1024];
	char *save = NULL, names[1 << 12];

	text[0] = '\0';
	snprintf(names, sizeof names, "%s", children(QUEUE "/tasks/0"));
	for (char *name = strtok_r(names, " ", &save); name; name = strtok_r(NULL, " ", &save))
		if (!strncmp(name, "c.", 2))
			snprintf(text + strlen(text), sizeof text - strlen(text), "%s ", name);
	return text;
}

static void
ask(const char *wanted, const char *name)
{
	op(OP_CREATE, 0, wanted, QUEUE "/requests/%s", name);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(100);
}

/* Tasks are held, released, and both at once. Each request is deleted once it has been applied. */
START_TEST(test_hold_and_release_requests)
{
	register_class();
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	submit(5, "aaaaaaaaaaa3");
	ask("{\"v\":1,\"hold\":true,\"priority\":7,\"by\":\"me\"}", "0.aaaaaaaaaaa1");
	ck_assert_str_eq(conditions(), "c.aaaaaaaaaaa1.hold ");
	ck_assert_str_eq(data_of(QUEUE "/tasks/0/c.aaaaaaaaaaa1.hold"), "{\"v\":1,\"by\":\"me\"}");
	ck_assert_ptr_nonnull(strstr(children(QUEUE "/tasks/0"), "7."));
	ask("{\"hold\":true,\"tasks\":[\"aaaaaaaaaaa2\",\"aaaaaaaaaaa3\",\"aaaaaaaaaaa9\"]}", "0.zzzzzzzzzzz1");
	ck_assert_str_eq(conditions(), "c.aaaaaaaaaaa1.hold c.aaaaaaaaaaa2.hold c.aaaaaaaaaaa3.hold ");
	look(d1);
	ck_assert_int_eq(view.held, 3);
	ask("{\"hold\":false}", "0.aaaaaaaaaaa2");
	ck_assert_str_eq(conditions(), "c.aaaaaaaaaaa1.hold c.aaaaaaaaaaa3.hold ");
	/* by hand, too */
	op(OP_DELETE, 0, "", QUEUE "/tasks/0/c.aaaaaaaaaaa3.hold");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(100);
	look(d1);
	ck_assert_int_eq(view.held, 1);
	/* a new leader knows it from the listing, and a cancel takes it along */
	client_expire(d1->client);
	register_worker(4, 0);
	run_ms(500);
	look(d1);
	ck_assert_int_eq(view.held, 1);
	ck_assert_int_eq(view.claimed, 2);
	ask(CANCEL, "0.aaaaaaaaaaa1");
	ck_assert_str_eq(conditions(), "");
	ck_assert_str_eq(children(QUEUE "/requests"), "");
	ck_assert_str_eq(children(QUEUE "/done/0"), "aaaaaaaaaaa1 ");
}
END_TEST

/* ---- tasks that wait for others ---- */

static int said(const char *words);

static void
must_be_so(const char *token, const char *condition)
{
	op(OP_CREATE, 0, "", QUEUE "/tasks/0/c.%s.%s", token, condition);
}

/* As a worker does it: the task goes, and there is a result. */
static void
ends(const char *token, const char *state)
{
	char names[1 << 12], record[200], *name, *save = NULL;

	snprintf(names, sizeof names, "%s", children(QUEUE "/tasks/0"));
	for (name = strtok_r(names, " ", &save); name[0] == 'c' || !strstr(name, token);
	     name = strtok_r(NULL, " ", &save))
		;
	snprintf(record, sizeof record, "{\"v\":1,\"id\":\"default.0.%s\",\"state\":\"%s\",\"exit\":0}", token, state);
	op(OP_DELETE, 0, "", QUEUE "/tasks/0/%s", name);
	op(OP_CREATE, 0, record, QUEUE "/done/0/%s", token);
	op(OP_DELETE, 0, "", ROOT "/assign/w1.aaaaaaaa/%s", claim_name(0));
	op(OP_SET, 0, report(1, 1, 0, atoi(claim_name(0)), 0), ROOT "/assign/w1.aaaaaaaa");
	ck_assert_int_eq(do_ops(worker), RC_OK);
	run_ms(200);
}

/*
 * A task proceeds when its dependencies are met, or is skipped with all its dependents. A new leader finds the tasks
 * that ended meanwhile.
 */
START_TEST(test_dependencies)
{
	static const struct {
		const char *end, *left, *results;
	} rows[] = {
		{ "done", "c.aaaaaaaaaaa5.after.default.0.aaaaaaaaaaa2 c.aaaaaaaaaaa7.after.default.0.aaaaaaaaaaa5 ",
		    "aaaaaaaaaaa1 aaaaaaaaaaa3 aaaaaaaaaaa3.skipped aaaaaaaaaaa6 aaaaaaaaaaa6.skipped " },
		{ "failed", "c.aaaaaaaaaaa6.after.default.0.aaaaaaaaaaa3 ",
		    "aaaaaaaaaaa1 aaaaaaaaaaa2 aaaaaaaaaaa2.skipped aaaaaaaaaaa5 aaaaaaaaaaa5.skipped "
		    "aaaaaaaaaaa7 aaaaaaaaaaa7.skipped " },
	};
	const bool led = _i < 2;

	register_class();
	for (int i = 1; i <= 7; i++) {
		char token[TOKEN_LEN + 1];

		snprintf(token, sizeof token, "aaaaaaaaaaa%d", i);
		submit(5, token);
	}
	must_be_so("aaaaaaaaaaa2", "after.default.0.aaaaaaaaaaa1");
	must_be_so("aaaaaaaaaaa3", "after-fail.default.0.aaaaaaaaaaa1");
	must_be_so("aaaaaaaaaaa4", "after-any.default.0.aaaaaaaaaaa1");
	must_be_so("aaaaaaaaaaa5", "after.default.0.aaaaaaaaaaa2");
	must_be_so("aaaaaaaaaaa6", "after.default.0.aaaaaaaaaaa3");
	must_be_so("aaaaaaaaaaa7", "after.default.0.aaaaaaaaaaa5");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(200);
	look(d1);
	ck_assert_int_eq(view.waiting, 1);
	register_worker(1, 0);
	run_ms(200);
	if (!led)
		client_expire(d1->client);
	ends("aaaaaaaaaaa1", rows[_i % 2].end);
	run_ms(led ? 0 : 60000);
	ck_assert_str_eq(conditions(), rows[_i % 2].left);
	ck_assert_str_eq(children(QUEUE "/done/0"), rows[_i % 2].results);
	const char *skipped = data_of(QUEUE "/done/0/%s", _i % 2 ? "aaaaaaaaaaa7" : "aaaaaaaaaaa6");
	ck_assert_ptr_nonnull(strstr(skipped, "\"state\":\"skipped\""));
	ck_assert_ptr_nonnull(strstr(skipped,
	    _i % 2 ? "default.0.aaaaaaaaaaa1 has failed" : "default.0.aaaaaaaaaaa1 is done"));
}
END_TEST

/* A new leader resolves a dependency within a closed segment. */
START_TEST(test_after_in_closed_segment)
{
	register_class();
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	submit(5, "aaaaaaaaaaa3");
	must_be_so("aaaaaaaaaaa2", "after.default.0.aaaaaaaaaaa1");
	op(OP_SET, 0, "", QUEUE "/tasks/0");
	op(OP_SET, 0, "{\"v\":1,\"tail\":1}", QUEUE "/tasks");
	op(OP_CREATE, 0, "", QUEUE "/tasks/1");
	op(OP_CREATE, 0, "", QUEUE "/done/1");
	op(OP_CREATE, 0, "", QUEUE "/retry/1");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	struct driver *d2 = driver_new("d2");
	run_ms(100000);
	driver_kill(d1);
	run_ms(5000);
	register_worker(1, 0);
	run_ms(1000);
	ends("aaaaaaaaaaa1", "done");
	ck_assert_str_eq(conditions(), "");
	driver_kill(d2);
}
END_TEST

/* Sixty tasks with a hundred dependencies each can never start. Ending them needs more than one transaction. */
START_TEST(test_many_conditions)
{
	register_class();
	driver_kill(d1);
	for (int task = 0; task < 60; task++) {
		char token[TOKEN_LEN + 1], condition[64];

		snprintf(token, sizeof token, "aaaaaaaaaa%02d", task);
		submit(5, token);
		for (int i = 0; i < 100; i++) {
			snprintf(condition, sizeof condition, "after.default.0.zzzzzzzzzz%02d", i);
			must_be_so(token, condition);
		}
		ck_assert_int_eq(do_ops(hand), RC_OK);
	}
	d1 = driver_new("d1");
	run_ms(120000);
	ck_assert_int_eq(strlen(children(QUEUE "/done/0")), 60 * (2 * (TOKEN_LEN + 1) + strlen(".skipped")));
	ck_assert_str_eq(conditions(), "");
}
END_TEST

/* A foreign znode under a condition blocks that task, and no other. */
START_TEST(test_undeletable_condition_blocks_only_its_task)
{
	register_class();
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	must_be_so("aaaaaaaaaaa1", "after-any.default.0.zzzzzzzzzzz1");
	must_be_so("aaaaaaaaaaa2", "after-any.default.0.zzzzzzzzzzz1");
	op(OP_CREATE, 0, "", QUEUE "/tasks/0/c.aaaaaaaaaaa1.after-any.default.0.zzzzzzzzzzz1/stray");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(5000);
	ck_assert_str_eq(conditions(), "c.aaaaaaaaaaa1.after-any.default.0.zzzzzzzzzzz1 ");
	ck_assert_int_eq(said("cannot delete a start condition that is already met"), 1);
	op(OP_DELETE, 0, "", QUEUE "/tasks/0/c.aaaaaaaaaaa1.after-any.default.0.zzzzzzzzzzz1/stray");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(70000);
	ck_assert_str_eq(conditions(), "");
}
END_TEST

/* Five tasks, of which others than the first wait for it. */
static void
submit_waiting(const char *const conditions_of_others[4])
{
	register_class();
	for (int i = 1; i <= 5; i++) {
		char token[TOKEN_LEN + 1];

		snprintf(token, sizeof token, "aaaaaaaaaaa%d", i);
		submit(5, token);
	}
	for (int i = 0; i < 4 && conditions_of_others[i]; i++) {
		char token[TOKEN_LEN + 1];

		snprintf(token, sizeof token, "aaaaaaaaaaa%d", i + 2);
		must_be_so(token, conditions_of_others[i]);
	}
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(200);
}

#define AFTER_1 "after.default.0.aaaaaaaaaaa1"
#define ANY_1 "after-any.default.0.aaaaaaaaaaa1"

/* Tasks keep arriving, so the segment always has a change that the leader has not read yet. */
START_TEST(test_after_in_a_busy_segment)
{
	submit_waiting((const char *[4]){ ANY_1 });
	must_be_so("aaaaaaaaaaa3", "after-any.default.0.zzzzzzzzzzz1");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	for (int i = 0; i < 60; i++) {
		char token[TOKEN_LEN + 1];

		snprintf(token, sizeof token, "bbbbbbbbb%03d", i);
		submit(5, token);
	}
	ck_assert_str_eq(conditions(), "c.aaaaaaaaaaa2." ANY_1 " ");
}
END_TEST

/* The outcome of the transaction is unknown, and a listing resolves it. */
START_TEST(test_after_with_unknown_outcome)
{
	const struct raw_reply unknown = { .rc = RC_UNKNOWN, .failed_op = -1 };

	submit_waiting((const char *[4]){ AFTER_1, AFTER_1, AFTER_1, AFTER_1 });
	register_worker(1, 0);
	run_ms(200);
	withheld = "settle";
	ends("aaaaaaaaaaa1", "done");
	ck_assert_ptr_null(withheld);
	on_reply(d1, withheld_cookie, &unknown);
	run_ms(2000);
	look(d1);
	ck_assert_int_eq(view.waiting, 3);
	ck_assert_str_ne(claim_name(0), "");
}
END_TEST

/* A task has two conditions that can never both be met. Meanwhile another task is held, and a third is cancelled. */
START_TEST(test_after_with_other_conditions)
{
	submit_waiting((const char *[4]){ AFTER_1, AFTER_1, ANY_1, ANY_1 });
	must_be_so("aaaaaaaaaaa2", "after-fail.default.0.aaaaaaaaaaa1");
	must_be_so("aaaaaaaaaaa3", "hold");
	op(OP_DELETE, 0, "", QUEUE "/tasks/0/c.aaaaaaaaaaa4." ANY_1);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(200);
	look(d1);
	ck_assert_int_eq(view.waiting, 2);
	ask(CANCEL, "0.aaaaaaaaaaa5");
	ask("{\"v\":1,\"priority\":9}", "0.aaaaaaaaaaa1");
	ck_assert_str_eq(children(QUEUE "/done/0"), "aaaaaaaaaaa5 ");
	register_worker(1, 0);
	run_ms(200);
	ends("aaaaaaaaaaa1", "done");
	ck_assert_str_eq(conditions(), "c.aaaaaaaaaaa3.hold ");
	ck_assert_str_eq(children(QUEUE "/done/0"), "aaaaaaaaaaa1 aaaaaaaaaaa2 aaaaaaaaaaa2.skipped aaaaaaaaaaa5 ");
	ck_assert_ptr_null(strstr(notes, "cannot"));
}
END_TEST

/*
 * Retention does not remove results that a new leader has yet to read. The limit is one result, and tasks depend on
 * many.
 */
START_TEST(test_retention_keeps_unread_dependencies)
{
	const int count = 90;

	register_class();
	driver_kill(d1);
	op(OP_SET, 0, "{\"v\":1,\"retain_count\":1}", QUEUE);
	op(OP_SET, 0, "{\"v\":1,\"tail\":1}", QUEUE "/tasks");
	for (int i = 0; i < 3; i++) {
		const char *folder = (const char *[]){ "tasks", "retry", "done" }[i];

		op(OP_CREATE, 0, "", QUEUE "/%s/1", folder);
		op(i < 2 ? OP_DELETE : OP_SET, 0, "{\"v\":1,\"count\":90}", QUEUE "/%s/0", folder);
	}
	ck_assert_int_eq(do_ops(hand), RC_OK);
	for (int i = 0; i < count; i++) {
		char result[100];

		snprintf(result, sizeof result,
		    "{\"v\":1,\"id\":\"default.0.aaaaaaaaaa%02d\",\"state\":\"done\",\"exit\":0}", i);
		op(OP_CREATE, 0, result, QUEUE "/done/0/aaaaaaaaaa%02d", i);
		op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}",
		    QUEUE "/tasks/1/5.%016llx.-.bbbbbbbbbb%02d-", (unsigned long long)class_default_hash(), i);
		op(OP_CREATE, 0, "", QUEUE "/tasks/1/c.bbbbbbbbbb%02d.after.default.0.aaaaaaaaaa%02d", i, i);
	}
	ck_assert_int_eq(do_ops(hand), RC_OK);
	d1 = driver_new("d2");
	run_ms(20000);
	look(d1);
	ck_assert_int_eq(view.waiting, count);
	ck_assert_str_eq(children(QUEUE "/done/0"), "-");
}
END_TEST

/* Adds the operations that create the queue "other". */
static void
add_other_queue(void)
{
	static const char *const parts[] = { "", "/tasks", "/classes", "/inbox", "/moved", "/retry", "/done",
		"/requests", "/keys", "/schedules", "/cursors", "/pause", "/tasks/0", "/retry/0", "/done/0" };

	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
		op(OP_CREATE, 0,
		    i == 0       ? "{\"v\":1}"
			: i == 1 ? "{\"v\":1,\"tail\":0}"
				 : "",
		    ROOT "/queues/other%s", parts[i]);
}

/*
 * When a queue is deleted with its tasks, their dependents in other queues are resolved. Completed tasks still count as
 * done.
 */
START_TEST(test_after_deleted_queue)
{
	add_other_queue();
	op(OP_CREATE, 0, class_default_text, ROOT "/queues/other/classes/%016llx",
	    (unsigned long long)class_default_hash());
	op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}",
	    ROOT "/queues/other/tasks/0/5.%016llx.-.aaaaaaaaaaa1-", (unsigned long long)class_default_hash());
	op(OP_CREATE, 0, "{\"v\":1,\"id\":\"other.0.aaaaaaaaaaa2\",\"state\":\"done\",\"exit\":0}",
	    ROOT "/queues/other/done/0/aaaaaaaaaaa2");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	submit_waiting((const char *[4]){ "after.other.0.aaaaaaaaaaa1", "after-any.other.0.aaaaaaaaaaa1", "hold" });
	ck_assert_int_eq(do_ops(hand), RC_OK);
	look(d1);
	ck_assert_int_eq(view.waiting, 3); /* and the one of the other queue */
	driver_kill(d1);
	must_be_so("aaaaaaaaaaa5", "after.other.0.aaaaaaaaaaa2");
	op(OP_SET, 0, "{\"v\":1,\"deleting\":true,\"delete_force\":true}", ROOT "/queues/other");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	d1 = driver_new("d2");
	run_ms(20000);
	ck_assert_str_eq(children(ROOT "/queues"), "default ");
	ck_assert_str_eq(children(QUEUE "/done/0"), "aaaaaaaaaaa2 aaaaaaaaaaa2.skipped ");
	ck_assert_str_eq(conditions(), "c.aaaaaaaaaaa4.hold ");
}
END_TEST

/* Submits a task that depends on other.0.zzzzzzzzzzz<number>, with a condition that the leader cannot delete. */
static void
submit_stuck_dependent(int number)
{
	op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}", QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaa%d-",
	    (unsigned long long)class_default_hash(), number);
	op(OP_CREATE, 0, "", QUEUE "/tasks/0/c.aaaaaaaaaaa%d.after-any.other.0.zzzzzzzzzzz%d", number, number);
	op(OP_CREATE, 0, "", QUEUE "/tasks/0/c.aaaaaaaaaaa%d.after-any.other.0.zzzzzzzzzzz%d/stray", number, number);
	ck_assert_int_eq(do_ops(hand), RC_OK);
}

/* The team of another queue delays a deletion by at most a minute, even if it keeps adding dependent tasks. */
START_TEST(test_foreign_dependents_cannot_block_a_deletion)
{
	register_class();
	add_other_queue();
	submit_stuck_dependent(0);
	run_ms(1000);
	op(OP_SET, 0, "{\"v\":1,\"deleting\":true}", ROOT "/queues/other");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(40000);
	ck_assert_ptr_nonnull(strstr(children(ROOT "/queues"), "other"));
	submit_stuck_dependent(1);
	run_ms(40000);
	ck_assert_str_eq(children(ROOT "/queues"), "default ");
}
END_TEST

START_TEST(test_foreign_dependent_cannot_keep_results)
{
	register_class();
	driver_kill(d1);
	add_other_queue();
	ck_assert_int_eq(do_ops(hand), RC_OK);
	op(OP_SET, 0, "{\"v\":1,\"retain_bytes\":1}", ROOT "/queues/other");
	op(OP_SET, 0, "{\"v\":1,\"tail\":1}", ROOT "/queues/other/tasks");
	for (int i = 0; i < 3; i++) {
		const char *directory = (const char *[]){ "tasks", "retry", "done" }[i];

		op(OP_CREATE, 0, "", ROOT "/queues/other/%s/1", directory);
		op(i < 2 ? OP_DELETE : OP_SET, 0, "{\"v\":1,\"count\":2}", ROOT "/queues/other/%s/0", directory);
	}
	op(OP_CREATE, 0, "{\"v\":1,\"id\":\"other.0.zzzzzzzzzzz0\",\"state\":\"done\",\"exit\":0}",
	    ROOT "/queues/other/done/0/zzzzzzzzzzz0");
	submit_stuck_dependent(0);
	d1 = driver_new("d2");
	run_ms(50000);
	ck_assert_str_eq(children(ROOT "/queues/other/done/0"), "zzzzzzzzzzz0 ");
	run_ms(50000);
	ck_assert_str_eq(children(ROOT "/queues/other/done/0"), "-");
}
END_TEST

/* Whether the request was set before it was deleted. */
static bool
was_set(const char *wanted)
{
	static int number;
	char path[100];
	bool set = false;

	snprintf(path, sizeof path, QUEUE "/requests/0.zzzzzzzzzzz%d", ++number);
	op(OP_CREATE, 0, wanted, "%s", path);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	for (const struct znode *request; (request = tree_find(ensemble_tree(ensemble), path)); run_ms(1))
		set |= request->stat.version > 0;
	return set;
}

/* A client that cancels many tasks need not read their results if the request is deleted unchanged. */
START_TEST(test_bulk_cancel_needs_no_result_reads)
{
	register_class();
	for (int i = 1; i < 6; i++) {
		char token[13];

		snprintf(token, sizeof token, "aaaaaaaaaaa%d", i);
		submit(5, token);
	}
	run_ms(100);
	ck_assert(!was_set("{\"end\":\"cancelled\",\"tasks\":[\"aaaaaaaaaaa1\",\"aaaaaaaaaaa2\"]}"));
	ck_assert(was_set("{\"end\":\"cancelled\",\"tasks\":[\"aaaaaaaaaaa2\",\"aaaaaaaaaaa3\"]}"));
	ck_assert(!was_set("{\"hold\":true,\"tasks\":[\"aaaaaaaaaaa3\",\"aaaaaaaaaaa4\"]}"));
	ck_assert_str_eq(children(QUEUE "/done/0"), "aaaaaaaaaaa1 aaaaaaaaaaa2 aaaaaaaaaaa3 ");
}
END_TEST

static int
said(const char *words)
{
	int count = 0;

	for (const char *at = notes; (at = strstr(at, words)); at++)
		count++;
	return count;
}

/*
 * The leader loses the reply to its update of a request while it is already ending the task, which was returned
 * meanwhile.
 */
START_TEST(test_outcome_of_setting_a_request)
{
	const struct raw_reply unknown = { .rc = RC_UNKNOWN, .failed_op = -1 };

	register_class();
	register_worker(1, 0);
	submit(5, "aaaaaaaaaaa1");
	run_ms(200);
	submit(5, "aaaaaaaaaaa2");
	withheld = "drop";
	ask("{\"end\":\"cancelled\",\"tasks\":[\"aaaaaaaaaaa1\",\"aaaaaaaaaaa2\"]}", "0.zzzzzzzzzzz1");
	ck_assert_ptr_null(withheld);
	op(OP_DELETE, 0, "", ROOT "/assign/w1.aaaaaaaa/%s", claim_name(0));
	op(OP_SET, 0, report(1, 1, 0, 1, 1), ROOT "/assign/w1.aaaaaaaa");
	ck_assert_int_eq(do_ops(worker), RC_OK);
	for (uint64_t i = d1->sent; i == d1->sent || d1->pending[i].node.kind != NODE_TASK;) /* it reads the task */
		if (i < d1->sent)
			i++;
		else
			run_ms(1);
	on_reply(d1, withheld_cookie, &unknown);
	run_ms(2000);
	ck_assert_str_eq(children(QUEUE "/requests"), "");
	ck_assert_str_eq(children(QUEUE "/done/0"), "aaaaaaaaaaa1 aaaaaaaaaaa2 ");
}
END_TEST

/* A request that this version does not know, or that is malformed, must not be ignored: the task is not assigned. */
START_TEST(test_unknown_requests_block_the_task)
{
	register_class();
	register_worker(4, 0);
	op(OP_CREATE, 0, "", QUEUE "/tasks/0/c.aaaaaaaaaaa1.after.next-week");
	submit(5, "aaaaaaaaaaa1"); /* with it */
	run_ms(200);
	look(d1);
	ck_assert_int_eq(view.claimed, 0);
	ck_assert_int_eq(view.held, 1);
	ask("{\"hold\":true,\"moon\":\"full\"}", "0.aaaaaaaaaaa1");
	op(OP_DELETE, 0, "", QUEUE "/tasks/0/c.aaaaaaaaaaa1.after.next-week");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(200);
	look(d1);
	ck_assert_int_eq(view.claimed, 0);
	ck_assert_ptr_nonnull(strstr(notes,
	    "queue default: request 0.aaaaaaaaaaa1 is not valid, so its tasks do not start: moon: unknown field"));
	op(OP_DELETE, 0, "", QUEUE "/requests/0.aaaaaaaaaaa1");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(200);
	look(d1);
	ck_assert_int_eq(view.claimed, 1);
	ask("{\"hold\":1}", "0.aaaaaaaaaaa9"); /* there is no such task */
	ck_assert_str_eq(children(QUEUE "/requests"), "");
	client_expire(d1->client);
	op(OP_CREATE, 0, "{\"end\":\"canceled\"}", QUEUE "/requests/0.aaaaaaaaaaa2");
	submit(5, "aaaaaaaaaaa2"); /* with it */
	run_ms(1000);
	look(d1);
	ck_assert_int_eq(view.claimed, 1);
	ck_assert_str_eq(children(QUEUE "/requests"), "0.aaaaaaaaaaa2 ");
	ck_assert_int_eq(said("is not valid, so its tasks do not start: end: must be \"cancelled\""), 1);
	ask(CANCEL, "0.zzzzzzzzzzzz"); /* it is about no task */
	ask("{\"end\":\"cancelled\",\"tasks\":[\"aaaaaaaaaaa2\"]}", "0.zzzzzzzzzzz1");
	ck_assert_str_eq(children(QUEUE "/requests"), "");
	ck_assert_str_eq(children(QUEUE "/done/0"), "aaaaaaaaaaa2 ");
}
END_TEST

/* An invalid request is not rewritten when some of its tasks end, because a new leader must also find it invalid. */
START_TEST(test_invalid_request_is_kept_unchanged)
{
	static const char wrong[] = "{\"end\":\"canceled\",\"tasks\":[\"aaaaaaaaaaa1\",\"aaaaaaaaaaa2\"]}";

	register_class();
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	ask(wrong, "0.zzzzzzzzzzz1");
	ask(CANCEL, "0.aaaaaaaaaaa1");
	ck_assert_str_eq(children(QUEUE "/done/0"), "aaaaaaaaaaa1 ");
	ck_assert_str_eq(data_of(QUEUE "/requests/0.zzzzzzzzzzz1"), wrong);
	client_expire(d1->client);
	register_worker(4, 0);
	run_ms(1000);
	look(d1);
	ck_assert_int_eq(view.claimed, 0);
}
END_TEST

/* Users send conflicting requests while there is no leader. The latest wins, regardless of the requests' names. */
START_TEST(test_requests_in_order)
{
	register_class();
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	run_ms(100);
	client_expire(d1->client);
	op(OP_CREATE, 0, "{\"hold\":true,\"tasks\":[\"aaaaaaaaaaa1\",\"aaaaaaaaaaa2\"]}",
	    QUEUE "/requests/0.zzzzzzzzzzz1");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	op(OP_CREATE, 0, "{\"hold\":false,\"priority\":8}", QUEUE "/requests/0.aaaaaaaaaaa1");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	op(OP_CREATE, 0, "{\"priority\":2,\"tasks\":[\"aaaaaaaaaaa1\"]}", QUEUE "/requests/0.bbbbbbbbbbb1");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(1500);
	ck_assert_str_eq(conditions(), "c.aaaaaaaaaaa2.hold ");
	ck_assert_str_eq(children(QUEUE "/requests"), "");
	ck_assert_ptr_nonnull(strstr(children(QUEUE "/tasks/0"), "2."));
}
END_TEST

/* A retry record asks for a hold while a cancel request is pending: the task is cancelled. */
START_TEST(test_cancel_overrides_a_pending_hold)
{
	register_class();
	op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}", QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaa1-",
	    (unsigned long long)class_default_hash());
	op(OP_CREATE, 0, "{\"v\":1,\"runs\":1,\"hold\":true}", QUEUE "/retry/0/aaaaaaaaaaa1");
	op(OP_CREATE, 0, CANCEL, QUEUE "/requests/0.aaaaaaaaaaa1");
	client_expire(d1->client);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(2000);
	ck_assert_str_eq(children(QUEUE "/requests"), "");
	ck_assert_str_eq(children(QUEUE "/tasks/0"), "");
	ck_assert_str_eq(children(QUEUE "/done/0"), "aaaaaaaaaaa1 ");
}
END_TEST

/* A task that is bound to a worker goes to no other, unless that worker has been absent for a long time. */
START_TEST(test_move_to_a_worker)
{
	register_class();
	register_worker(4, 0);
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	run_ms(300);
	ask("{\"worker\":\"w9\"}", "0.aaaaaaaaaaa1");
	ck_assert_str_eq(conditions(), "c.aaaaaaaaaaa1.to.w9 ");
	submit(5, "aaaaaaaaaaa3");
	ask("{\"worker\":\"w9\",\"tasks\":[\"aaaaaaaaaaa3\"]}", "0.zzzzzzzzzzz1");
	ask("{\"worker\":null}", "0.aaaaaaaaaaa3");
	ck_assert_str_eq(conditions(), "c.aaaaaaaaaaa1.to.w9 ");
	run_ms(LOST_AFTER_MS + 1000);
	ck_assert_str_eq(conditions(), "");
}
END_TEST

/* As a rule of the leader says it. */
static void
leader_ends(const char *token, enum task_state state, const char *reason)
{
	struct core_event tick = { .kind = EV_TICK };

	end_task(d1->dispatcher, token, state, reason);
	step(d1, &tick);
	run_ms(500);
}

/* The leader itself ends tasks that can never start. Tasks that are already on a worker continue. */
START_TEST(test_end_without_a_request)
{
	register_class();
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	submit(5, "aaaaaaaaaaa3");
	ask("{\"hold\":true}", "0.aaaaaaaaaaa1");
	leader_ends("aaaaaaaaaaa1", STATE_SKIPPED, "default.0.x has failed");
	ck_assert_str_eq(conditions(), "");
	ck_assert_str_eq(children(QUEUE "/done/0"), "aaaaaaaaaaa1 aaaaaaaaaaa1.skipped ");
	const char *result = data_of(QUEUE "/done/0/aaaaaaaaaaa1");
	ck_assert_msg(strstr(result, "\"state\":\"skipped\"") &&
		strstr(result, "\"reason_code\":\"DependencyNotMet\",\"reason\":\"default.0.x has failed\"") &&
		strstr(result, "\"argv\""),
	    "%s", result);
	leader_ends("aaaaaaaaaaa2", STATE_EXPIRED, NULL);
	ck_assert_str_eq(children(QUEUE "/done/0"),
	    "aaaaaaaaaaa1 aaaaaaaaaaa1.skipped aaaaaaaaaaa2 aaaaaaaaaaa2.expired ");
	register_worker(4, 0);
	run_ms(500);
	leader_ends("aaaaaaaaaaa3", STATE_SKIPPED, NULL);
	look(d1);
	ck_assert_int_eq(view.claimed, 1);
	ck_assert_str_eq(children(QUEUE "/done/0"),
	    "aaaaaaaaaaa1 aaaaaaaaaaa1.skipped aaaaaaaaaaa2 aaaaaaaaaaa2.expired ");
	ck_assert_uint_eq(queue_of(d1).counts.skipped, 1);
	ck_assert_uint_eq(queue_of(d1).counts.expired, 1);
}
END_TEST

/* "2027-01-15T08:00:12.000Z": in so many ms by the servers' clock. */
static const char *
in_ms(int64_t ms)
{
	static char text[4][25];
	static int turn;

	time_write(ensemble_time_ms(ensemble) + ms, text[++turn % 4]);
	return text[turn % 4];
}

static void
submit_with(const char *token, const char *condition, const char *time)
{
	op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}", QUEUE "/tasks/0/5.%016llx.-.%s-",
	    (unsigned long long)class_default_hash(), token);
	op(OP_CREATE, 0, "", QUEUE "/tasks/0/c.%s.%s.%s", token, condition, time);
	ck_assert_int_eq(do_ops(hand), RC_OK);
}

static int
claimed(void)
{
	look(d1);
	return (int)view.claimed;
}

/* A task starts at its time by the servers' clock, regardless of the leader and of the machines' clocks. */
START_TEST(test_start_time)
{
	register_class();
	register_worker(4, 0);
	submit_with("aaaaaaaaaaa1", "at", in_ms(60000));
	run_ms(1000);
	look(d1);
	ck_assert_int_eq(view.delayed, 1);
	client_expire(d1->client);
	run_ms(58000);
	ck_assert_int_eq(claimed(), 0);
	run_ms(2000);
	ck_assert_int_eq(claimed(), 1);
	/* The clock is set forward a little: at once. By hours: when it has lasted. Back: not before. */
	submit_with("aaaaaaaaaaa2", "at", in_ms(600000));
	ensemble_jump(ensemble, 50000);
	submit_with("aaaaaaaaaaa3", "at", in_ms(500000));
	run_ms(499000);
	ck_assert_int_eq(claimed(), 1);
	run_ms(2000);
	ck_assert_int_eq(claimed(), 2);
	run_ms(60000);
	ck_assert_int_eq(claimed(), 3);
	/* Somebody wants it at another time, or at once. */
	submit_with("aaaaaaaaaaa4", "at", in_ms(600000));
	char wanted[64];
	const char *time = in_ms(700000);
	snprintf(wanted, sizeof wanted, "{\"start_at\":\"%s\"}", time);
	ask(wanted, "0.aaaaaaaaaaa4");
	ck_assert_ptr_nonnull(strstr(conditions(), time));
	run_ms(600000);
	ck_assert_int_eq(claimed(), 3);
	ask("{\"start_at\":null}", "0.aaaaaaaaaaa4");
	ck_assert_int_eq(claimed(), 4);
	ck_assert_ptr_null(strstr(conditions(), "aaaaaaaaaaa4"));
}
END_TEST

/*
 * A task that misses its start deadline ends, even if it is held or delayed or its queue is paused. Tasks that are
 * already on a worker continue.
 */
START_TEST(test_start_deadline)
{
	register_class();
	submit_with("aaaaaaaaaaa1", "start-by", in_ms(10000));
	submit_with("aaaaaaaaaaa2", "start-by", in_ms(10000));
	submit_with("aaaaaaaaaaa3", "start-by", in_ms(10000));
	op(OP_CREATE, 0, "", QUEUE "/tasks/0/c.aaaaaaaaaaa3.at.%s", in_ms(20000));
	submit_with("aaaaaaaaaaa4", "start-by", in_ms(60000));
	ask("{\"hold\":true}", "0.aaaaaaaaaaa2");
	op(OP_SET, 0, "{}", QUEUE "/pause");
	ops[0].version = -1;
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(8000);
	ck_assert_str_eq(children(QUEUE "/done/0"), "");
	run_ms(3000);
	ck_assert_str_eq(children(QUEUE "/done/0"),
	    "aaaaaaaaaaa1 aaaaaaaaaaa1.expired aaaaaaaaaaa2 aaaaaaaaaaa2.expired aaaaaaaaaaa3 aaaaaaaaaaa3.expired ");
	const char *result = data_of(QUEUE "/done/0/aaaaaaaaaaa1");
	ck_assert_msg(strstr(result, "\"state\":\"expired\"") &&
		strstr(result, "\"reason_code\":\"StartDeadline\",\"reason\":\"not started by 2"),
	    "%s", result);
	ck_assert_int_eq(strncmp(conditions(), "c.aaaaaaaaaaa4.start-by.", 24), 0);
	/* a new leader, after the time */
	op(OP_SET, 0, "", QUEUE "/pause");
	ops[0].version = -1;
	ck_assert_int_eq(do_ops(hand), RC_OK);
	register_worker(4, 0);
	run_ms(1000);
	ck_assert_int_eq(claimed(), 1);
	submit_with("aaaaaaaaaaa5", "start-by", in_ms(-1000));
	client_expire(d1->client);
	run_ms(60000);
	ck_assert_int_eq(claimed(), 1);
	ck_assert_str_eq(children(QUEUE "/done/0"),
	    "aaaaaaaaaaa1 aaaaaaaaaaa1.expired aaaaaaaaaaa2 aaaaaaaaaaa2.expired "
	    "aaaaaaaaaaa3 aaaaaaaaaaa3.expired aaaaaaaaaaa5 aaaaaaaaaaa5.expired ");
}
END_TEST

/*
 * Tasks submitted together share one claim. The next leader ignores its finished tasks and revokes the rest together.
 */
START_TEST(test_range_claim)
{
	struct driver *d2 = driver_new("d2");
	char claim[256];

	register_class();
	register_worker(1, CLAIM_RANGE_MIN);
	for (int i = 0; i <= CLAIM_RANGE_MIN; i++)
		op(OP_CREATE, CREATE_SEQUENCE, "{\"v\":1,\"argv\":[\"true\"]}",
		    QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaa1x%d-", (unsigned long long)class_default_hash(), i);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(300);
	snprintf(claim, sizeof claim, "%s", claim_name(0));
	ck_assert_msg(!strncmp(claim, "1-11:default:0:5.", 17) && !*claim_name(1), "%s", claim);
	op(OP_DELETE, 0, "", QUEUE "/tasks/0/5.%016llx.-.aaaaaaaaaaa1x0-0000000000",
	    (unsigned long long)class_default_hash());
	op(OP_CREATE, 0, "{}", QUEUE "/done/0/aaaaaaaaaaa1x0");
	op(OP_SET, 0, report(1, 1, CLAIM_RANGE_MIN, 1, 0), ROOT "/assign/w1.aaaaaaaa");
	ck_assert_int_eq(do_ops(worker), RC_OK);
	client_expire(d1->client);
	run_ms(500);
	look(d2);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	ck_assert_int_eq(view.claimed, CLAIM_RANGE_MIN);
	client_expire(worker);
	run_ms(4500);
	look(d2);
	ck_assert_int_eq(view.revoked_total, CLAIM_RANGE_MIN);
	ck_assert_int_eq(view.waiting, CLAIM_RANGE_MIN);
	ck_assert_str_eq(children(ROOT "/assign"), "");
	ck_assert_str_eq(children(QUEUE "/retry/0"),
	    "aaaaaaaaaaa1x1 aaaaaaaaaaa1x10 aaaaaaaaaaa1x2 aaaaaaaaaaa1x3 aaaaaaaaaaa1x4 "
	    "aaaaaaaaaaa1x5 aaaaaaaaaaa1x6 aaaaaaaaaaa1x7 aaaaaaaaaaa1x8 aaaaaaaaaaa1x9 ");
	driver_kill(d2);
}
END_TEST

START_TEST(test_inbox)
{
	op(OP_CREATE, CREATE_SEQUENCE, "{\"argv\":[\"true\"]}", QUEUE "/inbox/t-");
	do_ops(hand);
	op(OP_CREATE, 0, "{\"argv\":7}", QUEUE "/inbox/bad");
	do_ops(hand);
	op(OP_CREATE, CREATE_SEQUENCE, "{\"argv\":[\"true\"],\"priority\":9}", QUEUE "/inbox/t-");
	do_ops(hand);
	run_ms(500);
	ck_assert_str_eq(children(QUEUE "/inbox"), "");
	ck_assert_ptr_nonnull(strstr(children(QUEUE "/tasks/0"), "-0000000000 9."));
	ck_assert_str_ne(children(QUEUE "/done/0"), "");
	ck_assert_str_eq(children(QUEUE "/moved"), "0 x ");
	ck_assert_str_eq(children(QUEUE "/moved/0"), "t-0000000000 t-0000000002 ");
	look(d1);
	ck_assert_int_eq(view.waiting, 2);
}
END_TEST

/* A segment beyond the tail and a queue without parts are a stranger's: new tasks are seen all the same, also by the
 * next leader, and nothing is put into what is not ours. */
/* ---- schedules ---- */

/* As a person does it: with the folder. version 0: a new one. */
static void
set_schedule(const char *name, bool there, const char *json)
{
	op(there ? OP_SET : OP_CREATE, 0, json, QUEUE "/schedules/%s", name);
	op(OP_SET, 0, "", QUEUE "/schedules");
	ck_assert_int_eq(do_ops(hand), RC_OK);
}

static struct rec_cursor
cursor_of(const char *name)
{
	static struct arena arena;
	const char *text = data_of(QUEUE "/cursors/%s", name), *why;
	struct record record = { .kind = REC_CURSOR };

	arena_free(&arena);
	ck_assert_msg(record_decode(&arena, REC_CURSOR, text, strlen(text), &record, &why), "%s: %s", text, why);
	struct rec_cursor cursor = record.cursor;
	cursor.runs = NULL;
	return cursor;
}

static int
tasks_there(void)
{
	int count = 0;

	for (const struct znode *node = tree_find(ensemble_tree(ensemble), QUEUE "/tasks/0")->children; node;
	     node = node->next)
		count += node->name[0] >= '0' && node->name[0] <= '9';
	return count;
}

#define EVERY_2_S(more) "{\"v\":1,\"times\":\"@every 2s\",\"task\":{\"argv\":[\"true\"]}" more "}"

START_TEST(test_schedule)
{
	set_schedule("a", false, EVERY_2_S(",\"overlap\":\"allow\",\"start_within\":60"));
	run_ms(100);
	ck_assert_int_eq(cursor_of("a").created, 0);
	run_ms(20000);
	struct rec_cursor cursor = cursor_of("a");
	ck_assert_int_eq(cursor.created, 10);
	ck_assert_int_eq(cursor.at_ms % 2000, 0);
	ck_assert_int_eq(tasks_there(), 10);
	const char *names = children(QUEUE "/tasks/0");
	ck_assert(strstr(names, cursor.id.token) && strstr(names, ".start-by."));
	char name[128];
	snprintf(name, sizeof name, "%.*s", (int)strcspn(names, " "), names);
	const char *says = strstr(data_of(QUEUE "/tasks/0/%s", name), ",\"schedule\":\"a\",\"scheduled_time\":\"20");
	ck_assert(says && strstr(says, "Z\",\"date\":\"20") && strstr(says, "\",\"missed\":0,\"sig\":"));
	/* Changed: an instant that nobody takes note of is skipped while the last task waits. */
	set_schedule("a", true, EVERY_2_S(""));
	run_ms(4000);
	ck_assert_int_eq(cursor_of("a").created, 10);
	ck_assert_int_eq(cursor_of("a").skipped, 2);
	op(OP_CREATE, 0, "", QUEUE "/schedules/a.paused");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	set_schedule("a", true, EVERY_2_S(",\"overlap\":\"allow\""));
	run_ms(4000);
	ck_assert_int_eq(cursor_of("a").skipped, 4);
	op(OP_DELETE, 0, "", QUEUE "/schedules/a.paused");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(4000);
	ck_assert_int_eq(cursor_of("a").created, 12);
	set_schedule("a", true, EVERY_2_S(",\"removed\":true"));
	run_ms(2000);
	ck_assert_str_eq(children(QUEUE "/schedules"), "");
	/* The cursor keeps the unfinished runs for a later schedule of this name. */
	ck_assert_int_eq(cursor_of("a").live_count, 12);
	ck_assert_int_eq(cursor_of("a").run_count, 0);
	ck_assert_int_eq(tasks_there(), 12);
}
END_TEST

/* There is no leader for a while, and the reply to a transaction is lost. Each run is still handled exactly once. */
START_TEST(test_schedule_taken_over)
{
	const struct raw_reply unknown = { .rc = RC_UNKNOWN, .failed_op = -1 };

	set_schedule("last", false, EVERY_2_S(",\"overlap\":\"allow\""));
	set_schedule("all", false, EVERY_2_S(",\"overlap\":\"allow\",\"catch_up\":\"all\""));
	run_ms(3000);
	withheld = "schedule";
	run_ms(2000);
	ck_assert_ptr_null(withheld);
	on_reply(d1, withheld_cookie, &unknown);
	run_ms(5000);
	ck_assert_int_eq(cursor_of("last").created, 5);
	ck_assert_int_eq(cursor_of("all").created, 5);
	ck_assert_int_eq(tasks_there(), 10);
	driver_kill(d1);
	run_ms(20000);
	d1 = driver_new("d2");
	run_ms(4000);
	const struct rec_cursor last = cursor_of("last"), all = cursor_of("all");
	ck_assert_int_ge(last.missed, 8);
	ck_assert(all.created == last.created + last.missed && !all.missed);
	ck_assert_int_eq(tasks_there(), last.created + all.created);
}
END_TEST

/* An invalid, manually written schedule is reported once, and the other schedules continue. */
START_TEST(test_invalid_schedules)
{
	static const char *const wrong[] = { "", "{\"v\":1}",
		"{\"v\":1,\"times\":\"@reboot\",\"task\":{\"argv\":[\"true\"]}}",
		"{\"v\":1,\"times\":\"@every 2s\",\"task\":{\"argv\":[]}}" };

	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
		op(OP_CREATE, 0, wrong[i], QUEUE "/schedules/w%zu", i);
		ck_assert_int_eq(do_ops(hand), RC_OK);
	}
	set_schedule("a", false, EVERY_2_S(",\"overlap\":\"allow\""));
	run_ms(200000);
	ck_assert_int_eq(cursor_of("a").created, 100);
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
		char text[64];

		snprintf(text, sizeof text, "schedule w%zu cannot create tasks: ", i);
		const char *said = strstr(notes, text);
		ck_assert(said && !strstr(said + 1, text));
	}
	/* One is mended without the folder, and the cursor of the other is broken. */
	op(OP_SET, 0, EVERY_2_S(""), QUEUE "/schedules/w0");
	op(OP_SET, 0, "?", QUEUE "/cursors/a");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(64000);
	ck_assert_int_eq(cursor_of("w0").created, 1);
	ck_assert_int_eq(cursor_of("a").created, 32);
	ck_assert_ptr_nonnull(strstr(notes, "the cursor of schedule a is invalid"));
}
END_TEST

START_TEST(test_foreign_segment_beyond_the_tail)
{
	register_class();
	op(OP_CREATE, 0, "", QUEUE "/tasks/99");
	do_ops(hand);
	op(OP_CREATE, 0, "garbage", ROOT "/queues/q2");
	do_ops(hand);
	run_ms(500);
	submit(5, "aaaaaaaaaaa1");
	op(OP_CREATE, CREATE_SEQUENCE, "{\"argv\":[\"true\"]}", QUEUE "/inbox/t-");
	do_ops(hand);
	run_ms(500);
	look(d1);
	ck_assert_int_eq(view.role, ROLE_LEADER);
	ck_assert_int_eq(view.waiting, 2);
	ck_assert_str_eq(children(QUEUE "/tasks/99"), "");
	ck_assert_ptr_nonnull(strstr(notes, "tasks/99, which is above the open segment"));
}
END_TEST

/*
 * Two names have forged sequence numbers: one far ahead, and one that a real task will get. Neither hides a real task.
 */
START_TEST(test_forged_sequence)
{
	register_class();
	op(OP_CREATE, 0, "{\"argv\":[\"true\"]}", QUEUE "/tasks/0/5.%016llx.-.zzzzzzzzzzzz-0000000999",
	    (unsigned long long)class_default_hash());
	do_ops(hand);
	op(OP_CREATE, 0, "{\"argv\":[\"true\"]}", QUEUE "/tasks/0/5.%016llx.-.yyyyyyyyyyyy-0000000002",
	    (unsigned long long)class_default_hash());
	do_ops(hand);
	run_ms(500);
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	run_ms(500);
	ck_assert_ptr_nonnull(strstr(children(QUEUE "/tasks/0"), "aaaaaaaaaaa1-0000000002"));
	look(d1);
	ck_assert_int_eq(view.waiting, 4);
}
END_TEST

/* A hand-made task that repeats a token must not share the conditions, which are freed when the hold is deleted. */
START_TEST(test_repeated_token)
{
	register_class();
	op(OP_CREATE, 0, "{\"v\":1}", QUEUE "/tasks/0/c.aaaaaaaaaaa1.hold");
	submit(5, "aaaaaaaaaaa1");
	run_ms(500);
	submit(5, "aaaaaaaaaaa1");
	run_ms(500);
	op(OP_DELETE, 0, NULL, QUEUE "/tasks/0/c.aaaaaaaaaaa1.hold");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(500);
	look(d1);
	ck_assert_int_eq(view.waiting, 2);
}
END_TEST

/* A task is limited to 64 KiB. The result keeps the beginning of a larger one. */
START_TEST(test_oversized_inbox_task)
{
	static char large[PAYLOAD_DEFAULT_MAX + 2];

	memset(large, 'x', sizeof large - 1);
	memcpy(large, "{\"argv\":[\"", 10);
	memcpy(large + sizeof large - 4, "\"]}", 3);
	op(OP_CREATE, 0, "", QUEUE "/inbox/large");
	ops[0].data = large;
	ops[0].len = strlen(large);
	ck_assert_uint_eq(ops[0].len, PAYLOAD_DEFAULT_MAX + 1);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(500);
	ck_assert_str_eq(children(QUEUE "/inbox"), "");
	ck_assert_str_eq(children(QUEUE "/tasks/0"), "");
	ck_assert_str_ne(children(QUEUE "/done/0"), "");
	ck_assert_ptr_nonnull(strstr(notes, "larger than 64 KiB"));
}
END_TEST

/*
 * Twelve hundred tasks come through the inbox, so that segments roll; then all but the first of each segment are
 * cancelled, or all.
 */
static void
submit_and_cancel(bool keep_first)
{
	op(OP_SET, 0, "{\"v\":1,\"retain_count\":600}", QUEUE);
	do_ops(hand);
	for (int i = 0; i < 1200; i++) {
		op(OP_CREATE, CREATE_SEQUENCE, "{\"argv\":[\"true\"]}", QUEUE "/inbox/t-");
		if (op_count == 200)
			ck_assert_int_eq(do_ops(hand), RC_OK);
	}
	for (int i = 0; i < 100; i++) {
		run_ms(100);
		look(d1);
		if (view.waiting == 1200)
			break;
	}
	ck_assert_int_eq(view.waiting, 1200);
	const char *segments = children(QUEUE "/tasks");
	ck_assert(!strncmp(segments, "0 1 ", 4));
	for (int seg = 0; seg < 3; seg++) {
		char names[1 << 16], *save = NULL;

		snprintf(names, sizeof names, "%s", children(QUEUE "/tasks/%d", seg));
		if (!strcmp(names, "-"))
			continue;
		char *name = strtok_r(names, " ", &save);
		if (keep_first)
			name = strtok_r(NULL, " ", &save);
		for (; name; name = strtok_r(NULL, " ", &save)) {
			op(OP_CREATE, 0, CANCEL, QUEUE "/requests/%d.%.12s", seg, strrchr(name, '.') + 1);
			if (op_count == 200)
				ck_assert_int_eq(do_ops(hand), RC_OK);
		}
		ck_assert_int_eq(do_ops(hand), RC_OK);
	}
	for (int i = 0; i < 300; i++) {
		run_ms(100);
		look(d1);
		if (view.waiting == (keep_first ? 3 : 0) && (view.segments == 1 || keep_first))
			break;
	}
	ck_assert_int_eq(view.waiting, keep_first ? 3 : 0);
}

/* Retention removes the older results. */
START_TEST(test_retention_of_segments)
{
	submit_and_cancel(false);
	ck_assert_int_eq(view.segments, 1);
	ck_assert_str_eq(children(QUEUE "/retry"), children(QUEUE "/tasks"));
	run_ms(20000);
	ck_assert(!strcmp(children(QUEUE "/done/0"), "-"));
	ck_assert_str_eq(children(QUEUE "/requests"), "");
	ck_assert(strlen(children(QUEUE "/done/2")) > 10);
	run_ms(40 * 60 * 1000);
	/* Segment 1 is kept, and so is what moved/ says of it. */
	const char *moved = children(QUEUE "/moved/0");
	ck_assert(!strstr(moved, "t-0000000000 ") && strstr(moved, "t-0000000999 "));
}
END_TEST

/*
 * A task that waits for long keeps its segment, but not the other tasks' results. Its own result is kept after it ends.
 */
START_TEST(test_long_lived_segment)
{
	char name[200];

	submit_and_cancel(true);
	run_ms(40000);
	ck_assert_str_eq(children(QUEUE "/done/0"), "");
	ck_assert(strlen(children(QUEUE "/done/1")) > 1000);
	ck_assert(strlen(children(QUEUE "/done/2")) > 1000);
	snprintf(name, sizeof name, "%s", children(QUEUE "/tasks/0"));
	op(OP_CREATE, 0, CANCEL, QUEUE "/requests/0.%.12s", strrchr(name, '.') + 1);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(60000);
	ck_assert_str_eq(children(QUEUE "/tasks/0"), "-");
	ck_assert_int_eq(strlen(children(QUEUE "/done/0")), TOKEN_LEN + 1);
}
END_TEST

/* A stranger's znode keeps a segment that is over in the tree: it is said once, tried again seldom, and over when the
 * znode is. */
static void
stays_for(const char *stranger)
{
	uint64_t sent = d1->sent;

	run_ms(600000);
	uint64_t quiet = d1->sent - sent; /* it looks at some things all the time */
	op(OP_CREATE, 0, "", "%s", stranger);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	op(OP_SET, 0, "", QUEUE "/tasks/0");
	op(OP_SET, 0, "{\"v\":1,\"tail\":1}", QUEUE "/tasks");
	op(OP_CREATE, 0, "", QUEUE "/tasks/1");
	op(OP_CREATE, 0, "", QUEUE "/done/1");
	op(OP_CREATE, 0, "", QUEUE "/retry/1");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(5000);
	ck_assert_str_eq(children(QUEUE "/tasks"), "0 1 ");
	sent = d1->sent;
	run_ms(600000);
	ck_assert_int_eq(said(": segment 0 cannot be deleted"), 1);
	ck_assert_uint_lt(d1->sent - sent, quiet + 100);
	op(OP_DELETE, 0, "", "%s", stranger);
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(130000);
	ck_assert_str_eq(children(QUEUE "/tasks"), "1 ");
}

START_TEST(test_foreign_znode_in_segment)
{
	stays_for(QUEUE "/tasks/0/left-here");
}
END_TEST

START_TEST(test_foreign_znode_among_retry_records)
{
	stays_for(QUEUE "/retry/0/left-here");
}
END_TEST

/* A finished batch has a foreign child. The leader does not retry its deletion after every listing of the segment. */
START_TEST(test_foreign_znode_in_batch)
{
	op(OP_CREATE, 0, "[]", QUEUE "/tasks/0/b.cccccccccccc");
	op(OP_CREATE, 0, "", QUEUE "/tasks/0/b.cccccccccccc/left-here");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	for (int i = 0; i < 20; i++) {
		op(OP_CREATE, 0, "", QUEUE "/tasks/0/x");
		do_ops(hand);
		run_ms(100);
		op(OP_DELETE, 0, "", QUEUE "/tasks/0/x");
		do_ops(hand);
		run_ms(2000);
	}
	ck_assert_int_eq(said("batch cccccccccccc"), 1);
	op(OP_SET, 0, "", QUEUE "/tasks/0");
	op(OP_SET, 0, "{\"v\":1,\"tail\":1}", QUEUE "/tasks");
	op(OP_CREATE, 0, "", QUEUE "/tasks/1");
	op(OP_CREATE, 0, "", QUEUE "/done/1");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	run_ms(600000);
	ck_assert_int_eq(said("batch cccccccccccc"), 1);
	ck_assert_int_eq(said(": segment 0 cannot be deleted"), 1);
	op(OP_DELETE, 0, "", QUEUE "/tasks/0/b.cccccccccccc/left-here");
	do_ops(hand);
	run_ms(190000);
	ck_assert_str_eq(children(QUEUE "/tasks"), "1 ");
}
END_TEST

/*
 * Expired idempotency keys are all deleted in one pass, and none is deleted early. Simulating a leader for the whole
 * retention period of a week is slow, so by default the leader runs only for the last six hours of it, and
 * gets a checkpoint as if other leaders had run before.
 */
START_TEST(test_expired_idempotency_keys)
{
	const char *all = getenv("ZKQ_TEST_ALL");
	const int64_t hour_ms = 3600 * 1000;
	int64_t left_ms = 7 * 24 * hour_ms - 600000;

	op(OP_CREATE, 0, "", QUEUE "/keys/00");
	do_ops(hand);
	for (int i = 0; i < 2500; i++) {
		op(OP_CREATE, 0, "{\"v\":1}", QUEUE "/keys/00/%016x", i);
		if (op_count == 250)
			ck_assert_int_eq(do_ops(hand), RC_OK);
	}
	op(OP_CREATE, 0, "{\"v\":1}", QUEUE "/keys/00/00ffffffffffffff");
	ck_assert_int_eq(do_ops(hand), RC_OK);
	if (!(all && strcmp(all, "1") == 0)) {
		driver_kill(d1);
		run_ms(left_ms - 6 * hour_ms);
		op(OP_SET, 0, "{\"v\":1,\"checkpoints\":[{\"zxid\":1,\"age\":583200}]}", ROOT "/candidates");
		ck_assert_int_eq(do_ops(hand), RC_OK);
		left_ms = 6 * hour_ms;
		d1 = driver_new("d2");
	}
	run_ms(left_ms);
	op(OP_SET, 0, "{\"v\":1,\"new\":1}", QUEUE "/keys/00/00ffffffffffffff");
	do_ops(hand);
	run_ms(45 * 60 * 1000);
	ck_assert_uint_eq(strlen(children(QUEUE "/keys/00")), strlen("00ffffffffffffff "));
	ck_assert_str_eq(children(QUEUE "/keys/00"), "00ffffffffffffff ");
}
END_TEST

/* A bit of everything: tasks by both doors, a batch, cancels, a worker that is lost. */
static void
long_story(void)
{
	register_class();
	register_worker(1, 1);
	submit(5, "aaaaaaaaaaa1");
	submit(5, "aaaaaaaaaaa2");
	submit(5, "aaaaaaaaaaa3");
	run_ms(200);
	submit(9, "aaaaaaaaaaa4");
	op(OP_CREATE, CREATE_SEQUENCE, "{\"argv\":[\"true\"]}", QUEUE "/inbox/t-");
	op(OP_CREATE, 0, "{}", QUEUE "/inbox/bad");
	op(OP_CREATE, 0, "[]", QUEUE "/tasks/0/b.cccccccccccc");
	op(OP_CREATE, 0, CANCEL, QUEUE "/requests/0.aaaaaaaaaaa3");
	op(OP_CREATE, 0, CANCEL, QUEUE "/requests/0.aaaaaaaaaaa1");
	op(OP_CREATE, 0, CANCEL, QUEUE "/requests/0.zzzzzzzzzzz1");
	do_ops(hand);
	run_ms(300);
	client_cut(d1->client);
	client_expire(worker);
	run_ms(6000);
	client_expire(d1->client);
	run_ms(3000);
	client_close(worker);
}

START_TEST(test_long_scenario)
{
	long_story();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("dispatcher");
	TCase *tcase = tcase_create("steps");

	tcase_add_checked_fixture(tcase, setup, teardown);
	tcase_add_test(tcase, test_creates_the_tree);
	tcase_add_test(tcase, test_no_tree);
	tcase_add_test(tcase, test_deleted_znodes_are_recreated);
	tcase_add_test(tcase, test_unused_classes_are_deleted);
	tcase_add_test(tcase, test_class_cleanup_resumes_after_failover);
	tcase_add_test(tcase, test_session_not_restored);
	tcase_add_test(tcase, test_replacement_removes_old_candidate);
	tcase_add_test(tcase, test_restart_does_not_wait_for_predecessor);
	tcase_add_test(tcase, test_candidate_without_a_session);
	tcase_add_test(tcase, test_worker_znode_without_registration);
	tcase_add_test(tcase, test_unreadable_worker_znode);
	tcase_add_loop_test(tcase, test_implausible_report, 0, 6);
	tcase_add_test(tcase, test_revoke_after_implausible_report);
	tcase_add_test(tcase, test_assign_and_finish);
	tcase_add_test(tcase, test_watch_lost);
	tcase_add_test(tcase, test_counters_restart_with_each_leader);
	tcase_add_test(tcase, test_revoke_and_hold);
	tcase_add_test(tcase, test_revoke_of_an_unreadable_class);
	tcase_add_loop_test(tcase, test_queue_marked_deleted_by_another_client, 0, 60);
	tcase_add_test(tcase, test_take_over);
	tcase_add_test(tcase, test_hold_and_release_requests);
	tcase_add_loop_test(tcase, test_dependencies, 0, 4);
	tcase_add_test(tcase, test_after_in_closed_segment);
	tcase_add_test(tcase, test_many_conditions);
	tcase_add_test(tcase, test_undeletable_condition_blocks_only_its_task);
	tcase_add_test(tcase, test_after_in_a_busy_segment);
	tcase_add_test(tcase, test_after_with_unknown_outcome);
	tcase_add_test(tcase, test_after_with_other_conditions);
	tcase_add_test(tcase, test_retention_keeps_unread_dependencies);
	tcase_add_test(tcase, test_after_deleted_queue);
	tcase_add_test(tcase, test_foreign_dependents_cannot_block_a_deletion);
	tcase_add_test(tcase, test_foreign_dependent_cannot_keep_results);
	tcase_add_test(tcase, test_bulk_cancel_needs_no_result_reads);
	tcase_add_test(tcase, test_outcome_of_setting_a_request);
	tcase_add_test(tcase, test_unknown_requests_block_the_task);
	tcase_add_test(tcase, test_invalid_request_is_kept_unchanged);
	tcase_add_test(tcase, test_requests_in_order);
	tcase_add_test(tcase, test_hung_leader_is_removed);
	tcase_add_test(tcase, test_leader_and_standby_hang);
	tcase_add_loop_test(tcase, test_closed_segment_at_takeover, 0, 6);
	tcase_add_test(tcase, test_cancel_overrides_a_pending_hold);
	tcase_add_test(tcase, test_move_to_a_worker);
	tcase_add_test(tcase, test_start_time);
	tcase_add_test(tcase, test_start_deadline);
	tcase_add_test(tcase, test_end_without_a_request);
	tcase_add_test(tcase, test_range_claim);
	tcase_add_test(tcase, test_inbox);
	tcase_add_test(tcase, test_schedule);
	tcase_add_test(tcase, test_schedule_taken_over);
	tcase_add_test(tcase, test_invalid_schedules);
	tcase_add_test(tcase, test_foreign_segment_beyond_the_tail);
	tcase_add_test(tcase, test_forged_sequence);
	tcase_add_test(tcase, test_repeated_token);
	tcase_add_test(tcase, test_oversized_inbox_task);
	tcase_add_test(tcase, test_retention_of_segments);
	tcase_add_test(tcase, test_long_lived_segment);
	tcase_add_test(tcase, test_foreign_znode_in_segment);
	tcase_add_test(tcase, test_foreign_znode_among_retry_records);
	tcase_add_test(tcase, test_foreign_znode_in_batch);
	tcase_add_test(tcase, test_expired_idempotency_keys);
	tcase_add_test(tcase, test_long_scenario);
	tcase_set_timeout(tcase, 300); /* under the sanitizers */
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
