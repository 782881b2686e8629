# SPDX-License-Identifier: Apache-2.0
"""Reads a stream of task.output, and continues after an outage without repeating or omitting a byte."""
from __future__ import annotations

import collections
from typing import TYPE_CHECKING, AsyncGenerator

from ._definition import decode
from ._errors import Error, Json, OutputIncomplete, make_error
from ._outage import Backoff, log

if TYPE_CHECKING:
    from ._task import Task

# The most attempts that are read after an outage. A service in a crash loop may have had thousands.
MISSED_ATTEMPTS_MAX = 10


class Download:
    """One download of the stream "stdout", "stderr", "both" or "result"."""

    def __init__(self, task: Task, stream: str, follow: bool, offsets: dict[str, int] | None = None) -> None:
        """offsets has the bytes to skip in each stream."""
        self._task, self._stream, self._follow = task, stream, follow
        self._names = ("stdout", "stderr") if stream == "both" else (stream,)
        self._attempt = 1  # changes only with follow
        # The bytes for each attempt and stream.
        self._delivered = collections.Counter({(1, name): count for name, count in (offsets or {}).items()})

    async def read(self) -> AsyncGenerator[bytes, None]:
        """Yield the pieces, and update the task. Raise OutputIncomplete if trying again would not help."""
        backoff = Backoff(self._task._client)
        while True:
            try:
                async for data in self._request():
                    backoff.reset()
                    yield data
                break
            except Error as error:
                if not self._follow and not self._task.ended:  # the caller does not want to wait
                    raise
                await backoff.pause(f"read the output of task {self._task.id}", error)
        self._check_result()

    async def _request(self, earlier_attempt: int | None = None) -> AsyncGenerator[bytes, None]:
        """Make one call, and yield what has not been delivered yet."""
        attempt, tail = earlier_attempt or 1, b""
        may_have_gap = bool(self._delivered)
        request: Json = {"id": self._task.id, "raw": True, "stream": None if self._stream == "both" else self._stream}
        request.update({"attempt": earlier_attempt} if earlier_attempt else {"follow": self._follow})
        received: collections.Counter[tuple[int, str]] = collections.Counter()
        # An offset has a meaning only within one stream of a known attempt. Otherwise, the start is skipped here.
        if not self._follow and self._stream != "both":
            request["from"] = received[attempt, self._stream] = self._delivered[attempt, self._stream]
        async for message in self._task._client._messages("task.output", request):
            if "attempt" in message:
                attempt = message["attempt"]
                if may_have_gap:
                    async for piece in self._read_attempts_before(attempt):
                        yield piece
                self._attempt, may_have_gap = attempt, False
            elif message.get("tail"):
                tail += decode(message, "data") or b""
            elif data := decode(message, "data"):
                key = attempt, message["stream"]
                received[key] += len(data)
                if (count := received[key] - self._delivered[key]) > 0:
                    self._delivered[key] += count
                    yield data[-count:]
        if not earlier_attempt:
            self._task.info = message.get("task", self._task.info)
        if "incomplete" not in message or message["source"] == "tail" and all(map(self._has_all, self._names)):
            return
        error = make_error({"id": self._task.id, **message["incomplete"]}, OutputIncomplete)
        if tail and not error.retry_safe and not any(self._delivered[attempt, name] for name in self._names):
            yield tail
        raise error

    async def _read_attempts_before(self, current: int) -> AsyncGenerator[bytes, None]:
        for attempt in range(self._attempt, current)[-MISSED_ATTEMPTS_MAX:]:
            try:
                async for data in self._request(attempt):
                    yield data
            except OutputIncomplete as error:
                log.warning("task %s: output of attempt %d may be missing: %s", self._task.id, attempt, error)

    def _get_size(self, name: str) -> int | None:
        return self._task.info.get("result_withheld_bytes" if name == "result" else name + "_bytes")

    def _has_all(self, name: str) -> bool:
        return self._delivered[self._attempt, name] == self._get_size(name)

    def _check_result(self) -> None:
        info = self._task.info
        for name in self._names:
            if file := info.get(name + "_file"):
                text = f"its {name} goes to the file {file}; read that file"
            elif (name == "result" or info.get("log_complete")) and not self._has_all(name):
                count = self._delivered[self._attempt, name]
                text = f"received {count} bytes of {name}, but the result records {self._get_size(name)}; try again"
            else:
                continue
            raise make_error({"id": self._task.id, "code": "OutputIncomplete", "message": text}, OutputIncomplete)
