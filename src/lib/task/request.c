/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.c: what people want of tasks: cancel, signal, update, hold, release, migrate and discard.
 *
 * First the requests for all ids are written; then their effect is waited for. For a cancel that is the result. The
 * submitter writes one request for all ids of a segment, so it gets as many as possible in one call. A discard is done
 * when it is written.
 *
 * There are two peculiarities. Nobody answers a hold while the task runs, so the blocking form looks now and then
 * whether it does. And before a move is requested, zkq_explain() tells whether the worker can take the task at all;
 * afterwards zkq_get() tells whether it has it, as the wish for a move also ends when somebody takes it back or the
 * worker is gone.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/path.h"
#include "codec/signal.h"
#include "lib/handle/error.h"
#include "lib/handle/handle.h"
#include "lib/handle/loop.h"
#include "lib/handle/pending.h"
#include "lib/task/info.h"

#define REQUESTS_MAX 100000 /* ids of one call */
#define SINGLES_MAX 250     /* ... when each costs reads or writes of its own, to leave room for those of daemons */
/* writing the requests may take this long, even if the caller wants to wait less for their effect */
#define WRITTEN_MS 10000
#define LOOK_FIRST_MS 300 /* holding a task that waits takes less */
#define LOOK_MS 1000
#define LOOK_MAX 1000                             /* tasks; each costs some reads */
#define TIME_LIMIT_MOST_MS INT64_C(1000000000000) /* 31 years, as in a task's JSON */

enum request_stage {
	REQUEST_NEW,
	REQUEST_ASKED,
	REQUEST_REQUESTED,
	REQUEST_UNBOUND,
	REQUEST_OVER
};

struct request_batch {
	struct zkq *handle;
	struct arena arena;
	enum call_kind kind;     /* CALL_CANCEL SIGNAL UPDATE HOLD RELEASE MIGRATE ANYWHERE DISCARD */
	const char *reason, *to; /* to: of a move */
	bool once;               /* do not wait for their effect */
	bool brief;              /* of a cancel: no result is read if all is known without it */
	int signal;
	int priority; /* of an update */
	int64_t time_limit_ms, start_at_ms;
	bool no_deps;
	zkq_info_fn *callback;
	void *context;
	struct task_id *ids;
	bool *malformed;                 /* of each id */
	enum request_stage *stage;       /* of each id */
	char (*requests)[TOKEN_MAX + 1]; /* of each id that was requested: by which request */
	int count, left;                 /* how many are not over */
	bool made;                       /* all requests are: now it is waited */
	int first, end;                  /* the ids that the call under way is about */
	int open;                        /* ... and how many of them it has not answered */
	uint64_t call_id;                /* of the call under way; 0 = none yet */
	char (*fences)[33];              /* of each id, of a hold: of the attempt that was seen last */
	const int *looked;               /* the ids that are being looked at, as they were asked for */
	bool blocking;                   /* wait_for() frees it */
	bool given_up;                   /* no more calls are made */
	bool weighing;    /* zkq_explain() holds it until on_moves_validated(), or zkq_get() until request_found() */
	int unbound;      /* moves that are over, of which zkq_get() is to tell where the tasks are */
	int64_t heard_ms; /* the last answer */
};

static void
free_batch(struct request_batch *all)
{
	arena_free(&all->arena);
	free(all);
}

static void
request_answered(struct request_batch *all)
{
	all->open--;
	all->heard_ms = link_now_ms();
}

/* Answers for one id. The caller must call continue_requests() afterwards. */
static void
request_finish(struct request_batch *all, int index, int error, const struct zkq_info *info)
{
	if (all->stage[index] == REQUEST_OVER)
		return;
	all->stage[index] = REQUEST_OVER;
	all->left--;
	request_answered(all);
	if (all->callback)
		all->callback(all->context, index, error, info);
}

/* Answers for all chosen ids that are at this stage. */
static void
finish_chosen(struct request_batch *all, enum request_stage stage, int error)
{
	for (int i = all->first; i < all->end; i++)
		if (all->stage[i] == stage)
			request_finish(all, i, error, NULL);
}

