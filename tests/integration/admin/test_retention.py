# SPDX-License-Identifier: Apache-2.0
"""Retention and the memory budget; see MEMORY in zkq-limits(7). tests/sim/story_budget.c has the random runs."""
import datetime
import json
import os
import re
import unittest

from harness import stories, userdir
from harness.stories import QUEUE, ROOT, Cluster

MIB = 1 << 20
ZNODE_BYTES = 320
PIPELINE = """stages:
  map: {array: 1-%d, shell: "printf '%%0200d\\\\n' {}; echo {} >o{}", return: "o{}"}
  merge: {receive: map, shell: "find . -name 'o*' -exec cat {} + | sort -u | wc -l >total", return: total}
"""


def start(cluster, mebibytes=1):
    """Starts the daemons, and returns a user's directory."""
    cluster.dispatcher("d1", extra=["--tree-memory=%dM" % mebibytes])
    cluster.worker("w1", 4)
    cluster.ready(1)
    if mebibytes != 64:
        cluster.wait(lambda: cluster.client.get(ROOT + "/queues")[0], 20, "the leader publishes its budget")
    return userdir.Client(cluster, "user")


def measure_tree(cluster):
    """Returns the server memory of all znodes."""
    total, paths = 0, [ROOT]
    while paths:
        stats = [(path, cluster.client.exists_async(path)) for path in paths]
        paths = []
        for path, reply in stats:
            stat = reply.get()
            if stat:
                total += ZNODE_BYTES + stat.dataLength
            if stat and stat.numChildren:
                paths += [path + "/" + name for name in cluster.children(path)]
    return total


def find_largest_size(client, *arguments):
    refusal = client.zkq(*arguments, code=65).stderr
    return int(re.search(r"at most (\d+) such tasks fit", refusal)[1])


def list_problems(cluster):
    return [item["code"] for item in json.loads(cluster.zkq("doctor", "--dry-run", "--json").stdout)["items"]]


