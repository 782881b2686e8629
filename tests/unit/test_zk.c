/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the lifecycle of a handle (zk/zk.c), with the test acting as the client library. Whatever the library does or
 * omits, each request is answered once and the owner gets its events in order.
 */
#include <check.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "zk/acl.h"
#include "zk/request.h"
#include "zk/resolve.h"
#include "zk/session.h"
#include "zk/zk.h"

#define SESSION_MS 2000
#define OUT_MAX 4096

/* ---- the clock ---- */

/* The handle runs on virtual time, which advances only when the test advances it. */
static int64_t virtual_ms = 1000000;

int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);
int
__wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
	if (clock != CLOCK_BOOTTIME)
		return __real_clock_gettime(clock, now);
	*now = (struct timespec){ .tv_sec = virtual_ms / 1000, .tv_nsec = virtual_ms % 1000 * 1000000 };
	return 0;
}

/* ---- the library, as played ---- */

struct session {
	struct mailbox *box;
	uint64_t generation;
};

static struct session *session;     /* the open one */
static struct flight *out[OUT_MAX]; /* what the library knows, in order */
static int out_count, opened, closed;
static bool believes_connected;
static enum sent next_sent = SENT_YES;

struct flight *
session_new_flight(void)
{
	return calloc(1, sizeof(struct flight));
}

void
session_free_flight(struct flight *flight)
{
	if (flight) {
		free(flight->queued);
		free(flight->data);
	}
	free(flight);
}

struct session *
session_open(const char *servers, int timeout_ms, const char *auth, struct mailbox *box, uint64_t generation,
    const struct sasl_callback *sasl)
{
	ck_assert_ptr_null(sasl);
	(void)timeout_ms;
	(void)auth;
	ck_assert_ptr_null(session);
	ck_assert_str_eq(servers, "127.0.0.1:2181");
	session = calloc(1, sizeof *session);
	session->box = box;
	session->generation = generation;
	opened++;
	return session;
}

/* As the real one does, it loses what it has not answered. */
void
session_close(struct session *old)
{
	if (!old)
		return;
	ck_assert_ptr_eq(old, session);
	free(session);
	session = NULL;
	out_count = 0;
	believes_connected = false;
	closed++;
}

enum sent
session_send(struct session *to, struct flight *flight, const struct raw_request *raw)
{
	enum sent sent = next_sent;

	(void)raw;
	ck_assert_ptr_eq(to, session);
	ck_assert_int_lt(out_count, OUT_MAX);
	flight->post.kind = POST_REPLY;
	flight->post.generation = to->generation;
	next_sent = SENT_YES;
	if (sent == SENT_YES || sent == SENT_BROKEN)
		out[out_count++] = flight;
	return sent;
}

static int root_changes;

void
session_set_keys(struct session *which, const char *root, const struct keys *keys)
{
	(void)which;
	(void)root;
	(void)keys;
}

static int presented;

void
session_add_auth(struct session *which, const char *more)
{
	(void)which;
	ck_assert_str_eq(more, "digest:b:2\n");
	presented++;
}

bool
session_set_servers(struct session *which, const char *servers)
{
	(void)which, (void)servers;
	return true;
}

int
session_root_changes(struct session *which)
{
	(void)which;
	return root_changes;
}

void
session_authenticate(struct session *which)
{
	(void)which;
}

bool
session_believes_connected(struct session *which)
{
	(void)which;
	return believes_connected;
}

bool
session_auth_failed(struct session *which)
{
	(void)which;
	return false;
}

bool
session_local_address(struct session *which, char *buffer, size_t size)
{
	(void)which;
	(void)buffer;
	(void)size;
	return false;
}

bool
session_server(struct session *which, char *buffer, size_t size)
{
	return session_local_address(which, buffer, size);
}

const char *
session_connect_error(void)
{
	return "closed";
}

static int granted_ms = SESSION_MS;

static void
say_state(enum session_state state, int64_t session_id)
{
	struct state_post *post = calloc(1, sizeof *post);

	post->post.kind = POST_STATE;
	post->post.generation = session->generation;
	post->state = state;
	post->session_id = session_id;
	post->timeout_ms = granted_ms;
	mailbox_post(session->box, &post->post.message);
}

