# SPDX-License-Identifier: Apache-2.0
"""What a task gets of the local files: the tree as it is, without what is excluded, and only the files of its item."""
import glob
import json
import os
import random
import signal
import socket
import subprocess
import unittest

from harness import conditions, diskimage, stories, userdir

LIST = r"find . -mindepth 1 -printf '%P %y %m %T@ %l\n' | LC_ALL=C sort"
NAMES = r"echo $(find . ! -type d | LC_ALL=C sort)"


class Cases:
    """The cases that must hold with and without a file store."""

    has_store = False

    @classmethod
    def setUpClass(cls):
        cls.cluster = stories.Cluster().__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.cluster.dispatcher("d1")
        cls.worker = cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)
        cls.store = cls.cluster.store() if cls.has_store else None

    def setUp(self):
        self.client = userdir.Client(self.cluster, self.id())
        self.random = random.Random(self.id())

    def shell(self, command):
        return subprocess.check_output(command, shell=True, cwd=self.client.directory, text=True, errors="replace")

    def create(self, *names):
        """The files are large enough for the store if there is one."""
        for name in names:
            self.client.write(name, self.random.randbytes(70000 if self.has_store else 1000))

    @stories.sanitized
    def test_tree_arrives_as_it_is(self):
        self.create("data", "sub/\udcff\n")
        self.shell(
            "echo '#![no_std]' >lib.rs; mkdir -m 700 empty; ln -s /etc outside; ln -s ../../gone sub/broken; "
            "touch -d '1960-01-01 0:0:0.5' data; touch -d @0 lib.rs; chmod 555 sub"
        )
        local = self.shell(LIST)
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind("/proc/self/fd/%d/socket" % os.open(self.client.directory, os.O_PATH))
        done = self.client.zkq("run", "--send=.", "--shell", LIST)
        self.assertEqual(done.stdout, local)
        self.assertIn("socket was not sent", done.stderr)
        self.shell("chmod 755 sub")

    def test_only_named_links_are_followed(self):
        self.create("project/in/a", "other/b")
        self.shell("ln -s ../other project/named; ln -s ../other project/kept")
        self.client.directory += "/project"
        done = self.client.zkq("run", "--send=.", "--send=named", "--shell", NAMES)
        self.assertEqual(done.stdout, "./in/a ./kept ./named/b\n")
        self.assertEqual(
            self.client.zkq("run", "--send", self.client.path("in/a"), "--shell", NAMES).stdout, "./in/a\n"
        )
        for item in "kept/b", "kept", "../other/b", self.client.path("in/a"), "missing":
            self.assertIn(item, self.client.zkq("run", "--each=-", "--send={}", "true", text=item, code=125).stderr)
        self.client.zkq("run", "--trust-file", "--each=-", "--send={}", "test", "-f", text="kept/b")

    def test_exclude(self):
        self.create(".env", "a.o", "src/b.o", "src/named.o", "src/build/c", "build/d")
        options = "--send=.", "--send=src/named.o", "--exclude=.env", "--exclude=*.o", "--exclude=/build"
        self.assertEqual(self.client.zkq("run", *options, "--shell", NAMES).stdout, "./src/build/c ./src/named.o\n")
        self.client.write(
            "job.yaml",
            "send: .\nexclude: ['*.o', '*.yaml']\nstages:\n"
            "  a: {exclude: build, shell: %s}\n  b: {exclude: '.*', shell: %s}\n" % ((json.dumps(NAMES),) * 2),
        )
        self.assertCountEqual(
            self.client.zkq("run", "--file=job.yaml").stdout.splitlines(), ["./.env", "./build/d ./src/build/c"]
        )
        for pattern in "**/x", "!x", "*.{o,a}", "../x", ".":
            self.client.zkq("submit", "--send=.", "--exclude", pattern, "true", code=64)

    @stories.sanitized
    def test_each_member_gets_only_its_files(self):
        self.create(
            "lib", "in/a.dat", "in/a.idx", "in/\udcff %.dat", "in/\udcff %.idx", "in/d.dat/x", "in/d.idx", "in/no"
        )
        self.assertIn("has no items", self.client.zkq("submit", "--send={}", "true", code=66).stderr)
        self.client.write("items", b"in/a.dat\n./in/\xff %.dat\nin/d.dat\n")
        done = self.client.zkq(
            "run",
            "--keep-order",
            "--each=items",
            "--send=lib",
            "--send={}",
            "--send={.}.idx",
            "--shell",
            ": {}; " + NAMES,
        )
        self.assertEqual(
            done.stdout.splitlines(),
            [
                "./in/a.dat ./in/a.idx ./lib",
                "./in/\ufffd %.dat ./in/\ufffd %.idx ./lib",
                "./in/d.dat/x ./in/d.idx ./lib",
            ],
        )

    def test_stages_and_schedules_select_their_files(self):
        self.create("p/1", "p/2")
        command = json.dumps(": {}; " + NAMES)
        stages = (
            "stages:\n  a: {items: ['1', '2'], send: '{}', shell: %s}\n"
            "  b: {items: [['1', '2'], ['2', '1']], send: '{2}', shell: %s}\n"
            "  c: {array: 2-2, send: '{}', shell: %s}\n" % ((command,) * 3)
        )
        self.client.write("p/job.yaml", stages)
        done = self.client.zkq("run", "--keep-order", "--file=p/job.yaml")
        self.assertEqual([line.split()[-1] for line in done.stdout.splitlines()], ["./1", "./2", "./2", "./1", "./2"])
        self.client.zkq("cron", "set", "own", "--at=@yearly", "--exclude=*.o", "--file=p/job.yaml")
        self.client.zkq("cron", "export", "exported.yaml")
        self.assertIn("0 of 1 schedules", self.client.zkq("cron", "apply", "--dry-run", "exported.yaml").stderr)


