/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The routes below /v1/start, with the replies that a cluster gives only in a race, in an outage or after a forgery.
 * The test takes the place of the session and of the HTTP connection. In its JSON, single quotes stand for double ones.
 */
#include "config.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "web/access.h"
#include "web/audit.h"
#include "web/handlers.h"
#include "web/settings.h"
#include "web/start.h"

#define COUNT(array) ((int)(sizeof(array) / sizeof *(array)))

#define NOW_MS INT64_C(1800000000000) /* 2027-01-15T08:00:00Z */
#define RUN "render.0.aaaaaaaaaaaa"
#define OWN \
	"'id':'" RUN "','queue':'render','schedule':'refund','person':'anna','submitter':'anna (self-service)'," \
	"'state':'waiting'"
#define JOB "'job':{'size':2}"
#define DELAYED "'state':'delayed','delayed_until':'2027-01-15T08:02:00Z'"
#define ENDED "'state':'done','ended':'2027-01-15T07:00:00Z'"
#define SECRET "s3cr3t" /* no response may contain it */
#define FAILURE(code) "'error':{'code':'" code "','message':'" SECRET "'}"
#define ITEM(members) "'items':[{" members "}]"

struct web_settings settings;

/* The call that waits for its reply. */
static struct {
	const char *method; /* NULL = none */
	json_t *request;
	zkq_json_item_fn *on_item;
	zkq_json_reply_fn *on_reply;
	void *context;
} pending;

static int status; /* of the response; 0 = none yet */
static json_t *response;
static const struct http_stream_callbacks *connection;

/* ---- the rest of zkq-web ---- */

int64_t __wrap_clock_wall_ms(void);

int64_t
__wrap_clock_wall_ms(void)
{
	return NOW_MS;
}

struct zkq_call *
session_call(struct session *session, const char *method, json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context)
{
	(void)session;
	ck_assert_msg(!pending.method && !status, "%s follows another call or the response", method);
	json_decref(pending.request);
	pending.method = method;
	pending.request = request;
	pending.on_item = on_item;
	pending.on_reply = on_reply;
	pending.context = context;
	return context;
}

void
session_cancel(struct session *session, struct zkq_call *call)
{
	(void)session, (void)call;
	ck_abort_msg("%s has been cancelled", pending.method);
}

void __wrap_zkq_call_set_by(struct zkq_call *call, const char *by, const char *person);

void
__wrap_zkq_call_set_by(struct zkq_call *call, const char *by, const char *person)
{
	(void)call, (void)by, (void)person;
}

void
http_defer(struct http_request *request, const struct http_stream_callbacks *callbacks, void *context)
{
	(void)request, (void)context;
	connection = callbacks;
}

void
http_reply_as(struct http_request *request, int code, const char *type, const void *data, size_t len)
{
	(void)request, (void)type;
	ck_assert_msg(!status, "a second response");
	ck_assert_msg(!memmem(data, len, SECRET, strlen(SECRET)), "%.*s", (int)len, (const char *)data);
	status = code;
	json_decref(response);
	response = parse_json_bytes(data, len, 0, NULL);
}

/* Responds with the parameters that select the output. */
void
serve_output(struct exchange *exchange)
{
	exchange_reply(exchange, 200, exchange->parameters);
}

bool
users_may_start(const struct user *user, const char *queue, const char *name)
{
	(void)user, (void)queue;
	return strcmp(name, SECRET) != 0;
}

/* These have no effect here. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wunused-parameter"
/* clang-format off */
void access_describe(const struct exchange *exchange, json_t *object) {}
struct audit *audit_begin(const struct author *author, const char *method, const json_t *request) { return NULL; }
void audit_add_item(struct audit *audit, const json_t *item) {}
void audit_end(struct audit *audit, const json_t *reply) {}
void http_header(struct http_request *request, const char *name, const char *value) {}
const char *http_method(const struct http_request *request) { return "POST"; }
const char *http_path(const struct http_request *request) { return "/v1/start"; }
const char *http_peer(const struct http_request *request) { return "127.0.0.1"; }
const char *http_request_header(const struct http_request *request, const char *name) { return NULL; }
bool http_stream(struct http_request *request, int code, const char *type,
    const struct http_stream_callbacks *callbacks, void *context) { return false; }
