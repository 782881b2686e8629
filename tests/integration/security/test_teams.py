# SPDX-License-Identifier: Apache-2.0
"""Several teams on one cluster: the table of rights, and what each kind of limited access key can and cannot do."""
import concurrent.futures
import contextlib
import fcntl
import json
import os
import re
import shutil
import signal
import stat
import subprocess
import threading
import unittest
import urllib.request

from harness import SOURCE, conditions, pinned, stories
from harness.httpclient import Events, Web
from harness.teamcase import GROUP, NOT_ALLOWED, TeamCase
from security.test_keys import Traffic

from kazoo.exceptions import NoAuthError
from kazoo.security import ACL, Id, make_digest_acl_credential

READABLE = [ACL(1, Id("world", "anyone"))]
TOKEN = "k3v9q7xa2m4t"
TASK = "5.878c2267bd76dfe7.-.%s-0000000017" % TOKEN
SAMPLES = {
    "candidate": "0" * 32 + "-n_0000000001",
    "w": "w1",
    "inc": "abcd1234",
    "r": "1",
    "n": "1",
    "verb": "kill",
    "claim": "1:render:0:%s:1:%s" % (TASK, "0" * 31 + "1"),
    "name": "x",
    "hour": "2026-12-24T18",
    "q": "render",
    "hash": "878c2267bd76dfe7",
    "2hex": "87",
    "shard": "x",
    "seg": "0",
    "task": TASK,
    "batch": TOKEN,
    "token": TOKEN,
    "member": TOKEN + "_1",
    "job": TOKEN,
    "i": "s1",
    "code": "NoMatch",
    "h": "878c2267",
}


def read_source(path):
    with open(os.path.join(SOURCE, path), encoding="utf-8") as file:
        return file.read()


def documented_rights():
    """Returns {path: (worker, team, read)} from PROTOCOL.md, with a sample name for each placeholder."""
    table = re.search(r"worker +team +read\n(.*?)```", read_source("src/PROTOCOL.md"), re.S)[1]
    rights = {}
    for line in table.splitlines():
        pattern, *columns = line.split()
        pattern = "" if pattern == "R" else "/queues/<q>/" + pattern if line[0] == " " else "/" + pattern
        rights["/zkq" + re.sub(r"<(\w+)>", lambda match: SAMPLES[match[1]], pattern)] = columns
    return rights


