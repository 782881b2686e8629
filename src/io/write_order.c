/* SPDX-License-Identifier: Apache-2.0 */
/*
 * write_order.c: records the order of pipe writes with O_ASYNC and a signalfd.
 */
#include "config.h"

#include "io/write_order.h"

#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <unistd.h>

static _Thread_local int queue = -1;               /* the signalfd; -1 = not yet created, or unavailable */
static _Thread_local int written[WRITE_ORDER_MAX]; /* the read descriptor of each recorded write, oldest first */
static _Thread_local int count;

static int
signal_number(void)
{
	return SIGRTMIN + 7;
}

static void
open_queue(void)
{
	sigset_t set;

	if (queue >= 0)
		return;
	/* Ignore SIGIO, which the kernel sends instead when the real-time signal queue is full. */
	signal(SIGIO, SIG_IGN);
	sigemptyset(&set);
	sigaddset(&set, signal_number());
	if (pthread_sigmask(SIG_BLOCK, &set, NULL) == 0)
		queue = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
}

static void
read_queue(void)
{
	struct signalfd_siginfo infos[64];
	ssize_t got;

	while (queue >= 0 && (got = read(queue, infos, sizeof infos)) > 0) {
		for (size_t i = 0; i < (size_t)got / sizeof *infos; i++) {
			if (count == WRITE_ORDER_MAX)
				count = 0;
			written[count++] = infos[i].ssi_fd;
		}
		if ((size_t)got < sizeof infos)
			break;
	}
}

void
write_order_watch(int fd)
{
	struct f_owner_ex owner = { .type = F_OWNER_TID, .pid = (pid_t)syscall(SYS_gettid) };

	open_queue();
	if (queue >= 0 && fcntl(fd, F_SETSIG, signal_number()) == 0 && fcntl(fd, F_SETOWN_EX, &owner) == 0)
		fcntl(fd, F_SETFL, O_NONBLOCK | O_ASYNC);
}

void
write_order_unwatch(int fd)
{
	unsigned char order[WRITE_ORDER_MAX];

	fcntl(fd, F_SETFL, O_NONBLOCK);
	write_order_take(fd, fd, order); /* discard its events, because the descriptor number may be reused */
}

int
write_order_take(int one, int other, unsigned char order[WRITE_ORDER_MAX])
{
	int taken = 0, kept = 0;

	read_queue();
	for (int i = 0; i < count; i++) {
		if (written[i] == one || written[i] == other)
			order[taken++] = written[i] != one;
		else
			written[kept++] = written[i];
	}
	count = kept;
	return taken;
}
