# SPDX-License-Identifier: Apache-2.0
"""The trash of zkq-files(7). test_contract.py checks which files go there."""
import itertools
import os
import pathlib
import shutil
import signal
import stat
import subprocess
import unittest

from harness import conditions, stories
from harness.stories import Cluster
from harness.userdir import TRASH, Client, read_trash

IN_PLACE = ["run", "--send=.", "--return=.", "--shell"]
NOBODY = 65534
# Some architectures lack the calls with a question mark.
CHANGING_CALLS = [
    "?mkdir",
    "mkdirat",
    "linkat",
    "symlinkat",
    "?renameat",
    "renameat2",
    "unlinkat",
    "fchmod",
    "fsync",
    "utimensat",
]


class Trash(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1")
        cls.cluster.ready(1)
        cls.numbers = itertools.count()

    def new_client(self, *names):
        """Each file has its name as its contents."""
        client = Client(self.cluster, "user%d" % next(self.numbers))
        for name in names:
            client.write(name, name)
        return client

    def run_through(self, wrapper, client, *arguments):
        return subprocess.run(
            [*wrapper, *self.cluster.program("zkq"), *arguments],
            cwd=client.directory,
            check=False,
            text=True,
            env=self.cluster.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=120,
        )

    @stories.short
    @stories.sanitized
    def test_message_and_privacy(self):
        client = self.new_client("d/a", "log")
        task = client.zkq("submit", "-qf", "--json", *IN_PLACE[1:], "rm d/a; : >log")
        (directory,) = pathlib.Path(client.path(TRASH)).glob("default.*")
        self.assertIn('"id":"%s"' % directory.name, task.stdout)
        self.assertIn("moved 2 deleted or emptied files to .zkq-trash/%s: d/a, log\n" % directory.name, task.stderr)
        self.assertIn("these may be the only copies; .zkq-trash holds 6 B", task.stderr)
        self.assertEqual((read_trash(client.directory), client.read("log")), ([("d/a", b"d/a"), ("log", b"log")], ""))
        self.assertEqual({stat.S_IMODE(path.stat().st_mode) for path in (directory, directory.parent)}, {0o700})
        self.assertEqual(client.read(TRASH + "/.gitignore"), "*\n")

    def test_never_sent_or_returned(self):
        client = self.new_client(TRASH + "/id/a~", "d/" + TRASH + "/id/b~", TRASH + "-1000/id/c~", ".rc")
        done = client.zkq(
            "run",
            "-q",
            "--return=.*",
            *IN_PLACE[1:],
            "find . -type f; mkdir -p {0}/id; touch {0}/id/a~ .rc".format(TRASH),
        )
        self.assertEqual((done.stdout, done.stderr), ("./.rc\n", ""))
        os.symlink(TRASH + "/id", client.path("link"))
        for path in TRASH, TRASH + "/id/a~", "link", "link/a~", self.new_client(TRASH + "/a~").path(TRASH + "/a~"):
            self.assertIn("the trash is never sent", client.zkq("run", "--send=" + path, "true", code=125).stderr)
        self.assertIn("never sent", client.zkq("run", "--each=-", "--send={}", "cat", text="link/a~", code=125).stderr)
        self.assertIn("never returned", client.zkq("run", "--return=" + TRASH, "true", code=125).stderr)
        client.zkq("run", "--return=link", "--shell", "mkdir link; echo new >link/a~", code=125)
        self.assertEqual(read_trash(client.directory), [("a", b".zkq-trash/id/a~")])

    def test_unusable_trash_refuses_all_changes(self):
        for obstacle in "ln -s d", "ln -s missing", "touch":
            client = self.new_client("a", "d/b")
            subprocess.run([*obstacle.split(), TRASH], cwd=client.directory, check=True)
            self.assertIn("cannot move a to .zkq-trash", client.zkq(*IN_PLACE, "mv a new", code=125).stderr)
            self.assertEqual(
                (sorted(os.listdir(client.directory)), os.listdir(client.path("d"))), ([TRASH, "a", "d"], ["b"])
            )

    @stories.sanitized
    def test_nothing_is_overwritten(self):
        """The suffix makes these names collide, and the task stands in for an earlier command with its id."""
        names = ["a", "a~/b", "x" * 254, "x" * 254 + "y"]
        client = self.new_client(*names)
        client.zkq(
            *IN_PLACE,
            "rm -r *; cd %s; mkdir -p $PWD/%s/$ZKQ_ID; cd %s/*; printf old >a~" % (client.directory, TRASH, TRASH),
        )
        self.assertEqual(os.listdir(client.directory), [TRASH])
        self.assertEqual(sorted(data.decode() for _, data in read_trash(client.directory)), sorted([*names, "old"]))

    def test_unsent_file_behind_a_named_link_is_emptied(self):
        client, elsewhere = self.new_client(), self.new_client("errors")
        os.symlink(elsewhere.directory, client.path("out"))
        client.zkq("run", "--return=out", "--shell", "mkdir out; touch out/errors")
        self.assertEqual((elsewhere.read("errors"), read_trash(client.directory)), ("", [("out/errors", b"errors")]))

    def test_other_mount(self):
        conditions.use_private_mounts()
        client = self.new_client("a")
        os.mkdir(client.path(TRASH))
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", client.path(TRASH)], check=True)
        self.addCleanup(subprocess.run, ["umount", client.path(TRASH)], check=True)
        client.write("large", "x" * 100000)
        self.assertIn("No space left", client.zkq(*IN_PLACE, "mv a new; rm large", code=125).stderr)
        self.assertEqual(
            (sorted(os.listdir(client.directory)), read_trash(client.directory)), ([TRASH, "a", "large"], [])
        )
        os.symlink("a", client.path("link"))
        os.chmod(client.path("a"), 0o751)
        before = os.stat(client.path("a"))
        client.zkq(*IN_PLACE, "rm a link")
        self.assertEqual(read_trash(client.directory), [("a", b"a"), ("link", b"a")])
        after = next(pathlib.Path(client.path(TRASH)).glob("*/a~")).stat()
        self.assertEqual((after.st_mode, after.st_mtime_ns), (before.st_mode, before.st_mtime_ns))

    def test_directory_of_a_team(self):
        conditions.require_other_users(NOBODY)
        client, as_nobody = self.new_client("a", "b"), [
            "setpriv",
            "--reuid=%d" % NOBODY,
            "--regid=%d" % NOBODY,
            "--clear-groups",
        ]
        if not conditions.succeeds(*as_nobody, *self.cluster.program("zkq"), "--version"):
            self.skipTest("another user cannot run the programs")
        os.chmod(self.cluster.folder, 0o755)
        os.chmod(client.directory, 0o777)
        client.zkq(*IN_PLACE, "rm a")
        done = self.run_through(as_nobody, client, *IN_PLACE, "rm b")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(
            [path.name for path in pathlib.Path(client.directory).glob("%s-%d/*/*" % (TRASH, NOBODY))], ["b~"]
        )

    def kill_client(self, call, number, has_links):
        """Kills a client before it makes a system call for the number-th time. Returns False if it has finished
        first."""
        removed = ["d/deleted", "emptied", "moved", "to-directory", "to-link"]
        client = self.new_client("edited", *removed)
        script = (
            "rm -r d to-*; : >emptied; mv moved new; printf + >>edited; mkdir to-directory; touch to-directory/a; "
            "ln -s new to-link"
        )
        tracer = [
            "strace",
            "-o/dev/null",
            *["-einject=linkat:error=EXDEV"] * (not has_links),
            "-einject=%s:signal=KILL:when=%d" % (call, number),
        ]
        done = self.run_through(tracer, client, *IN_PLACE, script)
        self.assertIn(done.returncode, [0, -signal.SIGKILL], done.stderr)
        trash = dict(read_trash(client.directory))
        self.assertEqual(trash, {name: name.encode() for name in trash})
        self.assertIn(client.read("edited"), ["edited", "edited+"])
        for name in set(removed) - set(trash):
            self.assertEqual(client.read(name), name)
        return done.returncode != 0

    @stories.slow
    def test_killed_client_loses_nothing(self):
        if not shutil.which("strace") or not conditions.succeeds("strace", "true"):
            self.skipTest("strace is missing, or may not trace")
        kills = 0
        for call, has_links in itertools.product(CHANGING_CALLS, [True, False]):
            for number in itertools.count(1):
                if not self.kill_client(call, number, has_links):
                    break
                kills += 1
        print("killed the client at %d points" % kills)
        self.assertGreater(kills, 2 * len(CHANGING_CALLS))
