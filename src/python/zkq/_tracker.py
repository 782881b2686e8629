# SPDX-License-Identifier: Apache-2.0
"""The background thread of an Executor: it submits tasks, waits for them, cancels them, and completes their futures."""
from __future__ import annotations

import asyncio
import concurrent.futures
import dataclasses
import json
import pickle
import threading
import uuid
import zlib
from typing import Any, Coroutine, TypeVar

from ._client import Client, log
from ._definition import decode
from ._errors import Error, Json, OutcomeUnknown, RemoteError, Timeout, Unreachable, check_item
from ._runner import VALUES_FILE
from ._task import Task, make_failure
from ._transport import SIGNAL_CHECK_S

T = TypeVar("T")

# The pause before a submission or a cancellation is repeated.
RECONNECT_DELAY_S = 1.0
# Single calls are submitted together up to this size, which is half of the default --max-body of zkq-web.
BATCH_BYTES_MAX = 512 << 10
# Large values are downloaded this many at a time, to spare the workers and the connections of zkq-web.
DOWNLOADS_MAX = 4


class Future(concurrent.futures.Future[T]):
    """The future of Executor.submit(). Unlike in a process pool, cancel() also stops a call that is running.

    Attributes:
        task: the Task that runs the call, or None until the cluster has accepted it.
    """

    task: Task | None = None

    def running(self) -> bool:
        """Ask the cluster whether a worker is running the call."""
        task = None if self.done() else self.task
        # refresh() could replace the result that the tracker has just stored with an older state.
        return task is not None and task._client.task(task.id).state == "running"


class RemoteTraceback(Exception):
    """The cause of an exception that was raised on a worker. Its text is the traceback there."""


@dataclasses.dataclass
class Work:
    """A task with its future, or a job with a future for each member."""

    definition: Json
    futures: list[Future[Any]]
    unsent_modules: list[str]
    unconfirmed: bool = False  # a submission ended with OutcomeUnknown, so the task may exist

    @property
    def is_job(self) -> bool:
        return "tasks" in self.definition


