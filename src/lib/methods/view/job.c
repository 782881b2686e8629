/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.c: the method job.get. The states of the members cost no reads: the snapshot has those of a live job, and the
 * result those of a job that has ended. Their times come from a sample of their results and claims.
 */
#include "config.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/tree/claim.h"
#include "core/tree/job.h"
#include "core/tree/waiting.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "lib/methods/view/progress.h"
#include "lib/methods/view/row.h"
#include "lib/reader/get.h"
#include "lib/reader/resolve.h"

/* The number of members whose times are read. At the rate limit of cluster.watch, that takes two seconds. */
#define SAMPLE_SIZE 1000
/* Besides the sample, the first running members of a stage are read, because they have run for longest. */
#define OLDEST_RUNNING 20
/* These limits bound the reads for the samples and the notable members. */
#define STAGES_MAX 100
#define NOTABLE_MAX 7 /* the maximum for each kind of notable member */
/* A member is slow if it takes this many times the median of its stage, and at least this long. */
#define SLOW_FACTOR 10
#define SLOW_MIN_MS 10000
#define TASK_MEMBERS \
	"id member name queue state reason reason_code submitter schedule submitted claimed started ended " \
	"delayed_until worker attempt exit signal run_seconds error_line message retried_as orphans_killed job"

enum notable {
	NOTABLE_FAILED,
	NOTABLE_RETRIED,
	NOTABLE_SLOW,
	NOTABLES
};

struct sample {
	int stage;
	uint32_t number;
	int weight;               /* the members that it stands for */
	int64_t start_ms, end_ms; /* 0 = unknown, or it is running */
	bool done;
};

struct job_view {
	struct zkq_call *call;
	struct job_info job;
	const struct job *live; /* in the snapshot; NULL if the job has ended */
	uint8_t *ends;          /* otherwise, as of job_member_states() */
	json_t *stages;
	struct sample *samples;
	int sample_count, sample_room;
	json_t *notable;
	int notable_counts[NOTABLES];
	int error;
};

/* ---- stages ---- */

/* Adds the indices of the earlier stages that contain one of the numbers. */
static void
put_dependencies(json_t *stage, const char *key, json_t *stages, const char *numbers)
{
	json_t *indices = put_value(stage, key, json_array());
	struct number_range range;

	EACH_ITEM (other, numbers ? stages : NULL)
		for (const char *rest = numbers; other != stage && *rest && numbers_read(&rest, &range);)
			if (range.first <= get_int(other, "last", 0) && range.last >= get_int(other, "first", 0)) {
				add_value(indices, json_integer((json_int_t)other_index));
				break;
			}
}

/* Single tasks that differ only in their command or their worker form one stage. */
static bool
is_alike(const json_t *one, const json_t *other)
{
	static const char *const keys[] = { "label", "needs", "needs_any", "final" };

	for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
		const json_t *a = json_object_get(json_object_get(one, "task"), keys[i]);
		const json_t *b = json_object_get(json_object_get(other, "task"), keys[i]);

		if (a != b && !json_equal(a, b))
			return false;
	}
	return one && !get_bool(one, "expand") && !get_bool(other, "expand");
}

static json_t *
add_stage(struct job_view *view, const json_t *given, const char *job_name)
{
	const json_t *task = json_object_get(given, "task");
	const char *name = get_string(task, get_string(task, "label") ? "label" : "name");
	json_t *stage =
	    add_value(view->stages, copy_members(json_object(), task, "description final retries priority"));

	put_string(stage, "name", name ? name : job_name);
	put_int(stage, "first", atoi(get_string(given, "numbers")));
	if (get_bool(given, "expand"))
		put_int(stage, "offset", get_int(given, "offset", 0));
	put_dependencies(stage, "after", view->stages, get_string(task, "needs"));
	put_dependencies(stage, "after_any", view->stages, get_string(task, "needs_any"));
	if (get_string(task, "on") && !get_bool(given, "expand"))
		put_value(stage, "workers", json_array());
	return stage;
}

