/* SPDX-License-Identifier: Apache-2.0 */
/*
 * size.c: parses and formats sizes in bytes.
 */
#include "config.h"

#include "base/size.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

static const char letters[] = "KMGTP";

#define MISSING_UNIT "a unit is missing, such as M or G (a plain number means bytes)"
#define UNITLESS_MIN (1 << 20) /* a smaller number without a unit, such as 4096, was probably meant as megabytes */

const char *
size_parse(const char *text, uint64_t *bytes)
{
	const char *p = text;
	uint64_t sum = 0, thousandths = 0, unit = 1;

	if (*p < '0' || *p > '9')
		return *p ? "a number is missing" : "empty";
	for (; *p >= '0' && *p <= '9'; p++) {
		if (sum > (UINT64_MAX - 9) / 10)
			return "too large";
		sum = sum * 10 + (uint64_t)(*p - '0');
	}
	if (*p == '.') {
		if (p[1] < '0' || p[1] > '9')
			return "digits are missing after the decimal point";
		p++;
		for (uint64_t place = 100; *p >= '0' && *p <= '9'; p++, place /= 10) {
			if (!place)
				return "more than three decimals";
			thousandths += place * (uint64_t)(*p - '0');
		}
		if (!*p)
			return MISSING_UNIT;
	}
	if (!*p && sum > 0 && sum < UNITLESS_MIN)
		return MISSING_UNIT;
	if (*p == ' ')
		return "write the unit without a space, as in 2G";
	if (*p == ',')
		return "write decimals after a point, as in 1.5G, and no separator of thousands";
	if (*p) {
		const char *found = strchr(letters, *p >= 'a' && *p <= 'z' ? *p - 'a' + 'A' : *p);
		const char *rest = p + 1 + (p[1] == 'i');

		if (!found || strcasecmp(rest, *rest ? "B" : "") != 0)
			return "unknown unit (K, M, G, T)";
		for (const char *l = letters; l <= found; l++)
			unit *= 1024;
		if (sum > UINT64_MAX / unit)
			return "too large";
	}
	*bytes = sum * unit + thousandths * unit / 1000;
	return NULL;
}

const char *
size_short(uint64_t bytes, char buffer[SIZE_TEXT])
{
	uint64_t parts = bytes; /* in 1/1024 of the unit; %f would use the locale's decimal separator */
	const char *unit = letters;

	if (bytes < 1024) {
		snprintf(buffer, SIZE_TEXT, "%" PRIu64 " B", bytes);
		return buffer;
	}
	while (parts >= 1024 * 1024 - 512 && unit[1]) {
		parts /= 1024;
		unit++;
	}
	uint64_t tenths = (parts * 10 + 512) / 1024;
	if (tenths < 100)
		snprintf(buffer, SIZE_TEXT, "%" PRIu64 ".%" PRIu64 " %ciB", tenths / 10, tenths % 10, *unit);
	else
		snprintf(buffer, SIZE_TEXT, "%" PRIu64 " %ciB", (parts + 512) / 1024, *unit);
	return buffer;
}
