# SPDX-License-Identifier: Apache-2.0
"""TLS to workers and stores: strangers on their ports, new keys, plain HTTP, and what connections and OpenSSL cost."""
import contextlib
import json
import os
import random
import signal
import socket
import socketserver
import threading
import unittest

from harness import daemonhttp, pinned, stories
from harness.proxy import Forwarder
from harness.storeclient import Client
from harness.stories import Cluster
from harness.zkserver import free_port

LINES = "".join("%d\n" % number for number in range(1, 5001))  # more than a result holds


class Stranger(socketserver.BaseRequestHandler):
    """Records what it can read, and answers everything with success."""

    def handle(self):
        self.server.connections += 1
        with contextlib.suppress(OSError):
            peer = self.request
            if self.server.context:
                peer = self.server.context.wrap_socket(peer, server_side=True)
            with peer:
                self.server.received += peer.recv(65536)
                peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\nforged\n")


@contextlib.contextmanager
def take_port(cluster, address, with_tls):
    host, port = address.split(":")
    with socketserver.TCPServer((host, int(port)), Stranger, bind_and_activate=False) as server:

        def bind():
            with contextlib.suppress(OSError):
                server.server_bind()
                return True

        server.allow_reuse_address, server.connections, server.received = True, 0, b""
        server.context = pinned.create_server_context(cluster.folder)[0] if with_tls else None
        cluster.wait(bind, 60, "the port is free")
        server.server_activate()
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield server
        finally:
            server.shutdown()


def findings(cluster, code):
    return [item for item in json.loads(cluster.zkq("doctor", "--json").stdout)["items"] if item["code"] == code]


def run_task(cluster):
    return cluster.submit("--wait", "--return=out", "--shell", "seq 5000 | tee out")[0]


def await_upload(cluster, task):
    cluster.wait(
        lambda: any(task.split(".")[2] + "/1/manifest" in name for name in cluster.objects.names()), 60, "the upload"
    )


class Transport(unittest.TestCase):
    def test_stranger_on_the_port_of_a_store(self):
        """The worker remembers the dead instance, whose znodes also outlive it."""
        with Cluster(session_s=40, tick_ms=2000) as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            store = cluster.ready().store(twin=False)
            await_upload(cluster, run_task(cluster))
            for with_tls in True, False:
                store.kill()
                with take_port(cluster, store.address, with_tls) as stranger:
                    store = cluster.store(twin=False)
                    await_upload(cluster, run_task(cluster))
                    self.assertGreater(stranger.connections, 0)
                    self.assertIn("does not have the announced TLS key", str(findings(cluster, "StoreUnreachable")))
                self.assertNotRegex(stranger.received, b"^." if with_tls else b"HTTP|Bearer")

    @stories.sanitized
    def test_stranger_on_the_port_of_a_worker(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", extra=["--http-address=127.0.0.1:0"])
            task, path = run_task(cluster.ready()), cluster.root + "/queues/default/logkeys/w1"
            record = cluster.record(path)
            worker.terminate()
            cluster.wait(lambda: not cluster.client.exists(path), 60, "the token is withdrawn")
            cluster.client.create(path, json.dumps(record).encode(), ephemeral=True)  # as after a crash
            with take_port(cluster, record["log"], True) as stranger:
                done = cluster.zkq("logs", task)
                for message in done.stderr, cluster.zkq("get", task).stderr:
                    self.assertIn(
                        record["log"] + ": the server on this port does not have the announced TLS key", message
                    )
            self.assertEqual((stranger.connections > 0, stranger.received), (True, b""))
            self.assertTrue(done.returncode != 0 and LINES.endswith(done.stdout), done)

    def test_new_key_of_the_http_process(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            task, path = run_task(cluster.ready()), cluster.root + "/queues/default/logkeys/w1"
            old = cluster.record(path)
            os.kill(worker.helper_pid(b"zkq-http"), signal.SIGKILL)
            cluster.wait(lambda: (cluster.record(path) or old)["pin"] != old["pin"], 60, "the new pin")
            self.assertTrue(cluster.zkq("logs", task).stdout == LINES)
            self.assertTrue(findings(cluster, "OutputOk"))

    def test_plain_http_and_moved_ports(self):
        host = "127.%d.%d.%d" % (os.getpid() >> 16 | 128, os.getpid() >> 8 & 255, os.getpid() & 255)
        with Cluster() as cluster, socket.create_server((host, 9796)), socket.create_server((host, 9797)):
            cluster.dispatcher("d1")
            cluster.worker("w1", extra=["--http-address=" + host])
            client = Client(cluster, cluster.ready().store(extra=["--http-address=" + host], twin=False))
            task, record = run_task(cluster), cluster.record(cluster.root + "/queues/default/logkeys/w1")
            self.assertEqual(sorted(item["check"] for item in findings(cluster, "PortMoved")), ["output", "store"])
            await_upload(cluster, task)
            for address, token in (record["log"], record["token"]), (client.record["address"], client.record["token"]):
                for path in "/livez", "/readyz", "/metrics":  # readiness is reported periodically
                    cluster.wait(lambda: daemonhttp.ask(address, path)[0] == 200, 60, path + " without TLS")
                for path in "/", "/log/%s/1/stdout" % task, client.path(b""):
                    with socket.create_connection(tuple(address.split(":")), 60) as peer:
                        peer.sendall(("GET %s HTTP/1.0\r\nAuthorization: Bearer %s\r\n\r\n" % (path, token)).encode())
                        self.assertIn(b" 403 ", peer.recv(100))
                self.assertEqual(pinned.status({"log": address, "token": token}, "/log/%s/1/stdout" % task), 200)

    def test_connections_and_openssl_are_used_sparingly(self):
        port = free_port("127.0.0.1")
        with Cluster() as cluster, Forwarder(("127.0.0.1", port)) as proxy:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready().store(
                twin=False, extra=["--http-address=127.0.0.1:%d" % port, "--announce-address=" + proxy.endpoint]
            )
            connections, pass_on = set(), proxy.pass_on
            proxy.pass_on = lambda pair, *rest: connections.add(pair) or pass_on(pair, *rest)
            with open(cluster.folder + "/large", "wb") as file:
                file.write(random.Random(1).randbytes(44 << 20))
            cluster.submit("--hold", "--send=large", "--", "true")
            self.assertLessEqual(len(connections), 8)  # READ_AHEAD_CALLS_MAX, for at least 14 requests

            (task,) = cluster.submit("--wait", "--", "echo", "short")
            cluster.environment["LD_DEBUG"] = "files"
            done = cluster.zkq("logs", "--follow", task)
            del cluster.environment["LD_DEBUG"]
            self.assertEqual((done.stdout, "libzkq" in done.stderr, "libssl" in done.stderr), ("short\n", True, False))
            for pid in worker.pid, worker.watchdog_pid(), worker.keeper_pid(), cluster.coordinator_pid("w1"):
                with contextlib.suppress(PermissionError), open("/proc/%d/maps" % pid, encoding="utf-8") as file:
                    self.assertNotIn("libssl", file.read())
