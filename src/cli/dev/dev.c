/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq dev runs a private cluster in the foreground: the system's ZooKeeper on a free loopback port, dispatchers,
 * workers, the store and the web console. Their files are in one temporary directory, which is removed at the end.
 */
#include "config.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <limits.h>
#include <linux/magic.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/call.h"
#include "cli/dev/children.h"
#include "core/util/alloc.h"

#define DIRECTORY_PREFIX "zkq-dev-" /* of the temporary directory; random letters follow */
/* a directory whose lock file is newer than this is not stale: its creator may not have locked it yet */
#define LOCK_GRACE_S 10
#define DEBIAN_JAR "/usr/share/java/zookeeper.jar"
#define DEBIAN_CLASSES DEBIAN_JAR ":/usr/share/java/slf4j-log4j12.jar:/usr/share/java/log4j-1.2.jar"
/*
 * The timeout for the start of ZooKeeper, and again for that of the daemons. A process that fails exits, so this only
 * ends a hang. The JVM needs about two seconds of CPU time, which a busy machine spreads over a minute.
 */
#define READY_MS (5 * 60 * 1000)
#define NOTICE_MS 15000                  /* after which a terminal shows what is being waited for */
#define KEEP_HISTORY_S (400 * 24 * 3600) /* as in the instructions for an installation */
#define QUERY_MAX_S 16                   /* the longest timeout of a query, during which signals wait */
#define CREATE_TREE_S 60                 /* likewise for creating the tree */
#define PORT_TRIES 3                     /* another process may take the free port before ZooKeeper binds it */
#define SESSION "2s"                     /* short, so that the user soon sees the effect of killing a daemon */
#define LOST_AFTER "2s"
#define IGNORED '-' /* replaces the first letter in the name of a ZooKeeper that failed to start */
#define TICK_MS 200 /* a session lasts 2 to 20 ticks */

static int dispatcher_count, worker_count, slots;
static bool open_to_all;
static const char *pids_file, *queues;

static const struct option_row options[] = {
	{ .name = "dispatchers",
	    .argument = "N",
	    .kind = OPTION_NUMBER,
	    .into = &dispatcher_count,
	    .preset = "1",
	    .min = 0,
	    .max = 20,
	    .last_wins = true,
	    .help = "number of dispatchers, named d1, d2, ..." },
	{ .name = "workers",
	    .argument = "N",
	    .kind = OPTION_NUMBER,
	    .into = &worker_count,
	    .preset = "1",
	    .min = 0,
	    .max = 50,
	    .last_wins = true,
	    .help = "number of workers, named w1, w2, ..." },
	{ .name = "slots",
	    .argument = "N",
	    .kind = OPTION_NUMBER,
	    .into = &slots,
	    .min = 1,
	    .max = 1000,
	    .last_wins = true,
	    .help = "slots of each worker (number of CPUs)" },
	{ .name = "queues",
	    .argument = "QUEUE,...",
	    .kind = OPTION_TEXT,
	    .into = &queues,
	    .preset = "default",
	    .help = "queues that the workers serve" },
	{ .name = "open",
	    .kind = OPTION_FLAG,
	    .into = &open_to_all,
	    .help = "use no access key, so that zkCli works without addauth" },
	{ .name = "pids",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &pids_file,
	    .help = "write the name and process id of each daemon to FILE" },
	{ 0 },
};

static struct {
	char directory[PATH_MAX];
	char bin[PATH_MAX]; /* directory of zkq and its links */
	char dispatcher[PATH_MAX], worker[PATH_MAX], java[PATH_MAX];
	char *classes;                 /* the class path of ZooKeeper */
	struct child_process *console; /* NULL = zkq-web is not installed or has not been started */
	struct child_process *store;   /* the same for zkq-store */
	char version[32];              /* of ZooKeeper */
	char leader[64];
	int port;
	bool wrote_pids; /* otherwise the file of --pids is not ours to remove */
	bool in_memory;  /* the temporary directory is on tmpfs */
	int signal;      /* the signal that interrupted startup; 0 = none */
} dev;

