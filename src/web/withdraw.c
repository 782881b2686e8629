/* SPDX-License-Identifier: Apache-2.0 */
/*
 * withdraw.c: lets self-service users cancel a run of their own, but only if it has not started; see start.h.
 *
 * A request to cancel also stops a run that has started in the meantime, which fires no hook and can leave a machine
 * drained. So the run is first kept from starting:
 *
 *     1. Read the run, and refuse at once if it has started.
 *     2. Delay its start. The leader does that atomically, and only for a task that has never been assigned. For a job,
 *        it assigns no further member.
 *     3. For a job, read the members, of which none may have been assigned.
 *     4. Read the run again, and cancel it if it is delayed and has not started.
 *
 * A hold would not do: the team may release it at any moment, and it would stay if these steps were interrupted. The
 * delay simply ends. It is never removed early, because a withdrawal on another server may rely on it.
 */
#include "config.h"

#include "core/util/alloc.h"
#include "io/clock.h"
#include "web/handlers.h"
#include "web/start.h"

/* A job that starts just before step 2 pauses for this long, once the members that it has begun with have ended. */
#define DELAY_MS 120000
/* The part of the delay that must remain in step 4. It covers the timeout, and a difference between the clocks. */
#define MARGIN_MS 90000
#define STEP_TIMEOUT_S 10
/*
 * A read is not atomic, so it can take a member that has just ended for a waiting one. No member is assigned any more,
 * so if one read has found none on a worker, the next one is exact.
 */
#define MEMBER_READS 2

struct withdrawal {
	int64_t size;      /* of the job; 0 for a task */
	int64_t unstarted; /* members that the present read has found */
	int member_reads;
};

static void
refuse_started(struct exchange *exchange)
{
	exchange_fail(exchange, "NotWaiting",
	    "the run has already started or ended, so it cannot be withdrawn; only the team that owns the job can "
	    "cancel it");
}

static void
refuse_unconfirmed(struct exchange *exchange)
{
	exchange_fail(exchange, "Overloaded",
	    "the run was not withdrawn, because zkq did not answer in time; try again");
}

static json_t *
select_run(const struct exchange *exchange)
{
	return json_pack("{s[s] sb si}", "ids", get_string(exchange->parameters, "run"), "literal_ids", true,
	    "timeout_seconds", STEP_TIMEOUT_S);
}

static void
on_cancelled(struct exchange *exchange, json_t *reply)
{
	const json_t *item = get_element(reply, "items", 0);

	if (exchange_pass_error(exchange, reply) || exchange_pass_error(exchange, item))
		return;
	const bool pending = get_bool(item, "pending");
	json_auto_t *body = json_pack("{ss ss sb}", "schema", "zkq.start.withdraw/1", "id",
	    get_string(exchange->parameters, "run"), "withdrawn", !pending);

	exchange_reply(exchange, pending ? 202 : 200, body);
}

static void
on_delayed_run(struct exchange *exchange, json_t *reply)
{
	const json_t *task = own_run_take(exchange, reply);

	if (!task)
		return;
	if (!own_run_is_unstarted(task)) {
		refuse_started(exchange);
	} else if (get_time(task, "delayed_until") < clock_wall_ms() + MARGIN_MS) {
		refuse_unconfirmed(exchange);
	} else {
		json_t *request = select_run(exchange);

		put_string(request, "reason", "withdrawn before it started");
		exchange_call(exchange, "task.cancel", request, on_cancelled);
	}
}

static void
count_member(struct exchange *exchange, json_t *member)
{
	struct withdrawal *withdrawal = exchange->state;

	withdrawal->unstarted += own_run_is_unstarted(member);
}

static void verify_unstarted(struct exchange *exchange);

static void
on_members(struct exchange *exchange, json_t *reply)
{
	const struct withdrawal *withdrawal = exchange->state;

	exchange->on_item = NULL;
	if (exchange_pass_error(exchange, reply))
		return;
	if (withdrawal->unstarted == withdrawal->size)
		verify_unstarted(exchange);
	else
		refuse_started(exchange);
}

/* The record of a job shows its start only after a moment, so the members themselves are read. */
static void
verify_unstarted(struct exchange *exchange)
{
	struct withdrawal *withdrawal = exchange->state;

	if (withdrawal->size == 0 || withdrawal->member_reads++ == MEMBER_READS) {
		own_run_read(exchange, on_delayed_run);
		return;
	}
	json_t *request = select_run(exchange);

	put_bool(request, "members", true);
	withdrawal->unstarted = 0;
	exchange->on_item = count_member;
	exchange_call(exchange, "task.get", request, on_members);
}

/* An item with an error means that the run has started or ended, or that the request was not stored. */
static void
on_delayed(struct exchange *exchange, json_t *reply)
{
	const json_t *item = get_element(reply, "items", 0);

	if (exchange_pass_error(exchange, reply))
		return;
	if (get_bool(item, "changed"))
		verify_unstarted(exchange);
	else if (reply_status(item) == 409)
		refuse_started(exchange);
	else
		refuse_unconfirmed(exchange);
}

static void
on_run(struct exchange *exchange, json_t *reply)
{
	struct withdrawal *withdrawal = exchange->state;
	const json_t *task = own_run_take(exchange, reply);
	const int64_t until_ms = clock_wall_ms() + DELAY_MS;

	if (!task)
		return;
	withdrawal->size = get_count(json_object_get(task, "job"), "size");
	if (!own_run_is_unstarted(task)) {
		refuse_started(exchange);
	} else if (json_object_get(task, "job") && withdrawal->size == 0) { /* its record could not be read */
		refuse_unconfirmed(exchange);
	} else if (get_time(task, "delayed_until") > until_ms) { /* the team's own delay must not be shortened */
		verify_unstarted(exchange);
	} else {
		json_t *request = select_run(exchange);

		put_time(request, "start_at", until_ms);
		exchange_call(exchange, "task.update", request, on_delayed);
	}
}

void
serve_withdraw(struct exchange *exchange)
{
	if (!start_begin_change(exchange))
		return;
	exchange->state = xcalloc(1, sizeof(struct withdrawal));
	own_run_read(exchange, on_run);
}
