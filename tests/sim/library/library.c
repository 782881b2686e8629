/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the actions of programs and the faults of their requests, and keeps track of their calls. */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/array.h"
#include "parts.h"

/* A call has many more reads than writes, and would rarely get to a write if both failed equally often. */
#define READS_PER_WRITE 40
#define ROTATION_PERCENT 25 /* of the runs */
#define IMPORT_PERCENT 25
#define ADMINISTRATION_GAP_MAX_US (4 * SECOND_US)
#define TRACE_JSON_MAX 1500 /* bytes of a request or reply in the trace */

json_t *
make_json(const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = xvasprintf(format, list);
	va_end(list);
	for (char *quote = text; (quote = strchr(quote, '\''));)
		*quote = '"';
	json_t *value = need(json_loads(text, 0, NULL));
	free(text);
	return value;
}

json_t *
parse_blob(const struct blob *blob)
{
	return blob ? json_loadb(blob->data, blob->len, 0, NULL) : NULL;
}

bool
has_error(const json_t *item, int error)
{
	return has_string(json_object_get(item, "error"), "code", zkq_error_code(error));
}

void
fact_set(struct fact *fact, bool value, int64_t zxid)
{
	if (fact->value != value)
		*fact = (struct fact){ value, zxid };
}

bool
fact_was(const struct fact *fact, bool value, const struct operation *operation)
{
	return fact->value == value || fact->changed_zxid > operation->start_zxid;
}

/* ---- operations ---- */

static void
trace_json(const struct operation *operation, const char *verb, const json_t *value)
{
	struct cluster *cluster = operation->library->cluster;

	if (!cluster->conf.verbose)
		return;
	char *text = need(json_dumps(value, JSON_COMPACT));
	cluster_say(cluster, "%s: L%d %s %s %.*s", operation->program->actor->name, operation->number,
	    operation->method, verb, TRACE_JSON_MAX, text);
	free(text);
}

static void
on_reply(void *context, int error, json_t *reply)
{
	struct operation *operation = context;

	operation->call = NULL;
	if (!operation->program->actor->up)
		return;
	trace_json(operation, "returns", reply);
	/* Without this check, a renamed parameter would disable an action unnoticed. */
	if (error == ZKQ_EREQUEST && strcmp(operation->method, "schedule.set") != 0)
		VIOLATION(operation->library, "the request of L%d is invalid: %s", operation->number,
		    get_string(json_object_get(reply, "error"), "message"));
	if (operation->check)
		operation->check(operation, error, reply);
}

struct operation *
operation_start(struct library *library, struct program *program, struct rng *rng, const char *method, json_t *request,
    check_fn *check)
{
	static const int timeouts_s[] = { 1, 10, 10, 60 };
	struct operation *operation = xmalloc(sizeof *operation);

	put_int(request, "timeout_seconds", timeouts_s[pick(rng, 0, 3)]);
	*operation = (struct operation){ .library = library,
		.program = program,
		.number = library->operation_count,
		.method = method,
		.request = request,
		.check = check,
		.start_zxid = ensemble_zxid(library->cluster->ensemble),
		.common_zxid = ensemble_common_zxid(library->cluster->ensemble),
		.written = json_object(),
		.denied = json_object() };
	*(struct operation **)array_add(&library->operations, &library->operation_count, &library->operation_room,
	    sizeof operation) = operation;
	trace_json(operation, "starts", request);
	operation->call = program_call(program, method, json_deep_copy(request), on_reply, operation);
	return operation;
}

struct operation *
operation_of_label(const struct library *library, const char *text)
{
	int number;

	if (!text || sscanf(text, "L%d", &number) != 1 || number >= library->operation_count)
		return NULL;
	return library->operations[number];
}

static void
compare_effect(const struct operation *operation, const char *effect)
{
	if (json_object_get(operation->written, effect) && json_object_get(operation->denied, effect))
		VIOLATION(operation->library, "L%d (%s) reports that it wrote nothing for %s, but the tree has %s",
		    operation->number, operation->method, effect, get_string(operation->written, effect));
}

