# SPDX-License-Identifier: Apache-2.0
"""Every feature of a task in every way to run it.

Each cell of TABLE either works, or is refused at submission. A feature is a method of Features that runs a task and
asserts its effect. A way is a subclass of Way, which translates the task and reports what ran. Each row has its own
cluster, on which its cells run concurrently.
"""
import base64
import collections
import concurrent.futures
import contextlib
import dataclasses
import functools
import hashlib
import importlib
import io
import json
import os
import pathlib
import random
import re
import subprocess
import sys
import tarfile
import traceback
import unittest
import unittest.mock

from harness import stories
from harness.httpclient import Web
from harness.inbox import moved_id, put
from harness.secretfile import write
from harness.stories import Cluster, Ledger
from harness.userdir import archive

TABLE = """
                script  send  returns  secret  image  output_file  hook     limit  time_limit
Single          ok      ok    ok       ok      ok     ok           ok       ok     ok
Array           ok      ok    ok       ok      ok     ok           ok       ok     ok
Stage           ok      ok    ok       ok      ok     ok           ok       ok     ok
Rolling         ok      ok    ok       ok      ok     ok           ok       ok     ok
Schedule        ok      ok    ok       ok      ok     ok           ok       ok     ok
ScheduledJob    ok      ok    ok       ok      ok     ok           ok       ok     ok
Service         ok      ok    refused  ok      ok     ok           refused  ok     ok
Retry           ok      ok    ok       ok      ok     ok           ok       ok     ok
JobRetry        ok      ok    ok       ok      ok     ok           ok       ok     ok
Http            ok      ok    ok       ok      ok     ok           ok       ok     ok
Python          ok      ok    ok       ok      ok     ok           ok       ok     ok
Inbox           ok      ok    ok       ok      ok     ok           ok       ok     ok
"""
REFUSALS = {
    ("Service", "returns"): "a service (restart always) ends only when it is cancelled, so it returns no files",
    ("Service", "hook"): "a service (restart always) ends only when it is cancelled, which runs no hook",
}

DEADLINE_S = 120
SECRET = "Zq7x-Kp2-Wm9v"
BINARY = random.Random(1).randbytes(20000)
# Stands in for a container runtime.
IMAGE_COMMAND = '#!/bin/sh\nexport IMAGE="$1"\nshift\nexec "$@"\n'
# The command-line option for each field of zkq-task(5) that the features use.
OPTION_NAMES = {
    "array": "array",
    "image": "image",
    "limits": "limit",
    "name": "name",
    "on_end": "on-end",
    "return": "return",
    "secrets": "secret",
    "stdout": "stdout",
    "time_limit": "time-limit",
}


class Refused(Exception):
    """The submission has failed with this message."""


@dataclasses.dataclass
class Outcome:
    runs: list  # the tasks or attempts that ran the command, in order, as in "zkq show --json"
    hook_events: list  # [id, state] for each time that a hook must have run


# ---- the ways to run a task ----


