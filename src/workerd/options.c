/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "workerd/options.h"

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
#include "core/limits.h"
#include "core/model/lease.h"
#include "daemon/options.h"
#include "io/listener.h"
#include "io/self.h"
#include "workerd/secrets.h"

#define SLOTS_MAX 4096
#define LOAD_MAX 1000
#define IDLE_EXIT_MIN_MS 1000 /* the leader needs time to assign the first task */
#define IDLE_EXIT_MAX_MS (366LL * 24 * 3600 * 1000)
#define LOST_AFTER_MAX_MS (24LL * 3600 * 1000)

struct worker_options worker_options = { .drain_deadline_ms = -1 };
static struct worker_options *const options = &worker_options;

/* What the options say that are not taken as they are. */
static struct {
	const char *name, *queues, *user, *state_dir, *work_dir, *max_load, *secrets, *image_command;
	struct option_list resources, labels;
} wanted;

static const char *
check_name(const char *text)
{
	return worker_name_ok(text) ? NULL : "a worker name is at most 64 letters, digits, - and _";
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
				return "a queue is there twice";
		text += len;
		if (*text == '\0')
			return NULL;
	}
}

static const char *
check_user(const char *text)
{
	return strcmp(text, USERS_OWN) == 0
	    ? "that is the user of the worker itself, who can read all output; use another"
	    : !*text || text[0] == '-' || strpbrk(text, ":/ \t\n") ? "must be the name of a user"
								   : NULL;
}

static const char *
check_load(const char *text)
{
	char *end;
	double load = strtod(text, &end);

	/* Digits and a point only: strtod() reads "inf" and "0x1", too. */
	return *text && !*end && strspn(text, "0123456789.") == strlen(text) && load > 0 && load <= LOAD_MAX
	    ? NULL
	    : "must be a number above 0, as 1.5, at most 1000";
}

static const char *
check_lost_after(const char *text)
{
	static char why[96];
	char smallest[DURATION_SIZE];
	int64_t ms;

	if (duration_parse(text, &ms) || ms >= lease_smallest_lost_after())
		return NULL; /* what is no time is told of by others */
	duration_exact(lease_smallest_lost_after(), smallest);
	snprintf(why, sizeof why, "too short to renew a lease in; the shortest that works is %s", smallest);
	return why;
}

static const char *
check_location(const char *text)
{
	return location_ok(text) ? NULL : LOCATION_PHRASE;
}

