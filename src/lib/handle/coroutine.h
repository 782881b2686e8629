/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coroutine.h: a function with a stack of its own that runs on the thread that resumes it, with all signals blocked.
 *
 * Another thread may resume it the next time, so a function that yields, directly or not, must not use errno or other
 * thread-local variables: the compiler may keep their address.
 */
#pragma once

struct coroutine;

/* The first coroutine_resume() calls function, which must never return. Returns NULL if no stack is available. */
struct coroutine *coroutine_new(void (*function)(void *context), void *context);
/* Must not be called by the coroutine itself. Its function is not unwound. */
void coroutine_free(struct coroutine *coroutine);
/* Runs the coroutine until it yields. */
void coroutine_resume(struct coroutine *coroutine);
/* For the running coroutine: returns from coroutine_resume(), and continues at the next one. */
void coroutine_yield(struct coroutine *coroutine);
