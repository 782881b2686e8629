/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ledger.c: reads a ledger of task executions and compares it with the log; see ledger.h.
 */
#include "tests/audit/checker/ledger.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/client_log.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/queue.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/task.h"

#define LEDGER_LINE_MAX 4096
#define NS_PER_MS 1000000
#define EFFECT_GRACE_MS 1000 /* allowed difference between the clocks of a host and of the servers */
#define EARLY_GRACE_MS 50    /* a transaction is stamped in whole milliseconds, before its commit */
#define WAKE_MS 1000         /* time in which a runner that resumes kills the attempts whose lease has ended */

/* A claim of a task, as recorded in the log. */
struct assignment {
	struct fence fence;
	uint32_t run;
	char worker[WORKER_NAME_MAX + INC_MAX + 2];
	int64_t from_ms, to_ms; /* to_ms 0 = the claim still exists */
	struct assignment *next;
};

struct evidence {
	struct assignment *assignments;
	struct fence fence; /* fencing token in the result */
	bool ended, has_exit;
	int exit_code;
};

/* A process of a task, as recorded in the ledger. */
struct ran {
	char id[ID_MAX + 1];
	uint32_t attempt;
	struct fence fence;
	char worker[WORKER_NAME_MAX + INC_MAX + 2], boot[40];
	long pid;
	int64_t from_ns, to_ns; /* time since boot of its first and last ledger line */
	int64_t from_wall_ns, to_wall_ns;
	bool started, ended;
	int code;
	struct ran *next; /* next process of the same task */
};

struct effects {
	char id[ID_MAX + 1];
	struct ran *first;
	UT_hash_handle hh;
};

static bool
same_fence(struct fence a, struct fence b)
{
	return a.leader == b.leader && a.counter == b.counter;
}

/* ---- evidence from the log ---- */

static struct evidence *
evidence_of(const struct step *step, struct task *task)
{
	if (!step->audit->totals.has_ledger)
		return NULL;
	if (!task->evidence)
		task->evidence = xcalloc(1, sizeof *task->evidence);
	return task->evidence;
}

void
ledger_forget(struct task *task)
{
	struct assignment *assignment;

	while (task->evidence && (assignment = task->evidence->assignments)) {
		task->evidence->assignments = assignment->next;
		free(assignment);
	}
	free(task->evidence);
	task->evidence = NULL;
}

void
ledger_assigned(const struct step *step, struct task *task, const struct node *claim)
{
	struct evidence *evidence = evidence_of(step, task);

	if (!evidence)
		return;
	struct assignment *assignment = xcalloc(1, sizeof *assignment);
	assignment->fence = claim->fence;
	assignment->run = claim->run;
	snprintf(assignment->worker, sizeof assignment->worker, "%s.%s", claim->worker, claim->inc);
	assignment->from_ms = step->txn->wall_ms;
	assignment->next = evidence->assignments;
	evidence->assignments = assignment;
}

void
ledger_taken(const struct step *step, struct task *task, const struct node *claim)
{
	struct evidence *evidence = evidence_of(step, task);

	for (struct assignment *assignment = evidence ? evidence->assignments : NULL; assignment;
	     assignment = assignment->next)
		if (same_fence(assignment->fence, claim->fence))
			assignment->to_ms = step->txn->wall_ms;
}

void
ledger_ended(const struct step *step, struct task *task, const struct change *change)
{
	struct evidence *evidence = evidence_of(step, task);
	char fence[40];
	double code;

	if (!evidence)
		return;
	const json_t *record = record_read(step->audit, change);
	evidence->ended = true;
	if (record_string(record, "fence", fence, sizeof fence))
		fence_parse(fence, &evidence->fence);
	evidence->has_exit = record_number(record, "exit", &code);
	evidence->exit_code = evidence->has_exit ? (int)code : 0;
}

/* ---- reading the ledger ---- */

