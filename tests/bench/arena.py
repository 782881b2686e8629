# SPDX-License-Identifier: Apache-2.0
"""The benchmark environment: servers configured as in Debian's package, daemons with default settings, and load."""
import contextlib
import glob
import itertools
import json
import os
import re
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import time
import urllib.request

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "integration"))
from harness import stories, zkserver  # noqa: E402
from harness.zkserver import wait_until  # noqa: E402

NOOP = '{"noop":true}'
STEP = 25  # so many workers start or end at once
# The JVM's own choice of compiler and collector; tests elsewhere want a quick start and little memory instead.
JVM = ["-XX:-UseSerialGC", "-XX:+UseG1GC", "-XX:TieredStopAtLevel=4"]
# Servers run for months: all of the heap has been in use before. Of one server; several are measured when they start,
# too.
USED = ["-Xms4g", "-XX:+AlwaysPreTouch"]


class Servers(zkserver.Ensemble):
    """tickTime, initLimit and syncLimit of the package's zoo.cfg; log files are made 64 MB at a time."""

    init_limit, sync_limit = 10, 5

    def __init__(self, count):
        super().__init__(
            count, tick_ms=2000, heap="4g", pre_alloc_kb=65536, properties=JVM + (USED if count == 1 else [])
        )

    @staticmethod
    def forget(server):
        """Its disk is lost. It does not run."""
        shutil.rmtree(server.data)