static const struct option_row rows[] = {
	{ .name = "name",
	    .argument = "NAME",
	    .kind = OPTION_TEXT,
	    .into = &wanted.name,
	    .section = "worker",
	    .check = check_name,
	    .help = "name of the worker (default: the host name, with dashes for dots)" },
	{ .name = "slots",
	    .argument = "NUMBER",
	    .kind = OPTION_NUMBER,
	    .into = &worker_options.slots,
	    .min = 1,
	    .max = SLOTS_MAX,
	    .section = "worker",
	    .help = "number of slots; a task needs one, or what it asks for (default: one for each\nprocessor that the "
		    "worker may "
		    "use)" },
	{ .name = "resource",
	    .argument = "LIST",
	    .kind = OPTION_LIST,
	    .into = &wanted.resources,
	    .section = "worker",
	    .check = capacity_check_resources,
	    .help = "what else there is for tasks: gpu[0,1],licence(5),mem(12G)\n"
		    "(default: the memory that the worker may use, and its GPUs)" },
	{ .name = "label",
	    .argument = "LIST",
	    .kind = OPTION_LIST,
	    .into = &wanted.labels,
	    .section = "worker",
	    .check = capacity_check_labels,
	    .help = "what tasks can ask for with --where: zone=eu,ssd" },
	{ .name = "weight",
	    .argument = "NUMBER",
	    .kind = OPTION_NUMBER,
	    .into = &worker_options.weight,
	    .min = 1,
	    .max = WEIGHT_MAX,
	    .section = "worker",
	    .help = "share of tasks, compared to other workers (default: number of slots)" },
	{ .name = "location",
	    .argument = "PLACE",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.location,
	    .section = "worker",
	    .check = check_location,
	    .help = "place of the worker, /eu/fr/par1 or LATITUDE,LONGITUDE, for tasks that use --near" },
	{ .name = "queues",
	    .argument = "NAME,...",
	    .kind = OPTION_TEXT,
	    .into = &wanted.queues,
	    .preset = "default",
	    .section = "worker",
	    .check = check_queues,
	    .live = true,
	    .help = "queues to serve" },
	{ .name = "user",
	    .argument = "NAME",
	    .kind = OPTION_TEXT,
	    .into = &wanted.user,
	    .section = "worker",
	    .each = "queue",
	    .live = true,
	    .check = check_user,
	    .help = "user as whom tasks run, if root starts the worker (default: none, and then it refuses to\nstart; "
		    "if others "
		    "start it: their own)" },
	{ .name = "secrets",
	    .argument = "NAME=FILE,...",
	    .kind = OPTION_TEXT,
	    .into = &wanted.secrets,
	    .section = "worker",
	    .each = "queue",
	    .live = true,
	    .check = secrets_check,
	    .help = "secrets that tasks of these queues can ask for with --secret (default: none)" },
	{ .name = "image-command",
	    .argument = "COMMAND",
	    .kind = OPTION_TEXT,
	    .into = &wanted.image_command,
	    .section = "worker",
	    .each = "queue",
	    .live = true,
	    .help = "runs tasks that have an --image; the image and their command are appended\n(default: "
		    "none, and such tasks run on other workers)" },
	{ .name = "lost-after",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &worker_options.lost_after_ms,
	    .preset = "30s",
	    .min = 1,
	    .max = LOST_AFTER_MAX_MS,
	    .section = "worker",
	    .check = check_lost_after,
	    .help = "when its session is lost, wait this long before its exclusive tasks run elsewhere" },
	{ .name = "session-timeout",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &worker_options.session_timeout_ms,
	    .preset = "10s",
	    .min = SESSION_MIN_MS,
	    .max = SESSION_MAX_MS,
	    .section = "worker",
	    .help = "ZooKeeper session time-out to ask for" },
	{ .name = "state-dir",
	    .argument = "DIRECTORY",
	    .kind = OPTION_TEXT,
	    .into = &wanted.state_dir,
	    .section = "worker",
	    .help =
		"where output is kept (default: /var/lib/zkq-worker/NAME for root, else $XDG_STATE_HOME/zkq/NAME)" },
	{ .name = "work-dir",
	    .argument = "DIRECTORY",
	    .kind = OPTION_TEXT,
	    .into = &wanted.work_dir,
	    .section = "worker",
	    .help = "working directory of tasks that name none (default: the home of their user; if\nothers than root "
		    "start the worker: "
		    "work in the state directory)" },
	{ .name = "open",
	    .kind = OPTION_FLAG,
	    .into = &daemon_options.open,
	    .section = "worker",
	    .live = true,
	    .help = "with a key, also use an open tree: everybody on the network can then run commands here" },
	{ .name = "drain-deadline",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &worker_options.drain_deadline_ms,
	    .section = "worker",
	    .live = true,
	    .help = "let tasks go on for this time after SIGTERM (default: as long as they take)" },
	{ .name = "idle-exit",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &worker_options.idle_exit_ms,
	    .min = IDLE_EXIT_MIN_MS,
	    .max = IDLE_EXIT_MAX_MS,
	    .section = "worker",
	    .help = "exit with status 0 after this time without a task (default: never)" },
	{ .name = "max-load",
	    .argument = "NUMBER",
	    .kind = OPTION_TEXT,
	    .into = &wanted.max_load,
	    .section = "worker",
	    .check = check_load,
	    .help = "take no new tasks above this load average per processor (default: no limit)" },
	{ .name = "min-memory",
	    .argument = "SIZE",
	    .kind = OPTION_SIZE,
	    .into = &worker_options.min_memory_bytes,
	    .section = "worker",
	    .help = "... with less memory available (default: no limit)" },
	{ .name = "min-disk",
	    .argument = "SIZE",
	    .kind = OPTION_SIZE,
	    .into = &worker_options.min_disk_bytes,
	    .section = "worker",
	    .help = "... with less room for output on the disk (default: 1 MiB)" },
	{ .name = "health-command",
	    .argument = "COMMAND",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.health_command,
	    .section = "worker",
	    .help = "... while this, run by the shell every minute, fails (default: none)" },
	{ .name = "http-address",
	    .argument = "ADDRESS",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.http_address,
	    .section = "worker",
	    .check = listener_fault,
	    .help = "address for output, metrics and health, HOST[:PORT] (default: the address used to reach "
		    "ZooKeeper,\nport 9797, or a free port if that is in use)" },
	{ .name = "runner",
	    .argument = "SOCKET",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.runner,
	    .help = "only run tasks, for a coordinator that attaches to this Unix socket" },
	{ .name = "attach",
	    .argument = "SOCKET",
	    .kind = OPTION_TEXT,
	    .into = &worker_options.attach,
	    .help = "only coordinate the tasks of the runner at this Unix socket" },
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
	.titles = { "ZooKeeper:", "Worker:", "Log and others:" },
};

