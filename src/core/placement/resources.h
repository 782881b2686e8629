/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resources.h: what tasks take and workers have. Slots are counted in thousandths, so that a task may take half of one;
 * a slot stands for a CPU. What else there is has a name: "mem" is counted in bytes, everything else in thousandths,
 * too.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/limits.h"

#define UNIT 1000 /* of slots and of named resources: one */
#define MEMORY "mem"
#define GPU "gpu"

struct amount {
	char name[RESOURCE_NAME_MAX + 1];
	int64_t amount; /* above 0 */
	bool indexed;   /* of a worker: it is made of single things, UNIT each */
};

/* In order of name, each once. */
struct amounts {
	struct amount list[RESOURCES_MAX];
	int count;
};

/* What one task takes of its worker while it is there. */
struct need {
	int64_t slots; /* thousandths; UNIT unless it was asked for another number */
	struct amounts resources;
};

#define FRACTIONS_MAX 32

/*
 * Tasks that take less than one of single things share these: what is left of two is not one. So the parts that were
 * taken are remembered in the order in which they were, equal ones together; what is beyond FRACTIONS_MAX is only added
 * up.
 */
struct fractions {
	struct fraction {
		uint32_t of; /* hash of the resource's name */
		int32_t count;
		int64_t amount; /* of each, no multiple of UNIT */
	} list[FRACTIONS_MAX];
	int count;
};

/* What a worker has of a resource. */
struct resource {
	const char *name;
	int64_t amount;
	/* the names of the single things that it is made of, amount / UNIT of them; NULL = it is only counted */
	const char *const *things;
};

/* What an attempt has got of its worker. */
struct grant {
	struct need need;
	/* by place in need.resources: which of the single things, "0,2"; NULL = it is only counted */
	const char *things[RESOURCES_MAX];
};

/* 0 when it is not among them. */
int64_t amount_of(const struct amounts *amounts, const char *name);
/* Adds to what is there, or puts it in its place; false when there are too many names. */
bool amount_add(struct amounts *amounts, const char *name, int64_t amount);
/* The first resource of which less than needed is left of all when used has been taken; NULL = it fits. Slots are not
 * looked at. */
const char *need_misses(const struct need *need, const struct amounts *all, const struct amounts *used);
/* Takes the resources of one task, or gives them back. False when there are too many names. */
bool need_take(const struct need *need, struct amounts *used);
void need_release(const struct need *need, struct amounts *used);
/* The indexed resource is among them. */
void amount_index(struct amounts *amounts, const char *name);
/* Counts one task more of them, or one less. */
void fractions_count(struct fractions *fractions, const struct need *need, int more);
/*
 * The first indexed resource of which one more task would find no thing, or part of one, as the worker deals them out:
 * core/worker/capacity.c. After need_misses(), with the same arguments. Tasks that have ended may have left the parts
 * scattered: then it finds none all the same.
 */
const char *fractions_miss(const struct fractions *fractions, const struct need *need, const struct amounts *all,
    const struct amounts *used);
