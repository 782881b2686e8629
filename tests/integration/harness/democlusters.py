#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Prepared clusters for the tests of the web console, and for looking at the console by hand.

    tests/integration/harness/democlusters.py --build=BUILD [--allow-actions] office|day|large|empty

starts one of them, prints its environment and the link to the console, and keeps it running until Ctrl-C.

office  Real daemons and tasks: five queues, labelled workers, an array, a graph, a rolling run, schedules, a task with
        coloured output, and the five problems of PROBLEMS. Only the previous 24 hours are written as znodes.
day     A day of ordinary random work, and some running jobs; see workday.py.
large   100,000 tasks and 1,000 workers with names of 64 characters. All are znodes, and no daemon runs.
empty   A dispatcher and a worker, and no task.
"""
import argparse
import datetime
import itertools
import json
import logging
import math
import os
import signal
import sys
import time

if __name__ == "__main__":
    sys.path[0] = os.path.dirname(sys.path[0])  # the imports below start at tests/integration

from harness import clitree, conditions, stories
from harness.stories import OPTIONS, ROOT, Cluster

MINUTE, HOUR, DAY = 60, 3600, 86400
FOREVER = 30 * DAY  # the duration of a task that must not end during a test

# The problems of the office cluster, and the name of the object that has each.
PROBLEMS = {
    "missed schedule": "cert-renew",
    "task that fits nowhere": "gpu-train",
    "broken worker": "hb07",
    "forgotten pause": "thumbs",
    "import that always fails": "import-orders",
}

IMPORT_ORDERS = """echo "connecting to db1.example.org:5432"
echo "loading /srv/import/orders-$$.csv"
echo 'ERROR:  relation "orders_2026_12" does not exist' >&2
exit 2"""

# $1 is the number of seconds between two steps.
ETL_CLICKS = r"""printf '\033[1mclicks\033[0m: reading 24 partitions\n'
step=0
while :; do
    step=$((step + 1))
    printf 'partition %02d  \033[32mok\033[0m  %d rows\n' $((step % 24)) $((48000 + step * 137 % 9000))
    [ $((step % 5)) != 0 ] || printf '\033[33mwarning\033[0m: %d rows have no session id\n' $((step * 7 % 90)) >&2
    if [ $step -lt 30 ]; then sleep 0.02; continue; fi
    echo "hour 08, $((step % 100)) %" > "$ZKQ_MESSAGE_FILE"
    sleep "$1"
