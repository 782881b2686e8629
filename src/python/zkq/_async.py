# SPDX-License-Identifier: Apache-2.0
"""Gives each operation a plain form and an await form.

An operation is written once, as a coroutine. Its plain form runs the coroutine in blocking mode, in which the few
places that wait block the thread instead of suspending. So the plain form needs no event loop, also works inside a
running one (as in Jupyter), and is interrupted by Ctrl-C like any other blocking function.
"""
from __future__ import annotations

import asyncio
import functools
import time
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, AsyncGenerator, Awaitable, Callable, Coroutine, Generic, Iterator, TypeVar, cast

T = TypeVar("T")

blocking: ContextVar[bool] = ContextVar("zkq.blocking", default=False)


def run_blocking(awaitable: Awaitable[T]) -> T:
    """Run an operation to its end on the calling thread."""
    token = blocking.set(True)
    try:
        awaitable.__await__().send(None)
    except StopIteration as stop:
        return cast(T, stop.value)
    finally:
        blocking.reset(token)
    raise AssertionError("an operation was suspended in blocking mode")


async def sleep(seconds: float) -> None:
    """Pause the operation, in either mode."""
    if blocking.get():
        time.sleep(seconds)
    else:
        await asyncio.sleep(seconds)


class Stream(Generic[T]):
    """Items that arrive over time. Iterate once, with "for" or "async for". Leaving the loop ends the call."""

    def __init__(self, items: AsyncGenerator[T, None]) -> None:
        self._items = items

    def __aiter__(self) -> AsyncGenerator[T, None]:
        return self._items

    def __iter__(self) -> Iterator[T]:
        try:
            while True:
                yield run_blocking(self._items.__anext__())
        except StopAsyncIteration:
            return
        finally:
            run_blocking(self._items.aclose())


if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec

    P = ParamSpec("P")

    class BoundOperation(Generic[P, T]):
        def __call__(self, *args: P.args, **kwargs: P.kwargs) -> T:
            ...

        def aio(self, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, T]:
            ...


def operation(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> BoundOperation[P, T]:
    """Turn a coroutine method into a blocking method whose attribute aio is the await form."""
    return cast("BoundOperation[P, T]", _Operation(method))


class _Operation:
    def __init__(self, method: Callable[..., Any]) -> None:
        self._method = method
        functools.update_wrapper(self, method)

    def __get__(self, instance: object, owner: type | None = None) -> Callable[..., Any]:
        method = self._method.__get__(instance, owner)

        @functools.wraps(method)
        def plain(*args: Any, **kwargs: Any) -> Any:
            return run_blocking(method(*args, **kwargs))

        setattr(plain, "aio", method)
        return plain
