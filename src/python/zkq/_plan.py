# SPDX-License-Identifier: Apache-2.0
"""Decides what a download does with each entry of a result, which is not trusted. Changes no file.

The rules are those of "zkq get" in src/cli/returned/rule.c and plan.c, which are not available over HTTP.
tests/test_files.py applies one table of cases to both.
"""
from __future__ import annotations

import dataclasses
import enum
import functools
import hashlib
import os
import re
import stat
from pathlib import Path, PurePosixPath

from ._archive import is_below, is_trash, resolve_link
from ._definition import decode
from ._errors import Invalid, Json
from ._manifest import DIRECTORY, FILE, LINK, compute_checksum
from ._patterns import covers, split_path
from ._upload import stat_uncached

ABSENT, SPECIAL = "-", "s"  # further kinds; a returned entry is absent if the task has deleted it
RETURNED_KINDS = {"file": FILE, "directory": DIRECTORY, "link": LINK, "deleted": ABSENT}
LINKS_MAX = 40  # in one path, as in Linux
MARK_LEN = 16  # of a provenance; see src/files/manifest_merge.h
# The names of ".git" on any file system, once the invisible characters of macOS are removed.
GIT_NAME = re.compile(r"(\.git|git~1)[. ]*(:.*)?", re.IGNORECASE | re.DOTALL)
BYTECODE = re.compile(r".*__pycache__/.*\.pyc", re.DOTALL)
INVISIBLE = re.compile("[\u200c-\u200f\u202a-\u202e\u206a-\u206f\ufeff]")


class Decision(enum.Enum):
    """From EXISTS on, the entry is left out, and the value continues a sentence about it."""

    KEEP = "stays"
    PRESENT = "is in place already"
    WRITE = "is written"
    EXISTS = "already exists with other contents or permissions"
    CHANGED = "was changed both here and by the task"
    UNFINISHED = "is an input of the job, which has not succeeded as a whole"
    DELETED = "was deleted by the task, but you still have it"
    INPUT = "differs from the returned copy of an input file"
    OBSTACLE = "cannot be written, because a file of another type or a symbolic link is in the way"
    THROUGH_LINK = "is below a symbolic link, through which nothing is emptied"
    PROTECTED = "is a hidden name at the top, is in a .git, or is a link to either"
    HIDDEN = "is hidden, and the patterns of a script select no hidden files"
    LINK_LEAVES = "is a link that would lead out of the directory"
    LINK_UNREQUESTED = "is a link to a file that was not requested"


HARMLESS = {Decision.KEEP, Decision.PRESENT}


@dataclasses.dataclass(frozen=True)
class Version:
    """What a path is, here or in a result."""

    kind: str = ABSENT
    mode: int = 0
    contents: str = ""  # the checksum of a file, or the target of a link
    size: int = 0

    def equals(self, other: Version, ignored_mode: int) -> bool:
        differs = 0 if self.kind == LINK else (self.mode ^ other.mode) & ~ignored_mode
        return (self.kind, self.contents) == (other.kind, other.contents) and not differs

    @property
    def mark(self) -> str:
        """How a provenance names this version."""
        return hashlib.sha256(os.fsencode(self.kind + self.contents)).hexdigest()[:MARK_LEN]


@dataclasses.dataclass
class Change:
    """An entry of a result, and the decision about it."""

    name: str
    returned: Version
    history: str  # the provenance, or "" if no task has written it
    is_written: bool  # by this task, as opposed to one of its sources
    decision: Decision = Decision.KEEP
    local: Version = Version()
    seen: os.stat_result | None = None  # of the local file, from before it was read
    existing: int = 0  # the number of directories in the name that exist
    followed: int = 0  # the number of components up to the last link that is followed

    @property
    def is_bytecode(self) -> bool:
        return bool(BYTECODE.fullmatch(self.name))

    @property
    def is_rewrite(self) -> bool:
        """Whether the tasks have written the contents that were sent."""
        return self.history.startswith(self.returned.mark)

    def is_based_on(self, version: Version) -> bool:
        """Return whether a task that has written the entry was given this version."""
        return any(self.history.startswith(version.mark, at) for at in range(0, len(self.history), 2 * MARK_LEN))

    def supersedes(self, other: Change) -> bool:
        """Return whether the entry is a different version that was made from the other one."""
        return self.history.startswith(other.history) and self.returned != other.returned

    @property
    def has_base(self) -> bool:
        """Whether a task has changed a file that was sent from the submitter's directory."""
        return bool(self.history[:MARK_LEN].strip("0"))

    @property
    def destroys_input(self) -> bool:
        """Whether the decision is to empty a sent file, or to replace it by a link."""
        is_file = self.decision == Decision.WRITE and self.local.kind == FILE
        return is_file and self.has_base and (self.returned.kind == LINK or self.local.size > self.returned.size == 0)


