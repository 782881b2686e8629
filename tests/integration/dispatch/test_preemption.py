# SPDX-License-Identifier: Apache-2.0
"""An urgent task stops preemptible ones. See "Preemption" in zkq-sharing(7); tests/sim has the other cases."""
import os
import subprocess
import time
import unittest

from harness.stories import Cluster, Ledger

PREEMPT_AFTER_S = 180
STEP_S = 5  # of skipped time; far less than the session timeout
SESSION_S = 60
# Writes its start and its stop to the ledger $0, and runs until the file $0.end exists.
TASK = """
trap 'echo stopped "$ZKQ_ID" >> "$0"; exit 143' TERM
echo started "$ZKQ_ID" >> "$0"
until [ -e "$0.end" ]; do sleep 0.1; done
"""


def start_dispatcher(cluster):
    """Starts a dispatcher whose clock is ahead by the size of a file, in seconds. Returns the path of that file."""
    library, skipped = cluster.folder + "/skip_time.so", cluster.folder + "/skipped"
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "skip_time.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True)
    open(skipped, "wb").close()
    cluster.environment["ASAN_OPTIONS"] += ":verify_asan_link_order=0"
    cluster.environment.update(LD_PRELOAD=library, ZKQ_TEST_SKIPPED=skipped)
    cluster.dispatcher("d1")
    del cluster.environment["LD_PRELOAD"]
    return skipped


class Preemption(unittest.TestCase):
    def test_wide_task_stops_only_the_tasks_that_it_needs(self):
        """Of four tasks, one is not preemptible, and one has a higher priority than the two victims."""
        with Cluster(session_s=SESSION_S) as cluster:
            ledger = Ledger(cluster.folder)
            skipped = start_dispatcher(cluster)
            cluster.worker("w1", 4)
            cluster.ready(1)

            def submit(*options):
                return cluster.submit(*options, "--", "sh", "-c", TASK, ledger.path)[0]

            def find(event):
                return sorted(task for word, task in ledger.lines() if word == event)

            def skip_until_a_task_stops():
                os.truncate(skipped, os.path.getsize(skipped) + STEP_S)
                return find("stopped")

            victims = sorted(submit("--priority=1", "--preemptible") for _ in range(2))
            spared = [submit("--priority=2", "--preemptible"), submit("--priority=0")]
            cluster.wait(lambda: len(find("started")) == 4, 30, "the worker is full")
            submitted = time.monotonic()
            urgent = cluster.submit("--priority=9", "--cpus=2", "--", "true")[0]

            cluster.wait(skip_until_a_task_stops, 120, "a task is stopped")
            self.assertGreaterEqual(os.path.getsize(skipped) + time.monotonic() - submitted, PREEMPT_AFTER_S)
            self.assertEqual(cluster.result(urgent, 60)["state"], "done")

            # The victims have no retries, and start again all the same.
            cluster.wait(lambda: len(find("started")) == 6, 30, "the victims have started again")
            open(ledger.path + ".end", "wb").close()
            cluster.wait_ended(5, 30)
            self.assertEqual(find("stopped"), victims)
            self.assertEqual(find("started"), sorted(2 * victims + spared))
            cluster.judge([urgent, *victims, *spared], ["done"])
