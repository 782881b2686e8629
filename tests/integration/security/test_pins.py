# SPDX-License-Identifier: Apache-2.0
"""ACL pins. Every cluster also checks rule A1 of tests/audit/README when it ends."""
import contextlib
import json
import select
import shutil
import signal
import socket
import socketserver
import threading

from harness import audit, stories, txnlog
from harness.stories import ROOT
from harness.teamcase import TeamCase

try:
    from kazoo.exceptions import NoAuthError, NoNodeError
    from kazoo.security import make_acl, make_digest_acl
except ImportError:
    pass  # the runner then skips all tests

PINS = ROOT + "/stats/pins"


@contextlib.contextmanager
def imitate_version(address, version):
    """Yields the endpoint of a proxy for a server. It reports this version, or none, to the command srvr."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection(address) as server:
                peers = {self.request: server, server: self.request}
                while data := (source := select.select(peers, [], [])[0][0]).recv(1 << 16):
                    if data.startswith(b"srvr"):
                        self.request.sendall(b"Zookeeper version: %s-abc\nMode: leader\n" % version if version else b"")
                        return
                    peers[source].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, args=[0.01]).start()
        try:
            yield "%s:%d" % proxy.server_address
        finally:
            proxy.shutdown()


class Pins(TeamCase):
    def read_pins(self, client=None):
        """Returns {path: ACL}, or None if a pin has just been removed."""
        client = client or self.cluster.client
        try:
            paths = [PINS + "/" + name for name in client.get_children(PINS)]
            return {path: tuple((one.id.id, one.perms) for one in client.get_acls(path)[0]) for path in paths}
        except NoNodeError:
            return None

    def wait_for_acls(self, expected):
        def is_complete():
            return sorted((self.read_pins() or {}).values()) == sorted(expected.values())

        self.cluster.wait(is_complete, 60, "the pins are complete")

    def find_pin(self, name, permission):
        """Returns the path of a pin on which the key with this name has a permission."""
        pins = self.read_pins().items()
        return next(path for path, acl in pins for id, perms in acl if id.startswith(name + ":") and perms & permission)

    def fsck(self, *options, code=0):
        done = self.run_with(None, "admin", "fsck", "--json", *options)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return [(item["level"], item["code"]) for item in json.loads(done.stdout)["items"]]

    def test_ordinary_work_brings_no_new_acl(self):
        with self.begin("render.worker", "render.read") as cluster:
            self.start()
            for key, queue in (None, "default"), ("render", "render"):
                self.zkq(key, "run", "-Q", queue, "--array=1-3", "true")
                self.zkq(key, "run", "-Q", queue, "--retries=1", "--retry-delay=0", "--on-fail=true", "false", code=1)
                self.zkq(key, "cancel", self.submit(key, queue, "--hold", "true"))
                self.zkq(key, "cron", "set", "-Q", queue, "nightly", "--at=@yearly", "true")
                self.zkq(key, "cron", "pause", "-Q", queue, "nightly")

            # The ACLs that zkq-znodes(7) prescribes for the inbox.
            own = make_acl("auth", "", all=True)
            admin = make_acl("digest", cluster.record(ROOT)["keys"]["admin"][0], all=True)
            for key, acl in ("admin", [own]), ("render", [own, admin]):
                path = self.connect(key).create(ROOT + "/queues/render/inbox/t-", b"{}", acl, sequence=True)
                cluster.wait(lambda: not cluster.client.exists(path), 60, "the leader takes the task")
            cluster.people.clear()  # their creations count too
            self.assertGreater(audit.totals(cluster.check_pins())["checked_creations"], 50)

            self.assertEqual(self.fsck(), [])
            for key in "render", "worker", "read", "store", None:
                client = self.connect(key)
                self.assertRaises(NoAuthError, client.get_children, PINS)
                self.assertRaises(NoAuthError, client.get_children, ROOT + "/stats")
            self.assertRegex(" ".join(self.read_pins()), r"^(%s/[0-9a-f]{32}-[0-9a-f]{16} ?)+$" % PINS)

    def test_auditor_notices_a_missing_pin(self):
        with self.assertRaisesRegex(AssertionError, "A1: .*/queues/default/tasks/0/.* that no pin holds"):
            with self.begin() as cluster:
                cluster.client.delete(ROOT + "/stats", recursive=True)
                cluster.people.clear()
                self.submit(None, "default", "true")

    def test_leader_completes_and_prunes(self):
        with self.begin() as cluster:
            client, expected = cluster.client, self.read_pins()
            cluster.loses_pins = True
            client.delete(min(expected))
            client.create(PINS + "/obsolete")
            self.assertEqual(self.fsck(code=1), [("error", "MissingPin")])
            self.zkq(None, "admin", "secure")
            self.assertEqual(self.fsck(), [])

            client.delete(ROOT + "/stats", recursive=True)
            self.assertEqual(self.fsck(), [("note", "NoPins")])
            cluster.dispatcher("d1")
            self.wait_for_acls(expected)

            # Another leader takes over, and then the root changes, as in a change of keys by release 1.2.
            standby = cluster.dispatcher("d2")
            cluster.wait(lambda: len(client.get_children(ROOT + "/candidates")) == 2, 60, "the standby has joined")
            for trigger in cluster.daemons[0].terminate, lambda: client.set(ROOT, client.get(ROOT)[0]):
                client.delete(min(self.read_pins()))
                client.create(PINS + "/obsolete")
                trigger()
                self.wait_for_acls(expected)
            self.assertNotIn("ACL pins", standby.log())

    def test_failure_stops_neither_tasks_nor_keys(self):
        with self.begin() as cluster:
            client, expected = cluster.client, self.read_pins()
            acl = client.get_acls(PINS)[0]
            owner = self.connect(None)
            owner.add_auth("digest", "other:secret")
            client.set_acls(PINS, [make_digest_acl("other", "secret", all=True)])
            self.start()
            cluster.wait(lambda: "ACL pins: cannot read" in cluster.daemons[0].log(), 60, "the leader warns")
            self.zkq(None, "run", "true")
            done = self.run_with(None, "admin", "secure")
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn("warning: ACL pins: cannot read", done.stdout + done.stderr)

            # No event shows the repair to the leader.
            owner.create(PINS + "/obsolete")
            owner.set_acls(PINS, acl)
            self.wait_for_acls(expected)

    def test_export_and_import_omit_pins(self):
        with self.begin() as cluster:
            export = self.zkq(None, "admin", "export")
            self.assertNotIn("stats", export)
            cluster.client.set(ROOT + "/stats", b"data")
            self.assertIn('"path":"stats"', self.zkq(None, "admin", "export"))
            cluster.client.set(ROOT + "/stats", b"")
            cluster.client.create(ROOT + "/stats/other", b"kept")
            export = self.zkq(None, "admin", "export")
            self.assertNotIn("stats/pins", export)

            # An export of release 1.2 has the pins.
            lines = export.splitlines(True)
            (index,) = (number for number, line in enumerate(lines) if "stats/other" in line)
            lines[index:index] = [lines[index].replace("stats/other", path) for path in ("stats/pins", "stats/pins/x")]
            end = json.loads(lines[-1])
            lines[-1] = json.dumps(dict(end, end=end["end"] + 2))
            self.zkq(None, "admin", "import", "--root=/copy", text="".join(lines) + "\n")
            self.assertEqual(cluster.client.get("/copy/stats/other")[0], b"kept")
            self.assertNotIn("x", cluster.client.get_children("/copy/stats/pins"))
            self.assertEqual(self.fsck("--root=/copy"), [])

    def test_removed_key_can_write_nowhere(self):
        with self.begin_with_short_sessions():
            team, known = self.connect("render"), self.read_pins()
            blocked = self.find_pin("render", 4)
            team.create(blocked + "/child", acl=[make_digest_acl("other", "secret", read=True)])
            done = self.run_with(None, "admin", "key", "render", "--remove")
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn("cannot delete %s: not empty" % blocked, done.stdout + done.stderr)
            for path in known:
                self.assertRaises((NoAuthError, NoNodeError), team.set, path, b"x")
                self.assertRaises((NoAuthError, NoNodeError), team.create, path + "/x")
            self.assertNotIn("'render:", repr(self.read_pins()))

            self.assertEqual(self.fsck(), [("note", "ForeignZnode")])
            self.fsck("--delete=" + blocked)
            self.zkq(None, "admin", "secure")
            self.assertEqual(len(set(self.read_pins().values())), len(self.read_pins()))

    def rotate(self, names):
        with self.begin_with_short_sessions("render.worker") as cluster:
            count = len(self.read_pins())
            cluster.dispatcher("d1")
            for name in names:
                shutil.copy(self.keys + name, self.keys + "../old")
                self.zkq(None, "admin", "key", name, "--new")
                if name == "admin":
                    self.assertEqual(self.fsck("--auth-file=" + self.keys + "../old"), [])
                cluster.daemons[0].signal(signal.SIGHUP)
                cluster.client.add_auth("digest", self.secret("admin"))
                self.zkq(None, "admin", "key", name, "--revoke-old")
                self.cluster.wait(lambda: len(self.read_pins() or ()) == count, 60, "the number of pins is unchanged")
                old = self.connect("../old")
                self.assertRaises(NoAuthError, old.get_children, PINS)
                for path in self.read_pins():
                    self.assertRaises(NoAuthError, old.set, path, b"x")
                    self.assertRaises(NoAuthError, old.create, path + "/x")
                self.submit(None, "render", "true")
            self.assertEqual(self.fsck(), [])
            self.assertNotIn("ACL pins", cluster.daemons[0].log())

    def test_rotation(self):
        self.rotate(["admin", "render"])

    @stories.slow
    def test_twenty_rotations(self):
        self.rotate(["admin", "render", "render.worker", "worker", "read"] * 4)

    def test_new_pins_precede_the_record(self):
        with self.begin() as cluster:
            before, begin = set(self.read_pins()), len(cluster.history())
            self.zkq(None, "admin", "key", "render.read", "--new")
            after = set(self.read_pins())
            ops = [(op.kind, op.path) for record in cluster.history()[begin:] for op in record.ops]
            record = ops.index((txnlog.SET, ROOT))
            last_pass = max(i for i, (kind, path) in enumerate(ops) if kind == txnlog.SET_ACL and "/queues" in path)
            self.assertTrue(after - before and before - after)
            for path in after - before:
                self.assertLess(ops.index((txnlog.SET_ACL, path)), record)
            for path in before - after:
                self.assertLess(last_pass, ops.index((txnlog.SET_ACL, path)))
                self.assertLess(ops.index((txnlog.SET_ACL, path)), ops.index((txnlog.DELETE, path)))

    def test_change_of_keys_warns_only_of_affected_servers(self):
        cases = {
            (b"3.8.4",): "3.8.4",
            (b"3.8.5", b"3.9.4"): None,
            (None, b"3.9.4", b"3.9.3"): "3.9.3",
            (b"3.5.9",): None,
        }
        cases[b"3.9.2", b"3.9.4"] = "3.9.2"
        with self.begin() as cluster:
            for versions, named in cases.items():
                with contextlib.ExitStack() as stack:
                    hosts = [stack.enter_context(imitate_version(cluster.ensemble.address, one)) for one in versions]
                    output = self.zkq(None, "admin", "secure", "--zk=" + ",".join(hosts) + cluster.ensemble.chroot)
                if named:
                    self.assertRegex(output, "ZooKeeper %s on .*ZOOKEEPER-4846" % named)
                else:
                    self.assertNotIn("ZOOKEEPER", output)

    def test_open_tree_has_no_pins_until_it_is_secured(self):
        with stories.Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            cluster.result(*cluster.submit("true"))
            self.assertIsNone(cluster.client.exists(ROOT + "/stats"))

            cluster.environment["ZKQ_AUTH"] = "digest:admin:secret"
            self.assertEqual(cluster.zkq("admin", "secure", "--force").returncode, 0)
            ops = [(op.kind, op.path) for record in cluster.history() for op in record.ops]
            first_pin = next(i for i, (_, path) in enumerate(ops) if path.startswith(PINS + "/"))
            self.assertLess(ops.index((txnlog.SET_ACL, PINS)), first_pin, "anybody could list the pins")