void http_stream_abort(struct http_request *request) {}
size_t http_stream_backlog(const struct http_request *request) { return 0; }
void http_stream_break(struct http_request *request) {}
void http_stream_end(struct http_request *request) {}
void http_stream_send(struct http_request *request, const void *data, size_t len) {}
void session_add_keys(struct session *session, const char *keys) {}
const json_t *session_key(const struct session *session) { return NULL; }
void session_pause(struct session *session, struct zkq_call *call, bool paused) {}
void session_release(struct session *session, int64_t unused_ms) {}
bool users_confirm(const struct user *user) { return true; }
void users_read_keys(struct user *user, char secrets[CREDENTIAL_SIZE]) {}
/* clang-format on */
#pragma GCC diagnostic pop

/* ---- requests and replies ---- */

/* Returns a new string with an object that has these members. */
static char *
format_object(const char *members)
{
	char *text = xasprintf("{%s}", members);

	for (char *quote = text; (quote = strchr(quote, '\''));)
		*quote = '"';
	return text;
}

/* Returns a new object. Of two members with the same name, the later one counts. */
static json_t *
parse_members(const char *members)
{
	char *text = format_object(members);
	json_t *object = parse_json(text, 0, NULL);

	ck_assert_msg(object, "invalid JSON: %s", text);
	free(text);
	return object;
}

/* Returns a request of anna about her run of render/refund, unless the parameters name something else. */
static struct exchange *
create_request(const char *parameters)
{
	static char http;
	struct exchange *exchange = exchange_new((struct http_request *)&http);
	const struct user anna = { .name = "anna", .submitter = "anna (self-service)", .self_service = true };

	exchange->user = xmemdup(&anna, sizeof anna);
	json_object_update_new(exchange->parameters, parse_members("'queue':'render','name':'refund','run':'" RUN "'"));
	json_object_update_new(exchange->parameters, parse_members(parameters));
	status = 0;
	return exchange;
}

static void
request_start(const char *members)
{
	struct exchange *exchange = create_request("");

	exchange->body = format_object(members);
	exchange->body_len = strlen(exchange->body);
	serve_start(exchange);
}

/* Gives the pending call its reply, and takes ownership of that. */
static void
answer_json(const char *method, json_t *reply)
{
	ck_assert_msg(pending.method, "expected %s, but the response has the status %d", method, status);
	ck_assert_str_eq(pending.method, method);
	if (pending.on_item) {
		EACH_ITEM (item, json_object_get(reply, "items"))
			pending.on_item(pending.context, item);
		json_object_del(reply, "items");
	}
	pending.method = NULL;
	pending.on_reply(pending.context, json_object_get(reply, "error") ? ZKQ_EINVAL : ZKQ_OK, reply);
	json_decref(reply);
}

static void
answer(const char *method, const char *members)
{
	answer_json(method, parse_members(members));
}

/* Checks the members of an object, of which those that are given as null must be absent. */
static void
expect_members(const json_t *object, const char *members)
{
	json_auto_t *expected = parse_members(members);
	const char *name;
	json_t *value;

	json_object_foreach (expected, name, value) {
		const json_t *actual = json_object_get(object, name);

		if (json_is_null(value) ? actual != NULL : !json_equal(actual, value))
			ck_abort_msg("expected %s in %s", members, format_json(object));
	}
}

/* Also checks that nothing is called after the last reply. code is NULL for a success. */
static void
expect_status(int expected, const char *code)
{
	ck_assert_msg(!pending.method, "expected the status %d, but %s was called", expected, pending.method);
	ck_assert_int_eq(status, expected);
	ck_assert_pstr_eq(get_string(json_object_get(response, "error"), "code"), code);
}

/* A reply, and the refusal to which it must lead. */
struct refusal {
	const char *reply;
	int status;
	const char *code;
};

static void
expect_refusal(const char *method, const struct refusal *refusal)
{
	answer(method, refusal->reply);
	expect_status(refusal->status, refusal->code);
}

/* ---- ownership ---- */

