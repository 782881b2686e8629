/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq admin init, secure and key: manage the access keys that protect the tree.
 *
 * Each command can be killed at any point, and continues when it is run again. The steps, with the state if the command
 * is killed before them:
 *
 *     init          1. write the files of the keys admin, worker and store atomically
 *                   2. create the tree atomically
 *                   3. seal the tree (before: "secure" is needed)
 *                   4. create the default queue (before: the first leader creates it)
 *     secure        1. record the key in the root, so that new znodes are protected; the tree still counts as open
 *                   2. set all ACLs (before: some znodes are open)
 *     key --new     1. write both keys to the file; the new one grants nothing yet
 *                   2. update the root
 *                   3. set all ACLs (before: the old key works wherever the new one is missing)
 *     --revoke-old  1. update the root; the old key still opens existing znodes
 *                   2. set all ACLs (before: the old key opens some znodes)
 *                   3. rewrite the key file (before: it contains a revoked key)
 *     --remove      like --revoke-old, but step 3 deletes the key file (before: only the user can delete it)
 *
 * The file contains every key for as long as that key grants any access, so no user is locked out and no secret is
 * lost.
 */
#include "config.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/admin/conf_file.h"
#include "cli/admin/key.h"
#include "cli/admin/key_file.h"
#include "cli/common/progress.h"
#include "core/util/alloc.h"

#define CLUSTER_KEYS "admin read store worker" /* the keys that belong to no queue */
#define NAMED_MAX 10                           /* the maximum number of findings about znodes to print */
#define DAEMON_KEYS 3                          /* worker, store, and read for zkq-web */

static bool keep_tree, dry_run, force, new_key, revoke_old, remove_key;
static const char *group_option, *file_option;
static bool silent; /* the keys change as a part of another command, which prints its own reply */
static bool made;   /* this run has created the key, and no tree uses it yet */

static const struct option_row init_rows[] = {
	{ .name = "keep-tree",
	    .kind = OPTION_FLAG,
	    .into = &keep_tree,
	    .help = "only create the key; change nothing in ZooKeeper" },
	{ 0 },
};

static const struct option_row secure_rows[] = {
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry_run, .help = "only count what would be changed" },
	{ .name = "force",
	    .kind = OPTION_FLAG,
	    .into = &force,
	    .help = "proceed even if daemons or existing keys are locked out" },
	{ 0 },
};

static const struct option_row key_rows[] = {
	{ .name = "new",
	    .kind = OPTION_FLAG,
	    .into = &new_key,
	    .help = "create a new key; an old one stays valid until it is revoked" },
	{ .name = "unix-group",
	    .argument = "GROUP",
	    .kind = OPTION_TEXT,
	    .into = &group_option,
	    .help = "with --new: the Unix group that may read the key file" },
	{ .name = "file",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &file_option,
	    .help = "the key file (default: NAME in the directory of the admin key)" },
	{ .name = "revoke-old", .kind = OPTION_FLAG, .into = &revoke_old, .help = "revoke all keys but the newest" },
	{ .name = "remove", .kind = OPTION_FLAG, .into = &remove_key, .help = "revoke all keys with this name" },
	{ .name = "force",
	    .kind = OPTION_FLAG,
	    .into = &force,
	    .help = "proceed even if daemons without the new key are locked out" },
	{ 0 },
};

static const char *
file_name(const struct key_file *file)
{
	return file->path ? file->path : "ZKQ_AUTH";
}

static void __attribute__((format(printf, 1, 2))) admin_key_print(const char *format, ...)
{
	va_list list;

	if (settings.quiet || settings.json)
		return;
	va_start(list, format);
	print_vformat(stdout, format, list);
	va_end(list);
}

static void
print_finding(void *context, json_t *item)
{
	int *named = context;

	if (progress_show(item) ||
	    (settings.quiet && has_word("WaitingForDaemons WaitingForSessions", get_string(item, "code"))))
		return;
	if (!get_string(item, "path") || ++*named <= NAMED_MAX)
		cli_message("%s", print_advice(get_string(item, "message")));
}

