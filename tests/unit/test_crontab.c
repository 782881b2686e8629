/* SPDX-License-Identifier: Apache-2.0 */
/* Crontab lines and the short forms of times. tests/integration/schedules/test_debian_cron.py asks cron itself. */
#include "config.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cron/crontab.h"
#include "cli/cron/times.h"
#include "core/time/cron_expr.h"

#define COUNT(rows) ((int)(sizeof(rows) / sizeof *(rows)))

static struct crontab table;
static struct crontab_entry entry;

static void
teardown(void)
{
	crontab_free(&table);
	table = (struct crontab){ 0 };
}

/* note: part of the first note; NULL = there must be none. */
static void
parse(const char *line, enum crontab_kind kind, const char *note)
{
	ck_assert_msg(crontab_parse_line(&table, line, &entry) == kind, "%s", line);
	const char *first = table.notes.count ? table.notes.items[0] : "(no note)";
	ck_assert_msg(note ? strstr(first, note) != NULL : !table.notes.count, "%s: %s", line, first);
}

static const struct {
	const char *line, *command, *input, *note;
	bool background;
} commands[] = {
	{ "@daily sed 's/\\\\./_/'", "sed 's/\\./_/'", NULL, NULL, false },
	{ "@daily a \\\\%in", "a \\", "in\n", NULL, false },
	{ "@daily a \\% \\x%b\\\\c\\%d%e", "a % \\x", "b\\\\c%d\ne\n", NULL, false },
	{ "@daily nohup job >/dev/null 2>&1 &", "nohup job >/dev/null 2>&1", NULL, "'&' is dropped", false },
	{ "@daily job&  # comment", "job", NULL, "'&' is dropped", false },
	{ "@daily a & b &", "a & b", NULL, "'&' is dropped", true },
	{ "@daily (job &)", "(job &)", NULL, "waits for the background", true },
	{ "@daily job &>/dev/null", "job &>/dev/null", NULL, "waits for the background", true },
	{ "@daily sh -c 'job &'", "sh -c 'job &'", NULL, "waits for the background", true },
	{ "@daily sh -c '(sleep 5; job)&true'", "sh -c '(sleep 5; job)&true'", NULL, "waits for the background", true },
	{ "@daily sh -c 'job&true'", "sh -c 'job&true'", NULL, "waits for the background", true },
	{ "@daily sh -c 'curl h?a&b'", "sh -c 'curl h?a&b'", NULL, "waits for the background", true },
	{ "@daily echo x > >(job)", "echo x > >(job)", NULL, "waits for the background", true },
	{ "@daily bash -c 'head -1 <(job)'", "bash -c 'head -1 <(job)'", NULL, "waits for the background", true },
	{ "@daily coproc job", "coproc job", NULL, "waits for the background", true },
	{ "@daily a >(b) &", "a >(b)", NULL, "'&' is dropped", true },
	{ "@daily curl -d 'a=1&b=2' h", "curl -d 'a=1&b=2' h", NULL, NULL, false },
	{ "@daily setsid job", "setsid job", NULL, "waits for the background", true },
	{ "@daily screen -dm job", "screen -dm job", NULL, "is killed when the task ends", false },
	{ "@daily a && curl 'h?a&b' \\& >&2 # &", "a && curl 'h?a&b' \\& >&2 # &", NULL, NULL, false },
	{ "@daily load \"$(date -d yesterday)\"", "load \"$(date -d yesterday)\"", NULL, "$ZKQ_DATE", false },
	{ "@daily load >`/bin/date`", "load >`/bin/date`", NULL, "$ZKQ_DATE", false },
	{ "@daily date", "date", NULL, "$ZKQ_DATE", false },
	{ "@daily update --date 1 dates", "update --date 1 dates", NULL, NULL, false },
	{ "0 3 * * * -n -q job", "job", NULL, "'-n'", false },
	{ "0 3 * * * 7z a", "7z a", NULL, NULL, false },
	{ "0 3 * * * 2>&1 /5/x", "2>&1 /5/x", NULL, NULL, false },
};

START_TEST(test_command)
{
	parse(commands[_i].line, CRONTAB_ENTRY, commands[_i].note);
	ck_assert_str_eq(entry.command, commands[_i].command);
	ck_assert_pstr_eq(entry.input, commands[_i].input);
	ck_assert(entry.background == commands[_i].background);
}
END_TEST

