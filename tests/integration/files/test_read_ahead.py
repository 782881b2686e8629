# SPDX-License-Identifier: Apache-2.0
"""The downloads for the members of a job overlap, within bounds, and deliver the same as one after another."""
import concurrent.futures
import contextlib
import http.client
import http.server
import io
import json
import os
import pathlib
import tarfile
import threading
import unittest.mock

from harness import imitatedbucket, pinned, stories
from harness.httpclient import Web
from http_api import test_remote_client

REQUESTS_MAX = 8
DEPTH = 16
MEMBERS = 24
TIMEOUT_S = 60
DOWNLOADS = "task.output", "task.manifest", "task.files"
SCRIPT = "seq {} 5000 | tee out{}"


def sequence(first, last=5000):
    return "".join("%d\n" % number for number in range(first, last + 1))


FILES = {"out%d" % number: sequence(number) for number in range(1, MEMBERS + 1)}
OUTPUT = "".join(FILES.values())


class Gate:
    """Counts concurrent requests, and holds the first ones back until there are this many."""

    def __init__(self, wanted=1):
        self.wanted, self.running, self.most = wanted, 0, 0
        self.changed = threading.Condition()

    def __enter__(self):
        with self.changed:
            self.running += 1
            self.most = max(self.most, self.running)
            self.changed.notify_all()
            self.changed.wait_for(lambda: self.most >= self.wanted, TIMEOUT_S)
            self.wanted = 0

    def __exit__(self, *_):
        with self.changed:
            self.running -= 1


@stories.direct
class Case(test_remote_client.Case):
    def submit(self, script=SCRIPT, members=MEMBERS):
        return self.cluster.submit("--wait", "--array=1-%d" % members, "--return=out{}", "--shell", script)[0]

    def read_files(self, directory):
        return {path.name: path.read_text() for path in pathlib.Path(self.cluster.folder, directory).iterdir()}

    def read_archive(self, job):
        with tarfile.open(fileobj=io.BytesIO(self.web("GET", "/v1/tasks/%s/files" % job).body)) as archive:
            return {entry.name: archive.extractfile(entry).read().decode() for entry in archive}

    def check_downloads(self, job, directory, files, *options):
        self.assertTrue(self.expect(self.zkq("logs", *options, "--no-header", job), 0) == "".join(files.values()))
        self.expect(self.zkq("get", *options, "--directory", directory, job), 0)
        self.assertTrue(self.read_files(directory) == files)


class ThroughProxy(Case):
    """The commands reach zkq web through a proxy, which records the methods of their downloads."""

    def setUp(self):
        self.serve()
        self.gate, self.downloads = Gate(), []
        self.refusal, self.refused = None, set()  # the first response to each distinct request, and those requests
        answer = self.answer

        class Handler(http.server.BaseHTTPRequestHandler):
            def log_message(self, *_):
                pass

            def do_POST(self):
                status, kind, body = answer(self.path, self.rfile.read(int(self.headers["Content-Length"])))
                with contextlib.suppress(ConnectionError):
                    self.send_response(status)
                    self.send_header("Content-Type", kind)
                    self.send_header("Content-Length", len(body))
                    self.end_headers()
                    self.wfile.write(body)

        self.enterContext(unittest.mock.patch("http.server.ThreadingHTTPServer.request_queue_size", 64))
        self.zkq.environment["ZKQ_URL"] = "http://127.0.0.1:%d" % self.enterContext(test_remote_client.listen(Handler))

    def answer(self, path, body):
        if self.refusal and body not in self.refused:
            self.refused.add(body)
            return self.refusal
        method = path.rpartition("/")[2]
        with contextlib.ExitStack() as stack:
            if method in DOWNLOADS:
                self.downloads.append(method)
                stack.enter_context(self.gate)
            response = stack.enter_context(contextlib.closing(self.web.send("POST", path, body))).getresponse()
            return response.status, response.headers["Content-Type"], response.read()

    def test_eight_requests_at_once(self):
        os.mkdir(directory := self.cluster.folder + "/run")
        self.gate = Gate(REQUESTS_MAX - 2)  # two requests wait for the job and its members
        # The first member ends last, so that the others are ready when the downloads begin.
        script = SCRIPT + "; echo >>$LEDGER; until [ {} != 1 -o $(wc -l <$LEDGER) = %d ]; do sleep 0.05; done" % MEMBERS
        arguments = (
            "--env=LEDGER=" + stories.Ledger(self.cluster.folder).path,
            "--keep-order",
            "--array=1-%d" % MEMBERS,
            "--return=out{}",
            "--shell",
            script,
        )
        self.assertTrue(self.expect(self.zkq("run", *arguments, cwd=directory), 0) == OUTPUT)
        self.assertTrue(self.read_files("run") == FILES)
        self.assertIn(self.gate.most, range(REQUESTS_MAX - 2, REQUESTS_MAX + 1))
        self.assertEqual([self.downloads.count(method) for method in DOWNLOADS], [MEMBERS, MEMBERS, 0])
        for command in ["logs"], ["get", "--directory=one"], ["get", "--directory=each/{}"]:
            self.gate = Gate(REQUESTS_MAX)
            self.expect(self.zkq(*command, "last"), 0)
            self.assertEqual(self.gate.most, REQUESTS_MAX, command)
        self.assertEqual(self.downloads.count("task.files"), 0)

    def test_refused_requests_are_repeated(self):
        job = self.submit()
        overloaded = json.dumps({"schema": "zkq.error/1", "error": {"code": "Overloaded", "message": "busy"}}).encode()
        for self.refusal in (429, "text/html", b"no"), (503, "text/html", b"no"), (503, "application/json", overloaded):
            self.refused.clear()
            self.check_downloads(job, "got%d" % len(self.downloads), FILES)

    def test_a_slow_reader_stops_the_downloads(self):
        lines = 30000  # more than a pipe holds
        job = self.submit("seq {} %d; touch out{}" % lines)
        process = self.zkq.start("logs", "--no-header", job)
        self.addCleanup(process.kill)
        self.cluster.wait(lambda: self.downloads, TIMEOUT_S, "the first download")
        # Another client has the time to read everything.
        self.assertEqual(self.cluster.zkq("logs", job).returncode, 0)
        for member in range(1, MEMBERS + 1):
            self.assertLessEqual(len(self.downloads), member + DEPTH)
            expected = sequence(member, lines)
            self.assertTrue(process.stdout.read(len(expected)) == expected)
        self.assertEqual(self.expect(test_remote_client.finish(process), 0), "")

    @stories.sanitized
    def test_large_members_are_streamed(self):
        self.cluster.store()
        job = self.submit("seq {} $(({} % 2 ? 5000 : 400000)) | tee out{}", 4)
        files = {"out%d" % number: sequence(number, 5000 if number % 2 else 400000) for number in range(1, 5)}
        self.check_downloads(job, "got", files)
        self.assertEqual([self.downloads.count(method) for method in DOWNLOADS], [4, 8, 2])
        self.assertTrue(self.read_archive(job) == files)

    def test_replies_that_are_larger_than_expected(self):
        job = self.submit("seq 100000; mkdir out{}; cd out{}; touch $(seq -f %0200g 300)", 2)
        self.assertEqual(self.expect(self.zkq("logs", "--no-header", "--timestamps", job), 0).count("\n"), 200000)
        self.assertEqual(len(self.expect(self.zkq("get", "--directory=got", job), 0).split()), 600)


