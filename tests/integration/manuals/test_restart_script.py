# SPDX-License-Identifier: Apache-2.0
"""Runs etc/examples/zkq-restart-regionserver by itself, on an imitated HBase."""
import glob
import os
import subprocess
import tempfile
import unittest

from harness.hbase import SERVERS
from harness.recipes import read, write
from harness.zkserver import free_port
from manuals.regionservers import INITIALIZING, SCRIPT, ImitatedHBase, edit_settings

OWN, SECOND, THIRD = SERVERS
UNLOAD, RESTART, LOAD = ((verb, OWN) for verb in ("unload", "restart", "load"))


class Script(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.mkdtemp()
        self.hbase = ImitatedHBase(self.folder).__enter__()
        self.addCleanup(self.hbase.__exit__, None, None, None)

    def run_script(self, *settings):
        """Returns the exit status and the output. The proxy is down, and the first master is a backup."""
        hbase = self.hbase
        local = [
            "others=2",
            "masters='%s/backup %s'" % (hbase.master_url, hbase.master_url),
            "restart='%s restart %s'" % (hbase.control, OWN),
            "server=" + OWN,
            "status_url=" + hbase.status_url,
            "hbase=" + hbase.launcher,
            "settle_s=0",
            "start_timeout_s=0",
        ]
        write(self.folder + "/restart.sh", edit_settings(read(SCRIPT), "\n".join([*local, *settings])))
        proxy = "http://127.0.0.1:%d" % free_port("127.0.0.1")
        environment = {"PATH": os.environ["PATH"], "HOME": self.folder + "/my home", "http_proxy": proxy}
        hbase.calls.clear()
        done = subprocess.run(
            ["sh", self.folder + "/restart.sh"], env=environment, capture_output=True, text=True, check=False
        )
        return done.returncode, done.stdout + done.stderr

    def check_success(self, calls, *settings):
        self.assertEqual(self.run_script(*settings), (0, "healthy\n"))
        self.assertEqual(self.hbase.calls, calls)
        self.assertEqual(self.hbase.regions[OWN], [OWN])
        self.assertEqual(glob.glob(self.folder + "/**/*.regions", recursive=True), [])

    def check_failure(self, message, calls, *settings):
        status, output = self.run_script(*settings)
        self.assertRegex(output, r"(?m)^error: .*%s.*\n\Z" % message)
        self.assertEqual((status, self.hbase.calls), (1, calls))

    def test_healthy_cluster(self):
        self.check_success([UNLOAD, RESTART, LOAD])

    def test_invalid_settings(self):
        for setting, message in (
            ("others=", 'set "others"'),
            ("others=two", 'set "others"'),
            ("settle_s=", 'set "settle_s"'),
            ("start_timeout_s=5m", 'set "start_timeout_s"'),
            ("directory=/dev/null/lists", "cannot create"),
            ("masters=%s/backup" % self.hbase.master_url, "no active master"),
            ("hbase=/missing/hbase", "cannot unload"),
            ("status_url=http://HOST:%d/rs-status" % free_port(OWN), "disagree"),
        ):
            with self.subTest(setting):
                self.check_failure(message, [], setting)
        # The master does not know this name, but the server runs.
        self.check_failure("disagree", [], "server=alias", "status_url=" + self.hbase.status_url.replace("HOST", OWN))

    def test_other_server_is_down(self):
        for fault in (
            lambda: self.hbase.stop(THIRD),
            lambda: self.hbase.kill(THIRD),
            lambda: self.hbase.pages.update({THIRD: (200, INITIALIZING)}),
        ):
            self.hbase.start(THIRD)
            fault()
            self.check_failure("2 other region servers must be live; found 1", [])
        self.hbase.stop(THIRD)
        self.check_success([UNLOAD, RESTART, LOAD], "others=1")

    def test_other_server_aborts_on_the_moved_regions(self):
        """The second unload moves nothing, so the regions return only if the first list was kept."""
        self.hbase.after[UNLOAD] = lambda: self.hbase.stop(SECOND)
        self.check_failure("must be live", [UNLOAD])
        self.hbase.start(SECOND)
        self.check_success([UNLOAD, RESTART, LOAD, LOAD])

    def test_server_that_is_down_is_started(self):
        self.hbase.stop(SECOND)
        self.hbase.stop(OWN)
        self.check_success([RESTART])
        del self.hbase.listed[OWN]
        self.hbase.pages[OWN] = 503, ""
        self.check_failure("disagree", [])
        self.hbase.pages[OWN] = 200, INITIALIZING
        self.check_success([RESTART])

    def test_server_does_not_start(self):
        self.check_failure("has not started", [UNLOAD], "restart=true")
        self.check_failure("the command 'false' has failed", [UNLOAD], "restart=false")
        for fault in lambda: self.hbase.pages.update({OWN: (200, INITIALIZING)}), lambda: self.hbase.stop(OWN):
            self.hbase.start(OWN)
            self.hbase.after[RESTART] = fault
            self.check_failure("has not started", [UNLOAD, RESTART])
        self.check_success([RESTART] + [LOAD] * 4)

    def test_server_aborts_with_its_regions(self):
        """A supervisor may start it again at once, and the master may not have noticed yet."""
        for count, fault in enumerate((self.hbase.start, self.hbase.kill, self.hbase.stop), 1):
            self.hbase.start(OWN)
            self.hbase.after[LOAD] = lambda: fault(OWN)
            self.check_failure("has stopped unexpectedly", [UNLOAD, RESTART] + [LOAD] * count)

    def test_regions_cannot_be_moved(self):
        self.hbase.after[LOAD] = lambda: False
        self.check_failure("cannot load the regions", [UNLOAD, RESTART, LOAD])
        self.hbase.after[UNLOAD] = lambda: self.hbase.stop(OWN) or False
        self.check_failure("has stopped unexpectedly", [UNLOAD])
        self.hbase.start(OWN)
        write(self.folder + "/hang", "#!/bin/sh\nexec sleep 600\n", 0o755)
        self.assertRegex(
            self.run_script("hbase=%s/hang" % self.folder, "move_timeout_s=1")[1], "timed out.*\nerror: cannot unload"
        )
        self.assertEqual(self.hbase.calls, [])
