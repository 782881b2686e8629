# SPDX-License-Identifier: Apache-2.0
"""zkq retry never ignores an edit: not of a file that the submission has read, of a schedule, or of a setting that an
earlier retry has corrected. The tests paste the commands that a refusal proposes into a shell."""
import contextlib
import itertools
import json
import os
import pathlib
import re
import shlex
import subprocess
import time
import unittest

from definitions import taskfields
from harness.stories import Cluster
from harness.userdir import Client

PRESENT, STORED = "to use the present version", "to use the stored version"
FILE, EARLIER = "to use the file's values", "to keep the earlier retry's values"
REGION = "{env: {REGION: xx, OTHER: o}, stages: {a: {shell: '$UP; echo \"$REGION $OTHER\"'}}}"


class User(Client):
    """A directory with its own state. In commands and files, $UP is a command that fails until repair() is called."""

    def __init__(self, cluster, name):
        super().__init__(cluster, name + "/work")
        self.top = pathlib.Path(self.directory).parent
        self.up = "test -e %s/up" % self.top

    def environment(self):
        return dict(self.cluster.environment, ZKQ_LAST=str(self.top / "last"))

    def write(self, name, data):
        super().write(name, data.replace("$UP", self.up))

    def edit(self, name, old, new):
        # The random path in $UP can contain the old text.
        self.write(name, self.read(name).replace(self.up, "$UP").replace(old, new))

    def repair(self):
        (self.top / "up").touch()

    def sh(self, text, code=0):
        script = 'zkq() { %s "$@"; }\n%s' % (shlex.join(self.command()), text.replace("$UP", self.up))
        options = {"capture_output": True, "text": True, "errors": "replace", "stdin": subprocess.DEVNULL}
        done = subprocess.run(["sh", "-c", script], cwd=self.directory, env=self.environment(), timeout=120, **options)
        assert code in (None, done.returncode), "%s: exit %d: %s" % (text, done.returncode, done.stderr)
        return done

    def paste(self, refused, purpose, code=0):
        proposal = re.search(purpose + ": (zkq .*)", refused.stderr)
        assert proposal, refused.stderr
        return self.sh(proposal[1], code)

    def changes(self, options=""):
        """Returns the files for which a retry of the last task is refused."""
        done = self.sh("zkq retry --dry-run %s last" % options, None)
        named = re.search("changed or removed (.*) since", done.stderr)
        assert done.returncode == bool(named), done.stderr
        return sorted(named[1].split(", ")) if named else []

    def records(self):
        return list((self.top / "last-records").glob("[!.]*"))


