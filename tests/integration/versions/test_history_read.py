# SPDX-License-Identifier: Apache-2.0
"""Reading the history while a client, the store or zkq-web is still of an earlier version."""
import unittest

from harness import historyfiles, plantedhistory
from versions import mixed
from versions.mixed import NEW, V1_0, V1_1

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

    def test_old_server_gives_the_old_answers(self):
        for version in V1_0, V1_1:
            with self.subTest(version), mixed.Cluster(version) as cluster:
                plant_failure(cluster.start_all())
                remote = mixed.Client(cluster, "user", NEW, by_url=True)
                task = remote.submit("--wait", "true")
                for command in "status", "results", "show", "logs", "wait":
                    remote.zkq(command, "--since=2026-01-01")
                with remote.start("status", "--watch", "--json", "--since=2026-01-01") as watch:
                    line = watch.stdout.readline()
                    watch.kill()
                self.assertIn(task.encode(), line)
                self.assertEqual(cluster.unexpected_refusals(), set())

    def test_leaders_take_turns(self):
        """A leader of 1.1.0 drops the horizon. The next leader starts from its last removal."""
        with mixed.Cluster(NEW) as cluster:
            old, new = (mixed.Client(cluster, name, version, False) for name, version in (("a", V1_1), ("b", NEW)))
            cluster.start_all()
            new.zkq("queue", "set", "default", "--keep=1m", "--keep-history=400d")
            done, tasks, horizon_ms = cluster.root + "/queues/default/done", [], 0
            cluster.wait(lambda: historyfiles.mark(cluster) and cluster.record(done), mixed.DEADLINE_S, "a horizon")
            for cluster.version in V1_1, NEW:
                cluster.leader().terminate()
                cluster.dispatcher("d%d" % (2 + len(tasks)))
                tasks.insert(0, new.submit("--wait", "true"))
                cluster.wait(lambda: not cluster.ended(), 3 * mixed.DEADLINE_S, "the result expires")
                self.assertEqual("horizon_ms" in cluster.record(done), cluster.version == NEW)
                self.assertGreaterEqual(cluster.record(done).get("horizon_ms", 0), horizon_ms)
                horizon_ms = cluster.client.exists(done).mtime
                for client, option in (new, "--since=1h"), (old, "--history"):
                    self.assertEqual(client.zkq("status", option, "--no-header", "-o", "id").stdout.split(), tasks)

            # An old client gets the old answer from a new server, so that it can still pass the ids to zkq retry.
            remote = mixed.Client(cluster, "c", V1_1, by_url=True)
            self.assertEqual(remote.zkq("status", "--since=1h", "--no-header", "-o", "id").stdout, "")