/* Returns a new request for admin.secure. */
static json_t *
secure_request(const char *mode, const char *name, const char *keys)
{
	json_t *request = progress_request();

	put_string(request, "mode", mode);
	put_string(request, "name", name);
	put_string(request, "keys", keys);
	put_bool(request, "dry_run", dry_run);
	put_bool(request, "force", force);
	return request;
}

/* Runs admin.secure, and returns its error. */
static int
secure_tree(json_t *request, json_t **reply)
{
	int named = 0;
	const int error = cli_try("admin.secure", request, print_finding, &named, reply);

	progress_show(NULL);
	return error;
}

/* Runs admin.keys for the keys with this name, or for all, and returns its error. */
static int
fetch_keys(const struct key_file *file, const char *name, bool daemons, json_t **reply)
{
	json_t *request = json_object();

	put_string(request, "name", name);
	put_string(request, "keys", file->credential.keys);
	put_bool(request, "daemons", daemons);
	return cli_try("admin.keys", request, NULL, NULL, reply);
}

static bool
any_key_is(const json_t *keys, const char *member)
{
	EACH_ITEM (key, keys)
		if (get_bool(key, member))
			return true;
	return false;
}

static int
read_existing_key(struct key_file *file)
{
	const int code = key_file_read_any(file);

	if (code || file->credential.count)
		return code;
	return cli_fail(EXIT_NO_INPUT, "NoInput", NULL, true,
	    "there is no access key%s%s; copy the cluster's key there, or if it has none, "
	    "create one with 'zkq admin init --keep-tree'",
	    file->path ? " in " : "", file->path ? file->path : "");
}

/* Returns the admin key and the limited keys that are stored next to it, one per line. The caller frees the text. */
static char *
read_all_keys(const struct key_file *admin)
{
	char *limited = key_file_read_limited(admin);
	char *keys = xasprintf("%s%s", admin->credential.keys, limited);

	free(limited);
	return keys;
}

/* ---- init ---- */

#define ACLS_IGNORED \
	"the ZooKeeper server %s ignores ACLs, so the keys protect nothing, and any client can run commands on the " \
	"workers; remove skipACL from its zoo.cfg and its Java options, or accept this with \"open = yes\" for " \
	"each daemon in zkq.conf"

static int
make_key(struct key_file *file)
{
	int code = key_file_read(file);

	if (code)
		return code;
	if (file->credential.count) {
		admin_key_print("Key   %s, unchanged\n", file_name(file));
		return 0;
	}

	if (!file->path)
		return cli_fail(EXIT_CONFIG, "Config", NULL, true,
		    "cannot determine the path of the key file; specify it with --auth-file");

	code = key_file_write(file, true, 0);
	made = !code;
	if (!code)
		admin_key_print("Key   %s, new; %s can read it\n", file->path, file->readers);
	return code;
}

/*
 * Only a new cluster gets the keys worker, store and read: daemons prefer their own file, so next to an older admin key
 * it would lock them out. With --auth-file, the daemons read no other file.
 */
static int
make_daemon_key(struct key_file *file)
{
	if (!made || settings.auth_file)
		return 0;
	return make_key(file);
}

/* Removes the keys that this run has created, which would hide the right ones. Returns whether it did. */
static bool
remove_new_keys(const struct key_file *file, const struct key_file daemons[DAEMON_KEYS])
{
	if (!made || unlink(file->path) != 0)
		return false;
	for (int i = 0; i < DAEMON_KEYS; i++)
		if (daemons[i].readers[0])
			unlink(daemons[i].path);
	return true;
}

/* Returns the name of a server that ignores ACLs, or NULL. The name is valid until the next call of a method. */
static const char *
find_server_without_acls(void)
{
	json_t *reply;

	cli_try("admin.keys", json_pack("{sb}", "check_servers", true), NULL, NULL, &reply);
	return get_string(reply, "server_without_acls");
}