struct line {
	char what[8], id[ID_MAX + 1], fence[40], worker[WORKER_NAME_MAX + INC_MAX + 2], host[256], boot[40], code[16];
	unsigned attempt;
	long pid;
	int64_t boot_ns, wall_ns;
};

static bool
read_line(const char *text, struct line *line)
{
	char version[8];

	return sscanf(text, "%7s %7s %66s %u %39s %73s %255s %39s %ld %" SCNd64 " %" SCNd64 " %15s", version,
		   line->what, line->id, &line->attempt, line->fence, line->worker, line->host, line->boot, &line->pid,
		   &line->boot_ns, &line->wall_ns, line->code) == 12 &&
	    strcmp(version, "zkq1") == 0 &&
	    (strcmp(line->what, "start") == 0 || strcmp(line->what, "beat") == 0 || strcmp(line->what, "end") == 0);
}

static struct ran *
effect_of(struct audit *audit, const struct line *line, struct fence fence)
{
	struct effects *effects;

	HASH_FIND_STR(audit->effects, line->id, effects);
	if (!effects) {
		effects = xcalloc(1, sizeof *effects);
		strcpy(effects->id, line->id);
		HASH_ADD_STR(audit->effects, id, effects);
	}
	for (struct ran *effect = effects->first; effect; effect = effect->next)
		if (effect->pid == line->pid && same_fence(effect->fence, fence) &&
		    strcmp(effect->boot, line->boot) == 0)
			return effect;
	struct ran *effect = xcalloc(1, sizeof *effect);
	strcpy(effect->id, line->id);
	strcpy(effect->worker, line->worker);
	strcpy(effect->boot, line->boot);
	effect->attempt = line->attempt;
	effect->fence = fence;
	effect->pid = line->pid;
	effect->from_ns = effect->to_ns = line->boot_ns;
	effect->from_wall_ns = effect->to_wall_ns = line->wall_ns;
	effect->next = effects->first;
	effects->first = effect;
	return effect;
}

static void
record_line(struct audit *audit, const struct line *line)
{
	struct fence fence = { 0 };

	fence_parse(line->fence, &fence);
	struct ran *effect = effect_of(audit, line, fence);
	if (line->boot_ns > effect->to_ns) {
		effect->to_ns = line->boot_ns;
		effect->to_wall_ns = line->wall_ns;
	}
	if (strcmp(line->what, "start") == 0) {
		audit->totals.starts++;
		effect->started = true;
	} else if (strcmp(line->what, "end") == 0) {
		effect->ended = true;
		effect->code = atoi(line->code);
	}
}

char *
ledger_read(struct audit *audit, FILE *file)
{
	char text[LEDGER_LINE_MAX];
	struct line line;

	audit->totals.has_ledger = true;
	for (long number = 1; fgets(text, sizeof text, file); number++) {
		if (text[strspn(text, " \n")] == '\0')
			continue;
		if (!read_line(text, &line))
			return xasprintf(
			    "line %ld: expected 'zkq1 start|beat|end ID ATTEMPT FENCE WORKER HOST BOOT PID BOOTTIME"
			    " WALLTIME CODE'",
			    number);
		record_line(audit, &line);
	}
	return NULL;
}

static int
count_starts(const struct effects *effects)
{
	int starts = 0;

	for (const struct ran *effect = effects->first; effect; effect = effect->next)
		starts += effect->started;
	return starts;
}

void
ledger_free(struct audit *audit)
{
	struct effects *effects, *next;
	struct ran *effect;

	HASH_ITER (hh, audit->effects, effects, next) {
		while ((effect = effects->first)) {
			effects->first = effect->next;
			free(effect);
		}
		HASH_DEL(audit->effects, effects);
		free(effects);
	}
}

/* ---- comparison ---- */

