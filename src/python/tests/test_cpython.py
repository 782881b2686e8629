# SPDX-License-Identifier: Apache-2.0
"""The generic executor tests of CPython 3.11 (Debian: libpython3.11-testsuite), applied to zkq.Executor.

The other classes of that module do not apply: they test the Future class alone, private attributes of the thread and
process pools, or a broken pool. Here, a crash or a failing initializer affects only the calls of its own task.
"""
import functools
import os
import unittest

import pytest

import zkq

pytestmark = pytest.mark.slow

GENERIC = ("AsCompletedTests", "ExecutorShutdownTest", "ExecutorTest", "InitializerMixin", "WaitTests")
OWN_PROGRAM = "its program imports the executor class from concurrent.futures; see test_process.py instead"
EXCLUDED = {
    "test_cancel_futures": "it assumes that a call starts before an immediate shutdown; see test_executor.py instead",
    "test_hang_gh83386": OWN_PROGRAM,
    "test_interpreter_shutdown": OWN_PROGRAM,
    "test_submit_after_interpreter_shutdown": OWN_PROGRAM,
}


def list_tests():
    if not os.environ.get("ZKQ_TEST_ALL"):
        return []
    try:
        import test.test_concurrent_futures as suite

        classes = [getattr(suite, name) for name in GENERIC]
    except (ImportError, AttributeError):
        return [pytest.param(None, None, marks=pytest.mark.skip("libpython3.11-testsuite is not installed"))]
    return [
        pytest.param(mixin, name, id=name, marks=[pytest.mark.skip(EXCLUDED[name])] if name in EXCLUDED else [])
        for mixin in classes
        for name in vars(mixin)
        if name.startswith("test_")
    ]


@pytest.mark.parametrize("mixin, method", list_tests())
def test_cpython(client, mixin, method):
    from test.test_concurrent_futures import ExecutorMixin

    attributes = {"executor_type": staticmethod(functools.partial(zkq.Executor, client=client))}
    type("Case", (mixin, ExecutorMixin, unittest.TestCase), attributes)(method).debug()
