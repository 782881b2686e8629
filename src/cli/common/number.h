/* SPDX-License-Identifier: Apache-2.0 */
/*
 * number.h: formats numbers for display.
 */
#pragma once

#include <stdint.h>

#define NUMBER_SIZE 32

/* Formats number with thousands separators, as in "1,234,567", and returns buffer. */
const char *number_grouped(int64_t number, char buffer[NUMBER_SIZE]);
