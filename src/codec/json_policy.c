/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_policy.c: JSON for the retry policy of a task; see zkq-task(5).
 */
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/signal.h"
#include "core/model/retry.h"

#define EXIT_CODE_MAX 255
#define SIGNAL_CODE 128 /* like a shell, zkq reports death by signal N as exit code 128 + N */
#define ITEM_MAX 32     /* buffer for one list item, such as "SIGVTALRM" or "100-200" */
#define TIMEOUT_WORD "timeout"

static void
add_exit(struct end_set *set, int code)
{
	set->exits[code / 64] |= UINT64_C(1) << code % 64;
}

static bool
has_exit(const struct end_set *set, int code)
{
	return set->exits[code / 64] >> code % 64 & 1;
}

/* Parses an exit code from 1 to 255 without leading zeros, and sets *end after it. Returns 0 if there is none. */
static int
parse_exit_code(const char *text, const char **end)
{
	size_t digits = strspn(text, "0123456789");
	int code = text[0] != '0' && digits && digits <= 3 ? atoi(text) : 0;

	*end = text + digits;
	return code <= EXIT_CODE_MAX ? code : 0;
}

/* Adds a signal to the set, and also exit code 128 + number, which a shell returns if the signal killed its child. */
static void
add_signal(struct end_set *set, int number)
{
	set->signals |= UINT64_C(1) << (number - 1);
	add_exit(set, SIGNAL_CODE + number);
}

/*
 * Adds "75", "1-3", "SIGSEGV" or "timeout" to the set. Returns false if text is invalid. A single code above 128 also
 * matches its signal, because zkq displays SIGKILL as 137. So do 9 and 15, which users know from kill(1). A range
 * matches only exit codes.
 */
static bool
add_end(struct end_set *set, const char *text)
{
	const char *end;
	int from = parse_exit_code(text, &end), to = from,
	    number = strchr("0123456789", text[0]) ? 0 : signal_parse(text);

	if (strcasecmp(text, TIMEOUT_WORD) == 0) {
		set->timeout = true;
		return true;
	}
	if (number && signal_word(number)) {
		add_signal(set, number);
		return true;
	}
	if (from && *end == '-')
		to = parse_exit_code(end + 1, &end);
	if (!from || to < from || *end)
		return false;
	for (int code = from; code <= to; code++)
		add_exit(set, code);
	number = from == SIGKILL || from == SIGTERM ? from : from - SIGNAL_CODE;
	if (from == to && number > 0 && number <= 64 && signal_word(number))
		add_signal(set, number);
	return true;
}

/* ---- writing ---- */

/* Encodes a set as a JSON array: exit codes first, then signals, then "timeout". */
static void
write_ends(struct text *text, const char *key, const struct end_set *set)
{
	char item[ITEM_MAX];

	if (!set->given)
		return;
	text_key(text, key);
	text_append(text, "[");
	const char *comma = "";
	for (int code = 1, last; code <= EXIT_CODE_MAX; code++) {
		if (!has_exit(set, code))
			continue;
		for (last = code; last < EXIT_CODE_MAX && has_exit(set, last + 1);)
			last++;
		if (last == code && code > SIGNAL_CODE && set->signals >> (code - SIGNAL_CODE - 1) & 1)
			continue; /* written as a signal name below */
		snprintf(item, sizeof item, last > code ? "%s\"%d-%d\"" : "%s\"%d\"", comma, code, last);
		text_append(text, item);
		comma = ",";
		code = last;
	}
	for (int number = 1; number <= 64; number++) {
		if (!(set->signals >> (number - 1) & 1))
			continue;
		snprintf(item, sizeof item, "%s\"SIG%s\"", comma, signal_word(number));
		text_append(text, item);
		comma = ",";
	}
	if (set->timeout) {
		text_append(text, comma);
		text_append(text, "\"" TIMEOUT_WORD "\"");
	}
	text_append(text, "]");
}

void
encode_policy(struct text *text, const struct retry_policy *policy)
{
	write_ends(text, "retry_on", &policy->on);
	write_ends(text, "no_retry_on", &policy->not_on);
	if ((policy->retries || policy->restart) && policy->delay_ms >= 0)
		text_seconds(text, "retry_delay", policy->delay_ms);
	if ((policy->retries || policy->restart) && policy->max_delay_ms >= 0)
		text_seconds(text, "retry_max_delay", policy->max_delay_ms);
}

/* ---- reading ---- */

#define LIST_PHRASE "must be a list of exit codes (\"75\", \"1-3\"; 1 to 255), signals (\"SIGSEGV\") and \"timeout\""

static void
read_ends(struct reader *reader, const char *key, struct end_set *set)
{
	json_t *array = read_field(reader, key), *item;
	size_t i;

	if (!array)
		return;
	set->given = true;
	if (json_array_size(array) == 0)
		reader_fail(reader, key, LIST_PHRASE);
	json_array_foreach (array, i, item) {
		char number[ITEM_MAX] = "";

		if (json_is_integer(item))
			snprintf(number, sizeof number, "%lld", (long long)json_integer_value(item));
		if (!add_end(set, json_is_string(item) ? json_string_value(item) : number))
			reader_fail(reader, key, LIST_PHRASE);
	}
}

static void
reject_retry_rules(struct reader *reader, const struct retry_policy *policy)
{
	static const char *const keys[] = { "retry_on", "no_retry_on" };
	static const char problem[] = "a service (restart always) restarts after every exit; omit one of the two";

	if (policy->retries > 0)
		reader_fail(reader, "retries", problem);
	for (size_t i = 0; i < sizeof keys / sizeof *keys; i++)
		if (read_field(reader, keys[i]))
			reader_fail(reader, keys[i], problem);
}

void
decode_policy(struct reader *reader, struct retry_policy *policy)
{
	const int64_t first_ms = policy->restart ? RESTART_DELAY_MS : RETRY_DELAY_MS;
	const int64_t longest_ms = policy->restart ? RESTART_MAX_DELAY_MS : RETRY_MAX_DELAY_MS;

	read_ends(reader, "retry_on", &policy->on);
	read_ends(reader, "no_retry_on", &policy->not_on);
	policy->delay_ms = read_duration(reader, "retry_delay", true, -1);
	policy->max_delay_ms = read_duration(reader, "retry_max_delay", true, -1);
	if (policy->restart) {
		reject_retry_rules(reader, policy);
	} else if (policy->retries == 0) {
		static const char *const retry_keys[] = { "retry_on", "no_retry_on", "retry_delay", "retry_max_delay" };

		for (size_t i = 0; i < sizeof retry_keys / sizeof retry_keys[0]; i++)
			if (read_field(reader, retry_keys[i]))
				reader_fail(reader, retry_keys[i], "has no effect without retries");
	}
	if (policy->delay_ms >= 0 && policy->max_delay_ms >= 0 && policy->max_delay_ms < policy->delay_ms)
		reader_fail(reader, "retry_max_delay", "must not be shorter than retry_delay");
	/* If only one of the two delays is set, adjust the default of the other so that they stay in order. */
	if (policy->delay_ms < 0)
		policy->delay_ms =
		    policy->max_delay_ms >= 0 && policy->max_delay_ms < first_ms ? policy->max_delay_ms : first_ms;
	if (policy->max_delay_ms < 0)
		policy->max_delay_ms = policy->delay_ms > longest_ms ? policy->delay_ms : longest_ms;
}
