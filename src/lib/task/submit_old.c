/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit.c: submits tasks: checks them, and spells them as JSON.
 */
#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "codec/placing.h"
#include "codec/signal.h"
#include "lib/handle/loop.h"
#include "lib/handle/pending.h"
#include "lib/task/submit_old.h"

/*
 * Allows 64 KiB of JSON without standard input. For that, task_decode() has a limit of its own; JSON may need six bytes
 * for each of its bytes.
 */
static bool
size_ok(struct arena *arena, const struct task_spec *spec, size_t len, const char **why)
{
	struct task_spec bare = *spec;

	if (len <= PAYLOAD_DEFAULT_MAX)
		return true;
	bare.input = NULL;
	bare.input_len = 0;
	if (spec->input && task_encode(arena, &bare, &len) && len <= PAYLOAD_DEFAULT_MAX)
		return true;
	*why = arena_printf(arena, "%zu bytes of JSON: at most 65536 are allowed, standard input not counted", len);
	return false;
}

/*
 * Refuses a warning that would come before the start. Tasks in the tree may have one, as the time limit of a waiting
 * task can be changed.
 */
static const char *
warning_error(struct arena *arena, const struct task_spec *spec)
{
	if (!spec->warn_signal || !spec->time_limit_ms || spec->warn_before_ms < spec->time_limit_ms)
		return NULL;
	return arena_printf(arena, "warn_before: %g s before a time limit of %g s: it must be shorter",
	    (double)spec->warn_before_ms / 1000, (double)spec->time_limit_ms / 1000);
}

/* Refuses less than a mebibyte of memory: no program starts in that, so somebody has used another unit. */
static const char *
memory_error(struct arena *arena, const struct task_spec *spec)
{
	const int64_t bytes = amount_of(&spec->placing.need.resources, MEMORY);

	return bytes <= 0 || bytes >= 1 << 20
	    ? NULL
	    : arena_printf(arena,
		  "resources: " MEMORY ": %lld bytes: it is counted in bytes, and a program needs 1048576 at least",
		  (long long)bytes);
}

/* Refuses rules for retries that exclude every failure. In a tree such a task does no harm. */
static const char *
policy_error(const struct retry_policy *policy)
{
	const struct end_set *on = &policy->on, *not_on = &policy->not_on;
	bool left = !on->given || on->signals & ~not_on->signals || (on->timeout && !not_on->timeout);

	for (size_t i = 0; i < sizeof on->exits / sizeof on->exits[0]; i++)
		left = left || on->exits[i] & ~not_on->exits[i];
	return left ? NULL : "no_retry_on: names all that retry_on does, so nothing would ever be tried again";
}

static bool
take_list(struct arena *arena, const char *key, const char *list, struct end_set *set, const char **why)
{
	if (!list || ends_parse(list, set))
		return true;
	*why = arena_printf(arena,
	    "%s: '%s': must be exit codes (75, 1-3; 1 to 255), signals (SIGSEGV) and timeout, "
	    "separated by commas",
	    key, list);
	return false;
}

/* In struct zkq_task, 0 selects the default and -1 is no time at all. In struct task_spec, it is the reverse. */
static int64_t
take_duration(int64_t ms)
{
	return ms < 0 ? 0 : ms ? ms : -1;
}

/* Takes over what is to be done when the task fails or its worker is lost. task_decode() checks the values later. */
static bool
take_retry_options(struct arena *arena, const struct zkq_task *task, struct task_spec *own, const char **why)
{
	struct retry_policy *policy = &own->policy;

	policy->retries = task->retries;
	policy->delay_ms = take_duration(task->retry_delay_ms);
	policy->max_delay_ms = take_duration(task->retry_max_delay_ms);
	own->pause_limit_ms = take_duration(task->pause_limit_ms);
	if (!take_list(arena, "retry_on", task->retry_on, &policy->on, why) ||
	    !take_list(arena, "no_retry_on", task->no_retry_on, &policy->not_on, why))
		return false;
	*why = task->snooze_count < 0 || task->snooze_count > SNOOZE_RULES_MAX
	    ? "snooze_on: at most 8 exit codes are allowed"
	    : !class_mode_parse(task->mode, &own->mode)    ? "mode: unknown"
	    : !on_lost_parse(task->on_lost, &own->on_lost) ? "on_lost: unknown"
							   : NULL;
	if (*why)
		return false;
	for (int i = 0; i < task->snooze_count; i++)
		policy->snoozes[i] = (struct snooze_rule){ task->snoozes[i].exit_code, task->snoozes[i].ms };
	policy->snooze_count = task->snooze_count;
	return true;
}

/*
 * True if wrong is NULL. Else *why says in which field something is wrong, and of which thing in it; name may be NULL.
 */
static bool
check_field(struct arena *arena, const char *field, const char *name, const char *wrong, const char **why)
{
	if (wrong)
		*why = arena_printf(arena, "%s: %s%s%s", field, name ? name : "", name ? ": " : "", wrong);
	return !wrong;
}

