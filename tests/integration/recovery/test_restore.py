# SPDX-License-Identifier: Apache-2.0
"""Restores ZooKeeper from an older copy of its data while the daemons run. tests/sim/story_restore.c has the
variants."""
import json
import os
import subprocess
import unittest

from harness.stories import LOST_AFTER_S, Cluster, Ledger

MESSAGE = "ZooKeeper's data was restored from an older copy"


def problems(cluster):
    return [item["code"] for item in json.loads(cluster.zkq("doctor", "--json").stdout)["items"]]


def read_witness_version(cluster):
    """Returns the version of the leader's candidate znode; see "Restores" in PROTOCOL.md."""
    first = min(cluster.candidates(), key=lambda name: int(name[-10:]))
    return cluster.client.exists("%s/candidates/%s" % (cluster.root, first)).version


class Restore(unittest.TestCase):
    def test_daemons_run_through_a_restore(self):
        """The copy is made while the first stage of a job runs, and restored while the last one does."""
        with Cluster(restorable=True, lost_after_s=LOST_AFTER_S) as cluster:
            daemons = [cluster.dispatcher("d1"), cluster.dispatcher("d2"), cluster.worker("w1", slots=4)]
            cluster.ready()
            daemons.append(cluster.store())
            order, ticks = Ledger(cluster.folder, "order"), Ledger(cluster.folder, "ticks")
            stages = [
                {
                    "label": name,
                    "argv": [
                        "sh",
                        "-c",
                        "echo %s >>%s; until [ -e %s/%s ]; do sleep 0.05; done; echo %s-ends >>%s"
                        % (name, order.path, cluster.folder, gate, name, order.path),
                    ],
                    **({"after": [after]} if after else {}),
                }
                for name, after, gate in (("a", None, "go1"), ("b", "a", "go1"), ("c", "b", "go2"))
            ]
            (job,) = cluster.submit("--file=-", text="".join(json.dumps(stage) + "\n" for stage in stages))
            self.assertEqual(
                cluster.zkq(
                    "cron", "set", "tick", "--every=1s", "--overlap=skip", "--shell", "echo >>" + ticks.path
                ).returncode,
                0,
            )
            cluster.wait(order.lines, 30, "the first stage runs")

            cluster.ensemble.back_up()
            copied_version = read_witness_version(cluster)
            os.mknod(cluster.folder + "/go1")
            cluster.submit_many([{"noop": True}] * 600)  # the queue gets a new segment
            cluster.wait(lambda: ["c"] in order.lines(), 30, "the last stage runs")
            # zkq-guarantees(7) excludes a copy that is less than a second old, because the witness may be unchanged.
            # The second write shows that the leader has the reply to the first.
            cluster.wait(lambda: read_witness_version(cluster) >= copied_version + 2, 30, "the witness has advanced")
            with subprocess.Popen(
                cluster.program("zkq") + ["run", "--name=forgotten", "--shell", "echo runs; sleep 600"],
                text=True,
                env=cluster.environment,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
            ) as forgotten:
                try:
                    self.assertEqual(forgotten.stdout.readline(), "runs\n")
                    self.assertEqual([daemon.name for daemon in daemons if MESSAGE in daemon.log()], [])
                    cluster.ensemble.restore()
                    before = len(order.lines())
                    cluster.ensemble.start()
                    errors = forgotten.communicate(timeout=120)[1]
                finally:
                    forgotten.kill()
            self.assertIn("ZooKeeper restored", errors)
            self.assertNotIn("continues", errors)

            cluster.wait(
                lambda: all(MESSAGE in daemon.log() for daemon in daemons), 30, "every daemon logs the restore"
            )
            cluster.wait(lambda: ["c"] in order.lines()[before:], 60, "the last stage runs again")
            os.mknod(cluster.folder + "/go2")
            self.assertEqual(cluster.result(job)["state"], "done")
            self.assertEqual([word for word, in order.lines()[before:]], ["a", "a-ends", "b", "b-ends", "c", "c-ends"])
            runs = len(ticks.lines())
            cluster.wait(lambda: len(ticks.lines()) > runs, 30, "the schedule runs")
            cluster.leader().terminate()
            cluster.ready()
            self.assertIn("Restored", problems(cluster))
            cluster.judge()
