/* SPDX-License-Identifier: Apache-2.0 */
/*
 * select.c: applies selectors.
 *
 * Ids alone are only resolved. With ids and conditions, the tasks are also read, a page at a time, and then filtered.
 * Conditions alone select from a list of all tasks.
 */
#include "config.h"

#include "lib/reader/select.h"

#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "lib/reader/describe.h"
#include "lib/reader/history.h"
#include "lib/reader/list.h"

/* ---- pages ---- */

struct pager {
	page_fn *each;
	void *context;
	struct selection page;
	struct arena arena; /* holds the strings of the page */
	int room;           /* of page.tasks */
	int members;        /* how many tasks of the page count towards PAGE_MEMBERS */
	bool counts_all;    /* not only members do, because the history has any number of tasks */
	int error;          /* the first one; no page is passed on after it */
};

static void
flush_page(struct pager *pager, bool more)
{
	pager->page.more = more;
	if (pager->error == ZKQ_OK)
		pager->error = pager->each(pager->context, &pager->page);
	pager->page.count = pager->members = 0;
	arena_reset(&pager->arena);
}

static int
add_to_page(void *context, const struct selected *task)
{
	struct pager *pager = context;

	if (pager->members == PAGE_MEMBERS)
		flush_page(pager, true);
	struct selected *copy = array_add(&pager->page.tasks, &pager->page.count, &pager->room, sizeof *copy);

	*copy = *task;
	copy->text = arena_string(&pager->arena, task->text);
	copy->job_id = arena_string(&pager->arena, task->job_id);
	copy->problem = arena_string(&pager->arena, task->problem);
	pager->members += pager->counts_all || (task->valid && token_is_member(task->id.token, NULL, NULL));
	return pager->error;
}

/* Passes on the last page, unless the search has ended with an error. Returns the first error. */
static int
close_pager(struct pager *pager, int error)
{
	if (pager->error == ZKQ_OK)
		pager->error = error;
	flush_page(pager, false);
	free(pager->page.tasks);
	arena_free(&pager->arena);
	return pager->error;
}

void
describe_selected(const struct zkq_call *call, json_t *item, const struct selected *task)
{
	const bool is_member = task->valid && describe_member(item, &task->id);

	if (is_member) {
		names_describe(names_find(call, &task->id), item);
		put_string(item, "job_name", names_find_job_name(call, &task->id));
	}

	names_describe_inherited(call, is_member ? &task->id : NULL, item);
	put_string(item, "job_id", task->job_id);
}

struct page_reader {
	struct zkq_call *call;
	const struct selection *page;
	listed_fn *each, *on_unknown;
	void *context;
	json_t *removals; /* the cache of describe_absence() */
};

static void
on_page_task(void *context, int index, json_t *task)
{
	const struct page_reader *reader = context;
	const struct selected *selected = &reader->page->tasks[index];
	json_auto_t *stages = names_make_stages(json_object_get(task, "task"));
	json_t *job = json_object_get(task, "job");
	json_t *error = json_object_get(task, "error");

	if (job && json_array_size(stages))
		json_object_set(job, "stages", stages);
	if (selected->valid && !error)
		names_load_for_member(reader->call, &selected->id);
	describe_selected(reader->call, task, selected);

	if (selected->problem) {
		put_string(task, "id", selected->text);
		put_string(error, "message", selected->problem);
	}

	history_explain_absence(reader->call, task);
	reader->each(reader->context, task);
}

/* An id with a problem must not be looked up: it may be that of a job whose members were meant. */
static const char *
text_to_look_up(const struct selected *selected)
{
	return selected->problem ? "" : selected->text;
}

static void
on_page_missing(void *context, int index)
{
	const struct page_reader *reader = context;
	const struct selected *selected = &reader->page->tasks[index];
	struct zkq_call *call = reader->call;
	const char *text = text_to_look_up(selected);
	const char *usual = selected->job_id ? NO_MEMBER_MESSAGE : NO_TASK_MESSAGE;
	json_auto_t *item =
	    error_item(call->handle, text, ZKQ_ENOENT, describe_absence(call, text, usual, reader->removals));

	if (selected->problem || selected->job_id || history_has_failed(call, text) ||
	    find_removal_limit(call, text, reader->removals)) {
		on_page_task(context, index, item);
	} else {
		describe_selected(call, item, selected);
		reader->on_unknown(reader->context, item);
	}
}

