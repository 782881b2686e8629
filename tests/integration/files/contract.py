# SPDX-License-Identifier: Apache-2.0
"""A model of the contract in zkq-files(7), which is the reference of test_contract.py. The numbers are its rules.

A tree maps paths to contents, and a result maps paths to Versions. Each member of an array counts as a task. Links,
modes, times and exclusions are left to test_local_run.py, and trust to test_write_back.py.
"""
import collections
import copy
import dataclasses
import itertools

# command takes a tree, and returns what it writes, in which None deletes a path; or it returns None if it fails.
# It returns NOTHING_TO_DO if it exits with the code of its skip-on. With is_optional, receive is receive-optional.
# is_marked stands for "write-back: false".
Task = collections.namedtuple("Task", "name command send returns receive is_optional is_marked")
NOTHING_TO_DO = "nothing to do"
Done = collections.namedtuple("Done", "task sent result submitted")
Write = collections.namedtuple("Write", "task submitted contents")
# refusal is the reason, or None.
Outcome = collections.namedtuple("Outcome", "succeeds refusal directory")

TWO_VERSIONS = "2: two tasks have written one path differently"
OUTDATED = "3: a stage has changed a local file only for later stages"
CONFLICT = "4: the user has changed a file that the task has written"
RECREATED = "6: a deleted file was created with the path of one that an earlier command has sent"
OTHER_VERSION = "7: a received file was made from another version than the sent one"
REMOVED = "7: a kept result writes or passes on a sent file that the user has removed"
MISSING = "7: the user has removed a returned file that no task has written"
DIFFERS = "8: get may not replace a file"
OBSOLETE = "8: get would leave a file that the task has deleted"


class Refused(Exception):
    pass


@dataclasses.dataclass(frozen=True)
class Version:
    base: str | None  # the sent contents from which it was made
    writes: tuple = ()

    @property
    def states(self):
        return [self.base, *(write.contents for write in self.writes)]

    @property
    def contents(self):
        return self.states[-1]

    def follows(self, other):
        return self.writes[: len(other.writes)] == other.writes


@dataclasses.dataclass
class Directory:
    files: dict
    trash: list = dataclasses.field(default_factory=list)  # of pairs of a path and its contents
    edited: dict = dataclasses.field(default_factory=dict)  # for a path, the time of the user's last edit
    outputs: dict = dataclasses.field(default_factory=dict)  # for a path, the last new file that zkq has put there
    now: int = 0  # the number of commands so far

    def edit(self, writes):
        self.files = without_deleted(self.files | writes)
        self.edited |= dict.fromkeys(writes, self.now)

    def deliver(self, versions):  # 5, 6
        for path, version in versions.items():
            old = self.files.get(path)
            is_known = old in version.states or old == self.outputs.get(path)
            if version.contents is None or old and not (version.contents and is_known):
                self.trash.append((path, old))
            if version.base is None and version.contents is not None:
                self.outputs[path] = version.contents
        # For later commands, the user has made these changes.
        self.edit({path: version.contents for path, version in versions.items()})


def without_deleted(tree):
    return {path: contents for path, contents in tree.items() if contents is not None}


def covers(patterns, path):
    return any(pattern == "." or path.startswith(pattern + "/") for pattern in patterns)


def select(tree, patterns):
    return {path: value for path, value in tree.items() if covers(patterns, path)}


def choose(known, new):  # 2
    if known is None or new.follows(known):
        return new
    if known.follows(new):
        return known
    if known.contents != new.contents:
        raise Refused(TWO_VERSIONS)
    return max(new, known, key=lambda version: len(version.writes))


def merge(sources):
    merged = {}
    for source in sorted(sources, key=lambda done: done.submitted):
        for path, version in source.result.items():
            merged[path] = choose(merged.get(path), version)
    return merged


def list_indirect(task, tasks):
    """Returns the earlier stages that are no sources of a task, but may return a file that it is sent."""
    by_name, earlier = {one.name: one for one in tasks}, set(task.receive)
    for one in reversed(tasks):
        earlier.update(one.receive if one.name in earlier else ())
    return [
        by_name[name]
        for name in sorted(earlier & by_name.keys() - set(task.receive))
        if any("." in (path, pattern) or path == pattern for path in task.send for pattern in by_name[name].returns)
    ]


def select_newest(done, task):
    """Returns what a task gets of such a stage. Only "." returns new files together with those of a sent directory."""
    result = {
        path: version
        for path, version in done.result.items()
        if covers(task.send, path) or (version.writes and "." in done.task.returns)
    }
    return done._replace(result=result)


