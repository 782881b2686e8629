# SPDX-License-Identifier: Apache-2.0
"""If the user has named no files, zkq discards none in silence: see "Left files" in zkq-files(7)."""
import base64
import glob
import io
import json
import os
import re
import shlex
import subprocess
import tarfile
import time
import unittest

from harness import conditions, secretfile, stories
from harness.accounts import ANNA, Machine
from harness.httpclient import Web
from harness.inbox import moved_id, put
from harness.stories import QUEUE, Cluster
from harness.userdir import Client
from tasks.test_notify import Receivers

DUMP = 'cd "$(dirname "$0")"; mkdir -p dumps; echo rows >dumps/shop'
DAILY = {"extract": {"shell": "echo rows >day.csv"}, "load": {"after": "extract", "shell": "cat day.csv"}}
WARNING = "in its scratch directory, and did not return"


def kept_directories(state):
    return glob.glob(state + "/scratch/left/*")


def mount_state(cluster, add_cleanup, options):
    """Gives the worker w1, which has not started yet, a file system of its own."""
    state = cluster.folder + "/state-w1"
    conditions.use_private_mounts()
    os.makedirs(state, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", options + ",mode=711", "none", state], check=True)
    add_cleanup(subprocess.run, ["umount", "--lazy", state], check=True)


def ensure_room(cluster, add_cleanup):
    """A worker keeps nothing while less than a fifth of its disk is free, and other tests use that disk too."""
    disk = os.statvfs(cluster.folder)
    if disk.f_bavail < disk.f_blocks / 4 or disk.f_favail < disk.f_files / 4:
        mount_state(cluster, add_cleanup, "size=256m")


class Case(unittest.TestCase):
    def use(self, cluster):
        self.client = Client(cluster, self.id())
        self.zkq = self.client.zkq

    def script(self, text, name="job.sh"):
        self.client.write(name, "#!/bin/sh -e\n%s\n" % text)
        os.chmod(self.client.path(name), 0o755)
        return "./" + name

    def pipeline(self, stages, **fields):
        self.client.write("p.yaml", json.dumps({**fields, "stages": stages}))
        return "p.yaml"

    def left(self, *arguments):
        """Runs a task or job, which must succeed, and returns its member left_files."""
        done = self.zkq("submit", "-q", "--wait", *arguments)
        left = self.show(done.stdout.strip()).get("left_files")
        self.assertEqual(done.stderr.count(WARNING), 1 if left else 0, done.stderr)
        return left

    def show(self, task):
        return json.loads(self.zkq("show", "--json", task).stdout)["items"][0]

    def paste(self, message, introduction):
        """Runs the command that a message proposes."""
        program, *arguments = shlex.split(re.search(introduction + ": (.*)", message)[1])
        self.assertEqual(program, "zkq")
        return self.zkq(*arguments)

    def problems(self):
        rows = json.loads(self.zkq("status", "--json", code=None).stdout)["problems"]
        return sorted((row["kind"], row["subject"]) for row in rows if row["code"] == "FilesLeft")


class LeftFiles(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        ensure_room(cls.cluster, cls.addClassCleanup)
        cls.cluster.dispatcher("d1")
        secretfile.write(cls.cluster.folder + "/token", "Zq7x-Kp2-Wm9v")
        cls.worker = cls.cluster.worker("w1", 2, extra=["--secrets=TOKEN=%s/token" % cls.cluster.folder])
        cls.cluster.ready(1)

    def setUp(self):
        self.use(self.cluster)

    def test_directory_of_a_stage(self):
        home = self.worker.work_dir
        self.zkq("run", "--shell", "echo old >day.csv")
        stages = {
            "empty": {"shell": 'test -z "$(ls -A)" && test "$PWD" = "$ZKQ_SCRATCH"'},
            "home": {"chdir": "~", "shell": "cp day.csv copy", "return": "copy", "stdout": "log"},
            "last": {"final": True, "shell": "test ! -e day.csv"},
        }
        self.zkq("run", self.pipeline(stages))
        self.assertEqual((self.client.read("copy"), os.path.exists(home + "/log")), ("old\n", True))
        self.assertEqual(self.zkq("run", "--chdir", "~", self.script("pwd")).stdout, home + "\n")
        self.assertEqual(self.zkq("run", "--array", "1-2", "--", "cat", "day.csv").stdout, "old\nold\n")
        self.assertIn("'~'", self.zkq("run", "--chdir", "~/data", "--", "true", code=None).stderr)

    def test_which_files_count(self):
        cases = {
            "true": [],
            "touch empty; mkdir -p a/b; ln -s /etc/passwd link; mkfifo pipe": [],
            "echo x >t; rm t": [],
            "echo x >a.o; mkdir -p build/sub; echo x >build/sub/f": [],
            "echo x >.hidden": [".hidden"],
            "mkdir -p a/b; echo x >a/b/c; echo x >a/b/c.o; chmod 0 a/b; chmod 500 .": ["a/b/c"],
            "for n in g f e d c b a; do echo x >$n; done": list("abcde"),
            r"echo x >$(printf 'a\033b\377')": ["a?b\ufffd"],
            "echo x >key-$TOKEN": ["key-" + "*" * 13],
        }
        options = ["--secret=TOKEN", "--exclude=*.o", "--exclude=/build"]
        for text, names in cases.items():
            stage = {"shell": text, "secret": "TOKEN", "exclude": ["*.o", "/build"]}
            for arguments in [*options, self.script(text)], [self.pipeline({"a": stage})]:
                with self.subTest(text=text, arguments=arguments):
                    left = self.left(*arguments) or {}
                    self.assertEqual(left.get("names", []), names)
                    self.assertEqual(left.get("count", 0), 7 if len(names) == 5 else len(names))

    def test_which_tasks_are_checked(self):
        self.client.write("data", "1")
        os.mkdir(self.client.path("empty"))
        job = self.script(DUMP)
        nested = self.script(DUMP, "etl/job.sh")
        for arguments in [job], [self.client.path(job)], [nested], ["--here", job], ["--chdir", "~", nested]:
            with self.subTest(arguments):
                self.assertEqual(self.left(*arguments)["count"], 1)
        source = self.zkq("submit", "--wait", "--return=out", "--shell", "echo x >out").stdout.strip()
        for option in "--send=data", "--send=empty", "--share=data", "--return=dumps", "--receive=" + source:
            with self.subTest(option):
                self.assertIsNone(self.left(option, job))
        self.assertIsNone(self.left("--send=data", "--shell", "echo x >out"))
        self.assertIsNone(self.left("--", "env", self.client.path(job)))
        self.assertEqual(self.client.read("dumps/shop"), "rows\n")
        self.assertIsNone(self.left(self.pipeline({"a": {"shell": "echo x >f"}}, send="data")))
        self.assertIsNone(self.left(self.pipeline({"a": {"shell": "echo x >f; exit 9", "skip-on": 9}})))
        self.assertNotIn(WARNING, self.zkq("run", self.script("echo x >f; false"), code=1).stderr)

    def test_many_files_and_an_excluded_directory(self):
        job = self.script("for n in 7 3 9 1 8 2 5; do echo x >f$n; done; mkdir -p cache/a; echo x >cache/a/b")
        left = self.left("--exclude=cache", job)
        self.assertEqual((left["count"], left["names"]), (7, ["f1", "f2", "f3", "f5", "f7"]))
        self.assertNotIn("cache", os.listdir(left["directory"]))

    def test_several_scripts(self):
        """The lines of a job share one archive, and a task leaves neither its own script nor that of another."""
        scripts = [self.script(DUMP), self.script("true", "clean.sh"), self.script("true", "etl/clean.sh")]
        self.client.write("data", "1")
        self.client.write("lines", "".join(json.dumps({"argv": [name]}) + "\n" for name in scripts[::-1] * 2))
        self.zkq("cron", "set", "lines", *conditions.daily(1), "--file=lines")
        self.addCleanup(self.zkq, "cron", "remove", "lines")
        for left in (
            self.left("--file=lines"),
            self.left("--file=lines", "--here"),
            self.show(self.zkq("cron", "run", "--wait", "lines").stdout.split()[0]).get("left_files"),
        ):
            self.assertEqual((left["members"], left["names"]), (2, ["dumps/shop"]))
            self.assertEqual([name for _, _, names in os.walk(left["directory"]) for name in names], ["shop"])
        stages = {"s%d" % index: {"command": name} for index, name in enumerate(scripts)}
        self.assertEqual(self.left(self.pipeline(stages))["names"], ["dumps/shop"])
        for option in "--send=data", "--share=data", "--exclude=dumps":
            with self.subTest(option):
                self.assertIsNone(self.left("--file=lines", option))
        self.zkq("cron", "set", "lines", "--send=data")
        self.assertNotIn(WARNING, self.zkq("cron", "run", "--wait", "lines").stderr)

    def test_stage_without_a_label(self):
        stage = {"shell": 'test -z "$(ls -A)" && echo x >out'}
        for stages in [stage], [{**stage, "after": []}, {"shell": "true", "after": []}], [{**stage, "array": "1-2"}]:
            with self.subTest(stages):
                self.assertEqual(self.left(self.pipeline(stages))["names"], ["out"])
        home = self.worker.work_dir + "\n"
        self.assertEqual(self.zkq("run", self.pipeline([{"command": "pwd", "chdir": "~"}])).stdout, home)

        # The lines of a file are no stages, and must stay in their directory when they are exported as a list.
        self.client.write("lines", '{"argv": ["pwd"]}\n{"argv": ["pwd", "-P"]}\n')
        self.zkq("cron", "set", "plain", *conditions.daily(1), "--file=lines")
        self.addCleanup(self.zkq, "cron", "remove", "plain")
        self.assertEqual(self.zkq("cron", "run", "--follow", "plain").stdout.count(home), 2)
        self.client.write("all.yaml", self.zkq("cron", "export").stdout)
        self.zkq("cron", "remove", "plain")
        self.zkq("cron", "apply", "all.yaml")
        self.assertEqual(self.zkq("cron", "run", "--follow", "plain").stdout.count(home), 2)

    def test_failed_search(self):
        """The helper that has unpacked the script also searches, unless it has been idle for too long."""
        job = self.script(
            """echo x >out; chmod 777 .
            for pid in $(cat /proc/$PPID/task/*/children); do
                if grep -qae --transfer /proc/$pid/cmdline; then prlimit --pid $pid --fsize=0 || true; fi
            done"""
        )

        def run():
            done = self.zkq("submit", "-q", "--wait", job)
            return done if "could not be searched" in done.stderr else None

        done = self.cluster.wait(run, 20, "a search fails")
        self.assertEqual(os.stat(self.show(done.stdout.strip())["left_files"]["directory"]).st_mode & 0o777, 0o700)
        self.paste(done.stderr, "to fetch them")
        self.assertEqual(self.client.read("out"), "x\n")

    def test_every_waiting_command_has_the_message(self):
        job = self.script(DUMP + "; echo x >junk.o")
        first = self.zkq("submit", job).stdout.strip()
        self.zkq("cron", "set", "backup", *conditions.daily(1), job)
        for command in (
            ["run", "-q", "--exclude=*.o", job],
            ["wait", "-q", first],
            ["logs", "-q", "--follow", first],
            ["submit", "-q", "--follow", job],
            ["cron", "run", "-q", "--wait", "backup"],
        ):
            with self.subTest(command):
                self.assertEqual(self.zkq(*command).stderr.count(WARNING), 1)
        message = self.zkq("run", "-q", "--exclude=*.o", job).stderr
        self.assertRegex(message, r"(?s)for 7d.*--return=.*--exclude=.*-- env /ABSOLUTE/PATH")
        os.remove(self.client.path(job))
        self.paste(message, "to fetch them")
        self.assertEqual((os.listdir(self.client.directory), self.client.read("dumps/shop")), (["dumps"], "rows\n"))
        self.assertIn("to fetch them", self.zkq("show", first).stdout)
        self.assertIn("files left behind", self.zkq("status", first).stdout)
        labels = self.cluster.children(self.cluster.result_path(first).rpartition("/")[0])
        self.assertEqual(len([name for name in labels if first.rpartition(".")[2] in name]), 1)

    def test_later_stage_fails(self):
        run = self.zkq("run", "-q", self.pipeline(DAILY), code=1)
        self.assertRegex(run.stderr, r"(?s)stage extract left 1 file .*: day.csv.*return: .*exclude: .*chdir: '~'")
        job = self.zkq("submit", "-q", "--wait", "p.yaml", code=1).stdout.strip()
        for task in job, job + "/load":
            self.assertIn("stage extract left", self.zkq("wait", "-q", task, code=1).stderr)
            self.assertIn("stage extract left", self.zkq("show", task).stdout)
        self.paste(run.stderr, "to fetch them")
        self.assertEqual(self.client.read("day.csv"), "rows\n")
        for remedy in {"return": "day.csv"}, {"exclude": "*.csv"}, {"chdir": "~"}:
            self.assertIsNone(self.left(self.pipeline({"extract": {**DAILY["extract"], **remedy}})))
        job = self.script(DUMP)
        self.assertIn("command: env /", self.left(self.pipeline({"a": {"command": job}}))["message"][-1])
        self.assertIsNone(self.left(self.pipeline({"a": {"command": "env " + self.client.path(job)}})))

    def test_job_reports_its_members_once(self):
        """Members reuse a directory, but must not get one that has been kept."""
        job = self.script('test "$(ls)" = job.sh; test $(($1 % 3)) != 0 || echo $1 >out')
        message = self.zkq("run", "-q", "--array", "1-30", job, "{}").stderr
        self.assertEqual(message.count(WARNING), 1)
        self.assertIn("10 members left files", message)
        rows = [line.split(",") for line in self.paste(message, "to list them").stdout.splitlines()[1:]]
        contents = [int(self.client.read(row[2] + "/out")) for row in rows if row[2]]
        self.assertEqual(sorted(contents), list(range(3, 31, 3)))
        left = self.left("--array", "1-30", job, "{}")
        self.assertIn("files left behind", self.zkq("status", "last").stdout)
        self.assertEqual((left["members"], self.client.read(left["directory"] + "/out")), (10, "3\n"))

    @stories.direct
    def test_exclude_through_http_and_the_inbox(self):
        web, text = Web(self.cluster, "--allow-actions"), "#!/bin/sh\necho x >out\n"
        self.addCleanup(web.terminate)
        for query, count in ("", 1), ("?exclude=a&exclude=o*", 0):
            lines = web("POST", "/v1/queues/default/run" + query, text).body.decode()
            self.assertEqual(lines.count(WARNING), count)
            self.assertRegex(lines, r"done, exit code 0\n$")
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w:gz") as tar:
            tar.add(self.client.path(self.script("echo x >out")), "job.sh")
        packed = {"argv": ["./job.sh"], "script": True, "files_base64": base64.b64encode(archive.getvalue()).decode()}
        for fields, has_left in ({}, True), ({"exclude": ["out"]}, False):
            for body in {"script": text, **fields}, {"tasks": [{"label": "a", "shell": "echo x >out", **fields}]}:
                task = web.submit(body, "?wait=60s")["task"]
                self.assertEqual((task["state"], "left_files" in task), ("done", has_left))
            result = self.cluster.result(moved_id(self.cluster, put(self.cluster, {**packed, **fields})))
            self.assertEqual((result["state"], "left_files" in result), ("done", has_left))
        refused = web.submit({"tasks": [{"label": "a", "argv": ["true"], "stdout": "log"}]}, status=None)
        self.assertIn("would be removed", refused["error"]["message"])


class Problems(Case):
    def test_problems_begin_and_end(self):
        with Cluster() as cluster:
            leader = cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready(1)
            self.use(cluster)
            mode = self.client.path("mode")
            job = self.script("case $(cat %s) in leave) echo x >out;; fail) false;; esac" % mode)

            def run(how):
                self.client.write(mode, how)
                self.zkq("cron", "run", "--wait", "backup", code=int(how == "fail"))
                return self.problems()

            self.zkq("cron", "set", "backup", *conditions.daily(1), job)
            expected = [("schedule", "backup")]
            self.assertEqual(
                [run(how) for how in ("leave", "fail", "clean", "leave")], [expected, expected, [], expected]
            )
            self.zkq("cron", "set", "backup", "--description", "changed")
            self.assertEqual((self.problems(), run("leave")), ([], expected))
            self.left(job)
            self.left(self.pipeline({"a": {"shell": "echo x >out"}}))
            expected.insert(0, ("queue", "default"))
            cluster.wait(lambda: self.problems() == expected, 30, "the queue has the problem")

            worker.terminate()
            leader.terminate()
            cluster.dispatcher("d2")
            cluster.worker("w1")
            cluster.ready(1)
            self.assertEqual(run("clean"), expected[:1])

    @stories.slow
    def test_alerts_once(self):
        with Cluster() as cluster, Receivers() as receivers:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            self.use(cluster)
            flag = self.client.path("clean")
            job = self.script("test -e %s || echo x >out" % flag)

            def expect_alerts(count):
                cluster.wait(lambda: len(receivers.posts) >= count, 90, "%d alerts" % count)
                markers = [name for name in cluster.children(QUEUE + "/hooks") if ".FilesLeft." in name]
                self.assertLessEqual(len(markers), count)

            self.zkq("cron", "set", "backup", *conditions.daily(1), "--notify", receivers.url, job)
            self.zkq("cron", "run", "--wait", "backup")
            expect_alerts(1)
            self.zkq("cron", "run", "--wait", "backup")
            # The alert of the queue takes as long as a second one of the schedule would.
            self.zkq("queue", "set", "--notify", receivers.url, "default")
            self.left(job)
            self.left(job)
            expect_alerts(2)
            self.client.write(flag, "")
            self.zkq("cron", "run", "--wait", "backup")
            os.remove(flag)
            self.zkq("cron", "run", "--wait", "backup")
            expect_alerts(3)
            titles = [event["title"] for post in receivers.posts for event in post["events"]]
            schedule, queue = "A run of backup left files behind", "A task of queue default left files behind"
            self.assertEqual(titles, [schedule, queue, schedule])


class Keeping(Case):
    def start(self, mount_options=None):
        self.cluster = self.enterContext(Cluster())
        self.state = self.cluster.folder + "/state-w1"
        if mount_options:
            mount_state(self.cluster, self.addCleanup, mount_options)
        else:
            ensure_room(self.cluster, self.addCleanup)
        self.cluster.dispatcher("d1")
        self.worker = self.cluster.worker("w1", 4)
        self.cluster.ready(1)
        self.use(self.cluster)

    def usage(self):
        """Returns the parts of the bytes and of the inodes of the file system that the kept files take."""
        disk = os.statvfs(self.state)
        sizes = subprocess.run(
            ["find", self.state + "/scratch/left", "-mindepth", "1", "-printf", r"%b\n"],
            capture_output=True,
            check=False,
        ).stdout.split()
        return sum(map(int, sizes)) * 512 / (disk.f_blocks * disk.f_frsize), len(sizes) / disk.f_files

    def await_removals(self):
        self.cluster.wait(lambda: not glob.glob(self.state + "/scratch/unremoved-*"), 60, "the removals end")

    def await_check(self, condition, what):
        """A worker that runs tasks checks its disk more often than an idle one."""
        self.cluster.wait(lambda: condition() or not self.zkq("run", "--", "sleep", "0.5"), 60, what)

    def check_flood(self, members, size):
        backup = self.left(self.script(DUMP, "backup.sh"))
        flood = self.left("--array", "1-%d" % members, self.script("head -c %d /dev/zero >out" % size))
        self.assertEqual(flood["members"], members)
        self.cluster.wait(lambda: max(self.usage()) <= 0.1, 30, "the limit applies")
        self.await_removals()
        self.assertGreater(max(self.usage()), 0.09)
        self.assertEqual(self.client.read(backup["directory"] + "/dumps/shop"), "rows\n")
        return backup

    def test_limits_on_a_small_disk(self):
        self.start("size=40m")
        backup = self.check_flood(60, 100000)
        count = len(kept_directories(self.state))
        large = self.left(self.script("head -c 5000000 /dev/zero >out"))
        self.assertIn("no room", large["message"][1])
        self.assertEqual((large.get("directory"), len(kept_directories(self.state))), (None, count))

        disk = os.statvfs(self.state)
        self.client.write(self.state + "/filler", bytes(disk.f_bavail * disk.f_frsize - (7 << 20)))
        self.await_check(lambda: os.statvfs(self.state).f_bavail * disk.f_frsize >= 8 << 20, "a fifth is free")
        self.await_removals()
        self.assertIn(backup["directory"], kept_directories(self.state))
        self.assertGreater(len(kept_directories(self.state)), count / 2)
        self.client.write(self.state + "/more", bytes(4 << 20))
        self.await_check(lambda: not kept_directories(self.state), "all directories go")
        self.assertNotIn("directory", self.left("./backup.sh"))

    def test_limit_on_inodes(self):
        self.start("size=40m,nr_inodes=1500")
        self.check_flood(70, 1)

    @stories.slow
    def test_ten_thousand_members(self):
        self.start("size=64m")
        self.zkq = lambda *arguments, **options: self.client.zkq(*arguments, timeout_s=900, **options)
        self.check_flood(10000, 100)

    def test_restart_and_expiry(self):
        self.start()
        self.zkq("queue", "set", "--keep=30d", "default")
        old, recent = (self.left(self.script(DUMP, name)) for name in ("old.sh", "recent.sh"))
        self.assertEqual(recent["keep_seconds"], 30 * 86400)
        self.worker.terminate()
        for left, days in (old, 31), (recent, 29):
            parent, name = os.path.split(left["directory"])
            os.utime(*glob.glob("%s/.%s.*" % (parent, name)), (time.time() - days * 86400,) * 2)
        self.cluster.worker("w1")
        self.cluster.wait(lambda: not os.path.exists(old["directory"]), 30, "the old files go")
        self.await_removals()
        self.assertEqual(len(os.listdir(parent)), 2)
        self.paste(recent["message"][1], "to fetch them")
        self.assertEqual(self.client.read("dumps/shop"), "rows\n")

    def test_only_the_user_of_the_queue_can_read_them(self):
        conditions.require_other_users(ANNA)
        conditions.require_mounts()
        cluster = self.enterContext(Machine())
        ensure_room(cluster, self.addCleanup)
        cluster.zkq("admin", "init")
        cluster.dispatcher("d1")
        cluster.zkq("queue", "create", "studio")
        cluster.worker("w1", queues="default,studio")
        cluster.ready(1)
        self.use(cluster)
        left = self.left("-Q", "studio", self.script(DUMP + "; chmod 777 ."))
        self.zkq("run", "-Q", "studio", "--", "ls", os.path.dirname(left["directory"]), code=2)
        self.zkq("run", "--", "cat", left["directory"] + "/dumps/shop", code=1)
        self.paste(left["message"][1], "to fetch them")
        self.assertEqual(self.client.read("dumps/shop"), "rows\n")
