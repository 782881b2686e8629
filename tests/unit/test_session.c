/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests how zk/session.c handles every error code in every kind of reply, with the test acting as the client library.
 * Every request must be answered.
 */
#include "config.h"

#include <check.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <zookeeper/zookeeper.h>

#include "zk/session.h"

/* ---- the library, as played ---- */

static char handle_memory[64]; /* nobody looks into a handle */
static watcher_fn watcher;
static log_callback_fn log_line;
static void *watcher_context;
static const void *pending; /* what is to be handed back with the answer */
static int refusal = ZOK;   /* what the next call returns */
static int sent;
static char presented[128]; /* "scheme key;" of each that was taken */
static atomic_bool is_callback_held;

static data_completion_t data_done;
static stat_completion_t stat_done;
static strings_stat_completion_t children_done;
static string_completion_t sync_done;
static acl_completion_t acl_done;
static void_completion_t multi_done;
static zoo_op_result_t *multi_results;

zhandle_t *
zookeeper_init2(const char *host, watcher_fn fn, int recv_timeout, const clientid_t *clientid, void *context, int flags,
    log_callback_fn log_callback)
{
	(void)host, (void)recv_timeout, (void)clientid, (void)flags;
	log_line = log_callback;
	watcher = fn;
	watcher_context = context;
	return (zhandle_t *)handle_memory;
}

int
zookeeper_close(zhandle_t *zh)
{
	(void)zh;
	ck_assert(!is_callback_held);
	return ZOK;
}
void
zoo_set_debug_level(ZooLogLevel level)
{
	(void)level;
}
int
zoo_set_servers_resolution_delay(zhandle_t *zh, int delay_ms)
{
	(void)zh;
	(void)delay_ms;
	return ZOK;
}
int
is_unrecoverable(zhandle_t *zh)
{
	(void)zh;
	return 0;
}
int
zoo_state(zhandle_t *zh)
{
	(void)zh;
	return ZOO_CONNECTED_STATE;
}
int
zoo_recv_timeout(zhandle_t *zh)
{
	(void)zh;
	return 4000;
}

const clientid_t *
zoo_client_id(zhandle_t *zh)
{
	static const clientid_t id = { .client_id = 77 };

	(void)zh;
	return &id;
}

int
zoo_add_auth(zhandle_t *zh, const char *scheme, const char *cert, int certLen, void_completion_t completion,
    const void *data)
{
	size_t len = strlen(presented);

	(void)zh, (void)completion, (void)data;
	if (refusal != ZOK)
		return refusal;
	snprintf(presented + len, sizeof presented - len, "%s %.*s;", scheme, certLen, cert);
	return ZOK;
}

static int
take(const void *data)
{
	pending = data;
	sent += refusal == ZOK;
	return refusal;
}

int
zoo_aget(zhandle_t *zh, const char *path, int watch, data_completion_t completion, const void *data)
{
	(void)zh, (void)path, (void)watch;
	data_done = completion;
	return take(data);
}

int
zoo_aget_children2(zhandle_t *zh, const char *path, int watch, strings_stat_completion_t completion, const void *data)
{
	(void)zh, (void)path, (void)watch;
	children_done = completion;
	return take(data);
}

int
zoo_aexists(zhandle_t *zh, const char *path, int watch, stat_completion_t completion, const void *data)
{
	(void)zh, (void)path, (void)watch;
	stat_done = completion;
	return take(data);
}

int
zoo_async(zhandle_t *zh, const char *path, string_completion_t completion, const void *data)
{
	(void)zh, (void)path;
	sync_done = completion;
	return take(data);
}

int
zoo_aget_acl(zhandle_t *zh, const char *path, acl_completion_t completion, const void *data)
{
	(void)zh, (void)path;
	acl_done = completion;
	return take(data);
}

static char acl_text[512]; /* of the last create or set */

