# SPDX-License-Identifier: Apache-2.0
"""Generates clients for Java and Go with the commands of zkq-http(7), and uses them.

ZKQ_TEST_TOOLS names the directory that generators.py has prepared. "sh tests/run generated-clients" does both.
"""
import contextlib
import http.server
import json
import os
import pathlib
import shutil
import subprocess
import threading
import unittest

from harness import stories
from harness.httpclient import serve
from http_api import generators

GIB = 2**30
# Both programs in clients/ print these lines.
EXPECTED = [
    "waited: done 0 hello",
    "unknown member: later",
    "cancelled by selector: cancelled",
    "cancelled without a body: cancelled",
    "defaults of a job: preview",
    "max_stored_bytes: %d" % (5 * GIB + 1),
    "mem: %d" % (8 * GIB + 1),
    "workers: w1",
    "schedules: nightly",
    "error: 404",
]


def add_member(reply):
    """Adds a member to a reply and to each of its items, as a later version can."""
    for one in reply, *reply.get("items", ()):
        one["added_later"] = "later"
    return reply


@contextlib.contextmanager
def serve_later_version(web):
    """Yields the URL of a proxy whose replies have a member that openapi.json lacks."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def forward(self):
            body = self.rfile.read(int(self.headers["Content-Length"] or 0))
            token = (self.headers["Authorization"] or "").removeprefix("Bearer ")
            response = web(self.command, self.path, body, None, token=token)
            data = response.body if response.json is None else json.dumps(add_member(response.json)).encode()
            self.send_response(response.status)
            self.send_header("Content-Type", response.headers["Content-Type"])
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

        do_GET = do_POST = do_PUT = forward

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield "http://127.0.0.1:%d" % server.server_port
        finally:
            server.shutdown()


@stories.slow
class Clients(unittest.TestCase):
    def setUp(self):
        jar = pathlib.Path(os.environ.get("ZKQ_TEST_TOOLS", ""), generators.JAR).resolve()
        self.assertTrue(jar.exists(), "ZKQ_TEST_TOOLS must name the directory that generators.py has prepared")
        cluster, self.web = self.enterContext(serve())
        self.directory = pathlib.Path(cluster.folder, "client")
        shutil.copytree(generators.HERE / "clients", self.directory)
        (self.directory / generators.JAR).symlink_to(jar)
        self.environment = dict(os.environ, URL=self.web.url, KEY=self.web.token)
        self.environment["JAVA_TOOL_OPTIONS"] = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"  # halves the CPU time
        self.shell(generators.FETCH_SPEC)

    def shell(self, command, **variables):
        done = subprocess.run(
            command,
            shell=True,
            cwd=self.directory,
            env=self.environment | variables,
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, "%s\n%s" % (command, (done.stdout + done.stderr)[-4000:]))
        return done.stdout

    def check_program(self, command):
        with serve_later_version(self.web) as url:
            self.assertEqual(self.shell(command, URL=url).splitlines(), EXPECTED)

    def test_java(self):
        self.shell(generators.GENERATE_JAVA)
        self.shell(generators.BUILD_JAVA)
        (self.directory / "Hello.java").write_text(generators.HELLO_SOURCE, "utf-8")
        command, _, output = generators.HELLO_SESSION.removeprefix("$ ").partition("\n")
        self.assertEqual(self.shell(command), output)
        self.check_program(command.replace("Hello.java", "Check.java"))

    def test_go(self):
        self.shell(generators.GENERATE_GO)
        self.shell(generators.ADD_GO_MODULES)
        self.check_program("go run .")
