# SPDX-License-Identifier: Apache-2.0
"""Every transfer of a tree keeps several requests in flight, at most eight, and delivers the tree intact."""
import collections
import contextlib
import glob
import hashlib
import io
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tarfile
import threading
import time
import unittest

from harness import imitatedbucket, manpages, proxy, storeclient, stories, zkserver
from harness.httpclient import Web
from harness.stories import Cluster
from harness.userdir import Client

REQUESTS_MAX = 8
# The first request can precede the others, and Python sends it together with only seven more.
REQUESTS_MIN = REQUESTS_MAX - 1
DEPTH = 16
PIECE = 512 << 10  # the smallest file that is a piece of its own
TIMEOUT_S = 60
QUERY_MAX = 128  # PIECE_QUERY_MAX
RECHECK_S = 2  # STORE_RECHECK_MS
TEXT, CONTENTS = "text", "contents"


class Gate:
    """Counts concurrent requests. Lets the first one pass, and holds the next ones back until there are enough."""

    def __init__(self, wanted=REQUESTS_MIN):
        self.wanted, self.running, self.most, self.total = wanted, 0, 0, 0
        self.changed = threading.Condition()

    def pass_through(self):
        with self.changed:
            self.running += 1
            self.total += 1
            self.most = max(self.most, self.running)
            self.changed.notify_all()
            if self.total > 1 and not self.changed.wait_for(lambda: self.most >= self.wanted, TIMEOUT_S):
                self.wanted = 0
            # An excess request gets a moment to show itself.
            self.changed.wait(0.01)
            self.running -= 1


