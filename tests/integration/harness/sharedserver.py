# SPDX-License-Identifier: Apache-2.0
"""The one ZooKeeper server that concurrent tests share, and the part of it that a test may use.

A test must not see what other tests do, so it gets only a Chroot. The server denies access to all znodes outside the
chroots, answers no four-letter word except srvr, and its transaction log is available only as an extract of one
chroot's committed transactions.
"""
import contextlib
import os
import re
import tempfile
import uuid

from harness import txnlog, zkserver

try:
    from kazoo.client import KazooClient
    from kazoo.security import make_digest_acl
except ImportError:
    pass  # the runner then skips all tests

OWNER = "runner", "runner"  # user and password for the znodes outside the chroots


@contextlib.contextmanager
def connect_as_owner(server):
    client = KazooClient(hosts=server.endpoint, timeout=40, auth_data=[("digest", ":".join(OWNER))])
    client.start(120)
    try:
        yield client
    finally:
        client.stop()
        client.close()


@contextlib.contextmanager
def start(directory):
    """Runs the server in directory, and yields a function that creates a new Chroot on it.

    The server keeps its whole log in one file. It does not wait for the disk, so that one test's writes do not delay
    the others."""
    ensemble = zkserver.Ensemble(
        1,
        zkserver.TICK_MS,
        folder=directory,
        heap="512m",
        properties=[zkserver.NO_FSYNC, "-Dzookeeper.snapCount=1000000000"],
    )
    ensemble.four_letter_words = "srvr"
    with ensemble:
        (server,) = ensemble.servers
        with connect_as_owner(server) as client:
            for path in "/zookeeper/quota", "/zookeeper", "/":
                client.set_acls(path, [make_digest_acl(*OWNER, all=True)])
        yield lambda: Chroot(server)


class Chroot:
    """One test's part of the shared server. It has those attributes of Ensemble that do not involve other tests."""

    def __init__(self, server):
        self.__server = server
        self.chroot = "/test-" + uuid.uuid4().hex[:12]
        self.connect_string = server.endpoint + self.chroot
        self.address = server.address, server.port
        with connect_as_owner(server) as client:
            client.create(self.chroot)

    def __getattr__(self, name):
        raise AttributeError("the shared server does not offer '%s'; use Cluster(own_server=True)" % name)

    def __extract(self):
        # The server writes a transaction to the log before it applies it, and srvr reports the last applied one.
        status = zkserver.wait_until(lambda: self.__server.ask("srvr", 30), 60, "the shared server answers")
        last_zxid = int(re.search(r"Zxid: (0x\w+)", status)[1], 16)
        return txnlog.extract_chroot(os.path.join(self.__server.data, "log.1"), self.chroot, last_zxid)

    def has_logged(self, path):
        return txnlog.contains([self.__server.data], self.chroot + path)

    def history(self):
        """Returns the committed transactions of the sessions that wrote in the chroot, with paths relative to it."""
        records = [txnlog.read_record(body) for body in self.__extract()]
        for record in records:
            for op in record.ops:
                op.path = op.path.removeprefix(self.chroot)
            if record.closed:
                record.closed = [path.removeprefix(self.chroot) for path in record.closed]
        return records

    @contextlib.contextmanager
    def stable_logs(self):
        """Yields a list of one directory, with a log that has the same transactions as history(), and full paths."""
        with tempfile.TemporaryDirectory() as directory:
            txnlog.write_extract(directory + "/log.1", self.__extract())
            yield [directory]
