/* SPDX-License-Identifier: Apache-2.0 */
/*
 * turn.c: formats and parses "<schedule>.<time>.<trigger><wait>.<backfill>.<width>[.<variant>]".
 */
#include "core/model/turn.h"

#include <string.h>

#include "core/util/arena.h"

#define DIGITS_MAX 14          /* keeps a time in milliseconds within the years that a record can hold */
#define BACKFILL_DIGITS_MAX 18 /* fits into an int64_t */

static const char trigger_letters[RUN_TRIGGERS] = { [RUN_REGULAR] = 'r', [RUN_MANUAL] = 'm', [RUN_DATED] = 'd' };
static const char wait_letters[TURN_WAITS] = { [TURN_NO_WAIT] = 'n', [TURN_WAIT] = 'w' };

const char *
turn_format(struct arena *arena, const struct turn *turn)
{
	const char *text = arena_printf(arena, "%s.%lld.%c%c.%lld.%d", turn->schedule, (long long)turn->at_ms,
	    trigger_letters[turn->trigger], wait_letters[turn->wait], (long long)turn->backfill, turn->width);

	if (!turn->variant)
		return text;
	return arena_printf(arena, "%s.%lld", text, (long long)turn->variant);
}

/* Reads a dot and a number, and advances *text. */
static bool
read_number(const char **text, size_t digits_max, int64_t *number)
{
	const size_t len = **text == '.' ? strspn(*text + 1, "0123456789") : 0;

	if (len == 0 || len > digits_max)
		return false;
	*number = 0;
	for (size_t i = 1; i <= len; i++)
		*number = *number * 10 + (*text)[i] - '0';
	*text += 1 + len;
	return true;
}

bool
turn_parse(const char *text, struct turn *turn)
{
	const size_t len = strcspn(text, ".");
	int64_t width;

	if (len > SCHEDULE_NAME_MAX)
		return false;
	*turn = (struct turn){ 0 };
	memcpy(turn->schedule, text, len);
	text += len;
	if (!read_number(&text, DIGITS_MAX, &turn->at_ms) || text[0] != '.' || !text[1])
		return false;
	const char *trigger = memchr(trigger_letters, text[1], RUN_TRIGGERS);
	const char *wait = memchr(wait_letters, text[2], TURN_WAITS);

	if (!trigger || !wait)
		return false;
	text += 3;
	if (!read_number(&text, BACKFILL_DIGITS_MAX, &turn->backfill) || !read_number(&text, DIGITS_MAX, &width) ||
	    width > BACKFILL_WIDTH_MAX)
		return false;
	if (*text && (!read_number(&text, DIGITS_MAX, &turn->variant) || *text))
		return false;
	turn->trigger = (enum run_trigger)(trigger - trigger_letters);
	turn->wait = (enum turn_wait)(wait - wait_letters);
	turn->width = (int)width;
	return turn->at_ms > 0 && (turn->trigger == RUN_MANUAL) == (turn->at_ms % 1000 != 0);
}