/* Takes over resources, limits and spread. */
static bool
take_amounts(struct arena *arena, const struct zkq_task *task, struct placing *placing, const char **why)
{
	for (int i = 0; i < task->resource_count; i++) {
		const struct zkq_amount *one = &task->resources[i];

		if (!one->name ||
		    !check_field(arena, "resources", one->name,
			placing_amount(&placing->need.resources, one->name, one->amount), why))
			return false;
	}
	for (int i = 0; i < task->limit_count; i++) {
		const struct zkq_amount *one = &task->limits[i];

		if (!one->name ||
		    !check_field(arena, "limits", one->name, placing_limit(placing, one->name, one->amount), why))
			return false;
	}
	const struct zkq_amount *spread = &task->spread;
	return !spread->name ||
	    check_field(arena, "spread", spread->name, placing_spread(placing, spread->name, spread->amount), why);
}

/* Takes over where the task may run. */
static bool
take_placing(struct arena *arena, const struct zkq_task *task, struct task_spec *own, const char **why)
{
	struct placing *placing = &own->placing;

	for (int i = 0; task->not_on && task->not_on[i]; i++)
		if (!check_field(arena, "not_on", task->not_on[i], placing_not_on(placing, task->not_on[i]), why))
			return false;
	placing->preemptible = task->preemptible;
	own->affinity = task->affinity;
	return take_amounts(arena, task, placing, why) &&
	    (task->cpus == 0 || check_field(arena, "cpus", NULL, placing_cpus(placing, task->cpus), why)) &&
	    (!task->where || check_field(arena, "where", NULL, placing_where(arena, placing, task->where), why)) &&
	    (!task->group || check_field(arena, "group", NULL, placing_group(placing, task->group), why)) &&
	    (!task->policy ||
		check_field(arena, "policy", NULL, placing_policy(&placing->policy, task->policy), why)) &&
	    (!task->near || check_field(arena, "near", NULL, placing_near(placing, task->near), why));
}

bool
submit_encode(struct zkq *handle, const struct zkq_task *given, enum encode_mode spelling, struct arena *arena,
    struct submit_task *to, int *error, const char **why)
{
	const bool template = spelling == SPELL_TEMPLATE;
	struct zkq_task task;
	struct task_spec spec;
	const char *text;
	size_t len;

	memset(&task, 0, sizeof task);
	task.priority = task.kill_grace_ms = -1;
	memcpy(&task, given, given->size < sizeof task ? given->size : sizeof task);
	*error = ZKQ_EINVAL;
	*why = NULL;
	if (task.json) {
		/* Keeps the text as it is, also fields that we do not know, but in one line. */
		char *copy = arena_string(arena, task.json);
		for (char *at = copy; at && *at; at++)
			if (*at == '\n' || *at == '\r')
				*at = ' ';
		text = copy;
		len = text ? strlen(text) : 0;
	} else {
		struct task_spec own = { .argv = task.argv,
			.noop = task.noop,
			.cwd = task.cwd,
			.name = task.name && *task.name ? task.name : NULL,
			.env = task.env,
			.input = task.input,
			.input_len = task.input ? task.input_size : 0,
			.priority = template ? task.priority : -1,
			.warn_before_ms = task.warn_before_ms > 0 ? task.warn_before_ms : -1,
			.by = template ? NULL : handle->by,
			.at_wall_ms = template ? 0 : link_wall_ms(),
			.when = { .at_ms = task.start_at_ms,
			    .in_ms = task.start_in_ms,
			    .by_ms = task.start_by_ms,
			    .after = task.after,
			    .after_any = task.after_any,
			    .after_fail = task.after_fail },
			.time_limit_ms = task.time_limit_ms,
			.kill_grace_ms = task.kill_grace_ms,
			.nice = task.nice,
			.umask = task.umask };
		own.name = task_label(&own);
		own.warn_signal = task.warn_signal ? signal_parse(task.warn_signal) : 0;
		if (task.warn_signal && !own.warn_signal) {
			*why = arena_printf(arena, "warn_signal: must be a signal, such as USR1");
			return false;
		}
		if (!take_retry_options(arena, &task, &own, why) || !take_placing(arena, &task, &own, why))
			return false;
		text = task_encode(arena, &own, &len);
	}
	if (!text) {
		if (arena->failed)
			*error = ZKQ_ENOMEM;
		return false;
	}
	if (len <= PAYLOAD_HARD_MAX &&
	    !(spelling == SPELL_KEPT ? task_decode : task_decode_strict)(arena, text, len, &spec, why)) {
		if (arena->failed)
			*error = ZKQ_ENOMEM;
		return false;
	}
	if (len > PAYLOAD_HARD_MAX || !size_ok(arena, &spec, len, why)) {
		*error = ZKQ_ESIZE;
		if (len > PAYLOAD_HARD_MAX)
			*why = "larger than 512 KiB";
		return false;
	}
	to->priority = task.priority >= 0 ? task.priority : spec.priority >= 0 ? spec.priority : PRIORITY_DEFAULT;
	if (to->priority > PRIORITY_MAX) {
		*why = "priority: not 0 to 9";
		return false;
	}
	*why = warning_error(arena, &spec);
	if (!*why)
		*why = memory_error(arena, &spec);
	if (!*why)
		*why = policy_error(&spec.policy);
	if (*why)
		return false;
	const char *wrong = task.key ? task_key_error(task.key) : NULL;
	if (wrong) {
		*why = arena_printf(arena, "key: %s", wrong);
		return false;
	}
	to->text = text;
	to->len = len;
	spec.when.hold = task.hold;
	to->condition_count = start_rule_conditions(arena, &spec.when, link_wall_ms(), &to->conditions);
	to->key = task.key ? arena_string(arena, task.key) : spec.key;
	spec.priority = to->priority;
	to->fingerprint = to->key ? task_fingerprint(arena, &spec) : 0;
	to->class_text = class_text_of(arena, &spec);
	to->key_hash = affinity_hash(spec.affinity);
	if ((task.key && !to->key) || !to->class_text || arena->failed) {
		*error = ZKQ_ENOMEM;
		return false;
	}
	return true;
}

