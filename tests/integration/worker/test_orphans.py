# SPDX-License-Identifier: Apache-2.0
"""Tests that the orphaned processes of a task are found and killed, whichever processes of the worker die first."""
import glob
import os
import signal
import unittest

from harness import stories
from harness.stories import Cluster, Ledger, running


def family(ledger, then):
    """A task with a daemonised grandchild: its own session, no parent left, an empty environment. Both write their
    pids."""
    return {
        "argv": [
            "sh",
            "-c",
            'setsid -f env -i sh -c \'echo grandchild $$ "$2" >> "$1"; exec sleep 1000\' sh "$1" "$ZKQ_ATTEMPT" '
            '</dev/null >/dev/null 2>&1; until grep -q "grandchild .* $ZKQ_ATTEMPT" "$1"; do sleep 0.01; done; '
            'echo task $$ "$ZKQ_ATTEMPT" >> "$1"; ' + then,
            "sh",
            ledger.path,
        ]
    }


class Orphans(unittest.TestCase):
    def begin(self, cluster, then='[ -e "$1.go" ] || exec sleep 1000', slots=1):
        ledger = Ledger(cluster.folder)
        cluster.dispatcher("d1")
        worker = cluster.worker("w1", slots)
        cluster.ready(1)
        (one,) = cluster.submit_many([family(ledger, then)])
        cluster.wait(lambda: len(ledger.lines()) >= 2, 20, "task and grandchild run")
        return ledger, worker, one

    def pids(self, ledger, attempt="1"):
        pids = [int(line[1]) for line in ledger.lines() if line[2] == attempt]
        self.assertEqual(len(pids), 2)
        return pids

    def gone(self, cluster, pids, seconds=15):
        cluster.wait(lambda: not any(running(pid) for pid in pids), seconds, "left-overs are gone: %s" % pids)

    def go(self, ledger):
        with open(ledger.path + ".go", "w", encoding="ascii"):
            pass

    def test_killed_when_task_ends(self):
        with Cluster() as cluster:
            ledger, _, one = self.begin(cluster, "exit 4")
            result = cluster.result(one)
            self.assertEqual((result["state"], result["exit"]), ("failed", 4))
            # The result is written when nothing is left.
            self.assertEqual([pid for pid in self.pids(ledger) if running(pid)], [])
            self.assertIn("\nOrphans ", cluster.zkq("show", one).stdout)
            done = cluster.zkq("run", "--kill-grace=0", "--orphans=kill", "sh", "-c", "sleep 1000 &")
            self.assertEqual(done.returncode, 0)
            self.assertIn("processes that outlived the main process were killed", done.stderr)
            # A process that only has to finish its work gets the time to do so.
            path = cluster.folder + "/copy"
            done = cluster.zkq("run", "--quiet", "bash", "-c", 'exec > >(sleep 0.1; tee "$0"); echo last line', path)
            self.assertEqual((done.returncode, done.stdout, done.stderr), (0, "last line\n", ""))
            self.assertEqual(Ledger(cluster.folder, "copy").lines(), [["last", "line"]])

    def test_reported_for_a_job(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 2)
            cluster.ready(1)
            command = ["--array=1-3", "--kill-grace=0", "--orphans=kill", "--shell", "[ {} != 2 ] || { sleep 1000 & }"]
            submitted = cluster.zkq("submit", "--wait", *command)
            job = submitted.stdout.strip()
            for done in submitted, cluster.zkq("wait", "--quiet", job), cluster.zkq("run", *command):
                self.assertEqual((done.returncode, done.stderr.count("main process were killed")), (0, 1), done.stderr)
            self.assertIn("\nOrphans ", cluster.zkq("show", job).stdout)
            self.assertIn("3 of 3 done, orphaned processes killed", cluster.zkq("status", "-a", job).stdout)
            rows = cluster.zkq("results", "--no-header", job).stdout.splitlines()
            self.assertEqual([row.endswith(",true,") for row in rows], [False, True, False])
            self.assertNotIn("killed", cluster.zkq("submit", "--wait", "--array=1-3", "true").stderr)
            cluster.judge()

    @stories.slow
    def test_watchdog_killed(self):
        """No task runs without its deadlines being enforced: it is killed, and starts again under a new watchdog."""
        with Cluster() as cluster:
            ledger, worker, one = self.begin(cluster, '[ "$ZKQ_ATTEMPT" -gt 1 ] || exec sleep 1000')
            os.kill(worker.watchdog_pid(), signal.SIGKILL)
            self.gone(cluster, self.pids(ledger))
            result = cluster.result(one)
            self.assertEqual(result["state"], "done")
            # An attempt that arrives before the new watchdog runs is returned without executing anything.
            self.assertEqual([line[2] for line in ledger.lines() if line[0] == "task"], ["1", str(result["attempt"])])
            cluster.judge([one], {"done"})

    @stories.short
    def test_killed_when_task_is_cancelled(self):
        with Cluster() as cluster:
            ledger, _, one = self.begin(cluster)
            cluster.zkq("cancel", one)
            self.assertEqual(cluster.result(one)["state"], "cancelled")
            self.assertEqual([pid for pid in self.pids(ledger) if running(pid)], [])

    def test_coordinator_killed(self):
        with Cluster() as cluster:
            ledger, worker, one = self.begin(cluster, 'while [ ! -e "$1.go" ]; do sleep 0.05; done')
            first = cluster.coordinator_pid("w1")
            self.assertNotEqual(first, worker.pid)
            os.kill(first, signal.SIGKILL)
            cluster.wait(lambda: cluster.coordinator_pid("w1") not in (None, first), 20, "another coordinator")
            # No task notices: it ends as the first attempt.
            self.assertTrue(all(running(pid) for pid in self.pids(ledger)))
            self.go(ledger)
            result = cluster.result(one)
            self.assertEqual((result["state"], result["attempt"]), ("done", 1))
            self.assertEqual([pid for pid in self.pids(ledger) if running(pid)], [])
            cluster.judge([one], {"done"})

    def test_runner_killed(self):
        with Cluster() as cluster:
            ledger, worker, one = self.begin(cluster)
            worker.kill()
            self.gone(cluster, self.pids(ledger))
            self.go(ledger)
            cluster.worker("w1", 1)
            self.assertEqual(cluster.result(one)["state"], "done")
            cluster.judge([one], {"done"})

    def test_both_killed(self):
        with Cluster() as cluster:
            ledger, worker, _ = self.begin(cluster)
            worker.crash(cluster.coordinator_pid("w1"))
            # Nobody starts the worker again: another one may have the task soon.
            self.gone(cluster, self.pids(ledger), 5)

    def test_watchdog_killed_while_runner_is_stopped(self):
        self.check_keeper_watches_watchdog(restart_keeper=False)

    def test_restarted_keeper_watches_watchdog(self):
        self.check_keeper_watches_watchdog(restart_keeper=True)

    def check_keeper_watches_watchdog(self, restart_keeper):
        with Cluster() as cluster:
            ledger, worker, _ = self.begin(cluster, slots=2)
            if restart_keeper:
                first = cluster.wait(worker.keeper_pid, 20, "the keeper runs")
                os.kill(first, signal.SIGKILL)
                cluster.wait(lambda: worker.keeper_pid() not in (None, first), 20, "another keeper runs")
                # A runner that runs a task has finished starting the keeper.
                self.assertEqual(cluster.zkq("run", "true").returncode, 0)
            helpers = cluster.coordinator_pid("w1"), cluster.wait(worker.watchdog_pid, 20, "the watchdog runs")
            worker.expected = True
            worker.suspend()
            for pid in helpers:
                os.kill(pid, signal.SIGKILL)
            self.gone(cluster, self.pids(ledger))

    def test_all_killed(self):
        with Cluster() as cluster:
            ledger, worker, one = self.begin(cluster)
            children = []
            for path in glob.glob("/proc/%d/task/*/children" % worker.pid):  # of each thread
                with open(path, encoding="ascii") as file:
                    children += [int(pid) for pid in file.read().split()]
            # The keeper would react to the death of the watchdog, so that comes last.
            watchdog = worker.watchdog_pid()
            worker.crash(*[pid for pid in children if pid not in self.pids(ledger) + [watchdog]], watchdog)
            self.assertTrue(running(self.pids(ledger)[0]))
            self.go(ledger)
            cluster.worker("w1", 1)
            # The next life kills what is left before it gives anything back.
            cluster.wait(lambda: len(ledger.lines()) >= 3, 30, "the second attempt")
            self.assertEqual([pid for pid in self.pids(ledger)[:2] if running(pid)], [])
            self.assertEqual(cluster.result(one)["state"], "done")
            cluster.judge([one], {"done"})
