# SPDX-License-Identifier: Apache-2.0
"""The part of tests/bench/run that measures tasks with files: a script, a project, small and large input and output.

Each row runs on zkq, on TaskVine, and as a reference that does the least possible work, in an order that is reversed
for each round. Every result is checked. The CPU time is that of all processes, including ZooKeeper. TaskVine is
measured if vine_worker is on the PATH:

    micromamba create -p DIR -c conda-forge ndcctools; PATH=$PATH:DIR/bin tests/bench/run --only=realwork
"""
import base64
import collections
import contextlib
import json
import mmap
import os
import re
import shutil
import statistics
import subprocess
import time
import urllib.request

from arena import Arena, family, order, read_line
from verdict import LOWER

HERE = os.path.dirname(os.path.abspath(__file__))
SLOTS = 4
READERS = 16
PROJECT_DIRECTORIES, PROJECT_FILES = 9, 135
SCRIPTS = {"say.sh": "echo $1", "convert.sh": "mkdir -p out; tr a-z A-Z <$1 >out/${1##*/}"}
IDENTIFY = "stat -L -c '%s %i %w' big"  # the inode and the time of birth distinguish the copies of a file
SIZES = {"members": 10000, "mebibytes": 256, "rounds": 4}
QUICK_SIZES = {"members": 200, "mebibytes": 32, "rounds": 1}
# After 5,000 tasks, the compiler of ZooKeeper's JVM still takes a quarter of the CPU time of a short task.
WARM_UP_ARRAYS, WARM_UP_MEMBERS = 6, 5000
WARM_BYTES = 1 << 30  # holds all copies of the large file
OPTIONS = {}  # those of run that replace SIZES, and "rows"

# zkq and reference are shell commands, and vine is an array of tasks for taskvine.py, or None. prepare() is called
# before each run, and check() after each one except for the reference, with its output. check() may return a number to
# report.
Row = collections.namedtuple("Row", "title zkq vine reference_name reference goal prepare check")


def write_random(path, mebibytes):
    with open(path, "wb") as file:
        for _ in range(mebibytes):
            file.write(os.urandom(1 << 20))


