/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_options.c: converts the task options of submit, run and cron to the task's JSON.
 */
#include "config.h"

#include "cli/submit/task_options.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/credential.h"
#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/size.h"
#include "base/timestamp.h"
#include "base/words.h"
#include "cli/common/ids.h"
#include "cli/common/line_reader.h"
#include "cli/common/local_files.h"
#include "cli/common/selector.h"
#include "cli/common/task_view.h"
#include "cli/submit/files.h"
#include "codec/task_fields.h"
#include "core/util/alloc.h"

#define DIGITS "0123456789"
#define FUNCTION_PREFIX "BASH_FUNC_" /* of the variables in which bash exports functions */
#define INPUT_MAX (64 * 1024)        /* the maximum size of the standard input stored with a task */
#define SILENT_MS 1000               /* after this time without data, the user is told that zkq waits for it */
#define VARIABLE_MAX (128 * 1024)    /* no program can be started with a longer variable */
#define NUMBER_MAX 1e18              /* beyond every limit of a task, but finite as JSON requires */
#define TOKEN_LENGTH 12              /* the length of the last part of a complete id */

/* Adds one argument of an option to the member "key" of the task. Returns 0, or the exit code after an error. */
typedef int convert_fn(json_t *task, const char *key, const char *text);

static const char *queue, *env_file, *shell, *script_option;
static bool non_exclusive, at_most_once, here;
static json_t *software_variables; /* those of --here that only a task without an image gets */
static struct option_list sent_paths;
static struct script script;
static struct task_source *source; /* NULL = the command line */
static bool only_changes;          /* the options correct an existing task */
static bool bare_limit;            /* the time limit has no unit, which other schedulers would read as minutes */
static const char *current_option; /* the option being converted */

static const char *
note_bare_number(const char *text)
{
	bare_limit = *text && strspn(text, DIGITS) == strlen(text);
	return NULL;
}

static int
reject(const char *text, const char *why)
{
	return cli_option_error(current_option, "'%s': %s", text, why);
}

/* Sets the member whose name is the first len bytes of name. A NULL value is the result of invalid UTF-8. */
static int
set_member(json_t *object, const char *name, size_t len, json_t *value)
{
	return json_object_setn_new(object, name, len, value) ? cli_option_error(current_option, "not UTF-8") : 0;
}

static int
set_text(json_t *task, const char *key, const char *text)
{
	return set_member(task, key, strlen(key), json_string(text));
}

/* Adds a number to an object in the task, under the name that is the first len bytes of text. */
static int
add_named_number(json_t *task, const char *key, const char *text, size_t len, double number)
{
	json_t *object = ensure_object(task, key);

	/* A repeated name is an error, unless it may override a directive or an inherited field. */
	if (json_object_getn(object, text, len) && !script.has_options && !source)
		return cli_usage("option '--%s': %.*s: given twice", current_option, (int)len, text);
	return set_member(object, text, len, json_real(number));
}

/* Like strsep() with a comma, except that "JOB[1,3]" is one item. */
static char *
next_item(char **rest)
{
	char *item = *rest, *end = item + strcspn(item, ",[");

	if (*end == '[')
		end += strcspn(end, "]");
	*rest = end;
	strsep(rest, ",");
	return item;
}

/* Calls add for each item of a comma-separated list. */
static int
add_each(json_t *task, const char *key, const char *list, convert_fn *add)
{
	char *copy = xstrdup(list), *rest = copy;
	int code = 0;

	while (code == 0 && rest)
		code = add(task, key, next_item(&rest));
	free(copy);
	return code;
}

/* Accepts "2" and "0.5", but not the other forms of strtod(). */
static bool
parse_number(const char *text, double *number)
{
	const size_t whole = strspn(text, DIGITS);
	const size_t fraction = text[whole] == '.' ? 1 + strspn(text + whole + 1, DIGITS) : 0;

	*number = strtod(text, NULL);
	if (*number > NUMBER_MAX)
		*number = NUMBER_MAX;
	return whole > 0 && fraction != 1 && !text[whole + fraction];
}

/* ---- the command and its environment ---- */

void
task_set_command(json_t *task, const char *const *argv)
{
	json_t *plain = json_array(), *encoded = json_array();
	bool is_utf8 = true;

	for (; *argv; argv++) {
		is_utf8 &= json_array_append_new(plain, json_string(*argv)) == 0;
		add_value(encoded, encode_base64(*argv, strlen(*argv)));
	}
	put_value(task, is_utf8 ? "argv" : "argv_base64", is_utf8 ? plain : encoded);
	json_object_del(task, is_utf8 ? "argv_base64" : "argv");
	json_decref(is_utf8 ? encoded : plain);
}

void
task_set_input(json_t *task, const char *data, size_t len)
{
	json_t *text = memchr(data, '\0', len) ? NULL : json_stringn(data, len);

	json_object_del(task, text ? "stdin_base64" : "stdin");
	put_value(task, text ? "stdin" : "stdin_base64", text ? text : encode_base64(data, len));
}

