# SPDX-License-Identifier: Apache-2.0
"""One table of cases for sending and downloading files, which the command and Python must both satisfy."""
import dataclasses
import json
import os
import subprocess
from pathlib import Path

import pytest

import zkq
from zkq import Conflict, Invalid, OutputIncomplete, TaskFailed

OK = None
REFUSED = "nothing is submitted"
LIST_FILES = "find -L . -type f | sed s,^./,,"


@dataclasses.dataclass
class Case:
    """An outcome is a pair: the exception of download(), for which "zkq get" must fail, and the paths that change."""

    files: str = ""  # a shell command that makes the user's files
    options: dict = dataclasses.field(default_factory=dict)  # as Python names them
    script: str = LIST_FILES  # or a list of arguments
    sent: str = None  # the files that the default script lists, or REFUSED
    edit: str = ""  # what the user does after the task has ended
    trust: bool = False
    plain: tuple = None  # the outcome in a copy of the directory
    forced: tuple = None  # the outcome with force in another copy; by default, the same
    here: tuple = None  # the outcome with force in the directory itself; by default, the same as forced
    # The command knows from which directory it has submitted a task, and Python does not. This has the outcomes that
    # the command therefore has instead, by the names above.
    command: dict = dataclasses.field(default_factory=dict)


PROJECT = "app/main app/a.key app/conf/B.key app/conf/[1] app/7 app/é common/c.key common/d .git/conf"
MAKE_PROJECT = "set -f; mkdir -p app/conf common .git; touch " + PROJECT
TRASH = "mkdir -p app/.zkq-trash; touch app/a app/.zkq-trash/secret app/.zkq-partial-1-2; ln -s app/.zkq-trash link"


def excluding(pattern, excluded):
    kept = " ".join(set(PROJECT.split()) - set(excluded.split()))
    return Case(MAKE_PROJECT, {"send": ".", "exclude": pattern}, sent=REFUSED if excluded == REFUSED else kept)


def in_place(files, script, **outcomes):
    return Case(files, {"send": ".", "returns": "."}, script, **outcomes)


def returning(pattern, script, **more):
    return Case(options={"returns": pattern, **more.pop("options", {})}, script=script, **more)


def stage(script, returns, **fields):
    return {"shell": script, "return": [returns], **fields}


def passing_on(files, first, error):
    """A pipeline whose first stage has files only for the second. They matter only in the user's own directory."""
    last, changes = stage("touch end", "end", receive=["a"]), {"end": ""}
    return pipeline(files, first, last, plain=(OK, changes), here=(error, changes))


def pipeline(files, *stages, **outcomes):
    return Case(files, {"stages": dict(zip("abc", stages))}, **outcomes)


