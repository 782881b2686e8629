/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes every call underneath an inter-process channel fail, once and permanently. Either a frame arrives complete and
 * in order or its sender gets an error, and an interrupted call is not mistaken for the death of the peer.
 */
#include "config.h"

#include <check.h>
#include <errno.h>
#include <event2/buffer.h>
#include <event2/event.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "io/channel.h"
#include "io/poller.h"

enum call {
	EVENT_ADD,
	EVBUFFER_EXPAND,
	EVBUFFER_WRITE,
	EVBUFFER_READ,
	POLL,
	CALLS
};

static enum call failing = CALLS;    /* CALLS: none */
static int number, at, seen, failed; /* errno; which of them; how many there were; how many failed */
static bool ever;

static bool
fails(enum call call)
{
	if (call != failing || ++seen < at || (seen > at && !ever))
		return false;
	failed++;
	errno = number;
	return true;
}

int __real_event_add(struct event *event, const struct timeval *timeout);
int __wrap_event_add(struct event *event, const struct timeval *timeout);
int
__wrap_event_add(struct event *event, const struct timeval *timeout)
{
	return fails(EVENT_ADD) ? -1 : __real_event_add(event, timeout);
}
int __real_evbuffer_expand(struct evbuffer *buffer, size_t len);
int __wrap_evbuffer_expand(struct evbuffer *buffer, size_t len);
int
__wrap_evbuffer_expand(struct evbuffer *buffer, size_t len)
{
	return fails(EVBUFFER_EXPAND) ? -1 : __real_evbuffer_expand(buffer, len);
}
int __real_evbuffer_write(struct evbuffer *buffer, evutil_socket_t fd);
int __wrap_evbuffer_write(struct evbuffer *buffer, evutil_socket_t fd);
int
__wrap_evbuffer_write(struct evbuffer *buffer, evutil_socket_t fd)
{
	return fails(EVBUFFER_WRITE) ? -1 : __real_evbuffer_write(buffer, fd);
}
int __real_evbuffer_read(struct evbuffer *buffer, evutil_socket_t fd, int most);
int __wrap_evbuffer_read(struct evbuffer *buffer, evutil_socket_t fd, int most);
int
__wrap_evbuffer_read(struct evbuffer *buffer, evutil_socket_t fd, int most)
{
	return fails(EVBUFFER_READ) ? -1 : __real_evbuffer_read(buffer, fd, most);
}
int __real_poll(struct pollfd *fds, nfds_t count, int timeout_ms);
int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms);
int
__wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
	return fails(POLL) ? -1 : __real_poll(fds, count, timeout_ms);
}

#define FRAMES 5

static struct event_base *base;
static int frames, closed;   /* that the receiver was told of */
static int expected[FRAMES]; /* what was sent, in order */

static void
on_frame(void *context, const char *data, size_t len)
{
	(void)context;
	ck_assert(len == sizeof(int) && frames < FRAMES && memcmp(data, &expected[frames], len) == 0);
	frames++;
}

static void
on_closed(void *context)
{
	(void)context;
	closed++;
}

static const struct channel_callbacks callbacks = { .frame = on_frame, .closed = on_closed };

/* Sends frames through two channels; true when a call failed. Flushes, or leaves it to the loop. */
static bool
exchange(enum call call, bool flush)
{
	int ends[2], sent = 0;
	bool told = false, short_lived = number == EINTR || number == EAGAIN;

	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
	frames = closed = failed = seen = 0;
	failing = call;
	struct channel *from = channel_new(base, ends[0], &callbacks, NULL),
		       *to = channel_new(base, ends[1], &callbacks, NULL);
	for (int i = 0; from && to && i < FRAMES; i++) {
		if (channel_send(from, (const char *)&i, sizeof i) == 0)
			expected[sent++] = i;
		else
			told = true;
		/* What fails for ever is waited for in vain. */
		if (flush && channel_flush(from, ever ? 2 : 10000) != 0)
			told = true;
		event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
	}
	for (int i = 0; i < 10; i++)
		event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK);
	failing = CALLS;
	ck_assert_msg(!told || failed, "call %d, number %d, errno %d: %s", call, at, number, strerror(errno));
	if (!from || !to)
		ck_assert(failed && call == EVENT_ADD);
	else if (!failed || (short_lived && !ever))
		ck_assert_msg(frames == FRAMES && !closed && !told, "call %d, number %d: %d frames", call, at, frames);
	else if (call != EVBUFFER_WRITE && call != EVBUFFER_READ && call != POLL)
		ck_assert_msg(frames == sent && told, "call %d, number %d: %d of %d frames", call, at, frames, sent);
	else if (!short_lived && !(call == EVBUFFER_WRITE && flush) && call != POLL)
		ck_assert_int_ge(closed, 1);
	else if (ever && flush && call == EVBUFFER_WRITE)
		ck_assert(told); /* interrupted or not, it ends when the time is over */
	channel_free(from);
	channel_free(to);
	return failed > 0;
}

