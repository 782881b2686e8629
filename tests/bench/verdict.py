# SPDX-License-Identifier: Apache-2.0
"""Compares the ratios of a benchmark with their baselines, for run, compare.py and executor.py.

A ratio is a figure of zkq divided by one that was measured alternately with it. Its baseline is what zkq has achieved,
and falling behind it is a failure. A goal is what zkq should achieve one day; goals that are not reached are only
listed.

Some ratios depend on the processor, so baselines.json has a section for each model. If this model has no baseline for a
ratio, that of the first section applies.
"""
import collections
import json
import math
import os
import statistics

BASELINES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "baselines.json")
TOLERANCE = 0.3
RUNS = 3
HIGHER, LOWER = "higher", "lower"  # which values of a ratio are better
RECORD_HELP = "run %d times, and write the median of each ratio to baselines.json for this processor" % RUNS

Ratio = collections.namedtuple("Ratio", "value better")
# One run of a benchmark. ratios: {name: Ratio}; missed_goals: a sentence for each
Run = collections.namedtuple("Run", "ratios missed_goals")


def read_processor_model():
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        return next(
            (line.partition(":")[2].strip() for line in file if line.startswith("model name")), os.uname().machine
        )


def is_acceptable(ratio, baseline):
    if ratio is None or not math.isfinite(ratio.value):
        return False
    if ratio.better == HIGHER:
        return ratio.value >= baseline * (1 - TOLERANCE)
    return ratio.value <= baseline * (1 + TOLERANCE)


def check(measure, baselines):
    """Calls measure() until each ratio has been acceptable once, at most RUNS times. Returns the failures and the last
    Run."""
    runs = [measure()]
    failures = [
        "%s has no baseline; record one with --record" % name for name in runs[0].ratios if name not in baselines
    ]

    def worse():
        return [
            name
            for name in runs[0].ratios
            if name in baselines and not any(is_acceptable(run.ratios.get(name), baselines[name]) for run in runs)
        ]

    while worse() and len(runs) < RUNS:
        runs.append(measure())
    for name in worse():
        values = ", ".join("%.3g" % run.ratios[name].value if name in run.ratios else "nothing" for run in runs)
        failures.append(
            "%s is more than %.0f %% worse than its baseline of %g in each run: %s"
            % (name, 100 * TOLERANCE, baselines[name], values)
        )
    return failures, runs[-1]


def record(measure, baselines):
    """Updates baselines, and returns the last Run."""
    runs = [measure() for _ in range(RUNS)]
    for name in runs[0].ratios:
        baselines[name] = float("%.3g" % statistics.median(run.ratios[name].value for run in runs))
    return runs[-1]


def judge(benchmarks, is_recording=False, path=BASELINES, out=None):
    """Runs benchmarks, which maps names to functions that return a Run. Prints the verdict, and returns the exit
    status."""
    with open(path, encoding="utf-8") as file:
        sections = json.load(file)
    model, first = read_processor_model(), next(iter(sections.values()))
    failures, missed_goals = [], []
    for name, measure in benchmarks.items():
        own = dict(sections.get(model, {}).get(name, {}))
        found, run = ([], record(measure, own)) if is_recording else check(measure, {**first.get(name, {}), **own})
        failures += ["%s: %s" % (name, text) for text in found]
        missed_goals += ["%s: %s" % (name, text) for text in run.missed_goals]
        if is_recording and own:
            sections.setdefault(model, {})[name] = own
            text = json.dumps(sections, indent=1, ensure_ascii=False, allow_nan=False)
            with open(path, "w", encoding="utf-8") as file:
                file.write(text + "\n")
    if missed_goals:
        print("\nGoals that are not reached, which is no failure:", *missed_goals, sep="\n  ", file=out)
    for text in failures:
        print("cause: " + text, file=out)  # tests/run repeats these lines in its summary
    if failures and model not in sections:
        print("cause: the baselines are not from this processor (%s); see tests/bench/RESULTS.md" % model, file=out)
    return 1 if failures else 0
