/* SPDX-License-Identifier: Apache-2.0 */
/*
 * main.c: the zkq-dispatcher(8) program. It handles options, signals and I/O; all decisions are made by the step
 * function in core/dispatcher.h.
 */
#include "config.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "base/notify.h"
#include "base/options.h"
#include "base/output.h"
#include "base/terminal.h"
#include "codec/json.h"
#include "codec/path.h"
#include "codec/raw.h"
#include "core/dispatcher.h"
#include "daemon/driver.h"
#include "daemon/helper.h"
#include "daemon/http_process.h"
#include "daemon/options.h"
#include "daemon/service_manager.h"
#include "daemon/web.h"
#include "dispatcher/parent.h"
#include "dispatcher/pins.h"
#include "dispatcher/report.h"
#include "io/listener.h"
#include "io/loop.h"
#include "io/process.h"
#include "io/random.h"
#include "io/self.h"
#include "io/spawn.h"
#include "zk/link.h"

#define LISTEN_TRIES 300 /* 10 ms apart; the previous dispatcher's HTTP process may still hold the port */
#define NO_HTTP "none"
#define NAME_MAX_BYTES 128 /* keeps listings readable */

static struct {
	const char *name, *http_address;
	int64_t session_timeout_ms;
	const char *console_url;
	int max_rate;
	uint64_t tree_memory;
} settings;

static const char *
check_url(const char *text)
{
	const bool valid = notify_target_ok(text) && strncmp(text, "http", strlen("http")) == 0 && !strpbrk(text, "?#");

	return valid ? NULL : "expected an address such as https://zkq.example.org, without the key of the link";
}

static const char *
check_name(const char *text)
{
	char safe[NAME_MAX_BYTES + 1];
	size_t len = strlen(text);

	bool valid = len > 0 && len <= NAME_MAX_BYTES && terminal_safe(text, len, safe, sizeof safe) == len &&
	    strcmp(safe, text) == 0;

	return valid ? NULL : "must be 1 to 128 bytes of UTF-8 without control characters";
}

static const char *
check_http(const char *text)
{
	return strcmp(text, NO_HTTP) == 0 ? NULL : listener_validate(text);
}

static const struct option_row rows[] = {
	{ .letter = 'n',
	    .name = "name",
	    .argument = "NAME",
	    .kind = OPTION_TEXT,
	    .into = &settings.name,
	    .section = "dispatcher",
	    .check = check_name,
	    .last_wins = true,
	    .help = "name shown in listings (default: host name and process id)" },
	{ .name = "session-timeout",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &settings.session_timeout_ms,
	    .preset = "10s",
	    .min = SESSION_MIN_MS,
	    .max = SESSION_MAX_MS,
	    .section = "dispatcher",
	    .last_wins = true,
	    .help = "ZooKeeper session timeout to request" },
	{ .name = "max-rate",
	    .argument = "NUMBER",
	    .kind = OPTION_NUMBER,
	    .into = &settings.max_rate,
	    .min = 1,
	    .max = 1000000,
	    .section = "dispatcher",
	    .last_wins = true,
	    .help =
		"start at most this many tasks per second, to limit the load on a shared ZooKeeper ensemble (default: "
		"no limit)" },
	{ .name = "console-url",
	    .argument = "URL",
	    .kind = OPTION_TEXT,
	    .into = &settings.console_url,
	    .check = check_url,
	    .section = "dispatcher",
	    .last_wins = true,
	    .help = "address of the web console, to which notifications link" },
	{ .name = "tree-memory",
	    .argument = "SIZE",
	    .kind = OPTION_SIZE,
	    .into = &settings.tree_memory,
	    .preset = "64M",
	    .min = 1 << 20,
	    .max = 1LL << 40,
	    .section = "dispatcher",
	    .last_wins = true,
	    .help = "memory for zkq's znodes; every ZooKeeper server needs 1.5 times "
		    "this, plus 100 MB, of free heap" },
	{ .name = "open",
	    .kind = OPTION_FLAG,
	    .into = &daemon_options.open,
	    .section = "dispatcher",
	    .live = true,
	    .help =
		"accept an unprotected tree, or create one if there is no access key; anyone on the network can then "
		"run commands" },
	{ .name = "http-address",
	    .argument = "ADDRESS",
	    .kind = OPTION_TEXT,
	    .into = &settings.http_address,
	    .preset = "127.0.0.1",
	    .section = "dispatcher",
	    .check = check_http,
	    .help = "address for metrics and health checks, HOST[:PORT] or none (default port: any free port)" },
	{ 0 },
};

