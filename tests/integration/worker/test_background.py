# SPDX-License-Identifier: Apache-2.0
"""A task succeeds only if the background processes of its session have ended by themselves."""
import json
import os
import signal
import subprocess
import unittest

from harness import conditions, stories
from harness.proxy import Forwarder
from harness.stories import Cluster, Ledger

# Each background process writes its file only after the test has allowed that, long after the main process has exited.
GATE = 'until [ -e "$GO" ]; do sleep 0.05; done'
FORMS = {
    "substitution": 'echo work | tee >(%s; cat >"$OUT") >/dev/null; wait' % GATE,
    "nohup": "nohup sh -c '%s; echo work >\"$OUT\"' >/dev/null 2>&1 &" % GATE,
    "own-group": 'set -m; (%s; echo work >"$OUT") &' % GATE,
    "grandchild": '(until ! kill -0 $$ 2>/dev/null; do sleep 0.05; done; (%s; echo work >"$OUT") &) &' % GATE,
}
# The worker is named in the ledger by a process that has outlived the main one.
BEAT = '(until [ -e "$GO" ]; do echo $ZKQ_ATTEMPT $ZKQ_WORKER >>"$OUT"; sleep 0.1; done) &'


def show(cluster, task):
    return json.loads(cluster.zkq("show", "--json", task).stdout)["items"][0]


def submit(cluster, name, text, *options):
    variables = ["-eGO=%s/go" % cluster.folder, "-eOUT=%s/%s" % (cluster.folder, name)]
    return cluster.submit(*variables, *options, "--shell", "#!/bin/bash\n" + text)[0]


def await_wait(cluster, task):
    return cluster.wait(
        lambda: (shown := show(cluster, task)).get("waits_for_background") and shown, 60, "the task reports its wait"
    )


def open_gate(cluster):
    with open(cluster.folder + "/go", "w", encoding="ascii"):
        pass


