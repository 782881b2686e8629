/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the safety invariants after every transaction, and at every start and end of an attempt; see invariant.h. */
#include "invariant.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "codec/json.h"
#include "codec/path.h"
#include "codec/time.h"
#include "core/model/numbers.h"
#include "needs.h"

#define KEY_MAX 80
#define KEYS 64
#define NAME_MAX_BYTES 128
#define FIFO_GRACE_MS 2000 /* claims of one round go out in several multis */

/* What the retry record of a task says. */
struct tries {
	int runs, failures, losses;
	int64_t delay_ms, at_ms; /* at_ms: the record's mtime */
};

/* after, after-any or after-fail: it waits for another task. */
struct wait {
	struct wait *next;
	enum condition_kind kind;
	bool gone_now; /* in this transaction */
	char key[KEY_MAX];
};

struct ijob {
	char token[TOKEN_LEN + 1];
	struct itask *entry; /* NULL until it is accepted */
	struct itask *members;
	bool abandoned;             /* a member was removed without a result */
	int max_running, max_fails; /* of its conditions; 0 and -1 = none */
	int64_t time_limit_ms;      /* likewise; 0 = none */
	int64_t assigned_ms;        /* when its first member was assigned; 0 = never */
	UT_hash_handle hh;
};

struct itask {
	char key[KEY_MAX]; /* queue.seg.token */
	char queue[QUEUE_NAME_MAX + 1];
	uint32_t seg;
	struct task_name name;
	uint64_t serial; /* 0 = not known */
	bool in_tasks, in_done, accepted, cancelled, by_hand, deleted_now, stopping;
	bool ended_cancelled; /* its result says so */
	bool suspect;         /* its retry record says so */
	/* In this transaction the leader has taken it out of a request to cancel, to hold or to release it. */
	bool uncancelled_now, unheld_now, unreleased_now;
	int64_t asked_zxid;  /* of the request that the last two are about */
	uint32_t ran;        /* the highest run that was started */
	uint32_t priorities; /* bits of those that it ever had */
	char limit[24];      /* "time_limit" of its own data, as text */
	int claims, results, claims_ever, starts, running, running_exclusive;
	char claim[PATH_BUFFER];           /* the present one: its path, or the one that it would have alone */
	char running_claim[PATH_BUFFER];   /* the same of the claim whose exclusive attempt runs */
	char znode[PATH_BUFFER];           /* the znode that claims it together with others, or "" */
	bool unclaimed_now, unclaimed_own; /* in this transaction its claim went away; by its own worker */
	struct fence fence;
	struct fence lost_fence; /* the highest one that was issued before the last restore */
	struct tries tries;
	int retries;            /* that it asks for */
	bool started_claim;     /* an attempt of the present claim has started */
	int64_t lost_hold_zxid; /* when it was last held because its worker was lost */
	bool taken_back;        /* in this transaction: such a claim goes away, and not by its own worker */
	int64_t created_ms;
	int64_t submitted_ms;         /* when its first znode was created, in a segment or in the inbox */
	bool client_clock;            /* its submitter has recorded a time, on a clock that may be behind */
	bool claimed_now;             /* in this transaction */
	bool held;                    /* c.<token>.hold is there */
	bool edited_by_hand;          /* see invariant_edit_by_hand() */
	char on[WORKER_NAME_MAX + 1]; /* of its condition; "" = it has none */
	bool drains;
	char turn[SCHEDULE_NAME_MAX + 1]; /* the schedule whose run it retries, and since when */
	int64_t turn_zxid;
	bool has_unchecked_turn;       /* a manual try whose width is not 1 */
	int64_t start_ms, start_by_ms; /* the times of its conditions; 0 = none */
	int64_t freed_ms;              /* when a condition last came or went */
	struct wait *waits;
	bool ended_done, ended_skipped; /* its result says so */
	bool ended_failed;              /* in a state that satisfies after-fail */
	int64_t judged_zxid;            /* the next was found out in that transaction: */
	bool hopeless;                  /* something that it waits for can never be */
	struct ijob *job;               /* of which it is the entry or a member */
	struct itask *next_member;
	uint32_t number;
	bool final;
	bool has_after;                /* it has had the condition after, as a member that a retry leaves out does */
	char needs[2][NAME_MAX_BYTES]; /* the numbers in its conditions needs and needs-any */
	enum task_state end;           /* in its first result; STATE_WAITING = it has none */
	bool unneeded;                 /* that result has the reason NothingToDo */
	bool has_skipped_itself;       /* ... and an exit code */
	struct itask *touched;         /* next in this transaction */
	bool is_touched;
	UT_hash_handle hh, hh_serial;
};

struct folder {
	char key[KEY_MAX]; /* worker.inc */
	uint64_t last_n;
	UT_hash_handle hh;
};

/* What the payload of a task says. */
struct said {
	uint64_t serial;
	int retries;
	char limit[24]; /* "time_limit", as text */
};

struct waiting_batch {     /* payloads of a batch znode: of each index */
	char key[KEY_MAX]; /* queue.seg.batch */
	int count;
	struct said *tasks;
	UT_hash_handle hh;
};

struct inbox_entry {
	UT_hash_handle hh;
	int64_t created_ms;
	char name[];
};

struct fifo_debt {
	struct itask *task;
	struct task_name name; /* when it was claimed; a recalled task can get another priority */
	int64_t claimed_ms;
	struct blob *report; /* of its worker, at that time */
};

struct invariant {
	char root[ROOT_MAX + 1];
	const struct tree *tree;
	struct itask *tasks, *by_serial;
	struct itask **order; /* as created, for the FIFO check */
	int order_count, order_room;
	struct folder *folders;
	struct inbox_entry *inbox;
	bool client_clock; /* in this transaction, a client writes tasks with the field "at" */
	struct waiting_batch *batches;
	struct ijob *jobs;
	struct itask *touched;
	char queues[16][QUEUE_NAME_MAX + 1]; /* touched in this transaction */
	int queue_count;
	struct {
		uint64_t hash;
		enum treatment treatment;
	} classes[16];
	int class_count;
	bool jumped; /* the servers' clock has, once */
	bool fifo;
	bool restored; /* ZooKeeper has been, once */
	bool forced;   /* the last mark of a queue to be deleted was one with force */
	struct fifo_debt *debts;
	int debt_head, debt_count, debt_room;
	const struct itask *keys[KEYS];
	int suspects;                /* tasks */
	int slots;                   /* of each worker */
	char lowest[NAME_MAX_BYTES]; /* candidate */
	int64_t led_zxid;            /* since when it is the lowest */
	struct invariant_counts counts;
	char *broken;
	const char *broken_kind;
	int64_t zxid, time_ms; /* of the last transaction */
	bool from_dispatcher;  /* ... too */
	int64_t first_ms;      /* of the first one */
};

static void *
need(void *memory)
{
	if (!memory)
		abort();
	return memory;
}

struct invariant *
invariant_new(const char *root, const struct tree *tree, int slots)
{
	struct invariant *invariant = need(calloc(1, sizeof *invariant));

	snprintf(invariant->root, sizeof invariant->root, "%s", root);
	invariant->tree = tree;
	invariant->slots = slots;
	return invariant;
}

void
invariant_free(struct invariant *invariant)
{
	if (!invariant)
		return;
	HASH_CLEAR(hh_serial, invariant->by_serial);
	struct itask *task, *next_task;
	HASH_ITER (hh, invariant->tasks, task, next_task) {
		HASH_DEL(invariant->tasks, task);
		for (struct wait *wait; (wait = task->waits); free(wait))
			task->waits = wait->next;
		free(task);
	}
	struct inbox_entry *entry, *next_entry;
	HASH_ITER (hh, invariant->inbox, entry, next_entry) {
		HASH_DEL(invariant->inbox, entry);
		free(entry);
	}
	struct folder *folder, *next_folder;
	HASH_ITER (hh, invariant->folders, folder, next_folder) {
		HASH_DEL(invariant->folders, folder);
		free(folder);
	}
	struct waiting_batch *batch, *next_batch;
	HASH_ITER (hh, invariant->batches, batch, next_batch) {
		HASH_DEL(invariant->batches, batch);
		free(batch->tasks);
		free(batch);
	}
	struct ijob *job, *next_job;
	HASH_ITER (hh, invariant->jobs, job, next_job) {
		HASH_DEL(invariant->jobs, job);
		free(job);
	}
	free(invariant->order);
	while (invariant->debt_head < invariant->debt_count)
		blob_drop(invariant->debts[invariant->debt_head++].report);
	free(invariant->debts);
	free(invariant->broken);
	free(invariant);
}

void
invariant_break(struct invariant *invariant, const char *format, ...)
{
	va_list list;
	char text[4096];

	if (invariant->broken)
		return;
	invariant->broken_kind = format;
	va_start(list, format);
	vsnprintf(text, sizeof text, format, list);
	va_end(list);
	char whole[4200];
	snprintf(whole, sizeof whole, "zxid %lld: %s", (long long)invariant->zxid, text);
	invariant->broken = need(strdup(whole));
}

const char *
invariant_broken(const struct invariant *invariant)
{
	return invariant->broken;
}

const char *
invariant_broken_kind(const struct invariant *invariant)
{
	return invariant->broken_kind;
}

void
invariant_class(struct invariant *invariant, uint64_t class_hash, enum treatment treatment)
{
	assert(invariant->class_count < 16);
	invariant->classes[invariant->class_count].hash = class_hash;
	invariant->classes[invariant->class_count++].treatment = treatment;
}

static bool
is_treated(const struct invariant *invariant, uint64_t class_hash, enum treatment treatment)
{
	for (int i = 0; i < invariant->class_count; i++)
		if (invariant->classes[i].hash == class_hash)
			return invariant->classes[i].treatment == treatment;
	return false;
}

void
invariant_jumped(struct invariant *invariant)
{
	invariant->jumped = true;
}

bool
invariant_has_jumped(const struct invariant *invariant)
{
	return invariant->jumped;
}

void
invariant_fifo(struct invariant *invariant)
{
	invariant->fifo = true;
}

void
invariant_counts(const struct invariant *invariant, struct invariant_counts *counts)
{
	*counts = invariant->counts;
}

static struct itask *
task_find(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token)
{
	char key[KEY_MAX];
	struct itask *task;

	snprintf(key, sizeof key, "%s.%u.%s", queue, seg, token);
	HASH_FIND_STR(invariant->tasks, key, task);
	return task;
}

static struct itask *
task_touch(struct invariant *invariant, const struct node *node)
{
	struct itask *task = task_find(invariant, node->queue, node->seg, node->task.token);

	if (!task) {
		task = need(calloc(1, sizeof *task));
		snprintf(task->key, sizeof task->key, "%s.%u.%s", node->queue, node->seg, node->task.token);
		snprintf(task->queue, sizeof task->queue, "%s", node->queue);
		task->seg = node->seg;
		task->name = node->task;
		HASH_ADD_STR(invariant->tasks, key, task);
	}
	if (!task->is_touched) {
		task->is_touched = true;
		task->touched = invariant->touched;
		invariant->touched = task;
	}
	return task;
}

