# SPDX-License-Identifier: Apache-2.0
"""The commands that messages, problems, alerts and the console propose work when they are pasted into a shell.

The proposals are collected from the source, so a new one is run without further work, and a new kind of proposal, which
is a command that OPERANDS does not have, fails the test."""
import json
import pathlib
import re
import shlex
import subprocess
import unittest

from diagnosis.test_problems import fail_with, run_to_end, start_daemons, status_problems
from harness import SOURCE
from harness.democlusters import zkq
from harness.stories import Cluster

SRC = pathlib.Path(SOURCE) / "src"
STRING = r'"(?:[^"\\\n]|\\.)*"'
VALUE = "%s"
# The objects that the operands of each command name.
OPERANDS = {
    "admin fsck": [],
    "admin init": [],
    "admin key": ["spare"],
    "cancel": ["WAITING"],
    "cron apply": ["none.yaml"],
    "cron cancel": ["nightly"],
    "cron export": [],
    "cron pause": ["nightly"],
    "cron remove": ["spare"],
    "cron resume": ["nightly"],
    "cron run": ["nightly"],
    "cron set": ["nightly", "true"],
    "cron show": ["nightly"],
    "dismiss": ["FAILED"],
    "doctor": [],
    "explain": ["WAITING"],
    "get": ["DONE"],
    "hold": ["WAITING"],
    "limit remove": ["db"],
    "limit set": ["db", "3"],
    "logs": ["DONE"],
    "migrate": ["WAITING"],
    "notify": ["mailto:ops@example.org"],
    "prune": [],
    "queue create": ["created"],
    "queue pause": ["spare"],
    "queue remove": ["spare"],
    "queue resume": ["spare"],
    "queue set": ["spare"],
    "queue show": ["spare"],
    "release": ["WAITING", "WAITING"],
    "results": ["DONE"],
    "retry": ["FAILED"],
    "run": [],
    "show": ["DONE"],
    "status": ["DONE"],
    "submit": [],
    "update": ["WAITING"],
    "wait": ["DONE"],
    "worker drain": ["gone"],
    "worker list": [],
    "worker remove": ["gone"],
    "worker resume": ["gone"],
    "worker show": ["w1"],
}
OPTION_VALUES = {
    "-Q": "default",
    "--queue": "default",
    "-W": "w1",
    "-j": "2",
    "--schedule": "nightly",
    "--from": "stage",
    "--zk": "127.0.0.1:1",
    "--reason": "repair",
    "--date": "2026-01-01",
}
# Commands whose verb is a variable, and what it can be.
VERBS = {
    "zkq": ["cancel", "hold", "release", "retry"],
    "zkq cron": ["pause", "resume", "run"],
    "zkq queue": ["pause", "resume"],
    "zkq worker": ["drain", "resume"],
}


def read_commands():
    """Returns the names of all commands, the longest first."""
    names = set()
    for path in SRC.glob("cli/**/*.c"):
        names.update(re.findall(r'struct command command_\w+ = \{\s*\.name = "([a-z -]+)"', path.read_text()))
    return sorted(names, key=len, reverse=True)


def cut_command(text, takes_value):
    """Returns the words at the start of a message that are options or values, with VALUE for each placeholder."""
    words = []
    text = re.sub(r" --at '.*", " --at=TIMES -- %s", text)
    for word in re.sub(r"%[.*\d]*(ll|z)?[sdu]|\{\w+\}", VALUE, text).replace("'%s[%s]'", VALUE).split(" ")[1:]:
        bare = re.split(r"[';)]|\\n|[,.:]$", word)[0]
        if words[-1:] == ["--"]:
            return words + [bare]
        if word == "...":
            return words + ["--at=TIMES"]
        if not (re.match(r"-|%s|[A-Z]+$|\d+$", bare) or (words and takes_value(words[-1]) and bare)):
            break
        words.append(re.sub("(%s)+", VALUE, bare))
        if bare != word:
            break
    return words


