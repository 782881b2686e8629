# SPDX-License-Identifier: Apache-2.0
"""Runs the tests of CI on an instrumented build, each with its own map of mutants; see mutant.h.

The runner of the integration tests supervises all of them, because it enforces a timeout and kills whatever a test
leaves behind.
"""
import contextlib
import dataclasses
import glob
import importlib.machinery
import logging
import os
import re
import resource
import secrets
import subprocess
import sys
import tempfile
import types
import unittest

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
MAP_FORMAT, MAP_HEADER, MUTANTS_MAX = "/dev/shm/zkq-mutants-%d", 4, (1 << 18) - 1
# A mutant can allocate memory in an endless loop.
MEMORY_MAX = 4 << 30

sys.path.insert(0, TOP + "/tests/integration")
integration = types.ModuleType("integration")
integration.__file__ = TOP + "/tests/integration/run"
importlib.machinery.SourceFileLoader("integration", integration.__file__).exec_module(integration)


@dataclasses.dataclass
class Outcome:
    word: str  # PASS, FAIL or SKIP
    seconds: float
    cpu_seconds: float
    cause: str
    reached: list  # the numbers of mutants


def create_map(number, active):
    with open(MAP_FORMAT % number, "xb") as file:
        file.write(active.to_bytes(MAP_HEADER, sys.byteorder))
        file.truncate(MAP_HEADER + MUTANTS_MAX + 1)
        os.fchmod(file.fileno(), 0o666)  # some tests run programs as other users


def take_reached(number):
    """Deletes a map, and returns the numbers of the mutants that it has recorded."""
    with open(MAP_FORMAT % number, "rb") as file:
        os.unlink(file.name)
        return [match.start() for match in re.finditer(b"\1", file.read()[MAP_HEADER:])]


def command_case(build, words, **variables):
    """Returns a test case that runs a command as "make check" does."""

    def run():
        environment = dict(os.environ, top_srcdir=TOP, top_builddir=build, CC="gcc", NM="nm", **variables)
        environment["CK_TIMEOUT_MULTIPLIER"] = "99"
        status = subprocess.run(words, cwd=build, env=environment, check=False).returncode
        if status == integration.zkserver.SKIP:
            raise unittest.SkipTest("exit status 77")
        if status != 0:
            raise AssertionError("exit status %d" % status)

    return unittest.FunctionTestCase(run)


def find_tests(build):
    """Returns {name: test case} for "make check", the Python package and the default integration tests."""
    options = integration.make_parser().parse_args(["--build", build], namespace=integration.stories.OPTIONS)
    cases = {}
    for test in integration.select(None, options):
        if test.error:
            sys.exit("conditions: cannot import %s:\n%s" % (test.name, test.error))
        cases[test.name] = test.case
    listing = ["make", "-s", "-C", build, "--eval=list-tests: ; @echo $(TESTS)", "list-tests"]
    for name in subprocess.check_output(listing, text=True).split():
        # Some tests only read the source, and the scenarios are run by suite, so that a mutant needs only a few.
        if not name.startswith(("tests/lint/", "tests/mutation/", "tests/conditions/", "tests/sim/test_stories")):
            program = os.path.join(build if os.path.exists(os.path.join(build, name)) else TOP, name)
            cases[name] = command_case(build, [program])
    for path in glob.glob(glob.escape(TOP) + "/tests/sim/story_*.c"):
        with open(path, encoding="utf-8") as file:
            for suite in re.findall(r'suite_create\("(.*)"\)', file.read()):
                program = build + "/tests/sim/test_stories"
                cases["tests/sim/test_stories/" + suite] = command_case(build, [program], CK_RUN_SUITE=suite)
    cases["src/python/tests"] = command_case(build, [TOP + "/src/python/tests/run", build])
    return cases


class Runner(integration.Runner):
    """Use it in a with statement, which runs the shared ZooKeeper server."""

    def __init__(self, build):
        super().__init__(integration.stories.OPTIONS, 0)
        self.cases = find_tests(build)
        self.cleanup = contextlib.ExitStack()
        self.directory = self.ended = None

    def __enter__(self):
        if integration.missing_prerequisite():
            sys.exit("conditions: " + integration.missing_prerequisite())
        logging.getLogger("kazoo").setLevel(logging.CRITICAL + 1)
        resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_MAX, resource.getrlimit(resource.RLIMIT_DATA)[1]))
        self.directory = tempfile.mkdtemp(prefix="zkq-")
        os.chmod(self.directory, 0o755)
        self.cleanup.callback(integration.remove_tree, self.directory)
        self.options.create_chroot = self.cleanup.enter_context(integration.sharedserver.start(self.directory + "/zk"))
        return self

    def __exit__(self, *_):
        with self.cleanup:
            self.stop()
            for test in self.running.values():
                take_reached(test.map_number)

    def start_test(self, name, mutant=0, timeout_s=None):
        """Starts a test in which the mutant with that number, if any, is active."""
        test = integration.Test(name, self.cases[name])
        test.mutant, test.map_number = mutant, secrets.randbits(62)
        create_map(test.map_number, mutant)
        limits = resource.getrlimit(resource.RLIMIT_RTTIME)
        resource.setrlimit(resource.RLIMIT_RTTIME, (test.map_number, limits[1]))
        self.start(test, self.directory, timeout_s or integration.LONG_TIMEOUT_S)
        resource.setrlimit(resource.RLIMIT_RTTIME, limits)

    def wait_for_test(self):
        """Returns the name, the active mutant and the outcome of the next test that ends."""
        self.finish_one()
        return self.ended

    def report(self, word, test, seconds=0.0, cpu_seconds=0.0, reason="", output=""):
        reached = take_reached(test.map_number)
        self.ended = test.name, test.mutant, Outcome(word, seconds, cpu_seconds, integration.summarize(reason), reached)
