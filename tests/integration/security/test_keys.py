# SPDX-License-Identifier: Apache-2.0
"""Tests zkq admin secure and zkq admin key under load and without restarting the daemons.

An open tree is closed, and access keys are rotated and revoked.
"""
import contextlib
import datetime
import json
import os
import random
import re
import shutil
import signal
import subprocess
import threading
import time
import unittest

from harness import pinned, stories, zkserver
from harness.proxy import Forwarder
from harness.stories import Cluster

from kazoo.exceptions import NoAuthError, NoNodeError
from kazoo.security import make_digest_acl_credential

PARENT = "/apps"  # made by zkq, too
ROOT = PARENT + "/zkq"
QUEUE = ROOT + "/queues/default"
SESSION_MS = 2000  # the longest: so long a revocation waits for programs that hang


class Traffic:
    """Tasks come all the time, from one process after the other. No submit may fail."""

    def __init__(self, cluster, *options):
        self.options = options
        self.cluster, self.ids, self.faults, self.over = cluster, [], [], False
        self.thread = threading.Thread(target=self.run)

    def run(self):
        while not self.over:
            try:
                self.ids += self.cluster.submit_many([{"noop": True}] * 20 + [{"argv": ["true"]}] * 3, *self.options)
            except AssertionError as error:
                self.faults.append(error)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, kind, value, trace):
        self.over = True
        self.thread.join()
        if kind is None and self.faults:
            raise self.faults[0]