/* An existing tree is not changed. The advice depends on which keys open it. */
static int
print_existing_tree(const struct key_file *file, const struct key_file daemons[DAEMON_KEYS])
{
	json_t *reply;
	const int error = fetch_keys(file, "admin", false, &reply);
	const json_t *keys = json_object_get(reply, "items");

	if (any_key_is(keys, "presented") && !any_key_is(keys, "known")) {
		const bool removed = remove_new_keys(file, daemons);

		return cli_fail(EXIT_NO, "Exists", NULL, true,
		    "a tree already exists at %s, and another of your keys grants access to it%s; to change that key, "
		    "see Replacing an access key in zkq-admin(1)",
		    settings.root, removed ? ", so the new key was removed" : "");
	}
	if (error == ZKQ_ENOAUTH || (json_array_size(keys) && !any_key_is(keys, "presented"))) {
		const bool removed = remove_new_keys(file, daemons);

		return cli_fail(EXIT_NOT_ALLOWED, "NotAllowed", NULL, true,
		    "a tree already exists at %s, protected by another key: copy that key file from a dispatcher's "
		    "machine to %s%s",
		    settings.root, file_name(file), removed ? "; the new key was removed" : "");
	}

	if (error != ZKQ_OK)
		return cli_report(reply);
	if (json_array_size(keys) == 0)
		return cli_fail(EXIT_NO, "Exists", NULL, true,
		    "there is an open tree at %s: if it is yours, set open = yes for all daemons in zkq.conf, copy %s "
		    "to their machines, reload them, then: zkq admin secure",
		    settings.root, file_name(file));
	admin_key_print("Tree  %s, unchanged: this key already grants access\n", settings.root);

	/* Setup scripts repeat this command, and must not begin to fail for a cluster that runs with "open = yes". */
	const char *server = find_server_without_acls();

	if (server)
		cli_message("warning: " ACLS_IGNORED, server);
	return 0;
}

static int
init_tree(const struct key_file *file, const struct key_file daemons[DAEMON_KEYS])
{
	char *keys = read_all_keys(file);
	json_t *reply;
	const int error = secure_tree(secure_request("create", NULL, keys), &reply);

	free(keys);
	if (error == ZKQ_EEXIST)
		return print_existing_tree(file, daemons);
	if (error == ZKQ_OK) {
		const char *server = find_server_without_acls();

		if (server)
			return cli_fail(EXIT_CONFIG, "Config", NULL, true,
			    "the tree was created, but " ACLS_IGNORED "; then run this command again", server);
		admin_key_print("Tree  %s, new; only %s access. It has the queue \"default\"\n", settings.root,
		    daemons[0].path ? "these keys grant" : "this key grants");
		return EXIT_OK;
	}

	const int code = cli_report(reply);
	if (error == ZKQ_EUNREACHABLE)
		cli_message("the key was created, but the tree was not; run the same command again when ZooKeeper is "
			    "reachable");
	return code;
}

/*
 * Writes the servers to the zkq.conf next to the keys directory. A key stored elsewhere is private to the caller, so
 * nothing is written for it.
 */
static int
save_servers(const struct key_file *file)
{
	if (settings.config)
		return conf_file_set_servers(settings.config);

	char *path = xasprintf("%.*s/zkq.conf", (int)(strlen(file->path) - strlen("/keys/admin")), file->path);
	int code = conf_file_set_servers(path);

	free(path);
	return code;
}

static void
print_next_steps(void)
{
	if (geteuid() == 0 && !settings.auth_file && !settings.config)
		admin_key_print(
		    "\nNext: sudo systemctl enable --now zkq-dispatcher zkq-worker\n"
		    "For large files, on one machine: sudo systemctl enable --now zkq-store\n"
		    "On other machines: install zkq, copy /etc/zkq with tar or rsync -a, and start the daemons.\n"
		    "A machine that only runs a worker needs no key but keys/worker.\n");
	else
		admin_key_print(
		    "\nNext: copy the keys to the other machines, with the same paths and permissions,\n"
		    "and start zkq-dispatcher and zkq-worker there.\n"
		    "The admin key controls the whole cluster. A machine that only runs a worker needs no key\n"
		    "but keys/worker%s.\n",
		    settings.auth_file ? ", which 'zkq admin key worker --new' creates" : "");
}

