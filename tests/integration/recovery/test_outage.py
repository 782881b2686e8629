# SPDX-License-Identifier: Apache-2.0
"""Stops the whole ensemble for seconds or minutes, and starts it again.

Work must resume without a restart of any daemon, and tasks must behave during the outage as zkq-guarantees(7)
specifies.
"""
import shutil
import time
import unittest

from harness import conditions, stories, txnlog
from harness.heartbeats import BEAT, assert_no_overlap
from harness.stories import Cluster, Ledger

# Longer than every time-out and pause of ours with its default: session 10 s, lost_after 30 s, aside 60 s; and
# "minutes".
MINUTES_S = 300


def equalize_logs(ensemble):
    """Gives each stopped server the longest transaction log, as if all had received the last proposals.

    ZooKeeper 3.8.0 mishandles a follower that must catch up after a restart ("NEWLEADER ACK ... is from a different
    epoch"). On a loaded machine the servers then often continue without a transaction that is in their logs, and the
    history cannot be checked.
    """
    longest = max(ensemble.log_directories, key=lambda directory: txnlog.read_folder(directory)[-1].zxid)
    for directory in ensemble.log_directories:
        if directory != longest:
            shutil.rmtree(directory)
            shutil.copytree(longest, directory)


class Outage(unittest.TestCase):
    def beating(self, cluster, name, *options):
        """A task that writes until it is told to end; its ledger and id."""
        ledger = Ledger(cluster.folder, name)
        (one,) = cluster.submit(*options, "--", "sh", "-c", BEAT, "sh", ledger.path)
        cluster.wait(lambda: len(ledger.lines()) > 5, 20, "the %s task beats" % name)
        return ledger, one

    def processes(self, cluster):
        """Pids of all that must outlive it: of the workers, the coordinators, too."""
        return [daemon.pid for daemon in cluster.daemons if daemon.alive()] + [
            cluster.coordinator_pid(name) for name in ("w1", "w2")
        ]

    def outage(self, servers, seconds, *options, **timeouts):
        """Returns the result of an exclusive task, submitted with the options, that was running when the outage
        began."""
        with Cluster(servers, own_server=True, **timeouts) as cluster:
            for name in ("d1", "d2"):
                cluster.dispatcher(name)
            for name in ("w1", "w2"):
                cluster.worker(name)
            cluster.ready(2)
            exclusive, first = self.beating(cluster, "exclusive", *options)
            overlap, second = self.beating(cluster, "overlap", "--non-exclusive")
            ids = cluster.submit_many([{"argv": ["sleep", "0.05"]} for _ in range(400)])
            cluster.wait(lambda: cluster.ended() >= 50, 30, "50 tasks have ended")
            self.assertTrue(cluster.live())
            before = self.processes(cluster)
            cluster.ensemble.halt()
            halted = time.clock_gettime(time.CLOCK_BOOTTIME)
            equalize_logs(cluster.ensemble)

            def over():
                self.assertEqual([daemon.name for daemon in cluster.daemons if not daemon.alive()], [])
                return time.clock_gettime(time.CLOCK_BOOTTIME) >= halted + seconds

            stories.wait_until(over, seconds + 10, "the outage is over")
            # Without a proof of its claim an exclusive task stops in time, and nobody starts it meanwhile; the other
            # one runs on.
            stories.wait_until(
                lambda: float(overlap.lines()[-1][2]) > float(exclusive.lines()[-1][2]) + 2,
                10,
                "the exclusive task has stopped while the other one runs",
            )
            last = float(exclusive.lines()[-1][2])
            stories.report_figure("an exclusive task stops after the servers", last - halted, "s", cluster.lost_after_s)
            stories.wait_until(
                lambda: float(overlap.lines()[-1][2]) > halted + seconds, 10, "the other task outlasts the outage"
            )
            beats = len(exclusive.lines())
            cluster.ensemble.start()
            again = stories.wall_ms()
            more = cluster.submit_many([{"noop": True}] * 20)
            cluster.wait(lambda: len(exclusive.lines()) > beats, 60, "the exclusive task runs again")
            for ledger in (exclusive, overlap):
                with open(ledger.path + ".go", "w", encoding="ascii"):
                    pass
            cluster.wait_ended(422, 120)
            self.assertEqual(self.processes(cluster), before)
            result = cluster.result(first)
            print(
                "  it ended as attempt %d, after %.1f s of pause" % (result["attempt"], result.get("paused_seconds", 0))
            )
            assert_no_overlap(exclusive)
            found = cluster.judge([first, second] + ids + more, {"done"})
            resumed = min(task.ended_ms for task in found.ended() if task.ended_ms >= again)
            # zkq-guarantees(7) promises 30 s, which tests/sim/story_others.c checks in virtual time.
            stories.report_figure("first result after the servers are back", (resumed - again) / 1000, "s", 15)
            return result

    @stories.timed
    def test_short_outage_of_one_server(self):
        self.outage(1, 6, short_timeouts=True)

    @stories.slow
    def test_long_outage_of_three_servers(self):
        """With the default timeouts, a task survives as its first attempt, although its time limit is shorter than the
        outage."""
        result = self.outage(3, MINUTES_S, "--time-limit=%ds" % (MINUTES_S - 60), session_s=10, lost_after_s=30)
        if conditions.can_create_cgroup("cgroup.freeze"):
            self.assertEqual(result["attempt"], 1)
            self.assertGreater(result["paused_seconds"], MINUTES_S - 30)
            self.assertLess(result["run_seconds"], MINUTES_S - 60)