static void
note_acl(const struct ACL_vector *acl)
{
	acl_text[0] = '\0';
	for (int i = 0; i < acl->count; i++)
		sprintf(acl_text + strlen(acl_text), "%s%d %s:%s", i ? ", " : "", acl->data[i].perms,
		    acl->data[i].id.scheme, acl->data[i].id.id);
}

int
zoo_aset_acl(zhandle_t *zh, const char *path, int version, struct ACL_vector *acl, void_completion_t completion,
    const void *data)
{
	(void)zh, (void)path, (void)version;
	note_acl(acl);
	multi_done = completion;
	return take(data);
}

int
zoo_amulti(zhandle_t *zh, int count, const zoo_op_t *ops, zoo_op_result_t *results, void_completion_t completion,
    const void *data)
{
	(void)zh;
	for (int i = 0; i < count; i++)
		if (ops[i].type == ZOO_CREATE_OP)
			note_acl(ops[i].create_op.acl);
	multi_done = completion;
	multi_results = results;
	return take(data);
}

/* ---- one request of each kind ---- */

static struct raw_op ops[] = { { .kind = OP_CHECK, .path = "/a", .version = 3 },
	{ .kind = OP_CREATE, .path = "/b", .data = "x", .len = 1, .acl = NODE_QUEUE },
	{ .kind = OP_DELETE, .path = "/c", .version = -1 } };

static const struct raw_request requests[] = {
	{ .kind = REQ_GET, .path = "/a" },
	{ .kind = REQ_LIST, .path = "/a" },
	{ .kind = REQ_EXISTS, .path = "/a" },
	{ .kind = REQ_SYNC, .path = "/a" },
	{ .kind = REQ_ACL, .path = "/a" },
	{ .kind = REQ_MULTI, .ops = ops, .op_count = 3 },
	{ .kind = REQ_SET_ACL, .path = "/a" },
};

#define KINDS (int)(sizeof requests / sizeof *requests)

/* The server refuses the second op, or the library says it of the whole. */
static void
answer_multi(int code)
{
	for (int i = 0; i < 3; i++)
		multi_results[i].err = code == ZOK || i == 0 ? ZOK : i == 1 ? code : ZRUNTIMEINCONSISTENCY;
	multi_done(code, pending);
}

static void
answer(enum zk_request_kind kind, int code)
{
	struct Stat stat = { .version = 5 };
	char one[] = "one", two[] = "two", *names[] = { one, two };
	struct String_vector children = { .count = 2, .data = names };
	struct ACL entry = { .perms = 31, .id = { .scheme = one, .id = two } };
	struct ACL_vector acl = { .count = 1, .data = &entry };
	bool ok = code == ZOK;

	switch (kind) {
	case REQ_GET:
		data_done(code, ok ? one : NULL, ok ? 3 : -1, ok ? &stat : NULL, pending);
		break;
	case REQ_LIST:
		children_done(code, ok ? &children : NULL, ok ? &stat : NULL, pending);
		break;
	case REQ_EXISTS:
		stat_done(code, ok ? &stat : NULL, pending);
		break;
	case REQ_SYNC:
		sync_done(code, ok ? one : NULL, pending);
		break;
	case REQ_ACL:
		acl_done(code, ok ? &acl : NULL, ok ? &stat : NULL, pending);
		break;
	case REQ_SET_ACL:
		multi_done(code, pending);
		break;
	case REQ_MULTI:
		answer_multi(code);
	}
}

static struct mailbox *box;
static struct session *session;

static void
setup(void)
{
	box = mailbox_new();
	session = session_open("127.0.0.1:2181", 4000, "", box, 1, NULL);
	ck_assert_ptr_nonnull(session);
}

static void
teardown(void)
{
	session_close(session);
	ck_assert_ptr_null(mailbox_free(box));
}

/* ---- codes ---- */