static int
options_invalid(const char *option, const char *value, const char *why)
{
	options_error(&command, "--%s: %s: %s", option, value, why);
	return EXIT_USAGE;
}

/*
 * Applies one key of a section [queue NAME], which is served even if "queues" lacks it. context points to the key's
 * offset.
 */
static void
on_queue_setting(void *context, const char *name, const char *text)
{
	int i = 0;

	while (i < options->served_count && strcmp(options->served[i].queue, name) != 0)
		i++;
	if (i == QUEUES_MAX || !queue_name_ok(name)) {
		log_error("worker %s: [queue %s]: %s; it is not served", options->name, name,
		    i == QUEUES_MAX ? "too many queues" : "no queue can have that name");
		return;
	}
	/* The secrets of [worker] are only for its "queues", so that a new section does not give them away. */
	if (i == options->served_count)
		options->served[options->served_count++] =
		    (struct served){ .queue = name, .user = wanted.user, .image_command = wanted.image_command };
	*(const char **)((char *)&options->served[i] + *(size_t *)context) = text;
}

/* Those of "queues", which check_queues() has looked at, then those that have a section. */
static void
read_queues(void)
{
	static char queues[QUEUES_MAX * (QUEUE_NAME_MAX + 1) + 1];
	char *name, *rest = queues;

	snprintf(queues, sizeof queues, "%s", wanted.queues);
	options->served_count = 0;
	while ((name = strsep(&rest, ",")) && options->served_count < QUEUES_MAX)
		options->served[options->served_count++] = (struct served){ .queue = name,
			.user = wanted.user,
			.secrets = wanted.secrets,
			.image_command = wanted.image_command };
	options_each_named("queue", "user", on_queue_setting, &(size_t){ offsetof(struct served, user) });
	options_each_named("queue", "secrets", on_queue_setting, &(size_t){ offsetof(struct served, secrets) });
	options_each_named("queue", "image-command", on_queue_setting,
	    &(size_t){ offsetof(struct served, image_command) });
}

static int
read_name(void)
{
	char host[256];

	if (wanted.name) {
		snprintf(options->name, sizeof options->name, "%s", wanted.name);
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
		return options_invalid("name", host, "the host name cannot be used as name; give another");
	return EXIT_OK;
}

static int
read_directories(void)
{
	const char *base = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
	int len;

	if (wanted.state_dir && !*wanted.state_dir)
		return options_invalid("state-dir", "''", "must be the path of a directory");
	if (wanted.work_dir && !*wanted.work_dir)
		return options_invalid("work-dir", "''", "must be the path of a directory");
	if (wanted.state_dir)
		len = snprintf(options->state_dir, sizeof options->state_dir, "%s", wanted.state_dir);
	else if (geteuid() == 0)
		len = snprintf(options->state_dir, sizeof options->state_dir, "/var/lib/zkq-worker/%s", options->name);
	else if (base && base[0] == '/')
		len = snprintf(options->state_dir, sizeof options->state_dir, "%s/zkq/%s", base, options->name);
	else
		len = snprintf(options->state_dir, sizeof options->state_dir, "%s/.local/state/zkq/%s",
		    home ? home : "", options->name);
	if (len <= 0 || (size_t)len >= sizeof options->state_dir)
		return options_invalid("state-dir", options->state_dir, "too long");
	/* Where tasks are other users each is in its home: what is the worker's is closed to them. */
	if (!wanted.work_dir && geteuid() == 0)
		return EXIT_OK;
	if (wanted.work_dir)
		len = snprintf(options->work_dir, sizeof options->work_dir, "%s", wanted.work_dir);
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
	if ((code = daemon_options_read(&command, who, with_credential)) >= 0)
		return code;
	if (!options->slots)
		options->slots = self_cpus();
	const char *why = capacity_read(&wanted.resources, &wanted.labels, &options->capacity);
	if (why)
		return options_invalid("resource", "with those of the configuration", why);
	options->max_load = wanted.max_load ? strtod(wanted.max_load, NULL) : 0;
	if (options->health_command && !*options->health_command)
		options->health_command = NULL;
	if (options->runner && options->attach)
		return options_invalid("attach", options->attach, "another process than the --runner");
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
	return EXIT_OK;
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
