/* SPDX-License-Identifier: Apache-2.0 */
/*
 * select.h: finds the tasks that the selector of a request names (SELECTOR_PARAMS).
 */
#pragma once

#include "lib/task/filter.h"

struct selected {
	const char *text;  /* the complete id, or else what the request had */
	struct task_id id; /* if valid */
	bool valid;        /* text is a well-formed id; the task may still be unknown */
};

/* Allocated in the arena of the call. */
struct selection {
	struct selected *tasks;
	int count;
};

/*
 * Resolves the ids of call->request and applies its conditions. Without ids, lists the tasks of the scope that meet
 * the conditions. A request that has neither is invalid (ZKQ_EREQUEST); no match gives an empty selection.
 */
int select_tasks(struct zkq_call *call, enum select_scope scope, struct selection *selection);
/*
 * Applies a filter to the ids of call->request, or else to all tasks, and passes on the task objects, borrowed and in
 * order. An id that names no task gives an error_item(). With brief, members that would cost a read may be missing.
 */
int select_objects(struct zkq_call *call, const struct filter *filter, bool brief,
    void (*each)(void *context, json_t *task), void *context);
/* A callback for select_objects() that passes the task to call_emit(). Its context is the call. */
void emit_task(void *context, json_t *task);
