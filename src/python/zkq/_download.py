# SPDX-License-Identifier: Apache-2.0
"""Reads output or returned files, and continues after an outage without repeating or omitting a byte."""
from __future__ import annotations

import dataclasses
import functools
import zlib
from typing import IO, TYPE_CHECKING, AsyncGenerator

from ._definition import decode
from ._errors import Error, Json, OutputIncomplete, make_error
from ._outage import Backoff, log, repeat
from ._plan import Change, parse_entry
from ._runner import VALUES_FILE

if TYPE_CHECKING:
    from ._client import Client
    from ._task import Task

MANIFESTS_AT_ONCE = 8
# With these fields of a result, task.manifest need not read the result again.
LOCATION_FIELDS = "id state worker attempt files_bytes files_sha256 from_history".split()


@dataclasses.dataclass
class Prefix:
    """The start of a stream that has been received. libzkq leaves it out, and fails if the stream has changed."""

    size: int = 0
    crc32: int = 0

    def extend(self, data: bytes) -> None:
        self.size += len(data)
        self.crc32 = zlib.crc32(data, self.crc32)

    def to_json(self) -> Json:
        """Return a member of the parameter "resume" of task.output and task.files."""
        return {"bytes": self.size, "crc32": self.crc32}


def _check_unchanged(id: str, error: Error) -> None:
    """Raise OutputIncomplete if the error says that a download cannot be resumed."""
    if error.code == "Changed":
        raise make_error({"id": id, "code": "OutputIncomplete", "message": f"task {id}: {error}"}, OutputIncomplete)


async def read_manifests(client: Client, infos: list[Json]) -> list[dict[str, Change]]:
    """Return the entries, by name, that each of these ended tasks or jobs has returned."""
    manifests = []
    for start in range(0, len(infos), MANIFESTS_AT_ONCE):
        requests = [
            {"id": info["id"], "task": {name: info[name] for name in LOCATION_FIELDS if name in info}}
            for info in infos[start : start + MANIFESTS_AT_ONCE]
        ]
        attempt = functools.partial(client._list_items, "task.manifest", requests)
        for items in await repeat(client, f"list the files of task {infos[start]['id']}", attempt):
            changes = map(parse_entry, items)
            manifests.append({change.name: change for change in changes if change.name != VALUES_FILE})
    return manifests


async def save_archive(task: Task, file: IO[bytes], partial: bool) -> None:
    """Write the files that an ended task has returned to an empty file, as a tar archive.

    With partial, a job that has not succeeded delivers the files of its successful members.
    """
    backoff, received, size = Backoff(task._client), Prefix(), None
    while True:
        request: Json = {"id": task.id, "partial": partial}
        if received.size:
            request["resume"] = {"stdout": received.to_json()}
        try:
            async for message in task._client._messages("task.files", request):
                size = message.get("size", size)
                if data := message.get("data"):
                    file.write(data)
                    received.extend(data)
                    backoff.reset()
            if "incomplete" in message:
                raise make_error({"id": task.id, **message["incomplete"]}, OutputIncomplete)
            break
        except Error as error:
            _check_unchanged(task.id, error)
            await backoff.pause(f"download the files of task {task.id}", error)
    if size and received.size != size:
        text = f"received {received.size} bytes of files, but the result records {size}; try again"
        raise make_error({"id": task.id, "code": "OutputIncomplete", "message": text}, OutputIncomplete)


class Download:
    """One download of the stream "stdout", "stderr", "both" or "result"."""

    def __init__(self, task: Task, stream: str, follow: bool, offsets: dict[str, int] | None = None) -> None:
        """offsets has the bytes to skip in each stream of the first attempt."""
        self._task, self._stream, self._follow = task, stream, follow
        self._names = ("stdout", "stderr") if stream == "both" else (stream,)
        self._begin_attempt(1, offsets or {})

    def _begin_attempt(self, attempt: int, offsets: dict[str, int]) -> None:
        self._attempt, self._offsets = attempt, offsets
        self._received = {name: Prefix() for name in self._names}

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
                _check_unchanged(self._task.id, error)
                if not self._follow and not self._task.ended:  # the caller does not want to wait
                    raise
                await backoff.pause(f"read the output of task {self._task.id}", error)
        self._check_result()

    def _has_data(self) -> bool:
        return any(prefix.size for prefix in self._received.values())

    def _make_request(self) -> Json:
        request: Json = {"id": self._task.id, "raw": True, "follow": self._follow}
        if self._stream != "both":
            request["stream"] = self._stream
        if self._has_data() or self._attempt > 1:
            request["resume"] = {"attempt": self._attempt}
            for name, prefix in self._received.items():
                request["resume"]["stdout" if name == "result" else name] = prefix.to_json()
        return request

    async def _request(self) -> AsyncGenerator[bytes, None]:
        """Make one call, and yield what has not been delivered yet."""
        request, tail = self._make_request(), b""
        async for message in self._task._client._messages("task.output", request):
            if "attempt" in message:
                self._begin_attempt(message["attempt"], {})
            elif message.get("tail"):
                tail += decode(message, "data") or b""
            elif data := decode(message, "data"):
                prefix = self._received[message["stream"]]
                skipped = max(0, self._offsets.get(message["stream"], 0) - prefix.size)
                prefix.extend(data)
                if skipped < len(data):
                    yield data[skipped:]
        self._task.info = message.get("task", self._task.info)
        self._task._warn_of_left_files()
        if "resume" in request and (missed := message.get("missed_attempts")):
            log.warning("task %s: the output of %d attempts may be missing", self._task.id, missed)
        if "incomplete" not in message:
            return
        if message["source"] in ("partial", "tail") and all(map(self._has_all, self._names)):
            return
        error = make_error({"id": self._task.id, **message["incomplete"]}, OutputIncomplete)
        if tail and not error.retry_safe and not self._has_data() and not self._offsets:
            yield tail
        raise error

    def _get_size(self, name: str) -> int | None:
        return self._task.info.get("result_withheld_bytes" if name == "result" else name + "_bytes")

    def _has_all(self, name: str) -> bool:
        return self._received[name].size == self._get_size(name)

    def _check_result(self) -> None:
        info = self._task.info
        for name in self._names:
            if file := info.get(name + "_file"):
                text = f"its {name} goes to the file {file}; read that file"
            elif (name == "result" or info.get("log_complete")) and not self._has_all(name):
                count = self._received[name].size
                text = f"received {count} bytes of {name}, but the result records {self._get_size(name)}; try again"
            else:
                continue
            raise make_error({"id": self._task.id, "code": "OutputIncomplete", "message": text}, OutputIncomplete)
