# SPDX-License-Identifier: Apache-2.0
"""Executor: runs Python functions as tasks. _payload.py packs the calls, and _tracker.py follows their tasks."""
from __future__ import annotations

import atexit
import concurrent.futures
import functools
import math
import os
import re
import sys
import threading
import time
import uuid
import weakref
from typing import Any, Callable, Iterable, Iterator, TypeVar

from . import _archive, _payload, _runner
from ._client import INTERRUPTIONS, Client
from ._definition import encode, make_job, make_task, to_request
from ._errors import Json, TooLarge
from ._tracker import Future, Tracker, Work

T = TypeVar("T")

# Several chunks for each slot even out calls of different length. multiprocessing.Pool.map() uses the same number.
CHUNKS_PER_SLOT = 4
# A chunk costs the start of an interpreter, about 0.1 s. This many are cheap, and can use workers that join later.
CHUNKS_MIN = 16
NAME_MAX = 32  # characters of a function's name; at most 128 bytes, which is the limit of a task's name
# The executor sets these fields itself, or they would not work for many tasks.
RESERVED = {"argv", "command", "cwd", "idempotency_key", "restart", "return", "script", "shell", "stdin"}
RESERVED |= {"argv_base64", "files_base64", "noop", "stdin_base64"}
# Arguments: the runner, the client's version, the function's name, and the interpreters to try. The name only makes the
# calls of each function a separate command, for which the workers count failures separately.
LAUNCHER = (
    'r=$0 v=$1; shift 2; for p; do command -v "$p" >/dev/null && exec "$p" -B "$r" "$v"; done; '
    'echo "no Python interpreter found; tried: $*" >&2; exit 127'
)


