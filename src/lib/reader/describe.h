/* SPDX-License-Identifier: Apache-2.0 */
/*
 * describe.h: the JSON object for a task, as the methods task.get, task.list and task.wait return it.
 */
#pragma once

#include "base/members.h"
#include "codec/hash.h"
#include "codec/path.h"
#include "core/model/record.h"
#include "core/placement/reason.h"

struct queue;
struct task;
struct tree;
struct zk_reply;

/* Returns a new object with the members "id", "queue" and "state", and a null "reason". */
json_t *describe_task(const struct task_id *id, const char *state);
/* Returns a new object for a task that has ended. */
json_t *describe_result(const struct task_id *id, const struct rec_result *result);
/* Returns a new object for a task whose result cannot be decoded. */
json_t *describe_unreadable(const struct task_id *id);
/* Describes the result in a successful reply, with its earlier attempts. */
json_t *describe_ended(const struct zk_reply *reply);
/* Returns whether the object is that of a task that has ended. task may be NULL. */
bool describes_result(const json_t *task);
/* Returns a new object with what a snapshot knows about a live task. */
json_t *describe_live(const struct task *task, enum reason reason);
/*
 * Adds "task", "name", "submitter" and "submitted" from the stored JSON of a live task. If json is NULL, the existing
 * member "task" is used, if any. created_ms is the creation time of the znode, or 0.
 */
void describe_definition(json_t *task, const char *json, size_t len, int64_t created_ms);
/* Adds "attempts" and "attempts_missing", unless count is 0. */
void describe_attempts(json_t *task, const struct rec_attempt *attempts, int count);
/* Adds the number of a member of a job as "member". Returns whether the task is one. */
bool describe_member(json_t *task, const struct task_id *id);
/* Returns a new object with the "size" of a job, the "counts" of its members, and when it "started". */
json_t *describe_progress(const struct rec_job *job);
/* Completes the object of describe_live() for the entry of a job, whose state depends on its members. */
void describe_live_job(json_t *task, const struct rec_job *job);
/* Adds a member whose value is a task id, unless the token of the id is empty. */
void put_id(json_t *object, const char *key, const struct task_id *id);
/* Adds the outcome of changes to the time limit of the running or last attempt, if there were any. */
void describe_limit_change(json_t *task, const struct limit_change *limit);
/* Returns a new object for an element of "attempts". */
json_t *describe_attempt(const struct rec_attempt *attempt);
/*
 * Adds "slots_used" of a queue and, while it competes with other queues, "share", "share_due" and "share_resource".
 * Call observer_evaluate() first.
 */
void describe_share(json_t *object, const struct tree *tree, const struct queue *queue);
