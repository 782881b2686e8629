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

from console.pages import read_axe, run_axe
from harness import SOURCE, browser, stories
from harness.browser import Browser

MANUAL = pathlib.Path(SOURCE, "man")
# The site must also work below a path, as on GitHub Pages.
PATH = "zkq"
PHONE_WIDTH = 390
THEMES = "light", "dark"
# Each kind of source, and each kind of table, list and example.
AUDITED_PAGES = "index contents news zkq-pipelines.7 zkq-limits.7 zkq-python.7 zkq-submit.1 zkq.3 zkq-run.1".split()
NO_TRANSITIONS = """{
    const sheet = new CSSStyleSheet();
    sheet.replaceSync('* { transition: none !important; animation: none !important; }');
    document.adoptedStyleSheets = [sheet];
}"""


def render(site, manual=MANUAL, **options):
    command = [sys.executable, manual / "render-site", stories.OPTIONS.build + "/man", site]
    return subprocess.run(command, capture_output=True, text=True, check=False, **options)


def strip_tags(text):
    return html.unescape(re.sub(r"<[^>]*>", "", text))


def list_examples(text):
    return [strip_tags(example).strip("\n") for example in re.findall(r"(?s)<pre\b[^>]*>(.*?)</pre>", text)]


def list_structure(text):
    """Returns the tags of lists, tables and examples in their order, which shows how they are nested."""
    return re.findall(r"<(/?(?:ul|ol|li|dl|dt|table|tr|pre))\b", text)


def read_article(site, name):
    text = (site / (name + ".html")).read_text("utf-8").replace("&para;", "")
    return re.search(r"(?s)<article.*</article>", text)[0]


