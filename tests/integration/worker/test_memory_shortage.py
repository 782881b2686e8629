# SPDX-License-Identifier: Apache-2.0
"""When a machine runs out of memory, the kernel kills a task before any other program."""
import os
import pathlib
import shutil
import subprocess
import sys
import unittest
import uuid

from harness import conditions
from harness.stories import Cluster, Worker

SCORE = "cat /proc/self/oom_score_adj"
USER = 54110
# The neighbor is larger than the task can become.
LIMIT_MIB, NEIGHBOR_MIB = 400, 260
ALLOCATE = "import sys; memory = b'x' * (int(sys.argv[1]) << 20); print(flush=True); sys.stdin.read()"


def read_score(pid):
    return pathlib.Path("/proc/%s/oom_score_adj" % pid).read_text()


def list_descendants(pid):
    children = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, text=True).stdout.split()
    return [one for child in children for one in [child, *list_descendants(child)]]


class MemoryShortage(unittest.TestCase):
    def start_worker(self, cluster, prefix, program, *options):
        directory = cluster.folder + "/worker"
        options = ["--name=w1", "--state-dir=%s/state" % directory, "--work-dir=" + directory, *options]
        cluster.daemons.append(Worker("w1", [*prefix, *program, *options], cluster.environment, cluster.folder))
        cluster.dispatcher("d1")
        cluster.ready(1)

    def test_only_tasks_get_the_score(self):
        conditions.require_other_users(USER)
        with Cluster() as cluster:
            os.chmod(cluster.folder, 0o755)
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", extra=["--user=nobody"])
            cluster.ready(1)
            # A task that sends a file also needs a helper of the worker.
            pathlib.Path(cluster.folder, "input").write_text("text")
            done = cluster.zkq("run", "--send=input", "--shell", "id -un; " + SCORE)
            self.assertEqual(done.stdout, "nobody\n1000\n", done.stderr)
            (service,) = cluster.submit("--restart=always", "--", "sh", "-c", SCORE + "; exec sleep 600")
            cluster.wait(lambda: cluster.zkq("logs", service).stdout == "1000\n", 60, "the service prints its score")

            scores = {}
            for pid in [worker.pid, *list_descendants(worker.pid)]:
                name = pathlib.Path("/proc/%s/comm" % pid).read_text()
                scores.setdefault(name.startswith("zkq-"), set()).add(read_score(pid))
            self.assertEqual(scores, {True: {read_score("self")}, False: {"1000\n"}})
            cluster.zkq("cancel", "--wait", service)

    def test_worker_without_root_starts_tasks(self):
        conditions.require_other_users(USER)
        with Cluster() as cluster:
            os.chmod(cluster.folder, 0o755)
            os.mkdir(cluster.folder + "/worker")
            shutil.chown(cluster.folder + "/worker", USER)
            program = shutil.copy(cluster.program("zkq-worker")[-1], cluster.folder)
            self.start_worker(
                cluster, ["setpriv", "--reuid=%d" % USER, "--regid=%d" % USER, "--clear-groups"], [program]
            )
            done = cluster.zkq("run", "--shell", "id -u; " + SCORE)
            self.assertEqual((done.returncode, done.stdout), (0, "%d\n%s" % (USER, read_score("self"))), done.stderr)

    def create_limited_group(self):
        """Returns the words that run a program in a new cgroup with a limit on memory."""
        group = pathlib.Path("/sys/fs/cgroup/memory/zkq-test-" + uuid.uuid4().hex)
        if not os.access(group.parent / "memory.limit_in_bytes", os.W_OK):
            self.skipTest("needs permission to create memory cgroups of version 1")
        group.mkdir()
        self.addCleanup(group.rmdir)
        (group / "memory.limit_in_bytes").write_text("%dM" % LIMIT_MIB)
        (group / "memory.swappiness").write_text("0")
        return ["sh", "-c", 'echo 0 > "$0/cgroup.procs" && exec "$@"', group]

    def test_kernel_kills_the_task(self):
        prefix = self.create_limited_group()
        allocate = [sys.executable, "-c", ALLOCATE]
        pipes = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        with subprocess.Popen([*prefix, *allocate, str(NEIGHBOR_MIB)], **pipes) as neighbor, Cluster() as cluster:
            neighbor.stdout.readline()
            os.mkdir(cluster.folder + "/worker")
            self.start_worker(cluster, prefix, cluster.program("zkq-worker"), "--user=root")
            (task,) = cluster.submit("--", *allocate, str(LIMIT_MIB - NEIGHBOR_MIB + 20))
            self.assertEqual(cluster.result(task).get("signal"), 9)
            self.assertIsNone(neighbor.poll())
            self.assertEqual(cluster.zkq("run", "true").returncode, 0)

    def test_kill_is_not_blamed_on_a_later_task(self):
        """Only a task that takes less than a tenth of a second passes its cgroup on, too little for a real kill."""
        if not conditions.can_create_cgroup():
            self.skipTest("needs permission to create cgroups of version 2")
        with Cluster() as cluster:
            library, source = cluster.folder + "/oom_events.so", os.path.dirname(__file__) + "/oom_events.c"
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
            cluster.dispatcher("d1")
            cluster.environment.update(LD_PRELOAD=library, ZKQ_TEST_OOM_EVENTS=cluster.folder)
            cluster.worker("w1", slots=1)
            del cluster.environment["LD_PRELOAD"]
            cluster.ready(1)

            def run(script):
                return cluster.result(*cluster.submit("--", "sh", "-c", script, cluster.folder)).get("reason_code")

            loses_child = 'while read -r line; do case $line in 0::*) echo oom_kill 1 > "$0/${line##*/}"; esac; done'
            loses_child += " < /proc/self/cgroup"
            self.assertEqual(run(loses_child + "; exit 1"), "OutOfMemory")
            for _ in range(10):
                self.assertEqual((run(loses_child), run("exit 1")), (None, None))
