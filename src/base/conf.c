/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conf.c: finds and parses configuration files, using inih.
 */
#include "config.h"

#include "base/conf.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <ini.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text_line.h"
#include "base/trusted_path.h"
#include "base/words.h"
#include "core/util/alloc.h"

#define BLANK " \t"
#define FILE_MAX (256 * 1024) /* about a hundred times the size of a complete configuration */
#define READ_SIZE 8192
#define VALUES_MAX 1000   /* ten times the number of settings; bounds the quadratic duplicate check */
#define SECTIONS_MAX 2000 /* likewise, for all files together */
#define KEY_MAX 49        /* inih truncates longer keys on continuation lines */
#define PREFIX_MIN 3      /* shortest prefix for which the full name is suggested */
#define DISTANCE_MAX 63
#define WORLD_WRITABLE "is world-writable; run: chmod o-w %s"

static const char *const sections[] = { "zookeeper", "log", "dispatcher", "worker", "store", "web", "client" };

struct conf_parser {
	struct conf *conf;
	const char *file;
	const char *text, *end;
	char *current; /* a copy of the line last passed to inih */
	int line;      /* number of that line */
	bool indented;
	int first; /* index of the first value of this file */
	bool failed;
	int fail_line; /* line of the error; 0 = the error concerns the whole file */
	char *why;
	size_t why_size;
};

static void __attribute__((format(printf, 3, 4)))
conf_fail(struct conf_parser *parser, int line, const char *format, ...)
{
	va_list list;
	int len = 0;

	if (parser->failed)
		return;
	parser->failed = true;
	parser->fail_line = line;
	if (line > 0)
		len = snprintf(parser->why, parser->why_size, "%s:%d: ", parser->file, line);
	else
		len = snprintf(parser->why, parser->why_size, "%s: ", parser->file);
	if (len < 0 || (size_t)len >= parser->why_size)
		return;
	va_start(list, format);
	vsnprintf(parser->why + len, parser->why_size - (size_t)len, format, list);
	va_end(list);
}

/* ---- values ---- */

static const struct conf_value *
find_from(const struct conf *conf, int first, const char *section, const char *key)
{
	for (int i = conf->count - 1; i >= first; i--)
		if (strcmp(conf->values[i].section, section) == 0 && strcmp(conf->values[i].key, key) == 0)
			return &conf->values[i];
	return NULL;
}

const struct conf_value *
conf_find(const struct conf *conf, const char *section, const char *key)
{
	return find_from(conf, 0, section, key);
}

const char *
conf_name(const char *section, const char *kind)
{
	const size_t len = strlen(kind);

	return strncmp(section, kind, len) == 0 && section[len] == ' ' && section[len + 1] ? section + len + 1 : NULL;
}

bool
conf_section_known(const char *section)
{
	if (conf_name(section, "queue"))
		return true;
	for (size_t i = 0; i < sizeof sections / sizeof *sections; i++)
		if (strcmp(sections[i], section) == 0)
			return true;
	return false;
}

void
conf_free(struct conf *conf)
{
	for (int i = 0; i < conf->count; i++) {
		free(conf->values[i].section);
		free(conf->values[i].key);
		free(conf->values[i].text);
		free(conf->values[i].file);
	}
	free(conf->values);
	for (int i = 0; i < conf->section_count; i++)
		free(conf->sections[i]);
	free(conf->sections);
	memset(conf, 0, sizeof *conf);
}

static void
add_value(struct conf_parser *parser, const char *section, const char *key, const char *text)
{
	struct conf *conf = parser->conf;

	conf->values = xreallocarray(conf->values, (size_t)conf->count + 1, sizeof *conf->values);
	conf->values[conf->count++] = (struct conf_value){
		.section = xstrdup(section),
		.key = xstrdup(key),
		.text = xstrdup(text),
		.file = xstrdup(parser->file),
		.line = parser->line,
	};
}

/* Returns the length of text without a trailing comment, which inih does not strip from continuation lines. */
static size_t
length_without_comment(const char *text)
{
	size_t len = 1;

	while (text[len] && !(text[len] == ';' && isspace((unsigned char)text[len - 1])))
		len++;
	while (len > 1 && isspace((unsigned char)text[len - 1]))
		len--;
	return len;
}

