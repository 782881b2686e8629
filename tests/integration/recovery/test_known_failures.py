# SPDX-License-Identifier: Apache-2.0
"""Reproduces known failures of similar systems that need real processes; tests/sim/story_others.c has the others.

test_lease.py covers two more: a worker that loses its session under load, and a consumer that has lost its lock.
"""
import subprocess
import unittest

from harness.stories import Cluster, Ledger

BEAT = 'echo "$ZKQ_ID" "$ZKQ_FENCE" "$ZKQ_WORKER" >> "$1"; while [ ! -e "$1.go" ]; do sleep 0.05; done'


class KnownFailures(unittest.TestCase):
    def test_faktory_submit_waits_while_the_servers_are_down(self):
        """In Faktory, a submission failed while the server was down, and the client had to keep the task."""
        with Cluster(own_server=True) as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            cluster.ensemble.halt()
            # One that may not wait long says that nothing was sent; one that may is accepted when the servers are back.
            short = cluster.zkq("submit", "--timeout=1s", "--", "true")
            self.assertIn(short.returncode, (69, 75), short.stderr)
            self.assertEqual(short.stdout, "")
            waits = subprocess.Popen(
                cluster.program("zkq") + ["submit", "--timeout=4m", "--", "true"],
                text=True,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                env=cluster.environment,
                cwd=cluster.folder,
            )
            try:
                with self.assertRaises(subprocess.TimeoutExpired):
                    waits.wait(2)
                cluster.ensemble.start()
                out, err = waits.communicate(timeout=120)
            finally:
                if waits.poll() is None:
                    waits.kill()
                    waits.wait()
            self.assertEqual(waits.returncode, 0, err)
            self.assertEqual(len(out.split()), 1)
            self.assertEqual(cluster.result(out.split()[0])["state"], "done")
            self.assertEqual(cluster.ended(), 1)  # the other one left nothing
            cluster.judge(out.split(), {"done"})

    def test_elasticjob_zookeeper_election_causes_no_failover(self):
        """In ElasticJob, a ZooKeeper election caused running jobs to be considered lost and started elsewhere."""
        session_s = 30  # the election must end within the session timeout
        with Cluster(3, session_s=session_s, lost_after_s=2 * session_s) as cluster:
            ledger = Ledger(cluster.folder)
            daemons = [cluster.dispatcher("d1"), cluster.dispatcher("d2"), cluster.worker("w1"), cluster.worker("w2")]
            cluster.ready(2)
            ids = cluster.submit_many([{"argv": ["sh", "-c", BEAT, "sh", ledger.path]}] * 4)
            cluster.wait(lambda: len(ledger.lines()) == 4, 20, "all four run")
            leader, sessions = cluster.leader_pid(), self.sessions(cluster)
            old = cluster.ensemble.leader()
            cluster.ensemble.kill_server(old)
            cluster.wait(lambda: cluster.ensemble.leader() not in (None, old), 30, "the servers have another leader")
            more = cluster.submit_many([{"noop": True}] * 5)
            self.assertEqual(cluster.leader_pid(), leader)
            self.assertEqual(self.sessions(cluster), sessions)
            with open(ledger.path + ".go", "w", encoding="ascii"):
                pass
            for one in ids + more:
                self.assertEqual(cluster.result(one)["state"], "done")
            self.assertEqual(len(ledger.lines()), 4)
            self.assertEqual([daemon.name for daemon in daemons if not daemon.alive()], [])
            cluster.ensemble.start()
            cluster.judge(ids + more, {"done"})

    def sessions(self, cluster):
        """Who owns the workers' entries."""
        return {
            name: cluster.client.get("%s/workers/%s" % (cluster.root, name))[1].owner_session_id
            for name in cluster.children(cluster.root + "/workers")
        }
