# SPDX-License-Identifier: Apache-2.0
"""A ZooKeeper server with skipACL=yes lets any client change a protected tree."""
import json

from harness import stories, teamcase

SKIP_ACL = "-Dzookeeper.skipACL=yes"
EXIT_CONFIG = 78


@stories.direct
class SkippedAcls(teamcase.TeamCase):
    def start_daemons(self, suffix, *options):
        return [
            self.cluster.dispatcher("d" + suffix, extra=list(options)),
            self.cluster.worker("w" + suffix, extra=list(options)),
            self.cluster.store("s" + suffix, extra=list(options), wait=False, twin=False),
        ]

    def assert_refuse(self, daemons):
        for daemon in daemons:
            self.assertEqual(daemon.process.wait(120), EXIT_CONFIG, daemon.log())
            self.assertIn("skipACL", daemon.log())
            self.cluster.daemons.remove(daemon)

    def find_levels(self, key, *options):
        findings = json.loads(self.run_with(key, "doctor", "--json", *options).stdout)["items"]
        return [one["level"] for one in findings if one["code"] == "AclsIgnored"]

    def test_server_begins_to_skip_acls(self):
        """Running daemons continue. New ones refuse, even if they start while the server is down."""
        with self.begin(own_server=True) as cluster:
            cluster.open_options = []
            running = self.start_daemons("1")
            cluster.ready(1)
            cluster.wait(lambda: running[2].address, 60, "the store is ready")
            self.assertEqual(self.find_levels(None), [])
            self.assertNotIn("skipACL", self.run_with(None, "admin", "init").stderr)

            (server,) = cluster.ensemble.servers
            cluster.ensemble.kill_server(server)
            early = self.start_daemons("2")
            cluster.ensemble.properties.append(SKIP_ACL)
            cluster.ensemble.start_server(server)
            self.assert_refuse(early)
            self.assert_refuse(self.start_daemons("3"))
            self.assertEqual(self.zkq(None, "run", "-q", "echo", "alive"), "alive\n")
            self.assertTrue(all(daemon.alive() for daemon in running))

            for key in None, "read", "render":
                self.assertEqual(self.find_levels(key), ["error"], key)
            self.assertIn("skipACL", self.zkq(None, "doctor", code=1))
            self.assertIn("skipACL", self.run_with(None, "admin", "init").stderr)

            for daemon in running:
                daemon.terminate()
            opened = self.start_daemons("4", "--open")
            cluster.wait(lambda: opened[2].address, 60, "the store is ready")
            self.assertEqual(self.zkq(None, "run", "-q", "echo", "open"), "open\n")

            # As in Kubernetes, the daemons wait for a tree that is created later.
            cluster.root = cluster.environment["ZKQ_ROOT"] = "/later"
            waiting = cluster.dispatcher("d5")
            cluster.wait(lambda: "no tree" in waiting.log(), 60, "the dispatcher waits")
            self.assertIn("skipACL", self.zkq(None, "admin", "init", code=EXIT_CONFIG))
            self.assert_refuse([waiting])