static int
cmd_admin_init(int argc, char **argv)
{
	struct key_file file = { .name = "admin" };
	struct key_file daemons[DAEMON_KEYS] = { { .name = "worker" }, { .name = "store" }, { .name = "read" } };

	int code = make_key(&file);
	for (int i = 0; !code && i < DAEMON_KEYS; i++)
		code = make_daemon_key(&daemons[i]);
	if (!code && !keep_tree)
		code = init_tree(&file, daemons);
	if (!code && file.path && !settings.auth_file)
		code = save_servers(&file);
	if (!code && file.path && keep_tree)
		admin_key_print(
		    "\nNext, to close an open tree: set open = yes for all daemons in zkq.conf, copy the key "
		    "file to their machines,\nreload them, then: zkq admin secure\n");
	else if (!code && file.path)
		print_next_steps();
	for (int i = 0; i < DAEMON_KEYS; i++)
		key_file_free(&daemons[i]);
	key_file_free(&file);
	return code;
}

const struct command command_admin_init = {
	.name = "admin init",
	.about = "create access keys and set up zkq in ZooKeeper",
	.usage = "zkq admin init [--zk=HOSTS] [--keep-tree] [OPTIONS]",
	.everyday = "Options: zk root keep-tree",
	.examples = "sudo zkq admin init --zk=zk1:2181,zk2:2181,zk3:2181",
	.options = init_rows,
	.operand = "",
	.run = cmd_admin_init,
};

/* ---- secure ---- */

static void
print_sweep(const json_t *reply, double seconds)
{
	const long long znodes = get_count(reply, "znodes");
	const long long changed = get_count(reply, "changed");

	if (settings.json)
		cli_print_json(reply);
	admin_key_print("%s the permissions of %lld of %lld znodes in %.1f s", dry_run ? "would update" : "updated",
	    changed, znodes, seconds);
	if (znodes > 1000)
		admin_key_print(", %.0f/s", (double)(changed ? changed : znodes) / seconds);
	if (get_count(reply, "foreign_znodes"))
		admin_key_print(", %lld foreign", get_count(reply, "foreign_znodes"));
	if (get_count(reply, "refused"))
		admin_key_print(", %lld refused", get_count(reply, "refused"));
	admin_key_print("\n");
	if (get_string(reply, "server_warning"))
		admin_key_print("Warning: %s.\n", get_string(reply, "server_warning"));
}

/* Runs admin.secure and prints the result. Returns 0 only if every znode is now restricted to the access keys. */
static int
secure_and_report(json_t *request)
{
	const int64_t began_ms = cli_now();
	json_t *reply;

	put_bool(request, "check_versions", !silent);
	if (secure_tree(request, &reply) != ZKQ_OK)
		return cli_report(reply);
	if (!silent)
		print_sweep(reply, (double)(cli_now() - began_ms) / 1000);
	if (get_count(reply, "refused")) {
		cli_message(
		    "the tree at %s is not completely closed: fix the problems above, and run this command again",
		    settings.root);
		return EXIT_NO;
	}

	if (!get_count(reply, "lost_workers") || force)
		return EXIT_OK;
	return cli_fail(EXIT_TEMPORARY, "WorkerLost", NULL, true,
	    "the old key is not completely revoked: reconnect or stop these workers, and run this command again; or "
	    "use --force");
}

/* Closes the tree to all but the admin key and the keys that are stored next to it. */
static int
secure_with_files(const struct key_file *admin)
{
	char *keys = read_all_keys(admin);
	const int code = secure_and_report(secure_request("close", NULL, keys));

	free(keys);
	return code;
}

int
key_secure_import(void)
{
	struct key_file file = { .name = "admin" };
	int code = key_file_read_any(&file);

	silent = true;
	if (!code && file.credential.count)
		code = secure_with_files(&file);
	if (code)
		cli_message("the data was imported, but not the access keys; fix the problem above, then run "
			    "'zkq admin secure'");
	key_file_free(&file);
	return code;
}

static int
cmd_admin_secure(int argc, char **argv)
{
	struct key_file file = { .name = "admin" };
	int code = read_existing_key(&file);

	if (!code)
		code = secure_with_files(&file);
	key_file_free(&file);
	return code;
}

