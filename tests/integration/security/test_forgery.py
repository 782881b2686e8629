# SPDX-License-Identifier: Apache-2.0
"""Results and hook records that are forged with the worker key never become commands. See "Signed tasks" in
PROTOCOL.md."""
import json
import os
import unittest

from harness import stories
from harness.stories import QUEUE, Cluster, Ledger

from kazoo.exceptions import NoAuthError


class Forgery(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster().__enter__()
        config = cls.cluster.environment["ZKQ_CONFIG"] = cls.cluster.folder + "/conf/zkq.conf"
        os.mkdir(os.path.dirname(config))
        open(config, "wb").close()
        assert cls.cluster.zkq("admin", "init").returncode == 0
        cls.thief = cls.cluster.connect()
        for client, name in (cls.cluster.client, "admin"), (cls.thief, "worker"):
            with open("%s/keys/%s" % (os.path.dirname(config), name), encoding="ascii") as file:
                client.add_auth("digest", file.readline().strip().partition(":")[2])
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1", 2)
        cls.cluster.ready(1)
        cls.proof = cls.cluster.folder + "/forged"

    @classmethod
    def tearDownClass(cls):
        cls.thief.stop()
        cls.thief.close()
        cls.cluster.__exit__(None, None, None)

    def tearDown(self):
        self.assertFalse(os.path.exists(self.proof))

    def read(self, task_id):
        self.cluster.result(task_id)
        return self.cluster.client.get(self.cluster.result_path(task_id))[0].decode()

    def forge_result(self, text):
        """Ends a new, held task with this result, as a worker can. text is a function of the task's id."""
        (task_id,) = self.cluster.submit("--hold", "true")
        _, segment, token = task_id.split(".")
        folder = "%s/tasks/%s/" % (QUEUE, segment)
        (name,) = [name for name in self.cluster.children(folder) if token + "-" in name]
        ending = self.thief.transaction()
        ending.delete(folder + name)
        ending.create(self.cluster.result_path(task_id), text(task_id).encode())
        ending.create(self.cluster.result_path(task_id) + ".failed")
        self.assertEqual(ending.commit()[0], True)
        return task_id

    def assert_refused(self, *arguments):
        done = self.cluster.zkq("retry", *arguments)
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("no valid signature", done.stderr)

    def retry(self, *arguments):
        done = self.cluster.zkq("retry", *arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip()

    @stories.short
    def test_forged_result_is_not_retried(self):
        def result(argv):
            return lambda task_id: json.dumps(
                {"id": task_id, "name": "forged", "state": "failed", "task": {"argv": argv}}
            )

        self.assertRaises(NoAuthError, self.thief.get, QUEUE + "/signing-key")
        self.assertRaises(NoAuthError, self.thief.delete, QUEUE + "/signing-key")
        self.assert_refused(self.forge_result(result(["touch", self.proof])))
        self.assert_refused("--failed", "--name=forged")
        self.assertEqual(self.cluster.zkq("retry", "--failed", "--unsigned").returncode, 64)
        checked = self.forge_result(result(["true"]))
        self.assertEqual(self.cluster.result(self.retry("--unsigned", checked))["state"], "done")

    def test_old_text_under_new_token(self):
        (old,) = self.cluster.submit("false")
        text = self.read(old)
        self.assert_refused(self.forge_result(lambda task_id: text.replace(old, task_id)))
        self.retry(old)

    def test_genuine_tasks_are_signed(self):
        """Tasks that are changed, or created by the leader or from a template, can be retried, and so can their
        retries."""
        cluster = self.cluster
        (updated,) = cluster.submit("--hold", "false")
        for command in ("update", "--time-limit=1h", "--priority=7", updated), ("release", updated):
            self.assertEqual(cluster.zkq(*command).returncode, 0)
        cluster.client.create(QUEUE + "/inbox/by-hand", b'{ "argv": ["false"], "sig": "mine" }\n')
        cluster.wait(lambda: cluster.record(QUEUE + "/moved/x/by-hand"), 20, "the task leaves the inbox")
        (job,) = cluster.submit("--array=1-3", "--", "test", "{}", "=", "2")
        cluster.result(job)
        for task_id in updated, cluster.record(QUEUE + "/moved/x/by-hand")["id"], job + "[1]":
            for _ in range(2):
                cluster.zkq("wait", task_id)
                task_id = self.retry(task_id)
            cluster.zkq("wait", task_id)

        # The no-op of a given-up member is signed too, and so is the job that lists it.
        (job,) = cluster.submit("--array=1-2", "false")
        for options in ["--skip=[1]"], ["--skip=[2]"]:
            cluster.result(job)
            job = self.retry(*options, job)
        self.assertIn("[1-2]", cluster.zkq("wait", job).stderr)
        self.assertEqual(cluster.result(job)["state"], "done")

    def test_worker_forges_hook(self):
        cluster, ledger = self.cluster, Ledger(self.cluster.folder)
        (genuine,) = cluster.submit("--on-fail=echo ran >>" + ledger.path, "false")
        signature = json.loads(self.read(genuine))["task"]["sig"]
        cluster.wait(ledger.lines, 20, "the genuine hook runs")
        record = {"commands": ["touch " + self.proof], "state": "failed", "events": [{"id": genuine}], "sig": signature}
        self.thief.create("%s/hooks/%s" % (QUEUE, genuine.split(".", 1)[1]), json.dumps(record).encode())

        def rejections():
            return [
                item
                for item in json.loads(cluster.zkq("status", "--json", "--failed").stdout)["items"]
                if item.get("reason_code") == "Unsigned"
            ]

        cluster.wait(rejections, 20, "the hook is rejected")
        rejected = rejections()[0]["id"]
        shown = cluster.zkq("show", rejected).stdout
        for text in "no valid signature", "touch " + self.proof[:100], genuine:
            self.assertIn(text, shown)
        self.assertEqual(cluster.zkq("retry", "--unsigned", rejected).returncode, 1)
        self.assertEqual(len(ledger.lines()), 1)
