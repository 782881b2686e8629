# SPDX-License-Identifier: Apache-2.0
"""zkq retry --skip, which gives up unsuccessful members. The randomized tests of retries and files also generate it."""
import csv
import itertools
import json
import os
import pty
import re
import shlex
import subprocess
import unittest

from harness import stories
from harness.stories import Cluster
from harness.userdir import Client

# A member fails while the user's directory has a file bad-NAME for it.
SUMS = """
name: sums
stages:
  part: {array: 1-5, shell: 'test ! -e %(top)s/bad-{}; echo {} >{}.sum', return: '{}.sum'}
  merge: {receive: part, shell: 'test ! -e %(top)s/bad-merge; cat *.sum >all.txt', return: all.txt}
  end: {final: true, shell: 'test ! -e %(top)s/bad-end; echo failed=$ZKQ_JOB_FAILED'}
"""
PAIRS = """
stages:
  a: {array: 1-3, shell: 'test {} != 2; echo {} >{}.a', return: '{}.a'}
  b: {array: 1-3, receive-each: a, shell: 'cp {}.a {}.b', return: '{}.b'}
  c: {receive: b, shell: 'cat *.b'}
"""
CHAIN = """
stages:
  a: {shell: 'test ! -e %(top)s/bad-a'}
  b: {after: a, shell: 'echo b ran'}
  c: {after: b, shell: 'echo c ran'}
"""


class User(Client):
    """A directory with its own meaning of "last"."""

    def environment(self):
        return dict(self.cluster.environment, ZKQ_LAST=self.directory + ".last")

    def fail_pipeline(self, text, *bad):
        self.write("p.yaml", text % {"top": self.directory})
        for name in bad:
            self.write("bad-%s" % name, "")
        return self.zkq("run", "-q", "p.yaml", code=1)

    def repair(self, *names):
        for name in names:
            os.remove(self.path("bad-%s" % name))

    def show(self, task="last"):
        return json.loads(self.zkq("show", "--json", task).stdout)["items"][0]

    def given_up(self):
        """Returns the names of the members whose own results say that they were given up."""
        members = map(json.loads, self.zkq("results", "--json", "last").stdout.splitlines())
        return [member["member_name"] for member in members if member.get("given_up")]

    def paste(self, done, purpose):
        """Runs the command that an earlier one has proposed."""
        return self.zkq(*shlex.split(re.search(purpose + ".*: zkq (.*)", done.stderr)[1]))

    def answer(self, text, *arguments):
        """Runs zkq on a terminal, and returns its exit status and all that it has shown."""
        master, slave = pty.openpty()
        os.write(master, text.encode())
        options = {"cwd": self.directory, "env": dict(self.environment(), COLUMNS="200", NO_COLOR="1")}
        shown = b""
        with subprocess.Popen(
            self.command() + list(arguments), stdin=slave, stdout=slave, stderr=slave, **options
        ) as zkq:
            os.close(slave)
            with open(master, "rb", buffering=0) as terminal:
                try:
                    while True:
                        shown += terminal.read(65536)
                except OSError:  # EIO is its end
                    pass
        return zkq.returncode, " ".join(shown.decode().split())