class Jobs(unittest.TestCase):
    def test_missed_run_names_waiting_max(self):
        with Cluster() as cluster:
            client = start(cluster)
            client.zkq("cron", "set", "wide", "--at=@every 1s", "--array=1-3", "true")
            cluster.client.set(ROOT + "/queues/default", b'{"v":1,"waiting_max":2}')
            cluster.wait(
                lambda: "exceeds the queue's waiting_max; see MANY" in client.zkq("status", "--json").stdout,
                60,
                "a run is missed",
            )
            # A job of exactly that size is missed only while other tasks wait.
            waiting = client.zkq("submit", "--where=zone==none", "true").stdout.strip()
            cluster.client.set(ROOT + "/queues/default", b'{"v":1,"waiting_max":3}')
            cluster.wait(lambda: "the queue was full" in client.zkq("status", "--json").stdout, 60, "the queue is full")
            client.zkq("cancel", waiting)
            cluster.wait(lambda: "DONE" in client.zkq("status", "--all", "--name=wide").stdout, 60, "a run succeeds")

    def test_refusal_names_what_fits(self):
        with Cluster() as cluster:
            client = start(cluster)
            size = find_largest_size(client, "submit", "--array=1-1000", "true")
            self.assertEqual(
                find_largest_size(client, "cron", "set", "big", "--at=@yearly", "--array=1-1000", "true"), size
            )
            needed = re.search(r"--tree-memory=\d+M", client.zkq("submit", "--array=1-1000", "true", code=65).stderr)[0]
            client.zkq("cron", "set", "daily", "--at=@daily", "--array=1-100", "true")
            days = "--date=%s..%s" % tuple(datetime.date.today() - datetime.timedelta(back) for back in (12, 2))
            self.assertIn("give a shorter range", client.zkq("cron", "run", "daily", days, code=65).stderr)

            job = client.submit("--hold", "--array=1-%d" % size, "true")
            cluster.wait(lambda: cluster.record(ROOT + "/queues").get("tasks", 0) > MIB / 2, 20, "the job is counted")
            self.assertIn(
                "no room for a job of 100 tasks", client.zkq("submit", "--array=1-100", "true", code=75).stderr
            )
            client.zkq("run", "true")
            client.zkq("cancel", job)
            cluster.result(job, 60)
            self.assertRegex(
                cluster.zkq("doctor", "-v").stdout, r"--tree-memory=1M in use; there is room for about \d+ results"
            )

            cluster.daemons[0].terminate()
            cluster.dispatcher("d2", extra=[needed])
            cluster.wait(
                lambda: cluster.record(ROOT + "/queues")["tree_memory"] > MIB, 60, "the new budget is published"
            )
            client.submit("--hold", "--array=1-1000", "true")

    def test_retry_keeps_all_earlier_tries(self):
        with Cluster() as cluster:
            client = start(cluster, 64)
            command = "test {} = 1 -o -e %s/ok{} && echo {}" % cluster.folder
            job = client.submit("--array=1-3", "--shell", command)
            cluster.result(job)
            client.write("../ok2", "")
            cluster.submit_many([{"noop": True}] * 750)
            job = client.zkq("retry", job).stdout.strip()
            cluster.result(job)
            client.write("../ok3", "")
            client.zkq("queue", "pause", "default")
            job = client.zkq("retry", job).stdout.strip()
            client.zkq("hold", job)
            client.zkq("queue", "resume", "default")
            later = cluster.submit_many([{"noop": True}] * 2000)[1000]
            cluster.result(later, 60)
            cluster.client.set(QUEUE, b'{"v":1,"retain_count":1}')
            cluster.wait(lambda: not cluster.client.exists(cluster.result_path(later)), 60, "a later result is removed")
            cluster.client.set(QUEUE, b'{"v":1}')
            self.assertEqual(client.zkq("logs", job + "[1]").stdout.split()[-1], "1")
            self.assertEqual(client.zkq("results", "--no-header", "--state=done", job).stdout.count(",done,"), 2)
            client.zkq("release", job)
            client.zkq("wait", job)
            self.assertEqual(client.zkq("logs", "--no-header", job).stdout.split(), ["1", "2", "3"])

    def test_sources_need_room_once(self):
        with Cluster() as cluster:
            client = start(cluster)
            cluster.store()

            def await_use(is_expected):
                cluster.wait(lambda: is_expected(cluster.record(ROOT + "/queues").get("tasks", 0) / MIB), 20, "the use")

            source = client.submit("--array=1-300", "--return=o{}", "touch", "o{}")
            self.assertEqual(cluster.result(source, 120)["state"], "done")
            refusal = client.zkq("submit", "--array=1-300", "--receive-each", source, "true", code=65).stderr
            self.assertIn("together with its 300 sources", refusal)

            merge = ["--hold", "--receive", source, "true"]
            other = client.submit("--hold", "--array=1-100", "true")
            receivers = [client.submit(*merge)]
            await_use(lambda share: share > 0.35)
            receivers += [client.submit(*merge), client.submit("--array=1-2", *merge)]
            client.zkq("cancel", other, *receivers)
            await_use(lambda share: share < 0.1)

            client.submit("--hold", "--array=1-300", "true")
            await_use(lambda share: share > 0.35)
            self.assertIn("no room", client.zkq("submit", *merge, code=75).stderr)
            self.assertIn("no room", client.zkq("submit", "--array=1-2", *merge, code=75).stderr)

    def test_last_resort_is_a_problem(self):
        with Cluster() as cluster:
            client = start(cluster)
            stages = [
                {"array": "1-260", "shell": "printf %04000d 0 >$ZKQ_RESULT_FILE"},
                {"argv": ["true"], "start_in": 3600},
            ]
            client.zkq("submit", "--file=-", text="".join(json.dumps(stage) + "\n" for stage in stages))
            cluster.wait(lambda: "ResultsStuck" in list_problems(cluster), 120, "the results are stuck without a store")
            self.assertNotIn("ResultsRemoved", list_problems(cluster))
            cluster.store()
            cluster.wait(lambda: b"lost_results" in cluster.client.get(ROOT + "/queues")[0], 120, "results are removed")
            self.assertIn("ResultsRemoved", list_problems(cluster))
            self.assertIn("Queue default has lost results of unfinished work", cluster.zkq("status").stdout)

    @stories.slow
    def test_largest_pipelines_are_complete(self):
        with Cluster(own_server=True) as cluster:
            client = start(cluster)
            cluster.store()
            client.write("p.yaml", PIPELINE % 100000)
            size = find_largest_size(client, "submit", "p.yaml") - 1
            client.write("p.yaml", PIPELINE % size)
            for number in range(3):
                job = client.submit("p.yaml")
                self.assertEqual(cluster.result(job, 600)["state"], "done")
                reader = userdir.Client(cluster, "reader%d" % number)
                reader.zkq("get", job + "/map")
                self.assertEqual(len(os.listdir(reader.directory)), size)
                self.assertEqual(len(reader.zkq("logs", "--no-header", job + "/map").stdout.split()), size)
                reader.zkq("get", job)
                self.assertEqual(int(reader.read("total")), size)
            cluster.wait(lambda: measure_tree(cluster) < MIB, 60, "the tree is within its budget")


