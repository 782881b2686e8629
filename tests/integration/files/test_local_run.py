# SPDX-License-Identifier: Apache-2.0
"""Property: the contract of zkq-files(7) holds with links, directories, modes, times and exclusions.

The same command in a local copy of what is sent shows what a task sees and changes. Each member of a job, and the user
who edits files meanwhile, has a set of changes. If these sets do not overlap, zkq must succeed and leave all of the
changes, except as the details of the contract state. Otherwise it may refuse, and must keep the user's.

A worker passes the directory of one member on to the next, which must nevertheless see a fresh copy.
"""
import collections
import itertools
import json
import os
import pathlib
import random
import re
import shlex
import stat
import subprocess
import sys
import tempfile
import unittest

from harness import conditions, randomized
from harness.randomized import Wrong, strategies as st
from harness.stories import Cluster
from harness.userdir import TRASH, read_trash

REFUSED_MAX = 0.55
NOBODY = 65534
AS_NOBODY = ["setpriv", "--reuid=%d" % NOBODY, "--regid=%d" % NOBODY, "--clear-groups"]
OUTSIDE = "/nonexistent/outside"
NAMES = [
    "a.txt",
    "b.txt",
    "c",
    "d",
    "d/e",
    "d/f.txt",
    "d/e/g",
    "out",
    "out/1",
    "out/2",
    "out/s/3",
    ".env",
    ".git/HEAD",
    ".cache",
    "x y*é",
]
TEXTS = ["", "one", "two", "#![no_std]", "a longer text"]
OLD_TIMES = ["1000000000.1", "1000000000.900000001", "1200000000"]
RECENT_NS = 1500000000 * 10**9
# Each operation may fail, which changes nothing, or the same in every copy.
OPERATIONS = {
    "write": "parent {0}; printf %s {1} >{0}",
    "replace": "parent {0}; rm -rf {0}; printf %s {1} >{0}",
    "append": "printf %s {1} >>{0}",
    "disguise": "[ -f {0} ] && t=$(stat -Lc %.9Y {0}) && printf %s {1} >{0} && touch -d @$t {0}",
    "delete": "rm -rf {0}",
    "directory": "parent {0}; [ -d {0} ] || rm -f {0}; mkdir {0}",
    "rename": "[ -e {0} ] && parent {1} && mv -T {0} {1}",
    "link": "parent {0}; rm -rf {0}; ln -s {1} {0}",
    "up": "mkdir -p d && [ ! -L d ] && ln -s ../{0} d/up",
    "mode": "if [ -d {0} ]; then chmod {2} {0}; else chmod {1} {0}; fi",
    "time": "[ -f {0} ] && touch -d @{1} {0}",
    "large": 'parent {0}; cat "$LARGE" >{0}',
}
PRELUDE = 'umask 022; exec 2>/dev/null; parent() { case $1 in */*) [ -d "${1%/*}" ] || mkdir -p "${1%/*}"; esac; }; '
# What the command sees. The times of new files differ between two runs.
LISTING = (
    r"find . -mindepth 1 -type f ! -newermt @1500000000 -printf '%P %m %T@\n' -o -type l -printf '%P -> %l\n' "
    r"-o -printf '%P %y %m\n'; find . -type f -print0 | xargs -0r cksum"
)
# A pattern that matches nothing fails the task.
RETURNS = {
    (".",): ":",
    ("*",): "[ -L b ] || true >>b",
    ("out",): "[ -e out ] || [ -L out ] || mkdir out",
    ("out", "*.txt"): "[ -e out ] || [ -L out ] || mkdir out; [ -L a.txt ] || true >>a.txt",
}

# value is the contents or the target. time is None unless a command has set it.
Entry = collections.namedtuple("Entry", "type value mode time")


def cases(has_store):
    name, text = st.sampled_from(NAMES), st.sampled_from(TEXTS)
    write = st.tuples(st.just("write"), name, text)
    operation = st.one_of(
        write,
        st.tuples(st.sampled_from(["replace", "append", "disguise"]), name, text),
        st.tuples(st.just("delete"), name),
        st.tuples(st.just("directory"), name),
        st.tuples(st.just("rename"), name, name),
        st.tuples(st.just("link"), name, st.sampled_from(["a.txt", "d", "e", "missing", OUTSIDE]))
        | st.just(("up", "a.txt")),
        st.tuples(
            st.just("mode"), name, st.sampled_from(["600", "755", "444", "664"]), st.sampled_from(["700", "775", "555"])
        ),
        st.tuples(st.just("time"), name, st.sampled_from(OLD_TIMES)),
        *[st.tuples(st.just("large"), name)] * has_store,
    )
    step = st.fixed_dictionaries(
        {
            "form": st.sampled_from(["task", "task", "array", "each", "pipeline"]),
            "how": st.sampled_from(["run", "run", "run", "submit", "retry", "cron", "get", "apply"]),
            "send": st.sampled_from([".", ".", ".", "d", None]),
            "exclude": st.sampled_from([None] * 6 + ["b.txt", "out"]),
            "return": st.sampled_from([(".",), (".",), *RETURNS]),
            "commands": st.lists(st.lists(operation, min_size=1, max_size=5), min_size=2, max_size=3),
            "may_collide": st.sampled_from([False, False, True]),
            "edits": st.just([]) | st.lists(operation, max_size=2),
        }
    )
    return st.fixed_dictionaries(
        {
            "omitted": st.sets(name, max_size=8).map(sorted),
            "tree": st.lists(operation, max_size=6),
            "steps": st.one_of([st.lists(step, min_size=count, max_size=count) for count in (1, 1, 2)]),
            "umask": st.sampled_from([0o022, 0o022, 0o077]),
            "nobody": st.booleans(),
        }
    )