CASES = {
    # ---- sending ----
    "exclude a name anywhere": excluding("*.key", "app/a.key app/conf/B.key common/c.key"),
    "exclude a path": excluding("app/*.key", "app/a.key"),
    "exclude a directory": excluding("./common/", "common/c.key common/d"),
    "exclude at the top": excluding("/conf", ""),
    "exclude a directory anywhere": excluding("conf/", "app/conf/B.key app/conf/[1]"),
    "exclude with escapes": excluding(r"\[1\]", "app/conf/[1]"),
    "exclude with a negation": excluding("[^d7]", "app/é"),
    "exclude with classes": excluding("[[:digit:][:upper:]]*", "app/7 app/conf/B.key"),
    "exclude by characters": excluding("app/?", "app/7 app/é"),
    "exclude by bytes": excluding("app/??", "app/é"),
    "exclude a repository": excluding(".git", ".git/conf"),
    "exclude within a repository": excluding(".git/c*", ".git/conf"),
    **{"exclude " + one: excluding(one, REFUSED) for one in ["**/*.key", "*.{key,pem}", "!main", "../app", ".", "/"]},
    "reserved names are left out": Case(TRASH, {"send": "app"}, sent="app/a"),
    "send the trash": Case(TRASH, {"send": "app/.zkq-trash"}, sent=REFUSED),
    "send the trash through a link": Case(TRASH, {"send": "link/secret"}, sent=REFUSED),
    "send an incomplete download": Case(TRASH, {"send": "app/.zkq-partial-1-2"}, sent=REFUSED),
    "a link stays a link": Case("touch a ../secret; ln -s ../secret link", {"send": "."}, sent="a"),
    "a named link is followed": Case("touch ../secret; ln -s ../secret link", {"send": [".", "link"]}, sent="link"),
    "a script would omit a hidden file": Case(
        "mkdir d; touch d/.rc; printf '#!/bin/sh\\n#ZKQ --send d\\n' >job; chmod +x job", script=["./job"], sent=REFUSED
    ),
    "the file of a member leads out": Case("ln -s /etc/passwd 1", {"send": "{}", "array": "1"}, sent=REFUSED),
    # ---- files that exist ----
    "new files": returning(
        "*",
        "mkdir -p d/e; echo 1 >d/e/a; echo 2 >x; chmod 700 x; ln -s x l; chmod 555 d",
        plain=(OK, {"d": "(555)", "d/e/a": "1", "x": "2 (700)", "l": "-> x"}),
    ),
    "unusual names": returning(
        ["??", "[[:digit:]]\\*"], "echo 1 >é; echo 2 >'1*'; echo 3 >$(printf 'a\\377')",
        plain=(OK, {"é": "1", "1*": "2", "a\udcff": "3"}),
    ),
    "an equal file": returning("*", "echo 1 >a; echo 2 >b", edit="echo 1 >a; chmod 600 a", plain=(OK, {"b": "2"})),
    "other contents": returning(
        "*", "echo 1 >a; echo 2 >b; echo 3 >c", edit="echo mine >b",
        plain=(Conflict, {}), forced=(OK, {"a": "1", "b": "2", "c": "3"}),
    ),
    "other permissions": returning(
        "a", "echo 1 >a", edit="echo 1 >a; chmod 755 a", plain=(Conflict, {}), forced=(OK, {"a": "1"})
    ),
    "a replaced file becomes no more readable": returning(
        "*", "echo 1 | tee a b c; chmod 775 a; chmod 664 b", edit="touch a b c; chmod 600 a; chmod 664 b; chmod 400 c",
        plain=(Conflict, {}), forced=(OK, {"a": "1 (711)", "b": "1 (664)", "c": "1 (600)"}),
    ),
    "other types": returning(
        "*", "mkdir d; touch a d/x l p z", edit="mkdir a; touch d; ln -s gone l; mkfifo p", plain=(Conflict, {"z": ""})
    ),
    "a link replaces a file or a link": returning(
        "*", "touch a; ln -s a b; ln -s a c", edit="touch b; ln -s gone c",
        plain=(Conflict, {}), forced=(OK, {"a": "", "b": "-> a", "c": "-> a"}),
    ),
    # ---- sent files ----
    "an input that the task has changed": in_place(
        "echo 1 >a", "echo 2 >>a", plain=(Conflict, {}), forced=(OK, {"a": "1 2"})
    ),
    "an edited input": in_place(
        "echo old >notes", "echo 1 >count", edit="echo mine >notes",
        plain=(Conflict, {"count": "1"}), command={"here": (OK, {"count": "1"})},
    ),
    "an edited input in a named directory": Case(
        "mkdir d; echo old >d/a", {"send": "d", "returns": "d"}, "true", edit="echo mine >d/a", plain=(Conflict, {})
    ),
    "an edited input that is named": Case(
        "echo old >a", {"send": "a", "returns": "./a"}, "true", edit="echo mine >a",
        plain=(Conflict, {}), forced=(OK, {"a": "old"}),
    ),
    "an edited input that the task has touched": in_place(
        "echo old >a", "touch a", edit="echo mine >a", plain=(Conflict, {})
    ),
    "an input with a new mode": in_place(
        "echo 1 >a", "chmod 755 a", plain=(Conflict, {}), forced=(OK, {"a": "1 (755)"})
    ),
    "an input that you have made executable": in_place("echo 1 >a", "true", edit="chmod 755 a", plain=(OK, {})),
    "a removed input": in_place("echo 1 >a", "true", edit="rm a", plain=(OK, {"a": "1"})),
    "a deleted input": in_place("echo 1 >a", "mv a b", plain=(Conflict, {})),
    "a deleted input that you have removed": in_place("echo 1 >a", "mv a b", edit="rm a", plain=(OK, {"b": "1"})),
    "deleted directories and bytecode": in_place(
        "mkdir d __pycache__; touch __pycache__/m.pyc", "rm -r *; touch b", plain=(OK, {"b": ""})
    ),
    "a deleted input whose directory is a file": in_place(
        "mkdir d; touch d/a", "rm -r d", edit="rm -r d; touch d", plain=(Conflict, {})
    ),
    "an emptied input": in_place("echo 1 >a", ": >a", plain=(Conflict, {}), forced=(OK, {"a": ""})),
    "an emptied hard link": in_place("echo 1 >a; ln a b", ": >a; touch c", plain=(Conflict, {})),
    "a hard link that becomes a symbolic one": in_place("echo 1 >a; ln a b", "ln -sf b a", plain=(Conflict, {})),
    # ---- failures ----
    "a failed task": returning("*", "echo 1 >log; false", plain=(TaskFailed, {"log": "1"})),
    "a failed task without files": Case(script="false", plain=(TaskFailed, {})),
    "a failed task replaces nothing": returning(
        "*", ": >a; echo 1 >log; false", edit="echo good >a", plain=(Conflict, {"log": "1"})
    ),
    "a failed task has deleted an input": in_place("echo 1 >a", "mv a b; false", plain=(Conflict, {"b": "1"})),
    "a pattern without a match": returning(["a", "b"], "echo 1 >a", plain=(OutputIncomplete, {"a": "1"})),
    # ---- exclusions, which limit only the write-back ----
    "an excluded output": Case(
        "mkdir out; touch out/keep", {"send": ".", "exclude": "*.o", "returns": "out"}, "echo 1 >out/a.o",
        plain=(OK, {"out/a.o": "1"}),
    ),
    # ---- trust ----
    "protected files": returning(
        ".", "mkdir -p a/.git b; touch .profile a/.git/config a/.rc b/.GIT; ln -s . top; ln -s .profile p",
        plain=(Invalid, {"a/.rc": ""}),
    ),
    "protected files that are in place": returning(".", "touch .rc a", edit="touch .rc", plain=(OK, {"a": ""})),
    "protected files with trust": returning(
        ".", "mkdir .git; touch .git/config; ln -s . top", trust=True, plain=(OK, {".git/config": "", "top": "-> ."})
    ),
    "a hidden file of a script": returning(
        "out", "mkdir out; touch out/a out/.rc", options={"script_returns": 1}, trust=True,
        plain=(Invalid, {"out/a": ""}),
    ),
    "a hidden file of a script that is in place": returning(
        "out", "mkdir out; touch out/a out/.rc", options={"script_returns": 1}, edit="mkdir out; touch out/.rc",
        plain=(OK, {"out/a": ""}),
    ),
    "a hidden file of a script that is excluded": returning(
        "out", "mkdir out; touch out/a out/.rc", options={"script_returns": 1, "exclude": ".*"},
        plain=(Invalid, {"out/a": ""}), command={"here": (OK, {"out/a": ""})},
    ),
    "a hidden input that a script returns": Case(
        "mkdir out; touch out/.rc", {"send": "out", "returns": "out", "script_returns": 1}, "touch out/a",
        edit="rm out/.rc", plain=(OK, {"out/a": ""}),
    ),
    "links that lead out": returning(
        "*", "touch a; ln -s /etc l; ln -s l/passwd b; ln -s ../a n; ln -s own/x o; ln -s a y; ln -s y z",
        edit="ln -s /tmp own", trust=True, plain=(Invalid, {"a": "", "y": "-> a", "z": "-> y"}),
    ),
    "a link to an unrequested file": returning("l", "ln -s other l", plain=(Invalid, {})),
    "a link to an unrequested file with trust": returning("l", "ln -s a l", trust=True, plain=(OK, {"l": "-> a"})),
    "a link to the trash": returning("l", "ln -s .zkq-trash/a l", trust=True, plain=(Invalid, {})),
    "a local link": returning("out", "mkdir out; touch out/a", edit="mkdir d; ln -s d out", plain=(Conflict, {})),
    "a named local link with trust": returning(
        "out", "mkdir out; touch out/a; ln -s a out/l; ln -s ../out/a out/m", edit="mkdir d; ln -s d out", trust=True,
        plain=(Invalid, {"d/a": "", "d/l": "-> a"}),
    ),
    "a local link that a wildcard matches": returning(
        "o*", "mkdir out; touch out/a", edit="mkdir d; ln -s d out", trust=True, plain=(Conflict, {})
    ),
    "a broken local link": returning(
        "out", "mkdir out; touch out/a", edit="ln -s d out", trust=True, plain=(Conflict, {})
    ),
    "a local link to the trash": returning(
        "link/new", "mkdir link; touch link/new", edit=TRASH, trust=True, plain=(Conflict, {})
    ),
    "nothing is emptied through a link": Case(
        "mkdir d; echo 1 >d/a; ln -s d out", {"send": "out", "returns": "out"}, ": >out/a", trust=True,
        plain=(Conflict, {}),
    ),
    # ---- jobs ----
    "an array": returning(
        "out", "mkdir out; echo {} >out/{}; echo 0 >out/all", options={"array": "1-9"},
        plain=(OK, {"out/all": "0", **{f"out/{index}": str(index) for index in range(1, 10)}}),
    ),
    "each member is refused separately": returning(
        "*", "echo {} | tee a{} b{}", options={"array": "1-2"}, edit="touch a1",
        plain=(Conflict, {"a2": "2", "b2": "2"}), forced=(OK, {"a1": "1", "b1": "1", "a2": "2", "b2": "2"}),
    ),
    "members that disagree": returning("a", "echo {} >a", options={"array": "1-2"}, plain=(Invalid, {})),
    "the newest version": Case(
        "echo 0 >a", {"send": "a", "returns": ".", "array": "1-3"}, "test {} != 2 || echo 2 >a",
        plain=(Conflict, {}), forced=(OK, {"a": "2"}),
    ),
    "a failed member": returning(
        "{}", "echo {} >{}; test {} = 1", options={"array": "1-2"}, plain=(TaskFailed, {"1": "1"})
    ),
    "the input of a failed job": Case(
        "echo 0 >a", {"send": "a", "returns": "a", "array": "1-2"}, "echo {} >a; test {} = 1",
        plain=(Conflict, {}), command={"forced": (TaskFailed, {"a": "1"})},
    ),
    "a stage deletes a file that was not sent": pipeline(
        "echo mine >m", stage("touch m", ".", write_back=False), stage("mv m end", ".", receive=["a"]),
        plain=(OK, {"end": ""}),
    ),
    "a stage deletes a copy of your file": pipeline(
        "touch m", stage("touch m", "m"), stage("mv m end", ".", receive=["a"]), plain=(Conflict, {})
    ),
    # ---- files that are only passed on ----
    "a new file for a later stage": passing_on("", stage("touch m", "m"), OK),
    "an edit for a later stage": passing_on("echo 0 >m", stage("echo 1 >m", "m", send="m"), OutputIncomplete),
    "a deletion for a later stage": passing_on("touch m", stage("rm m", ".", send="m"), OutputIncomplete),
    "an old output of a stage": passing_on("mkdir d; touch d/m", stage("mkdir d; echo 1 >d/m", "d/*"), OutputIncomplete),
    "an old output that the command has written": dataclasses.replace(
        passing_on("zkq run -q --return m -- touch m", stage("echo 1 >m", "m"), OutputIncomplete),
        command={"here": (OK, {"end": ""})},
    ),
    "an equal output of a stage": passing_on("mkdir d; touch d/m; chmod 600 d/m", stage("mkdir d; touch d/m", "d"), OK),
    "an edit without write-back": passing_on("touch m", stage("echo 1 >m", "m", send="m", write_back=False), OK),
    "bytecode of a stage": passing_on(
        "mkdir __pycache__; touch __pycache__/m.pyc", stage("echo 1 >__pycache__/m.pyc", ".", send="__pycache__"), OK
    ),
    "an excluded file of a stage": passing_on("touch m.o s", stage("echo 1 >m.o", ".", send="s", exclude="*.o"), OK),
    "an excluded file that a stage requests": passing_on(
        "touch m.o s", stage("echo 1 >m.o", "m.o", send="s", exclude="*.o"), OutputIncomplete
    ),
    "an input that a stage has only touched": dataclasses.replace(
        passing_on("touch m n", stage("touch m", ".", send=["m", "n"]), OK), edit="echo mine | tee m n"
    ),
    "an edit that the last stage continues": pipeline(
        "echo 0 >m", stage("echo 1 >>m", "m", send="m"), stage("echo 2 >>m", "m", receive=["a"]),
        plain=(Conflict, {}), forced=(OK, {"m": "0 1 2"}),
    ),
    "an edit that a later stage undoes": pipeline(
        "echo 0 >m", stage("echo 1 >m", "m", send="m"), stage("echo 0 >m", "m", receive=["a"]),
        stage("touch end", "end", receive=["b"]), plain=(OK, {"end": ""}),
    ),
}  # fmt: skip


