/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resources.h: the resources that tasks need and workers have. A slot represents a CPU, and slots are counted in
 * thousandths so that a task can take a fraction of one. All other resources have a name. "mem" is counted in bytes,
 * and the others in thousandths. An indexed resource, such as GPUs, consists of individually named units.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/limits.h"

#define UNIT 1000 /* one whole slot, or one unit of a named resource */
#define MEMORY "mem"
#define GPU "gpu"

struct amount {
	char name[RESOURCE_NAME_MAX + 1];
	int64_t amount; /* > 0 */
	bool indexed;   /* workers only: the resource consists of individual units of UNIT each */
};

/* Amounts sorted by name, without duplicates. */
struct amounts {
	struct amount list[RESOURCES_MAX];
	int count;
};

/* The resources that one task occupies on its worker. */
struct need {
	int64_t slots; /* thousandths; UNIT by default */
	struct amounts resources;
};

#define FRACTIONS_MAX 32

/*
 * The fractional shares that are taken of a worker's indexed resources. A total is not enough, because the remainders
 * of two units do not add up to a free one. Shares are recorded in the order in which they were taken, and consecutive
 * equal ones are merged. Shares beyond FRACTIONS_MAX count only in the total.
 */
struct fractions {
	struct fraction {
		uint32_t of; /* hash of the resource's name */
		int32_t count;
		int64_t amount; /* size of each share; not a multiple of UNIT */
	} list[FRACTIONS_MAX];
	int count;
};

/* A resource that a worker provides. */
struct resource {
	const char *name;
	int64_t amount;
	/* Names of the amount / UNIT units of an indexed resource; NULL = the resource is only counted. */
	const char *const *units;
};

/* The resources that a worker has allocated to one attempt (execution) of a task. */
struct grant {
	struct need need;
	/* For each entry of need.resources, the granted units, such as "0,2"; NULL = the resource is only counted. */
	const char *units[RESOURCES_MAX];
};

/* Returns the amount of the named resource, or 0 if it is absent. */
int64_t amount_of(const struct amounts *amounts, const char *name);
/*
 * Adds to the amount of a resource, inserting it if necessary. Returns false if the list is full or the name too long.
 */
bool amount_add(struct amounts *amounts, const char *name, int64_t amount);
/*
 * Returns the name of the first resource for which all minus used is less than the need, or NULL if the need fits.
 * Slots are not checked.
 */
const char *need_missing_resource(const struct need *need, const struct amounts *all, const struct amounts *used);
/* Add the resources of one task to used, or subtract them. need_take() returns false if used has too many names. */
bool need_take(const struct need *need, struct amounts *used);
void need_release(const struct need *need, struct amounts *used);
/* Marks the named resource as indexed, if it is present. */
void amount_index(struct amounts *amounts, const char *name);
/* Records the fractional shares of one more task (more = 1), or removes them (more = -1). */
void fractions_count(struct fractions *fractions, const struct need *need, int more);
/*
 * Returns the first indexed resource for which one more task would find no suitable unit, or NULL. This mirrors the
 * allocation in core/worker/capacity.c. Call it after need_missing_resource(), with the same arguments. The result is
 * optimistic: tasks that have ended may have left the units fragmented, so the worker may still find none.
 */
const char *fractions_missing_resource(const struct fractions *fractions, const struct need *need,
    const struct amounts *all, const struct amounts *used);
