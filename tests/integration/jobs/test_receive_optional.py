# SPDX-License-Identifier: Apache-2.0
"""A stage with receive-optional runs if a branch has succeeded or had nothing to do, and never after its failure."""
import json
import os
import subprocess
import sys
import unittest

from harness.conditions import daily
from harness.manpages import python_environment
from harness.stories import Cluster
from harness.userdir import Client
from jobs.test_skip_on import list_members, write_pipeline

# "check" and "extra" run the file of their name in the directory DIR, which decides how they end.
PIPELINE = """name: merge
stages:
  main: {shell: echo main >main.csv, return: main.csv}
  check: {skip-on: 99, shell: . DIR/check}
  extra: {after: check, skip-on: 99, shell: 'echo extra >extra.csv; . DIR/extra', return: extra.csv}
  parts: {after: check, array: 1-2, shell: 'echo part{} >part{}.csv; . DIR/part{}', return: 'part{}.csv'}
  merge:
    receive: main
    receive-optional: [extra, parts]
    retries: 1
    retry-delay: 10ms
    shell: cat *.csv | xargs >DIR/published
  announce: {after: merge, shell: 'true'}
"""
# What the stages do, and then either what is published or the member because of which the merge is skipped.
OUTCOMES = [
    ({}, "extra main part1 part2", None),
    ({"extra": "exit 99"}, "main part1 part2", None),
    ({"check": "exit 99"}, "main", None),
    ({"extra": "exit 1"}, None, "extra"),
    ({"extra": "rm extra.csv"}, None, "extra"),
    ({"check": "exit 1"}, None, "extra"),
    ({"extra": "exit 99", "part2": "exit 1"}, None, "parts[2]"),
]

GRAPH = """import zkq
job = zkq.Client().graph([
    {"label": "a", "command": "exit 99", "shell": True, "skip_on": 99, "returns": "a"},
    {"label": "b", "command": "echo merged", "shell": True, "receive_optional": "a"},
])
job.wait()
print(job.id)
"""


def prepare(client, scripts):
    for name in "check", "extra", "part1", "part2":
        client.write(name, scripts.get(name, ""))
    client.write("published", "")


def read_published(client):
    return client.read("published").strip() or None


class ReceiveOptional(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)

    def setUp(self):
        self.client = Client(self.cluster, self.id())
        self.zkq = self.client.zkq
        write_pipeline(self.client, PIPELINE)

    def show(self, task):
        return json.loads(self.zkq("show", "--json", task).stdout)["items"][0]

    def test_outcomes_of_the_branch(self):
        for scripts, published, cause in OUTCOMES:
            with self.subTest(scripts):
                prepare(self.client, scripts)
                done = self.zkq("run", "-q", "p.yaml", code=None)
                self.assertEqual((read_published(self.client), done.returncode == 0), (published, not cause))
                if cause:
                    merge = self.show("last/merge")
                    self.assertEqual((merge["reason"], merge["attempt"]), (cause + " did not succeed", 1))
                    for name in "merge", "announce":
                        self.assertEqual(list_members(self.client, "last")[name], ("skipped", "DependencyNotMet"))

    def test_cancelled_branch(self):
        prepare(self.client, {"extra": "sleep 600"})
        job = self.client.submit("p.yaml")
        self.zkq("cancel", job + "/extra")
        self.zkq("wait", job, code=125)
        self.assertIsNone(read_published(self.client))

    def test_retries(self):
        """The merge never gets the file of an earlier try, and only --skip lets it go on after a failure."""
        prepare(self.client, {"extra": "exit 1", "part2": "exit 1"})
        self.zkq("run", "p.yaml", code=1)
        for scripts, arguments, published in (
            ({}, ["last/parts"], None),
            ({}, ["--skip=extra", "last"], "main part1 part2"),
            ({}, ["--from=extra", "last"], "extra main part1 part2"),
            ({"extra": "exit 1"}, ["--from=extra", "last"], None),
            ({"extra": "exit 99"}, ["last"], "main part1 part2"),
        ):
            prepare(self.client, scripts)
            done = self.zkq("retry", "--wait", *arguments, code=None)
            self.assertEqual((read_published(self.client), done.returncode == 0), (published, bool(published)))

    def test_schedule_is_exported_and_applied(self):
        self.zkq("cron", "set", "nightly", *daily(2), "p.yaml")
        exported = self.zkq("cron", "export").stdout
        self.assertNotIn("after-any", exported)
        self.client.write("s.yaml", exported)
        self.zkq("cron", "remove", "nightly")
        self.zkq("cron", "apply", "s.yaml")
        self.assertEqual(self.zkq("cron", "export").stdout, exported)
        for scripts, published, cause in OUTCOMES[2:4]:
            prepare(self.client, scripts)
            self.zkq("cron", "run", "--wait", "nightly", code=1 if cause else 0)
            self.assertEqual(read_published(self.client), published)

    def test_python_and_directive(self):
        """A merge whose only source had nothing to do runs without files."""
        environment = {**self.cluster.environment, **python_environment()}
        job = subprocess.check_output([sys.executable, "-c", GRAPH], env=environment, text=True).strip()
        self.assertEqual(self.zkq("logs", job + "/b").stdout, "merged\n")

        self.client.write("merge.sh", "#!/bin/sh\n#ZKQ --receive-optional a\nls\n")
        os.chmod(self.client.path("merge.sh"), 0o755)
        self.client.write("p.yaml", "stages:\n  b: {command: ./merge.sh}\n  a: {shell: touch a, return: a}\n")
        self.assertEqual(self.zkq("run", "-q", "p.yaml").stdout, "a\nmerge.sh\n")
        self.assertFalse(os.path.exists(self.client.path("a")))
