# SPDX-License-Identifier: Apache-2.0
"""The retry of some members of a job leaves the failures of the others open."""
import json
import pathlib
import unittest

from harness.stories import Cluster

SCRIPT = 'test -e %s/fixed{} && exit; case {} in 1|2) echo "disk full";; *) echo "no route";; esac >&2; exit 3'


class PartialRetry(unittest.TestCase):
    def zkq(self, *arguments, code=0):
        done = self.cluster.zkq(*arguments)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def fix(self, *members):
        for member in members:
            pathlib.Path(self.cluster.folder, "fixed%d" % member).touch()

    def retry(self, *arguments):
        (item,) = json.loads(self.cluster.zkq("retry", "--json", *arguments).stdout)["items"]
        self.cluster.result(item["retried_as"], 60)
        return item["retried_as"]

    def counts(self, job):
        (item,) = json.loads(self.zkq("show", "--json", job))["items"]
        return {state: count for state, count in item["job"]["counts"].items() if count}

    def fail_and_retry_third(self):
        """Returns a job whose members 1 to 3 have failed, and the successful retry of member 3."""
        for path in pathlib.Path(self.cluster.folder).glob("fixed*"):
            path.unlink()
        self.fix(4)
        (first,) = self.cluster.submit("--name=sync", "--array=1-4", "--shell", SCRIPT % self.cluster.folder)
        self.cluster.result(first, 60)
        self.fix(3)
        return first, self.retry(first + "[3]")

    def test_other_failures_stay_open(self):
        with Cluster() as self.cluster:
            self.cluster.dispatcher("d1")
            self.cluster.worker("w1", slots=4, extra=["--http-address=127.0.0.1:0"])
            self.cluster.ready(1)

            first, second = self.fail_and_retry_third()
            self.assertEqual(self.counts(second), {"done": 1, "failed": 2})
            self.assertRegex(self.zkq("status"), r"1 problem.*\n.*disk full; 2 tasks\n.*zkq retry " + second)
            self.assertRegex(self.zkq("show", second), r"Failures:\n +2 FAILED.*\n.*\n +disk full")
            self.assertEqual(self.zkq("logs", second + "[1]"), "disk full\n")
            self.assertEqual(self.zkq("results", second).count(",failed,3,"), 2)

            # The failure of member 2 outlasts a further retry, and giving it up needs no warning.
            self.fix(1)
            third = self.retry(first + "[1]")
            self.assertEqual(self.counts(third), {"done": 1, "failed": 1})
            self.assertEqual(self.zkq("logs", third + "[2]"), "disk full\n")
            self.assertRegex(self.zkq("status"), r"1 problem.*\n.*disk full\n.*zkq retry " + third)
            self.assertNotIn("did not fail", self.zkq("retry", "--dry-run", "--skip=[2]", third))
            self.assertEqual(self.cluster.result(self.retry("--skip=[2]", third))["state"], "done")
            self.assertNotIn("needs attention", self.zkq("status"))

            # The dismissal of either try, or of the members, ends the problem.
            for target in "{second}", "{first}", "{second}[1-2]":
                first, second = self.fail_and_retry_third()
                self.assertIn("needs attention", self.zkq("status"))
                self.zkq("dismiss", target.format(first=first, second=second))
                self.assertNotIn("needs attention", self.zkq("status"), target)
