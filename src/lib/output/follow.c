/* SPDX-License-Identifier: Apache-2.0 */
/*
 * follow.c: the output of a task as it comes.
 *
 *     LOOKING ──a claim is there──▶ READING ──both streams end──▶ LOOKING (the result, or the next attempt)
 *        │                             └── connection refused or broken ──▶ LOOKING, later from where it was
 *        └──the result is there──▶ what of its attempt has not been read: by HTTP, else the stored end of it
 *
 * Both streams come by one connection, in frames, in the order in which they were written; a worker of an earlier
 * version ignores that request, and each gets its own.
 *
 * The wait for the result runs all the time. What is read of an attempt is never given twice: streams are asked for
 * from the byte where they stood.
 */
#include "lib/output/follow.h"

#include <string.h>

#include "core/model/retry.h"
#include "lib/handle/error.h"
#include "lib/handle/pending.h"
#include "lib/task/info.h"

#define LOOK_FIRST_MS 25 /* most short tasks are over by then and need no look at the claims */
#define LOOK_MAX_MS 2000 /* a look costs a listing per worker */
#define ASK_MAX_MS 250   /* cheap: this asks only the worker that has the task */
#define QUIET_MS 3000    /* after that much silence, checks whether the attempt still runs */
#define LAST_MS 5000     /* if the result is there and the log server is silent for that long, gives up */

/* ---- the result ---- */

static void
keep_answer(void *context, int index, int error, const struct answer *answer)
{
	struct follow *follow = context;

	(void)index;
	follow->answered = true;
	follow->error = error;
	if (!answer)
		return;
	if (answer->kind == ANSWER_REFUSED)
		follow->error = error_of_refusal(answer);
	else if (answer->kind != ANSWER_RESULT)
		follow->error = ZKQ_ENOENT;
	if (follow->error != ZKQ_OK)
		return;
	follow->dead = answer->dead;
	result_copy(&follow->arena, &answer->result, &follow->result);
}

static uint64_t
begin_wait(struct follow *follow)
{
	const char *id = follow->text;
	struct pending_call *pending = pending_make(CALL_WAIT, 1);

	if (!pending || pending_set_ids(pending, &id, 1) != ZKQ_OK) {
		pending_free(pending);
		return 0;
	}
	pending->on_answer = keep_answer;
	pending->context = follow;
	return pending_begin(follow->handle, pending);
}

/* ---- the loop ---- */

/* The claim that was made last: a znode of many claims also holds those whose tasks have left that worker since. */
struct claim_seen {
	const struct follow *follow;
	struct plan folders; /* one listing for each life of a worker */
	char worker[WORKER_NAME_MAX + 1];
	int attempt; /* 0 = nobody has the task */
};

static void
on_claims(void *context, const struct zk_reply *reply)
{
	struct claim_seen *seen = context;
	const struct task_id *id = &seen->follow->id;

	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind == NODE_FOLDER)
			plan_list(&seen->folders, 0, 0, *child, false);
		for (int place = 0; child->kind == NODE_CLAIM && place < claim_count(child); place++) {
			const struct node claim = claim_at(child, place);

			if (claim.seg != id->seg || (int)claim.run <= seen->attempt ||
			    strcmp(claim.task.token, id->token) || strcmp(claim.queue, id->queue))
				continue;
			memcpy(seen->worker, claim.worker, sizeof seen->worker);
			seen->attempt = (int)claim.run;
		}
	}
}

/*
 * Looks which worker has the task now. Returns whether that is another attempt than the one being read, and turns to
 * it, unless the caller wants only one attempt.
 */
static bool
find_claim(struct follow *follow, bool *there)
{
	struct claim_seen seen = { .follow = follow };
	struct reads *reads = &follow->reads;

	plan_list(&reads->plan, 0, 0, node_plain(NODE_ASSIGN), false);
	int error = loop_read(follow->handle, reads, on_claims, &seen, follow->deadline);
	if (error == ZKQ_OK) {
		const struct plan used = reads->plan;

		reads->plan = seen.folders;
		seen.folders = used;
		error = loop_read(follow->handle, reads, on_claims, &seen, follow->deadline);
	}
	plan_free(&seen.folders);
	*there = error == ZKQ_OK && seen.attempt;
	const bool changed =
	    *there && (follow->attempt.number != seen.attempt || strcmp(follow->attempt.worker, seen.worker));
	if (changed && !follow->options.attempt)
		fetch_select_attempt(follow, seen.worker, seen.attempt);
	return changed;
}

