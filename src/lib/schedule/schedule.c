/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule.c: schedules: reads and checks them, and tells when they are due.
 */
#include "core/time/schedule.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "codec/path.h"
#include "core/util/array.h"
#include "lib/handle/loop.h"
#include "lib/schedule/schedule.h"
#include "lib/schedule/zones.h"
#include "lib/task/submit_old.h"

/* ---- spelling ---- */

/* The value of a word: as many as word() has. NULL is the first. -1 = there is none. */
static int
parse_word(const char *text, int count, const char *(*word)(int value))
{
	for (int value = 0; value < count; value++)
		if (!text || strcmp(word(value), text) == 0)
			return value;
	return -1;
}

static const char *
schedule_overlap(int value)
{
	return overlap_word((enum overlap)value);
}

static const char *
schedule_catch_up(int value)
{
	return catch_up_word((enum catch_up)value);
}

/* What the user probably means by an unknown time zone: a phrase that starts with "; ", or "". */
static const char *
suggest_zone(struct arena *arena, const char *name)
{
	const bool prefixed = strncasecmp(name, "GMT", 3) == 0 || strncasecmp(name, "UTC", 3) == 0;
	const char *offset = prefixed ? name + 3 : name;
	char *end;
	const long hours = strtol(offset, &end, 10);

	if ((*offset == '+' || *offset == '-') && hours && hours >= -12 && hours <= 14 &&
	    (!*end || strcmp(end, ":00") == 0))
		return arena_printf(arena, "; %ld hours %s UTC all year is Etc/GMT%+ld, with the sign inverted",
		    labs(hours), hours > 0 ? "ahead of" : "behind", -hours);
	if (strstr(name, "Beijing") || strstr(name, "Peking"))
		return "; the zone of Beijing is Asia/Shanghai";
	if (strcmp(name, "CST") == 0)
		return "; CST can mean Asia/Shanghai or America/Chicago";
	return "";
}

/* Puts the time zone of that name into the record, NULL = this machine's. Returns NULL, or why it cannot be used. */
static const char *
take_zone(struct arena *arena, const char *name, struct rec_schedule *record)
{
	char local[ZONE_NAME_MAX + 1];
	struct zone zone;

	if (!name && !zones_local(local))
		return "zone: that of this machine has no name, as /etc/localtime is a copy: say which one it is";
	name = name ? name : local;
	const char *wrong = zones_read(name, &zone);
	const char *suggestion = wrong ? suggest_zone(arena, name) : "";
	if (wrong)
		return arena_printf(arena, "zone: '%s' %s%s", name, wrong, arena->failed ? "" : suggestion);
	struct rec_exception *exceptions = arena_alloc(arena, sizeof *exceptions * (size_t)(zone.exception_count + 1));
	for (int i = 0; exceptions && i < zone.exception_count; i++) {
		const struct zone_exception *one = &zone.exceptions[i];

		exceptions[i] = (struct rec_exception){ one->from_s * 1000, one->until_s * 1000, one->offset_s };
	}
	record->zone = arena_string(arena, name);
	record->rule = arena_string(arena, zone.rule);
	record->exceptions = exceptions;
	record->exception_count = zone.exception_count;
	return NULL;
}

/* Fills in all but the task. Returns NULL, or what is wrong with which field. */
static const char *
fill_record(struct arena *arena, const char *name, const struct zkq_schedule *schedule, struct rec_schedule *record)
{
	const int overlap = parse_word(schedule->overlap, OVERLAPS, schedule_overlap);
	const int catch_up = parse_word(schedule->catch_up, CATCH_UPS, schedule_catch_up);
	char why[CRON_EXPR_WHY_SIZE];
	struct cron_expr times;
	struct zone zone;

	if (!schedule->times)
		return "times: missing";
	if (overlap < 0)
		return "overlap: must be skip, allow, queue or replace";
	if (catch_up < 0)
		return "catch_up: must be last, all or none";
	if (schedule->start_within_ms < 0)
		return "start_within: must not be negative";
	record->times = schedule->times;
	record->overlap = (enum overlap)overlap;
	record->catch_up = (enum catch_up)catch_up;
	record->start_within_ms = schedule->start_within_ms;
	const char *wrong = take_zone(arena, schedule->zone, record);
	if (wrong)
		return wrong;
	if (arena->failed)
		return "out of memory";
	if (!schedule_calendar(record, name, &times, &zone, why))
		return arena_printf(arena, "times: %s", why);
	return calendar_next(&times, &zone, link_wall_ms() / 1000) == CALENDAR_NEVER ? "times: they never come" : NULL;
}

