# SPDX-License-Identifier: Apache-2.0
"""A user's directory on NFS, which harness/nfs_client.c imitates."""
import os
import struct
import subprocess
import unittest

import harness
from harness.stories import Cluster
from harness.userdir import Client, read_trash

ACL = "system.posix_acl_access"
# The owner may write, and one other user may read. The group may not, although the mode is 640.
ONE_READER = struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, 4, os.getuid(), 4, 0, -1, 16, 4, -1, 32, 0, -1)


class Nfs(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1")
        cls.library = cls.cluster.folder + "/nfs_client.so"
        source = os.path.join(os.path.dirname(harness.__file__), "nfs_client.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", cls.library, source, "-ldl"], check=True)
        cls.cluster.ready(1)

    def setUp(self):
        self.client = Client(self.cluster, self.id())
        self.client.write("data", "first\n")

    def run_task(self, *arguments, **variables):
        environment = {"LD_PRELOAD": self.library, "ASAN_OPTIONS": "verify_asan_link_order=0", **variables}
        return self.client.zkq("run", "-q", *arguments, env=environment)

    def test_replaced_file_keeps_its_acl(self):
        try:
            os.setxattr(self.client.path("data"), ACL, ONE_READER)
        except OSError:
            self.skipTest("the file system has no ACLs")
        self.run_task("--send=data", "--return=data", "--shell", "echo second >>data")
        self.assertEqual(self.client.read("data"), "first\nsecond\n")
        self.assertEqual(os.getxattr(self.client.path("data"), ACL), ONE_READER)

    def test_edit_from_another_machine_before_the_submission(self):
        cached = {"ZKQ_TEST_CACHED_INODE": str(os.stat(self.client.path("data")).st_ino)}
        # The client would open a file that the command names, in case it is a script.
        self.assertEqual(self.run_task("--send=.", "-eFILE=data", "--shell", "cat $FILE", **cached).stdout, "first\n")
        self.run_task("--return=data", "-eFILE=data", "--shell", "echo new >$FILE", **cached)
        self.assertEqual(self.client.read("data"), "new\n")

    def test_trash_on_a_mount_that_maps_the_owner(self):
        self.run_task("--send=.", "--return=.", "rm", "data", ZKQ_TEST_USER=str(os.geteuid() + 1))
        self.assertEqual(read_trash(self.client.directory), [("data", b"first\n")])