/* "." and ".." refer to the current directory, as on a shared file system. Other relative paths are ambiguous. */
static int
add_directory(json_t *task, const char *key, const char *text)
{
	const size_t dots = strspn(text, ".");

	if (text[0] == '/')
		return set_text(task, key, text);
	if (dots < 1 || dots > 2 || (text[dots] && text[dots] != '/'))
		return reject(text,
		    "must be an absolute path, or start with ./ for a path below the current directory");
	/* $PWD keeps symbolic links such as /home, whose targets may differ between machines. */
	char *current = get_current_dir_name();
	if (!current)
		return cli_fail_file(EXIT_NO_INPUT, "find", "the current directory");
	char *path = dots == 1 ? xasprintf("%s%s", current, text + 1) : xasprintf("%s/%s", current, text);
	const int code = set_text(task, key, path);
	free(path);
	free(current);
	return code;
}

/* Returns whether text starts with a name that a shell could use, followed by "=" or by nothing. */
static bool
is_variable(const char *text)
{
	const size_t len = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_" DIGITS);

	return len > 0 && len == strcspn(text, "=") && !strchr(DIGITS, text[0]);
}

static int
add_variable(json_t *task, const char *key, const char *text)
{
	const size_t len = strcspn(text, "=");

	if (!is_variable(text))
		return reject(text, "not of the form NAME or NAME=VALUE");
	if (!text[len] && local_is_confined())
		return reject(text, "without a value, it copies your environment; use --env instead or, " CONFINE_HINT);
	const char *value = text[len] ? text + len + 1 : getenv(text);
	if (!value)
		return cli_option_error("env", "%s is not in your environment", text);
	return set_member(ensure_object(task, key), text, len, json_string(value));
}

int
task_add_variables(json_t *task, const struct option_list *variables)
{
	int code = 0;

	current_option = "env";
	for (int i = 0; code == 0 && i < variables->count; i++)
		code = add_variable(task, "env", variables->items[i]);
	return code;
}

static void
warn_about_functions(void)
{
	const size_t len = strlen(FUNCTION_PREFIX);
	char names[128] = "";

	for (char **entry = environ; *entry; entry++)
		if (strncmp(*entry, FUNCTION_PREFIX, len) == 0)
			append_format(names, sizeof names, "", " %.*s", (int)strcspn(*entry + len, "%(="),
			    *entry + len);
	if (names[0])
		cli_message("warning: --here does not pass exported shell functions:%s; if the task needs one, define "
			    "it in the script, or read the login profile with '#!/bin/bash -l'",
		    names);
}

/* --here passes the environment, except for what describes this machine, session or user. */
static int
add_own_environment(json_t *task)
{
	static const char own[] =
	    "_ DBUS_SESSION_BUS_ADDRESS DISPLAY HOME HOSTNAME LOGNAME OLDPWD PWD SHLVL TERM TMPDIR "
	    "USER XDG_RUNTIME_DIR CUDA_VISIBLE_DEVICES HIP_VISIBLE_DEVICES NVIDIA_VISIBLE_DEVICES ROCR_VISIBLE_DEVICES";
	/* These locate installed software. An image has its own values. */
	static const char software[] =
	    "BASH_ENV CARGO_HOME CLASSPATH CONDA_DEFAULT_ENV CONDA_EXE CONDA_PREFIX CONDA_SHLVL CPATH CUDA_HOME "
	    "CURL_CA_BUNDLE GEM_HOME GEM_PATH GOPATH GOROOT JAVA_HOME LANG LD_LIBRARY_PATH LD_PRELOAD LIBRARY_PATH "
	    "MANPATH NODE_PATH PATH PERL5LIB PKG_CONFIG_PATH PYTHONHOME PYTHONPATH REQUESTS_CA_BUNDLE RUSTUP_HOME "
	    "R_HOME R_LIBS R_LIBS_USER SHELL SSL_CERT_DIR SSL_CERT_FILE VIRTUAL_ENV XDG_CACHE_HOME XDG_CONFIG_HOME "
	    "XDG_DATA_DIRS XDG_DATA_HOME";

	software_variables = json_object();
	current_option = "here";
	warn_about_functions();
	for (char **entry = environ; *entry; entry++) {
		char *name = xstrndup(*entry, strcspn(*entry, "="));
		const char *value = *entry + strlen(name);
		json_t *target = has_word(software, name) ? software_variables : ensure_object(task, "env");

		if (*value && is_variable(name) && !has_word(own, name) && !has_prefix(name, "ZKQ_") &&
		    !has_prefix(name, "SSH_") && json_object_set_new(target, name, json_string(value + 1)) != 0)
			cli_message("warning: the variable %s is not passed, because it is not UTF-8", name);
		free(name);
	}
	return add_directory(task, "cwd", ".");
}

