/* SPDX-License-Identifier: Apache-2.0 */
/*
 * capacity.h: tracks the worker's slots and resources, and decides whether another task fits.
 */
#pragma once

#include "core/worker.h"

struct claim;

/* A resource of this worker. It is either a plain amount, or a set of named units such as GPUs. */
struct stock {
	char *name;
	int64_t amount;
	struct unit {
		char *name;
		int64_t used; /* the share in use, from 0 to UNIT */
	} * units;            /* the named units; NULL = the resource is a plain amount */
	int unit_count;
};

struct capacity {
	struct need taken;    /* the slots and resources that are granted to claims */
	int tasks, tasks_max; /* claims that are granted any part of a slot, and their limit; 0 = none */
	struct stock stocks[RESOURCES_MAX];
	int stock_count;
};

void capacity_init(struct worker *worker, const struct worker_conf *conf);
void capacity_clear(struct worker *worker);
/* Returns whether all slots are taken, or the worker runs as many tasks as it can. */
bool capacity_is_full(const struct worker *worker);
/* Returns whether need would fit on the worker if it were idle. */
bool capacity_suffices(const struct worker *worker, const struct need *need);
/* Returns whether need fits in addition to taken, which is worker->capacity.taken plus any reservations. */
bool capacity_fits(const struct worker *worker, const struct need *need, const struct need *taken);
/* Returns whether need fails to fit only through fragmentation: enough is free, but spread over partly used units. */
bool capacity_is_fragmented(const struct worker *worker, const struct need *need);
/* Grants need to the claim. The caller has checked capacity_fits(). */
void capacity_take(struct worker *worker, struct claim *claim, const struct need *need);
/*
 * Records the resources of an attempt that was started before the worker's coordinator process restarted. If held is
 * NULL, the attempt takes one slot.
 */
void capacity_adopt(struct worker *worker, struct claim *claim, const struct grant *held);
void capacity_release(struct worker *worker, struct claim *claim); /* Releases the claim's grant, if it has one. */