def to_shell(operations):
    return "".join("{ %s; }; " % OPERATIONS[kind].format(*map(shlex.quote, words)) for kind, *words in operations)


def abbreviate(data):
    return data if len(data) < 100 else hash(data)


def read_tree(top, prefix=""):
    tree = {}
    for item in os.scandir(top):
        info, name = item.stat(follow_symlinks=False), prefix + item.name
        if name == TRASH:
            continue
        if item.is_symlink():
            tree[name] = Entry("link", os.readlink(item), 0, None)
        elif item.is_dir():
            tree[name] = Entry("directory", None, stat.S_IMODE(info.st_mode), None)
            tree.update(read_tree(item, name + "/"))
        else:
            data = pathlib.Path(item).read_bytes()
            tree[name] = Entry(
                "file",
                abbreviate(data),
                stat.S_IMODE(info.st_mode),
                info.st_mtime_ns if info.st_mtime_ns < RECENT_NS else None,
            )
    return tree


def read_ctimes(top, tree):
    """Returns the change times of all but directories, as soon as a further change would get a later one."""
    times = {name: os.lstat(top / name).st_ctime_ns for name, entry in tree.items() if entry.type != "directory"}
    while top.stat().st_ctime_ns <= max(times.values(), default=0):
        os.utime(top)
    return times


def is_same(one, other):
    return (one and one[:3]) == (other and other[:3])


def has_data(entry):
    return bool(entry and entry.type == "file" and entry.value)


def is_read_only(directory):
    return bool(directory and directory.type == "directory" and not directory.mode & stat.S_IWUSR)


def find_changes(before, after):
    return {name: after.get(name) for name in {*before, *after} if not is_same(before.get(name), after.get(name))}


def is_below(name, top):
    return top == "." or (name + "/").startswith(top + "/")


def is_covered(name, patterns):
    top = name.partition("/")[0]
    return any(is_below(name, one) or "*" in one and top[0] != "." and top.endswith(one[1:]) for one in patterns)


def find_overlap(one, other):
    """Returns the names that two sets of changes change differently, and whether they might obstruct each other."""

    def obstructs(upper, lower):
        return any(
            name != top and is_below(name, top) and lower[name] and not (entry and entry.type == "directory")
            for top, entry in upper.items()
            for name in lower
        )

    different = [name for name in one if name in other and not is_same(one[name], other[name])]
    return different, bool(different) or obstructs(one, other) or obstructs(other, one)


