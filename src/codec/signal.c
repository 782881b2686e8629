/* SPDX-License-Identifier: Apache-2.0 */
/*
 * signal.c: converts between signal names and numbers.
 */
#include "config.h"

#include "codec/signal.h"

#include <ctype.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "core/util/keywords.h"

const char *
signal_word(int number)
{
	static const char *const words[SIGNAL_MAX + 1] = { SIGNAL_KEYWORDS(KEYWORD_AT) };

	return number > 0 && number <= SIGNAL_MAX ? words[number] : NULL;
}

int
signal_parse(const char *text)
{
	char *end;

	if (isdigit((unsigned char)*text)) {
		long number = strtol(text, &end, 10);

		return *end == '\0' && number >= 1 && number <= SIGNAL_MAX ? (int)number : 0;
	}
	if (strncasecmp(text, "SIG", 3) == 0)
		text += 3;
	for (int number = 1; number <= SIGNAL_MAX; number++) {
		const char *word = signal_word(number);

		if (word && strcasecmp(word, text) == 0)
			return number;
	}
	return 0;
}
