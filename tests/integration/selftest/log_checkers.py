#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Tests harness/txnlog.py, harness/tasklog.py, harness/claims.py and harness/audit.py on hand-written input."""
import json
import os
import shutil
import struct
import sys
import tempfile
import unittest
import zlib

if __name__ == "__main__":
    sys.path[0] = os.path.dirname(sys.path[0])  # the imports below start at tests/integration

from harness import audit, claims, tasklog, txnlog
from harness.txnlog import CHECK, CREATE, DELETE, SET, Op, Record

Q = "/zkq/queues/default"
CLASS = "00000000000000aa"
FOLDER = "/zkq/assign/w1.aaaaaaaa"
DISPATCHER, DISPATCHER2, WORKER, SUBMITTER = 100, 101, 200, 300
LEADER = "/zkq/candidates/%s-n_0000000000" % ("a" * 32)
SECOND = "/zkq/candidates/%s-n_0000000001" % ("b" * 32)


def create(path, data=b"", ephemeral=False):
    return Op(CREATE, path, data, -1, ephemeral)


def delete(path):
    return Op(DELETE, path)


def check(path, version=-1):
    return Op(CHECK, path, None, version)


def change(path, version, data=b""):
    return Op(SET, path, data, version)


def task_name(token, seq=0):
    return "5.%s.-.%s-%010d" % (CLASS, token, seq)


def claim_path(n, token, seq=0, seg=0, fence=None, folder=FOLDER):
    return "%s/%d:default:%d:%s:1:%032x" % (folder, n, seg, task_name(token, seq), fence if fence is not None else n)


class History:
    """Builds a history; each call is one transaction."""

    def __init__(self):
        self.records = []
        self.do(DISPATCHER, create("/zkq"))
        for folder in ("/candidates", "/workers", "/assign", "/queues", "/queues/default"):
            self.do(DISPATCHER, create("/zkq" + folder))
        for folder in (
            "inbox",
            "moved",
            "tasks",
            "done",
            "retry",
            "tasks/0",
            "done/0",
            "retry/0",
            "moved/0",
            "requests",
        ):
            self.do(DISPATCHER, create("%s/%s" % (Q, folder)))
        self.do(DISPATCHER, create(LEADER, ephemeral=True))
        self.do(DISPATCHER2, create(SECOND, ephemeral=True))
        self.do(
            WORKER,
            create("/zkq/workers/w1", ephemeral=True),
            create(FOLDER),
            create(FOLDER + "/live-1", ephemeral=True),
        )

    def do(self, session, *ops):
        number = len(self.records) + 1
        self.records.append(Record(session, number, 1000 + number, ops=ops))

    def submit(self, token, seq=0, seg=0):
        self.do(
            SUBMITTER, check("%s/tasks/%d" % (Q, seg), 0), create("%s/tasks/%d/%s" % (Q, seg, task_name(token, seq)))
        )

    def assign(self, n, token, session=DISPATCHER, leader=LEADER, seq=0, fence=None):
        self.do(
            session,
            check(leader),
            check(FOLDER + "/live-1"),
            check("%s/tasks/0/%s" % (Q, task_name(token, seq))),
            create(claim_path(n, token, seq, fence=fence)),
        )

    def finish(self, n, token, session=WORKER, seq=0, fence=None, state="done", place="done"):
        self.do(
            session,
            check(FOLDER + "/live-1"),
            delete(claim_path(n, token, seq, fence=fence)),
            delete("%s/tasks/0/%s" % (Q, task_name(token, seq))),
            create("%s/%s/0/%s" % (Q, place, token), json.dumps({"v": 1, "state": state}).encode()),
        )

    def move(self, name, token, seq=5, session=DISPATCHER, leader=LEADER):
        self.do(
            session,
            check(leader),
            check(Q + "/tasks/0", 0),
            create("%s/tasks/0/%s" % (Q, task_name(token, seq))),
            create("%s/moved/0/%s" % (Q, name), json.dumps({"v": 1, "id": "default.0." + token}).encode()),
            delete("%s/inbox/%s" % (Q, name)),
        )

    def read(self):
        return tasklog.TaskLog(self.records)


A, B = "aaaaaaaaaaaa", "bbbbbbbbbbbb"


