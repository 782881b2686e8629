/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pipes.c: reads two pipes and restores the order of the writes to them.
 */
#include "config.h"

#include "io/pipes.h"

#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/write_order.h"

#define CHUNK (64 * 1024)     /* default capacity of a pipe */
#define TURN_MAX (256 * 1024) /* bytes per loop iteration, so that other events are not starved */
/* Order tracking is suspended after this many consecutive writes to the same pipe. */
#define ALONE_MAX 1000
#define TURNS_MAX 32 /* read rounds per pipes_drain() while small writes keep arriving */
#define READS_MAX 32 /* reads per round, in case both pipes are written continuously */

struct pipe {
	int number;
	int read_fd, write_fd; /* -1 = closed */
	bool closed;           /* all writers have closed the pipe; see discard_close_event() */
	struct event *event;
};

/* The pipe number of each write whose data has not been delivered yet, oldest first. */
struct order {
	unsigned char pipes[2 * WRITE_ORDER_MAX];
	int count;
};

struct pipes {
	struct pipe both[2];
	struct order order;
	bool unwatched; /* order tracking, which costs a signal per write, is off because only one pipe is active */
	int alone;      /* consecutive writes to the same pipe */
	int lone;       /* the pipe that was most recently the only active one */
	void (*take)(void *context, int pipe, const char *data, size_t len);
	void *context;
};

static void
close_pipe(struct pipe *pipe)
{
	if (pipe->event)
		event_free(pipe->event);
	pipe->event = NULL;
	if (pipe->read_fd >= 0) {
		write_order_unwatch(pipe->read_fd);
		close(pipe->read_fd);
	}
	pipe->read_fd = -1;
}

/* The data read from one pipe in one round. */
struct piece {
	char data[2 * CHUNK];   /* room for one more full read after up to CHUNK bytes */
	size_t len, at;         /* bytes read; bytes already delivered */
	size_t writes;          /* number of writes that produced the data */
	size_t writes_per_line; /* writes per line; 0 = a single write produced all data */
	size_t seen;
};

/* Appends at most CHUNK bytes from the pipe to piece. Returns the number of bytes read. */
static size_t
read_pipe(struct pipe *pipe, struct piece *piece)
{
	ssize_t got = 0;

	while (pipe->read_fd >= 0 && (got = read(pipe->read_fd, piece->data + piece->len, CHUNK)) < 0 && errno == EINTR)
		;
	/*
	 * If piece has data, postpone the close to the next round, because closing discards the recorded write order.
	 */
	if (piece->len == 0 && (got == 0 || (got < 0 && errno != EAGAIN)))
		close_pipe(pipe);
	piece->len += got > 0 ? (size_t)got : 0;
	return got > 0 ? (size_t)got : 0;
}

/*
 * Reads both pipes alternately until one is empty. At that point, everything written before the data in pieces has been
 * read too. Returns true if more data may be waiting.
 */
static bool
read_pipes(struct pipes *pipes, struct piece pieces[2])
{
	size_t got[2];
	int pipe = 1, reads = 1;

	for (int i = 0; i < 2; i++)
		pieces[i].len = pieces[i].at = pieces[i].writes = pieces[i].writes_per_line = pieces[i].seen = 0;
	got[0] = read_pipe(&pipes->both[0], &pieces[0]);
	while ((got[pipe] = read_pipe(&pipes->both[pipe], &pieces[pipe])) > 0) {
		pipe = !pipe;
		if (pieces[pipe].len > CHUNK || ++reads == READS_MAX)
			return true;
	}
	/* A short read emptied the pipe, so no further read is needed to confirm that. */
	return got[0] == CHUNK || got[1] == CHUNK;
}

static void
set_order_tracking(struct pipes *pipes, bool wanted)
{
	pipes->unwatched = !wanted;
	pipes->alone = 0;
	for (int i = 0; i < 2; i++) {
		if (pipes->both[i].read_fd >= 0 && wanted)
			write_order_watch(pipes->both[i].read_fd);
		else if (pipes->both[i].read_fd >= 0)
			write_order_unwatch(pipes->both[i].read_fd);
	}
}

