# SPDX-License-Identifier: Apache-2.0
"""Returned files on a worker whose disk is small or full."""
import os
import subprocess
import unittest

import conditions
from files import Client
from stories import Cluster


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
        self.cluster.wait(lambda: "waiting to return its files" in self.client.zkq("show", task).stdout, 60, "the delay")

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
