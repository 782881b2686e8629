/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.c: the option table of zkq-worker, and the defaults that are derived from it; see options.h.
 */
#include "config.h"

#include "workerd/common/options.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/log.h"
#include "base/options.h"
#include "codec/path.h"
#include "codec/placing.h"
#include "core/model/lease.h"
#include "core/model/limits.h"
#include "daemon/options.h"
#include "io/listener.h"
#include "io/self.h"
#include "workerd/common/processes.h"
#include "workerd/common/secrets.h"
#include "workerd/common/variables.h"

#define SLOTS_MAX 4096
#define LOAD_MAX 1000
#define IDLE_EXIT_MIN_MS 1000 /* the leader needs time to assign the first task */
#define IDLE_EXIT_MAX_MS (366LL * 24 * 3600 * 1000)
#define LOST_AFTER_MAX_MS (24LL * 3600 * 1000)

struct worker_options worker_options = { .drain_deadline_ms = -1 };
static struct worker_options *const options = &worker_options;

/* Raw option values that must be parsed further, or completed with defaults, before they go into worker_options. */
static struct {
	const char *name, *queues, *user, *state_dir, *work_dir, *max_load, *secrets, *image_command;
	struct option_list resources, labels;
} raw;

static const char *
check_name(const char *text)
{
	return worker_name_ok(text) ? NULL : "a worker name must have at most 64 letters, digits, - and _";
}

static const char *
check_queues(const char *text)
{
	char name[QUEUE_NAME_MAX + 1];
	const char *all = text;
	int count = 0;

	for (;; text++) {
		size_t len = strcspn(text, ",");

		snprintf(name, sizeof name, "%.*s", (int)len, text);
		if (len > QUEUE_NAME_MAX || !queue_name_ok(name))
			return "a queue name is at most 32 of a-z, 0-9, - and _, beginning with a letter or digit";
		if (++count > QUEUES_MAX)
			return "too many queues";
		for (const char *other = all; other < text; other += strcspn(other, ",") + 1)
			if (strcspn(other, ",") == len && strncmp(other, text, len) == 0)
				return "a queue is listed twice";
		text += len;
		if (*text == '\0')
			return NULL;
	}
}

static const char *
check_user(const char *text)
{
	if (strcmp(text, WORKER_USER) == 0)
		return "is the worker's own user, which can read all task output; choose another user";
	if (!*text || text[0] == '-' || strpbrk(text, ":/ \t\n"))
		return "must be the name of a user";
	return NULL;
}

static const char *
check_load(const char *text)
{
	char *end;
	double load = strtod(text, &end);

	/* Allow only digits and a decimal point, because strtod() also accepts "inf" and "0x1". */
	return *text && !*end && strspn(text, "0123456789.") == strlen(text) && load > 0 && load <= LOAD_MAX
	    ? NULL
	    : "must be a number above 0 and at most 1000, such as 1.5";
}

static const char *
check_lost_after(const char *text)
{
	static char why[96];
	char smallest[DURATION_SIZE];
	int64_t ms;

	if (duration_parse(text, &ms) || ms >= lease_smallest_lost_after())
		return NULL; /* the option parser reports an invalid duration itself */
	duration_exact(lease_smallest_lost_after(), smallest);
	snprintf(why, sizeof why, "too short to renew the lease; the minimum is %s", smallest);
	return why;
}

static const char *
check_location(const char *text)
{
	return location_ok(text) ? NULL : LOCATION_PHRASE;
}

