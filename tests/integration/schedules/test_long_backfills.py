# SPDX-License-Identifier: Apache-2.0
"""Property: a daily total runs if and only if its day has been loaded, also when the table of runs forgets that day.

The simulator checks followers too, but its tables never become full. The reference is a ledger that the runs write.
"""
import unittest

from harness import randomized, stories
from harness.randomized import Wrong, strategies as st
from harness.stories import Cluster

DAYS = ["2025-01-01", "2025-01-02", "2025-01-03", "2025-01-05"]
LOADS_PER_DAY = 4
# Any two of these ranges displace DAYS from the table, which has 400 times.
LATER_RANGES = ["2025-03-01..2025-04-21", "2025-05-01..2025-06-21", "2025-07-01..2025-08-21"]
LOAD = 'cd "$0"; while [ -e hold-load ]; do sleep 0.05; done; : >load-$ZKQ_DATE-$ZKQ_INSTANT'
TOTAL = 'cd "$0"; ls load-$ZKQ_DATE-* >total-$ZKQ_DATE; while [ -e hold-total ]; do sleep 0.05; done'


class Schedules:
    """A load and a total that follows it. They run only on request."""

    def __init__(self, trial):
        self.trial = trial
        self.load, self.total = "load%d" % trial.number, "total%d" % trial.number
        self.loaded, self.later_ranges = set(), 0
        self.totals = {}    # day: the id of its run
        self.create(self.load, LOAD, "--at=0 */%d * * *" % (24 // LOADS_PER_DAY))
        self.create(self.total, TOTAL, "--at=30 23 * * *", "--follows=" + self.load)

    def zkq(self, *arguments):
        done = self.trial.zkq(*arguments)
        if done.returncode != 0:
            raise Wrong("ordinary work was refused")
        return done.stdout.split()

    def create(self, name, script, *options):
        self.zkq("cron", "set", name, "--tz=UTC", *options, "--", "sh", "-c", script, str(self.trial.directory))
        self.zkq("cron", "pause", name)

    def load_day(self, day):
        self.zkq("cron", "run", "-qw", "--again", f"--date={day}..{day}", self.load)
        self.loaded.add(day)

    def load_later_range(self, days):
        self.zkq("cron", "run", "-qw", "-j20", "--again", "--date=" + days, self.load)
        self.later_ranges += 1

    def request_total(self, day):
        if day in self.totals:
            return
        done = self.trial.zkq("cron", "run", "--date=" + day, self.total)
        if done.returncode == 0:
            self.totals[day] = done.stdout.strip()
        elif self.later_ranges >= 2 and "--ignore-follows" in done.stderr:
            self.trial.refused("the day is no longer remembered")
            if day in self.loaded:
                self.totals[day], = self.zkq("cron", "run", "--ignore-follows", "--date=" + day, self.total)
        else:
            raise Wrong("ordinary work was refused")

    def load_and_request_total(self, day):
        self.load_day(day)
        self.request_total(day)

    def request_both_and_cancel_load(self, day):
        hold = self.trial.directory / "hold-load"
        hold.touch()
        loads = self.zkq("cron", "run", "--again", f"--date={day}..{day}", self.load)
        self.request_total(day)
        self.zkq("cancel", "-y", "--schedule=" + self.load)
        self.trial.zkq("wait", *loads)
        hold.unlink()
        self.loaded.discard(day)


def backfills():
    method = st.sampled_from(["load_and_request_total", "load_day", "request_total", "request_both_and_cancel_load"])
    # With two days, one total can wait behind the other while its load leaves the table.
    days = st.lists(st.sampled_from(DAYS), min_size=2, max_size=2, unique=True)
    phase = st.lists(st.tuples(method, days), min_size=1, max_size=2)
    return st.fixed_dictionaries({"slow_totals": st.booleans(), "phases": st.tuples(*[phase] * len(LATER_RANGES))})


def run_backfills(trial, case):
    schedules = Schedules(trial)
    hold = trial.directory / "hold-total"
    if case["slow_totals"]:
        hold.touch()
    for steps, later_range in zip(case["phases"], LATER_RANGES):
        for method, days in steps:
            for day in days:
                getattr(schedules, method)(day)
        schedules.load_later_range(later_range)
    hold.unlink(missing_ok=True)

    for day, total in schedules.totals.items():
        if day not in schedules.loaded:
            schedules.load_day(day)
        if trial.zkq("wait", "--timeout=30s", total).returncode != 0:
            raise Wrong("a total waits although its day has been loaded", day)
        if len((trial.directory / ("total-" + day)).read_text().split()) != LOADS_PER_DAY:
            raise Wrong("a total has started before its day was loaded", day)


@randomized.needs_hypothesis
class LongBackfills(unittest.TestCase):
    @stories.slow
    def test_totals_wait_for_exactly_their_loads(self):
        with Cluster() as cluster:
            cluster.log_level = "warning"
            cluster.dispatcher("d1")
            cluster.worker("w1", 8)
            cluster.ready(1)
            randomized.check(cluster, backfills(), run_backfills, cases=12, all_cases=12)
