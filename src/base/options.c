/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "base/options.h"

#include <assert.h>
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/duration.h"
#include "base/log.h"
#include "base/size.h"
#include "base/terminal.h"
#include "core/util/alloc.h"

#define ROWS_MAX 128   /* options of one program; collect_rows() asserts this */
#define LONG_BASE 1000 /* getopt's value of row i is LONG_BASE + i */
#define HELP_COLUMN 28
#define WHY_SIZE 512

enum value_origin {
	FROM_NOWHERE,
	FROM_PRESET,
	FROM_FILE,
	FROM_ENVIRONMENT,
	FROM_OPTION
};

/* Of the last options_parse(): what each row has, and from where. */
static struct {
	struct conf conf;  /* texts that rows borrow */
	struct conf again; /* what options_reload() has read */
	bool reloaded;
	const char *file; /* OPTION_CONFIG's, or NULL */
	char *name;       /* of options.named: the operand that getopt was helped over; NULL = none yet */
	bool name_certain;
	struct conf_location location;
	struct origin {
		enum value_origin from;
		char *text;         /* in effect; NULL = none, or a flag's */
		char *where;        /* for people; NULL for presets and options */
		const char *option; /* of FROM_OPTION: its name */
	} origins[ROWS_MAX];
} last;

void
option_list_add(struct option_list *list, const char *item)
{
	if ((list->count & (list->count - 1)) == 0) /* full: its room is the next power of 2 */
		list->items =
		    xreallocarray(list->items, list->count > 0 ? 2 * (size_t)list->count : 1, sizeof *list->items);
	list->items[list->count++] = item;
}

void
option_list_free(struct option_list *list)
{
	free(list->items);
	memset(list, 0, sizeof *list);
}

/* Whether a table before the one at that index has an option of this name: then that one counts. */
static bool
is_hidden(const struct options *options, int table, const char *name)
{
	for (int t = 0; t < table; t++)
		for (const struct option_row *row = options->tables[t]; row->name; row++)
			if (strcmp(row->name, name) == 0)
				return true;
	return false;
}

/* The rows of all tables, in order. */
static int
collect_rows(const struct options *options, const struct option_row *rows[ROWS_MAX])
{
	int count = 0;

	for (int t = 0; t < OPTION_TABLES_MAX && options->tables[t]; t++)
		for (const struct option_row *row = options->tables[t]; row->name; row++) {
			if (is_hidden(options, t, row->name))
				continue;
			assert(count < ROWS_MAX);
			rows[count++] = row;
		}
	return count;
}

static const char *
parse_number(const struct option_row *row, const char *text, int *into)
{
	static char why[64];
	char *end;

	errno = 0;
	long long value = strtoll(text, &end, 10);
	if (*text == '\0' || *end || errno || strspn(text, "-0123456789") != strlen(text) || value < row->min ||
	    value > row->max) {
		snprintf(why, sizeof why, "must be a number from %" PRId64 " to %" PRId64, row->min, row->max);
		return why;
	}
	*into = (int)value;
	return NULL;
}

static const char *
parse_time(const struct option_row *row, const char *text, int64_t *into)
{
	static char why[96];
	char low[DURATION_SIZE], high[DURATION_SIZE];
	int64_t ms;
	const char *wrong = duration_parse(text, &ms);

	if (wrong)
		return wrong;
	if (row->max > 0 && (ms < row->min || ms > row->max)) {
		snprintf(why, sizeof why, "must be a time from %s to %s", duration_exact(row->min, low),
		    duration_exact(row->max, high));
		return why;
	}
	*into = ms;
	return NULL;
}

static const char *
parse_size(const struct option_row *row, const char *text, uint64_t *into)
{
	static char why[96];
	char low[SIZE_TEXT], high[SIZE_TEXT];
	uint64_t bytes;
	const char *wrong = size_parse(text, &bytes);

	if (wrong)
		return wrong;
	if (row->max > 0 && (bytes < (uint64_t)row->min || bytes > (uint64_t)row->max)) {
		snprintf(why, sizeof why, "must be a size from %s to %s", size_short((uint64_t)row->min, low),
		    size_short((uint64_t)row->max, high));
		return why;
	}
	*into = bytes;
	return NULL;
}

