/* SPDX-License-Identifier: Apache-2.0 */
/*
 * main.c: zkq-dispatcher(8): carries out what core/dispatcher.h wants. It decides nothing.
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
#include "dispatcher/report.h"
#include "io/listener.h"
#include "io/loop.h"
#include "io/process.h"
#include "io/random.h"
#include "io/self.h"
#include "io/spawn.h"
#include "zk/link.h"

#define LISTEN_TRIES 300 /* of 10 ms: the HTTP process of a dispatcher that was here before needs a moment to go */
#define NO_HTTP "none"
#define NAME_MAX_BYTES 128 /* stands in lists */

static struct {
	const char *name, *http_address;
	int64_t session_timeout_ms;
	int max_rate;
	uint64_t tree_memory;
} wanted;

static const char *
check_name(const char *text)
{
	char safe[NAME_MAX_BYTES + 1];
	size_t len = strlen(text);

	return len > 0 && len <= NAME_MAX_BYTES && terminal_safe(text, len, safe, sizeof safe) == len &&
		strcmp(safe, text) == 0
	    ? NULL
	    : "a name is 1 to 128 bytes of UTF-8 without control characters";
}

static const char *
check_http(const char *text)
{
	return strcmp(text, NO_HTTP) == 0 ? NULL : listener_fault(text);
}

static const struct option_row rows[] = {
	{ .name = "name",
	    .argument = "NAME",
	    .kind = OPTION_TEXT,
	    .into = &wanted.name,
	    .section = "dispatcher",
	    .check = check_name,
	    .help = "name that lists show (default: host and process id)" },
	{ .name = "session-timeout",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &wanted.session_timeout_ms,
	    .preset = "10s",
	    .min = SESSION_MIN_MS,
	    .max = SESSION_MAX_MS,
	    .section = "dispatcher",
	    .help = "ZooKeeper session time-out to ask for" },
	{ .name = "max-rate",
	    .argument = "NUMBER",
	    .kind = OPTION_NUMBER,
	    .into = &wanted.max_rate,
	    .min = 1,
	    .max = 1000000,
	    .section = "dispatcher",
	    .help = "start at most this many tasks per second, to leave room for others who use ZooKeeper (default: no "
		    "limit)" },
	{ .name = "tree-memory",
	    .argument = "SIZE",
	    .kind = OPTION_SIZE,
	    .into = &wanted.tree_memory,
	    .preset = "64M",
	    .min = 1 << 20,
	    .max = 1LL << 40,
	    .section = "dispatcher",
	    .help =
		"how much of each ZooKeeper server's heap tasks, results and dead letters can use: a quarter of it" },
	{ .name = "open",
	    .kind = OPTION_FLAG,
	    .into = &daemon_options.open,
	    .section = "dispatcher",
	    .live = true,
	    .help = "use an open tree, or without a key make one: everybody on the network can then run commands" },
	{ .name = "http-address",
	    .argument = "ADDRESS",
	    .kind = OPTION_TEXT,
	    .into = &wanted.http_address,
	    .preset = "127.0.0.1",
	    .section = "dispatcher",
	    .check = check_http,
	    .help = "address for metrics and health, HOST[:PORT] or none; without a port any free one" },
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
	.titles = { "ZooKeeper:", "Dispatcher:", "Log and others:" },
};

struct daemon {
	struct driver driver;
	struct dispatcher *dispatcher;
	struct http_process *feed; /* NULL = serves no HTTP */
	int argc;                  /* the command line, for the HTTP process */
	char **argv;
	bool makes_tree; /* where there is none */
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
		parent_keep(effect->candidate);
}

static void
on_parent(void *context, const struct raw_reply *reply)
{
	(void)context;
	if (reply->rc == RC_OK)
		log_info("tree: created what its root %s lies in", daemon_options.root);
}

/*
 * What the root lies in may be missing, such as a new chroot. What is there stays as it is; what may not be made shows
 * when the tree is.
 */
static void
make_parents(struct daemon *daemon)
{
	char path[ROOT_MAX + 1];

	snprintf(path, sizeof path, "%s", daemon_options.root);
	for (char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
		struct raw_op create = { .kind = OP_CREATE, .path = path, .acl = NODE_ROOT };
		struct raw_request request = { .kind = REQ_MULTI, .ops = &create, .op_count = 1 };

		*slash = '\0';
		link_raw(daemon->driver.link, &request, on_parent, NULL);
		*slash = '/';
	}
}

/* Ready with the first session: before, a service that depends on us would find nobody. */
static void
on_link(void *context, const struct core_event *event)
{
	struct daemon *daemon = context;
	struct core_event copy = *event;

	if (event->kind == EV_CONNECTED && event->session.fresh && daemon->makes_tree)
		make_parents(daemon);
	if (event->kind == EV_CONNECTED) {
		service_manager_ready();
		notify_send("STATUS=connected to ZooKeeper");
	} else if (event->kind == EV_DISCONNECTED || event->kind == EV_EXPIRED) {
		notify_send("STATUS=not connected to ZooKeeper");
	}
	driver_step(&daemon->driver, &copy);
}

static void
on_stop_signal(void *context)
{
	struct daemon *daemon = context;

	notify_send("STOPPING=1\nSTATUS=gives up the leadership");
	driver_step(&daemon->driver, &(struct core_event){ .kind = EV_STOP });
}

