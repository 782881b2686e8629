/* SPDX-License-Identifier: Apache-2.0 */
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

#define CHUNK (64 * 1024)     /* what a pipe holds */
#define TURN_MAX (256 * 1024) /* in one turn of the loop: others must run, too */
#define ALONE_MAX 1000
#define TURNS_MAX 32 /* for small writes */
#define READS_MAX 32 /* in one turn, when both pipes are written to all the time */

struct pipe {
	int number;
	int read_fd, write_fd; /* -1 = closed */
	bool closed;           /* by all who could write; see forget_closing() */
	struct event *event;
};

/* Writes whose data has not been taken yet, oldest first: the pipe of each. */
struct order {
	unsigned char pipes[2 * WRITE_ORDER_MAX];
	int count;
};

struct pipes {
	struct pipe both[2];
	struct order order;
	bool unwatched; /* writes are not, as they cost a signal each: one pipe alone has many */
	int alone;      /* writes to one pipe since the other one had any */
	int lone;       /* the pipe that had data alone last */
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
		write_order_forget(pipe->read_fd);
		close(pipe->read_fd);
	}
	pipe->read_fd = -1;
}

/* What came of a pipe in one turn. */
struct piece {
	char data[2 * CHUNK]; /* what was read, and what the pipe held then */
	size_t len, at;       /* at: so much has been taken */
	size_t writes;        /* that it came by */
	size_t each;          /* of these, for each line; 0 = one gave all */
	size_t seen;
};

/* Adds what is there, a chunk at most. Returns how much that was. */
static size_t
read_pipe(struct pipe *pipe, struct piece *piece)
{
	ssize_t got = 0;

	while (pipe->read_fd >= 0 && (got = read(pipe->read_fd, piece->data + piece->len, CHUNK)) < 0 && errno == EINTR)
		;
	/* With data from before it is closed the next time: that would forget the writes. */
	if (piece->len == 0 && (got == 0 || (got < 0 && errno != EAGAIN)))
		close_pipe(pipe);
	piece->len += got > 0 ? (size_t)got : 0;
	return got > 0 ? (size_t)got : 0;
}

/*
 * Reads both pipes in turns until one gives nothing: then all that was written before anything read has been read, too.
 * False: no more than that.
 */
static bool
read_pipes(struct pipes *pipes, struct piece pieces[2])
{
	size_t got[2];
	int pipe = 1, reads = 1;

	for (int i = 0; i < 2; i++)
		pieces[i].len = pieces[i].at = pieces[i].writes = pieces[i].each = pieces[i].seen = 0;
	got[0] = read_pipe(&pipes->both[0], &pieces[0]);
	while ((got[pipe] = read_pipe(&pipes->both[pipe], &pieces[pipe])) > 0) {
		pipe = !pipe;
		if (pieces[pipe].len > CHUNK || ++reads == READS_MAX)
			return true;
	}
	/* A short read emptied the pipe: no need to hear so. */
	return got[0] == CHUNK || got[1] == CHUNK;
}

static void
pipes_watch(struct pipes *pipes, bool wanted)
{
	pipes->unwatched = !wanted;
	pipes->alone = 0;
	for (int i = 0; i < 2; i++) {
		if (pipes->both[i].read_fd >= 0 && wanted)
			write_order_watch(pipes->both[i].read_fd);
		else if (pipes->both[i].read_fd >= 0)
			write_order_forget(pipes->both[i].read_fd);
	}
}

/* Asks which writes there were. Those that were told of before and gave no data this time were parts of a line. */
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

/* Most tasks write to one pipe, or to one for long. */
static bool
only_one_pipe_active(struct pipes *pipes, const struct piece pieces[2])
{
	struct order *order = &pipes->order;
	int pipe = pieces[0].len ? 0 : 1;

	if (pieces[!pipe].len || pieces[!pipe].writes) {
		if (pipes->unwatched)
			pipes_watch(pipes, true);
		pipes->alone = 0;
		return false;
	}
	pipes->lone = pipe;
	pipes->alone += order->count;
	if (pipes->alone > ALONE_MAX)
		pipes_watch(pipes, false);
	order->count = 0;
	return true;
}

/* Nobody can write to the pipe any more: the kernel tells that as if it had been a write. */
static void
forget_closing(struct pipe *pipe, struct piece *piece, struct order *order)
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

/* Programs write a line at once, or in a few parts each, or much by one write. False: neither. */
static bool
divide_writes(struct piece *piece)
{
	size_t lines = count_lines(piece);

	if (piece->writes != 1 && lines > 0)
		piece->each = piece->writes % lines == 0 ? piece->writes / lines : 1;
	return piece->writes == 1 || piece->writes >= lines;
}

/* A write: takes the line that it began, or all. */
static void
take_write(struct pipes *pipes, int pipe, struct piece *piece)
{
	if (piece->each && piece->seen++ % piece->each)
		return;
	const char *from = piece->data + piece->at;
	size_t left = piece->len - piece->at;
	const char *end = piece->each ? memchr(from, '\n', left) : NULL;
	size_t len = end ? (size_t)(end + 1 - from) : left;

	pipes->take(pipes->context, pipe, from, len);
	piece->at += len;
}

/*
 * Takes what came in the order in which it was written. That is known line by line, since programs write lines, or much
 * at once; else the pipe that was written to first comes first. Leaves the writes of which the data is still to be
 * read.
 */
static void
take_pieces(struct pipes *pipes, struct piece pieces[2])
{
	struct order *order = &pipes->order;
	bool known = !only_one_pipe_active(pipes, pieces);
	int kept = 0;

	for (int i = 0; i < 2 && known; i++)
		forget_closing(&pipes->both[i], &pieces[i], order);
	int first = order->count > 0 ? order->pipes[0] : pipes->lone;
	/* Data without a write: that was told of in an earlier turn. */
	if (order->count > 0 && pieces[!first].len && !pieces[!first].writes)
		first = !first;
	for (int i = 0; i < 2; i++)
		known = known && divide_writes(&pieces[i]);
	for (int i = 0; i < order->count; i++) {
		int pipe = order->pipes[i];

		if (known && pieces[pipe].at < pieces[pipe].len)
			take_write(pipes, pipe, &pieces[pipe]);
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

/* Takes what is in the pipes, at most max bytes and a little. */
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
		take_pieces(pipes, pieces);
		taken += pieces[0].len + pieces[1].len;
		/* What was written meanwhile is there already. */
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
	/* Only our end: the other one's flag would be the task's, too. */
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
pipes_end(const struct pipes *pipes, int pipe)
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
