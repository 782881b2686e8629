# SPDX-License-Identifier: Apache-2.0
"""Tests tasks that open a login session with su, sudo -i or runuser -l, on a machine with systemd-logind."""
import contextlib
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import unittest

from harness import conditions, nspawn, stories
from harness.stories import Cluster
from harness.zkserver import wait_until

WAIT_S = 120
# Each runs a command line as anna. Tasks run as root in the queue "root", and as zkq-task in the queue "default".
LOGINS = {
    "su": ("root", "su anna -c"),
    "su-login": ("root", "su - anna -c"),
    "runuser": ("root", "runuser -l anna -c"),
    "sudo-login": ("default", "sudo -i -u anna sh -c"),
    "sudo-su": ("default", "sudo su - anna -c"),
}
CONFIG = """[zookeeper]
zk = %s
[worker]
name = w1
user = zkq-task
slots = 16
%s
[queue root]
user = root
"""
# work NAME ATTEMPT: the script, a background job and a daemon ignore SIGTERM and append heartbeats to /run/work/NAME.
WORK = """#!/bin/sh
trap '' TERM HUP
if [ $# = 2 ]; then
    "$0" "$@" background &
    setsid -f env -i "$0" "$@" daemon </dev/null >/dev/null 2>&1
fi
while [ "$3" ] || [ ! -e "/run/work/$1.end" ]; do
    echo "$2 $$" >>"/run/work/$1" || exit
    sleep 0.3
done
"""


class Mounts(unittest.TestCase):
    def test_tasks_share_the_mounts_of_the_machine(self):
        conditions.use_private_mounts()
        subprocess.run(
            "mount -t tmpfs -o mode=755 none /run && mkdir -p /run/systemd/system /run/systemd/seats && "
            "mount --make-rshared /",
            shell=True,
            check=True,
        )
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            self.assertEqual(
                cluster.zkq("run", "readlink", "/proc/self/ns/mnt").stdout.strip(), os.readlink("/proc/self/ns/mnt")
            )


