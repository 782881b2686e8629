#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Takes the screenshots for README.md: console.png of a day of random work, and pipeline.png of a failed run.

usage: etc/demo/screenshot.py BUILD [DIRECTORY]

DIRECTORY defaults to etc/demo. This needs the packages chromium, chromium-driver and python3-selenium. The
pictures look best with fonts-inter and fonts-jetbrains-mono, and are smaller if pngquant is installed.
"""
import os
import re
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE + "/../../tests/integration")
from console.pages import open_console
from console.test_jobs import fail_last_night
from harness.democlusters import start_day
from harness.stories import OPTIONS

WIDTH, SCALE = 1440, 1.25
SEED = 1


def save(page, path, last, margin=0):
    """Saves the page down to the end of the element that the selector last matches."""
    page.devtools("Emulation.setScrollbarsHidden", hidden=True)
    height = page.run("return Math.ceil(document.querySelector(arguments[0]).getBoundingClientRect().bottom)", last)
    page.resize(WIDTH, height + margin, SCALE)
    page.settle()
    page.driver.save_screenshot(path)
    if shutil.which("pngquant"):
        subprocess.run(["pngquant", "--force", "--strip", "--output", path, "64", path], check=True)
    print(path)


def main():
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    OPTIONS.build = os.path.abspath(sys.argv[1])
    directory = sys.argv[2] if sys.argv[2:] else HERE
    with open_console(lambda cluster: fail_last_night(cluster, pace=3), "--allow-actions") as (_, run, page):
        page.visit("/job/" + run, "Connection refused", "Next run")
        save(page, directory + "/pipeline.png", ".pipeline", margin=16)
    with open_console(lambda cluster: start_day(cluster, SEED), "--allow-actions") as (_, _, page):
        page.wait(lambda: re.search(r"\b\d\d of", page.text("div.running")), "the jobs are under way", 300)
        save(page, directory + "/console.png", "body")


if __name__ == "__main__":
    main()
