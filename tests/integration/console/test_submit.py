# SPDX-License-Identifier: Apache-2.0
"""The console's form for a command, in Chromium, and the figures on the page of the running task."""
import json
import os
import random
import subprocess
import unittest

from console.pages import open_console
from console.test_actions import FIND_BUTTON, items, press, start, status
from console.test_pages import HOSTILE
from harness import browser, stories, usersfile
from harness.browser import Browser, Keys
from harness.democlusters import start_web, zkq
from harness.stories import OPTIONS

OPEN = "Submit a command"
FILL = """const field = document.querySelector(`.submit [name=${arguments[0]}]`);
    field.value = arguments[1];
    field.dispatchEvent(new Event('input'));"""
# Lets the next submission reach the server, and makes its reply fail like a broken connection.
LOSE_REPLY = """const original = fetch;
    window.fetch = async (url, options) => {
        const response = await original(url, options);
        if (!url.endsWith('/task.submit')) return response;
        window.fetch = original;
        throw new TypeError('Failed to fetch');
    };"""
# Returns the line and the reply for the texts of each form, without the cost of drawing them.
SUBMIT_FORMS = """return Promise.all(['submit.js', 'format.js', 'api.js'].map(importModule)).then(
    ([{ describeTask }, { shellLine }, { call }]) => Promise.all(JSON.parse(arguments[0]).map(async texts => {
        const { task, argv } = describeTask(texts);
        return [shellLine(argv), await call('task.submit', { queue: texts.queue, tasks: [task] })];
    })));"""
PIECES = [*HOSTILE[:30], *"'\"\\%!$`-#~{} \t\n=é😀\xa0", "%s", "\\n", "\\0", "{}", "{1}", "${zkq:X}", "$ZKQ_ID", "echo"]
VALUES = {
    "time_limit": ["", "90", "1h30m", " 1 hour 30 minutes", "01:02:03", "500ms", "2-12"],
    "cpus": ["", "1", "0.5", "02", "1.001 ", "2.675"],
    "mem": ["", "512M", "1.5g", "1.001GiB", "4gb", "0.999Ti", "2048k"],
    "resources": ["", "gpu", "gpu=0.5", "licence=2, ssd", " a=1 b=0.001,", "constructor=3"],
}


def fill(page, **fields):
    page.wait(lambda: page.texts(".submit option"), "the dialog offers queues")
    for name, value in fields.items():
        page.run(FILL, name, value)


def wait_for_task(page):
    """Returns the id of the task whose page has been opened."""
    page.wait(lambda: "/task/" in page.driver.current_url and not page.texts("dialog"), "the task is shown")
    return page.driver.current_url.rpartition("/")[2]


def submit(page, **fields):
    page.visit("/jobs")
    press(page, OPEN)
    fill(page, **fields)
    page.click(".submit .verb")
    return wait_for_task(page)


def count_calls(page, method):
    """Returns the number of the page's calls of a method that have ended."""
    return page.run("return performance.getEntriesByName(origin + '/v1/' + arguments[0]).length", method)


def read_figures(page):
    texts = page.texts("dt, dd")  # in one call, because the page can change between two
    facts = dict(zip(texts[::2], texts[1::2]))
    return [facts.get(name) for name in ("Process ID", "CPU time", "Memory")]


def count_named(cluster, name):
    return len(items(cluster, "status", "--all", "--name=" + name))


def generate_form(generator):
    def text(pieces):
        return "".join(generator.choices(pieces, k=generator.randint(1, 6)))

    printable = [piece for piece in PIECES if piece.isprintable() and len(piece.encode()) <= 20]
    fields = {name: generator.choice(values) for name, values in VALUES.items()}
    shell = generator.choice(["{0}x{1}", "x{0}", "{0}x\n\n"]).format(text(PIECES), text(PIECES))
    return dict(fields, shell=shell, name=text(printable + [""]), queue=generator.choice(["default", "sales"]))


