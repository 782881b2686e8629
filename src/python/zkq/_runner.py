# SPDX-License-Identifier: Apache-2.0
"""The program that runs a batch of calls of an Executor on a worker. It is sent as a file, and needs only Python.

usage: python3 zkq_runner.py VERSION

The input is CALLS_FILE, or else the compressed standard input. It has the large parts of the pickles, then a pickled
plan that refers to them by offset and size (see _batch.py), and then the size of the plan.

The outcome is VALUES_FILE, or $ZKQ_RESULT_FILE if it fits there after compression. A record is added after each call,
so that it survives a crash in the next one. A record has a HEADER, a pickled report and the pickled value. After a
regular end, the last record has the report for the whole batch.
"""
from __future__ import annotations

import importlib.machinery
import io
import mmap
import os
import pickle
import struct
import sys
import threading
import time
import types
import zlib
from typing import Any, Iterable, Optional, Tuple

# The pickled exception (None if it is not the function's own), a message and the traceback.
Failure = Tuple[Optional[bytes], str, str]

CALLS_FILE, VALUES_FILE = "zkq-calls", "zkq-values"
LOCAL_NAMES_FILE = "zkq-local"  # the names of all local modules of the client, including those that were not sent
HEADER = struct.Struct("<QQ")  # the sizes of the report and the value
PLAN_SIZE = struct.Struct("<Q")
RESULT_MAX = 4096  # the limit of $ZKQ_RESULT_FILE
COMPRESSIBLE_MAX = 64 << 10  # a larger outcome is unlikely to fit there
VALUES_BYTES_MAX = 256 << 20  # a batch starts no more calls at this size, which bounds the disk space of its result
MAPPED_MIN = 16 << 20  # smaller buffers are copied, because each mapping holds a file descriptor
FORWARD_INTERVAL_S = 0.2  # how long the output of a batch may be delayed
LEFT_FILES_MAX = 5  # the files that a warning names
EXIT_CALL_FAILED = 65  # EX_DATAERR, which is never blamed on the worker; see HEALTH in zkq-worker(8)
PROTOCOL = 5  # passes arrays without copying them
REPORT_PROTOCOL = 4  # older versions of Python can write it, which the report of a version mismatch needs
THREAD_VARIABLES = [f"{name}_NUM_THREADS" for name in "BLIS MKL NUMBA NUMEXPR OMP OPENBLAS RAYON".split()]
THREAD_VARIABLES += ["LOKY_MAX_CPU_COUNT", "POLARS_MAX_THREADS"]


def get_version() -> str:
    """Return what must be equal on both sides, because pickled functions contain bytecode."""
    return "%s-%d.%d" % (sys.implementation.name, *sys.version_info[:2])


class Chunks:
    """A file for a pickler, which keeps references to the data instead of copying it."""

    def __init__(self) -> None:
        self.parts: list[Any] = []

    def write(self, data: Any) -> None:
        self.parts.append(data.raw() if isinstance(data, pickle.PickleBuffer) else data)


def dump(value: object) -> list[Any]:
    """Pickle a value. Classes that came with the call are pickled by value, and match the client's originals."""
    import cloudpickle

    chunks = Chunks()
    cloudpickle.dump(value, chunks, PROTOCOL)
    return chunks.parts


def describe(error: BaseException, problem: str | None = None) -> Failure:
    """Return the failure for an exception. problem says what went wrong unless the function itself raised it."""
    import traceback

    frames = error.__traceback__.tb_next if error.__traceback__ else None
    trace = "".join(traceback.format_exception(type(error), error, frames))
    summary = f"{type(error).__name__}: {error}"
    if problem:
        return None, f"{problem}: {summary}", trace
    if isinstance(error, FileNotFoundError):
        trace += "The call ran on a worker. Use Executor(send=...) to send files, or cwd=... for a shared directory.\n"
    try:
        return b"".join(dump(error)), summary, trace
    except Exception:
        return None, f"the function raised an exception that cannot be pickled: {summary}", trace


class LoadError(Exception):
    """This machine cannot load a call. The argument is the Failure."""


