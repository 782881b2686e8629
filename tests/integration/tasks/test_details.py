# SPDX-License-Identifier: Apache-2.0
"""Tests the task details recorded in results, and changes to the time limit of a running task."""
import json
import os
import signal
import unittest

from harness import stories
from harness.stories import Cluster, Ledger


def start(cluster):
    cluster.dispatcher("d1")
    cluster.worker("w1", 4)
    cluster.ready(1)


def submit(cluster, *arguments):
    done = cluster.zkq("submit", *arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


class Details(unittest.TestCase):
    def test_command_submitter_and_retry(self):
        with Cluster() as cluster:
            start(cluster)
            done = submit(cluster, "--", "echo", "it's", "a b", "\u00e4" * 300)
            failed = submit(cluster, "--", "false")
            result = cluster.result(done)
            self.assertTrue(result["command"].startswith("echo 'it'\\''s' 'a b' \u00e4"), result)
            self.assertTrue(result["command"].endswith("\u00e4..."), result)
            self.assertLessEqual(len(result["command"].encode()), 200)
            shown = cluster.zkq("show", done).stdout
            self.assertIn("Command   " + result["command"], shown)
            self.assertIn("By        " + result["submitter"], shown)
            cluster.result(failed)
            again = cluster.zkq("retry", failed).stdout.split()[0]
            cluster.result(again)
            listed = cluster.zkq(
                "status", "--all", "--user=" + result["submitter"], "--output=id,user,command,where"
            ).stdout
            self.assertRegex(listed, "%s +%s +echo " % (done, result["submitter"]))
            self.assertRegex(listed, "%s +%s +false +exit 1, retried as %s" % (failed, result["submitter"], again))
            self.assertIn("retried as " + again, cluster.zkq("show", failed).stdout)


class TimeLimit(unittest.TestCase):
    def update(self, cluster, task, limit):
        done = cluster.zkq("update", "--timeout=30s", "-t", limit, task)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_update_while_running(self):
        """The limit and its warning move, survive the coordinator, apply to the next attempt, and block no other
        request."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            start(cluster)
            script = (
                'trap "echo warned >> $0" USR1; trap "echo signalled >> $0" USR2; echo started >> $0; '
                "while :; do sleep 0.1; done"
            )
            task = submit(
                cluster,
                "-t1h",
                "--warn-signal=USR1@3s",
                "-r1",
                "--retry-delay=1ms",
                "--",
                "sh",
                "-c",
                script,
                ledger.path,
            )
            cluster.wait(ledger.lines, 20, "the task runs")
            self.update(cluster, task, "0")
            self.update(cluster, task, "2h")
            self.assertIn("New limit 7200 s", cluster.zkq("show", task).stdout)
            self.assertEqual(cluster.zkq("update", "-p9", "-t3h", task).returncode, 1)
            self.update(cluster, task, "3h")
            self.assertEqual(cluster.zkq("cancel", "--signal=USR2", task).returncode, 0)
            cluster.wait(lambda: ["signalled"] in ledger.lines(), 20, "the signal overtakes the open request")
            os.kill(cluster.coordinator_pid("w1"), signal.SIGKILL)
            self.update(cluster, task, "4h")
            self.assertEqual(
                json.loads(cluster.zkq("show", "--json", task).stdout)["items"][0]["time_limit_seconds"], 14400
            )
            cluster.zkq("update", "-t5500ms", task)
            result = cluster.result(task)
            self.assertEqual((result["attempts"][0]["state"], result["task"]["time_limit"]), ("timeout", 5.5))
            self.assertEqual(ledger.lines()[-2:], [["started"], ["warned"]])
            cluster.judge([task], {"timeout"})

    @stories.slow
    def test_extended_past_the_old_limit(self):
        """A task asks for more time when it is warned, and is warned again before the new limit."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            start(cluster)
            script = 'trap "echo warned >> $0" USR1; while :; do sleep 0.1; done'
            task = submit(cluster, "-t10s", "--warn-signal=USR1@9s", "--", "sh", "-c", script, ledger.path)
            cluster.wait(ledger.lines, 20, "the first warning")
            self.update(cluster, task, "19s")
            result = cluster.result(task)
            self.assertEqual((result["state"], result["time_limit"], len(ledger.lines())), ("timeout", 19, 2))
            self.assertGreaterEqual(result["run_seconds"], 18.9)
            again = cluster.zkq("retry", task).stdout.split()[0]
            self.assertIn("Limit     19 s", cluster.zkq("show", again).stdout)
            cluster.zkq("cancel", again)

    def test_update_is_refused_once_stopping(self):
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            start(cluster)
            script = 'trap "echo terminated >> $0" TERM; echo started >> $0; until [ -e $0.end ]; do sleep 0.1; done'
            task = submit(cluster, "--kill-grace=1h", "--", "sh", "-c", script, ledger.path)
            cluster.wait(ledger.lines, 20, "the task runs")
            self.update(cluster, task, "1ms")
            cluster.wait(lambda: ["terminated"] in ledger.lines(), 20, "the task has had SIGTERM")
            done = cluster.zkq("update", "--timeout=30s", "-t1h", task)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertIn("already being stopped", done.stderr)
            with open(ledger.path + ".end", "w", encoding="ascii"):
                pass
            self.assertEqual(cluster.result(task)["state"], "timeout")
            cluster.judge([task], {"timeout"})