const struct command command_admin_secure = {
	.name = "admin secure",
	.about = "protect a running cluster that has no access key yet",
	.usage = "zkq admin secure [--dry-run] [--force] [OPTIONS]",
	.examples = "sudo zkq admin secure --dry-run\n"
		    "sudo zkq admin secure",
	.options = secure_rows,
	.operand = "",
	.run = cmd_admin_secure,
};

/* ---- key ---- */

static bool
is_admin(const struct key_file *file)
{
	return strcmp(file->name, "admin") == 0;
}

static bool
has_only_own_keys(const struct key_file *file)
{
	return file->credential.count && !key_file_has_other_key(file);
}

static void
list_keys(const json_t *keys, const struct key_file *file)
{
	EACH_ITEM (key, keys) {
		const long long shown = get_count(key, "daemons_with_key");

		admin_key_print("%-24s  %s", get_string(key, "key"), get_string(key, "rights"));
		if (shown || has_any(key, "role", "admin worker"))
			admin_key_print("; presented by %lld daemon%s", shown, plural(shown));
		if (*get_string(key, "names_without_key"))
			admin_key_print(", not by %s", get_string(key, "names_without_key"));
		if (has_string(key, "name", file->name) && !get_bool(key, "known") && file->credential.count)
			admin_key_print("; not in %s", file_name(file));
		admin_key_print("\n");
	}
}

static int
require_path(const struct key_file *file)
{
	if (file->path)
		return 0;
	return cli_fail(EXIT_CONFIG, "Config", NULL, true, "ZKQ_AUTH is set: name the key file with %s",
	    print_advice(is_admin(file) ? "--auth-file" : "'zkq admin key NAME --new --file=FILE'"));
}

/*
 * The file is written first: an unused key in it is harmless, but a key that only the tree knows would be lost in a
 * crash. If the first key of the file is not the only admin key of the tree, an earlier run has created the new key
 * already.
 */
static int
make_admin_key(const json_t *keys, struct key_file *file)
{
	int code = 0;

	if (json_array_size(keys) == 1 && any_key_is(keys, "first"))
		code = key_file_write(file, true, 1);
	cli_close(); /* the next session presents the new key */
	if (code)
		return code;
	return secure_and_report(secure_request("rotate", NULL, file->credential.keys));
}

/*
 * A key in the file that the tree does not list may have been revoked, so it is never added. If the file begins with
 * the newest of several keys, an earlier run has created the new key already.
 */
static int
make_limited_key(const json_t *keys, struct key_file *file)
{
	const bool resume = json_array_size(keys) > 1 && get_bool(json_array_get(keys, 0), "first");
	int keep = any_key_is(keys, "known") ? file->credential.count : 0;
	int code = EXIT_OK;

	if (keep > 1 && !resume && any_key_is(keys, "first"))
		keep = 1;
	if (keep == 0 && has_only_own_keys(file))
		code = key_file_back_up(file);
	if (!code)
		code = key_file_write(file, !resume, keep);
	if (code)
		return code;

	char *newest = xstrndup(file->credential.keys, strcspn(file->credential.keys, "\n"));
	code = secure_and_report(secure_request("rotate", file->name, newest));
	free(newest);
	return code;
}

/* Fails if the name of a key is that of a queue that does not exist, which is probably a typing error. */
static int
require_queue(const char *name)
{
	if (has_word(CLUSTER_KEYS, name))
		return 0;
	return cli_call("queue.list", json_pack("{ss#}", "queue", name, (int)strcspn(name, ".")), NULL);
}

static void
print_rotation_steps(const struct key_file *file)
{
	const char *dot = strchr(file->name, '.');
	const char *role = dot ? dot + 1 : file->name;
	const char *step = "restart the programs that have the old key open";

	if (is_admin(file) || has_word("store worker", role))
		step = "reload the daemons on all machines (systemctl reload)";
	admin_key_print("Both keys of %s grant access to the tree.\nNext: copy the file to the other machines,\n"
			"%s, then run:\nzkq admin key %s%s--revoke-old\n",
	    file->path, step, is_admin(file) ? "" : file->name, is_admin(file) ? "" : " ");
}

