/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coroutine.c: coroutines based on ucontext, with support for sanitizers.
 */
#include "config.h"

#include "lib/handle/coroutine.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <ucontext.h>

#include "core/util/alloc.h"

/* Methods keep large data on the heap. The deepest recursion is that of the JSON parser. */
#define STACK_SIZE (1024 * 1024)
/* The lowest part of the stack is inaccessible, so that an overflow crashes. A multiple of every page size. */
#define GUARD_SIZE (64 * 1024)
/*
 * A process has about 65,000 mappings (vm.max_map_count), and a stack with a guard takes two. Stacks beyond this number
 * have their guard only while they run, which is slower but lets the kernel merge adjacent ones into one mapping.
 */
#define GUARDED_STACKS_MAX 2048
/* Even if every second one of these stacks is freed, the rest leave mappings for malloc() and threads. */
#define STACKS_MAX 100000

/* The following functions exist only in builds with a sanitizer, which must be notified of every stack switch. */
extern void __sanitizer_start_switch_fiber(void **saved, const void *stack, size_t size) __attribute__((weak));
extern void __sanitizer_finish_switch_fiber(void *saved, const void **stack, size_t *size) __attribute__((weak));
extern void __asan_unpoison_memory_region(volatile void *bytes, size_t size) __attribute__((weak));
extern void __lsan_register_root_region(const void *bytes, size_t size) __attribute__((weak));
extern void __lsan_unregister_root_region(const void *bytes, size_t size) __attribute__((weak));
extern void *__tsan_create_fiber(unsigned flags) __attribute__((weak));
extern void *__tsan_get_current_fiber(void) __attribute__((weak));
extern void __tsan_switch_to_fiber(void *fiber, unsigned flags) __attribute__((weak));
extern void __tsan_destroy_fiber(void *fiber) __attribute__((weak));

/* The coroutine, or its caller, while the other one runs. */
struct side {
	ucontext_t registers;
	const void *stack;
	size_t stack_size;
	void *asan_state, *tsan_fiber;
};

struct coroutine {
	struct side own, caller;
	void (*function)(void *context);
	void *context;
	bool always_guarded;
};

static atomic_uint stack_count; /* of the whole process */

static void
finish_switch(const struct side *current, struct side *previous)
{
	if (__sanitizer_finish_switch_fiber)
		__sanitizer_finish_switch_fiber(current->asan_state, &previous->stack, &previous->stack_size);
}

/* As swapcontext(3), about which AddressSanitizer prints a warning. */
static void
switch_sides(struct side *from, struct side *to)
{
	volatile bool left = false;

	getcontext(&from->registers);
	if (left) {
		finish_switch(from, to);
		return;
	}
	left = true;
	if (__sanitizer_start_switch_fiber)
		__sanitizer_start_switch_fiber(&from->asan_state, to->stack, to->stack_size);
	if (__tsan_switch_to_fiber) {
		from->tsan_fiber = __tsan_get_current_fiber();
		__tsan_switch_to_fiber(to->tsan_fiber, 0);
	}
	setcontext(&to->registers);
}

/* makecontext(3) passes only arguments of the size of an int. */
static void
enter(unsigned high, unsigned low)
{
	struct coroutine *coroutine = (struct coroutine *)(uintptr_t)((uint64_t)high << 32 | low);

	finish_switch(&coroutine->own, &coroutine->caller);
	coroutine->function(coroutine->context);
	abort();
}

static void
prepare_registers(struct coroutine *coroutine, void *stack)
{
	ucontext_t *registers = &coroutine->own.registers;

	getcontext(registers);
	registers->uc_stack = (stack_t){ .ss_sp = stack, .ss_size = STACK_SIZE };
	sigfillset(&registers->uc_sigmask);
	makecontext(registers, (void (*)(void))enter, 2, (unsigned)((uint64_t)(uintptr_t)coroutine >> 32),
	    (unsigned)(uintptr_t)coroutine);
}

/* Returns NULL if another stack would leave too little for the rest of the process. */
static void *
map_stack(void)
{
	struct rlimit space = { .rlim_cur = RLIM_INFINITY };

	getrlimit(RLIMIT_AS, &space);
	if (stack_count >= MIN(STACKS_MAX, space.rlim_cur / 4 / STACK_SIZE))
		return NULL;
	void *stack = mmap(NULL, STACK_SIZE, PROT_READ | PROT_WRITE,
	    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
	if (stack == MAP_FAILED)
		return NULL;
	/* Huge pages would make all of a merged mapping resident. */
	madvise(stack, STACK_SIZE, MADV_NOHUGEPAGE);
	return stack;
}

struct coroutine *
coroutine_new(void (*function)(void *context), void *context)
{
	void *stack = map_stack();

	if (!stack)
		return NULL;
	struct coroutine *coroutine = xcalloc(1, sizeof *coroutine);
	coroutine->always_guarded = stack_count++ < GUARDED_STACKS_MAX && mprotect(stack, GUARD_SIZE, PROT_NONE) == 0;
	coroutine->function = function;
	coroutine->context = context;
	coroutine->own.stack = stack;
	coroutine->own.stack_size = STACK_SIZE;
	if (__tsan_create_fiber)
		coroutine->own.tsan_fiber = __tsan_create_fiber(0);
	/* If the program exits while a call is suspended, what that call holds is not leaked. */
	if (__lsan_register_root_region)
		__lsan_register_root_region(stack, STACK_SIZE);
	prepare_registers(coroutine, stack);
	return coroutine;
}

void
coroutine_free(struct coroutine *coroutine)
{
	void *stack = (void *)coroutine->own.stack;

	if (__tsan_destroy_fiber)
		__tsan_destroy_fiber(coroutine->own.tsan_fiber);
	if (__lsan_unregister_root_region)
		__lsan_unregister_root_region(stack, STACK_SIZE);
	if (__asan_unpoison_memory_region)
		__asan_unpoison_memory_region(stack, STACK_SIZE);
	munmap(stack, STACK_SIZE);
	stack_count--;
	free(coroutine);
}

void
coroutine_resume(struct coroutine *coroutine)
{
	void *guard = (void *)coroutine->own.stack;

	if (!coroutine->always_guarded)
		mprotect(guard, GUARD_SIZE, PROT_NONE);
	switch_sides(&coroutine->caller, &coroutine->own);
	if (!coroutine->always_guarded)
		mprotect(guard, GUARD_SIZE, PROT_READ | PROT_WRITE);
}

void
coroutine_yield(struct coroutine *coroutine)
{
	switch_sides(&coroutine->own, &coroutine->caller);
}
