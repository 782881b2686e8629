# SPDX-License-Identifier: Apache-2.0
"""Fills a cluster with a history of ordinary random work, in which no problem is planted.

Real workers run every task, so its output can be read and it can be retried. The tasks end at once, and the times in
their results and the cluster's history are then rewritten. The times of output lines and submissions stay as they are.
"""
import collections
import dataclasses
import json
import math
import random
import time

from harness import clitree
from harness.democlusters import DAY, HOUR, MINUTE, create_znodes, iso, json_lines, zkq
from harness.stories import ROOT

QUEUES = ("default", "etl", "media", "reports")
WORKERS, SLOTS = ("app01", "app02", "app03", "app04"), 6
STEP_S = 10 * MINUTE  # of the cluster's history
RUNS_KEPT = 20  # in the cursor of a schedule

# stages: the label and the largest size of each; none for a single task. period_s: only for a schedule.
Kind = collections.namedtuple("Kind", "name queue seconds stages period_s", defaults=({}, 0))
SUBMITTED = (
    Kind("media-transcode", "media", 900, {"encode": 16}),
    Kind("make-thumbnails", "media", 400, {"resize": 12}),
    Kind("sales-report", "reports", 500, {"extract": 4, "aggregate": 8, "publish": 1}),
    Kind("etl-clicks", "etl", 600, {"fetch": 3, "transform": 8, "load": 1}),
    Kind("send-invoices", "default", 300),
    Kind("warm-cache", "default", 90),
)
SCHEDULED = (
    Kind("import-orders", "etl", 200, period_s=2 * HOUR),
    Kind("db-backup", "default", 2400, period_s=DAY),
    Kind("search-reindex", "default", 1500, period_s=12 * HOUR),
)
ERRORS = (
    "error: db1.example.org:5432: connection timed out",
    "OSError: [Errno 28] No space left on device",
    "error: storage.example.org: 503 Service Unavailable",
    "ERROR:  deadlock detected",
)

# Arguments: lines, the member's index, the index that fails, its error, and a file whose existence ends all failures.
SCRIPT = 'seq -f "batch %g processed" "$1"; [ "$2" != "$3" ] || [ -e "$5" ] || { echo "$4" >&2; exit 1; }'


@dataclasses.dataclass
class Run:
    kind: Kind
    start: float
    id: str = ""
    end: float = 0
    failed: bool = False


