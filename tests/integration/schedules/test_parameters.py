# SPDX-License-Identifier: Apache-2.0
"""Parameters: sentences 2 to 5 of the contract in zkq-runbooks(7), and what a retry does with values."""
import json
import os
import re
import unittest

from harness import SOURCE, secretfile, stories
from harness.conditions import daily
from schedules.storedjobs import DEADLINE_S, REFUND, WORK, Team, start_team, to_options

SHOW = {**REFUND, "shell": 'echo "$ORDER $MODE $NOTE"'}
FREE_TEXT = {"T": {"pattern": ".*"}}


class Values(unittest.TestCase):
    @stories.sanitized
    def test_only_declared_values_are_accepted(self):
        with start_team() as team:
            optional = {"N": {"pattern": r"\d+", "default": ""}, "C": {"choices": ["a"], "default": ""}}
            team.apply(
                refund=SHOW,
                word={"parameters": {"W": None}, "shell": "echo $W"},
                optional={"parameters": optional, "shell": 'echo "[$N$C]"'},
            )
            self.assertEqual(team.output("refund", ORDER=1), "1 preview \n")
            self.assertEqual(team.output("word", W="a.b-c_1@x+y"), "a.b-c_1@x+y\n")
            self.assertEqual(team.output("optional") + team.output("optional", N="", C=""), "[]\n[]\n")
            accepted = json.loads(team.zkq("status", "--all", "--json").stdout)["items"]

            cases = [
                ("refund", {}, "ORDER is required (The order number)"),
                ("refund", {"ORDER": 1, "MODES": "apply"}, "no parameter MODES; it has ORDER, MODE, NOTE"),
                ("refund", {"ORDER": 1, "BASH_ENV": "x"}, "no parameter BASH_ENV"),
                ("refund", {"ORDER": 1, "MODE": "aply"}, "must be one of preview, apply"),
                ("refund", {"ORDER": 1, "MODE": ""}, "must be one of"),
                ("refund", {"ORDER": "1234567"}, "must match"),
                ("refund", {"ORDER": ""}, "must match"),
                ("refund", {"ORDER": "1\n"}, "control characters"),
                ("refund", {"ORDER": 1, "NOTE": "x" * 1025}, "1024 bytes"),
                ("optional", {"N": "x"}, "must match"),
            ]
            cases += [
                ("refund", {"ORDER": 1, "NOTE": text}, "must not") for text in ("{}", "${zkq:DIR}", "\x1b", "\x7f")
            ]
            cases += [("word", {"W": text}, "one word") for text in ("", "a b", "-rf", "..", "a/b", "*", "a;id", "é")]
            for name, values, message in cases:
                refusal = team.refusal("cron", "run", name, *to_options(values))
                self.assertIn(message, refusal)
                self.assertRegex(refusal, r"takes -e \w+=")
            self.assertIn("no arguments", team.refusal("cron", "run", "refund", "-eORDER=1", "--", "x"))
            self.assertEqual(json.loads(team.zkq("status", "--all", "--json").stdout)["items"], accepted)

    def test_value_arrives_unchanged(self):
        """It does so in every form of a command, in the first run and in a retry."""
        text = 'it\'s "$DIR" $$ `id` $(id) %j \\n } é日 -x'
        with start_team() as team:
            team.write("show.sh", '#!/bin/sh\nprintf %s "$1" | cmp - "$DIR/expected" && test ! -e "$DIR/fail"\n')
            os.chmod(team.path("show.sh"), 0o755)
            script = {"command": ["./show.sh", "$T"]}
            forms = {
                "shell": {"shell": 'printf %s "$T" | cmp - "$DIR/expected"; test ! -e "$DIR/fail"'},
                "script": script,
                "array": {**script, "array": "1-2"},
                "stages": {"stages": {"a": script, "b": script}},
                "derived": {
                    "env": {"U": "$T"},
                    "shell": 'printf %s "$U" | cmp - "$DIR/expected"; test ! -e "$DIR/fail"',
                },
                "machines": {**script, "all-workers": "true"},
            }
            parameters = {"T": {"pattern": ".*", "default": "unused"}}
            team.apply(**{name: {"parameters": parameters, **form} for name, form in forms.items()})
            for name in forms:
                options = ["--all-workers"] * (name == "machines")
                team.write("expected", text)
                team.start(name, "--wait", *options, T=text)
                failed = team.fail_run(name, *options, T="first")
                team.write("expected", text + "2")
                team.zkq("retry", "--wait", "--reread", failed, "--env=T=" + text + "2")

    def test_values_are_in_the_name(self):
        with start_team() as team:
            many = {"P%d_%s" % (number, "X" * 40): {"default": "d"} for number in range(20)}
            team.apply(
                refund={**SHOW, "name": "other"},
                steps={"parameters": FREE_TEXT, "stages": {"a": {"shell": "true"}, "b": {"shell": "true"}}},
                texts={"parameters": {name: {"pattern": ".*"} for name in "ABC"}, "command": "true"},
                many={"parameters": many, "command": "true"},
            )
            team.zkq("run", "--name=refund ORDER=9", "true")
            for name, values, expected in (
                ("refund", {"MODE": "preview", "ORDER": 1}, "refund ORDER=1 MODE=preview"),
                ("refund", {"ORDER": 2, "NOTE": "a/b X=1;\u202e"}, "refund ORDER=2 NOTE=a_b_X_1__"),
                ("steps", {"T": "x"}, "steps T=x"),
                ("texts", {"A": "a" * 1024, "B": "b", "C": "é" * 500}, r"texts A=a{53}\.\.\. B=b C=_{53}\.\.\."),
                ("many", dict.fromkeys(many, "v"), r"many P0_X{40}=v P1_X{40}=v \.\.\."),
            ):
                run = team.start(name, "--wait", **values)
                self.assertRegex(team.task(run)["name"], "^%s$" % expected)
                self.assertEqual(team.task(name)["id"], run)
            self.assertEqual(len(json.loads(team.zkq("status", "--all", "--name=refund", "--json").stdout)["items"]), 2)
            self.assertIn("DONE  refund ORDER=1 MODE=preview", team.zkq("cron", "show", "refund").stdout)

            def usage(grouping):
                rows = json.loads(team.zkq("usage", "--json", "--by=" + grouping).stdout)["groups"]
                return {row.get("key"): row["tasks"] for row in rows}

            self.assertEqual(usage("name"), {"refund": 2, "refund ORDER=9": 1, "a": 1, "b": 1, "texts": 1, "many": 1})
            self.assertEqual(usage("job")["steps"], 2)

    def test_arithmetic_cannot_print_a_secret(self):
        with stories.Cluster() as cluster:
            secretfile.write(cluster.folder + "/token", "1 s3cret")
            team = Team(cluster, "team")
            team.write("worker.conf", "[worker]\nsecrets = API_TOKEN=%s/token\n" % cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", extra=["--config=" + team.path("worker.conf")])
            cluster.ready(1)
            careless = {"secret": "API_TOKEN", "command": ["bash", "-c", "echo $$(($$MINUTES * 60)); false"]}
            minutes = {"MINUTES": None}
            team.apply(
                mute={"parameters": minutes, **careless},
                steps={"parameters": minutes, "stages": {"a": {"command": "true"}, "b": careless}},
                rotate={"parameters": {"NAME": {"choices": ["API_TOKEN"]}}, "secret": "API_TOKEN", "command": "true"},
            )
            for name in "mute", "steps":
                failed = team.start(name, "--wait", code=1, MINUTES=2)
                for value in "API_TOKEN", "1+API_TOKEN":
                    self.assertIn("name of a secret", team.refusal("cron", "run", name, "-eMINUTES=" + value))
                    self.assertIn(
                        "name of a secret",
                        team.refusal("retry", failed, "-eMINUTES=" + value, "--rerun-changed", code=1),
                    )
            team.start("rotate", "--wait", NAME="API_TOKEN")
            refused = team.apply(code=65, bad={"parameters": {"API_TOKEN": None}, **careless})
            self.assertIn("a secret has this name", refused.stderr)

    def test_patterns_of_the_guide(self):
        """Each parameter in the guide's example has a comment with values that it accepts, and values that it refuses."""
        with open(SOURCE + "/man/zkq-runbooks.7.md", encoding="utf-8") as file:
            (example,) = re.findall(r"(?s)## Patterns\n.*?```yaml\n(.*?)```", file.read())
        samples = re.findall(r"# accepts: (.*)\n *# refuses: (.*)\n *(\w+):", example)
        self.assertEqual(len(samples), 4)
        with start_team() as team:
            team.write("guide.yaml", example.replace("queue: data", "queue: default"))
            self.assertNotIn("warning", team.zkq("cron", "apply", "guide.yaml").stderr)
            for accepted, refused, name in samples:
                for values, code in (accepted, 0), (refused, 65):
                    for value in values.split(" | "):
                        team.start("export-report", "--dry-run", code=code, **{name: value})
            team.start("export-report", "--wait")


class Declarations(unittest.TestCase):
    def test_invalid_declarations(self):
        with start_team() as team:
            for parameters, message in (
                *(({name: None}, "choose another name") for name in ("PATH", "LD_PRELOAD", "BASH_ENV", "ZKQ_DATE")),
                *(({name: None}, "letters, digits and underscores") for name in ("A B", "1A", "A" * 49)),
                ({"A": {"defualt": "x"}}, "defualt: unknown field"),
                ({"A": {"name": "B"}}, "name: unknown field"),
                ({"A": "x"}, "expected fields"),
                (["A"], "expected each name"),
                ({"A": {"default": None}}, "write '' for an optional parameter"),
                ({"A": {"default": ["x"]}}, "default: must be a string"),
                ({"A": {"default": "c", "choices": ["a"]}}, "default: must be one of a"),
                ({"A": {"default": "a b"}}, "default: must be one word"),
                ({"A": {"default": "{}", "pattern": ".*"}}, "default: must not contain '{'"),
                ({"A": {"choices": []}}, "choices: must be a list"),
                ({"A": {"choices": ["a"], "pattern": "a"}}, "cannot be combined"),
                ({"A": {"pattern": "(api|web)"}}, "list the values in 'choices'"),
                ({"P%d" % number: None for number in range(21)}, "at most 20"),
            ):
                self.assertIn(message, team.apply(code=65, bad={"parameters": parameters, "command": "true"}).stderr)
            self.assertIn("is a parameter", team.apply(code=65, bad={**SHOW, "env": {"MODE": "apply"}}).stderr)
            self.assertIn("ORDER: needs a default", team.apply(code=65, bad={**SHOW, "at": "02:00"}).stderr)
            self.assertEqual(json.loads(team.zkq("cron", "list", "--json").stdout)["items"], [])
            team.apply(good={"parameters": {"ENV": None, "a_1": {"choices": [""], "default": ""}}, "command": "true"})
            team.start("good", "--wait", ENV="prod")

    def test_free_text_is_only_a_whole_argument(self):
        """The worker inserts the value itself into the words of a command, and any program may evaluate them."""
        with start_team() as team:
            for fields in (
                {"command": ["flock", "--timeout", "5", "lock", "-c", 'echo "$T"']},
                {"command": ["python3", "-c", 'print("${T}")']},
                {"command": ["ssh", "host", "echo", "$T"]},
                {"command": ["timeout", "5", "sh", "-c", "$T"]},
                {"env": {"A": "$B", "B": 'echo "$T"'}, "command": ["sg", "root", "$A"]},
                {"stages": {"a": {"shell": "true"}, "b": {"array": "1-2", "command": ["echo", "{}$T"]}}},
            ):
                refused = team.apply(code=65, job={"parameters": FREE_TEXT, **fields})
                self.assertIn("inside a longer argument", refused.stderr)
                team.apply(job={"parameters": {"T": {"pattern": r"[\w ]+"}}, **fields})
            team.apply(job={"parameters": FREE_TEXT, "env": {"TT": "x"}, "command": ["echo", "$T", "=$TT", "$$T"]})
            self.assertEqual(team.output("job", T="$(id)"), "$(id) =x $T\n")
            team.apply(job={"parameters": FREE_TEXT, "command": ["sh", "-c", 'echo "$$1"', "sh", "$T"]})
            self.assertEqual(team.output("job", T="$(id)"), "$(id)\n")

    def test_apply_and_export(self):
        with start_team() as team:
            team.write("deploy.sh", '#!/bin/sh\necho "deploy $TAG"\n')
            os.chmod(team.path("deploy.sh"), 0o755)
            odd = {"A": None, "B": {"choices": ["007"], "default": "007"}, "files": {"pattern": r"^[^\\]\$$"}}
            jobs = {
                "refund": SHOW,
                "odd": {"parameters": odd, "command": "true"},
                "report": {"at": "02:00", "parameters": {"C": {"default": "all"}}, "stages": {"a": {"shell": "true"}}},
                "deploy": {
                    "parameters": {"TAG": {"default": "v0"}},
                    "command": "./deploy.sh",
                    "all-workers": "true",
                    "rolling": "2",
                    "drained": "true",
                    "on-fail": "true",
                    "time-limit": "1m",
                    "description": "Deploy",
                },
                "wide": {"command": "true", "all-workers": "true", "max-running": "2", "max-fails": "10%"},
            }
            self.assertIn(
                "the pattern of NOTE accepts the shell syntax $ ` ' \" ; & | < > ( )", team.apply(**jobs).stderr
            )
            again = team.apply(**jobs).stderr
            self.assertEqual(again, "zkq cron: queue default: 0 of 5 schedules changed\n")
            team.zkq("cron", "export", "export/all.yaml")
            self.assertIn("at: never", team.read("export/all.yaml"))
            before = team.zkq("cron", "show", "--json", "deploy").stdout
            for name in jobs:
                team.zkq("cron", "remove", name)
            team.zkq("cron", "apply", "export/all.yaml")
            self.assertIn(": 0 of 5", team.apply(**jobs).stderr)
            self.assertEqual(team.schedule("deploy")["yaml"], json.loads(before)["items"][0]["yaml"])
            self.assertIn("deploy v0", team.output("deploy", "--all-workers"))

            for parameters, output in ({"A": {"default": "1"}}, "1\n"), ({"A": {"default": "2"}}, "2\n"), ({}, "\n"):
                team.apply(one={"parameters": parameters, "shell": 'echo "$A"'})
                self.assertEqual(team.output("one"), output)
            for name in "AB":
                team.apply(one={"parameters": {name: None}, "shell": 'echo "$A"'})
                self.assertIn(name + " is required", team.refusal("cron", "run", "one"))

    def test_cron_set_keeps_parameters(self):
        with start_team() as team:
            team.apply(refund=SHOW)
            for option in "--time-limit=1h", "--overlap=queue", "--env=OTHER=1":
                team.zkq("cron", "set", "refund", option)
                self.assertEqual(team.output("refund", ORDER=1), "1 preview \n")
                team.start("refund", code=65)
            self.assertIn("is a parameter", team.zkq("cron", "set", "refund", "-eMODE=apply", code=None).stderr)
            self.assertIn("needs a default", team.zkq("cron", "set", "refund", "--at=02:00", code=None).stderr)
            self.assertIn("-e MODE=preview|apply  (default: preview)", team.zkq("cron", "show", "refund").stdout)
            offers = team.zkq("--complete=0", "cron", "run", "refund", "-e", "").stdout
            self.assertEqual(re.findall(r"(?m)^\w+=\w*", offers), ["ORDER=", "MODE=preview", "MODE=apply", "NOTE="])
            team.apply(
                plain={"stages": {"a": {"env": {"REGION": "emea"}, "command": "true"}}},
                optional={"parameters": {"C": {"choices": ["", "a"], "default": ""}}, "command": "true"},
            )
            for name, expected in ("plain", ["DIR=", "REGION="]), ("optional", ["C=a"]):
                offers = team.zkq("--complete=0", "cron", "run", name, "-e", "").stdout
                self.assertCountEqual(re.findall(r"(?m)^\w+=\w*", offers), expected)

    def test_schedule_with_times(self):
        with start_team() as team:
            fields = {"parameters": {"ORDER": {"default": "all"}, "MODE": {"default": "x"}}, "shell": WORK}
            team.apply(report={"at": "@every 1s", **fields})
            team.cluster.wait(team.ledger, DEADLINE_S, "a regular run")
            self.assertEqual(team.ledger()[0], "all x")
            team.apply(daily={"at": daily(2)[1].removeprefix("--at="), "tz": "UTC", **fields})
            team.zkq("cron", "remove", "report")
            team.start("daily", code=65, CUSTOMR="acme")
            team.start("daily", "--date=yesterday", code=65, ORDER="acme")
            failed = team.fail_run("daily", "--date=yesterday", ORDER="all")
            self.assertIn("one word", team.refusal("retry", failed, "-eORDER=a b", code=1))
            retry = team.zkq("retry", "--wait", failed, "-eORDER=acme").stdout.strip()
            self.assertEqual((team.task(retry)["name"], team.open_failures("daily")), ("daily ORDER=acme", []))

    def test_misspelled_variable_without_parameters(self):
        with start_team() as team:
            team.zkq("cron", "set", "purge", "--at=@yearly", "-eCUSTOMER=all", "-eDB=1", "true")
            for name, is_similar in (
                ("CUSTOMR", True),
                ("customer", True),
                ("CUSTOMER", False),
                ("DEBUG", False),
                ("D", False),
            ):
                warning = team.zkq("cron", "run", "-q", "--wait", "purge", "-e%s=acme" % name).stderr
                self.assertEqual("did you mean" in warning, is_similar, name)


class Corrections(unittest.TestCase):
    def test_retry_checks_and_renames(self):
        with start_team() as team:
            team.apply(refund=REFUND, steps={"parameters": REFUND["parameters"], "stages": {"pay": {"shell": WORK}}})
            for name in "refund", "steps":
                team.write("ledger", "")
                failed = team.fail_run(name, ORDER=1, NOTE="n")
                team.write("values.env", "ORDER=x\n")
                for option in "-eORDER=x", "-eMODE=", "--env-file=values.env":
                    self.assertRegex(team.refusal("retry", failed, option, code=1), "(ORDER|MODE) must")

                with team.marker("hold"):
                    done = team.zkq("retry", failed, "-eORDER=2", "-eMODE=apply", "-eDEBUG=1")
                    self.assertIn("warning: DEBUG is not a parameter", done.stderr)
                    team.start(name, code=1, ORDER=2, MODE="apply", NOTE="n")
                team.zkq("wait", done.stdout.strip())
                self.assertEqual(team.task(done.stdout.strip())["name"], name + " ORDER=2 MODE=apply NOTE=n")
                self.assertEqual((team.ledger(), team.problems()), (["2 apply"], []))

    def test_reread_checks_the_present_declaration(self):
        with start_team() as team:
            team.apply(refund=REFUND)
            first, second = (team.fail_run("refund", ORDER=order, MODE="apply") for order in (1, 2))
            declared = REFUND["parameters"]
            for parameters, message in (
                ({**declared, "NEW": None}, "NEW is required"),
                ({**declared, "ORDER": {"pattern": r"\d{6}"}}, "ORDER must match"),
                ({"ORDER": None}, "MODE, which is no longer a parameter"),
            ):
                team.apply(refund={**REFUND, "parameters": parameters})
                self.assertIn(message, team.refusal("retry", "--reread", first, code=1))

            team.apply(refund={**REFUND, "parameters": {**declared, "ORDER": {"pattern": r"\d{6}"}, "NEW": None}})
            self.assertIn("--as-submitted", team.refusal("retry", first, code=1))
            team.zkq("retry", "--wait", "--as-submitted", first)  # the old values are not checked again
            # That success cannot be compared with a failure from before the change.
            team.zkq("retry", "--wait", "--reread", "--again", second, "-eORDER=200000", "-eNEW=x")
            self.assertEqual(team.ledger(), ["1 apply", "200000 apply"])