static const struct option_row rows[] = {
	{ .letter = 'n',
	    .name = "name",
	    .argument = "NAME",
	    .kind = OPTION_TEXT,
	    .into = &raw.name,
	    .section = "worker",
	    .check = check_name,
	    .last_wins = true,
	    .help = "worker name (default: the host name, with dots replaced by dashes)" },
	{ .name = "slots",
	    .argument = "NUMBER",
	    .kind = OPTION_NUMBER,
	    .into = &worker_options.slots,
	    .min = 1,
	    .max = SLOTS_MAX,
	    .section = "worker",
	    .last_wins = true,
	    .help = "number of task slots; a task uses one unless it requests more (default: the number of available "
		    "CPUs)" },
	{ .name = "resource",
	    .argument = "LIST",
	    .kind = OPTION_LIST,
	    .into = &raw.resources,
	    .section = "worker",
	    .check = capacity_check_resources,
	    .help = "other resources for tasks, such as gpu[0,1],licence(5),mem(12G) (default: the available memory "
		    "and the detected GPUs)" },
	{ .name = "label",
	    .argument = "LIST",
	    .kind = OPTION_LIST,
	    .into = &raw.labels,
	    .section = "worker",
	    .check = capacity_check_labels,
	    .help = "labels that tasks can select with --where, such as zone=eu,ssd" },
	{ .name = "weight",
	    .argument = "NUMBER",
	    .kind = OPTION_NUMBER,
	    .into = &worker_options.weight,
	    .min = 1,
	    .max = WEIGHT_MAX,
	    .section = "worker",
	    .last_wins = true,
	    .help = "share of tasks relative to other workers (default: the number of slots)" },
	{ .name = "location",
	    .argument = "PLACE",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.location,
	    .section = "worker",
	    .check = check_location,
	    .last_wins = true,
	    .help = "location for tasks that use --near, as /eu/fr/par1 or LATITUDE,LONGITUDE" },
	{ .name = "queues",
	    .argument = "QUEUE,...",
	    .kind = OPTION_TEXT,
	    .into = &raw.queues,
	    .preset = "default",
	    .section = "worker",
	    .check = check_queues,
	    .live = true,
	    .help = "queues to serve" },
	{ .letter = 'u',
	    .name = "user",
	    .argument = "NAME",
	    .kind = OPTION_TEXT,
	    .into = &raw.user,
	    .section = "worker",
	    .each = "queue",
	    .live = true,
	    .check = check_user,
	    .last_wins = true,
	    .help = "run tasks as this user; required if the worker runs as root (default: the worker's own user)" },
	{ .name = "secrets",
	    .argument = "NAME=FILE,...",
	    .kind = OPTION_TEXT,
	    .into = &raw.secrets,
	    .section = "worker",
	    .each = "queue",
	    .live = true,
	    .check = secrets_check,
	    .help = "secrets that tasks of these queues can request with --secret (default: none)" },
	{ .name = "env-file",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.env_file,
	    .section = "worker",
	    .live = true,
	    .help = "variables for all tasks without an --image, with one NAME=VALUE on each line (default: none)" },
	{ .name = "image-command",
	    .argument = "COMMAND",
	    .kind = OPTION_TEXT,
	    .into = &raw.image_command,
	    .section = "worker",
	    .each = "queue",
	    .live = true,
	    .help = "command that runs tasks with an --image; the image and the task's command are appended (default: "
		    "none; such tasks run on other workers)" },
	{ .name = "lost-after",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &worker_options.lost_after_ms,
	    .preset = "30s",
	    .min = 1,
	    .max = LOST_AFTER_MAX_MS,
	    .section = "worker",
	    .check = check_lost_after,
	    .last_wins = true,
	    .help = "time after losing the session before this worker's exclusive tasks may run elsewhere" },
	{ .name = "session-timeout",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &worker_options.session_timeout_ms,
	    .preset = "10s",
	    .min = SESSION_MIN_MS,
	    .max = SESSION_MAX_MS,
	    .section = "worker",
	    .last_wins = true,
	    .help = "ZooKeeper session timeout to request" },
	{ .name = "state-dir",
	    .argument = "DIRECTORY",
	    .kind = OPTION_TEXT,
	    .into = &raw.state_dir,
	    .section = "worker",
	    .last_wins = true,
	    .help = "directory for task output (default: /var/lib/zkq-worker/NAME for root, otherwise "
		    "$XDG_STATE_HOME/zkq/NAME)" },
	{ .name = "work-dir",
	    .argument = "DIRECTORY",
	    .kind = OPTION_TEXT,
	    .into = &raw.work_dir,
	    .section = "worker",
	    .last_wins = true,
	    .help = "default working directory of tasks (default: the home directory of the task's user if the worker "
		    "runs as root, otherwise work in the state directory)" },
	{ .name = "open",
	    .kind = OPTION_FLAG,
	    .into = &daemon_options.open,
	    .section = "worker",
	    .live = true,
	    .help = "accept an unprotected tree despite having an access key; anyone on the network can then run "
		    "commands here" },
	{ .name = "drain-deadline",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &worker_options.drain_deadline_ms,
	    .section = "worker",
	    .live = true,
	    .last_wins = true,
	    .help = "stop running tasks this long after SIGTERM (default: wait until they finish)" },
	{ .name = "idle-exit",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &worker_options.idle_exit_ms,
	    .min = IDLE_EXIT_MIN_MS,
	    .max = IDLE_EXIT_MAX_MS,
	    .section = "worker",
	    .last_wins = true,
	    .help = "exit with status 0 after this time without a task (default: never)" },
	{ .name = "max-load",
	    .argument = "NUMBER",
	    .kind = OPTION_TEXT,
	    .into = &raw.max_load,
	    .section = "worker",
	    .check = check_load,
	    .last_wins = true,
	    .help = "accept no new tasks above this load average per CPU (default: no limit)" },
	{ .name = "min-memory",
	    .argument = "SIZE",
	    .kind = OPTION_SIZE,
	    .into = &worker_options.min_memory_bytes,
	    .section = "worker",
	    .last_wins = true,
	    .help = "accept no new tasks with less available memory than this (default: no limit)" },
	{ .name = "min-disk",
	    .argument = "SIZE",
	    .kind = OPTION_SIZE,
	    .into = &worker_options.min_disk_bytes,
	    .section = "worker",
	    .last_wins = true,
	    .help = "accept no new tasks with less free disk space for output than this (default: 1 MiB)" },
	{ .name = "cache-size",
	    .argument = "SIZE",
	    .kind = OPTION_SIZE,
	    .into = &worker_options.cache_bytes,
	    .preset = "64G",
	    .section = "worker",
	    .last_wins = true,
	    .help = "disk space for downloaded input, and as much again for shared files" },
	{ .name = "health-command",
	    .argument = "COMMAND",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.health_command,
	    .section = "worker",
	    .help = "shell command to run every minute; accept no new tasks while it fails (default: none)" },
	{ .name = "http-address",
	    .argument = "ADDRESS",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.http_address,
	    .section = "worker",
	    .check = listener_validate,
	    .help = "address for task output, metrics and health checks, HOST[:PORT] (default: the address used to "
		    "reach ZooKeeper, with port 9797, or a free port if that is in use)" },
	{ .name = "runner",
	    .argument = "SOCKET",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.runner,
	    .help = "run only the runner, and accept a coordinator on this Unix socket" },
	{ .name = "attach",
	    .argument = "SOCKET",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.attach,
	    .help = "run only the coordinator, for the runner at this Unix socket" },
	{ 0 },
};

