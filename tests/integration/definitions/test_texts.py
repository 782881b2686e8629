# SPDX-License-Identifier: Apache-2.0
"""Property: variables and shell text mean the same however a definition is written.

These parts of a definition show only when the task runs. The reference for variables is expand() below, and that for
shell text is a local bash with -e and pipefail.
"""
import contextlib
import json
import re
import shlex
import unittest

from definitions import taskfields
from definitions.taskfields import NEVER, SAMPLES, Refusal, write_yaml, zkq
from harness import randomized
from harness.randomized import Wrong, strategies as st
from harness.stories import Cluster

CANNOT_EXECUTE = 126


def run_schedule(interfaces, name):
    """Runs a schedule once, removes it, and returns the result."""
    result = interfaces.wait(interfaces.client.call("schedule.run", name=name, queue="default")["id"])
    interfaces.client.call("schedule.remove", name=name, queue="default")
    return result


# ---- variables ----

LITERALS = ["x", " ", "*", "'", '"', "\\", "$1", "$$(id)", "[a]", "é"]
# Neither an option nor an item is expanded, even if it looks like the stored form of a reference.
LITERAL_VALUES = ["1", "two words", "*", "$B", "${A}", "$$", "${zkq:B}", ""]
# It records its arguments, variables and files, and creates the file that its first argument names.
RECORDER = """#!/bin/sh
%s
printf '%%s\\0' "$@" "${A-unset}" "${B-unset}" "${C-unset}" "$(echo *.dat)" >%s/seen
echo output
touch "$1"
"""
# The places that can have variables and sent files, weakest first, except that the variables of options win.
PLACES = ["top", "options", "script", "stage"]


class Undefined(Exception):
    pass


def expand(text, variables, item, active=()):
    """variables maps each name to its text, and whether that is written in YAML."""

    def replace(match):
        if match[0] == "$${}":  # the same as ${} in an option, which is no replacement string
            return "${}"
        if match[0] in ("$$", "{}"):
            return "$" if match[0] == "$$" else "{}" if item is None else item
        name = match[1] or match[2]
        if name not in variables or name in active:
            raise Undefined(name)
        value, is_yaml = variables[name]
        return expand(value, variables, item, (*active, name)) if is_yaml else value

    return re.sub(r"\$\$(?:\{\})?|\{\}|\$([A-Za-z_]\w*)|\$\{(\w+)\}", replace, text, flags=re.ASCII)


def draw_variable_case(draw):
    def text(names):
        references = [form % name for name in names for form in ("$%s-", "${%s}")]
        pieces = st.sampled_from(references + ["${ZKQ_QUEUE}", "$$", "$$A", "{}"]) | st.sampled_from(LITERALS)
        return "".join(draw(st.lists(pieces, min_size=1, max_size=3)))

    # Most cases refer only to variables that are defined, and have no cycle.
    is_careless = draw(st.integers(0, 5)) == 5
    names = ["A", "B", "C", "TOKEN", "MISSING"] if is_careless else "ABC"

    def value(place, name):
        if place in ("top", "stage"):
            return text(names if is_careless else names[: names.index(name)])
        return draw(st.sampled_from(LITERAL_VALUES))

    def variables(place):
        return {name: value(place, name) for name in "ABC" if place == "top" or draw(st.integers(0, 3)) == 3}

    return {
        "way": draw(st.sampled_from(["submit", "cron set", "cron export", "retry"])),
        "item": draw(st.none() | st.sampled_from(LITERAL_VALUES[:-1])),
        "variables": {place: variables(place) for place in PLACES},
        "sending": draw(st.lists(st.sampled_from(PLACES), max_size=3, unique=True)),
        "file": text(names),
        "arguments": [text(names) for _ in range(draw(st.integers(0, 2)))],
    }


