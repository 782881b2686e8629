# SPDX-License-Identifier: Apache-2.0
"""Parses claim names, and expands a znode that claims a range of tasks (PROTOCOL.md) into one claim per task.

All code that checks the log or counts claims uses this module, and so handles only single-task claims. A range znode
claims those of its tasks that are unfinished. A claim therefore ends with its task, in a transaction that checks or
deletes the znode. A claim continues if one transaction deletes its znode and creates another that contains it
unchanged.
"""
import re

from harness.txnlog import CHECK, CREATE, DELETE, Op, Record

ONE = re.compile(r"^([0-9]+):([a-z0-9][a-z0-9_-]{0,31}):([0-9]+):([^:]+):f?([0-9]+):([0-9a-f]{32})$")
MANY = re.compile(
    r"^([0-9]+)-([0-9]+):([a-z0-9][a-z0-9_-]{0,31}:[0-9]+):([^:]+[x_])([0-9]+)-([0-9]{10}):f?1:([0-9a-f]{32})$"
)
TOGETHER_MAX = 250


def each(name):
    """The names of the claims in a znode, as if each had one of its own; none when it is no claim."""
    many = MANY.match(name)
    if not many:
        return [name] if ONE.match(name) else []
    count = int(many[2]) - int(many[1]) + 1
    if not 2 <= count <= TOGETHER_MAX:
        return []
    return [
        "%d:%s:%s%d-%010d:1:%032x"
        % (int(many[1]) + i, many[3], many[4], int(many[5]) + i, int(many[6]) + i, int(many[7], 16) + i)
        for i in range(count)
    ]


def task_path(root, claim):
    """The path of its task's znode."""
    one = ONE.match(claim)
    return "%s/queues/%s/tasks/%s/%s" % (root, one[2], one[3], one[4])


def held(znodes, root, children):
    """The claims in znodes of these names: those of many claim what is live, as children(path) of a segment tells."""
    live, found = {}, []
    for name in znodes:
        if not MANY.match(name):
            found.append(name)
            continue
        for one in each(name):
            segment, _, task = task_path(root, one).rpartition("/")
            if segment not in live:
                live[segment] = set(children(segment))
            if task in live[segment]:
                found.append(one)
    return found


class Apart:
    """Feed records in zxid order to see(), which returns them with one claim per task."""

    def __init__(self, root):
        self.root = root
        self.held = {}  # path of a znode of many: {path of a live task: path of its claim}

    def is_claim(self, path):
        return path.startswith(self.root + "/assign/") and path.count("/") == self.root.count("/") + 3

    def paths(self, path):
        """{path of a task: path of its claim} of a znode."""
        folder, _, name = path.rpartition("/")
        return {task_path(self.root, one): "%s/%s" % (folder, one) for one in each(name)}

    def see(self, record):
        many = {op.path for op in record.ops if self.is_claim(op.path) and MANY.match(op.path.rpartition("/")[2])}
        if not record.applied or not many:
            return record
        by_leader = record.ops[0].path.startswith(self.root + "/candidates/")
        ended = {op.path for op in record.ops if op.kind == DELETE}
        moved = set()  # claims that may go on in another znode: a worker's hand can do no more
        for op in record.ops if not by_leader else ():
            if op.kind == DELETE and op.path in many:
                moved.update(self.paths(op.path).values())
        made = [self.paths(op.path) for op in record.ops if op.kind == CREATE and self.is_claim(op.path)]
        go_on = {claim for paths in made for task, claim in paths.items() if claim in moved and task not in ended}
        before = {claim for path in many for claim in self.held.get(path, {}).values()}
        ops = []
        for op in record.ops:
            if op.path in many and op.kind in (CHECK, DELETE):
                ops += self.leave(op, ended, go_on)
            elif op.kind == CREATE and self.is_claim(op.path):
                ops += self.join(op, ended, moved, before) if each(op.path.rpartition("/")[2]) else [op]
            else:
                ops.append(op)
        plain = Record(record.session, record.zxid, record.wall_ms, record.kind, ops, cxid=record.cxid)
        plain.closed = record.closed
        return plain

    def leave(self, op, ended, go_on):
        """What the check or the end of a znode means for its claims."""
        held = self.held.get(op.path, {})
        gone = {
            task: claim for task, claim in held.items() if task in ended or (op.kind == DELETE and claim not in go_on)
        }
        if op.kind == DELETE:
            self.held.pop(op.path, None)
        else:
            for task in gone:
                del held[task]
        return [Op(DELETE, claim) for claim in gone.values()]

    def join(self, op, ended, moved, before):
        """What a new znode claims: what is new, and what went on."""
        paths = self.paths(op.path)
        if MANY.match(op.path.rpartition("/")[2]):
            self.held[op.path] = {
                task: claim
                for task, claim in paths.items()
                if claim not in moved or (claim in before and task not in ended)
            }
        return [Op(CREATE, claim, op.data, op.version) for claim in paths.values() if claim not in moved]
