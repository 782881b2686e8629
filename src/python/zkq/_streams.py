# SPDX-License-Identifier: Apache-2.0
"""Gives each call of an Executor its own random numbers. It is sent with _runner.py, and needs only Python.

Every process begins with the same generators if a seed was set, or if they were copied from the client. So the runner
draws one number from each, its origin, and before each call it sets a seed that consists of the origin and the call's
number. The numbers of a call therefore do not depend on the process that runs it, or on the calls before it.
"""
from __future__ import annotations

import contextlib
import sys
import types
from typing import Any, Callable, Iterable, Iterator

DEPTH_MAX = 4  # of attributes and dictionaries, as in SIMULATION.options["noise"].generator
MEMBERS_MAX = 1000  # a larger dictionary is data, and is not searched
PLAIN = {bool, bytes, float, int, list, str, tuple, type(None), types.ModuleType}  # these are not searched
ORIGIN_BYTES = 16
SEED_WORDS = 8  # of 32 bits: the origin, and the two parts of the number

Number = tuple[int, int]  # counts the uses of submit() and map(), and the items of the latter


def _list_kinds() -> tuple[type, ...]:
    """Return the classes of generators. There can be none of a module that has not been imported."""
    places = ("random", "Random"), ("numpy.random", "Generator"), ("numpy.random", "RandomState")
    return tuple(getattr(sys.modules[name], kind) for name, kind in places if hasattr(sys.modules.get(name), kind))


def _list_global() -> list[Any]:
    """Return the generators behind functions such as random.random()."""
    places = ("random", "_inst"), ("numpy.random.mtrand", "_rand")
    return [getattr(sys.modules[name], member) for name, member in places if hasattr(sys.modules.get(name), member)]


def _is_standard(generator: Any) -> bool:
    return isinstance(generator, getattr(sys.modules.get("random"), "Random", ()))


def _get_state(generator: Any) -> object:
    """Return a comparable state of a global generator."""
    if _is_standard(generator):
        return generator.getstate()
    return sys.modules["pickle"].dumps(generator.get_state(legacy=False))


def _draw_origin(generator: Any) -> int:
    if _is_standard(generator):
        return int(sys.modules["random"].Random.getrandbits(generator, 8 * ORIGIN_BYTES))
    return int.from_bytes(generator.bytes(ORIGIN_BYTES), "little")


def _set_seed(generator: Any, origin: int, number: Number) -> None:
    seed = (origin << 64 | number[0]) << 64 | number[1]
    if _is_standard(generator):
        sys.modules["random"].Random.seed(generator, seed)
        return
    bits = generator._bit_generator
    if not hasattr(generator, "get_state"):  # a Generator
        bits.__init__(seed)  # unlike an assignment of the state, this also changes what spawn() returns
    elif type(bits).__name__ == "MT19937":
        generator.seed([seed >> 32 * index & 0xFFFFFFFF for index in range(SEED_WORDS)])
    else:  # seed() is not available, and nothing else drops the cached normal deviate
        sys.modules["numpy.random"].RandomState.__init__(generator, type(bits)(seed))