class Command:
    """The zkq program."""

    def submit(self, case):
        options, operands = (
            dict(case.options),
            ["--shell", case.script] if isinstance(case.script, str) else case.script,
        )
        if "stages" in options:
            Path("job.yaml").write_text(
                json.dumps({"stages": options.pop("stages")}).replace("write_back", "write-back")
            )
            operands = ["job.yaml"]
        elif options.pop("script_returns", None):
            Path("../job.sh").write_text(f"#!/bin/sh\n#ZKQ --return {options.pop('returns')}\n{case.script}\n")
            operands = ["../job.sh"]
        words = [
            f"--{name.replace('returns', 'return')}={value}"
            for name, values in options.items()
            for value in (values if isinstance(values, list) else [values])
        ]
        return self._run("submit", *words, *operands).stdout.decode().strip() or None

    def check_download(self, id, force, trust, error):
        done = self._run("get", *["--force"] * force, *["--trust-file"] * trust, id)
        assert done.returncode in ([0] if error is OK else [1, 74]), done.stderr

    @staticmethod
    def _run(*arguments):
        return subprocess.run(["zkq", *arguments], capture_output=True, stdin=subprocess.DEVNULL)


class Python:
    def __init__(self, client):
        self._client, self._graph = client, None

    def submit(self, case):
        options = dict(case.options)
        try:
            if "stages" in options:
                self._graph = self._client.graph([{"label": name, **one} for name, one in options["stages"].items()])
                return self._graph.id
            if "array" in options:
                return self._client.array(case.script, options.pop("array"), shell=True, **options).id
            return self._client.submit(case.script, shell=isinstance(case.script, str), **options).id
        except Invalid:
            return None

    def check_download(self, id, force, trust, error):
        task = self._graph or self._client.task(id)  # a task from submit() would be trusted
        if error is OK:
            task.download(force=force, trust=trust)
        else:
            pytest.raises(error, task.download, force=force, trust=trust)