static const char *
parse_color(const char *text, enum color_when *into)
{
	if (strcmp(text, "auto") == 0)
		*into = COLOR_AUTO;
	else if (strcmp(text, "always") == 0)
		*into = COLOR_ALWAYS;
	else if (strcmp(text, "never") == 0)
		*into = COLOR_NEVER;
	else
		return "must be auto, always or never";
	return NULL;
}

static const char *
parse_flag(const char *text, bool *into)
{
	if (!text || strcmp(text, "yes") == 0 || strcmp(text, "true") == 0 || strcmp(text, "on") == 0)
		*into = true;
	else if (strcmp(text, "no") == 0 || strcmp(text, "false") == 0 || strcmp(text, "off") == 0)
		*into = false;
	else
		return "must be yes or no";
	return NULL;
}

/* Returns NULL or what is wrong with text, which is NULL for a flag on a command line. */
static const char *
parse_value(const struct option_row *row, const char *text)
{
	const char *why = row->check ? row->check(text) : NULL;

	if (why)
		return why;
	switch (row->kind) {
	case OPTION_FLAG:
		return parse_flag(text, row->into);
	case OPTION_CONFIG:
	case OPTION_TEXT:
		*(const char **)row->into = text;
		return NULL;
	case OPTION_LIST:
		option_list_add(row->into, text);
		return NULL;
	case OPTION_NUMBER:
		return parse_number(row, text, row->into);
	case OPTION_TIME:
		return parse_time(row, text, row->into);
	case OPTION_SIZE:
		return parse_size(row, text, row->into);
	case OPTION_COLOR:
		return parse_color(text, row->into);
	case OPTION_LEVEL:
		return log_level_parse(text, row->into) ? NULL : "must be error, warning, info or debug";
	case OPTION_FORMAT:
		return log_format_parse(text, row->into) ? NULL : "must be text or json";
	case OPTION_HELP:
	case OPTION_VERSION:
		break;
	}
	return NULL;
}

/* parse_value() without an effect. */
static const char *
validate_value(const struct option_row *row, const char *text)
{
	union {
		bool flag;
		const char *text;
		int number;
		int64_t ms;
		uint64_t bytes;
		enum color_when color;
		enum log_level level;
		enum log_format format;
	} scratch;
	struct option_row copy = *row;

	if (row->kind == OPTION_LIST)
		return row->check ? row->check(text) : NULL;
	copy.into = &scratch;
	return parse_value(&copy, text);
}

int
options_error(const struct options *options, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = terminal_message(format, list);
	va_end(list);
	fprintf(stderr, "%s: %s; try '%s --help'\n", options->program, text, options->call);
	if (options->wrong)
		options->wrong(text);
	free(text);
	return OPTIONS_WRONG;
}

/* ---- configuration files ---- */

static bool
has_section(const struct option_row *row, const char *section)
{
	return row->section && (strcmp(row->section, section) == 0 || (row->each && conf_name(section, row->each)));
}

static int
find_row(const struct option_row *const *rows, int count, const char *section, const char *key)
{
	for (int i = 0; i < count; i++)
		if (has_section(rows[i], section) && (!key || strcmp(rows[i]->name, key) == 0))
			return i;
	return -1;
}

/* A key that no row has: names the nearest that there is. */
static void
report_unknown_key(const struct option_row *const *rows, int count, const struct conf_value *value, char *why,
    size_t size)
{
	int nearest = -1, best = (int)strlen(value->key); /* less than half of the letters are to differ */

	for (int i = 0; i < count; i++) {
		if (!rows[i]->section)
			continue;
		/* At the same distance, the section's own are nearer. */
		int cost = 2 * conf_distance(value->key, rows[i]->name) + !has_section(rows[i], value->section);
		if (cost < best) {
			best = cost;
			nearest = i;
		}
	}
	int len = snprintf(why, size, "%s:%d: unknown key '%s' in [%s]", value->file, value->line, value->key,
	    value->section);
	if (nearest < 0 || len < 0 || (size_t)len >= size)
		return;
	if (has_section(rows[nearest], value->section))
		snprintf(why + len, size - (size_t)len, "; is '%s' meant?", rows[nearest]->name);
	else
		snprintf(why + len, size - (size_t)len, "; is '%s' in [%s] meant?", rows[nearest]->name,
		    rows[nearest]->section);
}

