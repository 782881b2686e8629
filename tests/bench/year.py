#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes a year of history for one queue, in the files that zkq-store would have written.

usage: year.py SPACE QUEUE [RECORDS]      SPACE is the queue's directory in the store; default: a million records

Each segment has 500 records, and every fifth segment is one array job. One task in 50 has failed, and half of the
failed single tasks were retried. One task in 100 has had two attempts, and one in 10 has requested CPUs and a GPU.
The same arguments give the same records, except that the year ends yesterday.
"""
import collections
import concurrent.futures
import functools
import gzip
import os
import random
import sys
import time

FIRST_SEGMENT = 1000  # far beyond those of a new cluster
SEGMENT_RECORDS = 500
DAY_S = 86400
WORDS = "read wrote rows chunk frame sample converted checked skipped in of bytes ms".split()
LETTERS = "abcdefghijklmnopqrstuvwxyz0123456789"


@functools.cache
def make_output_lines():
    """Returns far more text than fits into the window of gzip."""
    source = random.Random(0)
    return [" ".join(source.choices(WORDS, k=4)) + " %d" % source.randrange(99999) for _ in range(50000)]


@functools.lru_cache(64)
def format_minute(minute):
    return time.strftime("%Y-%m-%dT%H:%M", time.gmtime(minute * 60))


def format_time(seconds):
    minute, ms = divmod(int(seconds * 1000), 60000)
    return "%s:%02d.%03dZ" % (format_minute(minute), ms // 1000, ms % 1000)


def begin_line(source, task):
    return '{"v":1,"id":"%s","result_hash":"%016x",' % (task, source.getrandbits(64))


def make_task(source, task, number, ended, name, user):
    """Returns the record of a task or member. number counts all records."""
    failed, attempts = number % 50 == 7, 2 if number % 100 == 3 else 1
    run = source.random() * 30
    cpu, worker = run * source.random(), "node%02d" % source.randrange(50)
    tail = "\\n".join(source.choices(make_output_lines(), k=30 if failed else 3))
    usage = ['"cpus":4,"resources":{"gpu":1}'] if number % 10 == 0 else []
    earlier = ""
    if attempts > 1:
        usage.append(f'"run_seconds":{run + 5:.3f},"cpu_seconds":{cpu + 1:.3f}')
        earlier = f'"attempts":[{{"attempt":1,"worker":"{worker}","state":"failed","exit":1,"run_seconds":5.0}}],'
    returned = f'{{"return":["out/{number}"]}}'
    return begin_line(source, task) + (
        f'"name":"{name}","state":"{"failed" if failed else "done"}","exit":{failed:d},"signal":null,'
        f'"attempt":{attempts},"fence":"00066410070a4d90{number:016x}","worker":"{worker}",'
        f'"started":"{format_time(ended - run)}","ended":"{format_time(ended)}","run_seconds":{run:.3f},'
        f'"cpu_seconds":{cpu:.3f},"max_rss_bytes":{source.randrange(99999) * 4096},"stdout_bytes":{len(tail)},'
        f'"stderr_bytes":0,"dropped_bytes":0,"log_complete":true,"files_bytes":{source.randrange(10**7)},'
        f'"files_sha256":"{source.getrandbits(256):064x}","tail":"{tail}",{earlier}"usage":{{{",".join(usage)}}},'
        f'"submitter":"{user}","submitted":"{format_time(ended - run - source.random() * 99)}",'
        f'"command":"./{name}.sh in/{number}.dat","by":"worker {worker}","at":"{format_time(ended + 0.1)}",'
        f'"{"task_excerpt" if failed else "return_spec"}":{returned}}}\n'
    )


def make_job(source, job, segment, started, ended, name, user):
    """Returns the record of the job that has all other records of a segment as its members."""
    size, failed = SEGMENT_RECORDS - 1, range(8, SEGMENT_RECORDS, 50)
    return begin_line(source, job) + (
        f'"name":"{name}","state":"failed","exit":null,"signal":null,"submitter":"{user}",'
        f'"submitted":"{format_time(started)}","by":"dispatcher d1","at":"{format_time(ended)}",'
        f'"job":{{"size":{size},"counts":{{"done":{size - len(failed)},"failed":{len(failed)}}},'
        f'"started":"{format_time(started)}","members":{{"failed":"{",".join(map(str, failed))}"}},'
        f'"data":{{"parts":[[{segment},1]],"numbers":"1-{size}"}}}},"task_excerpt":{{"name":"{name}"}}}}\n'
    )


def write_segment(space, queue, start, step_s, index):
    source, segment, first = random.Random(index), FIRST_SEGMENT + index, index * SEGMENT_RECORDS
    files = collections.defaultdict(list)

    def make_id():
        return "%s.%d.%s" % (queue, segment, "".join(source.choices(LETTERS, k=12)))

    def choose_owner():
        return source.choice(["convert", "train", "etl", "report"]), "user%d@desk" % source.randrange(12)

    job, job_owner = make_id() if index % 5 == 4 else None, choose_owner()
    ids = ["%s_%d" % (job, place + 1) if job else make_id() for place in range(SEGMENT_RECORDS)]
    for place, task in enumerate(ids):
        ended = start + (first + place) * step_s
        if job and place == SEGMENT_RECORDS - 1:
            line = make_job(source, job, segment, start + first * step_s, ended, *job_owner)
        else:
            line = make_task(source, task, first + place, ended, *(job_owner if job else choose_owner()))
        files[format_time(ended)[:10]].append(line)
        if not job and place % 100 == 7:
            files["retried"].append(begin_line(source, task) + '"retried_as":"%s"}\n' % ids[place + 1])

    directory = "%s/history/%d" % (space, segment)
    os.makedirs(directory, exist_ok=True)
    for day, lines in files.items():
        with open("%s/%s.0.jsonl.gz" % (directory, day), "wb") as file:
            file.write(gzip.compress("".join(lines).encode(), 6))
    return ids[0]


def write_year(space, queue, records):
    """Returns the first id of each segment, the oldest first."""
    start = (time.time() // DAY_S - 365) * DAY_S
    write = functools.partial(write_segment, space, queue, start, 365 * DAY_S / records)
    with concurrent.futures.ProcessPoolExecutor() as pool:
        return list(pool.map(write, range(records // SEGMENT_RECORDS), chunksize=50))


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    write_year(sys.argv[1], sys.argv[2], int(sys.argv[3]) if len(sys.argv) == 4 else 1000000)