static void
say_watch(const char *path)
{
	struct watch_post *post = calloc(1, sizeof *post + strlen(path) + 1);

	post->post.kind = POST_WATCH;
	post->post.generation = session->generation;
	strcpy(post->path, path);
	mailbox_post(session->box, &post->post.message);
}

/* Answers the oldest request. */
static void
answer(enum rc rc)
{
	struct flight *flight = out[0];

	ck_assert_int_gt(out_count, 0);
	memmove(out, out + 1, (size_t)--out_count * sizeof out[0]);
	flight->rc = rc;
	mailbox_post(session->box, &flight->post.message);
}

/* ---- the owner ---- */

static struct zk *zk;
static char trace[65536];
static int sent, answered;
static bool acl_was_open; /* in the last reply */
static bool send_again;   /* from within each callback of a reply, once */

static void
note(const char *text)
{
	ck_assert_uint_lt(strlen(trace) + strlen(text) + 1, sizeof trace);
	strcat(trace, text);
}

static void
send_get(void)
{
	struct raw_request raw = { .kind = REQ_GET, .path = "/x" };

	zk_send(zk, (uint64_t)sent++, &raw);
}

static void
on_reply(void *context, uint64_t cookie, const struct raw_reply *raw)
{
	static const char letters[RCS] = {
		[RC_OK] = 'o', [RC_UNKNOWN] = 'u', [RC_NOTSENT] = 'n', [RC_INVALID] = 'i', [RC_NONODE] = 'x'
	};
	char text[2] = { letters[raw->rc], '\0' };

	(void)context;
	(void)cookie;
	answered++;
	acl_was_open = acl_is_open(raw->acl, raw->acl_count);
	note(text);
	if (send_again) {
		send_again = false;
		send_get();
	}
}

static void
on_watch(void *context, enum watch_kind kind, const char *path)
{
	(void)context;
	(void)kind;
	note("w");
	note(path);
}

static void
on_state(void *context, enum zk_state state, int64_t session_id, int32_t timeout_ms, bool fresh, const char *detail)
{
	(void)context;
	(void)session_id;
	(void)timeout_ms;
	(void)detail;
	note(state == ZK_CONNECTED         ? fresh ? "C" : "c"
		: state == ZK_DISCONNECTED ? "D"
		: state == ZK_EXPIRED      ? "E"
		: state == ZK_AUTH_FAILED  ? "A"
					   : "U");
}

static const struct zk_callbacks callbacks = { on_reply, on_watch, on_state };

/* Dispatches until nothing is due at once. */
static void
settle(void)
{
	struct pollfd fd = { .fd = zk_fd(zk), .events = POLLIN };

	do
		zk_dispatch(zk);
	while (zk_timeout(zk) == 0 || poll(&fd, 1, 0) == 1);
}

/* Advances the clock from one timeout of the handle to the next, until *what reaches count. */
static void
wait_for(int count, const int *what)
{
	struct pollfd fd = { .fd = zk_fd(zk), .events = POLLIN };

	for (int turns = 0; *what < count; turns++) {
		int timeout = zk_timeout(zk);

		ck_assert_int_lt(turns, 1000);
		if (poll(&fd, 1, 0) != 1) {
			ck_assert_int_ge(timeout, 0);
			virtual_ms += timeout;
		}
		zk_dispatch(zk);
	}
}

static const char *root;

static void
begin(void)
{
	struct zk_conf conf = { .hosts = "127.0.0.1", .session_timeout_ms = SESSION_MS, .seed = 7, .root = root };

	trace[0] = '\0';
	zk = zk_new(&conf, &callbacks, NULL);
	settle();
	ck_assert_int_eq(opened, 1);
	say_state(SESSION_CONNECTED, 1);
	settle();
	ck_assert_str_eq(trace, "C");
	trace[0] = '\0';
}

static void
expect(const char *want)
{
	settle();
	ck_assert_str_eq(trace, want);
	trace[0] = '\0';
}