/* Sections of other programs are theirs to check. */
static bool
check_value(const struct option_row *const *rows, int count, const struct conf_value *value, char *why, size_t size)
{
	int i = find_row(rows, count, value->section, value->key);

	if (i >= 0) {
		const char *wrong = validate_value(rows[i], value->text);
		if (wrong)
			snprintf(why, size, "%s:%d: %s = %s: %s", value->file, value->line, value->key, value->text,
			    wrong);
		return wrong == NULL;
	}
	if (find_row(rows, count, value->section, NULL) >= 0) {
		report_unknown_key(rows, count, value, why, size);
		return false;
	}
	if (!conf_section_known(value->section)) {
		snprintf(why, size, "%s:%d: unknown section [%s]", value->file, value->line, value->section);
		return false;
	}
	return true;
}

bool
options_name_is_certain(void)
{
	return last.name && last.name_certain;
}

bool
options_given(const char *name)
{
	for (int i = 0; i < ROWS_MAX; i++)
		if (last.origins[i].option && strcmp(last.origins[i].option, name) == 0)
			return true;
	return false;
}

const char *const *
options_directories(void)
{
	return (const char *const *)last.location.directories;
}

/* Reads the files that count and checks all that is in them. */
static bool
read_files(const struct option_row *const *rows, int count, struct conf *conf, char *why, size_t size)
{
	bool good = conf_read_all(conf, &last.location, why, size);

	for (int i = 0; good && i < conf->count; i++)
		good = check_value(rows, count, &conf->values[i], why, size);
	return good;
}

/* Returns the hint for an option of another tool, or NULL. */
static const char *
find_hint(const struct options *options, const char *name)
{
	const struct option_hint *const lists[] = { options->hints, options->more_hints };

	for (int i = 0; i < 2; i++)
		for (const struct option_hint *hint = lists[i]; hint && hint->names; hint++)
			if (has_word(hint->names, name))
				return hint->text;
	return NULL;
}

/* Appends a hint to an error about the argument of a short option, if other tools use that letter differently. */
static void
add_letter_hint(const struct options *options, int letter, char why[WHY_SIZE])
{
	const char *hint = letter < LONG_BASE ? find_hint(options, (char[]){ (char)letter, '\0' }) : NULL;
	const size_t len = strlen(why);

	if (hint)
		snprintf(why + len, WHY_SIZE - len, "; if you meant -%c of another tool: %s", letter, hint);
}

static int
report_file_error(const struct options *options, const char *raw)
{
	char text[2 * WHY_SIZE];

	terminal_safe(raw, strlen(raw), text, sizeof text);
	fprintf(stderr, "%s: %s\n", options->program, text);
	if (options->wrong_file)
		options->wrong_file(text);
	return OPTIONS_WRONG_FILE;
}

static void
set_origin(int i, enum value_origin from, const char *text, char *where)
{
	free(last.origins[i].text);
	free(last.origins[i].where);
	last.origins[i] = (struct origin){ .from = from, .text = xstrdup(text), .where = where };
}

static void
forget_last(void)
{
	for (int i = 0; i < ROWS_MAX; i++)
		set_origin(i, FROM_NOWHERE, NULL, NULL);
	conf_free(&last.conf);
	conf_free(&last.again);
	last.reloaded = false;
	last.file = NULL;
	conf_location_free(&last.location);
}

static bool
is_alternative(const struct option_row *row)
{
	const char *text = row->env_instead ? getenv(row->env_instead) : NULL;

	return text && *text;
}

