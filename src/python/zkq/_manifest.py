# SPDX-License-Identifier: Apache-2.0
"""Turns the entries of a tree into pieces or a tar archive; see "Trees of files" in zkq-task(5).

The rules are those of src/files/manifest.h, which is not available over HTTP.
"""
from __future__ import annotations

import dataclasses
import hashlib
import io
import os
import stat
import tarfile
import zlib
from typing import BinaryIO, Iterable, Iterator
from urllib.parse import quote

from ._errors import Invalid

MAGIC = b"zkq-tree 1\n"
PIECE_BYTES = 512 << 10  # fits into the 1 MiB that proxies commonly allow
# The number of pieces is limited, so they are larger from this offset on.
LARGE_PIECES_FROM, LARGE_PIECE_BYTES = 1 << 30, 4 << 20
CHECKSUM_BYTES = 8 << 20  # the blocks of a file that its checksum hashes separately
PART_BYTES = 64 << 10  # the average size of the parts of a long manifest
FILE_WEIGHT = 1024  # limits the number of tiny files in a piece
DIGEST_MODE_MASK = 0o755
UNESCAPED = "".join(map(chr, range(33, 127))).replace("%", "")
PROGRAM, EXTERNAL, MEMBER, NO_TIME = FLAGS = "p", "e", "m", "t"
FILE, DIRECTORY, LINK = "f", "d", "l"


@dataclasses.dataclass
class Entry:
    name: str
    kind: str
    source: str | bytes  # a local path, or the contents
    flags: set[str]
    status: os.stat_result | None = None  # of the local file
    link: str = ""
    checksum: str = ""  # of a file, once it has been read
    extents: list[str] = dataclasses.field(default_factory=list)

    @property
    def size(self) -> int:
        if self.kind != FILE:
            return 0
        return self.status.st_size if self.status else len(self.source)

    @property
    def mode(self) -> int:
        mode = self.status.st_mode & 0o777 if self.status else 0o755
        return mode | 0o100 | (mode & 0o444) >> 2 if PROGRAM in self.flags and not mode & 0o100 else mode

    @property
    def time(self) -> str:
        return "%d.%09d" % divmod(self.status.st_mtime_ns if self.status else 0, 10**9)

    @property
    def letters(self) -> str:
        return "".join(flag for flag in FLAGS if flag in self.flags)

    def open(self) -> BinaryIO:
        return io.BytesIO(self.source) if isinstance(self.source, bytes) else open(self.source, "rb")


def sort_entries(entries: Iterable[Entry]) -> list[Entry]:
    return sorted(entries, key=lambda entry: os.fsencode(entry.name).split(b"/"))


def split(data: bytes, size: int = PIECE_BYTES) -> Iterator[bytes]:
    return (data[start : start + size] for start in range(0, len(data), size))


def _check_unchanged(entry: Entry, file: BinaryIO, is_complete: bool = True) -> None:
    old = entry.status
    new = old and os.fstat(file.fileno())
    if (
        not is_complete
        or old
        and new
        and not (os.path.samestat(old, new) and (old.st_size, old.st_mtime_ns) == (new.st_size, new.st_mtime_ns))
    ):
        raise Invalid(f"send: {entry.name} changed while it was being read; wait until it is complete, or exclude it")


def _read_contents(entry: Entry) -> Iterator[bytes]:
    """Yield the contents of a file in pieces, and set its checksum."""
    digests, done = [], 0
    with entry.open() as file:
        _check_unchanged(entry, file)
        while done <= entry.size and (block := file.read(min(entry.size - done + 1, CHECKSUM_BYTES))):
            digests.append(hashlib.sha256(block).digest())
            yield from split(block, PIECE_BYTES if done < LARGE_PIECES_FROM else LARGE_PIECE_BYTES)
            done += len(block)
        _check_unchanged(entry, file, done == entry.size)
    entry.checksum = _join_digests(digests)


def _join_digests(digests: list[bytes]) -> str:
    return digests[0].hex() if len(digests) == 1 else hashlib.sha256(b"".join(digests)).hexdigest()


def compute_checksum(path: os.PathLike[str]) -> str:
    """Return the checksum that a manifest has for the contents of a local file."""
    with open(path, "rb") as file:
        return _join_digests([hashlib.sha256(block).digest() for block in iter(lambda: file.read(CHECKSUM_BYTES), b"")])


