/* SPDX-License-Identifier: Apache-2.0 */
/*
 * own_runs.c: shows self-service users the runs that they have started, and their output; see start.h.
 */
#include "config.h"

#include <string.h>

#include "core/util/alloc.h"
#include "io/clock.h"
#include "web/handlers.h"
#include "web/start.h"

#define RUN_FIELDS "id name state submitted started ended exit"
/* The name of a member can be that of its program, which is a part of the definition. */
#define MEMBER_FIELDS "member member_name state worker started ended exit"
#define RUNS_SHOWN 20
#define UNFINISHED_SHOWN 200 /* ten times as many as may wait */
/* Most users have fewer runs than that, so only this limit ends the search of the history. */
#define RUNS_AGE_MAX_MS (30 * INT64_C(86400000))
#define MEMBERS_SHOWN 1000
/* Bounds the cost of a list for a user who has few runs in a busy queue. The history allows 50 times as many. */
#define EXAMINED_MAX 20000
/* A longer chain of retries has an unknown state. Forged results can form a cycle. */
#define RETRIES_FOLLOWED 100

/* A response whose runs wait for the states of their retries. */
struct run_page {
	json_t *body;
	json_t *retried; /* the runs in body whose latest retry is not known yet, by the id of their next one */
	int rounds;
};

/*
 * Responds with the error of a reply or an item if it is a failure of the server, such as an unreadable history, and
 * returns whether it has done so. object may be NULL.
 */
static bool
pass_server_error(struct exchange *exchange, const json_t *object)
{
	return reply_status(object) >= 500 && exchange_pass_error(exchange, object);
}

/* ---- ownership ---- */

/*
 * Only a start through these routes has this submitter together with this person. A regular run and a hook have
 * neither, and a retry gets the plain name of its author, even if that is the same person. The filter "submitter" of
 * the methods is no substitute, because it also accepts similar names.
 */
static bool
is_own_run(const struct exchange *exchange, const json_t *task)
{
	return has_string(task, "person", exchange->user->name) &&
	    has_string(task, "submitter", exchange->user->submitter) &&
	    has_string(task, "queue", get_string(exchange->parameters, "queue")) &&
	    has_string(task, "schedule", get_string(exchange->parameters, "name")) &&
	    !json_object_get(task, "member") && !json_object_get(task, "hook_of");
}

/* Other forms of an id, such as JOB[*] or a name, could make the server read many tasks before they are refused. */
static bool
has_form_of_id(const struct exchange *exchange, const char *text)
{
	const char *queue = get_string(exchange->parameters, "queue");
	const size_t len = strlen(queue);

	if (strncmp(text, queue, len) != 0 || text[len] != '.')
		return false;
	return !text[len + strspn(text + len, "abcdefghijklmnopqrstuvwxyz0123456789.")];
}

void
own_run_read(struct exchange *exchange, exchange_step_fn *next_step)
{
	const char *id = get_string(exchange->parameters, "run");

	if (has_form_of_id(exchange, id))
		exchange_call(exchange, "task.get", json_pack("{s[s] sb}", "ids", id, "literal_ids", true), next_step);
	else
		start_refuse_unknown(exchange);
}

const json_t *
own_run_take(struct exchange *exchange, const json_t *reply)
{
	const json_t *task = get_element(reply, "items", 0);

	/* An ambiguous prefix is refused like an unknown one, or it would reveal the ids of other tasks. */
	if (pass_server_error(exchange, reply) || pass_server_error(exchange, task))
		return NULL;
	if (has_string(task, "id", get_string(exchange->parameters, "run")) && is_own_run(exchange, task))
		return task;
	start_refuse_unknown(exchange);
	return NULL;
}

bool
own_run_is_unstarted(const json_t *task)
{
	return has_any(task, "state", "waiting blocked delayed held") && !json_object_get(task, "attempt") &&
	    !json_object_get(task, "started");
}

/* ---- runs and their retries ---- */

static void
free_page(struct exchange *exchange)
{
	struct run_page *page = exchange->state;

	json_decref(page->body);
	json_decref(page->retried);
}

/* Takes ownership of body. */
static struct run_page *
create_page(struct exchange *exchange, json_t *body)
{
	struct run_page *page = exchange->state = xcalloc(1, sizeof *page);

	*page = (struct run_page){ .body = body, .retried = json_object() };
	exchange->on_free = free_page;
	return page;
}

static void
await_retry(struct run_page *page, json_t *run, const json_t *task)
{
	if (!get_string(task, "retried_as"))
		return;
	put_string(run, "retry_state", "unknown");
	json_object_set(page->retried, get_string(task, "retried_as"), run);
}

