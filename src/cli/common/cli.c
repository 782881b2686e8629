/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cli.c: parses the options of a command, runs it, and reports its errors.
 *
 * A process runs one command, whose state is global. Each error is one line on standard error and, with --json, also
 * one object on standard output, whose member "exit" is the exit code.
 */
#include "config.h"

#include "cli/common/cli.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/connection_rows.h"
#include "base/exit_codes.h"
#include "base/help.h"
#include "base/members.h"
#include "base/output.h"
#include "base/terminal.h"
#include "base/words.h"
#include "core/util/alloc.h"

struct settings settings;

static const struct command *running;
static struct options parsed;
static struct option_list command_line; /* the words after the command's name, in their original order */
static struct timespec start_time;
static int64_t began_ms;
static bool as_task;
static bool accepted;        /* tasks were accepted, so repeating the command would submit them twice */
static const char *location; /* see cli_set_location() */

const struct option_row connection_options[] = {
	{ ROW_ZK, .into = &settings.zk },
	{ .name = "url",
	    .argument = "URL",
	    .kind = OPTION_TEXT,
	    .into = &settings.url,
	    .env = "ZKQ_URL",
	    .env_instead = "ZKQ_ZK",
	    .secret = "#",
	    .section = "client",
	    .help = "work through zkq web at https://HOST[:PORT][/PATH] instead of ZooKeeper" },
	{ .name = "ca-file",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &settings.ca_file,
	    .section = "client",
	    .help = "certificates to trust for --url (default: $SSL_CERT_FILE, or those of the system)" },
	{ ROW_ROOT, .into = &settings.root },
	{ ROW_AUTH_FILE, .into = &settings.auth_file,
	    .help = "access key file (default: $ZKQ_AUTH, or the files in ~/.config/zkq/keys and /etc/zkq/keys)" },
	{ ROW_KERBEROS_SERVICE, .into = &settings.kerberos_service },
	{ ROW_KERBEROS_KEYTAB, .into = &settings.kerberos_keytab },
	{ .name = "timeout",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &settings.timeout_ms,
	    .preset = "10s",
	    .min = 1,
	    .max = INT_MAX,
	    .section = "client",
	    .last_wins = true,
	    .help = "how long to wait for ZooKeeper and, if given explicitly, for tasks" },
	{ ROW_CONFIG, .into = &settings.config },
	{ 0 },
};

const struct option_row common_options[] = {
	{ .name = "json", .kind = OPTION_FLAG, .into = &settings.json, .help = "print JSON" },
	{ .letter = 'o',
	    .name = "output",
	    .argument = "FIELD,...",
	    .kind = OPTION_TEXT,
	    .into = &settings.fields,
	    .last_wins = true,
	    .help = "columns to show, such as name,state" },
	{ .name = "no-header",
	    .kind = OPTION_FLAG,
	    .into = &settings.no_header,
	    .section = "client",
	    .help = "omit the header line of tables" },
	{ .name = "color",
	    .argument = "WHEN",
	    .kind = OPTION_COLOR,
	    .into = &settings.color,
	    .preset = "auto",
	    .section = "client",
	    .last_wins = true,
	    .help = "auto, always or never" },
	{ .name = "utc",
	    .kind = OPTION_FLAG,
	    .into = &settings.utc,
	    .section = "client",
	    .help = "show times in UTC, not in local time" },
	{ .letter = 'q', .name = "quiet", .kind = OPTION_FLAG, .into = &settings.quiet, .help = "print less" },
	{ .letter = 'v', .name = "verbose", .kind = OPTION_FLAG, .into = &settings.verbose, .help = "print more" },
	{ .letter = 'h', .name = "help", .kind = OPTION_HELP, .help = "print the everyday options and exit" },
	{ .name = "help-all", .kind = OPTION_HELP_ALL, .help = "print all options and exit" },
	{ .letter = 'V', .name = "version", .kind = OPTION_VERSION, .help = "print the version and exit" },
	{ 0 },
};

static const struct option_row no_options[] = { { 0 } };

/* ---- time ---- */

