# SPDX-License-Identifier: Apache-2.0
"""The transport over HTTP: POST /v1/METHOD of zkq-http(7).

A running call has a connection and a thread of its own. The server admits a limited number of requests, so calls are
queued beyond a limit, and waits share a connection.
"""
from __future__ import annotations

import collections
import contextlib
import http.client
import io
import ipaddress
import json
import re
import socket
import ssl
import threading
import time
import urllib.parse
from typing import Any, Iterable, Iterator, cast

from ._async import run_blocking
from ._errors import ConfigError, Json, Timeout
from ._proxy import find_proxy
from ._transport import BLOCK_BYTES, Call, get_ids

# The server sends an empty line every 15 seconds, so a longer silence than this means that the connection is dead.
SILENCE_MAX_S = 45
# The default timeout of libzkq.
DEFAULT_TIMEOUT_S = 10
# The most calls that run at once. Together they stay below the 128 requests that zkq-web admits by default. Calls that
# wait for tasks have a limit of their own, so that they cannot delay the others.
SHORT_CALLS_MAX, LONG_CALLS_MAX = 32, 64
# While this many long calls are running, further waits for a single task share one connection.
SHARING_FROM = 16
# The shared wait is restarted for new tasks after this time, plus a time for each task that the server must read again.
REGROUP_S, REGROUP_PER_TASK_S = 0.2, 0.002
# The methods with these last names change no state of the cluster, so they are safe to repeat after a failure.
READING = {"check", "explain", "files", "get", "list", "output", "ping", "put", "select", "wait"}
# These methods have no timeout by default, and the client's timeout does not apply to them.
WAITING = {"task.files", "task.output", "task.wait"}
# Returned files arrive in the format of src/base/message.h, which has both unencoded bytes and a reply.
MESSAGES_TYPE = "application/x-zkq-messages"
# The error codes for the statuses below 500 with which a proxy refuses a request. The others mean Config.
PROXY_ERRORS = {408: "Unreachable", 413: "TooLarge", 429: "Unreachable"}


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.IPv4Address(host).is_loopback
    except ValueError:
        return host in ("localhost", "::1")


def _parse_url(url: str) -> urllib.parse.SplitResult:
    """Apply the rules of https_check_url() in libzkq. The errors omit the URL, which may contain a password."""
    try:
        parts = urllib.parse.urlsplit(url)
        if not url.startswith(("http://", "https://")) or not parts.hostname or parts.port == 0:
            raise ValueError
    except ValueError:
        raise ConfigError("cannot use the URL: expected https://HOST[:PORT][/PATH]") from None
    if re.search(r"[^!-~]|[@?#\\]", url):
        raise ConfigError(
            "cannot use the URL: it must not have a user, a query, or characters other than printable " "ASCII"
        )
    if parts.scheme == "http" and not _is_loopback(parts.hostname):
        raise ConfigError(
            "cannot use the URL: access keys would cross the network unencrypted; use https://, or a "
            "tunnel to localhost"
        )
    return parts


