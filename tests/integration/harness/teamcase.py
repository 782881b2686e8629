# SPDX-License-Identifier: Apache-2.0
"""The base class of tests that use limited access keys."""
import contextlib
import grp
import json
import os
import unittest

from harness import pinned, zkserver
from harness.stories import Cluster

GROUP = grp.getgrgid(os.getegid()).gr_name
SESSION_MS = 4000  # the longest session timeout of the server; a revocation waits this long
NOT_ALLOWED = 77


class TeamCase(unittest.TestCase):
    """A closed tree with the queues default, render and sales, of which the last two have keys."""

    root = "/zkq"

    @contextlib.contextmanager
    def begin(self, *keys, **options):
        with Cluster(**options) as cluster:
            self.cluster, self.keys = cluster, cluster.folder + "/conf/keys/"
            os.mkdir(cluster.folder + "/conf")
            cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/conf/zkq.conf"
            open(cluster.environment["ZKQ_CONFIG"], "wb").close()
            self.zkq(None, "admin", "init")
            cluster.client.add_auth("digest", self.secret("admin"))
            for queue in "render", "sales":
                self.zkq(None, "queue", "create", queue, "--unix-group", GROUP)
            for name in keys:
                self.zkq(None, "admin", "key", name, "--new")
            self.wrong = []
            yield cluster
            self.assertFalse(self.wrong, "\n" + "\n".join(self.wrong))

    @contextlib.contextmanager
    def begin_with_short_sessions(self, *keys):
        """Like begin(), on a server on which the removal of a key takes only SESSION_MS."""
        ensemble = zkserver.Ensemble(1, 200, max_session_ms=SESSION_MS, properties=[zkserver.NO_FSYNC])
        self.addCleanup(ensemble.stop)
        ensemble.start()
        with self.begin(*keys, ensemble=ensemble, session_s=SESSION_MS / 1000) as cluster:
            yield cluster

    def start(self):
        self.cluster.dispatcher("d1")
        self.cluster.worker("w1", slots=4, queues="default,render,sales")
        self.cluster.ready(1)

    def secret(self, name):
        with open(self.keys + name, encoding="ascii") as file:
            return file.readline().strip().partition(":")[2]

    def run_with(self, key, *arguments, text=None):
        """Runs zkq with only this key, or with the key directory if key is None."""
        words = 2 if arguments[0] in ("admin", "cron", "limit", "queue", "worker") else 1
        option = ["--auth-file=" + self.keys + key] if key else []
        return self.cluster.zkq(*arguments[:words], *option, *arguments[words:], text=text)

    def zkq(self, key, *arguments, code=0, text=None):
        """Like run_with(), but checks the exit status and returns the output."""
        done = self.run_with(key, *arguments, text=text)
        self.assertEqual(done.returncode, code, "%s with key %s: %s%s" % (arguments, key, done.stdout, done.stderr))
        return done.stdout if code == 0 else done.stdout + done.stderr

    def submit(self, key, queue, *arguments):
        return self.zkq(key, "submit", "-Q", queue, *arguments).strip()

    def refused(self, key, missing, *arguments, code=NOT_ALLOWED):
        done = self.run_with(key, *arguments)
        if done.returncode != code or "needs the access key '%s'" % missing not in done.stdout + done.stderr:
            self.wrong.append(
                "%s with key %s: exit %d: %s%s" % (arguments, key, done.returncode, done.stdout, done.stderr)
            )

    def connect(self, key):
        client = self.cluster.connect()
        self.addCleanup(client.close)
        self.addCleanup(client.stop)
        if key:
            client.add_auth("digest", self.secret(key))
        return client

    def assert_acls_follow_table(self):
        self.assertEqual(json.loads(self.zkq(None, "admin", "secure", "--dry-run", "--json"))["changed"], 0)

    def fetch_output(self, queue, task):
        """Requests a task's output from w1 with the token of this queue, and returns the status."""
        record = self.cluster.record("%s/queues/%s/logkeys/w1" % (self.root, queue))
        return self.request_output(record, task)

    @staticmethod
    def request_output(record, task):
        return pinned.status(record, "/log/%s/1/stdout" % task)
