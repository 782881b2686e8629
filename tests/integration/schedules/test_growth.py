# SPDX-License-Identifier: Apache-2.0
"""Work on many schedules, times or stages costs ZooKeeper about the same for each, however many there are."""
import json
import unittest

from harness import stories
from harness.stories import Cluster
from harness.userdir import Client
from schedules.test_runs import days_ago


class Growth(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(own_server=True))
        self.cluster.log_level = "warning"
        self.cluster.dispatcher("d1")
        self.cluster.worker("w1", 4)
        self.cluster.ready(1)
        self.client = Client(self.cluster, "user")
        self.zkq = self.client.zkq

    def count(self, counter, *arguments):
        """Returns by how much a counter of the server grows during a command."""
        before = self.cluster.ensemble.counters()[counter]
        self.zkq(*arguments)
        return self.cluster.ensemble.counters()[counter] - before

    @stories.slow
    def test_prune(self):
        """The leader reads all remaining schedules after each change that it notices, with two requests for each."""
        for name, count in ("all", 120), ("rest", 80):
            schedules = {"s%d" % number: {"at": "0 0 29 2 *", "command": "true"} for number in range(count)}
            self.client.write(name + ".yaml", json.dumps({"queue": "default", "schedules": schedules}))
        self.zkq("cron", "apply", "-q", "all.yaml")
        self.assertLess(self.count("zk_packets_received", "cron", "apply", "-q", "--prune", "rest.yaml"), 40 * 2 * 80)
        self.cluster.wait(
            lambda: len(self.zkq("cron", "list", "--no-header").stdout.splitlines()) == 80, 20, "the others are gone"
        )

    def test_retry_of_a_failed_backfill(self):
        """A test of all open failures after each try would take as many requests for each day as there are days."""
        days = 120
        self.zkq("cron", "set", "load", "--at=02:00", "--", "test", "-e", self.client.path("repaired"))
        dates = "--date=%s..%s" % (days_ago(days + 2), days_ago(3))
        self.zkq("cron", "run", "--wait", "-j20", dates, "load", code=1)
        self.client.write("repaired", "")
        self.assertLess(self.count("zk_packets_received", "retry", "-w", "--failed", "--schedule=load"), days * days)
        self.assertEqual(json.loads(self.zkq("status", "--json").stdout)["problems"], [])

    def test_stage_with_many_sources(self):
        """The definition of the job is far larger than all else that its last stage reads."""
        sizes = []
        for received in 1, 30:
            stages = {"s%d" % number: {"shell": "echo >f%d" % number, "return": "f*"} for number in range(30)}
            stages["last"] = {"after": list(stages), "receive": list(stages)[:received], "shell": ": " + "x" * 50000}
            self.client.write("job.yaml", json.dumps({"stages": stages}))
            sizes.append(self.count("zk_response_bytes", "submit", "--wait", "job.yaml"))
        self.assertLess(sizes[1] - sizes[0], 10 * 50000)