int
zkq_schedule_json(struct zkq *handle, const char *name, const struct zkq_schedule *given, char **json)
{
	struct zkq_schedule own = { .size = 0 };
	const struct zkq_schedule *schedule = &own;
	struct record record = { .kind = REC_SCHEDULE, .schedule = { .by = handle->by, .at_wall_ms = link_wall_ms() } };
	struct arena arena = { 0 };
	struct submit_task task = { 0 };
	const char *text = NULL, *why = NULL;
	int error = ZKQ_EINVAL;
	size_t len;

	/* of a program built with another version of zkq.h */
	memcpy(&own, given, given->size < sizeof own ? given->size : sizeof own);
	if (!schedule->task)
		why = "task: missing";
	else if (!name || !worker_name_ok(name))
		why = "name: must be at most 64 letters, digits, - and _, beginning with a letter or digit";
	else if (schedule->task->key)
		why = "key: a schedule makes one task for each of its times, without any key";
	else
		why = fill_record(&arena, name, schedule, &record.schedule);
	const bool good = !why && submit_encode(handle, schedule->task, SPELL_TEMPLATE, &arena, &task, &error, &why);
	if (good && task.key) {
		why = "key: a schedule makes one task for each of its times, without any key";
	} else if (good && task.condition_count) {
		error = ZKQ_EINVAL;
		why = "task: the schedule says when its tasks start, and until when (start_within): leave out hold, "
		      "start_at, start_in, "
		      "start_by and after";
	} else if (good) {
		record.schedule.task = (struct rec_task){ .text = task.text, .len = task.len };
		text = record_encode(&arena, &record, &len);
	}
	if (arena.failed)
		error = ZKQ_ENOMEM;
	*json = strdup(text && !arena.failed ? text : why && !arena.failed ? why : zkq_strerror(error));
	arena_free(&arena);
	return !*json ? ZKQ_ENOMEM : text ? ZKQ_OK : error;
}

/* ---- when ---- */

/* What clocks show at_s, in seconds since 1970. */
static int64_t
local_seconds(const struct zone *zone, int64_t at_s)
{
	return at_s + zone_at(zone, at_s).offset_s;
}

/* Tells what changes of the clock do to this instant, and to times between after_s and it. */
static void
note_clock_change(const struct cron_expr *times, const struct zone *zone, int64_t after_s, struct zkq_instant *instant)
{
	const int64_t at_s = instant->at_ms / 1000, shown_s = local_seconds(zone, at_s);
	const struct zone_period now = zone_at(zone, at_s);

	if (times->every_s)
		return;
	instant->each = times->each;
	for (int64_t change_s = zone_at(zone, after_s).until_s; change_s <= at_s;
	     change_s = zone_at(zone, change_s).until_s) {
		const int64_t meant_s = cron_expr_next(times, local_seconds(zone, change_s - 1) + 1);

		if (meant_s < local_seconds(zone, change_s) && !instant->left_out_ms)
			instant->left_out_ms = meant_s * 1000;
	}
	instant->twice = (now.until_s != INT64_MAX && local_seconds(zone, now.until_s) <= shown_s) ||
	    (now.from_s != INT64_MIN && local_seconds(zone, now.from_s - 1) >= shown_s);
}

static int
schedule_instant(const struct rec_schedule *record, const char *name, int64_t after_ms, struct zkq_instant *instant)
{
	char why[CRON_EXPR_WHY_SIZE];
	struct cron_expr times;
	struct zone zone;

	memset(instant, 0, sizeof *instant);
	if (!schedule_calendar(record, name, &times, &zone, why))
		return ZKQ_EINVAL;
	/* An instant is a whole second, so the part of one is of no matter; times before 1970 are. */
	const int64_t next_s = calendar_next(&times, &zone, after_ms / 1000 - (after_ms % 1000 < 0));
	if (next_s == CALENDAR_NEVER)
		return ZKQ_ENOENT;
	instant->at_ms = next_s * 1000;
	instant->offset_s = zone_at(&zone, next_s).offset_s;
	note_clock_change(&times, &zone, after_ms / 1000, instant);
	return ZKQ_OK;
}

