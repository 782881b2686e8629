# SPDX-License-Identifier: Apache-2.0
"""A stage with skip-on can report that there is nothing to do. Its job succeeds without the stages that need it."""
import json
import os
import re
import subprocess
import sys
import unittest

from harness import inbox, stories
from harness.conditions import daily
from harness.daemonhttp import metrics_of
from harness.manpages import python_environment
from harness.stories import Cluster
from harness.userdir import Client
from schedules.test_runs import days_ago, zone_at_noon

# The stages look at files in the directory DIR. "check" has something to do only while the file "data" exists.
PIPELINE = """name: sales
stages:
  fetch: {shell: 'echo rows >raw.txt', return: raw.txt}
  check:
    receive: fetch
    skip-on: 99
    retries: 2
    retry-delay: 100ms
    shell: 'echo asked >>DIR/asked; echo partial >day.txt; test -e DIR/data || exit 99'
    return: day.txt
  load: {receive: check, array: 1-2, shell: 'echo load{} >{}.out', return: '{}.out'}
  report: {receive: load, shell: 'cat *.out >report.txt', return: report.txt}
  side:
    shell: 'while test -e DIR/wait; do sleep 0.05; done; test ! -e DIR/bad-side; echo side >side.txt'
    return: side.txt
  end: {final: true, shell: 'echo failed=$ZKQ_JOB_FAILED; test ! -e DIR/bad-end'}
"""
SKIPPED = dict.fromkeys(["check", "load[1]", "load[2]", "report"], ("skipped", "NothingToDo"))
DONE = ("done", None)
EMPTY_DAY = {"fetch": DONE, **SKIPPED, "side": DONE, "end": DONE}
REASON = "nothing to do for check, load, report"

DOWNLOAD = """import sys, warnings, zkq
with warnings.catch_warnings(record=True) as caught:
    warnings.simplefilter("always")
    task = zkq.Client().task(sys.argv[1])
    print([path.name for path in task.download("python")], list(task.files()), caught[0].message)
"""


def write_pipeline(client, text=PIPELINE):
    client.write("p.yaml", text.replace("DIR", client.directory))


def list_members(client, job):
    """Returns the state and the reason code of each member, by its name."""
    items = json.loads(client.zkq("show", "--json", job + "[*]").stdout)["items"]
    return {item["member_name"]: (item["state"], item.get("reason_code")) for item in items}


def await_skipped(client, job):
    def are_skipped():
        return list_members(client, job).items() >= SKIPPED.items()

    client.cluster.wait(are_skipped, 60, "the stages are skipped")


