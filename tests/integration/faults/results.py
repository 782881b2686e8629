#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Prints a summary of fault runs, from the file that "run --resume" has written; see README.

    results.py OUTCOMES
"""
import collections
import json
import os
import statistics
import sys

if __name__ == "__main__":
    sys.path[0] = os.path.dirname(sys.path[0])  # the imports below start at tests/integration

from faults.kinds import KINDS


def read(path):
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file]


def ranges(numbers):
    """ "1-48, 101-220"."""
    found = []
    for number in sorted(numbers):
        if found and number == found[-1][1] + 1:
            found[-1][1] = number
        else:
            found.append([number, number])
    return ", ".join("%d" % a if a == b else "%d-%d" % (a, b) for a, b in found)


def total(outcomes, field):
    return sum(outcome.get(field, 0) for outcome in outcomes)


def sums(outcomes, field):
    found = collections.Counter()
    for outcome in outcomes:
        found.update(outcome.get(field, {}))
    return ", ".join("%s %d" % (word, count) for word, count in found.most_common())


def show_runs(outcomes):
    print("## Runs\n")
    print(
        "| commit | runs | seeds | valid | invalid | server | unknown |\n| --- | ---: | --- | ---: | ---: | ---: | ---: |"
    )
    commits = collections.OrderedDict()
    for outcome in outcomes:
        commits.setdefault(outcome["commit"], []).append(outcome)
    for commit, some in [*commits.items(), ("all", outcomes)]:
        count = collections.Counter(outcome["result"] for outcome in some)
        print(
            "| %s | %d | %s | %d | %d | %d | %d |"
            % (
                commit,
                len(some),
                ranges(outcome["seed"] for outcome in some) if commit != "all" else "",
                count["valid"],
                count["invalid"],
                count["server"],
                count["unknown"],
            )
        )
    walls = sorted(outcome["wall"] for outcome in outcomes)
    drains = sorted(outcome["drain"] for outcome in outcomes if "drain" in outcome)
    print(
        "\n*server*: a rule was violated, but transactions that a majority of the servers had written were later missing from their"
        " history: ZooKeeper 3.8.0 can lose committed data, so such a run allows no conclusion about zkq. *unknown*: fewer than three"
        " faults, or only one kind of fault, could be injected.\n"
    )
    print(
        "* %d tasks, at least %d per run; submission outcomes by task: %s; final states: %s"
        % (
            total(outcomes, "tasks"),
            min(outcome.get("tasks", 0) for outcome in outcomes if outcome["result"] == "valid"),
            sums(outcomes, "submits"),
            sums(outcomes, "states"),
        )
    )
    for field, words in (
        ("starts", "processes started according to the ledger"),
        ("cancels", "successful cancellations"),
        ("holds", "tasks held"),
        ("retried", "tasks retried by a user"),
        ("claims", "claims"),
        ("given_out_twice", "tasks assigned more than once"),
        ("revoked", "claims revoked"),
        ("returned", "claims returned"),
        ("restores", "restores of ZooKeeper"),
        ("leaders", "leaders"),
        ("refused_leader_multis", "rejected multis of leaders (deposed or too late)"),
        ("refused_worker_multis", "rejected multis of workers"),
        ("overlaps_excused", "overlaps explained by a stopped runner"),
    ):
        print(
            "* %s: %d, in %d runs"
            % (words, total(outcomes, field), sum(outcome.get(field, 0) > (field == "leaders") for outcome in outcomes))
        )
    print(
        "* verdicts of tests/audit: %s"
        % ", ".join(
            "%s %d" % item
            for item in collections.Counter(outcome.get("audit", "none") for outcome in outcomes).most_common()
        )
    )
    print(
        "* seconds per run: median %.1f, max %.1f, above 25: %d runs; from the end of the faults until no task is left: median %.1f, max %.1f\n"
        % (statistics.median(walls), walls[-1], sum(wall > 25 for wall in walls), statistics.median(drains), drains[-1])
    )


def show_kinds(outcomes):
    faults = [fault for outcome in outcomes for fault in outcome.get("faults", ())]
    print(
        "## Faults\n\n%d faults, %.1f per run. Median and max are the recovery time in ms, from the end of the fault to the next assignment. Other faults may have been active at that"
        " time.\n" % (len(faults), len(faults) / len(outcomes))
    )
    print("| fault | number in README | count | median | max |\n| --- | --- | ---: | ---: | ---: |")
    for name, kind in KINDS.items():
        mine = [fault for fault in faults if fault["kind"] == name]
        times = [fault["recovery_ms"] for fault in mine if fault.get("recovery_ms") is not None]
        print(
            "| %s | %s | %d | %s | %s |"
            % (
                name,
                ", ".join(kind.numbers),
                len(mine),
                "%d" % statistics.median(times) if times else "-",
                "%d" % max(times) if times else "-",
            )
        )
    alone = [
        fault["recovery_ms"]
        for outcome in outcomes
        for fault in last_faults(outcome)
        if fault.get("recovery_ms") is not None
    ]
    print(
        "\nRecovery time after the last fault of each run, when no other fault is active: median %d ms, max %d ms.\n"
        % (statistics.median(alone), max(alone))
    )


def last_faults(outcome):
    return sorted(outcome.get("faults", ()), key=lambda fault: fault["at"] + fault["seconds"])[-1:]


def show_pairs(outcomes):
    count = collections.Counter(pair for outcome in outcomes for pair in outcome.get("pairs", ()))
    kinds = len(KINDS)
    print(
        "## Pairs\n\n%d of the %d possible pairs occurred, %d times in total. Two faults form a pair if they overlap or are at most 2 s apart. Most frequent: %s.\n"
        % (
            len(count),
            kinds * (kinds + 1) // 2,
            sum(count.values()),
            "; ".join("%s (%d)" % item for item in count.most_common(12)),
        )
    )


def show_bad(outcomes):
    print("## Runs that were not valid\n")
    bad = [outcome for outcome in outcomes if outcome["result"] != "valid"]
    for outcome in bad:
        print(
            "* seed %d, commit %s: %s; %s. Faults: %s.%s"
            % (
                outcome["seed"],
                outcome["commit"],
                outcome["result"],
                (outcome["wrong"] or ["?"])[0][:300],
                ", ".join(fault["kind"] for fault in outcome.get("faults", ())),
                " Cause: %s." % outcome["cause"] if "cause" in outcome else "",
            )
        )
    print("none\n" if not bad else "")


def main():
    if len(sys.argv) != 2:
        sys.exit("usage: results.py OUTCOMES")
    outcomes = read(sys.argv[1])
    show_runs(outcomes)
    show_kinds(outcomes)
    show_pairs(outcomes)
    show_bad(outcomes)


if __name__ == "__main__":
    main()
