# SPDX-License-Identifier: Apache-2.0
"""Tests listing, showing, retrying and discarding failed tasks and dead letters."""
import json
import subprocess
import unittest

import stories
from stories import Cluster, Ledger


class DeadLetters(unittest.TestCase):
    def record(self, cluster, one, place="done"):
        queue, seg, token = one.split(".")
        return cluster.record("%s/queues/%s/%s/%s/%s" % (stories.ROOT, queue, place, seg, token))

    def payload(self, cluster, one):
        """What a live or ended task says."""
        shown = json.loads(cluster.zkq("show", "--json", one).stdout)["items"][0]
        return shown["task"]

    def retried(self, cluster, *arguments):
        done = cluster.zkq(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.split()

    @stories.short
    def test_retry_resubmits_unsuccessful_tasks(self):
        """Failed, cancelled and lost tasks are resubmitted unchanged; successful and unfinished tasks are not."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.ready(0)
            waiting, = cluster.submit("-p", "7", "sh", "-c", 'echo "$1" >> "$2"', "sh", "cancelled", ledger.path)
            self.assertEqual(cluster.zkq("retry", waiting).returncode, 1)
            self.assertEqual(cluster.zkq("cancel", waiting).returncode, 0)
            cluster.worker("w1", 2)
            cluster.ready(1)
            again, = self.retried(cluster, "retry", waiting)
            self.assertEqual(cluster.result(again)["state"], "done")
            self.assertEqual([words[0] for words in ledger.lines()], ["cancelled"])
            # A batch, whose payloads lie elsewhere; the new one fails, too, and says whose place it took.
            bad = cluster.submit_many([{"argv": ["sh", "-c", "echo %d; exit 3" % i], "name": "n%d" % i} for i in range(3)])
            good, = cluster.submit("--idempotency-key=once", "true")
            for one in bad + [good]:
                cluster.result(one)
            done = cluster.zkq("retry", good)
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertIn("submit it again", done.stderr)
            first = self.retried(cluster, "retry", bad[0])
            self.assertEqual(cluster.result(first[0])["state"], "failed")
            self.assertEqual(self.payload(cluster, first[0])["retry_of"], bad[0])
            self.assertEqual(self.payload(cluster, first[0])["name"], "n0")
            self.assertEqual(self.record(cluster, bad[0])["state"], "failed")
            done = cluster.zkq("retry", bad[0])
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertIn("already retried as " + first[0], done.stderr)
            more = self.retried(cluster, "retry", "--again", bad[0])
            self.assertEqual(cluster.result(more[0])["state"], "failed")
            # All that failed, but for what has been retried: two of the batch, and the latest retry of the third.
            every = self.retried(cluster, "retry", "--failed", "--since=1h")
            self.assertEqual(len(every), 3)
            done = cluster.zkq("wait", *every)
            self.assertEqual(done.returncode, 3, done.stderr)
            names = sorted(self.payload(cluster, one)["name"] for one in every)
            self.assertEqual(names, ["n0", "n1", "n2"])
            cluster.judge([again, *bad, *first, *more, *every])

    @stories.sanitized
    @stories.short
    def test_dead_letter_is_retried_once(self):
        """A dead letter keeps the task, every attempt and the output. Concurrent retries replace it with exactly one
        new task."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", 2)
            cluster.ready(1)
            one, = cluster.submit("--retries=1", "--retry-delay=50ms", "sh", "-c",
                                  'echo x >> "$1"; echo came to "$ZKQ_ATTEMPT"; [ $(wc -l < "$1") -gt 2 ] || exit 4', "sh", ledger.path)
            cluster.wait(lambda: cluster.client.exists(cluster.result_path(one, "dead")), 30, "it is a dead letter")
            cluster.client.create(stories.ROOT + "/queues/default/inbox/t-", b'{"argv":"no list"}', sequence=True)
            cluster.wait(lambda: len(json.loads(cluster.zkq("status", "-s", "dead", "--json").stdout)["items"]) == 2, 20, "both are listed")
            self.assertRegex(cluster.zkq("status", "-s", "dead").stdout, one + ".*retries used up")
            shown = cluster.zkq("show", one).stdout
            for text in ("DEAD", "retries used up", "Command", "came to 2", "exit 4", "w1"):
                self.assertIn(text, shown)
            racers = [subprocess.Popen(cluster.program("zkq") + ["retry", one], stdout=subprocess.PIPE,
                                       stderr=subprocess.PIPE, text=True, env=cluster.environment) for _ in range(4)]
            outs = [racer.communicate(timeout=60) + (racer.returncode,) for racer in racers]
            new = [out for out, _, code in outs if out]
            self.assertEqual((len(new), sorted(code for _, _, code in outs)), (1, [0, 1, 1, 1]), outs)
            new = new[0].strip()
            self.assertEqual(cluster.result(new)["state"], "done")
            old = self.record(cluster, one)
            self.assertEqual((old["state"], old["reason"]), ("discarded", "retried as " + new))
            self.assertEqual(len(old["attempts"]), 1)
            self.assertIsNone(cluster.client.exists(cluster.result_path(one, "dead")))
            # What is no task cannot be retried; it is discarded, once.
            broken, = [item["id"] for item in json.loads(cluster.zkq("status", "-s", "dead", "--json").stdout)["items"]]
            done = cluster.zkq("retry", broken)
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertIn("its task is not valid", done.stderr)
            done = cluster.zkq("discard", "--all", "--yes")
            self.assertEqual((done.returncode, done.stdout), (0, broken + "  discarded\n"), done.stderr)
            self.assertEqual(self.record(cluster, broken)["state"], "discarded")
            done = cluster.zkq("discard", broken)
            self.assertEqual(done.returncode, 1)
            self.assertIn("nothing to discard: DISCARDED", done.stderr)
            self.assertEqual(json.loads(cluster.zkq("status", "-s", "dead", "--json").stdout)["items"], [])
            self.assertNotIn("failed in the last hour", cluster.zkq("status").stdout)
            self.assertEqual(cluster.zkq("admin", "fsck").returncode, 0)
            cluster.judge([new], {"done"})
