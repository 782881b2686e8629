/* SPDX-License-Identifier: Apache-2.0 */
/*
 * main.c: finds the command of the zkq program and runs it. The link zkq-submit behaves like "zkq submit".
 */
#include "config.h"

#include <errno.h>
#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/complete.h"
#include "base/conf.h"
#include "base/exit_codes.h"
#include "base/members.h"
#include "base/output.h"
#include "base/words.h"
#include "cli/common/call.h"
#include "cli/common/cli.h"
#include "cli/common/fatal.h"
#include "cli/complete.h"
#include "cli/configuration.h"
#include "core/util/alloc.h"

/* The commands, in the order of --help-all. */
/* clang-format off */
#define EACH_COMMAND(X) \
	X(submit) X(run) X(status) X(show) X(explain) X(logs) X(get) \
	X(wait) X(cancel) X(update) X(hold) X(release) X(migrate) \
	X(cron_set) X(cron_list) X(cron_show) X(cron_run) X(cron_cancel) X(cron_pause) \
	X(cron_resume) X(cron_remove) X(cron_apply) X(cron_export) X(cron_import) \
	X(retry) X(dismiss) \
	X(results) X(usage) X(notify) \
	X(worker_list) X(worker_show) X(worker_drain) X(worker_resume) X(worker_remove) \
	X(queue_list) X(queue_show) X(queue_create) X(queue_pause) X(queue_resume) X(queue_set) \
	X(queue_remove) X(prune) \
	X(limit_list) X(limit_set) X(limit_remove) \
	X(web) X(token) X(ping) X(doctor) \
	X(admin_init) X(admin_secure) X(admin_key) X(admin_export) X(admin_import) X(admin_fsck) X(admin_reset_store) \
	X(dev)
/* clang-format on */

#define DECLARE(name) extern const struct command command_##name;
EACH_COMMAND(DECLARE)
#define LIST(name) &command_##name,
static const struct command *const commands[] = { EACH_COMMAND(LIST) };

#define COMMANDS ((int)(sizeof commands / sizeof commands[0]))

/* "zkq help TOPIC" shows the manual page zkq-TOPIC. */
#define GUIDE_TOPICS "tutorial cookbook files pipelines schedules jobs yaml hooks"
#define EVERYDAY_TOPICS "failures console glossary"
#define OPERATION_TOPICS "install kubernetes security users sharing history"
#define LIMIT_TOPICS "limits known-problems guarantees"
#define PROGRAMMING_TOPICS "python workflows http api znodes"
#define TOPICS GUIDE_TOPICS " " EVERYDAY_TOPICS " " OPERATION_TOPICS " " LIMIT_TOPICS " " PROGRAMMING_TOPICS

/* tests/lint/options checks that this text names every command, and that it fits on a screen. */
static void
print_help(FILE *out)
{
	print_format(out,
	    "Usage: zkq COMMAND [OPTIONS] [ARGUMENTS]\n"
	    "Run commands on many machines, with Apache ZooKeeper as the only service.\n"
	    "\n"
	    "Run:      run       run a command or pipeline.yaml, and show its output\n"
	    "          submit    submit a task or job, and print its id\n"
	    "          cron      run commands on a schedule\n"
	    "Inspect:  status    list tasks\n"
	    "          logs      show the output of a task\n"
	    "          explain   explain why a task is waiting, and what to do\n"
	    "          web       serve the web console and the HTTP API\n"
	    "Control:  cancel    cancel waiting or running tasks\n"
	    "          retry     submit failed tasks again\n"
	    "Operate:  worker    list, drain and resume workers\n"
	    "          queue     list, create, pause and configure queues\n"
	    "          doctor    diagnose problems of the cluster and suggest fixes\n"
	    "Also:     show wait get results update hold release migrate dismiss\n"
	    "          usage limit prune notify ping token admin dev\n"
	    "\n"
	    "Examples:\n"
	    "  zkq dev -- zkq run -- uname -a     (starts a private cluster to try zkq)\n"
	    "  zkq submit ./job.sh && zkq logs -f last\n"
	    "\n"
	    "Guides: zkq help tutorial, zkq help cookbook, zkq help pipelines\n"
	    "More: zkq help COMMAND, zkq --help-all. Manual: zkq(1), zkq(7)\n");
}

