# SPDX-License-Identifier: Apache-2.0
"""The methods behind the web console, on real clusters: cluster.overview, job.get, the brief lists, cluster.watch."""
import itertools
import json
import os
import re
import subprocess
import threading
import time
import unittest

from harness import democlusters, libclient, stories
from harness.proxy import UP, Forwarder
from harness.stories import Cluster

PROBLEMS = [
    ("AlwaysFails", "import-orders"),
    ("ScheduleMissed", "cert-renew"),
    ("NoMatch", "gpu-train"),
    ("WorkerUnhealthy", "hb07"),
    ("QueuePaused", "thumbs"),
    ("TaskFailed", "send-invoices"),
]


def packets_received(cluster):
    """Returns the packets that the server has received from all clients but the test's own."""
    (server,) = cluster.ensemble.servers
    own = re.search(r"recved=(\d+),[^)]*sid=0x%x," % cluster.client.client_id[0], server.ask("cons", 30.0))
    return server.counters()["zk_packets_received"] - int(own[1])


class Interruption(Forwarder):
    """Calls a function before it forwards the message with this number among those that concern the queue."""

    def __init__(self, target, number, function):
        self.remaining, self.function = number, function
        super().__init__(target)

    def pass_on(self, pair, way, data):
        if way == UP and b"/queues/default/" in data:
            if self.remaining == 0:
                self.function()
            self.remaining -= 1
        return super().pass_on(pair, way, data)


