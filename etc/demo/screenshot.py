#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Takes the screenshot for README.md from a cluster with a day of random work (tests/integration/workday.py).

usage: etc/demo/screenshot.py BUILD [FILE]

FILE defaults to etc/demo/console.png. This needs the packages chromium, chromium-driver and python3-selenium. The
picture looks best with fonts-inter and fonts-jetbrains-mono, and is smaller if pngquant is installed.
"""
import os
import re
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE + "/../../tests/integration")
from console import open_console
from democlusters import start_day
from stories import OPTIONS

WIDTH, SCALE = 1440, 1.25
SEED = 1


def main():
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    OPTIONS.build = os.path.abspath(sys.argv[1])
    path = sys.argv[2] if sys.argv[2:] else HERE + "/console.png"
    with open_console(lambda cluster: start_day(cluster, SEED), "--allow-actions") as (_, _, page):
        page.devtools("Emulation.setScrollbarsHidden", hidden=True)
        page.wait(lambda: re.search(r"\b\d\d of", page.text("div.running")), "the jobs are under way", 300)
        page.resize(WIDTH, page.run("return Math.ceil(document.body.getBoundingClientRect().height)"), SCALE)
        page.settle()
        page.driver.save_screenshot(path)
    if shutil.which("pngquant"):
        subprocess.run(["pngquant", "--force", "--strip", "--output", path, "64", path], check=True)
    print(path)


if __name__ == "__main__":
    main()