def parse_entry(item: Json) -> Change:
    """Convert an item of task.manifest."""
    name, history = os.fsdecode(decode(item, "path") or b""), item.get("history", "")
    if not is_below(name) or name != "/".join(split_path(name)) or item["type"] not in RETURNED_KINDS:
        raise Invalid(f"returned file {name!r}: not a regular file or a link with a relative path")
    if is_trash(name):
        raise Invalid(f"returned file {name!r}: it is in the trash, so nothing was written")
    contents = item.get("sha256") or os.fsdecode(decode(item, "target") or b"")
    returned = Version(RETURNED_KINDS[item["type"]], item.get("mode", 0), contents, item.get("size", 0))
    return Change(name, returned, history, bool(history) and not item.get("unchanged"))


@functools.lru_cache(maxsize=1024)
def _is_git(part: str) -> bool:
    return bool(GIT_NAME.fullmatch(INVISIBLE.sub("", part)))


def read_status(path: str | Path) -> os.stat_result | None:
    """Like lstat(), but return None for a missing file."""
    try:
        return stat_uncached(str(path), follow_symlinks=False)
    except (FileNotFoundError, NotADirectoryError):
        return None


def read_version(path: Path, status: os.stat_result) -> Version:
    """Describe a local file that has this status."""
    if stat.S_ISREG(status.st_mode):
        return Version(FILE, status.st_mode & 0o777, compute_checksum(path), status.st_size)
    if stat.S_ISLNK(status.st_mode):
        return Version(LINK, contents=os.readlink(path))
    return Version(DIRECTORY if stat.S_ISDIR(status.st_mode) else SPECIAL)


