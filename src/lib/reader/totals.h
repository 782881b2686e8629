/* SPDX-License-Identifier: Apache-2.0 */
/*
 * totals.h: adds up the resources that the members of a job have used.
 */
#pragma once

#include "lib/handle/method.h"

/* The size of the largest job whose totals are wanted. They cost a read for each member that has ended. */
#define TOTALS_PARAM \
	{ \
		"totals_up_to", PARAM_INTEGER, .max = INT32_MAX, .console = true \
	}

/* Adds "totals" to the member "job" of a task, if the request asks for them and all reads succeed. Blocks. */
void add_job_totals(struct zkq_call *call, json_t *task);
