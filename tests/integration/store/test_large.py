# SPDX-License-Identifier: Apache-2.0
"""Files of many pieces, whose transfers overlap. Whichever piece meets a fault, a file arrives intact or not at all."""
import collections
import contextlib
import glob
import hashlib
import os
import pathlib
import random
import subprocess
import unittest

from harness import proxy, storeclient, stories, zkserver
from harness.stories import Cluster
from harness.userdir import Client

MIB = 1 << 20
PIECE = 8 * MIB
PIECES_OF_A_QUEUE = 5  # that the store receives at once


class UploadCounter(proxy.Forwarder):
    """Records the greatest number of large requests that have been unanswered at the same time."""

    def __init__(self, target):
        self.unanswered, self.peak = collections.Counter(), 0
        super().__init__(target)

    def pass_on(self, pair, way, data):
        self.unanswered[pair] = self.unanswered[pair] + len(data) if way == proxy.UP else 0
        self.peak = max(self.peak, sum(self.unanswered[other] > MIB for other in self.pairs))
        return super().pass_on(pair, way, data)


def flip_bit(data, offset):
    return data[:offset] + bytes([data[offset] ^ 1]) + data[offset + 1 :]


class Large(unittest.TestCase):
    def setUp(self):
        self.cluster = cluster = self.enterContext(Cluster())
        self.client = Client(cluster, "desk")
        self.random = random.Random(self.id())
        cluster.dispatcher("d1")
        self.worker = cluster.worker("w1", 6)
        cluster.ready(1)

    def start_store_behind_proxy(self):
        port = zkserver.free_port("127.0.0.1")
        link = self.enterContext(UploadCounter(("127.0.0.1", port)))
        options = "--http-address=127.0.0.1:%d" % port, "--announce-address=" + link.endpoint
        self.cluster.store(extra=options, twin=False)
        return link

    def start_store_for_two_pieces(self):
        """A manifest still fits, so only the answer to a background upload shows the failure."""
        self.client.zkq("queue", "set", "default", "--max-stored=20M")
        self.cluster.store(twin=False)

    def write_input(self, count):
        pieces = [self.random.randbytes(PIECE) for _ in range(count)]
        self.client.write("in", b"".join(pieces))
        return pieces

    def assert_output(self, expected):
        output = pathlib.Path(self.client.path("out"))
        self.assertTrue(output.read_bytes() == expected, "the returned file differs")
        output.unlink()

    @stories.sanitized
    def test_round_trip_with_a_broken_connection(self):
        link = self.start_store_behind_proxy()
        for case in range(40 if stories.OPTIONS.all else 2):
            pieces = [self.random.randbytes(PIECE) for _ in range(3)]
            pieces.insert(self.random.randrange(4), self.random.choice(pieces))
            data = b"".join(pieces) + self.random.randbytes(self.random.choice([0, 1, MIB, PIECE - 1]))
            self.client.write("in", data)
            link.reset_after(self.random.randrange(PIECE, 6 * PIECE), (proxy.UP, proxy.DOWN)[case % 2])
            self.client.zkq("run", "--send=in", "--return=out", "--shell", "echo | cat - in >out")
            self.assert_output(b"\n" + data)

    @stories.sanitized
    def test_refusal_of_the_last_sent_piece(self):
        self.start_store_for_two_pieces()
        self.write_input(3)
        self.assertIn("zkq prune", self.client.zkq("submit", "--hold", "--send=in", "true", code=None).stderr)
        self.assertEqual(self.cluster.live(), [])

    def test_refusal_of_the_last_returned_piece(self):
        self.start_store_for_two_pieces()
        pieces = self.write_input(3)
        task = self.client.submit("--return=out", "cp", self.client.path("in"), "out")
        self.cluster.wait(lambda: "cannot upload its output" in self.worker.log(), 60, "the store refuses the copy")
        self.client.zkq("queue", "set", "default", "--max-stored=1G")
        self.client.zkq("wait", task)
        self.client.zkq("get", task)
        self.assert_output(b"".join(pieces))

    def test_damage_in_a_later_piece(self):
        self.cluster.store(twin=False)
        pieces, objects = self.write_input(3), self.cluster.objects
        command = "--send=in", "--return=out", "cp", "in", "out"
        done = self.client.submit("--wait", *command)
        digest = hashlib.sha256(pieces[2]).hexdigest()
        (cached,) = map(pathlib.Path, glob.glob("%s/cache/*%s" % (self.worker.state_dir, digest)))
        damaged = flip_bit(pieces[2], self.random.randrange(PIECE))

        # Another piece that the stager has verified is damage too.
        for contents in damaged, pieces[1]:
            cached.write_bytes(contents)
            self.client.zkq("run", "--send=in", "cmp", "in", self.client.path("in"))

        held = self.client.submit("--hold", *command)
        objects.write(next(name for name in objects.names() if name.endswith(digest)), damaged)
        for path in glob.glob(self.worker.state_dir + "/cache/default.*"):
            os.unlink(path)
        self.client.zkq("release", held)
        self.assertEqual(self.cluster.result(held, 120).get("reason_code"), "InputLost")
        self.client.zkq("get", done, code=1)
        self.assertEqual(os.listdir(self.client.directory), ["in"])

    def test_worker_sends_two_pieces_at_once(self):
        link = self.start_store_behind_proxy()
        link.delay(0.1, proxy.UP)
        self.client.zkq("submit", "--wait", "--array=1-6", "--return=out", "--shell", "head -c 5M /dev/urandom >out")
        self.assertIn(link.peak, (1, 2))

    @stories.slow
    def test_small_memory_limit(self):
        self.cluster.store()
        pieces = self.write_input(6)
        self.client.zkq("run", "--mem=28M", "--return=out", "cp", self.client.path("in"), "out")
        self.assert_output(b"".join(pieces))

    @stories.slow
    def test_client_reports_that_it_waits_for_room(self):
        cluster = self.cluster
        store = storeclient.Client(cluster, cluster.store(twin=False))
        for url in "", cluster.gateway(cluster.ensemble.connect_string):
            self.write_input(1)
            with contextlib.ExitStack() as uploads:
                for _ in range(PIECES_OF_A_QUEUE):
                    headers = "Content-Length: %d\r\nExpect: 100-continue\r\n" % PIECE
                    connection = uploads.enter_context(store.begin("PUT", store.path(b""), headers))
                    self.assertIn(b"100 Continue", connection.recv(100))
                    connection.sendall(bytes(MIB))
                submission = subprocess.Popen(
                    cluster.program("zkq") + ["submit", "--send=in", "true"],
                    cwd=self.client.directory,
                    env={**cluster.environment, "ZKQ_URL": url},
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.PIPE,
                    text=True,
                )
                self.assertTrue(any("waiting for room" in line for line in submission.stderr), url)
            submission.communicate(timeout=120)
            self.assertEqual(submission.returncode, 0)