/* The library's header, from top to bottom. A write may have happened unless a server said no. */
static const struct {
	int code;
	enum rc rc;
} codes[] = {
	{ ZOK, RC_OK }, { ZSYSTEMERROR, RC_UNKNOWN }, { ZRUNTIMEINCONSISTENCY, RC_UNKNOWN },
	{ ZDATAINCONSISTENCY, RC_UNKNOWN }, { ZCONNECTIONLOSS, RC_UNKNOWN }, { ZMARSHALLINGERROR, RC_INVALID },
	{ ZUNIMPLEMENTED, RC_OTHER }, { ZOPERATIONTIMEOUT, RC_UNKNOWN }, { ZBADARGUMENTS, RC_INVALID },
	{ ZINVALIDSTATE, RC_UNKNOWN }, { ZNEWCONFIGNOQUORUM, RC_OTHER }, { ZRECONFIGINPROGRESS, RC_OTHER },
	{ ZSSLCONNECTIONERROR, RC_UNKNOWN }, { ZAPIERROR, RC_OTHER }, { ZNONODE, RC_NONODE }, { ZNOAUTH, RC_NOAUTH },
	{ ZBADVERSION, RC_BADVERSION }, { ZNOCHILDRENFOREPHEMERALS, RC_OTHER }, { ZNODEEXISTS, RC_NODEEXISTS },
	{ ZNOTEMPTY, RC_NOTEMPTY }, { ZSESSIONEXPIRED, RC_UNKNOWN }, { ZINVALIDCALLBACK, RC_OTHER },
	{ ZINVALIDACL, RC_INVALID }, { ZAUTHFAILED, RC_UNKNOWN }, { ZCLOSING, RC_UNKNOWN }, { ZNOTHING, RC_OTHER },
	{ ZSESSIONMOVED, RC_UNKNOWN }, { ZNOTREADONLY, RC_OTHER }, { ZEPHEMERALONLOCALSESSION, RC_OTHER },
	{ ZNOWATCHER, RC_OTHER }, { ZRECONFIGDISABLED, RC_OTHER }, { ZSESSIONCLOSEDREQUIRESASLAUTH, RC_NOTSENT },
	{ ZTHROTTLEDOP, RC_NOTSENT }, { -125, RC_QUOTA }, /* QUOTAEXCEEDED */
};

static void
check_multi(const struct flight *flight, enum rc rc)
{
	if (rc == RC_OK) {
		ck_assert_int_eq(flight->failed_op, -1);
		ck_assert_int_eq(flight->raw_results[2].rc, RC_OK);
	} else if (rc != RC_UNKNOWN && rc != RC_NOTSENT) {
		ck_assert_int_eq(flight->failed_op, 1);
		ck_assert_int_eq(flight->raw_results[0].rc, RC_ROLLEDBACK);
		ck_assert_int_eq(flight->raw_results[1].rc, rc);
		ck_assert_int_eq(flight->raw_results[2].rc, RC_ROLLEDBACK);
		ck_assert_ptr_null(flight->raw_results[1].created);
	}
}

/* This includes codes that a future version of the library may add. */
START_TEST(every_error_code)
{
	for (int code = 0; code >= -200; code--) {
		enum rc rc = RC_OTHER;

		for (size_t i = 0; i < sizeof codes / sizeof *codes; i++)
			if (codes[i].code == code)
				rc = codes[i].rc;
		for (int kind = 0; kind < KINDS; kind++) {
			struct flight *flight = session_new_flight();

			ck_assert_int_eq(session_send(session, flight, &requests[kind]), SENT_YES);
			answer(requests[kind].kind, code);
			ck_assert_ptr_eq((struct flight *)mailbox_take(box), flight);
			ck_assert_msg(flight->rc == rc, "%d to request %d: %s, not %s", code, kind, rc_word(flight->rc),
			    rc_word(rc));
			ck_assert_int_eq(flight->rejection.code, rc == RC_OTHER ? code : 0);
			ck_assert(!flight->rejection.code || flight->rejection.text);
			ck_assert(code == ZOK ||
			    (!flight->data && !flight->children && !flight->acl && flight->stat.version == 0));
			if (requests[kind].kind == REQ_MULTI)
				check_multi(flight, rc);
			session_free_flight(flight);
		}
	}
}
END_TEST

