# SPDX-License-Identifier: Apache-2.0
"""Separates the calls of an Executor from the state of the script, of which each process on a worker has one copy.

The state is what a worker of a process pool would have from the script: the classes and named functions that are
pickled by value, and the global variables that any such code names. A call refers to these definitions by index.
Everything else, such as its arguments or a lambda, is copied for each call.

A state is a sequence of layers, which are pickles with a common memo, so objects keep their identity across them. The
first layer has what the initializer needs, if anything. A process loads each layer once, so calls can share a process
only if one state has the layers for all of them. Comparing the bytes of the layers shows that.
"""
from __future__ import annotations

import contextlib
import dis
import enum
import functools
import sys
import threading
import types
import weakref
from typing import Any, Callable, Iterable, NamedTuple, Sequence

from . import _runner
from ._payload import Pickled, Writer, sent_classes
from ._runner import find_member

UNION_MAX = 32  # states; each new one pickles all the others again
# A copy of these values is as good as the original.
UNCHANGING = bytes, complex, float, int, str, type, type(None), types.BuiltinFunctionType, types.ModuleType

Namespace = dict[str, Any]
Fallback = Callable[[Any], Any]


class Roots(NamedTuple):
    """The live objects from which a layer is made."""

    definitions: list[Any]
    variables: list[tuple[Namespace, str]]


class Place(NamedTuple):
    """Where a call finds what it needs within a state."""

    layers: int  # how many must be loaded
    start: int  # the index of its first definition


class ScriptState:
    """An immutable copy of the script's state."""

    def __init__(self, layers: tuple[Pickled, ...] = (), roots: tuple[Roots, ...] = (), start: int = 0) -> None:
        """roots has an element for each layer but that of the initializer."""
        self.layers, self.roots, self.place = layers, roots, Place(len(layers), start)
        self.union: ScriptState | None = None  # a state that also has the layers for the calls of other functions
        self.members: weakref.WeakKeyDictionary[ScriptState, Place] | None = None  # if this is a union

    def locate(self, other: ScriptState) -> Place | None:
        """Return the place of the calls of another state in this one, or None if they cannot use it."""
        if other is self or self.layers[: len(other.layers)] == other.layers:
            return other.place
        return self.members.get(other) if self.members else None


def find_host(states: Iterable[ScriptState], *candidates: ScriptState | None) -> ScriptState | None:
    """Return the first candidate that the calls of all these states can use."""
    return next((host for host in candidates if host and all(map(host.locate, states))), None)


def _take_variables(function: types.FunctionType, reduced: Any) -> Namespace:
    """Remove the global variables from what cloudpickle has returned for a function, and return them."""
    reduced[1][1][_runner.NAMESPACE_KEY] = id(function.__globals__)
    variables: Namespace = reduced[2][1]["__globals__"]
    reduced[2][1]["__globals__"] = {}
    return variables


def _is_in_main(value: Any) -> bool:
    """Return whether pickle would find a class or a function in __main__."""
    return bool(value.__module__ == "__main__" and find_member("__main__", value.__qualname__) is value)


def keeps_state(function: object) -> bool:
    """Return whether the function of a call can change its closure, which must then last as long as the variables.

    A lambda counts as a callable object, because it is the usual way to bind the arguments of one call.
    """
    if not isinstance(function, types.FunctionType) or not function.__closure__ or function.__name__ == "<lambda>":
        return False
    is_constant = all(isinstance(value, (*UNCHANGING, types.FunctionType)) for value in _runner.list_closure(function))
    return not is_constant or _assigns_nonlocal(function.__code__)


@functools.lru_cache(maxsize=1024)
def _assigns_nonlocal(code: types.CodeType) -> bool:
    return any(step.opname == "STORE_DEREF" and step.argval in code.co_freevars for step in dis.get_instructions(code))


class _LayerReducer:
    """Decides how the objects of a state are pickled.

    Attributes:
        held: the ids of the functions, and of the values of variables, class attributes, closures and defaults.
        attributes: what the runner must set: the definitions in __main__, and the state of the members of enums.
        sent: the variables that earlier layers have, by the id of their namespace and their name.
        added: those of the present layer.
    """

    def __init__(self) -> None:
        self.held: set[int] = set()
        self.attributes: list[tuple[object, Namespace]] = []
        self.sent: set[tuple[int, str]] = set()
        self.added: set[tuple[int, str]] = set()

    def select(self, namespace: Namespace, names: Iterable[str]) -> Namespace:
        """Return those of these variables that the present layer must have."""
        key = id(namespace)
        values = {name: namespace[name] for name in names if (key, name) not in self.sent and name in namespace}
        self.added.update([(key, name) for name in values])
        self.held.update(map(id, values.values()))
        return values

    def reduce(self, value: Any, fallback: Fallback) -> Any:
        reduced = fallback(value)
        if reduced is NotImplemented:
            return reduced
        if callable(value) and value.__module__ == "__main__" and find_member("__main__", value.__name__) is value:
            self.attributes.append((sys.modules["__main__"], {value.__name__: value}))
        if isinstance(value, types.FunctionType):
            reduced[2][1]["__globals__"] = self.select(value.__globals__, _take_variables(value, reduced))
            self.held.update(map(id, [value, *_runner.list_defaults(value), *_runner.list_closure(value)]))
        elif isinstance(value, type):
            sent_classes.add(value)
            self.held.update(map(id, vars(value).values()))
        if isinstance(value, enum.EnumMeta):
            self.attributes += [(member, vars(member)) for member in list[Any](value)]
        return reduced


