# SPDX-License-Identifier: Apache-2.0
"""Tests zkq cancel and zkq update on tasks in each state, with and without a dispatcher."""
import threading
import unittest

from harness import conditions, stories
from harness.stories import Cluster, Ledger, running


class Cancel(unittest.TestCase):
    @stories.sanitized
    @stories.short
    def test_cancel_in_each_state(self):
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.ready(0)
            for given, kept in (
                (None, "cancelled"),
                ("too slow", "too slow"),
                ("\u00e4" * 128, "\u00e4" * 100),
                ("x" + "\u00e4" * 127, "x" + "\u00e4" * 99),
            ):
                (waiting,) = cluster.submit("true")
                done = cluster.zkq("cancel", *(["--reason=" + given] if given else []), waiting)
                self.assertEqual(done.returncode, 0, done.stderr)
                result = cluster.result(waiting)
                self.assertEqual((result["state"], result["reason"]), ("cancelled", kept))
                self.assertIn("@", result["cancelled_by"])
            cluster.worker("w1", 1)
            cluster.ready(1)
            (busy,) = cluster.submit("sh", "-c", 'echo $$ >> "$1"; exec sleep 1000', "sh", ledger.path)
            cluster.wait(ledger.lines, 20, "the task runs")
            pid = int(ledger.lines()[0][0])
            behind = cluster.submit_many([{"argv": ["sh", "-c", 'echo behind >> "$1"', "sh", ledger.path]}] * 3)
            done = cluster.zkq("cancel", behind[1])
            self.assertEqual((done.returncode, cluster.state(behind[1])), (0, "cancelled"), done.stderr)
            done = cluster.zkq("cancel", "--reason=wrong input", busy)
            self.assertEqual((done.returncode, cluster.state(busy)), (0, "cancelled"), done.stderr)
            self.assertIn("\nCancelled by " + result["cancelled_by"], cluster.zkq("show", busy).stdout)
            self.assertEqual(cluster.result(busy)["reason"], "wrong input")
            self.assertFalse(running(pid))
            for one in (behind[0], behind[2]):
                self.assertEqual(cluster.result(one)["state"], "done")
            done = cluster.zkq("cancel", behind[0])
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertEqual(cluster.state(behind[0]), "done")
            done = cluster.zkq("cancel", "default.0.zzzzzzzzzzzz")
            self.assertNotEqual(done.returncode, 0)
            self.assertEqual(len(ledger.lines()), 3)
            cluster.judge([waiting, busy, *behind])

    def test_signal_reaches_running_task(self):
        """Each signal arrives, and the task continues as the same attempt. A task that waits is left alone."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            script = """trap 'echo usr1 >>"$1"' USR1; trap 'echo hup >>"$1"' HUP; trap 'exit 0' USR2
                echo started >>"$1"; while :; do sleep 1000 & wait; done"""
            (task,) = cluster.submit("--orphans=kill", "sh", "-c", script, "sh", ledger.path)
            (held,) = cluster.submit("--hold", "true")
            cluster.wait(ledger.lines, 60, "the task runs")
            for name in ("USR1", "sighup"):
                done = cluster.zkq("cancel", "--timeout=60s", "--signal", name, task)
                self.assertEqual(done.returncode, 0, done.stderr)
            cluster.wait(lambda: len(ledger.lines()) == 3, 60, "both signals arrive")
            self.assertEqual(sorted(line[0] for line in ledger.lines()), ["hup", "started", "usr1"])
            done = cluster.zkq("cancel", "--timeout=60s", "--signal=USR2", held, task)
            self.assertEqual((done.returncode, done.stdout), (1, task + "  signal passed to its worker\n"))
            self.assertIn(held + ": not signalled", done.stderr)
            result = cluster.result(task)
            self.assertEqual((result["state"], result["attempt"]), ("done", 1))
            self.assertEqual(cluster.zkq("release", "--timeout=60s", held).returncode, 0)
            self.assertEqual(cluster.result(held)["state"], "done")
            cluster.judge([task, held])

    def test_sigkill_ends_the_kill_grace(self):
        """A child ignores SIGTERM. So does the main process, except in the task that is selected by its name."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", 3)
            cluster.ready(1)
            child = """sh -c 'trap "" TERM; echo $$ >>"$1"; exec sleep 1000' sh "$1" & wait"""
            stubborn = "--kill-grace=1h", "sh", "-c", "trap '' TERM; " + child, "sh", ledger.path
            (task,) = cluster.submit(*stubborn)
            (job,) = cluster.submit("--array=1-1", *stubborn)
            (named,) = cluster.submit("--name=named", "--kill-grace=1h", "sh", "-c", child, "sh", ledger.path)
            cluster.wait(lambda: len(ledger.lines()) == 3, 60, "the tasks run")
            self.assertEqual(cluster.zkq("cancel", "--no-wait", task, job, named).returncode, 0)
            cluster.wait(lambda: cluster.daemons[1].log().count("stopping it") == 3, 60, "the tasks are being stopped")

            done = cluster.zkq("cancel", "--signal=USR1", task)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertIn("send the signal KILL", done.stderr)
            for selector, ended in (task, task), (job, job), ("--name=named", named):
                done = cluster.zkq("cancel", "--timeout=60s", "--signal=KILL", selector)
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertEqual(cluster.result(ended)["state"], "cancelled")
            self.assertEqual([pid for (pid,) in ledger.lines() if running(int(pid))], [])

    @stories.sanitized
    @stories.short
    def test_update_changes_order_and_time_limit(self):
        """Tasks start in the updated order, and a new time limit stops a task. Ids, batches and results are
        unaffected."""
        with Cluster(session_s=stories.SESSION_S) as cluster:
            ledger = Ledger(cluster.folder)
            first = cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            go_on = cluster.folder + "/go-on"
            (busy,) = cluster.submit("sh", "-c", 'until [ -e "$1" ]; do sleep 0.05; done', "sh", go_on)
            cluster.wait(lambda: cluster.state(busy) == "claimed", 20, "the task is claimed")
            line = ["sh", "-c", 'echo "$1" >> "$2"', "sh"]
            many = cluster.submit_many([{"argv": line + [str(i), ledger.path]} for i in range(4)])
            endless = cluster.submit_many([{"argv": ["sleep", "1000"]}] * 2)
            # What the worker holds ahead of its slot is not waiting any more.
            cluster.wait(lambda: cluster.state(many[3]) == "waiting", 20, "the last one waits")
            done = cluster.zkq("update", "-p", "9", many[3], many[2])
            self.assertEqual((done.returncode, done.stdout.count("changed")), (0, 2), done.stderr)
            done = cluster.zkq("update", "-t", "1s", *endless)
            self.assertEqual(done.returncode, 0, done.stderr)
            done = cluster.zkq("update", "-p", "0", busy)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertIn("already assigned to a worker", done.stderr)
            shown = cluster.zkq("show", "--json", endless[0]).stdout
            self.assertIn('"time_limit":1', shown)
            # Without a dispatcher the request stands, and the next one fulfils it.
            first.kill()
            cluster.wait(lambda: not cluster.candidates(), 20, "its session is over")
            done = cluster.zkq("update", "-p", "8", many[1])
            self.assertEqual(done.returncode, 75, done.stderr)
            self.assertIn("takes effect when a dispatcher is back", done.stdout)
            cluster.dispatcher("d2")
            cluster.wait(lambda: cluster.candidates(), 20, "a dispatcher is there to wait for")
            # By then it is done, or still asked for: asking once more waits for either.
            self.assertEqual(cluster.zkq("update", "-p", "8", many[1]).returncode, 0)
            with open(go_on, "w", encoding="ascii"):
                pass
            for one in many:
                self.assertEqual(cluster.result(one)["state"], "done")
            self.assertEqual([words[0] for words in ledger.lines()], ["2", "3", "1", "0"])
            for one in endless:
                self.assertEqual(cluster.result(one)["state"], "timeout")
            self.assertEqual(cluster.zkq("update", "-p", "8", many[1]).returncode, 1)
            cluster.judge([busy, *many, *endless], {"done", "timeout"})

    def test_task_that_ignores_sigterm_is_killed(self):
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            (one,) = cluster.submit(
                "--kill-grace=1s",
                "sh",
                "-c",
                'trap "" TERM; echo $$ >> "$1"; while :; do sleep 0.1; done',
                "sh",
                ledger.path,
            )
            cluster.wait(ledger.lines, 20, "the task runs")
            done = cluster.zkq("cancel", one)
            self.assertEqual((done.returncode, cluster.state(one)), (0, "cancelled"), done.stderr)
            self.assertFalse(running(int(ledger.lines()[0][0])))
            cluster.judge([one])

    def test_cancel_several_tasks(self):
        """A task that is slow to exit does not delay the other cancellations. Each outcome is reported correctly, even
        if no dispatcher responds."""
        with Cluster(session_s=stories.SESSION_S) as cluster:
            ledger = Ledger(cluster.folder)
            go_on = cluster.folder + "/go-on"
            first = cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            (slow,) = cluster.submit(
                "--kill-grace=1h",
                "sh",
                "-c",
                'trap "" TERM; echo slow >> "$1"; until [ -e "$2" ]; do sleep 0.05; done',
                "sh",
                ledger.path,
                go_on,
            )
            cluster.wait(ledger.lines, 20, "the task runs")
            task = {"argv": ["sh", "-c", 'echo ran >> "$1"', "sh", ledger.path]}
            unknown, submitted = "default.0.zzzzzzzzzzzz", [slow]

            def cancel(timeout):
                """Returns the result, the outcome of each task, and the new tasks that are not reported as
                cancelled."""
                many = cluster.submit_many([task] * 300)
                submitted.extend(many)
                done = cluster.zkq(
                    "cancel",
                    "--timeout=" + timeout,
                    "-",
                    text="\r\n".join([slow, *many[:150], unknown, *many[150:], many[0]]),
                )
                told = dict(line.split("  ", 1) for line in done.stdout.splitlines())
                cluster.zkq("cancel", "--timeout=100s", *many)
                return done, told, [one for one in many if told.get(one) != "cancelled"]

            # The timeout always expires, because `slow` stays.
            done, told, pending = conditions.with_short_timeout(cancel, lambda result: not result[2])
            self.assertEqual(pending, [], done.stderr[:500])
            self.assertIn("requested; has not ended yet", told[slow])
            self.assertIn(unknown + ": no such task", done.stderr)
            self.assertEqual(done.returncode, 75)
            # Nobody leads: each request that is told of is in the tree.
            first.kill()
            cluster.wait(lambda: not cluster.candidates(), 20, "its session is over")
            more = cluster.submit_many([{**task, "name": "more"}] * 300)
            self.assertEqual(cluster.zkq("status", "--no-header", "-o", "id", "-s", "waiting").stdout.split(), more)
            for command, chosen, field in (
                ("hold", ["-"], "hold"),
                ("update", ["-p9", *more], "priority"),
                ("cancel", ["--name=m[o]*", "--queue=default"], "end"),
            ):
                done = cluster.zkq(command, *chosen, text="\n".join(more))
                self.assertEqual((done.returncode, done.stdout.count("requested")), (75, 300), done.stderr[:500])
                there = {
                    name: cluster.record("%s/requests/%s" % (stories.QUEUE, name))
                    for name in cluster.children(stories.QUEUE + "/requests")
                }
                tokens = [
                    token
                    for name, asked in there.items()
                    if field in asked
                    for token in asked.get("tasks", [name.partition(".")[2]])
                ]
                self.assertEqual({one.split(".")[2] for one in more} - set(tokens), set())
            with open(go_on, "w", encoding="ascii"):
                pass
            cluster.dispatcher("d2")
            cluster.wait_ended(len(submitted + more), 60)
            self.assertEqual(ledger.lines(), [["slow"]])

    def test_bulk_requests_survive_failover(self):
        """10,000 waiting tasks are held, released, updated and cancelled by name, and the leader is killed during each
        operation. The reports are accurate, no cancelled task starts, and few ZooKeeper requests are needed."""
        count = 10000
        with Cluster(session_s=stories.SESSION_S, own_server=True) as cluster:
            ledger, go_on = Ledger(cluster.folder), cluster.folder + "/go-on"
            dispatchers = [cluster.dispatcher("d%d" % i) for i in range(1, 3)]
            cluster.worker("w1", 1)
            cluster.ready(1)
            cluster.submit("sh", "-c", 'until [ -e "$1" ]; do sleep 0.05; done', "sh", go_on)
            cluster.wait(cluster.claims, 20, "the worker is busy")
            many = cluster.submit_many(
                [{"argv": ["sh", "-c", 'echo ran >> "$1"', "sh", ledger.path], "name": "many"}] * count
            )
            asked = set()

            def kill_the_leader():
                def requests():
                    return cluster.children(stories.QUEUE + "/requests")

                cluster.wait(requests, 30, "something is asked")
                asked.update(requests())
                leader = cluster.leader_pid()
                for dispatcher in dispatchers:
                    if dispatcher.pid == leader and dispatcher.alive():
                        dispatcher.kill()
                dispatchers.append(cluster.dispatcher("d%d" % (len(dispatchers) + 1)))

            for command, words in (
                (["hold"], "held"),
                (["release"], "released"),
                (["update", "-p9"], "changed"),
                (["cancel"], "cancelled"),
            ):
                killer = threading.Thread(target=kill_the_leader)
                killer.start()
                done = cluster.zkq(*command, "--name=many", "--timeout=120s")
                killer.join()
                self.assertEqual((done.returncode, done.stdout.count(words)), (0, count), done.stderr[:500])
            with open(go_on, "w", encoding="ascii"):
                pass
            cluster.wait_ended(count + 1, 60)
            self.assertEqual(ledger.lines(), [])
            self.assertEqual({cluster.result(one)["state"] for one in many[::500]}, {"cancelled"})
            self.assertLess(len(asked), 4 * count / 400)

    def test_without_dispatcher(self):
        with Cluster(session_s=stories.SESSION_S) as cluster:
            first = cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            (busy,) = cluster.submit("sleep", "1000")
            (waiting,) = cluster.submit("true")
            cluster.wait(lambda: cluster.state(busy) == "claimed", 20, "the task is claimed")
            first.kill()
            cluster.wait(lambda: not cluster.candidates(), 20, "its session is over")
            done = cluster.zkq("cancel", busy, waiting)
            self.assertEqual(done.returncode, 75, done.stderr)
            self.assertIn("dispatcher", done.stdout + done.stderr)
            cluster.dispatcher("d2")
            for one in (busy, waiting):
                self.assertEqual(cluster.result(one)["state"], "cancelled")
            cluster.judge([busy, waiting], {"cancelled"})
