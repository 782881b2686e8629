/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task.c: looks up tasks and claims; see task.h.
 */
#include "tests/audit/checker/task.h"

#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/queue.h"

const char *
audit_task_id(const struct task *task)
{
	static char id[ID_MAX + 1];

	id_write(&task->key, id);
	return id;
}

struct task *
task_find(const struct audit *audit, const char *queue, uint32_t seg, const char *token)
{
	struct task_id key;
	struct task *task;

	memset(&key, 0, sizeof key);
	strcpy(key.queue, queue);
	strcpy(key.token, token);
	key.seg = seg;
	HASH_FIND(hh, audit->tasks, &key, sizeof key, task);
	return task;
}

struct task *
task_touch(struct audit *audit, const struct node *node)
{
	struct task *task = task_find(audit, node->queue, node->seg, node->task.token);

	if (!task) {
		struct segment *segment = queue_segment(audit, node->queue, node->seg);

		task = xcalloc(1, sizeof *task);
		strcpy(task->key.queue, node->queue);
		strcpy(task->key.token, node->task.token);
		task->key.seg = node->seg;
		task->name = node->task;
		task->next = segment->tasks;
		segment->tasks = task;
		HASH_ADD(hh, audit->tasks, key, sizeof task->key, task);
	}
	if (!task->is_touched) {
		task->is_touched = true;
		task->touched = audit->touched;
		audit->touched = task;
	}
	return task;
}

struct claim *
task_claim(const struct audit *audit, const char *path)
{
	struct claim *claim;

	HASH_FIND_STR(audit->claims, path, claim);
	return claim;
}

enum mode
task_mode(const struct audit *audit, const struct task *task)
{
	const struct class *class = queue_class(audit, task->key.queue, task->name.class_hash);

	if (class)
		return class->mode;
	return audit->totals.whole ? MODE_EXCLUSIVE : MODE_OVERLAP;
}

bool
task_is_marked(const struct audit *audit, const struct task *task)
{
	const struct class *class = queue_class(audit, task->key.queue, task->name.class_hash);

	return class && class->marks;
}
