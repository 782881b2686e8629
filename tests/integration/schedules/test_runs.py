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
        return [run for command in commands for run in self.zkq("cron", "run", *options, *shlex.split(command)).stdout.split()]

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
        self.zkq("cron", "set", "load", "--every=1s", "--start-within=3s")
        self.cluster.wait(lambda: self.schedule("load")["skipped"] >= 4, 60, "regular times fall due")
        self.zkq("cron", "pause", "load")
        os.remove(self.client.path("hold"))
        self.zkq("wait", *runs, code=3)
        self.zkq("cron", "set", "load", *daily(2))
        self.zkq("cron", "resume", "load")
        log = self.logged()
        self.assertEqual((len(log), max(len(line) - 1 for line in log)), (31, 3))
        self.assertEqual((log[3][0] > "2025-12", len(log[3])), (True, 2), log)

        problem, = self.problems()
        self.assertRegex(problem["detail"], "no input.*2025-11-09 .*, 2025-11-05 ")
        self.assertRegex(self.zkq("status", "--failed", "--schedule=load").stdout, "FAILED +2025-11-0[456] ")
        os.remove(self.client.path("bad-2025-11-05"))
        self.assertEqual(len(self.zkq(*problem["command"][1:], "--wait", code=3).stdout.split()), 2)
        problem, = self.problems()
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
        self.assertRegex(self.zkq("cron", "run", "--dry-run", "--date=2025-11-01..2025-11-06", "load").stdout,
                         r"^Sun 2025-11-02 .*\nTue 2025-11-04 .*\nThu 2025-11-06 .*\n$")
        shown = self.zkq("cron", "show", "load").stdout
        self.assertRegex(shown, r"2025-11-04 \S+ +\S+ +FAILED\n.*2025-11-03 \S+ +\S+ +DONE\n")
        for name in "bad-2025-11-02", "bad-2025-11-04":
            os.remove(self.client.path(name))
        command, = (line.partition(": ")[2] for line in shown.splitlines() if line.startswith("Missing   2 times"))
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
        script = 'cd "$0"; sleep 0.1; [ $ZKQ_DATE$A != 2025-11-02eu ] && echo $ZKQ_DATE "-$A$1" >>log'
        self.zkq("cron", "set", "load", *daily(2), "--", "sh", "-c", script, self.client.directory)
        variants = {"-": ["load"], "-eu": ["-e", "A=eu", "load"], "-x": ["load", "--", "x"]}
        rng = random.Random(1)
        codes = set()
        accepted = set()

        def run(days, variant, *options):
            words = ["--date=" + "..".join(days), *options, *variants[variant]]
            code = self.zkq("cron", "run", *words, code=None).returncode
            if code in (0, 1):
                accepted.update((day, variant) for day in days)
            return code

        for _ in range(20):
            first = rng.randint(1, 3)
            days = ["2025-11-0%d" % day for day in range(first, first + rng.randint(1, 2))]
            if rng.random() < 0.5:
                run(days, rng.choice(sorted(variants)), "--again")
            variant = rng.choice(sorted(variants))
            code = run(days, variant, "--wait", *rng.choice([[], ["--again"]]))
            codes.add(code)
            done = {row["at"][:10] for row in self.schedule("load")["last"] if row["state"] == "done"}
            missing = accepted - set(map(tuple, self.logged()))
            self.assertFalse([work for work in missing if work[0] in done])
            if code == 0:
                self.assertFalse([work for work in missing if work[0] in days])
            self.cluster.wait(lambda: not any(row.get("live") for row in self.schedule("load")["last"]),
                              30, "the end of the runs")
        self.assertEqual(codes, {0, 1, 65, 125})

    def backfill_hours(self, *ranges):
        for days in ranges:
            self.zkq("cron", "run", "-qw", "-j20", "--date=" + days, "load")

    def test_followers_of_a_table_that_forgets(self):
        """The totals are slower than the loads, whose first days have left the table when their turn comes."""
        self.zkq("cron", "set", "load", "--tz=UTC", "--at=0 * * 11 *", "true")
        self.set_load("--tz=UTC", "--at=30 23 * 11 *", "--follows=load", name="total")
        for name in "load", "total":
            self.zkq("cron", "pause", name)
        self.client.write("hold", "")
        totals = self.zkq("cron", "run", "--date=2025-11-01..2025-11-03", "total").stdout.split()
        self.backfill_hours("2025-11-01..2025-11-10", "2025-11-11..2025-11-21")
        self.cluster.daemons[0].terminate()
        self.cluster.dispatcher("d2")
        self.backfill_hours("2025-11-22..2025-11-22")
        os.remove(self.client.path("hold"))
        self.zkq("wait", "--timeout=60s", *totals)

        # A forgotten time never counts as a success.
        day = "--date=2025-11-04..2025-11-04"
        self.assertIn("no longer remembered", self.zkq("cron", "run", "--again", day, "total", code=65).stderr)
        self.zkq("cron", "set", "load", "sleep", "300")
        self.zkq("cron", "run", "--again", day, "load")
        total = self.zkq("cron", "run", day, "total").stdout.strip()
        self.zkq("cancel", "-y", "--schedule=load")
        self.zkq("cron", "run", "-w", "--date=2025-11-22..2025-11-22", "total")    # a later backfill overtakes no ready one
        self.assertEqual(self.zkq("status", "--no-header", "--output=state", total).stdout, "BLOCKED\n")
        self.zkq("cron", "run", "-w", "--ignore-follows", day, "total")

    def test_other_variant_never_hides_a_failure(self):
        def run(region, *options, code=0):
            return self.zkq("cron", "run", "-w", "--date=2025-11-01", "-e", "A=" + region, *options, "load", code=code)

        self.zkq("cron", "set", "load", *daily(2), "--shell", '[ $A = us ] || [ "$FIX" = yes ]')
        old = run("asia", code=1).stdout.strip()
        self.zkq(*re.search(r"'zkq (dismiss .*?)'", run("eu", code=125).stderr)[1].split())
        run("eu", code=1)
        self.assertIn("would hide", self.zkq("retry", old, code=1).stderr)
        retry = re.search(r"'zkq (retry .*?)'", run("us", "--replace", code=125).stderr)[1].split()
        self.zkq(*retry, "-w", "-e", "FIX=no", code=1)
        run("eu", "-e", "FIX=no", code=1)
        self.zkq("retry", "-w", "--schedule=load", "-e", "FIX=yes")
        run("us")

    def test_advice_replaces_a_corrected_retry(self):
        self.zkq("cron", "set", "load", *daily(2), "--shell", '[ "$FIX" ] && sleep 300')
        failed = self.zkq("cron", "run", "-w", "--date=2025-11-01", "load", code=1).stdout.strip()
        self.zkq("retry", "-e", "FIX=yes", failed)
        self.paste(self.zkq("cron", "set", "load", "--shell", '[ "$FIX" ]').stderr, "--wait")

    def test_only_one_of_concurrent_variants_is_accepted(self):
        def run(number):
            date = "2025-11-01" + "..2025-11-02" * (number % 2)
            return self.zkq("cron", "run", "--date=" + date, "-e", "A=%d" % number, "load", code=None).returncode

        self.zkq("cron", "set", "load", *daily(2), "false")
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            self.assertEqual(sorted(pool.map(run, range(6))), [0] + [65] * 5)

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

    def test_missing_days_keep_their_variables(self):
        script = 'cd "$0"; [ ! -e bad-$ZKQ_DATE ] && echo $ZKQ_DATE $A "$@" >>log'
        self.zkq("cron", "set", "load", *daily(2), "--array=1", "--", "sh", "-c", script, self.client.directory)
        bad = ["bad-2025-11-0%d" % day for day in (1, 2, 3, 5)]
        for name in bad:
            self.client.write(name, "")
        backfill = ["cron", "run", "-w", "--date=2025-11-02..2025-11-04", "-e", "A=eu", "load", "--", "x"]
        self.zkq(*backfill, code=1)
        for day in "2025-11-01", "2025-11-05":
            self.zkq("cron", "run", "-w", "--date=%s..%s" % (day, day), "load", code=1)
        for name in bad:
            os.remove(self.client.path(name))
        self.zkq("retry", "--wait", "load@2025-11-02")
        self.paste(self.zkq("cron", "show", "load").stdout, "--wait")
        self.assertCountEqual(self.logged(), [["2025-11-01"], ["2025-11-05"],
                                              *(["2025-11-0%d" % day, "eu", "x"] for day in (2, 3, 4))])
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
        self.assertIn("previous: 2025-11-01 02:30, next: 2025-11-02 02:30",
                      self.zkq("cron", "run", "--date=2025-11-01 03:00", "mart", code=65).stderr)
        self.assertNotIn("SCHEDULED", self.zkq("status").stdout)
        self.zkq("cron", "run", "--date=2025-11-01 02:30", "mart")
        self.assertRegex(self.zkq("status").stdout, r"SCHEDULED .*\n.*BLOCKED +2025-1[01]-")
        self.assertIn("cancels any other run", self.zkq("cron", "cancel", "mart", code=1).stderr)

    def test_change_never_repeats_a_day(self):
        """Each date has succeeded, except for the one that fails. No backfill may run any of them again unasked."""
        def apply(name, times, zone):
            self.client.write("s.yaml", json.dumps({"schedules": {name: {"at": times, "tz": zone, "shell": "[ $ZKQ_DATE != 2025-11-02 ]"}}}))
            self.zkq("cron", "apply", "s.yaml")

        def planned(name, *options):
            lines = self.zkq("cron", "run", "--dry-run", "--date=2025-11-01..2025-11-03", *options, name).stdout.splitlines()
            return [line.split()[1] for line in lines]

        days = ["2025-11-01", "2025-11-02", "2025-11-03"]
        for name, before, after, expected in (
                ("same-instant", ("0 23 * 10,11 *", "UTC"), ("0 0 * 10,11 *", "Europe/Berlin"), []),
                ("west", ("30 2 * 11 *", "Asia/Tokyo"), ("30 2 * 11 *", "America/New_York"), []),
                ("same-rule", ("30 2 * 11 *", "Europe/Berlin"), ("30 2 * 11 *", "Europe/Paris"), days[1:2]),
                ("later", ("30 2 * 11 *", "UTC"), ("0 20 * 11 *", "UTC"), days[1:2]),
                ("twice", ("0 2,14 * 11 *", "UTC"), ("30 2,14 * 11 *", "UTC"), days[1:2] * 2)):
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
        self.zkq("cron", "set", "load", *daily(2), "true")
        self.zkq("cron", "set", "mart", "--every=1s", "--follows=load", "true")
        self.cluster.wait(lambda: self.schedule("mart")["last"], 60, "the mart falls due")
        self.zkq("cron", "pause", "mart")
        night = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(hours=2)
        self.zkq("cron", "run", "--wait", "--date=%s" % night.date(), "load")
        self.assertNotIn("no task: Waiting", self.zkq("cron", "show", "mart").stdout)

    def test_time_that_occurs_twice(self):
        def times(date):
            reply = json.loads(self.zkq("cron", "run", "--json", "--dry-run", "--date=" + date, "load").stdout)
            return [datetime.datetime.fromisoformat(run["scheduled_time"]).astimezone(datetime.timezone.utc)
                    for run in reply.get("runs", [reply])]

        for zone, time, utc in (("Europe/Berlin", "2025-10-26T02:30", "2025-10-26T00:30Z"),
                                ("America/New_York", "2025-11-02T01:30", "2025-11-02T05:30Z")):
            first = datetime.datetime.fromisoformat(utc)
            second = first + datetime.timedelta(hours=1)
            self.zkq("cron", "set", "load", "--tz=" + zone, "--at=30 * * 10,11 *", "true")
            self.assertEqual(times(time), [first])
            self.assertEqual(times(time + ".." + time), [first, second])
            self.assertEqual(times(second.isoformat()), [second])

    def test_retry_of_a_regular_run_warns_only_after_a_change(self):
        def failed():
            return [run["id"] for run in self.schedule("load").get("last", []) if run.get("state") == "failed"]

        self.zkq("cron", "set", "load", "--every=1s", "false")
        self.cluster.wait(failed, 60, "a regular run fails")
        self.zkq("cron", "pause", "load")
        run = failed()[0]
        self.assertNotIn("has changed", self.zkq("retry", "--dry-run", run).stderr)
        self.zkq("cron", "set", "load", "true")
        self.assertIn("load has changed", self.zkq("retry", "--dry-run", run).stderr)

    @stories.sanitized
    @stories.short
    def test_mart_follows_the_repaired_warehouse(self):
        """The time of the warehouse has passed, and the mart's falls due once."""
        zkq = self.zkq
        options = daily(2)
        night = (datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(hours=2)).date().isoformat()
        self.assertIn("not a schedule", zkq("cron", "set", "mart", "--at=@yearly", "--follows=load", "printenv", "ZKQ_DATE").stderr)
        self.assertIn("load, which does not exist", self.problems()[0]["detail"])
        self.set_load(*options)
        self.assertIn("load follows mart follows load", zkq("cron", "set", "load", "--follows=mart", code=65).stderr)
        self.client.write("bad-" + night, "")
        failed = zkq("cron", "run", "--wait", "--date=" + night, "load", code=3).stdout.strip()

        zkq("cron", "set", "mart", "--every=1s")
        self.cluster.wait(lambda: self.schedule("mart")["last"], 60, "the mart falls due")
        zkq("cron", "set", "mart", "--at=@yearly")
        self.assertIn("no task: waits for the run of load for " + night, zkq("cron", "show", "mart").stdout)
        self.assertEqual(zkq("status", "--schedule=mart", "-o", "id", "--no-header").stdout, "")
        os.remove(self.client.path("bad-" + night))
        zkq("retry", "--wait", failed)
        self.cluster.wait(lambda: {run["state"] for run in self.schedule("mart")["last"]} == {"done"}, 60, "the mart is loaded")

        # In a backfill, a day whose warehouse has failed holds up no other.
        zkq("cron", "set", "mart", *options)
        self.client.write("bad-2025-11-01", "")
        first, second = zkq("cron", "run", "--date=2025-11-01..2025-11-02", "mart").stdout.split()
        zkq("cron", "run", "--date=2025-11-01..2025-11-02", "load")
        zkq("wait", second)
        self.assertIn(first + "  BLOCKED: waits for the run of load for 2025-11-01", zkq("cron", "show", "mart").stdout)
        os.remove(self.client.path("bad-2025-11-01"))
        zkq("cron", "run", "--date=2025-11-01", "load")
        zkq("wait", first)
        self.assertEqual(zkq("logs", "--no-header", first).stdout, "2025-11-01\n")
        self.cluster.audit()

    def test_files_may_reverse_the_order(self):
        def apply(first, second, code=0):
            self.client.write("s.yaml", "at: 02:30\nschedules:\n  a: {command: 'true'%s}\n  b: {command: 'true'%s}\n" % (first, second))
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
        self.assertIn("day-2025-11-03 2025-11-02T17:30:00Z", zkq("cron", "run", "-f", "--date=2025-11-03", "tokyo").stdout)
        self.assertIn("day-2025-11-03 2025-11-02T17:30:00Z",
                      zkq("run", "--date=2025-11-03 02:30", "--file=p.yaml", env={"TZ": "Asia/Tokyo"}).stdout)
        self.assertIn("a schedule sets the date", zkq("cron", "set", "x", "--at=02:30", "--date=2025-11-03", "true", code=64).stderr)
        self.cluster.client.set(stories.QUEUE, b'{"v":1,"waiting_max":20}')
        for date, problem in (("2099-01-01", "future"), ("2025-11-01..2099-01-01", "future"), ("2023-01-01..2025-01-01", "more than 400"),
                              ("2025-11-02..2025-11-01", "earlier date first"), ("2025-11-01..2025-11-30", "has room for 20")):
            self.assertIn(problem, zkq("cron", "run", "--date=" + date, "tokyo", code=65).stderr)

    def test_daily_total_waits_for_every_hour(self):
        zkq = self.zkq
        zkq("cron", "set", "hours", "--tz=UTC", "--at=0 */6 * * *", "sh", "-c", '[ ! -e "$0/$ZKQ_INSTANT" ]', self.client.directory)
        zkq("cron", "set", "total", "--tz=UTC", "--at=23:30", "--follows=hours", "true")
        for name in "hours", "total":
            zkq("cron", "pause", name)
        for name in "2025-11-01T06:00:00Z", "2025-11-02T00:00:00Z":
            self.client.write(name, "")
        said = zkq("cron", "run", "-w", "-j4", "--date=2025-11-01..2025-11-03", "hours", code=1).stderr
        self.assertIn("total follows hours", said)
        self.assertIn("(hours for 2025-11-01 06:00): FAILED", said)
        done = zkq("cron", "run", "--date=2025-11-01..2025-11-03", "total")
        self.assertRegex(done.stderr, "waits for the run of hours for 2025-11-01 06:00\n.*--ignore-follows")
        holiday, repaired, complete = done.stdout.split()
        zkq("wait", complete)
        self.assertEqual(zkq("status", "--no-header", "-o", "state", holiday, repaired).stdout.split(), ["BLOCKED"] * 2)

        self.paste(re.search("Waiting .*", zkq("cron", "show", "total").stdout)[0], "--wait")
        self.assertEqual(self.cluster.result(holiday)["state"], "cancelled")
        zkq("wait", "total@2025-11-01")
        os.remove(self.client.path("2025-11-02T00:00:00Z"))
        self.assertIn("several runs on that day", zkq("retry", "hours@2025-11-02", code=65).stderr)
        self.assertIn("total follows hours", zkq("retry", "hours@2025-11-02 00:00").stderr)
        zkq("wait", repaired)
        self.cluster.audit()

    def test_manual_run_retries_only_the_failure_of_today(self):
        zone, today = zone_at_noon()
        self.set_load("--tz=" + zone, "--at=02:00")
        for day in "2025-11-01", today:
            self.client.write("bad-" + day, "")
            self.zkq("cron", "run", "-w", "--date=" + day, "load", code=3)
            os.remove(self.client.path("bad-" + day))
        self.assertIn("--date %sT02:00" % today, self.zkq("cron", "run", "-w", "-e", "A=1", "load").stderr)
        self.assertIn("2 gaps", self.zkq("cron", "list").stdout)
        self.zkq("cron", "set", "mart", *daily(1), "--follows=load", "true")
        said = self.zkq("cron", "run", "-w", "load").stderr
        self.assertIn("mart follows load", said)
        self.assertRegex(said, "retry of the failed run for ... %s 02:00" % today)
        self.assertEqual(self.schedule("load")["gaps"], 1)
        self.paste(said, "--wait")
        self.assertEqual((self.schedule("load")["gaps"], self.problems()), (0, []))
        self.assertNotIn("retry", self.zkq("cron", "run", "load").stderr)

    def test_moved_time_names_the_lost_day_and_the_followers(self):
        def apply(at, *options, code=0):
            self.client.write("s.yaml", json.dumps({"tz": zone, "shell": "echo $ZKQ_DATE", "schedules": {
                "load": {"at": at}, "mart": {"at": "19:00", "follows": "load"}}}))
            return self.zkq("cron", "apply", *options, "s.yaml", code=code).stderr

        zone, today = zone_at_noon()
        apply("18:00")
        self.assertIn("would leave %s without a run" % today, apply("06:00", "--dry-run", code=1))
        said = apply("06:00")
        self.assertRegex(said, "mart follows load: its run for ... {0} 19:00 will need that of load for ... {0} 06:00".format(today))
        self.assertNotIn("without a run", self.zkq("cron", "set", "load", "--at=20:00").stderr)
        self.assertIn(today + " without a run", self.zkq("cron", "set", "load", "--at=06:00").stderr)
        run, = self.paste(said, "--wait")
        self.assertEqual(self.zkq("logs", "--no-header", run).stdout, today + "\n")
        apply("18:00")
        self.assertNotIn("without a run", apply("06:00"))

    def test_advice_replaces_exactly_the_runs_with_the_old_definition(self):
        def define(version, hours_ago):
            script = 'cd "$0"; while [ -e hold ]; do sleep 0.05; done; echo $ZKQ_DATE %s $A "$@" >>log' % version
            return self.zkq("cron", "set", "load", *daily(hours_ago), "--", "sh", "-c", script, self.client.directory).stderr

        define("old", 2)
        self.zkq("cron", "run", "-w", "--date=2025-11-03", "load")
        self.client.write("hold", "")
        old = self.zkq("cron", "run", "-j2", "--date=2025-11-01..2025-11-05", "load").stdout.split()
        old += self.zkq("cron", "run", "--date=2025-11-07..2025-11-07", "load").stdout.split()
        old += self.zkq("cron", "run", "--date=2025-11-08..2025-11-09", "-e", "A=it's", "load", "--", "x").stdout.split()
        self.assertNotIn("old definition", self.zkq("cron", "set", "load", "--catch-up=none").stderr)
        said = define("new", 3)
        self.assertIn("7 unfinished runs still have the old definition", said)
        new = self.paste(said)
        self.assertEqual({self.cluster.result(run)["state"] for run in old}, {"cancelled"})
        self.cluster.wait(lambda: "running" in [run["state"] for run in self.schedule("load")["last"]], 60, "a new run starts")
        new += self.paste(self.zkq("cron", "cancel", "load").stderr)
        os.remove(self.client.path("hold"))
        for run in new:
            self.cluster.result(run)
        self.assertCountEqual(self.logged(), [["2025-11-03", "old"], *(["2025-11-0%d" % day, "new"] for day in (1, 2, 4, 5, 7)),
                                              *(["2025-11-0%d" % day, "new", "it's", "x"] for day in (8, 9))])

    def test_advice_keeps_the_options_of_every_try(self):
        def define(command):
            self.client.write("p.yaml", json.dumps({"stages": {"a": {"shell": command}}}))
            return zkq("cron", "set", "mart", *daily(1), "--follows=load", "p.yaml").stderr

        zkq = self.zkq
        self.set_load(*daily(2))
        define("sleep 300")
        regions = {"2025-10-30": "east", "2025-10-31": "west", "2025-11-01": "north"}
        for day, region in regions.items():
            zkq("cron", "run", "--date=" + day, "--ignore-follows", "-e", "R=" + region, "mart")
        zkq("cron", "run", "--date=2025-11-02..2025-11-02", "--ignore-follows", "mart")
        self.assertIn("other variables", zkq("cron", "run", "--date=2025-11-01", "--replace", "mart", code=65).stderr)
        later = zkq("cron", "cancel", "mart").stderr
        zkq("wait", *self.paste(define("echo $ZKQ_DATE $R >>" + self.client.path("log")) + later))
        self.assertCountEqual(self.logged(), [["2025-11-02"], *map(list, regions.items())])
        self.assertNotIn("ambiguous", zkq("retry", "mart@2025-11-02", code=1).stderr)

        withdrawn = zkq("cron", "run", "--date=2025-11-03..2025-11-03", "mart").stdout.strip()
        zkq("cron", "cancel", "mart")
        self.cluster.result(withdrawn)
        self.assertIn("the run for 2025-11-02", zkq("show", "mart").stderr)
        zkq("cron", "run", "--date=2025-11-04", "mart")
        self.assertRegex(zkq("cron", "remove", "mart").stderr, "2025-11-04 .* is dropped")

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
        zkq("cron", "set", "sales", "--at=00:30", "--tz=Pacific/Auckland", "--return=report", "--shell=echo $ZKQ_DATE >report")
        zkq("cron", "pause", "sales")
        for day in "2025-11-20", "2025-11-01":
            zkq("cron", "run", "-w", "--date=" + day, "sales")
        for word, day in ("sales", "2025-11-20"), ("sales@2025-11-01", "2025-11-01"), ("sales@2025-11-20T00:30", "2025-11-20"):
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
            self.client.write("p.yaml", json.dumps({"stages": {
                "a": {"shell": "true"}, "b": {"after": "a", "shell": "echo $ZKQ_DATE >>%s; %s" % (self.client.path("log"), last)}}}))

        zone, today = zone_at_noon()
        hours = int(zone[len("Etc/GMT"):])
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
