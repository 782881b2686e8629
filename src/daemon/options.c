/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/options.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "base/trusted_path.h"
#include "codec/json.h"
#include "core/util/alloc.h"
#include "io/loop.h"
#include "io/self.h"

#define WHY_SIZE 1024
/* with fewer helpers and sessions fail now and then, and libevent ends a program with words of its own */
#define FILES_MIN 64

struct daemon_options daemon_options;

static struct {
	const char *zk, *root, *auth_file, *config;
	enum log_level log_level;
	enum log_format log_format;
	bool verbose, quiet;
} wanted;

static const char *
check_zk(const char *text)
{
	char hosts[HOSTS_SIZE], root[ROOT_MAX + 1];

	return connect_string_split(text, "/zkq", hosts, sizeof hosts, root, sizeof root)
	    ? NULL
	    : "not HOST[:PORT],...[/PATH]";
}

static const char *
check_root(const char *text)
{
	return root_ok(text) ? NULL : "not an absolute path like /zkq";
}

const struct option_row daemon_zk_rows[] = {
	{ .letter = 'z',
	    .name = "zk",
	    .argument = "HOSTS",
	    .kind = OPTION_TEXT,
	    .into = &wanted.zk,
	    .preset = "127.0.0.1:2181",
	    .env = "ZKQ_ZK",
	    .section = "zookeeper",
	    .check = check_zk,
	    .help = "ZooKeeper servers, separated by commas" },
	{ .name = "root",
	    .argument = "PATH",
	    .kind = OPTION_TEXT,
	    .into = &wanted.root,
	    .preset = "/zkq",
	    .env = "ZKQ_ROOT",
	    .section = "zookeeper",
	    .check = check_root,
	    .help = "root znode" },
	{ .name = "auth-file",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &wanted.auth_file,
	    .env_instead = "ZKQ_AUTH",
	    .section = "zookeeper",
	    .help = "key file, lines digest:NAME:SECRET (default: $ZKQ_AUTH, else /etc/zkq/keys)" },
	{ 0 },
};

const struct option_row daemon_common_rows[] = {
	{ .name = "log-level",
	    .argument = "LEVEL",
	    .kind = OPTION_LEVEL,
	    .into = &wanted.log_level,
	    .preset = "info",
	    .section = "log",
	    .live = true,
	    .help = "error, warning, info or debug; -q and -v go before" },
	{ .name = "log-format",
	    .argument = "FORMAT",
	    .kind = OPTION_FORMAT,
	    .into = &wanted.log_format,
	    .preset = "text",
	    .section = "log",
	    .live = true,
	    .help = "text, or json: one object a line" },
	{ .letter = 'c',
	    .name = "config",
	    .argument = "FILE",
	    .kind = OPTION_CONFIG,
	    .into = &wanted.config,
	    .env = "ZKQ_CONFIG",
	    .help = "the only configuration file to read, see zkq.conf(5)" },
	{ .name = "check-config",
	    .kind = OPTION_FLAG,
	    .into = &daemon_options.check,
	    .help = "check options and files, print what is in effect, and exit" },
	{ .letter = 'q',
	    .name = "quiet",
	    .kind = OPTION_FLAG,
	    .into = &wanted.quiet,
	    .help = "log warnings and errors only" },
	{ .letter = 'v', .name = "verbose", .kind = OPTION_FLAG, .into = &wanted.verbose, .help = "log more" },
	{ .name = "help", .kind = OPTION_HELP, .help = "print the everyday options and exit" },
	{ .name = "help-all", .kind = OPTION_HELP_ALL, .help = "print all options and exit" },
	{ .name = "version", .kind = OPTION_VERSION, .help = "print the version and exit" },
	{ 0 },
};

static void
on_out_of_memory(void)
{
	log_error("out of memory");
	exit(EXIT_SYSTEM);
}

