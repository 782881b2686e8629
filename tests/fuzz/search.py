#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Looks for inputs that break a fuzz target, in a build configured with --enable-fuzzing CC=clang.

usage: search.py BUILD TARGET|all [OPTION OF LIBFUZZER...]
       search.py --keep BUILD TARGET|all

The search starts from the corpus and from earlier findings, and saves new inputs in BUILD/found/TARGET. A failure
leaves BUILD/found/TARGET-crash-*. Without options, the search ends after 10^7 executions. --keep writes the smallest
inputs with the same total coverage to corpus/TARGET.found, which make check replays.
"""
import concurrent.futures
import os
import random
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
KEPT_BYTES = 24 * 1024  # of each target: enough for most of them, and the tree stays small

# The longest input that is worth trying, and the words that inputs are made of.
TARGETS = {
    "answer": (1000, "http"),
    "conf": (600, "conf"),
    "crontab": (600, "times"),
    "dump": (500, "json"),
    "duration": (64, "duration"),
    "history": (2000, "json"),
    "http": (1000, "http"),
    "json": (500, "json"),
    "message": (700, "json"),
    "method": (2500, "times"),
    "names": (300, "names"),
    "notify": (1000, "json"),
    "options": (400, "conf"),
    "record": (1000, "json"),
    "report": (1000, "json"),
    "table": (64, "terminal"),
    "tarball": (3072, "names"),
    "task": (1000, "json"),
    "terminal": (64, "terminal"),
    "times": (150, "times"),
    "txn": (4000, "names"),
    "variables": (300, "variables"),
    "where": (200, "names"),
    "wire": (500, "names"),
    "zone": (2000, "times"),
}
# The world of fuzz_method outlives an input, so leaks are found only at the end. Its inputs differ widely in cost.
MORE_OPTIONS = {
    "method": ["-detect_leaks=0", "-entropic_scale_per_exec_time=1", "-rss_limit_mb=1024", "-malloc_limit_mb=128"],
}


def unpack(packed, folder):
    """Of each input: its length, a newline, its bytes, a newline."""
    if not os.path.exists(packed):
        return
    with open(packed, "rb") as file:
        number = 0
        for line in iter(file.readline, b""):
            with open(os.path.join(folder, "kept%04d" % number), "wb") as single:
                single.write(file.read(int(line)))
            file.read(1)
            number += 1


def pack(folder, packed):
    """At most KEPT_BYTES; which of them is always the same choice."""
    inputs = []
    for name in sorted(os.listdir(folder)):
        with open(os.path.join(folder, name), "rb") as file:
            inputs.append(file.read())
    random.Random(1).shuffle(inputs)
    room, chosen = KEPT_BYTES, []
    for data in inputs:
        if len(data) + 8 <= room:
            chosen.append(data)
            room -= len(data) + 8
    with open(packed, "wb") as file:
        for data in sorted(chosen, key=lambda data: (len(data), data)):
            file.write(b"%d\n%s\n" % (len(data), data))
    return len(chosen), len(inputs)


def environment(build):
    """With a locale that has a decimal comma and other letters, where one can be made."""
    places = os.path.join(build, "found", "locale")
    if not os.path.exists(places + "/tr_TR.UTF-8") and shutil.which("localedef"):
        os.makedirs(places, exist_ok=True)
        subprocess.run(
            ["localedef", "-i", "tr_TR", "-f", "UTF-8", places + "/tr_TR.UTF-8"],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            check=False,
        )
    return dict(
        os.environ,
        LOCPATH=places + ":/usr/lib/locale",
        ASAN_OPTIONS="malloc_context_size=2:quarantine_size_mb=4:" + os.environ.get("ASAN_OPTIONS", ""),
    )


def search(build, target, options, told=subprocess.PIPE):
    """told: where to its output goes, if not here when it is over."""
    longest, words = TARGETS[target]
    found = os.path.join(build, "found", target)
    os.makedirs(found, exist_ok=True)
    unpack(os.path.join(HERE, "corpus", target + ".found"), found)
    command = [
        os.path.join(build, "tests/fuzz/fuzz_" + target),
        "-max_len=%d" % longest,
        "-dict=" + os.path.join(HERE, "words", words),
        "-artifact_prefix=%s-" % found,
        "-print_final_stats=1",
    ]
    command += MORE_OPTIONS.get(target, [])
    done = subprocess.run(
        command + (options or ["-runs=10000000"]) + [found, os.path.join(HERE, "corpus", target)],
        env=environment(build),
        stdout=told,
        stderr=subprocess.STDOUT,
        check=False,
    )
    print("== fuzz_%s\n%s" % (target, (done.stdout or b"").decode("utf-8", "replace")), flush=True)
    return done.returncode


def keep(build, target):
    found, least = (os.path.join(build, "found", target + end) for end in ("", ".least"))
    shutil.rmtree(least, ignore_errors=True)
    os.makedirs(least)
    subprocess.run(
        [os.path.join(build, "tests/fuzz/fuzz_" + target), "-set_cover_merge=1", least, found],
        env=environment(build),
        stderr=subprocess.DEVNULL,
        check=True,
    )
    print("%s: %d of %d inputs" % ((target,) + pack(least, os.path.join(HERE, "corpus", target + ".found"))))


def main(arguments):
    keeping = arguments[:1] == ["--keep"]
    arguments = arguments[keeping:]
    if len(arguments) < 2 or arguments[1] not in ["all", *TARGETS]:
        sys.exit(__doc__)
    build = os.path.abspath(arguments[0])
    # Every target has a corpus, so one that is missing from TARGETS is an error instead of being left out.
    corpora = sorted(entry.name for entry in os.scandir(os.path.join(HERE, "corpus")) if entry.is_dir())
    targets = corpora if arguments[1] == "all" else [arguments[1]]
    if keeping:
        for target in targets:
            keep(build, target)
        return 0
    if len(targets) == 1:
        return int(search(build, arguments[1], arguments[2:], told=None) != 0)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return int(any(list(pool.map(lambda target: search(build, target, arguments[2:]), targets))))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
