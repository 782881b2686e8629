# SPDX-License-Identifier: Apache-2.0
"""The restore of ZooKeeper in a fault run (faults/run --restores), and its checks.

A restore leaves two histories, which share everything before the copy: the lost one, and the one that continues.
split() gives each its own ledger and client history, so that all checkers judge both. judge() checks the change between
them.
"""
import json
import os
import shutil
import time

from faults import runcheck
from faults.arena import WORKERS
from harness import tasklog, txnlog

MESSAGE = "ZooKeeper's data was restored from an older copy"
# One of these happens after the copy, so that the restore also revives sessions, leaders and incarnations.
LOST_FAULTS = (
    "dispatcher-kill",
    "dispatcher-restart",
    "dispatcher-pause-long",
    "coordinator-kill",
    "worker-loss",
    "worker-cut",
    "leader-cut",
    "hup-storm",
)
READY_S = 30
ID, FENCE, WALLTIME = 2, 4, 10  # fields of a line in the ledger


def read_ledger(path):
    with open(path, encoding="utf-8") as file:
        return [line.split() for line in file if line.strip()]


def write_inputs(folder, ledger, history):
    with open(folder + "/ledger", "w", encoding="utf-8") as file:
        file.writelines(" ".join(fields) + "\n" for fields in ledger)
    with open(folder + "/history.jsonl", "w", encoding="utf-8") as file:
        file.writelines(json.dumps(line) + "\n" for line in history)


def undo_answers(history, copied_ns, halted_ns):
    """Returns the history in which each request that may have taken effect after the copy has an unknown outcome."""
    invoked = {(line["who"], line["n"]): line["walltime"] for line in history if line["type"] == "invoke"}

    def is_undone(line):
        return (
            line["type"] in ("ok", "info")
            and line["walltime"] >= copied_ns
            and invoked[line["who"], line["n"]] <= halted_ns
        )

    return [
        {**{key: value for key, value in line.items() if key != "ids"}, "type": "info"} if is_undone(line) else line
        for line in history
    ]


class Restore:
    """Times are wall times in nanoseconds."""

    def __init__(self, arena, rng):
        self.arena, self.rng = arena, rng
        self.copied_ns = self.halted_ns = None
        self.lost_logs = []
        self.ledger = []  # all of it, after split()
        self.forgotten = set()  # the fencing tokens of the claims that only the lost history has

    def make(self, traffic, make_fault):
        """Copies the data, calls make_fault(kind), and restores the copy. Returns when every daemon has logged that."""
        arena, ensemble = self.arena, self.arena.ensemble
        time.sleep(self.rng.uniform(0.5, 2))
        self.copied_ns, accepted = time.time_ns(), traffic.copy_accepted()
        ensemble.back_up()
        make_fault(self.rng.choice(LOST_FAULTS))
        arena.start_all()
        # A daemon notices a restore only if it has seen newer data.
        count = len(traffic.accepted)
        arena.wait(
            lambda: len(traffic.accepted) > count and arena.leader() and "has taken over" in arena.leader().log(),
            READY_S,
            "a leader",
        )
        arena.ready(len(WORKERS), READY_S)
        time.sleep(self.rng.uniform(0.5, 1.5))
        cut_off = ensemble.link(self.rng.choice(WORKERS)) if self.rng.random() < 0.5 else []
        self.lost_logs = ensemble.restore()
        self.halted_ns = time.time_ns()
        traffic.forget_since(accepted)
        for forwarder in cut_off:
            forwarder.cut()
        for server in ensemble.servers:
            ensemble.start_server(server)
        arena.wait(lambda: "restored" in arena.record(arena.root), READY_S, "the restore is recorded")
        time.sleep(self.rng.uniform(0, 2 * arena.lost_after_s) * bool(cut_off))
        ensemble.heal()
        arena.wait(
            lambda: all(MESSAGE in daemon.log() for daemon in arena.now.values()),
            READY_S,
            "every daemon logs the restore",
        )

    def split(self, logs):
        """Leaves the inputs of the history that continues in the run's directory. Returns the directory of the lost
        one."""
        folder, lost_folder = self.arena.folder, self.arena.folder + "/lost"
        self.ledger, history = read_ledger(folder + "/ledger"), runcheck.read_history(folder + "/history.jsonl")
        for name in ("/ledger", "/history.jsonl"):
            os.rename(folder + name, folder + name + ".all")
        os.mkdir(lost_folder)
        self.lost_logs = [shutil.move(log, lost_folder) for log in self.lost_logs]
        # The lost history is not drained, so a task may still be in the inbox, where the audit does not look for it.
        write_inputs(
            lost_folder,
            [fields for fields in self.ledger if int(fields[WALLTIME]) <= self.halted_ns],
            [line for line in history if line["walltime"] <= self.halted_ns and "inbox" not in line],
        )
        history = undo_answers(history, self.copied_ns, self.halted_ns)
        kept = runcheck.Judge(self.arena.root, txnlog.whole_history(logs), history)
        lost = {claim.fence for claim in tasklog.TaskLog(txnlog.whole_history(self.lost_logs), self.arena.root).claimed}
        self.forgotten = lost - {claim.fence for claim in kept.log.claimed}
        # A claim of the copy may also have run in the lost history only.
        undone = {
            fields[FENCE]
            for fields in self.ledger
            if fields[1] == "start"
            and self.copied_ns <= int(fields[WALLTIME]) <= self.halted_ns
            and fields[FENCE] in lost
            and kept.results.get(fields[ID], {}).get("fence") != fields[FENCE]
        }
        write_inputs(
            folder, [fields for fields in self.ledger if fields[FENCE] not in self.forgotten | undone], history
        )
        return lost_folder

    def judge(self, lost, kept):
        """lost and kept: the runcheck.Judge of each history. Returns the violations, as sentences."""
        claims = [claim for claim in kept.log.claimed if claim.wall_ms * 1000000 > self.halted_ns]
        if not claims or not self.forgotten:
            return ["restore: no claim was lost, or none was made afterwards"]
        first, wrong = min(claims, key=lambda claim: claim.zxid), []
        if first.wall_ms < self.halted_ns // 1000000 + self.arena.lost_after_s * 1000:
            wrong.append("restore: a task was assigned %d ms after it" % (first.wall_ms - self.halted_ns // 1000000))
        if min(claim.fence for claim in claims) <= max(self.forgotten):
            wrong.append("restore: a fencing token after it is not above %s" % max(self.forgotten))
        late = {
            fields[ID]
            for fields in self.ledger
            if fields[FENCE] in self.forgotten and int(fields[WALLTIME]) > first.wall_ms * 1000000
        }
        return wrong + [
            "restore: a forgotten attempt of %s ran after the first new assignment" % one
            for one in sorted(late)
            if lost.payloads.get(one, {}).get("mode") != "non-exclusive"
        ]
