# SPDX-License-Identifier: Apache-2.0
"""The page of a job in Chromium: its graph, its stages and its tries."""
import pathlib
import time
import unittest

from console.pages import open_console
from console.test_actions import act, choose, confirm, items, press, start, submit_and_wait, take_outcome
from harness import stories
from harness.browser import Keys
from harness.democlusters import start_web, zkq

# Loading fails until the file $FIXED exists. $PACE is the unit of time in seconds.
WAREHOUSE = """
name: warehouse
stages:
  extract_orders: {shell: sleep $((3 * PACE)); seq 3 >orders.csv, return: orders.csv}
  extract_customers: {shell: sleep $((2 * PACE))}
  extract_events: {array: 1-8, shell: sleep $PACE}
  validate_orders: {after: extract_orders, shell: sleep $PACE}
  dedupe_customers: {after: extract_customers, shell: sleep $((3 * PACE))}
  sessionize_events: {after: extract_events, array: 1-4, shell: sleep $PACE}
  build_facts: {after: [validate_orders, sessionize_events], shell: sleep $((3 * PACE))}
  build_dimensions: {after: dedupe_customers, shell: sleep $((2 * PACE))}
  load_warehouse:
    after: [build_facts, build_dimensions]
    shell: |
      echo 'connecting to dwh1'; sleep $((2 * PACE))
      test -e $FIXED || { echo 'error: connection to server "dwh1", port 5432 failed: Connection refused' >&2; exit 1; }
  refresh_dashboards: {after: load_warehouse, shell: sleep $PACE}
  export_report: {after: [load_warehouse, validate_orders], shell: seq 3 >report.csv, return: report.csv}
  drop_temp_tables: {final: true, shell: sleep $PACE}
"""

# Draws all graphs of four stages and some random ones of thirty, and returns what is wrong with their pictures.
CHECK_GRAPHS = """return Promise.all(['graph.js', 'dom.js', 'page.js'].map(importModule)).then(([{ graph }, { update }, { page }]) => {
    const holder = document.body.appendChild(document.createElement('div')), problems = new Set();
    const earlier = n => [...Array(n).keys()];
    const make = (size, hasEdge) => earlier(size).map(to =>
        ({ name: 'stage' + to, size: 1, after: earlier(to).filter(from => hasEdge(from, to)), after_any: [] }));
    let seed = 1;
    const random = () => (seed = seed * 16807 % 2147483647) / 2147483647;
    const graphs = [
        ...earlier(63).map(n => make(4, (from, to) => n + 1 >> to * (to - 1) / 2 + from & 1)),
        ...earlier(2).map(() => make(30, (from, to) => random() < 0.5 / (to - from)))];
    const covers = ({ x, y, width, height }, point, margin = 0) =>
        point.x > x - margin && point.x < x + width + margin && point.y > y - margin && point.y < y + height + margin;
    for (page.width of [3000, 150]) {
        const pictures = new Set();
        for (const stages of graphs) {
            const report = text => problems.add(`${text} at ${page.width} px: ` + JSON.stringify(stages.map(stage => stage.after)));
            update(holder, [graph({ stages }).picture]);
            const parts = [...holder.querySelectorAll('a > *')].map(part => part.getBBox()), ink = new Set();
            const stageAt = point => parts.findIndex(part => covers(part, point, 9)) >> 1;
            const lines = [...holder.querySelectorAll('.edge')];
            lines.forEach(line => (line.style.strokeWidth = 4));
            const edges = lines.map(edge => {
                const length = edge.getTotalLength(), steps = Math.ceil(length / 6);
                const points = earlier(steps + 1).map(step => edge.getPointAtLength(length * step / steps));
                if (points.some(point => parts.some(part => covers(part, point)))) report('an edge crosses a stage');
                const isShared = point => lines.some(other => other !== edge && other.isPointInStroke(point));
                if (stages.length === 4 && points.every(isShared)) report('other edges hide an edge');
                points.forEach(({ x, y }) => ink.add([x >> 2, y >> 2].join()));
                return [stageAt(points[0]), stageAt(points[steps])];
            });
            if (String(edges) !== String(stages.flatMap((stage, to) => stage.after.map(from => [from, to])))) report('wrong edges');
            const picture = [...ink].sort() + parts.map(({ x, y }) => [x, y]);
            if (pictures.has(picture)) report('the picture of another graph');
            pictures.add(picture);
        }
    }
    dispatchEvent(new Event('resize'));
    return [...problems];
})"""


