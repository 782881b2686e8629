# SPDX-License-Identifier: Apache-2.0
"""Tests attempts that fail, are stopped or are lost, and retry delays across a failover."""
import json
import time
import unittest

from harness import stories
from harness.stories import Cluster, Ledger

# The n-th attempt exits with the n-th word; each writes its number and its time first.
SCRIPT = 'echo "$ZKQ_ATTEMPT $(date +%s.%N) $0" >> "$LEDGER"; shift $((ZKQ_ATTEMPT - 1)); exit $1'


def attempts_of(record):
    return [(one["attempt"], one["state"], one.get("exit")) for one in record.get("attempts", [])]


class Retries(unittest.TestCase):
    def fails(self, cluster, ledger, name, ends, *options):
        (one,) = cluster.submit(
            "-e", "LEDGER=" + ledger.path, *options, "sh", "-c", SCRIPT, name, *[str(end) for end in ends]
        )
        return one

    def times(self, ledger, name):
        return [float(words[1]) for words in ledger.lines() if words[2] == name]

    def shown(self, cluster, one):
        return json.loads(cluster.zkq("show", "--json", one).stdout)["items"][0]

    @stories.sanitized
    @stories.short
    def test_retry_outcomes(self):
        """Covers retries with increasing delays, exhausted retries, and exits that are excluded from retries."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", 4)
            cluster.ready(1)
            third = self.fails(cluster, ledger, "third", (2, 3, 0), "-r2", "--retry-delay=500ms")
            used = self.fails(cluster, ledger, "used", (2, 3, 4), "-r2", "--retry-delay=0", "--name=used")
            excluded = self.fails(
                cluster, ledger, "excluded", (1, 2, 0), "-r5", "--retry-on=1,SIGKILL", "--retry-delay=0"
            )
            (slow,) = cluster.submit("-r1", "--retry-delay=0", "--retry-on=timeout", "-t", "200ms", "sleep", "1000")
            (killed,) = cluster.submit("-r1", "--retry-delay=0", "--no-retry-on=1-255", "sh", "-c", "kill -9 $$")
            (unknown,) = cluster.submit("-r1", "--retry-delay=0", "/no/such/program")
            many = cluster.submit_many(
                [{"argv": ["sh", "-c", 'test "$ZKQ_ATTEMPT" = 2'], "retries": 1, "retry_delay": 0.1}] * 3
            )

            by_hand = '{"argv":["sh","-c","exit $((2 - ZKQ_ATTEMPT))"],"retries":1,"retry_delay":0,"mode":"non-exclusive","on_lost":"hold"}'
            path = cluster.client.create(stories.QUEUE + "/inbox/t-", by_hand.encode(), sequence=True)

            result = cluster.result(third)
            self.assertEqual((result["state"], result["attempt"]), ("done", 3), result)
            self.assertEqual(attempts_of(result), [(1, "failed", 2), (2, "failed", 3)])
            first, second, last = self.times(ledger, "third")
            self.assertGreaterEqual(second - first, 0.375)
            self.assertGreaterEqual(last - second, 0.75)

            result = cluster.result(used)
            self.assertEqual(
                (result["state"], result["reason"], result["exit"], result["attempt"]),
                ("failed", "retries used up", 4, 3),
            )
            self.assertEqual(attempts_of(result), [(1, "failed", 2), (2, "failed", 3)])
            self.assertEqual((result["task"]["argv"][3], result["priority"], len(result["class"])), ("used", 5, 16))
            shown = cluster.zkq("show", used).stdout
            self.assertIn("Attempts  1  failed  exit 2  on w1", shown)
            self.assertEqual([one["state"] for one in self.shown(cluster, used)["attempts"]], ["failed", "failed"])

            result = cluster.result(excluded)
            self.assertEqual((result["state"], result["exit"], attempts_of(result)), ("failed", 2, [(1, "failed", 1)]))
            for one, state in ((slow, "timeout"), (killed, "failed"), (unknown, "failed")):
                result = cluster.result(one)
                self.assertEqual(
                    (result["state"], [end[:2] for end in attempts_of(result)]), (state, [(1, state)]), result
                )
            self.assertIn("No such file", result["reason"])
            (moved,) = cluster.client.get_children(stories.QUEUE + "/moved/0")
            self.assertEqual(moved, path.rpartition("/")[2])
            from_inbox = cluster.record(stories.QUEUE + "/moved/0/" + moved)["id"]
            for one in [*many, from_inbox]:
                self.assertEqual((cluster.result(one)["state"], cluster.result(one)["attempt"]), ("done", 2))
            self.assertEqual(cluster.zkq("wait", used).returncode, 4)
            cluster.judge([third, used, excluded, slow, killed, unknown, *many], {"done", "timeout", "failed"})

    @stories.timed
    def test_delay_survives_failover(self):
        """The retry delay is displayed, survives a failover, and can be ended by a request."""
        with Cluster(session_s=stories.SESSION_S) as cluster:
            ledger = Ledger(cluster.folder)
            first = cluster.dispatcher("d1")
            cluster.worker("w1", 2)
            cluster.ready(1)
            other = self.fails(cluster, ledger, "other", (2, 0), "-r1", "--retry-delay=1h")
            cluster.wait(lambda: self.shown(cluster, other)["state"] == "delayed", 20, "it is delayed")
            shown = self.shown(cluster, other)
            self.assertEqual((shown["reason"], shown["attempt"], len(shown["attempts"])), ("Delayed", 1, 1))
            self.assertRegex(
                cluster.zkq("explain", other).stdout, "Delayed +until .*, [45].m from now|Delayed +until .*, 1h"
            )
            listed = cluster.zkq("status", "--no-header", "-o", "id,state", "-s", "delayed").stdout
            self.assertIn(other, listed)
            self.assertEqual(cluster.zkq("status", "--no-header", "-s", "waiting").stdout, "")
            one = self.fails(cluster, ledger, "one", (2, 0), "-r1", "--retry-delay=4s")
            cluster.wait(lambda: self.shown(cluster, one).get("attempts"), 20, "its first attempt has failed")
            cluster.dispatcher("d2")
            first.kill()
            result = cluster.result(one)
            self.assertEqual((result["state"], result["attempt"]), ("done", 2))
            times = self.times(ledger, "one")
            self.assertGreaterEqual(times[1] - times[0], 3)
            stories.report_figure("retry with a delay of 4 s, across a failover", times[1] - times[0], "s", 25)
            self.assertEqual(self.shown(cluster, other)["state"], "delayed")
            done = cluster.zkq("cancel", other)
            self.assertEqual((done.returncode, cluster.state(other)), (0, "cancelled"), done.stderr)
            cluster.judge([one, other])

    def test_lost_worker_follows_task_policy(self):
        """A worker is killed with all its tasks; each task is handled according to its own options."""
        with Cluster(short_timeouts=True) as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", 8)
            cluster.ready(1)
            once = 'echo "$ZKQ_ATTEMPT $0" >> "$LEDGER"; test "$ZKQ_ATTEMPT" -gt 1 || exec sleep 1000'
            tasks = {}
            for name, options in (
                ("requeue", ["-r1"]),
                ("fail", ["--on-lost=fail"]),
                ("hold", ["--on-lost=hold"]),
                ("overlap", ["--non-exclusive"]),
                ("once", ["--at-most-once"]),
            ):
                (tasks[name],) = cluster.submit("-e", "LEDGER=" + ledger.path, *options, "sh", "-c", once, name)
            cluster.wait(lambda: len(ledger.lines()) == 5, 20, "all run")
            coordinator = cluster.coordinator_pid("w1")
            killed = time.monotonic()
            worker.crash(coordinator)
            cluster.worker("w2", 8)
            self.assertEqual(cluster.result(tasks["overlap"])["state"], "done")
            for name in ("fail", "once"):
                result = cluster.result(tasks[name])
                self.assertEqual(
                    (result["state"], result["reason"], result["task"]["argv"][3]), ("lost", "worker lost", name)
                )
            self.assertGreater(time.monotonic() - killed, stories.LOST_AFTER_S)
            result = cluster.result(tasks["requeue"])
            self.assertEqual((result["state"], [end[:2] for end in attempts_of(result)]), ("done", [(1, "lost")]))
            self.assertEqual(self.shown(cluster, tasks["hold"])["state"], "held")
            done = cluster.zkq("release", tasks["hold"])
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertEqual(cluster.result(tasks["hold"])["state"], "done")
            self.assertEqual(
                sorted(words[1] for words in ledger.lines() if words[0] == "2"), ["hold", "overlap", "requeue"]
            )
            cluster.judge(list(tasks.values()), {"done", "lost"})

    def test_drain_uses_no_retry(self):
        """An attempt that the worker stops for its own reasons does not count as a retry."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", 2, extra=("--drain-deadline=200ms",))
            cluster.ready(1)
            script = 'echo "$ZKQ_ATTEMPT" >> "$LEDGER"; test "$ZKQ_ATTEMPT" -gt 1 || exec sleep 1000; exit $((3 - ZKQ_ATTEMPT))'
            (one,) = cluster.submit(
                "-e", "LEDGER=" + ledger.path, "-r1", "--retry-delay=0", "--kill-grace=1s", "sh", "-c", script
            )
            cluster.wait(ledger.lines, 20, "it runs")
            worker.terminate()
            cluster.worker("w2", 2)
            result = cluster.result(one)
            self.assertEqual((result["state"], result["attempt"]), ("done", 3), result)
            self.assertEqual([end[:2] for end in attempts_of(result)], [(1, "returned"), (2, "failed")])
            cluster.judge([one])
