/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Included before every file of the simulator's copy of the core. It lowers limits so that even a short run rolls
 * segments, removes surplus failures and reaches timeouts.
 */
#ifndef ZKQ_SIM_SMALL_H
#define ZKQ_SIM_SMALL_H

#include <stdint.h>

extern uint32_t sim_segment_size;
#define SEGMENT_SIZE sim_segment_size
extern int64_t sim_failure_count;
#define RETAIN_FAILURE_COUNT sim_failure_count
#define RETAIN_FAILURE_AGE_MS (3 * 3600 * 1000)
extern int64_t sim_day_ms;
#define RETENTION_DAY_MS sim_day_ms
#define CLASSES_KEPT (sim_segment_size < 500 ? 1 : 500)
#define CLAIM_RANGE_MIN 3
#define PREEMPT_AFTER_MS 20000
#define LONG_LINE_MS(bridge_ms, lost_after_ms) (((bridge_ms) + (lost_after_ms)) / 10)
#define ARENA_BLOCK_SIZE 0 /* one block per allocation, so that the sanitizers detect overruns */

#endif
