# SPDX-License-Identifier: Apache-2.0
"""The tar archives in which files travel to and from tasks."""
from __future__ import annotations

import contextlib
import errno
import filecmp
import fnmatch
import os
import re
import shutil
import stat
import tarfile
import tempfile
import warnings
from pathlib import Path, PurePosixPath
from typing import IO, Iterator, cast

from ._errors import Invalid, Json
from ._runner import VALUES_FILE

# The limits of zkq-task(5) for files_base64.
SENT_MAX = 64 << 10
UNPACKED_MAX = 64 << 20
EXPANSION_MAX = 20  # as in src/base/tarball_read.c
# The names of ".git" on any file system, once the invisible characters of macOS are removed.
GIT_NAME = re.compile(r"(\.git|git~1)[. ]*(:.*)?", re.IGNORECASE | re.DOTALL)
INVISIBLE = re.compile("[\u200c-\u200f\u202a-\u202e\u206a-\u206f\ufeff]")
CHARACTER_CLASSES = {"alnum": "A-Za-z0-9", "alpha": "A-Za-z", "digit": "0-9", "lower": "a-z", "upper": "A-Z"}
CHARACTER_CLASSES |= {"blank": " \t", "punct": ":-@!-/[-`{-~", "space": " \t-\r", "xdigit": "0-9A-Fa-f"}


def name_of(path: str | os.PathLike[str], directory: str = ".") -> str:
    """Return the name of a sent file on the worker: its path below the directory, or else its base name."""
    relative = Path(os.path.relpath(path, directory))
    return os.path.basename(os.path.abspath(path)) if ".." in relative.parts else str(relative)


def check_name(name: str) -> None:
    """Raise Invalid unless a file can be sent under this name."""
    if not is_below(name):
        raise Invalid(f"file {name!r}: the name must be a relative path without '..'")


def resolve_link(name: str, text: str) -> PurePosixPath | None:
    """Return the name that a symbolic link refers to, or None unless it is safe as src/base/tarball.h defines it."""
    base, steps = PurePosixPath(name).parent.parts, PurePosixPath(text).parts
    while base and steps[:1] == ("..",):
        base, steps = base[:-1], steps[1:]
    return None if not text or text.startswith("/") or ".." in steps else PurePosixPath(*base, *steps)


def _list_entries(archive: tarfile.TarFile) -> list[tarfile.TarInfo]:
    """Return the entries of a returned archive, which is not trusted, except for the values of an Executor."""
    entries = [entry for entry in archive if entry.name not in (".", VALUES_FILE)]
    for entry in entries:
        is_safe_link = entry.issym() and resolve_link(entry.name, entry.linkname)
        if entry.issparse() or entry.size < 0:
            raise Invalid(f"returned file {entry.name!r}: it is sparse, so its size is not that of its data")
        if not (entry.isreg() or entry.isdir() or is_safe_link) or not is_below(entry.name):
            raise Invalid(f"returned file {entry.name!r}: not a regular file or a safe link with a relative path")
    return entries


def unpack(file: IO[bytes]) -> Iterator[tuple[tarfile.TarInfo, IO[bytes]]]:
    """Yield the regular files of a returned archive, and the links to them."""
    with tarfile.open(fileobj=file, mode="r:") as archive:
        for entry in _list_entries(archive):
            try:
                content = archive.extractfile(entry)
            except (KeyError, RecursionError):  # a broken or circular link
                continue
            if content:
                yield entry, content


