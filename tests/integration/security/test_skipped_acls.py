# SPDX-License-Identifier: Apache-2.0
"""A ZooKeeper server with skipACL=yes lets any client change a protected tree."""
import http.client
import json
import signal

from harness import stories, teamcase
from harness.httpclient import Events
from harness.proxy import Forwarder
from harness.selfservice import DEADLINE_S, SelfServiceCase, job_path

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


@stories.direct
class WebOnSkippedAcls(SelfServiceCase):
    def begin(self, *keys, **options):
        return super().begin(*keys, own_server=True, **options)

    def restart_server(self, skips_acls):
        ensemble = self.cluster.ensemble
        ensemble.kill_server(ensemble.servers[0])
        ensemble.properties = [one for one in ensemble.properties if one != SKIP_ACL] + [SKIP_ACL] * skips_acls
        ensemble.start_server(ensemble.servers[0])
        ensemble.wait_serving()

    def await_log(self, text, count=1):
        """Asks for probes, which are otherwise a minute apart, until the log has the text that often."""

        def is_logged():
            self.web.process.send_signal(signal.SIGHUP)
            return self.web.log().count(text) >= count

        self.cluster.wait(is_logged, 3 * DEADLINE_S, text)

    def await_status(self, who, status):
        self.cluster.wait(
            lambda: self.request(who, "/v1/queues").status == status, DEADLINE_S, "%s: %d" % (who, status)
        )

    def key(self, name):
        return "digest:" + self.secret(name)

    def check_refusals(self, session):
        server = self.cluster.ensemble.servers[0].endpoint
        for who in "reader", "ops", self.key("render"), self.key("read"), self.web.link_key:
            response = self.request(who, "/v1/queues/sales/tasks", {"argv": ["true"]})
            self.assertEqual(response.status, 503, who)
            self.assertRegex(response["error"]["message"], server + " ignores ACLs.*remove skipACL.*allow-skip-acl")
        self.assertNotIn(server, self.ask("anna", job_path("refund"), status=503).body.decode())
        self.assertIn(server, self.run_as("bob", "doctor", code=78))
        self.web("POST", "/v1/session", {"key": self.key("render")}, status=503, token=None)
        self.web("GET", "/v1/queues", status=503, **session)
        self.assertEqual([self.request(None, path).status for path in ("/", "/console/style.css")], [200, 200])
        self.assertEqual(self.request("digest:admin:wrong", "/v1/queues").status, 401)
        self.assertEqual(self.ask(self.key("admin"), "/v1/task.list", {"queue": "sales"})["items"], [])
        for token in self.key("render") + "," + self.key("admin"), self.key("admin") + "," + self.key("render"):
            self.assertEqual(self.request(token, "/v1/queues").status, 200)
        self.web("GET", "/v1/queues", **self.web.sign_in(self.key("admin")))

    def check_doctor_opens_no_session(self):
        def count_transactions():
            return int(self.cluster.ensemble.servers[0].ask("srvr").partition("Zxid: ")[2].split()[0], 16)

        before, calls = count_transactions(), 50
        for _ in range(calls):
            reply = self.request(self.key("admin"), "/v1/calls/admin.keys", b'C 0 {"check_servers":true}\n')
            self.assertIn(b"server_without_acls", reply.body)
        self.assertLess(count_transactions() - before, calls)
        self.assertIn("ignores ACLs", self.zkq("admin", "doctor", "--url", self.web.url, code=1))

    def test_only_the_admin_key_is_served(self):
        with self.serve_jobs(workers=0):
            session = self.web.sign_in(self.tokens["bob"])
            watch = "queue.list", {}
            own, admins = (Events(self.web, watch, token=token) for token in (self.tokens["bob"], self.key("admin")))
            self.restart_server(skips_acls=True)
            self.await_log("only the admin key is served")
            with self.assertRaises((ConnectionError, http.client.IncompleteRead)):
                own.response.read()
            self.await_status(self.key("admin"), 200)
            self.await_status("bob", 503)
            self.check_refusals(session)
            self.web("DELETE", "/v1/session", **session)
            self.zkq(None, "queue", "create", "late")
            admins.until(lambda: "late" in json.dumps(admins.replies))
            self.check_doctor_opens_no_session()

            # The first request of a new server waits for the probe.
            self.web = self.start_web()
            self.assertEqual(self.request("reader", "/v1/queues").status, 503)
            accepting = self.start_web("--allow-skip-acl")
            self.assertIn("every key, token and link can act in every queue", accepting.log())
            self.assertEqual(self.request("reader", "/v1/queues", web=accepting).status, 200)

            self.restart_server(skips_acls=False)
            self.await_log("now enforces ACLs")
            self.await_status("bob", 200)

    @stories.slow
    def test_outage_does_not_end_the_refusal(self):
        with self.serve() as cluster:
            self.restart_server(skips_acls=True)
            self.web = self.start_web("--log-level=debug")
            self.await_status(self.web.link_key, 503)
            cluster.ensemble.kill_server(cluster.ensemble.servers[0])
            self.await_log("no ZooKeeper server has answered", 3)
            self.assertIn(b"ignores ACLs", self.request(self.web.link_key, "/v1/queues").body)

    @stories.slow
    def test_removed_server_is_forgotten(self):
        with self.serve() as cluster:
            endpoint = cluster.ensemble.servers[0].endpoint
            with Forwarder(("127.0.0.1", int(endpoint.rpartition(":")[2]))) as second:
                self.restart_server(skips_acls=True)
                self.web = self.start_web("--zk=%s,%s" % (endpoint, second.endpoint))
                self.await_log("only the admin key is served", 2)
                second.swallow()
                self.restart_server(skips_acls=False)
                self.await_log("no longer answers")
                self.await_log("now enforces ACLs")
                self.assertNotIn(b"ignores ACLs", self.request(self.web.link_key, "/v1/queues").body)
