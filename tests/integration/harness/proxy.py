#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""TCP forwarders that reset, refuse, drop or delay traffic, in one or both directions.

    forwarder = Forwarder(("127.0.0.1", 2181))  listens on forwarder.endpoint
    forwarder.swallow(way)                      drops all data, but keeps connections open
    forwarder.cut()                             resets existing and new connections
    forwarder.delay(seconds, way)               delays all data
    forwarder.swallow_after(count, way)         forwards count more bytes, then acts like swallow()
    forwarder.reset_after(count, way)           forwards count more bytes over all connections, then resets once
    forwarder.hold(condition, action)           holds back the first request for which condition(data) is true, while
                                                action() runs; returns a future of its result
    forwarder.forward()                         ends the fault, and resets connections that have lost data

The direction "way" is UP (from the client), DOWN (the replies) or BOTH. One thread serves all forwarders of a process.
"""
import collections
import concurrent.futures
import errno
import select
import socket
import struct
import threading
import time

UP, DOWN, BOTH = "up", "down", "both"
SWALLOW, CUT = "swallow", "cut"
RESET = struct.pack("ii", 1, 0)
CHUNK = 65536
SESSION = slice(20, 48)  # of the first message to a ZooKeeper server: number and password of the session to go on with
NO_SESSION = struct.pack(">qi16x", 0, 16)
HELD_MAX = 4 << 20  # bytes that wait for a reader before no more are taken from the writer


class Side:
    """One socket of a pair, and what is to be written to it: [due, bytes]."""

    def __init__(self, sock, way):
        self.socket, self.way = sock, way
        self.fd = sock.fileno()
        self.pair = None
        self.held = collections.deque()
        self.held_bytes = 0
        self.blocked = False


class Pair:
    """One forwarded connection. client.way: of what is read from it."""

    def __init__(self, forwarder, client, server):
        self.forwarder = forwarder
        self.client, self.server = Side(client, UP), Side(server, DOWN)
        self.client.pair = self.server.pair = self
        self.spoilt = self.closing = self.begun = False

    def other(self, side):
        return self.server if side is self.client else self.client


class Loop:
    """The thread that carries for all. Whoever changes a forwarder holds the lock."""

    def __init__(self):
        self.lock = threading.RLock()
        self.poll = select.epoll()
        self.listeners, self.sides, self.holding = {}, {}, set()
        self.wake_read, self.wake_write = socket.socketpair()
        self.poll.register(self.wake_read, select.EPOLLIN)
        threading.Thread(target=self._run, daemon=True).start()

    def wake(self):
        self.wake_write.send(b".")

    def add_listener(self, forwarder):
        with self.lock:
            self.listeners[forwarder.listener.fileno()] = forwarder
            self.poll.register(forwarder.listener, select.EPOLLIN)

    def remove_listener(self, forwarder):
        with self.lock:
            self.listeners.pop(forwarder.listener.fileno())
            self.poll.unregister(forwarder.listener)
            forwarder.listener.close()

    def drop(self, pair, reset):
        for side in (pair.client, pair.server):
            if self.sides.pop(side.fd, None) is None:
                continue
            self.holding.discard(side)
            self.poll.unregister(side.fd)
            if reset:
                try:
                    side.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
                except OSError:
                    pass
            side.socket.close()
        pair.forwarder.pairs.discard(pair)

    def _accept(self, forwarder):
        try:
            client, _ = forwarder.listener.accept()
        except OSError:
            return
        server = None
        if not forwarder.is_cut:
            server = socket.socket()
            server.setblocking(False)
            if server.connect_ex(forwarder.address_of_target()) not in (0, errno.EINPROGRESS):
                server.close()
                server = None
        if server is None:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
            client.close()
            return
        client.setblocking(False)
        pair = Pair(forwarder, client, server)
        forwarder.pairs.add(pair)
        for side in (pair.client, pair.server):
            side.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.sides[side.fd] = side
            self.poll.register(side.fd, select.EPOLLIN)

    def _interest(self, side):
        """Reads from side unless its reader is slow; asks for room where writing was refused."""
        slow = side.pair.other(side).held_bytes > HELD_MAX or side.pair.closing
        self.poll.modify(side.fd, (0 if slow else select.EPOLLIN) | (select.EPOLLOUT if side.blocked else 0))

    def _read(self, side):
        pair = side.pair
        try:
            data = side.socket.recv(CHUNK)
        except BlockingIOError:
            return
        except OSError:
            self.drop(pair, True)
            return
        if not data:
            pair.closing = True
            self._finish(pair)
            return
        data, reset = pair.forwarder.pass_on(pair, side.way, data)
        to = pair.other(side)
        if data:
            to.held.append([time.monotonic() + pair.forwarder.delays[side.way], data])
            to.held_bytes += len(data)
            self.holding.add(to)
            self._write(to)
        if reset and pair in pair.forwarder.pairs:
            self.drop(pair, True)

    def _finish(self, pair):
        """Of a connection that one side has closed: closes it when all is written."""
        if pair.closing and not pair.client.held and not pair.server.held:
            self.drop(pair, False)
        elif pair.closing and pair in pair.forwarder.pairs:
            self._interest(pair.client)
            self._interest(pair.server)

    def _write(self, side):
        was_full = side.held_bytes > HELD_MAX
        now = time.monotonic()
        blocked = False
        while side.held and side.held[0][0] <= now:
            try:
                sent = side.socket.send(side.held[0][1])
            except BlockingIOError:
                blocked = True
                break
            except OSError:
                self.drop(side.pair, True)
                return
            side.held_bytes -= sent
            if sent == len(side.held[0][1]):
                side.held.popleft()
            else:
                side.held[0][1] = side.held[0][1][sent:]
        if not side.held:
            self.holding.discard(side)
        if blocked != side.blocked or was_full:
            side.blocked = blocked
            self._interest(side)
            self._interest(side.pair.other(side))
        self._finish(side.pair)

    def _next_due(self):
        due = min((side.held[0][0] for side in self.holding if side.held and not side.blocked), default=None)
        return -1 if due is None else max(0.0, due - time.monotonic())

    def _handle(self, fd, event):
        if fd == self.wake_read.fileno():
            self.wake_read.recv(4096)
        elif fd in self.listeners:
            self._accept(self.listeners[fd])
        elif fd in self.sides:
            side = self.sides[fd]
            if event & (select.EPOLLOUT | select.EPOLLERR | select.EPOLLHUP) and side.held:
                self._write(side)
            if fd in self.sides and event & (select.EPOLLIN | select.EPOLLERR | select.EPOLLHUP):
                self._read(side)

    def _run(self):
        while True:
            with self.lock:
                wait = self._next_due()
            events = self.poll.poll(wait)
            with self.lock:
                for fd, event in events:
                    self._handle(fd, event)
                for side in list(self.holding):
                    if side in self.holding and not side.blocked:
                        self._write(side)


class Forwarder:
    """Forwards to target: an address, or a function that gives the present one. replace: a function that gives pairs of
    byte strings, of which the first is replaced by the second in what a connection begins with. restores: False makes a
    ZooKeeper server one that never restores a session, as ClickHouse Keeper: whoever comes back gets a new one, and the
    old one lives until it times out."""

    loop = None

    def __init__(self, target, address="127.0.0.1", replace=None, restores=True, port=0):
        self.target, self.replace, self.restores = target, replace, restores
        self.listener = socket.create_server((address, port), backlog=64)
        self.listener.setblocking(False)
        self.endpoint = "%s:%d" % self.listener.getsockname()[:2]
        self.pairs = set()
        self.swallowed = 0  # bytes
        self._clear()
        if Forwarder.loop is None:
            Forwarder.loop = Loop()
        self.loop.add_listener(self)

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        self.stop()

    def _clear(self):
        self.is_cut = False
        self.swallowing = {UP: False, DOWN: False}
        self.delays = {UP: 0.0, DOWN: 0.0}
        self.left = {UP: None, DOWN: None}  # bytes that still pass; then as then says
        self.then = {UP: None, DOWN: None}
        self.pending_hold = None

    @staticmethod
    def _ways(way):
        return (UP, DOWN) if way == BOTH else (way,)

    def address_of_target(self):
        return self.target() if callable(self.target) else self.target

    @property
    def port(self):
        return int(self.endpoint.rpartition(":")[2])

    def forward(self):
        with self.loop.lock:
            self._clear()
            for pair in [pair for pair in self.pairs if pair.spoilt]:
                self.loop.drop(pair, True)

    def swallow(self, way=BOTH):
        with self.loop.lock:
            for one in self._ways(way):
                self.swallowing[one] = True

    def cut(self):
        with self.loop.lock:
            self.is_cut = True
            for pair in list(self.pairs):
                self.loop.drop(pair, True)

    def delay(self, seconds, way=BOTH):
        with self.loop.lock:
            for one in self._ways(way):
                self.delays[one] = seconds

    def swallow_after(self, count, way):
        with self.loop.lock:
            for one in self._ways(way):
                self.left[one], self.then[one] = count, SWALLOW

    def reset_after(self, count, way):
        with self.loop.lock:
            for one in self._ways(way):
                self.left[one], self.then[one] = count, CUT

    def hold(self, condition, action):
        """Both functions run on the thread of the loop, so they must not depend on any forwarder."""
        future = concurrent.futures.Future()
        with self.loop.lock:
            self.pending_hold = condition, action, future
        return future

    def _check_hold(self, data):
        condition, action, future = self.pending_hold
        try:
            if condition(data):
                future.set_result(action())
        except Exception as error:  # the test gets it from the future
            future.set_exception(error)
        if future.done():
            self.pending_hold = None

    def drop_replies_after(self, count):
        self.reset_after(count, DOWN)

    def stop(self):
        with self.loop.lock:
            for pair in list(self.pairs):
                self.loop.drop(pair, True)
            self.loop.remove_listener(self)
        self.loop.wake()

    def pass_on(self, pair, way, data):
        """What of the data goes on, and whether the connection is reset after it. For the loop."""
        if not pair.begun and way == UP:
            pair.begun = True
            for old, new in self.replace() if self.replace else ():
                data = data.replace(old, new)
            if not self.restores and len(data) >= SESSION.stop:
                data = data[: SESSION.start] + NO_SESSION + data[SESSION.stop :]
        if self.pending_hold and way == UP:
            self._check_hold(data)
        if self.swallowing[way]:
            self.swallowed += len(data)
            pair.spoilt = True
            return b"", False
        left = self.left[way]
        if left is None:
            return data, False
        if len(data) < left:
            self.left[way] = left - len(data)
            return data, False
        self.left[way] = None
        if self.then[way] == SWALLOW:
            self.swallowing[way] = pair.spoilt = True
            self.swallowed += len(data) - left
            return data[:left], False
        return data[:left], True