/* Covers the codes that the library returns when it does not accept a request. */
START_TEST(every_rejected_request)
{
	for (size_t i = 1; i < sizeof codes / sizeof *codes; i++)
		for (int kind = 0; kind < KINDS; kind++) {
			struct flight *flight = session_new_flight();

			refusal = codes[i].code;
			ck_assert_int_eq(session_send(session, flight, &requests[kind]),
			    refusal == ZINVALIDSTATE ? SENT_NO : SENT_BROKEN);
			session_free_flight(flight);
		}
	refusal = ZOK;
	ck_assert_ptr_null(mailbox_take(box));
}
END_TEST

/* ---- ACLs ---- */

static void
expect_acl(const struct raw_request *request, const char *want)
{
	struct flight *flight = session_new_flight();

	ck_assert_int_eq(session_send(session, flight, request), SENT_YES);
	ck_assert_str_eq(acl_text, want);
	answer(request->kind, ZOK);
	session_free_flight((struct flight *)mailbox_take(box));
}

START_TEST(acl_follows_the_root)
{
	struct raw_op create = { .kind = OP_CREATE, .path = "/zkq/x", .acl = NODE_QUEUE };
	struct raw_request multi = { .kind = REQ_MULTI, .ops = &create, .op_count = 1 };
	const struct raw_acl given = { PERM_READ, "digest", "x:y" };
	struct raw_request set = { .kind = REQ_SET_ACL, .path = "/zkq", .acl = &given, .acl_count = 1 };
	struct keys keys = { .count = 0 };
	const char *record = "{\"format\":2,\"keys\":{\"admin\":[\"admin:a=\",\"admin:b=\"]}}";

	session_set_keys(session, "/zkq", &keys);
	expect_acl(&multi, "31 world:anyone");
	acl_read_keys(&keys, record, strlen(record), "");
	expect_acl(&multi, "31 digest:admin:a=, 31 digest:admin:b=");
	create.acl = NODE_ROOT;
	expect_acl(&multi, "31 digest:admin:a=, 31 digest:admin:b=, 1 world:anyone");
	expect_acl(&set, "1 digest:x:y"); /* does not depend on the root's record */
	session_close(session);
	session = session_open("127.0.0.1:2181", 4000, "digest:a:b", box, 1, NULL);
	expect_acl(&multi, "31 auth:");
	/* A change of the root is counted, and also reported, because the root records restores. */
	session_set_keys(session, "/zkq", &keys);
	watcher((zhandle_t *)handle_memory, ZOO_CHANGED_EVENT, ZOO_CONNECTED_STATE, "/zkq", watcher_context);
	ck_assert_int_eq(session_root_changes(session), 1);
	void *event = mailbox_take(box);
	ck_assert_ptr_nonnull(event);
	free(event);
	watcher((zhandle_t *)handle_memory, ZOO_CHANGED_EVENT, ZOO_CONNECTED_STATE, "/zkq/x", watcher_context);
	ck_assert_int_eq(session_root_changes(session), 1);
	free(mailbox_take(box));
	acl_free_keys(&keys);
}
END_TEST

/* ---- what its log tells ---- */