class HttpTransport:
    """The address of a zkq-web server, and the access keys for it."""

    def __init__(self, url: str, auth: str, timeout: float | None) -> None:
        # The link that "zkq web" prints contains a key, which must not appear in messages.
        self.url, _, link_key = url.partition("#key=")
        parts = _parse_url(self.url)
        auth = link_key or auth
        if not auth:
            raise ConfigError(f"{self.url} needs an access key; pass auth=..., or set ZKQ_AUTH")
        self.headers = {
            "Accept": "application/x-ndjson",
            "Authorization": "Bearer " + " ".join(auth.split()),
            "Content-Type": "application/json",
        }
        self.path = parts.path.rstrip("/") + "/v1/"
        self.calls: set[Call] = set()
        self._short, self._long = _CallQueue(SHORT_CALLS_MAX), _CallQueue(LONG_CALLS_MAX)
        self._shared_wait = _SharedWait(self)
        self._address = str(parts.hostname), parts.port or (443 if parts.scheme == "https" else 80)
        self._tls = ssl.create_default_context() if parts.scheme == "https" else None
        self._timeout = timeout
        self._proxy = find_proxy(*self._address)
        if self._proxy:
            self.url += f" (through the proxy {self._proxy.host}:{self._proxy.port})"

    def make_connection(self, timeout: float) -> http.client.HTTPConnection:
        address = (self._proxy.host, self._proxy.port) if self._proxy else self._address
        if not self._tls:
            return http.client.HTTPConnection(*address, timeout=timeout)
        connection = http.client.HTTPSConnection(*address, timeout=timeout, context=self._tls)
        if self._proxy:
            connection.set_tunnel(*self._address, self._proxy.headers)
        return connection

    def start(self, method: str, request: Json) -> Call:
        is_long = method in ("task.wait", "cluster.watch") or request.get("follow") or request.get("wait")
        call = self.make_call(method, request)
        (self._long if is_long else self._short).add(call)
        return call

    def start_wait(self, ids: list[str]) -> Call:
        if len(ids) == 1 and self._long.running >= SHARING_FROM:
            return self._shared_wait.add(ids[0])
        return self.start("task.wait", {"ids": ids, "literal_ids": True})

    def make_call(self, method: str, request: Json) -> _HttpCall:
        if self._timeout and method not in WAITING:
            request = {"timeout_seconds": self._timeout, **request}
        timeout = request.get("timeout_seconds")
        if not isinstance(timeout, (int, float)) or timeout <= 0:
            timeout = self._timeout or DEFAULT_TIMEOUT_S
        call = _HttpCall(self, method, request, min(timeout, SILENCE_MAX_S))
        self.calls.add(call)
        return call

    def probe(self, timeout: float) -> None:
        """Raise OSError or HTTPException unless the server responds to a new request, with whatever status."""
        with contextlib.closing(self.make_connection(timeout)) as connection:
            connection.request("HEAD", self.path.removesuffix("v1/"))
            connection.getresponse().close()

    def close(self) -> None:
        for call in self.calls.copy():
            call.abort()


class _CallQueue:
    """Runs calls in their order, on a limited number of threads."""

    def __init__(self, limit: int) -> None:
        self.running, self._limit = 0, limit
        self._calls: collections.deque[_HttpCall] = collections.deque()
        self._lock = threading.Lock()

    def add(self, call: _HttpCall) -> None:
        with self._lock:
            self._calls.append(call)
            if self.running < self._limit:
                threading.Thread(target=self._run, name="zkq-http", daemon=True).start()
                self.running += 1

    def _run(self) -> None:
        while True:
            with self._lock:
                if not self._calls:
                    self.running -= 1
                    return
                call = self._calls.popleft()
            call.run()


class _Waiter(Call):
    """The wait for one task within a _SharedWait."""

    def __init__(self, transport: HttpTransport, id: str) -> None:
        super().__init__("task.wait", {})
        self.id, self.ended, self._transport = id, False, transport
        transport.calls.add(self)

    def finish(self, *messages: Json) -> None:
        self.ended = True
        self._transport.calls.discard(self)
        for message in messages:
            self.put(message)

    def abort(self) -> None:
        if not self.ended:
            self.finish()
            self.fail("Cancelled", "the client is closed")


