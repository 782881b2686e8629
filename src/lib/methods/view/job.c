/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.c: the method job.get. The states of the members cost no reads: the snapshot has those of a live job, and the
 * result those of a job that has ended. Their times come from a sample of their results and claims. The
 * members that a retry has kept are done, and their results belong to earlier tries.
 *
 * A "given" stage is an element of the stored outline (see job_stages()), and a "stage" is an element of the reply,
 * which may combine several of those.
 */
#include "config.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/words.h"
#include "codec/json_given_up.h"
#include "core/tree/claim.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "lib/methods/view/progress.h"
#include "lib/methods/view/row.h"
#include "lib/reader/describe.h"
#include "lib/reader/get.h"
#include "lib/reader/history.h"
#include "lib/reader/member_names.h"
#include "lib/reader/resolve.h"
#include "lib/reader/tries.h"

/* The number of members whose times are read. At the rate limit of cluster.watch, that takes two seconds. */
#define SAMPLE_SIZE 1000
/* Of the failed members, about as many are read for their errors. A stage reports its most frequent ones. */
#define ERRORS_MAX 5
#define STAGES_MAX 100
#define SHELL_SHOWN_MAX (32 * 1024) /* bytes */
#define TASK_MEMBERS \
	"id member name queue state reason reason_code submitter schedule scheduled_time submitted claimed started " \
	"ended delayed_until worker attempt exit signal run_seconds error_line message retried_as orphans_killed " \
	"date time_of_day job given_up from_history left_files"

/* A job can have a million members, so each state is encoded as one character; see api/console.json. */
enum symbol {
	SYMBOL_WAITING = 'w',
	SYMBOL_WAITING_AGAIN = 'W',
	SYMBOL_HELD = 'h',
	SYMBOL_RUNNING = 'r',
	SYMBOL_RUNNING_AGAIN = 'R',
	SYMBOL_DONE = 'd',
	SYMBOL_GIVEN_UP = 'g',
	SYMBOL_FAILED = 'f',
	SYMBOL_SKIPPED = 'c', /* or cancelled */
	SYMBOL_UNKNOWN = '?',
};

/* A member whose claim or result is read. */
struct sample {
	json_t *stage;
	int64_t run_ms; /* -1 unless the member is done */
};

struct job_view {
	struct zkq_call *call;
	struct job_tries tries;
	struct job_info job;    /* the shown try */
	const struct job *live; /* in the snapshot; NULL if the job has ended */
	uint8_t *ends;          /* otherwise, as of job_member_states() */
	bool *given_up;         /* by member number */
	uint8_t *left_out; /* by member number: its state in an earlier try if the shown one has left it out, or 0 */
	long long member;  /* the number of the member that the request names, or -1 */
	json_t *stages;
	struct sample *samples;
	int sample_count, sample_room;
	int error;
};

/* ---- stages ---- */

static bool
overlaps_stage(const char *numbers, const json_t *stage)
{
	struct number_range range;

	while (numbers_read(&numbers, &range))
		if (range.first <= get_count(stage, "last") && range.last >= get_count(stage, "first"))
			return true;
	return false;
}

/* Adds the indices of the earlier stages that contain one of the numbers. */
static void
put_dependencies(json_t *stage, const char *key, json_t *stages, const char *numbers)
{
	json_t *indices = put_value(stage, key, json_array());

	if (!numbers)
		return;
	EACH_ITEM (other, stages)
		if (other != stage && overlaps_stage(numbers, other))
			add_value(indices, json_integer((json_int_t)other_index));
}