/* The next serial number in data, or 0. */
static uint64_t
next_serial(const char **at)
{
	const char *found = strstr(*at, "\"S");

	while (found && (found[2] < '0' || found[2] > '9'))
		found = strstr(found + 2, "\"S");
	if (!found)
		return 0;
	char *end;
	uint64_t serial = strtoull(found + 2, &end, 10);
	*at = end;
	return serial;
}

/* The text of a task in which to look for its serial number. A hook task only quotes that of another task. */
static const char *
own_text(const struct blob *blob)
{
	return blob && !strstr(blob->data, "\"hook_of\":") ? blob->data : "";
}

static void
set_serial(struct invariant *invariant, struct itask *task, uint64_t serial)
{
	struct itask *other;

	if (!serial || task->serial)
		return;
	HASH_FIND(hh_serial, invariant->by_serial, &serial, sizeof serial, other);
	if (other) {
		invariant_break(invariant, "task S%llu was accepted twice: %s and %s", (unsigned long long)serial,
		    other->key, task->key);
		return;
	}
	task->serial = serial;
	HASH_ADD(hh_serial, invariant->by_serial, serial, sizeof task->serial, task);
}

static void
touch_queue(struct invariant *invariant, const char *queue)
{
	for (int i = 0; i < invariant->queue_count; i++)
		if (strcmp(invariant->queues[i], queue) == 0)
			return;
	if (invariant->queue_count < 16)
		strcpy(invariant->queues[invariant->queue_count++], queue);
}

static const struct znode *
find_node(const struct invariant *invariant, const struct node *node)
{
	char path[PATH_BUFFER];

	if (path_write(invariant->root, node, false, path, sizeof path) < 0)
		return NULL;
	return tree_find(invariant->tree, path);
}

static int
fence_cmp(struct fence a, struct fence b)
{
	if (a.leader != b.leader)
		return a.leader < b.leader ? -1 : 1;
	return a.counter < b.counter ? -1 : a.counter > b.counter;
}

/* What stands behind "time_limit": in a text, or nothing. */
static void
limit_of(const char *text, char limit[24])
{
	const char *at = strstr(text, "\"time_limit\":");

	limit[0] = '\0';
	if (at) {
		at += strlen("\"time_limit\":");
		snprintf(limit, 24, "%.*s", (int)strcspn(at, ",}"), at);
	}
}

/* The number behind "word": in a text, or 0. */
static int
number_of(const char *text, const char *word)
{
	char quoted[40];
	const char *at;

	snprintf(quoted, sizeof quoted, "\"%s\":", word);
	at = text ? strstr(text, quoted) : NULL;
	return at ? (int)strtol(at + strlen(quoted), NULL, 10) : 0;
}

/* Of the payload that begins with its serial at text and ends where the next one begins. */
static struct said
said_by(const char *text, uint64_t serial, const char *end)
{
	char own[1024];
	struct said said = { .serial = serial };

	snprintf(own, sizeof own, "%.*s", (int)(end - text), text);
	said.retries = number_of(own, "retries");
	limit_of(own, said.limit);
	return said;
}

/* The members of a block are found by their numbers, and may be made from a template. */
static void
block_created(struct waiting_batch *batch, const struct blob *blob)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	if (record_decode(&arena, REC_BATCH, blob->data, blob->len, &record, &why))
		batch->count = record.batch.count;
	batch->tasks = need(calloc((size_t)batch->count + 1, sizeof *batch->tasks));
	for (int i = 0; i < batch->count; i++) {
		const char *at = record.batch.tasks[i].text ? record.batch.tasks[i].text : "";
		const uint64_t serial = next_serial(&at);

		batch->tasks[i] = said_by(at, serial, at + strlen(at));
	}
	arena_free(&arena);
}

static void
batch_created(struct invariant *invariant, const struct node *node, const struct blob *blob)
{
	struct waiting_batch *batch = need(calloc(1, sizeof *batch));
	const char *at = blob ? blob->data : "", *from;
	uint64_t serial = next_serial(&at), next;

	snprintf(batch->key, sizeof batch->key, "%s.%u.%s", node->queue, node->seg, node->batch);
	if (blob && (!serial || token_is_member(node->batch, NULL, NULL)))
		block_created(batch, blob);
	for (; serial && !token_is_member(node->batch, NULL, NULL); serial = next) {
		from = at;
		next = next_serial(&at);
		batch->tasks = need(realloc(batch->tasks, (size_t)(batch->count + 1) * sizeof *batch->tasks));
		batch->tasks[batch->count++] = said_by(from, serial, next ? at : from + strlen(from));
	}
	HASH_ADD_STR(invariant->batches, key, batch);
}

/* Tasks with an idempotency key name it in their payload, as "K<number>". */
static void
look_at_key(struct invariant *invariant, const struct itask *task, const char *payload)
{
	const char *at = strstr(payload, "\"K");

	if (!at || at[2] < '0' || at[2] > '9')
		return;
	unsigned long key = strtoul(at + 2, NULL, 10) % KEYS;
	if (invariant->keys[key])
		invariant_break(invariant, "key K%lu stands for two tasks: %s and %s", key, invariant->keys[key]->key,
		    task->key);
	invariant->keys[key] = task;
}

/*
 * A retry record tells of one attempt more than before, which counts as one thing at most; or the leader has made the
 * condition that it asked for, and changes nothing else.
 */
static void
retry_written(struct invariant *invariant, struct itask *task, const struct change *change, int64_t time_ms)
{
	const bool held = invariant->from_dispatcher && change->old && strstr(change->old->data, "\"hold\":true");
	const char *text = change->blob ? change->blob->data : "", *delay = strstr(text, "\"delay\":");
	const struct tries *was = &task->tries;
	struct tries now = { number_of(text, "runs"), number_of(text, "failures"), number_of(text, "losses"),
		delay ? (int64_t)(strtod(delay + strlen("\"delay\":"), NULL) * 1000) : 0, time_ms };

	int failures = now.failures - was->failures, losses = now.losses - was->losses;
	if (now.runs != was->runs + !held || failures < 0 || losses < 0 || failures + losses > !held)
		invariant_break(invariant, "the retry record of %s goes from %d runs (%d failures, %d losses) to %s",
		    task->key, was->runs, was->failures, was->losses, text);
	if (number_of(text, "reruns") > 2)
		invariant_break(invariant, "task %s is repeated more than twice to save its files: %s", task->key,
		    text);
	if (now.failures > task->retries)
		invariant_break(invariant, "task %s asks for %d retries and gets more: %s", task->key, task->retries,
		    text);
	task->tries = now;
}

/* Its data is another one than it was made with. */
static void
task_changed(struct invariant *invariant, struct itask *task, const struct blob *blob)
{
	const char *at = own_text(blob);
	uint64_t serial = next_serial(&at);

	if (blob) /* else its payload stays in its batch */
		limit_of(blob->data, task->limit);
	if (task->claims)
		invariant_break(invariant, "task %s is changed while it has a claim", task->key);
	if (serial && serial != task->serial)
		invariant_break(invariant, "task %s becomes another one: S%llu", task->key, (unsigned long long)serial);
}

/* Deleted and made in one transaction, with the same place: that is how a priority changes. */
static bool
is_change(const struct itask *task, const struct node *node)
{
	return task->deleted_now && !task->in_done && task->name.seq == node->task.seq &&
	    task->name.class_hash == node->task.class_hash && task->name.key_hash == node->task.key_hash;
}

static void
take_said(struct invariant *invariant, struct itask *task, const struct said *said)
{
	set_serial(invariant, task, said->serial);
	task->retries = said->retries;
	memcpy(task->limit, said->limit, sizeof task->limit);
}

static struct ijob *
job_of(struct invariant *invariant, const char *token)
{
	struct ijob *job;

	HASH_FIND(hh, invariant->jobs, token, TOKEN_LEN, job);
	if (job)
		return job;
	job = need(calloc(1, sizeof *job));
	memcpy(job->token, token, TOKEN_LEN);
	job->max_fails = -1;
	HASH_ADD(hh, invariant->jobs, token, TOKEN_LEN, job);
	return job;
}

static const struct znode *
find_job_record(const struct invariant *invariant, const struct itask *task)
{
	const struct node node = node_job(NODE_JOB, task->queue, task->job->token);

	return find_node(invariant, &node);
}

/* J2: a job is accepted with each of its members, once. */
static void
join_job(struct invariant *invariant, struct itask *task)
{
	struct ijob *job = task->job = job_of(invariant, task->name.token);
	const struct znode *record = find_job_record(invariant, task);
	int count = 0;

	if (job->entry || job->abandoned || !record)
		invariant_break(invariant, "task %s is added to a job that is accepted or abandoned", task->key);
	for (const struct itask *member = job->members; member; member = member->next_member, count++)
		if (strcmp(member->name.token, task->name.token) == 0)
			invariant_break(invariant, "member %s exists a second time", task->key);
	if (!task->name.job) {
		task->next_member = job->members;
		job->members = task;
		return;
	}
	job->entry = task;
	if (record && (record->stat.owner || count != number_of(record->blob->data, "size")))
		invariant_break(invariant, "job %s is accepted with %d members: %s", task->key, count,
		    record->blob->data);
}

static void
task_created(struct invariant *invariant, struct itask *task, const struct node *node, const struct blob *blob)
{
	char name[TOKEN_MAX + 1], key[KEY_MAX];
	uint32_t index;
	struct waiting_batch *batch = NULL;

	task->priorities |= 1u << node->task.priority;
	if (is_change(task, node)) {
		task->name = node->task;
		task->in_tasks = true;
		task_changed(invariant, task, blob);
		if (!blob && (node->task.whole || !token_is_batch(node->task.token, NULL, NULL)))
			invariant_break(invariant, "task %s has lost its payload", task->key);
		return;
	}
	if (task->accepted)
		invariant_break(invariant, "task %s exists a second time", task->key);
	task->name = node->task;
	task->in_tasks = task->accepted = true;
	limit_of(blob ? blob->data : "", task->limit);
	task->retries = number_of(blob ? blob->data : "", "retries");
	const struct node folder = node_of_segment(NODE_SEGMENT, node->queue, node->seg);
	const struct znode *segment = find_node(invariant, &folder);
	if (segment && segment->stat.version != 0)
		invariant_break(invariant, "task %s is put into a closed segment", task->key);
	invariant->counts.accepted++;
	if (node->task.job || token_is_member(node->task.token, NULL, &task->number))
		join_job(invariant, task);
	if (blob) {
		const char *at = own_text(blob);

		set_serial(invariant, task, next_serial(&at));
		look_at_key(invariant, task, at);
	} else if (token_is_batch(node->task.token, name, &index)) {
		snprintf(key, sizeof key, "%s.%u.%s", node->queue, node->seg, name);
		HASH_FIND_STR(invariant->batches, key, batch);
		if (!batch || index >= (uint32_t)batch->count)
			invariant_break(invariant, "task %s has no payload in its batch", task->key);
		else
			take_said(invariant, task, &batch->tasks[index]);
	}
	if (invariant->order_count == invariant->order_room) {
		invariant->order_room = invariant->order_room ? invariant->order_room * 2 : 256;
		invariant->order =
		    need(realloc(invariant->order, (size_t)invariant->order_room * sizeof *invariant->order));
	}
	invariant->order[invariant->order_count++] = task;
}

