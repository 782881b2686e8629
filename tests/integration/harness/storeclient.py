# SPDX-License-Identifier: Apache-2.0
"""A client for the HTTP interface of zkq-store."""
import hashlib
import http.client
import re

from harness import pinned


class Client:
    """Talks to one instance, with its token for one queue and right."""

    def __init__(self, cluster, store, right="input", queue="default"):
        parent = "%s/queues/%s/storekeys" % (cluster.root, queue)

        def find_record():
            records = (
                cluster.record(parent + "/" + name) for name in cluster.children(parent) if name.endswith("." + right)
            )
            return next((record for record in records if record and record["address"] == store.address), None)

        self.record, self.queue = cluster.wait(find_record, 60, "a token"), queue

    def path(self, data):
        return "/in/%s/%s" % (self.queue, hashlib.sha256(data).hexdigest())

    def connect(self):
        return pinned.connect(self.record["address"], self.record["pin"])

    def begin(self, method, path, headers="", token=None):
        """Sends the headers of a request, and returns the socket."""
        connection = self.connect()
        connection.sendall(
            (
                "%s %s HTTP/1.1\r\nHost: store\r\nAuthorization: Bearer %s\r\n%s\r\n"
                % (method, path, token or self.record["token"], headers)
            ).encode()
        )
        return connection

    def request(self, method, path, body=b"", headers=None, token=None):
        """Returns the status and the body."""
        with self.begin(method, path, headers or "Content-Length: %d\r\n" % len(body), token) as connection:
            connection.sendall(body)
            with http.client.HTTPResponse(connection, method=method) as response:
                response.begin()
                return response.status, response.read()

    def put(self, data):
        return self.request("PUT", self.path(data), data)[0]

    def has(self, data):
        return self.request("GET", self.path(data)) == (200, data)

    def metric(self, name):
        return float(re.search(r"(?m)^%s (.*)" % re.escape(name), self.request("GET", "/metrics")[1].decode())[1])