/* ---- installed programs ---- */

/* Looks for a daemon beside zkq, in ../sbin, and where it was configured to be installed. */
static bool
locate_daemon(const char *name, char path[PATH_MAX])
{
	const char *const places[][2] = { { dev.bin, "" }, { dev.bin, "/../sbin" }, { SBINDIR, "" } };

	for (size_t i = 0; i < sizeof places / sizeof *places; i++)
		if ((size_t)snprintf(path, PATH_MAX, "%s%s/%s", places[i][0], places[i][1], name) < PATH_MAX &&
		    access(path, X_OK) == 0)
			return true;
	return false;
}

static int
find_daemon(const char *name, char path[PATH_MAX])
{
	if (locate_daemon(name, path))
		return 0;
	return cli_fail(EXIT_CONFIG, "Config", NULL, true, "cannot find %s in %s, %s/../sbin or %s; install it", name,
	    dev.bin, dev.bin, SBINDIR);
}

/* Apache's releases have the server's jar in lib, Kafka in libs, and Hadoop distributions in the top directory. */
static bool
has_zookeeper_jar(const char *home)
{
	char *pattern = xasprintf("%s/{lib/,libs/,}zookeeper*.jar", home);
	glob_t matches = { 0 };
	const bool found = glob(pattern, GLOB_BRACE, NULL, &matches) == 0;

	globfree(&matches);
	free(pattern);
	return found;
}

static int
find_zookeeper(void)
{
	const char *home = getenv("ZOOKEEPER_HOME");
	char absolute[PATH_MAX];

	if (home && *home) {
		if (!realpath(home, absolute) || !has_zookeeper_jar(absolute))
			return cli_fail(EXIT_UNAVAILABLE, "NoZooKeeper", NULL, true,
			    "ZOOKEEPER_HOME: no zookeeper*.jar in %s or %s/lib; set it to an unpacked binary release "
			    "of ZooKeeper",
			    home, home);
		dev.classes = xasprintf("%s/*:%s/lib/*:%s/libs/*", absolute, absolute, absolute);
	} else if (access(DEBIAN_JAR, R_OK) == 0) {
		dev.classes = xstrdup(DEBIAN_CLASSES);
	} else {
		return cli_fail(EXIT_UNAVAILABLE, "NoZooKeeper", NULL, true,
		    "cannot find ZooKeeper; set ZOOKEEPER_HOME to an unpacked binary release, or on Debian and Ubuntu "
		    "install the package zookeeper");
	}
	return 0;
}

static int
find_programs(void)
{
	if (!cli_directory(dev.bin))
		return cli_fail(EXIT_SYSTEM, "System", NULL, true, "cannot determine the directory of zkq: %s",
		    strerror(errno));
	if (find_daemon("zkq-dispatcher", dev.dispatcher) || find_daemon("zkq-worker", dev.worker))
		return EXIT_CONFIG;
	if (!cli_in_path("java", dev.java))
		return cli_fail(EXIT_UNAVAILABLE, "NoZooKeeper", NULL, true,
		    "cannot find java in PATH; install a Java runtime, which ZooKeeper requires");
	return find_zookeeper();
}

/* ---- temporary directory ---- */

static int
remove_one(const char *path, const struct stat *stat, int type, struct FTW *where)
{
	remove(path); /* remove_directory() reports whatever remains */
	return 0;
}

static void
remove_directory(void)
{
	if (!dev.directory[0])
		return;
	if (nftw(dev.directory, remove_one, 16, FTW_DEPTH | FTW_PHYS) != 0 && errno != ENOENT)
		cli_message("cannot remove %s: %s", dev.directory, strerror(errno));
	else if (access(dev.directory, F_OK) == 0)
		cli_message("cannot remove all files in %s", dev.directory);
}

