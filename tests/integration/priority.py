# SPDX-License-Identifier: Apache-2.0
"""Tests priorities and the redistribution of prefetched tasks.

With thousands of tasks waiting at priority 2, a new task at priority 9 must be among the next (slots + 1) to start.
"""
import re
import threading
import time
import unittest

import stories
from stories import Cluster, Ledger

SLOTS = 2
ROUNDS = 5
TASK_S = 0.1
HOPS = 10
BETWEEN = 30        # starts, from one round to the next


def starts(worker):
    """Ids in the order in which the runner started them: two tasks started at once write to a ledger in any order."""
    return re.findall(r"task (\S+): started, attempt", worker.log())


class Probe:
    """Writes to the server all the time and remembers how long each write took: what the machine makes of a server."""

    def __init__(self, cluster):
        self.client, self.took, self.ends = cluster.connect(), [], threading.Event()
        self.client.create("/probe")
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        while not self.ends.wait(0.005):
            began = time.monotonic()
            self.client.set("/probe", b"")
            self.took.append((began, time.monotonic()))

    def worst(self, since):
        return max((end - began for began, end in self.took if end >= since), default=0)

    def stop(self):
        self.ends.set()
        self.thread.join()
        self.client.stop()
        self.client.close()


class Priority(unittest.TestCase):
    def one_round(self, cluster, worker, probe, task):
        """The place in which a task of priority 9 starts, counted from its acceptance; how long the server took."""
        goal = len(starts(worker)) + BETWEEN
        cluster.wait(lambda: len(starts(worker)) >= goal, 60, "%d starts" % goal)
        began = time.monotonic()
        high, = cluster.submit_many([task(9)])
        started_before = len(starts(worker))
        cluster.result(high)
        return high, 1 + starts(worker).index(high) - started_before, probe.worst(began)

    def test_high_priority_takes_next_slot(self):
        """Running tasks are allowed to end one at a time, so the position does not depend on the machine's speed."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", SLOTS)
            cluster.ready(1)
            script = 'echo "$ZKQ_ID" >> "$0"; until [ -e "$0.$ZKQ_ID" ]; do sleep 0.05; done'
            task = {"argv": ["sh", "-c", script, ledger.path]}
            low = cluster.submit_many([dict(task, priority=2)] * 500)
            cluster.wait(lambda: len(ledger.lines()) == SLOTS, 30, "all slots are busy")
            high, = cluster.submit_many([dict(task, priority=9)])
            # After the leader has cancelled a task that was submitted later, it also knows the urgent one.
            self.assertEqual(cluster.zkq("cancel", *cluster.submit("true")).returncode, 0)
            for ended in range(SLOTS + 1):
                with open("%s.%s" % (ledger.path, ledger.lines()[ended][0]), "wb"):
                    pass
                cluster.wait(lambda: len(ledger.lines()) > SLOTS + ended, 30, "the next task starts")
            order = [line[0] for line in ledger.lines()]
            self.assertIn(high, order[SLOTS:])
            self.assertEqual([one for one in order[SLOTS:] if one != high], low[SLOTS:2 * SLOTS])

    @stories.slow
    @stories.alone
    def test_high_priority_overtakes(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", SLOTS)
            cluster.ready(1)

            def task(priority):
                return {"argv": ["sleep", str(TASK_S)], "priority": priority}
            low = cluster.submit_many([task(2) for _ in range(3000 if stories.OPTIONS.all else 500)])
            probe = Probe(cluster)
            try:
                highs, counted = [], 0
                while counted < ROUNDS:
                    # A second's tasks more than the round needs, lest there be none to overtake.
                    if len(highs) == 4 * ROUNDS or len(low) + len(highs) < len(starts(worker)) + BETWEEN + SLOTS / TASK_S:
                        self.skipTest("this machine is too busy to tell: %d of %d rounds counted" % (counted, len(highs)))
                    high, place, worst = self.one_round(cluster, worker, probe, task)
                    highs.append(high)
                    print("  start %d after it was accepted; slowest write %d ms" % (place, worst * 1000))
                    # From acceptance to start about ten messages go between processes: where a single write takes more
                    # than a tenth of a task, the machine decides the place and not the dispatcher.
                    if worst < TASK_S / HOPS:
                        counted += 1
                        self.assertLessEqual(place, SLOTS + 1)
            finally:
                probe.stop()
            # First in, first out inside a priority: two slots may swap neighbours.
            order = [one for one in starts(worker) if one not in highs]
            place = {one: i for i, one in enumerate(low)}
            self.assertLessEqual(max(abs(place[one] - i) for i, one in enumerate(order)), 2 * SLOTS)

    def test_order_of_priorities(self):
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.ready(0)
            wanted = []
            for priority in (0, 5, 9, 3, 7):
                ids = cluster.submit_many([{"argv": ["sh", "-c", 'echo "$ZKQ_ID" >> "$1"', "sh", ledger.path],
                                            "priority": priority} for _ in range(20)])
                wanted.append((priority, ids))
            cluster.worker("w1", 1)
            cluster.wait_ended(100, 60)
            order = [line[0] for line in ledger.lines()]
            self.assertEqual(order, [one for _, ids in sorted(wanted, key=lambda pair: -pair[0]) for one in ids])
            cluster.judge([one for _, ids in wanted for one in ids], {"done"})


class Idle(unittest.TestCase):
    def test_prefetched_tasks_move_to_idle_worker(self):
        """Long tasks follow thousands of no-ops and are prefetched by one worker. The other worker still gets its
        share."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            for name in ("w1", "w2"):
                cluster.worker(name, SLOTS)
            cluster.ready(2)
            ids = cluster.submit_many([{"noop": True}] * 3000 + [{"argv": ["sleep", "0.5"]}] * 60)[-60:]
            by = [cluster.result(one)["worker"] for one in ids]
            self.assertGreaterEqual(min(by.count("w1"), by.count("w2")), 15, by)
