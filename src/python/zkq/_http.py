# SPDX-License-Identifier: Apache-2.0
"""The transport over HTTP: POST /v1/METHOD of zkq-http(7). Each call has a connection and a thread of its own."""
from __future__ import annotations

import contextlib
import http.client
import json
import os
import socket
import ssl
import threading
import urllib.parse

from ._errors import ConfigError, Json
from ._transport import Call

# The server sends an empty line every 15 seconds, so a longer silence than this means that the connection is dead.
SILENCE_MAX_S = 45
# The default timeout of libzkq.
CONNECT_TIMEOUT_S = 10
# The methods with these last names change nothing, so a broken connection leaves no doubt about their outcome.
READING = {"check", "explain", "get", "history", "list", "output", "overview", "ping", "select", "wait"}
# These methods have no timeout by default, and the client's timeout does not apply to them.
WAITING = {"task.output", "task.wait"}


class HttpTransport:
    """The address of a zkq-web server, and the token for it."""

    def __init__(self, url: str, token: str | None, timeout: float | None) -> None:
        parts = urllib.parse.urlsplit(url)
        # The link that "zkq web" prints contains a token, which must not appear in messages.
        self.url = parts._replace(fragment="").geturl()
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ConfigError(f"url {self.url!r}: expected http://HOST:PORT or https://HOST:PORT")
        token = token or urllib.parse.parse_qs(parts.fragment).get("key", [os.environ.get("ZKQ_AUTH", "")])[0]
        if not token:
            raise ConfigError(f"{self.url} needs an access key; pass token=..., or set ZKQ_AUTH")
        self.headers = {
            "Accept": "application/x-ndjson",
            "Authorization": "Bearer " + " ".join(token.split()),
            "Content-Type": "application/json",
        }
        self.path = parts.path.rstrip("/") + "/v1/"
        self.calls: set[_HttpCall] = set()
        self._address = parts.hostname, parts.port or (443 if parts.scheme == "https" else 80)
        self._tls = ssl.create_default_context() if parts.scheme == "https" else None
        self._timeout = timeout

    def make_connection(self) -> http.client.HTTPConnection:
        timeout = self._timeout or CONNECT_TIMEOUT_S
        if self._tls:
            return http.client.HTTPSConnection(*self._address, timeout=timeout, context=self._tls)
        return http.client.HTTPConnection(*self._address, timeout=timeout)

    def start(self, method: str, request: Json) -> Call:
        if self._timeout and method not in WAITING:
            request = {"timeout_seconds": self._timeout, **request}
        call = _HttpCall(self, method, request)
        self.calls.add(call)
        threading.Thread(target=call.run, name="zkq-http", daemon=True).start()
        return call

    def close(self) -> None:
        for call in self.calls.copy():
            call.abort()


class _HttpCall(Call):
    def __init__(self, transport: HttpTransport, method: str, request: Json) -> None:
        super().__init__(method, request)
        self._transport = transport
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
            with contextlib.closing(self._transport.make_connection()) as connection:
                connection.connect()
                self._socket = connection.sock
                connection.sock.settimeout(SILENCE_MAX_S)
                if self._aborted:
                    raise ConnectionAbortedError
                self._send(connection)
                with connection.getresponse() as response:
                    self._receive(response)
        except (OSError, ValueError, http.client.HTTPException) as error:
            self._report(error)
        finally:
            self._transport.calls.discard(self)

    def _send(self, connection: http.client.HTTPConnection) -> None:
        path = self._transport.path + urllib.parse.quote(self.method, safe="")
        # A server that refuses the request may close the connection early. Its response has the reason.
        with contextlib.suppress(ConnectionError):
            connection.request("POST", path, self.body, self._transport.headers)
            self._sent = True

    def _receive(self, response: http.client.HTTPResponse) -> None:
        if response.headers.get_content_type() not in ("application/json", "application/x-ndjson"):
            status = f"the response is not from zkq: {response.status} {response.reason}"
            if response.status >= 500:  # from a proxy, which may have passed the request on
                raise http.client.HTTPException(status)
            self.fail("TooLarge" if response.status == 413 else "Config", f"{self._transport.url}: {status}")
            return
        for line in response:
            if not line.isspace():
                message = json.loads(line)
                if "schema" in message and message.get("error", {}).get("code") == "Cancelled":
                    raise http.client.HTTPException(message["error"]["message"])  # the server is stopping
                self.put(message)
                if "schema" in message:
                    return
                self._may_read.wait()
        raise http.client.HTTPException("the response is incomplete")

    def _report(self, error: Exception) -> None:
        url = self._transport.url
        if self._sent and self.method.rpartition(".")[2] not in READING:
            self.fail("OutcomeUnknown", f"{url}: {self.method} was sent, but not confirmed: {error}")
        elif self._aborted:
            self.fail("Cancelled", "the client is closed")
        elif isinstance(error, ssl.SSLCertVerificationError):
            self.fail("Config", f"{url}: {error.verify_message}; set SSL_CERT_FILE to the certificate of its authority")
        else:
            self.fail("Unreachable", f"{url}: {error}")