int
zkq_task_json(struct zkq *handle, const struct zkq_task *task, char **json)
{
	struct arena arena = { 0 };
	struct submit_task spelled = { 0 };
	const char *why = NULL;
	int error;
	bool ok = submit_encode(handle, task, SPELL_STRICT, &arena, &spelled, &error, &why);

	*json = strdup(ok ? spelled.text : why ? why : zkq_strerror(error));
	arena_free(&arena);
	if (!*json)
		return ZKQ_ENOMEM;
	return ok ? ZKQ_OK : error;
}

static int
encode_all(struct zkq *handle, struct pending_call *pending, const struct zkq_task *tasks, int count, int *invalid)
{
	struct submit_task *list = arena_alloc(&pending->arena, (size_t)count * sizeof *list);
	const char *at = (const char *)tasks;

	if (!list)
		return ZKQ_ENOMEM;
	for (int i = 0; i < count; i++) {
		/* A program that was built with another version of zkq.h has elements of another size. */
		const struct zkq_task *task = (const struct zkq_task *)(const void *)at;
		struct submit_task *to = &list[i];
		const char *why;
		int error;

		at += tasks->size;
		if (!submit_encode(handle, task, SPELL_KEPT, &pending->arena, to, &error, &why)) {
			if (invalid)
				*invalid = i;
			return error;
		}
		to->class_hash = text_hash(to->class_text, strlen(to->class_text));
		if (to->key)
			to->idempotency_hash = text_hash(to->key, strlen(to->key));
	}
	pending->call.submit.tasks = list;
	return ZKQ_OK;
}

static int
begin_submit(struct zkq *handle, const char *queue, const struct zkq_task *tasks, int count, zkq_submit_fn *callback,
    void *context, int *invalid, uint64_t *call_id)
{
	if (invalid)
		*invalid = -1;
	if (!tasks || count < 1 || !callback || tasks->size < sizeof tasks->size + sizeof tasks->json)
		return ZKQ_EINVAL;
	if (!queue)
		queue = "default";
	if (!queue_name_ok(queue))
		return ZKQ_EINVAL;
	struct pending_call *pending = pending_make(CALL_SUBMIT, count);
	if (!pending)
		return ZKQ_ENOMEM;
	pending->on_submit = callback;
	pending->context = context;
	pending->call.submit.queue = arena_string(&pending->arena, queue);
	pending->call.submit.count = count;
	pending->call.submit.batch = true;
	pending->call.submit.by = handle->by;
	pending->call.submit.at_wall_ms = link_wall_ms();
	int error = pending->call.submit.queue ? encode_all(handle, pending, tasks, count, invalid) : ZKQ_ENOMEM;
	if (error != ZKQ_OK) {
		pending_free(pending);
		return error;
	}
	*call_id = pending_begin(handle, pending);
	return ZKQ_OK;
}

int
zkq_submit(struct zkq *handle, const char *queue, const struct zkq_task *tasks, int count, zkq_submit_fn *callback,
    void *context, int *invalid)
{
	uint64_t call_id;

	return begin_submit(handle, queue, tasks, count, callback, context, invalid, &call_id);
}

struct submitted {
	bool done;
	int error;
	char *id;
};

static void
on_one_submitted(void *context, int index, int error, const char *id, int existed, const char *text)
{
	struct submitted *submitted = context;

	(void)index;
	(void)existed;
	(void)text;
	submitted->done = true;
	submitted->error = error;
	if (submitted->id)
		memcpy(submitted->id, id, strlen(id) + 1);
}

int
zkq_submit_sync(struct zkq *handle, const char *queue, const struct zkq_task *task, int timeout_ms, char *id)
{
	struct submitted submitted = { .id = id };
	int64_t deadline = loop_deadline(timeout_ms);
	uint64_t call_id;

	if (id)
		id[0] = '\0';
	if (handle->inside)
		return ZKQ_EINVAL;
	int error = begin_submit(handle, queue, task, 1, on_one_submitted, &submitted, NULL, &call_id);
	if (error != ZKQ_OK)
		return error;
	while (!submitted.done)
		if (!loop_turn(handle, deadline, NULL, 0))
			pending_forget(handle, call_id); /* this calls on_one_submitted() */
	return submitted.error;
}