static const char *const foreign_tasks[] = {
	ITEM(OWN ",'person':'bob'"),
	ITEM(OWN ",'submitter':'anna'"),
	ITEM(OWN ",'queue':'sales'"),
	ITEM(OWN ",'schedule':'restart'"),
	ITEM(OWN ",'member':1"),
	ITEM(OWN ",'hook_of':'render.0.bbbbbbbbbbbb'"),
};

static void (*const run_routes[])(struct exchange *) = { serve_own_run, serve_own_output, serve_withdraw };

START_TEST(foreign_task_is_unknown)
{
	for (int i = 0; i < COUNT(run_routes); i++) {
		run_routes[i](create_request(""));
		answer("task.get", foreign_tasks[_i]);
		expect_status(404, "NotFound");
	}
	serve_own_runs(create_request(""));
	answer("task.list", foreign_tasks[_i]);
	expect_members(response, "'items':[]");
}
END_TEST

static const struct refusal failed_lookups[] = {
	{ ITEM(OWN ",'id':'" RUN "x1'"), 404, "NotFound" }, /* the id was a prefix */
	{ ITEM(FAILURE("Ambiguous")), 404, "NotFound" },
	{ FAILURE("NotAllowed"), 404, "NotFound" },
	/* A failure of the server does not mean that the run is missing. */
	{ FAILURE("Internal"), 500, "Internal" },
	{ FAILURE("Unreachable"), 503, "Unreachable" },
	{ ITEM(FAILURE("Damaged")), 502, "Damaged" },
};

START_TEST(failed_lookup)
{
	for (int i = 0; i < COUNT(run_routes); i++) {
		run_routes[i](create_request(""));
		expect_refusal("task.get", &failed_lookups[_i]);
	}
}
END_TEST

static const char *const invalid_ids[] = { "'run':'render2.0.aaaaaaaaaaaa'", "'run':'backup.0.aaaaaaaaaaaa'",
	"'run':'render'", "'run':'" RUN "[*]'" };

START_TEST(invalid_id_reads_nothing)
{
	serve_own_run(create_request(invalid_ids[_i]));
	expect_status(404, "NotFound");
}
END_TEST

/* ---- withdrawal; the steps are those of withdraw.c ---- */

#define WAITING_MEMBERS "'items':[{'state':'waiting'},{'state':'blocked'}]"

static void
withdraw_until_step_3(const char *run)
{
	serve_withdraw(create_request(""));
	answer("task.get", run);
	expect_members(pending.request, "'ids':['" RUN "'],'literal_ids':true,'start_at':'2027-01-15T08:02:00.000Z'");
	answer("task.update", ITEM("'changed':true"));
}

static const struct refusal step_1_refusals[] = {
	{ ITEM(OWN ",'state':'running'"), 409, "NotWaiting" },
	{ ITEM(OWN ",'attempt':1"), 409, "NotWaiting" },
	{ ITEM(OWN "," JOB ",'started':'2027-01-15T07:00:00Z'"), 409, "NotWaiting" },
	{ ITEM(OWN ",'job':{}"), 503, "Overloaded" },
};

START_TEST(refusal_in_step_1)
{
	serve_withdraw(create_request(""));
	expect_refusal("task.get", &step_1_refusals[_i]);
}
END_TEST

static const struct refusal step_2_refusals[] = {
	{ ITEM(FAILURE("NotWaiting")), 409, "NotWaiting" },
	{ ITEM(FAILURE("NoAnswer")), 503, "Overloaded" },
	{ ITEM("'pending':true"), 503, "Overloaded" },
	{ FAILURE("ReadOnly"), 403, "ReadOnly" },
};

START_TEST(refusal_in_step_2)
{
	serve_withdraw(create_request(""));
	answer("task.get", ITEM(OWN));
	expect_refusal("task.update", &step_2_refusals[_i]);
}
END_TEST

static const struct refusal step_3_refusals[] = {
	{ "'items':[{'state':'waiting'},{'state':'running'}]", 409, "NotWaiting" },
	{ "'items':[{'state':'delayed','attempt':1},{'state':'waiting'}]", 409, "NotWaiting" },
	{ ITEM("'state':'waiting'"), 409, "NotWaiting" },
	{ WAITING_MEMBERS "," FAILURE("Unreachable"), 503, "Unreachable" },
};

