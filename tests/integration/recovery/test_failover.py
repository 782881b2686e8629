# SPDX-License-Identifier: Apache-2.0
"""No task is lost when a leader dies, its machine disappears, or its session is not restored.

The tests report the length of the interruption. tests/sim/story_bridge.c limits it in virtual time.
"""
import json
import os
import signal
import subprocess
import time
import unittest

from harness import stories
from harness.proxy import Forwarder
from harness.stories import Cluster, wall_ms

RATE = 70  # tasks a second
TASK = json.dumps({"argv": ["sleep", "0.05"]}) + "\n"


class Failover(unittest.TestCase):
    def stream_with_kills(self, dispatchers, kills=10):
        """Tasks of 50 ms come all the time, and every two seconds the leader is killed. Its parent process starts
        another one at once; the longest pause between two results after each kill, in seconds."""
        with Cluster(session_s=10, lost_after_s=30) as cluster:
            for number in range(dispatchers):
                cluster.dispatcher("d%d" % (number + 1))
            for name in ("w1", "w2"):
                cluster.worker(name, 4)
            cluster.ready(2)
            killed, begun = [], time.monotonic()
            with open(cluster.folder + "/ids", "w+", encoding="ascii") as ids, subprocess.Popen(
                cluster.program("zkq") + ["submit", "--stream=-"],
                stdin=subprocess.PIPE,
                stdout=ids,
                text=True,
                env=cluster.environment,
                cwd=cluster.folder,
            ) as submit:
                for count in range(RATE * 2 * (kills + 1)):
                    submit.stdin.write(TASK)
                    submit.stdin.flush()
                    if count % (2 * RATE) == 2 * RATE - 1 and len(killed) < kills:
                        os.kill(cluster.wait(cluster.leader_pid, 10, "a leader"), signal.SIGKILL)
                        killed.append(wall_ms())
                    time.sleep(max(0, begun + count / RATE - time.monotonic()))
                submit.stdin.close()
                self.assertEqual(submit.wait(120), 0)
                ids.seek(0)
                accepted = ids.read().split()
            cluster.wait_ended(len(accepted), 60)
            found = cluster.judge(accepted, {"done"})
        ends = sorted(task.ended_ms for task in found.tasks.values())
        pauses = []
        for when, until in zip(killed, killed[1:] + [killed[-1] + 2000]):
            gaps = [later - end for end, later in zip(ends, ends[1:]) if later > when and end < until]
            pauses.append(max(gaps, default=0) / 1000)
        print("  longest pauses with %d dispatchers: %s" % (dispatchers, " ".join("%.2f" % pause for pause in pauses)))
        return pauses

    @stories.slow
    @stories.timed
    def test_leader_crash_does_not_stall_workers(self):
        """This holds with and without a standby dispatcher."""
        for dispatchers in (1, 2):
            pauses = self.stream_with_kills(dispatchers)
            stories.report_figure(
                "pause in 9 of 10 kills, %d dispatchers" % dispatchers,
                sorted(pauses)[len(pauses) * 9 // 10 - 1],
                "s",
                0.5,
            )

    def pause_without_a_leader(self, session_s, lost_after_s, count):
        """The leader's machine vanishes while many tasks of 50 ms wait for two workers: nobody starts it again, and the
        next one leads only when its session is over. The longest pause between two results, in seconds."""
        with Cluster(session_s=session_s, lost_after_s=lost_after_s, tick_ms=500) as cluster:
            cluster.dispatcher("d1")
            cluster.dispatcher("d2")
            for name in ("w1", "w2"):
                cluster.worker(name, 1)
            cluster.ready(2)
            ids = cluster.submit_many([{"argv": ["sleep", "0.05"]}] * count)
            cluster.wait(lambda: cluster.ended() >= 100, 60, "100 have ended")
            killed, leader = wall_ms(), cluster.leader()
            processes = (leader.process.pid, leader.pid)
            for pid in processes:  # dead ones would be noticed by the other dispatcher, which runs on the same machine
                stories.suspend(pid)
            cluster.wait_ended(count, 180)
            for pid in processes:
                os.kill(pid, signal.SIGCONT)
            found = cluster.judge(ids, {"done"})
        ends = sorted(task.ended_ms for task in found.tasks.values() if task.ended_ms >= killed - 1000)
        return max(later - end for end, later in zip(ends, ends[1:])) / 1000

    @stories.slow
    @stories.timed
    def test_prefetch_covers_loss_of_leader_machine(self):
        stories.report_figure(
            "pause after the loss of the leader's machine", self.pause_without_a_leader(4, 5, 1000), "s", 1
        )

    @stories.timed
    def test_sessions_not_restored(self):
        """Servers such as ClickHouse Keeper never resume a session, so each disconnection creates new sessions while
        the old ones persist. A new task does not wait for the old sessions to expire."""
        # A server expires sessions only at a tick, so with this tick they persist. A long session timeout would do the
        # same, but the client library then waits long before it reconnects.
        cluster = Cluster(lost_after_s=3600, tick_ms=10**9)
        (server,) = cluster.ensemble.servers
        server.settings.append("minSessionTimeout=1000")
        with cluster, Forwarder((server.address, server.port), restores=False) as forwarder:
            cluster.environment["ZKQ_ZK"] = forwarder.endpoint
            cluster.dispatcher("d1", forwarder.endpoint)
            cluster.dispatcher("d2", forwarder.endpoint)
            cluster.worker("w1", hosts=forwarder.endpoint)
            cluster.ready(1)
            ids, waited = cluster.submit("--wait", "true"), []
            for _ in range(10):
                forwarder.cut()
                forwarder.forward()
                begun = time.monotonic()
                ids += cluster.submit("--wait", "true")
                waited.append(time.monotonic() - begun)
            stories.report_figure("task after a lost session, worst of 10", max(waited), "s", 1)
            cluster.judge(ids, {"done"})
