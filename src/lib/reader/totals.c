/* SPDX-License-Identifier: Apache-2.0 */
/*
 * totals.c: reads the results of a job's members. The job's own result has only their states.
 */
#include "config.h"

#include "lib/reader/totals.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/util/alloc.h"
#include "lib/reader/history.h"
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
	totals->sum.files_bytes += outcome->files_bytes;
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

static int
add_members(struct totals *totals, const struct job_info *job)
{
	const struct filter all = filter_parse(NULL, SELECT_ALL);
	struct member_search search = { .job = job, .filter = &all, .each = add_member, .context = totals };
	const int error = job_members(totals->call, &search);

	return error == ZKQ_OK ? read_page(totals) : error;
}

/* Adds the members of the earlier tries that are still stored. Replaces *job. */
static int
add_earlier_tries(struct totals *totals, struct job_info *job)
{
	struct task_id id;
	int error = ZKQ_OK;

	for (int i = 0; i < RETRY_CHAIN_MAX && error == ZKQ_OK; i++) {
		if (!job->data.retry_of || !id_parse(job->data.retry_of, &id))
			break;
		error = job_read(totals->call, &id, job);
		if (error == ZKQ_OK)
			error = add_members(totals, job);
	}
	return error == ZKQ_ENOENT ? ZKQ_OK : error;
}

void
add_job_totals(struct zkq_call *call, json_t *task)
{
	const int64_t members_max = get_int(call->request, "totals_up_to", -1);
	json_t *object = json_object_get(task, "job");
	struct job_info job = { 0 };
	struct task_id id;

	if (!object || get_count(object, "size") > members_max)
		return;
	if (!id_parse(get_string(task, "id"), &id) || job_read(call, &id, &job) != ZKQ_OK)
		return;
	struct totals totals = { .call = call, .page = xcalloc(REQUESTS_MAX, sizeof *totals.page) };
	const bool reads_history = history_pause_for_live(call, !job.summary);

	if (add_members(&totals, &job) == ZKQ_OK && !(call->reads_history && history_has_failed(call, job.name))) {
		json_t *sums = put_value(object, "totals",
		    json_pack("{si sf sf sI}", "members", totals.members, "run_seconds", totals.sum.run_seconds,
			"cpu_seconds", totals.sum.cpu_seconds, "max_rss_bytes", (json_int_t)totals.sum.max_rss_bytes));

		/* Lists hide the earlier tries, whose files still take space. */
		if (get_count(object, "size") + get_count(object, "kept") <= members_max &&
		    add_earlier_tries(&totals, &job) == ZKQ_OK)
			put_int(sums, "files_bytes", (int64_t)totals.sum.files_bytes);
	}
	call->reads_history = reads_history;
	free(totals.page);
	job_info_free(&job);
}
