/* SPDX-License-Identifier: Apache-2.0 */
/* cppcheck.h: simplified macros for Cppcheck, which reads no system headers, and skips a file that it cannot parse. */

#define BINDIR "/usr/bin"
#define SBINDIR "/usr/sbin"
#define SYSCONFDIR "/etc"

#define _Noreturn __attribute__((noreturn))

#define json_array_foreach(array, index, value) for (index = 0; (value = json_array_get(array, index)); index++)
#define json_object_foreach(object, key, value) while ((key = next_key(object)) && (value = next_value(object)))
#define json_object_foreach_safe(object, next, key, value) json_object_foreach (object, key, value)
#define HASH_ITER(handle, head, item, next) while ((item = next_item(head)))
#define DL_FOREACH(head, item) while ((item = next_item(head)))
#define DL_FOREACH2(head, item, link) DL_FOREACH (head, item)
#define DL_FOREACH_SAFE(head, item, next) DL_FOREACH (head, item)
#define LL_FOREACH(head, item) DL_FOREACH (head, item)
#define LL_FOREACH_SAFE(head, item, next) DL_FOREACH (head, item)
#define TAILQ_FOREACH(item, head, link) DL_FOREACH (head, item)

/* A failed assertion of libcheck ends the test. */
#define START_TEST(name) static void name(int _i)
#define END_TEST
#define ck_abort_msg(...) abort()
#define ck_assert(condition) \
	do { \
		if (!(condition)) \
			abort(); \
	} while (0)
#define ck_assert_msg(condition, ...) ck_assert(condition)
#define ck_assert_ptr_nonnull(pointer) ck_assert(pointer)

/* Cppcheck's preprocessor cannot expand the table of task fields, which contains only data. */
#include "codec/task_fields.h"
#undef TASK_FIELDS
#undef TASK_START_FIELDS
#define TASK_FIELDS(...)
#define TASK_START_FIELDS(...)
