# SPDX-License-Identifier: Apache-2.0
"""Headless Chromium for the tests of the web console, controlled through ChromeDriver."""
import itertools
import json
import os
import shutil
import tempfile
import unittest
import urllib.parse

from harness.zkserver import PATIENCE, wait_until

try:
    from selenium import webdriver
    from selenium.webdriver.chrome.service import Service
    from selenium.webdriver.common.keys import Keys
except ImportError:
    webdriver = Keys = None

# The last rule makes every host name invalid, so that not even a defective page can reach the network.
FLAGS = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
    "--no-proxy-server",
    "--lang=en-US",
    "--disable-extensions",
    "--disable-software-rasterizer",
    # Preparing these parts of the user interface takes almost half of the CPU time of a start.
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI,SpareRendererForSitePerProcess",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
# wait_until() extends this for a busy machine.
TIMEOUT_S = 25

# Runs before each page's own scripts.
RECORD_ERRORS = """
window.pageErrors = [];
addEventListener('error', event => pageErrors.push(event.error?.stack ?? event.message));
addEventListener('unhandledrejection', event => pageErrors.push(event.reason?.stack ?? String(event.reason)));
addEventListener('securitypolicyviolation', event => pageErrors.push(`CSP: ${event.violatedDirective} ${event.blockedURI}`));
"""

# DevTools does not report the events of a stream that is read with fetch(), so a copy of the latest one is kept.
RECORD_STREAM = """{
    const original = fetch;
    window.fetch = async (url, options) => {
        if (!String(url).startsWith('/v1/events')) return original(url, options);
        const stream = window.latestStream = { url, started: performance.now(), text: '' };
        const response = await original(url, options);
        response.clone().body.pipeThrough(new TextDecoderStream())
            .pipeTo(new WritableStream({ write: text => void (stream.text += text) })).catch(() => {});
        return response;
    };
}"""

# Imports one of the modules that the page itself uses. Their addresses contain a version, and are relative to the
# address at which the page was loaded.
IMPORT_MODULE = """{
    const page = location.href;
    window.importModule = name => import(new URL(name, new URL(document.querySelector('script').getAttribute('src'), page)));
}"""

# Returns the visible texts that overlap another text or leave the window. Text that an ancestor clips is not visible.
FIND_LAYOUT_PROBLEMS = """
const problems = [], boxes = [], width = document.documentElement.clientWidth;
if (document.documentElement.scrollWidth > width) problems.push('the page scrolls horizontally');
const walker = document.createTreeWalker(document.querySelector('dialog') ?? document.body, NodeFilter.SHOW_TEXT);
for (let node; node = walker.nextNode();) {
    const range = new Range(), text = node.data.trim();
    range.selectNode(node);
    for (let { left, right, top, bottom } of text ? range.getClientRects() : []) {
        for (let parent = node.parentElement; parent !== document.body; parent = parent.parentElement) {
            const style = getComputedStyle(parent), clip = parent.getBoundingClientRect();
            if (style.clipPath !== 'none') right = left;
            if (style.overflowX === 'visible' || parent instanceof SVGTextContentElement) continue;
            [left, right] = [Math.max(left, clip.left), Math.min(right, clip.right)];
            [top, bottom] = [Math.max(top, clip.top), Math.min(bottom, clip.bottom)];
        }
        if (right > left && bottom > top) boxes.push({ text, node, left, right, top, bottom });
    }
}
// A text's box is taller than its letters, so boxes may share a few pixels.
const overlap = (a, b) => Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1 &&
    Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 4;
boxes.forEach((box, i) => {
    if (box.left < -1 || box.right > width + 1) problems.push(`"${box.text}" leaves the window`);
    const other = boxes.find((other, j) => j < i && other.node !== box.node && overlap(box, other));
    if (other) problems.push(`"${box.text}" overlaps "${other.text}"`);
});
return problems;
"""


def skip_unless_installed():
    if not (webdriver and shutil.which("chromium") and shutil.which("chromedriver")):
        raise unittest.SkipTest("Chromium is missing (apt-get install chromium chromium-driver python3-selenium)")