class Case(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.client = Client(self.cluster, "desk")
        self.random = random.Random(self.id())
        self.cluster.dispatcher("d1")
        self.worker = self.cluster.worker("w1", 4)
        self.cluster.ready(1)

    def make_tree(self, files=20, links=300):
        """Sets self.pieces to the names of the contents, in order. The links make a manifest of many parts."""
        shutil.rmtree(self.client.path("tree"), ignore_errors=True)
        contents = [self.random.randbytes(PIECE) for _ in range(files)]
        for number, data in enumerate(contents):
            self.client.write("tree/f%03d" % number, data)
        for number in range(links):
            os.symlink(self.random.randbytes(1900).hex(), self.client.path("tree/l%03d" % number))
        self.pieces = [hashlib.sha256(data).hexdigest() for data in contents]

    def compare_command(self, other):
        return "diff", "-r", "--no-dereference", self.client.path("tree"), other

    def assert_copy(self, name):
        subprocess.run(self.compare_command(self.client.path(name)), check=True, stdout=subprocess.DEVNULL)
        shutil.rmtree(self.client.path(name))

    def return_tree(self):
        return self.client.submit("--wait", "--return=copy", "--", "cp", "-a", self.client.path("tree"), "copy")


class Bucket(Case):
    """The requests are observed in the bucket behind the store."""

    def setUp(self):
        super().setUp()
        self.bucket = self.enterContext(imitatedbucket.Bucket()).attach(self.cluster)
        self.bucket.intercept = self.intercept
        self.gates, self.pieces, self.on_contents = {}, [], lambda *_: None
        self.store = self.cluster.store(twin=False)

    def intercept(self, method, name, _):
        piece = name.rpartition("/")[2]
        if "/in/" not in name or len(piece) != 64:
            return None
        kind = CONTENTS if piece in self.pieces else TEXT
        if gate := self.gates.get((method, kind)):
            gate.pass_through()
        return self.on_contents(method, self.pieces.index(piece)) if kind == CONTENTS else None

    @contextlib.contextmanager
    def overlapping(self, method, *kinds):
        self.gates = gates = {(method, kind): Gate() for kind in kinds or (TEXT, CONTENTS)}
        yield
        self.gates = {}
        for key, gate in gates.items():
            self.assertIn(gate.most, range(REQUESTS_MIN, REQUESTS_MAX + 1), key)

    def count_requests(self, method):
        names = (name.rpartition("/")[2] for verb, name in self.bucket.requests if verb == method)
        return collections.Counter(name for name in names if name in self.pieces)

    @stories.sanitized
    def test_sent_tree(self):
        self.make_tree()
        script = " ".join(self.compare_command("tree")) + "; test -e " + self.client.path("repaired")
        submit = "--hold", "--send=tree", "--shell", script
        with self.overlapping("PUT"):
            task = self.client.submit(*submit)
        with self.overlapping("HEAD", CONTENTS):
            self.client.submit(*submit)
        self.assertEqual(self.count_requests("PUT"), dict.fromkeys(self.pieces, 1))
        self.bucket.requests.clear()
        with self.overlapping("GET"):
            self.client.zkq("release", task)
            self.client.zkq("wait", task, code=1)
        self.client.write("repaired", "")
        # A retry checks that all pieces still exist.
        with self.overlapping("HEAD", CONTENTS):
            self.client.zkq("retry", "--wait", task)
        self.assertEqual(self.count_requests("GET"), dict.fromkeys(self.pieces, 1))

    @stories.sanitized
    def test_returned_tree(self):
        self.make_tree()
        with self.overlapping("PUT"):
            task = self.return_tree()
        with self.overlapping("GET"):
            self.client.zkq("get", task)
        self.assert_copy("copy")
        with self.overlapping("GET"):
            self.client.zkq("run", "--receive", task, "--", *self.compare_command("copy"))
        web = Web(self.cluster)
        with self.overlapping("GET"):
            body = web("GET", "/v1/tasks/%s/files" % task).body
        with tarfile.open(fileobj=io.BytesIO(body)) as archive:
            files = [archive.extractfile(entry).read() for entry in archive if entry.isfile()]
        self.assertEqual([hashlib.sha256(data).hexdigest() for data in files], self.pieces)
        # A piece that is lost after the response has begun must not leave an archive that looks whole.
        self.bucket.delete(next(name for name in self.bucket.objects if name.endswith(self.pieces[10])))
        self.assertFalse(web("GET", "/v1/tasks/%s/files" % task).complete)

    def test_unchanged_files_are_returned_without_an_upload(self):
        self.make_tree(links=0)
        script = "until [ -e %s ]; do touch %s; sleep 0.05; done" % (self.client.path("go"), self.client.path("runs"))
        task = self.client.submit("--send=tree", "--return=tree", "--shell", script)
        self.cluster.wait(lambda: os.path.exists(self.client.path("runs")), TIMEOUT_S, "the task runs")
        lost = self.pieces[11]
        self.bucket.delete(next(name for name in self.bucket.objects if name.endswith(lost)))
        with self.overlapping("HEAD", CONTENTS):
            self.client.write("go", "")
            self.client.zkq("wait", task)
        self.assertEqual(self.count_requests("PUT"), {**dict.fromkeys(self.pieces, 1), lost: 2})
        self.client.zkq("get", "--directory=got", task)
        self.assert_copy("got/tree")

    def test_uploads_through_zkq_web_and_python(self):
        url = self.cluster.gateway(self.cluster.ensemble.connect_string)
        self.make_tree()
        with self.overlapping("PUT"):
            self.client.zkq("run", "--send=tree", "--", *self.compare_command("tree"), env={"ZKQ_URL": url})
        program = "import sys, zkq; zkq.Client().submit(sys.argv[1:], send=['tree']).output()"
        for settings in {}, {"ZKQ_URL": url, "ZKQ_ZK": ""}:
            self.make_tree(links=0)
            environment = {**self.cluster.environment, **manpages.python_environment(), **settings}
            with self.overlapping("PUT", CONTENTS):
                command = sys.executable, "-c", program, *self.compare_command("tree")
                subprocess.run(command, cwd=self.client.directory, env=environment, check=True, timeout=120)

    def test_export_of_a_schedule(self):
        self.make_tree()
        self.client.zkq("cron", "set", "copy", "--at=0 0 1 1 *", "--send=tree", "--", "true")
        with self.overlapping("GET"):
            self.client.zkq("cron", "export", "exported/schedules.yaml")
        (copy,) = glob.glob("exported/**/tree", root_dir=self.client.directory, recursive=True)
        self.assert_copy(copy)

    def test_standard_input(self):
        data = self.random.randbytes(5 * (8 << 20))
        self.pieces = [hashlib.sha256(data[at : at + (8 << 20)]).hexdigest() for at in range(0, len(data), 8 << 20)]
        self.client.write("in", data)
        uploads, downloads = Gate(2), Gate(3)
        self.gates = {("PUT", CONTENTS): uploads}
        task = self.client.submit("--hold", "--stdin=in", "--", "cmp", "-", self.client.path("in"))
        self.gates = {("GET", CONTENTS): downloads}
        self.client.zkq("release", task)
        self.client.zkq("wait", task)
        self.assertEqual([uploads.most, downloads.most], [2, 3])

        self.client.zkq("cron", "set", "copy", "--at=0 0 1 1 *", "--stdin=in", "--", "cat")
        self.gates = {("GET", CONTENTS): Gate(2)}
        url = self.cluster.gateway(self.cluster.ensemble.connect_string)
        self.client.zkq("cron", "export", "exported/schedules.yaml", env={"ZKQ_URL": url})
        files = [path for path in pathlib.Path(self.client.path("exported")).rglob("*") if path.is_file()]
        self.assertTrue(max(files, key=lambda path: path.stat().st_size).read_bytes() == data)

    def test_worker_uploads_what_it_has_kept(self):
        self.make_tree(links=0)
        self.bucket.quota = 0
        task = self.client.submit("--return=copy", "--", "cp", "-a", self.client.path("tree"), "copy")
        self.cluster.wait(lambda: "cannot upload its output" in self.worker.log(), TIMEOUT_S, "a refusal")
        with self.overlapping("HEAD", CONTENTS):
            self.bucket.quota = float("inf")
            self.client.zkq("wait", task)
        self.assertLessEqual(set(self.pieces), {name.rpartition("/")[2] for name in self.bucket.objects})
        self.client.zkq("get", task)
        self.assert_copy("copy")

    def test_tasks_of_a_worker_share_their_downloads(self):
        self.make_tree(links=0)
        task = self.return_tree()
        self.gates = {("GET", CONTENTS): Gate()}
        self.bucket.requests.clear()
        self.client.zkq("submit", "--wait", "--array=1-4", "--receive", task, "--", *self.compare_command("copy"))
        self.assertEqual(self.count_requests("GET"), dict.fromkeys(self.pieces, 1))

    def test_queues_share_no_downloads(self):
        """Otherwise a forged task could get a piece of another queue by its name."""
        self.client.zkq("queue", "create", "other")
        self.cluster.worker("both", 2, queues="default,other")
        self.make_tree(links=0)
        options = "--hold", "--where=worker==both", "--send=tree", "--", *self.compare_command("tree")
        tasks = [self.client.submit("-Q", queue, *options) for queue in ("default", "other")]
        self.bucket.requests.clear()
        self.gates = {("GET", CONTENTS): Gate(REQUESTS_MAX + 1)}
        self.client.zkq("release", *tasks)
        self.client.zkq("wait", *tasks)
        self.assertEqual(self.count_requests("GET"), dict.fromkeys(self.pieces, 2))

    def test_slow_return_confirms_all_of_its_pieces(self):
        """The piece that is lost meanwhile is beyond those of the first query."""
        self.make_tree(files=QUERY_MAX + 4, links=0)
        lost, deleted = self.pieces[QUERY_MAX + 1], threading.Event()

        def list_lost():
            return [name for name in list(self.bucket.objects) if name.endswith(lost)]

        def on_contents(method, number):
            if method == "PUT" and number == len(self.pieces) - 1 and not deleted.is_set():
                until = time.monotonic() + RECHECK_S
                zkserver.wait_until(lambda: list_lost() and time.monotonic() > until, TIMEOUT_S, "the piece is old")
                self.bucket.delete(*list_lost())
                deleted.set()

        self.on_contents = on_contents
        task = self.return_tree()
        self.assertEqual((deleted.is_set(), len(list_lost())), (True, 1))
        self.client.zkq("get", task)
        self.assert_copy("copy")

    def test_interrupted_upload_submits_nothing(self):
        for files in 4, 20:  # the command waits for its last pieces, or for room in the window
            self.make_tree(files, links=0)
            held, released = threading.Event(), threading.Event()

            def on_contents(method, number):
                if method == "PUT" and number > 0:
                    held.set()
                    released.wait(TIMEOUT_S)

            self.on_contents = on_contents
            command = self.client.command() + ["submit", "--hold", "--send=tree", "true"]
            with subprocess.Popen(command, cwd=self.client.directory, env=self.cluster.environment) as process:
                self.assertTrue(held.wait(TIMEOUT_S))
                process.send_signal(signal.SIGINT)
                self.assertNotEqual(process.wait(TIMEOUT_S), 0)
            released.set()
            self.assertEqual(self.cluster.live(), [])

    def test_one_request_at_a_time_after_status_429(self):
        store = storeclient.Client(self.cluster, self.store)

        def count_refusals():
            lines = store.request("GET", "/metrics")[1].decode().splitlines()
            return sum(float(line.split()[-1]) for line in lines if 'code="429"' in line)

        def throttle(wanted_method):
            """Refuses the second piece once. The last pieces are counted, which cannot start before it is done."""
            before, late, refused = count_refusals(), Gate(0), threading.Event()

            def on_contents(method, number):
                if method == wanted_method and number == 1 and not refused.is_set():
                    if count_refusals() == before:
                        return 503, "SlowDown", ""
                    refused.set()
                elif method == wanted_method and number > 1:
                    refused.wait(TIMEOUT_S)
                    if number > REQUESTS_MAX + DEPTH:
                        late.pass_through()
                return None

            self.on_contents = on_contents
            return late

        self.make_tree(files=REQUESTS_MAX + DEPTH + 8, links=0)
        late = throttle("PUT")
        task = self.client.submit("--hold", "--send=tree", "--", *self.compare_command("tree"))
        self.assertEqual((late.total, late.most), (7, 1))
        late = throttle("GET")
        self.client.zkq("release", task)
        self.client.zkq("wait", task)
        self.assertEqual((late.total, late.most), (7, 1))


class Faults(Case):
    def start_store_behind_proxy(self, name):
        port = zkserver.free_port("127.0.0.1")
        link = self.enterContext(proxy.Forwarder(("127.0.0.1", port)))
        options = "--http-address=127.0.0.1:%d" % port, "--announce-address=" + link.endpoint
        self.cluster.store(name, extra=options, twin=False)
        return link

    def make_round_trip(self):
        self.client.zkq("run", "--send=tree", "--return=copy", "--shell", "tar -cC tree . | (mkdir copy; tar -xC copy)")
        self.assert_copy("copy")

    @stories.sanitized
    def test_broken_connections(self):
        link = self.start_store_behind_proxy("s1")
        for case in range(40 if stories.OPTIONS.all else 4):
            self.make_tree(files=12, links=100)
            link.reset_after(self.random.randrange(24 * PIECE), (proxy.UP, proxy.DOWN)[case % 2])
            self.make_round_trip()

    def test_one_of_two_instances_is_unreachable(self):
        links = [self.start_store_behind_proxy(name) for name in ("s1", "s2")]
        for lost in links:
            self.make_tree(links=100)
            lost.cut()
            self.make_round_trip()
            lost.forward()

    def test_tree_on_a_worker_without_a_store(self):
        self.make_tree()
        task = self.return_tree()
        self.client.zkq("get", task)
        self.assert_copy("copy")
        self.client.zkq("run", "--receive", task, "--", *self.compare_command("copy"))