def explain_load_error(error: Exception) -> LoadError:
    if type(error) is ModuleNotFoundError and error.name:
        remedy = "install it there, or select another interpreter with Executor(python=...)"
        return LoadError((None, f"{sys.executable} has no module {error.name!r}; {remedy}", describe(error)[2]))
    problem = "cannot load the function and its arguments"
    if isinstance(error, AttributeError) and "__main__" in str(error):
        problem += " (move functions with decorators such as lru_cache from the main script into a module)"
    return LoadError(describe(error, problem))


class LocalFinder:
    """Finds the client's local modules among the sent files, and never in an installed package of the same name."""

    def __init__(self, scratch: str) -> None:
        self._scratch = scratch
        with open(LOCAL_NAMES_FILE, encoding="utf-8") as file:
            self._names = set(file.read().split())

    def find_spec(self, name: str, path: object, target: object = None) -> importlib.machinery.ModuleSpec | None:
        if name not in self._names:
            return None
        sent = importlib.machinery.PathFinder.find_spec(name, [self._scratch])
        if sent is None:
            remedy = f"add 'import {name}' to the function, or name its file in Executor(send=...)"
            raise ModuleNotFoundError(f"the local module {name!r} was not sent to the worker; {remedy}")
        # A namespace package may have further parts that are installed.
        joined = importlib.machinery.PathFinder.find_spec(name)
        return joined if joined and not joined.origin and not sent.origin else sent


class Input:
    """The plan and the pickles of the batch."""

    def __init__(self) -> None:
        self._fd = os.open(CALLS_FILE, os.O_RDONLY) if os.path.exists(CALLS_FILE) else None
        if self._fd is None:
            self._data = memoryview(zlib.decompress(sys.stdin.buffer.read()))
        else:
            os.unlink(CALLS_FILE)
            self._data = memoryview(mmap.mmap(self._fd, 0, access=mmap.ACCESS_READ))
        end = len(self._data) - PLAN_SIZE.size
        self.plan: dict[str, Any] = pickle.loads(self._data[end - PLAN_SIZE.unpack(self._data[end:])[0] : end])

    def _copy_buffer(self, start: int, end: int) -> Any:
        """Return a private copy, because a call may change its arguments."""
        if self._fd is None or end - start < MAPPED_MIN:
            return bytearray(self._data[start:end])
        offset = start - start % mmap.ALLOCATIONGRANULARITY
        return memoryview(mmap.mmap(self._fd, end - offset, access=mmap.ACCESS_COPY, offset=offset))[start - offset :]

    def load(self, pickled: Any) -> list[Any]:
        """Return the objects of a _payload.Pickled. Raise LoadError."""
        count, parts, buffers = pickled
        try:
            stream = b"".join(part if isinstance(part, bytes) else self._data[part[0] : part[1]] for part in parts)
            unpickler = pickle.Unpickler(io.BytesIO(stream), buffers=(self._copy_buffer(*span) for span in buffers))
            return [unpickler.load() for _ in range(count)]
        except Exception as error:
            raise explain_load_error(error) from None


class Capture:
    """Records what each call writes to a file descriptor, and passes it on to the task's output."""

    def __init__(self, fd: int) -> None:
        path = f"zkq-output-{fd}"
        self._target = open(os.dup(fd), "wb")
        with open(path, "ab") as file:
            os.dup2(file.fileno(), fd)
        self._reader = open(path, "rb", buffering=0)
        os.unlink(path)
        self._lock = threading.RLock()
        self._parts: list[bytes] = []
        threading.Thread(target=self._forward_forever, daemon=True).start()

    def _forward_forever(self) -> None:
        while True:
            time.sleep(FORWARD_INTERVAL_S)
            self._forward()

    def _forward(self) -> None:
        with self._lock:
            data = self._reader.read()
            if data:
                self._parts.append(data)
                self._target.write(data)
                self._target.flush()

    def take(self) -> bytes:
        """Return the output since the last call of this method."""
        with self._lock:
            self._forward()
            parts, self._parts = self._parts, []
        return b"".join(parts)


