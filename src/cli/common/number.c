/* SPDX-License-Identifier: Apache-2.0 */
/*
 * number.c: formats numbers with thousands separators.
 */
#include "config.h"

#include "cli/common/number.h"

#include <inttypes.h>
#include <stdio.h>

const char *
number_grouped(int64_t number, char buffer[NUMBER_SIZE])
{
	char digits[24];
	int len = snprintf(digits, sizeof digits, "%" PRId64, number);
	int used = 0;

	for (int i = 0; i < len; i++) {
		if (i > 0 && (len - i) % 3 == 0 && digits[i - 1] != '-')
			buffer[used++] = ',';
		buffer[used++] = digits[i];
	}

	buffer[used] = '\0';
	return buffer;
}
