# SPDX-License-Identifier: Apache-2.0
"""Tests that downloads and the files of schedules do not control the client. tests/cli/confinement has the dry runs."""
import base64
import gzip
import io
import json
import os
import pathlib
import shlex
import subprocess
import tarfile
import unittest

from harness import conditions
from harness.stories import Cluster
from harness.userdir import Client, archive

GIT_FILES = ["a/.git/config", "b/.GIT/config", "c/.git", "d/GIT~1/config", "e/.git. /config", "f/.g\u200cit/config"]
PROTECTED = [".profile", ".git/hooks/pre-commit", *GIT_FILES]
HARMLESS = ["out/.cache", "out/.gitignore", "out/a.git", "plain"]
LINKS = {"to-git": "a/.git", "to-hidden": ".profile", "out/top": ".."}
PLANT = "; ".join(
    ['mkdir -p "%s"; echo new >"%s"' % (os.path.dirname(name) or ".", name) for name in PROTECTED + HARMLESS]
    + ["ln -s %s %s" % (target, name) for name, target in LINKS.items()]
)


def list_files(top):
    """Returns the files and links below a directory."""
    return sorted(
        str(path.relative_to(top)) for path in pathlib.Path(top).rglob("*") if path.is_symlink() or not path.is_dir()
    )


