# SPDX-License-Identifier: Apache-2.0
"""Shared fixtures. All tests use one private cluster, and those that take "client" run on both transports."""
import os
import signal
import subprocess
import sys
import textwrap
import time
import uuid

import pytest

import zkq

SLOTS = 6
# Only a hang takes this long.
PATIENCE_S = 60
TEST_TIMEOUT_S = 600


def pytest_configure():
    # A background command of a shell ignores SIGINT, and the programs that the tests interrupt would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_collection_modifyitems(config, items):
    if not os.environ.get("ZKQ_TEST_ALL"):
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("slow")])
        items[:] = [item for item in items if not item.get_closest_marker("slow")]


@pytest.hookimpl(trylast=True)
def pytest_runtest_logreport(report):
    """Print the lines that tests/run shows and counts, as soon as a test has ended."""
    if report.failed:
        print(f"\nFAIL: python/{report.nodeid}\nrerun: src/python/tests/run BUILD '{report.nodeid}'", flush=True)
    elif report.skipped:
        print(f"\nSKIP: python/{report.nodeid}\nreason: {report.longrepr[2]}", flush=True)
    elif report.when == "call" and not sys.stdout.isatty():
        print(f"\nPASS: python/{report.nodeid}", flush=True)


@pytest.fixture(scope="session")
def cluster():
    with zkq.dev(slots=SLOTS) as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def fail_on_hang():
    """Fail a test that hangs, with a traceback that shows where."""
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail(f"timed out after {TEST_TIMEOUT_S} s"))
    signal.alarm(TEST_TIMEOUT_S)
    yield
    signal.alarm(0)


@pytest.fixture(autouse=True)
def clean_cluster(request):
    """Cancel the tasks that a test leaves behind, so that they take no slots from the next test."""
    yield
    if "cluster" in request.fixturenames:
        with zkq.Client(timeout=PATIENCE_S) as client:
            for task in client.tasks():
                task.cancel()


@pytest.fixture(scope="session", params=["libzkq", "http"])
def url(request, cluster):
    """The argument of Client() that selects the transport."""
    return cluster.url if request.param == "http" else None


@pytest.fixture(scope="session")
def client(url):
    with zkq.Client(url) as client:
        yield client


@pytest.fixture
def name():
    """A name that no other test uses."""
    return "t" + uuid.uuid4().hex[:12]


@pytest.fixture
def until():
    """A function that returns the value of a condition as soon as it is true."""

    def wait(condition):
        deadline = time.monotonic() + PATIENCE_S
        while not (value := condition()):
            assert time.monotonic() < deadline, "the condition has not become true"
            time.sleep(0.01)
        return value

    return wait


@pytest.fixture
def script(tmp_path, cluster):
    """A function that starts a Python program in tmp_path, with pipes for its output."""
    processes = []

    def start(source, *arguments):
        (tmp_path / "main.py").write_text(textwrap.dedent(source))
        command = [sys.executable, "main.py", *(argument or "" for argument in arguments)]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        processes.append(subprocess.Popen(command, cwd=tmp_path, text=True, **pipes))
        return processes[-1]

    yield start
    for process in processes:
        process.kill()
        process.communicate()
