# SPDX-License-Identifier: Apache-2.0
"""A stage gets the newest version of each file that it is sent, and no other file of a stage that it only waits for."""
import json
import os
import random
import shutil
import subprocess
import sys
import unittest

from harness.conditions import daily
from harness.manpages import python_environment
from harness.stories import Cluster
from harness.userdir import Client

FILES = {"top": "0\n", "other": "0\n", "dir/one": "0\n", "dir/two": "0\n"}
SENT = [["top"], ["dir"], ["dir/one"], ["top", "other"], ["other", "dir"]]
# For a sent path: commands that change it, each with a pattern that returns the change.
CHANGES = {
    "top": [("echo N >>top", "top"), ("echo N >>top", "t*")],
    "other": [("echo N >>other", "other"), ("echo N >>other", "${FIRST}ther")],
    "dir/one": [("echo N >>dir/one", "dir/one"), ("echo N >>dir/one", "*/one")],
    "dir": [("echo N >>dir/one", "dir"), ("echo N >dir/new-N", "dir/new-N"), ("rm -f dir/two", "dir")],
}
SHOW = "find . -type f | sort | xargs grep -H . >LOG/seen-N; "

VERSION = """send: VERSION
stages:
  bump: {shell: 'echo 1.1 >VERSION; echo key >secret; test ! -e DIR/fail', return: [VERSION, secret]}
  package: {after: bump, shell: 'test ! -e DIR/fail-package && cat *'}
"""

GRAPH = """import zkq
job = zkq.Client().graph([
    {"label": "a", "command": "echo 1.1 >VERSION", "shell": True, "send": "VERSION", "returns": "VERSION"},
    {"label": "b", "command": "test $(cat VERSION) = 1.1", "shell": True, "send": "VERSION", "after": "a"},
])
job.wait()
print(job.state)
"""

TOP_GRAPH = """
import zkq
for own, common in ({"send": iter(["."])}, {}), ({}, {"send": "."}):
    first = {"label": "a", "command": "echo new >b.csv", "returns": "b.csv"}
    job = zkq.Client().graph([first, {"after": "a", "command": "cat b.csv", **own}], shell=True, **common).wait()
    print(list(job.members())[-1].output().decode(), end="")
"""


def make_stages(generator, count):
    """Returns stages that run one after another in some way, of which some fail."""
    stages, may_have_failed = {}, False
    for number in range(count):
        sent = generator.choice(SENT)
        command, pattern = generator.choice(CHANGES[generator.choice(sent)])
        fails = generator.random() < 0.2
        stage = {
            "send": sent,
            "shell": (SHOW + command + "; echo N >extra-N; exit %d" % fails).replace("N", str(number)),
            "return": [pattern.replace("N", str(number)), "extra-%d" % number],
        }
        if number == count - 1 and generator.random() < 0.5:
            stage["final"] = True
        elif number > 0:
            stage["after-any" if may_have_failed or generator.random() < 0.3 else "after"] = "s%d" % (number - 1)
        stages["s%d" % number], may_have_failed = stage, fails
    return stages


def run_locally(stages, client):
    """Runs each stage on a copy of its files, which replace the originals if it succeeds."""
    for label, stage in stages.items():
        os.makedirs(client.path(label + "/dir"))
        subprocess.run(["cp", "-r", "--parents", *stage["send"], "../" + label], cwd=client.path("work"), check=True)
        shell = stage["shell"].replace("LOG", client.directory)
        if subprocess.run(shell, shell=True, cwd=client.path(label), check=False).returncode == 0:
            for path in stage["send"]:
                subprocess.run(["rm", "-r", path], cwd=client.path("work"), check=True)
            subprocess.run(["cp", "-r", "--parents", *stage["send"], "../work"], cwd=client.path(label), check=True)