static int
apply_defaults(const struct options *options, const struct option_row *const *rows, int count)
{
	for (int i = 0; i < count; i++) {
		const struct conf_value *value =
		    rows[i]->section ? conf_find(&last.conf, rows[i]->section, rows[i]->name) : NULL;
		const char *text = rows[i]->env ? getenv(rows[i]->env) : NULL;
		const char *why = NULL;

		if (text && *text) {
			why = parse_value(rows[i], text);
			if (why)
				return options_error(options, "environment variable %s: '%s': %s", rows[i]->env, text,
				    why);
			set_origin(i, FROM_ENVIRONMENT, text, xstrdup(rows[i]->env));
		} else if (value && is_alternative(rows[i])) {
			set_origin(i, FROM_ENVIRONMENT, NULL, xstrdup(rows[i]->env_instead));
		} else if (value) {
			parse_value(rows[i], value->text); /* read_files() has tried it */
			set_origin(i, FROM_FILE, value->text, xasprintf("%s:%d", value->file, value->line));
		} else if (rows[i]->preset) {
			why = parse_value(rows[i], rows[i]->preset);
			if (why)
				return options_error(options, "default of --%s: %s", rows[i]->name, why);
			set_origin(i, FROM_PRESET, rows[i]->preset, NULL);
		}
	}
	return 0;
}

bool
options_reload(const struct options *options)
{
	const struct option_row *rows[ROWS_MAX];
	struct conf conf = { 0 };
	char why[WHY_SIZE] = "";
	int count = collect_rows(options, rows);
	bool good = read_files(rows, count, &conf, why, sizeof why);

	if (!good)
		log_error("%s; the configuration stays as it was", why);
	for (int i = 0; good && i < count; i++) {
		struct origin *origin = &last.origins[i];
		const struct conf_value *value =
		    rows[i]->section ? conf_find(&conf, rows[i]->section, rows[i]->name) : NULL;
		const char *text = value ? value->text : rows[i]->preset;

		if (!rows[i]->section || origin->from > FROM_FILE || (!text && !origin->text) ||
		    (text && origin->text && strcmp(text, origin->text) == 0))
			continue;
		if (!rows[i]->live || (!text && rows[i]->kind != OPTION_TEXT && rows[i]->kind != OPTION_FLAG)) {
			if (!options->silent)
				log_warning("configuration: %s = %s needs a restart; until then it is %s",
				    rows[i]->name, text ? text : "(nothing)",
				    origin->text ? origin->text : "as built in");
			continue;
		}
		if (!options->silent)
			log_info("configuration: %s = %s from now on", rows[i]->name, text ? text : "(nothing)");
		set_origin(i,
		    value      ? FROM_FILE
			: text ? FROM_PRESET
			       : FROM_NOWHERE,
		    text, value ? xasprintf("%s:%d", value->file, value->line) : NULL);
		if (text)
			parse_value(rows[i], origin->text);
		else if (rows[i]->kind == OPTION_FLAG)
			*(bool *)rows[i]->into = false;
		else
			*(const char **)rows[i]->into = NULL;
	}
	if (good) {
		conf_free(&last.again);
		last.again = conf;
		last.reloaded = true;
	} else {
		conf_free(&conf);
	}
	return good;
}

const char *
options_file(void)
{
	return last.file ? last.file : CONF_SYSTEM_FILE;
}

void
options_each_named(const char *kind, const char *key, void (*see)(void *context, const char *name, const char *text),
    void *context)
{
	const struct conf *conf = last.reloaded ? &last.again : &last.conf;

	for (int i = 0; i < conf->count; i++) {
		const char *name = conf_name(conf->values[i].section, kind);

		if (name && strcmp(conf->values[i].key, key) == 0)
			see(context, name, conf->values[i].text);
	}
}

void
options_each(const struct options *options, option_value_fn *see, void *context)
{
	const struct option_row *rows[ROWS_MAX];
	int count = collect_rows(options, rows);

	for (int i = 0; i < count; i++) {
		const struct origin *origin = &last.origins[i];
		const char *text = origin->text ? origin->text : origin->from == FROM_OPTION ? "yes" : NULL;

		if (rows[i]->section)
			see(context, rows[i], text,
			    !text                             ? origin->where
				: origin->from == FROM_PRESET ? "default"
				: origin->from == FROM_OPTION ? "option"
							      : origin->where);
	}
}