void
task_options_add_software(json_t *defaults, json_t *tasks)
{
	bool has_image = false;
	const char *name;
	json_t *value;

	if (!software_variables || get_string(defaults, "image"))
		return;
	json_t *env = ensure_object(defaults, "env");
	json_auto_t *missing = json_copy(software_variables);
	json_object_foreach (env, name, value)
		json_object_del(missing, name);
	EACH_ITEM (task, tasks)
		has_image |= get_string(task, "image") != NULL;
	if (!has_image)
		json_object_update(env, missing);
	EACH_ITEM (task, tasks)
		if (has_image && !get_string(task, "image"))
			json_object_update_missing(ensure_object(task, "env"), missing);
}

/* The worker writes an output file, but a relative path in a file chooses a place among the client's files. */
static int
check_output_path(const char *key, const char *path)
{
	if (!local_is_confined())
		return 0;
	char *name = confine_resolve(local_roots(), path);
	const bool permitted = name && !confine_is_protected(name, true);
	free(name);
	if (permitted)
		return 0;
	return cli_fail(EXIT_DATA, "Invalid", NULL, true,
	    "%s: '%s': the file is hidden, in a .git, or " CONFINE_OUTSIDE "; " CONFINE_HINT, key, path);
}

/* Without a working directory, a relative path can only mean the current directory. */
static int
resolve_output_path(json_t *task, const char *key)
{
	const char *path = get_string(task, key);

	if (!path || !path[0] || path[0] == '/' || strcmp(path, "-") == 0 || json_object_get(task, "cwd"))
		return 0;
	const bool starts_with_item = path[0] == '{' && path[1 + strspn(path + 1, DIGITS "./")] == '}';
	char *relative = xasprintf(".%s%s", starts_with_item ? TEMPLATE_BASE_END : "/", path);
	int code = check_output_path(key, path);
	if (code == 0)
		code = add_directory(task, key, relative);
	free(relative);
	return code;
}

int
task_resolve_line_output(json_t *task, const json_t *defaults)
{
	/* With "return", the line has a scratch directory, from which it can return its output files. */
	if (get_string(defaults, "cwd") || json_object_get(task, "return"))
		return 0;
	const int code = resolve_output_path(task, "stdout");
	return code ? code : resolve_output_path(task, "stderr");
}

/* Moves the variables that a script sets from the list of --env to the task, so that --env-file overrides them. */
static int
add_script_variables(json_t *task)
{
	struct option_list *list = options_find(cli_options(), "env")->into;
	int code = 0;

	current_option = "env";
	for (int i = 0; code == 0 && i < script.overridden_env_count; i++) {
		code = add_variable(task, "env", list->items[0]);
		memmove(list->items, list->items + 1, (size_t)--list->count * sizeof *list->items);
	}
	return code;
}

static int
add_env_file(json_t *task)
{
	FILE *in = local_fopen(env_file);
	static char text[VARIABLE_MAX];
	struct line_input line = { .in = in, .name = env_file, .text = text, .size = sizeof text };
	int code = 0;

	if (!in)
		return local_fail(env_file);
	current_option = "env-file";
	while (code == 0 && line_reader_next(&line, &code) > 0) {
		const char *begin = text + strspn(text, " \t");

		if (*begin == '\0' || *begin == '#')
			continue;
		if (is_variable(text) && strchr(text, '='))
			code = add_variable(task, "env", text);
		else
			code = cli_fail(EXIT_DATA, "Invalid", NULL, false, "%s, line %d: not of the form NAME=VALUE",
			    env_file, line.number);
	}
	fclose(in);
	return code;
}

/* Returns false if fd delivers neither data nor an end of file for SILENT_MS. */
static bool
wait_for_input(int fd)
{
	struct pollfd input = { .fd = fd, .events = POLLIN };
	int ready;

	while ((ready = poll(&input, 1, SILENT_MS)) < 0 && errno == EINTR)
		;
	return ready != 0;
}

/* Reads fd to its end as the input of the task. implicit: the user did not ask for this with --stdin. */
static int
read_input(int fd, const char *name, bool implicit, json_t *task)
{
	static char data[INPUT_MAX + 1];
	size_t size = 0;
	struct stat input;
	bool announced = !implicit;

	while (size <= INPUT_MAX) {
		const bool silent = !wait_for_input(fd);

		if (silent && !announced) {
			cli_message("waiting for the end of standard input; use --no-stdin to ignore it");
			announced = true;
		}
		if (silent)
			continue;
		ssize_t n = read(fd, data + size, sizeof data - size);
		if (n < 0 && (errno == EINTR || errno == EAGAIN))
			continue;
		if (n < 0)
			return cli_fail_file(EXIT_IO, "read", name);
		if (n == 0)
			break;
		size += (size_t)n;
	}
	/* A device such as /dev/zero would fill the store. */
	if (size > INPUT_MAX && fstat(fd, &input) == 0 && S_ISCHR(input.st_mode) && !isatty(fd))
		return cli_fail(EXIT_DATA, "TooLarge", NULL, false,
		    "%s: more than 64 KiB from a device that may never end; limit it with 'head -c'%s", name,
		    implicit ? ", or use --no-stdin if it is not meant for the task" : "");
	if (size || !implicit)
		task_set_input(task, data, size);
	const int code = implicit || size > INPUT_MAX ? script_check_command(task, get_string(task, "cwd")) : 0;
	return code == 0 && size > INPUT_MAX ? files_send_stdin(task, fd) : code;
}