/* The first read can miss a member that has just ended. */
START_TEST(refusal_in_step_3)
{
	for (int clean_reads = 0; clean_reads < 2; clean_reads++) {
		withdraw_until_step_3(ITEM(OWN "," JOB));
		if (clean_reads)
			answer("task.get", WAITING_MEMBERS);
		expect_members(pending.request, "'ids':['" RUN "'],'members':true");
		expect_refusal("task.get", &step_3_refusals[_i]);
	}
}
END_TEST

static const struct refusal step_4_refusals[] = {
	{ ITEM(OWN "," DELAYED ",'state':'running'"), 409, "NotWaiting" },
	{ ITEM(OWN "," DELAYED ",'attempt':1"), 409, "NotWaiting" },
	{ ITEM(OWN "," DELAYED ",'started':'2027-01-15T08:00:00Z'"), 409, "NotWaiting" },
	/* The run could start before the leader gets the request to cancel it. */
	{ ITEM(OWN), 503, "Overloaded" },
	{ ITEM(OWN ",'state':'delayed','delayed_until':'2027-01-15T08:01:29.999Z'"), 503, "Overloaded" },
	{ ITEM(OWN "," DELAYED ",'person':'bob'"), 404, "NotFound" },
	{ FAILURE("Unreachable"), 503, "Unreachable" },
};

START_TEST(refusal_in_step_4)
{
	withdraw_until_step_3(ITEM(OWN));
	expect_refusal("task.get", &step_4_refusals[_i]);

	withdraw_until_step_3(ITEM(OWN "," JOB));
	answer("task.get", WAITING_MEMBERS);
	answer("task.get", WAITING_MEMBERS);
	expect_refusal("task.get", &step_4_refusals[_i]);
}
END_TEST

static const struct {
	struct refusal outcome;
	const char *members;
} cancellations[] = {
	{ { ITEM("'changed':true"), 200, NULL }, "'id':'" RUN "','withdrawn':true" },
	{ { ITEM("'pending':true"), 202, NULL }, "'id':'" RUN "','withdrawn':false" },
	{ { ITEM(FAILURE("NoAnswer")), 504, "NoAnswer" }, "'withdrawn':null" },
	{ { FAILURE("Unreachable"), 503, "Unreachable" }, "'withdrawn':null" },
};

START_TEST(only_a_confirmed_cancellation_is_a_withdrawal)
{
	withdraw_until_step_3(ITEM(OWN));
	answer("task.get", ITEM(OWN ",'state':'delayed','delayed_until':'2027-01-15T08:01:30Z'"));
	expect_members(pending.request, "'ids':['" RUN "'],'literal_ids':true,'reason':'withdrawn before it started'");
	expect_refusal("task.cancel", &cancellations[_i].outcome);
	expect_members(response, cancellations[_i].members);
}
END_TEST

START_TEST(later_start_time_stays)
{
	serve_withdraw(create_request(""));
	answer("task.get", ITEM(OWN ",'state':'delayed','delayed_until':'2027-01-15T08:02:00.001Z'"));
	answer("task.get", ITEM(OWN "," DELAYED));
	answer("task.cancel", ITEM("'changed':true"));
	expect_status(200, NULL);
}
END_TEST

START_TEST(withdrawal_outlasts_its_client)
{
	serve_withdraw(create_request(""));
	connection->gone(pending.context);
	answer("task.get", ITEM(OWN "," JOB));
	answer("task.update", ITEM("'changed':true"));
	answer("task.get", WAITING_MEMBERS);
	answer("task.get", WAITING_MEMBERS);
	answer("task.get", ITEM(OWN "," JOB "," DELAYED));
	answer("task.cancel", _i ? FAILURE("Unreachable") : ITEM("'changed':true"));
	ck_assert_int_eq(status, 0);

	request_start(""); /* the change has ended */
	answer("schedule.run", "'id':'" RUN "'");
	expect_status(201, NULL);
}
END_TEST