static int
make_new_key(const json_t *keys, struct key_file *file)
{
	const bool replaces = json_array_size(keys) > 0;
	const struct credential before = file->credential;
	int code = require_path(file);

	if (!code && !replaces)
		code = require_queue(file->name);
	if (code)
		return code;

	if (is_admin(file))
		code = make_admin_key(keys, file);
	else
		code = make_limited_key(keys, file);
	if (code)
		return code;

	if (strcmp(before.keys, file->credential.keys) == 0)
		cli_message("no new key was created, because an earlier replacement of key %s is unfinished; to get "
			    "another key, finish it with --revoke-old first",
		    file->name);
	if (replaces)
		print_rotation_steps(file);
	else
		admin_key_print("Key %s, new; %s can read it. Copy it to the machines where it is needed.\n",
		    file->path, file->readers);
	return 0;
}

static int
revoke_other_keys(const json_t *keys, struct key_file *file)
{
	char *newest = xstrndup(file->credential.keys, strcspn(file->credential.keys, "\n"));
	/* The file of a limited key is optional here, and may lack the newest key. */
	const bool rewrite = file->path && (is_admin(file) || get_bool(json_array_get(keys, 0), "first"));
	int code = secure_and_report(secure_request("revoke", file->name, newest));

	if (!code && rewrite && file->credential.count > 1)
		code = key_file_write(file, false, 1);
	if (!code)
		admin_key_print("Only the newest key grants access to the tree.\n");
	if (!code && rewrite)
		admin_key_print("Next: copy %s to the other machines: it now contains only that key\n", file->path);
	free(newest);
	return code;
}

/*
 * The last step of a removal. keys are those that the tree has listed under the name of the file. If the file has none
 * of them, it was left by an interrupted run, or it belongs to another tree. These cases look the same, so it is kept.
 */
static int
delete_key_file(const json_t *keys, const struct key_file *file)
{
	const bool deletable = has_only_own_keys(file) && any_key_is(keys, "known");

	if (deletable && unlink(file->path) != 0 && errno != ENOENT)
		return cli_fail(EXIT_IO, "IO", NULL, true, "key %s grants no access any more, but cannot delete %s: %s",
		    file->name, file->path, strerror(errno));
	if (json_array_size(keys))
		admin_key_print("Key %s grants no access any more%s%s.\n", file->name, deletable ? "; deleted " : "",
		    deletable ? file->path : "");
	if (!deletable && has_only_own_keys(file))
		cli_message("the key in %s grants no access to the tree at %s; delete the file unless it belongs to "
			    "another tree",
		    file->path, settings.root);
	return EXIT_OK;
}

static int
fail_no_key(const struct key_file *file)
{
	return cli_fail(EXIT_NO, "NoKey", NULL, true, "%s: no such key; see 'zkq admin key'", file->name);
}

/* If the tree does not list the key, an earlier run may have been interrupted, so the ACLs are checked anyway. */
static int
remove_keys(const json_t *keys, const struct key_file *file)
{
	int code = secure_and_report(secure_request("remove", file->name, NULL));

	if (!code)
		code = delete_key_file(keys, file);
	if (!code && json_array_size(keys) == 0)
		return fail_no_key(file);
	return code;
}

/* Sets *keys to a new reference to the tree's keys with this name, or to all of them. */
static int
read_tree_keys(const struct key_file *file, const char *name, bool daemons, json_t **keys)
{
	json_t *reply;

	*keys = NULL;
	if (fetch_keys(file, name, daemons, &reply) != ZKQ_OK)
		return cli_report(reply);
	*keys = json_incref(json_object_get(reply, "items"));
	if (daemons && settings.json && json_array_size(*keys))
		cli_print_json(reply);
	return EXIT_OK;
}

