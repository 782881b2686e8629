# SPDX-License-Identifier: Apache-2.0
"""Who may use zkq-web, its limits, and its behaviour when clients, ZooKeeper or the server itself fail."""
import contextlib
import http.client
import json
import os
import re
import select
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import time
import unittest

from harness import stories
from harness.httpclient import KEY, Events, Response, Web, events_path, serve
from harness.stories import Cluster, schema

TRUE = {"argv": ["true"]}
HELD = {"argv": ["true"], "hold": True}


def count_sessions(cluster, web):
    """Returns the number of connections that the server has to ZooKeeper."""

    def target(fd):
        try:
            return os.readlink("/proc/%d/fd/%s" % (web.pid, fd))
        except FileNotFoundError:
            return None

    sockets = {target(fd) for fd in os.listdir("/proc/%d/fd" % web.pid)}
    port = ":%04X" % int(cluster.ensemble.connect_string.partition("/")[0].rpartition(":")[2])
    # The kernel repeats rows if other processes open sockets while the file is being read.
    with open("/proc/net/tcp", encoding="ascii") as file:
        return len(sockets & {"socket:[%s]" % row[9] for row in map(str.split, file) if row[2].endswith(port)})


def make_certificate(folder):
    """Returns the options of the server, and a client context that trusts only the new certificate."""
    if not shutil.which("openssl"):
        raise unittest.SkipTest("openssl is missing")
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-subj",
            "/CN=test",
            "-addext",
            "subjectAltName=DNS:localhost,IP:127.0.0.1",
            "-out",
            "cert.pem",
            "-keyout",
            "key.pem",
        ],
        cwd=folder,
        check=True,
        capture_output=True,
    )
    return ("--tls-cert=cert.pem", "--tls-key=key.pem"), ssl.create_default_context(cafile=folder + "/cert.pem")


def reset(sock):
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()


