/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.c: the parser for command lines and configuration files, on top of getopt_long().
 */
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
#include "base/help.h"
#include "base/log.h"
#include "base/size.h"
#include "base/terminal.h"
#include "base/words.h"
#include "base/wrap.h"
#include "core/util/alloc.h"
#include "core/util/keywords.h"

#define ROWS_MAX 128   /* options of one program; collect_rows() asserts this */
#define LONG_BASE 1000 /* getopt_long() returns LONG_BASE + i for the long form of row i */
#define WHY_SIZE 512

enum value_source {
	FROM_NOWHERE,
	FROM_PRESET,
	FROM_FILE,
	FROM_ENVIRONMENT,
	FROM_OPTION
};

/* Has room for the variable of any row. */
union option_value {
	bool flag;
	const char *text;
	struct option_list list;
	int number;
	int64_t ms;
	uint64_t bytes;
	enum color_when color;
	enum log_level level;
	enum log_format format;
};

/* The state of the last options_parse(), with the value and source of each row. */
static struct {
	struct conf conf;  /* owns the strings from files that the variables point to */
	struct conf again; /* the files as options_reload() last read them */
	bool reloaded;
	const char *file; /* the argument of --config, or NULL */
	char *name;       /* the name operand of options.named, once it has been skipped; else NULL */
	bool name_certain;
	struct conf_location location;
	struct source {
		enum value_source from;
		char *text;         /* the effective value; NULL if unset, or for a flag */
		char *where;        /* "file:line" or the environment variable; NULL for defaults and options */
		const char *option; /* the long name, if the source is FROM_OPTION */
	} sources[ROWS_MAX];
	struct option_use *uses;
	int use_count;
} last;

