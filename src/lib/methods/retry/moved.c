/* SPDX-License-Identifier: Apache-2.0 */
/*
 * moved.c: compares the items of a job before and after a correction; see moved.h.
 */
#include "config.h"

#include "lib/methods/retry/moved.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "lib/methods/retry/order.h"
#include "lib/reader/get.h"

/* ---- the job's own items ---- */

static const json_t *
find_item(const json_t *items, uint32_t number)
{
	const json_t *item = json_object_getn(items, (const char *)&number, sizeof number);

	return json_is_null(item) ? NULL : item;
}

/* Returns whether a set has an item. With add, it has it afterwards. */
static bool
look_up(json_t *set, const json_t *item, bool add)
{
	char *text = xcheck(json_dumps(item, JSON_COMPACT | JSON_ENCODE_ANY));
	const bool found = json_object_get(set, text) != NULL;

	if (add)
		json_object_set_nocheck(set, text, json_true());
	free(text);
	return found;
}

/* Marks the members whose old item is known and replaced. It has moved if it is among the other replaced ones. */
static void
compare_known(struct rebuild *rebuild, const json_t *stage, const json_t *old_items)
{
	json_auto_t *before = json_object();
	json_auto_t *after = json_object();

	for (int pass = 0; pass < 2; pass++) {
		size_t position = 0;

		EACH_NUMBER (number, get_string(stage, "numbers")) {
			const json_t *old = find_item(old_items, number),
				     *new = get_element(stage, "items", position++);

			if (!old || !new || json_is_null(new) || json_equal(old, new))
				continue;
			rebuild->changed[number] |= CHANGED_ITEM_TEXT;

			const bool was_elsewhere = look_up(before, pass ? new : old, !pass);
			const bool is_elsewhere = look_up(after, pass ? old : new, !pass);
			if (pass && (was_elsewhere || is_elsewhere))
				rebuild->changed[number] |= CHANGED_POSITION;
		}
	}
}

/* Of the other members, only the digests show a change. One change alone is no move, but two may be an exchange. */
static void
compare_unknown(struct rebuild *rebuild, const json_t *stage, const json_t *old_items)
{
	int count = 0;

	EACH_NUMBER (number, get_string(stage, "numbers")) {
		if (!find_item(old_items, number) && rebuild->changed[number] & 1 << DIGEST_ITEM)
			rebuild->changed[number] |= CHANGED_ITEM_TEXT;
		count += (rebuild->changed[number] & CHANGED_ITEM_TEXT) != 0;
	}

	EACH_NUMBER (number, get_string(stage, "numbers"))
		if (count > 1 && !find_item(old_items, number) && rebuild->changed[number] & CHANGED_ITEM_TEXT)
			rebuild->changed[number] |= CHANGED_POSITION;
}

static const json_t *
find_row(const json_t *table, const json_t *stage)
{
	EACH_ITEM (row, table)
		if (has_string(row, "numbers", get_string(stage, "numbers")))
			return row;
	return NULL;
}

/* The digest of a member also covers its own files, so such a stage records its list of items separately. */
static bool
may_have_other_list(const struct rebuild *rebuild, const json_t *stage, const json_t *old_table)
{
	const char *list = get_string(find_row(old_table, stage), "list");

	if (!json_object_get(json_object_get(stage, "task"), "send_each"))
		return true;
	return list && !has_string(find_row(rebuild_table(rebuild), stage), "list", list);
}

void
moved_mark(struct rebuild *rebuild, const json_t *old_items, const json_t *old_table)
{
	EACH_ITEM (stage, rebuild_stages(rebuild)) {
		if (!json_object_get(stage, "items"))
			continue;
		compare_known(rebuild, stage, old_items);
		if (may_have_other_list(rebuild, stage, old_table))
			compare_unknown(rebuild, stage, old_items);
		EACH_NUMBER (number, get_string(stage, "numbers"))
			rebuild->moves_items |= (rebuild->changed[number] & CHANGED_POSITION) != 0;
	}

	if (rebuild->moves_items)
		add_int(rebuild_lineage(rebuild), "moves", 1);
}