@dataclasses.dataclass
class Plan:
    """The download of one task's result to a directory."""

    directory: Path
    return_spec: Json  # the task's fields "return" and "script_returns"
    changes: dict[str, Change]
    has_succeeded: bool
    force: bool
    trusted: bool
    spares_inputs: bool  # the task's job has not succeeded, so a retry may read the input again

    def decide(self) -> None:
        """Set all decisions. Raise Invalid if an entry was not requested, and OSError if a local file is unreadable."""
        for name in self.changes:
            if not self._is_covered(name):
                raise Invalid(f"returned file {name!r}: it matches none of the task's patterns, so nothing was written")
        for change in self.changes.values():
            change.decision = self._compare(change)
            change.decision = self._limit(change)
        self._limit_links()
        # A file that is emptied may be another name of one that stays.
        present = {one.seen.st_ino for one in self.changes.values() if one.seen and one.decision == Decision.PRESENT}
        for change in self.changes.values():
            if change.destroys_input and change.seen and change.seen.st_ino in present:
                change.decision = Decision.CHANGED

    def select(self, *decisions: Decision) -> list[Change]:
        return [change for change in self.changes.values() if change.decision in decisions]

    def find_blocking(self) -> list[Change]:
        """Return the changes that prevent all others, because those alone would leave a tree that never existed."""
        after_success = [Decision.EXISTS, Decision.DELETED] if self.has_succeeded else []
        return self.select(Decision.CHANGED, Decision.UNFINISHED, *after_success)

    # ---- patterns ----

    def _list_patterns(self, with_script: bool) -> list[str]:
        first = 0 if with_script else self.return_spec.get("script_returns", 0)
        return list(self.return_spec.get("return", [])[first:])

    def _is_covered(self, name: str, with_script: bool = True) -> bool:
        return any(covers(pattern, name) for pattern in self._list_patterns(with_script))

    def _is_exact_pattern(self, name: str) -> bool:
        return PurePosixPath(name) in map(PurePosixPath, self._list_patterns(with_script=True))

    def _is_hidden_from_script(self, name: str) -> bool:
        is_hidden = any(part.startswith(".") for part in split_path(name))
        return is_hidden and not self._is_covered(name, with_script=False)

    def _is_protected(self, parts: tuple[str, ...]) -> bool:
        """Like confine_is_protected() in C. A link to the top directory would expose its hidden files."""
        if self.trusted:
            return False
        return not parts or parts[0].startswith(".") or any(map(_is_git, parts))

    def _may_follow(self, link: str, name: str) -> bool:
        """Return whether a local link leads to a directory, and a trusted pattern for name begins with that link."""
        patterns = self._list_patterns(with_script=False) if self.trusted else []
        is_named = any(PurePosixPath(one).is_relative_to(link) and covers(one, name) for one in patterns)
        return is_named and (self.directory / link).is_dir() and not is_trash((self.directory / link).resolve())

    # ---- local files ----

    def _read_local(self, change: Change) -> None:
        """Describe the local file. Something that is in the place of one of its directories counts as SPECIAL."""
        parts = change.name.split("/")
        for count in range(1, len(parts) + 1):
            name, is_last = "/".join(parts[:count]), count == len(parts)
            status = read_status(f"{self.directory}/{name}")
            if not status:
                return
            needs_directory = not is_last or change.returned.kind == DIRECTORY
            if needs_directory and stat.S_ISLNK(status.st_mode) and self._may_follow(name, change.name):
                status, change.followed = (self.directory / name).stat(), count
            if is_last:
                change.seen, change.local = status, read_version(self.directory / name, status)
            elif stat.S_ISDIR(status.st_mode):
                change.existing = count
            else:
                change.local = Version(SPECIAL)
                return

    def _compare(self, change: Change) -> Decision:
        """Like rule_download() in C."""
        self._read_local(change)
        returned, local = change.returned, change.local
        if returned.kind == ABSENT:
            # The files in a directory have their own decisions.
            has_file = change.seen and local.kind != DIRECTORY and not change.is_bytecode
            return Decision.DELETED if has_file and (change.has_base or change.is_based_on(local)) else Decision.KEEP
        if local.kind == ABSENT:
            return Decision.WRITE
        if returned.kind != local.kind and (returned.kind, local.kind) != (LINK, FILE):
            return Decision.OBSTACLE
        # A file may have lost permissions for other users when it was written, and a script has become executable.
        if returned.kind == DIRECTORY or returned.equals(local, 0o077 & ~local.mode):
            return Decision.PRESENT
        if not change.history and returned.equals(local, 0o111):
            return Decision.PRESENT
        # A task that has written the sent contents again may have only run chmod on its input.
        is_input = not change.history or (change.is_rewrite and not change.is_based_on(local))
        if is_input and not self._is_exact_pattern(change.name):
            return Decision.INPUT
        return Decision.WRITE if self.force and self.has_succeeded else Decision.EXISTS

    # ---- limits ----

    def _limit(self, change: Change) -> Decision:
        if self._is_hidden_from_script(change.name):
            return Decision.HIDDEN if change.history and change.decision not in HARMLESS else Decision.KEEP
        if self._is_protected(split_path(change.name)):
            return Decision.KEEP if change.decision in HARMLESS else Decision.PROTECTED
        if change.destroys_input and change.followed:
            return Decision.THROUGH_LINK
        if self.spares_inputs and change.has_base and change.decision in (Decision.WRITE, Decision.EXISTS):
            return Decision.UNFINISHED
        return change.decision

    def _limit_links(self) -> None:
        """Leaving out one link changes where others lead."""
        is_stable = False
        while not is_stable:
            is_stable = True
            for change in self.select(Decision.WRITE):
                if change.returned.kind == LINK:
                    change.decision = self._check_link(change)
                    is_stable &= change.decision == Decision.WRITE

    def _check_link(self, change: Change) -> Decision:
        """A link may only lead to a file that the result could have written itself."""
        text, inner = change.returned.contents, "/".join(change.name.split("/")[change.followed :])
        # Above a link that was followed, ".." leads elsewhere.
        target = resolve_link(inner, text) and resolve_link(change.name, text)
        if not target:
            return Decision.LINK_LEAVES
        if not self.trusted and (not self._is_covered(str(target)) or self._is_hidden_from_script(str(target))):
            return Decision.LINK_UNREQUESTED
        for _ in range(LINKS_MAX):
            if self._is_protected(target.parts):
                break
            if (following := self._follow_first_link(target, change.followed)) == target:
                break
            if not following:
                return Decision.LINK_LEAVES
            target = following
        if is_trash(target):
            return Decision.LINK_UNREQUESTED
        return Decision.PROTECTED if self._is_protected(target.parts) else Decision.WRITE

    def _follow_first_link(self, name: PurePosixPath, skipped: int) -> PurePosixPath | None:
        """Resolve the first link that will be in a name after the skipped components. Return None if it leaves."""
        for count in range(skipped + 1, len(name.parts) + 1):
            link = "/".join(name.parts[:count])
            if text := self._read_future_link(link):
                target = resolve_link(link, text)
                return target and target.joinpath(*name.parts[count:])
        return name

    def _read_future_link(self, name: str) -> str | None:
        change, path = self.changes.get(name), self.directory / name
        if change and change.decision == Decision.WRITE:
            return change.returned.contents if change.returned.kind == LINK else None
        if change and change.decision == Decision.LINK_LEAVES:
            return "/"
        return os.readlink(path) if os.path.islink(path) else None
