# SPDX-License-Identifier: Apache-2.0
"""The parts of tests/bench/run that use the fixtures of tests/integration: the console's size and speed, and timed
tests."""
import contextlib
import importlib
import pathlib
import statistics
import sys
import unittest

from arena import stories
from console.pages import large_views, open_console
from harness import SOURCE
from harness.democlusters import Large, start_web

RECORD_FIRST_TEXT = """window.firstText = new Promise(done => new MutationObserver(() => {
    if (document.querySelector('h1')) done(Math.round(performance.now()));
}).observe(document, { childList: true, subtree: true }));"""

MEASURE_FILES = """return performance.getEntries().filter(entry => entry.decodedBodySize && !entry.name.includes('/v1/'))
    .reduce((total, entry) => total + entry.decodedBodySize, 0);"""

MEASURE_UPDATES = """return importModule('page.js').then(({ page }) => Array.from({ length: 9 }, () => {
    const start = performance.now();
    page.redraw();
    document.body.getBoundingClientRect();
    return performance.now() - start;
}));"""


def measure_first_text_ms(cluster, page, restart):
    if restart:
        page.driver.get("about:blank")
        cluster.web.terminate()
        cluster.web = start_web(cluster, port=cluster.web.port, name="web%d" % len(cluster.daemons))
        page.driver.get(cluster.web.link)  # a restart ends all sessions
    else:
        page.open("/")
    elapsed = page.run("return firstText")  # polling would compete with the page for the CPU
    assert "92,800 waiting" in page.text()
    page.settle()
    return elapsed


def console(table, quick):
    table.part("web console with 100,000 tasks and 1,000 workers")
    # zkq-limits(7) asks for a heap of four times the tree. With less, the server mostly collects garbage.
    # The server shares the CPUs with the browser and zkq web here. On two cores, handing each request to a worker
    # thread adds 300 ms to the first reading.
    options = ["-Xms1g", "-Xmx1g", "-Dzookeeper.nio.numWorkerThreads=0"]
    try:
        with open_console(Large, java_options=options) as (cluster, large, page):
            page.inject(RECORD_FIRST_TEXT)
            for what, restart in ("first text after a start", True), ("first text", False):
                samples = [measure_first_text_ms(cluster, page, restart) for _ in range(1 if quick else 9)]
                table.add(what, statistics.median(samples), "ms")
            for path, texts in large_views(large).items():
                large.report(())
                page.open(path, *texts)
                table.add("update of " + path, statistics.median(page.run(MEASURE_UPDATES)), "ms")
                table.add("files of " + path, page.run(MEASURE_FILES) / 1000, "kB")
                table.add("elements of " + path, page.run("return document.querySelectorAll('*').length"))
    except unittest.SkipTest as reason:
        table.text("skipped", [str(reason)])


def find_timed_tests():
    """Yields the integration tests that are marked @stories.timed."""
    for path in sorted(pathlib.Path(SOURCE, "tests/integration").glob("*/test_*.py")):
        if "@stories.timed" not in path.read_text(encoding="utf-8"):
            continue
        module = importlib.import_module(path.parent.name + "." + path.stem)
        for suite in unittest.defaultTestLoader.loadTestsFromModule(module):
            for case in suite:
                method = getattr(case, case.id().rpartition(".")[2])
                if type(case).__module__ == module.__name__ and hasattr(method, "is_timed"):
                    yield case


def timings(table, quick):
    """Runs the timed integration tests one at a time, each on a private server, and lists the figures that they
    report."""
    figures = []
    stories.report_figure = lambda *figure, is_limit=False: figures.append((*figure, is_limit))
    stories.OPTIONS.all = not quick
    for case in find_timed_tests():
        figures.clear()
        with contextlib.redirect_stdout(sys.stderr):
            result = unittest.TestSuite([case]).run(unittest.TestResult())  # a suite also runs setUpClass()
        table.part(case.id())
        for what, value, unit, most, is_limit in figures:
            table.add(what, value, unit, most=most, counted=is_limit)
        for _, text in result.errors + result.failures + result.skipped:
            table.text("not completed", text.splitlines())
        table.failed |= not result.wasSuccessful()
