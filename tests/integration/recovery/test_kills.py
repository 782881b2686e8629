# SPDX-License-Identifier: Apache-2.0
"""Runs up to 10,000 tasks while dispatchers, coordinators, runners and servers are killed with SIGKILL.

Every accepted task must get exactly one result, and dispatching must resume. The tests report how long that takes; the
target is the session timeout plus two seconds.
"""
import os
import signal
import unittest

from harness import stories
from harness.stories import Cluster, wall_ms

RESUME_S = stories.SESSION_S + 2


def tasks(count):
    """Every second one a process, so that there is time to kill; the others pass through dispatcher, coordinator and
    runner only."""
    return [{"argv": ["true"]} if i % 2 == 0 else {"noop": True} for i in range(count)]


class Kills(unittest.TestCase):
    def run_with_kills(self, servers, count):
        with Cluster(servers, own_server=True, short_timeouts=True) as cluster:
            for name in ("d1", "d2", "d3"):
                cluster.dispatcher(name)
            slots = {"w1": 2, "w2": 3, "w3": 3}
            workers = {name: cluster.worker(name, slots[name]) for name in slots}
            cluster.ready(3)
            kills = []  # (what, wall_ms, session of the leader that was killed)

            def kill_leader(restart):
                leader = cluster.leader()
                if leader is None:
                    return False
                candidate = min(cluster.candidates(), key=lambda name: int(name[-10:]))
                session = cluster.client.exists(stories.ROOT + "/candidates/" + candidate).ephemeralOwner
                kills.append(("dispatcher", wall_ms(), session))
                leader.kill()
                if restart:
                    cluster.dispatcher("d%d" % (len(kills) + 3))
                # The workers may have prefetched all other tasks, and the new leader needs one to assign.
                ids.extend(cluster.submit_many(tasks(1)))
                return True

            def kill_coordinator(name):
                pid = cluster.coordinator_pid(name)
                if not pid or pid == workers[name].pid:
                    return False
                kills.append(("coordinator", wall_ms(), None))
                os.kill(pid, signal.SIGKILL)
                return True

            def kill_runner(name):
                if not cluster.claims(name):
                    return False
                kills.append(("runner", wall_ms(), None))
                workers[name].kill()
                workers[name] = cluster.worker(name, slots[name])
                return True

            def lose_worker(name):
                """Runner and coordinator at once, and nobody starts it again: the leader revokes its claims."""
                pid = cluster.coordinator_pid(name)
                if not pid or not cluster.claims(name):
                    return False
                kills.append(("worker", wall_ms(), None))
                workers[name].crash(pid)
                return True

            def kill_server():
                if servers < 3:
                    return True
                server = cluster.ensemble.leader()
                kills.append(("server", wall_ms(), None))
                cluster.ensemble.kill_server(server)
                cluster.ensemble.start_server(server)
                return True

            # The first leader is succeeded when its session is over, the second one at once: it is started again.
            plan = [
                lambda: kill_leader(False),
                lambda: kill_coordinator("w1"),
                lambda: kill_runner("w2"),
                kill_server,
                lambda: kill_leader(True),
                lambda: lose_worker("w3"),
                lambda: kill_coordinator("w2"),
            ]
            # These two keep a claim on the workers that are killed, however fast the other tasks end.
            gate = cluster.folder + "/gate"
            waiting = ["sh", "-c", 'until [ -e "$0" ]; do sleep 0.2; done', gate]
            ids = cluster.submit_many([{"argv": waiting, "where": "worker==" + name} for name in ("w2", "w3")])
            cluster.wait(lambda: cluster.claims("w2") and cluster.claims("w3"), 30, "both workers have a claim")
            # To measure pauses, all tasks must wait from the start. Otherwise each kill is followed by new tasks.
            portion = count // (len(plan) + 3)
            remaining = tasks(count)
            for step, act in enumerate(plan):
                size = count if stories.OPTIONS.all else portion * (2 if step == 0 else 1)
                ids += cluster.submit_many(remaining[:size]) if remaining else []
                del remaining[:size]
                goal = portion * (step + 1)
                cluster.wait(lambda: cluster.ended() >= goal, 120, "%d of %d have ended" % (goal, count))
                cluster.wait(act, 30, "kill %d" % step)
            ids += cluster.submit_many(remaining) if remaining else []
            with open(gate, "wb"):
                pass
            cluster.wait(lambda: not cluster.claims("w3"), 60, "the claims of the lost worker are revoked")
            cluster.worker("w3")
            cluster.wait_ended(len(ids), 240)
            found = cluster.judge(ids, {"done"})
            self.check_recovery(found, kills)
            self.assertGreater(found.totals["revoked"], 0)
            # Not "returned": what w2 held when its runner was killed may have ended in the same moment.

    def check_recovery(self, found, kills):
        last = found.claimed[-1].wall_ms
        for what, when, session in kills:
            if session is not None:
                claims = [claim for claim in found.claimed if claim.wall_ms >= when and claim.session != session]
                self.assertTrue(claims, "no claim after the leader was killed")
                pause = claims[0].wall_ms - when
            elif when < last:
                pause = found.longest_pause(when, min(last, when + 1000 * RESUME_S + 5000))
            else:
                continue
            stories.report_figure("pause after a %s was killed" % what, pause / 1000, "s", RESUME_S)

    @stories.timed
    @stories.short
    def test_one_server(self):
        self.run_with_kills(1, 10000 if stories.OPTIONS.all else 3000)

    @stories.slow
    @stories.timed
    def test_three_servers(self):
        self.run_with_kills(3, 10000)