class Browser:
    """A browser with an empty profile. An uncaught exception or a CSP violation in a page fails the test."""

    def __init__(self, width=1440, height=900, record_network=False):
        self.size, self.record_network, self.origin, self.events = (width, height), record_network, None, []

    def __enter__(self):
        skip_unless_installed()
        self.profile = tempfile.mkdtemp(prefix="c")
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in [*FLAGS, "--user-data-dir=" + self.profile, *["--no-sandbox"] * (os.geteuid() == 0)]:
            options.add_argument(flag)
        if self.record_network:
            options.set_capability("goog:loggingPrefs", {"performance": "ALL"})
        options.ignore_local_proxy_environment_variables()
        self.driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
        self.driver.set_script_timeout(TIMEOUT_S * PATIENCE)
        self.inject(RECORD_ERRORS + IMPORT_MODULE)
        self.resize(*self.size)
        if self.record_network:
            self.inject(RECORD_STREAM)
            self.driver.get_log("performance")  # discard the events of the start page
        return self

    def __exit__(self, kind, value, trace):
        try:
            if kind is None:
                self.check_errors()
            elif kind is not unittest.SkipTest:
                print(
                    "---- %s\n%s\n%s"
                    % (self.driver.current_url, self.text()[:3000], self.run("return window.pageErrors"))
                )
        finally:
            self.driver.quit()
            shutil.rmtree(self.profile, ignore_errors=True)

    # ---- settings ----

    def devtools(self, method, **parameters):
        return self.driver.execute_cdp_cmd(method, parameters)

    def inject(self, source):
        """Runs JavaScript at the start of every page that this tab loads from now on."""
        self.devtools("Page.addScriptToEvaluateOnNewDocument", source=source)

    def resize(self, width, height=900, scale=1):
        self.devtools(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale, mobile=False
        )

    def set_theme(self, theme):
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": theme}])

    # ---- acting ----

    def sign_in(self, link):
        """Opens the link that zkq web prints, and waits for the session. An access key in the link is entered in the
        form."""
        self.origin = link.partition("/#")[0]
        self.devtools(
            "Browser.grantPermissions",
            origin=self.origin,
            permissions=["clipboardReadWrite", "clipboardSanitizedWrite"],
        )
        key = urllib.parse.unquote(link.partition("#key=")[2])
        self.driver.get("about:blank")
        self.devtools("Storage.clearDataForOrigin", origin=self.origin, storageTypes="local_storage")
        self.driver.get(link)
        if ":" in key:
            self.enter_key(key)
        self.wait_for_text("Sign out", selector="header")

    def enter_key(self, key):
        self.wait_for_text("Access key")
        self.driver.find_element("id", "key").send_keys(key.strip(), Keys.ENTER)

    def use_proxy(self, origin, password=None):
        """Selects a proxy whose certificate is self-signed. password is "NAME:PASSWORD", as a user would type it."""
        self.origin = origin
        self.devtools("Security.setIgnoreCertificateErrors", ignore=True)
        if password:  # a page whose address has a password cannot use fetch(), so it is given for a file
            self.driver.get(origin.replace("://", "://%s@" % password) + "/console/icon.svg")
            self.run("localStorage.clear()")  # the status 401 for an ended session makes the browser ask again

    def use_single_sign_on(self):
        self.wait_for_text("Use single sign-on")
        self.click(".proxy button")

    def open(self, path, *texts):
        """Loads a view, and waits until it shows all of the texts."""
        self.check_errors()
        self.driver.get(self.origin + path)
        self.wait_for_text(*texts)

    def visit(self, path, *texts):
        """Like open(), but follows a link within the loaded page, which is much cheaper."""
        self.run("return importModule('page.js').then(({ go }) => go(arguments[0]))", path)
        self.wait_for_text(*texts)

    def press(self, *keys):
        webdriver.ActionChains(self.driver).send_keys(*keys).perform()

    def click(self, selector):
        self.driver.find_element("css selector", selector).click()

    def type(self, selector, *keys):
        """Clicks on the beginning of a field, which is the first part of a date, and presses the keys."""
        field = self.wait(lambda: self.driver.find_elements("css selector", selector), selector)[0]
        self.run("arguments[0].scrollIntoView({ block: 'center' })", field)
        left, top, _, bottom = self.box(field)
        self.click_at(left + 14, (top + bottom) / 2)
        self.press(*keys)

    def box(self, element):
        """Returns the left, top, right and bottom of an element in the window."""
        script = "const { left, top, right, bottom } = arguments[0].getBoundingClientRect();"
        return self.run(script + "return [left, top, right, bottom]", element)

    def center(self, element):
        left, top, right, bottom = self.box(element)
        return (left + right) / 2, (top + bottom) / 2

    def mouse(self, event, x, y, **more):
        """Sends mouseMoved, mousePressed or mouseReleased to whatever is at a point of the window."""
        button = {} if event == "mouseMoved" else {"button": "left", "clickCount": 1}
        self.devtools("Input.dispatchMouseEvent", type=event, x=x, y=y, **button, **more)

    def click_at(self, x, y, **more):
        for event in "mouseMoved", "mousePressed", "mouseReleased":
            self.mouse(event, x, y, **more)

    def run(self, script, *arguments):
        """Runs the body of a JavaScript function. If it returns a promise, waits for its value."""
        return self.driver.execute_script(script, *arguments)

    def settle(self):
        """Waits until the page has handled its pending events and has been painted."""
        self.run("return new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")

    # ---- observing ----

    def text(self, selector="body"):
        """Returns the visible text of the first matching element, or "" if there is none."""
        return self.run("return document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def texts(self, selector):
        return self.run("return [...document.querySelectorAll(arguments[0])].map(each => each.textContent)", selector)

    def rows(self, selector):
        """Returns the body of the table in the matching element, as lists of the cells' texts."""
        return self.run(
            "return [...document.querySelectorAll(arguments[0] + ' tbody tr')]"
            ".map(row => [...row.cells].map(cell => cell.textContent))",
            selector,
        )

    def clipboard(self):
        return self.run("return navigator.clipboard.readText()")

    def layout_problems(self, widths):
        """Returns what overlaps or leaves the window at any of these widths."""
        problems = []
        for width in widths:
            self.resize(width)
            self.settle()
            problems += [
                "%s at %d px: %s" % (self.driver.current_url.removeprefix(self.origin), width, problem)
                for problem in self.run(FIND_LAYOUT_PROBLEMS)[:3]
            ]
        self.resize(*self.size)
        return problems

    def wait(self, condition, what, seconds=TIMEOUT_S):
        polls = itertools.count(1)

        def checked():
            if next(polls) % 10 == 0:  # an error may be the reason why the condition never holds
                self.check_errors()
            return condition()

        return wait_until(checked, seconds, what)

    def wait_for_text(self, *texts, selector="body"):
        self.wait(
            lambda: (shown := self.text(selector)) and all(text in shown for text in texts),
            "%s shows %r" % (selector, texts),
        )

    def network_events(self, method):
        """Returns the parameters of all DevTools events of this name so far, such as Network.requestWillBeSent.

        This needs record_network."""
        self.events += [json.loads(entry["message"])["message"] for entry in self.driver.get_log("performance")]
        return [event["params"] for event in self.events if event["method"] == method]

    def check_errors(self):
        if errors := self.run("return window.pageErrors"):
            raise AssertionError("errors in the page: " + "\n".join(errors[:5]))