/* Removes this user's directories that a killed zkq dev has left behind, which are those whose lock is free. */
static void
remove_stale_directories(const char *tmp)
{
	DIR *listing = opendir(tmp);
	struct dirent *entry;
	struct stat stat;
	char lock[PATH_MAX + 8];

	if (!listing)
		return;

	while ((entry = readdir(listing))) {
		if (!has_prefix(entry->d_name, DIRECTORY_PREFIX) ||
		    (size_t)snprintf(dev.directory, sizeof dev.directory, "%s/%s", tmp, entry->d_name) >=
			sizeof dev.directory)
			continue;
		/* Another user could swap the contents of their own directory for links while it is being removed. */
		if (lstat(dev.directory, &stat) != 0 || !S_ISDIR(stat.st_mode) || stat.st_uid != geteuid())
			continue;
		snprintf(lock, sizeof lock, "%s/lock", dev.directory);
		int fd = open(lock, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
		if (fd < 0)
			continue;
		if (fstat(fd, &stat) == 0 && stat.st_uid == geteuid() && time(NULL) - stat.st_mtime > LOCK_GRACE_S &&
		    flock(fd, LOCK_EX | LOCK_NB) == 0)
			remove_directory();
		close(fd);
	}
	closedir(listing);
	dev.directory[0] = '\0';
}

/* The descriptor stays open, so the lock lasts until this process exits. Children do not inherit it. */
static bool
lock_directory(void)
{
	char lock[PATH_MAX + 8];

	snprintf(lock, sizeof lock, "%s/lock", dev.directory);
	int fd = open(lock, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	return fd >= 0 && flock(fd, LOCK_EX) == 0;
}

static int
make_directory(void)
{
	const char *tmp = getenv("TMPDIR");
	struct statfs fs;

	if (!tmp || *tmp != '/')
		tmp = "/tmp";
	remove_stale_directories(tmp);
	snprintf(dev.directory, sizeof dev.directory, "%s/" DIRECTORY_PREFIX "XXXXXX", tmp);
	if (!mkdtemp(dev.directory)) {
		int saved = errno;

		dev.directory[0] = '\0';
		return cli_fail(EXIT_SYSTEM, "System", NULL, true, "cannot create a temporary directory: %s",
		    strerror(saved));
	}

	if (!lock_directory())
		cli_message("cannot lock %s: %s", dev.directory, strerror(errno));
	dev.in_memory = statfs(dev.directory, &fs) == 0 && fs.f_type == TMPFS_MAGIC;
	return 0;
}

static bool __attribute__((format(printf, 2, 3))) write_file(const char *name, const char *format, ...)
{
	char path[PATH_MAX + 32];
	va_list list;

	snprintf(path, sizeof path, "%s/%s", dev.directory, name);
	FILE *out = fopen(path, "we");
	va_start(list, format);
	bool good = out && print_vformat(out, format, list) >= 0;
	va_end(list);
	if (out && fclose(out) != 0)
		good = false;
	if (!good)
		cli_message("cannot write %s: %s", path, strerror(errno));
	return good;
}

/* ---- access key ---- */

static int
set_access_key(void)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyz234567";
	unsigned char random[32];
	char auth[64] = "digest:zkq:";
	size_t used = strlen(auth);

	if (open_to_all) {
		unsetenv("ZKQ_AUTH");
		return 0;
	}

	if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random)
		return cli_fail(EXIT_SYSTEM, "System", NULL, true, "cannot generate an access key: %s",
		    strerror(errno));

	for (size_t i = 0; i < sizeof random; i++)
		auth[used++] = letters[random[i] & 31];
	auth[used] = '\0';
	setenv("ZKQ_AUTH", auth, 1);
	return 0;
}

/* ---- ZooKeeper ---- */

/* Returns a loopback port that is currently free, or 0. */
static int
find_free_port(void)
{
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof address;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int port = 0;

	if (fd >= 0 && bind(fd, (struct sockaddr *)&address, sizeof address) == 0 &&
	    getsockname(fd, (struct sockaddr *)&address, &len) == 0)
		port = ntohs(address.sin_port);
	if (fd >= 0)
		close(fd);
	return port;
}

