/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.c: checks the job rules J1 to J6; see job.h.
 */
#include "tests/audit/checker/job.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/condition.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"

enum job_phase {
	JOB_UNKNOWN, /* the log has not shown jobs/<job> */
	JOB_SUBMITTING,
	JOB_ABANDONED,
	JOB_ACCEPTED,
	JOB_ENDED,
};

enum member_state {
	NO_MEMBER,
	LIVE_MEMBER,
	STATE_DONE,
	STATE_CANCELLED,
	STATE_SKIPPED,
	STATE_FAILED, /* this state and the following ones count towards max-fails */
	STATE_TIMEOUT,
	STATE_LOST,
	STATE_EXPIRED,
	STATES
};

static const char *const state_words[STATES] = { [STATE_DONE] = "done",
	[STATE_CANCELLED] = "cancelled",
	[STATE_SKIPPED] = "skipped",
	[STATE_FAILED] = "failed",
	[STATE_TIMEOUT] = "timeout",
	[STATE_LOST] = "lost",
	[STATE_EXPIRED] = "expired" };

struct job {
	char name[QUEUE_NAME_MAX + TOKEN_LEN + 2]; /* "<queue>/<token>" */
	enum job_phase phase;
	bool complete; /* the log shows the creation of all its members */
	bool by_hand;  /* an operator changed it, so it is no longer checked */
	int64_t accepted_zxid;
	int64_t changed_ms; /* when its phase last changed, or a member ended */
	struct task *entry; /* the job's entry; NULL unless it is known and live */
	int size;           /* number of members according to the job's record */
	int created;        /* number of members created in the log */
	int counts[STATES]; /* number of members in each state */
	int live_ordinary;  /* live members that are not final */
	int claimed;        /* members that have a claim */
	int failed;         /* members that count towards max-fails */
	int unneeded;       /* skipped members that had nothing to do */
	uint8_t *states;    /* by member number; retention may remove the results before the job ends */
	uint32_t room;
	char *met; /* cache of the last "needs" condition found to be met; a whole stage shares it */
	UT_hash_handle hh;
};

/* Converts the name of a final state. An unknown name counts as a failure. */
static enum member_state
parse_state(const char *word)
{
	for (enum member_state state = STATE_DONE; state < STATES; state++)
		if (strcmp(word, state_words[state]) == 0)
			return state;
	return STATE_FAILED;
}

/* Returns the job, and creates it on first use. token belongs to the job or to one of its members. */
static struct job *
get_job(struct audit *audit, const char *queue, const char *token)
{
	struct job *job;
	char name[sizeof job->name];

	snprintf(name, sizeof name, "%s/%.*s", queue, TOKEN_LEN, token);
	HASH_FIND_STR(audit->jobs, name, job);
	if (!job) {
		job = xcalloc(1, sizeof *job);
		strcpy(job->name, name);
		HASH_ADD_STR(audit->jobs, name, job);
	}
	return job;
}

/* Returns the job of a member, or NULL for any other task. Stores the member's number unless number is NULL. */
static struct job *
job_of_member(struct audit *audit, const struct task *task, uint32_t *number)
{
	return token_is_member(task->key.token, NULL, number) ? get_job(audit, task->key.queue, task->key.token) : NULL;
}

static enum member_state
member_state(const struct job *job, uint32_t number)
{
	return number < job->room ? job->states[number] : NO_MEMBER;
}

static void
set_member_state(struct job *job, uint32_t number, enum member_state state)
{
	if (number >= job->room) {
		job->states = xreallocarray(job->states, number + 1, 2);
		memset(job->states + job->room, NO_MEMBER, (number + 1) * 2 - job->room);
		job->room = (number + 1) * 2;
	}
	job->counts[job->states[number]]--;
	job->counts[state]++;
	job->states[number] = (uint8_t)state;
}

static void
set_phase(const struct audit *audit, struct job *job, enum job_phase phase)
{
	job->phase = phase;
	job->changed_ms = audit->now_ms;
}

/* Returns true if the log proves that the job has not been accepted. */
static bool
is_unaccepted(const struct audit *audit, const struct job *job)
{
	return job->phase == JOB_UNKNOWN ? audit->totals.whole : job->phase < JOB_ACCEPTED;
}

/* ---- jobs/<job> and marks ---- */