class Step:
    """One use of zkq in the user's directory."""

    def __init__(self, trial, case, number):
        self.trial, self.umask, self.spec = trial, case["umask"], case["steps"][number]
        self.is_nobody = case["nobody"] and trial.cluster.has_nobody
        self.local, self.directory = trial.directory / "local", trial.directory / str(number)
        self.name = "case%d-%d" % (trial.number, number)
        self.form, self.how, self.send, self.patterns = (self.spec[key] for key in ("form", "how", "send", "return"))
        self.exclude = self.spec["exclude"] if self.send == "." and self.form != "each" else None
        self.copies = itertools.count()
        self.shell("mkdir -p local %d" % number, trial.directory)

    def shell(self, text, directory):
        text = "LARGE=%s/large; %s%s" % (self.trial.cluster.folder, PRELUDE, text)
        return subprocess.run(
            AS_NOBODY * self.is_nobody + ["sh", "-c", text],
            cwd=directory,
            check=False,
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            env=self.trial.cluster.environment,
        ).stdout

    def zkq(self, *arguments, text=None):
        command = AS_NOBODY * self.is_nobody + self.trial.cluster.program("zkq") + list(arguments)
        previous = os.umask(self.umask)
        try:
            return self.trial.run(
                command,
                cwd=self.local,
                text=text,
                env={"ZKQ_QUEUE": "nobody" if self.is_nobody else "default", "ZKQ_LAST": str(self.directory / "last")},
            )
        finally:
            os.umask(previous)

    # ---- the reference ----

    def copy(self, is_sent):
        """Returns a new copy of the local files that are sent, and of the directories above them."""
        copy = self.directory / ("copy%d" % next(self.copies))
        sent = [name for name in self.before if is_sent(name)]
        unsent = [name for name in self.before if not any(is_below(one, name) for one in sent)]
        self.shell("cp -a local {0}; rm -rf {0}/{1}".format(copy, TRASH), self.trial.directory)
        for name in sorted(unsent, reverse=True):
            parent = (copy / name).parent
            mode = parent.stat().st_mode
            parent.chmod(0o700)
            (os.rmdir if self.before[name].type == "directory" else os.unlink)(copy / name)
            parent.chmod(mode)
        return copy

    def is_excluded(self, name):
        return self.exclude in name.split("/")

    def is_requested(self, name):
        return is_covered(name, self.patterns) and (
            self.how == "get"
            or not self.is_excluded(name)
            or self.exclude in self.patterns
            and is_below(name, self.exclude)
        )

    def choose_operations(self):
        """Unless members may collide, each gets the operations on its own files."""
        commands, owners = self.spec["commands"], {}
        if self.form == "pipeline" or self.spec["may_collide"]:
            return commands
        return [
            [
                (kind, *words)
                for kind, *words in command
                if all(owners.setdefault(word.partition("/")[0], index) == index for word in words if word in NAMES)
            ]
            for index, command in enumerate(commands)
        ]

    def prepare(self):
        """Chooses the commands, and runs them in copies."""
        self.before = read_tree(self.local)
        self.commands = [to_shell(one) for one in self.choose_operations()]
        self.edits = to_shell(self.spec["edits"])
        # zkq follows a link that the command line names.
        if self.send == "d" and getattr(self.before.get("d"), "type", "link") == "link":
            self.send = None
        self.items = [name for name, entry in sorted(self.before.items()) if entry.type == "file" and "/" not in name]
        del self.items[len(self.commands) :]
        if self.form == "task" or self.form == "each" and not self.items:
            self.form, self.commands = "task", self.commands[:1]
        if self.form == "each":
            self.commands = [
                command + "echo changed >>%s; " % shlex.quote(item) for command, item in zip(self.commands, self.items)
            ]
        if self.how == "get" or self.how == "retry" and self.form in ("array", "each"):
            self.edits = ""
        self.edited = self.before
        if self.edits:
            copy = self.copy(lambda name: True)
            self.shell(self.edits, copy)
            self.edited = read_tree(copy)
        # The write-back likewise follows a link that a pattern names, even if the user creates it during the run.
        if any(getattr(tree.get("out"), "type", None) == "link" for tree in (self.before, self.edited)):
            self.patterns = (".",)
        # zkq refuses "*" after a stage that returns "." without a write-back, and proposes this pattern.
        if self.form == "pipeline" and self.patterns == ("*",):
            self.patterns = (".",)
        for index, command in enumerate(self.commands):
            is_returned = self.form != "pipeline" or index == len(self.commands) - 1
            self.commands[index] = "%s; %s%s; " % (LISTING, command, RETURNS[self.patterns] if is_returned else ":")
        self.members, self.listing = [], []  # for each member, what it was sent and what it has left
        self.written = []  # and the files that it has written to, even without a difference
        for index, command in enumerate(["".join(self.commands)] if self.form == "pipeline" else self.commands):
            top = self.items[index] if self.form == "each" else self.send
            copy = self.copy(lambda name: top and is_below(name, top) and not self.is_excluded(name))
            sent = read_tree(copy)
            ctimes = read_ctimes(copy, sent)
            self.listing += self.shell(command, copy).splitlines()
            left = read_tree(copy)
            self.members.append((sent, left))
            self.written.append(
                {
                    name: left[name]
                    for name, ctime in read_ctimes(copy, left).items()
                    if ctime != ctimes.get(name) and self.is_requested(name)
                }
            )

    # ---- zkq ----

    def write_scripts(self):
        """The member that starts first stands in for the user. The last one fails while the file "broken" exists."""
        edit = "[ ! -e {0}/broken ] && mkdir {0}/edited && (cd {1} && {2} :); ".format(
            self.directory, self.local, self.edits
        )
        for number, command in enumerate(self.commands, 1):
            check = "[ ! -e %s/broken ] || exit 3" % self.directory if number == len(self.commands) else ":"
            is_editor = self.edits and (self.form != "pipeline" or number == len(self.commands))
            (self.directory / str(number)).write_text(
                "LARGE=%s/large; %s%s%s%s\n"
                % (self.trial.cluster.folder, PRELUDE, edit if is_editor else "", command, check)
            )

    def make_options(self):
        options = ["--return=" + one for one in self.patterns]
        options += ["--send={}"] if self.form == "each" else ["--send=" + self.send] if self.send else []
        options += ["--exclude=" + self.exclude] if self.exclude else []
        script = "%s/%%s" % self.directory
        if self.form == "task":
            return options + ["sh", script % 1]
        if self.form == "array":
            return options + ["--array=1-%d%%1" % len(self.commands), "sh", script % "{}"]
        if self.form == "each":
            (self.directory / "items").write_text("".join(item + "\n" for item in self.items))
            return options + ["--each=" + script % "items", "-j1", "sh", script % "{#}", "{}"]
        stages = {"s%d" % number: {"command": ["sh", script % number]} for number in range(1, len(self.commands) + 1)}
        for earlier, later in itertools.pairwise(stages):
            stages[earlier]["return"], stages[later]["receive"] = ".", earlier
            if self.patterns != (".",):  # the last stage leaves out some changes on purpose
                stages[earlier]["write-back"] = False
        (self.directory / "p.yaml").write_text("---\n" + json.dumps({"stages": stages}))
        return options + ["--file=" + script % "p.yaml"]

    def require(self, done, code=0):
        if done.returncode != code:
            raise Wrong("ordinary work was refused")
        return done

    def execute(self):
        """Returns the CompletedProcess of the command that delivers the files."""
        self.write_scripts()
        options = self.make_options()
        if self.how == "run":
            return self.zkq("run", *options)
        if self.how == "submit":
            return self.zkq("submit", "-f", *options)
        if self.how == "cron":
            self.require(self.zkq("cron", "set", self.name, "--at=@yearly", *options))
            return self.zkq("cron", "run", "-f", self.name)
        if self.how == "get":
            self.require(self.zkq("submit", "--wait", *options))
            return self.zkq("get", "--trust-file", "--directory=%s/got" % self.directory, "last")
        if self.how == "apply":
            self.require(self.zkq("submit", "--wait", *options))
            return self.apply_twice()
        (self.directory / "broken").touch()
        if self.zkq("run", *options).returncode == 0:
            raise Wrong("a failure was not reported")
        if len(self.members) == 1 and read_tree(self.local) != self.before:
            raise Wrong("a task that failed has changed local files")
        (self.directory / "broken").unlink()
        return self.zkq("retry", "-f", "last")

    def apply_twice(self):
        done = self.zkq("get", "--apply", "last")
        tree = read_tree(self.local)
        if done.returncode == 0 and self.zkq("get", "--apply", "last").returncode != 0:
            raise Wrong("a repeated write-back was refused")
        if find_changes(tree, read_tree(self.local)):
            raise Wrong("a repeated write-back has changed files", find_changes(tree, read_tree(self.local)))
        return done

    # ---- the comparison ----

    def has_arrived(self, name, wanted, found, old):
        """Like is_same(), except that the local umask applies, and that a replaced file does not become more
        readable."""
        if not wanted or not found or wanted[:2] != found[:2]:
            return wanted == found
        if not old or old.type != wanted.type:
            return found.mode == wanted.mode & ~self.umask
        if wanted.type == "directory" and not any(name in sent for sent, _ in self.members):
            return found.mode == old.mode
        optional = wanted.mode & ~old.mode & 0o077
        return found.mode & ~optional == wanted.mode & ~optional and not found.mode & ~old.mode & 0o044

    def find_obstacle(self, sent, changes):
        """Returns why zkq may refuse the changes of a member, whatever the others do."""
        for name, entry in changes.items():
            old = None if name in sent else self.edited.get(name)
            if entry and old and old.type != entry.type and (old.type, entry.type) != ("file", "link"):
                return "a file that was not sent has another type"
            if (
                entry
                and entry.type != "directory"
                and any(one != name and is_below(one, name) and one not in sent for one in self.edited)
            ):
                return "a replaced directory has files that were not sent"
        if self.find_locked(sent, changes):
            return "a local directory is read-only, and the member's copy was not"
        return None

    def find_locked(self, sent, changes):
        """Returns the changes that must be refused because a local directory is not writable. The member has met no
        such obstacle if the directory was not sent, or if the user has made it read-only since."""
        locked = []
        for name, entry in changes.items():
            parent, old = os.path.dirname(name), self.edited.get(name)
            if not self.is_nobody or not is_read_only(self.edited.get(parent)) or is_read_only(sent.get(parent)):
                continue
            stays_directory = entry and old and entry.type == old.type == "directory"
            if not stays_directory and not is_same(entry, old):
                locked.append(name)
        return locked

    def check_nothing_is_destroyed(self, found):
        """Contents that a task was given may be replaced by those of a returned file. Others stay, or go to the trash.
        Each step has its own notes, so zkq does not know the outputs of an earlier one."""
        trash = {(name, abbreviate(data)) for name, data in read_trash(self.local)}
        for name, old in self.edited.items():
            was_given = any(name in sent and sent[name][:2] == old[:2] for sent, _ in self.members)
            versions = [old, *(left.get(name) for _, left in self.members if was_given and self.is_requested(name))]
            is_in_place = name in found and any(has_data(one) and one[:2] == found[name][:2] for one in versions)
            if has_data(old) and not is_in_place and (name, old.value) not in trash:
                raise Wrong("write-back has destroyed contents", name)

    def find_bad_link(self, changes, left):
        for name, entry in changes.items():
            tree, seen = {**self.edited, **left}, set()
            while entry and entry.type == "link" and name not in seen:
                seen.add(name)
                name = os.path.normpath(os.path.join(os.path.dirname(name), entry.value))
                if name.startswith(("/", "..")):
                    return "a new link would leave the directory"
                if not is_covered(name, self.patterns):
                    return "a new link leads to a file that is not returned"
                entry = tree.get(name)
        return None

    def follow_advice(self, done):
        """The command in the message must fetch what a member has left."""
        advice = re.search(r"'zkq (get [^']*)'", done.stderr)
        if not advice:
            raise Wrong("a refusal does not name the next step")
        words = [word.replace("DIR", "%s/advice" % self.directory) for word in shlex.split(advice[1])]
        fetched = self.zkq(*words)
        if fetched.returncode != 0 and not re.search("--trust-file|link", fetched.stderr):
            raise Wrong("the next step of a refusal fails")

    def check_refusal(self, done, reason, found, user, members):
        if not reason:
            raise Wrong("ordinary work was refused")
        self.trial.refused(reason)
        if "create it with ln -s" not in done.stderr:
            self.follow_advice(done)
        for name in found.keys() | self.edited.keys():
            old, versions = self.edited.get(name), [changes[name] for changes in members if name in changes]
            if not is_same(old, found.get(name)) and not any(
                self.has_arrived(name, one, found.get(name), old) for one in versions
            ):
                raise Wrong("a refusal has damaged a file", name, found.get(name))
        if (
            len(members) == 1
            and find_overlap(members[0], user)[0]
            and self.conflicts
            and find_changes(self.edited, found)
        ):
            raise Wrong("a result with a conflict was applied in part", find_changes(self.edited, found))

    def check_success(self, done, found, members):
        wanted = dict(self.edited)
        changed = {name: entry for changes in members for name, entry in changes.items()}
        wanted.update(changed)
        for name in found.keys() | wanted.keys():
            entry, old = wanted.get(name), self.edited.get(name)
            if not entry and any(wanted[one] and one != name and is_below(one, name) for one in wanted):
                continue  # a directory that is not empty
            if not entry and old and old.type == "directory" and len(members) > 1 and name in found:
                continue  # it was not empty when the member that deleted it ended
            if name not in changed and not is_same(entry, found.get(name)):
                raise Wrong("a file that the task left alone has changed", name, entry, found.get(name))
            # As with mkdir -p, the first member that creates a directory determines its mode.
            if name in changed and entry and entry.type == "directory" and not old:
                entry = next(changes[name] for changes in members if changes.get(name))
            if name in changed and not self.has_arrived(name, entry, found.get(name), old):
                raise Wrong("a change is missing" if entry else "a deletion is missing", name, entry, found.get(name))
        if len(members) == 1 and self.how != "get":
            self.check_times_and_strays(done, found)

    def check_times_and_strays(self, done, found):
        ((sent, left),) = self.members
        for name, entry in left.items():
            if (
                self.is_requested(name)
                and self.before.get(name) == self.edited.get(name)
                and not self.edits
                and name in found
                and found[name].time != entry.time
            ):
                raise Wrong("a file has another time", name, entry, found[name])
        strays = [
            name
            for name, entry in found.items()
            if name not in sent
            and name not in left
            and entry.type != "directory"
            and self.is_requested(name)
            and getattr(left.get(os.path.dirname(name)), "type", None) == "directory"
            and self.is_excluded(name) == self.is_excluded(os.path.dirname(name))
        ]
        if strays and not any(name.partition("/")[0] in done.stderr for name in strays):
            raise Wrong("a file remains in a returned directory without a message", strays)

    def check_get(self, done, members, reason):
        if done.returncode != 0:
            if not reason:
                raise Wrong("ordinary work was refused")
            return self.trial.refused(reason)
        found = read_tree(self.directory / "got") if (self.directory / "got").exists() else {}
        for name in {*found, *(name for _, left in self.members for name in left)}:
            versions = [changes[name] for changes in members if name in changes]
            if not versions:
                versions = [left[name] for _, left in self.members if name in left and is_covered(name, self.patterns)]
                versions += [None] * (not is_covered(name, self.patterns))
            if None in versions and getattr(found.get(name), "type", None) == "directory":
                continue
            if not any(self.has_arrived(name, one, found.get(name), None) for one in versions):
                raise Wrong("get has delivered another tree", name, versions, found.get(name))
        if read_tree(self.local) != self.before:
            raise Wrong("get has changed files outside its directory")
        return None

    def check(self, done):
        found, user = read_tree(self.local), find_changes(self.before, self.edited)
        members = [
            {name: entry for name, entry in find_changes(sent, left).items() if self.is_requested(name)}
            for sent, left in self.members
        ]
        self.check_nothing_is_destroyed(found)
        if (
            self.how in ("run", "submit", "cron")
            and done.stdout
            and sorted(done.stdout.splitlines()) != sorted(self.listing)
        ):
            raise Wrong("the task has seen other files", set(done.stdout.splitlines()) ^ set(self.listing))
        for name, entry in user.items():
            is_kept = is_same(entry, found.get(name)) or name not in self.members[0][0] and not entry
            if not is_kept and (entry or all(name in sent for sent, _ in self.members)):
                raise Wrong("a local change was destroyed", name, entry, found.get(name))
        for (sent, _), changes in zip(self.members, members):
            for name in self.find_locked(sent, changes):
                if not is_same(self.edited.get(name), found.get(name)):
                    raise Wrong("a file in a read-only directory has changed", name)
        # To delete a file that was not sent is no conflict, and neither is to create a directory that exists.
        self.conflicts = [
            name
            for (sent, _), changes in zip(self.members, members)
            for name in find_overlap(changes, user)[0]
            if name in sent or user[name] and user[name][:2] != changes[name][:2]
        ]
        collisions = [
            name
            for one, other in itertools.combinations(members, 2)
            for name in find_overlap(one, other)[0]
            if not one[name] or not other[name] or one[name][:2] != other[name][:2]
        ]
        reasons = [
            "the user and the task changed the same file" for changes in members if find_overlap(changes, user)[1]
        ]
        reasons += [
            "two members changed the same file" for pair in itertools.combinations(members, 2) if find_overlap(*pair)[1]
        ]
        # Such a file may be an output that has come out as before, so neither version is known to be the right one.
        reasons += [
            "a member has written to a file that someone else has changed"
            for written in self.written
            for changes in [user, *members]
            if find_overlap(written, changes)[1]
        ]
        if self.how == "get":
            trees = [
                {name: entry for name, entry in left.items() if is_covered(name, self.patterns)}
                for _, left in self.members
            ]
            reasons += [self.find_bad_link(tree, tree) for tree in trees]
        else:
            reasons += [self.find_obstacle(sent, changes) for (sent, _), changes in zip(self.members, members)]
            reasons += [self.find_bad_link(changes, left) for (_, left), changes in zip(self.members, members)]
            reasons += [
                "all written files that a pattern matches are excluded"
                for (_, left), written in zip(self.members, self.written)
                for one in set(self.patterns) - {"."}
                if {
                    self.is_requested(name)
                    for name, entry in left.items()
                    if is_covered(name, [one]) and entry.type != "directory"
                    if name in written or not self.is_requested(name)
                }
                == {False}
            ]
            # zkq has no checksum of a file that was not sent, so it cannot tell a new time from new contents.
            reasons += [
                "the user has touched a file that was not sent"
                for (sent, _), changes in zip(self.members, members)
                for name in changes
                if name not in sent
                and self.before.get(name) != self.edited.get(name)
                and getattr(self.edited.get(name), "type", None) == "file"
            ]
            reasons += [
                "a member has made a directory read-only in which another one writes"
                for one, other in itertools.permutations(members, 2)
                for name in other
                if is_read_only(one.get(os.path.dirname(name)))
            ]
        reason = next(filter(None, reasons), None)
        if done.returncode == 0 and (self.conflicts or collisions):
            raise Wrong("a conflict was not reported", self.conflicts + collisions)
        if self.how == "get":
            self.check_get(done, members, reason)
        elif done.returncode != 0:
            self.check_refusal(done, reason, found, user, members)
        else:
            self.check_success(done, found, members)