class Inline(Cases, unittest.TestCase):
    pass


class Stored(Cases, unittest.TestCase):
    has_store = True

    def list_pieces(self):
        return {name: len(self.cluster.objects.read(name)) for name in self.cluster.objects.names() if "/in/" in name}

    def test_cost_does_not_grow_with_the_job(self):
        names = ["in/%d" % number for number in range(800)]
        for name in names:
            self.client.write(name, self.random.randbytes(4000))
        command = "--hold", "--each=-", "--send={}", "cksum"
        job = self.client.zkq("submit", *command, text="\n".join(names)).stdout.strip()
        before, cache = self.list_pieces(), set(glob.glob(self.worker.state_dir + "/cache/*"))
        self.client.zkq("cancel", job + "[2-800]")
        self.client.zkq("release", job)
        self.client.zkq("wait", job + "[1]")
        self.assertEqual(self.client.zkq("logs", job + "[1]").stdout, self.shell("cksum in/0"))
        self.assertEqual(len(set(glob.glob(self.worker.state_dir + "/cache/*")) - cache), 3)  # root, part, contents

        self.client.write("in/77", b"corrected")
        self.client.zkq("submit", *command, text="\n".join(names))
        self.assertLessEqual(len(self.list_pieces()) - len(before), 6)

    def test_cache_that_changes_after_its_verification(self):
        """The transfer is stopped, so that the stager has verified the piece, but has sent only a part of it."""
        for option in "--send=data", "--stdin=data":
            self.client.write("data", self.random.randbytes(4000000))
            task = self.client.submit("--hold", option, "--shell", "cat data 2>/dev/null | cksum || true; cksum")
            known = set(glob.glob(self.worker.state_dir + "/cache/*"))
            self.store.suspend()
            self.client.zkq("release", task)
            self.cluster.wait(lambda: self.worker.helper_pid(b"zkq-transfer"), 60, "the transfer")
            transfer = self.worker.helper_pid(b"zkq-transfer")
            stories.suspend(transfer)
            self.store.signal(signal.SIGCONT)

            def find_piece():
                return [
                    path
                    for path in set(glob.glob(self.worker.state_dir + "/cache/*")) - known
                    if os.path.getsize(path) == 4000000
                ]

            self.cluster.wait(find_piece, 60, "the download")
            with open(find_piece()[0], "r+b") as piece:
                piece.seek(3000000)
                piece.write(b"damage")
            os.kill(transfer, signal.SIGCONT)
            self.assertIn(self.shell("cksum <data"), self.cluster.result(task, 120)["tail"])


