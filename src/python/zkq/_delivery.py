# SPDX-License-Identifier: Apache-2.0
"""Writes the files of results to a directory, as _plan.py decides. Each file appears complete or not at all."""
from __future__ import annotations

import contextlib
import decimal
import errno
import itertools
import os
import shutil
import stat
import tarfile
import tempfile
from pathlib import Path
from typing import IO, cast

from . import _archive
from ._errors import Error, OutputIncomplete, make_error
from ._manifest import DIRECTORY, FILE, LINK
from ._plan import ABSENT, HARMLESS, Change, Decision, Plan, read_status

ACL_ATTRIBUTES = "system.posix_acl_access", "system.nfs4_acl"
TAR_TYPES = {FILE: tarfile.REGTYPE, DIRECTORY: tarfile.DIRTYPE, LINK: tarfile.SYMTYPE}
NAMES_SHOWN = 5
# For these decisions, the fault is in the result, not in the directory.
REFUSED = {Decision.PROTECTED, Decision.HIDDEN, Decision.LINK_LEAVES, Decision.LINK_UNREQUESTED}


class Delivery:
    """One download. The archive has the contents for all of its plans.

    Attributes:
        paths: the files and links that are in place.
    """

    def __init__(self, archive: tarfile.TarFile, directory: Path, trusted: bool) -> None:
        """Raise Invalid for an archive that is unsafe to write, and OSError if it does not fit."""
        self.paths: list[Path] = []
        self._archive, self._directory = archive, directory
        entries = _archive.list_entries(archive)
        self._entries = {_archive.to_local(entry.name): entry for entry in entries}
        self._new_directories: list[tuple[str, tarfile.TarInfo]] = []
        self._parents: set[str] = set()  # the directories that are known to exist
        self._private: dict[str, tempfile.TemporaryDirectory[str]] = {}  # by the directory that they are in
        self._numbers = itertools.count()
        _archive.check_size(archive, entries, directory, trusted)

    def run(self, plans: dict[str, Plan]) -> None:
        """Carry out the plans, by the ids of their tasks. If one leaves something out, raise that after the others."""
        errors: list[Exception] = []
        try:
            for id, plan in plans.items():
                try:
                    self._run_plan(id, plan)
                except (Error, OSError) as error:
                    errors.append(error)
        finally:
            self._finish()
        if errors:
            raise errors[0]

    def _finish(self) -> None:
        for private in self._private.values():
            private.cleanup()
        # This comes last, because a directory may become read-only, and because new files change its time.
        for path, entry in reversed(self._new_directories):
            with contextlib.suppress(OSError):  # some file systems store no modes
                os.chmod(path, stat.S_IMODE(os.stat(path).st_mode) & ~(0o700 & ~entry.mode))
            _set_time(path, entry)

    def _run_plan(self, id: str, plan: Plan) -> None:
        plan.decide()
        if not plan.find_blocking():
            self._write(plan)
        if blocking := plan.find_blocking():
            raise _make_refusal(id, plan, "nothing was written", blocking)
        in_place = plan.select(Decision.WRITE, Decision.PRESENT)
        self.paths += [self._directory / change.name for change in in_place if change.returned.kind != DIRECTORY]
        if left_out := plan.select(*set(Decision) - HARMLESS - {Decision.WRITE}):
            raise _make_refusal(id, plan, "not all of its files were written", left_out)

    def _find_entry(self, change: Change) -> tarfile.TarInfo:
        """Return the validated entry of the archive, which must agree with the one that the plan has checked."""
        entry, returned = self._entries.get(change.name), change.returned
        expected = TAR_TYPES[returned.kind], returned.size, returned.contents if returned.kind == LINK else ""
        if not entry or (entry.type, entry.size, _archive.to_local(entry.linkname)) != expected:
            raise OutputIncomplete(f"returned file {change.name!r}: the archive lacks this version; try again")
        return entry

    def _write(self, plan: Plan) -> None:
        """Write all files under temporary names, and rename them unless a local file has changed in the meantime."""
        changes = [(change, self._find_entry(change)) for change in plan.select(Decision.WRITE)]
        self._directory.mkdir(parents=True, exist_ok=True)
        temporaries = [self._write_temporary(change, entry) for change, entry in changes]
        for change, _ in changes:
            if _identify(read_status(self._locate(change.name))) != _identify(change.seen):
                change.decision = Decision.CHANGED
        if not plan.find_blocking():
            for (change, entry), temporary in zip(changes, temporaries):
                self._put_in_place(self._locate(change.name), entry, temporary)

    def _locate(self, name: str) -> str:
        """Return a local path as text, because pathlib would take most of the time for a tree of small files."""
        return f"{self._directory}/{name}"

    def _name_temporary(self, change: Change) -> str:
        """Return a private path in the last directory that exists, whose group and default ACL a file gets there."""
        parent = self._locate("/".join(change.name.split("/")[: change.existing]))
        if parent not in self._private:
            self._private[parent] = tempfile.TemporaryDirectory(dir=parent, prefix=_archive.PARTIAL_PREFIX + "-")
        return f"{self._private[parent].name}/{next(self._numbers)}"

    def _write_temporary(self, change: Change, entry: tarfile.TarInfo) -> str:
        """Return the path of the new file or link. For a directory, this only checks that it can be created."""
        temporary = self._name_temporary(change)
        if entry.isdir():
            return temporary
        if entry.issym():
            os.symlink(change.returned.contents, temporary)
        else:
            # The umask, or the default ACL of the directory, limits the mode.
            with open(temporary, "xb", opener=lambda name, flags: os.open(name, flags, entry.mode)) as file:
                shutil.copyfileobj(cast(IO[bytes], self._archive.extractfile(entry)), file)
                if change.local.kind != ABSENT:
                    # A crash of the machine must not take both versions.
                    file.flush()
                    os.fsync(file.fileno())
                    _inherit_access(Path(temporary), entry.mode, self._directory / change.name)
        _set_time(temporary, entry)
        return temporary

    def _put_in_place(self, path: str, entry: tarfile.TarInfo, temporary: str) -> None:
        if (parent := path.rpartition("/")[0]) not in self._parents:
            Path(parent).mkdir(parents=True, exist_ok=True)
            self._parents.add(parent)
        if entry.isdir():
            Path(path).mkdir(entry.mode | 0o700, exist_ok=True)
            self._new_directories.append((path, entry))
        else:
            os.replace(temporary, path)


