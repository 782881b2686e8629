# SPDX-License-Identifier: Apache-2.0
"""Tests jobs through the command line: arrays, items and graphs, with their output, progress and failures."""
import gzip
import json
import os
import signal
import subprocess
import unittest

from harness import stories
from harness.stories import Cluster

import cases  # in tests/cli
import schema  # in tests/cli

NAMES = [
    b"plain %d.log",
    b"it's %d",
    b'"quoted" %d',
    b"new\nline %d",
    b"-dash %d",
    b"\xff\xfe %d",
    b"{} {#} {.} %d",
    b"$(touch hacked) %d",
    b"'; touch hacked; '%d",
    b"* %d\\",
]


class User:
    """Runs zkq in a directory that the workers share."""

    def __init__(self, cluster, workers=1, dispatchers=1):
        self.cluster, self.directory = cluster, cluster.folder + "/user"
        os.mkdir(self.directory)
        for number in range(dispatchers):
            cluster.dispatcher("d%d" % (number + 1))
        for number in range(workers):
            cluster.worker("w%d" % (number + 1), 4)
        cluster.ready(workers)

    def path(self, name):
        return os.path.join(os.fsencode(self.directory), os.fsencode(name))

    def write(self, name, data=b""):
        with open(self.path(name), "wb") as file:
            file.write(data)

    def read(self, name):
        with open(self.path(name), "rb") as file:
            return file.read()

    def start(self, *arguments, stdin=b""):
        self.write("stdin", stdin)
        with open(self.path("stdin"), "rb") as file:
            os.unlink(self.path("stdin"))
            return subprocess.Popen(
                self.cluster.program("zkq") + list(arguments),
                stdin=file,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                cwd=self.directory,
                env=dict(self.cluster.environment, PWD=self.directory),
            )

    @staticmethod
    def finish(process, code=0):
        """Returns standard output and standard error as text."""
        try:
            out, err = (data.decode(errors="replace") for data in process.communicate(timeout=300))
        finally:
            process.kill()
        assert process.returncode == code, "%s: exit %d: %s" % (process.args, process.returncode, err)
        assert not schema.output_problems(out), schema.output_problems(out)
        return out, err

    def zkq(self, *arguments, stdin=b"", code=0):
        return self.finish(self.start(*arguments, stdin=stdin), code)

    def kill_leader(self):
        os.kill(self.cluster.wait(self.cluster.leader_pid, 30, "a leader"), signal.SIGKILL)