static bool
has_entry_change(const struct step *step, enum change_kind kind, const struct node *record)
{
	return step_find(step, kind, NODE_TASK, record->queue, UINT32_MAX, record->task.token);
}

static void
record_created(struct step *step, struct job *job, const struct change *change, const struct node *node)
{
	const bool replaces = step_find(step, CHANGE_DELETE, NODE_JOB, node->queue, UINT32_MAX, node->task.token);

	if (job->phase != JOB_UNKNOWN && !replaces)
		finding_fault(step, "J2", "job %s is created a second time", job->name);
	job->complete |= !replaces && step->actor != ACTOR_IMPORT;
	set_phase(step->audit, job, change->ephemeral ? JOB_SUBMITTING : JOB_ACCEPTED);
	if (change->ephemeral)
		return;
	job->accepted_zxid = step->txn->zxid;
	if (step->actor != ACTOR_IMPORT && !has_entry_change(step, CHANGE_CREATE, node))
		finding_fault(step, "J2", "job %s is accepted without an entry", job->name);
}

static void
record_deleted(struct step *step, struct job *job, const struct change *change, const struct node *node)
{
	if (job->phase == JOB_SUBMITTING) {
		set_phase(step->audit, job, JOB_ABANDONED); /* unless the transaction goes on to accept it */
		return;
	}
	if (job->phase == JOB_UNKNOWN && step->actor != ACTOR_LEADER)
		return;
	if (step->actor != ACTOR_LEADER)
		session_by_hand(step, &job->by_hand, "J5", change->path, "deleted");
	else if (!has_entry_change(step, CHANGE_DELETE, node) && !queue_may_be_deleted(step->audit, node->queue))
		finding_fault(step, "J5", "%s is deleted before the job ends", change->path);
	set_phase(step->audit, job, JOB_ENDED);
}

static void
record_changed(struct step *step, struct job *job, const struct change *change, const struct node *node)
{
	double size;

	if (change->kind == CHANGE_DELETE) {
		record_deleted(step, job, change, node);
		return;
	}
	if (change->kind == CHANGE_CREATE)
		record_created(step, job, change, node);
	if (job->accepted_zxid != step->txn->zxid) {
		if (change->kind == CHANGE_SET && step->actor != ACTOR_LEADER)
			session_by_hand(step, NULL, "I6", change->path, "changed");
	} else if (record_number(record_read(step->audit, change), "size", &size) && size >= 0 && size <= INT32_MAX) {
		job->size = (int)size;
	}
}

static void
mark_changed(struct step *step, struct job *job, const struct change *change, const struct node *mark)
{
	struct node member = *mark;
	uint32_t first = 0;

	if (step->actor != ACTOR_LEADER && (step->actor != ACTOR_WORKER || change->kind != CHANGE_CREATE)) {
		session_by_hand(step, &job->by_hand, "J6", change->path, "changed");
	} else if (change->kind == CHANGE_CREATE) {
		const char *word = strrchr(change->path, '.') + 1;

		if (strcmp(word, "orphans") == 0)
			return;
		token_is_member(mark->task.token, NULL, &first);
		for (uint32_t number = first; number <= mark->last; number++) {
			token_of_member(mark->task.token, number, member.task.token);
			struct task *task = task_touch(step->audit, &member);

			if (strcmp(word, "unneeded") == 0)
				task->marked_unneeded = true;
			else
				task->marked_now = (uint8_t)parse_state(word);
		}
	} else if ((job->phase == JOB_SUBMITTING || job->phase == JOB_ACCEPTED) && !job->by_hand &&
	    !step_find(step, CHANGE_DELETE, NODE_JOB, mark->queue, UINT32_MAX, strchr(job->name, '/') + 1) &&
	    !queue_may_be_deleted(step->audit, mark->queue)) {
		finding_fault(step, "J6", "%s is deleted before its job has ended", change->path);
	}
}

void
job_check_change(struct step *step, const struct change *change, const struct node *node)
{
	struct job *job = get_job(step->audit, node->queue, node->task.token);

	if (node->kind == NODE_JOB)
		record_changed(step, job, change, node);
	else if (node->kind == NODE_MARK)
		mark_changed(step, job, change, node);
	else if (change->kind == CHANGE_SET || (change->kind == CHANGE_DELETE && step->actor != ACTOR_LEADER))
		session_by_hand(step, &job->by_hand, "I6", change->path, "changed");
}