class Lists(unittest.TestCase):
    def test_task_ends_during_a_list(self):
        """Whichever request of the list the end of a task precedes, the task is listed once, and with its name."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            host, port, chroot = re.match(r"([^:]+):(\d+)[^/]*(.*)", cluster.environment["ZKQ_ZK"]).groups()
            for number in itertools.count():
                (task_id,) = cluster.submit("--name=brief", "true")
                with Interruption((host, int(port)), number, lambda: cluster.zkq("cancel", task_id)) as link:
                    output = subprocess.check_output(
                        cluster.program("zkq") + ["status", "--all", "--json", "--zk=" + link.endpoint + chroot],
                        env=cluster.environment,
                    )
                names = [task.get("name") for task in json.loads(output)["items"] if task["id"] == task_id]
                self.assertEqual(names, ["brief"], f"the task ended before message {number}")
                if link.remaining >= 0:
                    break
            self.assertGreater(number, 3)


class Views(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        libclient.require_library(self)
        self.called, self.problems = set(), []

    def tearDown(self):
        self.assertEqual(self.problems, [], "replies differ from openapi.json")

    def fix(self, cluster, call, code):
        """Runs the command that the overview proposes for a problem, and waits until the problem is gone."""

        def find():
            return [problem for problem in call("cluster.overview")["problems"] if problem["code"] == code]

        command = cluster.wait(find, 60, code + " is reported")[0]["command"]
        self.assertEqual(command[0], "zkq")
        democlusters.zkq(cluster, *command[1:])
        cluster.wait(lambda: not find(), 60, code + " is gone")

    def test_five_problems(self):
        with Cluster() as cluster, libclient.Client(self, cluster, cluster.root) as call:
            office = democlusters.Office(cluster)
            replies = []
            call(
                "cluster.watch",
                method="cluster.overview",
                until=lambda item: replies.append(item.get("reply", {})) or replies[-1].get("advice"),
            )
            # On a busy machine, the doctor may also find that ZooKeeper is slow.
            self.assertEqual(
                [
                    (problem["code"], problem["subject"])
                    for problem in replies[-1]["problems"]
                    if problem["code"] not in ("LatencyHigh", "RequestsOutstanding", "SlowDisk")
                ],
                PROBLEMS,
            )
            self.assertIn('relation "orders_2026_12" does not exist', replies[-1]["problems"][0]["detail"])

            def figures_agree():
                summary = call("cluster.overview")["summary"]
                status = json.loads(democlusters.zkq(cluster, "status", "--json"))
                return all(
                    status[key] == summary[key]
                    for key in summary.keys() - {"slots", "slots_used", "failed", "failed_unexamined", "problems"}
                )

            cluster.wait(figures_agree, 60, "the overview has the figures of zkq status")
            stages = call("job.get", id=office.ids["nightly-report"] + "/aggregate[2]")["stages"]
            self.assertEqual(
                [(stage["name"], stage["after"]) for stage in stages],
                [
                    ("extract", []),
                    ("clean", [0]),
                    ("aggregate", [1]),
                    ("charts", [2]),
                    ("tables", [2]),
                    ("publish", [3, 4]),
                ],
            )
            self.assertEqual(call("job.get", id=office.ids["hbase-compact"])["stages"][0]["workers"], ["hb05", "hb06"])
            self.assertEqual(call("schedule.list", brief=True)["attention"], 2)
            self.assertIn(
                "hb07", [item["name"] for item in call("worker.list", brief=True)["items"] if "command" in item]
            )
            for code, _ in PROBLEMS[1:-1]:
                self.fix(cluster, call, code)

    def test_problems_of_failing_tasks_end_with_their_cause(self):
        with Cluster() as cluster, libclient.Client(self, cluster, cluster.root) as call:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            self.assertEqual(call("cluster.overview")["problems"], [])
            cluster.wait(lambda: call("worker.list")["items"][0].get("disk_total_bytes"), 60, "w1 reports its disk")
            script = "test -e %s/$0 || { echo 'error: no such table' >&2; exit 2; }" % cluster.folder

            def repair(name):
                with open(os.path.join(cluster.folder, name), "w"):
                    pass

            democlusters.zkq(
                cluster, "cron", "set", "import", "--at=@every 1s", "--overlap=skip", "sh", "-c", script, "table"
            )
            cluster.wait(
                lambda: any(problem["code"] == "AlwaysFails" for problem in call("cluster.overview")["problems"]),
                60,
                "the import fails every time",
            )
            democlusters.zkq(cluster, "cron", "set", "import", "--at=@yearly", "sh", "-c", script, "table")
            repair("table")
            self.fix(cluster, call, "AlwaysFails")
            cluster.result(*cluster.submit("--retries=1", "--retry-delay=0", "sh", "-c", script, "letter"))
            repair("letter")
            self.fix(cluster, call, "TaskFailed")

    def test_a_worker_that_is_down(self):
        with Cluster() as cluster, libclient.Client(self, cluster, cluster.root) as call:

            def titles():
                return [problem["title"] for problem in call("cluster.overview")["problems"]]

            cluster.dispatcher("d1")
            cluster.worker("w1")
            second = cluster.worker("w2")
            cluster.ready(2)
            cluster.result(*cluster.submit("--where=worker==w2", "true"))
            second.kill()
            cluster.wait(lambda: titles() == ["Worker w2 went down"], 60, "w2 is reported")
            democlusters.zkq(cluster, "worker", "remove", "w2")
            self.assertEqual(titles(), [])

    def test_a_watch_follows_a_busy_cluster(self):
        """Segments fill, close and are deleted, and tasks fail on one worker. No cached reply may stay behind."""
        with Cluster() as cluster, libclient.Client(self, cluster, cluster.root) as call, libclient.Client(
            self, cluster, cluster.root
        ) as other:
            cluster.dispatcher("d1")
            cluster.worker("good")
            cluster.worker("bad")
            cluster.ready(2)
            replies, deadline = [], time.monotonic() + 120
            tasks = [{"argv": ["sh", "-c", 'test "$ZKQ_WORKER" = good'], "retries": 20, "retry_delay": 0}] * 40

            def is_final(item):
                if not replies:
                    other("job.submit", job={"tasks": [{"noop": True, "array": "1-1200"}]})
                    other("task.submit", tasks=tasks)
                if "reply" in item:
                    replies.append(item["reply"])
                fresh = other("cluster.overview")
                self.assertLess(time.monotonic(), deadline, (replies[-1], fresh))
                return (
                    fresh["summary"]["results"] == 1241
                    and all(replies[-1][key] == fresh[key] for key in ("running", "waiting", "queues"))
                    and all(
                        replies[-1]["summary"][key] == fresh["summary"][key]
                        for key in ("results", "failed", "slots_used")
                    )
                )

            call("cluster.watch", method="cluster.overview", interval_seconds=0.1, until=is_final)

            # The bad worker may have been busy with the job, so that it got none of the tasks.
            def is_failing():
                other("task.wait", ids=[item["id"] for item in other("task.submit", tasks=tasks)["items"]])
                return "WorkerFailing" in [problem["code"] for problem in other("cluster.overview")["problems"]]

            cluster.wait(is_failing, 60, "the bad worker is reported")
            self.fix(cluster, other, "WorkerFailing")
            self.assertEqual([row["subject"] for row in other("cluster.overview")["manual"]], ["bad"])

    @stories.slow
    def test_request_budget(self):
        """500 reports change every second, and viewers open one watch after another."""
        with Cluster(own_server=True) as cluster, libclient.Client(self, cluster, cluster.root) as call:
            large = democlusters.Large(cluster)
            views = [
                ("cluster.overview", {}),
                ("worker.list", {"brief": True}),
                ("schedule.list", {"brief": True}),
                ("job.get", {"id": large.ids["job"]}),
            ]
            for method, request in views:
                item = call("cluster.watch", method=method, request=request, until=lambda item: True)["items"][0]
                # zkq web condenses these two replies; console/test_budgets.py checks the size of the result.
                if method not in ("worker.list", "job.get"):
                    self.assertLess(len(json.dumps(item, separators=(",", ":"))), 100000, method)
            done = threading.Event()

            def report():
                for first in itertools.count(0, 100):
                    if done.wait(0.2):
                        break
                    large.report(range(first, first + 100))

            reporter = threading.Thread(target=report)
            before, began = packets_received(cluster), time.monotonic()
            reporter.start()
            try:
                for method, request in views + [("task.list", {"name": "none", "max_examined": 2000})]:
                    call("cluster.watch", method=method, request=request, until=lambda item: True)
            finally:
                done.set()
                reporter.join()
            requests = packets_received(cluster) - before
            self.assertGreater(requests, 2000)
            self.assertLess(requests / (time.monotonic() - began), 500)
