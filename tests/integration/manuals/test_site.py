# SPDX-License-Identifier: Apache-2.0
"""The web site of the manual, which "make html" builds with MkDocs."""
import functools
import html
import http.server
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest

from harness import SOURCE, browser, stories
from harness.browser import Browser

MANUAL = pathlib.Path(SOURCE, "man")
# The site must also work below a path, as on GitHub Pages.
PATH = "zkq"
PHONE_WIDTH = 390


def render(site, manual=MANUAL, **options):
    command = [sys.executable, manual / "render-site", stories.OPTIONS.build + "/man", site]
    return subprocess.run(command, capture_output=True, text=True, check=False, **options)


def strip_tags(text):
    return html.unescape(re.sub(r"<[^>]*>", "", text))


def list_examples(text):
    return [strip_tags(example).strip("\n") for example in re.findall(r"(?s)<pre>(.*?)</pre>", text)]


def list_structure(text):
    """Returns the tags of lists, tables and examples in their order, which shows how they are nested."""
    return re.findall(r"<(/?(?:ul|ol|li|dl|dt|table|tr|pre))\b", text)


def read_article(site, name):
    return re.search(r"(?s)<article.*</article>", (site / (name + ".html")).read_text("utf-8"))[0]


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class Site(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = pathlib.Path(directory.name)
        self.site = self.directory / PATH

    def skip_without_mkdocs(self):
        if not all(map(shutil.which, ("cmark-gfm", "mandoc", "mkdocs"))):
            self.skipTest("MkDocs is missing (sh etc/packaging/install-packages build site)")

    def serve(self):
        """Returns the address of the site."""
        handler = functools.partial(QuietHandler, directory=self.directory)
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return "http://127.0.0.1:%d/%s/" % (server.server_port, PATH)

    @stories.slow
    def test_site(self):
        self.skip_without_mkdocs()
        browser.skip_unless_installed()
        done = render(self.site)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.check_guides()
        self.check_reference_pages()
        with Browser(record_network=True) as page:
            page.origin = self.serve()
            self.check_sidebar(page)
            self.check_search(page, "backfill", "zkq-schedules.7")
            self.check_search(page, "--keep-results", "zkq-retry.1")
            self.check_phone(page)
            self.check_requests(page)

    def check_guides(self):
        """Each guide has the text, the nesting and the examples that GitHub shows."""
        for path in MANUAL.glob("*.7.md"):
            expected = subprocess.check_output(["cmark-gfm", "--extension", "table", path], encoding="utf-8")
            shown = read_article(self.site, path.stem).replace("&para;", "")
            self.assertEqual(strip_tags(shown).split(), strip_tags(expected).split(), path.name)
            self.assertEqual(list_structure(shown), list_structure(expected), path.name)
            self.assertEqual(list_examples(shown), list_examples(expected), path.name)

    def check_reference_pages(self):
        """Likewise for the output of mandoc, after the section NAME, which becomes the title."""
        for path in MANUAL.glob("*.[1358]"):
            expected = subprocess.check_output(["mandoc", "-T", "html", path], encoding="utf-8")
            expected = re.search(r"(?s)</section>(.*)</section>", expected)[1]
            shown = read_article(self.site, path.name).partition("</h1>")[2].replace("&para;", "")
            self.assertEqual(strip_tags(shown).split(), strip_tags(expected).split(), path.name)
            self.assertEqual(list_structure(shown), list_structure(expected), path.name)
            self.assertEqual(list_examples(shown), list_examples(expected), path.name)
        self.assertIn('<a href="zkq-show.1.html">zkq-explain(1)</a>', read_article(self.site, "zkq-status.1"))

    def check_sidebar(self, page):
        page.open("zkq-run.1.html", "run a command on a worker")
        self.assertIn("zkq-run(1): run a command on a worker", page.driver.title)
        listed = re.findall(r"(?m)^[*|] \[?(zkq[\w.-]*)\((\d)\)", (MANUAL / "README.md").read_text("utf-8"))
        links = page.run(
            "return [...document.querySelectorAll('.md-nav--primary li > a')].map(a => a.getAttribute('href'))"
        )
        self.assertEqual([link for link in links if link.startswith("zkq")], ["%s.%s.html" % name for name in listed])

    def check_search(self, page, query, name):
        """The search for a word or an option leads to the page with this name."""
        page.click(".md-search__input")
        page.wait_for_text("Type to start searching", selector=".md-search-result__meta")
        page.press(query)
        page.wait(lambda: query.lstrip("-") in page.text(".md-search-result__list"), "the search finds " + query)
        result = '.md-search-result__link[href*="/%s.html"]' % name
        page.wait(lambda: page.text(result), "the search for %s finds %s" % (query, name))
        # Each key replaces the list of results, so an element that WebDriver has found could be gone at the click.
        page.run("document.querySelector(arguments[0]).click()", result)
        page.wait(lambda: "/%s.html" % name in page.driver.current_url, "the result leads to " + name)

    def check_phone(self, page):
        page.resize(PHONE_WIDTH)
        for name in "index", "zkq-console.7", "zkq-limits.7", "zkq-submit.1", "zkq.3":
            page.open(name + ".html")
            width = page.run("return document.querySelector('article').scrollWidth")
            self.assertLessEqual(width, PHONE_WIDTH, name)

    def check_requests(self, page):
        """Nothing is loaded from another host, and nothing is missing."""
        urls = [event["request"]["url"] for event in page.network_events("Network.requestWillBeSent")]
        self.assertIn(page.origin + "search/search_index.json", urls)
        self.assertEqual([url for url in urls if not url.startswith((page.origin, "data:"))], [])
        replies = [event["response"] for event in page.network_events("Network.responseReceived")]
        self.assertEqual([reply["url"] for reply in replies if reply["status"] >= 400], [])
        for path in self.site.glob("*.html"):
            foreign = re.findall(r'<(?!a )\w[^>]*\b(?:src|href)="(?:\w+:)?//[^>]*', path.read_text("utf-8"))
            self.assertEqual(foreign, [], path.name)

    @stories.slow
    def test_new_page_with_broken_links(self):
        """A page needs only its line in README.md. Its links to a missing page or heading fail the build."""
        self.skip_without_mkdocs()
        top = self.directory / "source"
        manual = top / "man"
        manual.mkdir(parents=True)
        (top / "src").symlink_to(SOURCE + "/src")
        (top / "README.md").write_text("# zkq\n", "utf-8")
        for name in "render-site", "site.css", "site.html":
            shutil.copy(MANUAL / name, manual)
        (manual / "README.md").write_text("# Manual\n\n## Guides\n\n* [zkq-new(7)](zkq-new.7.md): news\n", "utf-8")
        links = "[a](zkq-gone.7.md), [b](README.md#gone), [c](README.md#guides)"
        (manual / "zkq-new.7.md").write_text("# zkq-new(7): news\n\n%s\n" % links, "utf-8")
        done = render(self.site, manual)
        self.assertEqual(done.returncode, 1)
        broken = re.findall(r"render-site: zkq-new.7.html links to (\S+),", done.stderr)
        self.assertEqual(broken, ["zkq-gone.7.md", "index.html#gone"], done.stderr)

    def test_missing_mkdocs_is_named(self):
        done = render(self.site, env={"PATH": str(self.directory)})
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, "is not in PATH; install the packages .*mkdocs-material")
