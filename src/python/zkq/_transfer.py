# SPDX-License-Identifier: Apache-2.0
"""Moves the data of a batch: its input into the task or the file store, and its outcome back; see _runner.py."""
from __future__ import annotations

import base64
import dataclasses
import io
import pickle
import re
import tarfile
import weakref
import zlib
from typing import IO, Any, Sequence

from . import _runner, _upload
from ._client import Client
from ._definition import encode
from ._errors import Json, RemoteError, TooLarge, escape
from ._future import STREAMS
from ._modules import Bundle
from ._payload import Blob, OutcomeUnpickler, compress_within
from ._task import Task

INLINE_MAX = 4 << 10  # with a file store, larger input stays out of ZooKeeper


class Sender:
    """Puts input and files into tasks, and uploads each blob and bundle only once."""

    def __init__(self, client: Client, queue: str) -> None:
        self._client, self._queue = client, queue
        self.has_store = False  # according to the last probe
        self.uploaded: weakref.WeakKeyDictionary[Blob | Bundle, Any] = weakref.WeakKeyDictionary()

    async def probe_store(self) -> TooLarge | None:
        """Update has_store. Return the error that explains that there is none. Raise Unreachable if it is down."""
        try:
            await self._client._call("input.put", {"queue": self._queue, "sha256": "0" * 64})
        except TooLarge as error:
            self.has_store = False
            return error
        self.has_store = True
        return None

    def compress(self, parts: list[bytes | Blob]) -> bytes | None:
        """Return the input as standard input, or None if it needs the store."""
        if not self.has_store:
            return compress_within(parts, _upload.INPUT_MAX)
        return compress_within(parts, INLINE_MAX) if len(parts) == 1 else None

    async def attach(self, task: Json, bundle: Bundle, parts: list[bytes | Blob]) -> Json:
        """Return the task with its files and input."""
        task, inputs = dict(task), []
        if bundle.inline and not self.has_store:
            task.update(bundle.inline)
        else:
            if bundle not in self.uploaded:
                pieces, name = map(bytes, bundle.pieces), "Python modules"
                self.uploaded[bundle] = await _upload.put_tree(self._client, self._queue, pieces, name, bundle.size)
            inputs.append(self.uploaded[bundle])
            task.update(bundle.share)
        if data := self.compress(parts):
            task["stdin_base64"] = encode(data)
        else:
            inputs.append(await self._upload(parts, _runner.CALLS_FILE))
        return {**task, "inputs": [*task.get("inputs", []), *inputs]} if inputs else task

    async def _upload(self, parts: Sequence[bytes | Blob], name: str) -> Json:
        """Each part begins a new piece, so that the store and the caches of the workers recognize it in any batch."""
        client, queue = self._client, self._queue
        pieces: _upload.Pieces = []
        for part in parts:
            if isinstance(part, bytes):
                pieces += await _upload.put_pieces(client, queue, _upload.split_data(client, part), name)
                continue
            if part not in self.uploaded:
                data = _upload.split_data(client, part.data)
                self.uploaded[part] = await _upload.put_pieces(client, queue, map(bytes, data), name)
            pieces += self.uploaded[part]
        return await _upload.put_list(client, queue, pieces, name, "file")


class RemoteTraceback(Exception):
    """The cause of an exception that was raised on a worker. Its text is the traceback there."""


@dataclasses.dataclass
class Outcome:
    """The report, value and exception of each call that has ended, and the last report unless the runner died."""

    calls: list[tuple[Json, Any, BaseException | None]] = dataclasses.field(default_factory=list)
    last: Json | None = None


async def fetch_outcome(task: Task) -> Outcome:
    """Download and load what the runner of an ended task has written."""
    try:
        data = zlib.decompress(await task._read_result_data() or b"")
        return _load_outcome(task, io.BytesIO(data), len(data))
    except zlib.error:
        pass  # the runner has not used the result file
    if task.info.get("files_bytes"):
        async with task._fetch_archive() as file:
            with tarfile.open(fileobj=file, mode="r:") as archive:
                entry = next((entry for entry in archive if entry.name == _runner.VALUES_FILE), None)
            if entry:
                file.seek(entry.offset_data)
                return _load_outcome(task, file, entry.offset_data + entry.size)
    return Outcome()


async def fetch_overrun(task: Task, stream: int, handles: list[Any]) -> tuple[int, Outcome] | None:
    """Return the number of finished calls and their outcome, if the output of a running batch reports an overrun.

    Also limits the output of the next call to its own. handles has the CallTask of each call, or None.
    """
    data = await task.output.aio(STREAMS[stream], wait=False)
    prefix = re.escape(_runner.OVERRUN_PREFIX % task.id)
    match = re.search(prefix.encode() + rb"(\d+) (\S+) *\n", data)
    if not match:
        return None
    count, records = int(match[1]), zlib.decompress(base64.b64decode(match[2]))
    outcome = _load_outcome(task, io.BytesIO(records), len(records))
    if count < len(handles) and (handle := handles[count]):
        offsets = [sum(len(report["output"][number]) for report, _, _ in outcome.calls[:count]) for number in (0, 1)]
        handle._output = [data[offsets[stream] : match.start()] if number == stream else b"" for number in (0, 1)]
        offsets[stream] = match.end()
        handle._offsets = offsets
    return count, outcome


