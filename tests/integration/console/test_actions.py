# SPDX-License-Identifier: Apache-2.0
"""The buttons of the web console in Chromium: what they show first, and their effect on the cluster."""
import json
import os
import pathlib
import tarfile
import unittest

from console.pages import open_console
from harness import browser, historyfiles, stories, teamcase
from harness.browser import Browser, Keys
from harness.democlusters import json_lines, start_web, zkq

FIND_BUTTON = """return [...document.querySelectorAll(arguments[0] + ' .verb')]
    .find(each => each.textContent === arguments[1])"""
FAIL = "--shell", "echo 'error: disk is full' >&2; exit 1"
RARELY = "--at=0 3 29 2 *"


def start(cluster):
    cluster.dispatcher("d1")
    cluster.worker("w1", slots=4, queues="default,sales", extra=["--http-address=127.0.0.1:0", "--label=rack=r7"])
    cluster.ready(1)
    zkq(cluster, "queue", "create", "sales")


def items(cluster, *command):
    return json.loads(cluster.zkq(*command, "--json").stdout)["items"]


def status(cluster, task):
    return items(cluster, "status", task)[0]


def submit_and_wait(cluster, *arguments):
    (task,) = cluster.submit(*arguments)
    cluster.result(task, 120)
    return task


def press(page, verb, *preview, within="main"):
    """Clicks on a button, and waits until the dialog shows the texts."""
    page.wait(lambda: page.run(FIND_BUTTON, within, verb), "there is a button " + verb)
    page.run(FIND_BUTTON, within, verb).click()
    if preview:
        page.wait_for_text(*preview, selector=".confirm")


def choose(page, name, value, *preview):
    page.wait(lambda: page.texts(".confirm [data-choice=%s]" % name), "the dialog offers " + name)
    page.run(
        "const e = document.querySelector(arguments[0]); e.value = arguments[1]; e.dispatchEvent(new Event('change'))",
        ".confirm [data-choice=%s]" % name,
        value,
    )
    page.wait_for_text(*preview, selector=".confirm .preview")


def confirm(page, **fields):
    page.wait(lambda: page.text(".confirm .verb:enabled"), "the preview has arrived")
    assert (problems := page.layout_problems((320, 1440))) == [], problems
    for name, value in fields.items():
        page.run("document.querySelector(arguments[0]).value = arguments[1]", ".confirm [name=%s]" % name, value)
    page.click(".confirm .verb")


def enter_days(page, *preview, **fields):
    page.wait(lambda: page.texts(".confirm [data-day]"), "the dialog offers days")
    for name, value in fields.items():
        page.run(
            "const e = document.querySelector(arguments[0]); e.value = arguments[1]; e.dispatchEvent(new Event('input'))",
            ".confirm [data-day=%s]" % name,
            value,
        )
    page.wait_for_text(*preview, selector=".confirm")


def take_outcome(page, *texts):
    """Checks and closes the outcome of an action. Returns the ids that it links to."""
    page.wait(lambda: page.text(".outcomes button"), "the action has ended")
    shown, created = page.text(".outcomes"), page.texts(".outcomes a")
    assert all(text in shown for text in texts), shown
    page.click(".outcomes button")
    return created


def act(page, verb, *preview, **fields):
    press(page, verb, *preview)
    confirm(page, **fields)
    return take_outcome(page, ": submitted." if verb in ("Retry", "Run now") else ": done.")


def wait_for_failures(page, latest, count):
    """Waits until the page of failures is up to date, because its buttons cover only the failures that it shows."""
    page.wait(lambda: page.run("return !!document.querySelector(arguments[0])", 'main a[href*="%s"]' % latest), latest)
    page.wait_for_text(count + " failed")