struct effective_value {
	FILE *out;
	const char *section;
};

static void
print_value(void *context, const struct option_row *row, const char *text, const char *from)
{
	struct effective_value *effective = context;
	FILE *out = effective->out;

	if (strcmp(effective->section, row->section) != 0) {
		fprintf(out, "%s[%s]\n", *effective->section ? "\n" : "", row->section);
		effective->section = row->section;
	}
	if (!text) {
		fprintf(out, from ? "; %s is not used: %s goes before\n" : "; %s is not set\n", row->name, from);
		return;
	}
	fprintf(out, "%s = ", row->name);
	terminal_write(out, text, strlen(text), false);
	fprintf(out, " ; %s\n", from);
}

void
options_print_effective(const struct options *options, FILE *out)
{
	const struct option_row *rows[ROWS_MAX];
	int count = collect_rows(options, rows);

	options_each(options, print_value, &(struct effective_value){ .out = out, .section = "" });
	for (int i = 0; i < last.conf.count; i++) {
		const struct conf_value *value = &last.conf.values[i];
		int at = find_row(rows, count, value->section, value->key);

		if (at < 0 || strcmp(rows[at]->section, value->section) == 0)
			continue;
		fprintf(out, "\n[");
		terminal_write(out, value->section, strlen(value->section), false);
		fprintf(out, "]\n%s = ", value->key);
		terminal_write(out, value->text, strlen(value->text), false);
		fprintf(out, " ; %s:%d\n", value->file, value->line);
	}
}

char **
options_arguments(const struct options *options, int argc, char **argv, int *count)
{
	const struct option_row *rows[ROWS_MAX];
	int row_count = collect_rows(options, rows), used = 0;
	char **list = xcalloc(((size_t)argc + ROWS_MAX + 1), sizeof *list);

	if (argc > 0)
		list[used++] = xstrdup(argv[0]);
	for (int i = 0; i < row_count; i++) {
		const struct origin *origin = &last.origins[i];
		/* Options add to the list of a file. */
		const struct conf_value *value = rows[i]->kind == OPTION_LIST && rows[i]->section
		    ? conf_find(&last.conf, rows[i]->section, rows[i]->name)
		    : NULL;

		if (value || (origin->from == FROM_FILE && rows[i]->argument))
			list[used++] = xasprintf("--%s=%s", rows[i]->name, value ? value->text : origin->text);
		else if (origin->from == FROM_FILE && rows[i]->kind == OPTION_FLAG && *(const bool *)rows[i]->into)
			list[used++] = xasprintf("--%s", rows[i]->name);
	}
	for (int i = 1; i < argc; i++)
		list[used++] = xstrdup(argv[i]);
	*count = used;
	return list;
}

void
options_free_arguments(char **list)
{
	for (char **item = list; item && *item; item++)
		free(*item);
	free(list);
}

/* ---- command lines ---- */

/* What other tools call so, and we do not. It is no abbreviation of ours either: "--on x" is not --on-lost. */
static bool
reject_foreign_option(const struct options *options, const char *dashes, const char *name, size_t len)
{
	char wanted[64];

	snprintf(wanted, sizeof wanted, "%.*s", (int)len, name);
	const char *hint = (len == 1) == !dashes[1] ? find_hint(options, wanted) : NULL; /* letters are no long names */
	return hint && options_error(options, "there is no option '%s%s': %s", dashes, wanted, hint);
}

/*
 * Of a long option that there is not, or a letter: what the hints say, else the names that it begins, else the nearest
 * one.
 */
static int
reject_unknown_option(const struct options *options, const struct option_row *const *rows, int count,
    const char *dashes, const char *name, size_t len)
{
	char wanted[64], several[256] = "";
	struct nearest nearest = { .wanted = wanted };
	int begun = 0;

	if (reject_foreign_option(options, dashes, name, len))
		return OPTIONS_WRONG;
	snprintf(wanted, sizeof wanted, "%.*s", (int)len, name);
	for (int i = 0; i < count; i++) {
		nearest_consider(&nearest, rows[i]->name);
		if (strncmp(rows[i]->name, name, len) != 0)
			continue;
		size_t used = strlen(several);
		snprintf(several + used, sizeof several - used, "%s--%s", begun++ ? " or " : "", rows[i]->name);
	}
	if (begun > 1)
		return options_error(options, "option '%s%s' may be %s: write more of it", dashes, wanted, several);
	if (nearest.name[0])
		return options_error(options, "unknown option '%s%s' (is '--%s' meant?)", dashes, wanted, nearest.name);
	return options_error(options, "unknown option '%s%.*s'", dashes, (int)len, name);
}