class Arena(stories.Cluster):
    """One dispatcher and one worker, if not said otherwise."""

    log_level = "info"

    def __init__(self, servers=1, dispatchers=1, workers=1):
        super().__init__(ensemble=Servers(servers), session_s=10, lost_after_s=30)
        self.crew = dispatchers, workers

    def __enter__(self):
        self.ensemble.start()
        try:
            super().__enter__()
            for number in range(self.crew[0]):
                self.dispatcher("d%d" % (number + 1), extra=["--tree-memory=4G"])
            for number in range(self.crew[1]):
                self.worker("w%d" % (number + 1), os.cpu_count())
            return self.ready(self.crew[1])
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise

    def __exit__(self, kind, value, trace):
        try:
            super().__exit__(kind, value, trace)
        finally:
            self.ensemble.stop()

    # ---- load ----

    @contextlib.contextmanager
    def ready_load(self, command, count, *arguments):
        """A process of load.c that waits for a line. It is ended, by its id."""
        with subprocess.Popen(
            [stories.OPTIONS.build + "/tests/bench/load", command, str(int(count)), *map(str, arguments)],
            env=self.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as process:
            try:
                read_line(process)
                yield process
            finally:
                process.kill()

    def counts(self):
        """Requests that the servers answered, and znodes below our root that they wrote."""
        every, one = self.ensemble.counters(), self.ensemble.leader().counters()
        return (
            every.get("zk_cnt_updatelatency", 0) + every.get("zk_cnt_readlatency", 0),
            one.get("zk_cnt_%s_write_per_namespace" % self.root.strip("/"), 0),
        )

    def load(self, command, count, *arguments):
        """One run of load.c: what it measured, with its rate; requests, writes and microseconds of processors for
        each."""
        with self.ready_load(command, count, *arguments) as process:
            before, used = self.counts(), self.used(process)
            order(process, "")
            found = json.loads(read_line(process))
            after = self.counts()
            for name, seconds in self.used(process).items():
                found["us " + name] = 1e6 * (seconds - used[name]) / found["count"]
            process.wait(600)
        found["rate"] = found["count"] / found["seconds"]
        found["requests"] = (after[0] - before[0] - found.get("looks", 0)) / found["count"]
        found["writes"] = (after[1] - before[1]) / found["count"]
        return found

    @contextlib.contextmanager
    def under(self, command, count, *arguments):
        """Something else is measured meanwhile."""
        with self.ready_load(command, count, *arguments) as process:
            order(process, "")
            yield process
            if process.poll() is not None:
                raise ChildProcessError("load %s ended too early: exit %d" % (command, process.returncode))

    @contextlib.contextmanager
    def busy(self):
        """Tasks at full speed meanwhile. Few wait, so that all is over soon afterwards."""
        with self.ready_load("depth", 200, NOOP) as process:
            order(process, "\ndrain 2000\nflow 1000000000")
            read_line(process)
            yield process
        self.wait(lambda: not self.live(), 60, "all tasks have ended")

    def configure(self, **limits):
        """Of the queue."""
        self.client.set(stories.QUEUE, json.dumps(dict(self.record(stories.QUEUE), **limits)).encode())

    def deep(self, most):
        """load depth, in a queue in which so many may wait."""
        self.configure(waiting_max=2 * most)
        return self.ready_load("depth", 200, NOOP)

    def alternate(self, quick, seconds, **loads):
        """Runs each of the loads (name=(command, argument...)) in turn, for about so many seconds each time. name: the
        medians of what each measured."""
        sizes, found = {}, {name: [] for name in loads}
        # Servers run for months: the compiler of theirs is to have seen it all. It takes about 20 s.
        begin = time.monotonic()
        while not sizes or time.monotonic() < begin + (2 if quick else 20):
            for name, (command, *arguments) in loads.items():
                sizes[name] = self.load(command, sizes.get(name, 2000), *arguments)["rate"] * (1 if quick else 2)
        for _ in range(1 if quick else 3):
            for name, (command, *arguments) in loads.items():
                found[name].append(self.load(command, sizes[name] * seconds / (1 if quick else 2), *arguments))
        return {
            name: {key: statistics.median(run[key] for run in runs) for key in runs[0]} for name, runs in found.items()
        }

    # ---- workers ----

    def workers(self):
        return [daemon for daemon in self.daemons if isinstance(daemon, stories.Worker)]

    def grow(self, many, wrap=""):
        """Starts workers of one slot until there are many, a few at a time. wrap is a prefix for their command."""
        there, stories.OPTIONS.wrap = len(self.workers()), wrap
        try:
            while there < many:
                for _ in range(min(many - there, STEP)):
                    there += 1
                    self.worker("w%d" % there, 1)
                self.ready(there)
        finally:
            stories.OPTIONS.wrap = ""

    def finished(self, worker):
        """How many tasks it has ended, by its metrics."""
        address = self.record("%s/workers/%s" % (self.root, worker.name))["log"]
        with urllib.request.urlopen("http://%s/metrics" % address, timeout=60) as answer:
            return sum(map(int, re.findall(r"(?m)^zkq_worker_tasks_finished_total\S* (\d+)$", answer.read().decode())))

    def worker_seconds(self):
        """Of processors, that the threads of all workers have used: to the nanosecond, as each uses little."""
        seconds = 0
        for path in itertools.chain.from_iterable(
            glob.iglob("/proc/%d/task/*/schedstat" % pid) for worker in self.workers() for pid in family(worker.pid)
        ):
            with open(path, encoding="ascii") as file:
                seconds += int(file.read().split()[0]) / 1e9
        return seconds

    def end_workers(self):
        """Some at a time, as they were started. Killed ones would leave their control groups behind."""
        workers = self.workers()
        for begin in range(0, len(workers), STEP):
            for worker in workers[begin : begin + STEP]:
                worker.expected = True
                worker.signal(signal.SIGTERM)
            for worker in workers[begin : begin + STEP]:
                worker.process.wait(60)

    # ---- memory and processor ----

    def processes(self):
        """Ids of each kind."""
        kinds = {"servers": [server.pid for server in self.ensemble.servers]}
        for daemon in self.daemons:
            works = isinstance(daemon, stories.Worker)
            kinds.setdefault("runner" if works else "dispatcher", []).append(daemon.pid)
            if works:
                kinds.setdefault("coordinator", []).append(self.coordinator_pid(daemon.name))
        return kinds

    def used(self, load):
        """Seconds of processors that each kind has used, and the load."""
        return {
            kind: sum(map(processor_seconds, pids)) for kind, pids in dict(self.processes(), client=[load.pid]).items()
        }

    def heap(self):
        """Bytes that live in the leading server's heap, after a collection."""
        pid = self.ensemble.leader().pid
        ask_java(pid, "GC.run")
        return 1024 * sum(map(int, re.findall(r"heap.* used (\d+)K", ask_java(pid, "GC.heap_info"))))


def order(process, line):
    process.stdin.write(line + "\n")
    process.stdin.flush()


def read_line(process):
    line = process.stdout.readline()
    if not line:
        raise ChildProcessError("%s: exit %d" % (" ".join(process.args), process.wait()))
    return line


def ask_java(pid, command):
    """What jcmd would say; that is in a package of its own."""
    path = "/tmp/.java_pid%d" % pid
    if not os.path.exists(path):
        request = "/proc/%d/cwd/.attach_pid%d" % (pid, pid)
        with open(request, "w", encoding="ascii"):
            os.kill(pid, signal.SIGQUIT)
        wait_until(lambda: os.path.exists(path), 5, "the server's JVM listens")
        os.unlink(request)
    with socket.socket(socket.AF_UNIX) as link:
        link.connect(path)
        link.sendall(b"1\0jcmd\0" + command.encode() + b"\0\0\0")
        return b"".join(iter(lambda: link.recv(65536), b"")).decode()


def resident(pid):
    """Bytes of memory that a process has to itself."""
    with open("/proc/%d/status" % pid, encoding="ascii") as file:
        return 1024 * int(re.search(r"RssAnon:\s+(\d+)", file.read())[1])


def family(pid):
    """A process and its children."""
    found = [pid]
    for path in glob.glob("/proc/%d/task/*/children" % pid):
        with open(path, encoding="ascii") as file:
            found += map(int, file.read().split())
    return found


def processor_seconds(pid):
    with open("/proc/%d/stat" % pid, "rb") as file:
        fields = file.read().rpartition(b")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def processor_share(pid, seconds):
    """Of one processor, from now on."""
    before, start = processor_seconds(pid), time.monotonic()
    time.sleep(seconds)
    return (processor_seconds(pid) - before) / (time.monotonic() - start)
