# SPDX-License-Identifier: Apache-2.0
"""The table of a schedule has the durations of its runs, and members have the name and the date of their job."""
import json
import os
import signal
import unittest

from harness import plantedhistory, stories
from harness.stories import Cluster

DEADLINE_S = 120
# A worker writes the results of the first two stages, and the leader that of the third.
PIPELINE = """name: sales
stages:
  load: {array: 1-2, shell: 'echo started >>%(folder)s/started; until test -e %(folder)s/go; do sleep 0.05; done'}
  check: {after: load, command: "false"}
  report: {after: check, command: "true"}
"""


class Trends(unittest.TestCase):
    def start(self, cluster):
        self.cluster = cluster
        cluster.dispatcher("d1")
        cluster.worker("w1", 4)
        cluster.ready(1)
        self.write("p.yaml", PIPELINE % {"folder": cluster.folder})

    def write(self, name, text=""):
        with open(os.path.join(self.cluster.folder, name), "w", encoding="utf-8") as file:
            file.write(text)

    def zkq(self, *arguments):
        done = self.cluster.zkq(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip()

    def check_members(self, job, date):
        """Checks the stored results, because a reader could take these fields from the job."""
        self.cluster.result(job)
        results = map(self.cluster.result, self.zkq("results", "--no-header", "-o", "task_id", job).split())
        self.assertEqual([(one.get("job_name"), one.get("date")) for one in results], [("sales", date)] * 4)
        self.assertEqual(self.zkq("results", "--no-header", "-o", "date", job).split(), [date or "-"] * 4)

    def test_backfill_retry_and_plain_job(self):
        with Cluster() as cluster:
            self.start(cluster)
            day = plantedhistory.name_day(5)
            self.zkq("cron", "set", "sales", "--at=02:30", "--tz=UTC", "p.yaml")
            self.zkq("cron", "pause", "sales")
            job = self.zkq("cron", "run", "-q", "--date=" + day, "sales")
            cluster.wait(lambda: os.path.exists(cluster.folder + "/started"), DEADLINE_S, "a member runs")
            self.assertEqual(self.zkq("status", "--members", "--no-header", "-o", "date").split(), [day] * 4)
            os.kill(cluster.coordinator_pid("w1"), signal.SIGKILL)
            self.write("go")
            self.check_members(job, day)

            seconds = cluster.result(job)["run_seconds"]
            path = stories.QUEUE + "/cursors/sales"
            stored = cluster.wait(lambda: cluster.record(path)["last"][0].get("run_ms"), DEADLINE_S, "the duration")
            self.assertEqual(stored, round(seconds * 1000))
            self.assertIn("  %d:%02d  %s  FAILED" % (*divmod(seconds, 60), job), self.zkq("cron", "show", "sales"))
            (schedule,) = json.loads(self.zkq("cron", "show", "--json", "sales"))["items"]
            self.assertEqual(schedule["last"][-1]["run_seconds"], seconds)

            self.check_members(self.zkq("retry", "-q", job), day)
            self.check_members(*cluster.submit("p.yaml"), None)

    @stories.slow
    def test_regular_run(self):
        with Cluster() as cluster:
            self.start(cluster)
            self.write("go")
            self.zkq("cron", "set", "sales", "--at=* * * * *", "--tz=UTC", "p.yaml")
            path = stories.QUEUE + "/cursors/sales"
            job = cluster.wait(lambda: (cluster.record(path) or {}).get("id"), DEADLINE_S, "a run")
            self.check_members(job, cluster.result(job)["date"])
