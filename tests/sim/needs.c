/* SPDX-License-Identifier: Apache-2.0 */
/* Generates task requirements and checks for oversubscription; see needs.h. */
#include "needs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "codec/path.h"

#define KNOWN 1024 /* classes whose text was read already, by hash: a class never changes, and there are about forty */

static struct known {
	uint64_t hash;
	struct placing placing;
} known[KNOWN];

static bool
is_eu(const char *worker)
{
	return atoi(worker + 1) % 2;
}

void
needs_worker(struct worker_conf *conf, const char *name)
{
	static const char *const units[] = { "0", "1" };
	static const struct resource gpus = { .name = "gpu", .amount = NEEDS_GPUS * UNIT, .units = units };

	conf->resources = &gpus;
	conf->resource_count = 1;
	conf->labels = (struct labels){ .list = { { "zone", "" } }, .count = 1 };
	strcpy(conf->labels.list[0].value, is_eu(name) ? "eu" : "us");
}

void
needs_draw(struct rng *rng, int slots, char *text, size_t size)
{
	static const char *const requests[] = { ",\"cpus\":0.5", ",\"resources\":{\"gpu\":1}",
		",\"resources\":{\"gpu\":2}", ",\"where\":\"zone==eu\"", ",\"spread\":{\"zone\":2}",
		",\"limits\":{\"db\":3}", ",\"limits\":{\"db\":3},\"resources\":{\"gpu\":0.6}", ",\"group\":\"a\"",
		",\"group\":\"b\"", ",\"policy\":\"pack\"", ",\"policy\":\"hash\",\"affinity\":\"K\"",
		",\"preemptible\":true" };
	uint64_t which = rng_below(rng, sizeof requests / sizeof *requests + 3);

	if (which < sizeof requests / sizeof *requests)
		snprintf(text, size, "%s", requests[which]);
	else
		snprintf(text, size, ",\"cpus\":%d", 1 + (int)rng_below(rng, (uint64_t)slots));
}

/* What the class of a task, or of a claim, asks for; NULL when its znode is gone. */
static const struct placing *
placing_of(const char *root, const struct tree *tree, const struct node *claim)
{
	struct known *at = &known[claim->task.class_hash % KNOWN];
	const struct node class = node_of_hash(NODE_CLASS, claim->queue, claim->task.class_hash);
	char path[PATH_BUFFER];
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	while (at->hash && at->hash != claim->task.class_hash)
		at = at == &known[KNOWN - 1] ? known : at + 1;
	if (at->hash)
		return &at->placing;
	const struct znode *node =
	    path_write(root, &class, false, path, sizeof path) > 0 ? tree_find(tree, path) : NULL;
	if (!node || !node->blob ||
	    !record_decode(&arena, REC_CLASS, node->blob->data, node->blob->len, &record, &why)) {
		arena_free(&arena);
		return NULL;
	}
	*at = (struct known){ .hash = claim->task.class_hash, .placing = record.class.placing };
	arena_free(&arena);
	return &at->placing;
}

/* What must fit into the slots: the others may wait at a worker for their turn. */
static bool
starts_at_once(const struct placing *placing)
{
	return placing->need.slots > UNIT || placing->need.resources.count || placing->limit_count ||
	    placing->spread_max;
}

/* The tasks of the simulator ask for one worker, for zone eu, or for nothing. */
static bool
is_wanted(const struct placing *placing, const char *worker)
{
	static const char named[] = "worker==";

	if (strncmp(placing->where, named, strlen(named)) == 0)
		return strcmp(placing->where + strlen(named), worker) == 0;
	return !placing->where[0] || is_eu(worker);
}

struct sum {
	int64_t slots;
	int gpus, db, neighbours;
};

/* How many tasks a znode claims: of many those that are live. */
static int
tasks_of(const char *root, const struct tree *tree, const struct node *znode)
{
	char path[PATH_BUFFER];
	int count = znode->range_size <= 1;

	for (int place = 0; place < znode->range_size; place++) {
		const struct node one = claim_at(znode, place), task = node_task(one.queue, one.seg, &one.task);

		count += path_write(root, &task, false, path, sizeof path) > 0 && tree_find(tree, path);
	}
	return count;
}

const char *
needs_exceeded(const char *root, const struct tree *tree, const struct node *claim, int slots)
{
	static char why[256];
	const struct placing *placing = placing_of(root, tree, claim);
	const struct node assign = node_plain(NODE_ASSIGN);
	char path[PATH_BUFFER];
	struct sum sum = { 0 };

	if (!placing || !starts_at_once(placing) || path_write(root, &assign, false, path, sizeof path) < 0)
		return NULL;
	for (const struct znode *folder = tree_find(tree, path)->children; folder; folder = folder->next)
		for (const struct znode *child = folder->children; child; child = child->next) {
			struct node other;
			const struct placing *wants = path_parse(root, child->path, &other) && other.kind == NODE_CLAIM
			    ? placing_of(root, tree, &other)
			    : NULL;
			bool here = wants && !strcmp(other.worker, claim->worker) && !strcmp(other.inc, claim->inc);

			if (!wants || !starts_at_once(wants))
				continue;
			int count = tasks_of(root, tree, &other);
			sum.db += count * wants->limit_count;
			sum.neighbours += count *
			    (other.task.class_hash == claim->task.class_hash &&
				is_eu(other.worker) == is_eu(claim->worker));
			sum.slots += here ? count * wants->need.slots : 0;
			/* Nobody wants less than half of one: none is shared. */
			sum.gpus +=
			    here ? count * (int)((amount_of(&wants->need.resources, "gpu") + UNIT - 1) / UNIT) : 0;
		}
	const bool elsewhere = !is_wanted(placing, claim->worker);
	if (sum.slots <= (int64_t)slots * UNIT && sum.gpus <= NEEDS_GPUS &&
	    (!placing->limit_count || sum.db <= NEEDS_LIMIT) &&
	    (!placing->spread_max || sum.neighbours <= placing->spread_max) && !elsewhere)
		return NULL;
	snprintf(why, sizeof why, "%lld thousandths of slots, %d GPUs, %d under the limit, %d spread%s",
	    (long long)sum.slots, sum.gpus, sum.db, sum.neighbours, elsewhere ? ", in the wrong zone" : "");
	return why;
}

bool
needs_no_more(const char *root, const struct tree *tree, const struct node *other, const struct node *one)
{
	const struct placing *more = placing_of(root, tree, one), *less = placing_of(root, tree, other);

	return more && less && less->need.slots <= more->need.slots && !less->need.resources.count &&
	    !less->limit_count && !less->spread_max && !less->where[0];
}

const char *
needs_gpus(const char *names)
{
	static const char *const words[] = { "0", "1", "0,1" };

	for (size_t i = 0; names && i < sizeof words / sizeof *words; i++)
		if (!strcmp(names, words[i]))
			return words[i];
	return NULL;
}

bool
needs_add(struct needs_sum *sum, const struct grant *grant, int slots)
{
	const struct amounts *amounts = &grant->need.resources;

	sum->slots += grant->need.slots;
	for (int i = 0; i < amounts->count; i++) {
		int64_t amount = amounts->list[i].amount, each = amount < UNIT ? amount : UNIT;

		for (const char *name = grant->units[i]; name && *name; name += 1 + (name[1] == ',')) {
			int64_t *gpu = &sum->gpu[*name - '0'];

			amount -= each;
			if ((*gpu += each) > UNIT)
				return false;
		}
		if (amount > 0)
			return false;
	}
	return sum->slots <= (int64_t)slots * UNIT;
}
