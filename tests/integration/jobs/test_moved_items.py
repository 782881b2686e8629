# SPDX-License-Identifier: Apache-2.0
"""After a list of items has changed, no result and no pair stands for another item, unless it has only been renamed."""
import itertools
import json
import os
import re
import shlex
import unittest

from harness.stories import Cluster
from harness.userdir import Client

# The item c fails until the file "fixed" exists.
ALIGN = "test {} != c -o -e DIR/fixed && echo {} >{}.out"
PIPELINE = {
    "align": {"each": "list", "shell": ALIGN, "return": "{}.out"},
    "merge": {"receive": "align", "shell": "cat *.out | xargs"},
}


class MovedItems(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)
        cls.numbers = itertools.count()

    def begin(self, **align):
        self.client = Client(self.cluster, "user-%d" % next(self.numbers))
        self.zkq = self.client.zkq
        stages = {**PIPELINE, "align": {**PIPELINE["align"], **align}}
        self.client.write("p.yaml", json.dumps({"stages": stages}).replace("DIR", self.client.directory))
        for name in "abcdx":
            self.client.write(name, name)
        self.write_list("abc")

    def write_list(self, items, name="list"):
        self.client.write(name, "".join(item + "\n" for item in items))

    def follow_advice(self, refusal):
        return self.zkq(*shlex.split(re.search("to run that work again: zkq (.*)", refusal.stderr)[1]))

    def test_results_are_kept_only_for_items_that_have_not_moved(self):
        for items, kept in (
            ("bcd", None),
            ("bac", None),
            ("xac", None),
            ("cbd", None),
            ("axc", "a b c"),
            ("abd", "a b d"),
        ):
            with self.subTest(items):
                self.begin()
                self.zkq("run", "p.yaml", code=1)
                self.client.write("fixed", "")
                self.write_list(items)
                retry = "retry", "-q", "--follow", "--reread", "last"
                done = self.zkq(*retry, "--keep-results", code=0 if kept else 125)
                if not kept:
                    self.assertIn("the items have moved", done.stderr)
                    self.assertNotIn("--keep-results", self.zkq(*retry, code=125).stderr)
                    done = self.follow_advice(done)
                self.assertEqual(done.stdout.strip(), kept or " ".join(sorted(items)))

    def test_successful_job_tells_moved_items_from_edited_files(self):
        """Such a job no longer has its items."""
        retry = "retry", "-q", "--wait", "--from=merge", "--keep-results", "--reread", "last"
        for send, (items, is_kept) in itertools.product(([], ["{}"]), (("abc", True), ("bac", False), ("abx", True))):
            with self.subTest(send=send, items=items):
                self.begin(send=send, shell=ALIGN + " || echo {} >{}.out")
                self.zkq("run", "p.yaml")
                self.write_list(items)
                for name in "ab" if items == "abc" else "":
                    self.client.write(name, "edited")
                done = self.zkq(*retry, code=0 if is_kept else 125)
                self.assertEqual("the items have moved" in done.stderr, not is_kept)

    def test_member_that_is_given_up_cannot_stand_for_another_item(self):
        self.begin()
        self.zkq("run", "p.yaml", code=1)
        self.write_list("cab")
        retry = "retry", "-q", "--follow", "--reread", "--rerun-changed", "last"
        self.assertIn("would drop another item", self.zkq(*retry, "--skip=align[3]", code=125).stderr)
        self.client.write("fixed", "")
        self.assertEqual(self.zkq(*retry).stdout, "a b c\n")

    def test_other_advice_for_another_number_of_items(self):
        self.begin()
        self.zkq("run", "p.yaml", code=1)
        self.write_list("abcd")
        refusal = self.zkq("retry", "--reread", "last", code=1).stderr
        self.write_list("abc")
        self.zkq("retry", "--wait", "--skip=align[3]", "last")
        self.zkq(*shlex.split(re.search("'zkq (get .*)'", refusal)[1].replace("STAGE", "align")))
        self.assertEqual(sorted(os.listdir(self.client.path("done"))), ["a.out", "b.out"])

    def submit_pair(self, *members):
        """Returns a failed array, and one that has been skipped because of it."""
        self.begin()
        self.write_list("abc", "own")
        shell = ALIGN.replace("DIR", self.client.directory)
        source = self.client.submit("--each=list", "--return={}.out", "--shell", shell)
        paired = self.client.submit(*members, "--receive-each", source, "--shell", "echo {}=$(cat *.out)")
        self.zkq("wait", paired, code=None)
        self.client.write("fixed", "")
        return source, paired

    def pairs(self, job):
        self.zkq("wait", job)
        return re.findall(r"\w=\w", self.zkq("logs", job).stdout)

    def test_dependent_array_is_not_paired_with_other_items(self):
        source, paired = self.submit_pair("--each=own")
        self.write_list("cab")
        refusal = self.zkq("retry", "--reread", "--rerun-changed", source, code=1)
        self.assertRegex(refusal.stderr, paired + ".*would pair them with other items")
        self.assertIn("would pair them", self.zkq("retry", "--reread", paired, code=1).stderr)
        self.write_list("cab", "own")
        self.assertEqual(self.pairs(self.zkq("retry", "--reread", paired).stdout.strip()), ["c=c", "a=a", "b=b"])

    def test_array_is_not_reordered_without_its_source(self):
        source, paired = self.submit_pair("--each=own")
        self.zkq("retry", "--wait", "--no-deps", source)
        self.write_list("cab", "own")
        self.assertIn("would pair them", self.zkq("retry", "--reread", paired, code=1).stderr)
        self.write_list("abc", "own")
        self.assertEqual(self.pairs(self.zkq("retry", "--reread", paired).stdout.strip()), ["a=a", "b=b", "c=c"])

    def test_array_of_indexes_follows_its_source(self):
        source, _ = self.submit_pair("--array=1-3")
        self.write_list("cab")
        retried = self.zkq("retry", "--reread", "--rerun-changed", source).stdout.split()
        self.assertEqual(self.pairs(retried[-1]), ["1=c", "2=a", "3=b"])
