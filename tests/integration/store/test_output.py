# SPDX-License-Identifier: Apache-2.0
"""Output and returned files outlive their worker."""
import contextlib
import glob
import json
import os
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import time
import unittest

from kazoo.exceptions import BadVersionError

from harness import conditions, daemonhttp, imitatedbucket, storeclient, stories, userdir
from harness.imitatedbucket import FULL
from harness.stories import Cluster


def numbers(count):
    return "".join("%d\n" % number for number in range(1, count + 1))


class StoredOutput(unittest.TestCase):
    def setUp(self):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.cluster = stack.enter_context(Cluster())
        self.cluster.dispatcher("d1")
        self.store = self.cluster.ready(0).store()
        self.client = userdir.Client(self.cluster, "client")
        self.zkq = self.client.zkq
        self.worker = None

    def start_worker(self, *extra, queues="default"):
        self.worker = self.cluster.worker("w1", slots=4, extra=extra, queues=queues)

    def run_task(self, script, *options):
        task = self.client.submit(*options, "--shell", script)
        self.cluster.result(task, 180)
        return task

    def pending(self):
        return glob.glob(self.worker.state_dir + "/logs/.uploads/*")

    def wait_for_uploads(self):
        self.cluster.wait(lambda: not self.pending(), 180, "the uploads")

    def erase_worker(self):
        self.worker.kill()
        shutil.rmtree(self.worker.state_dir + "/logs")

    def stored(self, task, suffix=""):
        return [name for name in self.cluster.objects.names() if task.split(".")[2] in name and name.endswith(suffix)]

    def merged_logs(self, *arguments):
        return subprocess.check_output(
            self.cluster.program("zkq") + ["logs", *arguments],
            stderr=subprocess.STDOUT,
            env=self.cluster.environment,
            timeout=120,
        )

    @stories.sanitized
    def test_store_serves_what_the_worker_served(self):
        self.client.write("secret", "correct-horse-battery")
        os.chmod(self.client.path("secret"), 0o600)
        self.start_worker("--secrets=DB=" + self.client.path("secret"))
        self.store.terminate()
        mixed = self.run_task("for i in 1 2 3; do seq 100000; echo error $i >&2; done")
        retried = self.run_task("echo try $ZKQ_ATTEMPT; test $ZKQ_ATTEMPT = 2", "--retries=1", "--retry-delay=10ms")
        small = self.run_task("echo out; echo err >&2")
        requests = [
            [mixed],
            [mixed, "--timestamps"],
            [mixed, "--lines=150000"],
            [mixed, "--only-stderr"],
            [retried],
            [retried, "--attempt=1"],
            [small, "--timestamps"],
        ]
        expected = [self.merged_logs(*request) for request in requests]
        self.cluster.store("s2")
        self.wait_for_uploads()
        secret = self.run_task("echo $DB | tee $ZKQ_RESULT_FILE", "--secret=DB")
        short = self.run_task("echo short")
        returning = self.run_task("seq 1000000 >data", "--return=data")
        self.wait_for_uploads()
        host, port = self.cluster.record(self.cluster.root + "/workers/w1")["log"].split(":")
        self.erase_worker()

        def take_port():
            with contextlib.suppress(OSError):
                return socket.create_server((host, int(port)))

        with self.cluster.wait(take_port, 60, "the worker's port is free") as silent:
            for request, output in zip(requests, expected):
                self.assertTrue(self.merged_logs(*request) == output, request)
            self.assertEqual(self.zkq("logs", secret).stdout, "correct-horse-battery\n")
            self.assertEqual(self.zkq("get", "--result", secret).stdout, "correct-horse-battery\n")
            self.zkq("get", returning)
            self.assertTrue(self.client.read("data") == numbers(1000000))
            self.assertFalse(select.select([silent], [], [], 0)[0], "a reader has tried the dead worker")
        self.assertEqual((self.zkq("logs", short).stdout, self.stored(short)), ("short\n", []))
        self.assertEqual(self.zkq("logs", "--timestamps", short).stdout, "-".ljust(25) + "short\n")

    @stories.sanitized
    def test_damage_is_never_delivered(self):
        self.start_worker()
        task = self.run_task("seq 800000; test $ZKQ_ATTEMPT = 2", "--retries=1", "--retry-delay=10ms")
        self.wait_for_uploads()
        objects, expected = self.cluster.objects, numbers(800000)
        damages = [lambda data: data[:-2] + b"x\n", lambda data: data[: len(data) // 2], lambda data: b"", None]
        cases = [
            ("2/stdout.001", ["logs"]),
            ("1/stdout", ["logs", "--attempt=1"]),
            ("1/manifest", ["logs", "--attempt=1"]),
        ]
        for code in 0, 1:
            for suffix, command in cases:
                (name,) = self.stored(task, suffix)
                original = objects.read(name)
                for damage in damages if code else damages[:1]:
                    if damage:
                        objects.write(name, damage(original))
                    else:
                        objects.remove(name)
                    done = self.zkq(*command, task, code=code)
                    self.assertEqual("file store" in done.stderr, bool(code), done.stderr)
                    self.assertTrue(expected.startswith(done.stdout) if code else done.stdout == expected, suffix)
                objects.write(name, original)
            # The worker has filled the gaps so far. Now it still answers, but has lost its copy.
            shutil.rmtree("%s/logs/%s" % (self.worker.state_dir, task), ignore_errors=True)

    def test_uploads_survive_a_crash(self):
        self.store.terminate()
        self.start_worker()
        task = self.run_task("seq 3000")
        cut = self.run_task("seq 3000; test $ZKQ_ATTEMPT = 2", "--retries=1", "--retry-delay=10ms")
        self.worker.kill()
        logs = self.worker.state_dir + "/logs/"
        for attempt in 1, 2:
            os.truncate("%s%s/%d.stdout" % (logs, cut, attempt), 1000)
        os.mkdir(logs + "default.0.expired")
        for path in glob.glob(logs + "*/**", recursive=True):
            os.utime(path, (0, 0))
        self.start_worker()
        self.cluster.wait(lambda: not os.path.exists(logs + "default.0.expired"), 60, "a cleanup")
        os.kill(self.cluster.wait(lambda: self.worker.helper_pid(b"zkq-stager"), 60, "the stager"), signal.SIGKILL)
        self.cluster.store("s2")
        self.wait_for_uploads()
        self.erase_worker()
        self.assertEqual(self.zkq("logs", task).stdout, numbers(3000))
        self.zkq("logs", cut, code=1)
        self.zkq("logs", "--attempt=1", cut, code=1)

    def test_upload_continues_after_the_limit_is_raised(self):
        """The new limit has room for the last piece, but not for sending the first one again."""
        self.zkq("queue", "set", "default", "--max-stored=5M")
        self.store.terminate()
        self.cluster.store("s2", twin=False)
        self.start_worker()
        task = self.run_task("seq 900000")
        address = self.cluster.record(self.cluster.root + "/workers/w1")["log"]
        self.cluster.wait(lambda: "--max-stored" in self.worker.log(), 60, "the upload fails")
        self.cluster.wait(
            lambda: daemonhttp.metrics_of(address)["zkq_worker_oldest_upload_seconds"], 60, "the backlog ages"
        )
        self.assertEqual(daemonhttp.metrics_of(address)["zkq_worker_uploads_pending"], 1)
        self.zkq("queue", "set", "default", "--max-stored=7M")
        self.cluster.wait(lambda: not daemonhttp.metrics_of(address)["zkq_worker_uploads_pending"], 60, "the upload")
        self.erase_worker()
        self.assertTrue(self.zkq("logs", task).stdout == numbers(900000))

    def test_python_waits_for_the_store(self):
        self.start_worker()
        task = self.run_task("seq 3000 | tee data", "--return=data")
        self.wait_for_uploads()
        self.erase_worker()
        self.store.terminate()
        environment = dict(self.cluster.environment, PYTHONPATH=stories.OPTIONS.build + "/python")
        program = "import zkq; print(zkq.Client().task(%r).%s.decode(), end='')"
        readers = [
            self.enterContext(
                subprocess.Popen(
                    [sys.executable, "-Bc", program % (task, call)],
                    env=environment,
                    text=True,
                    stdout=subprocess.PIPE,
                    stderr=subprocess.PIPE,
                )
            )
            for call in ("output()", "files()['data']")
        ]
        for reader in readers:
            self.addCleanup(reader.kill)
        for reader in readers:
            self.assertIn("will try again", reader.stderr.readline())
        self.cluster.store("s2")
        for reader in readers:
            self.assertTrue(reader.communicate(timeout=120)[0] == numbers(3000))

    def test_result_and_drain_wait_for_the_store(self):
        self.store.terminate()
        self.start_worker()
        task = self.client.submit("--return=data", "--shell", "seq 5 >data")
        self.cluster.wait(self.pending, 60, "the command has ended")
        self.run_task("seq 3000")
        self.assertEqual(self.cluster.state(task), "claimed")
        self.zkq("worker", "drain", "--mode=requeue", "w1")
        self.assertEqual(self.cluster.result(task)["state"], "done")
        self.cluster.wait(lambda: '"uploading"' in self.zkq("worker", "list", "--json").stdout, 60, "the report")
        self.cluster.store("s2", wait=False)
        self.zkq("worker", "drain", "--wait", "w1")
        self.assertEqual(self.pending(), [])
        self.erase_worker()
        self.zkq("get", task)

    def test_idle_exit_uploads_everything(self):
        count = 3000 if stories.OPTIONS.all else 100
        self.store.terminate()
        job = self.client.submit("--array=1-%d" % count, "--", "seq", "2200")
        self.start_worker("--idle-exit=2s")
        self.cluster.wait(lambda: len(self.pending()) >= min(count, 1000), 120, "a backlog")
        self.cluster.store("s2")
        self.assertEqual(self.worker.process.wait(600), 0)
        self.assertTrue(self.zkq("logs", "--no-header", job).stdout == numbers(2200) * count)

    def test_rights_and_reused_attempt_numbers(self):
        self.zkq("queue", "create", "other")
        task = self.client.submit("--return=data", "--shell", "seq 3000 | tee data; echo private >&2")
        writer, reader = (storeclient.Client(self.cluster, self.store, right) for right in ("output", "input"))
        other_writer, other_reader = (
            storeclient.Client(self.cluster, self.store, right, "other") for right in ("output", "input")
        )
        out, log = "/out/%s/1/" % task, "/log/%s/1/" % task
        earlier = json.dumps({"started": 1, "complete": True, "stdout": {"size": 0}}).encode()
        for client, method, path, body, status in [
            (writer, "PUT", out + "stdout", b"a", 200),
            (writer, "PUT", out + "stdout", b"a", 200),
            (writer, "PUT", out + "stdout", b"b", 409),
            (reader, "GET", log + "stdout", b"", 404),
            (writer, "PUT", out + "manifest", earlier, 200),
            (writer, "PUT", out + "..", b"a", 400),
            (writer, "PUT", out + "stderr?piece=1000", b"a", 400),
            (reader, "PUT", out + "stderr", b"a", 403),
            (other_writer, "PUT", out + "stderr", b"a", 403),
            (other_reader, "GET", log + "stdout", b"", 403),
            (writer, "GET", log + "stdout", b"", 403),
            (writer, "GET", log + "result", b"", 403),
        ]:
            self.assertEqual(client.request(method, path, body)[0], status, (method, path))
        self.start_worker()
        self.cluster.result(task)
        self.wait_for_uploads()
        self.erase_worker()
        self.assertEqual(self.zkq("logs", task).stdout, numbers(3000))
        self.zkq("get", task)

    def test_deleted_queue_leaves_nothing_for_its_successor(self):
        self.zkq("queue", "create", "team")
        self.store.terminate()
        self.start_worker(queues="team")
        task = self.run_task("seq 3000", "-Q", "team")
        self.worker.kill()
        self.zkq("queue", "remove", "--force", "team")
        self.cluster.wait(lambda: self.cluster.zkq("queue", "create", "team").returncode == 0, 60, "the name is free")
        self.cluster.store("s2")
        self.start_worker(queues="team")
        self.wait_for_uploads()
        self.assertEqual(self.stored(task, "manifest"), [])

    def test_displaced_result_gets_its_output(self):
        """The segments of all tasks are gone before the upload, but only one task is still within its time."""
        queues = "default", "expired", "removed"
        for queue in queues[1:]:
            self.zkq("queue", "create", queue)
        self.store.terminate()
        self.start_worker(queues=",".join(queues))
        tasks = [self.run_task("seq 3000", "-Q", queue) for queue in queues]
        os.utime(next(marker for marker in self.pending() if tasks[1] in marker), (0, time.time() - 8 * 86400))
        self.worker.kill()
        self.zkq("queue", "remove", "--force", "removed")
        self.cluster.daemons[0].terminate()
        for path in "default/tasks/0", "default/done/0", "expired/tasks/0", "expired/done/0":
            self.cluster.client.delete("/zkq/queues/" + path, recursive=True)
        self.cluster.store("s2")
        self.start_worker()
        self.wait_for_uploads()
        self.assertEqual([len(self.stored(task, "manifest")) for task in tasks], [1, 0, 0])

    def mount_small_disk(self):
        conditions.use_private_mounts()
        state = self.cluster.folder + "/state-w1"
        os.mkdir(state)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m,mode=700", "none", state], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", state], check=True)
        return state

    def test_full_disk_holds_tasks_and_keeps_output(self):
        """The output is twice as large as the disk. A file in place of their directory prevents all markers."""
        state = self.mount_small_disk()
        os.mkdir(state + "/logs")
        os.mknod(state + "/logs/.uploads")
        self.store.terminate()
        self.worker = self.cluster.worker("w1", slots=1)
        tasks = self.cluster.submit_many([{"argv": ["sh", "-c", "seq 300000; sleep 0.05"]}] * 32)
        self.cluster.wait(lambda: "waiting for the store" in self.zkq("worker", "list").stdout, 60, "the worker waits")
        self.assertTrue(self.cluster.live())
        self.cluster.store("s2")
        self.cluster.wait(lambda: all(self.stored(task, "manifest") for task in tasks), 180, "the uploads")
        self.erase_worker()
        expected = numbers(300000)
        self.assertEqual([task for task in tasks if self.zkq("logs", task).stdout != expected], [])

    def test_queue_at_its_limit_does_not_stop_the_worker(self):
        """The store refuses both queues with the same status, but only one of them has reached its limit."""
        self.mount_small_disk()
        self.store.terminate()
        self.zkq("admin", "reset-store")
        bucket = self.enterContext(imitatedbucket.Bucket()).attach(self.cluster)
        bucket.intercept = lambda method, name, body: method == "PUT" and name.startswith("default.") and FULL
        self.cluster.store("s2", twin=False)
        self.zkq("queue", "create", "limited", "--max-stored=1M")
        self.worker = self.cluster.worker("w1", slots=1, queues="default,limited")
        innocent = self.run_task("seq 3000")
        tasks = self.cluster.submit_many([{"argv": ["sh", "-c", "seq 300000; sleep 0.05"]}] * 20, "-Q", "limited")
        self.cluster.wait_ended(len(tasks), 60, "limited")
        self.run_task("true")
        self.assertIn("--max-stored of their queue", self.worker.log())
        self.assertTrue(self.zkq("logs", tasks[-1]).stdout == numbers(300000))
        self.assertNotEqual(self.cluster.zkq("logs", tasks[0]).returncode, 0)
        bucket.intercept = lambda *_: None
        self.cluster.wait(lambda: self.stored(innocent, "manifest"), 60, "the upload of the other queue")

    def test_restarts_of_a_service_keep_pending_output(self):
        """A worker otherwise keeps only the last ten attempts."""
        self.store.terminate()
        self.start_worker()
        script = "echo try $ZKQ_ATTEMPT; test $ZKQ_ATTEMPT -lt 11 || exec sleep 600"
        task = self.client.submit("--restart=always", "--retry-delay=1ms", "--shell", script)
        self.cluster.wait(lambda: glob.glob("%s/logs/%s/11.*" % (self.worker.state_dir, task)), 180, "the restarts")
        self.assertTrue(os.path.exists("%s/logs/%s/1.stdout" % (self.worker.state_dir, task)))
        self.cluster.store("s2")
        self.wait_for_uploads()
        self.assertEqual(len(self.stored(task, "manifest")), 10)

    def test_keep_applies_on_the_worker(self):
        self.start_worker()
        self.zkq("queue", "set", "--keep=60d", "default")
        paths = ["%s/logs/%s" % (self.worker.state_dir, self.run_task("echo short")) for _ in range(2)]
        for path, days in zip(paths, (20, 40)):
            for name in glob.glob(path + "/**", recursive=True):
                os.utime(name, (0, time.time() - days * 86400))
        self.zkq("queue", "set", "--keep=30d", "default")
        self.cluster.wait(lambda: not os.path.exists(paths[1]), 60, "a cleanup")
        self.assertTrue(os.path.exists(paths[0]))

    @stories.slow
    def test_download_outlasts_silence(self):
        """Both the store and the worker fall silent between the end of a task and the download of its files."""
        self.start_worker()
        script = "echo began; until [ -e %s ]; do sleep 0.05; done; seq 100000 >data" % self.client.path("gate")
        with subprocess.Popen(
            self.cluster.program("zkq") + ["run", "--url=", "--return=data", "--shell", script],
            text=True,
            cwd=self.client.directory,
            env=self.cluster.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        ) as run:
            task = run.stderr.readline().split()[-1]
            self.assertEqual(run.stdout.readline(), "began\n")
            stories.suspend(run.pid)
            self.client.write("gate", "")
            self.cluster.result(task)
            server = self.worker.helper_pid(b"zkq-http")
            stories.suspend(server)
            self.store.suspend()
            run.send_signal(signal.SIGCONT)
            has_waited = any("waiting to continue the download" in line for line in run.stderr)
            os.kill(server, signal.SIGCONT)
            self.store.signal(signal.SIGCONT)
            self.assertEqual((has_waited, run.wait()), (True, 0), run.stderr.read())
        self.assertTrue(self.client.read("data") == numbers(100000))

    @stories.slow
    def test_long_outage_does_not_hold_results(self):
        self.start_worker()
        self.store.suspend()
        task = self.run_task("seq 5 >data", "--return=data", "--time-limit=30s")
        self.assertEqual([self.cluster.result(task)[key] for key in ("state", "attempt")], ["done", 1])
        self.zkq("get", task)
        self.assertEqual(self.worker.terminate(), 0)
        self.assertIn("has not reached the store", self.worker.log())
        self.store.signal(signal.SIGCONT)
        self.start_worker()
        self.wait_for_uploads()
        self.erase_worker()
        self.zkq("get", "--directory=again", task)


