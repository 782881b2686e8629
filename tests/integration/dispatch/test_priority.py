# SPDX-License-Identifier: Apache-2.0
"""Tests priorities and the redistribution of prefetched tasks.

With thousands of tasks waiting at priority 2, a new task at priority 9 must be among the next (slots + 1) to start.
"""
import re
import unittest

from harness import stories
from harness.stories import Cluster, Ledger

SLOTS = 2
ROUNDS = 5
TASK_S = 0.1
BETWEEN = 30  # starts, from one round to the next


def starts(worker):
    """Ids in the order in which the runner started them: two tasks started at once write to a ledger in any order."""
    return re.findall(r"task (\S+): started, attempt", worker.log())


class Priority(unittest.TestCase):
    def one_round(self, cluster, worker, task):
        """Returns the id of a new task of priority 9, and the place in which it starts, counted from its acceptance."""
        goal = len(starts(worker)) + BETWEEN
        cluster.wait(lambda: len(starts(worker)) >= goal, 60, "%d starts" % goal)
        (high,) = cluster.submit_many([task(9)])
        started_before = len(starts(worker))
        cluster.result(high)
        return high, 1 + starts(worker).index(high) - started_before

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
            (high,) = cluster.submit_many([dict(task, priority=9)])
            # After the leader has cancelled a task that was submitted later, it also knows the urgent one.
            self.assertEqual(cluster.zkq("cancel", *cluster.submit("true")).returncode, 0)
            for ended in range(SLOTS + 1):
                with open("%s.%s" % (ledger.path, ledger.lines()[ended][0]), "wb"):
                    pass
                cluster.wait(lambda: len(ledger.lines()) > SLOTS + ended, 30, "the next task starts")
            order = [line[0] for line in ledger.lines()]
            self.assertIn(high, order[SLOTS:])
            self.assertEqual([one for one in order[SLOTS:] if one != high], low[SLOTS : 2 * SLOTS])

    @stories.slow
    @stories.timed
    def test_high_priority_overtakes(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", SLOTS)
            cluster.ready(1)

            def task(priority):
                return {"argv": ["sleep", str(TASK_S)], "priority": priority}

            low = cluster.submit_many([task(2) for _ in range(3000)])
            highs, places = zip(*[self.one_round(cluster, worker, task) for _ in range(ROUNDS)])
            # About ten messages lie between acceptance and start, and other tasks start meanwhile on a slow machine.
            stories.report_figure(
                "place in which an urgent task starts, worst of %d" % ROUNDS, max(places), "", SLOTS + 1
            )
            # First in, first out inside a priority: two slots may swap neighbours.
            order = [one for one in starts(worker) if one not in highs]
            place = {one: i for i, one in enumerate(low)}
            self.assertLessEqual(max(abs(place[one] - i) for i, one in enumerate(order)), 2 * SLOTS)

    @stories.short
    def test_order_of_priorities(self):
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.ready(0)
            wanted = []
            for priority in (0, 5, 9, 3, 7):
                ids = cluster.submit_many(
                    [
                        {"argv": ["sh", "-c", 'echo "$ZKQ_ID" >> "$1"', "sh", ledger.path], "priority": priority}
                        for _ in range(20)
                    ]
                )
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