static struct options command = {
	.program = "zkq-dispatcher",
	.call = "zkq-dispatcher",
	.usage = "zkq-dispatcher [OPTIONS]",
	.about = "assign waiting tasks to workers",
	.everyday = "Options: zk root name max-rate tree-memory http-address config verbose",
	.examples = "zkq-dispatcher --zk zk1:2181,zk2:2181,zk3:2181",
	.manual = "zkq-dispatcher(8)",
	.service = true,
	.version = PACKAGE_VERSION,
	.tables = { daemon_zk_rows, rows, daemon_common_rows },
	.titles = { "ZooKeeper:", "Dispatcher:", "Logging and other options:" },
};

struct daemon {
	struct driver driver;
	struct dispatcher *dispatcher;
	struct pins *pins;
	struct http_process *http_process; /* NULL if HTTP is not served */
	int argc;                          /* the command line, for the HTTP process */
	char **argv;
	bool creates_tree; /* create the tree if it does not exist */
};

static void
step_dispatcher(void *context, const struct core_event *event, struct plan *plan)
{
	dispatcher_step(((struct daemon *)context)->dispatcher, event, plan);
}

static void
execute_effect(void *context, const struct effect *effect)
{
	struct daemon *daemon = context;

	if (effect->kind == FX_EXIT)
		driver_end(&daemon->driver, effect->exit_code);
	else if (effect->kind == FX_CANDIDATE)
		parent_save_candidate(effect->candidate);
}

static void
on_ancestor_created(void *context, const struct raw_reply *reply)
{
	(void)context;
	if (reply->rc == RC_OK)
		log_info("tree: created a missing parent znode of %s", daemon_options.root);
}

/*
 * Creates the ancestors of the root znode, which may be missing, for example with a new chroot. Errors are ignored:
 * existing znodes are left unchanged, and a permission error is reported when the tree itself is created.
 */
static void
create_ancestors(struct daemon *daemon)
{
	char path[ROOT_MAX + 1];

	snprintf(path, sizeof path, "%s", daemon_options.root);
	for (char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
		struct raw_op create = { .kind = OP_CREATE, .path = path, .acl = NODE_ROOT };
		struct raw_request request = { .kind = REQ_MULTI, .ops = &create, .op_count = 1 };

		*slash = '\0';
		link_raw(daemon->driver.link, &request, on_ancestor_created, NULL);
		*slash = '/';
	}
}

/*
 * Handles a ZooKeeper event. Readiness is reported with the first session, so that dependent services do not start
 * before the dispatcher is reachable.
 */
static void
on_link(void *context, const struct core_event *event)
{
	struct daemon *daemon = context;
	struct core_event copy = *event;

	if (event->kind == EV_CONNECTED && event->session.fresh && daemon->creates_tree)
		create_ancestors(daemon);
	if (event->kind == EV_CONNECTED) {
		service_manager_ready();
		notify_send("STATUS=connected to ZooKeeper");
	} else if (event->kind == EV_DISCONNECTED || event->kind == EV_EXPIRED) {
		notify_send("STATUS=not connected to ZooKeeper");
	}
	driver_step(&daemon->driver, &copy);
}

static void
on_keys(void *context, const struct keys *keys)
{
	struct daemon *daemon = context;

	(void)keys;
	pins_drive(daemon->pins, dispatcher_role(daemon->dispatcher) == ROLE_LEADER);
}

static void
on_stop_signal(void *context)
{
	struct daemon *daemon = context;

	notify_send("STOPPING=1\nSTATUS=resigning leadership");
	driver_step(&daemon->driver, &(struct core_event){ .kind = EV_STOP });
}

