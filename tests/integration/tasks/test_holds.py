# SPDX-License-Identifier: Apache-2.0
"""Tests holding and releasing tasks, with zkq and with a plain ZooKeeper client."""
import json
import unittest

from harness import stories
from harness.stories import QUEUE, Cluster, Ledger


def condition_of(one):
    """The path of the znode that says that it is held."""
    queue, seg, token = one.split(".")
    return "%s/queues/%s/tasks/%s/c.%s.hold" % (stories.ROOT, queue, seg, token)


def is_held(cluster, one):
    return cluster.client.exists(condition_of(one)) is not None


class Holds(unittest.TestCase):
    @stories.sanitized
    @stories.short
    def test_hold_and_release(self):
        """Held tasks do not start under any leader, and released tasks do. A task submitted as held never starts
        early."""
        with Cluster(session_s=stories.SESSION_S) as cluster:
            ledger = Ledger(cluster.folder)
            first = cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            line = ["sh", "-c", 'echo "$1" >> "$2"', "sh"]
            held = [
                cluster.zkq("submit", "--hold", "--", *line, "held%d" % i, ledger.path).stdout.strip() for i in range(3)
            ]
            (free,) = cluster.submit(*line, "free", ledger.path)
            self.assertEqual(cluster.result(free)["state"], "done")
            self.assertTrue(all(is_held(cluster, one) for one in held))
            shown = cluster.zkq("status", "--state=held").stdout
            self.assertEqual([shown.count(one) for one in held], [1, 1, 1], shown)
            self.assertIn("HELD", shown)
            self.assertIn("3 held", cluster.zkq("status").stdout)
            self.assertIn("zkq release", cluster.zkq("explain", held[0]).stdout)
            # The next leader keeps them held.
            first.kill()
            cluster.dispatcher("d2")
            (free,) = cluster.submit(*line, "free", ledger.path)
            self.assertEqual(cluster.result(free)["state"], "done")
            self.assertTrue(all(is_held(cluster, one) for one in held))
            self.assertEqual([words[0] for words in ledger.lines()], ["free", "free"])
            # Cancelled, changed, released; released once more.
            self.assertEqual(cluster.zkq("cancel", held[0]).returncode, 0)
            self.assertFalse(is_held(cluster, held[0]))
            self.assertEqual(cluster.zkq("update", "-p", "9", held[2]).returncode, 0)
            done = cluster.zkq("release", held[1], held[2])
            self.assertEqual((done.returncode, done.stdout.count("released")), (0, 2), done.stderr)
            for one in held[1:]:
                self.assertEqual(cluster.result(one)["state"], "done")
            done = cluster.zkq("release", held[1])
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertIn("already DONE", done.stderr)
            # A running one goes on.
            go_on = cluster.folder + "/go-on"
            (busy,) = cluster.submit("sh", "-c", 'until [ -e "$1" ]; do sleep 0.05; done', "sh", go_on)
            cluster.wait(lambda: cluster.state(busy) == "claimed", 20, "the task is claimed")
            done = cluster.zkq("hold", "--reason=budget", busy)
            self.assertEqual(done.returncode, 1)
            self.assertIn("already running; it will be held if it is requeued", done.stderr)
            self.assertIn("by ", cluster.zkq("show", busy).stdout)
            self.assertIn(": budget; it is running", cluster.zkq("show", busy).stdout)
            # What waits behind it is held at once, in a batch, too.
            many = cluster.submit_many([{"argv": line + [str(i), ledger.path]} for i in range(20)])
            done = cluster.zkq("hold", *many)
            self.assertEqual((done.returncode, done.stdout.count("held")), (0, 20), done.stderr)
            with open(go_on, "w", encoding="ascii"):
                pass
            self.assertEqual(cluster.result(busy)["state"], "done")
            cluster.wait(
                lambda: not cluster.children(QUEUE + "/requests"), 20, "the request about the one that ran is gone"
            )
            self.assertFalse(is_held(cluster, busy))
            self.assertEqual(cluster.zkq("hold", "default.0.zzzzzzzzzzzz").returncode, 1)
            cluster.zkq("release", *many)
            for one in many:
                self.assertEqual(cluster.result(one)["state"], "done")
            cluster.judge([*held, busy, *many])

    def test_hold_with_any_zookeeper_client(self):
        """Any client can write a request for one or more tasks; requester and reason are optional. A condition can also
        be deleted directly."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.ready(0)
            line = ["sh", "-c", 'echo "$1" >> "$2"', "sh"]
            tasks = [cluster.submit(*line, str(i), ledger.path)[0] for i in range(5)]
            tokens = [one.split(".")[2] for one in tasks]

            def ask(name, text):
                cluster.client.create("%s/requests/0.%s" % (QUEUE, name), text)

            ask(tokens[0], b'{"hold":true}')
            ask(tokens[1], b'{"v":1,"hold":true,"by":"anna","reason":"budget"}')
            ask("z" * 12, json.dumps({"hold": True, "tasks": tokens[2:4]}).encode())
            cluster.wait(lambda: not cluster.children(QUEUE + "/requests"), 20, "the requests are gone")
            self.assertEqual([is_held(cluster, one) for one in tasks], [True] * 4 + [False])
            self.assertIn("by anna: budget", cluster.zkq("show", tasks[1]).stdout)
            self.assertIn("4 held", cluster.zkq("status").stdout)
            cluster.worker("w1", 4)
            cluster.ready(1)
            self.assertEqual(cluster.result(tasks[4])["state"], "done")
            (free,) = cluster.submit("true")
            self.assertEqual(cluster.result(free)["state"], "done")
            self.assertEqual(ledger.lines(), [["4"]])
            # Released one by one, in every way; the last one is cancelled as it is.
            ask(tokens[0], b'{"hold":false}')
            self.assertEqual(cluster.result(tasks[0])["state"], "done")
            cluster.client.delete(condition_of(tasks[1]))
            self.assertEqual(cluster.result(tasks[1])["state"], "done")
            ask("y" * 12, json.dumps({"hold": False, "tasks": tokens[2:3]}).encode())
            self.assertEqual(cluster.result(tasks[2])["state"], "done")
            ask(tokens[3], b'{"end":"cancelled"}')
            self.assertEqual(cluster.result(tasks[3])["state"], "cancelled")
            # One that runs is not stopped by a hold.
            go_on = cluster.folder + "/go-on"
            (busy,) = cluster.submit(
                "sh", "-c", 'echo runs >> "$2"; until [ -e "$1" ]; do sleep 0.05; done', "sh", go_on, ledger.path
            )
            cluster.wait(lambda: ["runs"] in ledger.lines(), 20, "the task runs")
            ask(busy.split(".")[2], b'{"hold":true}')
            (free,) = cluster.submit("true")
            self.assertEqual(cluster.result(free)["state"], "done")
            with open(go_on, "w", encoding="ascii"):
                pass
            self.assertEqual(cluster.result(busy)["attempt"], 1)
            cluster.wait(lambda: not cluster.children(QUEUE + "/requests"), 20, "the request is gone with its task")
            cluster.judge([*tasks, busy])

    def test_without_a_dispatcher(self):
        """The request persists, and the next leader applies it before it assigns any task."""
        with Cluster(session_s=stories.SESSION_S) as cluster:
            ledger = Ledger(cluster.folder)
            first = cluster.dispatcher("d1")
            cluster.worker("w1", 4)
            cluster.ready(1)
            first.kill()
            cluster.wait(lambda: not cluster.candidates(), 20, "its session is over")
            (one,) = cluster.submit("sh", "-c", 'echo x >> "$1"', "sh", ledger.path)
            done = cluster.zkq("hold", one)
            self.assertEqual(done.returncode, 75, done.stderr)
            self.assertIn("held when a dispatcher is back", done.stdout)
            cluster.dispatcher("d2")
            (free,) = cluster.submit("true")
            self.assertEqual(cluster.result(free)["state"], "done")
            self.assertEqual(cluster.zkq("hold", one).returncode, 0)
            self.assertEqual(ledger.lines(), [])
            self.assertEqual(cluster.zkq("release", one).returncode, 0)
            self.assertEqual(cluster.result(one)["state"], "done")
            cluster.judge([one, free])

    def test_retry_obeys_requests_that_a_cancellation_has_overtaken(self):
        """Without a leader, the requests pile up, and the next leader applies the cancellation first."""
        with Cluster(session_s=stories.SESSION_S) as cluster:
            # The options of the submission, the request, and the state of the retry.
            rows = [
                ([], "hold %s", "held"),
                (["--hold"], "release %s", "waiting"),
                ([], "update --start-at=1d %s", "delayed"),
                (["--start-at=1d"], "update --start-at=now %s", "waiting"),
                (["--array=1"], "hold %s", "held"),
                (["--array=1"], "hold %s[1]", "held"),
            ]
            first = cluster.dispatcher("d1")
            cluster.ready(0)
            tasks = [cluster.zkq("submit", *options, "true").stdout.strip() for options, _, _ in rows]
            first.kill()
            cluster.wait(lambda: not cluster.candidates(), 20, "its session is over")
            for task, (_, request, _) in zip(tasks, rows):
                self.assertEqual(cluster.zkq(*(request % task).split()).returncode, 75, request)
            cluster.zkq("cancel", *tasks)
            cluster.dispatcher("d2")
            for task, (_, request, state) in zip(tasks, rows):
                self.assertEqual(cluster.result(task)["state"], "cancelled")
                retry = cluster.zkq("retry", task).stdout.strip() + request.partition("%s")[2]
                shown = json.loads(cluster.zkq("show", "--json", retry).stdout)["items"][0]
                self.assertEqual(shown["state"], state, request)
