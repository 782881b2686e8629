# SPDX-License-Identifier: Apache-2.0
"""The process id, CPU time and memory that zkq show fetches from the worker of a running task.

Few test machines have the memory controller, so tests/unit/test_log_server.c checks the memory."""
import contextlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import unittest

from harness import conditions, stories, teamcase
from harness.httpclient import Web
from harness.stories import Cluster, Ledger

DASHES = "Process   pid -  cpu -  memory -\n"
BURN_S = 0.5
# Uses CPU time in a child process, which has ended before the task is measured.
BURN = "python3 -c 'import time\nwhile time.process_time() < %g: pass'" % BURN_S


def show(cluster, *arguments):
    done = cluster.zkq("show", *arguments)
    assert (done.returncode, done.stderr) == (0, ""), done
    return done.stdout


def measure(cluster, task):
    """Returns the figures of a task, or None unless the worker has reported a process in time."""
    process = json.loads(show(cluster, "--json", task))["items"][0].get("process", {})
    return process if "pid" in process else None


def start_task(cluster, first="true"):
    """Returns the id of a task that has run the command first and now sleeps, and the id of its process."""
    ledger = Ledger(cluster.folder)
    known = len(ledger.lines())
    (task,) = cluster.submit("sh", "-c", "%s; echo $$ >> %s; exec sleep 600" % (first, ledger.path))
    return task, int(cluster.wait(lambda: ledger.lines()[known:], 60, "the task runs")[0][0])


def read_cgroup(pid):
    with open("/proc/%d/cgroup" % pid, encoding="utf-8") as file:
        (group,) = [line[len("0::") :] for line in file.read().splitlines() if line.startswith("0::")]
    return pathlib.Path(conditions.cgroup_mounts()[0] + group)


def read_cpu_us(cgroup):
    """Returns the CPU time that a cgroup has counted, or 0 if it has been removed."""
    with contextlib.suppress(OSError):
        return int((cgroup / "cpu.stat").read_text("ascii").split()[1])
    return 0


def count_connections(listener):
    """Returns the number of connections that a listener has received since the last call."""
    count = 0
    with contextlib.suppress(BlockingIOError):
        while True:
            listener.accept()[0].close()
            count += 1
    return count


class Measuring(unittest.TestCase):
    def test_figures(self):
        """The figures belong to one attempt, and survive a restart of the HTTP process."""
        if not conditions.can_create_cgroup():
            self.skipTest("needs permission to create cgroups (version 2)")
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            umask = os.umask(0o077)  # the unprivileged HTTP process must still be able to read the cgroups
            worker = cluster.worker("w1", 1)
            os.umask(umask)
            cluster.ready(1)
            task, pid = start_task(cluster, BURN)
            cgroup = read_cgroup(pid)
            self.assertEqual([path.stat().st_mode & 0o777 for path in (cgroup, cgroup.parent)], [0o755] * 2)
            first = cluster.wait(lambda: measure(cluster, task), 60, "the worker responds")
            self.assertEqual(first["pid"], pid)
            self.assertGreaterEqual(first["cpu_seconds"], BURN_S)
            line = r"\nProcess   pid %d  cpu \d+\.\d{3} s  memory (-|[\d.]+ .iB)\n" % pid
            self.assertRegex(
                cluster.wait(lambda: DASHES not in (text := show(cluster, task)) and text, 60, "a line"), line
            )

            os.kill(worker.helper_pid(b"zkq-http"), signal.SIGKILL)
            self.assertEqual(cluster.wait(lambda: measure(cluster, task), 60, "it responds again")["pid"], pid)

            os.kill(pid, signal.SIGKILL)
            cluster.result(task)
            self.assertNotIn("Process", show(cluster, task))

            # The next task gets the cgroup of a short one, unless that was delayed, but not its CPU time.
            cluster.submit("--wait", "sh", "-c", "env; env; env")
            earlier_us = {path: read_cpu_us(path) for path in cgroup.parent.iterdir() if path.is_dir()}
            task, pid = start_task(cluster)
            seconds = cluster.wait(lambda: measure(cluster, task), 60, "it responds")["cpu_seconds"]
            cgroup = read_cgroup(pid)
            self.assertLessEqual(round(seconds * 1e6), read_cpu_us(cgroup) - earlier_us.get(cgroup, 0))

    def test_worker_without_cgroups(self):
        conditions.use_private_mounts()
        for mount in conditions.cgroup_mounts():
            subprocess.run(["mount", "-o", "remount,bind,ro", mount], check=True)
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            task, pid = start_task(cluster)
            line = "Process   pid %d  cpu -  memory -\n" % pid
            cluster.wait(lambda: line in show(cluster, task), 60, "only the process id is shown")

    def test_which_commands_contact_the_worker(self):
        """A listener that never responds takes the place of the worker's HTTP process, and counts the requests."""
        with Cluster() as cluster, socket.create_server(("127.0.0.1", 0)) as listener:
            listener.setblocking(False)
            cluster.dispatcher("d1")
            cluster.worker("w1", 4)
            cluster.ready(1)
            (ended,) = cluster.submit("--wait", "true")
            tasks = [start_task(cluster)[0] for _ in range(2)]
            (job,) = cluster.submit("--array=1-2", "sleep", "600")
            (held,) = cluster.submit("--hold", "true")
            for task in *tasks, job + "[1]":
                cluster.wait(lambda: measure(cluster, task), 60, "the worker responds")
            path = stories.ROOT + "/queues/default/logkeys/w1"
            record = dict(cluster.record(path), log="127.0.0.1:%d" % listener.getsockname()[1])
            cluster.client.set(path, json.dumps(record).encode())

            for command in (
                ["status"],
                ["status", "--json", *tasks],
                ["status", "-o", "id,cpu,mem", "--members"],
                ["explain", *tasks],
                ["wait", "--timeout=200ms", *tasks, job],
                ["worker", "show", "w1"],
                ["show", "--short", *tasks],
                ["show", job, ended, held],
                ["show", "--json", job],
            ):
                done = cluster.zkq(*command)
                self.assertNotEqual(done.returncode, 64, done.stderr)
                self.assertEqual(count_connections(listener), 0, command)

            # The silent worker is asked once, and the tasks keep their order.
            ids = [ended, tasks[0], held, job, tasks[1]]
            self.assertEqual(show(cluster, *ids).count(DASHES), 2)
            self.assertEqual(count_connections(listener), 1)
            listener.close()
            items = json.loads(show(cluster, "--json", *ids))["items"]
            self.assertEqual([item["id"] for item in items], ids)
            self.assertEqual([item.get("process") for item in items], [None, {}, None, None, {}])


class Keys(teamcase.TeamCase):
    def test_key_that_only_reads(self):
        """A key that cannot write gets the figures of its own queue. Another queue's key gets none."""
        with self.begin("render.read") as cluster:
            self.start()
            task = self.submit("render", "render", "sleep", "600")
            cluster.wait(
                lambda: "pid"
                in json.loads(self.zkq("render.read", "show", "--json", task))["items"][0].get("process", {}),
                60,
                "the worker responds",
            )
            web = Web(cluster)
            request = {"id": task, "worker": "w1", "attempt": 1}

            def gets_figures(key):
                connection = web.send("POST", "/v1/task.measure", request, "digest:" + self.secret(key))
                with contextlib.closing(connection):
                    return b'"pid"' in connection.getresponse().read()

            # On a busy machine, the worker can miss the short timeout of a single request.
            cluster.wait(lambda: gets_figures("render"), 60, "the worker responds to zkq-web")
            self.assertFalse(gets_figures("sales"))