static void
describe_run(const struct exchange *exchange, json_t *run, const json_t *task)
{
	json_t *values = json_object_get(json_object_get(json_object_get(task, "task"), "lineage"), "values");

	copy_members(run, task, RUN_FIELDS);
	if (start_is_object_of_strings(values))
		json_object_set(run, "values", values);
	if (get_count(task, "files_bytes") > 0)
		put_bool(run, "has_files", true);
	if (own_run_is_unstarted(task))
		put_bool(run, "can_withdraw", true);
	if (has_string(task, "cancelled_by", exchange->user->submitter))
		put_bool(run, "withdrawn", true);
	await_retry(exchange->state, run, task);
}

static void follow_retries(struct exchange *exchange);

/* A retry can have the team's corrections in its name and output, so nothing but its state is taken. */
static void
on_retries(struct exchange *exchange, json_t *reply)
{
	struct run_page *page = exchange->state;
	json_auto_t *awaited = page->retried;

	page->retried = json_object();
	EACH_ITEM (retry, json_object_get(reply, "items")) {
		json_t *run = json_object_get(awaited, get_string_or(retry, "id", ""));

		/* A worker could label a result as retried by any other task. */
		if (!run || !has_string(retry, "schedule", get_string(exchange->parameters, "name")))
			continue;
		put_string(run, "retry_state", get_string(retry, "state"));
		await_retry(page, run, retry);
	}
	follow_retries(exchange);
}

/* Finds the state of the latest retry of each run, and then sends the page. */
static void
follow_retries(struct exchange *exchange)
{
	struct run_page *page = exchange->state;
	const char *id;
	json_t *run;

	if (json_object_size(page->retried) == 0 || page->rounds++ == RETRIES_FOLLOWED) {
		exchange_reply(exchange, 200, page->body);
		return;
	}
	json_t *request = json_pack("{s[] sb}", "ids", "literal_ids", true);

	json_object_foreach (page->retried, id, run)
		add_string(json_object_get(request, "ids"), id);
	exchange_call(exchange, "task.get", request, on_retries);
}

static bool
has_stopped_early(const json_t *list)
{
	return get_count(list, "unexamined") > 0 || json_object_get(list, "history_searched_since");
}

/* Even a full list can lack runs, because old failures stay in ZooKeeper for longer than recent successes. */
static bool
lacks_records(const json_t *list)
{
	return json_object_get(list, "history_error") || get_element(list, "history_losses", 0);
}

static void on_runs(struct exchange *exchange, json_t *reply);

/* A list begins with the oldest unfinished runs. If they fill it, this lists them all, and returns true. */
static bool
list_unfinished(struct exchange *exchange, const json_t *reply)
{
	const json_t *last = get_element(reply, "items", RUNS_SHOWN - 1);

	if (!last || json_object_get(last, "ended") || get_bool(exchange->parameters, "only_unfinished"))
		return false;
	json_t *request = json_pack("{ss si}", "scope", "live", "count", UNFINISHED_SHOWN);

	put_bool(exchange->parameters, "only_unfinished", true);
	put_string(request, "queue", get_string(exchange->parameters, "queue"));
	put_string(request, "schedule", get_string(exchange->parameters, "name"));
	put_string(request, "submitter", exchange->user->submitter);
	exchange_call(exchange, "task.list", request, on_runs);
	return true;
}

static void
on_runs(struct exchange *exchange, json_t *reply)
{
	if (exchange_pass_error(exchange, reply) || list_unfinished(exchange, reply))
		return;
	struct run_page *page = create_page(exchange, json_pack("{ss s[]}", "schema", "zkq.start.runs/1", "items"));
	json_t *runs = json_object_get(page->body, "items");

	copy_members(page->body, exchange->parameters, "since");
	EACH_ITEM (task, json_object_get(reply, "items"))
		if (is_own_run(exchange, task))
			describe_run(exchange, add_value(runs, json_object()), task);
	if (lacks_records(reply) || (json_array_size(runs) < RUNS_SHOWN && has_stopped_early(reply)))
		put_bool(page->body, "incomplete", true);
	follow_retries(exchange);
}

