# SPDX-License-Identifier: Apache-2.0
"""Tests a tree in which read permission was removed from some znodes.

No program may draw conclusions from data that it cannot read. The leader reports the unreadable znodes, and a
dispatcher that can read them takes over.
"""
import json
import os
import unittest

from harness import stories
from harness.stories import QUEUE, ROOT, Cluster

KEY = "x:secret"


class Acls(unittest.TestCase):
    def close(self, cluster, path):
        """Only who has the key may read it. The options that bring the key."""
        from kazoo.security import make_acl, make_digest_acl

        with open(os.open(cluster.folder + "/key", os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
            file.write("digest:%s\n" % KEY)
        cluster.client.add_auth("digest", KEY)
        cluster.client.set_acls(
            path,
            [
                make_acl("world", "anyone", write=True, create=True, delete=True, admin=True),
                make_digest_acl(*KEY.split(":"), all=True),
            ],
        )
        return "--auth-file=%s/key" % cluster.folder

    def errors(self, cluster, *options):
        items = json.loads(cluster.zkq("doctor", "--json", *options).stdout)["items"]
        return ["%s: %s" % (item["object"], item["value"]) for item in items if item["level"] == "error"]

    def explained(self, cluster, task, *options):
        cluster.wait(
            lambda: "a record is unreadable" in cluster.zkq("explain", task, *options).stdout,
            20,
            "the leader says what it cannot read",
        )
        return cluster.zkq("explain", task, *options).stdout

    def test_unreadable_worker_znode(self):
        with Cluster() as cluster:
            first = cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            first.terminate()
            folder = "assign/" + cluster.children(ROOT + "/assign")[0]
            key = self.close(cluster, ROOT + "/" + folder)
            (task,) = cluster.submit("true")
            (job,) = cluster.submit("--array=1-2", "true")
            for words in ("status",), ("queue", "list"), ("explain", task), ("cancel", "--state=running", job):
                self.assertEqual(cluster.zkq(*words).returncode, 77, words)
            self.assertIn(folder + ": permission denied", self.errors(cluster)[0])
            cluster.dispatcher("d1")
            self.assertIn("must be able to read " + folder, self.explained(cluster, task, key))
            self.assertRegex(self.errors(cluster, key)[0], "The leader cannot read " + folder)
            second = cluster.dispatcher("d2", extra=[key])
            cluster.wait(lambda: "has taken over" in second.log(), 30, "the one with the key leads")

    def hide_part_of_paused_queue(self, cluster, path, description):
        """Checks that a new leader that cannot read the znode starts no task of that queue, but serves another."""
        first = cluster.dispatcher("d1")
        cluster.worker("w1", queues="default,other")
        cluster.ready(1)
        self.assertEqual(
            [cluster.zkq("queue", *words).returncode for words in (("create", "other"), ("pause", "default"))], [0, 0]
        )
        (task,) = cluster.submit("true")
        first.terminate()
        key = self.close(cluster, path)
        cluster.dispatcher("d1")
        cluster.submit("-Q", "other", "--wait", "true")
        self.assertIn("must be able to read queue default: " + description, self.explained(cluster, task, key))
        self.assertEqual(cluster.state(task), "waiting")

    @stories.short
    def test_unreadable_record_of_paused_queue(self):
        with Cluster() as cluster:
            self.hide_part_of_paused_queue(cluster, QUEUE, "its record")
            self.assertRegex(cluster.zkq("queue", "list").stdout, "default +paused .* not allowed to read its record")
            done = cluster.zkq("status")
            self.assertIn("not allowed to read its record", done.stderr)
            self.assertEqual((done.returncode, cluster.zkq("status", "-Q", "other").returncode), (1, 0))
            self.assertEqual(len(self.errors(cluster)), 2, self.errors(cluster))  # neither the leader may, nor we

    def test_unreadable_pause_znode(self):
        with Cluster() as cluster:
            self.hide_part_of_paused_queue(cluster, QUEUE + "/pause", "its pause znode")
            self.assertRegex(
                cluster.zkq("queue", "list").stdout, "default +unknown .* not allowed to read its pause znode"
            )

    def test_unreadable_task_znode(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            (task,) = cluster.submit("true")
            key = self.close(cluster, "%s/tasks/0/%s" % (QUEUE, cluster.live()[0]))
            cluster.worker("w1")
            self.assertIn("must be able to read a znode of task " + task, self.explained(cluster, task, key))
            self.assertIn("cannot read a znode of task " + task, self.errors(cluster)[0])