class Workday:
    """runs lists the submissions of the past, oldest first. failure_rate applies to each single task and each stage."""

    def __init__(self, cluster, seed=None, days=1, submissions=110, failure_rate=0.02, schedules=SCHEDULED):
        self.cluster, self.random, self.failure_rate = cluster, random.Random(seed), failure_rate
        self.now, self.ids = int(time.time()), {}
        self.steps = collections.defaultdict(lambda: collections.defaultdict(collections.Counter))  # by time and queue
        self.busy_s = collections.Counter()
        dispatcher = cluster.dispatcher("d1")
        cluster.ready(0)
        for queue in QUEUES[1:]:
            zkq(cluster, "queue", "create", queue)
        for name in WORKERS:
            cluster.worker(name, SLOTS, queues=",".join(QUEUES), extra=["--http-address=127.0.0.1:0"])
        cluster.ready(len(WORKERS))
        self.runs = self.plan(days, submissions, schedules)
        for run in self.runs:
            run.id = self.submit(run.kind, self.random_command)
            run.failed = cluster.result(run.id, 120)["state"] != "done"
        open(cluster.folder + "/repaired", "wb").close()
        dispatcher.terminate()  # a leader does not expect others to write its znodes
        for run in self.runs:
            self.backdate(run)
        for kind in schedules:
            self.write_schedule(kind)
        self.write_history()
        cluster.dispatcher("d1")
        cluster.ready(len(WORKERS))

    def plan(self, days, submissions, schedules):
        """Most work is submitted around noon."""
        minutes = range(self.now - days * DAY, self.now - 10 * MINUTE, MINUTE)
        weights = [1.4 - math.cos(2 * math.pi * minute / DAY) for minute in minutes]
        runs = [
            Run(self.random.choice(SUBMITTED), start) for start in self.random.choices(minutes, weights, k=submissions)
        ]
        for kind in schedules:
            runs += [Run(kind, due) for due in range(self.now - self.now % kind.period_s, minutes[0], -kind.period_s)]
        return sorted(runs, key=lambda run: run.start)

    def random_command(self, size, index):
        failing = self.random.randint(1, size) if self.random.random() < self.failure_rate else 0
        return [
            "sh",
            "-c",
            SCRIPT,
            "sh",
            str(math.ceil(self.random.lognormvariate(4, 1.5))),
            index,
            str(failing),
            self.random.choice(ERRORS),
            self.cluster.folder + "/repaired",
        ]

    def submit(self, kind, command, *options, scale=1):
        """command(size, index) returns the arguments of a stage or a single task."""
        stages = []
        for label, largest in kind.stages.items():
            size = self.random.randint(math.ceil(scale * largest / 2), scale * largest)
            stages.append(
                {
                    "label": label,
                    "array": "1-%d" % size,
                    "argv": command(size, "{}"),
                    "after": [stage["label"] for stage in stages[-1:]],
                }
            )
        return self.cluster.submit(
            "--name=" + kind.name,
            "--queue=" + kind.queue,
            *options,
            *(["--file=-"] if stages else ["--", *command(1, "1")]),
            text=json_lines(stages),
        )[0]

    def start_work(self):
        """Submits jobs that run for some minutes."""

        def command(_, index):
            return ["sh", "-c", 'echo "part $1"; sleep $((3 + $1 * 7 % 9))', "sh", index]

        for kind in SUBMITTED:
            if kind.stages:
                self.ids[kind.name] = self.submit(kind, command, "--max-running=5", scale=self.random.randint(2, 6))

    def backdate(self, run):
        """The members of a stage start together, when the stage before it has ended."""
        run.end = stage_start = run.start
        members = [run.id]
        if run.kind.stages:
            items = json.loads(zkq(self.cluster, "status", "--members", "--json", run.id))["items"]
            members = [item["id"] for item in items if "member" in item]
        stage = None
        for member in members:
            result = self.cluster.result(member)
            if result.get("name") != stage:
                stage, stage_start = result.get("name"), run.end
            seconds = run.kind.seconds * self.random.lognormvariate(0, 0.5) if "started" in result else 0
            end = min(stage_start + seconds, self.now)
            run.end = max(run.end, end)
            if run.kind.period_s:
                result.update(schedule=run.kind.name, scheduled_time=iso(run.start))
            self.rewrite(member, result, stage_start, end)
            if seconds:
                self.count(run, result["state"], stage_start, end)
        if run.kind.stages:
            self.rewrite(run.id, self.cluster.result(run.id), run.start, run.end)

    def rewrite(self, task_id, result, start, end):
        times = {
            "submitted": iso(start),
            "started": iso(start),
            "ended": iso(end),
            "at": iso(end),
            "run_seconds": round(end - start, 3),
        }
        result.update((key, value) for key, value in times.items() if key in result)
        if "job" in result:
            result["job"]["started"] = iso(start)
        self.cluster.client.set(self.cluster.result_path(task_id), clitree.encode(result))

    def count(self, run, state, start, end):
        self.steps[run.start // STEP_S * STEP_S][run.kind.queue]["submitted"] += 1
        self.steps[end // STEP_S * STEP_S][run.kind.queue][state] += 1
        for step in range(int(start) // STEP_S * STEP_S, int(end), STEP_S):
            self.busy_s[step] += min(end, step + STEP_S) - max(start, step)

    def write_schedule(self, kind):
        times = "0 0 * * *" if kind.period_s == DAY else "0 */%d * * *" % (kind.period_s // HOUR)
        zkq(
            self.cluster,
            "cron",
            "set",
            kind.name,
            "--queue=" + kind.queue,
            "--at=" + times,
            "--tz=UTC",
            "--",
            *self.random_command(1, "1"),
        )
        runs = [
            {"at": iso(run.start), "id": run.id, "state": self.cluster.result(run.id)["state"]}
            for run in self.runs
            if run.kind == kind
        ]
        create_znodes(
            self.cluster,
            {
                "%s/queues/%s/cursors/%s"
                % (ROOT, kind.queue, kind.name): {
                    "at": runs[-1]["at"],
                    "times": times,
                    "zone": "UTC",
                    "created": len(runs),
                    "skipped": 0,
                    "missed": 0,
                    "last": runs[-RUNS_KEPT:],
                }
            },
        )

    def write_history(self):
        hours, slots = collections.defaultdict(list), SLOTS * len(WORKERS)
        for start in range((self.now - DAY) // STEP_S * STEP_S, self.now - STEP_S, STEP_S):
            hours["%s/history/%s" % (ROOT, iso(start)[:13])].append(
                {
                    "start": iso(start),
                    "slots": slots,
                    "slots_used": min(slots, round(self.busy_s[start] / STEP_S, 1)),
                    "queues": [{"queue": queue, **counts} for queue, counts in self.steps[start].items()],
                }
            )
        for name in self.cluster.children(ROOT + "/history"):
            self.cluster.client.delete("%s/history/%s" % (ROOT, name))
        create_znodes(self.cluster, {path: {"steps": steps} for path, steps in hours.items()})
        # Whatever the workers have counted beyond these totals appears in the current step.
        totals = [
            {"queue": queue, **sum((step[queue] for step in self.steps.values()), collections.Counter())}
            for queue in QUEUES
        ]
        current = {"start": iso(time.time() // STEP_S * STEP_S), "slots": 0, "slots_used": 0, "queues": totals}
        self.cluster.client.set(ROOT + "/history", clitree.encode({"steps": [current]}))