/* Returns whether ZooKeeper accepts clients, according to its "srvr" command. Also records its version. */
static bool
server_is_serving(void)
{
	struct sockaddr_in address = {
		.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK), .sin_port = htons((uint16_t)dev.port)
	};
	struct timeval limit = { .tv_sec = 1 };
	char text[1024];
	size_t len = 0;
	ssize_t n;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return false;
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
	if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0 && send(fd, "srvr", 4, MSG_NOSIGNAL) == 4)
		while (len < sizeof text - 1 && (n = read(fd, text + len, sizeof text - 1 - len)) > 0)
			len += (size_t)n;
	close(fd);
	text[len] = '\0';
	const char *version = strstr(text, "version: ");
	if (version)
		snprintf(dev.version, sizeof dev.version, "%.*s", (int)strcspn(version + 9, "-, \n"), version + 9);
	return strstr(text, "Mode: ") != NULL;
}

static struct child_process *
launch_zookeeper(void)
{
	char classes[3 * PATH_MAX + 32], config[PATH_MAX + 32];

	if (!write_file("zoo.cfg",
		"tickTime=%d\ninitLimit=10\nsyncLimit=5\nmaxSessionTimeout=40000\ndataDir=%s/zookeeper\n"
		"clientPort=%d\nclientPortAddress=127.0.0.1\nmaxClientCnxns=0\nadmin.enableServer=false\n"
		"4lw.commands.whitelist=*\nautopurge.purgeInterval=0\n",
		TICK_MS, dev.directory, dev.port) ||
	    !write_file("log4j.properties",
		"log4j.rootLogger=INFO, OUT\nlog4j.appender.OUT=org.apache.log4j.ConsoleAppender\n"
		"log4j.appender.OUT.layout=org.apache.log4j.PatternLayout\n"
		"log4j.appender.OUT.layout.ConversionPattern=%%d{ISO8601} %%-5p %%c{1}: %%m%%n\n") ||
	    /* Apache's releases use Logback since 3.8, which by default would log every request. */
	    !write_file("logback.xml",
		"<configuration><appender name='OUT' class='ch.qos.logback.core.ConsoleAppender'>\n"
		"<encoder><pattern>%%d %%-5p %%c{0}: %%m%%n</pattern></encoder></appender>\n"
		"<root level='INFO'><appender-ref ref='OUT'/></root></configuration>\n"))
		return NULL;

	snprintf(classes, sizeof classes, "%s:%s", dev.directory, dev.classes);
	snprintf(config, sizeof config, "%s/zoo.cfg", dev.directory);
	/*
	 * The optimizing compiler and monitoring would only slow down the start. Files on tmpfs do not survive a
	 * reboot, so fsync would gain nothing.
	 */
	char *argv[] = { dev.java, "-Xms64m", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-XX:-UsePerfData", "-Dzookeeper.jmx.log4j.disable=true", "-Dzookeeper.preAllocSize=4096",
		dev.in_memory ? "-Dzookeeper.forceSync=no" : "-Dzookeeper.forceSync=yes", "-cp", classes,
		"org.apache.zookeeper.server.quorum.QuorumPeerMain", config, NULL };
	return children_start("zookeeper", dev.directory, argv);
}

/* Waits up to wait_ms for a signal. Returns whether a stop was requested. */
static bool
stop_requested(int wait_ms)
{
	children_wait(wait_ms, &dev.signal, NULL, NULL);
	return dev.signal != 0;
}

/* A step of the startup. */
struct step {
	const char *awaited;
	int64_t began_ms;
	bool announced;
};

/* Returns false once the step has timed out. Explains a long wait on a terminal. */
static bool
keep_waiting(struct step *step)
{
	const int64_t waited_ms = cli_now() - step->began_ms;

	if (waited_ms >= NOTICE_MS && !step->announced && !settings.quiet && isatty(STDERR_FILENO)) {
		cli_message("still waiting for %s to start; the logs are in %s", step->awaited, dev.directory);
		step->announced = true;
	}
	return waited_ms < READY_MS;
}