def run_case(trial, case):
    if case["nobody"] and trial.cluster.has_nobody:
        os.chown(trial.directory, NOBODY, NOBODY)
        trial.note("another user")
    for number in range(len(case["steps"])):
        step = Step(trial, case, number)
        if number == 0:
            files = [
                ("write", name, name)
                for name in reversed(NAMES)
                if not any(is_below(name, one) for one in case["omitted"])
            ]
            step.shell(to_shell(files + case["tree"]), step.local)
        step.prepare()
        for feature in [step.form, step.how] + ["local edits"] * bool(step.edits) + ["second run"] * number:
            trial.note(feature)
        step.check(step.execute())


@randomized.needs_hypothesis
class LocalRun(unittest.TestCase):
    def check(self, has_store):
        with Cluster() as cluster:
            cluster.log_level = "warning"
            cluster.environment["LC_ALL"] = "C"
            os.chmod(cluster.folder, 0o755)
            pathlib.Path(cluster.folder, "large").write_bytes(random.Random(1).randbytes(70000))
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            cluster.has_nobody = conditions.succeeds(*AS_NOBODY, *cluster.program("zkq"), "--version")
            if cluster.has_nobody:
                cluster.zkq("queue", "create", "nobody")
                cluster.worker("w2", queues="nobody", extra=["--user=nobody"])
                cluster.ready(2)
            if has_store:
                cluster.store(extra=["--log-level=info"])
            randomized.check(cluster, cases(has_store), run_case, cases=15, all_cases=300, refused_max=REFUSED_MAX)

    def test_with_store(self):
        self.check(True)

    def test_without_store(self):
        self.check(False)


