/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task.retry, without "again". The rules:
 *
 *     - Only a task that has ended without success is retried, and only once.
 *     - Members are retried only as a job. It has all unsuccessful members, and keeps the limit on running ones.
 *     - Without "from", it repeats no success that waits for nothing.
 *     - If it is done, the last version of each member is done, and has ended after all that it waits for.
 *     - The claim of a final member shows whether another member has not succeeded.
 *     - A reply names the retry that is in the tree. After any error but "Unknown", the call creates none.
 *     - A client deletes no ephemeral znode in "jobs" that belongs to another client.
 */
#include "parts.h"

static bool
has_condition(const struct known_task *task, enum condition_kind kind)
{
	return task->conditions & 1u << kind;
}

static bool
waits_for_members(const struct known_task *member)
{
	return has_condition(member, CONDITION_NEEDS) || has_condition(member, CONDITION_NEEDS_ANY);
}

/* Returns the task itself, or the first job of its chain, because a call may continue a later job than it names. */
static struct known_task *
find_origin(const struct known_task *task)
{
	if (task->job)
		task = task->job;
	while (task->is_job && task->retry_of)
		task = task->retry_of;
	return (struct known_task *)task;
}

/* Returns the member of the job, or else of the latest job before it that has this number. */
static const struct known_task *
find_last_version(const struct library *library, const struct known_task *job, uint32_t number)
{
	EACH_KNOWN_TASK (library, task)
		if (task->job == job && task->number == number)
			return task;
	return find_last_version(library, need(job->retry_of), number);
}

static void
check_member(struct library *library, const struct known_task *member, const struct known_task *new_job)
{
	const bool repeated = find_last_version(library, new_job, member->number) != member;

	if (!repeated && member->end != STATE_DONE)
		VIOLATION(library, "member %s has not succeeded, but job %s omits it", member->id, new_job->id);
	if (member->end != STATE_DONE || find_origin(member)->restarted)
		return;
	if (repeated && !waits_for_members(member))
		VIOLATION(library, "member %s has succeeded, but job %s repeats it", member->id, new_job->id);
}

void
retry_on_done(struct library *library, const struct known_task *job)
{
	int64_t input_zxid = 0;

	if (!job->is_job || !job->retry_of)
		return;
	/* The members that wait come last, in their order. */
	for (int waits = 0; waits <= 1; waits++)
		EACH_KNOWN_TASK (library, first) {
			if (first->job != find_origin(job) || waits_for_members(first) != waits)
				continue;
			const struct known_task *member = find_last_version(library, job, first->number);

			/* Only the last try can decide that there is nothing to do. */
			if (member->is_unneeded && member->job == job)
				continue;
			if (member->end != STATE_DONE || (waits && member->ended_zxid < input_zxid))
				VIOLATION(library, "job %s is done with a stale or missing result of %s", job->id,
				    member->id);
			if (member->ended_zxid > input_zxid)
				input_zxid = member->ended_zxid;
		}
}

void
retry_on_assigned(struct library *library, const struct known_task *task, const struct node *claim)
{
	const struct known_task *job = task->job;

	if (job && job->retry_of && has_condition(find_origin(job), CONDITION_MAX_RUNNING) &&
	    !has_condition(job, CONDITION_MAX_RUNNING))
		VIOLATION(library, "job %s has lost the limit of the job that it continues", job->id);
	if (!has_condition(task, CONDITION_FINAL) || claim->job_failed)
		return;
	EACH_KNOWN_TASK (library, other)
		if (other->job == job && !has_condition(other, CONDITION_FINAL) && other->end > STATE_DONE &&
		    !other->is_unneeded)
			VIOLATION(library, "the claim of %s does not show the failure of %s", task->id, other->id);
}

/* A skipped task is also retried without being named, together with its dependency. */
static void
check_requested(struct library *library, const struct known_task *task)
{
	if (task->retry && !find_origin(task)->retry_calls && task->end != STATE_SKIPPED)
		VIOLATION(library, "task %s is retried as %s, although every call has failed", task->id,
		    task->retry->id);
}

void
retry_on_accepted(struct library *library, struct known_task *old, struct known_task *new)
{
	if (!old->end || old->end == STATE_DONE)
		VIOLATION(library, "task %s is retried as %s, but has not failed", old->id, new->id);
	if (old->retry)
		VIOLATION(library, "task %s is retried twice: as %s and as %s", old->id, old->retry->id, new->id);
	if (old->job)
		VIOLATION(library, "member %s is retried outside its job, as %s", old->id, new->id);
	new->retry_of = old;
	old->retry = new;
	check_requested(library, old);
	EACH_KNOWN_TASK (library, member)
		if (member->job == old)
			check_member(library, member, new);
}

void
retry_on_job_znode(struct library *library, const struct txn *txn, const struct change *change)
{
	if (change->kind != CHANGE_DELETE || !change->owner || change->owner == txn->session)
		return;
	for (int i = 0; i < USERS; i++) {
		const struct actor *owner = library->users[i].actor;

		if (owner->up && client_session(owner->client) == change->owner)
			VIOLATION(library, "%s deletes %s, which belongs to %s",
			    actor_name(client_context(txn->client)), change->path, owner->name);
	}
}

static void
check_retry(struct operation *operation, int error, const json_t *reply)
{
	struct library *library = operation->library;
	const json_t *item;
	size_t i;

	json_array_foreach (json_object_get(reply, "items"), i, item) {
		struct known_task *task = need(tasks_find(library, get_string(item, "id")));

		if (!json_object_get(item, "error")) {
			if (!task->retry || !has_string(item, "retried_as", task->retry->id))
				VIOLATION(library, "L%d reports a retry of %s that the tree does not have",
				    operation->number, task->id);
		} else if (!has_error(item, ZKQ_EUNKNOWN) && !get_bool(item, "dependent")) {
			find_origin(task)->retry_calls--;
			check_requested(library, task);
		}
	}
}

static void
start_retry(struct library *library, struct program *program, struct rng *rng, struct known_task *task)
{
	json_t *request = make_json("{'ids':['%s']}", task->id);

	put_bool(request, "no_deps", odds(rng, 70));
	if ((task->job || task->is_job) && odds(rng, 25)) {
		put_value(request, "from", make_json("['%s']", odds(rng, 50) ? "first" : "second"));
		find_origin(task)->restarted = true;
	}
	if (odds(rng, 20))
		json_object_update_new(request, make_json("{'changes':{'env':{'FIXED':'1'}},'keep_results':true}"));
	find_origin(task)->retry_calls++;
	operation_start(library, program, rng, "task.retry", request, check_retry);
}

static bool
needs_retry(const struct known_task *task)
{
	return task->end > STATE_DONE && !task->retry && (!task->job || task->job->end);
}

/* Often, a second call retries the same task or its job at the same time. */
void
act_retry(struct library *library, struct program *program, struct rng *rng)
{
	struct known_task *task = tasks_pick(library, rng, odds(rng, 85) ? needs_retry : NULL);
	struct program *rival = &library->users[pick(rng, 0, USERS - 1)];

	/* The failed runs of a schedule are retried together, so that they compete for their turns. */
	EACH_KNOWN_TASK (library, run)
		if (run->schedule && needs_retry(run) && !run->retry_calls && program_is_running(program))
			start_retry(library, program, rng, run);
	if (!task || !program_is_running(program))
		return;
	start_retry(library, program, rng, task);
	if (program_is_running(rival) && odds(rng, 60))
		start_retry(library, rival, rng, task->job ? task->job : task);
}