/* Fails unless the tree is protected, and if required, unless this client has the admin key. Sets *has_admin. */
static int
require_admin(bool required, bool *has_admin)
{
	json_t *keys;
	int code = read_tree_keys(&(struct key_file){ 0 }, "admin", false, &keys);

	*has_admin = any_key_is(keys, "presented");
	if (!code && json_array_size(keys) == 0)
		code = cli_fail(EXIT_NO, "NoKey", NULL, true,
		    "the tree at %s is not protected by a key; run 'zkq admin secure'", settings.root);
	else if (!code && required && !*has_admin)
		code = cli_fail(EXIT_NOT_ALLOWED, "NotAllowed", NULL, true,
		    "not allowed: this needs the access key 'admin'");
	json_decref(keys);
	return code;
}

/* Fails if the library rejects the name of a key. Call it before the name becomes part of a path. */
static int
check_key_name(const char *name)
{
	json_t *reply;

	if (fetch_keys(&(struct key_file){ 0 }, name, false, &reply) != ZKQ_OK)
		return cli_report(reply);
	return EXIT_OK;
}

/* name is NULL to list all keys. */
static int
show_keys(struct key_file *file, const char *name, bool has_admin)
{
	json_auto_t *keys = NULL;
	int code = EXIT_OK;

	if (has_admin)
		code = key_file_read(file);
	if (!code)
		code = read_tree_keys(file, name, true, &keys);
	if (code)
		return code;

	if (json_array_size(keys) == 0)
		return fail_no_key(file);
	list_keys(keys, file);
	return EXIT_OK;
}

static int
change_key(struct key_file *file)
{
	json_auto_t *keys = NULL;
	int code;

	if (is_admin(file))
		code = read_existing_key(file);
	else
		code = key_file_read(file);
	if (!code)
		code = key_file_lock(file, new_key);
	if (!code)
		code = read_tree_keys(file, file->name, false, &keys);
	if (code)
		return code;

	if (new_key)
		return make_new_key(keys, file);
	if (remove_key)
		return remove_keys(keys, file);
	if (json_array_size(keys) == 0)
		return fail_no_key(file);
	return revoke_other_keys(keys, file);
}

/* Runs the action that the options select, and frees the file. name is NULL if the user has given none. */
static int
manage_keys(struct key_file *file, const char *name)
{
	const bool changes = new_key || revoke_old || remove_key;
	bool has_admin;
	int code = require_admin(changes, &has_admin);

	if (!code && name)
		code = check_key_name(name);
	if (!code && changes)
		code = change_key(file);
	else if (!code)
		code = show_keys(file, name, has_admin);
	key_file_free(file);
	return code;
}

int
key_check_new(const char *name, const char *group)
{
	struct key_file file = { .name = name };
	bool has_admin;

	if (has_word(CLUSTER_KEYS, name))
		return cli_usage(
		    "%s: a queue with this name cannot have a key, because the name is that of another key", name);

	int code = key_file_check_group(group);
	if (!code)
		code = check_key_name(name);
	if (!code)
		code = require_admin(true, &has_admin);
	if (!code)
		code = key_file_read(&file);
	if (!code)
		code = require_path(&file);
	if (!code)
		code = key_file_check_contents(&file);
	key_file_free(&file);
	return code;
}

int
key_create(const char *name, const char *group)
{
	silent = new_key = true;
	return manage_keys(&(struct key_file){ .name = name, .group = group }, name);
}

static bool
lists_queue(const json_t *keys, const char *queue)
{
	EACH_ITEM (key, keys)
		if (has_string(key, "queue", queue))
			return true;
	return false;
}

/* Removes the keys of the queue from the root and from all ACLs. Unless needed, does so only if an ACL is outdated. */
static int
revoke_queue_keys(const char *queue, bool needed)
{
	json_t *request = secure_request("remove", NULL, NULL);

	put_string(request, "queue", queue);
	put_bool(request, "force", true);
	if (!needed) {
		json_t *reply;

		put_bool(request, "dry_run", true);
		const int code = cli_call("admin.secure", json_copy(request), &reply);
		if (code || !get_count(reply, "changed")) {
			json_decref(request);
			return code;
		}
	}

	put_bool(request, "dry_run", false);
	silent = force = true;
	const int code = secure_and_report(request);
	force = false;
	return code;
}

