# SPDX-License-Identifier: Apache-2.0
"""Tests start times, start deadlines and dependencies between tasks."""
import json
import time
import unittest

from harness import stories
from harness.stories import QUEUE, Cluster, Ledger


class Deferred(unittest.TestCase):
    def test_at_and_start_by(self):
        """The leader is killed just before the start time; the next leader starts the task, and not early. A task that
        misses its start deadline never starts."""
        with Cluster(session_s=stories.SESSION_S) as cluster:
            first = cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            begun = time.time()
            later = cluster.zkq("submit", "--start-at=4s", "--", "date", "+%s.%N").stdout.strip()
            never = cluster.zkq("submit", "--hold", "--start-by=2s", "--", "false").stdout.strip()
            soon = cluster.zkq("submit", "--start-at=tomorrow 23:59", "--", "true").stdout.strip()
            cluster.client.create(QUEUE + "/inbox/t-", b'{"argv":["true"],"start_in":3600}', sequence=True)
            self.assertRegex(cluster.zkq("status").stdout, r"DELAYED .*it is delayed for ")
            self.assertRegex(cluster.zkq("explain", soon).stdout, r"Starts +at .*, in [0-9]")
            # On a busy machine, it may already have started.
            self.assertNotRegex(cluster.zkq("explain", later).stdout, r"Starts +at .*, in (?![0-4]s)")
            first.kill()
            cluster.dispatcher("d2")
            self.assertEqual(cluster.result(later)["state"], "done")
            self.assertGreaterEqual(float(cluster.zkq("logs", later).stdout), begun + 3.9)
            result = cluster.result(never)
            self.assertEqual((result["state"], "attempt" in result), ("expired", False))
            self.assertIn("not started by", result["reason"])
            done = cluster.zkq("wait", never)
            self.assertEqual((done.returncode, "EXPIRED" in done.stderr), (125, True), done.stderr)
            again = cluster.zkq("retry", never).stdout.strip()
            self.assertEqual(cluster.zkq("release", again).returncode, 0)
            self.assertEqual(cluster.result(again)["state"], "failed")
            # Not tomorrow, but now; one of them came from the inbox.
            waiting = json.loads(cluster.zkq("status", "--json", "--state=delayed").stdout)["items"]
            self.assertEqual(len(waiting), 2)
            done = cluster.zkq("update", "--start-at=now", *[item["id"] for item in waiting])
            self.assertEqual((done.returncode, done.stdout.count("changed")), (0, 2), done.stderr)
            for item in waiting:
                self.assertEqual(cluster.result(item["id"])["state"], "done")
            cluster.judge([later, never, soon, again, *[item["id"] for item in waiting]], {"done", "expired", "failed"})

    @stories.short
    def test_dependencies(self):
        """The first task of a diamond ends while the leader is killed. Other tasks depend on a task whose queue is
        deleted."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", 2)
            cluster.ready(1)

            def submit(word, *options):
                return cluster.submit(*options, "--shell=echo %s >> %s" % (word, ledger.path))[0]

            (top,) = cluster.submit("--hold", "--shell=kill -9 %d" % cluster.leader_pid())
            left, right = submit("side", "--after=" + top), submit("side", "--after=" + top)
            bottom, rescue = submit("bottom", "--after=%s,%s" % (left, right)), submit(
                "rescue", "--after-fail=" + left, "--start-at=1h"
            )
            self.assertRegex(
                cluster.zkq("status").stdout,
                r"(?s)other tasks must end first: %s.*4 waiting \(4 blocked\), 1 held" % top,
            )
            told = cluster.zkq("explain", rescue).stdout
            self.assertIn("Starts    not before ", told)
            self.assertIn(
                "%s must end, and one after-fail task must fail; it is itself blocked, ultimately by %s, which is held"
                % (left, top),
                told,
            )
            self.assertEqual(cluster.zkq("submit", "--after=" + top, "--after-fail=" + top, "true").returncode, 64)
            self.assertEqual(cluster.zkq("release", top).returncode, 0)
            self.assertEqual((cluster.result(bottom)["state"], cluster.result(rescue)["state"]), ("done", "skipped"))
            self.assertEqual(ledger.lines(), [["side"], ["side"], ["bottom"]])

            self.assertEqual(cluster.zkq("queue", "create", "other").returncode, 0)
            (gone,) = cluster.submit("-Q", "other", "true")
            any_end, failed = submit("any", "--after-any=" + gone), submit("failed", "--after-fail=" + gone)
            self.assertIn("must end; it is waiting", cluster.zkq("explain", any_end).stdout)
            self.assertEqual(cluster.zkq("queue", "remove", "--force", "other").returncode, 0)
            self.assertEqual((cluster.result(any_end)["state"], cluster.result(failed)["state"]), ("done", "skipped"))
            cluster.stop()
            cluster.audit()

    @stories.short
    def test_pipeline_commands(self):
        """Dependencies in a file, the retry of a pipeline, update --no-deps, and repeated idempotency keys."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", 4)
            cluster.ready(1)

            def refused(code, message, *arguments, text=None):
                done = cluster.zkq(*arguments, text=text)
                self.assertEqual(done.returncode, code, done.stderr)
                self.assertIn(message, done.stderr)

            small = cluster.submit("--hold", "--stream=-", text='{"noop":true}\n' * 2)
            large = cluster.submit("--hold", "--stream=-", text='{"noop":true}\n' * 101)
            (cleanup,) = cluster.submit_many([{"noop": True, "after_any": small}])
            self.assertEqual(
                json.loads(cluster.zkq("show", "--json", cleanup).stdout)["items"][0]["task"]["after_any"], small
            )
            refused(
                1,
                "line 1: after: default.0.zzzzzzzzzzzz: no such task",
                "submit",
                "--stream=-",
                text='{"noop":true,"after":["default.0.zzzzzzzzzzzz"]}',
            )
            refused(
                65,
                "a task can wait for at most 100 others; submit them as one job",
                "submit",
                *("--after=" + one for one in large),
                "true",
            )
            refused(65, "at most 100 others", "submit", "--stream=-", text=json.dumps({"noop": True, "after": large}))
            refused(1, "still waits for other tasks", "update", "--start-at=now", cleanup)
            self.assertEqual(cluster.zkq("update", "--no-deps", cleanup).returncode, 0)
            self.assertEqual(cluster.result(cleanup)["state"], "done")

            extract = [
                "--idempotency-key=extract",
                "--shell=test -e %s.ok && echo extract >> %s" % (ledger.path, ledger.path),
            ]
            (first,) = cluster.submit(*extract)
            (second,) = cluster.submit("--after", first, "--shell=echo transform >> " + ledger.path)
            (third,) = cluster.submit("--after", second, "--hold", "--shell=echo load >> " + ledger.path)
            self.assertEqual(cluster.result(third)["state"], "skipped")
            refused(
                0,
                "%s: the task with this idempotency key has already ended as FAILED" % first,
                "submit",
                "-q",
                *extract,
            )
            refused(
                0,
                "has already ended as FAILED",
                "submit",
                "--stream=-",
                text=json.dumps({"idempotency_key": "extract", "shell": extract[1][len("--shell=") :]}),
            )
            refused(
                65,
                "task %s has this key, but a different command" % first,
                "submit",
                "--idempotency-key=extract",
                "true",
            )
            refused(
                65,
                "task %s has this key" % first,
                "submit",
                "--stream=-",
                text='{"idempotency_key":"extract","noop":true}',
            )
            refused(1, "it requires %s to succeed" % first, "retry", second)
            with open(ledger.path + ".ok", "w", encoding="utf-8"):
                pass
            new = cluster.zkq("retry", first).stdout.split()
            self.assertEqual(len(new), 3)
            cluster.result(new[1])
            self.assertEqual(cluster.zkq("release", new[2]).returncode, 0)
            cluster.result(new[2])
            self.assertEqual(ledger.lines(), [["extract"], ["transform"], ["load"]])
            for command in (["show", first], ["status", "-s", "failed"]):
                self.assertIn("retried as " + new[0], cluster.zkq(*command).stdout)
            cluster.stop()
            cluster.audit()