static const struct assignment *
assignment_of(const struct task *task, const struct ran *effect)
{
	for (const struct assignment *assignment = task->evidence ? task->evidence->assignments : NULL; assignment;
	     assignment = assignment->next)
		if (same_fence(assignment->fence, effect->fence))
			return assignment;
	return NULL;
}

/* I8, I10, I12: checks that the process matches a claim in the log, and ran only while that claim existed. */
static void
check_effect(struct audit *audit, const struct task *task, const struct ran *effect)
{
	const struct assignment *assignment = assignment_of(task, effect);
	const int64_t from_ms = effect->from_wall_ns / NS_PER_MS, to_ms = effect->to_wall_ns / NS_PER_MS;
	char fence[33];

	fence_write(effect->fence, fence);
	if (!assignment) {
		if (task->born)
			finding_end(audit, "I8", task->created_zxid,
			    "task %s ran with fencing token %s (pid %ld), which was never assigned", effect->id, fence,
			    effect->pid);
		return;
	}
	if (from_ms < assignment->from_ms - EARLY_GRACE_MS)
		finding_end(audit, "I8", task->created_zxid, "task %s ran %.1f s before its attempt %u was assigned",
		    effect->id, (double)(assignment->from_ms - from_ms) / 1000, assignment->run);
	if (effect->attempt != assignment->run || strcmp(effect->worker, assignment->worker) != 0)
		finding_end(audit, "I10", task->created_zxid,
		    "task %s ran as attempt %u on worker %s, but the log shows attempt %u on %s", effect->id,
		    effect->attempt, effect->worker, assignment->run, assignment->worker);
	if (assignment->to_ms && to_ms > assignment->to_ms + EFFECT_GRACE_MS &&
	    !client_log_stopped_until(audit, effect->worker, assignment->to_ms, to_ms) &&
	    task_mode(audit, task) != MODE_OVERLAP)
		finding_end(audit, "I12", task->created_zxid,
		    "task %s: a process of attempt %u (pid %ld) was still running %.1f s after its claim ended",
		    effect->id, assignment->run, effect->pid, (double)(to_ms - assignment->to_ms) / 1000);
}

/* Returns true if the ledger has a line of older from after the start of newer. */
static bool
outlives(const struct ran *older, const struct ran *newer)
{
	if (strcmp(older->boot, newer->boot) == 0)
		return older->to_ns >= newer->from_ns;
	return older->to_wall_ns > newer->from_wall_ns + EFFECT_GRACE_MS * NS_PER_MS;
}

/* I11: an attempt ends before one with a higher fencing token starts, unless its worker was suspended at that time. */
static void
check_successor(struct audit *audit, const struct task *task, const struct ran *older, const struct ran *newer)
{
	const int64_t start_ms = newer->from_wall_ns / NS_PER_MS;

	if (!outlives(older, newer) || (task_mode(audit, task) == MODE_OVERLAP && !task->asked_exclusive))
		return;
	if (older->to_wall_ns / NS_PER_MS - WAKE_MS <=
	    client_log_stopped_until(audit, older->worker, start_ms - WAKE_MS, start_ms))
		audit->totals.overlaps++;
	else
		finding_end(audit, "I11", task->created_zxid,
		    "task %s ran twice at once: attempt %u (pid %ld) ran after attempt %u (pid %ld) had started",
		    older->id, older->attempt, older->pid, newer->attempt, newer->pid);
}

static void
check_copies(struct audit *audit, const struct task *task, const struct effects *effects)
{
	char a_fence[33], b_fence[33];

	for (const struct ran *a = effects->first; a; a = a->next)
		for (const struct ran *b = a->next; b; b = b->next) {
			fence_write(a->fence, a_fence);
			fence_write(b->fence, b_fence);
			const int order = strcmp(a_fence, b_fence);
			if (order == 0)
				finding_end(audit, "I10", task->created_zxid,
				    "task %s started twice with fencing token %s", effects->id, a_fence);
			else
				check_successor(audit, task, order < 0 ? a : b, order < 0 ? b : a);
		}
}