# ---- directories that are passed on ----

# Prints what it sees, and the identity of a file that no member touches. Then it executes its second argument.
MEMBER = r"""
import binascii, fcntl, mmap, os, struct, sys, time
def describe(path):
    s = os.lstat(path)
    if os.path.islink(path):
        return [path, os.readlink(path)]
    fd = os.open(path, os.O_RDONLY)
    flags = fcntl.ioctl(fd, 0x80086601, bytes(8))[0] & NODUMP
    seen = [path, s.st_mode, flags, sorted(name for name in os.listxattr(path) if not name.startswith("security."))]
    if not os.path.isdir(path):
        return seen + [s.st_nlink, s.st_mtime_ns, binascii.crc32(os.read(fd, 1 << 24))]
    return seen + [s.st_mtime_ns if path.startswith("./p") else 0, [describe(path + "/" + name) for name in sorted(os.listdir(path))]]
def write(path, mode):
    with open(path, mode) as file:
        file.write("x")
def disguise(path):
    s = os.stat(path)
    write(path, "r+")
    os.utime(path, ns=(s.st_atime_ns, s.st_mtime_ns))
def write_mapped(path):
    with mmap.mmap(os.open(path, os.O_RDWR), 0) as memory:
        memory[0] ^= 1
def set_acl(path, kind):
    entries = (1, 7, -1), (2, 7, 12345), (4, 5, -1), (16, 5, -1), (32, 5, -1)
    os.setxattr(path, "system.posix_acl_" + kind, struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *one) for one in entries))
def set_flag(path):
    fd = os.open(path, os.O_RDONLY)
    fcntl.ioctl(fd, 0x40086602, struct.pack("l", struct.unpack("l", fcntl.ioctl(fd, 0x80086601, bytes(8)))[0] | NODUMP))
def leave_process():
    parent = os.getpid()
    if os.fork() == 0:
        os.setsid()
        while os.path.exists("/proc/%d" % parent):
            time.sleep(0.01)
        time.sleep(0.2)
        os._exit(0)
NODUMP = 0x40
anchor = os.stat("p/anchor")
print(sys.argv[1], anchor.st_ino, anchor.st_ctime_ns, binascii.crc32(repr(describe(".")).encode()), flush=True)
try:
    exec(sys.argv[2])
except OSError:
    pass
"""
FILES, DIRECTORIES = ["p/a", "p/d/b"], [".", "p", "p/d", "p/d/empty"]
# After these, the directory is as good as new once it has been cleaned.
HARMLESS = ["pass"] + [
    action % path
    for path in DIRECTORIES[:3]
    for action in (
        "write('%s/new', 'w')",
        "os.makedirs('%s/x/y', 0)",
        "os.chmod('%s', 0o500)",
        "os.utime('%s', (1, 1))",
    )
]
HARMFUL = (
    [
        action % path
        for path in FILES
        for action in (
            "write('%s', 'a')",
            "disguise('%s')",
            "write_mapped('%s')",
            "os.chmod('%s', 0o600)",
            "os.utime('%s', (1, 1))",
            "os.unlink('%s')",
            "os.rename('%s', 'p/moved')",
            "os.system('f=%s; cp -p $f new; echo >new; mv new $f')",
            "os.link('%s', 'p/second')",
            "os.setxattr('%s', 'user.note', b'x')",
            "set_acl('%s', 'access')",
            "set_flag('%s')",
        )
    ]
    + [
        action % path
        for path in DIRECTORIES[::2]
        for action in (
            "os.setxattr('%s', 'user.note', b'x')",
            "set_acl('%s', 'access')",
            "set_acl('%s', 'default')",
            "set_flag('%s')",
        )
    ]
    + ["os.rmdir('p/d/empty')", "os.system('rmdir p/d/empty; ln -s .. p/d/empty')", "os.system('ln -sfn d p/link')"]
)
# After these, the directory must not be passed on, although it looks the same.
DOUBTFUL = ["sys.exit(1)", "leave_process()"]


