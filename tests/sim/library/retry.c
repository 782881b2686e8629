/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task.retry, without "again". The rules:
 *
 *     - Only a task that has ended without success is retried, and only once.
 *     - A member is not retried alone after its job was.
 *     - The retry of a job has exactly the members that have succeeded neither directly nor in a retry of their own,
 *       and no such retry is still running.
 *     - A reply names the retry that is in the tree. After any error but "Unknown", the call creates none.
 *     - A client deletes no ephemeral znode in "jobs" that belongs to another client.
 */
#include "parts.h"

static bool
has_member(const struct library *library, const struct known_task *job, uint32_t number)
{
	EACH_KNOWN_TASK (library, task)
		if (task->job == job && task->number == number)
			return true;
	return false;
}

static void
check_member(struct library *library, const struct known_task *member, const struct known_task *new_job)
{
	const bool repeated = has_member(library, new_job, member->number);
	const struct known_task *latest = member;
	bool traceable = true; /* without the result of a retry, a client cannot know how it has ended */

	while (latest->retry) {
		latest = latest->retry;
		traceable &= !tasks_is_removed(latest);
	}
	/* The retry of a retry is an ordinary task, which may begin at any time. */
	if (repeated && traceable && latest == member->retry && (!latest->end || latest->end == STATE_DONE))
		VIOLATION(library, "member %s is retried as %s, and again in job %s", member->id, latest->id,
		    new_job->id);
	if (repeated && member->end == STATE_DONE)
		VIOLATION(library, "member %s has succeeded, but job %s repeats it", member->id, new_job->id);
	if (!repeated && latest->end != STATE_DONE)
		VIOLATION(library, "member %s has not succeeded, but job %s omits it", member->id, new_job->id);
}

/* A skipped task is also retried without being named, together with its dependency. */
static void
check_requested(struct library *library, const struct known_task *task)
{
	if (task->retry && !task->retry_calls && task->end != STATE_SKIPPED)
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
	if (old->job && old->job->retry && !tasks_is_removed(old->job))
		VIOLATION(library, "member %s is retried in job %s, and again as %s", old->id, old->job->retry->id,
		    new->id);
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
			task->retry_calls--;
			check_requested(library, task);
		}
	}
}

static void
start_retry(struct library *library, struct program *program, struct rng *rng, struct known_task *task)
{
	json_t *request = make_json("{'ids':['%s']}", task->id);

	put_bool(request, "no_deps", odds(rng, 70));
	task->retry_calls++;
	operation_start(library, program, rng, "task.retry", request, check_retry);
}

static bool
needs_retry(const struct known_task *task)
{
	return task->end > STATE_DONE && !task->retry && !(task->job && task->job->retry);
}

/* Often, a second call retries the same task or its job at the same time. */
void
act_retry(struct library *library, struct program *program, struct rng *rng)
{
	struct known_task *task = tasks_pick(library, rng, odds(rng, 85) ? needs_retry : NULL);
	struct program *rival = &library->users[pick(rng, 0, USERS - 1)];

	if (!task)
		return;
	start_retry(library, program, rng, task);
	if (program_is_running(rival) && odds(rng, 60))
		start_retry(library, rival, rng, task->job ? task->job : task);
}
