/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pattern.c: parses a pattern into terms, and matches them.
 *
 * A term is a set of characters with a minimum and a maximum count. The matcher does not backtrack. It keeps the set of
 * positions in the value at which the terms so far can end, and computes the next such set in one pass for each term.
 */
#include "config.h"

#include "base/pattern.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/utf8.h"

#define DIGITS "0123456789"
#define PUNCTUATION " !\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"
#define RANGES_MAX (2 * PATTERN_BYTES_MAX) /* \w has two bytes, and stands for four ranges */

struct range {
	uint32_t first, last;
};

struct term {
	const struct range *ranges;
	int range_count;
	bool is_negated; /* it has the characters that are in none of the ranges */
	size_t min_count, max_count;
};

struct parser {
	const char *next;
	const char *error; /* NULL = none so far */
	struct term terms[PATTERN_BYTES_MAX];
	struct range ranges[RANGES_MAX];
	int term_count, range_count;
};

/* ---- parsing ---- */

static void
fail(struct parser *parser, const char *error)
{
	if (!parser->error)
		parser->error = error;
}

static bool
skip(struct parser *parser, char character)
{
	if (*parser->next != character)
		return false;
	parser->next++;
	return true;
}

static bool
is_at_any(const struct parser *parser, const char *characters)
{
	return *parser->next && strchr(characters, *parser->next);
}

static void
add_range(struct parser *parser, uint32_t first, uint32_t last)
{
	assert(parser->range_count < RANGES_MAX);
	parser->ranges[parser->range_count++] = (struct range){ first, last };
}

/* Reads \d, \w or \s, and adds its ranges. Returns false if the pattern continues with anything else. */
static bool
parse_class(struct parser *parser)
{
	if (parser->next[0] != '\\')
		return false;

	switch (parser->next[1]) {
	case 'd':
		add_range(parser, '0', '9');
		break;
	case 'w':
		add_range(parser, '0', '9');
		add_range(parser, 'A', 'Z');
		add_range(parser, 'a', 'z');
		add_range(parser, '_', '_');
		break;
	case 's':
		add_range(parser, ' ', ' ');
		add_range(parser, '\t', '\r');
		break;
	default:
		return false;
	}
	parser->next += 2;
	return true;
}

/* Reads one literal character, which a backslash may precede. */
static uint32_t
parse_character(struct parser *parser)
{
	uint32_t code = 0;

	if (skip(parser, '\\') && !is_at_any(parser, PUNCTUATION))
		fail(parser, "a backslash must be followed by d, w, s or a punctuation character");
	if (*parser->next)
		parser->next += utf8_read(parser->next, strlen(parser->next), &code);
	return code;
}

/* Reads a character, or a range such as a-z, within brackets. */
static void
parse_range(struct parser *parser)
{
	if (*parser->next == '[')
		fail(parser,
		    "classes such as [:alpha:] are not supported; write a-zA-Z, \\d, \\w or \\s, or \\[ for a bracket");

	const uint32_t first = parse_character(parser);
	uint32_t last = first;

	if (parser->next[0] == '-' && parser->next[1] != ']') {
		parser->next++;
		last = parse_character(parser);
	}
	if (last < first)
		fail(parser, "a range is reversed or incomplete; to include a hyphen, put it at the end of the set");
	add_range(parser, first, last);
}

/* Reads what follows an opening bracket. */
static void
parse_set(struct parser *parser, struct term *term)
{
	term->is_negated = skip(parser, '^');
	if (*parser->next == ']')
		fail(parser, "a set is empty; write \\] for a bracket");

	while (!parser->error && !skip(parser, ']')) {
		if (!*parser->next)
			fail(parser, "a set lacks its closing ]");
		else if (!parse_class(parser))
			parse_range(parser);
	}
}

static void
parse_characters(struct parser *parser, struct term *term)
{
	const int first_range = parser->range_count;

	if (is_at_any(parser, "()|")) {
		fail(parser,
		    "groups and alternatives are not supported; list the values in 'choices', or use a simpler pattern "
		    "and check the value in the script");
	} else if (is_at_any(parser, "^$")) {
		fail(parser, "^ may only be at the beginning, and $ at the end; write \\^ or \\$ for the character");
	} else if (is_at_any(parser, "?*+{}]")) {
		fail(parser,
		    "a count must follow a character or a set, as in .* or [a-z]+; "
		    "for the characters ?*+{}] themselves, put a backslash before them");
	} else if (skip(parser, '.')) {
		term->is_negated = true;
	} else if (skip(parser, '[')) {
		parse_set(parser, term);
	} else if (!parse_class(parser)) {
		const uint32_t code = parse_character(parser);

		add_range(parser, code, code);
	}
	term->ranges = &parser->ranges[first_range];
	term->range_count = parser->range_count - first_range;
}