bool
invariant_asked(const struct node *request, const struct blob *blob, const char **at, char token[TOKEN_MAX + 1])
{
	const char *list = *at ? *at : blob ? strstr(blob->data, "\"tasks\":[") : NULL;

	if (!list) { /* the one that it is named after */
		strcpy(token, request->task.token);
		*at = "";
		return true;
	}
	list += *at ? strspn(list, ",") : strlen("\"tasks\":[");
	if (*list != '"')
		return false;
	size_t len = strcspn(++list, "\"");
	snprintf(token, TOKEN_MAX + 1, "%.*s", (int)len, list);
	*at = list + len + 1;
	return true;
}

static bool
names(const struct node *request, const struct blob *blob, const char *token)
{
	char named[TOKEN_MAX + 1];

	for (const char *at = NULL; invariant_asked(request, blob, &at, named);)
		if (strcmp(named, token) == 0)
			return true;
	return false;
}

/* Whether a request with this word in it, and older than that, is about the task. */
static bool
is_asked(const struct invariant *invariant, const struct itask *task, const char *word, int64_t before_zxid)
{
	const struct node all = node_of_queue(NODE_REQUESTS, task->queue);
	const struct znode *requests = find_node(invariant, &all);
	struct node request;

	for (const struct znode *child = requests ? requests->children : NULL; child; child = child->next) {
		name_parse(&all, child->name, &request);
		if (request.kind == NODE_REQUEST && request.seg == task->seg && child->stat.czxid < before_zxid &&
		    child->blob && strstr(child->blob->data, word) && names(&request, child->blob, task->name.token))
			return true;
	}
	return false;
}

/* A worker gave it back so. */
static bool
wants_hold(const struct invariant *invariant, const struct itask *task)
{
	const struct node node = node_of_token(NODE_RETRY, task->queue, task->seg, task->name.token);
	const struct znode *retry = find_node(invariant, &node);

	return retry && retry->blob && strstr(retry->blob->data, "\"hold\":true");
}

static void
check_pinned(struct invariant *invariant, const struct itask *task, const struct node *claim, const char *path)
{
	if (task->on[0] && strcmp(task->on, claim->worker) != 0)
		invariant_break(invariant, "task %s is for worker %s, and is assigned to %s", task->key, task->on,
		    claim->worker);
	for (const struct znode *other = task->drains ? tree_parent(invariant->tree, path)->children : NULL; other;
	     other = other->next)
		if (other->name[0] >= '0' && other->name[0] <= '9' && !strstr(path, other->name))
			invariant_break(invariant, "task %s needs an empty worker, which has the claim %s", task->key,
			    other->name);
}

/* Limits and dependencies are checked against the tree, so an attempt that it has forgotten would evade them. */
static void
check_forgotten_attempts(struct invariant *invariant, const char *path)
{
	for (const struct itask *task = invariant->tasks; task; task = task->hh.next)
		if (task->running_exclusive && task->lost_fence.leader && !task->by_hand &&
		    strcmp(task->running_claim, task->claim) != 0)
			invariant_break(invariant, "claim %s is made while %s runs, which a restore has removed", path,
			    task->running_claim);
}

static void
claim_created(struct invariant *invariant, struct itask *task, const struct node *node, const char *path,
    int64_t time_ms, bool from_dispatcher)
{
	char key[KEY_MAX];
	struct folder *folder;

	if (invariant->restored)
		check_forgotten_attempts(invariant, path);
	task->claims++;
	task->claimed_now = true;
	invariant->counts.claims++;
	snprintf(task->claim, sizeof task->claim, "%s", path);
	if (!from_dispatcher)
		invariant_break(invariant, "claim %s is made, and not by a leader", path);
	if (fence_cmp(node->fence, task->fence) <= 0 ||
	    (!invariant->jumped && fence_cmp(node->fence, task->lost_fence) <= 0))
		invariant_break(invariant, "the fence of task %s does not grow: %s", task->key, path);
	task->fence = node->fence;
	check_pinned(invariant, task, node, path);
	snprintf(key, sizeof key, "%s.%s", node->worker, node->inc);
	HASH_FIND_STR(invariant->folders, key, folder);
	if (!folder) {
		folder = need(calloc(1, sizeof *folder));
		strcpy(folder->key, key);
		HASH_ADD_STR(invariant->folders, key, folder);
	}
	const struct znode *child = tree_parent(invariant->tree, path)->children;
	while (child && strncmp(child->name, "live-", 5) != 0)
		child = child->next;
	if (!child)
		invariant_break(invariant, "claim %s is made in the folder of an incarnation that is not alive", path);
	if (node->run <= task->ran)
		invariant_break(invariant, "task %s is assigned as run %u, and run %u was started", task->key,
		    node->run, task->ran);
	if (is_asked(invariant, task, "\"end\":", invariant->led_zxid))
		invariant_break(invariant, "task %s is assigned, and was cancelled before its leader led", task->key);
	if (node->n <= folder->last_n)
		invariant_break(invariant, "claim number %llu of %s was used before", (unsigned long long)node->n, key);
	folder->last_n = node->n;
	if ((int)node->run != task->tries.runs + 1)
		invariant_break(invariant, "claim %s is for run %d, and %d are recorded", path, (int)node->run,
		    task->tries.runs);
	/*
	 * The leader adds its own clock to what it has seen of the servers': these differ by a thousandth at most.
	 * After a jump it needs some reports to know what time it is.
	 */
	int64_t slack_ms = 10 + (time_ms - invariant->first_ms) / 1000;
	if (task->tries.delay_ms && !invariant->jumped && time_ms - task->tries.at_ms < task->tries.delay_ms - slack_ms)
		invariant_break(invariant, "claim %s comes %lld ms after its last attempt, which asked for %lld", path,
		    (long long)(time_ms - task->tries.at_ms), (long long)task->tries.delay_ms);
	if (node->run == 1 && !invariant->jumped && time_ms < task->start_ms - slack_ms)
		invariant_break(invariant, "task %s is assigned %lld ms before its time", task->key,
		    (long long)(task->start_ms - time_ms));
	task->started_claim = false;
	if (wants_hold(invariant, task))
		invariant_break(invariant, "task %s is assigned, and its retry record says that it is to be held",
		    task->key);
	if (task->claims_ever++ == 0 && invariant->fifo) {
		if (invariant->debt_count == invariant->debt_room) {
			invariant->debt_room = invariant->debt_room ? invariant->debt_room * 2 : 256;
			invariant->debts =
			    need(realloc(invariant->debts, (size_t)invariant->debt_room * sizeof *invariant->debts));
		}
		invariant->debts[invariant->debt_count++] = (struct fifo_debt){ task, task->name, time_ms,
			blob_keep(tree_parent(invariant->tree, path)->blob) };
	}
}

/* Nobody gets more than there is. */
static void
look_at_needs(struct invariant *invariant, const struct itask *task)
{
	struct node claim;
	const char *why = path_parse(invariant->root, task->claim, &claim)
	    ? needs_exceeded(invariant->root, invariant->tree, &claim, invariant->slots)
	    : NULL;

	if (why)
		invariant_break(invariant, "task %s is one too many for worker %s: %s", task->key, claim.worker, why);
}

/* A suspect's claim is the only one of its folder. */
static void
look_at_company(struct invariant *invariant, const struct itask *task)
{
	for (const struct znode *child = tree_parent(invariant->tree, task->claim)->children; child;
	     child = child->next) {
		struct node node;

		if (!path_parse(invariant->root, child->path, &node) || node.kind != NODE_CLAIM ||
		    !strcmp(child->path, task->claim))
			continue;
		for (int place = 0; place < claim_count(&node); place++) {
			const struct node one = claim_at(&node, place);
			const struct itask *other = task_find(invariant, one.queue, one.seg, one.task.token);

			if (other != task && (node.range_size <= 1 || (other && other->claims)) &&
			    (task->suspect || (other && other->suspect)))
				invariant_break(invariant,
				    "task %s is assigned beside %s, and one of them is a suspect", task->key,
				    other ? other->key : child->path);
		}
	}
}

static void
look_at_retry(struct invariant *invariant, struct itask *task, const struct change *change)
{
	bool suspect = change->kind != CHANGE_DELETE && change->blob && strstr(change->blob->data, "\"suspect\":true");

	invariant->suspects += suspect - task->suspect;
	task->suspect = suspect;
}

/* Its worker may return and make it again; then numbers that the worker has never seen are free again. */
static void
folder_gone(struct invariant *invariant, const struct node *node)
{
	char key[KEY_MAX];
	struct folder *folder;

	snprintf(key, sizeof key, "%s.%s", node->worker, node->inc);
	HASH_FIND_STR(invariant->folders, key, folder);
	if (folder)
		folder->last_n = 0;
}

/* Whether nobody can take "not there" for "never was" in the segment of that result. */
static bool
tells_of_retention(const struct invariant *invariant, const struct node *node)
{
	const struct node segment = node_of_segment(NODE_DONE_SEG, node->queue, node->seg);
	const struct znode *folder = find_node(invariant, &segment);

	return !folder || folder->stat.version >= 2;
}

/* What the record of a queue says, as far as its end is concerned. */
static bool
queue_says(const struct invariant *invariant, const char *queue, const char *word)
{
	struct node node = node_of_queue(NODE_QUEUE, queue);
	const struct znode *znode = find_node(invariant, &node);

	return znode && znode->blob && strstr(znode->blob->data, word);
}

/* No worker may have anything to do in a queue that is deleted, and without force nobody waits in it. */
static void
queue_changed(struct invariant *invariant, const struct node *node, const struct blob *blob)
{
	const char *data = blob ? blob->data : "";

	if (strstr(data, "\"deleting\":true"))
		invariant->forced = strstr(data, "\"delete_force\":true") != NULL;
	if (!strstr(data, "\"deleted\":true"))
		return;
	struct node tasks_node = node_of_queue(NODE_TASKS, node->queue);
	const struct znode *tasks = find_node(invariant, &tasks_node);
	for (const struct znode *child = tasks ? tasks->children : NULL; child; child = child->next)
		if (child->stat.version == 0)
			invariant_break(invariant, "queue %s is deleted, and %s is open", node->queue, child->path);
	memset(invariant->keys, 0, sizeof invariant->keys);
	for (const struct itask *task = invariant->tasks; task; task = task->hh.next) {
		if (strcmp(task->queue, node->queue) != 0)
			continue;
		if (task->claims)
			invariant_break(invariant, "queue %s is deleted, and task %s has a claim", node->queue,
			    task->key);
		if (task->in_tasks && !invariant->forced)
			invariant_break(invariant, "queue %s is deleted without force, and task %s waits", node->queue,
			    task->key);
	}
}