START_TEST(test_invalid_lines)
{
	parse("0 0 2 * * ? job", CRONTAB_INVALID, "more than five time fields");
	parse("0 0 2 * * * job", CRONTAB_INVALID, "more than five time fields");
	parse("* * * * * * * echo hi", CRONTAB_INVALID, "more than five time fields");
	parse("0 15 10 * * MON-FRI job", CRONTAB_INVALID, "more than five time fields");
	parse("0 0 12 * * 1 2027 job", CRONTAB_INVALID, "years are not supported");
	parse("0 0 12 * * H job", CRONTAB_INVALID, "more than five time fields");
	parse("0 0 12 * * H(1-5) job", CRONTAB_INVALID, "more than five time fields");
	parse("0 0 2 * * FRIL /x", CRONTAB_INVALID, "more than five time fields");
	parse("0 0 2 * * mon,fril /x", CRONTAB_INVALID, "more than five time fields");
	parse("0 0 2 * * ~ /x", CRONTAB_INVALID, "more than five time fields");
	parse("0 0 2 * * 1~5 /x", CRONTAB_INVALID, "more than five time fields");
	parse("0 0 2 * * mon~ /x", CRONTAB_INVALID, "more than five time fields");
	parse("0 0 2 * * ~/2 /x", CRONTAB_INVALID, "more than five time fields");
	parse("0 2 * * * ~/bin/job", CRONTAB_ENTRY, NULL);
	parse("0 2 * * * ~/mon", CRONTAB_ENTRY, NULL);
	parse("0 2 * * * ~/7z", CRONTAB_ENTRY, NULL);
	parse("0 2 * * * ~anna/job", CRONTAB_ENTRY, NULL);
	parse("@daily *.sh", CRONTAB_INVALID, "cannot begin with '*'");
	parse("@daily -x job", CRONTAB_INVALID, "and a command");
	parse("@daily -n", CRONTAB_INVALID, "and a command");
	table.system = true;
	parse("0 0 2 * * ? root job", CRONTAB_INVALID, "more than five time fields");
	parse("0 0 12 * * mon root job", CRONTAB_INVALID, "more than five time fields");
	parse("0 2 * * * monitor job", CRONTAB_ENTRY, NULL);
}
END_TEST

START_TEST(test_times)
{
	parse("*/90 1,*/48 * * * job", CRONTAB_ENTRY, "'*/90' matches only the first value");
	ck_assert_str_eq(entry.times, "*/60 1,*/24 * * *");
	parse("0-4/10\t*/2 * * 0-0 job", CRONTAB_ENTRY, "'0-4/10'");
	ck_assert_str_eq(entry.times, "0-4/5 */2 * * 0-0");
	parse("0/5 3/12 1/15 1/3 1/2 job", CRONTAB_ENTRY, NULL);
	ck_assert_str_eq(entry.times, "0-59/5 3-23/12 1-31/15 1-12/3 1-6/2");
	parse("0 0 * * fri-sun job", CRONTAB_ENTRY, "under Debian's cron it matches no day");
	parse("0 0 * * 5-0/1 job", CRONTAB_ENTRY, "under Debian's cron it matches no day");
	parse("0 0 * * 1,Fri-Sun/2 job", CRONTAB_ENTRY, "under Debian's cron it matches no day");
	parse("0 0 * * 05-00 job", CRONTAB_ENTRY, "under Debian's cron it matches no day");
	parse("0 0 * * 5-7/2,sun-0,0-05 job", CRONTAB_ENTRY, NULL);
}
END_TEST

START_TEST(test_variables)
{
	parse("# comment", CRONTAB_NOTHING, NULL);
	parse("LOGNAME=other", CRONTAB_NOTHING, NULL);
	parse("MAILTO=a@example.org, b@example.org", CRONTAB_NOTHING, "successful run is not mailed");
	ck_assert_int_eq(table.recipients.count, 2);
	ck_assert_str_eq(table.recipients.items[1], "mailto:b@example.org");
	parse("MAILTO=\"\"", CRONTAB_NOTHING, NULL);
	ck_assert_int_eq(table.recipients.count, 0);
	parse("MAILTO=anna", CRONTAB_NOTHING, "'anna' has no domain");
	parse("A = \" b \" ", CRONTAB_NOTHING, NULL);
	parse("my.var=1", CRONTAB_INVALID, "variable 'my.var', so the following jobs run without it");
	parse("2nd = a b c d e f", CRONTAB_INVALID, "variable '2nd'");
	parse("'a b'=1", CRONTAB_INVALID, "variable 'a b'");
	parse("@daily A=1 job", CRONTAB_ENTRY, NULL);
	ck_assert_int_eq(table.env.count, 2);
	ck_assert_str_eq(table.env.items[0], "MAILTO=anna");
	ck_assert_str_eq(table.env.items[1], "A= b");
	parse("CRON_TZ=Asia/Tokyo", CRONTAB_NOTHING, "Debian's cron ignores CRON_TZ");
	parse("TZ=Asia/Tokyo 0 3 * * * job", CRONTAB_NOTHING, "runs no job");
	parse("TZ=Asia/Tokyo @daily job", CRONTAB_NOTHING, "runs no job");
	parse("OPTIONS=-n 5 -x 7", CRONTAB_NOTHING, NULL);
}
END_TEST

