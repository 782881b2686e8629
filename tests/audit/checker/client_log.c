/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client_log.c: reads a client log and compares it with the log; see client_log.h.
 */
#include "tests/audit/checker/client_log.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/task.h"

#define TASK_NAME_MAX 128
#define NS_PER_MS 1000000.0

enum client_outcome {
	OUTCOME_NONE,
	OUTCOME_OK,
	OUTCOME_FAIL,
	OUTCOME_INFO
};

/* A task that a client tried to submit. */
struct wanted {
	char name[TASK_NAME_MAX + 1];
	bool keyed;  /* has an idempotency key, so an earlier task may stand in for it */
	bool writes; /* the task's command writes to the ledger */
	bool once, exclusive;
	enum client_outcome outcome;
	char id[ID_MAX + 1];    /* the id that the client received */
	char again[ID_MAX + 1]; /* a different id received for a second submission with the same key */
	int seen;               /* number of times that it was accepted in the log */
	UT_hash_handle hh;
	struct wanted *next; /* next task of the same operation */
};

struct operation {
	char key[64];         /* client name and operation number */
	struct wanted *tasks; /* in order */
	char id[ID_MAX + 1];  /* for a cancel, the id of its task */
	UT_hash_handle hh;
};

struct stop {
	char worker[WORKER_NAME_MAX + 1];
	char key[64];
	int64_t from_ms, to_ms; /* to_ms INT64_MAX = until the end of the client log */
	struct stop *next;
};

struct client_log {
	struct wanted *wanted;
	struct operation *operations;
	struct stop *stops;
};

/* ---- reading the client log ---- */

static int64_t
ms_of(const json_t *line)
{
	return (int64_t)(json_number_value(json_object_get(line, "walltime")) / NS_PER_MS);
}

static void
key_of(const json_t *line, char key[64])
{
	char who[40] = "";

	record_string(line, "who", who, sizeof who);
	snprintf(key, 64, "%s %.0f", who, json_number_value(json_object_get(line, "n")));
}

static struct operation *
operation_of(struct client_log *log, const json_t *line)
{
	struct operation *operation;
	char key[64];

	key_of(line, key);
	HASH_FIND_STR(log->operations, key, operation);
	if (!operation) {
		operation = xcalloc(1, sizeof *operation);
		strcpy(operation->key, key);
		HASH_ADD_STR(log->operations, key, operation);
	}
	return operation;
}

static struct wanted *
wanted_find(struct client_log *log, const char *name)
{
	struct wanted *wanted;

	HASH_FIND_STR(log->wanted, name, wanted);
	return wanted;
}

static void
record_request(struct audit *audit, const json_t *line)
{
	struct operation *operation = operation_of(audit->client_log, line);
	struct wanted **end = &operation->tasks;
	char name[TASK_NAME_MAX + 1];
	const json_t *task;
	size_t i;

	json_array_foreach (json_object_get(line, "tasks"), i, task) {
		if (!record_string(task, "name", name, sizeof name))
			continue;
		struct wanted *wanted = wanted_find(audit->client_log, name);
		if (!wanted) {
			wanted = xcalloc(1, sizeof *wanted);
			strcpy(wanted->name, name);
			HASH_ADD_STR(audit->client_log->wanted, name, wanted);
		}
		wanted->keyed = json_object_get(task, "key") != NULL;
		wanted->writes = json_is_false(json_object_get(task, "noop"));
		char mode[16] = "";
		record_string(task, "mode", mode, sizeof mode);
		wanted->once = strcmp(mode, "at-most-once") == 0;
		wanted->exclusive = strcmp(mode, "non-exclusive") != 0;
		*end = wanted;
		end = &wanted->next;
	}
}

/* Each id in an answer acknowledges its task, even if the answer as a whole is a failure. */
static void
record_answer(struct audit *audit, const json_t *line, enum client_outcome outcome)
{
	const json_t *ids = json_object_get(line, "ids");
	size_t i = 0;

	for (struct wanted *wanted = operation_of(audit->client_log, line)->tasks; wanted; wanted = wanted->next) {
		const char *id = json_string_value(json_array_get(ids, i++));

		if (id && strlen(id) <= ID_MAX)
			strcpy(wanted->id[0] && strcmp(wanted->id, id) != 0 ? wanted->again : wanted->id, id);
		if (wanted->outcome != OUTCOME_OK)
			wanted->outcome = id ? OUTCOME_OK : outcome;
	}
}

