# SPDX-License-Identifier: Apache-2.0
"""Fixtures for cli/test_output.py: zkq trees with known content, written as described in PROTOCOL.md.

Each tree has a chroot of its own, so the root can be /zkq. No daemon runs on a tree unless a test asks for one.
"""
import datetime
import hmac
import json
import os
import re

from kazoo.security import OPEN_ACL_UNSAFE, make_digest_acl

# One task per line: id|name|state|exit code|signal|reason|end of the output. Results end in this order.
TASKS = """\
default.1.aaaaaaaaaaaa|frame.sh|done|0||| all is well
default.1.bbbbbbbbbbbb|frame.sh|failed|2|||no such table: users
default.1.cccccccccccc|sleep|failed||9||
default.1.dddddddddddd|slow|timeout|143|||
default.1.eeeeeeeeeeee|never|cancelled||||
default.1.ffffffffffff|gone|lost||||
default.1.gggggggggggg|bad|failed|||crash limit|
default.1.hhhhhhhhhhhh|run|running||||
default.1.iiiiiiiiiiii|wait|waiting||||
default.1.jjjjjjjjjjjj|quiet0|timeout|0|||
default.1.kkkkkkkkkkkk|e\x1b[2Jvil\u202e|done|0|||a "q", b\x1b]0;x\x07
default.1.llllllllllll|nocmd|failed|127||spawn|
default.1.mmmmmmmmmmmm|inbox|done|0|||"""
PAST = "2026-11-20T07:11:07.123Z"
QUEUE = "/zkq/queues/default"
PLAIN_CLASS = {"mode": "exclusive", "on_lost": "requeue", "crash_limit": 5}
SIGNING_KEY = b"0123456789abcdef" * 4
BERLIN = {"zone": "Europe/Berlin", "rule": "CET-1CEST,M3.5.0,M10.5.0/3"}
ID = re.compile(rb"default\.\d+\.([a-z0-9]{12}(?:x\d+)?)")


def now():
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.000Z")


def encode(record):
    return record if isinstance(record, bytes) else json.dumps({"v": 1, **record}, separators=(",", ":")).encode()


def class_hash(record):
    """See src/codec/hash.c."""
    value = 0xCBF29CE484222325
    for byte in encode(record):
        value = (value ^ byte) * 0x100000001B3 % 2**64
    for shift, factor in ((30, 0xBF58476D1CE4E5B9), (27, 0x94D049BB133111EB), (31, 1)):
        value = (value ^ value >> shift) * factor % 2**64
    return "%016x" % value


def signed(task_id, task, key=SIGNING_KEY):
    """Returns the task with its signature, as "Signed tasks" in PROTOCOL.md specifies it."""
    task = {name: value for name, value in task.items() if name != "sig"}
    text = json.dumps(task, separators=(",", ":"))[:-1]
    return {**task, "sig": hmac.new(key, ("task\0%s\0%s" % (task_id, text)).encode(), "sha256").hexdigest()[:32]}


def with_labels(znodes):
    """Returns the znodes together with the labels that the results among them need."""
    labels = {
        "%s.%s" % (path, record["state"]): b""
        for path, record in znodes.items()
        if "/done/" in path
        and isinstance(record, dict)
        and record.get("state") in ("failed", "timeout", "lost", "expired", "skipped")
    }
    return {**znodes, **labels}


def worker_znodes(name, slots=4, live=True, report=None, **record):
    parent = "/zkq/assign/%s.aaaaaaaa" % name
    process = {"host": "node07", "boot": "b/1/2", "pid": 7, "start": 1, "r": 1, "slots": slots}
    load = {"load1": 1.5, "mem_total_bytes": 1000, "mem_free_bytes": 390, "disk_free_bytes": 5 << 30}
    znodes = {
        parent: {
            **process,
            "lost_after": 30.0,
            "low": 0,
            "done": [],
            "returned": {"total": 0, "last": []},
            "in_use": 0,
            "prefetch": 0,
            "draining": False,
            "load": load,
            "at": now(),
            **(report or {}),
        }
    }
    if live:
        znodes[parent + "/live-1"] = b""
        znodes["/zkq/workers/" + name] = {
            "v": 2,
            "inc": "aaaaaaaa",
            **process,
            "resources": {},
            "labels": {},
            "queues": ["default"],
            "log": "127.0.0.1:1",
            "version": "1.2.0",
            "at": PAST,
            **record,
        }
    return znodes


