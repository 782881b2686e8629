# SPDX-License-Identifier: Apache-2.0
"""Tests that two copies of an exclusive task never run at once.

A disconnected worker pauses or kills its task before another worker starts it. A paused copy still exists, so copies
are detected by their progress: each heartbeat of a task is a line with its fencing token, its worker and the boot-time
clock.

With short timeouts a task has only 0.3 s to freeze, so on a busy machine it may be killed instead. Tests that require a
pause use PAUSE_LOST_AFTER_S.
"""
import contextlib
import json
import os
import re
import signal
import time
import unittest

from harness import conditions, stories
from harness.heartbeats import BEAT, PAUSE_LOST_AFTER_S, assert_no_overlap
from harness.proxy import Forwarder
from harness.stories import Cluster, Ledger

SLOW_BEAT = BEAT.replace("0.02", "0.25")


class Lease(unittest.TestCase):
    def two_workers(self, cluster, proxy, slots=1):
        """A beating task runs on the worker behind the proxy; another worker waits."""
        ledger = Ledger(cluster.folder)
        cluster.dispatcher("d1")
        cut = cluster.worker("cut", slots, hosts=proxy.endpoint + cluster.ensemble.chroot)
        cluster.ready(1)
        (one,) = cluster.submit_many([{"argv": ["sh", "-c", BEAT, "sh", ledger.path]}])
        cluster.wait(lambda: len(ledger.lines()) > 5, 20, "the task beats")
        cluster.worker("other", 1)
        cluster.ready(2)
        return ledger, cut, one

    def wait_for_successor(self, cluster, ledger):
        cluster.wait(
            lambda: [line[1] for line in ledger.lines()].count("other") > 5,
            cluster.session_s + cluster.lost_after_s + 30,
            "the other worker runs it",
        )

    def check_first_copy_dies(self, cluster, ledger, cut, one):
        """Once the worker is reachable again, it kills its copy without resuming it."""
        cluster.wait(lambda: not stories.processes_in(cut.work_dir), 60, "the first copy is gone")
        self.end(cluster, ledger, one)
        self.assertEqual(assert_no_overlap(ledger), 2)
        self.assertEqual(cluster.result(one)["worker"], "other")

    def end(self, cluster, ledger, one):
        with open(ledger.path + ".go", "w", encoding="ascii"):
            pass
        self.assertEqual(cluster.result(one)["state"], "done")

    def proxied(self, cluster):
        return Forwarder(cluster.ensemble.address)

    def test_packets_dropped(self):
        with Cluster(short_timeouts=True) as cluster, self.proxied(cluster) as proxy:
            ledger, cut, one = self.two_workers(cluster, proxy)
            proxy.swallow()
            self.wait_for_successor(cluster, ledger)
            proxy.forward()
            cluster.wait(lambda: len(cluster.children(stories.ROOT + "/workers")) == 2, 30, "it comes back")
            self.check_first_copy_dies(cluster, ledger, cut, one)
            cluster.judge([one], {"done"})

    def test_connection_reset(self):
        with Cluster(short_timeouts=True) as cluster, self.proxied(cluster) as proxy:
            ledger, cut, one = self.two_workers(cluster, proxy, 2)
            started = Ledger(cluster.folder, "started")
            argv = ["sh", "-c", 'echo $$ >> "$0"; exec sleep 1000', started.path]
            more = cluster.submit_many([{"argv": argv, "cpus": 0.1, "where": "worker==cut", "on_lost": "fail"}] * 8)
            cluster.wait(lambda: len(started.lines()) == len(more), 20, "all run")
            proxy.cut()
            self.wait_for_successor(cluster, ledger)
            cluster.wait(
                lambda: set(re.findall(r"task (\S+): (?:paused|killed): ", cut.log())) == {one, *more},
                20,
                "the log names each task",
            )
            proxy.forward()
            cluster.wait(lambda: len(cluster.children(stories.ROOT + "/workers")) == 2, 30, "it comes back")
            self.check_first_copy_dies(cluster, ledger, cut, one)
            cluster.judge([one, *more], {"done", "lost"})

    def test_coordinator_stopped(self):
        with Cluster(short_timeouts=True) as cluster, self.proxied(cluster) as proxy:
            ledger, cut, one = self.two_workers(cluster, proxy)
            pid = cluster.coordinator_pid("cut")
            stories.suspend(pid)
            try:
                self.wait_for_successor(cluster, ledger)
            finally:
                try:
                    os.kill(pid, signal.SIGCONT)
                except ProcessLookupError:
                    pass
            self.check_first_copy_dies(cluster, ledger, cut, one)
            cluster.judge([one], {"done"})

    def test_runner_stopped_and_disconnected(self):
        """The watchdog enforces the lease without the runner."""
        with Cluster(short_timeouts=True) as cluster, self.proxied(cluster) as proxy:
            ledger, cut, one = self.two_workers(cluster, proxy)
            cut.suspend()
            cut.expected = True  # it is killed if a busy machine delays the watchdog as well
            proxy.cut()
            self.wait_for_successor(cluster, ledger)
            cut.signal(signal.SIGCONT)
            proxy.forward()
            self.check_first_copy_dies(cluster, ledger, cut, one)
            cluster.judge([one], {"done"})

    @stories.slow
    def test_watchdog_stopped_and_disconnected(self):
        """The runner kills what the watchdog has not paused."""
        with Cluster(short_timeouts=True) as cluster, self.proxied(cluster) as proxy:
            ledger, cut, one = self.two_workers(cluster, proxy)
            stories.suspend(cut.watchdog_pid())
            proxy.cut()
            self.wait_for_successor(cluster, ledger)
            self.check_first_copy_dies(cluster, ledger, cut, one)
            proxy.forward()
            cluster.judge([one], {"done"})

    @stories.slow
    def test_runner_and_watchdog_stopped_and_disconnected(self):
        """The coordinator has the keeper kill the runner and its tasks."""
        with Cluster(short_timeouts=True) as cluster, self.proxied(cluster) as proxy:
            ledger, cut, one = self.two_workers(cluster, proxy)
            cut.expected = True
            cut.suspend()
            stories.suspend(cut.watchdog_pid())
            proxy.cut()
            self.wait_for_successor(cluster, ledger)
            cluster.wait(lambda: not cut.alive(), 20, "the runner is dead")
            self.check_first_copy_dies(cluster, ledger, cut, one)
            cluster.judge([one], {"done"})

    def pause_tasks(self, cluster, proxy, *others):
        """Cuts off a worker with a beating task and other tasks, while no dispatcher runs that could revoke them."""
        ledger = Ledger(cluster.folder)
        dispatcher = cluster.dispatcher("d1")
        worker = cluster.worker("cut", 4, hosts=proxy.endpoint + cluster.ensemble.chroot)
        cluster.ready(1)
        started = Ledger(cluster.folder, "started")
        ids = cluster.submit("--", "sh", "-c", SLOW_BEAT, "sh", ledger.path)
        for option in others:
            ids += cluster.submit(option, "--on-lost=fail", "sh", "-c", 'echo >> "$0"; exec sleep 1000', started.path)
        cluster.wait(lambda: ledger.lines() and len(started.lines()) == len(others), 30, "all tasks run")
        coordinator = cluster.coordinator_pid("cut")
        dispatcher.terminate()
        proxy.cut()
        cluster.wait(
            lambda: "task %s: paused: " % ids[0] in worker.log(), 3 * cluster.lost_after_s, "the task is paused"
        )
        return ledger, worker, coordinator, ids

    def test_paused_task_resumes(self):
        conditions.require_pausing()
        with Cluster(lost_after_s=PAUSE_LOST_AFTER_S) as cluster, self.proxied(cluster) as proxy:
            ledger, worker, coordinator, (one, never, briefly) = self.pause_tasks(
                cluster, proxy, "--pause-limit=0", "--pause-limit=3s"
            )
            beats = len(ledger.lines())
            # Neither a signal nor a new coordinator ends the pause.
            for pid in stories.processes_in(worker.work_dir):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGCONT)
            os.kill(coordinator, signal.SIGKILL)
            cluster.wait(
                lambda: all("task %s: killed: " % task in worker.log() for task in (never, briefly)),
                30,
                "the pause limits are enforced",
            )
            self.assertEqual(len(ledger.lines()), beats)
            proxy.forward()
            cluster.wait(lambda: len(ledger.lines()) > beats, 60, "the task continues")
            cluster.wait(lambda: "\nPaused " in cluster.zkq("show", one).stdout, 30, "the running task shows its pause")
            self.end(cluster, ledger, one)
            shown = json.loads(cluster.zkq("show", "--json", one).stdout)["items"][0]
            self.assertEqual(shown["attempt"], 1)
            self.assertGreater(shown["paused_seconds"], 1)
            for task, paused in ((never, False), (briefly, True)):
                result = cluster.result(task)
                self.assertEqual(
                    (result["state"], result["reason_code"], "paused_seconds" in result),
                    ("lost", "LeaseExpired", paused),
                )
            cluster.judge([one, never, briefly])

    @stories.slow
    def test_paused_task_is_cancelled(self):
        conditions.require_pausing()
        with Cluster(lost_after_s=PAUSE_LOST_AFTER_S) as cluster, self.proxied(cluster) as proxy:
            ledger, worker, _, (one,) = self.pause_tasks(cluster, proxy)
            beats = len(ledger.lines())
            cluster.dispatcher("d2")
            conditions.with_short_timeout(
                lambda timeout: cluster.zkq("cancel", "--timeout=" + timeout, one),
                lambda done: "requested" in done.stdout,
            )
            cluster.wait(
                lambda: "STOPPING" in cluster.zkq("show", one).stdout, 15, "the worker has an order to stop it"
            )
            proxy.forward()
            self.assertEqual(cluster.result(one, 60)["state"], "cancelled")
            cluster.wait(lambda: not stories.processes_in(worker.work_dir), 30, "its processes are gone")
            self.assertEqual(len(ledger.lines()), beats)
            cluster.judge([one])

    @stories.slow
    def test_paused_task_is_shut_down(self):
        conditions.require_pausing()
        with Cluster(lost_after_s=PAUSE_LOST_AFTER_S) as cluster, self.proxied(cluster) as proxy:
            ledger, worker, _, _ = self.pause_tasks(cluster, proxy)
            beats = len(ledger.lines())
            worker.expected = True
            worker.signal(signal.SIGTERM)
            cluster.wait(lambda: "draining; waiting for" in worker.log(), 20, "the worker drains")
            self.assertTrue(stories.processes_in(worker.work_dir))
            worker.signal(signal.SIGTERM)
            cluster.wait(lambda: not stories.processes_in(worker.work_dir), 20, "its processes are gone")
            self.assertEqual(len(ledger.lines()), beats)
            proxy.forward()

    def test_duplicate_worker_name_waits(self):
        """A second worker of the same name on the same machine waits and does not disturb the first."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            (one,) = cluster.submit_many([{"argv": ["sh", "-c", BEAT, "sh", ledger.path]}])
            cluster.wait(lambda: len(ledger.lines()) > 5, 20, "the task beats")
            twin = cluster.worker("w1", 1, extra=("--state-dir=%s/state-twin" % cluster.folder,))
            cluster.wait(
                lambda: "another worker named w1" in twin.log() or "taking over its name" in twin.log(),
                20,
                "the second worker of that name has decided",
            )
            self.assertNotIn("taking over its name", twin.log())
            beats = len(ledger.lines())
            cluster.wait(lambda: len(ledger.lines()) > beats + 20, 8, "it still beats")
            self.end(cluster, ledger, one)
            self.assertEqual(cluster.result(one)["attempt"], 1, "it was taken from the worker that ran it")
            self.assertEqual(len({line[0] for line in ledger.lines()}), 1)
            twin.expected = True
            cluster.judge([one], {"done"})

    @stories.sanitized
    def test_duplicate_worker_name_is_a_problem(self):
        """A job on all workers does not omit the second machine in silence."""
        with Cluster() as cluster:

            def find_duplicates():
                problems = json.loads(cluster.zkq("doctor", "--json").stdout)["items"]
                return [problem for problem in problems if problem["code"] == "WorkerDuplicate"]

            def run_everywhere(*options):
                return cluster.zkq("run", "-q", "--all-workers", *options, "true")

            cluster.dispatcher("d1")
            first = cluster.worker("w1", extra=["--label=old"])
            cluster.worker("w2")
            cluster.ready(2)
            for words in ["cron", "set", "job", "--at=never", "--all-workers", "true"], ["queue", "create", "other"]:
                self.assertEqual(cluster.zkq(*words).returncode, 0)
            cluster.worker("w3", queues="other")
            options = ["--state-dir=%s/state-clone" % cluster.folder, "--label=new", "--session-timeout=2s"]
            clone = cluster.worker("w1", extra=options)
            (problem,) = cluster.wait(find_duplicates, 60, "the doctor reports the second worker")
            self.assertEqual(problem["object"], "Two workers have the name w1")
            self.assertRegex(problem["value"], r"waits on host %s(:\d+)? \(pid " % re.escape(os.uname().nodename))

            for done in (
                run_everywhere(),
                run_everywhere("--where=new"),
                cluster.zkq("cron", "run", "--all-workers", "job"),
            ):
                self.assertNotEqual(done.returncode, 0)
                self.assertIn("worker w1: a second worker with this name waits on host", done.stderr)
            for option in "--not-on=w1", "--where=old", "--queue=other":
                self.assertEqual(run_everywhere(option).returncode, 0, option)
            self.assertEqual(cluster.zkq("admin", "fsck").returncode, 0)
            dump = cluster.zkq("admin", "export").stdout
            done = cluster.zkq("admin", "import", "--root=/copy", "--json", text=dump)
            self.assertEqual((json.loads(done.stdout)["foreign_znodes"], cluster.children("/copy/workers")), (0, []))

            first.terminate()
            workers = cluster.root + "/workers"
            cluster.wait(lambda: "registered as" in clone.log(), 30, "the second worker has the name")
            self.assertCountEqual(cluster.children(workers), ["w1", "w2", "w3"])
            # A coordinator that was killed during the wait leaves such a znode until its session expires.
            data = cluster.client.get(workers + "/w1")[0]
            cluster.client.create("%s/w1.%s" % (workers, json.loads(data)["inc"]), data, ephemeral=True)
            self.assertEqual(find_duplicates(), [])
            self.assertEqual(run_everywhere().returncode, 0)

    @stories.slow
    def test_suspended_coordinator_spares_its_runner(self):
        """The runner is silent only because it gets no ping. The pause is longer than an interval and the limit."""
        with Cluster(short_timeouts=True) as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", 1)
            cluster.ready(1)
            coordinator = cluster.coordinator_pid("w1")
            os.kill(coordinator, signal.SIGSTOP)
            time.sleep(47)
            os.kill(coordinator, signal.SIGCONT)
            cluster.wait(lambda: "(registration 2)" in worker.log(), 30, "the worker has registered again")
            self.assertEqual(cluster.zkq("run", "true").returncode, 0)
            self.assertNotIn("killing it", worker.log())

    @stories.slow
    def test_silent_runner_is_noticed(self):
        with Cluster(short_timeouts=True) as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", 1)
            cluster.ready(1)
            began = time.monotonic()
            worker.suspend()
            cluster.wait(lambda: "the runner process is suspended" in worker.log(), 120, "the coordinator warns")
            self.assertGreater(time.monotonic() - began, 29)
            worker.signal(signal.SIGCONT)

    def test_short_disconnection_keeps_the_attempt(self):
        with Cluster(session_s=6, lost_after_s=12) as cluster, self.proxied(cluster) as proxy:
            ledger, _, one = self.two_workers(cluster, proxy)
            proxy.cut()
            cut_at = time.clock_gettime(time.CLOCK_BOOTTIME)
            cluster.wait(lambda: float(ledger.lines()[-1][2]) > cut_at + 0.5, 20, "the task runs during the cut")
            proxy.forward()
            cluster.wait(
                lambda: float(ledger.lines()[-1][2]) > cut_at + cluster.lost_after_s,
                60,
                "the task outlives the lease that it had before the cut",
            )
            self.end(cluster, ledger, one)
            self.assertEqual(len({line[0] for line in ledger.lines()}), 1)
            cluster.judge([one], {"done"})
