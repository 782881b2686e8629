# SPDX-License-Identifier: Apache-2.0
"""How returned files leave a worker: on a small or full disk, and with a store that fails."""
import concurrent.futures
import os
import signal
import subprocess
import unittest

from harness import conditions, stories
from harness.httpclient import Web
from harness.stories import Cluster
from harness.userdir import Client


class SmallDisk(unittest.TestCase):
    def setUp(self):
        conditions.require_mounts()
        self.cluster = cluster = self.enterContext(Cluster())
        self.client, self.disk = Client(cluster, "desk"), cluster.folder + "/state-w1"
        os.mkdir(self.disk)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=40m,mode=755", "none", self.disk], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.disk], check=True)
        cluster.dispatcher("d1")
        cluster.worker("w1")
        cluster.ready(1)

    def await_delay(self, task):
        self.cluster.wait(
            lambda: "waiting to return its files" in self.client.zkq("show", task).stdout, 60, "the delay"
        )

    def test_finished_work_waits_for_space(self):
        script = "head -c 8M /dev/urandom >out; head -c 28M /dev/zero >%s/other" % self.disk
        task = self.client.submit("--return=out", "--shell", script)
        self.await_delay(task)
        os.unlink(self.disk + "/other")
        self.assertEqual([self.cluster.result(task)[key] for key in ("state", "attempt")], ["done", 1])
        self.client.zkq("get", task)
        self.assertEqual(os.path.getsize(self.client.path("out")), 8 << 20)

    def test_stop_ends_the_wait(self):
        script = "head -c $((24 / ZKQ_ATTEMPT / ZKQ_ATTEMPT / ZKQ_ATTEMPT))M /dev/urandom >out"
        for options, expected in ([], ["done", 2]), (["--at-most-once"], ["failed", 1]):
            task = self.client.submit(*options, "--return=out", "--shell", script)
            self.await_delay(task)
            self.client.zkq("worker", "drain", "--mode=requeue", "--wait", "w1")
            self.client.zkq("worker", "resume", "w1")
            self.assertEqual([self.cluster.result(task)[key] for key in ("state", "attempt")], expected)

    @stories.sanitized
    def test_store_needs_no_copy(self):
        self.cluster.store()
        task = self.client.submit("--return=out", "--shell", "head -c 30M /dev/urandom >out; sha256sum out")
        self.assertEqual(self.cluster.result(task)["state"], "done")
        self.client.zkq("get", task)
        subprocess.run(
            ["sha256sum", "-c", "--status"],
            input=self.client.zkq("logs", task).stdout,
            text=True,
            cwd=self.client.directory,
            check=True,
        )


class WithStore(unittest.TestCase):
    def setUp(self):
        self.cluster = cluster = self.enterContext(Cluster())
        self.client = Client(cluster, "desk")
        cluster.dispatcher("d1")
        self.worker = cluster.worker("w1")
        cluster.ready(1)
        self.store = cluster.store(twin=False)

    def stored_bytes(self):
        return sum(len(self.cluster.objects.read(name)) for name in self.cluster.objects.names())

    def test_run_names_the_missing_store(self):
        """The tasks print something, and count as running, so nothing else explains the wait."""
        self.store.terminate()
        runs = [
            subprocess.Popen(
                self.cluster.program("zkq")
                + ["run", *options, "--shell", "echo started; head -c 1M /dev/urandom >%s" % name],
                cwd=self.client.directory,
                env=self.cluster.environment,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                text=True,
            )
            for name, options in (("a", ["--return=a"]), ("b", ["--return=b", "--array=1"]))
        ]
        for run in runs:
            self.assertTrue(any("no zkq-store is running" in line for line in run.stderr))
        self.cluster.store("s2", twin=False)
        for run in runs:
            self.assertNotIn("no zkq-store is running", run.communicate()[1])
            self.assertEqual(run.returncode, 0)

    def test_apply_without_the_store_proposes_itself(self):
        task = self.client.submit("--wait", "--return=out", "--shell", "head -c 1M /dev/urandom >out")
        self.worker.terminate()
        self.store.terminate()
        self.assertIn("zkq get --apply " + task, self.client.zkq("get", "--apply", task, code=69).stderr)

    @stories.slow
    def test_download_by_url_outlasts_a_silent_store(self):
        task = self.client.submit("--wait", "--return=out", "--shell", "head -c 1M /dev/urandom >out")
        self.worker.kill()
        web = Web(self.cluster)
        by_url = {"ZKQ_URL": f"{web.url}/#key={web.link_key}"}
        self.client.zkq("get", "--directory=before", task, env=by_url)
        self.store.suspend()
        with concurrent.futures.ThreadPoolExecutor() as executor:
            get = executor.submit(self.client.zkq, "get", "--directory=during", task, env=by_url)
            self.cluster.wait(lambda: get.done() or "waiting to continue" in web.log(), 110, "zkq-web waits")
            self.store.signal(signal.SIGCONT)
            get.result()
        subprocess.run(["cmp", "before/out", "during/out"], cwd=self.client.directory, check=True)

    def test_unchanged_files_do_not_travel(self):
        client = self.client
        for number in range(30):
            client.write("data/%d" % number, os.urandom(20000))
        task = client.submit("--hold", "--send=.", "--return=.", "--shell", "echo new >data/15")
        before = self.stored_bytes()
        client.zkq("release", task)
        client.zkq("wait", task)
        self.assertLess(self.stored_bytes() - before, 10000)
        client.zkq("get", "--directory=../all", task)
        client.write("data/15", "new\n")
        subprocess.run(["diff", "-r", ".", "../all"], cwd=client.directory, check=True)

    @stories.sanitized
    def test_worker_keeps_all_files_if_the_store_takes_only_some(self):
        client = self.client
        client.zkq("queue", "set", "default", "--max-stored=1M")
        self.store.terminate()
        store = self.cluster.store("s2", twin=False)
        task = client.submit("--return=*", "--shell", "seq 100000 >a; seq 200000 >b")
        self.cluster.wait(lambda: "cannot upload its output" in self.worker.log(), 60, "the store refuses the copy")
        client.zkq("worker", "drain", "--mode=requeue", "w1")
        self.assertEqual(self.cluster.result(task)["state"], "done")
        store.terminate()
        client.zkq("get", "--directory=from-worker", task)
        client.zkq("queue", "set", "default", "--max-stored=1G")
        self.cluster.store("s3")
        self.cluster.wait(lambda: not os.listdir(self.worker.state_dir + "/logs/.uploads"), 60, "the upload")
        self.assertEqual(os.path.getsize("%s/logs/%s/1.files" % (self.worker.state_dir, task)), 0)
        self.worker.kill()
        client.zkq("get", "--directory=from-store", task)
        subprocess.run(
            "diff -r from-* && seq 200000 | cmp - from-store/b", shell=True, cwd=client.directory, check=True
        )

    def test_damage_is_never_delivered(self):
        task = self.client.submit("--wait", "--return=a", "--shell", "seq 1000 >a")
        objects = self.cluster.objects
        for name in objects.names():
            original = objects.read(name)
            objects.write(name, original[:-2] + b"x\n")
            self.assertIn("checksum", self.client.zkq("get", task, code=1).stderr)
            self.assertEqual(os.listdir(self.client.directory), [])
            objects.write(name, original)