static void
record_cancel(struct audit *audit, const json_t *line, const char *type)
{
	struct operation *operation = operation_of(audit->client_log, line);

	if (strcmp(type, "invoke") == 0)
		record_string(line, "id", operation->id, sizeof operation->id);
	if (strcmp(type, "ok") != 0)
		return;
	struct cancelled *cancelled = xcalloc(1, sizeof *cancelled);
	strcpy(cancelled->id, operation->id);
	cancelled->running = json_is_true(json_object_get(line, "running"));
	cancelled->at_ms = ms_of(line);
	cancelled->next = audit->cancelled;
	audit->cancelled = cancelled;
}

static void
record_fault(struct client_log *log, const json_t *line, const char *type)
{
	const json_t *worker;
	char key[64];
	size_t i;

	key_of(line, key);
	for (struct stop *stop = strcmp(type, "end") == 0 ? log->stops : NULL; stop; stop = stop->next)
		if (strcmp(stop->key, key) == 0)
			stop->to_ms = ms_of(line);
	if (strcmp(type, "begin") != 0)
		return;
	json_array_foreach (json_object_get(line, "stops"), i, worker) {
		struct stop *stop = xcalloc(1, sizeof *stop);

		snprintf(stop->worker, sizeof stop->worker, "%s",
		    json_string_value(worker) ? json_string_value(worker) : "");
		strcpy(stop->key, key);
		stop->from_ms = ms_of(line);
		stop->to_ms = INT64_MAX;
		stop->next = log->stops;
		log->stops = stop;
	}
}

static void
record_mark(struct audit *audit, const json_t *line)
{
	char phase[16] = "";

	record_string(line, "phase", phase, sizeof phase);
	if (strcmp(phase, "heal") == 0)
		audit->healed_ms = ms_of(line);
	else if (strcmp(phase, "drained") == 0)
		audit->options.drained = true;
}

static bool
parse_line(struct audit *audit, const json_t *line)
{
	char op[16], type[16];

	if (!record_string(line, "op", op, sizeof op) || !record_string(line, "type", type, sizeof type))
		return false;
	if (strcmp(op, "submit") == 0 && strcmp(type, "invoke") == 0)
		record_request(audit, line);
	else if (strcmp(op, "submit") == 0 && strcmp(type, "ok") == 0)
		record_answer(audit, line, OUTCOME_OK);
	else if (strcmp(op, "submit") == 0)
		record_answer(audit, line, strcmp(type, "fail") == 0 ? OUTCOME_FAIL : OUTCOME_INFO);
	else if (strcmp(op, "cancel") == 0)
		record_cancel(audit, line, type);
	else if (strcmp(op, "fault") == 0)
		record_fault(audit->client_log, line, type);
	else if (strcmp(op, "run") == 0 && strcmp(type, "mark") == 0)
		record_mark(audit, line);
	return true;
}

char *
client_log_read(struct audit *audit, FILE *file)
{
	char *text = NULL, *error = NULL;
	size_t room = 0;
	ssize_t len;

	audit->totals.has_client_log = true;
	audit->client_log = xcalloc(1, sizeof *audit->client_log);
	for (long number = 1; !error && (len = getline(&text, &room, file)) >= 0; number++) {
		json_t *line = json_loadb(text, (size_t)len, 0, NULL);

		if (text[strspn(text, " \n")] && !parse_line(audit, line))
			error = xasprintf("line %ld: must be a JSON object with \"op\" and \"type\"", number);
		json_decref(line);
	}
	free(text);
	return error;
}

void
client_log_free(struct audit *audit)
{
	struct client_log *log = audit->client_log;
	struct operation *operation, *next_operation;
	struct wanted *wanted, *next_wanted;
	struct cancelled *cancelled;
	struct stop *stop;

	if (!log)
		return;
	HASH_ITER (hh, log->operations, operation, next_operation) {
		HASH_DEL(log->operations, operation);
		free(operation);
	}
	HASH_ITER (hh, log->wanted, wanted, next_wanted) {
		HASH_DEL(log->wanted, wanted);
		free(wanted);
	}
	while ((cancelled = audit->cancelled)) {
		audit->cancelled = cancelled->next;
		free(cancelled);
	}
	while ((stop = log->stops)) {
		log->stops = stop->next;
		free(stop);
	}
	free(log);
	audit->client_log = NULL;
}

/* ---- comparison with the log ---- */

