# SPDX-License-Identifier: Apache-2.0
"""Services: tasks with --restart=always."""
import os
import signal
import subprocess
import unittest

from harness import stories
from harness.stories import Cluster, Ledger

# Holds a lock for as long as it lives, and records whether it got it. It needs a moment to stop, so that a successor
# that starts too early finds the lock taken.
LOCKING = """exec 9>"$1.lock"
flock -n 9 && lock=locked || lock=BUSY
trap 'sleep 0.3; echo stopped $ZKQ_WORKER >> "$1"; exit 0' TERM
echo $lock $ZKQ_WORKER >> "$1"
while :; do sleep 0.05; done"""


class Services(unittest.TestCase):
    @stories.sanitized
    def test_one_copy(self):
        """The service moves after a drain, a SIGTERM and a kill -9 of its worker, and never finds its lock taken."""
        with Cluster(short_timeouts=True) as cluster:
            ledger = Ledger(cluster.folder)
            expected = []

            def expect(*lines):
                expected.extend(line.split() for line in lines)
                cluster.wait(lambda: len(ledger.lines()) >= len(expected), 40, lines[-1])
                self.assertEqual(ledger.lines(), expected)

            cluster.dispatcher("d1")
            first = cluster.worker("w1")
            cluster.ready(1)
            (service,) = cluster.submit("--restart=always", "--", "sh", "-c", LOCKING, "sh", ledger.path)
            expect("locked w1")
            second = cluster.worker("w2")
            cluster.ready(2)
            self.assertEqual(cluster.zkq("worker", "drain", "--wait", "w1").returncode, 0)
            expect("stopped w1", "locked w2")
            self.assertEqual(cluster.zkq("worker", "resume", "w1").returncode, 0)
            self.assertEqual(second.terminate(), 0)
            expect("stopped w2", "locked w1")
            cluster.worker("w3")
            cluster.ready(2)
            first.crash(cluster.coordinator_pid("w1"))
            expect("locked w3")
            self.assertIn("it restarts whenever it ends", cluster.zkq("explain", service).stdout)
            self.assertEqual(cluster.zkq("cancel", service).returncode, 0)
            expect("stopped w3")
            cluster.judge([service], {"cancelled"})

    def test_crash_loop(self):
        """Its logs stay bounded, its worker stays healthy, and zkq run keeps the output of one attempt after
        another."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready(1)
            output = Ledger(cluster.folder, "output")
            with open(output.path, "w", encoding="ascii") as file, subprocess.Popen(
                cluster.program("zkq")
                + [
                    "run",
                    "--restart=always",
                    "--retry-max-delay=50ms",
                    "--",
                    "sh",
                    "-c",
                    "echo $ZKQ_ID $ZKQ_ATTEMPT; exit 1",
                ],
                stdin=subprocess.DEVNULL,
                stdout=file,
                env=cluster.environment,
            ) as run:
                try:
                    cluster.wait(lambda: len(output.lines()) >= 25, 60, "the output of 25 attempts")
                    self.assertNotIn("keep failing", cluster.zkq("worker", "list").stdout)
                finally:
                    run.send_signal(signal.SIGINT)
            service = output.lines()[0][0]
            attempts = [int(line[1]) for line in output.lines()]
            self.assertEqual(attempts, sorted(set(attempts)))
            self.assertEqual(cluster.result(service)["state"], "cancelled")
            kept = {name.partition(".")[0] for name in os.listdir("%s/logs/%s" % (worker.state_dir, service))}
            self.assertIn(len(kept), (9, 10))  # the last attempt may have been cancelled before it wrote
            refused = cluster.zkq("cron", "set", "nightly", "--at=@daily", "--restart=always", "--", "true")
            self.assertNotEqual(refused.returncode, 0)
            self.assertIn("a schedule cannot run it", refused.stderr)
            cluster.judge([service], {"cancelled"})
