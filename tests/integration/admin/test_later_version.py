# SPDX-License-Identifier: Apache-2.0
"""Records as a later version would write them: this version must do them no harm."""

import json
import os
import unittest

from harness import clitree, userdir
from harness.stories import QUEUE, ROOT, Cluster

LATER = {"days": ["2027-01-01"], "share": 0.5}


def start(cluster):
    cluster.dispatcher("d1")
    cluster.worker("w1")
    cluster.ready(1)
    return userdir.Client(cluster, "user")


def write(cluster, path, record):
    cluster.client.set(path, json.dumps(record, separators=(",", ":")).encode())


def edit(cluster, path, **members):
    write(cluster, path, {**cluster.record(path), **members})


class LaterVersion(unittest.TestCase):
    def test_queue(self):
        with Cluster() as cluster:
            dispatcher = cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            client = userdir.Client(cluster, "user")
            running = client.submit("--shell", "until [ -e %s ]; do sleep 0.1; done; false" % client.path("go"))
            cluster.wait(cluster.claims, 20, "the task is assigned")
            edit(cluster, QUEUE, v=2, later=LATER)
            stored = cluster.record(QUEUE)
            cluster.wait(lambda: "its settings cannot be read" in dispatcher.log(), 20, "the leader notices")
            waiting = client.submit("true")
            client.write("go", "")
            client.zkq("wait", running, code=1)

            for command in (
                ["status"],
                ["explain", waiting],
                ["admin", "fsck", "--repair"],
                ["queue", "set", "default", "-j1"],
            ):
                done = cluster.zkq(*command)
                self.assertRegex(
                    " ".join((done.stdout + done.stderr).split()),
                    "newer version of zkq.*zkq queue set default --replace",
                )
            self.assertEqual((cluster.record(QUEUE), cluster.state(waiting)), (stored, "waiting"))

            client.zkq("queue", "set", "default", "--replace", "--on-fail=touch " + client.path("reported"))
            self.assertNotIn("later", cluster.record(QUEUE))
            client.zkq("wait", waiting)
            cluster.wait(lambda: os.path.exists(client.path("reported")), 20, "the hook of the earlier failure runs")

            for name in "ours", "theirs":
                client.zkq("queue", "create", name)
                edit(cluster, ROOT + "/queues/" + name, v=2)
                client.submit("-Q", name, "true")
            client.zkq("queue", "remove", "--force", "--yes", "ours")
            edit(cluster, ROOT + "/queues/theirs", deleting=True, delete_force=True)
            cluster.wait(lambda: cluster.children(ROOT + "/queues") == ["default"], 20, "both queues are removed")

    def test_schedule(self):
        with Cluster() as cluster:
            client = start(cluster)
            for name, command in ("task", ["true"]), ("job", ["--array=1-2", "true"]):
                path = QUEUE + "/schedules/" + name
                client.zkq("cron", "set", name, "--at=@yearly", *command)
                edit(cluster, path, later=LATER)
                for change in ["--at=0 0 2 1 *"], ["--retries=1"], [*command, "again"]:
                    client.zkq("cron", "set", name, *change)
                    self.assertEqual(cluster.record(path)["later"], LATER)

                record = cluster.record(path)
                (record.get("task") or record["job"]["stages"][0]["task"])["later"] = LATER
                write(cluster, path, record)
                client.zkq("cron", "set", name, "--at=@yearly")
                self.assertIn("--replace", client.zkq("cron", "set", name, "--retries=2", code=65).stderr)
                self.assertEqual(cluster.record(path)[name], record[name])
                client.zkq("cron", "set", name, "--replace", "--at=@yearly", *command)
                self.assertNotIn("later", json.dumps(cluster.record(path)))

            edit(cluster, path, later=LATER)
            client.zkq("cron", "apply", "-", text="schedules:\n  job: {at: '@yearly', tz: UTC, shell: echo}\n")
            self.assertEqual(cluster.record(path)["later"], LATER)
            edit(cluster, path, v=3)  # 2 is the version of a stored job
            self.assertIn("newer version", client.zkq("cron", "set", "job", "--at=@yearly", "true", code=65).stderr)
            client.zkq("cron", "set", "job", "--replace", "--at=@yearly", "true")

    def test_signed_task_and_its_result(self):
        with Cluster() as cluster:
            client = start(cluster)
            task_id = client.submit("test", "-e", client.path("fixed"))
            task = cluster.result(task_id)["task"]
            path = cluster.result_path(task_id)
            later = {**task, "later": LATER, "policy": "cheapest"}
            later["sig"] = later.pop("sig")

            def replace_result(**members):
                record = {**cluster.record(path), **members}
                cluster.client.delete(path)
                cluster.client.create(path, json.dumps(record, separators=(",", ":")).encode())

            replace_result(task=later, attempts=[{"attempt": 1, "state": "suspended"}])
            client.zkq("wait", task_id, code=1)
            self.assertIn("--unsigned", cluster.zkq("retry", task_id).stderr)
            replace_result(task=clitree.signed(task_id, later, cluster.client.get(QUEUE + "/signing-key")[0]))
            retried = cluster.result(client.zkq("retry", task_id).stdout.strip())
            self.assertEqual(
                (retried["exit"], retried["task"]["later"], retried["task"]["policy"]), (1, LATER, "cheapest")
            )

            replace_result(v=2)
            report = cluster.zkq("admin", "fsck").stdout
            self.assertIn("newer version", report)
            self.assertNotIn("delete", report)

            for member in "later", "policy":
                entry = cluster.client.create(
                    QUEUE + "/inbox/t-", json.dumps({"argv": ["true"], member: "x"}).encode(), sequence=True
                )
                moved = cluster.wait(
                    lambda entry=entry: cluster.record(entry.replace("/inbox/", "/moved/0/")), 20, "it is moved"
                )
                self.assertIn("invalid: " + member, cluster.result(moved["id"])["reason"])

    def test_feature(self):
        with Cluster() as cluster:
            client = start(cluster)
            text = b'{"v":1,"features":"enclave"}'
            class_hash = clitree.class_hash(text)
            cluster.client.create(QUEUE + "/classes/" + class_hash, text)
            cluster.client.create(
                QUEUE + "/tasks/0/5.%s.-.aaaaaaaaaaaa-" % class_hash, b'{"argv":["true"]}', sequence=True
            )
            explanation = client.zkq("explain", "default.0.aaaaaaaaaaaa").stdout
            self.assertIn("feature enclave", explanation)
            self.assertNotIn("container", explanation)

    def test_dispatcher(self):
        with Cluster() as cluster:
            start(cluster)
            own = cluster.record(ROOT + "/candidates/" + cluster.children(ROOT + "/candidates")[0])
            self.assertIn(own["version"], cluster.zkq("--version").stdout)
            cluster.client.create(
                ROOT + "/candidates/%032d-n_" % 0,
                b'{"v":1,"name":"d2","version":"1.99.0"}',
                ephemeral=True,
                sequence=True,
            )
            self.assertIn("DispatcherVersionDiffers", cluster.zkq("doctor", "--json").stdout)
