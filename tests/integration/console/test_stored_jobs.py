# SPDX-License-Identifier: Apache-2.0
"""Stored jobs in the console of their team, and on the page /start of a self-service user."""
import contextlib
import os

from console.pages import read_axe, run_axe
from harness import browser, stories
from harness.browser import Browser, Keys
from harness.selfservice import DEADLINE_S, SelfServiceCase

REFUND = {
    "description": "Refund one order to the customer's card",
    "parameters": {
        "ORDER": {"description": "The order number, as on the invoice", "pattern": "[0-9]{6}"},
        "MODE": {"choices": ["preview", "apply"], "default": "preview"},
        "NOTE": {"description": "Shown to the customer", "pattern": ".*", "default": ""},
    },
    "shell": 'echo "Order $ORDER: 2 items, 59.80 EUR"; test "$ORDER" != 481513 -o -n "$FIXED" || exit 3; '
    'echo "Refunded order $ORDER ($MODE) $NOTE"',
}
RECORD_POSTS = """{
    const original = fetch;
    window.posts = [];
    window.fetch = (url, options) => {
        if (options?.body) posts.push([String(url), JSON.parse(options.body)]);
        return original(url, options);
    };
}"""
CONFIRM = ".confirm > :last-child .verb"


def type_into(page, name, text):
    field = page.driver.find_element("id", "parameter-" + name)
    field.send_keys(*([Keys.CONTROL, "a", Keys.NULL] if field.tag_name == "input" else []), text)


def press(page, label, scope="main"):
    script = "return [...document.querySelectorAll(arguments[0])].find(each => each.textContent === arguments[1])"
    page.wait(lambda: page.run(script, scope + " button", label), "the button " + label).click()


def is_enabled(page, selector):
    return page.run("return document.querySelector(arguments[0])?.disabled === false", selector)


def checkboxes(page):
    """Returns the text of each choice of a machine, and whether it is checked and enabled."""
    return page.run(
        "return [...document.querySelectorAll('.choices label')]"
        ".map(label => [label.textContent, label.control.checked, !label.control.disabled])"
    )


