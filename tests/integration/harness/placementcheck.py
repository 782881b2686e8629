#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Checks task placement in the transaction log.

No claim may exceed the free capacity of its worker, a named limit or a spread, or be on a worker that the task
excludes.

    placementcheck.py ROOT DIRECTORY...     DIRECTORY is a server's version-2 directory

The requirements of a task come from its class, and the capacity of a worker from its record. Amounts are in
thousandths.
"""
import collections
import json
import os
import re
import sys

if __name__ == "__main__":
    sys.path[0] = os.path.dirname(sys.path[0])  # the imports below start at tests/integration

from harness import claims, tasklog, txnlog
from harness.txnlog import CREATE, DELETE, SET

UNIT = 1000
# Of an expression; what every worker says of itself stands nowhere in its record as a label.
TERM = re.compile(r"^(?!(?:worker|host|cores|mem|version)\b)([a-z][a-z0-9_]*)(?:==([^=<>!&|()\s]+))?$")


def read(data):
    """What a record says; nothing when it is no record of ours."""
    try:
        record = json.loads(data or b"{}")
    except ValueError:
        return {}
    return record if isinstance(record, dict) else {}


def amounts(record):
    """Of an indexed resource one for each thing."""
    return {
        name: UNIT * len(value) if isinstance(value, list) else round(UNIT * value) for name, value in record.items()
    }


class Request:
    """What each task of a class asks for."""

    def __init__(self, record):
        self.slots = round(UNIT * record.get("cpus", 1))
        self.resources = amounts(record.get("resources", {}))
        self.limits, self.spread = record.get("limits", {}), record.get("spread", {})
        self.not_on = record.get("not_on", [])
        self.where = [TERM.match(term.strip()) for term in record["where"].split("&&")] if "where" in record else []
        # May be with a worker before its turn comes.
        self.may_wait = self.slots <= UNIT and not (self.resources or self.limits or self.spread)

    def holds(self, labels):
        """Whether the worker is one of those that it wants; expressions of more than "a==b && c" are not judged."""
        return None in self.where or all(
            term[1] in labels and term[2] in (None, labels[term[1]]) for term in self.where
        )


class Worker:
    def __init__(self, name, record):
        self.name, self.slots = name, UNIT * record.get("slots", 0)
        self.resources, self.labels = amounts(record.get("resources", {})), record.get("labels", {})


class Places:
    """Feed records in zxid order to see(); then look at wrong, and at most: what was taken at once of each resource and
    limit."""

    def __init__(self, root):
        self.root, self.wrong = root, []
        self.apart = claims.Apart(root)
        self.classes = {}  # (queue, hash): Request
        self.workers = {}  # folder below assign: Worker
        self.claims = {}  # folder: {path: (queue, hash)}
        self.named = collections.Counter()  # (queue, limit): claims that name it
        self.changed = set()  # limits that somebody has set: what holds then depends on when the leader heard of it
        self.most = collections.Counter()

    def see(self, record):
        if not record.applied:
            return
        record = self.apart.see(record)
        ops = [
            (op, op.path[len(self.root) + 1 :].split("/")) for op in record.ops if op.path.startswith(self.root + "/")
        ]
        for op, where in ops:
            if op.kind == DELETE and where[0] == "assign" and len(where) == 3:
                self.give(op.path)
        for op, where in ops:
            if op.kind not in (CREATE, SET):
                continue
            if where[0] == "queues" and len(where) == 4 and where[2] == "classes":
                self.classes[where[1], where[3]] = Request(read(op.data))
            elif where[0] == "workers" and len(where) == 2:
                told = read(op.data)
                self.workers["%s/assign/%s.%s" % (self.root, where[1], told.get("inc"))] = Worker(where[1], told)
            elif where[0] == "limits" and len(where) == 2:
                self.changed.add(where[1])
            elif op.kind == CREATE and where[0] == "assign" and len(where) == 3:
                self.take(record, op.path)

    def give(self, path):
        one = self.claims.get(path.rpartition("/")[0], {}).pop(path, None)
        if one in self.classes:
            self.named.subtract((one[0], limit) for limit in self.classes[one].limits)

    def take(self, record, path):
        folder, _, name = path.rpartition("/")
        claim = claims.ONE.match(name)
        task = claim and tasklog.TASK.match(claim[4])
        one = task and (claim[2], task[2])
        if one not in self.classes:
            return
        held = self.claims.setdefault(folder, {})
        held[path] = one
        self.named.update((one[0], limit) for limit in self.classes[one].limits)
        worker = self.workers.get(folder)
        for text in self.faults(self.classes[one], one, worker, held) if worker else ["is with nobody"]:
            self.wrong.append("place: %s %s at 0x%x" % (path, text, record.zxid))

    def faults(self, request, one, worker, held):
        """What is wrong with the claim that was made last."""
        others = [self.classes[other] for other in held.values()]
        slots = sum(other.slots for other in others)
        if not request.may_wait and slots > worker.slots:
            yield "makes %d thousandths of %d slots taken" % (slots, worker.slots)
        for name in request.resources:
            taken = sum(other.resources.get(name, 0) for other in others)
            self.most[name] = max(self.most[name], taken)
            if taken > worker.resources.get(name, 0):
                yield "makes %d thousandths of %d %s taken" % (taken, worker.resources.get(name, 0), name)
        for name, most in request.limits.items():
            self.most["limit " + name] = max(self.most["limit " + name], self.named[one[0], name])
            if self.named[one[0], name] > most and name not in self.changed:
                yield "is number %d of limit %s, %d" % (self.named[one[0], name], name, most)
        for label, most in request.spread.items():
            beside = sum(
                list(claims.values()).count(one)
                for folder, claims in self.claims.items()
                if self.neighbours(worker, self.workers.get(folder), label)
            )
            if beside > most:
                yield "is number %d of its class at one %s, %d" % (beside, label, most)
        if worker.name in request.not_on or not request.holds(worker.labels):
            yield "is not where it wants to be"

    @staticmethod
    def neighbours(one, other, label):
        """Without the label a worker is a place of its own."""
        return other and (
            other.name == one.name or label in one.labels and one.labels[label] == other.labels.get(label)
        )


def judge(records, root="/zkq"):
    found = Places(root)
    for record in records:
        found.see(record)
    return found


def main():
    found = judge(txnlog.whole_history(sys.argv[2:]), sys.argv[1])
    print("most taken: %s" % dict(found.most))
    for text in found.wrong[:100]:
        print("WRONG " + text)
    return 1 if found.wrong else 0


if __name__ == "__main__":
    sys.exit(main())