/* A leader says at once in its candidate which keys it presents; another one stands anew. */
static void
present_keys(struct daemon *daemon)
{
	struct dispatcher_view view;
	char marks[KEY_MARKS_MAX];

	if (!driver_set_keys(&daemon->driver, daemon_options.credential.keys, marks))
		return;
	log_info("dispatcher: presents the keys %s", marks[0] ? marks : "(none)");
	dispatcher_set_keys(daemon->dispatcher, marks);
	dispatcher_view(daemon->dispatcher, &view);
	if (view.role != ROLE_LEADER)
		link_new_session(daemon->driver.link);
	driver_step(&daemon->driver, &(struct core_event){ .kind = EV_TICK });
}

static void
on_reload_signal(void *context)
{
	struct daemon *daemon = context;

	log_info("dispatcher: reads its configuration again");
	daemon_options_reload(&command);
	if (daemon_keys_read("dispatcher"))
		present_keys(daemon);
	http_process_send_snapshot(daemon->feed); /* the HTTP process hears of it with a snapshot */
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
	pid_t pid = http_process_pid(daemon->feed);
	int status;

	if (pid > 0 && waitpid(pid, &status, WNOHANG) == pid)
		http_process_ended(daemon->feed, status);
}

static void
collect_metrics(void *context, struct snapshot *snapshot)
{
	struct daemon *daemon = context;

	connectivity_collect(daemon->driver.reach, snapshot);
	report_collect(daemon->dispatcher, snapshot);
}

/* Returns the listening socket, or -1: it goes on without. */
static int
listen_http(const char *name)
{
	const char *why;
	int fd;

	if (strcmp(wanted.http_address, NO_HTTP) == 0)
		return -1;
	for (int i = 1; (fd = listener_open(wanted.http_address, &why)) < 0 && errno == EADDRINUSE && i < LISTEN_TRIES;
	     i++)
		poll(NULL, 0, 10);
	if (fd < 0)
		log_warning("dispatcher %s: cannot serve HTTP at %s: %s; going on without", name, wanted.http_address,
		    why);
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
	daemon->feed = http_process_new(daemon->driver.base, &conf);
	return true;
}

/* ---- life ---- */

static bool
open_all(struct daemon *daemon, const struct dispatcher_conf *conf, int listener)
{
	const struct driver_conf driver = {
		.host = conf->host,
		.boot = conf->boot,
		.session_timeout_ms = wanted.session_timeout_ms,
		.context = daemon,
		.step = step_dispatcher,
		.carry_out = execute_effect,
		.on_link = on_link,
	};
	struct event_base *base = loop_new();

	daemon->dispatcher = dispatcher_new(conf);
	if (!base || !driver_open(&daemon->driver, base, &driver) || !open_http_process(daemon, listener))
		return false;
	service_manager_begin(base);
	return loop_signal(base, SIGTERM, on_stop_signal, daemon) == 0 &&
	    loop_signal(base, SIGINT, on_stop_signal, daemon) == 0 &&
	    loop_signal(base, SIGHUP, on_reload_signal, daemon) == 0;
}

static int
dispatcher_run(struct daemon *daemon, const struct dispatcher_conf *conf, int listener)
{
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN); /* a file at our size limit is a full disk */
	if (!open_all(daemon, conf, listener)) {
		log_error("dispatcher %s: the system does not let it start", conf->name);
		return EXIT_SYSTEM;
	}
	service_manager_connecting();
	driver_step(&daemon->driver, &(struct core_event){ .kind = EV_TICK });
	int code = driver_run(&daemon->driver);
	http_process_free(daemon->feed);
	driver_close(&daemon->driver);
	dispatcher_free(daemon->dispatcher);
	loop_free(daemon->driver.base);
	return code;
}

/* What there is to say instead of making a tree: who may do what in it is for a person to decide. NULL = make it. */
static const char *
report_missing_tree(char *text, size_t size)
{
	const struct credential *credential = &daemon_options.credential;

	if (daemon_options.open && !credential->count)
		return NULL;
	if (credential->count)
		snprintf(text, size, "no tree at %s yet: waiting for \"zkq admin init\"", daemon_options.root);
	else
		snprintf(text, size,
		    "no tree at %s, and no key: run \"sudo zkq admin init\", or start with --open to let "
		    "everybody on the network run commands here",
		    daemon_options.root);
	return text;
}

static int
dispatcher_serve(int argc, char **argv)
{
	struct daemon daemon = { .argc = argc, .argv = argv };
	char host[256], name[300], boot[BOOT_ID_SIZE], http[ADDRESS_SIZE], marks[KEY_MARKS_MAX],
	    without[1024 + ROOT_MAX];
	struct process self;

	self_host(host, sizeof host);
	bool known = process_boot_id(boot) && process_read(getpid(), &self);
	snprintf(name, sizeof name, "%s:%d", host, (int)getpid());
	acl_key_marks(daemon_options.credential.keys, marks, sizeof marks);
	struct dispatcher_conf conf = {
		.keys = marks,
		.name = wanted.name ? wanted.name : name,
		.host = host,
		.pid = getpid(),
		.boot = known ? boot : NULL,
		.start = known ? self.start : 0,
		.former = parent_candidate(),
		.seed = random_number(),
		.max_rate = wanted.max_rate,
		.tree_bytes = (int64_t)wanted.tree_memory,
		.no_tree = report_missing_tree(without, sizeof without),
		.waits_for_tree = daemon_options.credential.count > 0,
	};
	daemon.makes_tree = !conf.no_tree;
	parent_notify();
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
		command.without_files = true; /* what they say has come as options, see daemon/helper.c */
		self_set_name("zkq-http");
	} else if ((code = parent_run()) >= 0) {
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
	output_open(); /* else a socket could become what the log is written to */
	return output_close(command.program, dispatcher_start(argc, argv), EXIT_IO);
}
