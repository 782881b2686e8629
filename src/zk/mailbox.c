/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mailbox.c: a message queue from other threads to the event loop, signaled through an eventfd.
 */
#include "config.h"

#include "zk/mailbox.h"

#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/util/alloc.h"

struct mailbox {
	pthread_mutex_t lock; /* protects all members except fd */
	struct message *first, **end;
	bool closed; /* mailbox_free() was called; the last remaining thread destroys the mailbox */
	int threads; /* number of running mailbox_run() threads */
	int fd;
};

struct thread_job {
	struct mailbox *box;
	void (*work)(struct message *);
	void (*dispose)(struct message *);
	struct message *message;
};

struct mailbox *
mailbox_new(void)
{
	struct mailbox *box = xcalloc(1, sizeof *box);

	box->end = &box->first;
	box->fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (box->fd < 0)
		goto free_box;
	if (pthread_mutex_init(&box->lock, NULL) != 0)
		goto close_fd;
	return box;

close_fd:
	close(box->fd);
free_box:
	free(box);
	return NULL;
}

static void
mailbox_destroy(struct mailbox *box)
{
	pthread_mutex_destroy(&box->lock);
	close(box->fd);
	free(box);
}

struct message *
mailbox_free(struct mailbox *box)
{
	if (!box)
		return NULL;
	pthread_mutex_lock(&box->lock);
	struct message *left = box->first;
	box->closed = true;
	bool last = box->threads == 0;
	pthread_mutex_unlock(&box->lock);
	if (last)
		mailbox_destroy(box);
	return left;
}

int
mailbox_fd(const struct mailbox *box)
{
	return box->fd;
}

void
mailbox_wake(struct mailbox *box)
{
	uint64_t one = 1;

	/* The write fails only if the eventfd counter is full, and then the descriptor is already readable. */
	ssize_t written = write(box->fd, &one, sizeof one);
	(void)written;
}

/* Appends a message to the queue. The caller must hold the lock. */
static void
append(struct mailbox *box, struct message *message)
{
	bool was_empty = !box->first;

	message->next = NULL;
	*box->end = message;
	box->end = &message->next;
	/*
	 * Wake the owner while holding the lock: after the unlock, the owner may take the message and free the mailbox.
	 */
	if (was_empty)
		mailbox_wake(box);
}

void
mailbox_post(struct mailbox *box, struct message *message)
{
	pthread_mutex_lock(&box->lock);
	append(box, message);
	pthread_mutex_unlock(&box->lock);
}

struct message *
mailbox_take(struct mailbox *box)
{
	uint64_t count;

	/* Reset the eventfd before taking the list, so that a message posted in between cannot lose its wake-up. */
	ssize_t got = read(box->fd, &count, sizeof count);
	(void)got;
	pthread_mutex_lock(&box->lock);
	struct message *first = box->first;
	box->first = NULL;
	box->end = &box->first;
	pthread_mutex_unlock(&box->lock);
	return first;
}

static void *
thread_main(void *context)
{
	struct thread_job job = *(struct thread_job *)context;
	struct mailbox *box = job.box;

	free(context);
	job.work(job.message);
	pthread_mutex_lock(&box->lock);
	box->threads--;
	bool closed = box->closed, last = closed && box->threads == 0;
	if (!closed)
		append(box, job.message);
	pthread_mutex_unlock(&box->lock);
	if (closed)
		job.dispose(job.message);
	if (last)
		mailbox_destroy(box);
	return NULL;
}

/* Starts a detached thread for the job. The thread blocks all signals, because the event loop handles them. */
static bool
start_detached(struct thread_job *job)
{
	pthread_attr_t attributes;
	pthread_t thread;
	sigset_t all, before;

	if (pthread_attr_init(&attributes) != 0)
		return false;
	pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	int error = pthread_create(&thread, &attributes, thread_main, job);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	pthread_attr_destroy(&attributes);
	return error == 0;
}

bool
mailbox_run(struct mailbox *box, void (*work)(struct message *message), void (*dispose)(struct message *message),
    struct message *message)
{
	struct thread_job *job = xmalloc(sizeof *job);

	*job = (struct thread_job){ box, work, dispose, message };
	pthread_mutex_lock(&box->lock);
	box->threads++;
	pthread_mutex_unlock(&box->lock);
	if (start_detached(job))
		return true;
	pthread_mutex_lock(&box->lock);
	box->threads--;
	pthread_mutex_unlock(&box->lock);
	free(job);
	return false;
}
