# SPDX-License-Identifier: Apache-2.0
"""Packs the files of a task, and uploads the input that does not fit in it; see "inputs" in zkq-task(5).

The rules are those of src/base/tarball_write.c, which is not available over HTTP.
"""
from __future__ import annotations

import base64
import dataclasses
import hashlib
import io
import os
import stat
import tarfile
import time
import zlib
from logging import getLogger
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Any, BinaryIO, Iterable, Iterator, Mapping

from . import _archive
from ._errors import Invalid, Json

if TYPE_CHECKING:
    from ._client import Client

Pieces = list[tuple[str, int]]  # checksums and sizes

INPUT_MAX = 64 << 10  # the limit of the standard input within a task
PIECE_BYTES = 512 << 10  # fits into the 1 MiB that proxies commonly allow
# The number of pieces is limited, so they are larger from this offset on.
LARGE_PIECES_FROM, LARGE_PIECE_BYTES = 1 << 30, 4 << 20
CHECKSUM_BYTES = 8 << 20  # the parts of a file that files_digest hashes separately
NAME_BYTES_MAX = 128
PROGRAM_MODE = 0o755
EXTERNAL_GROUP = "zkq-external"  # marks the entries that a correction with "." does not remove
DIGEST_MODE_MASK = 0o755
PROGRESS_S = 5
log = getLogger("zkq")


@dataclasses.dataclass
class _Entry:
    kind: int  # stat.S_IFREG, S_IFDIR or S_IFLNK
    source: str | bytes  # a path, or the contents