@stories.sanitized
class Access(unittest.TestCase):
    def test_preloading(self):
        """A request for the overview's page names its modules, and does not read the cluster."""
        with serve(workers=0) as (cluster, web):
            modules = re.findall(r"<\.(\S+)>; rel=modulepreload", str(web("GET", "/", token=None).headers))
            self.assertEqual(len(modules), 2)
            for path in modules:
                self.assertIn("immutable", web("GET", path, token=None).headers["Cache-Control"])
            self.assertEqual(count_sessions(cluster, web), 0)

    def test_session(self):
        with serve(workers=0) as (cluster, web):
            web.kill()
            web = Web(cluster, port=web.port)  # with port 0, sessions are not saved
            task = web.submit(HELD)["id"]
            web("POST", "/v1/session", {"key": "wrong"}, 401, token=None)
            signed_in = web("POST", "/v1/session", {"key": web.link_key}, token=None)
            self.assertIsNone(signed_in.headers["Set-Cookie"])
            self.assertIn("default-src 'none'", signed_in.headers["Content-Security-Policy"])
            console = web.sign_in()
            for path in "/v1/tasks", "/v1/events", "/plain", "/v1/tasks/%s/output" % task:
                web("GET", path, status=401, token=None)
                web("GET", path, status=401, token=None, Cookie="zkq_%d=%s" % (web.port, web.link_key))
            web("GET", "/v1/tasks", Origin=web.url, **console)
            web("GET", "/v1/tasks", status=401, **dict(console, Zkq_Session="digest:ci:wrong"))
            for path in "/", "/v1/tasks":
                web("GET", path, status=403, Host="evil.example:%d" % web.port, **console)
            for origin in "http://evil.example", "http://127.0.0.1:1", "null":
                web("POST", "/v1/task.list", status=403, Origin=origin, **console)
            for path in "/v1/task.cancel", "/v1/tasks/%s/cancel" % task:
                self.assertEqual(web("GET", path, status=405, **console).headers["Allow"], "POST")
            self.assertEqual(web("GET", "/v1/openapi.json", token=None).json, schema.PUBLISHED)
            for path in (
                "/console/../openapi.json",
                "/console/%2e%2e/openapi.json",
                "/console/local.mk",
                "/console//etc/passwd",
            ):
                web("GET", path, status=404)

            # Only the files of the current version may be cached.
            script = re.search(r'src="\.(/console/[0-9a-f]+/app.js)"', web("GET", "/").body.decode())[1]
            self.assertIn("immutable", web("GET", script).headers["Cache-Control"])
            for path in "/", "/console/app.js", "/console/1/app.js", "/v1/tasks":
                self.assertEqual(web("GET", path, **console).headers["Cache-Control"], "no-store", path)

            # No operation changes the tree, and none that could is even validated.
            before = cluster.history()
            reading = {
                method
                for method in schema.OPERATIONS
                if web("POST", "/v1/" + method, {"ids": [task], "timeout_seconds": 1}, None, **console).status
                not in (403, 404)
            }
            self.assertEqual(
                {method.partition(".")[2] for method in reading} - {"history", "overview"},
                set(
                    "check doctor explain get list manifest measure output ping problems read select usage wait "
                    "workers".split()
                ),
            )
            web("POST", "/v1/cluster.doctor", {"dry_run": False}, **console)
            self.assertEqual(web.submit(TRUE, status=403, **console).code, "ReadOnly")
            web("POST", "/v1/tasks/%s/release" % task, status=403, **console)
            web("DELETE", "/v1/queues/default/schedules/a", status=403, **console)
            writers = {record.session for record in cluster.history() if record.ops and record.zxid > before[-1].zxid}
            leader = {record.session for record in before if any("/candidates/" in op.path for op in record.ops)}
            self.assertLessEqual(writers, leader)

            # The link and the session survive a restart, but not a change of rights.
            printed = cluster.zkq("web", "--print-link", "--http-address=127.0.0.1:%d" % web.port).stdout
            self.assertEqual(printed, "%s/#key=%s\n" % (web.url, web.link_key))
            web.kill()
            restarted = Web(cluster, port=web.port)
            restarted("GET", "/v1/tasks", **console)
            restarted.kill()
            actions = Web(cluster, "--allow-actions", "--behind-proxy", "--allow-host=zkq.example", port=web.port)
            actions("GET", "/v1/tasks", status=401, **console)
            actions("GET", "/v1/tasks", Host="zkq.example", Origin="https://zkq.example")
            cancelled = actions("POST", "/v1/tasks/%s/cancel" % task, X_Forwarded_User="anna", **actions.sign_in())
            self.assertRegex(cancelled["items"][0]["task"]["cancelled_by"], r"\(HTTP console, for anna\)$")

    def test_access_keys(self):
        with serve("--max-sessions=2", workers=0) as (cluster, web):
            task = web.submit(HELD)["id"]
            for token in ["x", "digest:ci", "digest:", KEY + "x", "digest:é:x"] + [
                "digest:ci:%d" % n for n in range(20)
            ]:
                self.assertEqual(
                    web("GET", "/v1/queues", status=401, token=token).headers["WWW-Authenticate"], "Bearer"
                )
            self.assertEqual(count_sessions(cluster, web), 2)  # that of the key, and one without a key for the checks
            web("GET", "/v1/queues", token=web.link_key)
            self.assertEqual(web.submit(TRUE, status=403, token=web.link_key).code, "ReadOnly")
            for method in "admin.export", "admin.keys", "admin.secure":
                web("POST", "/v1/" + method, status=404)
            # Each of these tokens is the content of another key file.
            streams = [
                Events(web, ("task.get", {"ids": [task]}), token=token) for token in (KEY, KEY + " digest:old:1")
            ]
            self.assertEqual(web("GET", "/v1/queues", status=503, token=KEY + ",digest:old:2").code, "Overloaded")
            web("GET", "/v1/queues")
            streams[1].close()
            cluster.wait(
                lambda: web("GET", "/v1/queues", status=None, token=KEY + ",digest:old:2").status == 200,
                60,
                "an idle session makes room",
            )
            streams[0].close()
            self.assertNotIn(KEY.rpartition(":")[2], web.log())

    @stories.slow
    def test_flood_of_wrong_keys(self):
        with serve("--max-sessions=1", "--max-connections=2000", workers=0) as (_, web):
            web("GET", "/v1/queues")
            web("GET", "/v1/queues", token=KEY + " digest:other:key")  # closes the first session
            flood = [web.send("GET", "/v1/queues", token="digest:ci:%d" % number) for number in range(900)]
            web("GET", "/v1/queues")
            self.assertEqual(select.select([flood[-1].sock], [], [], 0)[0], [], "the valid key has waited for its turn")
            for connection in flood:
                self.assertEqual(connection.getresponse().status, 401)
                connection.close()

    def test_revoked_key(self):
        with Cluster() as cluster:
            os.makedirs(cluster.folder + "/etc")
            open(cluster.folder + "/etc/zkq.conf", "wb").close()
            config = "--config=%s/etc/zkq.conf" % cluster.folder

            def admin(*arguments):
                done = cluster.zkq("admin", *arguments, config)
                self.assertEqual(done.returncode, 0, done.stderr)
                with open(cluster.folder + "/etc/keys/admin", encoding="ascii") as file:
                    return " ".join(file.read().split())

            old = admin("init")
            # With --allow-actions, the server uses the admin key, which is the one that changes.
            web = Web(cluster, config, "--link-key-file=link-key", "--allow-actions")
            console = web.sign_in()
            web("GET", "/v1/queues", token=old)
            web("GET", "/v1/queues", **console)
            web("GET", "/v1/queues", token=admin("key", "--new"))
            new = admin("key", "--revoke-old")
            cluster.wait(
                lambda: web("GET", "/v1/queues", status=None, token=old).status == 401, 60, "the old key is refused"
            )
            web("GET", "/v1/queues", token=new)
            cluster.wait(
                lambda: web("GET", "/v1/queues", status=None, **console).status == 200,
                60,
                "the console has the new key",
            )

    def test_open_tree(self):
        with serve(key=None, workers=0) as (cluster, web):
            for token in KEY, "anything", web.link_key[:-1]:
                web.submit(TRUE, status=401, token=token)
            self.assertEqual(web.submit(TRUE, status=403, token=web.link_key).code, "ReadOnly")
            self.assertEqual(cluster.live(), [])
            Web(cluster, "--allow-actions", "--link-key-file=other-key").submit(TRUE)
            self.assertEqual(os.stat(cluster.folder + "/zkq/web-key").st_mode & 0o777, 0o600)
            self.assertEqual(Web(cluster).link_key, web.link_key)

    def test_sighup(self):
        """The signal stops the server only if its terminal has been closed."""
        with serve(workers=0) as (cluster, web):
            web.signal(signal.SIGHUP)
            cluster.wait(lambda: "nothing to reload" in web.log(), 60, "the signal is handled")
            web("GET", "/v1/queues")
            master, terminal = os.openpty()
            process = subprocess.Popen(
                cluster.program("zkq-web") + ["--http-address=127.0.0.1:0"],
                env=cluster.environment,
                stdout=terminal,
                stderr=subprocess.DEVNULL,
            )
            self.addCleanup(process.kill)
            os.close(terminal)
            with open(master, "rb") as screen:
                self.assertIn(b"#key=", screen.readline())
            process.send_signal(signal.SIGHUP)
            self.assertEqual(process.wait(60), 0)

    def test_tls(self):
        with serve() as (cluster, _):
            options, context = make_certificate(cluster.folder)
            for wrong, code, reason in (
                (["--http-address=0.0.0.0:0"], 64, "unencrypted"),
                (options[:1], 64, "together"),
                (["--http-address=:0", *options], 64, "--allow-host"),
                ([options[0], "--tls-key=cert.pem"], 78, "cert.pem: cannot load the TLS key"),
            ):
                done = cluster.zkq("web", *wrong)
                self.assertEqual((done.returncode, done.stdout), (code, ""))
                self.assertIn(reason, done.stderr)
            web = Web(cluster, *options, context=context)
            web("GET", "/v1/queues", **web.sign_in())
            for code in 0, 3:
                done = web.curl(
                    "/v1/queues/default/run",
                    "--cacert",
                    cluster.folder + "/cert.pem",
                    "--data-binary",
                    "#!/bin/sh\nseq 50000\nexit %d\n" % code,
                )
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertRegex(done.stdout[-100:], r"\n50000\nzkq: .* exit code %d\n$" % code)
            web.submit(json.dumps(TRUE) + " " * 900000)
            web.submit(" " * 2000000, status=413)
            with self.assertRaises(OSError):
                web.raw(b"GET /v1/openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n")
            web.context = make_certificate(cluster.folder)[1]
            web.signal(signal.SIGHUP)
            cluster.wait(lambda: "reloaded" in web.log(), 60, "the new certificate")
            web("GET", "/v1/queues")


