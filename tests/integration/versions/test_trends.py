# SPDX-License-Identifier: Apache-2.0
"""The durations of runs, the names of jobs in members, and the new options of zkq usage, beside earlier releases."""
import json
import unittest

from harness import plantedhistory
from harness.stories import QUEUE
from versions import mixed
from versions.mixed import DEADLINE_S, NEW, V1_0, V1_1


class Trends(unittest.TestCase):
    def test_old_daemons(self):
        """They run a new job, whose members then have no job name, and zkq usage says so."""
        with mixed.Cluster(V1_1) as cluster:
            cluster.start_all()
            direct, remote = (mixed.Client(cluster, "user%d" % by_url, NEW, by_url) for by_url in (False, True))
            direct.submit("--wait", "--name=sales", "--array=1-2", "true")
            self.assertIn("2 members: counted without a job", direct.zkq("usage", "--by=job").stderr)
            remote.zkq("usage")
            self.assertEqual(cluster.unexpected_refusals(), set())
            for option in "--step=day", "--user=anna":
                self.assertIn("upgrade zkq-web", remote.zkq("usage", option, code=64).stderr)
            remote.zkq("usage", "--by=job", code=64)

    def test_old_clients_and_leader(self):
        """They read a table with durations and the new results, and the leader continues that table."""
        with mixed.Cluster(NEW) as cluster:
            new = mixed.Client(cluster.start_all(), "new", NEW, False)
            new.zkq("cron", "set", "sales", "--at=02:30", "--tz=UTC", "--array=1-2", "--", "true")
            new.zkq("cron", "pause", "sales")

            def run(days_ago):
                new.zkq("cron", "run", "--wait", "--date=" + plantedhistory.name_day(days_ago), "sales")
                cluster.wait(lambda: not cluster.record(QUEUE + "/cursors/sales").get("live"), DEADLINE_S, "its row")

            run(5)
            (group,) = json.loads(new.zkq("usage", "--by=job", "--json").stdout)["groups"]
            self.assertEqual((group["key"], group["tasks"]), ("sales", 2))
            for number, version in enumerate((V1_0, V1_1)):
                old = mixed.Client(cluster, "old%d" % number, version, False)
                self.assertIn("DONE", old.zkq("cron", "show", "sales").stdout)
                old.zkq("results", "--all")
                old.zkq("admin", "fsck")
            cluster.leader().terminate()
            cluster.version = V1_1
            cluster.dispatcher("d2")
            run(4)
            self.assertEqual(new.zkq("cron", "show", "sales").stdout.count("DONE"), 2)
