# SPDX-License-Identifier: Apache-2.0
"""Tests what zkq-store deletes and what it keeps, and the limit on the bytes of a queue."""
import concurrent.futures
import contextlib
import hashlib
import json
import os
import signal
import unittest

from kazoo.security import make_acl

from harness import backends, stories
from harness.storeclient import Client
from harness.stories import Cluster

DAY_S = 86400 + 60
ages_files = unittest.skipIf(backends.BUCKET, "S3 cannot set the time of an object")


def digest(data):
    return hashlib.sha256(data).hexdigest()


class Cleanup(unittest.TestCase):
    @contextlib.contextmanager
    def started(self):
        with Cluster() as self.cluster:
            self.cluster.dispatcher("d1")
            self.cluster.ready(0)
            self.store = self.cluster.store(twin=False)
            self.cluster.wait(lambda: "cleanup: finished" in self.store.log(), 60, "the first cleanup")
            self.client = Client(self.cluster, self.store)
            yield self.cluster

    def zkq(self, *arguments):
        done = self.cluster.zkq(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip()

    def age(self, seconds):
        for name in self.cluster.objects.names() if seconds else ():
            path = os.path.join(self.cluster.objects.path, name)
            os.utime(path, (0, os.path.getmtime(path) - seconds))

    def clean(self, after_s=0):
        """Lets that much time pass for the objects, and runs a cleanup."""
        self.age(after_s)
        before = self.store.log().count("cleanup: finished")
        self.store.signal(signal.SIGHUP)
        self.cluster.wait(lambda: self.store.log().count("cleanup: finished") > before, 60, "a cleanup")

    def task_with(self, data):
        """Uploads data, and returns a task that has it as standard input."""
        pieces = b"%s %d\n" % (digest(data).encode(), len(data))
        self.assertEqual((self.client.put(data), self.client.put(pieces)), (200, 200))
        return {
            "argv": ["cat"],
            "inputs": [{"name": "stdin", "as": "stdin", "size": len(data), "sha256": digest(pieces)}],
        }

    def marked(self):
        return [name.rpartition("/")[2] for name in self.cluster.objects.names() if "/unused/" in name]

    def test_everything_that_names_an_input_keeps_it(self):
        with self.started() as cluster:
            cluster.submit_many([self.task_with(b"batch"), self.task_with(b"of two")])
            cluster.submit_many([self.task_with(b"task")])
            self.zkq("cancel", *cluster.submit_many([self.task_with(b"result")]))
            with open(cluster.folder + "/job.jsonl", "w", encoding="ascii") as file:
                json.dump(self.task_with(b"job"), file)
            self.zkq("submit", "--file", file.name)
            os.mkdir(cluster.folder + "/tree")
            for number in range(1000):  # the manifest of so many files has several parts
                with open("%s/tree/%d" % (cluster.folder, number), "wb") as file:
                    file.write(os.urandom(100))
            self.zkq("submit", "--send", cluster.folder + "/tree", "true")
            cluster.daemons[0].terminate()
            cluster.client.create(
                stories.QUEUE + "/inbox/t-", json.dumps(self.task_with(b"inbox")).encode(), sequence=True
            )
            cluster.client.create(
                stories.QUEUE + "/schedules/s",
                json.dumps({"times": "@yearly", "task": self.task_with(b"cron")}).encode(),
            )
            self.client.put(b"unused")
            self.clean()
            self.assertEqual(self.marked(), [digest(b"unused")])

    def test_returned_files_stay_as_long_as_their_result(self):
        with self.started() as cluster:
            cluster.worker("w1")
            (task,) = cluster.submit("--return=*", "--shell", "seq 200000 >large; seq 2000 | split -l 1 -a 200")
            cluster.result(task)
            pieces = [name.rpartition("/")[2] for name in cluster.objects.names()]
            self.clean()
            self.assertEqual(self.marked(), [])
            cluster.client.delete(cluster.result_path(task))
            self.clean()
            self.assertCountEqual(self.marked(), pieces)

    @ages_files
    def test_two_scans_a_day_apart(self):
        with self.started() as cluster:
            late = self.task_with(b"named later")
            for data in (b"unused", b"asked for"):
                self.client.put(data)
            self.clean(30 * DAY_S)
            self.clean(DAY_S // 2)
            self.assertTrue(self.client.has(b"unused"))
            self.client.request("HEAD", self.client.path(b"asked for"))
            cluster.client.create(stories.QUEUE + "/inbox/t-", json.dumps(late).encode(), sequence=True)
            self.clean(DAY_S)
            self.assertEqual(
                [self.client.has(data) for data in (b"unused", b"asked for", b"named later")], [False, True, True]
            )
            self.assertEqual(self.marked(), [digest(b"asked for")])

    @ages_files
    def test_incomplete_scan_or_another_tree_deletes_nothing(self):
        with self.started() as cluster:
            self.client.put(b"unused")
            self.clean()
            hidden = cluster.client.create(
                stories.QUEUE + "/schedules/s", acl=[make_acl("world", "anyone", admin=True)]
            )
            self.clean(DAY_S)
            self.assertTrue(self.client.has(b"unused"))
            cluster.client.delete(hidden)
            self.store.terminate()
            cluster.objects.write("id", cluster.objects.read("id").split()[0] + b" another\n")
            self.store = cluster.store("s2")
            self.clean()
            self.assertTrue(Client(cluster, self.store).has(b"unused"))

    def test_storage_of_another_cluster_is_refused(self):
        with self.started() as cluster:
            self.store.terminate()
            cluster.objects.write("id", cluster.objects.read("id").split()[0] + b" another\n")
            store = cluster.store("s2", twin=False)
            self.assertIn("another cluster, which can delete", " ".join(cluster.zkq("doctor").stdout.split()))
            store.terminate()
            cluster.zkq("admin", "reset-store").check_returncode()
            store = cluster.store("s3", wait=False)
            self.assertEqual(store.process.wait(120), 78)
            self.assertIn("use an empty directory", store.log())
            self.assertIn('"Storage of another cluster" in zkq-store(8)', store.log())
            self.assertIsNone(cluster.record(stories.ROOT + "/store"))

    @ages_files
    def test_absent_queue_keeps_its_files(self):
        """A queue that has not been deleted, but is missing, may be about to be imported."""
        with self.started() as cluster:
            self.client.put(b"piece")
            (name,) = cluster.objects.names()
            absent = "absent" + name[len("default") :]
            cluster.objects.write(absent, b"piece")
            self.clean()
            self.clean(DAY_S)
            self.assertEqual(cluster.objects.names(), [absent])

    @ages_files
    def test_piece_is_not_deleted_without_its_own_notice(self):
        """The test acts as another instance, which is deleting the same piece."""
        with self.started() as cluster:
            self.client.put(b"piece")
            (name,) = cluster.objects.names()
            self.clean()
            self.age(DAY_S)
            cluster.objects.write("zkq-unfinished/deleting-%s-%s" % (name.partition("/")[0], digest(b"piece")), b"")
            self.clean()
            self.assertIn(name, cluster.objects.names())

    @ages_files
    def test_output_stays_as_long_as_its_result(self):
        with self.started() as cluster:
            self.zkq("queue", "set", "default", "--keep=3d")
            (task,) = cluster.submit_many([self.task_with(b"input")])
            self.zkq("cancel", task)
            space = cluster.objects.names()[0].partition("/")[0]
            kept, expired = (
                "%s/out/0/%s/1/stdout" % (space, token) for token in (task.rpartition(".")[2], "aaaaaaaaaaaa")
            )
            for name in (kept, expired):
                cluster.objects.write(name, b"output")
            self.clean(3 * DAY_S)
            self.assertIn(expired, cluster.objects.names())
            self.clean(DAY_S)
            self.assertEqual([name for name in cluster.objects.names() if "/out/" in name], [kept])
            self.zkq("queue", "remove", "--force", "-y", "--timeout=2m", "default")
            self.clean()
            self.clean(DAY_S)
            self.assertEqual(cluster.objects.names(), [])

    @ages_files
    def test_request_during_a_deletion(self):
        """The test acts as another instance, which has checked the time of the piece just before the request."""
        with self.started() as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
            self.client.put(b"piece")
            (name,) = cluster.objects.names()
            notice = "zkq-unfinished/deleting-%s-%s" % (name.partition("/")[0], digest(b"piece"))
            os.utime(os.path.join(cluster.objects.path, name), (0, 0))
            cluster.objects.write(notice, b"")
            answer = pool.submit(self.client.request, "HEAD", self.client.path(b"piece"))
            cluster.wait(lambda: cluster.objects.modified(name), 60, "the request has arrived")
            cluster.objects.remove(name)
            cluster.objects.remove(notice)
            self.assertNotEqual(answer.result()[0], 200)

    def test_small_objects_count(self):
        with self.started() as cluster:

            def upload(store, name):
                """Sends 100 empty or tiny objects, whose heads all arrive before the first is stored."""
                cluster.wait(lambda: "cleanup: finished" in store.log(), 60, "the objects have been counted")
                client = Client(cluster, store, "output")
                with contextlib.ExitStack() as stack:
                    connections = [
                        stack.enter_context(
                            client.begin(
                                "PUT", "/out/default.0.%s/%d/stdout" % (name, n + 1), "Content-Length: %d\r\n" % (n % 2)
                            )
                        )
                        for n in range(100)
                    ]
                    for connection in connections[1::2]:
                        connection.sendall(b"x")
                    return sorted(int(connection.recv(100).split()[1]) for connection in connections)

            self.zkq("queue", "set", "default", "--max-stored=1M")
            self.store.terminate()
            store = cluster.store("s2", twin=False)
            self.assertEqual(upload(store, "a" * 12), [200] * 64 + [507] * 36)
            store.terminate()
            self.assertEqual(upload(cluster.store("s3", twin=False), "b" * 12), [507] * 100)

    def test_limit(self):
        with self.started() as cluster:
            self.zkq("queue", "create", "other")
            self.assertEqual(self.client.put(bytes(1 << 20)), 200)
            self.zkq("queue", "set", "default", "--max-stored=1M")
            self.store.terminate()
            store = cluster.store("s2", twin=False)
            cluster.wait(lambda: "cleanup: finished" in store.log(), 60, "the objects have been counted")
            client = Client(cluster, store)
            status, text = client.request("PUT", client.path(b"more"), b"more")
            self.assertEqual((status, b"--max-stored" in text), (507, True))
            self.assertEqual(Client(cluster, store, queue="other").put(b"more"), 200)
            self.zkq("queue", "set", "default", "--max-stored=2M")
            cluster.wait(lambda: client.put(b"more") == 200, 60, "the new limit applies")
            self.assertEqual(client.put(b"x" * (1 << 20)), 507)
            piece = b"y" * (400 << 10)
            for _ in range(4):  # repeated and refused uploads take no room
                self.assertEqual(client.put(piece), 200)
                self.assertEqual(client.request("PUT", client.path(b"other"), piece)[0], 422)
            self.assertEqual(client.put(b"z" * (700 << 10)), 507)