@stories.direct
class Pages(SelfServiceCase):
    @contextlib.contextmanager
    def open_pages(self):
        browser.skip_unless_installed()
        with self.serve_jobs(workers=3), Browser() as page:
            self.store(refund=REFUND)
            self.run_as("ops", "worker", "drain", "w3")
            page.inject(RECORD_POSTS)
            yield page

    def sign_in(self, page, who):
        page.sign_in("%s/#key=%s" % (self.web.url, self.tokens[who]))

    def start_examples(self):
        self.retry(self.finish_job("anna", "refund", ORDER="481513", MODE="apply"), "-eFIXED=1")
        self.finish_job("anna", "refund", ORDER="481516")
        self.finish_job("anna", "refund", ORDER="481516", MODE="apply")
        self.finish_job("anna", "restart", ["w1", "w2"], SERVICE="api")

    def test_start_page(self):
        with self.open_pages() as page:
            self.sign_in(page, "anna")
            page.wait_for_text("Start refund", "You have not started this job in the last 30 days")
            self.assertEqual((page.run("return location.pathname"), page.texts("header a")), ("/start", ["zkq"]))
            self.check_form(page)
            self.check_machines(page)
            self.check_withdrawal(page)

            self.set_entries(anna=None)
            page.wait_for_text("Access key")
            self.sign_in(page, "mixed")
            page.wait_for_text("Start a job", selector="header")
            page.click("nav a[href='/start']")
            page.wait_for_text("Start refund", "Console")
            page.click("header a[href='/']")
            page.wait_for_text("leader d1")

    def check_form(self, page):
        type_into(page, "ORDER", "17\n")
        page.wait_for_text("must match", selector="#parameter-ORDER-help .red")
        type_into(page, "ORDER", "481513")
        type_into(page, "NOTE", "<b>sorry</b>\n")
        page.wait_for_text("Order 481513: 2 items", "Exit code 3", selector=".own-runs")
        self.assertEqual(page.run("return posts.at(-1)[1].env"), {"ORDER": "481513", "NOTE": "<b>sorry</b>"})
        (run,) = self.list_runs("anna", "refund")
        self.retry(run, "-eFIXED=1")
        page.open("/start", "failed; retried: done", "Order 481513")
        self.assertNotIn("Refunded", page.text())

    def check_machines(self, page):
        page.visit("/start?job=render/restart", "w3 (draining)")
        self.assertEqual(checkboxes(page), [["w1", False, True], ["w2", False, True], ["w3 (draining)", False, False]])
        type_into(page, "SERVICE", "web")
        press(page, "Start restart")
        page.wait_for_text("Select at least one machine")
        page.click(".all input")
        press(page, "Start restart")
        page.wait_for_text("w1 done", "w2 done", "restarting web on w1")
        values = {"SERVICE": "web"}
        self.assertEqual(
            page.run("return posts.at(-1)[1]"), {"env": values, "expected_values": values, "workers": ["w1", "w2"]}
        )
        page.click(".members li:last-child a")
        page.wait_for_text("restarting web on w2")

    def check_withdrawal(self, page):
        self.run_as("bob", "queue", "pause", "render")
        page.visit("/start?job=render/refund", "Start refund")
        type_into(page, "ORDER", "481520\n")
        press(page, "Withdraw")
        page.wait_for_text("withdrawn", "It did not start")
        page.visit("/start?job=render/refund&run=render.0.aaaaaaaaaaaa", "no such run")

    def test_console(self):
        with self.open_pages() as page:
            self.store(report={"at": "@yearly", "parameters": {"CUSTOMER": {"default": "all"}}, "command": "true"})
            self.sign_in(page, "bob")
            page.visit("/schedules", "by hand")
            self.assertEqual([row[:2] for row in page.rows(".stored")], [["refund", "by hand"], ["restart", "by hand"]])
            self.assertEqual([row[0] for row in page.rows(".calendar")], ["report"])
            self.check_dialogs(page)
            self.check_retries(page)

    def open_dialog(self, page, name):
        page.visit("/schedules?queue=render&name=" + name, "Definition")
        press(page, "Run now")
        page.wait(lambda: page.texts(".confirm .parameter"), "the form")

    def confirm(self, page):
        """Returns the request that the dialog sends."""
        page.wait(lambda: is_enabled(page, CONFIRM), "the button is enabled")
        page.click(CONFIRM)
        page.wait_for_text("submitted", selector=".outcomes > :first-child")
        return page.run("return posts.findLast(([url]) => url.endsWith('schedule.run'))[1]")

    def check_dialogs(self, page):
        self.open_dialog(page, "refund")
        self.assertNotRegex(page.text(), "Next run|next run|First day|time zone|overdue|Variables|arguments")
        self.assertEqual((page.texts(".confirm .red"), is_enabled(page, CONFIRM)), ([], False))
        type_into(page, "ORDER", "17")
        page.wait_for_text("must match", selector="#parameter-ORDER-help .red")
        type_into(page, "ORDER", "481516")
        page.wait_for_text("refund ORDER=481516", selector=".planned")
        self.assertEqual(self.confirm(page)["env"], {"ORDER": "481516"})
        page.wait_for_text("refund ORDER=481516", "done", selector=".stored-runs")
        self.assertEqual([row[0] for row in page.rows(".declared")], ["ORDER", "MODE", "NOTE"])

        self.open_dialog(page, "restart")
        self.assertEqual(checkboxes(page), [["w1", False, True], ["w2", False, True], ["w3 (draining)", False, False]])
        type_into(page, "SERVICE", "api")
        page.click(".all input")
        self.assertEqual(self.confirm(page)["workers"], ["w1", "w2"])
        page.wait_for_text("Run restart now", selector=".outcomes")

        self.open_dialog(page, "report")
        page.wait_for_text("First day", selector=".confirm")
        type_into(page, "CUSTOMER", "acme")
        self.assertEqual(self.confirm(page)["env"], {"CUSTOMER": "acme"})

    def check_retries(self, page):
        """No page proposes to retry both failed runs, but each can be retried by itself."""
        self.store(s_fail={"parameters": {"N": {}}, "shell": "echo broken >&2; exit 1"})
        first, _ = (self.finish_job("anna", "s-fail", N=value) for value in "12")
        for path, text in ("/", "N=2"), ("/failures", "broken"):
            page.visit(path, text)
            self.assertNotIn("Retry", page.texts("main button"), path)
        page.visit("/jobs?schedule=s-fail", "s-fail N=1", "s-fail N=2")
        page.click(".selection input")
        page.wait_for_text("Dismiss", selector=".selection")
        self.assertNotIn("Retry", page.texts("main button"))

        page.visit("/schedules?queue=render&name=s-fail", "s-fail N=1", "s-fail N=2", "Retry")
        commands = page.run("return [...document.querySelectorAll('main [data-command]')].map(b => b.dataset.command)")
        self.assertEqual([len(line.partition(" retry ")[2].split()) for line in commands if " retry " in line], [1, 1])

        self.store(s_fail={"parameters": {"N": {}}, "command": "true"})
        self.finish_job("anna", "s-fail", N="1")
        page.visit("/task/" + first, "started by anna (self-service)")
        press(page, "Retry")
        page.wait_for_text("later run", selector=".confirm .preview")
        self.assertFalse(is_enabled(page, CONFIRM))
        page.driver.find_element("css selector", "[data-choice=redone]").send_keys("Do")
        page.wait(lambda: is_enabled(page, CONFIRM), "the retry is allowed")

    @stories.slow
    def test_accessibility(self):
        """Both forms pass axe-core and fit the window, in both themes, on a desktop and a phone. With
        ZKQ_TEST_SCREENSHOTS=DIRECTORY, each is also saved as a picture."""
        axe, problems = read_axe(), []

        def examine(name):
            for theme in "light", "dark":
                for width in 1200, 390:
                    problems.extend("%s, %s: %s" % (name, theme, text) for text in run_axe(page, theme, width))
                    problems.extend(page.run(browser.FIND_LAYOUT_PROBLEMS))
                    if directory := os.environ.get("ZKQ_TEST_SCREENSHOTS"):
                        page.driver.save_screenshot("%s/%s-%s-%d.png" % (directory, name, theme, width))
            page.resize(1200)

        with self.open_pages() as page:
            page.inject(axe)
            self.start_examples()
            self.finish_job("anna", "refund", ORDER="481513")
            self.run_as("bob", "queue", "pause", "render")
            self.start_job("anna", "refund", ORDER="481518")
            self.sign_in(page, "anna")
            page.wait_for_text("Withdraw")
            type_into(page, "ORDER", "17\n")
            page.wait_for_text("must match", selector="#parameter-ORDER-help .red")
            examine("start-refund")
            page.visit("/start?job=render/restart", "w3 (draining)", "restarting api on w1")
            examine("start-restart")

            self.sign_in(page, "bob")
            page.visit("/schedules", "by hand")
            examine("schedules")
            page.visit("/schedules?queue=render&name=refund", "Definition", "ORDER=481516")
            examine("schedule")
            for name, parameter, value in ("refund", "ORDER", "481519"), ("restart", "SERVICE", "api"):
                self.open_dialog(page, name)
                type_into(page, parameter, value)
                if name == "restart":
                    page.click(".all input")
                page.wait(lambda: is_enabled(page, CONFIRM), "the preview", DEADLINE_S)
                examine("dialog-" + name)
                press(page, "Go back", ".confirm")
        self.assertEqual(problems, [])
