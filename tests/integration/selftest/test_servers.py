# SPDX-License-Identifier: Apache-2.0
"""Tests the fixtures harness/zkserver.py, harness/sharedserver.py and harness/proxy.py.

Servers must start, respond, keep their data across a kill, pause, and clean up. The shared server must keep tests
apart. The forwarder must reset connections, and drop requests and replies.
"""
import os
import socket
import unittest

from harness import stories, txnlog, zkserver
from harness.proxy import Forwarder
from harness.stories import Cluster, KazooClient


class ServersTest(unittest.TestCase):
    def test_single_server(self):
        with zkserver.Ensemble(1) as ensemble:
            server = ensemble.servers[0]
            self.assertEqual(server.mode(), "standalone")
            self.assertGreater(ensemble.counters()["zk_znode_count"], 0)
            with self.assertRaisesRegex(AssertionError, "still writing its log"):
                txnlog.whole_history(ensemble.log_directories)
            first = server.pid
            ensemble.kill_server(server)
            self.assertIsNone(server.mode())
            ensemble.start()
            self.assertNotEqual(server.pid, first)
            self.assertEqual(server.mode(), "standalone")
        self.assertFalse(server.alive())
        self.assertFalse(os.path.exists(ensemble.folder))

    @stories.slow
    def test_three_servers(self):
        with zkserver.Ensemble(3) as ensemble:
            leader = ensemble.leader()
            self.assertEqual(sorted(s.mode() for s in ensemble.servers), ["follower", "follower", "leader"])
            ensemble.pause_server(leader)
            zkserver.wait_until(lambda: ensemble.leader() not in (None, leader), 30, "another server leads")
            ensemble.resume_server(leader)
            ensemble.wait_serving(30)
        self.assertFalse(any(s.alive() for s in ensemble.servers))


class SharedServerTest(unittest.TestCase):
    def test_log_has_only_own_transactions(self):
        with Cluster() as own, Cluster() as other:
            for number in range(3):
                own.client.create("/own-%d" % number, ephemeral=True)
                other.client.create("/other-%d" % number)
            session = own.client.client_id[0]
            own.stop()
            history = own.history()
            self.assertEqual([op.path for record in history for op in record.ops], ["", "/own-0", "/own-1", "/own-2"])
            self.assertEqual(
                (history[-1].session, sorted(history[-1].closed)), (session, ["/own-0", "/own-1", "/own-2"])
            )
            with own.ensemble.stable_logs() as directories:
                logged = [record.zxid for record in txnlog.whole_history(directories) if record.applied]
            self.assertEqual(logged, [record.zxid for record in history])

    def test_nothing_else_is_accessible(self):
        with Cluster() as cluster:
            for name in "log_directories", "servers", "counters", "halt":
                self.assertFalse(hasattr(cluster.ensemble, name), name)
            for word in b"mntr", b"cons", b"wchs", b"dump":
                with socket.create_connection(cluster.ensemble.address) as link, link.makefile() as reply:
                    link.sendall(word)
                    self.assertIn("not in the whitelist", reply.read())
            client = KazooClient(hosts="%s:%d" % cluster.ensemble.address, timeout=40)
            client.start(120)
            self.addCleanup(client.stop)
            for request, path in (
                (client.get_children, "/"),
                (client.create, "/zkq"),
                (client.create, "/zookeeper/quota/zkq"),
            ):
                with self.assertRaises(stories.KazooException) as refused:
                    request(path)
                self.assertEqual(type(refused.exception).__name__, "NoAuthError")


class ForwarderTest(unittest.TestCase):
    def test_injected_network_faults(self):
        with zkserver.Ensemble(1) as ensemble:
            server = ensemble.servers[0]
            with Forwarder((server.address, server.port)) as forwarder:
                client = KazooClient(hosts=forwarder.endpoint, timeout=40)
                client.start(120)
                client.create("/a", b"")
                session = client.client_id[0]
                forwarder.cut()
                zkserver.wait_until(lambda: not client.connected, 5, "cut")
                forwarder.forward()
                zkserver.wait_until(lambda: client.connected, 10, "back")
                self.assertEqual(client.client_id[0], session)
                forwarder.drop_replies_after(0)
                with self.assertRaises(stories.KazooException):
                    client.create("/b", b"")
                zkserver.wait_until(lambda: client.connected, 10, "back again")
                self.assertIsNotNone(client.exists("/b"))  # done, though its reply was lost
                forwarder.swallow()
                before = forwarder.swallowed
                pending = client.create_async("/c", b"")
                zkserver.wait_until(lambda: forwarder.swallowed > before, 5, "swallowed")
                self.assertFalse(pending.ready())
                forwarder.forward()

                def answers():
                    try:
                        return client.connected and client.exists("/a")
                    except stories.KazooException:
                        return False

                zkserver.wait_until(answers, 20, "back for the third time")
                self.assertIsNone(client.exists("/c"))
                client.stop()
                client.close()
