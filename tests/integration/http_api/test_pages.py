# SPDX-License-Identifier: Apache-2.0
"""The pages of GET /v1/tasks have every task once, and cost what they return. The reference is "zkq status"."""
import json
import random
import unittest

from harness import historyfiles
from harness.httpclient import serve

NOOP = {"noop": True}


def read_pages(web, query, between=lambda: None):
    items, cursor = [], ""
    while cursor is not None:
        page = web("GET", "/v1/tasks?" + query + (cursor and "&cursor=" + cursor))
        items += page["items"]
        cursor = page.json.get("next_cursor")
        between()
    return items


def list_ids(cluster, *options):
    return sorted(item["id"] for item in json.loads(cluster.zkq("status", "--json", *options).stdout)["items"])


class Pages(unittest.TestCase):
    def fill(self, cluster):
        """Returns the ids of the held tasks. As texts, the queues and the tasks of a batch have another order."""
        held = []
        for queue in "q2", "q10":
            cluster.zkq("queue", "create", queue)
        cluster.worker("all", 4, queues="default,q2,q10")
        for queue in "default", "q2", "q10":
            ended = cluster.submit_many([NOOP, {"argv": ["false"], "name": "bad"}, NOOP] * 9, "--queue=" + queue)
            ended += cluster.submit("--queue=" + queue, "--array=1-3", "--shell", "echo error: {} >&2; false")
            held += cluster.submit_many([NOOP] * 14, "--hold", "--queue=" + queue)
            cluster.zkq("wait", *ended)
        return held

    def test_selections(self):
        with serve(workers=0) as (cluster, web):
            self.fill(cluster)
            for query, options in (
                ("scope=all", ["-a"]),
                ("scope=live", ["--state=held"]),
                ("state=failed", ["--state=failed"]),
                ("scope=all&name=bad&queue=q10", ["-a", "--name=bad", "-Qq10"]),
                ("scope=all&members=true", ["-a", "--members"]),
            ):
                expected = list_ids(cluster, *options)
                for limit in 4, 13, 1000:
                    with self.subTest(query, limit=limit):
                        items = read_pages(web, "%s&limit=%d" % (query, limit))
                        self.assertEqual(sorted(item["id"] for item in items), expected)
                by_id = {item["id"]: item for item in items}
                for whole in json.loads(cluster.zkq("status", "--json", *expected).stdout)["items"]:
                    if whole["state"] != "held":
                        self.assertEqual(by_id[whole["id"]] | whole, by_id[whole["id"]])

    def test_tasks_end_and_pass_into_the_history_meanwhile(self):
        with serve(workers=0) as (cluster, web):
            held = self.fill(cluster)
            cluster.store(twin=False)
            for queue in "default", "q2", "q10":
                cluster.zkq("queue", "set", queue, "--keep-history=400d")
            expected = list_ids(cluster, "-a")
            random.Random(1).shuffle(held)
            steps = [held[:10], held[10:20], None, held[20:30], held[30:]]

            def change():
                if steps and (ids := steps.pop(0)):
                    cluster.zkq("release", *ids)
                elif len(steps) == 2:
                    cluster.zkq("wait", *held[:20])
                    historyfiles.remove_results(cluster)

            items = read_pages(web, "scope=all&history=true&limit=11", change)
            self.assertEqual(sorted(item["id"] for item in items), expected)
            self.assertTrue(any(item.get("from_history") for item in items))

    def test_requests(self):
        with serve(own_server=True) as (cluster, web):
            cluster.zkq("wait", *cluster.submit_many([NOOP] * 1200))

            def count_requests(action):
                """The daemons only add requests, so the lowest of a few counts is closest."""
                counts = []
                for _ in range(3):
                    before = cluster.ensemble.counters()["zk_packets_received"]
                    self.assertEqual(len(action()), 1200)
                    counts.append(cluster.ensemble.counters()["zk_packets_received"] - before)
                return min(counts)

            whole = count_requests(lambda: list_ids(cluster, "-a"))
            self.assertLess(count_requests(lambda: read_pages(web, "scope=all")), 2 * whole)