class _SharedWait:
    """Serves any number of waiters with one call of task.wait, which is restarted when others have joined."""

    def __init__(self, transport: HttpTransport) -> None:
        self._transport = transport
        self._joining: list[_Waiter] = []
        self._running = False
        self._lock = threading.Lock()

    def add(self, id: str) -> Call:
        waiter = _Waiter(self._transport, id)
        with self._lock:
            self._joining.append(waiter)
            if not self._running:
                threading.Thread(target=self._run, name="zkq-http-waits", daemon=True).start()
                self._running = True
        return waiter

    def _run(self) -> None:
        waiters: list[_Waiter] = []
        while True:
            with self._lock:
                waiters, self._joining = [waiter for waiter in waiters + self._joining if not waiter.ended], []
                if not waiters:
                    self._running = False
                    return
            self._serve(waiters)

    def _serve(self, waiters: list[_Waiter]) -> None:
        by_id: dict[str, list[_Waiter]] = {}
        for waiter in waiters:
            by_id.setdefault(waiter.id, []).append(waiter)
        call = self._transport.make_call("task.wait", {"ids": list(by_id), "literal_ids": True})
        threading.Thread(target=call.run, name="zkq-http", daemon=True).start()
        regroup_at = time.monotonic() + REGROUP_S + REGROUP_PER_TASK_S * len(by_id)
        while not (self._joining and time.monotonic() > regroup_at) and not all(waiter.ended for waiter in waiters):
            try:
                message = run_blocking(call.get(time.monotonic() + REGROUP_S))
            except Timeout:
                continue
            is_reply = "schema" in message
            for id in list(by_id) if is_reply else get_ids(message):
                for waiter in by_id.pop(id, []):
                    waiter.finish(*([message] if is_reply else [dict(message), {"schema": None}]))
        call.abort()


class _ResponseReader(io.RawIOBase):
    """Reads from a socket, and fails if it stays silent and the server does not respond to a probe either.

    Silence alone proves nothing before SILENCE_MAX_S, because a call can make progress without sending items.
    """

    def __init__(self, connection: socket.socket, transport: HttpTransport, timeout: float | None) -> None:
        self._socket, self._transport, self._timeout = connection, transport, timeout
        connection.settimeout(timeout / 2 if timeout else SILENCE_MAX_S)

    def makefile(self, mode: str) -> io.BufferedReader:
        """The only method of a socket that HTTPResponse uses."""
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        deadline = time.monotonic() + SILENCE_MAX_S
        while True:
            try:
                return self._socket.recv_into(buffer)
            except socket.timeout:
                if not self._timeout or time.monotonic() >= deadline:
                    raise
            # A server that is shutting down refuses the probe, but still ends this call properly.
            with contextlib.suppress(ConnectionError):
                self._transport.probe(self._timeout)


def _is_reply(body: bytes) -> bool:
    try:
        return "schema" in json.loads(body)
    except (TypeError, ValueError):
        return False


def _advise_upgrade(method: str, error: Json) -> None:
    """Add a hint if the server does not know a parameter; see UNKNOWN_MEMBER_FORMAT in src/lib/handle/params.c.

    The package passes the caller's parameters on without validating them, so the name may also be misspelled.
    """
    if error["code"] == "Usage" and error["message"].startswith(f"{method} has no parameter '"):
        error["hint"] = "if the name is correct, upgrade zkq-web to the version of this package"


def _read_messages(response: http.client.HTTPResponse) -> Iterator[tuple[bytes, Json, bytes]]:
    """Yield the kind, the object and the data of each message of MESSAGES_TYPE. The caller stops at the reply."""
    for line in response:
        if line.isspace():
            continue
        kind, size, text = line.split(b" ", 2)
        yield kind, json.loads(text), response.read(int(size))
    raise http.client.HTTPException("the response is incomplete")


