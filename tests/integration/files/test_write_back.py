# SPDX-License-Identifier: Apache-2.0
"""What a result may do to the user's directory, even if it is forged. test_contract.py has the ordinary work."""
import contextlib
import glob
import hashlib
import itertools
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import struct
import subprocess
import unittest

from harness import conditions, storeclient, stories
from harness.stories import Cluster
from harness.userdir import TRASH, Client, read_trash
from harness.zkserver import suspend

ACL = "system.posix_acl_access"


def sha256(data):
    return hashlib.sha256(data).hexdigest()


def deleted(path):
    return "x - 0 0.000000000 0 - %s %s" % ("1" * 16, path)


def regular(path, data, mode=0o644):
    return "f - %o 1.000000000 %d %s %s %s %s:0:%d" % (
        mode,
        len(data),
        sha256(data),
        "1" * 16,
        path,
        sha256(data),
        len(data),
    )


def link(path, target):
    return "l - 777 1.000000000 0 - %s %s %s" % ("1" * 16, path, target)


def read_files(top):
    return {
        str(path.relative_to(top)): os.readlink(path) if path.is_symlink() else path.read_text()
        for path in pathlib.Path(top).rglob("*")
        if (path.is_symlink() or not path.is_dir()) and TRASH not in path.parts
    }


