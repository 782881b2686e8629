# SPDX-License-Identifier: Apache-2.0
"""Tests waiting reasons, explanations and id prefixes, and the cost of status queries in requests and time."""
import json
import os
import pty
import select
import subprocess
import time
import unittest

from harness import stories
from harness.stories import OPTIONS, QUEUE, ROOT, Cluster


class Status(unittest.TestCase):
    def item(self, cluster, task):
        """What a list says of a task; what zkq show and explain say must be the same."""
        done = cluster.zkq("status", "--json", "--count=0")
        self.assertEqual(done.returncode, 0, done.stderr)
        listed = next(item for item in json.loads(done.stdout)["items"] if item["id"] == task)
        for command in ("show", "explain"):
            alone = json.loads(cluster.zkq(command, "--json", task).stdout)["items"][0]
            self.assertEqual((alone["state"], alone["reason"]), (listed["state"], listed["reason"]), command)
        return alone

    def until(self, cluster, task, reason, seconds=20):
        """Waits until a task has that reason; what explain says of it."""

        def there():
            found = json.loads(cluster.zkq("explain", "--json", task).stdout)["items"][0]
            return found if found["reason"] == reason else None

        return cluster.wait(there, seconds, "%s waits for %s" % (task, reason))

    @stories.short
    def test_waiting_reasons(self):
        """Each reason appears in lists, for a single task and in explain. The last reasons are tested with no
        dispatcher running."""
        with Cluster(session_s=stories.SESSION_S) as cluster:
            leader = cluster.dispatcher("d1")
            cluster.ready(0)
            (first,) = cluster.submit("sleep", "1000")
            self.until(cluster, first, "NoWorker")
            self.assertEqual(self.item(cluster, first)["reason"], "NoWorker")
            worker = cluster.worker("w1", 1)
            cluster.ready(1)
            cluster.wait(lambda: cluster.claims("w1"), 20, "the first one runs")
            runs = self.item(cluster, first)
            self.assertEqual((runs["state"], runs["reason"], runs["worker"]), ("running", None, "w1"))
            self.assertIn("claimed", runs)
            self.assertEqual(runs["lost_after_seconds"], cluster.lost_after_s)
            (low,) = cluster.submit("-p", "3", "true")
            found = self.until(cluster, low, "NoSlot")
            self.assertEqual((found["higher"], found["before"], found["workers"][0]["reason"]), (0, 0, "NoSlot"))
            (high,) = cluster.submit("-p", "7", "true")
            found = self.item(cluster, low)
            self.assertEqual((found["reason"], found["higher"], found["before"]), ("Priority", 1, 0))
            self.assertEqual(self.item(cluster, high)["reason"], "NoSlot")
            for path in found["paths"]:
                self.assertTrue(cluster.client.exists(path.removeprefix(cluster.ensemble.chroot)), path)
            cluster.zkq("queue", "pause", "default")
            found = self.item(cluster, high)
            self.assertEqual(
                (found["reason"], found["remedy"]), ("QueuePaused", "resume the queue: zkq queue resume default")
            )
            cluster.zkq("queue", "resume", "default")

            leader.kill()
            cluster.wait(lambda: not cluster.leader_pid(), 20, "nobody leads")
            self.assertEqual(self.item(cluster, high)["reason"], "NoLeader")
            cluster.zkq("cancel", high)
            self.assertEqual(self.item(cluster, high)["reason"], "Cancelling")
            cluster.zkq("cancel", first)
            found = self.item(cluster, first)
            self.assertEqual((found["state"], found["reason"]), ("stopping", "Cancelling"))
            text = cluster.zkq("status").stdout
            self.assertIn("No leader: no dispatcher is up", text)
            self.assertIn("it is being cancelled", text)

            path = next(path for path in self.item(cluster, low)["paths"] if "/classes/" in path)
            cluster.client.delete(path.removeprefix(cluster.ensemble.chroot))
            cluster.dispatcher("d2")
            cluster.ready(0)
            self.until(cluster, low, "ClassUnknown")
            self.assertEqual(cluster.result(high)["state"], "cancelled")
            self.assertFalse(worker.expected)

    def test_unsatisfiable_tasks_are_reported(self):
        """The commands report tasks that no worker can ever run, and queues that were never created."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 1, queues="default,rendr", extra=["--label=zone=eu"])
            cluster.ready(1)
            (task,) = cluster.submit("--where", "zoen==eu", "true")
            self.assertIn("the label zoen; the existing labels are", self.until(cluster, task, "NoMatch")["remedy"])
            terminal, slave = pty.openpty()
            waiter = subprocess.Popen(cluster.program("zkq") + ["wait", task], stderr=slave, env=cluster.environment)
            found = cluster.zkq("doctor", "--dry-run").stdout
            self.assertIn("serves queue rendr, which does not exist", found)
            self.assertIn("No worker can run true: ", found)
            for worker, why in ("w1", "can never run this task: where: wants zoen==eu"), ("w2", "is not registered"):
                moved = cluster.zkq("migrate", "--to", worker, task)
                self.assertEqual(moved.returncode, 1, moved.stderr)
                self.assertIn("worker %s %s" % (worker, why), moved.stderr)
            (free,) = cluster.submit("sleep", "1000")
            cluster.wait(lambda: cluster.claims("w1"), 20, "it runs")
            cluster.worker("w3", 1)
            cluster.ready(2)
            cluster.zkq("worker", "drain", "w3")
            cluster.wait(lambda: "draining" in cluster.zkq("worker", "list").stdout, 20, "w3 drains")
            self.assertEqual(cluster.zkq("migrate", "--to=w3", free).returncode, 0)
            for command in "show", "explain":
                self.assertIn(
                    "Moves     to w3, when that worker has enough free capacity", cluster.zkq(command, free).stdout
                )
            self.assertTrue(select.select([terminal], [], [], 60)[0], "zkq wait says nothing")
            self.assertIn("%s: waiting because no worker is suitable: " % task, os.read(terminal, 4096).decode())
            cluster.zkq("cancel", free, task)
            self.assertEqual(waiter.wait(120), 125)
            os.close(slave)
            os.close(terminal)

    def test_worker_lost(self):
        """A worker's machine disappears while there is no leader. The task's status shows that, and the remaining
        wait."""
        with Cluster(short_timeouts=True) as cluster:
            leader = cluster.dispatcher("d1")
            worker = cluster.worker("w1", 1)
            cluster.ready(1)
            (task,) = cluster.submit("sleep", "1000")
            cluster.wait(cluster.claims, 20, "it runs")
            leader.kill()
            worker.crash(cluster.coordinator_pid("w1"))
            found = self.until(cluster, task, "WorkerLost")
            self.assertEqual((found["state"], found["lost_after_seconds"]), ("running", stories.LOST_AFTER_S))
            listed = json.loads(cluster.zkq("worker", "list", "--json").stdout)["items"][0]
            self.assertEqual((listed["state"], listed["claims"]), ("lost", 1))

    def test_id_abbreviations(self):
        """Prefixes, tokens and "last" are accepted as ids of unfinished and finished tasks."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            (waits,) = cluster.submit("true")
            token = waits.split(".")[2]
            for text in (token, token[:5], waits[:-4], "last"):
                self.assertEqual(json.loads(cluster.zkq("show", "--json", text).stdout)["items"][0]["id"], waits, text)
            tasks = cluster.submit_many([{"argv": ["true"]}] * 30)
            done = cluster.zkq("cancel", tasks[0].split(".")[2][:11])
            self.assertEqual(done.returncode, 65, done.stderr)
            self.assertIn("30 ids have this prefix: ", done.stderr)
            cluster.worker("w1", 2)
            cluster.ready(1)
            self.assertEqual(cluster.zkq("wait", token[:6]).returncode, 0)
            self.assertEqual(
                cluster.zkq("status", "--no-header", "-o", "id,state", token).stdout.split(), [waits, "DONE"]
            )
            for command in ("show", "explain", "status", "results", "cancel", "wait", "logs", "update"):
                for text in ("zzzz", "default.0.zzzz", "default.0.zzzzzzzzzzzz"):
                    done = cluster.zkq(command, *(["-p", "3"] if command == "update" else []), text)
                    self.assertEqual(done.returncode, 125 if command == "wait" else 1)
                    self.assertRegex(
                        done.stderr,
                        r"^zkq %s: %s: no such task, or its result was removed by retention\n$" % (command, text),
                    )
            self.assertEqual(cluster.zkq("run", "true").returncode, 0)
            self.assertEqual(
                cluster.zkq("status", "--no-header", "-o", "name,state", "last").stdout.split(), ["true", "DONE"]
            )

    # ---- cost ----

    def command(self, *arguments):
        """The program itself: in a build tree zkq is a script of libtool's that starts it."""
        program = os.path.join(OPTIONS.build, ".libs", "zkq")
        if not os.access(program, os.X_OK):
            program = os.path.join(OPTIONS.build, "zkq")
        return [*OPTIONS.wrap.split(), program, *arguments]

    def cost(self, cluster, *arguments, times=7):
        """Least requests that the ensemble got while it ran, and least seconds it took, of several runs."""
        environment = dict(cluster.environment, LD_LIBRARY_PATH=os.path.join(OPTIONS.build, ".libs"))
        requests, seconds = [], []
        for _ in range(times):
            before = cluster.ensemble.counters()["zk_packets_received"]
            start = time.monotonic()
            done = subprocess.run(
                self.command(*arguments), env=environment, cwd=cluster.folder, capture_output=True, check=False
            )
            seconds.append(time.monotonic() - start)
            requests.append(cluster.ensemble.counters()["zk_packets_received"] - before)
            self.assertEqual(done.returncode, 0, done.stderr)
        print("%-28s %4d requests  %6.1f ms" % (" ".join(arguments[:3]), min(requests), min(seconds) * 1000))
        return min(requests), min(seconds)

    @stories.timed
    def test_request_count_of_large_list(self):
        """Listing 10,000 tasks costs a few listings per segment plus reads for the rows shown. An id lookup costs
        nothing more."""
        count = 10000
        with Cluster(own_server=True, session_s=stories.SESSION_S) as cluster:
            leader = cluster.dispatcher("d1")
            cluster.ready(0)
            tasks = cluster.submit_many([{"argv": ["true"]}] * count)
            self.assertEqual(len(tasks), count)
            leader.kill()
            cluster.wait(lambda: not cluster.leader_pid(), 20, "nobody leads")
            segments = len(cluster.children(QUEUE + "/tasks"))
            self.assertLessEqual(segments, 50)
            # Of a segment: its tasks and retries once, for rows and counts; the number of its results; and
            # which these are, for the latest failures. All else does not depend on the number of tasks.
            # After each of two searches for results, two reads show whether some have moved to the store.
            least = 4 * segments + 25 + 2 * 2
            # The problems add three listings for the failures of a day, and the workers that are down or drained.
            problems = 3 * segments + 10
            requests, seconds = self.cost(cluster, "status", "--count=50")
            self.assertLessEqual(requests, least + problems + 50)
            stories.report_figure("zkq status --count=50 with 10,000 tasks", 1000 * seconds, "ms", 300)
            requests, seconds = self.cost(cluster, "status", "-o", "id", times=3)
            # A script also gets the results in the store, and two reads show whether it must prepare to merge them.
            self.assertLessEqual(requests, least + 2)
            # A script gets all, with their names: of a batch they are one read.
            self.assertEqual(cluster.zkq("status", "--no-header", "-o", "id,name").stdout.count(" true\n"), count)
            requests, seconds = self.cost(cluster, "status", times=3)
            self.assertLessEqual(requests, least + problems + count // 100)
            requests, _ = self.cost(cluster, "explain", tasks[count // 2], times=3)
            self.assertLessEqual(requests, 2 * segments + 40)
            requests, _ = self.cost(cluster, "show", tasks[-1].split(".")[2], times=3)
            self.assertLessEqual(requests, 5 * segments + 50)
            answer = json.loads(cluster.zkq("status", "--json").stdout)
            self.assertEqual((len(answer["items"]), answer["matching"], answer["waiting"]), (count, count, count))
            self.assertEqual(
                json.loads(cluster.zkq("explain", "--json", tasks[-1]).stdout)["items"][0]["before"], count - 1
            )
            self.assertEqual(len(cluster.children(ROOT + "/queues")), 1)

    def test_task_messages(self):
        """A task's message is shown while it runs and in its result. Its content cannot control the terminal."""
        script = (
            'printf "frame 17 of 20 \\033[2J\\377\\n" > "$ZKQ_MESSAGE_FILE"; while ! [ -e go ]; do sleep 0.05; done; '
            'echo "all 20" > "$ZKQ_MESSAGE_FILE"'
        )
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", 1)
            cluster.ready(1)
            (one,) = cluster.submit("sh", "-c", script)
            cluster.wait(
                lambda: "frame 17 of 20" in cluster.zkq("status", "--no-header").stdout, 15, "status shows the message"
            )
            (line,) = cluster.zkq("status", "--no-header").stdout.splitlines()
            self.assertRegex(line, r" w1: frame 17 of 20 \\x1b\[2J")
            self.assertRegex(
                cluster.zkq("status", "--no-header", "-o", "message", one).stdout, r"^frame 17 of 20 \\x1b\[2J"
            )
            self.assertRegex(cluster.zkq("show", one).stdout, r"(?m)^Message   frame 17 of 20 \\x1b\[2J")
            (listed,) = json.loads(cluster.zkq("status", "--json").stdout)["items"]
            (shown,) = json.loads(cluster.zkq("show", "--json", one).stdout)["items"]
            self.assertEqual(listed["message"], "frame 17 of 20 \x1b[2J\ufffd")
            self.assertEqual(shown["message"], listed["message"])
            with open(worker.work_dir + "/go", "w", encoding="ascii"):
                pass
            result = cluster.result(one)
            self.assertEqual((result["state"], result["message"]), ("done", "all 20"))
            self.assertRegex(cluster.zkq("show", one).stdout, r"(?m)^Message   all 20$")
            self.assertFalse(os.path.exists("%s/logs/%s" % (worker.state_dir, one)))
            cluster.judge([one], {"done"})

    @stories.timed
    def test_startup_and_round_trip_latency(self):
        """A task completes in a few round trips. Also reports how long the programs take to start."""
        with Cluster(own_server=True) as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 2)
            cluster.ready(1)
            cluster.zkq("run", "true")
            requests, seconds = self.cost(cluster, "run", "true", times=15)
            # Those of the submitter, of the leader and of the worker, and pings.
            self.assertLessEqual(requests, 32)
            stories.report_figure("zkq run true", 1000 * seconds, "ms", 90)
            _, seconds = self.cost(cluster, "--version")
            stories.report_figure("zkq --version", 1000 * seconds, "ms", 20)
            for program in ("zkq-dispatcher", "zkq-worker"):
                seconds = []
                for _ in range(7):
                    start = time.monotonic()
                    subprocess.run(
                        [*OPTIONS.wrap.split(), os.path.join(OPTIONS.build, program), "--version"],
                        check=True,
                        stdout=subprocess.DEVNULL,
                    )
                    seconds.append(time.monotonic() - start)
                stories.report_figure(program + " --version", 1000 * min(seconds), "ms", 20)
