/* SPDX-License-Identifier: Apache-2.0 */
/*
 * capacity.h: the resources and labels that a worker offers to tasks, both detected and configured.
 */
#pragma once

#include "base/options.h"
#include "core/model/record.h"
#include "core/util/arena.h"

struct capacity {
	struct arena arena; /* owns the strings of resources */
	struct resource resources[RESOURCES_MAX];
	int resource_count;
	struct labels labels;
	bool has_gpus; /* GPUs were detected, restricted or configured, even as gpu(0); set by capacity_add_gpus() */
};

/*
 * Validate an option value such as "gpu[0-3],licence(5),mem(12G)" or "zone=eu,ssd". Both return NULL if the list is
 * valid, or else a static error message.
 */
const char *capacity_check_resources(const char *text);
const char *capacity_check_labels(const char *text);
/*
 * Parses all resource and label lists into capacity. A later entry replaces an earlier one of the same name, and mem
 * defaults to the machine's memory. Returns NULL, or a static error message if there are too many entries. The caller
 * zeroes capacity first, and calls capacity_free() even after an error.
 */
const char *capacity_read(const struct option_list *resources, const struct option_list *labels,
    struct capacity *capacity);
/*
 * Call once after capacity_read(). Sets the resource gpu to the configured GPUs or else the detected ones, and leaves
 * it out if there are none. Unless given is NULL, only the devices in that list are used; see gpus_given(). Returns
 * NULL, or a static phrase if some GPUs were left out.
 */
const char *capacity_add_gpus(struct capacity *capacity, int detected, const char *given);
void capacity_free(struct capacity *capacity);
