# SPDX-License-Identifier: Apache-2.0
"""The store and the tree: which keys reach which files, the identity of the backend, and the client's failover."""
import contextlib
import hashlib
import http.server
import json
import random
import signal
import threading

from harness import backends, pinned, stories
from harness.httpclient import Web
from harness.proxy import Forwarder
from harness.storeclient import Client
from harness.stories import Cluster
from harness.teamcase import GROUP, TeamCase

from kazoo.exceptions import NoAuthError

SECRET, ABSENT = b"salaries", b"never stored"


def connect(cluster, store, right="input", queue="default"):
    """Returns a client as soon as the store accepts the published token."""

    def accepted():
        client = Client(cluster, store, right, queue)
        return client.request("HEAD", client.path(ABSENT))[0] == 404 and client

    return cluster.wait(accepted, 60, "the token is accepted")


def store_findings(cluster):
    return {
        item["code"] for item in json.loads(cluster.zkq("doctor", "--json").stdout)["items"] if "Store" in item["code"]
    }


def write_large_file(cluster):
    with open(cluster.folder + "/large", "wb") as file:
        file.write(random.Random(1).randbytes(3 << 20))
    return file.name


class Isolation(TeamCase):
    def readable_tokens(self, key, queue):
        client, parent, rights = self.connect(key), "/zkq/queues/%s/storekeys" % queue, set()
        for name in self.cluster.children(parent):
            with contextlib.suppress(NoAuthError):
                client.get(parent + "/" + name)
                rights.add(name.partition(".")[2])
        return " ".join(sorted(rights))

    def test_other_queues_are_closed(self):
        with self.begin("sales.read", "sales.worker", "render.worker") as cluster:
            store = cluster.store()
            self.assertRegex(self.zkq(None, "admin", "key", "store"), "presented by [12] daemon")
            for key, rights in {
                "sales": "input read",
                "sales.read": "read",
                "sales.worker": "output",
                "worker": "output",
                "render": "",
                "render.worker": "",
                "store": "",
                None: "",
            }.items():
                self.assertEqual(self.readable_tokens(key, "sales"), rights, key)
            sales = connect(cluster, store, queue="sales")
            self.assertEqual(sales.put(SECRET), 200)
            (stored,) = cluster.objects.names()
            for right in "read", "input", "output":
                render = connect(cluster, store, right, "render")
                for method in "HEAD", "GET", "PUT":
                    present, absent = (render.request(method, sales.path(data)) for data in (SECRET, ABSENT))
                    self.assertEqual((present, present[0]), (absent, 403))
                self.assertEqual(render.request("GET", render.path(SECRET))[0], 404)
                self.assertEqual(render.request("GET", "/in/render/../../../" + stored)[0], 400)
            self.assertEqual(connect(cluster, store, "read", "sales").put(ABSENT), 403)
            for key in "render", "sales.read", "store":
                self.refused(key, "sales", "submit", "-Q", "sales", "--send", write_large_file(cluster), "--", "true")
            self.assertEqual(cluster.objects.names(), [stored])
            self.refused("store", "admin", "admin", "reset-store")
            self.assertNotIn(sales.record["token"], self.zkq(None, "admin", "export"))
            self.assertIn("0 errors, 0 notes", self.zkq(None, "admin", "fsck"))
            self.assert_acls_follow_table()

    def test_usage_names_a_removed_queue_to_those_who_could_read_it(self):
        """The store is down during the removal."""
        with self.begin_with_short_sessions() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0).store(twin=False).terminate()
            self.zkq(None, "queue", "remove", "--force", "sales")
            cluster.store("s2", twin=False)
            cluster.wait(lambda: "queue sales: removed" in self.run_with("read", "usage").stderr, 60, "the heartbeat")
            web = Web(cluster, "--config=" + cluster.environment["ZKQ_CONFIG"])
            for key, codes in {"admin": ["RemovedQueues"], "read": ["FormerQueues"], "render": []}.items():
                missing = web("POST", "/v1/cluster.usage", {}, token="digest:" + self.secret(key))["missing"]
                self.assertEqual([entry["code"] for entry in missing if entry.get("queues") == ["sales"]], codes)

    def test_recreated_queue_starts_empty(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            store = cluster.store()
            cluster.zkq("queue", "create", "again")
            for unnoticed in False, True:
                old = connect(cluster, store, queue="again")
                self.assertEqual(old.put(SECRET), 200)
                if unnoticed:
                    store.suspend()
                cluster.zkq("queue", "remove", "again")
                cluster.wait(lambda: not cluster.client.exists("/zkq/queues/again"), 60, "the queue is gone")
                cluster.zkq("queue", "create", "again")
                store.signal(signal.SIGCONT)
                self.assertFalse(connect(cluster, store, queue="again").has(SECRET))
                self.assertEqual(old.put(SECRET), 401)

    def test_worker_withholds_the_files_of_a_deleted_queue(self):
        with self.begin() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", queues="again,render")
            cluster.store()

            def run_with_output(*options):
                task = self.submit(None, "again", *options, "--", "seq", "10000")
                self.zkq(None, "wait", task)
                return task, cluster.wait(lambda: cluster.record("/zkq/queues/again/logkeys/w1"), 60, "the token")

            self.zkq(None, "queue", "create", "again")
            old, record = run_with_output("--send", write_large_file(cluster))
            self.assertEqual(self.request_output(record, old), 200)
            planned = self.submit(None, "again", "--hold", "--send", cluster.folder + "/large", "--", "true")
            inputs = json.loads(self.zkq(None, "show", "--json", planned))["items"][0]["task"]["inputs"]

            # The input stays in the worker's cache, and for a second also in the spare directories of this job.
            job = self.submit(None, "again", "--wait", "--array=1-2", "--send", cluster.folder + "/large", "true")
            self.zkq(None, "queue", "remove", "--force", "again")
            cluster.wait(lambda: not cluster.client.exists("/zkq/queues/again"), 60, "the queue is gone")
            self.zkq(None, "queue", "create", "again", "--unix-group", GROUP)
            for queue in "again", "render":
                parent = "/zkq/queues/" + queue
                theft = {"argv": ["true"], "inputs": inputs, "job_id": job, "job_size": 2}
                self.connect(queue).create(parent + "/inbox/theft", json.dumps(theft).encode())
                moved = cluster.wait(lambda: cluster.record(parent + "/moved/x/theft"), 60, "the task is accepted")
                result = cluster.result(moved["id"])
                self.assertEqual(result.get("reason_code"), "InputLost", result)

            new, record = run_with_output()
            self.assertEqual(len(self.zkq("again", "logs", new).split()), 10000)
            self.assertEqual(self.request_output(record, old), 404)
            for suffix in "", ".0", ".4294967296":
                self.assertEqual(
                    self.request_output(dict(record, token=record["token"].partition(".")[0] + suffix), old), 401
                )

    def test_revocation(self):
        with self.begin_with_short_sessions() as cluster:
            store = cluster.store()
            self.zkq(None, "admin", "key", "sales", "--new")
            thief = connect(cluster, store, queue="sales")
            self.assertEqual(thief.put(SECRET), 200)
            self.zkq(None, "admin", "key", "sales", "--revoke-old")
            self.assertEqual(thief.put(SECRET), 401)

            self.zkq(None, "admin", "key", "store", "--new")
            self.assertIn(
                "lock out store", self.zkq(None, "admin", "key", "store", "--revoke-old", "--timeout=3", code=75)
            )
            store.signal(signal.SIGHUP)
            self.zkq(None, "admin", "key", "store", "--revoke-old")
            store.signal(signal.SIGHUP)
            cluster.wait(lambda: connect(cluster, store, queue="sales").has(SECRET), 60, "the files are still there")

    def test_key_is_added_later(self):
        with self.begin() as cluster:
            store = cluster.store("wrong", extra=["--auth-file=" + self.keys + "worker"], wait=False)
            store.expected = True
            self.assertEqual(store.process.wait(60), 77)
            self.assertIn("zkq admin key store --new", store.log())
            store = cluster.store()
            before = connect(cluster, store, queue="sales")
            self.zkq(None, "admin", "key", "sales.read", "--new")
            self.assertEqual(self.readable_tokens("sales.read", "sales"), "read")
            self.assertEqual(before.put(SECRET), 401)

    def test_no_token_outlives_the_session(self):
        with Cluster(short_timeouts=True) as cluster, Forwarder(cluster.ensemble.address) as proxy:
            cluster.dispatcher("d1")
            cluster.ready(0)
            store = cluster.store(hosts=proxy.endpoint + cluster.ensemble.chroot)
            old = connect(cluster, store)
            cluster.wait(lambda: connect(cluster, store).put(SECRET) == 200, 60, "the piece is stored")
            proxy.swallow()
            cluster.wait(
                lambda: not cluster.children("/zkq/store") and old.put(SECRET) == 503, 60, "the session expires"
            )
            proxy.forward()
            cluster.wait(lambda: connect(cluster, store).has(SECRET), 60, "the store is back")
            self.assertFalse(old.has(SECRET))


class Identity(TeamCase):
    def start_elsewhere(self, name, **options):
        """Starts an instance on the directory with this name."""
        own = self.cluster.objects
        self.cluster.objects = backends.Directory(self.cluster.folder + "/" + name)
        store = self.cluster.store(name, twin=False, **options)
        self.cluster.objects = own
        return store

    def assert_refused(self, store, problem):
        store.expected = True
        self.assertEqual(store.process.wait(60), 78)
        self.assertRegex(store.log(), problem + ".*zkq admin reset-store")

    @stories.short
    def test_lost_backend(self):
        with self.begin() as cluster:
            self.assertEqual(store_findings(cluster), {"NoStore"})
            first = cluster.store()
            self.assert_refused(self.start_elsewhere("empty", wait=False), "no store id")
            self.assertIn("still running", self.zkq(None, "admin", "reset-store", code=1))
            first.terminate()
            cluster.wait(lambda: store_findings(cluster) == {"StoreDown"}, 60, "the announcements are gone")
            self.zkq(None, "admin", "reset-store")
            self.assertEqual(store_findings(cluster), {"NoStore"})
            self.start_elsewhere("new")
            self.assertEqual(store_findings(cluster), {"StoreOk", "StoreSingleCopy"})
            self.assert_refused(cluster.store("old", wait=False), "another store id")

    def test_only_an_imported_tree_has_the_files(self):
        with self.begin() as cluster:
            store = cluster.store()
            self.assertEqual(connect(cluster, store).put(SECRET), 200)
            export = self.run_with(None, "admin", "export")
            self.assertIn("does not include the file store", export.stderr)

            def replace_tree(command):
                store.terminate()
                cluster.wait(lambda: not cluster.children("/zkq/store"), 60, "the announcements are gone")
                cluster.client.delete("/zkq", recursive=True)
                self.zkq(None, "admin", command, text=export.stdout)

            replace_tree("import")
            store = cluster.store("imported")
            self.assertTrue(connect(cluster, store).has(SECRET))
            self.assertNotIn("StoreOfOtherTree", store_findings(cluster))
            replace_tree("init")
            store = cluster.store("new", wait=False)
            self.assertEqual(store.process.wait(120), 78)
            self.assertIn("belongs to another cluster", store.log())


class Impostor(http.server.BaseHTTPRequestHandler):
    """A fake instance. It answers uploads with the next of server.statuses, where None breaks the connection.

    It closes each connection after one response without announcing that, so every idle connection of a client is stale.
    """

    def do_HEAD(self):
        self.reply(200 if self.path in self.server.pieces else 404, self.server.pieces.get(self.path, b""))

    do_GET = do_HEAD

    def do_PUT(self):
        status = self.server.statuses.pop(0) if self.server.statuses else 200
        if status:
            data = self.rfile.read(int(self.headers["Content-Length"]))
            if status == 200 and self.path.endswith(hashlib.sha256(data).hexdigest()):
                self.server.pieces[self.path] = data
            self.reply(status, b"the reason\n")

    def reply(self, status, body):
        self.wfile.write(
            b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body * (self.command != "HEAD"))
        )