void
follow_read(struct follow *follow)
{
	while (fetch_work(follow)) {
		struct pollfd fds[2];
		int count = 0;
		int64_t now = link_now_ms(), until = follow->heard_ms + (follow->answered ? LAST_MS : QUIET_MS);
		bool over = follow->options.follow && follow->answered;

		for (int i = 0; i < 2; i++)
			if (http_open_now(&follow->http[i]))
				fds[count++] = (struct pollfd){ .fd = follow->http[i].fd,
					.events = http_events(&follow->http[i]) };
		if (over && (follow->error != ZKQ_OK || (int)follow->result.attempt != follow->attempt.number))
			return;
		if (now >= follow->deadline)
			return;
		if (now >= until) {
			bool there;

			if (follow->answered || find_claim(follow, &there))
				return;
			/* The only wanted attempt is over; its worker may have died without closing the connection. */
			follow->answered = follow->options.attempt && !there;
			follow->heard_ms = now;
			continue;
		}
		loop_turn(follow->handle, until < follow->deadline ? until : follow->deadline, fds, count);
	}
}

/* Waits up to ms for the result. */
static void
wait_for_result(struct follow *follow, int64_t ms)
{
	int64_t until = link_now_ms() + ms;

	if (until > follow->deadline)
		until = follow->deadline;
	while (!follow->answered && loop_turn(follow->handle, until, NULL, 0))
		;
}

static int64_t
next_backoff(int64_t pause, int64_t most)
{
	return pause * 2 < most ? pause * 2 : most;
}

static void
follow_attempts(struct follow *follow)
{
	int64_t pause = LOOK_FIRST_MS, look_ms = 0;
	bool there = false;

	while (link_now_ms() < follow->deadline) {
		wait_for_result(follow, pause);
		if (!follow->answered && (!there || link_now_ms() >= look_ms)) {
			if (find_claim(follow, &there))
				pause = LOOK_FIRST_MS;
			look_ms = link_now_ms() + LOOK_MAX_MS;
		}
		if (follow->answered)
			return;
		if (!there || fetch_is_over(&follow->attempt)) {
			there = false;
			pause = next_backoff(pause, LOOK_MAX_MS);
			continue;
		}
		uint64_t before = follow->attempt.offset[0] + follow->attempt.offset[1];
		if (fetch_open(follow))
			follow_read(follow);
		fetch_close(follow);
		if (fetch_is_over(&follow->attempt) || follow->attempt.offset[0] + follow->attempt.offset[1] != before)
			pause = LOOK_FIRST_MS; /* the result or the next attempt will be there soon */
		else
			pause = next_backoff(pause, follow->attempt.address ? ASK_MAX_MS : LOOK_MAX_MS);
		if (!follow->attempt.address)
			there = false; /* look whether that worker has the claim still */
	}
}

/* The result is there: reads the rest of the output of its attempt. */
static void
read_rest(struct follow *follow)
{
	const struct rec_result *result = &follow->result;
	struct attempt *attempt = &follow->attempt;
	uint64_t sizes[2] = { result->outcome.stdout_bytes, result->outcome.stderr_bytes };

	if (!result->attempt || !result->worker) {
		fetch_forget(follow);
		return;
	}
	fetch_select_attempt(follow, result->worker, (int)result->attempt);
	/*
	 * The sizes in the result decide whether a stream is complete. A response may have ended early: the log server
	 * can find the files of an attempt before it learns that the attempt is running.
	 */
	for (int i = 0; i < 2 && !result->outcome.dropped_bytes; i++)
		if (!follow->options.streams || follow->options.streams & 1 << i)
			attempt->ended[i] = attempt->offset[i] >= sizes[i];
	if (fetch_is_over(attempt)) {
		attempt->reached = true;
		tail_make_up(follow);
		return;
	}
	if (!attempt->given && !follow->options.times && tail_is_all(&result->outcome)) {
		attempt->reached = true;
		tail_deliver(follow);
		return;
	}
	if (fetch_open(follow))
		follow_read(follow);
	fetch_close(follow);
	if (fetch_is_over(attempt)) {
		tail_make_up(follow);
		return;
	}
	attempt->reached = attempt->given && tail_deliver_rest(follow);
	if (!attempt->given)
		tail_deliver_instead(follow);
}

static void
report_result(struct follow *follow, zkq_info_fn *done)
{
	struct record record = { .kind = REC_RESULT, .result = follow->result };
	struct info_room room;
	struct zkq_info info;
	size_t len;

	info_of_result(&info, &room, &follow->id, &follow->result, follow->dead);
	info.json = record_encode(&follow->arena, &record, &len);
	done(follow->context, 0, ZKQ_OK, &info);
}

int
follow_all(struct follow *follow, zkq_info_fn *done)
{
	uint64_t call_id = begin_wait(follow);

	if (!call_id)
		return ZKQ_ENOMEM;
	follow_attempts(follow);
	if (!follow->answered) {
		pending_forget(follow->handle, call_id);
		follow->error = loop_late(follow->handle);
	}
	if (follow->answered && follow->error == ZKQ_OK)
		read_rest(follow);
	const int missed_earlier = follow->missed;
	fetch_forget(follow);
	if (!follow->source)
		follow->source = follow->missed > missed_earlier ? ZKQ_OUTPUT_PART : ZKQ_OUTPUT_WORKER;
	follow->output(follow->context, 1, NULL, 0);
	follow->output(follow->context, 2, NULL, 0);
	if (follow->answered && follow->error == ZKQ_OK && done)
		report_result(follow, done);
	return follow->error;
}