void
option_list_add(struct option_list *list, const char *item)
{
	if ((list->count & (list->count - 1)) == 0) /* The capacity is the next power of 2, so the array is full. */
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

/* Fills rows from all tables, omitting repeated names, and returns their number. */
static int
collect_rows(const struct options *options, const struct option_row *rows[ROWS_MAX])
{
	int count = 0;

	for (int t = 0; t < OPTION_TABLES_MAX && options->tables[t]; t++)
		for (const struct option_row *row = options->tables[t]; row->name; row++) {
			if (options_find(options, row->name) != row)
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
	const char *error = duration_parse(text, &ms);

	if (error)
		return error;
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
	const char *error = size_parse(text, &bytes);

	if (error)
		return error;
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
	static const char *const words[] = { COLOR_KEYWORDS(KEYWORD_AT) };

	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (strcmp(words[i], text) == 0) {
			*into = (enum color_when)i;
			return NULL;
		}
	return "must be auto, always or never";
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

/*
 * Stores the value in the row's variable. Returns NULL, or why text is invalid. text is NULL for a flag on the command
 * line.
 */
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
	case OPTION_HELP_ALL:
	case OPTION_VERSION:
		break;
	}
	return NULL;
}

const char *
options_validate(const struct option_row *row, const char *text)
{
	union option_value scratch;
	struct option_row copy = *row;

	if (row->kind == OPTION_LIST)
		return row->check ? row->check(text) : NULL;
	copy.into = &scratch;
	return parse_value(&copy, text);
}

enum option_repeat
options_check_repeat(const struct option_row *row, const char *earlier, const char *argument)
{
	if (!earlier || !argument || row->kind == OPTION_LIST || row->last_wins)
		return REPEAT_APPLIES;
	return strcmp(earlier, argument) == 0 ? REPEAT_IS_EQUAL : REPEAT_CONFLICTS;
}

int64_t
options_convert(const struct option_row *row, const char *text)
{
	union option_value value = { .ms = 0 };
	struct option_row copy = *row;

	copy.into = &value;
	parse_value(&copy, text);
	if (row->kind == OPTION_FLAG)
		return value.flag;
	return row->kind == OPTION_NUMBER ? value.number : value.ms;
}

int
options_error(const struct options *options, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = terminal_message(format, list);
	va_end(list);
	char *advice = xasprintf("%s; try '%s --help'", text, options->call);

	wrap_message(options->program, advice);
	free(advice);
	if (options->on_usage_error)
		options->on_usage_error(text);
	free(text);
	return OPTIONS_USAGE_ERROR;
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

/* Writes the error message for an unknown key to why, and suggests the most similar known key. */
static void
report_unknown_key(const struct option_row *const *rows, int count, const struct conf_value *value, char *why,
    size_t size)
{
	/* Suggest a key only if fewer than half of the letters differ. */
	int nearest = -1, best = (int)strlen(value->key);

	for (int i = 0; i < count; i++) {
		if (!rows[i]->section)
			continue;
		/* At equal distance, prefer a key of the same section. */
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
		snprintf(why + len, size - (size_t)len, "; did you mean '%s'?", rows[nearest]->name);
	else
		snprintf(why + len, size - (size_t)len, "; did you mean '%s' in [%s]?", rows[nearest]->name,
		    rows[nearest]->section);
}

/* Validates one line of a file. Sections that belong to other zkq programs are left for those to check. */
static bool
check_value(const struct option_row *const *rows, int count, const struct conf_value *value, char *why, size_t size)
{
	int i = find_row(rows, count, value->section, value->key);

	if (i >= 0) {
		const char *error = options_validate(rows[i], value->text);
		if (error)
			snprintf(why, size, "%s:%d: %s = %s: %s", value->file, value->line, value->key, value->text,
			    error);
		return error == NULL;
	}
	/* All commands read [client], but only those that submit tasks have a row for the default queue. */
	if (strcmp(value->section, "client") == 0 && strcmp(value->key, "queue") == 0)
		return true;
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
	return last.name_certain;
}

const struct option_use *
options_uses(int *count)
{
	*count = last.use_count;
	return last.uses;
}

bool
options_given(const char *name)
{
	for (int i = 0; i < ROWS_MAX; i++)
		if (last.sources[i].option && strcmp(last.sources[i].option, name) == 0)
			return true;
	return false;
}

const char *const *
options_directories(void)
{
	return (const char *const *)last.location.directories;
}

/* Reads the configuration files and validates all their values. On failure, writes a message to why. */
static bool
read_files(const struct option_row *const *rows, int count, struct conf *conf, char *why, size_t size)
{
	bool good = conf_read_all(conf, &last.location, why, size);

	for (int i = 0; good && i < conf->count; i++)
		good = check_value(rows, count, &conf->values[i], why, size);
	return good;
}

const char *
options_find_hint(const struct options *options, const char *name)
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
	const char *hint = letter < LONG_BASE ? options_find_hint(options, (char[]){ (char)letter, '\0' }) : NULL;
	const size_t len = strlen(why);

	if (hint)
		snprintf(why + len, WHY_SIZE - len, "; if you meant -%c of another tool: %s", letter, hint);
}

static int
report_file_error(const struct options *options, const char *raw)
{
	char text[2 * WHY_SIZE];

	terminal_safe(raw, strlen(raw), text, sizeof text);
	wrap_message(options->program, text);
	if (options->on_config_error)
		options->on_config_error(text);
	return OPTIONS_CONFIG_ERROR;
}

static void
set_source(int i, enum value_source from, const char *text, char *where)
{
	free(last.sources[i].text);
	free(last.sources[i].where);
	last.sources[i] = (struct source){ .from = from, .text = xstrdup(text), .where = where };
}

static void
forget_last(void)
{
	for (int i = 0; i < ROWS_MAX; i++)
		set_source(i, FROM_NOWHERE, NULL, NULL);
	conf_free(&last.conf);
	conf_free(&last.again);
	last.reloaded = last.name_certain = false;
	last.use_count = 0;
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
			set_source(i, FROM_ENVIRONMENT, text, xstrdup(rows[i]->env));
		} else if (value && is_alternative(rows[i])) {
			set_source(i, FROM_ENVIRONMENT, NULL, xstrdup(rows[i]->env_instead));
		} else if (value) {
			parse_value(rows[i], value->text); /* Cannot fail: read_files() has validated the value. */
			set_source(i, FROM_FILE, value->text, xasprintf("%s:%d", value->file, value->line));
		} else if (rows[i]->preset && rows[i]->into) {
			why = parse_value(rows[i], rows[i]->preset);
			if (why)
				return options_error(options, "default of --%s: %s", rows[i]->name, why);
			set_source(i, FROM_PRESET, rows[i]->preset, NULL);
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
		log_error("%s; keeping the previous configuration", why);
	for (int i = 0; good && i < count; i++) {
		struct source *source = &last.sources[i];
		const struct conf_value *value =
		    rows[i]->section ? conf_find(&conf, rows[i]->section, rows[i]->name) : NULL;
		const char *text = value ? value->text : rows[i]->preset;

		if (!rows[i]->section || source->from > FROM_FILE || (!text && !source->text) ||
		    (text && source->text && strcmp(text, source->text) == 0))
			continue;
		if (!rows[i]->live || (!text && rows[i]->kind != OPTION_TEXT && rows[i]->kind != OPTION_FLAG)) {
			if (!options->silent)
				log_warning("configuration: %s = %s needs a restart; until then it is %s",
				    rows[i]->name, text ? text : "(unset)",
				    source->text ? source->text : "the default");
			continue;
		}
		if (!options->silent)
			log_info("configuration changed: %s = %s", rows[i]->name, text ? text : "(unset)");
		if (value)
			set_source(i, FROM_FILE, text, xasprintf("%s:%d", value->file, value->line));
		else
			set_source(i, text ? FROM_PRESET : FROM_NOWHERE, text, NULL);
		if (text)
			parse_value(rows[i], source->text);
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
options_each_named(const char *kind, const char *key, void (*visit)(void *context, const char *name, const char *text),
    void *context)
{
	const struct conf *conf = last.reloaded ? &last.again : &last.conf;

	for (int i = 0; i < conf->count; i++) {
		const char *name = conf_name(conf->values[i].section, kind);

		if (name && strcmp(conf->values[i].key, key) == 0)
			visit(context, name, conf->values[i].text);
	}
}

void
options_each_section(const char *kind, void (*visit)(const char *name))
{
	const struct conf *conf = last.reloaded ? &last.again : &last.conf;

	for (int i = 0; i < conf->section_count; i++) {
		const char *name = conf_name(conf->sections[i], kind);

		if (name)
			visit(name);
	}
}

static void
visit_setting(const struct option_row *row, const struct source *source, option_value_fn *visit, void *context)
{
	char *text =
	    source->text ? xstrndup(source->text, strcspn(source->text, row->secret ? row->secret : "")) : NULL;

	if (source->from == FROM_OPTION)
		visit(context, row, text ? text : "yes", "option");
	else
		visit(context, row, text, source->from == FROM_PRESET ? "default" : source->where);
	free(text);
}

void
options_each(const struct options *options, option_value_fn *visit, void *context)
{
	const struct option_row *rows[ROWS_MAX];
	const int count = collect_rows(options, rows);

	/* The rows of a section can be in several tables, so each section is visited at its last row. */
	for (int end = 0; end < count; end++) {
		const char *section = rows[end]->section;

		if (!section || find_row(rows + end + 1, count - end - 1, section, NULL) >= 0)
			continue;
		for (int i = 0; i <= end; i++)
			if (has_section(rows[i], section))
				visit_setting(rows[i], &last.sources[i], visit, context);
	}
}

struct effective_value {
	FILE *out;
	const char *section;
};

/* Prints a line of a configuration file, with its source as a comment. */
static void
print_setting(const char *key, const char *text, const char *from, FILE *out)
{
	const bool is_command = conf_is_command(key);

	if (is_command)
		fprintf(out, "; %s\n", from);
	fprintf(out, "%s = ", key);
	terminal_write(out, text, strlen(text), false);
	if (!is_command)
		fprintf(out, " ; %s", from);
	putc('\n', out);
}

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
		fprintf(out, from ? "; %s is overridden by %s\n" : "; %s is not set\n", row->name, from);
		return;
	}
	print_setting(row->name, text, from, out);
}

static void
print_named_section(const char *section, FILE *out)
{
	fprintf(out, "\n[");
	terminal_write(out, section, strlen(section), false);
	fprintf(out, "]\n");
	for (int i = 0; i < last.conf.count; i++) {
		const struct conf_value *value = &last.conf.values[i];

		if (value != conf_find(&last.conf, section, value->key))
			continue;
		char *from = xasprintf("%s:%d", value->file, value->line);

		print_setting(value->key, value->text, from, out);
		free(from);
	}
}

void
options_print_effective(const struct options *options, FILE *out)
{
	const struct option_row *rows[ROWS_MAX];
	int count = collect_rows(options, rows);

	options_each(options, print_value, &(struct effective_value){ .out = out, .section = "" });
	for (int i = 0; i < last.conf.section_count; i++) {
		const char *section = last.conf.sections[i];
		const int at = find_row(rows, count, section, NULL);

		if (at >= 0 && strcmp(rows[at]->section, section) != 0)
			print_named_section(section, out);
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
		const struct source *source = &last.sources[i];
		/*
		 * For a list, always pass the file's value, because options in argv add to it instead of replacing it.
		 */
		const struct conf_value *value = rows[i]->kind == OPTION_LIST && rows[i]->section
		    ? conf_find(&last.conf, rows[i]->section, rows[i]->name)
		    : NULL;

		if (value || (source->from == FROM_FILE && rows[i]->argument))
			list[used++] = xasprintf("--%s=%s", rows[i]->name, value ? value->text : source->text);
		else if (source->from == FROM_FILE && rows[i]->kind == OPTION_FLAG && *(const bool *)rows[i]->into)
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

/*
 * Prints the error for an unknown option, with a hint for users of other tools, the options that begin with the same
 * words, or the most similar option.
 */
static int
reject_unknown_option(const struct options *options, const struct option_row *const *rows, int count,
    const char *dashes, const char *name, size_t len)
{
	char wanted[64], longer[256] = "";
	struct nearest nearest = { .wanted = wanted };

	snprintf(wanted, sizeof wanted, "%.*s", (int)len, name);
	/* Single letters match only after one dash. */
	const char *hint = (len == 1) == !dashes[1] ? options_find_hint(options, wanted) : NULL;
	if (hint)
		return options_error(options, "there is no option '%s%s': %s", dashes, wanted, hint);
	for (int i = 0; i < count; i++) {
		const char *rest = strncmp(rows[i]->name, name, len) == 0 ? rows[i]->name + len : NULL;
		const size_t used = strlen(longer);

		/* A short part of a word is often another word: --mem does not mean --members. */
		if (rest && *rest == '-')
			snprintf(longer + used, sizeof longer - used, "%s'--%s'", used ? " or " : "", rows[i]->name);
		else if (!rest || 2 * strlen(rest) < len)
			nearest_consider(&nearest, rows[i]->name);
	}
	if (longer[0])
		return options_error(options, "unknown option '%s%s' (did you mean %s?)", dashes, wanted, longer);
	if (nearest.name[0])
		return options_error(options, "unknown option '%s%s' (did you mean '--%s'?)", dashes, wanted,
		    nearest.name);
	return options_error(options, "unknown option '%s%.*s'", dashes, (int)len, name);
}

/* Rejects a long option with one dash. getopt would read "-name x" as "-n ame" and the command x. */
static bool
reject_single_dash(const struct options *options, const struct option_row *const *rows, int count, const char *word)
{
	const char *hint = word[0] == '-' ? options_find_hint(options, word) : NULL;

	if (hint)
		return options_error(options, "there is no option '%s': %s", word, hint) != 0;
	for (int i = 0; i < count; i++)
		if (word[0] == '-' && strcmp(rows[i]->name, word + 1) == 0)
			return options_error(options, "unknown option '%s' (did you mean '-%s'?)", word, word) != 0;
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

/* Returns whether word, which getopt_long() has taken for the long option of row, has only a part of its name. */
static bool
is_abbreviated(const char *word, const struct option_row *row)
{
	return strcspn(word + 2, "=") < strlen(row->name);
}

/* Prints the error after next_option() has failed on words[0], or on the letter optopt in it. */
static int
report_getopt_error(const struct options *options, const struct option_row *const *rows, int count, int result,
    char *const *words)
{
	const struct option_row *row = row_of(rows, count, optopt);
	bool is_long = optopt == 0 || optopt >= LONG_BASE;
	char letter[2] = { (char)optopt, '\0' };

	if (optopt == 0 || (is_long && is_abbreviated(words[0], row)))
		return reject_unknown_option(options, rows, count, "--", words[0] + 2, strcspn(words[0] + 2, "="));
	if (result == ':')
		return options_error(options,
		    is_long ? "option '--%s' needs an argument: --%s=%s" : "option '-%s' needs an argument: -%s %s",
		    is_long ? row->name : letter, is_long ? row->name : letter, row->argument);
	if (is_long)
		return options_error(options, "option '--%s' takes no argument", row->name);
	/* After an error in the middle of a word, optind has not advanced, so check both words. */
	for (int i = 0; i < 2 && words[i]; i++)
		if (reject_single_dash(options, rows, count, words[i]))
			return OPTIONS_USAGE_ERROR;
	return reject_unknown_option(options, rows, count, "-", letter, 1);
}

/*
 * Returns the value of an optional argument that was not attached: the next word if that is a duration, or else the
 * row's default.
 */
static char *
missing_argument(const struct option_row *row, int argc, char **argv)
{
	char *next = optind < argc ? argv[optind] : NULL;
	int64_t ms;

	if (!next || row->kind != OPTION_TIME || duration_parse(next, &ms))
		return (char *)row->bare;
	optind++;
	return next;
}

/*
 * Returns the row index of the next option, -1 at the end, or -2 after an error. *result is the result of
 * getopt_long().
 */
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
	/* getopt_long() always accepts abbreviations. Leave its state as it would be after an unknown option. */
	const int word = optarg == argv[optind - 1] ? optind - 2 : optind - 1;
	if (*result >= LONG_BASE && is_abbreviated(argv[word], rows[chosen])) {
		optind = word + 1;
		optopt = 0;
		return -2;
	}
	if (rows[chosen]->bare && !optarg)
		optarg = missing_argument(rows[chosen], argc, argv);
	return chosen;
}

static bool
prints_and_exits(const struct option_row *row)
{
	return row->kind == OPTION_HELP || row->kind == OPTION_HELP_ALL || row->kind == OPTION_VERSION;
}

static void
restart_getopt(void)
{
	optind = 0; /* 0 makes glibc reinitialize its state. */
	opterr = 0;
	last.name = NULL;
}

/*
 * Scans the command line for --config and reads the configuration files, unless help or the version is requested.
 * Returns 0 or OPTIONS_CONFIG_ERROR.
 */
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
		} else if (prints_and_exits(rows[i])) {
			return 0;
		}
	}
	if (i == -2)
		return 0; /* The main pass reports the usage error. */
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
	/*
	 * Give no hint about other tools if the argument is a number: it was meant for this option, and is out of
	 * range.
	 */
	if (optarg && optarg[strspn(optarg, "-0123456789")])
		add_letter_hint(options, letter, text);
	return options_error(options, "option '--%s': '%s': %s", row->name, optarg, text);
}

/* Reports an option that a script must not give. Its author may have meant the same spelling of another tool. */
static int
report_refusal(const struct options *options, const struct option_row *row, int letter, const char *why)
{
	const char short_name[] = { (char)letter, '\0' };
	const char *name = letter < LONG_BASE ? short_name : row->name;
	const char *hint = options_find_hint(options, name);
	char advice[WHY_SIZE] = "it must be on the command line";

	if (hint)
		snprintf(advice, sizeof advice,
		    "if you meant %s%s of another tool: %s; if not, move it to the command line",
		    letter < LONG_BASE ? "-" : "--", name, hint);
	return options_error(options, "option '--%s%s%s' cannot be used in a script (%s); %s", row->name,
	    optarg ? "=" : "", optarg ? optarg : "", why, advice);
}

/*
 * Prints an error and returns true if the short form of a text option got a number, and other tools use that letter for
 * a number. A user who types "-n 20" as for tail(1) does not mean --name=20.
 */
static bool
reject_misplaced_number(const struct options *options, const struct option_row *row)
{
	const char *hint = options_find_hint(options, (char[]){ row->letter, '\0' });

	if (!hint || row->kind != OPTION_TEXT || !*optarg || optarg[strspn(optarg, "+-0123456789")])
		return false;
	return options_error(options, "'-%c %s' would mean '--%s=%s'; %s", row->letter, optarg, row->name, optarg,
		   hint) != 0;
}

/* Prints an error and returns true if an operand such as "limit=10" looks like an option without dashes. */
static bool
check_operands(const struct options *options, const struct option_row *const *rows, int count, char *const *operands)
{
	for (; options->anywhere && *operands; operands++)
		for (int i = 0; i < count; i++) {
			const size_t len = strlen(rows[i]->name);

			if (rows[i]->argument && strncmp(*operands, rows[i]->name, len) == 0 && (*operands)[len] == '=')
				return options_error(options, "'%s' is not an option (did you mean '--%s'?)", *operands,
					   *operands) != 0;
		}
	return false;
}

static void
add_use(const struct option_row *row, const char *argument)
{
	last.uses = xreallocarray(last.uses, (size_t)last.use_count + 1, sizeof *last.uses);
	last.uses[last.use_count++] = (struct option_use){ row, argument };
}

static int
report_repeat(const struct options *options, const struct option_row *row)
{
	return options_error(options, "option '--%s' may be given only once: --%s=%s%s%s", row->name, row->name,
	    row->argument, row->env ? "; a default belongs in the variable " : "", row->env ? row->env : "");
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
		if (rows[i]->argument)
			longs[i].has_arg = rows[i]->bare ? optional_argument : required_argument;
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
	if (!options->screen) {
		forget_last();
		int code = load_files(options, rows, count, argc, argv, shorts, longs);
		if (code < 0 || (code = apply_defaults(options, rows, count)) < 0)
			return code;
	}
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
			return check_operands(options, rows, count, argv + optind) ? OPTIONS_USAGE_ERROR : optind;
		if (chosen == -2)
			return report_getopt_error(options, rows, count, result, argv + optind - 1);
		const struct option_row *row = rows[chosen];
		if (result < LONG_BASE && optarg && optarg == argv[optind - 1] + 2 &&
		    reject_single_dash(options, rows, count, argv[optind - 1]))
			return OPTIONS_USAGE_ERROR;
		if (result < LONG_BASE && reject_misplaced_number(options, row))
			return OPTIONS_USAGE_ERROR;
		const char *why = options_validate(row, optarg);
		if (why)
			return report_bad_argument(options, row, result, why);
		const char *refusal = options->screen ? options->screen(options->screen_context, row, optarg) : NULL;
		if (refusal)
			return report_refusal(options, row, result, refusal);
		if (options->screen)
			continue;
		switch (row->kind) {
		case OPTION_HELP:
			help_print(options, stdout);
			return OPTIONS_DONE;
		case OPTION_HELP_ALL:
			help_print_all(options, stdout);
			return OPTIONS_DONE;
		case OPTION_VERSION:
			printf("%s (zkq) %s\nLicence: Apache-2.0\n", options->program, options->version);
			return OPTIONS_DONE;
		default:
			break;
		}
		const char *earlier = last.sources[chosen].from == FROM_OPTION ? last.sources[chosen].text : NULL;
		const enum option_repeat repeat = options_check_repeat(row, earlier, optarg);
		if (repeat == REPEAT_CONFLICTS)
			return report_repeat(options, row);
		if (repeat == REPEAT_IS_EQUAL)
			continue;
		if (row->into)
			parse_value(row, optarg);
		else
			add_use(row, optarg);
		const char *before = row->kind == OPTION_LIST && row->section ? last.sources[chosen].text : NULL;
		char *text = before ? xasprintf("%s,%s", before, optarg) : NULL;
		set_source(chosen, FROM_OPTION, text ? text : optarg, NULL);
		last.sources[chosen].option = row->name;
		free(text);
	}
}