class Executor(concurrent.futures.Executor):
    """A concurrent.futures.Executor that runs each call, or each chunk of map(), as a task in a new Python process.

    Args:
        max_workers: the most tasks of this executor that run at once. The default is no limit.
        client: the connection to use. The default is a Client() that all executors share.
        queue: the queue for the tasks.
        python: the interpreter on the workers, which must have the same minor version as this one. The default is the
            path of this interpreter if it exists there, and otherwise python3.N or python3 in the worker's PATH.
        initializer: a function that each process calls with initargs before its calls.
        options: as for Client.submit(), such as cpus, mem, env, time_limit, retries or send.

    Functions and local modules are sent with the tasks, and installed packages are not. Values come back as pickles,
    so the workers are trusted to run code in this process.
    """

    def __init__(
        self,
        max_workers: int | None = None,
        *,
        client: Client | None = None,
        queue: str = "default",
        python: str | os.PathLike[str] | None = None,
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[Any] = (),
        **options: Any,
    ) -> None:
        if max_workers is not None and max_workers <= 0:
            raise ValueError("max_workers must be greater than 0")
        _payload.import_cloudpickle()
        options = to_request(options)
        if RESERVED & options.keys():
            raise TypeError(f"an Executor does not accept {', '.join(sorted(RESERVED & options.keys()))}")
        for stream in "stdout", "stderr":
            if not re.search(r"\{id\}|%j|^/dev/null$", str(options.get(stream, os.devnull)).replace("%%", "_")):
                raise ValueError(f"{stream}: all calls would overwrite the same file; put {{id}} into its name")
        send, files = options.pop("send", []), options.pop("files", {})
        self._read_files = functools.partial(_archive.collect, send, files, os.getcwd() if send else ".")
        self._read_files()  # reports a missing file early
        if max_workers:
            options["limits"] = {**options.get("limits", {}), f"python-{uuid.uuid4().hex[:12]}": max_workers}
        default_pythons = [sys.executable, "python%d.%d" % sys.version_info[:2], "python3"]
        self._pythons = [os.fspath(python)] if python else default_pythons
        self._template = make_task({**options, "command": self._make_command(""), "return": _runner.VALUES_FILE})
        self._max_workers, self._queue = max_workers, queue
        self._client = client or _get_default_client()
        self._client.call("task.submit", tasks=[self._template], queue=queue, dry_run=True)  # validates the options
        self._setup = initializer and functools.partial(initializer, *initargs)
        self._tracker: Tracker | None = None
        self._shut_down = False

    def submit(self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        """Schedule fn(*args, **kwargs), and return its future without waiting for the cluster.

        The call is pickled immediately. TooLarge is raised if it exceeds 64 KiB after compression.
        """
        modules: set[str] = set()
        data = _payload.pickle_calls((self._setup, fn, [args], kwargs), modules)
        task, unsent_modules = self._make_task(fn, modules)
        future: Future[T] = Future()
        self._add(Work({**task, "stdin_base64": encode(data)}, [future], unsent_modules))
        return future

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int | None = None,
    ) -> Iterator[T]:
        """Like the built-in map(), but submit all calls now, as one job with a task for each chunk of calls.

        By default, there are four chunks for each slot of the queue, and at least 16. A chunk that is too large for a
        task is split. The iterator raises the exception of the first call that fails, or TimeoutError after timeout
        seconds; the remaining chunks are then cancelled.
        """
        if chunksize is not None and chunksize < 1:
            raise ValueError("chunksize must be >= 1.")
        self._check_open()
        deadline = None if timeout is None else time.monotonic() + timeout
        calls = list(zip(*iterables))
        if not calls:
            return iter(())
        size = chunksize or self._choose_chunksize(len(calls))
        modules: set[str] = set()
        chunks = []
        for first in range(0, len(calls), size):
            chunks += self._pickle_chunk(fn, calls[first : first + size], modules)
        defaults, unsent_modules = self._make_task(fn, modules)
        members = [{"name": defaults["name"], "stdin_base64": encode(data)} for data in chunks]
        futures: list[Future[Any]] = [Future() for _ in members]
        self._add(Work(make_job(members, defaults), futures, unsent_modules))
        return _iterate_results(futures[::-1], deadline)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Accept no more calls. cancel_futures cancels those that have not started; Ctrl-C cancels all."""
        with _lock:
            self._shut_down = True
            tracker = self._tracker if self._tracker in _trackers else None
        if tracker:
            tracker.close(cancel_waiting=cancel_futures)
            if wait:
                _join(tracker)

    def __enter__(self) -> Executor:
        return self

    def __exit__(self, kind: type[BaseException] | None, *details: object) -> None:
        # In a process pool, Ctrl-C also reaches the workers.
        if kind and issubclass(kind, INTERRUPTIONS) and self._tracker and self._tracker in _trackers:
            self._tracker.close(cancel_all=True)
        self.shutdown()

    def _check_open(self) -> None:
        if self._shut_down:
            raise RuntimeError("cannot schedule new futures after shutdown")
        if _exiting:
            raise RuntimeError("cannot schedule new futures after interpreter shutdown")

    def _add(self, work: Work) -> None:
        with _lock:
            self._check_open()
            if self._tracker is None or self._tracker not in _trackers:  # at first, after fork() or cancel_calls()
                self._tracker = Tracker(self._client, self._queue)
                _trackers.add(self._tracker)
                weakref.finalize(self, _close_abandoned, self._tracker)
            self._tracker.add(work)

    def _make_command(self, name: str) -> list[str]:
        return ["/bin/sh", "-c", LAUNCHER, _payload.RUNNER, _runner.get_version(), name, *self._pythons]

    def _make_task(self, fn: Callable[..., Any], modules: set[str]) -> tuple[Json, list[str]]:
        """Return a task without its input, and the local modules that it lacks."""
        archive, unsent_modules = _payload.pack_files(modules, self._read_files())
        name = str(getattr(getattr(fn, "func", fn), "__name__", type(fn).__name__))[:NAME_MAX]
        task = {"name": name, **self._template, "argv": self._make_command(name), "files_base64": archive}
        return task, unsent_modules

    def _pickle_chunk(self, fn: Callable[..., Any], calls: list[tuple[Any, ...]], modules: set[str]) -> list[bytes]:
        """Return the input for one task, or for several if the calls do not fit into one."""
        try:
            return [_payload.pickle_calls((self._setup, fn, calls, {}), modules)]
        except TooLarge:
            if len(calls) == 1:
                raise
        half = len(calls) // 2
        return self._pickle_chunk(fn, calls[:half], modules) + self._pickle_chunk(fn, calls[half:], modules)

    def _choose_chunksize(self, count: int) -> int:
        if count <= CHUNKS_MIN:
            return 1
        slots = self._max_workers or self._client.call("queue.list", queue=self._queue)["items"][0].get("slots", 0)
        return math.ceil(count / max(CHUNKS_MIN, CHUNKS_PER_SLOT * slots))


_default_clients: weakref.WeakValueDictionary[frozenset[tuple[str, str]], Client] = weakref.WeakValueDictionary()


def _get_default_client() -> Client:
    """Return a shared client for the current environment. It stays open while an executor or a future uses it."""
    key = frozenset(item for item in os.environ.items() if item[0].startswith("ZKQ_"))
    return _default_clients.get(key) or _default_clients.setdefault(key, Client())


def _iterate_results(futures: list[Future[Any]], deadline: float | None) -> Iterator[Any]:
    """Yield the values of the chunks, whose futures are in reverse order. Keep no reference to what was yielded."""
    try:
        while futures:
            values, error = futures[-1].result(None if deadline is None else deadline - time.monotonic())
            futures.pop()
            values.reverse()
            while values:
                yield values.pop()
            if error is not None:
                raise error
    finally:
        for future in futures:
            future.cancel()


# ---- the end of the program, and fork ----

_trackers: weakref.WeakSet[Tracker] = weakref.WeakSet()  # those of this process
_lock = threading.RLock()  # orders submissions and shutdowns
_exiting = False


def cancel_calls(uses: Callable[[Client], bool]) -> None:
    """Cancel the calls of the executors whose client meets the condition, and wait until that is done."""
    with _lock:
        trackers = [tracker for tracker in _trackers if uses(tracker.client)]
        _trackers.difference_update(trackers)  # a later call gets a new tracker
    for tracker in trackers:
        tracker.close(cancel_all=True)
    for tracker in trackers:
        tracker.join()


def _join(tracker: Tracker) -> None:
    try:
        tracker.join()
    except KeyboardInterrupt:
        tracker.close(cancel_all=True)
        tracker.join()
        raise


def _close_abandoned(tracker: Tracker) -> None:
    if tracker in _trackers:
        tracker.close()


def _finish_at_exit() -> None:
    """Wait for all calls, as the standard executors do, or cancel them if Ctrl-C has ended the program."""
    global _exiting
    with _lock:
        _exiting = True
        trackers = list(_trackers)
    interrupted = isinstance(getattr(sys, "last_value", None), KeyboardInterrupt)
    for tracker in trackers:
        tracker.close(cancel_all=interrupted)
    for tracker in trackers:
        _join(tracker)


def _forget_parent() -> None:
    global _lock
    _lock = threading.RLock()
    _trackers.clear()


# The standard executors use this hook too. Unlike atexit, it runs while threads can still be started.
getattr(threading, "_register_atexit", atexit.register)(_finish_at_exit)
os.register_at_fork(after_in_child=_forget_parent)
