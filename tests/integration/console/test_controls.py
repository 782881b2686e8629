# SPDX-License-Identifier: Apache-2.0
"""The fields and dialogs of the console, used with real key presses and pointer movements."""
import unittest
import urllib.parse

from console.pages import open_console
from console.test_actions import FIND_BUTTON, confirm, items, press, start, status, submit_and_wait, take_outcome
from console.test_claims import days_ago, type_day
from harness.browser import Keys
from harness.democlusters import zkq


def query(page):
    return dict(urllib.parse.parse_qsl(page.run("return location.search.slice(1)")))


class Controls(unittest.TestCase):
    def test_controls(self):
        with open_console(start, "--allow-actions") as (cluster, _, page):
            self.check_periods(page)
            self.check_dialog(cluster, page)
            self.check_backfill(cluster, page)
            self.check_search(cluster, page)
            self.check_task(cluster, page)

    def check_periods(self, page):
        for path in "/usage", "/jobs", "/failures":
            page.visit(path + "?utc=1", "other period")
            page.driver.find_element("link text", "other period…").click()
            page.type(".range [name=since]", "03042025")
            page.wait_for_text("not applied", selector=".range")
            self.assertNotIn("since", query(page))
            page.press("0506A")
            page.wait(lambda: query(page).get("since") == "2025-03-04T05:06:00.000Z", "the time is applied")
            page.settle()
            self.assertEqual(page.run("return document.activeElement.name"), "since", path)
            page.press(Keys.TAB, Keys.TAB)
            self.assertEqual(page.run("return document.activeElement.name"), "until", path)
        page.visit("/jobs?since=2025-02-30", "since: expected a time")

    def check_dialog(self, cluster, page):
        (task,) = cluster.submit("--name=import", "--hold", "true")
        page.visit("/task/" + task, "Held")
        press(page, "Cancel", "1 task in queue default")
        page.type(".confirm [name=reason]", "wrong input")
        page.mouse("mousePressed", *page.center(page.driver.find_element("css selector", ".confirm [name=reason]")))
        for event in "mouseMoved", "mouseReleased":
            page.mouse(event, 5, 500)
        page.settle()
        self.assertIn("Cancel import?", page.text(".confirm"))
        page.press(Keys.ENTER)
        take_outcome(page, "Cancel import: done.", "in queue default")
        self.assertEqual(status(cluster, task)["reason"], "wrong input")

        page.visit("/jobs?state=cancelled", "import")
        press(page, "Submit a command", "Queue")
        page.click_at(5, 500)
        page.wait(lambda: not page.texts(".confirm"), "a click beside the dialog closes it")
        press(page, "Submit a command", "default")
        page.type(".confirm [name=shell]", "TOKEN=secret df -h /")
        page.type(".confirm [name=cpus]", "1", Keys.ENTER)
        page.wait_for_text("df -h /", selector="h1")
        self.assertEqual(page.text("h1"), "df -h /")

    def check_backfill(self, cluster, page):
        zkq(cluster, "cron", "set", "etl", "--at=0 3 * * *", "--tz=UTC", "sleep", "1000")
        page.resize(1280, 800)
        page.visit("/schedules?name=etl&queue=default", "Definition")
        press(page, "Run now", "First day", "Additional arguments")
        type_day(page, "first_day", days_ago(30))
        type_day(page, "last_day", days_ago(2))
        page.wait_for_text("29 times will run", selector=".confirm")
        self.assertNotIn("Additional arguments", page.text(".confirm"))
        type_day(page, "last_day", days_ago(26))
        page.wait_for_text("5 times will run", selector=".confirm")
        page.click_at(*page.center(page.driver.find_element("css selector", ".confirm > :last-child .verb")))
        take_outcome(page, "submitted.")

        page.wait(lambda: page.run(FIND_BUTTON, "main", "Cancel backfill"), "the button")
        cluster.wait(lambda: items(cluster, "status", "--schedule=etl", "-s", "running"), 60, "the first run starts")
        press(page, "Cancel backfill", "4 tasks in queue default")
        confirm(page)
        take_outcome(page, ": done.")
        states = sorted(item["state"] for item in items(cluster, "status", "-a", "--schedule=etl"))
        self.assertEqual(states, ["cancelled"] * 4 + ["running"])
        page.resize(*page.size)

    def check_search(self, cluster, page):
        wanted = submit_and_wait(cluster, "--name=Backup/DB", "true")
        cluster.zkq("wait", *(cluster.submit("--name=backup/host%d" % n, "true")[0] for n in range(6)))
        page.visit("/workers", "accept")
        page.press("/")
        page.wait(lambda: page.texts("[role=combobox]"), "the search")
        page.press("backup/db", Keys.ENTER)
        page.wait(lambda: page.run("return location.pathname") == "/task/" + wanted, "the task is opened")

    def check_task(self, cluster, page):
        script = "echo attempt $ZKQ_ATTEMPT; exit 1; : %s the-end" % ("x" * 300)
        task = submit_and_wait(cluster, "--retries=4", "--retry-delay=1ms", "--shell", script)
        page.visit("/task/" + task, "the-end", "Attempts")
        page.click(".attempt:last-child a")
        page.wait_for_text("attempt 1", selector=".lines")