class Heartbeat(unittest.TestCase):
    def test_it_wakes_no_daemon(self):
        """The test rewrites the znode of the heartbeat. A worker must still notice that a store comes and goes."""
        cluster = self.enterContext(Cluster(own_server=True))
        cluster.dispatcher("d1")
        cluster.worker("w1")
        store, path = cluster.ready(1).store(twin=False), cluster.root + "/store"

        def is_stored():
            (task,) = cluster.submit("seq", "3000")
            return "stored" in json.dumps(cluster.result(task))

        def count_requests(znode):
            pattern = r"recved=(\d+),[^)]*sid=0x%x," % cluster.client.exists(znode).ephemeralOwner
            return int(re.search(pattern, cluster.ensemble.servers[0].ask("cons", 30.0))[1])

        cluster.wait(is_stored, 60, "the worker has noticed the store")
        znodes = cluster.root + "/workers/w1", path + "/" + cluster.children(path)[0]
        before = list(map(count_requests, znodes))
        for _ in range(500):
            data, stat = cluster.client.get(path)
            with contextlib.suppress(BadVersionError):
                cluster.client.set(path, data, stat.version)
        for znode, count in zip(znodes, before):
            self.assertLess(count_requests(znode) - count, 150, znode)
        store.terminate()
        self.assertEqual(cluster.zkq("admin", "reset-store").returncode, 0)
        cluster.wait(lambda: not is_stored(), 60, "the worker has noticed the reset")
        cluster.store("s2", twin=False)
        cluster.wait(is_stored, 60, "the worker has noticed the next store")
