# SPDX-License-Identifier: Apache-2.0
"""Short tests for the guarantees of zkq-guarantees(7) and the commands that no other test of the default set covers.

The file GUARANTEES lists the tests of every guarantee and command.
"""
import json
import unittest

from harness import conditions, stories
from harness.proxy import DOWN, Forwarder
from harness.stories import QUEUE, ROOT, Cluster, Ledger


def succeed(cluster, *arguments):
    """Runs zkq, which must exit with status 0, and returns its standard output."""
    done = cluster.zkq(*arguments)
    if done.returncode != 0:
        raise AssertionError("zkq %s: exit %d: %s" % (" ".join(arguments), done.returncode, done.stderr))
    return done.stdout


def gated_task(ledger, **fields):
    """A task that records its id and worker, and runs until open_gate() is called."""
    script = 'echo "$ZKQ_ID" "$ZKQ_WORKER" >> "$0"; until [ -e "$0.go" ]; do sleep 0.05; done'
    return {"argv": ["sh", "-c", script, ledger.path], **fields}


def open_gate(ledger):
    with open(ledger.path + ".go", "wb"):
        pass


class ReplyDropper(Forwarder):
    """Drops the reply that confirms the creation of a task of priority 5, and all later replies."""

    def pass_on(self, pair, way, data):
        if way == DOWN and b"/tasks/0/5." in data:
            self.swallowing[DOWN] = True
        return super().pass_on(pair, way, data)


