# SPDX-License-Identifier: Apache-2.0
"""A private PostgreSQL server with the database "warehouse". It listens only on a socket in its directory."""
import glob
import os
import subprocess
import unittest

from harness.zkserver import wait_until


class Server:
    """A context manager. The server runs as the given user, and client is the command of a psql that reaches it."""

    def __init__(self, directory, user):
        self.programs = max(glob.glob("/usr/lib/postgresql/*/bin"), default=None)
        if not self.programs or user == "root":
            raise unittest.SkipTest("needs PostgreSQL, and a user other than root for it")
        self.directory, self.options = directory, {"cwd": directory, "user": user if os.geteuid() == 0 else None}
        self.client = [self.programs + "/psql", "--host=" + directory, "--username=test"]

    def __enter__(self):
        initdb = [self.programs + "/initdb", "--no-sync", "--auth=trust", "--username=test", "data"]
        subprocess.run(initdb, check=True, stdout=subprocess.DEVNULL, **self.options)
        server = [self.programs + "/postgres", "-D", "data", "-F", "-h", "", "-k", self.directory]
        self.process = subprocess.Popen(server, stderr=subprocess.DEVNULL, **self.options)
        create = [*self.client, "-qXc", "CREATE DATABASE warehouse", "postgres"]
        try:
            wait_until(lambda: not subprocess.run(create, capture_output=True).returncode, 30, "PostgreSQL answers")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait()

    def run(self, *statements):
        """Returns the rows that the statements print, with "|" between their columns."""
        command = [*self.client, "-qXAt", "-v", "ON_ERROR_STOP=1", *("--command=" + text for text in statements)]
        return subprocess.check_output([*command, "warehouse"], text=True).strip()
