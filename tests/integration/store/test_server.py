# SPDX-License-Identifier: Apache-2.0
"""Tests zkq-store through its HTTP interface: pieces, bad requests, limits and failing backends."""
import concurrent.futures
import contextlib
import ctypes
import hashlib
import os
import random
import re
import shutil
import subprocess
import unittest

from harness import backends, diskimage, stories
from harness.proxy import DOWN, UP, Forwarder
from harness.storeclient import Client
from harness.stories import Cluster
from harness.zkserver import free_port

PIECE_MAX = 8 << 20
CLONE_NEWNET = 0x40000000
ADDRESSES = "192.0.2.1", "192.0.2.2"
LARGE = random.Random(1).randbytes(PIECE_MAX)


@contextlib.contextmanager
def started(objects=None):
    with Cluster() as cluster:
        cluster.objects = objects or cluster.objects
        cluster.dispatcher("d1")
        store = cluster.ready(0).store()
        yield cluster, store, Client(cluster, store)


def peak_memory(store):
    with open("/proc/%d/status" % store.pid, encoding="ascii") as file:
        return int(re.search(r"VmHWM:\s*(\d+)", file.read())[1]) << 10


def announced_problems(cluster):
    return "".join(
        cluster.record("%s/store/%s" % (cluster.root, name)).get("problem", "")
        for name in cluster.children(cluster.root + "/store")
    )


def has_file_handles(directory):
    handle = (ctypes.c_uint * 34)(128)  # struct file_handle, with room for MAX_HANDLE_SZ
    return ctypes.CDLL(None).name_to_handle_at(-1, directory.encode(), handle, (ctypes.c_int * 1)(), 0) == 0