/* Adds the indices of the earlier stages that have one of the labels, if there are any. */
static void
put_optional_sources(json_t *stage, const json_t *stages, const json_t *labels)
{
	EACH_ITEM (index, json_object_get(stage, "after_any")) {
		const json_t *source = json_array_get(stages, (size_t)json_integer_value(index));

		if (contains_string(labels, get_string_or(source, "name", "")))
			json_array_append(ensure_array(stage, "receive_optional"), index);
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
	return !get_bool(one, "expand") && !get_bool(other, "expand");
}

static json_t *
add_stage(struct job_view *view, const json_t *given, const char *job_name)
{
	const json_t *task = json_object_get(given, "task");
	const char *name = get_string_or(task, "label", get_string(task, "name"));
	json_t *stage =
	    add_value(view->stages, copy_members(json_object(), task, "description final retries priority"));

	put_string(stage, "name", name ? name : job_name);
	put_int(stage, "first", atoi(get_string(given, "numbers")));
	if (get_bool(given, "expand"))
		put_int(stage, "offset", get_int(given, "offset", 0));
	put_dependencies(stage, "after", view->stages, get_string(task, "needs"));
	put_dependencies(stage, "after_any", view->stages, get_string(task, "needs_any"));
	put_optional_sources(stage, view->stages, json_object_get(task, "receive_optional"));
	if (get_string(task, "on") && !get_bool(given, "expand"))
		put_value(stage, "workers", json_array());
	return stage;
}

static void
extend_stage(json_t *stage, const json_t *given)
{
	const char *earlier = get_string(stage, "numbers");
	const char *numbers = get_string(given, "numbers");
	const char *worker = get_string(json_object_get(given, "task"), "on");
	struct number_range range;

	if (earlier)
		put_format(stage, "numbers", "%s,%s", earlier, numbers);
	else
		put_format(stage, "numbers", "%s", numbers);
	add_int(stage, "size", numbers_count(numbers));
	while (*numbers && numbers_read(&numbers, &range))
		put_int(stage, "last", range.last);
	if (json_object_get(stage, "workers"))
		add_string(json_object_get(stage, "workers"), worker ? worker : "");
}

/* Returns a new array with all stages, or NULL. The outline of a large retry can lack the first ones. */
static json_t *
find_outline(const struct job_view *view)
{
	for (int i = view->tries.shown - 1; i >= 0; i--) {
		json_auto_t *stages = job_stages(&view->tries.jobs[i]);
		int64_t size = 0;

		EACH_ITEM (stage, stages)
			size += numbers_count(get_string(stage, "numbers"));
		if (size >= get_count(view->call->reply, "size"))
			return json_incref(stages);
	}

	/* If the stages were too many to be kept, the known members form one. */
	const char *numbers = job_tries_list_members(&view->tries, &view->call->arena);

	if (!numbers)
		return NULL;
	return json_pack("[{ss sb}]", "numbers", numbers, "expand", true);
}

static int
find_stages(struct job_view *view, const json_t *job)
{
	const char *removed = get_string_or(json_object_get(job, "task"), "removed_workers", "");
	json_auto_t *given = find_outline(view);
	json_t *stage = NULL;
	int64_t merged = 0;

	EACH_ITEM (one, given) {
		const bool is_new = !stage || !is_alike(json_array_get(given, one_index - 1), one);
		const char *worker = get_string(json_object_get(one, "task"), "on");

		if (worker && has_word(removed, worker))
			continue;
		if (is_new && json_array_size(view->stages) < STAGES_MAX)
			stage = add_stage(view, one, get_string(job, "name"));
		else if (is_new)
			merged++; /* the last stage takes all further ones */
		extend_stage(stage, one);

		const int error = call_yield(view->call);
		if (error != ZKQ_OK)
			return error;
	}

	put_int(view->call->reply, "stages_more", merged);
	return ZKQ_OK;
}

/* Adds the text that selects the stage after the id of the job, if any does. names are as in member_names.h. */
static void
put_suffix(json_t *stage, const json_t *names)
{
	if (json_array_size(names) == 0)
		put_string(stage, "suffix", "");
	EACH_ITEM (named, names)
		if (get_string(named, "name") && get_count(named, "first") == get_count(stage, "first") &&
		    get_count(named, "last") == get_count(stage, "last"))
			put_format(stage, "suffix", "/%s", get_string(named, "name"));
}

/* ---- members ---- */

static enum symbol
symbol_of(enum task_state state, bool retried)
{
	if (state == STATE_RUNNING || state == STATE_STOPPING)
		return retried ? SYMBOL_RUNNING_AGAIN : SYMBOL_RUNNING;
	if (state == STATE_HELD)
		return SYMBOL_HELD;
	if (state < STATE_DONE)
		return retried ? SYMBOL_WAITING_AGAIN : SYMBOL_WAITING;
	if (state == STATE_DONE)
		return SYMBOL_DONE;
	return task_state_is_failure(state) ? SYMBOL_FAILED : SYMBOL_SKIPPED;
}

static bool
is_kept(const struct job_view *view, uint32_t number)
{
	return view->job.data.retry_of && view->tries.owners[number] != view->tries.shown && !view->left_out[number];
}

static void
find_left_out(struct job_view *view)
{
	const char *numbers = job_list_left_out(&view->call->arena, &view->job.data);

	view->left_out = xcalloc(MEMBER_NUMBER_MAX + 1, sizeof *view->left_out);
	for (int owner = 1; numbers && owner < view->tries.shown; owner++) {
		uint8_t *states = job_member_states(&view->tries.jobs[owner - 1]);

		EACH_NUMBER (number, numbers)
			if (view->tries.owners[number] == owner)
				view->left_out[number] = states[number] ? states[number] : STATE_SKIPPED;
		free(states);
	}
}

/* Returns NULL if the member has ended. */
static const struct task *
find_live_member(const struct job_view *view, uint32_t number)
{
	return view->live && !view->left_out[number] ? job_member(view->live, number) : NULL;
}

static enum symbol
symbol_of_member(const struct job_view *view, uint32_t number)
{
	const struct task *task = find_live_member(view, number);
	const enum task_state state = job_member_state(view->live, view->ends, number);
	const bool states_known = view->live || (view->job.summary && view->job.summary->has_members);

	if (view->left_out[number])
		return symbol_of(view->left_out[number], false);
	if (task && task->phase == TASK_CLAIMED)
		return symbol_of(state, task->aux.claim->run > 1);
	if (task)
		return symbol_of(state, task->runs != 0);
	if (!states_known && !is_kept(view, number))
		return SYMBOL_UNKNOWN;
	if (state == STATE_DONE && view->given_up[number])
		return SYMBOL_GIVEN_UP;
	return symbol_of(state, false);
}

/* Requests the znode that has the times of a member, if there is one. */
static void
plan_sample(struct job_view *view, json_t *stage, uint32_t number)
{
	const struct task *task = find_live_member(view, number);
	const uint64_t index = (uint64_t)view->sample_count;
	struct task_id id;

	if (task && task->phase == TASK_CLAIMED)
		plan_get(&view->call->plan, 0, index, claim_node(task->aux.claim), REC_BYTES, false);
	else if (!task && job_tries_find_member(&view->tries, number, &id))
		plan_get(&view->call->plan, 0, index, node_result(&id), REC_RESULT, false);
	else
		return;

	struct sample *sample = array_add(&view->samples, &view->sample_count, &view->sample_room, sizeof *sample);
	*sample = (struct sample){ .stage = stage, .run_ms = -1 };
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

/* Counts the members of a stage, and plans the reads for its times and errors. */
static void
examine_stage(struct job_view *view, json_t *stage)
{
	const int weight = sample_weight(view, stage);
	const int size = (int)get_count(stage, "size");
	const int failure_weight = 1 + (int)get_count(view->call->reply, "failed") / SAMPLE_SIZE;
	int done = 0;
	int given_up = 0;
	int skipped = 0;
	int failed = 0;
	int running = 0;
	int kept = 0;
	int position = 0;
	struct task_id id;

	EACH_NUMBER (number, get_string(stage, "numbers")) {
		const enum symbol symbol = symbol_of_member(view, number);
		const bool waits = symbol == SYMBOL_WAITING || symbol == SYMBOL_WAITING_AGAIN || symbol == SYMBOL_HELD;
		const bool wants_times =
		    !waits && symbol != SYMBOL_GIVEN_UP && (position % weight == 0 || position == size - 1);
		const bool wants_error = symbol == SYMBOL_FAILED && failed % failure_weight == 0;

		if (wants_times || wants_error)
			plan_sample(view, stage, number);

		position++;
		done += symbol == SYMBOL_DONE || symbol == SYMBOL_GIVEN_UP;
		given_up += symbol == SYMBOL_GIVEN_UP;
		skipped += symbol == SYMBOL_SKIPPED;
		failed += symbol == SYMBOL_FAILED;
		running += symbol == SYMBOL_RUNNING || symbol == SYMBOL_RUNNING_AGAIN;
		kept += is_kept(view, number);
		if (size == 1 && job_tries_find_member(&view->tries, number, &id))
			put_id(stage, "id", &id);
	}

	put_int(stage, "kept", kept);
	put_int(stage, "done", done);
	put_int(stage, "given_up", given_up);
	put_int(stage, "skipped", skipped);
	put_int(stage, "failed", failed);
	put_int(stage, "running", running);
}

/* Prints every step-th number from first up to at most limit, in the notation of numbers.h. Returns how many. */
static int64_t
print_range(FILE *out, long long first, long long limit, long long step)
{
	assert(first <= limit && step > 0);
	const long long steps = (limit - first) / step;

	if (steps == 0)
		fprintf(out, "%lld", first);
	else if (step == 1)
		fprintf(out, "%lld-%lld", first, limit);
	else
		fprintf(out, "%lld-%lld:%lld", first, first + steps * step, step);
	return steps + 1;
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
		const int64_t step = range.step;
		const int64_t to = MIN(last, range.last);
		int64_t from = range.first;

		if (from < first)
			from += roundup(first - from, step);
		if (from > to)
			continue;
		if (count)
			fputc(',', out);
		count += print_range(out, from, to, step);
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
	const int64_t count = narrow_stage(view, stage);
	char *states = xcalloc((size_t)count + 1, 1);
	char *next = states;

	EACH_NUMBER (number, get_string(stage, "numbers"))
		*next++ = (char)symbol_of_member(view, number);
	put_string(stage, "states", states);
	free(states);
}

/* ---- times and errors ---- */

/* Counts a failed member in the group for its error. The first member of a group is its example. */
static void
add_error(json_t *stage, const struct zk_reply *reply)
{
	json_auto_t *member = describe_ended(reply);
	json_t *group = ensure_object(ensure_object(stage, "errors"), get_string_or(member, "error_hash", ""));
	const int64_t count = get_count(group, "count");

	if (count == 0 || get_count(member, "member") < get_count(group, "member")) {
		json_t *example = copy_members(json_object(), group, "count");

		copy_members(example, member, "id member item state exit signal error_line error_hash");
		replace_members(group, example);
	}

	put_int(group, "count", count + 1);
}

static void
on_sample(void *context, const struct zk_reply *reply)
{
	struct job_view *view = context;
	struct sample *sample = &view->samples[reply->arg];
	const struct outcome *outcome = &reply->record.result.outcome;
	json_t *stage = sample->stage;

	assert(reply->arg < (uint64_t)view->sample_count);
	if (!has_record(reply))
		return;
	const int64_t start_ms = reply->node.kind == NODE_CLAIM ? reply->stat.ctime_ms : outcome->started_wall_ms;

	if (!get_time(stage, "started") || start_ms < get_time(stage, "started"))
		put_time(stage, "started", start_ms);
	if (reply->node.kind == NODE_CLAIM)
		return;
	const int64_t end_ms = MAX(outcome->ended_wall_ms, start_ms);

	if (start_ms && end_ms > get_time(stage, "ended") && count_ended(stage) == get_count(stage, "size"))
		put_time(stage, "ended", end_ms);
	if (start_ms && outcome->state == STATE_DONE)
		sample->run_ms = end_ms - start_ms;
	if (task_state_is_failure(outcome->state))
		add_error(stage, reply);
}

static int
compare_samples(const void *a, const void *b)
{
	const struct sample *one = a;
	const struct sample *other = b;

	return (one->run_ms > other->run_ms) - (one->run_ms < other->run_ms);
}

static bool
is_done_in(const struct sample *sample, const json_t *stage)
{
	return sample->stage == stage && sample->run_ms >= 0;
}

/* The samples must be sorted. */
static void
put_median(const struct job_view *view, json_t *stage)
{
	int done = 0;
	int seen = 0;

	for (int i = 0; i < view->sample_count; i++)
		done += is_done_in(&view->samples[i], stage);

	for (int i = 0; i < view->sample_count; i++) {
		if (!is_done_in(&view->samples[i], stage))
			continue;
		if (seen == done / 2)
			put_ms(stage, "median_seconds", view->samples[i].run_ms);
		seen++;
	}
}

/* Replaces the groups of add_error() by a list of the largest ones. */
static void
put_errors(json_t *stage)
{
	json_t *groups = json_array();
	json_t *group;
	const char *hash;

	json_object_foreach (json_object_get(stage, "errors"), hash, group)
		json_array_append(groups, group);
	sort_rows(groups, "count");
	put_rows(stage, "errors", groups, ERRORS_MAX);
}

/* ---- the method ---- */

/* The leader's counts of a live retry have a skipped placeholder for each member that it has left out. */
static void
count_left_out_failures(const struct job_view *view)
{
	json_t *reply = view->call->reply;

	EACH_NUMBER (number, job_list_left_out(&view->call->arena, &view->job.data)) {
		if (!task_state_is_failure(view->left_out[number]))
			continue;
		add_int(reply, "failed", 1);
		put_int(reply, "skipped", MAX(get_count(reply, "skipped") - 1, 0));
	}
}

/* The shell text of a member has variables in place of {}, so this adds the text as the user has written it. */
static void
put_written_shell(const struct job_view *view, const json_t *task)
{
	const char *text = view->job.data.stages;
	json_auto_t *stages = text ? parse_json(text, JSON_ALLOW_NUL, NULL) : NULL;
	const json_t *lineage = json_object_get(json_object_get(task, "task"), "lineage");
	const json_t *given = get_element(json_object_get(json_object_get(lineage, "origin"), "local"), "shell", 0);
	const bool has_one_stage = json_array_size(view->stages) == 1;
	/* A successful job has lost its stages, but unless it is a retry, its options are still the same. */
	const char *shell = !text && has_one_stage && !view->job.data.retry_of ? json_string_value(given) : NULL;
	const char *member = view->member >= 0 ? arena_printf(&view->call->arena, "%lld", view->member) : NULL;

	EACH_ITEM (stage, stages)
		if (json_array_size(stages) == 1 ||
		    (member && intersect_numbers(&view->call->arena, member, get_string(stage, "numbers"))))
			shell = get_bool(stage, "expand") ? get_string(json_object_get(stage, "task"), "shell") : NULL;
	if (shell && strlen(shell) <= SHELL_SHOWN_MAX)
		put_string(view->call->reply, "shell", shell);
}

static int
note_dismissal(struct zkq_call *call, const struct task_id *id)
{
	if (!has_any(json_object_get(call->reply, "task"), "state", "failed timeout lost expired"))
		return ZKQ_OK;

	const struct zk_reply *label = call_exists(call, node_label(id, LABEL_DISMISSED));
	const int error = call_await(call);

	if (error == ZKQ_OK && label->rc == RC_OK)
		put_bool(call->reply, "dismissed", true);
	return error;
}

static int
describe_members(struct job_view *view, const json_t *task)
{
	const json_t *names;
	struct task_id id;
	int error = names_load(view->call, &view->job, &names);

	if (error == ZKQ_OK)
		error = find_stages(view, task);
	if (error != ZKQ_OK)
		return error;

	view->given_up = xcalloc(MEMBER_NUMBER_MAX + 1, sizeof *view->given_up);
	EACH_NUMBER (number, given_up_list_numbers(&view->call->arena, json_object_get(task, "task")))
		view->given_up[number] = true;
	find_left_out(view);
	put_written_shell(view, task);
	if (view->member >= 0 && symbol_of_member(view, (uint32_t)view->member) == SYMBOL_FAILED &&
	    job_tries_find_member(&view->tries, (uint32_t)view->member, &id))
		put_id(view->call->reply, "failed_member", &id);

	EACH_ITEM (stage, view->stages) {
		put_suffix(stage, names);
		examine_stage(view, stage);
		put_states(view, stage);
	}

	if (view->live)
		count_left_out_failures(view);
	error = history_read_results(view->call, REC_RESULT, on_sample, view);
	if (view->sample_count)
		qsort(view->samples, (size_t)view->sample_count, sizeof *view->samples, compare_samples);
	EACH_ITEM (stage, view->stages) {
		put_median(view, stage);
		put_errors(stage);
	}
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
	put_format(stage, "states", "%c", state < STATES ? symbol_of(state, retried) : SYMBOL_UNKNOWN);
	copy_members(stage, task, "id name started ended");
	copy_members(stage, view->call->reply, "size done skipped failed running");
	put_int(view->call->reply, "stages_more", 0);
}

/* The lists of members in the result of a job can be long, and "states" replaces them. */
static void
remove_member_lists(json_t *task)
{
	json_t *job = json_object_get(task, "job");

	if (job)
		json_object_del(job, "members");
}

static void
inspect_job(struct zkq_call *call, const struct found_task *found, void *context)
{
	struct job_view *view = context;

	copy_members(call->reply, found->object, "id");
	remove_member_lists(found->object);
	put_value(call->reply, "task", copy_members(json_object(), found->object, TASK_MEMBERS));
	view->error = put_progress(call, call->reply, found->object, &view->job);
	if (found->task && found->task->is_job)
		view->live = found->task->job;
	if (!view->live)
		view->ends = job_member_states(&view->job);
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
take_try(void *context, int index, json_t *task)
{
	struct zkq_call *call = context;

	if (json_object_get(task, "error"))
		return;
	job_add_error(call, task);
	remove_member_lists(task);
	add_value(ensure_array(call->reply, "tries"), copy_members(json_object(), task, TASK_MEMBERS));
}

static int
put_tries(struct zkq_call *call, const struct job_tries *tries)
{
	const char **ids = arena_alloc(&call->arena, (size_t)tries->count * sizeof *ids);

	for (int i = 0; i < tries->count; i++)
		ids[i] = tries->jobs[i].name;
	return get_tasks(call, ids, tries->count, take_try, call);
}

/* Sets *id to the try or the single task that the request asks for. */
static int
find_job(struct job_view *view, const json_t *request, struct task_id *id)
{
	int error = resolve_prefix(view->call, get_string(request, "id"), id);
	uint32_t number;

	view->member = -1;
	if (error == ZKQ_OK && token_is_member(id->token, NULL, &number)) {
		view->member = number;
		error = job_read_of_member(view->call, id, &view->job);
		if (error == ZKQ_ESIZE)
			return call_fail(view->call, error,
			    "%.100s: its job is not in the next %d segments of the history; give the id of the job",
			    get_string(request, "id"), JOB_SEGMENTS_MAX);
		/* After an error, the caller still needs the queue. */
		if (error == ZKQ_OK)
			*id = view->job.id;
	}

	if (error != ZKQ_OK)
		return error;

	error = job_tries_read(view->call, id, get_bool(request, "exact"), &view->tries);
	if (error == ZKQ_OK)
		*id = view->tries.jobs[view->tries.shown - 1].id;
	return error == ZKQ_ENOENT ? ZKQ_OK : error;
}

static int
run_get(struct zkq_call *call, const json_t *request)
{
	struct job_view view = { .call = call, .stages = put_value(call->reply, "stages", json_array()) };
	char text[ID_MAX + 1];
	const char *ids[] = { text };
	struct task_id id = { 0 };

	if (get_int(request, "first", 0) > get_int(request, "last", MEMBER_NUMBER_MAX))
		return call_fail(call, ZKQ_EREQUEST, "first: must not be greater than last");
	int error = find_job(&view, request, &id);

	if (error == ZKQ_OK) {
		id_write(&id, text);
		error = inspect_tasks(call, ids, 1, inspect_job, take_error, &view);
	}

	if (error == ZKQ_OK)
		error = view.error;
	if (error == ZKQ_OK)
		error = note_dismissal(call, &id);
	if (error == ZKQ_OK && view.tries.count > 1)
		error = put_tries(call, &view.tries);
	job_tries_free(&view.tries);
	job_info_free(&view.job);
	free(view.samples);
	free(view.ends);
	free(view.given_up);
	free(view.left_out);
	const char *name = id.queue[0] ? task_id_format(&call->arena, &id) : get_string(request, "id");

	/* Without the history, tries and members would be missing. */
	if ((error == ZKQ_OK || error == ZKQ_ENOENT) && history_has_failed(call, name))
		return history_check(call, name);
	if (error == ZKQ_ENOENT)
		return call_fail(call, error, "%.100s: " NO_JOB_MESSAGE, get_string(request, "id"));
	return error;
}

const struct method method_job_get = {
	.name = "job.get",
	.params =
	    (const struct param[]){
		{ "id", PARAM_STRING, .required = true },
		{ "exact", .type = PARAM_BOOLEAN },
		{ "first", PARAM_INTEGER, .max = MEMBER_NUMBER_MAX },
		{ "last", PARAM_INTEGER, .max = MEMBER_NUMBER_MAX },
		{ 0 },
	    },
	.run = run_get,
	.reads = true,
	.history = true,
	.console = true,
};