/* "-name x" is "-n ame" followed by a command x, and nobody means that. */
static bool
reject_single_dash(const struct options *options, const struct option_row *const *rows, int count, const char *word)
{
	const char *hint = word[0] == '-' ? find_hint(options, word) : NULL;

	if (hint)
		return options_error(options, "there is no option '%s': %s", word, hint) != 0;
	for (int i = 0; i < count; i++)
		if (word[0] == '-' && strcmp(rows[i]->name, word + 1) == 0)
			return options_error(options, "unknown option '%s' (is '-%s' meant?)", word, word) != 0;
	return false;
}

static const struct option_row *
row_of(const struct option_row *const *rows, int count, int letter)
{
	for (int i = 0; i < count; i++)
		if (letter == LONG_BASE + i || rows[i]->letter == letter)
			return rows[i];
	return NULL;
}

/* What getopt_long() could not read: an option of the first word, or the letter optopt in it. */
static int
report_getopt_error(const struct options *options, const struct option_row *const *rows, int count, int result,
    char *const *words)
{
	const struct option_row *row = row_of(rows, count, optopt);
	bool is_long = optopt == 0 || optopt >= LONG_BASE;
	char letter[2] = { (char)optopt, '\0' };

	if (optopt >= LONG_BASE && reject_foreign_option(options, "--", words[0] + 2, strcspn(words[0] + 2, "=")))
		return OPTIONS_WRONG;
	if (result == ':')
		return options_error(options,
		    is_long ? "option '--%s' needs an argument: --%s=%s" : "option '-%s' needs an argument: -%s %s",
		    is_long ? row->name : letter, is_long ? row->name : letter, row->argument);
	if (optopt >= LONG_BASE)
		return options_error(options, "option '--%s' takes no argument", row->name);
	if (is_long)
		return reject_unknown_option(options, rows, count, "--", words[0] + 2, strcspn(words[0] + 2, "="));
	/* In the middle of a word getopt_long() still points to it. */
	for (int i = 0; i < 2 && words[i]; i++)
		if (reject_single_dash(options, rows, count, words[i]))
			return OPTIONS_WRONG;
	return reject_unknown_option(options, rows, count, "-", letter, 1);
}

/* Of an option whose argument may be missing, and was not attached: the next word is it when it can be nothing else. */
static char *
missing_argument(const struct option_row *row, int argc, char **argv)
{
	char *next = optind < argc ? argv[optind] : NULL;
	int64_t ms;

	/* "5", "1h30m"; not what only begins like a time. */
	if (!next || row->kind != OPTION_TIME || duration_parse(next, &ms))
		return (char *)row->bare;
	optind++;
	return next;
}

/* The next option: index of its row, -1 at the end, -2 when it cannot be read; then *result is getopt's. */
static int
next_option(const struct options *options, const struct option_row *const *rows, int count, int argc, char **argv,
    const char *shorts, const struct option *longs, int *result)
{
	int chosen;

	*result = getopt_long(argc, argv, shorts, longs, NULL);
	if (*result == -1 && options->named && !last.name && optind < argc && strcmp(argv[optind - 1], "--") != 0) {
		last.name_certain = optind == 1;
		last.name = argv[optind++];
		*result = getopt_long(argc, argv, shorts, longs, NULL);
	}
	if (*result == -1)
		return -1;
	if (*result == '?' || *result == ':')
		return -2;
	for (chosen = 0; chosen < count; chosen++)
		if (*result == LONG_BASE + chosen || (*result < LONG_BASE && rows[chosen]->letter == *result))
			break;
	if (rows[chosen]->bare && !optarg)
		optarg = missing_argument(rows[chosen], argc, argv);
	return chosen;
}