# The second part always fails.
PARTS = """
stages:
  part: {array: 1-3, shell: 'test {} != 2; echo {} >{}.a', return: '{}.a'}
  convert: {array: 1-3, receive-each: part, shell: 'cp {}.a {}.b', return: '{}.b'}
  merge: {receive: convert, shell: 'cat *.b'}
"""

OPTIONAL = """
stages:
  main: {shell: touch a, return: a}
  extra: {shell: exit 99, skip-on: 99, return: b}
  merge: {receive: main, receive-optional: extra, shell: ls}
"""


def fail_a_part(cluster):
    """Starts the cluster, and returns the id of a failed run of the schedule "parts", which "mart" follows."""
    start(cluster)
    path = pathlib.Path(cluster.folder, "parts.yaml")
    path.write_text(PARTS, encoding="ascii")
    zkq(cluster, "cron", "set", "parts", "--at=0 3 1 1 *", "--tz=UTC", "--file=%s" % path)
    zkq(cluster, "cron", "set", "mart", "--at=0 3 1 1 *", "--tz=UTC", "--follows=parts", "true")
    run = zkq(cluster, "cron", "run", "parts", "--date=2025-01-01").strip()
    cluster.result(run, 120)
    return run


def run_optional_branch(cluster):
    """Starts the cluster, and returns the id of a job whose optional branch had nothing to do."""
    start(cluster)
    path = pathlib.Path(cluster.folder, "optional.yaml")
    path.write_text(OPTIONAL, encoding="ascii")
    return zkq(cluster, "submit", "--wait", "--file=%s" % path).strip()


def fail_last_night(cluster, pace=0):
    """Starts the cluster, and returns the id of a failed run of the schedule "warehouse"."""
    start(cluster)
    path = pathlib.Path(cluster.folder, "warehouse.yaml")
    path.write_text(WAREHOUSE, encoding="ascii")
    night = time.gmtime(time.time() - 8 * 3600)
    zkq(
        cluster,
        "cron",
        "set",
        "warehouse",
        "--at=30 %d * * *" % night.tm_hour,
        "--tz=UTC",
        "--file=%s" % path,
        "-e",
        "FIXED=%s/fixed" % cluster.folder,
        "-e",
        "PACE=%d" % pace,
    )
    run = zkq(cluster, "cron", "run", "warehouse", time.strftime("--date=%Y-%m-%dT%H:30:00Z", night)).strip()
    cluster.result(run, 120)
    return run


def follow(page, within, text, *texts):
    """Clicks on the link with this text, and waits until the view shows the other texts."""
    find = "return [...document.querySelectorAll(arguments[0] + ' a')].find(each => each.textContent === arguments[1])"
    page.wait(lambda: page.run(find, within, text), "there is a link " + text).click()
    page.wait_for_text(*texts, selector="main")