static void
end(const char *want)
{
	zk_free(zk);
	ck_assert_str_eq(trace, want);
	ck_assert_int_eq(answered, sent);
	ck_assert_ptr_null(session);
}

/* ---- stories ---- */

START_TEST(disconnect_and_reconnect)
{
	begin();
	for (int i = 0; i < 3; i++)
		send_get();
	expect("");
	answer(RC_OK);
	answer(RC_NONODE);
	say_watch("/x");
	expect("oxw/x");
	say_state(SESSION_DISCONNECTED, 0);
	answer(RC_UNKNOWN);
	expect("Du");
	send_get();
	ck_assert_str_eq(trace, ""); /* never from within zk_send() */
	expect("n");
	say_state(SESSION_CONNECTED, 1);
	expect("c");
	end("");
}
END_TEST

START_TEST(empty_acl_is_open)
{
	begin();
	zk_send(zk, (uint64_t)sent++, &(struct raw_request){ .kind = REQ_ACL, .path = "/x" });
	answer(RC_OK);
	expect("o");
	ck_assert(acl_was_open);
	end("");
}
END_TEST

/* The library does not always report a lost connection; sometimes it reports only the reconnection. */
START_TEST(unannounced_loss)
{
	begin();
	say_state(SESSION_CONNECTED, 1);
	expect("Dc");
	send_get();
	answer(RC_UNKNOWN); /* answers for what was lost before it tells of the loss */
	say_state(SESSION_CONNECTED, 1);
	expect("Duc");
	end("");
}
END_TEST

START_TEST(expiry)
{
	begin();
	for (int i = 0; i < 3; i++)
		send_get();
	say_state(SESSION_DISCONNECTED, 0);
	say_state(SESSION_EXPIRED, 0);
	answer(RC_UNKNOWN); /* and never answers for the others */
	say_watch("/late");
	expect("DuuuE");
	ck_assert_int_eq(closed, 1);
	wait_for(2, &opened);
	say_state(SESSION_CONNECTED, 2);
	expect("C");
	end("");
}
END_TEST

/* Loses the session, and waits for the next one; returns how long that was to take. */
static int
expire(void)
{
	trace[0] = '\0';
	say_state(SESSION_EXPIRED, 0);
	expect("E");
	int pause = zk_timeout(zk);
	wait_for(opened + 1, &opened);
	say_state(SESSION_CONNECTED, opened);
	expect("C");
	return pause;
}

/* Each session that ends early lengthens the delay before the next, until one lasts. */
START_TEST(short_sessions)
{
	int longest = 0;

	begin();
	ck_assert_int_le(expire(), 200);
	for (int i = 0; i < 3; i++) {
		int pause = expire();
		longest = pause > longest ? pause : longest;
	}
	ck_assert_int_gt(longest, 200);
	granted_ms = 1;
	say_state(SESSION_CONNECTED, opened);
	expect("Dc");
	virtual_ms += 10; /* this one lasts */
	granted_ms = SESSION_MS;
	ck_assert_int_le(expire(), 200);
	end("");
}
END_TEST

/* Servers that never restore a session are not mistaken for overloaded ones. */
START_TEST(sessions_never_restored)
{
	begin();
	for (int i = 0; i < 6; i++) {
		say_state(SESSION_DISCONNECTED, 0);
		expect("D");
		ck_assert_int_le(expire(), 200);
	}
	end("");
}
END_TEST

START_TEST(replies_that_came_before_the_end_count)
{
	begin();
	for (int i = 0; i < 3; i++)
		send_get();
	say_state(SESSION_EXPIRED, 0);
	answer(RC_OK);
	expect("ouuE");
	end("");
}
END_TEST

START_TEST(new_session_on_request)
{
	begin();
	send_get();
	zk_new_session(zk);
	zk_new_session(zk);
	send_get();
	ck_assert(!zk_connected(zk) && trace[0] == '\0');
	expect("nuE");
	ck_assert_int_eq(closed, 1);
	zk_new_session(zk); /* there is none: nothing to do */
	expect("");
	wait_for(2, &opened);
	end("");
}
END_TEST

