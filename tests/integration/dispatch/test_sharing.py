# SPDX-License-Identifier: Apache-2.0
"""One queue cannot starve another. See SHARING A CLUSTER in zkq-queue(1)."""
import json
import os
import time
import unittest

from harness import daemonhttp, stories
from harness.stories import QUEUE, ROOT, Cluster, Ledger

from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

SUBMITTED = "tasks", "inbox", "keys", "classes", "jobs", "requests", "schedules"
READ_ONLY = [make_acl("world", "anyone", read=True, admin=True)]


class Shares(unittest.TestCase):
    # For each team: the slots of a task, its shortest run time, and enough tasks for a backlog throughout the test.
    TEAMS = {"wide": (4, 10, 200), "long": (1, 30, 300), "short": (1, 2, 3000)}
    WORKERS, SLOTS = 3, 4
    MEASURED_S = 600

    @staticmethod
    def mean_slots(ledger, team, slots, begin, end):
        """Returns the mean number of slots that the team's tasks held, from lines with their start and run time."""
        runs = [(float(line[1]), float(line[2])) for line in ledger.lines() if line[0] == team]
        return slots * sum(max(0, min(start + run, end) - max(start, begin)) for start, run in runs) / (end - begin)

    @stories.slow
    def test_three_teams_across_a_change_of_leader(self):
        """Teams of equal weight with long, short and wide tasks each hold a third of the slots, within a fifth.

        The wide team submits first. If it found the cluster full, it would wait five minutes for a reservation.
        """
        with Cluster(session_s=stories.SESSION_S) as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.dispatcher("d2")
            for number in range(self.WORKERS):
                cluster.worker("w%d" % number, self.SLOTS, queues=",".join(self.TEAMS))
            cluster.ready(self.WORKERS)
            script = 'echo "$1 $(date +%s.%N) $2" >> "$0"; exec sleep "$2"'
            for team, (slots, run_s, count) in self.TEAMS.items():
                self.assertEqual(cluster.zkq("queue", "create", team).returncode, 0)
                runs = ["%.2f" % (run_s * (1 + i * 7 % 10 / 20)) for i in range(count)]
                tasks = [{"argv": ["sh", "-c", script, ledger.path, team, run], "cpus": slots} for run in runs]
                cluster.submit_many(tasks, "-Q", team)
            cluster.wait(lambda: {line[0] for line in ledger.lines()} == set(self.TEAMS), 120, "all teams have started")

            begin = time.time()
            end = begin + self.MEASURED_S
            cluster.wait(lambda: time.time() > (begin + end) / 2, self.MEASURED_S, "half of the time has passed")
            old = cluster.leader()
            old.kill()
            cluster.wait(lambda: cluster.leader() not in (None, old), 120, "the other dispatcher leads")
            cluster.wait(lambda: time.time() > end, self.MEASURED_S, "the time has passed")

            fair = self.WORKERS * self.SLOTS / len(self.TEAMS)
            held = {team: self.mean_slots(ledger, team, self.TEAMS[team][0], begin, end) for team in self.TEAMS}
            print("mean slots: " + ", ".join("%s %.2f" % pair for pair in held.items()))
            for team, slots in held.items():
                self.assertAlmostEqual(slots, fair, delta=fair / 5, msg="%s: %s" % (team, held))


