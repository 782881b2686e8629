# SPDX-License-Identifier: Apache-2.0
"""Checks the start times of tasks that have a start time or dependencies, or that a schedule created.

The check uses the task payloads, not the conditions and cursors that zkq maintains for them.
"""
import collections
import datetime

SLACK_MS = 100  # a leader knows the servers' clock from the time of a write, and the answer takes a moment
WAITS = ("after", "after_any", "after_fail")
NOT_FAILURES = ("done", "cancelled", "skipped")
EVERY_SECOND = "each-second"  # the schedule of this name makes up for every instant, and its tasks may overlap; those of others never do

Task = collections.namedtuple(
    "Task", "id payload created_ms claim end"
)  # claim: its first one, or None; end: an End, or None
End = collections.namedtuple("End", "state zxid wall_ms")


def ms_of(text):
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp() * 1000


def judge_times(task):
    at, by = task.payload.get("start_at"), task.payload.get("start_by")
    if at and task.claim and task.claim.wall_ms < ms_of(at) - SLACK_MS:
        yield "early: %s was assigned %d ms before %s" % (task.id, ms_of(at) - task.claim.wall_ms, at)
    if task.end and task.end.state == "expired" and (not by or task.end.wall_ms < ms_of(by) - SLACK_MS):
        yield "early: %s has expired before its time, %s" % (task.id, by)


def judge_waits(task, tasks):
    def states(field, zxid):
        """The states of the named tasks at that zxid; None for those that had not ended."""
        ends = [tasks[other].end for other in task.payload.get(field, ()) if other in tasks]
        return [end.state if end and end.zxid <= zxid else None for end in ends]

    def impossible(zxid):
        rescued = states("after_fail", zxid)
        return any(state not in (None, "done") for state in states("after", zxid)) or (
            rescued and all(state in NOT_FAILURES for state in rescued)
        )

    if task.claim and (impossible(task.claim.zxid) or any(None in states(field, task.claim.zxid) for field in WAITS)):
        yield "after: %s was assigned, and the tasks that it waits for had not ended as it asks" % task.id
    if task.end and task.end.state == "skipped" and not impossible(task.end.zxid):
        yield "after: %s is skipped, and could have started" % task.id


def judge_schedule(name, made):
    made = sorted(made, key=lambda task: task.payload["scheduled_time"])
    for task in made:
        if task.created_ms < ms_of(task.payload["scheduled_time"]) - SLACK_MS:
            yield "schedule: %s of %s was made before %s" % (task.id, name, task.payload["scheduled_time"])
    for task, later in zip(made, made[1:]):
        apart_ms = ms_of(later.payload["scheduled_time"]) - ms_of(task.payload["scheduled_time"])
        if apart_ms == 0:
            yield "schedule: %s has two tasks for %s" % (name, task.payload["scheduled_time"])
        elif name == EVERY_SECOND and apart_ms != 1000:
            yield "schedule: %s has no task for the second after %s" % (name, task.payload["scheduled_time"])
    started = [task for task in made if task.claim and name != EVERY_SECOND]
    for task, later in zip(started, started[1:]):
        if not task.end or task.end.zxid > later.claim.zxid:
            yield "schedule: %s of %s was assigned before %s had ended" % (later.id, name, task.id)


def judge(tasks):
    """tasks: {id: Task}. What is wrong, as sentences."""
    wrong, schedules = [], collections.defaultdict(list)
    for task in tasks.values():
        wrong += [*judge_times(task), *judge_waits(task, tasks)]
        if "schedule" in task.payload:
            schedules[task.payload["schedule"]].append(task)
    return wrong + [text for name, made in schedules.items() for text in judge_schedule(name, made)]


def figures(tasks):
    """How many of each kind there were: a run without any has shown nothing of it."""
    kinds = {"timed": ("start_at", "start_by"), "waited": WAITS, "scheduled": ("schedule",)}
    return {
        kind: sum(any(field in task.payload for field in fields) for task in tasks.values())
        for kind, fields in kinds.items()
    }
