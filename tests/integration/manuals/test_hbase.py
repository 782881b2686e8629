# SPDX-License-Identifier: Apache-2.0
"""Runs the rolling restart of the README on a real HBase, which shares its ZooKeeper server with zkq.

"sh tests/run hbase" downloads HBase, and names its directory in ZKQ_TEST_TOOLS.
"""
import os
import re
import unittest

from harness import SOURCE, stories
from harness.hbase import SERVERS, HBase
from harness.recipes import Site, read
from manuals import regionservers

RS1, RS2, RS3 = SERVERS
# HBase loads these classes when the server starts, and when it opens a region.
ABORTS_AT_START = {"hbase.coprocessor.regionserver.classes": "org.example.Missing"}
ABORTS_WITH_REGIONS = {"hbase.coprocessor.region.classes": "org.example.Missing"}
SETTINGS = "settle_s=5\nstart_timeout_s=90\nmove_timeout_s=90"


@stories.slow
class RollingRestart(unittest.TestCase):
    def test_restart(self):
        """One test has all cases, because HBase takes long to start."""
        if "ZKQ_TEST_TOOLS" not in os.environ:
            self.skipTest("needs HBase; see sh tests/run hbase")
        site = Site("A rolling restart of region servers", own_server=True, tick_ms=2000)
        with site, HBase(os.environ["ZKQ_TEST_TOOLS"], site.ensemble.connect_string, site.share("hbase")) as hbase:
            self.site, self.hbase, self.regions = site, hbase, hbase.regions()
            self.assertEqual(set(self.regions), set(SERVERS))
            regionservers.follow_recipe(site, hbase, SETTINGS)
            self.command = re.search(r"(?m)^\$ (zkq run --all-workers.*)", read(SOURCE + "/README"))[1]
            with hbase.traffic():
                self.check_healthy_cluster()
                self.check_aborts()
                self.check_server_down_before()

    def expect(self, command, status, output, restarts):
        self.hbase.restarts.clear()
        real_status, real_output = self.site.desk.bash(command, timeout_s=1200)
        print("$", command, "\n" + real_output, flush=True)
        self.assertRegex(real_output, output)
        self.assertEqual((real_status, self.hbase.restarts), (status, restarts))

    def check_healthy_cluster(self):
        self.expect(self.command, 0, "rs1\thealthy\nrs2\thealthy\nrs3\thealthy\n", [RS1, RS2, RS3])
        self.assertEqual(self.hbase.regions(), self.regions)

    def check_aborts(self):
        """The first server stops after it has got its regions. Two wrong repairs, for all servers, abort it sooner."""
        machine, launch = self.site.machines["rs1"], self.hbase.launcher + ' "$@"'
        machine.install("hbase", '%s || exit\n[ "$5" != load ] || %s stop %s' % (launch, self.hbase.control, RS1))
        self.expect(self.command, 1, "has stopped unexpectedly", [RS1])
        machine.install("hbase", "exec " + launch)
        for settings, message in (ABORTS_WITH_REGIONS, "has stopped unexpectedly"), (ABORTS_AT_START, "not started"):
            self.hbase.wait_until_live(RS2, RS3)
            self.hbase.settings = dict.fromkeys(SERVERS, settings)
            self.expect("zkq retry --wait last", 1, message, [RS1])
            self.assertFalse(self.hbase.is_running(RS1))
        self.hbase.settings = dict.fromkeys(SERVERS, {})
        self.expect(
            "zkq retry -q --wait last >/dev/null && zkq logs --no-header last", 0, "(healthy\n){3}", [RS1, RS2, RS3]
        )
        self.hbase.wait_until_live(*SERVERS)
        self.assertEqual(self.hbase.regions(), self.regions)

    def check_server_down_before(self):
        """The master still lists the killed server at first."""
        self.hbase.kill(RS3)
        self.expect(self.command, 1, "must be live; found 1", [])
        self.hbase.wait_until_live(RS1, RS2)
        self.expect("zkq retry --wait last", 1, "must be live; found 1", [])