done"""


def iso(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.timezone.utc).isoformat(timespec="milliseconds")[:-6] + "Z"


def zkq(cluster, *arguments, text=None):
    """Runs a command that must succeed, and returns its output."""
    done = cluster.zkq(*arguments, text=text)
    if done.returncode != 0:
        raise AssertionError("zkq %s: exit %d: %s" % (" ".join(arguments), done.returncode, done.stderr))
    return done.stdout


def json_lines(tasks):
    return "".join(json.dumps(task) + "\n" for task in tasks)


def create_znodes(cluster, znodes):
    """Creates the znodes of a dictionary of paths and records, in its order and in few transactions."""
    items = list(clitree.with_labels(znodes).items())
    for start in range(0, len(items), 500):
        transaction = cluster.client.transaction()
        for path, record in items[start : start + 500]:
            ephemeral = path.endswith("/live-1") or path.startswith((ROOT + "/workers/", ROOT + "/candidates/"))
            transaction.create(path, clitree.encode(record), ephemeral=ephemeral)
        if errors := {type(result) for result in transaction.commit() if isinstance(result, Exception)}:
            raise AssertionError("cannot create the znodes: %r" % errors)


def plant_results(cluster, queues, count, failed):
    """Creates new queues whose deleted segments have count results, of which evenly spread ones have failed.

    The tasks are named task-0, task-1 and so on in the order of their ends. Stop the dispatchers first.
    """
    size, task = 500, {"v": 1, "argv": ["./convert"]}
    batches = range(0, count, size)
    tail = len(batches) // len(queues) + 1
    for queue in queues:
        path = "%s/queues/%s" % (ROOT, queue)
        parts = (
            "classes cursors done hooks inbox jobs keys logkeys moved pause requests retry schedules storekeys".split()
        )
        create_znodes(
            cluster,
            {
                path: {},
                **{path + "/" + name: b"" for name in parts},
                path + "/signing-key": clitree.SIGNING_KEY,
                path + "/tasks": {"v": 2, "tail": tail},
                **{"%s/%s/%d" % (path, name, tail): b"" for name in ("tasks", "done", "retry")},
            },
        )
    for index, first in enumerate(batches):
        queue, segment, now = queues[index % len(queues)], index // len(queues), clitree.now()
        parent, results = "%s/queues/%s/done/%d" % (ROOT, queue, segment), {}
        for number in range(first, min(first + size, count)):
            task_id = "%s.%d.r%011d" % (queue, segment, number)
            result = results["%s/r%011d" % (parent, number)] = {
                "id": task_id,
                "name": "task-%d" % number,
                "state": "done",
                "exit": 0,
                "attempt": 1,
                "worker": "w1",
                "run_seconds": 0.0,
                "started": now,
                "ended": now,
                "at": now,
                "log_complete": True,
            }
            if number * failed % count < failed:
                result.update(state="failed", exit=2, tail="error: no such table\n", task=clitree.signed(task_id, task))
        create_znodes(cluster, {parent: b"", **results})
        cluster.client.set(parent, clitree.encode({"v": 1, "count": len(results), "bytes": 300 * len(results)}))


def start_web(cluster, *options, port=0, name="web", **environment):
    """Starts zkq-web, and returns its Daemon with the additional attributes link, origin, port and key."""
    web = stories.Daemon(
        name,
        cluster.program("zkq-web")
        + ["--http-address=127.0.0.1:%d" % port, "--link-key-file=%s/web-key" % cluster.folder, *options],
        {**cluster.environment, "XDG_STATE_HOME": cluster.folder, **environment},
        cluster.folder,
    )
    cluster.daemons.append(web)
    web.link = cluster.wait(
        lambda: next((line for line in web.log().split("\n")[:-1] if "/#key=" in line), None),
        60,
        "zkq-web prints its link",
    )
    web.origin, _, web.key = web.link.partition("/#key=")
    web.port = int(web.origin.rpartition(":")[2])
    return web


class Office:
    """Fills a Cluster with a small company's workload. ids maps the name of each task or job to its id.

    Unless moving is true, every running task blocks, so that no figure changes once the constructor has returned.
    """

    QUEUES = ("default", "etl", "media", "reports", "thumbs")

    def __init__(self, cluster, moving=False):
        self.cluster, self.moving, self.ids = cluster, moving, {}
        self.now = int(time.time()) // MINUTE * MINUTE
        first = cluster.dispatcher("d1")
        cluster.ready(0)
        for queue in self.QUEUES[1:]:
            zkq(cluster, "queue", "create", queue)
        zkq(cluster, "queue", "set", "--max-running=5", "reports")
        self.start_workers()
        done, failed = self.run_short_tasks()
        # A leader does not expect others to write its cursors.
        first.terminate()
        self.write_schedules(done, failed)
        self.write_history()
        cluster.dispatcher("d1")
        cluster.ready(0)
        cluster.dispatcher("d2")
        self.submit_jobs()
        self.prepare_problems()
        self.wait_until_settled()

    def submit(self, name, *arguments, text=None):
        (self.ids[name],) = self.cluster.submit("--name=" + name, *arguments, text=text)
        return self.ids[name]

    def start_workers(self):
        for name, slots, queues, options in (
            ("app01", 4, "default,etl,reports", ["--label=zone=fra,role=app"]),
            ("app02", 4, "default,etl,reports", ["--label=zone=ams,role=app"]),
            ("gpu01", 8, "default,media,thumbs", ["--label=zone=fra,role=gpu", "--resource=gpu[0,1]"]),
            ("hb05", 2, "default,thumbs", ["--label=zone=fra,role=hbase"]),
            ("hb06", 2, "default", ["--label=zone=ams,role=hbase"]),
            (
                "hb07",
                2,
                "default",
                ["--label=zone=ams,role=archive", "--health-command=echo '/data is mounted read-only'; exit 1"],
            ),
        ):
            self.cluster.worker(name, slots, queues=queues, extra=[*options, "--http-address=127.0.0.1:0"])
        self.cluster.ready(6)

    def run_short_tasks(self):
        """Returns the result of a task that succeeded and that of a failed import."""
        done = self.submit("warm-cache", "--where=role==app", "echo", "412 pages cached")
        failed = self.submit("import-orders", "-Qetl", "--shell", IMPORT_ORDERS)
        other = self.submit(
            "send-invoices",
            "--where=role==app",
            "--shell",
            "echo 'sent 118 of 240'; echo 'error: smtp.example.org: connection timed out' >&2; exit 1",
        )
        self.cluster.result(other, 120)
        results = self.cluster.result(done, 120), self.cluster.result(failed, 120)
        self.cluster.client.delete(self.cluster.result_path(failed))
        return results

    def write_schedules(self, done, failed):
        """Creates the schedules. Their previous runs are copies of the two results, moved into the past."""

        def daily(seconds_ago):
            return time.strftime("%M %H * * *", time.gmtime(self.now - seconds_ago)), DAY, seconds_ago

        def hourly(seconds_ago):
            return time.strftime("%M * * * *", time.gmtime(self.now - seconds_ago)), HOUR, seconds_ago

        for queue, name, (times, period, ago), seconds, failures, unseen, options in (
            ("etl", "import-orders", hourly(10 * MINUTE), 40, 6, 0, ["--shell", IMPORT_ORDERS]),
            ("etl", "sync-customers", hourly(20 * MINUTE), 420, 0, 0, ["true"]),
            ("default", "cert-renew", daily(5 * HOUR), 12, 0, 1, ["--catch-up=none", "echo", "renewed"]),
            ("default", "db-vacuum", daily(10 * HOUR), 2400, 0, 0, ["true"]),
            ("default", "search-reindex", daily(17 * HOUR), 5400, 0, 0, ["true"]),
            ("reports", "nightly-report", daily(MINUTE), 3000, 0, 1, ["--file=-"]),
        ):
            zkq(
                self.cluster,
                "cron",
                "set",
                name,
                "-Q" + queue,
                "--at=" + times,
                "--tz=UTC",
                *options,
                text=self.report_stages(),
            )
            segment = min(self.cluster.children("%s/queues/%s/done" % (ROOT, queue)), key=int)
            key = self.cluster.client.get("%s/queues/%s/signing-key" % (ROOT, queue))[0]
            runs, znodes = [], {}
            # The dispatcher finds the last unseen runs overdue, and starts or misses them itself.
            for age in reversed(range(unseen, 20 if period == HOUR else 14)):
                due = self.now - ago - age * period
                task_id = "%s.%s.%s%04d" % (queue, segment, name.replace("-", "")[:8], age)
                length = round(seconds * (1 + math.sin(age) / 5))
                result = {
                    **(failed if age < failures else done),
                    "id": task_id,
                    "name": name,
                    "run_seconds": length,
                    "schedule": name,
                    "scheduled_time": iso(due),
                    "submitted": iso(due),
                    "started": iso(due + 1),
                    "ended": iso(due + 1 + length),
                    "at": iso(due + 1 + length),
                }
                if "task" in result:
                    result["task"] = clitree.signed(
                        task_id, {**result["task"], "schedule": name, "scheduled_time": iso(due)}, key
                    )
                znodes[self.cluster.result_path(task_id)] = result
                runs.append(
                    {
                        "at": iso(due),
                        "id": task_id,
                        "state": result["state"],
                        "ended": result["ended"],
                        "open": age < failures,
                    }
                )
            znodes["%s/queues/%s/cursors/%s" % (ROOT, queue, name)] = {
                "at": runs[-1]["at"],
                "id": runs[-1]["id"],
                "times": times,
                "zone": "UTC",
                "created": len(runs),
                "skipped": 0,
                "missed": 0,
                "done": max(run["ended"] for run in runs if not run["open"]),
                "last": runs,
            }
            create_znodes(self.cluster, znodes)
            self.ids[name] = runs[-1]["id"]

    def write_history(self):
        """Records a day with a busy night, and the failures of import-orders."""
        step_s, hours = 10 * MINUTE, {}
        current = self.now // step_s * step_s
        for start in range(current - DAY, current, step_s):
            age = (self.now - start) / HOUR
            load = 0.25 + 0.7 * math.exp(-(((age - 4) / 3) ** 2)) + 0.05 * math.sin(age * 5)
            queues = [
                {
                    "queue": queue,
                    "submitted": round(share * load),
                    "done": round(share * load),
                    "waiting": round(share * load * 4),
                }
                for queue, share in (("etl", 10), ("media", 60), ("reports", 25))
            ]
            queues[0]["failed"] = int(age < 6 and (self.now - 10 * MINUTE - start) % HOUR < step_s)
            hours.setdefault("%s/history/%s" % (ROOT, iso(start)[:13]), []).append(
                {"start": iso(start), "slots": 22, "slots_used": round(20 * load, 1), "queues": queues}
            )
        self.cluster.client.ensure_path(ROOT + "/history")
        for name in self.cluster.children(ROOT + "/history"):
            self.cluster.client.delete("%s/history/%s" % (ROOT, name))
        create_znodes(self.cluster, {path: {"steps": steps} for path, steps in hours.items()})

    def member(self, quick, seconds):
        """Returns the command of an array whose members up to the index quick end at once."""
        return [
            "sh",
            "-c",
            'echo "part $1"; [ "$1" -le %d ] || exec sleep %s'
            % (quick, "$((%d + $1 %% 7 * 9))" % seconds if self.moving else FOREVER),
            "sh",
            "{}",
        ]

    def report_stages(self):
        return json_lines(
            [
                {"label": "extract", "array": "1-6", "argv": self.member(6, 0)},
                {"label": "clean", "after": ["extract"], "array": "1-12", "argv": self.member(12, 0)},
                {"label": "aggregate", "after": ["clean"], "array": "1-400", "argv": self.member(14, 120)},
                {"label": "charts", "after": ["aggregate"], "array": "1-40", "argv": self.member(0, 60)},
                {"label": "tables", "after": ["aggregate"], "array": "1-24", "argv": self.member(0, 60)},
                {"label": "publish", "after": ["charts", "tables"], "argv": ["true"]},
            ]
        )

    def submit_jobs(self):
        step = str(3 if self.moving else FOREVER)
        self.submit("etl-clicks", "-Qetl", "--time-limit=12h", "sh", "-c", ETL_CLICKS, "sh", step)
        self.submit("media-transcode", "-Qmedia", "--array=1-1000", *self.member(30, 60))
        self.submit(
            "hbase-compact",
            "--all-workers",
            "--where=role==hbase",
            "--rolling=1",
            "sleep",
            str(HOUR if self.moving else FOREVER),
        )
        self.submit("purge-cdn", "--after=" + self.ids["media-transcode"], "true")
        self.submit("rotate-keys", "--start-at=6h", "true")

    def prepare_problems(self):
        """Adds the problems that the workers and the schedules do not have yet."""
        self.submit("gpu-train", "--gpus=4", "./train.py", "--epochs=90")
        zkq(self.cluster, "queue", "pause", "thumbs", "--reason=disk swap")
        self.submit("make-thumbnails", "-Qthumbs", "--array=1-120", "true")

    def wait_until_settled(self):
        cluster = self.cluster

        def cursor(queue, name):
            return cluster.record("%s/queues/%s/cursors/%s" % (ROOT, queue, name))

        cluster.wait(lambda: cursor("default", "cert-renew")["missed"], 120, "cert-renew is missed")
        previous = self.ids["nightly-report"]
        cluster.wait(lambda: cursor("reports", "nightly-report")["id"] != previous, 120, "nightly-report starts")
        self.ids["nightly-report"] = cursor("reports", "nightly-report")["id"]
        for name, count in ("nightly-report", 6 + 12 + 14), ("media-transcode", 30):
            queue, _, token = self.ids[name].split(".")
            path = "%s/queues/%s/jobs/%s" % (ROOT, queue, token)
            cluster.wait(
                lambda: cluster.record(path).get("counts", {}).get("done", 0) >= count,
                120,
                "the short members of %s are done" % name,
            )


class Large:
    """Writes a large tree into a Cluster that has no daemons. The test's own session keeps the workers alive.

    Each queue has an equal share of the tasks. Of each segment, 40 tasks run, 40 are done, 5 have failed, and the
    rest wait. ids maps "running", "waiting", "done" and "failed" to one such task, and "job" to a real array job.
    """

    SEGMENT_SIZE, RUNNING, DONE, FAILED = 500, 40, 40, 5
    QUEUES = ("default", "continuous-integration-artifacts", "media", "reports")
    CANDIDATE = "%s/candidates/%032x-n_%010d" % (ROOT, 0, 0)

    def __init__(self, cluster, tasks=100000, workers=1000, job_size=10000):
        self.cluster, self.ids = cluster, {}
        cluster.client.stop()
        cluster.client.close()
        cluster.client = cluster.connect(conditions.LONG_SESSION_S)
        self.workers = [self.long_name("worker-%04d-" % number) for number in range(workers)]
        self.claims = [0] * workers
        self.znodes = {ROOT: {"format": 2, "cluster": "aaaaaaaaaaaa", "fence": 1}}
        self.znodes.update(
            (ROOT + "/" + name, b"")
            for name in "assign candidates drain history limits queues retired roster store workers".split()
        )
        self.znodes[self.CANDIDATE] = {
            "name": self.long_name("dispatcher-"),
            "host": "host1",
            "boot": "b/1/2",
            "pid": 8,
            "start": 1,
            "at": clitree.now(),
            "ready": True,
        }
        for number, name in enumerate(self.workers):
            self.znodes.update(
                clitree.worker_znodes(
                    name,
                    slots=8,
                    queues=list(self.QUEUES),
                    labels={"zone": "zone-%d" % (number % 6), "rack": "rack-%02d" % (number % 40)},
                )
            )
        self.running = 0
        for queue in self.QUEUES:
            self.add_queue(queue, (tasks - job_size) // len(self.QUEUES) // self.SEGMENT_SIZE)
        for number in range(30):
            self.znodes.update(
                clitree.schedule_znodes(
                    self.long_name("schedule-%02d-" % number), "%d %d * * *" % (number, number % 24), ["true"]
                )
            )
        create_znodes(cluster, self.znodes)
        (self.ids["job"],) = cluster.submit("--name=" + self.long_name("array-"), "--array=1-%d" % job_size, "true")

    def report(self, workers, load=0):
        """Rewrites the leader's record and the reports of the workers with these numbers, in one transaction."""
        transaction = self.cluster.client.transaction()
        transaction.set_data(self.CANDIDATE, clitree.encode({**self.znodes[self.CANDIDATE], "at": clitree.now()}))
        for number in workers:
            path = "%s/assign/%s.aaaaaaaa" % (ROOT, self.workers[number % len(self.workers)])
            report = self.znodes[path]
            report["load"]["cpu_busy"] = 0.65 + 0.2 * load + number % 10 / 100
            transaction.set_data(path, clitree.encode({**report, "at": clitree.now()}))
        transaction.commit()

    @staticmethod
    def long_name(prefix):
        return (prefix + "with-a-very-long-and-descriptive-name-from-the-inventory-system-x")[:63] + "z"

    def add_queue(self, queue, segments):
        path = "%s/queues/%s" % (ROOT, queue)
        self.znodes[path] = {}
        self.znodes.update(
            ("%s/%s" % (path, name), b"")
            for name in "classes cursors done hooks inbox jobs keys logkeys moved requests retry schedules storekeys".split()
        )
        self.znodes[path + "/tasks"] = {"v": 2, "tail": segments + 1}
        self.znodes[path + "/pause"] = b""
        self.znodes[path + "/signing-key"] = clitree.SIGNING_KEY
        self.znodes["%s/classes/%s" % (path, clitree.class_hash(clitree.PLAIN_CLASS))] = clitree.PLAIN_CLASS
        for segment in range(1, segments + 2):
            self.znodes.update(("%s/%s/%d" % (path, name, segment), b"") for name in ("tasks", "done", "retry"))
            if segment <= segments:
                self.add_segment(queue, segment)

    def add_segment(self, queue, segment):
        path, now = "%s/queues/%s" % (ROOT, queue), time.time()
        class_hash = clitree.class_hash(clitree.PLAIN_CLASS)
        task = {
            "v": 1,
            "argv": ["./convert", "--input=/srv/" + self.long_name("file-")],
            "name": self.long_name("task-%d-" % segment),
            "at": iso(now - HOUR),
        }
        encoded = clitree.encode(task)
        for number in range(self.SEGMENT_SIZE + self.DONE + self.FAILED):
            token = "t%05dn%05d" % (segment, number)
            task_id = "%s.%d.%s" % (queue, segment, token)
            if number < self.SEGMENT_SIZE:
                name = "5.%s.-.%s-%010d" % (class_hash, token, number)
                self.znodes["%s/tasks/%d/%s" % (path, segment, name)] = encoded
                state = "running" if number < self.RUNNING else "waiting"
                if state == "running":
                    self.add_claim("%s:%d:%s" % (queue, segment, name))
            else:
                state = "done" if number < self.SEGMENT_SIZE + self.DONE else "failed"
                self.znodes["%s/done/%d/%s" % (path, segment, token)] = self.result(task_id, task, state, number, now)
            self.ids.setdefault(state, task_id)

    def add_claim(self, task):
        worker = self.running % len(self.workers)
        self.running += 1
        self.claims[worker] += 1
        self.znodes["%s/assign/%s.aaaaaaaa" % (ROOT, self.workers[worker])]["in_use"] = self.claims[worker]
        self.znodes[
            "%s/assign/%s.aaaaaaaa/%d:%s:1:%016x%016x"
            % (ROOT, self.workers[worker], self.claims[worker], task, 1, self.running)
        ] = b""

    def result(self, task_id, task, state, number, now):
        result = {
            "id": task_id,
            "name": task["name"],
            "state": state,
            "exit": 0,
            "attempt": 1,
            "run_seconds": 60.0,
            "worker": self.workers[number % len(self.workers)],
            "started": iso(now - number - 60),
            "ended": iso(now - number),
            "at": iso(now - number),
            "log_complete": True,
        }
        if state == "failed":
            result.update(
                {
                    "exit": 2,
                    "tail": "error: cannot open /srv/%s\n" % self.long_name("file-%d-" % number),
                    "task": clitree.signed(task_id, task),
                    "class": clitree.class_hash(clitree.PLAIN_CLASS),
                    "priority": 5,
                }
            )
        return result