def sparse_archive(size, offset, compress=gzip.compress):
    """Returns an archive with a file that claims this size, and has one byte at this offset."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w", format=tarfile.PAX_FORMAT) as tar:
        info = tarfile.TarInfo("hole")
        info.size, info.pax_headers = 1, {"GNU.sparse.size": str(size), "GNU.sparse.map": "%d,1" % offset}
        tar.addfile(info, io.BytesIO(b"x"))
    return compress(data.getvalue())


class Confinement(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.cluster.dispatcher("d1")
        cls.worker = cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)

    def setUp(self):
        self.count = 0

    def new_client(self):
        self.count += 1
        return Client(self.cluster, "%s/%d" % (self.id(), self.count))

    def set_schedule(self, queue, task):
        """Stores a schedule as the holder of the queue's key could, and returns the option that selects the queue."""
        self.cluster.zkq("queue", "create", queue)
        text = json.dumps({"schedules": {"s": {"at": "@yearly", "json": json.dumps({"argv": ["true"], **task})}}})
        done = self.cluster.zkq("cron", "apply", "-Q" + queue, "-", text=text)
        self.assertEqual(done.returncode, 0, done.stderr)
        return "-Q" + queue

    def test_downloads(self):
        """Only the command line permits protected files, wherever the pattern comes from."""
        line = json.dumps({"argv": ["sh", "-c", PLANT], "return": ["."], "script_returns": 0})
        single, staged = (
            "---\n" + json.dumps(form)
            for form in ({"shell": PLANT, "return": "."}, {"stages": {"a": {"shell": PLANT, "return": "."}}})
        )
        task = self.new_client().submit("-w", "--return=.", "--shell", PLANT)
        everything = sorted(PROTECTED + HARMLESS + list(LINKS))
        for arguments, text, code in (
            (["run", "--file=-"], line, 125),
            (["run", "--file=-"], single, 125),
            (["run", "--file=-"], staged, 125),
            (["get", task], "", 1),
        ):
            for options in [[], ["--trust-file"]] + [["--return=."]] * (arguments[0] == "run"):
                with self.subTest(arguments=arguments, text=text[:20], options=options):
                    client = self.new_client()
                    done = client.zkq(*arguments, *options, text=text, code=0 if options else code)
                    self.assertEqual(list_files(client.directory), everything if options else HARMLESS)
                    self.assertEqual("--trust-file" in done.stderr, not options)

    def test_members_have_their_own_directories(self):
        client, elsewhere = self.new_client(), self.new_client()
        job = client.submit("-w", "--array=1", "--return=.", "--shell", PLANT)
        os.symlink(elsewhere.directory, client.path("1"))
        self.assertIn("--trust-file", client.zkq("get", "--directory={}", job, code=74).stderr)
        self.assertEqual(list_files(elsewhere.directory), [])
        client.zkq("get", "--directory=new/{}", job, code=1)
        self.assertEqual(list_files(client.path("new/1")), sorted([".profile", "to-hidden", "out/top", *HARMLESS]))

    def test_local_links(self):
        client, elsewhere = self.new_client(), self.new_client()
        elsewhere.write("hard", "old")
        os.link(elsewhere.path("hard"), client.path("hard"))
        os.mkdir(client.path(".git"))
        for name, target in ("out", elsewhere.directory), ("git", ".git"), ("text", elsewhere.path("new")):
            os.symlink(target, client.path(name))
        text = "shell: mkdir out git; echo new | tee out/x git/x text hard\nreturn: [out/x, git/x, text, hard]"
        self.assertIn("--trust-file", client.zkq("run", "--file=-", text=text, code=125).stderr)
        self.assertEqual(
            (list_files(elsewhere.directory), elsewhere.read("hard"), os.listdir(client.path(".git"))),
            (["hard"], "old", []),
        )
        client.zkq("run", "--file=-", text="shell: mkdir out; touch out/x\nreturn: out/x", code=125)
        client.zkq("run", "--array=1", "--return=out/{}.txt", "--shell", "mkdir out; touch out/{}.txt")
        self.assertEqual(list_files(elsewhere.directory), ["1.txt", "hard"])

    def test_checkout_is_sent_and_returned(self):
        client = self.new_client()
        for name in ".git/index", ".env":
            client.write(name, "old")
        # The task stands in for the user, too, whose git changes its index meanwhile.
        client.write(
            "p.yaml", "{send: ., return: ., shell: 'cat .env >out; echo mine >%s'}" % client.path(".git/index")
        )
        client.zkq("run", "--file=p.yaml")
        self.assertEqual((client.read("out"), client.read(".git/index")), ("old", "mine\n"))
        client.zkq("run", "--send=.", "--return=.", "--shell", "echo new >.git/index")
        client.zkq("get", "last")
        self.assertEqual(client.read(".git/index"), "new\n")

    def test_suggested_command_fetches_the_rest(self):
        for options, place in ([], "my dir"), (["--array=1"], "my dir/1"):
            client = self.new_client()
            client.write(place + "/.git/index", "old")
            task = client.submit("-w", *options, "--return=.", "--shell", "mkdir .git; echo new >.git/index")
            message = client.zkq("get", "--directory=my dir" + "/{}" * len(options), task, code=1).stderr
            client.zkq(*shlex.split(message.partition("with: zkq ")[2].splitlines()[0]))
            self.assertEqual(
                (list_files(client.directory), client.read(place + "/.git/index")), ([place + "/.git/index"], "new\n")
            )

    def test_forged_download(self):
        client = self.new_client()
        task = client.submit("--return=hole", "truncate", "--size=50M", "hole")
        forged = {**self.cluster.result(task), "files_bytes": 1000}
        self.cluster.client.set(self.cluster.result_path(task), json.dumps(forged).encode())
        self.assertIn("larger than the result records", client.zkq("get", task, code=1).stderr)
        self.assertEqual(list_files(client.directory), [])

    def test_export_leaves_out_git(self):
        queue = self.set_schedule(
            "git", {"files_base64": archive(*((name, tarfile.REGTYPE, b"x") for name in PROTECTED + HARMLESS))}
        )
        client, elsewhere = self.new_client(), self.new_client()
        self.assertIn("--trust-file", client.zkq("cron", "export", queue, "s.yaml", code=1).stderr)
        self.assertEqual(list_files(client.path("schedules.d/s")), [".profile"] + HARMLESS)
        for name in "schedules.d", "s.yaml":
            linked = self.new_client()
            os.symlink(elsewhere.path("." if name == "schedules.d" else "new"), linked.path(name))
            self.assertIn("--trust-file", linked.zkq("cron", "export", "--force", queue, "s.yaml", code=74).stderr)
        self.assertEqual(list_files(elsewhere.directory), [])

    def test_round_trip_with_trust(self):
        client = self.new_client()
        for name in ".git/config", ".env":
            client.write(name, "x")
        client.zkq("queue", "create", "trusted")
        client.zkq("cron", "set", "-Qtrusted", "s", "--at=@yearly", "--send=.", "--return=.cache", "true")
        client.zkq("cron", "export", "-Qtrusted", "--trust-file", "../export/")
        client.zkq("cron", "export", "-Qtrusted", "--force", "../export/")  # the .git is unchanged
        client.zkq("cron", "apply", "--dry-run", "../export/schedules.yaml")

    def test_schedules_read_nothing_outside(self):
        client = self.new_client()
        client.write("../outside.sh", "#!/bin/sh\n#ZKQ --name s3cret\n")
        client.write("../p.yaml", "shell: echo s3cret")
        queue = self.set_schedule(
            "reader",
            {"argv": ["./../../../outside.sh"], "script": True, "files_base64": archive(("x", tarfile.REGTYPE, b""))},
        )
        done = client.zkq("cron", "export", queue, "s.yaml", code=65)
        self.assertNotIn("s3cret", client.read("s.yaml") + done.stderr)
        client.write("s.yaml", "schedules: {s: {at: '@yearly', file: ../p.yaml}}")
        self.assertIn("--trust-file", client.zkq("cron", "apply", "--dry-run", queue, "s.yaml", code=65).stderr)
        self.assertIn(
            "s3cret", client.zkq("cron", "apply", "--dry-run", "--trust-file", queue, "s.yaml", code=1).stdout
        )

    def test_retry_reads_nothing_outside(self):
        client = self.new_client()
        client.write("../data/in", "")
        client.write("../p.yaml", "shell: 'false'")
        client.zkq("run", "--file=../p.yaml", code=1)
        self.assertIn("--trust-file", client.zkq("retry", "--reread", "last", code=66).stderr)
        client.zkq("retry", "--dry-run", "--reread", "--trust-file", "last")
        client.zkq("run", "--send=../p.yaml", "false", code=1)
        self.assertIn("--trust-file", client.zkq("retry", "--reread", "last", code=66).stderr)
        client.zkq("run", "--array=1", "false", code=1)
        client.write("p.yaml", "{shell: 'false', send: ../p.yaml}")
        self.assertIn("--trust-file", client.zkq("retry", "--file=p.yaml", "last", code=65).stderr)

    def new_projects(self):
        """Returns two directories whose file "data" says which one it is."""
        own, other = self.new_client(), self.new_client()
        own.write("data", "own")
        other.write("data", "other")
        return own, other

    def test_stored_paths_are_read_only_where_they_were_submitted(self):
        own, other = self.new_projects()
        command = "submit", "-w", "--send=.", "--shell=cat data; false"
        other.zkq(*command, code=1)
        own.zkq(*command, code=1)
        own.zkq(
            "retry",
            "--reread",
            own.zkq("status", "--no-header", "-oid", "last").stdout.strip(),
            env={"ZKQ_LAST": other.path("last")},
            code=66,
        )
        for options, seen in ([], "own"), (["--stdin=-"], "own"), (["--reread", "--trust-file"], "other"):
            self.assertIn("--send=.", other.zkq("retry", "--reread", "last", code=66).stderr)
            self.assertEqual(other.zkq("retry", "-f", *options, "last", code=1).stdout, seen)
        other.zkq("retry", "--send=data", "last", code=66)
        self.assertEqual(own.zkq("retry", "-f", "--reread", "last", code=1).stdout, "own")

    def test_copied_origin_chooses_no_other_file(self):
        own, _ = self.new_projects()
        own.write("secret", "s3cret")
        own.zkq("run", "--send=data", "false", code=1)
        lineage = json.loads(own.zkq("show", "--json", "last").stdout)["items"][0]["task"]["lineage"]
        lineage["origin"]["local"]["stdin"] = ["secret"]
        forged = own.zkq(
            "submit", "--stream=-", text=json.dumps({"argv": ["false"], "lineage": lineage})
        ).stdout.strip()
        own.zkq("wait", forged, code=1)
        self.assertIn("--stdin=secret", own.zkq("retry", "--reread", forged, code=66).stderr)

    def test_only_own_retry_replaces_files(self):
        own, other = self.new_projects()
        own.zkq("run", "--return=data", "--shell=test $OK; printf task >data", code=1)
        failed = other.zkq("retry", "-w", "last", code=1).stdout.strip()
        message = other.zkq("retry", "-f", "-eOK=1", failed, code=125).stderr
        own.zkq("retry", "-f", "--again", "-eOK=1", failed)
        self.assertEqual((own.read("data"), other.read("data")), ("task", "other"))
        other.zkq("get", "--force", message.partition("'zkq get --directory=DIR ")[2].partition("'")[0])
        self.assertEqual(other.read("data"), "task")

    def test_partial_change_keeps_the_owner_of_a_schedule(self):
        own, other = self.new_projects()
        whole = (
            "cron",
            "set",
            "owned",
            "--at=@yearly",
            "--send=data",
            "--return=dat[a]",  # a schedule cannot return a sent file by its name
            "--shell=test $OK; printf + >>data",
        )
        own.zkq(*whole)
        other.zkq("cron", "set", "owned", "--mem=50M")
        for option in "--shell=true", "--exclude=x":
            self.assertIn("--send=data", other.zkq("cron", "set", "owned", option, code=66).stderr)
        other.zkq("cron", "run", "-f", "-eOK=1", "owned", code=125)
        run = other.zkq("cron", "run", "-w", "owned", code=1).stdout.strip()
        other.zkq("retry", "-f", "--reread", "-eOK=1", run, code=125)
        own.zkq("retry", "-f", "--again", "-eOK=1", run)
        own.zkq("cron", "set", "owned", "--exclude=x")
        other.zkq(*whole)
        other.zkq("cron", "run", "-f", "-eOK=1", "owned")
        own.zkq("cron", "set", "owned", "--exclude=y", code=66)
        self.assertEqual((own.read("data"), other.read("data")), ("own+", "other+"))

    def test_retry_by_another_client_keeps_the_owner(self):
        for options in ["--return=data"], ["--each=-", "--return={}"], ["--each=-", "--colsep=,", "--return={1}"]:
            own, other = self.new_projects()
            failed = own.zkq(
                "submit", "-w", *options, "--shell=test $OK; printf task >data; : {}", text="data", code=1
            ).stdout.strip()
            for _ in range(2):
                failed = other.zkq("retry", "-w", failed, env={"ZKQ_LAST": "/dev/null"}, code=1).stdout.strip()
            own.zkq("retry", "-f", "-eOK=1", failed)
            self.assertEqual(own.read("data"), "task")

    def test_foreign_variables_choose_no_file(self):
        own, other = self.new_projects()
        own.write("p.yaml", "{env: {NAME: out, OUT: $NAME}, return: $OUT, shell: 'test $OK; printf $OK >$OUT'}")
        own.zkq("cron", "set", "variable", "--at=@yearly", "p.yaml")
        for start, option in (["cron", "run", "variable"], "-eOUT=data"), (["retry", "last"], "-eNAME=data"):
            for client, code, contents in (other, 125, "own"), (own, 0, "task"):
                own.write("data", "own")
                own.zkq("run", "p.yaml", code=1)
                client.zkq(*start, "-w", option, code=1)
                own.zkq("retry", "-w", "--reread", "last", code=1)
                own.zkq("retry", "-f", "-eOK=task", "last", code=code)
                self.assertEqual(own.read("data"), contents)
        own.zkq("cron", "run", "-f", "-eOUT=data", "-eOK=run", "variable")
        other.zkq("cron", "set", "variable", "-eOUT=data")
        own.zkq("cron", "run", "-f", "-eOK=foreign", "variable", code=125)
        self.assertEqual(own.read("data"), "run")

    def test_foreign_items_choose_no_file(self):
        own, other = self.new_projects()
        for client, code, contents in (other, 125, "own"), (own, 0, "task"):
            own.zkq("run", "--each=-", "--return={}", "--shell=test $OK; printf task >{}", text="out", code=1)
            client.zkq("retry", "-w", "--each=-", "last", text="data", code=1)
            own.zkq("retry", "-f", "--reread", "-eOK=1", "last", code=code)
            self.assertEqual(own.read("data"), contents)

    def test_new_task_continues_no_other(self):
        own, other = self.new_projects()
        first = own.submit("--return=data", "true")
        line = json.dumps({"shell": "test $OK; echo task >data", "return": ["data"], "lineage": {"first_try": first}})
        for text in line, line.replace("first_try", r"first\u005ftry"):
            forged = other.zkq("submit", "--stream=-", text=text).stdout.strip()
            self.cluster.result(forged)
            own.zkq("retry", "-f", "-eOK=1", forged, code=125)
            self.assertEqual(own.read("data"), "own")

    def test_later_pattern_uses_an_earlier_variable(self):
        own, _ = self.new_projects()
        own.write("p.yaml", "{shell: 'false'}")
        own.zkq("cron", "set", "later", "--at=@yearly", "-eOUT=data", "p.yaml")
        own.zkq("run", "-eOUT=data", "p.yaml", code=1)
        own.write("p.yaml", "{return: $OUT, shell: 'printf task >$OUT'}")
        own.zkq("cron", "set", "later", "p.yaml")
        for command in ["retry", "-f", "--reread", "last"], ["cron", "run", "-f", "later"]:
            own.write("data", "own")
            own.zkq(*command)
            self.assertEqual(own.read("data"), "task")

    def test_earlier_items_of_a_schedule_remain_own(self):
        own, _ = self.new_projects()
        own.write("list", "data\n")
        own.zkq("cron", "set", "grow", "--at=@yearly", "--each=list", "--return={}", "--shell=test $OK; printf new >{}")
        own.zkq("cron", "run", "-w", "grow", code=1)
        own.write("list", "data\nmore\n")
        own.zkq("cron", "set", "grow", "--each=list")
        own.zkq("retry", "-f", "--as-submitted", "-eOK=1", "last")
        self.assertEqual(own.read("data"), "new")

    def test_partial_change_adopts_no_pattern(self):
        own, _ = self.new_projects()
        own.zkq("cron", "set", "forged", "--at=@yearly", "--return=out", "--shell=echo task | tee out data")
        path = self.cluster.root + "/queues/default/schedules/forged"
        record = json.loads(self.cluster.client.get(path)[0])
        record["given"]["options"]["return"] = ["data"]
        self.cluster.client.set(path, json.dumps(record).encode())
        own.zkq("cron", "set", "forged", "--mem=50M")
        own.zkq("cron", "run", "-f", "forged", code=125)
        self.assertEqual(own.read("data"), "own")

    def test_pipe_from_elsewhere_is_never_kept_silently(self):
        own, other = self.new_projects()
        for option, contents in ("--stdin", "standard input"), ("--env-file", "variables"):
            own.zkq("run", "--send=data", "--stdin=data", "false", code=1)
            other.zkq("retry", "-w", option + "=/dev/stdin", "last", text="A=1", code=1)
            for _ in range(2):
                self.assertIn("earlier " + contents, own.zkq("retry", "-w", "--reread", "last", code=1).stderr)
            own.write("new", "A=2")
            own.zkq("retry", "-w", option + "=new", "last", code=1)
            self.assertNotIn("earlier", own.zkq("retry", "-w", "--reread", "last", code=1).stderr)

    def test_second_env_file_needs_the_other_files(self):
        client = self.new_client()
        client.write("../job.sh", "#!/bin/sh\nexit $A")
        client.write("vars", "A=1")
        client.zkq("run", "--env-file=vars", "../job.sh", code=1)
        client.write("vars", "A=0")
        self.assertIn("--trust-file", client.zkq("retry", "--env-file=vars", "last", code=66).stderr)
        client.zkq("retry", "-w", "--env-file=vars", "--trust-file", "last")

    def test_same_name_in_another_directory(self):
        own, other = self.new_projects()
        own.zkq("run", "--stdin=data", "false", code=1)
        other.zkq("retry", "-w", "--stdin=data", "last", code=1)
        own.zkq("cron", "set", "moved", "--at=@yearly", "--stdin=data", "false")
        other.zkq("cron", "set", "moved", "--stdin=data")
        for command in ["retry", "--reread", "last"], ["cron", "set", "moved", "--shell=cat"]:
            self.assertIn("--stdin=data", own.zkq(*command, code=66).stderr)
            other.zkq(*command, "--stdin=data")

    def test_bombs_in_schedules(self):
        deep = archive(*(("%d/" % i + "d/" * 1500, tarfile.DIRTYPE, "") for i in range(100)))
        for number, (files, code) in enumerate(
            (
                (base64.b64encode(sparse_archive(100 << 30, 0)).decode(), 74),
                (deep, 74),
                (base64.b64encode(sparse_archive(1, 100 << 30)).decode(), 0),
            )
        ):
            queue, client = self.set_schedule("bomb%d" % number, {"files_base64": files}), self.new_client()
            client.write("s.yaml", "schedules: {s: {at: '@yearly', command: 'true'}}")
            done = client.zkq("cron", "apply", "--dry-run", queue, "s.yaml", code=1, env={"TMPDIR": "/nonexistent"})
            self.assertIn("would be changed", done.stdout)
            client.zkq("cron", "export", queue, "out/", code=code)
            self.assertLess(sum(path.lstat().st_size for path in pathlib.Path(client.directory).rglob("*")), 1 << 20)

    def test_free_space(self):
        conditions.require_mounts()
        for number, (option, entries) in enumerate(
            (
                ("size=1m", [("small", b"x"), ("large", bytes(2 << 20))]),
                ("nr_inodes=50", [(str(i), b"") for i in range(100)]),
            )
        ):
            files = archive(*((name, tarfile.REGTYPE, data) for name, data in entries))
            queue, client = self.set_schedule("full%d" % number, {"files_base64": files}), self.new_client()
            subprocess.run(["mount", "-t", "tmpfs", "-o", option, "tmpfs", client.directory], check=True)
            self.addCleanup(subprocess.run, ["umount", client.directory], check=True)
            self.assertIn("No space left", client.zkq("cron", "export", "--trust-file", queue, ".", code=74).stderr)
            self.assertEqual(list_files(client.directory), [])