START_TEST(connection_error_is_reported)
{
	const char *reset =
	    "2026-01-01 00:00:00,000:1(0x1):ZOO_ERROR@f@1: Socket 127.0.0.1:2181 zk retcode=-4, errno=104"
	    "(Connection reset by peer): failed while receiving a server response";

	ck_assert_ptr_null(session_connect_error());
	log_line(reset);
	ck_assert_ptr_nonnull(session_connect_error());
	log_line("2026-01-01 00:00:00,000:1(0x1):ZOO_ERROR@f@1: Socket 127.0.0.1:2181 zk retcode=-4, errno=111"
		 "(Connection refused): server refused to accept the client");
	ck_assert_str_eq(session_connect_error(), "connection refused");
	/* The end of a connection that stood; the state follows. */
	log_line(reset);
	watcher((zhandle_t *)handle_memory, ZOO_SESSION_EVENT, ZOO_CONNECTING_STATE, "", watcher_context);
	ck_assert_ptr_null(session_connect_error());
	free(mailbox_take(box));
}
END_TEST

/*
 * The access keys come as in a key file. Those that the library cannot accept now are added on the next connection,
 * each once.
 */
START_TEST(several_keys)
{
	presented[0] = '\0';
	struct session *other = session_open("127.0.0.1:2181", 4000, "digest:a:b\r\n\ndigest:c:d:e\n", box, 2, NULL);
	ck_assert_str_eq(presented, "digest a:b;digest c:d:e;");
	session_authenticate(other);
	ck_assert_str_eq(presented, "digest a:b;digest c:d:e;");
	session_close(other);
	presented[0] = '\0';
	refusal = ZSYSTEMERROR;
	other = session_open("127.0.0.1:2181", 4000, "digest:a:b\ndigest:c:d", box, 2, NULL);
	ck_assert_str_eq(presented, "");
	refusal = ZOK;
	session_authenticate(other);
	ck_assert_str_eq(presented, "digest a:b;digest c:d;");
	session_close(other);
}
END_TEST

/* ---- closing ---- */

static sem_t posted, owner_sleeps;

void __real_mailbox_post(struct mailbox *to, struct message *message);
void __wrap_mailbox_post(struct mailbox *to, struct message *message);
int __real_nanosleep(const struct timespec *duration, struct timespec *left);
int __wrap_nanosleep(const struct timespec *duration, struct timespec *left);

/* Imitates a single CPU: the owner preempts the thread that wakes it, which continues only when the owner sleeps. */
void
__wrap_mailbox_post(struct mailbox *to, struct message *message)
{
	__real_mailbox_post(to, message);
	if (!is_callback_held)
		return;

	sem_post(&posted);
	sem_wait(&owner_sleeps);
	is_callback_held = false;
}

int
__wrap_nanosleep(const struct timespec *duration, struct timespec *left)
{
	if (is_callback_held)
		sem_post(&owner_sleeps);
	return __real_nanosleep(duration, left);
}

static void *
report_expiry(void *context)
{
	watcher((zhandle_t *)handle_memory, ZOO_SESSION_EVENT, ZOO_EXPIRED_SESSION_STATE, "", context);
	return NULL;
}

/* The assertion is in zookeeper_close(). */
START_TEST(close_waits_for_the_callback)
{
	struct session *other = session_open("127.0.0.1:2181", 4000, "", box, 2, NULL);
	pthread_t thread;

	sem_init(&posted, 0, 0);
	sem_init(&owner_sleeps, 0, 0);
	is_callback_held = true;
	ck_assert_int_eq(pthread_create(&thread, NULL, report_expiry, watcher_context), 0);
	sem_wait(&posted);
	free(mailbox_take(box));

	session_close(other);
	pthread_join(thread, NULL);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("session");
	TCase *tcase = tcase_create("session");
	SRunner *runner = srunner_create(suite);

	suite_add_tcase(suite, tcase);
	tcase_add_checked_fixture(tcase, setup, teardown);
	tcase_add_test(tcase, every_error_code);
	tcase_add_test(tcase, every_rejected_request);
	tcase_add_test(tcase, acl_follows_the_root);
	tcase_add_test(tcase, connection_error_is_reported);
	tcase_add_test(tcase, several_keys);
	tcase_add_test(tcase, close_waits_for_the_callback);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
