/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A link with a simulated session in virtual time. Each request is answered exactly once, also when descriptors or
 * threads run out.
 */
#include "config.h"

#include <check.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>

#include "zk/link.h"
#include "zk/session.h"

#define SESSION_MS 4000
#define LONG_MS 600000                       /* by then everything has come back */
#define MANY (OPERATIONS_IN_FLIGHT_MAX + 20) /* some wait for the window */

/* ---- the system, as played ---- */

static int64_t now_ms;
static bool armed;                     /* the clock is virtual */
static int no_threads, no_descriptors; /* so many calls fail */

int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);
int
__wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
	if (!armed)
		return __real_clock_gettime(clock, now);
	*now = (struct timespec){ .tv_sec = now_ms / 1000, .tv_nsec = now_ms % 1000 * 1000000 };
	return 0;
}

/* At once: which allocation is the n-th must not depend on a race. */
int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *context);
int
__wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *context)
{
	(void)thread;
	(void)attributes;
	if (no_threads > 0) {
		no_threads--;
		return EAGAIN;
	}
	run(context);
	return 0;
}

int __real_eventfd(unsigned count, int flags);
int __wrap_eventfd(unsigned count, int flags);
int
__wrap_eventfd(unsigned count, int flags)
{
	if (no_descriptors > 0) {
		no_descriptors--;
		errno = EMFILE;
		return -1;
	}
	return __real_eventfd(count, flags);
}

static struct sockaddr_in address = { .sin_family = AF_INET };
static struct addrinfo found = {
	.ai_family = AF_INET, .ai_addr = (struct sockaddr *)&address, .ai_addrlen = sizeof address
};

int __wrap_getaddrinfo(const char *node, const char *service, const struct addrinfo *hints, struct addrinfo **list);
int
__wrap_getaddrinfo(const char *node, const char *service, const struct addrinfo *hints, struct addrinfo **list)
{
	(void)node, (void)service, (void)hints;
	*list = &found;
	return 0;
}

void __wrap_freeaddrinfo(struct addrinfo *list);
void
__wrap_freeaddrinfo(struct addrinfo *list)
{
	(void)list;
}

/* ---- the client library, as played: it answers at once ---- */

struct session {
	struct mailbox *box;
	uint64_t generation;
};

static struct session *session;
static struct flight *held[MANY]; /* not answered yet */
static int opened, held_count;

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
		free(flight->results);
	}
	free(flight);
}

static void
say(enum session_state state)
{
	struct state_post *post = calloc(1, sizeof *post);

	post->post.kind = POST_STATE;
	post->post.generation = session->generation;
	post->state = state;
	post->session_id = opened;
	post->timeout_ms = SESSION_MS;
	mailbox_post(session->box, &post->post.message);
}

struct session *
session_open(const char *servers, int timeout_ms, const char *auth, struct mailbox *box, uint64_t generation,
    const struct sasl_callback *sasl)
{
	ck_assert_ptr_null(sasl);
	struct session *new = calloc(1, sizeof *new);

	(void)servers, (void)timeout_ms, (void)auth;
	if (!new)
		return NULL;
	new->box = box;
	new->generation = generation;
	session = new;
	opened++;
	say(SESSION_CONNECTED);
	return new;
}

void
session_close(struct session *old)
{
	free(old);
	session = NULL;
	held_count = 0;
}

enum sent
session_send(struct session *to, struct flight *flight, const struct raw_request *raw)
{
	(void)raw;
	flight->post.kind = POST_REPLY;
	flight->post.generation = to->generation;
	flight->results = calloc(1, 1);
	held[held_count++] = flight;
	return SENT_YES;
}

static void
answer_all(void)
{
	for (int i = 0; i < held_count; i++) {
		held[i]->data = calloc(1, 1);
		held[i]->rc = RC_OK;
		mailbox_post(session->box, &held[i]->post.message);
	}
	held_count = 0;
}

void
session_set_keys(struct session *which, const char *root, const struct keys *keys)
{
	(void)which, (void)root, (void)keys;
}
void
session_add_auth(struct session *which, const char *more)
{
	(void)which, (void)more;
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
	return 0;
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
	return true;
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
	(void)which, (void)buffer, (void)size;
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
	return NULL;
}

