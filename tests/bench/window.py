# SPDX-License-Identifier: Apache-2.0
"""Counts the operations that a ZooKeeper session has in flight, from the messages that pass through a proxy.

The formats are those of zookeeper.jute in ZooKeeper's source.
"""
import io
import struct

from harness import proxy

OPERATIONS_IN_FLIGHT_MAX = 512  # src/core/model/limits.h
CREATE, DELETE, SET_DATA, CHECK, MULTI = 1, 2, 5, 13, 14


def read_int(stream):
    return struct.unpack(">i", stream.read(4))[0]


def skip_string(stream):
    stream.read(max(read_int(stream), 0))


def count_operations(stream):
    """Reads a request after its xid."""
    if read_int(stream) != MULTI:
        return 1
    count = 0
    while True:
        kind, is_end, _ = struct.unpack(">i?i", stream.read(9))
        if is_end:
            return count
        assert kind in (CREATE, DELETE, SET_DATA, CHECK), kind
        count += 1
        skip_string(stream)  # the path
        if kind in (CREATE, SET_DATA):
            skip_string(stream)
        if kind == CREATE:
            for _ in range(read_int(stream)):  # the permissions, scheme and id of each ACL entry
                read_int(stream)
                skip_string(stream)
                skip_string(stream)
        read_int(stream)  # the flags or the version


class Connection:
    def __init__(self):
        self.unparsed = {proxy.UP: b"", proxy.DOWN: b""}
        self.in_flight = {}  # the number of operations for each xid

    def split_messages(self, way, data):
        data = self.unparsed[way] + data
        while len(data) >= 4 and len(data) >= (end := 4 + int.from_bytes(data[:4], "big")):
            yield io.BytesIO(data[4:end])
            data = data[end:]
        self.unparsed[way] = data


class OperationCounter(proxy.Forwarder):
    """Its attribute "peak" is the largest number of operations that one session has had in several unanswered requests.
    "largest" is the size of the largest transaction, which may exceed the window if it is sent alone."""

    def __init__(self, target):
        self.connections = {}
        self.peak = self.largest = 0
        super().__init__(target)

    def pass_on(self, pair, way, data):
        connection = self.connections.setdefault(pair, Connection())
        for message in connection.split_messages(way, data):
            xid = read_int(message)
            if xid <= 0:  # the handshake, pings, credentials and watches
                continue
            if way == proxy.DOWN:
                del connection.in_flight[xid]
                continue
            connection.in_flight[xid] = count_operations(message)
            self.largest = max(self.largest, connection.in_flight[xid])
            if len(connection.in_flight) > 1:
                self.peak = max(self.peak, sum(connection.in_flight.values()))
        return super().pass_on(pair, way, data)