def submit_with_variables(interfaces, trial, case):
    """Returns the result of the job."""

    def fields(place):
        return {"env": case["variables"][place], **({"send": place + ".dat"} if place in case["sending"] else {})}

    def options(place):
        return ["--env=%s=%s" % pair for pair in case["variables"][place].items()] + ["--send=%s.dat" % place] * (
            place in case["sending"]
        )

    for place in case["sending"]:
        (trial.directory / (place + ".dat")).touch()
    directives = "".join("#ZKQ %s\n" % shlex.quote(word) for word in options("script"))
    (trial.directory / "job.sh").write_text(RECORDER % (directives, trial.directory))
    stage = {
        **fields("stage"),
        "command": ["./job.sh", "out" + case["file"], *case["arguments"], "{}"],
        "secret": "TOKEN",
        "stdout": "%s/log%s" % (trial.directory, case["file"]),
    }
    # What is written in a pattern is a pattern, unlike the value of a variable.
    if not re.search(r"[*\[\\]", case["file"]):
        stage["return"] = "out" + case["file"]
    if case["item"] is not None:
        stage["items"] = [case["item"]]
    write_yaml(trial.directory / "p.yaml", {**fields("top"), "stages": {"a": stage}})
    if case["way"] == "submit":
        return interfaces.wait(zkq(trial, "submit", *options("options"), "--file=p.yaml"))
    if case["way"] == "retry":
        job = zkq(trial, "submit", "--hold", "--file=p.yaml")
        interfaces.client.call("task.cancel", ids=[job])
        interfaces.wait(job)
        return interfaces.wait(zkq(trial, "retry", "--no-deps", *options("options"), job))
    name = "s%d" % trial.number
    zkq(trial, "cron", "set", name, "--at", NEVER, *options("options"), "--file=p.yaml")
    if case["way"] == "cron export":
        taskfields.export_and_apply(interfaces, trial, name)
    return run_schedule(interfaces, name)


def compare_variables(interfaces, trial, case):
    variables, item = {"ZKQ_QUEUE": ("default", False)}, case["item"]
    for place in "top", "script", "stage", "options":
        variables.update({name: (text, place in ("top", "stage")) for name, text in case["variables"][place].items()})
    trial.note(case["way"])
    try:
        result = submit_with_variables(interfaces, trial, case)
    except Refusal as refusal:
        raise Wrong("ordinary work was refused: " + taskfields.summarize(refusal)) from None
    (member,) = interfaces.get(result["id"] + "[*]")
    try:
        texts = ["out" + case["file"], *case["arguments"], "{}", "$A", "$B", "$C"]
        expected = [expand(text, variables, item) for text in texts]
    except Undefined:
        if (trial.directory / "seen").exists() or member["exit"] != CANNOT_EXECUTE:
            raise Wrong("a task with an undefined variable was started", member) from None
        trial.refused("a variable is undefined, a secret or part of a cycle; the task failed before it started")
        return
    expected.append(" ".join(sorted(place + ".dat" for place in case["sending"])) or "*.dat")
    if not (trial.directory / "seen").exists():
        raise Wrong("the task has not started", member)
    seen = (trial.directory / "seen").read_text().split("\0")[:-1]
    if seen != expected:
        raise Wrong(
            "the task got other %s" % ("files" if seen[:-1] == expected[:-1] else "arguments or variables"),
            "%r instead of %r" % (seen, expected),
        )
    if result["state"] != "done":
        raise Wrong("the task has not returned its file", member)
    if [path.name for path in trial.directory.glob("log*")] != ["log" + expected[0].removeprefix("out")]:
        raise Wrong("the output went to another file", list(trial.directory.glob("log*")))


# ---- shell text ----

COMMANDS = [
    "echo $((1 + 1))",
    "true | cat",
    "echo 'a|b'",
    "false || echo handled",
    "if false; then echo no; fi",
    "false && echo no",
    "# a comment",
    "X='$A'; echo \"$X\" '$$'",
    "for n in 1 2; do echo $n; done | cat",
    "! true",
    "false",
    "exit 0",
    "(exit 3)",
    "false | cat",
    "no_such_program 2>/dev/null | cat",
    "true | (exit 4) | cat",
    "X=$(false)",
    "yes | head -n 1",
    "false; echo continued",
]
INTERPRETERS = ["", "", "", "#!/bin/sh", "#!/bin/bash", "#!/usr/bin/env bash"]
SHELL_WAYS = [
    "option",
    "array",
    "yaml",
    "yaml list",
    "json line",
    "python",
    "http",
    "cron set",
    "cron export",
    "retry",
    "commands",
]


def draw_shell_case(draw):
    way = draw(st.sampled_from(SHELL_WAYS))
    interpreter = "" if way in ("commands", "yaml list") else draw(st.sampled_from(INTERPRETERS))
    commands = COMMANDS + ["[[ a == a ]] && echo bash"] * ("bash" in interpreter) + ["set +e"] * (way != "yaml list")
    return {
        "way": way,
        "interpreter": interpreter,
        "commands": draw(st.lists(st.sampled_from(commands), min_size=1, max_size=4)),
        "separator": {"commands": "; ", "yaml list": "\n"}.get(way) or draw(st.sampled_from(["\n", "; "])),
    }