void
job_abandon(struct audit *audit, const struct node *node)
{
	set_phase(audit, get_job(audit, node->queue, node->task.token), JOB_ABANDONED);
}

bool
job_is_abandoned(struct audit *audit, const struct task *task)
{
	const struct job *job = job_of_member(audit, task, NULL);

	return job && (job->phase == JOB_ABANDONED || job->phase == JOB_UNKNOWN || job->by_hand);
}

/* ---- claims ---- */

/* Returns the number in the entry's condition of that kind, or -1. */
static long
entry_limit(const struct job *job, enum condition_kind kind)
{
	const struct task_condition *condition = job->entry ? condition_of_kind(job->entry, kind) : NULL;

	return condition ? strtol(strchr(condition->word, '.') + 1, NULL, 10) : -1;
}

/*
 * J3: checks max-running and max-fails. A member counts as running until the leader knows how it ended, so the failed
 * and running members together can exceed max-fails by at most max-running.
 */
static void
check_limits(struct step *step, const struct job *job, const struct task *task)
{
	const long max_running = entry_limit(job, CONDITION_MAX_RUNNING);
	const long max_fails = entry_limit(job, CONDITION_MAX_FAILS);

	if (max_running <= 0)
		return;
	if (job->claimed >= max_running)
		finding_fault(step, "J3", "member %s is assigned while %d others have a claim; the limit is %ld",
		    audit_task_id(task), job->claimed, max_running);
	else if (max_fails >= 0 && job->complete && !task->final &&
	    job->failed + job->claimed >= max_fails + max_running)
		finding_fault(step, "J3", "member %s is assigned after %d members have failed; the limit is %ld",
		    audit_task_id(task), job->failed, max_fails);
}

/* Returns the first member in ranges such as "0-9,12" that has not ended as the condition requires, or -1. */
static long
find_unmet(const struct job *job, const char *ranges, enum condition_kind kind)
{
	char *end;

	do {
		const long first = strtol(ranges, &end, 10), last = *end == '-' ? strtol(end + 1, &end, 10) : first;

		for (long number = first; number <= last && number < (long)job->room; number++)
			if (job->states[number] == LIVE_MEMBER ||
			    (job->states[number] > STATE_DONE && kind == CONDITION_NEEDS))
				return number;
		ranges = end + 1;
	} while (*end == ',');
	return -1;
}

static void
check_needs(struct step *step, struct job *job, const struct task *task, const struct task_condition *condition)
{
	if (job->met && strcmp(job->met, condition->word) == 0)
		return;
	const long unmet = find_unmet(job, strchr(condition->word, '.') + 1, condition->kind);
	if (unmet >= 0) {
		finding_fault(step, "J4", "member %s is assigned, although member %ld, which it needs, %s",
		    audit_task_id(task), unmet, job->states[unmet] == LIVE_MEMBER ? "has not ended" : "is not done");
		return;
	}
	free(job->met);
	job->met = xstrdup(condition->word);
}

static void
check_member_claim(struct step *step, struct job *job, const struct task *task, const struct node *claim)
{
	if (is_unaccepted(step->audit, job))
		finding_fault(step, "J1", "member %s is assigned, although its job was not accepted",
		    audit_task_id(task));
	/* Final members still run after a cancel or a time limit. If the entry predates the log, the cancel may too. */
	if (job->entry &&
	    !(task->final &&
		(job->entry->end_asked || !job->entry->born || entry_limit(job, CONDITION_TIME_LIMIT) > 0)))
		condition_check_entry(step, job->entry, task, claim);
	check_limits(step, job, task);
	if (task->final && job->live_ordinary)
		finding_fault(step, "J4", "final member %s is assigned while %d others have not ended",
		    audit_task_id(task), job->live_ordinary);
	for (const struct task_condition *condition = task->conditions; condition; condition = condition->next)
		if (condition->kind == CONDITION_NEEDS || condition->kind == CONDITION_NEEDS_ANY)
			check_needs(step, job, task, condition);
}