int
zkq_schedule_next(const char *name, const char *json, int64_t after_ms, struct zkq_instant *instant)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;
	int error = ZKQ_EINVAL;

	if (name && json && record_decode(&arena, REC_SCHEDULE, json, strlen(json), &record, &why))
		error = schedule_instant(&record.schedule, name, after_ms, instant);
	if (arena.failed)
		error = ZKQ_ENOMEM;
	arena_free(&arena);
	return error;
}

int
zkq_schedule_offset(const char *json, int64_t at_ms)
{
	struct arena arena = { 0 };
	char why[CRON_EXPR_WHY_SIZE];
	struct record record;
	struct cron_expr times;
	struct zone zone;
	const char *wrong;
	int offset_s = 0;

	if (json && record_decode(&arena, REC_SCHEDULE, json, strlen(json), &record, &wrong) &&
	    schedule_calendar(&record.schedule, "any", &times, &zone, why))
		offset_s = zone_at(&zone, at_ms / 1000).offset_s;
	arena_free(&arena);
	return offset_s;
}

/* ---- reading ---- */

struct schedule_text {
	const char *text; /* NULL = it is not there */
	size_t len;
	int64_t mtime_ms;
};

struct schedule_seen {
	struct node node;
	bool paused;    /* by the listing */
	bool untrusted; /* its record is withheld */
	struct schedule_text record, cursor, pause;
	int64_t done_ms; /* when a task ended as done that the cursor does not know of yet; 0 = none */
};

struct schedules {
	struct query query;
	char queue[QUEUE_NAME_MAX + 1], name[SCHEDULE_NAME_MAX + 1]; /* "" = any */
	zkq_schedule_fn *callback;
	struct schedule_seen *list;
	int count, room, most;
	bool tree, denied, there; /* there: the queue that was asked for */
	bool failed;              /* memory ran out */
};

static void
on_queues(void *context, const struct zk_reply *reply)
{
	struct schedules *schedules = context;

	schedules->denied |= reply->rc == RC_NOAUTH;
	if (reply->rc != RC_OK)
		return;
	schedules->tree |= reply->node.kind != NODE_QUEUE;
	schedules->there |= reply->node.kind == NODE_QUEUE;
	if (reply->node.kind == NODE_QUEUE)
		plan_list(&schedules->query.later, 0, 0, node_of_queue(NODE_SCHEDULES, reply->node.queue), false);
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_QUEUE)
			plan_list(&schedules->query.later, 0, 0,
			    node_of_queue(NODE_SCHEDULES, reply->children[i].queue), false);
}

static int
fetch_queues(struct query *query)
{
	const struct schedules *schedules = (struct schedules *)query;
	struct plan *plan = &query->reads.plan;

	if (*schedules->queue) {
		plan_exists(plan, 0, 0, node_plain(NODE_ROOT), false);
		plan_exists(plan, 0, 0, node_of_queue(NODE_QUEUE, schedules->queue), false);
	} else {
		plan_list(plan, 0, 0, node_plain(NODE_QUEUES), false);
	}
	query_request(query, on_queues, query);
	return ZKQ_OK;
}

static int
compare_schedules(const void *a, const void *b)
{
	const struct node *one = &((const struct schedule_seen *)a)->node,
			  *other = &((const struct schedule_seen *)b)->node;
	const int queues = strcmp(one->queue, other->queue);

	return queues ? queues : strcmp(one->schedule, other->schedule);
}

