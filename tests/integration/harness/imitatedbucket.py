# SPDX-License-Identifier: Apache-2.0
"""An S3 bucket in memory, which checks signatures, lists in pages, can be full, and imitates the limits of services."""
import base64
import hashlib
import hmac
import http.server
import re
import sys
import threading
import time
import urllib.parse

from harness import backends

VARIABLES = {
    "AWS_ACCESS_KEY_ID": "id",
    "AWS_SECRET_ACCESS_KEY": "se/cr+et",
    "AWS_SESSION_TOKEN": "to+ken=",
    "AWS_REGION": "eu-west-1",
    "no_proxy": "127.0.0.1",
}
BROKEN = 0, "", ""  # an error that closes the connection
FULL = 400, "XMinioAdminBucketQuotaExceeded", "Bucket quota exceeded"
TOKEN_START = b"\xfb\xff\xfe"  # "+//+" in Base64


def failure(status, code, message=""):
    return status, ("<Error><Code>%s</Code><Message>%s</Message></Error>" % (code, message)).encode(), {}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def has_valid_signature(self, path, query):
        """Like a server, this builds the canonical request from the decoded query."""
        now = self.headers["x-amz-date"]
        scope = "%s/%s/s3/aws4_request" % (now[:8], VARIABLES["AWS_REGION"])
        names, signature = re.fullmatch(
            r"AWS4-HMAC-SHA256 Credential=id/%s, ?SignedHeaders=(.*), ?Signature=(\w+)" % scope,
            self.headers["Authorization"],
        ).groups()
        signed = sorted(names.split(";"))
        required = {name.lower() for name in self.headers if re.match("(?i)host$|content-type$|x-amz-", name)}
        request = [
            self.command,
            path,
            urllib.parse.urlencode(sorted(query.items()), quote_via=urllib.parse.quote),
            "".join("%s:%s\n" % (name, self.headers[name]) for name in signed),
            ";".join(signed),
            self.headers["x-amz-content-sha256"],
        ]
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256("\n".join(request).encode()).hexdigest()])
        key = ("AWS4" + VARIABLES["AWS_SECRET_ACCESS_KEY"]).encode()
        for part in *scope.split("/"), text:
            key = hmac.digest(key, part.encode(), "sha256")
        return required <= set(signed) and key.hex() == signature

    def answer(self, bucket):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = urllib.parse.urlsplit(self.path)
        query, name = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True)), url.path[len("/bucket/") :]
        method = "LIST" if query else "COPY" if self.headers["x-amz-copy-source"] else self.command
        if not self.has_valid_signature(url.path, query):
            return failure(403, "SignatureDoesNotMatch")
        if self.headers["x-amz-security-token"] != VARIABLES["AWS_SESSION_TOKEN"]:
            return failure(403, "InvalidAccessKeyId")
        if self.headers["x-amz-content-sha256"] != hashlib.sha256(body).hexdigest():
            return failure(400, "XAmzContentSHA256Mismatch")
        bucket.requests.append((method, name))
        bucket.last_host = self.headers["Host"]
        if error := bucket.intercept(method, name, body):
            return failure(*error)
        with bucket.lock:
            if method == "LIST":
                return bucket.list_page(query)
            if method == "PUT":
                return bucket.put(name, body, self.headers["If-None-Match"])
            if method == "DELETE":
                return bucket.delete(name)
            if name not in bucket.objects:
                return failure(404, "NoSuchKey")
            if method == "COPY":
                return bucket.put(name, bucket.read(self.headers["x-amz-copy-source"][len("/bucket/") :]), None)
            data, modified = bucket.objects[name]
        headers = {"Last-Modified": self.date_time_string(modified)}
        if method == "HEAD":
            return 200, data, headers
        first, last = map(int, self.headers["Range"].partition("=")[2].split("-"))
        return (206, data[first : last + 1], headers) if first < len(data) else failure(416, "InvalidRange")

    def do_GET(self):
        status, data, headers = self.answer(self.server)
        if not status:
            self.close_connection = True
            return
        self.send_response(status)
        for header in {"Content-Length": len(data), **headers}.items():
            self.send_header(*header)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data)

    do_HEAD = do_PUT = do_DELETE = do_GET


class Bucket(http.server.ThreadingHTTPServer):
    """Serves within a with statement, and can be read like the backends of harness.backends.

    requests has the method and the object of each request; listings and copies count as LIST and COPY.
    intercept(method, object, body) runs before each, and may return an error as (status, code, message).
    Once the objects have quota bytes, all writes are refused. condition is "honored", "ignored" or "rejected"."""

    request_queue_size = 64  # each thread of the store has its own connection
    page_size = 2
    last_host = None

    def __init__(self, condition="honored"):
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects, self.requests, self.lock = {}, [], threading.RLock()
        self.condition, self.quota, self.is_versioned, self.intercept = condition, float("inf"), False, lambda *_: None
        self.option = "--bucket=http://127.0.0.1:%d/bucket" % self.server_port

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def attach(self, cluster):
        """Lets the cluster's stores use this bucket, and returns it."""
        cluster.objects = self
        cluster.environment.update(VARIABLES)
        return self

    def handle_error(self, *arguments):
        if not isinstance(sys.exc_info()[1], ConnectionError):  # tests kill stores
            super().handle_error(*arguments)

    def put(self, name, data, condition):
        if condition and self.condition == "rejected":
            return failure(501, "NotImplemented")
        if self.size() >= self.quota:
            return failure(*FULL)
        if condition and self.condition == "honored" and name in self.objects:
            return failure(412, "PreconditionFailed")
        self.write(name, data)
        return 200, b"", {}

    def delete(self, name):
        self.objects.pop(name, None)
        return 204, b"", {"X-Amz-Delete-Marker": str(self.is_versioned).lower()}

    def list_page(self, query):
        after = base64.b64decode(query.get("continuation-token", ""))[len(TOKEN_START) :].decode()
        names = sorted(name for name in self.objects if name.startswith(query["prefix"]) and name > after)
        page = names[: self.page_size]
        text = "<IsTruncated>%s</IsTruncated>" % str(page != names).lower()
        if page != names:
            token = base64.b64encode(TOKEN_START + page[-1].encode()).decode()
            text += "<NextContinuationToken>%s</NextContinuationToken>" % token
        for name in page:
            data, modified = self.objects[name]
            text += "<Contents><Key>%s</Key><LastModified>%s</LastModified><Size>%d</Size></Contents>" % (
                name,
                time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(modified)),
                len(data),
            )
        return 200, ("<ListBucketResult>%s</ListBucketResult>" % text).encode(), {}

    def names(self):
        with self.lock:
            return backends.of_queues(self.objects)

    def read(self, name):
        return self.objects[name][0]

    def write(self, name, data):
        with self.lock:
            self.objects[name] = data, time.time()

    def size(self):
        with self.lock:
            return sum(len(data) for data, _ in self.objects.values())

    def age(self, seconds):
        """Lets that much time pass for the objects of the queues."""
        with self.lock:
            for name in self.names():
                data, modified = self.objects[name]
                self.objects[name] = data, modified - seconds