class Streams:
    """The generators of this process."""

    def __init__(self, is_local: Callable[[str], bool], list_members: Callable[[Any], list[Any]]) -> None:
        """is_local tests the name of a module. list_members returns the defaults and the closure of a function."""
        self._is_local, self._list_function_members = is_local, list_members
        self._origins: dict[int, tuple[Any, int]] = {}  # each generator and its origin, by the id of the former
        self._enclosed: list[tuple[Any, int]] = []  # likewise, for the closure of the present function
        self._number: Number | None = None  # of the running call
        self._is_importing = False

    def search(self, values: Iterable[Any]) -> None:
        """Add the global generators, those of local modules, and those among the values of the script's variables."""
        self._add([*_list_global(), *self._find([*values, *self._list_variables(sys.modules)])])

    def set_closure(self, values: Iterable[Any]) -> None:
        """Use the generators in these values until another function is loaded. Each load has new copies."""
        found = [generator for generator in self._find(list(values)) if id(generator) not in self._origins]
        self._enclosed = [(generator, _draw_origin(generator)) for generator in found]

    def begin_call(self, number: Number) -> None:
        """Seed all generators."""
        self._number = number
        for generator, origin in (*self._origins.values(), *self._enclosed):
            _set_seed(generator, origin, number)

    def end_call(self) -> None:
        """Leave the generators alone, so that imports and the initializer draw the same numbers in each process."""
        self._number = None

    @contextlib.contextmanager
    def observe_import(self) -> Iterator[None]:
        """Surrounds the import of a local module, which may create or seed generators in the middle of a call."""
        if self._is_importing:  # the outer module may still draw its constants
            yield
            return
        modules, states = set(sys.modules), {id(generator): _get_state(generator) for generator in _list_global()}
        # The module itself is in sys.modules before it runs.
        modules = {name for name in modules if not self._is_initializing(name)}
        self._is_importing = True
        try:
            yield
        finally:
            self._is_importing = False
        shared = _list_global()
        changed = [generator for generator in shared if _get_state(generator) != states.get(id(generator))]
        for generator in changed:
            self._origins.pop(id(generator), None)
        if self._number:
            found = self._find(self._list_variables(sys.modules.keys() - modules))
            for generator, origin in self._add(changed + [one for one in found if one not in shared]):
                _set_seed(generator, origin, self._number)

    def _is_initializing(self, name: str) -> bool:
        return self._is_local(name) and getattr(
            getattr(sys.modules.get(name), "__spec__", None), "_initializing", False
        )

    def _add(self, generators: list[Any]) -> list[tuple[Any, int]]:
        """Return the new entries of _origins."""
        count = len(self._origins)
        for generator in generators:
            if id(generator) not in self._origins:
                self._origins[id(generator)] = generator, _draw_origin(generator)
        return list(self._origins.values())[count:]

    def _list_variables(self, names: Iterable[str]) -> list[Any]:
        modules = [sys.modules.get(name) for name in sorted(filter(self._is_local, list(names)))]
        return [value for module in modules if type(module) is types.ModuleType for value in vars(module).values()]

    def _find(self, values: list[Any]) -> list[Any]:
        """Return the generators among the values and their members."""
        kinds, found, seen = _list_kinds(), [], {}
        for _ in range(DEPTH_MAX if kinds else 0):
            members: list[Any] = []
            for value in values:
                if type(value) in PLAIN or id(value) in seen:
                    continue
                seen[id(value)] = value
                if issubclass(type(value), kinds):
                    found.append(value)
                else:
                    members += self._list_members(value)
            values = members
        return found

    def _list_members(self, value: Any) -> list[Any]:
        """Return the named members of an object, without running its code.

        A program that keeps generators in a list, or under numbers, selects the stream of each call itself.
        """
        kind = type(value)
        if issubclass(kind, dict):
            items = list(dict.items(value)) if dict.__len__(value) <= MEMBERS_MAX else []
            return [member for key, member in items if type(key) is str and not key.startswith("__")]
        if kind in (types.MethodType, types.BuiltinMethodType):
            return [value.__self__]
        if issubclass(kind, (type, types.FunctionType)):
            if value.__module__ != "__main__" and not self._is_local(str(value.__module__)):
                return []
            return [*vars(value).values(), *(self._list_function_members(value) if kind is types.FunctionType else ())]
        members: list[Any] = []
        for descriptor in vars(kind).values() if "__slots__" in vars(kind) else ():
            if type(descriptor) is types.MemberDescriptorType:
                with contextlib.suppress(AttributeError):  # the slot is empty
                    members.append(descriptor.__get__(value))
        with contextlib.suppress(Exception):
            members += self._list_members(object.__getattribute__(value, "__dict__"))
        return members
