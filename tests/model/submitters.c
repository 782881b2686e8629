/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Models two clients that submit their tasks one by one directly to a segment; see "Segments" and "Unknown outcomes" in
 * PROTOCOL.md. Anything can happen between two steps of a submitter, so it may be arbitrarily slow.
 */
#include "dispatchers.h"

#define CREATES_MAX 6 /* counted no further; the sequence number says only whether the segment is full */

/* Submits its present task next, if it has one left. */
static void
advance_submitter(struct state *next, int submitter, enum step_of_submitter step)
{
	next->step[submitter] = (uint8_t)step;
	if (setup_task(submitter, next->submitted[submitter]) == NO_TASK) {
		next->step[submitter] = FINISHED;
		next->tail[submitter] = 0;
	}
}

/* The outcome of the present task is known or said to be unknown. A full segment is rolled even behind the last one. */
static void
next_task(struct state *next, int submitter, enum step_of_submitter step)
{
	next->submitted[submitter]++;
	if (step == ROLLS)
		next->step[submitter] = ROLLS;
	else
		advance_submitter(next, submitter, step);
}

static void
accepted(struct state *next, int submitter, int task, enum step_of_submitter step)
{
	next->task[task].flags |= TASK_ACCEPTED;
	next_task(next, submitter, step);
}

/* ---- Submit: multi[check tasks/<tail> at version 0, create the task] ---- */

/* How it searches for a token after an unknown outcome. */
static const uint8_t *
search_steps(void)
{
	static const uint8_t order[] = { SEARCHES_TASKS, SEARCHES_DONE, READS_RESULTS_VERSION, SUBMITS };
	static const uint8_t done_first[] = { SEARCHES_DONE, SEARCHES_TASKS, READS_RESULTS_VERSION, SUBMITS };
	static const uint8_t version_first[] = { READS_RESULTS_VERSION, SEARCHES_TASKS, SEARCHES_DONE, SUBMITS };

	return !setup.search_order ? done_first : !setup.results_version_last ? version_first : order;
}

void
task_create(struct state *next, struct steps *steps, int task, int segment)
{
	struct task *created = &next->task[task];

	if (created->place)
		steps->violation = "one submit applied twice";
	else if (segment < next->newest)
		steps->violation = "created in an older segment than a task accepted before";
	if (segment > next->newest)
		next->newest = (uint8_t)segment;
	created->place = PLACE_TASKS;
	if (task == setup.submitted_held)
		created->hold = setup.atomic_submit_hold ? HOLD_CONDITION : HOLD_OWED;
	created->segment = (uint8_t)segment;
	if (next->creates[segment] < CREATES_MAX)
		next->creates[segment]++;
}

/* Its outcome is unknown. */
static void
begin_search(struct state *next, int submitter)
{
	next->step[submitter] = (uint8_t)(setup.search_before_resend ? search_steps()[0] : SUBMITS);
}

static void
submit(const struct state *state, struct steps *steps, int submitter, int task, enum loss loss)
{
	struct state next = *state;
	int tail = state->tail[submitter];
	bool open =
	    setup.check_segment ? state->segment[tail] == SEGMENT_OPEN : tree_segment_exists(state->segment[tail]);

	if (loss) {
		next.budget[FAULT_LOST_SUBMIT]--;
		begin_search(&next, submitter);
	}
	if (loss == LOSS_REQUEST) {
		/* Behind a sync of the same session it is dropped or has been applied. */
		if (!setup.search_after_sync)
			next.flight[submitter] = (struct flight){ (uint8_t)(task + 1), (uint8_t)tail };
	} else if (open) {
		task_create(&next, steps, task, tail);
		if (!loss)
			accepted(&next, submitter, task, next.creates[tail] >= setup.segment ? ROLLS : SUBMITS);
	} else if (!loss) {
		next.step[submitter] = LISTS;
	}
	steps_take(steps, &next, loss, "submitter %d: t%d to segment %d: %s%s", submitter, task, tail,
	    open ? "created" : "refused", loss_text(loss));
}

/* Its session ends with the submit in flight: who can tell when that arrives? */
static void
submit_and_expire(const struct state *state, struct steps *steps, int submitter, int task)
{
	struct state next = *state;

	next.budget[FAULT_EXPIRE_SUBMITTER]--;
	next.flight[submitter] = (struct flight){ (uint8_t)(task + 1), state->tail[submitter] };
	begin_search(&next, submitter);
	if (setup.close_before_search)
		next.step[submitter] = CLOSES;
	steps_take(steps, &next, true, "submitter %d: t%d to segment %d, its session ends before the reply", submitter,
	    task, state->tail[submitter]);
}

