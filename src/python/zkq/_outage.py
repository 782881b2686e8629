# SPDX-License-Identifier: Apache-2.0
"""Decides which errors are temporary, and how delays are reported. Waits, downloads and all adapters use this rule."""
from __future__ import annotations

import logging
import math
import random
import time
from typing import TYPE_CHECKING, Awaitable, Callable, TypeVar

from ._async import sleep
from ._errors import Error, OutcomeUnknown, OutputIncomplete, QueueFull, Timeout, Unreachable, escape

if TYPE_CHECKING:
    from ._client import Client
    from ._task import Task

T = TypeVar("T")

# The pause doubles, so that a restart costs little time and an overloaded server can recover.
PAUSE_MIN_S, PAUSE_MAX_S = 0.1, 5.0
# An outage interrupts all operations of a client, which warns about each class of errors only once in this time.
WARNING_INTERVAL_S = 60
# Most tasks start before the first explanation. Later ones are rarer, because each reads the state of the cluster.
EXPLAIN_MIN_S, EXPLAIN_MAX_S = 3.0, 30.0

log = logging.getLogger("zkq")


def is_temporary(error: BaseException) -> bool:
    """Return whether the same request may succeed later. It must be idempotent, because it may have taken effect."""
    if isinstance(error, OutputIncomplete):
        return error.retry_safe
    return isinstance(error, (OutcomeUnknown, QueueFull, Timeout, Unreachable))


class Backoff:
    """The pauses between the tries of one operation. deadline is a value of time.monotonic(), or None for no limit."""

    def __init__(self, client: Client, deadline: float | None = None) -> None:
        self._client = client
        self._deadline = math.inf if deadline is None else deadline
        self._pause_s = PAUSE_MIN_S

    def reset(self) -> None:
        """Return to the shortest pause, because the operation has made progress."""
        self._pause_s = PAUSE_MIN_S

    async def pause(self, action: str, error: Exception) -> None:
        """Warn "cannot ACTION", and wait for the next try. Raise the error if it is permanent or the time is up."""
        now = time.monotonic()
        if not is_temporary(error) or now >= self._deadline:
            raise error
        if now >= self._client._next_warnings.get(type(error), now):
            self._client._next_warnings[type(error)] = now + WARNING_INTERVAL_S
            log.warning("cannot %s at present, and will try again: %s", action, error)
        # The global generator belongs to the program, which may have seeded it.
        await sleep(min(self._pause_s * random.SystemRandom().uniform(0.5, 1), self._deadline - now))
        self._pause_s = min(2 * self._pause_s, PAUSE_MAX_S)


async def repeat(client: Client, action: str, attempt: Callable[[], Awaitable[T]], deadline: float | None = None) -> T:
    """Return the result of an idempotent operation, which is repeated after temporary errors; see Backoff."""
    backoff = Backoff(client, deadline)
    while True:
        try:
            return await attempt()
        except Error as error:
            await backoff.pause(action, error)


async def explain_wait(task: Task) -> str | None:
    """Return why a task is not running, or None if it runs, has ended or cannot be read. Leaves task.info alone."""

    async def explain() -> str | None:
        if (await task._call("task.get"))["state"] not in ("waiting", "held", "blocked", "delayed"):
            return None
        item = await task._call("task.explain", brief=True)
        if not item.get("notice") and not (item.get("reason_code") and item.get("remedy")):
            return None
        return escape(item.get("notice") or f"{item['state']}: {item['remedy']}")

    try:
        return await repeat(task._client, f"read the state of task {task.id}", explain)
    except Error:
        return None  # the wait for the task reports a permanent error


async def report_waiting(task: Task, report: Callable[[str], object]) -> None:
    """Report each new reason why a task waits, until a wait for it has ended or the client is closed.

    This also warns of an outage of ZooKeeper, through which libzkq waits silently.
    """
    pause_s, reported = EXPLAIN_MIN_S, None
    await sleep(pause_s)
    while not task.ended and task._client._finalizer.alive:
        reason = await explain_wait(task)
        if reason and reason != reported:
            report(f"task {task.id}: {reason}")
        pause_s, reported = min(2 * pause_s, EXPLAIN_MAX_S), reason
        await sleep(pause_s)
