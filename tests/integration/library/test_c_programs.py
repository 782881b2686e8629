# SPDX-License-Identifier: Apache-2.0
"""Runs the C test programs of tests/client. Each starts its own server, because it kills or pauses it."""
import os
import subprocess
import unittest

from harness import SOURCE, stories, zkserver

# A seed that has failed once is added here.
COMPARE_SEEDS = (1,)


class Client(unittest.TestCase):
    def run_program(self, name, *arguments):
        command = stories.OPTIONS.wrap.split() + [os.path.join(stories.OPTIONS.build, "tests/client", name), *arguments]
        done = subprocess.run(
            command,
            env=dict(os.environ, LSAN_OPTIONS=stories.LSAN_OPTIONS),
            stderr=subprocess.PIPE,
            text=True,
            errors="replace",
            check=False,
        )
        if done.returncode == zkserver.SKIP:
            self.skipTest("the system's ZooKeeper package is missing")
        self.assertEqual(done.returncode, 0, "%s\n%s" % (" ".join(command), done.stderr[-6000:]))

    def test_simulated_zookeeper_matches_real_server(self):
        """The simulator's ZooKeeper model gives the same answers as a real server."""
        for seed in COMPARE_SEEDS:
            self.run_program("compare", "-s", str(seed))

    @stories.slow
    @stories.seeded
    def test_simulated_zookeeper_with_further_seed(self):
        self.run_program("compare", "-s", str(max(COMPARE_SEEDS) + stories.seed()))

    @stories.sanitized
    def test_library(self):
        self.run_program("library")

    @stories.sanitized
    def test_sessions(self):
        self.run_program("sessions")

    def test_examples(self):
        """The example programs of tests/examples and zkq(3) work on a real cluster."""
        code = subprocess.call(
            [os.path.join(SOURCE, "tests/examples/examples.py"), "--run"],
            env=dict(os.environ, top_srcdir=SOURCE, top_builddir=stories.OPTIONS.build),
        )
        if code == zkserver.SKIP:
            self.skipTest("pkg-config or the shared library is missing")
        self.assertEqual(code, 0)