static int
start_zookeeper(void)
{
	struct step step = { .awaited = "ZooKeeper", .began_ms = cli_now() };
	struct child_process *child = NULL;

	for (int try = 0; try < PORT_TRIES; try++) {
		dev.port = find_free_port();
		if (child)
			child->name[0] = IGNORED;
		child = dev.port ? launch_zookeeper() : NULL;
		if (!child)
			return cli_fail(EXIT_SYSTEM, "System", NULL, true, "cannot start ZooKeeper");
		while (child->pid > 0 && keep_waiting(&step)) {
			if (stop_requested(50))
				return 0;
			if (child->pid > 0 && server_is_serving())
				return 0;
		}
		if (child->pid > 0)
			break;
	}

	children_show_log(child);
	if (child->pid > 0)
		return cli_fail(EXIT_UNAVAILABLE, "NoZooKeeper", NULL, true,
		    "ZooKeeper is running but has not responded within %d s; try again when this machine is less busy",
		    READY_MS / 1000);
	return cli_fail(EXIT_UNAVAILABLE, "NoZooKeeper", NULL, true, "ZooKeeper failed to start; see its log above");
}

/* ---- tree ---- */

/* Creates the zkq tree in ZooKeeper, because dispatchers do not create it when there is an access key. */
static int
make_tree(void)
{
	if (open_to_all || dispatcher_count == 0)
		return 0;
	json_t *request = json_pack("{ss si}", "mode", "create", "timeout_seconds", CREATE_TREE_S);
	const int code = cli_call("admin.secure", request, NULL);

	cli_close(); /* the daemons must not inherit the connection */
	return code;
}

/* ---- web console ---- */

/* Starts zkq-web if it is installed. The cluster also works without it. */
static void
start_console(void)
{
	char *program = xasprintf("%s/zkq-web", dev.bin);
	/* The link is normally derived from the access key, so a console that is restarted by hand accepts it too. */
	char *key_option = open_to_all ? xasprintf("--link-key-file=%s/web-key", dev.directory) : NULL;
	char *argv[] = { program, "--http-address=127.0.0.1:0", "--allow-actions", key_option, NULL };

	if (access(program, X_OK) == 0)
		dev.console = children_start("console", dev.directory, argv);
	free(program);
	free(key_option);
}

/* Exports the link that zkq-web prints once it listens. Returns false while that link is still to come. */
static bool
export_console_link(void)
{
	char line[512];

	if (!dev.console || dev.console->pid == 0)
		return true;
	FILE *log = fopen(dev.console->log, "re");
	if (!log)
		return getenv("ZKQ_WEB_LINK") != NULL;

	while (fgets(line, sizeof line, log)) {
		char *fragment = strstr(line, "/#key=");
		char *end = strchr(line, '\n');

		if (!fragment || !end)
			continue;
		*end = '\0';
		setenv("ZKQ_WEB_LINK", line, 1);
		*fragment = '\0';
		setenv("ZKQ_WEB_URL", line, 1);
	}
	fclose(log);
	return getenv("ZKQ_WEB_LINK") != NULL;
}

/* ---- store ---- */

/* Starts zkq-store if it is installed. Without a dispatcher, there is no tree in which it could announce itself. */
static void
start_store(void)
{
	char program[PATH_MAX];
	char *directory = xasprintf("--directory=%s/store", dev.directory);
	char *argv[] = { program, directory, "--http-address=127.0.0.1:0", NULL };

	if (dispatcher_count > 0 && locate_daemon("zkq-store", program))
		dev.store = children_start("store", dev.directory, argv);
	free(directory);
}

static bool
is_store_ready(void)
{
	bool ready = false;
	char line[512];

	if (!dev.store)
		return true;
	FILE *log = fopen(dev.store->log, "re");
	if (!log)
		return false;

	while (!ready && fgets(line, sizeof line, log))
		ready = strstr(line, " store: serving ") != NULL;
	fclose(log);
	return ready;
}