static void
extend_stage(json_t *stage, const json_t *given)
{
	const char *earlier = get_string(stage, "numbers"), *numbers = get_string(given, "numbers");
	const char *worker = get_string(json_object_get(given, "task"), "on");
	struct number_range range;

	put_format(stage, "numbers", "%s%s%s", earlier ? earlier : "", earlier ? "," : "", numbers);
	add_int(stage, "size", numbers_count(numbers));
	while (*numbers && numbers_read(&numbers, &range))
		put_int(stage, "last", range.last);
	if (json_object_get(stage, "workers"))
		add_string(json_object_get(stage, "workers"), worker ? worker : "");
}

struct member_numbers {
	struct arena *arena;
	struct number_list list;
};

static int
add_number(void *context, const struct task_id *id)
{
	struct member_numbers *found = context;
	uint32_t number;

	token_is_member(id->token, NULL, &number);
	numbers_add(found->arena, &found->list, number, number);
	return ZKQ_OK;
}

static int
find_stages(struct job_view *view, const char *job_name)
{
	const struct filter filter = filter_parse(NULL, SELECT_ALL);
	struct member_numbers found = { .arena = &view->call->arena };
	struct member_search search = { .job = &view->job, .filter = &filter, .each = add_number, .context = &found };
	json_t *given = job_stages(&view->job), *stage = NULL;
	int64_t merged = 0;

	/* If the stages were too many to be kept, the members that still exist form one. */
	const int error = json_array_size(given) ? ZKQ_OK : job_members(view->call, &search);
	if (found.list.text)
		add_value(given, json_pack("{ss sb}", "numbers", found.list.text, "expand", true));
	EACH_ITEM (one, given) {
		const bool is_new = !is_alike(json_array_get(given, one_index - 1), one);

		if (is_new && json_array_size(view->stages) < STAGES_MAX)
			stage = add_stage(view, one, job_name);
		else
			merged += is_new;
		extend_stage(stage, one);
	}
	put_int(view->call->reply, "stages_more", merged);
	json_decref(given);
	return error;
}

/* ---- members ---- */

/* A job can have a million members, so each state is encoded as one character; see api/console.json. */
static char
mark_of(enum task_state state, bool retried)
{
	if (state == STATE_RUNNING || state == STATE_STOPPING)
		return retried ? 'R' : 'r';
	if (state == STATE_HELD)
		return 'h';
	if (state < STATE_DONE)
		return retried ? 'W' : 'w';
	if (state == STATE_DONE)
		return 'd';
	return task_state_is_failure(state) ? 'f' : 'c';
}

/* Returns the character for a member. *node is the znode that has its times, if any. */
static char
look_up_member(const struct job_view *view, uint32_t number, struct node *node)
{
	const struct job *live = view->live;
	const struct task *task = live ? job_member(live, number) : NULL;
	const uint32_t block = number / MULTI_TASKS_MAX;
	unsigned end = live ? MEMBER_DONE : view->ends[number];
	struct task_id id;

	if (task && node && task->phase == TASK_CLAIMED)
		*node = claim_node(task->aux.claim);
	if (task)
		return mark_of(waiting_state(task),
		    task->phase == TASK_CLAIMED ? task->aux.claim->run > 1 : task->runs);
	if (live && block < live->block_count && live->blocks[block])
		end = live->blocks[block]->ends[number % MULTI_TASKS_MAX];
	if (node && job_member_id(&view->job, number, &id))
		*node = node_of_token(NODE_RESULT, id.queue, id.seg, id.token);
	if (!live && !(view->job.summary && view->job.summary->has_members))
		return '?';
	return mark_of(end < STATE_DONE ? STATE_DONE : end, false);
}

static void
add_notable(struct job_view *view, enum notable why, int stage, uint32_t number)
{
	static const char *const words[NOTABLES] = { "failed", "retried", "slow" };
	char text[ID_MAX + 1];
	struct task_id id;

	if (view->notable_counts[why] == NOTABLE_MAX || !job_member_id(&view->job, number, &id))
		return;
	id_write(&id, text);
	EACH_ITEM (row, view->notable)
		if (has_string(row, "id", text))
			return;
	view->notable_counts[why]++;
	add_value(view->notable, json_pack("{ss si ss}", "id", text, "stage", stage, "why", words[why]));
}

static void
plan_sample(struct job_view *view, int stage, uint32_t number, int weight)
{
	struct node node = { 0 };

	look_up_member(view, number, &node);
	plan_get(&view->call->plan, 0, (uint64_t)view->sample_count, node,
	    node.kind == NODE_CLAIM ? REC_BYTES : REC_RESULT, false);
	*(struct sample *)array_add(&view->samples, &view->sample_count, &view->sample_room, sizeof *view->samples) =
	    (struct sample){ .stage = stage, .number = number, .weight = weight };
}

