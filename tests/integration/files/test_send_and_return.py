# SPDX-License-Identifier: Apache-2.0
"""Scripts, sent and returned files, result files and output files."""
import base64
import contextlib
import glob
import json
import os
import random
import re
import signal
import subprocess
import tarfile
import unittest

from harness import accounts, conditions, diskimage, stories
from harness.stories import Cluster
from harness.userdir import Client, archive, check_round_trip

ANALYSE = """#!/usr/bin/env python3
#ZKQ --name 'count words' -e UNIT=words   # a comment
#ZKQ --return counts.txt --res gpu=1
import os, sys
count = len(open(sys.argv[1]).read().split())
print(count, os.environ["UNIT"], file=open("counts.txt", "w"))
print('{"count":%d}' % count, file=open(os.environ["ZKQ_RESULT_FILE"], "w"))
print(os.environ["ZKQ_NAME"], os.environ["ZKQ_WORKER"], os.getuid(), os.path.exists(sys.argv[2]))
"""


class Files(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster().__enter__()
        cls.cluster.dispatcher("d1")
        cls.worker = cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def setUp(self):
        self.client = Client(self.cluster, self.id())

    def wait_until_scratch_is_removed(self):
        self.cluster.wait(
            lambda: not glob.glob(self.worker.state_dir + "/scratch/*/"), 30, "no scratch directory is left"
        )

    @stories.sanitized
    def test_scripts(self):
        client = self.client
        client.write("bin/job.sh", '#!/bin/sh\n#ZKQ -e A=script -e "B=two words"\necho "$0 $1 $A $B"\n#ZKQ --late\n')
        done = client.zkq("run", "-e", "A=line", "bin/job.sh", "x")
        self.assertEqual(done.stdout, "./bin/job.sh x line two words\n")
        self.assertIn("line 4 is ignored", done.stderr)
        self.assertEqual(
            client.zkq("run", "-C", "/", "--script", "-", "a", text="#!/bin/sh\necho $1; pwd").stdout, "a\n/\n"
        )
        # The limit applies after compression.
        client.write("long.sh", "#!/bin/sh\n" + "# padding\n" * 50000 + "echo end")
        self.assertEqual(client.zkq("run", "long.sh").stdout, "end\n")
        client.zkq("cron", "set", "nightly", "--at", "@yearly", "./long.sh")
        self.assertIn("unchanged", client.zkq("cron", "set", "nightly", "--at", "@yearly", "./long.sh").stderr)
        self.assertEqual(client.zkq("cron", "run", "--follow", "nightly").stdout.splitlines()[-1], "end")
        client.write("input.txt", "")
        self.assertIn("send it with --send", client.zkq("run", "cat", "input.txt", code=1).stderr)
        client.write("other.sh", "#!/no/interpreter\n")
        self.assertIn("bad interpreter: /no/interpreter", client.zkq("run", "./other.sh", code=127).stderr)
        self.wait_until_scratch_is_removed()

    def test_scripts_are_copied_at_submission(self):
        client = self.client
        line = '{"argv":["./job.sh"]}\n'
        forms = [
            ["--here", "./job.sh"],
            ["-C", "/", "./job.sh"],
            [client.path("job.sh")],
            ["--stream=-"],
            ["--here", "--file=-"],
        ]
        tasks = []
        for number, form in enumerate(forms):
            client.write("job.sh", "#!/bin/sh\necho version %d\n" % number)
            tasks.append(client.zkq("submit", "--hold", *form, text=line).stdout.strip())
        os.unlink(client.path("job.sh"))
        client.zkq("release", *tasks)
        client.zkq("wait", *tasks)
        tasks[-1] += "[1]"
        self.assertEqual(
            [client.zkq("logs", task).stdout for task in tasks], ["version %d\n" % n for n in range(len(forms))]
        )

    def test_script_returns_no_hidden_files(self):
        client = self.client
        client.write(
            "job.sh", "#!/bin/sh\n#ZKQ --return .\nmkdir -p out/.git; touch .rc .asked out/.git/hook out/a; exit $1\n"
        )

        def take():
            found = sorted(
                os.path.relpath(os.path.join(top, name), client.directory)
                for top, directories, names in os.walk(client.directory)
                for name in directories + names
            )
            subprocess.run(["rm", "-rf", "out", ".asked"], cwd=client.directory, check=True)
            return found

        for options, code, member in (([], 0, ""), ([], 3, ""), (["--array=1"], 0, "[1]")):
            done = client.zkq("run", *options, "./job.sh", str(code), code=code or 125)
            self.assertEqual(".rc is hidden" in done.stderr, code == 0)
            self.assertEqual(take(), ["job.sh"] if code else ["job.sh", "out", "out/a"])
            self.assertIn(".rc is hidden", client.zkq("get", "--trust-file", "last" + member, code=1).stderr)
            self.assertEqual(take(), ["job.sh", "out", "out/a"])
        client.zkq("run", "--return=.asked", "./job.sh", "0")
        self.assertEqual(take(), [".asked", "job.sh"])

    def test_get_writes_only_requested_files(self):
        """The worker's archive has a file that the patterns in the result do not match."""
        client = self.client
        task = client.submit("--return=*.txt", "touch", "a.txt", "planted.txt")
        result = self.cluster.result(task)
        self.assertEqual(result["return_spec"], {"return": ["*.txt"]})
        self.cluster.client.set(
            self.cluster.result_path(task), json.dumps({**result, "return_spec": {"return": ["a.txt"]}}).encode()
        )
        self.assertIn("planted.txt, which was not requested", client.zkq("get", task, code=74).stderr)
        self.assertEqual(os.listdir(client.directory), [])

    def test_local_scripts_that_are_not_sent(self):
        client = self.client
        client.write("alert.sh", "#!/bin/sh\n")
        for arguments in (
            ["submit", "--dry-run", "--here", "--on-fail=./alert.sh now", "true"],
            ["queue", "create", "--on-end=./alert.sh", "alerting"],
        ):
            self.assertIn("the hook will not find your local file ./alert.sh,", client.zkq(*arguments).stderr)
        self.assertIn("send it with --send", client.zkq("submit", "--dry-run", "--shell=./alert.sh|wc").stderr)
        self.assertEqual(
            client.zkq("submit", "--dry-run", "--send=alert.sh", "--shell=./alert.sh", "--on-fail=/bin/true").stderr, ""
        )

    def test_invalid_scripts_and_options(self):
        client = self.client
        client.write("random", os.urandom(66000))
        client.write("../outside/same", "a")
        client.write("same", "b")
        os.mkfifo(client.path("fifo"))
        for script, code, message in (
            ("echo x\n", 65, "must name an interpreter"),
            ("", 65, "must name an interpreter"),
            ("\ufeff#!/bin/sh\n", 65, "byte order mark"),
            ("#!/bin/sh\r\n", 65, "carriage return"),
            ("#!/bin/sh\n#ZKQ --array=1\n#ZKQ --array=2\n", 65, "may be given only once"),
            ("#!/bin/sh\n#ZKQ --zk=other\n", 64, "job, line 2: option '--zk=other' cannot"),
            ("#!/bin/sh\n\n#ZKQ -t x\n", 64, "job, line 3: option '--time-limit'"),
            ("#!/bin/sh\n#ZKQ -n 'x\n", 64, "quote is not closed"),
            ("#!/bin/sh\n#ZKQ -- x\n", 64, "not an option"),
            ("#!/bin/sh\n#ZKQ --script x\n", 64, "cannot be used in a script"),
        ):
            client.write("job", script)
            self.assertIn(message, client.zkq("submit", "./job", code=code).stderr)
        client.write("job", "#!/bin/sh\n#ZKQ -j 2\n")
        job = client.zkq("submit", "--array=1-2%4", "./job").stdout.strip()
        self.assertRegex(client.zkq("show", "--json", job).stdout, r'"max_running": ?4')
        client.zkq("wait", job)
        for options, code, message in (
            (["--send", "random"], 65, "enable --now zkq-store"),
            (["--send", "missing"], 66, "No such file"),
            (["--send", "fifo"], 66, "it is a socket, a pipe or a device"),
            (["--send", "../outside/same", "--send", "same"], 66, "would have the name same"),
            (["--script", "missing"], 66, "No such file"),
            (["--return", "../x"], 64, "below the task's working"),
            (["--return", "/x"], 64, "below the task's working"),
            (["--return", "**/x"], 64, "not supported"),
            (["--return", "o.{png,csv}"], 64, "braces"),
            (["--array=1", "--return", "{}/{1..3}"], 64, "braces"),
            (["--stdout", "{job}"], 64, "{id}"),
            (["--stdout", "-"], 64, "other than -"),
        ):
            self.assertIn(message, client.zkq("submit", *options, "true", code=code).stderr)

    @stories.sanitized
    def test_unusual_file_names_are_returned(self):
        client = self.client
        names = ["-rf", "a b\n", "$(x)*", "é" * 120, "\udcff\udcfe", ".hidden", "deep/" * 40 + "file"]
        for name in names:
            client.write("in/" + name, os.fsencode(name))
        client.zkq("run", "--send", "in", "--return", "o*", "cp", "-r", "in", "out")
        self.assertEqual(subprocess.run(["diff", "-r", "in", "out"], cwd=client.directory, check=False).returncode, 0)

    @stories.sanitized
    def test_modes_times_and_links_are_kept(self):
        check_round_trip(self, self.client, b"small")

    @stories.sanitized
    def test_unchanged_files_do_not_undo_local_edits(self):
        client = self.client
        names = ["edited", "deleted", "changed", "longer", "shorter"]
        for name in names:
            client.write(name, "old\n" * 30000)
        # The task stands in for the user, too: $1 is the user's directory.
        client.write(
            "job.sh",
            '#!/bin/sh\necho mine >"$1/edited"; rm "$1/deleted"; echo "# mine" >>"$1/job.sh"\n'
            "sed -i '$s/old/new/' changed; echo new >>longer; truncate -s 4 shorter\n",
        )
        done = client.zkq("run", "--send", ".", "--return", "*", "./job.sh", client.directory)
        names.remove("deleted")
        self.assertEqual([client.read(name)[-5:] for name in names], ["mine\n", "\nnew\n", "\nnew\n", "old\n"])
        self.assertTrue(client.read("job.sh").endswith("# mine\n"))
        self.assertNotIn("received edited", done.stderr)
        self.assertEqual(sorted(os.listdir(client.directory)), sorted(names + ["job.sh"]))

    @stories.short
    def test_get(self):
        client = self.client
        task = client.submit(
            "--hold", "--return", "*.txt", "--shell", 'echo a >a.txt; echo b >b.txt; printf "\\377" >$ZKQ_RESULT_FILE'
        )
        client.zkq("get", task, code=75)
        client.zkq("release", task)
        self.assertEqual(self.cluster.result(task)["result_base64"], "/w==")
        client.write("b.txt", "mine")
        self.assertIn("b.txt already exists", client.zkq("get", task, code=1).stderr)
        self.assertEqual(os.listdir(client.directory), ["b.txt"])
        self.assertEqual(client.zkq("get", "--force", task).stdout, "a.txt\nb.txt\n")
        self.assertEqual(json.loads(client.zkq("get", "--json", task).stdout.splitlines()[0])["file"], "a.txt")
        os.makedirs(client.path("linked"))
        os.symlink("../b.txt", client.path("linked/a.txt"))
        self.assertIn("symbolic link", client.zkq("get", "--force", "--directory", "linked", task, code=74).stderr)
        self.assertEqual(client.read("b.txt"), "b\n")
        # The files arrive whole or not at all.
        with open("%s/logs/%s/1.files" % (self.worker.state_dir, task), "r+b") as stored:
            for damage in (
                lambda: os.pwrite(stored.fileno(), b"X", 74),
                lambda: stored.truncate(200),
                lambda: os.unlink(stored.name),
            ):
                damage()
                self.assertIn("worker w1", client.zkq("get", "--directory", "new", task, code=1).stderr)
                self.assertEqual(os.listdir(client.path("new")), [])

    def test_missing_return_files_fail_the_task(self):
        client = self.client
        for command, message in (
            ("touch a", "no file matches 'b'"),
            ("touch a; mkfifo b", "no file matches 'b'"),
            ("touch a b; head -c 4097 /dev/zero >$ZKQ_RESULT_FILE", "more than 4096 bytes"),
        ):
            self.assertIn(
                message, client.zkq("run", "--return", "a", "--return", "b", "--shell", command, code=125).stderr
            )
            result = self.cluster.result(client.zkq("show", "--short", "last").stdout.split()[0].rstrip(":"))
            self.assertEqual((result["state"], result["reason_code"]), ("failed", "ReturnFailed"))
        # A task that fails keeps its exit code, and returns what it has.
        client.zkq("run", "--return", "log", "--return", "none", "--shell", "echo failed >log; exit 3", code=3)
        client.zkq("get", "last", code=1)
        self.assertEqual(client.read("log"), "failed\n")
        # The next task does not inherit the result file.
        self.assertNotIn("result", self.cluster.result(client.submit("true")))

    def test_bad_entries_do_not_discard_the_other_files(self):
        client = self.client
        done = client.zkq("run", "--return=out", "--shell", "mkdir out; cd out; echo a >a; mkfifo b; echo c >c")
        self.assertIn("out/b is a socket, a pipe or a device", done.stderr)
        self.assertEqual(sorted(os.listdir(client.path("out"))), ["a", "c"])

    def test_missing_files_are_reported_after_any_end(self):
        for options, end in (
            (["--retries=1", "--retry-delay=1ms"], "true"),
            ([], "kill -9 $$"),
            (["--time-limit=3s"], "sleep 600"),
        ):
            task = self.client.submit(
                *options, "--return=*", "--shell", "touch a; head -c 5000 /dev/zero >$ZKQ_RESULT_FILE; " + end
            )
            self.cluster.wait(
                lambda: "files_bytes" in self.client.zkq("show", "--json", task).stdout, 60, "it has ended"
            )
            self.assertIn("not all of its files were stored", self.client.zkq("get", task, code=1).stderr)

    def test_local_obstacles(self):
        client = self.client
        for directory in "o/m", "again/o/m", "elsewhere":
            os.makedirs(client.path(directory))
        done = client.zkq("run", "--return=o", "--shell", "mkdir o; touch o/a o/m o/z", code=125)
        self.assertIn("o/m cannot be written", done.stderr)
        self.assertEqual(sorted(os.listdir(client.path("o"))), ["m"])
        self.assertEqual(client.zkq("get", "--directory=again", "last", code=74).stdout, "o/a\no/z\n")
        # A link is followed only for the files of a pattern on the command line that names it.
        os.symlink("elsewhere", client.path("link"))
        client.write(
            "job.sh", "#!/bin/sh\n#ZKQ --return */script\nmkdir link; touch link/named link/script link/wild y\n"
        )
        client.zkq("run", "--return=link/named", "--return=l*/wild", "--return=y", "./job.sh", code=125)
        self.assertEqual(os.listdir(client.path("elsewhere")), [])
        client.zkq("run", "--return=link/named", "--shell", "mkdir link; touch link/named")
        self.assertEqual(os.listdir(client.path("elsewhere")), ["named"])
        client.zkq("run", "--return=link", "--shell", "mkdir link; echo new >link/new")
        self.assertEqual(client.read("elsewhere/new"), "new\n")

    def test_failed_task_replaces_no_file(self):
        client = self.client
        client.write("report", "good")
        for options, log in (([], "task.log"), (["--array=1"], "member.log")):
            done = client.zkq(
                "run",
                *options,
                "--return=report",
                "--return=" + log,
                "--shell",
                ": >report; echo why >%s; exit 3" % log,
                code=3
            )
            task = json.loads(client.zkq("show", "--json", "last[1]" if options else "last").stdout)["items"][0]["id"]
            self.assertIn("its files were not written; 'zkq get --directory=DIR %s'" % task, done.stderr)
            self.assertFalse(os.path.exists(client.path(log)))
            client.zkq("get", task, code=1)
            self.assertEqual((client.read("report"), client.read(log)), ("good", "why\n"))
        client.zkq("get", "--force", "last[1]", code=1)
        client.zkq("get", "--directory=failed", "last[1]", code=1)
        self.assertEqual((client.read("report"), client.read("failed/report")), ("good", ""))

    def test_retry_keeps_files(self):
        """Failed and cancelled tasks can be retried with files of almost the maximum size."""
        client = self.client
        client.write("job.sh", "#!/bin/sh\ntest -e %s && test $(wc -c <data) = 108000" % client.path("fixed"))
        client.write("data", random.Random(1).randbytes(54000).hex())
        job = ("--send=data", "./job.sh")
        failed, exhausted = client.submit(*job), client.submit("-r", "1", "--retry-delay=1ms", *job)
        cancelled = [client.submit("--hold", *job) for _ in range(15)]  # more than fit into one request
        client.zkq("cancel", *cancelled)
        client.zkq("wait", failed, exhausted, code=1)
        client.write("fixed", "")
        for task in (failed, exhausted, cancelled[-1]):
            result = self.cluster.result(client.zkq("retry", "--no-deps", task).stdout.strip())
            self.assertEqual(result["state"], "done")
            self.assertNotIn("files_base64", json.dumps(result))

    @stories.sanitized
    def test_hostile_archives(self):
        outside, regular = self.client.path("outside"), tarfile.REGTYPE
        hostile = [
            archive(("../" * 12 + outside, regular, b"x")),
            archive((outside, regular, b"x")),
            archive(("l", tarfile.SYMTYPE, self.client.directory), ("l/outside", regular, b"x")),
            archive(("l", tarfile.SYMTYPE, "."), ("l/m", tarfile.SYMTYPE, "..")),
            archive(("l", tarfile.LNKTYPE, "/etc/passwd")),
            archive(("null", tarfile.CHRTYPE, "")),
            archive(("a", regular, b""), ("a/b", regular, b"")),
            archive(("x" * 300, regular, b"")),
            archive(*[("%d/" % i + "d/" * 1500, tarfile.DIRTYPE, "") for i in range(100)]),
            archive(("a", regular, os.urandom(9000)))[:4000],
            base64.b64encode(b"not an archive").decode(),
        ]
        tasks = [{"argv": ["touch", outside], "files_base64": files} for files in hostile]
        for task in self.cluster.submit_many(tasks):
            result = self.cluster.result(task)
            self.assertEqual((result["state"], result["reason_code"]), ("failed", "Invalid"), result)
        self.assertFalse(os.path.exists(outside))
        (task,) = self.cluster.submit_many(
            [{"argv": ["stat", "-c%a", "é"], "files_base64": archive(("./é", regular, b""))}]
        )
        self.assertEqual(self.cluster.result(task)["tail"], "755\n")

    def test_hostile_scratch_directory_is_removed(self):
        self.client.write("keep/file", "")
        self.client.zkq(
            "run",
            "--return",
            "done",
            "--shell",
            "touch done; ln -s %s link; mkdir -p closed/in; chmod 0 closed/in closed; mkdir -p %s"
            % (self.client.path("keep"), "d/" * 3000),
        )
        self.wait_until_scratch_is_removed()
        self.assertTrue(os.path.exists(self.client.path("keep/file")))

    def test_shared_file_system(self):
        client = self.client
        client.write("job.sh", "#!/bin/sh\n#ZKQ --name ../x\necho $MINE ${SSH_AUTH_SOCK-none}; pwd >&2; echo end\n")
        os.chmod(client.path("job.sh"), 0o755)
        done = client.zkq(
            "run",
            "--here",
            "--stdout={name}-{attempt}.log",
            "--stderr=%x-1.log",
            "./job.sh",
            env={"MINE": "mine", "SSH_AUTH_SOCK": "/agent"},
        )
        self.assertEqual((done.stdout, client.read("_._x-1.log")), ("", "mine none\n%s\nend\n" % client.directory))
        task = client.submit("--stdout", "{id}.out", "--shell", "echo out; echo err >&2")
        self.assertEqual((self.cluster.result(task)["tail"], client.read(task + ".out")), ("err\n", "out\n"))
        os.mkfifo(client.path("fifo"))
        for path in ("missing/file", "fifo"):
            self.assertIn("cannot create the output file", client.zkq("run", "--stderr", path, "true", code=126).stderr)
        client.zkq("run", "--stdout", "failed.out", "--return", "none", "false", code=1)
        self.assertIn("goes to the file " + client.path("failed.out"), client.zkq("logs", "last", code=1).stderr)
        client.zkq("logs", "--only-stderr", "last")
        self.assertTrue(client.zkq("get", "last", code=1).stderr.endswith("it has returned no files\n"))

    def test_later_attempts_keep_the_output_file(self):
        client = self.client
        command = ("--stderr=%x.log", "--stdout=%x.log", "--shell", "echo $ZKQ_ID/$ZKQ_ATTEMPT; echo end >&2; exit 1")
        for name, options in (("task", []), ("job", ["--array=1"])):
            client.write(name + ".log", "of an unrelated run")
            first = client.submit("--name=" + name, "--retries=1", "--retry-delay=1ms", *options, *command)
            client.zkq("wait", first, code=1)
            second = client.zkq("retry", first).stdout.strip()
            client.zkq("wait", second, code=1)
            texts = [client.read(name + ".log" + suffix) for suffix in (".~1~", ".~2~", ".~3~", "")]
            self.assertEqual([text.rpartition("/")[2] for text in texts], ["1\nend\n", "2\nend\n"] * 2)
            self.assertEqual(len(set(texts)), 4)
        service = client.submit(
            "--restart=always",
            "--stdout=service.log",
            "--shell",
            "echo $ZKQ_ATTEMPT; [ $ZKQ_ATTEMPT = 2 ] && sleep 600",
        )
        self.addCleanup(client.zkq, "cancel", service)
        self.cluster.wait(
            lambda: os.path.exists(client.path("service.log")) and client.read("service.log") == "1\n2\n",
            60,
            "the second attempt has appended",
        )
        self.assertIn("goes to the file " + client.path("service.log"), client.zkq("logs", service, code=1).stderr)

    def test_members_cannot_share_an_output_file(self):
        done = self.client.zkq(
            "cron", "set", "nightly", "--at=@daily", "--array=1-2", "--stdout=%x.log", "true", code=64
        )
        self.assertIn("members 1 and 2 would overwrite the same file", done.stderr)

    def test_output_file_gives_the_error_line(self):
        client = self.client
        for options in (
            ["--stdout=%x-%j.log", "--stderr=%x-%j.log"],
            ["--stdout=%x-%j.log", "--stderr=/dev/stdout"],
            ["--stderr=%x-%j.log"],
        ):
            task = client.submit(
                "--name=etl",
                *options,
                "--on-fail=cat >%s/$ZKQ_HOOK_ID.tmp; mv %s/$ZKQ_HOOK_ID.tmp %s/event" % ((client.directory,) * 3),
                "--shell",
                'seq 5000; echo "ERROR: disk full" >&2; exit 1'
            )
            file = client.path("etl-%s.log" % task)
            self.assertEqual(self.cluster.result(task)["error_line"], "ERROR: disk full")
            client.zkq("logs", "--only-stderr", task, code=1)
            done = client.zkq("logs", task, code=1 if len(options) == 2 else 0)
            self.assertIn("goes to the file " + file, done.stderr)
            self.assertNotIn("disk full", done.stdout)
            self.cluster.wait(lambda: os.path.exists(client.path("event")), 60, "the hook has run")
            self.assertIn(file, json.loads(client.read("event")).values())
            os.unlink(client.path("event"))
        task = client.submit("-w", "--stdout=%j.log", "true")
        self.assertIn("goes to the file " + client.path(task + ".log"), client.zkq("logs", task, code=1).stderr)
        job = client.submit("--array=1", "--stdout=%A-%a.log", "sleep", "600")
        self.addCleanup(client.zkq, "cancel", job)
        self.cluster.wait(lambda: os.path.exists(client.path(job + "-1.log")), 60, "the member runs")
        self.assertIn("goes to the file " + client.path(job + "-1.log"), client.zkq("logs", job, code=1).stderr)

    def test_members_know_their_job(self):
        """The job is larger than a segment, so its id has another segment number than that of its first member."""
        client = self.client
        lines = [
            {
                "argv": ["sh", "-c", "echo $ZKQ_JOB_ID $ZKQ_JOB_SIZE; test -e %s" % client.path("fixed")],
                "stdout": client.path("%A.out"),
            },
            {"noop": True, "array": "1-799"},
        ]
        job = client.zkq("submit", "--file=-", text="\n".join(map(json.dumps, lines))).stdout.strip()
        client.zkq("wait", job, code=1)
        first = json.loads(client.zkq("show", "--json", job + "/sh").stdout)["items"][0]
        self.assertNotEqual(first["id"].split(".")[1], job.split(".")[1])
        self.assertEqual(client.read(job + ".out"), job + " 800\n")
        self.assertEqual(first["stdout_file"], client.path(job + ".out"))
        client.write("fixed", "")
        retry = client.zkq("retry", job).stdout.strip()
        client.zkq("wait", retry)
        self.assertEqual(client.read(retry + ".out"), retry + " 800\n")

    def test_dead_mount_harms_only_its_task(self):
        with diskimage.mounted() as mount:
            with diskimage.frozen(mount):
                stuck = self.client.submit("--stdout", mount + "/out", "echo", "late")
                self.cluster.wait(
                    lambda: "RUNNING" in self.client.zkq("show", stuck).stdout, 30, "the task has a process"
                )
                self.client.write("job.sh", "#!/bin/sh\necho fine >out")
                self.client.zkq("run", "--return", "out", "./job.sh")
            self.assertEqual(self.cluster.result(stuck)["state"], "done")


class Confinement(unittest.TestCase):
    """The processes that handle the files of a task have no more rights than the task."""

    # The pattern matches billions of paths, so packing continues until it is stopped.
    ENDLESS = [
        "--return",
        "/".join("*" * 14),
        "--shell",
        "for i in 1 2 3 4 5 6; do ln -s . %s$i; done; " % ("x" * 200) + 'cat /proc/self/cgroup >"$ZKQ_RESULT_FILE"',
    ]

    @classmethod
    def setUpClass(cls):
        conditions.require_other_users(accounts.ANNA)
        conditions.require_mounts()
        cls.cluster = accounts.Machine().__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.client = Client(cls.cluster, "client")
        cls.client.zkq("admin", "init")
        cls.client.zkq("queue", "create", "studio")
        cls.cluster.dispatcher("d1")
        cls.worker = cls.cluster.worker("w1", 1)
        cls.cluster.ready(1)

    def find_transfer(self):
        for path in glob.glob("/proc/%d/task/*/children" % self.worker.pid):
            with contextlib.suppress(OSError):
                for pid in self.client.read(path).split():
                    if "--transfer" in self.client.read("/proc/%s/cmdline" % pid):
                        os.kill(int(pid), signal.SIGSTOP)
                        return "/proc/%s/" % pid
        return None

    def test_packing_is_confined(self):
        task = self.client.submit("--nice=7", *self.ENDLESS)
        process = self.cluster.wait(self.find_transfer, 60, "the files are being packed")
        cgroup, status, stat, environment = [
            self.client.read(process + name) for name in ("cgroup", "status", "stat", "environ")
        ]
        self.client.zkq("cancel", task)
        self.assertEqual(self.cluster.result(task)["state"], "cancelled")
        self.assertEqual(
            *[
                re.sub(r"(/zkq-\w+/)\d+", r"\1N", text)
                for text in (cgroup, self.cluster.zkq("get", "--result", task).stdout)
            ]
        )
        self.assertIn("Uid:" + "\t%d" % accounts.BERT * 4, status)
        self.assertEqual(stat.split()[18], "7")
        self.assertNotIn(accounts.SECRET, environment)

    def test_packing_has_the_memory_limit(self):
        self.assertRegex(
            self.client.zkq("run", "--mem=16M", *self.ENDLESS, code=125).stderr, "cannot return .* raise --mem"
        )

    def test_removal_has_the_rights_of_the_user(self):
        self.client.write("public/project/private/data", "")
        for name in ("public", "public/project"):
            os.chmod(self.client.path(name), 0o777)
        script = "#!/bin/sh -e\nmkdir -p own/closed; mv %s .; chmod 0 own/closed own .\n" % self.client.path(
            "public/project"
        )
        self.client.zkq("run", "--script=-", text=script)
        (left,) = self.cluster.wait(
            lambda: glob.glob(self.worker.state_dir + "/scratch/unremoved-*"), 60, "the removal ends"
        )
        self.assertEqual((os.listdir(left), os.listdir(left + "/project/private")), (["project"], ["data"]))
        # The next worker tries again, also as the task's user.
        self.client.write(left + "/removable", "")
        self.worker.crash()
        type(self).worker = self.cluster.worker("w1", 1)
        self.cluster.wait(lambda: not os.path.exists(left + "/removable"), 60, "the removal is repeated")
        self.client.zkq("run", "true")
        self.assertEqual(os.listdir(left + "/project/private"), ["data"])

    def test_users_share_no_path(self):
        command = ["--shell", "echo $ZKQ_RESULT_FILE $ZKQ_MESSAGE_FILE"]
        paths = [set(self.client.zkq("run", "-Q", queue, *command).stdout.split()) for queue in ("default", "studio")]
        self.assertEqual(len(paths[0] | paths[1]), 4)


class Isolated(accounts.Machine):
    """Each worker has private mounts for its state directory and in place of the client's directory."""

    def program(self, name):
        hide = 'for d in client workers; do mount -t tmpfs -o mode=755 tmpfs "$0/$d" || exit; done; exec "$@"'
        before = ["unshare", "-m", "sh", "-c", hide, self.folder] if name == "zkq-worker" else []
        return before + super().program(name)


class Workers(unittest.TestCase):
    def test_no_shared_directory(self):
        conditions.require_other_users(accounts.ANNA)
        conditions.require_mounts()
        with Isolated() as cluster:
            client = Client(cluster, "client")
            os.mkdir(cluster.folder + "/workers")
            client.zkq("admin", "init")
            cluster.dispatcher("d1")
            for name in ("w1", "w2"):
                cluster.worker(name, extra=["--state-dir=%s/workers/%s" % (cluster.folder, name), "--resource=gpu(2)"])
            cluster.ready(2)
            client.write("analyse.py", ANALYSE)
            for name, words in (("w1", 3), ("w2", 5)):
                client.write("data/in.txt", "word " * words)
                done = client.zkq(
                    "run",
                    "--where=worker==" + name,
                    "--res=gpu=2",
                    "--send",
                    "data/in.txt",
                    "./analyse.py",
                    "data/in.txt",
                    client.path("analyse.py"),
                )
                self.assertEqual(done.stdout, "count words %s %d False\n" % (name, accounts.BERT))
                self.assertEqual(client.read("counts.txt"), "%d words\n" % words)
                self.assertEqual(client.zkq("get", "--result", "last").stdout, '{"count":%d}\n' % words)
            # Files are read and written with the rights of the task's user.
            self.assertIn(
                "Permission denied", client.zkq("run", "--return=x", "--shell=echo >x; chmod 0 x", code=125).stderr
            )
            self.assertIn(
                "the link x -> /etc/shadow would lead out",
                client.zkq("run", "--return", "x", "ln", "-s", "/etc/shadow", "x", code=125).stderr,
            )
            self.assertIn(
                "Permission denied", client.zkq("run", "--stdout", cluster.folder + "/x", "true", code=126).stderr
            )

    def test_draining_worker_delivers_files(self):
        with Cluster() as cluster:
            client = Client(cluster, "client")
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            worker.expected = True
            cluster.ready(1)
            client.zkq(
                "run", "--return", "out", "--shell", "kill %d; head -c 5000000 /dev/zero >out" % worker.process.pid
            )
            self.assertEqual(os.path.getsize(client.path("out")), 5000000)
            self.assertEqual(worker.process.wait(60), 0)
            self.assertIn("has stopped", client.zkq("get", "last", code=69).stderr)

    def test_draining_worker_removes_scratch_directories(self):
        with Cluster() as cluster:
            client = Client(cluster, "client")
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            worker.expected = True
            cluster.ready(1)
            # Empty files have no blocks. Discarding one for each entry can take longer than the worker waits.
            client.zkq(
                "submit", "--script=-", text="#!/bin/sh\nkill %d; seq 30000 | xargs touch\n" % worker.process.pid
            )
            self.assertEqual(worker.process.wait(240), 0)
            self.assertEqual(glob.glob(worker.state_dir + "/scratch/*/"), [])

    def test_quick_rewrite_with_coarse_file_times(self):
        # With small inodes, ext4 stores whole seconds.
        with diskimage.mounted(options=["-I", "128"]) as disk, Cluster() as cluster:
            client = Client(cluster, "client")
            cluster.dispatcher("d1")
            cluster.worker("w1", extra=["--state-dir=%s/state" % disk, "--min-disk=1M"])
            cluster.ready(1)
            for name, text in ("v1", "one"), ("v2", "two"), ("out", "one"):
                client.write(name, text)
                os.utime(client.path(name), (1e9, 1e9))
            job = client.submit("--array=1-2", "--send=.", "--return=out", "--", "cp", "-p", "v{}", "out")
            client.zkq("wait", job)
            self.assertIn("both have changed out, differently", client.zkq("get", "--force", job, code=1).stderr)

    def test_crash_leaves_no_scratch_directory(self):
        with Cluster(short_timeouts=True) as cluster:
            client = Client(cluster, "client")
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready(1)
            client.write("job.sh", "#!/bin/sh\necho $ZKQ_ATTEMPT >>out; [ $ZKQ_ATTEMPT != 1 ] || exec sleep 1000")
            task = client.submit("--return", "out", "./job.sh")
            (old,) = cluster.wait(lambda: glob.glob(worker.state_dir + "/scratch/*/out"), 30, "the first attempt runs")
            worker.crash()
            cluster.worker("w1")
            client.zkq("wait", task)
            client.zkq("get", task)
            self.assertEqual(client.read("out"), "2\n")
            cluster.wait(lambda: not os.path.exists(os.path.dirname(old)), 30, "the old scratch directory is removed")