START_TEST(one_change_at_a_time)
{
	request_start("");
	connection->gone(pending.context); /* hanging up does not end the change */
	serve_withdraw(create_request(""));
	ck_assert_int_eq(status, 429);
	request_start("");
	ck_assert_int_eq(status, 429);
	answer("schedule.run", "'id':'" RUN "'");

	serve_withdraw(create_request(""));
	request_start("");
	ck_assert_int_eq(status, 429);
	status = 0;
	expect_refusal("task.get", &step_1_refusals[0]);
	serve_start(create_request("")); /* the body is optional */
	answer("schedule.run", "'id':'" RUN "'");
	expect_status(201, NULL);
}
END_TEST

/* ---- runs ---- */

static const struct {
	const char *list;
	int count;
	const char *members;
} lists[] = {
	{ "'unexamined':0", 19, "'incomplete':null" },
	{ "'unexamined':1", 19, "'incomplete':true" },
	{ "'history_searched_since':'2027-01-01T00:00:00Z'", 19, "'incomplete':true" },
	{ "'unexamined':1", 20, "'incomplete':null" },
	{ "'history_error':{'message':'" SECRET "'}", 20, "'incomplete':true" },
	{ "'history_losses':[{}]", 20, "'incomplete':true" },
};

START_TEST(list_that_may_lack_runs_is_incomplete)
{
	json_t *list = parse_members(lists[_i].list);

	for (int i = 0; i < lists[_i].count; i++)
		add_value(ensure_array(list, "items"), parse_members(OWN "," ENDED));
	serve_own_runs(create_request(""));
	expect_members(pending.request, "'queue':'render','schedule':'refund','submitter':'anna (self-service)'");
	expect_members(pending.request, "'since':'2026-12-16T08:00:00.000Z'");
	answer_json("task.list", list);
	expect_members(response, "'since':'2026-12-16T08:00:00.000Z'");
	expect_members(response, lists[_i].members);
	ck_assert_int_eq(json_array_size(json_object_get(response, "items")), lists[_i].count);
}
END_TEST

START_TEST(unfinished_runs_are_all_listed)
{
	json_t *list = json_object();

	for (int i = 0; i < 20; i++)
		add_value(ensure_array(list, "items"), parse_members(OWN));
	serve_own_runs(create_request(""));
	answer_json("task.list", json_deep_copy(list));
	expect_members(pending.request, "'queue':'render','schedule':'refund','submitter':'anna (self-service)'");
	expect_members(pending.request, "'scope':'live','count':200");
	add_value(ensure_array(list, "items"), parse_members(OWN));
	answer_json("task.list", list);
	expect_status(200, NULL);
	ck_assert_int_eq(json_array_size(json_object_get(response, "items")), 21);
}
END_TEST

static const struct {
	const char *run, *members;
} descriptions[] = {
	{ ITEM(OWN ",'task':'" SECRET "'"), "'can_withdraw':true,'withdrawn':null,'retry_state':null,'members':null" },
	{ ITEM(OWN ",'state':'running'"), "'state':'running','can_withdraw':null" },
	{ ITEM(OWN ",'state':'cancelled','cancelled_by':'" SECRET "'"), "'withdrawn':null" },
	{ ITEM(OWN ",'state':'cancelled','cancelled_by':'anna (self-service)'"), "'withdrawn':true" },
};

START_TEST(description_of_a_run)
{
	serve_own_run(create_request(""));
	answer("task.get", descriptions[_i].run);
	expect_status(200, NULL);
	expect_members(response, descriptions[_i].members);
}
END_TEST

#define RETRY "'id':'render.0.bbbbbbbbbbbb','schedule':'refund','name':'" SECRET "','state':'done'"
#define RETRIED "'state':'failed','retried_as':'render.0.bbbbbbbbbbbb'"

static const struct {
	const char *retry, *members;
} retries[] = {
	{ ITEM(RETRY), "'retry_state':'done'" },
	{ ITEM(RETRY ",'schedule':'private'"), "'retry_state':'unknown'" },
	/* The label has named a prefix. */
	{ ITEM(RETRY ",'id':'render.0.bbbbbbbbbbbbx1','retried_as':'" RUN "'"), "'retry_state':'unknown'" },
	{ ITEM(FAILURE("NotFound")), "'retry_state':'unknown'" },
	{ FAILURE("Unreachable"), "'retry_state':'unknown'" },
};