/*
 * Fetches the new write events and counts the writes of each piece. Events left from the previous round whose pipe has
 * no new data were partial writes of a line already delivered, and are dropped.
 */
static void
read_write_order(struct pipes *pipes, struct piece pieces[2])
{
	struct order *order = &pipes->order;
	int kept = 0;

	for (int i = 0; i < order->count; i++)
		if (pieces[order->pipes[i]].len)
			order->pipes[kept++] = order->pipes[i];
	if (kept > WRITE_ORDER_MAX)
		kept = 0;
	order->count = kept + write_order_take(pipes->both[0].read_fd, pipes->both[1].read_fd, order->pipes + kept);
	for (int i = 0; i < order->count; i++)
		pieces[order->pipes[i]].writes++;
}

/*
 * Returns true if this round involves only one pipe, so that no ordering is needed. This is the common case. Also turns
 * order tracking off after ALONE_MAX such writes, and on again when both pipes are active.
 */
static bool
only_one_pipe_active(struct pipes *pipes, const struct piece pieces[2])
{
	struct order *order = &pipes->order;
	int pipe = pieces[0].len ? 0 : 1;

	if (pieces[!pipe].len || pieces[!pipe].writes) {
		if (pipes->unwatched)
			set_order_tracking(pipes, true);
		pipes->alone = 0;
		return false;
	}
	pipes->lone = pipe;
	pipes->alone += order->count;
	if (pipes->alone > ALONE_MAX)
		set_order_tracking(pipes, false);
	order->count = 0;
	return true;
}

/* The kernel signals the close of the last writer like a write. Removes that event from the write order. */
static void
discard_close_event(struct pipe *pipe, struct piece *piece, struct order *order)
{
	struct pollfd poll_fd = { .fd = pipe->read_fd };
	int last = order->count - 1;

	if (pipe->closed || poll(&poll_fd, 1, 0) != 1 || !(poll_fd.revents & POLLHUP))
		return;
	while (last >= 0 && order->pipes[last] != pipe->number)
		last--;
	if (last < 0)
		return;
	memmove(order->pipes + last, order->pipes + last + 1, (size_t)(--order->count - last));
	piece->writes--;
	pipe->closed = true;
}

static size_t
count_lines(const struct piece *piece)
{
	const char *at = piece->data, *end = at + piece->len, *found;
	size_t lines = 0;

	for (; at < end; at = found ? found + 1 : end, lines++)
		found = memchr(at, '\n', (size_t)(end - at));
	return lines;
}

/*
 * Determines how the lines of a piece map to its writes. Programs typically use one write per line, a fixed number of
 * writes per line, or one write for everything. Returns false if there are several writes but more lines than writes.
 */
static bool
divide_writes(struct piece *piece)
{
	size_t lines = count_lines(piece);

	if (piece->writes != 1 && lines > 0)
		piece->writes_per_line = piece->writes % lines == 0 ? piece->writes / lines : 1;
	return piece->writes == 1 || piece->writes >= lines;
}

/* Processes one write event: delivers the line that this write began, or the whole piece if it was a single write. */
static void
deliver_write(struct pipes *pipes, int pipe, struct piece *piece)
{
	if (piece->writes_per_line && piece->seen++ % piece->writes_per_line)
		return;
	const char *from = piece->data + piece->at;
	size_t left = piece->len - piece->at;
	const char *end = piece->writes_per_line ? memchr(from, '\n', left) : NULL;
	size_t len = end ? (size_t)(end + 1 - from) : left;

	pipes->take(pipes->context, pipe, from, len);
	piece->at += len;
}

/*
 * Delivers both pieces, interleaved line by line in write order. If the writes cannot be mapped to lines, delivers each
 * piece whole, starting with the pipe that was written first. Keeps the events whose data has not been read yet.
 */