class Refusals(unittest.TestCase):
    def test_results_without_a_store(self):
        """The queue warns, refuses and halts instead of losing a result, and a store ends that."""
        with Cluster() as cluster:
            client = start(cluster)
            client.zkq("queue", "create", "other")
            ids = [client.submit("--wait", "echo", "first")]
            client.write(
                "p.yaml", "stages:\n  work: {shell: exec sleep 600}\n  tidy: {shell: echo tidied, final: true}\n"
            )
            job = client.submit("p.yaml")
            # Accepted work whose results do not fit, because they are much larger than its tasks.
            line = json.dumps({"shell": "printf %04000d 0 >$ZKQ_RESULT_FILE", "hold": True}) + "\n"
            batches = [client.zkq("submit", "--stream=-", text=line * 40).stdout.split() for _ in range(8)]
            waiting, cancelled = (client.submit("--hold", "true") for _ in range(2))

            def is_halted():
                return any(usage.get("halted") for usage in cluster.record(ROOT + "/queues").get("queues", []))

            for batch in batches[:3]:
                client.zkq("release", *batch)
                client.zkq("wait", *batch)
            cluster.wait(lambda: "ResultsStuck" in list_problems(cluster), 60, "the problem arises")
            ids.append(client.submit("--wait", "true"))
            client.zkq("release", *(one for batch in batches[3:] for one in batch))
            cluster.wait(lambda: is_halted() and cluster.record(QUEUE + "/tasks").get("full"), 60, "the queue halts")

            advice = "results of queue default take .* start or upgrade zkq-store, shorten the --keep .*--tree-memory"
            self.assertRegex(client.zkq("submit", "true", code=75).stderr, advice)
            self.assertRegex(client.zkq("submit", "-Q", "other", "--array=1-100", "true", code=75).stderr, advice)
            client.zkq("cancel", client.submit("-Q", "other", "true"), cancelled)
            client.zkq("cancel", job)
            self.assertEqual(cluster.result(job, 60)["state"], "cancelled")
            self.assertIn("tidied", client.zkq("logs", job + "/tidy").stdout)
            client.zkq("release", waiting)
            cluster.wait(
                lambda: "results of queue default take" in " ".join(client.zkq("explain", waiting).stdout.split()),
                60,
                "the task waits for the results",
            )
            self.assertNotIn("keep-history", cluster.zkq("doctor").stdout + cluster.zkq("status").stdout)

            cluster.store()
            ids += [waiting, *(one for batch in batches for one in batch)]
            client.zkq("wait", *ids)
            cluster.wait(lambda: measure_tree(cluster) < MIB, 60, "the tree is within its budget")
            self.assertEqual(client.zkq("logs", ids[0]).stdout, "first\n")
            self.assertEqual(
                client.zkq("results", "--no-header", "-o", "state", *ids).stdout.split(), ["DONE"] * len(ids)
            )
            self.assertNotIn("ResultsStuck", list_problems(cluster))

    def test_too_many_keys(self):
        with Cluster() as cluster:
            client = start(cluster)
            first = client.submit("--idempotency-key=first", "true")
            lines = "".join('{"noop":true,"idempotency_key":"%d"}\n' % number for number in range(20000))
            self.assertIn(
                "no room for more idempotency keys", client.zkq("submit", "--stream=-", text=lines, code=75).stderr
            )
            client.zkq("submit", "--idempotency-key=new", "--array=1-2", "true", code=75)
            self.assertIn("QueueFull", list_problems(cluster))
            self.assertEqual(client.submit("--idempotency-key=first", "true"), first)
            client.zkq("run", "true")
            client.zkq("cancel", client.submit("--hold", "true"))
            client.zkq("queue", "create", "other")
            client.submit("-Q", "other", "--idempotency-key=new", "true")
            cluster.wait(lambda: measure_tree(cluster) < MIB * 1.1, 60, "the tree is within its budget")

    def test_retries_and_backfills_need_no_room_for_keys(self):
        with Cluster() as cluster:
            client = start(cluster)
            failed = client.submit("false"), client.submit("--array=1-2", "false")
            client.zkq("cron", "set", "task", "--at=@yearly", "--tz=UTC", "true")
            client.zkq("cron", "set", "job", "--at=@yearly", "--tz=UTC", "--array=1-2", "true")
            for prefix in "", "zkq-request-":
                lines = "".join('{"noop":true,"idempotency_key":"%s%01000d"}\n' % (prefix, n) for n in range(2000))
                self.assertIn("keys of queue default", client.zkq("submit", "--stream=-", text=lines, code=75).stderr)
            client.zkq("wait", *failed, code=1)
            client.zkq("retry", *failed)
            for name in "task", "job":
                client.zkq("cron", "run", name, "--date=2020-01-01")

    def test_refusal_names_the_queue_with_the_backlog(self):
        with Cluster() as cluster:
            client = start(cluster)
            client.zkq("queue", "create", "flood")
            client.submit("--hold", "--array=1-150", "true")
            cluster.wait(
                lambda: cluster.zkq("submit", "-Q", "flood", "echo", "x" * 50000).returncode == 75, 60, "a refusal"
            )
            cluster.wait(lambda: cluster.record(QUEUE + "/tasks").get("full"), 60, "both queues are full")
            for options in [], ["--array=1-2"]:
                self.assertRegex(
                    client.zkq("submit", *options, "true", code=75).stderr,
                    "queue default is full: .* tasks of queue flood take",
                )

    def test_too_many_schedules(self):
        with Cluster() as cluster:
            client = start(cluster)
            names = ("s%d" % number for number in range(1000))

            def is_refused():
                done = cluster.zkq("cron", "set", next(names), "--at=@yearly", "echo", "x" * 20000)
                return "no room for more schedules, because the schedules of queue default" in done.stderr

            cluster.wait(is_refused, 60, "a schedule is refused")
            client.zkq("cron", "set", "s0", "--at=@monthly")
            client.zkq("cron", "remove", "s1")
            client.zkq("run", "true")
