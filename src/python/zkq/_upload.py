# SPDX-License-Identifier: Apache-2.0
"""Finds the files of a task, and uploads the input that does not fit in it; see "inputs" in zkq-task(5).

The rules are those of src/files/manifest_scan.c, which is not available over HTTP.
"""
from __future__ import annotations

import base64
import hashlib
import os
import re
import stat
import tarfile
import time
import warnings
import zlib
from logging import getLogger
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Iterable, Iterator, Mapping, Sequence

from . import _archive, _manifest
from ._errors import Error, Invalid, Json, TooLarge
from ._manifest import DIRECTORY, EXTERNAL, FILE, LINK, MEMBER, NO_TIME, PROGRAM, Entry
from ._manifest import LARGE_PIECE_BYTES, LARGE_PIECES_FROM, PIECE_BYTES, split
from ._patterns import is_excluded

if TYPE_CHECKING:
    from ._client import Client

Pieces = list[tuple[str, int]]  # checksums and sizes

INPUT_MAX = 64 << 10  # the limit of the standard input within a task
INLINE_MEMBERS_MAX = 2048  # with a file store, a larger tree of members is not unpacked by each of them
NAME_BYTES_MAX = 128
GROUP_PIECES_MAX, GROUP_BYTES_MAX = 8, 2 * LARGE_PIECE_BYTES  # in flight at once, as in libzkq
BUSY_CODES = "Overloaded", "Unreachable"  # zkq-web, or a proxy with status 429, may still take one request at a time
PROGRESS_S = 5
TEMPLATE = re.compile(r"\{[0-9#./]*\}")
REPLACEMENT = re.compile(r"\{\{\}|(?<!\$)\{(?:#|([1-9][0-9]{0,2})?(|\.|/|//|/\.))\}")
log = getLogger("zkq")


def expand_path(template: str, index: int, item: str | list[str] | None) -> list[str]:
    """Return the paths that a template gives for one member, as src/codec/template.c does."""
    columns = item if isinstance(item, list) else [str(index) if item is None else item]

    def list_values(match: re.Match[str]) -> list[str]:
        number = int(match[1] or 0)
        if match[0] in ("{{}", "{#}"):
            return ["{" if match[0] == "{{}" else str(index)]
        if not isinstance(item, list) and number > (item is not None):
            return [match[0]]
        if number > len(columns):
            raise Invalid(f"send: {template}: the item {item} has no column {number}")
        return [_modify(value, match[2]) for value in (columns[number - 1 : number] if number else columns)]

    whole = REPLACEMENT.fullmatch(template)
    return list_values(whole) if whole else [REPLACEMENT.sub(lambda match: " ".join(list_values(match)), template)]


def _modify(value: str, modifier: str) -> str:
    if not modifier:
        return value
    value = value.rstrip("/") or value[:1]
    if modifier == "//":
        return os.path.dirname(value) or "."
    if modifier.startswith("/"):
        value = os.path.basename(value) or value
    return os.path.splitext(value)[0] if "." in modifier else value


def stat_uncached(path: str, follow_symlinks: bool = True) -> os.stat_result:
    """Like os.stat(). NFS misses an edit from another machine until the file is opened, so this opens a regular one."""
    status = os.stat(path, follow_symlinks=follow_symlinks)
    if not stat.S_ISREG(status.st_mode):
        return status
    os.close(os.open(path, os.O_RDONLY | os.O_NONBLOCK))
    return os.stat(path, follow_symlinks=follow_symlinks)


def _is_within(path: str, directory: str) -> bool:
    return PurePosixPath(os.path.realpath(path)).is_relative_to(os.path.realpath(directory))


# The files from which the clients of this process read their access keys and tokens.
key_files: set[str] = set()


def _check_patterns(patterns: Sequence[str]) -> None:
    """Raise Invalid for the syntax of other tools, which would silently send what the user wants to keep back."""
    for pattern in patterns:
        is_foreign = "**" in pattern or pattern.startswith("!") or ("{" in pattern and "}" in pattern)
        if is_foreign or not pattern.strip("./") or ".." in pattern.split("/"):
            raise Invalid(
                f"exclude: {pattern!r} is not supported; give a list of names or relative paths with *, ? " "or [...]"
            )


