# SPDX-License-Identifier: Apache-2.0
"""What is particular to "zkq --url": the choice of the server, trust, and lost connections.

The stage "over-http" of tests/run checks that the commands behave as usual, by running their tests through zkq web.
"""
import concurrent.futures
import contextlib
import ctypes
import hashlib
import http.server
import importlib.util
import itertools
import json
import os
import random
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest

from harness import stories
from harness.httpclient import Web, serve
from harness.manpages import python_environment
from harness.proxy import DOWN, UP, Forwarder
from harness.recipes import read, write
from harness.stories import schema
from http_api.test_access import make_certificate
from http_api.test_routes import gated, open_gate

NOWHERE = "127.0.0.1:1"
PIPELINE = """name: sums
stages:
  split: {shell: echo split; echo x >>LEDGER; split -d -a1 -n 3 data part, send: data, return: part?}
  sum: {array: 0-2, receive: split, shell: "seq 20000; tac part{} >out{}", return: "out{}"}
"""
PYTHON_PROGRAM = """import os, zkq
print(len(zkq.Client().run(["seq", "1000000"], check=True).output()))
with zkq.Executor() as executor:
    print([len(value) for value in executor.map(lambda data: data[::-1], [b"x", os.urandom(3000000)])])
"""
# Pauses a call that waits for the server. Its next message, at the latest a heartbeat, may wake the caller only once.
PAUSING_PROGRAM = """import ctypes, json, select, sys
from zkq._library import _ItemFunction, _load_library, _Options, _ReplyFunction
library, handle, call, items = _load_library(), ctypes.c_void_p(), ctypes.c_void_p(), []
on_item = _ItemFunction(lambda context, item: items.append(item))
def dispatch_if_readable(seconds):
    readable = select.select([library.zkq_fd(handle)], [], [], seconds)[0]
    library.zkq_dispatch(handle)
    return readable
assert library.zkq_open(_Options(), handle) == 0
request = json.dumps({"id": sys.argv[1], "follow": True}).encode()
library.zkq_call(handle, b"task.output", request, on_item, _ReplyFunction(), None, call)
while not items or library.zkq_timeout(handle) == 0:
    dispatch_if_readable(0.01)
library.zkq_call_pause(call, 1)
assert dispatch_if_readable(60)
assert not all(dispatch_if_readable(0) for _ in range(100)), "the caller spins"
"""