/* ---- the calls ---- */

static void continue_requests(struct request_batch *all);
static bool validate_moves(struct request_batch *all);
static void request_locate(struct request_batch *all);

static int
error_of_answer(const struct answer *answer)
{
	switch (answer->kind) {
	case ANSWER_UPDATED:
	case ANSWER_HELD:
	case ANSWER_RELEASED:
	case ANSWER_MOVED:
	case ANSWER_DISCARDED:
		return ZKQ_OK;
	case ANSWER_BUSY:
		return ZKQ_EBUSY;
	case ANSWER_FREE:
		return ZKQ_EEXIST; /* so already: there is no hold */
	case ANSWER_REFUSED:
		return error_of_refusal(answer);
	case ANSWER_UNKNOWN:
		return ZKQ_EUNKNOWN;
	default:
		return ZKQ_ENOENT;
	}
}

/* The result of a cancelled task. */
static void
request_result(void *context, int index, int error, const struct zkq_info *info)
{
	struct request_batch *all = context;

	request_finish(all, all->first + index, error, info);
	continue_requests(all);
}

/* A task that has ended where it was to run had moved. */
static int
request_error_of_end(const struct request_batch *all, const struct zkq_info *info)
{
	return all->made && all->kind == CALL_MIGRATE && info->worker && !strcmp(info->worker, all->to) ? ZKQ_OK
													: ZKQ_EENDED;
}

/* A request was written, or has taken effect. */
static void
on_answer(void *context, int index, int error, const struct answer *answer)
{
	struct request_batch *all = context;
	struct info_room room;
	struct zkq_info info;

	index += all->first;
	if (!answer) {
		request_finish(all, index, error, NULL);
	} else if (answer->kind == ANSWER_REQUESTED) {
		all->stage[index] = REQUEST_REQUESTED;
		memcpy(all->requests[index], answer->request, sizeof answer->request);
		request_answered(all);
	} else if (answer->kind == ANSWER_RESULT) {
		info_of_result(&info, &room, &answer->task_id, &answer->result, answer->dead);
		request_finish(all, index, request_error_of_end(all, &info), &info);
	} else if (answer->kind == ANSWER_UPDATED && answer->blocked) {
		info_of_id(&info, &room, &answer->task_id);
		info.state = task_state_word(STATE_BLOCKED);
		request_finish(all, index, ZKQ_OK, &info);
	} else if (answer->kind == ANSWER_MOVED && all->kind == CALL_MIGRATE) {
		all->stage[index] = REQUEST_UNBOUND;
		all->unbound++;
	} else {
		request_finish(all, index, error_of_answer(answer), NULL);
	}
	continue_requests(all);
}

static enum call_kind
second_call(enum call_kind kind, bool brief)
{
	if (kind == CALL_CANCEL)
		return brief ? CALL_CANCELLED : CALL_WAIT;
	return kind == CALL_UPDATE ? CALL_SETTLE
	    : kind == CALL_MIGRATE ? CALL_MOVED
	    : kind == CALL_HOLD    ? CALL_HELD
				   : CALL_RELEASED;
}

static int
request_most(enum call_kind kind)
{
	return kind == CALL_MIGRATE || kind == CALL_DISCARD ? SINGLES_MAX : REQUESTS_MAX;
}

/* Chooses the next ids that are at this stage, at most most of them. False: there are none left. */
static bool
request_choose(struct request_batch *all, enum request_stage stage, int most)
{
	all->open = 0;
	for (all->first = all->end; all->end < all->count && all->open < most; all->end++)
		all->open += all->stage[all->end] == stage;
	return all->open > 0;
}

