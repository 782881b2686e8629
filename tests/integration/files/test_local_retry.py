# SPDX-License-Identifier: Apache-2.0
"""Property: work that fails, is corrected and is retried leaves the files of one local run.

test_local_run.py varies the files of one run, and definitions/test_fresh_runs.py the corrections. This module combines
write-back with corrections. Its commands edit, move and compress their input, and are not idempotent. The reference is
one local run of the corrected work in a directory that has the original input and the user's edits, and that zkq has
never touched. After a success, the next round starts from the present files.

The work is such that the contract of zkq-files(7) prescribes the files of that run, as far as the patterns return them.
Whatever the exit status, a file that is missing or has been emptied must be in the trash.
"""
import fnmatch
import gzip
import itertools
import json
import os
import re
import shlex
import shutil
import subprocess
import unittest

from harness import randomized
from harness.randomized import Wrong, strategies as st
from harness.stories import Cluster
from harness.userdir import TRASH, read_trash

# What a command does to its item $f, whose base name is $n. Those of REMOVALS come last.
EDITS = {
    "append": "echo again >>$f",
    "replace": 'sed -i "s/^/>/" $f',
    "clean": "if grep -q NA $f; then sed -i /NA/d $f; fi",
    "touch": "touch $f",
    "chmod": "[ ! -e settings ] || chmod 644 settings",
    "convert": "mkdir -p out; sort $f >out/$n.txt",
    "copy": "mkdir -p out; cp -p $f out/$n.copy.txt",
    "beside": "sort -r $f >$f.txt",
    "cache": "mkdir -p cache; echo $n >cache/last",
}
REMOVALS = {
    "compress": "gzip -nf $f",
    "rename": "mv $f $f.old",
    "archive": "mkdir -p done; mv $f done/",
    "bundle": "mkdir -p out; gzip -nc $f >out/$n.gz; rm $f",
    "collect": "mkdir -p done; cat $f >>done/$n; rm $f",
    "hide": "mkdir -p cache; mv $f cache/",
    "rotate": "mkdir -p done; cp $f done/; : >$f",
    "delete": "rm $f",
}
WORK = """#!/bin/sh -e
for f; do
	n=${f##*/}
	if grep -q broken $f || [ -e %(flags)s/$n ] || [ $n = "%(bug)s" ]; then exit 3; fi
	%(operations)s
done
"""
REPORT = """#!/bin/sh -e
if grep -qs broken settings in/stray || [ -e %(flags)s/report ]; then exit 3; fi
mkdir -p out
{ cat settings; find in -type f | sort | xargs -r cksum; } >out/report
"""
PATTERNS = [["."], ["."], ["in"], ["*"], ["in/*"], ["in/*.csv"], ["{}"], ["{}*"], ["out"], ["in", "out"], ["out/*"]]
CAUSES = ["input", "input", "machine", "script", "settings", "stray"]
ITEMS = 3
REFUSED_MAX = 0.3


def cases():
    failure = st.fixed_dictionaries(
        {
            "cause": st.sampled_from(CAUSES),
            "item": st.integers(0, ITEMS - 1),
            "follows": st.sampled_from([True, True, False]),
            "cleans": st.booleans(),
            "keeps": st.booleans(),
            "rereads": st.booleans(),
            "also_edits": st.sampled_from([None] * 10 + ["input", "output"]),
        }
    )
    return st.fixed_dictionaries(
        {
            "form": st.sampled_from(["array", "array", "pipeline", "pipeline", "task"]),
            "send": st.sampled_from(["{}", "{}", "in", "."]),
            "report_send": st.sampled_from(["settings", "."]),
            "excludes_out": st.booleans(),
            "has_old_output": st.booleans(),
            "edits": st.lists(st.sampled_from(list(EDITS)), min_size=1, max_size=3, unique=True),
            "removal": st.sampled_from([None] * 10 + list(REMOVALS)),
            "return": st.sampled_from(PATTERNS),
            "passed": st.sampled_from([["."], ["."], ["*"], ["in"], ["in/*"]]),
            "rounds": st.lists(
                st.lists(failure, max_size=2, unique_by=lambda one: one["item"]), min_size=1, max_size=2
            ),
            "first_failure": st.none() | failure,
            "repeats_by_retry": st.booleans(),
            "gives_up": st.sampled_from([None, None, "follow", "apply"]),
        }
    )