START_TEST(credential_refused)
{
	begin();
	send_get();
	say_state(SESSION_AUTH_FAILED, 0);
	expect("uEA");
	ck_assert_int_ge(zk_timeout(zk), 4000); /* slowly */
	end("");
}
END_TEST

/* The library neither answers the request nor reports it as lost. */
START_TEST(a_request_that_is_never_answered)
{
	begin();
	send_get();
	settle();
	ck_assert_int_gt(zk_timeout(zk), 0);
	ck_assert_int_le(zk_timeout(zk), 2 * SESSION_MS);
	wait_for(1, &closed);
	expect("uE");
	wait_for(2, &opened);
	end("");
}
END_TEST

/* The library's state is connected, but it never sent the event. */
START_TEST(a_connection_that_is_never_announced)
{
	begin();
	say_state(SESSION_DISCONNECTED, 0);
	expect("D");
	believes_connected = true;
	wait_for(1, &closed);
	expect("E");
	end("");
}
END_TEST

START_TEST(half_sent)
{
	begin();
	next_sent = SENT_BROKEN;
	send_get();
	expect("uE");
	wait_for(2, &opened);
	say_state(SESSION_CONNECTED, 2);
	expect("C");
	/* Not at once: who asks again would only spin. */
	next_sent = SENT_NO;
	send_get();
	expect("");
	wait_for(sent, &answered);
	expect("n");
	end("");
}
END_TEST

START_TEST(requests_in_flight_are_limited)
{
	begin();
	for (int i = 0; i < OPERATIONS_IN_FLIGHT_MAX + 3; i++)
		send_get();
	ck_assert_int_eq(out_count, OPERATIONS_IN_FLIGHT_MAX);
	answer(RC_OK);
	expect("o");
	ck_assert_int_eq(out_count, OPERATIONS_IN_FLIGHT_MAX); /* the next one went out */
	say_state(SESSION_DISCONNECTED, 0);
	expect("Dnn");
	say_state(SESSION_CONNECTED, 1);
	expect("c");
	/* big ones: by bytes, but one always */
	while (out_count) {
		answer(RC_OK);
		settle();
	}
	trace[0] = '\0';
	static char big[800000];
	struct raw_op op = { .kind = OP_SET, .path = "/x", .data = big, .len = sizeof big };
	for (int i = 0; i < 20; i++)
		zk_send(zk, (uint64_t)sent++, &(struct raw_request){ .kind = REQ_MULTI, .ops = &op, .op_count = 1 });
	ck_assert_int_eq(out_count, 10);
	for (int i = 0; i < 20; i++) {
		answer(RC_OK);
		settle();
	}
	end("oooooooooooooooooooo");
}
END_TEST

static void
send_deletions(int count)
{
	static struct raw_op ops[OPERATIONS_IN_FLIGHT_MAX + 1];

	for (int i = 0; i < count; i++)
		ops[i] = (struct raw_op){ .kind = OP_DELETE, .path = "/x" };
	zk_send(zk, (uint64_t)sent++, &(struct raw_request){ .kind = REQ_MULTI, .ops = ops, .op_count = count });
}

START_TEST(operations_in_flight_are_limited)
{
	/* The third request waits for the first. The fourth exceeds the window, so it is sent alone. */
	static const int requests_in_flight[] = { 2, 2, 1, 1, 1 };

	begin();
	send_deletions(OPERATIONS_IN_FLIGHT_MAX / 2);
	send_deletions(OPERATIONS_IN_FLIGHT_MAX / 2);
	send_get();
	send_deletions(OPERATIONS_IN_FLIGHT_MAX + 1);
	send_get();
	for (size_t i = 0; i < sizeof requests_in_flight / sizeof *requests_in_flight; i++) {
		ck_assert_int_eq(out_count, requests_in_flight[i]);
		answer(RC_OK);
		settle();
	}
	end("ooooo");
}
END_TEST

