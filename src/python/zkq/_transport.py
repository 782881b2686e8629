# SPDX-License-Identifier: Apache-2.0
"""What libzkq and HTTP have in common: a call of a method of zkq-api(7) delivers items and then one reply."""
from __future__ import annotations

import asyncio
import contextlib
import json
import os
import queue
import time
from typing import Callable, Protocol

from ._async import blocking
from ._errors import Json, Timeout

# A call is paused while this many items are unread, which bounds the memory that a slow reader of output needs.
BACKLOG_MAX = 64
# A signal does not interrupt a wait for a lock if it arrives just before the wait or in another thread. Python runs
# its handler only when the wait ends, so no single wait is longer than this.
SIGNAL_CHECK_S = 0.5
# Returned files are passed on in blocks of about this size, because each item costs a switch between threads.
BLOCK_BYTES = 1 << 20


def get_ids(item: Json) -> set[str]:
    """Return the ids under which the task of an item may have been requested: its own, and JOB[17]."""
    return {item.get("id", ""), f"{item.get('job_id')}[{item.get('member')}]"}


class Call:
    """Passes the messages of a running call from the transport's thread to the caller."""

    def __init__(self, method: str, request: Json) -> None:
        self.method = method
        self.data: bytes | None = None  # a piece for input.put, which both transports pass without encoding
        if method == "input.put" and isinstance(request.get("data"), bytes):
            request = dict(request)
            self.data = request.pop("data")
        self.body = json.dumps(request, separators=(",", ":"), allow_nan=False).encode()
        self._pid = os.getpid()
        # Unlike a Condition, a SimpleQueue stays consistent if KeyboardInterrupt is raised inside it.
        self._messages: queue.SimpleQueue[Json] = queue.SimpleQueue()
        self._wake: Callable[[], object] | None = None
        self._paused = False

    def set_paused(self, paused: bool) -> None:
        """Stop or continue the delivery of items. Implemented by the transport; must not block."""
        raise NotImplementedError

    def abort(self) -> None:
        """Make the call end soon. Implemented by the transport; must not block."""
        raise NotImplementedError

    def put(self, message: Json) -> None:
        """Deliver an item, or the reply, which is the only message with a "schema". For the transport's thread."""
        if not self._paused and self._messages.qsize() >= BACKLOG_MAX:
            self.set_paused(True)
            self._paused = True
        self._messages.put(message)
        wake = self._wake  # the reader's thread may reset it at any moment
        if wake:
            with contextlib.suppress(RuntimeError):  # the reader's event loop may be closed
                wake()

    def fail(self, code: str, message: str) -> None:
        """Deliver an error as the reply."""
        error = {"code": code, "message": message, "retry_safe": code == "Unreachable"}
        self.put({"schema": "zkq.error/1", "error": error})

    async def get(self, deadline: float | None) -> Json:
        """Return the next message. Raise Timeout if time.monotonic() reaches the deadline first."""
        if self._messages.empty() and self._paused:
            self._paused = False
            self.set_paused(False)
        try:
            if blocking.get():
                return self._get_blocking(deadline)
            await self._wait_readable(None if deadline is None else max(0.0, deadline - time.monotonic()))
            return self._messages.get_nowait()
        except queue.Empty:
            raise Timeout(f"{self.method}: the timeout has passed") from None

    def _get_blocking(self, deadline: float | None) -> Json:
        while deadline is None or deadline - time.monotonic() > SIGNAL_CHECK_S:
            with contextlib.suppress(queue.Empty):
                return self._messages.get(timeout=SIGNAL_CHECK_S)
        return self._messages.get(timeout=max(0.0, deadline - time.monotonic()))

    async def _wait_readable(self, timeout: float | None) -> None:
        loop = asyncio.get_running_loop()
        woken, expired = asyncio.Event(), False

        def expire() -> None:
            nonlocal expired
            expired = True
            woken.set()

        timer = None if timeout is None else loop.call_later(timeout, expire)
        self._wake = lambda: loop.call_soon_threadsafe(woken.set)
        try:
            while self._messages.empty() and not expired:
                await woken.wait()
                woken.clear()
        finally:
            self._wake = None
            if timer:
                timer.cancel()

    def close(self) -> None:
        """End the call if it is still running. A forked child leaves the calls of its parent alone."""
        if self._pid == os.getpid():
            self.abort()


class Transport(Protocol):
    """A connection to a cluster. All threads of the process that has opened it may use it."""

    def start(self, method: str, request: Json) -> Call:
        """Start a call without blocking. In the items of task.files, "data" has bytes instead of text."""

    def start_wait(self, ids: list[str]) -> Call:
        """Start task.wait for complete ids. Only the items and the error of the reply are meaningful."""

    def close(self) -> None:
        """End all calls with the error Cancelled, and disconnect."""