static void
arrive(const struct state *state, struct steps *steps, int submitter)
{
	struct state next = *state;
	struct flight flight = state->flight[submitter];

	next.flight[submitter] = (struct flight){ 0, 0 };
	if (state->segment[flight.segment] == SEGMENT_OPEN ||
	    (!setup.check_segment && tree_segment_exists(state->segment[flight.segment])))
		task_create(&next, steps, flight.task - 1, flight.segment);
	steps_take(steps, &next, true, "submitter %d: its old submit of t%d to segment %d arrives", submitter,
	    flight.task - 1, flight.segment);
}

/* ---- Roll: multi[set tasks/<k> at version 0, create tasks/<k+1>, done/<k+1>] ---- */

static void
roll(const struct state *state, struct steps *steps, int submitter)
{
	struct state next = *state;
	int tail = state->tail[submitter];

	if (tail + 1 >= setup.segments) {
		steps->bounds = true;
		return;
	}
	if (!setup.atomic_roll) {
		if (!tree_segment_exists(state->segment[tail + 1]) &&
		    (state->results[tail + 1] == RESULTS_NEVER || state->results[tail + 1] == RESULTS_DELETED)) {
			next.segment[tail + 1] = SEGMENT_OPEN;
			next.creates[tail + 1] = 0;
			next.results[tail + 1] = RESULTS_OPEN;
		}
		next.tail[submitter]++;
		advance_submitter(&next, submitter, SUBMITS);
	} else if (state->segment[tail] == SEGMENT_OPEN) {
		next.segment[tail] = SEGMENT_CLOSED;
		next.segment[tail + 1] = SEGMENT_OPEN;
		next.results[tail + 1] = RESULTS_OPEN;
		next.tail[submitter]++;
		advance_submitter(&next, submitter, SUBMITS);
	} else {
		advance_submitter(&next, submitter, LISTS);
	}
	steps_take(steps, &next, false, "submitter %d: rolls segment %d: %s", submitter, tail,
	    next.segment[tail + 1] != state->segment[tail + 1] ? "opens the next" : "too late");
}

/* The queue takes no more tasks: what is left of this submitter's is refused. */
static void
refuse(const struct state *state, struct steps *steps, int submitter)
{
	struct state next = *state;
	int task = setup_task(submitter, state->submitted[submitter]);

	if (task != NO_TASK && state->task[task].place)
		steps->violation = "a task is refused, and it was accepted";
	next.step[submitter] = FINISHED;
	next.tail[submitter] = 0;
	steps_take(steps, &next, false, "submitter %d: is told that the queue is being deleted", submitter);
}

static void
list_segments(const struct state *state, struct steps *steps, int submitter)
{
	struct state next = *state;

	if (state->queue && (tree_tail(state) < 0 || state->segment[tree_tail(state)] != SEGMENT_OPEN)) {
		refuse(state, steps, submitter);
		return;
	}
	next.tail[submitter] = (uint8_t)tree_tail(state);
	next.step[submitter] = SUBMITS;
	steps_take(steps, &next, false, "submitter %d: reads that segment %d is the tail", submitter,
	    next.tail[submitter]);
}

/* ---- Unknown outcomes ---- */

/* In a new session: nothing that the old one still has in flight finds its segment open any more. */
static void
close_first(const struct state *state, struct steps *steps, int submitter)
{
	struct state next = *state;
	int segment = state->tail[submitter];

	if (state->segment[segment] == SEGMENT_OPEN) {
		if (segment + 1 >= setup.segments) {
			steps->bounds = true;
			return;
		}
		next.segment[segment] = SEGMENT_CLOSED;
		next.segment[segment + 1] = SEGMENT_OPEN;
		next.results[segment + 1] = RESULTS_OPEN;
	}
	begin_search(&next, submitter);
	steps_take(steps, &next, false, "submitter %d: closes segment %d before it searches for the outcome", submitter,
	    segment);
}

static void
advance_search(struct state *next, int submitter)
{
	const uint8_t *order = search_steps();
	int i = 0;

	while (order[i] != next->step[submitter])
		i++;
	next->step[submitter] = order[i + 1];
}

static void
search_token(const struct state *state, struct steps *steps, int submitter, int task)
{
	struct state next = *state;
	int segment = state->tail[submitter];
	bool in_tasks = state->step[submitter] == SEARCHES_TASKS;
	enum place place = state->task[task].place;
	bool found = state->task[task].segment == segment &&
	    (in_tasks ? place == PLACE_TASKS : place == PLACE_DONE || place == PLACE_FAILED);

	if (found)
		accepted(&next, submitter, task, SUBMITS);
	else
		advance_search(&next, submitter);
	steps_take(steps, &next, false, "submitter %d: t%d is %s %s/%d", submitter, task, found ? "in" : "not in",
	    in_tasks ? "tasks" : "done", segment);
}