/*
 * Appends an indented continuation line to a list value. inih treats every indented line as a continuation, so require
 * a trailing comma in the previous line; otherwise the user has probably indented a setting by mistake.
 */
static void
continue_list(struct conf_parser *parser, struct conf_value *value, const char *text)
{
	size_t len = strlen(value->text), more = length_without_comment(text);

	if (value->text[len - 1] != ',') {
		conf_fail(parser, parser->line,
		    "line is indented, but the preceding value of '%s' does not end with a comma", value->key);
		return;
	}
	value->text = xreallocarray(value->text, len + more + 1, 1);
	memcpy(value->text + len, text, more);
	value->text[len + more] = '\0';
}

bool
conf_is_command(const char *key)
{
	return has_word("health-command image-command", key);
}

/* Returns the first ';' or '#' that follows a blank within the text of the line, or 0. */
static char
find_comment_sign(const char *line)
{
	for (const char *at = line + strspn(line, BLANK); *at; at++)
		if (strchr(BLANK, at[0]) && (at[1] == ';' || at[1] == '#'))
			return at[1];
	return 0;
}

/* inih would keep a comment with '#' in the value, and would cut a shell command at ';'. */
static void
check_comment(struct conf_parser *parser, const char *key)
{
	const char sign = find_comment_sign(parser->current);

	if (sign == '#')
		conf_fail(parser, parser->line, "the value of '%s' contains ' #'; move a comment to its own line", key);
	else if (sign == ';' && conf_is_command(key))
		conf_fail(parser, parser->line,
		    "the command '%s' contains ' ;'; move a comment to its own line, "
		    "or remove the space before the ';'",
		    key);
}

static int
on_value(void *context, const char *section, const char *key, const char *text)
{
	struct conf_parser *parser = context;
	struct conf *conf = parser->conf;

	check_comment(parser, key);
	if (parser->failed)
		return 1;
	struct conf_value *last = conf->count > parser->first ? &conf->values[conf->count - 1] : NULL;
	const struct conf_value *other = find_from(conf, parser->first, section, key);
	if (*key == '\0')
		conf_fail(parser, parser->line, "missing setting name before '='");
	else if (strlen(key) > KEY_MAX)
		conf_fail(parser, parser->line, "setting name '%.*s...' is too long", KEY_MAX, key);
	else if (*section == '\0')
		conf_fail(parser, parser->line, "'%s' comes before the first [section]", key);
	else if (*text == '\0')
		conf_fail(parser, parser->line, "'%s' has no value", key);
	else if (parser->indented && last && other == last)
		continue_list(parser, last, text);
	else if (other)
		conf_fail(parser, parser->line, "'%s' is already set in line %d", key, other->line);
	else if (conf->count - parser->first == VALUES_MAX)
		conf_fail(parser, parser->line, "more than %d settings", VALUES_MAX);
	else
		add_value(parser, section, key, text);
	return 1;
}

/* ---- lines ---- */

static int
on_section(void *context, const char *section, const char *key, const char *text)
{
	struct conf_parser *parser = context;
	struct conf *conf = parser->conf;

	(void)key;
	(void)text;
	if (*section == '\0')
		return 1;
	for (int i = 0; i < conf->section_count; i++)
		if (strcmp(conf->sections[i], section) == 0)
			return 1;
	if (conf->section_count == SECTIONS_MAX) {
		conf_fail(parser, parser->line, "more than %d sections", SECTIONS_MAX);
		return 1;
	}
	conf->sections = xreallocarray(conf->sections, (size_t)conf->section_count + 1, sizeof *conf->sections);
	conf->sections[conf->section_count++] = xstrdup(section);
	return 1;
}

/* Records the section that the line begins, if any. inih reports only settings, so the line is parsed with a dummy. */
static void
record_section(struct conf_parser *parser, const char *line)
{
	char *text = xasprintf("%s\nkey = value", line);

	ini_parse_string(text, on_section, parser);
	free(text);
}

/* Replaces parser->current by the next line. Returns false after an error. */
static bool
take_line(struct conf_parser *parser)
{
	const size_t left = (size_t)(parser->end - parser->text);
	const char *end = memchr(parser->text, '\n', left);
	size_t len = end ? (size_t)(end - parser->text) : left;

	parser->current = memcpy(xrealloc(parser->current, len + 1), parser->text, len);
	parser->text += len + (end ? 1 : 0);
	parser->line++;

	const char *problem = text_line_explain(text_line_trim(parser->current, &len));
	if (problem)
		conf_fail(parser, parser->line, "%s", problem);
	return !problem;
}