static int64_t
clock_ms(clockid_t clock)
{
	struct timespec now;

	clock_gettime(clock, &now);
	return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int64_t
cli_now(void)
{
	return clock_ms(CLOCK_MONOTONIC);
}

int64_t
cli_wall(void)
{
	return clock_ms(CLOCK_REALTIME);
}

int
cli_left(void)
{
	int64_t left = began_ms + settings.timeout_ms - cli_now();

	if (left < 1)
		return 1;
	return left > INT_MAX ? INT_MAX : (int)left;
}

void
cli_catch_signals(void (*on_signal)(int number))
{
	static const int numbers[] = { SIGINT, SIGTERM, SIGHUP };
	struct sigaction action = { .sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND };

	sigemptyset(&action.sa_mask);
	for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
		sigaction(numbers[i], &action, NULL);
}

/* ---- errors ---- */

int
cli_error_exit_code(int code)
{
	return code != EXIT_OK && as_task ? EXIT_ZKQ_ERROR : code;
}

void
cli_set_as_task(void)
{
	as_task = true;
}

const char *
cli_program(void)
{
	return parsed.program;
}

const char *
cli_set_location(const char *new_location)
{
	const char *previous = location;

	location = new_location;
	return previous;
}

static char *__attribute__((format(printf, 1, 2))) escape_message(const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = terminal_message(format, list);
	va_end(list);
	return text;
}

/* Prints one line on standard error. Returns the text without the prefix; the caller frees it. */
static char *__attribute__((format(printf, 1, 0))) print_message(const char *format, va_list list)
{
	char *raw = print_compose(format, list);
	char *text = escape_message("%s", raw);

	free(raw);
	if (location) {
		char *prefix = terminal_cut(location, 0);
		char *problem = text;

		text = xasprintf("%s: %s", prefix, problem);
		free(prefix);
		free(problem);
	}
	wrap_message(parsed.program, text);
	return text;
}

void
cli_message(const char *format, ...)
{
	va_list list;

	va_start(list, format);
	free(print_message(format, list));
	va_end(list);
}

void
cli_message_once(const char *format, ...)
{
	static json_t *printed; /* the set of messages */
	va_list list;

	va_start(list, format);

	char *text = print_compose(format, list);
	va_end(list);

	if (!printed)
		printed = json_object();
	if (!json_object_get(printed, text))
		cli_message("%s", text);
	json_object_set_new_nocheck(printed, text, json_true());
	free(text);
}

bool
cli_confirm(const char *format, ...)
{
	char answer[16] = "";
	va_list list;

	va_start(list, format);

	char *question = terminal_message(format, list);
	va_end(list);

	char *prompt = xasprintf("%s [y/N] ", question);

	wrap_write(stderr, prompt, 0, 0, terminal_columns(stderr));
	free(prompt);
	free(question);

	const bool answered = fgets(answer, sizeof answer, stdin) != NULL;
	return answered && (strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0);
}

json_t *
cli_error_reply(const char *code, const char *id, bool retry_safe, const char *message)
{
	json_t *reply = json_object();

	put_string(reply, "schema", "zkq.error/1");

	json_t *error = put_value(reply, "error", json_object());
	put_string(error, "code", code);
	put_format(error, "message", "%s", message);
	put_string(error, "id", id && *id ? id : NULL);
	put_bool(error, "retry_safe", retry_safe && !accepted);
	return reply;
}

void
cli_print_json(const json_t *value)
{
	output_json(stdout, value);
	putchar('\n');
}

static void
print_error(int code, const char *word, const char *id, bool retry_safe, const char *text)
{
	json_auto_t *reply = cli_error_reply(word, id, retry_safe, text);

	put_int(json_object_get(reply, "error"), "exit", code);
	if (settings.json)
		cli_print_json(reply);
}

int
cli_fail(int code, const char *word, const char *id, bool retry_safe, const char *format, ...)
{
	va_list list;

	va_start(list, format);

	char *text = print_message(format, list);
	va_end(list);
	print_error(cli_error_exit_code(code), word, id, retry_safe, text);
	free(text);
	return cli_error_exit_code(code);
}

int
cli_fail_file(int code, const char *what, const char *name)
{
	return cli_fail(code, code == EXIT_IO ? "IO" : "NoInput", NULL, true, "cannot %s %s: %s", what, name,
	    strerror(errno));
}

int
cli_sync_parent(const char *path)
{
	char *copy = xstrdup(path);
	const int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	const bool failed = fd < 0 ? errno != EACCES : fsync(fd) != 0 && errno != EINVAL;
	int code = 0;

	if (failed)
		code = cli_fail_file(EXIT_IO, "sync the directory of", path);
	if (fd >= 0)
		close(fd);
	free(copy);
	return code;
}

void
cli_accepted(void)
{
	accepted = true;
}

bool
cli_only_reads(void)
{
	return running->reads;
}

const char *
cli_changed_states(void)
{
	return running->states;
}

bool
cli_has_accepted(void)
{
	return accepted;
}

int
cli_fail_timeout(const char *id, const char *format, ...)
{
	va_list list;

	va_start(list, format);

	char *text = print_message(format, list);
	va_end(list);
	print_error(EXIT_WAIT_TIMEOUT, "WaitTimeout", id, true, text);
	free(text);
	return EXIT_WAIT_TIMEOUT;
}

static void
report_usage_error(const char *message)
{
	print_error(cli_error_exit_code(EXIT_USAGE), "Usage", NULL, true, message);
}

static void
report_configuration_error(const char *message)
{
	print_error(cli_error_exit_code(EXIT_CONFIG), "Config", NULL, true, message);
}

int
cli_vusage(const char *option, const char *format, va_list list)
{
	/* The commands in a usage error only show the syntax. */
	char *text = location ? print_compose(format, list) : xvasprintf(format, list);

	if (option) {
		char *problem = text;

		text = xasprintf(location ? "%s: %s" : "option '--%s': %s", option, problem);
		free(problem);
	}

	if (location)
		cli_fail(EXIT_DATA, "Invalid", NULL, true, "%s", text);
	else
		options_error(&parsed, "%s", text);
	free(text);
	return cli_error_exit_code(location ? EXIT_DATA : EXIT_USAGE);
}

int
cli_usage(const char *format, ...)
{
	va_list list;

	va_start(list, format);

	const int code = cli_vusage(NULL, format, list);
	va_end(list);
	return code;
}

int
cli_check_queue(const char *name)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789-_";

	if (!name)
		return 0;

	const size_t len = strlen(name);
	const bool has_valid_start = len > 0 && name[0] != '-' && name[0] != '_';

	if (has_valid_start && len <= 32 && strspn(name, letters) == len)
		return 0;
	return cli_usage(
	    "invalid queue '%.80s': expected at most 32 of a-z, 0-9, - and _, beginning with a letter or digit", name);
}