class Files:
    """The files that the options "send" and "files" describe. Their contents are read when they are packed."""

    def __init__(
        self,
        paths: list[str],
        contents: Mapping[str, str | bytes],
        script: str | None = None,
        directory: str = ".",
        exclude: Sequence[str] = (),
        members: Sequence[tuple[int, str | list[str] | None]] = (),
        share: Sequence[str] = (),
    ) -> None:
        """script is the name of the file that the task executes. The names of paths are relative to directory.

        members has the index and the item of each member of an array.
        """
        _check_patterns(exclude)
        if any(TEMPLATE.search(path) for path in share):
            raise Invalid("share: the path must have no replacement string; use send for the files of a member")
        paths = [*paths, *share]
        self.description = ", ".join([*paths, *contents])
        templates = [path for path in paths if members and TEMPLATE.search(path)]
        shared = [_archive.name_of(path, directory) for path in share]
        fields = [("send_each", templates), ("share", shared), ("excluded", exclude)]
        self._fields = {name: list(value) for name, value in fields if value}
        self._script, self._exclude = script, exclude
        self._key_files = [os.stat(path) for path in list(key_files) if os.path.exists(path)]
        self._found_keys: set[str] = set()
        self._entries: dict[str, Entry] = {}
        tops = [(_archive.name_of(path, directory), path, False) for path in paths if path not in templates]
        for path in {path for template in templates for member in members for path in expand_path(template, *member)}:
            if os.path.isabs(path) or ".." in path.split("/") or not _is_within(path, directory):
                raise Invalid(
                    f"send: {path}: the file of a member must have a relative path without '..', and must "
                    "not lead out of the current directory"
                )
            tops.append((os.path.normpath(path), path, True))
        self._followed = {
            str(part)
            for name in [*contents, *(top[0] for top in tops)]
            for part in [name, *PurePosixPath(name).parents]
        }
        for name, data in contents.items():
            _archive.check_name(name)
            self.add_missing(os.path.normpath(name), data.encode() if isinstance(data, str) else data)
        for name, path, of_member in tops:
            if _archive.is_trash(name) or _archive.is_trash(os.path.realpath(path)):
                raise Invalid(
                    f"send: {path}: the trash is never sent; leave it out, or move the file out of .zkq-trash"
                )
            if os.path.basename(name).startswith(_archive.PARTIAL_PREFIX):
                raise Invalid(f"send: {path}: an incomplete download is never sent; remove it, or leave it out")
            is_external = not os.path.exists(os.path.join(directory, name)) or not os.path.samefile(
                path, os.path.join(directory, name)
            )
            self._walk(name, path, path, {MEMBER} if of_member else {EXTERNAL} if is_external else set())
        for name in sorted(self._found_keys - self._entries.keys()):
            self._fields.setdefault("excluded", []).append("./" + re.sub(r"[*?[\\]", r"\\\g<0>", name))
            warnings.warn(
                f"{name} was not sent, because it has your access key or token; to give it to everyone who can read "
                "the queue, name it in send"
            )

    def add_missing(self, name: str, source: str | bytes, replace: bool = False) -> None:
        """Add a regular file from its path or its contents, unless there is one with that name and replace is false."""
        if replace:
            self._entries.pop(name, None)
        flags = {PROGRAM} if name == self._script else set()
        if isinstance(source, bytes):
            self._entries.setdefault(name, Entry(name, FILE, source, flags | {EXTERNAL, NO_TIME}))
        else:
            self._entries.setdefault(name, Entry(name, FILE, source, flags | {EXTERNAL}, stat_uncached(source)))

    def list_names(self) -> list[str]:
        """Return the names on the worker."""
        return list(self._entries)

    def list_paths(self) -> list[str]:
        """Return the local files and directories."""
        return [entry.source for entry in self._entries.values() if isinstance(entry.source, str)]

    def _add(self, entry: Entry) -> None:
        old = self._entries.setdefault(entry.name, entry)
        if not (old.status and entry.status and os.path.samestat(old.status, entry.status)):
            raise Invalid(f"send: two different files would both be named {entry.name} on the worker; rename one")
        old.flags &= entry.flags

    def _walk(self, name: str, path: str, top: str, flags: set[str]) -> None:
        status = stat_uncached(path, follow_symlinks=path == top)
        if stat.S_ISLNK(status.st_mode) and name in self._followed:
            # Another given path leads through the link. It gets the other files only if they are being sent anyway.
            if not os.path.exists(path) or not _is_within(path, top):
                return
            status = os.stat(path)
        kind = {stat.S_IFREG: FILE, stat.S_IFDIR: DIRECTORY, stat.S_IFLNK: LINK}.get(stat.S_IFMT(status.st_mode))
        if not kind and path == top:
            raise Invalid(f"send: {path} is neither a regular file nor a directory")
        if not kind:
            warnings.warn(f"{name} was not sent, because it is a socket, a pipe or a device")
        elif path != top and any(os.path.samestat(status, key_file) for key_file in self._key_files):
            self._found_keys.add(name)
        elif name != ".":
            link = os.readlink(path) if kind == LINK else ""
            self._add(Entry(name, kind, path, flags | ({PROGRAM} if name == self._script else set()), status, link))
        for child in os.listdir(path) if kind == DIRECTORY else []:
            child_name = os.path.normpath(f"{name}/{child}")
            is_reserved = _archive.TRASH_NAME.fullmatch(child) or child.startswith(_archive.PARTIAL_PREFIX)
            if not is_reserved and not is_excluded(self._exclude, child_name):
                self._walk(child_name, os.path.join(path, child), top, flags)

    def peek(self, name: str, size: int) -> bytes:
        """Return the start of a regular file, or nothing if there is none of that name."""
        entry = self._entries.get(name)
        if not entry or entry.kind != FILE:
            return b""
        with entry.open() as file:
            return file.read(size)

    def _list_entries(self) -> list[Entry]:
        return _manifest.sort_entries(self._entries.values())

    @property
    def size(self) -> int:
        return sum(entry.size for entry in self._entries.values())

    @property
    def fields(self) -> Json:
        """The fields of the task that go with the files, once these have been packed."""
        return {**self._fields, "files_digest": _manifest.compute_digest(self._list_entries())}

    def pack_inline(self) -> Json | None:
        """Return the fields of a task that has the files inline, or None if they are too large."""
        if self.size + sum(name.count("/") + 1 for name in self._entries) * tarfile.BLOCKSIZE > _archive.UNPACKED_MAX:
            return None
        compressor, packed = zlib.compressobj(9, wbits=zlib.MAX_WBITS | 16), b""  # 16 selects gzip
        for block in _manifest.generate_tar(self._list_entries()):
            packed += compressor.compress(block)
            if len(packed) > _archive.SENT_MAX:
                return None
        packed += compressor.flush()
        fields = {"files_base64": base64.b64encode(packed).decode(), **self.fields}
        return fields if len(packed) <= _archive.SENT_MAX else None

    def pack(self) -> Json:
        """Return the fields of a task, which must pass through upload_input()."""
        inline = self.pack_inline() or {}
        if inline and ("send_each" not in inline or len(inline["files_base64"]) <= INLINE_MEMBERS_MAX):
            return inline
        return {**inline, "send": self}

    def generate_pieces(self) -> Iterator[bytes]:
        return _manifest.generate_pieces(self._list_entries())