@stories.sanitized
class Limits(unittest.TestCase):
    def test_malformed_and_large_requests(self):
        with serve("--max-body=64K", "--max-connections=8", workers=0) as (cluster, web):
            head = b"POST /v1/task.list HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n" % KEY.encode()
            chunked = head + b"Transfer-Encoding: chunked\r\n"
            for request, status in (
                (b"nonsense\r\n\r\n", 400),
                (head + b"X: " + b"x" * 33000 + b"\r\n\r\n", 400),
                (head + b"Content-Length: -1\r\n\r\n", 400),
                (head.replace(b"POST", b"TRACE") + b"\r\n", 405),
                (head.replace(b".list", b"%00") + b"\r\n", 400),
                (head.replace(b"/v1", b"//x/v1") + b"\r\n", 400),
                (head.replace(b".list", b"%ff") + b"\r\n", 404),
                (head + b"Content-Length: 70000\r\n\r\n" + b" " * 70000, 413),
                (chunked + b"\r\n20000\r\n", 413),
                (chunked + b"Content-Length: 5\r\n\r\n0\r\n\r\n", 400),
                (chunked + b"\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n", 200),
            ):
                self.assertEqual(web.raw(request).status, status, request[:200])
            for body in "{", "[]", '{"a":1,"a":2}', b'{"name":"\xff"}', "[" * 60000:
                web("POST", "/v1/task.list", body, 400)
            web("POST", "/v1/task.list", "{}".ljust(65536))

            task = web.submit(HELD)["id"]
            streams = [Events(web, ("queue.list", {})) for _ in range(3)]
            idle = [socket.create_connection(("127.0.0.1", web.port)) for _ in range(30)]
            self.assertEqual(web("GET", "/v1/tasks/" + task)["state"], "held")
            streams.append(Events(web, ("queue.list", {})))
            self.assertEqual(web("GET", "/v1/queues", status=503).headers["Retry-After"], "1")
            for events in streams:
                events.until(lambda events=events: events.replies).close()
            cluster.wait(lambda: web("GET", "/v1/queues", status=None).status == 200, 60, "closed streams make room")
            for sock in idle:
                sock.close()
            cluster.leader().kill()  # it would clear the mark
            cluster.client.set(
                stories.QUEUE + "/tasks", json.dumps(dict(cluster.record(stories.QUEUE + "/tasks"), full=True)).encode()
            )
            self.assertEqual(web.submit(TRUE, status=429, token=KEY + " digest:new:session").code, "QueueFull")
            web("POST", "/v1/tasks/%s/release" % task, {"timeout_seconds": 3}, 202)

    def test_bodies_are_read_after_authentication(self):
        start = b"POST /v1/task.list HTTP/1.1\r\nHost: localhost\r\n"
        counted, chunked = b"Content-Length: %d\r\n\r\n" % (32 << 20), b"Transfer-Encoding: chunked\r\n\r\n"
        expect = b"Expect: 100-continue\r\n"

        with serve(workers=0) as (_, web):

            def bytes_read():
                with open("/proc/%d/io" % web.pid, encoding="ascii") as file:
                    return int(re.search(r"rchar: (\d+)", file.read()).group(1))

            def connect():
                return socket.create_connection(("127.0.0.1", web.port), 60)

            # The response neither waits for the body, nor is it lost if the client sends all of it first.
            for head, status in (
                (start, 401),
                (start + b"Authorization: Bearer digest:wrong:key\r\n", 401),
                (start.replace(b"task.list", b"session"), 400),
                (start.replace(b"v1", b"v0"), 404),
            ):
                for rest in (
                    counted,
                    expect + counted,
                    counted + bytes(32 << 20),
                    chunked + b"2000000\r\n",
                    chunked + b"1\r\nx\r\n" * 1000000,
                    chunked + b"1;" + b"x" * 5000000,
                ):
                    before = bytes_read()
                    with connect() as sock:
                        sock.sendall(head + rest)
                        response = b"".join(iter(lambda sock=sock: sock.recv(65536), b""))
                    self.assertRegex(response, rb"(?s)^HTTP/1.1 %d .*Connection: close" % status)
                    self.assertLess(bytes_read() - before, 100000, head + rest[:50])
            # Input behind a response that is not ready stays in the socket.
            task = web.submit(HELD)["id"]
            credential = b"Authorization: Bearer %s\r\n" % KEY.encode()
            with connect() as sock:
                before = bytes_read()
                sock.sendall(
                    b"GET /v1/tasks/%s?wait=1h HTTP/1.1\r\nHost: localhost\r\n%s\r\n" % (task.encode(), credential)
                )
                sock.setblocking(False)
                for _ in range(20):
                    with contextlib.suppress(BlockingIOError):
                        sock.send(start + counted + bytes(100000))
                    web("GET", "/v1/queues", token=None, status=401)
                self.assertLess(bytes_read() - before, 100000)
            # An accepted request is invited to send its body, and its connection can be used again.
            body = b"{}".ljust(900000)
            chunks = b"".join(
                b"%x\r\n%s\r\n" % (len(piece), piece) for piece in (body[:1], body[1:5000], body[5000:], b"")
            )
            with connect() as sock:
                for rest, data in ((b"Content-Length: %d\r\n\r\n" % len(body), body), (chunked, chunks)) * 2:
                    sock.sendall(start + credential + expect + rest)
                    self.assertEqual(sock.recv(100), b"HTTP/1.1 100 Continue\r\n\r\n")
                    sock.sendall(data)
                    response = http.client.HTTPResponse(sock)
                    response.begin()
                    self.assertEqual((response.status, len(json.load(response)["items"])), (200, 1))

    def test_unread_responses_do_not_fill_the_kernel(self):
        with serve(workers=0) as (_, web), socket.create_connection(("127.0.0.1", web.port)) as sock:
            sock.sendall(b"GET /v1/openapi.json HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n" * 30)
            self.assertEqual(sock.recv(12, socket.MSG_WAITALL), b"HTTP/1.1 200")
            for _ in range(30):  # requests take turns, so the server has written all that it can afterwards
                web("GET", "/v1/openapi.json", token=None)
            with open("/proc/net/tcp", encoding="ascii") as file:
                queued = re.search(r":%04X \S+:%04X 01 (\w+):" % (web.port, sock.getsockname()[1]), file.read())[1]
            self.assertLess(int(queued, 16), 400000)

    def test_ambiguous_framing(self):
        start = b"POST /v1/limit.list HTTP/1.1\r\nHost: localhost\r\n"
        credential = b"Authorization: Bearer %s\r\n" % KEY.encode()
        head = start + credential
        good, last = head + b"Content-Length: 2 \r\n\r\n{}", head + b"Connection: close\r\nContent-Length: 0\r\n\r\n"
        chunked = b"Transfer-Encoding: chunked\r\n\r\n"
        invalid = [
            head + line + b"\r\n\r\n{}"
            for line in (
                b"Content-Length : 2",
                b"Content-Length: +2",
                b"Content-Length: 2\0",
                b"Content-Length:\r\n 2",
                b"Content-Length: 0 2",
                b"Content-Length: 2\nX: y",
                b"Content-Length: \v2",
                b"Transfer-Encoding : chunked",
                b": 2",
            )
        ]
        invalid += [
            head + chunked + body + b"\r\n\r\n"
            for body in (
                b"0x0",
                b"+0",
                b" 0",
                b"0 0",
                b"zz",
                b"\r\n0",
                b"2\r\n{}0",
                b"2\r\n{}\n0",
                b"2;a\n{}\r\n0",
                b"0\r\nX : y",
            )
        ]
        invalid.append(head.replace(b"1.1", b"1.0") + b"Connection: keep-alive\r\n" + chunked + b"0\r\n\r\n")

        with serve(workers=0) as (_, web):

            def statuses(*pieces):
                with socket.create_connection(("127.0.0.1", web.port), 60) as sock:
                    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    for piece in pieces:
                        sock.sendall(piece)
                    return list(
                        map(int, re.findall(rb"HTTP/1\.. (\d+) ", b"".join(iter(lambda: sock.recv(65536), b""))))
                    )

            for request in invalid:
                self.assertEqual(statuses(good + request + last), [200, 400], request)
            extended = (
                head + chunked + b'1;a="b;c"\r\n{\r\n0A\t; d\r\n}         \r\n0;e\r\nContent-Length: 9\r\n\r\n' + last
            )
            self.assertEqual(statuses(extended), [200, 200])
            self.assertEqual(statuses(*(bytes([byte]) for byte in extended)), [200, 200])
            self.assertEqual(statuses(start + chunked + b"0\r\n" + credential + b"\r\n" + last), [401, 200])

    def test_requests_that_expand(self):
        def dry_run(*tasks, **job):
            return {"dry_run": True, "members": True, "job": {"tasks": tasks, **job}}

        with serve(workers=0) as (_, web):
            # The reply would have gigabytes, and its client does not read it.
            unread = web.send(
                "POST",
                "/v1/job.submit",
                dry_run({"array": "1-200000", "argv": ["echo", "x" * 30000]}),
                Accept="application/x-ndjson",
            )
            self.assertEqual(unread.getresponse().status, 200)
            packing = web.send("POST", "/v1/task.submit", {"dry_run": True, "tasks": [{"files": {}}] * 60000})
            web("GET", "/v1/queues")
            packing.close()
            web("POST", "/v1/job.submit", dry_run(*[{}] * 5000, defaults={"argv": ["true"], "stdin": "x" * 60000}), 413)
            web.submit('{"argv":["true"]}' * 5000, "?dry_run=1&env=A=" + "x" * 30000, 413)
            web("POST", "/v1/task.wait", {"ids": [""] * 250000}, 413)
            web("POST", "/v1/task.list", {"name": "*" * 1000}, 400)
            web("POST", "/v1/task.list", {"fields": ["id"] * 1000}, 400)
            web("POST", "/v1/session", {"key": "x" * 10000}, 400, token=None)
            web(
                "POST",
                "/v1/schedule.check",
                {
                    "name": "a",
                    "times": "@daily",
                    "job": {"tasks": [{"items": ["a"] * 200, "argv": ["echo", "x" * 50000]}]},
                },
                413,
            )
            # With searches that take quadratic time, these would not end before the client gives up.
            web.submit({"argv": ["SLURM" * 200000]}, status=413)
            web("POST", "/v1/job.submit", dry_run(*[{"array": "1", "argv": ["echo", "{=" * 30000]}] * 10))
            self.assertEqual(web.terminate(), 0)
            unread.close()

    def test_clients_that_disconnect(self):
        with serve() as (cluster, plain):
            options, context = make_certificate(cluster.folder)
            held = plain.submit(HELD)["id"]
            loud = plain.submit({"argv": ["seq", "1000000"]}, "?wait=1m")["id"]
            requests = [
                ("GET", "/v1/tasks/%s?wait=1h" % held, ""),
                ("GET", "/v1/tasks/%s/output?follow=1" % held, ""),
                ("GET", "/v1/tasks/%s/output" % loud, ""),
                ("HEAD", "/v1/tasks/%s/output" % loud, ""),
                ("GET", "/v1/tasks?scope=all&limit=1", ""),
                ("POST", "/v1/task.output", json.dumps({"id": loud})),
                ("POST", "/v1/queues/default/run?hold=1", "#!/bin/sh\n"),
                ("HEAD", "/v1/events", ""),
                ("POST", "/v1/queues/default/tasks?wait=1h&hold=1", "#!/bin/sh\n"),
                ("GET", "/plain", ""),
                ("GET", events_path(("queue.list", {}), ("task.output", {"id": loud})), ""),
            ]
            for web in plain, Web(cluster, *options, context=context):

                def connect(web=web):
                    sock = socket.create_connection(("127.0.0.1", web.port), 60)
                    return context.wrap_socket(sock, server_hostname="localhost") if web.context else sock

                remaining = []
                for number, (verb, path, body) in enumerate(requests):
                    for token in KEY, "digest:wrong:key", "%s digest:new:%d" % (KEY, number):
                        data = (
                            "%s %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s"
                            % (verb, path, token, len(body), body)
                        ).encode()
                        # Within the request, right after it, with a second one behind it, and after the server has
                        # begun.
                        for sent, close in (
                            (data[:-3], reset),
                            (data, reset),
                            (data * 2, socket.socket.close),
                            (data, None),
                        ):
                            sock = connect()
                            sock.sendall(sent)
                            if close:
                                close(sock)
                            elif token == KEY:
                                remaining.append(sock)
                            else:
                                web("GET", "/v1/queues/default")
                                reset(sock)
                web("GET", "/v1/queues")
                self.assertEqual(web.terminate(), 0)  # with one request of each kind in progress
                for sock in remaining:
                    sock.close()