def compute_digest(entries: list[Entry]) -> str:
    """Return the field files_digest for entries that have been read."""
    as_in_git, complete = hashlib.sha256(), hashlib.sha256()

    def describe(entry: Entry, mask: int) -> bytes:
        mode = entry.mode & mask if entry.kind == FILE else 0
        return os.fsencode(
            f"{entry.name}\0{entry.kind} {int(MEMBER in entry.flags)} {mode:o} {entry.size} "
            f"{entry.link or entry.checksum}\0"
        )

    for entry, following in zip(entries, [entry.name for entry in entries[1:]] + [""]):
        if entry.kind != DIRECTORY:
            as_in_git.update(describe(entry, stat.S_IXUSR))
        if not following.startswith(entry.name + "/"):
            complete.update(describe(entry, DIGEST_MODE_MASK))
    return as_in_git.hexdigest()[:32] + complete.hexdigest()[:32]


def generate_tar(entries: list[Entry]) -> Iterator[bytes]:
    for entry in entries:
        header = tarfile.TarInfo(os.fsencode(entry.name).decode(errors="surrogateescape"))
        header.type = {FILE: tarfile.REGTYPE, DIRECTORY: tarfile.DIRTYPE, LINK: tarfile.SYMTYPE}[entry.kind]
        header.linkname = os.fsencode(entry.link).decode(errors="surrogateescape")
        header.mode, header.size, header.gname = entry.mode, entry.size, entry.letters and "zkq:" + entry.letters
        header.pax_headers = {"hdrcharset": "BINARY", "mtime": entry.time}
        yield header.tobuf(tarfile.PAX_FORMAT, "utf-8", "surrogateescape")
        if entry.kind == FILE:
            yield from _read_contents(entry)
            yield bytes(-entry.size % tarfile.BLOCKSIZE)
    yield bytes(2 * tarfile.BLOCKSIZE)


def _group(items: Iterable[tuple[Entry, bytes]], average: int, weight: int = 0) -> Iterator[list[tuple[Entry, bytes]]]:
    """Cut data into the groups that share a piece. An entry alone decides whether one begins with it."""
    group: list[tuple[Entry, bytes]] = []
    size = 0
    for entry, data in items:
        begins = zlib.crc32(os.fsencode(entry.name)) % average < len(data) + weight
        if group and (begins or size + len(data) > PIECE_BYTES):
            yield group
            group, size = [], 0
        group.append((entry, data))
        size += len(data)
    if group:
        yield group


def _escape(text: str) -> str:
    return quote(os.fsencode(text), UNESCAPED)


def _format_line(entry: Entry) -> bytes:
    fields = [entry.kind, entry.letters or "-", f"{entry.mode:o}", entry.time, str(entry.size), entry.checksum or "-"]
    fields += ["-", _escape(entry.name), *([_escape(entry.link)] if entry.link else entry.extents)]
    return " ".join(fields).encode() + b"\n"


def generate_pieces(entries: list[Entry]) -> Iterator[bytes]:
    """Yield the pieces of a tree, of which the last is its root. Most stay the same when some files change."""
    for entry in entries:
        entry.extents = []
    contents = ((entry, data) for entry in entries if entry.kind == FILE for data in _read_contents(entry))
    for group in _group(contents, PIECE_BYTES, FILE_WEIGHT):
        piece, offset = b"".join(data for _, data in group), 0
        sha256 = hashlib.sha256(piece).hexdigest()
        for entry, data in group:
            entry.extents.append(f"{sha256}:{offset}:{len(data)}")
            offset += len(data)
        yield piece
    lines = [(entry, _format_line(entry)) for entry in entries]
    root = [line for _, line in lines]
    if sum(map(len, root)) > PART_BYTES:
        root = []
        for kind in "i", "m":
            for group in _group((item for item in lines if (MEMBER in item[0].flags) == (kind == "m")), PART_BYTES):
                piece = b"".join(line for _, line in group)
                root.append(f"{kind} {hashlib.sha256(piece).hexdigest()} {_escape(group[0][0].name)}\n".encode())
                yield piece
    yield MAGIC + b"".join(root)
