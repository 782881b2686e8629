/* SPDX-License-Identifier: Apache-2.0 */
/* Tests how a program finds its access keys: sources, precedence, skipped files and error messages. */
#include <check.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/credential.h"
#include "base/exit_codes.h"
#include "base/key_files.h"
#include "support.h"

static char home[64], etc[80], user[80], why[1024], path[160];
static const char *folders[] = { user, etc, NULL };
static struct credential credential;

static const char *
in(const char *folder, const char *name)
{
	snprintf(path, sizeof path, "%s/keys/%s", folder, name);
	return path;
}

static void
put(const char *file, const char *text, mode_t mode)
{
	FILE *out = fopen(file, "w");

	ck_assert_ptr_nonnull(out);
	fputs(text, out);
	fclose(out);
	ck_assert_int_eq(chmod(file, mode), 0);
}

static void
setup(void)
{
	char keys[100];

	unsetenv("ZKQ_AUTH");
	strcpy(home, "/tmp/zkq-credential-XXXXXX");
	ck_assert_ptr_nonnull(mkdtemp(home));
	snprintf(etc, sizeof etc, "%s/etc", home);
	snprintf(user, sizeof user, "%s/user", home);
	snprintf(keys, sizeof keys, "%s/keys", etc);
	ck_assert(mkdir(etc, 0755) == 0 && mkdir(keys, 0755) == 0); /* user: a home that has none */
}

static void
teardown(void)
{
	char command[100];

	snprintf(command, sizeof command, "rm -rf %s", home);
	ck_assert_int_eq(system(command), 0);
}

static void
expect(const char *file, int code, const char *text)
{
	why[0] = '\0';
	ck_assert_int_eq(credential_read(&credential, file, folders, why, sizeof why), code);
	if (code == EXIT_OK)
		ck_assert_str_eq(credential.keys, text);
	else
		ck_assert_msg(strstr(why, text), "%s: not in: %s", text, why);
}

START_TEST(missing_key_is_not_an_error)
{
	char text[512];

	expect(NULL, EXIT_OK, "");
	ck_assert_int_eq(credential.count, 0);
	credential_advice(&credential, text, sizeof text);
	ck_assert(strstr(text, "no key in ") && strstr(text, "/user/keys or ") && strstr(text, "/etc/keys: copy") &&
	    strstr(text, "--auth-file"));
	ck_assert_int_eq(credential_read(&credential, NULL, folders + 2, why, sizeof why), EXIT_OK);
	ck_assert(strncmp(credential_advice(&credential, text, sizeof text), "no key: ", 8) == 0);
	put(in(etc, "admin"), "digest:a:b\n", 0600);
	setenv("ZKQ_AUTH", "", 1); /* as good as not set */
	expect(NULL, EXIT_OK, "digest:a:b");
}
END_TEST

START_TEST(every_form_of_a_key_file)
{
	static const struct {
		const char *text, *keys;
	} good[] = { { "digest:a:b", "digest:a:b" }, { "digest:a:b\r\n", "digest:a:b" },
		{ "\ndigest:a:b\n\n", "digest:a:b" }, { "digest:a:b\r\ndigest:a:c\r\n", "digest:a:b\ndigest:a:c" },
		{ "digest:a:b\ndigest:a:b\n", "digest:a:b" }, { "digest:a: b:c ", "digest:a: b:c " } };
	static const struct {
		const char *text, *why;
	} bad[] = { { "", "contains no access key" }, { "\r\n\n", "contains no access key" },
		{ "a:b\n", "line 1 is not of the form digest:NAME:SECRET" }, { "digest:a:b\ndigest:a\n", "line 2" },
		{ "digest::b", "line 1" }, { "digest:a:", "line 1" }, { "Digest:a:b", "line 1" },
		{ "digest:a:1\ndigest:a:2\ndigest:a:3\ndigest:a:4\ndigest:a:5\ndigest:a:6\ndigest:a:7\ndigest:a:"
		  "8\ndigest:a:9",
		    "too many access keys" } };
	char file[100];

	snprintf(file, sizeof file, "%s/file", home);
	for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
		put(file, good[i].text, 0640);
		expect(file, EXIT_OK, good[i].keys);
	}
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
		put(file, bad[i].text, 0600);
		expect(file, EXIT_CONFIG, bad[i].why);
	}
	put(file, "digest:a:b", 0644);
	expect(file, EXIT_CONFIG, "key file is accessible to all users; run: chmod o= /tmp/");
	expect("/dev/zero", EXIT_CONFIG, "too large");
	expect("/nonexistent", EXIT_NO_INPUT, "cannot open /nonexistent");
	expect(home, EXIT_IO, "Is a directory");
}
END_TEST

/* An explicitly named key file takes precedence, and so does ZKQ_AUTH. */
START_TEST(explicit_keys_take_precedence)
{
	char file[100];
	int len;

	snprintf(file, sizeof file, "%s/file", home);
	put(file, "digest:file:b", 0600);
	put(in(etc, "admin"), "digest:admin:b", 0600);
	setenv("ZKQ_AUTH", "digest:env:b\ndigest:env:c", 1);
	expect(file, EXIT_OK, "digest:file:b");
	expect(NULL, EXIT_OK, "digest:env:b\ndigest:env:c");
	ck_assert_int_eq(strncmp(credential_name(&credential, 1, &len), "env:c", 5), 0);
	ck_assert_int_eq(len, 3);
	ck_assert_str_eq(credential.from[1], "ZKQ_AUTH");
	setenv("ZKQ_AUTH", "nonsense", 1);
	expect(NULL, EXIT_CONFIG, "ZKQ_AUTH: line 1 is not");
}
END_TEST

