# SPDX-License-Identifier: Apache-2.0
"""zkq usage agrees with a ledger that the tasks write themselves."""
import collections
import csv
import datetime
import json
import os
import sys
import unittest
import zoneinfo

from harness import historyfiles, plantedhistory, stories
from harness.httpclient import Web
from harness.stories import Cluster

# Each attempt writes a line with the time that it has taken so far, which is a lower bound of its usage.
ATTEMPT = """
import os, sys, time
ledger, name, slots, gpus, failures, stay = sys.argv[1:]
began, attempt = time.monotonic(), int(os.environ["ZKQ_ATTEMPT"])
stays = attempt == int(stay)
while time.process_time() < (0.3 if stays else 0.03):
    pass
time.sleep(0.02)
with open(ledger, "a") as file:
    fields = os.environ["ZKQ_ID"], name, os.environ["ZKQ_WORKER"], slots, gpus
    file.write("%s %s %s %s %s " % fields + "%f %f\\n" % (time.monotonic() - began, time.process_time()))
if stays:
    time.sleep(1000)
sys.exit(attempt <= int(failures))
"""
Line = collections.namedtuple("Line", "id name worker slots gpus elapsed cpu")
HOURS = "slot_hours", "gpu_hours", "cpu_hours"
ROUNDING_S = 0.02  # of the totals in a result, for each attempt, and of hours with six decimals


def parse_time(text):
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


class Work:
    """Submits tasks that write to the ledger."""

    def __init__(self, cluster):
        self.cluster, self.ledger = cluster, stories.Ledger(cluster.folder)
        self.script = os.path.join(cluster.folder, "attempt.py")
        with open(self.script, "w", encoding="utf-8") as file:
            file.write(ATTEMPT)

    def submit(self, name, *options, slots=1, gpus=0, failures=0, stay=0):
        """The first attempts fail, as many as "failures". The attempt number "stay" runs until it is stopped."""
        words = (
            sys.executable,
            "-S",
            self.script,
            self.ledger.path,
            name,
            slots,
            gpus,
            failures,
            stay,
        )
        # The shell stays the parent, so that a signal leaves the CPU time with an orphan.
        command = " ".join(map(str, words)) + "; exit $?"
        (task,) = self.cluster.submit(
            "--name=" + name, "--cpus=%g" % slots, "--gpus=%d" % gpus, *options, "--shell", command
        )
        return task

    def lines(self):
        return [Line(*line[:3], *map(float, line[3:])) for line in self.ledger.lines()]

    def await_attempts(self, task, count=1):
        self.cluster.wait(lambda: sum(line.id == task for line in self.lines()) >= count, 120, "attempts of " + task)


