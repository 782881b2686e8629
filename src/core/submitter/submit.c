/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit.c: handles CALL_SUBMIT by forming groups of tasks and sending them.
 *
 * Submission order is preserved. Sending the groups in order is not enough for that, because a server can reject one
 * transaction and commit the next. A group therefore either waits for the outcome of the previous one, or its
 * transaction checks that the previous one is stored; see "Order of submissions" in PROTOCOL.md.
 */
#include <assert.h>
#include <stdlib.h>

#include "core/submitter/answer.h"
#include "core/submitter/group.h"

/* If the queue is marked as refusing tasks, refuses all tasks that are certainly not stored in ZooKeeper. */
static void
refuse_waiting(struct submitter *s, struct submit_queue *queue, struct plan *plan)
{
	const enum refused_code code = queue->refused;

	if (code == REFUSED_NONE)
		return;
	for (struct group *group = queue->groups, *next; group; group = next) {
		next = group->next;
		if (group->state < GROUP_SENT)
			group_refuse(s, group, code, queue->refused_text, plan);
	}
	while (queue->first) {
		struct item *item = queue->first;

		queue->first = item->next;
		submission_answer(s, item, ANSWER_REFUSED, 0, code, queue->refused_text, plan);
	}
	queue->last = &queue->first;
	queue->consecutive_failures = 0;
	queue->refused = REFUSED_NONE;
}

void
submit_call(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	const struct call *call = event->call;
	const int count = call->submit.count;
	struct submit_queue *queue = submit_queue_get(s, call->submit.queue);
	struct submission *owner = submission_new(s, call);

	for (int i = 0; i < count; i++) {
		if (owner->items[i].len > PAYLOAD_HARD_MAX)
			submission_answer(s, &owner->items[i], ANSWER_REFUSED, 0, REFUSED_SIZE,
			    "the task is larger than 512 KiB", plan);
		else
			submit_queue_append(queue, &owner->items[i]);
	}
}

static struct group *
find_requesting_group(const struct submitter *s, uint64_t series)
{
	for (const struct submit_queue *queue = s->queues; queue; queue = queue->next)
		for (struct group *group = queue->groups; group; group = group->next)
			if (group->series == series)
				return group;
	return NULL;
}

void
submit_reply(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	const uint32_t tag = event->reply.tag;
	struct group *group = tag > TAG_QUEUE_ROLL ? find_requesting_group(s, event->reply.arg) : NULL;

	if (tag <= TAG_QUEUE_ROLL)
		submit_queue_reply(s, event, plan);
	else if (group && tag <= TAG_KEY_GET)
		group_reply(s, group, event, plan);
	else if (group)
		outcome_reply(s, group, event, plan);
	for (struct submit_queue *queue = s->queues; queue; queue = queue->next) {
		/* The reply may have shown that a group was not applied. */
		for (struct group *each = queue->groups, *next; each; each = next) {
			next = each->next;
			group_drop_forgotten(s, each, plan);
		}
		refuse_waiting(s, queue, plan);
	}
}

/* ---- sending ---- */

static void
send_groups(struct submitter *s, struct submit_queue *queue, const struct core_event *event, struct plan *plan)
{
	struct group *group = queue->groups;
	const struct group *previous = NULL;

	assert(queue->state == TAIL_KNOWN);
	while (s->in_flight < SUBMITS_IN_FLIGHT_MAX) {
		if (!group) {
			if (!queue->first || !submit_queue_has_room(s, queue, event, plan))
				return;
			struct group *formed = group_form(s, queue);

			if (!group_admit(s, formed, plan))
				continue;
			group = formed;
		}
		if (group->state == GROUP_WAITING)
			group_send(s, group, previous, plan);
		if (!group_can_be_followed(group))
			return;
		previous = group;
		group = group->next;
	}
}

void
submit_pump(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	assert(s->connected);
	for (struct submit_queue *queue = s->queues; queue; queue = queue->next) {
		bool waiting = queue->first;

		for (struct group *group = queue->groups; group; group = group->next) {
			waiting |= group->state == GROUP_WAITING;
			if (group->state == GROUP_UNKNOWN)
				outcome_pump(s, group, event, plan);
		}
		if (submit_queue_ready(s, queue, waiting, plan))
			send_groups(s, queue, event, plan);
		refuse_waiting(s, queue, plan);
	}
}

/* ---- cancellation and cleanup ---- */

static void
forget_in_group(struct submitter *s, struct group *group, uint64_t call_id, struct plan *plan)
{
	const bool dropped = group->state < GROUP_SENT;

	for (int i = 0; i < group->item_count; i++) {
		struct item *item = group->items[i];

		if (item->forgotten || item->owner->call_id != call_id)
			continue;
		answer_emit(plan,
		    &(struct answer){ .kind = dropped ? ANSWER_REFUSED : ANSWER_UNKNOWN,
			.call_id = call_id,
			.index = item->index,
			.code = dropped ? REFUSED_NOTSENT : REFUSED_NONE,
			.task_id = task_id_of(group->queue->name, group->seg, item->token) });
		item->forgotten = true;
	}
	group_drop_forgotten(s, group, plan);
}

void
submit_forget(struct submitter *s, uint64_t call_id, struct plan *plan)
{
	for (struct submit_queue *queue = s->queues; queue; queue = queue->next) {
		struct item **at = &queue->first;

		for (struct group *group = queue->groups, *next; group; group = next) {
			next = group->next;
			forget_in_group(s, group, call_id, plan);
		}
		while (*at) {
			struct item *item = *at;

			if (item->owner->call_id != call_id) {
				at = &item->next;
				continue;
			}
			*at = item->next;
			submission_answer(s, item, ANSWER_REFUSED, 0, REFUSED_NOTSENT, NULL, plan);
		}
		queue->last = at;
	}
}

void
submit_free(struct submitter *s)
{
	for (struct submit_queue *queue = s->queues, *next; queue; queue = next) {
		next = queue->next;
		for (struct group *group = queue->groups, *following; group; group = following) {
			following = group->next;
			free(group);
		}
		free(queue);
	}
	for (struct submission *submission = s->submissions, *next; submission; submission = next) {
		next = submission->next;
		submission_free(submission); /* also frees the items */
	}
}