static void
restart_getopt(void)
{
	optind = 0; /* glibc: begin anew */
	opterr = 0;
	last.name = NULL;
}

/* Finds out which files count, and reads them. Help and version do not depend on them. 0, or a negative result. */
static int
load_files(const struct options *options, const struct option_row *const *rows, int count, int argc, char **argv,
    const char *shorts, const struct option *longs)
{
	char why[WHY_SIZE] = "";
	int i, result, config = -1, spelling = LONG_BASE;

	for (i = 0; i < count; i++)
		if (rows[i]->kind == OPTION_CONFIG)
			config = i;
	if (config < 0)
		return 0;
	last.file = rows[config]->env ? getenv(rows[config]->env) : NULL;
	restart_getopt();
	while ((i = next_option(options, rows, count, argc, argv, shorts, longs, &result)) >= 0) {
		if (i == config) {
			last.file = optarg;
			spelling = result;
		} else if (rows[i]->kind == OPTION_HELP || rows[i]->kind == OPTION_VERSION) {
			return 0;
		}
	}
	if (i == -2)
		return 0; /* to be told of in its turn */
	if (last.file && !*last.file)
		last.file = NULL;
	conf_locate(&last.location, last.file, options->service);
	if (options->without_files || read_files(rows, count, &last.conf, why, sizeof why))
		return 0;
	if (last.file && access(last.file, F_OK) != 0)
		add_letter_hint(options, spelling, why);
	return report_file_error(options, why);
}

static int
report_bad_argument(const struct options *options, const struct option_row *row, int letter, const char *why)
{
	char text[WHY_SIZE];

	snprintf(text, sizeof text, "%s", why);
	/* A number that is out of range was meant for this option. */
	if (optarg && optarg[strspn(optarg, "-0123456789")])
		add_letter_hint(options, letter, text);
	return options_error(options, "option '--%s': '%s': %s", row->name, optarg, text);
}

/* "limit=10" in place of "--limit=10", where no words of a command may stand. */
static bool
check_operands(const struct options *options, const struct option_row *const *rows, int count, char *const *operands)
{
	for (; options->anywhere && *operands; operands++)
		for (int i = 0; i < count; i++) {
			const size_t len = strlen(rows[i]->name);

			if (rows[i]->argument && strncmp(*operands, rows[i]->name, len) == 0 && (*operands)[len] == '=')
				return options_error(options, "'%s' is no option (is '--%s' meant?)", *operands,
					   *operands) != 0;
		}
	return false;
}