class Way:
    """Runs the task of one cell: prepare(), start() and finish(), in this order.

    The task is described by fields of zkq-task(5), and by the files in the client's directory."""

    workers = 1
    many_tasks = False  # several tasks run the command, so each needs its own output file
    earlier_output = None  # what an earlier, failed task has written
    prologue = ""  # shell commands that precede those of the feature

    def __init__(self, cluster, name, shared):
        """name is the name of the tasks; shared is the result of connect()."""
        self.cluster, self.name, self.shared = cluster, name, shared
        self.directory = pathlib.Path(cluster.folder, "client-" + name)
        self.directory.mkdir()
        self.argv, self.script, self.send, self.fields = [], None, {}, {}

    @staticmethod
    def connect(cluster, stack):
        """Returns what the cells of the row share. stack closes it."""

    def prepare(self, commands, script_arguments=None, send=None, **fields):
        """With script_arguments, the commands are the local script job.sh. send maps file names to their contents."""
        text = self.prologue + commands
        self.argv, self.send, self.fields = ["sh", "-c", text], send or {}, dict(fields, name=self.name)
        if script_arguments:
            self.argv, self.script = ["./job.sh", *script_arguments], "#!/bin/sh\n%s\n" % text
            (self.directory / "job.sh").write_text(self.script)
        for name, data in self.send.items():
            (self.directory / name).write_bytes(data)

    def start(self):
        """Returns when the task is accepted, or raises Refused."""
        raise NotImplementedError

    def finish(self):
        """Waits for the end, and returns an Outcome."""
        raise NotImplementedError

    def output(self, runs):
        code = 1 if "stdout" in self.fields else 0
        return b"".join(self.zkq("logs", "--attempt=%d" % run["attempt"], run["id"], code=code) for run in runs)

    def download(self, runs):
        """Writes the returned files to the client's directory."""
        for run in runs:
            self.zkq("get", run["id"])

    def run(self, commands, **options):
        self.prepare(commands, **options)
        self.start()
        self.change_local_files()
        return self.finish()

    def change_local_files(self):
        for name in "job.sh", *self.send:
            (self.directory / name).write_text("#!/bin/sh\necho changed after the submission\n")

    def spawn(self, *arguments):
        return subprocess.Popen(
            self.cluster.program("zkq") + list(arguments),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=self.cluster.environment,
            cwd=self.directory,
        )

    def zkq(self, *arguments, code=0):
        """Returns the standard output of a command that must exit with code."""
        process = self.spawn(*arguments)
        output, errors = process.communicate(timeout=DEADLINE_S)
        if process.returncode in (os.EX_USAGE, os.EX_DATAERR):
            raise Refused(errors.decode())
        assert process.returncode == code, (arguments, process.returncode, errors)
        return output

    def arguments(self):
        """Returns the task as the options and operands of zkq submit."""
        options = ["--send=" + name for name in self.send]
        for field, value in self.fields.items():
            if isinstance(value, dict):
                value = ["%s:%d" % pair for pair in value.items()]
            elif isinstance(value, float):
                value = "%dms" % (value * 1000)
            options += [
                "--%s=%s" % (OPTION_NAMES[field], one) for one in (value if isinstance(value, list) else [value])
            ]
        return [*options, "--", *self.argv]

    def tasks(self, *selector):
        return json.loads(self.zkq("status", "--json", "--count=0", *selector))["items"]

    def ended(self, task_id):
        """Waits for a task or a job. Returns its runs, and the event of its hook."""
        result = self.cluster.result(task_id, DEADLINE_S)
        runs = self.tasks(task_id + "[*]") if "job" in result else [result]
        return Outcome(sorted(runs, key=lambda run: run["id"]), [[task_id, result["state"]]])


class Single(Way):
    """zkq run, which prints the output and downloads the files by itself."""

    options, run_count = [], 1

    def start(self):
        self.process = self.spawn("run", *self.options, *self.arguments())
        line = self.process.stderr.readline().decode()
        assert line.startswith("zkq run: default."), line
        self.id = line.split()[2].rstrip(":")

    def finish(self):
        self.printed, errors = self.process.communicate(timeout=DEADLINE_S)
        outcome = self.ended(self.id)
        assert (self.process.returncode == 0) == all(run["state"] == "done" for run in outcome.runs), errors
        assert len(outcome.runs) == self.run_count, outcome
        return outcome

    def output(self, runs):
        return self.printed

    def download(self, runs):
        pass


class Array(Single):
    options, run_count, many_tasks = ["--array=1-2", "--keep-order"], 2, True


class Stage(Single):
    """The second line of --file, which waits for the first."""

    run_count = 2

    def arguments(self):
        lines = [{"label": "first", "argv": ["true"]}, {"after": ["first"], "argv": self.argv, **self.fields}]
        (self.directory / "stages").write_text("".join(json.dumps(line) + "\n" for line in lines))
        return ["--file=stages", *("--send=" + name for name in self.send)]

    def finish(self):
        first, second = super().finish().runs
        assert first["state"] == "done", first
        return Outcome([second], [[second["id"], second["state"]]])