def write_text(path, size):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(base64.encodebytes(os.urandom(size * 3 // 4)))


def read(path):
    with open(path, "rb") as file:
        return file.read()


class Work:
    """The rows, whose files are in the current directory. Data is new in each run, unless the row measures a cache."""

    def __init__(self, arena, store, members, mebibytes):
        self.arena, self.store, self.numbers, self.mebibytes = arena, store, range(1, members + 1), mebibytes
        self.received_bytes = 0
        for name, body in SCRIPTS.items():
            with open(name, "w", encoding="ascii") as file:
                file.write("#!/bin/sh\n%s\n" % body)
            os.chmod(name, 0o755)
        for number in range(PROJECT_FILES):
            write_text("project/%d/%d.py" % (number % PROJECT_DIRECTORIES, number), 16000)
        self.write_big()

    def shell(self, command):
        return subprocess.run(
            command,
            shell=True,
            check=True,
            env=self.arena.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
        ).stdout

    def check_numbers(self, output):
        assert sorted(map(int, output.split())) == list(self.numbers), output[:200]

    def write_inputs(self):
        shutil.rmtree("out", ignore_errors=True)
        os.mkdir("out")
        for number in self.numbers:
            write_text("in/%d" % number, 10000)

    def check_converted(self, _output):
        for number in self.numbers:
            assert read("out/%d" % number) == read("in/%d" % number).upper(), number

    def write_big(self):
        self.shell("rm -f big copy* made source")
        write_random("big", self.mebibytes)

    def write_source(self):
        self.write_big()
        shutil.copy("big", "source")

    def check_size(self, output, tasks=1):
        assert [int(line.split()[0]) for line in output.splitlines()] == [self.mebibytes << 20] * tasks, output[:200]

    def count_copies(self, output):
        self.check_size(output, READERS)
        return len(set(output.splitlines()))

    def count_received(self):
        with urllib.request.urlopen("http://%s/metrics" % self.store.address, timeout=60) as answer:
            text = answer.read().decode()
        return int(re.search(r"(?m)^zkq_store_transferred_bytes_total.*received.* (\d+)$", text)[1])

    def upload_big(self):
        self.shell("rm -f copy*; zkq submit -q --hold --send big true")
        self.received_bytes = self.count_received()

    def submit_readers(self, option):
        """Submits the file outside the measurement, because TaskVine also knows it from an earlier run."""
        self.shell("rm -f copy*; zkq submit -q --hold %s big --array 1-%d -- %s" % (option, READERS, IDENTIFY))

    def check_nothing_sent(self, _output):
        assert self.count_received() == self.received_bytes, "a piece was uploaded again"

    def rows(self):
        count, size = format(len(self.numbers), ",d"), "%d MiB" % self.mebibytes
        array = "--array 1-%d ./say.sh {}" % len(self.numbers)
        xargs = "seq %d | xargs -P%d -n1 ./say.sh" % (len(self.numbers), SLOTS)
        run_readers = "zkq release -q last && zkq logs --follow --no-header last"
        copies = "seq %d | xargs -P%d -I{} cp big copy{}" % (SLOTS, SLOTS)
        hash_and_write = "openssl sha256 big && dd if=big of=copy bs=8M conv=fsync status=none"
        move = "mv %s made" % os.path.abspath("source")
        return {
            "script": Row(
                count + " x a script",
                "zkq run -q " + array,
                [("./say.sh %d" % number, ["say.sh"], []) for number in self.numbers],
                "xargs",
                xargs,
                None,
                lambda: None,
                self.check_numbers,
            ),
            "project": Row(
                "%s x a script with a project of %d files" % (count, PROJECT_FILES),
                "zkq run -q --send project " + array,
                [("./say.sh %d" % number, ["say.sh", "project"], []) for number in self.numbers],
                "xargs",
                xargs,
                None,
                lambda: None,
                self.check_numbers,
            ),
            "convert": Row(
                count + " x one file of 10 kB in, and one out",
                "find in -type f | zkq run -q --each - --send {} --return 'out/{/}' ./convert.sh {}",
                [
                    ("./convert.sh in/%d" % number, ["convert.sh", "in/%d" % number], ["out/%d" % number])
                    for number in self.numbers
                ],
                "xargs",
                "find in -type f | xargs -P%d -n1 ./convert.sh" % SLOTS,
                None,
                self.write_inputs,
                self.check_converted,
            ),
            "cached": Row(
                "%d tasks get %s that the worker has" % (READERS, size),
                run_readers,
                [(IDENTIFY, ["big"], [])] * READERS,
                "%d x cp" % SLOTS,
                copies,
                None,
                lambda: self.submit_readers("--send"),
                self.count_copies,
            ),
            "share": Row(
                "%d tasks share %s that the worker has" % (READERS, size),
                run_readers,
                [(IDENTIFY, ["big"], [])] * READERS,
                "openssl sha256",
                "openssl sha256 big",
                None,
                lambda: self.submit_readers("--share"),
                self.count_copies,
            ),
            "send": Row(
                "send " + size,
                "zkq run -q --send big -- " + IDENTIFY,
                [(IDENTIFY, ["big"], [])],
                "openssl sha256, dd",
                hash_and_write,
                3,
                self.write_big,
                self.check_size,
            ),
            "return": Row(
                "return " + size,
                "zkq run -q --return made -- " + move,
                [(move, [], ["made"])],
                "openssl sha256, dd",
                hash_and_write,
                3,
                self.write_source,
                lambda _: self.shell("cmp big made") or None,
            ),
            "resend": Row(
                "submit %s again, unchanged" % size,
                "zkq submit -q --hold --send big true",
                None,
                "openssl sha256",
                "openssl sha256 big",
                1.5,
                self.upload_big,
                self.check_nothing_sent,
            ),
        }


ROWS = "script", "project", "convert", "cached", "share", "send", "return", "resend"
MUST_MATCH_VINE = "script", "project", "convert"  # in elapsed time
# The goals for the CPU time of zkq, as a multiple of that of another system.
CPU_GOALS = {"script": {"xargs": 2}, "convert": {"TaskVine": 1}}
MOST_COPIES = {"cached": SLOTS, "share": 1}  # these rows begin with a run that fills the caches


@contextlib.contextmanager
def start_vine(table):
    """Yields a function that runs tasks and returns their output, or None."""
    worker = shutil.which("vine_worker")
    unshare = ["unshare", "--net"] + (["--map-root-user"] if os.geteuid() else [])
    if not worker or subprocess.run(unshare + ["true"], check=False).returncode != 0:
        table.text(
            "TaskVine is skipped",
            [
                "it needs a network namespace, to stay on loopback"
                if worker
                else "vine_worker is not on the PATH; install ndcctools from conda-forge"
            ],
        )
        yield None
        return
    script = os.path.join(HERE, "taskvine.py")
    with subprocess.Popen(
        unshare + [os.path.dirname(os.path.realpath(worker)) + "/python", script, str(SLOTS)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as process:

        def run_tasks(tasks):
            order(process, json.dumps(tasks))
            return json.loads(read_line(process))

        read_line(process)
        yield run_tasks


def count_cpu_seconds(pid):
    """Returns the CPU time of a process and of all its descendants, including those that have exited."""
    try:
        ticks, children = read("/proc/%d/stat" % pid).rpartition(b")")[2].split()[11:15], family(pid)[1:]
    except OSError:
        return 0
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + sum(map(count_cpu_seconds, children))


def warm_memory():
    """Touches and frees memory, which the next allocations then get.

    A virtual machine may return free memory to its host. The first write to such a page costs over ten times as much,
    so a system would be faster whenever it runs after one that has freed memory.
    """
    with mmap.mmap(-1, WARM_BYTES, mmap.MAP_PRIVATE) as memory:
        memory.madvise(mmap.MADV_HUGEPAGE)
        memory[:: mmap.PAGESIZE] = bytes(WARM_BYTES // mmap.PAGESIZE)


def measure(row, run, argument, check):
    """Returns the elapsed seconds, the CPU seconds, and the result of check()."""
    row.prepare()
    os.sync()
    warm_memory()
    cpu_before, began = count_cpu_seconds(os.getpid()), time.monotonic()
    output = run(argument)
    return time.monotonic() - began, count_cpu_seconds(os.getpid()) - cpu_before, check(output)


def run_row(table, name, row, shell, vine, rounds):
    table.part("%s: %s" % (name, row.title))
    systems = {"zkq": (shell, row.zkq, row.check), row.reference_name: (shell, row.reference, lambda _: None)}
    if vine and row.vine:
        systems["TaskVine"] = vine, row.vine, row.check
    if name in MOST_COPIES:
        for how in systems.values():
            measure(row, *how)
    runs = []
    for number in range(rounds):
        turns = reversed(systems) if number % 2 else systems
        runs.append({system: measure(row, *systems[system]) for system in turns})
    seconds, cpu_seconds = {}, {}
    for system in systems:
        seconds[system] = statistics.median(run[system][0] for run in runs)
        cpu_seconds[system] = statistics.median(run[system][1] for run in runs)
        table.add(system, seconds[system], "s")
        table.add("  CPU time", cpu_seconds[system], "s")
    for system, goal in CPU_GOALS.get(name, {}).items():
        if cpu_seconds.get(system):
            table.add("CPU time of zkq, in multiples of " + system, cpu_seconds["zkq"] / cpu_seconds[system], most=goal)
    if name in MOST_COPIES:
        table.add(
            "different files that the tasks of zkq saw", max(run["zkq"][2] for run in runs), most=MOST_COPIES[name]
        )
    table.ratio(
        "%s: zkq ÷ %s" % (name, row.reference_name), seconds["zkq"] / seconds[row.reference_name], LOWER, row.goal
    )
    if "TaskVine" in seconds and name in MUST_MATCH_VINE:
        table.ratio("%s: zkq ÷ TaskVine" % name, seconds["zkq"] / seconds["TaskVine"], LOWER, 1)


def realwork(table, quick):
    options = {**(QUICK_SIZES if quick else SIZES), "rows": ROWS, **OPTIONS}
    table.part("realwork: tasks with files on %d slots; medians of %d runs" % (SLOTS, options["rounds"]))
    with Arena(workers=0) as arena:
        arena.worker("w1", SLOTS)
        store = arena.store()
        arena.ready(1)
        os.mkdir(arena.folder + "/client")
        with contextlib.chdir(arena.folder + "/client"), start_vine(table) as vine:
            work = Work(arena, store, options["members"], options["mebibytes"])
            # These warm up the ZooKeeper server, and connect the worker of TaskVine.
            for _ in range(1 if quick else WARM_UP_ARRAYS):
                work.shell(
                    "zkq submit -q --wait --array 1-%d true" % (options["members"] if quick else WARM_UP_MEMBERS)
                )
            if vine:
                vine([("true", [], [])] * SLOTS)
            rows = work.rows()
            for name in options["rows"]:
                run_row(table, name, rows[name], work.shell, vine, options["rounds"])