/*
 * Switches to the reloaded access keys, if they have changed. The leader updates the key list in its candidate znode; a
 * standby dispatcher rejoins the election with a new session.
 */
static void
apply_keys(struct daemon *daemon)
{
	char marks[KEY_FINGERPRINTS_MAX];

	if (!driver_set_keys(&daemon->driver, daemon_options.credential.keys, marks))
		return;
	log_info("dispatcher: now using the access keys %s", marks[0] ? marks : "(none)");
	dispatcher_set_keys(daemon->dispatcher, marks);
	if (dispatcher_role(daemon->dispatcher) != ROLE_LEADER)
		link_new_session(daemon->driver.link);
	driver_step(&daemon->driver, &(struct core_event){ .kind = EV_TICK });
}

static void
on_reload_signal(void *context)
{
	struct daemon *daemon = context;

	log_info("dispatcher: reloading the configuration");
	daemon_options_reload(&command);
	if (daemon_keys_read("dispatcher"))
		apply_keys(daemon);
	http_process_send_snapshot(daemon->http_process); /* the snapshot carries the new log settings */
}

/* ---- the HTTP process ---- */

static char **
build_arguments(void *context, int *count)
{
	struct daemon *daemon = context;

	return options_arguments(&command, daemon->argc, daemon->argv, count);
}

static void
on_child(void *context)
{
	struct daemon *daemon = context;
	pid_t pid = http_process_pid(daemon->http_process);
	int status;

	if (pid > 0 && waitpid(pid, &status, WNOHANG) == pid)
		http_process_ended(daemon->http_process, status);
}

static void
collect_metrics(void *context, struct snapshot *snapshot)
{
	struct daemon *daemon = context;

	connectivity_collect(daemon->driver.connectivity, snapshot);
	report_collect(daemon->dispatcher, snapshot);
}

/* Returns the listening socket, or -1 if HTTP is disabled or unavailable. The dispatcher then runs without HTTP. */
static int
listen_http(const char *name)
{
	const char *why;
	int fd;

	if (strcmp(settings.http_address, NO_HTTP) == 0)
		return -1;
	for (int i = 1;
	     (fd = listener_open(settings.http_address, &why)) < 0 && errno == EADDRINUSE && i < LISTEN_TRIES; i++)
		poll(NULL, 0, 10);
	if (fd < 0)
		log_warning("dispatcher %s: cannot serve HTTP at %s: %s; continuing without metrics and health checks",
		    name, settings.http_address, why);
	return fd;
}

static bool
open_http_process(struct daemon *daemon, int listener)
{
	struct http_process_conf conf = {
		.owner = "dispatcher",
		.listener = listener,
		.context = daemon,
		.arguments = build_arguments,
		.collect = collect_metrics,
	};

	if (listener < 0)
		return true;
	if (spawn_init() != 0 || loop_signal(daemon->driver.base, SIGCHLD, on_child, daemon) != 0)
		return false;
	daemon->http_process = http_process_new(daemon->driver.base, &conf);
	return true;
}

/* ---- startup and shutdown ---- */

static bool
open_all(struct daemon *daemon, const struct dispatcher_conf *conf, int listener)
{
	const struct driver_conf driver = {
		.host = conf->host,
		.boot = conf->boot,
		.session_timeout_ms = settings.session_timeout_ms,
		.context = daemon,
		.step = step_dispatcher,
		.execute_effect = execute_effect,
		.on_link = on_link,
		.on_keys = on_keys,
	};
	struct event_base *base = loop_new();

	daemon->dispatcher = dispatcher_new(conf);
	if (!base || !driver_open(&daemon->driver, base, &driver) || !open_http_process(daemon, listener))
		return false;
	daemon->pins = pins_new(&daemon->driver);
	service_manager_begin(base);
	return loop_signal(base, SIGTERM, on_stop_signal, daemon) == 0 &&
	    loop_signal(base, SIGINT, on_stop_signal, daemon) == 0 &&
	    loop_signal(base, SIGHUP, on_reload_signal, daemon) == 0;
}