/* part is a stage, or the whole job. */
static int64_t
count_ended(const json_t *part)
{
	return get_count(part, "done") + get_count(part, "skipped") + get_count(part, "failed");
}

/*
 * Returns N such that every Nth member of the stage is sampled. N is a power of two, so that as a job progresses, its
 * sample needs no results that an earlier sample has left out.
 */
static int
sample_weight(const struct job_view *view, const json_t *stage)
{
	const json_t *reply = view->call->reply;
	const int64_t started = count_ended(reply) + get_count(reply, "running");
	const int64_t size = get_count(stage, "size");
	int weight = 1;

	while (started > weight * SAMPLE_SIZE && size * (int64_t)json_array_size(view->stages) > weight * SAMPLE_SIZE)
		weight *= 2;
	return weight;
}

/* Counts the members of a stage, and plans the reads for its sample. */
static void
examine_stage(struct job_view *view, json_t *stage, int index)
{
	const int weight = sample_weight(view, stage);
	int done = 0, skipped = 0, failed = 0, running = 0, position = 0;
	uint32_t number;

	for (struct numbers numbers = { .rest = get_string(stage, "numbers") }; numbers_next(&numbers, &number);) {
		const char mark = look_up_member(view, number, NULL);
		const bool runs = mark == 'r' || mark == 'R', in_sample = position++ % weight == 0;

		done += mark == 'd';
		skipped += mark == 'c';
		failed += mark == 'f';
		running += runs;
		if (strchr("fRW", mark))
			add_notable(view, mark == 'f' ? NOTABLE_FAILED : NOTABLE_RETRIED, index, number);
		if (in_sample ? !strchr("wWh", mark) : runs && running <= OLDEST_RUNNING)
			plan_sample(view, index, number, in_sample ? weight : 0);
	}
	put_int(stage, "done", done);
	put_int(stage, "skipped", skipped);
	put_int(stage, "failed", failed);
	put_int(stage, "running", running);
	if (weight > 1)
		put_bool(view->call->reply, "sampled", true);
}

/* Narrows "numbers" and "workers" to the requested range. Returns how many members are left. */
static int64_t
narrow_stage(const struct job_view *view, json_t *stage)
{
	const int64_t first = get_int(view->call->request, "first", 0);
	const int64_t last = get_int(view->call->request, "last", MEMBER_NUMBER_MAX);
	const char *rest = get_string(stage, "numbers");
	struct number_range range;
	int64_t count = 0;
	char *text;
	size_t size;
	FILE *out = xcheck(open_memstream(&text, &size));

	while (*rest && numbers_read(&rest, &range)) {
		const int64_t step = range.step, to = MIN(last, range.last);
		const int64_t from = range.first + (first > range.first ? roundup(first - range.first, step) : 0);

		if (from > to)
			continue;
		fprintf(out, "%s%lld", count ? "," : "", (long long)from);
		if (to - from >= step)
			fprintf(out, step > 1 ? "-%lld:%lld" : "-%lld", (long long)(to - (to - from) % step),
			    (long long)step);
		count += (to - from) / step + 1;
	}
	if (fclose(out) != 0)
		out_of_memory();
	put_string(stage, "numbers", text);
	free(text);
	if (count != (int64_t)json_array_size(json_object_get(stage, "workers")))
		json_object_del(stage, "workers");
	return count;
}

static void
put_states(const struct job_view *view, json_t *stage)
{
	char *states = xcalloc((size_t)narrow_stage(view, stage) + 1, 1), *next = states;
	uint32_t number;

	for (struct numbers numbers = { .rest = get_string(stage, "numbers") }; numbers_next(&numbers, &number);)
		*next++ = look_up_member(view, number, NULL);
	put_string(stage, "states", states);
	free(states);
}

/* ---- times ---- */

