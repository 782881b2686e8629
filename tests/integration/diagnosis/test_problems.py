# SPDX-License-Identifier: Apache-2.0
"""zkq status, zkq doctor, the console and the metrics report the same problems, however many results there are."""
import collections
import json
import re
import time
import unittest

from harness import browser, daemonhttp, democlusters, stories
from harness.democlusters import DAY, iso, zkq
from harness.stories import QUEUE, Cluster

QUEUES = ("etl", "media", "sales")
SEEN_BY_LEADER = [
    ("ServiceCrashing", "api"),
    ("ScheduleInvalid", "broken"),
    ("NoMatch", "train"),
    ("NoMatch", "on-drained"),
    ("QueueUnserved", "media"),
    ("WorkerUnhealthy", "sick"),
    ("QueuePaused", "sales"),
]
PLANTED = SEEN_BY_LEADER + [
    ("ScheduleFailed", "import"),
    ("JobFailed", "pipeline"),
    ("JobFailed", "convert"),
    ("TaskFailed", "backup"),
    ("TaskFailed", "task-N"),
    ("ScheduleMissed", "audit"),
]


def fail_with(message):
    return ["sh", "-c", "echo 'error: %s' >&2; exit 2" % message]


def status_problems(cluster):
    return json.loads(zkq(cluster, "status", "--json", "--count=1"))["problems"]


def summarize(problems):
    return sorted((row["code"], re.sub(r"\d+", "N", row["subject"])) for row in problems)


def start_daemons(cluster):
    cluster.dispatcher("d1")
    cluster.worker("w1", 4)
    cluster.ready(1)


def run_to_end(cluster, *arguments, **options):
    task = cluster.submit(*arguments, **options)[0]
    cluster.zkq("wait", task)
    return task