class Usage(unittest.TestCase):
    maxDiff = None

    def run_zkq(self, cluster, *arguments, code=0):
        done = cluster.zkq(*arguments)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def usage(self, cluster, *options):
        reply = json.loads(self.run_zkq(cluster, "usage", "--json", *options).stdout)
        reply["groups"] = {group.pop("key"): group for group in reply["groups"]}
        reply["missing"] = {entry["code"]: entry.get("count") for entry in reply["missing"]}
        return reply

    def check_against_ledger(self, work, failures, *options):
        """Each task has used at least what its attempts wrote, and at most the time from its submission to its end."""
        lines = work.lines()
        ids = sorted({line.id for line in lines})
        tasks = json.loads(self.run_zkq(work.cluster, "show", "--json", *ids).stdout)["items"]
        lifetimes = {task["id"]: parse_time(task["ended"]) - parse_time(task["submitted"]) for task in tasks}
        last = {line.id: line for line in lines}
        for by in "name", "worker":
            groups = self.usage(work.cluster, "--by=" + by, *options)["groups"]
            self.assertEqual(set(groups), {getattr(line, by) for line in last.values()})
            for key, group in groups.items():
                own = {task for task, line in last.items() if getattr(line, by) == key}
                attempts = [line for line in lines if line.id in own]
                self.assertEqual((group["tasks"], group["failures"]), (len(own), len(own & failures)), key)
                slot, gpu, cpu = (group[name] * 3600 for name in HOURS)
                for seconds, factor in (slot, "slots"), (gpu, "gpus"):
                    least = sum(getattr(line, factor) * line.elapsed for line in attempts)
                    most = sum(getattr(last[task], factor) * lifetimes[task] for task in own)
                    self.assertTrue(least - ROUNDING_S <= seconds <= most + ROUNDING_S, (key, least, seconds, most))
                least, most = sum(line.cpu for line in attempts), sum(lifetimes[task] for task in own)
                self.assertTrue(least - ROUNDING_S <= cpu <= most + ROUNDING_S, (key, least, cpu, most))

    @stories.short
    def test_command(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            done = self.run_zkq(cluster, "usage")
            self.assertEqual(done.stdout, "")
            self.assertIn("no task ended from", done.stderr)
            ended = cluster.result(*cluster.submit('--name=a,"b"', "true"))["ended"]
            cluster.result(*cluster.submit("--name=c", "false"))
            cluster.submit("--restart=always", "sleep", "1000")
            cluster.wait(cluster.claims, 60, "the service runs")

            done = self.run_zkq(cluster, "usage", "--since=30d", "--by=name")
            header, *rows = done.stdout.splitlines()
            self.assertEqual(header.split(), "NAME TASKS FAILURES SLOT HOURS GPU HOURS CPU HOURS".split())
            self.assertEqual(
                sorted(row.split()[:3] for row in rows), [["(total)", "2", "1"], ['a,"b"', "1", "0"], ["c", "1", "1"]]
            )
            self.assertIn("1 service: not counted", done.stderr)

            done = self.run_zkq(cluster, "usage", "--by=name", "--csv", "--quiet")
            self.assertIn("1 service: not counted", done.stderr)
            rows = {row.pop("name"): row for row in csv.DictReader(done.stdout.splitlines())}
            self.assertEqual(
                {name: {field: float(text) for field, text in row.items()} for name, row in rows.items()},
                self.usage(cluster, "--by=name")["groups"],
            )
            self.assertEqual(self.usage(cluster, "--since=0", "-Q", "default")["total"]["tasks"], 2)
            second = ended[:19] + "Z"
            parts = [self.usage(cluster, option + second)["total"]["tasks"] for option in ("--until=", "--since=")]
            self.assertEqual(parts, [0, 2])

            for options, text in (
                (["--by=host"], "must be queue, user, name, worker, schedule or job"),
                (["--until=60d"], "--until must be later than --since, which is '30d'"),
                (["--step=week"], "must be day or month"),
                (["--step=day", "--since=2026-01-01T00:00Z", "--until=2026-02-01T00:00+01:00"], "one time zone"),
                (["--csv", "--json"], "cannot be combined"),
            ):
                self.assertIn(text, self.run_zkq(cluster, "usage", *options, code=64).stderr)
            self.assertNotEqual(cluster.zkq("usage", "-Q", "absent").returncode, 0)

    def test_steps_agree_with_the_calendar(self):
        """Tasks end every 20 minutes around the ends of months and changes of the clocks, of which one is at midnight."""
        utc = datetime.timezone.utc
        begin = datetime.datetime(2026, 3, 27, tzinfo=utc)
        tasks = [(n, begin + datetime.timedelta(minutes=20 * n)) for n in range(800)]
        keys = {
            "schedule": lambda n: "default/s%d" % (n % 3) if n % 3 else "",
            "job": lambda n: "j%d" % (n % 5) if n % 5 else "",
        }
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0).store()
            self.run_zkq(cluster, "queue", "set", "--keep-history=3000d", "default")
            files = collections.defaultdict(list)
            for n, end in tasks:
                members = {"schedule": keys["schedule"](n).partition("/")[2], "job_name": keys["job"](n)}
                members = {key: value for key, value in members.items() if value}
                members.update(at=end.isoformat(), submitter=("anna@desk", "annabel@desk")[n % 2])
                files[str(end.date())].append(plantedhistory.make_line("default.900.%012d" % n, "", **members))
            for day, lines in files.items():
                plantedhistory.plant(cluster, "900/%s.0" % day, *lines)

            for tz, options, zone in (
                ("Europe/Berlin", ["--since=2026-01-01"], "Europe/Berlin"),
                ("CET-1CEST,M3.5.0,M10.5.0/3", ["--since=0", "--user=anna"], "Europe/Berlin"),
                ("America/Santiago", ["--since=0"], "America/Santiago"),
                ("Europe/Berlin", ["--since=0", "--utc"], "UTC"),
                ("Europe/Berlin", ["--since=2026-01-01T00:00+05:45"], "Asia/Kathmandu"),
            ):
                cluster.environment["TZ"] = tz
                chosen = tasks[::2] if "--user=anna" in options else tasks
                for by, step, form in ("schedule", "day", "%Y-%m-%d"), ("job", "month", "%Y-%m"):
                    expected = collections.Counter(
                        (end.astimezone(zoneinfo.ZoneInfo(zone)).strftime(form), keys[by](n)) for n, end in chosen
                    )
                    done = self.run_zkq(cluster, "usage", "--csv", "--by=" + by, "--step=" + step, *options)
                    rows = [
                        ((row[step], row[by]), int(row["tasks"])) for row in csv.DictReader(done.stdout.splitlines())
                    ]
                    self.assertEqual(rows, sorted(expected.items()), (tz, options))
            table = self.run_zkq(cluster, "usage", "--since=0", "--utc", "--step=month").stdout
            self.assertEqual(
                [" ".join(line.split()[:3]) for line in table.splitlines()],
                ["MONTH QUEUE TASKS", "2026-03 default 360", "2026-04 default 440", "- (total) 800"],
            )

    def displace(self, cluster, tasks, check):
        """Floods the default queue until retention has removed the results of the tasks. Calls check() meanwhile."""

        def is_displaced():
            # The queue refuses tasks while the leader is making room.
            self.assertIn(cluster.zkq("submit", "--stream=-", text='{"noop":true}\n' * 400).returncode, (0, 75))
            cluster.wait(lambda: check() or not cluster.live(), 120, "the flood has ended")
            return not any(cluster.client.exists(cluster.result_path(task)) for task in tasks)

        cluster.wait(is_displaced, 120, "the results have left ZooKeeper")

    def test_agrees_with_ledger(self):
        """The figures are the same before, while and after the results move to the history, and also by URL."""
        with Cluster() as cluster:
            cluster.dispatcher("d1", extra=["--tree-memory=1M"])
            for name in "w1", "w2":
                cluster.worker(name, 4, extra=["--resource=gpu[0,1]"])
            cluster.ready(2).store()
            self.run_zkq(cluster, "queue", "set", "--keep-history=400d", "default")
            work = Work(cluster)
            quickly = "--retry-delay=1ms", "--retry-max-delay=1ms"
            moved = work.submit("moved", slots=2, stay=1)
            abandoned = work.submit("abandoned", "--retries=1", "--retry-delay=1h", slots=1.5, gpus=1, failures=1)
            service = work.submit("service", "--restart=always", *quickly, stay=3)
            failed = work.submit("failed", "--retries=1", *quickly, failures=2)
            others = [
                work.submit("twenty", "--retries=19", *quickly, slots=2, gpus=1, failures=19),
                work.submit("array", "--array=1-3", "--retries=1", *quickly, slots=0.5, gpus=1, failures=1),
            ]

            # A migration stops and requeues an attempt in the same way as a preemption.
            work.await_attempts(moved)
            (first,) = (line.worker for line in work.lines() if line.id == moved)
            self.run_zkq(cluster, "migrate", "--to=" + ("w2" if first == "w1" else "w1"), moved)
            work.await_attempts(service, 3)
            work.await_attempts(abandoned)
            cluster.wait(lambda: cluster.state(abandoned) == "waiting", 60, "the task waits for its retry")
            self.run_zkq(cluster, "wait", moved, *others)
            self.run_zkq(cluster, "wait", failed, code=1)
            self.assertLessEqual({"Running": 1, "Services": 1}.items(), self.usage(cluster)["missing"].items())
            self.run_zkq(cluster, "cancel", "--yes", abandoned, service)
            retried = self.run_zkq(cluster, "retry", failed).stdout.split()[0]
            for task in abandoned, service, retried:
                cluster.result(task, 120)

            self.assertEqual(sum(line.name == "twenty" for line in work.lines()), 20)
            self.check_against_ledger(work, {failed, retried})
            (user,) = self.usage(cluster, "--by=user")["groups"].items()
            self.assertEqual((user[0], user[1]["tasks"]), (cluster.result(failed)["submitter"].rpartition("@")[0], 9))

            until = "--until=" + self.usage(cluster)["time"]
            before = self.usage(cluster, "--by=name", until)["groups"]

            def check(*options):
                reply = self.usage(cluster, "--by=name", until, *options)
                self.assertEqual((reply["groups"], reply["missing"].keys() - {"Running"}), (before, set()))

            historyfiles.run_pass(cluster)
            check()
            self.displace(cluster, [moved, *others], check)
            check()
            self.check_against_ledger(work, {failed, retried}, until)
            web = Web(cluster)
            check("--url=%s/#key=%s" % (web.url, web.link_key))

    def test_periods_without_history(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1", extra=["--tree-memory=1M"])
            cluster.worker("w1", 4)
            cluster.ready(1).store()
            self.run_zkq(cluster, "queue", "set", "--keep-history=0", "default")
            self.displace(cluster, cluster.submit("--wait", "true"), lambda: None)
            self.assertIn("queue default: no history", self.run_zkq(cluster, "usage").stderr)

            self.run_zkq(cluster, "queue", "set", "--keep-history=400d", "default")
            cluster.wait(lambda: historyfiles.mark(cluster) and historyfiles.gaps(cluster), 120, "the store records")
            self.assertRegex(
                self.run_zkq(cluster, "usage").stderr,
                r"queue default: tasks that ended until \S+ may be missing, because the history was not being recorded",
            )
            last_gap = parse_time(historyfiles.gaps(cluster)[-1]["until"])
            cluster.wait(lambda: stories.wall_ms() / 1000 > last_gap + 0.01, 120, "the gap has ended")
            self.assertEqual(self.usage(cluster, "--since=now")["missing"], {})

    def test_lost_attempt_is_unknown(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready(1)
            work = Work(cluster)
            task = work.submit("lost", slots=2, stay=1)
            work.await_attempts(task)
            worker.kill()
            cluster.worker("w1")
            result = cluster.result(task, 120)
            self.assertEqual(result["usage"], {"cpus": 2, "unknown_attempts": 1})
            reply = self.usage(cluster)
            self.assertEqual(reply["missing"]["UnknownAttempts"], 1)
            self.assertAlmostEqual(reply["total"]["slot_hours"] * 3600, 2 * result["run_seconds"], delta=ROUNDING_S)

    @stories.slow
    def test_no_figures_without_the_store(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            store = cluster.ready(0).store()
            self.run_zkq(cluster, "queue", "create", "--keep-history=400d", "kept")
            self.run_zkq(cluster, "queue", "create", "other")
            cluster.wait(lambda: historyfiles.mark(cluster, "kept"), 120, "the store records")
            store.terminate()
            self.assertEqual(self.run_zkq(cluster, "usage", code=69).stdout, "")
            self.run_zkq(cluster, "usage", "-Q", "other")

    @stories.slow
    def test_preempted(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            work = Work(cluster)
            victim = work.submit("victim", "--preemptible", "-p", "1", slots=2, stay=1)
            work.await_attempts(victim)
            cluster.result(work.submit("urgent", "-p", "9", slots=2), 600)
            self.assertEqual(cluster.result(victim, 120)["attempt"], 2)
            self.check_against_ledger(work, set())
