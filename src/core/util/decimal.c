/* SPDX-License-Identifier: Apache-2.0 */
/*
 * decimal.c: locale-independent parsing of decimal numbers.
 */
#include "core/util/decimal.h"

#include <stdbool.h>
#include <stddef.h>

static bool
is_digit(char c)
{
	return c >= '0' && c <= '9';
}

const char *
decimal_read(const char *text, double *value)
{
	bool minus = *text == '-';
	double digits = 0, scale = 1;

	text += minus;
	if (!is_digit(*text))
		return NULL;
	for (; is_digit(*text); text++)
		digits = digits * 10 + (*text - '0');
	if (*text == '.' && is_digit(text[1]))
		for (text++; is_digit(*text) && scale < 1e15; text++) {
			digits = digits * 10 + (*text - '0');
			scale *= 10;
		}
	while (scale > 1 && is_digit(*text)) /* skip digits beyond the precision of a double */
		text++;
	*value = (minus ? -digits : digits) / scale;
	return text;
}