class Files:
    """The files that the options "send" and "files" describe. Their contents are read when they are packed."""

    def __init__(
        self, paths: list[str], contents: Mapping[str, str | bytes], script: str | None = None, directory: str = "."
    ) -> None:
        """script is the name of the file that the task executes. The names of paths are relative to directory."""
        self.description = ", ".join([*paths, *contents])
        self._script, self._digest = script, 0
        self._entries: dict[str, _Entry] = {}
        self._roots = {_archive.name_of(path, directory): path for path in paths}
        # As in src/base/confine.h, the root directory permits nothing.
        self._permitted = {os.path.realpath(path) for path in [directory, *paths]} - {"/"}
        self._external = {name for name, path in self._roots.items()
                          if os.path.abspath(path) != os.path.abspath(os.path.join(directory, name))}
        self._parents = {str(parent) for name in [*self._roots, *contents] for parent in PurePosixPath(name).parents}
        for name, data in contents.items():
            _archive.check_name(name)
            self._add(os.path.normpath(name), _Entry(stat.S_IFREG, data.encode() if isinstance(data, str) else data))
        for path in paths:
            self._walk(_archive.name_of(path, directory), path, [])

    def add_missing(self, name: str, source: str | bytes) -> None:
        """Add a regular file from its path or its contents, unless there is one with that name."""
        self._entries.setdefault(name, _Entry(stat.S_IFREG, source))

    def list_paths(self) -> list[str]:
        """Return the local files and directories."""
        return [entry.source for entry in self._entries.values() if isinstance(entry.source, str)]

    def _add(self, name: str, entry: _Entry) -> None:
        old = self._entries.setdefault(name, entry)
        if old == entry or old.kind == entry.kind == stat.S_IFDIR:
            return
        if isinstance(old.source, bytes) or not _is_same_file(old.source, os.fsdecode(entry.source)):
            raise Invalid(f"send: two different files would both be named {name} on the worker; rename one")

    def _walk(self, name: str, path: str, above: list[os.stat_result]) -> None:
        if os.path.islink(path) and self._can_keep_link(name, path):
            self._add(name, _Entry(stat.S_IFLNK, path))
            return
        status = os.stat(path)
        real = PurePosixPath(os.path.realpath(path)) if os.path.islink(path) else None
        if real and self._permitted.isdisjoint(map(str, [real, *real.parents])):
            raise Invalid(f"send: the symbolic link {path} leads outside the current directory and the sent paths; "
                          "to follow it, add it to send")
        kind = stat.S_IFMT(status.st_mode)
        if kind not in (stat.S_IFREG, stat.S_IFDIR):
            raise Invalid(f"send: {path} is neither a regular file nor a directory")
        if any(os.path.samestat(status, other) for other in above):
            raise Invalid(f"send: {path} is a circular symbolic link")
        if name != ".":
            self._add(name, _Entry(kind, path))
        for child in sorted(os.listdir(path)) if kind == stat.S_IFDIR else []:
            self._walk(os.path.normpath(f"{name}/{child}"), os.path.join(path, child), [*above, status])

    def _can_keep_link(self, name: str, path: str) -> bool:
        """Return whether a symbolic link is safe, and will mean the same on the worker as it does here."""
        target = _archive.resolve_link(name, os.readlink(path))
        if target is None or name in self._parents or name == self._script:
            return False
        root = next((str(top) for top in [target, *target.parents] if str(top) in self._roots), None)
        return root is not None and _is_same_file(path, str(self._roots[root] / target.relative_to(root)))

    def peek(self, name: str, size: int) -> bytes:
        """Return the start of a regular file, or nothing if there is none of that name."""
        entry = self._entries.get(name)
        if not entry or entry.kind != stat.S_IFREG:
            return b""
        with _open(entry.source) as file:
            return file.read(size)

    def pack_inline(self) -> Json | None:
        """Return the fields of a task that has the files inline, or None if they are too large."""
        compressor, packed = zlib.compressobj(9, wbits=zlib.MAX_WBITS | 16), b""  # 16 selects gzip
        size = sum(name.count("/") for name in self._entries) * tarfile.BLOCKSIZE  # as the worker counts
        for piece in self.generate_pieces():
            packed += compressor.compress(piece)
            size += len(piece)
            if len(packed) > _archive.SENT_MAX or size > _archive.UNPACKED_MAX:
                return None
        packed += compressor.flush()
        fields = {"files_base64": base64.b64encode(packed).decode(), "files_digest": self.digest}
        return fields if len(packed) <= _archive.SENT_MAX else None

    @property
    def digest(self) -> str:
        """The field files_digest, once all pieces have been generated."""
        return f"{self._digest:064x}"

    def _add_to_digest(self, description: str, as_in_git: bool = False) -> None:
        """The first half of the digest covers only what git keeps."""
        half = int(hashlib.sha256(os.fsencode(description)).hexdigest()[:32], 16)
        self._digest ^= half << 128 if as_in_git else half

    def generate_pieces(self) -> Iterator[bytes]:
        """Yield the tar archive in pieces, most of which stay the same when some files change."""
        piece, offset = bytearray(), 0
        for block in self._generate_blocks():
            limit = PIECE_BYTES if offset < LARGE_PIECES_FROM else LARGE_PIECE_BYTES
            if piece and (block is None or len(piece) + len(block) > limit):
                offset += len(piece)
                yield bytes(piece)
                piece.clear()
            piece += block or b""
        yield bytes(piece)

    def _generate_blocks(self) -> Iterator[bytes | None]:
        """Yield the archive in blocks of at most PIECE_BYTES, and None where a piece should end."""
        self._digest = 0
        for name in (self._parents - {"."}).union(name for name, e in self._entries.items() if e.kind == stat.S_IFDIR):
            self._add_to_digest(name + "/")
        if "." in self._roots:
            root = tarfile.TarInfo(".")
            root.type, root.mode = tarfile.DIRTYPE, 0o755
            yield root.tobuf(tarfile.GNU_FORMAT)
        for name, entry in self._entries.items():
            header = self._make_header(name, entry)
            if zlib.crc32(os.fsencode(name)) % (2 * PIECE_BYTES) < header.size + 2 * tarfile.BLOCKSIZE:
                yield None
            yield header.tobuf(tarfile.GNU_FORMAT)
            checksum = hashlib.sha256()
            if header.issym():
                checksum.update(hashlib.sha256(os.fsencode(header.linkname)).digest())
            elif header.isreg():
                yield from _read_blocks(entry.source, header.size, checksum)
                yield bytes(-header.size % tarfile.BLOCKSIZE)
            if header.size >= PIECE_BYTES:
                yield None
            if not header.isdir():
                for mask, as_in_git in (stat.S_IXUSR, True), (DIGEST_MODE_MASK, False):
                    self._add_to_digest(f"{entry.kind | header.mode & mask:o} {checksum.hexdigest()} {name}", as_in_git)
        yield bytes(2 * tarfile.BLOCKSIZE)

    def _make_header(self, name: str, entry: _Entry) -> tarfile.TarInfo:
        header = tarfile.TarInfo(name)
        if isinstance(entry.source, bytes) or name == self._script or name.partition("/")[0] in self._external:
            header.gname = EXTERNAL_GROUP
        if isinstance(entry.source, bytes):
            header.size, header.mode = len(entry.source), PROGRAM_MODE
            return header
        status = os.stat(entry.source, follow_symlinks=entry.kind != stat.S_IFLNK)
        header.mode = PROGRAM_MODE if name == self._script else status.st_mode & 0o777
        header.mtime = int(status.st_mtime)
        if entry.kind == stat.S_IFLNK:
            header.type, header.linkname = tarfile.SYMTYPE, os.readlink(entry.source)
        elif entry.kind == stat.S_IFDIR:
            header.type = tarfile.DIRTYPE
        else:
            header.size = status.st_size
            header.mode |= stat.S_IXUSR if self.peek(name, 2) == b"#!" else 0
        return header