def split_data(client: Client, data: bytes) -> Iterator[bytes]:
    """Cut data into pieces. Large ones need fewer requests, but a proxy may refuse them."""
    return split(data, PIECE_BYTES if client._over_http and len(data) < LARGE_PIECES_FROM else LARGE_PIECE_BYTES)


async def _put_together(client: Client, queue: str, pieces: dict[str, bytes]) -> None:
    """Ask for all these pieces at once, and then upload those that the store lacks. The keys are their checksums."""
    requests: list[Json] = [{"queue": queue, "sha256": sha256} for sha256 in pieces]
    answers = await client._call_all("input.put", requests)
    missing = [request for request, answer in zip(requests, answers) if not answer["stored"]]
    await client._call_all("input.put", [{**request, "data": pieces[request["sha256"]]} for request in missing])


def _group_pieces(pieces: Iterable[bytes]) -> Iterator[list[bytes]]:
    """Yield as many consecutive pieces as may be in flight at once."""
    group: list[bytes] = []
    for piece in pieces:
        if len(group) == GROUP_PIECES_MAX or sum(map(len, group)) + len(piece) > GROUP_BYTES_MAX:
            yield group
            group = []
        group.append(piece)
    if group:
        yield group


async def put_pieces(client: Client, queue: str, pieces: Iterable[bytes], name: str) -> Pieces:
    """Store the pieces that the store lacks. name is for the progress messages."""
    stored: Pieces = []
    reported, is_throttled = time.monotonic(), False
    for group in _group_pieces(pieces):
        checksums = [hashlib.sha256(piece).hexdigest() for piece in group]
        try:
            if not is_throttled:
                await _put_together(client, queue, dict(zip(checksums, group)))
        except Error as error:
            if len(group) == 1 or error.code not in BUSY_CODES:
                raise
            is_throttled = True
        for sha256, piece in zip(checksums, group):
            if is_throttled:
                await _put_together(client, queue, {sha256: piece})
            stored.append((sha256, len(piece)))
        if time.monotonic() - reported >= PROGRESS_S:
            log.info("sending %s: %d MiB", name, sum(size for _, size in stored) >> 20)
            reported = time.monotonic()
    return stored