class Servers(Case):
    def test_ten_clients_at_once(self):
        self.serve()
        files = dict(list(FILES.items())[:REQUESTS_MAX])
        from_worker = self.submit(members=len(files))
        self.cluster.store()
        from_store, direct = self.submit(members=len(files)), "--zk=" + self.cluster.ensemble.connect_string
        for number, (job, *options) in enumerate([(from_worker, direct), (from_store, direct), (from_store,)]):
            with concurrent.futures.ThreadPoolExecutor(10) as pool:
                clients = [
                    pool.submit(self.check_downloads, job, "%d-%d" % (number, client), files, *options)
                    for client in range(10)
                ]
            for client in clients:
                client.result()

    def test_a_busy_worker_is_asked_again(self):
        self.serve()
        job, (running,) = self.submit(), self.cluster.submit("--shell", "echo started; sleep 600")
        self.cluster.wait(lambda: self.cluster.zkq("logs", running).stdout, TIMEOUT_S, "the task runs")
        record = self.cluster.record(self.cluster.root + "/queues/default/logkeys/w1")
        with contextlib.ExitStack() as streams:
            for _ in range(128):
                streams.enter_context(pinned.get(record, "/log/%s/1/stdout?follow=1" % running))
            refused = self.count_refusals(record)
            process = self.zkq.start("logs", job + "[1]")
            self.cluster.wait(lambda: self.count_refusals(record) > refused, TIMEOUT_S, "a refusal")
        self.assertEqual(self.expect(test_remote_client.finish(process), 0), sequence(1))
        self.cluster.zkq("cancel", running)

    @staticmethod
    def count_refusals(record):
        with contextlib.closing(http.client.HTTPConnection(record["log"], timeout=TIMEOUT_S)) as connection:
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if '"503"' in line)

    @stories.sanitized
    def test_archive_and_receiver_overlap_their_reads(self):
        bucket = self.enterContext(imitatedbucket.Bucket())
        self.cluster = self.enterContext(stories.Cluster())
        bucket.attach(self.cluster)
        self.cluster.dispatcher("d1")
        self.cluster.ready(0).store(twin=False)
        self.cluster.worker("w1")
        self.web = Web(self.cluster)
        job, answer, gates = self.submit(), imitatedbucket.Handler.answer, {}

        def answer_at_gate(handler, bucket):
            if handler.command != "GET" or "/in/" not in handler.path or "?" in handler.path:
                return answer(handler, bucket)
            piece = bucket.read(handler.path.removeprefix("/bucket/"))
            with gates["manifests" if piece.startswith(b"zkq-tree") else "contents"]:
                return answer(handler, bucket)

        def receive():
            return self.cluster.zkq("run", "--receive", job, "--", "cat", *FILES).stdout

        self.enterContext(unittest.mock.patch.object(imitatedbucket.Handler, "answer", answer_at_gate))
        # The second receiver finds everything in the worker's cache.
        for download, expected, most in (
            (lambda: self.read_archive(job), FILES, REQUESTS_MAX),
            (receive, OUTPUT, REQUESTS_MAX),
            (receive, OUTPUT, 0),
        ):
            gates.update(manifests=Gate(most), contents=Gate(most))
            self.assertTrue(download() == expected)
            self.assertEqual([gate.most for gate in gates.values()], [most, most])
