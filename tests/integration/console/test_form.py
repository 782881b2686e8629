# SPDX-License-Identifier: Apache-2.0
"""The form of a stored job starts what it shows, once; see "Self-service" in zkq-users(7)."""
import pathlib

from console.test_claims import FOREIGN_REPLIES, GATEWAY
from console.test_stored_jobs import CONFIRM, RECORD_POSTS, is_enabled, press, type_into
from harness import browser, stories
from harness.browser import Browser, Keys
from harness.selfservice import DEADLINE_S, SelfServiceCase, job_path

START = "form .primary"


def make_job(mode):
    return {
        "parameters": {
            "ORDER": {"description": "The order number,\r\nas on the invoice\n", "pattern": "[0-9]{6}"},
            "MODE": {"choices": ["preview", "apply"], "default": mode},
            "NOTE": {"pattern": "[a-z ]*", "default": " none "},
        },
        "return": "receipt",
        "shell": 'seq 1200; printf "10%%\\r%s\\r\\n" "$MODE/$ORDER/$NOTE" | tee receipt; test "$ORDER" != 481513',
    }


def shown_values(page):
    return page.run("return [...document.querySelectorAll('.parameter :is(input, select)')].map(each => each.value)")


@stories.direct
class Form(SelfServiceCase):
    def count_runs(self):
        return len(self.list_tasks(schedule="refund"))

    def test_form(self):
        browser.skip_unless_installed()
        with self.serve_jobs(), Browser() as page:
            self.store(refund=make_job("preview"))
            page.inject(RECORD_POSTS + GATEWAY)
            page.sign_in("%s/#key=%s" % (self.web.url, self.tokens["anna"]))
            page.wait_for_text("Start refund", "The order number, as on the invoice")
            self.check_changed_default(page)
            self.check_output(page)
            self.check_refill(page)
            self.check_gateway(page)
            self.check_list(page)
            self.check_dialog(page)

    def check_changed_default(self, page):
        page.type("#parameter-ORDER", "48151x", Keys.ENTER)
        page.wait_for_text("cannot contain 'x'", selector="#parameter-ORDER-help .red")
        page.press(Keys.BACKSPACE, "6 ")
        self.store(refund=make_job("apply"))
        page.press(Keys.ENTER)
        page.wait_for_text("Nothing was started", "changed from “preview” to “apply”")
        self.assertEqual((shown_values(page), self.count_runs()), (["481516", "apply", " none "], 0))
        stale = {
            "env": {"ORDER": "481516"},
            "expected_values": {"ORDER": "481516", "MODE": "preview", "NOTE": " none "},
        }
        self.assertEqual(self.ask("anna", job_path("refund"), stale, 409).code, "ValuesChanged")

        point = page.center(page.driver.find_element("css selector", START))
        page.click_at(*point)
        page.wait_for_text("Started refund", "apply/481516/ none ")
        self.assertEqual(page.run("return posts.at(-1)[1].env"), {"ORDER": "481516"})
        page.click_at(*page.center(page.driver.find_element("css selector", START)))
        page.press(Keys.ENTER)
        page.settle()
        self.assertEqual((is_enabled(page, START), self.count_runs()), (False, 1))

    def check_output(self, page):
        page.wait_for_text("The last 1,000 lines", "It has returned files")
        self.assertNotIn("x0d", page.text(".printed"))
        saved = pathlib.Path(self.cluster.folder, "saved")
        page.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(saved))
        press(page, "Download the whole output")
        page.wait(lambda: any(path.read_text("ascii").startswith("1\n2\n") for path in saved.glob("*.log")), "the file")

    def check_refill(self, page):
        """A chosen value is sent even if it is the default, and only typed text loses its outer spaces."""
        press(page, "Fill in a new form")
        page.press("481513", Keys.TAB, Keys.ARROW_UP, Keys.ARROW_DOWN)
        page.click(START)
        page.wait_for_text("Exit code 1")
        self.assertEqual(page.run("return posts.at(-1)[1].env"), {"ORDER": "481513", "MODE": "apply"})

        self.cluster.result(run := self.start_job("anna", "refund", ORDER="481513", NOTE=" late "), DEADLINE_S)
        page.open("/start?job=render/refund&run=" + run, "Fill in the form with these values")
        press(page, "Fill in the form with these values")
        self.assertEqual(shown_values(page), ["481513", "apply", " late "])
        page.press(Keys.END, Keys.BACKSPACE, "4", Keys.ENTER)
        page.wait_for_text("apply/481514/ late ", "done")

        # The result of a successful task has only a name, which is no record of its values.
        page.open(page.run("return location.pathname + location.search"), "apply/481514/ late ")
        self.assertNotIn("Fill in the form", page.text())

    def check_gateway(self, page):
        page.type("#parameter-ORDER", "481517")
        for status, body in FOREIGN_REPLIES:
            page.run("window.gateway = arguments[0]", {"path": "/refund", "status": status, "body": body})
            page.click(START)
            page.wait_for_text("Check your runs before you try again")
            self.assertEqual(("Started" in page.text("form"), is_enabled(page, START)), (False, False))
            press(page, "Unlock the form")

    def check_list(self, page):
        self.store(s_slow={"parameters": {"N": {}}, "shell": self.await_file("end")})
        first = self.start_job("anna", "s-slow", N="0")
        self.cluster.wait(lambda: self.list_tasks(schedule="s-slow", states=["running"]), DEADLINE_S, "the run starts")
        runs = [self.start_job("anna", "s-slow", N=str(n)) for n in range(1, 21)]
        page.open("/start?job=render/s-slow", "N=20", "N=0", "Only your latest runs")
        self.run_as("bob", "cancel", *runs, first)
        page.wait_for_text("It did not start")

    def check_dialog(self, page):
        """The dialog of the team follows the same rules, and its commands go through the server."""
        page.sign_in("%s/#key=%s" % (self.web.url, self.tokens["bob"]))
        page.visit("/schedules?queue=render&name=refund", "Definition")
        lines = page.run("return [...document.querySelectorAll('[data-command]')].map(each => each.dataset.command)")
        self.assertEqual({line.split()[1] for line in lines}, {"--url=" + self.web.url})
        press(page, "Run now")
        page.wait(lambda: page.texts(".confirm .parameter"), "the form")
        type_into(page, "ORDER", "481518")
        page.wait(lambda: is_enabled(page, CONFIRM), "the preview")
        count = self.count_runs()
        self.store(refund=make_job("preview"))
        page.press(Keys.ENTER)
        page.wait_for_text("Nothing was started", "changed from “apply” to “preview”", selector=".confirm")
        self.assertEqual(self.count_runs(), count)
        page.press(Keys.BACKSPACE, "9", Keys.ENTER)
        page.wait_for_text("submitted", selector=".outcomes")
        request = page.run("return posts.findLast(([url]) => url.endsWith('schedule.run'))[1]")
        self.assertEqual((request["env"], request["expected_values"]["MODE"]), ({"ORDER": "481519"}, "preview"))