class Caller:
    """Loads and makes calls, and runs the initializer before the first one."""

    def __init__(self, source: Input) -> None:
        self._source, self._setup = source, source.plan["setup"]
        self._directory, self._pid = os.getcwd(), os.getpid()
        self._globals: dict[int, dict[str, Any]] = {}
        self._attributes: list[tuple[type, str, Any]] = []
        self._mapped: tuple[Any, list[Any]] = None, []
        self.loaded_at = time.monotonic()
        self.status = 0

    def _initialize(self) -> None:
        initializer, (namespaces, classes) = self._source.load(self._setup)
        initializer()
        self._setup, self._globals, self._directory = None, namespaces, os.getcwd()
        self._attributes = [(kind, name, value) for kind in classes for name, value in vars(kind).items()]

    def _load(self, pickled: Any) -> list[Any]:
        objects = self._source.load(pickled)
        if self._source.plan["setup"]:
            # What is pickled by value comes with the client's variables, which the initializer may have changed here.
            for key, namespace in objects.pop()[0].items():
                namespace.update(self._globals.get(key, {}))
            for kind, name, value in self._attributes:
                if vars(kind).get(name) is not value and not callable(vars(kind).get(name)):
                    type.__setattr__(kind, name, value)
        return objects

    def _load_mapped(self, mapped: Any) -> list[Any]:
        """Load the function of map(). Only a plain function is reused, because a call may change an object."""
        if mapped == self._mapped[0]:
            return self._mapped[1]
        (function,) = self._load(mapped)
        if isinstance(function, types.FunctionType) and not function.__closure__:
            self._mapped = mapped, [function]
        return [function]

    def _exit_if_forked(self, error: BaseException | None = None) -> None:
        """End a child that a call has forked. It would repeat the rest of the batch, and add its own records."""
        if os.getpid() == self._pid:
            return
        if isinstance(error, SystemExit) and isinstance(code := error.code or 0, int):
            os._exit(code)
        if error is not None:
            sys.__excepthook__(type(error), error, error.__traceback__)
        os._exit(int(error is not None))

    def call(self, mapped: Any, pickled: Any, keywords: tuple[str, ...]) -> tuple[list[Any], Failure | None]:
        """Return the pickled value, or the failure. mapped is the function of map(), or None."""
        try:
            os.chdir(self._directory)
            if self._setup:
                self._initialize()
            function, *args = (self._load_mapped(mapped) if mapped else []) + self._load(pickled)
            self.loaded_at = time.monotonic()
            count = len(args) - len(keywords)
            value = function(*args[:count], **dict(zip(keywords, args[count:])))
        except LoadError as error:
            self.status = 1
            return [], error.args[0]
        except BaseException as error:
            self._exit_if_forked(error)
            self.status = EXIT_CALL_FAILED
            return [], describe(error)
        self._exit_if_forked()
        try:
            return dump(value), None
        except Exception as error:
            self.status = EXIT_CALL_FAILED
            return [], describe(error, "the function returned a value that cannot be pickled")


class Journal:
    """Writes the outcome."""

    def __init__(self) -> None:
        self.file = open(VALUES_FILE, "w+b")
        self._result_path = os.environ["ZKQ_RESULT_FILE"]  # a call may change the environment
        self._has_output = False

    def add(self, report: dict[str, Any], value: list[Any]) -> None:
        data = pickle.dumps(report, REPORT_PROTOCOL)
        self._has_output |= any(report.get("output", ()))
        self.file.writelines([HEADER.pack(len(data), sum(map(len, value))), data, *value])
        self.file.flush()

    def close(self, **report: Any) -> None:
        self.add({"last": True, **report}, [])
        with self.file, open(self._result_path, "wb", buffering=0) as result:
            # Output stays out of ZooKeeper, because the worker would not recognize a secret after compression.
            if self.file.tell() <= COMPRESSIBLE_MAX and not self._has_output:
                self.file.seek(0)
                data = zlib.compress(self.file.read())
                if len(data) <= RESULT_MAX and result.write(data) == len(data):
                    self.file.truncate(0)