class Failover(TeamCase):
    def setUp(self):
        self.pieces = {}

    def announce(self, name, statuses=()):
        server = http.server.HTTPServer(("127.0.0.1", 0), Impostor)
        server.statuses, server.pieces = list(statuses), self.pieces
        context, pin = pinned.create_server_context(self.cluster.folder)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        for path in "/zkq/store", "/zkq/queues/default/storekeys":
            self.cluster.client.set(path, b'{"id":"0123456789abcdef"}')
        record = {"address": "127.0.0.1:%d" % server.server_port, "token": "t", "pin": pin}
        self.cluster.client.create(
            "/zkq/queues/default/storekeys/%s.input" % name, json.dumps(record).encode(), ephemeral=True
        )
        return server

    def send(self, code=0):
        self.pieces.clear()
        return self.zkq(None, "submit", "--send", write_large_file(self.cluster), "--", "true", code=code)

    def test_failures_are_retried_or_reported(self):
        with self.begin() as cluster:
            server = self.announce("a", [507])
            self.assertIn("the reason", self.send(code=69))
            self.assertFalse(cluster.live())
            for status in None, 401, 429, 503:
                server.statuses = [status]
                self.send()
                self.assertEqual(server.statuses, [])
            server.statuses = [None] * 1000
            self.announce("b")
            self.send()