def read_files(top):
    files = {}
    for path in top.rglob("*"):
        if path.is_file() and TRASH not in path.parts:
            data = path.read_bytes()
            files[str(path.relative_to(top))] = (gzip.decompress(data) if path.suffix == ".gz" else data).decode()
    return files


def find_words(text):
    return set(re.findall(r"word\d+;", text))


def matches(name, patterns):
    """As in the shell, where a directory stands for its contents."""
    parts = name.split("/")
    return any(
        pattern == "." or len(parts) > pattern.count("/") and all(map(fnmatch.fnmatchcase, parts, pattern.split("/")))
        for pattern in patterns
    )


class Round:
    """One piece of work, from its submission to its success."""

    def __init__(self, trial, case, failures, words):
        self.trial, self.case, self.words = trial, case, words
        self.local, self.original, self.flags = (trial.directory / name for name in ("local", "original", "flags"))
        self.form = case["form"]
        self.items = ["in/%d.csv" % number for number in range(ITEMS)]
        self.failures = list({self.find_target(one): one for one in failures}.values())
        self.send = "in" if self.form == "task" and case["send"] == "{}" else case["send"]
        self.patterns = [one if self.form == "array" else one.replace("{}", "in/*.csv") for one in case["return"]]
        self.edits = list(case["edits"])
        if any(one.startswith("out") for one in self.patterns) and "convert" not in self.edits:
            self.edits.append("convert")
        if self.form == "pipeline" and "cache" in self.edits:
            self.edits.remove("cache")  # the next stage could not choose among the versions
        self.excluded = ["cache"] + ["out"] * (
            case["excludes_out"] and any(one.startswith("out") for one in self.patterns)
        )
        self.late_edits = {}  # of files that a successful member has read or written: name, text
        self.has_cleaned = False  # the user has removed the outputs before a retry
        self.stored_outputs = set()  # those of them that the job still sends, because it was not read again
        self.has_kept_results = False  # although a correction has changed their members
        self.has_outdated_result = False  # the user has chosen to go on with an old version of the input

    def zkq(self, *arguments):
        return self.trial.zkq(*arguments, cwd=self.local, env={"ZKQ_LAST": str(self.trial.directory / "last")})

    # ---- the user ----

    def write(self, name, text):
        for top in self.local, self.original:
            (top / name).parent.mkdir(exist_ok=True)
            (top / name).write_text(text)
            (top / name).chmod(0o755 if name.endswith(".sh") else 0o644)

    def write_data(self, name, extra=""):
        text = "word%d;\n%s" % (next(self.words), extra)
        self.write(name, text)
        return text

    def write_script(self, bug=""):
        operations = [EDITS[one] for one in self.edits] + [REMOVALS.get(self.case["removal"], ":")]
        self.write("work.sh", WORK % {"flags": self.flags, "bug": bug, "operations": "\n\t".join(operations)})

    def prepare(self):
        shutil.rmtree(self.original, ignore_errors=True)
        shutil.rmtree(self.local / TRASH, ignore_errors=True)
        shutil.copytree(self.local, self.original)
        for number, item in enumerate(self.items):
            if not (self.local / item).exists():
                self.write_data(item, "NA\n" * (number % 2))
            if self.case["has_old_output"]:
                self.write("out/%d.csv.txt" % number, "yesterday\n")
        self.write_data("settings")
        self.write_script()
        self.write("report.sh", REPORT % {"flags": self.flags})
        self.write("list", "".join(item + "\n" for item in self.items))
        passed = self.case["passed"][0]
        # The last stage leaves out some changes on purpose, unless it has a wider pattern than the first.
        returns_all = self.patterns == ["."] or passed not in self.patterns and matches(passed, self.patterns)
        self.write(
            "p.yaml",
            "---\n"
            + json.dumps(
                {
                    "exclude": self.excluded,
                    "stages": {
                        "work": {
                            "each": "list",
                            "send": self.send,
                            "command": ["./work.sh", "{}"],
                            "return": self.case["passed"],
                            **({} if returns_all else {"write-back": False}),
                        },
                        "report": {
                            "receive": "work",
                            "send": self.case["report_send"],
                            "command": ["./report.sh"],
                            "return": self.patterns,
                        },
                    },
                }
            ),
        )
        for failure in self.failures:
            self.set_broken(failure, True)

    def find_target(self, failure):
        """Returns the file that causes a failure."""
        if failure["cause"] == "script":
            return "work.sh"
        if failure["cause"] == "settings" and self.form == "pipeline":
            return "settings"
        if failure["cause"] == "stray" and self.form == "pipeline" and self.case["report_send"] == ".":
            return "in/stray"
        if failure["cause"] == "machine":
            return self.flags / (
                "report" if self.form == "pipeline" and failure["item"] == 0 else "%d.csv" % failure["item"]
            )
        return self.items[failure["item"]]

    def set_broken(self, failure, is_broken):
        target = self.find_target(failure)
        if failure["cause"] == "machine":
            (target.touch if is_broken else target.unlink)()
        elif target == "in/stray" and not is_broken:
            for top in self.local, self.original:
                (top / target).unlink()
        elif target == "work.sh":
            self.write_script("%d.csv" % failure["item"] if is_broken else "")
        else:
            self.write_data(target, "broken\n" * is_broken)

    def find_successful(self):
        return [number for number in range(ITEMS) if all(one["item"] != number for one in self.failures)]

    def submit(self, follows):
        options = [
            "--send=" + self.send,
            *("--return=" + one for one in self.patterns),
            *("--exclude=" + one for one in self.excluded),
        ]
        words = {
            "pipeline": ["p.yaml"],
            "array": [*options, "--each=list", "./work.sh", "{}"],
            "task": [*options, "./work.sh", *self.items],
        }[self.form]
        return self.zkq(*(["run"] if follows else ["submit", "--wait"]), *words)

    def retry(self, failed, failure, follows):
        """Corrects a failure, and pastes the commands that zkq proposes."""
        self.set_broken(failure, False)
        rereads = failure["cause"] != "machine" or failure["rereads"]
        if failure["cleans"] and "convert" in self.edits and not self.late_edits:
            self.has_cleaned = True
            self.stored_outputs |= {"out/" + path.name for path in self.original.glob("out/*.txt")}
            for top in self.local, self.original:
                for path in top.glob("out/*.txt"):
                    path.unlink()
        if rereads:
            self.stored_outputs.clear()
        if failure["also_edits"]:
            name = {"input": "in/%d.csv", "output": "out/%d.csv.txt"}[failure["also_edits"]] % self.find_successful()[0]
            self.late_edits[name] = self.write_data(name)
            self.trial.note("edit of a successful member's " + failure["also_edits"])
        words = ["retry", *["--reread"] * rereads, "--follow" if follows else "--wait", "last"]
        if follows and self.form != "task":
            words = shlex.split(re.findall(r": zkq (retry .*)", failed.stderr)[rereads])
        done = self.zkq(*words)
        removed = re.search("you have changed or removed (.*) since", done.stderr)
        if removed and set(removed[1].split(", ")) <= self.stored_outputs:
            self.trial.note("removed outputs are sent as submitted")
            done = self.zkq(*shlex.split(re.search("to use the stored version: zkq (.*)", done.stderr)[1]))
        purpose = "to keep its old results" if failure["keeps"] else "to run that work again"
        if proposal := re.search(purpose + ": zkq (.*)", done.stderr):
            if (
                self.send == "{}"
                and failure["cause"] in ("input", "machine")
                and not self.late_edits
                and len(self.failures) == 1
            ):
                raise Wrong("a member counts as changed, although the user has changed none of its files")
            self.trial.note(purpose)
            done = self.zkq(*shlex.split(proposal[1]))
            if "use --rerun-changed in place of" in done.stderr and (failure["cause"] == "stray" or self.has_cleaned):
                self.trial.note("a removed file prevents keeping results")
                done = self.zkq(*shlex.split(proposal[1].replace("--keep-results", "--rerun-changed")))
            if "was made from another version" in done.stderr and ("chmod" in self.edits or self.late_edits):
                self.trial.note("a kept stage has touched a corrected file")
                done = self.zkq("retry", "--rerun-changed", "--follow" if follows else "--wait", "last")
            self.has_kept_results |= failure["keeps"]
        self.has_outdated_result |= bool(self.late_edits) and (not rereads or bool(proposal) and failure["keeps"])
        return done

    def give_up(self, failure):
        """Gives up the failed member of an array. The reference is then a local run for the other items."""
        self.trial.note("given up, with " + self.case["gives_up"])
        removed = self.remove_files_of_member(failure) if failure["cleans"] else []
        del self.items[failure["item"]]
        words = ["retry", "--skip=[%d]" % (failure["item"] + 1), *["--as-submitted"] * bool(removed), "last"]
        if self.case["gives_up"] == "follow":
            return self.check_missing(self.zkq(*words, "--follow"), removed)
        self.zkq(*words, "--wait")
        return self.check_missing(self.zkq("get", "--apply", "last"), removed)

    def remove_files_of_member(self, failure):
        """Removes the old output of a failed member, and its input if that is damaged. Returns their names."""
        names = ["out/%d.csv.txt" % failure["item"]] + [self.items[failure["item"]]] * (failure["cause"] == "input")
        names = [name for name in names if (self.original / name).exists()]
        for top, name in itertools.product([self.local, self.original], names):
            self.trial.note("removal beside a given-up member")
            (top / name).unlink()
        return names

    def check_missing(self, done, removed):
        """The command fails if it leaves out a removed file that a member has returned without writing it. Apart from
        that, its files must be those of a success, so this returns it as one."""
        sent = [name for name in removed if matches(name, [self.send]) and not matches(name, self.excluded)]
        missing = sorted(name for name in sent if self.is_requested(name))
        message = re.search(r"not restored: ([^;]*);", done.stderr)
        if not message and done.returncode != 0:
            return done
        if sorted(message[1].split(", ") if message else []) != missing or missing and done.returncode == 0:
            raise Wrong("the files that were not restored are not reported", missing)
        if message and "are incomplete" not in done.stderr:
            done.returncode = 0
        return done

    def repair_given_up(self, failure):
        """Corrects the member that was given up, and runs it after all. The reference again covers all items."""
        self.items.insert(failure["item"], "in/%d.csv" % failure["item"])
        self.set_broken(failure, False)
        files = read_files(self.local)
        done = self.zkq("retry", "--rerun-changed", "--follow", "last")
        # A refusal is justified only if it names a file that the first write-back has really changed or removed.
        changed = {name for name, _ in files.items() ^ read_files(self.original).items()}
        has_changed_file = any("has already changed %s," % name in done.stderr for name in changed)
        has_lost_item = any(item not in files and "cannot read " + item in done.stderr for item in self.items)
        if not has_changed_file and not has_lost_item:
            self.trial.note("a given-up member runs after all")
            self.check_end(done)
        elif done.returncode == 0 or read_files(self.local) != files:
            raise Wrong("a refused retry has succeeded or has changed files")
        else:
            self.trial.refused("the other members have already changed or removed a sent file")

    # ---- the reference ----

    def run_locally(self):
        """Sets the files before and after a local run."""
        copy = self.trial.directory / "reference"
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(self.original, copy)
        for path in copy.rglob("*"):
            os.utime(path, (0, 0))
        # A task cannot append to a file that it was not sent, so its own file replaces that one (rule 5).
        if self.case["removal"] == "collect" and self.send != ".":
            for item in self.items:
                (copy / "done" / os.path.basename(item)).unlink(missing_ok=True)
        subprocess.run(["./work.sh", *self.items], cwd=copy, check=True, env=self.trial.cluster.environment)
        if self.form == "pipeline":
            subprocess.run(["./report.sh"], cwd=copy, check=True, env=self.trial.cluster.environment)
        self.before, self.after = read_files(self.original), read_files(copy)
        self.changed = {name for name in {*self.before, *self.after} if self.before.get(name) != self.after.get(name)}
        self.written = {name for name in self.after if (copy / name).stat().st_mtime > 0}

    def is_requested(self, name):
        patterns = [one.replace("{}", item) for one in self.patterns for item in self.items]
        is_passed = self.form != "pipeline" or name == "out/report" or matches(name, self.case["passed"])
        return matches(name, patterns) and is_passed and not matches(name, ["cache"])

    def find_missing(self):
        """Returns the removed outputs that a member has returned as they were sent."""
        sends = [self.send] + [self.case["report_send"]] * (self.form == "pipeline")
        patterns = [one.replace("{}", item) for one in self.patterns for item in self.items]
        return [
            name
            for name in self.stored_outputs
            if "." in sends and matches(name, patterns) and not matches(name, self.excluded)
            if not (name in self.written and self.is_requested(name))
        ]

    def find_excuse(self, stderr):
        """Returns why the work need not end with status 0, or None."""
        if any(name in self.changed | self.written and self.is_requested(name) for name in self.late_edits):
            return "the user and the task have changed the same file"
        if self.has_outdated_result:
            return "the user has gone on with a result from an older input"
        if self.has_kept_results and (self.has_cleaned or "chmod" in self.edits and self.form == "pipeline"):
            return "the user has kept a result that has touched a removed or corrected file"
        if self.find_missing():
            return "the user has removed a returned file that no task has written"
        if "is excluded, and so is every other written file" in stderr and self.writes_only_cache():
            return "all written files that a pattern matches are excluded"
        if self.has_unmatched_pattern():
            return "a pattern matches only files that the task has deleted"
        return None

    def writes_only_cache(self):
        """Whether "*" matches no other written file of some task. Each other file has its item's name in its own."""
        is_idle = [all(os.path.basename(item) not in name for name in self.written) for item in self.items]
        return "*" in self.patterns and "cache" in self.edits and (all if self.form == "task" else any)(is_idle)

    def has_unmatched_pattern(self):
        for item in self.items:
            if item in self.after:
                continue
            # The member has its own new files, and the other items if it was sent those.
            names = [name for name in self.after if name.startswith(item) and name in self.changed | self.written]
            if self.send != "{}":
                names += [name for name in self.before if name != item and (self.form != "task" or name in self.after)]
            patterns = self.case["passed"] if self.form == "pipeline" else self.patterns
            if any(
                one.startswith(("in/", "{}")) and not any(matches(name, [one.replace("{}", item)]) for name in names)
                for one in patterns
            ):
                return True
        # "in/*" passes on the files of the directory, so the last stage lacks the directory itself if it is empty.
        has_directory = self.case["passed"] != ["in/*"] or self.case["report_send"] == "."
        return self.form == "pipeline" and any(
            (one.startswith("in/") or one == "in" and not has_directory)
            and not any(matches(name, [one]) for name in self.after)
            for one in self.patterns
        )

    # ---- the comparison ----

    def follow_advice(self, messages):
        """Returns the files that the first proposed download delivers, or None without a proposal."""
        advice = re.search(r"zkq (get --directory=DIR [^\s']*)", messages)
        if not advice:
            return None
        target = self.trial.directory / "advice"
        shutil.rmtree(target, ignore_errors=True)
        target.mkdir()
        fetched = self.zkq(*advice[1].replace("DIR", str(target)).split())
        if "DIR/{}" in fetched.stderr:
            fetched = self.zkq(*advice[1].replace("DIR", str(target / "{}")).split())
        if fetched.returncode != 0 and not re.search("did not succeed|not all of its files", fetched.stderr):
            raise Wrong("a proposed download fails")
        return read_files(target)

    def check_failure(self, done, has_followed):
        """The user must be able to correct the input, and to get the results that exist."""
        if done.returncode == 0:
            raise Wrong("a failure was not reported")
        found, original = read_files(self.local), read_files(self.original)
        for name, text in original.items():
            if (
                name not in found
                or found[name] != text
                and not name.endswith((".txt", ".gz", ".old"))
                and not name.startswith("done/")
            ):
                raise Wrong("unfinished work has changed its input", name)
        if not has_followed or self.form != "array" or self.late_edits or self.case["removal"]:
            return
        fetched = self.follow_advice("".join(re.findall(".*can expire.*", done.stderr)))
        output = "out/%d.csv.txt" % self.find_successful()[0]
        if "convert" in self.edits and self.is_requested(output):
            words = find_words(original[self.items[self.find_successful()[0]]])
            if words <= find_words(found.get(output, "")):
                self.trial.note("a result arrives before the job has succeeded")
            elif all(one.startswith("out") for one in self.patterns) and (self.send != "." or "out" in self.excluded):
                raise Wrong("a result that changes no input has not arrived", output)
            elif not any(name.endswith(output) and words <= find_words(text) for name, text in (fetched or {}).items()):
                raise Wrong("a result has neither arrived, nor does a proposed command fetch it", output)

    def check_nothing_is_lost(self, found):
        trash = read_trash(self.local)
        for name, text in self.before.items():
            path = self.local / name
            if name not in found and name in self.after:
                raise Wrong("a file was deleted that a local run keeps", name)
            if (
                text
                and not (path.exists() and path.stat().st_size)
                and (name, (self.original / name).read_bytes()) not in trash
            ):
                raise Wrong("write-back has destroyed contents that scp would have left", name)

    def check_end(self, done):
        self.run_locally()
        found, excuse = read_files(self.local), self.find_excuse(done.stderr)
        self.check_nothing_is_lost(found)
        if done.returncode != 0:
            if not excuse:
                raise Wrong("ordinary work was refused")
            self.trial.refused(excuse)
            self.follow_advice(done.stderr)
        if self.has_outdated_result:
            return
        for name in {*found, *self.before, *self.after}:
            wanted = [self.after.get(name) if self.is_requested(name) else self.before.get(name)]
            if done.returncode != 0:
                wanted.append(self.before.get(name))
            if found.get(name) not in wanted:
                raise Wrong("a file differs from that of a local run", name, wanted, found.get(name))

    def run(self, repeats_by_retry):
        """Returns whether the work has succeeded."""
        self.prepare()
        follows = [one["follows"] for one in self.failures] + [True]
        if repeats_by_retry:
            self.trial.note("repeat after a success")
            done = self.zkq("retry", "--from=work", "--follow" if follows[0] else "--wait", "last")
        else:
            done = self.submit(follows[0])
        for number, failure in enumerate(self.failures):
            self.trial.note("failure of the " + failure["cause"])
            self.check_failure(done, follows[number])
            if self.case["gives_up"] and self.form == "array" and len(self.failures) == 1:
                done = self.give_up(failure)
                self.check_end(done)
                if done.returncode == 0:
                    self.repair_given_up(failure)
                return False  # after a refusal, the next round would start from unfinished work
            done = self.retry(done, failure, follows[number + 1])
        self.check_end(done)
        return done.returncode == 0