static void
deliver_pieces(struct pipes *pipes, struct piece pieces[2])
{
	struct order *order = &pipes->order;
	bool known = !only_one_pipe_active(pipes, pieces);
	int kept = 0;

	for (int i = 0; i < 2 && known; i++)
		discard_close_event(&pipes->both[i], &pieces[i], order);
	int first = order->count > 0 ? order->pipes[0] : pipes->lone;
	/* Data without a write event was signaled in an earlier round, so it is older and goes first. */
	if (order->count > 0 && pieces[!first].len && !pieces[!first].writes)
		first = !first;
	for (int i = 0; i < 2; i++)
		known = known && divide_writes(&pieces[i]);
	for (int i = 0; i < order->count; i++) {
		int pipe = order->pipes[i];

		if (known && pieces[pipe].at < pieces[pipe].len)
			deliver_write(pipes, pipe, &pieces[pipe]);
		else
			order->pipes[kept++] = order->pipes[i];
	}
	order->count = known ? kept : 0;
	for (int i = 0; i < 2; i++) {
		const struct piece *piece = &pieces[first ^ i];

		if (piece->at < piece->len)
			pipes->take(pipes->context, first ^ i, piece->data + piece->at, piece->len - piece->at);
	}
}

void
pipes_drain(struct pipes *pipes, size_t max)
{
	struct piece pieces[2];
	size_t taken = 0;
	int turn = 0;
	bool more;

	do {
		more = read_pipes(pipes, pieces);
		read_write_order(pipes, pieces);
		deliver_pieces(pipes, pieces);
		taken += pieces[0].len + pieces[1].len;
		/* Remaining write events mean that more data has arrived meanwhile. */
		more = more || (pipes->order.count > 0 && ++turn < TURNS_MAX);
	} while (more && taken < max);
}

static void
on_readable(evutil_socket_t fd, short what, void *context)
{
	(void)fd;
	(void)what;
	pipes_drain(context, TURN_MAX);
}

static int
open_pipe(struct event_base *base, struct pipes *pipes, struct pipe *pipe)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) != 0)
		return -1;
	pipe->read_fd = ends[0];
	pipe->write_fd = ends[1];
	/* Make only the read end non-blocking; the task expects a blocking write end. */
	if (fcntl(ends[0], F_SETFL, O_NONBLOCK) != 0)
		return -1;
	write_order_watch(ends[0]);
	pipe->event = event_new(base, ends[0], EV_READ | EV_PERSIST, on_readable, pipes);
	return pipe->event && event_add(pipe->event, NULL) == 0 ? 0 : -1;
}

struct pipes *
pipes_new(struct event_base *base, void (*take)(void *context, int pipe, const char *data, size_t len), void *context)
{
	struct pipes *pipes = xcalloc(1, sizeof *pipes);

	pipes->take = take;
	pipes->context = context;
	for (int i = 0; i < 2; i++)
		pipes->both[i] = (struct pipe){ .number = i, .read_fd = -1, .write_fd = -1 };
	if (open_pipe(base, pipes, &pipes->both[0]) == 0 && open_pipe(base, pipes, &pipes->both[1]) == 0)
		return pipes;
	int error = errno;
	pipes_free(pipes);
	errno = error;
	return NULL;
}

int
pipes_write_fd(const struct pipes *pipes, int pipe)
{
	return pipes->both[pipe].write_fd;
}

void
pipes_close_ends(struct pipes *pipes)
{
	for (int i = 0; i < 2; i++) {
		if (pipes->both[i].write_fd >= 0)
			close(pipes->both[i].write_fd);
		pipes->both[i].write_fd = -1;
	}
}

void
pipes_free(struct pipes *pipes)
{
	if (!pipes)
		return;
	pipes_close_ends(pipes);
	close_pipe(&pipes->both[0]);
	close_pipe(&pipes->both[1]);
	free(pipes);
}