static void
print_all_commands(void)
{
	print_out("Usage: zkq COMMAND [OPTIONS] [ARGUMENTS]\n"
		  "       zkq --check-config [-c FILE]\n"
		  "       zkq help COMMAND | TOPIC\n"
		  "\n"
		  "Commands:\n");
	for (int i = 0; i < COMMANDS; i++)
		print_out("  %-17s  %s\n", commands[i]->name, commands[i]->about);
	print_out("\nTopics: " GUIDE_TOPICS "\n        " EVERYDAY_TOPICS "\n        " OPERATION_TOPICS
		  "\n        " LIMIT_TOPICS "\n        " PROGRAMMING_TOPICS "\nManual: zkq(1), zkq(7)\n");
}

/* Returns whether word is the command name, or its first word, as "queue" is for "queue pause". */
static bool
begins_with(const char *name, const char *word)
{
	size_t len = strlen(word);

	return strncmp(name, word, len) == 0 && (name[len] == '\0' || name[len] == ' ');
}

/*
 * Looks up the command that is named by word and, for a group such as "queue", by next. A group without a subcommand
 * means its "list" command. Returns NULL if there is no match. Sets *words to the number of words used, and *group to
 * whether word names a group.
 */
static const struct command *
find_command(const char *word, const char *next, int *words, bool *group)
{
	const struct command *list = NULL;

	*words = 1;
	*group = false;
	if (*word == '\0' || strchr(word, ' '))
		return NULL;
	for (int i = 0; i < COMMANDS; i++) {
		const char *name = commands[i]->name;

		if (!begins_with(name, word))
			continue;
		if (!strchr(name, ' '))
			return commands[i];
		*group = true;
		const char *second = strchr(name, ' ') + 1;
		if (next && strcmp(next, second) == 0) {
			*words = 2;
			return commands[i];
		}
		if (strcmp(second, "list") == 0 && (!next || next[0] == '-'))
			list = commands[i];
	}
	return list;
}

/* Writes the subcommands of a group to text: "list, show, create". */
static void
group_words(const char *word, char *text, size_t size)
{
	size_t used = 0;

	text[0] = '\0';
	for (int i = 0; i < COMMANDS; i++) {
		const char *second = strchr(commands[i]->name, ' ');

		if (second && begins_with(commands[i]->name, word) && used < size)
			used += (size_t)snprintf(text + used, size - used, "%s%s", used ? ", " : "", second + 1);
	}
}

static bool
has_subcommands(const char *group)
{
	char words[256];

	group_words(group, words, sizeof words);
	return strchr(words, ',') != NULL;
}

static void
print_group_help(const char *word)
{
	print_out("Usage: zkq %s COMMAND [OPTIONS] [ARGUMENTS]\n\nCommands:\n", word);
	for (int i = 0; i < COMMANDS; i++)
		if (begins_with(commands[i]->name, word))
			print_out("  %-17s  %s\n", commands[i]->name, commands[i]->about);
	print_out("\nMore: zkq help %s COMMAND. Manual: zkq-%s(1)\n", word, word);
}

/* The names that other tools use for our commands. */
struct alias {
	const char *names; /* separated by spaces; NULL ends a table */
	const char *meant;
};

static const struct alias command_aliases[] = {
	{ "ps ls list top jobs squeue qstat sacct tasks", "status" },
	{ "kill rm stop abort delete scancel qdel", "cancel" },
	{ "log output tail cat", "logs" },
	{ "describe inspect info get scontrol", "show" },
	{ "add push enqueue start sbatch qsub", "submit" },
	{ "exec srun", "run" },
	{ "restart rerun requeue", "retry" },
	{ "why", "explain" },
	{ "check health", "doctor" },
	{ "init", "admin init" },
	{ "fsck", "admin fsck" },
	{ "node nodes host hosts sinfo", "worker" },
	{ "partition partitions", "queue" },
	{ "drain undrain", "worker" },
	{ "pause resume", "queue" },
	{ "unhold", "release" },
	{ "schedule schedules crontab timer timers cronjob cronjobs", "cron" },
	{ "version", "--version" },
	{ "config", "--check-config" },
	{ 0 },
};