def reject_incomplete_calls(task: Task, outcome: Outcome, bundle: Bundle, unwanted: list[str]) -> None:
    """Fail the calls that have looked for a local file that was not sent."""
    inherited = None
    for number, (report, _, cause) in enumerate(outcome.calls):
        if message := bundle.find_unsent(report["paths"], unwanted) or inherited:
            error = make_exception(task, (None, message, ""))
            error.__cause__ = cause
            outcome.calls[number] = report, None, error
            if not isinstance(cause, FileNotFoundError):  # the process may have kept a default for the later calls
                inherited = message


def reject_calls_with_left_files(task: Task, outcome: Outcome) -> None:
    """Fail the calls that have left files, unless they have failed anyway. See LeftFiles in _runner.py."""
    searches = [report["left"] for report, _, _ in outcome.calls] + [(outcome.last or {}).get("left")]
    # These were written by the exit of the process or after it. After a crash, they belong to an unfinished call.
    if task.left_files and outcome.last and not any(searches):
        searches = [None] * len(outcome.calls) + [task.left_files.get("names")]
    start = 0
    for end, names in enumerate(searches, 1):
        if names:
            numbers = range(len(outcome.calls))[min(start, len(outcome.calls) - 1) : end]
            message = _describe_left_files(task, names, len(numbers))
            for number in numbers:
                report, _, error = outcome.calls[number]
                outcome.calls[number] = report, None, error or make_exception(task, (None, message, ""))
        start = start if names is None else end


def reject_calls_with_running_threads(task: Task, outcome: Outcome) -> None:
    """Fail the calls of a process whose threads were killed, unless they have failed anyway."""
    if names := (outcome.last or {}).get("threads"):
        listed = escape(", ".join(names[: _runner.LEFT_NAMES_MAX]))
        message = (
            f"threads were still running two minutes after the last call of its process, and were killed: {listed}; "
            "join them in the call, or give them daemon=True"
        )
        for number, (report, _, error) in enumerate(outcome.calls):
            outcome.calls[number] = report, None, error or make_exception(task, (None, message, ""))


def _describe_left_files(task: Task, names: list[str], calls: int) -> str:
    subject = "the call" if calls == 1 else f"this call or one of {calls - 1} others in its process"
    listed = ", ".join(names[: _runner.LEFT_NAMES_MAX] + ["..."] * (len(names) > _runner.LEFT_NAMES_MAX))
    if command := (task.left_files or {}).get("command"):
        fate = f"to fetch them: {command}"
    else:
        fate = (
            "the worker has not kept them" if task.ended else f"to fetch them, see 'zkq show {task.id}' after its end"
        )
    remedy = "use Executor(returns=...) or cwd=... for such files, or exclude=... to discard them"
    return escape(f"{subject} has left files in its scratch directory: {listed}; {remedy}; {fate}")


def _load_outcome(task: Task, file: IO[bytes], end: int) -> Outcome:
    outcome, offset = Outcome(), file.tell()
    while offset + _runner.HEADER.size <= end:
        file.seek(offset)
        report_size, value_size = _runner.HEADER.unpack(file.read(_runner.HEADER.size))
        offset += _runner.HEADER.size + report_size + value_size
        if offset > end:  # the runner died while it wrote this record
            break
        report = pickle.loads(file.read(report_size))
        if "last" in report:
            outcome.last = report
        elif report["failure"]:
            outcome.calls.append((report, None, make_exception(task, report["failure"])))
        else:
            try:
                outcome.calls.append((report, OutcomeUnpickler(file).load(), None))
            except BaseException as problem:
                error = make_exception(task, (None, f"cannot load the returned value: {problem!r}", ""))
                error.__cause__ = problem
                outcome.calls.append((report, None, error))
    return outcome


def make_exception(task: Task, failure: _runner.Failure) -> BaseException:
    """Return the exception that a call has raised, or else a RemoteError."""
    pickled, message, trace = failure
    where = f"task {task.id} on worker {task.worker}"
    error: BaseException = RemoteError(f"{where}: {message}")
    setattr(error, "id", task.id)
    if pickled:
        try:
            error = OutcomeUnpickler(io.BytesIO(pickled)).load()
        except BaseException:
            pass  # the RemoteError has the name and the text of the exception
    if trace:
        error.__cause__ = RemoteTraceback(f"{where}\n{trace.rstrip()}")
    return error