class GiveUp(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)
        cls.numbers = itertools.count()

    def setUp(self):
        self.user = User(self.cluster, "user%d" % next(self.numbers))
        self.zkq = self.user.zkq

    @stories.short
    @stories.sanitized
    def test_job_continues_and_shows_what_is_missing(self):
        user, zkq = self.user, self.zkq
        user.fail_pipeline(SUMS, 2, 4)
        planned = zkq("retry", "--dry-run", "--skip=part", "last")
        self.assertIn("would run merge (1), end (1)", planned.stdout)
        self.assertRegex(planned.stderr, r"would be given up.*: part\[2,4\]")
        self.assertNotIn("retried_as", user.show())

        done = zkq("retry", "--follow", "--skip=part", "last")
        self.assertEqual((done.stdout, user.read("all.txt")), ("failed=0\n", "1\n3\n5\n"))
        self.assertRegex(done.stderr, r"stage part: given up; 3/5 done, 2 given up(.|\n)*warning: .*: part\[2,4\]")
        job, member = user.show(), user.show("last/part[2]")
        self.assertEqual((job["state"], job["given_up"], job["job"]["given_up"]), ("done", True, 2))
        self.assertEqual((member["state"], member["exit"], member["reason_code"]), ("done", None, "GivenUp"))
        self.assertEqual(user.given_up(), ["part[2]", "part[4]"])
        rows = list(csv.DictReader(zkq("results", "last/part").stdout.splitlines()))
        self.assertEqual([(row["exit"], row["given_up"]) for row in rows[:2]], [("0", ""), ("", "true")])

        self.assertRegex(
            zkq("show", "last").stdout, r"Given up +part\[2,4\]; chosen by (.|\n)*5 of 5 done \(2 given up\)"
        )
        self.assertNotIn("Kept ", zkq("show", "last").stdout)
        for command in (
            ("show", "last/part[2]"),
            ("show", "--short", "last"),
            ("status", "last"),
            ("status", "last/part[2]"),
            ("status", "--all", "--name=sums"),
            ("results", "-o", "id,reason", "last"),
            ("explain", "last/part[2]"),
            ("wait", "-q", "last"),
            ("wait", "-q", "last/part[2]"),
            ("logs", "last"),
            ("logs", "last/part[2]"),
            ("get", "--directory=copy", "last"),
            ("get", "--apply", "last"),
        ):
            shown = zkq(*command)
            self.assertIn("given up", shown.stdout + shown.stderr, command)
        self.assertIn("given up", zkq("get", "last/part[2]", code=1).stderr)

        user.repair(2, 4)
        self.assertIn("it has succeeded", zkq("retry", "last", code=1).stderr)
        done = zkq("retry", "--follow", "--rerun-changed", "last")
        self.assertIn("continuing with part (2), merge (1), end (1)", done.stderr)
        self.assertNotIn("given up", done.stderr)
        self.assertEqual((user.read("all.txt"), user.given_up()), ("1\n2\n3\n4\n5\n", []))
        self.assertNotIn("given_up", user.show())

    def test_repair_does_not_process_other_files_twice(self):
        user, zkq = self.user, self.zkq
        originals = {"1": "100\n", "2": "damaged\n", "3": "100\n"}
        for name, text in originals.items():
            user.write(name, text)
        script = "half=$(expr $(cat {}) / 2); echo $half >{}"
        zkq("run", "-q", "--array=1-3", "--send={}", "--return={}", "--shell", script, code=2)
        zkq("retry", "--follow", "--skip=[2]", "last")
        user.write("2", "100\n")
        for option, code in ("--follow", 125), ("--wait", 125), ("--dry-run", 1):
            self.assertIn("a second time", zkq("retry", option, "--rerun-changed", "last", code=code).stderr)
        self.assertEqual([user.read(name) for name in originals], ["50\n", "100\n", "50\n"])

        for name in "1", "3":
            user.write(name, originals[name])
        zkq("retry", "--follow", "--rerun-changed", "last")
        self.assertEqual([user.read(name) for name in originals], ["50\n"] * 3)

    def test_repair_needs_the_results_of_the_other_members(self):
        """Only its result shows that member 1 has changed its input."""
        user, zkq, cluster = self.user, self.zkq, self.cluster
        user.write("1", "100\n")
        user.write("2", "damaged\n")
        script = "half=$(expr $(cat {}) / 2); echo $half >{}"
        zkq("run", "-q", "--array=1-2", "--send={}", "--return={}", "--shell", script, code=2)
        result = cluster.result_path(user.show("last[1]")["id"])
        zkq("retry", "--follow", "--skip=[2]", "last")
        user.write("2", "100\n")

        # Retention writes to a segment twice before it removes results from it.
        segment = os.path.dirname(result)
        for _ in range(2):
            cluster.client.set(segment, cluster.client.get(segment)[0] or b"")
        cluster.client.delete(result)
        self.assertIn("it is unknown whether", zkq("retry", "--follow", "--rerun-changed", "last", code=125).stderr)
        self.assertEqual((user.read("1"), user.read("2")), ("50\n", "100\n"))

    def test_repair_does_not_send_the_output_of_the_job(self):
        user, zkq = self.user, self.zkq
        user.write("bad", "")
        user.write(
            "p.yaml",
            "stages:\n  a: {array: 1-2, shell: 'test {} = 1 -o ! -e %s; echo {} >row{}', return: 'row{}'}\n"
            "  b: {receive: a, send: ., shell: 'cat row? >>ledger', return: ledger}\n" % user.path("bad"),
        )
        zkq("run", "-q", "p.yaml", code=1)
        zkq("retry", "--follow", "--skip=a", "last")
        os.remove(user.path("bad"))
        self.assertIn("changed ledger", zkq("retry", "--follow", "--rerun-changed", "last", code=125).stderr)
        os.remove(user.path("ledger"))
        zkq("retry", "--follow", "--rerun-changed", "last")
        self.assertEqual(user.read("ledger"), "1\n2\n")

    def test_later_retries_leave_the_member_alone(self):
        user, zkq = self.user, self.zkq
        user.fail_pipeline(SUMS, 2, 4, "merge", "end")
        user.repair(4)
        zkq("retry", "--wait", "--skip=part[2]", "--skip=end", "last", code=1)
        user.repair(2, "merge", "end")
        self.assertEqual(zkq("retry", "--follow", "last").stdout, "")
        self.assertEqual((user.read("all.txt"), user.given_up()), ("1\n3\n4\n5\n", ["part[2]", "end"]))
        zkq("retry", "--follow", "--from=part", "last")
        self.assertEqual((user.read("all.txt"), user.given_up()), ("1\n2\n3\n4\n5\n", []))

    def test_given_up_member_behind_a_failure(self):
        """The no-op is skipped at first. Only --from makes the stage run after all."""
        user, zkq = self.user, self.zkq
        user.fail_pipeline(CHAIN, "a")
        self.assertIn(
            "1 of the given-up members did not fail", zkq("retry", "--wait", "--skip=b", "last", code=1).stderr
        )
        user.repair("a")
        self.assertEqual(zkq("retry", "--follow", "last").stdout, "c ran\n")
        self.assertEqual(zkq("retry", "--follow", "--from=c", "last").stdout, "c ran\n")
        self.assertEqual(user.show()["job"]["given_up_members"], "b")
        self.assertEqual(zkq("retry", "--follow", "--from=a", "last").stdout, "b ran\nc ran\n")

    def test_receivers_without_sources_are_refused(self):
        user, zkq = self.user, self.zkq
        user.fail_pipeline(SUMS, 1, 2, 3, 4, 5)
        refusal = zkq("retry", "--wait", "--skip=part", "last", code=125)
        self.assertIn("add --skip='merge'", refusal.stderr)
        user.paste(refusal, "to give up")
        self.assertEqual(user.show()["job"]["given_up_members"], "part, merge")

        user.fail_pipeline(PAIRS)
        refusal = zkq("retry", "--follow", "--skip=a", "last", code=125)
        self.assertEqual(user.paste(refusal, "to give up").stdout, "1\n3\n")
        self.assertEqual(user.given_up(), ["a[2]", "b[2]"])
        self.assertIn("add --skip='b[2]'", zkq("retry", "--from=b", "last", code=1).stderr)

    def test_receiver_is_paired_by_its_index(self):
        """The members of a job are numbered through all stages, so a source's numbers need not be its indexes."""
        user, zkq = self.user, self.zkq
        user.fail_pipeline(PAIRS.replace("stages:", "stages:\n  first: {array: 1-4, shell: 'true'}"))
        refusal = zkq("retry", "--follow", "--skip=a", "last", code=125)
        self.assertIn("add --skip='b[2]'", refusal.stderr)
        self.assertEqual(user.paste(refusal, "to give up").stdout, "1\n3\n")

    def test_receivers_that_need_no_files_still_run(self):
        """A final stage, and one with after-any, run whatever becomes of their source."""
        text = """stages:
          a: {array: 1-2, shell: 'false', return: '{}.a'}
          any: {receive: a, after-any: a, shell: 'test ! -e %(top)s/bad-receivers; echo any'}
          each: {array: 1-2, receive-each: a, after-any: a, shell: 'test ! -e %(top)s/bad-receivers; echo each'}
          end: {receive: a, final: true, shell: 'echo end'}"""
        self.user.fail_pipeline(text, "receivers")
        self.user.repair("receivers")
        done = self.zkq("retry", "--follow", "--skip=a", "last")
        self.assertEqual(sorted(done.stdout.split()), ["any", "each", "each", "end"])
        self.assertEqual(self.user.given_up(), ["a[1]", "a[2]"])

    def test_beside_a_stage_with_nothing_to_do(self):
        """The check is repeated and skips its dependent, unless it is given up itself."""
        text = """stages:
          check: {skip-on: 99, shell: exit 99}
          load: {after: check, shell: echo loaded}
          side: {shell: 'false'}"""
        self.user.fail_pipeline(text)
        done = self.zkq("retry", "-q", "--follow", "--skip=side", "last")
        self.assertRegex(done.stderr, r"nothing to do for check, load(.|\n)*given up.*: side")
        self.assertEqual((done.stdout, self.user.given_up()), ("", ["side"]))
        self.user.fail_pipeline(text)
        self.assertEqual(self.zkq("retry", "--follow", "--skip=side", "--skip=check", "last").stdout, "loaded\n")

    def test_corrections(self):
        """Given-up members are not among the kept ones, and outlast a correction of their stage."""
        user, zkq = self.user, self.zkq
        user.fail_pipeline(SUMS, 2, "merge")
        zkq("retry", "--wait", "--skip=part", "last", code=1)
        user.repair("merge")
        user.write("p.yaml", re.sub(r"test ! -e \S*bad-\{\}; ", "", user.read("p.yaml")))
        self.assertIn("succeeded with another definition", zkq("retry", "--reread", "last", code=1).stderr)
        self.assertIn("keeping 4 results", zkq("retry", "--follow", "--reread", "--keep-results", "last").stderr)
        self.assertRegex(
            zkq("show", "last").stdout, r"Kept +the results of 4 (.|\n)*Given up +part\[2\]; chosen by \S+@"
        )
        zkq("retry", "--follow", "--reread", "--rerun-changed", "last")
        self.assertEqual(user.read("all.txt"), "1\n2\n3\n4\n5\n")

    def test_partial_output_does_not_replace_an_old_file(self):
        self.user.write("2.txt", "old\n")
        script = "echo partial >{}.txt; test {} != 2; echo whole >{}.txt"
        self.zkq("run", "-q", "--array=1-3", "--return={}.txt", "--shell", script, code=1)
        self.assertIn("older local files", self.zkq("retry", "-q", "--follow", "--skip=[2]", "last").stderr)
        self.assertEqual([self.user.read("%d.txt" % i) for i in (1, 2, 3)], ["whole\n", "old\n", "whole\n"])

    def test_edit_of_an_earlier_stage_is_not_written(self):
        """The given-up stage would have passed the file on."""
        self.user.write("f.txt", "original\n")
        self.user.fail_pipeline(
            "stages:\n"
            "  a: {send: f.txt, shell: 'echo a >>f.txt', return: f.txt}\n"
            "  b: {receive: a, shell: 'false', return: f.txt}\n"
        )
        self.assertIn("later stages: f.txt;", self.zkq("retry", "--follow", "--skip=b", "last", code=125).stderr)
        self.assertEqual(self.user.read("f.txt"), "original\n")

    def test_proposed_command_completes_work_in_place(self):
        user = self.user
        user.write("list", "in/a\nin/b\nin/bad\n")
        for name in "a", "b", "bad":
            user.write("in/" + name, name)
        failed = self.zkq(
            "run", "--each=list", "--send={}", "--return=in", "--shell", "test {} != in/bad; gzip {}", code=1
        )
        self.assertIn("--skip=[3]", failed.stderr)
        user.paste(failed, "to give up")
        self.assertEqual(sorted(os.listdir(user.path("in"))), ["a.gz", "b.gz", "bad"])
        self.assertEqual(user.show("last[3]")["item"], "in/bad")

    @stories.slow
    def test_edit_of_a_given_up_member_is_not_written(self):
        """Each member is sent the whole directory, and changes one file in it."""
        for index in 1, 2, 3:
            self.user.write("d/%d" % index, "in\n")
        script = "echo out >>d/{}; test {} != 2"
        self.zkq("run", "-q", "--array=1-3", "--send=d", "--return=d", "--shell", script, code=1)
        self.zkq("retry", "--follow", "--skip=[2]", "last")
        self.assertEqual([self.user.read("d/%d" % i) for i in (1, 2, 3)], ["in\nout\n", "in\n", "in\nout\n"])

    @stories.slow
    def test_failed_stage_in_a_chain(self):
        self.user.fail_pipeline(CHAIN.replace("echo b ran", "false"))
        self.assertEqual(self.zkq("retry", "--follow", "--skip=b", "last").stdout, "c ran\n")
        self.assertIn("given up", self.zkq("logs", "last/b").stderr)
        self.assertIn("none of them has failed", self.zkq("logs", "--failed", "last", code=1).stderr)

    @stories.slow
    def test_members_that_have_not_failed_are_counted_without_a_terminal(self):
        self.zkq("run", "-q", "--array=1-20", "-j1", "--max-fails=0", "--shell", "test {} != 2", code=1)
        messages = self.zkq("retry", "--wait", "--skip=[*]", "last").stderr
        self.assertIn("18 of the given-up members did not fail", messages)
        self.assertEqual(messages.count("[2-20]"), 1, messages)
        self.assertEqual(self.user.given_up(), ["[%d]" % index for index in range(2, 21)])

    def test_members_that_have_not_failed_need_a_confirmation(self):
        user = self.user
        self.zkq("run", "-q", "--array=1-20", "-j1", "--max-fails=0", "--shell", "test {} != 2", code=1)
        code, shown = user.answer("n\n", "retry", "--skip=[*]", "last")
        self.assertRegex(shown, r"gives up \[2-20\].* 18 of these did not fail")
        self.assertEqual((code, user.show().get("retried_as")), (1, None))
        self.assertEqual(user.answer("", "retry", "--wait", "--skip=[2]", "last")[0], 0)
        self.assertEqual(user.given_up(), ["[2]"])

    def test_invalid_names(self):
        (task,) = self.cluster.submit("false")
        (array,) = self.cluster.submit("--array=1-2", "test", "{}", "=", "1")
        self.user.fail_pipeline(SUMS, 2)
        self.zkq("wait", task, array, code=1)
        for name, job, message in (
            ("a", task, "it is not a job"),
            ("test", array, "name its members as '[17]'"),
            ("[1]", array, "have succeeded or do not exist"),
            ("[2", array, "invalid members"),
            ("", "last", "its stages are part, merge, end"),
            ("part[1,3]", "last", "have succeeded"),
            ("part[6]", "last", "from 1 to 5"),
            ("merge[1]", "last", "not an array"),
        ):
            self.assertIn(message, self.zkq("retry", "--skip=" + name, job, code=1).stderr)

    def test_scattered_members_are_recorded_exactly(self):
        """The list of 300 members exceeds 1 KiB. A cancellation spares the test from running the commands."""
        job = self.user.submit("--hold", "--array=1001-1600", "true")
        self.zkq("cancel", job)
        self.zkq("retry", "--skip=[1001-1600:2]", job)
        self.zkq("cancel", "last")
        self.assertEqual(self.user.show()["job"]["given_up"], 300)
        self.assertIn("would run true (300)", self.zkq("retry", "--dry-run", "last").stdout)

    @stories.slow
    def test_exactly_the_scattered_members_run_again(self):
        self.user.write("p.yaml", "stages: {a: {array: 1-1200, shell: 'test $(({} % 2)) = 0'}}")
        self.zkq("run", "-q", "p.yaml", code=1)
        self.zkq("retry", "--wait", "--skip=a", "last")
        self.assertEqual(len(self.user.given_up()), 600)
        self.assertIn("would run a (600)", self.zkq("retry", "--dry-run", "--rerun-changed", "last").stdout)


class OwnCluster(unittest.TestCase):
    def test_run_on_all_workers(self):
        """The worker of a given-up member need not be up, and a removed worker is still left out."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            workers = [cluster.worker(name) for name in ("w1", "w2", "w3")]
            cluster.ready(3)
            user = User(cluster, "user")
            user.zkq("run", "--all-workers", "--max-fails=3", "--shell", 'test "$ZKQ_WORKER" = w1', code=1)
            for worker in workers[1:]:
                worker.terminate()
            user.zkq("worker", "remove", "w3")
            self.assertIn("removed workers: w3", user.zkq("retry", "--wait", "--skip=[2]", "last").stderr)
            self.assertEqual(user.show()["job"]["given_up_members"], "[2]")
