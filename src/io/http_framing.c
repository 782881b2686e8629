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
end_request(struct http_framing *framing)
{
	*framing = (struct http_framing){ .valid_requests = framing->valid_requests + 1,
		.hides_body = framing->hides_body,
		.hidden_length = framing->remaining };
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

/* http.c refuses a request that has several of these fields, or another encoding than "chunked". */
static const char *
scan_name(struct http_framing *framing, char *byte)
{
	if (*byte == ':' && framing->word_len > 0) {
		if (word_is(framing, "Transfer-Encoding"))
			framing->body = BODY_CHUNKED;
		enter_state(framing, word_is(framing, "Content-Length") ? FRAMING_LENGTH : FRAMING_VALUE);
		return NULL;
	}
	if (!isalnum((unsigned char)*byte) && !strchr("!#$%&'*+-.^_`|~", *byte))
		return INVALID_NAME;
	/* A proxy that removes a header such as X-Forwarded-User may pass on a trailer with that name. */
	if (framing->body == BODY_ENDED)
		*byte = '-';
	add_to_word(framing, *byte);
	return NULL;
}

static const char *
scan_length(struct http_framing *framing, char *byte)
{
	const unsigned char digit = (unsigned char)*byte;

	if (!isdigit(digit) || (framing->word_len > 0 && !isdigit((unsigned char)framing->previous)))
		return isblank(digit) ? NULL : INVALID_LENGTH;
	if (framing->hides_body)
		*byte = '0';
	return add_digit(framing, 10, digit);
}

static const char *
scan_chunk_size(struct http_framing *framing, char *byte)
{
	if (framing->state == FRAMING_CHUNK_SIZE && isxdigit((unsigned char)*byte))
		return add_digit(framing, 16, (unsigned char)*byte);
	if (framing->word_len == 0 || !strchr("; \t", *byte))
		return INVALID_CHUNK;
	framing->state = *byte == ';' ? FRAMING_CHUNK_EXTENSION : FRAMING_CHUNK_SPACE;
	*byte = ' '; /* evhttp ignores the rest of the line after a space */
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
		return scan_name(framing, byte);
	case FRAMING_LENGTH:
		return scan_length(framing, byte);
	case FRAMING_CHUNK_SIZE:
	case FRAMING_CHUNK_SPACE:
		return scan_chunk_size(framing, byte);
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
		if (framing->body == BODY_CHUNKED)
			enter_state(framing, FRAMING_CHUNK_SIZE);
		else if (framing->remaining > 0 && !framing->hides_body)
			enter_state(framing, FRAMING_DATA);
		else
			end_request(framing);
		return NULL;
	case FRAMING_CHUNK_SIZE:
	case FRAMING_CHUNK_SPACE:
	case FRAMING_CHUNK_EXTENSION:
		if (framing->word_len == 0 || framing->state == FRAMING_CHUNK_SPACE)
			return INVALID_CHUNK;
		if (framing->remaining == 0)
			framing->body = BODY_ENDED;
		enter_state(framing, framing->remaining > 0 ? FRAMING_DATA : FRAMING_NAME);
		return NULL;
	case FRAMING_CHUNK_END:
		enter_state(framing, FRAMING_CHUNK_SIZE);
		return NULL;
	default:
		if (framing->state == FRAMING_LENGTH && framing->word_len == 0)
			return INVALID_LENGTH;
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

/* Returns how many of the available bytes are data. */
static size_t
skip_data(struct http_framing *framing, size_t available)
{
	const size_t len = MIN(available, framing->remaining);

	assert(len > 0);
	framing->remaining -= len;
	if (framing->remaining == 0 && framing->body == BODY_CHUNKED)
		enter_state(framing, FRAMING_CHUNK_END);
	else if (framing->remaining == 0)
		end_request(framing);
	return len;
}

void
http_framing_scan(struct http_framing *framing, char *data, size_t len)
{
	for (size_t at = 0; at < len && !framing->problem;) {
		if (framing->hides_body && framing->valid_requests > 0)
			return;
		if (framing->state == FRAMING_DATA) {
			at += skip_data(framing, len - at);
		} else {
			framing->problem = scan_byte(framing, &data[at]);
			framing->previous = data[at++];
		}
	}
}