/* ---- running a command ---- */

static void
add_table(const char *title, const struct option_row *rows)
{
	int count = 0;

	while (parsed.tables[count])
		count++;
	assert(count < OPTION_TABLES_MAX);
	parsed.titles[count] = title;
	parsed.tables[count] = rows;
}

void
cli_set_command(const struct command *command)
{
	static char call[64], program[64], manual[64];
	const int first = (int)strcspn(command->name, " ");

	running = command;
	began_ms = cli_now();
	as_task = command->as_task;
	snprintf(call, sizeof call, "zkq %s", command->name);
	snprintf(program, sizeof program, "zkq %.*s", first, command->name);
	snprintf(manual, sizeof manual, "zkq-%.*s(1)", first, command->name);
	parsed = (struct options){
		.program = command->program ? command->program : program,
		.call = call,
		.usage = command->usage,
		.about = command->about,
		.notes = command->notes,
		.examples = command->examples,
		.everyday = command->everyday,
		.manual = command->manual ? command->manual : manual,
		.version = zkq_version(),
		.anywhere = !command->runs,
		.named = command->named,
		.refused = command->columns ? NULL : "output",
		.hints = command->hints,
		.more_hints = command->more_hints,
		.on_usage_error = report_usage_error,
		.on_config_error = report_configuration_error,
	};

	add_table("Options:", command->options ? command->options : no_options);
	if (command->task_options)
		add_table("Task:", command->task_options);
	if (command->task_starts)
		add_table("Start:", command->task_starts);
	if (command->job_options)
		add_table("Job:", command->job_options);
	if (!command->local)
		add_table("Connection:", connection_options);
	add_table("Common:", common_options);
}

