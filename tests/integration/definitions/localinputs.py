# SPDX-License-Identifier: Apache-2.0
"""The cases of test_fresh_runs.py about the options that read something local.

A case submits work or sets a schedule, and then corrects it several times, with edits in between. Each execution writes
what it has seen to a ledger. The reference is a model: the options of all command lines, applied to the present files.
A second directory has files of the same names, whose contents no task may ever see.

A retry must not ignore an edit of a file that was read from its directory, or of a variable that an earlier retry has
set. The case continues with one of the commands that the refusal proposes.
"""
import collections
import contextlib
import re
import shlex

from definitions import taskfields
from harness.randomized import Wrong, strategies as st

WORK = """input=$(cat) sent=$(cat "${ZKQ_SCRATCH:-/nonexistent}"/*.dat 2>/dev/null || true)
echo %(version)s item=${1-} A=${A-} B=${B-} C=${C-} H=${H-} input=$input sent= $sent >>%(top)s/ledger
[ -e %(top)s/fixed ] || exit 65
"""
FILES = {
    "env-file": ["a.env", "b.env"],
    "stdin": ["a.txt", "b.txt"],
    "each": ["a.list", "b.list"],
    "send": ["a.dat", "b.dat"],
}
NAMES = ["job.sh", *(name for names in FILES.values() for name in names)]
SPELLINGS = {
    "plain": "%(name)s",
    "dot": "./%(name)s",
    "absolute": "%(top)s/own/%(name)s",
    "detour": "../own/%(name)s",
    "link": "%(name)s.link",
    "outside": "../%(name)s",
    "pipe": "/dev/stdin",
}
KEPT = {"env-file": "variables", "stdin": "standard input", "each": "items"}
PIPELINE = "stages: {only: {command: ./job.sh, env: {A: stage}%s}}\n"


def draw_case(draw):
    def one_of(values):
        return draw(st.sampled_from(list(values)))

    def draw_options(names, most):
        options = {}
        for option in draw(st.lists(st.sampled_from(names), max_size=most, unique=True)):
            if option in FILES:
                has_pipe = any(spelling == "pipe" for _, spelling in options.values())
                spellings = [one for one in SPELLINGS if one != "pipe" or not has_pipe]
                options[option] = one_of(FILES[option]), one_of(["plain"] if option == "send" else spellings)
            else:
                options[option] = one_of("AC"), None
        return options

    command = one_of(["script", "script", "plain", "pipeline", "pipeline with input"])
    way = one_of(["Inputs of retries", "Inputs of retries", "Inputs of cron set"])
    names = ["env-file", "stdin", *["here"] * (way == "Inputs of retries"), "env", "send"]  # a schedule refuses --here
    first = draw_options(names + ["each"] * (command in ("script", "plain")), 5)
    names += ["each"] * ("each" in first)
    if command == "plain" and not first.keys() - {"env"}:
        names = ["env-file", "stdin", "env"]  # such a task records no command line to which files could be added
    steps = [
        {
            "edits": [name for name in NAMES if draw(st.booleans())],
            "options": draw_options(names, one_of([0, 1, 2])),
            "rereads": draw(st.booleans()),
            "place": one_of(["own", "own", "own", "other", "other", "http"]),
        }
        for _ in range(one_of([2, 3, 4]))
    ]
    return {
        "way": way,
        "command": command,
        "options": first,
        "steps": steps,
    }