class TaskLogTest(unittest.TestCase):
    def good(self):
        history = History()
        history.submit(A)
        history.submit(B, 1)
        history.assign(1, A)
        return history

    def test_tasks_and_inbox(self):
        history = self.good()
        history.finish(1, A)
        history.assign(2, B, seq=1)
        history.finish(2, B, seq=1, state="failed")
        for name in "t-0000000000", "t-0000000001":
            history.do(SUBMITTER, create(Q + "/inbox/" + name, b"{}"))
        history.move("t-0000000000", "cccccccccccc")
        log = history.read()
        self.assertEqual(
            [(task.id, task.state) for task in log.ended()], [("default.0." + A, "done"), ("default.0." + B, "failed")]
        )
        self.assertEqual((log.waiting, log.claims), ({"default.0.cccccccccccc"}, {}))

    def test_refused_multi_changes_nothing(self):
        history = self.good()
        history.finish(1, A)
        history.records[-1].applied = False
        self.assertEqual(history.read().ended(), [])

    def test_recovery_time(self):
        history = self.good()
        last = history.records[-1].wall_ms
        history.assign(2, B, seq=1)
        history.records[-1].wall_ms = last + 700
        self.assertEqual(history.read().next_assign_after(last + 200), 500)
        self.assertIsNone(history.read().next_assign_after(last + 701))
        # B waited from its submission on, but for the moment in which A was assigned.
        self.assertEqual(history.read().longest_pause(last, last + 1000), 700)
        self.assertEqual(history.read().longest_pause(last + 600, last + 1000), 100)
        self.assertEqual(history.read().longest_pause(last + 700, last + 9000), 0)


class AuditTest(unittest.TestCase):
    @staticmethod
    def report(verdict="valid", findings=(), manual_changes=0, counted=None):
        """Returns a report in which everything was done by session 0x2a."""
        return {
            "verdict": verdict,
            "servers": [
                {
                    "why_unknown": None,
                    "damage": None,
                    "totals": {"faults": 0, "server_faults": 0, "notes": counted or len(findings)},
                    "findings": [
                        {"blame": blame, "rule": "I3", "text": "text", "zxid": "0x1", "session": "0x2a"}
                        for blame in findings
                    ],
                    "sessions": [
                        {
                            "id": "0x2a",
                            "role": "client",
                            "name": None,
                            "by_hand": manual_changes,
                            "by_hand_sample": "sample",
                        }
                    ],
                }
            ],
        }

    def test_only_the_sessions_of_the_test_are_exempt(self):
        self.assertEqual(audit.violations(self.report()), [])
        for report in (
            self.report("invalid", ["fault"]),
            self.report(findings=["by hand"]),
            self.report(manual_changes=1),
        ):
            self.assertEqual(len(audit.violations(report, [41])), 1, report)
            self.assertEqual(audit.violations(report, [42]), [], report)

    def test_inconclusive_report_is_a_violation(self):
        for report in self.report("unknown"), self.report("server"), self.report(findings=["by hand"], counted=2):
            self.assertEqual(len(audit.violations(report, [42])), 1, report)