void
operation_wrote(struct operation *operation, const char *effect, const char *value)
{
	put_string(operation->written, effect, value);
	compare_effect(operation, effect);
}

void
operation_denies(struct operation *operation, const char *effect)
{
	put_bool(operation->denied, effect, true);
	compare_effect(operation, effect);
}

/* ---- actions and faults ---- */

static void
act_interrupt(struct library *library, struct program *program, struct rng *rng)
{
	for (int i = 0; i < library->operation_count; i++) {
		const struct operation *operation = library->operations[i];

		if (operation->call && program_is_running(operation->program) && odds(rng, 30)) {
			cluster_say(library->cluster, "L%d is cancelled", i);
			program_cancel(operation->program, operation->call);
		}
	}
}

static void
act_reopen(struct library *library, struct program *program, struct rng *rng)
{
	program_reopen(program);
}

static const struct {
	action_fn *act;
	int weight;
	int percent; /* of the runs that have this action */
} actions[] = {
	{ act_submit_tasks, 6, 100 },
	{ act_submit_job, 8, 75 },
	{ act_submit_again, 4, 50 },
	{ act_retry, 16, 60 },
	{ act_request, 20, 50 },
	{ act_get, 6, 50 },
	{ act_list, 3, 50 },
	{ act_view, 2, 30 },
	{ act_schedule, 16, 35 },
	{ act_run, 24, 35 },
	{ act_interrupt, 3, 40 },
	{ act_reopen, 2, 40 },
};

#define ACTIONS (sizeof actions / sizeof *actions)

void
library_act(struct library *library, struct rng *rng)
{
	struct program *program = &library->users[pick(rng, 0, USERS - 1)];
	action_fn *chosen = NULL;
	int total = 0;

	for (size_t i = 0; i < ACTIONS; i++) {
		if (!(library->actions & 1u << i))
			continue;
		total += actions[i].weight;
		if (pick(rng, 1, total) <= actions[i].weight)
			chosen = actions[i].act;
	}
	if (chosen && program_is_running(program))
		chosen(library, program, rng);
}

/* These faults are numbered together with the strikes, so that a failing run can be shrunk. */
static enum mishap_kind
choose_mishap(void *context, const struct raw_request *request)
{
	static const enum mishap_kind kinds[] = { MISHAP_CUT_BEFORE, MISHAP_CUT_AFTER, MISHAP_CUT_AFTER,
		MISHAP_EXPIRED_BEFORE, MISHAP_EXPIRED_AFTER };
	const struct library *library = context;
	struct chaos *chaos = library->chaos;
	const uint32_t ppm = library->mishap_ppm / (request->kind == REQ_MULTI ? 1 : READS_PER_WRITE);

	if (library->cluster->healed || rng_below(&chaos->strike_rng, 1000000) >= ppm)
		return MISHAP_NONE;
	const enum mishap_kind kind = kinds[rng_below(&chaos->strike_rng, sizeof kinds / sizeof *kinds)];
	if (!choice_has(&chaos->conf->narrow.strikes, chaos->strikes++))
		return MISHAP_NONE;
	cluster_fault(library->cluster, "%s will get no reply for %s", current_program->actor->name,
	    request->kind == REQ_MULTI ? request->ops[request->op_count - 1].path : request->path);
	return kind;
}

/* ---- the run ---- */

static void
on_txn(void *context, const struct txn *txn)
{
	struct library *library = context;
	struct node node;

	if (library->rotation)
		keys_on_txn(library, txn);
	for (const struct change *change = txn->changes; change < txn->changes + txn->change_count; change++) {
		if (strncmp(change->path, SIM_ROOT, strlen(SIM_ROOT)) != 0)
			import_on_change(library, txn, change);
		if (!path_parse(SIM_ROOT, change->path, &node))
			continue;
		if (node.kind == NODE_SCHEDULE || node.kind == NODE_SCHEDULE_PAUSE)
			schedules_on_change(library, txn, change, &node);
		else if (node.kind == NODE_REQUEST && change->kind == CHANGE_CREATE)
			requests_on_created(library, change, &node);
		else if (node.kind == NODE_JOB)
			retry_on_job_znode(library, txn, change);
		else
			tasks_on_change(library, txn, change, &node);
	}
	for (const struct change *change = txn->changes; change < txn->changes + txn->change_count; change++)
		if (strstr(change->path, "/cursors/") && path_parse(SIM_ROOT, change->path, &node) &&
		    node.kind == NODE_CURSOR)
			runs_on_cursor(library, txn, change, &node);
}