class Comparison:
    """Runs one case."""

    def __init__(self, interfaces, trial, case):
        self.api, self.trial, self.case, self.top = interfaces, trial, case, trial.directory
        self.schedule = "i%d" % trial.number if case["way"] == "Inputs of cron set" else None
        self.versions = collections.Counter()  # of the local files
        self.number, self.id = 0, None  # of the latest command line, and its task
        self.paths = {}  # by option, or by name for sent files: (name, spelling)
        self.contents = {}  # what the definition has for each of them
        self.variables, self.inherited = {}, {}  # of --env and --here
        self.has_stage_input = case["command"] == "pipeline with input"
        self.has_moved = False  # a command in the other directory has named files
        self.has_origin = case["command"] != "plain" or bool(case["options"].keys() - {"env"})
        self.recorded = {}  # the paths at the last time that all files were read
        self.added = set()  # the options whose files a retry has added since then
        self.known, self.known_place = set(), None  # the keys of the files whose edits a retry in that place notices
        self.is_corrected = False  # a retry has set A with --env
        self.accepted = None  # the place, the flags and the --reread of the latest accepted command
        if case["command"] != "plain":
            self.paths["script"] = "job.sh", "plain"

    # ---- the model ----

    def label(self, name):
        return "%s.%d" % (name, self.versions[name])

    def text(self, name, label):
        if name == "job.sh":
            return "#!/bin/sh\n" + WORK % {"version": label, "top": self.top}
        if name.endswith(".env"):
            return "A=%s\n" % label + "B=%s\n" % label * (label[-1] in "03")
        return "%s-1\n%s-2\n" % (label, label) if name.endswith(".list") else label + "\n"

    def environment(self):
        return dict.fromkeys("AC" if self.number % 2 else "ACH", "shell.%d" % self.number)

    def apply(self, options, rereads):
        for option, (name, spelling) in options.items():
            if option in FILES:
                key = name if option == "send" else option
                self.paths[key], self.contents[key] = (name, spelling), self.label(name)
        if "env-file" in options:
            self.variables.pop("A", None)
            self.is_corrected = False
        if "env" in options:
            self.variables[options["env"][0]] = self.environment()["A"]
            self.is_corrected |= options["env"][0] == "A" and self.number > 0 and not self.schedule
        if "here" in options:
            self.inherited = self.environment()
        if "stdin" in options and self.number and not self.schedule:
            self.has_stage_input = False
        if rereads:
            self.contents.update(
                {key: self.label(name) for key, (name, spelling) in self.paths.items() if spelling != "pipe"}
            )
        if rereads and self.has_origin:
            self.added -= options.keys()
            self.recorded.update({key: value for key, value in self.paths.items() if key not in self.added})
        else:
            self.added |= options.keys() & FILES.keys()

    def update_known(self, options, rereads, place):
        """Call this after apply()."""
        files = {key for key, (_, spelling) in self.paths.items() if spelling != "pipe"}
        if rereads and self.has_origin:
            self.known, self.known_place = files, place
        elif files & options.keys() and place != self.known_place:
            self.known, self.known_place = files & options.keys(), place
        else:
            self.known = (self.known | options.keys()) & files

    def list_edited(self, options, place):
        """Returns the names of the files whose edits a retry without --reread would ignore."""
        keys = self.known - options.keys() if place == self.known_place else []
        return {self.paths[key][0] for key in keys if self.contents[key] != self.label(self.paths[key][0])}

    def hides_edit(self, options):
        """Whether a retry that reads the variables again would override a new value of A."""
        name, spelling = self.paths.get("env-file", (None, "pipe"))
        is_given = "env-file" in options or options.get("env") == ("A", None)
        is_edited = spelling != "pipe" and self.contents["env-file"] != self.label(name)
        return self.has_origin and self.is_corrected and is_edited and not is_given

    def must_reread(self, options, place):
        """Only --stdin and --env-file may leave the other files as they were, and only if those cannot be read."""
        if options.keys() - {"env", "stdin", "env-file"}:
            return True
        is_outside = any(spelling == "outside" for key, (_, spelling) in self.recorded.items() if key not in options)
        return self.has_origin and place == "own" and not self.has_moved and not is_outside

    def expected(self):
        contents, variables = self.contents, dict(self.inherited)
        if self.case["command"].startswith("pipeline"):
            variables["A"] = "stage"
        if "env-file" in contents:
            variables.update(line.split("=") for line in self.text(".env", contents["env-file"]).split())
        variables.update(self.variables)
        words = ["%s=%s" % (name, variables.get(name, "")) for name in "ABCH"]
        words += ["input=" + ("stage" if self.has_stage_input else contents.get("stdin", "")), "sent="]
        words += [contents[name] for name in FILES["send"] if name in contents]
        items = self.text(".list", contents["each"]).split() if "each" in contents else [""]
        return [" ".join([contents.get("script", "plain"), "item=" + item, *words]) for item in items]

    # ---- zkq ----

    def write(self):
        for place in "own", "other", ".":
            directory = self.top / place
            directory.mkdir(exist_ok=True)
            (directory / "p.yaml").write_text(
                PIPELINE % (", stdin-text: stage" * self.case["command"].endswith("input"))
            )
            for name in NAMES:
                (directory / name).write_text(self.text(name, "private" if place == "other" else self.label(name)))
                with contextlib.suppress(FileExistsError):
                    (directory / (name + ".link")).symlink_to(name)

    def operands(self):
        plain = ["sh", "-c", WORK % {"version": "plain", "top": self.top}, "sh"]
        return {"script": ["./job.sh"], "plain": plain}.get(self.case["command"], ["p.yaml"])

    def as_word(self, option, name, spelling):
        if option in FILES:
            return "--%s=%s" % (option, SPELLINGS[spelling] % {"name": name, "top": self.top})
        return "--here" if option == "here" else "--env=" + name

    def zkq(self, command, options, operands, place):
        words = [self.as_word(option, *value) for option, value in options.items()]
        piped = "".join(self.text(name, self.label(name)) for name, spelling in options.values() if spelling == "pipe")
        return self.trial.zkq(
            *command, *words, *operands, cwd=self.top / place, env=self.environment(), text=piped or None
        )

    def correct(self, options, rereads, place, flags=()):
        """Runs a correction, and follows its refusals, which may add to the options. Returns the accepted command."""
        if self.schedule:
            command, operands = ["cron", "set", self.schedule, "--nice=%d" % self.number], self.operands() * rereads
        else:
            command, operands = ["retry", *["--reread"] * rereads], [self.id]
        done = self.zkq([*command, *flags], options, operands, place)
        if done.returncode == 0:
            self.has_moved |= place == "other" and bool(options.keys() & FILES.keys())
            self.accepted = place, flags, rereads
            return done
        if "--as-submitted" in done.stderr:
            return self.answer_edited(done.stderr, options, rereads, place)
        if "--forget=env.A" in done.stderr and self.hides_edit(options):
            self.trial.refused("an earlier correction would hide an edit; chose one of the values")
            choice = re.findall(r": zkq retry (\S+)", done.stderr)[self.number % 2]
            return self.correct(options, rereads, place, [*flags, choice])
        if not rereads and not options.keys() - {"env"}:
            raise Wrong("a command that reads nothing was refused")
        stored = {key: value for key, value in self.paths.items() if key not in options}
        is_foreign = re.search(r"from this directory.*: '?--\S+=.*--trust-file", done.stderr)
        if is_foreign and place == "other":
            self.trial.refused("stored paths in another directory; repeated in that of the submission")
            return self.correct(options, rereads, "own", flags)
        is_outside = any(spelling == "outside" and "../" + name in done.stderr for name, spelling in stored.values())
        if (
            "--trust-file" in done.stderr
            and "--trust-file" not in flags
            and (self.has_moved if is_foreign else is_outside)
        ):
            self.trial.refused("a path is outside, or was given elsewhere; continued with --trust-file")
            return self.correct(options, rereads, place, [*flags, "--trust-file"])
        proposed = shlex.split(done.stderr.partition(" add: ")[2])
        again = {
            key: value for key, value in stored.items() if key in self.added and self.as_word(key, *value) in proposed
        }
        if not again or len(again) != len(proposed):
            raise Wrong("ordinary work was refused: " + taskfields.summarize(done.stderr))
        self.trial.refused("a file was added to a stored definition; named it again")
        options.update(again)
        return self.correct(options, rereads, "own", flags)

    def answer_edited(self, message, options, rereads, place):
        """Checks the refusal of a retry whose files have been edited, and runs one of its proposals."""
        named = re.search(r"changed or removed (.*) since", message)[1].split(", ")
        if rereads or {re.search(r"\w+\.\w+", path.rpartition("/")[2])[0] for path in named} != self.list_edited(
            options, place
        ):
            raise Wrong("a refusal does not name exactly the edited files", message)
        self.trial.refused("a stored file has changed; continued as proposed")
        proposals = re.findall(r": zkq retry (.*)", message)
        if len(proposals) != 2 and not self.has_moved:
            raise Wrong("a refusal does not propose a command for each choice", message)
        words = shlex.split(proposals[self.number % len(proposals)])
        options.update(
            {
                key: value
                for key, value in self.paths.items()
                if key in self.added and self.as_word(key, *value) in words
            }
        )
        flags = [word for word in words if word in ("--as-submitted", "--trust-file")]
        refusals = len(self.trial.refusals)
        done = self.correct(options, "--reread" in words, place, flags)
        if any("hide an edit" not in reason for reason in self.trial.refusals[refusals:]):
            raise Wrong("a proposed command was refused", message)
        return done

    def check(self, task_id):
        self.id = (
            self.api.client.call("schedule.run", name=self.schedule, queue="default")["id"]
            if self.schedule
            else task_id
        )
        ledger = self.top / "ledger"
        self.api.wait(self.id)
        seen = sorted(ledger.read_text().splitlines())
        ledger.unlink()
        if "private" in str(seen):
            raise Wrong("a stored path was read in another directory", seen)
        if seen != self.expected():
            raise Wrong("a task has seen other input than a fresh run", seen, self.expected())

    def run_step(self, step):
        options, rereads, place = dict(step["options"]), step["rereads"], step["place"]
        if place == "http" and not self.schedule:
            reply = self.api.http(self.trial, "POST", "/tasks/%s/retry" % self.id, {})
            self.known, self.known_place = set(), None
            self.check(reply.get("items", [reply])[0]["retried_as"])
            return
        # A relative path on the command line would mean a file of the other directory.
        if place == "http" or "send" in options or (self.schedule and rereads):
            place = "own"
        if place == "other":
            self.trial.note("another directory")
            options = {
                option: (name, "pipe" if spelling == "pipe" else "absolute")
                for option, (name, spelling) in options.items()
            }
        done = self.correct(options, rereads, place)
        place, flags, rereads = self.accepted
        says_old = "as they were submitted" in done.stderr
        if self.schedule:
            rereads = rereads or bool(options.keys() & FILES.keys())
        elif options.keys() - {"env"}:
            # Where zkq has the choice, all other files are new, or else all are old and it says so.
            rereads = rereads or self.must_reread(options, place) or not says_old
        if not rereads and "--as-submitted" not in flags and not self.schedule and self.list_edited(options, place):
            raise Wrong("a plain retry ignores a change")
        if rereads and self.hides_edit(options) and not set(flags) - {"--trust-file"}:
            raise Wrong("an earlier correction hides an edit")
        if "--forget=env.A" in flags:
            del self.variables["A"]
            self.is_corrected = False
        self.apply(options, rereads)
        self.update_known(options, rereads, place)
        self.check(done.stdout.strip())
        if self.paths and not (rereads or says_old or self.schedule):
            raise Wrong("a plain retry does not say that it uses the old files")
        for option, (_, spelling) in self.paths.items():
            if (
                rereads
                and spelling == "pipe"
                and option not in options
                and "earlier " + KEPT[option] not in done.stderr
            ):
                raise Wrong("the contents of a pipe were kept silently")

    def run_steps(self):
        self.write()
        command = ["cron", "set", self.schedule, "--at=" + taskfields.NEVER] if self.schedule else ["submit"]
        done = self.zkq(command, self.case["options"], self.operands(), "own")
        if done.returncode != 0:
            raise Wrong("the submission was refused")
        self.apply(self.case["options"], rereads=True)
        self.update_known({}, True, "own")
        self.check(done.stdout.strip())
        for self.number, step in enumerate(self.case["steps"], 1):
            self.versions.update(step["edits"])
            self.write()
            if self.number == len(self.case["steps"]):
                (self.top / "fixed").touch()
            self.run_step(step)

    def run(self):
        self.trial.note(self.case["way"])
        for line in self.case, *self.case["steps"]:
            for option, (_, spelling) in line["options"].items():
                self.trial.note("--" + option)
                if spelling:
                    self.trial.note(spelling + " path")
        try:
            self.run_steps()
        finally:
            if self.schedule:
                with contextlib.suppress(self.api.package.NotFound):
                    self.api.client.call("schedule.remove", name=self.schedule, queue="default")
