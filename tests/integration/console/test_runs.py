# SPDX-License-Identifier: Apache-2.0
"""The grid of a schedule's runs in the web console, and the downloads of returned files."""
import io
import os
import pathlib
import tarfile
import unittest
import urllib.parse

from console.pages import open_console
from console.test_actions import confirm, enter_days, press, start, submit_and_wait, take_outcome
from harness import stories
from harness.conditions import daily
from harness.democlusters import json_lines, zkq
from harness.httpclient import serve

# Returns the rows of the grid, each with the first letter of the mark in each column.
READ_GRID = """return [...document.querySelectorAll('.grid :is(.whole, .stage)')].map(row => [row.firstChild.textContent,
    [...row.querySelectorAll('div')].map(cell => cell.querySelector('path')?.classList[0][0] ?? '.').join('')]);"""


def set_pipeline(cluster, times, *labels):
    """A stage fails if the file bad-STAGE-DATE exists, and waits while hold-STAGE does. The last one returns a
    report."""
    script = "while [ -e {0}/hold-{1} ]; do sleep 0.05; done; [ ! -e {0}/bad-{1}-$ZKQ_DATE ]"
    stages = [
        {"label": label, "after": labels[:i], "shell": script.format(cluster.folder, label)}
        for i, label in enumerate(labels)
    ]
    stages[-1].update({"shell": "mkdir out; echo $ZKQ_DATE >'out/Umsätze Q4.csv'", "return": ["out"]})
    zkq(cluster, "cron", "set", "etl", *times, "--file=-", text=json_lines(stages))


def backfill(cluster, days):
    runs = zkq(cluster, "cron", "run", "-j4", "--date=" + days, "etl").split()
    cluster.zkq("wait", *runs)
    return runs


class Grid(unittest.TestCase):
    def wait_for_grid(self, page, **rows):
        expected = [list(row) for row in rows.items()]
        try:
            page.wait(lambda: page.run(READ_GRID) == expected, "the grid is right")
        except TimeoutError:
            self.assertEqual(page.run(READ_GRID), expected)

    def test_missing_days_and_report(self):
        """An operator finds the two missing days of the previous month, runs them, and downloads the report of one."""
        with open_console(start, "--allow-actions") as (cluster, _, page):
            set_pipeline(cluster, daily(2), "load", "report")
            for days in "2025-11-26..2025-11-26", "2025-11-28..2025-11-29", "2025-12-01..2025-12-31":
                backfill(cluster, days)
            page.click("nav a[href='/schedules']")
            page.wait_for_text("etl", selector=".calendar")
            page.click(".calendar tbody a")
            self.wait_for_grid(page, Outcome="d" * 31, load="d" * 31, report="d" * 31)
            page.driver.find_element("link text", "← Earlier (2 missing)").click()
            self.wait_for_grid(page, Outcome="dmddm" + "d" * 26, load="d.dd." + "d" * 26, report="d.dd." + "d" * 26)
            self.assertEqual(page.layout_problems((280, 1000)), [])
            # A wrapped line of YAML would seem to have another indentation.
            self.assertEqual(page.run("return getComputedStyle(document.querySelector('.yaml')).whiteSpace"), "pre")

            press(page, "Run", "Run etl for 2025-11-30", within=".unsuccessful")
            confirm(page)
            take_outcome(page)
            page.click(".grid button[title*='2025-11-27']")
            confirm(page)
            take_outcome(page)
            self.wait_for_grid(page, Outcome="d" * 31, load="d" * 31, report="d" * 31)

            page.click(".whole a[title*='2025-11-27']")
            page.wait_for_text("out/Umsätze Q4.csv", selector=".returned")
            report = pathlib.Path(cluster.folder, "downloads", "Umsätze Q4.csv")
            page.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(report.parent))
            page.click(".files a")
            page.wait(lambda: report.exists() and report.read_bytes() == b"2025-11-27\n", "the report is downloaded")

    @stories.slow
    def test_backfill_from_another_time_zone(self):
        """At 00:30 in Auckland, it is still the previous day in UTC and in the browser. The clocks move on the 28th."""
        week = ["2025-09-%d" % day for day in range(24, 31)]
        with open_console(start, "--allow-actions") as (cluster, _, page):
            set_pipeline(cluster, ["--tz=Pacific/Auckland", "--at=30 0 * * *"], "load", "report")
            zkq(cluster, "cron", "pause", "etl")
            zkq(
                cluster,
                "cron",
                "set",
                "mart",
                "--tz=Pacific/Auckland",
                "--at=0 3 29 2 *",
                "--follows=etl@yesterday",
                "true",
            )
            page.devtools("Emulation.setTimezoneOverride", timezoneId="America/Los_Angeles")
            page.visit("/schedules?name=mart", "Follows")
            page.driver.find_element("link text", "etl@yesterday").click()
            page.wait_for_text("Followers", "mart")
            press(page, "Run now", "Pacific/Auckland")
            enter_days(page, "is in the future", first_day="2099-01-01")
            self.assertFalse(page.texts(".confirm .verb:enabled"))
            enter_days(
                page, "5 times will run", first_day=week[0], first_time="00:31", last_day=week[-1], last_time="00:29"
            )
            enter_days(page, "7 times will run", "mart", *(day + " 00:30" for day in week), first_time="", last_time="")
            confirm(page)
            page.wait_for_text("Run etl for 2025-09-24 to 2025-09-30: submitted. Succeeded.", selector=".outcomes")
            for day in week:
                zkq(cluster, "get", "--directory=" + day, "etl@" + day)
                self.assertEqual(
                    pathlib.Path(cluster.folder, day, "out", "Umsätze Q4.csv").read_text("ascii"), day + "\n"
                )
            self.assertEqual(len(zkq(cluster, "status", "--schedule=etl", "--no-header", "-o", "id").split()), 7)

            page.wait(lambda: page.texts(".stage a[title*='2025-09-28']"), "the grid has the stages")
            page.click(".stage a[title*='2025-09-28']")
            page.wait_for_text("hold-load", "etl, 2025-09-28 00:30")
            page.visit("/jobs", *(day + " 00:30" for day in week))
            page.visit("/schedules?table=runs", "etl")
            self.assertNotIn("late", page.text("main"))

    @stories.slow
    def test_retries_and_changes(self):
        # The server caches results, so one must be removed before the console has shown it.
        def fill(cluster):
            start(cluster)
            bad, hold = (pathlib.Path(cluster.folder, name) for name in ("bad-load-2025-11-02", "hold-load"))
            bad.touch()
            set_pipeline(cluster, daily(2), "fetch", "load", "report")
            expired, failed = backfill(cluster, "2025-11-01..2025-11-02")
            set_pipeline(cluster, daily(3), "fetch", "check", "report")
            backfill(cluster, "2025-11-04..2025-11-04")
            cluster.client.delete("%s/queues/%s/done/%s/%s" % (stories.ROOT, *expired.split(".")))
            return bad, hold, failed

        with open_console(fill) as (cluster, (bad, hold, failed), page):
            page.visit("/schedules?name=etl", "failed in load", "1 missing, 1 failed")
            self.wait_for_grid(page, Outcome="dfmd", fetch=".d.d", load=".f..", check="...d", report=".c.d")
            zkq(cluster, *page.text(".unsuccessful code").split()[1:])

            retry = zkq(cluster, "retry", "--as-submitted", failed).strip()
            cluster.result(retry)
            bad.rename(hold)
            zkq(cluster, "retry", "--as-submitted", retry)
            self.wait_for_grid(page, Outcome="drdd", fetch=".ddd", load=".r..", check="..dd", report=".wdd")
            hold.unlink()
            self.wait_for_grid(page, Outcome="dddd", fetch=".ddd", load=".d..", check="..dd", report=".ddd")

            zkq(cluster, "cron", "run", "etl")
            self.wait_for_grid(page, Outcome="ddddd", fetch=".dddd", load=".d...", check="..ddd", report=".dddd")