class Expired(unittest.TestCase):
    @stories.slow
    def test_retry_reports_files_that_it_cannot_deliver(self):
        """The queue keeps fewer results than the job has members."""
        with stories.Cluster() as cluster:
            cramped = cluster.dispatcher("d1")
            cluster.worker("w1", 4)
            cluster.ready(1).store()
            first, other = userdir.Client(cluster, "first"), userdir.Client(cluster, "other")
            command = "test {} != 2000 -o -e %s/ok; mkdir out; echo {} >out/{}" % cluster.folder
            # This takes half a minute of CPU time, which the test shares with others.
            first.zkq("run", "--array=1-2000", "--return=out/{}", "--shell", command, code=1, timeout_s=600)
            job = json.loads(first.zkq("show", "--json", "last").stdout)["items"][0]["id"]
            cluster.client.set(stories.QUEUE, b'{"v":1,"retain_count":1000}')
            cluster.wait(
                lambda: cluster.zkq("show", job + "[1]").returncode != 0, 120, "retention removes the first result"
            )
            # No further result may disappear while a retry reads it.
            cramped.terminate()
            cluster.client.set(stories.QUEUE, b'{"v":1}')
            cluster.dispatcher("d2")
            self.assertIn("may be missing here", other.zkq("retry", "--follow", "--trust-file", job, code=125).stderr)
            first.write("../ok", "")
            self.assertIn("may be missing here", first.zkq("retry", "--follow", "last", code=125).stderr)
            self.assertEqual(len(os.listdir(first.path("out"))), 2000)


