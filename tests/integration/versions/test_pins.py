# SPDX-License-Identifier: Apache-2.0
"""Programs of the preceding release work in a tree that has ACL pins, and the leader follows their changes of keys."""
import json
import os
import signal
import unittest

from harness.teamcase import GROUP
from versions import mixed
from versions.mixed import NEW, OLD


class Pins(unittest.TestCase):
    def test_old_programs_change_keys_and_remove_queues(self):
        with mixed.Cluster(OLD, own_server=True) as cluster:
            cluster.loses_pins = True  # the preceding release adds none before it changes a key
            os.mkdir(cluster.folder + "/conf")
            cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/conf/zkq.conf"
            open(cluster.environment["ZKQ_CONFIG"], "wb").close()
            old, new = (mixed.Client(cluster, "user-%d" % i, one, by_url=False) for i, one in enumerate((OLD, NEW)))

            def wait_for_pins():
                def is_complete():
                    return json.loads(new.zkq("admin", "fsck", "--json", code=None).stdout)["items"] == []

                cluster.wait(is_complete, mixed.DEADLINE_S, "the leader has updated the pins")

            old.zkq("admin", "init")
            cluster.version = NEW
            leader = cluster.dispatcher("d1")
            wait_for_pins()
            old.zkq("queue", "create", "team", "--unix-group", GROUP)
            wait_for_pins()
            old.zkq("admin", "key", "--new")
            leader.signal(signal.SIGHUP)
            old.zkq("admin", "key", "--revoke-old")
            wait_for_pins()
            self.assertIn(" 0 errors, 0 notes", old.zkq("admin", "fsck").stdout)

            cluster.version = OLD
            cluster.dispatcher("d2")
            self.assertEqual(leader.terminate(), 0)
            new.zkq("queue", "remove", "team")
            wait_for_pins()