static const struct alias subcommand_aliases[] = {
	{ "ls ps status", "list" },
	{ "get describe info", "show" },
	{ "add new make", "create" },
	{ "stop suspend hold", "pause" },
	{ "start unpause undrain continue", "resume" },
	{ "config configure update edit add new make create", "set" },
	{ "rm del delete", "remove" },
	{ "evict", "drain --mode=kill --then=exit" },
	{ 0 },
};

#define BACKFILL_ADVICE "'zkq cron run --date=FIRST..LAST NAME' runs a schedule for past dates"

/* The commands of other tools that correspond to an option or to several commands of zkq. */
static const struct missing_command {
	const char *group; /* "" for a first word */
	const char *names; /* separated by spaces */
	const char *advice;
} missing_commands[] = {
	{ "", "backfill", BACKFILL_ADVICE },
	{ "", "history",
	    "'zkq status --history' lists past tasks, and 'zkq cron show NAME' the past runs of a schedule" },
	{ "", "login logout signin auth",
	    "zkq reads an access key or a token from a file or from ZKQ_AUTH; 'zkq token --new' creates a personal "
	    "token, as 'zkq help users' explains" },
	{ "", "validate lint",
	    "'zkq submit --dry-run FILE' checks a script or a pipeline, 'zkq cron apply --dry-run FILE' a file of "
	    "schedules, and 'zkq --check-config' the configuration" },
	{ "", "whoami",
	    "'zkq --check-config' shows your cluster and access keys, and 'zkq queue list' the queues that you may "
	    "read" },
	{ "cron", "backfill", BACKFILL_ADVICE },
	{ "cron", "history", "'zkq cron show NAME' lists the past runs of a schedule" },
	{ "cron", "log logs", "'zkq logs NAME' shows the latest run of a schedule" },
	{ "cron", "next",
	    "'zkq cron list' shows the next run of each schedule, and 'zkq cron show --count=N NAME' the next runs of "
	    "one" },
	{ "cron", "validate lint", "'zkq cron apply --dry-run FILE' checks a file of schedules" },
};

/* Returns what to use in place of a command, or of a subcommand unless group is "". name and the result may be NULL. */
static const char *
find_advice(const char *group, const char *name)
{
	for (size_t i = 0; name && i < sizeof missing_commands / sizeof *missing_commands; i++)
		if (strcmp(missing_commands[i].group, group) == 0 && has_word(missing_commands[i].names, name))
			return missing_commands[i].advice;
	return NULL;
}

/* Returns the command of a group whose second word is the first of text, or NULL. */
static const struct command *
find_subcommand(const char *group, const char *text)
{
	for (int i = 0; i < COMMANDS; i++) {
		const char *space = strchr(commands[i]->name, ' ');

		if (space && begins_with(commands[i]->name, group) && begins_with(text, space + 1))
			return commands[i];
	}
	return NULL;
}

/* Returns our words for another tool's name of a command, or of a subcommand unless group is NULL. May return NULL. */
static const char *
translate_alias(const char *wanted, const char *group)
{
	const struct alias *aliases = group ? subcommand_aliases : command_aliases;

	for (const struct alias *alias = aliases; alias->names; alias++)
		if (has_word(alias->names, wanted) && (!group || find_subcommand(group, alias->meant)))
			return alias->meant;
	return NULL;
}

/* Returns the command, or the subcommand of group, that the user probably meant by wanted; "" if none is similar. */
static const char *
suggest_command(const char *wanted, const char *group, struct nearest *nearest)
{
	const char *meant = translate_alias(wanted, group);

	if (meant)
		return meant;

	*nearest = (struct nearest){ .wanted = wanted };
	for (int i = 0; i < COMMANDS; i++) {
		const char *name = commands[i]->name;
		char first[32];

		snprintf(first, sizeof first, "%.*s", (int)strcspn(name, " "), name);
		if (!group)
			nearest_consider(nearest, first);
		else if (strcmp(first, group) == 0)
			nearest_consider(nearest, strchr(name, ' ') + 1);
	}
	return nearest->name;
}

/*
 * Returns the command that word, or next in a group, is another tool's name for. Only commands that change nothing are
 * run on such a guess; for the others, the result is NULL and the user gets a suggestion.
 */