/* A call about those that were chosen. NULL when memory runs out. */
static struct pending_call *
new_call(struct request_batch *all, enum call_kind kind, enum request_stage stage)
{
	const int count = all->end - all->first;
	struct pending_call *pending = pending_make(kind, count);
	int n = 0;

	if (!pending)
		return NULL;
	struct task_id *ids = arena_alloc(&pending->arena, (size_t)count * sizeof *ids);
	char(*requests)[TOKEN_MAX + 1] = arena_alloc(&pending->arena, (size_t)count * sizeof *requests);
	pending->index = arena_alloc(&pending->arena, (size_t)count * sizeof *pending->index);
	pending->refused = arena_alloc(&pending->arena, (size_t)count * sizeof *pending->refused);
	if (!ids || !requests || !pending->index || !pending->refused) {
		pending_free(pending);
		return NULL;
	}
	for (int i = 0; i < count; i++) {
		pending->answered[i] = all->stage[all->first + i] != stage;
		pending->left -= pending->answered[i];
		if (!pending->answered[i] && all->malformed[all->first + i])
			pending->refused[i] = ZKQ_EINVAL;
		if (pending->answered[i] || pending->refused[i])
			continue;
		pending->index[n] = i;
		memcpy(requests[n], all->requests[all->first + i], sizeof requests[n]);
		ids[n++] = all->ids[all->first + i];
	}
	pending->call.ids.ids = ids;
	pending->call.ids.count = n;
	pending->call.ids.requests = (const char(*)[TOKEN_MAX + 1]) requests;
	pending->call.ids.by = all->handle->by;
	pending->call.ids.reason = all->reason;
	pending->call.ids.to = all->to;
	pending->call.ids.signal = all->signal;
	pending->call.ids.priority = all->priority;
	pending->call.ids.time_limit_ms = all->time_limit_ms;
	pending->call.ids.start_at_ms = all->start_at_ms;
	pending->call.ids.no_deps = all->no_deps;
	pending->context = all;
	if (kind == CALL_WAIT || kind == CALL_CANCELLED)
		pending->on_info = request_result;
	else
		pending->on_answer = on_answer;
	return pending;
}

static bool
start_call(struct request_batch *all, enum call_kind kind, enum request_stage stage)
{
	struct pending_call *pending = new_call(all, kind, stage);

	for (int i = all->first; i < all->end && pending; i++)
		if (all->stage[i] == REQUEST_NEW)
			all->stage[i] = REQUEST_ASKED;
	if (pending)
		all->call_id = pending_begin(all->handle, pending);
	return pending;
}

/*
 * Writes the requests for the chosen ids; of a move it first finds out whether it is possible. False when memory runs
 * out.
 */
static bool
write_requests(struct request_batch *all)
{
	return all->kind == CALL_MIGRATE ? validate_moves(all) : start_call(all, all->kind, REQUEST_NEW);
}

/*
 * Makes the next call when the last one has been answered: first those that write requests, then those that wait for
 * their effect.
 */
static void
continue_requests(struct request_batch *all)
{
	while (all->left && !all->open && !all->given_up) {
		if (!all->made && request_choose(all, REQUEST_NEW, request_most(all->kind))) {
			if (!write_requests(all))
				finish_chosen(all, REQUEST_NEW, ZKQ_ENOMEM);
			continue;
		}
		if (!all->made)
			all->end = 0;
		all->made = true;
		request_choose(all, REQUEST_REQUESTED, all->count);
		if (all->once)
			finish_chosen(all, REQUEST_REQUESTED, ZKQ_OK);
		else if (!start_call(all, second_call(all->kind, all->brief), REQUEST_REQUESTED))
			finish_chosen(all, REQUEST_REQUESTED, ZKQ_ENOMEM);
	}
	if (all->unbound && !all->weighing && !all->given_up)
		request_locate(all);
	if (!all->left && !all->blocking && !all->weighing)
		free_batch(all);
}

/* ---- whether a task can move ---- */

static void
refuse_move(struct request_batch *all, int index, const char *id, const char *why, const char *about)
{
	char reason[400];
	const struct zkq_info info = { .id = id, .state = "", .reason = reason, .priority = -1, .exit_code = -1 };

	snprintf(reason, sizeof reason, "worker %s %s%s%s", all->to, why, about ? ": " : "", about ? about : "");
	request_finish(all, index, ZKQ_EINVAL, &info);
}