class Rolling(Single):
    options, run_count, many_tasks, workers = (
        ["--all-workers", "--rolling=1", "--max-fails=1", "--keep-order"],
        2,
        True,
        2,
    )

    def output(self, runs):
        lines = [line.split(b"\t", 1) for line in self.printed.splitlines(keepends=True)]
        assert [tag for tag, _ in lines] in ([], [b"w1", b"w2"]), self.printed
        return b"".join(text for _, text in lines)


class Schedule(Way):
    """At least two scheduled runs."""

    many_tasks, options = True, []

    def start(self):
        self.zkq("cron", "set", self.name, "--every=1s", *self.options, *self.arguments())

    def scheduled(self):
        return sorted(task["id"] for task in self.tasks("--all", "--schedule=" + self.name))

    def finish(self):
        self.cluster.wait(lambda: len(self.scheduled()) >= 2, DEADLINE_S, "a second run")
        self.zkq("cron", "remove", self.name)
        outcomes = [self.ended(task_id) for task_id in self.scheduled()]
        return Outcome(
            [run for one in outcomes for run in one.runs], [event for one in outcomes for event in one.hook_events]
        )


class ScheduledJob(Schedule):
    options = ["--array=1"]


class Service(Way):
    """The first two attempts. Later ones only sleep."""

    prologue = 'test "$ZKQ_ATTEMPT" -le 2 || exec sleep 1000; '

    def start(self):
        self.id = self.zkq("submit", "--restart=always", "--retry-delay=200ms", *self.arguments()).decode().strip()

    def attempts(self):
        return json.loads(self.zkq("show", "--json", self.id))["items"][0].get("attempts", [])

    def finish(self):
        self.cluster.wait(lambda: len(self.attempts()) >= 2, DEADLINE_S, "two attempts")
        runs = [dict(attempt, id=self.id) for attempt in self.attempts()[:2]]
        self.zkq("cancel", self.id)
        return Outcome(runs, [])


class Retry(Way):
    """zkq retry, after the first task has failed and the local files have changed."""

    options, earlier_output = [], "not repaired\n"

    def prepare(self, commands, **options):
        repaired = self.directory / "repaired"
        self.prologue = "test -e %s || { echo not repaired; exit 9; }; " % repaired
        super().prepare(commands, **options)
        self.id = self.zkq("submit", *self.options, *self.arguments()).decode().strip()
        self.first = self.ended(self.id)
        self.change_local_files()
        repaired.touch()

    def start(self):
        self.id = self.zkq("retry", "--as-submitted", self.id).decode().strip()

    def finish(self):
        outcome = self.ended(self.id)
        return Outcome(outcome.runs, self.first.hook_events + outcome.hook_events)


class JobRetry(Retry):
    options = ["--array=7"]


class Http(Way):
    @staticmethod
    def connect(cluster, stack):
        return Web(cluster, "--allow-actions")

    def start(self):
        task = dict(
            self.fields, **({"script": self.script, "args": self.argv[1:]} if self.script else {"argv": self.argv})
        )
        if self.send:
            task["files"] = {name: {"data_base64": base64.b64encode(data).decode()} for name, data in self.send.items()}
        self.id = self.shared.submit(task)["id"]

    def finish(self):
        return self.ended(self.id)

    def fetch(self, what):
        response = self.shared("GET", "/v1/tasks/%s/%s" % (self.id, what))
        assert response.complete
        return response.body

    def output(self, runs):
        return self.fetch("output")

    def download(self, runs):
        with tarfile.open(fileobj=io.BytesIO(self.fetch("files"))) as tar:
            for entry in tar:
                (self.directory / entry.name).write_bytes(tar.extractfile(entry).read())


