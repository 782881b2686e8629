# SPDX-License-Identifier: Apache-2.0
"""Tests schedules in YAML files, partial changes of schedules, and manual runs with options."""
import json
import pathlib
import random
import re
import shlex
import shutil
import unittest

from harness import stories

SCRIPT = '#!/bin/sh\necho one "$@" $A\n'
PIPELINE = """\
max-fails: 10%
stages:
  merge: {receive: parts, shell: cat part* lib/text own, send: own}
  parts: {array: '0-4:2,7', after: first, shell: 'echo {} >part{}', return: 'part{}'}
  first: {command: ./first.sh, items: [a, [b, c]]}
  clean: {final: true, after-any: merge, command: 'true'}
"""


class Files(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(stories.Cluster())
        self.dispatcher = self.cluster.dispatcher("d1")
        self.cluster.worker("w1", 4)
        self.cluster.ready(1)
        self.top = pathlib.Path(self.cluster.folder)
        self.write("job.sh", SCRIPT)
        self.write("lib/text", "library\n")

    def write(self, name, text):
        (self.top / name).parent.mkdir(parents=True, exist_ok=True)
        (self.top / name).write_text(text)

    def cron(self, line, code=0):
        done = self.cluster.zkq("cron", *shlex.split(line))
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def output(self, line):
        return self.cron("run -f " + line).stdout

    def records(self):
        return {item["name"]: item["schedule"] for item in json.loads(self.cron("list --json").stdout)["items"]}

    def check_export(self):
        """Applies a copy that has lost what git loses: times, most permissions, and empty directories."""
        before = self.records()
        self.cron("export out/")
        for path in filter(pathlib.Path.is_file, (self.top / "out").rglob("*")):
            copy = self.top / "checkout" / path.relative_to(self.top / "out")
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(path, copy).chmod(path.stat().st_mode & 0o700)
        for option in "--dry-run", "--prune":
            self.assertEqual(self.cron("apply checkout/schedules.yaml " + option).stdout, "")
        self.assertEqual(self.records(), before)

    def test_pauses_and_users(self):
        def paused():
            return {
                item["name"]: item.get("paused_reason")
                for item in json.loads(self.cron("list --json").stdout)["items"]
                if item["paused"]
            }

        reason = 'deletes $HOME: "live"'
        self.cron("set purge --at 03:00 -- true")
        self.cron("pause purge --reason " + shlex.quote(reason))
        self.assertEqual(self.cron("show purge").stdout.partition("\n\n")[2], self.cron("export").stdout)
        self.check_export()
        self.assertIn(reason, self.cron("remove -q purge").stderr)
        self.cron("apply out/schedules.yaml")
        self.assertEqual(paused(), {"purge": reason})
        self.write("plain.yaml", "queue: default\nschedules: {purge: {at: '04:00', command: 'true', paused: false}}")
        self.cron("apply plain.yaml")
        self.assertEqual(paused(), {"purge": reason})
        self.write("empty.yaml", "queue: default\nschedules: {}")
        self.assertIn(reason, self.cron("apply --prune --dry-run empty.yaml", 1).stderr)
        self.cron("resume purge")
        self.assertIn("stays active", self.cron("apply out/schedules.yaml").stderr)
        self.assertEqual(paused(), {})
        self.cron("pause purge")
        self.assertIn("ends the pause", self.cron("apply --prune -q empty.yaml").stderr)
        actions = ["created", "paused", "removed", "created", "changed", "resumed", "changed", "paused", "removed"]
        self.cluster.wait(
            lambda: re.findall(r"schedule purge (\w+) by \S+@", self.dispatcher.log()) == actions,
            30,
            "all changes are logged",
        )

    def test_recreated_schedule_waits(self):
        self.cron("set load --at '0 3 29 2 *' --shell 'until [ -e %s/go ]; do sleep 0.1; done'" % self.top)
        old = self.cron("run load").stdout.strip()
        self.cluster.wait(lambda: "RUNNING" in self.cluster.zkq("status", old).stdout, 30, "the run has started")
        self.assertIn(old, self.cron("set load -e A=b").stderr)
        self.assertIn(old, self.cron("remove -q load").stderr)
        self.cron("set load --at '0 3 29 2 *' -- test -e %s/go" % self.top)
        new = self.cron("run load").stdout.strip()
        self.cluster.wait(
            lambda: old in self.cron("show load --json").stdout and self.dispatcher.log().count("load created") == 2,
            30,
            "the leader knows the new schedule",
        )
        self.write("go", "")
        self.assertEqual(self.cluster.zkq("wait", old, new).returncode, 0)
        self.assertRegex(self.cluster.result(new)["submitter"], "@")

    @stories.sanitized
    @stories.short
    def test_apply_and_export(self):
        text = "queue: default\nat: '@yearly'\nschedules:\n" + "".join(
            "  s%d: {command: ./job.sh %d}\n" % (i, i) for i in range(20)
        )
        self.write("s.yaml", "tz: Asia/Tokyo\n" + text)
        self.cluster.zkq("queue", "create", "other")
        self.cron("set -Q other foreign --at=@yearly true")
        self.assertIn("s19: would be new\n", self.cron("apply --dry-run s.yaml", 1).stdout)
        self.cron("apply s.yaml")
        task = self.cron("run -w s1").stdout.strip()
        self.cron("pause s1")
        before = self.records()
        text = text.replace("job.sh 1}", "job.sh 1, mem: 1G}").replace("  s2:", "#")
        for line, message in (
            ("z: {shell: a, at: 61 * * * *}", "line 24: at: "),
            ("z: {shell: a, tz: Mars}", "line 24: tz: "),
            ("a.b: {shell: a}", "line 24: "),
            ("z: {shell: a, restart: always}", "line 24: restart: "),
            ("z: {shell: a, after: s1}", "line 24: after: "),
            ("z: {file: s.yaml}", "line 3: schedules: "),
        ):
            self.write("s.yaml", text + "  " + line)
            self.assertIn(message, self.cron("apply --prune s.yaml", 65).stderr)
        self.write("s.yaml", text.partition("\n")[2])
        self.assertIn("queue: missing", self.cron("apply --prune s.yaml", 65).stderr)
        self.assertEqual(self.records(), before)
        self.write("s.yaml", text)
        self.assertEqual(self.cron("apply s.yaml").stdout, "s1: changed\n  + mem: 1G\n")
        self.assertEqual(self.cron("apply --prune --dry-run s.yaml", 1).stdout, "s2: would be removed\n")
        self.cron("apply --prune s.yaml")
        self.assertEqual(set(before) - set(self.records()), {"s2"})
        self.assertRegex(self.cron("show s1").stdout, "(?s)paused.*" + task)
        self.write("job.sh", SCRIPT.replace("one", "two"))
        self.assertIn("s3: changed\n  + file: job.sh (modified)\ns4", self.cron("apply s.yaml").stdout)
        self.assertEqual(self.output("s3"), "two 3\n")
        self.check_export()
        self.assertIn("--force", self.cron("export out/", 1).stderr)
        self.assertIn("has files", self.cron("export", 64).stderr)

    def test_returned_input(self):
        """A schedule must not return a file that it is sent by name."""
        refusal = "is also returned, but each run would start from the stored copy"
        self.write("ledger", "start\n")
        self.write("own.sh", "#!/bin/sh\n#ZKQ --send ledger --return ledger\n")
        stages = "stages: {a: {send: ledger, return: ledger, shell: a%s}, b: {%s, shell: b}}"
        self.write("after.yaml", stages % ("", "after: a"))
        self.write("again.yaml", stages % ("", "receive: a, return: ledger"))
        self.write("received.yaml", stages % ("", "receive: a"))
        self.write("private.yaml", stages % (", write-back: false", "after: a"))
        for work in "--send=./ledger --return=ledger true", "--send=lib/text --return=./lib/text --array=1-2 true":
            self.assertIn(refusal, self.cron("set s --at=never " + work, 64).stderr)
        for work in "./own.sh", "after.yaml", "again.yaml":
            self.assertIn(refusal, self.cron("set s --at=@yearly " + work, 65).stderr)
        self.write("sub/own", "")
        self.write("sub/s.yaml", "schedules: {s: {at: never, send: own, return: own, shell: a}}")
        self.assertIn(refusal, self.cron("apply sub/s.yaml", 65).stderr)
        self.assertEqual(self.records(), {})

        self.cron("set received --at=never received.yaml")
        self.cron("set both --at=never --send=ledger after.yaml")
        self.cron("set private --at=never private.yaml")
        self.cron("set patterns --at=never --send=ledger --return=. --return='l*' true")
        self.write("site/report", "of a trial\n")
        self.cron("set dir --at=never --send=site true")
        self.cron("set dir --return=site")
        self.cron("set dir true")

        # The other half may come from an earlier command.
        self.cron("set sends --at=never --send=ledger true")
        self.assertIn(refusal, self.cron("set sends --return=ledger", 64).stderr)
        self.cron("set returns --at=never --return=ledger true")
        self.assertIn(refusal, self.cron("set returns --send=ledger", 64).stderr)

        # This is what version 1.2.0 has accepted.
        self.cron("set old --at=never --send=ledger --return=RETURNED true")
        self.edit_record("old", lambda record: json.loads(json.dumps(record).replace("RETURNED", "ledger")))
        for change in "--at=@yearly", "--nice=3", "--exclude=x":
            self.cron("set old " + change)
        self.assertIn(refusal, self.cron("set old false", 64).stderr)
        self.check_export()

    def edit_record(self, name, edit):
        path = "/zkq/queues/default/schedules/" + name
        self.cluster.client.set(path, json.dumps(edit(json.loads(self.cluster.client.get(path)[0]))).encode())

    def test_inherited_variables(self):
        """Schedules refuse --here, and text has only the names of the variables that were inherited."""
        self.assertIn("--chdir . -e NAME", self.cron("set s --at=never --here true", 65).stderr)
        self.write(
            "p.yaml", "stages: {a: {shell: exit 1, env: {A: stage}}, b: {array: 1-2, shell: 'echo $TOKEN; exit 1'}}"
        )
        self.cluster.environment.update(TOKEN="hidden{x", A="hidden", B="option")
        for work, members in ("false", [""]), ("p.yaml", ["/a", "/b[1]"]):
            task = self.cluster.zkq("submit", "--hold", "--here", "-eB", work).stdout.strip()
            for _ in "live", "ended":
                for member in members:
                    text = self.cluster.zkq("show", task + member).stdout.partition("End of output")[0]
                    self.assertRegex(text, r"Variables .*B=option.*\nInherited (?s:.*)TOKEN")
                    self.assertNotRegex(text, "=hidden")
                    self.assertEqual("A=stage" in text, member == "/a")
                self.cluster.zkq("release", task)
                self.cluster.zkq("wait", task)
        task = self.cluster.zkq("submit", "--wait", "false").stdout.strip()
        retry = self.cluster.zkq("retry", "--wait", "--here", task).stdout.strip()
        self.assertRegex(self.cluster.zkq("show", retry).stdout, "Inherited (?s:.*)TOKEN")

        # This gives the options that version 1.2.0 has stored for --here, and the next change applies them.
        def inherit(record):
            record["given"]["options"]["inherited_env"] = {"TOKEN": "hidden{x", "A": "hidden", "B": "$option"}
            return record

        self.write("own.sh", "#!/bin/sh\n#ZKQ -e A=hidden\necho $TOKEN $B\n")
        for name, work in ("single", "./own.sh"), ("stages", "p.yaml"):
            self.cron("set %s --at=never -e 'B=$option' %s" % (name, work))
            self.edit_record(name, inherit)
            self.cron("set %s --nice=1" % name)
            self.cron("set %s %s" % (name, work))
        self.assertEqual(self.output("single"), "hidden{x $option\n")
        self.assertIn("env: [A=hidden, B=$$option, TOKEN]", self.sorted_variables(self.cron("show single").stdout))
        self.assertIn("only the names", self.cron("export out/").stderr)
        exported = (self.top / "out/schedules.yaml").read_text()
        self.assertNotIn("hidden{", exported)
        for variables in "A=stage, B=$$option, TOKEN", "A, B=$$option, TOKEN":
            self.assertIn("env: [%s]" % variables, self.sorted_variables(exported))

        self.assertIn("--trust-file", self.cron("apply out/schedules.yaml", 65).stderr)
        self.assertNotIn("single", self.cron("apply --trust-file out/schedules.yaml").stdout)
        self.write("s.yaml", "schedules: {single: {at: never, shell: a}}")
        differences = self.cron("apply s.yaml").stdout
        self.assertIn("- env.TOKEN: (inherited)\n", differences)
        self.assertIn("- env.A: hidden\n", differences)

    @staticmethod
    def sorted_variables(text):
        return re.sub(r"(?<=env: \[).*(?=\])", lambda found: ", ".join(sorted(found[0].split(", "))), text)

    def test_export_of_every_kind(self):
        self.write("lines.sh", "#!/bin/sh\n#ZKQ --send lib --where a --return x --each items --notify mailto:a@b.c\n")
        self.write("items", "no\n1.10\n")
        self.write("binary", "a\0\n b \n\n")
        self.write("tasks", '{"noop":true}\n{"argv":["./job.sh"],"stdout":"o","return":["o"],"on":"w1"}\n')
        self.write(
            "variables.yaml",
            "env: {A: $B$$C}\nstages: [{command: a $A, return: $A}, {shell: [a && b, c], args: $A}, {shell: a, after: []}]",
        )
        (self.top / "lib/empty").mkdir()
        for number, options in enumerate(
            (
                "./lines.sh",
                "--commands=items -j1 --max-fails=0",
                "--file=tasks",
                "--array=5-9 -n x ./job.sh {}",
                "-C / ./absent '' ' #' \udcff",
                "-i binary -eA= -eB='a: b\n' --at-most-once --umask=027 --shell='a\n  b\n'",
                "--shell='set -e; a\nb'",
                "-n '$a' -e 'A=$B$$' --description='$c' echo '$d'",
                "variables.yaml",
                "--mem=1500000 --gpus=0.5 --mutex=m --limit=l:2 --spread=zone:1 --where=a --where=b -t90s500ms --warn-signal=USR1@5s "
                "-r2 --retry-on=1-3,timeout --secret=S -p0 --overlap=queue --start-within=1h --near=/eu --preemptible true",
            )
        ):
            self.cron("set s%d --every=300d %s" % (number, options))
        for name, text in ("p.yaml", PIPELINE), ("own", "own\n"), ("first.sh", SCRIPT):
            self.write("sub/" + name, text)
        self.write("s.yaml", "send: lib\nschedules:\n  etl: {at: '@yearly', file: sub/p.yaml}\n")
        self.cron("apply s.yaml")
        self.check_export()
        self.cron("remove etl")
        self.cron("apply checkout/schedules.yaml")
        self.assertIn("0\n2\n4\n7\nlibrary\nown\n", self.output("etl"))
        self.write("out/schedules.d/s0/lib/stale", "")
        self.assertIn("the export of s0 differs", self.cron("export --force out", 1).stderr)

    def test_export_of_a_script_as_data(self):
        self.write("lines.sh", "#!/bin/sh\n#ZKQ --cpus 2\n")
        self.write("items", "wc lines.sh\ntrue\n")
        for number, command in enumerate(
            ("wc lines.sh", "--shell='wc lines.sh'", "--array=1-2 wc lines.sh", "--commands=items", "./job.sh lines.sh")
        ):
            self.cron("set s%d --every=300d --ignore-directives --send=lines.sh %s" % (number, command))
        self.check_export()

    def test_edit_of_exported_directives(self):
        script = "#!/bin/sh\n#ZKQ -e A=%s\necho $A\n"
        self.write("lines.sh", script % "old")
        self.write(
            "s.yaml",
            "at: '@yearly'\nschedules:\n  s: {command: ./lines.sh}\n"
            "  p: {stages: [{command: ./lines.sh}, {command: ./lines.sh, send: lib}, {command: ./job.sh}]}",
        )
        self.cron("apply s.yaml")
        self.cron("export out/")
        for name in "out/schedules.d/s/lines.sh", "out/schedules.d/p/lines.sh", "out/schedules.d/p/stage-2/lines.sh":
            for text in script % "new", SCRIPT:
                self.write(name, text)
                self.assertIn("would have no effect", self.cron("apply out/schedules.yaml", 65).stderr)
            self.write(name, script % "old" + "true\n")
        self.write("out/schedules.d/p/stage-3/job.sh", script % "added")
        self.assertIn("+ stages.stage-3.env.A: added", self.cron("apply out/schedules.yaml").stdout)

    @stories.sanitized
    def test_changed_files_are_named(self):
        self.write(
            "s.yaml", "schedules:\n  s: {at: '@yearly', stages: {a: {command: ./job.sh}, b: {shell: ls, send: lib}}}"
        )
        self.assertIn("  + file: lib/text\n", self.cron("apply s.yaml").stdout)
        (self.top / "lib/text").rename(self.top / "lib/moved")
        self.assertEqual(self.cron("apply s.yaml").stdout, "s: changed\n  - file: lib/text\n  + file: lib/moved\n")
        (self.top / "lib/moved").chmod(0o755)
        self.assertIn("  + stages.b.files: ", self.cron("apply s.yaml").stdout)

    def test_large_files(self):
        self.cluster.store()
        self.write("lib/large", random.Random(1).randbytes(1500000).hex())
        self.cron("set a --at=@yearly --send=lib -i lib/large --shell='cmp - lib/large'")
        self.cron("set b --at=@yearly --send=lib --array=1-2 ./job.sh")
        self.write("job.sh", SCRIPT + "wc -c <lib/large\n")
        self.cron("set b ./job.sh")
        self.write("sub/p.yaml", "command: ../job.sh")
        self.write("s.yaml", "schedules:\n  c: {at: '@yearly', send: lib/large, file: sub/p.yaml}")
        self.cron("apply s.yaml")
        (self.top / "lib/large").chmod(0o600)
        self.cron("apply --dry-run s.yaml")
        self.write("lib/large", random.Random(2).randbytes(1500000).hex())
        self.assertEqual(
            self.cron("apply --dry-run s.yaml", 1).stdout, "c: would be changed\n  + file: lib/large (modified)\n"
        )
        self.check_export()
        for name in self.cluster.objects.names():
            if "/in/" in name:
                self.cluster.objects.remove(name)
        self.cron("apply --dry-run checkout/schedules.yaml", 1)
        self.assertEqual([name for name in self.cluster.objects.names() if "/in/" in name], [])
        self.cron("apply checkout/schedules.yaml")
        self.assertEqual((self.output("a"), self.output("b")), ("", "one\n3000000\n" * 2))

    def test_set_changes_only_what_is_given(self):
        self.write("job.sh", SCRIPT + "cat lib/text\n")
        self.cron(
            "set s --at=@yearly --tz=Asia/Tokyo --overlap=queue --notify=mailto:a@b.c -eA=a --mem=64M --send=lib ./job.sh x"
        )
        for options, output in (
            ("-eB=b --mem=128M", "x a"),
            ("./job.sh y", "y a"),
            ("--array=1", "y a"),
            ("-j1 -eA=c", "y c"),
            ("./job.sh {}", "1 c"),
            ("--array=2 --mem=256M", "2 c"),
        ):
            self.cron("set s " + options)
            self.assertEqual(self.output("s"), "one %s\nlibrary\n" % output)
            self.assertIn("s: unchanged", self.cron("set s " + options).stderr)
        self.write("p.yaml", "stages:\n  a: {shell: echo $B, mem: 32M}\n  b: {shell: echo $A, after: a}\n")
        self.write("old.yaml", "env: {C: c}\nstages: [{shell: a}]")
        self.cron("set s --file=old.yaml")
        self.assertIn("changed", self.cron("set s p.yaml").stderr)
        self.assertNotIn("C", self.records()["s"]["job"]["stages"][0]["task"]["env"])
        self.assertEqual(self.output("s -eA=d"), "b\nd\n")
        self.cron("export out/")
        self.assertRegex(
            (self.top / "out/schedules.yaml").read_text(),
            "(?s)Asia/Tokyo.*overlap: queue.*mailto:a@b.c.*max-running: 1.*32M.*256M.*lib",
        )
        for text in "D=file\n", "":
            self.write("variables", text)
            self.cron("set s --env-file=variables")
            self.assertEqual("D" in self.records()["s"]["job"]["stages"][0]["task"]["env"], bool(text))
        self.cron("set s -C /srv")
        self.cron("set s --stdout=log true")
        self.assertEqual(self.records()["s"]["task"]["stdout"], "log")
        self.cron("set s --replace --at=@yearly --tz=UTC ./job.sh")
        self.cron("set s --shell=pwd")
        self.assertEqual(
            self.cron("export").stdout,
            "queue: default\nschedules:\n  s:\n    at: '@yearly'\n    tz: UTC\n    shell: pwd\n",
        )

    def test_run_with_options(self):
        self.cron("set s --at='30 0 22 7 *' --tz=Europe/Berlin -eA=a --shell='echo $ZKQ_INSTANT $A \"$@\"'")
        self.assertEqual(self.output("s --date=2025-07-22").split()[0], "2025-07-21T22:30:00Z")
        self.assertRegex(self.output("s -eA=b -- -x y"), r"^\S+Z b -x y\n$")
        self.assertEqual(self.output("s --date='2024-07-22 00:30'"), "2024-07-21T22:30:00Z a\n")
        self.assertIn("no run on that day", self.cron("run s --date=2025-07-21", 65).stderr)
        self.cron("run s -eZKQ_ID=1", 65)
        self.cron("set job --at=@yearly --tz=UTC --array=1 --shell='echo $ZKQ_INSTANT'")
        self.assertEqual(self.output("job --date=2025-01-01"), "2025-01-01T00:00:00Z\n")
        self.cron("set s --at='* * 22 7 *' --shell=true")
        self.assertIn("several runs", self.cron("run s --date=2025-07-22", 65).stderr)
        self.assertIn("would ignore the arguments", self.cron("run s -- x", 65).stderr)
