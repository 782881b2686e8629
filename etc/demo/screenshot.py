#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Takes the screenshot for README.md from a real run of real tasks.

usage: zkq dev --workers=4 --slots=4 -- etc/demo/screenshot.py [FILE]

FILE defaults to etc/demo/console.png. This needs the packages chromium, chromium-driver and python3-selenium. The
picture looks best with fonts-inter and fonts-jetbrains-mono, and is smaller if pngquant is installed.
"""
import json
import os
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE + "/../../tests/integration")
from browser import Browser

WIDTH, SCALE = 1440, 1.25


def zkq(*arguments, stages=()):
    return subprocess.run(["zkq", *arguments], input="".join(json.dumps(stage) + "\n" for stage in stages),
                          stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def stage(label, size, seconds, *after):
    """Describes a stage of a graph whose tasks take between once and twice the given time."""
    return {"label": label, "array": "1-%d" % size, "after": after,
            "argv": ["sh", "-c", "sleep $((%d * (10 + $1 * 7 %% 10) / 10))" % seconds, "sh", "{}"]}


def start_workload():
    zkq("cron", "set", "import-orders", "--every=20s", "--", "cat", "/srv/import/orders.csv")
    zkq("submit", "--name=gpu-train", "--gpus=4", "--", "python3", "train.py")
    zkq("submit", "--name=nightly-report", "--max-running=8", "--file=-", stages=[
        stage("extract", 12, 2), stage("transform", 300, 2, "extract"), stage("charts", 24, 2, "transform"),
        stage("tables", 16, 2, "transform"), stage("publish", 1, 1, "charts", "tables")])
    zkq("submit", "--name=media-transcode", "--array=1-500%5", "--", "sleep", "2")
    zkq("submit", "--name=db-backup", "--array=1-12%2", "--", "sleep", "16")
    zkq("submit", "--name=rotate-keys", "--in=2h", "--", "true")


def main():
    if "ZKQ_WEB_LINK" not in os.environ or len(sys.argv) > 2:
        sys.exit(__doc__)
    path = sys.argv[1] if sys.argv[1:] else HERE + "/console.png"
    start_workload()
    with Browser(WIDTH) as page:
        page.devtools("Emulation.setScrollbarsHidden", hidden=True)
        page.sign_in(os.environ["ZKQ_WEB_LINK"])
        page.wait_for_text("gpu-train")
        page.wait(lambda: "import-orders" in page.text(".problems") and "8 of 12" in page.text(), "the jobs are under way", 300)
        page.resize(WIDTH, page.run("return Math.ceil(document.body.getBoundingClientRect().height)"), SCALE)
        page.settle()
        page.driver.save_screenshot(path)
    if shutil.which("pngquant"):
        subprocess.run(["pngquant", "--force", "--strip", "--output", path, "64", path], check=True)
    print(path)


if __name__ == "__main__":
    main()