/* In a build tree, libtool keeps the real program in .libs and its wrapper script in the parent directory. */
bool
cli_directory(char directory[PATH_MAX])
{
	ssize_t len = readlink("/proc/self/exe", directory, PATH_MAX - 1);

	if (len <= 0)
		return false;
	directory[len] = '\0';
	*strrchr(directory, '/') = '\0';

	char *last = strrchr(directory, '/');
	if (last && strcmp(last, "/.libs") == 0)
		*last = '\0';
	return true;
}

bool
cli_in_path(const char *name, char path[PATH_MAX])
{
	const char *list = getenv("PATH");

	for (const char *p = list ? list : "/usr/bin:/bin"; *p;) {
		size_t len = strcspn(p, ":");

		if (len && (size_t)snprintf(path, PATH_MAX, "%.*s/%s", (int)len, p, name) < PATH_MAX &&
		    access(path, X_OK) == 0)
			return true;
		p += len + (p[len] == ':');
	}
	return false;
}

/* Executes the command's separate program from zkq's directory or from $PATH. Returns only if that fails. */
static int
exec_external_command(const struct command *command, char **argv)
{
	char directory[PATH_MAX];
	char *path = cli_directory(directory) ? xasprintf("%s/%s", directory, command->program) : xstrdup("");

	argv[0] = (char *)command->program;
	execv(path, argv);
	execvp(command->program, argv);
	free(path);
	return cli_fail(EXIT_CONFIG, "Config", NULL, true, "cannot run %s: %s", command->program, strerror(errno));
}

void
cli_help(const struct command *command)
{
	cli_set_command(command);
	if (command->separate_program)
		exec_external_command(command, (char *[]){ NULL, (char *)"--help", NULL });
	help_print(&parsed, stdout);
}

static int
report_operand_error(const char *wanted, char **operands)
{
	if (!*wanted)
		return cli_usage("'%s': this command takes no arguments", operands[0]);
	if (operands[0])
		return cli_usage("specify only one %s", wanted);
	return cli_usage("the name of a %s is missing", wanted);
}

const struct options *
cli_options(void)
{
	return &parsed;
}

__attribute__((constructor)) static void
record_start_time(void)
{
	clock_gettime(CLOCK_REALTIME, &start_time);
}

struct timespec
cli_get_start_time(void)
{
	return start_time;
}

const struct option_list *
cli_command_line(void)
{
	return &command_line;
}

bool
cli_has_separator(char *const *operands)
{
	int first = command_line.count;

	while (*operands++)
		first--;
	return first > 0 && strcmp(command_line.items[first - 1], "--") == 0;
}

/* Options from the environment or from a configuration file also apply to the user's next command. */
static void
remember_connection(void)
{
	static char *words;

	for (const struct option_row *row = connection_options; row->name; row++) {
		if (row->kind == OPTION_TIME || !options_given(row->name))
			continue;
		const char *given = *(const char **)row->into;
		char *public = xstrndup(given, strcspn(given, row->secret ? row->secret : ""));
		char *value = shell_quote(public);
		char *before = words;

		free(public);
		words = xasprintf("%s --%s=%s", before ? before : "", row->name, value);
		free(before);
		free(value);
	}
	print_set_connection(words);
}

static void
note_default_servers(void *is_default, const struct option_row *row, const char *text, const char *from)
{
	if (row->into == &settings.zk)
		*(bool *)is_default = strcmp(from, "default") == 0;
}

