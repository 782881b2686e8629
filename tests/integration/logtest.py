#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Tests txnlog.py and verdict.py on hand-written histories.

A valid history must pass, and each invalid history must be reported under the expected rule.
"""
import json
import os
import shutil
import struct
import tempfile
import unittest
import zlib

import claims
import txnlog
import verdict
from txnlog import CHECK, CREATE, DELETE, SET, Op, Record

Q = "/zkq/queues/default"
CLASS = "00000000000000aa"
FOLDER = "/zkq/assign/w1.aaaaaaaa"
DISPATCHER, DISPATCHER2, WORKER, WORKER2, SUBMITTER = 100, 101, 200, 201, 300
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
        for folder in ("inbox", "moved", "tasks", "done", "dead", "retry", "tasks/0", "done/0", "dead/0", "retry/0",
                       "moved/0", "requests"):
            self.do(DISPATCHER, create("%s/%s" % (Q, folder)))
        self.do(DISPATCHER, create(LEADER, ephemeral=True))
        self.do(DISPATCHER2, create(SECOND, ephemeral=True))
        self.do(WORKER, create("/zkq/workers/w1", ephemeral=True), create(FOLDER),
                create(FOLDER + "/live-1", ephemeral=True))

    def do(self, session, *ops):
        number = len(self.records) + 1
        self.records.append(Record(session, number, 1000 + number, ops=ops))

    def close(self, session, *paths):
        self.do(session)
        self.records[-1].kind = txnlog.CLOSE_SESSION
        self.records[-1].closed = list(paths)

    def submit(self, token, seq=0, seg=0):
        self.do(SUBMITTER, check("%s/tasks/%d" % (Q, seg), 0), create("%s/tasks/%d/%s" % (Q, seg, task_name(token, seq))))

    def assign(self, n, token, session=DISPATCHER, leader=LEADER, seq=0, fence=None):
        self.do(session, check(leader), check(FOLDER + "/live-1"), check("%s/tasks/0/%s" % (Q, task_name(token, seq))),
                create(claim_path(n, token, seq, fence=fence)))

    def finish(self, n, token, session=WORKER, seq=0, fence=None, state="done", place="done"):
        self.do(session, check(FOLDER + "/live-1"), delete(claim_path(n, token, seq, fence=fence)),
                delete("%s/tasks/0/%s" % (Q, task_name(token, seq))),
                create("%s/%s/0/%s" % (Q, place, token), json.dumps({"v": 1, "state": state}).encode()))

    def move(self, name, token, seq=5, session=DISPATCHER, leader=LEADER):
        self.do(session, check(leader), check(Q + "/tasks/0", 0), create("%s/tasks/0/%s" % (Q, task_name(token, seq))),
                create("%s/moved/0/%s" % (Q, name), json.dumps({"v": 1, "id": "default.0." + token}).encode()),
                delete("%s/inbox/%s" % (Q, name)))

    def judge(self, **options):
        return verdict.judge(self.records, **options)


A, B = "aaaaaaaaaaaa", "bbbbbbbbbbbb"


class VerdictTest(unittest.TestCase):
    def flagged(self, history, kind, text="", **options):
        found = history.judge(**options).violations
        self.assertTrue(any(v.startswith(kind + ":") and text in v for v in found), found)

    def good(self):
        history = History()
        history.submit(A)
        history.submit(B, 1)
        history.assign(1, A)
        return history

    def test_valid_history(self):
        history = self.good()
        history.finish(1, A)
        history.assign(2, B, seq=1)
        history.finish(2, B, seq=1, state="failed")
        history.do(SUBMITTER, create(Q + "/inbox/t-0000000000", b"{}"))
        history.move("t-0000000000", "cccccccccccc")
        result = history.judge()
        self.assertEqual(result.violations, [])
        self.assertEqual(len(result.ended()), 2)
        self.assertEqual(len(result.ended("failed")), 1)
        self.assertEqual(result.stuck(), ["default.0.cccccccccccc"])
        self.assertEqual(result.summary()["assigned twice"], 0)

    def test_requeue_by_new_leader_is_valid(self):
        history = self.good()
        history.close(WORKER, "/zkq/workers/w1", FOLDER + "/live-1")
        history.close(DISPATCHER, LEADER)
        history.do(DISPATCHER2, check(SECOND), check(FOLDER, 0), delete(claim_path(1, A)), create(Q + "/retry/0/" + A))
        result = history.judge()
        self.assertEqual(result.violations, [])
        self.assertEqual(result.summary()["revoked"], 1)
        self.assertEqual(result.summary()["leaders"], 2)

    def test_return_by_next_incarnation_is_valid(self):
        history = self.good()
        other = "/zkq/assign/w1.bbbbbbbb"
        history.do(WORKER2, delete(FOLDER + "/live-1"), create(other), create(other + "/live-1", ephemeral=True))
        history.do(WORKER2, check(other + "/live-1"), delete(claim_path(1, A)), create(Q + "/retry/0/" + A))
        result = history.judge()
        self.assertEqual(result.violations, [])
        self.assertEqual(result.summary()["returned"], 1)

    def returned_after_it_left(self, session):
        """What was assigned while the worker left."""
        history = self.good()
        history.do(WORKER, delete("/zkq/workers/w1"), delete(FOLDER + "/live-1"))
        history.do(session, delete(claim_path(1, A)), change(FOLDER, 1))
        return history

    def test_return_by_deregistered_worker_is_valid(self):
        self.assertEqual(self.returned_after_it_left(WORKER).judge().violations, [])

    def test_return_for_another_deregistered_worker(self):
        self.flagged(self.returned_after_it_left(WORKER2), "author", A)

    def test_retention_is_valid(self):
        history = self.good()
        history.finish(1, A)
        history.do(DISPATCHER, check(LEADER), change(Q + "/done/0", 1), )
        history.do(DISPATCHER, check(LEADER), change(Q + "/done/0", 2))
        history.do(DISPATCHER, check(LEADER), delete(Q + "/done/0/" + A))
        self.assertEqual(history.judge().violations, [])

    def test_lost_task(self):
        history = self.good()
        history.do(WORKER, check(FOLDER + "/live-1"), delete(claim_path(1, A)), delete("%s/tasks/0/%s" % (Q, task_name(A))))
        self.flagged(history, "lost", A)

    def test_result_deleted_without_mark(self):
        history = self.good()
        history.finish(1, A)
        history.do(DISPATCHER, check(LEADER), delete(Q + "/done/0/" + A))
        self.flagged(history, "lost", "mark")

    def test_twice_in_tasks(self):
        history = self.good()
        history.submit(A, 9)
        self.flagged(history, "twice", A)

    def test_done_and_still_in_tasks(self):
        history = self.good()
        history.do(WORKER, check(FOLDER + "/live-1"), delete(claim_path(1, A)), create(Q + "/done/0/" + A))
        self.flagged(history, "twice", A)

    def test_two_claims(self):
        history = self.good()
        history.assign(2, A)
        self.flagged(history, "claim", "2 claims")

    def test_claim_without_task(self):
        history = self.good()
        history.assign(2, "dddddddddddd", seq=7)
        self.flagged(history, "claim", "not in tasks")

    def test_claim_outlives_task(self):
        history = self.good()
        history.do(DISPATCHER, check(LEADER), delete("%s/tasks/0/%s" % (Q, task_name(A))), create(Q + "/done/0/" + A))
        self.flagged(history, "claim", "not in tasks")

    def test_claim_number_reused(self):
        history = self.good()
        history.assign(1, B, seq=1, fence=5)
        self.flagged(history, "claim", "used again")

    def test_fencing_token_does_not_increase(self):
        history = self.good()
        history.do(DISPATCHER, check(LEADER), check(FOLDER, 0), delete(claim_path(1, A)))
        history.assign(2, A, fence=1)
        self.flagged(history, "fence", A)

    def test_two_results(self):
        history = self.good()
        history.finish(1, A)
        history.do(DISPATCHER, check(LEADER), change(Q + "/done/0", 2))
        history.do(DISPATCHER, check(LEADER), delete(Q + "/done/0/" + A))
        history.do(DISPATCHER, check(LEADER), create(Q + "/done/0/" + A))
        self.flagged(history, "result", "second")

    def test_operator_discards_dead_letter(self):
        for state, good in (("discarded", True), ("done", False)):
            history = self.good()
            history.finish(1, A, place="dead", state="dead")
            history.do(SUBMITTER, delete(Q + "/dead/0/" + A), create(Q + "/done/0/" + A, b'{"state":"%s"}' % state.encode()))
            self.assertEqual(history.judge().violations == [], good, state)

    def test_result_and_dead_letter(self):
        history = self.good()
        history.finish(1, A)
        history.do(DISPATCHER, check(LEADER), create(Q + "/dead/0/" + A))
        self.flagged(history, "result", "dead letter")

    def test_result_changed(self):
        history = self.good()
        history.finish(1, A)
        history.do(WORKER, check(FOLDER + "/live-1"), change(Q + "/done/0/" + A, 1))
        self.flagged(history, "result", "changed")

    def test_result_without_task(self):
        history = self.good()
        history.do(DISPATCHER, check(LEADER), create(Q + "/done/0/eeeeeeeeeeee"))
        self.flagged(history, "result", "never accepted")

    def test_finished_task_reappears(self):
        history = self.good()
        history.finish(1, A)
        history.submit(A, 9)
        self.flagged(history, "resurrected", A)

    def test_assign_without_leader_check(self):
        history = self.good()
        history.do(DISPATCHER, check(FOLDER + "/live-1"), create(claim_path(2, B, 1)))
        self.flagged(history, "leader", "not the leader's")

    def test_assign_without_incarnation_check(self):
        history = self.good()
        history.do(DISPATCHER, check(LEADER), create(claim_path(2, B, 1)))
        self.flagged(history, "leader", "life")

    def test_assign_by_another_session(self):
        history = self.good()
        history.assign(2, B, session=DISPATCHER2, seq=1)
        self.flagged(history, "leader", "another session")

    def test_assign_by_the_second_candidate(self):
        history = self.good()
        history.assign(2, B, session=DISPATCHER2, leader=SECOND, seq=1)
        self.flagged(history, "leader", "lowest")

    def test_assign_by_a_deposed_leader(self):
        history = self.good()
        history.close(DISPATCHER, LEADER)
        history.assign(2, B, seq=1)
        self.flagged(history, "leader", "another session")

    def test_order_by_non_leader(self):
        history = self.good()
        history.do(SUBMITTER, create(FOLDER + "/o:1:kill"))
        self.flagged(history, "leader", "order")

    def test_segment_deleted_by_non_leader(self):
        history = self.good()
        history.do(WORKER, delete(Q + "/tasks/0"))
        self.flagged(history, "leader", "segment")

    def test_retention_by_non_leader(self):
        history = self.good()
        history.do(WORKER, change(Q + "/done/0", 2))
        self.flagged(history, "leader", "marked")

    def test_move_by_non_leader(self):
        history = self.good()
        history.do(SUBMITTER, create(Q + "/inbox/t-0000000000", b"{}"))
        history.move("t-0000000000", "cccccccccccc", session=SUBMITTER, leader=Q)
        self.flagged(history, "leader", "moved")

    def test_inbox_task_lost(self):
        history = self.good()
        history.do(SUBMITTER, create(Q + "/inbox/t-0000000000", b"{}"))
        history.do(DISPATCHER, check(LEADER), delete(Q + "/inbox/t-0000000000"))
        self.flagged(history, "lost", "moved")

    def test_inbox_move_creates_no_task(self):
        history = self.good()
        history.do(SUBMITTER, create(Q + "/inbox/t-0000000000", b"{}"))
        history.do(DISPATCHER, check(LEADER), create(Q + "/moved/0/t-0000000000", b'{"id":"default.0.cccccccccccc"}'),
                   delete(Q + "/inbox/t-0000000000"))
        self.flagged(history, "lost", "0 tasks")

    def test_finish_without_incarnation_check(self):
        history = self.good()
        history.do(WORKER, delete(claim_path(1, A)), delete("%s/tasks/0/%s" % (Q, task_name(A))), create(Q + "/done/0/" + A))
        self.flagged(history, "author")

    def test_finish_by_another_session(self):
        history = self.good()
        history.finish(1, A, session=WORKER2)
        self.flagged(history, "worker", "another session")

    def test_finish_after_session_expiry(self):
        history = self.good()
        history.close(WORKER, FOLDER + "/live-1")
        history.finish(1, A)
        self.flagged(history, "worker", "another session")

    def test_finish_of_another_workers_claim(self):
        history = self.good()
        other = "/zkq/assign/w2.cccccccc"
        history.do(WORKER2, create(other), create(other + "/live-1", ephemeral=True))
        history.do(WORKER2, check(other + "/live-1"), delete(claim_path(1, A)))
        self.flagged(history, "worker", "touched from")

    def test_result_without_claim(self):
        history = self.good()
        history.do(WORKER, check(FOLDER + "/live-1"), delete("%s/tasks/0/%s" % (Q, task_name(B, 1))), create(Q + "/done/0/" + B))
        self.flagged(history, "worker", "without its claim")

    def test_submit_into_a_closed_segment(self):
        history = self.good()
        history.do(SUBMITTER, create("%s/tasks/0/%s" % (Q, task_name("cccccccccccc", 3))))
        self.flagged(history, "segment")

    def test_conditions(self):
        """The author and content of a condition determine whether task B may be assigned to w1."""
        hold, bound, elsewhere = (create("%s/tasks/0/c.%s.%s" % (Q, B, word)) for word in ("hold", "to.w1", "to.w2"))
        for ops, good in (((check(LEADER), hold), False), ((check(LEADER), bound), True), ((check(LEADER), elsewhere), False),
                          ((check(LEADER), create("%s/tasks/0/c.%s.at.1970-01-01T00:00:00.000Z" % (Q, B))), True),
                          ((check(LEADER), create("%s/tasks/0/c.%s.at.2100-12-24T18:00:00.000Z" % (Q, B))), False),
                          ((check(LEADER), bound, elsewhere), False), ((check(LEADER), create("%s/tasks/0/c.%s.new" % (Q, B))), False)):
            for released in (False, True):
                history = self.good()
                history.do(DISPATCHER, *ops)
                if released:
                    history.do(SUBMITTER, *[delete(op.path) for op in ops[1:]])
                history.assign(2, B, seq=1)
                if good or released:
                    self.assertEqual(history.judge().violations, [])
                else:
                    self.flagged(history, "condition", B)

    def test_submitted_held(self):
        token = "cccccccccccc"
        history = self.good()
        history.do(SUBMITTER, check(Q + "/tasks/0", 0), create("%s/tasks/0/%s" % (Q, task_name(token, 2))), create(
            "%s/tasks/0/c.%s.hold" % (Q, token)))
        self.assertEqual(history.judge().violations, [])
        history.assign(2, token, seq=2)
        self.flagged(history, "condition", token)

    def test_retry_record_asks_for_a_hold(self):
        history = self.good()
        history.do(WORKER, check(FOLDER + "/live-1"), delete(claim_path(1, A)), create(Q + "/retry/0/" + A, b'{"runs":1,"hold":true}'))
        history.assign(2, A)
        self.flagged(history, "condition", "retry record")

    def test_requests(self):
        """Any client may create a request, but workers never do. Only the leader changes or deletes requests."""
        request, condition = "%s/requests/0.%s" % (Q, B), "%s/tasks/0/c.%s.hold" % (Q, B)
        live = check(FOLDER + "/live-1")
        for session, ops, kind in ((DISPATCHER, (check(LEADER), delete(request)), None), (SUBMITTER, (delete(request),), "author"),
                                   (SUBMITTER, (change(request, 1),), "author"), (SUBMITTER, (create(condition),), "author"),
                                   (WORKER, (live, delete(request)), "worker"), (WORKER, (live, create(condition)), "worker"),
                                   (WORKER, (live, create(request + "x1")), "worker")):
            history = self.good()
            history.do(SUBMITTER, check(Q + "/tasks/0"), create(request, b'{"hold":true}'))
            history.do(session, *ops)
            if kind:
                self.flagged(history, kind, ops[-1].path)
            else:
                self.assertEqual(history.judge().violations, [])

    def test_too_many_children(self):
        history = self.good()
        for i in range(9):
            history.submit("%012d" % i, 10 + i)
        self.flagged(history, "length", "/tasks/0", folder_max=10)
        self.assertEqual(history.judge().longest_folder(), (Q + "/tasks/0", 11))

    def test_refused_multi_changes_nothing(self):
        history = self.good()
        history.finish(1, A)
        history.records[-1].applied = False
        result = history.judge()
        self.assertEqual((result.violations, result.ended(), result.refused_worker), ([], [], 1))

    def whole(self):
        """Submit, assign, finish, and a task through the inbox to its end: number of the first of these, history."""
        history = History()
        first = len(history.records)
        history.submit(A)
        history.assign(1, A)
        history.finish(1, A)
        history.do(SUBMITTER, create(Q + "/inbox/t-0000000000", b"{}"))
        history.move("t-0000000000", B)
        history.assign(2, B, seq=5)
        history.finish(2, B, seq=5)
        return first, history

    def test_removed_operation_is_detected(self):
        first, history = self.whole()
        self.assertEqual(history.judge().violations, [])
        for at in range(first, len(history.records)):
            for gone in range(len(history.records[at].ops)):
                _, mutant = self.whole()
                op = mutant.records[at].ops.pop(gone)
                if op.path.startswith(Q + "/inbox/") and op.kind == CREATE:
                    continue    # never put: nothing was accepted
                if op.kind == CHECK and "/tasks/0/" in op.path:
                    continue    # that the task is there is seen from its effect
                judged = mutant.judge()
                self.assertTrue(judged.violations or judged.stuck(), "without %s" % op)

    def test_changed_author_is_detected(self):
        first, history = self.whole()
        for at in range(first, len(history.records)):
            if history.records[at].session == SUBMITTER:
                continue
            _, mutant = self.whole()
            mutant.records[at].session = 999
            self.assertTrue(mutant.judge().violations, repr(mutant.records[at]))

    def test_removed_transaction_is_detected(self):
        first, history = self.whole()
        for at in range(first, len(history.records)):
            _, mutant = self.whole()
            gone = mutant.records.pop(at)
            if gone.ops[0].path.startswith(Q + "/inbox/"):
                continue
            judged = mutant.judge()
            self.assertTrue(judged.violations or judged.stuck(), "without %r" % gone)

    def test_recovery_time(self):
        history = self.good()
        last = history.records[-1].wall_ms
        history.assign(2, B, seq=1)
        history.records[-1].wall_ms = last + 700
        self.assertEqual(history.judge().next_assign_after(last + 200), 500)
        self.assertIsNone(history.judge().next_assign_after(last + 701))
        # B waited from its submission on, but for the moment in which A was assigned.
        self.assertEqual(history.judge().longest_pause(last, last + 1000), 700)
        self.assertEqual(history.judge().longest_pause(last + 600, last + 1000), 100)
        self.assertEqual(history.judge().longest_pause(last + 700, last + 9000), 0)


class TogetherTest(unittest.TestCase):
    """Claims of many tasks: those of a batch, assigned together."""
    BATCH = ["%sx%d" % (A, i) for i in range(5)]

    @staticmethod
    def znode(first, last, fence=None):
        """Claims first to last; claim n is of task n - 1 of the batch, and has fence n."""
        name = claim_path(first, TogetherTest.BATCH[first - 1], first - 1, fence=fence)
        return name.replace("/%d:" % first, "/%d-%d:" % (first, last)) if last > first else name

    def given(self, count=4, data=b""):
        history = History()
        tasks = [create("%s/tasks/0/%s" % (Q, task_name(token, seq))) for seq, token in enumerate(self.BATCH)]
        history.do(SUBMITTER, check(Q + "/tasks/0", 0), create("%s/tasks/0/b.%s" % (Q, A)), *tasks)
        history.do(DISPATCHER, check(LEADER), check(FOLDER + "/live-1"), *[check(task.path) for task in tasks[:count]],
                   create(self.znode(1, count), data))
        return history

    def ends(self, *numbers):
        return [op for n in numbers for op in (delete("%s/tasks/0/%s" % (Q, task_name(self.BATCH[n - 1], n - 1))),
                                               create("%s/done/0/%s" % (Q, self.BATCH[n - 1]), b'{"v":1,"state":"done"}'))]

    def finish(self, history, *ops, session=WORKER):
        history.do(session, check(FOLDER + "/live-1"), *ops)

    def whole(self):
        """One ends, one goes back, one gets a znode of its own, and all end."""
        history = self.given()
        first = len(history.records) - 1
        self.finish(history, *self.ends(2), check(self.znode(1, 4)))
        self.finish(history, delete(self.znode(1, 4)), create(self.znode(1, 2)), create(self.znode(4, 4)), create(
            "%s/retry/0/%s" % (Q, self.BATCH[2])))
        history.assign(5, self.BATCH[2], seq=2)
        history.assign(6, self.BATCH[4], seq=4)
        self.finish(history, *self.ends(1, 4), delete(self.znode(1, 2)), delete(self.znode(4, 4)))
        history.finish(5, self.BATCH[2], seq=2)
        history.finish(6, self.BATCH[4], seq=4)
        return first, history

    def flagged(self, history, kind, text=""):
        found = history.judge().violations
        self.assertTrue(any(v.startswith(kind + ":") and text in v for v in found), found)

    def test_claim_names(self):
        self.assertEqual(claims.each("9-11:q:3:5.%s.-.%sx8-0000000099:1:%032x" % (CLASS, A, 255)), [
            "%d:q:3:5.%s.-.%sx%d-%010d:1:%032x" % (9 + i, CLASS, A, 8 + i, 99 + i, 255 + i) for i in range(3)])
        self.assertEqual(claims.each("9:q:3:x:2:" + "0" * 32), ["9:q:3:x:2:" + "0" * 32])
        for name in "o:9:kill", "live-1", "9-9:q:3:ax1-0000000001:1:" + "0" * 32, "9-300:q:3:ax1-0000000001:1:" + "0" * 32:
            self.assertEqual(claims.each(name), [])

    def test_held_claims(self):
        znodes = [self.znode(1, 3).rpartition("/")[2], self.znode(4, 4).rpartition("/")[2]]
        live = {Q + "/tasks/0": [task_name(self.BATCH[1], 1)]}
        self.assertEqual([name.partition(":")[0] for name in claims.held(znodes, "/zkq", live.get)], ["2", "4"])

    def test_valid_history(self):
        _, history = self.whole()
        result = history.judge()
        self.assertEqual((result.violations, result.stuck()), ([], []))
        self.assertEqual([claim.n for claim in result.claimed], [1, 2, 3, 4, 5, 6])
        summary = result.summary()
        self.assertEqual((summary["claims"], summary["assigned twice"], summary["returned"], summary["revoked"]), (6, 1, 1, 0))

    def test_removed_operation_is_detected(self):
        first, history = self.whole()
        for at in range(first, len(history.records)):
            for gone in range(len(history.records[at].ops)):
                _, mutant = self.whole()
                op = mutant.records[at].ops.pop(gone)
                if "/retry/" in op.path or (op.kind == CHECK and "/tasks/0/" in op.path):
                    continue    # nobody reads the record; that the task is there is seen from its effect
                judged = mutant.judge()
                self.assertTrue(judged.violations or judged.stuck(), "%d: without %s" % (at, op))

    def test_changed_author_or_removed_transaction_is_detected(self):
        first, history = self.whole()
        for at in range(first, len(history.records)):
            _, mutant = self.whole()
            mutant.records[at].session = 999
            self.assertTrue(mutant.judge().violations, repr(mutant.records[at]))
            _, mutant = self.whole()
            gone = mutant.records.pop(at)
            judged = mutant.judge()
            self.assertTrue(judged.violations or judged.stuck(), "without %r" % gone)

    def test_revoked_as_a_whole(self):
        history = self.given()
        self.finish(history, *self.ends(2), check(self.znode(1, 4)))
        history.close(WORKER, "/zkq/workers/w1", FOLDER + "/live-1")
        history.do(DISPATCHER, check(LEADER), check(FOLDER, 0), delete(self.znode(1, 4)))
        result = history.judge()
        self.assertEqual((result.violations, result.summary()["revoked"], len(result.unclaimed)), ([], 3, 4))

    def test_returned_task_is_still_claimed(self):
        history = self.given()
        self.finish(history, delete(self.znode(1, 4)), create(self.znode(1, 3)), create(self.znode(4, 4)))
        history.assign(5, self.BATCH[2], seq=2)
        self.flagged(history, "claim", "2 claims")

    def test_worker_claims_additional_task(self):
        history = self.given()
        self.finish(history, delete(self.znode(1, 4)), create(self.znode(1, 5)))
        self.flagged(history, "leader", self.BATCH[4])

    def test_worker_claims_with_another_fence(self):
        history = self.given()
        self.finish(history, delete(self.znode(1, 4)), create(self.znode(1, 4, fence=9)))
        self.flagged(history, "leader", self.BATCH[0])

    def test_worker_keeps_old_and_new_claim(self):
        history = self.given()
        self.finish(history, create(self.znode(2, 2)))
        self.flagged(history, "leader", self.BATCH[1])

    def test_ends_without_a_check(self):
        history = self.given()
        self.finish(history, *self.ends(2))
        self.flagged(history, "worker", "without its claim")

    def test_znode_stays_when_all_have_ended(self):
        history = self.given()
        self.finish(history, *self.ends(1, 2, 3, 4), check(self.znode(1, 4)))
        self.flagged(history, "claim", "nothing any more")

    def test_claim_with_data(self):
        self.flagged(self.given(data=b"started"), "claim", "data")
        history = self.given()
        self.finish(history, change(self.znode(1, 4), 1, b"started"))
        self.flagged(history, "claim", "data")


def jute_string(text):
    data = text.encode()
    return struct.pack(">i", len(data)) + data


def jute_create(path, data=b"", ephemeral=False, version=-1):
    return jute_string(path) + struct.pack(">i", len(data)) + data + struct.pack(">i", 0) + struct.pack(">?i", ephemeral, version)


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
        self.write(raw(7, 1, txnlog.CREATE_SESSION, struct.pack(">i", 9000)),
                   raw(7, 2, CREATE, jute_create("/a", b"xy", True, 1)),
                   raw(7, 3, txnlog.MULTI, multi((CHECK, jute_string("/a") + struct.pack(">i", 4)), (DELETE, jute_string("/b")),
                                                 (SET, jute_string("/c") + struct.pack(">i", 1) + b"z" + struct.pack(">i", 6)))),
                   raw(7, 4, txnlog.MULTI, multi((DELETE, jute_string("/b")), (txnlog.ERROR, struct.pack(">i", -101)))),
                   raw(7, 5, txnlog.ERROR, struct.pack(">i", -110)),
                   raw(7, 6, txnlog.CLOSE_SESSION, struct.pack(">i", 1) + jute_string("/a"), digest=1))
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
        self.write(raw(7, 1, CREATE, jute_create("/own")), raw(8, 2, CREATE, jute_create("/other")),
                   raw(7, 3, txnlog.ERROR, struct.pack(">i", -110)), raw(8, 4, DELETE, jute_string("/other")), spoil=3)
        path = os.path.join(self.folder, "log.1")
        self.assertEqual([txnlog.read_record(body).zxid for body in txnlog.extract_chroot(path, "/own", 3)], [1, 3])
        with self.assertRaises(txnlog.Damaged):
            txnlog.extract_chroot(path, "/own", 4)

    def test_truncated_last_record(self):
        body = raw(7, 2, DELETE, jute_string("/a"))
        self.write(raw(7, 1, DELETE, jute_string("/a")), end=struct.pack(">qi", zlib.adler32(body), len(body)) + body[:9])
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
        bodies = self.digests(raw(7, (1 << 32) + 1, CREATE, jute_create("/a")), raw(7, (1 << 32) + 2, CREATE, jute_create("/a/b")),
                              raw(7, (2 << 32) + 1, CREATE, jute_create("/c")))
        self.write(*bodies)
        self.assertEqual(len(txnlog.whole_history([self.folder])), 3)
        self.write(bodies[0], bodies[2])        # the end of epoch 1 is missing: no counter tells
        self.assertEqual(txnlog.holes(txnlog.read_folder(self.folder)), [])
        with self.assertRaises(txnlog.Damaged):
            txnlog.whole_history([self.folder])


if __name__ == "__main__":
    unittest.main()
