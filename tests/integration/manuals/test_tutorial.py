# SPDX-License-Identifier: Apache-2.0
"""Types the commands of zkq-tutorial(7) into one shell, and compares their output with the page.

The page starts its own ZooKeeper server and daemons. The test replaces only the server's port.
"""
import contextlib
import os
import signal
import subprocess
import tempfile
import time
import unittest

from harness import SOURCE, manpages, recipes, stories, zkserver

PORT = "2191"
# These commands only read, so they are repeated until the cluster has reached the state that the page shows.
QUERIES = ("zk ", "zkq status")
QUERY_TIMEOUT_S = 60


class Shell(manpages.Transcript):
    """A bash process whose variables and background jobs last from one command to the next."""

    def __init__(self, directory):
        self.directory, self.names = directory, {}
        path = stories.OPTIONS.build + ":" + os.environ["PATH"]
        environment = {"PATH": path, "HOME": directory, "TMPDIR": directory, "LC_ALL": "C.UTF-8"}
        self.process = subprocess.Popen(
            ["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=directory, env=environment, text=True
        )

    def run(self, command):
        """Returns the output of a command, which must succeed."""
        print('{ %s} >"$HOME/output" 2>&1 </dev/null; echo $?' % command, file=self.process.stdin, flush=True)
        status = int(self.process.stdout.readline())
        lines = recipes.read(self.directory + "/output").splitlines(keepends=True)
        if status != 0:
            raise AssertionError("$ %sexit status %d: %s" % (command, status, "".join(lines)))
        # bash reports a killed job during any later command.
        return "".join(line for line in lines if not (line.startswith("bash: ") and " Killed " in line))

    def check(self, sample, command, shown):
        deadline = time.monotonic() + QUERY_TIMEOUT_S
        while True:
            try:
                return self.compare(sample, command, shown, self.run(command))
            except AssertionError:
                if not command.startswith(QUERIES) or time.monotonic() > deadline:
                    raise

    def close(self):
        for pid in stories.processes_in(self.directory):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.process.wait()


class Tutorial(unittest.TestCase):
    @stories.slow
    def test_commands(self):
        port = str(zkserver.free_port("127.0.0.1"))
        samples, _ = manpages.samples_of(SOURCE + "/man/" + manpages.TUTORIAL)
        with tempfile.TemporaryDirectory() as directory, contextlib.closing(Shell(directory)) as shell:
            for sample in samples:
                self.assertEqual(sample.kind(), "session", sample)
                for command, shown in recipes.split_session(sample.text.replace(PORT, port) + "\n"):
                    shell.check(sample, command, shown)
            shell.process.stdin.close()
            stories.wait_until(lambda: not stories.processes_in(directory), 60, "the page has stopped all processes")
