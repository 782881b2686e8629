# SPDX-License-Identifier: Apache-2.0
"""What the user of an Executor holds: the Future of submit(), the iterator of map(), and the task of a call."""
from __future__ import annotations

import concurrent.futures
import itertools
import threading
import time
from typing import TYPE_CHECKING, Any, AsyncGenerator, Callable, Final, Iterator, Sequence, TypeVar

from ._download import Download
from ._task import Task
from ._transport import SIGNAL_CHECK_S

if TYPE_CHECKING:
    from ._tracker import Tracker

T = TypeVar("T")

STREAMS: Final = "stdout", "stderr"


class CallTask(Task):
    """The task of a call. Once a call in a batch has ended or overrun, the output is only that of the call."""

    _output: Sequence[bytes] = ()  # for each of the STREAMS
    _offsets: Sequence[int] = ()  # where the output continues in the streams of the task, if it is incomplete

    @property
    def ended(self) -> bool:
        """Whether the call has ended. Its task may still run another call."""
        return bool(self._output and not self._offsets) or super().ended

    def _warn_of_left_files(self) -> None:
        """The call that has left them raises an exception instead."""

    async def _download(self, stream: str, follow: bool = False) -> AsyncGenerator[bytes, None]:
        if self._output and stream != "result":
            yield b"".join(data for name, data in zip(STREAMS, self._output) if stream in (name, "both"))
            if not self._offsets:
                return
        async for piece in Download(self, stream, follow, dict(zip(STREAMS, self._offsets))).read():
            yield piece


class Future(concurrent.futures.Future[T]):
    """The future of Executor.submit().

    Attributes:
        task: the Task that runs the call, or None while the executor holds the call back.
    """

    task: Task | Any = None  # with None in its type, each use after the end of the call would need a check
    _tracker: Tracker

    def cancel(self) -> bool:
        """Cancel the call, even if it is running. Return False if it has ended, or shares a running process."""
        if not self.done() and not self._tracker.allow_cancel(self):
            return self.cancelled()
        try:
            return super().cancel()
        finally:
            self._tracker.cancel(self)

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
            return self._tracker.explain_delay()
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
        super().cancel()
        self.set_running_or_notify_cancel()


class Outcomes:
    """Receives the outcomes of map(). A future for each call would cost more than a short call does."""

    _tracker: Tracker | None = None

    def __init__(self) -> None:
        self.tasks: list[Task | None] = []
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

    def has(self, index: int) -> bool:
        """Return whether take() would not wait."""
        return index in self._outcomes

    def cancel(self) -> None:
        """Cancel the unfinished calls."""
        if self._tracker:
            self._tracker.cancel(self)

    def take(self, index: int, deadline: float) -> Any:
        """Wait for a call, and return its value or raise its exception. Keep no reference to either."""
        while not self.has(index):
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
        tasks: for each call, what Future.task would be. With buffersize, None once its value has been yielded.
    """

    def __init__(self, outcomes: Outcomes, deadline: float, window: int | None, add: Callable[[int], None]) -> None:
        """window is the most calls that are submitted ahead, or None if all have been. add submits up to so many."""

        def generate() -> Any:
            try:
                for index in itertools.count():
                    room = index + window - len(outcomes.tasks) if window else 0
                    # Calls that are added one at a time would each get a task.
                    if window and (2 * room >= window or not outcomes.has(index)):
                        add(room)
                    if index == len(outcomes.tasks):
                        return
                    yield outcomes.take(index, deadline)
                    if window:  # the input may be endless
                        outcomes.tasks[index] = None
            finally:
                outcomes.cancel()

        self.tasks, self._values, self._cancel = outcomes.tasks, generate(), outcomes.cancel

    def __next__(self) -> T:
        value: T = next(self._values)
        return value

    def close(self) -> None:
        """Cancel the remaining calls."""
        self._values.close()
        self._cancel()
