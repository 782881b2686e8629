# SPDX-License-Identifier: Apache-2.0
"""The places that reservations keep in limits, beside programs of earlier versions, which keep none."""
import unittest

from harness import stories
from versions import mixed
from versions.mixed import NEW, V1_0, V1_1

RESERVE_AFTER_S = 300


class Placement(unittest.TestCase):
    @stories.slow
    def test_kept_place(self):
        with mixed.Cluster(NEW) as cluster:
            leader = cluster.dispatcher("leader")
            cluster.ready(0)
            cluster.version = V1_1
            cluster.dispatcher("standby")
            cluster.worker("large", 2)
            cluster.worker("small", 1)
            cluster.ready(2)
            new = mixed.Client(cluster, "new", NEW, by_url=False)

            def explain(task, client=new):
                return client.zkq("explain", task).stdout

            new.submit("--where=worker==large", "sleep", "1000")
            cluster.wait(cluster.claims, mixed.DEADLINE_S, "the long task is assigned")
            wide = new.submit("--cpus=2", "--mutex=db", "true")
            candidate = "%s/candidates/%s" % (cluster.root, min(cluster.candidates(), key=lambda name: name[-10:]))
            cluster.wait(
                lambda: "keeping_places" in cluster.record(candidate),
                RESERVE_AFTER_S + mixed.DEADLINE_S,
                "the mutex is kept",
            )
            narrow = new.submit("--mutex=db", "true")
            self.assertIn("a place in each of its limits is kept for it", explain(wide))
            self.assertIn("db  0 of 1 running; a place is kept for " + wide, explain(narrow))
            for version in V1_0, V1_1:
                old = mixed.Client(cluster, version, version, by_url=False)
                self.assertIn("WAITING", explain(narrow, old))
                old.zkq("status")

            leader.terminate()
            new.zkq("wait", narrow)
            cluster.wait(lambda: "is reserved for it" in explain(wide), mixed.DEADLINE_S, "the old leader reserves")
            self.assertNotIn("is kept", explain(wide))