class RetryEdits(unittest.TestCase):
    """Each test has a process and a cluster of its own, so the cases are methods that share them."""

    def run_cases(self, *cases):
        with Cluster() as self.cluster:
            self.cluster.dispatcher("d1")
            self.cluster.worker("w1", 4)
            self.cluster.ready(1)
            self.numbers = itertools.count()
            for case in cases:
                with self.subTest(case.__name__):
                    case(self.new_user())

    def new_user(self):
        return User(self.cluster, "user%d" % next(self.numbers))

    def test_files(self):
        self.run_cases(
            self.both_choices,
            self.kinds_of_changes,
            self.other_inputs,
            self.linked_inputs,
            self.other_directories,
            self.large_input,
            self.files_that_cannot_be_read_again,
            self.added_files,
            self.lost_records,
            self.edits_stay_visible_to_make,
        )

    def test_tasks(self):
        self.run_cases(self.several_tasks, self.many_tasks, self.skipped_tasks, self.schedules, self.own_results)

    def test_second_correction(self):
        self.run_cases(
            self.second_send, self.second_file_of_a_schedule, self.edited_file_of_variables, self.job_without_paths
        )

    def test_redirection(self):
        self.run_cases(self.redirected_files, self.input_of_a_loop)

    def redirected_files(self, _):
        for command, options in (
            ("--shell 'cat; $UP'", ""),
            ("--send job.sh -i - -- ./job.sh", "--reread"),
            ("--each - --shell 'echo {}; $UP'", ""),
        ):
            user = self.new_user()
            user.write("in", "old\n")
            user.write("job.sh", "#!/bin/sh\ncat; $UP\n")
            user.sh("chmod +x job.sh; zkq run %s <in" % command, 1)
            user.sh("zkq retry -f %s last" % options, 1)
            user.write("in", "new\n")
            user.repair()
            self.assertEqual(user.changes(options), ["in"])
            self.assertEqual(user.paste(user.sh("zkq retry -f %s last" % options, 125), PRESENT).stdout, "new\n")

    def input_of_a_loop(self, user):
        user.write("list", "a\nb\n")
        user.sh("while read -r line; do zkq run false; done <list; echo c >>list")
        self.assertEqual(user.changes(), [])

    def second_send(self, user):
        for name in "abc":
            user.write(name, name)
        user.sh("zkq run -- cat a b c", 1)
        user.sh("zkq retry -f --send a last", 1)
        self.assertIn("it would lose a, because", user.sh("zkq retry --send b last", 1).stderr)
        user.sh("zkq retry -f --send a --send b last", 1)
        self.assertIn("it would lose a and 1 more file,", user.sh("zkq retry --send c last", 1).stderr)
        self.assertEqual(user.sh("zkq retry -f --send . last").stdout, "abc")

        user.sh("zkq run -- false", 1)
        for name, code in ("old.sh", 3), ("new.sh", 0):
            user.write(name, "#!/bin/sh\nexit %d\n" % code)
            user.sh("zkq retry -f --script %s last" % name, code)

    def second_file_of_a_schedule(self, user):
        user.write("one.env", "A=one\n")
        user.write("two.env", "B=two\n")
        user.sh("zkq cron set levels --at=never -e A=named --shell 'echo ${A-unset}'")
        for options, value in (
            ("--env-file one.env", "one"),
            ("--send two.env", "one"),
            ("--env-file two.env", "named"),
            ("--env-file one.env", "one"),
            ("-e A=later", "later"),
            ("--send one.env", "later"),
        ):
            user.sh("zkq cron set levels " + options)
            self.assertEqual(user.sh("zkq cron run -f levels").stdout, value + "\n", options)
            self.assertIn(" A: %s\n" % value, user.sh("zkq cron export --force s.yaml && cat s.yaml").stdout)

    def job_without_paths(self, user):
        """The stages differ in B, so its former values are not kept."""
        for name, text in ("a.env", "A=file\nC=file\n"), ("b.env", "B=file\n"), ("d.env", "D=file\n"), ("new", ""):
            user.write(name, text)
        tasks = [
            {"label": label, "command": "echo $A $B ${C-unset}; false", "shell": True, "env": {"A": "a", "B": label}}
            for label in "xy"
        ]
        with contextlib.closing(taskfields.Interfaces(self.cluster)) as interfaces:
            job = interfaces.client.graph(tasks, files={"old": b""}).wait(120).id
        self.assertIn("it would lose old,", user.sh("zkq retry --send new " + job, 1).stderr)
        user.sh("zkq retry --wait --env-file a.env " + job, 1)
        self.assertEqual(
            user.sh("zkq retry --wait --env-file b.env last >/dev/null; zkq logs last/x").stdout, "a file unset\n"
        )
        self.assertIn("add -e B=VALUE", user.sh("zkq retry --env-file d.env last", None).stderr)
        user.sh("zkq retry --wait --env-file d.env -e B=b last", 1)
        self.assertEqual(user.sh("zkq logs last/y").stdout, "a b unset\n")

    def edited_file_of_variables(self, user):
        user.write("job.sh", "#!/bin/sh\necho ${A-unset}; false\n")
        user.write("job.env", "A=file\n")
        user.sh("zkq run -e A=named ./job.sh", 1)
        self.assertEqual(user.sh("zkq retry -f --env-file job.env last", 1).stdout, "file\n")
        self.assertEqual(user.sh("zkq retry -f --reread last", 1).stdout, "file\n")
        user.write("job.env", "B=file\n")
        self.assertEqual(user.sh("zkq retry -f --reread last", 1).stdout, "named\n")

    def test_corrections(self):
        self.run_cases(self.hidden_variables, self.hidden_settings, self.hidden_commands, self.unknown_edits)

    # ---- files ----

    def both_choices(self, user):
        user.sh("echo 100 >price; zkq run --send price --shell '$UP && cat price'", 1)
        user.write("price", "10\n")
        refused = user.sh("zkq retry -q --follow last", 125)
        self.assertIn("as they were submitted", user.paste(refused, STORED, 1).stderr)
        self.assertEqual(json.loads(user.sh("zkq retry --json last", 1).stdout)["error"]["code"], "Changed")
        user.paste(refused, PRESENT, 1)
        self.assertEqual(user.changes(), [])
        user.write("price", "7\n")
        user.repair()
        refused = user.sh("echo last | zkq retry -f -", 125)
        self.assertEqual(user.paste(refused, PRESENT).stdout, "7\n")

    def kinds_of_changes(self, user):
        user.sh(
            """mkdir -p .git __pycache__ sub; ln -s a link
            for f in a b tool gone piped touched sub/.hidden .git/index __pycache__/m.cpython-311.pyc log; do
                echo 1 >$f; done; echo 1 >"$(printf 'n\\377')"
            touch -d @1000000000 a; zkq run --send . -- false >>log 2>&1""",
            1,
        )
        user.sh("touch touched added; echo 2 | tee .git/index __pycache__/m.cpython-311.pyc log")
        self.assertEqual(user.changes(), [])
        user.sh(
            """echo 2 >a; touch -d @1000000000 a; echo 22 >b; chmod +x tool; rm gone piped; mkfifo piped
            echo 2 >sub/.hidden; ln -sf b link"""
        )
        self.assertEqual(user.changes(), ["a", "b", "gone", "link", "piped", "sub/.hidden", "tool"])
        user.sh("""echo 2 >"$(printf 'n\\377')"; rm link""")
        self.assertEqual(len(user.changes()), 8)
        self.assertNotIn("touched", user.sh("zkq retry last 2>touched; cat touched").stdout)

    def other_inputs(self, user):
        names = ["in.txt", "items", "job.sh", "p.yaml", "vars.env"]
        user.write("p.yaml", "{env-file: vars.env, stages: {a: {command: ./job.sh, each: items, stdin: in.txt}}}\n")
        user.write("job.sh", "#!/bin/sh\nexit 1\n")
        user.sh("echo A=1 >vars.env; echo x | tee in.txt >items; zkq run p.yaml", 1)
        user.sh("touch *; chmod +x job.sh p.yaml")
        self.assertEqual(user.changes(), [])
        user.sh("for f in *; do echo >>$f; done")
        self.assertEqual(user.changes(), names)
        user.sh("zkq run --stdin /dev/stdin --env-file /dev/fd/3 -- false <in.txt 3<vars.env; echo >>in.txt")
        self.assertEqual(user.changes(), [])

    def linked_inputs(self, user):
        """The links are sent as links, but the submission has also read the files behind them."""
        user.write("own/p.yaml", "{stages: {a: {send: ., exclude: own, shell: 'false'}, b: {stdin: in, shell: cat}}}\n")
        user.sh("echo 1 >own/in; ln -s own/* .; zkq run p.yaml", 1)
        self.assertEqual(user.changes(), [])
        user.sh("echo >>own/in; echo >>own/p.yaml")
        self.assertEqual(user.changes(), ["in", "p.yaml"])

    def other_directories(self, user):
        user.write("ci/p.yaml", "{send: ., stages: {a: {shell: '$UP && cat conf data/rows own'}}}")
        user.sh("mkdir ../data; echo 1 | tee ci/conf ../data/rows >own; zkq run --send ../data --send . ci/p.yaml", 1)
        self.assertEqual(user.changes(), [])
        user.sh("echo 2 | tee ci/conf ../data/rows >own")
        self.assertEqual(user.changes(), ["../data/rows", "ci/conf", "own"])

        # Elsewhere, the paths mean nothing, but the retry passes the record on.
        self.assertIn("as they were submitted", user.sh("cd ci; zkq retry -f last", 1).stderr)
        user.repair()
        self.assertEqual(user.paste(user.sh("zkq retry -f last", 125), PRESENT).stdout, "2\n2\n2\n")

    def large_input(self, user):
        """A file above 8 MiB that is not sent has no checksum."""
        user.write("items", "x" + "\n" * (9 << 20))
        user.sh("zkq run --each items -- false", 1)
        self.assertEqual(user.changes(), [])
        user.edit("items", "x", "y")
        self.assertEqual(user.changes(), ["items"])

    def files_that_cannot_be_read_again(self, user):
        user.sh("mkdir in; echo 1 >in/a; zkq run --send in -- false; rm -r in")
        refused = user.sh("zkq retry last", 1)
        self.assertIn("submit the work again", refused.stderr)
        user.paste(refused, STORED)

        user.sh("echo 1 >a; echo '{send: a, shell: \"false\"}' | zkq run --file -; echo 2 >a")
        self.assertIn("submit the work again", user.sh("zkq retry last", 1).stderr)

        user.write("p.yaml", "{send: a, stages: {a: {shell: '$UP'}}}")
        user.sh("zkq run p.yaml; rm a; sed -i 's/send: a, //' p.yaml")
        user.paste(user.sh("zkq retry last", 1), PRESENT)

        user.sh("mkdir d1 d2; touch d1/x d2/x; ls -d d? | zkq run --each - --send {} -- test {} = d1; rm d2/x")
        user.paste(user.sh("zkq retry -f last", 125), PRESENT, 1)
        os.rmdir(user.path("d2"))
        self.assertIn("submit the work again", user.sh("zkq retry last", 1).stderr)
        user.paste(user.sh("zkq retry -f --skip '[2]' last", 125), PRESENT)

    def added_files(self, user):
        """A plain command has no recorded paths, so its retries name their files."""
        user.sh("echo A=1 | tee a.env >b.env; zkq run --shell '$UP && echo $A'; zkq retry -f --env-file a.env last", 1)
        user.sh("zkq retry -f --stdin b.env last; echo A=2 | tee a.env >b.env; echo A=3 >c.env")
        self.assertEqual(user.changes(), ["a.env", "b.env"])
        self.assertEqual(user.changes("--env-file c.env"), ["b.env"])
        self.assertEqual(user.changes("--env-file c.env --stdin c.env"), [])
        user.paste(user.sh("zkq retry -f last", 125), PRESENT, 1)

        user.sh("echo 1 >data; zkq retry -f --send data --env-file a.env --stdin b.env last; echo A=4 >a.env")
        user.paste(user.sh("zkq retry -f last", 125), PRESENT, 1)
        user.write("data", "2\n")
        self.assertIn("submit the work again", user.sh("zkq retry last", 1).stderr)
        user.repair()
        self.assertEqual(user.sh("zkq retry -f --send data --env-file a.env --stdin b.env last").stdout, "4\n")

    def lost_records(self, user):
        user.sh("echo 1 >a; zkq run --send a -- false; echo 2 >a")
        (record,) = user.records()
        whole = record.read_bytes()
        for damaged in whole[:-1], whole[:-4], whole[:5], b"x" + whole:
            record.write_bytes(damaged)
            self.assertEqual(user.changes(), [])
        record.write_bytes(whole)

        # A retry whose record cannot be written does not get the old one.
        os.chmod(record.parent, 0o777)
        user.sh("zkq retry -f --reread last; echo 3 >a")
        os.chmod(record.parent, 0o700)
        self.assertEqual((user.changes(), user.records()), ([], [record]))

        for days, stays in (29, True), (31, False):
            for path in record.parent.iterdir():
                os.utime(path, (time.time() - days * 86400,) * 2)
            user.sh("zkq submit --hold --send a -- true")
            self.assertEqual(record.exists(), stays)

    def edits_stay_visible_to_make(self, user):
        for command in "zkq get last", "zkq get --apply last":
            done = user.sh(
                """rm -f a.out; echo one | tee a.in >b.in
                ls ?.in | zkq submit --hold --each - --send {} --return '{.}.out' --shell 'cp {} {.}.out'
                echo two >a.in; chmod +x b.in; zkq release last; zkq wait last; rm -f b.out; """
                + command
            )
            self.assertIn("later changes to 1 input file: a.in;", done.stderr)
            user.sh("test a.in -nt a.out; chmod -x b.in")

    # ---- tasks ----

    def submit_failing(self, user, *options):
        ids = [user.sh("zkq submit %s" % one).stdout.strip() for one in options]
        user.sh("zkq wait " + " ".join(ids), None)
        return ids

    def several_tasks(self, user):
        user.sh("echo 1 | tee a b >../c; echo A=1 >v.env")
        ids = self.submit_failing(user, *("-n m --send %s --shell '$UP && cat %s'" % (one, one) for one in "ab"))

        # All definitions have the file of the command line, which is read only once, but none has the other's files.
        user.sh("zkq retry -w --reread --env-file v.env " + " ".join(ids), 1)
        user.sh("echo 2 >a; echo A=2 >v.env")
        self.assertEqual(user.changes(), ["v.env"])
        user.paste(user.sh("zkq retry -f --failed --name m", 125), PRESENT, 1)

        self.submit_failing(user, "-n m --send ../c --shell '$UP && cat c'")
        user.sh("echo 3 | tee a >../c")
        user.repair()
        refused = user.sh("zkq retry -f --failed --name m", 125)
        self.assertEqual(len(re.findall("not retried", refused.stderr)), 2)
        self.assertEqual(sorted(user.paste(refused, PRESENT).stdout.split()), ["1", "3", "3"])

    def many_tasks(self, user):
        """Ten tasks are named. A run and a task without recorded paths get commands of their own."""
        user.sh("echo 1 >a; zkq cron set many --at '%s' -- false" % taskfields.NEVER)
        run = user.sh("zkq cron run -w many", 1).stdout.strip()
        ids = self.submit_failing(user, "--shell '$UP && echo plain'", *["--send a --shell '$UP && cat a'"] * 11)
        user.sh("echo 2 >a; zkq cron set many -- echo run")
        user.repair()
        refused = user.sh("zkq retry -f %s %s" % (run, " ".join(ids)), 125)
        self.assertEqual(refused.stderr.count("not retried"), 10)
        self.assertIn("2 further tasks", refused.stderr)
        self.assertEqual(sorted(user.paste(refused, PRESENT).stdout.split()), ["2"] * 11 + ["plain", "run"])

    def skipped_tasks(self, user):
        for number, options in enumerate(["", "--reread", "-e WHO=first"]):
            user.sh("rm -f ../up; echo old | tee page >own")
            first, _ = self.submit_failing(
                user,
                "--send own --shell '$UP && echo $WHO $(cat own)'",
                "--after last --send page --shell 'echo $WHO $(cat page)'",
            )
            user.sh("echo new | tee page >own")
            user.repair()
            refused = user.sh("zkq retry -f %s %s" % (options, first), 125)
            self.assertIn("page since this skipped task", refused.stderr)
            self.assertEqual(user.paste(refused, PRESENT).stdout, "first " * (number == 2) + "new\nnew\n")

        # --no-deps would drop the hold.
        first = user.sh("zkq submit --hold -- true").stdout.strip()
        user.sh("zkq submit --after last --send page -- true; zkq cancel %s; zkq wait last; echo >page" % first)
        self.assertIn("submit the work again", user.sh("zkq retry -e A=1 " + first, 1).stderr)

    def schedules(self, user):
        for name, definition in ("task", "./job.sh"), ("job", "--array 1-2 ./job.sh"):
            user.write("job.sh", "#!/bin/sh\n$UP && echo 19\n")
            user.sh("rm -f ../up; zkq cron set %s --at '%s' %s" % (name, taskfields.NEVER, definition))
            user.sh("zkq cron run -f " + name, 1)
            done = user.sh("zkq cron set %s --at '1 0 29 2 *'; zkq retry -f last" % name, 1)
            self.assertNotIn("has changed", done.stderr)

            user.edit("job.sh", "19", "7")
            user.sh("zkq cron set %s %s" % (name, definition))
            user.paste(user.sh("zkq retry -f last", 125), STORED, 1)
            user.paste(user.sh("zkq retry -f last", 125), PRESENT, 1)
            user.repair()
            self.assertEqual(set(user.sh("zkq retry -f last").stdout.split()), {"7"})

        user.sh(
            "zkq cron set task -- false; zkq cron run -f task; zkq cron set task --replace --at 02:00 --array 1-2 true"
        )
        self.assertIn("submit the work again", user.sh("zkq retry last", 1).stderr)
        user.sh("zkq cron remove task")

    def own_results(self, user):
        user.write(
            "p.yaml",
            """stages:
              resize: {send: image, return: image, shell: 'echo $(($(cat image) / 2)) >new; mv new image'}
              notify: {after: resize, shell: 'true'}""",
        )
        user.sh("echo 800 >image; zkq run p.yaml")
        refused = user.sh("zkq retry -f --from notify last", 125)
        self.assertNotRegex(refused.stderr, "--from=resize|zkq retry --rerun-changed")
        self.assertIn("already changed image", user.sh("zkq retry -f --rerun-changed last", 125).stderr)
        user.sh("echo 800 >image; sed -i 's,/ 2,/ 4,' p.yaml")
        user.paste(user.sh("zkq retry -f --from notify last", 125), "to run that work again")
        user.paste(user.sh("zkq retry -f --from notify last", 125), "to keep its old results")
        self.assertEqual(user.read("image"), "200\n")

    # ---- corrections ----

    def correct_and_edit(self, text, options, old, new, submit="p.yaml"):
        """Returns a new user, and the outcome of --reread after a retry with options and an edit of the first file."""
        user, name = self.new_user(), re.search(r"\w+\.\w+", submit)[0]
        user.write(name, text)
        user.sh("zkq run %s; zkq retry -f %s last" % (submit, options), 1)
        user.edit(name, old, new)
        return user, user.sh("zkq retry -f --reread last", None)

    def hidden_variables(self, user):
        for first, (purpose, value) in itertools.product(["", "--reread"], [(FILE, "us"), (EARLIER, "it's $a")]):
            user, refused = self.correct_and_edit(REGION, first + ' -e "REGION=it\'s \\$a" -e OTHER=kept', "xx", "us")
            self.assertIn('env.REGION: the file now has "us", but an earlier retry has set "it', refused.stderr)
            user.paste(refused, purpose, 1)
            user.repair()
            done = user.sh("zkq retry -f --reread last")
            self.assertEqual((done.stdout.split("\t")[-1], done.stderr.count("override")), (value + " kept\n", 0))

        for old, new in ("xx", "eu"), ("OTHER: o", "OTHER: p"):
            user, done = self.correct_and_edit(REGION, "-e REGION=eu", old, new)
            self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("no earlier retry has set", user.sh("zkq retry --forget=env.REGOIN last", 1).stderr)

        for text, submit, old, new, value in [
            (REGION, "p.yaml", "REGION: xx, ", "", "o"),
            ("#!/bin/sh\n#ZKQ --env=REGION=xx\n$UP && echo $REGION", "./job.sh", "xx", "us", "us"),
            ("REGION=xx", "--env-file v.env --shell '$UP && echo $REGION'", "xx", "us", "us"),
        ]:
            user, refused = self.correct_and_edit(text, "-e REGION=eu", old, new, submit)
            user.repair()
            self.assertEqual(user.paste(refused, FILE).stdout.split()[-1], value)

        # The options of a proposal must not reach the other task.
        user, _ = self.correct_and_edit(REGION, "-e REGION=eu", "xx", "us")
        job = json.loads(user.sh("zkq show --json last").stdout)["items"][0]["id"]
        (other,) = self.submit_failing(user, "-- false")
        user.repair()
        refused = user.sh("zkq retry -f --reread %s %s" % (other, job), 125)
        self.assertEqual(user.paste(refused, EARLIER).stdout.split()[-2:], ["eu", "o"])

    def hidden_settings(self, _):
        for field, old, new, option, key, values in [
            ("time-limit", "10s", "20s", "--time-limit=90500ms", "time_limit", (20, 90.5)),
            ("mem", "100M", "200M", "--mem=150M", "resources", ({"mem": 200 << 20}, {"mem": 150 << 20})),
            ("not-on", "x", "y", "--not-on=z,w", "not_on", (["y"], ["w", "z"])),
            ("limit", "db:2", "db:3", "--limit=db:4", "limits", ({"db": 3}, {"db": 4})),
            ("nice", "11", "12", "--nice=13", "nice", (12, 13)),
        ]:
            text = '{%s: "%s", stages: {a: {shell: "false"}}}' % (field, old)
            user, refused = self.correct_and_edit(text, option, old, new)
            for purpose, value in zip([FILE, EARLIER], values):
                command = re.search(purpose + ": (zkq .*)", refused.stderr)[1].replace(" -f ", " --dry-run --json ")
                job = json.loads(user.sh(command).stdout)["items"][0]["job"]
                self.assertEqual(job["stages"][0]["task"][key], value)

        for fields, option, old, new in [
            ("warn-signal: USR1@1s, time-limit: 1h", "--warn-signal=HUP@5s", "USR1", "USR2"),
            ("preemptible: true, nice: 1", "--preemptible", "preemptible: true, ", ""),
        ]:
            user, refused = self.correct_and_edit("{%s, stages: {a: {shell: 'false'}}}" % fields, option, old, new)
            self.assertIn("give their options again", refused.stderr)

    def hidden_commands(self, _):
        for text, first in itertools.product(
            ["stages: {a: {shell: 'false old'}}", "shell: false old"], ["", "--reread"]
        ):
            user, refused = self.correct_and_edit(text, first + " --shell 'false probe'", "false old", "echo new")
            user.paste(refused, EARLIER, 1)
            user.edit("p.yaml", "new", "newer")
            self.assertEqual(user.paste(refused, FILE).stdout.split()[-1], "newer")

    def unknown_edits(self, user):
        notice = r"corrections of earlier retries still override [a-z ]*: (.*); to"
        user, done = self.correct_and_edit("#!/bin/sh\nfalse", "--shell false", "false", "true", "./job.sh")
        self.assertEqual(re.findall(notice, done.stderr), ["shell"])
        user.sh("zkq retry -f --forget=shell last")
        user, done = self.correct_and_edit('{"shell": "false", "nice": 1}', "--nice 2", "1", "3", "--file t.jsonl")
        self.assertEqual(re.findall(notice, done.stderr), ["nice"])

        user.sh("zkq cron set load --at '%s' -- false; zkq cron run -f load" % taskfields.NEVER, 1)
        user.sh("zkq retry -f -e A=1 -e B=1 --nice 2 --mem 99M --time-limit 1h last", 1)
        done = user.sh("zkq retry -q -f --reread -e B=2 --mem 98M --nice 3 last", 1)
        self.assertEqual(sorted(re.search(notice, done.stderr)[1].split()), ["env.A", "time_limit"])
        self.assertIn("give the option again", user.sh("zkq retry --forget=env.A last", 1).stderr)

        with contextlib.closing(taskfields.Interfaces(self.cluster)) as interfaces:
            tasks = [{"label": "a", "command": ["false"]}]
            job = interfaces.client.graph(tasks).wait(120)
            with self.assertNoLogs("zkq"):
                job = job.retry(env={"A": "1"}).wait(120)
            with self.assertLogs("zkq") as logs:
                job.retry(tasks=tasks).wait(120)
            self.assertEqual(re.findall(notice, str(logs.output)), ["env.A"])
