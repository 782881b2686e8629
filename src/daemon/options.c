/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.c: the options common to both daemons, and the loading of access keys; see options.h.
 */
#include "config.h"

#include "daemon/options.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/complete.h"
#include "base/connection_rows.h"
#include "base/exit_codes.h"
#include "base/log.h"
#include "base/trusted_path.h"
#include "codec/connect.h"
#include "codec/json.h"
#include "core/util/alloc.h"
#include "io/loop.h"
#include "io/self.h"
#include "zk/kerberos.h"

#define WHY_SIZE 1024
/*
 * Minimum open file limit. Below it, helpers and sessions fail intermittently, and libevent may abort the program with
 * an obscure message.
 */
#define FILES_MIN 64

struct daemon_options daemon_options;

static struct {
	const char *zk, *root, *auth_file, *config;
	enum log_level log_level;
	enum log_format log_format;
	bool verbose, quiet;
} settings;

static const char *
check_zk(const char *text)
{
	char hosts[HOSTS_SIZE], root[ROOT_MAX + 1];

	if (connect_string_split(text, "/zkq", hosts, sizeof hosts, root, sizeof root))
		return NULL;
	return strstr(text, TLS_PREFIX) ? "not tls:HOST:PORT,tls:HOST:PORT,...[/PATH]" : "not HOST[:PORT],...[/PATH]";
}

static const char *
check_root(const char *text)
{
	return root_ok(text) ? NULL : "not an absolute path like /zkq";
}

const struct option_row daemon_zk_rows[] = {
	{ ROW_ZK, .into = &settings.zk, .check = check_zk },
	{ ROW_ROOT, .into = &settings.root, .check = check_root },
	{ ROW_AUTH_FILE, .into = &settings.auth_file,
	    .help = "access key file with lines digest:NAME:SECRET (default: $ZKQ_AUTH, else /etc/zkq/keys)" },
	{ ROW_KERBEROS_SERVICE, .into = &daemon_options.kerberos_service, .check = kerberos_check_service },
	{ ROW_KERBEROS_KEYTAB, .into = &daemon_options.kerberos_keytab },
	{ 0 },
};

const struct option_row daemon_common_rows[] = {
	{ .name = "log-level",
	    .argument = "LEVEL",
	    .kind = OPTION_LEVEL,
	    .into = &settings.log_level,
	    .preset = "info",
	    .section = "log",
	    .live = true,
	    .last_wins = true,
	    .help = "error, warning, info or debug; overridden by -q and -v" },
	{ .name = "log-format",
	    .argument = "FORMAT",
	    .kind = OPTION_FORMAT,
	    .into = &settings.log_format,
	    .preset = "text",
	    .section = "log",
	    .live = true,
	    .last_wins = true,
	    .help = "text, or json for one object per line" },
	{ ROW_CONFIG, .into = &settings.config },
	{ .name = "check-config",
	    .kind = OPTION_FLAG,
	    .into = &daemon_options.check,
	    .help = "validate the configuration, print the effective settings, and exit" },
	{ .letter = 'q',
	    .name = "quiet",
	    .kind = OPTION_FLAG,
	    .into = &settings.quiet,
	    .help = "log warnings and errors only" },
	{ .letter = 'v',
	    .name = "verbose",
	    .kind = OPTION_FLAG,
	    .into = &settings.verbose,
	    .help = "also log debug messages" },
	{ .letter = 'h', .name = "help", .kind = OPTION_HELP, .help = "print the everyday options and exit" },
	{ .name = "help-all", .kind = OPTION_HELP_ALL, .help = "print all options and exit" },
	{ .letter = 'V', .name = "version", .kind = OPTION_VERSION, .help = "print the version and exit" },
	{ 0 },
};

static void
on_out_of_memory(void)
{
	log_error("out of memory");
	exit(EXIT_SYSTEM);
}

/* Routes libevent's messages to the log. By default, libevent writes to stderr, which may block. */
static void
on_libevent(bool fatal, const char *text)
{
	log_write(fatal ? LEVEL_ERROR : LEVEL_WARNING, "libevent: %s", text);
	if (fatal)
		exit(EXIT_SYSTEM);
}

static void
apply_log_settings(void)
{
	if (settings.quiet)
		log_set_level(LEVEL_WARNING);
	else if (settings.verbose)
		log_set_level(LEVEL_DEBUG);
	else
		log_set_level(settings.log_level);
	log_set_format(settings.log_format);
}

int
daemon_options_parse(const struct options *command, int argc, char **argv)
{
	if (argc > 1 && complete_requested(argv[1])) {
		complete_arguments(command, argc - 1, argv + 1, NULL);
		return EXIT_OK;
	}
	int operand = options_parse(command, argc, argv);

	if (operand == OPTIONS_DONE)
		return EXIT_OK;
	if (operand == OPTIONS_USAGE_ERROR)
		return EXIT_USAGE;
	if (operand == OPTIONS_CONFIG_ERROR)
		return EXIT_CONFIG;
	if (operand < argc) {
		options_error(command, "%s: this program takes no arguments", argv[operand]);
		return EXIT_USAGE;
	}
	log_open(command->program, LEVEL_INFO);
	loop_set_log_callback(on_libevent);
	out_of_memory_set_handler(on_out_of_memory);
	jansson_use_xmalloc();
	apply_log_settings();
	return -1;
}

/*
 * Rejects key files that an untrusted user could replace. Such a user could otherwise make a daemon that runs as root
 * accept commands from a tree that the user controls.
 */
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

/*
 * Rejects an unreadable or vanished access key. A daemon without a key accepts commands from an open tree, so it must
 * never lose its key by accident.
 */
static bool
check_key_present(const char *who, const struct credential *credential)
{
	const char *name = daemon_options.key_name;
	char advice[WHY_SIZE];

	if (credential->count || daemon_options.open)
		return true;
	if (credential->closed[0] && name)
		log_error(
		    "%s: cannot read the access key: %s; this daemon needs keys/%s, readable by the group zkq-%s: "
		    "copy that file and set its group, or create it with 'zkq admin key %s --new'",
		    who, credential->closed, name, name, name);
	else if (credential->closed[0])
		log_error("%s: cannot read the access key: %s", who,
		    credential_advice(credential, advice, sizeof advice));
	else if (daemon_options.credential.count)
		log_error("%s: the access key is missing, so the previous one stays in use: restore %s", who,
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
	const int code = daemon_options.key_name
	    ? credential_read_own(&credential, daemon_options.key_name, settings.auth_file, options_directories(), why,
		  sizeof why)
	    : credential_read(&credential, settings.auth_file, options_directories(), why, sizeof why);

	if (code != EXIT_OK) {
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

	if (!connect_string_split(settings.zk, settings.root, options->hosts, sizeof options->hosts, options->root,
		sizeof options->root)) {
		options_error(command, "--zk: %s: not HOST[:PORT],...[/PATH]", settings.zk);
		return EXIT_USAGE;
	}
	if (!with_credential)
		return -1;
	if (!daemon_keys_read(who))
		return EXIT_CONFIG;
	if (self_max_open_files() < FILES_MIN) {
		log_error("%s: the open file limit is %d, but at least %d is needed: raise ulimit -n or LimitNOFILE=",
		    who, self_max_open_files(), FILES_MIN);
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
	apply_log_settings();
	return true;
}
