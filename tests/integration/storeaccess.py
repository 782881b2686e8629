# SPDX-License-Identifier: Apache-2.0
"""The store and the tree: which keys reach which files, the identity of the backend, and the client's failover."""
import contextlib
import json
import signal

import backends
import stories
from proxy import Forwarder
from storeserver import Client
from stories import Cluster
from teams import TeamCase

from kazoo.exceptions import NoAuthError

SECRET, ABSENT = b"salaries", b"never stored"


def connect(cluster, store, right="input", queue="default"):
    """Returns a client as soon as the store accepts the published token."""
    def accepted():
        client = Client(cluster, store, right, queue)
        return client.request("HEAD", client.path(ABSENT))[0] == 404 and client
    return cluster.wait(accepted, 60, "the token is accepted")


def store_findings(cluster):
    return {item["code"] for item in json.loads(cluster.zkq("doctor", "--json").stdout)["items"] if "Store" in item["code"]}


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
            for key, rights in {"sales": "input read", "sales.read": "read", "sales.worker": "output", "worker": "output",
                                "render": "", "render.worker": "", "store": "", None: ""}.items():
                self.assertEqual(self.readable_tokens(key, "sales"), rights, key)
            sales = connect(cluster, store, queue="sales")
            self.assertEqual(sales.put(SECRET), 200)
            stored, = cluster.objects.names()
            for right in "read", "input", "output":
                render = connect(cluster, store, right, "render")
                for method in "HEAD", "GET", "PUT":
                    present, absent = (render.request(method, sales.path(data)) for data in (SECRET, ABSENT))
                    self.assertEqual((present, present[0]), (absent, 403))
                self.assertEqual(render.request("GET", render.path(SECRET))[0], 404)
                self.assertEqual(render.request("GET", "/in/render/../../../" + stored)[0], 400)
            for right in "read", "output":
                self.assertEqual(connect(cluster, store, right, "sales").put(ABSENT), 403)
            self.assertEqual(cluster.objects.names(), [stored])
            self.refused("store", "admin", "admin", "reset-store")
            self.assertNotIn(sales.record["token"], self.zkq(None, "admin", "export"))
            self.assertIn("0 errors, 0 notes", self.zkq(None, "admin", "fsck"))
            self.assert_acls_follow_table()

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

    @stories.slow
    def test_revocation(self):
        with self.begin_with_short_sessions() as cluster:
            store = cluster.store()
            self.zkq(None, "admin", "key", "sales", "--new")
            thief = connect(cluster, store, queue="sales")
            self.assertEqual(thief.put(SECRET), 200)
            self.zkq(None, "admin", "key", "sales", "--revoke-old")
            self.assertEqual(thief.put(SECRET), 401)

            self.zkq(None, "admin", "key", "store", "--new")
            self.assertIn("lock out store", self.zkq(None, "admin", "key", "store", "--revoke-old", "--timeout=3", code=75))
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
            cluster.wait(lambda: not cluster.children("/zkq/store") and old.put(SECRET) == 503, 60, "the session expires")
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
            for command, has_files in ("import", True), ("init", False):
                store.terminate()
                cluster.wait(lambda: not cluster.children("/zkq/store"), 60, "the announcements are gone")
                cluster.client.delete("/zkq", recursive=True)
                self.zkq(None, "admin", command, text=export.stdout)
                store = cluster.store(command)
                self.assertEqual(connect(cluster, store).has(SECRET), has_files)
                self.assertEqual("StoreOfOtherTree" in store_findings(cluster), not has_files)
