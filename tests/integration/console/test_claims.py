# SPDX-License-Identifier: Apache-2.0
"""The console acts on what the user has chosen, and claims only what has happened."""
import datetime
import json
import pathlib
import re
import unittest

from console.pages import open_console
from console.test_actions import FIND_BUTTON, RARELY, confirm, items, press, start, submit_and_wait, take_outcome
from harness.browser import Keys
from harness.democlusters import zkq

# Lets the test answer a request in place of zkq-web, as a gateway does.
GATEWAY = """{
    const original = fetch;
    window.fetch = (url, options) => {
        const { path, status, body } = window.gateway ?? {};
        const isTaken = path && String(url).endsWith(path) && options.body && !options.body.includes('dry_run');
        return isTaken ? Promise.resolve(new Response(body, { status })) : original(url, options);
    };
}"""
FOREIGN_REPLIES = (502, '{"message":"bad gateway"}'), (200, '{"items":[{}]}'), (403, '{"error":"denied"}'), (200, "<p>")
WAIT_FOR_REDRAW = "return importModule('page.js').then(({ page }) => page.redraw())"

RECORD_CLICKS = """window.clickTimes = [];
    addEventListener('click', event => clickTimes.push((performance.timeOrigin + event.timeStamp) / 1000));"""
RECORD_USAGE = """const original = fetch;
    window.usageStarts = [];
    window.fetch = (url, options) => {
        if (!String(url).endsWith('cluster.usage')) return original(url, options);
        usageStarts.push(Date.parse(JSON.parse(options.body).since));
        return window.isDown ? Promise.resolve(new Response('', { status: 502 })) : original(url, options);
    };"""
FIND_CUT_NAMES = """return [...document.querySelectorAll('tbody td:first-child, tbody td:first-child a')]
    .filter(each => each.scrollWidth > each.clientWidth || each.textContent.includes('…')).map(each => each.textContent)"""


def days_ago(count):
    return datetime.datetime.now(datetime.timezone.utc).date() - datetime.timedelta(days=count)


def type_day(page, name, day):
    page.type(".confirm [data-day=%s]" % name, day.strftime("%m%d%Y"))


def close_dialog(page):
    page.press(Keys.ESCAPE)
    page.wait(lambda: not page.texts(".confirm"), "the dialog is closed")


