# SPDX-License-Identifier: Apache-2.0
"""Tests remote access to task output: following it while the worker is killed, and line timestamps."""
import datetime
import json
import re
import subprocess
import time
import unittest

from harness import stories
from harness.stories import Cluster

# Runs until its worker is killed; started again it ends.
TWICE = "echo attempt $ZKQ_ATTEMPT; test $ZKQ_ATTEMPT = 2 || exec sleep 600; echo again >&2; echo end; exit 7"


def stored_function(cluster):
    """Defines the shell function `stored STREAM BYTES`, which waits until worker w1 has stored that much output.

    The worker records the order and the times of output when it reads it, which can be late on a loaded machine.
    """
    return (
        'stored() { until [ "$(cat "%s/state-w1/logs/$ZKQ_ID/1.$1" 2>/dev/null | wc -c)" -ge "$2" ]; '
        "do sleep 0.02; done; }; " % cluster.folder
    )


def wait_output(cluster, task, text):
    """Waits until a task has written this text."""
    cluster.wait(lambda: cluster.zkq("logs", task).stdout == text, 30, "the output %r" % text)


class Follower:
    """A command whose output is read as it comes."""

    def __init__(self, cluster, *arguments):
        self.cluster = cluster
        self.path = "%s/follower-%d" % (cluster.folder, time.monotonic_ns())
        with open(self.path + ".out", "wb") as out, open(self.path + ".err", "wb") as err:
            self.process = subprocess.Popen(
                cluster.program("zkq") + list(arguments),
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=err,
                env=cluster.environment,
                cwd=cluster.folder,
            )

    def text(self, stream="out"):
        with open("%s.%s" % (self.path, stream), encoding="utf-8") as file:
            return file.read()

    def wait_text(self, text, seconds=30):
        self.cluster.wait(lambda: text in self.text(), seconds, "%r in what is followed" % text)

    def end(self, seconds=60):
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            self.process.kill()
            raise