class _StateWriter:
    """Pickles the layers of one state. It is unusable after an exception."""

    def __init__(self, setup: Roots | None, modules: set[str]) -> None:
        self.layers: tuple[Pickled, ...] = ()
        self.count = 0  # of the definitions
        self.reducer = _LayerReducer()
        self._writer = Writer(modules, self.reducer.reduce)
        if setup:
            self.add(setup)

    def add(self, roots: Roots) -> None:
        reducer = self.reducer
        reducer.attributes = []
        variables = [(id(namespace), reducer.select(namespace, [name])) for namespace, name in roots.variables]
        # The attributes are complete by the time that the pickler reaches them. It has a memo of each list, and would
        # not write one again.
        self.layers += (self._writer.write([(list(roots.definitions), variables, reducer.attributes)]),)
        self.count += len(roots.definitions)
        reducer.sent |= reducer.added


class _Reference:
    """Stands for a definition in the pickle of a call."""

    def __init__(self, index: int) -> None:
        self._index = index

    def __reduce__(self) -> tuple[Any, ...]:
        return _runner.get_definition, (self._index,)


class _CallReducer:
    """Decides how the objects of one call are pickled, and collects what its state lacks.

    Attributes:
        new: the roots for a further layer.
        indexes: the index of each definition in new, by its id.
        captured: the ids of the functions that are copied with the call, and of the objects in their closures and
            defaults.
        has_code: whether the call has a function that is pickled by value.
    """

    def __init__(self, known: dict[int, int], shared: set[int]) -> None:
        """known has the indexes of the definitions so far. shared is those of captured that belong to the state."""
        self._known, self._shared = known, shared
        self.new = Roots([], [])
        self.indexes: dict[int, int] = {}
        self.captured: set[int] = set()
        self.has_code = False

    def refer(self, value: object) -> _Reference:
        index = self._known.get(id(value), self.indexes.get(id(value)))
        if index is None:
            index = self.indexes[id(value)] = len(self._known) + len(self.indexes)
            self.new.definitions.append(value)
        self.has_code |= isinstance(value, types.FunctionType)
        return _Reference(index)

    def reduce(self, value: Any, fallback: Fallback) -> Any:
        # A plain object is a marker, which has nothing but its identity.
        is_named = isinstance(value, (type, types.FunctionType, _runner.CACHED_FUNCTION))
        if is_named and _is_in_main(value) or type(value) is object or id(value) in self._shared:
            return self.refer(value).__reduce__()
        reduced = fallback(value)
        if reduced is NotImplemented or not is_named:
            return reduced
        if isinstance(value, type):
            is_by_value = reduced[0].__name__.startswith("_make_skeleton")
            return self.refer(value).__reduce__() if is_by_value else reduced
        if not isinstance(value, types.FunctionType):
            return reduced
        is_method = value.__qualname__.rpartition(".")[0].rpartition(".")[2].isidentifier()
        if is_method or value.__globals__.get(value.__name__) is value:
            return self.refer(value).__reduce__()
        self._copy_function(value, reduced)
        return reduced

    def _copy_function(self, function: types.FunctionType, reduced: Any) -> None:
        self.has_code = True
        self.new.variables.extend((function.__globals__, name) for name in _take_variables(function, reduced))
        values = function, *_runner.list_defaults(function), *_runner.list_closure(function)
        self.captured.update(id(value) for value in values if not isinstance(value, UNCHANGING))
        if self._shared:
            slots = reduced[2][1]
            slots["__defaults__"] = function.__defaults__ and tuple(map(self._share, function.__defaults__))
            keywords = function.__kwdefaults__
            slots["__kwdefaults__"] = keywords and {name: self._share(keywords[name]) for name in keywords}
            slots["__closure__"] = function.__closure__ and tuple(map(self._share_cell, function.__closure__))

    def _share(self, value: object) -> object:
        return self.refer(value) if id(value) in self._shared else value

    def _share_cell(self, cell: types.CellType) -> types.CellType:
        with contextlib.suppress(ValueError):  # it is empty
            if id(cell.cell_contents) in self._shared:
                return types.CellType(self.refer(cell.cell_contents))
        return cell


