/* SPDX-License-Identifier: Apache-2.0 */
/*
 * follow.c: delivers the output of a live task as it is written.
 */
#include "config.h"

#include "lib/methods/output/follow.h"

#include <sys/param.h>

#include "lib/handle/error.h"
#include "lib/handle/submission.h"
#include "lib/methods/output/attempt.h"
#include "lib/methods/output/claim_search.h"
#include "lib/reader/describe.h"
#include "lib/reader/history.h"

#define CONNECT_PAUSE_MS 75    /* spares other short tasks the cost of OpenSSL, if their result has all output */
#define SEARCH_PAUSE_MS 2000   /* the longest pause between checks of the claim */
#define GET_PAUSE_MS 1000      /* the longest pause between reads of the task */
#define RECONNECT_PAUSE_MS 250 /* the longest pause between requests to a worker that answers */

static int64_t
back_off(int64_t pause_ms, int64_t max_ms)
{
	return MIN(pause_ms * 2, max_ms);
}

void
output_follow_one_attempt(struct output *output)
{
	for (int64_t pause_ms = PAUSE_MIN_MS; output->error == ZKQ_OK; pause_ms = back_off(pause_ms, GET_PAUSE_MS)) {
		if (!output->task || output_last_attempt(output) == output->wanted_attempt ||
		    claim_search_is_due(output))
			output_read_task(output);
		const char *worker = get_string(output->task, "worker");

		if (output->error != ZKQ_OK || output_task_has_ended(output) ||
		    output_last_attempt(output) > output->wanted_attempt)
			return;
		if (output_last_attempt(output) == output->wanted_attempt) {
			if (!worker)
				return;
			output_select_attempt(output, worker, output->wanted_attempt);
			output->final = false;
			output->search = (struct claim_search){ 0 }; /* no claim has been searched for yet */
			if (output_download(output))
				pause_ms = PAUSE_MIN_MS;
			/* A response can end before the attempt does; see deliver_last_attempt(). */
			fetch_expect_more(&output->fetch);
		}
		output_set_error(output, call_sleep(output->call, pause_ms));
	}
}

/* If ZooKeeper has neither the task nor its result, output->task remains NULL; see read_record(). */
static void
on_result(void *context, const struct answer *answer)
{
	struct output *output = context;

	output->final = true;
	if (answer->kind == ANSWER_RESULT)
		output->task = describe_result(&output->id, &answer->result);
	else if (answer->kind == ANSWER_REFUSED)
		output_set_error(output, error_of_refusal(answer));
}

static void
on_record(void *context, const struct zk_reply *reply)
{
	struct output *output = context;

	if (reply->tag != TAG_HISTORY)
		return;
	output->task = describe_result(&output->id, &reply->record.result);
	put_bool(output->task, "from_history", true);
}

/* Searches the history for a task that the submitter has not found, because the submitter knows only ZooKeeper. */
static void
read_record(struct output *output)
{
	plan_get(&output->call->plan, 0, 0, node_result(&output->id), REC_RESULT, false);
	output_set_error(output, history_read_results(output->call, REC_RESULT, on_record, output));
	if (!output->task)
		output_set_error(output, ZKQ_ENOENT);
}

/* Returns whether the task is still live after the pause. */
static bool
pause_while_live(struct output *output, int64_t pause_ms)
{
	const int64_t until_ms = link_now_ms() + pause_ms;

	while (output->error == ZKQ_OK && !output->final && link_now_ms() < until_ms)
		output_set_error(output, call_wait(output->call, until_ms));
	return output->error == ZKQ_OK && !output->final;
}

static void
deliver_recorded_attempts(struct output *output, const struct rec_retry *retry)
{
	const uint32_t first = output->fetch.attempt ? (uint32_t)output->fetch.attempt + 1 : retry->runs;

	for (int i = 0; i < retry->attempt_count && output->error == ZKQ_OK; i++) {
		const struct rec_attempt *attempt = &retry->attempts[i];

		/* The attempt that the caller has found by its claim may have ended since. */
		if (output->claim.attempt && attempt->number >= (uint32_t)output->claim.attempt)
			break;
		if (attempt->number >= first && attempt->worker && attempt->end != ATTEMPT_LOST)
			output_read_attempt(output, attempt->worker, (int)attempt->number);
	}
}

