# SPDX-License-Identifier: Apache-2.0
"""Reading in the web console: long output, the history, and windows of any size."""
import json
import time
import unittest

from console.pages import office_views, open_console
from console.test_actions import act
from harness import democlusters, historyfiles, plantedhistory, stories
from harness.browser import Keys
from harness.democlusters import DAY, iso
from harness.workday import Workday

# Each line is its own number, except for line 1,200 and the last two.
LONG_OUTPUT = r"""seq 1199; printf '\033]0;title\007\033[31mDisk\033[m\033[K full\n'; seq 1201 $(($1 - 2))
printf '%05000d needle\n' 0; until [ -e "$2" ]; do sleep 0.05; done; echo giving up >&2"""

IS_VISIBLE = """const pane = document.querySelector('.lines');
const row = pane?.querySelector(`a[href$="#L${arguments[0]}"]`)?.parentNode;
return row && row.offsetTop >= pane.scrollTop && row.offsetTop < pane.scrollTop + pane.clientHeight;"""

LISTED_IDS = """return [...document.querySelectorAll('.jobs tbody tr')]
    .map(row => row.querySelector('a').pathname.split('/')[2]);"""


def wait_for_lines(page, numbers):
    expected = [str(number) for number in numbers]
    page.wait(lambda: page.texts(".lines > div > a") == expected, "the page has the lines %r" % numbers, 120)


def wait_until_visible(page, number):
    page.wait(lambda: page.run(IS_VISIBLE, number), "line %d is visible" % number, 120)


class Output(unittest.TestCase):
    @stories.slow
    def test_long_output(self):
        self.check_output(60000)

    @stories.slow
    def test_million_lines(self):
        self.check_output(1000000)

    def check_output(self, count):
        with open_console(democlusters.start_empty) as (cluster, _, page):
            (task,) = cluster.submit("sh", "-c", LONG_OUTPUT, "sh", str(count), cluster.folder + "/end")
            path = "/task/" + task
            page.visit(path + "?find=needle")
            wait_for_lines(page, [count - 1])
            page.visit(path + "?stderr=1", "0 matching lines so far.")
            open(cluster.folder + "/end", "wb").close()
            wait_for_lines(page, [count])
            page.visit(path + "?find=" + "x" * 257, "at most 256 bytes")
            page.visit(path + "?find=7")
            sevens = [number for number in range(20000) if "7" in str(number)]
            wait_for_lines(page, sevens[:2000])
            page.click(".output a[href*='from=']")
            wait_for_lines(page, sevens[2000:4000])

            page.visit(path)
            self.check_keys(page, count)
            page.press("f", "disk FULL", Keys.ENTER)
            page.wait_for_text("1 matching line.")
            page.click(".lines a")
            wait_for_lines(page, range(200, 2200))
            page.driver.refresh()
            wait_until_visible(page, 1200)
            self.assertEqual((page.text(".target > span"), page.text(".target .red")), ("Disk full", "Disk"))
            page.wait_for_text("Load later lines")
            page.click(".lines > p:last-child button")
            wait_for_lines(page, range(200, 4200))
            page.press("f", "#30,000", Keys.ENTER)
            wait_until_visible(page, 30000)
            page.visit(path + "#L99999999")
            wait_until_visible(page, count)
            self.check_control_sequences(page)

            page.visit(path + "?stderr=1", "1 matching line.")
            page.driver.find_element("xpath", "//*[text()='Raw']").click()
            page.driver.switch_to.window(page.wait(lambda: page.driver.window_handles[1:], "a tab opens")[0])
            page.wait(lambda: page.text().strip() == "giving up", "the tab has the raw output")

    def check_keys(self, page, count):
        wait_until_visible(page, count)
        page.press("f", Keys.ESCAPE, Keys.HOME)
        wait_until_visible(page, count - 1999)
        page.click(".lines button")
        wait_for_lines(page, range(count - 3999, count + 1))
        self.assertTrue(page.run(IS_VISIBLE, count - 1999))
        page.press(Keys.END)
        wait_until_visible(page, count)
        page.driver.find_element("css selector", ".lines").send_keys(Keys.CONTROL, "a")
        selected = page.run("return String(getSelection())").split()
        self.assertEqual(selected[:3998], [str(number) for number in range(count - 3999, count - 1)])

    def check_control_sequences(self, page):
        for text in (
            "\033[?25lok\033[?25h",
            "\033]8;;http://x\033\\ok\033]8;;\033\\",
            "10%\033[2K\033[1Gok",
            "o12\b\bk\a",
            "\033(B\033[mok\0337",
            "\033[4:3mok\033[3",
            "ok\033[G",
        ):
            self.assertEqual(
                page.run("return importModule('ansi.js').then(({ styled }) => styled(arguments[0]).join(''))", text),
                "ok",
                repr(text),
            )


