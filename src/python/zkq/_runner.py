# SPDX-License-Identifier: Apache-2.0
"""The program that runs the calls of an Executor on a worker. It is sent with each task, and needs only Python.

usage: python3 zkq_runner.py VERSION

Standard input is a compressed pickle of (initializer or None, function, [args, ...], kwargs). The outcome is a
compressed pickle of (values, failure), where the values are those of the calls before the first failure. failure is
None or a tuple of the pickled exception (None if it is not the function's own), a message and the traceback.
"""
from __future__ import annotations

import os
import pickle
import sys
import zlib

RESULT_MAX = 4096  # the limit of $ZKQ_RESULT_FILE
VALUES_FILE = "zkq-values"  # the returned file for an outcome that exceeds RESULT_MAX
EXIT_CALL_FAILED = 65  # EX_DATAERR, which is never blamed on the worker; see HEALTH in zkq-worker(8)
PROTOCOL = 4  # all versions of Python can read it, which the report of a version mismatch needs


def get_version() -> str:
    """Return what must be equal on both sides, because pickled functions contain bytecode."""
    return "%s-%d.%d" % (sys.implementation.name, *sys.version_info[:2])


def dump(value: object) -> bytes:
    """Pickle a value. Classes that came with the call are pickled by value, and match the client's originals."""
    import cloudpickle

    data: bytes = cloudpickle.dumps(value, PROTOCOL)
    return data


def describe(error: BaseException, problem: str | None = None) -> tuple[bytes | None, str, str]:
    """Return the failure for an exception. problem says what went wrong unless the function itself raised it."""
    import traceback

    frames = error.__traceback__.tb_next if error.__traceback__ else None
    trace = "".join(traceback.format_exception(type(error), error, frames))
    summary = f"{type(error).__name__}: {error}"
    if problem:
        return None, f"{problem}: {summary}", trace
    try:
        return dump(error), summary, trace
    except Exception:
        return None, f"the function raised an exception that cannot be pickled: {summary}", trace


def run(version: str) -> tuple[list[object], tuple[bytes | None, str, str] | None, int]:
    """Load and run the calls. Return their outcome, and the exit code: 1 if this machine cannot load them."""
    if version != get_version():
        message = f"{sys.executable} is {get_version()}, but the client uses {version}"
        return [], (None, f"{message}; install that version, or select it with Executor(python=...)", ""), 1
    try:
        initializer, function, calls, kwargs = pickle.loads(zlib.decompress(sys.stdin.buffer.read()))
    except ModuleNotFoundError as error:
        remedy = "install it there, or select another interpreter with Executor(python=...)"
        return [], (None, f"{sys.executable} has no module {error.name!r}; {remedy}", describe(error)[2]), 1
    except Exception as error:
        problem = "cannot load the function and its arguments"
        if isinstance(error, AttributeError) and "__main__" in str(error):
            problem += " (move functions with decorators such as lru_cache from the main script into a module)"
        return [], describe(error, problem), 1
    values: list[object] = []
    try:
        if initializer:
            initializer()
        for args in calls:
            values.append(function(*args, **kwargs))
    except BaseException as error:
        return values, describe(error), EXIT_CALL_FAILED
    return values, None, 0


def main() -> int:
    """Write the outcome. The exit code is not 0 after a failure, so that zkq reports it and can retry the task."""
    # The function may change the directory and the environment.
    values_path, result_path = os.path.abspath(VALUES_FILE), os.environ["ZKQ_RESULT_FILE"]
    open(values_path, "wb").close()  # a task fails if a file to return is missing
    values, failure, status = run(sys.argv[1])
    try:
        data = dump((values, failure)) if values else pickle.dumps((values, failure), PROTOCOL)
    except Exception as error:
        failure = describe(error, "the function returned a value that cannot be pickled")
        data, status = pickle.dumps(([], failure), PROTOCOL), EXIT_CALL_FAILED
    data = zlib.compress(data, 1)
    with open(result_path if len(data) <= RESULT_MAX else values_path, "wb") as file:
        file.write(data)
    if failure:
        print(failure[2] or failure[1], file=sys.stderr)
    return status


if __name__ == "__main__":
    status = main()
    # A normal exit would wait for the threads that the function has left, and so delay its value.
    threading = sys.modules.get("threading")
    if threading and sum(not thread.daemon for thread in threading.enumerate()) > 1:
        try:
            sys.stdout.flush()
            sys.stderr.flush()
        finally:
            os._exit(status)
    sys.exit(status)