class Kept(unittest.TestCase):
    """Files that tasks get without a copy: those of --share, and reflinks."""

    # Tasks print this for the file "ref": its inode, mode and checksum.
    SHOW = "echo $(stat -c '%i %a' ref) $(cksum <ref)"

    def start(self, *options):
        cluster = self.cluster = stories.Cluster().__enter__()
        self.addCleanup(cluster.__exit__, None, None, None)
        os.chmod(cluster.folder, 0o755)
        has_nobody = conditions.succeeds("setpriv", "--reuid=65534", *cluster.program("zkq"), "--version")
        cluster.dispatcher("d1")
        self.worker = cluster.worker(
            "w1", 4, queues="default,other", extra=["--user=nobody"] * has_nobody + list(options)
        )
        cluster.ready(1)
        cluster.store()
        self.client = userdir.Client(cluster, "client")

    def write_reference(self, seed, size=2 << 20):
        self.client.write("ref", random.Random(seed).randbytes(size))
        return subprocess.run(
            "cksum <ref", shell=True, cwd=self.client.directory, capture_output=True, text=True, check=True
        ).stdout.strip()

    def show(self, *options, then=":"):
        """Returns the set of what the tasks have seen."""
        done = self.client.zkq("run", *options, "--shell", self.SHOW + "; " + then)
        return {tuple(line.split(" ", 2)) for line in done.stdout.splitlines()}

    @stories.sanitized
    def test_share(self):
        self.start()
        client, checksum = self.client, self.write_reference(1)
        ((inode, *seen),) = self.show("--share=ref", "--array=1-8")
        self.assertEqual(seen, ["444", checksum])
        client.write("p.yaml", 'stages:\n  one: {share: [ref], shell: "%s"}\n' % self.SHOW)
        client.write("job.sh", "#!/bin/sh\n#ZKQ --share=ref\n" + self.SHOW)
        for command in (
            ["--file=p.yaml"],
            ["./job.sh"],
            ["--share=" + client.path("ref"), "--return=.", "--shell", self.SHOW],
        ):
            self.assertEqual(client.zkq("run", *command).stdout.split(" ", 2), [inode, "444", checksum + "\n"])
        self.assertTrue(os.stat(client.path("ref")).st_mode & 0o200)
        client.zkq("queue", "create", "other")
        for options in ["--share=ref", "-Qother"], ["--send=ref"]:
            self.assertNotIn(inode, [one[0] for one in self.show(*options)])
        for change in "touch ref", "chmod u+w ref":
            seen = self.show("--share=ref", "--array=1-3", "--max-running=1", then=change)
            self.assertEqual({one[1:] for one in seen}, {("444", checksum)}, change)
        for change, options in ("echo >>ref", []), ("echo 1<>ref", ["--chdir=/"]):
            text = 'cd "$ZKQ_SCRATCH"; %s; chmod u+w ref; %s; chmod u-w ref' % (self.SHOW, change)
            done = client.zkq(
                "run", "--share=ref", "--array=1-3", "--max-running=1", *options, "--shell", text, code=125
            )
            self.assertEqual([line.split(" ", 2)[1:] for line in done.stdout.splitlines()], [["444", checksum]] * 3)
            self.assertRegex(done.stderr, "3 FAILED .*has changed the shared file ref")
        self.assertIn("use send", client.zkq("run", "--share={}", "--array=1", "true", code=125).stderr)

    def test_replaced_shared_file_stays_writable(self):
        """sed gives its new file the mode of the old one."""
        self.start()
        for number, options in enumerate((["--share=ref"], ["--share=."], ["--share=ref", "--array=1"])):
            self.client.write("ref", b"old\n")
            mode = os.stat(self.client.path("ref")).st_mode
            self.client.zkq("run", *options, "--return=ref", "sed", "-i", "s/old/%d/" % number, "ref")
            with open(self.client.path("ref"), encoding="ascii") as file:
                self.assertEqual((file.read(), os.stat(file.name).st_mode), ("%d\n" % number, mode))

    def test_retry_and_schedule_share_too(self):
        self.start()
        client = self.client
        self.write_reference(1)
        client.zkq("run", "--share=ref", "--shell", self.SHOW + "; false", code=1)
        checksum = self.write_reference(2)
        self.assertIn(" 444 " + checksum, client.zkq("retry", "--reread", "--follow", "last", code=1).stdout)
        client.zkq("cron", "set", "nightly", "--at=@yearly", "--share=ref", "--shell", self.SHOW)
        client.zkq("cron", "export", "all.yaml")
        self.assertIn("0 of 1 schedules changed", client.zkq("cron", "apply", "all.yaml").stderr)
        self.assertIn(" 444 " + checksum, client.zkq("cron", "run", "--follow", "nightly").stdout)

    def test_disk_space_is_limited(self):
        self.start("--cache-size=5M")
        for seed in range(5):
            self.write_reference(seed)
            self.show("--share=ref")

        def measure(pattern):
            return sum(os.path.getsize(path) for path in glob.glob(self.worker.state_dir + pattern))

        self.assertLessEqual(measure("/cache/*"), (5 + 2) << 20)
        self.cluster.wait(lambda: 0 < measure("/scratch/*.kept/*") <= 5 << 20, 60, "old shared files are removed")

    def test_reflinks(self):
        with diskimage.mounted("xfs") as disk:
            self.start("--state-dir=" + disk)
            checksum = self.write_reference(1, 16 << 20)
            free = []
            for options in [], ["--array=1-8"]:
                lines = self.client.zkq(
                    "run", "--send=ref", *options, "--shell", self.SHOW + " $(stat -fc '%a %S' .); echo 1<>ref"
                ).stdout
                self.assertEqual({" ".join(line.split()[1:4]) for line in lines.splitlines()}, {"644 " + checksum})
                free.append(min(int(line.split()[4]) * int(line.split()[-1]) for line in lines.splitlines()))
            self.assertLess(free[0] - free[1], 16 << 20)
