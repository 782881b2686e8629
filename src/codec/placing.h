/* SPDX-License-Identifier: Apache-2.0 */
/*
 * placing.h: validates and sets placement constraints, resources and labels one value at a time, for both options and
 * JSON. The setters return NULL on success. Otherwise they return a static error text and change nothing.
 */
#pragma once

#include <stdbool.h>

#include "core/model/record.h"
#include "core/util/arena.h"

/* Returns true if all constraints have their defaults: one slot, on any worker. */
bool placing_is_plain(const struct placing *placing);
/* Sets the number of slots that the task needs, with at most three decimals. */
const char *placing_cpus(struct placing *placing, double cpus);
/* Adds an amount of a resource. For MEMORY the amount is in bytes. */
const char *placing_amount(struct amounts *amounts, const char *name, double amount);
/* Adds a worker label. Each name may be added only once. */
const char *placing_label(struct labels *labels, const char *name, const char *value);
/* Sets the worker selection expression. The text of a syntax error is allocated in arena. */
const char *placing_where(struct arena *arena, struct placing *placing, const char *expression);
/* Adds a worker on which the task must not run. */
const char *placing_not_on(struct placing *placing, const char *worker);
/* Allows at most max such tasks at once on the workers that have the same value of label. */
const char *placing_spread(struct placing *placing, const char *label, double max);
/* Sets the task's group; a queue is shared fairly between groups. */
const char *placing_group(struct placing *placing, const char *group);
/* Adds a named limit: at most max tasks with that name run at once in the cluster. */
const char *placing_limit(struct placing *placing, const char *name, double max);
#define POLICY_PHRASE "must be random, round-robin, weighted, least-loaded, nearest, hash or pack"
const char *placing_policy(enum policy *policy, const char *word);
/* Sets the location (see location_ok()) to which the task's worker should be nearest. */
const char *placing_near(struct placing *placing, const char *location);

bool location_ok(const char *text); /* a path ("/eu/fr/par1/r7"), or latitude and longitude ("48.85,2.35") */
#define LOCATION_PHRASE "must be a path such as /eu/fr/par1, or degrees of latitude and longitude such as 48.85,2.35"