/* Unlike the actions of users, these procedures continue after the faults have ended, until they are complete. */
static void
on_administration_due(void *context, void *object, uint64_t number)
{
	struct library *library = context;
	struct agenda *agenda = &library->cluster->agenda;
	struct rng rng = rng_of(library->chaos->conf->seed, 'a', number);

	agenda_at(agenda, agenda->now_us + pick(&rng, 0, ADMINISTRATION_GAP_MAX_US), on_administration_due, library,
	    NULL, number + 1);
	if (library->rotation)
		keys_proceed(library, &rng);
	if (library->copy)
		import_proceed(library, &rng);
}

void
library_add_program(struct library *library, struct program *program, const char *root, const char *key_file)
{
	*program =
	    (struct program){ .root = root, .key_file = key_file, .choose_mishap = choose_mishap, .context = library };
	program_add(library->cluster, program, ++library->program_count);
}

struct library *
library_new(struct chaos *chaos)
{
	struct library *library = xcalloc(1, sizeof *library);
	struct rng rng = rng_of(chaos->conf->seed, 'l', 0);
	struct ensemble_conf *conf = ensemble_conf(chaos->cluster->ensemble);

	library->chaos = chaos;
	library->cluster = chaos->cluster;
	library->cluster->on_txn = on_txn;
	library->cluster->txn_context = library;
	library->mishap_ppm = odds(&rng, 20) ? 0 : (uint32_t)pick(&rng, 10000, 150000);
	for (size_t i = 0; i < ACTIONS; i++)
		if (odds(&rng, actions[i].percent))
			library->actions |= 1u << i;
	library->overlap = (enum overlap)pick(&rng, 0, OVERLAPS - 1);
	conf->choose_acl = keys_choose_acl;
	conf->acl_context = library;
	if (odds(&rng, ROTATION_PERCENT))
		library->rotation = keys_new(library, &rng);
	for (int i = 0; !library->rotation && i < USERS; i++)
		library_add_program(library, &library->users[i], SIM_ROOT, "");
	if (odds(&rng, IMPORT_PERCENT))
		library->copy = import_new(library, &rng);
	agenda_at(&library->cluster->agenda, pick(&rng, 2, 10) * SECOND_US, on_administration_due, library, NULL, 0);
	return library;
}

bool
library_is_idle(const struct library *library, FILE *stream)
{
	bool idle = (!library->rotation || keys_are_replaced(library->rotation)) &&
	    (!library->copy || import_is_checked(library->copy));

	if (!idle && stream)
		fprintf(stream, "  left: the replacement of keys, or the import\n");
	for (int i = 0; i < library->operation_count; i++) {
		if (!library->operations[i]->call)
			continue;
		idle = false;
		if (stream)
			fprintf(stream, "  left: L%d (%s) has no reply\n", i, library->operations[i]->method);
	}
	return idle;
}

void
library_free(struct library *library)
{
	if (!library)
		return;
	for (int i = 0; i < library->operation_count; i++) {
		json_decref(library->operations[i]->request);
		json_decref(library->operations[i]->written);
		json_decref(library->operations[i]->denied);
		free(library->operations[i]);
	}
	for (int i = 0; i < SCHEDULE_NAMES; i++) {
		json_decref(library->schedules[i].record);
		json_decref(library->schedules[i].intervals);
		free(library->schedules[i].runs);
	}
	keys_free(library->rotation);
	import_free(library->copy);
	tasks_free(library);
	free(library->operations);
	free(library);
}