START_TEST(only_a_retry_of_the_same_job_is_shown)
{
	serve_own_run(create_request(""));
	answer("task.get", ITEM(OWN "," RETRIED));
	expect_members(pending.request, "'ids':['render.0.bbbbbbbbbbbb'],'literal_ids':true");
	answer("task.get", retries[_i].retry);
	expect_status(200, NULL);
	expect_members(response, retries[_i].members);
}
END_TEST

START_TEST(cycle_of_retries_ends)
{
	serve_own_run(create_request(""));
	answer("task.get", ITEM(OWN "," RETRIED));
	for (int i = 0; i < 1000 && pending.method; i++)
		answer("task.get", ITEM(RETRY "," RETRIED));
	expect_status(200, NULL);
	expect_members(response, "'retry_state':'unknown'");
}
END_TEST

START_TEST(removed_member_is_left_out)
{
	serve_own_run(create_request(""));
	answer("task.get", ITEM(OWN "," JOB));
	answer("task.list",
	    "'items':[{" FAILURE("NotFound") "},{'member':2,'name':'" SECRET
					     "','state':'waiting','task':{'on':'w2'}}]");
	expect_members(response, "'size':2,'members':[{'member':2,'state':'waiting','worker':'w2'}]");
}
END_TEST

#define MEMBERS "{'member':1,'id':'" RUN "_1'},{'member':2,'id':'" RUN "_2'}"

static const struct {
	const char *parameters;
	struct refusal outcome;
	const char *selection;
} outputs[] = {
	{ "'member':1,'lines':5", { "'items':[" MEMBERS "]", 200, NULL }, "'id':'" RUN "_1','lines':5,'member':null" },
	{ "'member':2", { "'items':[{" FAILURE("StoreDown") "}," MEMBERS "]", 200, NULL }, "'id':'" RUN "_2'" },
	{ "'member':3", { "'items':[{" FAILURE("StoreDown") "}," MEMBERS "]", 503, "StoreDown" }, "" },
	{ "'member':0", { "'items':[{" FAILURE("NotFound") "}," MEMBERS "]", 404, "NotFound" }, "" },
	{ "'member':1", { FAILURE("Unreachable"), 503, "Unreachable" }, "" },
};

START_TEST(output_of_a_member)
{
	serve_own_output(create_request(outputs[_i].parameters));
	answer("task.get", ITEM(OWN "," JOB));
	expect_refusal("task.list", &outputs[_i].outcome);
	expect_members(response, outputs[_i].selection);
}
END_TEST

START_TEST(only_a_job_has_members)
{
	serve_own_output(create_request("'member':1"));
	expect_refusal("task.get", &(struct refusal){ ITEM(OWN), 400, "Usage" });
	serve_own_output(create_request(""));
	expect_refusal("task.get", &(struct refusal){ ITEM(OWN "," JOB), 400, "Usage" });
}
END_TEST

/* ---- stored jobs ---- */

#define STORED "'queue':'render','name':'refund','times':'@never','task':'" SECRET "'"

static const char *const hidden_jobs[] = { ITEM(STORED ",'removed':true"), ITEM(STORED ",'times':'@daily'"),
	ITEM(STORED ",'name':'" SECRET "'"), "'items':[]" };

START_TEST(job_that_cannot_be_started_is_unknown)
{
	serve_stored_job(create_request(""));
	answer("schedule.list", hidden_jobs[_i]);
	expect_status(404, "NotFound");
	serve_stored_jobs(create_request(""));
	answer("schedule.list", hidden_jobs[_i]);
	expect_members(response, "'items':[]");
}
END_TEST

static const char *const invalid_bodies[] = { "'workers':[]", "'workers':['w1',2]", "'workers':'w1'", "'env':[]",
	"'env':{'A':'1','B':2}", "'all_workers':1", "'dry_run':'true'", "'restricted':false", "'env':{},'env':{}" };

START_TEST(invalid_body_starts_nothing)
{
	request_start(invalid_bodies[_i]);
	expect_status(400, "Usage");
}
END_TEST

