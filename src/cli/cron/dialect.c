/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dialect.c: translates the schedule expressions of other schedulers, or explains how to rewrite them.
 */
#include "config.h"

#include "cli/cron/dialect.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/conf.h"
#include "base/words.h"
#include "core/util/alloc.h"

#define BLANK " \t"
#define DIGITS "0123456789"
#define WORDS_MAX 8
#define TEXT_MAX 256 /* libzkq rejects longer expressions */

static const char *const weekdays[] = { "sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday" };

static bool
is_weekday(const char *text, size_t len)
{
	for (int day = 0; day < 7; day++)
		if ((len == 3 || len == strlen(weekdays[day])) && strncasecmp(text, weekdays[day], len) == 0)
			return true;
	return false;
}

/* "FRIL" is the last Friday of the month in Quartz and Spring. */
static bool
is_last_weekday(const char *text, size_t len)
{
	return len > 1 && toupper((unsigned char)text[len - 1]) == 'L' && is_weekday(text, len - 1);
}

bool
dialect_is_time_field(const char *word, size_t len)
{
	if (len > 2 && has_prefix(word, "H("))
		return true;
	if (len > 2 && has_prefix(word, "~/") && !isdigit((unsigned char)word[2]))
		return false; /* a path such as ~/mon */
	for (size_t at = 0; at <= len;) {
		const bool may_be_empty = word[at] == '~' || (at > 0 && word[at - 1] == '~');
		size_t part = strcspn(word + at, ",-/#~");

		if (part > len - at)
			part = len - at;
		if (part == 0 && !may_be_empty)
			return false;
		if (strspn(word + at, DIGITS "*?LH") < part && !is_weekday(word + at, part) &&
		    !is_last_weekday(word + at, part))
			return false;
		at += part + 1;
	}
	return true;
}

/* ---- six and seven fields ---- */

static bool
is_any(const char *field)
{
	return has_word("* ?", field);
}

/*
 * Copies a weekday field of Quartz or AWS, where 1 is Sunday, to names, and replaces the numbers by weekday names,
 * which mean the same in every dialect.
 */
static void
name_weekdays(const char *field, char names[3 * TEXT_MAX + 1])
{
	for (const char *p = field; *p; p++)
		if (*p >= '1' && *p <= '7' && (p == field || p[-1] != '/'))
			names += sprintf(names, "%.3s", weekdays[*p - '1']);
		else
			*names++ = *p;
	*names = '\0';
}

/*
 * Returns advice on writing a foreign expression with five fields. fields are the minute to the day of the week;
 * problem explains why the original is not accepted.
 */
static char *
advise_five_fields(char **fields, const char *year, const char *problem, bool may_be_spring)
{
	char names[3 * TEXT_MAX + 1], first[TEXT_MAX + 1];

	if (year && !is_any(year))
		return xasprintf("%s, and a year field is not supported; to run a task once, use zkq submit --start-at",
		    problem);
	if (strchr(fields[2], 'W') || strstr(fields[2], "L-") || strpbrk(fields[4], "L#"))
		return xasprintf("%s, and '%s %s %s' is not supported; let the command check the date, as in \"Other "
				 "dialects\" in zkq-cron(1)",
		    problem, fields[2], fields[3], fields[4]);
	for (int i = 0; i < 5; i++)
		if (is_any(fields[i]) || (i < 2 && has_prefix(fields[i], "0/")))
			fields[i][0] = '*';
	snprintf(first, sizeof first, "%s %s %s %s", fields[0], fields[1], fields[2], fields[3]);
	if (*fields[2] != '*' && *fields[4] != '*')
		return xasprintf(
		    "%s, and that format requires both day fields to match, while cron requires only one: "
		    "write '%s *' and let the command check the weekday, as in \"Other dialects\" in zkq-cron(1)",
		    problem, first);
	name_weekdays(fields[4], names);
	if (strcmp(names, fields[4]) == 0 || strchr(fields[4], '0'))
		return xasprintf("%s: write '%s %s'", problem, first, fields[4]);
	if (!may_be_spring)
		return xasprintf("%s, and weekday 1 is Sunday in that format but Monday in cron: write '%s %s'",
		    problem, first, names);
	return xasprintf("%s, and weekday 1 is Sunday in Quartz but Monday in Spring and here: "
			 "write '%s %s' for Quartz, '%s %s' for Spring",
	    problem, first, names, first, fields[4]);
}

