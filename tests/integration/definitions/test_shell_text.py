# SPDX-License-Identifier: Apache-2.0
"""The worker stops a shell text at its first failure, and expands references to variables without executing them."""
import json
import os
import subprocess
import unittest

from harness import conditions
from harness.secretfile import write
from harness.stories import Cluster

HOSTILE = [
    "plain",
    "",
    "a  b",
    "-n",
    "*",
    'it\'s "x" \\n',
    "$(echo run) `echo run`; $HOME",
    "${zkq:HOME}",
    "a$",
    "{}",
    "1\n2",
]


def refer(text):
    """Converts @NAME@ to a reference."""
    return "".join("${zkq:%s}" % part if i % 2 else part for i, part in enumerate(text.split("@")))


class ShellText(unittest.TestCase):
    def start(self, cluster):
        write(cluster.folder + "/db", "s3cret-value")
        cluster.dispatcher("d1")
        cluster.worker("w1", extra=["--secrets=DB=%s/db" % cluster.folder, "--image-command=env --chdir"])
        cluster.ready(1)

    def run_all(self, cluster, tasks):
        """Returns the result of each member of a job, in order."""
        done = cluster.zkq("submit", "--file", "-", text="".join(json.dumps(task) + "\n" for task in tasks))
        self.assertEqual(done.returncode, 0, done.stderr)
        cluster.zkq("wait", done.stdout.strip(), seconds=120)
        return [json.loads(line) for line in cluster.zkq("results", "--json", done.stdout.strip()).stdout.splitlines()]

    def test_first_failure_ends_the_text(self):
        failures = [
            "(exit 3)",
            "(exit 3) | cat",
            "echo a | (cat >/dev/null; exit 3) | cat",
            "x=$( (exit 3); echo a | cat)",
        ]
        headers = [
            "",
            "# a comment\n",
            "#!/bin/sh\n",
            "#!/bin/sh -u\n",
            "#!/usr/bin/env sh\n",
            "#!/bin/bash --posix -\n",
            "#! /usr/bin/env -S bash --posix -u\n",
        ]
        cases = [
            ({"shell": header + "echo before" + separator + failure + separator + "echo after", **image}, 3, "before\n")
            for header in headers
            for failure in failures
            for separator, image in (("; ", {}), ("\n", {"image": "/"}))
        ]
        cases += [
            ({"shell": "-x 2>/dev/null || echo $0 $# $1", "shell_args": ["a", "b"]}, 0, "sh 2 a\n"),
            ({"shell": "set +e; false | true; echo $? $1", "shell_args": ["a"]}, 0, "1 a\n"),
            ({"shell": "#!/bin/bash\n[[ a == a ]] && echo {} | cat", "items": ["a b"]}, 0, "a b\n"),
            (
                {
                    "shell": "#!/usr/bin/env python3\nimport os, sys\nprint({}, os.environ['I'], sys.argv[1:], input(), '$X\\\\')",
                    "env": {"I": "{}"},
                    "items": ["i"],
                    "shell_args": ["a"],
                    "stdin": "in\n",
                    "image": "/",
                },
                0,
                "{} i ['a'] in $X\\\n",
            ),
            # The main process is the shell itself, which leads the task's session.
            ({"shell": "read -r pid _ _ _ _ session _ </proc/$$/stat; echo $((pid - session)) | cat"}, 0, "0\n"),
            ({"shell": "yes | head -n 1"}, 141, "y\n"),
        ]
        with Cluster() as cluster:
            self.start(cluster)
            results = self.run_all(cluster, [task for task, _, _ in cases])
            for (task, code, output), result in zip(cases, results, strict=True):
                self.assertEqual((result["exit"], result.get("tail", "")), (code, output), task)
            self.assertRegex(results[-1]["reason"], "head.*set \\+o pipefail")
            done = cluster.zkq(
                "submit", "--file", "-", text=json.dumps({"shell": "#!/usr/bin/perl\nprint '{}'", "items": ["a"]})
            )
            self.assertIn("pass it in a variable", done.stderr)

    def test_pipe_does_not_change_the_shell(self):
        """The reference for each text is a local bash, and /bin/sh for "#!/bin/sh" and for backslashes."""

        def run_locally(shell, text):
            return subprocess.run([shell, "-c", text], capture_output=True, text=True, check=False).stdout

        texts = ["if [[ -d / ]]; then echo found; fi", "echo {1..3}", "a=(x y); echo ${a[1]}"]
        cases = [(text, run_locally("bash", text)) for text in texts]
        cases.append((r"echo 'a\tb'", run_locally("/bin/sh", r"echo 'a\tb'")))
        cases += [(text + "\n: | :", output) for text, output in cases]
        cases.append(("#!/bin/sh\necho {1..3}", run_locally("/bin/sh", "echo {1..3}")))
        with Cluster() as cluster:
            self.start(cluster)
            results = self.run_all(cluster, [{"shell": text} for text, _ in cases])
            self.assertEqual([result["tail"] for result in results], [output for _, output in cases])

    def test_no_shell_has_pipefail(self):
        conditions.require_mounts()
        if conditions.succeeds("/bin/sh", "-o", "pipefail", "-c", ":"):
            self.skipTest("/bin/sh has pipefail")
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            write(
                cluster.folder + "/enter",
                'mount -t tmpfs none /mnt && cp -L /bin/sh /mnt && mount --bind /mnt /bin; shift; exec "$@"',
            )
            cluster.worker("w1", extra=["--image-command=unshare -m sh %s/enter" % cluster.folder])
            cluster.ready(1)
            piped, plain = self.run_all(
                cluster, [{"shell": text, "image": "none"} for text in ("echo a | :", "! : || echo a")]
            )
            self.assertEqual((piped["exit"], plain["exit"]), (126, 0))
            self.assertIn("lacks pipefail", piped["error_line"])

    def test_values_are_inserted_literally(self):
        """Whatever an item contains, it arrives unchanged through any chain of variables, also in the text of sh -c."""
        env = {"OUT": refer("<@MIDDLE@>"), "MIDDLE": refer("@ITEM@"), "ITEM": "{}"}
        commands = [
            {"argv": ["printf", "%s", refer("@OUT@")]},
            {"argv": ["printf", "<%s>", "{}"]},
            {"shell": 'printf %s "$OUT"'},
            {"shell": "printf '<%s>' {}"},
            {"shell": 'printf %s "$1"', "shell_args": [refer("@OUT@")]},
            *(
                {"argv": ["sh", "-c", refer("printf %s " + word)]}
                for word in ("@OUT@", "'@OUT@'", '"<@ITEM@>"', "'<'{}'>'")
            ),
        ]
        with Cluster() as cluster:
            self.start(cluster)
            results = self.run_all(
                cluster, [{**command, "env": env, "items": HOSTILE, "expand_variables": True} for command in commands]
            )
            self.assertEqual(
                [result.get("tail") for result in results], ["<%s>" % item for item in HOSTILE] * len(commands)
            )

    def test_variables(self):
        with Cluster() as cluster:
            self.start(cluster)
            log = cluster.folder + "/{id}%j"
            good = [
                ({"argv": ["echo", refer("@HOME@")], "expand_variables": False}, refer("@HOME@\n")),
                (
                    {"argv": ["echo", refer("$HOME @@{zkq:HOME} @ZKQ_WORKER@")], "image": "/"},
                    refer("$HOME @HOME@ w1\n"),
                ),
                ({"shell": "echo ${PATH%%:*}", "env": {"PATH": refer("/opt/x:@PATH@")}}, "/opt/x\n"),
                ({"shell": "touch 'a*-1' ab-1", "env": {"N": "a*"}, "return": [refer("@N@-@ZKQ_ATTEMPT@")]}, None),
                ({"argv": ["echo", "a"], "env": {"L": log}, "stdout": refer("/nowhere/./@L@")}, None),
            ]
            bomb = {"V0": "x" * 1000, **{"V%d" % (i + 1): refer("@V%d@" % i) * 10 for i in range(20)}}
            bad = [
                ({"argv": ["echo", refer("@NOPE@")]}, "command: $NOPE is not defined"),
                ({"env": {"A": refer("@A@")}}, "env: A: $A is not defined"),
                ({"env": {"A": refer("@B@"), "B": refer("@A@")}}, "cycle"),
                ({"env": {"A": refer("@DB@"), "DB": "other"}, "secrets": ["DB"]}, "$DB is a secret"),
                ({"env": {"A": refer("@HOME@")}, "image": "/"}, "variables of an image"),
                ({"env": {"D": ".."}, "return": [refer("@D@/x")]}, "without .."),
                ({"stderr": refer("/tmp/@NOPE@")}, "stderr: $NOPE"),
                ({"env": bomb}, "larger than 1 MiB"),
            ]
            results = self.run_all(
                cluster,
                [
                    {"argv": None if "shell" in task else ["echo", "started"], "expand_variables": True, **task}
                    for task, _ in good + bad
                ],
            )
            for (task, output), result in zip(good, results):
                self.assertEqual((result["state"], result.get("tail") or None), ("done", output), task)
            for (task, reason), result in zip(bad, results[len(good) :], strict=True):
                self.assertEqual(
                    (result["state"], result["exit"], result.get("tail") or None), ("failed", 126, None), task
                )
                self.assertIn(reason, result["reason"])
            self.assertEqual(subprocess.check_output(["cat", log]), b"a\n")
            cluster.zkq("get", "--directory", cluster.folder + "/got", results[3]["id"])
            self.assertEqual(os.listdir(cluster.folder + "/got"), ["a*-1"])

    def test_arguments_of_a_manual_run_arrive_or_are_refused(self):
        text = 'printf "<%s>" "$@"'
        arriving = [
            ["--shell", text],
            ["printf", "<%s>"],
            *(
                [*shell, text]
                for shell in (
                    ["sh", "-c"],
                    ["sh", "-ec"],
                    ["bash", "-xc", "+x"],
                    ["bash", "-o", "pipefail", "-c"],
                    ["env", "A=1", "sh", "-c", "--"],
                )
            ),
            ["sh", "-c", text, "name"],
        ]
        refused = [
            ["--shell", "date"],
            ["sh", "-ec", "awk '{print $1}' # $1"],
            ["sh", "-c"],
            ["ssh", "host", "ls"],
            ["sh", "-c", "date", "name"],
            ["flock", "/tmp", "-c", "date"],
        ]
        with Cluster() as cluster:
            self.start(cluster)
            for command in arriving + refused:
                done = cluster.zkq("cron", "set", "--replace", "job", "--at", "0 0 1 1 *", *command)
                self.assertEqual(done.returncode, 0, done.stderr)
                done = cluster.zkq("cron", "run", "-f", "job", "--", "a b", "$c", seconds=60)
                self.assertEqual(
                    (done.returncode == 0, done.stdout),
                    (True, "<a b><$c>") if command in arriving else (False, ""),
                    (command, done.stderr),
                )

    def test_only_text_from_yaml_is_expanded(self):
        with Cluster() as cluster:
            self.start(cluster)
            literal = "$HOME ${HOME} $$ ${zkq:HOME}"
            write(
                cluster.folder + "/p.yaml",
                """
env: {DAY: mon, OUT: /data/$DAY, COPY: $GIVEN}
stages:
  one: {items: [eu], env: {REGION: '{}-$$-${DAY}'}, command: printenv OUT COPY REGION INHERITED}
  two: {after: one, shell: [echo first, false && true, echo second]}
""",
            )
            cluster.environment["INHERITED"] = "{} " + literal
            done = cluster.zkq(
                "run", "--here", "-e", "DAY=tue", "-e", "GIVEN=" + literal, "--file", "p.yaml", seconds=60
            )
            self.assertEqual(
                (done.returncode, [line.split("\t")[-1] for line in done.stdout.splitlines()]),
                (1, ["/data/tue", literal, "eu-$-tue", "{} " + literal, "first"]),
                done.stderr,
            )
