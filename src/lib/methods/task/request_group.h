/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request_group.h: the client's side of "Requests" in PROTOCOL.md. All tasks of a call in one segment
 * share a listing and a request znode, so 100,000 tasks cost a few hundred writes.
 *
 * The work proceeds in rounds. Each step of a round sends the reads or writes of all its groups together, and blocks
 * until they are answered. A group that is unfinished after a round, for whatever reason, takes part in another one.
 * Functions that return int block, and return ZKQ_OK or an error of call_read().
 */
#pragma once

#include "lib/handle/submission.h"
#include "lib/methods/task/change.h"

/* Groups in one round. This bounds the concurrent writes, which leaves server capacity for the daemons. */
#define ROUND_GROUPS_MAX 250

/* Targets in one segment: either those that need a request, or those of one stored request. */
struct request_group {
	struct request_group *prev, *next;
	struct change *change;
	const struct task_id *id; /* for the queue and the segment */
	/* All targets of the segment, in the order of the call and by token. target->group shows the members. */
	struct target **targets, **by_token;
	int count;
	int64_t due_ms;           /* no round includes the group before this time */
	bool failed;              /* a read has failed, so the rest of this round skips the group */
	int64_t synced_session;   /* the session in which this round's sync has succeeded; 0 = none */
	char name[TOKEN_MAX + 1]; /* of the request znode, without the segment */
	bool random_name;         /* otherwise, name is the token of its only task */
	/* Of a stored request: */
	enum {
		EVIDENCE_REQUEST, /* the request znode, as long as it exists */
		EVIDENCE_LISTING, /* a listing, because the leader has deleted the request */
		EVIDENCE_RESULTS, /* the results, for which the submitter waits */
	} evidence;               /* what shows the effect */
	bool watched;             /* the evidence has been read, and its watch has not fired since */
	int32_t version;          /* of the request znode; above 0 if the leader has rewritten it */
	struct submission results;
};

struct request_round {
	struct zkq_call *call;
	struct request_group *groups[ROUND_GROUPS_MAX];
	int count;
};

/* Loops over the groups of a round that have not failed. */
#define EACH_GROUP(group, round) \
	for (struct request_group *const *group##_at = (round)->groups, *group; \
	     group##_at < (round)->groups + (round)->count; group##_at++) \
		if (!(group = *group##_at)->failed)
/* Loops over the members of a group whose outcome is still unknown, in the order of the call. */
#define EACH_TARGET(target, group) \
	for (struct target **target##_at = (group)->targets, *target; target##_at < (group)->targets + (group)->count; \
	     target##_at++) \
		if (request_group_has(group, target = *target##_at))

/* Returns a list with a group for each segment that has targets in STAGE_NEW, in call->arena. */
struct request_group *request_groups_new(struct change *change);
/* Returns whether the target is a member, and its outcome is still unknown. */
bool request_group_has(const struct request_group *group, const struct target *target);
bool request_group_is_finished(const struct request_group *group);
/* Returns the znode of this kind for the group's segment, or its request. */
struct node request_group_node(const struct request_group *group, enum node_kind kind);
/*
 * Returns whether a read has given RC_OK or RC_NONODE. Otherwise it finishes the group if permission was denied, or
 * else leaves it to a later round.
 */
bool request_group_check(struct request_group *group, const struct zk_reply *reply);

/* Adds the group if it is due and the round has room. If it is due later, lowers *wake_ms to that time. */
bool request_round_add(struct request_round *round, struct request_group *group, int64_t *wake_ms);
/* Sets target->listed. For WAIT_CANCELLED with a stored request, it finishes the tasks that have a result instead. */
int request_round_list(const struct request_round *round);
/* Finishes the targets that were not listed, if they have ended or certainly do not exist. */
int request_round_find_ended(const struct request_round *round);

/* Stores requests for the targets in STAGE_NEW, or finishes them. Appends a group to *stored for each request. */
int request_write_all(struct change *change, struct request_group **stored);
/* Waits until each target of the stored requests is finished or in STAGE_ANSWERED. */
int request_await_all(struct change *change, struct request_group *stored);
