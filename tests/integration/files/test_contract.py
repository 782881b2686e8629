# SPDX-License-Identifier: Apache-2.0
"""Property: zkq leaves exactly the files, the trash and the exit status that the contract of zkq-files(7) prescribes.

The reference is contract.py. It predicts each refusal, so zkq may neither add one nor omit one. A story has perhaps
yesterday's run, then a run in which one task may fail, the user's edits, and a retry, a receiver or a download.

One invariant does not rely on the model: write-back destroys no contents that scp would have left.
"""
import json
import re
import subprocess
import unittest

from files import contract
from harness import randomized
from harness.randomized import Wrong, strategies as st
from harness.stories import Cluster
from harness.userdir import read_trash

INPUTS, OUTPUTS = ["in/a", "in/b", "in/c"], ["out/a", "out/b", "out/c"]
PATHS = INPUTS + OUTPUTS
# The model has no directories, so each is a file that every task creates if it is missing.
DIRECTORIES = dict.fromkeys(["in/.", "out/."], "directory")
# {0} and {1} are paths, and {2} is a unique word.
OPERATIONS = {
    "copy": "[ ! -e {0} ] || cat {0} >{1}",
    "make": "[ -e {1} ] || echo {2} >{1}",
    "append": "echo {2} >>{0}",
    "move": "[ ! -e {0} ] || mv {0} {1}",
    "remove": "rm -f {0}",
    "empty": "[ ! -e {0} ] || : >{0}",
    "blank": ": >{1}",
    "write": "echo {2} >{1}",
    "touch": "touch -c {0}",
    "collect": "[ ! -e {0} ] || {{ cat {0} >>{1}; rm {0}; }}",
    "total": "all=$(cat in/* 2>/dev/null || :); echo {2} $all >{1}",
}
# The sources of each task.
SHAPES = {
    "task": [[]],
    "parallel": [[], [], []],
    "pair": [[], [0]],
    "chain": [[], [0], [1]],
    "join": [[], [], [0, 1]],
    "fork": [[], [0], [0]],
}
RETRIES = {
    "retry": [],
    "rerun": ["--reread", "--rerun-changed"],
    "keep": ["--reread", "--keep-results"],
    "correct": ["--env=CORRECTED=1", "--keep-results"],
}
REFUSED_MAX = 0.3


def cases():
    paths = st.lists(st.sampled_from(PATHS), min_size=2, max_size=2, unique=True)
    # None stands for the task's own input and output.
    operation = st.tuples(
        st.sampled_from(list(OPERATIONS)),
        st.sampled_from([True, True, False]).flatmap(lambda is_own: st.none() if is_own else paths),
    )
    task = st.fixed_dictionaries(
        {
            "operations": st.lists(operation, min_size=1, max_size=2),
            "send": st.sampled_from([["."], ["."], ["in"], ["in"], [], []]),
            "return": st.sampled_from([["."], ["."], ["."], ["in"], ["out"], ["in", "out"]]),
            "is_optional": st.sampled_from([False, False, True]),  # its sources are in receive-optional
            "is_marked": st.sampled_from([False, False, False, True]),
        }
    )
    return st.fixed_dictionaries(
        {
            "missing": st.sets(st.sampled_from(OUTPUTS + INPUTS[:1])).map(sorted),
            "shape": st.sampled_from(list(SHAPES)),
            "tasks": st.lists(task, min_size=3, max_size=3),
            "mode": st.sampled_from(["run", *RETRIES, "skip", "receive", "get"]),
            "yesterday": st.booleans(),
            "broken": st.integers(0, 2),
            "empty": st.sampled_from([None, None, None, "s0", "s1", "s2"]),  # the stage that has nothing to do today
            "follows": st.booleans(),
            "force": st.booleans(),
            "cleans": st.booleans(),  # the user removes all outputs before a retry
            "edits": st.lists(st.tuples(st.sampled_from(["append", "append", "remove", "move"]), paths), max_size=2),
        }
    )


def to_shell(operations):
    return "; ".join(["mkdir -p in out", *(OPERATIONS[kind].format(*words) for kind, *words in operations)])