def _identify(status: os.stat_result | None) -> tuple[int, ...] | None:
    return status and (status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)


def _set_time(path: str, entry: tarfile.TarInfo) -> None:
    with contextlib.suppress(OSError, ArithmeticError, ValueError):  # some file systems store no times
        time_ns = int(decimal.Decimal(entry.pax_headers.get("mtime", entry.mtime)) * 10**9)
        os.utime(path, ns=(time_ns, time_ns), follow_symlinks=False)


def _inherit_access(new: Path, mode: int, old: Path) -> None:
    """Give a file the owner, the group and the ACL of the one that it replaces. It never becomes more readable."""
    status = old.stat()
    mode &= status.st_mode | 0o700 | (new.stat().st_mode & 0o033)
    with contextlib.suppress(OSError):
        os.chown(new, status.st_uid, -1)
    try:
        os.chown(new, -1, status.st_gid)
        for attribute in ACL_ATTRIBUTES if hasattr(os, "getxattr") else []:
            if acl := _read_acl(old, attribute):
                os.setxattr(new, attribute, acl)
            elif _read_acl(new, attribute):  # from its directory
                os.removexattr(new, attribute)
    except OSError:
        mode &= ~0o070
    # Some NFS servers discard the ACL on every chmod, and some file systems store no modes.
    with contextlib.suppress(OSError):
        if stat.S_IMODE(new.stat().st_mode) != mode:
            new.chmod(mode)


def _read_acl(path: Path, attribute: str) -> bytes:
    try:
        return os.getxattr(path, attribute)
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.ENOTSUP):
            raise
        return b""


def _make_refusal(id: str, plan: Plan, outcome: str, changes: list[Change]) -> Error:
    decisions = {change.decision for change in changes}
    reasons = [f"{change.name} {change.decision.value}" for change in changes[:NAMES_SHOWN]]
    reasons += [f"and {len(changes) - NAMES_SHOWN} more"] if len(changes) > NAMES_SHOWN else []
    fields = {"id": id, "message": f"task {id}: {outcome}: {'; '.join(reasons)}", "hint": _advise(plan, decisions)}
    return make_error({**fields, "code": "Invalid" if decisions & REFUSED else "Exists"})


def _advise(plan: Plan, decisions: set[Decision]) -> str:
    if Decision.PROTECTED in decisions:
        return "if you trust the task, pass trust=True"
    if decisions & REFUSED:
        return "files() returns the contents of all regular files"
    if not plan.has_succeeded:
        return "a task that did not succeed replaces no file, so use files(), or download to another directory"
    return f"{'pass force=True, or ' if decisions == {Decision.EXISTS} else ''}download to another directory"


def have_common_files(manifests: list[dict[str, Change]]) -> bool:
    """Return whether several manifests have one path, unless it is a directory in all of them."""
    kinds: dict[str, str] = {}
    for changes in manifests:
        for name, change in changes.items():
            if name in kinds and not kinds[name] == change.returned.kind == DIRECTORY:
                return True
            kinds[name] = change.returned.kind
    return False


def drop_superseded(manifests: list[dict[str, Change]], merged: dict[str, Change]) -> None:
    """Leave each file only in the last of the manifests that has the version of the merged one."""
    taken: set[str] = set()
    for changes in reversed(manifests):
        for name, change in list(changes.items()):
            chosen = merged.get(name)
            if not chosen or chosen.returned.kind == change.returned.kind == DIRECTORY:
                continue
            if name in taken or change != chosen:
                del changes[name]
            else:
                taken.add(name)