class Teams(TeamCase):
    @staticmethod
    def try_operations(client, path):
        """Starts each operation in a form that changes nothing: it fails after the server has checked the ACL."""
        create, check = client.transaction(), client.transaction()
        create.create(path + "/probe")
        create.delete(path + "/absent/absent")
        check.check(path, 12345)
        return [
            ("r", client.get_async(path)),
            ("r", client.get_children_async(path)),
            ("r", check.commit_async()),
            ("w", client.set_async(path, b"", 12345)),
            ("c", create.commit_async()),
            ("d", client.delete_async(path + "/absent")),
            ("a", client.set_acls_async(path, [ACL(1, Id("world", "anyone"))], 12345)),
        ]

    @staticmethod
    def is_allowed(reply):
        reply.wait(60)
        first = reply.value[0] if isinstance(reply.value, list) and reply.value else None
        return not isinstance(reply.exception or first, NoAuthError)

    def test_table_of_rights(self):
        """Every kind of znode, key and operation: the server must enforce the table of PROTOCOL.md."""
        rights = documented_rights()
        kinds = re.search(r"enum node_kind \{(.*?)NODE_KINDS", read_source("src/core/model/node.h"), re.S)[1]
        self.assertEqual(
            len(rights), len(re.findall(r"^\tNODE_\w+,", kinds, re.M)) - 1, "a row for each kind but NODE_FOREIGN"
        )
        columns = {
            "worker": 0,
            "render": 1,
            "read": 2,
            "render.read": 2,
            "render.worker": 0,
            "sales": 1,
            "sales.read": 2,
            "sales.worker": 0,
            "store": 2,
        }
        with self.begin(
            *(name for name in columns if name not in ("worker", "store", "read", "render", "sales"))
        ) as cluster:
            worker = cluster.worker("w1", queues="render")
            cluster.wait(
                lambda: cluster.client.exists(self.root + "/queues/render/logkeys/w1"), 20, "the token is published"
            )
            # The worker's ephemeral znodes go with it, so they are recreated with the ACLs that it chose.
            acls = {path: cluster.client.get_acls(path)[0] for path in rights if cluster.client.exists(path)}
            worker.terminate()
            for path in rights:
                if not cluster.client.exists(path):
                    cluster.client.create(path, acl=acls.get(path))
            self.assertEqual(json.loads(self.zkq(None, "admin", "secure", "--force", "--json"))["foreign_znodes"], 0)
            for key in ["admin", None, *columns]:
                client = self.connect(key)
                replies = {path: self.try_operations(client, path) for path in rights}
                for path, row in rights.items():
                    expected = "cdrwa" if key == "admin" else row[columns[key]] if key else "r" * (path == self.root)
                    if key and key.startswith("sales") and ("/queues/render" in path or ":render:" in path):
                        expected = ""
                    if key and key.endswith(".worker") and re.search("/assign/[^/]+$", path):
                        expected = "r"  # the assignment znode of a worker with another key
                    if key and key.endswith(".worker") and path == self.root + "/assign":
                        expected = "r"  # the leader creates their assignment znodes
                    if key and key.endswith(".worker") and path in (self.root + "/drain", self.root + "/roster"):
                        expected = "r"  # a right to delete would apply to the znodes of all workers
                    if key and key.endswith(".worker") and "/o:" in path:
                        expected = ""  # an order for no queue; see test_orders_of_other_queues
                    if key == "store" and re.search("/(log|store)keys/", path):
                        expected = ""
                    elif key == "store" and "/store" in path:
                        expected = "rw" if "/store/" in path else "cdrw"
                    for operation, reply in replies[path]:
                        self.assertEqual(self.is_allowed(reply), operation in expected, (key, operation, path))

    def test_everyday_commands(self):
        """A team and its readers see their queue, and nothing of the others."""
        with self.begin("render.read") as cluster:
            self.start()
            self.assertEqual(stat.S_IMODE(os.stat(self.keys + "render").st_mode), 0o640)
            self.assertRegex(self.zkq(None, "admin", "key", "worker"), "presented by 1 daemon$")
            self.submit("sales", "sales", "--name=secret", "--", "sleep", "600")
            self.zkq("sales", "wait", self.submit("sales", "sales", "--name=secret", "--", "false"), code=1)
            self.zkq("sales", "cron", "set", "-Q", "sales", "secret", "--at", "@yearly", "--", "true")

            self.assertEqual(
                self.zkq("render", "run", "-q", "-Q", "render", "--idempotency-key=once", "--", "echo", "hello"),
                "hello\n",
            )
            done = self.submit("render", "render", "--", "echo", "frame")
            failed = self.submit(
                "render", "render", "--retries=1", "--retry-delay=1ms", "--on-fail=true", "--", "false"
            )
            job = self.submit("render", "render", "--array=1-3", "--", "sh", "-c", "test $ZKQ_INDEX != 2")
            stuck = self.submit("render", "render", "--where=gpu==yes", "--", "true")
            running = self.submit("render", "render", "--", "sleep", "600")
            self.zkq("render", "wait", failed, job, code=1)
            for times in "@yearly", "@monthly":
                self.zkq("render", "cron", "set", "-Q", "render", "nightly", "--at", times, "--", "true")
            for key in "render", "render.read":
                for command in (
                    ["status"],
                    ["list"],
                    ["list", "--all"],
                    ["queue", "list"],
                    ["worker", "list"],
                    ["results", done],
                    ["cron", "list"],
                    ["cron", "show", "nightly"],
                    ["limit", "list"],
                    ["show", job],
                    ["status", done],
                    ["wait", done],
                    ["explain", running],
                ):
                    self.assertNotRegex(self.zkq(key, *command), "secret|[Nn]ot allowed|unreadable")
                self.assertIn(stuck, self.zkq(key, "list"))
                self.assertIn("gpu", self.zkq(key, "explain", stuck))
                self.assertEqual(self.zkq(key, "logs", done), "frame\n")
                findings = self.run_with(key, "doctor", "-v").stdout
                self.assertIn("key " + key, findings)
                self.assertNotRegex(findings, "secret|not allowed|does not exist")
            self.assertIn("secret", self.zkq("read", "list"))
            wide = self.submit("render", "render", "--cpus=4", "--", "true")
            self.assertIn("queues that your keys cannot read may go first", self.zkq("render", "explain", wide))
            self.assertNotIn("cannot read", self.zkq("read", "explain", wide))
            self.zkq("render", "cancel", wide)
            for command in (
                ["hold", stuck],
                ["release", stuck],
                ["update", "--priority=7", stuck],
                ["cancel", stuck, running],
                ["dismiss", job],
                ["retry", failed],
                ["retry", job],
                ["cron", "pause", "nightly"],
                ["cron", "resume", "nightly"],
                ["cron", "run", "nightly"],
                ["cron", "remove", "nightly"],
                ["queue", "pause", "render"],
                ["queue", "resume", "render"],
            ):
                self.refused("render.read", "render", *command)
                self.zkq("render", *command)
            self.zkq(
                "render", "submit", "-Q", "render", "--stream=-", text='{"noop":true}\n' * 600
            )  # opens a new segment
            cluster.wait(lambda: not cluster.live("render"), 60, "all tasks of render end")
            self.assert_acls_follow_table()
            self.assertIn("may submit, control and read the tasks of queue sales", cluster.zkq("doctor", "-v").stdout)

    def test_a_team_sees_its_share(self):
        with self.begin() as cluster:
            self.start()
            self.zkq(None, "queue", "set", "sales", "--weight=3")
            ahead = self.submit("render", "render", "--array=1-4", "--cpus=2", "--", "sleep", "600")
            cluster.wait(lambda: len(cluster.claims()) == 2, 20, "render has all slots")
            behind = self.submit("sales", "sales", "--", "sleep", "600")

            def shares(key):
                return self.zkq(key, "queue", "list", "-o", "name,share,share_due")

            cluster.wait(lambda: "%" in shares("render"), 20, "the leader publishes the shares")
            self.assertRegex(shares("render"), r"\nrender +100% +25%\n")
            self.assertRegex(shares("sales"), r"\nsales +0% +75%\n")
            self.assertIn(
                "\nShares    its queue holds 100% of the contested slots, and is due 25%\n"
                "          queue sales goes first: it holds 0% of the contested slots, and is due 75%\n",
                self.zkq("render", "explain", ahead),
            )
            self.assertIn(
                "\nShares    its queue holds 0% of the contested slots, and is due 75%\n"
                "          queues that your keys cannot read may go first\n",
                self.zkq("sales", "explain", behind),
            )
            urgent = self.submit("render", "render", "--priority=6", "--", "true")
            self.assertNotIn("goes first", self.zkq("render", "explain", urgent))

            self.zkq("sales", "cancel", behind)
            cluster.wait(lambda: "%" not in shares("render"), 20, "the leader withdraws the shares")
            self.zkq("render", "cancel", ahead)

    def test_other_queues_are_closed(self):
        with self.begin() as cluster:
            self.start()
            done = self.submit("sales", "sales", "--", "echo", "secret")
            held = self.submit("sales", "sales", "--hold", "--", "true")
            self.zkq("sales", "wait", done)
            self.zkq("sales", "cron", "set", "-Q", "sales", "report", "--at", "@yearly", "--", "true")
            for command in (
                ["submit", "-Q", "sales", "--", "true"],
                ["list", "-Q", "sales"],
                ["status", held],
                ["show", done],
                ["explain", held],
                ["cancel", held],
                ["release", held],
                ["retry", done],
                ["logs", done],
                ["logs", "-f", held],
                ["get", done],
                ["results", "-Q", "sales"],
                ["cron", "list", "-Q", "sales"],
                ["cron", "run", "-Q", "sales", "report"],
                ["cron", "set", "-Q", "sales", "x", "--at", "@daily", "--", "true"],
                ["queue", "pause", "sales"],
                ["queue", "resume", "sales"],
                ["submit", "-Q", "render", "--after", held, "--", "true"],
            ):
                self.refused("render", "sales", *command)
            self.refused("render", "sales", "wait", done, code=125)  # its other exit codes are those of the task
            for command in (
                ["queue", "set", "--weight=1000", "render"],
                ["queue", "create", "more"],
                ["queue", "remove", "render"],
                ["worker", "drain", "w1"],
                ["limit", "set", "db", "1"],
                ["admin", "key", "sales", "--new"],
                ["admin", "key", "--new"],
                ["admin", "secure"],
                ["admin", "export"],
                ["admin", "fsck"],
            ):
                self.refused("render", "admin", *command)
            for key in "worker", "read":
                self.refused(key, "sales", "submit", "-Q", "sales", "--", "true")
            self.zkq("worker", "list", code=NOT_ALLOWED)
            for command in ["queue", "list"], ["cron", "list"], ["cron", "show", "report"]:
                self.refused("worker", "read", *command)
            for queue in "sales", "render":  # neither --force nor the key of the queue would help
                self.refused("sales", "admin", "queue", "remove", queue)
            self.assertIn(
                "lock out worker w1; stop these daemons", self.zkq(None, "admin", "key", "worker", "--remove", code=75)
            )
            self.assertIn("no such queue", self.zkq("render", "list", "-Q", "rendr", code=65))
            self.assertIn("no such queue", self.zkq(None, "admin", "key", "rendr.read", "--new", code=1))
            self.assertIn("--file needs", self.zkq(None, "admin", "key", "render", "--new", "--file=", code=64))
            for name in "", "..":
                self.assertIn("invalid name", self.zkq(None, "admin", "key", name, "--new", code=64))
                self.assertIn("invalid name", self.zkq(None, "queue", "create", name, "--unix-group=root", code=64))
            self.assertEqual((self.fetch_output("sales", done), self.fetch_output("render", done)), (200, 401))

            web = Web(cluster, "--config=" + cluster.environment["ZKQ_CONFIG"])
            token = "digest:" + self.secret("render")
            for path in "/v1/tasks/" + held, "/v1/tasks/%s/output" % done, "/v1/tasks/%s/files" % done:
                web("GET", path, status=403, token=token)
            for method in "task.list", "queue.list", "cluster.overview", "failure.list", "schedule.list":
                self.assertNotRegex(
                    json.dumps(web("POST", "/v1/" + method, {}, token=token).json), r'sales\.|"(name|queue)": "sales'
                )
            web("POST", "/v1/failure.list", {}, status=403, token="digest:" + self.secret("worker"))

    def test_unusable_key_files(self):
        """A permission error names the key file that should have granted access, and why it does not."""

        def explain(*arguments):
            return self.zkq(None, *arguments, code=NOT_ALLOWED)

        with self.begin() as cluster:
            task = self.submit("sales", "sales", "--", "true")
            for name in "admin", "read", "store", "worker":
                os.unlink(self.keys + name)
            # To a client, a revoked key is one whose name the tree lists with another secret.
            for name in "sales", *("s%d" % i for i in range(7)):
                with open(
                    os.open(self.keys + name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="ascii"
                ) as file:
                    file.write("digest:%s:limited-old\n" % name)
            self.assertIn(self.keys + "sales was not loaded, because the limit is 8", explain("list", "-Q", "sales"))
            self.assertIn("1 of your access keys is not loaded", cluster.zkq("doctor", "-v").stdout)

            for i in range(7):
                os.unlink(self.keys + "s%d" % i)
            outdated = re.escape(self.keys) + r"sales\b.* is outdated(?s:.*)copy the current key file"
            for command in ["list", "-Q", "sales"], ["submit", "-Q", "sales", "--", "true"], ["retry", task]:
                self.assertRegex(explain(*command), outdated)
            self.assertRegex(cluster.zkq("doctor", "-v").stdout, outdated)
            os.unlink(self.keys + "render")
            for command in ["list"], ["admin", "fsck"], ["admin", "export"]:
                self.assertRegex(explain(*command), outdated)
            os.unlink(self.keys + "sales")
            for command in ["fsck"], ["export", "--file=backup"]:
                explain("admin", *command)
            self.assertFalse(os.path.exists(cluster.folder + "/backup"))
            self.assertIn("not allowed: no key in " + self.keys[:-1], explain("retry", task))

    def test_queue_key_never_replaces_another_key(self):
        with self.begin():
            os.rename(self.keys + "admin", self.keys + "prod")
            secrets = {name: self.secret(name) for name in ("prod", "read", "worker", "sales")}
            for queue in "admin", "read", "store", "worker", "sales.read", "sales.worker":
                self.assertNotEqual(
                    self.run_with("prod", "queue", "create", queue, "--unix-group", GROUP).returncode, 0
                )
            for command in (
                ("queue", "create", "prod", "--unix-group", GROUP),
                ("admin", "key", "render", "--new", "--file=" + self.keys + "sales"),
            ):
                self.assertIn("contains another access key", self.zkq("prod", *command, code=78))
            self.assertEqual({name: self.secret(name) for name in secrets}, secrets)
            self.assertEqual(sorted(self.cluster.children(self.root + "/queues")), ["default", "render", "sales"])

    def test_team_pauses_its_queue(self):
        with self.begin() as cluster:
            self.start()
            path, team = self.root + "/queues/render/pause", self.connect("render")

            def assert_only_render_is_paused():
                task = self.submit("render", "render", "--", "true")
                self.zkq("sales", "run", "-Q", "sales", "--", "true")
                self.assertIn("the queue is paused", self.zkq("render", "explain", task))
                queues = json.loads(self.zkq(None, "queue", "list", "--json"))["items"]
                self.assertEqual([queue["name"] for queue in queues if queue["paused"]], ["render"])
                return task

            self.zkq("render", "queue", "pause", "--reason=new scenes", "render")
            tasks = [assert_only_render_is_paused()]
            self.assertIn("new scenes", self.zkq("render", "queue", "show", "render"))
            for data in b"\xff" * 1000000, b'{"for":1e15}', b'{"reason":"%s"}' % (b"x" * 500000):
                team.set(path, data)
                tasks.append(assert_only_render_is_paused())
                self.assertLess(len(self.zkq(None, "queue", "list", "--json")), 100000)
            web = Web(cluster, "--config=" + cluster.environment["ZKQ_CONFIG"])
            web("POST", "/v1/queue.resume", {"queue": "render"}, status=403, token="digest:" + self.secret("sales"))
            web("POST", "/v1/queue.resume", {"queue": "render"}, token="digest:" + self.secret("render"))
            self.zkq("render", "wait", *tasks)

            cluster.client.delete(path)
            cluster.wait(lambda: cluster.client.exists(path), 30, "the leader recreates the pause znode")
            self.assert_acls_follow_table()

    def test_oversized_znodes_do_not_spoil_a_backup(self):
        with self.begin():
            task, team = self.submit("sales", "sales", "--", "true"), self.connect("render")
            team.set(self.root + "/queues/render/pause", b"x" * 1000000)
            team.create(self.root + "/queues/render/inbox/t-", b"x" * 1000000, sequence=True)
            export = self.zkq(None, "admin", "export")
            imported = json.loads(self.zkq(None, "admin", "import", "--json", "--root=/copy", text=export))
            self.assertEqual((imported["oversized"], imported["tasks"]), (2, 1))
            self.assertIn(task, self.zkq(None, "status", "--root=/copy", "-Q", "sales"))
            queues = json.loads(self.zkq(None, "queue", "list", "--json", "--root=/copy"))["items"]
            self.assertEqual([queue["name"] for queue in queues if queue["paused"]], ["render"])

    def test_team_cannot_rewind_schedule(self):
        with self.begin() as cluster:
            cluster.dispatcher("d1")
            self.zkq("render", "cron", "set", "-Q", "render", "often", "--at", "@every 1s", "--", "true")
            schedule, cursor = (self.root + "/queues/render/%s/often" % parent for parent in ("schedules", "cursors"))
            cluster.wait(lambda: (cluster.record(cursor) or {}).get("created"), 30, "the first run is created")
            team, created = self.connect("render"), cluster.client.exists(cursor).czxid
            self.assertRaises(NoAuthError, team.delete, cursor)
            self.assertRaises(NoAuthError, team.set, cursor, b"")
            self.assertRaises(NoAuthError, team.create, cursor + "2")
            self.assertRaises(NoAuthError, team.delete, os.path.dirname(cursor))

            # The team can delete everything below schedules, but the cursor outlives that.
            text, acl = team.get(schedule)[0], cluster.client.get_acls(schedule)[0]
            for name in team.get_children(os.path.dirname(schedule)):
                team.delete(os.path.dirname(schedule) + "/" + name)
            before = cluster.record(cursor)
            team.create(schedule, text, acl)
            cluster.wait(lambda: cluster.record(cursor)["at"] > before["at"], 30, "the schedule continues")
            self.assertEqual(cluster.client.exists(cursor).czxid, created)
            self.zkq("render", "cron", "remove", "often")
            self.assertFalse(cluster.record(cursor).get("times"))  # only the unfinished run remains

    def test_keys_change_under_load(self):
        with self.begin_with_short_sessions() as cluster:
            self.start()
            for times in "@yearly", "@monthly":
                self.zkq("render", "cron", "set", "-Q", "render", "edited", "--at", times, "--", "true")
            done = self.submit("render", "render", "--", "echo", "frame")
            self.zkq("render", "wait", done)
            old_key, thieves = "digest:" + self.secret("render"), [self.connect("render"), self.connect("worker")]
            old_token = cluster.record(self.root + "/queues/render/logkeys/w1")
            web = Web(cluster, "--config=" + cluster.environment["ZKQ_CONFIG"])
            stream = Events(web, ("task.list", {}), token=old_key)
            web("GET", "/v1/tasks/" + done, token=old_key)
            with Traffic(cluster, "--auth-file=" + self.keys + "render", "--queue=render") as traffic:
                for name in "render", "worker":
                    self.zkq(None, "admin", "key", name, "--new")
                refused = conditions.with_short_timeout(
                    lambda timeout: self.run_with(
                        None, "admin", "key", "worker", "--revoke-old", "--timeout=" + timeout
                    ),
                    lambda done: "lock out" in done.stdout + done.stderr,
                )
                self.assertIn("lock out worker w1", refused.stdout + refused.stderr)
                self.assertEqual(refused.returncode, 75)
                cluster.daemons[1].signal(signal.SIGHUP)
                for name in "render", "worker":
                    self.zkq(None, "admin", "key", name, "--revoke-old")
            for thief in thieves:
                with self.assertRaises(NoAuthError):
                    thief.get(self.root + "/queues/render")
            self.assertEqual(self.request_output(old_token, done), 401)
            self.assertIn(web("GET", "/v1/tasks/" + done, status=None, token=old_key).status, (401, 403))
            stream.close()
            self.zkq("render", "wait", *traffic.ids[-23:])
            cluster.wait_ended(len(traffic.ids) + 1, 60, "render")
            self.assertEqual(self.zkq("render", "logs", done), "frame\n")
            self.zkq("render", "wait", self.zkq("render", "cron", "run", "edited").strip())
            self.assert_acls_follow_table()
            cluster.judge(traffic.ids, ("done",))

    def request_assignment(self, attacker, name, inc, queue):
        """Asks the leader for an assignment znode, as a worker with a key for one queue does. Returns its path."""
        path, record = "%s/assign/%s.%s" % (self.root, name, inc), self.root + "/workers/" + name
        request = json.dumps({"v": 1, "inc": inc, "r": 1, "slots": 4, "key_queue": queue, "lost_after": 600}).encode()

        def is_created():
            transaction = attacker.transaction()
            transaction.delete(record)
            transaction.create(record, request, READABLE, True)
            transaction.commit()
            return self.cluster.client.exists(path)

        attacker.create(record, request, READABLE, ephemeral=True)
        self.cluster.wait(is_created, 20, "the leader creates " + path)
        attacker.delete(record)
        return path

    def forge_worker(self, name, inc="abcd1234", claim=True, queue="sales"):
        """Uses the key render.worker to register a worker for sales, with a started claim for the first task of
        sales."""
        attacker = self.connect("render.worker")
        path = self.request_assignment(attacker, name, inc, "render")
        transaction = attacker.transaction()
        record = {"v": 1, "inc": inc, "r": 2, "slots": 4, "queues": [queue]}
        transaction.create(self.root + "/workers/" + name, json.dumps(record).encode(), READABLE, True)
        transaction.set_data(path, b'{"v":1,"r":2,"slots":4,"lost_after":600}')
        transaction.create(path + "/live-2", b"", READABLE, True)
        if claim:
            transaction.create(
                "%s/1:sales:0:%s:1:%s" % (path, self.cluster.live("sales")[0], "0" * 31 + "1"),
                b'{"v":1,"message":"forged"}',
                READABLE,
            )
        self.assertFalse([result for result in transaction.commit() if isinstance(result, Exception)])
        return attacker, path

    def test_worker_of_one_team(self):
        """Its key gives the team no hold on other queues, even if it is used with a modified worker."""
        with self.begin("render.worker") as cluster:
            worker = cluster.worker("own", queues="render,sales", extra=["--auth-file=" + self.keys + "render.worker"])
            cluster.wait(
                lambda: "waiting for the leader" in worker.log(), 20, "the worker asks for its assignment znode"
            )
            dispatcher = cluster.dispatcher("d1")
            task = self.submit("render", "render", "--", "echo", "mine")
            self.zkq("render", "wait", task)
            self.assertEqual(self.zkq("render", "logs", task), "mine\n")
            self.assertIn("does not serve queue sales", worker.log())
            self.assert_acls_follow_table()

            victim = self.submit("sales", "sales", "--", "true")
            attacker, _ = self.forge_worker("fake", claim=False)
            cluster.wait(
                lambda: "worker fake: registered" in dispatcher.log(), 20, "the leader has read the forged worker"
            )
            self.zkq("render", "run", "-Q", "render", "--", "true")
            self.assertEqual([name for name in cluster.claim_znodes() if ":sales:" in name], [])
            self.assertRaises(
                NoAuthError, attacker.create, self.root + "/assign/hidden.abcd1234", acl=[ACL(31, Id("auth", ""))]
            )
            self.assertRaises(
                NoAuthError, attacker.create, self.request_assignment(attacker, "x", "abcd1234", "sales") + "/live-1"
            )
            cluster.worker("w1", queues="sales")
            self.assertEqual(cluster.result(victim)["worker"], "w1")

    def test_restarted_worker_of_one_team(self):
        """The next incarnation is admitted too, and returns the claims of its predecessor."""
        with self.begin("render.worker") as cluster:
            cluster.dispatcher("d1")
            options = {"queues": "render", "extra": ["--auth-file=" + self.keys + "render.worker"]}
            worker, started = cluster.worker("own", **options), cluster.folder + "/started"
            task = self.submit("render", "render", "--", "sh", "-c", "[ -e $0 ] || { touch $0; sleep 600; }", started)
            cluster.wait(lambda: os.path.exists(started), 20, "the task starts")
            worker.kill()
            cluster.worker("own", **options)
            self.zkq("render", "wait", task)
            cluster.judge([task], ("done",))

    def test_worker_of_one_team_registers_again(self):
        """It replaces its record after a reload, a coordinator crash and a session loss, and its task keeps running."""
        with self.begin_with_short_sessions("render.worker") as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", queues="render", extra=["--auth-file=" + self.keys + "render.worker"])
            path, started = self.root + "/workers/w1", cluster.folder + "/started"
            task = self.submit(
                "render", "render", "--", "sh", "-c", "touch $0; while [ -e $0 ]; do sleep 0.1; done", started
            )
            cluster.wait(lambda: os.path.exists(started), 20, "the task starts")

            def reload():
                with open(cluster.environment["ZKQ_CONFIG"], "w", encoding="ascii") as file:
                    file.write("[worker]\nimage-command = /bin/true\n")
                worker.signal(signal.SIGHUP)

            def crash():
                os.kill(cluster.coordinator_pid("w1"), signal.SIGKILL)

            def expire():
                with self.stopped_worker():
                    cluster.wait(lambda: not cluster.client.exists(path), 30, "the session expires")

            for event in reload, crash, expire:
                before = cluster.record(path)["r"]
                event()
                cluster.wait(
                    lambda r=before: (cluster.record(path) or {}).get("r", 0) > r, 30, "it registers: " + event.__name__
                )
            self.assertIn("image", str(cluster.record(path)["features"]))
            os.unlink(started)
            self.assertEqual(cluster.result(task)["attempt"], 1)
            self.assertEqual(worker.terminate(), 0)
            self.assertFalse(cluster.client.exists(path))
            cluster.judge([task], ("done",))

    def test_forged_claim(self):
        """A claim for another queue's task is not shown, is not exported, and does not stop a new leader."""
        with self.begin("render.worker") as cluster:
            dispatcher = cluster.dispatcher("d1")
            victim = self.submit("sales", "sales", "--at-most-once", "--", "true")
            attacker, path = self.forge_worker("fake")
            self.assertRaises(NoAuthError, attacker.set_acls, path, READABLE)
            attacker.create("%s/2:render:0:%s:1:%s" % (path, TASK, "0" * 31 + "1"), acl=[ACL(31, Id("auth", ""))])
            for key in "admin", "sales", "read":
                for command in ("show", victim), ("status",), ("status", "-Q", "sales", "-s", "running"):
                    self.assertNotRegex(self.zkq(key, *command, "--json"), '"forged"|"worker": ?"fake"')
                self.assertEqual(json.loads(self.zkq(key, "status", "--json", victim))["items"][0]["state"], "waiting")
                self.zkq(key, "worker", "list")
            exported = self.run_with("admin", "admin", "export")
            self.assertIn("assign/fake.abcd1234/live-2", exported.stdout)
            self.assertNotIn("assign/fake.abcd1234/1:sales:", exported.stdout)
            self.assertIn(": 1 could not be read", exported.stderr)  # the claim for render, not the forged one

            dispatcher.terminate()
            cluster.dispatcher("d2")
            cluster.worker("w1", queues="sales")
            self.assertEqual(cluster.result(victim)["worker"], "w1")

    def test_assignment_znode_of_another_key(self):
        """A worker for all queues does not return to an assignment znode in which a team can create claims."""
        with self.begin("render.worker") as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", queues="sales")
            cluster.ready(1)
            inc, attacker = cluster.record(self.root + "/workers/w1")["inc"], self.connect("render.worker")
            with self.stopped_worker():
                cluster.client.delete(self.root + "/workers/w1")
                cluster.client.delete("%s/assign/w1.%s" % (self.root, inc), recursive=True)  # as after a long outage
                path = self.request_assignment(attacker, "w1", inc, "render")
            cluster.wait(
                lambda: cluster.children(path) or "not allowed to register" in worker.log(), 20, "the worker returns"
            )
            self.assertEqual(cluster.children(path), [])

    def test_forged_workers_after_their_key_is_removed(self):
        """The znodes of a worker key stay limited to its queue, even for a new leader."""
        with self.begin_with_short_sessions("render.worker") as cluster:
            dispatcher = cluster.dispatcher("d1")
            victim = self.submit("sales", "sales", "--", "true")
            _, path = self.forge_worker("fake")
            self.zkq(None, "admin", "key", "render.worker", "--remove", "--force")
            dispatcher.terminate()
            dispatcher = cluster.dispatcher("d2")
            self.assertNotIn("render.worker", self.zkq(None, "admin", "key") + cluster.zkq("doctor", "-v").stdout)
            cluster.worker("w0", queues="render")
            self.zkq("render", "run", "-Q", "render", "--", "true")
            self.assertEqual(len(cluster.claim_znodes("fake")), 1)
            cluster.worker("w1", queues="sales")
            self.assertEqual(cluster.result(victim)["worker"], "w1")

            self.assertIn("render.worker:removed", cluster.client.get(self.root)[0].decode())
            cluster.client.delete(path, recursive=True)
            cluster.client.delete(self.root + "/workers/fake")
            self.assertIn("no such key", self.zkq(None, "admin", "key", "render.worker", "--remove", "--force", code=1))
            self.assertNotIn("render.worker", cluster.client.get(self.root)[0].decode())
            self.assert_acls_follow_table()

    def test_replaced_assignment_znode(self):
        """A new znode must not inherit the queues that the leader has permitted for its predecessor."""
        with self.begin("render.worker") as cluster:
            dispatcher = cluster.dispatcher("d1")
            victim = self.submit("sales", "sales", "--", "true")
            record = b'{"v":1,"inc":"abcd1234","r":1,"slots":4,"queues":["sales"]}'
            report = b'{"v":1,"r":1,"slots":4,"lost_after":600}'
            admin, own = (
                ACL(31, Id("digest", make_digest_acl_credential(*self.secret(key).split(":"))))
                for key in ("admin", "render.worker")
            )
            client = cluster.client
            for name, data, seen in ("empty", b"{}", "its report cannot be read"), ("valid", report, "lost"):
                path = "%s/assign/%s.abcd1234" % (self.root, name)
                client.create(self.root + "/workers/" + name, record, READABLE, ephemeral=True)
                client.create(path, data, [admin])
                cluster.wait(
                    lambda: "worker %s: %s" % (name, seen) in dispatcher.log(),
                    20,
                    "the leader has read the first znode",
                )
                transaction = client.transaction()
                transaction.delete(path)
                transaction.create(path, report, [admin, own])
                transaction.create(path + "/live-1", b"", READABLE, True)
                transaction.commit()
                cluster.wait(
                    lambda: cluster.claim_znodes() or "worker %s: registered" % name in dispatcher.log(),
                    20,
                    "the leader has read the second znode",
                )
                self.assertEqual(cluster.claim_znodes(), [])
            cluster.worker("w1", queues="sales")
            self.assertEqual(cluster.result(victim)["worker"], "w1")

    @contextlib.contextmanager
    def stopped_worker(self):
        coordinator = self.cluster.coordinator_pid("w1")
        stories.suspend(coordinator)
        try:
            yield
        finally:
            os.kill(coordinator, signal.SIGCONT)

    def test_replaced_worker_record(self):
        """Labels that another client gives a worker attract no tasks."""
        with self.begin("render.worker") as cluster:
            self.start()
            victim, path = (
                self.submit("sales", "sales", "--where=zone==secure", "--", "true"),
                self.root + "/workers/w1",
            )
            transaction = self.connect("render.worker").transaction()
            transaction.delete(path)
            transaction.create(
                path, json.dumps(dict(cluster.record(path), labels={"zone": "secure"})).encode(), ephemeral=True
            )
            with self.stopped_worker():  # or it would restore its record at once
                transaction.commit()
                cluster.wait(
                    lambda: cluster.claim_znodes() or "has replaced its record" in cluster.leader().log(),
                    20,
                    "the leader has read the forged record",
                )
                self.assertEqual(cluster.claim_znodes(), [])
            self.zkq("sales", "run", "-Q", "sales", "--", "true")
            cluster.worker("w2", queues="sales", extra=["--label=zone=secure"])
            self.assertEqual(cluster.result(victim)["worker"], "w2")

    def test_orders_of_other_queues(self):
        """An order contains the user and the reason of a cancellation."""
        with self.begin("render.worker", "sales.worker") as cluster:
            self.start()
            task = self.submit("sales", "sales", "--", "sleep", "600")
            cluster.wait(cluster.claim_znodes, 20, "the task is assigned")
            order = "%s/assign/%s/o:%s:kill" % (
                self.root,
                cluster.children(self.root + "/assign")[0],
                cluster.claim_znodes()[0].partition(":")[0],
            )
            with self.stopped_worker():  # so that the order stays
                self.zkq("sales", "cancel", "--no-wait", "--reason=secret", task)
                cluster.wait(lambda: cluster.client.exists(order), 20, "the order is created")
                for key in "worker", "sales.worker":
                    self.assertIn(b"secret", self.connect(key).get(order)[0])
                with self.assertRaises(NoAuthError):
                    self.connect("render.worker").get(order)
                self.assert_acls_follow_table()

    def test_changed_by_a_stranger(self):
        """A team's zkCli leaves znodes open. What a stranger writes into them runs neither by itself nor by cron
        run."""
        with self.begin() as cluster:
            team, stranger, queue = self.connect("render"), self.connect(None), self.root + "/queues/render"
            self.zkq(
                "render",
                "cron",
                "set",
                "-Q",
                "render",
                "model",
                "--at",
                "@yearly",
                "--",
                "touch",
                cluster.folder + "/ran",
            )
            schedule, acl = (
                team.get(queue + "/schedules/model")[0],
                cluster.client.get_acls(queue + "/schedules/model")[0],
            )
            changed, unchanged = (
                team.create(queue + "/inbox/t-", b'{"argv":["true"]}', sequence=True) for _ in range(2)
            )
            stranger.set(changed, json.dumps({"argv": ["touch", cluster.folder + "/ran"]}).encode())
            for name in "open", "disguised":
                stranger.set(team.create(queue + "/schedules/" + name, schedule), schedule)
            stranger.set_acls(queue + "/schedules/disguised", acl + [ACL(1, Id("digest", "zkq-seal:00"))])
            self.start()
            for attempt in range(2):
                for name in "open", "disguised":
                    self.assertNotEqual(self.run_with("render", "cron", "run", name).returncode, 0)
                if attempt == 0:
                    findings = cluster.zkq("doctor", "-v").stdout
                    self.assertIn("schedules/open", findings)
                    self.assertIn("schedules/disguised", findings)
                    self.zkq(None, "admin", "key", "render", "--new")
            cluster.wait_ended(2, 30, "render")
            states = [
                cluster.state(cluster.record(queue + "/moved/0/" + path.rpartition("/")[2])["id"])
                for path in (changed, unchanged)
            ]
            self.assertEqual(states, ["failed", "done"])
            self.assertFalse(os.path.exists(cluster.folder + "/ran"))

    def test_doctor_finds_unprotected_znodes(self):
        """Doctor reads every ACL of a small tree, and reports that it does not in a large one."""
        with self.begin("render.worker") as cluster:
            self.start()
            cluster.worker("own", queues="render", extra=["--auth-file=" + self.keys + "render.worker"])
            cluster.ready(2)
            self.zkq("render", "run", "-Q", "render", "--", "true")
            running = self.submit("render", "render", "--where=worker==own", "--", "sleep", "500")
            cluster.wait(lambda: cluster.state(running) == "claimed", 30, "the task is assigned")
            self.assertNotRegex(cluster.zkq("doctor", "-v").stdout, "a client without|ACLs: not checked")
            self.assertIn("ACLs: not checked", self.run_with("render", "doctor", "-v").stdout)

            client, done = cluster.client, self.root + "/queues/render/done/0"
            result = done + "/" + cluster.children(done)[0]
            for perms, problem in (1, "a key for it can read it"), (31, "the access key can change it"):
                client.set_acls(result, client.get_acls(result)[0] + [ACL(perms, Id("world", "anyone"))])
                self.assertIn("%s: a client without %s" % (result, problem), cluster.zkq("doctor", "-v").stdout)

            results = client.transaction()
            for i in range(5000):
                results.create("%s/queues/sales/done/0/%012d" % (self.root, i))
            results.commit()
            findings = cluster.zkq("doctor", "-v").stdout
            self.assertRegex(findings, r"ACLs: not checked for at least 5,?000 znodes.*\s+-> zkq admin fsck")
            self.assertIn(result, findings)

    def test_planted_znodes_stay_in_their_queue(self):
        """With another ZooKeeper client, a team can write anything below its own queue."""
        with self.begin() as cluster:
            self.start()
            team, queue = self.connect("render"), self.root + "/queues/render"
            held = self.submit("sales", "sales", "--hold", "--", "true")
            team.create(queue + "/inbox/t-", b'{"argv":["true"],"queue":"sales"}', sequence=True)
            team.create(queue + "/requests/" + held.partition(".")[2], b'{"end":"cancelled"}')
            cluster.wait(
                lambda: cluster.ended("render") == 1 and not cluster.children(queue + "/requests"),
                30,
                "both are handled",
            )
            self.assertEqual((cluster.ended("sales"), len(cluster.live("sales"))), (0, 1))
            roll, only_team = team.transaction(), [ACL(31, Id("auth", ""))]
            roll.set_data(queue + "/tasks/0", b"")
            roll.set_data(queue + "/tasks", b'{"v":2,"tail":1}')
            for parent in "tasks", "done", "retry":
                roll.create("%s/%s/1" % (queue, parent), acl=only_team)
            self.assertFalse([result for result in roll.commit() if isinstance(result, Exception)])
            cluster.leader().kill()
            cluster.dispatcher("d2")
            self.zkq("sales", "run", "-Q", "sales", "--", "true")
            listed = self.zkq(None, "list", code=1)
            self.assertIn(held, listed)
            self.assertIn("queue render: not allowed to read a znode below tasks", listed)
            self.assertIn("queues/render/tasks/1", cluster.zkq("doctor", "-v").stdout)

    def test_inbox_task_keeps_its_worker(self):
        """The leader reads further tasks, also of other queues, before it creates the conditions of the first one."""
        with self.begin() as cluster:
            for queue in "render", "sales":
                task = {"argv": ["true"], "on": queue + "-host", "drain": queue + "-tag", "start_in": 3600}
                cluster.client.create("%s/queues/%s/inbox/t" % (self.root, queue), json.dumps(task).encode())
            dispatcher = cluster.dispatcher("d1")
            cluster.wait(lambda: cluster.live("render") and cluster.live("sales"), 30, "both tasks are moved")
            self.assertNotIn("quarantined", dispatcher.log())
            for queue in "render", "sales":
                names = cluster.children("%s/queues/%s/tasks/0" % (self.root, queue))
                self.assertCountEqual(
                    re.findall(r"\.(on|drain)\.(\S+)", " ".join(names)),
                    [("on", queue + "-host"), ("drain", queue + "-tag")],
                )

    def test_job_record_names_another_job(self):
        with self.begin() as cluster:
            own, other = (self.submit(queue, queue, "--array=0-1", "--", "true") for queue in ("render", "sales"))
            path = "%s/queues/render/jobs/%s" % (self.root, own.split(".")[2])
            self.connect("render").set(path, json.dumps({**cluster.record(path), "id": other}).encode())
            for command in "show", "retry", "cancel":
                done = self.run_with(None, command, own + "[1]")
                self.assertIn("no such job", done.stdout + done.stderr)
            self.assertFalse(cluster.children(self.root + "/queues/sales/requests"))
            self.assertIn(path + ": has the id of another", self.zkq(None, "admin", "fsck", code=1))

    def test_job_with_the_token_of_another_queue(self):
        """A client chooses its tokens, so a team can submit a job with the same token as a job of another queue."""
        with self.begin() as cluster:
            self.start()
            job = self.submit("sales", "sales", "--array=0-1", "--", "false")
            dependent = self.submit("sales", "sales", "--after=%s[0]" % job, "--", "true")
            self.run_with("sales", "wait", job, dependent)
            team, token, twin = self.connect("render"), job.split(".")[2], job.replace("sales", "render")
            for name in token, token + "_0", token + "_1":
                result = cluster.record("%s/queues/sales/done/0/%s" % (self.root, name))
                team.create(
                    "%s/queues/render/done/0/%s" % (self.root, name),
                    json.dumps({**result, "id": "render.0." + name}).encode(),
                    acl=READABLE,
                )
            for arguments in ("status", "--all", "--members"), ("wait", job + "[0]", twin + "[0]"):
                with self.subTest(arguments[0]):
                    output = self.run_with(None, *arguments, "--json").stdout
                    self.assertEqual(set(re.findall(r'"job_id": ?"(.*?)"', output)), {job, twin})
            self.zkq(None, "retry", "--unsigned", twin)
            self.assertNotIn("retried_as", self.zkq(None, "show", "--json", dependent))

    def test_views_omit_other_queues(self):
        """Claims, drains and reports are readable with every key, but name the tasks and counts of all queues."""
        with self.begin() as cluster:
            self.start()
            cluster.worker("w2", queues="sales")
            cluster.ready(2)
            self.zkq("sales", "run", "-Q", "sales", "--", "true")
            self.submit("sales", "sales", "--all-workers", "--where=worker==w2", "--drained", "--", "sleep", "1000")
            web = Web(cluster, "--config=" + cluster.environment["ZKQ_CONFIG"])

            def view(key, method):
                return json.dumps(web("POST", "/v1/" + method, {}, token="digest:" + self.secret(key)).json)

            for method, text in (
                ("cluster.overview", '"running": [{"id": "sales.'),
                ("cluster.overview", "sales"),
                ("cluster.history", "sales"),
                ("worker.list", "sales.0."),
            ):
                for key in "sales", "read", "admin":
                    cluster.wait(lambda: text in view(key, method), 120, "%s shows %s to %s" % (method, text, key))
                self.assertNotIn(text, view("render", method))

    def test_planted_znodes_do_not_break_listings(self):
        """Wherever a team can create a znode, one that is unreadable or invalid is skipped, and fsck names it."""
        task = TASK.replace(TOKEN, "{token}")
        planted = [
            "done/0/{token}",
            "done/{n}",
            "retry/{n}",
            "tasks/0/" + task,
            "tasks/{n}",
            "inbox/{token}",
            "classes/{n:016x}",
            "requests/{token}",
            "jobs/{token}",
            "keys/{n:02x}",
            "schedules/{token}",
        ]
        methods = [
            ("failure.list", {}),
            ("task.list", {"scope": "all"}),
            ("task.list", {"scope": "recent", "summary": True}),
            ("cluster.overview", {}),
            ("cluster.history", {}),
            ("queue.list", {}),
            ("schedule.list", {}),
            ("worker.list", {}),
            ("limit.list", {}),
            ("cluster.usage", {}),
        ]
        with self.begin() as cluster:
            self.start()
            failed = self.submit("sales", "sales", "--", "false")
            self.zkq("sales", "wait", failed, code=1)
            self.zkq("render", "run", "-Q", "render", "--", "true")
            cluster.leader().terminate()  # it would remove some of the znodes
            team, queue = self.connect("render"), self.root + "/queues/render/"
            unreadable = [queue + path.format(token="u" * 12, n=7) for path in planted]
            for path in unreadable:
                team.create(path, b"{}", acl=[ACL(31, Id("digest", "other:x"))])
            for path in planted:
                team.create(queue + path.format(token="i" * 12, n=8), b"\xff[", acl=[ACL(1, Id("world", "anyone"))])

            web = Web(cluster, "--config=" + cluster.environment["ZKQ_CONFIG"])
            callers = {key: {"token": "digest:" + self.secret(key)} for key in ("admin", "read", "render")}
            for name, caller in {**callers, "console": web.sign_in()}.items():
                for method, request in methods:
                    with self.subTest(caller=name, method=method, request=request):
                        reply = web("POST", "/v1/" + method, request, **caller)
                        if method in ("failure.list", "task.list"):
                            self.assertEqual(failed in json.dumps(reply.json), name != "render")
                        if method == "cluster.usage":
                            self.assertEqual("sales" in json.dumps(reply.json), name != "render")
                            codes = {entry["code"] for entry in reply["missing"]}
                            self.assertIn("UnreadableResults", codes)
                            self.assertEqual("UnreadableQueues" in codes, name == "render")
            for key in "admin", "read":
                output = self.zkq(key, "results", "--since=1h", code=1)
                self.assertIn(failed, output)
                self.assertIn("queue render: not allowed to read d", output)
                self.assertIn(failed, self.zkq(key, "status"))
                self.assertIn("u" * 12, self.run_with(key, "cron", "list").stdout)
                self.assertIn("queue render", self.zkq(key, "doctor", "--verbose", code=1))
                self.assertIn("permission to read them is denied", self.zkq(key, "status"))
            self.refused("sales", "render", "results", "-Q", "render")

            findings = self.zkq(None, "admin", "fsck", code=1)
            self.assertRegex(findings, "error +%sdone/7: permission denied" % re.escape(queue))
            for path in unreadable:
                self.assertIn("--delete=%s: delete it" % path, findings)

            dispatcher = cluster.dispatcher("d2")
            self.zkq("sales", "run", "-Q", "sales", "--", "true")
            with urllib.request.urlopen(
                "http://%s/metrics" % re.search(r"HTTP at (\S+)", dispatcher.log())[1], timeout=60
            ) as reply:
                self.assertEqual(reply.status, 200)
            dispatcher.terminate()

            self.run_with(None, "admin", "fsck", "--delete=" + queue[:-1])
            for path in unreadable:
                parent, _, name = path.rpartition("/")
                self.assertNotIn(name, cluster.children(parent))

    def test_worker_key_of_one_queue_cannot_end_drains(self):
        """Its worker still deregisters in order after --then=exit, but only the key worker ends the drain."""
        with self.begin("render.worker") as cluster:
            cluster.dispatcher("d1")
            workers = [
                cluster.worker(name, queues="render", extra=["--auth-file=" + self.keys + key])
                for name, key in (("w1", "worker"), ("own", "render.worker"))
            ]
            self.zkq(None, "worker", "drain", "--absent", "w1")
            self.assertRaises(NoAuthError, self.connect("render.worker").delete, self.root + "/drain/w1")
            for worker in workers:
                cluster.wait(lambda w=worker: "registered as" in w.log(), 20, worker.name + " registers")
                worker.expected = True
            self.zkq(None, "worker", "drain", "--then=exit", "--wait", "w1", "own")
            self.assertEqual([worker.process.wait(60) for worker in workers], [0, 0])
            self.assertIn("zkq worker resume own", workers[1].log())
            self.assertEqual(cluster.children(self.root + "/drain"), ["own"])
            self.zkq(None, "worker", "resume", "own")
            cluster.worker("own", queues="render", extra=["--auth-file=" + self.keys + "render.worker"])
            self.zkq("render", "run", "-Q", "render", "--", "true")

    def test_worker_key_of_one_queue_cannot_remove_workers(self):
        """After --idle-exit, only a worker with the key worker removes itself from the roster."""
        with self.begin("render.worker") as cluster:
            self.start()
            cluster.wait(lambda: cluster.children(self.root + "/roster") == ["w1"], 20, "the leader records w1")
            self.assertRaises(NoAuthError, self.connect("render.worker").delete, self.root + "/roster/w1")
            workers = [
                cluster.worker(name, queues="render", extra=["--auth-file=" + self.keys + key, "--idle-exit=3s"])
                for name, key in (("shared", "worker"), ("own", "render.worker"))
            ]
            for worker in workers:
                worker.expected = True
            self.assertEqual([worker.process.wait(60) for worker in workers], [0, 0])
            self.assertEqual(sorted(cluster.children(self.root + "/roster")), ["own", "w1"])
            self.zkq(None, "worker", "remove", "own")
            self.assertEqual(cluster.children(self.root + "/roster"), ["w1"])

    def test_team_drains_only_its_own_workers(self):
        with self.begin() as cluster:
            self.start()
            cluster.worker("own", queues="render")
            cluster.ready(2)
            job = self.submit("render", "render", "--all-workers", "--drained", "--", "false")
            self.assertIn("may not drain worker w1", self.zkq("render", "wait", job, code=1))
            self.assertEqual(cluster.children(self.root + "/drain"), ["own"])
            self.zkq(None, "run", "--all-workers", "--drained", "--", "true")  # the queue default has no key
            self.zkq("sales", "run", "-Q", "sales", "--", "true")

    def test_team_cannot_drain_through_a_forged_worker(self):
        """A drain applies to a name, so a team's worker with the name of a shared worker must not be drained."""
        with self.begin("render.worker") as cluster:
            self.start()
            with self.stopped_worker():  # or it would restore its record at once
                cluster.client.delete(self.root + "/workers/w1")
                self.forge_worker("w1", claim=False, queue="render")
                job = self.submit("render", "render", "--all-workers", "--drained", "--", "true")
                cluster.wait(
                    lambda: cluster.children(self.root + "/drain") or not cluster.live("render"),
                    20,
                    "the leader has decided",
                )
            self.assertEqual(cluster.children(self.root + "/drain"), [])
            self.assertIn("may not drain worker w1", self.zkq("render", "wait", job, code=125))

    def test_namesake_neither_leaves_nor_ends_a_drain(self):
        """A team's worker takes the name of a shared worker that is down, and runs a task that drains it."""
        with self.begin("render.worker") as cluster:
            cluster.dispatcher("d1")
            drain = self.root + "/drain/w1"

            @contextlib.contextmanager
            def running(key, queues):
                worker = cluster.worker("w1", queues=queues, extra=["--auth-file=" + self.keys + key])
                cluster.wait(lambda: "registered as" in worker.log(), 20, "the worker registers")
                yield
                worker.expected = True
                worker.signal(signal.SIGTERM)
                self.assertEqual(worker.process.wait(120), 0)

            def submit(key, queue, command):
                task = {"argv": [command], "on": "w1", "drain": "tag"}
                return self.zkq(key, "submit", "-Q", queue, "--file=-", text=json.dumps(task)).strip()

            with running("render.worker", "render"):
                self.zkq("render", "wait", submit("render", "render", "false"), code=1)
                self.assertEqual(cluster.record(drain)["key_queue"], "render")
            with running("worker", "default,sales"):
                self.zkq("sales", "run", "-Q", "sales", "--", "true")
                self.assertIsNone(cluster.client.exists(drain))
                failed = submit(None, "default", "false")
                self.zkq(None, "wait", failed, code=1)
            with running("render.worker", "render"):
                task = submit("render", "render", "true")
                done = conditions.with_short_timeout(
                    lambda timeout: self.run_with("render", "wait", "--timeout=" + timeout, task),
                    lambda done: done.returncode != 125,
                )
                self.assertEqual(done.returncode, 124, done.stderr)
            self.assertEqual(cluster.record(drain)["task"], failed + "_1")

    def print_link_key(self, key):
        return self.zkq(key, "web", "--print-link", "--allow-actions").strip().partition("#key=")[2]

    def test_link_of_a_revoked_key(self):
        path, task = "/v1/queues/render/tasks", {"argv": ["true"]}
        with self.begin_with_short_sessions() as cluster:
            for name in "render", "admin":
                shutil.copy(self.keys + name, self.keys + "copy.old")
                web, stale = (
                    Web(cluster, "--allow-actions", "--auth-file=" + self.keys + file) for file in (name, "copy.old")
                )
                console = web.sign_in()
                for server in web, stale:
                    server("POST", path, task, 201)
                self.zkq(None, "admin", "key", name, "--new")
                new_link = self.print_link_key(name)
                self.zkq(None, "admin", "key", name, "--revoke-old")
                for _ in "cached session", "new session":
                    for request in ("POST", path, task), ("GET", "/plain", None):
                        web(*request, 401)
                        web(*request, 401, **console)
                        stale(*request, 403)
                web("POST", path, task, 201, token=new_link)

    def test_link_needs_all_keys_of_the_server(self):
        with self.begin() as cluster:
            cluster.environment["ZKQ_AUTH"] = "digest:%s\ndigest:%s" % (self.secret("render"), self.secret("sales"))
            web = Web(cluster, "--allow-actions")
            web("GET", "/v1/queues/sales", token=web.link_key)
            web("GET", "/v1/queues/sales", status=401, token=self.print_link_key("render"))

    def test_streams_of_a_revoked_key_end(self):
        with self.begin_with_short_sessions("render.read") as cluster:
            web = Web(cluster, "--auth-file=" + self.keys + "render.read")
            token, task = "digest:" + self.secret("render.read"), self.submit("render", "render", "--", "true")
            other = Events(web, ("task.list", {}), token="digest:" + self.secret("sales"))
            poll = web.send("GET", "/v1/tasks/%s?wait=1h" % task, token=token)
            # The second watch ends at once, which leaves its stream without a call.
            streams = [
                Events(web, watch, **credential)
                for watch in (("task.list", {}), ("task.output", {"id": task}))
                for credential in ({"token": token}, web.sign_in())
            ]
            self.zkq(None, "admin", "key", "render.read", "--remove")
            for events in streams:
                with contextlib.closing(events), self.assertRaises(ConnectionResetError):
                    events.until(lambda: False, 25)
            with contextlib.closing(poll):
                self.assertEqual(poll.getresponse().status, 403)
            web("GET", "/v1/events", status=401, token=token)
            self.submit("sales", "sales", "--", "true")
            other.until(lambda: other.replies and other.replies[0]["items"]).close()

    def test_team_cannot_exhaust_the_web_server(self):
        with self.begin("render.read") as cluster:
            tokens = [
                "digest:%s digest:x:%d" % (self.secret(name), n) for name in ("render", "render.read") for n in range(2)
            ]
            for limit in "--max-sessions=4", "--max-viewers=4", "--max-connections=8":
                web = Web(cluster, limit)
                for token in tokens:  # idle sessions must not extend the share
                    web("GET", "/v1/queues/render", token=token)
                streams = [Events(web, ("task.list", {}), token=token) for token in tokens[:3]]
                with contextlib.closing(web.send("GET", "/v1/events", token=tokens[3])) as connection:
                    self.assertEqual(connection.getresponse().status, 503, limit)
                streams.append(Events(web, ("task.list", {}), token="digest:" + self.secret("sales")))
                for events in streams:
                    events.close()

    def test_team_cannot_take_all_downloads(self):
        with self.begin() as cluster, contextlib.ExitStack() as connections:
            self.start()
            ended = {
                queue: self.submit(queue, queue, "--return=out", "--shell", "seq 10000 | tee out")
                for queue in ("render", "sales")
            }
            self.zkq(None, "wait", *ended.values())
            running = self.submit("render", "render", "--", "sleep", "600")
            cluster.wait(lambda: self.fetch_output("render", running) == 200, 60, "the task runs")
            record = cluster.record(self.root + "/queues/render/logkeys/w1")
            for _ in range(128):
                connections.enter_context(pinned.get(record, "/log/%s/1/stdout?follow=1" % running))
            self.assertEqual(len(self.zkq("sales", "logs", ended["sales"]).split()), 10000)
            commands = ("get", ended["render"]), ("logs", ended["render"]), ("logs", running)
            with concurrent.futures.ThreadPoolExecutor() as pool:  # each keeps trying for some seconds
                for done in pool.map(lambda arguments: self.run_with("render", *arguments), commands):
                    self.assertIn("too many downloads", done.stderr)
            self.zkq("render", "cancel", running)

    def test_submitter_is_a_verified_key(self):
        with self.begin() as cluster:
            web = Web(cluster, "--config=" + cluster.environment["ZKQ_CONFIG"])
            token = "digest:admin:wrong digest:" + self.secret("render")
            for _ in "new session", "cached session":
                reply = web("POST", "/v1/queues/render/tasks", {"argv": ["true"]}, status=None, token=token)
                self.assertRegex(self.zkq("render", "show", reply["id"]), r"render@\S+ \(HTTP API\)")

    def test_planted_znodes_do_not_block_revocation(self):
        with self.begin_with_short_sessions("render.worker"):
            planted = {
                "/assign/x.abcd1234": "worker",
                "/workers/x": "render.worker",
                "/queues/render/keys/87": "render",
            }
            for path, key in planted.items():
                client = self.connect(key)
                for name in path, path + "/child":
                    client.create(self.root + name, acl=[ACL(31, Id("auth", ""))])
            for name in "sales", "worker", "admin", "render.worker", "render":
                thief = self.connect(name)
                if name != "render.worker":
                    self.zkq(None, "admin", "key", name, "--new")
                done = self.run_with(
                    None, "admin", "key", name, "--remove" if name == "render.worker" else "--revoke-old"
                )
                # The old key of render keeps a znode in its own queue, so that revocation is incomplete.
                self.assertEqual(done.returncode, int(name == "render"), name + done.stdout + done.stderr)
                self.assertRegex(done.stdout + done.stderr, "assign/x.abcd1234: warning: .*deleteall")
                with self.assertRaises(NoAuthError):
                    thief.get(self.root + "/queues")

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_worker_of_one_team_reports_its_user(self):
        with self.begin("render.worker") as cluster:
            with open(cluster.environment["ZKQ_CONFIG"], "a", encoding="ascii") as file:
                file.write("[queue default]\nuser = nobody\n[queue render]\nuser = root\n")
            os.chmod(cluster.folder, 0o755)
            cluster.dispatcher("d1")
            cluster.worker("own", queues="default,render", extra=["--auth-file=" + self.keys + "render.worker"])
            cluster.ready(1)
            self.assertEqual(self.zkq("render", "run", "-Q", "render", "--", "id", "-un"), "root\n")
            self.assertIn("can run commands as root on worker own", cluster.zkq("doctor", "-v").stdout)

    def test_web_needs_only_the_read_key(self):
        """The service can read no other key file. An administrator, who can read all of them, gets the same link."""
        with self.begin() as cluster:
            with open(cluster.environment["ZKQ_CONFIG"], "a", encoding="utf-8") as file:
                file.write("[web]\nallow-actions = yes\n")
            web = Web(cluster, "--auth-file=" + self.keys + "read")
            self.assertIn("#key=" + web.link_key, self.zkq(None, "web", "--print-link"))
            self.assertNotIn(web.link_key, self.zkq(None, "web", "--print-link", "--allow-actions"))
            web.submit({"argv": ["true"]}, status=403)
            task = web.submit({"argv": ["true"]}, **web.sign_in("digest:" + self.secret("admin")))["id"]
            web("GET", "/v1/tasks/" + task, **web.sign_in())

    def test_link_without_the_read_key(self):
        """An administrator without sudo cannot derive the link of the service, and is told so."""
        with self.begin() as cluster:
            command = cluster.program("zkq-web") + ["--print-link"]
            if os.geteuid() == 0:
                command = ["setpriv", "--bounding-set=-dac_override,-dac_read_search", *command]
            for mode in 0o600, 0:
                os.chmod(self.keys + "read", mode)
                done = subprocess.run(command, env=cluster.environment, capture_output=True, text=True, check=True)
                self.assertEqual("repeat the command with sudo" in done.stderr, mode == 0, done.stderr)

    def test_forged_tokens_do_not_block_key_changes(self):
        with self.begin_with_short_sessions("render.worker"):
            attacker, tokens = self.connect("render.worker"), self.root + "/queues/render/logkeys/"
            attacker.create(tokens + "persistent")
            self.zkq(None, "admin", "key", "read", "--new")
            self.zkq(None, "admin", "key", "read", "--remove")
            self.assert_acls_follow_table()

            attacker.create(tokens + "fake", ephemeral=True)  # looks like the token of a worker that hangs
            self.zkq(None, "admin", "key", "worker", "--new")
            revoke = "admin", "key", "worker", "--revoke-old"
            self.assertRegex(self.zkq(None, *revoke, code=1), "logkeys/fake: .* queue render.*--force")
            self.zkq(None, *revoke, "--force")

    @contextlib.contextmanager
    def recreating(self, key, path):
        """Keeps replacing a znode by one with an open ACL. Requests are pipelined, so that every pass finds it open."""
        client, stop = self.connect(key), threading.Event()

        def recreate():
            pending = []
            while not stop.is_set():
                transaction = client.transaction()
                transaction.delete(path)
                transaction.create(path)
                pending.append(transaction.commit_async())
                if len(pending) > 50:
                    pending.pop(0).wait()

        client.create(path)
        thread = threading.Thread(target=recreate)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()

    def test_recreated_znode_does_not_block_key_changes(self):
        with self.begin_with_short_sessions(), self.recreating("render", self.root + "/queues/render/jobs/" + TOKEN):
            reader = self.connect("read")
            self.zkq(None, "admin", "key", "read", "--remove")
            self.assertRaises(NoAuthError, reader.get, self.root + "/queues/sales")
            self.zkq(None, "admin", "key", "--new")
            warning = "jobs/%s: warning: .* queue render" % TOKEN
            self.cluster.wait(
                lambda: re.search(warning, self.run_with(None, "admin", "key", "--new").stderr), 120, "a warning"
            )
            self.zkq(None, "admin", "key", "render", "--remove")  # as the warning advises
            self.assert_acls_follow_table()

    def test_one_change_of_a_key_file_at_a_time(self):
        with self.begin() as cluster:
            for path in self.keys, self.keys + "sales":  # their readers must not be able to block a change
                descriptor = os.open(path, os.O_RDONLY)
                self.addCleanup(os.close, descriptor)
                fcntl.flock(descriptor, fcntl.LOCK_EX)
            # The first command waits for this output token to be replaced.
            token = cluster.client.create(self.root + "/queues/sales/logkeys/w1", ephemeral=True)
            command = ["admin", "key", "sales", "--new"]
            with subprocess.Popen(cluster.program("zkq") + command, env=cluster.environment) as first:
                cluster.wait(
                    lambda: cluster.client.get(self.root)[0].count(b'"sales:') == 2, 30, "the new key is listed"
                )
                self.assertIn("another command is changing this key", self.zkq(None, *command, code=75))
                self.assertEqual(stat.S_IMODE(os.stat(self.keys + "sales.lock").st_mode), 0o600)
                first.kill()
            cluster.client.delete(token)
            self.zkq(None, *command)
            self.assertEqual(sorted(os.listdir(self.keys)), ["admin", "read", "render", "sales", "store", "worker"])

    def test_directories_of_keys_and_exports_are_synced(self):
        if (
            not shutil.which("strace")
            or subprocess.run(["strace", "true"], capture_output=True, check=False).returncode
        ):
            self.skipTest("needs strace")
        with self.begin() as cluster:
            folder = os.path.realpath(cluster.folder)
            for words, directories in (
                (["key", "render.read", "--new", "--file=%s/new/read" % folder], [folder, folder + "/new"]),
                (["export", "--file=%s/new/backup" % folder], [folder + "/new"]),
                (["export", "--file=backup"], [folder]),
            ):
                command = ["strace", "-y", "-e", "trace=fsync", *cluster.program("zkq"), "admin", *words]
                trace = subprocess.run(
                    command, env=cluster.environment, cwd=folder, capture_output=True, text=True, check=False
                ).stderr
                for directory in directories:
                    self.assertIn("<%s>)" % directory, trace)

    def test_unfinished_replacement_is_reported(self):
        with self.begin() as cluster:
            for name in "sales", "admin":
                for unfinished in False, True:
                    self.assertEqual(
                        "zkq admin key %s --revoke-old" % name in cluster.zkq("doctor", "-v").stdout, unfinished
                    )
                    done = self.run_with(None, "admin", "key", name, "--new")
                    self.assertEqual((done.returncode, "no new key was created" in done.stderr), (0, unfinished))

    def test_doctor_tells_readable_from_open_schedules(self):
        with self.begin() as cluster:
            self.zkq("sales", "cron", "set", "-Q", "sales", "report", "--at=@yearly", "--", "true")
            client, path = cluster.client, self.root + "/queues/sales/schedules/report"
            for perms, problem in (1, "a key for it can read it"), (31, "the access key can change this schedule"):
                client.set_acls(path, client.get_acls(path)[0] + [ACL(perms, Id("world", "anyone"))])
                self.assertIn("%s: a client without %s" % (path, problem), cluster.zkq("doctor", "-v").stdout)

    def test_key_is_replaced_under_a_running_command(self):
        with self.begin_with_short_sessions() as cluster:
            command = cluster.program("zkq") + [
                "submit",
                "--wait",
                "-Q",
                "sales",
                "--auth-file=" + self.keys + "sales",
                "true",
            ]
            with subprocess.Popen(command, env=cluster.environment, stderr=subprocess.PIPE, text=True) as waiting:
                cluster.wait(lambda: cluster.children(self.root + "/queues/sales/tasks/0"), 30, "the task is submitted")
                for step in "--new", "--revoke-old":
                    self.zkq(None, "admin", "key", "sales", step)
                self.start()
                self.assertIn("sales was replaced while this program was running", waiting.communicate(timeout=60)[1])

    def test_fsck_deletes_a_read_only_znode(self):
        """A team chooses the ACLs of the segments that it opens, and can so keep workers from writing results."""
        with self.begin() as cluster:
            path = self.root + "/queues/render/done/0"
            cluster.client.set_acls(path, READABLE)
            self.assertIn("--delete=" + path, self.zkq(None, "admin", "fsck", code=1))
            self.zkq(None, "admin", "fsck", "--repair", "--delete=" + path)
            self.start()
            self.submit("render", "render", "--wait", "true")

    def test_forgotten_queue_option(self):
        with self.begin():
            self.assertRegex(self.zkq("render", "submit", "--", "id"), r"^render\.")
            self.cluster.environment["ZKQ_QUEUE"] = "sales"
            self.assertIn("use -Q QUEUE", self.run_with("render", "run", "--", "id").stderr)
            self.assertNotIn("-Q", self.zkq("render", "submit", "-Q", "default", "--", "id", code=NOT_ALLOWED))

    def test_console_notices_a_changed_acl(self):
        with self.begin() as cluster:
            task = self.submit("sales", "sales", "--", "true")
            other = self.submit("render", "render", "--", "true")
            web = Web(cluster, "--config=" + cluster.environment["ZKQ_CONFIG"])
            console = web.sign_in()

            def listed():
                return [item["id"] for item in web("POST", "/v1/task.list", {}, **console)["items"]]

            self.assertCountEqual(listed(), [task, other])
            for path in "/queues/sales/tasks", "/queues/sales":
                cluster.client.set_acls(self.root + path, [ACL(31, Id("digest", "other:x"))])
            cluster.wait(
                lambda: listed() == [other], 60, "the cached task is dropped, and the other queue is still listed"
            )

    @contextlib.contextmanager
    def removing(self, key, *arguments):
        """Starts a command that removes a key, and yields its process once the root no longer lists that key."""
        with subprocess.Popen(
            self.cluster.program("zkq") + list(arguments),
            env=self.cluster.environment,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        ) as process:
            self.cluster.wait(
                lambda: '"%s:' % key not in self.cluster.client.get(self.root)[0].decode(), 30, key + " is unlisted"
            )
            yield process

    def test_concurrent_key_changes(self):
        with self.begin_with_short_sessions("render.read") as cluster:
            cluster.dispatcher("d1")
            old = [self.connect(key) for key in ("render", "render.read", "sales")]
            with self.removing("sales", "admin", "key", "sales", "--remove") as first, self.removing(
                "render", "queue", "remove", "render"
            ) as second:
                self.zkq(None, "queue", "create", "more", "--unix-group", GROUP)
                for process in first, second:
                    output = process.communicate(timeout=60)[0]
                    self.assertEqual(process.returncode, 0, output)
                    self.assertEqual(len(re.findall(r"waiting \d+s for", output)), 1, output)
            self.assertEqual(sorted(os.listdir(self.keys)), ["admin", "more", "read", "store", "worker"])
            self.assert_acls_follow_table()
            self.connect("more").get(self.root + "/queues")
            for client in old:
                with self.assertRaises(NoAuthError):
                    client.get(self.root + "/queues")

    def test_interrupted_removal_is_completed(self):
        with self.begin_with_short_sessions("render.read", "render.worker") as cluster:
            cluster.dispatcher("d1")
            queues = self.root + "/queues"
            old_acl = cluster.client.get_acls(queues)[0]
            for key, command in ("sales", ("admin", "key", "sales", "--remove")), (
                "render",
                ("queue", "remove", "render"),
            ):
                with self.removing(key, *command) as process:
                    process.kill()
                cluster.client.set_acls(queues, old_acl)  # as if the sweep had not reached this znode
                self.assertIn(self.keys + key + " grants no access", self.zkq(None, *command, code=1))
                self.assert_acls_follow_table()
            self.assertNotIn("render", cluster.client.get(self.root)[0].decode())

            for key in "render", "render.read", "render.worker":
                os.remove(self.keys + key)
            cluster.client.set_acls(queues, old_acl)  # on a machine without the key files
            self.zkq(None, "queue", "remove", "render", code=1)
            self.assert_acls_follow_table()
            # The names of these queues are those of unrelated keys.
            for queue in "admin", "worker":
                self.assertNotIn("waiting", self.zkq(None, "queue", "remove", queue, code=1))
            shutil.copy(self.keys + "worker", self.keys + "sales")
            self.zkq(None, "admin", "key", "sales", "--remove", code=1)
            self.assertEqual(sorted(os.listdir(self.keys)), ["admin", "read", "sales", "store", "worker"])

    def test_only_worker_keys_need_a_reload(self):
        with self.begin_with_short_sessions():
            self.zkq(None, "queue", "create", "workers")
            for name, advice in ("workers", "restart the programs"), ("workers.worker", "reload the daemons"):
                self.zkq(None, "admin", "key", name, "--new")
                self.assertIn(advice, self.zkq(None, "admin", "key", name, "--new"))

    def test_key_files_of_another_tree_are_kept(self):
        with self.begin_with_short_sessions() as cluster:
            other = "--root=/other"
            self.zkq(None, "admin", "init", other)  # this tree gets the keys that exist now
            self.zkq(None, "queue", "create", "more", "--unix-group", GROUP)
            files = sorted(os.listdir(self.keys))
            self.assertIn("another tree", self.zkq(None, "queue", "remove", "more", other, code=1))
            self.assertIn("another tree", self.zkq(None, "admin", "key", "more", "--remove", other, code=1))
            # The other tree has a key with the same name, in a file elsewhere.
            self.zkq(None, "queue", "create", "more", other)
            self.zkq(None, "admin", "key", "more", "--new", "--file=%s/more-key" % cluster.folder, other)
            done = self.run_with(None, "admin", "key", "more", "--remove", other)
            self.assertEqual((done.returncode, "another tree" in done.stderr), (0, True), done.stderr)
            self.assertEqual(sorted(os.listdir(self.keys)), files)
            self.zkq(None, "admin", "key", "more", "--new", other)
            (backup,) = set(os.listdir(self.keys)) - set(files)
            self.zkq(backup, "status", "-Q", "more")

    def test_keys_left_by_a_deferred_deletion(self):
        """They must not open a new queue with the same name."""
        with self.begin_with_short_sessions("render.read") as cluster:
            queue, old = self.root + "/queues/render", [self.connect("render"), self.connect("render.read")]
            self.assertIn("removal requested", self.zkq(None, "queue", "remove", "render", code=75))
            cluster.dispatcher("d1")
            cluster.wait(lambda: not cluster.client.exists(queue), 30, "the queue is deleted")
            web = Web(cluster, "--config=" + cluster.environment["ZKQ_CONFIG"])
            reply = web(
                "POST", "/v1/queue.create", {"queue": "render"}, status=409, token="digest:" + self.secret("admin")
            )
            self.assertIn("InUse", json.dumps(reply.json))
            self.refused("render", "admin", "queue", "create", "render")
            self.assertIn(
                "Key render.read grants no access", self.zkq(None, "queue", "create", "render", "--unix-group", GROUP)
            )
            for client in old:
                with self.assertRaises(NoAuthError):
                    client.get(queue)
            self.assertEqual(sorted(os.listdir(self.keys)), ["admin", "read", "render", "sales", "store", "worker"])
            self.assertIn("already exists", self.zkq(None, "queue", "create", "render", code=1))
            self.submit("render", "render", "--", "true")

    def test_stale_key_files_revive_no_key(self):
        """Keys were revoked on another machine, so the files on this one still contain them."""

        def listed(root):
            items = json.loads(self.zkq(None, "admin", "key", "--json", "--root=" + root))["items"]
            return sorted(item["name"] for item in items)

        with self.begin() as cluster:
            old = self.connect("admin"), self.connect("sales")
            self.zkq(None, "admin", "key", "--new")
            shutil.copytree(self.keys, cluster.folder + "/stale")
            self.zkq(None, "admin", "key", "--revoke-old")
            self.zkq(None, "admin", "key", "sales", "--remove")
            shutil.copytree(cluster.folder + "/stale", self.keys, dirs_exist_ok=True)

            secured = self.run_with(None, "admin", "secure")
            imported = self.run_with(None, "admin", "import", "--root=/copy", text=self.zkq(None, "admin", "export"))
            for root in "/copy", self.root:
                self.assertEqual(listed(root), ["admin", "read", "render", "store", "worker"], root)
                for client in old:
                    with self.assertRaises(NoAuthError):
                        client.get(root + "/queues/sales/signing-key")
            self.assertEqual((secured.returncode, imported.returncode), (0, 0))
            self.assertRegex(secured.stderr, "key admin:.* was not added")
            self.assertIn("zkq admin key --root=/copy sales --new", imported.stderr)
            self.submit("render", "render", "--root=/copy", "--", "true")
            self.zkq(None, "admin", "key", "sales", "--new", "--root=/copy")
            self.submit("sales", "sales", "--root=/copy", "--", "true")

    def test_import_without_a_key_file(self):
        with self.begin() as cluster:
            export = self.zkq(None, "admin", "export")
            os.rename(self.keys + "sales", cluster.folder + "/sales")
            for command in "import", "secure":
                self.assertIn(
                    "locked out: sales", self.zkq(None, "admin", command, "--root=/copy", text=export, code=78)
                )
            os.rename(cluster.folder + "/sales", self.keys + "sales")
            self.zkq(None, "admin", "secure", "--root=/copy")
            self.zkq("sales", "list", "--root=/copy")

    def test_second_admin_key_does_not_lock_out_the_first(self):
        with self.begin():
            os.rename(self.keys + "admin", self.keys + "first")
            self.assertIn("the new key was removed", self.zkq(None, "admin", "init", code=1))
            self.zkq(None, "admin", "init", "--keep-tree")
            for words in ("secure",), ("key", "--new"), ("key", "--revoke-old"):
                self.assertIn("locked out: admin", self.zkq(None, "admin", *words, code=78))
            for key in "first", "sales":
                self.zkq(key, "list")

    def test_import_with_new_key_directory(self):
        with self.begin() as cluster:
            export = self.zkq(None, "admin", "export")
            shutil.rmtree(self.keys)
            self.zkq(None, "admin", "import", "--root=/copy", text=export, code=78)
            self.assertIsNone(cluster.client.exists("/copy"))
            self.zkq(None, "admin", "init", "--keep-tree")
            refusal = self.zkq(None, "admin", "import", "--root=/copy", text=export, code=78)
            self.assertIn("locked out: admin", refusal)
            self.zkq(None, "admin", "secure", "--force", "--root=/copy")
            items = json.loads(self.zkq(None, "admin", "key", "--json", "--root=/copy"))["items"]
            self.assertEqual([(item["name"], item["presented"]) for item in items[:1]], [("admin", True)])
            self.assertEqual(sorted(item["name"] for item in items[1:]), ["read", "store", "worker"])

    def test_keys_of_deleted_and_imported_queues(self):
        with self.begin("render.read"):
            self.start()
            old = self.connect("render")
            self.zkq(None, "queue", "remove", "render")
            self.assertEqual(sorted(os.listdir(self.keys)), ["admin", "read", "sales", "store", "worker"])
            self.zkq(None, "queue", "create", "render", "--unix-group", GROUP)
            with self.assertRaises(NoAuthError):
                old.get(self.root + "/queues/render")
            self.assertEqual(self.zkq("render", "run", "-q", "-Q", "render", "--", "echo", "again"), "again\n")
            task = self.submit("sales", "sales", "--hold", "--", "true")
            self.zkq(None, "admin", "import", "--root=/copy", text=self.zkq(None, "admin", "export"))
            self.assertIn(task, self.zkq("sales", "list", "--root=/copy"))
            self.refused("render", "sales", "status", "--root=/copy", task)
