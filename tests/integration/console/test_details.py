# SPDX-License-Identifier: Apache-2.0
"""Details of the web console: links to other sites, users and queues in lists, and why a job's members wait."""
import unittest

from console.pages import open_console, window_widths
from harness import democlusters
from harness.democlusters import start_web, zkq

MANUAL = "https://docs.example.org/zkq/"
RUNBOOK = "https://wiki.example.org/runbook"
FOREIGN_LINKS = """return [...document.querySelectorAll(arguments[0] + ' a[target]')]
    .map(link => [link.getAttribute('href'), link.textContent, link.rel])"""

# Each text, and the addresses in it that become links.
DESCRIPTIONS = {
    "see https://a.example/x?y=1&z=2#top.": ["https://a.example/x?y=1&z=2#top"],
    "(http://a.example:8080/x), <HTTPS://b.example>": ["http://a.example:8080/x", "HTTPS://b.example"],
    "'https://a.example/Make_(software)'?": ["https://a.example/Make_(software)"],
    'https://a.example/"onclick="pwned()': ["https://a.example/"],
    "javascript:pwned() data:text/html,x file:///etc/passwd ftp://a.example //a.example xhttp://a.example": [],
    "https://good.example@evil.example/ https://a.example/\u202egpj.exe": [],
    "https:// https://. http://[": [],
}

PIPELINE = """
name: render
description: See %s.
stages:
  frames: {array: 1-9, command: sleep 1000, description: "%s/frames has the steps"}
""" % (
    RUNBOOK,
    RUNBOOK,
)


def list_links(page, selector):
    """Returns the addresses of the links to other sites."""
    return [address for address, _, _ in page.run(FOREIGN_LINKS, selector)]


class Details(unittest.TestCase):
    def test_details(self):
        with open_console(democlusters.start_empty) as (cluster, _, page):
            zkq(cluster, "queue", "create", "media")
            cluster.worker("media1", 2, queues="media")
            with open(cluster.folder + "/render.yaml", "w", encoding="utf-8") as file:
                file.write(PIPELINE)
            (job,) = cluster.submit("--queue=media", cluster.folder + "/render.yaml")
            zkq(cluster, "cron", "set", "-Q", "media", "yearly", "--at=@yearly", "--description=" + RUNBOOK, "true")

            self.check_addresses(page)
            self.check_job(page, job)
            self.check_lists(page)
            self.check_manual(cluster, page)

    def check_addresses(self, page):
        for text, expected in DESCRIPTIONS.items():
            parts = page.run(
                """return importModule('widgets.js').then(({ withLinks }) =>
                    withLinks(arguments[0]).map(part => [part.attributes?.href, part.children?.[0] ?? part]))""",
                text,
            )
            self.assertEqual("".join(shown for _, shown in parts), text)
            self.assertEqual([part for part in parts if part[0]], [[address, address] for address in expected], text)

    def check_job(self, page, job):
        """The reason comes before the workers, of which only those of the job's queue are listed."""
        page.visit("/job/" + job, "All suitable slots are in use", "Workers that do not serve its queue", "See https")
        self.assertRegex(page.text("main"), r"(?s)Why the next member waits\s+All suitable slots are in use.*media1")
        self.assertEqual([row[0] for row in page.rows(".refusals")], ["media1"])
        self.assertEqual(list_links(page, "main"), [RUNBOOK + "/frames", RUNBOOK])
        self.assertEqual({rel for _, _, rel in page.run(FOREIGN_LINKS, "main")}, {"noopener noreferrer"})

    def check_lists(self, page):
        page.visit("/jobs", "1 job or task.")
        (user,) = page.texts(".jobs a[href*='user=']")
        self.assertNotIn("@", user)
        page.resize(1000)
        page.settle()
        self.assertGreater(page.run("return document.querySelector('.jobs td').offsetWidth"), 150, "room for the name")
        page.resize(*page.size)
        page.click(".jobs a[href*='user=']")
        page.wait_for_text("user:" + user, "1 job or task found")

        page.visit("/schedules", "yearly", "Last run")
        self.assertEqual(page.texts(".calendar a[href='/queue/media']"), ["media"])
        page.visit("/schedules?name=yearly&queue=media", "Definition")
        self.assertEqual(list_links(page, "main"), [RUNBOOK])

    def check_manual(self, cluster, page):
        """The header links to the manual only if the server has its address."""
        self.assertEqual(list_links(page, "header"), [])
        for address in "javascript:pwned()", "docs.example.org", "https://", "https:///zkq":
            done = cluster.zkq("web", "--manual-url=" + address)
            self.assertEqual(done.returncode, 64, address)
            self.assertIn("expected an http or https address", done.stderr)
        page.sign_in(start_web(cluster, "--manual-url=" + MANUAL).link)
        page.wait_for_text("Manual", "leader d", selector="header")
        self.assertEqual(list_links(page, "header"), [MANUAL])
        self.assertEqual(page.layout_problems((280, 1000, *window_widths())), [])