/* done/<seg>: version 0 or 1: no result is missing; otherwise the outcome stays unknown. */
static void
read_results_version(const struct state *state, struct steps *steps, int submitter, int task)
{
	struct state next = *state;
	int segment = state->tail[submitter];
	enum results results = state->results[segment];
	bool complete = results == RESULTS_OPEN || (results == RESULTS_STAMPED && setup.distinct_versions);

	if (complete) {
		advance_search(&next, submitter);
	} else {
		if (results == RESULTS_STAMPED) /* not with that rule */
			steps->violation = "an outcome was called unknown while all results were there";
		next_task(&next, submitter, SUBMITS);
	}
	steps_take(steps, &next, false, "submitter %d: done/%d is %s of t%d", submitter, segment,
	    complete ? "complete, there is nothing" : "marked or gone, which leaves unknown the outcome", task);
}

static void
submitter_step(const struct state *state, struct steps *steps, int submitter)
{
	int task = setup_task(submitter, state->submitted[submitter]);

	switch ((enum step_of_submitter)state->step[submitter]) {
	case SUBMITS:
		submit(state, steps, submitter, task, LOSS_NONE);
		if (state->budget[FAULT_LOST_SUBMIT]) {
			submit(state, steps, submitter, task, LOSS_REPLY);
			submit(state, steps, submitter, task, LOSS_REQUEST);
		}
		if (state->budget[FAULT_EXPIRE_SUBMITTER])
			submit_and_expire(state, steps, submitter, task);
		break;
	case ROLLS:
		roll(state, steps, submitter);
		break;
	case LISTS:
		list_segments(state, steps, submitter);
		break;
	case CLOSES:
		close_first(state, steps, submitter);
		break;
	case SEARCHES_TASKS:
	case SEARCHES_DONE:
		search_token(state, steps, submitter, task);
		break;
	case READS_RESULTS_VERSION:
		read_results_version(state, steps, submitter, task);
		break;
	case FINISHED:
		break;
	}
}

/* ---- users ---- */

static void
remove_by_hand(const struct state *state, struct steps *steps, int task)
{
	struct state next = *state;

	next.budget[FAULT_REMOVE]--;
	next.task[task].place = PLACE_REMOVED;
	steps_take(steps, &next, true, "a user removes t%d", task);
}

/* ---- requests: multi[check tasks/<seg>, create requests/<seg>.<any>] ---- */

/* Of hold and release of the same task the later one counts. */
static void
outdate(struct state *next, int r)
{
	const struct request *latest = &next->request[r];
	int hold = WANTS_HOLD | WANTS_RELEASE;

	for (int other = 0; other < REQUESTS_MAX && latest->wants & hold; other++) {
		struct request *request = &next->request[other];

		if (request->wants & latest->wants & hold)
			request->older &= (uint8_t)~latest->tasks;
		else if (request->wants & hold)
			request->older |= request->tasks & latest->tasks;
	}
}

static void
ask(const struct state *state, struct steps *steps, int tasks, int wants, int to, int fault, const char *what)
{
	struct state next = *state;
	int r = 0;

	while (r < REQUESTS_MAX && state->request[r].tasks &&
	    (setup.separate_requests || state->request[r].tasks != tasks))
		r++;
	if (r >= setup_requests()) {
		steps->bounds = true;
		return;
	}
	struct request *request = &next.request[r];
	if (wants & (WANTS_HOLD | WANTS_RELEASE))
		request->wants &= (uint8_t) ~(WANTS_HOLD | WANTS_RELEASE);
	request->tasks = (uint8_t)tasks;
	request->wants |= (uint8_t)wants;
	request->to |= (uint8_t)to;
	request->read = 0;
	outdate(&next, r);
	if (fault >= 0)
		next.budget[fault]--;
	steps_take(steps, &next, fault >= 0, "a user requests %s of the tasks %#x in request %d", what, (unsigned)tasks,
	    r);
}

static void
delete_queue(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	next.budget[FAULT_DELETE]--;
	next.queue = QUEUE_DELETING;
	steps_take(steps, &next, true, "a user asks to delete the queue");
}

static void
delay_ends(const struct state *state, struct steps *steps, int task)
{
	struct state next = *state;

	next.task[task].delayed = 0;
	steps_take(steps, &next, false, "the delay of t%d is over", task);
}

/* ---- a failure is retried: multi[check tasks/<tail>, create the new task, create done/....retried] ---- */

static void
read_failure(const struct state *state, struct steps *steps, int user, int task)
{
	struct state next = *state;

	next.budget[FAULT_RETRY]--;
	next.reads_failure[user] = (uint8_t)(task + 1);
	steps_take(steps, &next, true, "user %d: reads the failure of t%d, to retry it", user, task);
}

