# SPDX-License-Identifier: Apache-2.0
"""Finds the source of the code that this process runs for its local modules. Their files may have been edited since.

The text of a module is recorded when it is imported or reloaded. Tools such as IPython's autoreload apply an edit
without an import, so if the file has another text, the objects in the module show which of the two is in effect.

Objects may also differ from the chosen text, because the program has replaced them, or for a reason that the import on
the worker repeats. The runner therefore gets their checksums, and compares them with its own objects.
"""
from __future__ import annotations

import ast
import collections
import contextlib
import functools
import importlib.machinery
import importlib.util
import itertools
import operator
import os
import site
import sys
import sysconfig
import types
from pathlib import Path
from typing import Any, Iterator

from ._runner import compute_checksum, find_member, list_defaults, list_functions

# The methods that change a dict, list or set.
MUTATORS = {
    "add",
    "append",
    "clear",
    "difference_update",
    "discard",
    "extend",
    "insert",
    "intersection_update",
    "pop",
    "popitem",
    "remove",
    "reverse",
    "setdefault",
    "sort",
    "symmetric_difference_update",
    "update",
}

parse = functools.lru_cache(maxsize=128)(ast.parse)

_texts: dict[Path, bytes] = {}
_last_seen: dict[str, ImportedPackage] = {}  # by name, unless the text of one of its modules was unknown


def is_installed(path: str) -> bool:
    """Return whether a path belongs to Python or to an installed package."""
    path = os.path.abspath(path).replace(os.sep, "/") + "/"
    return "/site-packages/" in path or "/dist-packages/" in path or path.startswith(_INSTALLED)


_INSTALLED = tuple(
    Path(path).absolute().as_posix() + "/"
    for path in (sysconfig.get_path("stdlib"), sysconfig.get_path("platstdlib"), *site.getsitepackages())
)


def _record(spec: Any, replace: bool) -> Path | None:
    """Record the text of a module. Return its path, or None unless it is a local source file."""
    origin = str(getattr(spec, "origin", ""))
    if origin.endswith(".py") and not is_installed(origin):
        path = Path(os.path.abspath(origin))
        with contextlib.suppress(OSError):
            if replace or path not in _texts:
                _texts[path] = path.read_bytes()
            return path
    return None


class _ImportObserver:
    """An element of sys.meta_path that finds nothing."""

    @staticmethod
    def find_spec(name: str, path: Any = None, target: object = None) -> None:
        _record(importlib.machinery.PathFinder.find_spec(name, path), replace=True)


class ImportedPackage:
    """The present state of the imported modules within a top-level module.

    Attributes:
        texts: the source of each module. If that is unknown, it is a statement that raises an exception.
        expected: the module, name and checksum of each object that the runner must compare.
    """

    def __init__(self, name: str) -> None:
        self.texts: dict[Path, bytes] = {}
        self.expected: list[tuple[str, str, int]] = []
        self._name, self._namespaces = name, list[Any]()
        self._containers: list[tuple[object, int]] = []  # the constants that can change in place, and their checksums
        is_unchanged = name in _last_seen and _last_seen[name].is_current()
        for module_name, module in list(sys.modules.items()):
            is_member = module_name.partition(".")[0] == name and type(module) is types.ModuleType  # not a lazy one
            if is_member and (path := _record(vars(module).get("__spec__"), replace=False)):
                self._add_module(module_name, module, path, is_unchanged)
        self._functions = [
            function
            for namespace in self._namespaces
            for value in list(namespace.values())
            for function in list_functions(value)
        ]
        self._objects = self._list_objects()
        if self.texts.items() <= _texts.items():
            _last_seen[name] = self

    def is_current(self) -> bool:
        """Return whether no variable or function of the modules has changed. This runs for each submission."""
        if any(compute_checksum(value) != checksum for value, checksum in self._containers):
            return False
        objects = self._list_objects()
        return len(objects) == len(self._objects) and all(map(operator.is_, objects, self._objects))

    def _list_objects(self) -> list[object]:
        values = itertools.chain.from_iterable(namespace.values() for namespace in self._namespaces)
        return [sys.modules.get(self._name), *values, *map(operator.attrgetter("__code__"), self._functions)]

    def _add_module(self, name: str, module: types.ModuleType, path: Path, is_unchanged: bool) -> None:
        classes = [value for value in list(vars(module).values()) if issubclass(type(value), type)]
        self._namespaces += [vars(module), *(vars(kind) for kind in classes if kind.__module__ == name)]
        text = _texts[path] if is_unchanged else _choose_text(name, path)
        if text is None:
            message = f"{path} has changed since the client imported it; reload it with importlib.reload()"
            self.texts[path] = f"raise RuntimeError({message!r})".encode()
            return
        self.texts[path] = _texts[path] = text
        if type(module.__loader__) is importlib.machinery.SourceFileLoader:  # others, as in pytest, rewrite the code
            containers = [find_member(name, member) for member in _find_containers(text)]
            self._containers += [(value, compute_checksum(value)) for value in containers]
            for member in _find_differences(name, text):
                if member.rpartition(".")[2] not in _find_variables(text):
                    self.expected.append((name, member, compute_checksum(find_member(name, member))))


