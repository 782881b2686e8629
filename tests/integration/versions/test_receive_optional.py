# SPDX-License-Identifier: Apache-2.0
"""receive-optional beside earlier releases. No mixture of versions runs the merge after its branch has failed."""
import unittest

from harness.conditions import daily
from jobs.test_receive_optional import PIPELINE, prepare, read_published
from jobs.test_skip_on import write_pipeline
from versions import mixed
from versions.mixed import NEW, V1_0, V1_1

COMPLETE, WITHOUT_EXTRA = "extra main part1 part2", "main part1 part2"
# For the versions of the leader and the worker: the outcome if "extra" has nothing to do, as what is published and
# whether the job succeeds. A leader of 1.0.0 fails every job that has a skipped stage.
AFTER_EMPTY_BRANCH = {
    (V1_1, NEW): (WITHOUT_EXTRA, True),
    (V1_0, NEW): (WITHOUT_EXTRA, False),
    (NEW, V1_1): (None, False),
    (NEW, V1_0): (None, False),
    (V1_1, V1_1): (None, False),
}


def start_cluster(cluster, worker_version):
    """Starts a leader of the cluster's version and a worker. Returns a new client with the pipeline."""
    cluster.dispatcher("d1")
    cluster.version = worker_version
    cluster.worker("w1", 4)
    cluster.ready(1)
    client = mixed.Client(cluster, "user", NEW, by_url=False)
    write_pipeline(client, PIPELINE)
    return client


class ReceiveOptional(unittest.TestCase):
    def test_old_daemons(self):
        """The leader itself creates the members of a scheduled run, so that is tried too."""
        for (leader, worker), after_empty in AFTER_EMPTY_BRANCH.items():
            with self.subTest(leader=leader, worker=worker), mixed.Cluster(leader) as cluster:
                client = start_cluster(cluster, worker)
                for script, wanted in ("", (COMPLETE, True)), ("exit 99", after_empty), ("exit 1", (None, False)):
                    prepare(client, {"extra": script})
                    done = client.zkq("run", "-q", "p.yaml", code=None)
                    self.assertEqual((read_published(client), done.returncode == 0), wanted, script)

                client.zkq("cron", "set", "often", "--every=1s", "p.yaml")

                def has_failed():
                    return client.zkq("status", "--failed", "--schedule=often", "-o", "id", "--no-header").stdout

                cluster.wait(has_failed, mixed.DEADLINE_S, "a scheduled run has failed")
                client.zkq("cron", "remove", "often")
                self.assertIsNone(read_published(client))

    def test_old_clients_and_old_web(self):
        """They keep the field or refuse, so the schedule never gets after-any in its place."""
        with mixed.Cluster(NEW) as cluster:
            client = start_cluster(cluster, NEW)
            client.zkq("cron", "set", "nightly", *daily(2), "p.yaml")
            for version in V1_0, V1_1:
                old = mixed.Client(cluster, "old" + version, version, by_url=False)
                write_pipeline(old, PIPELINE.replace("skip-on: 99, ", ""))
                self.assertIn("receive-optional", old.zkq("submit", "p.yaml", code=65).stderr)
                old.write("s.yaml", old.zkq("cron", "export").stdout)
                self.assertIn("unknown field", old.zkq("cron", "apply", "s.yaml", code=65).stderr)
                self.assertIn("name it only once", client.zkq("cron", "apply", old.path("s.yaml"), code=65).stderr)
                old.zkq("cron", "set", "nightly", "--retries=3", code=65)

                prepare(client, {"extra": "exit 1"})
                job = old.zkq("cron", "run", "--wait", "nightly", code=1).stdout.strip()
                self.assertIn("unknown field", old.zkq("retry", "--env=A=b", "--keep-results", job, code=1).stderr)
                job = old.zkq("retry", "--wait", job, code=1).stdout.strip()
                self.assertIsNone(read_published(client))
                self.assertIn("extra did not succeed", old.zkq("show", job + "/merge").stdout)
                prepare(client, {"extra": "exit 99"})
                old.zkq("retry", "--wait", job)
                self.assertEqual(read_published(client), WITHOUT_EXTRA)
                old.zkq("admin", "fsck")

            cluster.version = V1_1
            cluster.start_web()
            remote = mixed.Client(cluster, "remote", NEW, by_url=True)
            write_pipeline(remote, PIPELINE)
            for command in ["submit"], ["cron", "set", "other", *daily(2)]:
                self.assertIn("upgrade zkq-web", remote.zkq(*command, "p.yaml", code=65).stderr)
