# SPDX-License-Identifier: Apache-2.0
"""What the randomized tests of properties have in common. ../README describes their variables.

Hypothesis generates a case, and the test compares what zkq does with a reference. The outcome of a case is right,
refused or wrong. zkq has refused a case if it exited with an error that names the next step, and lost nothing; the test
then takes that step. To refuse ordinary work is wrong.
"""
import collections
import os
import pathlib
import pprint
import shutil
import subprocess
import tempfile
import time
import traceback
import unittest

from harness import stories

try:
    import hypothesis
    import hypothesis.configuration
    from hypothesis import strategies
except ImportError:
    hypothesis = strategies = None

DEADLINE_S = 120
# A failed test shrinks its case for at most this long, which leaves time to report it before the runner's timeout.
SHRINK_S = 120


def needs_hypothesis(test):
    """Decorator for a test or a class that calls check().

    The short tier imports every module without having Hypothesis, so a module must not use it when it is imported."""
    skip = unittest.skipUnless(hypothesis, "Hypothesis is missing (apt-get install python3-hypothesis)")
    return stories.seeded(skip(test))


class Wrong(AssertionError):
    """A wrong outcome. The summary groups outcomes by kind, so particulars belong in the details."""

    def __init__(self, kind, *details):
        super().__init__("\n".join([kind, *(one if isinstance(one, str) else pprint.pformat(one) for one in details)]))
        self.kind = kind


class Trial:
    """The execution of one case, in an empty directory of its own."""

    def __init__(self, cluster, number):
        self.cluster, self.number = cluster, number
        self.directory = pathlib.Path(cluster.folder, "case%d" % number)
        self.directory.mkdir()
        self.refusals, self.notes, self.transcript = [], [], []

    def refused(self, reason):
        """Records a justified refusal."""
        self.refusals.append(reason)

    def note(self, feature):
        """Records that the case has exercised a feature. The summary shows how many cases did."""
        self.notes.append(feature)

    def run(self, command, cwd=None, env=None, text=None):
        """Runs a program with the cluster's environment and the variables in env. Returns the CompletedProcess."""
        return self._run(command, command, cwd, env, text)

    def zkq(self, *arguments, cwd=None, env=None, text=None):
        return self._run(self.cluster.program("zkq") + list(arguments), ["zkq", *arguments], cwd, env, text)

    def _run(self, command, shown, cwd, env, text):
        done = subprocess.run(
            command,
            input=text,
            stdin=subprocess.DEVNULL if text is None else None,
            capture_output=True,
            text=True,
            errors="backslashreplace",
            timeout=DEADLINE_S,
            cwd=cwd or self.directory,
            env={**self.cluster.environment, **(env or {})},
            check=False,
        )
        self.transcript.append(
            "$ %s\n%s%s[exit status %d]"
            % (" ".join(map(repr, map(str, shown))), done.stdout[:1000], done.stderr[:2000], done.returncode)
        )
        if done.returncode < 0:
            raise Wrong("%s was killed by signal %d" % (shown[0], -done.returncode))
        return done


class Search:
    """Runs the cases of one property, and counts their outcomes."""

    def __init__(self, cluster, run_case, keep_going):
        self.cluster, self.run_case, self.keep_going = cluster, run_case, keep_going
        self.outcomes, self.refusals, self.errors, self.notes = (collections.Counter() for _ in range(4))
        self.reports = {}  # repr() of each case that has run: the report of its wrong outcome, or None
        self.families = set()  # random bytes of each case, which its variations share
        self.shrink_until = None

    def try_case(self, family, case):
        # Hypothesis follows each new case with slight variations of it, which are not worth their time here.
        if self.shrink_until is None and family in self.families:
            hypothesis.reject()
        self.families.add(family)
        key = repr(case)
        is_out_of_time = self.shrink_until is not None and time.monotonic() > self.shrink_until
        if key not in self.reports and not is_out_of_time:
            self.reports[key] = self.execute(case)
        elif self.keep_going or not self.reports.get(key):
            hypothesis.reject()  # so that a repeated case does not count
        if self.reports[key] and not self.keep_going:
            self.shrink_until = self.shrink_until or time.monotonic() + SHRINK_S
            raise AssertionError(self.reports[key])

    def execute(self, case):
        trial, error = Trial(self.cluster, len(self.reports)), None
        try:
            self.run_case(trial, case)
        except Wrong as wrong:
            error = wrong
        except Exception as exception:  # such as a timeout, or a reply that lacks a member
            error = Wrong(type(exception).__name__, traceback.format_exc())
        shutil.rmtree(trial.directory, ignore_errors=True)
        report = error and "\n".join([str(error), "the case:", pprint.pformat(case, width=120), *trial.transcript])
        if self.shrink_until is None:
            self.outcomes["wrong" if error else "refused" if trial.refusals else "right"] += 1
            self.refusals.update(set(trial.refusals))
            self.notes.update(set(trial.notes))
            if error:
                self.errors[error.kind] += 1
                if self.keep_going and self.errors[error.kind] == 1:
                    print("wrong: " + report, flush=True)
        return report

    def print_summary(self):
        print(
            "%d cases: %d right, %d refused, %d wrong"
            % (self.outcomes.total(), self.outcomes["right"], self.outcomes["refused"], self.outcomes["wrong"])
        )
        for title, counts in ("refused", self.refusals), ("wrong", self.errors):
            for reason, count in counts.most_common():
                print("  %s in %d: %s" % (title, count, reason))
        if self.notes:
            print("  exercised: " + ", ".join("%s %d" % pair for pair in sorted(self.notes.items())))


def check(cluster, strategy, run_case, cases, all_cases, refused_max=1):
    """Calls run_case(trial, case) for cases that the strategy generates, and fails if it raises Wrong.

    A case must be plain data: its repr() identifies it. The test runs "cases" of them, or "all_cases" if
    stories.OPTIONS.all is true. It also fails if the share of refused cases exceeds refused_max, because a refused case
    shows little, and because a reference must not come to excuse ordinary work."""
    seed = stories.seed()
    count = int(os.environ.get("ZKQ_TEST_CASES") or (all_cases if stories.OPTIONS.all else cases))
    search = Search(cluster, run_case, keep_going=os.environ.get("ZKQ_TEST_KEEP_GOING") == "1")
    variables = "ZKQ_TEST_SEED=%d ZKQ_TEST_CASES=%d" % (seed, count)
    hypothesis.configuration.set_hypothesis_home_dir(tempfile.mkdtemp(dir=cluster.folder))

    @hypothesis.seed(seed)
    @hypothesis.settings(
        max_examples=count,
        database=None,
        deadline=None,
        report_multiple_bugs=False,
        suppress_health_check=list(hypothesis.HealthCheck),
        verbosity=hypothesis.Verbosity.quiet,
        phases=[hypothesis.Phase.generate, hypothesis.Phase.shrink],
    )
    @hypothesis.given(strategies.binary(min_size=8, max_size=8), strategy)
    def try_cases(family, case):
        search.try_case(family, case)

    try:
        try_cases()
    except AssertionError as error:
        if search.shrink_until is None:
            raise
        raise AssertionError("with %s: %s" % (variables, error)) from None
    finally:
        search.print_summary()
    if search.errors:
        raise AssertionError("with %s: %d wrong outcomes" % (variables, search.errors.total()))
    if count >= cases and search.outcomes["refused"] > refused_max * search.outcomes.total():
        raise AssertionError(
            "with %s: %d of %d cases were refused, and the limit is %d %%"
            % (variables, search.outcomes["refused"], search.outcomes.total(), 100 * refused_max)
        )