/* I14: checks the exit code in the result against the ledger. */
static void
check_code(struct audit *audit, const struct task *task)
{
	const struct evidence *evidence = task->evidence;
	struct effects *effects;
	const char *id = audit_task_id(task);
	bool ran = false;

	if (!evidence || !evidence->ended || !evidence->has_exit)
		return;
	HASH_FIND_STR(audit->effects, id, effects);
	for (const struct ran *effect = effects ? effects->first : NULL; effect; effect = effect->next) {
		if (!same_fence(effect->fence, evidence->fence))
			continue;
		ran = true;
		if (effect->ended && effect->code != evidence->exit_code)
			finding_end(audit, "I14", task->ended_zxid, "task %s exited with code %d, but %d is recorded",
			    id, effect->code, evidence->exit_code);
		else if (!effect->ended && strcmp(task->state, "timeout") != 0 && strcmp(task->state, "cancelled") != 0)
			finding_end(audit, "I14", task->ended_zxid,
			    "task %s is recorded with exit code %d, but its process did not finish", id,
			    evidence->exit_code);
	}
	if (!ran && task->writes)
		finding_end(audit, "I14", task->ended_zxid,
		    "task %s is recorded with exit code %d, but that attempt never ran", id, evidence->exit_code);
}

/* Returns true if id is the cancelled task, or a member of the cancelled job. A member may be in a later segment. */
static bool
is_cancelled_with(const char *id, const char *cancelled)
{
	struct task_id task, job;

	return strcmp(id, cancelled) == 0 ||
	    (id_parse(id, &task) && id_parse(cancelled, &job) && token_is_member(task.token, NULL, NULL) &&
		strlen(job.token) == TOKEN_LEN && strncmp(task.token, job.token, TOKEN_LEN) == 0);
}

/* I13: no process runs after its cancellation was confirmed. Earlier attempts may have run. */
static void
check_cancelled(struct audit *audit, const struct effects *effects, const struct cancelled *cancelled)
{
	for (const struct ran *effect = effects->first; effect; effect = effect->next) {
		const int64_t from_ms = effect->from_wall_ns / NS_PER_MS;

		if (from_ms > cancelled->at_ms)
			finding_end(audit, "I13", 0, "task %s was cancelled%s, but started afterwards", effects->id,
			    cancelled->running ? "" : " while it waited");
		else if (effect->to_wall_ns / NS_PER_MS > cancelled->at_ms &&
		    !client_log_stopped_until(audit, effect->worker, from_ms, cancelled->at_ms))
			finding_end(audit, "I13", 0, "task %s was cancelled, but kept running", effects->id);
	}
}

void
ledger_end(struct audit *audit)
{
	struct task_id id;

	for (const struct effects *effects = audit->effects; effects; effects = effects->hh.next) {
		struct task *task = id_parse(effects->id, &id) ? task_find(audit, id.queue, id.seg, id.token) : NULL;

		if (!task) {
			if (audit->totals.whole)
				finding_end(audit, "I8", 0, "task %s ran, but was never accepted", effects->id);
			continue;
		}
		for (const struct ran *effect = effects->first; effect; effect = effect->next)
			check_effect(audit, task, effect);
		check_copies(audit, task, effects);
		if ((task_mode(audit, task) == MODE_AT_MOST_ONCE || task->asked_once) && count_starts(effects) > 1)
			finding_end(audit, "I9", task->created_zxid, "at-most-once task %s started %d times",
			    effects->id, count_starts(effects));
		for (const struct cancelled *cancelled = audit->cancelled; cancelled; cancelled = cancelled->next)
			if (is_cancelled_with(effects->id, cancelled->id))
				check_cancelled(audit, effects, cancelled);
	}
	for (const struct task *task = audit->tasks; task; task = task->hh.next)
		check_code(audit, task);
}
