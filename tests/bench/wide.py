# SPDX-License-Identifier: Apache-2.0
"""The part of tests/bench/run that measures short commands on many workers.

Each worker gets only a few tasks, so hardly any request or wake-up is shared between tasks. CPU time and context
switches show which kind of process has become more expensive, and depend less on other load than the elapsed time does.
"""
import collections
import glob
import os
import statistics

from arena import Arena, family

TRUE = '{"argv":["true"]}'
BATCH = 100
ROUNDS = 2  # the server and the workers are cold in the first


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def list_processes(arena):
    """Returns the kind of each process of the cluster, by process id."""
    kinds = {pid: kind for kind, pids in arena.processes().items() for pid in pids}
    for worker in arena.workers():
        for pid in family(worker.pid):
            kinds.setdefault(pid, read("/proc/%d/comm" % pid).strip().replace("zkq-", ""))
    return kinds


def read_usage(kinds):
    """Returns the CPU time in microseconds and the context switches so far, each by kind of process."""
    cpu_us, switches = collections.Counter(), collections.Counter()
    for pid, kind in kinds.items():
        for path in glob.glob("/proc/%d/task/*/schedstat" % pid):
            try:
                cpu_ns, _, time_slices = map(int, read(path).split())
            except OSError:
                continue  # the thread has exited
            cpu_us[kind] += cpu_ns / 1000
            switches[kind] += time_slices
        if kind == "runner":
            children_ticks = read("/proc/%d/stat" % pid).rpartition(")")[2].split()[13:15]
            cpu_us["command"] += 1e6 * sum(map(int, children_ticks)) / os.sysconf("SC_CLK_TCK")
    return cpu_us, switches


def run_round(arena, count):
    """Submits count tasks at once. Returns the result of Arena.load(), and read_usage() per task."""
    kinds = list_processes(arena)
    before = read_usage(kinds)
    result = arena.load("tasks", count, 1, BATCH, count, TRUE, 0)
    return result, *(
        {kind: (end[kind] - start[kind]) / count for kind in end} for start, end in zip(before, read_usage(kinds))
    )


def medians(rows):
    return {key: statistics.median(row[key] for row in rows) for key in rows[0]}


def wide(table, quick):
    workers, count = (30, 500) if quick else (300, 5000)
    with Arena(workers=0) as arena:
        try:
            arena.grow(workers)
            results, cpu_us, switches = zip(*(run_round(arena, count) for _ in range(ROUNDS)))
        finally:
            arena.end_workers()
    table.part("wide: %s x true on %d workers of one slot" % (format(count, ",d"), workers))
    table.steps("round", range(1, ROUNDS + 1))
    for what, key in ("from submit to the last result, s", "seconds"), ("requests per task", "requests"):
        table.add(what, {number: result[key] for number, result in enumerate(results, 1)})
    table.note("CPU time per task, µs", **medians(cpu_us))
    table.note("context switches per task", **medians(switches))
