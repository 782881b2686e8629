# SPDX-License-Identifier: Apache-2.0
"""Tests a rolling upgrade of ZooKeeper under load.

ZKQ_TEST_ZOOKEEPER must name a directory created by "harness/zkserver.py fetch".
"""
import os
import threading
import unittest

from harness import stories, zkserver


def version(server):
    return server.ask("srvr").partition("version: ")[2].partition("-")[0]


class Versions(unittest.TestCase):
    def test_rolling_upgrade(self):
        """Under load, three servers of the system's version are restarted in turn as the other version, the leader
        last. Each task runs once, and the transaction log is valid."""
        newer = os.environ.get("ZKQ_TEST_ZOOKEEPER")
        if not newer:
            self.skipTest("ZKQ_TEST_ZOOKEEPER names no other version")
        cluster = stories.Cluster(3, short_timeouts=True)
        servers = cluster.ensemble.servers
        for server in servers:
            server.jars = zkserver.jars(zkserver.JAVA)
        with cluster:
            old = {version(server) for server in servers}
            for name in ("d1", "d2"):
                cluster.dispatcher(name)
            for name in ("w1", "w2"):
                cluster.worker(name)
            cluster.ready(2)
            ids, over = [], threading.Event()

            def load():
                while not over.is_set():
                    ids.extend(cluster.submit_many([{"argv": ["true"]}] * 20))

            submitter = threading.Thread(target=load)
            submitter.start()
            try:
                leader = cluster.ensemble.leader()
                for server in sorted(servers, key=lambda one: one is leader):
                    ended = cluster.ended()
                    cluster.ensemble.kill_server(server)
                    server.jars = zkserver.jars(newer)
                    cluster.ensemble.start()
                    cluster.wait_ended(ended + 40, 60)
            finally:
                over.set()
                submitter.join()
            self.assertFalse(old & {version(server) for server in servers})
            cluster.wait_ended(len(ids), 60)
            cluster.judge(ids, {"done"})