class _HttpCall(Call):
    def __init__(self, transport: HttpTransport, method: str, request: Json, timeout: float) -> None:
        super().__init__(method, request)
        self._transport, self._timeout = transport, timeout
        self._verb, self._route = "POST", [method]
        if method == "task.files":
            self._route, self.body = ["calls", method], b"C 0 %s\n" % self.body
        elif self.data is not None:
            self._verb, self.body = "PUT", self.data
            self._route = ["queues", request.get("queue", "default"), "pieces", request["sha256"]]
        self._socket: socket.socket | None = None
        self._aborted = self._sent = False
        self._may_read = threading.Event()
        self._may_read.set()

    def set_paused(self, paused: bool) -> None:
        if paused:
            self._may_read.clear()
        if not paused or self._aborted:
            self._may_read.set()

    def abort(self) -> None:
        self._aborted = True
        self._may_read.set()
        if self._socket:
            with contextlib.suppress(OSError):
                # SSLSocket.shutdown() would discard the TLS state while the other thread is using it.
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def run(self) -> None:
        try:
            with contextlib.closing(self._transport.make_connection(self._timeout)) as connection:
                if not self._aborted:  # while it was queued
                    connection.connect()
                    self._socket = connection.sock
                if self._aborted:
                    raise ConnectionAbortedError
                self._send(connection)
                timeout = None if self.method in WAITING else self._timeout
                reader = _ResponseReader(connection.sock, self._transport, timeout)
                with http.client.HTTPResponse(cast(socket.socket, reader)) as response:
                    response.begin()
                    self._receive(response)
        except Exception as error:  # the thread must survive for the queued calls
            self._report(error)
        finally:
            self._transport.calls.discard(self)

    def _send(self, connection: http.client.HTTPConnection) -> None:
        path = self._transport.path + "/".join(urllib.parse.quote(part, safe="") for part in self._route)
        # A server that refuses the request may close the connection early. Its response has the reason.
        with contextlib.suppress(ConnectionError):
            # A file is sent in blocks, so the timeout applies to each block and not to the whole body.
            headers = {**self._transport.headers, "Content-Length": str(len(self.body))}
            if self.data is not None:
                headers["Content-Type"] = "application/octet-stream"
            elif self.method == "task.files":
                headers["Content-Type"] = MESSAGES_TYPE
            connection.request(self._verb, path, io.BytesIO(self.body), headers)
            self._sent = True

    def _receive(self, response: http.client.HTTPResponse) -> None:
        # http.client takes a response that ends within its header for a complete one without a body.
        if response.status < 300 and not response.peek(1):
            raise http.client.HTTPException("the response is incomplete")
        if response.headers.get_content_type() == MESSAGES_TYPE:
            self._receive_files(response)
            return
        is_from_zkq = response.headers.get_content_type() in ("application/json", "application/x-ndjson")
        lines: Iterable[bytes] = response
        if is_from_zkq and response.status >= 300:  # a gateway may report its errors as JSON, too
            body = response.read()
            lines, is_from_zkq = [body], _is_reply(body)
        if not is_from_zkq:
            status = f"the response is not from zkq: {response.status} {response.reason}"
            if response.status >= 500:  # from a proxy, which may have passed the request on
                raise http.client.HTTPException(status)
            self.fail(PROXY_ERRORS.get(response.status, "Config"), f"{self._transport.url}: {status}")
            return
        for line in lines:
            if not line.isspace():
                message = json.loads(line)
                if "schema" in message and message.get("error", {}).get("code") == "Cancelled":
                    raise http.client.HTTPException(message["error"]["message"])  # the server is stopping
                if "schema" in message and "error" in message:
                    _advise_upgrade(self.method, message["error"])
                self.put(message)
                if "schema" in message:
                    return
                self._may_read.wait()
        raise http.client.HTTPException("the response is incomplete")

    def _receive_files(self, response: http.client.HTTPResponse) -> None:
        block = bytearray()
        try:
            for kind, message, data in _read_messages(response):
                if kind == b"R":
                    break
                if "size" in message:
                    self.put({"size": message["size"]})
                block += data
                if len(block) >= BLOCK_BYTES:
                    self.put({"stream": "files", "data": block})
                    block = bytearray()
                    self._may_read.wait()
        finally:
            self.put({"stream": "files", "data": block})  # a broken download continues after these bytes
        self.put(message["reply"])

    def _report(self, error: Exception) -> None:
        url = self._transport.url
        if self._sent and self.method.rpartition(".")[2] not in READING:
            self.fail("OutcomeUnknown", f"{url}: {self.method} was sent, but not confirmed: {error}")
        elif self._aborted:
            self.fail("Cancelled", "the client is closed")
        elif isinstance(error, ssl.SSLCertVerificationError):
            self.fail("Config", f"{url}: {error.verify_message}; set SSL_CERT_FILE to the certificate of its authority")
        elif status := re.match(r"Tunnel connection failed: ([34]\d\d)", str(error)):  # it has no attribute for this
            self.fail(PROXY_ERRORS.get(int(status[1]), "Config"), f"{url}: {error}; check HTTPS_PROXY and NO_PROXY")
        else:
            self.fail("Unreachable", f"{url}: {error}")