class Server(unittest.TestCase):
    def trace_syncs(self, store, client, data):
        """Uploads a piece, and returns the paths that the store has synced."""
        command = ["strace", "-fy", "-e", "trace=fsync", "-p", str(store.pid)]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as tracer:
            try:
                if "attached" not in tracer.stderr.readline():
                    self.skipTest("may not trace the store")
                self.assertEqual(client.put(data), 200)
            finally:
                tracer.terminate()
            return set(re.findall(r"fsync\(\d+<(.*?)>", tracer.stderr.read()))

    @unittest.skipIf(backends.BUCKET or not shutil.which("strace"), "needs a directory and strace")
    def test_each_new_directory_is_synced_once(self):
        with started() as (cluster, store, client):
            candidates = (b"%d" % number for number in range(10000))
            neighbors = (data for data in candidates if hashlib.sha256(data).hexdigest().startswith("00"))
            for _ in "new directories", "directories that another instance has removed and created again":
                synced = self.trace_syncs(store, client, next(neighbors))
                top = os.path.realpath(cluster.objects.path)
                space = top + "/" + cluster.objects.names()[0].partition("/")[0]
                self.assertLessEqual({top, space, space + "/in", space + "/in/00"}, synced)
                synced = self.trace_syncs(store, client, next(neighbors))
                self.assertIn(space + "/in/00", synced)
                self.assertEqual(space + "/in" in synced, not has_file_handles(top))
                shutil.rmtree(space)
                os.makedirs(space + "/in/00")

    @stories.short
    @stories.sanitized
    def test_instances_share_pieces(self):
        """An upload that is cut off by the death of its instance leaves nothing, and another instance has the rest."""
        with started() as (cluster, store, first):
            second = Client(cluster, cluster.store("s2"))
            pieces = b"", b"x", bytes(100000), LARGE
            for data in pieces:
                self.assertEqual(first.request("HEAD", first.path(data)), (404, b""))
                with concurrent.futures.ThreadPoolExecutor() as pool:
                    self.assertEqual(set(pool.map(Client.put, [first, second] * 2, [data] * 4)), {200})
            with first.begin("PUT", first.path(LARGE[1:]), "Content-Length: %d\r\n" % (PIECE_MAX - 1)) as connection:
                connection.sendall(LARGE[1:-1])
                store.kill()
            self.assertTrue(all(map(second.has, pieces)))
            self.assertTrue(sorted(map(cluster.objects.read, cluster.objects.names())) == sorted(pieces))

    def test_instances_die_during_transfers(self):
        """One dies within a piece of the client's upload, one in the worker's download, and one in the worker's
        upload."""
        with Cluster() as cluster, contextlib.ExitStack() as stack:

            def run_and_kill(way, *command):
                for proxy in stores:
                    proxy.swallow_after(1 << 20, way)
                with concurrent.futures.ThreadPoolExecutor() as pool:
                    running = pool.submit(cluster.zkq, *command)
                    used = cluster.wait(
                        lambda: next((one for one in stores if one.swallowed), None), 60, "a transfer stalls"
                    )
                    for proxy in stores.keys() - {used}:
                        proxy.forward()
                    stores.pop(used).kill()
                    used.cut()
                self.assertEqual(running.result().returncode, 0, running.result().stderr)
                return running.result().stdout.strip()

            cluster.dispatcher("d1")
            worker, stores, files = cluster.worker("w1"), {}, backends.Directory(cluster.folder)
            cluster.ready()
            for name in "s1", "s2", "s3", "s4":
                port = free_port("127.0.0.1")
                proxy = stack.enter_context(Forwarder(("127.0.0.1", port)))
                stores[proxy] = cluster.store(
                    name,
                    twin=False,
                    extra=["--http-address=127.0.0.1:%d" % port, "--announce-address=" + proxy.endpoint],
                )
            files.write("data", LARGE + b"end")
            first = run_and_kill(UP, "submit", "--hold", "--send=data", "--", "test", "-s", "data")
            run_and_kill(DOWN, "release", first)
            self.assertEqual(cluster.result(first)["state"], "done")
            second = run_and_kill(UP, "submit", "--wait", "--send=data", "--return=copy", "--shell=tr a b <data >copy")
            worker.terminate()
            self.assertEqual(cluster.zkq("get", second).returncode, 0)
            self.assertTrue(files.read("copy") == files.read("data").replace(b"a", b"b"))

    def test_asking_keeps_a_piece_and_damage_heals(self):
        with started() as (cluster, _, client):
            path, objects = client.path(b"data"), cluster.objects
            client.put(b"data")
            (name,) = objects.names()
            # In a bucket, HEAD leaves a young piece alone; see test_bucket.py.
            for request in [("PUT", path, b"data")] + ([] if backends.BUCKET else [("HEAD", path)]):
                before = objects.modified(name)
                cluster.wait(
                    lambda: client.request(*request)[0] == 200 and objects.modified(name) != before, 60, "a new time"
                )
            for damaged in b"date", b"da", b"":
                objects.write(name, damaged)
                self.assertFalse(client.has(b"data"))
                self.assertEqual((client.request("HEAD", path + "?verify=1")[0], objects.read(name)), (404, damaged))
                self.assertEqual(client.put(b"data"), 200)
                self.assertTrue(client.has(b"data"))
            self.assertEqual(client.metric("zkq_store_damaged_pieces_total"), 3)

    @stories.sanitized
    def test_bad_requests(self):
        with started() as (cluster, store, client):
            path = client.path(LARGE)
            for status, *request in (
                (401, "PUT", path, LARGE, None, "0" * 64),
                (403, "PUT", path.replace("default", "defaul"), LARGE),
                (413, "PUT", path, LARGE + b"x"),
                (413, "PUT", path, b"", "Content-Length: 99999999999\r\nExpect: 100-continue\r\n"),
                (422, "PUT", path, LARGE[1:]),
                (400, "PUT", path, b"1\r\nx\r\n0\r\n\r\n", "Transfer-Encoding: chunked\r\n"),
                (400, "PUT", path, b"", "Content-Length: -1\r\n"),
                (400, "PUT", path, b"", "Content-Length: 1\r\nContent-Length: 1\r\n"),
                (400, "GET", path, b"", "Content-Length: 1\r\n"),
                (400, "GET", "/in/default/../../id"),
                (400, "GET", path + "%00"),
                (400, "GET", "//x" + path),
                (400, "GET", "/in/"),
                (400, "DELETE", path),
            ):
                self.assertEqual(client.request(*request)[0], status, request[:2] + request[3:])
            self.assertEqual(Client(cluster, store, "read").put(b"x"), 403)
            self.assertEqual(Client(cluster, store, "output").request("PUT", path, b"poison")[0], 422)
            self.assertEqual(cluster.objects.names(), [])
            # Clients that disconnect in any phase must give back their memory, of which these need more than there is.
            self.assertEqual(client.put(LARGE), 200)
            for sent in (0, 100000, PIECE_MAX) * 6:
                with client.begin(
                    "PUT", path, "Content-Length: %d\r\nExpect: 100-continue\r\n" % PIECE_MAX
                ) as connection:
                    if b" 100 " in connection.recv(100):
                        connection.sendall(LARGE[:sent])
                with client.begin("GET", path) as connection:
                    connection.recv(sent)
            cluster.wait(lambda: client.put(LARGE) == 200, 60, "an upload succeeds")

    @stories.timed
    def test_many_clients_share_bounded_memory(self):
        with started() as (cluster, store, client):

            def transfer(_):
                cluster.wait(lambda: client.put(LARGE) == 200 and client.has(LARGE), 300, "a transfer succeeds")

            before = peak_memory(store)
            with concurrent.futures.ThreadPoolExecutor(30) as pool:
                list(pool.map(transfer, range(30)))
            stories.report_figure("growth of the store", (peak_memory(store) - before) / 1e6, "MB", 100, is_limit=True)
            # Stalled uploads delay neither another queue nor small files.
            cluster.zkq("queue", "create", "other")
            other = Client(cluster, store, queue="other")
            with contextlib.ExitStack() as stack:
                for count in range(250):
                    stack.enter_context(client.begin("PUT", client.path(LARGE), "Content-Length: %d\r\n" % PIECE_MAX))
                    if count == 20:
                        self.assertEqual(client.put(b"small"), 200)
                self.assertEqual(other.put(LARGE), 200)

    def test_new_address_is_announced(self):
        """One thread has a network of its own, in which the store reaches ZooKeeper from one of two addresses."""

        def enter_network():
            if not shutil.which("ip") or ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
                raise unittest.SkipTest("needs ip(8) and the right to create a network namespace")
            script = "ip link set lo up; ip address add %s dev lo; ip address add %s dev lo" % ADDRESSES
            subprocess.run(["sh", "-ec", script], check=True)

        def list_hosts():
            parents = cluster.root + "/store", cluster.root + "/queues/default/storekeys"
            records = [cluster.record(f"{parent}/{name}") for parent in parents for name in cluster.children(parent)]
            return {record["address"].partition(":")[0] for record in records if record}

        with concurrent.futures.ThreadPoolExecutor(1) as inside, Cluster() as cluster:
            cluster.objects = backends.Directory(cluster.folder + "/own")  # the inner network cannot reach a bucket
            cluster.dispatcher("d1")
            cluster.ready(0)
            host, port, chroot = re.fullmatch(r"(.*):(\d+)(.*)", cluster.ensemble.connect_string).groups()
            Forwarder((host, int(port))).stop()  # starts the thread of all forwarders in the outer network
            inside.submit(enter_network).result()
            old, new = (
                self.enterContext(inside.submit(Forwarder, (host, int(port)), own).result()) for own in ADDRESSES
            )
            new.cut()
            hosts = old.endpoint + "," + new.endpoint + chroot
            inside.submit(cluster.store, hosts=hosts, extra=["--http-address=0.0.0.0:0"], twin=False).result()
            self.assertEqual(list_hosts(), {ADDRESSES[0]})
            new.forward()
            old.cut()
            cluster.wait(lambda: list_hosts() == {ADDRESSES[1]}, 60, "the announcement and the tokens change")

    def test_full_disk(self):
        with diskimage.mounted() as disk, started(backends.Directory(disk)) as (cluster, _, client):
            self.assertEqual(client.put(b"accepted"), 200)
            space = os.statvfs(disk)
            with open(disk + "/filler", "wb") as file:  # the piece would fit, but not beside the reserve
                os.posix_fallocate(file.fileno(), 0, space.f_bavail * space.f_frsize - 3 * PIECE_MAX // 2)
            status, text = client.request("PUT", client.path(LARGE), LARGE)
            self.assertEqual(
                (status, text.decode()), (507, "the disk of %s is full; free space with 'zkq prune'\n" % disk)
            )
            self.check_outage(cluster, client, "is full", lambda: os.remove(disk + "/filler"))

    @unittest.skipUnless(backends.BUCKET, "needs an S3 server: sh tests/run s3")
    def test_unreachable_bucket(self):
        bucket, port = backends.Bucket(), re.search(r":(\d+)/", backends.BUCKET)[1]
        with Forwarder(("127.0.0.1", int(port))) as proxy:
            bucket.option = bucket.option.replace(":" + port, ":%d" % proxy.port)
            with started(bucket) as (cluster, _, client):
                self.assertEqual(client.put(b"accepted"), 200)
                proxy.cut()
                status, text = client.request("GET", client.path(b"accepted"))
                self.assertEqual(status, 502)
                self.assertIn(b"cannot reach the bucket", text)
                self.check_outage(cluster, client, "cannot reach the bucket", proxy.forward)

    def check_outage(self, cluster, client, problem, repair):
        cluster.wait(lambda: problem in announced_problems(cluster), 60, "the problem is announced")
        # On a bucket, the other instance may have noticed the problem first.
        cluster.wait(lambda: client.metric("zkq_store_backend_up") == 0, 60, "this instance has noticed the problem")
        self.assertEqual(client.request("GET", "/readyz")[0], 503)
        repair()
        cluster.wait(lambda: not announced_problems(cluster), 60, "the problem has ended")
        self.assertEqual(client.put(LARGE), 200)
        self.assertTrue(client.has(b"accepted"))

    @unittest.skipUnless(backends.BUCKET, "needs an S3 server: sh tests/run s3")
    def test_wrong_bucket_or_credentials(self):
        """Neither may be taken for an empty bucket, which would suggest resetting the store."""
        with started() as (cluster, _, _):
            cluster.objects.option = "--bucket=%s-missing" % backends.BUCKET
            for error in "NoSuchBucket", "SignatureDoesNotMatch: .*; check AWS_ACCESS_KEY_ID":
                store = cluster.store("wrong", wait=False)
                cluster.wait(lambda: re.search(error, store.log()), 60, error)
                cluster.environment["AWS_SECRET_ACCESS_KEY"] = "wrong"

    def test_old_unfinished_files_are_removed(self):
        with Cluster() as cluster:
            cluster.objects = backends.Directory(cluster.folder + "/store")
            scratch = cluster.objects.path + "/zkq-unfinished/"
            for name in "old", "new":
                cluster.objects.write(scratch + name, b"x")
            os.utime(scratch + "old", (0, 0))
            cluster.dispatcher("d1")
            cluster.ready(0).store(twin=False)  # two instances would leave their markers there
            cluster.wait(lambda: os.listdir(scratch) == ["new"], 60, "only the recent file is left")