START_TEST(new_session_has_the_whole_window)
{
	begin();
	send_deletions(OPERATIONS_IN_FLIGHT_MAX);
	say_state(SESSION_EXPIRED, 0);
	expect("uE");
	wait_for(2, &opened);
	say_state(SESSION_CONNECTED, 2);
	expect("C");
	send_deletions(OPERATIONS_IN_FLIGHT_MAX / 2);
	send_deletions(OPERATIONS_IN_FLIGHT_MAX / 2);
	ck_assert_int_eq(out_count, 2);
	end("uu");
}
END_TEST

START_TEST(dispatch_is_bounded)
{
	begin();
	for (int round = 0; round < 2; round++) {
		for (int i = 0; i < 500; i++)
			send_get();
		for (int i = 0; i < 500; i++)
			answer(RC_OK);
		if (round == 0)
			for (int i = 0; i < 500; i++)
				say_watch("/x");
		int before = answered;
		zk_dispatch(zk);
		ck_assert_int_le(answered - before, ZK_DISPATCH_MAX);
		ck_assert(round || zk_timeout(zk) == 0);
		settle();
	}
	ck_assert_int_eq(answered, 1000);
	trace[0] = '\0';
	end("");
}
END_TEST

START_TEST(freed_with_requests)
{
	begin();
	for (int i = 0; i < OPERATIONS_IN_FLIGHT_MAX + 2; i++)
		send_get();
	answer(RC_OK);
	trace[0] = '\0';
	zk_free(zk);
	ck_assert_int_eq(answered, sent);
	ck_assert_uint_eq(strlen(trace), (size_t)sent);
	ck_assert_uint_eq(strspn(trace, "o"), 1);
	ck_assert_uint_eq(strspn(trace + 1, "u"), OPERATIONS_IN_FLIGHT_MAX - 1);
	ck_assert_str_eq(trace + OPERATIONS_IN_FLIGHT_MAX, "nn");
}
END_TEST

START_TEST(sent_from_callbacks)
{
	begin();
	send_get();
	answer(RC_OK);
	send_again = true;
	expect("o");
	ck_assert_int_eq(out_count, 1);
	send_again = true;
	zk_new_session(zk);
	expect("uEn");
	end("");
}
END_TEST

/*
 * An overloaded server discarded a request unread. The caller may retry after a delay, and the connection stays usable.
 */
START_TEST(throttled_request)
{
	begin();
	send_get();
	const int64_t sent_ms = virtual_ms;
	answer(RC_NOTSENT);
	wait_for(1, &answered);
	ck_assert_int_ge(virtual_ms - sent_ms, 10);
	expect("n");
	ck_assert(zk_connected(zk));
	send_get();
	answer(RC_OK);
	expect("o");
	end("");
}
END_TEST

/* ---- names of servers, sizes of requests ---- */

static void
resolves(const char *hosts, const char *want)
{
	const char *why;
	char *names, *servers = resolve_hosts(hosts, &names, &why);

	free(names);
	ck_assert_pstr_eq(servers, want);
	if (want)
		ck_assert(resolve_is_literal(hosts));
	free(servers);
}

/* What is the next that the library knows; answers it. */
static void
next_is(enum zk_request_kind kind, bool own, enum rc rc, const char *data)
{
	ck_assert_int_gt(out_count, 0);
	ck_assert_int_eq(out[0]->kind, kind);
	ck_assert_int_eq(out[0]->own, own);
	if (data) {
		out[0]->data = strdup(data);
		out[0]->len = strlen(data);
	}
	answer(rc);
	settle();
}

static void
send_create(void)
{
	struct raw_op op = { .kind = OP_CREATE, .path = "/zkq/x" };
	struct raw_request raw = { .kind = REQ_MULTI, .ops = &op, .op_count = 1 };

	zk_send(zk, (uint64_t)sent++, &raw);
	settle();
}

