# SPDX-License-Identifier: Apache-2.0
"""Pickles the calls of an Executor so that large data, which many calls may share, is kept and sent only once."""
from __future__ import annotations

import builtins
import dis
import enum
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
from ._runner import find_member

BLOB_MIN = 32 << 10  # smaller data is not worth requests of its own to the file store
SHARED_MIN = 512  # smaller data takes less memory than its blob would
FRAME_MAX = 256 << 10  # a pickler writes frames of about 64 KiB, and larger strings separately
ALIGNMENT = 64  # of the arrays that the runner maps into memory
SAMPLE_BYTES = 256
COMPRESS_STEP = 64 << 10

_sent_classes: weakref.WeakSet[type] = weakref.WeakSet()  # those that were pickled by value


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


def get_data(part: bytes | Blob) -> bytes:
    """Return the bytes that are sent for a part."""
    return part if isinstance(part, bytes) else part.data


def pickle_objects(objects: Sequence[Any], modules: set[str], definitions: list[Any] | None = None) -> Pickled:
    """Copy the present state of the objects, and add the modules that they refer to.

    The functions and classes that were pickled by value are appended to definitions.
    A further object has the global variables and the classes that were pickled by value, and the attributes that the
    runner must set: the definitions in __main__, where pickle looks for them, and the state of the members of enums.
    """
    chunks = _runner.Chunks()
    parts: list[bytes | Blob] = []
    buffers: list[Blob] = []

    def keep_in_band(buffer: pickle.PickleBuffer) -> bool:
        if len(buffer.raw()) < BLOB_MIN:
            return True
        buffers.append(Blob.of(buffer.raw()))
        return False

    pickler = _get_pickler_class()(chunks, _runner.PROTOCOL, keep_in_band)
    pickler.modules, pickler.classes, pickler.attributes = modules, [], []
    pickler.definitions = [] if definitions is None else definitions
    objects = [*objects, (pickler.globals_ref, pickler.classes, pickler.attributes)]
    # Each object begins a new frame, so its bytes do not depend on the length of the arguments before it.
    for value in objects:
        pickler.dump(value)
        parts += (bytes(part) if len(part) < SHARED_MIN else Blob.of(memoryview(part)) for part in _join(chunks.parts))
        chunks.parts.clear()
    return Pickled(len(objects), tuple(parts), tuple(buffers))


@functools.lru_cache(maxsize=1024)
def _list_global_names(code: types.CodeType) -> set[str]:
    names = {one.argval for one in dis.get_instructions(code) if one.opname.endswith("_GLOBAL")}
    return names.union(*(_list_global_names(one) for one in code.co_consts if isinstance(one, types.CodeType)))


def shares_variables(definitions: list[Any], others: list[Any]) -> bool:
    """Return whether code would notice that the definitions are not in one pickle with the others.

    Classes keep their identity, so a plain dataclass, enum or named tuple shares nothing.
    """
    namespaces = {id(one.__globals__) for one in others if isinstance(one, types.FunctionType)}
    for function in definitions:
        if not isinstance(function, types.FunctionType) or id(function.__globals__) not in namespaces:
            continue
        is_method = "." in function.__qualname__.rpartition("<locals>.")[2] or function.__name__.startswith("__")
        if not is_method and (function in others or function.__closure__):
            return True
        for name in _list_global_names(function.__code__):
            value = function.__globals__.get(name, vars(builtins).get(name))
            if value is not NotImplemented and not isinstance(
                value, (type, types.BuiltinFunctionType, types.ModuleType)
            ):
                return True
    return False


class Setup:
    """An initializer with its arguments.

    On the worker, its global variables replace those of a call, so they must be as recent as the call. The arguments
    can be large, and are pickled again only if those variables have changed.
    """

    def __init__(self, initializer: Callable[[], object]) -> None:
        self._initializer = initializer
        self.modules: set[str] = set()  # those that it refers to
        self._copy = self._make_copy()

    def _make_copy(self) -> tuple[Pickled, list[Any], Pickled]:
        definitions: list[Any] = []
        pickled = pickle_objects([self._initializer], self.modules, definitions)
        return pickled, definitions, pickle_objects([definitions], set())

    def get_pickled(self) -> Pickled:
        """Return the same object for as long as nothing has changed."""
        _, definitions, state = self._copy
        if definitions and pickle_objects([definitions], set()) != state:
            self._copy = self._make_copy()
        return self._copy[0]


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

    class Pickler(base):  # type: ignore[misc]
        def reducer_override(self, value: Any) -> Any:
            if isinstance(value, types.ModuleType):
                self.modules.add(value.__name__)
            elif isinstance(value, types.CodeType):
                self.modules.update(find_imports(value))
            else:
                self.modules.add(str(getattr(value if callable(value) else type(value), "__module__", "")))
            if isinstance(value, types.FunctionType):  # for relative imports under "python -m"
                self.modules.add(value.__globals__.get("__package__") or "")
            reduced = super().reducer_override(value)
            if reduced is NotImplemented:
                return reduced
            if callable(value) and value.__module__ == "__main__" and find_member("__main__", value.__name__) is value:
                self.attributes.append((sys.modules["__main__"], {value.__name__: value}))
            if isinstance(value, (type, types.FunctionType)):
                self.definitions.append(value)
            if isinstance(value, types.FunctionType):
                self.globals_ref[id(value.__globals__)][_runner.NAMESPACE_KEY] = id(value.__globals__)
            if isinstance(value, type):
                self.classes.append(value)
                _sent_classes.add(value)
            if isinstance(value, enum.EnumMeta):
                self.attributes += [(member, vars(member)) for member in list[Any](value)]
            return reduced

    return Pickler


class OutcomeUnpickler(pickle.Unpickler):
    """Loads a value or an exception without changing the classes that were sent with the call.

    cloudpickle would overwrite their attributes with the worker's, and their methods with copies that no longer see
    the global variables of this process.
    """

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)
        if name == "_class_setstate" and module.startswith("cloudpickle."):
            return lambda kind, state: kind if kind in _sent_classes else found(kind, state)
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
