#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Tests the verdict of the benchmarks on invented figures. Run by make check."""
import io
import json
import math
import tempfile
import unittest

import verdict
from verdict import HIGHER, LOWER, Ratio, Run

MODEL = verdict.read_processor_model()


class Verdict(unittest.TestCase):
    def judge(self, baselines, is_recording=False, own=None, **runs):
        """baselines are those of another processor, and own those of this one. Each benchmark is a list of its runs,
        and must use them all. Returns the exit status."""
        sections = {"other": baselines, MODEL: own} if own else {"other": baselines}
        with tempfile.NamedTemporaryFile("w+", encoding="utf-8") as file:
            json.dump(sections, file)
            file.flush()
            out, left = io.StringIO(), {name: iter(some) for name, some in runs.items()}
            status = verdict.judge({name: some.__next__ for name, some in left.items()}, is_recording, file.name, out)
            file.seek(0)
            self.output, self.recorded = out.getvalue(), json.load(file)
        self.assertEqual([run for some in left.values() for run in some], [])
        self.assertTrue(is_recording or self.recorded == sections)
        return status

    @staticmethod
    def runs(*values, better=HIGHER, goals=()):
        return [Run({} if value is None else {"r": Ratio(value, better)}, list(goals)) for value in values]

    def test_only_three_bad_runs_fail(self):
        for better, values, status in (
            (HIGHER, [7.1], 0),
            (HIGHER, [99], 0),
            (HIGHER, [6.9, 7.1], 0),
            (HIGHER, [1, 1, 7.1], 0),
            (HIGHER, [6.9] * 3, 1),
            (LOWER, [12.9], 0),
            (LOWER, [1], 0),
            (LOWER, [99, 99, 12.9], 0),
            (LOWER, [13.1] * 3, 1),
            (LOWER, [math.nan] * 3, 1),
            (HIGHER, [math.inf] * 3, 1),
            (HIGHER, [1, None, None], 1),
        ):
            with self.subTest(better=better, values=values):
                self.assertEqual(self.judge({"a": {"r": 10}}, a=self.runs(*values, better=better)), status)
                self.assertEqual("cause: a: r is more than 30 % worse" in self.output, bool(status))

    def test_only_benchmarks_that_miss_are_repeated(self):
        self.assertEqual(self.judge({"a": {"r": 10}, "b": {"r": 1}}, a=self.runs(1, 1, 1), b=self.runs(1)), 1)
        self.assertNotIn("b: r", self.output)

    def test_each_ratio_counts_its_own_runs(self):
        runs = [Run({"r": Ratio(r, HIGHER), "s": Ratio(s, HIGHER)}, []) for r, s in ((1, 10), (10, 1))]
        self.assertEqual(self.judge({"a": {"r": 10, "s": 10}}, a=runs), 0)

    def test_ratio_without_a_baseline(self):
        for baselines in {}, {"a": {"s": 1}}, {"b": {"r": 1}}:
            self.assertEqual(self.judge(baselines, a=self.runs(1)), 1)
            self.assertIn("a: r has no baseline", self.output)

    def test_missed_goal_is_listed_and_does_not_fail(self):
        self.assertEqual(self.judge({"a": {"r": 10}}, a=self.runs(10, goals=["r is 10, not 20"])), 0)
        self.assertRegex(self.output, "Goals that are not reached.*\n  a: r is 10, not 20\n")

    def test_baseline_of_this_processor_comes_first(self):
        for own, values, status in (
            ({"r": 1}, [1], 0),
            ({"r": 100}, [10] * 3, 1),
            ({"s": 1}, [1] * 3, 1),
            ({"s": 1}, [10], 0),
        ):
            self.assertEqual(self.judge({"a": {"r": 10}}, own={"a": own}, a=self.runs(*values)), status)

    def test_record_keeps_other_baselines(self):
        other, own = {"a": {"r": 10, "t": 4}}, {"a": {"r": 10, "s": 5}, "b": {"r": 7}}
        self.assertEqual(self.judge(other, True, own, a=self.runs(1, 9, 2), c=self.runs(3, 3, 3)), 0)
        self.assertEqual(self.recorded, {"other": other, MODEL: {"a": {"r": 2, "s": 5}, "b": {"r": 7}, "c": {"r": 3}}})

    def test_recorded_baselines_are_positive_numbers(self):
        with open(verdict.BASELINES, encoding="utf-8") as file:
            benchmarks = [ratios for section in json.load(file).values() for ratios in section.values()]
        self.assertTrue(all(0 < value < math.inf for ratios in benchmarks for value in ratios.values()))


if __name__ == "__main__":
    unittest.main()