class Background(unittest.TestCase):
    def start(self, cluster, slots=8):
        cluster.dispatcher("d1")
        worker = cluster.worker("w1", slots)
        cluster.ready(1)
        return worker

    def test_work_is_awaited(self):
        with Cluster() as cluster:
            self.start(cluster)
            tasks = {name: submit(cluster, name, text) for name, text in FORMS.items()}
            tasks["patient"] = submit(cluster, "patient", FORMS["nohup"], "--orphans=wait")
            for task in tasks.values():
                self.assertRegex(await_wait(cluster, task)["message"], r"^waiting for its background processes: \w")
            self.assertEqual(cluster.zkq("status").stdout.count("waiting for its background"), len(tasks))
            open_gate(cluster)
            for name, task in tasks.items():
                result = cluster.result(task)
                self.assertEqual((result["state"], result.get("orphans_killed")), ("done", None), name)
                self.assertNotIn("message", result)
                self.assertGreater(result["run_seconds"], 1)
                self.assertEqual(Ledger(cluster.folder, name).lines(), [["work"]], name)
            cluster.judge()

    def test_other_processes_are_killed_at_once(self):
        with Cluster() as cluster:
            self.start(cluster)
            cases = [
                ("sleep 1000 &", ["--orphans=kill"], "done", 0),
                ("setsid sleep 1000 &", [], "done", 0),
                ("setsid sleep 1000 &", ["--orphans=wait"], "done", 0),
                ("sleep 1000 & exit 3", ["--orphans=wait"], "failed", 3),
            ]
            tasks = [submit(cluster, "out", text, "--kill-grace=200ms", *options) for text, options, _, _ in cases]
            for task, (text, _, state, code) in zip(tasks, cases):
                result = cluster.result(task)
                self.assertEqual((result["state"], result["exit"], result["orphans_killed"]), (state, code, True), text)
            # The task's own SIGKILL is no failure, even if it arrives after the main process has exited.
            text = "sleep 1000 & victim=$!; (while kill -0 $$ 2>/dev/null; do sleep 0.01; done; kill -9 $victim) &"
            self.assertEqual(cluster.result(submit(cluster, "out", text))["state"], "done")

    def test_task_for_one_worker(self):
        with Cluster() as cluster:
            self.start(cluster)
            command = ["run", "--all-workers", "--kill-grace=100ms", "--shell", "{ sleep 1; echo late; } &"]
            self.assertIn("let systemd start the daemon", cluster.zkq(*command).stderr)
            done = cluster.zkq(*command, "--orphans=wait")
            self.assertEqual((done.returncode, "late" in done.stdout), (0, True), done.stderr)

    def test_interrupted_wait_is_no_success(self):
        with Cluster() as cluster:
            worker = self.start(cluster)
            limited = submit(cluster, "limited", "sleep 1000 &", "--orphans=wait", "--time-limit=2s")
            cancelled = submit(cluster, "cancelled", "sleep 1000 &")
            drained = submit(cluster, "drained", BEAT)
            result = cluster.result(limited)
            self.assertEqual((result["state"], result["reason_code"]), ("timeout", "TimeLimit"))
            self.assertIn("background processes (sleep) still ran at the time limit", result["reason"])
            await_wait(cluster, cancelled)
            cluster.zkq("cancel", cancelled)
            self.assertEqual(cluster.result(cancelled)["state"], "cancelled")

            def has_run(attempt):
                return any(line[:1] == [str(attempt)] for line in Ledger(cluster.folder, "drained").lines())

            await_wait(cluster, drained)
            cluster.zkq("worker", "drain", "--mode=requeue", "--wait", "w1")
            cluster.zkq("worker", "resume", "w1")
            cluster.wait(lambda: has_run(2), 60, "the drained task runs again")
            await_wait(cluster, drained)
            os.kill(worker.watchdog_pid(), signal.SIGKILL)
            cluster.wait(lambda: has_run(3) or has_run(4), 60, "the fenced task runs again")
            open_gate(cluster)
            self.assertEqual(cluster.result(drained)["state"], "done")
            cluster.judge()

    def test_time_limit_repeats_only_a_requested_wait(self):
        with Cluster() as cluster:
            self.start(cluster)
            for orphans, ending in (("fail", ("failed", "BackgroundKilled", 1)), ("wait", ("timeout", "TimeLimit", 2))):
                options = ["--orphans=" + orphans, "--time-limit=2s", "--retries=1", "--retry-delay=1ms"]
                done = cluster.zkq("run", "--name=" + orphans, *options, "--shell", "sleep 1000 &")
                self.assertRegex(done.stderr, r"processes \(sleep\) still ran at the time limit.*raise the limit")
                result = show(cluster, orphans)
                self.assertEqual((result["state"], result["reason_code"], result["attempt"]), ending)

    def test_run_names_the_processes(self):
        with Cluster() as cluster:
            self.start(cluster)
            text = "sleep 1000 & tail -f /dev/null &"
            runs = [
                subprocess.Popen(
                    cluster.program("zkq") + ["run", *options, "--shell", text],
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.PIPE,
                    text=True,
                    env=cluster.environment,
                )
                for options in ([], ["--array=1-2"])
            ]
            for run in runs:
                with run:
                    line = next((line for line in run.stderr if "background" in line), "")
                    run.terminate()
                    run.communicate()
                self.assertRegex(line, "waiting for its background processes: (sleep, tail|tail, sleep); see --orphans")

    @stories.slow
    def test_failure_after_two_minutes_is_not_retried(self):
        with Cluster() as cluster:
            self.start(cluster)
            patient = submit(cluster, "patient", FORMS["nohup"], "--orphans=wait")
            await_wait(cluster, patient)
            done = cluster.zkq("run", "-q", "--retries=2", "--shell", "sleep 1000 &", seconds=400)
            self.assertEqual(done.returncode, 125)
            self.assertRegex(done.stderr, r"background processes \(sleep\) still ran.*--orphans=wait.*--orphans=kill")
            (failed,) = json.loads(cluster.zkq("status", "--failed", "--json").stdout)["items"]
            self.assertEqual((failed["reason_code"], failed["attempt"]), ("BackgroundKilled", 1))
            self.assertEqual(cluster.zkq("retry", "--follow", "--orphans=kill", failed["id"]).returncode, 0)
            open_gate(cluster)
            self.assertEqual(cluster.result(patient)["state"], "done")

    @stories.slow
    def test_waiting_task_is_paused_and_resumes(self):
        conditions.require_pausing()
        with Cluster(short_timeouts=True) as cluster, Forwarder(cluster.ensemble.address) as proxy:
            dispatcher = cluster.dispatcher("d1")
            worker = cluster.worker("cut", 2, hosts=proxy.endpoint + cluster.ensemble.chroot)
            cluster.ready(1)
            paused = submit(cluster, "paused", BEAT, "--orphans=wait")
            killed = submit(cluster, "killed", BEAT, "--orphans=wait", "--pause-limit=0", "--on-lost=fail")
            for task in paused, killed:
                await_wait(cluster, task)
            dispatcher.terminate()
            proxy.cut()
            for text in "task %s: paused: " % paused, "task %s: killed: " % killed:
                cluster.wait(lambda text=text: text in worker.log(), 60, text)
            proxy.forward()
            cluster.wait(lambda: "task %s: resumed" % paused in worker.log(), 60, "the task continues")
            open_gate(cluster)
            cluster.dispatcher("d2")
            result = cluster.result(paused, 60)
            self.assertEqual((result["state"], result["attempt"]), ("done", 1))
            self.assertEqual(cluster.result(killed, 60)["state"], "lost")
