# SPDX-License-Identifier: Apache-2.0
"""Reading the history while a client, the store or zkq-web is still of 1.0.0."""
import unittest

from harness import plantedhistory
from versions import mixed
from versions.mixed import NEW, V1_0

TASK = "default.900.aaaaaaaaaaaa"


def plant_failure(cluster):
    mixed.Client(cluster, "operator", NEW, by_url=False).zkq("queue", "set", "default", "--keep-history=400d")
    line = plantedhistory.make_line(TASK, "2026-03-01", state="failed", exit=3, task_excerpt={"name": "old"})
    plantedhistory.plant(cluster, "900/2026-03-01.0", line)


class HistoryRead(unittest.TestCase):
    def test_old_client(self):
        """It finds records through a new zkq-web, and cannot change them."""
        with mixed.Cluster(NEW) as cluster:
            plant_failure(cluster.start_all())
            direct, remote = (mixed.Client(cluster, "user%d" % by_url, V1_0, by_url) for by_url in (False, True))
            self.assertIn("no such task", direct.zkq("show", TASK, code=1).stderr)
            self.assertIn("FAILED", remote.zkq("show", TASK).stdout)
            remote.zkq("wait", TASK, code=3)
            for command in "retry", "dismiss":
                self.assertIn("only in the history", remote.zkq(command, TASK, code=1).stderr)
            self.assertFalse(cluster.live())

    def test_old_store_and_server(self):
        with mixed.Cluster(V1_0) as cluster:
            plant_failure(cluster.start_all())
            direct, remote = (mixed.Client(cluster, "user%d" % by_url, NEW, by_url) for by_url in (False, True))
            for command in ["show", TASK], ["status", "--history"]:
                self.assertIn("zkq-store is too old", direct.zkq(*command, code=69).stderr)
            direct.zkq("show", direct.submit("--wait", "true"))

            remote.zkq("results", "--all")
            self.assertEqual(cluster.unexpected_refusals(), set())
            for command in ["status"], ["status", "--watch"], ["logs"]:
                refusal = remote.zkq(*command, "--history", code=64).stderr
                self.assertIn("too old for the parameter 'history'; upgrade zkq-web", refusal)

            # One new instance is enough, whichever a client tries first.
            cluster.version = NEW
            cluster.store("s2")
            cluster.wait(lambda: direct.zkq("show", TASK, code=None).returncode == 0, mixed.DEADLINE_S, "its tokens")
            for _ in range(8):
                self.assertTrue(direct.show(TASK)["from_history"])