def perform_one(tree, kind, source, target, word):
    text, line = tree.get(source), word + "\n"
    total = " ".join([word, *"".join(tree.get(path, "") for path in INPUTS).split()]) + "\n"
    writes = {
        "make": {} if target in tree else {target: line},
        "append": {source: (text or "") + line},
        "blank": {target: ""},
        "write": {target: line},
        "total": {target: total},
    }
    if text is not None:
        # Appending no bytes to an existing file does not touch it.
        appended = {target: tree.get(target, "") + text} if text or target not in tree else {}
        writes |= {
            "copy": {target: text},
            "move": {source: None, target: text},
            "remove": {source: None},
            "empty": {source: ""},
            "touch": {source: text},
            "collect": {source: None, **appended},
        }
    return writes.get(kind, {})


def perform(operations, tree):
    """Returns what the shell would write in a tree."""
    writes = {path: value for path, value in DIRECTORIES.items() if path not in tree}
    for operation in operations:
        writes |= perform_one(contract.without_deleted(tree | writes), *operation)
    return {path: text for path, text in writes.items() if text is not None or path in tree}


class Story:
    def __init__(self, trial, case):
        self.trial, self.case, self.local = trial, case, trial.directory / "local"
        self.model = contract.Directory(
            DIRECTORIES | {path: "old-%s\n" % path for path in PATHS if path not in case["missing"]}
        )
        self.edits = [(kind, *paths, "user%d" % number) for number, (kind, paths) in enumerate(case["edits"])]
        self.cleans = case["cleans"] and case["mode"] in ("retry", "keep", "skip")
        if self.cleans:
            self.edits += [("remove", path, path, "") for path in OUTPUTS]
        self.done, self.scripts, self.ids = {}, {}, {}
        self.tasks = [self.make_task(number, sources) for number, sources in enumerate(SHAPES[case["shape"]])]
        for name in "in", "out":
            (self.local / name).mkdir(parents=True)
        for path in set(PATHS) - set(case["missing"]):
            (self.local / path).write_text(self.model.files[path])

    def make_task(self, number, sources):
        spec, name = self.case["tasks"][number], "s%d" % number
        operations = [
            (kind, *(paths or (INPUTS[number], OUTPUTS[number])), "%s.%d" % (name, step))
            for step, (kind, paths) in enumerate(spec["operations"])
        ]
        broken = self.trial.directory / name
        # Within one tick of the kernel's clock, a worker cannot see that a file was rewritten with its old contents.
        tick = "touch t; until [ u -nt t ]; do touch u; done; rm t u"
        self.scripts[name] = "test ! -e %s; %s; %s" % (broken, tick, to_shell(operations))
        empty = self.trial.directory / ("empty-" + name)
        self.scripts[name] += "; test ! -e %s || exit 99" % empty
        returns = self.case["tasks"][0 if self.case["mode"] == "get" else number]["return"]

        def command(tree):
            if broken.exists():
                return None
            return contract.NOTHING_TO_DO if empty.exists() else perform(operations, tree)

        names = ["s%d" % source for source in sources]
        is_optional = bool(names) and spec["is_optional"] and self.case["mode"] != "receive"
        if is_optional:
            self.trial.note("receive-optional")
        is_marked = (
            spec["is_marked"] and number + 1 < len(SHAPES[self.case["shape"]]) and self.case["mode"] != "receive"
        )
        if is_marked:
            self.trial.note("write-back: false")
        return contract.Task(name, command, spec["send"], returns, names, is_optional, is_marked)

    def describe(self, tasks, edits=()):
        """Returns the arguments that submit the tasks. A command that precedes them stands in for the user."""
        editor = "(cd %s; %s)" % (self.local, to_shell(edits))
        if len(tasks) == 1:
            (task,) = tasks
            return [
                *("--send=" + path for path in task.send),
                *("--return=" + path for path in task.returns),
                *("--receive=" + self.ids[name] for name in task.receive),
                "--shell",
                editor + "; " + self.scripts[task.name],
            ]
        stages = {"user": {"shell": editor}} if edits else {}
        for task in tasks:
            fields = {
                "shell": self.scripts[task.name],
                "send": task.send,
                "return": task.returns,
                "receive-optional" if task.is_optional else "receive": task.receive,
                "after": ["user"] * bool(edits),
                "skip-on": 99 * (task.name == self.case["empty"]),
            }
            stages[task.name] = {key: value for key, value in fields.items() if value}
            if task.is_marked:
                stages[task.name]["write-back"] = False
        (self.local / "p.yaml").write_text("---\n" + json.dumps({"stages": stages}))
        return ["p.yaml"]

    def zkq(self, *arguments):
        return self.trial.zkq(*arguments, cwd=self.local, env={"ZKQ_LAST": str(self.trial.directory / "last")})

    def read(self):
        files = {str(path.relative_to(self.local)): path.read_text() for path in self.local.glob("[io]*/*")}
        return DIRECTORIES | files, [(path, data.decode()) for path, data in read_trash(self.local)]

    def edit(self):
        subprocess.run(["sh", "-ec", to_shell(self.edits)], cwd=self.local, check=True)
        self.model.edit(perform(self.edits, self.model.files))

    def check_nothing_is_destroyed(self, before, results):
        """scp replaces a file if a result has one of its name. Even that must not leave it empty without a copy."""
        files, trash = self.read()
        for path, text in before.items():
            is_returned = any(path in done.result and done.result[path].contents for done in results)
            if text and files.get(path) != text and not is_returned and (path, text) not in trash:
                raise Wrong("write-back has destroyed contents that scp would have left", path)

    def follow(self, arguments, tasks, edits=(), given_up=(), **options):
        """Runs a command that writes back, and returns its Outcome."""
        run = contract.Run(self.model, tasks, self.done, **options)
        run.give_up(given_up)
        outcomes = run.list_outcomes(perform(edits, self.model.files))
        ended = self.zkq(*arguments)
        self.check_nothing_is_destroyed(self.model.files, run.list_final())
        wanted = [(one.succeeds, one.directory.files, sorted(one.directory.trash)) for one in outcomes]
        found = (ended.returncode == 0, *self.read())
        if found not in wanted:
            kind = "the files or the trash differ" if found[0] == wanted[0][0] else "the exit status differs"
            raise Wrong(kind + " from the contract", found, wanted[0], outcomes[0].refusal)
        outcome = outcomes[wanted.index(found)]
        for path, _ in outcome.directory.trash[len(self.model.trash) :]:
            self.trial.note("trash")
            if path not in "".join(re.findall("moved .* to .zkq-trash/.*", ended.stderr)):
                raise Wrong("a file has moved to the trash without a message", path)
        if outcome.refusal:
            self.trial.refused(outcome.refusal)
        self.model = outcome.directory
        self.ids[tasks[0].name] = ended.stderr.partition("\n")[0].rpartition(" ")[2]
        return outcome

    def run(self, tasks, edits=()):
        return self.follow(["run", *self.describe(tasks, edits)], tasks, edits)

    def submit(self, tasks):
        """Runs tasks without a write-back. Returns their Run, or None if they are refused."""
        run = contract.Run(self.model, tasks, self.done)
        ended = self.zkq("submit", "--wait", *self.describe(tasks))
        if run.execute() != (ended.returncode == 0):
            raise Wrong("the exit status of a submission differs from the contract", run.refusal)
        self.ids[tasks[0].name] = ended.stdout.strip()
        return self.trial.refused(run.refusal) if run.refusal else run

    def start(self, tasks):
        """Returns whether the story can continue."""
        return not self.run(tasks).refusal if self.case["follows"] else self.submit(tasks) is not None

    def start_to_fail(self):
        """Like start(). There is nothing to retry if the broken stage is skipped because there is nothing to do."""
        return self.start(self.tasks) and self.zkq("wait", "last").returncode != 0

    def keep_stored(self, first):
        """Returns the options for a retry with the stored files, which must be refused if the user has changed one."""
        sent = contract.select(first, [path for task in self.tasks for path in task.send])
        changed = sorted(path for path, text in sent.items() if self.model.files.get(path) != text)
        ended = self.zkq("retry", "--dry-run", "last")
        named = ended.stderr.partition("you have changed or removed ")[2].partition(" since")[0]
        if named != ", ".join(changed):
            raise Wrong("a retry is not refused for exactly the changed files", named, changed)
        return ["--as-submitted"] * bool(changed)

    def play_retry(self):
        mode, first = self.case["mode"], dict(self.model.files)
        broken = self.trial.directory / self.tasks[self.case["broken"] % len(self.tasks)].name
        broken.touch()
        if not self.start_to_fail():
            return
        broken.unlink()
        self.edit()
        # A single task has no results to keep, and a plain command has no files to read again.
        options = RETRIES[mode] if len(self.tasks) > 1 else RETRIES[mode][: len(self.tasks[0].send)]
        if "--reread" not in options:
            options = options + self.keep_stored(first)
        self.follow(
            ["retry", "--follow", *options, "last"],
            self.tasks,
            stored=None if "--reread" in RETRIES[mode] else first,
            keeps="--keep-results" in RETRIES[mode],
            changes_all=mode == "correct",
        )

    def play_skip(self):
        """Gives up the broken stage, and those that need its files."""
        first, names = dict(self.model.files), [self.tasks[self.case["broken"] % len(self.tasks)].name]
        (self.trial.directory / names[0]).touch()
        if not self.start_to_fail() or len(self.tasks) == 1:
            return
        for task in self.tasks:
            names += [task.name] * bool(set(task.receive) & set(names) and not task.is_optional)
        self.edit()
        options = ["--skip=" + name for name in names] + self.keep_stored(first)
        self.follow(["retry", "--follow", *options, "last"], self.tasks, given_up=names, stored=first)

    def play_receive(self):
        if all(self.start([task]) for task in self.tasks[:-1]):
            self.edit()
            self.run(self.tasks[-1:])

    def play_get(self):
        run = self.submit(self.tasks)
        if run is None:
            return
        self.edit()
        writes, refusal = contract.get(run, self.model, self.case["force"])
        ended = self.zkq("get", *["--force"] * self.case["force"], "last")
        files, trash = self.read()
        if refusal:
            self.trial.refused(refusal)
            writes = {path: text for path, text in writes.items() if files.get(path) == text}
        if (ended.returncode == 0, files, trash) != (not refusal, self.model.files | writes, sorted(self.model.trash)):
            raise Wrong("get differs from the contract", files, self.model.files | writes, refusal)

    def play(self):
        if contract.undoes_mark(self.tasks):
            if "narrow the pattern" not in self.zkq("submit", *self.describe(self.tasks)).stderr:
                raise Wrong("a pipeline that would undo its write-back: false is not refused")
            # The story continues as the refusal proposes.
            self.trial.note("named as well")
            named = [".", "in", "out"]
            self.tasks = [task._replace(returns=named) if "." in task.returns else task for task in self.tasks]
        if self.case["yesterday"]:
            self.run(self.tasks)
            self.done.clear()
        if self.case["empty"] in self.scripts and len(self.tasks) > 1 and self.case["mode"] != "receive":
            self.trial.note("nothing to do")
            (self.trial.directory / ("empty-" + self.case["empty"])).touch()
        if self.case["mode"] == "run":
            self.run(self.tasks, self.edits)
        elif self.case["mode"] == "receive":
            self.play_receive()
        elif self.case["mode"] == "skip":
            self.play_skip()
        elif self.case["mode"] == "get":
            self.play_get()
        else:
            self.play_retry()