/* Whether the claim is deleted by the incarnation that has it. */
static bool
by_own_worker(const struct invariant *invariant, const struct txn *txn, const struct node *claim)
{
	struct node node;

	for (int i = 0; txn->request && i < txn->request->op_count; i++) {
		const struct raw_op *op = &txn->request->ops[i];

		if (op->kind == OP_CHECK && path_parse(invariant->root, op->path, &node) && node.kind == NODE_LIVE &&
		    strcmp(node.worker, claim->worker) == 0 && strcmp(node.inc, claim->inc) == 0)
			return true;
	}
	return false;
}

/*
 * Whether the request has such an operation on this very znode: whoever finishes a task of many must know that it is
 * still his.
 */
static bool
looks_at(const struct txn *txn, const char *path)
{
	for (int i = 0; txn->request && i < txn->request->op_count; i++)
		if ((txn->request->ops[i].kind == OP_CHECK || txn->request->ops[i].kind == OP_DELETE) &&
		    strcmp(txn->request->ops[i].path, path) == 0)
			return true;
	return false;
}

/* The path that a claim has, or would have alone. */
static void
claim_name(const struct invariant *invariant, const struct node *claim, char path[PATH_BUFFER])
{
	const struct node alone = claim_range(claim, 1);

	path_write(invariant->root, &alone, false, path, PATH_BUFFER);
}

/*
 * One of the claims of a znode. Whoever has them may put them into other znodes, as long as nothing else of them
 * changes.
 */
static void
look_at_claim(struct invariant *invariant, const struct change *change, const struct txn *txn, const struct node *one,
    bool from_dispatcher)
{
	const struct node alone = claim_range(one, 1);
	struct itask *task = task_find(invariant, one->queue, one->seg, one->task.token);
	const bool many = one->range_size > 1;
	char name[PATH_BUFFER];

	claim_name(invariant, one, name);
	const bool same = task && strcmp(task->claim, name) == 0;
	if (many &&
	    (!task || (change->kind == CHANGE_DELETE && !(same && task->claims)) ||
		(change->kind == CHANGE_CREATE && !from_dispatcher && !task->in_tasks)))
		return; /* that one is over */
	task = task_touch(invariant, one);
	if (change->kind == CHANGE_DELETE) {
		task->claims--;
		task->unclaimed_now = true;
		task->unclaimed_own = by_own_worker(invariant, txn, one);
	} else if (change->kind == CHANGE_CREATE && same && task->unclaimed_now && task->unclaimed_own) {
		task->claims++;
		task->unclaimed_now = false;
	} else if (change->kind == CHANGE_CREATE) {
		claim_created(invariant, task, &alone, name, txn->time_ms, from_dispatcher);
	} else if (many) {
		invariant_break(invariant, "%s claims many tasks and has data", change->path);
	}
	if (change->kind == CHANGE_CREATE)
		snprintf(task->znode, sizeof task->znode, "%s", many ? change->path : "");
}

static void
look_at_claims(struct invariant *invariant, const struct change *change, const struct txn *txn, bool from_dispatcher)
{
	struct node znode;

	if (!path_parse(invariant->root, change->path, &znode) || znode.kind != NODE_CLAIM)
		return;
	for (int place = 0; place < claim_count(&znode); place++) {
		const struct node one = claim_at(&znode, place);

		look_at_claim(invariant, change, txn, &one, from_dispatcher);
	}
}

/* Its claim went away in this transaction. */
static void
look_at_unclaimed(struct invariant *invariant, struct itask *task)
{
	task->taken_back = task->started_claim && !task->unclaimed_own;
	if (task->running_exclusive && strcmp(task->running_claim, task->claim) == 0)
		invariant_break(invariant, "claim %s goes away while its exclusive attempt runs", task->claim);
	task->unclaimed_now = false;
}

/* What a stranger has changed in the inbox leaves it as a failure; ops: create, moved, delete, for each. */
static void
spoilt_gone(struct invariant *invariant, const struct change *gone, const struct txn *txn)
{
	struct node node;

	if (gone >= txn->changes + 2 && path_parse(invariant->root, gone[-2].path, &node) && node.kind == NODE_TASK)
		invariant_break(invariant, "task %s leaves the inbox, where it was changed",
		    task_touch(invariant, &node)->key);
}

/* Tasks that it does not name any more, or has never named before, if they are known. */
static void
request_changed(struct invariant *invariant, const struct node *node, const struct change *change)
{
	const bool create = change->kind == CHANGE_CREATE;
	const struct blob *blob = create ? change->blob : change->old;
	const char *text = blob ? blob->data : "";
	const bool cancels = strstr(text, "\"end\":\"cancelled\""), holds = strstr(text, "\"hold\":true"),
		   releases = strstr(text, "\"hold\":false");
	struct node one = *node;

	if (queue_says(invariant, node->queue, "\"deleting\":true") ||
	    queue_says(invariant, node->queue, "\"deleted\":true"))
		return;
	for (const char *at = NULL; invariant_asked(node, blob, &at, one.task.token);) {
		struct itask *task = task_find(invariant, node->queue, node->seg, one.task.token);

		if (!task || (change->kind == CHANGE_SET && names(node, change->blob, one.task.token)))
			continue;
		invariant->counts.cancelled += create && cancels;
		task->cancelled |= create && cancels;
		if (create || !invariant->from_dispatcher)
			continue;
		task_touch(invariant, &one);
		task->uncancelled_now |= cancels;
		/* of those that are dropped together the last one counts */
		if ((holds || releases) && change->czxid >= task->asked_zxid) {
			task->unheld_now = holds;
			task->unreleased_now = releases;
			task->asked_zxid = change->czxid;
		}
	}
}

/* The machines' clocks run a thousandth faster or slower at most. */
static int64_t
slack_of(const struct invariant *invariant, int64_t time_ms)
{
	return 10 + (time_ms - invariant->first_ms) / 1000;
}

static void
look_at_expired(struct invariant *invariant, const struct itask *task, int64_t time_ms)
{
	const int64_t by_ms =
	    task->start_by_ms || !task->job || !task->job->entry ? task->start_by_ms : task->job->entry->start_by_ms;

	if (!by_ms || (!invariant->jumped && time_ms < by_ms - slack_of(invariant, time_ms)))
		invariant_break(invariant, "task %s expires before its time", task->key);
	for (const struct itask *member = task->name.job ? task->job->members : NULL; member;
	     member = member->next_member)
		if (member->starts)
			invariant_break(invariant, "job %s expires, and %s has started", task->key, member->key);
	if (task->starts)
		invariant_break(invariant, "task %s expires, and it has started", task->key);
}

void
invariant_begins(struct invariant *invariant, const struct node *claim, int64_t time_ms)
{
	const struct itask *task = task_find(invariant, claim->queue, claim->seg, claim->task.token);

	if (task && task->start_by_ms && claim->run == 1 && !invariant->jumped &&
	    time_ms > task->start_by_ms + slack_of(invariant, time_ms))
		invariant_break(invariant, "task %s begins %lld ms too late", task->key,
		    (long long)(time_ms - task->start_by_ms));
}

static void
wait_changed(struct itask *task, const struct condition *condition, bool create)
{
	struct wait *wait = task->waits;

	if (create) {
		wait = need(calloc(1, sizeof *wait));
		wait->kind = condition->kind;
		snprintf(wait->key, sizeof wait->key, "%s", condition->text);
		wait->next = task->waits;
		task->waits = wait;
		return;
	}
	while (wait && (wait->kind != condition->kind || strcmp(wait->key, condition->text) != 0))
		wait = wait->next;
	if (wait)
		wait->gone_now = true;
}

/* The task that the condition names; NULL if there never was one. */
static struct itask *
awaited_by(const struct invariant *invariant, const struct wait *wait)
{
	struct itask *other;

	HASH_FIND_STR(invariant->tasks, wait->key, other);
	return other;
}

/* The after-fail conditions of a task, including those that this transaction deletes. */
struct after_fail {
	bool pending; /* one of the tasks has not ended */
	bool failed;  /* one has failed */
	bool proven;  /* ... and its result still exists */
	bool remains; /* one of the conditions is not deleted */
};

static struct after_fail
after_fail_of(const struct invariant *invariant, const struct itask *task)
{
	struct after_fail group = { 0 };

	for (const struct wait *wait = task->waits; wait; wait = wait->next) {
		const struct itask *other = awaited_by(invariant, wait);

		if (wait->kind != CONDITION_AFTER_FAIL)
			continue;
		group.remains |= !wait->gone_now;
		group.pending |= other && other->in_tasks;
		group.failed |= other && other->ended_failed;
		group.proven |= other && other->ended_failed && other->in_done;
	}
	return group;
}

static bool
waits_for_end(const struct itask *task, const char *key)
{
	for (const struct wait *wait = task->waits; wait; wait = wait->next)
		if (wait->kind == CONDITION_AFTER_ANY && !wait->gone_now && strcmp(wait->key, key) == 0)
			return true;
	return false;
}

/* Whether the leader may delete the condition while its task goes on. */
static bool
may_delete(const struct invariant *invariant, const struct itask *task, const struct wait *wait)
{
	const struct itask *other = awaited_by(invariant, wait);
	const struct after_fail group = after_fail_of(invariant, task);

	if (is_asked(invariant, task, "\"no_deps\":true", invariant->zxid))
		return true;
	if (other && other->in_tasks)
		return wait->kind == CONDITION_AFTER_FAIL && group.failed && waits_for_end(task, wait->key);
	if (wait->kind == CONDITION_AFTER_FAIL)
		return group.failed || group.remains;
	return wait->kind == CONDITION_AFTER_ANY || (other && other->ended_done);
}

/* Whether the condition can never be met. If a result is gone, it is unknown how its task ended. */
static bool
is_hopeless(const struct invariant *invariant, const struct itask *task, const struct wait *wait)
{
	struct itask *other = awaited_by(invariant, wait);

	if (wait->kind == CONDITION_AFTER_FAIL) {
		const struct after_fail group = after_fail_of(invariant, task);

		return !group.pending && !group.proven;
	}
	if (wait->kind == CONDITION_AFTER_ANY)
		return false;
	if (!other || !other->in_tasks)
		return !other || !other->ended_done || !other->in_done;
	if (other->judged_zxid != invariant->zxid) { /* many ways may lead to it */
		other->judged_zxid = invariant->zxid;
		other->hopeless = false;
		for (const struct wait *next = other->waits; next && !other->hopeless; next = next->next)
			other->hopeless = is_hopeless(invariant, other, next);
	}
	return other->hopeless;
}

/* ---- jobs ---- */

static bool
has_number(const char *numbers, uint32_t number)
{
	struct number_range range;

	while (*numbers && numbers_read(&numbers, &range))
		if (number >= range.first && number <= range.last)
			return true;
	return false;
}

static int
count_failures(const struct ijob *job)
{
	int count = 0;

	for (const struct itask *member = job->members; member; member = member->next_member)
		count += member->end && task_state_is_failure(member->end);
	return count;
}

/* Whether a member needs one that has not succeeded, or never can. */
static bool
lacks_needs(const struct itask *task)
{
	for (const struct itask *other = task->job->members; other; other = other->next_member)
		if (has_number(task->needs[0], other->number) &&
		    (other->end ? other->end != STATE_DONE : lacks_needs(other)))
			return true;
	return false;
}