def check_members(trial, case):
    """Runs a member for each action. Returns the actions after which the next member got the same directory."""
    actions, top = [*case["actions"], "pass"], trial.directory
    for name in ["p/anchor", *FILES, *("in/%d/own" % number for number in range(len(actions)))]:
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(name)
    (top / "p/d/empty").mkdir()
    (top / "p/link").symlink_to("a")
    (top / "p/large").write_bytes(random.Random(1).randbytes(70000 if case["in_store"] else 1))
    options = ["--send=p", "--send=in/{1}"][: 1 + case["own_files"]] + ["--return=p/anchor"] * case["returns"]
    program = [sys.executable, "-IS", trial.cluster.folder + "/member.py"]
    done = trial.zkq(
        "submit",
        "-Q",
        case["queue"],
        "--each=-",
        "--colsep=\t",
        "--max-running=1",
        *options,
        "--",
        *program,
        "{1}",
        "{2}",
        text="".join("%d\t%s\n" % pair for pair in enumerate(actions)),
    )
    trial.zkq("wait", done.stdout.strip())
    lines = trial.zkq("logs", done.stdout.strip()).stdout
    seen = {int(words[0]): words[1:] for words in re.findall(r"(\d+) (\d+) (\d+) (\d+)$", lines, re.M)}
    if len(seen) != len(actions):
        raise Wrong("a member could not read its files", lines)
    expected = {}
    for number in seen:
        own = ["in/%d" % number] * case["own_files"]
        if tuple(own) not in expected:
            copy = tempfile.mkdtemp(dir=top)
            subprocess.run(["cp", "-a", "--parents", "p", *own, copy], cwd=top, check=True)
            expected[tuple(own)] = trial.run([*program, "0", "pass"], cwd=copy).stdout.split()[-1]
        if seen[number][2] != expected[tuple(own)]:
            raise Wrong("a member saw the changes of another", "member %d, after %s" % (number, actions[:number][-3:]))
    passed = {action for number, action in enumerate(actions[:-1]) if seen[number][:2] == seen[number + 1][:2]}
    if passed & set(DOUBTFUL):
        raise Wrong("a directory was passed on in spite of a doubt", passed & set(DOUBTFUL))
    for feature in ["passed on"] * bool(passed) + [case["queue"]]:
        trial.note(feature)
    return passed