class Logs(unittest.TestCase):
    @stories.short
    def test_streams_keep_their_order(self):
        """Every reader gets stdout and stderr in the order written. Text remains valid text wherever it is split."""
        text = "é漢😀\n" * 30000
        script = (
            "echo 1; stored stdout 2; sleep 0.1; echo 2 >&2; stored stderr 2; sleep 0.1; "
            "printf 3; stored stdout 3; sleep 0.1; printf 4 >&2; stored stderr 3; sleep 0.1; echo; "
            'python3 -c \'print("é漢😀\\n" * 30000, end="")\''
        )
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready()
            script = stored_function(cluster) + script

            def both(*arguments):
                done = subprocess.run(
                    cluster.program("zkq") + list(arguments),
                    stdout=subprocess.PIPE,
                    stderr=subprocess.STDOUT,
                    stdin=subprocess.DEVNULL,
                    env=cluster.environment,
                    timeout=60,
                    check=True,
                )
                return done.stdout.decode()

            live = both("run", "--", "sh", "-c", script)
            self.assertEqual(live.partition("\n")[2], "1\n2\n34\n" + text)
            task = cluster.submit("--", "sh", "-c", script)[0]
            self.assertEqual(both("logs", "-f", task), "1\n2\n34\n" + text)
            self.assertEqual(both("logs", task), "1\n2\n34\n" + text)
            self.assertEqual(both("logs", "--only-stderr", task), "2\n4")
            rows = [json.loads(line) for line in both("logs", "--json", task).splitlines()]
            self.assertEqual(
                [(row["stream"], row["data"]) for row in rows[:4]],
                [("stdout", "1\n"), ("stderr", "2\n"), ("stdout", "3"), ("stderr", "4")],
            )
            self.assertEqual("".join(row["data"] for row in rows[4:]), "\n" + text)
            self.assertRegex(json.loads(both("show", "--json", task))["items"][0]["tail"], r"^.{,3}\n(é漢😀\n)+$")

    @stories.sanitized
    def test_follow_to_another_worker(self):
        with Cluster(short_timeouts=True) as cluster:
            cluster.dispatcher("d1")
            first = cluster.worker("w1", slots=4)
            cluster.ready()
            submitted = cluster.submit("--", "sh", "-c", TWICE)[0]
            followers = {
                "run": Follower(cluster, "run", "--", "sh", "-c", TWICE),
                "submit -f": Follower(cluster, "submit", "-f", "--", "sh", "-c", TWICE),
                "logs -f": Follower(cluster, "logs", "-f", submitted),
                "logs -f --timestamps": Follower(cluster, "logs", "-f", "--timestamps", submitted),
            }
            two = Follower(cluster, "logs", "-f", "--attempt=2", submitted)
            one = Follower(cluster, "logs", "-f", "--attempt=1", submitted)
            for follower in [*followers.values(), one]:
                follower.wait_text("attempt 1\n")
            first.crash(cluster.coordinator_pid("w1"))
            cluster.worker("w2", slots=4)
            for name, follower in followers.items():
                code = follower.end()
                out, err = follower.text(), follower.text("err")
                self.assertEqual(code, 0 if name.startswith("logs") else 7, "%s: %s%s" % (name, out, err))
                plain = re.sub(r"(?m)^[0-9T:.-]{23}Z ", "", out)
                self.assertEqual("timestamps" in name, plain != out)
                self.assertEqual(plain, ("attempt 1\n" if name.startswith("logs") else "") + "attempt 2\nend\n", name)
                self.assertRegex(err, "started again, attempt 2", name)
                self.assertRegex(err, "(?m)again$", name)
                self.assertEqual(cluster.result(submitted)["worker"], "w2")
            self.assertEqual((two.end(), two.text()), (0, "attempt 2\nend\n"))
            # That attempt has ended, whatever became of the task.
            self.assertEqual((one.end(), one.text()), (1, "attempt 1\n"))
            self.assertIn("could not be fetched", one.text("err"))

    def test_line_timestamps(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready()
            begin = time.time()
            # Each sleep begins after the worker has recorded a time, so load can only increase the differences.
            script = (
                "echo one; stored stdout 4; sleep 0.3; printf tw; stored stdout 6; sleep 0.3; "
                "echo o; stored stdout 8; echo err >&2"
            )
            task = cluster.submit("-w", "--", "sh", "-c", stored_function(cluster) + script)[0]
            shown = {}
            for stream in ("--only-stdout", "--only-stderr"):
                done = cluster.zkq("logs", "--timestamps", stream, task)
                self.assertEqual((done.returncode, done.stderr if stream == "--only-stdout" else done.stdout), (0, ""))
                for line in (done.stdout + done.stderr).splitlines():
                    stamp, _, text = line.partition(" ")
                    shown[text] = datetime.datetime.strptime(stamp + "+0000", "%Y-%m-%dT%H:%M:%S.%fZ%z").timestamp()
            self.assertEqual(list(shown), ["one", "two", "err"])
            times = list(shown.values())
            self.assertGreater(times[0], begin - 0.02)
            self.assertLess(times[2], time.time() + 0.02)
            self.assertGreaterEqual(times[1] - times[0], 0.28)
            self.assertGreaterEqual(times[2] - times[1], 0.28)
            self.assertEqual(cluster.zkq("logs", "--only-stdout", task).stdout, "one\ntwo\n")
            # An attempt that is followed, which ends as any; one that has not been.
            gate = cluster.folder + "/gate"
            script = 'echo one; echo two; until [ -e "$0" ]; do sleep 0.05; done; echo three'
            (gated,) = cluster.submit("--", "sh", "-c", script, gate)
            wait_output(cluster, gated, "one\ntwo\n")
            running = Follower(cluster, "logs", "-f", "--attempt=1", "--lines=1", "--timestamps", gated)
            running.wait_text("two\n")
            with open(gate, "wb"):
                pass
            self.assertEqual((running.end(), running.text("err")), (0, ""))
            self.assertRegex(running.text(), r"^[0-9T:.-]{23}Z two\n[0-9T:.-]{23}Z three\n$")
            done = cluster.zkq("logs", "-f", "--attempt=2", task)
            self.assertEqual((done.returncode, done.stdout), (1, ""), done.stderr)
            # Without its worker the end that is stored is shown, which has no times.
            worker.terminate()
            done = cluster.zkq("logs", "--timestamps", task)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertEqual(sorted(done.stdout.splitlines()), ["err", "one", "two"])
            self.assertIn("without timestamps", done.stderr)
