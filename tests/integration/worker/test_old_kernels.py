# SPDX-License-Identifier: Apache-2.0
"""Tests workers that lack system calls, cgroup features or descriptors. Each test restricts its own process."""
import errno
import itertools
import json
import resource
import signal
import subprocess
import unittest

from harness import conditions, oldkernel
from harness.stories import Cluster, Ledger, running
from worker import test_orphans

OWN_MOUNT = "/run/zkq-worker/cgroup"
# Leaves a process that only a cgroup can find, and writes its pid to the file $0.
UNMARKED = "ulimit -x unlimited; setsid -f env -i sh -c 'echo $$ >> $0; exec sleep 1000' $0; exec sleep 1000"


def start(cluster, slots=2):
    cluster.dispatcher("d1")
    worker = cluster.worker("w1", slots)
    cluster.ready(1)
    return worker


def worker_record(cluster):
    return json.loads(cluster.zkq("worker", "list", "--json").stdout)["items"][0]


class SystemCalls(unittest.TestCase):
    def test_keeper_watches_watchdog(self):
        oldkernel.refuse(oldkernel.NEW_CALLS, errno.ENOSYS)
        test_orphans.Orphans().check_keeper_watches_watchdog(restart_keeper=True)

    def test_task_inherits_no_descriptor(self):
        with Cluster() as cluster:
            oldkernel.refuse_like_old_container()
            start(cluster)
            done = cluster.zkq("run", "--quiet", "--shell", "ls /proc/$$/fd; true")
            self.assertEqual(done.stdout.split(), ["0", "1", "2"])

    def test_required_call_is_named(self):
        with Cluster() as cluster:
            for name in "memfd_create", "getrandom":
                oldkernel.refuse([oldkernel.call_number(name)], errno.ENOSYS)
                worker = cluster.worker("w1")
                worker.expected = True
                self.assertEqual(worker.process.wait(60), 71)
                self.assertIn("system call %s fails" % name, worker.log())


class Cgroups(unittest.TestCase):
    def setUp(self):
        if not conditions.can_create_cgroup():
            self.skipTest("needs permission to create cgroups (version 2)")

    def start_unmarked_process(self, cluster):
        ledger = Ledger(cluster.folder)
        cluster.submit("--on-lost=fail", "bash", "-c", UNMARKED, ledger.path)
        return int(cluster.wait(ledger.lines, 60, "the task runs")[0][0])

    def check_runs_without_cgroups(self, reason):
        mounts = conditions.cgroup_mounts()
        with Cluster() as cluster:
            worker = start(cluster)
            self.assertEqual(cluster.zkq("run", "true").returncode, 0)
            for text in worker.log(), worker_record(cluster)["unenforced"]:
                self.assertRegex(text, reason + ".*sudo is blocked")
            self.assertEqual(conditions.cgroup_mounts(), mounts)

    def test_own_mount_serves_the_next_incarnation(self):
        oldkernel.unmount_cgroup2()
        with Cluster() as cluster:
            worker = start(cluster)
            pid = self.start_unmarked_process(cluster)
            self.assertNotIn("sudo", worker_record(cluster)["unenforced"])
            keeper = cluster.wait(worker.keeper_pid, 20, "the keeper runs")
            worker.crash(cluster.coordinator_pid("w1"), keeper, worker.watchdog_pid())
            self.assertTrue(running(pid))
            cluster.worker("w1")
            cluster.wait(lambda: not running(pid), 60, "the orphaned process is killed")
            self.assertEqual(conditions.cgroup_mounts(), [OWN_MOUNT])

    def test_mount_is_refused(self):
        oldkernel.unmount_cgroup2()
        oldkernel.refuse([oldkernel.call_number("mount")], errno.EPERM)
        self.check_runs_without_cgroups("mounting it at %s failed .Operation not permitted" % OWN_MOUNT)

    def test_read_only_mount_is_respected(self):
        conditions.use_private_mounts()
        for mount in conditions.cgroup_mounts():
            subprocess.run(["mount", "-o", "remount,bind,ro", mount], check=True)
        self.check_runs_without_cgroups("Read-only file system")

    def test_watchdog_kills_without_cgroup_kill(self):
        with Cluster() as cluster:
            cluster.environment.update(oldkernel.hide_cgroup_files(cluster.folder, "cgroup.kill,cgroup.freeze"))
            cluster.environment["ASAN_OPTIONS"] += ":verify_asan_link_order=0"
            worker = start(cluster)
            self.assertIn("no cgroup.freeze", worker_record(cluster)["unenforced"])
            pid = self.start_unmarked_process(cluster)
            keeper = cluster.wait(worker.keeper_pid, 20, "the keeper runs")
            worker.crash(cluster.coordinator_pid("w1"), keeper)
            cluster.wait(lambda: not running(pid), 60, "the orphaned process is killed")
            # The next incarnation removes the cgroups.
            successor = cluster.worker("w1")
            cluster.wait(successor.keeper_pid, 20, "the worker has restarted")


class Descriptors(unittest.TestCase):
    def test_fewer_slots_and_tasks(self):
        with Cluster() as cluster:
            resource.setrlimit(resource.RLIMIT_NOFILE, (320, 320))
            worker = start(cluster, 100)
            worker.signal(signal.SIGHUP)
            ledger = Ledger(cluster.folder)
            script = "echo out; echo err >&2; echo 1 >> $0; until [ -e $0.go ]; do sleep 0.1; done; echo -1 >> $0"
            ids = cluster.submit_many([{"argv": ["sh", "-c", script, ledger.path], "cpus": 0.1}] * 30)
            cluster.wait(lambda: len(ledger.lines()) >= 9, 60, "nine tasks run")
            self.assertIn("offering 9 of 100 slots", worker.log())
            self.assertEqual(worker_record(cluster)["slots"], 9)
            with open(ledger.path + ".go", "w", encoding="ascii"):
                pass
            self.assertEqual({cluster.result(one)["state"] for one in ids}, {"done"})
            self.assertEqual(max(itertools.accumulate(int(line[0]) for line in ledger.lines())), 9)
            self.assertNotIn("Too many open files", worker.log())