static char *
advise_long_expression(char **words, int count, bool aws)
{
	bool each_minute = true;

	if (!dialect_is_time_field(words[5], strlen(words[5])))
		return xstrdup("takes only the five time fields of a crontab line; put the command after '--'");
	/* AWS has no seconds, so its "?" is one field earlier than in Quartz. */
	if (count == 6 && (aws || *words[2] == '?' || *words[4] == '?' || strspn(words[5], DIGITS) == 4))
		return advise_five_fields(words, words[5], "the last of these fields is the year, as in AWS", false);
	for (int i = 1; i < count; i++)
		each_minute &= is_any(words[i]);
	if (each_minute && (is_any(words[0]) || has_prefix(words[0], "*/") || has_prefix(words[0], "0/")))
		return xasprintf("the first of these fields is seconds, as in Quartz and Spring: write '@every %ss'",
		    words[0][1] ? words[0] + 2 : "1");
	return advise_five_fields(words + 1, count > 6 ? words[6] : NULL,
	    strspn(words[0], "0") == strlen(words[0])
		? "the first of these fields is seconds, as in Quartz and Spring"
		: "the first of these fields is seconds, as in Quartz and Spring, but only @every can run at a second "
		  "other than 0",
	    count == 6);
}

/* ---- calendar events of systemd, and times of day ---- */

struct calendar_event {
	char *minute, *hour, *day, *month, *weekday; /* NULL = not given */
	const char *problem;                         /* why it has no equivalent; NULL = it has one */
	char hour_text[4];
};

/* Rewrites a field in place: "08..17" becomes "8-17", and "Monday" becomes "mon". */
static const char *
convert_field(char *field, const char *absent)
{
	char *to = field;
	int letters = 0;

	if (!field)
		return absent;
	for (const char *p = field; *p; p++) {
		const bool in_number = to > field && isdigit((unsigned char)to[-1]);

		letters = isalpha((unsigned char)*p) ? letters + 1 : 0;
		if (p[0] == '.' && p[1] == '.') {
			*to++ = '-';
			p++;
		} else if (letters <= 3 && (*p != '0' || in_number || !isdigit((unsigned char)p[1]))) {
			*to++ = (char)tolower((unsigned char)*p);
		}
	}
	*to = '\0';
	return field;
}

/* Returns whether word is a list of weekdays, such as "Mon..Fri" or "sat,sunday". */
static bool
is_weekday_list(const char *word)
{
	for (; *word; word += strspn(word, ".,-")) {
		const size_t len = strcspn(word, ".,-");

		if (!is_weekday(word, len))
			return false;
		word += len;
	}
	return true;
}

/* Parses a systemd date such as "*-*-01" or "*-02~01". Returns false if word is not one. */
static bool
parse_date(char *word, struct calendar_event *event)
{
	char *month = strchr(word, '-'), *day = month ? strpbrk(month + 1, "-~") : NULL;

	if (!day || strspn(word, DIGITS "*-~,./") != strlen(word))
		return false;
	if (!has_prefix(word, "*-"))
		event->problem = "a year field is not supported; to run a task once, use zkq submit --start-at";
	if (*day == '~' && !has_word("~1 ~01", day))
		event->problem = "days counted from the end of the month are not supported, except for the last day";
	else if (*day == '~')
		strcpy(day + 1, "L");
	*day = '\0';
	event->month = month + 1;
	event->day = day + 1;
	return true;
}

/* Parses a time such as "02:30", "*:0/15:00", "5pm" or "5:30am". Returns false if word is not one. */
static bool
parse_time_of_day(char *word, struct calendar_event *event)
{
	char *suffix = word + strspn(word, DIGITS "*:,./");
	const bool pm = strcasecmp(suffix, "pm") == 0, twelve_hours = pm || strcasecmp(suffix, "am") == 0;
	const long hour = strtol(word, NULL, 10);

	if (twelve_hours ? hour < 1 || hour > 12 || strpbrk(word, "*,./") : *suffix || !strchr(word, ':'))
		return false;
	*suffix = '\0';
	event->hour = strsep(&word, ":");
	event->minute = strsep(&word, ":");
	if (twelve_hours) {
		snprintf(event->hour_text, sizeof event->hour_text, "%d", (int)(hour % 12) + (pm ? 12 : 0));
		event->hour = event->hour_text;
	}
	if (word && strchr(event->minute, ',') && !event->day)
		event->problem = "write several times of day as a list of hours, such as '30 2,14 * * *'";
	else if (word && strspn(word, "0") != strlen(word))
		event->problem = "only @every can run at a second other than 0, such as '@every 15s'";
	return true;
}

/*
 * Translates a systemd calendar event, "[WEEKDAYS] [DATE] [TIME] [ZONE]". Returns NULL, and leaves *advice NULL, if the
 * words are something else.
 */