/*
 * Finds the submission of a task in the client log, by the name in its payload. task is NULL if the leader stored
 * the payload in a result without creating a task.
 */
static void
note_name(const struct step *step, const json_t *payload, struct task *task)
{
	char name[TASK_NAME_MAX + 1];

	if (!record_string(payload, "name", name, sizeof name))
		return; /* not submitted by the recorded clients */
	struct wanted *wanted = wanted_find(step->audit->client_log, name);
	if (wanted && task) {
		task->writes = wanted->writes;
		task->asked_once = wanted->once;
		task->asked_exclusive = wanted->exclusive;
	}
	if (json_object_get(payload, "retry_of") || json_object_get(payload, "schedule") ||
	    json_object_get(payload, "hook_of"))
		return; /* retries and tasks of schedules or hooks are not client submissions */
	if (wanted) {
		wanted->seen++;
		return;
	}
	finding_fault(step, "I1", "a task named '%s' is accepted, but no client submitted it", name);
}

/* Returns the payload of a batched task from the batch that the same transaction creates, or NULL. */
static const json_t *
batch_payload(const struct step *step, const struct node *node)
{
	char batch[TOKEN_MAX + 1];
	uint32_t index;

	if (node->task.whole || !token_is_batch(node->task.token, batch, &index))
		return NULL;
	for (int i = 0; i < step->txn->count; i++)
		if (step->txn->changes[i].kind == CHANGE_CREATE && step->nodes[i].kind == NODE_BATCH &&
		    strcmp(step->nodes[i].batch, batch) == 0)
			return json_array_get(record_read(step->audit, &step->txn->changes[i]), index);
	return NULL;
}

void
client_log_accepted(const struct step *step, const struct node *node, const struct change *change, struct task *task)
{
	if (step->audit->client_log)
		note_name(step, change->len > 0 ? record_read(step->audit, change) : batch_payload(step, node), task);
}

void
client_log_rejected(const struct step *step, const struct change *change)
{
	if (step->audit->client_log)
		note_name(step, json_object_get(record_read(step->audit, change), "task"), NULL);
}

int64_t
client_log_stopped_until(const struct audit *audit, const char *worker, int64_t from_ms, int64_t to_ms)
{
	int64_t until_ms = 0;

	for (const struct stop *stop = audit->client_log ? audit->client_log->stops : NULL; stop; stop = stop->next) {
		size_t len = strlen(stop->worker);

		if (strncmp(worker, stop->worker, len) == 0 && (worker[len] == '.' || worker[len] == '\0') &&
		    stop->from_ms <= to_ms && stop->to_ms >= from_ms && stop->to_ms > until_ms)
			until_ms = stop->to_ms;
	}
	/* A worker that was stopped twice resumes only when both stops have ended. */
	return until_ms > to_ms ? client_log_stopped_until(audit, worker, until_ms, until_ms) : until_ms;
}

/*
 * Checks that an acknowledged task is in the log. text is the id that the client received. If it is empty, as for inbox
 * tasks, the task is looked up by name.
 */
static void
check_acknowledged(struct audit *audit, const struct wanted *wanted, const char *text)
{
	struct task_id id;

	if (text[0] ? id_parse(text, &id) && task_find(audit, id.queue, id.seg, id.token)
		    : wanted->seen || wanted->keyed)
		return;
	finding_end(audit, "I1", 0, "task '%s' %s was acknowledged, but is not in the log", wanted->name, text);
}

static void
check_wanted(struct audit *audit, const struct wanted *wanted)
{
	if (wanted->outcome == OUTCOME_OK)
		check_acknowledged(audit, wanted, wanted->id);
	if (wanted->again[0])
		check_acknowledged(audit, wanted, wanted->again);
	if (wanted->outcome == OUTCOME_FAIL && wanted->seen && !wanted->keyed)
		finding_end(audit, "I1", 0, "task '%s' was refused, but is in the log", wanted->name);
	if (wanted->seen > 1)
		finding_end(audit, wanted->outcome == OUTCOME_OK ? "I1" : "I2", 0,
		    "task '%s' was submitted once, but is in the log %d times", wanted->name, wanted->seen);
}

void
client_log_end(struct audit *audit)
{
	struct client_log *log = audit->client_log;

	if (!log)
		return;
	/* In an incomplete log, a missing task proves nothing. */
	if (audit->totals.whole && !audit->totals.gaps)
		for (const struct wanted *wanted = log->wanted; wanted; wanted = wanted->hh.next)
			check_wanted(audit, wanted);
}