class TogetherTest(unittest.TestCase):
    """Claims of many tasks: those of a batch, assigned together."""

    BATCH = ["%sx%d" % (A, i) for i in range(5)]

    @staticmethod
    def znode(first, last):
        """Claims first to last; claim n is of task n - 1 of the batch, and has fence n."""
        name = claim_path(first, TogetherTest.BATCH[first - 1], first - 1)
        return name.replace("/%d:" % first, "/%d-%d:" % (first, last)) if last > first else name

    def given(self, count=4):
        history = History()
        tasks = [create("%s/tasks/0/%s" % (Q, task_name(token, seq))) for seq, token in enumerate(self.BATCH)]
        history.do(SUBMITTER, check(Q + "/tasks/0", 0), create("%s/tasks/0/b.%s" % (Q, A)), *tasks)
        history.do(
            DISPATCHER,
            check(LEADER),
            check(FOLDER + "/live-1"),
            *[check(task.path) for task in tasks[:count]],
            create(self.znode(1, count)),
        )
        return history

    def ends(self, *numbers):
        return [
            op
            for n in numbers
            for op in (
                delete("%s/tasks/0/%s" % (Q, task_name(self.BATCH[n - 1], n - 1))),
                create("%s/done/0/%s" % (Q, self.BATCH[n - 1]), b'{"v":1,"state":"done"}'),
            )
        ]

    def finish(self, history, *ops):
        history.do(WORKER, check(FOLDER + "/live-1"), *ops)

    def whole(self):
        """One ends, one goes back, one gets a znode of its own, and all end."""
        history = self.given()
        self.finish(history, *self.ends(2), check(self.znode(1, 4)))
        self.finish(
            history,
            delete(self.znode(1, 4)),
            create(self.znode(1, 2)),
            create(self.znode(4, 4)),
            create("%s/retry/0/%s" % (Q, self.BATCH[2])),
        )
        history.assign(5, self.BATCH[2], seq=2)
        history.assign(6, self.BATCH[4], seq=4)
        self.finish(history, *self.ends(1, 4), delete(self.znode(1, 2)), delete(self.znode(4, 4)))
        history.finish(5, self.BATCH[2], seq=2)
        history.finish(6, self.BATCH[4], seq=4)
        return history

    def test_claim_names(self):
        self.assertEqual(
            claims.each("9-11:q:3:5.%s.-.%sx8-0000000099:1:%032x" % (CLASS, A, 255)),
            ["%d:q:3:5.%s.-.%sx%d-%010d:1:%032x" % (9 + i, CLASS, A, 8 + i, 99 + i, 255 + i) for i in range(3)],
        )
        self.assertEqual(claims.each("9:q:3:x:2:" + "0" * 32), ["9:q:3:x:2:" + "0" * 32])
        for name in (
            "o:9:kill",
            "live-1",
            "9-9:q:3:ax1-0000000001:1:" + "0" * 32,
            "9-300:q:3:ax1-0000000001:1:" + "0" * 32,
        ):
            self.assertEqual(claims.each(name), [])

    def test_held_claims(self):
        znodes = [self.znode(1, 3).rpartition("/")[2], self.znode(4, 4).rpartition("/")[2]]
        live = {Q + "/tasks/0": [task_name(self.BATCH[1], 1)]}
        self.assertEqual([name.partition(":")[0] for name in claims.held(znodes, "/zkq", live.get)], ["2", "4"])

    def test_one_claim_for_each_task(self):
        log = self.whole().read()
        self.assertEqual(
            [(claim.n, claim.token) for claim in log.claimed],
            [(n, self.BATCH[i]) for n, i in enumerate((0, 1, 2, 3, 2, 4), 1)],
        )
        self.assertEqual((len(log.ended()), log.claims, log.waiting), (5, {}, set()))

    def test_revoked_as_a_whole(self):
        history = self.given()
        self.finish(history, *self.ends(2), check(self.znode(1, 4)))
        history.do(DISPATCHER, check(LEADER), check(FOLDER, 0), delete(self.znode(1, 4)))
        log = history.read()
        self.assertEqual((log.claims, len(log.waiting)), ({}, 4))


def jute_string(text):
    data = text.encode()
    return struct.pack(">i", len(data)) + data


def jute_create(path, data=b"", ephemeral=False, version=-1):
    return (
        jute_string(path)
        + struct.pack(">i", len(data))
        + data
        + struct.pack(">i", 0)
        + struct.pack(">?i", ephemeral, version)
    )


def raw(session, zxid, kind, body, digest=None, wall_ms=5):
    data = struct.pack(">qiqqi", session, 1, zxid, wall_ms, kind) + body
    if digest is not None:
        data += struct.pack(">iQ", 2, digest)
    return data


def multi(*subs):
    return struct.pack(">i", len(subs)) + b"".join(struct.pack(">ii", kind, len(body)) + body for kind, body in subs)


