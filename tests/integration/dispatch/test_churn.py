# SPDX-License-Identifier: Apache-2.0
"""Runs tasks of many classes on many different workers, one of which is killed or drained every two seconds.

Each task must have one result, no worker may be oversubscribed, no limit may be exceeded, and every drain must
complete.
"""
import os
import random
import re
import signal
import time
import unittest

from faults.arena import children
from harness import stories
from harness.stories import Cluster

EVERY_S = 2
DRAIN_S = 120
LIMIT, LICENCES = 3, 2
# What tasks ask for, and how many of a hundred ask for that.
REQUESTS = (
    (30, {}),
    (15, {"cpus": 2}),
    (10, {"cpus": 0.5}),
    (10, {"resources": {"licence": 1}}),
    (5, {"cpus": 2, "resources": {"licence": 0.5}}),
    (10, {"where": "zone==a"}),
    (5, {"where": "zone==b && ssd", "not_on": ["w1"]}),
    (5, {"group": "one"}),
    (5, {"group": "two"}),
    (5, {"spread": {"zone": 4}}),
)


def tasks(rng, count, limited):
    """limited: so many name a limit and take a while, so that there is work for long enough."""
    requests = rng.choices([request for _, request in REQUESTS], [share for share, _ in REQUESTS], k=count - limited)
    made = [
        {"priority": rng.randint(3, 7), **({"argv": ["true"]} if rng.random() < 0.15 else {"noop": True}), **request}
        for request in requests
    ]
    made += [{"argv": ["sleep", "0.3"], "limits": {"db": LIMIT}} for _ in range(limited)]
    rng.shuffle(made)
    return made


class Fleet:
    """The workers, and what becomes of them."""

    def __init__(self, cluster, rng, count):
        self.cluster, self.rng = cluster, rng
        self.names = ["w%d" % number for number in range(1, count + 1)]
        self.workers = {}
        self.leaving = {}  # name: when it was asked to
        self.done = {}  # what has been done to workers: how often
        for name in self.names:
            self.start(name)

    def start(self, name):
        number = int(name[1:])
        extra = ["--label=zone=" + "abc"[number % 3]]
        if number % 2:
            extra.append("--label=ssd")
        if number % 4 == 0:
            extra.append("--resource=licence(%d)" % LICENCES)
        self.workers[name] = self.cluster.worker(name, 2 + number % 3, extra=extra)

    def act(self):
        """Does something to one worker that is there."""
        name = self.rng.choice([name for name in self.names if name not in self.leaving])
        what = self.rng.choice(("coordinator", "runner", "worker", "drain", "SIGTERM"))
        if what in ("drain", "SIGTERM"):
            self.leaving[name] = time.monotonic()
            self.workers[name].expected = True
            if what != "drain" or self.cluster.zkq("worker", "drain", "--then=exit", name).returncode != 0:
                self.workers[name].signal(signal.SIGTERM)
        else:
            coordinator = self.cluster.coordinator_pid(name)
            # Its znode may still be that of the one before.
            if what != "runner" and coordinator in children(self.workers[name].pid):
                os.kill(coordinator, signal.SIGKILL)
            if what != "coordinator":
                self.workers[name].kill()
                self.start(name)
        self.done[what] = self.done.get(what, 0) + 1

    def welcome(self):
        """Those that have left come back."""
        for name, since in list(self.leaving.items()):
            code = self.workers[name].process.poll()
            if code is None and time.monotonic() - since < DRAIN_S:
                continue
            # Not those of a life of before that was killed: if it had no time to give them back, the leader does.
            claims = [
                claim
                for life in re.findall(r"registered as incarnation (\w+)", self.workers[name].log())
                for claim in self.cluster.children("%s/assign/%s.%s" % (stories.ROOT, name, life))
                if claim[:1].isdigit()
            ]
            if code != 0 or claims:
                raise AssertionError(
                    "drain of %s after %d s: exit %s, claims %s" % (name, time.monotonic() - since, code, claims[:5])
                )
            del self.leaving[name]
            self.start(name)


@stories.slow
class Churn(unittest.TestCase):
    @stories.alone
    @stories.seeded
    def test_kills_and_drains(self):
        workers, count, limited = (50, 20000, 1000) if stories.OPTIONS.all else (10, 2000, 200)
        workers = int(os.environ.get("ZKQ_MANY_WORKERS", workers))
        print("  %d workers, %d tasks" % (workers, count))
        rng = random.Random(stories.seed())
        with Cluster(session_s=6, lost_after_s=12, own_server=True) as cluster:
            cluster.dispatcher("d1")
            cluster.dispatcher("d2")
            fleet = Fleet(cluster, rng, workers)
            cluster.ready(workers, 300)
            ids = cluster.submit_many(tasks(rng, count, limited))
            began = next_one = time.monotonic()
            while cluster.ended() < count:
                self.assertLess(time.monotonic() - began, 900, "%d of %d tasks have ended" % (cluster.ended(), count))
                if time.monotonic() >= next_one:
                    fleet.act()
                    next_one += EVERY_S
                fleet.welcome()
                time.sleep(0.2)
            print("  %d s; %s" % (time.monotonic() - began, fleet.done))
            cluster.wait(lambda: fleet.welcome() or not fleet.leaving, DRAIN_S + 10, "all drains are complete")
            found = cluster.judge(ids, {"done"})
            print("  most taken: %s" % dict(found.places.most))
            # It was worth looking: all of what there is was taken at some time.
            self.assertEqual((found.places.most["limit db"], found.places.most["licence"]), (LIMIT, LICENCES * 1000))
