/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The main process of a daemon and its HTTP process, which this test plays. The HTTP process gets its settings first,
 * and then snapshots: when it asks, and periodically. It is replaced if it does not read, unless the daemon is late.
 */
#include "config.h"

#include <check.h>
#include <event2/event.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "daemon/http_process.h"
#include "daemon/snapshot.h"
#include "io/channel.h"
#include "io/clock.h"
#include "io/loop.h"
#include "io/spawn.h"

#define DEADLINE_MS 60000
#define HASTE 20000
#define FIRST "to be known first"

static int haste = HASTE; /* times as fast do the timers go */

int __real_event_add(struct event *event, const struct timeval *in);
int __wrap_event_add(struct event *event, const struct timeval *in);
int
__wrap_event_add(struct event *event, const struct timeval *in)
{
	int64_t us = in ? (in->tv_sec * 1000000 + in->tv_usec) / haste : 0;
	const struct timeval soon = { .tv_sec = us / 1000000, .tv_usec = us % 1000000 };

	return __real_event_add(event, in ? &soon : NULL);
}

/* ---- the process ---- */

static struct spawn_error no_error;
static int peer = -1; /* its end of the socket */
static bool ended;
static int starts;

pid_t __wrap_spawn(const struct spawn *wanted, struct spawn_error **error);
pid_t
__wrap_spawn(const struct spawn *wanted, struct spawn_error **error)
{
	ck_assert_int_eq(peer, -1);
	ck_assert_str_eq(wanted->argv[1], HELPER_HTTP);
	for (const char *const *item = wanted->environ; *item; item++)
		ck_assert_int_ne(strncmp(*item, "ZKQ_AUTH=", 9), 0);
	*error = &no_error;
	peer = dup(wanted->pass[0]);
	starts++;
	return 1 << 30;
}

void __wrap_spawn_release(struct spawn_error *error);
void
__wrap_spawn_release(struct spawn_error *error)
{
	(void)error;
}

int __wrap_kill(pid_t pid, int number);
int
__wrap_kill(pid_t pid, int number)
{
	ck_assert(pid == 1 << 30 && number == SIGKILL);
	ended = true;
	return 0;
}

/* What it says to the daemon. */
static void
say(const char *word)
{
	uint32_t len = 1;

	ck_assert(send(peer, &len, sizeof len, MSG_NOSIGNAL) == sizeof len && send(peer, word, len, MSG_NOSIGNAL) == 1);
}

static size_t
read_frame(char *frame, size_t size)
{
	uint32_t len;

	if (recv(peer, &len, sizeof len, MSG_PEEK | MSG_DONTWAIT) != sizeof len)
		return 0;
	ck_assert(len < size && recv(peer, &len, sizeof len, 0) == sizeof len);
	ck_assert_int_eq(recv(peer, frame, len, MSG_WAITALL), (ssize_t)len);
	frame[len] = '\0';
	return len;
}

/* ---- the daemon ---- */

static struct http_process *feed;

static char **
arguments(void *context, int *count)
{
	char **list = calloc(2, sizeof *list);

	(void)context;
	*count = 1;
	if (list && !(list[0] = strdup("test"))) {
		free(list);
		return NULL;
	}
	return list;
}

static void
collect(void *context, struct snapshot *snapshot)
{
	(void)context;
	snapshot_check(snapshot, "test", true, NULL);
}

/* As a worker does it. */
static void
started(void *context, struct channel *channel)
{
	(void)context;
	if (channel_send(channel, FIRST, sizeof FIRST - 1) != 0)
		http_process_replace(feed);
}

/* Plays until the process has what it needs. */
static void
play(struct event_base *base)
{
	int64_t deadline = clock_boot_ms() + DEADLINE_MS;
	char frame[1 << 16];
	int frames = 0;

	while (frames < 3) {
		struct snapshot snapshot;
		size_t len;

		ck_assert_msg(clock_boot_ms() < deadline, "%d frames, %d starts", frames, starts);
		event_base_loop(base, EVLOOP_ONCE);
		while (peer >= 0 && (len = read_frame(frame, sizeof frame)) > 0) {
			if (frames++ == 0)
				ck_assert_str_eq(frame, FIRST);
			else
				ck_assert(snapshot_decode(&snapshot, frame, len) &&
				    !strcmp(snapshot.checks, "[+]test ok\n"));
			if (frames > 1) {
				snapshot_free(&snapshot);
				say(HTTP_PROCESS_ACK);
			}
		}
	}
}

