# SPDX-License-Identifier: Apache-2.0
"""zkq get --apply. test_local_run.py compares it with a local run, and test_trash.py uses it after each kill."""
import itertools
import json
import os
import pathlib
import subprocess
import unittest

from harness import stories
from harness.stories import Cluster
from harness.userdir import Client, read_trash

IN_PLACE = ["--send=.", "--return=.", "--shell"]


def read_files(client):
    top = pathlib.Path(client.directory)
    paths = [path.relative_to(top) for path in top.rglob("*") if path.is_file()]
    return {str(path): client.read(path) for path in paths if path.suffix != ".yaml" and path.parts[0][0] != "."}


def find_member(client, job):
    return json.loads(client.zkq("status", "--json", "--all", "--members", job).stdout)["items"][0]["id"]


class Apply(unittest.TestCase):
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

    def apply(self, client, wanted, *options):
        """Applies the last result twice. wanted has the contents of all files."""
        for _ in range(2):
            client.zkq("get", "--apply", *options, "last")
            self.assertEqual(read_files(client), wanted)

    def refuse(self, client, message, *arguments, code=1):
        before = read_files(client)
        self.assertIn(message, client.zkq("get", "--apply", *arguments, code=code).stderr)
        self.assertEqual(read_files(client), before)

    @stories.sanitized
    def test_after_a_killed_client(self):
        client = self.new_client("all", "in/a", "notes")
        gate = client.directory + ".gate"
        script = "until [ -e %s ]; do sleep 0.02; done; cat in/a >>all; rm in/a" % gate
        with subprocess.Popen(
            self.cluster.program("zkq") + ["run", *IN_PLACE, script],
            cwd=client.directory,
            env=self.cluster.environment,
            text=True,
            stdin=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
        ) as process:
            task = process.stderr.readline().split()[-1]
            process.kill()
        self.refuse(client, "has not ended", task, code=75)
        pathlib.Path(gate).touch()
        client.zkq("wait", task)
        client.write("notes", "edited")
        self.assertIn("later changes to 1 input file: notes", client.zkq("get", "--apply", task).stderr)
        self.assertEqual(client.zkq("get", "--apply", task).stdout, "all\n")
        self.assertEqual(read_files(client), {"all": "allin/a", "notes": "edited"})
        self.assertEqual(read_trash(client.directory), [("in/a", b"in/a")])

    def test_edits_stay(self):
        for edit in "echo more >>sent", "rm sent", "chmod +x deleted", "echo more >>deleted", "echo more >>unsent":
            client = self.new_client("sent", "deleted", "unsent")
            script = "printf + >>sent; rm deleted; printf new >unsent"
            client.submit("--wait", "--send=sent", "--send=deleted", *IN_PLACE[1:], script)
            subprocess.run(["sh", "-c", edit], cwd=client.directory, check=True)
            self.refuse(client, "changed both here and by the task", "last")

    def test_edits_of_hidden_files_stay_visible_to_make(self):
        """The task stands in for the user. Only the hidden files that were sent count, and none in .git."""
        for edited, counts in (
            (".config", True),
            ("src/.deps/sub/a", True),
            (".git/index", False),
            ("src/.git/index", False),
            (".main.c.swp", False),
            ("src/.deps/sub/new", False),
            (".cache/a", False),
        ):
            for options in ["--apply"], []:
                with self.subTest(edited=edited, options=options):
                    client = self.new_client(".config", "src/.deps/sub/a", ".git/index", "src/.git/index", ".cache/a")
                    script = "echo edit >%s; touch app" % client.path(edited)
                    client.submit("--wait", "--send=.", "--exclude=.cache", "--return=app", "--shell", script)
                    done = client.zkq("get", *options, "last")
                    is_older = os.stat(client.path("app")).st_mtime_ns < os.stat(client.path(edited)).st_mtime_ns
                    self.assertEqual(("1 input file: " + edited in done.stderr, is_older), (counts, counts))

    def test_hidden_file_of_a_retry_and_of_another_directory(self):
        client = self.new_client("ci/.config")
        fixed = client.directory + ".fixed"
        client.write("ci/p.yaml", "send: .\nreturn: app\nshell: test -e %s; touch app\n" % fixed)
        client.zkq("submit", "--wait", "ci/p.yaml", code=1)
        pathlib.Path(fixed).touch()
        client.write("ci/.config", "edited")
        advice = client.zkq("retry", "--wait", "--as-submitted", "last").stderr.rpartition(": zkq ")[2].split()
        self.assertEqual(advice, ["get", "--apply", "last"])
        self.assertIn("1 input file: ci/.config", client.zkq(*advice).stderr)

    def test_plain_get_proposes_it_where_it_works(self):
        for options in [], ["--array=1"]:
            client = self.new_client("a")
            task = client.submit("--wait", *options, *IN_PLACE, "printf + >>a")
            self.assertNotIn("--apply", self.new_client("a").zkq("get", task, code=1).stderr)
            self.assertIn("'zkq get --apply %s'" % task, client.zkq("get", "last", code=1).stderr)

    def test_wrong_arguments(self):
        client = self.new_client("a")
        job = client.submit("--wait", "--array=1-2", *IN_PLACE, "touch {}")
        member = find_member(client, job)
        for option in "--force", "--result", "--directory=.":
            self.refuse(client, "cannot be combined", option, job, code=64)
        for operand in job + "[1]", member:
            self.refuse(client, "takes a whole task or job", operand, code=64)
        self.refuse(self.new_client("a"), "no note that you have submitted it from", "--trust-file", job)
        streamed = client.zkq("submit", "--stream=-", text='{"argv": ["touch", "b"], "return": ["b"]}\n').stdout.strip()
        client.zkq("wait", streamed)
        self.refuse(client, "(--stream, Python and zkq 1.0 leave none)", streamed)
        # Retention marks a segment before it removes results.
        for _ in range(2):
            self.cluster.client.set(os.path.dirname(self.cluster.result_path(member)), b"{}")
        self.cluster.client.delete(self.cluster.result_path(member))
        self.refuse(client, "not all results can be read", job)

    def test_run_of_a_schedule(self):
        client = self.new_client("a")
        client.zkq("cron", "set", "move", "--at=@yearly", *IN_PLACE, "mv a b")
        client.zkq("cron", "run", "--wait", "move")
        self.refuse(client, "with 'zkq cron run --follow'", "last")
        self.assertNotIn("--apply", client.zkq("get", "last", code=1).stderr)
        client.zkq("cron", "run", "--follow", "move")
        self.apply(client, {"b": "a"})

    def test_members_that_collide(self):
        client = self.new_client("a")
        client.submit("--wait", "--array=1-2", *IN_PLACE, "echo {} >a")
        self.refuse(client, "both have changed a", "last")

    def test_forged_patterns(self):
        client = self.new_client("a", "other")
        client.write("p.yaml", "env: {NAME: a}\nreturn: $NAME\nshell: printf new >a\n")
        job = client.submit("--wait", "p.yaml")
        self.apply(client, {"a": "new", "other": "other"})
        task = find_member(client, job)
        forged = {**self.cluster.result(task), "return_spec": {"return": ["a", "other"]}}
        self.cluster.client.set(self.cluster.result_path(task), json.dumps(forged).encode())
        self.refuse(client, "other paths than you have requested", job)

    def test_items_through_a_url(self):
        client, url = self.new_client("1", "2", "2.out"), "--url=" + self.cluster.gateway(
            self.cluster.environment["ZKQ_ZK"]
        )
        options = ["--array=1-2", "--send={}", "--return={}", "--return={}.out"]
        job = client.submit(url, "--wait", *options, "--shell", "printf + | tee -a {} >{}.out")
        self.assertIn("2.out already exists", client.zkq("get", url, "--apply", job, code=1).stderr)
        self.assertEqual(read_files(client), {"1": "1+", "1.out": "+", "2": "2", "2.out": "2.out"})
        client.zkq("get", url, "--apply", "--trust-file", job)
        self.assertEqual(read_files(client), {"1": "1+", "1.out": "+", "2": "2+", "2.out": "+"})

    @stories.sanitized
    def test_job_is_applied_when_its_retry_has_succeeded(self):
        client = self.new_client("in/1", "in/2", "in/local")
        fixed = client.directory + ".fixed"
        script = "[ {} = 1 -o -e %s ]; mv in/{} in/{}.done; touch in/local" % fixed
        options = ["--array=1-2", "--send=in/{}", "--exclude=local", "--return=in", "--shell", script]
        job = client.zkq("submit", "--wait", *options, code=1).stdout.strip()
        self.refuse(client, "did not succeed", job)
        pathlib.Path(fixed).touch()
        retry = client.zkq("retry", "--wait", job).stdout.strip()
        self.refuse(client, "zkq get --apply " + retry, job)
        self.apply(client, {"in/1.done": "in/1", "in/2.done": "in/2", "in/local": "in/local"})

    def test_edit_before_a_retry_is_named_unless_it_was_sent(self):
        for option, result in ("--as-submitted", "source"), ("--reread", "edited"):
            client = self.new_client("source")
            fixed = client.directory + ".fixed"
            stages = "stages:\n  b: {send: source, return: out, shell: 'test -e %s; cp source out'}\n" % fixed
            # With --reread, the retry keeps the result of a second stage, which does not depend on the edit.
            client.write("p.yaml", stages + ("  a: {shell: touch a, return: a}\n" if option == "--reread" else ""))
            client.zkq("submit", "--wait", "p.yaml", code=1)
            client.write("source", "edited")
            pathlib.Path(fixed).touch()
            client.zkq("retry", "--wait", option, "last")
            warned = "lacks your later changes" in client.zkq("get", "--apply", "last").stderr
            self.assertEqual((client.read("out"), warned), (result, result == "source"))

    def test_exclusions_of_each_stage_and_try(self):
        client = self.new_client("a.log", "b.log", "c.log")
        pipeline = (
            "return: .\nstages:\n  a: {exclude: [%s], shell: 'touch a; printf new >a.log'}\n"
            "  b: {exclude: [%s], shell: 'printf new | tee b.log >c.log; %s'}\n"
        )
        client.write("p.yaml", pipeline % ("'*.log'", "b.log", "false"))
        client.zkq("submit", "--wait", "p.yaml", code=1)
        client.write("p.yaml", pipeline % ("'*.log'", "c.log", "true"))
        client.zkq("retry", "--wait", "--reread", "last")
        self.apply(client, {"a": "", "a.log": "a.log", "b.log": "new", "c.log": "c.log"})

    def test_members_do_not_conflict_in_excluded_paths(self):
        client = self.new_client()
        script = "mkdir cache; printf {} | tee cache/last >{}.out"
        client.submit("--wait", "--array=1-2", "--exclude=cache", "--return=.", "--shell", script)
        self.apply(client, {"1.out": "1", "2.out": "2"})

    def test_newest_version_of_a_pipeline(self):
        client = self.new_client("data", "old")
        client.write(
            "p.yaml",
            "return: .\nstages:\n  a: {send: [data, old], shell: 'printf a >>data; rm old'}\n"
            "  b: {receive: a, shell: touch b}\n  c: {receive: a, shell: 'printf c >>data'}\n",
        )
        client.submit("--wait", "p.yaml")
        self.apply(client, {"b": "", "data": "dataac"})
        self.assertNotIn("only for later stages", client.zkq("get", "--apply", "last").stderr)

    def test_edit_that_is_only_passed_on_is_named(self):
        for returned, names in ("", ""), (", return: copy", "copy\n"):
            client = self.new_client("data")
            client.write(
                "p.yaml",
                "stages:\n  a: {send: data, return: data, shell: 'printf a >>data'}\n"
                "  b: {receive: a, shell: cp data copy%s}\n" % returned,
            )
            done = client.zkq("get", "--apply", client.submit("--wait", "p.yaml"), code=1)
            self.assertIn("stage a has changed 1 of your files only for later stages: data;", done.stderr)
            self.assertEqual((done.stdout, client.read("data")), (names, "data"))

    def test_links(self):
        client = self.new_client("data", "target/a")
        os.symlink("target", client.path("current"))
        script = "rm current; mkdir current; printf new >current/a; ln -s data alias"
        client.submit("--wait", "--send=.", "--return=current", "--return=alias", "--shell", script)
        self.apply(client, {"alias": "data", "current/a": "new", "data": "data", "target/a": "target/a"})
        os.link(client.path("data"), client.path("second"))
        client.submit("--wait", "--send=.", "--return=data", "--shell", "printf + >>data")
        self.refuse(client, "is a hard link to another sent file", "last")

    def test_failed_write_back_names_the_command(self):
        client = self.new_client("a", ".zkq-trash")
        advice = client.zkq("run", *IN_PLACE, "mv a b", code=125).stderr.rpartition(": zkq ")[2].split()
        os.unlink(client.path(".zkq-trash"))
        client.zkq(*advice)
        self.assertEqual(read_files(client), {"b": "a"})