def describe_tree():
    """Return the words of each file and the target of each link, and each mode that is not the default one."""
    tree = {}
    for path in Path().rglob("*"):
        if path.is_symlink():
            words = ["->", os.readlink(path)]
        else:
            mode = path.stat().st_mode & 0o777
            words = path.read_text().split() if path.is_file() else []
            words += [] if mode == (0o755 if path.is_dir() else 0o644) else [f"({mode:o})"]
        if words or not path.is_dir():
            tree[str(path)] = " ".join(words)
    return tree


def shell(command):
    subprocess.run(command, shell=True, check=True)


@pytest.fixture(scope="session")
def clients(cluster):
    with zkq.Client() as direct, zkq.Client(cluster.url) as remote:
        yield {"libzkq": direct, "http": remote}


def list_runs():
    """Both transports share the rules, so they take turns unless the slow tests run."""
    for index, title in enumerate(CASES):
        first, second = ("libzkq", "http") if index % 2 else ("http", "libzkq")
        yield from [(title, "command"), (title, first), pytest.param(title, second, marks=pytest.mark.slow)]


@pytest.mark.parametrize("title, way", list_runs())
def test_case(clients, way, title, tmp_path, monkeypatch, request):
    request.addfinalizer(lambda mask=os.umask(0o022): os.umask(mask))
    case, user = CASES[title], Command() if way == "command" else Python(clients[way])
    (tmp_path / "here").mkdir()
    monkeypatch.chdir(tmp_path / "here")
    shell(case.files)
    id = user.submit(case)
    assert (id is None) == (case.sent == REFUSED)
    if id is None:
        return
    task = clients["libzkq"].task(id).wait()
    if case.sent:
        assert set(os.fsdecode(task.output()).split()) == set(case.sent.split())
        return
    shell(f"set -e; {case.edit or ':'}; cp -a . ../plain; cp -a . ../forced")
    forced = case.forced or case.plain
    outcomes = {"plain": case.plain, "forced": forced, "here": case.here or forced}
    for place, (error, changes) in {**outcomes, **(case.command if way == "command" else {})}.items():
        monkeypatch.chdir(tmp_path / place)
        before = describe_tree()
        user.check_download(id, place != "plain", case.trust, error)
        assert describe_tree() == {**before, **changes}, place
