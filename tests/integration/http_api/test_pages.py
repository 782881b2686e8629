# SPDX-License-Identifier: Apache-2.0
"""The pages of GET /v1/tasks have every task once, and cost what they return. The reference is "zkq status"."""
import json
import random
import re
import unittest
import urllib.request

from kazoo.security import make_digest_acl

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

    def test_unfinished_members_name_their_job(self):
        with serve(workers=0) as (cluster, web):
            (job,) = cluster.submit("--array=1-3", "--", "true")
            cluster.wait(lambda: len(read_pages(web, "members=true&limit=2")) == 3, 60, "the members are listed")
            self.assertEqual([item.get("job_id") for item in read_pages(web, "members=true&limit=2")], [job] * 3)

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

    def test_errors(self):
        with serve(workers=0) as (cluster, web):
            for scope in "live", "all":
                self.assertEqual(web("GET", "/v1/tasks?queue=nope&scope=" + scope, status=404).code, "NoQueue")
                self.assertEqual(web("GET", "/v1/tasks?cursor=zz.0.a&scope=" + scope)["items"], [])
            web("POST", "/v1/task.list", {"after_id": "", "summary": True}, status=400)

    def test_unreadable_and_removed_queues_are_omitted(self):
        with serve(workers=0) as (cluster, web):
            ids = {}
            for queue in "a", "b", "c":
                cluster.zkq("queue", "create", queue)
                ids[queue] = cluster.submit_many([NOOP] * 3, "--queue=" + queue)
                cluster.zkq("cancel", ids[queue][0])
            self.assertEqual(cluster.zkq("queue", "remove", "--force", "--yes", "b").returncode, 0)
            cluster.leader().terminate()
            cluster.client.set_acls(cluster.root + "/queues/a/tasks", [make_digest_acl("other", "key", all=True)])
            self.assertEqual([item["id"] for item in read_pages(web, "scope=all&limit=1")], ids["c"])
            web("GET", "/v1/tasks?scope=all&queue=a", status=403)
            web("GET", "/v1/tasks?scope=all&queue=b", status=404)

    def test_live_tasks_in_many_segments(self):
        """The members take their state from an entry in an earlier segment, and the rare tasks are far apart."""
        with serve(workers=0) as (cluster, web):
            cluster.zkq("queue", "create", "a")
            for queue in "default", "a":
                cluster.submit_many(([NOOP] * 899 + [NOOP | {"name": "rare"}]) * 3, "--queue=" + queue)
            cluster.submit("--hold", "--array=1-1100", "true")
            cluster.zkq("cancel", *list_ids(cluster, "--name=rare")[::2])
            for query, options, count in (
                ("name=rare&limit=2", ["--name=rare"], 3),
                ("name=rare&limit=2&scope=all", ["--name=rare", "-a"], 6),
                ("state=held&members=true&limit=400", ["--state=held", "--members"], 1100),
                ("queue=a&scope=all&limit=1000", ["-Qa", "-a"], 2700),
            ):
                with self.subTest(query):
                    ids = [item["id"] for item in read_pages(web, query)]
                    self.assertEqual((sorted(ids), len(ids)), (list_ids(cluster, "--count=0", *options), count))


class Cost(unittest.TestCase):
    def count(self, cluster, action, expected, counter="zk_packets_received"):
        """The daemons only add requests, so the lowest of a few counts is closest."""
        counts = []
        for _ in range(2):
            before = cluster.ensemble.counters()[counter]
            self.assertEqual(len(action()), expected)
            counts.append(cluster.ensemble.counters()[counter] - before)
        return min(counts)

    def check_all_pages(self, cluster, web, count):
        whole = self.count(cluster, lambda: list_ids(cluster, "-a"), count)
        self.assertLess(self.count(cluster, lambda: read_pages(web, "scope=all"), count), 2 * whole)

    def test_results_beside_other_queues(self):
        with serve(own_server=True) as (cluster, web):
            for number in range(20):
                cluster.zkq("queue", "create", "q%d" % number)
            cluster.zkq("wait", *cluster.submit_many([NOOP] * 1200))
            self.check_all_pages(cluster, web, 1200)

    def test_live_tasks(self):
        with serve(workers=0, own_server=True) as (cluster, web):
            # Each task with an idempotency key has its own znode, so zkq status must read each too.
            cluster.submit_many([NOOP | {"idempotency_key": str(number)} for number in range(600)])
            self.check_all_pages(cluster, web, 600)

            def count_bytes():
                return self.count(cluster, lambda: web("GET", "/v1/tasks?limit=10")["items"], 10, "zk_response_bytes")

            cluster.submit_many([NOOP] * 2000)
            before = count_bytes()
            cluster.submit_many([NOOP] * 10000)
            self.assertLess(count_bytes(), 1.5 * before)

    def test_history(self):
        with serve(own_server=True) as (cluster, web):
            store = cluster.store(twin=False)
            cluster.zkq("queue", "set", "default", "--keep-history=400d")
            ids = cluster.submit_many(([NOOP] * 999 + [NOOP | {"name": "rare"}]) * 3)
            cluster.zkq("wait", *ids)
            historyfiles.remove_results(cluster)
            recent = cluster.submit_many([NOOP] * 600)
            cluster.zkq("wait", *recent)
            historyfiles.run_pass(cluster)
            for query, expected in ("limit=700", ids + recent), ("limit=2&name=rare", ids[999::1000]):
                items = read_pages(web, "history=true&" + query)
                self.assertEqual(sorted(item["id"] for item in items), sorted(expected))

            def count_sent():
                with urllib.request.urlopen("http://%s/metrics" % store.address, timeout=60) as reply:
                    return int(re.search(rb"(?m)^zkq_store_transferred_bytes_total.*sent.* (\d+)$", reply.read())[1])

            def read_page():
                return web("GET", "/v1/tasks?history=true&cursor=" + ids[1010])["items"]

            before = count_sent()
            list_ids(cluster, "--history", "--count=0")
            whole = count_sent() - before
            read_page()
            self.assertLess(count_sent() - before - whole, whole / 3)
            self.assertLess(self.count(cluster, read_page, 100), 100)  # no result of a later segment is read