static const struct command *
find_alias(const char *word, const char *next, bool group)
{
	const char *meant = NULL;
	char name[64];

	if (!group)
		meant = translate_alias(word, NULL);
	else if (next)
		meant = translate_alias(next, word);
	if (!meant)
		return NULL;

	if (group)
		snprintf(name, sizeof name, "%s %s", word, meant);
	else
		snprintf(name, sizeof name, "%s", meant);
	for (int i = 0; i < COMMANDS; i++)
		if (commands[i]->reads && strcmp(commands[i]->name, name) == 0)
			return commands[i];
	return NULL;
}

static int
report_unknown_command(const char *word, const char *next, bool group)
{
	char text[512], safe[1024], words[256];
	struct nearest nearest;
	const char *advice = group ? find_advice(word, next) : find_advice("", word);
	const char *meant = "";

	if (!group)
		meant = suggest_command(word, NULL, &nearest);
	else if (next)
		meant = suggest_command(next, word, &nearest);

	if (group && next)
		snprintf(text, sizeof text, "%s %s", word, next);
	else
		snprintf(text, sizeof text, "%s", word);
	terminal_safe(text, strlen(text), safe, sizeof safe);
	group_words(word, words, sizeof words);
	if (word[0] == '-')
		print_format(stderr,
		    "zkq: '%s': only --help, --version and connection options may precede the command; put "
		    "other options after it\n",
		    safe);
	else if (advice)
		print_format(stderr, "zkq: no command '%s'; %s\n", safe, advice);
	else if (*meant && group)
		print_format(stderr, "zkq: no command '%s'; did you mean 'zkq %s %s'? See zkq %s --help\n", safe, word,
		    meant, word);
	else if (*meant)
		print_format(stderr, "zkq: no command '%s'; did you mean 'zkq %s'? See zkq --help\n", safe, meant);
	else if (group)
		print_format(stderr, "zkq: no command '%s'; the subcommands are %s; try 'zkq %s --help'\n", safe, words,
		    word);
	else
		print_format(stderr, "zkq: no command '%s'; try 'zkq --help'\n", safe);
	return EXIT_USAGE;
}

static bool
asks_for_help(const char *word)
{
	return has_word("--help -h", word);
}

/* A bare group such as "zkq queue" runs its list command. On a terminal, also mention the other subcommands. */
static void
hint_group(const char *word)
{
	char words[256];

	group_words(word, words, sizeof words);
	fflush(stdout);
	if (has_subcommands(word) && isatty(STDOUT_FILENO) && isatty(STDERR_FILENO))
		print_format(stderr, "zkq: subcommands of '%s': %s; see 'zkq %s --help'\n", word, words, word);
}

/* zkq --check-config is parsed like a command, so that it validates every key of the configuration files. */
static bool check_config;

static const struct option_row check_options[] = {
	{ .name = "check-config",
	    .kind = OPTION_FLAG,
	    .into = &check_config,
	    .help = "check the configuration, print what is in effect, and exit" },
	{ .name = "queue",
	    .argument = "QUEUE",
	    .kind = OPTION_TEXT,
	    .into = &(const char *){ NULL },
	    .env = "ZKQ_QUEUE",
	    .section = "client",
	    .help = "with --check-config: the default queue" },
	{ 0 },
};

static int
cmd_check(int argc, char **argv)
{
	if (argc > 0)
		return cli_usage("%s: write the command before its options", argv[0]);
	if (!check_config)
		return cli_usage("a command is missing");
	return cli_check_configuration();
}

static const struct command command_check = {
	.name = "--check-config",
	.program = "zkq",
	.about = "validate and print the configuration",
	.usage = "zkq --check-config [OPTIONS]",
	.everyday = "Options: config json",
	.examples = "zkq --check-config",
	.manual = "zkq(1), zkq.conf(5)",
	.runs = true,
	.options = check_options,
	.run = cmd_check,
};