def check_room(place: int | Path, files: int, size: int) -> None:
    """Raise OSError unless the file system of a descriptor or directory can take this many files of this total size."""
    while isinstance(place, Path) and not place.exists():
        place = place.absolute().parent
    disk = os.statvfs(place)
    if disk.f_blocks and (size // disk.f_frsize + files > disk.f_bavail or disk.f_files and files > disk.f_favail):
        raise OSError(errno.ENOSPC, f"cannot write the returned files of {size} bytes: {os.strerror(errno.ENOSPC)}")


def _count_files(entries: list[tarfile.TarInfo]) -> int:
    """Return the most files and directories that the entries can create."""
    names = [PurePosixPath(entry.name).parts for entry in entries]
    return sum(len(name) - len(os.path.commonprefix([name, previous])) for name, previous in zip(names, [(), *names]))


def extract(
    file: IO[bytes], directory: Path, return_spec: Json, replace: bool, trusted: bool
) -> tuple[list[Path], list[Path]]:
    """Write the files of a returned archive below a directory. Each appears complete or not at all.

    return_spec has the task's fields "return" and "script_returns". Nothing is written if a file was not requested.
    Unless the patterns are trusted, a file for which _is_protected() is true cannot be written.
    If a file cannot be written, its error is raised after the others are written.
    Return their paths, and the paths of the existing files with other contents that were kept because replace is false.
    """
    paths: list[Path] = []
    kept: list[Path] = []
    errors: list[Exception] = []
    archive_size = file.seek(0, os.SEEK_END)
    file.seek(0)
    with tarfile.open(fileobj=file, mode="r:") as archive:
        entries = [entry for entry in _list_entries(archive) if _is_entry_wanted(entry, directory, return_spec)]
        count = _count_files(entries)
        if not trusted and count * tarfile.BLOCKSIZE > max(UNPACKED_MAX, EXPANSION_MAX * archive_size):
            raise Invalid(f"the returned archive would create {count} files; if you trust it, pass trust=True")
        check_room(directory, count, sum(entry.size for entry in entries))
        new_directories = [entry for entry in entries if entry.isdir() and not os.path.lexists(directory / entry.name)
                           and (trusted or not _is_entry_protected(entry, directory))]
        # Links come last, so that no file is written through them.
        for entry in sorted(entries, key=tarfile.TarInfo.issym):
            try:
                if not trusted and _is_entry_protected(entry, directory):
                    _check_unchanged(archive, entry, directory)
                    continue
                written = _write(archive, entry, directory, replace)
            except (OSError, Invalid) as error:
                errors.append(error)
            else:
                if not entry.isdir():
                    (paths if written else kept).append(directory / entry.name)
    if errors:
        raise errors[0]
    for entry in filter(lambda entry: (directory / entry.name).is_dir(), new_directories):
        _set_attributes(directory / entry.name, entry, 0o700 | (directory / entry.name).stat().st_mode & stat.S_ISGID)
    return paths, kept


def _set_attributes(path: Path, entry: tarfile.TarInfo, added_mode: int) -> None:
    with contextlib.suppress(OSError, OverflowError):  # some file systems store neither modes nor times
        if not entry.issym():
            path.chmod(entry.mode & 0o777 | added_mode)
        if entry.mtime > 0:
            os.utime(path, (entry.mtime, entry.mtime), follow_symlinks=False)


def _write(archive: tarfile.TarFile, entry: tarfile.TarInfo, directory: Path, replace: bool) -> bool:
    """Write one returned file. Return False if an existing file with other contents is kept."""
    path = directory / entry.name
    if not path.parent.resolve().is_relative_to(directory.resolve()):
        raise Invalid(f"returned file {entry.name!r}: a symbolic link leads out of {directory}")
    if entry.issym() and path.parent.resolve() != (directory.resolve() / entry.name).parent:
        raise Invalid(f"returned link {entry.name!r}: its directory is a symbolic link, which changes where it leads")
    (path if entry.isdir() else path.parent).mkdir(parents=True, exist_ok=True)
    if entry.isdir():
        return True
    with tempfile.TemporaryDirectory(dir=path.parent, prefix=".zkq-") as temporary:
        partial = Path(temporary, path.name)
        if entry.issym():
            partial.symlink_to(entry.linkname)
        else:
            with partial.open("wb") as target:
                shutil.copyfileobj(cast(IO[bytes], archive.extractfile(entry)), target)
        if not replace and os.path.lexists(path):
            if entry.issym():
                return path.is_symlink() and os.readlink(path) == entry.linkname
            return path.is_file() and filecmp.cmp(partial, path, shallow=False)
        _set_attributes(partial, entry, stat.S_IRUSR)
        partial.replace(path)
    return True


def _is_protected(name: PurePosixPath) -> bool:
    """Like confine_is_protected() of src/base/confine.h. A link to the top directory would expose its hidden files."""
    return not name.parts or name.parts[0].startswith(".") or any(
        GIT_NAME.fullmatch(INVISIBLE.sub("", part)) for part in name.parts)


def _is_entry_protected(entry: tarfile.TarInfo, directory: Path) -> bool:
    """Return whether an entry, the place to which local links lead it, or its own target is protected."""
    path = directory / entry.name
    names = [PurePosixPath(entry.name), PurePosixPath(os.path.relpath(path.parent.resolve() / path.name, directory.resolve()))]
    target = resolve_link(entry.name, entry.linkname) if entry.issym() else None
    return any(map(_is_protected, names if target is None else [*names, target]))


def _check_unchanged(archive: tarfile.TarFile, entry: tarfile.TarInfo, directory: Path) -> None:
    """Raise Invalid unless leaving out an entry is no loss, as for the .git of a checkout that was sent."""
    path = directory / entry.name
    same = entry.isdir() or entry.issym() and path.is_symlink() and os.readlink(path) == entry.linkname
    if entry.isreg() and path.resolve() == directory.resolve() / entry.name and path.is_file():
        with path.open("rb") as ours:
            theirs = cast(IO[bytes], archive.extractfile(entry))
            same = all(ours.read(len(block)) == block for block in iter(lambda: theirs.read(SENT_MAX), b""))
            same = same and not ours.read(1)
    if not same:
        raise Invalid(f"returned file {entry.name!r} was not written: it is hidden, in a .git, or outside {directory}; "
                      "if you trust the task, pass trust=True")


def _is_entry_wanted(entry: tarfile.TarInfo, directory: Path, return_spec: Json) -> bool:
    """Like _is_wanted(). A link may only lead to a file that the archive could have written itself."""
    if not _is_wanted(entry.name, directory, return_spec):
        return False
    return not entry.issym() or _is_wanted(str(resolve_link(entry.name, entry.linkname)), directory, return_spec)


def _is_wanted(name: str, directory: Path, return_spec: Json) -> bool:
    """Return False for a hidden file that only a script has requested. Raise Invalid if no pattern matches."""
    patterns = return_spec.get("return", [])
    if any(_matches(pattern, name) for pattern in patterns[return_spec.get("script_returns", 0):]):
        return True
    if not any(_matches(pattern, name) for pattern in patterns):
        raise Invalid(f"returned file {name!r}: it matches none of the task's patterns, so nothing was written")
    resolved = os.path.relpath((directory / PurePosixPath(name).parent).resolve(), directory.resolve())
    if any(part.startswith(".") for part in PurePosixPath(name).parts + Path(resolved).parts):
        warnings.warn(f"returned file {name!r} is not written: the patterns of a script select no hidden files")
        return False
    return True


def _matches(pattern: str, name: str) -> bool:
    """Return whether a pattern of glob(7) matches a file or one of the directories that contain it."""
    wanted, parts = PurePosixPath(pattern).parts, PurePosixPath(name).parts
    return wanted == parts[:len(wanted)] or len(wanted) <= len(parts) and all(map(_matches_component, wanted, parts))


def _matches_component(pattern: str, name: str) -> bool:
    def translate(match: re.Match[str]) -> str:
        """Convert an escaped character or a bracket expression to the syntax of fnmatch."""
        if match[1]:
            return f"[{match[1]}]" if match[1] in "*?[" else match[1]
        members = re.sub(r"\[:(\w+):\]", lambda named: CHARACTER_CLASSES.get(named[1], ""), match[3])
        return f"[{'!' if match[2] else ''}{members}]"

    if name.startswith(".") and not pattern.startswith((".", "\\.")):
        return False
    return fnmatch.fnmatchcase(name, re.sub(r"\\(.)|\[([!^]?)(\]?(?:\[:\w+:\]|[^]])*)\]", translate, pattern))


def is_below(name: str) -> bool:
    path = PurePosixPath(name)
    return bool(path.parts) and not path.is_absolute() and ".." not in path.parts
