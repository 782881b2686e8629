/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zone_file.c: parses TZif time zone files.
 */
#include "codec/zone_file.h"

#include <string.h>

/* The range is fixed, so that the same file always yields the same record. No schedule predates it. */
#define LISTED_UNTIL_S 2145916800LL /* 2038-01-01 */

#define HEADER_SIZE 44
#define TYPE_SIZE 6         /* a local time type: UTC offset, DST flag and abbreviation index */
#define COUNT_MAX (1 << 20) /* far above any real file; prevents overflow in size computations */

/* The counts in a TZif header, which give the sizes of the following data block. */
struct counts {
	size_t utc, standard, leaps, times, types, letters;
};

static const char damaged[] = "is not a valid time zone file";

static uint64_t
read_number(const unsigned char *p, int bytes)
{
	uint64_t value = 0;

	while (bytes-- > 0)
		value = value << 8 | *p++;
	return value;
}

/* Consumes size bytes at *p and returns a pointer to them, or NULL if fewer are left. */
static const unsigned char *
take_bytes(const unsigned char **p, size_t *left, size_t size)
{
	const unsigned char *taken = *p;

	if (size > *left)
		return NULL;
	*p += size;
	*left -= size;
	return taken;
}

/* Consumes a TZif header and fills in counts. Returns the header, or NULL if it is invalid. */
static const unsigned char *
read_header(const unsigned char **p, size_t *left, struct counts *counts)
{
	const unsigned char *header = take_bytes(p, left, HEADER_SIZE);
	size_t *const numbers[] = { &counts->utc, &counts->standard, &counts->leaps, &counts->times, &counts->types,
		&counts->letters };

	if (!header || memcmp(header, "TZif", 4) != 0)
		return NULL;
	for (int i = 0; i < 6; i++) {
		*numbers[i] = (size_t)read_number(header + 20 + 4 * i, 4);
		if (*numbers[i] > COUNT_MAX)
			return NULL;
	}
	return header;
}

/*
 * The transitions of a zone file in ascending order: their times, and the index of the local time type that each
 * starts. The footer's rule applies after the last one.
 */
struct transitions {
	const unsigned char *times, *indices, *types;
	size_t count, type_count;
};

static int64_t
transition_time(const struct transitions *transitions, size_t i)
{
	return (int64_t)read_number(transitions->times + 8 * i, 8);
}

/*
 * Adds an exception to zone for each period whose listed offset differs from the rule. Returns NULL or an error text.
 */
static const char *
find_exceptions(const struct transitions *transitions, int64_t start_s, int64_t end_s, struct zone *zone)
{
	for (size_t i = 0; i + 1 < transitions->count; i++) {
		int64_t at_s = transition_time(transitions, i), until_s = transition_time(transitions, i + 1);

		if (until_s <= at_s || transitions->indices[i] >= transitions->type_count)
			return damaged;
		const int offset_s = (int32_t)read_number(transitions->types + TYPE_SIZE * transitions->indices[i], 4);

		if (at_s < start_s)
			at_s = start_s;
		if (until_s > end_s)
			until_s = end_s;
		while (at_s < until_s) {
			const struct zone_period period = zone_at(zone, at_s);
			const int64_t next_s = period.until_s < until_s ? period.until_s : until_s;

			if (period.offset_s != offset_s && !zone_add_exception(zone, at_s, next_s, offset_s))
				return "has too many irregular future transitions";
			at_s = next_s;
		}
	}
	return NULL;
}

const char *
zone_file_read_period(const void *bytes, size_t len, int64_t start_s, int64_t end_s, struct zone *zone)
{
	const unsigned char *p = bytes;
	char rule[ZONE_RULE_MAX + 1] = "";
	struct counts counts;
	struct transitions transitions;

	/* Skip the version 1 data block with 32-bit times. The 64-bit block and the footer with the rule follow it. */
	const unsigned char *header = read_header(&p, &len, &counts);
	if (!header)
		return damaged;
	if (header[4] < '2')
		return "is in an old format (TZif version 1) that has no rule for future years";
	if (!take_bytes(&p, &len,
		counts.times * 5 + counts.types * TYPE_SIZE + counts.letters + counts.leaps * 8 + counts.standard +
		    counts.utc) ||
	    !read_header(&p, &len, &counts))
		return damaged;
	transitions.count = counts.times;
	transitions.type_count = counts.types;
	transitions.times = take_bytes(&p, &len, counts.times * 8);
	transitions.indices = take_bytes(&p, &len, counts.times);
	transitions.types = take_bytes(&p, &len, counts.types * TYPE_SIZE);
	if (!transitions.times || !transitions.indices || !transitions.types ||
	    !take_bytes(&p, &len, counts.letters + counts.leaps * 12 + counts.standard + counts.utc))
		return damaged;
	if (counts.leaps > 0)
		return "counts leap seconds: use the zone of that name without \"right/\"";
	const unsigned char *end = len > 1 && p[0] == '\n' ? memchr(p + 1, '\n', len - 1) : NULL;
	if (!end)
		return damaged;
	if (end == p + 1)
		return "has no rule for future years";
	if ((size_t)(end - p) - 1 > ZONE_RULE_MAX || memchr(p, '\0', (size_t)(end - p)))
		return damaged;
	memcpy(rule, p + 1, (size_t)(end - p) - 1);
	if (zone_parse(rule, zone))
		return "has an unsupported TZ rule in its last line";
	return find_exceptions(&transitions, start_s, end_s, zone);
}

const char *
zone_file_read(const void *bytes, size_t len, struct zone *zone)
{
	return zone_file_read_period(bytes, len, ZONE_LISTED_FROM_S, LISTED_UNTIL_S, zone);
}
