# SPDX-License-Identifier: Apache-2.0
"""Tests drained and unhealthy workers. A drain is stored in the tree, so it survives the restart of any daemon."""
import os
import shutil
import unittest

from harness import conditions, stories
from harness.stories import Cluster, Ledger, running


def noting(ledger, then, first=":"):
    """A task that runs the script `first`, writes its id, worker and pid, and runs the script `then`."""
    return {"argv": ["sh", "-c", first + '; echo "$ZKQ_ID" "$ZKQ_WORKER" $$ >> "$1"; ' + then, "sh", ledger.path]}


class Drain(unittest.TestCase):
    def worker_command(self, cluster, *arguments, code=0):
        done = cluster.zkq("worker", *arguments)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    @stories.sanitized
    @stories.short
    def test_requeue_and_resume(self):
        """The task saves its work and continues on another worker. The drain survives a restart; a resumed worker
        accepts tasks."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            first = cluster.worker("w1", 1)
            cluster.ready(1)
            task = noting(
                ledger,
                '[ -e "$1.work" ] && exit 0; while :; do sleep 0.05; done',
                first='trap "echo saved > $1.work; exit 1" USR1',
            )
            (one,) = cluster.submit_many([dict(task, warn_signal="USR1")])
            cluster.wait(ledger.lines, 20, "the task runs")
            self.worker_command(cluster, "drain", "--mode=requeue", "--reason=new disk", "--wait", "w1")
            self.assertEqual(cluster.state(one), "waiting")
            self.assertIn("new disk", self.worker_command(cluster, "list").stdout)
            self.assertEqual(first.terminate(), 0)
            self.assertIn("absent", self.worker_command(cluster, "list").stdout)
            cluster.worker("w1", 1)
            cluster.wait(lambda: "draining" in cluster.zkq("worker", "list").stdout, 20, "it is back, and drains")
            cluster.worker("w2", 1)
            self.assertEqual(cluster.result(one)["state"], "done")
            self.assertEqual([line[1] for line in ledger.lines()], ["w1", "w2"])
            self.worker_command(cluster, "drain", "w2")
            (two,) = cluster.submit_many([noting(ledger, "exit 0")])
            self.worker_command(cluster, "resume", "w1")
            self.worker_command(cluster, "resume", "w1", code=1)
            self.assertEqual(cluster.result(two)["worker"], "w1")
            cluster.judge([one, two], {"done"})

    @stories.short
    def test_kill_and_exit(self):
        """The task is killed and runs elsewhere. The worker exits with 0, and the next worker of that name accepts
        tasks."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            leaving = cluster.worker("w1", 1)
            cluster.ready(1)
            (one,) = cluster.submit_many(
                [noting(ledger, '[ -e "$1.go" ] || while :; do sleep 0.1; done', first='trap "" TERM')]
            )
            cluster.wait(ledger.lines, 20, "the task runs")
            leaving.expected = True
            self.worker_command(cluster, "drain", "--mode=kill", "--then=exit", "--wait", "w1")
            self.assertEqual(leaving.process.wait(120), 0)
            self.assertFalse(running(int(ledger.lines()[0][2])))
            with open(ledger.path + ".go", "w", encoding="ascii"):
                pass
            self.assertEqual(cluster.children(cluster.root + "/drain"), [])
            cluster.worker("w1", 1)
            self.assertEqual(cluster.result(one)["worker"], "w1")
            cluster.judge([one], {"done"})


