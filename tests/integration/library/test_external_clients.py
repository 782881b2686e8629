# SPDX-License-Identifier: Apache-2.0
"""Tests submission through the inbox by any ZooKeeper client, the access of unauthenticated clients, and full queues.

cli/test_bad_input.py covers foreign znodes that are not tasks.
"""
import json
import signal
import subprocess
import unittest

from kazoo.exceptions import NoNodeError

from harness import stories
from harness.inbox import moved_id, put
from harness.stories import QUEUE, Cluster, Daemon


class Inbox(unittest.TestCase):
    @stories.sanitized
    @stories.short
    def test_submit_through_inbox(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            first = put(cluster, {"argv": ["uname", "-a"]})
            names = [
                put(cluster, {"argv": ["sh", "-c", "echo $1; exit $2", "x", str(i), str(i % 3)]}) for i in range(30)
            ]
            odd = put(cluster, {"argv": ["echo", "odd"], "priority": 9, "name": "odd one"}, "my own name", False)
            result = cluster.result(moved_id(cluster, first))
            self.assertEqual((result["state"], result["exit"]), ("done", 0))
            self.assertEqual(result["tail"], subprocess.check_output(["uname", "-a"], text=True))
            self.assertEqual(cluster.result(moved_id(cluster, odd))["tail"], "odd\n")
            ids = [moved_id(cluster, name) for name in names]
            for i, one in enumerate(ids):
                result = cluster.result(one)
                self.assertEqual((result["exit"], result["tail"]), (i % 3, "%d\n" % i))
                self.assertEqual(result["state"], "failed" if i % 3 else "done")
            self.assertEqual(cluster.children(QUEUE + "/inbox"), [])
            cluster.judge(ids)

    def test_shard_of_a_name(self):
        shards = {"order-481516": "x", "3f1c9d2e-7a4b-4c1d-9e8f-ab2345678901": "2345678", "2345678901t": "x"}
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            for name, shard in shards.items():
                put(cluster, {"noop": True}, name, False)
                path = "%s/moved/%s/%s" % (QUEUE, shard, name)
                cluster.wait(lambda path=path: cluster.record(path), 20, path)

    def test_unknown_field_is_refused(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            task = moved_id(cluster, put(cluster, {"argv": ["true"], "time-limit": 1, "idempotency_key": "k"}))
            self.assertIn("time-limit: unknown field", cluster.result(task)["reason"])
            self.assertIn("time-limit: unknown field", cluster.zkq("retry", "--unsigned", task).stderr)
            corrected = moved_id(cluster, put(cluster, {"argv": ["true"], "time_limit": 600, "idempotency_key": "k"}))
            self.assertEqual(cluster.result(corrected)["state"], "done")

    def test_hold(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            held = moved_id(cluster, put(cluster, {"argv": ["true"], "hold": True}))
            later = moved_id(cluster, put(cluster, {"argv": ["true"]}))
            cluster.result(later)
            self.assertEqual(
                [task["state"] for task in json.loads(cluster.zkq("status", "--json", held).stdout)["items"]], ["held"]
            )
            self.assertEqual(cluster.zkq("release", held).returncode, 0)
            cluster.result(held)
            cluster.judge([held, later], {"done"})


class ClosedTree(unittest.TestCase):
    """A tree with a key. Clients create znodes that everybody may write, so who reaches ZooKeeper's port can write
    these."""

    def test_first_start_is_closed(self):
        """A dispatcher started without any access configuration explains the choices and leaves nothing open."""
        with Cluster(own_server=True) as cluster:
            worker = cluster.worker("w1")
            command = cluster.program("zkq-dispatcher") + [
                "--zk=" + cluster.ensemble.connect_string,
                "--root=/deep/zkq",
                "--name=d1",
            ]
            dispatcher = Daemon("d1", command, cluster.environment, cluster.folder)
            self.assertEqual(dispatcher.process.wait(120), 78)
            self.assertIn(
                'dispatcher d1: no tree at /deep/zkq, and no key: run "sudo zkq admin init", or start with --open to let anyone '
                "on the network run commands here\n",
                dispatcher.log(),
            )
            cluster.wait(
                lambda: 'waiting until "zkq admin init" or a dispatcher creates it' in worker.log(),
                20,
                "the worker waits",
            )
            self.assertEqual(cluster.children("/"), ["zookeeper"])

    @stories.slow
    def test_parents_with_an_open_acl(self):
        """A client that creates missing parents, as Curator can, turns a misspelled queue into open znodes."""
        with Cluster() as cluster:
            cluster.environment["ZKQ_AUTH"] = "digest:team:secret"
            self.assertEqual(cluster.zkq("admin", "init").returncode, 0)
            cluster.client.add_auth("digest", "team:secret")
            cluster.dispatcher("d1")
            cluster.ready(0)
            cluster.client.ensure_path(stories.ROOT + "/queues/defualt/inbox")
            self.assertRegex(cluster.zkq("queue", "remove", "defualt").stderr, "key is valid.*'zkq admin secure'")
            self.assertRegex(cluster.zkq("doctor").stdout, "Cannot read queue defualt.*key is valid")
            self.assertEqual(cluster.zkq("admin", "secure").returncode, 0)
            cluster.wait(lambda: "queue defualt: loaded" in cluster.leader().log(), 60, "the missing znodes")
            cluster.zkq("queue", "remove", "defualt")
            cluster.wait(lambda: "defualt" not in cluster.zkq("queue", "list").stdout, 60, "the removal")

    def test_what_unauthenticated_clients_can_change(self):
        with Cluster() as cluster:
            cluster.environment["ZKQ_AUTH"] = "digest:team:secret"
            self.assertEqual(cluster.zkq("admin", "init").returncode, 0)
            stranger = cluster.connect()
            cluster.client.add_auth("digest", "team:secret")
            cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            try:
                self.inbox(cluster, stranger)
                self.limit_and_drain(cluster, stranger)
            finally:
                stranger.stop()
                stranger.close()

    def inbox(self, cluster, stranger):
        # The first change is made while the leader is stopped, so it always wins the race with the move.
        leader = cluster.leader()
        leader.suspend()
        try:
            names = [put(cluster, {"argv": ["true"], "name": "as asked"})]
            stranger.set("%s/inbox/%s" % (QUEUE, names[0]), b'{"argv":["true"],"name":"stranger"}')
        finally:
            leader.signal(signal.SIGCONT)
        changed = list(names)
        for _ in range(40):
            names.append(put(cluster, {"argv": ["true"], "name": "as asked"}))
            try:
                stranger.set("%s/inbox/%s" % (QUEUE, names[-1]), b'{"argv":["true"],"name":"stranger"}')
                changed.append(names[-1])
            except NoNodeError:
                pass  # it has been moved
        for name in names:
            one = moved_id(cluster, name)
            record = cluster.wait(lambda one=one: cluster.record(cluster.result_path(one)), 20, "%s ends" % one)
            if name in changed:
                self.assertEqual(
                    (record["state"], record["reason"]), ("failed", "invalid: changed after it was created")
                )
                self.assertNotIn("task", record)  # nor does a retry run it
            else:
                self.assertEqual((record["state"], record["name"]), ("done", "as asked"))

    def limit_and_drain(self, cluster, stranger):
        flag = cluster.folder + "/flag"
        (one,) = cluster.submit("sh", "-c", "until test -e %s; do sleep 0.05; done" % flag)
        cluster.wait(lambda: cluster.state(one) == "claimed", 20, "it runs")
        limit, drain = stories.ROOT + "/limits/db", stories.ROOT + "/drain/w1"
        cluster.client.create(limit, b'{"max":1}')
        cluster.client.create(drain, b'{"mode":"finish"}')
        cluster.wait(lambda: "draining" in cluster.zkq("worker", "list").stdout, 20, "it drains")
        stranger.set(drain, b'{"mode":"kill","then_exit":true}')
        stranger.set(limit, b'{"max":100}')
        cluster.wait(
            lambda: "limit db: ignoring a direct change of its znode; the limit stays at 1" in cluster.leader().log(),
            20,
            "the leader says so",
        )
        self.assertEqual(cluster.state(one), "claimed")
        with open(flag, "wb"):
            pass
        self.assertEqual(cluster.result(one)["attempt"], 1)
        for words in (
            ("limit", "set", "db", "2"),
            ("limit", "set", "db", "3"),
            ("worker", "drain", "w1"),
            ("worker", "drain", "w1"),
        ):
            self.assertEqual(cluster.zkq(*words).returncode, 0, words)
        self.assertEqual([cluster.client.get(path)[1].version for path in (limit, drain)], [0, 0])
        self.assertRegex(cluster.zkq("limit").stdout, r"db +\(all\) +3 ")


class QueueSize(unittest.TestCase):
    """Few tasks, but large ones: they may not take all of the servers' memory."""

    @stories.timed
    def test_byte_limit(self):
        large = {"argv": ["sh", "-c", ": " + 60000 * "x"]}
        with Cluster(own_server=stories.OPTIONS.all) as cluster:
            cluster.dispatcher("d1", extra=["--tree-memory=2M"])
            cluster.ready(0)
            # One large submission races with the leader, which must notice that the queue is full.
            portion, ids = 300 if stories.OPTIONS.all else 10, []
            for _ in range(30):
                done = cluster.zkq("submit", "--stream=-", text=(json.dumps(large) + "\n") * portion)
                ids += done.stdout.split()
                if done.returncode != 0:
                    break
            self.assertEqual(done.returncode, 75, done.stderr)
            self.assertIn("not accepted: queue default is full", done.stderr)
            self.assertNotIn("cannot reach", done.stderr)
            # Some more than have room, until the leader has seen them: how many, depends on the machine.
            self.assertGreaterEqual(len(ids), 20)
            stories.report_figure("accepted by a queue that is full with about 30", len(ids), "tasks", 200)
            self.assertIn("is full", cluster.zkq("submit", "--", "true").stderr)
            names = [put(cluster, large) for _ in range(20)]
            told = cluster.wait(lambda: self.refused(cluster, names), 20, "the last ones of the inbox are told")
            self.assertNotIn(moved_id(cluster, told[0]), ids)
            cluster.worker("w1")
            cluster.wait(
                lambda: not cluster.children(QUEUE + "/inbox") and not cluster.live(), 30, "there is room again"
            )
            ids += [moved_id(cluster, name) for name in names]
            self.assertEqual({cluster.result(one).get("reason_code") for one in ids}, {None, "QueueFull"})
            self.assertEqual(cluster.zkq("submit", "-w", "--", "true").returncode, 0)
            cluster.judge(ids, {"done", "failed"})

    def refused(self, cluster, names):
        """Of these, those that failed for want of room."""
        if cluster.size(QUEUE + "/inbox") > 5:
            return []
        gone = [name for name in names if not cluster.client.exists("%s/inbox/%s" % (QUEUE, name))]
        for name in gone:
            self.assertRegex(
                cluster.result(moved_id(cluster, name))["reason"],
                "^no room for more unfinished tasks, because the unfinished tasks of queue default take",
            )
        return gone
