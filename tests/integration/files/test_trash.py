# SPDX-License-Identifier: Apache-2.0
"""The trash of zkq-files(7). test_contract.py checks which files go there."""
import concurrent.futures
import itertools
import os
import pathlib
import re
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

    def test_replaced_file_that_no_task_has_seen(self):
        client = self.new_client("ledger", "sent", "same", "__pycache__/a.pyc")
        client.write("empty", "")
        script = (
            "mkdir __pycache__; printf + | tee -a ledger sent empty __pycache__/a.pyc; printf same >same; chmod +x same"
        )
        done = client.zkq("run", "-q", "--send=sent", "--return=.", "--shell", script)
        self.assertRegex(done.stderr, "moved 1 replaced file to .zkq-trash/default[^:]*: ledger\n.*send it too\n")
        self.assertEqual(read_trash(client.directory), [("ledger", b"ledger")])
        # A file that was changed in place is no mere output, and neither is an output that the user has corrected.
        client.write("ledger", "corrected")
        client.zkq("run", "--return=.", "--shell", "printf new | tee ledger sent")
        wanted = [("ledger", b"corrected"), ("ledger", b"ledger"), ("sent", b"sent+")]
        self.assertEqual(read_trash(client.directory), wanted)

    def test_directory_that_was_exchanged_before_apply(self):
        client = self.new_client("approved/report")
        client.submit("--wait", "--return=out", "--shell", "mkdir out; printf new >out/report")
        os.rename(client.path("approved"), client.path("out"))
        client.zkq("get", "--apply", "last")
        self.assertEqual(read_trash(client.directory), [("out/report", b"approved/report")])

    def test_repeated_commands_leave_nothing(self):
        """The first command is that of the README."""
        client = self.new_client()
        for count in range(1, 11):
            client.write("data.txt", "line\n" * count)
            client.zkq(*"run --send data.txt --return sorted.txt -- sort -r -o sorted.txt data.txt".split())
        for number, options in enumerate([["--directory=out"], ["--force", "--directory=" + client.path("out")]]):
            client.submit("--wait", "--return=a", "--shell", "echo get %d >a" % number)
            client.zkq("get", *options, "last")
            client.zkq("run", "--array=1", "--return=out", "--shell", "mkdir out; echo run >out/a")
        self.assertEqual(sorted(os.listdir(client.directory)), ["data.txt", "out", "sorted.txt"])

    def test_notes_of_outputs(self):
        """Each directory has its own note, which neither grows with each run nor stays for ever."""
        client, other, state = self.new_client(), self.new_client(), self.new_client()

        def run(who, text):
            who.zkq("run", "--return=a", "--shell", "printf %s >a" % text, env={"ZKQ_LAST": state.path("last")})

        run(client, "1")
        (note,) = pathlib.Path(state.path("last-outputs")).glob("[!.]*")
        other.write("a", "1")
        run(other, "2")
        self.assertEqual(read_trash(other.directory), [("a", b"1")])
        note.write_text("damaged\n" + note.read_text() * 5000)
        run(client, "2")
        self.assertEqual((read_trash(client.directory), note.read_text().count("\n")), ([], 2))

        for path in note, note.with_name(".expired"):
            self.assertTrue(path.exists())
            os.utime(path, (0, 0))
            run(other, path.name)
        self.assertEqual((note.exists(), len(read_trash(other.directory))), (False, 1))
        note.parent.chmod(0o777)
        run(other, "3")
        self.assertEqual(len(read_trash(other.directory)), 2)

    def test_replacing_without_a_usable_trash(self):
        """As in a read-only directory, only a file that would be lost causes a refusal."""
        client = self.new_client(TRASH, "out/a")
        command = ["run", "--return=out", "--shell", "mkdir out; echo $ZKQ_ID >out/a"]
        advice = client.zkq(*command, code=125).stderr
        self.assertIn("move the file away", advice)
        os.rename(client.path("out/a"), client.path("mine"))
        client.zkq(*advice.rpartition(": zkq ")[2].split())
        client.zkq(*command)

    def test_never_sent_or_returned(self):
        client = self.new_client(
            TRASH + "/id/a.deleted", "d/" + TRASH + "/id/b.deleted", TRASH + "-1000/id/c.deleted", ".rc"
        )
        done = client.zkq(
            "run",
            "-q",
            "--return=.*",
            *IN_PLACE[1:],
            "find . -type f; mkdir -p {0}/id; touch {0}/id/a.deleted .rc".format(TRASH),
        )
        self.assertEqual((done.stdout, done.stderr), ("./.rc\n", ""))
        os.symlink(TRASH + "/id", client.path("link"))
        for path in (
            TRASH,
            TRASH + "/id/a.deleted",
            "link",
            "link/a.deleted",
            self.new_client(TRASH + "/a.deleted").path(TRASH + "/a.deleted"),
        ):
            self.assertIn("the trash is never sent", client.zkq("run", "--send=" + path, "true", code=125).stderr)
        self.assertIn(
            "never sent", client.zkq("run", "--each=-", "--send={}", "cat", text="link/a.deleted", code=125).stderr
        )
        self.assertIn("never returned", client.zkq("run", "--return=" + TRASH, "true", code=125).stderr)
        client.zkq("run", "--return=link", "--shell", "mkdir link; echo new >link/a.deleted", code=125)
        self.assertEqual(read_trash(client.directory), [("a", b".zkq-trash/id/a.deleted")])

    def test_incomplete_download_is_never_sent(self):
        client = self.new_client("d/a", "d/.zkq-partial-1-2", ".zkq-partial")
        self.assertEqual(client.zkq(*IN_PLACE, "find . -type f").stdout, "./d/a\n")
        self.assertEqual(client.read("d/.zkq-partial-1-2"), "d/.zkq-partial-1-2")
        self.assertIn("never sent", client.zkq("run", "--send=d/.zkq-partial-1-2", "true", code=125).stderr)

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
        """The suffix makes two of these names collide, and the task stands in for an earlier command with its id."""
        names = ["a", "a.deleted/b", "x" * 247, "x" * 248, "x" * 254 + "y"]
        client = self.new_client(*names)
        client.zkq(
            *IN_PLACE,
            "rm -r *; cd %s; mkdir -p $PWD/%s/$ZKQ_ID; cd %s/*; printf old >a.deleted"
            % (client.directory, TRASH, TRASH),
        )
        self.assertEqual(os.listdir(client.directory), [TRASH])
        saved = [(name + "/file" if len(name) > 247 else name, name.encode()) for name in names]
        self.assertEqual(read_trash(client.directory), sorted([*saved, ("a", b"old")]))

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
        after = next(pathlib.Path(client.path(TRASH)).glob("*/a.deleted")).stat()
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
            [path.name for path in pathlib.Path(client.directory).glob("%s-%d/*/*" % (TRASH, NOBODY))], ["b.deleted"]
        )

    def test_trash_of_another_user_is_not_used(self):
        """Its owner could exchange the directories in it, and then read and remove the files."""
        conditions.require_other_users(NOBODY)
        own = "%s-%d" % (TRASH, os.geteuid())
        for command in "mkdir -m 777", "mkdir -m 1777", "ln -s d", "touch":
            client = self.new_client("a", "d/b")
            subprocess.run([*command.split(), TRASH], cwd=client.directory, check=True)
            os.lchown(client.path(TRASH), NOBODY, NOBODY)
            self.assertIn("to %s/default." % own, client.zkq(*IN_PLACE, "rm a").stderr)
            saved = pathlib.Path(client.directory).rglob("*.deleted")
            self.assertEqual([path.parent.parent.name for path in saved], [own])

        os.chown(client.path(own), NOBODY, NOBODY)
        self.assertIn("the trash must be your own", client.zkq(*IN_PLACE, "rm d/b", code=125).stderr)
        self.assertEqual(client.read("d/b"), "d/b")

    def test_own_trash_that_others_could_write(self):
        client = self.new_client("a")
        client.write("empty", "")
        os.mkdir(client.path(TRASH))
        os.chmod(client.path(TRASH), 0o777)
        os.link(client.path("empty"), client.path(TRASH + "/.gitignore"))
        client.zkq(*IN_PLACE, "rm a")
        self.assertEqual((stat.S_IMODE(os.stat(client.path(TRASH)).st_mode), client.read("empty")), (0o755, ""))

    def test_trash_is_exchanged_between_two_members(self):
        conditions.require_other_users(NOBODY)
        client = self.new_client("1", "2")
        gate = client.directory + ".gate"
        script = "touch {}; [ {} = 1 ] || until [ -e %s ]; do sleep 0.02; done" % gate
        with concurrent.futures.ThreadPoolExecutor() as pool:
            done = pool.submit(client.zkq, "run", "--array=1-2", "-j1", "--return={}", "--shell", script)
            try:
                self.cluster.wait(lambda: done.done() or not client.read("1"), 60, "the first member is applied")
                (directory,) = pathlib.Path(client.path(TRASH)).glob("default.*")
                os.rename(client.path(TRASH), client.path("moved"))
                directory.mkdir(parents=True)
                for path in directory, directory.parent:
                    os.chown(path, NOBODY, NOBODY)
            finally:
                pathlib.Path(gate).touch()
            done.result()
        saved = sorted((path.name, path.parent.parent.name) for path in pathlib.Path(client.directory).glob("*/*/*"))
        self.assertEqual(saved, [("1.deleted", "moved"), ("2.deleted", "%s-%d" % (TRASH, os.geteuid()))])

    def kill_client(self, call, number, has_links):
        """Kills a client before it makes a system call for the number-th time, and completes its write-back. Returns
        False if it has finished first."""
        removed = ["d/deleted", "emptied", "moved", "to-directory", "to-link"]
        client = self.new_client("edited", "to-file/a", "unsent", "replaced", *removed)
        script = (
            "rm -r d to-*; : >emptied; mv moved new; printf + >>edited; mkdir to-directory; touch to-directory/a; "
            "ln -s new to-link; touch to-file unsent; printf new >replaced"
        )
        sent = ["--send=" + name for name in os.listdir(client.directory) if name not in ("unsent", "replaced")]
        tracer = [
            "strace",
            "-o/dev/null",
            *["-einject=linkat:error=EXDEV"] * (not has_links),
            "-einject=%s:signal=KILL:when=%d" % (call, number),
        ]
        done = self.run_through(tracer, client, "run", "--return=unsent", *sent, *IN_PLACE[2:], script)
        self.assertIn(done.returncode, [0, -signal.SIGKILL], done.stderr)
        trash = dict(read_trash(client.directory))
        self.assertEqual(trash, {name: name.encode() for name in trash})
        self.assertIn(client.read("edited"), ["edited", "edited+"])
        for name in {*removed, "replaced"} - set(trash):
            self.assertEqual(client.read(name), name)

        # A client that is killed before it prints the id has not recorded its submission.
        ids = re.findall(r"(?m)^zkq run: (default\S+)$", done.stderr)
        if ids:
            client.zkq("wait", *ids)
            client.zkq("get", "--apply", *ids)
            names = {name for name in os.listdir(client.directory) if not name.startswith(".zkq-")}
            wanted = {
                "edited": "edited+",
                "emptied": "",
                "new": "moved",
                "replaced": "new",
                "to-file": "",
                "to-link": "moved",
                "unsent": "",
            }
            self.assertEqual({name: client.read(name) for name in names - {"to-directory"}}, wanted)
            self.assertEqual(os.listdir(client.path("to-directory")), ["a"])
            self.assertEqual(set(dict(read_trash(client.directory))), {*removed, "to-file/a", "unsent", "replaced"})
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
