# SPDX-License-Identifier: Apache-2.0
"""Tests zkq-store on an imitated bucket, which counts requests and injects the errors of S3."""
import concurrent.futures
import contextlib
import hashlib
import http.server
import random
import threading
import time
import unittest

from harness.storeclient import Client
from harness.stories import Cluster


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def answer(self, bucket):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        method = "COPY" if self.headers["x-amz-copy-source"] else self.command
        data = bucket.objects.get(self.path)
        if "/in/" in self.path and "?" not in self.path:
            bucket.requests.append(method)
            if error := bucket.error:
                return error[0], ("<Error><Code>%s</Code><Message>%s</Message></Error>" % error[1:]).encode()
        if self.headers["x-amz-content-sha256"] != hashlib.sha256(body).hexdigest():
            return 400, b"<Code>XAmzContentSHA256Mismatch</Code>"
        if "?" in self.path:
            return 200, b"<IsTruncated>false</IsTruncated>"
        if method == "PUT":
            bucket.objects[self.path] = body
        elif data is None:
            return 404, b"<Code>NoSuchKey</Code>"
        elif method == "DELETE":
            del bucket.objects[self.path]
        elif method == "GET":
            first, last = map(int, self.headers["Range"].partition("=")[2].split("-"))
            return 206, data[first : last + 1]
        return 200, data if method == "HEAD" else b""

    def do_GET(self):
        status, data = self.answer(self.server)
        self.send_response(status)
        self.send_header("Content-Length", len(data))
        self.send_header("Last-Modified", self.date_time_string(time.time() - self.server.age_s))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data)

    do_HEAD = do_PUT = do_DELETE = do_GET


class Bucket(http.server.ThreadingHTTPServer):
    """requests has the methods of those for pieces. They fail with error, which is (status, code, message) or None."""

    request_queue_size = 64  # each thread of the store has its own connection

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects, self.requests, self.error, self.age_s = {}, [], None, 0
        self.option = "--bucket=http://127.0.0.1:%d/bucket" % self.server_port


@contextlib.contextmanager
def started():
    with Bucket() as bucket:
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        try:
            with Cluster() as cluster:
                cluster.objects = bucket
                cluster.environment.update(AWS_ACCESS_KEY_ID="id", AWS_SECRET_ACCESS_KEY="secret", no_proxy="127.0.0.1")
                cluster.dispatcher("d1")
                with open(cluster.folder + "/data", "wb") as file:
                    file.write(random.Random(1).randbytes(1 << 20))
                yield cluster, bucket, Client(cluster, cluster.ready(0).store(twin=False))
        finally:
            bucket.shutdown()


class StoreBucket(unittest.TestCase):
    def test_an_unchanged_piece_costs_one_request(self):
        with started() as (cluster, bucket, client):

            def submit():
                bucket.requests.clear()
                cluster.submit("--hold", "--send=data", "true")
                return bucket.requests

            self.assertEqual(submit().count("PUT"), 2)  # the file and the manifest
            # On a busy machine, a submission can take so long that it checks the pieces again.
            cluster.wait(lambda: submit() == ["HEAD"] * 2, 60, "one request for each piece")
            bucket.age_s = 3600
            self.assertGreaterEqual(submit().count("COPY"), 2)

    def test_a_new_piece_costs_two_requests(self):
        with started() as (cluster, bucket, client):
            self.assertEqual(client.request("PUT", client.path(b"x"), b"y")[0], 422)
            self.assertEqual((client.put(b"x"), bucket.requests), (200, ["HEAD", "PUT"]))
            self.assertEqual(client.put(b"x"), 200)
            self.assertIn("COPY", bucket.requests)  # which postpones its deletion

    def test_throttling_is_waited_out(self):
        with started() as (cluster, bucket, client), concurrent.futures.ThreadPoolExecutor() as pool:
            for bucket.error in (429, "TooManyRequests", ""), (503, "SlowDown", "Please reduce your request rate."):
                self.assertEqual((client.request("HEAD", client.path(b"x"))[0], client.put(b"x")), (429, 429))
            bucket.requests.clear()
            submitted = pool.submit(cluster.zkq, "submit", "--hold", "--send=data", "true")
            # These take longer than a client waits for a store that is down.
            cluster.wait(lambda: len(bucket.requests) > 36 or submitted.done(), 60, "many tries")
            bucket.error = None
            self.assertEqual(submitted.result().returncode, 0, submitted.result().stderr)

    def test_errors_quote_the_reason_but_no_object(self):
        with started() as (cluster, bucket, client):
            bucket.error = 400, "ExpiredToken", "The provided token has expired."
            self.assertIn(
                "400 ExpiredToken: The provided token has expired.", cluster.zkq("submit", "--send=data", "true").stderr
            )
            bucket.error = 403, "AccessDenied", "No access to bucket/secret\x1b"
            self.assertIn(b"403 AccessDenied: No access to; check", client.request("PUT", client.path(b"x"), b"x")[1])