/* ---- dispatchers and workers ---- */

static bool
start_daemons(void)
{
	char name[16], slots_option[24], state[PATH_MAX + 32];

	for (int i = 1; i <= dispatcher_count; i++) {
		snprintf(name, sizeof name, "d%d", i);
		char *argv[] = { dev.dispatcher, "--name", name, "--session-timeout", SESSION,
			open_to_all ? "--open" : NULL, NULL };
		if (!children_start(name, dev.directory, argv))
			return false;
	}

	snprintf(slots_option, sizeof slots_option, "--slots=%d", slots);
	for (int i = 1; i <= worker_count; i++) {
		snprintf(name, sizeof name, "w%d", i);
		snprintf(state, sizeof state, "%s/%s", dev.directory, name);
		if (mkdir(state, 0700) != 0) {
			cli_message("cannot create %s: %s", state, strerror(errno));
			return false;
		}
		char *argv[] = { dev.worker, "--name", name, "--session-timeout", SESSION, "--lost-after", LOST_AFTER,
			"--state-dir", state, "--http-address=127.0.0.1:0", "--queues", (char *)queues, NULL, NULL,
			NULL };
		char **end = argv + sizeof argv / sizeof *argv - 3;
		if (slots)
			*end++ = slots_option;
		if (geteuid() == 0)
			*end++ = "--user=root";
		if (!children_start(name, dev.directory, argv))
			return false;
	}
	return true;
}

/* Returns a daemon that the cluster needs and that has exited, or NULL. */
static struct child_process *
find_ended(void)
{
	for (int i = 0; i < children_count(); i++)
		if (children_at(i)->pid == 0 && children_at(i)->name[0] != IGNORED && children_at(i) != dev.console)
			return children_at(i);
	return NULL;
}

/*
 * Calls a method with a short timeout, so that the caller soon notices signals and daemons that have exited. The
 * timeout grows whenever it expires, or else no query would ever finish on a slow machine.
 */
static bool
query(const char *method, json_t **reply)
{
	static int timeout_s = 1;
	const int64_t began_ms = cli_now();
	const int error = cli_try(method, json_pack("{si}", "timeout_seconds", timeout_s), NULL, NULL, reply);

	if (cli_now() - began_ms >= timeout_s * 1000 && timeout_s < QUERY_MAX_S)
		timeout_s *= 2;
	return error == ZKQ_OK;
}

static bool
is_ready(void)
{
	json_t *reply;
	int up = 0;

	if (!query("cluster.ping", &reply) || (dispatcher_count > 0 && !get_bool(reply, "ready")))
		return false;
	if (dispatcher_count == 0)
		return true;

	snprintf(dev.leader, sizeof dev.leader, "%s", get_string(reply, "leader"));
	if (!query("worker.list", &reply))
		return worker_count == 0;

	EACH_ITEM (worker, json_object_get(reply, "items")) {
		up += has_string(worker, "state", "up");
		slots = (int)get_int(worker, "slots", slots);
	}
	return up >= worker_count;
}

/* Gives the default queue a history, if there is a store. Returns false until the leader has created the queue. */
static bool
enable_history(void)
{
	if (!dev.store || dispatcher_count == 0)
		return true;
	json_t *request = json_pack("{ss si si}", "queue", "default", "keep_history_seconds", KEEP_HISTORY_S,
	    "timeout_seconds", QUERY_MAX_S);

	return cli_try("queue.set", request, NULL, NULL, NULL) == ZKQ_OK;
}

static int
wait_until_ready(void)
{
	struct step step = { .awaited = "the daemons", .began_ms = cli_now() };
	struct child_process *ended;
	bool ready = false;

	for (;;) {
		ended = find_ended();
		if (ended || dev.signal || !keep_waiting(&step))
			break;
		ready = is_store_ready() && export_console_link() && is_ready() && enable_history();
		if (ready)
			break;
		stop_requested(50);
	}

	cli_close();
	if (dev.signal || ready)
		return 0;
	if (ended) {
		children_show_log(ended);
		children_print_exit(ended);
	} else {
		for (int i = 0; i < children_count(); i++)
			children_show_log(children_at(i));
	}
	return cli_fail(EXIT_UNAVAILABLE, "NotReady", NULL, true, "the cluster failed to start; see the logs above");
}

