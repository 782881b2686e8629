# SPDX-License-Identifier: Apache-2.0
"""What the user of an Executor holds: the Future of submit(), the iterator of map(), and the task of a call."""
from __future__ import annotations

import concurrent.futures
import threading
import time
from typing import Any, AsyncGenerator, Callable, Iterator, Sequence, TypeVar

from ._task import Task
from ._transport import SIGNAL_CHECK_S

T = TypeVar("T")


class CallTask(Task):
    """The task of a call. If the call was part of a batch and has ended, the output is only that of the call."""

    _output: Sequence[bytes] = ()  # standard output and standard error

    async def _download(self, stream: str, follow: bool = False) -> AsyncGenerator[bytes, None]:
        if self._output and stream in ("stdout", "stderr", "both"):
            yield b"".join(data for name, data in zip(("stdout", "stderr"), self._output) if stream in (name, "both"))
        else:
            async for piece in super()._download(stream, follow):
                yield piece


class Future(concurrent.futures.Future[T]):
    """The future of Executor.submit(). Unlike in a process pool, cancel() also stops a call that is running.

    Attributes:
        task: the Task that runs the call, or None while the executor holds the call back.
    """

    task: Task | None = None
    _explain_delay: Callable[[], str]

    def running(self) -> bool:
        """Ask the cluster whether a worker is running the call or its batch."""
        task = None if self.done() else self.task
        # refresh() could replace the result that the tracker has just stored with an older state.
        return task is not None and task._client.task(task.id).state == "running"

    def reason(self) -> str | None:
        """Return why the call waits, or None if it is running or done. May ask the cluster."""
        task = self.task
        if self.done():
            return None
        if task is None or task.ended:
            return self._explain_delay()
        info = task.explain()
        if info["state"] == "running":
            return None
        return "; ".join(filter(None, [info.get("reason") or info["state"], info.get("remedy")]))

    def _set_task(self, index: int, task: Task | None) -> None:
        self.task = task

    def _set_outcome(self, index: int, value: Any, error: BaseException | None) -> None:
        # For a cancelled future, this also wakes concurrent.futures.wait().
        if not self.set_running_or_notify_cancel():
            return
        if error is None:
            self.set_result(value)
        else:
            self.set_exception(error)

    def _set_cancelled(self, index: int) -> None:
        self.cancel()
        self.set_running_or_notify_cancel()


class Outcomes:
    """Receives the outcomes of map(). A future for each call would cost more than a short call does."""

    def __init__(self, count: int) -> None:
        self.tasks: list[Task | None] = [None] * count
        self._outcomes: dict[int, tuple[Any, BaseException | None]] = {}
        self._arrived = threading.Event()

    def _set_task(self, index: int, task: Task | None) -> None:
        self.tasks[index] = task

    def _set_outcome(self, index: int, value: Any, error: BaseException | None) -> None:
        self._outcomes[index] = value, error
        if not self._arrived.is_set():
            self._arrived.set()

    def _set_cancelled(self, index: int) -> None:
        self._set_outcome(index, None, concurrent.futures.CancelledError())

    def take(self, index: int, deadline: float) -> Any:
        """Wait for a call, and return its value or raise its exception. Keep no reference to either."""
        while index not in self._outcomes:
            if time.monotonic() >= deadline:
                raise concurrent.futures.TimeoutError
            self._arrived.wait(min(deadline - time.monotonic(), SIGNAL_CHECK_S))
            self._arrived.clear()
        value, error = self._outcomes.pop(index)
        if error is not None:
            raise error
        return value


class Results(Iterator[T]):
    """The iterator of Executor.map().

    Attributes:
        tasks: for each call, what Future.task would be.
    """

    def __init__(self, outcomes: Outcomes, deadline: float, cancel: Callable[[], None]) -> None:
        def generate() -> Any:
            try:
                for index in range(len(outcomes.tasks)):
                    yield outcomes.take(index, deadline)
            finally:
                cancel()

        self.tasks, self._values, self._cancel = outcomes.tasks, generate(), cancel

    def __next__(self) -> T:
        value: T = next(self._values)
        return value

    def close(self) -> None:
        """Cancel the remaining calls."""
        self._values.close()
        self._cancel()