def schedule_znodes(name, times, argv, cursor=None, task=None, **record):
    record = {
        "times": times,
        **BERLIN,
        "overlap": "skip",
        "reports_overlap": True,
        "catch_up": "last",
        **record,
        "by": "anna@desk",
        "at": PAST,
        "task": {
            "v": 1,
            "argv": argv,
            "name": name,
            "kill_grace": 30.0,
            "priority": 5,
            "lineage": {"defaults": 2},
            **(task or {}),
        },
    }
    path = "%s/schedules/%s" % (QUEUE, name)
    return {
        path: record,
        QUEUE
        + "/cursors/"
        + name: {
            "at": now(),
            "times": times,
            "zone": record["zone"],
            "created": 0,
            "skipped": 0,
            "missed": 0,
            **(cursor or {}),
        },
    }


def tree_znodes(
    tasks=TASKS,
    leaders=0,
    workers=True,
    lost=False,
    queue=None,
    task=None,
    needs=None,
    result=None,
    recent=False,
    pause=b"",
    more=None,
):
    """Returns a dictionary of paths and records.

    leaders: number of candidates. workers: include w1, which has the running tasks. lost: a lost worker w2 has them.
    queue, task, needs, result: additional fields of the queue, of each task, of their class, and of each result.
    recent: the results are new. pause: the data of the queue's pause znode.
    more: additional znodes; None removes a znode and its descendants.
    """
    rows = [line.split("|") for line in tasks.split("\n") if line]
    segments = sorted({int(row[0].split(".")[1]) for row in rows} | {1})
    needs = {**PLAIN_CLASS, **(needs or {})}
    znodes = {"/zkq": {"format": 2, "cluster": "aaaaaaaaaaaa", "fence": 1}}
    znodes.update(
        ("/zkq/" + name, b"") for name in "assign candidates drain history limits retired roster store workers".split()
    )
    znodes.update(
        ("%s/%s" % (QUEUE, name), b"")
        for name in "cursors hooks inbox keys logkeys moved requests schedules storekeys".split()
    )
    znodes.update(
        ("%s/%s/%d" % (QUEUE, name, segment), b"") for name in ("tasks", "done", "retry") for segment in segments
    )
    znodes[QUEUE + "/pause"] = pause
    znodes[QUEUE + "/signing-key"] = SIGNING_KEY
    znodes.update(
        {
            QUEUE: queue or {},
            QUEUE + "/tasks": {"v": 2, "tail": segments[-1]},
            QUEUE + "/classes/" + class_hash(needs): needs,
        }
    )
    for number in range(leaders):
        znodes["/zkq/candidates/%032x-n_%010d" % (number, number)] = {
            "name": "d%d" % (number + 1),
            "host": "host\x1b1",
            "boot": "b/1/2",
            "pid": 8,
            "start": 1,
            "at": now(),
            "ready": number == 0,
        }
    if workers:
        znodes.update(
            worker_znodes(
                "w1", resources={"gpu": 2, "mem": 12 << 30}, labels={"ssd": "", "zone": "eu"}, report={"in_use": 1}
            )
        )
    if lost:
        znodes.update(worker_znodes("w2", live=False))
    for number, (task_id, name, state, code, signal, reason, tail) in enumerate(rows, 1):
        _, segment, token = task_id.split(".")
        payload = {"v": 1, "argv": ["./frame.sh", "1\u202e7"], "name": name, "at": PAST, **(task or {})}
        if state in ("waiting", "running"):
            znode = "5.%s.-.%s-%010d" % (class_hash(needs), token, number)
            znodes["%s/tasks/%s/%s" % (QUEUE, segment, znode)] = payload
            if state == "running":
                claim = "%d:default:%s:%s:1:%016x%016x" % (number, segment, znode, 1, number)
                znodes["/zkq/assign/%s.aaaaaaaa/%s" % ("w2" if lost else "w1", claim)] = b""
            continue
        record = {
            "id": task_id,
            "name": name,
            "state": state,
            "exit": int(code) if code else None,
            "signal": int(signal) if signal else None,
            "reason": reason or None,
            "attempt": 1,
            "worker": "w1",
            "started": "2026-11-20T07:11:08.000Z",
            "run_seconds": 1.5,
            "cpu_seconds": 0.25,
            "ended": (now() if recent else "2026-11-20T07:11:09.000Z")[:-4] + "%03dZ" % (number % 1000),
            "max_rss_bytes": 3250000,
            "stdout_bytes": len(tail.encode()),
            "stderr_bytes": 0,
            "dropped_bytes": 0,
            "log_complete": True,
            "tail": tail or None,
            **(result or {}),
        }
        record["at"] = record["ended"]
        record.setdefault("submitted", PAST)
        if state != "done":
            record.update({"task": signed(task_id, payload), "class": class_hash(needs), "priority": 5})
        znodes["%s/done/%s/%s" % (QUEUE, segment, token)] = record
    for path, record in (more or {}).items():
        if record is None:
            znodes = {kept: data for kept, data in znodes.items() if not (kept + "/").startswith(path + "/")}
        else:
            znodes[path] = record
    return with_labels(znodes)


