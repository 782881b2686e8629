# SPDX-License-Identifier: Apache-2.0
"""The budgets of the web console, on a cluster with 100,000 tasks and 1,000 workers.

They bound the load on the servers. tests/bench/timings.py reports the size and the speed of the page.
"""
import itertools
import json
import pathlib
import re
import time
import unittest
import urllib.parse

from console.pages import large_views, open_console, window_widths
from harness import stories
from harness.democlusters import Large
from harness.stories import OPTIONS

VIEW_BYTES = 100000
STREAM_BYTES_PER_S = 5000
FOLLOWED_LINES = 2000
READS_PER_S = 500
SERVER_MB = 150
IDLE_S = 60  # zkq web closes its ZooKeeper session this long after the last viewer has left


def peak_memory(daemon):
    with open("/proc/%d/status" % daemon.pid, encoding="ascii") as file:
        return next(int(line.split()[1]) * 1024 for line in file if line.startswith("VmHWM:"))


def latest_stream(page):
    """Returns the request of the page's latest event stream."""
    return page.run("return { url: latestStream.url, started: latestStream.started }")


def stream_events(page, *names):
    """Returns the events of these names that the page's latest event stream has received."""
    events = re.findall(r"event: (\w+)\ndata: (.*)\n\n", page.run("return latestStream.text"))
    return [{"eventName": name, "data": data} for name, data in events if name in names]


def wait_for_replies(page):
    """Waits until every call of the view has a reply, and returns the first reply event of each.

    The text of a view does not show this. A view can add calls when its first replies arrive. It then opens another
    stream, and displays the old replies until that stream repeats them."""

    def complete_replies():
        stream = latest_stream(page)
        query = urllib.parse.parse_qs(urllib.parse.urlsplit(stream["url"]).query)
        calls = [call for call in json.loads(query["watch"][0]) if call["method"] != "task.output"]  # sends only items
        replies = {json.loads(event["data"])["watch"]: event for event in reversed(stream_events(page, "reply"))}
        page.settle()
        return latest_stream(page) == stream and len(replies) == len(calls) and list(replies.values())

    return page.wait(complete_replies, "every call of the view has a reply")


def size(events):
    return sum(len(event["data"].encode()) for event in events)


class Budgets(unittest.TestCase):
    maxDiff = None

    @stories.slow
    @stories.timed
    def test_large_cluster(self):
        """Every view keeps its budget of data, and long names do not break the layout."""
        with open_console(Large, record_network=True) as (cluster, large, page):
            problems = []
            for path, texts in large_views(large).items():
                large.report(())
                page.open(path, *texts)
                data = size(wait_for_replies(page))
                self.assertTrue(0 < data <= VIEW_BYTES, "%s: %d bytes" % (path, data))
                problems += page.layout_problems(window_widths())
            self.assertEqual(problems, [])
            page.open("/workers", "1,000 workers accept")
            wait_for_replies(page)
            self.check_rates(cluster, large, page, 60 if OPTIONS.all else 4)
            stories.report_figure("zkq-web's memory", peak_memory(cluster.web) / 1e6, "MB", SERVER_MB, is_limit=True)

    def check_rates(self, cluster, large, page, seconds):
        """Workers report faster than the console may read. A busy machine can only lower the measured rates."""

        def packets():
            return int(cluster.ensemble.servers[0].counters()["zk_packets_received"])

        earlier = len(stream_events(page, "reply", "patch", "status"))
        started, packets_before, rounds = time.monotonic(), packets(), itertools.count()
        while time.monotonic() < started + seconds or not stream_events(page, "patch"):
            # The server keeps its last 500 requests in memory, and larger ones would exhaust its heap.
            batch = next(rounds)
            large.report(range(100 * batch, 100 * batch + 100), load=100 * batch // len(large.workers) % 2)
            self.assertLess(time.monotonic(), started + seconds + 120, "the page gets no updates")
            time.sleep(0.025)
        reads = packets() - packets_before - next(rounds)
        sizes = sorted(size([event]) for event in stream_events(page, "reply", "patch", "status")[earlier:])
        elapsed = time.monotonic() - started
        print("%d reads and %d bytes in %.1f s" % (reads, sum(sizes), elapsed))
        # A rate limit permits a burst: one second of reads, or one update and another that was still in transit.
        self.assertLessEqual(reads, READS_PER_S * (elapsed + 1))
        self.assertLessEqual(sum(sizes[:-2]), STREAM_BYTES_PER_S * elapsed)

    @stories.slow
    def test_no_viewers(self):
        """Without viewers, zkq web closes its ZooKeeper session, and opens a new one for the next viewer."""

        def connections():
            return int(cluster.ensemble.servers[0].counters()["zk_num_alive_connections"])

        with open_console(lambda cluster: Large(cluster, 4000, 10, 100)) as (cluster, large, page):
            page.open("/workers", "10 workers accept")
            before = connections()
            page.driver.get("about:blank")
            cluster.wait(lambda: connections() < before, IDLE_S + 30, "zkq web disconnects")
            large.report(())
            page.open("/workers", "10 workers accept")

    @stories.slow
    def test_tab_memory(self):
        """A tab that follows long output keeps a bounded number of lines and elements."""

        def fill(cluster):
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            script = """emit() { for _ in $(seq $(($1 / 200))); do seq -f %0100g 200; sleep 0.1; done; }
                await() { until [ -e "$1" ]; do sleep 0.1; done; }
                emit 200; await "$0/15000"; emit 14800; await "$0/75000"; emit 60000; await "$0/never"
            """
            return cluster.submit("--", "sh", "-c", script, cluster.folder)[0]

        def heap_after(lines):
            """The output pauses at this line, because a page that lags behind allocates after the collection."""
            pathlib.Path(cluster.folder, str(lines)).touch()
            page.wait(lambda: page.texts(".lines > div > a")[-1] == str(lines), "%d lines have arrived" % lines, 600)
            self.assertLessEqual(page.run("return document.querySelectorAll('.lines > div').length"), FOLLOWED_LINES)
            page.devtools("HeapProfiler.collectGarbage")
            return page.devtools("Runtime.getHeapUsage")["usedSize"]

        with open_console(fill) as (cluster, task, page):
            page.open("/task/" + task, "0200")
            early, late = heap_after(15000), heap_after(75000)
            print("heap: %d kB, then %d kB" % (early / 1000, late / 1000))
            self.assertLess(late, early + 2 * 10**6)  # the additional lines have 6 MB of text
