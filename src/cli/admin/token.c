/* SPDX-License-Identifier: Apache-2.0 */
/* zkq token: creates a personal token, and prints its proof for the users file of zkq-web. */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/conf.h"
#include "base/exit_codes.h"
#include "base/sha256.h"
#include "cli/admin/key_file.h"
#include "cli/common/call.h"
#include "core/util/alloc.h"

static bool new_token;
static const char *given_path;

static const struct option_row rows[] = {
	{ .name = "new", .kind = OPTION_FLAG, .into = &new_token, .help = "create a token; never replaces a file" },
	{ .name = "file",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &given_path,
	    .help = "the file of the token (default: ~/.config/zkq/keys/token)" },
	{ 0 },
};

/* Returns a new path in the first key directory that other commands search, or NULL if they search none. */
static char *
find_default_path(void)
{
	struct conf_location location;

	conf_locate(&location, getenv("ZKQ_CONFIG"), false);
	char *path = location.directories[0] ? xasprintf("%s/keys/token", location.directories[0]) : NULL;

	conf_location_free(&location);
	return path;
}

static int
create_token(struct key_file *file)
{
	struct stat status;

	if (lstat(file->path, &status) == 0)
		return cli_fail(EXIT_NO, "Exists", NULL, true,
		    "%s: the file exists, and is never replaced; omit --new to print the proof of its token, or name "
		    "another file with --file",
		    file->path);

	const int code = key_file_read(file);

	return code ? code : key_file_write(file, true, 0);
}

static int
print_proof(const struct key_file *file)
{
	const char *token = file->credential.tokens;
	char hash[SHA256_TEXT_SIZE];

	if (!*token)
		return cli_fail(EXIT_NO, "NotFound", NULL, true, "%s: no personal token; create one with --new",
		    file->path);
	sha256_hex(token, strcspn(token, "\n"), hash);
	if (settings.json) {
		json_auto_t *reply = json_pack("{ss}", "schema", "zkq.token/1");

		put_string(reply, "file", file->path);
		put_format(reply, "proof", "sha256:%s", hash);
		cli_print_json(reply);
		return EXIT_OK;
	}
	if (new_token && !settings.quiet)
		cli_message("created %s; keep it secret, and give only this line to your administrator:", file->path);
	print_out("sha256:%s\n", hash);
	return EXIT_OK;
}

static int
cmd_token(int argc, char **argv)
{
	if (given_path && !*given_path)
		return cli_usage("--file needs the name of a file");

	struct key_file file = { .name = CREDENTIAL_TOKEN_NAME,
		.path = given_path ? xstrdup(given_path) : find_default_path() };

	if (!file.path)
		return cli_usage("ZKQ_CONFIG selects no key directory; name the file of the token with --file");

	int code = new_token ? create_token(&file) : key_file_read(&file);

	if (code == EXIT_OK)
		code = print_proof(&file);
	key_file_free(&file);
	return code;
}

const struct command command_token = {
	.name = "token",
	.about = "create a personal token for zkq web, or print its proof",
	.usage = "zkq token [--new] [--file=FILE]",
	.everyday = "Options: new file",
	.examples = "zkq token --new\n"
		    "zkq token --new --file=ci-token",
	.options = rows,
	.local = true,
	.operand = "",
	.run = cmd_token,
};