/* Whether something about its job justifies skipping an entry or a member. */
static bool
job_skips(const struct invariant *invariant, const struct itask *task)
{
	const struct ijob *job = task->job;
	bool all_skipped = true;

	if (!job || !job->entry)
		return false;
	for (const struct wait *wait = job->entry->waits; wait; wait = wait->next)
		if (is_hopeless(invariant, job->entry, wait))
			return true;
	for (const struct itask *member = job->members; member; member = member->next_member)
		all_skipped &= member->end == STATE_SKIPPED;
	if (task == job->entry)
		return all_skipped;
	return task->has_skipped_itself || lacks_needs(task) ||
	    (!task->final && job->max_fails >= 0 && count_failures(job) > job->max_fails);
}

static bool
is_paused_job(struct invariant *invariant, const struct itask *entry)
{
	return entry->held ||
	    (!invariant->jumped && invariant->time_ms < entry->start_ms - slack_of(invariant, invariant->time_ms));
}

static bool
may_be_out_of_time(struct invariant *invariant, const struct ijob *job)
{
	const int64_t deadline_ms = job->assigned_ms + job->time_limit_ms;

	return job->time_limit_ms && job->assigned_ms &&
	    (invariant->jumped || invariant->time_ms >= deadline_ms - slack_of(invariant, invariant->time_ms));
}

/* J1, J3 and J4. */
static void
look_at_member_claim(struct invariant *invariant, const struct itask *task)
{
	struct ijob *job = task->job;
	const struct itask *entry = job->entry;
	int claims = 0, regular = 0;

	if (!job->assigned_ms)
		job->assigned_ms = invariant->time_ms;
	if (!entry || task == entry || !entry->in_tasks || entry->waits ||
	    (is_paused_job(invariant, entry) &&
		!(task->final &&
		    (is_asked(invariant, entry, "\"end\":", INT64_MAX) || may_be_out_of_time(invariant, job))))) {
		invariant_break(invariant, "task %s is assigned, and its job does not allow that", task->key);
		return;
	}
	if (!task->final && is_asked(invariant, entry, "\"end\":", invariant->led_zxid))
		invariant_break(invariant, "task %s is assigned, and its job was cancelled before its leader led",
		    task->key);
	for (const struct itask *other = job->members; other; other = other->next_member) {
		claims += other->claims;
		regular += other->final ? 0 : other->claims;
		if ((has_number(task->needs[0], other->number) && other->end != STATE_DONE) ||
		    ((has_number(task->needs[1], other->number) || (task->final && !other->final)) && other->in_tasks))
			invariant_break(invariant, "task %s is assigned, and still needs %s", task->key, other->key);
	}
	if (job->max_running && claims > job->max_running)
		invariant_break(invariant, "job %s has %d claims, and a limit of %d", entry->key, claims,
		    job->max_running);
	if (job->max_running && job->max_fails >= 0 && !task->final &&
	    count_failures(job) + regular > job->max_fails + job->max_running)
		invariant_break(invariant, "task %s is assigned after too many failures of its job", task->key);
}

static void
job_condition_changed(struct invariant *invariant, const struct node *node, bool create)
{
	const struct condition *condition = &node->condition;

	if (condition->kind == CONDITION_NEEDS || condition->kind == CONDITION_NEEDS_ANY)
		snprintf(task_touch(invariant, node)->needs[condition->kind == CONDITION_NEEDS_ANY], NAME_MAX_BYTES,
		    "%s", condition->text);
	else if (condition->kind == CONDITION_FINAL)
		task_touch(invariant, node)->final = true;
	else if (condition->kind == CONDITION_AFTER)
		task_touch(invariant, node)->has_after = true;
	else if (condition->kind == CONDITION_MAX_RUNNING)
		job_of(invariant, node->task.token)->max_running = create ? atoi(condition->text) : 0;
	else if (condition->kind == CONDITION_MAX_FAILS)
		job_of(invariant, node->task.token)->max_fails = atoi(condition->text);
	else if (condition->kind == CONDITION_TIME_LIMIT)
		job_of(invariant, node->task.token)->time_limit_ms = 1000LL * atoi(condition->text);
}

/* Notes how a member has ended. J5: a job ends after its members, and its result tells the truth about them. */
static void
job_task_ended(struct invariant *invariant, struct itask *task, const struct blob *blob)
{
	struct arena arena = { 0 };
	int counts[STATES] = { 0 };
	int unneeded = 0;
	int left_out = 0;
	struct record record;
	const char *why;

	if (!task->job || task->end || !record_decode(&arena, REC_RESULT, blob->data, blob->len, &record, &why)) {
		arena_free(&arena);
		return;
	}
	task->end = record.result.outcome.state;
	task->unneeded = record.result.outcome.reason_code == END_NOTHING_TO_DO;
	task->has_skipped_itself = task->unneeded && record.result.outcome.has_exit;
	if (task->name.job) {
		const struct rec_job *told = record.result.job;

		for (const struct itask *member = task->job->members; member; member = member->next_member) {
			counts[member->end]++;
			unneeded += member->unneeded;
			left_out += member->has_after && member->end == STATE_SKIPPED && !member->unneeded;
			if (told && member->end > STATE_DONE &&
			    !has_number(told->members[member->end] ? told->members[member->end] : "", member->number))
				invariant_break(invariant, "the result of job %s omits %s", task->key, member->key);
		}
		if (!told || memcmp(counts, told->counts, sizeof counts) != 0 ||
		    (task->end == STATE_DONE && counts[STATE_DONE] + unneeded != told->size) ||
		    (task->end == STATE_FAILED && counts[STATE_DONE] + unneeded == told->size) ||
		    (task->end == STATE_TIMEOUT &&
			(!counts[STATE_CANCELLED] || !may_be_out_of_time(invariant, task->job))) ||
		    task->unneeded != (task->end == STATE_DONE && unneeded > 0) || find_job_record(invariant, task))
			invariant_break(invariant, "the result of job %s is not true: %s", task->key, blob->data);
		if (unneeded && task->end != STATE_DONE && task->end != STATE_CANCELLED && task->end != STATE_TIMEOUT &&
		    !count_failures(task->job) && !left_out)
			invariant_break(invariant, "job %s had nothing to do, and is not done: %s", task->key,
			    blob->data);
	}
	arena_free(&arena);
}

/* J2: only the members of a job that can never be accepted are removed without a result. */
static void
look_at_job_task(struct invariant *invariant, struct itask *task)
{
	if (task->claimed_now && task->claims)
		look_at_member_claim(invariant, task);
	if (!task->in_tasks && !task->results && !task->job->entry && !find_job_record(invariant, task))
		task->by_hand = task->job->abandoned = true;
}

static bool
has_lost_schedule(const struct invariant *invariant, const struct itask *task)
{
	if (!task->turn[0])
		return false;
	const struct node node = node_schedule(NODE_SCHEDULE, "default", task->turn);
	const struct znode *znode = find_node(invariant, &node);

	return !znode || znode->stat.czxid > task->turn_zxid;
}

static bool
is_unchecked_turn(const char *text)
{
	int width;

	return sscanf(text, "%*[^.].%*[0-9].m%*c.%*[0-9].%d", &width) == 1 && width != 1;
}

/* The leader skips such a try; see "Stored jobs" in PROTOCOL.md. */
static bool
is_unchecked_try_of_stored_job(const struct invariant *invariant, const struct itask *task)
{
	if (!task->has_unchecked_turn)
		return false;
	const struct node node = node_schedule(NODE_SCHEDULE, "default", task->turn);
	const struct znode *znode = find_node(invariant, &node);
	struct arena arena = { 0 };
	struct record record;
	const char *why;
	const bool is_stored_job = znode &&
	    record_decode(&arena, REC_SCHEDULE, znode->blob->data, znode->blob->len, &record, &why) &&
	    strcmp(record.schedule.times, "@never") == 0;

	arena_free(&arena);
	return is_stored_job;
}

/* Only the leader deletes such conditions: when they are met, or with their task. */
static void
look_at_waits(struct invariant *invariant, struct itask *task)
{
	bool hopeless = has_lost_schedule(invariant, task) || is_unchecked_try_of_stored_job(invariant, task);

	for (const struct wait *wait = task->waits; wait; wait = wait->next) {
		hopeless |= is_hopeless(invariant, task, wait);
		if (wait->gone_now && task->in_tasks && !task->by_hand && !may_delete(invariant, task, wait))
			invariant_break(invariant, "task %s does not wait for %s any more, which has not ended so",
			    task->key, wait->key);
	}
	if (task->waits && task->claims > 0 && task->claimed_now && !task->waits->gone_now)
		invariant_break(invariant, "task %s waits for %s, and it has a claim", task->key, task->waits->key);
	if (task->ended_skipped && task->deleted_now && !hopeless && !job_skips(invariant, task))
		invariant_break(invariant, "task %s is skipped, and could have started", task->key);
	for (struct wait **at = &task->waits, *wait; (wait = *at);) {
		if (!wait->gone_now) {
			at = &wait->next;
			continue;
		}
		*at = wait->next;
		free(wait);
	}
}

/* Lists find a failure only by its label. */
static void
check_label(struct invariant *invariant, const struct node *result, const struct itask *task, const struct blob *blob)
{
	const struct task_id id = task_id_of(result->queue, result->seg, result->task.token);
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	if (record_decode(&arena, REC_RESULT, blob->data, strlen(blob->data), &record, &why)) {
		const enum task_state state = record.result.outcome.state;
		const struct node label = node_label(&id, state);

		if (state != STATE_DONE && state != STATE_CANCELLED && !find_node(invariant, &label))
			invariant_break(invariant, "the result of %s has no label", task->key);
	}
	arena_free(&arena);
}

/* Whether the result is that of an inbox entry or a hook that the leader has rejected. */
static bool
is_rejection(const struct blob *result)
{
	return strstr(result->data, "\"reason_code\":\"Invalid\"") ||
	    strstr(result->data, "\"reason_code\":\"QueueFull\"") ||
	    strstr(result->data, "\"reason_code\":\"Unsigned\"");
}

/* The idempotency key of a retry expires, so the old result needs its label from the start. */
static void
check_retry_label(struct invariant *invariant, const struct blob *key)
{
	char text[ID_MAX + 1];
	const char *of = strstr(key->data, "\"retry of ");
	struct task_id id;

	if (!of)
		return;
	of += strlen("\"retry of ");
	snprintf(text, sizeof text, "%.*s", (int)strcspn(of, "\""), of);
	if (!id_parse(text, &id))
		return;
	const struct node result = node_of_token(NODE_RESULT, id.queue, id.seg, id.token);
	const struct node label = node_label(&id, LABEL_RETRIED);

	if (find_node(invariant, &result) && !find_node(invariant, &label))
		invariant_break(invariant, "%s is retried, and its result has no label that shows it", text);
}

static void
note_inbox_entry(struct invariant *invariant, const char *name, int64_t time_ms)
{
	struct inbox_entry *entry;

	HASH_FIND_STR(invariant->inbox, name, entry);
	if (!entry) {
		entry = need(calloc(1, sizeof *entry + strlen(name) + 1));
		strcpy(entry->name, name);
		HASH_ADD_STR(invariant->inbox, name, entry);
	}
	entry->created_ms = time_ms;
}