int
cli_choose_transport(void)
{
	static char *address;
	const bool needs_servers = has_prefix(running->name, "admin") || options_given("unix-group");
	bool lacks_servers = false;

	if (options_given("url") && *settings.url && options_given("zk"))
		return cli_usage("--url and --zk cannot be combined; give one of them");
	if (!settings.url || !*settings.url || options_given("zk"))
		settings.url = NULL;
	options_each(&parsed, note_default_servers, &lacks_servers);

	/* The default servers could belong to another cluster than the URL. */
	if (settings.url && needs_servers && (lacks_servers || options_given("url")))
		return cli_usage("this command cannot use a URL; give the ZooKeeper servers with --zk");
	if (needs_servers)
		settings.url = NULL;
	if (!settings.url)
		return EXIT_OK;
	if (options_given("root"))
		return cli_usage(
		    "--root cannot be used with a URL, whose server has its own root; add --zk, or omit --root");

	size_t len = strcspn(settings.url, "#");

	while (len > 0 && settings.url[len - 1] == '/')
		len--;
	settings.zk = address = xstrndup(settings.url, len);
	return EXIT_OK;
}

int
cli_run(const struct command *command, int argc, char **argv)
{
	for (int i = 1; i < argc; i++)
		option_list_add(&command_line, argv[i]);
	cli_set_command(command);
	if (command->separate_program)
		return exec_external_command(command, argv);
	if (command->as_task_by && argc > 0)
		as_task = command->as_task_by(argv + 1);

	int first = options_parse(&parsed, argc, argv);
	if (first == OPTIONS_DONE)
		return EXIT_OK;
	if (first == OPTIONS_USAGE_ERROR)
		return cli_error_exit_code(EXIT_USAGE);
	if (first == OPTIONS_CONFIG_ERROR)
		return cli_error_exit_code(EXIT_CONFIG);

	if (!command->local) {
		remember_connection();

		const int code = cli_choose_transport();
		if (code != EXIT_OK)
			return code;
	}

	as_task = command->as_task;
	settings.timeout_given = options_given("timeout");
	if (settings.fields && strcmp(settings.fields, "json") == 0) { /* Accept "-o json", as kubectl does. */
		settings.json = true;
		settings.fields = NULL;
	}

	if (settings.fields && !command->columns)
		return cli_usage("--output selects table columns, but this command prints no table%s",
		    command->task_options ? "; --stdout=FILE writes the output of the task to a file" : "");
	if (command->operand && argc - first != (*command->operand ? 1 : 0))
		return report_operand_error(command->operand, argv + first);
	return command->run(argc - first, argv + first);
}

/* ---- handle ---- */

static void
on_open_tree(const char *root)
{
	cli_message("warning: you have an access key, but the tree at %s is open: every client can read and change its "
		    "tasks; see zkq doctor",
	    root);
}

static void
on_transfer_wait(const char *reason)
{
	if (!settings.quiet)
		cli_message("%s", reason);
}

int
cli_open_handle(struct zkq **handle)
{
	const struct zkq_options options = { .hosts = settings.url ? NULL : settings.zk,
		.url = settings.url,
		.ca_file = settings.ca_file,
		.root = settings.root,
		.auth_file = settings.auth_file,
		.kerberos_service = settings.kerberos_service,
		.kerberos_keytab = settings.kerberos_keytab,
		.config = settings.config,
		.session_timeout_ms = settings.session_ms,
		.timeout_ms = (int)settings.timeout_ms,
		/* With an explicit --timeout, keep trying to connect: the user may be waiting for a server to start. */
		.flags = settings.timeout_given ? ZKQ_PROBE_SERVERS : ZKQ_FAIL_FAST,
		.on_transfer_wait = on_transfer_wait,
		.on_open_tree = !has_prefix(running->name, "admin") && !running->reads ? on_open_tree : NULL };

	return zkq_open(&options, handle);
}

const char *
cli_daemon_options(char *text)
{
	size_t len = (size_t)snprintf(text, CLI_DAEMON_OPTIONS, "--zk ");

	if (settings.url)
		return strcat(text, "HOSTS");
	len += terminal_safe(settings.zk, strlen(settings.zk), text + len, CLI_DAEMON_OPTIONS / 2);
	if (strcmp(settings.root, "/zkq") != 0) {
		len += (size_t)snprintf(text + len, CLI_DAEMON_OPTIONS - len, " --root ");
		terminal_safe(settings.root, strlen(settings.root), text + len, CLI_DAEMON_OPTIONS - len);
	}
	return text;
}