class WriteBack(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.cluster.dispatcher("d1")
        cls.worker = cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)
        cls.store = storeclient.Client(cls.cluster, cls.cluster.store())

    def setUp(self):
        self.count = 0

    def new_client(self, *names):
        """Each file has its name as its contents."""
        self.count += 1
        client = Client(self.cluster, "%s/%d" % (self.id(), self.count))
        for name in names:
            client.write(name, name)
        return client

    def forge(self, task, lines, **fields):
        """Replaces the tree of a result, as its worker could."""
        text = "".join(line + "\n" for line in ["zkq-tree 1", *lines]).encode()
        self.assertEqual(self.store.put(text), 200)
        forged = {**self.cluster.result(task), "files_bytes": 1 << 60, "files_sha256": sha256(text), **fields}
        self.cluster.client.set(self.cluster.result_path(task), json.dumps(forged).encode())

    @contextlib.contextmanager
    def running(self, client, options, lines, member="", **fields):
        """Yields the process of a zkq run that gets a forged result."""
        gate = client.directory + ".gate"
        command = self.cluster.program("zkq") + [
            "run",
            *options,
            "--shell",
            "until [ -e %s ]; do sleep 0.02; done" % gate,
        ]
        with subprocess.Popen(
            command,
            cwd=client.directory,
            env=self.cluster.environment,
            text=True,
            stdin=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
        ) as process:
            try:
                task = process.stderr.readline().split()[-1]
                # With --over-http, zkq web would read the result for the suspended client before it is forged.
                readers = [process.pid, *(gateway.pid for gateway in self.cluster.gateways.values())]
                for pid in readers:
                    suspend(pid)
                pathlib.Path(gate).touch()
                self.cluster.result(task)
                if member:
                    task = json.loads(client.zkq("show", "--url=", "--json", task + member).stdout)["items"][0]["id"]
                self.forge(task, lines, **fields)
                for pid in readers:
                    os.kill(pid, signal.SIGCONT)
                yield process
            finally:
                process.kill()

    def run_forged(self, client, options, lines, code, **fields):
        with self.running(client, options, lines, **fields) as process:
            messages = process.stderr.read()
            self.assertEqual(process.wait(), code, messages)
        return messages

    # ---- deletions ----

    @stories.sanitized
    def test_deletion_needs_a_pattern(self):
        client = self.new_client("out/a", "source")
        options = ["--send=.", "--return=out"]
        messages = self.run_forged(
            client, options, [deleted("out/a"), deleted("source")], 125, return_spec={"return": ["."]}
        )
        self.assertIn("source, which was not requested", messages)
        self.assertEqual(sorted(read_files(client.directory)), ["out/a", "source"])
        self.assertIn("moved 1 deleted or emptied file", self.run_forged(client, options, [deleted("out/a")], 0))
        self.assertEqual(sorted(read_files(client.directory)), ["source"])

    def test_unsent_file_is_not_deleted(self):
        client = self.new_client("d/sent", "d/excluded", "unsent")
        messages = self.run_forged(
            client,
            ["--send=d", "--exclude=excluded", "--return=."],
            map(deleted, ["d", "d/excluded", "d/sent", "unsent"]),
            0,
        )
        self.assertEqual(sorted(read_files(client.directory)), ["d/excluded", "unsent"])
        self.assertIn("unsent", messages)

    def test_file_of_another_member_is_not_deleted(self):
        client = self.new_client("in/1", "in/2")
        self.run_forged(
            client,
            ["--array=1-2", "--send=in/{}", "--return=in", "-eITEM={}"],
            map(deleted, ["in/1", "in/2"]),
            0,
            member="[1]",
        )
        self.assertEqual(sorted(read_files(client.directory)), ["in/2"])

    def test_edited_file_is_not_deleted(self):
        for edit in "printf b >a; touch -r other a", "chmod 600 a", "ln -sf other a":
            client = self.new_client("a", "other")
            subprocess.run(["touch", "-r", "other", "a"], cwd=client.directory, check=True)
            done = client.zkq(
                "run", "--send=.", "--return=.", "--shell", "rm a other; cd %s; %s" % (client.directory, edit), code=125
            )
            self.assertIn("a, which the task has deleted, was changed both", done.stderr)
            self.assertEqual(sorted(read_files(client.directory)), ["a", "other"])

    def test_only_empty_directory_is_deleted(self):
        client = self.new_client("d/sent", "e/sent")
        client.zkq("run", "--send=.", "--return=.", "--shell", "rm -r d e; echo mine >%s" % client.path("d/new"))
        self.assertEqual(
            (read_files(client.directory), sorted(os.listdir(client.directory))), ({"d/new": "mine\n"}, [TRASH, "d"])
        )
        client.zkq("run", "--send=.", "--return=.", "--shell", "rm -r d; touch d %s" % client.path("d/newer"), code=125)
        self.assertEqual(sorted(read_files(client.directory)), ["d/new", "d/newer"])

    def test_nothing_is_deleted_through_a_link(self):
        for pattern in "data", ".":
            client, elsewhere = self.new_client(), self.new_client("a", "b")
            os.symlink(elsewhere.directory, client.path("data"))
            done = client.zkq(
                "run", "--send=data", "--return=" + pattern, "--return=all", "--shell", "mv data/a all", code=125
            )
            self.assertIn("data/a, which the task has deleted, is below a symbolic link", done.stderr)
            self.assertEqual(sorted(read_files(elsewhere.directory)), ["a", "b"])
            self.assertEqual(os.listdir(client.directory), ["data"])

    def test_failed_task_deletes_nothing(self):
        for options in [], ["--array=1"]:
            client = self.new_client("a")
            client.zkq("run", *options, "--send=.", "--return=.", "--shell", "mv a b; exit 3", code=3)
            self.assertEqual(read_files(client.directory), {"a": "a"})

    def test_protected_deletion_refuses_all_changes(self):
        for removal in "rm .rc", "true >.rc", "ln -sf all .rc":
            client, text = (
                self.new_client(".rc", "all"),
                "---\n{send: ., return: ., shell: cat .rc >>all; %s}" % removal,
            )
            self.assertIn("run it again with --trust-file", client.zkq("run", "--file=-", text=text, code=125).stderr)
            client.zkq("run", "--trust-file", "--file=-", text=text)
            self.assertEqual((client.read("all"), read_trash(client.directory)), ("all.rc", [(".rc", b".rc")]))

    def test_received_deletion_needs_a_source_that_was_sent_the_file(self):
        """The forger knows the contents, and claims that each file was sent."""
        names = ["in/excluded", "in/sent", "unsent"]
        lines = [
            deleted(name).replace("1" * 16, sha256(b"f" + sha256(name.encode()).encode())[:16] + "1" * 16)
            for name in names
        ]
        client, other = self.new_client(*names), self.new_client(*names)
        sources = [one.submit("--send=in", "--exclude=excluded", "--return=in", "true") for one in (client, other)]
        for option, left, code in (
            ("--after=" + sources[0], names, 0),
            ("--receive=" + sources[1], names, 125),
            ("--receive=" + sources[0], names[::2], 0),
        ):
            self.run_forged(client, [option, "--return=."], lines, code)
            self.assertEqual(sorted(read_files(client.directory)), left)

    def test_deletion_spares_the_input_of_another_member(self):
        client = self.new_client("in/1", "in/2")
        client.zkq(
            "run",
            "--file=-",
            text="return: in\nstages:\n"
            "  a: {array: 1-2, send: 'in/{}', shell: '[ {} = 2 ] || echo new >in/2'}\n"
            "  b: {array: 1-2, receive-each: a, shell: '[ {} = 2 ] || rm in/2'}",
            code=125,
        )
        self.assertEqual(read_files(client.directory), {"in/1": "in/1", "in/2": "in/2"})

    def test_deletion_of_a_created_file(self):
        """It is refused if a source was sent the path, or may have been. Otherwise the local file just stays."""
        for option, is_sent, lost in itertools.product(
            ("--send=.", "--send=in"), (True, False), ("", "paths", "notes")
        ):
            with self.subTest(option=option, is_sent=is_sent, lost=lost):
                client = self.new_client("in/other", *["in/1"] * is_sent)
                client.submit(option, "--return=list", "--shell", "ls in >list")
                if lost:
                    os.remove(self.cluster.environment["ZKQ_LAST"] + "-" + lost)
                client.zkq("run", "--receive=last", "--return=in/1", "--shell", "mkdir in; printf in/1 >in/1")
                is_refused = is_sent or lost
                client.zkq("run", "--receive=last", "--return=in", "mv", "in/1", "in/2", code=125 if is_refused else 0)
                self.assertEqual(
                    sorted(read_files(client.directory)),
                    ["in/1", "in/other"] if is_refused else ["in/1", "in/2", "in/other"],
                )

    def test_deletion_of_a_created_directory(self):
        client = self.new_client("tmp/keep")
        client.submit("--send=.", "--return=list", "touch", "list")
        client.submit("--receive=last", "--return=tmp", "--shell", "mkdir tmp; touch tmp/new")
        client.zkq("run", "--receive=last", "--return=.", "--shell", "mv tmp/new .; rmdir tmp")
        self.assertEqual(sorted(read_files(client.directory)), ["new", "tmp/keep"])

    def test_deletion_of_a_file_that_only_the_retry_of_a_source_has_got(self):
        for correction, follows in itertools.product(("send", "receive", "--send"), (True, False)):
            with self.subTest(correction=correction, follows=follows):
                client = self.new_client("in/1")
                value = "in" if correction.endswith("send") else client.submit("--send=in", "--return=in", "true")
                definition = "return: .\nshell: test -e in/1\n"
                client.write("a.yaml", definition)
                source = client.submit("--hold", "a.yaml")
                receiver = client.submit("--receive=" + source, "--return=.", "mv", "in/1", "in/2")
                client.zkq("release", source)
                client.zkq("wait", receiver, code=None)
                if correction.startswith("--"):
                    options = [correction, value]
                else:
                    client.write("a.yaml", "%s%s: %s" % (definition, correction, value))
                    options = ["--reread"]
                client.zkq("retry", *options, "--follow" if follows else "--wait", source)
                if not follows:
                    client.zkq("run", "--receive=last", "--return=.", "true")
                self.assertEqual(sorted(read_files(client.directory)), ["a.yaml", "in/2"])

    def test_deletion_passes_from_members_to_their_receiver(self):
        client = self.new_client("in/1", "in/2", "in/3", "in/4")
        client.submit("--array=1-2", "--send=in/{}", "--return=in", "rm", "in/{}")
        client.zkq("run", "--receive=last", "--return=in", "true")
        client.zkq(
            "run",
            "--file=-",
            text="return: in\nstages: {a: {array: 3-4, send: 'in/{}', shell: 'rm in/{}'}, b: {receive: a, shell: ls}}",
        )
        self.assertEqual((read_files(client.directory), len(read_trash(client.directory))), ({}, 4))

    def test_task_in_another_directory_deletes_nothing(self):
        client, other = self.new_client("a"), self.new_client("b")
        client.zkq("run", "--send=a", "--chdir=" + other.directory, "--return=.", "--shell", "rm $ZKQ_SCRATCH/a")
        self.assertEqual(read_files(client.directory), {"a": "a", "b": "b"})

    def test_result_cannot_reach_the_trash(self):
        for line in (
            regular(TRASH + "/id/a~", b""),
            regular("d/.ZKQ-TRASH/a", b""),
            deleted(TRASH),
            link("l", TRASH + "/id"),
        ):
            client = self.new_client(TRASH + "/id/a~")
            self.run_forged(
                client, ["--trust-file", "--send=.", "--return=."], [line.replace(" %s:0:0" % sha256(b""), "")], 125
            )
            self.assertEqual((os.listdir(client.directory), client.read(TRASH + "/id/a~")), ([TRASH], TRASH + "/id/a~"))

    def test_input_of_a_failed_job_stays(self):
        client = self.new_client("1", "2")
        command = "test {} = 1 && echo more >>{}"
        done = client.zkq("run", "--array=1-2", "--send={}", "--return={}", "--shell", command, code=1)
        self.assertEqual(read_files(client.directory), {"1": "1", "2": "2"})
        self.assertIn("the files of 1 successful member were not written", done.stderr)
        self.assertIn("would change the input of the job: 1;", done.stderr)
        (advice,) = re.findall("zkq retry .*--skip.*", done.stderr)
        self.assertIn(advice, client.zkq("get", "--force", "last", code=1).stderr)
        subprocess.run(
            advice.replace("zkq", shlex.join(self.cluster.program("zkq"))),
            shell=True,
            cwd=client.directory,
            env=self.cluster.environment,
            check=True,
        )
        self.assertEqual((client.read("1"), client.read("2")), ("1more\n", "2"))

    def test_output_that_the_command_names_is_no_input(self):
        client = self.new_client("out/a")
        client.zkq(
            "run", "--array=1-2", "--return=out", "--shell", "test {} = 1; mkdir out; echo new | tee out/a", code=1
        )
        self.assertEqual(client.read("out/a"), "new\n")

    def test_get_deletes_nothing(self):
        client = self.new_client("a")
        client.submit("-w", "--send=.", "--return=.", "mv", "a", "b")
        client.zkq("get", "--force", "--trust-file", "last", code=1)
        self.assertEqual(read_files(client.directory), {"a": "a"})

    def test_definition_of_another_submitter_deletes_nothing(self):
        """The submitter knows the victim's files. Only a definition from the same directory deletes or writes any."""
        victim, other = (self.new_client("a", ".git/config") for _ in range(2))
        fixed = other.directory + ".fixed"
        task = ["--send=.", "--return=.", "--shell", "rm a; echo planted >.git/config; test -e " + fixed]
        victim.zkq("cron", "set", "foreign", "--at=@yearly", "--send=.", "--return=.", "true")
        other.zkq("cron", "set", "foreign", "--at=@yearly", *task)
        failed = other.zkq("submit", "-w", *task, code=1).stdout.strip()
        pathlib.Path(fixed).touch()
        for command in ["cron", "run", "-f", "foreign"], ["retry", "-f", "--again", failed]:
            self.assertIn("--trust-file", victim.zkq(*command, code=125).stderr)
            self.assertEqual(read_files(victim.directory), {"a": "a", ".git/config": ".git/config"})
            trusting = self.new_client("a", ".git/config")
            for client, options in (other, []), (trusting, ["--trust-file"]):
                client.write("a", "a")
                client.write(".git/config", ".git/config")
                client.zkq(*command, *options)
                self.assertEqual(read_files(client.directory), {".git/config": "planted\n"})
        other.write("a", "a")
        other.zkq("cron", "set", "deleting", "--at=@yearly", "--send=a", "--return=.", "mv", "a", "GNUmakefile")
        victim.zkq("cron", "run", "-f", "deleting", code=125)
        self.assertEqual(read_files(victim.directory), {"a": "a", ".git/config": ".git/config"})

    # ---- during the download ----

    @contextlib.contextmanager
    def downloading(self, client, data):
        """Yields the process of a zkq run that waits for the contents of "changed", and is to delete "deleted"."""
        lines = [regular("changed", data), deleted("deleted")]
        # The worker may have been suspended before it has reported its drain.
        options = ["--array=1", "--not-on=stuck", "--send=.", "--return=."]
        with self.running(client, options, lines, member="[1]", worker="stuck") as process:
            self.cluster.wait(
                lambda: glob.glob(client.path(".zkq-partial-*")) or process.poll() is not None, 60, "the download"
            )
            yield process

    def test_changes_during_the_download(self):
        stuck = self.cluster.worker("stuck")
        self.cluster.ready(2)
        self.cluster.zkq("worker", "drain", "stuck")
        # One of the helpers serves downloads.
        helpers = [
            int(pid)
            for path in glob.glob("/proc/%d/task/*/children" % stuck.pid)
            for pid in pathlib.Path(path).read_text().split()
        ]
        for action in "changed", "deleted", "interrupt", "missing":
            # A small file would be read ahead with its manifest, before any local file is compared.
            client, data = self.new_client("changed", "deleted"), action.encode() * 50000
            before = read_files(client.directory)
            for pid in helpers:
                suspend(pid)
            with self.downloading(client, data) as process:
                if action in before:
                    before[action] = action.upper()
                    client.write(action, before[action])
                    self.store.put(data)
                if action == "interrupt":
                    process.terminate()
                    process.wait(60)
                for pid in helpers:
                    os.kill(pid, signal.SIGCONT)
                messages = process.stderr.read()
                self.assertEqual(process.wait(), 125, messages)
            self.assertEqual(
                (read_files(client.directory), "changed both" in messages), (before, action in before), messages
            )

    # ---- other files ----

    def test_unsent_file_that_has_changed_is_not_replaced(self):
        """A file that is moved into place with its directory keeps all of its times."""
        for edit in "printf OUT/A >out/a; touch -r old/a out/a", "mv out was; mv old out", "mv old/a out/a":
            client = self.new_client("out/a", "old/a")
            client.zkq(
                "run",
                "--return=out",
                "--shell",
                "mkdir out; touch out/a out/b; cd %s; %s" % (client.directory, edit),
                code=125,
            )
            self.assertEqual((len(client.read("out/a")), os.listdir(client.path("out"))), (5, ["a"]))

    def test_plain_name_is_returned_beside_other_matches(self):
        client = self.new_client("x1.txt")
        client.zkq("run", "--send=.", "--return=x[1].txt", "--shell", "printf new >'x[1].txt'")
        self.assertEqual(read_files(client.directory), {"x1.txt": "x1.txt", "x[1].txt": "new"})

    def test_excluded_files_are_no_leftovers(self):
        client = self.new_client(".venv/python", "src/cache/a", "out/old")
        done = client.zkq(
            "run",
            "--send=.",
            "--return=.",
            "--exclude=.venv",
            "--exclude=cache",
            "--exclude=out",
            "--return=out",
            "--shell",
            "mkdir out; touch out/new",
        )
        self.assertIn("not part of the result: out/old;", done.stderr)

    def test_changed_target_of_a_sent_link(self):
        for command in "echo more >>data", "rm data":
            client = self.new_client("real")
            os.symlink("real", client.path("data"))
            done = client.zkq("run", "--send=data", "--return=.", "--shell", command, code=125)
            self.assertIn("is a symbolic link whose target was sent", done.stderr)
            self.assertEqual(read_files(client.directory), {"data": "real", "real": "real"})

    def test_change_to_one_name_of_a_file(self):
        client = self.new_client("a", "c")
        os.link(client.path("a"), client.path("b"))
        os.link(client.path("c"), client.path("backup"))
        done = client.zkq("run", "--send=a", "--send=b", "--return=a", "--shell", "echo more >>a", code=125)
        self.assertIn("a is a hard link to another sent file", done.stderr)
        self.assertEqual(read_files(client.directory), {"a": "a", "b": "a", "c": "c", "backup": "c"})
        client.zkq(
            "run", "--send=.", "--exclude=backup", "--return=.", "--shell", "for f in a b c; do printf new >$f; done"
        )
        self.assertEqual(read_files(client.directory), {"a": "new", "b": "new", "c": "new", "backup": "c"})

    def test_links_stay_inside(self):
        client = self.new_client("secret")
        os.symlink("/etc", client.path("etc"))
        links = {
            "out/absolute": "/etc",
            "out/chain": "absolute/passwd",
            "out/detour": "inner/../..",
            "out/inner": "x",
            "out/secret": "../secret",
            "out/through": "../etc/passwd",
            "out/up": "../..",
        }
        client.write("out/x", "")
        messages = self.run_forged(
            client, ["--send=out", "--return=out", "--return=[eo]*"], [link(*pair) for pair in links.items()], 125
        )
        self.assertEqual(sorted(os.listdir(client.path("out"))), ["inner", "x"], messages)
        self.assertEqual([name for name in links if "the link " + name not in messages], ["out/inner"])

    def test_link_does_not_lead_through_one_that_stays(self):
        client = self.new_client()
        os.symlink("/etc", client.path("etc"))
        self.run_forged(client, ["--return=."], [deleted("etc"), link("x", "etc/passwd")], 125)
        self.assertEqual(os.listdir(client.directory), ["etc"])

    def test_replaced_file_is_not_more_readable(self):
        conditions.require_other_users(54001)
        client = self.new_client("private", "group", "listed")
        os.chmod(client.path("private"), 0o600)
        os.chmod(client.path("group"), 0o640)
        os.chown(client.path("group"), -1, 54001)
        acl = struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, 4, 54001, 4, 0, -1, 16, 4, -1, 32, 0, -1)
        with contextlib.suppress(OSError):
            os.setxattr(client.path("listed"), ACL, acl)

        def describe():
            return [
                (os.stat(path).st_mode, os.stat(path).st_gid, [os.getxattr(path, name) for name in os.listxattr(path)])
                for path in sorted(glob.glob(client.path("*")))
            ]

        before = describe()
        client.zkq("run", "--return=*", "--shell", "umask 022; touch private group listed")
        self.assertEqual((describe(), set(read_files(client.directory).values())), (before, {""}))
        self.assertIn(
            "private has the mode 600", client.zkq("run", "--send=.", "--return=.", "chmod", "644", "private").stderr
        )

    def test_protected_changes_are_reported(self):
        for command in "mkdir .empty", "chmod +x .rc", "rm .rc":
            client = self.new_client(".rc")
            self.assertIn(
                "--trust-file",
                client.zkq("run", "--file=-", text="---\n{send: ., return: ., shell: %s}" % command, code=125).stderr,
            )
            self.assertEqual((os.listdir(client.directory), os.access(client.path(".rc"), os.X_OK)), ([".rc"], False))

    def test_floods(self):
        client = self.new_client()
        task = client.submit("--return=.", "touch", "a")
        piece = b"x" * 1000
        self.store.put(piece)
        disk = os.statvfs(client.directory)
        huge = "f - 644 1.000000000 %d %s %s huge" % (2 * disk.f_blocks * disk.f_frsize, "0" * 64, "1" * 16)
        for lines, message in ([regular("%03d/%sf" % (i, "d/" * 1500), piece) for i in range(100)], "--trust-file"), (
            [huge],
            "No space left",
        ):
            self.forge(task, lines)
            self.assertIn(message, client.zkq("get", task, code=74).stderr)
            self.assertEqual(os.listdir(client.directory), [])

    @unittest.skipUnless(shutil.which("git"), "git is missing")
    def test_checkout_has_the_commit_of_the_task(self):
        client = self.new_client(".venv/lib/site.py")
        client.write("lib.rs", "#![no_std]\n")
        client.write(".gitignore", ".venv\n")
        os.symlink("/usr/bin/python3", client.path(".venv/python3"))
        os.symlink("python3", client.path(".venv/python"))

        def shell(text):
            return subprocess.check_output(text, shell=True, cwd=client.directory, text=True)

        shell(
            "git init -q; git config user.name a; git config user.email a@example.org; git add .; git commit -qm first"
        )
        done = client.zkq(
            "run",
            "--send=.",
            "--return=.",
            "--shell",
            "git status --porcelain; git mv lib.rs main.rs; git commit -qm second; git gc -q",
        )
        self.assertEqual(
            (done.stdout, shell("git status --porcelain; git log --format=%s; git fsck; ls")),
            ("", "second\nfirst\nmain.rs\n"),
        )

    # ---- jobs ----

    @stories.sanitized
    def test_one_layout(self):
        """After a retry, whose last stage changes a sent file."""
        client, other = self.new_client("total"), self.new_client()
        fixed = client.directory + ".fixed"
        client.write(
            "p.yaml",
            """stages:
  part: {array: 1-2, shell: 'test {} = 1 -o -e %s; echo {} >part{}', return: 'part{}'}
  side: {shell: 'mkdir out; echo side >out/side', return: out}
  sum: {send: total, receive: part, after-any: part, shell: cat part? >total, return: total}
"""
            % fixed,
        )
        client.zkq("run", "--file=p.yaml", code=1)
        self.assertEqual(client.read("total"), "total")
        pathlib.Path(fixed).touch()
        os.remove(client.path("p.yaml"))
        shutil.rmtree(client.path("out"))
        client.zkq("retry", "-f", "--as-submitted", "last")
        other.zkq("get", "last")
        wanted = {"total": "1\n2\n", "out/side": "side\n"}
        self.assertEqual((read_files(client.directory), read_files(other.directory)), (wanted, wanted))
        self.assertEqual(other.zkq("get", "last/part").stdout, "part1\npart2\n")

    def test_time_passes_through_stages(self):
        client = self.new_client("stamp")
        text = "send: .\nreturn: .\nstages: {a: {shell: touch -d @1 stamp}, b: {receive: a, shell: touch b}}"
        client.zkq("run", "--file=-", text=text)
        self.assertEqual(os.stat(client.path("stamp")).st_mtime, 1)

    def test_retry_notices_collision_with_earlier_member(self):
        client = self.new_client()
        fixed = client.directory + ".fixed"
        client.zkq(
            "run", "--array=1-2", "--return=same", "--shell", "test {} = 1 -o -e %s; echo {} >same" % fixed, code=1
        )
        pathlib.Path(fixed).touch()
        self.assertIn("same was also changed by", client.zkq("retry", "-f", "last", code=125).stderr)
        self.assertIn("DIR/{}", client.zkq("get", "--force", "last", code=1).stderr)
        client.zkq("get", "--directory=all/{}", "last")
        self.assertEqual(read_files(client.directory), {"same": "1\n", "all/1/same": "1\n", "all/2/same": "2\n"})

    def test_kept_stage_does_not_replace_a_correction(self):
        """The stage that runs again passes on what the kept one has made of the old file."""
        client = self.new_client("data", "settings")
        client.write(
            "p.yaml",
            """stages:
  first: {send: ., shell: echo more >>data, return: .}
  second: {receive: first, send: settings, shell: grep fixed settings >report, return: .}
""",
        )
        client.zkq("run", "p.yaml", code=1)
        client.write("settings", "fixed")
        client.write("data", "corrected")
        done = client.zkq("retry", "--reread", "--keep-results", "-f", "last", code=125)
        self.assertIn("data was changed both", done.stderr)
        self.assertEqual(client.read("data"), "corrected")

    def test_empty_list_sends_nothing(self):
        self.assertIn(
            "the input is empty", self.new_client().zkq("run", "--each=-", "--send={}", "cat", "{}", text="").stderr
        )

    # ---- where files come from ----

    def test_edit_during_the_run_is_newer_than_the_result(self):
        for stages in (
            "a: {send: source, shell: '%s', return: out}",
            "a: {send: source, shell: '%s', return: out}, b: {receive: a, shell: touch out, return: out}",
        ):
            client = self.new_client("source")
            command = "printf SOURCE >%s; cp source out" % client.path("source")
            done = client.zkq("run", "-q", "--file=-", text="stages: {%s}" % (stages % command))
            self.assertIn("1 input file: source;", done.stderr)
            self.assertLess(*(os.stat(client.path(name)).st_mtime_ns for name in ("out", "source")))

    def test_unchanged_input_replaces_only_its_exact_name(self):
        client, other = self.new_client("list"), self.new_client()
        other.write("list", "new")
        for pattern, code, contents in (".", 0, "list"), ("l*", 125, "list"), ("list", 0, "new"):
            client.zkq("run", "--send=" + other.path("list"), "--return=" + pattern, "true", code=code)
            self.assertEqual(client.read("list"), contents)
        client.submit("-w", "--send=.", "--return=*", "touch", "made")
        client.write("list", "edited")
        client.zkq("get", "--force", "last")
        self.assertEqual(read_files(client.directory), {"list": "edited", "made": ""})

    def test_file_elsewhere_changes_nothing_here(self):
        client = self.new_client("d/f")
        client.write("sub/d/f", "d/f")
        fixed = client.directory + ".fixed"
        client.write("sub/p.yaml", "send: d\nreturn: d\nshell: mv d/f d/g; test -e %s\n" % fixed)
        client.write(
            "sub/q.yaml",
            "send: d\nstages: {a: {shell: touch d/f, return: d}, b: {receive: a, shell: ls d >out, return: out}}",
        )
        before = read_files(client.directory)
        self.assertIn("cd " + client.path("sub"), client.zkq("run", "sub/p.yaml", code=125).stderr)
        client.zkq("submit", "-w", "sub/p.yaml", code=1)
        pathlib.Path(fixed).touch()
        self.assertIn(
            "was sent from the directory of the YAML file", client.zkq("retry", "-f", "last", code=125).stderr
        )
        self.assertNotIn("warning", client.zkq("run", "sub/q.yaml").stderr)
        self.assertEqual(read_files(client.directory), {**before, "out": "f\n"})

    def test_task_continues_the_work_of_another(self):
        client = self.new_client("data", "source")
        client.zkq("run", "--send=.", "--return=.", "--shell", "printf 1 >>data")
        client.write("source", "edited")
        client.zkq("run", "--receive=last", "--return=.", "--shell", "printf 2 >>data")
        self.assertEqual(read_files(client.directory), {"data": "data12", "source": "edited"})

    def test_later_version_of_an_input_wins(self):
        """Each member returns all of the input, and the kept ones have it without the correction."""
        for broken in "in/1", "in/3":
            client = self.new_client("in/1", "in/2", "in/3")
            client.write(broken, "")
            client.zkq("run", "--array=1-3", "--send=in", "--return=in", "test", "-s", "in/{}", code=1)
            client.write(broken, "corrected")
            job = client.zkq("retry", "--reread", "--keep-results", "--wait", "last").stdout.strip()
            client.zkq("get", "--directory=got", job)
            self.assertEqual(
                [client.read("got/" + broken), client.zkq("run", "--receive", job, "cat", broken).stdout],
                ["corrected"] * 2,
            )

    def test_edit_that_is_only_passed_on_is_named(self):
        text = """send: .
stages:
  edit: {shell: echo more | tee -a kept delivered; touch same new; rm gone, return: .}
  test: {receive: edit, shell: ls, return: delivered}
"""
        client = self.new_client("kept", "delivered", "same", "gone")
        done = client.zkq("run", "-q", "--file=-", text=text, code=125)
        self.assertIn("stage edit has changed 2 of your files only for later stages: gone, kept;", done.stderr)
        client.zkq(*re.search("'zkq (get [^']*)'", done.stderr)[1].split())
        self.assertEqual((client.read("kept"), client.read("DIR/kept")), ("kept", "keptmore\n"))

    def test_removed_output_that_is_not_restored_is_named(self):
        for pattern, options in (".", ["--as-submitted"]), ("out", ["--reread", "--keep-results"]):
            client = self.new_client("out/1", "source")
            fixed = client.directory + ".fixed"
            client.zkq(
                "run",
                "--array=1-2",
                "--send=.",
                "--return=" + pattern,
                "--shell",
                "test -e out/{} || cp %s out/{}" % fixed,
                code=1,
            )
            pathlib.Path(fixed).touch()
            os.unlink(client.path("out/1"))
            done = client.zkq("retry", "-qf", *options, "last", code=125)
            for done in done, client.zkq("get", "--apply", "last", code=1):
                self.assertIn("1 sent file that you have removed was not restored: out/1;", done.stderr)
            client.zkq(*re.search("'zkq (get [^']*)'", done.stderr)[1].split())
            self.assertEqual(sorted(read_files(client.directory)), ["out/1", "out/2", "source"])

    def test_old_files_of_a_member_without_a_result_are_not_restored(self):
        """Stage "all" returns the whole directory. The retry that gives up "own" is continued by a plain one. The
        error does not name a directory in which a later stage has written a file."""
        text = """send: out
stages:
  all: {shell: test -e %s, return: out}
  check: {shell: exit %d, skip-on: 99}
  own: {after: check, items: [a, b], shell: 'false {}', return: 'out/{}'}
  later: {after: all, shell: printf written >out/sub/new, return: out/sub/new}
"""
        for code in 99, 0:
            client = self.new_client("out/a/old", "out/kept", "out/sub/new")
            fixed = client.directory + ".fixed"
            client.write("p.yaml", text % (fixed, code))
            client.zkq("run", "p.yaml", code=1)
            if code == 0:
                client.zkq("retry", "--wait", "--skip=own", "last", code=1)
            pathlib.Path(fixed).touch()
            shutil.rmtree(client.path("out"))
            done = client.zkq("retry", "-qf", "--as-submitted", "last", code=125)
            self.assertIn(" not restored: out/a/old, out/kept;", done.stderr)
            self.assertEqual(read_files(client.path("out")), {"sub/new": "written"})
            self.assertFalse(os.path.exists(client.path("out/a")))
            client.zkq(*re.search("'zkq (get [^']*)'", done.stderr)[1].split())
            self.assertEqual(sorted(read_files(client.path("out"))), ["a/old", "kept", "sub/new"])

    def test_only_a_given_up_member_may_lack_its_file(self):
        client = self.new_client("in/1", "in/2", "in/3")
        options = ["--array=1-3", "--send=in/{}", "--return={}.out", "--shell", "grep -e 1 -e fixed in/{} >{}.out"]
        client.zkq("submit", "--wait", *options, code=1)
        os.unlink(client.path("in/2"))
        for skip in [], ["--skip=[3]"]:
            self.assertIn("cannot read in/2", client.zkq("retry", "--reread", *skip, "last", code=66).stderr)
        client.zkq("retry", "--wait", "--reread", "--skip=[2]", "last", code=1)
        client.write("in/3", "fixed")
        client.zkq("retry", "--follow", "--reread", "last")
        self.assertEqual(sorted(read_files(client.directory)), ["1.out", "3.out", "in/1", "in/3"])
        self.assertIn("cannot read in/2", client.zkq("retry", "--rerun-changed", "last", code=66).stderr)

    def test_new_file_is_no_leftover(self):
        for commands in ["run"], ["submit", "get --apply last"]:
            client = self.new_client("inbox/a", "out/old")
            script = "touch %s; rm inbox/a; mkdir out" % client.path("inbox/new")
            options = ["--wait"] * (len(commands) > 1) + ["--send=inbox", "--return=inbox", "--return=out"]
            done = client.zkq(commands[0], *options, "--shell", script)
            if commands[1:]:
                done = client.zkq(*commands[1].split())
            self.assertIn(": out/old; check for leftovers", done.stderr)
            self.assertIn(": inbox/new; added or changed here after the submission", done.stderr)

    def test_first_proposal_does_not_process_own_results_again(self):
        client = self.new_client("1", "2")
        client.write(
            "p.yaml",
            "stages:\n  a: {array: 1-2, send: '{}', return: '{}', shell: 'printf + >>{}'}\n"
            "  b: {after: a, shell: touch b, return: b}\n  c: {receive: b, shell: ls}\n",
        )
        self.assertNotIn("passed on", client.zkq("run", "p.yaml").stderr)
        refusal = client.zkq("retry", "--follow", "--from=c", "last", code=125).stderr
        done = client.zkq(*shlex.split(re.search(": zkq (retry .*)", refusal)[1]), "--verbose")
        self.assertEqual(client.read("1"), "1+")
        self.assertIn("the files of b were passed on", done.stderr)

    def test_old_output_does_not_take_the_place_of_a_refused_one(self):
        """Member 2 returns all of out, including the old version of the file that member 1 has written."""
        client = self.new_client("out/1", "out/up-to-date", "source")
        fixed = client.directory + ".fixed"
        script = "echo new >out/{}; test {} = 1 || test -e " + fixed
        client.zkq("run", "--array=1-2", "--send=.", "--return=out", "--shell", script, code=1)
        client.write("source", "corrected")
        client.zkq("retry", "--follow", "--reread", "--keep-results", "last", code=1)

        pathlib.Path(fixed).touch()
        shutil.rmtree(client.path("out"))
        done = client.zkq("retry", "--follow", "--as-submitted", "last", code=125)
        self.assertIn("out/1 was changed both here and by the task", done.stderr)
        self.assertEqual(read_files(client.path("out")), {"2": "new\n"})

    def test_no_member_restores_a_file_that_another_has_written(self):
        """Every member returns all of out. The outcome must not depend on the order of the members."""
        for writer, refusal, is_owner in itertools.product("12", ["correction", "edit"], [True, False]):
            with self.subTest(writer=writer, refusal=refusal, is_owner=is_owner):
                client = self.new_client("out/removed", "out/edited", "out/up-to-date")
                fixed = client.directory + ".fixed"
                script = "test {} != %s || echo new | tee out/removed out/edited; test {} != 3 || test -e %s"
                arguments = ["-w", "--array=1-3", "-j1", "--send=.", "--return=out", "--shell"]
                job = client.zkq("submit", *arguments, script % (writer, fixed), code=1).stdout.strip()
                pathlib.Path(fixed).touch()

                if not is_owner:
                    client = self.new_client("out/removed", "out/edited", "out/up-to-date")
                os.unlink(client.path("out/removed"))
                os.unlink(client.path("out/up-to-date"))
                if refusal == "edit":
                    client.write("out/edited", "mine")
                wanted = read_files(client.directory)
                options = ["--env=X=1", "--keep-results"] * (refusal == "correction")
                options += ["--as-submitted" if is_owner else "--trust-file"]
                done = client.zkq("retry", "--follow", *options, job, code=125)
                self.assertIn("was changed both here and by the task", done.stderr)
                self.assertEqual(read_files(client.directory), wanted)

    def test_no_other_job_hides_a_removal_from_a_kept_result(self):
        """One command retries two jobs. The other job passes the removed file on, or writes the same contents."""
        for action, is_first in itertools.product(["true", "test {} != 2 || echo new >out/removed"], [True, False]):
            with self.subTest(action=action, is_first=is_first):
                client = self.new_client("out/removed")
                fixed = client.directory + ".fixed"
                arguments = ["submit", "-w", "--array=1-2", "--send=.", "--return=out", "--shell"]
                jobs = [
                    client.zkq(*arguments, "%s; test {} = 1 || test -e %s" % (script, fixed), code=1).stdout.strip()
                    for script in ("test {} != 1 || echo new >out/removed", action)
                ]
                pathlib.Path(fixed).touch()
                os.unlink(client.path("out/removed"))

                order = jobs if is_first else reversed(jobs)
                done = client.zkq("retry", "-f", "--as-submitted", "--env=X=1", "--keep-results", *order, code=125)
                self.assertIn(jobs[0] + "[1]: out/removed was changed both here and by the task", done.stderr)
                if action == "true":
                    self.assertEqual(read_files(client.directory), {})

    def test_missing_input_does_not_postpone_a_result(self):
        client = self.new_client("in")
        script = "touch made{}; test {} = 1"
        job = client.zkq("submit", "-w", "--array=1-2", "--send=in", "--return=.", "--shell", script, code=1)
        os.unlink(client.path("in"))
        done = client.zkq("retry", "--follow", "--as-submitted", job.stdout.strip(), code=1)
        self.assertNotIn("not restored", done.stderr)
        self.assertEqual(read_files(client.directory), {"made1": ""})

    def test_get_spares_the_input_of_a_failed_job(self):
        client = self.new_client("1", "2")
        client.zkq(
            "submit", "-w", "--array=1-2", "--send={}", "--return={}", "--shell", "test {} = 1; echo more >>{}", code=1
        )
        for options in ["last"], ["--force", "last"], ["--force", "last[1]"]:
            self.assertNotIn("--force", client.zkq("get", *options, code=1).stderr)
        self.assertEqual(read_files(client.directory), {"1": "1", "2": "2"})

    def test_other_edits_are_newer_than_the_result(self):
        for command in "run", "submit":
            for is_new in True, False:
                client, other = self.new_client("src/a"), self.new_client("header")
                path = client.path("src/new") if is_new else other.path("header")
                client.zkq(
                    command,
                    *["-w"] * (command == "submit"),
                    "--send=src",
                    "--send=" + other.path("header"),
                    "--return=out",
                    "--shell",
                    "echo edit >%s; touch out" % path
                )
                client.zkq("get", "last")
                self.assertLess(os.stat(client.path("out")).st_mtime_ns, os.stat(path).st_mtime_ns)

    def test_path_outside_the_directory_of_a_file(self):
        client, other = self.new_client("d/a"), self.new_client("d/a")
        client.zkq("run", "--send=" + other.path("d"), "--return=.", "--shell", "echo more >>d/a", code=125)
        client.write("ci/p.yaml", "send: ../d\nreturn: d\nshell: mv d/a d/b\n")
        client.zkq("run", "ci/p.yaml")
        self.assertEqual(read_files(client.path("d")), {"b": "d/a"})

    def test_exclusion_hides_no_result(self):
        client = self.new_client("out/a", ".git/HEAD")
        client.zkq("run", "--send=.", "--exclude=out/*", "--return=out", "touch", "out/a", code=125)
        client.zkq("run", "--send=.", "--exclude=out/*", "--return=out/*", "touch", "out/a")
        client.zkq("run", "--send=.", "--exclude=build", "--return=.", "touch", "build", ".git/build")
        self.assertEqual(read_files(client.directory), {"out/a": "", ".git/HEAD": ".git/HEAD", ".git/build": ""})

    def test_kept_stage_does_not_restore_a_removed_file(self):
        client = self.new_client("in/a", "in/b")
        client.write(
            "p.yaml",
            "send: in\nstages:\n  a: {shell: touch app, return: .}\n" "  b: {receive: a, shell: test ! -e in/b}\n",
        )
        client.zkq("run", "p.yaml", code=1)
        os.unlink(client.path("in/b"))
        self.assertIn("would pass on in/b", client.zkq("retry", "--reread", "--keep-results", "last", code=1).stderr)
        client.zkq("retry", "--reread", "--rerun-changed", "--wait", "last")

    def test_kept_stage_passes_on_the_input_of_an_outside_source(self):
        client = self.new_client("data/d", "conf", "in/a")
        source = client.submit("--wait", "--send=data", "--return=data", "true")
        client.write(
            "p.yaml",
            "stages:\n  a: {receive: %s, send: [conf, in], return: [data, in], shell: cp conf data/made}\n"
            "  b: {receive: a, send: conf, shell: grep -q new conf}\n" % source,
        )
        client.zkq("run", "p.yaml", code=1)
        client.write("conf", "new")
        retry = ["retry", "--wait", "--reread", "--keep-results", "last"]
        client.zkq(*retry)
        # The definition of a successful job is no longer stored.
        client.write("conf", "newer")
        client.zkq(*retry, "--from=b")
        os.rename(client.path("in/a"), client.path("in/b"))
        self.assertIn("would pass on in/a", client.zkq(*retry, "--from=b", code=125).stderr)

    def test_reread_refuses_an_edited_start_condition(self):
        client = self.new_client()
        old, new = (client.submit("--wait", "--return=v", "touch", "v") for _ in range(2))
        script, pipeline = "#!/bin/sh\n#ZKQ %s\nfalse\n", "%s\nstages: {a: {shell: 'false', %s}}\n"
        cases = {
            "job.sh": (
                script % ("--start-by=1h --receive " + old),
                [script % ("--start-by=1h --receive " + new), script % ("--receive " + old)],
            ),
            "p.yaml": (
                pipeline % ("after: " + old, ""),
                [
                    pipeline % ("after: " + new, ""),
                    pipeline % ("after: " + old, "start-by: 1h"),
                    pipeline % ("hold: true\nafter: " + old, ""),
                ],
            ),
        }
        for name, (original, edits) in cases.items():
            client.write(name, original)
            os.chmod(client.path(name), 0o755)
            client.zkq("run", "./" + name, code=1)
            for edited in edits:
                client.write(name, edited)
                self.assertIn("a retry cannot change a hold", client.zkq("retry", "--reread", "last", code=1).stderr)
            client.zkq("retry", "--reread", "--no-deps", "--dry-run", "last")
            client.write(name, original.replace("false", "true"))
            client.zkq("retry", "--reread", "--wait", "last")

    def test_reread_refuses_another_source(self):
        """A name may stand for a retry of the original source, but not for a new submission."""
        for number, (field, word) in enumerate(
            [("receive", "last"), ("receive-each", "last"), ("receive", "%(other)s,last[1]"), ("receive", "%(name)s")]
        ):
            client, name = self.new_client(), "source%d" % number
            submit = ["--wait", "--name=" + name, "--array=1", "--return=v", "--shell"]
            other = client.submit("--wait", "--return=w", "touch", "w")
            source = client.submit(*submit, "echo intended >v")
            text = "%s: '%s'\narray: 1\nshell: cat v; false\n"
            client.write("p.yaml", text % (field, word % {"other": other, "name": name}))
            job = client.zkq("submit", "--wait", "p.yaml", code=1).stdout.strip()
            if "name" in word:
                source = client.zkq("retry", "--wait", "--from=" + name, source).stdout.strip()
                job = client.zkq("retry", "--wait", "--reread", job, code=1).stdout.strip()
            client.submit(*submit, "echo unrelated >v")
            self.assertIn("instead of " + source, client.zkq("retry", "--reread", job, code=1).stderr)
            client.write("p.yaml", text % (field, source))
            self.assertEqual(client.zkq("retry", "--follow", "--reread", job, code=1).stdout, "intended\n")

    def test_reread_explains_a_misplaced_directive(self):
        client = self.new_client()
        client.write("job.sh", "#!/bin/sh\nfalse\n")
        client.zkq("run", "--script=job.sh", code=1)
        client.write("job.sh", "#!/bin/sh\n#ZKQ --hold\n")
        self.assertIn("'--hold' cannot be used in a script", client.zkq("retry", "--reread", "last", code=64).stderr)

    def test_regenerated_file_is_not_taken_for_the_local_one(self):
        client = self.new_client("out/a")
        task = client.zkq(
            "submit", "-w", "--send=.", "--return=out", "--shell", "cp -a out new; sleep 0.02; cp -a new/a out"
        ).stdout.strip()
        client.write("out/a", "another result")
        self.assertIn("another version", client.zkq("run", "--send=.", "--receive", task, "true", code=125).stderr)
        self.assertIn("out/a differs", client.zkq("get", "--force", task, code=1).stderr)
        self.assertEqual(read_files(client.directory), {"out/a": "another result"})

    def test_received_version_replaces_no_edit(self):
        """For each way in which a file can pass through two tasks, with and without an edit between them."""
        for exists, fetches, sends, appends, edits in itertools.product([False, True], repeat=5):
            with self.subTest(exists=exists, fetches=fetches, sends=sends, appends=appends, edits=edits):
                client = self.new_client("other", *["f"] * exists)
                client.zkq("run" if fetches else "submit", "--send=.", "--return=.", "--shell", "printf 1 >>f")
                if edits:
                    client.write("f", "edited")
                client.zkq(
                    "run",
                    *["--send=."] * sends,
                    "--receive=last",
                    "--return=.",
                    "--shell",
                    "printf 2 >>f" if appends else "true",
                    code=125 if edits else 0
                )
                self.assertEqual(client.read("f"), "edited" if edits else "f" * exists + "1" + "2" * appends)

    def test_output_that_was_up_to_date_is_not_left_out(self):
        client = self.new_client("out/a", "source")
        client.zkq("run", "--send=.", "--return=out", "--shell", "test $OK; touch out/b", code=1)
        os.unlink(client.path("out/a"))
        advice = client.zkq("retry", "--follow", "--as-submitted", "-eOK=1", "last", code=125).stderr
        self.assertEqual(read_files(client.path("out")), {"b": ""})
        client.zkq(*re.search("'zkq (get .*)'", advice)[1].split())
        self.assertEqual(client.read("out/a"), "out/a")
        client.write("out/a", "another build")
        self.assertIn("out/a differs", client.zkq("get", "--force", "last", code=1).stderr)

    def test_no_member_overrides_what_another_has_written(self):
        """Whatever the sent version is, status 0 requires the version of each member that has written the file."""
        actions = {"true": None, "rm out/f": "", "printf out/f >out/f": "out/f", "printf new >out/f": "new"}
        for first, second in itertools.combinations(actions, 2):
            with self.subTest(first=first, second=second):
                client = self.new_client("out/f")
                wanted = {actions[first], actions[second]} - {None}
                script = "if [ {} = 1 ]; then %s; else %s; fi" % (first, second)
                client.zkq(
                    "run", "--array=1-2", "--send=.", "--return=out", "--shell", script, code=125 * (len(wanted) > 1)
                )
                self.assertIn(read_files(client.directory).get("out/f", ""), wanted)

    def test_retry_does_not_mix_versions_of_a_source(self):
        client = self.new_client()
        client.write("p.yaml", "stages: {a: {array: 1-2, send: in, shell: 'sed -n {}p in >d{}', return: 'd{}'}}")
        for option in "--receive", "--receive-each":
            client.write("in", "old\nbad\n")
            source = client.zkq("submit", "-w", "p.yaml").stdout.strip()
            job = client.zkq(
                "submit", "-w", "--array=1-2", option, source, "--return=o{}", "--shell", "grep -v bad d{} >o{}", code=1
            ).stdout.strip()
            client.write("in", "new\nbad\n")
            source = client.zkq("retry", "-w", "--from=a", source).stdout.strip()
            self.assertIn("--keep-results", client.zkq("retry", job, code=1).stderr)
            job = client.zkq("retry", "-w", "--rerun-changed", job, code=1).stdout.strip()
            # The source is now the same as for the kept member.
            client.zkq("retry", "--dry-run", job)
            client.write("in", "last\nlast\n")
            client.zkq("retry", "-w", "--from=a", source)
            client.zkq("retry", "-f", "--rerun-changed", job)
            self.assertEqual(client.read("o1") + client.read("o2"), "last\nlast\n")

    def test_edit_survives_a_chain_of_receivers(self):
        for form in [], ["--array=1"]:
            client = self.new_client()
            client.zkq("run", "--return=.", "touch", "f")
            client.write("f", "edited")
            client.zkq("submit", *form, "--receive=last", "--return=.", "--shell", "echo more >>f")
            client.zkq("run", "--receive=last", "--return=.", "true", code=125)
            self.assertEqual(client.read("f"), "edited")

    def test_source_from_elsewhere_replaces_its_earlier_result(self):
        client, other = self.new_client(), self.new_client()
        for day in "12":
            source = other.submit("--return=f", "--shell", "printf %s >f" % day)
            client.zkq("run", "--receive", source, "--return=.", "true")
            self.assertEqual(client.read("f"), day)
        client.write("f", "edited")
        client.submit("--receive", source, "--return=f", "--shell", "echo more >>f")
        client.zkq("run", "--receive=last", "--return=f", "true", code=125)