def read_body(site, name):
    """Returns a manual page without the title, the summary and the last line, which the site adds."""
    return re.search(r'(?s)<p class="lead">.*?</p>(.*)<p class="installed">', read_article(site, name))[1]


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
        self.check_front_page()
        self.check_news()
        self.check_titles()
        self.check_guides()
        self.check_reference_pages()
        with Browser(record_network=True) as page:
            page.origin = self.serve()
            self.check_sidebar(page)
            self.check_search(page, "backfill", "zkq-schedules.7")
            self.check_search(page, "--keep-results", "zkq-retry.1")
            self.check_search(page, "uninstall", "zkq-install.7")
            self.check_search(page, "quorum loss", "zkq-ensemble.7")
            self.check_phone(page)
            self.check_colors(page)
            self.check_requests(page)

    def check_front_page(self):
        """The site opens with the README, and the list of contents has a link to it."""
        expected = subprocess.check_output(["cmark-gfm", "--extension", "table", SOURCE + "/README"], encoding="utf-8")
        shown = re.sub(r'<p class="buttons">.*', "", read_article(self.site, "index"))
        self.assertEqual(strip_tags(shown).split(), strip_tags(expected).split())
        self.assertIn('<a href="news.html">NEWS</a>', shown)
        self.assertIn('see the <a href="index.html">README</a>', read_article(self.site, "contents"))

    def check_news(self):
        """The release notes have every word of NEWS, in which only the bars of a table are markup."""
        news = pathlib.Path(SOURCE, "NEWS").read_text("utf-8").partition("\n\n")[2]
        expected = re.sub(r'(?m)^[-| ]+$|^ *[*-] |["|]', "", news)
        shown = read_article(self.site, "news").partition("</h1>")[2]
        self.assertEqual(re.sub(r'["|]', "", strip_tags(shown)).split(), expected.split())
        self.assertIn('<h3 id="1.1.0-security">', shown)

    def check_titles(self):
        """A title is not the name of a manual page, and is followed by the version."""
        version = re.search(r"AC_INIT\(\[zkq\], \[(.*)\]", pathlib.Path(SOURCE, "configure.ac").read_text("utf-8"))[1]
        for path in self.site.glob("zkq*.html"):
            title = strip_tags(re.search(r"<h1.*</h1>", read_article(self.site, path.stem))[0])
            self.assertNotRegex(title, r"\(\d\)")
            self.assertIn("<title>%s - zkq %s" % (title, version), path.read_text("utf-8"))
            # Screen readers expect that headings skip no level, and axe-core examines only some of the pages.
            levels = [int(level) for level in re.findall(r"<h(\d)", read_article(self.site, path.stem))]
            self.assertLessEqual(max(b - a for a, b in zip(levels, levels[1:])), 1, path.name)
        self.assertIn("Send files to tasks, and get their output files back.", read_article(self.site, "zkq-files.7"))
        self.assertIn('<a href="zkq-files.7.html">Files</a>: send files', read_article(self.site, "contents"))

    def check_guides(self):
        """Each guide has the text, the nesting and the examples that GitHub shows."""
        for path in MANUAL.glob("*.7.md"):
            expected = subprocess.check_output(["cmark-gfm", "--extension", "table", path], encoding="utf-8")
            expected, shown = expected.partition("</h1>")[2], read_body(self.site, path.stem)
            self.assertEqual(strip_tags(shown).split(), strip_tags(expected).split(), path.name)
            self.assertEqual(list_structure(shown), list_structure(expected), path.name)
            self.assertEqual(list_examples(shown), list_examples(expected), path.name)

    def check_reference_pages(self):
        """Likewise for the output of mandoc, after the section NAME, which becomes the title."""
        for path in MANUAL.glob("*.[1358]"):
            expected = subprocess.check_output(["mandoc", "-T", "html", path], encoding="utf-8")
            expected = re.search(r"(?s)</section>(.*)</section>", expected)[1]
            shown = read_body(self.site, path.name)
            self.assertEqual(strip_tags(shown).split(), strip_tags(expected).split(), path.name)
            self.assertEqual(list_structure(shown), list_structure(expected), path.name)
            self.assertEqual(list_examples(shown), list_examples(expected), path.name)
        self.assertIn('<a href="zkq-show.1.html">zkq-explain(1)</a>', read_article(self.site, "zkq-status.1"))

    def check_sidebar(self, page):
        page.open("zkq-run.1.html", "Run a command on a worker")
        listed = re.findall(r"(?m)^[*|] \[?(zkq[\w.-]*)\((\d)\)", (MANUAL / "README.md").read_text("utf-8"))
        links = page.run(
            "return [...document.querySelectorAll('.md-nav--primary li > a')].map(a => a.getAttribute('href'))"
        )
        self.assertEqual([link for link in links if link.startswith("zkq")], ["%s.%s.html" % name for name in listed])

    def search(self, page, query):
        page.click(".md-search__input")
        page.wait_for_text("Type to start searching", selector=".md-search-result__meta")
        page.press(query)
        page.wait(
            lambda: query.lstrip("-") in page.text(".md-search-result__list").lower(), "the search finds " + query
        )

    def check_search(self, page, query, name):
        """The search for a word or an option leads to the page with this name."""
        self.search(page, query)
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

    def check_colors(self, page):
        """The site follows the theme of the system, and examples have syntax colors in both themes."""
        brightness = "return getComputedStyle(document.body).backgroundColor.match(/\\d+/g)[0]"
        colors = "return [...document.querySelectorAll('pre span')].map(each => getComputedStyle(each).color)"
        for name in "zkq-pipelines.7", "zkq-run.1", "zkq.3":
            page.open(name + ".html")
            for theme in THEMES:
                page.set_theme(theme)
                self.assertEqual(int(page.run(brightness)) < 128, theme == "dark")
                self.assertGreater(len(set(page.run(colors))), 3, (name, theme))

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
    def test_accessibility(self):
        """axe-core finds no violation in either theme, on a desktop or a phone, nor in the results of a search."""
        self.skip_without_mkdocs()
        browser.skip_unless_installed()
        axe = read_axe()
        done = render(self.site)
        self.assertEqual(done.returncode, 0, done.stderr)
        violations = []
        with Browser() as page:
            page.origin = self.serve()
            page.inject(axe)
            # The audit must not see a color in the middle of its transition.
            page.inject(NO_TRANSITIONS)

            def audit(name):
                for theme, width in ("dark", PHONE_WIDTH), ("light", PHONE_WIDTH), ("dark", 1440), ("light", 1440):
                    violations.extend("%s, %s: %s" % (name, theme, text) for text in run_axe(page, theme, width))

            for name in AUDITED_PAGES:
                page.open(name + ".html")
                audit(name)
            self.search(page, "backfill")
            audit("search")
        self.assertEqual(violations, [])

    @stories.slow
    def test_new_page_with_broken_links(self):
        """A page needs only its line in README.md. Its links to a missing page or heading fail the build."""
        self.skip_without_mkdocs()
        top = self.directory / "source"
        manual = top / "man"
        manual.mkdir(parents=True)
        (top / "src").symlink_to(SOURCE + "/src")
        (top / "README.md").write_text("# zkq\n", "utf-8")
        (top / "NEWS").write_text("NEWS\n====\n\n1.0.0 (unreleased)\n-----\n", "utf-8")
        for name in "render-site", "site.css", "site.html":
            shutil.copy(MANUAL / name, manual)
        (manual / "README.md").write_text("# Manual\n\n## Guides\n\n* [zkq-new(7)](zkq-new.7.md): news\n", "utf-8")
        links = "[a](zkq-gone.7.md), [b](README.md#gone), [c](README.md#guides)"
        (manual / "zkq-new.7.md").write_text("# zkq-new(7): news\n\n%s\n" % links, "utf-8")
        done = render(self.site, manual)
        self.assertEqual(done.returncode, 1)
        broken = re.findall(r"render-site: zkq-new.7.html links to (\S+),", done.stderr)
        self.assertEqual(broken, ["zkq-gone.7.md", "contents.html#gone"], done.stderr)
        self.assertRegex(read_article(self.site, "zkq-new.7"), "<h1[^>]*>New<")

    def test_missing_mkdocs_is_named(self):
        done = render(self.site, env={"PATH": str(self.directory)})
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, "is not in PATH; install the packages .*mkdocs-material")