/* A task from the inbox was submitted when its entry was created. */
static void
note_move(struct invariant *invariant, const char *name, const struct blob *moved)
{
	const struct inbox_entry *entry;
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	HASH_FIND_STR(invariant->inbox, name, entry);
	if (entry && record_decode(&arena, REC_MOVED, moved->data, moved->len, &record, &why)) {
		const struct task_id *id = &record.moved.id;
		struct itask *task = task_find(invariant, id->queue, id->seg, id->token);

		/* An entry with a used idempotency key refers to an older task. */
		if (task && task->is_touched && task->submitted_ms == invariant->time_ms)
			task->submitted_ms = entry->created_ms;
	}
	arena_free(&arena);
}

static bool
writes_task_with_time(const struct txn *txn)
{
	for (const struct change *change = txn->changes; change < txn->changes + txn->change_count; change++)
		if (change->blob && strstr(change->path, "/tasks/") && strstr(change->blob->data, "\"at\":"))
			return true;
	return false;
}

static void
check_submission_time(struct invariant *invariant, const struct itask *task, const struct blob *result)
{
	const char *field = strstr(result->data, "\"submitted\":\"");
	char time[25];

	time_write(task->submitted_ms, time);
	/* An unsuccessful result lacks its task if that could not be read, and the time is then unknown too. */
	if (!field && !strstr(result->data, "\"state\":\"done\"") && !strstr(result->data, "\"task"))
		return;
	if (!field) {
		invariant_break(invariant, "the result of %s has no submission time", task->key);
		return;
	}
	const int order = strncmp(field + strlen("\"submitted\":\""), time, strlen(time));
	const bool is_exact = !task->client_clock && !invariant_has_jumped(invariant);

	if (task->submitted_ms && (order > 0 || (order < 0 && is_exact)))
		invariant_break(invariant, "%s was submitted at %s, but its result has %.38s", task->key, time, field);
}

static void
look_at_change(struct invariant *invariant, const struct change *change, const struct txn *txn, int *inbox_gone,
    int *inbox_kept)
{
	struct node node;
	struct itask *task;
	bool create = change->kind == CHANGE_CREATE, delete = change->kind == CHANGE_DELETE;

	if (!path_parse(invariant->root, change->path, &node))
		return;
	switch (node.kind) {
	case NODE_TASK:
		task = task_touch(invariant, &node);
		if (create) {
			task->created_ms = txn->time_ms;
			if (!task->submitted_ms) {
				task->submitted_ms = txn->time_ms;
				task->client_clock = invariant->client_clock;
			}
			task_created(invariant, task, &node, change->blob);
		} else if (delete) {
			task->in_tasks = false;
			task->deleted_now = true;
			task->by_hand |= queue_says(invariant, node.queue, "\"deleted\":true");
		} else {
			task_changed(invariant, task, change->blob);
		}
		break;
	case NODE_BATCH:
		if (create)
			batch_created(invariant, &node, change->blob);
		break;
	case NODE_RESULT:
		task = task_touch(invariant, &node);
		if (create) {
			task->in_done = true;
			invariant->counts.results++;
			if (!task->accepted && is_rejection(change->blob)) {
				const char *at = change->blob->data;

				task->accepted = true;
				(*inbox_kept)++;
				set_serial(invariant, task, next_serial(&at));
			}
			if (!task->accepted)
				invariant_break(invariant, "a result of %s, which was never accepted", task->key);
			if (task->results++)
				invariant_break(invariant, "a second result of %s", task->key);
			task->ended_cancelled = strstr(change->blob->data, "\"state\":\"cancelled\"");
			if (strstr(change->blob->data, "\"state\":\"expired\""))
				look_at_expired(invariant, task, txn->time_ms);
			task->ended_done = strstr(change->blob->data, "\"state\":\"done\"");
			task->ended_skipped = strstr(change->blob->data, "\"state\":\"skipped\"");
			task->ended_failed = !task->ended_done && !task->ended_skipped && !task->ended_cancelled;
			if (!task->ended_done)
				check_label(invariant, &node, task, change->blob);
			check_submission_time(invariant, task, change->blob);
			job_task_ended(invariant, task, change->blob);
		} else if (delete) {
			task->in_done = false;
			invariant->counts.retention++;
			if (!tells_of_retention(invariant, &node))
				invariant_break(invariant, "the result of %s is removed from an unmarked folder",
				    task->key);
		}
		break;
	case NODE_LABEL:
		node.kind = NODE_RESULT;
		/* A client may label a result that has just been removed, or the members of a job. */
		if (create && node.state != LABEL_RETRIED && node.state != LABEL_DISMISSED &&
		    !find_node(invariant, &node))
			invariant_break(invariant, "the label %s is created without a result", change->path);
		if (delete &&!tells_of_retention(invariant, &node))
			invariant_break(invariant, "the label %s is removed before retention has begun", change->path);
		if (delete &&find_node(invariant, &node))
			invariant_break(invariant, "the label %s is removed before its result", change->path);
		break;
	case NODE_KEY:
		if (create && change->blob)
			check_retry_label(invariant, change->blob);
		break;
	case NODE_ASSIGNMENT:
		if (delete)
			folder_gone(invariant, &node);
		break;
	case NODE_RETRY:
		task = task_find(invariant, node.queue, node.seg, node.task.token);
		if (task)
			look_at_retry(invariant, task, change);
		/* Only an operator changes the record on its own; a daemon changes the claim with it. */
		if (task && task->edited_by_hand && txn->change_count == 1)
			break;
		if (task && delete)
			task->tries = (struct tries){ 0 };
		else if (task)
			retry_written(invariant, task, change, txn->time_ms);
		break;
	case NODE_CONDITION:
		if (create || delete)
			task_touch(invariant, &node)->freed_ms = txn->time_ms;
		job_condition_changed(invariant, &node, create);
		if (node.condition.kind == CONDITION_HOLD && (create || delete))
			task_touch(invariant, &node)->held = create;
		if (node.condition.kind == CONDITION_ON)
			strcpy(task_touch(invariant, &node)->on, create ? node.condition.text : "");
		if (node.condition.kind == CONDITION_TURN && create) {
			sscanf(node.condition.text, "%64[^.]", task_touch(invariant, &node)->turn);
			task_touch(invariant, &node)->turn_zxid = txn->zxid;
			task_touch(invariant, &node)->has_unchecked_turn = is_unchecked_turn(node.condition.text);
		}
		if (node.condition.kind == CONDITION_DRAIN)
			task_touch(invariant, &node)->drains = create;
		if (node.condition.kind == CONDITION_AT)
			task_touch(invariant, &node)->start_ms = create ? node.condition.time_ms : 0;
		if (node.condition.kind == CONDITION_START_BY && create)
			task_touch(invariant, &node)->start_by_ms = node.condition.time_ms;
		if (node.condition.kind >= CONDITION_AFTER && node.condition.kind <= CONDITION_AFTER_FAIL &&
		    (create || delete))
			wait_changed(task_touch(invariant, &node), &node.condition, create);
		if (delete &&queue_says(invariant, node.queue, "\"deleted\":true"))
			task_touch(invariant, &node)->by_hand = true; /* all of it goes, in any order */
		break;
	case NODE_REQUEST:
		request_changed(invariant, &node, change);
		break;
	case NODE_SEGMENT:
		invariant->counts.segments += create;
		touch_queue(invariant, node.queue);
		break;
	case NODE_TASKS:
		touch_queue(invariant, node.queue);
		break;
	case NODE_QUEUE:
		if (change->kind == CHANGE_SET)
			queue_changed(invariant, &node, change->blob);
		break;
	case NODE_INBOX_TASK:
		if (create)
			note_inbox_entry(invariant, node.text, txn->time_ms);
		/* A client may delete its own entry. */
		if (invariant->from_dispatcher && !queue_says(invariant, node.queue, "\"deleted\":true"))
			*inbox_gone += delete;
		if (delete &&change->version > 0)
			spoilt_gone(invariant, change, txn);
		break;
	case NODE_MOVED_TASK:
		if (!delete &&change->blob)
			note_move(invariant, node.text, change->blob);
		*inbox_kept += !delete; /* an entry whose name was used before replaces the record */
		invariant->counts.moved += create;
		break;
	default:
		break;
	}
}

static void
look_at_task(struct invariant *invariant, struct itask *task, const struct txn *txn)
{
	int places = task->in_tasks + task->in_done;

	if (task->job)
		look_at_job_task(invariant, task);
	/* its end alone takes it out of there */
	if (task->claims == 1 && *task->znode && !task->in_tasks && !task->claimed_now) {
		task->claims = 0;
		task->unclaimed_now = !task->by_hand;
		task->unclaimed_own = true;
		if (!task->by_hand && !looks_at(txn, task->znode))
			invariant_break(invariant, "task %s ends, and %s was not looked at", task->key, task->znode);
	}
	if (task->unclaimed_now)
		look_at_unclaimed(invariant, task);
	if (places > 1)
		invariant_break(invariant, "task %s is in tasks and done", task->key);
	if (places == 0 && task->accepted && task->results == 0 && !task->by_hand)
		invariant_break(invariant, "task %s is nowhere", task->key);
	if (task->claims > 1)
		invariant_break(invariant, "task %s has %d claims", task->key, task->claims);
	if (task->claims > 0 && !task->in_tasks && (!task->by_hand || task->claimed_now))
		invariant_break(invariant, "claim %s is for a task that is not in tasks", task->claim);
	look_at_waits(invariant, task);
	if (task->taken_back && task->in_tasks && is_treated(invariant, task->name.class_hash, TREAT_FAIL))
		invariant_break(invariant, "task %s has started, its worker is lost, and it does not end", task->key);
	if (task->taken_back && task->in_tasks && is_treated(invariant, task->name.class_hash, TREAT_HOLD) &&
	    !task->held && !wants_hold(invariant, task))
		invariant_break(invariant, "task %s has started, its worker is lost, and it is not held", task->key);
	if (task->taken_back && is_treated(invariant, task->name.class_hash, TREAT_HOLD))
		task->lost_hold_zxid = txn->zxid;
	task->taken_back = false;
	if (task->claimed_now && task->claims)
		look_at_needs(invariant, task);
	if (task->claimed_now && task->claims && invariant->suspects)
		look_at_company(invariant, task);
	if (task->uncancelled_now && task->in_tasks && !task->by_hand)
		invariant_break(invariant, "the request to cancel %s is dropped, and it lives", task->key);
	/* Of hold and release the later one counts. */
	bool still_asked =
	    (task->unheld_now || task->unreleased_now) && is_asked(invariant, task, "\"hold\":", INT64_MAX);
	if (task->unheld_now && task->in_tasks && !task->held && !still_asked)
		invariant_break(invariant, "the request to hold %s is dropped, and it is not held", task->key);
	/* A release has no effect on a running task, and does not undo a hold that a later loss causes. */
	if (task->unreleased_now && task->in_tasks && (task->held || wants_hold(invariant, task)) && !still_asked &&
	    task->lost_hold_zxid < task->asked_zxid)
		invariant_break(invariant, "the request to release %s is dropped, and it is held", task->key);
	if (task->held && task->claims > 0 && (!task->edited_by_hand || task->claimed_now))
		invariant_break(invariant, "task %s is held, and it has a claim", task->key);
	if (task->claims < 0)
		invariant_break(invariant, "task %s has lost a claim that it never had", task->key);
}