START_TEST(creates_wait_for_the_keys)
{
	root = "/zkq";
	begin();
	send_get();
	send_create();
	send_get(); /* keeps its place behind it */
	ck_assert_int_eq(out_count, 2);
	next_is(REQ_GET, true, RC_NONODE, NULL);
	next_is(REQ_GET, false, RC_OK, NULL);
	next_is(REQ_EXISTS, true, RC_NONODE, NULL);
	ck_assert_int_eq(zk_keys(zk)->count, 0);
	next_is(REQ_MULTI, false, RC_NONODE, NULL);
	next_is(REQ_GET, false, RC_NONODE, NULL);
	ck_assert_int_eq(out_count, 0);
	/* It is made, and at once changed. */
	root_changes++;
	send_create();
	ck_assert_int_eq(out_count, 1);
	root_changes++;
	next_is(REQ_GET, true, RC_OK, "{\"v\":1,\"format\":2,\"keys\":{\"admin\":[\"admin:old\"]}}");
	next_is(REQ_GET, true, RC_OK, "{\"v\":1,\"format\":2,\"keys\":{\"admin\":[\"admin:new\",\"admin:old\"]}}");
	ck_assert_int_eq(zk_keys(zk)->count, 2);
	ck_assert_str_eq(zk_keys(zk)->list[0].id, "admin:new");
	next_is(REQ_MULTI, false, RC_OK, NULL);
	/* The server has no time: again, a little later. */
	say_state(SESSION_CONNECTED, 1);
	settle();
	send_create();
	next_is(REQ_GET, true, RC_NOTSENT, NULL);
	wait_for(1, &out_count);
	ck_assert_int_eq(zk_keys(zk)->count, 2);
	next_is(REQ_GET, true, RC_NOAUTH, NULL);
	next_is(REQ_MULTI, false, RC_OK, NULL);
	expect("oxxoDco");
	end("");
}
END_TEST

START_TEST(root_appears_without_a_watch_event)
{
	root = "/zkq";
	begin();
	next_is(REQ_GET, true, RC_NONODE, NULL);
	next_is(REQ_EXISTS, true, RC_NONODE, NULL);
	if (_i == 1) {
		send_get();
		next_is(REQ_GET, false, RC_OK, NULL);
		wait_for(1, &out_count);
	}
	send_create();
	next_is(REQ_GET, true, RC_OK, "{\"v\":1,\"format\":2,\"keys\":{\"admin\":[\"admin:new\"]}}");
	ck_assert_int_eq(zk_keys(zk)->count, 1);
	next_is(REQ_MULTI, false, RC_OK, NULL);
	expect(_i == 1 ? "oo" : "o");
	end("");
}
END_TEST

START_TEST(new_root_is_refused_only_at_the_second_check)
{
	root = "/zkq";
	begin();
	zk_set_auth(zk, "digest:b:2");
	zk_set_accept(zk, ZK_ACCEPT_CLOSED);
	next_is(REQ_GET, true, RC_NONODE, NULL);
	next_is(REQ_EXISTS, true, RC_NONODE, NULL);
	root_changes++;
	for (int check = 0; check < 2; check++) {
		ck_assert_int_eq(zk_refusal(zk), TREE_UNCHECKED);
		zk_dispatch(zk);
		wait_for(1, &out_count);
		next_is(REQ_GET, true, RC_NOAUTH, NULL);
	}
	ck_assert_int_eq(zk_refusal(zk), TREE_LOCKED);
	end("");
}
END_TEST

START_TEST(held_requests_do_not_reach_an_unchecked_tree)
{
	root = "/zkq";
	begin();
	send_create();
	zk_set_accept(zk, ZK_ACCEPT_ANY);
	next_is(REQ_GET, true, RC_OK, "{\"v\":1,\"format\":2}");
	wait_for(1, &answered);
	ck_assert_int_eq(out_count, 0);
	expect("n");
	end("");
}
END_TEST

/* Nothing is created in such a tree, even after it is checked again. */
START_TEST(tree_of_another_format)
{
	root = "/zkq";
	begin();
	send_create();
	ck_assert(!zk_other_format(zk));
	next_is(REQ_GET, true, RC_OK, "{\"v\":1,\"format\":1}");
	ck_assert_int_eq(zk_other_format(zk), 1);
	ck_assert_int_eq(out_count, 0);
	wait_for(1, &out_count);
	next_is(REQ_GET, true, RC_OK, "{\"v\":1,\"format\":2}");
	ck_assert(!zk_other_format(zk));
	next_is(REQ_MULTI, false, RC_OK, NULL);
	expect("o");
	end("");
}
END_TEST