def undoes_mark(tasks):
    """Returns whether a pipeline is refused because "." would write back what a marked stage returns."""
    for task in tasks:
        sources = [one for one in tasks if one.name in task.receive] + list_indirect(task, tasks)
        kept_back = {pattern for one in sources if one.is_marked for pattern in one.returns}
        if not task.is_marked and "." in task.returns and kept_back - set(task.returns):
            return True
    return False


def execute(task, sent, sources, now):  # 1
    """Returns a Done, NOTHING_TO_DO, or None if the command fails."""
    given = merge(sources)
    for path, contents in sent.items():
        if path not in given or not given[path].writes:
            given[path] = Version(contents)
        elif given[path].base is not None and contents not in given[path].states:  # 7
            raise Refused(OTHER_VERSION)
    writes = task.command(without_deleted({path: version.contents for path, version in given.items()}))
    if writes in (None, NOTHING_TO_DO):
        return writes
    for path, contents in writes.items():
        old = given.get(path, Version(None))
        given[path] = Version(old.base, (*old.writes, Write(task.name, now, contents)))
    return Done(task, sent, select(given, task.returns), now)


class Run:
    """One zkq run, or one retry with --follow.

    Tasks come after their sources. done has the results of earlier tries and commands by name, and gets the new ones.
    stored is the tree that a retry without --reread sends. Without keeps, a retry has --rerun-changed. With
    changes_all, it has an option that changes every task, such as --env."""

    def __init__(self, directory, tasks, done, stored=None, keeps=False, changes_all=False):
        directory.now += 1
        self.directory, self.tasks, self.done = directory, tasks, done
        self.stages = tasks  # these include the ones that are given up
        self.keeps, self.changes_all = keeps, changes_all
        self.before = dict(directory.files)
        self.sendable = stored or self.before
        self.sent = {task.name: select(self.sendable, task.send) for task in tasks}
        self.inputs = [path for task in tasks for path in task.send]
        self.received = {name for task in tasks for name in task.receive + [task.name] * task.is_marked}
        self.given_up, self.skipped = set(), set()
        self.refusal = None

    def is_changed(self, name):
        return name in self.done and (self.changes_all or self.done[name].sent != self.sent[name])

    def give_up(self, names):
        """These tasks count as done, without a result."""
        self.given_up = set(names)
        self.tasks = [task for task in self.tasks if task.name not in names]
        self.sent = {task.name: self.sent[task.name] for task in self.tasks}

    def choose_kept(self):  # 7
        for task in self.tasks:
            if self.is_changed(task.name) and not self.keeps or not self.done.keys() >= set(task.receive):
                self.done.pop(task.name, None)
        for name in filter(self.is_changed, self.received & self.sent.keys()):
            for path, version in self.done[name].result.items():
                if None not in (version.base, version.contents) and path not in self.sendable:
                    raise Refused(REMOVED)

    def execute(self):
        """Returns whether the job succeeds."""
        skipped = self.skipped
        for task in self.tasks:
            needed = [name for name in task.receive if not task.is_optional or name not in skipped | self.given_up]
            if skipped & set(needed):
                skipped.add(task.name)
            if task.name in self.done or not self.done.keys() >= set(needed):
                continue
            try:
                indirect = [self.done[one.name] for one in list_indirect(task, self.stages) if one.name in self.done]
                sources = [self.done[name] for name in needed] + [select_newest(one, task) for one in indirect]
                done = execute(task, self.sent[task.name], sources, self.directory.now)
            except Refused as error:
                self.refusal = str(error)
                continue
            if done == NOTHING_TO_DO:
                skipped.add(task.name)
            elif done:
                self.done[task.name] = done
        return self.done.keys() | skipped >= self.sent.keys()

    def list_final(self):  # 3
        return [self.done[name] for name in self.sent if name in self.done and name not in self.received]

    def leaves_outdated(self, files, delivered, ignored=()):  # 3
        """Returns whether a local file differs from the last version that a stage has made only for later ones.
        ignored has pairs of a path and contents, which a new file need not replace."""
        changes = [
            (path, version)
            for name in self.received & self.sent.keys() & self.done.keys()
            for path, version in self.done[name].result.items()
            if version.writes and version.writes[-1].task == name and not self.done[name].task.is_marked
        ]
        for path, version in changes:
            others = [other for its_path, other in [*changes, *delivered.items()] if its_path == path]
            if any(other.follows(version) and other.contents != version.contents for other in others):
                continue
            if version.base is None and (path in delivered or (path, files.get(path)) in ignored):
                continue
            if version.contents != version.base and files.get(path) not in (None, version.contents):
                return True
        return False

    def find_sent(self, task, path, version):
        """Returns the contents that this command has sent to a task, or to the sources whose change it passes on."""
        found = [self.sent.get(task.name, {}).get(path)]
        if version.base is not None or version.contents is None:
            tasks = {one.name: one for one in [*self.tasks, *(done.task for done in self.done.values())]}
            found += [self.find_sent(tasks[name], path, version) for name in task.receive if name in tasks]
        return next((contents for contents in found if contents is not None), None)

    def was_sent_earlier(self, task, path):
        """Returns whether an earlier command has sent a path to a source of the task."""
        sources = [self.done[name] for name in task.receive if name not in {*self.sent, *self.given_up}]
        return any(path in source.sent or self.was_sent_earlier(source.task, path) for source in sources)

    def check_edits(self, path, version, sent, local):  # 4, 7
        first, last = version.writes[0], version.writes[-1]
        submitted = last.submitted if first.task in self.sent else first.submitted
        is_reused = submitted < self.directory.now
        if local is None:
            if version.base is not None and is_reused and any(map(self.is_changed, self.sent)):
                raise Refused(REMOVED)
            is_edited = sent is not None and path in self.before
        elif version.base is not None:
            is_edited = local not in version.states or sent not in (None, local)
        elif is_reused and local not in version.states and self.directory.edited.get(path, 0) >= submitted:
            is_edited = True
        elif sent is not None:
            is_edited = local != sent
        else:
            is_edited = self.directory.edited.get(path) == self.directory.now
        if is_edited:
            raise Refused(CONFLICT)

    def plan(self, done, files, delivered):
        """Returns what a result writes, and the removed paths that it leaves out. delivered has the versions of the
        results before it."""
        writes, missing = {}, set()
        for path, version in done.result.items():
            earlier, local = delivered.get(path), files.get(path)
            sent = self.find_sent(done.task, path, version)
            if choose(earlier, version) is not version or version.contents == local:
                continue
            if not version.writes:
                if local is None and path not in self.before:  # 7
                    missing.add(path)
                continue
            if version.contents is None and sent is None and version.base is None:  # 5
                if self.was_sent_earlier(done.task, path):
                    raise Refused(RECREATED)
                continue
            if earlier and earlier.contents == version.contents:
                continue
            if not earlier or earlier.contents != local:
                self.check_edits(path, version, sent, local)
            writes[path] = version
        return writes, missing

    def write_back(self, results, has_succeeded):
        directory, delivered, refusal = copy.deepcopy(self.directory), {}, self.refusal
        missing = set()
        for done in results:
            try:
                writes, removed = self.plan(done, directory.files, delivered)
            except Refused as error:
                refusal = str(error)
                continue
            missing |= removed
            directory.deliver(writes)
            delivered |= {
                path: choose(delivered.get(path), version) for path, version in done.result.items() if version.writes
            }
        if has_succeeded and missing - delivered.keys():
            refusal = MISSING
        if has_succeeded and not refusal and self.leaves_outdated(directory.files, delivered):
            refusal = OUTDATED
        return Outcome(has_succeeded and not refusal, refusal, directory)

    def changes_input(self, done):  # 3
        return any(version.writes for version in select(done.result, self.inputs).values())

    def list_outcomes(self, edits):
        """Returns an Outcome for each order in which the results can arrive. The user makes the edits meanwhile."""
        try:
            self.choose_kept()
        except Refused as error:
            return [Outcome(False, str(error), self.directory)]
        has_succeeded = self.execute()
        self.directory.edit(edits)
        ready = [done for done in self.list_final() if has_succeeded or not self.changes_input(done)]
        return [self.write_back(order, has_succeeded) for order in itertools.permutations(ready)]


def get(run, directory, force):  # 8
    """Returns the files that zkq get may write, and the reason why it fails, or None. The results have equal
    patterns."""
    results, files = run.list_final(), directory.files
    try:
        merged = merge(results)
    except Refused as error:
        return {}, str(error)
    writes, refusal = {}, None
    for path, version in merged.items():
        local = files.get(path)
        if version.contents is None and local is not None and (version.base is not None or local in version.states):
            refusal = OBSOLETE
        if version.contents in (None, local):
            continue
        is_output = version.contents != version.base or local in version.states
        if local is None or force and is_output:
            writes[path] = version.contents
        elif version.writes or "." not in results[0].task.returns:
            refusal = DIFFERS
    delivered = {path: version for path, version in merged.items() if version.writes}
    if not refusal and run.leaves_outdated(files | writes, delivered, directory.outputs.items()):
        refusal = OUTDATED
    return writes, refusal
