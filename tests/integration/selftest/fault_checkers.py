#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the checkers of fault runs on hand-written runs, and the fault plans that are derived from seeds.

A valid run must pass, and each invalid run must be reported under the expected rule.
"""
import importlib.machinery
import importlib.util
import json
import os
import re
import shutil
import struct
import sys
import tempfile
import types
import unittest
import unittest.mock
import zlib

if __name__ == "__main__":
    sys.path[0] = os.path.dirname(sys.path[0])  # the imports below start at tests/integration

from faults import arena, jobcheck, runcheck, timingcheck
from harness import SOURCE, placementcheck, stories
from selftest.log_checkers import (
    CLASS,
    DISPATCHER,
    FOLDER,
    LEADER,
    Q,
    WORKER,
    History,
    change,
    check,
    claim_path,
    create,
    delete,
    task_name,
)

A, B, ID_A, ID_B = "aaaaaaaaaaaa", "bbbbbbbbbbbb", "default.0.aaaaaaaaaaaa", "default.0.bbbbbbbbbbbb"
SECOND = 10**9


def load_runner():
    loader = importlib.machinery.SourceFileLoader("faults.run", SOURCE + "/tests/integration/faults/run")
    module = importlib.util.module_from_spec(importlib.util.spec_from_loader(loader.name, loader))
    loader.exec_module(module)
    return module


class Bench:
    """A run of one task that is a process, assigned under fence 1; tests make it worse."""

    def __init__(self):
        self.log, self.client = History(), []
        self.submit(A, "1-0", 1)
        self.log.assign(1, A)

    def say(self, op, event, n, **more):
        self.client.append(
            {
                "boottime": int(more.pop("at", 0) * SECOND),
                "walltime": 2 * SECOND,
                "who": "s1",
                "op": op,
                "type": event,
                "n": n,
                **more,
            }
        )

    def submit(self, token, name, n, seq=0, answer="ok", in_tree=True, **more):
        self.say("submit", "invoke", n, door="single", tasks=[{"name": name, "noop": False, "exit": 3, **more}])
        self.say("submit", answer, n, **({"ids": ["default.0." + token]} if answer == "ok" else {}))
        if in_tree:
            payload = json.dumps({"v": 1, "argv": ["effect"], "name": name}).encode()
            self.log.do(300, check(Q + "/tasks/0", 0), create("%s/tasks/0/%s" % (Q, task_name(token, seq)), payload))

    def finish(self, state="failed", code=3, fence=1, token=A):
        self.log.do(
            WORKER,
            check("/zkq/assign/w1.aaaaaaaa/live-1"),
            *[delete(path) for path in self.claims()],
            delete("%s/tasks/0/%s" % (Q, task_name(token))),
            create(
                "%s/done/0/%s" % (Q, token),
                json.dumps({"v": 1, "state": state, "exit": code, "fence": "%032x" % fence}).encode(),
            ),
        )

    def claims(self):
        made = [op.path for record in self.log.records for op in record.ops if op.kind == 1 and ":default:" in op.path]
        gone = [op.path for record in self.log.records for op in record.ops if op.kind == 2]
        return [path for path in made if path not in gone]

    def judge(self):
        return runcheck.Judge("/zkq", self.log.records, self.client)


class TimingTest(unittest.TestCase):
    @staticmethod
    def task(one, claimed=None, ended=None, state="done", created=0, **payload):
        """Times are seconds since 1970, and zxids, too."""
        claim = claimed and types.SimpleNamespace(zxid=claimed, wall_ms=1000 * claimed)
        return timingcheck.Task(
            one, payload, 1000 * created, claim, ended and timingcheck.End(state, ended, 1000 * ended)
        )

    def test_each_rule(self):
        task, at = self.task, "1970-01-01T00:00:%02dZ"
        first, each = task("a", 1, 5), timingcheck.EVERY_SECOND
        nightly = task("a", 1, 5, created=1, schedule="s", scheduled_time=at % 1)
        for word, tasks in (
            (
                "",
                [first, task("b", 6, 7, after=["a"], start_at=at % 6), task("c", None, 6, "skipped", after_fail=["a"])],
            ),
            ("", [nightly, task("b", 6, 7, created=3, schedule="s", scheduled_time=at % 3)]),
            ("early", [task("a", 1, 2, start_at=at % 2)]),
            ("early", [task("a", None, 2, "expired", start_by=at % 3)]),
            ("after", [first, task("b", 4, 7, after_any=["a"])]),
            ("after", [first, task("b", 6, 7, after_fail=["a"])]),
            ("after", [first, task("b", None, 7, "skipped", after=["a"])]),
            ("schedule", [task("a", created=1, schedule="s", scheduled_time=at % 2)]),
            ("schedule", [nightly, task("b", created=1, schedule="s", scheduled_time=at % 1)]),
            ("schedule", [nightly, task("b", 4, 7, created=3, schedule="s", scheduled_time=at % 3)]),
            (
                "schedule",
                [
                    task(one, created=9, schedule=each, scheduled_time=at % second)
                    for one, second in (("a", 1), ("b", 3))
                ],
            ),
        ):
            wrong = timingcheck.judge({one.id: one for one in tasks})
            self.assertEqual([text.partition(":")[0] for text in wrong], word.split(), (tasks, wrong))


class JobTest(unittest.TestCase):
    @staticmethod
    def job(*members, state=None, limit=0, **asked):
        """Each member is (zxid of its claim or None, zxid of its end, state)."""
        made = {
            number: jobcheck.Member([(claimed, ended)] if claimed else [], timingcheck.End(outcome, ended, 0))
            for number, (claimed, ended, outcome) in enumerate(members, 1)
        }
        return jobcheck.Job(
            "j", {"size": len(members), **asked}, state and timingcheck.End(state, 20, 0), made, [limit], False
        )

    def test_each_rule(self):
        job, done, failed, second, beside = self.job, (2, 4, "done"), (2, 4, "failed"), (5, 6, "done"), (3, 6, "done")
        skipped = (None, 5, "skipped")
        for word, one in (
            ("", job(done, second, limit=1, needs={"2": [1]}, state="done")),
            ("", job(failed, skipped, (6, 7, "done"), limit=1, max_fails=0, final=3)),
            ("", job(failed, skipped, needs={"2": [1]})),
            ("job", job(done, size=2)),
            ("limit", job(done, beside, limit=1)),
            ("limit", job(failed, second, limit=1, max_fails=0)),
            ("order", job(failed, second, needs={"2": [1]})),
            ("order", job(done, beside, needs_any={"2": [1]})),
            ("order", job(done, beside, final=2)),
            ("order", job(done, skipped, needs={"2": [1]})),
            ("result", job(done, state="cancelled")),
        ):
            self.assertEqual([text.partition(":")[0] for text in jobcheck.judge(one)], word.split(), one)


class JudgeTest(unittest.TestCase):
    def setUp(self):
        self.bench = Bench()

    def flagged(self, *words):
        wrong = self.bench.judge().wrong
        for word in words:
            self.assertTrue(any(text.startswith(word) for text in wrong), (word, wrong))

    def good(self):
        found = self.bench.judge()
        self.assertEqual(found.wrong, [])
        return found

    def test_valid_run(self):
        self.bench.finish()
        self.bench.submit(B, "2-0", 2, 1, answer="info", in_tree=False)
        found = self.good()
        self.assertEqual((found.figures()["tasks"], found.figures()["submits"]), (1, {"ok": 1, "info": 1}))

    def test_id_of_another_task(self):
        self.bench.submit(A, "2-0", 2, in_tree=False)
        self.flagged("name: 2-0")

    def test_task_without_a_name(self):
        self.bench.log.do(300, check(Q + "/tasks/0", 0), create("%s/tasks/0/%s" % (Q, task_name(B, 2)), b"{}"))
        self.flagged("name: " + ID_B)

    def test_wrong_exit_code(self):
        self.bench.finish(code=4)
        self.flagged("result")

    def test_done_and_failed(self):
        self.bench.finish(state="done")
        self.flagged("result")

    def test_cancelled_and_done(self):
        self.bench.say("cancel", "invoke", 5, id=ID_A)
        self.bench.say("cancel", "ok", 5, id=ID_A, at=0.1)
        self.bench.finish()
        self.flagged("cancel: %s was cancelled" % ID_A)

    def test_retried_twice(self):
        self.bench.finish()
        for n, token in ((2, B), (3, "c" * 12)):
            self.bench.log.do(
                300,
                check(Q + "/tasks/0", 0),
                create(
                    "%s/tasks/0/%s" % (Q, task_name(token, n)), json.dumps({"name": "1-0", "retry_of": ID_A}).encode()
                ),
            )
        self.flagged("twice: %s was retried" % ID_A)
        self.bench.say("retry", "ok", 8, id=ID_A, ids=["default.0.dddddddddddd"])
        self.flagged("lost")

    def test_retried_with_a_skipped_task(self):
        self.bench.finish()
        retries = {"default.0." + "c" * 12: ID_A, "default.0." + "d" * 12: ID_B}
        for n, (one, original) in enumerate(retries.items(), 2):
            self.bench.log.do(
                300,
                check(Q + "/tasks/0", 0),
                create(
                    "%s/tasks/0/%s" % (Q, task_name(one[-12:], n)),
                    json.dumps({"name": "1-0", "retry_of": original}).encode(),
                ),
            )
        self.bench.say("retry", "ok", 8, id=ID_A, ids=list(retries))
        self.assertEqual([text for text in self.bench.judge().wrong if "retries" in text], [])
        self.bench.say("retry", "ok", 9, id=ID_A, ids=list(retries)[1:])
        self.flagged("lost: not all of")

    def test_held_task_is_assigned(self):
        self.bench.finish()
        self.bench.say("hold", "invoke", 5, id=ID_A)
        self.bench.say("hold", "ok", 5, id=ID_A)
        self.bench.client[-1]["walltime"] = 0
        self.flagged("hold")
        self.bench.say("release", "invoke", 6, id=ID_A)
        self.bench.client[-1]["walltime"] = SECOND // 2
        self.good()


class PlacesTest(unittest.TestCase):
    """Two tasks of one class are given to w1, which has 2 slots and a licence."""

    def flagged(self, word, request, until=2, **worker):
        log = History()
        log.do(
            WORKER,
            change(
                "/zkq/workers/w1",
                1,
                json.dumps({"inc": "aaaaaaaa", "slots": 2, "resources": {"licence": 1}, **worker}).encode(),
            ),
        )
        log.do(300, create("%s/classes/%s" % (Q, CLASS), json.dumps(request).encode()))
        for n, token in enumerate((A, B)[:until]):
            log.submit(token, n)
            log.assign(n + 1, token, seq=n)
        wrong = placementcheck.judge(log.records).wrong
        self.assertEqual(len(wrong), 1 if word else 0, wrong)
        self.assertIn(word, "".join(wrong))

    def test_slots(self):
        self.flagged("", {"cpus": 1})
        self.flagged("", {"cpus": 2}, 1)
        self.flagged("of 2000 slots", {"cpus": 2})

    def test_range_claim(self):
        """One znode claims several tasks. One of them ends, and another moves to a separate znode."""
        for cpus, count in (1, 0), (2, 1):
            log = History()
            log.do(WORKER, change("/zkq/workers/w1", 1, b'{"inc": "aaaaaaaa", "slots": 2}'))
            log.do(300, create("%s/classes/%s" % (Q, CLASS), b'{"cpus": %d, "limits": {"db": 2}}' % cpus))
            tasks = ["%s/tasks/0/%s" % (Q, task_name("%sx%d" % (A, i), i)) for i in range(2)]
            log.do(300, *[create(task) for task in tasks])
            one, two = (claim_path(i + 1, "%sx%d" % (A, i), i) for i in range(2))
            both = one.replace("/1:", "/1-2:")
            log.do(DISPATCHER, check(LEADER), create(both))
            self.assertEqual(placementcheck.judge(log.records).named["default", "db"], 2)
            log.do(WORKER, check(FOLDER + "/live-1"), delete(both), create(one), create(two))
            log.do(WORKER, check(FOLDER + "/live-1"), delete(one), delete(tasks[0]))
            found = placementcheck.judge(log.records)
            self.assertEqual(
                (len(found.wrong), found.most["limit db"], found.named["default", "db"]), (count, 2, 1), found.wrong
            )

    def test_resources(self):
        self.flagged("", {"resources": {"licence": 0.5}})
        self.flagged("of 1000 licence", {"resources": {"licence": 0.501}})
        self.flagged("", {"resources": {"gpu": 1}}, resources={"gpu": ["a", "b"]})

    def test_limits_and_spread(self):
        self.flagged("", {"limits": {"db": 2}, "spread": {"zone": 2}})
        self.flagged("limit db", {"limits": {"db": 1}})
        self.flagged("of its class", {"spread": {"zone": 1}})

    def test_where(self):
        self.flagged("", {"where": "zone==a && ssd"}, labels={"zone": "a", "ssd": ""})
        self.flagged("wants to be", {"where": "zone==a && ssd"}, 1, labels={"zone": "a"})
        self.flagged("wants to be", {"where": "zone==a"}, 1, labels={"zone": "b"})
        self.flagged("wants to be", {"not_on": ["w1"]}, 1)


class LogWatchTest(unittest.TestCase):
    @staticmethod
    def record(zxid):
        body = struct.pack(">qiqqi", 1, 0, zxid, 0, -10) + b"\0\0\0\0"
        return struct.pack(">qi", zlib.adler32(body), len(body)) + body + b"B"

    def test_majority_means_committed(self):
        folder = tempfile.mkdtemp(prefix="zkq-watch-")
        servers = [types.SimpleNamespace(number=i, data="%s/%d" % (folder, i)) for i in (1, 2, 3)]
        try:
            for server, zxids in zip(servers, ([1, 2, 3], [1, 2], [1])):
                os.mkdir(server.data)
                with open(server.data + "/log.1", "wb") as file:
                    file.write(b"ZKLG\0\0\0\2" + bytes(8) + b"".join(self.record(zxid) for zxid in zxids) + bytes(64))
            watch = arena.LogWatch(servers)
            watch.look()
            with open(servers[1].data + "/log.1", "r+b") as file:  # the server cuts it off
                file.truncate(16 + len(self.record(1)))
            self.assertEqual(watch.committed(), {1, 2})
            watch.forget()
            self.assertEqual(watch.committed(), set())
            watch.stop()
        finally:
            shutil.rmtree(folder)


class PlanTest(unittest.TestCase):
    def setUp(self):
        self.faults = load_runner()

    def test_plan_is_determined_by_seed(self):
        kinds = set()
        for seed in range(300):
            plan = self.faults.Plan(seed)
            drawn = [kind for kind, *_ in plan.faults]
            self.assertGreaterEqual(len(drawn), 3)
            self.assertGreaterEqual(len(set(drawn)), 2)
            self.assertEqual(plan.faults, self.faults.Plan(seed).faults)
            kinds.update(drawn)
        self.assertEqual(kinds, set(self.faults.KINDS))

    def test_readme_lists_every_fault(self):
        with open(SOURCE + "/tests/integration/faults/README", encoding="utf-8") as file:
            text = file.read()
        rows = {row.split("\t")[0]: row for row in text.split("\n") if row.startswith("F") and "\t" in row}
        self.assertEqual(len(rows), 33)
        for name, kind in self.faults.KINDS.items():
            for number in kind.numbers:
                self.assertIn(name, re.findall("[a-z0-9-]+", rows[number]), number)

    def result(self, kinds, wrong=(), lost=()):
        run = self.faults.Run.__new__(self.faults.Run)
        run.wrong, run.outcome = list(wrong), {"faults": [{"kind": kind} for kind in kinds]}
        run.outcome.update(result=run.result(lost), lost_by_servers=lost)
        return run.outcome["result"], self.faults.is_clean(run.outcome)

    def test_result_classification(self):
        self.assertEqual(self.result("aab"), ("valid", True))
        self.assertEqual(self.result("aaa"), ("unknown", True))
        self.assertEqual(self.result("ab"), ("unknown", True))
        self.assertEqual(self.result("ab", ["lost"]), ("invalid", False))

    def test_loss_excuses_one_run_at_most(self):
        self.assertEqual(self.result("aab", ["lost"], ["0x1"]), ("server", False))
        self.assertEqual(self.result("aab", (), ["0x1"]), ("valid", False))

    def test_data_loss_by_servers(self):
        """The logs contain every committed transaction but the tree does not; the digests reveal the loss."""

        def whole_history(_):
            raise self.faults.txnlog.Damaged("no log is the whole history: " + "; ".join(why))

        ensemble = types.SimpleNamespace(
            servers=[types.SimpleNamespace(data="")] * 3, watch=types.SimpleNamespace(committed=set)
        )
        digest, hole = "zk1: the tree digest differs after 0x400000001", "zk2: a hole after 0x3"
        with unittest.mock.patch.object(self.faults.txnlog, "whole_history", whole_history):
            why = [digest, digest, hole]
            self.assertEqual(len(self.faults.lost_by_servers(ensemble)), 1)
            why = [digest, hole, hole]
            self.assertEqual(self.faults.lost_by_servers(ensemble), [])

    def test_fault_pairs(self):
        made = [{"kind": kind, "at": at, "seconds": 1} for kind, at in (("a", 0), ("b", 2.5), ("c", 9))]
        self.assertEqual(self.faults.pairs(made), ["a + b"])


if __name__ == "__main__":
    if stories.KazooClient is None:
        print("skipped: python3-kazoo is missing")
        sys.exit(77)
    unittest.main()