/*
 * Refuses moves that the leader could only refuse. All others are left to the leader; a worker that is lost may come
 * back.
 */
static void
validate_move(void *context, int index, int error, const struct zkq_explanation *told)
{
	struct request_batch *all = context;
	const struct zkq_candidate *worker = NULL;

	index += all->first;
	if (error == ZKQ_ENOMEM)
		request_finish(all, index, error, NULL); /* we know nothing, so we request nothing */
	if (error != ZKQ_OK || !told->workers)
		return;
	for (int i = 0; i < told->worker_count; i++)
		if (strcmp(told->workers[i].worker, all->to) == 0 &&
		    (!worker || strcmp(worker->reason ? worker->reason : "", "WorkerLost") == 0))
			worker = &told->workers[i];
	if (!worker)
		refuse_move(all, index, told->info->id, "is not registered", "zkq worker list shows those that are");
	else if (worker->reason && strcmp(worker->reason, "NoMatch") == 0)
		refuse_move(all, index, told->info->id, "can never take it", worker->lacks);
}

/* Requests the moves that were not refused. */
static void
on_moves_validated(void *context, int error, int total)
{
	struct request_batch *all = context;

	(void)total;
	all->weighing = false;
	if (all->given_up) {
		free_batch(all);
		return;
	}
	if (error == ZKQ_OK && all->open && !start_call(all, all->kind, REQUEST_NEW))
		error = ZKQ_ENOMEM;
	if (error != ZKQ_OK)
		finish_chosen(all, REQUEST_NEW, error);
	continue_requests(all);
}

static bool
validate_moves(struct request_batch *all)
{
	const int count = all->end - all->first;
	const char **texts = calloc((size_t)count, sizeof *texts);
	char(*ids)[ID_MAX + 1] = calloc((size_t)count, sizeof *ids);

	for (int i = 0; texts && ids && i < count; i++) {
		if (!all->malformed[all->first + i])
			id_write(&all->ids[all->first + i], ids[i]);
		texts[i] = ids[i];
	}
	all->weighing =
	    texts && ids && zkq_explain(all->handle, texts, count, validate_move, on_moves_validated, all) == ZKQ_OK;
	free(texts);
	free(ids);
	return all->weighing;
}

/* ---- whether it has moved ---- */

static void
request_found_one(void *context, int index, int error, const struct zkq_info *info)
{
	struct request_batch *all = context;
	const int i = all->looked[index];

	if (error == ZKQ_OK && info->ended)
		request_finish(all, i, request_error_of_end(all, info), info);
	else if (error == ZKQ_OK)
		request_finish(all, i, info->worker && !strcmp(info->worker, all->to) ? ZKQ_OK : ZKQ_EEXIST, NULL);
	else
		request_finish(all, i, error, NULL);
}

static void
request_found(void *context, int error, int total)
{
	struct request_batch *all = context;

	(void)error;
	(void)total;
	all->weighing = false;
	if (all->given_up)
		free_batch(all);
	else
		continue_requests(all);
}

/* Asks where the tasks are whose moves are over. */
static void
request_locate(struct request_batch *all)
{
	const int count = all->unbound < LOOK_MAX ? all->unbound : LOOK_MAX;
	const char **texts = arena_alloc(&all->arena, (size_t)count * sizeof *texts);
	char(*ids)[ID_MAX + 1] = arena_alloc(&all->arena, (size_t)count * sizeof *ids);
	int *index = arena_alloc(&all->arena, (size_t)count * sizeof *index), n = 0;

	for (int i = all->first; !all->arena.failed && n < count; i++) {
		if (all->stage[i] != REQUEST_UNBOUND)
			continue;
		all->stage[i] = REQUEST_REQUESTED;
		id_write(&all->ids[i], ids[n]);
		texts[n] = ids[n];
		index[n++] = i;
	}
	all->unbound -= n;
	all->looked = index;
	all->weighing = n && zkq_get(all->handle, texts, n, request_found_one, request_found, all) == ZKQ_OK;
	if (!all->weighing)
		finish_chosen(all, n ? REQUEST_REQUESTED : REQUEST_UNBOUND, ZKQ_ENOMEM);
}

