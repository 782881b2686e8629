/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mailbox.h: a message queue from other threads to the event loop. This is the only locking code in zk/.
 *
 * Any thread may post messages; only the owner's thread takes them. The descriptor is readable while messages are
 * queued.
 */
#pragma once

#include <stdbool.h>

struct mailbox;

/* List header; must be the first member of every posted structure. */
struct message {
	struct message *next;
};

/* Returns NULL if out of memory or descriptors. */
struct mailbox *mailbox_new(void);
/*
 * Frees the mailbox (which may be NULL) and returns the messages still queued, for the caller to free. A thread of
 * mailbox_run() that is still running disposes of its own message.
 */
struct message *mailbox_free(struct mailbox *box);
int mailbox_fd(const struct mailbox *box);
/* Appends a message, which must stay valid until it is taken. Never fails. May be called from any thread. */
void mailbox_post(struct mailbox *box, struct message *message);
/* Makes the descriptor readable without posting a message. Thread-safe and async-signal-safe. */
void mailbox_wake(struct mailbox *box);
/* Resets the descriptor and returns the list of all queued messages, oldest first, or NULL if there are none. */
struct message *mailbox_take(struct mailbox *box);

/*
 * Runs work(message), which may block, on a new thread and then posts the message. If the mailbox has been freed by
 * then, that thread calls dispose(message) instead. Returns false if the thread cannot be created; the caller then
 * still owns the message.
 */
bool mailbox_run(struct mailbox *box, void (*work)(struct message *message), void (*dispose)(struct message *message),
    struct message *message);
