# SPDX-License-Identifier: Apache-2.0
"""Tests the table of a schedule's runs: backfills, dates, and schedules that follow each other."""
import concurrent.futures
import datetime
import json
import os
import random
import re
import shlex
import unittest
import zoneinfo

from harness import stories
from harness.conditions import daily
from harness.proxy import UP, Forwarder
from harness.stories import Cluster
from harness.userdir import Client

# Fails while a file bad-DATE exists, and runs until the file hold is gone. Logs the runs that overlap it.
LOAD = """cd "$0"; mkdir running/$ZKQ_INSTANT; echo $ZKQ_DATE $(ls running) >>log
while [ -e hold ]; do sleep 0.05; done; rmdir running/$ZKQ_INSTANT
[ ! -e bad-$ZKQ_DATE ] || { echo "error: no input" >&2; exit 3; }"""
NOVEMBER = "--date=2025-11-01..2025-11-30"


def zone_at_noon():
    """Returns a time zone whose date does not change during a test, and that date."""
    zone = "Etc/GMT%+d" % (datetime.datetime.now(datetime.timezone.utc).hour - 12)
    return zone, datetime.datetime.now(zoneinfo.ZoneInfo(zone)).date().isoformat()


def days_ago(count):
    """Returns a date in the zone of zone_at_noon(). A follower cannot use fixed dates, which become too old."""
    return str(datetime.date.fromisoformat(zone_at_noon()[1]) - datetime.timedelta(days=count))


class NameCounter(Forwarder):
    """Counts how often a client sends a name to ZooKeeper."""

    def __init__(self, target, name):
        self.name, self.count = name, 0
        super().__init__(target)

    def pass_on(self, pair, way, data):
        if way == UP:
            self.count += data.count(self.name)
        return super().pass_on(pair, way, data)