START_TEST(directories_of_key_files)
{
	char folder[100], link[180];

	snprintf(folder, sizeof folder, "%s/keys", user);
	ck_assert(mkdir(user, 0700) == 0 && mkdir(folder, 0700) == 0);
	put(in(user, "mine"), "digest:mine:b", 0600);
	put(in(etc, "a"), "digest:a:b", 0640);
	put(in(etc, "admin"), "\357\273\277digest:admin:b\r\n", 0640);
	put(in(etc, "admin~"), "an editor's", 0644);
	put(in(etc, "admin.dpkg-old"), "a package's", 0644);
	ck_assert(mkdir(in(etc, "folder"), 0755) == 0 && mkfifo(in(etc, "fifo"), 0600) == 0);
	snprintf(link, sizeof link, "%s", in(etc, "link"));
	ck_assert(symlink(in(user, "mine"), link) == 0 && symlink("/nonexistent", in(etc, "dangling")) == 0);
	expect(NULL, EXIT_OK, "digest:mine:b\ndigest:admin:b\ndigest:a:b");

	/* The key files of every directory are kept out of the files that a client sends. */
	struct key_files files = key_files_find(NULL, folders);
	struct stat status;

	ck_assert(stat(in(etc, "admin"), &status) == 0 && key_files_contain(&files, status.st_dev, status.st_ino));
	ck_assert(stat(in(etc, "admin~"), &status) == 0 && !key_files_contain(&files, status.st_dev, status.st_ino));
	key_files_free(&files);

	put(in(etc, "b"), "digest:b:b", 0604);
	expect(NULL, EXIT_CONFIG, "/etc/keys/b: key file is accessible to all users; run: chmod o= ");
}
END_TEST

START_TEST(a_hundred_files)
{
	char name[8], text[32];

	for (int i = 0; i < 100; i++) {
		snprintf(name, sizeof name, "a%02d", i);
		snprintf(text, sizeof text, "digest:%s:b\n", name);
		put(in(etc, name), text, 0600);
	}
	put(in(etc, "admin"), "digest:admin:b", 0600);
	expect(NULL, EXIT_OK,
	    "digest:admin:b\ndigest:a00:b\ndigest:a01:b\ndigest:a02:b\ndigest:a03:b\ndigest:a04:b\ndigest:a05:"
	    "b\ndigest:a06:b");
	ck_assert_int_eq(credential.left_out, 93);
	ck_assert(credential_explain_skipped(&credential, "a07", why, sizeof why));
	ck_assert_ptr_nonnull(strstr(why, "/etc/keys/a07 was not loaded, because the limit is 8"));
	ck_assert(!credential_explain_skipped(&credential, "a06", why, sizeof why));
	ck_assert(!credential_explain_skipped(&credential, "absent", why, sizeof why));
}
END_TEST

/* A user who cannot read a key file is shown who can, and how to get that permission. */
START_TEST(unreadable_key_beside_a_readable_one)
{
	char text[512];

	put(in(etc, "admin"), "digest:admin:b", 0640);
	put(in(etc, "render"), "digest:render:b", 0640);
	const bool privileged = can_switch_user();
	if (privileged) {
		ck_assert(chown(in(etc, "admin"), 0, 7) == 0 && chown(in(etc, "render"), 65534, 65534) == 0 &&
		    chmod(home, 0755) == 0);
		ck_assert(setgid(65534) == 0 && seteuid(65534) == 0);
	} else {
		ck_assert_int_eq(chmod(in(etc, "admin"), 0), 0);
	}
	expect(NULL, EXIT_OK, "digest:render:b");
	ck_assert(credential_explain_skipped(&credential, "admin", text, sizeof text));
	ck_assert(strstr(text, "you cannot read ") && strstr(text, "/etc/keys/admin: "));
	credential_advice(&credential, text, sizeof text);
	ck_assert(strstr(text, "/etc/keys/admin: ") && strstr(text, "can") && strstr(text, "read it"));
	if (privileged) {
		ck_assert_ptr_nonnull(strstr(text, "only root and group "));
		ck_assert_ptr_null(strstr(text, "usermod"));
		setenv("ZKQ_ID", "default.0.k3v9q7xa2m4t", 1);
		ck_assert_ptr_nonnull(strstr(credential_advice(&credential, text, sizeof text), "tasks must not read"));
		unsetenv("ZKQ_ID");
		ck_assert_int_eq(seteuid(0), 0);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("credential");
	TCase *tcase = tcase_create("credential");
	SRunner *runner = srunner_create(suite);

	suite_add_tcase(suite, tcase);
	tcase_add_checked_fixture(tcase, setup, teardown);
	tcase_add_test(tcase, missing_key_is_not_an_error);
	tcase_add_test(tcase, every_form_of_a_key_file);
	tcase_add_test(tcase, explicit_keys_take_precedence);
	tcase_add_test(tcase, directories_of_key_files);
	tcase_add_test(tcase, a_hundred_files);
	tcase_add_test(tcase, unreadable_key_beside_a_readable_one);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