class Outages(unittest.TestCase):
    def test_zookeeper_stops(self):
        with serve(own_server=True, workers=0) as (cluster, web):
            server = cluster.ensemble.servers[0]
            request = {"tasks": [dict(HELD, idempotency_key="once")], "timeout_seconds": 1}
            events = Events(web, ("queue.list", {}))
            events.until(lambda: events.replies)
            web.submit(dict(HELD, idempotency_key="first"))  # the next one then needs no read before its write
            cluster.ensemble.pause_server(server)
            unknown = web("POST", "/v1/task.submit", request, 504)
            self.assertEqual((unknown.code, unknown["error"]["retry_safe"]), ("OutcomeUnknown", True))
            cluster.ensemble.kill_server(server)
            events.until(lambda: not events.status["connected"])
            self.assertEqual(web("POST", "/v1/task.submit", request, 503).code, "Unreachable")
            late = Events(web, ("queue.list", {}), **web.sign_in())  # its session has never been connected
            late.until(lambda: late.status and not late.status["connected"])
            cluster.ensemble.start_server(server)
            cluster.ensemble.wait_serving()
            web("POST", "/v1/task.submit", dict(request, timeout_seconds=60))
            for stream in events, late:
                stream.until(
                    lambda stream=stream: stream.status["connected"]
                    and stream.replies
                    and stream.replies[0]["items"][0]["held"] == 2
                )
                self.assertEqual(stream.ends, {})
                stream.close()

    def test_server_stops_during_a_stream(self):
        with serve(workers=0) as (_, web):
            response = web.send("POST", "/v1/queues/default/run", TRUE).getresponse()
            self.assertEqual(web.terminate(), 0)
            self.assertFalse(Response(response).complete)

    @stories.slow
    def test_no_session_without_viewers(self):
        with serve(workers=0) as (cluster, web):
            web("GET", "/v1/openapi.json")
            self.assertEqual(count_sessions(cluster, web), 0)
            viewers = [Events(web, ("queue.list", {}), **web.sign_in()) for _ in range(10)]
            for events in viewers:
                events.until(lambda events=events: events.replies)
            self.assertEqual(count_sessions(cluster, web), 1)
            web("GET", "/v1/queues")
            for events in viewers:
                events.close()
            began = time.monotonic()
            cluster.wait(lambda: count_sessions(cluster, web) == 0, 70, "all sessions are closed")
            self.assertGreater(time.monotonic() - began, 55)
            web("GET", "/v1/queues")