static int
add_input_file(json_t *task, const char *key, const char *path)
{
	const bool is_stdin = strcmp(path, "-") == 0;
	const char *name = is_stdin ? "standard input" : path;
	const int fd = local_open(is_stdin ? NULL : path, O_RDONLY);

	if (fd < 0)
		return local_fail(name);
	const int code = read_input(fd, name, false, task);
	if (!is_stdin)
		close(fd);
	return code;
}

int
task_options_pass_stdin(json_t *task)
{
	/* nohup(1) and output_open() leave a write-only descriptor in place of an absent input. */
	const bool readable = (fcntl(STDIN_FILENO, F_GETFL) & O_ACCMODE) != O_WRONLY;

	if (options_given("stdin") || !readable || isatty(STDIN_FILENO))
		return 0;
	return read_input(STDIN_FILENO, "standard input", true, task);
}

/* Whether standard input is an unread file or, if pipes is set, a pipe that has not reached its end. */
static bool
has_input(bool pipes)
{
	struct pollfd poll_fd = { .fd = STDIN_FILENO, .events = POLLIN };
	struct stat input;

	if (fstat(STDIN_FILENO, &input) != 0)
		return false;
	if (S_ISFIFO(input.st_mode))
		return pipes && (poll(&poll_fd, 1, 0) == 0 || (poll_fd.revents & POLLIN));
	/* Ignore a file that was partly read: it is probably the input of an enclosing "while read" loop. */
	return S_ISREG(input.st_mode) && input.st_size > 0 && lseek(STDIN_FILENO, 0, SEEK_CUR) == 0;
}

void
task_options_warn_unsent_input(bool pipes)
{
	/* --quiet does not hide this, because the task would seem to have processed the input. */
	if (!options_given("stdin") && has_input(pipes))
		cli_message("warning: standard input is not sent with the task; use '-i -' to send it");
}

/* ---- failure handling ---- */

/* Converts a warning signal such as "USR1" or "USR1@90s". */
static int
add_warning(json_t *task, const char *key, const char *text)
{
	const size_t len = strcspn(text, "@");
	int64_t before_ms = 0;

	if (len == 0)
		return reject(text, "must be a signal, such as USR1 or USR1@90s");
	if (text[len]) {
		const char *why = duration_parse(text + len + 1, &before_ms);

		if (why || before_ms < 1)
			return reject(text + len + 1, why ? why : "must be at least 1ms");
		put_ms(task, "warn_before", before_ms);
	}
	return set_member(task, key, strlen(key), json_stringn(text, len));
}

static int
add_word(json_t *task, const char *key, const char *text)
{
	return json_array_append_new(ensure_array(task, key), json_string(text)) ? reject(text, "not UTF-8") : 0;
}

static int
add_words(json_t *task, const char *key, const char *text)
{
	return add_each(task, key, text, add_word);
}

/* ---- placement ---- */

static int
add_cpus(json_t *task, const char *key, const char *text)
{
	double cpus;

	if (!parse_number(text, &cpus) || cpus == 0)
		return reject(text, "must be a number above 0, such as 2 or 0.5");
	put_value(task, key, json_real(cpus));
	return 0;
}

/* Converts a resource such as "gpu=2", "gpu" or "mem=4G". */
static int
add_resource(json_t *task, const char *key, const char *text)
{
	const size_t len = strcspn(text, "=");
	const char *amount = text[len] ? text + len + 1 : "1";
	uint64_t bytes;
	double number;

	if (len == 3 && strncmp(text, "mem", len) == 0) {
		const char *why = text[len] ? size_parse(amount, &bytes) : "must be a size, such as mem=4G";

		return why ? reject(text, why) : add_named_number(task, key, text, len, (double)bytes);
	}
	if (!parse_number(amount, &number))
		return reject(text, "must be a name and a number, such as gpu=2");
	return add_named_number(task, key, text, len, number);
}

static int
add_gpus(json_t *task, const char *key, const char *text)
{
	double gpus;

	if (!parse_number(text, &gpus))
		return reject(text, "must be a number, such as 2 or 0.5");
	return gpus > 0 ? add_named_number(task, "resources", "gpu", strlen("gpu"), gpus) : 0;
}

/* Converts a name with a number, such as "db:3". */
static int
add_count(json_t *task, const char *key, const char *text)
{
	const size_t len = strcspn(text, ":");
	double count;

	if (len == 0 || !text[len] || !parse_number(text + len + 1, &count))
		return reject(text, "must be a name and a number, separated by a colon");
	return add_named_number(task, key, text, len, count);
}

/* If the option is repeated, all expressions must be true. */
static int
add_expression(json_t *task, const char *key, const char *text)
{
	const char *earlier = get_string(task, key);
	char *both = earlier ? xasprintf("(%s) && (%s)", earlier, text) : NULL;
	const int code = set_text(task, key, both ? both : text);

	free(both);
	return code;
}

/* ---- start conditions ---- */

