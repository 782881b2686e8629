# SPDX-License-Identifier: Apache-2.0
"""Tests slots and named resources: no resource is given to two tasks at once, even if the coordinator is killed."""
import os
import signal
import unittest

from harness.stories import Cluster, Ledger

SLOTS = 4
SCRIPT = (
    'echo "+ $ZKQ_ID $ZKQ_CPUS ${ZKQ_RES_GPU:--} ${ZKQ_RES_LICENCE:--}" >> "$1"; sleep 0.1;'
    ' echo "- $ZKQ_ID $ZKQ_CPUS ${ZKQ_RES_GPU:--} ${ZKQ_RES_LICENCE:--}" >> "$1"'
)


class Resources(unittest.TestCase):
    def judge(self, lines):
        """Follows the ledger: a task writes its first line after it got what it names, and the second before it gives
        it back."""
        cpus, licences, gpus = 0.0, 0.0, {"0": 0.0, "1": 0.0}
        for sign, _, cpu, things, licence in lines:
            way = 1 if sign == "+" else -1
            cpus += way * float(cpu)
            licences += way * (0 if licence == "-" else float(licence))
            for thing in things.split(",") if things != "-" else ():
                # Half a slot goes with half a thing here.
                gpus[thing] += way * (0.5 if cpu == "0.5" else 1)
            self.assertLessEqual(cpus, SLOTS)
            self.assertLessEqual(licences, 3)
            self.assertLessEqual(max(gpus.values()), 1, gpus)
        self.assertEqual((cpus, licences, set(gpus.values())), (0, 0, {0}))

    def test_never_oversubscribed(self):
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", SLOTS, extra=["--resource=gpu[0,1]", "--resource=licence(3)", "--label=zone=eu"])
            cluster.ready(1)
            argv = ["sh", "-c", SCRIPT, "sh", ledger.path]
            kinds = [
                {},
                {"cpus": 2, "resources": {"licence": 1.5}},
                {"cpus": 0.5, "resources": {"gpu": 0.5}},
                {"resources": {"gpu": 1}},
                {"cpus": 3, "resources": {"gpu": 2, "licence": 1}},
            ]
            ids = cluster.submit_many([{"argv": argv, **kinds[i % len(kinds)]} for i in range(60)])
            cluster.wait(lambda: len(ledger.lines()) > 30, 60, "some have run")
            os.kill(cluster.coordinator_pid("w1"), signal.SIGKILL)
            cluster.wait_ended(len(ids), 120)
            self.judge(ledger.lines())

            def listed():
                return cluster.zkq("worker", "list", "-o", "resources,labels").stdout

            cluster.wait(lambda: "gpu 0/2, licence 0/3, mem " in listed(), 20, "all resources are free")
            self.assertIn("zone=eu", listed())
            cluster.judge(ids, {"done"})

    def test_memory_is_limited(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", SLOTS)
            cluster.ready(1)
            argv = ["dd", "if=/dev/zero", "of=/dev/null", "count=1", "bs=160M"]
            small, large = cluster.submit_many([{"argv": argv, "resources": {"mem": 16 << 20}}, {"argv": argv}])
            self.assertEqual(cluster.result(large)["state"], "done")
            result = cluster.result(small)
            self.assertEqual(result["state"], "failed")
            # Without a control group of its own dd cannot get what it wants, and says so.
            self.assertTrue(result.get("reason_code") == "OutOfMemory" or result.get("exit") == 1, result)