def list_files(tops: Iterable[str]) -> set[tuple[str, int]]:
    """Return the paths and modification times of these files, and of the files below these directories."""
    found = set()
    for path in tops:
        try:
            if os.path.islink(path) or not os.path.isdir(path):
                found.add((os.path.normpath(path), os.lstat(path).st_mtime_ns))
            elif os.path.basename(path) != "__pycache__":
                found |= list_files(os.path.join(path, name) for name in os.listdir(path))
        except OSError:
            pass  # a thread or a child of the call may still be removing files
    return found


def collect_returned(patterns: list[str], directory: str, scratch: str) -> set[tuple[str, int]]:
    """Copy the files to return into the scratch directory, where the worker looks for them, and list them."""
    import glob
    import shutil

    os.chdir(directory)
    names = [name for pattern in patterns for name in glob.glob(pattern)]
    for name, _ in list_files(names) if directory != scratch else ():
        os.makedirs(os.path.dirname(os.path.join(scratch, name)), exist_ok=True)
        shutil.copy2(name, os.path.join(scratch, name))
    return list_files(os.path.join(scratch, name) for name in names)


def run_calls(source: Input, journal: Journal, captures: list[Capture]) -> tuple[int, float]:
    """Make calls until the batch has used its time. Return the exit code, and the seconds before the first call."""
    plan, caller = source.plan, Caller(source)
    began = started = time.monotonic()
    for number, call in enumerate(plan["calls"]):
        value, failure = caller.call(*call)
        if failure:
            print(failure[2] or failure[1], file=sys.stderr)
        now = time.monotonic()
        if number == 0:  # its imports are not part of the time of the calls
            started = caller.loaded_at
            startup = started - began
            deadline = min(began + plan["latest_start_s"], min(now, started + plan["warm_up_s"]) + plan["budget_s"])
        journal.add({"seconds": now - started, "failure": failure, "output": [one.take() for one in captures]}, value)
        del value
        started = now
        if now >= deadline or journal.file.tell() >= VALUES_BYTES_MAX:
            break
    return caller.status, startup


def refuse(journal: Journal, message: str) -> int:
    """Fail all calls, and return the exit code."""
    print(message, file=sys.stderr)
    journal.close(failure=(None, message, ""))
    return 1


def main(version: str) -> int:
    """Write the outcome. The exit code is not 0 after a failure, so that zkq reports it and can retry the task."""
    scratch, journal = os.getcwd(), Journal()
    if version != get_version():
        message = f"{sys.executable} is {get_version()}, but the client uses {version}"
        return refuse(journal, f"{message}; install that version, or select it with Executor(python=...)")
    source = Input()
    plan = source.plan
    for name in THREAD_VARIABLES:
        threads = os.environ.get("OMP_NUM_THREADS", "")
        os.environ.setdefault(name, threads if threads.isdigit() else str(max(1, int(float(os.environ["ZKQ_CPUS"])))))
    os.environ["ZKQ_ATTEMPT"] = str(int(os.environ["ZKQ_ATTEMPT"]) + plan["earlier_attempts"])
    if sys.path[0] != scratch:  # with PYTHONSAFEPATH
        sys.path.insert(0, scratch)
    sys.meta_path.insert(0, LocalFinder(scratch))
    known = list_files([scratch])
    captures = [Capture(1), Capture(2)] if len(plan["calls"]) > 1 else []
    directory = os.environ["PWD"] = plan["cwd"] or scratch
    try:
        os.chdir(directory)
    except OSError as error:
        return refuse(journal, f"cwd {directory}: {error.strerror}; it must be on a file system that the workers share")
    status, startup = run_calls(source, journal, captures)
    if plan["returns"]:
        known |= collect_returned(plan["returns"], directory, scratch)
    left = {os.path.relpath(path, scratch) for path, _ in list_files([scratch]) - known} - {VALUES_FILE}
    journal.close(startup=startup, left=sorted(left)[:LEFT_FILES_MAX])
    return status


if __name__ == "__main__":
    code = main(sys.argv[1])
    # A normal exit would wait for the threads that the function has left, and so delay its value.
    if sum(not thread.daemon for thread in threading.enumerate()) > 1:
        os._exit(code)
    sys.exit(code)