/* ---- command ---- */

static void
print_names(const char *one, const char *many, char letter, int count, const char *marked)
{
	print_out("%s ", count == 1 ? one : many);
	for (int i = 1; i <= count; i++) {
		char name[16];

		snprintf(name, sizeof name, "%c%d", letter, i);
		print_out("%s%s%s", i > 1 ? ", " : "", name, marked && strcmp(marked, name) == 0 ? " (leads)" : "");
	}
}

/* With --queues, the workers may not serve the queue "default", so the example names the first of their queues. */
static void
print_examples(void)
{
	char *first = xstrndup(queues, strcspn(queues, ","));

	if (strcmp(first, "default") == 0)
		print_out("  zkq run -- uname -a\n  zkq submit -w -- sh -c 'exit 3'; echo $?\n"
			  "  zkq status         zkq worker list         zkq run -- sh -c 'seq 5; sleep 5'\n");
	else
		print_out("  zkq queue create %s\n  zkq run -Q %s -- uname -a\n  zkq status         zkq worker list\n",
		    first, first);
	free(first);
}

static void
print_introduction(void)
{
	const char *auth = getenv("ZKQ_AUTH");

	print_out("zkq dev: ZooKeeper %s on 127.0.0.1:%d", dev.version, dev.port);
	if (dispatcher_count > 0) {
		print_out("; ");
		print_names("dispatcher", "dispatchers", 'd', dispatcher_count, dev.leader);
	}

	if (worker_count > 0) {
		print_out("; ");
		print_names("worker", "workers", 'w', worker_count, NULL);
		if (slots > 0)
			print_out(", %d slot%s%s", slots, plural(slots), worker_count > 1 ? " each" : "");
	}

	if (!dev.store && dispatcher_count > 0)
		print_out("\n         tasks can carry only small files, because zkq-store is not installed");
	if (dev.in_memory)
		print_out("\n         %s is on tmpfs, so ZooKeeper runs with forceSync=no", dev.directory);
	if (geteuid() == 0)
		print_out("\n         tasks run as root, because you are root");
	if (getenv("ZKQ_WEB_LINK"))
		print_out("\n\nWeb console:\n  %s", getenv("ZKQ_WEB_LINK"));
	else if (!dev.console)
		print_out("\n         there is no web console, because zkq-web is not installed");
	print_out("\n\nIn another terminal:\n  export ZKQ_ZK=127.0.0.1:%d%s%s PATH=%s:$PATH\n", dev.port,
	    auth ? " ZKQ_AUTH=" : "", auth ? auth : "", dev.bin);
	print_examples();
	print_out("\nLogs: %s/*.log         Ctrl-C: stop and remove everything\n", dev.directory);
	fflush(stdout);
}

/*
 * Runs until a signal arrives, or the command or ZooKeeper exits. Returns the exit code. Other daemons may die, because
 * users kill them to try out failover.
 */
static int
run_until_stopped(bool command)
{
	int status = 0;
	bool ended = false;
	bool reported[CHILDREN_MAX] = { false };

	for (;;) {
		for (int i = 0; i < children_count(); i++) {
			struct child_process *child = children_at(i);

			if (child->pid > 0 || reported[i] || child->name[0] == IGNORED)
				continue;
			reported[i] = true;
			if (!command || settings.verbose || child->name[0] == 'z')
				children_print_exit(child);
			if (child->name[0] == 'z')
				return cli_fail(EXIT_UNAVAILABLE, "NoZooKeeper", NULL, true,
				    "ZooKeeper has exited; stopping the cluster");
		}
		if (ended)
			return WIFSIGNALED(status) ? EXIT_SIGNAL + WTERMSIG(status) : WEXITSTATUS(status);
		int number = 0;
		children_wait(-1, &number, &ended, &status);
		/* Ctrl-C also reaches the command, which decides whether to exit. */
		if (number && !(command && number == SIGINT))
			return command ? EXIT_SIGNAL + number : EXIT_OK;
	}
}

