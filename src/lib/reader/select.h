/* SPDX-License-Identifier: Apache-2.0 */
/*
 * select.h: finds the tasks that the selector of a request names (SELECTOR_PARAMS).
 */
#pragma once

#include "lib/reader/get.h"
#include "lib/reader/resolve.h"

/*
 * A job may have millions of members, so they are handled in pages of this size. Other tasks do not count,
 * except in a search of the history.
 */
#define PAGE_MEMBERS 10000

/* One page of the selected tasks. */
struct selection {
	struct selected *tasks;
	int count;
	bool more; /* another page follows */
};

/* The page is borrowed. The function may block. An error that it returns ends the selection. */
typedef int page_fn(void *context, const struct selection *page);

/* Returns ZKQ_EREQUEST if call->request has neither ids nor conditions, which would select all tasks by mistake. */
int select_check(struct zkq_call *call, const struct filter *filter);
/*
 * Resolves the ids of call->request and applies the filter. Without ids, lists the tasks that match it. Calls
 * select_check() first. If nothing matches, the only page is empty.
 */
int select_tasks(struct zkq_call *call, const struct filter *filter, page_fn *each, void *context);
/*
 * Like inspect_tasks() for a page, but adds what describe_selected() does. The error item of an unknown id goes to
 * on_unknown in place of each. An id is unknown if it has no task, and no problem, job or retention limit explains
 * that.
 */
int select_read_page(struct zkq_call *call, const struct selection *page, inspect_fn *inspect,
    void (*each)(void *context, json_t *task), void (*on_unknown)(void *context, json_t *item), void *context);
/* Adds "member", "member_name" and "job_id" to an item about the task, as far as they are known. */
void describe_selected(const struct zkq_call *call, json_t *item, const struct selected *task);
/*
 * Applies a filter to the ids of call->request, or else to all tasks, and passes on the task objects, borrowed and in
 * order. An id that names no task gives an error_item(). With brief, members that would cost a read may be missing.
 */
int select_objects(struct zkq_call *call, const struct filter *filter, bool brief,
    void (*each)(void *context, json_t *task), void *context);
/* A callback for select_objects() that passes the task to call_emit(). Its context is the call. */
void emit_task(void *context, json_t *task);
