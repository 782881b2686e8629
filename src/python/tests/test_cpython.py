# SPDX-License-Identifier: Apache-2.0
"""The generic executor tests of CPython 3.11 (Debian: libpython3.11-testsuite), applied to zkq.Executor.

The other classes of that module do not apply: they test the Future class alone, private attributes of the thread and
process pools, or a broken pool. Here, a crash or a failing initializer affects only the calls of its own task, so the
deadlock tests get an error of zkq instead of BrokenProcessPool.
"""
import os
import sys
import unittest

import pytest

import zkq

pytestmark = pytest.mark.slow

GENERIC = "AsCompletedTests ExecutorDeadlockTest ExecutorShutdownTest ExecutorTest InitializerMixin WaitTests".split()
OWN_PROGRAM = "its program imports the executor class from concurrent.futures; see test_process.py instead"
EXCLUDED = {
    "test_cancel_futures": "it assumes that a call starts before an immediate shutdown; see test_executor.py instead",
    "test_hang_gh83386": OWN_PROGRAM,
    "test_interpreter_shutdown": OWN_PROGRAM,
    "test_shutdown_deadlock_pickle": "it uses a private attribute; see test_executor.py instead",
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
def test_cpython(client, monkeypatch, mixin, method):
    import test.test_concurrent_futures as suite

    def make_executor(*args, mp_context=None, **options):
        return zkq.Executor(*args, client=client, **options)

    monkeypatch.setattr(sys, "stderr", sys.stderr)  # the tests replace it
    monkeypatch.setattr(suite, "BrokenProcessPool", (zkq.RemoteError, zkq.TaskFailed))
    attributes = {"executor_type": staticmethod(make_executor), "get_context": lambda self: None}
    if "result_pickle" in method:  # the manual lists this difference
        attributes["_check_crash"] = lambda self, _, *call: mixin._check_crash(self, suite.BrokenProcessPool, *call)
    type("Case", (mixin, suite.ExecutorMixin, unittest.TestCase), attributes)(method).debug()