/* Line reader for inih. Like fgets(), but fails instead of returning part of a long line. */
static char *
next_line(char *buffer, int size, void *context)
{
	struct conf_parser *parser = context;

	if (parser->failed || parser->text == parser->end || !take_line(parser))
		return NULL;
	if (snprintf(buffer, (size_t)size, "%s", parser->current) >= size) {
		conf_fail(parser, parser->line,
		    "longer than %d characters; to continue a list, end the line with a comma and indent the next",
		    size - 1);
		return NULL;
	}
	parser->indented = buffer[0] == ' ' || buffer[0] == '\t';
	record_section(parser, buffer);
	return buffer;
}

static const char *
file_type_name(mode_t mode)
{
	if (S_ISDIR(mode))
		return "a directory";
	if (S_ISFIFO(mode))
		return "a FIFO";
	return S_ISSOCK(mode) ? "a socket" : "a device";
}

/*
 * Reads the file into a new buffer. Stops soon after FILE_MAX bytes, so that the caller can detect an oversized file.
 */
static char *
read_all(struct conf_parser *parser, int fd, size_t *len)
{
	char *text = NULL;
	size_t room = 0;

	while (*len <= FILE_MAX) {
		if (*len == room)
			text = xreallocarray(text, room += READ_SIZE, 1);
		ssize_t n = read(fd, text + *len, room - *len);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			conf_fail(parser, 0, "cannot read this configuration file: %s", strerror(errno));
		if (n <= 0)
			break;
		*len += (size_t)n;
	}
	return text;
}

/* Returns the contents of the file, which the caller frees, or NULL if it is missing or cannot be used. */
static char *
conf_load(struct conf_parser *parser, bool may_be_missing, size_t *len)
{
	struct stat stat;
	char *text = NULL;
	int fd = open(parser->file, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);

	*len = 0;
	if (fd < 0) {
		if (!may_be_missing || (errno != ENOENT && errno != ENOTDIR))
			conf_fail(parser, 0, "cannot open this configuration file: %s", strerror(errno));
		return NULL;
	}
	if (fstat(fd, &stat) != 0) {
		conf_fail(parser, 0, "cannot read this configuration file: %s", strerror(errno));
	} else if (!S_ISREG(stat.st_mode)) {
		conf_fail(parser, 0, "is %s, not a file", file_type_name(stat.st_mode));
	} else if (stat.st_mode & S_IWOTH) {
		conf_fail(parser, 0, WORLD_WRITABLE, parser->file);
	} else {
		text = read_all(parser, fd, len);
	}
	close(fd);
	return text;
}

bool
conf_read_trusted(struct conf *conf, const char *file, bool may_be_missing, char *why, size_t why_size)
{
	char reason[1024];
	struct stat found;

	if (strcmp(file, CONF_NO_FILE) == 0)
		return true;
	const enum trust trust = trusted_path_check(file, reason, sizeof reason);
	if (trust == TRUST_OK)
		return conf_read(conf, file, may_be_missing, why, why_size);
	/* A missing file is not opened either, because another user may have created it since the check. */
	if (errno != EPERM)
		snprintf(why, why_size, "%s: cannot open this configuration file: %s", file, strerror(errno));
	else if (stat(file, &found) == 0 && S_ISREG(found.st_mode) && found.st_mode & S_IWOTH)
		snprintf(why, why_size, "%s: " WORLD_WRITABLE, file, file);
	else
		snprintf(why, why_size, "%s: cannot use this configuration file: %s", file, reason);
	return trust == TRUST_MISSING && may_be_missing;
}

bool
conf_read(struct conf *conf, const char *file, bool may_be_missing, char *why, size_t why_size)
{
	struct conf_parser parser = {
		.conf = conf, .file = file, .first = conf->count, .why = why, .why_size = why_size
	};
	size_t len;

	if (strcmp(file, CONF_NO_FILE) == 0)
		return true;
	char *text = conf_load(&parser, may_be_missing, &len);
	if (text && !parser.failed) {
		parser.text = text;
		parser.end = text + len;
		int error_line = ini_parse_stream(next_line, &parser, on_value, &parser);
		if (error_line > 0 && error_line < parser.fail_line)
			parser.failed = false; /* inih continues after a syntax error; report the earliest error */
		if (error_line > 0)
			conf_fail(&parser, error_line, "syntax error: expected [section] or key = value");
		else if (error_line < 0)
			conf_fail(&parser, 0, "cannot read this configuration file: out of memory");
		if (!parser.failed && len > FILE_MAX)
			conf_fail(&parser, 0, "larger than %d kB", FILE_MAX / 1024);
	}
	free(parser.current);
	free(text);
	return !parser.failed;
}

