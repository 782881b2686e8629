/* SPDX-License-Identifier: Apache-2.0 */
/*
 * capacity.h: what a worker has for tasks: what was found out of the machine, and what was configured.
 */
#pragma once

#include "base/options.h"
#include "core/model/record.h"
#include "core/util/arena.h"

struct capacity {
	struct arena arena; /* of what the resources point to */
	struct resource resources[RESOURCES_MAX];
	int resource_count;
	struct labels labels;
	bool has_gpus; /* detected or configured, even as gpu(0); set by capacity_add_gpus() */
};

/*
 * For option tables: NULL, or a static phrase that says what is wrong with a list such as
 * "gpu[0-3],licence(5),mem(12G)" or "zone=eu,ssd".
 */
const char *capacity_check_resources(const char *text);
const char *capacity_check_labels(const char *text);
/*
 * Of all lists, in which a later entry takes the place of an earlier one of the same name; and mem of the machine if
 * none names it. Returns NULL, or a static phrase: there are too many. capacity: zeroed before; capacity_free() in
 * either case.
 */
const char *capacity_read(const struct option_list *resources, const struct option_list *labels,
    struct capacity *capacity);
/*
 * Call once after capacity_read(). Adds the detected number of GPUs, unless the configuration names gpu; removes
 * gpu(0). Returns NULL, or a static phrase if the GPUs cannot be added.
 */
const char *capacity_add_gpus(struct capacity *capacity, int detected);
void capacity_free(struct capacity *capacity);
