# SPDX-License-Identifier: Apache-2.0
"""Pickles the calls of an Executor so that large data, which many calls may share, is kept and sent only once."""
from __future__ import annotations

import functools
import hashlib
import itertools
import pickle
import sys
import types
import weakref
import zlib
from typing import Any, Callable, Iterable, NamedTuple, Sequence

from . import _runner
from ._modules import find_imports

BLOB_MIN = 32 << 10  # smaller data is not worth requests of its own to the file store
SHARED_MIN = 512  # smaller data takes less memory than its blob would
FRAME_MAX = 256 << 10  # a pickler writes frames of about 64 KiB, and larger strings separately
ALIGNMENT = 64  # of the arrays that the runner maps into memory
SAMPLE_BYTES = 256
COMPRESS_STEP = 64 << 10

sent_classes: weakref.WeakSet[type] = weakref.WeakSet()  # those that were pickled by value


class Blob:
    """An immutable copy of data, padded to ALIGNMENT from BLOB_MIN on. There is one blob for each content."""

    _by_sample: weakref.WeakValueDictionary[tuple[int, bytes], Blob] = weakref.WeakValueDictionary()
    _by_checksum: weakref.WeakValueDictionary[tuple[int, bytes], Blob] = weakref.WeakValueDictionary()

    def __init__(self, data: memoryview) -> None:
        self.size = len(data)
        self.data = b"".join([data, bytes(-self.size % ALIGNMENT if self.size >= BLOB_MIN else 0)])

    @classmethod
    def of(cls, data: memoryview) -> Blob:
        # Comparing all bytes with the most likely candidate is several times faster than a checksum.
        sample = len(data), bytes(data[:: len(data) // SAMPLE_BYTES | 1])
        blob = cls._by_sample.get(sample)
        if blob is None or not blob.data.startswith(data):
            blob = cls(data)
            blob = cls._by_checksum.setdefault((blob.size, hashlib.sha256(blob.data).digest()), blob)
            cls._by_sample[sample] = blob
        return blob


class Pickled(NamedTuple):
    """Consecutive pickles with a common memo, and their out-of-band buffers."""

    objects: int
    parts: tuple[bytes | Blob, ...]
    buffers: tuple[Blob, ...]
    has_function: bool = False  # these are items of map() together with its function
    has_code: bool = False  # they contain a function that is pickled by value


def get_data(part: bytes | Blob) -> bytes:
    """Return the bytes that are sent for a part."""
    return part if isinstance(part, bytes) else part.data


class Writer:
    """Copies objects. Each result continues the memo of the earlier ones, so one unpickler must load them all."""

    def __init__(self, modules: set[str], reduce: Callable[[Any, Callable[[Any], Any]], Any]) -> None:
        """The modules that the objects refer to are added to the set.

        reduce works like reducer_override() of a pickler. Its second argument is that method of cloudpickle.
        """
        self._chunks = _runner.Chunks()
        self._buffers: list[Blob] = []
        keep_in_band = functools.partial(_keep_in_band, self._buffers)
        self._pickler = _get_pickler_class()(self._chunks, _runner.PROTOCOL, keep_in_band)
        self._pickler.modules, self._pickler.reduce = modules, reduce

    def write(self, objects: Sequence[Any]) -> Pickled:
        """Copy the present state of the objects."""
        parts: list[bytes | Blob] = []
        chunks = self._chunks.parts
        self._buffers.clear()
        # Each object begins a new frame, so its bytes do not depend on the length of the arguments before it.
        for value in objects:
            self._pickler.dump(value)
            parts += (bytes(part) if len(part) < SHARED_MIN else Blob.of(memoryview(part)) for part in _join(chunks))
            chunks.clear()
        return Pickled(len(objects), tuple(parts), tuple(self._buffers))


def _keep_in_band(buffers: list[Blob], buffer: pickle.PickleBuffer) -> bool:
    if len(buffer.raw()) < BLOB_MIN:
        return True
    buffers.append(Blob.of(buffer.raw()))
    return False


def _join(chunks: list[Any]) -> list[Any]:
    """Join the frames of a pickle, except for the outer two, which differ for objects such as (index, large_list)."""
    if len(chunks) == 1:
        return chunks
    parts = chunks[:1]
    for are_frames, run in itertools.groupby(chunks[1:-1], lambda chunk: len(chunk) <= FRAME_MAX):
        parts += [b"".join(run)] if are_frames else run
    return parts + chunks[-1:]


@functools.lru_cache(maxsize=None)
def _get_pickler_class() -> Any:
    base: Any = _runner.get_pickler_class()
    # Most objects in a small pickle are the functions that rebuild the others. They need no examination.
    own = [sys.modules[name] for name in list(sys.modules) if name.startswith("cloudpickle.")]
    functions: list[Any] = [one for module in own for one in vars(module).values() if type(one) is types.FunctionType]
    by_name = {id(one) for one in [*functions, _runner.get_definition] if "<" not in one.__qualname__}

    class Pickler(base):  # type: ignore[misc]
        def reducer_override(self, value: Any) -> Any:
            if id(value) in by_name:
                return NotImplemented
            if isinstance(value, types.ModuleType):
                self.modules.add(value.__name__)
            elif isinstance(value, types.CodeType):
                self.modules.update(find_imports(value))
                return NotImplemented
            else:
                self.modules.add(str(getattr(value if callable(value) else type(value), "__module__", "")))
            if isinstance(value, types.FunctionType):  # for relative imports under "python -m"
                self.modules.add(value.__globals__.get("__package__") or "")
            return self.reduce(value, super().reducer_override)

    return Pickler


class OutcomeUnpickler(pickle.Unpickler):
    """Loads a value or an exception without changing the classes that were sent with the call.

    cloudpickle would overwrite their attributes with the worker's, and their methods with copies that no longer see
    the global variables of this process.
    """

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)
        if name == "_class_setstate" and module.startswith("cloudpickle."):
            return lambda kind, state: kind if kind in sent_classes else found(kind, state)
        return found


def compress_within(parts: Iterable[bytes | Blob], limit: int) -> bytes | None:
    """Return the compressed parts, or None as soon as they exceed the limit."""
    compressor, packed = zlib.compressobj(), b""
    for data in map(get_data, parts):
        for start in range(0, len(data), COMPRESS_STEP):
            packed += compressor.compress(data[start : start + COMPRESS_STEP])
            if len(packed) > limit:
                return None
    packed += compressor.flush()
    return packed if len(packed) <= limit else None