def _choose_text(module: str, path: Path) -> bytes | None:
    """Return the recorded text or the present one, whichever agrees better with the module, or else None."""
    old = _texts[path]
    try:
        new = path.read_bytes()
        if new == old or ast.dump(parse(new)) == ast.dump(parse(old)):
            return new
        from_old, from_new = set(_find_differences(module, old)), set(_find_differences(module, new))
    except (ImportError, OSError, SyntaxError):
        return old
    if from_old < from_new:
        return old
    return new if from_new < from_old else None


@functools.lru_cache(maxsize=1024)
def _find_variables(text: bytes) -> set[str]:
    """Return the names whose values the module itself may change, so that they can differ between processes."""
    stores: collections.Counter[str] = collections.Counter()
    names = set()
    for node in ast.walk(parse(text)):
        if isinstance(node, ast.Global):
            names.update(node.names)
        elif isinstance(node, ast.Name) and not isinstance(node.ctx, ast.Load):
            stores[node.id] += 1
        elif isinstance(node, (ast.Attribute, ast.Subscript)) and not isinstance(node.ctx, ast.Load):
            names.add(_get_name(node))
        elif isinstance(node, ast.Attribute) and node.attr in MUTATORS:
            names.add(_get_name(node.value))
    return names.union(name for name in stores if stores[name] > 1)


def _get_name(node: Any) -> str:
    """Return the name of the variable or attribute that an expression is, or of which it is an element."""
    if isinstance(node, ast.Subscript):
        return _get_name(node.value)
    return getattr(node, "id", getattr(node, "attr", ""))


@functools.lru_cache(maxsize=1024)
def _find_containers(text: bytes) -> list[str]:
    """Return the names of the literal dicts, lists and sets that the module itself does not change."""
    return [
        prefix + _get_target(node)
        for prefix, node in _list_statements(parse(text))
        if _get_target(node)
        and isinstance(getattr(node, "value", None), (ast.Dict, ast.List, ast.Set))
        and _get_target(node) not in _find_variables(text)
        and _literal_differs(node.value, None)
    ]


def _list_statements(scope: Any, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the statements of a module and its classes, each with a prefix such as "Class." for its names."""
    for node in scope.body:
        if isinstance(node, ast.ClassDef):
            yield from _list_statements(node, f"{prefix}{node.name}.")
        else:
            yield prefix, node


def _get_target(node: Any) -> str:
    """Return the name that a statement assigns to, or else an empty string."""
    return getattr(node.targets[0] if isinstance(node, ast.Assign) else getattr(node, "target", None), "id", "")


def _find_differences(module: str, text: bytes) -> Iterator[str]:
    """Yield the functions, literal constants and imported names of a text that the module has with other values."""
    for prefix, node in _list_statements(parse(text)):
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            if _function_differs(node, find_member(module, prefix + node.name), text):
                yield prefix + node.name
        elif isinstance(node, (ast.Assign, ast.AnnAssign)) and _get_target(node):
            if _literal_differs(node.value, find_member(module, prefix + _get_target(node))):
                yield prefix + _get_target(node)
        elif isinstance(node, ast.ImportFrom):  # the other module may have been reloaded without this one
            other = importlib.util.resolve_name("." * node.level + (node.module or ""), sys.modules[module].__package__)
            for alias in node.names if _record(find_member(other, "__spec__"), replace=False) else ():
                name = prefix + (alias.asname or alias.name)
                if find_member(module, name) is not find_member(other, alias.name):
                    yield name


def _literal_differs(node: Any, value: object) -> bool:
    try:
        literal = ast.literal_eval(node)
        return type(value) is not type(literal) or bool(value != literal)
    except (TypeError, ValueError):  # it is not a literal
        return False


def _function_differs(node: ast.FunctionDef | ast.AsyncFunctionDef, value: object, text: bytes) -> bool:
    functions = list_functions(value)[: None if node.decorator_list else 1]
    function = next((function for function in functions if function.__code__.co_name == node.name), None)
    if function is None:
        return value is None or not node.decorator_list  # a decorator may return anything
    checksum = compute_checksum(function.__code__)
    defaults = [*node.args.defaults, *filter(None, node.args.kw_defaults)]
    is_known = any(checksum in _compile(text, separately) for separately in (False, True))
    return not is_known or any(map(_literal_differs, defaults, list_defaults(function)))


@functools.lru_cache(maxsize=1024)
def _compile(text: bytes, separately: bool) -> set[int]:
    """Return the checksums of all code in a text. IPython compiles each definition separately, into other bytecode."""
    units = [ast.unparse(node).encode() for node in parse(text).body] if separately else [text]
    pending = [compile(unit, "", "exec", dont_inherit=True) for unit in units]
    for code in pending:
        pending += (inner for inner in code.co_consts if isinstance(inner, types.CodeType))
    return set(map(compute_checksum, pending))


for _module in list(sys.modules.values()):
    if type(_module) is types.ModuleType:
        _record(vars(_module).get("__spec__"), replace=False)
sys.meta_path.insert(0, _ImportObserver)