/* Without listed keys, a key file indicates that an earlier run may have been interrupted. */
static int
remove_queue_keys(const char *queue, bool listed)
{
	char *names[] = { xasprintf("%s.read", queue), xasprintf("%s.worker", queue), xstrdup(queue) };
	struct key_file files[] = { { .name = names[0] }, { .name = names[1] }, { .name = names[2] } };
	const int count = has_word(CLUSTER_KEYS, queue) ? 2 : 3; /* these keys do not belong to a queue */
	json_t *keys[3] = { NULL };
	bool has_file = false;
	int code = EXIT_OK;

	for (int i = 0; !code && i < count; i++) {
		code = key_file_read(&files[i]);
		if (!code && listed)
			code = read_tree_keys(&files[i], names[i], false, &keys[i]);
		has_file |= has_only_own_keys(&files[i]);
	}

	if (!code)
		code = revoke_queue_keys(queue, listed || has_file);
	for (int i = 0; i < 3; i++) {
		if (!code)
			code = delete_key_file(keys[i], &files[i]);
		json_decref(keys[i]);
		key_file_free(&files[i]);
		free(names[i]);
	}
	return code;
}

int
key_remove_of_queue(const char *queue)
{
	json_t *keys;
	bool has_admin;
	int code = read_tree_keys(&(struct key_file){ 0 }, NULL, false, &keys);

	if (!code && lists_queue(keys, queue)) {
		code = require_admin(true, &has_admin);
		if (!code)
			code = remove_queue_keys(queue, true);
	}
	json_decref(keys);
	return code;
}

int
key_resume_removal(const char *queue, bool *found)
{
	json_t *reply;
	const int error = fetch_keys(&(struct key_file){ 0 }, "admin", false, &reply);

	*found = false;
	if (error != ZKQ_OK && error != ZKQ_ENOAUTH)
		return cli_report(reply);
	if (!any_key_is(json_object_get(reply, "items"), "presented"))
		return EXIT_OK;

	json_t *keys;
	int code = read_tree_keys(&(struct key_file){ 0 }, NULL, false, &keys);
	*found = lists_queue(keys, queue);
	if (!code)
		code = remove_queue_keys(queue, *found);
	json_decref(keys);
	return code;
}

static int
cmd_admin_key(int argc, char **argv)
{
	if (argc > 1)
		return cli_usage("'%s': expected at most one key name", argv[1]);
	if (new_key && revoke_old)
		return cli_usage(
		    "--new and --revoke-old must be run separately: copy the key file to all machines in between");
	if (remove_key && (new_key || revoke_old || !argc || strcmp(argv[0], "admin") == 0))
		return cli_usage("--remove needs the name of a key other than admin, and no other action");
	if (group_option && !new_key)
		return cli_usage("--unix-group needs --new; to change the readers of an existing key file, use chgrp");
	if (file_option && (!argc || strcmp(argv[0], "admin") == 0))
		return cli_usage("--file is for other keys; name the file of the admin key with --auth-file");
	if (file_option && !*file_option)
		return cli_usage("--file needs the path of a key file");

	const int code = key_file_check_group(group_option);
	if (code)
		return code;

	struct key_file file = {
		.name = argc ? argv[0] : "admin", .group = group_option, .path = xstrdup(file_option)
	};
	return manage_keys(&file, argv[0]);
}

const struct option_hint key_hints[] = { { "group", "--unix-group sets who may read the key file" }, { 0 } };

const struct command command_admin_key = {
	.name = "admin key",
	.about = "list, create, rotate or revoke access keys",
	.usage = "zkq admin key [KEY] [--new | --revoke-old | --remove] [OPTIONS]",
	.examples = "zkq admin key\n"
		    "sudo zkq admin key render.read --new --unix-group=dashboard\n"
		    "sudo zkq admin key render --new\n"
		    "sudo zkq admin key render --revoke-old",
	.notes = "NAME is admin (the default), worker, store, read, QUEUE, QUEUE.read or QUEUE.worker.",
	.options = key_rows,
	.hints = key_hints,
	.run = cmd_admin_key,
};
