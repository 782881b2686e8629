# SPDX-License-Identifier: Apache-2.0
"""Calls every method of libzkq on a real cluster, and validates requests, items and replies against openapi.json."""
import base64
import os
import tempfile
import unittest

from harness.libclient import Client, require_library
from harness.stories import Cluster, schema

KEY = "digest:admin:secret"


def schemas_in(value):
    """Yields the schemas of all request bodies and responses."""
    for key, member in value.items() if isinstance(value, dict) else ():
        yield from [member["schema"]] if key == "application/json" else schemas_in(member)


class Api(unittest.TestCase):
    maxDiff = None

    def test_schemas_are_valid(self):
        if not schema.jsonschema:
            self.skipTest("python3-jsonschema is missing")
        bodies = list(schemas_in(schema.OPERATIONS))
        self.assertEqual(len(bodies), 2 * len(schema.OPERATIONS))
        for one in bodies + list(schema.SPEC["components"]["schemas"].values()):
            schema.jsonschema.Draft202012Validator.check_schema(one)
        self.assertEqual(schema.output_problems('{"schema":"zkq.result/1"}'), ["unknown schema zkq.result/1"])
        self.assertTrue(schema.output_problems('{"schema":"zkq.task.output.item/1","stream":"stdin"}'))
        # The spec lets replies grow, but the tests accept only the members and values that it describes.
        item = {"index": 0, "task": {"argv": ["true"]}}
        self.assertEqual(schema.problems("task.submit", "item", item), [])
        self.assertTrue(schema.problems("task.submit", "item", dict(item, unknown=1)))
        self.assertTrue(schema.problems("task.submit", "item", dict(item, task={"argv": ["true"], "unknown": 1})))
        self.assertEqual(schema.problems("task.output", "item", {"stream": "stdout", "data": ""}), [])
        self.assertTrue(schema.problems("task.output", "item", {"stream": "stdin", "data": ""}))

    def test_every_method_matches_its_schema(self):
        require_library(self)
        self.called, self.problems = set(), []
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            with Client(self, cluster, cluster.root) as call:
                self.use_tasks(call)
                call("client.defaults")
                self.assertFalse(any(call("client.probe_acls")["servers"].values()))
                call("identity.get")
                self.use_schedules(call)
                self.use_cluster(call)
                lines = [item["line"] for item in call("admin.export", progress=True)["items"] if "line" in item]
                call("admin.fsck")
                call("admin.reset_store")
                cluster.store()
                self.use_store(call)
                call("store.prune")
                call("store.prune", deferred=True, ids=["default.0.aaaaaaaaaaaa"])
            with Client(self, cluster, "/copy") as call:
                call("task.list", error="NoTree")
                call("admin.import", lines=lines)
            with Client(self, cluster, "/closed", KEY) as call:
                call("admin.secure", mode="create")
                self.assertEqual(len(call("admin.keys")["items"]), 1)
        self.assertEqual(self.problems, [])
        self.assertEqual(self.called, set(schema.OPERATIONS))

    def use_store(self, call):
        with tempfile.TemporaryFile() as sent, tempfile.TemporaryFile() as fetched:
            os.pwrite(sent.fileno(), b"x" * 70000, 0)
            (stored,) = call("task.attach", task={}, stdin_fd=sent.fileno(), progress=True)["task"]["inputs"]
            self.assertTrue(call("input.put", sha256=stored["sha256"])["stored"])
            call("input.get", sha256=stored["sha256"], size=stored["size"], fd=fetched.fileno())
            self.assertEqual(os.pread(fetched.fileno(), 80000, 0), b"x" * 70000)
            text = os.urandom(70000).hex()
            (tree,) = call("task.attach", task={}, files=[{"name": "a", "data": text}], manifest=True)["task"]["inputs"]
            read = call("input.read", queue="default", sha256=tree["sha256"], path="./a")
            self.assertEqual(base64.b64decode(read["data_base64"]), text.encode())

    def use_tasks(self, call):
        tasks = [
            {"argv": ["sh", "-c", "echo hello; printf '\\377' >a"], "return": ["a"]},
            {"argv": ["false"], "retries": 1, "retry_delay": 0},
            {"argv": ["sleep", "600"]},
            {"argv": ["true"], "start_in": 600},
        ]
        done, failed, running, delayed = [item["id"] for item in call("task.submit", tasks=tasks)["items"]]
        call("task.submit", tasks=[{"argv": ["true"], "where": "("}], error="Invalid")
        members = call("job.submit", job={"tasks": [{"argv": ["echo"], "items": ["a"]}]}, dry_run=True, members=True)[
            "items"
        ]
        self.assertEqual(len(call("job.expand", stages=[{"numbers": "1-2", "task": {"argv": ["echo"]}}])["items"]), 2)
        self.assertEqual([member["command"] for member in members], ["echo a"])
        self.assertEqual(
            "".join(item["data"] for item in call("task.output", id=done, follow=True)["items"]), "hello\n"
        )
        self.assertTrue(any("data_base64" in item for item in call("task.files", id=done)["items"]))
        self.assertEqual(call("task.manifest", id=done)["items"][0]["type"], "file")
        self.assertEqual({item["state"] for item in call("task.wait", ids=[done, failed])["items"]}, {"done", "failed"})
        call(
            "cluster.watch",
            method="task.list",
            request={"ids": [running]},
            interval_seconds=0.1,
            until=lambda update: any(
                task["state"] == "running" and not task["reason"] for task in update.get("reply", {}).get("items", ())
            ),
        )
        call("cluster.watch", method="task.cancel", error="Usage")
        for method in ("task.get", "task.explain", "task.list", "task.select"):
            items = call(method, ids=[done, failed, running, delayed, "default.0.k3v9q7xa2m4t"])["items"]
            self.assertEqual([item.get("state") for item in items], ["done", "failed", "running", "delayed", None])
        self.assertEqual(
            [item["submitter"] for item in call("task.list", scope="all", submitter="anna")["items"]], ["anna@desk"] * 4
        )
        call("task.list", scope="recent", summary=True)
        call("job.get", id=running)
        call("run.get", ids=[running, done])
        call("task.measure", id=running, worker="w1", attempt=1)
        self.assertNotIn("process", call("task.measure", id=running, worker="unknown", attempt=1))
        call("task.measure", id="default", worker="w1", attempt=1, error="Usage")
        call("task.signal", ids=[running], signal="CONT")
        call("task.update", ids=[delayed], priority=9)
        call("task.hold", ids=[delayed], reason="test")
        call("task.release", ids=[delayed])
        call("task.migrate", ids=[delayed], to="w1")
        self.assertTrue(all(item["cancelled"] for item in call("task.cancel", ids=[running, delayed])["items"]))
        again = call("task.retry", ids=[failed])["items"][0]["retried_as"]
        call("task.wait", ids=[again])
        self.assertTrue(call("task.dismiss", ids=[again])["items"][0]["dismissed"])

    def use_schedules(self, call):
        schedule = {"name": "yearly", "times": "@yearly", "zone": "Europe/Berlin", "task": {"argv": ["true"]}}
        call("schedule.check", **schedule)
        call("schedule.set", **schedule)
        call("task.wait", ids=[call("schedule.run", name="yearly")["id"]])
        call("schedule.pause", name="yearly", reason="test")
        call("schedule.list")
        call("schedule.list", brief=True)
        call("schedule.resume", name="yearly")
        self.assertEqual(len(call("schedule.list", upcoming=2)["items"][0]["upcoming"]), 2)
        call("schedule.remove", name="yearly")
        job = {"all_workers": True, "tasks": [{"argv": ["true"]}]}
        call("schedule.set", name="stored", times="@never", zone="UTC", job=job, parameters=[{"name": "N"}])
        workers = [worker["name"] for worker in call("schedule.workers", name="stored")["workers"]]
        call("task.wait", ids=[call("schedule.run", name="stored", env={"N": "1"}, workers=workers)["id"]])
        call("schedule.list", name="stored")
        call("schedule.remove", name="stored")

    def use_cluster(self, call):
        call("queue.create", queue="other")
        call("queue.set", queue="other", max_running=2)
        call("queue.pause", queue="other", for_seconds=600, reason="test")
        call("queue.list")
        call("queue.resume", queue="other")
        call("queue.remove", queue="other")
        call("cluster.history", queue="default")
        call("failure.list", period_seconds=3600)
        call("limit.set", name="db", max=3)
        call("limit.list")
        call("cluster.usage", by="job", step="day", utc_offsets=["2020-01-01T00:00:00+01:00"])
        call("cluster.usage", by="user", since="2020-01-01T00:00:00Z")
        call("limit.remove", name="db")
        call("worker.drain", workers=["w1"], reason="test")
        call("worker.list")
        call("worker.list", brief=True)
        call("cluster.overview")
        call("worker.resume", workers=["w1"])
        call("worker.drain", workers=["gone"], absent=True)
        call("worker.remove", workers=["gone"])
        call("dispatcher.list")
        call("store.problems", queue="default")
        call("cluster.ping")
        call("cluster.doctor")