/* Adds a directory, relative to that of zkq, to PYTHONPATH if it contains the Python package. */
static void
export_python_path(const char *directory)
{
	const char *path = getenv("PYTHONPATH");
	char *package = xasprintf("%s/%s/zkq", dev.bin, directory);
	char *joined = xasprintf("%s/%s%s%s", dev.bin, directory, path && *path ? ":" : "", path ? path : "");

	if (access(package, F_OK) == 0)
		setenv("PYTHONPATH", joined, 1);
	free(joined);
	free(package);
}

static void
set_environment(void)
{
	const char *path = getenv("PATH");
	char text[64];

	snprintf(text, sizeof text, "127.0.0.1:%d", dev.port);
	setenv("ZKQ_ZK", text, 1);
	setenv("ZKQ_ROOT", "/zkq", 1);
	setenv("ZKQ_CONFIG", "/dev/null", 1); /* the settings for another cluster must not apply here */
	char *last = xasprintf("%s/last", dev.directory);
	setenv("ZKQ_LAST", last, 1); /* keeps the user's own "last" task unchanged */
	free(last);
	char *joined = xasprintf("%s:%s", dev.bin, path ? path : "/usr/bin:/bin");
	setenv("PATH", joined, 1);
	free(joined);
	export_python_path("python");        /* in a build tree */
	export_python_path("../lib/python"); /* in the binary archive */
	unsetenv("ZKQ_QUEUE");
	unsetenv("ZKQ_URL");
	unsetenv("ZKQ_WEB_LINK");
	unsetenv("ZKQ_WEB_URL");
}

static int
start_and_run(char **command)
{
	int code = start_zookeeper();

	if (code)
		return code;
	if (dev.signal)
		return EXIT_SIGNAL + dev.signal;

	set_environment();
	code = make_tree();
	if (code)
		return code;

	start_console();
	start_store();
	if (!start_daemons())
		return EXIT_SYSTEM;

	code = wait_until_ready();
	if (code)
		return code;
	if (dev.signal)
		return EXIT_SIGNAL + dev.signal;
	if (pids_file) {
		if (!children_write(pids_file))
			return EXIT_IO;
		dev.wrote_pids = true;
	}
	if (!command[0]) {
		print_introduction();
		return run_until_stopped(false);
	}

	if (children_run(command) > 0)
		return run_until_stopped(true);
	return EXIT_SYSTEM;
}

static int
cmd_dev(int argc, char **argv)
{
	int code = find_programs();
	if (code == 0)
		code = set_access_key();
	if (code)
		return code;

	children_begin();
	code = make_directory();
	if (code)
		return code;

	code = start_and_run(argv);
	if (!argv[0] && !settings.quiet)
		print_format(stderr, "\nzkq dev: stopping\n");
	children_stop("cwsdz"); /* console, workers, store, dispatchers, ZooKeeper */
	if (dev.wrote_pids)
		unlink(pids_file);
	remove_directory();
	return code;
}

const struct command command_dev = {
	.name = "dev",
	.about = "run a private cluster with a web console, for trying things out",
	.usage = "zkq dev [OPTIONS] [--] [COMMAND [ARG]...]",
	.examples = "zkq dev\n"
		    "zkq dev --workers 3 -- zkq run -- uname -a",
	.notes =
	    "With COMMAND, runs it with ZKQ_ZK, ZKQ_AUTH, ZKQ_WEB_LINK, ZKQ_WEB_URL and PATH set, and exits with its\n"
	    "exit code. Timeouts are short (session and lost_after " SESSION "). Ctrl-C stops and removes everything.",
	.options = options,
	.local = true,
	.runs = true,
	.run = cmd_dev,
};