void
job_check_claim(struct step *step, struct task *task, const struct node *claim)
{
	struct job *job = job_of_member(step->audit, task, NULL);

	if (claim->task.job)
		finding_fault(step, "J1", "the entry of job %s is assigned to a worker", audit_task_id(task));
	if (!job)
		return;
	if (!job->by_hand)
		check_member_claim(step, job, task, claim);
	job->claimed += !task->counts_as_running;
	task->counts_as_running = true;
}

/* ---- checks after the transaction ---- */

static bool
has_ended_now(const struct step *step, const struct task *task)
{
	return task->just_deleted && task->ended_zxid == step->txn->zxid;
}

static void
member_created(struct step *step, struct job *job, struct task *task, uint32_t number)
{
	const bool in_time = job->phase == JOB_SUBMITTING || job->accepted_zxid == step->txn->zxid ||
	    (job->phase == JOB_UNKNOWN && !step->audit->totals.whole) || step->actor == ACTOR_IMPORT;

	if (!in_time)
		finding_fault(step, "J2", "member %s is created while its job is not being submitted",
		    audit_task_id(task));
	if (member_state(job, number) != NO_MEMBER) {
		finding_fault(step, "J2", "job %s has member %u twice", job->name, number);
		return;
	}
	set_member_state(job, number, LIVE_MEMBER);
	task->final = condition_of_kind(task, CONDITION_FINAL) != NULL;
	job->live_ordinary += !task->final;
	job->created++;
}

static void
member_deleted(struct step *step, struct job *job, const struct task *task, uint32_t number)
{
	const enum member_state state = has_ended_now(step, task) ? parse_state(task->state) : NO_MEMBER;

	if (state == NO_MEMBER && !task->removed && !job->by_hand)
		finding_fault(step, "J2", "member %s is removed without a result, although its job was not abandoned",
		    audit_task_id(task));
	if (member_state(job, number) == LIVE_MEMBER)
		job->live_ordinary -= !task->final;
	job->failed += state >= STATE_FAILED;
	job->changed_ms = step->txn->wall_ms;
	set_member_state(job, number, state);
}

static void
check_mark(struct step *step, const struct task *task)
{
	const bool wants_mark = has_ended_now(step, task) && parse_state(task->state) != STATE_DONE;

	if (wants_mark && task->marked_now != parse_state(task->state))
		finding_fault(step, "J6", "member %s ends as %s without a mark for that state", audit_task_id(task),
		    task->state);
	else if (!wants_mark && task->marked_now)
		finding_fault(step, "J6", "member %s is marked as %s, but does not end in that state",
		    audit_task_id(task), state_words[task->marked_now]);
}

/* Returns the result that this transaction creates for a task, or NULL. */
static const json_t *
read_result(struct step *step, const struct task *task)
{
	const struct node *result =
	    step_find(step, CHANGE_CREATE, NODE_RESULT, task->key.queue, task->key.seg, task->key.token);

	return result ? record_read(step->audit, &step->txn->changes[result - step->nodes]) : NULL;
}

/* J6: the mark "unneeded" agrees with the result. Only a worker can create the first such mark of a job. */
static void
check_unneeded(struct step *step, struct job *job, const struct task *task)
{
	const bool is_skipped = has_ended_now(step, task) && parse_state(task->state) == STATE_SKIPPED;
	const char *code =
	    is_skipped ? json_string_value(json_object_get(read_result(step, task), "reason_code")) : NULL;
	const bool is_unneeded = code && strcmp(code, "NothingToDo") == 0;

	if (is_unneeded && !task->marked_unneeded)
		finding_fault(step, "J6", "member %s had nothing to do, but is not marked as unneeded",
		    audit_task_id(task));
	else if (!is_unneeded && task->marked_unneeded)
		finding_fault(step, "J6", "member %s is marked as unneeded, but its result does not say so",
		    audit_task_id(task));
	else if (is_unneeded && step->actor == ACTOR_LEADER && job->complete && !job->unneeded)
		finding_fault(step, "J6", "member %s is marked as unneeded, but no member had nothing to do",
		    audit_task_id(task));
	job->unneeded += is_unneeded;
}