class Downloads(unittest.TestCase):
    def test_names(self):
        """Any file downloads as an attachment with its own name, which cannot end the header or its value."""
        names = ["a.html", 'x"; filename="evil.exe', "a\r\nSet-Cookie: b", "100% a+b&c=d#,?", "\\ü\u202e", "ü" * 127]
        with serve() as (cluster, web):
            task = submit_and_wait(
                cluster,
                "--return=d",
                "sh",
                "-c",
                "mkdir d; cd d; : >empty; ln -s /etc/passwd link;"
                'head -c 9000000 /dev/zero >large; for f; do printf %s "$f" >"$f"; done',
                "sh",
                *names
            )
            address = "/v1/tasks/%s/files?path=d/" % task
            for name, data in {
                **{name: name.encode() for name in names},
                "empty": b"",
                "large": bytes(9000000),
            }.items():
                response = web("GET", address + urllib.parse.quote(name))
                self.assertTrue(response.body == data, name)
                self.assertEqual(
                    (response.headers["Content-Type"], response.headers["Content-Length"]),
                    ("application/octet-stream", str(len(data))),
                )
                plain, encoded = response.headers["Content-Disposition"].split("; filename*=UTF-8''")
                self.assertRegex(plain, r'^attachment; filename="[\w.-]+"$')
                self.assertEqual(encoded, urllib.parse.quote(name))
            for name in "", "link", "absent", "../../etc/passwd":
                web("GET", address + name, status=404)
            listed = web("POST", "/v1/task.manifest", {"id": task, "max_files": 2})
            self.assertEqual((len(listed["items"]), listed["omitted"]), (2, 7))

    def test_archive_of_a_job(self):
        """The archive and the manifest have what zkq get writes, after a failure and after its retry."""

        def check(job, query, expected):
            cluster.result(job)
            cluster.zkq("get", "--directory=" + job, job)
            with tarfile.open(fileobj=io.BytesIO(web("GET", "/v1/tasks/%s/files%s" % (job, query)).body)) as archive:
                self.assertEqual(archive.getnames(), expected)
            self.assertEqual(sorted(os.listdir(cluster.folder + "/" + job)), expected)
            self.assertEqual([item["path"] for item in web("GET", "/v1/tasks/%s/manifest" % job)["items"]], expected)

        with serve() as (cluster, web):
            fixed = pathlib.Path(cluster.folder, "fixed")
            (job,) = cluster.submit(
                "--file=-",
                text=json_lines(
                    [
                        {"label": "fetch", "shell": "echo >raw", "return": ["raw"]},
                        {
                            "label": "part",
                            "array": "1-2",
                            "receive": ["fetch"],
                            "return": ["f{}"],
                            "shell": "echo {} >f{}; [ {} = 1 -o -e %s ]" % fixed,
                        },
                    ]
                ),
            )
            check(job, "?partial=true", ["f1"])
            web("GET", "/v1/tasks/%s/files" % job, status=404)
            fixed.touch()
            retry = zkq(cluster, "retry", job).strip()
            check(retry, "", ["f1", "f2"])
            self.assertEqual(web("GET", "/v1/tasks/%s/files?path=f1" % retry).body, b"1\n")