static void
on_names(void *context, const struct zk_reply *reply)
{
	struct schedules *schedules = context;
	const int first = schedules->count;

	schedules->denied |= reply->rc == RC_NOAUTH;
	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind != NODE_SCHEDULE || (*schedules->name && strcmp(child->schedule, schedules->name) != 0))
			continue;
		struct schedule_seen *seen =
		    array_add(&schedules->list, &schedules->count, &schedules->room, sizeof *seen);
		schedules->failed |= !seen;
		if (!seen)
			return;
		seen->node = *child;
	}
	const size_t added = (size_t)(schedules->count - first);
	if (!added)
		return;
	qsort(schedules->list + first, added, sizeof *schedules->list, compare_schedules);
	for (int i = 0; i < reply->child_count; i++) {
		const struct schedule_seen key = { .node = reply->children[i] };
		struct schedule_seen *seen = key.node.kind != NODE_SCHEDULE_PAUSE
		    ? NULL
		    : bsearch(&key, schedules->list + first, added, sizeof key, compare_schedules);

		if (seen)
			seen->paused = true;
	}
}

static int
fetch_names(struct query *query)
{
	const struct schedules *schedules = (struct schedules *)query;

	if (!schedules->tree)
		return schedules->denied ? ZKQ_ENOAUTH : ZKQ_ENOTREE;
	if (*schedules->queue && !schedules->there)
		return schedules->denied ? ZKQ_ENOAUTH : ZKQ_ENOQUEUE;
	query_request_later(query, on_names, query);
	return ZKQ_OK;
}

static void
on_texts(void *context, const struct zk_reply *reply)
{
	struct schedules *schedules = context;
	struct schedule_seen *seen = &schedules->list[reply->arg];
	struct schedule_text *text = reply->node.kind == NODE_SCHEDULE ? &seen->record
	    : reply->node.kind == NODE_CURSOR                          ? &seen->cursor
								       : &seen->pause;

	schedules->denied |= reply->rc == RC_NOAUTH;
	if (reply->rc == RC_UNTRUSTED) {
		seen->untrusted = true;
		text->text = "";
	}
	if (reply->rc != RC_OK)
		return;
	text->len = reply->record.bytes.len;
	text->text = arena_copy(&schedules->query.arena, reply->record.bytes.data, text->len);
	/* a pause counts from when it was made */
	text->mtime_ms = text == &seen->pause ? reply->stat.ctime_ms : reply->stat.mtime_ms;
}

static bool
schedule_too_many(const struct schedules *schedules)
{
	return schedules->most >= 0 && schedules->count > schedules->most;
}

static int
fetch_texts(struct query *query)
{
	const struct schedules *schedules = (struct schedules *)query;

	for (int i = 0; i < schedules->count && !schedule_too_many(schedules); i++) {
		const struct node *node = &schedules->list[i].node;

		plan_get(&query->later, 0, (uint64_t)i, *node, REC_BYTES, false);
		plan_get(&query->later, 0, (uint64_t)i, node_schedule(NODE_CURSOR, node->queue, node->schedule),
		    REC_BYTES, false);
		if (schedules->list[i].paused)
			plan_get(&query->later, 0, (uint64_t)i,
			    node_schedule(NODE_SCHEDULE_PAUSE, node->queue, node->schedule), REC_BYTES, false);
	}
	if (schedules->failed || query->later.failed || query->later.arena.failed)
		return ZKQ_ENOMEM;
	if (!schedules->count && schedules->denied)
		return ZKQ_ENOAUTH;
	query_request_later(query, on_texts, query);
	return ZKQ_OK;
}

static void
on_result(void *context, const struct zk_reply *reply)
{
	struct schedule_seen *seen = &((struct schedules *)context)->list[reply->arg];

	if (reply->rc == RC_OK && !reply->bad && reply->record.result.outcome.state == STATE_DONE &&
	    reply->stat.ctime_ms > seen->done_ms)
		seen->done_ms = reply->stat.ctime_ms;
}

/*
 * The leader records a successful task in the cursor minutes later. Where that delay could make a schedule look
 * overdue, as after an outage, the results of the newer tasks decide.
 */