class Keys(unittest.TestCase):
    def begin(self, servers):
        ensemble = zkserver.Ensemble(servers, 200, max_session_ms=SESSION_MS, properties=[zkserver.NO_FSYNC])
        self.addCleanup(ensemble.stop)
        ensemble.start()
        cluster = Cluster(ensemble=ensemble, root=ROOT, session_s=SESSION_MS / 1000)
        os.mkdir(cluster.folder + "/conf")
        self.key_file = cluster.folder + "/conf/keys/admin"
        cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/conf/zkq.conf"
        open(cluster.environment["ZKQ_CONFIG"], "w", encoding="ascii").close()
        return cluster

    def admin(self, cluster, *arguments, code=0):
        done = cluster.zkq("admin", *arguments)
        self.assertEqual(done.returncode, code, "zkq admin %s: %s%s" % (" ".join(arguments), done.stdout, done.stderr))
        return done.stdout + done.stderr

    def keys(self):
        with open(self.key_file, encoding="ascii") as file:
            return [line.strip().partition(":")[2] for line in file]

    def reload(self, cluster):
        for daemon in cluster.daemons:
            if daemon.alive():
                daemon.signal(signal.SIGHUP)

    def closed_to(self, cluster, keys):
        """Every znode belongs to the holders of these admin keys and of the keys of the daemons, and to nobody else."""
        want = {("digest", make_digest_acl_credential(*key.split(":")), 31) for key in keys}
        folders, seen = [ROOT], 0
        while folders:
            path = folders.pop()
            try:
                acl = {(one.id.scheme, one.id.id, one.perms) for one in cluster.client.get_acls(path)[0]}
                if path != ROOT + "/stats/pins":  # some pins admit only one key; see test_pins.py
                    folders += [path + "/" + name for name in cluster.client.get_children(path)]
            except NoNodeError:
                continue
            seen += 1
            acl = {
                entry
                for entry in acl
                if not (entry[1].startswith(("read:", "zkq-seal:")) and entry[2] == 1)
                and not (entry[1].startswith(("store:", "worker:")) and entry[2] < 16)
            }
            self.assertEqual(acl - {("world", "anyone", 1)} if path == ROOT else acl, want, path)
        return seen

    def is_closed_to(self, cluster, keys):
        try:
            return self.closed_to(cluster, keys)
        except AssertionError:
            return 0

    def test_root_keeps_members_of_a_later_version(self):
        def add_members():
            record = cluster.record(ROOT)
            record["later"] = record.setdefault("keys", {})["later"] = [1]
            cluster.client.set(ROOT, json.dumps(record).encode())

        with self.begin(1) as cluster:
            first = cluster.dispatcher("d1")
            cluster.ready(0)
            first.terminate()
            add_members()
            self.admin(cluster, "init", "--keep-tree")
            self.admin(cluster, "secure")
            self.assertNotIn("later", json.dumps(cluster.record(ROOT)))  # any client could have written them

            cluster.client.add_auth("digest", self.keys()[0])
            add_members()
            self.admin(cluster, "secure")
            self.admin(cluster, "key", "default", "--new")
            fence = cluster.record(ROOT)["fence"]
            cluster.dispatcher("d2")
            cluster.wait(lambda: cluster.record(ROOT)["fence"] > fence, 20, "the new leader writes the root")
            self.assertEqual((cluster.record(ROOT)["later"], cluster.record(ROOT)["keys"]["later"]), ([1], [1]))

    @stories.short
    @stories.seeded
    def test_open_tree_closes_under_load(self):
        with self.begin(1) as cluster:
            cluster.dispatcher("d1")
            cluster.dispatcher("d2")
            cluster.worker("w1")
            cluster.ready(1)
            cluster.client.create(ROOT + "/theirs/below", b"", makepath=True)
            for times in ("@yearly", "@monthly"):  # a schedule that was changed while the tree was open is kept
                self.assertEqual(cluster.zkq("cron", "set", "kept", "--at", times, "--", "true").returncode, 0)
            token = self.token(cluster)
            with Traffic(cluster) as traffic:
                cluster.wait(lambda: len(traffic.ids) > 40, 20, "tasks come")
                self.assertIn("then: zkq admin secure", self.admin(cluster, "init", code=1))
                told = self.admin(cluster, "secure", code=75)
                for daemon in ("dispatcher d1", "dispatcher d2", "worker w1"):
                    self.assertIn(daemon, told)
                with open(cluster.environment["ZKQ_CONFIG"], "w", encoding="ascii") as file:
                    file.write("[worker]\nopen = yes\n")
                self.reload(cluster)
                cluster.wait(
                    lambda: all(re.search(" keys (admin|worker):", one.log()) for one in cluster.daemons),
                    20,
                    "all present the key",
                )
                # What our own client can only do before the tree is closed, which may be soon.
                leader = cluster.leader()
                for _ in range(20):
                    cluster.client.create(QUEUE + "/inbox/t-", b'{"argv":["true"]}', sequence=True)
                # Broken off anywhere, while another dispatcher comes to lead, it goes on.
                moments = random.Random(stories.seed())
                for i, delay in enumerate((0.01, 0.03, 0.06, 0.09)):
                    sweep = subprocess.Popen(
                        cluster.program("zkq") + ["admin", "secure"],
                        env=cluster.environment,
                        stdout=subprocess.DEVNULL,
                        stderr=subprocess.DEVNULL,
                    )
                    time.sleep(moments.uniform(0, 0.1) if stories.OPTIONS.all else delay)  # any moment is valid
                    sweep.kill()
                    sweep.wait()
                    if i == 2:
                        leader.kill()
                self.assertIn(ROOT + "/theirs: does not belong to zkq; left unchanged", self.admin(cluster, "secure"))
                with self.assertRaises(NoAuthError):
                    cluster.client.create(QUEUE + "/inbox/t-", b'{"argv":["true"]}', sequence=True)
                before = len(traffic.ids)
                cluster.wait(lambda: len(traffic.ids) > before + 40, 20, "tasks come")
            cluster.client.add_auth("digest", self.keys()[0])
            cluster.client.delete(ROOT + "/theirs", recursive=True)
            cluster.wait_ended(len(traffic.ids) + 20, 30)
            self.closed_to(cluster, self.keys())
            self.assert_token_replaced(cluster, token)
            self.assertEqual(cluster.zkq("cron", "run", "kept").returncode, 0)
            cluster.judge(traffic.ids, ("done",))

    def test_overdue_runs_survive_the_replacement_of_a_schedule(self):
        """Closing the tree replaces the znode of an edited schedule, and a later edit replaces that of any other."""
        with self.begin(1) as cluster:
            dispatcher = cluster.dispatcher("d1")
            cluster.wait(lambda: cluster.client.exists(QUEUE + "/tasks"), 20, "the queue exists")
            for name, word in ("early", "a"), ("early", "b"), ("late", "a"):
                self.assertEqual(
                    cluster.zkq("cron", "set", name, "--at", "@every 1s", "--", "echo", word).returncode, 0
                )

            def read_cursor(name):
                """Returns the time of the cursor, and that time minus one second for each run that it has counted."""
                cursor = cluster.wait(
                    lambda: cluster.record(QUEUE + "/cursors/" + name), 20, "the schedule has a cursor"
                )
                at = int(datetime.datetime.fromisoformat(cursor["at"].replace("Z", "+00:00")).timestamp())
                return at, at - cursor["created"] - cursor["skipped"] - cursor["missed"]

            origins = {name: read_cursor(name)[1] for name in ("early", "late")}
            dispatcher.terminate()
            cluster.wait(lambda: time.time() > read_cursor("late")[0] + 2, 20, "runs are overdue")
            self.admin(cluster, "init", code=1)
            self.admin(cluster, "secure")
            cluster.client.add_auth("digest", self.keys()[0])
            self.assertEqual(cluster.zkq("cron", "set", "late", "--at", "@every 1s", "--", "echo", "b").returncode, 0)
            restarted = time.time()
            cluster.dispatcher("d2")
            cluster.wait(
                lambda: all(read_cursor(name)[0] > restarted for name in origins), 60, "the schedules continue"
            )
            self.assertEqual({name: read_cursor(name)[1] for name in origins}, origins)

    def token(self, cluster):
        return cluster.wait(lambda: cluster.record(QUEUE + "/logkeys/w1"), 20, "the worker publishes its token")[
            "token"
        ]

    @staticmethod
    def accepts(address, token):
        return {401: False, 404: True}[
            pinned.status({"log": address, "token": token}, "/log/default.0.aaaaaaaaaaaa/1/stdout")
        ]

    def assert_token_replaced(self, cluster, old):
        address, new = cluster.record(ROOT + "/workers/w1")["log"], self.token(cluster)
        self.assertNotEqual(new, old)
        cluster.wait(
            lambda: self.accepts(address, new) and not self.accepts(address, old), 20, "only the new token is accepted"
        )

    def test_token_of_disconnected_worker(self):
        """The worker's znodes disappear with its session, so a revocation cannot wait for that worker."""
        with self.begin(1) as cluster, Forwarder(cluster.ensemble.address) as proxy:
            self.admin(cluster, "init")
            cluster.client.add_auth("digest", self.keys()[0])
            cluster.worker("w1", hosts=proxy.endpoint)
            token = self.token(cluster)
            address = cluster.record(ROOT + "/workers/w1")["log"]
            cluster.wait(lambda: self.accepts(address, token), 20, "the token is accepted")
            proxy.swallow()
            cluster.wait(lambda: not self.accepts(address, token), 20, "the token is refused")
            proxy.forward()
            cluster.wait(lambda: self.accepts(address, token), 60, "the token is accepted again")

    def test_token_of_a_runner_that_hangs(self):
        with self.begin(1) as cluster:
            self.admin(cluster, "init")
            cluster.client.add_auth("digest", self.keys()[0])
            worker = cluster.worker("w1")
            token = self.token(cluster)
            worker.suspend()
            try:
                self.assertIn("still accepts its old output token", self.admin(cluster, "key", "--new", code=1))
            finally:
                worker.signal(signal.SIGCONT)
            cluster.wait(lambda: self.token(cluster) != token, 20, "the new token is published")
            self.assert_token_replaced(cluster, token)

    def closed_cluster(self, cluster):
        self.admin(cluster, "init")
        self.assertIn("this key already grants access", self.admin(cluster, "init"))
        cluster.dispatcher("d1")
        cluster.dispatcher("d2")
        cluster.worker("w1")
        cluster.client.add_auth("digest", self.keys()[0])
        cluster.ready(1)

    def test_key_changes_under_load(self):
        with self.begin(3 if stories.OPTIONS.all else 1) as cluster:
            self.closed_cluster(cluster)
            with Traffic(cluster) as traffic:
                (old,) = self.keys()
                self.assertIn("Both keys of " + self.key_file, self.admin(cluster, "key", "--new"))
                self.assertEqual(self.keys()[1:], [old])
                revoke = subprocess.Popen(
                    cluster.program("zkq") + ["admin", "key", "--revoke-old"],
                    env=cluster.environment,
                    stderr=subprocess.PIPE,
                    text=True,
                )
                self.assertIn("waiting for dispatcher d", revoke.stderr.readline())
                self.reload(cluster)
                self.assertEqual(revoke.wait(120), 0, revoke.stderr.read())
                revoke.stderr.close()
                self.assertEqual(len(self.keys()), 1)
                self.reload(cluster)  # a key less: a new session, and no task is harmed
                before = len(traffic.ids)
                cluster.wait(lambda: len(traffic.ids) > before + 40, 20, "tasks come")
            cluster.client.add_auth("digest", self.keys()[0])
            cluster.wait_ended(len(traffic.ids), 30)
            self.closed_to(cluster, self.keys())
            cluster.judge(traffic.ids, ("done",))

    def test_outdated_key_file(self):
        """Another machine has added an access key, and this machine has not received the new file yet."""
        with self.begin(1) as cluster:
            self.admin(cluster, "init")
            outdated = shutil.copy2(self.key_file, cluster.folder + "/outdated")
            self.admin(cluster, "key", "--new")
            for words in ("key", "--revoke-old"), ("key", "--new"), ("secure",):
                self.assertIn(
                    "the tree has a newer key", self.admin(cluster, *words, "--auth-file=" + outdated, code=78)
                )
            cluster.client.add_auth("digest", self.keys()[0])
            self.closed_to(cluster, self.keys())
            self.admin(cluster, "secure", "--force", "--auth-file=" + outdated)
            cluster.client.add_auth("digest", self.keys()[1])
            self.closed_to(cluster, self.keys()[1:])

    def begin_rotation_with_token(self, cluster):
        """Plays a worker with an output token, and starts "admin key --new". Returns its process and the new ACL, once
        it has passed the token."""
        self.admin(cluster, "init")
        cluster.client.add_auth("digest", self.keys()[0])
        acl = cluster.client.get_acls(QUEUE + "/logkeys")[0]
        cluster.client.create(QUEUE + "/logkeys/w1", b'{"v":1,"token":"old"}', acl, ephemeral=True)
        result = cluster.client.create(QUEUE + "/done/0/k3v9q7xa2m4t", b"", acl)
        process = subprocess.Popen(
            cluster.program("zkq") + ["admin", "key", "--new"],
            env=cluster.environment,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(process.kill)
        # The tree is processed level by level, and this znode is one level below the token.
        cluster.wait(lambda: cluster.client.exists(result).aversion, 20, "the ACLs are changed")
        # A token has the ACL of its parent, except that the worker key has no rights on it.
        return process, [
            entry
            for entry in cluster.client.get_acls(QUEUE + "/logkeys")[0]
            if not entry.id.id.startswith(("store:", "worker:"))
        ]

    def test_token_is_replaced_during_rotation(self):
        """A change of the old token's ACL could reach the new token instead, which then never counted as replaced."""
        with self.begin(1) as cluster:
            process, acl = self.begin_rotation_with_token(cluster)
            self.assertEqual(cluster.client.exists(QUEUE + "/logkeys/w1").aversion, 0)
            cluster.client.delete(QUEUE + "/logkeys/w1")
            cluster.client.create(QUEUE + "/logkeys/w1", b'{"v":1,"token":"new"}', acl, ephemeral=True)
            self.assertEqual((process.communicate(timeout=60)[1], process.returncode), ("", 0))

    def test_token_is_not_replaced(self):
        with self.begin(1) as cluster:
            process, _ = self.begin_rotation_with_token(cluster)
            self.assertIn("still accepts its old output token", process.communicate(timeout=60)[1])
            self.assertEqual(process.returncode, 1)
            self.closed_to(cluster, self.keys())

    @staticmethod
    def keep_writing_back(thief, key_id):
        """The holder of the old key adds it to the root's record whenever it is removed."""

        def on_change(data, _):
            record = json.loads(data)
            if key_id not in record["keys"]["admin"]:
                record["keys"]["admin"].append(key_id)
                with contextlib.suppress(NoAuthError):
                    thief.set(ROOT, json.dumps(record).encode())

        thief.DataWatch(ROOT, on_change)

    @stories.short
    def test_revoked_key_has_no_access(self):
        """This includes sessions that were already open and try to keep their access, and znodes created by a program
        that hung during the revocation."""
        with self.begin(3 if stories.OPTIONS.all else 1) as cluster:
            self.closed_cluster(cluster)
            (old,) = self.keys()
            thief = cluster.connect()
            thief.add_auth("digest", old)
            try:
                self.admin(cluster, "key", "--new")
                self.reload(cluster)
                cluster.client.add_auth("digest", self.keys()[0])
                hung = subprocess.Popen(
                    cluster.program("zkq") + ["submit", "--hold", "--stream=-"],
                    env=cluster.environment,
                    text=True,
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    bufsize=1,
                )
                hung.stdin.write('{"argv":["true"]}\n')
                self.assertTrue(hung.stdout.readline())
                stories.suspend(hung.pid)
                token = self.token(cluster)
                self.keep_writing_back(thief, make_digest_acl_credential(*old.split(":")))
                revoke = subprocess.Popen(
                    cluster.program("zkq") + ["admin", "key", "--revoke-old"], env=cluster.environment
                )
                cluster.wait(
                    lambda: self.is_closed_to(cluster, self.keys()[:1]), 20, "all is closed for the first time"
                )
                hung.stdin.write('{"argv":["true"]}\n')
                hung.send_signal(signal.SIGCONT)
                hung.stdin.close()
                self.assertEqual((revoke.wait(120), hung.wait(120)), (0, 0))
                hung.stdout.close()
                self.assertGreater(self.closed_to(cluster, self.keys()), 30)
                self.assertEqual(len(cluster.record(ROOT)["keys"]["admin"]), 1)
                self.assert_token_replaced(cluster, token)
                with self.assertRaises(NoAuthError):
                    thief.create(PARENT + "/x", b"")
                for path in (QUEUE, ROOT + "/candidates", ROOT + "/assign"):
                    with self.assertRaises(NoAuthError):
                        thief.get_children(path)
                    with self.assertRaises(NoAuthError):
                        thief.create(path + "/x", b"")
            finally:
                thief.stop()
                thief.close()