class Submit(unittest.TestCase):
    maxDiff = None

    @stories.seeded
    def test_form(self):
        with open_console(start, "--allow-actions") as (cluster, _, page):
            self.check_submission(cluster, page)
            self.check_refusals(cluster, page)
            self.check_single_task(cluster, page)
            self.check_equivalent_line(cluster, page)
            self.check_read_only(cluster, page)

    def check_submission(self, cluster, page):
        page.visit("/queue/sales", "Retention")
        press(page, OPEN, "Queue")
        fill(page)
        self.assertEqual(page.texts(".submit .verb:enabled"), [])
        page.press('echo "pid $$"', Keys.ENTER, "exec sleep 600", Keys.TAB, Keys.TAB, "first try")
        fill(page, time_limit="1h", cpus="2", mem="64M")
        line = "zkq submit --queue=sales --name='first try' --time-limit=1h --cpus=2 --mem=64M --shell="
        self.assertEqual(
            page.text(".submit .copy"), line + r""" "$(printf 'echo "pid $$"\nexec sleep 600')" """.strip()
        )
        self.assertEqual(page.layout_problems((320, 1440)), [])
        page.click(".submit .verb")
        task = wait_for_task(page)
        definition = items(cluster, "show", task)[0]["task"]
        self.assertEqual((task.split(".")[0], definition["time_limit"], definition["cpus"]), ("sales", 3600, 2))

        pid = page.wait(lambda: items(cluster, "show", task)[0].get("process", {}).get("pid"), "zkq show has it")
        page.wait(lambda: read_figures(page)[0] == str(pid), "the same process id is shown")
        self.assertFalse(page.run(FIND_BUTTON, "main", "Change priority"))
        zkq(cluster, "cancel", task)
        page.wait(lambda: read_figures(page) == [None] * 3, "the figures are gone")
        page.driver.back()
        page.wait_for_text("Retention")
        self.assertEqual(page.texts("dialog"), [])

    def check_refusals(self, cluster, page):
        """Invalid input submits nothing, and stays in the form, even while the dialog is closed."""
        page.visit("/jobs")
        press(page, OPEN)
        fill(page, shell="true", name="refused", mem="4")
        page.wait_for_text('Memory: "4" is not a size', selector=".submit")
        self.assertEqual(page.texts(".submit .verb:enabled, .submit .copy"), [])
        fill(page, mem="", time_limit="soon")
        page.click(".submit .verb")
        page.wait_for_text("Time limit: write a duration", selector=".submit [role=alert]")
        self.assertEqual(count_named(cluster, "refused"), 0)
        page.press(Keys.ESCAPE)
        page.wait(lambda: not page.texts("dialog"), "the dialog is closed")
        press(page, OPEN, "--name=refused --time-limit=soon")
        fill(page, time_limit="")
        page.click(".submit .verb")
        self.assertEqual(status(cluster, wait_for_task(page))["name"], "refused")

    def check_single_task(self, cluster, page):
        """Neither repeated clicks nor the repetition after a lost reply add a second task."""
        page.visit("/jobs")
        press(page, OPEN)
        fill(page, shell="true", name="clicked")
        page.run(
            "const button = document.querySelector('.submit .verb');"
            "button.onclick({ detail: 1 }); button.onclick({ detail: 1 })"
        )
        wait_for_task(page)
        self.assertEqual(count_named(cluster, "clicked"), 1)

        page.visit("/jobs")
        press(page, OPEN)
        fill(page, shell="true", name="lost")
        page.run(LOSE_REPLY)
        page.click(".submit .verb")
        page.wait_for_text("may have been accepted", selector=".submit")
        self.assertEqual(page.texts(".submit [name]:enabled"), [])
        (task,) = items(cluster, "status", "--all", "--name=lost")
        cluster.result(task["id"])
        page.click(".submit .inline .link")
        press(page, OPEN, "Try again", "--name=lost")
        page.click(".submit .verb")
        self.assertEqual((wait_for_task(page), count_named(cluster, "lost")), (task["id"], 1))

        # The same command is a new task after the first one has been accepted.
        self.assertNotEqual(submit(page, shell="true", name="lost"), task["id"])

    def check_equivalent_line(self, cluster, page):
        """A shell that reads the displayed line submits the same definition as the form."""
        generator = random.Random(stories.seed())
        for queue in "default", "sales":
            zkq(cluster, "queue", "pause", queue)
        forms = [generate_form(generator) for _ in range(int(os.environ.get("ZKQ_TEST_CASES", 30)))]
        # ChromeDriver passes no characters beyond the Basic Multilingual Plane, so the forms travel as JSON text.
        for number, (line, reply) in enumerate(page.run(SUBMIT_FORMS, json.dumps(forms))):
            self.assertNotIn("error", reply, line)
            task = reply["items"][0]["id"]
            pasted = subprocess.run(
                # An interactive shell also expands its history.
                [["sh"], ["bash", "--norc", "--noediting", "-i"]][number % 2],
                input=line + "\n",
                capture_output=True,
                encoding="utf-8",
                cwd=cluster.folder,
                env=dict(cluster.environment, PATH=OPTIONS.build + ":" + os.environ["PATH"], HISTFILE="/dev/null"),
                start_new_session=True,
                check=False,
            )
            self.assertEqual(pasted.returncode, 0, (line, pasted.stderr))
            ours, theirs = (
                {**item["task"], "queue": item["queue"], "by": None, "at": None}
                for item in items(cluster, "show", task, pasted.stdout.strip())
            )
            self.assertEqual(ours, theirs, line)
            self.assertEqual(ours["shell"], forms[number]["shell"].rstrip("\n"))
        for queue in "default", "sales":
            zkq(cluster, "cancel", "--yes", "-Q", queue)
            zkq(cluster, "queue", "resume", queue)

    def check_read_only(self, cluster, page):
        """A read-only link shows the figures of a task, but offers no action, whatever the address asks for."""
        (running,), (held,) = cluster.submit("sleep", "600"), cluster.submit("--hold", "true")
        page.sign_in(start_web(cluster, name="web2").link)
        for path, text in ("/jobs", "jobs and tasks"), ("/queue/sales", "Retention"), ("/task/" + held, "Held"):
            page.open(path + "?submit=1", text)
            page.run("return importModule('submit.js').then(() => null)")
            page.settle()
            self.assertEqual(page.texts(".verb, dialog"), [])
        request = {"tasks": [{"shell": "true"}]}
        reply = page.run("return importModule('api.js').then(api => api.call('task.submit', arguments[0]))", request)
        self.assertEqual(reply["error"]["code"], "ReadOnly")
        self.assertEqual(count_calls(page, "task.measure"), 0)
        page.visit("/task/" + running)
        page.wait(lambda: (read_figures(page)[0] or "").isdigit(), "the process id is shown")
        page.wait(lambda: count_calls(page, "task.measure") > 0, "such calls are counted")