class Problems(unittest.TestCase):
    maxDiff = None

    def plant(self, cluster, results):
        """Returns the ids of the failures by name. One in a hundred of the results has failed, all for one cause."""
        first = cluster.dispatcher("d1")
        cluster.ready(0)
        first.terminate()
        democlusters.plant_results(cluster, QUEUES, results, results // 100)
        times = time.strftime("%M %H * * *", time.gmtime(time.time() - DAY / 2))
        zkq(cluster, "cron", "set", "audit", "--at=" + times, "--tz=UTC", "--catch-up=none", "true")
        zkq(cluster, "cron", "set", "import", "--at=@yearly", "-Qetl", *fail_with("login refused"))
        democlusters.create_znodes(
            cluster,
            {
                QUEUE + "/schedules/broken": {},
                QUEUE
                + "/cursors/audit": {
                    "at": iso(time.time() - DAY),
                    "times": times,
                    "zone": "UTC",
                    "created": 1,
                    "skipped": 0,
                    "missed": 0,
                },
            },
        )
        cluster.dispatcher("d1", extra=["--tree-memory=1G", "--http-address=127.0.0.1:0"])
        cluster.worker("w1", 4, queues="default,etl,sales")
        cluster.worker("resting")
        cluster.worker("sick", extra=["--health-command=echo read-only; exit 1"])
        cluster.ready(3, 120)
        cluster.wait(
            lambda: any("read-only" in row["detail"] for row in status_problems(cluster)),
            60,
            "the health command has failed",
        )
        zkq(cluster, "worker", "drain", "resting")
        cluster.wait(lambda: "draining" in zkq(cluster, "worker", "list").lower(), 60, "the worker is drained")
        zkq(cluster, "queue", "pause", "sales")
        zkq(cluster, "cron", "run", "import")
        stages = democlusters.json_lines(
            [
                {"label": "extract", "argv": ["true"]},
                {"label": "transform", "after": ["extract"], "argv": fail_with("bad row")},
                {"label": "load", "after": ["transform"], "argv": ["true"]},
            ]
        )
        ids = {
            name: cluster.submit("--name=" + name, *arguments, text=stages)[0]
            for name, *arguments in (
                ("pipeline", "-Qetl", "--file=-"),
                ("convert", "--array=1-3", *fail_with("unknown codec")),
                ("backup", "--shell", "test -e %s/repaired || { echo disk full; exit 1; }" % cluster.folder),
                ("api", "--restart=always", "--retry-delay=100ms", *fail_with("port in use")),
                ("train", "--cpus=64", "true"),
                ("on-drained", "--where=worker==resting", "true"),
                ("unserved", "-Qmedia", "true"),
                ("paused", "-Qsales", "true"),
            )
        }
        for name in "pipeline", "convert", "backup":
            cluster.result(ids[name], 120)
        cluster.wait(lambda: len(status_problems(cluster)) >= len(PLANTED), 60, "the problems are listed")
        self.assertEqual(summarize(status_problems(cluster)), sorted(PLANTED))
        return ids

    def check_commands_and_metrics(self, cluster):
        problems = status_problems(cluster)
        findings = json.loads(cluster.zkq("doctor", "--json").stdout)["items"]
        self.assertEqual(
            [(item["code"], item["object"], item["value"]) for item in findings if item["check"] == "problems"],
            [(row["code"], row["title"], row["detail"]) for row in problems],
        )
        self.assertIn("error", [row["level"] for row in problems])
        self.assertEqual([item["code"] for item in findings if item["level"] == "error"], [], "the setup is sound")
        status, doctor = zkq(cluster, "status", "--count=1"), zkq(cluster, "doctor")
        self.assertRegex(status, r"\A%d problems need attention" % len(PLANTED))
        self.assertEqual(re.findall(r"(?m)^(?:ok|note) +\S+ ([^,\n]*)", doctor), ["without the command conf"])
        observations = re.findall(r"(?m)^warning +queue .*?: (.*)", doctor)
        self.assertEqual(len(observations), len(set(observations)), doctor)
        for row in problems:
            self.assertEqual([text.count("%(title)s: %(detail)s\n" % row) for text in (status, doctor)], [1, 1], row)
        address = cluster.record("%s/candidates/%s" % (cluster.root, cluster.candidates()[0]))["http"]

        def counts():
            return {
                name.split('"')[1]: value
                for name, value in daemonhttp.metrics_of(address).items()
                if name.startswith("zkq_problems{") and value
            }

        cluster.wait(
            lambda: counts() == collections.Counter(code for code, _ in SEEN_BY_LEADER), 60, "the metrics agree"
        )
        return problems

    def test_stages_of_a_successful_pipeline(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            with open(cluster.folder + "/pipeline", "w", encoding="ascii") as file:
                file.write(
                    '{"label":"extract","array":"1-2","argv":["true"]}\n{"label":"load","after":["extract"],"argv":["true"]}\n'
                )
            job = cluster.zkq("submit", "--wait", "--file", file.name).stdout.strip()
            self.assertRegex(
                zkq(cluster, "show", job), r"Stages +extract: 2 of 2 done\n +load: 1 of 1 done; after extract\n"
            )

    def test_causes_and_remedies(self):
        with Cluster() as cluster:
            ids = self.plant(cluster, 300)
            self.check_commands_and_metrics(cluster)
            self.assertRegex(
                zkq(cluster, "show", ids["pipeline"]),
                r"(?s)Stages +extract: 1 of 1 done\n +transform: 0 of 1 done, 1 failed; after extract\n"
                r" +load: 0 of 1 done, 1 skipped; after transform\n.*1 FAILED \(exit 2\).*\n +error: bad row",
            )
            self.assertIn("  3 FAILED: convert\n    error: unknown codec\n", zkq(cluster, "status", "--failed"))
            self.assertIn("error: bad row", zkq(cluster, "status", "-o", "error", ids["pipeline"]))

            open(cluster.folder + "/repaired", "wb").close()
            for row in status_problems(cluster):
                if row["subject"] == "backup":
                    zkq(cluster, *row["command"][1:], "--wait")
                elif row["command"][1] == "retry":
                    zkq(cluster, "dismiss", "--yes", *row["command"][2:])
            self.assertEqual(
                summarize(status_problems(cluster)), sorted(SEEN_BY_LEADER + [("ScheduleMissed", "audit")])
            )

    def test_proposed_retry_continues_pipelines(self):
        with Cluster() as cluster:
            start_daemons(cluster)
            command = ["cat", cluster.folder + "/repaired"]
            stages = democlusters.json_lines(
                [{"label": "extract", "argv": command}, {"label": "load", "after": ["extract"], "argv": ["true"]}]
            )
            jobs = [run_to_end(cluster, "--file=-", text=stages) for _ in range(3)]
            run_to_end(cluster, *command)
            open(command[1], "wb").close()
            zkq(cluster, "retry", "--wait", "--members", "--state=failed", jobs[0])
            (problem,) = status_problems(cluster)
            zkq(cluster, *problem["command"][1:], "--wait")
            self.assertEqual(status_problems(cluster), [])
            loads = json.loads(zkq(cluster, "status", "--json", "--members", "--state=done", "--name=load"))
            self.assertEqual(len(loads["items"]), 3)

    def test_proposed_retry_omits_dismissed_failures(self):
        with Cluster() as cluster:
            start_daemons(cluster)
            job = run_to_end(cluster, "--array=1-2", *fail_with("down"))
            dismissed, *others = [run_to_end(cluster, *fail_with("down")) for _ in range(3)]
            zkq(cluster, "dismiss", job, dismissed)
            (problem,) = status_problems(cluster)
            items = json.loads(zkq(cluster, *problem["command"][1:], "--json"))["items"]
            self.assertCountEqual([item["id"] for item in items], others)
            self.assertEqual(len(zkq(cluster, "retry", dismissed).split()), 1)

    def test_invalid_inbox_entries_are_dismissed(self):
        with Cluster() as cluster:
            start_daemons(cluster)
            for data in b"", b"garbage", b"garbage":
                cluster.client.create(QUEUE + "/inbox/t-", data, sequence=True)
            cluster.wait_ended(3, 30)
            for problem in status_problems(cluster):
                self.assertEqual(problem["action"]["method"], "task.dismiss")
                zkq(cluster, *problem["command"][1:], "--yes")
            self.assertEqual(status_problems(cluster), [])

    def test_causes_of_a_job(self):
        with Cluster() as cluster:
            start_daemons(cluster)
            job = run_to_end(
                cluster, "--array=1-2", "-j1", "sh", "-c", "test {} = 1 && echo no input || echo no licence; exit 1"
            )
            self.assertEqual(
                [row["detail"] for row in status_problems(cluster)],
                ["exit 1: no input; 2 tasks; not all with this error"],
            )
            self.assertIn("no input", zkq(cluster, "status", "-o", "error", job))
            self.assertNotIn("unknown cause", zkq(cluster, "show", job))
            cluster.client.delete("%s/done/0/%s_2" % (QUEUE, job.split(".")[-1]))
            for arguments in ("show", job), ("status", "--failed"):
                self.assertIn("  1 with an unknown cause", zkq(cluster, *arguments))
            job = run_to_end(cluster, "--array=1-2", "--retries=1", "--retry-delay=100ms", *fail_with("down"))
            zkq(cluster, "dismiss", job)
            self.assertRegex(zkq(cluster, "show", job), r"(?s)Failures:\n  2 FAILED.*\n +error: down")

    def test_schedules_with_one_cause_are_all_named(self):
        with Cluster() as cluster:
            start_daemons(cluster)
            for name in "east", "west":
                zkq(cluster, "cron", "set", name, "--at=@yearly", "--name=backup", *fail_with("down"))
                cluster.zkq("wait", zkq(cluster, "cron", "run", name).strip())
            self.assertEqual(
                ["%(title)s: %(detail)s" % row for row in status_problems(cluster)],
                ["A run of west and 1 other failed: exit 2: error: down; 2 tasks; also east"],
            )

    def test_dismissal_in_a_job_that_has_not_failed(self):
        with Cluster() as cluster:
            start_daemons(cluster)
            for cancel in False, True:
                (job,) = cluster.submit("--array=1-2", "sh", "-c", "test {} = 2 && exec sleep 600")
                cluster.zkq("wait", job + "[1]")
                if cancel:
                    zkq(cluster, "cancel", job)
                self.assertEqual(len(status_problems(cluster)), 1)
                zkq(cluster, "dismiss", job)
                self.assertEqual(status_problems(cluster), [])

    def test_proposed_retry_repairs_scheduled_jobs(self):
        with Cluster() as cluster:
            start_daemons(cluster)
            for name in "east", "west":
                zkq(cluster, "cron", "set", name, "--at=@yearly", "--array=1-2", "cat", cluster.folder + "/repaired")
                cluster.zkq("wait", zkq(cluster, "cron", "run", name).strip())
            open(cluster.folder + "/repaired", "wb").close()
            (problem,) = status_problems(cluster)
            zkq(cluster, *problem["command"][1:], "--wait")
            self.assertEqual(status_problems(cluster), [])

    @stories.slow
    def test_100000_results(self):
        browser.skip_unless_installed()
        with Cluster(own_server=True) as cluster:
            self.plant(cluster, 100000)
            problems = self.check_commands_and_metrics(cluster)
            self.assertEqual([row["count"] for row in problems if row["subject"].startswith("task-")], [1000])
            with browser.Browser() as page:
                page.sign_in(democlusters.start_web(cluster).link)
                page.visit("/?all=1")

                def shown():
                    # On a busy machine, the checks in the background may also find that ZooKeeper is slow.
                    return [row[:2] for row in page.rows(".problems") if len(row) > 1 and "Problem with" not in row[0]]

                page.wait(
                    lambda: shown() == [[row["title"], row["detail"]] for row in problems], "the console agrees", 300
                )