static const char *const names[][2] = {
	{ "@daily if [ -x /usr/bin/index ]; then nice -n10 /usr/bin/index -q; fi", "index" },
	{ "@daily [ -x /a ] && if [ ! -d /run/b ]; then /usr/lib/clean; fi", "clean" },
	{ "@daily if [ $(cat day) -le 7 ]; then check; fi", "check" },
	{ "@daily command -v sa1 > /dev/null && sa1 1 1", "sa1" },
	{ "@daily /usr/bin/python3.11 -u /opt/report.py", "report" },
	{ "@daily /bin/bash -l -c 'cd /app && bundle exec rake db'", "rake" },
	{ "@daily flock -n /run/x.lock timeout 5m sudo -u www php sync.php", "sync" },
	{ "@daily cat /var/log/x | mail anna", "mail" },
	{ "@daily cat a >b", "cat" },
	{ "@daily $PYTHON ${DIR}/load.py", "load" },
	{ "@daily $JOB", "job" },
};

START_TEST(test_name)
{
	parse(names[_i][0], CRONTAB_ENTRY, NULL);
	ck_assert_str_eq(entry.name, names[_i][1]);
}
END_TEST

static const char *const translations[][2] = {
	{ "30 2 * * *", "30 2 * * *" },
	{ "02:30", "30 2 * * *" },
	{ "daily", "@daily" },
	{ "daily 00:05", "5 0 * * *" },
	{ "noon", "0 12 * * *" },
	{ "12:30am", "30 0 * * *" },
	{ "every 5m", "@every 5m" },
};

START_TEST(test_translation)
{
	char why[CRON_EXPR_WHY_SIZE], *times = times_translate(translations[_i][0]);
	struct cron_expr parsed;

	ck_assert_pstr_eq(times_find_mistake(translations[_i][0]), NULL);
	ck_assert_str_eq(times, translations[_i][1]);
	ck_assert_msg(cron_expr_parse(times, "name", &parsed, why), "%s", why);
	free(times);
}
END_TEST

static const char *const refusals[][2] = {
	{ "0 0 2 * * ?", "seconds and years are not supported" },
	{ "0 0 8-16 ? * MON-FRI *", "seconds and years are not supported" },
	{ "cron(0 12 * * ? *)", "seconds and years are not supported" },
	{ "rate(5 minutes)", "2 fields instead of five" },
	{ "friday 5pm", "2 fields instead of five" },
	{ "CRON_TZ=Asia/Shanghai 0 2 * * *", "--tz" },
	{ "0 2 * * * /opt/backup", "put the command after '--'" },
	{ "weekly", "Monday in systemd but Sunday in cron" },
	{ "Mon..Fri 08:00", "systemd are not supported" },
	{ "25:00", "from 00:00 to 23:59" },
	{ "mon 08:00", "systemd are not supported" },
	{ "*-*-01", "systemd are not supported" },
	{ "*:0/15", "systemd are not supported" },
	{ "02:30:15", "systemd are not supported" },
	{ "02:30,14:00", "systemd are not supported" },
	{ "02:00 Europe/Berlin", "systemd are not supported" },
	{ "2027-01-02 15:04", "systemd are not supported" },
};

START_TEST(test_advice)
{
	const char *mistake = times_find_mistake(refusals[_i][0]);
	char why[CRON_EXPR_WHY_SIZE], *times = times_translate(refusals[_i][0]);
	struct cron_expr parsed;

	ck_assert(!cron_expr_parse(times, "name", &parsed, why));
	ck_assert_msg(strstr(mistake ? mistake : why, refusals[_i][1]), "%s", mistake ? mistake : why);
	free(times);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("crontab");
	TCase *tcase = tcase_create("crontab");

	tcase_set_timeout(tcase, 60);
	tcase_add_checked_fixture(tcase, NULL, teardown);
	tcase_add_loop_test(tcase, test_command, 0, COUNT(commands));
	tcase_add_test(tcase, test_invalid_lines);
	tcase_add_test(tcase, test_times);
	tcase_add_test(tcase, test_variables);
	tcase_add_loop_test(tcase, test_name, 0, COUNT(names));
	tcase_add_loop_test(tcase, test_translation, 0, COUNT(translations));
	tcase_add_loop_test(tcase, test_advice, 0, COUNT(refusals));
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