static char *
translate_calendar_event(char **words, int count, char **advice)
{
	struct calendar_event event = { 0 };
	char noon[] = "12:00", midnight[] = "00:00";
	int at = 0;

	if (is_weekday_list(words[at]))
		event.weekday = words[at++];
	else if (strcasecmp(words[at], "daily") == 0)
		at++;
	if (at < count && parse_date(words[at], &event))
		at++;
	if (at < count) {
		char *time = words[at];

		if (strcasecmp(time, "noon") == 0)
			time = noon;
		else if (strcasecmp(time, "midnight") == 0)
			time = midnight;
		if (parse_time_of_day(time, &event))
			at++;
	}
	if (event.hour && at == count - 1 && isupper((unsigned char)*words[at]) && strlen(words[at]) > 2) {
		*advice = xasprintf("give the time zone as --tz=%s", words[at]);
		return NULL;
	}
	if (at < count)
		return NULL;
	if (event.weekday && event.day && *event.day != '*')
		event.problem = "systemd requires both the weekday and the day of the month to match, which zkq does "
				"not support; let the command check the date, as in \"Other dialects\" in zkq-cron(1)";
	if (event.problem) {
		*advice = xstrdup(event.problem);
		return NULL;
	}
	return xasprintf("%s %s %s %s %s", convert_field(event.minute, "0"), convert_field(event.hour, "0"),
	    event.day && *event.day == 'L' ? "L" : convert_field(event.day, "*"), convert_field(event.month, "*"),
	    convert_field(event.weekday, "*"));
}

/* ---- all dialects ---- */

static char *
translate_word(const char *word)
{
	static const char *const shorthands[][2] = {
		{ "minutely", "* * * * *" },
		{ "hourly", "@hourly" },
		{ "daily", "@daily" },
		{ "monthly", "@monthly" },
		{ "quarterly", "0 0 1 1,4,7,10 *" },
		{ "semiannually", "0 0 1 1,7 *" },
		{ "yearly", "@yearly" },
		{ "annually", "@yearly" },
	};

	for (size_t i = 0; i < sizeof shorthands / sizeof *shorthands; i++)
		if (strcasecmp(word, shorthands[i][0]) == 0)
			return xstrdup(shorthands[i][1]);
	return NULL;
}

/* Returns the translation, or NULL. In that case *advice is set, unless the words belong to no known dialect. */
static char *
translate_words(char **words, int count, bool aws, char **advice)
{
	char *times = count == 1 ? translate_word(words[0]) : NULL;

	if (times)
		return times;
	if (strcmp(words[0], "@at") == 0)
		*advice = xstrdup("there is no @at; to run a task once, use zkq submit --start-at");
	else if (count == 1 && strcasecmp(words[0], "weekly") == 0)
		*advice = xstrdup("'weekly' is Monday in systemd but Sunday in cron: write 'mon 00:00' or "
				  "'sun 00:00'");
	else if (count == 2 && strcmp(words[0], "every") == 0)
		return xasprintf("@every %s", words[1]);
	else if (count == 2 && has_prefix(words[0], "rate("))
		*advice =
		    xasprintf("instead of this AWS rate expression, write '@every %s%c'", words[0] + 5, *words[1]);
	else if (count > 5 && *words[0] != '@')
		*advice = advise_long_expression(words, count, aws);
	else if (count < 5)
		return translate_calendar_event(words, count, advice);
	return NULL;
}

char *
dialect_translate(const char *text, char **advice)
{
	const char *start = text + strspn(text, BLANK);
	char copy[TEXT_MAX + 1], *words[WORDS_MAX], *rest, *times = NULL;
	int count = 0;

	*advice = NULL;
	if (has_prefix(start, "CRON_TZ=") || has_prefix(start, "TZ=")) {
		const char *zone = strchr(start, '=') + 1, *end = zone + strcspn(zone, BLANK);

		*advice = xasprintf("the time zone has its own option: write --tz=%.*s --at='%s'", (int)(end - zone),
		    zone, end + strspn(end, BLANK));
		return NULL;
	}
	if (has_prefix(start, "OnCalendar="))
		start += 11;
	const bool aws = has_prefix(start, "cron(");
	if (aws)
		snprintf(copy, sizeof copy, "%.*s", (int)strcspn(start + 5, ")"), start + 5);
	else
		snprintf(copy, sizeof copy, "%s", start);
	for (char *word = strtok_r(copy, BLANK, &rest); word && count < WORDS_MAX; word = strtok_r(NULL, BLANK, &rest))
		words[count++] = word;
	if (count > 0 && strlen(text) <= TEXT_MAX)
		times = translate_words(words, count, aws, advice);
	return times || *advice ? times : xstrdup(text);
}