class Actions(unittest.TestCase):
    def test_tasks(self):
        with open_console(start, "--allow-actions") as (cluster, _, page):
            self.check_queue_choice(cluster, page)
            self.check_cancel(cluster, page)
            self.check_selection(cluster, page)
            self.check_job(cluster, page)
            self.check_evictions(cluster, page)

    def check_queue_choice(self, cluster, page):
        """An action covers only the chosen queues, and no task that has failed after its preview."""
        ours, theirs = (submit_and_wait(cluster, "-Q", queue, *FAIL) for queue in ("default", "sales"))
        page.visit("/failures", "2 tasks failed")
        press(page, "Retry", "1 task in queue default", "1 task in queue sales")
        self.assertEqual(page.texts(".confirm .verb:enabled"), [])
        late = submit_and_wait(cluster, *FAIL)
        page.click(".confirm [value=default]")
        confirm(page)
        (retry,) = take_outcome(page, "submitted.")
        self.assertEqual(
            [status(cluster, task).get("retried_as") for task in (ours, theirs, late)], [retry, None, None]
        )

        cluster.result(retry)
        # The button covers only the failures that the page shows. A count of three could be from before the retry.
        last = submit_and_wait(cluster, "-Q", "sales", *FAIL)
        page.wait_for_text("4 tasks failed")
        press(page, "Dismiss", "queue sales")
        page.click(".confirm [value=default]")
        confirm(page)
        take_outcome(page, "Dismiss 2 tasks: done.")
        self.assertCountEqual(
            [item["id"] for item in items(cluster, "retry", "--failed", "--dry-run") if not item.get("existed")],
            [theirs, last],
        )

    def check_evictions(self, cluster, page):
        """A retry of one task asks first if it may be incomplete, and an evicted run can be dismissed."""
        failed = submit_and_wait(cluster, "--name=fetch", *FAIL)
        historyfiles.evict(cluster, submit_and_wait(cluster, *FAIL), "evicted_skipped_ms")
        page.visit("/task/" + failed, "fetch")
        press(page, "Retry", "have left ZooKeeper")
        confirm(page)
        take_outcome(page, "have left ZooKeeper")

        zkq(cluster, "cron", "set", "backup", RARELY, "--", "false")
        run = cluster.zkq("cron", "run", "--wait", "--date=2024-02-29", "backup").stdout.strip()
        historyfiles.evict_run(cluster, "backup", run)
        page.visit("/schedules?name=backup&queue=default", "has left ZooKeeper")
        act(page, "Dismiss", "backup")
        page.wait(lambda: "has left ZooKeeper" not in page.text("main"), "the problem has ended")

    def check_cancel(self, cluster, page):
        (task,) = cluster.submit("--name=import", "-e", "REGION=north", "sleep", "1000")
        page.visit("/task/" + task, "Running", "REGION=north")
        press(page, "Cancel", "running on w1")
        page.press(Keys.ESCAPE)
        page.wait(lambda: not page.texts(".confirm"), "the dialog is closed")
        self.assertEqual(status(cluster, task)["state"], "running")
        act(page, "Cancel", "Cancel import?", reason="wrong input")
        self.assertEqual(cluster.result(task)["state"], "cancelled")
        page.wait_for_text("Cancelled by", "wrong input", selector="dl")

    def check_selection(self, cluster, page):
        tasks = [cluster.submit("--name=train", "--where=rack==r8", "true")[0] for _ in range(3)]

        def states():
            return [status(cluster, task)["state"] for task in tasks]

        page.visit("/task/" + tasks[0])
        page.wait_for_text("w1", "rack", selector=".refusals")
        press(page, "Hold")
        take_outcome(page, "Hold train: done.")
        self.assertEqual(states(), ["held", "waiting", "waiting"])
        page.visit("/jobs?name=train", "3 jobs and tasks", "held")
        page.click(".selection input")
        act(page, "Hold", "Hold 2 tasks?")
        self.assertEqual(states(), ["held"] * 3)
        page.click('[aria-label="Select %s"]' % tasks[1])
        act(page, "Cancel", "Cancel 2 tasks?")
        self.assertEqual(states(), ["cancelled", "held", "cancelled"])
        page.visit("/task/" + tasks[1])
        press(page, "Release")
        take_outcome(page, "done.")
        self.assertEqual(states()[1], "waiting")
        for present, priority in ("5", 0), ("0", 9):
            press(page, "Change priority", "Change the priority of train?")
            self.assertEqual(page.run("return document.querySelector('.confirm select').value"), present)
            confirm(page, priority=priority)
            take_outcome(page, ": done.")
            self.assertEqual(status(cluster, tasks[1])["priority"], priority)
            page.wait_for_text("priority %d" % priority, selector="dl")

    def check_job(self, cluster, page):
        fixed = pathlib.Path(cluster.folder, "fixed")
        (job,) = cluster.submit(
            "--hold",
            "--name=report",
            "--array=1-3",
            "--return=out.csv",
            "-e",
            "REGION=south",
            "--shell",
            "echo $ZKQ_INDEX >out.csv; [ $ZKQ_INDEX = 1 -o -e %s ]" % fixed,
        )
        page.visit("/job/" + job, "REGION=south", "Held by")
        act(page, "Release", "1 job in queue default", "3 members")
        page.wait_for_text("REGION=south", "Download")
        downloads = pathlib.Path(cluster.folder, "downloads")
        page.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(downloads))
        page.click('[download="report.tar"]')
        page.wait(lambda: any(path.stat().st_size for path in downloads.glob("*.tar")), "the archive is downloaded")
        with tarfile.open(next(downloads.glob("*.tar"))) as files:
            self.assertEqual(files.extractfile("out.csv").read(), b"1\n")
        fixed.touch()
        (retry,) = act(page, "Retry", "(2 members)")
        self.assertEqual(cluster.result(retry)["state"], "done")
        page.wait_for_text("3 of 3 members done. This is try 2.", retry)

    def test_pipeline(self):
        """Neither a final stage nor a corrected schedule is a dead end."""

        def set_schedule(first, second):
            path.write_text(
                "stages: {a: {shell: '%s'}, b: {after: a, shell: '%s'}, c: {final: true, shell: 'true'}}"
                % (first, second),
                encoding="ascii",
            )
            zkq(cluster, "cron", "set", "etl", RARELY, "--file=%s" % path)

        with open_console(start, "--allow-actions") as (cluster, _, page):
            path = pathlib.Path(cluster.folder, "etl.yaml")
            set_schedule("true", "false")
            run = zkq(cluster, "cron", "run", "etl").strip()
            cluster.result(run)
            set_schedule("echo", "true")
            page.visit("/job/" + run, "failed")
            press(page, "Retry", "final stage c has run", "runs b, c")
            choose(page, "definition", "reread", "a succeeded with another definition")
            choose(page, "changed", "keep_results", "keeps results")
            choose(page, "from", "a", "runs a, b, c")
            confirm(page)
            (retry,) = take_outcome(page, "submitted.")
            self.assertEqual(cluster.result(retry)["job"]["counts"], {"done": 3})
            page.wait_for_text("3 of 3 members done")
            press(page, "Retry")
            choose(page, "from", "b", "runs b, c")

    @stories.slow
    def test_scheduled_job(self):
        """The failures of many members are retried and dismissed as one job."""
        with open_console(start, "--allow-actions") as (cluster, _, page):
            zkq(cluster, "cron", "set", "nightly", RARELY, "--array=1-120", "-e", "REGION=west", *FAIL)
            page.visit("/schedules?name=nightly&queue=default", "1-120", "REGION: west", "disk is full")
            (run,) = act(page, "Run now")
            cluster.result(run, 120)
            page.visit("/job/" + run, "120 failed", "REGION=west")
            page.visit("/failures", "120 tasks failed")
            (retry,) = act(page, "Retry", "1 job in queue default", "(120 members)")
            cluster.result(retry, 120)
            wait_for_failures(page, retry, "120 tasks")
            act(page, "Dismiss", "120 members")
            page.wait_for_text("No open failures.")
            page.visit("/schedules", "1 schedule, no problems.")

    def test_objects(self):
        with open_console(start, "--allow-actions") as (cluster, _, page):
            self.check_schedule(cluster, page)
            self.check_variable_names(cluster, page)
            self.check_definitions(cluster, page)
            self.check_queue(cluster, page)
            self.check_workers(cluster, page)
            self.check_outage(cluster, page)

    def check_schedule(self, cluster, page):
        script = pathlib.Path(cluster.folder, "export.sh")
        script.write_text('#!/bin/sh\necho "$1/$REGION/$ZKQ_INSTANT"\n', encoding="ascii")
        zkq(cluster, "cron", "set", "export", RARELY, "--tz=UTC", "--on-fail=page-oncall", "--script", str(script))
        page.visit("/schedules?name=export&queue=default&utc=1", 'echo "$1/$REGION', "page-oncall")
        press(page, "Run now")
        confirm(page, env="north")
        page.wait_for_text("is not a variable", selector=".confirm")
        enter_days(page, "1 task in queue", first_day="2024-02-29", first_time="03:00")
        confirm(page)
        (run,) = take_outcome(page, "Run export for 2024-02-29 03:00: submitted.")
        (manual,) = act(page, "Run now", env="REGION=a=b", args="two words")
        for task, output in (run, "//2024-02-29T03:00"), (manual, "two words/a=b/"):
            cluster.result(task)
            self.assertIn(output, zkq(cluster, "logs", task))
        page.wait(lambda: page.texts('.whole .done [href*="%s"]' % run), "the grid has the run")
        act(page, "Pause", reason="audit")
        self.assertEqual(items(cluster, "cron", "list")[0]["paused_reason"], "audit")
        page.wait_for_text("Paused by", "audit")
        press(page, "Resume")
        take_outcome(page, "done.")
        self.assertFalse(items(cluster, "cron", "list")[0]["paused"])

    def check_variable_names(self, cluster, page):
        """The dialog of "Run now" has the names of the variables of all stages, and none of their values."""
        path = pathlib.Path(cluster.folder, "load.yaml")
        path.write_text(
            "env: {REGION: value1}\nstages: {a: {shell: 'true', env: {TABLE: value2}}, b: {shell: 'true'}}", "ascii"
        )
        for name, arguments, names in (
            ("single", ["-e", "TOKEN=value3", "-e", "LEVEL=value4", "true"], "LEVEL, TOKEN"),
            ("array", ["-e", "PART=value5", "--array=1-2", "true"], "PART"),
            ("load", ["-e", "MODE=value6", "--file=%s" % path], "MODE, REGION, TABLE"),
        ):
            zkq(cluster, "cron", "set", name, RARELY, *arguments)
            page.visit("/schedules?queue=default&name=" + name, name + ":")
            press(page, "Run now", "The schedule sets")
            self.assertEqual(page.text(".variables code"), names)
            self.assertNotRegex(page.run("return document.querySelector('.confirm').outerHTML"), r"value\d")
            page.press(Keys.ESCAPE)
            page.wait(lambda: not page.texts(".confirm"), "the dialog is closed")
            zkq(cluster, "cron", "remove", name)

    def check_definitions(self, cluster, page):
        """A schedule shows the order of its stages, and a script that is in the file store."""
        zkq(
            cluster,
            "cron",
            "set",
            "stages",
            RARELY,
            "--file=-",
            text=json_lines(
                [
                    {"label": "fetch", "array": "1-3", "argv": ["true"]},
                    {"label": "check", "argv": ["true"]},
                    {"label": "load", "after": ["fetch"], "argv": ["true"]},
                ]
            ),
        )
        page.visit("/schedules?name=stages&queue=default", "load:", "after: fetch")
        cluster.store(wait=True)
        script, model = pathlib.Path(cluster.folder, "train.sh"), pathlib.Path(cluster.folder, "model")
        model.write_bytes(os.urandom(200000))
        for version, options in ("first", ["--send", str(model)]), ("second", []):
            script.write_text("#!/bin/sh\necho %s version\n" % version, encoding="ascii")
            zkq(cluster, "cron", "set", "train", RARELY, *options, "--script", str(script))
            page.visit("/schedules?name=train&queue=default", "echo %s version" % version, "model")

    def check_queue(self, cluster, page):
        zkq(cluster, "queue", "set", "default", "--max-running=3")
        zkq(cluster, "limit", "set", "database", "2")
        page.visit("/queue/default", "at most 3 tasks", "database: 0 of 2")
        act(page, "Pause", reason="migration")
        (task,) = cluster.submit("true")
        self.assertEqual(status(cluster, task)["reason_code"], "QueuePaused")
        page.wait_for_text("migration", "the queue is paused")
        act(page, "Resume", "1 waiting")
        self.assertEqual(cluster.result(task)["state"], "done")
        page.visit("/")
        for name in "database", "default":
            press(page, "Remove limit", name, within='.command:has([title*="%s"])' % name)
            confirm(page)
            take_outcome(page, "done.")
        self.assertEqual((items(cluster, "limit", "list"), items(cluster, "queue", "list")[0]["max_running"]), ([], 0))

    def check_workers(self, cluster, page):
        def drained():
            return ["drain" in worker for worker in items(cluster, "worker", "list")]

        (task,) = cluster.submit("--name=encode", "sleep", "1000")
        page.visit("/worker/w1", "rack=r7", "encode")
        cluster.worker("w2")
        cluster.ready(2)
        press(page, "Drain", "encode")
        confirm(page, reason="kernel update")
        take_outcome(page, "not finished", "Waiting for 1 assigned task")
        self.assertEqual((drained(), status(cluster, task)["worker"]), ([True, False], "w1"))
        page.wait_for_text("Drained by", "kernel update")
        press(page, "Drain", "encode")
        confirm(page, mode="requeue")
        page.wait_for_text("Drain w1: done.", selector=".outcomes")
        take_outcome(page)
        self.assertEqual(items(cluster, "worker", "list")[0]["drain"]["reason"], "kernel update")
        cluster.wait(lambda: status(cluster, task).get("worker") == "w2", 60, "the task has moved")
        press(page, "Resume")
        take_outcome(page, "done.")
        self.assertEqual(drained(), [False, False])
        page.visit("/workers?table=workers", "2 workers accept")
        page.click(".selection input")
        press(page, "Drain", "1 assigned task")
        confirm(page)
        take_outcome(page, "Waiting for 1 assigned task")
        self.assertEqual(drained(), [True, True])

    def check_outage(self, cluster, page):
        """Actions fail visibly if ZooKeeper stops before or after their preview, and do not take effect later."""
        page.visit("/queue/sales")
        press(page, "Pause", "0 waiting")
        cluster.ensemble.kill_server(cluster.ensemble.servers[0])
        page.wait_for_text("ZooKeeper is not responding.")
        confirm(page)
        take_outcome(page, "Pause queue sales: failed.", "ZooKeeper")
        press(page, "Pause")
        page.wait_for_text("failed.", selector=".outcomes")
        cluster.ensemble.start()
        page.visit("/schedules", "export")
        take_outcome(page, "Pause queue sales: failed.")
        self.assertEqual([queue["paused"] for queue in items(cluster, "queue", "list")], [False, False])


