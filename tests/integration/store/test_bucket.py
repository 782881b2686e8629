# SPDX-License-Identifier: Apache-2.0
"""Tests zkq-store on an imitated bucket, which counts requests and injects the errors of S3."""
import concurrent.futures
import hashlib
import json
import random
import signal
import unittest

from harness import historyfiles, imitatedbucket, stories
from harness.imitatedbucket import BROKEN, FULL
from harness.storeclient import Client
from harness.stories import Cluster

DAY_S = 86400 + 60
MIB = 1 << 20
UNLIMITED = float("inf")
DENIED = 403, "AccessDenied", "Access Denied"


class BucketCase(unittest.TestCase):
    def start(self, condition="honored", **options):
        self.bucket = self.enterContext(imitatedbucket.Bucket(condition))
        self.cluster = self.enterContext(Cluster(**options))
        self.bucket.attach(self.cluster)
        self.cluster.dispatcher("d1")
        self.write_data(1)
        self.cluster.ready(0)
        self.start_store()
        return self.cluster, self.bucket

    def start_store(self):
        self.store = self.cluster.store(twin=False)
        self.client = Client(self.cluster, self.store)
        self.await_log(self.store, "cleanup: finished")

    def write_data(self, seed):
        """Returns the new contents of the file "data", which are a piece of their own."""
        data = random.Random(seed).randbytes(MIB + MIB // 2)
        with open(self.cluster.folder + "/data", "wb") as file:
            file.write(data)
        return data

    def zkq(self, *arguments):
        done = self.cluster.zkq(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def await_log(self, store, text):
        self.cluster.wait(lambda: text in store.log(), 60, text)

    def clean(self, after_s=0):
        self.bucket.age(after_s)
        before = self.store.log().count("cleanup: finished")
        self.store.signal(signal.SIGHUP)
        self.cluster.wait(lambda: self.store.log().count("cleanup: finished") > before, 60, "a cleanup")

    def pieces(self):
        return [name for name in self.bucket.names() if "/in/" in name]

    def piece_requests(self):
        return [method for method, name in self.bucket.requests if "/in/" in name]

    def fail_pieces(self, error):
        self.bucket.intercept = lambda method, name, body: "/in/" in name and error

    def put_unused(self, count):
        for number in range(count):
            self.assertEqual(self.client.put(b"%1000d" % number), 200)


class StoreBucket(BucketCase):
    def test_requests_for_a_piece(self):
        cluster, bucket = self.start()

        def submit():
            bucket.requests.clear()
            cluster.submit("--hold", "--send=data", "true")
            return self.piece_requests()

        self.assertEqual(self.client.request("PUT", self.client.path(b"x"), b"y")[0], 422)
        self.assertEqual((self.client.put(b"x"), self.piece_requests()), (200, ["HEAD", "PUT"]))
        self.assertEqual(self.client.put(b"x"), 200)
        self.assertIn("COPY", self.piece_requests())  # which postpones its deletion

        self.assertEqual(submit().count("PUT"), 2)  # the file and the manifest
        # On a busy machine, a submission can take so long that it checks the pieces again.
        cluster.wait(lambda: submit() == ["HEAD"] * 2, 60, "one request for each piece")
        bucket.age(3600)
        self.assertGreaterEqual(submit().count("COPY"), 2)

    def test_throttling_is_waited_out(self):
        cluster, bucket = self.start()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for error in (429, "TooManyRequests", ""), (503, "SlowDown", "Please reduce your request rate."):
                self.fail_pieces(error)
                put = pool.submit(self.client.put, b"x")
                self.assertEqual((self.client.request("HEAD", self.client.path(b"x"))[0], put.result()), (429, 429))
            bucket.requests.clear()
            submitted = pool.submit(cluster.zkq, "submit", "--hold", "--send=data", "true")
            # These take longer than a client waits for a store that is down.
            cluster.wait(lambda: len(self.piece_requests()) > 32 or submitted.done(), 60, "many tries")
            self.fail_pieces(None)
            self.assertEqual(submitted.result().returncode, 0, submitted.result().stderr)

    def test_errors_quote_the_reason_but_no_object(self):
        cluster, _ = self.start()
        self.fail_pieces((400, "ExpiredToken", "The provided token has expired."))
        self.assertRegex(
            cluster.zkq("submit", "--send=data", "true").stderr,
            "400 ExpiredToken: The provided token has expired.; AWS_SESSION_TOKEN has expired; set new credentials, "
            "for the service in .*/store.env, and restart zkq-store",
        )
        for error, text in (
            ((403, "AccessDenied", "No access to bucket/secret\x1b"), b"403 AccessDenied: No access to; check"),
            ((403, "InvalidAccessKeyId", ""), b"AWS_SESSION_TOKEN has expired or is invalid; set new"),
            ((507, "XMinioStorageFull", ""), b"is full"),
            ((501, "NotImplemented", ""), b"501 NotImplemented; check the S3 server"),
        ):
            self.fail_pieces(error)
            self.bucket.requests.clear()
            self.assertIn(text, self.client.request("GET", self.client.path(b"x"))[1])
            self.assertEqual(self.piece_requests(), ["HEAD", "GET"])  # a repetition would not help

    def test_invalid_credentials(self):
        cluster, _ = self.start()
        for name in "AWS_ACCESS_KEY_ID", "AWS_REGION", "AWS_SESSION_TOKEN":
            cluster.environment.update(imitatedbucket.VARIABLES, **{name: imitatedbucket.VARIABLES[name] + "\n"})
            store = cluster.store("wrong", wait=False)
            store.expected = True
            self.assertEqual(store.process.wait(60), 78)
            self.assertIn("contains white space", store.log())
        for variables, text in (
            ({"AWS_SESSION_TOKEN": ""}, "403 InvalidAccessKeyId; check AWS_ACCESS_KEY_ID"),
            ({"AWS_SECRET_ACCESS_KEY": "wrong"}, "403 SignatureDoesNotMatch; check AWS_ACCESS_KEY_ID"),
        ):
            cluster.environment.update(imitatedbucket.VARIABLES, **variables)
            self.await_log(cluster.store("wrong", wait=False), text)

    def test_host_is_signed_without_the_default_port(self):
        cluster, bucket = self.start()
        cluster.environment["http_proxy"] = "http://127.0.0.1:%d" % bucket.server_port
        for host, sent in ("s3.invalid", ""), ("s3.invalid:80", ""), ("s3.invalid:443", ":443"):
            self.store.terminate()
            bucket.option = "--bucket=http://%s/bucket" % host
            self.store = cluster.store(twin=False)
            self.assertEqual(bucket.last_host, "s3.invalid" + sent)

    def test_probe_uses_every_operation(self):
        cluster, bucket = self.start()
        for failing, error, text in (
            ("LIST", (404, "NoSuchKey", ""), "its name must follow the host"),
            ("PUT", (403, "NoPut", ""), "403 NoPut"),
            ("GET", (404, "NoSuchKey", ""), "does not find a file that it has just stored"),
            ("COPY", (403, "NoCopy", ""), "403 NoCopy"),
            ("DELETE", (403, "NoDelete", ""), "403 NoDelete"),
        ):
            bucket.intercept = lambda method, name, body: (method == failing and error) or ("/in/" in name and DENIED)
            self.assertEqual(self.client.put(b"x"), 502)  # which brings the probe forward
            cluster.wait(lambda: text in cluster.zkq("doctor").stdout, 60, text)
            self.assertEqual(self.client.request("GET", "/readyz")[0], 503)
        self.fail_pieces(None)
        cluster.wait(lambda: self.client.request("GET", "/readyz")[0] == 200, 60, "the store works again")

        def list_directories():
            return {name.partition("/")[0] for name in list(bucket.objects)}

        cluster.wait(lambda: list_directories() == {"id", "heartbeat"}, 60, "the probes have left nothing")


class Deletion(BucketCase):
    def test_cleanup_outlasts_errors(self):
        _, bucket = self.start()
        errors = [
            (429, "TooManyRequests", ""),
            (400, "RequestTimeout", ""),
            (408, "", ""),
            (409, "OperationAborted", ""),
            (502, "", ""),
            (200, "InternalError", ""),
            BROKEN,
        ]
        self.put_unused(len(errors))
        self.clean()
        self.fail_pieces(DENIED)
        self.clean(DAY_S)
        self.assertIn("403 AccessDenied", self.store.log())
        # libcurl itself repeats a request once if a connection that it has reused breaks.
        pending = {name: [error] * (1 + (error is BROKEN)) for name, error in zip(self.pieces(), errors)}
        bucket.intercept = lambda method, name, body: method == "DELETE" and pending.get(name) and pending[name].pop()
        self.clean()
        self.assertEqual((bucket.names(), list(pending.values())), ([], [[]] * len(errors)))

    def test_full_bucket_is_pruned(self):
        _, bucket = self.start()
        self.put_unused(5)
        bucket.age(3600)
        self.assertEqual(self.client.put(b"recent"), 200)
        self.store.terminate()
        bucket.quota = 3000
        self.start_store()
        self.assertNotIn("warning: cleanup", self.store.log())
        old = [name for name in self.pieces() if bucket.read(name) != b"recent"]
        self.assertIn("would delete 80 KiB", self.zkq("prune", "--dry-run", "--unused-for=1m"))
        notices = {}

        def note_notices(method, name, _):
            if method == "DELETE" and name in old:
                notices[name] = any("/deleting-" in other for other in list(bucket.objects))

        bucket.intercept = note_notices
        self.assertIn("deleted 80 KiB", self.zkq("prune", "--unused-for=1m"))
        self.assertEqual([notices[name] for name in old], [False, False, False, True, True])
        self.assertEqual(list(map(bucket.read, self.pieces())), [b"recent"])

    def reuse_during_prune(self, seed, is_moment):
        """Returns the result of a task that reuses a piece of a full bucket when is_moment(method, name) holds."""
        cluster, bucket, tasks = self.cluster, self.bucket, []
        data = self.write_data(seed)

        def make_room_and_submit(method, name, _):
            if not bucket.quota and hashlib.sha256(data).hexdigest() in name and is_moment(method, name):
                bucket.quota = UNLIMITED
                tasks.extend(cluster.submit("--hold", "--send=data", "--", "test", "-s", "data"))
                return method == "PUT" and FULL
            return None

        self.assertEqual(self.client.put(data), 200)
        bucket.age(DAY_S)
        bucket.quota = 0
        self.assertIn("is full", cluster.zkq("submit", "--send=data", "true").stderr)
        bucket.intercept = make_room_and_submit
        self.zkq("prune")
        self.zkq("release", *tasks)
        return cluster.result(tasks[0], 60)

    def test_piece_is_reused_while_a_full_bucket_is_pruned(self):
        cluster, _ = self.start()
        cluster.worker("w1")
        result = self.reuse_during_prune(1, lambda method, name: method == "PUT" and "/deleting-" in name)
        self.assertEqual(result["state"], "done")
        result = self.reuse_during_prune(2, lambda method, name: method == "DELETE")
        self.assertEqual(result["reason_code"], "InputLost")
        self.assertIn("data is missing", json.dumps(result))

    def test_versioned_bucket_frees_no_space(self):
        _, bucket = self.start()
        self.put_unused(3)
        bucket.age(DAY_S)
        bucket.is_versioned, bucket.quota = True, 0
        self.assertIn("would free no space, because the bucket keeps 48 KiB", self.zkq("prune", "--dry-run"))
        (item,) = json.loads(self.zkq("prune", "--json"))["items"]
        self.assertEqual((item["deleted_bytes"], item["versioned_bytes"], self.pieces()), (0, 48 << 10, []))


class ConditionalWrites(BucketCase):
    def start_second(self):
        second = self.cluster.store("second", wait=False)
        second.expected = True
        return second

    def expect_refusal(self, second):
        self.assertEqual(second.process.wait(60), 78)
        self.assertRegex(second.log(), r"does not support conditional writes \(If-None-Match\).*run only one instance")

    def enable_history(self):
        self.zkq("queue", "set", "default", "--keep-history=30d")
        historyfiles.run_pass(self.cluster)

    def add_result(self):
        (task,) = self.cluster.submit("--hold", "true")
        self.zkq("cancel", task)
        self.cluster.result(task)
        return task

    def test_instances_share_a_bucket_that_honors_them(self):
        cluster, bucket = self.start()
        cluster.store("second", twin=False)
        self.enable_history()
        task = self.add_result()
        historyfiles.run_pass(cluster)
        self.assertEqual(historyfiles.ids(bucket), [task])
        self.assertTrue(historyfiles.names(bucket)[0].endswith(".0.jsonl.gz"))
        # The store must not drop a condition on which it relies.
        bucket.condition = "rejected"
        self.assertIn(b"501", self.client.request("PUT", self.client.path(b"x"), b"x")[1])

    def test_one_instance_works_if_they_are_rejected(self):
        cluster, bucket = self.start("rejected")
        second = self.start_second()
        self.expect_refusal(second)
        self.assertIsNone(second.address)
        self.assertEqual((self.client.put(b"x"), self.client.has(b"x")), (200, True))

    def test_second_instance_exits_when_a_full_bucket_can_be_tested(self):
        cluster, bucket = self.start("ignored")
        bucket.quota = 0
        second = self.start_second()
        self.await_log(second, "store: serving")
        bucket.quota = UNLIMITED
        self.expect_refusal(second)

    def test_late_write_of_a_killed_instance_replaces_no_record(self):
        cluster, bucket = self.start("ignored", session_s=stories.SESSION_S)
        self.enable_history()
        ids, late, instances = [], {}, []

        def delay_history(method, name, body):
            if method == "PUT" and "/history/" in name:
                late[name] = body
                return DENIED
            return None

        def count_instances(method, name, _):
            if "/history/" in name:
                instances.append(len(cluster.children(cluster.root + "/store")))

        bucket.intercept = delay_history
        for count in 1, 2:
            ids.append(self.add_result())
            historyfiles.request_pass(cluster)
            cluster.wait(lambda: len(set(late.values())) == count, 60, "a write of the new record has failed")
        self.store.kill()
        bucket.intercept = count_instances
        ids.append(self.add_result())
        self.start_store()
        for _ in range(6):
            historyfiles.run_pass(cluster)
            ids.append(self.add_result())
        historyfiles.run_pass(cluster)
        self.assertEqual(set(instances), {1})
        # Readers take a higher number for a later file.
        by_number = sorted(historyfiles.names(bucket), key=lambda name: int(name.split(".")[-3]))
        self.assertEqual(by_number, [name for name in list(bucket.objects) if name in by_number])
        self.assertFalse(late.keys() & set(by_number))
        for name, body in late.items():
            bucket.write(name, body)
        cluster.daemons[0].terminate()  # the leader would restore its horizon, which says that nothing was removed
        historyfiles.remove_results(cluster)
        listed = json.loads(self.zkq("status", "--all", "--since=1d", "--json"))["items"]
        self.assertCountEqual([task["id"] for task in listed], ids)
        self.assertEqual(json.loads(self.zkq("usage", "--json"))["total"]["tasks"], len(ids))