def run_case(trial, case):
    trial.note(case["mode"])
    trial.note(case["shape"])
    Story(trial, case).play()


def make_cleaning_case(shape, mode, empty, returns):
    """The user removes the outputs after s2 has failed. returns is that of s1, and the others return all outputs."""
    task = {"operations": [("make", None)], "send": ["."], "return": ["out"], "is_optional": True, "is_marked": False}
    case = {"shape": shape, "mode": mode, "empty": empty, "tasks": [task, {**task, "return": returns}, task]}
    return {**case, "missing": [], "yesterday": False, "broken": 2, "follows": True, "cleans": True, "edits": []}


def start_cluster(cluster):
    cluster.log_level = "warning"
    cluster.environment["LC_ALL"] = "C"
    cluster.dispatcher("d1")
    cluster.worker("w1", 3)
    cluster.ready(1).store(extra=["--log-level=info"])


class Contract(unittest.TestCase):
    def test_removals_beside_tasks_without_a_result(self):
        """Few random cases have these combinations."""
        rows = [
            (("parallel", "skip", None, ["out"]), [contract.MISSING]),
            (("parallel", "retry", "s1", ["out"]), [contract.MISSING]),
            (("join", "retry", "s1", ["."]), [contract.MISSING]),
            (("join", "retry", None, ["in"]), [contract.MISSING]),
        ]
        with Cluster() as cluster:
            start_cluster(cluster)
            for number, (arguments, refusals) in enumerate(rows):
                trial = randomized.Trial(cluster, number)
                run_case(trial, make_cleaning_case(*arguments))
                self.assertEqual(trial.refusals, refusals, arguments)

    @randomized.needs_hypothesis
    def test_stories(self):
        with Cluster() as cluster:
            start_cluster(cluster)
            randomized.check(cluster, cases(), run_case, cases=30, all_cases=1000, refused_max=REFUSED_MAX)