/* ---- the beginning and the end ---- */

/* Begins with the first ids. wanted says what is wanted; its strings are copied. out may be NULL. */
static int
request_begin(struct zkq *handle, const char *const *ids, int count, const char *reason, struct request_batch wanted,
    struct request_batch **out)
{
	if (!ids || count < 1 || wanted.kind == CALL_FORGET)
		return ZKQ_EINVAL;
	if (error_of_remark(reason) != ZKQ_OK)
		return ZKQ_EREMARK;
	struct request_batch *all = calloc(1, sizeof *all);
	if (!all)
		return ZKQ_ENOMEM;
	*all = wanted;
	all->handle = handle;
	all->count = all->left = count;
	all->ids = arena_alloc(&all->arena, (size_t)count * sizeof *all->ids);
	all->malformed = arena_alloc(&all->arena, (size_t)count * sizeof *all->malformed);
	all->stage = arena_alloc(&all->arena, (size_t)count * sizeof *all->stage);
	all->requests = arena_alloc(&all->arena, (size_t)count * sizeof *all->requests);
	all->fences = arena_alloc(&all->arena, (size_t)count * sizeof *all->fences);
	all->reason = arena_string(&all->arena, reason);
	all->to = arena_string(&all->arena, wanted.to);
	for (int i = 0; !all->arena.failed && i < count; i++)
		all->malformed[i] = !ids[i] || !id_parse(ids[i], &all->ids[i]);
	if (all->arena.failed || !request_choose(all, REQUEST_NEW, request_most(all->kind)) || !write_requests(all)) {
		free_batch(all);
		return ZKQ_ENOMEM;
	}
	if (out)
		*out = all;
	return ZKQ_OK;
}

static void
on_running_read(void *context, int index, int error, const struct zkq_info *info)
{
	struct request_batch *all = context;
	int i = all->looked[index];

	if (error != ZKQ_OK || info->ended || !info->worker || !info->fence) {
		all->fences[i][0] = '\0';
	} else if (strcmp(all->fences[i], info->fence) == 0) {
		request_finish(all, i, ZKQ_EBUSY, NULL);
	} else {
		strncpy(all->fences[i], info->fence, sizeof all->fences[i] - 1);
	}
}

/*
 * Answers for tasks that run. A worker gives back at once what it has not started, so an attempt that is seen twice is
 * running.
 */
static void
read_running(struct zkq *handle, struct request_batch *all)
{
	const char **texts = calloc(LOOK_MAX, sizeof *texts);
	char(*ids)[ID_MAX + 1] = calloc(LOOK_MAX, sizeof *ids);
	int *index = calloc(LOOK_MAX, sizeof *index), n = 0;

	for (int i = all->first; texts && ids && index && i < all->end && n < LOOK_MAX; i++) {
		if (all->stage[i] != REQUEST_REQUESTED)
			continue;
		id_write(&all->ids[i], ids[n]);
		texts[n] = ids[n];
		index[n++] = i;
	}
	all->looked = index;
	if (n)
		zkq_get_sync(handle, texts, n, LOOK_MS, on_running_read, all);
	free(texts);
	free(ids);
	free(index);
	if (!all->open)
		pending_forget(handle, all->call_id); /* nobody answers for tasks that run */
	continue_requests(all);
}

/* The time is over: tells for each id that is left whether its request was written, may have been, or was not. */
static int
give_up(struct zkq *handle, struct request_batch *all)
{
	static const int errors[] = { [REQUEST_NEW] = ZKQ_EUNREACHABLE,
		[REQUEST_ASKED] = ZKQ_EUNKNOWN,
		[REQUEST_REQUESTED] = ZKQ_ETIMEOUT,
		[REQUEST_UNBOUND] = ZKQ_ETIMEOUT };
	int error = ZKQ_OK;

	all->given_up = true;
	if (all->left && all->call_id)
		pending_forget(handle, all->call_id);
	for (int i = 0; i < all->count; i++) {
		if (all->stage[i] == REQUEST_OVER)
			continue;
		if (errors[all->stage[i]] != ZKQ_ETIMEOUT)
			error = errors[all->stage[i]];
		request_finish(all, i, errors[all->stage[i]], NULL);
	}
	if (!all->weighing)
		free_batch(all);
	return error;
}