def start_empty(cluster):
    cluster.dispatcher("d1")
    cluster.worker("w1", extra=["--http-address=127.0.0.1:0"])
    cluster.ready(1)


def start_day(cluster, seed=None):
    from harness.workday import Workday  # it imports this module

    day = Workday(cluster, seed)
    day.start_work()
    return day


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default=".", type=os.path.abspath, metavar="DIR", help="the build directory")
    parser.add_argument("--allow-actions", action="store_true", help="pass this option to zkq-web")
    parser.add_argument("kind", choices=("office", "day", "large", "empty"))
    parser.parse_args(namespace=OPTIONS)
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(0))
    Cluster.log_level = "info"
    with Cluster() as cluster:
        content = {
            "office": lambda _: Office(cluster, moving=True),
            "day": start_day,
            "large": Large,
            "empty": start_empty,
        }[OPTIONS.kind](cluster)
        ids = content.ids if content else {}
        print("export ZKQ_ZK=%s ZKQ_CONFIG=/dev/null" % cluster.ensemble.connect_string)
        print("".join("# %s: %s\n" % item for item in ids.items()) + "# logs: " + cluster.folder, flush=True)
        if os.path.exists(OPTIONS.build + "/zkq-web"):
            print("# console: " + start_web(cluster, *["--allow-actions"] * OPTIONS.allow_actions).link, flush=True)
        try:
            for second in itertools.count():
                time.sleep(1)
                if OPTIONS.kind == "large":
                    content.report(range(second * 10, second * 10 + 10), second // 100 % 2)
        except SystemExit:
            pass


if __name__ == "__main__":
    main()
