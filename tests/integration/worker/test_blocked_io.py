# SPDX-License-Identifier: Apache-2.0
"""A hung disk, or a task that blocks its pipes in the kernel, stops neither the worker's deadlines nor other tasks."""
import json
import os
import sys
import unittest

from harness import diskimage, stories
from harness.heartbeats import BEAT, assert_no_overlap
from harness.proxy import Forwarder
from harness.stories import Cluster, Ledger, running

# Part of the task scripts below. The process that they wait for makes only one system call that can sleep.
WAIT_BLOCKED = """
import time
def wait_blocked(pid, states):
    while True:
        with open("/proc/%d/stat" % pid) as file:
            if file.read().rpartition(")")[2].split()[0] in states:
                return
        time.sleep(0.01)
"""

# The kernel holds the lock of a pipe while splice(2) waits for data to write to it. The line on standard error makes
# the worker read the task's output. The alarm lets a failed test clean up a worker that is blocked by the lock.
SPLICE = (
    WAIT_BLOCKED
    + """
import os, signal, socket, sys
quiet, other = socket.socketpair()
child = os.fork()
if child == 0:
    signal.alarm(120)
    os.splice(quiet.fileno(), 1, 65536)
wait_blocked(child, "S")
os.write(2, b"a line\\n")
open(sys.argv[1], "w").close()
time.sleep(1000)
"""
)

# Leaves an orphan that has the mark of no task and waits for the lock of a pipe, where SIGKILL does not reach it.
STUCK_ORPHAN = (
    WAIT_BLOCKED
    + """
import os, resource, signal, socket, sys
RLIMIT_LOCKS = 10
reader, writer = os.pipe()
if os.fork() == 0:
    wait_blocked(os.getppid(), "S")
    orphan = os.fork()
    if orphan == 0:
        resource.setrlimit(RLIMIT_LOCKS, (int(os.environ["ZKQ_MARK"]) + 1000, -1))
        os.read(reader, 1)
    else:
        wait_blocked(orphan, "DS")
        open(sys.argv[1], "w").close()
    os._exit(0)
quiet, other = socket.socketpair()
signal.alarm(120)
os.splice(quiet.fileno(), writer, 1)
"""
)

# Records its process id, and keeps the worker writing output.
TALK = 'echo $$ >> "$0"; while :; do echo line; sleep 0.2; done'


def worker_state(cluster, name):
    workers = json.loads(cluster.zkq("worker", "list", "--json").stdout)["items"]
    return next((worker["state"] for worker in workers if worker["name"] == name), None)


@stories.slow
class Blocked(unittest.TestCase):
    def start_talking(self, cluster, name, *options):
        """Returns the id of the task and of its process."""
        ledger = Ledger(cluster.folder, name)
        (task,) = cluster.submit(*options, "--", "sh", "-c", TALK, ledger.path)
        cluster.wait(ledger.lines, 20, "task %s runs" % name)
        return task, int(ledger.lines()[0][0])

    def test_frozen_state_directory(self):
        with diskimage.mounted() as disk, Cluster(session_s=4, lost_after_s=10) as cluster, Forwarder(
            cluster.ensemble.address
        ) as proxy:
            cluster.dispatcher("d1")
            cluster.worker(
                "w1", 4, hosts=proxy.endpoint + cluster.ensemble.chroot, extra=("--state-dir=%s/state" % disk,)
            )
            cluster.ready(1)
            ledger = Ledger(cluster.folder)
            # The work is done by a child of the main process, which does not die with the runner.
            (exclusive,) = cluster.submit("--", "sh", "-c", 'sh -c "$0" sh "$1"; true', BEAT, ledger.path)
            cluster.wait(ledger.lines, 20, "the task beats")
            cancelled, cancelled_pid = self.start_talking(cluster, "cancelled")
            limited, limited_pid = self.start_talking(cluster, "limited", "--time-limit=8s")
            with diskimage.frozen(disk):
                (unstarted,) = cluster.submit("true")
                cluster.wait(lambda: worker_state(cluster, "w1") == "unhealthy", 30, "the worker is unhealthy")
                done = cluster.zkq("cancel", "--timeout=60s", cancelled)
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertEqual(cluster.result(cancelled)["state"], "cancelled")
                self.assertEqual(cluster.result(limited, 60)["state"], "timeout")
                self.assertEqual([pid for pid in (cancelled_pid, limited_pid) if running(pid)], [])
                cluster.worker("w2")
                self.assertEqual(cluster.result(unstarted, 60)["worker"], "w2")
                self.assertEqual({line[1] for line in ledger.lines()}, {"w1"}, "a running task stays on its worker")
                proxy.cut()
                cluster.wait(
                    lambda: [line[1] for line in ledger.lines()].count("w2") > 50, 60, "the other worker runs it"
                )
            proxy.forward()
            cluster.wait(lambda: worker_state(cluster, "w1") == "up", 90, "the worker is healthy again")
            cluster.wait(lambda: not stories.processes_in(cluster.folder + "/work-w1"), 30, "the first copy is gone")
            with open(ledger.path + ".go", "w", encoding="ascii"):
                pass
            self.assertEqual(cluster.result(exclusive)["state"], "done")
            self.assertEqual(assert_no_overlap(ledger), 2)
            cluster.judge([exclusive, cancelled, limited, unstarted])

    def check_other_tasks_run(self, script):
        """While the script blocks, other tasks of its worker end, time limits hold, and it can be cancelled."""
        if not hasattr(os, "splice"):
            self.skipTest("needs Python 3.10 for os.splice()")
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 3)
            cluster.ready(1)
            blocking = cluster.folder + "/blocking"
            (task,) = cluster.submit("--kill-grace=1s", "--", sys.executable, "-c", script, blocking)
            cluster.wait(lambda: os.path.exists(blocking), 30, "the task blocks")
            (limited,) = cluster.submit("--time-limit=2s", "sleep", "1000")
            self.assertEqual(cluster.result(limited)["state"], "timeout")
            done = cluster.zkq("run", "--timeout=30s", "echo", "other")
            self.assertEqual((done.returncode, done.stdout), (0, "other\n"), done.stderr)
            self.assertEqual(cluster.state(task), "claimed")
            done = cluster.zkq("cancel", "--timeout=60s", task)
            self.assertEqual(done.returncode, 0, done.stderr)
            result = cluster.result(task)
            self.assertEqual((result["state"], result["attempt"]), ("cancelled", 1))
            self.assertEqual(stories.processes_in(cluster.folder + "/work-w1"), [])
            cluster.judge([task, limited])

    def test_splice_to_stdout(self):
        self.check_other_tasks_run(SPLICE)

    def test_stuck_orphan(self):
        self.check_other_tasks_run(STUCK_ORPHAN)