class Guarantees(unittest.TestCase):
    def test_lost_reply_is_reported_as_unknown(self):
        """The server stores a task, but its reply is lost. Submitting again with the same key adds no second task."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            task = ["--idempotency-key=once", "true"]

            def submit(timeout):
                with ReplyDropper(cluster.ensemble.address) as proxy:
                    return cluster.zkq(
                        "submit", "--zk=" + proxy.endpoint + cluster.ensemble.chroot, "--timeout=" + timeout, *task
                    )

            done = conditions.with_short_timeout(submit, lambda done: "outcome unknown" in done.stderr)
            self.assertEqual(done.returncode, 75, done.stderr)
            self.assertIn("outcome unknown", done.stderr)
            (stored,) = cluster.wait(cluster.live, 5, "the task is stored")
            ids = cluster.submit(*task)
            self.assertEqual(cluster.live(), [stored])
            cluster.worker("w1")
            cluster.result(*ids)
            cluster.judge(ids, {"done"})

    def test_crash_limit(self):
        """A task that kills its worker five times fails, and uses up none of its retries."""
        with Cluster(session_s=6, lost_after_s=9) as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            (task,) = cluster.submit("--retries=1", "sh", "-c", "sleep 0.2; kill -9 $PPID; sleep 1000")
            for _ in range(5):
                worker = cluster.worker("w1", 1)
                worker.expected = True
                cluster.wait(lambda: not worker.alive(), 30, "the task has killed its worker")
            cluster.worker("w1", 1)
            result = cluster.result(task)
            self.assertEqual(
                (result["state"], result["reason_code"], result["attempt"]), ("failed", "CrashLimit", 5), result
            )
            cluster.judge([task], {"failed"})

    @stories.short
    def test_nothing_is_left_behind(self):
        """All results are counted. Empty segments, retry records and the znodes of a stopped worker are removed."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready(1)
            retried = {"argv": ["sh", "-c", 'test "$ZKQ_ATTEMPT" = 2'], "retries": 1, "retry_delay": 0}
            ids = cluster.submit_many([retried] + [{"argv": ["false"]}] * 3 + [{"noop": True}] * 600)
            cluster.wait_ended(len(ids), 60)
            states = [json.loads(line)["state"] for line in succeed(cluster, "results", "--json", *ids).splitlines()]
            self.assertEqual(states, ["done"] + ["failed"] * 3 + ["done"] * 600)
            self.assertEqual(worker.terminate(), 0)
            cluster.wait(lambda: not cluster.children(ROOT + "/assign"), 30, "the worker's znodes are removed")
            for place in ("tasks", "retry"):
                cluster.wait(lambda: "0" not in cluster.children(QUEUE + "/" + place), 30, place + "/0 is removed")
            self.assertEqual(json.loads(succeed(cluster, "admin", "fsck", "--json"))["items"], [])
            cluster.judge(ids, {"done", "failed"})

    @stories.short
    def test_bad_tasks_do_not_block_others(self):
        """Invalid tasks fail and foreign znodes are ignored, while valid tasks run."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            invalid = (b"", b"\xff not json", b"[" * 60000, b'{"argv":"true"}', b'{"argv":["true"],"priority":99}')
            for data in invalid:
                cluster.client.create(QUEUE + "/inbox/t-", data, sequence=True)
            for path in (QUEUE + "/junk", QUEUE + "/tasks/0/junk", ROOT + "/workers/junk", ROOT + "/assign/junk"):
                cluster.client.create(path, b"\xff not json")
            ids = cluster.submit_many([{"argv": ["true"]}] * 5)
            cluster.wait_ended(len(invalid) + len(ids), 30)
            self.assertEqual(len(json.loads(succeed(cluster, "status", "--failed", "--json"))["items"]), len(invalid))
            cluster.judge(ids, {"done"}, strangers=(cluster.client.client_id[0],))


class Commands(unittest.TestCase):
    def assert_started(self, cluster, ledger, count):
        """Exactly `count` gated tasks start: a task of another queue that is submitted later has already ended."""
        cluster.wait(lambda: len(ledger.lines()) >= count, 30, "%d tasks have started" % count)
        cluster.submit("--queue=other", "--wait", "true")
        self.assertEqual((len(cluster.claims()), len(ledger.lines())), (count, count))

    def start(self, cluster):
        cluster.dispatcher("d1")
        cluster.worker("w1", 6, queues="default,other")
        cluster.ready(1)
        succeed(cluster, "queue", "create", "other")
        cluster.submit("--queue=other", "--wait", "true")
        return Ledger(cluster.folder)

    @stories.short
    def test_limit(self):
        """zkq limit set overrides the limit that the tasks name, until it is removed."""
        with Cluster() as cluster:
            ledger = self.start(cluster)
            succeed(cluster, "limit", "set", "db", "1")
            ids = cluster.submit_many([gated_task(ledger, limits={"db": 3})] * 5)
            self.assert_started(cluster, ledger, 1)
            self.assertRegex(succeed(cluster, "limit", "list"), r"(?m)^db +\(all\) +1 +1 ")
            succeed(cluster, "limit", "remove", "db")
            self.assert_started(cluster, ledger, 3)
            open_gate(ledger)
            succeed(cluster, "wait", *ids)
            cluster.judge(ids, {"done"})

    @stories.short
    def test_queue_set(self):
        """A queue's limit caps its running tasks, and can be raised while they run."""
        with Cluster() as cluster:
            ledger = self.start(cluster)
            succeed(cluster, "queue", "set", "--max-running=2", "default")
            ids = cluster.submit_many([gated_task(ledger)] * 5)
            self.assert_started(cluster, ledger, 2)
            succeed(cluster, "queue", "set", "--max-running=4", "default")
            self.assert_started(cluster, ledger, 4)
            open_gate(ledger)
            succeed(cluster, "wait", *ids)
            cluster.judge(ids, {"done"})

    @stories.short
    def test_migrate(self):
        """A running task is stopped and starts again on the named worker."""
        with Cluster() as cluster:
            ledger = self.start(cluster)
            (task,) = cluster.submit_many([gated_task(ledger)])
            cluster.wait(ledger.lines, 30, "the task runs")
            cluster.worker("w2")
            cluster.ready(2)
            succeed(cluster, "migrate", "--to=w2", "--wait", task)
            open_gate(ledger)
            self.assertEqual(cluster.result(task)["worker"], "w2")
            self.assertEqual(ledger.lines(), [[task, "w1"], [task, "w2"]])
            cluster.judge([task], {"done"})

    @stories.short
    def test_cron_resume(self):
        """A paused schedule skips its runs, and creates tasks again when it is resumed."""
        with Cluster() as cluster:

            def cursor():
                return cluster.record(QUEUE + "/cursors/often") or {}

            cluster.dispatcher("d1")
            cluster.ready(0)
            succeed(cluster, "cron", "set", "often", "--at=@every 1s", "--overlap=allow", "true")
            succeed(cluster, "cron", "pause", "often")
            paused = cluster.wait(lambda: cursor().get("skipped") and cursor(), 30, "a run is skipped")
            cluster.wait(lambda: cursor()["skipped"] > paused["skipped"], 30, "another run is skipped")
            self.assertEqual(cursor()["created"], paused["created"])
            succeed(cluster, "cron", "resume", "often")
            cluster.wait(lambda: cursor()["created"] > paused["created"], 30, "a task is created")