class Python(Way):
    @staticmethod
    def connect(cluster, stack):
        stack.enter_context(
            unittest.mock.patch.dict(
                os.environ, cluster.environment, clear=True, ZKQ_LIBRARY=stories.OPTIONS.build + "/.libs/libzkq.so"
            )
        )
        stack.enter_context(unittest.mock.patch.object(sys, "path", [stories.OPTIONS.build + "/python", *sys.path]))
        return stack.enter_context(importlib.import_module("zkq").Client(timeout=DEADLINE_S))

    def start(self):
        # The cells share the current directory of the process, so the paths are absolute.
        argv = [self.directory / "job.sh", *self.argv[1:]] if self.script else self.argv
        self.task = self.shared.submit(argv, send=[self.directory / name for name in self.send], **self.fields)

    def finish(self):
        return self.ended(self.task.wait(DEADLINE_S).id)

    def output(self, runs):
        return self.task.output("stderr" if "stdout" in self.fields else "stdout")

    def download(self, runs):
        self.task.download(self.directory)


class Inbox(Way):
    def start(self):
        task, files = dict(self.fields, argv=self.argv), dict(self.send)
        if self.script:
            task["script"], files["job.sh"] = True, self.script.encode()
        if files:
            task["files_base64"] = archive(*((name, tarfile.REGTYPE, data) for name, data in files.items()))
        self.id = moved_id(self.cluster, put(self.cluster, task))

    def finish(self):
        return self.ended(self.id)


# ---- the features ----


class Features:
    """Each public method is a column of the table."""

    def __init__(self, test, way):
        self._test, self._way, self._cluster = test, way, way.cluster

    def _assert_done(self, outcome, output):
        """Asserts that each run has succeeded, and has printed that output."""
        self._test.assertEqual({run["exit"] for run in outcome.runs}, {0}, outcome)
        self._test.assertEqual(self._way.output(outcome.runs), output * len(outcome.runs))

    def script(self):
        outcome = self._way.run(
            'test "${0%/*}" -ef "$ZKQ_SCRATCH" && echo "a copy with $# arguments: $1, $2"',
            script_arguments=["a b", "$c"],
        )
        self._assert_done(outcome, b"a copy with 2 arguments: a b, $c\n")

    def send(self):
        # The task removes the file, so a later run must get a new copy.
        outcome = self._way.run("sha256sum < input.bin && rm input.bin", send={"input.bin": BINARY})
        self._assert_done(outcome, hashlib.sha256(BINARY).hexdigest().encode() + b"  -\n")

    def returns(self):
        outcome = self._way.run(
            'cat %s/binary > "$ZKQ_ID.out"; touch unwanted' % self._cluster.folder, **{"return": ["*.out"]}
        )
        self._assert_done(outcome, b"")
        self._way.download(outcome.runs)
        received = {
            path.name: path.read_bytes()
            for path in self._way.directory.iterdir()
            if path.suffix == ".out" or path.name == "unwanted"
        }
        self._test.assertEqual(received, {run["id"] + ".out": BINARY for run in outcome.runs})

    def secret(self):
        self._assert_done(self._way.run('echo "value $TOKEN"', secrets=["TOKEN"]), b"value %s\n" % SECRET.encode())

    def image(self):
        self._assert_done(self._way.run('echo "in $IMAGE"', image="example.org/app:1.4"), b"in example.org/app:1.4\n")

    def output_file(self):
        way = self._way
        pattern = "{id}.log" if way.many_tasks else "task.log"
        outcome = way.run('echo "$ZKQ_ID $ZKQ_ATTEMPT"', stdout=str(way.directory / pattern))
        self._assert_done(outcome, b"")
        expected = collections.defaultdict(str, {"task.log.~1~": way.earlier_output} if way.earlier_output else {})
        for run in outcome.runs:
            expected[pattern.format(id=run["id"])] += "%s %d\n" % (run["id"], run["attempt"])
        self._test.assertEqual({path.name: path.read_text() for path in way.directory.glob("*.log*")}, dict(expected))

    def hook(self):
        ledger = Ledger(self._way.directory)
        outcome = self._way.run("true", on_end='echo "$ZKQ_HOOK_ID $ZKQ_HOOK_STATE" >> ' + ledger.path)
        self._assert_done(outcome, b"")
        self._cluster.wait(lambda: len(ledger.lines()) >= len(outcome.hook_events), DEADLINE_S, "the hooks have run")
        self._test.assertCountEqual(ledger.lines(), outcome.hook_events)

    def limit(self):
        """Another task holds the only place until the task is reported as waiting for it."""
        way, cluster, held = self._way, self._cluster, self._way.directory / "held"
        way.prepare("test -e %s && echo too early || echo in turn" % held, limits={"db": 1})
        way.zkq("submit", "--limit=db:1", "--shell", "touch {0}; while test -e {0}; do sleep 0.2; done".format(held))
        cluster.wait(held.exists, DEADLINE_S, "the other task runs")
        way.start()
        cluster.wait(
            lambda: "Limit" in [task.get("reason_code") for task in way.tasks("--members", "--name=" + way.name)],
            DEADLINE_S,
            "the task waits for the limit",
        )
        held.unlink()
        self._assert_done(way.finish(), b"in turn\n")

    def time_limit(self):
        for run in self._way.run("exec sleep 1000", time_limit=0.25).runs:
            self._test.assertEqual((run["state"], run["reason_code"]), ("timeout", "TimeLimit"))
            self._test.assertGreaterEqual(run["run_seconds"], 0.25)


