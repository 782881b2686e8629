/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http_framing.c: a state machine over the bytes of HTTP requests. Its steps return NULL, or what is wrong.
 */
#include "config.h"

#include "io/http_framing.h"

#include <assert.h>
#include <ctype.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#define INVALID_CHUNK "invalid chunked encoding"
#define INVALID_FIELDS "a request needs either one Content-Length header or Transfer-Encoding: chunked"
#define INVALID_LENGTH "Content-Length: expected one decimal number"
#define INVALID_NAME "each header line must begin with a name that is directly followed by a colon"
/* Far above any limit for a body, and low enough that another digit cannot overflow. */
#define LENGTH_MAX (UINT64_C(1) << 56)

static void
enter_state(struct http_framing *framing, unsigned state)
{
	framing->state = state;
	framing->word_len = 0;
}

static void
add_to_word(struct http_framing *framing, char byte)
{
	if (framing->word_len < sizeof framing->word)
		framing->word[framing->word_len++] = byte;
}

static bool
word_is(const struct http_framing *framing, const char *text)
{
	return framing->word_len == strlen(text) && strncasecmp(framing->word, text, framing->word_len) == 0;
}

static const char *
add_digit(struct http_framing *framing, unsigned base, unsigned char digit)
{
	framing->remaining =
	    framing->remaining * base + (unsigned)(isdigit(digit) ? digit - '0' : tolower(digit) - 'a' + 10);
	framing->word_len++;
	return framing->remaining > LENGTH_MAX ? "the length of the body is out of range" : NULL;
}

static const char *
scan_name(struct http_framing *framing, char byte)
{
	if (byte != ':' || framing->word_len == 0) {
		add_to_word(framing, byte);
		return isalnum((unsigned char)byte) || strchr("!#$%&'*+-.^_`|~", byte) ? NULL : INVALID_NAME;
	}
	const bool counted = word_is(framing, "Content-Length"), chunked = word_is(framing, "Transfer-Encoding");

	if (framing->head_complete || (!counted && !chunked)) {
		enter_state(framing, FRAMING_VALUE);
		return NULL;
	}
	if (framing->body != BODY_UNDECLARED)
		return INVALID_FIELDS;
	framing->body = counted ? BODY_COUNTED : BODY_CHUNKED;
	enter_state(framing, counted ? FRAMING_LENGTH : FRAMING_ENCODING);
	return NULL;
}

static const char *
scan_length(struct http_framing *framing, char *byte)
{
	const unsigned char digit = (unsigned char)*byte;

	if (!isdigit(digit) || (framing->word_len > 0 && !isdigit((unsigned char)framing->previous)))
		return isblank(digit) ? NULL : INVALID_LENGTH;
	*byte = '0';
	return add_digit(framing, 10, digit);
}

static void
scan_encoding(struct http_framing *framing, char *byte)
{
	if (!isblank((unsigned char)*byte) || (framing->word_len > 0 && !word_is(framing, "chunked")))
		add_to_word(framing, *byte);
	*byte = '-';
}

static const char *
scan_chunk_size(struct http_framing *framing, char byte)
{
	if (framing->state == FRAMING_CHUNK_SIZE && isxdigit((unsigned char)byte))
		return add_digit(framing, 16, (unsigned char)byte);
	if (framing->word_len == 0 || !strchr("; \t", byte))
		return INVALID_CHUNK;
	framing->state = byte == ';' ? FRAMING_CHUNK_EXTENSION : FRAMING_CHUNK_SPACE;
	return NULL;
}

static const char *
scan_within_line(struct http_framing *framing, char *byte)
{
	switch (framing->state) {
	case FRAMING_REQUEST_LINE:
		add_to_word(framing, *byte);
		/* evhttp would go on parsing after it has refused such a request. */
		return word_is(framing, "CONNECT ") ? "unsupported request method" : NULL;
	case FRAMING_NAME:
		return scan_name(framing, *byte);
	case FRAMING_LENGTH:
		return scan_length(framing, byte);
	case FRAMING_ENCODING:
		scan_encoding(framing, byte);
		return NULL;
	case FRAMING_CHUNK_SIZE:
	case FRAMING_CHUNK_SPACE:
		return scan_chunk_size(framing, *byte);
	case FRAMING_CHUNK_END:
		return INVALID_CHUNK;
	default:
		return NULL;
	}
}

static const char *
end_line(struct http_framing *framing)
{
	switch (framing->state) {
	case FRAMING_NAME:
		if (framing->word_len > 0)
			return INVALID_NAME;
		if (framing->body == BODY_CHUNKED && !framing->head_complete)
			enter_state(framing, FRAMING_CHUNK_SIZE);
		else
			enter_state(framing, framing->remaining > 0 ? FRAMING_DATA : FRAMING_COMPLETE);
		framing->head_complete = true;
		return NULL;
	case FRAMING_CHUNK_SIZE:
	case FRAMING_CHUNK_SPACE:
	case FRAMING_CHUNK_EXTENSION:
		if (framing->word_len == 0 || framing->state == FRAMING_CHUNK_SPACE)
			return INVALID_CHUNK;
		enter_state(framing, framing->remaining > 0 ? FRAMING_DATA : FRAMING_NAME);
		return NULL;
	case FRAMING_CHUNK_END:
		enter_state(framing, FRAMING_CHUNK_SIZE);
		return NULL;
	default:
		if (framing->state == FRAMING_LENGTH && framing->word_len == 0)
			return INVALID_LENGTH;
		if (framing->state == FRAMING_ENCODING && !word_is(framing, "chunked"))
			return INVALID_FIELDS;
		enter_state(framing, FRAMING_NAME);
		return NULL;
	}
}

static const char *
scan_byte(struct http_framing *framing, char *byte)
{
	if ((*byte == '\n') != (framing->previous == '\r'))
		return "each line of an HTTP request must end with CR LF";
	if (*byte == '\r')
		return NULL;
	if (*byte == '\n')
		return end_line(framing);
	if (iscntrl((unsigned char)*byte) && *byte != '\t')
		return "the request has a control character outside its body";
	return scan_within_line(framing, byte);
}

void
http_framing_scan_head(struct http_framing *framing, char *data, size_t len)
{
	for (char *byte = data; byte < data + len && !framing->head_complete; byte++) {
		if (!framing->problem)
			framing->problem = scan_byte(framing, byte);
		framing->previous = *byte;
		if (framing->problem)
			*byte = '\n';
	}
}

size_t
http_framing_scan_body(struct http_framing *framing, const char *data, size_t len)
{
	assert(len > 0 && framing->head_complete && !framing->problem && framing->state != FRAMING_COMPLETE);
	if (framing->state != FRAMING_DATA) {
		char byte = *data;

		framing->problem = scan_byte(framing, &byte);
		framing->previous = byte;
		return 1;
	}
	len = MIN(len, framing->remaining);
	framing->remaining -= len;
	if (framing->remaining == 0)
		enter_state(framing, framing->body == BODY_CHUNKED ? FRAMING_CHUNK_END : FRAMING_COMPLETE);
	return len;
}