class Jobs(unittest.TestCase):
    def test_failed_pipeline(self):
        with open_console(fail_last_night, "--allow-actions") as (cluster, run, page):
            self.check_resume(cluster, page)
            self.check_tries(cluster, run, page)
            self.assertEqual(page.run(CHECK_GRAPHS), [])

    @stories.alone
    @stories.slow
    def test_prefetched_members_are_not_running(self):
        with open_console(start) as (cluster, _, page):
            # The short members make the worker prefetch the long ones. On a busy machine, they are not short enough.
            job = zkq(cluster, "submit", "--array=1-640", "--shell", "[ $ZKQ_INDEX -le 600 ] || sleep 600").strip()

            def has_prefetched():
                queue = items(cluster, "queue", "list")[0]
                started = queue["running"] - queue["unstarted"]
                return queue["unstarted"] and started == 4 and queue["waiting"] + queue["running"] == 40

            cluster.wait(has_prefetched, 120, "only long members remain, and some are prefetched")
            page.visit("/", "4 tasks running, 36 waiting", "not started yet")
            page.visit("/job/" + job, "4 running")
            page.visit("/worker/w1", "assigned")
            self.assertRegex(zkq(cluster, "queue", "list", "-o", "name,waiting,running"), r"default +36 +4\n")
            members = zkq(cluster, "status", job + "[601-640]")
            self.assertEqual((members.count("RUNNING"), "ASSIGNED" in members), (4, True))

    def test_edge_of_an_optional_source(self):
        """It is dashed, and must not look like that of after-any. A successful job has only the outline left."""
        with open_console(run_optional_branch) as (_, job, page):
            page.visit("/job/" + job, "dashed line: also runs if there was nothing to do")
            self.assertEqual([len(page.texts(".graph .edge" + style)) for style in ("", ".dashed")], [2, 1])
            self.assertNotIn("dotted line", page.text("main"))

    @stories.slow
    def test_give_up(self):
        with open_console(fail_a_part, "--allow-actions") as (cluster, run, page):
            page.sign_in(start_web(cluster, name="read-only").link)
            for path in "/job/" + run, "/task/%s_2" % run:
                page.visit(path, "zkq retry")
                self.assertEqual((page.texts("main .verb"), "--skip" in page.text("main")), ([], False))

            page.sign_in(cluster.web.link)
            page.visit("/task/%s_2" % run, "parts/part[2]")
            press(page, "Give up", "gives up part[2], convert[2]")
            page.click(".confirm button.link")
            page.visit("/job/" + run, "2 of 3 done, 1 failed")
            self.assertEqual(page.texts(".stages .verb"), ["Give up"])
            press(page, "Give up", "gives up part[2], convert[2]", "This includes convert[2]", ": mart.")
            confirm(page)
            page.wait_for_text("Done, with members given up", selector=".outcomes")
            (retry,) = take_outcome(page)

            page.wait_for_text("7 of 7 members done (2 given up)", "3 of 3 done (1 given up)", selector="main")
            self.assertEqual((len(page.texts(".graph .abandoned")), page.texts(".stages .verb")), (2, []))
            self.assertEqual(page.layout_problems((320, 1440)), [])
            page.visit("/task/%s_2" % retry, "Given up: a retry by", "no output or files")
            page.visit("/jobs", "done, 2 given up")
            page.visit("/jobs?job=" + retry, "given up")
            page.wait(lambda: "given up" in [row[1] for row in page.rows(".jobs")], "the member is not called done")
            page.visit("/schedules?name=parts&queue=default", "given up")
            self.assertEqual(len(page.texts(".grid path.abandoned")), 3)

    def check_resume(self, cluster, page):
        """From the overview, an operator finds the cause and resumes the run, without a terminal."""
        follow(page, ".problems", "A run of warehouse failed", "drop_temp_tables", "Connection refused")
        self.assertEqual(page.layout_problems((320, 1440)), [])
        follow(page, ".graph", "load_warehouse", "warehouse/load_warehouse", "connecting to dwh1")
        follow(page, ".crumbs", "warehouse", "19 of 22 members done")
        pathlib.Path(cluster.folder, "fixed").touch()
        press(
            page,
            "Retry",
            "runs load_warehouse",
            "Continue from",
            "As the schedule has it now",
            "drop_temp_tables has run",
        )
        confirm(page)
        take_outcome(page, "Retry warehouse: submitted.")
        page.wait_for_text("Done at", "22 of 22 members done")
        self.assertEqual([row[1] for row in page.rows(".stages")], ["done in an earlier try"] * 8 + ["done"] * 4)
        page.wait_for_text("orders.csv", "report.csv")

    def check_tries(self, cluster, run, page):
        follow(page, ".tries", "try 1", "19 of 22 members done")
        follow(page, "main", "Show the latest try (done)", "22 of 22 members done")
        follow(page, ".stages", "extract_events", "warehouse/extract_events[8]")
        follow(page, "nav", "Jobs", "1 job or task.", "done, try 2", "22 of 22")
        page.press("/", "warehouse/extract_events[3]")
        page.wait_for_text("warehouse/extract_events[3]", selector="#selected")
        page.press(Keys.ENTER)
        page.wait_for_text("warehouse/extract_events[3]", selector="h1")
        follow(page, "nav", "Overview", "No problems.")
        self.assertEqual(
            page.run(
                "return [...document.querySelectorAll('.columns th')]"
                ".filter(each => each.scrollWidth > each.clientWidth).map(each => each.textContent)"
            ),
            [],
        )
        self.assertRegex(zkq(cluster, "status", "-a", "--no-header"), r"\A.*DONE.* 2  .* 22 of 22 done\n\Z")
        self.assertRegex(
            zkq(cluster, "show", "warehouse"), r"(?s)extract_orders: 1 of 1 done, 1 kept.*Tries +1 +%s +FAILED" % run
        )

    @stories.slow
    def test_errors_and_cancelled_retry(self):
        with open_console(start, "--allow-actions") as (cluster, _, page):
            job = submit_and_wait(
                cluster,
                "--name=render",
                "--array=1-60",
                "--shell",
                """case {} in
                ?) ;; *0) echo 'error: no texture'; exit 1;; *) echo 'error: frame {} is empty'; exit 2;; esac""",
            )
            page.visit(
                "/job/" + job,
                "render[11] and 44 more exit 2: error: frame 11 is empty",
                "render[10] and 5 more exit 1: error: no texture",
            )
            zkq(cluster, "queue", "pause", "default")
            for number in 2, 3:
                act(page, "Retry", "(51 members)")
                page.wait_for_text("9 of 60 members done. This is try %d." % number)
                act(page, "Cancel")
                page.wait_for_text("Cancelled at", "51 cancelled")
                self.assertEqual(page.texts("main .verb"), ["Retry"])
            page.run(
                """const squares = document.querySelector('.stages div > svg'), { x, y } = squares.getBoundingClientRect();
                squares.dispatchEvent(new MouseEvent('click', { bubbles: true, clientX: x + 20, clientY: y + 5 }))"""
            )
            page.wait_for_text("render[2]", "Done", job + "_2")
            follow(page, "nav", "Failures 51", "51 tasks failed")
            press(page, "Retry", "already retried")
            choose(page, "again", "again", "members)")
            confirm(page)
            take_outcome(page, "submitted.")

    @stories.slow
    def test_inherited_variables(self):
        with open_console(start) as (cluster, _, page):
            cluster.environment["TOKEN"] = "not-for-display"
            task, job = (
                submit_and_wait(cluster, "--here", "-eA=given", *more, "false") for more in ([], ["--array=1"])
            )
            for address in "/task/" + task, "/job/" + job, "/task/%s_1" % job:
                page.visit(address, "A=given", "Inherited variables", "TOKEN")
                self.assertNotIn("not-for-display", page.text())

    @stories.slow
    def test_nothing_to_do(self):
        with open_console(start, "--allow-actions") as (cluster, _, page):
            pipeline = pathlib.Path(cluster.folder, "p.yaml")
            pipeline.write_text(
                "stages:\n  check: {shell: exit 99, skip-on: 99}\n  load: {after: check, shell: touch a, return: a}\n"
            )
            job = submit_and_wait(cluster, "--file=%s" % pipeline)
            page.visit("/job/" + job, "Nothing to do for check, load")
            page.visit("/task/%s_1" % job, "skipped: nothing to do")
