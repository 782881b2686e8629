# SPDX-License-Identifier: Apache-2.0
"""What the tests of Snakemake, Dask and Airflow share.

ZKQ_TEST_TOOLS names a Python environment that has the tool. The stage "workflows" of tests/run creates one for each.
"""
import json
import os
import re
import unittest

from harness import SOURCE, manpages, stories
from harness.stories import Cluster, Daemon, Ledger
from harness.zkserver import free_port

PREFIX = os.environ.get("ZKQ_TEST_TOOLS", "")
# A loaded machine needs several seconds to start Snakemake, Dask or Airflow.
SECONDS = 180


def example(first_words, page="zkq-workflows.7.md"):
    """Returns the example of a manual page that starts with these words."""
    found, _ = manpages.samples_of(SOURCE + "/man/" + page)
    (text,) = (sample.text for sample in found if sample.text.startswith(first_words))
    return text + "\n"


class Workflow(unittest.TestCase):
    """A cluster with one worker of four slots, and a project directory from which a tool is run."""

    own_server = False

    def setUp(self):
        self.cluster = self.enterContext(Cluster(own_server=self.own_server))
        self.dispatcher = self.cluster.dispatcher("d1")
        self.worker = self.cluster.worker("w1", 4, extra=["--resource=mem(16G)"])
        self.cluster.ready(1)
        self.directory = self.cluster.folder + "/my project"
        os.mkdir(self.directory)
        self.environment = dict(self.cluster.environment, HOME=self.cluster.folder)
        if PREFIX:
            self.environment["PATH"] = "%s/bin:%s" % (PREFIX, self.environment["PATH"])

    def write(self, name, text):
        with open(os.path.join(self.directory, name), "w", encoding="utf-8") as file:
            file.write(text)

    def read(self, name):
        with open(os.path.join(self.directory, name), encoding="utf-8") as file:
            return file.read()

    def exists(self, name):
        return os.path.exists(os.path.join(self.directory, name))

    def start(self, *command):
        """Starts a command in its own process group, as an interactive shell does."""
        tool = Daemon("tool", ["setsid", "env", "--default-signal=INT", *command], self.environment, self.directory)
        tool.expected = True
        self.addCleanup(lambda: print(tool.log()[-6000:]))
        return tool

    def finish(self, tool, status):
        """Waits for the tool, checks its exit status, and returns its output."""
        self.assertEqual(tool.process.wait(SECONDS), status, tool.log()[-3000:])
        return tool.log()

    def wait(self, condition, what):
        return self.cluster.wait(condition, SECONDS, what)

    def wait_started(self, count):
        """Waits until this many tasks have written their ids to the file "started", and returns the ids."""
        ledger = Ledger(self.directory, "started")
        self.wait(lambda: len(ledger.lines()) >= count, "%d tasks have started" % count)
        return [line[0] for line in ledger.lines()]

    def tasks(self):
        return json.loads(self.cluster.zkq("status", "--all", "--json").stdout)["items"]

    def states(self):
        return sorted(task["state"] for task in self.tasks())

    def definition(self, task_id):
        return json.loads(self.cluster.zkq("show", "--json", task_id).stdout)["items"][0]["task"]

    def cancel(self, task_id):
        self.assertEqual(self.cluster.zkq("cancel", task_id).returncode, 0)


@stories.slow
@unittest.skipUnless(PREFIX, "ZKQ_TEST_TOOLS is not set; use 'sh tests/run workflows'")
class PythonWorkflow(Workflow):
    def setUp(self):
        super().setUp()
        self.environment["PYTHONPATH"] = stories.OPTIONS.build + "/python"
        self.web_command = [
            "zkq",
            "web",
            "--http-address=127.0.0.1:%d" % free_port("127.0.0.1"),
            "--allow-actions",
            "--link-key-file=%s/link-key" % self.cluster.folder,
        ]

    def web_link(self):
        """Returns the URL with its key, and leaves the server stopped."""
        server = self.start_web()
        link = self.wait(lambda: re.search(r"(http://\S+#key=\S+)\s", server.log()), "the link is printed")[1]
        server.kill()
        return link

    def start_web(self):
        server = self.start(*self.web_command)
        self.addCleanup(server.kill)
        return server

    def wait_log(self, tool, text):
        self.wait(lambda: text in tool.log() or not tool.alive(), "the log has '%s'" % text)
        self.assertIn(text, tool.log())

    def replace_worker(self, meanwhile=lambda: None):
        """Scales in and out again."""
        self.cluster.zkq("worker", "drain", "--mode=requeue", "w1")
        self.wait(lambda: not self.cluster.claims(), "the worker has returned its tasks")
        self.worker.terminate()
        meanwhile()
        self.cluster.worker("w2", 4, extra=["--resource=mem(16G)"])
