# SPDX-License-Identifier: Apache-2.0
"""--job-time-limit with real daemons, wherever a job is defined. tests/sim/story_job.c has the changes of leader."""
import datetime
import json
import os
import unittest

from harness.stories import QUEUE, Cluster
from harness.userdir import Client

# The second stage hangs while the file "slow" exists, and exits with 0 when it is stopped.
PIPELINE = """job-time-limit: 2s
chdir: %s
stages:
  load: {shell: "trap 'exit 0' TERM; while [ -e slow ]; do sleep 0.05; done"}
  report: {after: load, command: touch reported}
  cleanup: {final: true, shell: echo >>cleaned}
"""


class TimeLimit(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)

    def setUp(self):
        self.client = Client(self.cluster, self.id())
        self.zkq = self.client.zkq
        self.client.write("night.yaml", PIPELINE % self.client.directory)
        self.client.write("slow", "")

    def limit_of(self, job):
        return self.client.show(job)["job"].get("time_limit_seconds")

    def test_pipeline_and_its_retries(self):
        job = self.client.submit("--hold", "--on-fail=touch " + self.client.path("alerted"), "night.yaml")
        self.assertRegex(self.zkq("show", job).stdout, "Deadline +2s after its start")
        self.zkq("release", job)
        self.assertIn("--job-time-limit", self.zkq("wait", job, code=143).stderr)
        task = self.client.show(job)
        self.assertEqual((task["state"], task["reason_code"]), ("timeout", "TimeLimit"))
        started, deadline = map(datetime.datetime.fromisoformat, (task["started"], task["job"]["deadline"]))
        self.assertEqual((deadline - started).total_seconds(), 2)
        self.assertRegex(self.zkq("show", job).stdout, r"Deadline +\S.* \(--job-time-limit 2s\)")
        self.assertIn(job, self.zkq("status", "--failed").stdout)
        self.cluster.wait(lambda: os.path.exists(self.client.path("alerted")), 20, "the hook has run")
        self.assertFalse(os.path.exists(self.client.path("reported")))

        shorter = self.zkq("retry", "--wait", "--job-time-limit=1s", job, code=143).stdout.strip()
        same = self.zkq("retry", "--wait", shorter, code=143).stdout.strip()
        os.remove(self.client.path("slow"))
        longer = self.zkq("retry", "--wait", "--job-time-limit=1h", same).stdout.strip()
        self.assertEqual([self.limit_of(one) for one in (shorter, same, longer)], [1, 1, 3600])
        self.assertEqual(len(self.client.read("cleaned").splitlines()), 4)
        self.assertTrue(os.path.exists(self.client.path("reported")))

    def test_schedules_and_stored_jobs(self):
        self.zkq("cron", "set", "night", "--at=@yearly", "--file=night.yaml")
        self.zkq("cron", "set", "all", "--at=never", "--all-workers", "--job-time-limit=1s", "--", "sleep", "60")
        self.client.write("all.yaml", self.zkq("cron", "export").stdout)
        self.assertEqual(self.client.read("all.yaml").count("job-time-limit: "), 2)
        self.zkq("cron", "apply", "--dry-run", "all.yaml")
        self.zkq("cron", "set", "night", "--job-time-limit=1s")
        for arguments in ["night"], ["all", "--all-workers"]:
            self.assertEqual(self.limit_of(self.zkq("cron", "run", "--wait", *arguments, code=143).stdout.strip()), 1)
        problems = json.loads(self.zkq("status", "--json").stdout)["problems"]
        self.assertIn(("ScheduleFailed", "night"), [(problem["code"], problem["subject"]) for problem in problems])
        self.assertEqual(
            json.loads(self.zkq("cron", "show", "--json", "night").stdout)["items"][0]["last"][0]["state"], "timeout"
        )

    def test_a_limit_that_would_be_ignored_is_refused(self):
        self.client.write("stage.yaml", "stages: {a: {command: 'true', job-time-limit: 1s}, b: {command: 'true'}}")
        self.client.write("lines", '{"argv": ["true"], "job_time_limit": 1}\n{"argv": ["true"]}\n')
        single = self.zkq("submit", "--wait", "false", code=1).stdout.strip()
        for arguments in (
            ["submit", "--job-time-limit=1s", "true"],
            ["submit", "stage.yaml"],
            ["submit", "--file=lines"],
            ["submit", "--stream=lines"],
            ["cron", "set", "single", "--at=@yearly", "--job-time-limit=1s", "true"],
            ["retry", "--job-time-limit=1s", single],
            ["submit", "--job-time-limit=101d", "--array=1-2", "true"],
        ):
            with self.subTest(arguments):
                done = self.zkq(*arguments, code=None)
                self.assertIn(done.returncode, (1, 64, 65))
                self.assertRegex(done.stderr + done.stdout, "job.time.limit")
        task = {"v": 1, "argv": ["true"], "name": "by-hand", "job_time_limit": 1}
        self.cluster.client.create(QUEUE + "/inbox/t", json.dumps(task).encode(), sequence=True)
        self.cluster.wait(lambda: "job_time_limit" in self.zkq("status", "--failed").stdout, 20, "it is invalid")