static int
dispatcher_run(struct daemon *daemon, const struct dispatcher_conf *conf, int listener)
{
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN); /* treat the file size limit like a full disk */
	if (!open_all(daemon, conf, listener)) {
		log_error("dispatcher %s: cannot start: out of system resources; check the limits on open files and "
			  "memory",
		    conf->name);
		return EXIT_SYSTEM;
	}
	service_manager_connecting();
	driver_step(&daemon->driver, &(struct core_event){ .kind = EV_TICK });
	int code = driver_run(&daemon->driver);
	http_process_free(daemon->http_process);
	driver_close(&daemon->driver);
	pins_free(daemon->pins);
	dispatcher_free(daemon->dispatcher);
	loop_free(daemon->driver.base);
	return code;
}

/*
 * Returns the message to log if the tree does not exist, formatted in text, or NULL if the dispatcher should create the
 * tree. It does so only with --open and no access key, because access control is the operator's decision.
 */
static const char *
missing_tree_message(char *text, size_t size)
{
	const struct credential *credential = &daemon_options.credential;

	if (daemon_options.open && !credential->count)
		return NULL;
	if (credential->count)
		snprintf(text, size, "no tree at %s yet: waiting for \"zkq admin init\"", daemon_options.root);
	else
		snprintf(text, size,
		    "no tree at %s, and no key: run \"sudo zkq admin init\", or start with --open to let anyone on "
		    "the network run commands here",
		    daemon_options.root);
	return text;
}

static int
dispatcher_serve(int argc, char **argv)
{
	struct daemon daemon = { .argc = argc, .argv = argv };
	char host[256], name[300], boot[BOOT_ID_SIZE], http[ADDRESS_SIZE], marks[KEY_FINGERPRINTS_MAX],
	    no_tree[1024 + ROOT_MAX];
	struct process self;

	self_host(host, sizeof host);
	bool known = process_boot_id(boot) && process_read(getpid(), &self);
	snprintf(name, sizeof name, "%s:%d", host, (int)getpid());
	acl_key_fingerprints(daemon_options.credential.keys, marks, sizeof marks);
	struct dispatcher_conf conf = {
		.keys = marks,
		.name = settings.name ? settings.name : name,
		.host = host,
		.pid = getpid(),
		.boot = known ? boot : NULL,
		.start = known ? self.start : 0,
		.former = parent_candidate(),
		.seed = random_number(),
		.console_url = settings.console_url,
		.version = PACKAGE_VERSION,
		.max_rate = settings.max_rate,
		.tree_bytes = (int64_t)settings.tree_memory,
		.no_tree = missing_tree_message(no_tree, sizeof no_tree),
		.waits_for_tree = daemon_options.credential.count > 0,
	};
	daemon.creates_tree = !conf.no_tree;
	parent_log_restart();
	int listener = listen_http(conf.name);
	if (listener >= 0 && listener_address(listener, host, http)) {
		conf.http = http;
		log_info("dispatcher %s: HTTP at %s", conf.name, http);
	}
	return dispatcher_run(&daemon, &conf, listener);
}

static int
dispatcher_start(int argc, char **argv)
{
	bool http = argc > 1 && strcmp(argv[1], HELPER_HTTP) == 0;
	int code;

	if (http) {
		argv[1] = argv[0];
		argv++;
		argc--;
		command.without_files = true; /* settings from files arrive as options; see daemon/helper.c */
		self_set_name("zkq-http");
	} else {
		loop_defer_signal(SIGHUP); /* a reload must not kill a dispatcher that is starting */
		if ((code = parent_run()) >= 0)
			return code;
	}
	if ((code = daemon_options_parse(&command, argc, argv)) >= 0)
		return code;
	if (http)
		return web_run(command.program, HELPER_SOCKET, HELPER_LISTENER);
	notify_open();
	if ((code = daemon_options_read(&command, "dispatcher", true)) >= 0)
		return code;
	if (daemon_options.check) {
		daemon_options_print(&command, stdout);
		return EXIT_OK;
	}
	return dispatcher_serve(argc, argv);
}

int
main(int argc, char **argv)
{
	output_open(); /* otherwise a socket could take the place of a closed stderr and receive the log */
	return output_close(command.program, dispatcher_start(argc, argv), EXIT_IO);
}