class Packed(NamedTuple):
    """The result of Packer.pack(). See _CallReducer for captured."""

    pickled: Pickled
    state: ScriptState
    captured: set[int]


class Packer:
    """Pickles one call, or the function and the items of one map(). Each variable is copied when it is first needed.

    Any thread may use it.
    """

    def __init__(self, setup: Setup | None, modules: set[str]) -> None:
        """The modules that the objects refer to are added to the set."""
        modules.update(setup.modules if setup else ())
        self._modules, self._lock = modules, threading.RLock()
        self._writer = _StateWriter(setup.roots if setup else None, modules)
        self._state = ScriptState(self._writer.layers, (), self._writer.count)
        self._indexes: dict[int, int] = {}
        self._error: BaseException | None = None  # what has made the writer unusable

    def pack(self, objects: Sequence[Any], as_definition: bool = False) -> Packed:
        """Copy the objects. With as_definition, the first one belongs to the state. Raise the errors of pickle."""
        with self._lock:
            pickled, captured = self._write(objects, as_definition, set())
            # A copy of these would not be the object that the definitions use, as in "def f(x=MISSING)".
            if shared := captured & self._writer.reducer.held:
                pickled, captured = self._write(objects, as_definition, shared)
                captured -= shared
            return Packed(pickled, self._state, captured)

    def _write(self, objects: Sequence[Any], as_definition: bool, shared: set[int]) -> tuple[Pickled, set[int]]:
        reducer = _CallReducer(self._indexes, shared)
        if as_definition:
            objects = [reducer.refer(objects[0]), *objects[1:]]
        pickled = Writer(self._modules, reducer.reduce).write(objects)
        new, sent = reducer.new, self._writer.reducer.sent
        if new.definitions or any((id(namespace), name) not in sent for namespace, name in new.variables):
            self._add_layer(new)
            self._indexes.update(reducer.indexes)
        return pickled._replace(has_code=True) if reducer.has_code else pickled, reducer.captured

    def _add_layer(self, roots: Roots) -> None:
        if self._error:
            raise self._error
        try:
            self._writer.add(roots)
        except BaseException as error:
            self._error = error
            raise
        self._state = ScriptState(self._writer.layers, (*self._state.roots, roots), self._state.place.start)


class Setup:
    """An initializer. Its arguments are copied once, but its variables are as recent as each call.

    Attributes:
        pickled: the initializer and its arguments.
        roots: those of the first layer of each state, or None if it needs none.
        modules: those that it refers to.
    """

    def __init__(self, initializer: Callable[..., object], arguments: Iterable[Any]) -> None:
        self.modules: set[str] = set()
        is_function = isinstance(initializer, types.FunctionType)
        self.pickled, state, _ = Packer(None, self.modules).pack([initializer, *arguments], is_function)
        definitions = [value for roots in state.roots for value in roots.definitions]
        variables = [variable for roots in state.roots for variable in roots.variables]
        self.roots = Roots(definitions, variables) if state.roots else None


class Uniter:
    """Lets the calls of submit() share processes although they alternate between functions, and so between states."""

    def __init__(self, setup: Setup | None) -> None:
        self._setup = setup.roots if setup else None
        self._states: weakref.WeakValueDictionary[tuple[Pickled, ...], ScriptState] = weakref.WeakValueDictionary()
        self._get_last: Callable[[], ScriptState | None] = lambda: None

    def add(self, new: ScriptState) -> ScriptState:
        """Return the equal state of an unfinished call, or else the argument. Call this directly after pickling."""
        state, last = self._states.setdefault(new.layers, new), self._get_last()
        if not state.roots or state is last:
            return state
        if last and state is not new and not find_host([state, last], state, last, state.union):
            self._unite(state, last)
        self._get_last = weakref.ref(state)
        return state

    def _is_current(self, state: ScriptState) -> bool:
        writer = _StateWriter(self._setup, set())
        for roots in state.roots:
            writer.add(roots)
        return writer.layers == state.layers

    def _unite(self, *pair: ScriptState) -> None:
        """Give two states a union, unless the program has changed a variable since one of them was copied."""
        others = [member for state in pair if state.union for member in list(state.union.members or ())]
        members: weakref.WeakKeyDictionary[ScriptState, Place] = weakref.WeakKeyDictionary()
        with contextlib.suppress(Exception):  # a variable of an earlier call can no longer be pickled
            if not all(map(self._is_current, pair)):
                return
            writer = _StateWriter(self._setup, set())
            for state in list(dict.fromkeys([*pair, *others]))[:UNION_MAX]:
                if state in pair or self._is_current(state):
                    start = writer.count
                    for roots in state.roots:
                        writer.add(roots)
                    members[state] = Place(len(writer.layers), start)
            union = ScriptState(writer.layers)
            union.members = members
            for state in list(members):
                state.union = union