def _open(source: str | bytes) -> BinaryIO:
    return io.BytesIO(source) if isinstance(source, bytes) else open(source, "rb")


def _is_same_file(path: str, other: str) -> bool:
    """Return whether two paths lead to the same file, or both to none."""
    if not os.path.exists(path):
        return not os.path.lexists(other)
    return os.path.exists(other) and os.path.samefile(path, other)


def _read_blocks(source: str | bytes, size: int, checksum: Any) -> Iterator[bytes | None]:
    """Yield the contents of a file that must have this size, and add them to its checksum."""
    with _open(source) as file:
        before = None if isinstance(source, bytes) else os.fstat(file.fileno()).st_mtime_ns
        if size >= PIECE_BYTES:
            yield None
        while size >= 0 and (part := file.read(min(size + 1, CHECKSUM_BYTES))):
            size -= len(part)
            checksum.update(hashlib.sha256(part).digest())
            yield from _split(part)
        if size or before is not None and before != os.fstat(file.fileno()).st_mtime_ns:
            raise Invalid(f"send: {source!r} changed while it was being read; wait until it is complete")


def _split(data: bytes, size: int = PIECE_BYTES) -> Iterator[bytes]:
    return (data[start : start + size] for start in range(0, len(data), size))


def split_data(client: Client, data: bytes) -> Iterator[bytes]:
    """Cut data into pieces. Large ones need fewer requests, but a proxy may refuse them."""
    return _split(data, PIECE_BYTES if client._over_http and len(data) < LARGE_PIECES_FROM else LARGE_PIECE_BYTES)


async def _put_piece(client: Client, queue: str, piece: bytes) -> str:
    request = {"queue": queue, "sha256": hashlib.sha256(piece).hexdigest()}
    if not (await client._call("input.put", request))["stored"]:
        await client._call("input.put", {**request, "data": piece})
    return request["sha256"]


async def put_pieces(client: Client, queue: str, pieces: Iterable[bytes], name: str) -> Pieces:
    """Store the pieces that the store lacks. name is for the progress messages."""
    stored, reported = [], time.monotonic()
    for piece in pieces:
        stored.append((await _put_piece(client, queue, piece), len(piece)))
        if time.monotonic() - reported >= PROGRESS_S:
            log.info("sending %s: %d MiB", name, sum(size for _, size in stored) >> 20)
            reported = time.monotonic()
    return stored


async def put_list(client: Client, queue: str, pieces: Pieces, name: str, kind: str) -> Json:
    """Like upload_bytes(), for the concatenation of stored pieces."""
    sha256 = await _put_piece(client, queue, "".join("%s %d\n" % piece for piece in pieces).encode())
    return {"name": name, "as": kind, "size": sum(size for _, size in pieces), "sha256": sha256}


async def _upload_pieces(client: Client, queue: str, pieces: Iterable[bytes], name: str, kind: str) -> Json:
    return await put_list(client, queue, await put_pieces(client, queue, pieces, name), name, kind)


async def upload_bytes(client: Client, queue: str, data: bytes, name: str, kind: str = "file") -> Json:
    """Store data unless the store has it, and return an element for the field "inputs" of the queue's tasks.

    kind is the member "as": "file", "stdin" or "archive". Raise TooLarge if no store is set up.
    """
    return await _upload_pieces(client, queue, _split(data), name, kind)


async def upload_input(client: Client, queue: str, definition: Json) -> None:
    """Upload what make_task() has left in "send" and "stdin" of a task, or of the tasks of a job, and replace it."""
    for task in [definition, definition.get("defaults", {}), *definition.get("tasks", [])]:
        inputs = []
        if isinstance(task.get("stdin"), bytes):
            inputs.append(await upload_bytes(client, queue, task.pop("stdin"), "standard input", "stdin"))
        if "send" in task:
            files: Files = task.pop("send")
            name = "".join(filter(str.isprintable, files.description)).encode()[:NAME_BYTES_MAX].decode(errors="ignore")
            inputs.append(await _upload_pieces(client, queue, files.generate_pieces(), name, "archive"))
            task["files_digest"] = files.digest
        if inputs:
            task["inputs"] = [*task.get("inputs", []), *inputs]