class SkipOn(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.leader = self.cluster.dispatcher("d1")
        self.cluster.worker("w1", 4)
        self.cluster.ready(1)
        self.client = Client(self.cluster, "desk")
        self.zkq = self.client.zkq
        write_pipeline(self.client)

    def show(self, task):
        return json.loads(self.zkq("show", "--json", task).stdout)["items"][0]

    def python(self, script, *arguments):
        environment = {**self.cluster.environment, **python_environment()}
        done = subprocess.run(
            [sys.executable, "-c", script, *arguments],
            cwd=self.client.directory,
            env=environment,
            capture_output=True,
            text=True,
            check=False,
        )
        return done.stdout + done.stderr

    def expect_ended(self, address, metric, skipped):
        self.cluster.wait(lambda: metrics_of(address).get(metric % "skipped") == skipped, 30, metric)
        self.assertEqual(metrics_of(address)[metric % "failed"], 0)

    def test_empty_day(self):
        self.client.write("report.txt", "yesterday\n")
        done = self.zkq("run", "-q", "--on-done=touch " + self.client.path("hook"), "p.yaml")
        self.assertEqual(done.stdout, "failed=0\n")
        self.assertRegex(done.stderr, "DONE: 3 done, 4 skipped.*; " + REASON)
        self.assertIn("warning: the files of report were not written", done.stderr)
        self.assertEqual((self.client.read("report.txt"), self.client.read("side.txt")), ("yesterday\n", "side\n"))
        self.assertFalse(os.path.exists(self.client.path("day.txt")))
        self.assertEqual(self.client.read("asked"), "asked\n")

        job = self.show("sales")
        self.assertEqual((job["state"], job["reason_code"], job["reason"]), ("done", "NothingToDo", REASON))
        job = job["id"]
        self.assertEqual(list_members(self.client, job), EMPTY_DAY)
        self.assertEqual(self.show(job + "/load[1]")["reason"], "check had nothing to do")
        self.assertRegex(self.zkq("show", job + "/check").stdout, r"Skip on +99")
        self.assertEqual(json.loads(self.zkq("status", "--failed", "--json").stdout)["items"], [])
        self.cluster.wait(lambda: os.path.exists(self.client.path("hook")), 30, "the hook has run")
        worker = self.cluster.record(stories.ROOT + "/workers/w1")["log"]
        leader = self.cluster.record(stories.ROOT + "/candidates/" + self.cluster.candidates()[0])["http"]
        self.expect_ended(worker, 'zkq_worker_tasks_finished_total{result="%s"}', 1)
        self.expect_ended(leader, 'zkq_tasks_finished_total{queue="default",result="%s"}', 4)

        for option in "--force", "--apply":
            self.assertIn(REASON, self.zkq("get", "-q", option, job).stderr)
        self.assertIn(": nothing to do for report;", self.zkq("get", job + "/report").stderr)
        self.assertRegex(self.python(DOWNLOAD, job), r"^\['side.txt'\] \['side.txt'\] task .*: " + REASON)
        self.assertRegex(self.python(DOWNLOAD, job + "/report"), r"^\[\] \[\] task .* had nothing to do")

        self.assertEqual(self.zkq("run", "-q", "--receive", job, "ls").stdout, "raw.txt\nside.txt\n")
        self.assertIn("SKIPPED", self.zkq("run", "--after", job + "/report", "true", code=125).stderr)

        # The data arrives late.
        self.client.write("data", "")
        self.assertNotIn("nothing to do", self.zkq("retry", "--follow", "--from=check", job).stderr)
        self.assertEqual(self.client.read("report.txt"), "load1\nload2\n")
        self.cluster.judge()

    @stories.slow
    def test_empty_day_after_a_day_with_data(self):
        """The earlier files stay, nothing counts as failed, and a retry of the last stage asks the check again."""
        self.client.write("data", "")
        self.zkq("run", "-q", "p.yaml")
        os.remove(self.client.path("data"))
        self.assertIn(REASON, self.zkq("run", "-q", "p.yaml").stderr)
        self.assertEqual(self.client.read("report.txt"), "load1\nload2\n")

        job = self.show("sales")["id"]
        self.assertIn("failed=0", self.zkq("logs", job).stdout)
        self.assertIn("none of them has failed", self.zkq("logs", "--failed", job, code=1).stderr)
        self.assertIn("it has succeeded", self.zkq("retry", job, code=1).stderr)
        self.assertEqual(self.zkq("retry", "--failed", "--dry-run").stdout, "")
        self.assertEqual(self.zkq("run", "-q", "--after", job, "echo", "after").stdout, "after\n")

        self.client.write("data", "")
        self.zkq("retry", "--follow", "--from=report", job)
        self.assertEqual(list_members(self.client, "sales"), dict.fromkeys([*SKIPPED, "end"], DONE))
        self.assertEqual(self.client.read("asked"), "asked\n" * 3)
        self.cluster.judge()

    def test_stage_changes_no_local_file(self):
        self.client.write("d/a", "keep\n")
        write_pipeline(
            self.client,
            "name: only\nstages:\n  check: {send: d, return: d, skip-on: 99, shell: 'rm d/a; touch d/b; exit 99'}\n"
            "  many: {after: check, array: 1-500, command: 'true'}\n  last: {after: many, command: 'true'}\n",
        )
        self.assertIn("nothing to do for check, many, last", self.zkq("run", "-q", "p.yaml").stderr)
        self.zkq("get", "--apply", "only")
        self.assertEqual(self.zkq("get", "only").stdout, "")
        self.assertEqual(os.listdir(self.client.path("d")), ["a"])
        self.assertRegex(self.python(DOWNLOAD, self.show("only")["id"]), r"^\[\] \[\] task .*: nothing to do")
        self.cluster.judge()

    def test_failures_still_count(self):
        """Each retry asks the check again."""
        for name in "bad-side", "bad-end":
            self.client.write(name, "")
        self.assertEqual(self.zkq("run", "-q", "p.yaml", code=1).stdout, "failed=1\n")
        self.assertEqual(self.show("sales")["reason"], "2 of 7 tasks did not succeed")
        self.assertIn("2 of 7 members did not succeed", self.zkq("get", "sales", code=1).stderr)
        os.remove(self.client.path("bad-side"))
        self.assertEqual(self.zkq("retry", "-q", "--follow", "sales", code=1).stdout, "failed=0\n")
        os.remove(self.client.path("bad-end"))
        self.assertIn(REASON, self.zkq("retry", "-q", "--follow", "sales/end").stderr)
        self.assertEqual(self.client.read("asked"), "asked\n" * 3)

        # A member that a retry leaves out is skipped too, but it fails the job.
        write_pipeline(
            self.client,
            "name: part\nstages:\n  a: {array: 1-2, shell: 'test -e DIR/ok{}'}\n"
            "  check: {skip-on: 99, shell: exit 99}\n  merge: {after: [a, check], shell: 'true'}\n",
        )
        self.zkq("run", "p.yaml", code=1)
        self.client.write("ok1", "")
        self.zkq("retry", "--wait", "part/a[1]", code=1)

        # Other exit codes fail, until a correction declares them.
        write_pipeline(self.client, "name: other\nstages:\n  check: {skip-on: 99, shell: exit 98}\n")
        self.zkq("run", "p.yaml", code=98)
        self.zkq("retry", "--wait", "--skip-on=98", "other")
        self.cluster.judge()

    def test_optional_branch(self):
        write_pipeline(
            self.client,
            """name: merge
max-fails: 0
stages:
  a: {shell: 'echo a >a.txt', return: a.txt}
  b: {skip-on: 99, shell: 'touch b.txt; exit 99', return: b.txt}
  strict: {receive: [a, b], shell: echo strict}
  loose: {receive: [a, b], after-any: b, shell: ls}
""",
        )
        done = self.zkq("run", "-q", "p.yaml")
        self.assertEqual(done.stdout, "a.txt\n")
        self.assertIn("nothing to do for b, strict", done.stderr)

    def test_refusals(self):
        single, array = "only to a stage of a pipeline", "cannot be used in an array"
        (failed,), (failed_array,) = self.cluster.submit("false"), self.cluster.submit("--array=1-2", "false")
        self.zkq("wait", failed, failed_array, code=1)
        self.zkq("cron", "set", "plain", *daily(2), "true")
        self.client.write("tasks", '{"argv":["true"],"skip_on":99}\n')
        self.client.write("items", "one\n")
        self.client.write("s.sh", "#!/bin/sh\n#ZKQ --skip-on=99\n")
        self.client.write("task.yaml", "skip-on: 99\ncommand: 'true'\n")
        self.client.write("s.yaml", "schedules:\n  s: {at: '@daily', skip-on: 99, command: 'true'}\n")
        for text, *arguments in (
            (single, "submit", "--skip-on=99", "true"),
            (single, "submit", "--dry-run", "--skip-on=99", "true"),
            (single, "submit", "--script=s.sh"),
            (single, "submit", "--file=task.yaml"),
            (single, "submit", "--stream=tasks"),
            (single, "retry", "--skip-on=99", failed),
            (single, "cron", "set", "s", *daily(2), "--skip-on=99", "true"),
            (single, "cron", "set", "plain", "--skip-on=99"),
            (single, "cron", "apply", "s.yaml"),
            (single, "submit", "--skip-on=99", "--array=1", "true"),
            (single, "submit", "--skip-on=99", "--each=items", "true"),
            (array, "submit", "--skip-on=99", "--file=p.yaml"),
            (single, "retry", "--skip-on=99", failed_array),
            (single, "cron", "set", "s", *daily(2), "--skip-on=99", "--array=1-2", "true"),
            (single, "submit", "--skip-on=99", "--commands=items"),
            ("all.workers", "submit", "--skip-on=99", "--all-workers", "true"),
            (single, "cron", "set", "s", *daily(2), "--skip-on=99", "--all-workers", "true"),
            ("restarts after every exit", "submit", "--skip-on=99", "--restart=always", "true"),
            ("1 to 123", "submit", "--skip-on=0", "--file=p.yaml"),
            ("1 to 123", "submit", "--skip-on=124", "--file=p.yaml"),
        ):
            with self.subTest(arguments):
                done = self.zkq(*arguments, code=None)
                self.assertNotEqual(done.returncode, 0)
                self.assertRegex(done.stderr, text)
        for text, call in (
            (single, "submit(['true'], skip_on=99)"),
            (single, "array(['true'], '1-2', skip_on=99)"),
            ("1 to 123", "graph([{'label': 'a', 'command': ['true'], 'skip_on': 0}])"),
        ):
            self.assertRegex(self.python("import zkq; zkq.Client()." + call), "Invalid.*" + text)
        moved = inbox.moved_id(self.cluster, inbox.put(self.cluster, {"argv": ["true"], "skip_on": 99}))
        self.assertIn(single, self.cluster.result(moved)["reason"])

    def test_schedule(self):
        """An empty day is a successful run: it sends no alert, releases the follower, and is not backfilled."""
        schedules = {
            "sales": {"at": "02:00", "file": "p.yaml", "on-fail": "echo $ZKQ_HOOK_ID >>" + self.client.path("alerts")},
            "mart": {"at": "06:00", "follows": "sales", "command": "true"},
        }
        self.client.write("alerts", "")
        zone, day = zone_at_noon()[0], "--date={0}..{0}".format(days_ago(2))
        self.client.write("s.yaml", json.dumps({"tz": zone, "schedules": schedules}))
        self.zkq("cron", "apply", "s.yaml")
        self.assertIn("skip-on: 99", self.zkq("cron", "show", "sales").stdout)
        self.zkq("cron", "export", "out/")
        for file in "s.yaml", "out/schedules.yaml":
            self.assertEqual(self.zkq("cron", "apply", file).stdout, "")
        follower = self.zkq("cron", "run", day, "mart").stdout.strip()
        self.assertIn(REASON, self.zkq("cron", "run", "--wait", day, "sales").stderr)
        self.zkq("wait", follower)
        shown = self.zkq("cron", "show", "sales").stdout
        self.assertRegex(shown, r"0 created, .*\n +and 1 run below .*\nLast .* DONE, " + re.escape(REASON))
        self.assertEqual(json.loads(self.zkq("status", "--json").stdout)["problems"], [])
        self.client.write("data", "")
        self.zkq("cron", "run", "--wait", day, "sales")
        self.assertEqual(self.client.read("asked"), "asked\n")
        self.assertNotIn(REASON, self.zkq("cron", "run", "--wait", "--again", day, "sales").stderr)

        # Hooks run after their job has ended. The alert of a later failure shows that earlier ones would have started.
        os.remove(self.client.path("data"))
        self.client.write("bad-end", "")
        failed = self.zkq("cron", "run", "--wait", "sales", code=1).stdout.strip()
        self.cluster.wait(lambda: failed in self.client.read("alerts") and not self.cluster.live(), 60, "the alert")
        self.assertEqual(self.client.read("alerts").split(), [failed])

    @stories.direct
    def test_new_leader_and_import(self):
        """The marks of the skipped members outlast a change of the leader, and an export."""
        self.client.write("wait", "")
        job = self.client.submit("p.yaml")
        await_skipped(self.client, job)
        self.cluster.dispatcher("d2")
        self.leader.terminate()
        self.zkq("admin", "fsck")
        self.zkq("admin", "export", "--file=tree")
        with Cluster() as copy:
            client = Client(copy, "desk")
            client.zkq("admin", "import", "--file=" + self.client.path("tree"))
            os.remove(self.client.path("wait"))
            copy.dispatcher("d1")
            copy.worker("w1")
            for each in self.client, client:
                self.assertIn(REASON, each.zkq("wait", job).stderr)
                self.assertEqual(each.zkq("logs", job + "/end").stdout, "failed=0\n")
        self.cluster.judge()