static void
retry_failure(const struct state *state, struct steps *steps, int user)
{
	struct state next = *state;
	int old = state->reads_failure[user] - 1, tail = tree_tail(state);
	bool exists = state->task[old].place == PLACE_FAILED && !state->queue;

	next.reads_failure[user] = 0;
	if (exists || !setup.atomic_retry) {
		if (state->task[setup.retry_task].place)
			steps->violation = "a failure was retried twice";
		else
			task_create(&next, steps, setup.retry_task, tail);
		next.task[setup.retry_task].flags |= TASK_ACCEPTED;
	}
	if (exists)
		next.task[old].place = PLACE_DONE;
	steps_take(steps, &next, false, "user %d: retries the failure of t%d: %s", user, old,
	    exists ? "applied" : "refused, it is not open");
}

/* What was asked last: WANTS_HOLD, WANTS_RELEASE or neither. */
static int
last_asked(const struct state *state, int task)
{
	int last = 0;

	for (int r = 0; r < REQUESTS_MAX; r++)
		if (state->request[r].tasks >> task & 1 && state->request[r].wants & (WANTS_HOLD | WANTS_RELEASE) &&
		    !(state->request[r].older >> task & 1))
			last = state->request[r].wants & (WANTS_HOLD | WANTS_RELEASE);
	return last;
}

/* Whoever holds a task releases it some day. */
static void
release(const struct state *state, struct steps *steps, int task)
{
	int last = last_asked(state, task);

	if (last == WANTS_HOLD || (!last && state->task[task].hold & (HOLD_CONDITION | HOLD_RECORD)))
		ask(state, steps, 1 << task, WANTS_RELEASE, 0, -1, "the release");
}

static void
users_step(const struct state *state, struct steps *steps, int task)
{
	const struct task *stored = &state->task[task];
	const uint8_t *budget = state->budget;

	if (stored->delayed)
		delay_ends(state, steps, task);
	for (int user = 0; user < USERS; user++)
		if (budget[FAULT_RETRY] && setup.retry_task != NO_TASK && !state->reads_failure[user] &&
		    stored->place == PLACE_FAILED)
			read_failure(state, steps, user, task);
	if (!tree_segment_exists(state->segment[stored->segment]) || !(stored->flags & TASK_ACCEPTED))
		return;
	release(state, steps, task);
	if (budget[FAULT_CANCEL])
		ask(state, steps, 1 << task, WANTS_END, 0, FAULT_CANCEL, "the end");
	if (budget[FAULT_HOLD] && last_asked(state, task) != WANTS_HOLD)
		ask(state, steps, 1 << task, WANTS_HOLD, 0, FAULT_HOLD, "the hold");
	if (budget[FAULT_UPDATE])
		ask(state, steps, 1 << task, WANTS_CHANGE, stored->change & CHANGE_NAME ? 0 : TO_NAME, FAULT_UPDATE,
		    "another priority");
	for (int to = 1; budget[FAULT_MOVE] && to <= (stored->move & MOVE_TO ? TO_ANY : WORKERS); to++)
		ask(state, steps, 1 << task, 0, to, FAULT_MOVE, "another worker");
}

/* One request about all tasks of a segment. */
static void
hold_all(const struct state *state, struct steps *steps, int segment)
{
	int tasks = 0;

	for (int task = 0; task < setup.tasks; task++)
		if (state->task[task].flags & TASK_ACCEPTED && state->task[task].segment == segment)
			tasks |= 1 << task;
	if (tasks & (tasks - 1) && tree_segment_exists(state->segment[segment]))
		ask(state, steps, tasks, WANTS_HOLD, 0, FAULT_HOLD, "the hold");
}

void
submitters_step(const struct state *state, struct steps *steps)
{
	for (int submitter = 0; submitter < SUBMITTERS; submitter++) {
		submitter_step(state, steps, submitter);
		if (state->flight[submitter].task)
			arrive(state, steps, submitter);
	}
	inbox_users_step(state, steps);
	if (state->budget[FAULT_DELETE] && !state->queue)
		delete_queue(state, steps);
	for (int user = 0; user < USERS; user++)
		if (state->reads_failure[user])
			retry_failure(state, steps, user);
	for (int task = 0; task < setup.tasks; task++) {
		uint8_t flags = state->task[task].flags;

		users_step(state, steps, task);
		if (!(flags & TASK_ACCEPTED))
			continue; /* no user knows the task yet */
		if (task == setup.removable && state->budget[FAULT_REMOVE] && state->task[task].place == PLACE_TASKS)
			remove_by_hand(state, steps, task);
	}
	for (int segment = 0; state->budget[FAULT_HOLD] && segment < setup.segments; segment++)
		hold_all(state, steps, segment);
}