static int64_t
deadline_of(const struct zkq *handle, const struct request_batch *all, int timeout_ms)
{
	if (!all->made && handle->connected && timeout_ms < WRITTEN_MS && timeout_ms >= 0)
		timeout_ms = WRITTEN_MS;
	return timeout_ms < 0 ? NEVER : all->heard_ms + timeout_ms;
}

static int
wait_for(struct zkq *handle, struct request_batch *all, int timeout_ms)
{
	int64_t next_look_ms = 0;

	all->heard_ms = link_now_ms();
	while (all->left) {
		int64_t deadline = deadline_of(handle, all, timeout_ms);
		int64_t look_ms = all->heard_ms + LOOK_FIRST_MS; /* tasks that wait are answered one after the other */

		if (look_ms < next_look_ms)
			look_ms = next_look_ms;
		bool looks = all->made && all->kind == CALL_HOLD && look_ms < deadline;
		if (loop_turn(handle, looks ? look_ms : deadline, NULL, 0))
			continue;
		if (!looks || handle->interrupted)
			break;
		const int64_t since_ms = link_now_ms();
		read_running(handle, all);
		/* It must not take from the dispatcher the time that it needs for the rest. */
		next_look_ms = link_now_ms() + LOOK_MS + 4 * (link_now_ms() - since_ms);
	}
	return give_up(handle, all);
}

/* ---- calls ---- */

/* The blocking form. */
static int
request_sync(struct zkq *handle, const char *const *ids, int count, const char *reason, struct request_batch wanted,
    int timeout_ms)
{
	struct request_batch *all;

	wanted.blocking = true;
	int error = handle->inside ? ZKQ_EINVAL : request_begin(handle, ids, count, reason, wanted, &all);
	return error == ZKQ_OK ? wait_for(handle, all, timeout_ms) : error;
}

static struct request_batch
request_plain(enum call_kind kind, zkq_info_fn *callback, void *context)
{
	return (struct request_batch){ .kind = kind, .callback = callback, .context = context };
}

int
zkq_cancel(struct zkq *handle, const char *const *ids, int count, const char *reason, zkq_info_fn *callback,
    void *context)
{
	return request_begin(handle, ids, count, reason, request_plain(CALL_CANCEL, callback, context), NULL);
}

int
zkq_cancel_sync(struct zkq *handle, const char *const *ids, int count, const char *reason, int timeout_ms,
    zkq_info_fn *callback, void *context)
{
	return request_sync(handle, ids, count, reason, request_plain(CALL_CANCEL, callback, context), timeout_ms);
}

int
zkq_cancel_brief_sync(struct zkq *handle, const char *const *ids, int count, const char *reason, int timeout_ms,
    zkq_info_fn *callback, void *context)
{
	struct request_batch wanted = request_plain(CALL_CANCEL, callback, context);

	wanted.brief = true;
	return request_sync(handle, ids, count, reason, wanted, timeout_ms);
}

int
zkq_signal_number(const char *name)
{
	return signal_parse(name);
}

int
zkq_signal_sync(struct zkq *handle, const char *const *ids, int count, int signal, int timeout_ms,
    zkq_info_fn *callback, void *context)
{
	struct request_batch wanted = request_plain(CALL_SIGNAL, callback, context);

	wanted.signal = signal;
	return signal < 1 || signal > SIGNAL_MAX ? ZKQ_EINVAL
						 : request_sync(handle, ids, count, NULL, wanted, timeout_ms);
}