class Remote:
    """Runs commands that can reach only zkq web, through a forwarder that survives its restart."""

    def __init__(self, cluster, web):
        self.cluster, self.web = cluster, web
        self.forwarder = Forwarder(lambda: ("127.0.0.1", self.web.port))
        self.environment = dict(cluster.environment, ZKQ_ZK=NOWHERE, ZKQ_URL="http://" + self.forwarder.endpoint)

    def start(self, *arguments, cwd=None, **variables):
        return subprocess.Popen(
            self.cluster.program("zkq") + list(arguments),
            env=dict(self.environment, **variables),
            cwd=cwd or self.cluster.folder,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def __call__(self, *arguments, **more):
        return finish(self.start(*arguments, **more))

    def restart(self, stop):
        stop(self.web)
        self.web = Web(self.cluster)
        self.forwarder.forward()


def finish(process):
    """Returns the exit status, the rest of standard output, and standard error."""
    with process, concurrent.futures.ThreadPoolExecutor() as executor:
        errors = executor.submit(process.stderr.read)
        output = process.stdout.read()
        return process.wait(), output, errors.result()


@contextlib.contextmanager
def listen(handler):
    """Yields the port of an HTTP server with this handler class."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


class Case(unittest.TestCase):
    def serve(self, *options, **more):
        self.cluster, self.web = self.enterContext(serve(*options, **more))
        self.zkq = Remote(self.cluster, self.web)

    def expect(self, outcome, status, message=""):
        self.assertEqual(outcome[0], status, outcome)
        self.assertIn(message, outcome[2])
        return outcome[1]

    def list_tasks(self, *options):
        return json.loads(self.cluster.zkq("status", "--all", "--json", *options).stdout)["items"]


class Choice(Case):
    @stories.short
    def test_commands(self):
        self.serve()
        url, folder = self.zkq.environment["ZKQ_URL"], self.cluster.folder
        write(folder + "/job.sh", "#!/bin/sh\ntac in >out; echo done; exit $1\n", 0o755)
        write(folder + "/in", "1\n2\n")
        self.assertEqual(self.expect(self.zkq("run", "--send=in", "--return=out", "./job.sh", "0"), 0), "done\n")
        self.assertEqual(read(folder + "/out"), "2\n1\n")
        self.expect(self.zkq("--url", url + "/", "run", "--send=in", "./job.sh", "3", ZKQ_URL=""), 3)
        self.assertRegex(self.list_tasks()[0]["submitter"], r"^[^ ]+@[^ ]+ \(HTTP, key admin\)$")
        self.expect(self.zkq("status", ZKQ_AUTH="digest:ci:wrong"), 77, "not an access key of this tree")
        self.expect(self.zkq("status", ZKQ_AUTH=""), 77, "no key")
        link = "--url=%s/#key=%s" % (url, self.web.link_key)
        self.expect(self.zkq("submit", link, "true"), 77, "read-only")
        self.expect(self.zkq("cron", "show", link, "missing"), 1, "--url=%s/" % url)
        self.assertNotIn(self.web.link_key, self.zkq("cron", "show", link, "missing")[2])
        self.expect(self.zkq("ping", "--url="), 69, "cannot reach ZooKeeper")

    def test_the_stronger_source_wins(self):
        self.serve(workers=0)
        url, hosts = self.zkq.environment["ZKQ_URL"], self.cluster.ensemble.connect_string
        config = self.cluster.folder + "/zkq.conf"
        write(config, "[client]\nurl = %s\n[zookeeper]\nzk = %s\n" % (url, NOWHERE))
        self.expect(self.zkq("ping", "-c", config, ZKQ_URL="", ZKQ_ZK=""), 0)
        self.expect(self.zkq("ping", "-c", config, ZKQ_URL=""), 69, "cannot reach ZooKeeper")
        self.expect(self.zkq("ping", "--zk", hosts, ZKQ_URL="http://" + NOWHERE), 0)
        self.expect(self.zkq("ping", "--url=http://" + NOWHERE, ZKQ_ZK=hosts), 69, "cannot reach http://" + NOWHERE)
        self.expect(self.zkq("ping", "--zk", hosts, "--url", url), 64, "cannot be combined")
        self.expect(self.zkq("ping", "--root=/other"), 64, "--root cannot be used")
        self.expect(self.zkq("admin", "fsck", ZKQ_ZK=hosts), 0)
        self.expect(self.zkq("admin", "fsck", ZKQ_ZK=""), 64, "cannot use a URL")
        self.assertNotIn("secret", self.expect(self.zkq("--check-config", ZKQ_URL=url + "/#key=secret"), 0))
        for variables, loaded in ({}, True), ({"ZKQ_URL": "", "ZKQ_ZK": hosts}, False):
            self.assertEqual("libcurl" in self.zkq("ping", LD_DEBUG="files", **variables)[2], loaded)

    @unittest.skipUnless(importlib.util.find_spec("cloudpickle"), "python3-cloudpickle is missing")
    def test_python_uses_the_url(self):
        self.serve()
        self.cluster.store()
        done = subprocess.run(
            [sys.executable, "-Bc", PYTHON_PROGRAM],
            env=dict(self.zkq.environment, **python_environment()),
            cwd=self.cluster.folder,
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual((done.returncode, done.stdout), (0, "6888896\n[1, 3000000]\n"), done.stderr)

    def test_older_server_is_named(self):
        """The server seems not to know the member "reason", because a proxy renames it in both directions."""

        class Renamer(Forwarder):
            def pass_on(self, pair, way, data):
                names = (b'"reason"', b'"future"') if way == UP else (b"'future'", b"'reason'")
                return super().pass_on(pair, way, data.replace(*names))

        self.serve(workers=0)
        url = "http://" + self.enterContext(Renamer(("127.0.0.1", self.web.port))).endpoint
        outcome = self.zkq("queue", "pause", "--reason=repair", "default", ZKQ_URL=url)
        self.expect(outcome, 64, "zkq-web is too old for the parameter 'reason'; upgrade zkq-web to version ")
        self.expect(self.zkq("queue", "pause", "default", ZKQ_URL=url), 0)

        program = "import sys, zkq; zkq.Client(sys.argv[1]).call('queue.pause', queue='default', reason='repair')"
        done = subprocess.run(
            [sys.executable, "-Bc", program, url],
            env=dict(self.zkq.environment, **python_environment()),
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertRegex(done.stderr, "Invalid: queue.pause has no parameter 'reason'.*upgrade zkq-web")

    def test_files_cannot_choose_the_url(self):
        self.serve(workers=0)
        for name, text in (
            ("a.sh", "#!/bin/sh\n#ZKQ --url=https://%s\n"),
            ("b.sh", "#!/bin/sh\n#ZKQ --ca-file=%s\n"),
            ("a.yaml", "url: https://%s\nstages: {a: {shell: 'true'}}\n"),
            ("b.yaml", "stages: {a: {shell: 'true', url: 'https://%s'}}\n"),
        ):
            write(self.cluster.folder + "/" + name, text % NOWHERE, 0o755)
            self.assertIn(self.zkq("submit", "./" + name)[0], (64, 65), name)
        self.assertEqual(self.list_tasks(), [])


class Trust(Case):
    def test_certificates_and_proxies(self):
        self.serve(workers=0)
        folder, requests = self.cluster.folder, []
        secure = Web(self.cluster, *make_certificate(folder)[0], "--allow-host=other.localhost")
        url = "https://localhost:%d" % secure.port
        self.expect(self.zkq("ping", ZKQ_URL=url), 78, "--ca-file")
        self.expect(self.zkq("ping", ZKQ_URL=url, SSL_CERT_FILE="cert.pem"), 0)
        self.expect(
            self.zkq("ping", "--ca-file=cert.pem", ZKQ_URL=url.replace("//", "//other.")), 78, "other.localhost"
        )
        self.expect(self.zkq("ping", "--ca-file=missing.pem", ZKQ_URL=url), 78, "missing.pem")
        for refused in (
            "http://192.0.2.1",
            "http://localhost.example.org",
            "http://127.0.0.1.example.org",
            "http://127.0.0.1:1@192.0.2.1",
            "http://[::1]@192.0.2.1",
            "ftp://localhost",
            "localhost",
            "https://",
        ):
            self.expect(self.zkq("ping", ZKQ_URL=refused), 78, "cannot use the URL")

        class Proxy(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                requests.append(self.path)
                self.rfile.read(int(self.headers["Content-Length"]))
                self.send_response(307)
                self.send_header("Location", "/elsewhere")
                self.end_headers()

            def do_CONNECT(self):
                requests.append(self.path)
                self.send_response(200)
                self.end_headers()
                with socket.create_connection(("127.0.0.1", secure.port)) as server:
                    threading.Thread(target=relay, args=(server, self.connection), daemon=True).start()
                    relay(self.connection, server)

        def relay(source, destination):
            with contextlib.suppress(OSError):
                while data := source.recv(65536):
                    destination.sendall(data)

        with listen(Proxy) as port:
            proxy = "http://127.0.0.1:%d" % port
            self.expect(self.zkq("ping", ZKQ_URL=proxy), 78, "redirects are not followed")
            self.expect(self.zkq("ping", "--ca-file=cert.pem", ZKQ_URL=url, https_proxy=proxy, no_proxy="x"), 0)
            self.expect(self.zkq("ping", http_proxy=proxy, no_proxy="x"), 0)  # it must not see the key
        self.assertEqual(requests, ["/v1/calls/cluster.ping", "localhost:%d" % secure.port])

    @stories.sanitized
    def test_no_method_opens_a_local_path(self):
        """Gives every parameter of every method the path of a file, or a descriptor of the server."""
        self.serve(workers=0)
        self.cluster.store()
        self.cluster.submit("true")  # so that the queue cannot be removed
        directory, piece = self.cluster.folder + "/private", b"a stored piece"
        path, sha256 = directory + "/file", hashlib.sha256(piece).hexdigest()
        write(path, "#!/bin/sh\n", 0o755)
        self.web("PUT", "/v1/queues/default/pieces/" + sha256, piece, None)
        libc = ctypes.CDLL(None)
        events = self.enterContext(open(libc.inotify_init1(os.O_NONBLOCK), "rb", buffering=0))
        libc.inotify_add_watch(events.fileno(), directory.encode(), 0xFFF)
        task = {"argv": [path], "stdout": path, "cwd": directory, "hold": True}
        others = [
            dict(task, **{name: value})
            for name in ("send", "files", "script", "stdin", "env_file")
            for value in (path, [path])
        ]
        values = {
            "string": [path],
            "integer": [2],
            "object": [task, {"tasks": [task]}, *others],
            "array": [[path], [{"path": path}], [task], *([other] for other in others)],
        }
        valid = {
            "task": task,
            "sha256": sha256,
            "fd": 2,
            "queue": "default",
            "name": "x",
            "id": "default.0.aaaaaaaaaaaa",
            "job": {"tasks": [task]},
            "tasks": [task],
            "max": 1,
        }
        requests = {method: schema.schema_of(method, "request") for method in schema.OPERATIONS}
        self.assertLess({"task.attach", "input.get", "job.submit"}, set(requests))

        def call(method, request):
            request = dict(request, timeout_seconds=0.05)
            watch = {"method": method, "request": request}
            for route, body in (
                (method, request),
                ("calls/" + method, "C 0 %s\n" % json.dumps(request)),
                ("calls/cluster.watch", "C 0 %s\n" % json.dumps(watch)),
            ):
                with contextlib.closing(self.web.send("POST", "/v1/" + route, body)) as connection:
                    connection.getresponse().readline()

        for method, request in requests.items():
            request = schema.resolve(request)
            required = {name: valid.get(name, path) for name in request.get("required", ())}
            for name, one in request.get("properties", {}).items():
                for value in values.get(str(schema.resolve(one).get("type")), ()):
                    call(method, {**required, name: value})
        self.assertIsNone(events.read(4096))
        self.assertNotIn(piece.decode(), self.web.log())
        self.expect(self.zkq("submit", "--dry-run", "--send", path, "true"), 0)
        self.assertTrue(events.read(4096))


class ForgedReplies(Case):
    def relay(self, changes):
        """Returns the URL of a server that passes calls on to zkq-web, and replaces texts in the replies."""
        web = self.web

        class Relay(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                request = self.rfile.read(int(self.headers["Content-Length"]))
                with contextlib.closing(web.send("POST", self.path, request)) as connection:
                    reply = connection.getresponse()
                    body = reply.read()
                for old, new in changes.items():
                    body = body.replace(old.encode(), new.encode())
                self.send_response(reply.status)
                self.send_header("Content-Type", reply.getheader("Content-Type"))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        return "http://127.0.0.1:%d" % self.enterContext(listen(Relay))

    def test_server_chooses_no_stored_pattern(self):
        self.serve()
        project, changes = self.cluster.folder + "/project", {'"out"': '"bin"', '"out/': '"bin/'}
        place = {"cwd": project, "ZKQ_URL": self.relay(changes)}
        os.makedirs(project + "/bin")
        write(project + "/bin/a", "mine")
        for options in [], ["--array=1"]:
            command = *options, "--return=out", "--shell=test $OK; mkdir out; echo 1 >out/a"
            task = self.expect(self.zkq("submit", "--wait", *command, **place), 1).strip()
            self.expect(self.zkq("cron", "set", "stored", "--at=@yearly", "--tz=UTC", *command, **place), 0)
            for start in ["retry", task], ["cron", "run", "stored"]:
                status, _, errors = self.zkq(*start, "-f", "-eOK=1", **place)
                self.assertEqual((status, read(project + "/bin/a")), (125, "mine"), errors)
                self.assertIn("changed elsewhere", errors)

    def test_server_chooses_no_item(self):
        self.serve()
        folder, changes = self.cluster.folder, {}
        url = self.relay(changes)
        write(folder + "/list", "result\n")
        command = "--each=list", "--return={}", "--shell=test $OK; printf task >{}"
        for name, status, contents in ("victim", 125, "mine"), ("result", 0, "task"):
            changes.update({'["result"]': '["%s"]' % name, '"path":"result"': '"path":"%s"' % name})
            job = self.expect(self.zkq("submit", "--wait", *command), 1).strip()
            for start in ["run", *command], ["retry", "-f", job]:
                write(folder + "/" + name, "mine")
                self.expect(self.zkq(*start, "-eOK=1", ZKQ_URL=url), status)
                self.assertEqual(read(folder + "/" + name), contents)

    def test_added_stage_declares_nothing(self):
        self.serve()
        folder, changes = self.cluster.folder, {}
        url = self.relay(changes)
        write(
            folder + "/p.yaml",
            "stages: {a: {items: [x], env: {OUT: 'resul{}'}, return: $OUT, shell: 'printf task >$OUT; : {}'}}",
        )
        write(folder + "/victim", "mine")
        self.expect(self.zkq("run", "p.yaml", ZKQ_URL=url), 0)
        self.assertEqual(read(folder + "/resulx"), "task")
        changes['"resulx"'] = '"victim"'
        for fields in {"env": {"OUT": "victim"}}, {"options": {"env": {"OUT": "victim"}}}:
            stage = json.dumps({"numbers": "2", "task": {"v": 1, "argv": ["true"], **fields}})
            changes['"stages":[{"'] = '"stages":[%s,{"' % stage
            status, _, errors = self.zkq("run", "p.yaml", ZKQ_URL=url)
            self.assertEqual((status, read(folder + "/victim")), (125, "mine"), errors)
            self.assertIn("not requested", errors)

    def test_server_chooses_no_path_or_mode(self):
        self.serve()
        home, changes = self.cluster.folder + "/home", {}
        url = self.relay(changes)
        os.makedirs(home + "/project")
        command = "--return=out", "--shell=mkdir out; cd out; echo 1 >a; echo 2 >b"
        task = self.expect(self.zkq("submit", "--wait", *command), 0).strip()
        write(self.cluster.folder + "/job.sh", "#!/bin/sh\n", 0o755)
        self.expect(self.zkq("cron", "set", "yearly", "--at=@yearly", "--tz=UTC", "./job.sh"), 0)

        def refused(old, new, message, *arguments):
            changes.clear()
            changes[old] = new
            status, _, errors = self.zkq(*arguments, cwd=home + "/project", ZKQ_URL=url)
            self.assertGreater(status, 0, (new, errors))
            self.assertIn(message, errors)
            self.assertEqual([name for _, _, names in os.walk(home) for name in names], [], new)

        for old, new in (
            ("out/a", "out/../../a"),
            ("out/a", home + "/a"),
            ("out/a", "out/b"),
            ("out/a", "out/c"),
            ("out/b", "out/a/b"),
            ('"mode":420', '"mode":2541'),
            ('"mode":493', '"mode":1023'),
            ('"file"', '"link"'),
            ('"type"', '"other"'),
            ('"path"', '"other"'),
            ('"size":2', '"size":-2'),
        ):
            refused(old, new, "invalid list of files", "get", "--trust-file", task)
        refused("out/a", "out/../../a", "invalid list of files", "run", *command)
        refused('"out', '"bin', "was not requested", "run", "--array=1", *command)
        refused('"yearly"', '"../../yearly"', "leads out of the directory", "cron", "export", "all.yaml")
        changes.clear()
        self.expect(self.zkq("run", "--array=1", *command, cwd=home + "/project", ZKQ_URL=url), 0)
        self.assertEqual(read(home + "/project/out/b"), "2\n")


class Limits(Case):
    def test_variables_count_for_each_stage(self):
        self.serve()
        write(self.cluster.folder + "/lines", "".join("echo %d\n" % i for i in range(400)))
        job = self.expect(self.zkq("submit", "--hold", "--commands=lines"), 0).strip()
        self.expect(self.zkq("cancel", job), 0)
        self.zkq("wait", job)
        self.expect(self.zkq("cron", "set", "wide", "--at=@yearly", "--tz=UTC", "--commands=lines"), 0)
        for start in ["retry", job], ["cron", "run", "wide"]:
            errors = self.zkq(*start, "--dry-run", *("-eA%d=x" % i for i in range(5000)))[2]
            self.assertIn("the request expands to more than", errors)

    def test_advice_about_the_server_is_not_a_command(self):
        """zkq adds --url to the commands that a message proposes."""
        self.serve(workers=0)
        write(self.cluster.folder + "/commands", "".join("echo %d\n" % number for number in range(5000)))
        variables = ["--env=V%d=1" % number for number in range(1000)]
        outcome = self.zkq(
            "submit", "--url", self.web.url, "--timeout=2m", "--dry-run", "--commands=commands", *variables
        )
        self.expect(outcome, 65, "if it goes through zkq-web, raise the server's --max-body")


class Outages(Case):
    def lose_reply(self, arguments, has_run, method=b""):
        """Kills the server after it has run a request, whose reply the client does not get. If a method is given, the
        client gets the replies to its earlier requests."""
        forwarder, pass_on = self.zkq.forwarder, self.zkq.forwarder.pass_on

        def swallow_after_method(pair, way, data):
            if way == UP and method in data:
                forwarder.swallow(DOWN)
            return pass_on(pair, way, data)

        forwarder.pass_on = swallow_after_method
        process = self.zkq.start(*arguments, "--timeout=2m")
        self.cluster.wait(has_run, 60, "the request has run")
        forwarder.pass_on = pass_on
        self.zkq.restart(Web.kill)
        return finish(process)

    def test_lost_reply(self):
        self.serve(workers=0)
        for name, options in ("task", ()), ("job", ("--array=1-3",)):
            status, output, errors = self.lose_reply(
                ("submit", "--json", *options, "--name", name, "--shell=true"), lambda: self.list_tasks("-n", name)
            )
            self.assertEqual((status, len(self.list_tasks("-n", name))), (0, 1), errors)
            self.assertIn(self.list_tasks("-n", name)[0]["id"], output)
            self.assertIn('"existed":false', output)
        self.cluster.zkq("cron", "set", "yearly", "--at=0 0 1 1 *", "--", "true")
        outcome = self.lose_reply(("cron", "run", "yearly"), lambda: self.list_tasks("-n", "yearly"), b"schedule.run")
        self.expect(outcome, 75, "outcome unknown")
        self.assertEqual(len(self.list_tasks("-n", "yearly")), 1)

    def test_connection_is_closed_within_the_header(self):
        """Such a response must not pass for a refusal, after which the caller would submit the task again."""
        self.serve(workers=0)
        header = b"HTTP/1.1 200 OK\r\nCache-Control: no-store\r\nContent-Type: application/x-ndjson\r\n\r\n"
        program = "import sys, zkq\ntry: zkq.Client(sys.argv[1]).call('queue.pause', queue='q')\nexcept zkq.OutcomeUnknown: sys.exit(75)"

        class Server(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                self.wfile.write(header[:length])

        with listen(Server) as port:
            url = "http://127.0.0.1:%d" % port
            for length in range(0, len(header) + 1, 6):
                self.expect(self.zkq("queue", "pause", "q", ZKQ_URL=url), 75, "outcome unknown")
                self.assertEqual(
                    subprocess.call(
                        [sys.executable, "-Bc", program, url], env=dict(self.zkq.environment, **python_environment())
                    ),
                    75,
                    length,
                )

    def test_lost_reply_to_a_batch(self):
        self.serve(workers=0)
        forwarder, pass_on = self.zkq.forwarder, self.zkq.forwarder.pass_on

        def swallow_after_validation(pair, way, data):
            if b'"dry_run":false' in data:
                forwarder.swallow(DOWN)
            return pass_on(pair, way, data)

        forwarder.pass_on = swallow_after_validation
        write(self.cluster.folder + "/lines", '{"noop":true}\n' * 2)
        submit = self.zkq.start("submit", "--timeout=2m", "--stream=lines")
        self.cluster.wait(self.list_tasks, 60, "the batch is accepted")
        self.zkq.restart(Web.kill)
        self.expect(finish(submit), 75, "outcome unknown")
        self.assertEqual(len(self.list_tasks()), 2)

    @stories.sanitized
    def test_following_across_restarts(self):
        self.serve()
        write(self.cluster.folder + "/job.sh", gated(self.cluster, "echo one; echo err >&2", "echo two; exit 3"), 0o755)
        run = self.zkq.start("run", "-q", "./job.sh")
        self.assertEqual(run.stdout.readline(), "one\n")
        task = self.list_tasks()[0]["id"]
        wait = self.zkq.start("wait", "--timeout=5m", "--json", task)
        for stop in Web.terminate, Web.kill:
            self.cluster.wait(lambda: len(self.zkq.forwarder.pairs) >= 2, 60, "both commands are connected")
            self.zkq.restart(stop)
        open_gate(self.cluster)
        self.assertEqual(finish(run), (3, "two\n", "err\n"))
        self.assertEqual(self.expect(finish(wait), 3).count(task), 1)

    def test_attempts_end_during_an_outage(self):
        """The outage ends while the last attempt runs, or after it."""
        self.serve()
        script = (
            "echo one$ZKQ_ATTEMPT; until [ -e %s/{0} ]; do sleep 0.05; done; echo two$ZKQ_ATTEMPT" % self.cluster.folder
        )
        for name in "running", "ended":
            (task,) = self.cluster.submit(
                "--retries=2",
                "--retry-delay=1ms",
                "--shell",
                "[ $ZKQ_ATTEMPT = 3 ] || { %s; exit 1; }; %s" % (script.format(name + "1"), script.format(name + "3")),
            )
            logs = self.zkq.start("logs", "--follow", task)
            self.assertEqual(logs.stdout.readline(), "one1\n")
            self.zkq.forwarder.cut()
            write("%s/%s1" % (self.cluster.folder, name), "")
            self.cluster.wait(lambda: self.cluster.zkq("logs", task).stdout == "one3\n", 60, "the last attempt runs")
            lines = []
            if name == "running":
                self.zkq.forwarder.forward()
                lines = [*itertools.takewhile("one3\n".__ne__, logs.stdout), "one3\n"]
            write("%s/%s3" % (self.cluster.folder, name), "")
            self.cluster.result(task)
            self.zkq.forwarder.forward()
            status, output, errors = finish(logs)
            self.assertEqual((status, "".join(lines) + output), (0, "two1\none2\ntwo2\none3\ntwo3\n"), errors)
            self.assertEqual(errors, "zkq logs: started again, attempt 2\nzkq logs: started again, attempt 3\n")

    def test_every_response_is_cut(self):
        """A transfer continues where it was, and fails if it makes no progress."""
        self.serve()
        self.cluster.store()
        forwarder, pass_on, limit = self.zkq.forwarder, self.zkq.forwarder.pass_on, 700000

        def limit_each_response(pair, way, data):
            if way == UP:
                forwarder.reset_after(limit, DOWN)
            data, is_cut = pass_on(pair, way, data)
            pair.closing |= is_cut  # a reset would discard the bytes that a slow client has yet to receive
            return data, False

        forwarder.pass_on = limit_each_response
        numbers = "".join("%d\n" % n for n in range(1, 300001))
        status, output, errors = self.zkq("run", "-q", "--return=out", "--shell=seq 300000 | tee out; seq 300000 >&2")
        self.assertEqual(status, 0, errors[-300:])
        self.assertTrue(output == errors == read(self.cluster.folder + "/out") == numbers, errors[-300:])
        limit = 10000
        write(self.cluster.folder + "/zkq.conf", "[client]\ntimeout = 2s\n")
        self.expect(self.zkq("get", "-c", "zkq.conf", "--directory=again", "last"), 69, "no reply from")

    @stories.slow
    def test_download_outlasts_silence(self):
        """With --timeout, it gives up instead, and names the command that repeats it."""
        self.serve()
        write(self.cluster.folder + "/zkq.conf", "[client]\ntimeout = 2s\n")
        command = "run", "-c", "zkq.conf", "--return=out", "--shell=seq 500000 >out"
        numbers = "".join("%d\n" % n for n in range(1, 500001))
        self.zkq.forwarder.swallow_after(1 << 20, DOWN)
        run = self.zkq.start(*command)
        self.assertTrue(any("waiting to continue the download" in line for line in run.stderr))
        self.zkq.forwarder.forward()
        self.expect(finish(run), 0)
        self.assertTrue(read(self.cluster.folder + "/out") == numbers)

        os.remove(self.cluster.folder + "/out")
        self.zkq.forwarder.swallow_after(1 << 20, DOWN)
        outcome = self.zkq(*command, "--timeout=15s")
        self.expect(outcome, 125, "run 'zkq get ")
        self.zkq.forwarder.forward()
        self.expect(self.zkq(*re.search("run 'zkq (.*)'", outcome[2])[1].split()), 0)
        self.assertTrue(read(self.cluster.folder + "/out") == numbers)

    def test_zookeeper_is_down(self):
        """The reference is the same command with a direct connection. Commands that wait survive the outage."""
        self.serve(own_server=True)
        ensemble = self.cluster.ensemble
        write(self.cluster.folder + "/job.sh", gated(self.cluster, "echo one", "echo two; exit 3"), 0o755)
        run = self.zkq.start("run", "-q", "./job.sh")
        self.assertEqual(run.stdout.readline(), "one\n")
        ensemble.kill_server(ensemble.servers[0])
        self.cluster.wait(lambda: self.zkq("status", "--timeout=1s")[0] != 0, 60, "the server notices the outage")
        for command in "status", "cron list", "submit --name=refused --shell=true":
            arguments = (*command.split(), "--timeout=2s")
            self.expect(self.zkq(*arguments), self.cluster.zkq(*arguments).returncode, "ZooKeeper")
        submit = self.zkq.start("submit", "--timeout=2m", "--name=patient", "true")
        ensemble.start_server(ensemble.servers[0])
        self.expect(finish(submit), 0)
        open_gate(self.cluster)
        self.assertEqual(self.expect(finish(run), 3), "two\n")
        self.assertEqual(sorted(task["name"] for task in self.list_tasks()), ["job.sh", "patient"])

    def test_watch_resumes(self):
        self.serve(workers=0)
        (before,) = self.cluster.submit("true")
        with self.zkq.start("status", "--watch=100ms", "--json") as watch:
            self.assertIn(before, watch.stdout.readline())
            self.zkq.restart(Web.kill)
            (after,) = self.cluster.submit("true")
            self.assertTrue(any(after in line for line in watch.stdout))
            watch.terminate()
            self.assertIn("the connection is lost", watch.stderr.read())

    def test_calls_that_cannot_resume(self):
        """A repetition would show other lines, or would miss a task that has failed during the outage."""
        self.serve()
        (task,) = self.cluster.submit("--shell", gated(self.cluster, "echo one", "echo two; exit 3"))
        logs = self.zkq.start("logs", "--follow", "--lines=1", task)
        self.assertEqual(logs.stdout.readline(), "one\n")
        self.zkq.restart(Web.kill)
        self.assertEqual(self.expect(finish(logs), 69, "no reply from"), "")
        self.zkq.forwarder.swallow(DOWN)
        wait = self.zkq.start("wait", "--state=running", "--timeout=5m")
        self.cluster.wait(lambda: self.zkq.forwarder.swallowed, 60, "the server has responded")
        open_gate(self.cluster)
        self.cluster.result(task)
        self.zkq.restart(Web.kill)
        self.expect(finish(wait), 125, "no reply from")

    def test_slow_reader(self):
        """A reader that blocks for longer than the timeout, while the server restarts, gets all output."""
        self.serve()
        self.expect(self.zkq("submit", "--wait", "seq", "3000000"), 0)
        write(self.cluster.folder + "/zkq.conf", "[client]\ntimeout = 5s\n")
        logs = self.zkq.start("logs", "-c", "zkq.conf", "last")
        self.assertEqual(logs.stdout.readline(), "1\n")
        self.zkq.restart(Web.kill)
        time.sleep(8)  # a lower bound: longer than the timeout and two heartbeats
        self.assertTrue(self.expect(finish(logs), 0) == "".join("%d\n" % n for n in range(2, 3000001)))

    def test_paused_call_is_idle(self):
        self.serve()
        (task,) = self.cluster.submit("--shell", gated(self.cluster, "echo one", "true"))
        subprocess.run(
            [sys.executable, "-Bc", PAUSING_PROGRAM, task],
            env=dict(self.zkq.environment, **python_environment()),
            check=True,
            timeout=120,
        )

    def test_interrupt_cancels_the_task(self):
        self.serve()
        run = self.zkq.start("run", "--shell=echo started; sleep 1000")
        self.assertEqual(run.stdout.readline(), "started\n")
        run.send_signal(signal.SIGINT)
        self.assertGreater(finish(run)[0], 128)
        self.assertEqual(self.list_tasks()[0]["state"], "cancelled")

    def test_lost_cancellation(self):
        """A proxy accepts the whole request although the server is down. Only a complete id is safe to send again."""
        self.serve()
        (task,) = self.cluster.submit("--name=sleeper", "sleep", "1000")
        pass_on, losses = self.zkq.forwarder.pass_on, []

        def lose_cancellation(pair, way, data):
            return losses.pop() if losses and b"the reason" in data else pass_on(pair, way, data)

        self.zkq.forwarder.pass_on = lose_cancellation
        for target, status in ("--name=sleeper", 75), (task, 0):
            losses.append((b"", True))
            self.expect(self.zkq("cancel", "--timeout=2m", "--reason=the reason", target), status)
            self.assertEqual(losses, [])
        (task,) = self.cluster.submit("sleep", "1000")
        self.expect(self.lose_reply(("cancel", task), lambda: self.cluster.state(task) == "cancelled"), 0)

    def test_interrupt_comes_too_late(self):
        """The task succeeds while its cancellation cannot be sent, and its file is not written."""
        self.serve()
        run = self.zkq.start("run", "--return=out", "--shell", gated(self.cluster, "echo started", "echo >out"))
        self.assertEqual(run.stdout.readline(), "started\n")
        self.zkq.forwarder.cut()
        run.terminate()
        self.assertTrue(any("cancelling" in line for line in run.stderr))
        open_gate(self.cluster)
        self.assertEqual(self.cluster.result(self.list_tasks()[0]["id"])["state"], "done")
        self.zkq.forwarder.forward()
        self.expect(finish(run), 143)

    def test_submission_without_a_reply(self):
        self.serve(workers=0)
        for name, options in ("task", ()), ("job", ("--array=1-3",)):
            self.zkq.forwarder.swallow(DOWN)
            run = self.zkq.start("run", *options, "--name=run-" + name, "--shell=true")
            self.cluster.wait(lambda: self.list_tasks("-n", "run-" + name), 60, "the request has run")
            run.terminate()
            self.expect(finish(run), 143, "the %s may have been accepted" % name)
            submit = ("submit", *options, "--name=" + name, "--shell=true")
            status, _, errors = self.zkq(*submit, "--timeout=1s")
            self.assertEqual(status, 75, errors)
            self.cluster.wait(lambda: self.list_tasks("-n", name), 60, "the request has run")
            self.zkq.forwarder.forward()
            self.expect(
                self.zkq(*submit, *shlex.split(re.search("--idempotency-key='.*'", errors)[0])), 0, "already exists"
            )
            self.assertEqual(len(self.list_tasks("-n", name)), 1)

    @stories.seeded
    def test_connection_breaks_at_any_byte(self):
        """The reference is a run without a fault. The commands must run once, with the same output and files."""
        self.serve()
        self.cluster.store()
        seed = stories.seed()
        generator, folder, forwarder = random.Random(seed), self.cluster.folder + "/case", self.zkq.forwarder
        data = "".join("%x\n" % generator.getrandbits(64) for _ in range(20000))
        commands = (
            ("run", "--keep-order", "p.yaml"),
            ("run", "--send=data", "--return=out", "--shell=echo x >>%s/ledger; cat data; tac data >out" % folder),
        )

        def run(command, number):
            shutil.rmtree(folder, ignore_errors=True)
            write(folder + "/p.yaml", PIPELINE.replace("LEDGER", folder + "/ledger"))
            write(folder + "/data", data)
            write(folder + "/new/%d" % number, data[number:])  # the store does not have its piece yet
            status, output, errors = self.zkq(command[0], "--timeout=2m", "--send=new", *command[1:], cwd=folder)
            self.assertEqual(status, 0, errors)
            return output, {name: read(folder + "/" + name) for name in os.listdir(folder) if name != "new"}

        references, breaks = [run(command, 0) for command in commands], 0
        for number in range(1, int(os.environ.get("ZKQ_TEST_CASES", 200 if stories.OPTIONS.all else 12)) + 1):
            way = generator.choice((UP, DOWN, DOWN))
            count = int(generator.choice((700000 ** generator.random(), 700000 * generator.random())))
            forwarder.reset_after(count, way)
            self.assertTrue(run(commands[number % 2], number) == references[number % 2], (seed, number, count, way))
            breaks += forwarder.left[way] is None
            forwarder.forward()
        print("  seed %d: %d broken connections" % (seed, breaks))
        self.assertGreater(breaks, 0)
