/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conf_file.c: writes the ZooKeeper servers to the configuration file.
 */
#include "config.h"

#include "cli/admin/conf_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/cli.h"
#include "core/util/alloc.h"

#define ROOT "/zkq" /* the default root */
#define SECTION "[zookeeper]\n"
#define SAMPLE ";zk ="  /* the commented-out setting in the packaged file */
#define WRAP_COLUMN 100 /* longer lines are wrapped after a comma, because conf.c accepts only 199 characters */

/* Returns the contents of the file, or "" if it does not exist. On error, returns NULL and sets errno. */
static char *
read_text(const char *path)
{
	char *text = NULL;
	size_t size = 0;
	FILE *in = fopen(path, "re");

	if (!in)
		return errno == ENOENT ? xstrdup("") : NULL;
	errno = 0;
	if (getdelim(&text, &size, '\0', in) < 0) {
		free(text);
		text = errno ? NULL : xstrdup("");
	}
	fclose(in);
	return text;
}

static void
write_value(FILE *out, const char *key, const char *text)
{
	int column = print_format(out, "%s = ", key);

	for (; *text; text++) {
		putc(*text, out);
		if (*text == ',' && ++column > WRAP_COLUMN)
			column = print_format(out, "\n  ");
		column++;
	}
	putc('\n', out);
}

static const char *
skip_line(const char *text)
{
	const char *end = text + strcspn(text, "\n");

	return *end ? end + 1 : end;
}

/* Returns the first line of text that begins with start, or NULL. */
static const char *
find_line(const char *text, const char *start)
{
	for (; *text; text = skip_line(text))
		if (has_prefix(text, start))
			return text;
	return NULL;
}

/*
 * Writes the old text with the new settings. They replace the commented-out sample if there is one, and otherwise go to
 * the top of the [zookeeper] section, which is added if necessary.
 */
static void
write_text(FILE *out, const char *text)
{
	const char *section = find_line(text, SECTION);
	const char *body = section ? section + strlen(SECTION) : "";
	const char *sample = find_line(body, SAMPLE);
	const char *next_section = find_line(body, "[");
	const char *at = text + strlen(text);

	if (sample && next_section && next_section < sample)
		sample = NULL;
	if (sample)
		at = sample;
	else if (section)
		at = section + strlen(SECTION);
	fwrite(text, 1, (size_t)(at - text), out);
	if (!sample && !section)
		print_format(out, "%s" SECTION, *text ? "\n" : "");
	write_value(out, "zk", settings.zk);
	if (strcmp(settings.root, ROOT) != 0)
		write_value(out, "root", settings.root);
	if (sample)
		at = skip_line(sample);
	print_format(out, "%s", at);
}

static int
replace_file(const char *path, const char *text)
{
	struct stat old;
	mode_t mode = stat(path, &old) == 0 ? old.st_mode & 0777 : 0644;
	char *part = xasprintf("%s.XXXXXX", path);
	int fd = mkostemp(part, O_CLOEXEC);
	int code = 0;
	FILE *out = fd < 0 ? NULL : fdopen(fd, "w");

	if (out)
		write_text(out, text);
	if (!out || fflush(out) != 0 || fchmod(fd, mode) != 0 || fsync(fd) != 0 || rename(part, path) != 0) {
		code = cli_fail(EXIT_IO, "IO", NULL, true,
		    "cannot write %s: %s; add this to its [zookeeper] section by hand: zk = %s", path, strerror(errno),
		    settings.zk);
		unlink(part);
	}

	if (out)
		fclose(out);
	free(part);
	if (code)
		return code;
	return cli_sync_parent(path);
}

int
conf_file_set_servers(const char *path)
{
	struct conf conf = { 0 };
	char why[1024];
	char *text = NULL;
	int code = 0;

	if (!conf_read_trusted(&conf, path, true, why, sizeof why))
		return cli_fail(EXIT_CONFIG, "Config", NULL, true, "%s", why);
	const struct conf_value *there = conf_find(&conf, "zookeeper", "zk");
	if (!there) {
		text = read_text(path);
		if (text)
			code = replace_file(path, text);
		else
			code = cli_fail_file(EXIT_IO, "read", path);
	} else if (strcmp(there->text, settings.zk) != 0) {
		cli_message("%s:%d lists different servers, which the daemons on this machine will use: %s",
		    there->file, there->line, there->text);
	}

	if (!code && !settings.quiet && !settings.json)
		print_out("Conf  %s, %s\n", path, there ? "unchanged" : "updated with the servers");
	free(text);
	conf_free(&conf);
	return code;
}
