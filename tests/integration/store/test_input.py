# SPDX-License-Identifier: Apache-2.0
"""Input that does not fit in a task, from the client's side: packing, uploading, and checking that it exists."""
import base64
import contextlib
import gzip
import hashlib
import json
import os
import random
import select
import signal
import socket
import subprocess
import unittest

from harness import stories, userdir
from harness.httpclient import Web

MIB = 1 << 20


def sha256(data):
    return hashlib.sha256(data).hexdigest()


def is_uploading(pid):
    """Returns whether a client has read more of the file "data" than fits in a task."""
    with contextlib.suppress(OSError):
        for fd in os.listdir("/proc/%d/fd" % pid):
            if os.readlink("/proc/%d/fd/%s" % (pid, fd)).endswith("/data"):
                with open("/proc/%d/fdinfo/%s" % (pid, fd), encoding="ascii") as info:
                    return int(info.readline().split()[1]) > MIB
    return False


class Input(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = stories.Cluster().__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)
        cls.store = cls.cluster.store()

    def setUp(self):
        self.client = userdir.Client(self.cluster, self.id())
        self.random = random.Random(self.id())
        self.known = set(self.cluster.objects.names())

    def create(self, name, size):
        data = self.random.randbytes(size)
        self.client.write(name, data)
        return sha256(data)

    def take_uploaded(self):
        """Returns the number of bytes of input that were stored since the last call."""
        new = {name for name in self.cluster.objects.names() if "/in/" in name} - self.known
        self.known |= new
        return sum(len(self.cluster.objects.read(name)) for name in new)

    def lose(self, checksum):
        (name,) = (name for name in self.cluster.objects.names() if name.endswith(checksum))
        self.cluster.objects.remove(name)

    @stories.sanitized
    def test_only_changes_are_uploaded(self):
        client, checksum = self.client, self.create("project/data", 9 * MIB)
        for number in range(150):
            self.create("project/small/%d" % number, 100000)
        client.write("job.sh", "#!/bin/sh\nsha256sum <$1")
        command = ("--send=project", "./job.sh", "project/data")
        client.write("job.yaml", "send: project\nstages:\n  a: {script: ./job.sh}\n")
        client.zkq("submit", "--dry-run", "--file=job.yaml")
        for arguments in (
            ["submit"],
            ["submit", "--array=1-2", "-i", "project/data"],
            ["cron", "set", "dry", "--at=@yearly"],
        ):
            client.zkq(*arguments, "--dry-run", *command)
        self.assertEqual(self.take_uploaded(), 0)
        done = client.zkq("run", *command)
        self.assertEqual((done.stdout, "warning" in done.stderr), (checksum + "  -\n", False))
        self.assertGreater(self.take_uploaded(), 23 * MIB)
        client.write("job.sh", "#!/bin/sh\nwc -c <$1")
        os.utime(client.path("project/data"), (1, 1))
        self.assertEqual(client.zkq("run", *command).stdout, "%d\n" % (9 * MIB))
        self.assertLess(self.take_uploaded(), 40000)  # the script and the manifest
        self.create("project/small/0", 200000)
        client.zkq("run", *command)
        self.assertLess(self.take_uploaded(), 5 * MIB)

    def test_modes_times_and_links_are_kept(self):
        userdir.check_round_trip(self, self.client, self.random.randbytes(MIB + 1))

    def test_many_paths(self):
        names = ["in/%d\n\udcff" % number for number in range(300)]
        for name in names:
            self.create(name, 1000)
        done = self.client.zkq("run", *("--send=" + name for name in names[:1] + names), "--shell", "cat in/* | wc -c")
        self.assertEqual(done.stdout, "300000\n")

    @stories.sanitized
    def test_standard_input(self):
        for size in 65536, 65537, 8 * MIB, 8 * MIB + 1:
            text = self.random.randbytes(size).hex()[:size]
            self.assertEqual(self.client.zkq("run", "-i-", "sha256sum", text=text).stdout[:64], sha256(text.encode()))
            self.assertEqual(self.take_uploaded() > 0, size > 65536)

    def test_large_programs(self):
        client = self.client
        with open("/bin/echo", "rb") as program:
            client.write("tool", program.read() + self.random.randbytes(2 * MIB))
        client.write("lines", '{"argv":["./tool","a"]}\n{"argv":["./tool","b"]}\n')
        client.zkq("submit", "--dry-run", "--stream=lines")
        self.assertEqual(self.take_uploaded(), 0)
        tasks = client.submit("--stream=lines").split()
        self.assertEqual([self.cluster.result(task)["tail"] for task in tasks], ["a\n", "b\n"])
        self.assertEqual(client.zkq("run", "--keep-order", "--file=lines").stdout, "a\nb\n")
        self.assertEqual(
            client.zkq("run", "--script=-", text="#!/bin/sh\n#%s\necho end" % self.random.randbytes(MIB).hex()).stdout,
            "end\n",
        )

    @stories.sanitized
    def test_members_override_files_and_input_separately(self):
        self.create("data", 100000)
        self.create("input", 200000)
        own = userdir.archive(("own", b"0", b""))
        lines = [
            {"argv": ["sh", "-c", "echo $(ls) $(wc -c)"], **fields}
            for fields in ({}, {"stdin": "x"}, {"stdin": "x" * 70000}, {"files_base64": own})
        ]
        self.client.write("lines", "\n".join(map(json.dumps, lines)))
        options = ("--send=data", "--stdin=input", "--file=lines")
        expected = ["data 200000", "data 1", "data 70000", "own 200000"]
        self.assertEqual(self.client.zkq("run", "--keep-order", *options).stdout.splitlines(), expected)
        self.client.zkq("cron", "set", "members", "--at=@yearly", *options)
        self.assertCountEqual(self.client.zkq("cron", "run", "--follow", "members").stdout.splitlines()[-4:], expected)

    def test_files_go_to_the_queue_of_a_yaml_file(self):
        for name in "given", "named":
            self.create(name, MIB)
        self.client.zkq("queue", "create", "other")
        self.client.write("job.yaml", "queue: other\nsend: named\nstages:\n  a: {command: ls}\n")
        options = ("--idempotency-key=yaml", "--send=given", "--file=job.yaml")
        job = self.client.submit(*options)
        os.utime(self.client.path("given"), (1, 1))
        self.assertEqual((job.partition(".")[0], self.client.submit(*options)), ("other", job))

    def test_modification_times_are_no_change(self):
        client = self.client
        for size, job in (10, []), (11, ["--array=1"]), (MIB, []), (MIB + 1, ["--array=1"]):
            name, command = "times%d" % size, (*job, "--send=data", "true")

            def set_schedule():
                reply = json.loads(client.zkq("cron", "set", name, "--json", "--at=@yearly", *command).stdout)
                return reply["changed"], reply.get("changes")

            self.create("data", size)
            set_schedule()
            task = client.submit("--idempotency-key", name, *command)
            os.utime(client.path("data"), (1, 1))
            self.assertEqual((set_schedule(), client.submit("--idempotency-key", name, *command)), ((False, []), task))
            for change in (lambda: self.create("data", size)), (lambda: os.chmod(client.path("data"), 0o700)):
                change()
                self.assertEqual(set_schedule(), (True, ["files"]))
                client.zkq("submit", "--idempotency-key", name, *command, code=65)
            os.unlink(client.path("data"))

    def test_lost_input_is_refused_until_it_is_sent_again(self):
        client, checksum = self.client, self.create("data", MIB)
        command = ("--send=data", "test", "!", "-e", "data")
        definition = client.submit("--dry-run", *command)
        tasks = [client.submit(*job, *command) for job in ([], ["--array=1"])]
        client.zkq("cron", "set", "lost", "--at=@yearly", *command)
        client.zkq("wait", *tasks, code=1)
        self.lose(checksum)
        for arguments in ["submit", "--stream=-"], ["submit", "--file=-"], ["cron", "run", "lost"]:
            self.assertIn("input data: missing", client.zkq(*arguments, text=definition, code=65).stderr)
        for task in tasks:
            self.assertIn("input data: missing", client.zkq("retry", task, code=1).stderr)
        self.lose(json.loads(definition)["inputs"][0]["sha256"])
        os.utime(client.path("data"), (1, 1))
        client.zkq("cron", "set", "lost", "--at=@yearly", *command)
        client.zkq("cron", "run", "--follow", "lost", code=1)

    @stories.sanitized
    def test_correction_of_a_schedule(self):
        def is_changed(*options):
            done = zkq("cron", "set", "partial", *options)
            return "changed: files" in done.stdout + done.stderr

        zkq, command = self.client.zkq, ("--send=data", "--send=other", "true")
        self.create("data/large", 9 * MIB)
        self.create("other", 1)
        lost = self.create("data/lost", MIB)
        zkq("cron", "set", "partial", "--at=@yearly", *command)
        self.take_uploaded()
        self.assertFalse(is_changed(*command))
        self.assertLess(self.take_uploaded(), 20000)
        self.lose(lost)
        self.create("data/lost", MIB)
        self.assertTrue(is_changed("--dry-run", *command))
        self.assertEqual(self.take_uploaded(), 0)
        self.assertTrue(is_changed(*command))
        zkq("cron", "run", "--wait", "partial")
        self.assertFalse(is_changed(*command))
        self.create("data/lost", 1)
        self.assertTrue(is_changed(*command))
        self.lose(json.loads(self.client.submit("--dry-run", *command))["inputs"][0]["sha256"])
        self.assertFalse(is_changed(*command))
        zkq("cron", "run", "--wait", "partial")

    def test_file_that_changes_is_refused(self):
        self.create("data", 73 * MIB)  # more than is read before the first piece must have been stored
        self.store.suspend()
        try:
            process = subprocess.Popen(
                self.cluster.program("zkq") + ["submit", "--send=data", "true"],
                stdin=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                text=True,
                cwd=self.client.directory,
                env=self.cluster.environment,
            )
            self.cluster.wait(lambda: is_uploading(process.pid), 60, "the upload begins")
            self.create("data", 73 * MIB)
        finally:
            self.store.signal(signal.SIGCONT)
        self.assertIn("data changed while it was being read", process.communicate(timeout=120)[1])
        self.assertEqual(process.returncode, 66)

    def test_unchanged_files_do_not_undo_local_edits(self):
        for name in "edited", "changed":
            self.create(name, 8 * MIB + 1)
        self.client.zkq(
            "run", "--send=.", "--return=.", "--shell", "echo mine >%s; echo >>changed" % self.client.path("edited")
        )
        self.assertEqual([os.path.getsize(self.client.path(name)) for name in ("edited", "changed")], [5, 8 * MIB + 2])

    @stories.timed
    def test_archive_over_http(self):
        web = Web(self.cluster, "--allow-actions")
        before = web.peak_memory_kb()

        def pack(*options):
            return subprocess.check_output(["tar", "-c", *options, "."], cwd=self.client.directory)

        for size, options in (32 * MIB, []), (10, []), (MIB, ["-z"]):
            checksum = self.create("src/data", size)
            query, key = "?arg=sha256sum&arg=src/data&wait=1m", "archive%d" % size
            self.assertEqual(web.submit(pack(*options), query, Idempotency_Key=key)["task"]["tail"][:64], checksum)
            self.assertEqual(self.take_uploaded() > 0, size > 10)
            os.utime(self.client.path("src/data"), (1, 1))
            web.submit(pack(*options), query, 200, Idempotency_Key=key)
            self.take_uploaded()
        stories.report_figure("growth of zkq-web", (web.peak_memory_kb() - before) / 1000, "MB", 100, is_limit=True)
        text = self.random.randbytes(100000).hex()
        task = {"script": "#!/bin/sh\ncat a - | wc -c", "files": {"a": text}, "stdin": text}
        web.submit(task, "?dry_run=1", 200)
        web.submit(pack(), status=400)
        for options in [], ["-z"]:
            self.assertEqual(web.submit(pack(*options)[: MIB // 2], "?arg=true", None).code, "Invalid")
        for cut in pack()[:1024], pack("--blocking-factor=1")[:-1024]:
            for body in cut, gzip.compress(cut):
                self.assertIn(b"truncated", web.submit(body, "?arg=true", None).body)
        os.mkfifo(self.client.path("pipe"))
        self.assertIn(b"special file", web.submit(pack(), "?arg=true", None).body)
        self.assertEqual(self.take_uploaded(), 0)
        self.assertEqual(web.submit(task, "?wait=1m")["task"]["tail"], "400000\n")
        failed = web.submit({"argv": ["wc", "-c", "a"]}, "?wait=1m")["id"]
        retried = web("POST", "/v1/task.retry", {"ids": [failed], "changes": {"files": {"a": text}}})["items"][0]
        self.assertEqual(self.cluster.result(retried["retried_as"])["tail"], "200000 a\n")
        piece = bytes(2 * MIB)
        for body, status in (b"", 400), (piece * 5, 413), (piece, 200):
            web("PUT", "/v1/queues/default/pieces/" + sha256(body), body, status)
        self.assertEqual(web("PUT", "/v1/queues/default/pieces/" + sha256(b""), b"\xff", None).code, "Invalid")
        web("POST", "/v1/input.put", {"sha256": sha256(b"\xff"), "data_base64": base64.b64encode(b"\xff").decode()})
        self.assertEqual(
            web("POST", "/v1/input.put", {"sha256": sha256(b""), "data_base64": "AAAA"}, None).code, "Invalid"
        )
        web("POST", "/v1/input.put", {"sha256": [[]] * MIB}, 413)
        web("POST", "/v1/task.list", {"name": "x" * MIB}, 413)
        for method in "task.attach", "input.get":
            web("POST", "/v1/" + method, {}, 404)

    def test_incomplete_requests_have_a_memory_limit(self):
        web = Web(self.cluster)
        sockets = [self.enterContext(socket.create_connection(("127.0.0.1", web.port))) for _ in range(9)]
        for sock in sockets:
            with contextlib.suppress(ConnectionError):
                sock.sendall(
                    b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n" % (33 * MIB) + bytes(32 * MIB)
                )
        # The server closes a silent connection, too, so the others keep sending.
        self.cluster.wait(
            lambda: select.select(sockets, [], [], 0)[0] or not [sock.send(b"x") for sock in sockets],
            60,
            "a connection is dropped",
        )
        web("GET", "/v1/queues")