static void
on_sample(void *context, const struct zk_reply *reply)
{
	struct job_view *view = context;
	struct sample *sample = &view->samples[reply->arg];
	const struct rec_result *result = &reply->record.result;

	assert(reply->arg < (uint64_t)view->sample_count);
	if (!has_record(reply))
		return;
	if (reply->node.kind == NODE_CLAIM) {
		sample->start_ms = reply->stat.ctime_ms;
		return;
	}
	sample->start_ms = result->outcome.started_wall_ms;
	sample->end_ms = MAX(result->outcome.ended_wall_ms, sample->start_ms);
	sample->done = result->outcome.state == STATE_DONE;
	if (result->attempt > 2)
		add_notable(view, NOTABLE_RETRIED, sample->stage, sample->number);
}

static int64_t
duration_ms(const struct job_view *view, const struct sample *sample)
{
	if (!sample->start_ms)
		return 0;
	return (sample->end_ms ? sample->end_ms : ensemble_clock_now(view->call->handle)) - sample->start_ms;
}

/* The longest first. */
static int
compare_samples(const void *a, const void *b)
{
	const struct sample *one = a, *other = b;

	if (!one->end_ms != !other->end_ms)
		return one->end_ms ? 1 : -1;
	const int64_t difference = (other->end_ms - other->start_ms) - (one->end_ms - one->start_ms);
	return difference ? (difference > 0) - (difference < 0) : (int)one->number - (int)other->number;
}

#define EACH_SAMPLE(sample, view, index) \
	for (const struct sample *sample = (view)->samples; sample != (view)->samples + (view)->sample_count; \
	     sample++) \
		if (sample->stage == (index) && sample->start_ms)

static void
put_times(struct job_view *view, json_t *stage, int index)
{
	int64_t started_ms = NEVER, ended_ms = 0, median_ms = -1;
	json_t *samples = put_value(stage, "samples", json_array());
	int done = 0, seen = 0;

	EACH_SAMPLE (sample, view, index) {
		started_ms = MIN(started_ms, sample->start_ms);
		ended_ms = MAX(ended_ms, sample->end_ms);
		done += sample->done;
		json_t *times = add_value(samples, json_pack("{si}", "weight", sample->weight));
		put_int(times, "start_ms", sample->start_ms);
		if (sample->end_ms)
			put_int(times, "end_ms", sample->end_ms);
	}
	EACH_SAMPLE (sample, view, index)
		if (sample->done && seen++ == done / 2)
			put_ms(stage, "median_seconds", median_ms = duration_ms(view, sample));
	EACH_SAMPLE (sample, view, index)
		if (median_ms >= 0 && duration_ms(view, sample) > MAX(SLOW_FACTOR * median_ms, SLOW_MIN_MS))
			add_notable(view, NOTABLE_SLOW, index, sample->number);
	put_time(stage, "started", started_ms == NEVER ? 0 : started_ms);
	if (count_ended(stage) == get_count(stage, "size"))
		put_time(stage, "ended", ended_ms);
}

/* Divides the time until the expected end of the job among the stages, by the members that they have left. */
static void
put_expected_times(const struct job_view *view, int64_t from_ms)
{
	const json_t *reply = view->call->reply;
	const int64_t end_ms = get_time(reply, "expected_end");
	int64_t total = 0, before = 0;

	EACH_ITEM (stage, view->stages)
		total += get_count(stage, "size") - count_ended(stage);
	EACH_ITEM (stage, from_ms && end_ms > from_ms ? view->stages : NULL) {
		const int64_t left = get_count(stage, "size") - count_ended(stage);

		if (left && !get_time(stage, "started"))
			put_time(stage, "expected_start", from_ms + (end_ms - from_ms) * before / total);
		before += left;
		if (left)
			put_time(stage, "expected_end", from_ms + (end_ms - from_ms) * before / total);
	}
}

/* The timeline ends with the last recorded time, so that it does not change merely because time passes. */
static void
put_timeline(struct job_view *view)
{
	int64_t start_ms = NEVER, end_ms = 0;

	for (int i = 0; i < view->sample_count; i++)
		if (view->samples[i].start_ms) {
			start_ms = MIN(start_ms, view->samples[i].start_ms);
			end_ms = MAX(end_ms, MAX(view->samples[i].start_ms, view->samples[i].end_ms));
		}
	put_expected_times(view, end_ms);
	if (!end_ms)
		return;
	put_time(view->call->reply, "timeline_start", start_ms);
	put_time(view->call->reply, "timeline_end", end_ms);
}

/* ---- the method ---- */

