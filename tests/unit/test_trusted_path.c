/* SPDX-License-Identifier: Apache-2.0 */
/* Root trusts a path only if no other user can change any part of it. */
#include "config.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/trusted_path.h"
#include "cli/common/last_id.h"
#include "support.h"

static char dir[] = "/tmp/zkq-trusted-XXXXXX";
static char why[1024];

/* User 54001 owns "anna", "theirs" and the link "shared/her-link". */
static bool
make_tree(void)
{
	umask(022);
	if (!can_switch_user() || trusted_path_check("/tmp/zkq-no-such-file", why, sizeof why) != TRUST_MISSING) {
		print_skipped("trusted_path", "needs root, other users and a sticky /tmp");
		return false;
	}
	return mkdtemp(dir) && chdir(dir) == 0 &&
	    system("mkdir -p own anna/roots && mkdir -m 1777 shared && mkdir -m 777 open && mkdir -m 775 team &&"
		   " touch own/file anna/roots/file shared/file open/file team/file theirs writable &&"
		   " ln -s own/file link && ln -s ../own shared/her-link && ln -s ../own anna/link &&"
		   " ln -s \"$PWD/anna/roots\" to-anna && ln -s loop loop && ln -s ../own shared/link &&"
		   " chmod 666 writable && chgrp 54001 team && chown -h 54001 anna theirs shared/her-link") == 0;
}

START_TEST(checks_every_component)
{
	static const struct {
		const char *path;
		enum trust trust;
		const char *why;
	} rows[] = {
		{ "own/file", TRUST_OK, "" },
		{ "own/../own/./file", TRUST_OK, "" },
		{ "own//", TRUST_OK, "" },
		{ "link", TRUST_OK, "" },
		{ "shared/file", TRUST_OK, "" },
		{ "shared/link/file", TRUST_OK, "" },
		{ "own/missing/file", TRUST_MISSING, "/own/missing: No such file" },
		{ "theirs", TRUST_REFUSED, "/theirs belongs to user 54001" },
		{ "writable", TRUST_REFUSED, "/writable is writable by other users" },
		{ "anna/roots/file", TRUST_REFUSED, "/anna belongs to" },
		{ "anna/missing", TRUST_REFUSED, "/anna belongs to" },
		{ "anna/link/file", TRUST_REFUSED, "/anna belongs to" },
		{ "anna/../own/file", TRUST_REFUSED, "/anna belongs to" },
		{ "to-anna/file", TRUST_REFUSED, "/anna belongs to" },
		{ "shared/her-link/file", TRUST_REFUSED, "/her-link belongs to" },
		{ "shared", TRUST_REFUSED, "/shared is writable" },
		{ "shared/.", TRUST_REFUSED, "/shared is writable" },
		{ "open/file", TRUST_REFUSED, "/open is writable" },
		{ "team/file", TRUST_REFUSED, "/team is writable" },
		{ "loop", TRUST_REFUSED, "symbolic links" },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		why[0] = '\0';
		enum trust trust = trusted_path_check(rows[i].path, why, sizeof why);
		ck_assert_msg(trust == rows[i].trust && strstr(why, rows[i].why), "%s: %d, %s", rows[i].path, trust,
		    why);
	}
}
END_TEST

START_TEST(creates_only_below_trusted_directories)
{
	struct stat made;
	bool created;

	umask(077);
	ck_assert(trusted_path_make("shared/new/deep", &created, why, sizeof why) && created);
	ck_assert(stat("shared/new", &made) == 0 && (made.st_mode & 07777) == 0755);
	ck_assert(trusted_path_make("shared/new/deep", &created, why, sizeof why) && !created);
	ck_assert(trusted_path_make("shared/link/below", &created, why, sizeof why) && created);
	ck_assert(symlink("unmounted", "dangling") == 0 &&
	    !trusted_path_make("dangling/new", &created, why, sizeof why));
	ck_assert(!trusted_path_make("anna/link/new", &created, why, sizeof why));
	ck_assert_int_ne(access("own/new", F_OK), 0);
}
END_TEST

START_TEST(configuration_behind_a_link)
{
	struct conf conf = { 0 };

	ck_assert(conf_read_trusted(&conf, "link", false, why, sizeof why));
	ck_assert(conf_read_trusted(&conf, "missing", true, why, sizeof why));
	ck_assert(!conf_read_trusted(&conf, "missing", false, why, sizeof why));
	ck_assert(!conf_read_trusted(&conf, "to-anna/file", true, why, sizeof why));
}
END_TEST

/* As under a sudo that keeps HOME. */
START_TEST(writes_nothing_to_the_home_of_another_user)
{
	char home[sizeof dir + 8];

	snprintf(home, sizeof home, "%s/anna", dir);
	setenv("HOME", home, 1);
	unsetenv("ZKQ_LAST");
	unsetenv("XDG_STATE_HOME");
	last_id_save("zk1:2181", "/zkq", "default.0.aaaaaaaaaaaa");
	ck_assert_int_ne(access("anna/.local", F_OK), 0);
}
END_TEST

int
main(void)
{
	char command[64];

	if (!make_tree())
		return 77;
	Suite *suite = suite_create("trusted_path");
	TCase *tcase = tcase_create("trusted_path");
	SRunner *runner = srunner_create(suite);

	tcase_set_timeout(tcase, 120);
	tcase_add_test(tcase, checks_every_component);
	tcase_add_test(tcase, creates_only_below_trusted_directories);
	tcase_add_test(tcase, configuration_behind_a_link);
	tcase_add_test(tcase, writes_nothing_to_the_home_of_another_user);
	suite_add_tcase(suite, tcase);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	snprintf(command, sizeof command, "rm -rf %s", dir);
	return system(command) != 0 || failed != 0;
}