int
select_read_page(struct zkq_call *call, const struct selection *page, inspect_fn *inspect, listed_fn *each,
    listed_fn *on_unknown, void *context)
{
	const char **texts = xcalloc((size_t)page->count, sizeof *texts);
	json_auto_t *removals = json_object();
	struct page_reader reader = { call, page, each, on_unknown, context, removals };

	for (int i = 0; i < page->count; i++)
		texts[i] = text_to_look_up(&page->tasks[i]);
	const int error =
	    inspect_tasks_or_missing(call, texts, page->count, inspect, on_page_task, on_page_missing, &reader);

	free(texts);
	return error;
}

/* ---- conditions ---- */

struct matcher {
	struct zkq_call *call;
	const struct filter *filter;
	listed_fn *each, *on_unknown; /* as for select_read_page() */
	void *context;
};

static void
pass_matching(void *context, json_t *task)
{
	const struct matcher *matcher = context;

	if (json_object_get(task, "error") || filter_matches(matcher->filter, task))
		matcher->each(matcher->context, task);
}

static void
pass_unknown(void *context, json_t *item)
{
	const struct matcher *matcher = context;

	matcher->on_unknown(matcher->context, item);
}

static int
match_page(void *context, const struct selection *page)
{
	const struct matcher *matcher = context;

	return select_read_page(matcher->call, page, NULL, pass_matching, pass_unknown, context);
}

static int
match_ids(struct zkq_call *call, const struct filter *filter, listed_fn *each, listed_fn *on_unknown, void *context)
{
	struct matcher matcher = { call, filter, each, on_unknown, context };
	struct pager pager = { .each = match_page, .context = &matcher };
	const int error = resolve_ids(call, filter, add_to_page, &pager);

	return close_pager(&pager, error);
}

int
select_objects(struct zkq_call *call, const struct filter *filter, bool brief, listed_fn *each, void *context)
{
	if (json_object_get(call->request, "ids"))
		return match_ids(call, filter, each, each, context);

	struct task_list list = { .call = call,
		.filter = *filter,
		.brief = brief,
		.each = each,
		.context = context,
		.history_notes = call->reply };
	const int error = list_tasks(&list);

	tree_snapshot_free(&list.snapshot);
	return error;
}

static void
add_object_to_page(void *context, json_t *object)
{
	struct pager *pager = context;
	struct selected task = { .text = get_string(object, "id"), .job_id = get_string(object, "job_id") };

	pager->counts_all |= get_bool(object, "from_history");
	task.problem = get_string(json_object_get(object, "error"), "message");
	task.valid = !task.problem && id_parse(task.text, &task.id);
	add_to_page(pager, &task);
}

/* The method deals with an unknown id as it does without a filter. */
static void
add_unknown_to_page(void *pager, json_t *item)
{
	struct selected task = { .text = get_string(item, "id") };

	task.valid = id_parse(task.text, &task.id);
	add_to_page(pager, &task);
}

int
select_check(struct zkq_call *call, const struct filter *filter)
{
	if (filter->given || json_object_get(call->request, "ids"))
		return ZKQ_OK;
	return call_fail(call, ZKQ_EREQUEST, "select tasks with ids, or with a condition such as queue or name");
}

int
select_tasks(struct zkq_call *call, const struct filter *filter, page_fn *each, void *context)
{
	struct pager pager = { .each = each, .context = context };
	int error = select_check(call, filter);

	if (error != ZKQ_OK)
		return error;
	if (filter->given && json_object_get(call->request, "ids"))
		error = match_ids(call, filter, add_object_to_page, add_unknown_to_page, &pager);
	else if (filter->given)
		error = select_objects(call, filter, true, add_object_to_page, &pager);
	else
		error = resolve_ids(call, filter, add_to_page, &pager);
	return close_pager(&pager, error);
}

void
emit_task(void *context, json_t *task)
{
	call_emit(context, json_incref(task));
}