int
options_parse(const struct options *options, int argc, char **argv)
{
	const struct option_row *rows[ROWS_MAX];
	struct option longs[ROWS_MAX + 1];
	char shorts[4 * ROWS_MAX + 3];
	int count = collect_rows(options, rows), chosen, result;
	size_t used = 0;

	memset(longs, 0, sizeof longs);
	if (!options->anywhere)
		shorts[used++] = '+';
	shorts[used++] = ':';
	for (int i = 0; i < count; i++) {
		longs[i].name = rows[i]->name;
		longs[i].has_arg = rows[i]->bare ? optional_argument
		    : rows[i]->argument          ? required_argument
						 : no_argument;
		longs[i].val = LONG_BASE + i;
		if (rows[i]->letter) {
			shorts[used++] = rows[i]->letter;
			if (rows[i]->argument)
				shorts[used++] = ':';
			if (rows[i]->bare)
				shorts[used++] = ':';
		}
	}
	shorts[used] = '\0';
	forget_last();
	int code = load_files(options, rows, count, argc, argv, shorts, longs);
	if (code < 0)
		return code;
	if (apply_defaults(options, rows, count) < 0)
		return OPTIONS_WRONG;

	restart_getopt();
	for (;;) {
		chosen = next_option(options, rows, count, argc, argv, shorts, longs, &result);
		if (chosen == -1 && last.name) {
			last.name_certain |= strcmp(argv[optind - 1], "--") == 0;
			argv[--optind] = last.name;
		} else if (chosen == -1 && options->named && optind < argc) {
			return options_error(options,
			    "the name is missing; it must come before '--', as in %s NAME ... -- %s", options->call,
			    argv[optind]);
		}
		if (chosen == -1)
			return check_operands(options, rows, count, argv + optind) ? OPTIONS_WRONG : optind;
		if (chosen == -2)
			return report_getopt_error(options, rows, count, result, argv + optind - 1);
		const struct option_row *row = rows[chosen];
		const char *word = argv[optarg && optarg == argv[optind - 1] ? optind - 2 : optind - 1];
		const size_t len = result >= LONG_BASE ? strcspn(word + 2, "=") : 0;
		if (len && len < strlen(row->name) && reject_foreign_option(options, "--", word + 2, len))
			return OPTIONS_WRONG;
		if (result < LONG_BASE && optarg && optarg == argv[optind - 1] + 2 &&
		    reject_single_dash(options, rows, count, argv[optind - 1]))
			return OPTIONS_WRONG;
		switch (row->kind) {
		case OPTION_HELP:
			options_help(options, stdout);
			return OPTIONS_DONE;
		case OPTION_VERSION:
			printf("%s (zkq) %s\nLicence: Apache-2.0\n", options->program, options->version);
			return OPTIONS_DONE;
		default:
			break;
		}
		if (row->once && last.origins[chosen].from == FROM_OPTION)
			return options_error(options, "option '--%s' is there twice, and takes one value: --%s=%s",
			    row->name, row->name, row->argument);
		const char *why = parse_value(row, optarg);
		if (why)
			return report_bad_argument(options, row, result, why);
		const char *before = row->kind == OPTION_LIST && row->section ? last.origins[chosen].text : NULL;
		char *text = before ? xasprintf("%s,%s", before, optarg) : NULL;
		set_origin(chosen, FROM_OPTION, text ? text : optarg, NULL);
		last.origins[chosen].option = row->name;
		free(text);
	}
}

/* "  -n, --name=TEXT          help", the help's later lines below its first. */
static void
print_row(const struct option_row *row, FILE *out)
{
	char left[64], letter[8] = "    ";

	if (row->letter)
		snprintf(letter, sizeof letter, "-%c, ", row->letter);
	snprintf(left, sizeof left, row->bare ? "  %s--%s[%s%s]" : "  %s--%s%s%s", letter, row->name,
	    row->argument ? "=" : "", row->argument ? row->argument : "");
	fprintf(out, "%-*s", HELP_COLUMN - 2, left);
	if (strlen(left) > HELP_COLUMN - 2)
		fprintf(out, "\n%*s", HELP_COLUMN, "");
	else
		fputs("  ", out);
	for (const char *p = row->help; *p; p++) {
		putc(*p, out);
		if (*p == '\n')
			fprintf(out, "%*s", HELP_COLUMN, "");
	}
	if (row->env && row->preset)
		fprintf(out, " (%s, else %s)", row->env, row->preset);
	else if (row->env)
		fprintf(out, " (%s)", row->env);
	else if (row->preset)
		fprintf(out, " (%s)", row->preset);
	putc('\n', out);
}

void
options_help(const struct options *options, FILE *out)
{
	const char *separator = "Usage: ";

	for (const char *line = options->usage; *line;) {
		size_t len = strcspn(line, "\n");

		fprintf(out, "%s%.*s\n", separator, (int)len, line);
		separator = "       ";
		line += len;
		if (*line)
			line++;
	}
	fprintf(out, "%s\n", options->about);
	for (int t = 0; t < OPTION_TABLES_MAX && options->tables[t]; t++) {
		if (!options->tables[t]->name)
			continue;
		fprintf(out, "\n%s\n", options->titles[t] ? options->titles[t] : "Options:");
		for (const struct option_row *row = options->tables[t]; row->name; row++)
			if (!is_hidden(options, t, row->name) &&
			    (!options->refused || strcmp(row->name, options->refused) != 0))
				print_row(row, out);
	}
	if (options->notes)
		fprintf(out, "\n%s\n", options->notes);
	fprintf(out, "\nManual: %s\n", options->manual);
}
