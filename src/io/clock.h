/* SPDX-License-Identifier: Apache-2.0 */
/*
 * clock.h: the monotonic clock and the wall clock.
 */
#pragma once

#include <stdint.h>

int64_t clock_boot_ms(void); /* CLOCK_BOOTTIME: monotonic, and includes time spent suspended */
int64_t clock_wall_ms(void); /* CLOCK_REALTIME: may jump; for timestamps that users see */
double clock_boot_seconds(void);