/* ---- finding the files ---- */

static char *
user_directory(void)
{
	const char *base = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");
	char *path = NULL, why[512];

	if (base && base[0] == '/')
		path = xasprintf("%s/zkq", base);
	else if (home && home[0] == '/')
		path = xasprintf("%s/.config/zkq", home[1] ? home : "");
	/* sudo may keep the caller's HOME, and a file there could name servers that would receive root's access key. */
	if (path && trusted_path_check(path, why, sizeof why) == TRUST_REFUSED) {
		free(path);
		return NULL;
	}
	return path;
}

void
conf_locate(struct conf_location *location, const char *file, bool service)
{
	*location = (struct conf_location){ .file = file && *file ? file : NULL, .service = service };
	if (!location->file) {
		char *user = service && geteuid() == 0 ? NULL : user_directory();

		location->directories[0] = user;
		location->directories[user ? 1 : 0] = xstrdup(CONF_SYSTEM_DIRECTORY);
	} else if (strcmp(file, CONF_NO_FILE) != 0) {
		const char *slash = strrchr(file, '/');

		if (slash)
			location->directories[0] = xasprintf("%.*s", slash > file ? (int)(slash - file) : 1, file);
		else
			location->directories[0] = xstrdup(".");
	}
}

void
conf_location_free(struct conf_location *location)
{
	free(location->directories[0]);
	free(location->directories[1]);
	*location = (struct conf_location){ 0 };
}

bool
conf_read_all(struct conf *conf, const struct conf_location *location, char *why, size_t why_size)
{
	char *user = location->directories[1] ? xasprintf("%s/zkq.conf", location->directories[0]) : NULL;
	const char *file = location->file ? location->file : CONF_SYSTEM_FILE;
	bool good = location->service ? conf_read_trusted(conf, file, !location->file, why, why_size)
				      : conf_read(conf, file, !location->file, why, why_size);

	good = good && (!user || conf_read(conf, user, true, why, why_size));
	free(user);
	return good;
}

/* ---- spelling suggestions ---- */

static int
min_of(int a, int b, int c)
{
	const int least = a < b ? a : b;

	return least < c ? least : c;
}

int
conf_distance(const char *a, const char *b)
{
	int rows[3][DISTANCE_MAX + 1], len_a = (int)strnlen(a, DISTANCE_MAX), len_b = (int)strnlen(b, DISTANCE_MAX);
	int *before = rows[0], *above = rows[1], *now = rows[2];

	for (int j = 0; j <= len_b; j++)
		above[j] = j;
	for (int i = 1; i <= len_a; i++) {
		now[0] = i;
		for (int j = 1; j <= len_b; j++) {
			now[j] = min_of(above[j] + 1, now[j - 1] + 1, above[j - 1] + (a[i - 1] != b[j - 1]));
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] &&
			    before[j - 2] + 1 < now[j])
				now[j] = before[j - 2] + 1;
		}
		int *spare = before;
		before = above;
		above = now;
		now = spare;
	}
	return above[len_b];
}

void
nearest_consider(struct nearest *nearest, const char *name)
{
	const size_t len = strlen(nearest->wanted);
	/*
	 * The cost is twice the edit distance, so a suggestion must differ in fewer than half of the characters. An
	 * exact match is tested separately, because conf_distance() truncates long names.
	 */
	int cost = strcmp(nearest->wanted, name) == 0 ? -1 : 2 * conf_distance(nearest->wanted, name);

	if (len >= PREFIX_MIN && cost > 1 && strncmp(nearest->wanted, name, len) == 0)
		cost = 1;
	if (cost >= (nearest->name[0] ? nearest->cost : (int)len))
		return;
	nearest->cost = cost;
	snprintf(nearest->name, sizeof nearest->name, "%s", name);
}
