/* SPDX-License-Identifier: Apache-2.0 */
/*
 * totals.c: reads the results of a job's members. The job's own result has only their states.
 */
#include "config.h"

#include "lib/reader/totals.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/util/alloc.h"
#include "lib/reader/locate.h"
#include "lib/reader/members.h"

struct totals {
	struct zkq_call *call;
	struct location *page; /* room for REQUESTS_MAX members */
	int page_count, members;
	struct outcome sum;
};

static void
on_result(void *context, const struct zk_reply *reply)
{
	struct totals *totals = context;
	const struct outcome *outcome = &reply->record.result.outcome;

	if (!has_record(reply))
		return;
	totals->members++;
	totals->sum.run_seconds += outcome->run_seconds;
	totals->sum.cpu_seconds += outcome->cpu_seconds;
	totals->sum.max_rss_bytes = MAX(totals->sum.max_rss_bytes, outcome->max_rss_bytes);
}

static int
read_page(struct totals *totals)
{
	const int count = totals->page_count;

	totals->page_count = 0;
	return locate_tasks(totals->call, totals->page, count, REC_RESULT, on_result, totals);
}

static int
add_member(void *context, const struct task_id *id)
{
	struct totals *totals = context;

	totals->page[totals->page_count++] = (struct location){ .id = *id };
	if (totals->page_count == REQUESTS_MAX)
		return read_page(totals);
	return ZKQ_OK;
}

void
add_job_totals(struct zkq_call *call, json_t *task)
{
	json_t *object = json_object_get(task, "job");
	struct job_info job = { 0 };
	struct task_id id;

	if (!object || get_count(object, "size") > get_int(call->request, "totals_up_to", -1))
		return;
	if (!id_parse(get_string(task, "id"), &id) || job_read(call, &id, &job) != ZKQ_OK)
		return;
	const struct filter all = filter_parse(NULL, SELECT_ALL);
	struct totals totals = { .call = call, .page = xcalloc(REQUESTS_MAX, sizeof *totals.page) };
	struct member_search search = { .job = &job, .filter = &all, .each = add_member, .context = &totals };

	if (job_members(call, &search) == ZKQ_OK && read_page(&totals) == ZKQ_OK)
		put_value(object, "totals",
		    json_pack("{si sf sf sI}", "members", totals.members, "run_seconds", totals.sum.run_seconds,
			"cpu_seconds", totals.sum.cpu_seconds, "max_rss_bytes", (json_int_t)totals.sum.max_rss_bytes));
	free(totals.page);
	job_info_free(&job);
}