class LimitedKeys(teamcase.TeamCase):
    def test_rights(self):
        browser.skip_unless_installed()
        with self.begin() as cluster, Browser() as page:
            self.start()
            ours, theirs = (submit_and_wait(cluster, "-Q", queue, *FAIL) for queue in ("render", "sales"))
            zkq(cluster, "cron", "set", "-Q", "render", "export", RARELY, "true")

            page.sign_in(start_web(cluster, "--allow-actions", "--auth-file=" + self.keys + "read").link)
            page.visit("/queue/render", "Retention")
            self.assertFalse(page.run(FIND_BUTTON, "main", "Pause"))
            reply = page.run("return importModule('api.js').then(api => api.call('queue.pause', { queue: 'render' }))")
            self.assertEqual(reply["error"]["code"], "NotAllowed")

            web = start_web(cluster, "--allow-actions", name="web2")
            page.sign_in(web.origin + "/#key=digest:" + self.secret("read"))
            page.visit("/queue/render", "Retention")
            self.assertFalse(page.run(FIND_BUTTON, "main", "Pause"))

            page.sign_in(web.origin + "/#key=digest:" + self.secret("render"))
            page.visit("/failures", "1 task failed")
            (retry,) = act(page, "Retry", "1 task in queue render")
            self.assertEqual([status(cluster, task).get("retried_as") for task in (ours, theirs)], [retry, None])
            cluster.result(retry)
            wait_for_failures(page, retry, "1 task")
            act(page, "Dismiss", "queue render")
            page.wait_for_text("No open failures.")
            page.visit("/schedules?name=export&queue=render")
            act(page, "Pause")
            self.assertTrue(items(cluster, "cron", "list")[0]["paused"])
            page.visit("/queue/render", "Retention", "Live tasks")
            self.assertEqual(page.texts(".notice"), [])
            page.visit("/worker/w1", "Version", "Live tasks")
            self.assertNotIn("sales", page.text())
            self.assertEqual(page.texts(".notice"), [])


