# SPDX-License-Identifier: Apache-2.0
"""Tests graceful shutdown and restart: SIGTERM drains a worker, and a restarted daemon does not wait for its old
session.
"""
import os
import signal
import unittest

from harness import conditions, stories
from harness.stories import Cluster, Ledger, running


def noting(ledger, then):
    """A task that writes its id, attempt and pid when it starts."""
    return {"argv": ["sh", "-c", 'echo "$ZKQ_ID" "$ZKQ_ATTEMPT" $$ >> "$1"; ' + then, "sh", ledger.path]}


class Drain(unittest.TestCase):
    @stories.sanitized
    def test_sigterm_drains_worker(self):
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            leaving = cluster.worker("w1", 2)
            cluster.ready(1)
            gated = noting(ledger, 'until [ -e "$1.go" ]; do sleep 0.05; done')
            ids = cluster.submit_many([noting(ledger, "exit 0")] * 2 + [gated] * 10)
            cluster.wait(lambda: len(ledger.lines()) >= 4, 30, "two tasks have ended and two are running")
            leaving.expected = True
            leaving.signal(signal.SIGTERM)
            cluster.wait(lambda: "draining" in leaving.log(), 30, "the worker is draining")
            with open(ledger.path + ".go", "w", encoding="ascii"):
                pass
            self.assertEqual(leaving.process.wait(120), 0)
            started = [line[0] for line in ledger.lines()]
            self.assertEqual(len(started), 4)
            self.assertEqual(cluster.claims(), [])
            for one in started:
                self.assertEqual(cluster.state(one), "done")
            for one in set(ids) - set(started):
                self.assertEqual(cluster.state(one), "waiting")
            cluster.worker("w2", 2)
            cluster.wait_ended(len(ids), 60)
            # Nothing was interrupted, so everything started once.
            self.assertEqual(sorted(line[0] for line in ledger.lines()), sorted(ids))
            self.assertEqual({line[1] for line in ledger.lines()}, {"1"})
            cluster.judge(ids, {"done"})

    def test_second_signal_sends_sigterm_first(self):
        """The systemd unit sends these two signals when the machine shuts down."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            leaving = cluster.worker("w1", 1)
            cluster.ready(1)
            script = (
                """trap 'sleep 0.2; touch "$1.saved"; exit 1' TERM; touch "$1.ready"; while :; do sleep 0.1; done"""
            )
            (one,) = cluster.submit_many([noting(ledger, script)])
            cluster.wait(lambda: os.path.exists(ledger.path + ".ready"), 20, "the task handles SIGTERM")
            leaving.expected = True
            leaving.signal(signal.SIGINT)
            leaving.signal(signal.SIGTERM)
            self.assertEqual(leaving.process.wait(120), 0)
            self.assertTrue(os.path.exists(ledger.path + ".saved"))
            self.assertEqual(cluster.state(one), "waiting")

    def test_drain_deadline(self):
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            leaving = cluster.worker("w1", 1, extra=["--drain-deadline=1s"])
            cluster.ready(1)
            (one,) = cluster.submit_many([noting(ledger, '[ -e "$1.go" ] || exec sleep 1000')])
            cluster.wait(ledger.lines, 20, "the task runs")
            self.assertEqual(leaving.terminate(), 0)
            self.assertFalse(running(int(ledger.lines()[0][2])))
            self.assertEqual(cluster.state(one), "waiting")
            with open(ledger.path + ".go", "w", encoding="ascii"):
                pass
            cluster.worker("w2", 1)
            self.assertEqual(cluster.result(one)["state"], "done")
            cluster.judge([one], {"done"})

    @stories.timed
    def test_dispatcher_gives_up_leadership(self):
        with Cluster(session_s=conditions.LONG_SESSION_S, lost_after_s=2 * conditions.LONG_SESSION_S) as cluster:
            first = cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            second = cluster.dispatcher("d2")
            cluster.wait(lambda: len(cluster.candidates()) == 2, 20, "two candidates")
            with stories.report_duration("the standby leads after SIGTERM", 5):
                self.assertEqual(first.terminate(), 0)
                cluster.wait(lambda: cluster.leader() is second, 10, "the other leads")
            cluster.submit("-w", "true")


class Restart(unittest.TestCase):
    """With a session time-out and a lost_after that nobody could wait for."""

    @stories.short
    def test_restarted_worker_does_not_wait(self):
        with Cluster(session_s=conditions.LONG_SESSION_S, lost_after_s=2 * conditions.LONG_SESSION_S) as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            first = cluster.worker("w1", 2)
            cluster.ready(1)
            ids = cluster.submit_many([noting(ledger, '[ -e "$1.go" ] || exec sleep 1000') for _ in range(8)])
            cluster.wait(lambda: len(ledger.lines()) >= 2, 20, "both slots are busy")
            first.crash(cluster.coordinator_pid("w1"))
            with open(ledger.path + ".go", "w", encoding="ascii"):
                pass
            cluster.worker("w1", 2)
            cluster.wait_ended(len(ids), 15)
            for line in ledger.lines()[:2]:
                self.assertFalse(running(int(line[2])))
            cluster.judge(ids, {"done"})

    @stories.short
    def test_restarted_dispatcher_does_not_wait(self):
        with Cluster(session_s=conditions.LONG_SESSION_S, lost_after_s=2 * conditions.LONG_SESSION_S) as cluster:
            first = cluster.dispatcher("d1")
            cluster.worker("w1", 2)
            cluster.ready(1)
            cluster.submit("-w", "true")
            first.kill()
            cluster.dispatcher("d1")
            (one,) = cluster.submit("true")
            cluster.result(one, 12)
            cluster.judge([one], {"done"})