@stories.slow
class Logind(unittest.TestCase):
    """The packaged units on a real systemd with logind."""

    @contextlib.contextmanager
    def boot(self, settings=""):
        """Starts the worker, and a login session of the tasks' user that must outlive the test."""
        conditions.require_pausing()
        if not shutil.which("sudo"):
            self.skipTest("sudo is missing")
        with nspawn.Machine() as machine:
            self.machine = machine
            machine.start_logind()
            machine.run(
                """set -e
                useradd -m anna
                echo 'zkq-task ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/zkq
                echo "127.0.0.1 $(hostname)" >>/etc/hosts
                install -d -o anna /run/work
                printf %%s %s | install /dev/stdin /usr/local/bin/work
                mkdir -p /etc/zkq /usr/local/etc
                ln -sfT /etc/zkq /usr/local/etc/zkq
                printf %%s %s >/etc/zkq/zkq.conf
                zkq admin init
                systemctl start zkq-dispatcher zkq-worker
                zkq ping --wait
                zkq queue create root
                systemd-run -q su - anna -c 'work session 1'
                """
                % (shlex.quote(WORK), shlex.quote(CONFIG % (machine.install(), settings)))
            )
            self.wait_started(["session"])
            self.assertRegex(self.read("/proc/%s/cgroup" % self.pids("session")[0]), r"session-\w+\.scope")
            try:
                yield machine
                self.wait_beating(["session"])
            finally:
                # The shutdown would wait for processes that ignore SIGTERM.
                machine.run("rm -r /run/work", check=False)

    def read(self, path):
        """Returns the text of a file of the machine, or "" if it does not exist."""
        try:
            return pathlib.Path("/proc/%s/root%s" % (self.machine.first(), path)).read_text(encoding="utf-8")
        except (FileNotFoundError, ProcessLookupError):
            return ""

    def beats(self, name):
        """Returns the heartbeats as (attempt, pid), oldest first."""
        return [tuple(map(int, line.split())) for line in self.read("/run/work/" + name).split("\n")[:-1]]

    def pids(self, name, attempt=1):
        return sorted({pid for number, pid in self.beats(name) if number == attempt})

    def submit(self, prefix, options=""):
        """Submits one task for each of LOGINS, and waits until they run. Returns their ids by name."""
        tasks = {}
        for way, (queue, login) in LOGINS.items():
            name = "%s-%s" % (prefix, way)
            tasks[name] = self.machine.run(
                """zkq submit --queue=%s --kill-grace=1s %s --shell '%s "work %s $ZKQ_ATTEMPT"'"""
                % (queue, options, login, name)
            ).strip()
        self.wait_started(tasks)
        return tasks

    def wait_started(self, names, attempt=1):
        wait_until(
            lambda: all(len(self.pids(name, attempt)) == 3 for name in names), WAIT_S, "attempt %d runs" % attempt
        )

    def wait_beating(self, names):
        """Waits until all three processes of each name have written three more heartbeats."""
        seen = {name: len(self.beats(name)) for name in names}
        wait_until(
            lambda: all(
                self.beats(name)[seen[name] :].count((1, pid)) >= 3 for name in names for pid in self.pids(name)
            ),
            WAIT_S,
            "heartbeats of %s" % list(names),
        )

    def wait_marked(self, names):
        """Waits until the worker has restored the marks, which the login has reset."""
        wait_until(
            lambda: all(
                re.search(r"Max file locks +\d{19}", self.read("/proc/%d/limits" % pid))
                for name in names
                for pid in self.pids(name)
            ),
            WAIT_S,
            "the processes are marked",
        )

    def survivors(self, names):
        return [(name, pid) for name in names for pid in self.pids(name) if self.read("/proc/%d/cmdline" % pid)]

    def assert_ended(self, tasks, state):
        for name, task in tasks.items():
            self.assertEqual(self.machine.end(task), (state, 1), name)
            self.assertEqual(self.survivors([name]), [])

    def assert_no_overlap(self, names):
        for name in names:
            attempts = [attempt for attempt, _ in self.beats(name)]
            self.assertEqual(attempts, sorted(attempts), name)

    def test_cancel_time_limit_and_end(self):
        with self.boot() as machine:
            others = self.submit("other", "--orphans=kill")

            tasks = self.submit("cancel")
            machine.run("zkq cancel " + " ".join(tasks.values()))
            self.assert_ended(tasks, "cancelled")

            tasks = self.submit("limit", "--time-limit=1h")
            machine.run("zkq update --time-limit=1s " + " ".join(tasks.values()))
            self.assert_ended(tasks, "timeout")

            self.wait_beating(others)
            self.wait_marked(others)
            machine.run("cd /run/work && touch " + " ".join(name + ".end" for name in others))
            self.assert_ended(others, "done")

    def test_runner_killed(self):
        """Tasks die with the runner, but the work that they have passed to systemd does not."""
        with self.boot() as machine:
            machine.run(
                "printf '[Service]\\nExecStart=work unit 1\\n' >/run/systemd/system/work.service\n"
                "zkq run -- sudo su - -c 'systemctl start work && systemd-run work transient 1'"
            )
            self.wait_started(["unit", "transient"])
            self.assertEqual(
                machine.run("zkq run -q -Q root readlink /proc/self/ns/mnt"), machine.run("readlink /proc/1/ns/mnt")
            )
            tasks = self.submit("task")
            # This login ends at once, so nothing shows which task has started its daemons.
            machine.run("""zkq submit -Q root --shell 'su - anna -c "setsid -f work left $ZKQ_ATTEMPT"; sleep 1000'""")
            tasks = [*tasks, "left"]
            self.wait_started(tasks)
            self.assertRegex(self.read("/proc/%d/cgroup" % self.pids("task-su-login")[0]), r"session-\w+\.scope")
            self.wait_marked(tasks)
            machine.run("kill -9 " + machine.pid("zkq-runner"))
            self.wait_started(tasks, 2)
            self.assertEqual(self.survivors(tasks), [])
            self.assert_no_overlap(tasks)
            self.wait_beating(["unit", "transient"])

    def test_lease(self):
        """Only w1 loses ZooKeeper. It kills the tasks, which it cannot pause, before they start on w2."""
        with self.boot("lost-after = 12s") as machine:
            tasks = self.submit("task")
            machine.run(
                """set -e
                cp /etc/zkq/zkq.conf /etc/zkq/w2.conf
                systemd-run -q -p Delegate=yes zkq-worker -c /etc/zkq/w2.conf --name=w2 --http-address=127.0.0.1:0
                sed -i 's/^zk = .*/zk = 127.0.0.1:1/' /etc/zkq/zkq.conf
                systemctl restart --no-block zkq-worker"""
            )
            self.wait_started(tasks, 2)
            self.assertEqual(self.survivors(tasks), [])
            self.assertIn("cannot be paused", machine.run("journalctl -u zkq-runner"))
            machine.run("cp /etc/zkq/w2.conf /etc/zkq/zkq.conf && systemctl restart zkq-worker")
            self.assert_no_overlap(tasks)