async def put_list(client: Client, queue: str, pieces: Pieces, name: str, kind: str) -> Json:
    """Like upload_bytes(), for the concatenation of stored pieces."""
    ((sha256, _),) = await put_pieces(client, queue, ["".join("%s %d\n" % piece for piece in pieces).encode()], name)
    return {"name": name, "as": kind, "size": sum(size for _, size in pieces), "sha256": sha256}


async def put_tree(client: Client, queue: str, pieces: Iterable[bytes], name: str, size: int) -> Json:
    """Like upload_bytes(), for the results of Files.generate_pieces() and Files.size."""
    root, _ = (await put_pieces(client, queue, pieces, name))[-1]
    return {"name": name, "as": "archive", "size": size, "sha256": root}


async def upload_bytes(client: Client, queue: str, data: bytes, name: str, kind: str = "file") -> Json:
    """Store data unless the store has it, and return an element for the field "inputs" of the queue's tasks.

    kind is the member "as": "file" or "stdin". Raise TooLarge if no store is set up.
    """
    return await put_list(client, queue, await put_pieces(client, queue, split(data), name), name, kind)


async def upload_input(client: Client, queue: str, definition: Json) -> None:
    """Upload what make_task() has left in "send" and "stdin" of a task, or of the tasks of a job, and replace it."""
    for task in [definition, definition.get("defaults", {}), *definition.get("tasks", [])]:
        inputs = []
        if isinstance(task.get("stdin"), bytes):
            inputs.append(await upload_bytes(client, queue, task.pop("stdin"), "standard input", "stdin"))
        if "send" in task:
            files: Files = task.pop("send")
            name = "".join(filter(str.isprintable, files.description)).encode()[:NAME_BYTES_MAX].decode(errors="ignore")
            try:
                inputs.append(await put_tree(client, queue, files.generate_pieces(), name, files.size))
                task.pop("files_base64", None)
            except TooLarge:
                if "files_base64" not in task:
                    raise
            task.update(files.fields)
        if inputs:
            task["inputs"] = [*task.get("inputs", []), *inputs]