/* Returns the next number, or absent if the pattern does not continue with a digit. */
static size_t
parse_number(struct parser *parser, size_t absent)
{
	char *end;

	if (!is_at_any(parser, DIGITS))
		return absent;

	const unsigned long number = strtoul(parser->next, &end, 10);

	parser->next = end;
	return number;
}

static void
parse_count(struct parser *parser, struct term *term)
{
	term->min_count = term->max_count = 1;
	if (skip(parser, '?')) {
		term->min_count = 0;
	} else if (skip(parser, '*')) {
		term->min_count = 0;
		term->max_count = PATTERN_VALUE_BYTES_MAX;
	} else if (skip(parser, '+')) {
		term->max_count = PATTERN_VALUE_BYTES_MAX;
	} else if (skip(parser, '{')) {
		term->min_count = term->max_count = parse_number(parser, SIZE_MAX);
		if (skip(parser, ','))
			term->max_count = parse_number(parser, PATTERN_VALUE_BYTES_MAX);
		if (!skip(parser, '}') || term->min_count > term->max_count ||
		    term->max_count > PATTERN_VALUE_BYTES_MAX)
			fail(parser, "a count in braces must be {N}, {MIN,} or {MIN,MAX}, with numbers up to 1024");
	}
}

static void
parse_pattern(struct parser *parser, const char *pattern)
{
	parser->next = pattern;
	parser->error = NULL;
	parser->term_count = parser->range_count = 0;
	if (strlen(pattern) > PATTERN_BYTES_MAX || !utf8_printable(pattern))
		fail(parser, "must be at most 200 bytes without control characters");

	skip(parser, '^');
	while (!parser->error && *parser->next && strcmp(parser->next, "$") != 0) {
		struct term *term = &parser->terms[parser->term_count++];

		*term = (struct term){ 0 };
		parse_characters(parser, term);
		parse_count(parser, term);
	}
	if (parser->term_count == 0)
		fail(parser, "is empty; write .* to accept any text");
}

const char *
pattern_check(const char *pattern)
{
	struct parser parser;

	parse_pattern(&parser, pattern);
	return parser.error;
}

/* ---- matching ---- */

static bool
has_character(const struct term *term, uint32_t code)
{
	for (int i = 0; i < term->range_count; i++)
		if (code >= term->ranges[i].first && code <= term->ranges[i].last)
			return !term->is_negated;
	return term->is_negated;
}

/*
 * On entry, can_end[i] is true if the earlier terms match the first i of the len characters. On return, it is true if
 * they do so together with this term.
 */
static void
apply_term(const struct term *term, const uint32_t *characters, size_t len, bool *can_end)
{
	uint16_t starts_below[PATTERN_VALUE_BYTES_MAX + 2] = { 0 }; /* the number of possible starts below each index */
	size_t matching = 0; /* the length of the run of the term's characters that ends at the position */

	for (size_t i = 0; i <= len; i++) {
		const size_t longest = MIN(matching, term->max_count);

		starts_below[i + 1] = (uint16_t)(starts_below[i] + can_end[i]);
		/* The term can end here if it can start between i - longest and i - min_count. */
		can_end[i] =
		    longest >= term->min_count && starts_below[i - term->min_count + 1] > starts_below[i - longest];
		matching = i < len && has_character(term, characters[i]) ? matching + 1 : 0;
	}
}

bool
pattern_matches(const char *pattern, const char *value)
{
	uint32_t characters[PATTERN_VALUE_BYTES_MAX];
	bool can_end[PATTERN_VALUE_BYTES_MAX + 1] = { true };
	const char *end = value + strlen(value);
	struct parser parser;
	size_t len = 0;

	parse_pattern(&parser, pattern);
	assert(!parser.error);
	if (end - value > PATTERN_VALUE_BYTES_MAX || !utf8_ok(value, (size_t)(end - value)))
		return false;

	while (value < end)
		value += utf8_read(value, (size_t)(end - value), &characters[len++]);
	for (int i = 0; i < parser.term_count; i++)
		apply_term(&parser.terms[i], characters, len, can_end);
	return can_end[len];
}

static bool
accepts_code(const struct parser *parser, uint32_t code)
{
	for (int i = 0; i < parser->term_count; i++)
		if (parser->terms[i].max_count > 0 && has_character(&parser->terms[i], code))
			return true;
	return false;
}

const char *
pattern_find_refused(const char *pattern, const char *value)
{
	const char *end = value + strlen(value);
	struct parser parser;
	uint32_t code;

	parse_pattern(&parser, pattern);
	assert(!parser.error);
	for (size_t len; value < end && (len = utf8_read(value, (size_t)(end - value), &code)) > 0; value += len)
		if (!accepts_code(&parser, code))
			return value;
	return NULL;
}

bool
pattern_accepts_character(const char *pattern, char character)
{
	struct parser parser;

	parse_pattern(&parser, pattern);
	assert(!parser.error);
	return accepts_code(&parser, (uint32_t)character);
}
