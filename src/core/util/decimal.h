/* SPDX-License-Identifier: Apache-2.0 */
/*
 * decimal.h: parsing of numbers with a decimal point, independent of the locale.
 */
#pragma once

/*
 * Parses a number such as "8", "-3" or "2.35" at the start of text into *value. Returns a pointer to the rest of the
 * text. If there is no number, returns NULL and leaves *value unchanged.
 */
const char *decimal_read(const char *text, double *value);