/* What an update asks for, or kind CALL_FORGET when it cannot be. */
static struct request_batch
wanted_update(const struct zkq_update *given, zkq_info_fn *callback, void *context)
{
	struct zkq_update update = { .size = 0 };

	/* A program that was built with an earlier zkq.h does not know the last member. */
	if (given && given->size >= offsetof(struct zkq_update, start_at_ms))
		memcpy(&update, given, given->size < sizeof update ? given->size : sizeof update);
	if (!update.size || update.priority > PRIORITY_MAX || update.time_limit_ms > TIME_LIMIT_MOST_MS ||
	    (update.priority < 0 && update.time_limit_ms < 0 && !update.start_at_ms && !update.no_deps))
		return (struct request_batch){ .kind = CALL_FORGET };
	return (struct request_batch){ .kind = CALL_UPDATE,
		.priority = update.priority < 0 ? -1 : update.priority,
		.time_limit_ms = update.time_limit_ms < 0 ? -1 : update.time_limit_ms,
		.start_at_ms = !update.start_at_ms ? -1
		    : update.start_at_ms < 0       ? 0
						   : update.start_at_ms,
		.no_deps = update.no_deps,
		.callback = callback,
		.context = context };
}

int
zkq_update(struct zkq *handle, const char *const *ids, int count, const struct zkq_update *update,
    zkq_info_fn *callback, void *context)
{
	return request_begin(handle, ids, count, NULL, wanted_update(update, callback, context), NULL);
}

int
zkq_update_sync(struct zkq *handle, const char *const *ids, int count, const struct zkq_update *update, int timeout_ms,
    zkq_info_fn *callback, void *context)
{
	return request_sync(handle, ids, count, NULL, wanted_update(update, callback, context), timeout_ms);
}

int
zkq_hold(struct zkq *handle, const char *const *ids, int count, const char *reason, zkq_info_fn *callback,
    void *context)
{
	return request_begin(handle, ids, count, reason, request_plain(CALL_HOLD, callback, context), NULL);
}

int
zkq_hold_sync(struct zkq *handle, const char *const *ids, int count, const char *reason, int timeout_ms,
    zkq_info_fn *callback, void *context)
{
	return request_sync(handle, ids, count, reason, request_plain(CALL_HOLD, callback, context), timeout_ms);
}

int
zkq_release(struct zkq *handle, const char *const *ids, int count, zkq_info_fn *callback, void *context)
{
	return request_begin(handle, ids, count, NULL, request_plain(CALL_RELEASE, callback, context), NULL);
}

int
zkq_release_sync(struct zkq *handle, const char *const *ids, int count, int timeout_ms, zkq_info_fn *callback,
    void *context)
{
	return request_sync(handle, ids, count, NULL, request_plain(CALL_RELEASE, callback, context), timeout_ms);
}

/* What a move asks for, or kind CALL_FORGET when it cannot be. */
static struct request_batch
wanted_move(const char *worker, bool once, zkq_info_fn *callback, void *context)
{
	return (struct request_batch){ .kind = !worker ? CALL_ANYWHERE
		    : worker_name_ok(worker)           ? CALL_MIGRATE
						       : CALL_FORGET,
		.to = worker,
		.once = once && worker,
		.callback = callback,
		.context = context };
}

int
zkq_migrate(struct zkq *handle, const char *const *ids, int count, const char *worker, zkq_info_fn *callback,
    void *context)
{
	return request_begin(handle, ids, count, NULL, wanted_move(worker, false, callback, context), NULL);
}

int
zkq_migrate_sync(struct zkq *handle, const char *const *ids, int count, const char *worker, int there, int timeout_ms,
    zkq_info_fn *callback, void *context)
{
	return request_sync(handle, ids, count, NULL, wanted_move(worker, !there, callback, context), timeout_ms);
}

int
zkq_discard(struct zkq *handle, const char *const *ids, int count, const char *reason, zkq_info_fn *callback,
    void *context)
{
	return request_begin(handle, ids, count, reason, request_plain(CALL_DISCARD, callback, context), NULL);
}

int
zkq_discard_sync(struct zkq *handle, const char *const *ids, int count, const char *reason, int timeout_ms,
    zkq_info_fn *callback, void *context)
{
	return request_sync(handle, ids, count, reason, request_plain(CALL_DISCARD, callback, context), timeout_ms);
}