/*
 * The attempts of a service in a crash loop are too short to be found by their claims, so this takes them from the
 * retry record. Of those that ended before the call, only the last one is delivered.
 */
static void
deliver_missed_restarts(struct output *output)
{
	const struct task_id *id = &output->id;
	const struct arena_mark mark = arena_mark(&output->call->arena);
	const struct zk_reply *znode =
	    call_get(output->call, node_of_token(NODE_RETRY, id->queue, id->seg, id->token), REC_RETRY);

	output_set_error(output, call_await(output->call));
	if (has_record(znode) && znode->record.retry.backoff)
		deliver_recorded_attempts(output, &znode->record.retry);
	arena_release(&output->call->arena, mark);
}

/* Delivers the output of one attempt after another, until the result arrives. */
static void
follow_claims(struct output *output)
{
	struct fetch *fetch = &output->fetch;
	int64_t pause_ms = PAUSE_MIN_MS;
	int64_t search_ms = 0; /* when the claim is checked again */
	int64_t connect_pause_ms = CONNECT_PAUSE_MS;

	while (pause_while_live(output, pause_ms)) {
		if (!output->claim.attempt || link_now_ms() >= search_ms) {
			claim_search_find_new(output);
			search_ms = link_now_ms() + SEARCH_PAUSE_MS;
		}

		const bool skipped = fetch->attempt && output->claim.attempt > fetch->attempt + 1;
		if (output->may_restart && (skipped || !output->claim.attempt))
			deliver_missed_restarts(output);
		if (output->error != ZKQ_OK || output->final)
			return;

		if (output->claim.attempt && output->claim.attempt != fetch->attempt) {
			output_select_attempt(output, output->claim.worker, output->claim.attempt);
			pause_ms = PAUSE_MIN_MS;
		}
		if (!output->claim.attempt || fetch_is_complete(fetch)) {
			output->claim.attempt = 0;
			pause_ms = back_off(pause_ms, SEARCH_PAUSE_MS);
			continue;
		}

		if (!pause_while_live(output, connect_pause_ms))
			return;
		connect_pause_ms = 0;
		const uint64_t before = fetch_position(fetch);
		if (output_download(output) || fetch_position(fetch) != before)
			pause_ms = PAUSE_MIN_MS;
		else
			pause_ms =
			    back_off(pause_ms, fetch->endpoint.address[0] ? RECONNECT_PAUSE_MS : SEARCH_PAUSE_MS);
		/*
		 * If the worker cannot be reached, search for the claim again: the task may have moved to another
		 * worker.
		 */
		if (!fetch->endpoint.address[0])
			output->claim.attempt = 0;
	}
}

/* Delivers the attempts that have ended while the caller was disconnected, from the one that it was reading. */
static void
resume_attempts(struct output *output)
{
	output_read_task(output);
	output->final = true;
	for (int attempt = output->resumed_attempt; output->error == ZKQ_OK && attempt <= output_last_attempt(output);
	     attempt++) {
		const char *worker = attempt == output_last_attempt(output) ? get_string(output->task, "worker") : NULL;

		/* output_select_attempt() counts an attempt whose worker has not been reached. */
		if (worker)
			output_select_attempt(output, worker, attempt);
		else if (!output_find_attempt(output, attempt) ||
		    (output_read_attempt(output, NULL, attempt) != SOURCE_WORKER && output->fetch.reached))
			output->missed++;
	}
	json_decref(output->task);
	output->task = NULL;
	output->final = false;
}

enum output_source
output_follow_all_attempts(struct output *output)
{
	struct submission waiting;

	if (output->resumed_attempt)
		resume_attempts(output);
	submission_start(output->call, &waiting,
	    (struct call){ .kind = CALL_WAIT, .ids = { .ids = &output->id, .count = 1 } }, on_result, output);
	follow_claims(output);
	submission_stop(&waiting);
	if (output->error == ZKQ_OK && !output->task)
		read_record(output);

	const enum output_source source = output_last_attempt(output) ? output_read_last_attempt(output) : SOURCE_NONE;
	put_int(output->call->reply, "missed_attempts", output->missed);
	return source;
}
