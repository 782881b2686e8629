# SPDX-License-Identifier: Apache-2.0
"""Tests what each interface reports after results have left ZooKeeper early. The test removes them itself."""
import json
import os
import re
import shlex
import subprocess
import sys
import unittest

from harness import historyfiles, userdir
from harness.httpclient import Web
from harness.manpages import python_environment
from harness.stories import Cluster

RETRY = """import sys, zkq
client = zkq.Client()
for action in client.task(sys.argv[1]).retry, lambda: client.call("task.retry", states=["failed"], dry_run=True):
    try:
        action()
    except zkq.Conflict as error:
        print(error.code, bool(error.items))
"""


class Evicted(unittest.TestCase):
    def test_interfaces(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 4)
            cluster.ready(1).store(twin=False)
            self.cluster, self.client = cluster, userdir.Client(cluster, "desk")
            self.zkq = self.client.zkq
            self.web = Web(cluster, "--allow-actions")
            self.check_period()
            self.check_skipped_task()
            self.check_schedule()
            self.check_recorded_sources()

    def fail_task(self, *arguments):
        return self.zkq("submit", "--wait", "--retries=0", *arguments, "false", code=1).stdout.strip()

    def paste(self, pattern, text):
        return self.zkq(*shlex.split(re.search("zkq (%s[^'\n]*'[^']*'|%s[^'\n]*)" % (pattern, pattern), text)[1]))

    def check_period(self):
        historyfiles.evict(self.cluster, self.fail_task())
        kept = self.fail_task()
        url = {"ZKQ_URL": "%s/#key=%s" % (self.web.url, self.web.link_key), "ZKQ_ZK": ""}
        self.assertIn("--since=", self.zkq("status", "--failed", "-q", code=None).stderr)
        for env in None, url:
            self.assertIn(kept, self.zkq("retry", "--failed", "--dry-run", code=1, env=env).stdout)
            reply = json.loads(self.zkq("retry", "--failed", "--dry-run", "--json", code=1, env=env).stdout)
            self.assertEqual((reply["error"]["code"], reply["items"][0]["id"]), ("Incomplete", kept))
        response = self.web("POST", "/v1/task.retry", {"states": ["failed"], "dry_run": True}, status=409)
        self.assertEqual((response.code, response["items"][0]["id"]), ("Incomplete", kept))

        done = self.zkq("retry", "--failed", "-q", code=1)
        self.assertEqual(self.cluster.result(done.stdout.strip())["state"], "failed")
        since = re.search(r"--since=\S+", done.stderr)[0]
        self.assertEqual(len(self.zkq("retry", "--failed", since).stdout.split()), 1)
        self.assertNotIn("--since=", self.zkq("status", "--failed", since, code=None).stderr)

    def check_skipped_task(self):
        failed = self.client.submit("--hold", "--retries=0", "false")
        skipped = self.client.submit("--after", failed, "true")
        other = self.fail_task()
        self.zkq("release", failed)
        self.cluster.result(skipped)
        historyfiles.evict(self.cluster, skipped, "evicted_skipped_ms")
        done = self.zkq("retry", failed, code=1)
        self.assertIn("skipped tasks of queue default have left ZooKeeper", done.stderr)
        self.cluster.result(done.stdout.strip())
        environment = {**self.cluster.environment, **python_environment()}
        printed = subprocess.check_output([sys.executable, "-c", RETRY, other], env=environment, text=True)
        self.assertEqual(printed, "Incomplete True\n" * 2)

    def check_schedule(self):
        flag = self.client.path("flag")
        self.zkq("cron", "set", "backup", "--at=0 2 1 1 *", "--retries=0", "--", "test", "-e", flag)
        for way in "dismiss", "dismiss --failed", "cron run":
            run = self.zkq("cron", "run", "--wait", "--date=2026-01-01", "backup", code=1).stdout.strip()
            historyfiles.evict_run(self.cluster, "backup", run)
            status = " ".join(self.zkq("status", code=None).stdout.split())
            self.assertIn("backup failed", status)
            self.assertIn("backup failed", self.zkq("doctor", code=None).stdout)
            if way == "dismiss":
                self.zkq(*re.search(r"'zkq (dismiss \S+)'", status)[1].split())
            elif way == "cron run":
                self.client.write("flag", "")
                self.cluster.result(self.paste("cron run", self.zkq("retry", run, code=1).stderr).stdout.strip())
            else:
                self.zkq("dismiss", "--failed", "--yes")
            self.assertNotIn("backup failed", self.zkq("status", code=None).stdout)

    def check_recorded_sources(self):
        """One member of a job is only in the history, and a dismissed failure for which a task has waited."""
        self.zkq("queue", "set", "default", "--keep-history=400d")
        job = self.client.submit("--wait", "--array=1-2", "--return=out{}", "--shell", "echo {} >out{}")
        source = self.client.submit("--hold", "--retries=0", "false")
        cancelled = self.client.submit("--after", source, "true")
        self.zkq("cancel", cancelled)
        self.zkq("release", source)
        self.cluster.result(source)
        for token in job.split(".")[-1] + "_2", source.split(".")[-1]:
            historyfiles.remove_results(self.cluster, only=token)

        for name in job, job + "[*]":
            refusal = self.zkq("submit", "--receive", name, "true", code=1).stderr
            self.assertNotIn("--keep", refusal)
            self.assertIn("--send", refusal)
            self.assertEqual(self.paste("get", refusal).stdout.split(), ["out1", "out2"])
            for number in "12":
                self.assertEqual(self.client.read("out" + number), number + "\n")
                os.remove(self.client.path("out" + number))
        self.zkq("submit", "--wait", "--after-any", job + "[*]", "true")
        for option in "--after", "--receive":
            refusal = self.zkq("submit", option, source, "true", code=1).stderr
            self.assertIn("it has ended as failed", refusal)
            self.paste("show", refusal)
        self.paste("get", self.zkq("submit", "--after", job + "[2]", "true", code=1).stderr)
        self.paste("show", self.zkq("retry", source, code=1).stderr)
        self.assertIn("that task ended as failed", self.zkq("retry", cancelled, code=1).stderr)
