# SPDX-License-Identifier: Apache-2.0
"""The charts of a schedule's durations and of the usage, with a generated year."""
import csv
import itertools
import json
import os
import random
import re
import time
import unittest

from console.pages import open_console, read_axe, run_axe
from harness import plantedhistory, stories
from harness.democlusters import zkq

DAYS = 365
USERS = "anna", "ben", "carla", 'dan,"jr"', "<b>eve</b>", "femi", "gus"
SCHEDULE = "/schedules?name=nightly&queue=default"
USAGE = "/usage?by=user&since=all"


def plant_year(cluster):
    """Returns the milliseconds of each run of a schedule, oldest first, and whether it has failed."""
    rng = random.Random(1)
    leader = cluster.dispatcher("d1")
    cluster.ready(0).store()
    zkq(cluster, "queue", "set", "default", "--keep-history=400d")
    zkq(cluster, "cron", "set", "nightly", "--at=00:00", "--tz=UTC", "--", "true")
    leader.terminate()
    for age in range(2, DAYS):
        day = plantedhistory.name_day(age)
        lines = [
            plantedhistory.make_line(
                "default.900.%09d%03d" % (age, rank),
                day,
                submitter=user + "@desk",
                attempt=1,
                ended="%sT%02d:30:00Z" % (day, rng.randrange(24)),
                run_seconds=rng.randint(200, 600) * (2 * DAYS - age) // (rank + 1),
                usage={},
            )
            for rank, user in enumerate(USERS)
        ]
        if age % 7:
            plantedhistory.plant(cluster, "900/%s.0" % day, *lines)

    runs = [(1000 * (900 + 4 * number + rng.randrange(300)), number % 43 == 9) for number in range(DAYS)]
    letters = "".join("df"[failed] for _, failed in runs)
    table = {
        "v": 1,
        "at": plantedhistory.name_day(0) + "T00:00:00Z",
        "older": "%d%s86400%s" % ((time.time() // 86400 - DAYS + 1) * 86400, letters[0], letters[1:]),
        "older_run_ms": " ".join(str(length) for length, _ in runs),
    }
    cluster.client.ensure_path(stories.QUEUE + "/cursors/nightly")
    cluster.client.set(stories.QUEUE + "/cursors/nightly", json.dumps(table).encode())
    return runs


class Trends(unittest.TestCase):
    def check_heights(self, page, values_by_class):
        """All boxes of the chart have the same scale."""
        scales = []
        for kind, values in values_by_class.items():
            path = page.run("return document.querySelector('.trend path.%s').getAttribute('d')" % kind)
            scales += [
                float(height) / value for height, value in zip(re.findall("v([^h]+)", path), values, strict=True)
            ]
        self.assertAlmostEqual(min(scales) / max(scales), 1)

    @stories.slow
    def test_charts_have_the_figures(self):
        with open_console(plant_year) as (cluster, runs, page):
            page.open(SCHEDULE, "(median)")
            lengths = {
                kind: [length for length, failed in runs if failed == (kind == "bad")] for kind in ("done", "bad")
            }
            self.check_heights(page, lengths)
            page.click(".trend .switch")
            page.wait_for_text("show as chart")
            self.assertEqual(page.rows(".durations")[0][2], "%d:%02d" % divmod(runs[-1][0] // 1000, 60))

            cluster.environment["TZ"] = "America/New_York"
            page.devtools("Emulation.setTimezoneOverride", timezoneId="America/New_York")
            page.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=cluster.folder)
            for step in "day", "month":
                page.open(USAGE + "&step=" + step, "Slot hours per " + step, "<b>eve</b>", "all others")
                printed = cluster.zkq("usage", "--since=0", "--by=user", "--csv", "--step=" + step).stdout
                rows = list(csv.DictReader(printed.splitlines()))
                hours = [[float(row["slot_hours"]) for row in rows if row["user"] == user] for user in USERS]
                self.check_heights(page, {"group%d" % rank: hours[rank] for rank in range(5)})
                page.click("a[download]")
                path = cluster.folder + "/usage-by-user.csv"
                page.wait(lambda: os.path.exists(path) and os.path.getsize(path), "the download")
                with open(path, encoding="utf-8") as file:
                    self.assertEqual(file.read(), printed)
                os.remove(path)

    @stories.slow
    def test_accessibility_and_layout(self):
        axe = read_axe()
        with open_console(plant_year) as (_, _, page):
            page.inject(axe)
            for view in SCHEDULE, SCHEDULE + "&table=durations", USAGE, USAGE + "&step=day", USAGE + "&table=steps":
                page.open(view, "show as")
                for theme, width in itertools.product(("light", "dark"), (390, 1440)):
                    self.assertEqual(run_axe(page, theme, width), [], (view, theme, width))
                self.assertEqual(page.layout_problems((280, 390, 1440)), [], view)