static int
describe_members(struct job_view *view, const json_t *task)
{
	int error = find_stages(view, get_string(task, "name"));

	EACH_ITEM (stage, view->stages) {
		examine_stage(view, stage, (int)stage_index);
		put_states(view, stage);
	}
	if (error == ZKQ_OK)
		error = call_read(view->call, on_sample, view);
	if (view->sample_count)
		qsort(view->samples, (size_t)view->sample_count, sizeof *view->samples, compare_samples);
	EACH_ITEM (stage, view->stages)
		put_times(view, stage, (int)stage_index);
	put_timeline(view);
	return error;
}

static void
describe_single_task(struct job_view *view, const json_t *task)
{
	json_t *stage = add_value(view->stages,
	    json_pack("{si si ss s[] s[]}", "first", 1, "last", 1, "numbers", "1", "after", "after_any"));
	enum task_state state = 0;

	while (state < STATES && !has_string(task, "state", task_state_word(state)))
		state++;
	const bool retried = json_array_size(json_object_get(task, "attempts")) > 0;
	put_format(stage, "states", "%c", state < STATES ? mark_of(state, retried) : '?');
	copy_members(stage, task, "name started ended");
	copy_members(stage, view->call->reply, "size done skipped failed running");
	put_int(view->call->reply, "stages_more", 0);
}

static void
inspect_job(struct zkq_call *call, const struct found_task *found, void *context)
{
	struct job_view *view = context;

	copy_members(call->reply, found->object, "id");
	put_value(call->reply, "task", copy_members(json_object(), found->object, TASK_MEMBERS));
	json_object_del(json_object_get(found->object, "job"), "members");
	view->error = put_progress(call, call->reply, found->object, &view->job);
	put_string(call->reply, "retry_of", view->job.data.retry_of);
	view->live = found->task && found->task->is_job ? found->task->job : NULL;
	view->ends = view->live ? NULL : job_member_states(&view->job);
	if (view->error == ZKQ_OK && view->job.name[0])
		view->error = describe_members(view, found->object);
	else
		describe_single_task(view, found->object);
}

static void
take_error(void *context, int index, json_t *task)
{
	struct job_view *view = context;

	if (json_object_get(task, "error"))
		view->error = ZKQ_ENOENT;
}

static void
take_notable(void *rows, int index, json_t *task)
{
	json_t *row = json_array_get(rows, (size_t)index), *attempts = json_object_get(task, "attempts");

	copy_members(row, json_array_get(attempts, json_array_size(attempts) - 1), "error_line");
	copy_members(row, task, TASK_MEMBERS);
}

static int
run_get(struct zkq_call *call, const json_t *request)
{
	struct job_view view = { .call = call,
		.stages = put_value(call->reply, "stages", json_array()),
		.notable = put_value(call->reply, "notable", json_array()) };
	char text[ID_MAX + 1];
	const char *ids[] = { text };
	struct task_id id;

	if (get_int(request, "first", 0) > get_int(request, "last", MEMBER_NUMBER_MAX))
		return call_fail(call, ZKQ_EREQUEST, "first: must not be greater than last");
	int error = resolve_prefix(call, get_string(request, "id"), &id);
	if (error == ZKQ_OK && token_is_member(id.token, NULL, NULL))
		error = job_read_of_member(call, &id, &view.job);
	if (error == ZKQ_OK) {
		id_write(view.job.name[0] ? &view.job.id : &id, text);
		error = inspect_tasks(call, ids, 1, inspect_job, take_error, &view);
	}
	if (error == ZKQ_OK)
		error = view.error != ZKQ_OK ? view.error : get_tasks_of_rows(call, view.notable, take_notable);
	job_info_free(&view.job);
	free(view.samples);
	free(view.ends);
	return error == ZKQ_ENOENT ? call_fail(call, error, "%.100s: " NO_JOB_MESSAGE, get_string(request, "id"))
				   : error;
}

const struct method method_job_get = {
	.name = "job.get",
	.params =
	    (const struct param[]){
		{ "id", PARAM_STRING, .required = true },
		{ "first", PARAM_INTEGER, .max = MEMBER_NUMBER_MAX },
		{ "last", PARAM_INTEGER, .max = MEMBER_NUMBER_MAX },
		{ 0 },
	    },
	.run = run_get,
	.reads = true,
	.console = true,
};