class Tracker:
    """Runs an event loop in a thread. Its public methods may be called by any thread, the others only by that one."""

    def __init__(self, client: Client, queue: str) -> None:
        self.client, self._queue = client, queue
        self._unsent: list[Work] = []
        self._open: dict[Future[Any], tuple[bool, list[str]]] = {}  # is_job and unsent_modules of unfinished futures
        self._by_id: dict[str, Future[Any]] = {}
        self._to_cancel: list[str] = []
        self._waits: list[tuple[set[str], asyncio.Task[None]]] = []
        self._activities: set[asyncio.Task[None]] = set()
        self._closing = self._cancel_waiting = self._cancel_all = False
        self._loop = asyncio.new_event_loop()
        self._ready, self._ended = threading.Event(), threading.Event()
        self._thread = threading.Thread(target=self._run, name="zkq-executor", daemon=True)
        self._thread.start()
        self._ready.wait()

    def add(self, work: Work) -> None:
        """Submit the work, and complete its futures when their tasks end."""
        self._post(self._accept, work)

    def close(self, cancel_waiting: bool = False, cancel_all: bool = False) -> None:
        """Let the thread end when all futures are done."""
        self._post(self._begin_closing, cancel_waiting, cancel_all)

    def join(self) -> None:
        """Wait for the end of the thread. Thread.join() cannot be repeated after Ctrl-C has interrupted it."""
        if threading.current_thread() is self._thread:
            raise RuntimeError("the callback of a future cannot wait for its executor; use shutdown(wait=False)")
        while not self._ended.wait(SIGNAL_CHECK_S):
            pass

    def _post(self, function: Any, *args: Any) -> None:
        def run() -> None:
            function(*args)
            self._changed.set()

        try:
            self._loop.call_soon_threadsafe(run)
        except RuntimeError:
            pass  # the loop has ended, so all futures are done

    def _run(self) -> None:
        try:
            self._loop.run_until_complete(self._serve())
            self._loop.run_until_complete(self._loop.shutdown_asyncgens())
        finally:
            self._loop.close()
            self._ended.set()

    async def _serve(self) -> None:
        self._changed, self._downloads = asyncio.Event(), asyncio.Semaphore(DOWNLOADS_MAX)
        self._ready.set()
        while True:
            self._changed.clear()
            if self._cancel_waiting:
                await self._cancel_waiting_futures()
            elif self._to_cancel:
                await self._cancel_tasks()
            elif self._unsent:
                await self._submit(self._take_batch())
            elif self._closing and not self._open:
                break
            else:
                await self._changed.wait()
        for activity in self._activities:
            activity.cancel()
        await asyncio.gather(*self._activities, return_exceptions=True)

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        activity = self._loop.create_task(coroutine)
        self._activities.add(activity)
        activity.add_done_callback(self._activities.discard)
        return activity

    def _should_repeat(self, error: Exception) -> bool:
        """Whether a request has failed because of an outage. Ctrl-C ends the repetitions, so that it always works."""
        return isinstance(error, (OutcomeUnknown, Timeout, Unreachable)) and not self._cancel_all

    # ---- submitting ----

    def _accept(self, work: Work) -> None:
        # The key makes it safe to repeat an unconfirmed submission. A lookup by id would not do: HTTP may lose the id,
        # and the transaction of an earlier session may still be in flight.
        work.definition["idempotency_key"] = uuid.uuid4().hex
        self._unsent.append(work)
        for future in work.futures:
            self._open[future] = work.is_job, work.unsent_modules
            future.add_done_callback(self._on_done)

    def _take_batch(self) -> list[Work]:
        """Return one job, or consecutive single tasks."""
        count = size = 0
        for work in self._unsent:
            size += 0 if work.is_job else len(json.dumps(work.definition))
            if count and (work.is_job or self._unsent[0].is_job or size > BATCH_BYTES_MAX):
                break
            count += 1
        batch, self._unsent = self._unsent[:count], self._unsent[count:]
        return [work for work in batch if work.unconfirmed or not all(future.cancelled() for future in work.futures)]

    async def _submit(self, batch: list[Work]) -> None:
        failure: Exception = Error("the reply is incomplete")
        try:
            items = await self._send(batch) if batch else []
        except Exception as error:
            failure, items = error, error.items if isinstance(error, Error) else []
        ids: set[str] = set()
        again = []
        for number, work in enumerate(batch):
            try:
                if number >= len(items):
                    raise failure
                ids |= self._adopt(work, check_item(items[number])["id"])
            except Exception as error:
                work.unconfirmed |= isinstance(error, OutcomeUnknown)
                if work.unconfirmed and self._should_repeat(error):
                    again.append(work)
                    continue
                if work.unconfirmed:
                    log.warning("the task of a call may have been accepted, but cannot be followed: %s", error)
                for future in work.futures:
                    self._finish(future, error=error)
        self._start_wait(ids)
        self._unsent[:0] = again
        if again:
            await asyncio.sleep(RECONNECT_DELAY_S)

    async def _send(self, batch: list[Work]) -> list[Json]:
        """Return an item with an id or an error for each element of the batch."""
        if batch[0].is_job:
            return [{"id": (await self.client._submit_job(self._queue, batch[0].definition)).id}]
        request = {"queue": self._queue, "tasks": [work.definition for work in batch]}
        return list((await self.client._call("task.submit", request))["items"])

    def _adopt(self, work: Work, id: str) -> set[str]:
        """Give the futures their tasks, and return the ids to wait for."""
        ids = set()
        for number, future in enumerate(work.futures, 1):
            future.task = Task(self.client, {"id": f"{id}[{number}]" if work.is_job else id, "state": "waiting"})
            if future in self._open:
                self._by_id[future.task.id] = future
                ids.add(future.task.id)
            else:  # cancelled during the submission
                self._to_cancel.append(future.task.id)
        return ids

    # ---- waiting ----

    def _start_wait(self, ids: set[str]) -> None:
        # Over HTTP, each wait is a connection. Absorbing the waits that are not much larger keeps their number
        # logarithmic, and restarts the wait for a task only a logarithmic number of times.
        while self._waits and len(self._waits[-1][0]) <= 2 * len(ids):
            absorbed, activity = self._waits.pop()
            activity.cancel()
            ids |= absorbed
        if ids:
            self._waits.append((ids, self._spawn(self._wait(ids))))

    async def _wait(self, ids: set[str]) -> None:
        try:
            async for item in self.client._await_ends(ids):
                if item["id"] in self._by_id:
                    self._spawn(self._complete(self._by_id.pop(item["id"]), item))
        except Exception as error:
            for id in ids & self._by_id.keys():
                self._finish(self._by_id.pop(id), error=error)
            ids.clear()

    async def _complete(self, future: Future[Any], item: Json) -> None:
        assert future.task
        task = future.task
        try:
            task.info = check_item(item)
            data = decode(item, "result")
            if not data and "result_withheld_bytes" in item:
                async with self._downloads:
                    data = await task._read_result_data()
            if not data and "files_bytes" in item:
                async with self._downloads:
                    data = (await task.files.aio()).get(VALUES_FILE)
            if not data and task.ok:
                problem = RemoteError(f"task {task.id}: the process exited with code 0 before the function returned")
                problem.id = task.id
                raise problem
            if not data:
                raise make_failure(task)
            is_job, unsent_modules = self._open.get(future, (False, []))
            values, error = _load_outcome(task, data, unsent_modules)
        except Exception as failure:
            self._finish(future, error=failure)
            return
        if is_job:
            self._finish(future, (values, error))
        else:
            self._finish(future, values[0] if values else None, error)

    def _finish(self, future: Future[Any], value: object = None, error: BaseException | None = None) -> None:
        self._changed.set()
        # For a cancelled future, this also wakes concurrent.futures.wait().
        if self._open.pop(future, None) is None or not future.set_running_or_notify_cancel():
            return
        if error is None:
            future.set_result(value)
        else:
            future.set_exception(error)

    # ---- cancelling ----

    def _on_done(self, future: concurrent.futures.Future[Any]) -> None:
        if future.cancelled():
            self._post(self._forget, future)

    def _forget(self, future: Future[Any]) -> None:
        if future.task and self._by_id.pop(future.task.id, None):
            self._to_cancel.append(future.task.id)
        self._finish(future)

    def _begin_closing(self, cancel_waiting: bool, cancel_all: bool) -> None:
        self._closing = True
        self._cancel_waiting |= cancel_waiting
        self._cancel_all |= cancel_all
        for future in list(self._open) if cancel_all else []:
            future.cancel()

    async def _cancel_waiting_futures(self) -> None:
        self._cancel_waiting = False
        ids = list(self._by_id)
        futures = [future for work in self._unsent for future in work.futures]
        try:
            items = (await self.client._call("task.get", {"ids": ids, "literal_ids": True}))["items"] if ids else []
        except Error as error:
            log.warning("cannot find the calls that have not started, so they are not cancelled: %s", error)
            items = []
        for id, item in zip(ids, items):
            if id in self._by_id and item.get("state") in ("waiting", "held", "blocked", "delayed"):
                futures.append(self._by_id[id])
        for future in futures:
            future.cancel()

    async def _cancel_tasks(self) -> None:
        ids, self._to_cancel = self._to_cancel, []
        request = {"ids": ids, "literal_ids": True, "brief": True, "reason": "its future was cancelled"}
        try:
            for item in (await self.client._call("task.cancel", request))["items"]:
                if item.get("error", {}).get("code") != "Ended":
                    check_item(item)
        except Error as error:
            if self._should_repeat(error):
                self._to_cancel += ids
                await asyncio.sleep(RECONNECT_DELAY_S)
                return
            log.warning("cannot cancel %d tasks, such as %s; use 'zkq cancel': %s", len(ids), ids[0], error)


def _load_outcome(task: Task, data: bytes, unsent_modules: list[str]) -> tuple[list[Any], BaseException | None]:
    """Return the values that the runner has written, and the exception of the call that followed them."""
    where = f"task {task.id} on worker {task.worker}"
    try:
        values, failure = pickle.loads(zlib.decompress(data))
    except Exception as problem:
        raise RemoteError(f"{where}: cannot load the returned value: {problem!r}") from problem
    if failure is None:
        return values, None
    pickled, message, trace = failure
    if unsent_modules:
        message += f" (these local modules are too large to be sent: {', '.join(unsent_modules)})"
    error: BaseException = RemoteError(f"{where}: {message}")
    setattr(error, "id", task.id)
    if pickled:
        try:
            error = pickle.loads(pickled)
        except Exception:
            pass  # the RemoteError has the name and the text of the exception
    if trace:
        error.__cause__ = RemoteTraceback(f"{where}\n{trace.rstrip()}")
    return values, error