/* Replaces this process with man(1). Returns only if that fails. */
static int
show_topic(const char *topic)
{
	const char *path = getenv("MANPATH");
	char page[32], bin[PATH_MAX];

	/* Prefer the pages of this installation, wherever it is. An empty element stands for the default path. */
	if (cli_directory(bin)) {
		char *joined = xasprintf("%s/../share/man:%s", bin, path ? path : "");

		setenv("MANPATH", joined, 1);
		free(joined);
	}
	snprintf(page, sizeof page, "zkq-%s", topic);
	signal(SIGPIPE, SIG_DFL);
	execlp("man", "man", page, (char *)NULL);
	print_format(stderr, "zkq: cannot show the manual page %s: man: %s; install the package man-db\n", page,
	    strerror(errno));
	return EXIT_NO;
}

static int
run_help(int argc, char **argv)
{
	int words;
	bool group;

	if (argc == 0) {
		print_help(stdout);
		return EXIT_OK;
	}

	if (has_word(TOPICS, argv[0]))
		return show_topic(argv[0]);

	const struct command *command = find_command(argv[0], argv[1], &words, &group);
	if (group && argc == 1 && has_subcommands(argv[0])) {
		print_group_help(argv[0]);
		return EXIT_OK;
	}

	if (!command)
		return report_unknown_command(argv[0], argc > 1 ? argv[1] : NULL, group);
	cli_help(command);
	return EXIT_OK;
}

/* Returns whether the first argument of zkq selects command_check. */
static bool
starts_check(const char *word)
{
	return has_prefix(word, "--c") || has_prefix(word, "-c");
}

/* Offers the subcommands of a group, or the first words of all commands if group is NULL. */
static void
offer_commands(const char *group)
{
	for (int i = 0; i < COMMANDS; i++) {
		const char *name = commands[i]->name;
		const char *second = strchr(name, ' ');
		char first[32], subcommands[256];

		snprintf(first, sizeof first, "%.*s", (int)strcspn(name, " "), name);
		group_words(first, subcommands, sizeof subcommands);
		if (!group)
			complete_offer(first, second ? subcommands : commands[i]->about);
		else if (strcmp(first, group) == 0)
			complete_offer(second + 1, commands[i]->about);
	}
}

/* Completes the word after "zkq", or with help after "zkq help". */
static void
complete_first_word(const char *prefix, bool help)
{
	complete_begin("words", prefix);
	offer_commands(NULL);
	if (help) {
		complete_offer_words(TOPICS);
	} else if (prefix[0] != '-') {
		complete_offer("help", "describe a command, or show a manual page");
	} else {
		complete_offer_option(check_options);
		/* The options without a variable print the help or the version, and need no command. */
		for (const struct option_row *row = common_options; row->name; row++)
			if (!row->into)
				complete_offer_option(row);
	}
}

static const struct command *completed_command;

static void
on_placeholder(const struct completion *completion)
{
	cli_complete(completed_command, completion);
}

static void
list_connecting_commands(void)
{
	static const char *names[COMMANDS + 1];
	int count = 0;

	for (int i = 0; i < COMMANDS; i++)
		if (!commands[i]->local)
			names[count++] = commands[i]->name;
	print_set_commands(names);
}

/* Runs a command, or completes its arguments if the shell asks for that. Returns the exit code. */
static int
run_command(const struct command *command, int argc, char **argv)
{
	if (!command->separate_program && argc > 1 && complete_requested(argv[1])) {
		completed_command = command;
		cli_set_command(command);
		complete_arguments(cli_options(), argc - 1, argv + 1, on_placeholder);
		return EXIT_OK;
	}

	list_connecting_commands();
	return cli_run(command, argc, argv);
}

/* argv[0] is the option --complete. Completes the name of a command, or passes the option on to the command. */
static int
run_completion(int argc, char **argv)
{
	const int cursor = complete_cursor(argc, argv);
	const bool help = cursor > 1 && strcmp(argv[1], "help") == 0;
	const int first = help ? 2 : 1;
	int words;
	bool group;

	if (cursor == first)
		complete_first_word(argv[cursor], help);
	if (cursor <= first)
		return EXIT_OK;

	const struct command *command = find_command(argv[first], argv[first + 1], &words, &group);
	if (group && cursor == first + 1 && argv[cursor][0] != '-') {
		complete_begin("words", argv[cursor]);
		offer_commands(argv[first]);
		return EXIT_OK;
	}

	if (help)
		return EXIT_OK;
	if (starts_check(argv[1])) {
		command = &command_check;
		words = 0;
	} else if (!command) {
		command = find_alias(argv[1], argv[2], group);
		words = group ? 2 : 1;
	}

	if (!command)
		return EXIT_OK;

	/* The option takes the place of the last word of the command's name, and becomes its first argument. */
	argv[words] = argv[0];
	return run_command(command, argc - words + 1, argv + words - 1);
}