/* Else libevent writes to stderr by itself, and may wait there. */
static void
on_libevent(bool fatal, const char *text)
{
	log_write(fatal ? LEVEL_ERROR : LEVEL_WARNING, "libevent: %s", text);
	if (fatal)
		exit(EXIT_SYSTEM);
}

static void
set_log(void)
{
	log_set_level(wanted.quiet ? LEVEL_WARNING : wanted.verbose ? LEVEL_DEBUG : wanted.log_level);
	log_set_format(wanted.log_format);
}

int
daemon_options_parse(const struct options *command, int argc, char **argv)
{
	int operand = options_parse(command, argc, argv);

	if (operand == OPTIONS_DONE)
		return EXIT_OK;
	if (operand == OPTIONS_WRONG)
		return EXIT_USAGE;
	if (operand == OPTIONS_WRONG_FILE)
		return EXIT_CONFIG;
	if (operand < argc) {
		options_error(command, "%s: this program takes no arguments", argv[operand]);
		return EXIT_USAGE;
	}
	log_open(command->program, LEVEL_INFO);
	loop_on_trouble(on_libevent);
	out_of_memory_set_handler(on_out_of_memory);
	jansson_use_xmalloc();
	set_log();
	return -1;
}

/* A user who could replace a key file could make a daemon of root's obey another tree. */
static bool
check_key_files(const char *who, const struct credential *credential)
{
	char why[WHY_SIZE];

	for (int i = 0; i < credential->count; i++) {
		const char *file = credential->from[i];
		const bool inherited = strcmp(file, "ZKQ_AUTH") == 0 || strcmp(file, "/dev/stdin") == 0 ||
		    strncmp(file, "/dev/fd/", strlen("/dev/fd/")) == 0;

		if (!inherited && trusted_path_check(file, why, sizeof why) != TRUST_OK) {
			log_error("%s: cannot use the key file %s: %s", who, file, why);
			return false;
		}
	}
	return true;
}

/* A daemon without a key obeys an open tree, so it must not become one merely because its key is unreadable or gone. */
static bool
check_key_present(const char *who, const struct credential *credential)
{
	char advice[WHY_SIZE];

	if (credential->count || daemon_options.open)
		return true;
	if (credential->closed[0])
		log_error("%s: cannot read the access key: %s", who,
		    credential_advice(credential, advice, sizeof advice));
	else if (daemon_options.credential.count)
		log_error("%s: the access key is gone, so the previous one stays in use: restore %s", who,
		    daemon_options.credential.from[0]);
	else
		return true;
	return false;
}

bool
daemon_keys_read(const char *who)
{
	struct credential credential;
	char why[WHY_SIZE];

	if (credential_read(&credential, wanted.auth_file, options_directories(), why, sizeof why) != EXIT_OK) {
		log_error("%s: %s", who, why);
		return false;
	}
	if (!check_key_present(who, &credential) || !check_key_files(who, &credential))
		return false;
	daemon_options.credential = credential;
	return true;
}

int
daemon_options_read(const struct options *command, const char *who, bool with_credential)
{
	struct daemon_options *options = &daemon_options;

	if (!connect_string_split(wanted.zk, wanted.root, options->hosts, sizeof options->hosts, options->root,
		sizeof options->root)) {
		options_error(command, "--zk: %s: not HOST[:PORT],...[/PATH]", wanted.zk);
		return EXIT_USAGE;
	}
	if (!with_credential)
		return -1;
	if (!daemon_keys_read(who))
		return EXIT_CONFIG;
	if (self_files() < FILES_MIN) {
		log_error("%s: only %d files may be open, but %d are needed: raise ulimit -n or "
			  "LimitNOFILE=",
		    who, self_files(), FILES_MIN);
		return EXIT_SYSTEM;
	}
	return -1;
}

void
daemon_options_print(const struct options *command, FILE *out)
{
	credential_print(&daemon_options.credential, out);
	options_print_effective(command, out);
}

bool
daemon_options_reload(const struct options *command)
{
	if (!options_reload(command))
		return false;
	set_log();
	return true;
}