/* ---- the owner ---- */

static struct link *link_under_test;
static int sent, answered, connected;
static bool answered_twice, seen[4 * MANY];

static void
note(uint64_t number)
{
	answered_twice = answered_twice || seen[number];
	seen[number] = true;
	answered++;
}

static void
on_event(void *context, const struct core_event *event)
{
	(void)context;
	connected += event->kind == EV_CONNECTED;
	if (event->kind == EV_REPLY)
		note(event->reply.arg);
}

static void
on_raw(void *context, const struct raw_reply *reply)
{
	(void)reply;
	note((uint64_t)(uintptr_t)context);
}

/* Until *what has reached count; false when it is too late, or when nothing is left to wait for. */
static bool
wait_for(const int *what, int count)
{
	struct pollfd fd = { .fd = link_fd(link_under_test), .events = POLLIN };

	for (int64_t end_ms = now_ms + LONG_MS; *what < count && now_ms < end_ms;) {
		answer_all();
		int timeout = poll(&fd, 1, 0) == 1 ? 0 : link_timeout(link_under_test);
		if (timeout < 0)
			return false;
		now_ms += timeout;
		link_dispatch(link_under_test);
	}
	return *what >= count;
}

static void
send_some(int count)
{
	struct op op = { .kind = OP_CREATE, .node = node_of_text(NODE_INBOX_TASK, "default", 0, "t-0000000007") };
	const struct raw_request raw = { .kind = REQ_GET, .path = "/other" };

	for (int i = 0; i < count; i++) {
		struct zk_request request = { .kind = i % 3 ? REQ_GET : REQ_MULTI,
			.ops = &op,
			.op_count = 1,
			.node = op.node,
			.record_kind = REC_BYTES };

		request.arg = (uint64_t)sent++;
		if (i % 3 == 1)
			link_raw(link_under_test, &raw, on_raw, (void *)(uintptr_t)request.arg);
		else
			link_request(link_under_test, &request);
	}
}

/* A session with requests, some of which wait; then another one. "" or what is wrong. */
static const char *
live(int requests)
{
	static const struct zk_conf conf = { .hosts = "a,b",
		.session_timeout_ms = SESSION_MS,
		.auth = "digest:a:b",
		.accept = ZK_ACCEPT_ANY,
		.seed = 3 };

	sent = answered = connected = opened = held_count = 0;
	answered_twice = false;
	memset(seen, 0, sizeof seen);
	link_under_test = link_new(&conf, "/zkq", on_event, NULL);
	if (!link_under_test)
		return "not made";
	if (!wait_for(&connected, 1))
		return "does not connect";
	send_some(requests);
	if (!wait_for(&answered, sent))
		return "a request is not answered";
	int before = connected;
	if (session)
		say(SESSION_EXPIRED);
	if (!wait_for(&connected, before + 1))
		return "does not come back";
	send_some(3);
	if (!wait_for(&answered, sent))
		return "a later request is not answered";
	return answered_twice ? "an answer came twice" : "";
}

static void
check_live(int requests)
{
	armed = true;
	const char *why = live(requests);
	link_free(link_under_test);
	armed = false;
	ck_assert_str_eq(why, "");
}

START_TEST(more_requests_than_the_window)
{
	check_live(MANY);
}
END_TEST

START_TEST(out_of_descriptors)
{
	static const struct zk_conf conf = { .hosts = "a,b" };

	no_descriptors = 1;
	struct link *link = link_new(&conf, "/zkq", on_event, NULL);
	ck_assert(!link);
}
END_TEST

START_TEST(out_of_threads)
{
	no_threads = 5;
	check_live(7);
	ck_assert_int_eq(no_threads, 0);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("link");
	TCase *tcase = tcase_create("link");
	SRunner *runner = srunner_create(suite);

	suite_add_tcase(suite, tcase);
	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, more_requests_than_the_window);
	tcase_add_test(tcase, out_of_descriptors);
	tcase_add_test(tcase, out_of_threads);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
