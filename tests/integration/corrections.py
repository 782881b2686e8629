# SPDX-License-Identifier: Apache-2.0
"""Tests zkq retry with corrected options, scripts and pipelines, and for the runs of a schedule."""
import json
import os
import unittest

import stories
from files import Client
from stories import Cluster

# Fails until $0/fixed exists. Then it records any overlap, and runs until $0/finish exists.
RUN = """cd "$0"; [ -e fixed ] || exit 3; mkdir lock || touch overlap; echo $ZKQ_ID >>log
until [ -e finish ]; do sleep 0.05; done; rmdir lock"""


class Corrections(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.cluster.dispatcher("d1")
        self.cluster.worker("w1", 4)
        self.cluster.ready(1)
        self.client = Client(self.cluster, "user")
        self.client.write("log", "")

    def logged(self):
        return self.client.read("log").split()

    def test_memory_for_some_members(self):
        zkq = self.client.zkq
        job = self.client.submit("--array=1-3", "--mem=50M", "--shell", """case {}-$ZKQ_MEM-$FIXED in
            1-52428800-) echo out of memory; exit 3;; 2-*-) echo bad input; exit 3;; esac""")
        zkq("wait", job, code=3)
        memory, other = (item["error_hash"] for item in json.loads(zkq("show", "--json", job + "[1-2]").stdout)["items"])
        partial = self.cluster.result(zkq("retry", "--error", memory, "--mem=100M").stdout.strip())
        self.assertEqual((partial["state"], partial["job"]["counts"]), ("failed", {"done": 1, "skipped": 1}))
        rest = zkq("retry", "-w", "--error", other, "-e", "FIXED=1").stdout.strip()
        self.assertEqual(self.cluster.result(rest)["job"]["counts"], {"done": 1})
        self.assertEqual(json.loads(zkq("status", "--json").stdout)["problems"], [])
        self.cluster.audit()

    @stories.sanitized
    def test_output_includes_earlier_members(self):
        zkq = self.client.zkq
        zkq("submit", "-w", "--array=1-5", "--return=out", "-eTRY=0", "--shell",
            "echo {}-$TRY | tee out; [ $TRY -ge $(({} % 3)) ]", code=1)
        zkq("retry", "-w", "-eTRY=1", "last", code=1)
        self.assertIn("zkq get last", zkq("retry", "-w", "-eTRY=2", "last").stderr)
        expected = ["1-1\n", "2-2\n", "3-0\n", "4-1\n", "5-2\n"]
        zkq("get", "last")
        self.assertEqual([self.client.read("%d/out" % number) for number in range(1, 6)], expected)
        for members, lines in ("", expected), ("[3]", expected[2:3]), ("[4-9]", expected[3:]):
            self.assertEqual(zkq("logs", "--no-header", "last" + members).stdout, "".join(lines))
        self.assertEqual(zkq("results", "last").stdout.count(",done,"), 5)
        zkq("results", "-s", "failed", "last", code=1)
        zkq("get", "last[6]", code=1)

    def fail_runs(self, *options):
        self.client.zkq("cron", "set", "dump", "--at=0 0 1 1 *", *options, "--", "sh", "-c", RUN, self.client.directory)
        for _ in range(3):
            self.client.zkq("cron", "run", "--wait", "dump", code=3)
        self.client.write("fixed", "")

    def test_only_the_latest_run(self):
        zkq = self.client.zkq
        self.fail_runs("--array=1")
        self.client.write("finish", "")
        for _ in range(2):
            self.assertIn("--all-runs to include 2 more", zkq("retry", "-w", "--members", "--schedule=dump").stderr)
        self.assertEqual(len(self.logged()), 1)
        self.assertEqual(json.loads(zkq("status", "--json").stdout)["problems"], [])

    @stories.sanitized
    def test_runs_take_turns(self):
        zkq = self.client.zkq
        self.fail_runs()
        first, second, third = zkq("retry", "--all-runs", "--schedule=dump").stdout.split()
        self.cluster.wait(self.logged, 60, "the first retry runs")
        self.assertIn("must not overlap", zkq("explain", third).stdout)
        zkq("cancel", second)
        zkq("cron", "set", "dump", "--every=1s")
        self.cluster.wait(lambda: first + " had not ended" in zkq("cron", "show", "dump").stdout, 60, "a run is skipped")
        zkq("cron", "pause", "dump")
        self.client.write("finish", "")
        zkq("wait", third)
        self.assertEqual(self.logged()[0], first)
        self.assertFalse(os.path.exists(self.client.path("overlap")))
        self.cluster.audit()

    def test_manual_runs_take_turns(self):
        zkq = self.client.zkq
        self.fail_runs()
        runs = zkq("cron", "run", "dump").stdout.split()
        self.cluster.wait(self.logged, 60, "the manual run has started")
        runs += zkq("retry", "--schedule=dump").stdout.split() + zkq("cron", "run", "dump").stdout.split()
        zkq("cron", "set", "dump", "--array=1")
        runs += zkq("cron", "run", "dump").stdout.split()
        for run in runs[1:]:
            self.assertIn("must not overlap", zkq("explain", run).stdout)
        self.client.write("finish", "")
        zkq("wait", *runs)
        self.assertEqual([task.partition("_")[0] for task in self.logged()], runs)
        self.assertFalse(os.path.exists(self.client.path("overlap")))
        self.cluster.audit()

    def test_schedule_is_removed(self):
        self.fail_runs()
        first, second, _ = self.client.zkq("retry", "--all-runs", "--schedule=dump").stdout.split()
        self.cluster.wait(self.logged, 60, "the first retry runs")
        self.client.zkq("cron", "remove", "dump")
        self.assertEqual(self.cluster.result(second)["state"], "skipped")
        self.client.write("finish", "")
        self.client.zkq("wait", first)
        self.cluster.audit()