static struct options command = {
	.program = "zkq-worker",
	.call = "zkq-worker",
	.usage = "zkq-worker [OPTIONS]",
	.about = "run the tasks that the dispatcher assigns to this machine",
	.everyday = "Options: zk name slots queues label user config check-config verbose",
	.examples = "zkq-worker --zk zk1:2181,zk2:2181,zk3:2181 --slots 4 --label ssd",
	.manual = "zkq-worker(8)",
	.version = PACKAGE_VERSION,
	.service = true,
	.tables = { daemon_zk_rows, rows, daemon_common_rows },
	.titles = { "ZooKeeper:", "Worker:", "Logging and other options:" },
};

static int
options_invalid(const char *option, const char *value, const char *why)
{
	options_error(&command, "--%s: %s: %s", option, value, why);
	return EXIT_USAGE;
}

static struct served *
find_served(const char *queue)
{
	for (int i = 0; i < options->served_count; i++)
		if (strcmp(options->served[i].queue, queue) == 0)
			return &options->served[i];
	return NULL;
}

/* A queue with a section [queue NAME] is served even if the option "queues" does not list it. */
static void
on_queue_section(const char *name)
{
	const bool is_full = options->served_count == QUEUES_MAX;

	if (find_served(name))
		return;
	if (is_full || !queue_name_ok(name)) {
		log_error("worker %s: [queue %s]: %s; it is not served", options->name, name,
		    is_full ? "too many queues" : "invalid queue name");
		return;
	}
	/*
	 * The secrets of [worker] apply only to the queues in "queues", so that adding a section does not expose them.
	 */
	options->served[options->served_count++] =
	    (struct served){ .queue = name, .user = raw.user, .image_command = raw.image_command };
}

/* Applies one setting of a section [queue NAME]. context points to the offset of the setting in struct served. */
static void
on_queue_setting(void *context, const char *name, const char *text)
{
	struct served *served = find_served(name);

	if (served)
		*(const char **)((char *)served + *(size_t *)context) = text;
}

/* Builds the list of served queues: first those of the option "queues", then those that have their own section. */
static void
read_queues(void)
{
	static char queues[QUEUES_MAX * (QUEUE_NAME_MAX + 1) + 1];
	char *name, *rest = queues;

	snprintf(queues, sizeof queues, "%s", raw.queues);
	options->served_count = 0;
	while ((name = strsep(&rest, ",")) && options->served_count < QUEUES_MAX)
		options->served[options->served_count++] = (struct served){
			.queue = name, .user = raw.user, .secrets = raw.secrets, .image_command = raw.image_command
		};
	options_each_section("queue", on_queue_section);
	options_each_named("queue", "user", on_queue_setting, &(size_t){ offsetof(struct served, user) });
	options_each_named("queue", "secrets", on_queue_setting, &(size_t){ offsetof(struct served, secrets) });
	options_each_named("queue", "image-command", on_queue_setting,
	    &(size_t){ offsetof(struct served, image_command) });
}

