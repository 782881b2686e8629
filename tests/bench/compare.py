#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the CPU time of zkq.Executor, Dask and ProcessPoolExecutor, on two slots or processes each.

usage: BUILD/zkq dev --slots 2 -- PYTHON tests/bench/compare.py [--rounds N] [--backends LIST] [--record]
                                                                   [PROGRAM]...

PYTHON needs numpy and distributed. The backends take turns, and each run is a new client process. Its CPU time includes
the start of that process, and what the servers and workers of its backend have used meanwhile. Dask's workers are
already running. The exit status is 1 if a ratio of zkq to Dask has fallen behind its baseline; see verdict.py.
"""
import argparse
import concurrent.futures
import functools
import os
import subprocess
import sys
import time

import numpy as np

import verdict

# The goals for the ratio of zkq's CPU time to Dask's. The other programs show what zkq pays for its design.
TARGETS = {"sweep": None, "submit-200": 1, "submit-10000": 1, "returns": None, "map": 1, "serial": None}
SETTLE_S = 1  # the servers finish uploads and release memory after the client has ended
DASK_SERVER = """
import distributed, sys
with distributed.LocalCluster(n_workers=2, threads_per_worker=1, dashboard_address=None) as cluster:
    print(cluster.scheduler_address, flush=True)
    sys.stdin.read()
"""


def score(data, alpha):
    return float(np.abs(data - alpha).mean() + np.abs(data + alpha).mean())


def square(number):
    return number * number


def simulate(seed):
    return np.random.default_rng(seed).random(625_000)  # 5 MB


def open_executor(backend, dask_address):
    if backend == "pool":
        return concurrent.futures.ProcessPoolExecutor(2)
    if backend == "dask":
        import distributed

        return distributed.Client(dask_address)
    import zkq

    return zkq.Executor(client=zkq.Client(os.environ["ZKQ_WEB_URL"] if backend == "http" else None))


def run_program(program, executor, is_dask):
    submit = functools.partial(executor.submit, pure=False) if is_dask else executor.submit

    def run_map(function, items):
        if is_dask:
            return executor.gather(executor.map(function, items, pure=False))
        return list(executor.map(function, items))

    if program == "sweep":
        data = np.random.default_rng().random(6_250_000)  # 50 MB, which no cache has from an earlier run
        shared = executor.scatter(data, broadcast=True) if is_dask else data
        futures = [submit(score, shared, alpha) for alpha in np.linspace(0, 1, 64).tolist()]
        assert [future.result() for future in futures][-1] == score(data, 1)
    elif program == "returns":
        assert np.array_equal(run_map(simulate, range(100))[-1], simulate(99))
    elif program == "map":
        assert run_map(square, range(10_000)) == list(map(square, range(10_000)))
    elif program == "serial":
        assert all(submit(square, number).result() == square(number) for number in range(20))
    else:
        numbers = range(int(program.partition("-")[2]))
        futures = [submit(square, number) for number in numbers]
        assert [future.result() for future in futures] == list(map(square, numbers))


def read_cpu_seconds(pid):
    """Returns the CPU time of a process and its living and ended descendants, except for this process and its own."""
    import psutil

    try:
        process = psutil.Process(pid)
        children = [child.pid for child in process.children() if child.pid != os.getpid()]
        return sum(process.cpu_times()[:4]) + sum(map(read_cpu_seconds, children))
    except psutil.NoSuchProcess:
        return 0


def measure(program, backend, server_pid, dask_address):
    """Returns the CPU time of the client, that of everything, and the elapsed time of the program itself."""

    def read():
        client = sum(os.times()[2:4])
        return np.array([client, client + (read_cpu_seconds(server_pid) if server_pid else 0)])

    before = read()
    elapsed = subprocess.check_output([sys.executable, __file__, "--run", backend, dask_address, program])
    time.sleep(SETTLE_S)
    return *(read() - before), float(elapsed)


def compare(program, options, dask_pid, address):
    servers = {"pool": None, "dask": dask_pid, "libzkq": os.getppid(), "http": os.getppid()}
    backends, run = options.backends.split(","), verdict.Run({}, [])
    rounds = [[measure(program, one, servers[one], address) for one in backends] for _ in range(options.rounds)]
    medians = dict(zip(backends, np.median(rounds, axis=0)))
    for backend, (client, total, elapsed) in medians.items():
        ratio = total / medians["dask"][1] if "dask" in medians else np.nan
        print(f"{program:13} {backend:7} {total:7.2f} {client:9.2f} {elapsed:10.2f} {ratio:11.2f}", flush=True)
        if backend in ("libzkq", "http") and "dask" in medians:
            run.ratios[f"{backend} ÷ Dask"] = verdict.Ratio(float(ratio), verdict.LOWER)
            if ratio > (TARGETS[program] or np.inf):
                run.missed_goals.append(f"{backend} ÷ Dask is {ratio:.2f}; the goal is {TARGETS[program]}")
    return run


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="*", help=", ".join(TARGETS))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--backends", default="pool,dask,libzkq,http")
    parser.add_argument("--record", action="store_true", help=verdict.RECORD_HELP)
    parser.add_argument("--run", nargs=2, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.run:
        with open_executor(*options.run) as executor:
            start = time.perf_counter()
            run_program(options.programs[0], executor, options.run[0] == "dask")
            print(time.perf_counter() - start)
        return 0
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", DASK_SERVER], text=True, **pipes) as dask:
        address = dask.stdout.readline().strip()
        print("program       backend   CPU s  (client)  elapsed s  CPU / Dask")
        return verdict.judge(
            {
                "compare " + program: functools.partial(compare, program, options, dask.pid, address)
                for program in options.programs or TARGETS
            },
            options.record,
        )


if __name__ == "__main__":
    sys.exit(main())
