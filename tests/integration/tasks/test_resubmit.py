# SPDX-License-Identifier: Apache-2.0
"""Tests listing, showing, retrying and dismissing failed tasks, and their retention."""
import json
import pathlib
import subprocess
import unittest

from harness import stories
from harness.stories import Cluster, Ledger


class Resubmit(unittest.TestCase):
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
            (waiting,) = cluster.submit("-p", "7", "sh", "-c", 'echo "$1" >> "$2"', "sh", "cancelled", ledger.path)
            self.assertEqual(cluster.zkq("retry", waiting).returncode, 1)
            self.assertEqual(cluster.zkq("cancel", waiting).returncode, 0)
            cluster.worker("w1", 2)
            cluster.ready(1)
            (again,) = self.retried(cluster, "retry", waiting)
            self.assertEqual(cluster.result(again)["state"], "done")
            self.assertEqual([words[0] for words in ledger.lines()], ["cancelled"])
            # A batch, whose payloads lie elsewhere; the new one fails, too, and says whose place it took.
            bad = cluster.submit_many(
                [{"argv": ["sh", "-c", "echo %d; exit 3" % i], "name": "n%d" % i} for i in range(3)]
            )
            (good,) = cluster.submit("--idempotency-key=once", "true")
            for one in bad + [good]:
                cluster.result(one)
            done = cluster.zkq("retry", good)
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertIn("submit it again", done.stderr)
            first = self.retried(cluster, "retry", bad[0])
            self.assertEqual(cluster.result(first[0])["state"], "failed")
            self.assertEqual(self.payload(cluster, first[0])["retry_of"], bad[0])
            self.assertEqual(self.payload(cluster, first[0])["name"], "n0")
            self.assertEqual(cluster.result(bad[0])["state"], "failed")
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
    def test_failure_is_retried_once(self):
        """A failure keeps the task, every attempt and the output. Concurrent retries create exactly one
        new task."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", 2)
            cluster.ready(1)
            (one,) = cluster.submit(
                "--retries=1",
                "--retry-delay=50ms",
                "sh",
                "-c",
                'echo x >> "$1"; echo came to "$ZKQ_ATTEMPT"; [ $(wc -l < "$1") -gt 2 ] || exit 4',
                "sh",
                ledger.path,
            )
            cluster.result(one)
            cluster.client.create(stories.ROOT + "/queues/default/inbox/t-", b'{"argv":"no list"}', sequence=True)
            cluster.wait(
                lambda: len(json.loads(cluster.zkq("status", "--failed", "--json").stdout)["items"]) == 2,
                20,
                "both are listed",
            )
            self.assertRegex(cluster.zkq("status", "--failed").stdout, one + ".*retries used up")
            shown = cluster.zkq("show", one).stdout
            for text in ("FAILED", "retries used up", "Command", "came to 2", "exit 4", "w1"):
                self.assertIn(text, shown)
            racers = [
                subprocess.Popen(
                    cluster.program("zkq") + ["retry", one],
                    stdout=subprocess.PIPE,
                    stderr=subprocess.PIPE,
                    text=True,
                    env=cluster.environment,
                )
                for _ in range(4)
            ]
            outs = [racer.communicate(timeout=60) + (racer.returncode,) for racer in racers]
            new = [out for out, _, code in outs if out]
            self.assertEqual((len(new), sorted(code for _, _, code in outs)), (1, [0, 1, 1, 1]), outs)
            new = new[0].strip()
            self.assertEqual(cluster.result(new)["state"], "done")
            self.assertEqual(len(cluster.result(one)["attempts"]), 1)
            self.assertIn("retried as " + new, cluster.zkq("show", one).stdout)
            # An invalid task cannot be retried, but it can be dismissed.
            (broken,) = {
                item["id"] for item in json.loads(cluster.zkq("status", "--failed", "--json").stdout)["items"]
            } - {one}
            done = cluster.zkq("retry", broken)
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertIn("its task is not valid", done.stderr)
            done = cluster.zkq("dismiss", broken)
            self.assertEqual((done.returncode, done.stdout), (0, broken + "  dismissed\n"), done.stderr)
            self.assertNotIn("Task ", cluster.zkq("status").stdout)
            self.assertEqual(cluster.zkq("admin", "fsck").returncode, 0)
            cluster.judge([new], {"done"})

    def test_retry_after_later_results_have_expired(self):
        """An earlier run of a schedule does not become the latest, and a pipeline names the way to get its input
        back."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 4)
            cluster.ready(1)
            cluster.store()
            fixed = cluster.folder + "/fixed"
            cluster.zkq("cron", "set", "dump", "--at=@yearly", "--", "test", "-e", fixed)
            runs = []
            for _ in range(2):
                runs.append(cluster.zkq("cron", "run", "dump").stdout.strip())
                cluster.result(runs[-1])
            pathlib.Path(cluster.folder, "job.yaml").write_text(
                "stages:\n  a: {shell: touch x, return: x}\n  b: {receive: a, shell: exit 1}\n", encoding="ascii"
            )
            (job,) = cluster.submit("--file=job.yaml")
            cluster.result(job)
            filler = cluster.submit_many([{"noop": True}] * 600)
            cluster.result(filler[-1])
            cluster.client.set(stories.QUEUE, b'{"v":1,"retain_count":1}')
            cluster.wait(lambda: not cluster.record(cluster.result_path(job + "_1")), 30, "the successes are removed")
            self.assertIn("to produce them again, add --from=", cluster.zkq("retry", job).stderr)

            pathlib.Path(fixed).touch()
            self.assertEqual(len(cluster.zkq("retry", "--wait", runs[1]).stdout.split()), 1)
            cluster.wait(lambda: not cluster.record(cluster.result_path(runs[1])), 30, "the retried run is removed")
            done = cluster.zkq("retry", "--schedule=dump")
            self.assertEqual((done.returncode, done.stdout), (0, ""))
            self.assertIn("1 not retried, because a later run", done.stderr)
            self.assertEqual(len(cluster.zkq("retry", runs[0]).stdout.split()), 1)

    def test_open_failures_outlast_other_results(self):
        """They survive a change of the leader and an import, and expire once they are retried or dismissed."""
        with Cluster() as cluster:

            def exists(one):
                return bool(cluster.client.exists(cluster.result_path(one)))

            def output(*arguments, **options):
                done = cluster.zkq(*arguments, **options)
                self.assertEqual(done.returncode, 0, done.stderr)
                return done.stdout

            dispatcher, worker = cluster.dispatcher("d1"), cluster.worker("w1", 4)
            cluster.ready(1)
            fixed = cluster.folder + "/fixed"
            good, retried, dismissed = (
                cluster.submit(*command)[0] for command in (["true"], ["test", "-e", fixed], ["false"])
            )
            skipped = output("submit", "--after", retried, "true").strip()
            # The job spans two segments.
            lines = [{"argv": ["test", "-e", fixed]}] + [{"noop": True}] * 800
            job = output("submit", "--file=-", text="".join(json.dumps(line) + "\n" for line in lines)).strip()
            cluster.zkq("wait", job)
            member = json.loads(output("status", "--json", "--failed", "--members", job))["items"][0]["id"]
            self.assertNotEqual(member.split(".")[1], job.split(".")[1])
            cluster.result(cluster.submit_many([{"noop": True}] * 800)[-1])
            cluster.client.set(stories.QUEUE, b'{"v":1,"retain_count":1}')
            cluster.wait(lambda: not exists(good), 30, "the success is removed")
            output("admin", "fsck")
            worker.terminate()
            dispatcher.terminate()
            export = output("admin", "export")
            cluster.client.delete(stories.ROOT, recursive=True)
            output("admin", "import", text=export)
            cluster.dispatcher("d2")
            cluster.worker("w2", 4)
            cluster.ready(1)
            self.assertCountEqual(
                output("status", "--failed", "--no-header", "-q", "-o", "id").split(), [retried, dismissed, job]
            )
            self.assertIn("its result was removed", cluster.zkq("show", good).stderr)
            pathlib.Path(fixed).touch()
            self.assertEqual(len(output("retry", "--wait", retried, job).split()), 3, "the skipped task is retried too")
            cluster.wait(
                lambda: not any(map(exists, (retried, skipped, member, job))), 30, "the retried failures are removed"
            )
            self.assertIn("already retried", cluster.zkq("retry", retried).stderr)
            self.assertTrue(exists(dismissed))
            output("dismiss", dismissed)
            cluster.wait(
                lambda: "0" not in cluster.children(stories.QUEUE + "/done"), 30, "the dismissed failure is removed"
            )