class Runs(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.cluster.dispatcher("d1")
        self.cluster.worker("w1", 4)
        self.cluster.ready(1)
        self.client = Client(self.cluster, "user")
        self.zkq = self.client.zkq
        self.client.write("log", "")
        os.mkdir(self.client.path("running"))

    def set_load(self, *options, name="load"):
        self.zkq("cron", "set", name, *options, "--", "sh", "-c", LOAD, self.client.directory)

    def logged(self):
        return [line.split() for line in self.client.read("log").splitlines()]

    def schedule(self, name):
        return json.loads(self.zkq("cron", "show", "--json", name).stdout)["items"][0]

    def problems(self):
        return json.loads(self.zkq("status", "--json").stdout)["problems"]

    def paste(self, text, *options):
        """Runs every "zkq cron run" that the text proposes, and returns the ids."""
        commands = re.findall(r"zkq cron run (.*)", text)
        self.assertTrue(commands, text)
        return [
            run
            for command in commands
            for run in self.zkq("cron", "run", *options, *shlex.split(command)).stdout.split()
        ]

    @stories.sanitized
    @stories.short
    def test_backfill_while_the_regular_run_falls_due(self):
        self.set_load(*daily(2), "--start-within=1s")
        for name in "hold", "bad-2025-11-05", "bad-2025-11-09":
            self.client.write(name, "")
        runs = self.zkq("cron", "run", NOVEMBER, "-j", "3", "load").stdout.split()
        self.assertEqual(len(runs), 30)
        self.cluster.wait(lambda: len(self.logged()) == 3, 60, "three days run")
        self.assertIn("30 that are already waiting", self.zkq("cron", "run", NOVEMBER, "load").stderr)

        # The first regular time is delayed beyond its deadline, and the following ones are skipped behind it.
        self.zkq("cron", "set", "load", "--every=1s", "--start-within=3s", "--overlap=skip")
        self.cluster.wait(lambda: self.schedule("load")["skipped"] >= 4, 60, "regular times fall due")
        self.zkq("cron", "pause", "load")
        os.remove(self.client.path("hold"))
        self.zkq("wait", *runs, code=3)
        self.zkq("cron", "set", "load", *daily(2))
        self.zkq("cron", "resume", "load")
        log = self.logged()
        self.assertEqual((len(log), max(len(line) - 1 for line in log)), (31, 3))
        self.assertEqual((log[3][0] > "2025-12", len(log[3])), (True, 2), log)

        (problem,) = self.problems()
        self.assertRegex(problem["detail"], "no input.*2025-11-09 .*, 2025-11-05 ")
        self.assertRegex(self.zkq("status", "--failed", "--schedule=load").stdout, "FAILED +2025-11-0[456] ")
        os.remove(self.client.path("bad-2025-11-05"))
        self.assertEqual(len(self.zkq(*problem["command"][1:], "--wait", code=3).stdout.split()), 2)
        (problem,) = self.problems()
        self.zkq("dismiss", problem["id"])
        self.assertEqual(self.problems(), [])
        self.cluster.audit()

    @stories.short
    def test_missing_days(self):
        """The table shows the gaps, also after a change of the times and without the results."""
        self.set_load(*daily(2), "--array=1")
        for name in "bad-2025-11-02", "bad-2025-11-04":
            self.client.write(name, "")
        self.zkq("cron", "run", "--wait", "--date=2025-11-01..2025-11-05", "-j2", "load", code=3)
        self.set_load(*daily(3), "--array=1")
        self.assertRegex(
            self.zkq("cron", "run", "--dry-run", "--date=2025-11-01..2025-11-06", "load").stdout,
            r"^Sun 2025-11-02 .*\nTue 2025-11-04 .*\nThu 2025-11-06 .*\n$",
        )
        shown = self.zkq("cron", "show", "load").stdout
        self.assertRegex(shown, r"2025-11-04 \S+ +\d+:\d\d +\S+ +FAILED\n.*2025-11-03 \S+ +\d+:\d\d +\S+ +DONE\n")
        for name in "bad-2025-11-02", "bad-2025-11-04":
            os.remove(self.client.path(name))
        (command,) = (line.partition(": ")[2] for line in shown.splitlines() if line.startswith("Missing   2 times"))
        self.zkq(*shlex.split(command)[1:], "--wait")
        self.assertEqual([line[0] for line in self.logged()[5:]], ["2025-11-02", "2025-11-04"])
        self.assertEqual(self.problems(), [])

        self.client.write("hold", "")
        first, *rest = self.zkq("cron", "run", "--again", "--date=2025-11-01..2025-11-05", "load").stdout.split()
        self.cluster.wait(lambda: len(self.logged()) == 8, 60, "the first day runs again")
        self.assertIn("cancelled 4 waiting runs", self.zkq("cron", "cancel", "load").stderr)
        self.assertEqual({self.cluster.result(run)["state"] for run in rest}, {"cancelled"})
        os.remove(self.client.path("hold"))
        self.zkq("wait", first)
        self.zkq("cron", "cancel", "load", code=1)
        self.cluster.audit()

    def test_cancelled_days_are_missing(self):
        """The days between the two backfills have never been requested, and must not run."""
        self.set_load(*daily(2))
        self.client.write("hold", "")
        first = self.zkq("cron", "run", "--date=2025-11-01..2025-11-04", "load").stdout.split()[0]
        self.cluster.wait(self.logged, 60, "the first day runs")
        self.zkq("cron", "run", "--date=2025-11-06..2025-11-07", "load")
        self.zkq("cron", "cancel", "load")
        os.remove(self.client.path("hold"))
        self.zkq("wait", first)
        for line in self.zkq("cron", "show", "load").stdout.splitlines():
            if line.startswith("Missing"):
                self.zkq(*shlex.split(line.partition(": ")[2])[1:], "--wait")
        self.assertEqual(sorted(line[0] for line in self.logged()), ["2025-11-0%d" % day for day in (1, 2, 3, 4, 6, 7)])
        self.assertNotIn("Missing", self.zkq("cron", "show", "load").stdout)

    def test_concurrent_backfills_run_each_time_once(self):
        def backfill(name):
            return self.zkq("cron", "run", "--date=2025-11-01..2025-11-08", name).stdout.split()

        for name, options in ("task", []), ("job", ["--array=1"]):
            self.zkq("cron", "set", name, *daily(2), "--follows=missing", *options, "true")
            for _ in "new", "cancelled":
                with concurrent.futures.ThreadPoolExecutor() as pool:
                    runs = sum(pool.map(backfill, [name] * 3), [])
                self.assertEqual(len(runs), 8)
                self.assertCountEqual(self.schedule(name)["backfill"], runs)
                self.zkq("cron", "cancel", name)
                for run in runs:
                    self.cluster.result(run)

    def test_successful_wait_means_that_the_work_is_done(self):
        """Compares random backfills, some of which are still unfinished, with the log that their tasks write."""
        script = 'cd "$0"; sleep 0.1; [ $ZKQ_DATE != 2025-11-02 ] && echo $ZKQ_DATE >>log'
        self.zkq("cron", "set", "load", *daily(2), "--", "sh", "-c", script, self.client.directory)
        self.check_random_backfills()

    def test_days_with_nothing_to_do_count_as_done(self):
        """The same for a pipeline. On two of the days, its first stage logs the date and skips the failing load."""
        check = "case $ZKQ_DATE in *-01 | *-04) echo $ZKQ_DATE >>log; exit 99 ;; esac"
        load = "case $ZKQ_DATE in *-03 | *-05) echo $ZKQ_DATE >>log ;; *) false ;; esac"
        stages = {"check": {"shell": check, "skip-on": 99}, "load": {"shell": load, "after": "check"}}
        self.client.write("p.yaml", json.dumps({"chdir": self.client.directory, "stages": stages}))
        self.zkq("cron", "set", "load", *daily(2), "--file=p.yaml")
        self.check_random_backfills()
        self.assertIn(["2025-11-04"], self.logged())

    def check_random_backfills(self):
        rng = random.Random(1)
        codes = set()
        for _ in range(12):
            first = rng.randint(1, 4)
            days = ["2025-11-0%d" % day for day in range(first, first + rng.randint(1, 2))]
            run = ["cron", "run", "--date=" + "..".join(days), "load"]
            if rng.random() < 0.5:
                self.zkq(*run, "--again")
            code = self.zkq(*run, "--wait", *rng.choice([[], ["--again"]]), code=None).returncode
            codes.add(code)
            logged = {day for day, in self.logged()}
            self.assertLessEqual(
                {row["at"][:10] for row in self.schedule("load")["last"] if row["state"] == "done"}, logged
            )
            self.assertEqual(code == 0, logged.issuperset(days))
        self.assertEqual(codes, {0, 1})

    def test_given_up_days_release_their_followers(self):
        """Compares random retries of failed days with the log that the follower writes, and with the hook's events."""
        times = "--tz=" + zone_at_noon()[0], "--at=02:00", "--chdir=" + self.client.directory
        self.client.write(
            "p.yaml", "stages: {check: {shell: 'test -e ok-$ZKQ_DATE'}, load: {after: check, shell: ':'}}"
        )
        hook = "--on-done=cat >>" + self.client.path("events")
        self.zkq("cron", "set", "load", *times, hook, "--file=p.yaml")
        self.zkq("cron", "set", "mart", *times, "--follows=load", "--shell", "echo $ZKQ_DATE >>log")
        days = [days_ago(count) for count in (5, 4, 3, 2)]
        dates = f"--date={days[0]}..{days[-1]}"
        followers = dict(zip(days, self.zkq("cron", "run", dates, "mart").stdout.split()))
        failed = dict(zip(days, self.zkq("cron", "run", "--wait", dates, "load", code=1).stdout.split()))
        rng, given_up = random.Random(1), []
        for way in rng.sample(["skip", "skip", "repair", "repeat", "repeat"], 5) + ["skip"]:
            day = rng.choice(sorted(failed))
            if way == "repair":
                self.client.write("ok-" + day, "")
            done = self.zkq("retry", "-q", "-w", *["--skip=check"] * (way == "skip"), failed.pop(day), code=None)
            self.assertEqual("releases the follower mart" in done.stderr, way == "skip")
            given_up += [day] * (way == "skip")
            if way == "repeat":
                failed[day] = done.stdout.strip()
            else:
                self.zkq("wait", followers[day])
            self.assertCountEqual([line[0] for line in self.logged()], set(days) - set(failed))
        shown = self.zkq("cron", "show", "load").stdout
        self.assertCountEqual(re.findall(r"(\d{4}-\d\d-\d\d) .*DONE, given up: check", shown), given_up)

        def read_events():
            lines = self.client.read("events").splitlines() if os.path.exists(self.client.path("events")) else []
            return len(lines) == len(days) and list(map(json.loads, lines))

        events = self.cluster.wait(read_events, 60, "the hook has run for each day")
        self.assertCountEqual([event["date"] for event in events if event.get("given_up")], given_up)

        # No follower waits for a manual run.
        manual = self.zkq("cron", "run", "--wait", "-e", "A=b", "load", code=1).stdout.strip()
        self.assertNotIn("releases", self.zkq("retry", "--dry-run", "--skip=check", manual).stderr)

    def test_follower_needs_no_old_dates(self):
        times = "--tz=" + zone_at_noon()[0], "--at=02:00"
        self.zkq("cron", "set", "load", *times, "true")
        self.zkq("cron", "set", "mart", *times, "--follows=load@yesterday", "true")
        self.zkq("cron", "run", "-w", f"--date={days_ago(371)}..{days_ago(370)}", "load")
        said = self.zkq("cron", "run", f"--date={days_ago(370)}..{days_ago(369)}", "mart", code=65).stderr
        self.assertRegex(
            said, "from {0} 02:00 to {0} 02:00 .* over 370 days old.*--ignore-follows".format(days_ago(370))
        )
        self.zkq("cron", "run", "-w", "--ignore-follows", "--date=" + days_ago(370), "mart")
        self.zkq("cron", "run", "-w", "--date=" + days_ago(369), "mart")

    def test_schedules_must_fit_together(self):
        """Each refusal applies whichever schedule is set last, and to the final state of a file."""

        def cron_set(name, at, tz, *options, code=0):
            return self.zkq(
                "cron", "set", "-q", name, "--at=" + at, "--tz=" + tz, *options, "--replace", "true", code=code
            ).stderr

        def apply(load, mart, *options, code=0):
            schedules = {"first": {"at": "@yearly"}, "load": load, **({"mart": mart} if mart else {})}
            self.client.write("s.yaml", json.dumps({"tz": zone, "shell": "true", "schedules": schedules}))
            return self.zkq("cron", "apply", "-q", *options, "s.yaml", code=code).stderr

        zone, today = zone_at_noon()
        pair = "mart follows load: its run for ... %s 06:00 will need that of load for ... %s 22:00" % (
            days_ago(-1),
            today,
        )
        for at, tz, refusal in (
            ("02:00", "Asia/Kathmandu", "time zone"),
            ("22:00", zone, "later hours.*load@yesterday.*load@today"),
        ):
            cron_set("mart", "06:00", zone)
            cron_set("load", at, tz)
            self.assertRegex(cron_set("mart", "06:00", zone, "--follows=load", code=65), refusal)
            cron_set("load", "02:00", zone)
            self.assertIn("will need", cron_set("mart", "06:00", zone, "--follows=load"))
            self.assertRegex(apply({"at": at, "tz": tz}, None, code=65), refusal)
            said = cron_set("load", at, tz, code=65)
            self.assertRegex(said, refusal)
        self.assertNotIn("first", self.zkq("cron", "list").stdout)
        self.zkq(*re.search("zkq (cron set .*)", said)[1].split())
        self.assertRegex(cron_set("load", "22:00", zone), pair)
        self.assertEqual(self.zkq("cron", "set", "-q", "mart", "--retries=1").stderr, "")
        self.assertIn("follows: load@yesterday", self.zkq("cron", "export").stdout)
        self.assertIn("@today or @yesterday", self.zkq("cron", "set", "mart", "--follows=load@-2", code=64).stderr)

        # No order of single changes leads from one of these states to the other.
        apply({"at": "02:00", "tz": "Asia/Kathmandu"}, {"at": "06:00", "tz": "Asia/Kathmandu", "follows": "load"})
        evening = {"at": "22:00"}, {"at": "06:00", "follows": "load@yesterday"}
        self.assertRegex(apply(*evening, "--dry-run", code=1), pair)
        self.assertRegex(apply(*evening), pair)
        self.assertEqual(apply(*evening), "")

    def test_apply_names_a_schedule_in_another_queue(self):
        self.zkq("queue", "create", "billing")
        self.client.write("s.yaml", "schedules: {invoices: {at: '@yearly', command: uname}}")
        self.assertEqual(self.zkq("cron", "apply", "-q", "s.yaml").stderr, "")
        self.assertIn("would exist", self.zkq("cron", "apply", "-Qbilling", "--dry-run", "s.yaml", code=1).stderr)
        said = self.zkq("cron", "apply", "-q", "-Qbilling", "s.yaml").stderr
        self.zkq(*re.search("zkq (cron remove .*)", said)[1].split())
        self.assertEqual(self.schedule("invoices")["queue"], "billing")

    def test_other_variant_never_hides_a_failure(self):
        def run(*words, code=0):
            self.zkq("cron", "run", "-w", "load", *words, code=code)

        self.zkq(
            "cron",
            "set",
            "load",
            *daily(2),
            "--",
            "sh",
            "-c",
            'cd "$0"; [ -e ok-$A$1 ] && echo -$A$1 >>log',
            self.client.directory,
        )
        self.client.write("ok-us", "")
        for words in ["-e", "A=eu"], ["--", "x"], []:
            run(*words, code=1)
        run("-e", "A=us")
        self.assertEqual(len(self.schedule("load")["open_failures"]), 3)
        self.assertIn("has failed", self.zkq("cron", "list").stdout)
        for name in "ok-", "ok-eu", "ok-x":
            self.client.write(name, "")
        run()
        run("--", "x")
        self.assertEqual(len(self.problems()), 1)
        self.zkq("retry", "-w", "--failed")
        self.assertEqual((self.logged(), self.problems()), ([["-us"], ["-"], ["-x"], ["-eu"]], []))

    def test_replacement_never_drops_the_variables_of_a_retry(self):
        self.zkq("cron", "set", "load", *daily(2), "--shell", '[ "$FIX" ] && sleep 300')
        failed = self.zkq("cron", "run", "-w", "--date=2025-11-01", "load", code=1).stdout.strip()
        self.zkq("retry", "-e", "FIX=yes", failed)
        self.assertIn("no command is proposed", self.zkq("cron", "set", "load", "--shell", '[ "$FIX" ]').stderr)
        self.assertIn(
            "its own variables", self.zkq("cron", "run", "--date=2025-11-01", "--replace", "load", code=65).stderr
        )

    def test_name_never_stands_for_the_failure_before_an_expired_success(self):
        self.set_load(*daily(2))
        self.client.write("bad-2025-11-01", "")
        self.zkq("cron", "run", "-w", "--date=2025-11-01", "load", code=3)
        os.remove(self.client.path("bad-2025-11-01"))
        success = self.zkq("cron", "run", "-w", "--date=2025-11-01", "load").stdout.strip()
        self.zkq("cron", "run", "-w", "--date=2025-10-31", "load")  # starts after the leader has recorded the success
        self.cluster.client.delete(self.cluster.result_path(success))
        for name in "load", "load@2025-11-01", "load@2025-11-01T" + self.schedule("load")["last"][0]["at"][11:16]:
            self.assertIn("its result has expired", self.zkq("show", name, code=1).stderr)

    def test_dates_take_no_variables(self):
        self.set_load(*daily(2))
        for date in "--date=2025-11-02", NOVEMBER:
            for words in ["-e", "A=eu"], ["--", "x"]:
                self.assertIn("second schedule", self.zkq("cron", "run", date, "load", *words, code=65).stderr)
        self.assertEqual(self.schedule("load")["last"], [])

    def test_wait_for_days_of_a_former_zone(self):
        self.set_load(*daily(2))
        backfill = ["cron", "run", "-w", "--date=2025-11-02..2025-11-04", "load"]
        self.zkq(*backfill)
        self.assertIn("left out 3 that had succeeded", self.zkq(*backfill).stderr)
        self.zkq("cron", "set", "load", "--tz=Asia/Kathmandu")
        self.assertIn("is unknown", self.zkq(*backfill, code=75).stderr)

    def test_former_rules_of_a_zone(self):
        self.set_load("--at=00:00", "--tz=America/Sao_Paulo")
        for when in "2018-01-10", "2018-01-10T00:00", "2017-07-01..2018-07-01":
            self.assertIn("another UTC offset", self.zkq("cron", "run", "--date=" + when, "load", code=65).stderr)
        self.zkq("cron", "run", "-w", "--date=2018-07-10", "load")
        self.assertEqual(self.logged()[0][0], "2018-07-10")

    def test_new_script_does_not_drop_the_arguments(self):
        self.client.write("load.sh", "#!/bin/sh\n")
        self.zkq("cron", "set", "load", *daily(2), "--script=load.sh", "--", "x")
        self.assertIn("lose the arguments", self.zkq("cron", "set", "load", "--script=load.sh", code=64).stderr)
        self.zkq("cron", "set", "load", "--script=load.sh", "--", "y")
        self.zkq("cron", "set", "load", "--", "./load.sh")
        self.zkq("cron", "set", "load", "--script=load.sh")

    def test_single_time(self):
        self.zkq("cron", "set", "mart", "--at=02:30", "--tz=UTC", "--follows=missing", "true")
        self.assertIn(
            "previous: 2025-11-01 02:30, next: 2025-11-02 02:30",
            self.zkq("cron", "run", "--date=2025-11-01 03:00", "mart", code=65).stderr,
        )
        self.assertNotIn("SCHEDULED", self.zkq("status").stdout)
        self.zkq("cron", "run", "--date=2025-11-01 02:30", "mart")
        self.assertRegex(self.zkq("status").stdout, r"SCHEDULED .*\n.*BLOCKED +2025-1[01]-")
        self.assertIn("cancels any other run", self.zkq("cron", "cancel", "mart", code=1).stderr)

    def test_change_never_repeats_a_day(self):
        """Each date has succeeded, except for the one that fails. No backfill may run any of them again unasked."""

        def apply(name, times, zone):
            self.client.write(
                "s.yaml",
                json.dumps({"schedules": {name: {"at": times, "tz": zone, "shell": "[ $ZKQ_DATE != 2025-11-02 ]"}}}),
            )
            self.zkq("cron", "apply", "s.yaml")

        def planned(name, *options):
            lines = self.zkq(
                "cron", "run", "--dry-run", "--date=2025-11-01..2025-11-03", *options, name
            ).stdout.splitlines()
            return [line.split()[1] for line in lines]

        days = ["2025-11-01", "2025-11-02", "2025-11-03"]
        for name, before, after, expected in (
            ("same-instant", ("0 23 * 10,11 *", "UTC"), ("0 0 * 10,11 *", "Europe/Berlin"), []),
            ("west", ("30 2 * 11 *", "Asia/Tokyo"), ("30 2 * 11 *", "America/New_York"), []),
            ("same-rule", ("30 2 * 11 *", "Europe/Berlin"), ("30 2 * 11 *", "Europe/Paris"), days[1:2]),
            ("later", ("30 2 * 11 *", "UTC"), ("0 20 * 11 *", "UTC"), days[1:2]),
            ("twice", ("0 2,14 * 11 *", "UTC"), ("30 2,14 * 11 *", "UTC"), days[1:2] * 2),
        ):
            with self.subTest(name):
                apply(name, *before)
                self.zkq("cron", "run", "--wait", "--date=2025-11-01..2025-11-03", "-j6", name, code=1)
                apply(name, *after)
                self.assertEqual(planned(name), expected)
                self.assertEqual("Missing" in self.zkq("cron", "show", name).stdout, bool(expected))
                self.assertEqual(sorted(set(planned(name, "--again"))), days)

        # A correction before the first try costs nothing.
        apply("new", "0 2 * 11 *", "UTC")
        apply("new", "0 2 * 11 *", "Asia/Tokyo")
        self.assertEqual(planned("new"), days)

    def test_paused_follower(self):
        zone, today = zone_at_noon()
        self.zkq("cron", "set", "load", "--tz=" + zone, "--at=02:00", "true")
        self.zkq("cron", "set", "mart", "--tz=" + zone, "--every=1s", "--follows=load@today", "true")
        self.cluster.wait(lambda: self.schedule("mart")["last"], 60, "the mart falls due")
        self.zkq("cron", "pause", "mart")
        self.zkq("cron", "run", "--wait", "--date=" + today, "load")
        self.assertNotIn("no task: Waiting", self.zkq("cron", "show", "mart").stdout)

    def test_time_that_occurs_twice(self):
        def times(date):
            reply = json.loads(self.zkq("cron", "run", "--json", "--dry-run", "--date=" + date, "load").stdout)
            return [
                datetime.datetime.fromisoformat(run["scheduled_time"]).astimezone(datetime.timezone.utc)
                for run in reply.get("runs", [reply])
            ]

        for zone, time, utc in (
            ("Europe/Berlin", "2025-10-26T02:30", "2025-10-26T00:30Z"),
            ("America/New_York", "2025-11-02T01:30", "2025-11-02T05:30Z"),
        ):
            first = datetime.datetime.fromisoformat(utc)
            second = first + datetime.timedelta(hours=1)
            self.zkq("cron", "set", "load", "--tz=" + zone, "--at=30 * * 10,11 *", "true")
            self.assertEqual(times(time), [first])
            self.assertEqual(times(time + ".." + time), [first, second])
            self.assertEqual(times(second.isoformat()), [second])

    def test_retry_of_a_regular_run_is_refused_only_after_a_change(self):
        def failed():
            return [run["id"] for run in self.schedule("load").get("last", []) if run.get("state") == "failed"]

        self.zkq("cron", "set", "load", "--every=1s", "--overlap=skip", "false")
        self.cluster.wait(failed, 60, "a regular run fails")
        self.zkq("cron", "pause", "load")
        run = failed()[0]
        self.assertNotIn("has changed", self.zkq("retry", "--dry-run", run).stderr)
        self.zkq("cron", "set", "load", "true")
        self.assertIn("load has been changed", self.zkq("retry", "--dry-run", run, code=1).stderr)
        self.assertIn("load has changed", self.zkq("retry", "--dry-run", "--as-submitted", run).stderr)

    @stories.sanitized
    @stories.short
    def test_mart_follows_the_repaired_warehouse(self):
        """The time of the warehouse has passed, and the mart's falls due once."""
        zkq = self.zkq
        zone, night = zone_at_noon()
        options = "--tz=" + zone, "--at=02:00"
        said = zkq("cron", "set", "mart", *options, "--follows=load@today", "printenv", "ZKQ_DATE").stderr
        self.assertIn("not a schedule", said)
        self.assertIn("load, which does not exist", self.problems()[0]["detail"])
        self.set_load(*options)
        self.assertIn("load follows mart follows load", zkq("cron", "set", "load", "--follows=mart", code=65).stderr)
        self.client.write("bad-" + night, "")
        failed = zkq("cron", "run", "--wait", "--date=" + night, "load", code=3).stdout.strip()

        zkq("cron", "set", "mart", "--every=1s")
        self.cluster.wait(lambda: self.schedule("mart")["last"], 60, "the mart falls due")
        zkq("cron", "set", "mart", *options)
        self.assertIn("no task: waits for the run of load for " + night, zkq("cron", "show", "mart").stdout)
        self.assertEqual(zkq("status", "--schedule=mart", "-o", "id", "--no-header").stdout, "")
        os.remove(self.client.path("bad-" + night))
        zkq("retry", "--wait", failed)
        self.cluster.wait(
            lambda: {run["state"] for run in self.schedule("mart")["last"]} == {"done"}, 60, "the mart is loaded"
        )

        # In a backfill, a day whose warehouse has failed holds up no other.
        bad, good = days_ago(9), days_ago(8)
        self.client.write(f"bad-{bad}", "")
        first, second = zkq("cron", "run", f"--date={bad}..{good}", "mart").stdout.split()
        zkq("cron", "run", f"--date={bad}..{good}", "load")
        zkq("wait", second)
        self.assertIn(first + f"  BLOCKED: waits for the run of load for {bad}", zkq("cron", "show", "mart").stdout)
        os.remove(self.client.path(f"bad-{bad}"))
        zkq("cron", "run", f"--date={bad}", "load")
        zkq("wait", first)
        self.assertEqual(zkq("logs", "--no-header", first).stdout, f"{bad}\n")
        self.cluster.audit()

    def test_queued_follower_never_outlasts_the_success_of_its_source(self):
        zkq = self.zkq
        zone, today = zone_at_noon()
        self.set_load("--tz=" + zone, "--at=02:00")
        self.client.write("bad-" + today, "")
        failed = zkq("cron", "run", "--wait", "--date=" + today, "load", code=3).stdout.strip()
        os.remove(self.client.path("bad-" + today))
        zkq("cron", "run", "--wait", "--date=" + today, "load")
        zkq("cron", "set", "mart", "--tz=" + zone, "--every=1s", "--follows=load@today", "--where=worker==w2", "true")
        mart = self.cluster.wait(
            lambda: zkq("status", "--schedule=mart", "-o", "id", "--no-header").stdout.split(), 60, "the mart is queued"
        )[0]
        zkq("cron", "set", "mart", "--at=02:00")
        self.client.write("bad-" + today, "")
        for command in (
            ("cron", "run", "--date=" + today, "load"),
            ("cron", "run", "--again", f"--date={days_ago(1)}..{today}", "load"),
            ("cron", "set", "load", "--at=23:00"),
            ("retry", failed),
        ):
            done = zkq(*command, code=None)
            self.assertIn("zkq cancel default.", done.stderr, command)
            self.assertNotEqual(done.returncode, 0)
        for _ in range(2):
            zkq("cron", "run", "--wait", "--date=" + days_ago(1), "load")

        zkq("cancel", "--schedule=mart", "--yes")
        self.cluster.wait(lambda: not self.cluster.live(), 60, "the mart is cancelled")
        zkq("cron", "run", "--wait", "--date=" + today, "load", code=3)
        retry = zkq("retry", mart).stdout.strip()
        self.assertIn(retry + "  BLOCKED: waits for the run of load", zkq("cron", "show", "mart").stdout)

    def test_plain_run_that_counts_as_a_retry_waits(self):
        zone, today = zone_at_noon()
        self.set_load("--tz=" + zone, "--at=02:00")
        self.zkq("cron", "set", "mart", "--tz=" + zone, "--at=02:00", "--follows=load", "false")
        self.zkq("cron", "run", "--wait", "--date=" + today, "--ignore-follows", "mart", code=1)
        self.assertIn("waits for the run of load for " + today, self.zkq("cron", "run", "mart").stderr)

    def test_waiting_time_gets_no_second_run(self):
        """Each way to repeat a failed run says what it waits for, and is refused while any other waits."""
        zkq = self.zkq
        zone, today = zone_at_noon()
        options = "--tz=" + zone, "--at=02:00"
        zkq("cron", "set", "mart", *options, "false")
        failed = zkq("cron", "run", "--wait", "--date=" + today, "mart", code=1).stdout.strip()
        self.set_load(*options)
        zkq("cron", "set", "mart", "--follows=load")
        plain, dated, retry = ("cron", "run", "mart"), ("cron", "run", "--date=" + today, "mart"), ("retry", failed)
        for first in plain, dated, retry:
            done = zkq(*first)
            self.assertIn("waits for the run of load for " + today, done.stderr)
            for second in plain, dated, retry:
                self.assertIn("already", zkq(*second, code=1 if second == retry else 65).stderr)
            zkq("retry", "--schedule=mart", "--yes", code=None)
            self.assertEqual(self.schedule("mart")["unfinished"], done.stdout.split())
            zkq("cancel", done.stdout.strip())

        # The regular run waits without a task.
        zkq("cron", "set", "often", "--tz=" + zone, "--every=1s", "--follows=load@today", "true")
        row = self.cluster.wait(lambda: self.schedule("often")["last"], 60, "a time falls due")[0]
        self.assertIn("already waits", zkq("cron", "run", "--date=" + row["at"], "often", code=65).stderr)

    def write_schedules(self, zone, **schedules):
        self.client.write(
            "s.yaml", json.dumps({"queue": "default", "tz": zone, "shell": "true", "schedules": schedules})
        )

    def test_refused_file_changes_nothing(self):
        zkq = self.zkq
        zone, today = zone_at_noon()
        mart = {"at": "02:00", "follows": "load@today", "where": "worker==w2"}
        self.write_schedules(zone, first={"at": "01:00"}, load={"at": "02:00"}, mart=mart)
        zkq("cron", "apply", "s.yaml")
        zkq("cron", "run", "--wait", "--date=" + today, "load")
        released = zkq("cron", "run", "--date=" + today, "mart").stdout.strip()
        self.cluster.wait(lambda: self.schedule("mart")["last"][0]["state"] == "waiting", 60, "the mart is released")
        before = zkq("cron", "export").stdout
        for source, problem in ("load", "zkq cancel " + released), ("renamed", "mart follows load, which --prune"):
            self.write_schedules(zone, first={"at": "01:30"}, **{source: {"at": "23:00"}}, mart=mart)
            for options in ["--dry-run"], []:
                self.assertIn(problem, zkq("cron", "apply", "--prune", *options, "s.yaml", code=65).stderr)
        self.assertEqual(zkq("cron", "export").stdout, before)
        self.assertIn("mart follows load", zkq("cron", "remove", "-q", "load").stderr)

    @stories.direct
    def test_requests_of_apply_grow_linearly(self):
        """Each schedule follows the one before it, and is due later today."""
        zone, _ = zone_at_noon()
        host, port, chroot = re.fullmatch(r"(.*):(\d+)(.*)", self.cluster.environment["ZKQ_ZK"]).groups()

        def count_requests(count):
            counts = []
            for at, options in ("22:00", []), ("23:00", ["--dry-run"]), ("23:00", []):
                names = [f"s{count}-{number}" for number in range(count)]
                chain = {name: {"at": at, "follows": source} for source, name in zip(names, names[1:])}
                self.write_schedules(zone, **{names[0]: {"at": at}}, **chain)
                with NameCounter((host, int(port)), b"/s%d-0" % count) as link:
                    through_link = {"ZKQ_ZK": link.endpoint + chroot}
                    self.zkq("cron", "apply", *options, "s.yaml", env=through_link, code=1 if options else 0)
                    counts.append(link.count)
            return counts

        # With linearly many requests, each schedule is read equally often however many others there are.
        self.assertEqual(count_requests(3), count_requests(8))

    def test_dates_need_their_zone(self):
        zkq = self.zkq
        missing = {"TZDIR": self.client.path("running"), "TZ": "Asia/Tokyo"}
        zkq("cron", "set", "berlin", "--at=00:30", "--tz=Europe/Berlin", "true")
        for command in (
            ("cron", "run", "--date=2025-11-01..2025-11-03", "berlin"),
            ("cron", "run", "--date=2025-11-01Z", "berlin"),
            ("show", "berlin@yesterday"),
            ("submit", "--date=2025-11-01T20:00:00Z", "true"),
            ("submit", "--start-at=18:00", "true"),
            ("cancel", "--until=yesterday", "--yes"),
        ):
            done = zkq(*command, env=missing, code=None)
            self.assertIn("install the package tzdata", done.stderr, command)
            self.assertIn(done.returncode, (64, 65), command)
        self.assertEqual(self.cluster.live(), [])
        zkq("cron", "set", "utc", "--at=00:30", "--tz=UTC", "printenv", "ZKQ_DATE", env=missing)
        self.assertEqual(zkq("cron", "run", "-f", "--date=2025-11-01", "utc", env=missing).stdout, "2025-11-01\n")
        self.client.write("p.yaml", "stages:\n  a: {shell: 'true'}\n")
        self.assertIn("ZKQ_DATE is today's date in UTC", zkq("submit", "p.yaml", env=missing).stderr)

    def test_files_may_reverse_the_order(self):
        def apply(first, second, code=0):
            self.client.write(
                "s.yaml",
                "at: 02:30\nschedules:\n  a: {command: 'true'%s}\n  b: {command: 'true'%s}\n" % (first, second),
            )
            return self.zkq("cron", "apply", "s.yaml", code=code).stderr

        self.assertNotIn("warning", apply(", follows: b", ""))
        self.assertIn("follows: b", self.zkq("cron", "export").stdout)
        apply("", ", follows: a")
        self.assertNotIn("warning", apply(", follows: b", ""))
        self.assertIn("cycle", apply(", follows: b", ", follows: a", code=65))
        self.zkq("cron", "set", "a", "--follows=")
        self.assertNotIn("follows", self.schedule("a"))

    def test_dates(self):
        zkq = self.zkq
        self.client.write("p.yaml", "env: {OUT: day-$ZKQ_DATE}\nstages:\n  a: {shell: 'echo $OUT $ZKQ_INSTANT'}\n")
        zkq("cron", "set", "tokyo", "--at=02:30", "--tz=Asia/Tokyo", "--file=p.yaml")
        self.assertIn(
            "day-2025-11-03 2025-11-02T17:30:00Z", zkq("cron", "run", "-f", "--date=2025-11-03", "tokyo").stdout
        )
        self.assertIn(
            "day-2025-11-03 2025-11-02T17:30:00Z",
            zkq("run", "--date=2025-11-03 02:30", "--file=p.yaml", env={"TZ": "Asia/Tokyo"}).stdout,
        )
        self.assertIn(
            "a schedule sets the date",
            zkq("cron", "set", "x", "--at=02:30", "--date=2025-11-03", "true", code=64).stderr,
        )
        self.cluster.client.set(stories.QUEUE, b'{"v":1,"waiting_max":20}')
        for date, problem in (
            ("2099-01-01", "future"),
            ("2025-11-01..2099-01-01", "future"),
            ("2019-01-01..2025-01-01", "more than 1500"),
            ("2025-11-02..2025-11-01", "earlier date first"),
            ("2025-11-01..2025-11-30", "has room for 20"),
        ):
            self.assertIn(problem, zkq("cron", "run", "--date=" + date, "tokyo", code=65).stderr)

    def test_weekly_total_waits_for_every_day(self):
        zkq = self.zkq
        zone, today = zone_at_noon()
        self.set_load("--tz=" + zone, "--at=02:00")
        weekly = "--at=0 23 * * " + datetime.date.fromisoformat(today).strftime("%w")
        said = zkq("cron", "set", "total", "--tz=" + zone, weekly, "--follows=load", "true").stderr
        self.paste(said, "--wait", "-j4")
        self.assertCountEqual([line[0] for line in self.logged()], map(days_ago, range(7)))

        # The first day of the first week is never loaded, and a day of the second one fails.
        self.client.write("bad-" + days_ago(16), "")
        said = zkq("cron", "run", "-w", "-j4", f"--date={days_ago(26)}..{days_ago(7)}", "load", code=3).stderr
        self.assertIn("total follows load", said)
        self.assertIn(f"(load for {days_ago(16)} 02:00): FAILED", said)
        done = zkq("cron", "run", f"--date={days_ago(21)}..{days_ago(7)}", "total")
        self.assertRegex(done.stderr, f"waits for the run of load for {days_ago(27)} 02:00\n.*--ignore-follows")
        holiday, repaired, complete = done.stdout.split()
        zkq("wait", complete)
        self.assertEqual(zkq("status", "--no-header", "-o", "state", holiday, repaired).stdout.split(), ["BLOCKED"] * 2)

        self.paste(re.search("Waiting .*", zkq("cron", "show", "total").stdout)[0], "--wait")
        self.assertEqual(self.cluster.result(holiday)["state"], "cancelled")
        zkq("wait", "total@" + days_ago(21))
        os.remove(self.client.path("bad-" + days_ago(16)))
        self.assertIn("total follows load", zkq("retry", "load@" + days_ago(16)).stderr)
        zkq("wait", repaired)
        self.cluster.audit()

    def test_day_with_several_runs_needs_a_time(self):
        self.zkq("cron", "set", "hours", "--tz=UTC", "--at=0 0,6 2 11 *", "false")
        self.zkq("cron", "run", "-w", "--date=2025-11-02..2025-11-02", "hours", code=1)
        self.assertIn("several runs on that day", self.zkq("retry", "hours@2025-11-02", code=65).stderr)
        self.zkq("retry", "hours@2025-11-02 00:00")

    def test_manual_run_retries_only_the_failure_of_today(self):
        zone, today = zone_at_noon()
        self.set_load("--tz=" + zone, "--at=02:00")
        for day in "2025-11-01", today:
            self.client.write("bad-" + day, "")
            self.zkq("cron", "run", "-w", "--date=" + day, "load", code=3)
            os.remove(self.client.path("bad-" + day))
        self.assertIn("--date %sT02:00" % today, self.zkq("cron", "run", "-w", "-e", "A=1", "load").stderr)
        self.assertIn("2 gaps", self.zkq("cron", "list").stdout)
        self.zkq("cron", "set", "mart", "--tz=" + zone, "--at=03:00", "--follows=load", "true")
        said = self.zkq("cron", "run", "-w", "load").stderr
        self.assertIn("mart follows load", said)
        self.assertRegex(said, "retry of the failed run for ... %s 02:00" % today)
        self.assertEqual(self.schedule("load")["gaps"], 1)
        self.paste(said, "--wait")
        self.assertEqual((self.schedule("load")["gaps"], self.problems()), (0, []))
        self.assertNotIn("retry", self.zkq("cron", "run", "load").stderr)

    def test_moved_time_names_the_lost_day_and_the_followers(self):
        def apply(at, *options, code=0):
            self.client.write(
                "s.yaml",
                json.dumps(
                    {
                        "tz": zone,
                        "shell": "echo $ZKQ_DATE",
                        "schedules": {"load": {"at": at}, "mart": {"at": "19:00", "follows": "load"}},
                    }
                ),
            )
            return self.zkq("cron", "apply", *options, "s.yaml", code=code).stderr

        zone, today = zone_at_noon()
        apply("18:00")
        self.assertIn("would leave %s without a run" % today, apply("06:00", "--dry-run", code=1))
        said = apply("06:00")
        self.assertRegex(
            said, "mart follows load: its run for ... {0} 19:00 will need that of load for ... {0} 06:00".format(today)
        )
        self.assertNotIn("without a run", self.zkq("cron", "set", "load", "--at=18:30").stderr)
        self.assertIn(today + " without a run", self.zkq("cron", "set", "load", "--at=06:00").stderr)
        (run,) = self.paste(said, "--wait")
        self.assertEqual(self.zkq("logs", "--no-header", run).stdout, today + "\n")
        apply("18:00")
        self.assertNotIn("without a run", apply("06:00"))

    def test_advice_replaces_exactly_the_runs_with_the_old_definition(self):
        def define(version, hours_ago):
            script = 'cd "$0"; while [ -e hold ]; do sleep 0.05; done; echo ${A:-$ZKQ_DATE} %s "$@" >>log' % version
            return self.zkq(
                "cron", "set", "load", *daily(hours_ago), "--", "sh", "-c", script, self.client.directory
            ).stderr

        define("old", 2)
        self.zkq("cron", "run", "-w", "--date=2025-11-03", "load")
        self.client.write("hold", "")
        old = self.zkq("cron", "run", "-j2", "--date=2025-11-01..2025-11-05", "load").stdout.split()
        old += self.zkq("cron", "run", "--date=2025-11-07..2025-11-07", "load").stdout.split()
        old += self.zkq("cron", "run", "-e", "A=it's", "load", "--", "x").stdout.split()
        self.assertNotIn("old definition", self.zkq("cron", "set", "load", "--catch-up=none").stderr)
        said = define("new", 3)
        self.assertIn("6 unfinished runs still have the old definition", said)
        self.zkq(*re.search("zkq (cancel .*?);", said)[1].split())
        new = self.paste(said)
        self.assertEqual({self.cluster.result(run)["state"] for run in old}, {"cancelled"})
        self.cluster.wait(
            lambda: "running" in [run["state"] for run in self.schedule("load")["last"]], 60, "a new run starts"
        )
        new += self.paste(self.zkq("cron", "cancel", "load").stderr)
        os.remove(self.client.path("hold"))
        for run in new:
            self.cluster.result(run)
        self.assertCountEqual(
            self.logged(),
            [["2025-11-03", "old"], *(["2025-11-0%d" % day, "new"] for day in (1, 2, 4, 5, 7)), ["it's", "new", "x"]],
        )

    def test_advice_keeps_the_options_of_every_try(self):
        def define(command):
            self.client.write("p.yaml", json.dumps({"stages": {"a": {"shell": command}}}))
            return zkq("cron", "set", "mart", *daily(1), "--follows=load@today", "p.yaml").stderr

        zkq = self.zkq
        self.set_load(*daily(2))
        define("sleep 300")
        days = "2025-10-30", "2025-11-01"
        for day in days:
            zkq("cron", "run", "--date=" + day, "--ignore-follows", "mart")
        zkq("cron", "run", "--date=2025-11-02..2025-11-02", "--ignore-follows", "mart")
        later = zkq("cron", "cancel", "mart").stderr
        zkq("wait", *self.paste(define("echo $ZKQ_DATE >>" + self.client.path("log")) + later))
        self.assertCountEqual(self.logged(), [["2025-11-02"], *([day] for day in days)])
        self.assertNotIn("ambiguous", zkq("retry", "mart@2025-11-02", code=1).stderr)

        withdrawn = zkq("cron", "run", f"--date={days_ago(5)}..{days_ago(5)}", "mart").stdout.strip()
        zkq("cron", "cancel", "mart")
        self.cluster.result(withdrawn)
        self.assertIn("the run for 2025-11-02", zkq("show", "mart").stderr)
        zkq("cron", "run", "--date=" + days_ago(4), "mart")
        self.assertRegex(zkq("cron", "remove", "mart").stderr, days_ago(4) + " .* is dropped")

    def test_replacement_never_has_another_date(self):
        zkq = self.zkq
        zkq("cron", "set", "load", "--tz=UTC", "--at=0 2 1-3 11 *", "sleep", "300")
        zkq("cron", "pause", "load")
        old = zkq("cron", "run", "--date=2025-11-02..2025-11-03", "load").stdout.split()
        said = zkq("cron", "set", "load", "--tz=America/New_York", "true").stderr
        self.assertNotIn("--replace", said)
        self.assertIn("no command is proposed for 2025-11-03 (%s)" % old[1], said)
        self.assertIn("time zone has changed", zkq("cron", "run", "--replace", NOVEMBER, "load", code=65).stderr)
        self.assertCountEqual([run["id"] for run in self.schedule("load")["last"] if run.get("live")], old)

    def test_name_means_the_latest_time(self):
        zkq = self.zkq
        zkq(
            "cron",
            "set",
            "sales",
            "--at=00:30",
            "--tz=Pacific/Auckland",
            "--return=report",
            "--shell=echo $ZKQ_DATE >report",
        )
        zkq("cron", "pause", "sales")
        for day in "2025-11-20", "2025-11-01":
            zkq("cron", "run", "-w", "--date=" + day, "sales")
        for word, day in (
            ("sales", "2025-11-20"),
            ("sales@2025-11-01", "2025-11-01"),
            ("sales@2025-11-20T00:30", "2025-11-20"),
        ):
            self.assertIn("the run for %s 00:30" % day, zkq("get", "--force", word).stderr)
            self.assertEqual(self.client.read("report"), day + "\n")
            for command in "show", "status":
                self.assertIn(day + " 00:30", zkq(command, word).stdout)
        self.assertIn("no run for that time", zkq("get", "sales@2025-11-02", code=1).stderr)
        zkq("get", "sales@2025-11-01..2025-11-20", code=65)
        manual = zkq("cron", "run", "-w", "sales").stdout.strip()
        zkq("cron", "run", "-w", "--date=2025-11-21", "sales")
        self.assertIn(manual, zkq("show", "sales").stdout)
        self.assertIn(zkq("submit", "--name=sales@db1", "true").stdout.strip(), zkq("show", "sales@db1").stdout)

    def test_default_date_of_a_pipeline(self):
        """The later commands run where it is another day."""

        def write(last):
            self.client.write(
                "p.yaml",
                json.dumps(
                    {
                        "stages": {
                            "a": {"shell": "true"},
                            "b": {"after": "a", "shell": "echo $ZKQ_DATE >>%s; %s" % (self.client.path("log"), last)},
                        }
                    }
                ),
            )

        zone, today = zone_at_noon()
        hours = int(zone[len("Etc/GMT") :])
        elsewhere = {"TZ": "FAR%+d" % (hours - 16 if hours > 0 else hours + 16)}
        write("false")
        job = self.zkq("submit", "-w", "--idempotency-key=k", "p.yaml", env={"TZ": zone}, code=1).stdout.strip()
        self.assertEqual(self.zkq("submit", "--idempotency-key=k", "p.yaml", env=elsewhere).stdout.strip(), job)
        job = self.zkq("retry", "-w", job, env=elsewhere, code=1).stdout.strip()
        write("true")
        job = self.zkq("retry", "-w", "--reread", job, env=elsewhere).stdout.strip()
        job = self.zkq("retry", "-w", "--file=p.yaml", "--from=b", job, env=elsewhere).stdout.strip()
        self.assertEqual(self.logged(), [[today]] * 4)
        self.assertIn("Date      " + today, self.zkq("show", job).stdout)
