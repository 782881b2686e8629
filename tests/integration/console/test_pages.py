# SPDX-License-Identifier: Apache-2.0
"""The web console in Chromium: what it shows, its commands, the keyboard, and its behavior when something fails."""
import datetime
import glob
import itertools
import json
import os
import re
import shlex
import shutil
import subprocess
import time
import unittest
import urllib.parse
import zoneinfo

from console.pages import office_views, open_console, read_axe, run_axe, window_widths
from harness import SOURCE, browser, democlusters, stories
from harness.browser import Keys
from harness.democlusters import Office, start_web, zkq
from harness.stories import OPTIONS

COMMANDS = ".command code"


def run_shown(cluster, line):
    """Runs a command line as a user would after pasting it into a shell."""
    return subprocess.run(
        ["sh", "-c", line],
        env=cluster.environment,
        cwd=cluster.folder,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


def figure(text):
    return int(text.replace(",", ""))


class Console(unittest.TestCase):
    maxDiff = None

    def wait_until_equal(self, page, read_pair):
        """Waits until read_pair() returns two equal values, and shows their difference if it never does."""
        try:
            page.wait(lambda: (pair := read_pair())[0] == pair[1], "the values are equal")
        except TimeoutError:
            self.assertEqual(*read_pair())

    def test_killed_orphans(self):
        with open_console(democlusters.start_empty) as (cluster, _, page):
            (job,) = cluster.submit("--array=1-2", "--kill-grace=0", "--orphans=kill", "--shell", "sleep 1000 &")
            for address in "/job/" + job, "/task/%s%%5B1%%5D" % job:
                page.visit(address, "that outlived the main process were killed")

    def test_left_files(self):
        with open_console(democlusters.start_empty) as (cluster, _, page):
            with open(cluster.folder + "/p.yaml", "w", encoding="utf-8") as file:
                file.write("""stages: {a: {shell: "echo x >'<b>'"}, b: {after: a, shell: 'false'}}""")
            (job,) = cluster.submit(cluster.folder + "/p.yaml")
            for address in "/job/" + job, "/task/%s%%2Fa" % job, "/task/%s%%2Fb" % job:
                page.visit(address, "did not return it: <b>")

    @stories.slow
    def test_usage(self):
        """The view has the figures and the statements of zkq usage, and reads them again only on request."""
        with open_console(democlusters.start_empty) as (cluster, _, page):
            cluster.result(*cluster.submit("--name=<b>wide</b>", "--array=1-2", "sleep", "0.2"))
            cluster.result(*cluster.submit("--name=broken", "false"))
            cluster.submit("--restart=always", "sleep", "1000")
            cluster.wait(cluster.claims, 60, "the service runs")
            page.click('nav a[href="/usage"]')
            page.wait_for_text("3 tasks ended in this period, with 1 failure", "1 service: not counted")
            page.click('main a[href*="by=name"]')
            page.wait_for_text("broken", selector=".usage")
            printed = cluster.zkq("usage", "--by=name", "--no-header").stdout
            self.assertEqual(page.rows(".usage"), [line.split() for line in printed.splitlines()])

            cluster.result(*cluster.submit("true"))
            page.click("main .range button")
            page.wait_for_text("4 tasks ended")
            page.visit("/usage?queue=absent", "no such queue")

    @stories.slow
    def test_search_covers_all_results(self):
        """The filter and the search continue by themselves beyond the results that one request reads."""
        with open_console(democlusters.start_empty) as (cluster, _, page):
            for name in "db-backup", "payroll":
                cluster.result(*cluster.submit("--name=" + name, "true"))
                cluster.result(cluster.submit_many([{"noop": True}] * 1300)[-1])
            page.visit("/?q=payro")
            page.wait_for_text("payroll", selector="#results")
            page.visit("/jobs?name=db-*")
            page.wait_for_text("db-backup", selector=".jobs")

    @stories.timed
    def test_live_task(self):
        """A new task appears, its output follows with both streams in order, and it ends, all without a reload."""
        with open_console(democlusters.start_empty) as (cluster, _, page):
            page.wait_for_text("No tasks yet.")
            self.assertNotIn("key=", page.driver.current_url)
            first_steps = page.texts(".notice " + COMMANDS)
            page.visit("/schedules", "No schedules yet.")
            first_steps += page.texts(COMMANDS)
            page.visit("/", "No tasks yet.")
            page.run("window.notReloaded = true")
            cluster.submit(
                "--name=first-light",
                "--shell",
                """
                step() { until [ -e "%s/$1" ]; do sleep 0.05; done; }
                printf '\\033[32mone\\033[0m\\n'; step 1; echo two >&2; step 2; echo three; exit 3"""
                % cluster.folder,
            )
            with stories.report_duration("show a new task", 1):
                page.wait_for_text("first-light", selector=".running:not(svg *)")
            page.click(".running tbody a")
            for step, word in ("1", "one"), ("2", "two"):
                page.wait_for_text(word, selector=".lines")
                page.wait_for_text("Running", "Following the output")
                self.assertNotIn("three", page.text(".lines"))
                open(os.path.join(cluster.folder, step), "wb").close()
            page.wait_for_text("Failed", "xit 3", "End of the output")
            self.assertEqual(page.texts(".lines > div > span"), ["one", "two", "three"])
            self.assertEqual((page.texts(".lines .green"), page.texts(".lines .stderr > span")), (["one"], ["two"]))
            self.assertTrue(page.run("return window.notReloaded"))
            self.assertEqual([run_shown(cluster, line).returncode for line in first_steps], [0, 0], first_steps)

    def test_five_problems(self):
        """The overview names each prepared problem with its cause and a command, and the remedies remove problems."""
        expected = {
            "import-orders": ("orders_2026_12", r"zkq retry etl\.\S+$"),
            "cert-renew": ("missed", "zkq cron run .*cert-renew"),
            "gpu-train": ("gpu", r"zkq cancel default\."),
            "hb07": ("read-only", "zkq worker .*hb07"),
            "thumbs": ("paused", "zkq queue resume thumbs"),
        }
        self.assertEqual(set(expected), set(democlusters.PROBLEMS.values()))
        with open_console(Office, "--allow-actions") as (cluster, office, page):
            page.wait_for_text(*expected, selector=".problems")
            self.assertRegex(page.text("h1"), r"^\d+ problems need attention\.$")
            self.assertEqual(page.driver.title, page.text("h1"))
            lines = {}
            for (title, detail, *_), line in zip(page.rows(".problems"), self.problem_commands(page)):
                for name in (name for name in expected if name in title):
                    self.assertIn(expected[name][0], title + detail)
                    self.assertRegex(line, expected[name][1])
                    lines[name] = line
            self.assertEqual(set(lines), set(expected))
            self.check_figures(cluster, page)

            # The prepared runs are older than their schedule, so the retry asks which version it is to use.
            refusal = run_shown(cluster, lines["import-orders"]).stderr
            lines["import-orders"] = re.search("to use the stored version: (.*)", refusal)[1]
            for name in "cert-renew", "gpu-train", "hb07", "import-orders":
                done = run_shown(cluster, lines[name])
                self.assertEqual(done.returncode, 0, done.stderr)
            # The import itself is still broken, so its retries fail again.
            page.wait(
                lambda: not re.search("cert-renew|gpu-train|hb07", page.text(".problems")), "three problems are gone"
            )
            page.click('.problems .verb[title$="resume thumbs"]')
            page.wait_for_text("Resume queue thumbs", selector=".confirm .verb:enabled")
            page.click(".confirm .verb")
            page.wait_for_text("done.", selector=".outcomes")
            self.assertEqual(cluster.result(office.ids["make-thumbnails"], 120)["state"], "done")
            page.click("h1")  # rows stay in place while the pointer is on them
            page.wait(lambda: "thumbs" not in page.text(".problems"), "the pause is no longer a problem")
            self.check_figures(cluster, page)

    @staticmethod
    def problem_commands(page):
        return page.run(
            "return [...document.querySelectorAll('.problems tbody tr')]"
            ".map(row => row.querySelector('[data-command]')?.dataset.command)"
        )

    def check_figures(self, cluster, page):
        """The figures of the overview and of the workers' view equal those that the commands print."""

        def overview():
            status = zkq(cluster, "status")
            running, waiting = re.search(r"([\d,]+) tasks? running, ([\d,]+) waiting", page.text("main")).groups()
            shown = {
                "running": figure(running),
                "waiting": figure(waiting),
                "by reason": sum(figure(row[0]) for row in page.rows("div.waiting")),
                "leader": re.search(r"leader (\S+)", page.text(".leader"))[1],
                "queues": {row[0]: (figure(row[1]), figure(row[2])) for row in page.rows(".queues")},
                "jobs": {
                    row[0].split()[0]: (row[2].replace(",", ""), row[3])
                    for row in page.rows("div.running")
                    if row[2] and row[3] != "0"
                },
            }
            waiting = int(re.search(r"(?m)^(\d+) waiting", status)[1])
            printed = {
                "running": int(re.search(r"(?m)^\d+ waiting.*? (\d+) running", status)[1]),
                "waiting": waiting,
                "by reason": waiting,
                "leader": re.search(r"Leader (\w+)", status)[1],
                "queues": {
                    name: (int(wait), int(run))
                    for name, _, wait, run, *_ in map(
                        str.split, zkq(cluster, "queue", "list", "--no-header").splitlines()
                    )
                },
                "jobs": {
                    name: (done, count)
                    for name, done, count in re.findall(r"(?m)^\S+ +(\S+) .* (\d+ of \d+) done, (\d+) running", status)
                },
            }
            self.assertEqual(len(printed["jobs"]), 3, status)
            return shown, printed

        def workers():
            rows = [line.split() for line in zkq(cluster, "worker", "list", "--no-header").splitlines()]
            shown = page.text("h1"), {row[0]: row[1] for row in page.rows("div.unavailable")}
            return shown, (
                "%d of %d workers accept tasks." % (sum(row[1] == "up" for row in rows), len(rows)),
                {row[0]: row[1] for row in rows if row[1] != "up"},
            )

        self.wait_until_equal(page, overview)
        page.press("gw")
        self.wait_until_equal(page, workers)
        page.press("go")
        page.wait_for_text("import-orders", selector=".problems")

    def test_every_view(self):
        """No view has overlapping text on a phone or a desktop, and the real program accepts every command that they
        show."""
        with open_console(Office) as (cluster, office, page):
            zkq(cluster, "worker", "drain", "--reason=kernel update", "hb06")
            zkq(cluster, "cron", "pause", "search-reindex")
            zkq(cluster, "limit", "set", "database", "3")
            held = office.submit("migrate-schema", "--hold", "true")
            page.wait_for_text("import-orders")
            page.open("/")
            lines, problems = set(), []
            for path, texts in {**office_views(office), "/task/" + held: ["Held"]}.items():
                page.visit(path, *texts)
                lines.update(page.texts(COMMANDS))
                self.assertEqual(page.texts(".verb"), [], "a button without --allow-actions")
                self.assertNotRegex(page.text(), r"undefined|NaN|\[object|\bnull\b|\bfalse\b")
                for theme in ("dark", "light") if OPTIONS.all else ("light",):
                    page.set_theme(theme)
                    problems += page.layout_problems(window_widths())
            self.assertEqual(problems, [])
            self.assertGreater(len(lines), 25)
            self.check_commands(cluster, lines)

    @stories.slow
    def test_time_axes_at_every_time_of_day(self):
        """The labels of a time axis move with the clock, so a layout that is right now can be wrong in an hour."""
        with open_console(Office) as (_, office, page):
            views, problems = office_views(office), set()
            for path, width in itertools.product(("/", "/schedules", "/workers"), window_widths()):
                page.resize(width)
                page.visit(path, *views[path])
                page.settle()
                for minutes in range(0, 24 * 60, 15):
                    page.run(
                        "Date.prototype.getTimezoneOffset = () => %d;" % minutes
                        + "return importModule('page.js').then(({ page }) => page.redraw())"
                    )
                    problems.update(
                        "%s at %d px: %s" % (path, width, one) for one in page.run(browser.FIND_LAYOUT_PROBLEMS)
                    )
            self.assertEqual(problems, set())

    def check_commands(self, cluster, lines):
        """Runs the commands, those that end or replace tasks last."""
        order = {"retry": 1, "cancel": 2}
        for line in sorted(lines, key=lambda line: (order.get(line.split()[1], 0), line)):
            done = run_shown(cluster, line)
            # Several commands may concern the same task, and only the first finds something to do.
            repeated = line.split()[1] in order and done.returncode == 1
            if not repeated:
                self.assertEqual(done.returncode, 0, "%s: %s" % (line, done.stderr))

    def test_keyboard(self):
        """Without a pointer, a user finds a failed task, reads its error and copies the command that retries it."""

        def fill(cluster):
            democlusters.start_empty(cluster)
            (task,) = cluster.submit("--name=send-invoices", "--shell", "echo 'error: mailbox is full' >&2; exit 1")
            cluster.result(task, 120)
            return task

        with open_console(fill) as (cluster, task, page):
            page.wait_for_text("leader d1")
            page.press("/")
            page.wait(lambda: page.run("return document.activeElement.matches('dialog input')"), "the search is open")
            page.press("invoi")
            page.wait_for_text(task, "failed on w1", selector="#results")
            page.press(Keys.ENTER)
            page.wait_for_text("error: mailbox is full", selector=".lines")
            page.press("c")
            page.wait_for_text("Copied", selector=".toast")
            self.assertEqual(page.clipboard(), "zkq retry " + task)

            for key, path in ("f", "/failures"), ("s", "/schedules"), ("w", "/workers"), ("o", "/"), ("j", "/jobs"):
                page.press("g" + key)
                self.assertEqual(page.driver.current_url, page.origin + path)
            page.wait_for_text("send-invoices", selector=".jobs")
            page.press("j", Keys.ENTER)
            page.wait_for_text("error: mailbox is full", selector=".lines")
            page.driver.back()
            page.wait_for_text("send-invoices", selector=".jobs")
            page.press("?")
            page.wait_for_text("Keyboard shortcuts", selector="dialog")
            page.open("/?keys=off", "leader d1")
            page.press("gw")
            self.assertEqual(page.driver.current_url, page.origin + "/?keys=off")
            self.assertEqual(run_shown(cluster, page.clipboard()).returncode, 0)

    @stories.timed
    def test_recovery(self):
        """The page reports the loss of the leader, of ZooKeeper and of zkq web, and recovers without a reload."""

        def check_live(name):
            cluster.submit("--name=" + name, "--hold", "true")
            page.wait(
                lambda: name in page.text(".jobs") and not page.text(".notice") and "leader d" in page.text("header"),
                "the page is live again",
            )

        with open_console(democlusters.start_empty, session_s=stories.SESSION_S) as (cluster, _, page):
            cluster.web.kill()
            cluster.web = start_web(cluster, port=cluster.web.port)  # with port 0, sessions are not saved
            page.sign_in(cluster.web.link)
            page.open("/", "leader d1")
            page.run("window.notReloaded = true")
            with stories.report_duration("show the loss of the leader", 10):
                cluster.daemons[0].kill()
                page.wait_for_text("No dispatcher is the leader.", "no leader")
            cluster.dispatcher("d2", extra=["--session-timeout=15s"])
            page.wait_for_text("leader d2")
            page.press("gj")
            check_live("after-leader")

            with stories.report_duration("show the loss of ZooKeeper", 10):
                cluster.ensemble.kill_server(cluster.ensemble.servers[0])
                page.wait_for_text("ZooKeeper is not responding.", "as of", "after-leader")
            cluster.ensemble.start()
            check_live("after-zookeeper")

            with stories.report_duration("show the loss of zkq web", 10):
                cluster.web.kill()
                page.wait_for_text("The connection to zkq web is lost.", "after-zookeeper")
            start_web(cluster, port=cluster.web.port)
            check_live("after-web")
            self.assertTrue(page.run("return window.notReloaded"))

            page.run("localStorage.clear()")
            page.open("/jobs", "Sign in.")
            self.assertNotIn("after-web", page.text())
            self.check_link_command(cluster, page.text(".signin code"))

    def check_link_command(self, cluster, line):
        done = run_shown(cluster, line + " --link-key-file=web-key")
        self.assertIn("/#key=" + cluster.web.key, done.stdout, done.stderr)

    @stories.slow
    def test_stale_data(self):
        """While ZooKeeper hangs, the header shows the age of the data, and after 30 s the state colors turn grey."""
        with open_console(Office) as (cluster, _, page):

            def running_color():
                return page.run("return getComputedStyle(document.querySelector('rect.running')).fill")

            page.wait_for_text("media-transcode", "leader d1")
            color = running_color()
            cluster.ensemble.pause_server(cluster.ensemble.servers[0])
            page.wait_for_text("as of", selector="header")
            self.assertEqual(running_color(), color)
            page.wait(lambda: running_color() != color, "the colors fade")
            cluster.ensemble.resume_server(cluster.ensemble.servers[0])
            page.wait(lambda: running_color() == color and "as of" not in page.text("header"), "the page is live again")

    @stories.slow
    @stories.timed
    def test_many_windows(self):
        """Browsers open six connections to a host at most. More tabs, and more visible windows, must still load."""
        with open_console(democlusters.start_empty) as (_, _, page):
            page.driver.set_page_load_timeout(60)
            for kind, count in ("tab", 8), ("window", 6):
                for number in range(count):
                    page.driver.switch_to.new_window(kind)
                    with self.subTest(kind=kind, number=number), stories.report_duration(
                        "load %s %d" % (kind, number + 1), 5 if kind == "tab" else 30
                    ):
                        page.open("/", "leader d1")

    @stories.slow
    def test_time_zones(self):
        """Times are in the browser's zone or in UTC, and follow the cluster's clock even if the browser's is wrong."""
        with open_console(democlusters.start_empty) as (cluster, _, page):
            (task,) = cluster.submit("--shell", "echo started; exec sleep 1000")
            page.devtools("Emulation.setTimezoneOverride", timezoneId="Asia/Kolkata")
            page.inject(
                """const RealDate = Date, wrong = () => RealDate.now() + 3600e3;
                window.Date = class extends RealDate {
                    constructor(...values) { super(...values.length ? values : [wrong()]); }
                    static now() { return wrong(); }
                };"""
            )
            page.open("/task/" + task, "Running", "1 line")
            self.assertRegex(page.text("main"), r"Running on w1 for \d:\d\d\.")
            submitted = datetime.datetime.fromisoformat(
                json.loads(zkq(cluster, "show", "--json", task))["items"][0]["submitted"]
            )
            for zone, name in ("Asia/Kolkata", "GMT+5:30"), ("UTC", "UTC"):
                local = submitted.astimezone(zoneinfo.ZoneInfo(zone))
                page.wait_for_text(local.strftime("%H:%M:%S by"), name)
                for selector in "header > a.wide", ".lines time":
                    hours, minutes = map(int, page.text(selector).split(":")[:2])
                    self.assertLess(((hours - local.hour) * 60 + minutes - local.minute) % 1440, 5, selector)
                page.press("u")

    @stories.slow
    def test_server_clock(self):
        """Ages follow ZooKeeper's clock even if that of zkq-web is an hour off."""
        if not shutil.which("faketime"):
            self.skipTest("faketime is missing")
        library = subprocess.check_output(["faketime", "-m", "-f", "+1s", "printenv", "LD_PRELOAD"], text=True).strip()
        with open_console(democlusters.start_empty) as (cluster, _, page):
            (task,) = cluster.submit("--shell", "echo started; exec sleep 1000")
            for weight, offset in enumerate(("-1h", "+1h"), 2):
                web = start_web(
                    cluster,
                    name="web" + offset,
                    LD_PRELOAD=library,
                    FAKETIME=offset,
                    FAKETIME_DONT_FAKE_MONOTONIC="1",
                    ASAN_OPTIONS=cluster.environment["ASAN_OPTIONS"] + ":verify_asan_link_order=0",
                )
                page.sign_in(web.link)
                page.open("/task/" + task, "Running", "1 line")
                zkq(cluster, "queue", "set", "--weight=%d" % weight, "default")  # a clock that is ahead needs a change
                page.wait(
                    lambda: abs(
                        page.run("return importModule('format.js').then(({ now }) => now())") / 1000 - time.time()
                    )
                    < 30,
                    "the page has ZooKeeper's time",
                )
                page.wait(
                    lambda: re.search(r"Running on w1 for \d:(?!00)\d\d\.", page.text("main")), "the age is right"
                )
                page.wait_for_text("leader d1", selector="header")

    @stories.slow
    def test_clock_change(self):
        """On the days on which the clocks change, the time axis has 23 or 25 hours between two midnights."""
        with open_console(lambda _: None) as (_, _, page):
            page.devtools("Emulation.setTimezoneOverride", timezoneId="Europe/Berlin")
            page.open("/", "zkq")
            for noon, hours in ("2027-03-28T10:00Z", 23), ("2027-10-31T11:00Z", 25), ("2027-11-01T11:00Z", 24):
                midnights = page.run(
                    """const noon = Date.parse(arguments[0]), day = 864e5;
                    return importModule('charts.js').then(({ timeAxis }) => timeAxis(noon - day, noon + day, 0, 1440, 60)
                        .ticks.filter(tick => tick.midnight).map(tick => tick.x));""",
                    noon,
                )
                self.assertEqual([round((b - a) / 30) for a, b in itertools.pairwise(midnights)], [hours], noon)

    def test_strings(self):
        """Every string that a module uses exists in strings.js, and every string there is used."""
        with open_console(lambda _: None) as (_, _, page):
            defined = set(
                page.run(
                    """
                const paths = (value, path) => value?.constructor !== Object ? [path] :
                    [path, ...Object.entries(value).flatMap(([key, child]) =>
                        paths(child, path + '.' + key.replaceAll('.', '_')))];
                return importModule('strings.js').then(({ T }) => paths(T, 'T'));"""
                )
            )
        tables = {path.rpartition(".")[0] for path in defined}
        named, computed = set(), {}  # computed: tables that are indexed or passed on, and the code that does so
        for name in glob.glob(SOURCE + "/src/web/console/*.js"):
            with open(name, encoding="utf-8") as file:
                source = file.read()
            aliases = dict(re.findall(r"\b([A-Z]) = (T\.[\w.]+)", source), T="T")
            source = re.sub(r"\b[A-Z] = T\.[\w.]+", "", source)
            for alias, rest in re.findall(r"(?<![\w'])([%s])((?:\.\w+)+|(?=\[))" % "".join(aliases), source):
                path = aliases[alias] + rest
                while path.rpartition(".")[0] not in tables:  # a property of a string or an array
                    path = path.rpartition(".")[0]
                named.add(path)
                if "Object.entries(%s%s)" % (alias, rest) in source:
                    named.update(key for key in defined if key.startswith(path + "."))
                elif path in tables:
                    computed[path] = computed.get(path, "") + source
        self.assertEqual(named - defined, set(), "used, but not defined")

        def is_used(path):
            table, _, key = path.rpartition(".")
            if path in named or table not in computed:
                return path in named
            # The keys of a table that is only indexed come from the API. Other computed keys appear in the code.
            return not any(other.startswith(table + ".") for other in named) or re.search(
                r"\b%s\b" % re.escape(key), computed[table]
            )

        self.assertEqual([path for path in sorted(defined - tables) if not is_used(path)], [], "defined, but not used")

    @stories.slow
    def test_accessibility(self):
        """axe-core finds no violation in any view, in either theme, on a desktop or a phone."""
        axe = read_axe()
        violations = []
        with open_console(Office, "--allow-actions") as (_, office, page):
            page.inject(axe)
            for view, texts in office_views(office).items():
                page.open(view, *texts)
                for theme, width in ("light", 1440), ("dark", 390):
                    violations += ["%s, %s: %s" % (view, theme, text) for text in run_axe(page, theme, width)]
                page.resize(1440)
        self.assertEqual(violations, [])


ATTACKS = [
    "<script>pwned()</script>",
    "<img src=x onerror=pwned()>",
    "<svg onload=pwned()>",
    "<iframe src=//evil.test>",
    "<a href=javascript:pwned()>x</a>",
    "javascript:pwned()",
    "<style>@import '//evil.test';</style>",
    "<link rel=preload href=//evil.test>",
    "<meta http-equiv=refresh content=0;url=//evil.test>",
    "//evil.test/",
    " onfocus=pwned() autofocus ",
    "${pwned()}",
    "{{pwned()}}",
    "$(touch pwned)",
    "`touch pwned`",
    "; touch pwned #",
    "\ntouch pwned\n",
    "\r\nevent: reply\r\ndata: {}\r\n",
    "\x1b]8;;http://evil.test\x07x",
    "\x1b[2J\x1b[31m",
    "\u202etxt.exe",
    "\u2066\u2028x",
    "__proto__",
    "constructor",
    "%00%zz",
    "../../v1/task.cancel",
    "--help",
    "~/~0~1",
    "\\",
    "*?[a]",
]
HOSTILE = [
    prefix + attack
    for prefix in ("", "'", '"', "'>", '">', "</td>", "]]>", "-->", "\\'", "&#x3c;")
    for attack in ATTACKS
]


class Hostile(unittest.TestCase):
    """300 hostile texts in the fields that users can set must stay text, in the page and in copied commands."""

    def fill(self, cluster):
        """Returns the ids of tasks that fail with a hostile error, of held tasks, of a running task and of a job."""
        cluster.dispatcher("d1")
        cluster.worker("w1", 4, extra=["--http-address=127.0.0.1:0"])
        cluster.worker("w2", extra=["--health-command=echo %s; false" % shlex.quote(" ".join(ATTACKS[:3]))])
        cluster.ready(2)
        # Names and reasons with control characters are rejected when they are submitted.
        printable = [text for text in HOSTILE if not re.search("[\0-\x1f]", text)]
        failed = cluster.submit_many(
            [
                {
                    "name": name[:64],
                    "argv": ["sh", "-c", 'printf "error: %s\\n" "$1" >&2; exit 1', "sh", text],
                    "env": {"X": text},
                }
                for name, text in zip(itertools.cycle(printable), HOSTILE)
            ]
        )
        stuck = cluster.submit_many(
            [
                {"name": text[:64], "argv": [text], "cwd": "/" + text, "cpus": 9 + number}
                for number, text in enumerate(printable[:20])
            ]
        )
        (running,) = cluster.submit(
            "--name=" + ATTACKS[1],
            "sh",
            "-c",
            'printf "%s\\n" "$@"; echo "$2" > "$ZKQ_MESSAGE_FILE"; exec sleep 1000',
            "sh",
            *HOSTILE,
        )
        (job,) = cluster.submit(
            "--name=" + ATTACKS[2],
            "--file=-",
            text=democlusters.json_lines({"name": text[:64], "argv": [text]} for text in printable[:10]),
        )
        for number, text in enumerate(printable[:10]):
            zkq(cluster, "queue", "create", "q%d" % number)
            zkq(cluster, "queue", "pause", "--reason=" + text, "q%d" % number)
            zkq(cluster, "cron", "set", "s%d" % number, "--at=@yearly", "--name=" + text[:64], "--", text)
            zkq(cluster, "cron", "pause", "--reason=" + text, "s%d" % number)
            zkq(cluster, "worker", "drain", "--absent", "--reason=" + text, "absent%d" % number)
        cluster.wait_ended(len(failed) + 11, 240)
        return failed, stuck, running, job

    def check_page(self, page):
        self.assertTrue(page.run("return window.pwned && !window.wasPwned"))
        self.assertEqual(
            page.run(
                """
            const foreign = each => each.matches('script, img, iframe, style, link, meta, object, embed, form') ||
                [...each.attributes].some(({ name }) => name.startsWith('on') || name === 'autofocus') ||
                each.matches('a[href]') && new URL(each.getAttribute('href'), location).origin !== location.origin;
            return [...document.body.querySelectorAll('*')].filter(foreign).map(each => each.outerHTML);"""
            ),
            [],
        )
        self.assertNotRegex(
            page.run("return document.title + document.body.textContent"),
            "[\0-\x08\x0b-\x1f\u202a-\u202e\u2066-\u2069]",
        )

    def test_hostile_texts(self):
        self.assertEqual(len(set(HOSTILE)), 300)
        with open_console(self.fill, "--allow-actions", record_network=True) as (cluster, content, page):
            failed, stuck, running, job = content
            page.run("window.pwned = () => window.wasPwned = true")
            views = {
                "/?all=1": ATTACKS[:3],
                "/failures": ["error: "],
                "/workers": ATTACKS[:1],
                "/schedules": ["s9"],
                "/worker/w2": ATTACKS[:1],
                "/queue/default": ["Live tasks"],
                "/schedules?name=s9": ["pause-reason"],
                "/job/" + job: ATTACKS[2:3],
                "/task/" + running: [HOSTILE[-1]],
                "/task/%s#L1" % running: ATTACKS[:1],
                "/task/" + stuck[0]: ATTACKS[:1],
                "/?q=pwned": ["found"],
                **{"/jobs?from=%d" % start: ["pwned"] for start in (0, 100, 200, 300)},
            }
            for number in range(len(ATTACKS)) if OPTIONS.all else (18,):
                text = urllib.parse.quote(ATTACKS[number], safe="")
                views.update(
                    {
                        "/task/" + failed[number]: ["Failed", "End of the output"],
                        "/task/x" + text: ["Not found."],
                        "/jobs?worker=%s&name=%s" % (text, text): ["."],
                        "/?q=" + text: ["Find"],
                    }
                )
            for path, texts in views.items():
                page.visit(path, *texts)
                self.check_page(page)
            for request in page.network_events("Network.requestWillBeSent"):
                self.assertTrue(request["request"]["url"].startswith(page.origin + "/"), request["request"]["url"])
            self.check_quoting(cluster, page)
            self.check_objects(cluster, page)

    def check_objects(self, cluster, page):
        """The result of an invalid task keeps its JSON, which can imitate the page's description of an element."""

        def invalid_tasks():
            return {
                item["id"]
                for item in json.loads(cluster.zkq("status", "--failed", "--json").stdout)["items"]
                if item.get("reason_code") == "Invalid"
            }

        element = {"tag": "meta", "selector": "meta", "attributes": {"name": "forged"}, "children": []}
        for value in element, [element], {"autofocus": "forged"}:
            task = dict.fromkeys(("cwd", "where", "cpus", "mem", "time_limit"), value)
            known = invalid_tasks()
            cluster.client.create(stories.ROOT + "/queues/default/inbox/t-", json.dumps(task).encode(), sequence=True)
            cluster.wait(lambda: invalid_tasks() - known, 30, "the task has failed")
            (invalid,) = invalid_tasks() - known
            page.visit("/task/" + invalid, "forged")
            self.check_page(page)
        # That view got the task from the event stream. The reply of a single call is just as harmless.
        self.assertEqual(
            page.run(
                """
            return Promise.all(['api.js', 'dom.js'].map(importModule)).then(async ([{ call }, { h }]) =>
                h('p', (await call('task.get', { ids: [arguments[0]] })).items[0].task.cwd).children);""",
                invalid,
            ),
            ['{"autofocus":"forged"}'],
        )

    def check_quoting(self, cluster, page):
        """Each text survives as one argument when the page quotes it and a shell reads it."""
        line = page.run(
            "return importModule('format.js').then(({ shellLine }) => shellLine(arguments[0]))",
            ["printf", "%s\\0", *HOSTILE],
        )
        self.assertNotRegex(line, "[\0-\x1f\u202a-\u202e\u2066-\u2069]")
        for shell in "sh", "bash":
            output = subprocess.run([shell, "-c", line], cwd=cluster.folder, capture_output=True, check=True).stdout
            # Command substitution, which produces the control characters, drops trailing line feeds.
            self.assertEqual(output.decode().split("\0")[:-1], [text.rstrip("\n") for text in HOSTILE])
        self.assertFalse(os.path.exists(cluster.folder + "/pwned"))