static int
fetch_results(struct query *query)
{
	const struct schedules *schedules = (struct schedules *)query;

	for (int i = 0; i < schedules->count; i++) {
		const struct schedule_text *text = &schedules->list[i].cursor;
		struct record record;
		struct task_id id;
		const char *why;

		if (!text->text || !record_decode(&query->arena, REC_CURSOR, text->text, text->len, &record, &why) ||
		    record.cursor.done_ms + SCHEDULE_GRACE_MS > link_wall_ms())
			continue;
		for (int k = 0; k < record.cursor.last_count; k++) {
			const struct rec_instant *run = &record.cursor.last[k];

			if (run->id && run->at_ms > record.cursor.done_ms && id_parse(run->id, &id))
				plan_get(&query->later, 0, (uint64_t)i,
				    node_of_token(NODE_RESULT, id.queue, id.seg, id.token), REC_RESULT, false);
		}
	}
	if (query->later.failed || query->later.arena.failed)
		return ZKQ_ENOMEM;
	query_request_later(query, on_result, query);
	return ZKQ_OK;
}

/* The first instant that is not settled, 0 = none. */
static int64_t
first_due(const struct schedule_seen *seen, const struct rec_schedule *schedule, const struct rec_cursor *cursor)
{
	struct zkq_instant instant;
	const int64_t since_ms = cursor && schedule_continues(schedule, cursor) ? cursor->at_ms : seen->record.mtime_ms;

	return schedule_instant(schedule, seen->node.schedule, since_ms, &instant) == ZKQ_OK ? instant.at_ms : 0;
}

static void
report_cursor(struct arena *arena, const struct rec_cursor *cursor, struct zkq_schedule_info *info)
{
	struct zkq_settled *last = arena_alloc(arena, sizeof *last * (size_t)(cursor->last_count + 1));

	info->done_ms = cursor->done_ms;
	info->made = cursor->made;
	info->skipped = cursor->skipped;
	info->missed = cursor->missed;
	for (int i = 0; last && i < cursor->last_count; i++)
		last[i] = (struct zkq_settled){ cursor->last[i].at_ms, cursor->last[i].id, cursor->last[i].why };
	info->last = last;
	info->last_count = last ? cursor->last_count : 0;
}

static void
report_record(const struct rec_schedule *schedule, struct zkq_schedule_info *info)
{
	info->times = schedule->times;
	info->zone = schedule->zone ? schedule->zone : "UTC";
	info->overlap = overlap_word(schedule->overlap);
	info->catch_up = catch_up_word(schedule->catch_up);
	info->start_within_ms = schedule->start_within_ms;
	info->task_json = schedule->task.text;
	info->removed = schedule->removed;
	info->by = schedule->by;
}

static void
deliver_schedule(struct schedules *schedules, const struct schedule_seen *seen)
{
	struct zkq_schedule_info info = { .queue = seen->node.queue,
		.name = seen->node.schedule,
		.json = seen->record.text,
		.set_ms = seen->record.mtime_ms,
		.paused = seen->pause.text != NULL };
	struct arena arena = { 0 };
	struct record schedule, cursor, pause;
	char why[CRON_EXPR_WHY_SIZE];
	struct cron_expr times;
	struct zone zone;
	const char *other;
	const bool good =
	    record_decode(&arena, REC_SCHEDULE, seen->record.text, seen->record.len, &schedule, &info.wrong);
	const bool begun = seen->cursor.text &&
	    record_decode(&arena, REC_CURSOR, seen->cursor.text, seen->cursor.len, &cursor, &other);

	if (good) {
		report_record(&schedule.schedule, &info);
		info.wrong =
		    schedule_calendar(&schedule.schedule, seen->node.schedule, &times, &zone, why) ? NULL : why;
	}
	if (seen->untrusted)
		info.wrong = "ignored, because a client without the access key may have changed it";
	if (begun && seen->done_ms > cursor.cursor.done_ms)
		cursor.cursor.done_ms = seen->done_ms;
	if (begun)
		report_cursor(&arena, &cursor.cursor, &info);
	if (good && !info.wrong && !info.paused && !info.removed) {
		const int64_t overdue_ms =
		    schedule_overdue_ms(&times, &zone, begun ? &cursor.cursor : NULL, info.set_ms);

		info.next_ms = first_due(seen, &schedule.schedule, begun ? &cursor.cursor : NULL);
		info.catching_up = begun && info.next_ms && info.next_ms <= cursor.cursor.late_ms;
		info.overdue_ms = overdue_ms == NEVER ? 0 : overdue_ms;
	}
	if (info.paused && record_decode(&arena, REC_REMARK, seen->pause.text, seen->pause.len, &pause, &other)) {
		info.paused_by = pause.remark.by;
		info.paused_reason = pause.remark.reason;
	}
	info.paused_ms = seen->pause.mtime_ms;
	schedules->failed |= arena.failed;
	if (!arena.failed)
		schedules->callback(schedules->query.context, &info);
	schedules->query.total++;
	arena_free(&arena);
}