class Arrays(unittest.TestCase):
    def test_unusual_file_names_and_failover(self):
        """2,000 files with unusual names are compressed during a failover; ten tasks fail and are retried."""
        with Cluster() as cluster:
            user = User(cluster, workers=2, dispatchers=2)
            names = [NAMES[i % len(NAMES)] % i for i in range(2000)]
            missing = names[7::201]
            for name in set(names) - set(missing):
                user.write(name, name)
            # This member keeps the job open until the leader has been killed.
            script = "while [ {#} = 1000 -a ! -e killed ]; do sleep 0.1; done; echo {#} >> starts; exec gzip ./{}"
            submit = user.start(
                "submit", "--wait", "-C.", "-0", "--each=-", "-j8", "--shell", script, stdin=b"\0".join(names)
            )
            cluster.wait(lambda: os.path.exists(user.path(names[500] + b".gz")), 120, "a quarter of the files")
            user.kill_leader()
            user.write("killed")
            job, report = user.finish(submit, 1)
            job = job.strip()
            self.assertIn("FAILED: 1,990 done, 10 failed", report)
            self.assertRegex(report, r"  \d+ FAILED \(exit 1\): \[8,209,")
            self.assertIn("No such file or directory", report)
            self.assertTrue(report.endswith("zkq retry %s\n" % job), report)

            for name in missing:
                user.write(name, name)
            (again,) = user.zkq("retry", job)[0].split()
            self.assertIn("DONE: 10 done", user.zkq("wait", "--progress", again)[1])
            for name in names:
                self.assertEqual(gzip.decompress(user.read(name + b".gz")), name)
            self.assertEqual(
                sorted(map(int, user.read("starts").split())), sorted([*range(1, 2001), *range(8, 2001, 201)])
            )
            self.assertFalse(os.path.exists(user.path("hacked")))
            cluster.audit()

    def test_chained_arrays(self):
        """Three arrays and a merge run after each other while the leader dies; a retry resumes in order."""

        def stage(label, before, script, **more):
            return {
                "label": label,
                "after": before,
                "argv": ["sh", "-c", "%s && echo %s >> order" % (script, label)],
                **more,
            }

        graph = [
            stage("merge", ["c"], "cat c.* | sort -n > merged"),
            stage("c", ["b"], "test {} != 9 -o -e fixed && echo $(($(cat b.{}) + 1)) > c.{}", array="0-119"),
            stage(
                "b",
                ["a"],
                "while [ {} = 60 -a ! -e killed ]; do sleep 0.1; done; echo $(($(cat a.{}) * 2)) > b.{}",
                array="0-119",
            ),
            stage("a", [], "echo $ZKQ_INDEX > a.{}", array="0-119"),
            stage("clean", [], "true", final=True),
        ]
        with Cluster() as cluster:
            user = User(cluster, workers=2, dispatchers=2)
            submit = user.start("submit", "--wait", "-C.", "--file=-", stdin="\n".join(map(json.dumps, graph)).encode())
            cluster.wait(lambda: os.path.exists(user.path("b.10")), 120, "the second array")
            user.kill_leader()
            user.write("killed")
            job, report = user.finish(submit, 1)
            self.assertIn("FAILED: 360 done, 1 failed, 1 skipped", report)
            user.write("fixed")
            user.zkq("wait", user.zkq("retry", job.strip())[0].strip())
            self.assertEqual(
                user.read("order").decode().split(),
                ["a"] * 120 + ["b"] * 120 + ["c"] * 119 + ["clean", "c", "merge", "clean"],
            )
            self.assertEqual(list(map(int, user.read("merged").split())), list(range(1, 240, 2)))
            cluster.audit()

    def test_output_is_in_member_order(self):
        with Cluster() as cluster:
            user = User(cluster)
            # The first member ends last, and the outputs are too long for a result.
            script = "until [ {} != a -o -e c ]; do sleep 0.05; done; seq 2000 | sed s/^/{}/; echo err {} >&2; touch {}"
            out, err = user.zkq("run", "-q", "-C.", "--each=-", "-k", "--shell", script, stdin=b"a\nb\nc\n")
            self.assertEqual(out.split(), ["%s%d" % (item, line) for item in "abc" for line in range(1, 2001)])
            self.assertEqual(err, "err a\nerr b\nerr c\n")
            out, _ = user.zkq("run", "--tag", "-k", "-0", "--each=-", "printf", "1\\n%s", stdin=b"x\0y\nz\0")
            self.assertEqual(out, "x\t1\nx\tx\ny\\x0az\t1\ny\\x0az\ty\ny\\x0az\tz\n")
            self.assertEqual(
                sorted(user.zkq("run", "--array=1-3", "--shell=echo {} $(cat)", stdin=b"in")[0].splitlines()),
                ["1 in", "2 in", "3 in"],
            )
            lines = [
                json.loads(line) for line in user.zkq("run", "--json", "--commands=-", stdin=b"echo hi")[0].splitlines()
            ]
            self.assertEqual(
                [(line["schema"], line.get("member")) for line in lines],
                [
                    ("zkq.job.submit/1", None),
                    ("zkq.task.output.item/1", 1),
                    ("zkq.task.wait.item/1", 1),
                    ("zkq.task.wait.item/1", None),
                ],
            )

            user.write("job.sh", b'#!/bin/sh\n#ZKQ --return {}.out\necho "$ZKQ_INDEX" | tee same > "$1.out"\n')
            self.assertIn("received 2 files", user.zkq("run", "--each=-", "./job.sh", stdin=b"[a]\n*\n")[1])
            self.assertEqual((user.read("[a].out"), user.read("*.out")), (b"1\n", b"2\n"))
            self.assertIn(
                "same was also changed by",
                user.zkq("run", "--each=-", "--return=same", "./job.sh", stdin=b"a\nb\n", code=125)[1],
            )
            user.zkq("run", "-C.", "--each=-", "--stdout={}-{attempt}", "echo", stdin=b"{id}%j{\n")
            self.assertEqual(user.read("{id}%j{-1"), b"{id}%j{\n")

    @stories.short
    def test_progress_and_failures(self):
        with Cluster() as cluster:
            user = User(cluster)
            script = (
                "case {} in 1|2|3) echo \"read: file {}.txt: damaged\"; exit 3;; 4) echo 'read: x: denied'; exit 3;; "
                "6) until [ -e go ]; do sleep 0.05; done; esac"
            )
            submit = ["submit", "-C.", "--idempotency-key=k", "--name=demo", "--array=1-6", "--shell", script]
            job = user.zkq(*submit)[0].strip()
            shown = cases.on_terminal(
                cluster.program("zkq") + ["wait", job],
                dict(cluster.environment, COLUMNS="100"),
                b"1 done  1 running  4 failed  ends ",
                b"",
            ).stdout.decode()
            self.assertRegex(shown, r"\r\[#+-+\]  83% of 6  1 done  1 running  4 failed  ends \d\d:\d\d \(")
            user.write("go")
            self.assertRegex(
                user.zkq("wait", job, code=3)[1],
                r"(?s)^zkq wait: \S+ \(demo\): FAILED: 2 done, 4 failed in .*"
                r"3 FAILED \(exit 3\): \[1,2,3\].*file 1.txt: damaged\n.*1 FAILED \(exit 3\): \[4\].*"
                r"x: denied\n.*zkq logs '%s\[1\]'\n.*zkq retry %s\n$" % (job, job),
            )
            self.assertEqual(user.zkq("wait", "-q", job, code=3), ("", ""))
            out, err = user.zkq(*submit)
            self.assertEqual(out.strip(), job)
            self.assertIn("the job with this idempotency key has already ended as FAILED", err)
            reused = cluster.zkq("submit", "--json", "--idempotency-key=k", "--array=1-2", "true")
            self.assertIn('"existing_id":"%s"' % job, reused.stdout + reused.stderr)
            self.assertRegex(
                user.zkq("run", "--array=1-5%1", "--max-fails=20%", "--shell=exit $((6 + {}))", code=1)[1],
                r"0 done, 2 failed, 3 skipped in \w+; it was stopped after too many failures\n",
            )

    def test_interrupt_cancels_the_job(self):
        with Cluster() as cluster:
            user = User(cluster)
            run = user.start("run", "-C.", "--array=1-50%1", "--shell=touch started; exec sleep 600")
            cluster.wait(lambda: os.path.exists(user.path("started")), 60, "the first member")
            run.send_signal(signal.SIGINT)
            self.assertRegex(user.finish(run, 130)[1], r"(?s)cancelling the job.*CANCELLED: 0 done, 50 cancelled")
            self.assertEqual(cluster.claims(), [])
