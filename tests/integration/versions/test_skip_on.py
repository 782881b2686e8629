# SPDX-License-Identifier: Apache-2.0
"""What skip-on does while some programs are still of 1.0.0. The stages that need the check never run."""
import os
import unittest

from harness import stories
from harness.conditions import daily
from jobs.test_skip_on import EMPTY_DAY, REASON, await_skipped, list_members, write_pipeline
from versions import mixed
from versions.mixed import NEW, V1_0


def start_cluster(cluster, worker_version):
    """Starts a leader of the cluster's version and a worker. Returns the leader and a new client with the pipeline."""
    leader = cluster.dispatcher("d1")
    cluster.version = worker_version
    cluster.worker("w1", 4)
    cluster.ready(1)
    client = mixed.Client(cluster, "user", NEW, by_url=False)
    write_pipeline(client)
    return leader, client


def replace_leader(cluster, leader, version, name):
    cluster.version = version
    successor = cluster.dispatcher(name)
    leader.terminate()
    cluster.wait(lambda: "elected leader" in successor.log(), mixed.DEADLINE_S, "the successor leads")
    return successor


def list_states(client, job):
    return {name: state for name, (state, _) in list_members(client, job).items()}


class SkipOn(unittest.TestCase):
    def test_old_worker_fails_the_stage(self):
        with mixed.Cluster(NEW) as cluster:
            _, client = start_cluster(cluster, V1_0)
            self.assertEqual(client.zkq("run", "-q", "p.yaml", code=99).stdout, "failed=1\n")
            self.assertEqual(client.read("asked"), "asked\n" * 3)
            self.assertEqual(list_states(client, "sales")["report"], "skipped")

    @stories.slow
    def test_old_worker_and_old_leader(self):
        """The stage fails. An old client refuses the file, because it does not know the field."""
        with mixed.Cluster(V1_0) as cluster:
            _, client = start_cluster(cluster, V1_0)
            self.assertEqual(client.zkq("run", "-q", "p.yaml", code=99).stdout, "failed=1\n")
            states = {name: state for name, (state, _) in EMPTY_DAY.items()}
            self.assertEqual(list_states(client, "sales"), {**states, "check": "failed"})
            old = mixed.Client(cluster, "old", V1_0, by_url=False)
            write_pipeline(old)
            self.assertIn("skip-on", old.zkq("submit", "p.yaml", code=65).stderr)

    def test_old_leader_fails_the_job(self):
        """It also keeps the segment of the check, which delays nothing, and which a new leader deletes."""
        with mixed.Cluster(V1_0) as cluster:
            leader, client = start_cluster(cluster, NEW)
            client.zkq("run", "p.yaml", code=1)
            self.assertEqual(list_states(client, "sales"), {name: state for name, (state, _) in EMPTY_DAY.items()})
            client.zkq("wait", *cluster.submit_many([{"noop": True}] * 600))
            cluster.wait(lambda: "segment 0 cannot be deleted" in leader.log(), mixed.DEADLINE_S, "the warning")
            client.zkq("run", "true")

            replace_leader(cluster, leader, NEW, "d2")
            cluster.wait(lambda: "0" not in cluster.children(stories.QUEUE + "/retry"), mixed.DEADLINE_S, "deletion")
            old = mixed.Client(cluster, "old", V1_0, by_url=False)
            old.zkq("retry", "--wait", "sales")
            self.assertEqual(client.show("sales")["reason"], REASON)
            cluster.judge()

    @stories.slow
    def test_takeovers_between_versions(self):
        with mixed.Cluster(NEW) as cluster:
            leader, client = start_cluster(cluster, NEW)
            for name, version in ("d2", V1_0), ("d3", NEW):
                client.write("wait", "")
                job = client.submit("p.yaml")
                cluster.wait(lambda: list_states(client, job)["report"] == "skipped", mixed.DEADLINE_S, "the skip")
                leader = replace_leader(cluster, leader, version, name)
                os.remove(client.path("wait"))
                client.zkq("wait", job, code=1)
                self.assertEqual(client.zkq("logs", job + "/end").stdout, "failed=1\n")
            client.zkq("retry", "--wait", job)
            cluster.judge()

    @stories.slow
    def test_old_client_reads_the_marks(self):
        """Its fsck accepts the skipped members, both while the job runs and afterwards."""
        with mixed.Cluster(NEW) as cluster:
            _, client = start_cluster(cluster, NEW)
            old = mixed.Client(cluster, "old", V1_0, by_url=False)
            client.write("wait", "")
            job = client.submit("p.yaml")
            await_skipped(client, job)
            old.zkq("admin", "fsck")
            os.remove(client.path("wait"))
            old.zkq("wait", job)
            self.assertRegex(
                old.zkq("results", "-o", "id,state,reason", job).stdout, "SKIPPED +check had nothing to do"
            )
            old.zkq("admin", "fsck")

    @stories.slow
    def test_old_client_cannot_change_the_options_of_a_schedule(self):
        """It refuses, instead of storing the pipeline without the field that it does not know."""
        with mixed.Cluster(NEW) as cluster:
            _, client = start_cluster(cluster, NEW)
            old = mixed.Client(cluster, "old", V1_0, by_url=False)
            client.zkq("cron", "set", "nightly", *daily(2), "p.yaml")
            refusal = old.zkq("cron", "set", "nightly", "--retries=3", code=65)
            self.assertRegex(refusal.stderr, "not changed.*skip_on: unknown field.*upgrade zkq")
            shown = client.zkq("cron", "show", "nightly").stdout
            self.assertNotIn("retries: 3", shown)
            self.assertIn("skip-on: 99", shown)
            job = old.zkq("cron", "run", "--wait", "nightly").stdout.strip()
            self.assertEqual(list_members(client, job), EMPTY_DAY)
            self.assertEqual(client.read("asked"), "asked\n")
            client.zkq("admin", "fsck")

    def test_old_client_and_old_web(self):
        with mixed.Cluster(NEW) as cluster:
            _, client = start_cluster(cluster, NEW)
            job = client.submit("p.yaml")
            await_skipped(client, job)
            old = mixed.Client(cluster, "old", V1_0, by_url=False)
            self.assertIn("nothing to do for 4 of 7 tasks", old.zkq("wait", "-q", job).stderr)
            old.zkq("get", job, code=1)
            self.assertEqual(old.read("side.txt"), "side\n")

            # An old client keeps the field when it moves a schedule, and runs it.
            client.zkq("cron", "set", "nightly", *daily(2), "p.yaml")
            old.zkq("cron", "set", "nightly", *daily(3))
            old.zkq("cron", "run", "--wait", "nightly")

            cluster.version = V1_0
            cluster.start_web()
            remote = mixed.Client(cluster, "remote", NEW, by_url=True)
            self.assertIn("nothing to do for check, load, report;", remote.zkq("get", job).stderr)
            self.assertEqual(cluster.unexpected_refusals(), set())
            write_pipeline(remote)
            for command in ["submit"], ["cron", "set", "other", *daily(2)]:
                self.assertIn("upgrade zkq-web", remote.zkq(*command, "p.yaml", code=65).stderr)
            remote.write("q.yaml", "name: plain\nstages: {check: {shell: exit 99}}\n")
            remote.zkq("run", "q.yaml", code=99)
            self.assertIn("cannot change this", remote.zkq("retry", "--skip-on=99", "plain", code=None).stderr)