/* word begins with a dash, as in -z, --zk or --zk=HOSTS. */
static bool
is_connection_option(const char *word)
{
	const size_t len = strcspn(word, "=");

	for (const struct option_row *row = connection_options; row->name; row++) {
		const bool is_long = word[1] == '-' && len == 2 + strlen(row->name) && has_prefix(word + 2, row->name);
		const bool is_short = row->letter && word[1] == row->letter && !word[2];

		if (is_long || is_short)
			return true;
	}
	return false;
}

/* Returns the number of words with connection options before the command, as in "zkq --url URL status". */
static int
count_leading_options(int argc, char **argv)
{
	int count = 0;

	while (count < argc && argv[count][0] == '-') {
		if (!is_connection_option(argv[count]))
			return 0;
		count += strchr(argv[count], '=') ? 1 : 2;
	}
	return count < argc ? count : 0;
}

/* Turns "cron --url URL list" into "--url URL cron list". Returns the number of words that were moved. */
static int
move_options_before_group(int argc, char **argv)
{
	const int count = count_leading_options(argc - 1, argv + 1);
	char *name = argv[0];
	int words;
	bool group;

	find_command(name, NULL, &words, &group);
	if (!group || !count || argv[1 + count][0] == '-')
		return 0;
	memmove(argv, argv + 1, (size_t)count * sizeof *argv);
	argv[count] = name;
	return count;
}

/* argv holds the arguments after the program name. */
static int
dispatch_command(int argc, char **argv)
{
	int words;
	bool group;
	int leading = count_leading_options(argc, argv);

	if (leading < argc)
		leading += move_options_before_group(argc - leading, argv + leading);
	argc -= leading;
	argv += leading;
	if (argc == 0) {
		print_help(stderr);
		return EXIT_USAGE;
	}

	if (has_word("--version -V", argv[0])) {
		print_out("zkq (zkq) %s\nLicence: Apache-2.0\n", zkq_version());
		return EXIT_OK;
	}

	if (asks_for_help(argv[0]))
		return run_help(0, NULL);
	if (strcmp(argv[0], "--help-all") == 0) {
		print_all_commands();
		return EXIT_OK;
	}

	if (strcmp(argv[0], "help") == 0)
		return run_help(argc - 1, argv + 1);
	if (complete_requested(argv[0]))
		return run_completion(argc, argv);
	if (starts_check(argv[0]))
		return run_command(&command_check, argc + 1, argv - 1);

	const struct command *command = find_command(argv[0], argv[1], &words, &group);
	if (group && argc > 1 && has_subcommands(argv[0]) &&
	    (asks_for_help(argv[1]) || strcmp(argv[1], "--help-all") == 0))
		return run_help(1, argv);
	if (!command) {
		command = find_alias(argv[0], argv[1], group);
		words = group ? 2 : 1;
	}

	if (!command)
		return report_unknown_command(argv[0], argc > 1 ? argv[1] : NULL, group);

	const char *name = argv[0];
	char **rest = argv + words - leading;

	/* The leading options move over the name, next to the other arguments. The command ignores its argv[0]. */
	memmove(rest, argv - leading, (size_t)leading * sizeof *argv);

	const int code = run_command(command, argc - words + leading + 1, rest - 1);
	if (group && argc == 1)
		hint_group(name);
	return code;
}

static int
run_submit_link(int argc, char **argv)
{
	static struct command command;

	command = command_submit;
	command.program = "zkq-submit";
	return run_command(&command, argc, argv);
}

int
main(int argc, char **argv)
{
	json_set_alloc_funcs(xmalloc, free);
	output_open();
	if (!setlocale(LC_CTYPE, "C.UTF-8"))
		setlocale(LC_CTYPE, "");

	if (argc > 0 && strcmp(basename(argv[0]), "zkq-submit") == 0)
		return cli_finish(run_submit_link(argc, argv));
	return cli_finish(dispatch_command(argc - 1, argv + 1));
}