START_TEST(survives_failure_of_every_call)
{
	static const struct {
		enum call call;
		int errors[4];
	} calls[] = { { EVENT_ADD, { ENOMEM, ENOSPC } }, { EVBUFFER_EXPAND, { ENOMEM } },
		{ EVBUFFER_WRITE, { EINTR, EAGAIN, EPIPE, EIO } },
		{ EVBUFFER_READ, { EINTR, EAGAIN, ECONNRESET, EIO } }, { POLL, { EINTR, ENOMEM } } };
	int total = 0;

	for (size_t i = 0; i < sizeof calls / sizeof *calls; i++)
		for (int k = 0; k < 4 && calls[i].errors[k]; k++)
			for (int always = 0; always < 2; always++) {
				ever = always;
				number = calls[i].errors[k];
				for (at = 1; exchange(calls[i].call, _i); at++) {
					total += failed;
					ck_assert_int_lt(at, 100);
				}
			}
	ck_assert_int_gt(total, 0);
	printf("channel: %d calls failed\n", total);
}
END_TEST

static int
never(void *context)
{
	(void)context;
	return -1;
}

/* Otherwise the process would hang forever; after it exits, it is restarted. */
START_TEST(failed_poll_registration_is_fatal)
{
	failing = EVENT_ADD;
	at = 1;
	poller_new(base, 0, never, on_closed, NULL);
}
END_TEST

/* A live peer must not be mistaken for a dead one, or a coordinator would kill all tasks of its runner. */
START_TEST(no_memory_for_incoming_data)
{
	at = 1;
	number = ENOMEM;
	exchange(EVBUFFER_READ, false);
}
END_TEST

/* A delayed frame leaves in order with the next frame (0), with a flush (1), or by itself (2). */
START_TEST(delayed_frame_is_sent)
{
	int ends[2];

	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
	struct channel *from = channel_new(base, ends[0], &callbacks, NULL);
	struct channel *to = channel_new(base, ends[1], &callbacks, NULL);
	frames = 0;
	expected[0] = 7;
	expected[1] = 8;
	ck_assert_int_eq(channel_send_later(from, (const char *)&expected[0], sizeof(int)), 0);
	ck_assert_int_eq(event_base_get_num_events(base, EVENT_BASE_COUNT_ACTIVE), 0);
	if (_i == 0)
		ck_assert_int_eq(channel_send(from, (const char *)&expected[1], sizeof(int)), 0);
	if (_i == 1)
		ck_assert(channel_flush(from, 10000) == 0 && channel_has_input(to));
	while (frames == 0)
		event_base_loop(base, EVLOOP_ONCE);
	ck_assert_int_eq(frames, _i == 0 ? 2 : 1);
	channel_free(from);
	channel_free(to);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("channel");
	TCase *tcase = tcase_create("channel");
	SRunner *runner = srunner_create(suite);

	signal(SIGPIPE, SIG_IGN); /* as daemons do */
	base = event_base_new();
	suite_add_tcase(suite, tcase);
	tcase_set_timeout(tcase, 30);
	tcase_add_loop_test(tcase, survives_failure_of_every_call, 0, 2);
	tcase_add_loop_test(tcase, delayed_frame_is_sent, 0, 3);
	tcase_add_test_raise_signal(tcase, failed_poll_registration_is_fatal, SIGABRT);
	tcase_add_test_raise_signal(tcase, no_memory_for_incoming_data, SIGABRT);
	srunner_run_all(runner, CK_NORMAL);
	int wrong = srunner_ntests_failed(runner);
	srunner_free(runner);
	event_base_free(base);
	return wrong != 0;
}
