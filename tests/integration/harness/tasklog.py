# SPDX-License-Identifier: Apache-2.0
"""Extracts the tasks and claims from a transaction log, for the assertions of tests. It checks no rules; see
audit.py."""
import json
import re

from harness import claims
from harness.txnlog import CREATE, DELETE

TOKEN = r"[a-z0-9]{12}(?:x[0-9]{1,3}|_[0-9]{1,7})?"
TASK = re.compile(r"^([0-9])[wj]?\.([0-9a-f]{16})\.(-|[0-9a-f]{16})\.(%s)-([0-9]{10})$" % TOKEN)
CONDITION = re.compile(r"^c\.(%s)\.(.+)$" % TOKEN)


class Task:
    """Times are those of the servers. state and ended_ms are None until the task has a result."""

    def __init__(self, task_id):
        self.id = task_id
        self.znodes = set()  # its names below tasks/
        self.claims = set()  # the paths of its current claims
        self.state = self.created_ms = self.ended_ms = None

    def is_waiting(self):
        """The entry of a job does not count, because it is never assigned."""
        return not self.claims and any(name[1] != "j" for name in self.znodes)


class Claim:
    def __init__(self, path, record):
        self.folder, _, name = path.rpartition("/")
        n, self.queue, self.seg, task_name, run, self.fence = claims.ONE.match(name).groups()
        self.n, self.run = int(n), int(run)
        task = TASK.match(task_name)
        self.token = task[4] if task else task_name
        self.zxid, self.wall_ms, self.session = record.zxid, record.wall_ms, record.session
        self.ended_zxid = None


def state_of(data):
    try:
        return json.loads(data or b"{}").get("state")
    except (ValueError, AttributeError):
        return None


class TaskLog:
    """The tasks below root according to records, the committed transactions in zxid order."""

    def __init__(self, records, root="/zkq"):
        self.root = root
        self.tasks = {}  # id: Task
        self.claimed = []  # every Claim, in order of creation
        self.claims = {}  # path: Claim, for those that still exist
        self.waiting = set()  # ids
        self.pauses = []  # (from, to) in ms: periods in which tasks waited and none was assigned
        self.paused_since = None
        apart = claims.Apart(root)
        for record in records:
            if record.applied:
                self.read_record(apart.see(record))

    def read_record(self, record):
        claims_before = len(self.claimed)
        for op in record.ops:
            if op.kind not in (CREATE, DELETE) or not op.path.startswith(self.root + "/"):
                continue
            task = self.read_operation(record, op)
            if task and task.is_waiting():
                self.waiting.add(task.id)
            elif task:
                self.waiting.discard(task.id)
        if self.paused_since is not None and (len(self.claimed) > claims_before or not self.waiting):
            self.pauses.append((self.paused_since, record.wall_ms))
            self.paused_since = None
        if self.paused_since is None and self.waiting:
            self.paused_since = record.wall_ms

    def read_operation(self, record, op):
        """Returns the task that the creation or deletion affects, or None."""
        match op.path[len(self.root) + 1 :].split("/"):
            case "assign", _, name if claims.ONE.match(name):
                return self.read_claim(record, op)
            case "queues", queue, "tasks", seg, name if TASK.match(name):
                task = self.task(queue, seg, TASK.match(name)[4])
                if op.kind == DELETE:
                    task.znodes.discard(name)
                    return task
                task.znodes.add(name)
                task.created_ms = task.created_ms or record.wall_ms
                return task
            case "queues", queue, "done", seg, token if op.kind == CREATE and "." not in token:
                task = self.task(queue, seg, token)
                task.state, task.ended_ms = state_of(op.data), record.wall_ms
        return None

    def read_claim(self, record, op):
        if op.kind == CREATE:
            claim = self.claims[op.path] = Claim(op.path, record)
            self.claimed.append(claim)
        elif claim := self.claims.pop(op.path, None):
            claim.ended_zxid = record.zxid
        else:
            return None
        task = self.task(claim.queue, claim.seg, claim.token)
        if op.kind == CREATE:
            task.claims.add(op.path)
        else:
            task.claims.discard(op.path)
        return task

    def task(self, queue, seg, token):
        task_id = "%s.%s.%s" % (queue, seg, token)
        if task_id not in self.tasks:
            self.tasks[task_id] = Task(task_id)
        return self.tasks[task_id]

    def ended(self):
        return [task for task in self.tasks.values() if task.ended_ms is not None]

    def next_assign_after(self, wall_ms):
        """Returns the milliseconds from a time of the servers' clock to the next claim, or None."""
        return next((claim.wall_ms - wall_ms for claim in self.claimed if claim.wall_ms >= wall_ms), None)

    def longest_pause(self, from_ms, to_ms):
        """Returns the longest time within a period in which tasks waited and none was assigned, in milliseconds."""
        open_end = [(self.paused_since, to_ms)] if self.paused_since is not None else []
        return max([0] + [min(end, to_ms) - max(begin, from_ms) for begin, end in self.pauses + open_end])