def run_case(trial, case):
    for name in "local", "flags":
        (trial.directory / name).mkdir()
    trial.note(case["form"])
    words = itertools.count()
    for number, failures in enumerate(case["rounds"]):
        if number == 0 and not failures and case["first_failure"]:
            failures = [case["first_failure"]]
        if number > 0:
            trial.note("second round")
        if not Round(trial, case, failures, words).run(
            number > 0 and case["form"] == "pipeline" and case["repeats_by_retry"]
        ):
            break


@randomized.needs_hypothesis
class LocalRetry(unittest.TestCase):
    @staticmethod
    def start(cluster):
        cluster.log_level = "warning"
        cluster.environment["LC_ALL"] = "C"
        cluster.dispatcher("d1")
        cluster.worker("w1", ITEMS)
        cluster.ready(1)

    def check(self, has_store):
        with Cluster() as cluster:
            self.start(cluster)
            if has_store:
                cluster.store(extra=["--log-level=info"])
            randomized.check(cluster, cases(), run_case, cases=10, all_cases=500, refused_max=REFUSED_MAX)

    def test_with_store(self):
        self.check(True)

    def test_without_store(self):
        self.check(False)

    def test_member_writes_only_excluded_files(self):
        """One random case in several hundred meets this rule."""
        case = {
            "form": "array",
            "send": "{}",
            "report_send": "settings",
            "excludes_out": False,
            "has_old_output": False,
            "edits": ["cache"],
            "removal": None,
            "return": ["*"],
            "passed": ["."],
            "rounds": [[]],
            "first_failure": None,
            "repeats_by_retry": False,
            "gives_up": None,
        }
        with Cluster() as cluster:
            self.start(cluster)
            trial = randomized.Trial(cluster, 0)
            run_case(trial, case)
            self.assertEqual(trial.refusals, ["all written files that a pattern matches are excluded"])

    def test_last_stage_returns_removed_outputs(self):
        """Few random cases remove an output that only the last stage has, as a sent file."""
        failure = {"cause": "machine", "item": 0, "follows": True, "cleans": True, "keeps": False, "also_edits": None}
        case = {
            "form": "pipeline",
            "send": "{}",
            "report_send": ".",
            "has_old_output": True,
            "edits": ["append"],
            "removal": None,
            "passed": ["in"],
            "first_failure": None,
            "repeats_by_retry": False,
            "gives_up": None,
        }
        variants = itertools.product([False, True], [False, True], [["out"], ["."]])
        with Cluster() as cluster:
            self.start(cluster)
            for number, (rereads, excludes_out, patterns) in enumerate(variants):
                rounds = [[{**failure, "rereads": rereads}]]
                trial = randomized.Trial(cluster, number)
                run_case(trial, {**case, "rounds": rounds, "excludes_out": excludes_out, "return": patterns})