# ---- the table ----


def read_table():
    """Returns {way: {feature: "ok" or "refused"}}."""
    features, *rows = [line.split() for line in TABLE.strip().splitlines()]
    return {way: dict(zip(features, cells, strict=True)) for way, *cells in rows}


def subclasses(base):
    return [one for child in base.__subclasses__() for one in (child, *subclasses(child))]


class Matrix(unittest.TestCase):
    def test_table_is_complete(self):
        table = read_table()
        self.assertCountEqual(table, [way.__name__ for way in subclasses(Way)])
        for row in table.values():
            self.assertCountEqual(row, [name for name in vars(Features) if not name.startswith("_")])
        self.assertEqual(
            {(way, feature): cell for way, row in table.items() for feature, cell in row.items() if cell != "ok"},
            dict.fromkeys(REFUSALS, "refused"),
        )

    def check_cell(self, way, expected):
        feature = getattr(Features(self, way), way.name)
        if expected == "ok":
            feature()
            return
        with self.assertRaises(Refused) as refusal:
            feature()
        self.assertIn(REFUSALS[type(way).__name__, way.name], str(refusal.exception))
        self.assertEqual(way.tasks("--all", "--name=" + way.name), [])

    def start_daemons(self, cluster, workers):
        folder = pathlib.Path(cluster.folder)
        write(folder / "token", SECRET)
        write(folder / "image-command", IMAGE_COMMAND)
        (folder / "image-command").chmod(0o700)
        (folder / "binary").write_bytes(BINARY)
        cluster.dispatcher("d1")
        for number in range(1, workers + 1):
            cluster.worker(
                "w%d" % number,
                32,
                extra=["--secrets=TOKEN=%s/token" % folder, "--image-command=%s/image-command" % folder],
            )
        cluster.ready(workers, DEADLINE_S)

    def check_row(self, kind):
        row = read_table()[kind.__name__]
        with Cluster() as cluster, contextlib.ExitStack() as stack:
            self.start_daemons(cluster, kind.workers)
            shared = kind.connect(cluster, stack)
            with concurrent.futures.ThreadPoolExecutor(len(row)) as pool:
                cells = {name: pool.submit(self.check_cell, kind(cluster, name, shared), row[name]) for name in row}
            failures = [
                "%s with %s: %s" % (kind.__name__, name, "".join(traceback.format_exception(cell.exception())))
                for name, cell in cells.items()
                if cell.exception()
            ]
            if failures:
                self.fail("\n".join(failures))
            stored = b"".join(change.data or b"" for record in cluster.history() for change in record.ops)
            self.assertEqual((b'["TOKEN"]' in stored, SECRET.encode() in stored), (True, False))


for each in subclasses(Way):
    setattr(
        Matrix,
        "test_" + re.sub("(?<=.)([A-Z])", r"_\1", each.__name__).lower(),
        functools.partialmethod(Matrix.check_row, each),
    )