class History(unittest.TestCase):
    def check_many_newer_failures(self, cluster, page):
        dispatcher = cluster.dispatcher("d2")
        cluster.zkq("wait", *cluster.submit_many([{"shell": "exit 1", "retries": 0}] * 101))
        dispatcher.terminate()
        page.visit("/failures?since=all&utc=1", "Only the newest are shown.")
        page.click("section a[href^='/failures'][href*=until]")
        page.wait_for_text("Failures in the history")

    @stories.slow
    def test_records(self):
        with open_console(democlusters.start_empty, "--allow-actions") as (cluster, _, page):
            task = "default.900.aaaaaaaaaaaa"
            store = cluster.store()
            cluster.leader().terminate()
            cluster.zkq("queue", "set", "default", "--keep-history=400d")
            line = plantedhistory.make_line(task, "2026-03-01", state="failed", exit=3, name="old", command="old.sh")
            plantedhistory.plant(cluster, "900/2026-03-01.0", line)
            page.visit("/jobs", "No jobs or tasks found.")
            historyfiles.set_horizon(cluster, "2026-04-01")
            page.wait(lambda: page.run(LISTED_IDS) == [task], "the record is listed")
            page.visit("/task/" + task, "the history of its queue", "old.sh")
            self.assertNotIn("zkq retry", page.text())
            page.visit("/failures?since=all", "No open failures.", "Failures in the history", "old")
            self.assertEqual(page.layout_problems([390, 1440]), [])
            self.check_many_newer_failures(cluster, page)
            page.visit("/queue/default", "kept for 400 d")
            self.assertNotIn("keep_history", page.text())

            lines = (plantedhistory.make_line("default.901.%012d" % i, "2026-03-10") for i in range(30000))
            plantedhistory.plant(cluster, "901/2026-03-10.0", *lines)
            historyfiles.run_pass(cluster)
            page.visit("/jobs?name=old&utc=1", "found so far", "Searched the history back to 10 Mar 2026")
            page.click(".footer a")
            page.wait_for_text("does not refresh itself", "searched for the whole period")
            self.assertEqual(page.run(LISTED_IDS), [task])
            store.terminate()
            page.visit("/jobs?since=2026-02-01&until=2026-04-01", "Older tasks may be missing: cannot read the history")

    @stories.slow
    def test_time_range(self):
        def wait_for_runs(runs):
            expected = [run.id for run in reversed(runs)]
            page.wait(lambda: expected == page.run(LISTED_IDS), "the list is %s" % expected)

        def fill(cluster):
            return Workday(cluster, seed=1, days=6, submissions=8, failure_rate=0.7, schedules=())

        with open_console(fill, "--allow-actions") as (cluster, day, page):
            page.visit("/jobs")
            wait_for_runs(day.runs)
            listed = json.loads(cluster.zkq("status", "--all", "--json").stdout)["items"]
            self.assertEqual({item["started"] for item in listed}, {iso(run.start) for run in day.runs})
            midnight = (day.now // DAY - 3) * DAY
            page.visit("/jobs?utc=1&since=" + time.strftime("%A", time.gmtime(midnight)))
            wait_for_runs([run for run in day.runs if run.end >= midnight])

            failed = [run for run in day.runs if run.failed]
            page.visit("/failures?utc=1", "In the last 24 hours")
            page.click(".range a[href*='since=all']")
            page.wait_for_text("%d tasks failed" % len(failed))
            self.assertIn(failed[-1].kind.name, page.text(".failures tbody tr"))
            self.assertEqual(page.texts(".range input"), [])
            page.click(".range a[href*='dates=1']")
            page.run(
                "const field = document.querySelectorAll('.range input')[1]; field.value = arguments[0];"
                "field.dispatchEvent(new Event('input'))",
                iso(failed[0].end + 60)[:16],
            )
            page.wait_for_text("1 task failed", failed[0].kind.name)
            (retry,) = act(page, "Retry", failed[0].kind.name)
            self.assertEqual(cluster.result(retry, 120)["state"], "done")
            page.visit("/failures?since=all", "%d tasks failed" % (len(failed) - 1))


class Windows(unittest.TestCase):
    maxDiff = None

    @stories.slow
    def test_any_width(self):
        """Chromium makes the window 1 pixel wide during a screenshot. The other widths surround changes of the
        layout."""
        with open_console(democlusters.Office) as (_, office, page):
            problems = []
            for path, texts in office_views(office).items():
                page.visit(path, *texts)
                page.resize(1, 1)
                page.settle()
                self.assertNotRegex(page.run("return document.body.innerHTML"), 'NaN|Infinity|(width|height)="-', path)
                problems += page.layout_problems((280, 600, 999, 1000, 1399, 1400, 3840))
            self.assertEqual(problems, [])
