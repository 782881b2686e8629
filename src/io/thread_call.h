/* SPDX-License-Identifier: Apache-2.0 */
/*
 * thread_call.h: runs a function on a helper thread while the event loop continues. Use it for calls that may block
 * indefinitely, such as file access on an unreachable network mount.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct thread_call;
struct event_base;

/* Calls run(context) in a new, detached thread that has all signals blocked. Returns false with errno on failure. */
bool thread_start(void *(*run)(void *context), void *context, size_t stack_bytes);

/*
 * Creates a helper thread. For each thread_call_send(), the thread calls run() and then the loop calls on_done(). The
 * thread lives until the process exits, so context must never be freed. Returns NULL on a system error.
 */
struct thread_call *thread_call_new(struct event_base *base, void (*run)(void *context), void (*on_done)(void *context),
    void *context);
/* Starts one call of run(). Until on_done() is called, the caller must not touch the data of run() or send again. */
void thread_call_send(struct thread_call *call);