def submit_shell_text(interfaces, trial, way, text):
    """Returns the result of the task or job."""
    file, name = trial.directory / "definition", "s%d" % trial.number
    if way.startswith("cron"):
        zkq(trial, "cron", "set", name, "--at", NEVER, "--shell", text)
        if way == "cron export":
            taskfields.export_and_apply(interfaces, trial, name)
        return run_schedule(interfaces, name)
    if way.startswith("yaml"):
        write_yaml(
            trial.directory / "p.yaml", {"stages": {"a": {"shell": text.split("\n") if way == "yaml list" else text}}}
        )
        task = zkq(trial, "submit", "p.yaml")
    elif way in ("json line", "commands"):
        file.write_text((text if way == "commands" else json.dumps({"shell": text})) + "\n")
        task = zkq(trial, "submit", "--commands" if way == "commands" else "--file", file.name)
    elif way == "python":
        task = interfaces.python(trial, interfaces.client.submit, text, shell=True).id
    elif way == "http":
        task = interfaces.http(trial, "POST", "/queues/default/tasks", {"shell": text})["id"]
    elif way == "retry":
        failed = interfaces.client.run(["sh", "-c", "exit %d" % taskfields.DATA_ERROR])
        task = zkq(trial, "retry", "--shell", text, failed.id)
    else:
        task = zkq(trial, "submit", *["--array=1"] * (way == "array"), "--shell", text)
    return interfaces.wait(task)


def compare_shell_text(interfaces, trial, case):
    output = trial.directory / "output"
    commands = ["exec >%s" % output, *case["commands"], "echo end"]
    text = (case["interpreter"] and case["interpreter"] + "\n") + case["separator"].join(commands)
    # Each element of a list must succeed, even one that -e exempts.
    local = "".join(command + "\n(exit $?)\n" for command in commands) if case["way"] == "yaml list" else text
    reference = trial.run(
        ["sh", "-c", text] if case["way"] == "commands" else ["bash", "-e", "-o", "pipefail", "-c", local]
    )
    expected = reference.returncode, output.read_text()
    output.unlink()
    trial.note(case["way"])
    trial.note("fails" if reference.returncode else "succeeds")
    try:
        result = submit_shell_text(interfaces, trial, case["way"], text)
    except Refusal as refusal:
        raise Wrong("ordinary work was refused: " + taskfields.summarize(refusal)) from None
    if "job" in result:
        (result,) = interfaces.get(result["id"] + "[*]")
    actual = result["exit"], output.read_text() if output.exists() else None
    if actual != expected:
        raise Wrong(
            "done, although a command has failed" if expected[0] and not actual[0] else "another status or output",
            "%r instead of %r" % (actual, expected),
        )
    if result["exit"] == 128 + 13 and case["way"] != "commands" and "head" not in result["reason"]:
        raise Wrong("the reason for a broken pipe does not name head", result["reason"])


class TaskTexts(unittest.TestCase):
    def check(self, draw_case, compare):
        with Cluster() as cluster, contextlib.closing(taskfields.start_cluster(cluster)) as interfaces:
            randomized.check(
                cluster,
                st.composite(draw_case)(),
                lambda trial, case: compare(interfaces, trial, case),
                cases=25,
                all_cases=500,
            )

    @randomized.needs_hypothesis
    def test_variables(self):
        self.check(draw_variable_case, compare_variables)

    @randomized.needs_hypothesis
    def test_shell_text(self):
        self.check(draw_shell_case, compare_shell_text)

    def test_other_fields_refuse_variables(self):
        takes_variables = {"description", "env", "on-done", "on-end", "on-fail", "return", "stderr", "stdout"}
        cluster = Cluster()
        trial = randomized.Trial(cluster, 0)
        for option in sorted(SAMPLES.keys() - takes_variables):
            with self.subTest(option):
                write_yaml(
                    trial.directory / "p.yaml", {"command": "true", option: next(iter(SAMPLES[option])) + "$NAME"}
                )
                done = trial.zkq("submit", "--dry-run", "p.yaml")
                self.assertNotEqual(done.returncode, 0)
                self.assertRegex(done.stderr, r"p\.yaml.*" + option)