static void
check_member(struct step *step, struct job *job, struct task *task, uint32_t number)
{
	job->by_hand |= task->by_hand;
	task->in_job = true;
	if (task->just_created && !task->just_deleted) /* creation plus deletion is a priority change */
		member_created(step, job, task, number);
	if (task->just_deleted && !task->in_tasks)
		member_deleted(step, job, task, number);
	if (!job->by_hand) {
		check_mark(step, task);
		check_unneeded(step, job, task);
	}
	task->marked_now = 0;
	task->marked_unneeded = false;
	if (task->counts_as_running && !task->claims) {
		task->counts_as_running = false;
		job->claimed--;
	}
}

static void
check_summary(struct step *step, const struct job *job, const struct task *entry, const json_t *summary)
{
	const json_t *counts = json_object_get(summary, "counts");

	for (enum member_state state = STATE_DONE; state < STATES; state++) {
		const long long count = json_integer_value(json_object_get(counts, state_words[state]));

		if (count != job->counts[state])
			finding_fault(step, "J5", "the result of job %s counts %lld members as %s, but the log has %d",
			    audit_task_id(entry), count, state_words[state], job->counts[state]);
	}
	const bool has_succeeded = job->counts[STATE_DONE] + job->unneeded == job->size;

	if ((parse_state(entry->state) >= STATE_FAILED && has_succeeded) ||
	    (parse_state(entry->state) == STATE_DONE && !has_succeeded))
		finding_fault(step, "J5", "job %s ends as %s, although %d of its %d members are done",
		    audit_task_id(entry), entry->state, job->counts[STATE_DONE], job->size);
}

static void
check_job_result(struct step *step, const struct job *job, const struct task *entry)
{
	if (job->phase != JOB_ENDED)
		finding_fault(step, "J5", "job %s ends, but its record is not deleted", audit_task_id(entry));
	if (job->counts[LIVE_MEMBER])
		finding_fault(step, "J5", "job %s ends while %d of its members have not ended", audit_task_id(entry),
		    job->counts[LIVE_MEMBER]);
	else if (job->complete)
		check_summary(step, job, entry, json_object_get(read_result(step, entry), "job"));
}

static void
check_entry(struct step *step, struct job *job, struct task *entry)
{
	job->by_hand |= entry->by_hand;
	job->entry = entry->in_tasks ? entry : NULL;
	entry->in_job = true;
	if (job->by_hand || step->actor == ACTOR_IMPORT)
		return;
	if (has_ended_now(step, entry))
		check_job_result(step, job, entry);
	if (!entry->just_created || entry->just_deleted)
		return;
	if (job->accepted_zxid != step->txn->zxid)
		finding_fault(step, "J2", "the entry of job %s is created without its record", audit_task_id(entry));
	else if (job->complete && job->created != job->size)
		finding_fault(step, "J2", "job %s is accepted with %d of its %d members", audit_task_id(entry),
		    job->created, job->size);
}

void
job_check(struct step *step)
{
	struct audit *audit = step->audit;
	struct job *job;
	uint32_t number;

	for (struct task *task = audit->touched; task; task = task->touched)
		if ((job = job_of_member(audit, task, &number)))
			check_member(step, job, task, number);
	for (struct task *task = audit->touched; task; task = task->touched)
		if (task->name.job)
			check_entry(step, get_job(audit, task->key.queue, task->key.token), task);
}

/* ---- checks at the end of the log ---- */

void
job_end(struct audit *audit)
{
	const int64_t since_ms = audit->now_ms - LEFT_GRACE_MS;

	for (const struct job *job = audit->jobs; job; job = job->hh.next)
		if (job->phase == JOB_ABANDONED && job->counts[LIVE_MEMBER] && job->changed_ms < since_ms)
			finding_end(audit, "I20", 0, "job %s was abandoned, but %d of its members were not removed",
			    job->name, job->counts[LIVE_MEMBER]);
	for (const struct task *task = audit->tasks; task; task = task->hh.next) {
		const struct job *job = job_of_member(audit, task, NULL);

		if (job && task->ended_ms && parse_state(task->state) != STATE_DONE &&
		    ((job->phase != JOB_ENDED && job->phase != JOB_ABANDONED) || job->changed_ms >= since_ms))
			queue_segment(audit, task->key.queue, task->key.seg)->empty_ms = 0;
	}
}

void
job_forget_all(struct audit *audit)
{
	struct job *job, *next;

	HASH_ITER (hh, audit->jobs, job, next) {
		HASH_DEL(audit->jobs, job);
		free(job->states);
		free(job->met);
		free(job);
	}
}