static int
add_time(json_t *task, const char *key, const char *text)
{
	int64_t wall_ms;

	if (strcmp(key, "start_at") == 0 && strcmp(text, "now") == 0)
		return 0;
	const char *why = timestamp_parse_next(text, settings.utc, cli_wall(), &wall_ms);
	if (why)
		return reject(text, why);
	put_time(task, key, wall_ms);
	return 0;
}

static int
add_selected(json_t *ids, json_t *request)
{
	json_t *reply;
	const int code = cli_call("task.select", json_incref(request), &reply);

	if (code)
		return code;
	EACH_ITEM (item, json_object_get(reply, "items")) {
		const char *id = get_string(item, "id");

		if (json_object_get(item, "error"))
			return cli_fail(EXIT_NO, "NotFound", id, true, "%s: %s", TASK_ID(item),
			    get_string(json_object_get(item, "error"), "message"));
		add_string(ids, id);
	}
	return 0;
}

/* The method looks up complete ids, so only "last", names, prefixes and members of jobs are resolved here. */
static int
add_dependency(json_t *task, const char *key, const char *text)
{
	json_t *ids = ensure_array(task, key), *request = json_object();
	json_auto_t *words = json_pack("[o]", json_string_nocheck(text));
	int code = strcmp(text, "-") == 0 ? reject(text, "must be a task id")
					  : ids_resolve(words, UNFINISHED_STATES, false, request);
	const char *id = json_string_value(get_element(request, "ids", 0));
	const char *dot = code == 0 ? strrchr(id, '.') : NULL;

	if (dot && strlen(dot + 1) >= TOKEN_LENGTH && !strchr(id, '['))
		add_string(ids, id);
	else if (code == 0)
		code = add_selected(ids, request);
	json_decref(request);
	return code;
}

/* A stage cannot refer to other tasks by name, because a misspelled label might match one. */
static int
add_label(json_t *task, const char *key, const char *text)
{
	struct nearest nearest = { .wanted = text += strspn(text, " ") };

	if (contains_string(source->labels, text) || strchr(text, '.'))
		return add_word(task, key, text);
	EACH_ITEM (label, source->labels)
		if (json_is_string(label))
			nearest_consider(&nearest, json_string_value(label));
	if (!nearest.name[0])
		return reject(text, "no stage has this label");
	return cli_option_error(current_option, "'%s': no stage has this label; did you mean '%s'?", text,
	    nearest.name);
}

static int
add_dependencies(json_t *task, const char *key, const char *text)
{
	return add_each(task, key, text, source && source->labels ? add_label : add_dependency);
}

/* ---- the tables ---- */

#define AS_FLAG \
	.kind = OPTION_FLAG, .into = &(bool) \
	{ \
		false \
	}
#define AS_INTEGER \
	.kind = OPTION_NUMBER, .into = &(int) \
	{ \
		0 \
	}
#define AS_DURATION \
	.kind = OPTION_TIME, .into = &(int64_t) \
	{ \
		0 \
	}
#define AS_SIZE \
	.kind = OPTION_SIZE, .into = &(uint64_t) \
	{ \
		0 \
	}
#define AS_TEXT \
	.kind = OPTION_TEXT, .into = &(const char *) \
	{ \
		NULL \
	}
#define AS_LIST \
	.kind = OPTION_LIST, .into = &(struct option_list) \
	{ \
		0 \
	}