static void
look_at_queue(struct invariant *invariant, const char *queue)
{
	struct node node = node_of_queue(NODE_TASKS, queue);
	const struct znode *tasks = find_node(invariant, &node);
	int open = 0;
	uint32_t open_seg = 0;

	if (!tasks || queue_says(invariant, queue, "\"deleting\":true") ||
	    queue_says(invariant, queue, "\"deleted\":true"))
		return;
	for (const struct znode *child = tasks->children; child; child = child->next) {
		struct node segment;

		name_parse(&node, child->name, &segment);
		if (segment.kind == NODE_SEGMENT && child->stat.version == 0) {
			open++;
			open_seg = segment.seg;
		}
	}
	if (open != 1)
		invariant_break(invariant, "queue %s has %d open segments", queue, open);
	const char *tail = tasks->blob ? strstr(tasks->blob->data, "\"tail\":") : NULL;
	if (!tail || (uint32_t)strtoul(tail + 7, NULL, 10) != open_seg)
		invariant_break(invariant, "queue %s: segment %u is open, but tasks holds %s", queue, open_seg,
		    tasks->blob ? tasks->blob->data : "nothing");
}

static bool
is_structure(enum node_kind kind)
{
	switch (kind) {
	case NODE_ROOT:
	case NODE_CANDIDATES:
	case NODE_WORKERS:
	case NODE_LOGKEYS:
	case NODE_STORE:
	case NODE_STOREKEYS:
	case NODE_ASSIGN:
	case NODE_QUEUES:
	case NODE_RETIRED_ALL:
	case NODE_DRAIN:
	case NODE_LIMITS:
	case NODE_ROSTER:
	case NODE_ACTIVITY:
	case NODE_QUEUE:
	case NODE_CLASSES:
	case NODE_INBOX:
	case NODE_MOVED:
	case NODE_TASKS:
	case NODE_SEGMENT:
	case NODE_RETRY_ALL:
	case NODE_RETRY_SEG:
	case NODE_DONE_ALL:
	case NODE_DONE_SEG:
	case NODE_REQUESTS:
	case NODE_KEYS:
	case NODE_HOOKS:
	case NODE_SIGNING_KEY:
	case NODE_QUEUE_PAUSE:
	case NODE_CURSORS:
	case NODE_JOBS:
		return true;
	default:
		return false;
	}
}

static bool
candidate_number(const char *name, uint64_t *number)
{
	const char *at = strstr(name, "-n_");

	if (!at)
		return false;
	*number = strtoull(at + 3, NULL, 10);
	return true;
}

/* Who leads from this transaction on. */
static void
look_at_election(struct invariant *invariant, const struct txn *txn)
{
	char path[PATH_BUFFER];
	uint64_t number, least = UINT64_MAX;
	const char *lowest = "";

	snprintf(path, sizeof path, "%s/candidates", invariant->root);
	const struct znode *election = tree_find(invariant->tree, path);
	for (const struct znode *child = election ? election->children : NULL; child; child = child->next)
		if (candidate_number(child->name, &number) && number < least) {
			least = number;
			lowest = child->name;
		}
	if (strcmp(lowest, invariant->lowest) == 0)
		return;
	snprintf(invariant->lowest, sizeof invariant->lowest, "%s", lowest);
	invariant->led_zxid = txn->zxid;
}

/* A dispatcher's write begins with a check of its candidate, which is the lowest one; but for standing for
 * election, leaving, and making what is missing of the tree. */
static void
look_at_leader(struct invariant *invariant, const struct txn *txn)
{
	const struct raw_request *request = txn->request;
	struct node node;
	bool harmless = true;

	for (int i = 0; i < request->op_count && harmless; i++) {
		const struct raw_op *op = &request->ops[i];

		if (strcmp(op->path, invariant->root) == 0)
			continue;
		bool ours = path_parse(invariant->root, op->path, &node);
		if (op->kind == OP_CREATE && strstr(op->path, "/candidates/"))
			continue;
		harmless = (ours && op->kind == OP_CREATE && is_structure(node.kind)) || op->kind == OP_CHECK ||
		    (op->kind == OP_DELETE && ours && node.kind == NODE_CANDIDATE) ||
		    (!ours && op->kind == OP_CREATE && strncmp(invariant->root, op->path, strlen(op->path)) == 0);
	}
	if (harmless)
		return;
	const struct raw_op *first = &request->ops[0];
	if (first->kind != OP_CHECK || !path_parse(invariant->root, first->path, &node) ||
	    node.kind != NODE_CANDIDATE) {
		invariant_break(invariant, "a dispatcher writes without a check of its candidate: %s",
		    request->ops[0].path);
		return;
	}
	const struct znode *mine = tree_find(invariant->tree, first->path);
	uint64_t number, other;
	if (!mine || mine->stat.owner != txn->session || !candidate_number(mine->name, &number)) {
		invariant_break(invariant, "a dispatcher checks a candidate that is not its own: %s", first->path);
		return;
	}
	for (const struct znode *child = mine->parent->children; child; child = child->next)
		if (candidate_number(child->name, &other) && other < number)
			invariant_break(invariant, "%s writes as leader, but %s is lower", mine->name, child->name);
}

/* Whether it could have been assigned for some time by then. */
static bool
could_start(const struct itask *task, int64_t by_ms)
{
	by_ms -= FIFO_GRACE_MS;
	return task->created_ms < by_ms && task->freed_ms < by_ms && task->start_ms < by_ms && !task->held &&
	    !task->waits;
}

static bool
fits_as_well(const struct invariant *invariant, const struct itask *other, const struct itask *task)
{
	const struct node a = node_task(other->queue, other->seg, &other->name),
			  b = node_task(task->queue, task->seg, &task->name);

	return needs_no_more(invariant->root, invariant->tree, &a, &b);
}

/*
 * The worker reports that tasks like this one fail there at once: others get them first, and it gets what comes behind
 * them.
 */
static bool
fails_there(const struct itask *task, const struct blob *report)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;
	bool fails = false;

	if (report && record_decode(&arena, REC_REPORT, report->data, report->len, &record, &why))
		for (int i = 0; i < record.report.streak_count; i++) {
			const struct streak *streak = &record.report.streaks[i];

			fails |= streak->class_hash == task->name.class_hash && !strcmp(streak->queue, task->queue) &&
			    streak->failed >= streak_limit(streak->worst);
		}
	arena_free(&arena);
	return fails;
}

/* Whoever was claimed some time ago: nobody who should have been first still waits for a first claim. */
static void
look_at_fifo(struct invariant *invariant, int64_t time_ms)
{
	while (invariant->debt_head < invariant->debt_count &&
	    invariant->debts[invariant->debt_head].claimed_ms + FIFO_GRACE_MS < time_ms) {
		const struct fifo_debt *debt = &invariant->debts[invariant->debt_head++];

		for (int i = 0; i < invariant->order_count; i++) {
			const struct itask *other = invariant->order[i];

			if (other->in_tasks && other->claims_ever == 0 && !other->cancelled &&
			    could_start(other, debt->claimed_ms) && strcmp(other->queue, debt->task->queue) == 0 &&
			    /* Classes of one priority take turns. */
			    (other->name.priority != debt->name.priority ||
				other->name.class_hash == debt->name.class_hash) &&
			    task_order(other->seg, &other->name, debt->task->seg, &debt->name) < 0 &&
			    fits_as_well(invariant, other, debt->task) && !fails_there(other, debt->report))
				invariant_break(invariant, "task %s was assigned before %s", debt->task->key,
				    other->key);
		}
		blob_drop(debt->report);
	}
}

void
invariant_txn(struct invariant *invariant, const struct txn *txn, bool from_dispatcher)
{
	int inbox_gone = 0, inbox_kept = 0;

	invariant->zxid = txn->zxid;
	invariant->time_ms = txn->time_ms;
	invariant->client_clock = !from_dispatcher && writes_task_with_time(txn);
	invariant->from_dispatcher = from_dispatcher;
	if (!invariant->first_ms)
		invariant->first_ms = txn->time_ms;
	if (txn->rc != RC_OK) {
		invariant->counts.refused++;
		return;
	}
	invariant->touched = NULL;
	invariant->queue_count = 0;
	/* Payloads of batches before the tasks that need them. */
	for (int pass = 0; pass < 2; pass++)
		for (int i = 0; i < txn->change_count; i++) {
			bool batch = strstr(txn->changes[i].path, "/b.") != NULL;

			if (batch == (pass == 0))
				look_at_change(invariant, &txn->changes[i], txn, &inbox_gone, &inbox_kept);
		}
	for (int i = 0; i < txn->change_count; i++)
		look_at_claims(invariant, &txn->changes[i], txn, from_dispatcher);
	look_at_election(invariant, txn);
	if (inbox_gone > inbox_kept)
		invariant_break(invariant, "%d inbox tasks are gone, %d were accepted", inbox_gone, inbox_kept);
	for (struct itask *task = invariant->touched; task; task = task->touched) {
		task->is_touched = false;
		look_at_task(invariant, task, txn);
		task->claimed_now = task->deleted_now = task->uncancelled_now = task->unheld_now =
		    task->unreleased_now = false;
		task->asked_zxid = 0;
	}
	for (int i = 0; i < invariant->queue_count; i++)
		look_at_queue(invariant, invariant->queues[i]);
	if (from_dispatcher && txn->request)
		look_at_leader(invariant, txn);
	if (invariant->fifo)
		look_at_fifo(invariant, txn->time_ms);
}

/* A worker that has not noticed a restore yet may use such a claim until its lease ends. */
static bool
is_forgotten(const struct invariant *invariant, const struct itask *task, const struct node *claim)
{
	char path[PATH_BUFFER];

	claim_name(invariant, claim, path);
	return fence_cmp(claim->fence, task->lost_fence) <= 0 && (!task->claims || strcmp(task->claim, path) != 0);
}

/* An exclusive attempt begins to make progress. verb: "starts" or "resumes". */
static void
run_exclusive(struct invariant *invariant, struct itask *task, const struct node *claim, const char *verb)
{
	char path[PATH_BUFFER];

	claim_name(invariant, claim, path);
	if (task->running_exclusive++)
		invariant_break(invariant, "two copies of %s run at once: %s and %s", task->key, task->running_claim,
		    path);
	strcpy(task->running_claim, path);
	if ((!task->claims || strcmp(task->claim, path) != 0) && !task->by_hand &&
	    !is_forgotten(invariant, task, claim))
		invariant_break(invariant, "%s %s, but its claim is gone", path, verb);
}