class Sharing(unittest.TestCase):
    def zkq(self, cluster, *arguments):
        done = cluster.zkq(*arguments, seconds=60)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def start(self, cluster, *options):
        cluster.dispatcher("d1", extra=options)
        worker = cluster.worker("w1", 3, queues="default,other")
        cluster.ready(1)
        self.zkq(cluster, "queue", "create", "other")
        return worker

    def test_limited_priority_and_shares_are_shown(self):
        with Cluster() as cluster:
            self.start(cluster)
            self.zkq(cluster, "queue", "set", "other", "--max-priority=5")
            running = self.zkq(cluster, "submit", "-Q", "other", "--array=1-3", "sleep", "600").strip()
            cluster.wait(lambda: len(cluster.claims()) == 3, 20, "the queue has all slots")
            (urgent,) = cluster.submit("-Q", "other", "--priority=9", "sleep", "600")
            (ordinary,) = cluster.submit("true")
            self.assertIn(
                "\nPriority  9, but its queue has --max-priority 5: against other queues, it counts as 5\n"
                "Position  first\n"
                "Shares    1 of its priority waits in other queues; its own queue holds 100% of the contested slots, "
                "and is due 50%\n"
                "          queue default goes first: it holds 0% of the contested slots, and is due 50%\n",
                self.zkq(cluster, "explain", urgent),
            )
            self.assertRegex(self.zkq(cluster, "queue", "list"), r"\nother .* 100%  50% .* priority at most 5; all")
            address = cluster.record("%s/candidates/%s" % (cluster.root, cluster.candidates()[0]))["http"]

            def metrics():
                values = daemonhttp.metrics_of(address)
                names = "slots_used", "share_ratio", "share_due_ratio"
                return [values.get('zkq_queue_%s{queue="other"}' % name) for name in names]

            cluster.wait(lambda: metrics() == [3, 1, 0.5], 60, "the metrics have the share")
            self.zkq(cluster, "cancel", running + "[1]")
            self.zkq(cluster, "wait", ordinary)  # the urgent task would have kept the slot

            self.zkq(cluster, "queue", "set", "other", "--max-priority=9")
            self.assertNotIn("priority", self.zkq(cluster, "queue", "show", "other"))

    def test_foreign_limit_name(self):
        with Cluster() as cluster:
            self.start(cluster)
            (holder,) = cluster.submit("--limit=db:1", "--idempotency-key=k", "sleep", "600")
            cluster.wait(cluster.claims, 20, "the first task is assigned")
            self.zkq(cluster, "submit", "--wait", "-Q", "other", "--limit=db:1", "--idempotency-key=k", "true")
            self.assertRegex(self.zkq(cluster, "limit", "list"), r"db +default +1 +1 +\(tasks\)")

            self.zkq(cluster, "limit", "set", "db", "1")
            (waiting,) = cluster.submit("-Q", "other", "--limit=db:1", "true")
            explained = json.loads(self.zkq(cluster, "explain", "--json", waiting))["items"][0]
            self.assertEqual(explained["limits"], [{"name": "db", "running": 1, "max": 1}])
            self.zkq(cluster, "submit", "--wait", "-Q", "other", "true")
            self.assertEqual(cluster.state(waiting), "waiting")
            self.zkq(cluster, "cancel", holder)
            self.zkq(cluster, "wait", waiting)

    def test_full_queue_leaves_room_for_others(self):
        with Cluster() as cluster:
            self.start(cluster, "--tree-memory=1M")
            self.zkq(cluster, "queue", "pause", "default")
            # Clients check the limit once per MiB, so this overshoots the budget of all queues together.
            cluster.submit_many([{"argv": ["true"], "stdin": "x" * 50000}] * 19)
            cluster.wait(lambda: cluster.record(QUEUE + "/tasks").get("full"), 20, "the queue is full")
            self.assertEqual(cluster.zkq("submit", "true").returncode, 75)
            self.zkq(cluster, "submit", "--wait", "-Q", "other", "true")

    @stories.slow
    def test_keys_and_schedules_leave_room_for_others(self):
        """One queue has all the schedules and idempotency keys that it may have."""
        with Cluster() as cluster:
            self.start(cluster)
            text = "schedules:\n" + "".join(
                "  s%d: {at: '@yearly', tz: UTC, shell: echo}\n" % number for number in range(1000)
            )
            self.assertEqual(cluster.zkq("cron", "apply", "-", text=text, seconds=120).returncode, 0)
            self.assertIn(
                "maximum of 1000 schedules", cluster.zkq("cron", "set", "extra", "--at=@yearly", "true").stderr
            )
            lines = "".join('{"noop":true,"idempotency_key":"%01000d"}\n' % number for number in range(20000))
            self.assertIn(
                "no room for more idempotency keys", cluster.zkq("submit", "--stream=-", text=lines, seconds=600).stderr
            )
            self.zkq(cluster, "cron", "set", "-Q", "other", "extra", "--at=@yearly", "true")
            self.zkq(cluster, "submit", "--wait", "-Q", "other", "--idempotency-key=%01000d" % 0, "true")

    def test_nailed_down_znode(self):
        """A team creates znodes that zkq can neither read nor delete."""
        with Cluster() as cluster:
            self.start(cluster)
            own = [make_digest_acl("team", "secret", all=True)]
            (task,) = cluster.submit("--hold", "true")
            (name,) = [name for name in cluster.children(QUEUE + "/tasks/0") if not name.startswith("c.")]
            nails = cluster.client.transaction()
            nails.create(
                QUEUE + "/inbox/nailed", b'{"argv":["true"]}', acl=own + [make_acl("world", "anyone", create=True)]
            )
            nails.create(QUEUE + "/inbox/nailed/child", acl=own)
            nails.create(
                "%s/tasks/0/%s" % (QUEUE, name.replace(task.split(".")[2], "n" * 12)), b'{"argv":["true"]}', acl=own
            )
            self.assertTrue(all(isinstance(path, str) for path in nails.commit()))
            cluster.client.create(QUEUE + "/inbox/next", b'{"argv":["true"]}')
            cluster.wait(lambda: cluster.record(QUEUE + "/moved/x/next"), 20, "the next task leaves the inbox")
            self.zkq(cluster, "release", task)
            self.zkq(cluster, "wait", task, cluster.record(QUEUE + "/moved/x/next")["id"])
            self.zkq(cluster, "submit", "--wait", "-Q", "other", "true")
            cluster.wait(lambda: "default.0." + "n" * 12 in cluster.zkq("doctor").stdout, 20, "doctor names the task")
            self.assertIn("'nailed' in the inbox is quarantined", cluster.daemons[0].log())

    def test_same_inbox_name_in_two_queues(self):
        with Cluster() as cluster:
            self.start(cluster)
            for queue in QUEUE, ROOT + "/queues/other":
                cluster.client.create(queue + "/inbox/same", b'{"argv":["true"],"start_in":600}')
                cluster.wait(lambda: cluster.record(queue + "/moved/x/same"), 20, "the task leaves the inbox")
            for command in "show", "status", "explain", "logs":
                done = cluster.zkq(command, "same")
                self.assertEqual((done.returncode, "both have an inbox task" in done.stderr), (1, True), command)

    def start_in_each_queue(self, cluster):
        """Starts a long task in each queue, whose second attempt ends at once. Returns their ids."""
        tasks = []
        for queue in "default", "other":
            marker = "%s/started-%s" % (cluster.folder, queue)
            tasks += cluster.submit(
                "-Q", queue, "sh", "-c", "test -e %s || { touch %s; sleep 600; }" % (marker, marker)
            )
            cluster.wait(lambda: os.path.exists(marker), 20, "the task starts")
        return tasks

    def test_unwritable_retry_records_on_a_lost_worker(self):
        with Cluster(session_s=4, lost_after_s=4) as cluster:
            worker = self.start(cluster)
            blocked, other = self.start_in_each_queue(cluster)
            cluster.client.set_acls(QUEUE + "/retry/0", READ_ONLY)
            worker.crash()
            cluster.worker("w2", queues="default,other")
            self.zkq(cluster, "wait", other)
            cluster.client.set_acls(QUEUE + "/retry/0", OPEN_ACL_UNSAFE)
            self.zkq(cluster, "wait", blocked)
            self.assertEqual(cluster.daemons[0].log().count(blocked + ": cannot revoke its claim"), 1)

    def test_unwritable_retry_records_on_a_restarted_worker(self):
        with Cluster(lost_after_s=600) as cluster:
            worker = self.start(cluster)
            _, other = self.start_in_each_queue(cluster)
            cluster.client.set_acls(QUEUE + "/retry/0", READ_ONLY)
            worker.kill()
            cluster.worker("w1", queues="default,other")
            self.zkq(cluster, "wait", other)

    def test_unwritable_job_record(self):
        with Cluster() as cluster:
            self.start(cluster)
            (blocked,) = cluster.submit("--hold", "--array=1-2", "sleep", "600")
            cluster.client.set_acls(QUEUE + "/jobs/" + blocked.split(".")[2], READ_ONLY)
            self.zkq(cluster, "release", blocked)
            cluster.wait(cluster.claims, 20, "the first job starts")
            (job,) = cluster.submit("-Q", "other", "--array=1-2", "sleep", "600")
            path = ROOT + "/queues/other/jobs/" + job.split(".")[2]
            cluster.wait(lambda: cluster.record(path).get("counts", {}).get("running"), 20, "its progress is written")

    def test_quotas(self):
        def findings():
            items = json.loads(cluster.zkq("doctor", "--json").stdout)["items"]
            return [item["code"] for item in items if item["check"] == "quotas"]

        with Cluster(own_server=True) as cluster:
            cluster.environment["ZKQ_AUTH"] = "digest:admin:secret"
            self.zkq(cluster, "admin", "init")
            self.assertEqual(findings(), [])
            self.zkq(cluster, "queue", "create", "other")
            self.assertEqual(findings(), ["QuotaMissing"])
            cluster.client.add_auth("digest", "admin:secret")
            limits = b"count=-1,bytes=-1=;byteHardLimit=1000000;countHardLimit=-1"
            paths = [
                "/zookeeper/quota%s/queues/%s/%s/zookeeper_limits" % (ROOT, queue, child)
                for queue in ("default", "other")
                for child in SUBMITTED
            ]
            for path in paths:
                cluster.client.create(path, limits, makepath=True)
            self.assertEqual(findings(), ["QuotasOk", "QuotaUnprotected"])
            for path in paths:
                cluster.client.set_acls(
                    path, [make_digest_acl("admin", "secret", all=True), make_acl("world", "anyone", read=True)]
                )
            self.assertEqual(findings(), ["QuotasOk"])
            cluster.client.create("/zookeeper/quota%s/zookeeper_limits" % QUEUE, limits)
            self.assertEqual(findings(), ["QuotaTooWide", "QuotaUnprotected"])
            # The server begins to count when this znode is created.
            cluster.client.create("/zookeeper/quota%s/zookeeper_stats" % QUEUE, b"count=0,bytes=0")
            self.assertEqual(findings(), ["QuotaTooWide", "QuotaUnprotected"])
            cluster.client.create(QUEUE + "/done/large", bytes(950000))
            self.assertEqual(findings(), ["QuotaNearlyFull", "QuotaTooWide", "QuotaUnprotected"])

            # A limit on the number of znodes counts too, and a soft quota does not.
            for data, expected in (
                (
                    b"count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=0",
                    "QuotaNearlyFull QuotaTooWide QuotaUnprotected",
                ),
                (
                    b"count=-1,bytes=-1=;byteHardLimit=0;countHardLimit=-1",
                    "QuotaNearlyFull QuotaTooWide QuotaUnprotected",
                ),
                (b"count=1,bytes=1", "QuotasOk QuotaUnprotected"),
            ):
                cluster.client.set("/zookeeper/quota%s/zookeeper_limits" % QUEUE, data)
                self.assertEqual(findings(), expected.split())

            # A quota above the root counts too, even if it is that of a chroot.
            cluster.client.create("/tenant", bytes(950000))
            cluster.client.create("/zookeeper/quota/tenant/zookeeper_limits", limits, makepath=True)
            cluster.client.create("/zookeeper/quota/tenant/zookeeper_stats", b"count=0,bytes=0")
            cluster.environment["ZKQ_ZK"] = cluster.ensemble.connect_string + "/tenant"
            self.zkq(cluster, "admin", "init")
            self.assertEqual(findings(), ["QuotaNearlyFull", "QuotaTooWide", "QuotaUnprotected"])
