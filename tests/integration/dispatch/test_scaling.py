# SPDX-License-Identifier: Apache-2.0
"""Autoscaling: slots_wanted, zkq-worker --idle-exit, and the example scaler."""
import json
import unittest

from harness import SOURCE, daemonhttp, stories
from harness.stories import Cluster, Daemon, Ledger

SCALER = SOURCE + "/etc/examples/zkq-scaler"


def slots_wanted(cluster):
    return json.loads(cluster.zkq("queue", "list", "--json").stdout)["items"][0]["slots_wanted"]


class Scaling(unittest.TestCase):
    def test_slots_wanted(self):
        """JSON and metrics agree. Without a leader, tasks that fit into free slots do not count."""
        with Cluster() as cluster:
            leader = cluster.dispatcher("d1")
            cluster.ready(0)
            (held,) = cluster.submit("--hold", "true")
            cluster.submit("--after", held, "true")
            cluster.submit("--start-at=1h", "true")
            cluster.submit_many([{"argv": ["true"], "mutex": ["db"]}] * 5 + [{"argv": ["true"], "cpus": 2}] * 3)
            self.assertEqual(slots_wanted(cluster), 7)
            candidate = cluster.root + "/candidates/" + cluster.candidates()[0]
            address = cluster.wait(lambda: cluster.record(candidate).get("http"), 20, "the leader has an address")
            cluster.wait(
                lambda: daemonhttp.metrics_of(address).get('zkq_queue_slots_wanted{queue="default"}') == 7,
                20,
                "the metric has the same value",
            )
            self.assertEqual(leader.terminate(), 0)
            worker = cluster.worker("w1", 5)
            cluster.wait(lambda: slots_wanted(cluster) == 2, 20, "five of the seven slots fit")
            self.assertEqual(worker.terminate(), 0)
            worker = cluster.worker("w2", 5, extra=["--idle-exit=1s"])
            worker.expected = True
            self.assertEqual(worker.process.wait(60), 0)
            self.assertEqual(
                cluster.children(cluster.root + "/workers") + cluster.children(cluster.root + "/drain"), []
            )
            self.assertEqual(slots_wanted(cluster), 7)

    def test_scaler(self):
        """The shipped script grows a pool from zero to what is needed, then to its maximum; each time the pool shrinks
        to zero."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            start = 'exec zkq-worker --slots=2 --idle-exit=2s %s --state-dir="$PWD/$1" --name="$1"' % " ".join(
                stories.USER
            )
            cluster.daemons.append(
                Daemon(
                    "scaler",
                    [SCALER, "default", "2", "3", "sh", "-c", start, "sh"],
                    dict(cluster.environment, INTERVAL="0.3"),
                    cluster.folder,
                )
            )
            ids = []
            for tasks, running, workers in (3, 3, 2), (9, 6, 3):
                ledger = Ledger(cluster.folder, "ledger%d" % tasks)
                ids += cluster.submit_many(
                    [
                        {
                            "argv": [
                                "sh",
                                "-c",
                                'echo $ZKQ_WORKER >> "$0"; until [ -e "$0.go" ]; do sleep 0.1; done',
                                ledger.path,
                            ]
                        }
                    ]
                    * tasks
                )
                cluster.wait(lambda: len(ledger.lines()) == running, 60, "%d tasks run" % running)
                self.assertEqual(slots_wanted(cluster), tasks - running)
                with open(ledger.path + ".go", "w", encoding="ascii"):
                    pass
                cluster.wait_ended(len(ids), 60)
                self.assertEqual({line[0] for line in ledger.lines()}, {"default-%d" % (n + 1) for n in range(workers)})
                cluster.wait(lambda: not cluster.children(cluster.root + "/assign"), 60, "the pool is empty")
            cluster.judge(ids, {"done"})
