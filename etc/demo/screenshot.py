#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Takes the screenshots of the web console.

usage: etc/demo/screenshot.py BUILD readme|guide|start [DIRECTORY]

readme  For README.md: a day of random work, and a failed run. DIRECTORY defaults to etc/demo.
guide   For zkq-console(7): the views of the office cluster. DIRECTORY defaults to man/images.
start   For zkq-users(7): the page of a self-service user. DIRECTORY defaults to man/images.

This needs the packages chromium, chromium-driver and python3-selenium. The pictures look best with fonts-inter and
fonts-jetbrains-mono, and are smaller if pngquant is installed.
"""
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE + "/../../tests/integration")
from console.pages import office_views, open_console
from console.test_jobs import fail_last_night
from console.test_stored_jobs import Pages
from harness.democlusters import Office, start_day
from harness.stories import OPTIONS

README_WIDTH, GUIDE_WIDTH, SCALE = 1440, 1100, 1.25
MIN_HEIGHT = 520  # The output of a task is as high as the window.
SEED = 1
# Replaces the host name of this machine, which the console shows in its header and with the names of users.
HIDE_HOST = r"""
const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
const host = new RegExp(String.raw`\b${arguments[0]}\b`, 'g');
while (walker.nextNode()) walker.currentNode.data = walker.currentNode.data.replace(host, 'office');
"""


def save(page, path, last, width, margin=0):
    """Saves the page down to the end of the element that the selector last matches."""
    page.devtools("Emulation.setScrollbarsHidden", hidden=True)
    page.resize(width, MIN_HEIGHT)
    page.settle()
    height = page.run("return Math.ceil(document.querySelector(arguments[0]).getBoundingClientRect().bottom)", last)
    page.resize(width, height + margin, SCALE)
    page.settle()
    page.run(HIDE_HOST, socket.gethostname())
    page.driver.save_screenshot(path)
    for private in socket.gethostname(), tempfile.gettempdir() + "/", OPTIONS.build:
        if re.search(r"\b%s\b" % re.escape(private.lstrip("/")), page.text()):
            os.remove(path)
            sys.exit("screenshot.py: %s would show '%s' of this machine" % (path, private))
    if shutil.which("pngquant"):
        subprocess.run(["pngquant", "--force", "--strip", "--output", path, "64", path], check=True)
    print(path)


def take_for_readme(directory=HERE):
    with open_console(lambda cluster: fail_last_night(cluster, pace=3), "--allow-actions") as (_, run, page):
        page.visit("/job/" + run, "Connection refused", "Next run")
        save(page, directory + "/pipeline.png", ".pipeline", README_WIDTH, margin=16)
    with open_console(lambda cluster: start_day(cluster, SEED), "--allow-actions") as (_, _, page):
        page.wait(lambda: re.search(r"\b\d\d of", page.text("div.running")), "the jobs are under way", 300)
        save(page, directory + "/console.png", "body", README_WIDTH)


def take_for_guide(directory=HERE + "/../../man/images"):
    with open_console(Office, "--allow-actions") as (_, office, page):
        views = office_views(office)
        for name, address in (
            ("overview", "/"),
            ("task", "/task/" + office.ids["send-invoices"]),
            ("job", "/job/" + office.ids["nightly-report"]),
            ("schedules", "/schedules"),
            ("workers", "/workers"),
        ):
            page.visit(address, *views[address])
            save(page, "%s/console-%s.png" % (directory, name), "main > :last-child", GUIDE_WIDTH, margin=16)


def take_start_page(directory=HERE + "/../../man/images"):
    case = Pages()
    with case.open_pages() as page:
        case.start_examples()
        case.sign_in(page, "anna")
        page.open("/start?job=render/refund", "Refunded order", "retried: done")
        page.driver.find_element("id", "parameter-ORDER").send_keys("481519")
        page.run("document.activeElement.blur()")
        save(page, directory + "/console-start.png", "main > :last-child", GUIDE_WIDTH, margin=16)


def main():
    sets = {"readme": take_for_readme, "guide": take_for_guide, "start": take_start_page}
    if len(sys.argv) not in (3, 4) or sys.argv[2] not in sets:
        sys.exit(__doc__)
    OPTIONS.build = os.path.abspath(sys.argv[1])
    sets[sys.argv[2]](*sys.argv[3:])


if __name__ == "__main__":
    main()