START_TEST(settings_then_snapshots)
{
	static const struct http_process_conf conf = {
		.owner = "test", .arguments = arguments, .collect = collect, .started = started
	};
	struct event_base *base = loop_new();

	feed = http_process_new(base, &conf);
	play(base);
	ck_assert_int_eq(starts, 1);
	http_process_free(feed);
	loop_free(base);
	close(peer);
	peer = -1;
}
END_TEST

static int
count_asked(void *context, int more)
{
	static int asked;

	(void)context;
	return asked += more;
}

static void
on_asked(void *context)
{
	count_asked(context, 1);
}

/* Turns the loop until so many frames have come, or for so long; returns how many did. */
static int
frames_within(struct event_base *base, int wanted, int ms)
{
	int64_t deadline = clock_boot_ms() + ms;
	char frame[1 << 16];
	int frames = 0;

	while (frames < wanted && clock_boot_ms() < deadline) {
		event_base_loop(base, EVLOOP_NONBLOCK);
		while (read_frame(frame, sizeof frame) > 0)
			frames++;
	}
	return frames;
}

/* Several pending requests get one snapshot, and no more is sent while the last one is unread. */
START_TEST(snapshot_requests_are_coalesced)
{
	static const struct http_process_conf conf = {
		.owner = "test", .arguments = arguments, .collect = collect, .on_request = on_asked
	};
	struct event_base *base = loop_new();

	haste = 1; /* the timer does not come */
	feed = http_process_new(base, &conf);
	ck_assert_int_eq(frames_within(base, 1, DEADLINE_MS), 1);
	for (int i = 0; i < 3; i++)
		say(HTTP_PROCESS_REQUEST);
	ck_assert_int_eq(frames_within(base, 1, DEADLINE_MS), 1);
	ck_assert_int_eq(count_asked(NULL, 0), 1);
	ck_assert_int_eq(frames_within(base, 1, 20), 0);
	http_process_send_snapshot(feed);
	ck_assert_int_eq(frames_within(base, 1, DEADLINE_MS), 1);
	say(HTTP_PROCESS_ACK);
	ck_assert_int_eq(frames_within(base, 1, 20), 0);
	ck_assert_int_eq(count_asked(NULL, 0), 1);
	http_process_free(feed);
	loop_free(base);
	close(peer);
	peer = -1;
}
END_TEST

/* The clock jumps. */
static int64_t jumped_ms;

int64_t __real_clock_boot_ms(void);
int64_t __wrap_clock_boot_ms(void);
int64_t
__wrap_clock_boot_ms(void)
{
	return __real_clock_boot_ms() + jumped_ms;
}

/* Turns of the timer, each of them so late, until one that does not read is replaced; at most most. */
static int
turns_until_replaced(int64_t late_ms, int most)
{
	static const struct http_process_conf conf = { .owner = "test", .arguments = arguments, .collect = collect };
	struct event_base *base = loop_new();
	int turns = 0;

	ended = false;
	haste = HASTE;
	jumped_ms = 0;
	feed = http_process_new(base, &conf);
	ck_assert_int_eq(frames_within(base, 1, DEADLINE_MS), 1);
	for (; !ended && turns < most; turns++) {
		jumped_ms += HTTP_PROCESS_PING_MS + late_ms;
		event_base_loop(base, EVLOOP_ONCE);
	}
	jumped_ms = 0;
	http_process_free(feed);
	loop_free(base);
	close(peer);
	peer = -1;
	ended = false;
	return turns;
}

START_TEST(hung_process_is_replaced)
{
	ck_assert_int_eq(turns_until_replaced(0, 100), HTTP_PROCESS_STUCK_MS / HTTP_PROCESS_PING_MS);
	ck_assert_int_eq(turns_until_replaced(2 * HTTP_PROCESS_LATE_MS, 100), 100);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("feed");
	TCase *tcase = tcase_create("feed");
	SRunner *runner = srunner_create(suite);

	signal(SIGPIPE, SIG_IGN);
	setenv("ZKQ_AUTH", "digest:a:b", 1);
	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, settings_then_snapshots);
	tcase_add_test(tcase, snapshot_requests_are_coalesced);
	tcase_add_test(tcase, hung_process_is_replaced);
	suite_add_tcase(suite, tcase);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