class Users(usersfile.UsersCase):
    @stories.slow
    def test_rights_and_audit(self):
        """The form offers only the queues that a user may change, and the audit file names the user."""
        browser.skip_unless_installed()
        with self.serve(), Browser() as page:
            self.set_users(alice=self.line("alice", "render,sales.read"))
            page.sign_in(self.web.url + "/#key=" + self.tokens["alice"])
            page.visit("/queue/sales", "Retention")
            self.assertFalse(page.run(FIND_BUTTON, "main", OPEN))
            page.visit("/jobs")
            press(page, OPEN)
            fill(page, shell="echo s3cr3t")
            self.assertEqual(page.texts(".submit option"), ["render"])
            page.click(".submit .verb")
            task = wait_for_task(page)
            page.wait_for_text("by alice@example.org")
            press(page, "Change priority", "1 task in queue render")
            page.click(".confirm .verb")
            page.wait_for_text(": done.", selector=".outcomes")
            lines = self.audit()
            self.assertEqual(
                [(line["user"], line["method"]) for line in lines],
                [("alice@example.org", method) for method in ("task.submit", "task.update") for _ in range(2)],
            )
            self.assertEqual([one["id"] for one in lines[1]["changed"]], [task])
            self.assertNotIn("s3cr3t", json.dumps(lines))

            page.sign_in(self.web.url + "/#key=" + self.tokens["reader"])
            page.visit("/queue/render?submit=1", "Retention")
            self.assertEqual(page.texts(".verb, dialog"), [])