int
invariant_started(struct invariant *invariant, const struct node *claim, bool exclusive)
{
	struct itask *task = task_find(invariant, claim->queue, claim->seg, claim->task.token);

	invariant->counts.starts++;
	if (!task) {
		invariant_break(invariant, "%s.%u.%s starts, which was never accepted", claim->queue, claim->seg,
		    claim->task.token);
		return 0;
	}
	task->running++;
	if (!is_forgotten(invariant, task, claim)) {
		task->starts++;
		task->started_claim = true;
		if (claim->run > task->ran)
			task->ran = claim->run;
	}
	if (is_treated(invariant, claim->task.class_hash, TREAT_ONCE) && task->starts > 1)
		invariant_break(invariant, "task %s is at most once and starts again", task->key);
	if (exclusive)
		run_exclusive(invariant, task, claim, "starts");
	return task->running;
}

void
invariant_thawed(struct invariant *invariant, const struct node *claim)
{
	struct itask *task = task_find(invariant, claim->queue, claim->seg, claim->task.token);

	if (!task)
		return;
	task->running++;
	run_exclusive(invariant, task, claim, "resumes");
}

void
invariant_text(struct invariant *invariant, const struct node *claim, const char *text)
{
	const struct itask *task = task_find(invariant, claim->queue, claim->seg, claim->task.token);
	char limit[24];

	limit_of(text, limit);
	if (task && strcmp(limit, task->limit) != 0 && !is_forgotten(invariant, task, claim))
		invariant_break(invariant, "task %s starts with the time limit '%s', not '%s'", task->key, limit,
		    task->limit);
	if (task && strstr(text, "\"job_files\":true") && !strstr(text, "\"job_shared\":{\""))
		invariant_break(invariant, "task %s starts without the shared fields of its job", task->key);
}

bool
invariant_had_priority(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token,
    int priority)
{
	const struct itask *task = task_find(invariant, queue, seg, token);

	return task && task->priorities & 1u << priority;
}

/* The exclusive attempt of this claim is none any more, if it was one. */
static void
not_exclusive(struct invariant *invariant, struct itask *task, const struct node *claim)
{
	char path[PATH_BUFFER];

	claim_name(invariant, claim, path);
	if (task->running_exclusive && strcmp(task->running_claim, path) == 0) {
		task->running_exclusive--;
		task->running_claim[0] = '\0';
	}
}

void
invariant_halted(struct invariant *invariant, const struct node *claim)
{
	struct itask *task = task_find(invariant, claim->queue, claim->seg, claim->task.token);

	if (!task)
		return;
	if (--task->running == 0)
		task->stopping = false;
	not_exclusive(invariant, task, claim);
}

void
invariant_stopping(struct invariant *invariant, const struct node *claim)
{
	struct itask *task = task_find(invariant, claim->queue, claim->seg, claim->task.token);

	if (task)
		task->stopping = true;
}

void
invariant_excused(struct invariant *invariant, const struct node *claim)
{
	struct itask *task = task_find(invariant, claim->queue, claim->seg, claim->task.token);

	if (task)
		not_exclusive(invariant, task, claim);
}

/* ---- restores ---- */

static void *
duplicate(const void *from, size_t size)
{
	return memcpy(need(malloc(size + 1)), from ? from : "", size);
}

static struct itask *
task_in(const struct invariant *invariant, const struct itask *like)
{
	return like ? task_find(invariant, like->queue, like->seg, like->name.token) : NULL;
}

static void
copy_tasks(struct invariant *copy, const struct invariant *from)
{
	for (const struct itask *old = from->tasks; old; old = old->hh.next) {
		struct itask *task = duplicate(old, sizeof *old);

		for (struct wait **wait = &task->waits; *wait; wait = &(*wait)->next)
			*wait = duplicate(*wait, sizeof **wait);
		HASH_ADD_STR(copy->tasks, key, task);
		if (task->serial)
			HASH_ADD(hh_serial, copy->by_serial, serial, sizeof task->serial, task);
	}
	for (const struct ijob *old = from->jobs; old; old = old->hh.next) {
		struct ijob *job = duplicate(old, sizeof *old);

		job->entry = task_in(copy, old->entry);
		job->members = task_in(copy, old->members);
		HASH_ADD(hh, copy->jobs, token, TOKEN_LEN, job);
	}
	for (struct itask *task = copy->tasks; task; task = task->hh.next) {
		task->job = task->job ? job_of(copy, task->job->token) : NULL;
		task->next_member = task_in(copy, task->next_member);
	}
	for (int i = 0; i < KEYS; i++)
		copy->keys[i] = task_in(copy, from->keys[i]);
}

struct invariant *
invariant_copy(const struct invariant *from)
{
	struct invariant *copy = duplicate(from, sizeof *from);

	copy->inbox = NULL;
	for (const struct inbox_entry *entry = from->inbox; entry; entry = entry->hh.next)
		note_inbox_entry(copy, entry->name, entry->created_ms);
	assert(!from->fifo);
	copy->tasks = copy->by_serial = NULL;
	copy->folders = NULL;
	copy->batches = NULL;
	copy->jobs = NULL;
	copy->order = NULL;
	copy->order_count = copy->order_room = 0;
	copy->broken = NULL;
	copy_tasks(copy, from);
	for (const struct folder *old = from->folders; old; old = old->hh.next) {
		struct folder *folder = duplicate(old, sizeof *old);

		HASH_ADD_STR(copy->folders, key, folder);
	}
	for (const struct waiting_batch *old = from->batches; old; old = old->hh.next) {
		struct waiting_batch *batch = duplicate(old, sizeof *old);

		batch->tasks = duplicate(old->tasks, (size_t)old->count * sizeof *old->tasks);
		HASH_ADD_STR(copy->batches, key, batch);
	}
	return copy;
}

struct invariant *
invariant_restore(struct invariant *now, const struct invariant *copy)
{
	struct invariant *restored = invariant_copy(copy);

	restored->restored = true;
	restored->jumped = now->jumped;
	restored->counts = now->counts;
	restored->broken = now->broken ? need(strdup(now->broken)) : NULL;
	restored->broken_kind = now->broken_kind;
	for (const struct itask *old = now->tasks; old; old = old->hh.next) {
		const struct node node = node_task(old->queue, old->seg, &old->name);
		struct itask *task = task_touch(restored, &node);

		task->is_touched = false;
		task->lost_fence = fence_cmp(old->fence, old->lost_fence) > 0 ? old->fence : old->lost_fence;
		task->running = old->running;
		task->running_exclusive = old->running_exclusive;
		strcpy(task->running_claim, old->running_claim);
	}
	invariant_free(now);
	return restored;
}

/* How many claims a znode is; those of many tasks that are over count for nothing. */
static int
claims_known(struct invariant *invariant, const struct node *znode, const char *path)
{
	char name[PATH_BUFFER];
	int count = 0;

	for (int place = 0; place < claim_count(znode); place++) {
		const struct node one = claim_at(znode, place);
		const struct itask *task = task_find(invariant, one.queue, one.seg, one.task.token);

		claim_name(invariant, &one, name);
		if (task && task->claims == 1 && strcmp(task->claim, name) == 0)
			count++;
		else if (znode->range_size <= 1 || (task && task->in_tasks))
			invariant_break(invariant, "scan: claim %s is not known", path);
	}
	return count;
}

/* Counts what the tree holds of a task, by walking all of it. */
static void
walk(struct invariant *invariant, const struct znode *at, int *tasks, int *claims)
{
	struct node node;

	if (path_parse(invariant->root, at->path, &node)) {
		struct itask *task = task_find(invariant, node.queue, node.seg, node.task.token);

		*tasks += node.kind == NODE_TASK;
		if (node.kind == NODE_TASK && (!task || !task->in_tasks))
			invariant_break(invariant, "scan: %s is not known", at->path);
		if (node.kind == NODE_CLAIM)
			*claims += claims_known(invariant, &node, at->path);
		if (node.kind == NODE_RESULT && (!task || !task->in_done))
			invariant_break(invariant, "scan: %s is not known", at->path);
	}
	for (const struct znode *child = at->children; child; child = child->next)
		walk(invariant, child, tasks, claims);
}

void
invariant_scan(struct invariant *invariant)
{
	const struct znode *root = tree_find(invariant->tree, invariant->root);
	int tasks = 0, claims = 0;

	if (!root)
		return;
	walk(invariant, root, &tasks, &claims);
	for (struct itask *task = invariant->tasks; task; task = task->hh.next) {
		tasks -= task->in_tasks;
		claims -= task->claims;
	}
	if (tasks || claims)
		invariant_break(invariant, "scan: %d tasks and %d claims too many in the tree", tasks, claims);
}

const char *
invariant_task_name(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token)
{
	static char text[32];
	const struct itask *task = task_find(invariant, queue, seg, token);

	if (!task || !task->serial)
		return token;
	snprintf(text, sizeof text, "t%llu", (unsigned long long)task->serial);
	return text;
}

bool
invariant_accepted(const struct invariant *invariant, uint64_t serial, char id[64])
{
	struct itask *task;

	HASH_FIND(hh_serial, invariant->by_serial, &serial, sizeof serial, task);
	if (task && id)
		snprintf(id, 64, "%.63s", task->key);
	return task != NULL;
}

bool
invariant_has_result(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token)
{
	const struct itask *task = task_find(invariant, queue, seg, token);

	return task && task->results > 0;
}

bool
invariant_cancelled(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token)
{
	const struct itask *task = task_find(invariant, queue, seg, token);

	return task && task->ended_cancelled;
}

bool
invariant_by_hand(struct invariant *invariant, uint64_t serial, char *path, size_t size)
{
	struct itask *task;

	HASH_FIND(hh_serial, invariant->by_serial, &serial, sizeof serial, task);
	if (!task || !task->in_tasks)
		return false;
	struct node node = node_task(task->queue, task->seg, &task->name);
	task->by_hand = true;
	return path_write(invariant->root, &node, false, path, size) > 0;
}

void
invariant_edit_by_hand(struct invariant *invariant, uint64_t serial)
{
	struct itask *task;

	HASH_FIND(hh_serial, invariant->by_serial, &serial, sizeof serial, task);
	if (task)
		task->edited_by_hand = true;
}

bool
invariant_removed(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token)
{
	const struct itask *task = task_find(invariant, queue, seg, token);

	return task && task->by_hand;
}

enum phase
invariant_phase(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token)
{
	const struct itask *task = task_find(invariant, queue, seg, token);

	if (!task || !task->accepted)
		return PHASE_NONE;
	if (!task->in_tasks)
		return PHASE_ENDED;
	if (task->claims == 0)
		return task->held ? PHASE_HELD
		    : task->tries.delay_ms && invariant->time_ms < task->tries.at_ms + task->tries.delay_ms
		    ? PHASE_DELAYED
		    : PHASE_WAITING;
	return task->running == 0 ? PHASE_CLAIMED : task->stopping ? PHASE_STOPPING : PHASE_RUNNING;
}

bool
invariant_treated(const struct invariant *invariant, const char *queue, uint32_t seg, const char *token,
    enum treatment treatment)
{
	const struct itask *task = task_find(invariant, queue, seg, token);

	return task && is_treated(invariant, task->name.class_hash, treatment);
}