class Claims(unittest.TestCase):
    def test_actions(self):
        with open_console(start, "--allow-actions") as (cluster, _, page):
            self.check_rows(cluster, page)
            self.check_gateway(cluster, page)
            self.check_stale_dialogs(cluster, page)
            self.check_partial_retry(cluster, page)
            self.check_download(cluster, page)

    def check_rows(self, cluster, page):
        """Rows of the same name keep their actions under the pointer, and a repeated click does nothing."""
        for queue in "default", "sales":
            zkq(cluster, "cron", "set", "-Q", queue, "flaky", RARELY, "true")
            zkq(cluster, "cron", "pause", "-Q", queue, "flaky")
        page.visit("/", "flaky is paused in queue default", "flaky is paused in queue sales")
        chosen = page.rows(".manual")[0][0].split()[-1]
        point = page.center(page.run(FIND_BUTTON, ".manual", "Resume"))
        page.mouse("mouseMoved", *point)
        for _ in range(3):
            page.run(WAIT_FOR_REDRAW)
            self.assertEqual(page.rows(".manual")[0][0].split()[-1], chosen)
        page.run(RECORD_CLICKS)
        page.click_at(*point)
        # The time is given, so that a busy machine cannot turn the repeated click into a deliberate one.
        first = page.run("return clickTimes[0]")
        page.click_at(*point, timestamp=first + 0.6)
        self.assertEqual(page.run("return clickTimes.length"), 1)
        take_outcome(page, "Resume flaky: done.", "in queue " + chosen)
        self.assertEqual([each["queue"] for each in items(cluster, "cron", "list") if not each["paused"]], [chosen])

    def check_gateway(self, cluster, page):
        (task,) = cluster.submit("--name=victim", "--hold", "true")
        page.inject(GATEWAY)
        page.open("/task/" + task, "Held")
        for status, body in FOREIGN_REPLIES:
            page.run("window.gateway = arguments[0]", {"path": "task.cancel", "status": status, "body": body})
            press(page, "Cancel", "Cancel victim?")
            page.wait(lambda: page.text(".confirm .verb:enabled"), "the preview")
            page.click(".confirm .verb")
            take_outcome(page, "outcome unknown", "HTTP status %d" % status)
        page.run("window.gateway = null")

    def check_stale_dialogs(self, cluster, page):
        job = submit_and_wait(cluster, "--name=twice", "--array=1-2", "false")
        page.visit("/job/" + job, "2 failed")
        press(page, "Retry", "(2 members)")
        other = zkq(cluster, "retry", "-q", job).strip()
        confirm(page)
        take_outcome(page, "nothing was done", "already retried as " + other)

        cluster.result(other)
        page.visit("/job/" + other, "This is try 2", "2 failed")
        press(page, "Retry", "(2 members)")
        last = cluster.zkq("retry", "-q", other + "[1]").stdout.strip()
        cluster.result(last)
        confirm(page)
        page.wait_for_text("the effect has changed", selector=".confirm")
        close_dialog(page)
        zkq(cluster, "dismiss", last)
        page.wait_for_text("has been dismissed")

        page.visit("/queue/sales", "Retention")
        press(page, "Pause", "0 waiting")
        zkq(cluster, "queue", "pause", "sales", "--reason=audit")
        confirm(page)
        take_outcome(page, "nothing was done", "already paused", "audit")

    def check_partial_retry(self, cluster, page):
        fixed = pathlib.Path(cluster.folder, "fixed")
        script = "case {} in 3) test -e %s && exit; echo no route;; *) echo disk full;; esac >&2; exit 1" % fixed
        job = submit_and_wait(cluster, "--name=sync", "--array=1-3", "--shell", script)
        fixed.touch()
        page.visit("/task/%s_3" % job, "no route", "case {} in")
        press(page, "Retry")
        page.wait(lambda: page.texts(".confirm .verb:enabled"), "the preview")
        confirm(page)
        (retry,) = take_outcome(page, "submitted.")
        cluster.result(retry)
        page.visit("/failures", "2 tasks failed, with 1 distinct error", "disk full")
        page.visit("/job/" + job, "This is try 2", "1 of 3 members done, 2 failed", "disk full", "Give up")
        page.click(".error a")
        page.wait_for_text("disk full", selector=".lines")
        press(page, "Give up", "gives up [1]")
        self.assertNotIn("did not fail", page.text(".confirm"))
        close_dialog(page)

    def check_download(self, cluster, page):
        job = submit_and_wait(cluster, "--name=parts", "--array=1-2", "--return=r.txt", "--shell", "echo {} >r.txt")
        page.visit("/job/" + job, "Download all")
        page.click('[download="parts.tar"]')
        take_outcome(page, "Download: failed.", "r.txt")

    def test_figures(self):
        with open_console(start, "--allow-actions") as (cluster, _, page):
            self.check_problem_link(cluster, page)
            self.check_usage_refresh(page)
            self.check_slots(cluster, page)
            self.check_dates_of_runs(cluster, page)
            self.check_counts(cluster, page)
            self.check_names(cluster, page)

    def check_problem_link(self, cluster, page):
        """Without an error in its address, Failures opens the newest one."""
        for name, error in ("a", "disk full"), ("b", "disk full"), ("c", "no route"):
            submit_and_wait(cluster, "--name=" + name, "--shell", "echo %s >&2; exit 1" % error)
        page.visit("/", "disk full", "no route")
        page.click("main table a[href^='/failures']")
        page.wait_for_text("disk full", selector=".failures blockquote")

    def check_usage_refresh(self, page):
        page.run(RECORD_USAGE)
        page.visit("/usage?since=24h", "Download CSV")
        count = page.run("return usageStarts.length")
        page.driver.find_element("xpath", "//button[.='refresh']").click()
        page.wait(lambda: page.run("return usageStarts.length") > count, "the search is repeated")
        self.assertGreater(*page.run("return [usageStarts.at(-1), usageStarts[0]]"))

        page.run("window.isDown = true")
        page.driver.find_element("xpath", "//button[.='refresh']").click()
        page.wait_for_text("HTTP status 502")
        page.run("window.isDown = false")
        page.wait_for_text("Download CSV")

    def check_slots(self, cluster, page):
        (large,) = cluster.submit("--cpus=4", "sleep", "1000")
        page.visit("/task/" + large, "Running")
        # The worker prefetches the first of these.
        waiting = [cluster.submit("--cpus=4", "true")[0] for _ in range(3)]
        page.visit("/task/" + waiting[-1], "4 of 4")
        self.assertEqual(page.rows(".refusals")[0][-1], "4 of 4")
        zkq(cluster, "cancel", *waiting, large)

    def check_dates_of_runs(self, cluster, page):
        """A run that waits has not started, and a day in another year has its year."""
        zkq(cluster, "cron", "set", "-Q", "sales", "refund", "--at=never", "true")
        zkq(cluster, "queue", "pause", "sales")
        run = zkq(cluster, "cron", "run", "-Q", "sales", "refund").strip()
        zkq(cluster, "cancel", run)
        page.visit("/schedules?name=refund&queue=sales", "Definition")
        page.wait_for_text("ancelled", selector=".stored-runs")
        self.assertNotRegex(page.rows(".stored-runs")[0][2], r"\d")
        self.assertIn("2019", page.run("return importModule('format.js').then(({ when }) => when('2019-06-15'))"))

    def check_counts(self, cluster, page):
        zkq(cluster, "cron", "set", "etl", "--at=0 3 * * *", "--tz=UTC", "true")
        zkq(cluster, "cron", "run", "--wait", "--date=%s..%s" % (days_ago(9), days_ago(7)), "etl")
        page.visit("/schedules", "etl")
        page.wait(lambda: re.search(r"\b3 runs in the last 24 hours", page.text("main")), "the backfill is counted")

        (job,) = cluster.submit("--name=many", "--hold", "--array=1-200", "true")
        page.visit("/jobs?job=" + job, "1 to 100 of")
        self.assertRegex(page.text("main"), "1 to 100 of (200|at least 100)")
        zkq(cluster, "cancel", job)

    def check_names(self, cluster, page):
        """Names that differ only at their ends can be told apart, and "Previous" undoes "Next"."""
        names = ["nightly-export-of-customer-orders-%02d" % number for number in range(55)]
        schedules = {name: {"at": "0 3 29 2 *", "command": "true"} for name in names}
        pathlib.Path(cluster.folder, "many.yaml").write_text(json.dumps({"schedules": schedules}), "ascii")
        zkq(cluster, "cron", "apply", "many.yaml")
        submit_and_wait(cluster, "--name=" + names[0], "true")
        page.resize(1280, 800)
        for path in "/jobs", "/schedules":
            page.visit(path, names[0])
            self.assertEqual(page.run(FIND_CUT_NAMES), [], path)
        for link, rows in ("Next", "51 to 57 of"), ("Previous", "1 to 50 of"):
            page.driver.find_element("partial link text", link).click()
            page.wait_for_text(rows)

    def test_dates(self):
        with open_console(start, "--allow-actions") as (cluster, _, page):
            fixed = pathlib.Path(cluster.folder, "fixed")
            zkq(cluster, "cron", "set", "etl", "--at=0 3 * * *", "--tz=posix/Europe/Berlin", "test", "-e", str(fixed))
            day = days_ago(5)

            def run_day():
                return cluster.zkq("cron", "run", "--wait", "--date=%s" % day, "etl").returncode

            self.assertEqual(run_day(), 1)
            page.visit("/failures", "1 task failed")
            page.visit("/schedules?name=etl&queue=default", "Not succeeded")
            press(page, "Run", "1 task in queue default", within=".unsuccessful")
            fixed.touch()
            self.assertEqual(run_day(), 0)
            confirm(page)
            take_outcome(page, "nothing was done", "1 that had succeeded")
            page.visit("/failures", "No open failures")

            page.visit("/schedules?name=etl&queue=default", "Definition")
            press(page, "Run now", "First day")
            page.type(".confirm [data-day=first_day]", "120126")
            page.wait_for_text("0026-12-01 is too early", selector=".confirm")
            type_day(page, "first_day", day)
            page.wait_for_text("1 that had succeeded", selector=".confirm")
            self.assertEqual(page.texts(".confirm .verb:enabled"), [])
            page.click(".confirm [data-day=again]")
            page.wait_for_text("%s 03:00" % day, selector=".confirm .preview")
            confirm(page)
            (run,) = take_outcome(page, "submitted.")
            self.assertEqual(items(cluster, "status", run)[0]["date"], str(day))
            self.check_server(cluster, page)

    def check_server(self, cluster, page):
        """The clocks of Berlin skipped 02:30 on 2025-03-30, and showed it twice on 2025-10-26."""

        def plan(name, **request):
            script = "return importModule('api.js').then(api => api.call('schedule.run', arguments[0]))"
            reply = page.run(script, {"name": name, "queue": "default", "dry_run": True, **request})
            if "error" in reply:
                return reply["error"]["message"]
            return " ".join(
                run["scheduled_time"][11:16] + run["scheduled_time"][-6:-3] for run in reply.get("runs", [reply])
            )

        zkq(cluster, "cron", "set", "hourly", "--at=30 * * * *", "--tz=Europe/Berlin", "true")
        for request, expected in (
            ({"local_first": "2025-03-30 01:30"}, "^01:30.01$"),
            ({"local_first": "2025-03-30 02:30"}, "skip 2025-03-30 02:30"),
            ({"local_first": "2025-03-30 01:00", "local_last": "2025-03-30 02:30"}, "^01:30.01$"),
            ({"local_first": "2025-03-30 02:45", "local_last": "2025-03-30 03:30"}, "^03:30.02$"),
            ({"local_first": "2025-10-26 02:30", "local_last": "2025-10-26 02:30"}, "^02:30.02 02:30.01$"),
            ({"local_first": "2025-10-26 22:00", "local_last": "2025-10-26"}, "^22:30.01 23:30.01$"),
            ({"local_first": "2025-02-30"}, "is no date"),
            ({"local_last": "2025-02-03"}, "is no date"),
            ({"local_first": "2025-02-03", "day": "2025-02-03T00:00:00+01:00"}, "cannot be combined"),
        ):
            self.assertRegex(plan("hourly", **request), expected, request)
        for member in "day", "scheduled_time", "since":
            self.assertIn("too early", plan("etl", **{member: "0026-12-01T00:00:00Z"}), member)
        self.assertIn("not the start of a day", plan("etl", day="2025-02-03T12:00:00Z"))

    def test_commands(self):
        """A read-only console shows commands that work, or that refuse to run until they are filled in."""
        with open_console(start) as (cluster, _, page):
            job = {"at": "never", "parameters": {"ORDER": {"pattern": ".*"}}, "command": "true"}
            pathlib.Path(cluster.folder, "jobs.yaml").write_text(json.dumps({"schedules": {"refund": job}}), "ascii")
            zkq(cluster, "cron", "apply", "jobs.yaml")
            page.visit("/schedules?name=refund&queue=default", "zkq cron run")
            (line,) = (line for line in page.texts(".command code") if " run " in line)
            self.assertEqual(line, 'zkq cron run -Q default refund -e ORDER="${FILL_IN_ORDER:?}"')
            zkq(cluster, "cron", "pause", "refund")
            page.wait_for_text("zkq cron resume")
            self.assertNotIn("zkq cron run", page.text())