class Health(unittest.TestCase):
    def test_health_command(self):
        """While the health command fails, the worker accepts no tasks and the reason is reported."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 1, extra=["--health-command=echo looked; echo the fan stands still >&2; exit 3"])
            cluster.ready(1)
            why = "health command: the fan stands still"
            cluster.wait(lambda: why in cluster.zkq("worker", "list").stdout, 20, "the list says why")
            self.assertIn(why, cluster.zkq("doctor", "--dry-run").stdout)
            (one,) = cluster.submit("true")
            cluster.worker("w2", 1)
            self.assertEqual(cluster.result(one)["worker"], "w2")
            cluster.judge([one], {"done"})

    def test_unusable_directories(self):
        """A worker recreates deleted directories. While one is unusable, the worker accepts no tasks, fails none and
        reports the reason. If something that the tasks themselves need is missing, only a few of them fail."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            one = cluster.worker("w1")
            cluster.worker("w2")
            cluster.ready(2)
            work = [{"argv": ["sh", "-c", "sleep 0.05; pwd"]}] * 40
            shutil.rmtree(one.work_dir)
            shutil.rmtree(one.state_dir)
            ids = cluster.submit_many(work)
            cluster.wait_ended(40, 40)
            self.assertEqual({cluster.result(task)["worker"] for task in ids}, {"w1", "w2"})
            cluster.wait(lambda: os.path.exists(one.state_dir + "/lives"), 20, "the state directory is whole again")
            shutil.rmtree(one.work_dir)
            with open(one.work_dir, "w", encoding="ascii"):
                pass
            ids += cluster.submit_many(work)
            cluster.wait_ended(80, 40)
            why = "cannot use the work directory %s: Not a directory" % one.work_dir
            cluster.wait(lambda: why in cluster.zkq("worker", "list").stdout, 20, "the list says why")
            self.assertIn(why, cluster.zkq("doctor", "--dry-run").stdout)
            os.unlink(one.work_dir)
            cluster.wait(lambda: "unhealthy" not in cluster.zkq("worker", "list").stdout, 30, "it is well by itself")
            # Exit code 1 counts against w1 only after the command has succeeded elsewhere.
            picky = {"argv": ["sh", "-c", '[ "$ZKQ_WORKER" = w2 ] && sleep 0.02']}
            cluster.submit_many([{**picky, "where": "worker==w2"}])
            cluster.wait_ended(81, 40)
            many = cluster.submit_many([picky] * 150)
            cluster.wait_ended(231, 60)
            self.assertLessEqual(sum(cluster.result(task)["state"] == "failed" for task in many), 10)
            self.assertIn("tasks of queue default keep failing here", cluster.zkq("worker", "list").stdout)
            cluster.judge(ids, {"done"})

    def test_small_disk(self):
        """Task output, old or current, does not stop a worker from accepting tasks, even with a small disk or file size
        limit."""
        with Cluster() as cluster:
            script = cluster.folder + "/small"
            # The user namespace makes a plain user root. The worker must not believe that, so it gets the real ids.
            as_user = "unshare --map-user=%d --map-group=%d" % (os.geteuid(), os.getegid()) if os.geteuid() else ""
            with open(script, "w", encoding="ascii") as file:
                file.write('mount -t tmpfs -o size=8m none "$0.state" && ulimit -f 800 && exec %s "$@"\n' % as_user)
            os.mkdir(script + ".state")
            here = ["unshare", "-rm", "sh", script]
            if not conditions.succeeds(*here, "true"):
                self.skipTest("needs permission to create user and mount namespaces")
            cluster.dispatcher("d1")
            wrap, stories.OPTIONS.wrap = stories.OPTIONS.wrap, " ".join(here)
            worker = cluster.worker("w1", extra=["--state-dir=" + script + ".state"])
            stories.OPTIONS.wrap = wrap
            cluster.ready(1)
            ids = cluster.submit_many([{"argv": ["head", "-c", "500000", "/dev/zero"]}] * 60)
            cluster.wait_ended(60, 40)

            def room():
                disk = os.statvfs("/proc/%d/root%s.state" % (worker.pid, script))
                return disk.f_bavail * disk.f_frsize

            cluster.wait(lambda: room() > 1.1e6, 20, "there is room again")
            ids += cluster.submit("echo", "kept")
            self.assertEqual(cluster.result(ids[-1])["state"], "done")
            self.assertEqual(cluster.zkq("logs", ids[-1]).stdout, "kept\n")
            cluster.judge(ids, {"done"})
