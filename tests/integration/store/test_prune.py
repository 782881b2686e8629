# SPDX-License-Identifier: Apache-2.0
"""Tests how an operator sees, frees and checks the store."""
import contextlib
import hashlib
import json
import os
import random
import shutil
import signal
import subprocess
import unittest

from harness import backends, storeclient, stories
from harness.httpclient import Web
from harness.stories import Cluster
from harness.userdir import Client

MIB = 1 << 20


def data_of(name):
    """Returns contents that are large enough to be a piece of their own."""
    return random.Random(name).randbytes(MIB + MIB // 2)


def digest_of(name):
    return hashlib.sha256(data_of(name)).hexdigest()


@unittest.skipIf(backends.BUCKET, "S3 cannot set the time of an object")
class Prune(unittest.TestCase):
    def setUp(self):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.cluster = stack.enter_context(Cluster())
        self.cluster.dispatcher("d1")
        self.worker = self.cluster.worker("w1", 2)
        self.store = self.cluster.ready(1).store()
        self.cluster.wait(lambda: "cleanup: finished" in self.store.log(), 60, "the first cleanup")
        self.client = Client(self.cluster, "desk")
        for name in "abcdez":
            self.client.write(name, data_of(name))

    def find(self, name):
        return [found for found in self.cluster.objects.names() if found.endswith("/" + digest_of(name))]

    def stored(self):
        return "".join(name for name in "abcdez" if self.find(name))

    def age(self, seconds):
        for name in self.cluster.objects.names():
            path = os.path.join(self.cluster.objects.path, name)
            os.utime(path, (0, os.path.getmtime(path) - seconds))

    def reply(self, *arguments):
        return json.loads(self.client.zkq(*arguments, "--json").stdout)["items"]

    def refused(self, *arguments):
        done = self.cluster.zkq(*arguments)
        self.assertEqual(done.returncode, 65, done.stderr)
        return done.stderr

    def returning(self, *names):
        return "--return=*", "cp", *map(self.client.path, names), "."

    @stories.short
    def test_unused_files(self):
        self.client.submit("--hold", "--send=a", "true")
        self.client.submit("--wait", "--send=b", "true")
        self.client.submit("--wait", *self.returning("c"))
        self.client.zkq("queue", "create", "gone")
        self.client.submit("--queue=gone", "--send=e", "true")
        self.client.zkq("queue", "remove", "--force", "-y", "gone")
        self.age(3700)
        self.client.submit("--wait", "--send=d", "true")
        self.cluster.wait(lambda: self.reply("queue", "list")[0]["stored_bytes"] > 6 * MIB, 60, "the usage")
        (planned,) = self.reply("prune", "--dry-run")
        self.assertEqual(self.stored(), "abcde")
        (pruned,) = self.reply("prune")
        self.assertEqual(planned, pruned)
        self.assertEqual((self.stored(), pruned["deleted_bytes"] // MIB, pruned["recent_bytes"] // MIB), ("acd", 3, 1))
        self.assertEqual(self.reply("queue", "list")[0]["stored_bytes"] // MIB, 4)
        self.age(70)
        self.client.zkq("prune", "--unused-for=1m")
        self.assertEqual(self.stored(), "ac")

    def test_given_tasks(self):
        task = self.client.submit("--wait", *self.returning("a", "b"))
        job = self.client.submit(
            "--wait", "--array=1-2", "--return=*", "--shell", "seq 100000; cp %s ." % self.client.path("c")
        )
        other = self.client.submit("--wait", *self.returning("b"))
        receiver = self.client.submit("--hold", "--receive", task, "true")
        self.assertIn("has not ended", self.refused("prune", receiver))
        self.assertIn("is in use", self.refused("prune", task))
        self.assertIn("omit the queue", self.refused("prune", "-Qother", task))
        self.client.zkq("cancel", receiver)
        self.cluster.result(receiver)
        self.client.zkq("prune", task, job)
        self.assertEqual(self.stored(), "b")
        self.assertEqual([name for name in self.cluster.objects.names() if "/out/" in name], [])
        self.client.zkq("get", "--directory=../got", other)

    def test_all_tries_of_a_job(self):
        """One job is named by its first try, and the other by its last."""

        def run_twice(kept, repeated):
            self.client.write("items", "%s\n%s\n" % (kept, repeated))
            os.rename(self.client.path(repeated), self.client.path("hidden"))
            first = self.client.submit("--each=items", *self.returning("{}"))
            self.cluster.result(first)
            os.rename(self.client.path("hidden"), self.client.path(repeated))
            last = self.reply("retry", first)[0]["retried_as"]
            self.cluster.result(last)
            return first, last

        first, _ = run_twice("a", "b")
        _, last = run_twice("c", "d")
        self.assertEqual(self.stored(), "abcd")
        self.assertEqual(self.client.zkq("status", "--all", "--no-header", "-ostored").stdout, "3.0 MiB\n" * 2)
        self.client.zkq("prune", first, last)
        self.assertEqual(self.stored(), "")

    def test_released_tasks(self):
        """Only the returned files go, and only if no other task has them."""
        task = self.client.submit(
            "--send=c",
            "--return=[ab]",
            "--shell",
            "cp %s %s .; seq 100000; false" % (self.client.path("a"), self.client.path("b")),
        )
        self.cluster.result(task)
        self.client.submit("--wait", "--send=d", *self.returning("b"))
        self.age(7200)
        self.assertEqual(self.stored(), "abcd")
        seen = len(self.store.log())
        web = Web(self.cluster, "--allow-actions")
        web("POST", "/v1/store.prune", {"ids": [task], "deferred": True})
        self.cluster.wait(lambda: "deleted" in self.store.log()[seen:], 60, "the deletion")
        self.assertEqual(self.stored(), "bcd")
        self.assertTrue([name for name in self.cluster.objects.names() if "/out/" in name])

    def test_uploads_in_progress(self):
        """A submission and a result are held at their last file by a notice of its deletion, while the rest is
        pruned."""
        self.client.submit("--hold", "--send=z", "true")
        notice = "zkq-unfinished/deleting-%s-%s" % (self.find("z")[0].partition("/")[0], digest_of("z"))
        self.cluster.objects.write(notice, b"")
        task = self.client.submit(*self.returning("b", "z"))
        with subprocess.Popen(
            self.cluster.program("zkq") + ["submit", "--send=a", "--send=z", "true"],
            text=True,
            cwd=self.client.directory,
            env=self.cluster.environment,
            stdin=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
        ) as submitter:
            self.cluster.wait(lambda: self.stored() == "abz", 60, "the first pieces")
            writers = submitter.pid, self.worker.helper_pid(b"zkq-stager")
            for pid in writers:
                stories.suspend(pid)
            self.cluster.objects.remove(notice)
            self.client.zkq("prune", "--unused-for=0")
            left = self.stored()
            for pid in writers:
                os.kill(pid, signal.SIGCONT)
            self.assertEqual(left, "z")
            self.assertIn("submit the task with its files again", submitter.communicate(timeout=120)[1])
        self.assertEqual(self.cluster.result(task, 120)["state"], "done")
        self.cluster.wait(lambda: self.stored() == "bz", 15, "the second upload")

    def test_other_tokens_cannot_prune(self):
        self.client.zkq("queue", "create", "other")
        for right, queue in ("read", "default"), ("output", "default"), ("input", "other"):
            client = storeclient.Client(self.cluster, self.store, right, queue)
            self.assertEqual(client.request("PUT", "/prune/default", b'{"unused":0}')[0], 403)

    def test_missing_input(self):
        def missing():
            problems = json.loads(self.cluster.zkq("status", "--json").stdout)["problems"]
            return sorted(problem["subject"] for problem in problems if problem["code"].endswith("InputMissing"))

        self.client.write("p.yaml", "stages:\n  one: {shell: 'true'}\n  two: {shell: 'true', send: a}\n")
        schedule = "cron", "set", "nightly", "--at=@yearly", "--send=a", "true"
        self.client.zkq(*schedule)
        for name, *options in [
            ("task", "--send=a", "true"),
            ("array", "--array=1-3", "--send=a", "true"),
            ("stages", "--file=p.yaml"),
            ("stdin", "--stdin=a", "true"),
            ("intact", "--send=b", "true"),
        ]:
            self.client.submit("--hold", "--name", name, *options)
        self.cluster.objects.remove(*self.find("a"))
        self.store.signal(signal.SIGHUP)
        self.cluster.wait(missing, 60, "the problems")
        self.assertEqual(missing(), ["array", "nightly", "stages", "stdin", "task"])
        self.client.zkq(*schedule)
        self.cluster.wait(lambda: not missing(), 120, "the end of the problems")

    def test_one_submission_repairs_all_damage(self):
        sent = "--send=a", "--send=b", "--send=c"
        task = self.client.submit("--hold", *sent, "true")
        for name in "abc":
            self.cluster.objects.write(*self.find(name), b"damaged")
        self.client.zkq("release", task)
        self.assertEqual((self.cluster.result(task)["reason_code"], self.stored()), ("InputLost", "abc"))
        self.client.zkq("run", *sent, "true")

    def test_copy_is_refused(self):
        copy = shutil.copytree(self.cluster.objects.path, self.cluster.folder + "/copy")
        self.cluster.store("same")
        self.cluster.objects = backends.Directory(copy)
        other = self.cluster.store("copy", wait=False)
        self.assertEqual(other.process.wait(120), 78)
        self.assertIn("is a copy", other.log())
