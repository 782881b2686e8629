# SPDX-License-Identifier: Apache-2.0
"""Property: a sequence of separate commands in one directory loses no line of the user or of a task.

test_local_retry.py repeats one piece of work. Here, each command is new, and may receive the files of the one before
it. Tasks and the user only append unique lines, or move them to another file. The reference is a ledger of these lines.
A line in the trash is not lost, and a task may replace a file that an earlier one has created; see zkq-files(7).
"""
import itertools
import unittest

from harness import randomized
from harness.randomized import Wrong, strategies as st
from harness.stories import Cluster
from harness.userdir import TRASH

ADVICE = {"input": "do not send the file", "result": "zkq get"}
# The user edits the log in most chains, and no collection may be refused.
REFUSED_MAX = 0.8
FORMS = {"task": [], "array": ["--array=1"]}


class Directory:
    """The user's directory, with the ledger of all lines that it has ever had."""

    def __init__(self, trial):
        self.trial, self.path = trial, trial.directory / "local"
        self.lines = ("line%d" % number for number in itertools.count())
        self.ledger = set()
        (self.path / "in").mkdir(parents=True)

    def read(self, pattern):
        return [line for path in sorted(self.path.glob(pattern)) if path.is_file() for line in path.read_text().split()]

    def append(self, name):
        line = next(self.lines)
        with open(self.path / name, "a", encoding="utf-8") as file:
            print(line, file=file)
        self.ledger.add(line)

    def zkq(self, *arguments, cwd=None):
        """Runs a script that cannot fail. Returns None, or what zkq has refused: a key of ADVICE."""
        done = self.trial.zkq(*arguments, cwd=cwd or self.path, env={"ZKQ_LAST": str(self.trial.directory / "last")})
        found = set(self.read("**/*"))
        if self.ledger - found:
            raise Wrong("a line was lost", self.ledger - found)
        self.ledger = found
        if done.returncode == 0:
            return None
        for refusal, advice in ADVICE.items():
            if advice in done.stderr:
                return refusal
        raise Wrong("a command has failed without naming the next step")


def chains():
    link = st.fixed_dictionaries(
        {
            "form": st.sampled_from(list(FORMS)),
            "sends": st.booleans(),
            "appends": st.booleans(),
            "return": st.sampled_from([".", "log"]),
            "follows": st.booleans(),
            "user_edits": st.sampled_from([False, False, True]),
        }
    )
    return st.fixed_dictionaries(
        {
            "origin": st.sampled_from(["user", "task", "elsewhere"]),
            "first": link,
            "links": st.lists(link, min_size=1, max_size=4),
        }
    )


def run_chain(trial, case):
    """Each task receives the log from the one before it, and the user may append to the local log after any of them."""
    directory = Directory(trial)
    directory.append("in/data")
    elsewhere = trial.directory / "elsewhere"
    elsewhere.mkdir()
    trial.note("origin: " + case["origin"])
    if case["origin"] == "user":
        directory.append("log")
    first = dict(case["first"], appends=True, sends=case["origin"] == "user")
    links = [first, *case["links"][:-1], dict(case["links"][-1], follows=True)]
    wanted, is_edited = directory.read("log"), False

    for link in links:
        is_foreign = link is first and case["origin"] == "elsewhere"
        words = ["run"] if link["follows"] else ["submit", "--wait"]
        words += FORMS[link["form"]] + ["--send=."] * link["sends"] + ["--receive=last"] * (link is not first)
        script = "true"
        if link["appends"]:
            wanted.append(next(directory.lines))
            script = "echo %s >>log" % wanted[-1]
        refusal = directory.zkq(
            *words, "--return=" + link["return"], "--shell", script, cwd=elsewhere if is_foreign else None
        )
        if refusal:
            if not is_edited:
                raise Wrong("ordinary work was refused")
            trial.refused("the user and a task have changed the same file")
            if refusal == "input":
                return  # the task has not run, so the next has nothing to receive
        elif (
            link["follows"] and not is_foreign and [line for line in directory.read("log") if line in wanted] != wanted
        ):
            raise Wrong("the log lacks the lines of a task", wanted, directory.read("log"))
        if link["user_edits"]:
            directory.append("log")
            is_edited = True


def collections():
    day = st.fixed_dictionaries(
        {
            "form": st.sampled_from(list(FORMS)),
            "arrivals": st.integers(0, 2),
            "sends_archive": st.booleans(),
            "removal": st.sampled_from(["rm $f", ": >$f"]),
            "extension": st.sampled_from([None, "--send=archive", "--receive=last"]),
        }
    )
    return st.lists(day, min_size=2, max_size=4)


def run_collection(trial, days):
    """Each day, a task moves the lines of new files to an archive, which the user may forget to send."""
    directory = Directory(trial)
    directory.append("in/first")
    wanted, created = [], []
    for number, day in enumerate(days):
        for arrival in range(day["arrivals"]):
            directory.append("in/%d.%d" % (number, arrival))
        run = ["run", *FORMS[day["form"]]]
        script = "for f in $(find in -type f); do cat $f; %s; done >>archive" % day["removal"]
        sends_archive = day["sends_archive"] and number > 0
        if not sends_archive and directory.read("in/*") and wanted == created:
            directory.ledger -= set(wanted) - set(directory.read(TRASH + "/**/*"))
        wanted = wanted * sends_archive + directory.read("in/*")
        if directory.zkq(*run, *["--send=archive"] * sends_archive, "--send=in", "--return=.", "--shell", script):
            raise Wrong("ordinary work was refused")
        if not sends_archive:
            created = list(wanted)
        if day["extension"]:
            trial.note("extension with " + day["extension"])
            wanted.append(next(directory.lines))
            directory.zkq(*run, day["extension"], "--return=archive", "--shell", "echo %s >>archive" % wanted[-1])
            if not sends_archive and day["extension"] == "--receive=last":
                created = list(wanted)
        if sorted(directory.read("archive")) != sorted(wanted) or directory.read("in/*"):
            raise Wrong(
                "the archive does not have each line once", wanted, directory.read("archive"), directory.read("in/*")
            )


@randomized.needs_hypothesis
class Sequences(unittest.TestCase):
    def check(self, cases, run_case):
        with Cluster() as cluster:
            cluster.log_level = "warning"
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1).store(extra=["--log-level=info"])
            randomized.check(cluster, cases, run_case, cases=10, all_cases=100, refused_max=REFUSED_MAX)

    def test_chain_of_receivers(self):
        self.check(chains(), run_chain)

    def test_archive_of_removed_input(self):
        self.check(collections(), run_collection)
