# SPDX-License-Identifier: Apache-2.0
"""The stages of a pipeline by name: as operands, in messages, and while zkq run follows them."""
import json
import os
import pty
import re
import subprocess
import unittest

from harness.stories import Cluster
from harness.userdir import Client

import shells  # in tests/cli

PIPELINE = """name: release
stages:
  build: {shell: 'echo one; printf "old\\rnew"; until [ -e %(go)s ]; do sleep 0.1; done; printf end'}
  test: {after: build, array: 1-2, shell: 'echo shard {}; [ {} = 1 -o -e %(fixed)s ]'}
  deploy: {after: test, shell: 'echo out | tee out', return: out}
"""
# The table from its first erasure until the cursor has returned above it, and an erasure alone.
ERASE = r"\r \x1b\[J\r"
FRAME = re.compile(r"%s(?:([^\x1b]*)\r\x1b\[(\d+)A)?" % ERASE)


class StageNames(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.cluster.dispatcher("d1")
        self.cluster.worker("w1", 4)
        self.cluster.ready(1)
        self.client = Client(self.cluster, "desk")
        self.client.write("p.yaml", PIPELINE % {name: self.client.path(name) for name in ("go", "fixed")})

    def watch(self, *arguments, until=""):
        """Runs zkq on a terminal, and lets "build" end after the text has appeared. Returns the lines that stay."""
        master, slave = pty.openpty()
        environment = dict(self.cluster.environment, COLUMNS="80", NO_COLOR="1", TERM="xterm")
        shown = b""
        with subprocess.Popen(
            self.cluster.program("zkq") + [*arguments, "--timeout=2m"],
            stdout=slave,
            stderr=slave,
            stdin=subprocess.DEVNULL,
            env=environment,
            cwd=self.client.directory,
        ):
            os.close(slave)
            with open(master, "rb", buffering=0) as terminal, self.assertRaises(OSError):  # EIO is its end
                while True:
                    shown += terminal.read(65536)
                    if re.search(until.encode(), shown):
                        self.client.write("go", "")
        text = shown.decode().replace("\r\n", "\n")
        for table, rows in FRAME.findall(text):
            self.assertEqual(table.count("\n"), int(rows or 0))
            self.assertLess(table.count("\n"), 24)
            self.assertLess(max(map(len, table.split("\n"))), 80)
        return FRAME.sub("", text)

    def test_terminal(self):
        text = self.watch("run", "--file=p.yaml", until=r"build \| new\s+build +running")
        self.assertEqual(
            sorted(re.findall(r"(?m)^\S+ \| .*", text)),
            ["build | newend", "build | one", "test[1] | shard 1", "test[2] | shard 2"],
        )
        self.assertRegex(text, r"\nbuild +done .*\ntest +failed .* 1/2 done, 1 failed\ndeploy +skipped")
        self.client.write("fixed", "")
        self.assertRegex(self.watch("retry", "-f", "release"), r"\nbuild +kept *\ntest +done .* 2/2 done, 1 kept\n")
        self.client.write("wide", "".join('{"label":"%064d","noop":true}\n' % number for number in range(30)))
        self.assertEqual(
            re.findall(r"(?m)^0+…0+(\d\d) +done", self.watch("run", "--file=wide")),
            ["%02d" % number for number in range(30)],
        )

    def test_names(self):
        zkq = self.client.zkq
        self.client.write("go", "")
        zkq("cron", "set", "nightly", "--at=@yearly", "--file=p.yaml", "--on-fail=cat")
        done = zkq("cron", "run", "-f", "nightly", code=1)
        self.assertEqual(
            re.findall(r"stage ((?:build|test): \w+)", done.stderr),
            ["build: started", "build: done", "test: started", "test: failed"],
        )
        self.assertIn("FAILED (exit 1): test[2]\n", done.stderr)
        (job,) = re.findall(r"zkq logs '(\S+)/test\[2\]'", done.stderr)
        for word in job, job[:-3], job[-12:], "nightly", "last":
            self.assertEqual(zkq("logs", word + "/test[2]").stdout, "shard 2\n")
        self.assertIn("its stages are build, test, deploy", zkq("logs", "last[2]", code=1).stderr)
        self.assertIn("test[2] did not succeed", zkq("show", "last/deploy").stdout)
        done = zkq("logs", "--failed", "nightly")
        self.assertEqual(done.stdout, "shard 2\n")
        self.assertIn(job + "/test[2]", done.stderr)
        self.assertIn("stage test[2]: exit 1: shard 2", zkq("status").stdout)
        self.assertIn(
            "zkq logs '{0}/test[2]'\nRetry     zkq retry '{0}/test[2]'\n".format(job),
            zkq("explain", "last/test[2]").stdout,
        )
        self.assertIn(job + "/build: nothing to dismiss", zkq("dismiss", "last/build", code=1).stderr)
        self.cluster.wait(lambda: self.cluster.zkq("wait", "hook").returncode == 0, 60, "the hook has run")
        self.assertEqual(json.loads(zkq("logs", "hook").stdout)["failed_members"][0]["member_name"], "test[2]")

        self.client.write("fixed", "")
        zkq("retry", "--wait", "nightly/test")
        self.assertEqual(zkq("logs", "--no-header", "nightly/test").stdout, "shard 1\nshard 2\n")
        self.assertEqual(
            re.findall(r"/(\S+)", zkq("status", "--no-header", "-o", "id,state", "nightly[*]").stdout),
            ["build", "test[1]", "test[2]", "deploy"],
        )
        self.assertEqual(zkq("get", "--directory={}", "nightly/deploy").stdout, "deploy/out\n")
        zkq("run", "-n", "nightly/other", "--after=nightly/build,nightly/test[1,2]", "echo", "a name")
        self.assertEqual(zkq("logs", "nightly/other").stdout, "a name\n")
        environment = dict(self.cluster.environment, ZKQ_COMPLETE_TIMEOUT="2m")
        for line, wanted in {
            "show nightly/b": ["nightly/build"],
            "retry nightly --from ": ["build", "deploy", "test"],
            "logs nightly/test[": ["nightly/test[1]", "nightly/test[2]"],
        }.items():
            self.assertEqual(sorted(shells.candidates(environment, "zkq", *line.split(" "))[1]), wanted)

    def test_common_error(self):
        """Schedules with the same error share a problem, which names a stage of the schedule in its title."""
        for name, stage in ("sales", "load"), ("billing", "fetch"):
            self.client.write("p.yaml", "stages: {%s: {shell: 'echo no database; exit 1'}, end: {shell: exit}}" % stage)
            self.client.zkq("cron", "set", name, "--at=@yearly", "--file=p.yaml")
            self.client.zkq("cron", "run", "--wait", name, code=1)
        status = self.cluster.wait(
            lambda: re.search("run of .* and 1 other.*", self.client.zkq("status").stdout),
            60,
            "the problems are merged",
        )
        self.assertIn("run of sales and 1 other failed: stage load: ", status[0])

    def test_cancelled_stage(self):
        job = self.client.submit("--file=p.yaml")
        self.client.zkq("cancel", "last/test")
        self.client.write("go", "")
        self.cluster.result(job)
        self.assertIn("test: 0 of 2 done, 2 skipped or cancelled; after build\n", self.client.zkq("show", job).stdout)

    def test_list_without_labels(self):
        self.client.write(
            "list.yaml", "stages: [{name: fetch, shell: echo 1}, {shell: echo 2}, {shell: echo 3, final: true}]"
        )
        self.client.submit("--wait", "--file=list.yaml")
        self.assertEqual(
            self.client.zkq("logs", "--no-header", "last/fetch", "last/stage-2", "last/stage-3").stdout, "1\n2\n3\n"
        )