class NewestFiles(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.cluster.dispatcher("d1")
        cls.cluster.store("s1")
        cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)

    def setUp(self):
        self.client = Client(self.cluster, self.id())
        self.zkq = self.client.zkq
        self.client.write("VERSION", "1.0\n")
        self.client.write("p.yaml", VERSION.replace("DIR", self.client.directory))

    def sources(self, path):
        """Returns the numbers of the members from which the last member of a pipeline receives."""
        member = json.loads(self.zkq("submit", "--dry-run", "--json", path).stdout.splitlines()[-1])
        return ["pair" if "offset" in one else one["numbers"] for one in member["task"].get("receive_stages", [])]

    def test_stages_see_what_a_local_run_shows(self):
        for seed in range(12):
            stages = make_stages(random.Random(seed), 5)
            local, remote = (Client(self.cluster, "%s-%d" % (name, seed)) for name in ("local", "remote"))
            for name, text in FILES.items():
                local.write("work/" + name, text)
                remote.write(name, text)
            if seed % 2:  # the list of the files is then in the store
                for client, path in (local, "work/dir/large"), (remote, "dir/large"):
                    client.write(path, random.Random(0).randbytes(100000).hex() + "\n")
            run_locally(stages, local)
            pipeline = json.dumps({"env": {"FIRST": "o"}, "stages": stages}).replace("LOG", remote.directory)
            remote.write("p.yaml", pipeline)
            done = remote.zkq("run", "-q", "p.yaml", code=None)
            with self.subTest(seed=seed, pipeline=pipeline, errors=done.stderr):
                succeeds = all(stage["shell"].endswith("0") for stage in stages.values())
                self.assertEqual(done.returncode, 0 if succeeds else 1)
                for number in range(len(stages)):
                    self.assertEqual(remote.read("seen-%d" % number), local.read("seen-%d" % number), number)
                for name in ("top", "other", "dir/one") if succeeds else ():
                    self.assertEqual(remote.read(name), local.read("work/" + name))

    def test_new_files_beside_the_sent_ones(self):
        """The first stage renames d/a and top, makes two new files, and is also sent VERSION."""
        for name in "d/a", "top":
            self.client.write(name, "")
        first = {"send": ["d", "top", "VERSION"], "shell": "mv d/a d/b; mv top top2; touch top.key other"}
        for patterns, second, files in (
            (["."], {"send": "top"}, "d/b other top.key top2"),
            (["t*", "other"], {"send": "top", "exclude": "*.key"}, "top2"),
            (["t*", "o*", "d"], {"send": "d/a"}, "d/b"),
            (["*/b", "top2"], {"send": ["d", "top"]}, "d/a d/b top"),
        ):
            stages = {
                "first": {**first, "return": patterns},
                "second": {**second, "after": "first", "shell": "find * -type f | sort"},
            }
            self.client.write("p.yaml", json.dumps({"stages": stages}))
            job = self.client.submit("--wait", "p.yaml")
            self.assertEqual(self.zkq("logs", job + "/second").stdout.split(), files.split(), patterns)

    def test_first_run_with_the_whole_directory_equals_the_second(self):
        """The results of "new" and "many" are written back. Those of "split" and "scratch" are not."""
        self.client.write("own/a", "")
        stages = {
            "new": {"shell": "mkdir -p d; touch b.csv d/c.csv e.key", "return": ["b.csv", "d", "e.key"]},
            "many": {"array": "1-2", "shell": "touch m{}.csv", "return": "m{}.csv"},
            "split": {"shell": "touch part.csv", "return": "part.csv"},
            "scratch": {"shell": "touch scratch.csv", "return": "scratch.csv", "write-back": False},
            "use": {"receive": "split", "shell": "true", "exclude": "VERSION"},
            "other": {"after": "new", "shell": "true", "exclude": "own"},
            "last": {
                "after": ["new", "many", "scratch", "use"],
                "exclude": "*.key",
                "shell": "find * -name '*.csv' -o -name '*.key' -o -name '*stage-*' | sort; exit ${CODE-0}",
            },
        }
        expected = "b.csv\nd/c.csv\nm1.csv\nm2.csv\n"
        self.client.write("p.yaml", json.dumps({"send": "./", "stages": stages}))
        environment = {**self.cluster.environment, **python_environment()}
        program = [sys.executable, "-c", TOP_GRAPH]
        self.assertEqual(subprocess.check_output(program, cwd=self.client.directory, env=environment), b"new\nnew\n")

        self.zkq("cron", "set", "-q", "whole", *daily(2), "p.yaml")
        os.mkdir(self.client.path("exported"))
        self.zkq("cron", "export", "exported/s.yaml")
        self.zkq("cron", "remove", "-q", "whole")
        self.zkq("cron", "apply", "-q", "exported/s.yaml")
        shutil.rmtree(self.client.path("exported"))
        self.zkq("cron", "run", "-q", "--wait", "whole")
        self.assertEqual(self.zkq("logs", "-q", "last/last").stdout, expected)
        self.zkq("cron", "remove", "-q", "whole")

        self.zkq("submit", "-q", "--wait", "-eCODE=1", "p.yaml", code=1)
        self.zkq("retry", "-q", "--wait", "--keep-results", "-eCODE=0", "last")
        self.assertEqual(self.zkq("logs", "-q", "last/last").stdout, expected)
        for _ in range(2):
            self.assertEqual(self.zkq("run", "-q", "p.yaml").stdout, expected)

    def test_patterns_with_items_and_variables(self):
        """The first stage renames d/e/a.log, and also returns a file that has nothing to do with it."""
        self.client.write("d/e/a.log", "")
        first = {"items": ["d/e/a.log"], "send": "d", "shell": "mv {} d/e/a.gz; touch d/e/a.txt other"}
        second = {"after": "first", "send": "d/e/a.log", "shell": "find * -type f | sort"}
        renamed = "d/e/a.gz d/e/a.txt"
        for patterns, sent, files in (
            (["{//}"], "d/e/a.log", renamed),
            (["{.}.*"], "d/e/a.log", renamed),
            (["other", "d/e/{/.}.*"], "d/e/a.log", renamed),
            (["${DIR}"], "d/e/a.log", renamed),
            (["${STEM}.*"], "d/e/a.log", renamed),
            (["other", "{.}.gz"], "d/e/a.log", "d/e/a.log"),
            (["other", "${STEM}.gz"], "d", "d/e/a.gz d/e/a.log"),
        ):
            with self.subTest(patterns):
                stages = {"first": {**first, "return": patterns}, "second": {**second, "send": sent}}
                self.client.write("p.yaml", json.dumps({"env": {"DIR": "d/e", "STEM": "d/e/a"}, "stages": stages}))
                job = self.client.submit("--wait", "p.yaml")
                self.assertEqual(self.zkq("logs", job + "/second").stdout.split(), files.split())

    def test_only_the_date_is_known_to_have_no_slash(self):
        for pattern, sources in ("${ZKQ_DATE}.csv", []), ("${ZKQ_DATE}.csv${X}", []), ("${X}.csv", ["1"]):
            stages = {"a": {"command": "true", "return": pattern}, "b": {"after": "a", "command": "true"}}
            self.client.write("p.yaml", json.dumps({"send": "VERSION", "env": {"X": "x"}, "stages": stages}))
            self.assertEqual(self.sources("p.yaml"), sources, pattern)

    def test_excluded_files_are_not_passed_on(self):
        self.client.write("site/page", "old\n")
        self.client.write("site/public.key", "old\n")
        command = "cd site; mkdir cache; echo new | tee page public.key added private.key >cache/a"
        stages = {
            "build": {"shell": command, "return": "site"},
            # The next stage is sent the same files, but must not reuse this scratch directory.
            "sign": {"after": "build", "shell": "test -e site/private.key"},
            "publish": {"after": "sign", "exclude": "*.key", "shell": "grep -r . site"},
        }
        pipeline = {"send": ["site", "site/public.key"], "exclude": "cache", "stages": stages}
        self.client.write("p.yaml", json.dumps(pipeline))
        lines = self.zkq("run", "-q", "p.yaml").stdout.split()
        self.assertEqual(sorted(lines), ["site/added:new", "site/page:new", "site/public.key:new"])

    def test_schedules_exports_and_python(self):
        self.zkq("cron", "set", "-q", "release", *daily(2), "p.yaml")
        self.zkq("cron", "export", "s.yaml")
        self.zkq("cron", "remove", "-q", "release")
        self.assertNotIn("receive", self.client.read("s.yaml"))
        self.zkq("cron", "apply", "-q", "s.yaml")
        self.zkq("cron", "run", "-q", "--wait", "release")
        self.assertEqual(self.zkq("logs", "-q", "last/package").stdout, "1.1\n")

        environment = {**self.cluster.environment, **python_environment()}
        output = subprocess.check_output([sys.executable, "-c", GRAPH], cwd=self.client.directory, env=environment)
        self.assertEqual(output, b"done\n")

    def test_retry_uses_the_kept_result_or_names_its_stage(self):
        self.client.write("fail-package", "")
        self.zkq("run", "-q", "p.yaml", code=1)
        os.remove(self.client.path("fail-package"))
        self.assertEqual(self.zkq("retry", "-q", "--follow", "--reread", "last").stdout, "1.1\n")
        self.assertEqual((self.client.read("VERSION"), self.client.read("secret")), ("1.1\n", "key\n"))

        self.client.write("VERSION", "1.0\n")
        self.client.write("fail-package", "")
        self.zkq("run", "-q", "p.yaml", code=1)
        os.remove(self.client.path("fail-package"))
        member = json.loads(self.zkq("show", "--json", "last/bump").stdout)["items"][0]["id"]
        self.cluster.client.delete(self.cluster.result_path(member))
        self.assertIn("--from=bump", self.zkq("retry", "last", code=1).stderr)
        self.assertEqual(self.zkq("retry", "-q", "--follow", "--from=bump", "last").stdout, "1.1\n")

    def test_stage_that_overtakes_an_earlier_one_still_runs(self):
        stages = {
            "slow": {"shell": "until test -e DIR/seen; do sleep 0.05; done; echo 2 >VERSION", "return": "VERSION"},
            "skipped": {"after": "slow", "shell": "true"},
            "report": {"after-any": "skipped", "shell": "cat VERSION >DIR/seen"},
        }
        self.client.write(
            "p.yaml", json.dumps({"send": "VERSION", "stages": stages}).replace("DIR", self.client.directory)
        )
        job = self.client.submit("p.yaml")
        self.zkq("cancel", job + "/skipped")
        self.zkq("wait", job + "/report")
        self.assertEqual(self.client.read("seen"), "1.0\n")

    def test_final_stages_do_not_depend_on_each_other(self):
        stage = {"command": "true", "return": "VERSION"}
        stages = {"a": stage, "b": {**stage, "final": True}, "c": {**stage, "final": True}}
        self.client.write("p.yaml", json.dumps({"send": "VERSION", "stages": stages}))
        self.assertEqual(self.sources("p.yaml"), ["1"])

    def test_too_many_sources(self):
        stages = {name: {"array": "1-50001", "command": "true", "return": "VERSION"} for name in "ab"}
        stages["c"] = {"after": ["a", "b"], "command": "true"}
        self.client.write("p.yaml", json.dumps({"send": "VERSION", "stages": stages}))
        self.assertIn("more than 100000 earlier tasks", self.zkq("submit", "p.yaml", code=65).stderr)

    def test_arrays_are_paired_only_if_that_loses_nothing(self):
        first = {"items": list("abc"), "send": "{}", "shell": "echo {} >>{}", "return": "{}"}
        second = {"after": "first", "items": list("abc"), "send": "{}", "shell": "cat *; : {}"}
        chain = {"receive-each": "middle", "items": list("abc"), "send": list("abc"), "shell": "cat {}"}
        middle = {"receive-each": "first", "items": list("abc"), "shell": "touch {}.x", "return": "{}.x"}
        for stages, sources, lines in (
            ({"second": second}, ["pair"], "0a0b0c"),
            ({"second": {**second, "items": list("cab")}}, ["1-3"], "0c0a0b"),
            ({"second": {**second, "items": list("ab")}}, ["1-3"], "0a0b"),
            ({"second": {**second, "send": ["{}", "a"], "shell": "cat a; : {}"}}, ["1-3"], "0a0a0a"),
            ({"second": {**second, "send": "VERSION"}}, [], "1.01.01.0"),
            ({"first": {**first, "write-back": False}, "middle": middle, "last": chain}, ["pair", "pair"], "0a0b0c"),
        ):
            with self.subTest(stages):
                for name in "abc":
                    self.client.write(name, "0\n")
                self.client.write("p.yaml", json.dumps({"stages": {"first": first, **stages}}))
                self.assertEqual(self.sources("p.yaml"), sources)
                self.assertEqual(self.zkq("run", "-q", "--keep-order", "p.yaml").stdout.replace("\n", ""), lines)
