/* SPDX-License-Identifier: Apache-2.0 */
/*
 * histogram.h: histograms of durations. The same bucket limits serve requests that take milliseconds and tasks that
 * take days.
 */
#pragma once

#include <stdint.h>

#define HISTOGRAM_LIMITS 14

struct histogram {
	/* Bucket i counts durations in (limit[i - 1], limit[i]]; the last bucket counts those above all limits. */
	uint64_t counts[HISTOGRAM_LIMITS + 1];
	int64_t sum_ms;
};

extern const int64_t histogram_limits_ms[HISTOGRAM_LIMITS];

/* Counts one duration. A negative duration counts as 0. */
void histogram_add(struct histogram *histogram, int64_t ms);