static int
read_name(void)
{
	char host[256];

	if (raw.name) {
		snprintf(options->name, sizeof options->name, "%s", raw.name);
		return EXIT_OK;
	}
	if (gethostname(host, sizeof host) != 0)
		host[0] = '\0';
	host[sizeof host - 1] = '\0';
	snprintf(options->name, sizeof options->name, "%.*s", WORKER_NAME_MAX, host);
	for (char *c = options->name; *c; c++) {
		if (*c == '.')
			*c = '-';
	}
	if (!worker_name_ok(options->name))
		return options_invalid("name", host,
		    "the host name is not a valid worker name; choose one with --name");
	return EXIT_OK;
}

static int
read_directories(void)
{
	const char *base = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
	int len;

	if (raw.state_dir && !*raw.state_dir)
		return options_invalid("state-dir", "''", "must be the path of a directory");
	if (raw.work_dir && !*raw.work_dir)
		return options_invalid("work-dir", "''", "must be the path of a directory");
	if (raw.state_dir)
		len = snprintf(options->state_dir, sizeof options->state_dir, "%s", raw.state_dir);
	else if (geteuid() == 0)
		len = snprintf(options->state_dir, sizeof options->state_dir, "/var/lib/zkq-worker/%s", options->name);
	else if (base && base[0] == '/')
		len = snprintf(options->state_dir, sizeof options->state_dir, "%s/zkq/%s", base, options->name);
	else
		len = snprintf(options->state_dir, sizeof options->state_dir, "%s/.local/state/zkq/%s",
		    home ? home : "", options->name);
	if (len <= 0 || (size_t)len >= sizeof options->state_dir)
		return options_invalid("state-dir", options->state_dir, "too long");
	/*
	 * Under root, tasks run as other users and cannot write to the state directory, so they default to their home
	 * directory.
	 */
	if (!raw.work_dir && geteuid() == 0)
		return EXIT_OK;
	if (raw.work_dir)
		len = snprintf(options->work_dir, sizeof options->work_dir, "%s", raw.work_dir);
	else
		len = snprintf(options->work_dir, sizeof options->work_dir, "%s/work", options->state_dir);
	if (len <= 0 || (size_t)len >= sizeof options->work_dir)
		return options_invalid("work-dir", options->work_dir, "too long");
	return EXIT_OK;
}

static int
read_all(bool with_credential)
{
	char who[WORKER_NAME_MAX + 16];
	int code;

	if ((code = read_name()) != EXIT_OK || (code = read_directories()) != EXIT_OK)
		return code;
	read_queues();
	snprintf(who, sizeof who, "worker %s", options->name);
	daemon_options.key_name = "worker";
	if ((code = daemon_options_read(&command, who, with_credential)) >= 0)
		return code;
	if (!options->slots)
		options->slots = self_cpus();
	const char *why = capacity_read(&raw.resources, &raw.labels, &options->capacity);
	if (why)
		return options_invalid("resource", "combined with the configuration file", why);
	options->max_load = raw.max_load ? strtod(raw.max_load, NULL) : 0;
	if (options->health_command && !*options->health_command)
		options->health_command = NULL;
	if (options->runner && options->attach)
		return options_invalid("attach", options->attach, "cannot be combined with --runner");
	command.silent = options->runner;
	self_host(options->host, sizeof options->host);
	return EXIT_OK;
}

int
worker_options_read(int argc, char **argv, bool with_files, bool with_credential)
{
	int code;

	command.without_files = !with_files;
	if ((code = daemon_options_parse(&command, argc, argv)) >= 0)
		return code;
	options->argc = argc;
	options->argv = argv;
	if ((code = read_all(with_credential)) != EXIT_OK)
		return code;
	if (!daemon_options.check)
		return -1;
	daemon_options_print(&command, stdout);
	return variables_load(options->env_file) ? EXIT_OK : EXIT_CONFIG;
}

bool
worker_options_reload(void)
{
	if (!daemon_options_reload(&command))
		return false;
	read_queues();
	return true;
}

char **
worker_options_arguments(void *context, int *count)
{
	(void)context;
	return options_arguments(&command, options->argc, options->argv, count);
}