@stories.slow
class LargeRequests(unittest.TestCase):
    def test_sizes_in_the_manual(self):
        """See "Limits" in zkq-http(7). This --max-body leaves the limit on memory at its default."""
        with Cluster() as cluster:
            cluster.dispatcher("d1", extra=["--tree-memory=4G"])
            cluster.worker("w1")
            cluster.ready(1).store()
            web = Web(cluster, "--allow-actions", "--max-body=4M")
            files = "for d in $(seq 200); do mkdir $d; (cd $d; seq -f result-%g.txt 1000 | xargs touch); done"
            task = web.submit({"shell": files, "return": ["."]})["id"]
            self.assertEqual(cluster.result(task, 600)["state"], "done")
            listing = web.send("POST", "/v1/task.manifest", {"id": task}, Accept="application/x-ndjson").getresponse()
            self.assertEqual(listing.read().count(b"/result-"), 200000)
            cluster.zkq("queue", "pause", "default")
            web(
                "POST",
                "/v1/job.submit",
                {"dry_run": True, "job": {"tasks": [{"argv": ["gzip", "{}"], "array": "1-1000000"}]}},
            )
            web(
                "POST",
                "/v1/job.submit",
                {"job": {"tasks": [{"argv": ["gzip", "logs/%d.log" % n]} for n in range(60000)]}},
            )
