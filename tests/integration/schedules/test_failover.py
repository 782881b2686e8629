# SPDX-License-Identifier: Apache-2.0
"""Tests schedules across leader failures, and across an export and import."""
import os
import signal
import time
import unittest

from harness import stories
from harness.stories import Cluster, Ledger


class Cron(unittest.TestCase):
    def test_leader_killed(self):
        """Two leaders are killed while a schedule is due every two seconds. Each run has one task or is counted as
        missed."""
        with Cluster(session_s=stories.SESSION_S) as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.dispatcher("d2")
            cluster.worker("w1")
            cluster.ready(1)
            answer = cluster.zkq(
                "cron",
                "set",
                "often",
                "--at=@every 2s",
                "--overlap=allow",
                "--",
                "sh",
                "-c",
                'echo "$ZKQ_SCHEDULE $ZKQ_INSTANT $ZKQ_MISSED" >> ' + ledger.path,
            )
            self.assertEqual(answer.returncode, 0, answer.stderr)
            killed = [None]
            for count in (2, 4, 6):
                cluster.wait(lambda: len(ledger.lines()) >= count, 30, "%d tasks have run" % count)
                if count < 6:
                    killed.append(
                        cluster.wait(
                            lambda: (pid := cluster.leader_pid()) not in killed and pid,
                            30,
                            "a leader that has not been killed",
                        )
                    )
                    os.kill(killed[-1], signal.SIGKILL)
            answer = cluster.zkq("cron", "remove", "often")
            self.assertEqual(answer.returncode, 0, answer.stderr)
            cluster.wait(
                lambda: not cluster.children(cluster.root + "/queues/default/schedules"), 20, "the schedule is gone"
            )
            cluster.wait(lambda: not cluster.live(), 20, "all tasks have ended")
            lines = ledger.lines()
            self.assertEqual(len({instant for _, instant, _ in lines}), len(lines), lines)
            cluster.judge(states={"done"})
            told = cluster.audit()["servers"][0]["schedules"]
            self.assertEqual(
                [(one["name"], one["created"], one["skipped"]) for one in told], [("default/often", len(lines), 0)]
            )
            self.assertEqual(told[0]["missed"], sum(int(missed) for _, _, missed in lines))

    def test_missed_runs_after_import(self):
        """Runs that were due between export and import are caught up, unless the schedule is paused."""
        with Cluster() as cluster:

            def cursor(name):
                return cluster.record("%s/queues/default/cursors/%s" % (cluster.root, name)) or {}

            def zkq(*words):
                done = cluster.zkq(*words)
                self.assertEqual(done.returncode, 0, done.stderr)

            first = cluster.dispatcher("d1")
            cluster.ready(0)
            for name in ("goes", "paused"):
                zkq("cron", "set", name, "--at=@every 1s", "--overlap=allow", "--catch-up=all", "true")
            zkq("cron", "pause", "paused")
            cluster.wait(
                lambda: cursor("goes").get("created") and cursor("paused").get("skipped"),
                20,
                "both have had an instant",
            )
            first.terminate()
            made, later = cursor("paused")["created"], time.time() + 3
            zkq("admin", "export", "--file=export")
            cluster.wait(lambda: time.time() > later, 10, "instants have passed")
            cluster.root = cluster.environment["ZKQ_ROOT"] = "/other"
            zkq("admin", "import", "--file=export")
            cluster.dispatcher("d2")
            now = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())
            cluster.wait(
                lambda: min(cursor(name)["at"] for name in ("goes", "paused")) > now, 20, "both have caught up"
            )
            self.assertEqual((cursor("paused")["created"], cursor("goes")["missed"]), (made, 0))
            cluster.stop()
            cluster.audit()  # each instant that the cursor passes is counted