static void
deliver_name(struct schedules *schedules, const struct schedule_seen *seen)
{
	const struct zkq_schedule_info info = {
		.queue = seen->node.queue, .name = seen->node.schedule, .paused = seen->paused
	};

	schedules->callback(schedules->query.context, &info);
	schedules->query.total++;
}

static int
deliver_all(struct query *query)
{
	struct schedules *schedules = (struct schedules *)query;

	if (query->arena.failed)
		return ZKQ_ENOMEM;
	if (schedules->count)
		qsort(schedules->list, (size_t)schedules->count, sizeof *schedules->list, compare_schedules);
	for (int i = 0; i < schedules->count && !schedules->failed; i++)
		if (schedule_too_many(schedules))
			deliver_name(schedules, &schedules->list[i]);
		else if (schedules->list[i].record.text)
			deliver_schedule(schedules, &schedules->list[i]);
	return schedules->failed ? ZKQ_ENOMEM : schedules->query.total || !schedules->denied ? ZKQ_OK : ZKQ_ENOAUTH;
}

static void
free_schedules(struct query *query)
{
	free(((struct schedules *)query)->list);
}

static query_step_fn *const steps[] = { fetch_queues, fetch_names, fetch_texts, fetch_results, deliver_all, NULL };

int
zkq_schedules_sync(struct zkq *handle, const char *queue, const char *name, int most, int timeout_ms,
    zkq_schedule_fn *callback, void *context)
{
	if (!callback || handle->inside || (queue && !queue_name_ok(queue)) || (name && !worker_name_ok(name)))
		return ZKQ_EINVAL;
	struct schedules *schedules = query_new(sizeof *schedules, handle, steps, context);
	if (!schedules)
		return ZKQ_ENOMEM;
	schedules->query.free = free_schedules;
	schedules->callback = callback;
	schedules->most = most;
	memcpy(schedules->queue, queue ? queue : "", strlen(queue ? queue : "") + 1);
	memcpy(schedules->name, name ? name : "", strlen(name ? name : "") + 1);
	query_begin(&schedules->query, NULL);
	return loop_query(handle, ZKQ_OK, loop_deadline(timeout_ms), NULL);
}

static void
add_item(void *context, const struct zkq_schedule_info *info)
{
	json_t *item = add_value(context, json_object());

	put_string(item, "name", info->name);
	put_string(item, "queue", info->queue);
	put_bool(item, "paused", info->paused);
	if (info->wrong)
		put_format(item, "wrong", "%s", info->wrong);
	put_bool(item, "overdue", info->overdue_ms && info->overdue_ms <= link_wall_ms());
	put_time(item, "next", info->next_ms);
	put_string(item, "zone", info->zone);
	if (info->json)
		put_json(item, "schedule", info->json, strlen(info->json));
}

int
describe_schedules(struct zkq_call *call, const char *queue, int most, json_t **array)
{
	struct schedules *schedules = query_new(sizeof *schedules, call->handle, steps, *array = json_array());
	struct query *query = &schedules->query;
	int error = ZKQ_OK;

	query->free = free_schedules;
	query->waited = true;
	schedules->callback = add_item;
	schedules->most = most;
	snprintf(schedules->queue, sizeof schedules->queue, "%s", queue ? queue : "");
	query_begin(query, NULL);
	while (error == ZKQ_OK && !query->over)
		error = call_wait(call, link_now_ms() + 2);
	if (!query->over)
		query_finish(query, error);
	error = query->error;
	query_free(query);
	return error;
}