START_TEST(outage_is_no_empty_answer)
{
	static const struct refusal outage = { FAILURE("Unreachable"), 503, "Unreachable" };

	serve_stored_jobs(create_request(""));
	expect_refusal("schedule.list", &outage);
	serve_stored_job(create_request(""));
	expect_refusal("schedule.list", &outage);
	serve_stored_job(create_request(""));
	answer("schedule.list", ITEM(STORED ",'all_workers':true"));
	expect_refusal("schedule.workers", &outage);
	serve_own_runs(create_request(""));
	expect_refusal("task.list", &outage);
	serve_own_run(create_request(""));
	answer("task.get", ITEM(OWN "," JOB));
	expect_refusal("task.list", &outage);
}
END_TEST

static const struct {
	struct refusal refusal;
	const char *advice;
} errors[] = {
	{ { FAILURE("OutcomeUnknown"), 504, "OutcomeUnknown" }, "may or may not have taken effect" },
	{ { FAILURE("ReadOnly"), 403, "ReadOnly" }, "allow-actions" },
	{ { FAILURE("WorkerUnreachable"), 502, "WorkerUnreachable" }, "the output is not available" },
	{ { FAILURE("NoQueue"), 404, "NotFound" }, SELF_SERVICE_NOT_FOUND },
	{ { FAILURE("QueueFull"), 429, "QueueFull" }, "the log of zkq-web" },
	{ { "'error':{'code':'Paused','message':'is paused','hint':'" SECRET "'}", 409, "Paused" }, "is paused" },
};

START_TEST(concealed_error_has_advice)
{
	request_start("");
	expect_members(pending.request, "'queue':'render','name':'refund','restricted':true");
	expect_refusal("schedule.run", &errors[_i].refusal);
	ck_assert_ptr_nonnull(strstr(get_string(json_object_get(response, "error"), "message"), errors[_i].advice));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("self_service");
	TCase *tcase = tcase_create("routes");

	tcase_add_loop_test(tcase, foreign_task_is_unknown, 0, COUNT(foreign_tasks));
	tcase_add_loop_test(tcase, failed_lookup, 0, COUNT(failed_lookups));
	tcase_add_loop_test(tcase, invalid_id_reads_nothing, 0, COUNT(invalid_ids));
	tcase_add_loop_test(tcase, refusal_in_step_1, 0, COUNT(step_1_refusals));
	tcase_add_loop_test(tcase, refusal_in_step_2, 0, COUNT(step_2_refusals));
	tcase_add_loop_test(tcase, refusal_in_step_3, 0, COUNT(step_3_refusals));
	tcase_add_loop_test(tcase, refusal_in_step_4, 0, COUNT(step_4_refusals));
	tcase_add_loop_test(tcase, only_a_confirmed_cancellation_is_a_withdrawal, 0, COUNT(cancellations));
	tcase_add_test(tcase, later_start_time_stays);
	tcase_add_loop_test(tcase, withdrawal_outlasts_its_client, 0, 2);
	tcase_add_test(tcase, one_change_at_a_time);
	tcase_add_loop_test(tcase, list_that_may_lack_runs_is_incomplete, 0, COUNT(lists));
	tcase_add_test(tcase, unfinished_runs_are_all_listed);
	tcase_add_loop_test(tcase, description_of_a_run, 0, COUNT(descriptions));
	tcase_add_loop_test(tcase, only_a_retry_of_the_same_job_is_shown, 0, COUNT(retries));
	tcase_add_test(tcase, cycle_of_retries_ends);
	tcase_add_test(tcase, removed_member_is_left_out);
	tcase_add_loop_test(tcase, output_of_a_member, 0, COUNT(outputs));
	tcase_add_test(tcase, only_a_job_has_members);
	tcase_add_loop_test(tcase, job_that_cannot_be_started_is_unknown, 0, COUNT(hidden_jobs));
	tcase_add_loop_test(tcase, invalid_body_starts_nothing, 0, COUNT(invalid_bodies));
	tcase_add_test(tcase, outage_is_no_empty_answer);
	tcase_add_loop_test(tcase, concealed_error_has_advice, 0, COUNT(errors));
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);

	srunner_run_all(runner, CK_ENV);
	const int failed = srunner_ntests_failed(runner);

	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
