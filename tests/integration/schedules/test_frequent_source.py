# SPDX-License-Identifier: Apache-2.0
"""A daily total follows an hourly load, and its user follows the messages. The reference is a ledger that runs write.

tests/unit/test_source_gaps.c has the random faults, and test_cookbook.py a month with PostgreSQL.
"""
import datetime
import json
import os
import re
import shlex
import time
import unittest

from harness.stories import Cluster
from harness.userdir import Client
from schedules.test_runs import days_ago, zone_at_noon

LOAD = 'cd "$0"; [ ! -e bad-$ZKQ_INSTANT ] && echo $ZKQ_DATE >>loaded'
TOTAL = 'cd "$0"; while [ -e hold ]; do sleep 0.05; done; echo $ZKQ_DATE $(grep -c $ZKQ_DATE loaded) >>totals'


class FrequentSource(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.cluster.log_level = "warning"
        self.dispatcher = self.cluster.dispatcher("d1")
        self.cluster.worker("w1", 8)
        self.cluster.ready(1)
        self.client = Client(self.cluster, "user")
        self.zkq = self.client.zkq
        self.client.write("totals", "")

    def set(self, name, script, *options, code=0):
        return self.zkq("cron", "set", name, *options, "--", "sh", "-c", script, self.client.directory, code=code)

    def set_due_soon(self, *options):
        """Gives the follower an interval of at least a day that falls due in a few seconds."""
        due = 0
        while due <= time.time() + 0.5:
            soon = int(time.time()) + 3
            interval, due = next((n, at) for at in range(soon, soon + 60) for n in range(86400, 400000) if at % n == 0)
            self.set("total", TOTAL, "--every=%ds" % interval, "--follows=hours@yesterday", *options)

    def backfill(self, name, dates, *options, code=0):
        return self.zkq("cron", "run", "-q", "-j8", "--date=" + dates, *options, name, code=code).stdout.split()

    def totals(self):
        return sorted(self.client.read("totals").splitlines())

    def paste(self, text):
        """Runs the commands that the text proposes, except the one that ignores the source. Returns the ids."""
        commands = re.findall(r"zkq (cron run \S+ -Q default --date \S+(?: --again)?)(?! --ignore)(?!\S)", text)
        self.assertTrue(commands, text)
        return [run for command in commands for run in self.zkq(*shlex.split(command), "-q").stdout.split()]

    def test_days_beyond_the_table_and_a_change_of_the_clocks(self):
        self.set("hours", LOAD, "--at=@hourly", "--tz=Europe/Berlin")
        self.set("total", TOTAL, "--at=23:30", "--tz=Europe/Berlin", "--follows=hours")
        for name in "hours", "total":
            self.zkq("cron", "pause", name)
        bad = ["bad-2025-10-%s:00:00Z" % hour for hour in ("12T10", "12T11", "26T01")]
        for name in bad:
            self.client.write(name, "")
        totals = self.backfill("total", "2025-10-10..2025-10-29")
        self.assertEqual(len(self.backfill("hours", "2025-10-10..2025-10-30T00:00", "--wait", code=1)), 482)
        self.dispatcher.kill()
        self.cluster.dispatcher("d2")
        self.zkq("wait", *(totals[day] for day in range(20) if day not in (2, 16)))
        self.assertEqual(self.totals(), ["2025-10-%d 24" % day for day in range(10, 30) if day not in (12, 26)])

        # The second 02:00 of 26 October has failed.
        explained = self.zkq("explain", totals[16]).stdout
        self.assertRegex(explained, "the run of hours for 2025-10-26 02:00; to repair this")
        shown = self.zkq("cron", "show", "total").stdout
        self.assertIn("the runs of hours for 2025-10-12 12:00 to 13:00", shown)
        for name in bad:
            os.remove(self.client.path(name))
        self.assertEqual(len(self.paste(explained)), 1)
        self.zkq("wait", totals[16])
        self.assertEqual(len(self.paste(shown)), 2)
        self.zkq("wait", totals[2])
        self.assertEqual(self.totals(), ["2025-10-%d %d" % (day, 24 + (day == 26)) for day in range(10, 30)])
        self.assertEqual(self.backfill("hours", "2025-10-10..2025-10-29"), [])

        # The table has dropped later times, so it cannot know that nobody has loaded this day.
        self.client.write("hold", "")
        (earlier,) = self.backfill("total", "2025-10-09..2025-10-09")
        shown = self.zkq("cron", "show", "total").stdout
        self.assertIn("2025-10-08T22:00:00Z..2025-10-09T21:00:00Z --again", shown)
        self.assertEqual(len(self.paste(shown)), 24)
        self.cluster.wait(lambda: self.client.show(earlier)["state"] == "running", 30, "the total is released")
        refusal = self.zkq("cron", "run", "--date=2025-10-10T00:00", "hours", code=65).stderr
        self.assertIn("zkq cancel " + earlier, refusal)
        self.zkq("cron", "run", "--date=2025-10-10T01:00", "hours")
        self.assertIn(
            "more than 1500", self.zkq("cron", "run", "--date=2025-01-01..2025-03-05", "hours", code=65).stderr
        )

    def test_a_gap_makes_a_regular_run_overdue_at_once(self):
        zone = "--tz=" + zone_at_noon()[0]
        self.set("hours", LOAD, "--at=0 3,4 * * *", zone)
        self.set_due_soon(zone)
        self.cluster.wait(lambda: "total is overdue" in self.zkq("status").stdout, 90, "the follower is overdue")
        (problem,) = json.loads(self.zkq("status", "--json").stdout)["problems"]
        self.assertIn("%s 04:00" % days_ago(0), json.dumps(problem))
        self.assertRegex(self.zkq("cron", "list").stdout, "overdue: its run for")
        self.assertNotIn("zkq cron run", self.zkq("cron", "list").stdout)
        self.paste(self.zkq("status").stdout)
        self.cluster.wait(self.totals, 30, "the total has run")
        self.assertEqual(self.totals(), [days_ago(0) + " 2"])
        self.cluster.wait(
            lambda: not json.loads(self.zkq("status", "--json").stdout)["problems"], 30, "it has recovered"
        )

    def test_the_commands_include_a_missed_run(self):
        zone = "--tz=" + zone_at_noon()[0]
        self.set("hours", LOAD, "--at=0 3,4 * * *", zone)
        self.set_due_soon(zone, "--start-within=1s")
        self.cluster.wait(lambda: "Missing" in self.zkq("cron", "show", "total").stdout, 90, "the run is missed")
        shown = self.zkq("cron", "show", "total").stdout
        self.assertRegex(shown, r"Repair +zkq cron run hours .*\nMissing +1 time: zkq cron run total ")
        self.zkq("wait", *self.paste(shown))
        self.assertEqual(self.totals(), [days_ago(0) + " 2"])

    def test_changed_times(self):
        zone = zone_at_noon()[0]
        self.set("hours", LOAD, "--at=0 3,9,15,21 * * *", "--tz=" + zone)
        self.set("total", TOTAL, "--at=23:30", "--tz=" + zone, "--follows=hours")
        self.assertIn("both run more", self.set("total", TOTAL, "--at=0 22,23 * * *", code=65).stderr)
        self.assertIn("cannot become daily", self.set("hours", LOAD, "--at=21:00", code=65).stderr)
        self.client.write("s.yaml", json.dumps({"tz": zone, "schedules": {"hours": {"at": "21:00", "shell": "true"}}}))
        self.assertIn("cannot become daily", self.zkq("cron", "apply", "s.yaml", code=65).stderr)

        # All of the new times have succeeded, but each has loaded only six hours, and the others have failed.
        day = datetime.date.fromisoformat(days_ago(3))
        for at in "%sT03:00" % day, "%sT15:00" % day, "%sT03:00" % days_ago(2), "%sT03:00" % days_ago(0):
            self.zkq("cron", "run", "--wait", "--date=" + at, "hours")
        self.assertIn("had other times", self.set("hours", LOAD, "--at=0 3,15 * * *").stderr)
        (run,) = self.backfill("total", "%s..%s" % (day, day))
        self.assertRegex(self.zkq("explain", run).stdout, "times have changed.*--ignore-follows")
        (earlier,) = self.backfill("total", "%s..%s" % (days_ago(9), days_ago(9)))
        self.assertEqual(len(self.paste(self.zkq("explain", earlier).stdout)), 3)
        self.zkq("wait", earlier)
        self.assertEqual(self.client.show(run)["state"], "blocked")
        self.zkq("cron", "run", "--wait", "--ignore-follows", "--date=%s" % day, "total")