class BeforeTheTree(TeamCase):
    def test_waiting_daemons_use_the_keys_of_the_new_tree(self):
        """Their limited keys cannot read the root when it is created, so ZooKeeper withholds that watch event."""
        with Cluster() as cluster:
            self.cluster, self.keys = cluster, cluster.folder + "/keys/"
            cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/zkq.conf"
            open(cluster.environment["ZKQ_CONFIG"], "wb").close()
            self.zkq(None, "admin", "init", "--keep-tree")
            cluster.client.add_auth("digest", self.secret("admin"))
            store, worker = cluster.store(wait=False), cluster.worker("w1")
            cluster.wait(lambda: "tree" in store.log() and "tree" in worker.log(), 60, "the daemons wait")
            store.suspend()
            self.zkq(None, "admin", "init")
            # The store finds its znode as it is in the middle of that command.
            acl, _ = cluster.client.get_acls("/zkq/store")
            cluster.client.set_acls("/zkq/store", [entry for entry in acl if entry.id.id.startswith("admin:")])
            store.signal(signal.SIGCONT)
            cluster.wait(lambda: "does not admit" in store.log(), 60, "the store keeps waiting")
            cluster.client.set_acls("/zkq/store", acl)
            cluster.dispatcher("d1")
            cluster.ready(1)
            cluster.wait(lambda: store.address, 60, "the store is ready")
            self.assertIn("0 errors", self.zkq(None, "admin", "fsck"))
            self.zkq(None, "run", "--send", write_large_file(cluster), "--", "true")