class ReaderTest(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.mkdtemp()
        self.addCleanup(shutil.rmtree, self.folder)

    def write(self, *bodies, name="log.1", end=bytes(64), spoil=None):
        data = b"ZKLG" + struct.pack(">iq", 2, 0)
        for i, body in enumerate(bodies):
            data += struct.pack(">qi", zlib.adler32(body) + (i == spoil), len(body)) + body + b"B"
        with open(os.path.join(self.folder, name), "wb") as file:
            file.write(data + end)

    def digests(self, *records):
        """The same transactions with the digests that a server would have recorded."""
        tree, out = txnlog.Tree(), []
        for body in records:
            tree.apply(txnlog.read_record(body))
            out.append(body + struct.pack(">iQ", 2, tree.digest))
        return out

    def test_record_types(self):
        self.write(
            raw(7, 1, txnlog.CREATE_SESSION, struct.pack(">i", 9000)),
            raw(7, 2, CREATE, jute_create("/a", b"xy", True, 1)),
            raw(
                7,
                3,
                txnlog.MULTI,
                multi(
                    (CHECK, jute_string("/a") + struct.pack(">i", 4)),
                    (DELETE, jute_string("/b")),
                    (SET, jute_string("/c") + struct.pack(">i", 1) + b"z" + struct.pack(">i", 6)),
                ),
            ),
            raw(7, 4, txnlog.MULTI, multi((DELETE, jute_string("/b")), (txnlog.ERROR, struct.pack(">i", -101)))),
            raw(7, 5, txnlog.ERROR, struct.pack(">i", -110)),
            raw(7, 6, txnlog.CLOSE_SESSION, struct.pack(">i", 1) + jute_string("/a"), digest=1),
        )
        records = txnlog.read_folder(self.folder)
        self.assertEqual([r.zxid for r in records], [1, 2, 3, 4, 5, 6])
        self.assertEqual(records[0].timeout_ms, 9000)
        self.assertTrue(records[1].ops[0].ephemeral)
        self.assertEqual(records[1].ops[0].data, b"xy")
        self.assertEqual([op.version for op in records[2].ops], [3, 0, 6])
        self.assertEqual([r.applied for r in records], [True, True, True, False, False, True])
        self.assertEqual(records[5].closed, ["/a"])

    def test_wrong_checksum(self):
        self.write(raw(7, 1, DELETE, jute_string("/a")), spoil=0)
        with self.assertRaises(txnlog.Damaged):
            txnlog.read_folder(self.folder)

    def test_extract_ignores_a_record_that_is_being_written(self):
        """A reader can see the end of a record before its middle, so that its checksum is wrong."""
        self.write(
            raw(7, 1, CREATE, jute_create("/own")),
            raw(8, 2, CREATE, jute_create("/other")),
            raw(7, 3, txnlog.ERROR, struct.pack(">i", -110)),
            raw(8, 4, DELETE, jute_string("/other")),
            spoil=3,
        )
        path = os.path.join(self.folder, "log.1")
        self.assertEqual([txnlog.read_record(body).zxid for body in txnlog.extract_chroot(path, "/own", 3)], [1, 3])
        with self.assertRaises(txnlog.Damaged):
            txnlog.extract_chroot(path, "/own", 4)

    def test_truncated_last_record(self):
        body = raw(7, 2, DELETE, jute_string("/a"))
        self.write(
            raw(7, 1, DELETE, jute_string("/a")), end=struct.pack(">qi", zlib.adler32(body), len(body)) + body[:9]
        )
        self.assertEqual(len(txnlog.read_folder(self.folder)), 1)

    def test_garbage_input(self):
        with open(os.path.join(self.folder, "log.1"), "wb") as file:
            file.write(b"no log at all, but long enough")
        with self.assertRaises(txnlog.Damaged):
            txnlog.read_folder(self.folder)

    def test_short_records(self):
        body = raw(7, 1, CREATE, jute_create("/a", b"data"))
        for size in range(len(body) - 1):
            with self.assertRaises(txnlog.Damaged):
                txnlog.read_record(body[:size])

    def test_gap_in_zxids(self):
        self.write(raw(7, (1 << 32) + 1, DELETE, jute_string("/a")), raw(7, (1 << 32) + 3, DELETE, jute_string("/a")))
        self.assertEqual(txnlog.holes(txnlog.read_folder(self.folder)), [(1 << 32) + 1])
        with self.assertRaises(txnlog.Damaged):
            txnlog.whole_history([self.folder])

    def test_missing_or_phantom_transaction_shows_in_the_digest(self):
        bodies = self.digests(
            raw(7, (1 << 32) + 1, CREATE, jute_create("/a")),
            raw(7, (1 << 32) + 2, CREATE, jute_create("/a/b")),
            raw(7, (2 << 32) + 1, CREATE, jute_create("/c")),
        )
        self.write(*bodies)
        self.assertEqual(len(txnlog.whole_history([self.folder])), 3)
        self.write(bodies[0], bodies[2])  # the end of epoch 1 is missing: no counter tells
        self.assertEqual(txnlog.holes(txnlog.read_folder(self.folder)), [])
        with self.assertRaises(txnlog.Damaged):
            txnlog.whole_history([self.folder])


if __name__ == "__main__":
    unittest.main()
