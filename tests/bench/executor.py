#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares zkq.Executor.map on two slots with ProcessPoolExecutor(2), for 10,000 calls of 1 ms of CPU time each.

usage: BUILD/zkq dev --slots 2 -- tests/bench/executor.py [--record] [ROUNDS]

The contenders take turns, and each time includes starting and shutting down the executor. The exit status is 1 if
a ratio has fallen behind its baseline; see verdict.py. The goal is that zkq.Executor with its default chunk size takes
at most twice as long as the faster setting of the process pool.
"""
import argparse
import concurrent.futures
import os
import statistics
import sys
import time

import verdict
import zkq

CALLS = 10_000
CALL_S = 0.001
TARGET_RATIO = 2


def compute(number):
    end = time.thread_time() + CALL_S
    while time.thread_time() < end:
        pass
    return number * number


def measure(make_executor, **options):
    start = time.perf_counter()
    with make_executor() as executor:
        results = list(executor.map(compute, range(CALLS), **options))
    seconds = time.perf_counter() - start
    assert results == [number * number for number in range(CALLS)]
    return seconds


def make_pool():
    return concurrent.futures.ProcessPoolExecutor(2)


def compare(count):
    contenders = {
        "ProcessPoolExecutor(2), chunksize 1 (default)": lambda: measure(make_pool),
        "ProcessPoolExecutor(2), chunksize 250": lambda: measure(make_pool, chunksize=250),
        "zkq.Executor, libzkq": lambda: measure(zkq.Executor),
        "zkq.Executor, HTTP": lambda: measure(lambda: zkq.Executor(client=zkq.Client(os.environ["ZKQ_WEB_URL"]))),
    }
    rounds = [[run() for run in contenders.values()] for _ in range(count)]
    times = list(zip(*rounds))
    medians = [statistics.median(seconds) for seconds in times]
    print(f"{'':46} median s   range s     /default /chunked")
    for name, seconds, median in zip(contenders, times, medians):
        print(
            f"{name:46} {median:8.2f}   {min(seconds):.2f}-{max(seconds):.2f}   "
            f"{median / medians[0]:8.2f} {median / medians[1]:8.2f}"
        )
    ratios = {
        f"{ours} ÷ {pool} pool": verdict.Ratio(seconds / pool_seconds, verdict.LOWER)
        for ours, seconds in zip(("libzkq", "http"), medians[2:])
        for pool, pool_seconds in zip(("default", "chunked"), medians[:2])
    }
    return verdict.Run(
        ratios,
        [
            f"{name} is {ratio.value:.2f}; the goal is {TARGET_RATIO}"
            for name, ratio in ratios.items()
            if ratio.value > TARGET_RATIO
        ],
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rounds", nargs="?", type=int, default=3)
    parser.add_argument("--record", action="store_true", help=verdict.RECORD_HELP)
    options = parser.parse_args()
    if zkq.Client().call("queue.list", queue="default")["items"][0]["slots"] != 2:
        sys.exit("the cluster must have two slots; use zkq dev --slots 2")
    return verdict.judge({"executor": lambda: compare(options.rounds)}, options.record)


if __name__ == "__main__":
    sys.exit(main())