def find_proposals(commands, takes_value):
    """Yields the file, the name of the command, and its arguments."""
    names = "|".join(commands)
    for path in sorted(SRC.glob("**/*")):
        # The form builds its command from several lists, so console/test_submit.py pastes what the form shows.
        if path.suffix not in (".c", ".js") or path.name == "submit.js":
            continue
        code = re.sub(r"(?s)/\*.*?\*/", "", path.read_text())
        lists = re.findall(r'PUT_COMMAND\(\w+, ("zkq", .*?)\);', code, re.S) + re.findall(
            r"\[('zkq', .*?)\](?!\w)", code
        )
        for listed in lists:
            listed = re.sub(r"('--[\w-]+=)' \+ \w+", r"\1%s'", listed)
            words = [word.strip() for word in re.sub(r"\((?:[^()]|\([^()]*\))*\)", "", listed).split(",")]
            words = [word[1:-1] if re.fullmatch(STRING + "|'.*'", word) else VALUE for word in words]
            known = re.match("zkq (%s)( |$)" % names, " ".join(words))
            if known:
                yield path, known[1], words[1 + len(known[1].split()) :]
                continue
            position = words.index(VALUE)
            for verb in VERBS[" ".join(words[:position])]:
                yield path, " ".join(words[1:position] + [verb]), words[position + 1 :] or [VALUE]
        # Usage lines and examples belong to the help, which tests/integration/manuals/test_samples.py covers.
        code = re.sub(r"(?s)const struct command command_\w+ = \{.*?\n\};", "", re.sub(r'"\s*\n\s*"', "", code))
        for text in re.findall(STRING, code) if path.suffix == ".c" and path.name != "main.c" else ():
            for match in re.finditer(r"\bzkq (%s)( [^\"]*?)(?=zkq |\"$)" % names, text):
                words = cut_command(match[2], lambda option, name=match[1]: takes_value(name, option))
                if VALUE in " ".join(words):
                    yield path, match[1], words