@randomized.needs_hypothesis
class PassedOn(unittest.TestCase):
    """One worker has its state on the disk, and one in memory, where a write through mmap() changes no time."""

    @classmethod
    def setUpClass(cls):
        cluster = cls.cluster = Cluster().__enter__()
        cls.addClassCleanup(cluster.__exit__, None, None, None)
        cluster.log_level = "warning"
        os.chmod(cluster.folder, 0o755)
        pathlib.Path(cluster.folder, "member.py").write_text(MEMBER, encoding="ascii")
        cluster.dispatcher("d1")
        cluster.worker("w1", 1)
        cluster.ready(1)
        cluster.zkq("queue", "create", "memory")
        memory = tempfile.mkdtemp(dir="/dev/shm")
        cls.addClassCleanup(subprocess.run, ["rm", "-rf", memory], check=False)
        has_nobody = conditions.succeeds(*AS_NOBODY, *cluster.program("zkq"), "--version")
        cluster.worker("w2", 1, queues="memory", extra=["--state-dir=" + memory] + ["--user=nobody"] * has_nobody)
        cluster.ready(2)
        cluster.store(extra=["--log-level=info"])
        cls.numbers = itertools.count(1000)

    def check(self, actions, **case):
        case = {"actions": actions, "queue": "default", "in_store": False, "own_files": False, "returns": False, **case}
        return check_members(randomized.Trial(self.cluster, next(self.numbers)), case)

    def test_every_change(self):
        self.check([action for action in HARMFUL if FILES[0] not in action] + DOUBTFUL)
        self.check(["write_mapped('p/a')", "disguise('p/a')"], queue="memory")

    def test_directories_are_reused(self):
        """A busy machine can let a spare directory expire, so each action gets further chances."""
        for case in {}, {"queue": "memory", "in_store": True, "own_files": True, "returns": True}:
            left = set(HARMLESS) - {"os.chmod('%s', 0o500)" % path for path in DIRECTORIES if case}
            for _ in range(10):
                left -= self.check(sorted(left), **case) if left else set()
            self.assertEqual(left, set())

    def test_stages_keep_their_own_files(self):
        trial = randomized.Trial(self.cluster, next(self.numbers))
        for name in "ab":
            (trial.directory / name).write_text(name)
        stage = "  %s%d: {array: 1-2, send: [%s], shell: 'echo has $(ls)'}\n"
        (trial.directory / "p.yaml").write_text(
            "stages:\n" + "".join(stage % (name, number, name) for number, name in enumerate("abab"))
        )
        done = trial.zkq("run", "--keep-order", "--file=p.yaml")
        self.assertEqual(re.findall(r"has (.*)$", done.stdout, re.M), list("aabbaabb"), done.stderr)

    def test_random(self):
        action = st.sampled_from(HARMLESS) | st.sampled_from(HARMFUL + DOUBTFUL)
        members = st.lists(st.lists(action, min_size=1, max_size=3).map("; ".join), min_size=3, max_size=8)
        randomized.check(
            self.cluster,
            st.fixed_dictionaries(
                {
                    "actions": members,
                    "queue": st.sampled_from(["default", "memory"]),
                    "in_store": st.booleans(),
                    "own_files": st.booleans(),
                    "returns": st.booleans(),
                }
            ),
            check_members,
            cases=5,
            all_cases=100,
        )