class EveryAction(teamcase.TeamCase):
    """Sends each action as its confirmation does, also where the page would not offer the button."""

    def prepare(self):
        """Returns the request of each method, and a function that tells whether it has taken effect."""
        cluster, queue = self.cluster, {"queue": "render"}
        self.start()
        cluster.worker("w2")
        cluster.ready(2)
        retried, dismissed = (submit_and_wait(cluster, "-Q", "render", *FAIL) for _ in range(2))
        cancelled, held, released = (
            self.submit(None, "render", *hold, "--where=rack==r8", "true") for hold in ([], [], ["--hold"])
        )
        for name in "run", "pause", "resume":
            zkq(cluster, "cron", "set", "-Q", "render", name, RARELY, "true")
        for command in (
            "cron pause -Q render resume",
            "queue pause sales",
            "queue set render --max-running=3",
            "limit set database 2",
            "worker drain w2",
        ):
            zkq(cluster, *command.split())

        def find(kind, name):
            return next(item for item in items(cluster, kind, "list") if item["name"] == name)

        return {
            "task.retry": ({"ids": [retried]}, lambda: "retried_as" in status(cluster, retried)),
            "task.dismiss": (
                {"ids": [dismissed]},
                lambda: dismissed not in zkq(cluster, "retry", "--failed", "--dry-run", "--json"),
            ),
            "task.cancel": ({"ids": [cancelled]}, lambda: status(cluster, cancelled)["state"] == "cancelled"),
            "task.hold": ({"ids": [held]}, lambda: status(cluster, held)["state"] == "held"),
            "task.release": ({"ids": [released]}, lambda: status(cluster, released)["state"] == "waiting"),
            "task.update": ({"ids": [held], "priority": 8}, lambda: status(cluster, held)["priority"] == 8),
            "schedule.run": (dict(queue, name="run"), lambda: items(cluster, "status", "-a", "--schedule=run")),
            "schedule.pause": (dict(queue, name="pause"), lambda: find("cron", "pause")["paused"]),
            "schedule.resume": (dict(queue, name="resume"), lambda: not find("cron", "resume")["paused"]),
            "queue.pause": (queue, lambda: find("queue", "render")["paused"]),
            "queue.resume": ({"queue": "sales"}, lambda: not find("queue", "sales")["paused"]),
            "queue.set": (dict(queue, max_running=0), lambda: not find("queue", "render")["max_running"]),
            "limit.remove": ({"name": "database"}, lambda: not items(cluster, "limit", "list")),
            "worker.drain": ({"workers": ["w1"]}, lambda: "drain" in find("worker", "w1")),
            "worker.resume": ({"workers": ["w2"]}, lambda: "drain" not in find("worker", "w2")),
        }

    @stories.slow
    def test_keys_and_outage(self):
        browser.skip_unless_installed()
        with self.begin(own_server=True) as cluster, Browser() as page:
            actions, web = self.prepare(), start_web(cluster, "--allow-actions")

            def sign_in(key):
                page.sign_in(web.origin + "/#key=digest:" + self.secret(key))

            def perform(methods, *outcome):
                for method in sorted(methods):
                    page.run(
                        "importModule('outcomes.js').then(({ perform }) => perform(...arguments))",
                        method,
                        method,
                        [actions[method][0]],
                    )
                    take_outcome(page, method, *outcome)

            def in_effect():
                return {method for method, (_, check) in actions.items() if check()}

            sign_in("admin")
            self.assertCountEqual(
                actions, page.run("return importModule('strings.js').then(({ T }) => T.actions.verbs)")
            )
            cluster.ensemble.kill_server(cluster.ensemble.servers[0])
            page.wait_for_text("ZooKeeper is not responding.")
            perform(actions, "failed.", "ZooKeeper")
            cluster.ensemble.start()
            page.visit("/schedules", "3 schedules")
            cluster.ready(2)

            allowed = {
                "read": set(),
                "sales": {"queue.resume"},
                "render": {"queue.pause"} | {method for method in actions if method.startswith(("task.", "schedule."))},
                "admin": set(actions),
            }
            done = set()
            for key, methods in allowed.items():
                sign_in(key)
                perform(set(actions) - methods, "failed.")
                self.assertEqual(in_effect(), done, key)
                submitting = {"task.retry", "schedule.run"}
                perform(methods - done - submitting, ": done.")
                perform((methods - done) & submitting, ": submitted.")
                done |= methods
                cluster.wait(lambda: in_effect() == done, 60, "the actions of key %s have taken effect" % key)
