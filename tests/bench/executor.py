#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares zkq.Executor.map on two slots with ProcessPoolExecutor(2), for 10,000 calls of 1 ms of CPU time each.

usage: BUILD/zkq dev --slots 2 -- tests/bench/executor.py [ROUNDS]

The contenders take turns, and each time includes starting and shutting down the executor. The exit status is 1 if
zkq.Executor with its default chunk size takes more than twice as long as the faster setting of the process pool.
"""
import concurrent.futures
import os
import statistics
import sys
import time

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


def main():
    if zkq.Client().call("queue.list", queue="default")["items"][0]["slots"] != 2:
        sys.exit("the cluster must have two slots; use zkq dev --slots 2")
    contenders = {
        "ProcessPoolExecutor(2), chunksize 1 (default)": lambda: measure(make_pool),
        "ProcessPoolExecutor(2), chunksize 250": lambda: measure(make_pool, chunksize=250),
        "zkq.Executor, libzkq": lambda: measure(zkq.Executor),
        "zkq.Executor, HTTP": lambda: measure(lambda: zkq.Executor(client=zkq.Client(os.environ["ZKQ_WEB_URL"]))),
    }
    rounds = [[run() for run in contenders.values()] for _ in range(int(sys.argv[1]) if sys.argv[1:] else 3)]
    times = list(zip(*rounds))
    medians = [statistics.median(seconds) for seconds in times]
    print(f"{'':46} median s   range s     /default /chunked")
    for name, seconds, median in zip(contenders, times, medians):
        print(f"{name:46} {median:8.2f}   {min(seconds):.2f}-{max(seconds):.2f}   "
              f"{median / medians[0]:8.2f} {median / medians[1]:8.2f}")
    return max(medians[2:]) > TARGET_RATIO * min(medians[:2])


if __name__ == "__main__":
    sys.exit(main())
