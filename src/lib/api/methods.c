/* SPDX-License-Identifier: Apache-2.0 */
/*
 * methods.c: the table of all methods. openapi.json and console.json describe their requests and replies.
 */
#include "config.h"

#include <string.h>

#include "lib/api/api.h"

/* clang-format off */
#define EACH_METHOD(X) \
	X(admin_export) \
	X(admin_fsck) \
	X(admin_import) \
	X(admin_keys) \
	X(admin_reset_store) \
	X(admin_secure) \
	X(client_defaults) \
	X(client_probe_acls) \
	X(cluster_doctor) \
	X(cluster_history) \
	X(cluster_overview) \
	X(cluster_ping) \
	X(cluster_usage) \
	X(dispatcher_list) \
	X(failure_list) \
	X(identity_get) \
	X(input_get) \
	X(input_put) \
	X(input_read) \
	X(job_expand) \
	X(job_get) \
	X(job_submit) \
	X(limit_list) \
	X(limit_remove) \
	X(limit_set) \
	X(queue_create) \
	X(queue_list) \
	X(queue_pause) \
	X(queue_remove) \
	X(queue_resume) \
	X(queue_set) \
	X(run_get) \
	X(schedule_check) \
	X(schedule_list) \
	X(schedule_pause) \
	X(schedule_remove) \
	X(schedule_resume) \
	X(schedule_run) \
	X(schedule_set) \
	X(schedule_workers) \
	X(task_attach) \
	X(store_problems) \
	X(store_prune) \
	X(task_cancel) \
	X(task_dismiss) \
	X(task_explain) \
	X(task_files) \
	X(task_get) \
	X(task_hold) \
	X(task_list) \
	X(task_manifest) \
	X(task_measure) \
	X(task_migrate) \
	X(task_output) \
	X(task_release) \
	X(task_retry) \
	X(task_select) \
	X(task_signal) \
	X(task_submit) \
	X(task_update) \
	X(task_wait) \
	X(worker_drain) \
	X(worker_list) \
	X(worker_remove) \
	X(worker_resume)
/* clang-format on */

#define DECLARE(name) extern const struct method method_##name;
EACH_METHOD(DECLARE)
#define LIST(name) &method_##name,
const struct method *const methods[] = { EACH_METHOD(LIST) NULL };

const struct method *
method_find(const char *name)
{
	for (size_t i = 0; methods[i]; i++)
		if (strcmp(methods[i]->name, name) == 0)
			return methods[i];
	return NULL;
}
