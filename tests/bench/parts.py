# SPDX-License-Identifier: Apache-2.0
"""The measurements of tests/bench/run.

Each part starts its own servers. Its arguments are the table to fill and a flag that selects the quick variant.
"""
import datetime
import json
import os
import re
import signal
import statistics
import subprocess
import tempfile
import threading
import time

import arrays
import growth
import history
import large
import realwork
import timings
import wide
from arena import NOOP, Arena, order, processor_share, read_line, resident, stories, wait_until
from verdict import HIGHER, LOWER
from window import OPERATIONS_IN_FLIGHT_MAX, OperationCounter

DEPTHS = 1000, 10000, 100000, 1000000  # so many tasks wait
WIDTHS = 1, 10, 100, 1000  # so many workers serve
# How tasks are submitted: connections, tasks in a batch, tasks under way on each connection.
BATCHES, UNBATCHED, SINGLES = (1, 100, 2000), (1, 1, 2000), (50, 1, 1)


def throughput(table, quick):
    with Arena() as arena:
        found = arena.alternate(
            quick,
            3,
            create=("create",),
            multi=("multi",),
            batches=("tasks", *BATCHES, NOOP, 0),
            alone=("tasks", *UNBATCHED, NOOP, 0),
            singles=("tasks", *SINGLES, NOOP, 0),
        )
    table.part("throughput, one server")
    raw, multi = found["create"]["rate"], found["multi"]["rate"]
    table.add("raw creates", raw, "/s")
    table.add("raw multis, sub-operations", multi, "/s")
    for name, words, requests in (
        ("batches", "no-op tasks in batches of 100", 0.3),
        ("alone", "submitted singly, 2,000 under way", 0.3),
        ("singles", "one by one, 50 connections", 2.3),
    ):
        one = found[name]
        table.add(words, one["rate"], "/s")
        table.ratio(name + " ÷ raw creates", one["rate"] / raw, HIGHER)
        table.ratio(name + ", sub-operations ÷ raw multis", one["rate"] * one["writes"] / multi, HIGHER)
        table.add("  requests a task", one["requests"], most=requests, counted=True)
        table.add("  sub-operations a task", one["writes"], most=7.5, counted=True)
        table.note(
            "  processor time a task, µs", **{key[3:]: value for key, value in one.items() if key.startswith("us ")}
        )


def ensemble(table, quick):
    with Arena(servers=3) as arena:
        found = arena.alternate(quick, 3, create=("create",), batches=("tasks", *BATCHES, NOOP, 0))
    table.part("throughput, three servers")
    table.add("raw creates", found["create"]["rate"], "/s")
    table.add("no-op tasks in batches of 100", found["batches"]["rate"], "/s")
    table.ratio("batches ÷ raw creates", found["batches"]["rate"] / found["create"]["rate"], HIGHER, 1.5)


def processes(table, quick):
    task = '{"argv":["/bin/true"]}'
    with Arena() as arena:
        found = arena.alternate(quick, 3, spawn=("spawn",), tasks=("tasks", *BATCHES, task, 0))
    table.part("tasks that are processes, output captured")
    table.add("posix_spawn of /bin/true, four at a time", found["spawn"]["rate"], "/s")
    table.add("tasks /bin/true", found["tasks"]["rate"], "/s")
    table.ratio("tasks ÷ posix_spawn", found["tasks"]["rate"] / found["spawn"]["rate"], HIGHER)


def latency(table, quick):
    count, stamp = 300 if quick else 1000, stories.OPTIONS.build + "/tests/bench/stamp"
    with Arena() as arena:
        full = max(arena.load("tasks", 20000, *BATCHES, NOOP, 0)["rate"] for _ in range(3))
        arena.load("latency", 200, stamp)
        alone = arena.load("latency", count, stamp)
        with arena.under("tasks", 1e8, *BATCHES, NOOP, full / 2):
            busy = arena.load("latency", count, stamp)
    table.part("latency, one task at a time")
    for found, words in (alone, "alone"), (busy, "at half load"):
        one = found["create"]["p50"]
        table.add("one create, %s, p50" % words, one, "ms")
        table.add("a process started by posix_spawn, p50", found["process"]["p50"], "ms")
        # The goal is a number of round trips, which distance.py counts.
        for what in "start", "result":
            for share in "p50", "p95", "p99":
                table.add("submit to %s, %s" % (what, share), found[what][share], "ms")
                if what == "start" and share != "p95":
                    table.ratio("%s %s ÷ one create" % (share, words), found[what][share] / one, LOWER)