class Proposals(unittest.TestCase):
    def paste(self, cluster, line, environment=None):
        program = 'zkq() { command %s "$@"; }; ' % shlex.join(cluster.program("zkq"))
        return subprocess.run(
            ["sh", "-c", program + line],
            env=environment or cluster.environment,
            cwd=cluster.folder,
            text=True,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=30,
            check=False,
        )

    def test_every_proposal_is_a_valid_command(self):
        with Cluster() as cluster:
            start_daemons(cluster)
            helps = {}

            def takes_value(name, option):
                if name not in helps:
                    helps[name] = zkq(cluster, *name.split(), "--help-all")
                return option.startswith("-") and re.search(r" %s(, --[\w-]+)?=" % re.escape(option), helps[name])

            proposals = {(name, *words): path for path, name, words in find_proposals(read_commands(), takes_value)}
            self.assertGreater(len(proposals), 50)
            zkq(cluster, "cron", "set", "nightly", "--at=@yearly", "true")
            zkq(cluster, "queue", "create", "spare")
            ids = {
                "DONE": run_to_end(cluster, "true"),
                "FAILED": run_to_end(cluster, "false"),
                "WAITING": cluster.submit("--where=nowhere", "true")[0],
            }
            for (name, *words), path in sorted(proposals.items()):
                with self.subTest(file=path.name, command=(name, *words)):
                    self.assertIn(name, OPERANDS, "a new kind of proposal")
                    operands, arguments = [ids.get(each, each) for each in OPERANDS[name]], []
                    for word in (word.replace(VALUE + ".." + VALUE, VALUE) for word in words):
                        if arguments and takes_value(name, arguments[-1]) and re.fullmatch("%s|[A-Z]+", word):
                            word = OPTION_VALUES[arguments[-1]]
                        elif re.fullmatch("%s|[A-Z]+", word):
                            word = operands.pop(0)
                        word = word.replace("--%s=", "--name=").replace(VALUE, "value")
                        arguments.append(word.replace("TIMES", "@yearly").replace("=TIME", "=400d"))
                    safeguard = "--dry-run" if name == "notify" else "--timeout=1s"
                    done = self.paste(cluster, "zkq %s %s %s" % (name, safeguard, shlex.join(arguments)))
                    self.assertNotEqual(done.returncode, 64, done.stderr)
                    self.assertNotIn("--help", done.stderr)

    def test_proposals_reach_the_same_cluster(self):
        with Cluster() as cluster:
            start_daemons(cluster)
            zkq(cluster, "queue", "create", "other")
            elsewhere = {**cluster.environment, "ZKQ_ZK": "127.0.0.1:1", "ZKQ_ROOT": "/elsewhere"}
            options = "-z %(ZKQ_ZK)s --root %(ZKQ_ROOT)s" % cluster.environment
            zkq(cluster, "cron", "set", "-Qother", "nightly", "--at=@yearly", "true")
            zkq(cluster, "cron", "set", "nightly", "--at=@yearly", "true")
            zkq(cluster, "cron", "pause", "-Qother", "nightly")
            for command, arguments in (
                ("submit", "--wait --array=1-2 false"),
                ("explain", "'last[1]'"),
                ("cron set", "-Qother nightly --at=@monthly true"),
                ("cron show", "nightly -Qother"),
                ("status", ""),
            ):
                done = self.paste(cluster, "zkq %s %s %s" % (command, options, arguments), elsewhere)
                lines = re.findall(r"(?m)(?:(?<=[: >;] )zkq [^;\n]*|(?<=')zkq [^'\n]*)", done.stdout + done.stderr)
                self.assertTrue(lines, done)
                for line in lines:
                    pasted = self.paste(cluster, "set -f; " + line, elsewhere)
                    self.assertEqual(pasted.returncode, 0, (line, pasted.stderr))
                    self.assertNotRegex(line, r" [^' ]*\[")
                # A proposed retry becomes "last", and there is nothing to propose about it until it has failed.
                self.assertEqual(self.paste(cluster, "zkq wait %s last" % options, elsewhere).returncode, 1)

    def test_remedy_selects_the_tasks_of_its_problem(self):
        """All failures have one error, but a later success has superseded one, and another comes after the proposal."""
        with Cluster() as cluster:
            start_daemons(cluster)
            zkq(
                cluster,
                "cron",
                "set",
                "prices",
                "--at=@yearly",
                "sh",
                "-c",
                "test $OK || { echo 'error: down' >&2; exit 2; }",
            )
            tasks = [run_to_end(cluster, *fail_with("down"))]
            cluster.zkq("cron", "run", "--wait", "prices")
            zkq(cluster, "cron", "set", "prices", "-e", "OK=1")
            zkq(cluster, "cron", "run", "--wait", "prices")
            tasks.append(run_to_end(cluster, *fail_with("down")))
            (problem,) = status_problems(cluster)
            run_to_end(cluster, *fail_with("down"))
            items = json.loads(zkq(cluster, *problem["command"][1:], "--json"))["items"]
            self.assertCountEqual([item["id"] for item in items if "retried_as" in item], tasks)

    def test_remedies_end_their_problems(self):
        with Cluster() as cluster:
            start_daemons(cluster)
            repaired = pathlib.Path(cluster.folder, "repaired")
            zkq(cluster, "cron", "set", "nightly", "--at=@yearly", "cat", str(repaired))
            for _ in range(2):
                cluster.zkq("cron", "run", "--wait", "nightly")
            stages = [
                {"label": "load", "argv": ["ls", str(repaired)]},
                {"label": "report", "final": True, "argv": ["true"]},
            ]
            run_to_end(cluster, "--file=-", text="".join(json.dumps(stage) + "\n" for stage in stages))
            cluster.submit("--cpus=64", "true")
            zkq(cluster, "queue", "create", "paused")
            zkq(cluster, "queue", "pause", "paused")
            cluster.submit("-Qpaused", "true")
            cluster.wait(
                lambda: {"AlwaysFails", "JobFailed", "NoMatch", "QueuePaused"}
                <= {row["code"] for row in status_problems(cluster)},
                10,
                "the problems are listed",
            )
            repaired.touch()
            for line in re.findall(r"(?m)^ +-> (.*)", zkq(cluster, "status")):
                done = self.paste(cluster, line)
                self.assertEqual(done.returncode, 0, (line, done.stderr))
            cluster.wait(
                lambda: [row for row in status_problems(cluster) if row["code"] != "QueueUnserved"] == [],
                10,
                "no problem is left",
            )
