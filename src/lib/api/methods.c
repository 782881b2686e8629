/* SPDX-License-Identifier: Apache-2.0 */
/*
 * methods.c: the table of all methods. openapi.json describes their requests and replies.
 */
#include "config.h"

#include <string.h>

#include "lib/api/method.h"

/* clang-format off */
#define EACH_METHOD(X) \
	/* admin */ \
	X(admin_export) \
	X(admin_fsck) \
	X(admin_import) \
	X(admin_keys) \
	X(admin_secure) \
	\
	/* cluster */ \
	X(cluster_doctor) \
	X(cluster_ping) \
	X(dispatcher_list) \
	\
	/* limits */ \
	X(limit_list) \
	X(limit_remove) \
	X(limit_set) \
	\
	/* queues and workers */ \
	X(queue_create) \
	X(queue_delete) \
	X(queue_list) \
	X(queue_pause) \
	X(queue_resume) \
	X(queue_set) \
	X(worker_drain) \
	X(worker_list) \
	X(worker_resume) \
	\
	/* schedules */ \
	X(schedule_check) \
	X(schedule_list) \
	X(schedule_pause) \
	X(schedule_remove) \
	X(schedule_resume) \
	X(schedule_run) \
	X(schedule_set) \
	\
	/* creating tasks */ \
	X(task_submit) \
	X(task_wait) \
	\
	/* reading tasks */ \
	X(task_explain) \
	X(task_get) \
	\
	/* listing tasks */ \
	X(cluster_watch) \
	X(task_list) \
	X(task_select) \
	\
	/* task output */ \
	X(task_output) \
	\
	/* changing tasks */ \
	X(task_cancel) \
	X(task_discard) \
	X(task_hold) \
	X(task_migrate) \
	X(task_release) \
	X(task_retry) \
	X(task_signal) \
	X(task_update) \
	\
	/* tools */ \
	X(cluster_bench) \
	X(cluster_simulate)
/* clang-format on */

#define DECLARE(name) extern const struct method method_##name;
EACH_METHOD(DECLARE)
#define LIST(name) &method_##name,
static const struct method *const methods[] = { EACH_METHOD(LIST) };

const struct method *
method_find(const char *name)
{
	for (size_t i = 0; i < sizeof methods / sizeof *methods; i++)
		if (strcmp(methods[i]->name, name) == 0)
			return methods[i];
	return NULL;
}
