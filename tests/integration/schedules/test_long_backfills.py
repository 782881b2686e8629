# SPDX-License-Identifier: Apache-2.0
"""A daily total runs if and only if its day has been loaded, also when older backfills overfill the table of runs.

The simulator checks followers too, but its tables never become full. The reference is a ledger that the runs write.
"""
import os
import unittest

from harness import stories
from harness.stories import Cluster
from harness.userdir import Client
from schedules.test_runs import days_ago, zone_at_noon

LOAD = 'cd "$0"; [ ! -e bad-$ZKQ_DATE ] && : >load-$ZKQ_DATE'
TOTAL = 'cd "$0"; [ -e load-$ZKQ_DATE ]'


class LongBackfills(unittest.TestCase):
    @stories.slow
    def test_totals_wait_for_exactly_their_loads(self):
        def backfill(name, oldest, newest, *options, code=0):
            days = f"--date={days_ago(oldest)}..{days_ago(newest)}"
            return client.zkq("cron", "run", "-q", "-j20", days, *options, name, code=code).stdout.split()

        with Cluster() as cluster:
            cluster.log_level = "warning"
            cluster.dispatcher("d1")
            cluster.worker("w1", 8)
            cluster.ready(1)
            client = Client(cluster, "user")
            times = "--tz=" + zone_at_noon()[0], "--at=02:00"
            client.zkq("cron", "set", "load", *times, "--", "sh", "-c", LOAD, client.directory)
            client.zkq("cron", "set", "total", *times, "--follows=load", "--", "sh", "-c", TOTAL, client.directory)
            client.write("bad-" + days_ago(361), "")
            backfill("load", 361, 100, "--wait", code=1)
            backfill("load", 600, 362, "--wait")
            first, *others = backfill("total", 361, 1)
            backfill("load", 99, 1, "--wait")
            client.zkq("wait", *others)
            self.assertEqual(client.zkq("status", "--no-header", "-o", "state", first).stdout, "BLOCKED\n")
            os.remove(client.path("bad-" + days_ago(361)))
            backfill("load", 361, 1, "--wait")
            client.zkq("wait", first)

            backfill("total", 600, 590, code=65)
            backfill("total", 600, 590, "--wait", "--ignore-follows")