/* A write that needs no access keys also waits for the format, which is read from a root record of any version. */
START_TEST(no_write_to_another_format)
{
	struct raw_op op = { .kind = OP_DELETE, .path = "/zkq/x" };
	struct raw_request raw = { .kind = REQ_MULTI, .ops = &op, .op_count = 1 };

	root = "/zkq";
	begin();
	zk_send(zk, (uint64_t)sent++, &raw);
	settle();
	ck_assert_int_eq(out_count, 1);
	next_is(REQ_GET, true, RC_OK, "{\"v\":7,\"format\":99}");
	ck_assert_int_eq(zk_other_format(zk), 99);
	ck_assert_int_eq(out_count, 0);
	wait_for(1, &out_count);
	next_is(REQ_GET, true, RC_OK, "{\"v\":1,\"format\":2}");
	next_is(REQ_MULTI, false, RC_OK, NULL);
	expect("o");
	end("");
}
END_TEST

START_TEST(keys_of_an_open_session)
{
	begin();
	ck_assert_int_eq(zk_set_auth(zk, ""), 0);
	presented = 0;
	ck_assert_int_eq(zk_set_auth(zk, "digest:b:2"), 1);
	ck_assert(presented == 1 && opened == 1);
	ck_assert_int_eq(zk_set_auth(zk, "digest:b:2\n"), 0);
	/* One cannot be taken back but with the session. */
	ck_assert_int_eq(zk_set_auth(zk, "digest:c:3"), 1);
	expect("E");
	ck_assert(presented == 1 && closed == 1);
	wait_for(2, &opened);
	end("");
}
END_TEST

START_TEST(address_literals)
{
	resolves("127.0.0.1", "127.0.0.1:2181");
	resolves("127.0.0.1:1,127.0.0.2:2", "127.0.0.1:1,127.0.0.2:2,127.0.0.1:1");
	resolves("127.0.0.1:1,127.0.0.1:1", "127.0.0.1:1");
	resolves("10.0.0.1:1,10.0.0.2:1,10.0.0.3:1", "10.0.0.1:1,10.0.0.2:1,10.0.0.3:1");
	resolves("[::1]:5", "::1:5");
	resolves("[::1]", "::1:2181");
	resolves("::1:5", "::1:5");
	resolves("fe80::abcd", "fe80::abcd:2181");
	resolves("tls:zk1:2281", "127.80.232.217:281"); /* as computed by etc/zkq-tunnel */
	resolves("", NULL);
	ck_assert(!resolve_is_literal("localhost") && !resolve_is_literal("127.0.0.1,a:1"));
	ck_assert(resolve_same("a:1,b:2,a:1", "b:2,a:1") && !resolve_same("a:1", "a:1,b:2") &&
	    !resolve_same("a:1", "a:12"));
}
END_TEST

START_TEST(moved_servers_are_replaced)
{
	static const struct {
		const char *servers, *found, *result;
	} rows[] = {
		{ "a:1,b:1,c:1", "c:1,b:1,a:1", NULL },
		{ "a:1,b:1,c:1", "a:1,x:1,c:1", "a:1,x:1,c:1" },
		{ "a:1,b:1,c:1", "a:1", NULL }, /* failed lookups remove nothing */
		{ "a:1,b:1,c:1", "x:1,a:1,x:1", "a:1,x:1,c:1" },
		{ "a:1,b:1,c:1", "x:1,y:1,z:1", "a:1,x:1,y:1" }, /* the connected server stays */
		{ "a:1,b:1,c:1", "a:1,b:1,c:1,x:1,y:1", NULL },  /* the list never grows */
		{ "b:1,a:1,b:1", "a:1,x:1,y:1", "a:1,x:1,y:1" },
		{ "b:1", "x:1", NULL },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		char *result = resolve_replace_moved(rows[i].servers, rows[i].found, "a:1");

		ck_assert_pstr_eq(result, rows[i].result);
		free(result);
	}
	char *names = resolve_merge_names("b:1 zk3\n", "a:1 zk1\nb:1 zk2\nc:1 zk3\n", "a:1,b:1,a:1");
	ck_assert_str_eq(names, "b:1 zk3\na:1 zk1\n");
	free(names);
}
END_TEST