void
serve_own_runs(struct exchange *exchange)
{
	json_t *request = json_pack("{ss sb ss si si}", "scope", "all", "earlier_tries", true, "auto_history",
	    "optional", "count", RUNS_SHOWN, "max_examined", EXAMINED_MAX);

	put_time(exchange->parameters, "since", clock_wall_ms() - RUNS_AGE_MAX_MS);
	copy_members(request, exchange->parameters, "queue since");
	put_string(request, "schedule", get_string(exchange->parameters, "name"));
	put_string(request, "submitter", exchange->user->submitter);
	exchange_call(exchange, "task.list", request, on_runs);
}

/* ---- one run ---- */

/* Returns a request of task.list for the members with the lowest numbers. */
static json_t *
select_members(const json_t *job, json_int_t count)
{
	return json_pack("{s[s] sb sb ss sI}", "ids", get_string(job, "id"), "literal_ids", true, "members", true,
	    "scope", "all", "count", count);
}

static void
on_members(struct exchange *exchange, json_t *reply)
{
	struct run_page *page = exchange->state;

	if (exchange_pass_error(exchange, reply))
		return;
	EACH_ITEM (member, json_object_get(reply, "items")) {
		if (pass_server_error(exchange, member))
			return;
		if (json_object_get(member, "error"))
			continue;
		json_t *copy = copy_members(json_object(), member, MEMBER_FIELDS);

		if (get_count(member, "files_bytes") > 0)
			put_bool(page->body, "has_files", true);
		/* A member for one worker has not been assigned to it while it waits, or if it was skipped. */
		put_string(copy, "worker", get_string(json_object_get(member, "task"), "on"));
		add_value(json_object_get(page->body, "members"), copy);
	}
	follow_retries(exchange);
}

static void
on_run(struct exchange *exchange, json_t *reply)
{
	const json_t *task = own_run_take(exchange, reply);

	if (!task)
		return;
	const json_t *job = json_object_get(task, "job");
	struct run_page *page = create_page(exchange, json_pack("{ss}", "schema", "zkq.start.run/1"));

	describe_run(exchange, page->body, task);
	if (!job) {
		follow_retries(exchange);
		return;
	}
	copy_members(page->body, job, "size");
	put_value(page->body, "members", json_array());
	exchange_call(exchange, "task.list", select_members(task, MEMBERS_SHOWN), on_members);
}

void
serve_own_run(struct exchange *exchange)
{
	own_run_read(exchange, on_run);
}

/* ---- output ---- */

/* The parameter "id" has the task, once that is known to belong to the user. */
static void
send_output(struct exchange *exchange)
{
	replace_members(exchange->parameters, copy_members(json_object(), exchange->parameters, "id follow lines"));
	serve_output(exchange);
}

/* An item with an error matters only if the wanted member is not found, so it is kept in a parameter until then. */
static void
note_output_member(struct exchange *exchange, json_t *member)
{
	if (json_object_get(member, "error"))
		json_object_set(exchange->parameters, "failed_item", member);
	if (get_int(member, "member", -1) == get_int(exchange->parameters, "member", 0))
		copy_members(exchange->parameters, member, "id");
}

static void
on_output_members(struct exchange *exchange, json_t *reply)
{
	exchange->on_item = NULL;
	if (exchange_pass_error(exchange, reply))
		return;
	if (get_string(exchange->parameters, "id"))
		send_output(exchange);
	else if (!pass_server_error(exchange, json_object_get(exchange->parameters, "failed_item")))
		exchange_fail(exchange, "NotFound", "the run has no such member, or its result has been removed");
}

static void
on_output_run(struct exchange *exchange, json_t *reply)
{
	const json_t *task = own_run_take(exchange, reply);

	if (!task)
		return;
	const bool is_job = json_object_get(task, "job") != NULL;
	const bool has_member = json_object_get(exchange->parameters, "member") != NULL;

	if (is_job && has_member) {
		/* The id of a member does not follow from that of its job, which can be in a later segment. */
		json_t *request = select_members(task, get_count(exchange->parameters, "member") + 1);

		put_bool(request, "brief", true);
		exchange->on_item = note_output_member;
		exchange_call(exchange, "task.list", request, on_output_members);
	} else if (is_job) {
		exchange_fail(exchange, "Usage", "the run has several members; select one of them with ?member=NUMBER");
	} else if (has_member) {
		exchange_fail(exchange, "Usage", "the run has no members; omit the parameter 'member'");
	} else if (has_any(task, "state", "cancelled expired") && !json_object_get(task, "attempt")) {
		exchange_fail(exchange, "NotFound", "the run has ended before it started, so it has no output");
	} else {
		copy_members(exchange->parameters, task, "id");
		send_output(exchange);
	}
}

void
serve_own_output(struct exchange *exchange)
{
	own_run_read(exchange, on_output_run);
}
