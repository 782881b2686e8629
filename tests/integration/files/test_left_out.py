# SPDX-License-Identifier: Apache-2.0
"""Status 0 means that the task has succeeded, and that zkq has left out nothing but what the user has asked it to."""
import itertools
import os
import pathlib
import re
import shlex
import unittest

from harness.stories import Cluster
from harness.userdir import Client

BUILD_AND_TEST = """stages:
  build: {send: source, shell: 'cp source app', return: app%s}
  test: {receive: build, shell: 'cp app log', return: log}
"""


def paste(client, message, command="get"):
    """Runs the command that a message proposes."""
    return client.zkq(*shlex.split(re.search("'zkq (%s [^']*)'" % command, message)[1]))


class LeftOut(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)
        cls.numbers = itertools.count()

    def new_client(self, *names):
        """Each file has its name as its contents."""
        client = Client(self.cluster, "user%d" % next(self.numbers))
        for name in names:
            client.write(name, name)
        return client

    def test_get_from_a_task_that_has_failed(self):
        client = self.new_client()
        script = "printf half | tee rows{} >$ZKQ_RESULT_FILE; test {} = 1"
        client.write("p.yaml", "stages: {a: {array: 1-2, return: 'rows{}', shell: '%s'}}" % script)
        client.zkq("submit", "--wait", "p.yaml", code=1)
        for options, operand, path in (
            ("--directory=member", "last/a[2]", "member/rows2"),
            ("--directory=stage", "last/a", "stage/rows2"),
            ("--directory=each/{}", "last", "each/a[2]/rows2"),
        ):
            self.assertIn("1 task did not succeed", client.zkq("get", options, operand, code=1).stderr)
            self.assertEqual(client.read(path), "half")
        self.assertEqual(client.zkq("get", "--result", "last", code=1).stdout, "half\nhalf\n")
        for options in [], ["--result"]:
            client.zkq("get", *options, "last/a[1]")

    def test_get_beside_a_deleted_file(self):
        client = self.new_client("d/total", "d/pending", "d/__pycache__/a.pyc", "d/sub/a")
        script = "cat d/pending >>d/total; rm -r d/pending d/__pycache__ d/sub"
        task = client.submit("--wait", "--send=d", "--return=d", "--shell", script)
        client.write("d/pending", "edited")
        os.unlink(client.path("d/sub/a"))
        refusal = client.zkq("get", "--force", task, code=1).stderr
        self.assertEqual(re.findall(r"(\S+), which the task has deleted", refusal), ["d/pending"])
        self.assertEqual(client.read("d/total"), "d/total")
        client.zkq("get", "--directory=new", task)
        client.write("d/pending", "d/pending")
        paste(client, refusal)
        self.assertEqual(os.listdir(client.path("d")), ["total"])

    def test_get_beside_a_deleted_file_that_was_not_sent(self):
        client = self.new_client()
        source = client.submit("--wait", "--return=a", "--shell", "printf made >a")
        client.zkq("submit", "--wait", "--receive", source, "--return=.", "--shell", "mv a b; false", code=1)
        client.write("a", "made")
        # The files of a failed task still arrive.
        self.assertIn("a, which the task has deleted", client.zkq("get", "last", code=1).stderr)
        os.unlink(client.path("b"))
        client.submit("--wait", "--receive", source, "--return=.", "mv", "a", "b")
        client.zkq("get", "last", code=1)
        client.write("a", "unrelated")
        client.zkq("get", "last")

    def test_stage_with_a_new_version_of_a_local_file(self):
        client = self.new_client("source")
        client.write("p.yaml", "name: tested\n" + BUILD_AND_TEST % "")
        client.zkq("run", "p.yaml")
        client.write("app", "source")
        client.zkq("run", "p.yaml")

        client.write("app", "old")
        messages = [client.zkq("run", "-q", "p.yaml", code=125).stderr]
        messages += [client.zkq("get", *words, code=1).stderr for words in (["last"], ["--apply", "last"], ["tested"])]
        for message in messages:
            self.assertRegex(message, "stage build has changed 1 of your files .*: app; .*'write-back: false'")
        paste(client, messages[-1])
        self.assertEqual([client.read(name) for name in ("app", "log", "DIR/app")], ["old", "source", "source"])
        for option in "--directory=DIR", "--directory={}":
            client.zkq("get", option, "last")

    def test_stage_whose_files_are_unreadable(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            builder = cluster.worker("builder", 1)
            cluster.worker("tester", 1)
            cluster.ready(2)
            client = Client(cluster, "user")
            client.write("source", "new")
            pipeline = BUILD_AND_TEST % ", where: worker==builder"
            client.write("p.yaml", pipeline.replace("receive:", "where: worker==tester, receive:"))
            job = client.submit("--wait", "p.yaml")
            builder.kill()
            client.zkq("get", job)
            client.write("app", "old")
            done = client.zkq("get", "--timeout=1s", job, code=69)
            self.assertIn("without the files of stage build", done.stderr)

    def test_earlier_download_of_a_stage(self):
        client = self.new_client("source")
        client.write("p.yaml", BUILD_AND_TEST % "")
        client.zkq("run", "p.yaml")
        client.zkq("get", "last/build")
        client.write("source", "newer")
        client.zkq("run", "p.yaml", code=125)
        client.zkq("get", "last")
        client.zkq("submit", "--wait", "--send=app", "p.yaml")
        self.assertIn("later stages: app;", client.zkq("get", "last", code=1).stderr)

    def test_which_changes_of_stages_count(self):
        """The local files are f, which is sent, and the unsent g, dir/h and link/i, whose directory is a link."""
        rows = [
            ("a: {shell: 'mkdir link; echo >link/i', return: link}", "link/i"),
            ("a: {shell: 'ln -s f g', return: g}", "g"),
            ("a: {shell: 'rm f; touch x', return: .}", "f"),
            ("a: {shell: 'echo >>f', return: f}, c: {after: [], shell: 'echo c >f', return: f}", "f"),
            ("a: {shell: 'echo >g', return: g}, c: {shell: 'echo >>f', return: f, write-back: false}", "g"),
            ("a: {shell: 'touch f dir; mkdir g.d; echo >g.d/x', return: .}", None),
            ("a: {shell: 'echo >g', return: ., exclude: g}", None),
            ("a: {shell: 'echo >g', return: g}, c: {after: [], shell: 'printf g >g', return: g}", None),
            ("a: {receive: c, shell: 'printf g >g', return: g}, c: {shell: 'echo >g', return: g}", None),
            ("a: {receive: c, shell: 'rm g; touch x', return: .}, c: {shell: 'echo >g', return: g}", None),
            ("a: {receive: c, shell: ls, return: f}, c: {shell: 'echo >>f', return: f, write-back: false}", None),
        ]
        for stages, named in rows:
            with self.subTest(stages=stages):
                client = self.new_client("f", "g", "dir/h", "target/i")
                os.symlink("target", client.path("link"))
                text = "send: f\nstages: {%s, b: {receive: a, shell: ls}}" % stages
                done = client.zkq("run", "-q", "--file=-", text=text, code=125 if named else 0)
                self.assertEqual(re.findall("later stages: ([^;]*);", done.stderr), [named] * bool(named))

    def test_stage_changes_a_file_from_the_directory_of_its_pipeline(self):
        client = self.new_client("sub/f")
        client.write("sub/p.yaml", "stages: {a: {send: f, shell: 'echo >>f', return: f}, b: {receive: a, shell: ls}}")
        self.assertIn("later stages: f;", client.zkq("run", "sub/p.yaml", code=125).stderr)

    def test_stage_without_write_back(self):
        """No stage receives from the stage "unused"."""
        client = self.new_client("source", "app", "extra")
        fixed = pathlib.Path(client.directory + ".fixed")
        text = BUILD_AND_TEST % ", write-back: false"
        client.write("p.yaml", text + "  unused: {shell: 'cp %s extra', return: extra, write-back: no}\n" % fixed)
        client.zkq("run", "p.yaml", code=1)
        fixed.touch()
        for words in ["retry", "--follow"], ["get"], ["get", "--apply"]:
            client.zkq(*words, "last")
        self.assertEqual([client.read(name) for name in ("app", "extra", "log")], ["app", "extra", "source"])
        self.assertEqual(client.zkq("get", "--directory=got", "last/unused").stdout, "extra\n")

    def test_later_stage_would_write_back(self):
        patch = "send: conf\nstages: {patch: {shell: 'printf new >conf', return: conf, write-back: false}, b: {%s}}"
        for stage, conf in (
            ("receive: patch, return: .", None),
            ("after: patch, return: 'c*'", None),
            ("after: [], return: .", "conf"),
            ("receive: patch, return: ., write-back: false", "conf"),
            ("receive: patch, return: copy", "conf"),
            ("receive: patch, return: [./conf, .]", "new"),
        ):
            with self.subTest(stage):
                client = self.new_client("conf")
                text = patch % ("shell: cp conf copy, " + stage)
                done = client.zkq("run", "--file=-", text=text, code=0 if conf else 125)
                self.assertEqual("narrow the pattern" in done.stderr, not conf)
                self.assertEqual(client.read("conf"), conf or "conf")

    def test_retry_that_adds_write_back(self):
        client = self.new_client("source", "app")
        for field, code in ("", 125), (", write-back: false", 0):
            client.write("p.yaml", (BUILD_AND_TEST % "").replace("cp app log", "false"))
            client.zkq("run", "p.yaml", code=1)
            client.write("p.yaml", BUILD_AND_TEST % field)
            client.zkq("retry", "--follow", "--reread", "last", code=code)
            client.zkq("get", "--apply", "last", code=min(code, 1))

    def test_schedule_with_a_stage_without_write_back(self):
        client = self.new_client("source", "app")
        client.write("p.yaml", BUILD_AND_TEST % ", write-back: false")
        client.zkq("cron", "set", "patched", "--at=@yearly", "p.yaml")
        client.zkq("cron", "run", "--follow", "patched")
        client.zkq("get", "--apply", "last")
        client.zkq("cron", "export", "exported/all.yaml")
        self.assertIn("write-back: false", client.read("exported/all.yaml"))
        self.assertIn("0 of 1 schedules changed", client.zkq("cron", "apply", "exported/all.yaml").stderr)

    def test_misplaced_write_back(self):
        client = self.new_client("source")
        for text, message in (
            (BUILD_AND_TEST % ", write-back: true", "a later stage receives the files"),
            ("write-back: false\n" + BUILD_AND_TEST % "", "it belongs to one stage"),
            ("stages: [{shell: ls, write-back: false}]", "needs a label"),
            ("write-back: false\nshell: ls", "it belongs to one stage"),
        ):
            self.assertIn(message, client.zkq("run", "--file=-", text=text, code=125).stderr)
        client.zkq("run", "--file=-", text="stages: {a: {shell: touch a, return: a, write-back: true}}")
        self.assertEqual(client.read("a"), "")

    def test_only_excluded_files_are_written(self):
        client = self.new_client("out/.gitkeep", "out/a b.o")
        run = ["run", "--send=.", "--exclude=*.o", "--exclude=__pycache__", "--return=out"]
        bytecode = "mkdir out/__pycache__; touch out/__pycache__/a.pyc"
        client.zkq(*run, "--shell", bytecode)
        script = ["--shell", bytecode + "; printf new >'out/a b.o'"]
        advice = re.search("to receive it, add (.*)", client.zkq(*run, *script, code=125).stderr)[1]
        client.zkq(*run, *shlex.split(advice), *script)
        self.assertEqual(client.read("out/a b.o"), "new")

    def test_hidden_files_of_a_script(self):
        client = self.new_client("conf/.env", "conf/other")
        client.write("job.sh", "#!/bin/sh\n#ZKQ --send conf --return .\nls -A conf; touch out $1\n")
        os.chmod(client.path("job.sh"), 0o755)
        self.assertIn("such as conf/.env;", client.zkq("submit", "./job.sh", code=66).stderr)
        self.assertEqual(client.zkq("run", "--send=conf", "./job.sh").stdout, ".env\nother\n")
        # The task has not written the hidden file.
        client.zkq("get", "--directory=first", "last")
        self.assertEqual(client.zkq("run", "--exclude=.*", "./job.sh", ".rc").stdout, "other\n")
        client.zkq("get", "--directory=second", "last")
        self.assertFalse(os.path.exists(client.path(".rc")))
