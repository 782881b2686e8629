# SPDX-License-Identifier: Apache-2.0
"""Data that a client without the access key could have written is never used. See "Trust" in PROTOCOL.md."""
import json
import os
import signal
import subprocess
import unittest

from harness import stories, zkserver
from harness.stories import QUEUE, ROOT, Cluster, Dispatcher

from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

KEY = "admin:secret"
# Any client can build this ACL, because the root publishes the hash of the key.
CLOSED = [make_digest_acl(*KEY.split(":"), all=True)]
READABLE = [make_acl("world", "anyone", read=True)]


def schedule(name):
    return json.dumps({"times": "@yearly", "task": {"argv": ["true"], "name": name}}).encode()


class Trust(unittest.TestCase):
    def zkq(self, cluster, *arguments, code=0):
        done = cluster.zkq(*arguments)
        self.assertEqual(done.returncode, code, "%s: %s%s" % (arguments, done.stdout, done.stderr))
        return done.stdout + done.stderr

    @staticmethod
    def strict_dispatcher(cluster):
        """A dispatcher without --open."""
        command = cluster.program("zkq-dispatcher") + ["--name=d1"]
        cluster.daemons.append(Dispatcher("d1", command, cluster.environment, cluster.folder))

    @staticmethod
    def wait_for_logs(cluster, text):
        cluster.wait(lambda: all(text in daemon.log() for daemon in cluster.daemons), 30, "all daemons log: " + text)

    def assert_unused(self, cluster):
        """A dispatcher that had found no root may have requests for the empty parts of the tree under way."""
        client = cluster.connect()
        try:
            client.add_auth("digest", KEY)
            parts = client.get_children(ROOT)
            self.assertEqual([name for part in parts for name in client.get_children(ROOT + "/" + part)], [])
        finally:
            client.stop()
            client.close()

    def test_other_digest_algorithm_is_named(self):
        settings = ["-Dzookeeper.DigestAuthenticationProvider.digestAlg=SHA-256"]
        with Cluster(own_server=True, java_options=settings) as cluster:
            cluster.environment["ZKQ_AUTH"] = "digest:" + KEY
            for command in "init", "secure":
                self.assertIn("hash passwords with SHA-1", self.zkq(cluster, "admin", command, code=78))

    def test_tree_of_another_client(self):
        with Cluster() as cluster:
            cluster.environment["ZKQ_AUTH"] = "digest:" + KEY
            self.strict_dispatcher(cluster)
            cluster.worker("w1")
            record = {"v": 1, "format": 2, "cluster": "aaaaaaaaaaaa"}
            cluster.client.create(ROOT, json.dumps(record).encode())
            self.wait_for_logs(cluster, "refused, because it is open")
            self.assert_unused(cluster)
            self.assertIn("warning: you have an access key", cluster.zkq("submit", "true").stderr)

            # The other client makes its tree look exactly like one that zkq has closed.
            cluster.client.set(ROOT, json.dumps({**record, "keys": {"admin": [CLOSED[0].id.id]}}).encode())
            cluster.client.set_acls(ROOT, CLOSED + READABLE)
            self.wait_for_logs(cluster, "not sealed with your access key")
            self.assert_unused(cluster)
            for words in ("submit", "--env=PASSWORD=x", "true"), ("admin", "init"):
                self.assertIn("not sealed with your access key", self.zkq(cluster, *words, code=78))
            self.assertIn("not sealed with your access key", cluster.zkq("doctor").stdout)

            self.zkq(cluster, "admin", "secure", "--force")
            cluster.client.add_auth("digest", KEY)
            cluster.ready(1)
            self.assertEqual(cluster.result(*cluster.submit("true"))["state"], "done")

            # An import closes the empty root that another client has prepared.
            self.zkq(cluster, "admin", "export", "--file=export")
            cluster.client.create("/copy")
            self.zkq(cluster, "admin", "import", "--root=/copy", "--file=export")
            self.assertNotIn("warning", self.zkq(cluster, "submit", "--root=/copy", "true"))
            self.assertEqual([entry.id for entry in cluster.client.get_acls("/copy/queues")[0]], [CLOSED[0].id])

    def test_key_that_is_unreadable_or_gone(self):
        with Cluster() as cluster:
            os.mkdir(cluster.folder + "/keys", 0o700)
            config, key = cluster.folder + "/zkq.conf", cluster.folder + "/keys/admin"
            for path, text in (config, ""), (key, "digest:" + KEY):
                with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
                    file.write(text)
            cluster.environment["ZKQ_CONFIG"] = config
            cluster.client.create(ROOT, json.dumps({"v": 1, "format": 2, "cluster": "aaaaaaaaaaaa"}).encode())
            self.strict_dispatcher(cluster)
            cluster.worker("w1")
            self.wait_for_logs(cluster, "refused, because it is open")

            os.rename(key, key + ".away")
            for daemon in cluster.daemons:
                daemon.signal(signal.SIGHUP)
            self.wait_for_logs(cluster, "the access key is missing, so the previous one stays in use")
            self.assertEqual(cluster.children(ROOT), [])

            os.rename(key + ".away", key)
            os.chmod(key, 0)
            # Without these capabilities, root cannot read the key either.
            prefix = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
            if subprocess.run(
                prefix + cluster.program("zkq") + ["--version"], capture_output=True, check=False
            ).returncode:
                self.skipTest("cannot run the programs without root's capabilities")
            for program in "zkq-dispatcher", "zkq-worker":
                done = subprocess.run(
                    prefix + cluster.program(program),
                    env=cluster.environment,
                    capture_output=True,
                    text=True,
                    timeout=60,
                    check=False,
                )
                self.assertEqual(done.returncode, 78, done.stderr)
                self.assertIn("cannot read the access key: " + key, done.stderr)

    def test_znode_that_cannot_be_closed(self):
        with Cluster() as cluster:
            leader = cluster.dispatcher("d1")
            cluster.ready(0)
            path = QUEUE + "/schedules/left"
            cluster.client.add_auth("digest", "eve:x")
            cluster.client.create(path, schedule("original"), [make_digest_acl("eve", "x", all=True)] + READABLE)
            self.assertEqual(leader.terminate(), 0)
            cluster.wait(lambda: not cluster.candidates(), 30, "the server has closed the dispatcher's session")
            cluster.environment["ZKQ_AUTH"] = "digest:" + KEY
            self.assertIn("may be able to run commands: delete it", self.zkq(cluster, "admin", "secure", code=1))
            self.assertIn("can change this schedule", cluster.zkq("doctor", "--dry-run").stdout)
            cluster.client.set(path, schedule("injected"))
            leader = cluster.dispatcher("d2")
            cluster.wait(
                lambda: "schedule left cannot create tasks: ignored" in leader.log(), 30, "the leader ignores it"
            )

    def test_znodes_created_without_an_acl(self):
        with Cluster() as cluster:
            cluster.environment["ZKQ_AUTH"] = "digest:" + KEY
            self.zkq(cluster, "admin", "init")
            other = cluster.connect()
            self.addCleanup(other.close)
            self.addCleanup(other.stop)
            cluster.client.add_auth("digest", KEY)
            held, victim = cluster.submit("--start-at=1h", "true") + cluster.submit("--start-at=1h", "true")

            request = "%s/requests/%s" % (QUEUE, held.partition(".")[2])
            cluster.client.create(request, b'{"hold":true}')
            other.set(request, json.dumps({"end": "cancelled", "tasks": [victim.split(".")[2]]}).encode())
            path = QUEUE + "/schedules/"
            for name in ("unchanged", "changed", "disguised"):
                cluster.client.create(path + name, schedule("original"))
            for name in ("changed", "disguised"):
                other.set(path + name, schedule("injected"))
            other.set_acls(path + "disguised", CLOSED)
            cluster.client.create(path + "closed", schedule("original"), CLOSED)
            cluster.client.set(path + "closed", schedule("edited"))
            cluster.client.create(ROOT + "/queues/loose", b'{"v":1}')
            other.create(ROOT + "/queues/loose/inbox/t-", b'{"argv":["true"]}', OPEN_ACL_UNSAFE, makepath=True)

            leader = cluster.dispatcher("d1")
            for text in (
                "schedule changed cannot create tasks: ignored",
                "schedule disguised cannot create tasks: ignored",
                "request %s cannot be read: ignored" % held.partition(".")[2],
                "queue loose: its record cannot be read: ignored",
            ):
                cluster.wait(lambda text=text: text in leader.log(), 30, text)
            for name in ("unchanged", "closed"):
                cluster.wait(lambda name=name: cluster.record(QUEUE + "/cursors/" + name), 30, name + " is used")
            self.assertEqual(cluster.state(victim), "waiting")
            self.assertIn("may have done so", self.zkq(cluster, "doctor", "--dry-run", code=1))
            report = self.zkq(cluster, "admin", "fsck", code=1)
            for ignored in (request, path + "changed", path + "disguised"):
                self.assertIn(ignored + ": is ignored", report)
            self.assertNotIn("injected", self.zkq(cluster, "admin", "export", code=1))

            # Replacing the key keeps what was trusted, and does not make the rest trusted.
            key_file = cluster.folder + "/key"
            with open(os.open(key_file, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
                file.write("digest:%s\n" % KEY)
            self.zkq(cluster, "admin", "key", "--new", "--auth-file=" + key_file)
            self.zkq(cluster, "cron", "set", "closed", "--replace", "--at=@monthly", "--", "true")
            for name, code in ("unchanged", 0), ("closed", 0), ("changed", 65), ("disguised", 65):
                self.zkq(cluster, "cron", "run", name, code=code)
            self.zkq(cluster, "queue", "pause", "loose", code=77)

            self.zkq(cluster, "cron", "set", "changed", "--at=@yearly", "--", "true")
            self.zkq(cluster, "cron", "run", "changed")
            self.zkq(cluster, "cron", "remove", "disguised")
            self.assertFalse(cluster.client.exists(path + "disguised"))

    @stories.slow
    def test_ensemble_that_requires_sasl(self):
        properties = [
            "-Dzookeeper.enforce.auth.enabled=true",
            "-Dzookeeper.enforce.auth.schemes=sasl",
            "-Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
        ]
        with zkserver.Ensemble(properties=properties) as ensemble, Cluster() as cluster:
            cluster.environment["ZKQ_ZK"] = ensemble.connect_string
            cluster.dispatcher("d1", hosts=ensemble.connect_string)
            cluster.worker("w1", hosts=ensemble.connect_string)
            for words in ("status",), ("submit", "true"), ("ping",):
                self.assertRegex(self.zkq(cluster, *words, code=78), "requires SASL.*see KERBEROS in zkq-install")
            self.assertRegex(self.zkq(cluster, "doctor", code=78), "error +session: none: .*requires SASL")
            cluster.environment["ZKQ_AUTH"] = "digest:" + KEY
            self.assertIn("requires SASL", self.zkq(cluster, "admin", "init", code=78))
            self.wait_for_logs(cluster, "requires SASL")

    @stories.slow
    def test_quorum_ports(self):
        with Cluster(3) as cluster:
            self.assertRegex(
                cluster.zkq("doctor", "-v").stdout, r"quorum ports: .* join the ensemble at 127\.0\.0\.\d:\d+"
            )