#define TYPED_OPTION(key, rules, type, member, low, high, codec, ...) \
	{ AS_##type, .min = (low), .max = (high), __VA_ARGS__ },
#define CUSTOM_OPTION(key, rules, type, convert, codec, ...) { AS_##type, __VA_ARGS__ },

/* clang-format off */
const struct option_row task_options[] = {
	TASK_FIELDS(TYPED_OPTION, TYPED_OPTION, CUSTOM_OPTION, TASK_SKIP)
	{ .name = "non-exclusive", .directive = DIRECTIVE_ALLOWED, .kind = OPTION_FLAG, .into = &non_exclusive,
	    .help = "if its worker is lost, start it elsewhere at once: the old copy may still run" },
	{ .name = "at-most-once", .directive = DIRECTIVE_ALLOWED, .kind = OPTION_FLAG, .into = &at_most_once,
	    .help = "never start it a second time" },
	{ .name = "env-file", .directive = DIRECTIVE_READS, .argument = "FILE", .kind = OPTION_TEXT, .into = &env_file,
	    .help = "read variables from a file, one NAME=VALUE a line" },
	{ .name = "shell", .argument = "TEXT", .kind = OPTION_TEXT, .into = &shell,
	    .help = "run TEXT with /bin/sh -c" },
	{ .name = "script", .argument = "FILE", .kind = OPTION_TEXT, .into = &script_option,
	    .help = "send this script and run it; '-' is standard input" },
	{ .name = "send", .directive = DIRECTIVE_READS, .argument = "FILE", .kind = OPTION_LIST, .into = &sent_paths,
	    .help = "send a file or directory" },
	{ .name = "here", .kind = OPTION_FLAG, .into = &here,
	    .help = "run in the current directory and environment, on a shared file system" },
	{ .letter = 'Q', .name = "queue", .argument = "QUEUE", .kind = OPTION_TEXT, .into = &queue,
	    .env = "ZKQ_QUEUE", .section = "client", .help = "queue of the task" },
	{ 0 },
};

const struct option_row task_starts[] = {
	TASK_START_FIELDS(CUSTOM_OPTION, TASK_SKIP)
	{ 0 },
};

/* The field that is set by the option with the same index. */
struct field_option {
	const char *key;
	convert_fn *convert;
};

#define TYPED_FIELD(key, ...) { #key, NULL },
#define CUSTOM_FIELD(key, rules, type, convert, ...) { #key, convert },

static const struct table_pair {
	const struct option_row *options;
	const struct field_option *fields;
} tables[] = {
	{ task_options,
	    (const struct field_option[]){ TASK_FIELDS(TYPED_FIELD, TYPED_FIELD, CUSTOM_FIELD, TASK_SKIP) { 0 } } },
	{ task_starts, (const struct field_option[]){ TASK_START_FIELDS(CUSTOM_FIELD, TASK_SKIP) { 0 } } },
	{ 0 },
};
/* clang-format on */

const struct option_hint task_hints[] = {
	{ "dependency depend-on d", "--after=ID starts it when another task is done" },
	{ "at in begin delay eta not-before countdown",
	    "--start-at delays the start: --start-at=2h, --start-at=18:00" },
	{ "expires deadline not-after",
	    "--start-by expires the task if it has not started by then; --time-limit limits its run time" },
	{ "overlap", "--non-exclusive lets a second copy start while its worker is unreachable" },
	{ "key", "--idempotency-key makes a submit safe to repeat" },
	{ "label l constraint on node host nodelist w nodename node-selector selector",
	    "--where chooses workers by their labels: --where=gpu, --where=worker==node01" },
	{ "exclude x", "--not-on=WORKER excludes a worker" },
	{ "merge output error", "--stdout and --stderr write its output to files; otherwise zkq logs ID shows it" },
	{ "export V", "--here passes your directory and environment, and --env one variable" },
	{ "upload input transfer", "--send sends a file with the task, and --return fetches one" },
	{ "a arg-file", "--array takes a range of indices, and --each a file of items" },
	{ "jobs max-procs P", "-j limits how many members of a job run at once" },
	{ "halt halt-on-error", "--max-fails=0 stops a job at its first failure" },
	{ "I replace", "the replacement string is always {}; write {{} for a literal {" },
	{ "partition p namespace", "--queue selects the queue" },
	{ "job-name J", "--name sets the name shown in lists" },
	{ "time", "--time-limit limits the run time of the task; --timeout limits only how long you wait" },
	{ "cpus-per-task c ntasks nodes N tasks", "--cpus is the number of slots that the task needs" },
	{ "memory mem-per-cpu m", "--mem is the memory that the task needs, such as --mem=4G" },
	{ "gres gpus-per-task G", "--gpus is the number of GPUs, and --res is for other resources" },
	{ "workdir cwd cd D", "--chdir sets the working directory of the task" },
	{ "volume mount rm detach",
	    "with --image, the container gets the task's working directory; the worker decides the rest" },
	{ "container container-image", "--image runs the command in a container" },
	{ "-it -ti -itd interactive tty pty",
	    "tasks are not interactive and have no terminal; 'zkq run' shows their output" },
	{ "mail-user mail-type mail mailto email webhook",
	    "--notify=mailto:ADDRESS or --notify=URL reports a failure" },
	{ "signal", "--warn-signal=USR1@60 sends a signal 60 seconds before the time limit" },
	{ "wrap", "--shell runs a shell command line" },
	{ "retry restart", "--retries=N retries a failed task up to N times" },
	{ "snooze snooze-on", "--retries with --retry-on=CODE and --retry-delay runs a task again later" },
	{ "requeue no-requeue",
	    "--on-lost sets what happens when its worker is lost, and --retries what happens when it fails" },
	{ "license licenses L", "--limit=NAME:N lets at most N tasks with this limit run at once" },
	{ 0 },
};

/* Returns the value of an option of the kind OPTION_TEXT, or NULL. */
static const char *
option_text(const char *name)
{
	const struct option_row *row = task_options;

	while (strcmp(row->name, name) != 0)
		row++;
	return *(const char **)row->into;
}

const struct option_row *
task_options_find_field(const char *key)
{
	for (const struct table_pair *table = tables; table->options; table++)
		for (int i = 0; table->fields[i].key; i++)
			if (strcmp(table->fields[i].key, key) == 0)
				return &table->options[i];
	return NULL;
}

const char *
task_options_field_of(const char *option)
{
	for (const struct table_pair *table = tables; table->options; table++)
		for (int i = 0; table->fields[i].key; i++)
			if (strcmp(table->options[i].name, option) == 0)
				return table->fields[i].key;
	return NULL;
}

void
task_options_set_source(struct task_source *new_source)
{
	source = new_source;
	bare_limit = false;
	script_clear(&script);
}

int
task_options_default_queue(const char *name)
{
	if (name && !(queue && options_given("queue")))
		queue = name;
	files_set_queue(task_options_queue(), options_given("dry-run"));
	return cli_check_queue(task_options_queue());
}

int
task_options_load_script(char **operands)
{
	const char *directory = option_text("chdir");

	if (script_option && shell)
		return cli_usage("--script and --shell both give the command: use one of them");
	if (!source)
		files_set_returns(options_find(cli_options(), "return")->into);
	const int code = script_load(script_option, operands[0], !directory && here ? "." : directory, &script);
	if (source && script.path)
		source->script = &script;
	return code || (source && source->ignore_directives) ? code : script_apply_directives(&script);
}

int
task_options_send_line_scripts(json_t *defaults, json_t *tasks)
{
	const bool had_files = files_are_sent(defaults);
	json_t *task;
	size_t i;
	int code = 0;

	for (i = 0; code == 0 && i < json_array_size(tasks); i++)
		code = script_load_line(json_array_get(tasks, i), get_string(defaults, "cwd"), &script.next);
	if (code || !script.next)
		return code;
	/* Files would change the working directory of the other lines to a scratch directory. */
	json_array_foreach (had_files ? NULL : tasks, i, task)
		if (!get_bool(task, "script") && !files_are_sent(task))
			put_value(task, "files_base64", json_null());
	files_remove_sent(defaults);
	return files_send(defaults, script.path ? &script : script.next, &sent_paths);
}

bool
task_options_script_has_options(void)
{
	return script.has_options;
}

const char *
task_options_sent_script(void)
{
	return script.path;
}

const char *
task_options_queue(void)
{
	static char of_key[ZKQ_ID_SIZE];

	if (queue && (*queue || options_given("queue")))
		return queue;
	const bool found = credential_find_only_queue(settings.auth_file, options_directories(), of_key, sizeof of_key);

	queue = found ? of_key : "default";
	return queue;
}

const char *
task_options_reads_stdin(void)
{
	const char *input = option_text("stdin");

	if (script_option && strcmp(script_option, "-") == 0)
		return "script";
	return input && strcmp(input, "-") == 0 ? "stdin" : NULL;
}

/* A command may have an option of the same name with another meaning, such as the selector --name. */
static bool
is_given(const struct option_row *row)
{
	return options_given(row->name) && options_find(cli_options(), row->name) == row;
}

const char *
task_options_used(void)
{
	for (const struct table_pair *table = tables; table->options; table++)
		for (const struct option_row *row = table->options; row->name; row++)
			if (is_given(row) && row->into != &queue)
				return row->name;
	return NULL;
}

static int
add_option(json_t *task, const struct option_row *row, const struct field_option *field)
{
	const struct option_list *list = row->into;
	int code = 0;

	current_option = row->name;
	switch (row->kind) {
	case OPTION_FLAG:
		put_bool(task, field->key, true);
		return 0;
	case OPTION_NUMBER:
		put_int(task, field->key, *(int *)row->into);
		return 0;
	case OPTION_SIZE:
		put_int(task, field->key, *(int64_t *)row->into);
		return 0;
	case OPTION_TIME:
		put_ms(task, field->key, *(int64_t *)row->into);
		return 0;
	case OPTION_LIST:
		for (int i = 0; code == 0 && i < list->count; i++)
			code = field->convert(task, field->key, list->items[i]);
		return code;
	default:
		return (field->convert ? field->convert : set_text)(task, field->key, *(const char **)row->into);
	}
}

/* Rejects options that contradict each other. Returns 0, or the exit code after printing an error. */
static int
check_combinations(const json_t *task)
{
	if (non_exclusive && at_most_once)
		return cli_usage("--non-exclusive and --at-most-once exclude each other: use one of them");
	EACH_ITEM (retried, json_object_get(task, "retry_on"))
		EACH_ITEM (excluded, json_object_get(task, "no_retry_on"))
			if (json_equal(retried, excluded))
				return cli_usage(
				    "--retry-on and --no-retry-on both list '%s'; remove it from one of them",
				    json_string_value(retried));
	return 0;
}

static void
set_script_command(json_t *task, char **arguments)
{
	char *program = xasprintf("./%s", script.name);
	struct option_list argv = { 0 };

	option_list_add(&argv, program);
	do
		option_list_add(&argv, *arguments);
	while (*arguments++);
	task_set_command(task, argv.items);
	put_bool(task, "script", true);
	option_list_free(&argv);
	free(program);
}

static int
add_command(json_t *task, char **operands)
{
	const char *shell_argv[] = { "/bin/sh", "-c", shell, NULL };
	const char *input = option_text("stdin");

	if (input && script_option && strcmp(input, "-") == 0 && strcmp(script_option, "-") == 0)
		return cli_usage("--script and --stdin cannot both read standard input");
	if (script.path && !shell) {
		set_script_command(task, script.explicit ? operands : operands + 1);
		return 0;
	}
	if (shell && operands[0])
		return cli_usage("--shell takes the whole command; unexpected argument '%s'", operands[0]);
	if (!shell && !operands[0] && (source ? source->needs_no_command : only_changes))
		return 0;
	if (!shell && !operands[0]) /* with --file or --commands, each line has its own command */
		return options_given("file") || options_given("commands") ? 0 : cli_usage("a command is missing");
	if (!shell && operands[0][0] == '\0')
		return cli_usage("the command is empty");
	task_set_command(task, shell ? shell_argv : (const char *const *)operands);
	return 0;
}

/*
 * Warns if an argument of the command seems to be meant for zkq. Options that many other programs also have, such as
 * --name, --gpus and --timeout, are not reported.
 */
static void
warn_about_late_option(char **operands)
{
	static const char distinctive[] = "--notify --retries --retry-on --time-limit --where --not-on --queue "
					  "--on-fail --on-done --on-end --on-lost --start-at --start-by --start-within "
					  "--catch-up --kill-grace --warn-signal --mutex --idempotency-key "
					  "--at-most-once --non-exclusive --all-workers";

	for (char **word = operands; *word; word++)
		if (has_word("::: :::: :::+ ::::+", *word))
			cli_message_once(
			    "warning: %s is passed to the command, unlike in GNU parallel; --each reads the "
			    "items from a file or a pipe",
			    *word);
	if (settings.quiet || source || !operands[0] || cli_has_separator(operands))
		return;
	bool found = false;
	for (char **word = operands + 1; *word && !found; word++) {
		char *name = xasprintf("%.*s", (int)strcspn(*word, "= "), *word);

		found = name[0] == '-' && (*word)[strlen(name)] != ' ' && has_word(distinctive, name);
		if (found)
			cli_message("warning: %s is passed to the command, because zkq's options go before the "
				    "command; if that is intended, write -- before the command to silence this warning",
			    name);
		free(name);
	}
}

static int
add_files(json_t *task, char **operands)
{
	int code = resolve_output_path(task, "stdout");

	if (code == 0)
		code = resolve_output_path(task, "stderr");
	if (code == 0)
		files_warn_of_hooks(task);
	if (code || source)
		return code;
	code = files_send(task, script.path ? &script : NULL, &sent_paths);
	if (code == 0 && operands[0])
		files_warn_if_unsent(task, script.explicit ? operands : operands + 1);
	if (code == 0)
		files_warn_of_shell(task, shell);
	return code;
}

int
task_options_make(char **operands, json_t *task)
{
	char limit[DURATION_SIZE];
	int code = add_command(task, operands);

	if (non_exclusive || at_most_once)
		put_string(task, "mode", non_exclusive ? "non-exclusive" : "at-most-once");
	if (code == 0)
		code = cli_check_queue(queue);
	files_set_default_queue(task_options_queue(), options_given("dry-run"));
	/* These come first, so that --env and --chdir override them. */
	if (code == 0 && here)
		code = add_own_environment(task);
	if (code == 0 && env_file)
		code = add_script_variables(task);
	if (code == 0 && env_file)
		code = add_env_file(task);
	for (const struct table_pair *table = tables; table->options; table++)
		for (int i = 0; code == 0 && table->fields[i].key; i++)
			if (is_given(&table->options[i]))
				code = add_option(task, &table->options[i], &table->fields[i]);
	if (!options_given("file"))
		task_options_add_software(task, NULL);
	if (script.return_count)
		put_int(task, "script_returns", script.return_count);
	if (code == 0)
		code = script_check_command(task, get_string(task, "cwd"));
	if (code == 0)
		code = add_files(task, operands);
	if (code == 0)
		warn_about_late_option(operands);
	if (code == 0 && bare_limit && !settings.quiet && isatty(STDERR_FILENO))
		cli_message("the time limit is %s, because a number without a unit means seconds",
		    duration_exact(get_ms(task, "time_limit", 0), limit));
	return code ? code : check_combinations(task);
}

void
task_options_allow_no_command(void)
{
	only_changes = true;
}

int
task_options_make_changes(json_t *task)
{
	only_changes = true;
	return task_options_make((char *[]){ NULL }, task);
}

int
task_options_report(json_t *reply)
{
	json_t *error = json_object_get(reply, "error");
	const char *message = get_string(error, "message");
	const char *field = has_string(error, "field", "warn_before") ? "warn_signal" : get_string(error, "field");

	for (const struct table_pair *table = tables; field && table->options; table++)
		for (int i = 0; table->fields[i].key; i++)
			if (strcmp(table->fields[i].key, field) == 0 && options_given(table->options[i].name))
				return cli_usage("option '--%s'%s", table->options[i].name, strchrnul(message, ':'));
	if (json_object_get(error, "index") && !has_string(error, "code", "NotFound"))
		put_format(error, "message", "invalid task: %s", message);
	return cli_report(reply);
}

int
task_options_check(json_t *task)
{
	json_t *request = json_pack("{s[O] sb}", "tasks", task, "dry_run", true), *reply;

	return cli_try("task.submit", request, NULL, NULL, &reply) == ZKQ_OK ? 0 : task_options_report(reply);
}
