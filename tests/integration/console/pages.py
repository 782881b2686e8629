# SPDX-License-Identifier: Apache-2.0
"""Opens the web console in a browser, and lists its pages for the prepared clusters."""
import contextlib
import os
import unittest

from harness import SOURCE, browser
from harness.browser import Browser
from harness.democlusters import start_web
from harness.stories import OPTIONS, Cluster


@contextlib.contextmanager
def open_console(fill, *options, record_network=False, **cluster_options):
    """Yields a new cluster, the result of fill(cluster), and a browser that is signed in to its console."""
    browser.skip_unless_installed()
    # The overview reports an overloaded server, so other tests' requests could change the page.
    with Cluster(own_server=True, **cluster_options) as cluster:
        content = fill(cluster)
        cluster.web = start_web(cluster, *options)
        with Browser(record_network=record_network) as page:
            page.sign_in(cluster.web.link)
            yield cluster, content, page


def office_views(office):
    """Returns the address of each view of the office cluster, and texts that it shows once its data has arrived."""
    ids = office.ids
    return {
        "/": ["import-orders", "media-transcode", "done in the last 24 hours"],
        "/?table=activity": ["show as chart"],
        "/?q=hb0": ["hb05", "found"],
        "/jobs": ["media-transcode", "send-invoices"],
        "/jobs?worker=app01": ["found"],
        "/job/" + ids["nightly-report"]: ["aggregate", "publish"],
        "/job/" + ids["media-transcode"]: ["of 1,000 members done"],
        "/job/" + ids["hbase-compact"]: ["hb06"],
        "/task/" + ids["etl-clicks"]: ["Running", "rows have no session id"],
        "/task/" + ids["gpu-train"]: ["Waiting"],
        "/task/" + ids["send-invoices"]: ["Failed", "sent 118 of 240"],
        "/task/%s%%5B3%%5D" % ids["media-transcode"]: ["Done", "part 3"],
        "/schedules": ["cert-renew", "db-vacuum"],
        "/schedules?name=db-vacuum&queue=default": ["Definition", "db-vacuum:", "Outcome"],
        "/workers": ["hb07", "read-only"],
        "/worker/hb07": ["Unhealthy", "read-only", "Live tasks"],
        "/worker/app01": ["Version", "Live tasks"],
        "/queue/default": ["Retention", "Live tasks"],
        "/queue/thumbs": ["Paused", "make-thumbnails"],
        "/failures": ["orders_2026_12", "smtp.example.org"],
        "/usage?by=name": ["send-invoices", "running task"],
    }


def read_axe():
    """Returns the source of axe-core for page.inject(), or skips the test."""
    path = os.environ.get("ZKQ_TEST_AXE", SOURCE + "/build-tests/node_modules/axe-core/axe.min.js")
    if not os.path.exists(path):
        raise unittest.SkipTest("axe-core is missing (npm install --prefix build-tests axe-core, or set ZKQ_TEST_AXE)")
    with open(path, encoding="utf-8") as file:
        return file.read()


def run_axe(page, theme, width):
    """Returns the violations in the current view."""
    page.set_theme(theme)
    page.resize(width)
    page.settle()
    return page.run(
        "return axe.run({ preload: false }).then(result => result.violations.map(each => "
        "`${each.id}: ${each.nodes[0].html.slice(0, 150)}: ${each.nodes[0].failureSummary}`))"
    )


def window_widths():
    return (390, 2560, 1440) if OPTIONS.all else (390, 1440)


def large_views(large):
    """Returns the address of each view, and texts that it shows once its data has arrived."""
    return {
        "/": ["92,800 waiting"],
        "/workers": ["1,000 workers accept"],
        "/jobs": ["task-", "100 of"],
        "/job/" + large.ids["job"]: ["of 10,000 members done"],
        "/task/" + large.ids["running"]: ["Running"],
        "/task/" + large.ids["waiting"]: ["workers with the same reasons"],
        "/schedules": ["schedule-00"],
        "/failures": ["cannot open"],
    }
