/* SPDX-License-Identifier: Apache-2.0 */
/*
 * times.h: the times of a schedule, as users write them.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/*
 * Translates a time of day such as "02:30", or a word such as "daily", into the syntax of zkq-cron(1). Other text is
 * returned unchanged, for libzkq to validate. The caller frees the result.
 */
char *times_translate(const char *text);
/* Returns static advice if the text is ambiguous or has other parts of a crontab line, and otherwise NULL. */
const char *times_find_mistake(const char *text);
/* Whether the first len bytes of word look like a time field of any cron dialect: "*", "?", "2027", "MON-FRI". */
bool times_is_time_field(const char *word, size_t len);