class Tree:
    """A tree in a chroot of its own. For the content, see tree_znodes().

    locked: paths whose subtrees only another key may access. started: the claims are marked as started.
    """

    has_daemons = False

    def __init__(self, cluster, locked=(), root="/zkq", started=False, **content):
        self.client = cluster.client
        self.chroot = self.client.create("/cli-", sequence=True)
        self.hosts = cluster.ensemble.connect_string + self.chroot
        znodes = {root + path[len("/zkq") :]: record for path, record in tree_znodes(**content).items()}
        self.tokens = {token for path in znodes for token in re.findall("[a-z0-9]{12}", path)}
        transaction, created = self.client.transaction(), {"/"}

        def create(path):
            if path not in created:
                create(os.path.dirname(path))
                created.add(path)
                transaction.create(
                    self.chroot + path,
                    encode(znodes.get(path, b"")),
                    OPEN_ACL_UNSAFE,
                    ephemeral=bool(re.search(r"/live-1$|^/zkq/(candidates|workers)/", path)),
                )

        for path in znodes:
            create(path)
            if started and ":default:" in path:
                transaction.set_data(self.chroot + path, b"started")
        errors = [reply for reply in transaction.commit() if isinstance(reply, Exception)]
        assert not errors, errors
        for path in sorted(created, reverse=True):
            if any((path + "/").startswith(top + "/") for top in locked):
                self.client.set_acls(self.chroot + path, [make_digest_acl("other", "key", all=True)])

    def record(self, path):
        return json.loads(self.client.get(self.chroot + path)[0])

    def new_tokens(self):
        """Returns the tokens of the live tasks that commands have added, in the order of their creation."""
        tasks = self.chroot + QUEUE + "/tasks/"
        found = [
            (int(segment), name[-10:], name[:-11].rpartition(".")[2])
            for segment in self.client.get_children(tasks[:-1])
            for name in self.client.get_children(tasks + segment)
            if name[0].isdigit()
        ]
        return [token for _, _, token in sorted(found) if token not in self.tokens]


def rename_tasks(done, tokens):
    """Replaces the random id of the Nth token by default.1.tok00000000N in the output of a command."""
    names = {token.encode(): b"tok%09d" % number for number, token in enumerate(tokens, 1)}

    def rename(text):
        text = ID.sub(lambda match: b"default.1." + names[match[1]] if match[1] in names else match[0], text)
        return re.sub(rb"(?<=token )\w+", lambda match: names.get(match[0], match[0]), text)

    done.stdout, done.stderr = rename(done.stdout), rename(done.stderr)