/* ---- pairs with another job ---- */

/* A job whose result has gone counts as never moved, which can only cause a needless refusal. */
static int
count_moves(struct zkq_call *call, const char *id, int64_t *count)
{
	json_auto_t *job = NULL;
	const int error = get_task(call, id, &job);

	*count = get_count(json_object_get(json_object_get(job, "task"), "lineage"), "moves");
	if (error != ZKQ_ENOENT)
		return error;
	json_object_clear(call->error);
	return ZKQ_OK;
}

static int
has_moved_since(struct retry_set *set, const char *text, bool *has_moved)
{
	json_auto_t *holder = json_pack("{s[s]}", "receive_each", text);
	int error = order_follow_retries(set, holder, "receive_each");
	int64_t then = 0, now = 0;
	struct task_id id;

	if (error != ZKQ_OK || !id_parse(text, &id))
		return error;

	const struct retry_task *latest = order_find_latest(set, &id);
	if (strcmp(latest->name, text) != 0) {
		error = count_moves(set->call, text, &then);
		if (error == ZKQ_OK)
			error = count_moves(set->call, latest->name, &now);
	}
	*has_moved = now != then || (latest->retried_by && latest->retried_by->moves_items);
	return error;
}

int
moved_find_source(struct rebuild *rebuild, const char **source)
{
	*source = NULL;
	EACH_ITEM (stage, rebuild_stages(rebuild)) {
		EACH_ITEM (id, json_object_get(json_object_get(stage, "task"), "receive_each")) {
			bool has_moved = false;
			const int error = has_moved_since(rebuild->set, json_string_value(id), &has_moved);

			if (error != ZKQ_OK)
				return error;
			if (has_moved) {
				*source = arena_string(&rebuild->call->arena, json_string_value(id));
				return ZKQ_OK;
			}
		}
	}
	return ZKQ_OK;
}

static bool
has_moved_member(const struct rebuild *rebuild, const json_t *stage)
{
	EACH_NUMBER (number, get_string(stage, "numbers"))
		if (rebuild->changed[number] & CHANGED_POSITION)
			return true;
	return false;
}

int
moved_check_pairs(struct rebuild *rebuild, const char *source)
{
	EACH_ITEM (stage, rebuild_stages(rebuild)) {
		const json_t *task = json_object_get(stage, "task");
		const char *partner = json_string_value(get_element(task, "receive_each", 0));
		const bool has_items = json_object_get(stage, "items") || json_object_get(task, "item");

		if (!partner || has_moved_member(rebuild, stage) == (source != NULL))
			continue;
		if (has_items) {
			put_bool(rebuild->old->details, "unpaired", true);
			return call_fail(rebuild->call, ZKQ_EINVAL,
			    "%s have moved, but not %s, so --receive-each would pair them with other items; give both "
			    "arrays the same order and retry them with --reread, or submit this array again",
			    source ? arena_printf(&rebuild->call->arena, "the items of %s", source) : "its items",
			    source ? "its own" : arena_printf(&rebuild->call->arena, "those of %s", partner));
		}

		/* Members that have only indexes follow their source, but cannot keep what they have made of it. */
		EACH_NUMBER (number, get_string(stage, "numbers"))
			rebuild->changed[number] |= CHANGED_POSITION | CHANGED_ITEM_TEXT;
		if (!rebuild->moves_items)
			add_int(rebuild_lineage(rebuild), "moves", 1);
		rebuild->moves_items = true;
	}
	return ZKQ_OK;
}

int
moved_check_given_up(const struct rebuild *rebuild)
{
	EACH_ITEM (stage, rebuild_stages(rebuild))
		EACH_NUMBER (number, get_string(stage, "numbers"))
			if (rebuild->given_up[number] && rebuild->changed[number] & CHANGED_POSITION)
				return call_fail(rebuild->call, ZKQ_EINVAL,
				    "the items have moved, so giving up %s would drop another item; put the items "
				    "back in their old order, or use --rerun-changed without --skip",
				    rebuild_name_member(rebuild, number));
	return ZKQ_OK;
}
