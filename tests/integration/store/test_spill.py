# SPDX-License-Identifier: Apache-2.0
"""Tests how clients find the results that a queue without a history has moved to the store."""
import contextlib
import itertools
import json
import subprocess
import sys
import time
import unittest

from harness import backends, historyfiles, manpages, userdir
from harness.httpclient import Web
from harness.stories import QUEUE, Cluster

DEADLINE_S = historyfiles.DEADLINE_S
UNKNOWN = "default.0." + "a" * 12
DAY_MS = 86400 * 1000


class Spill(unittest.TestCase):
    def start(self, *options):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.cluster = stack.enter_context(Cluster())
        self.dispatcher = self.cluster.dispatcher("d1", extra=options)
        self.worker = self.cluster.worker("w1", 4)
        self.store = self.cluster.ready(1).store(twin=False)
        self.client = userdir.Client(self.cluster, "desk")
        self.zkq = self.client.zkq

    def list_results(self):
        return self.zkq("results", "--no-history", "--ended", "--no-header", "--output=task_id").stdout.split()

    def displace(self, *tokens):
        """Runs no-ops until no result with one of the tokens is in ZooKeeper. Returns their number."""
        count = 0

        def flood():
            nonlocal count
            count += len(self.cluster.zkq("submit", "--stream=-", text='{"noop":true}\n' * 250).stdout.split())
            self.cluster.wait(lambda: not self.cluster.live(), DEADLINE_S, "the tasks have ended")
            return not any(token in one for one in self.list_results() for token in tokens)

        self.cluster.wait(flood, DEADLINE_S, "the results are displaced")
        return count

    def test_displaced_results_stay_readable(self):
        self.start("--tree-memory=1M")
        task = self.client.submit("--wait", "--name=report", "--return=out", "--shell", "seq 1000 | tee out")
        job = self.client.submit("--wait", "--array=1-2", "--return=out{}", "--shell", "echo {} >out{}")
        cancelled = self.client.submit("--hold", "--name=gate", "true")
        self.zkq("cancel", cancelled)
        count = 4 + self.displace(task, cancelled, job.split(".")[-1])
        self.worker.terminate()

        self.zkq("prune", "--unused-for=1m")
        self.zkq("wait", task, job)
        self.assertEqual(self.zkq("logs", task).stdout.count("\n"), 1000)
        for one in task, job:
            self.zkq("get", "--directory=got", one)
        self.assertEqual(
            [self.client.read("got/" + name)[:2] for name in ("out", "out1", "out2")], ["1\n", "1\n", "2\n"]
        )
        self.assertIn(task, self.zkq("show", "--since=1h", "report").stdout)
        self.assertIn("add --history", self.zkq("status", "--all", "--name=report").stderr)
        for selector in "--since=1h", "--ended":
            listed = self.zkq("results", selector, "--no-header", "--output=task_id")
            self.assertEqual((len(set(listed.stdout.split())), listed.stderr), (count, ""))
        self.zkq("wait", "-q", "--name=gate", "--state=cancelled", code=125)
        usage = json.loads(self.zkq("usage", "--json").stdout)
        self.assertEqual((usage["total"]["tasks"], usage["missing"]), (count, []))
        self.zkq("show", UNKNOWN, code=1)

        web = Web(self.cluster)
        self.assertIn(task, self.zkq("--url=%s/#key=%s" % (web.url, web.link_key), "show", task).stdout)
        program = "import sys, zkq; print(zkq.Client().task(sys.argv[1]).output())"
        environment = self.cluster.environment | manpages.python_environment()
        self.assertIn("999", subprocess.check_output([sys.executable, "-c", program, task], env=environment, text=True))

        self.assertNotIn("History", self.cluster.zkq("doctor", "--json").stdout)
        self.assertNotIn("History", self.zkq("queue", "show", "default").stdout)
        self.assertNotIn("history", self.zkq("queue", "remove", "default", code=1).stderr)

        def is_pruned():
            self.zkq("prune", task)
            return self.zkq("get", "--directory=" + next(directories), task, code=None).returncode != 0

        # A prune spares the files of the last seconds, and in a bucket those of a longer time.
        directories = map("again{}".format, itertools.count())
        if not backends.BUCKET:
            self.cluster.wait(is_pruned, DEADLINE_S, "the prune has deleted the files")

    def note_spill(self, days_ago):
        spilled_ms = int(time.time() * 1000) - days_ago * DAY_MS
        note = {"v": 1, "removed": [[0, 0, "memory"]], "horizon_ms": spilled_ms, "spilled_ms": spilled_ms}
        self.cluster.client.set(QUEUE + "/done", json.dumps(note).encode())

    def spill(self, *tokens):
        """Takes the leader's part, and removes the results whose names contain one of the tokens."""
        self.cluster.client.set(QUEUE + "/done", b'{"v":1,"horizon_ms":0,"spill":true}')
        for token in tokens:
            historyfiles.remove_results(self.cluster, only=token)
            self.cluster.client.set(QUEUE + "/done", b'{"v":1,"horizon_ms":0,"spill":true}')
        self.note_spill(0)

    def test_store_is_needed_only_for_the_keep_time(self):
        self.start()
        older, newer = (self.client.submit("--wait", "--name=report", "true") for _ in range(2))
        job = self.client.submit("--wait", "--array=1-2", "--return=out{}", "--shell", "echo {} >out{}")
        self.dispatcher.terminate()
        self.spill(newer.split(".")[-1], job.split(".")[-1] + "_")
        self.assertIn(newer, self.zkq("show", "report").stdout)

        # The members of a job last for as long as the job, even if they were displaced long before its end.
        self.note_spill(8)
        self.zkq("get", "--directory=got", job)
        self.assertEqual(self.client.read("got/out2"), "2\n")

        self.store.terminate()
        self.assertIn("--keep time", self.zkq("show", newer, code=1).stderr)
        self.assertIn(older, self.zkq("show", "report").stdout)
        self.assertNotIn("history", self.zkq("status", "--all", "--since=30d", "--json").stdout)
        self.assertIn("no selected queue has a history", self.zkq("status", "--history").stderr)
        self.assertIn("NoHistory", self.zkq("usage", "--json").stdout)

        self.note_spill(6)
        self.zkq("show", newer, code=69)
        self.zkq("status", "--since=5d", "--json")
        self.zkq("status", "--since=7d", "--json", code=69)
        self.zkq("queue", "set", "default", "--keep-history=0")
        self.zkq("show", newer, code=1)