def count_operations_in_flight():
    """Submits, runs and removes tasks through a proxy, whose delay lets each session fill its window."""
    with Arena() as arena:
        for daemon in arena.daemons:
            daemon.terminate()
        arena.daemons.clear()
        host, port = arena.environment["ZKQ_ZK"].split(":")
        counter = OperationCounter((host, int(port)))
        counter.delay(0.01, "up")
        arena.environment["ZKQ_ZK"] = counter.endpoint
        arena.dispatcher("d1", hosts=counter.endpoint)
        arena.worker("w1", hosts=counter.endpoint)
        arena.ready(1)
        arena.configure(retain_count=1000)
        arena.load("tasks", 50000, *BATCHES, NOOP, 0)
    return counter


def neighbour(table, quick):
    """Somebody else's single creates and reads, 100 a second, while we run at full speed, and while plain multis make
    the same number of requests and writes. These latencies depend on the machine, so only a count is judged."""
    found = {"alone": [], "tasks": [], "raw": []}
    look = ("sync", 300 if quick else 600, 10)
    with Arena() as arena:
        # As in a cluster that has run for long, each new result soon costs the deletion of an old one.
        arena.configure(retain_count=100000)
        arena.load("tasks", 50000, *BATCHES, NOOP, 0)
        for _ in range(1 if quick else 3):
            found["alone"].append(arena.load(*look))
            with arena.busy():
                time.sleep(1)
                before, start = arena.counts(), time.monotonic()
                found["tasks"].append(arena.load(*look))
                seconds = time.monotonic() - start
                requests, writes = ((new - old) / seconds for new, old in zip(arena.counts(), before))
            with arena.under("pace", 1e8, requests, max(1, min(100, round(writes / requests)))):
                found["raw"].append(arena.load(*look))
    table.part("neighbour: another client's writes and reads")
    for what in "write", "read":
        times = {name: sorted(run[what]["p99"] for run in runs)[len(runs) // 2] for name, runs in found.items()}
        table.add("p99 of a %s alone" % what, times["alone"], "ms")
        table.add("p99 of a %s beside as many raw operations" % what, times["raw"], "ms")
        table.add("p99 of a %s beside tasks at full speed" % what, times["tasks"], "ms")
    counter = count_operations_in_flight()
    table.add("operations of one session in flight", counter.peak, most=OPERATIONS_IN_FLIGHT_MAX, counted=True)
    table.add("operations of the largest transaction", counter.largest)


# ---- many wait ----


class Depth:
    """load depth, and what is looked at meanwhile."""

    def __init__(self, arena, process):
        self.arena, self.process = arena, process
        order(process, "")

    def ask(self, verb, number):
        order(self.process, "%s %d" % (verb, number))
        return self.answer()

    def answer(self):
        found = json.loads(read_line(self.process))
        return found["count"] / found["seconds"]

    def fill(self, many):
        self.waiting = many
        self.arena.zkq("queue", "pause", "default")
        self.ask("fill", many)

    def flow(self, ms):
        """Tasks a second."""
        self.arena.zkq("queue", "resume", "default")
        return self.ask("flow", ms)

    def claim(self):
        """Milliseconds until an idle worker has a task, from the moment when the queue may go on: the median of
        some."""
        arena, times = self.arena, []
        pause = stories.QUEUE + "/pause"
        (folder,) = (arena.root + "/assign/" + name for name in arena.children(arena.root + "/assign"))
        for _ in range(7):
            # The worker may have prefetched every task, so refill the queue only when it is idle.
            arena.zkq("queue", "pause", "default")
            arena.wait(lambda: not arena.claims(), 60, "the worker is idle")
            self.ask("fill", self.waiting)
            given = threading.Event()
            arena.client.get_children(folder, lambda _, given=given: given.set())
            paused, start = arena.client.get(pause)[0], time.monotonic()
            arena.client.set(pause, b"")
            if not given.wait(60):
                raise TimeoutError("no claim")
            times.append(1e3 * (time.monotonic() - start))
            arena.client.set(pause, paused)
        self.arena.zkq("queue", "resume", "default")
        return statistics.median(times)

    def change_leader(self):
        """Seconds from the moment when another dispatcher takes the lead until it has given a task to a worker. The old
        one comes back."""
        arena = self.arena
        old = arena.leader()
        other = next(one for one in arena.daemons if one.name.startswith("d") and one.alive() and one is not old)
        order(self.process, "flow 8000")
        time.sleep(1)
        # Each leader numbers claims above those of all before it.
        before = wait_until(lambda: max(map(claim_number, arena.claim_znodes()), default=0), 60, "a claim")
        old.terminate()
        first = wait_until(
            lambda: any(claim_number(claim) > before + 1e8 for claim in arena.claim_znodes()) and time.time(),
            60,
            "a new claim",
        )
        self.answer()
        led = re.findall(r"^(\S+)Z .*: elected leader$", other.log(), re.M)[-1]
        arena.dispatcher(old.name, extra=["--tree-memory=4G"])
        return first - datetime.datetime.fromisoformat(led + "+00:00").timestamp()


def claim_number(claim):
    """Of a znode that claims many tasks the first one's."""
    return int(claim.partition(":")[0].partition("-")[0])


def depth(table, quick):
    """Tasks wait, a worker takes them, and as many come as end."""
    steps, rates, claims, changes, replies = DEPTHS[: 2 if quick else 4], {}, {}, {}, {}
    with Arena(dispatchers=2) as arena, arena.deep(steps[-1]) as process:
        load, memory = Depth(arena, process), resident(arena.leader().pid)
        load.fill(steps[0])
        load.flow(3000 if quick else 20000)  # the servers' compiler has seen it
        for many in steps:
            load.fill(many)
            if many == steps[-1]:
                memory = resident(arena.leader().pid) - memory
            load.flow(2000)
            rates[many] = load.flow(5000)
            claims[many] = load.claim()
            changes[many] = load.change_leader()
            replies[many] = arena.ensemble.counters()["zk_max_client_response_size"]
    table.part("depth: tasks wait, one server")
    table.steps("waiting tasks", steps)
    table.add("tasks", rates, "/s")
    table.add("an idle worker has a task after", claims, "ms")
    table.add("a new leader has assigned a task after", changes, "s", most=2)
    table.add("largest reply so far", replies, "bytes")
    table.ratio(
        "tasks/s with %s waiting ÷ with 1,000" % format(steps[-1], ",d"), rates[steps[-1]] / rates[steps[0]], HIGHER
    )
    table.add("dispatcher's memory for each that waits", memory / steps[-1], "bytes")


def restart(table, quick):
    """Three servers with so many tasks: how long until one whose disk was lost, and until all, serve again; tickTime
    2000, initLimit 10, syncLimit 5."""
    steps, heaps, resyncs, restarts = DEPTHS[: 2 if quick else 4], {}, {}, {}
    with Arena(servers=3, workers=0) as arena, arena.deep(steps[-1]) as process:
        load, servers = Depth(arena, process), arena.ensemble
        heap = arena.heap()
        for many in steps:
            load.ask("fill", many)
            heaps[many] = (arena.heap() - heap) / many
            follower = next(server for server in servers.servers if server.mode() == "follower")
            servers.kill_server(follower)
            servers.forget(follower)
            start = time.monotonic()
            servers.start_server(follower)
            wait_until(follower.mode, 300, "the follower serves")
            resyncs[many] = time.monotonic() - start
            servers.halt()
            start = time.monotonic()
            servers.start(300)
            restarts[many] = time.monotonic() - start
    table.part("restart: tasks wait, three servers, time limits as Debian sets them")
    table.steps("waiting tasks", steps)
    table.add("all servers serve again after", restarts, "s")
    table.add("one that lost its disk serves again after", resyncs, "s")
    table.add("a server's heap for each task", heaps, "bytes")


def rolling_run(arena, many):
    """Runs a command on each worker in turn, and kills the leader half-way. Returns the seconds, the number of workers
    that were reached in their order and one at a time, and the seconds for the same on all workers at once."""
    ledger, begun = stories.Ledger(arena.folder, "rolling"), time.monotonic()
    (job,) = arena.submit(
        "--all-workers",
        "--rolling=1",
        "--timeout=120s",
        "--",
        "sh",
        "-c",
        'echo $ZKQ_WORKER >> "$0"; echo $ZKQ_WORKER >> "$0"',
        ledger.path,
    )
    arena.wait(lambda: len(ledger.lines()) >= many, 600, "half of the workers are done")
    os.kill(arena.leader_pid(), signal.SIGKILL)
    assert arena.zkq("wait", job, seconds=1200).returncode == 0
    seconds, lines = time.monotonic() - begun, ledger.lines()
    reached = sum(lines[2 * index : 2 * index + 2] == [["w%d" % (index + 1)]] * 2 for index in range(many))
    begun = time.monotonic()
    assert arena.zkq("submit", "--all-workers", "--wait", "true", seconds=1200).returncode == 0
    return seconds, reached, time.monotonic() - begun


def width(table, quick):
    """Real workers, each with a session, three processes and one slot."""
    steps, rates, served = WIDTHS[: 2 if quick else 4], {}, {}
    with Arena(workers=0) as arena:
        try:
            for many in steps:
                # A thousand workers must not delay the server and the dispatcher on the same machine.
                arena.grow(many, wrap="chrt --idle 0")
                # Three for each are enough to see that all are served; as long as it lasts, most of a thousand want a
                # processor.
                rates[many] = arena.load("tasks", 10000 if many <= 100 else 3 * many, *BATCHES, NOOP, 0)["rate"]
                served[many] = sum(arena.finished(worker) > 0 for worker in arena.workers())
            time.sleep(2)
            before, start = arena.worker_seconds(), time.monotonic()
            leader = processor_share(arena.leader().pid, 3 if quick else 10)
            used = (arena.worker_seconds() - before) / (time.monotonic() - start) / steps[-1]
            rolling_seconds, reached, together_seconds = rolling_run(arena, steps[-1])
            lost = sum(worker.log().count("session has expired") for worker in arena.workers())
        finally:
            arena.end_workers()
    table.part("width: workers on this machine")
    table.steps("workers", steps)
    table.add("no-op tasks", rates, "/s")
    table.add("workers that ran some of them", served, least=steps[-1])
    table.add("  sessions lost", lost, most=0)
    table.add("--all-workers --rolling 1, with a change of leader", rolling_seconds, "s")
    table.add("  workers that it reached in turn", reached, least=steps[-1], counted=True)
    table.add("--all-workers, all at once", together_seconds, "s")
    table.add("dispatcher's share of a processor when all are idle", leader, most=0.5)
    table.add("  a worker's, millionths", 1e6 * used)


def peers(table, quick):
    """Other queues, each with its own clients; between two looks at ours."""
    process, ratios = '{"argv":["/bin/true"]}', {"kazoo LockingQueue": 50, "Curator DistributedQueue, lockPath": 25}
    with Arena() as arena:
        ours = arena.alternate(quick, 3, noop=("tasks", *BATCHES, NOOP, 0), process=("tasks", *BATCHES, process, 0))
        command = [
            os.path.join(os.path.dirname(__file__), "peers.py"),
            "--json",
            "--zk=" + arena.ensemble.connect_string,
            "--folder=" + tempfile.gettempdir(),
            "--seconds=%d" % (2 if quick else 4),
        ]
        theirs = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)
        again = arena.alternate(True, 3, noop=("tasks", *BATCHES, NOOP, 0), process=("tasks", *BATCHES, process, 0))
    table.part("peers: whole cycles; those of Debian that are installed")
    rates = {name: (one["rate"] + again[name]["rate"]) / 2 for name, one in ours.items()}
    table.add("no-op tasks in batches of 100", rates["noop"], "/s")
    table.add("tasks /bin/true, output captured", rates["process"], "/s")
    for name, peer in theirs.items():
        starts = "process" in peer["guarantee"]
        table.add("%s: %s" % (name, peer["guarantee"]), peer["rate"], "/s")
        table.ratio(
            "zkq ÷ " + name,
            rates["process" if starts else "noop"] / peer["rate"],
            HIGHER,
            ratios.get(name, 1 if starts else None),
        )


def profile(table, quick):
    """Where the time of each process goes at full speed. Not in --all: it is for who wants to know why."""
    table.part("profile, by perf: share, object, function")
    with Arena() as arena, arena.busy():
        time.sleep(2 if quick else 25)
        for kind, (pid, *_) in arena.processes().items():
            if kind == "servers":
                continue  # Java's functions have no names for perf
            path = "%s/perf.%s" % (arena.folder, kind)
            subprocess.run(
                ["perf", "record", "-q", "-F", "997", "-p", str(pid), "-o", path, "--", "sleep", "5"], check=True
            )
            told = subprocess.run(
                ["perf", "report", "-q", "--stdio", "--sort=dso,symbol", "--percent-limit=1", "-i", path],
                stdout=subprocess.PIPE,
                text=True,
                check=True,
            ).stdout
            table.text(kind, [" ".join(line.split()) for line in told.splitlines() if line.strip()][:25])


PARTS = {
    "throughput": throughput,
    "ensemble": ensemble,
    "processes": processes,
    "latency": latency,
    "neighbour": neighbour,
    "depth": depth,
    "restart": restart,
    "failover": large.failover,
    "results": large.results,
    "schedules": large.schedules,
    "width": width,
    "wide": wide.wide,
    "realwork": realwork.realwork,
    "history": history.history,
    "growth": growth.growth,
    "array": arrays.array,
    "million": arrays.million,
    "console": timings.console,
    "timings": timings.timings,
    "peers": peers,
    "profile": profile,
}
ASKED_FOR = {"profile"}  # not in --all