START_TEST(requests_measured_and_copied)
{
	static char big[REQUEST_BYTES_MAX];
	struct raw_op ops[] = {
		{ .kind = OP_CREATE, .path = "/a", .data = "x\0y", .len = 3, .flags = 3, .acl = NODE_TASK },
		{ .kind = OP_CHECK, .path = "/b", .version = 4 }
	};
	struct raw_request raw = { .kind = REQ_MULTI, .ops = ops, .op_count = 2 };

	ck_assert_uint_gt(request_bytes(&raw), 7);
	struct raw_request *copy = request_copy(&raw);
	ck_assert(copy->ops != ops && copy->ops[0].data != ops[0].data && memcmp(copy->ops[0].data, "x\0y", 4) == 0);
	ck_assert(copy->ops[0].flags == 3 && copy->ops[0].acl == NODE_TASK && copy->ops[1].version == 4);
	ck_assert_str_eq(copy->ops[1].path, "/b");
	free(copy);
	ops[1].path = "/b/";
	ck_assert_uint_eq(request_bytes(&raw), 0);
	ops[1].path = NULL;
	ck_assert_uint_eq(request_bytes(&raw), 0);
	ops[1] = (struct raw_op){ .kind = OP_SET, .path = "/b", .data = big, .len = sizeof big };
	ck_assert_uint_eq(request_bytes(&raw), 0);
	ops[1].len -= 1000;
	ck_assert_uint_gt(request_bytes(&raw), sizeof big - 1000);
	ops[1].data = NULL;
	ck_assert_uint_eq(request_bytes(&raw), 0);
}
END_TEST

static void
setup(void)
{
	out_count = opened = closed = sent = answered = 0;
	believes_connected = send_again = false;
	root = NULL;
	next_sent = SENT_YES;
}

int
main(void)
{
	Suite *suite = suite_create("zk");
	TCase *cases = tcase_create("zk");

	tcase_add_checked_fixture(cases, setup, NULL);
	tcase_set_timeout(cases, 60);
	tcase_add_test(cases, disconnect_and_reconnect);
	tcase_add_test(cases, unannounced_loss);
	tcase_add_test(cases, empty_acl_is_open);
	tcase_add_test(cases, expiry);
	tcase_add_test(cases, short_sessions);
	tcase_add_test(cases, sessions_never_restored);
	tcase_add_test(cases, replies_that_came_before_the_end_count);
	tcase_add_test(cases, new_session_on_request);
	tcase_add_test(cases, credential_refused);
	tcase_add_test(cases, a_request_that_is_never_answered);
	tcase_add_test(cases, a_connection_that_is_never_announced);
	tcase_add_test(cases, half_sent);
	tcase_add_test(cases, requests_in_flight_are_limited);
	tcase_add_test(cases, operations_in_flight_are_limited);
	tcase_add_test(cases, new_session_has_the_whole_window);
	tcase_add_test(cases, dispatch_is_bounded);
	tcase_add_test(cases, creates_wait_for_the_keys);
	tcase_add_test(cases, new_root_is_refused_only_at_the_second_check);
	tcase_add_loop_test(cases, root_appears_without_a_watch_event, 0, 2);
	tcase_add_test(cases, held_requests_do_not_reach_an_unchecked_tree);
	tcase_add_test(cases, tree_of_another_format);
	tcase_add_test(cases, no_write_to_another_format);
	tcase_add_test(cases, keys_of_an_open_session);
	tcase_add_test(cases, freed_with_requests);
	tcase_add_test(cases, sent_from_callbacks);
	tcase_add_test(cases, throttled_request);
	tcase_add_test(cases, address_literals);
	tcase_add_test(cases, moved_servers_are_replaced);
	tcase_add_test(cases, requests_measured_and_copied);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
