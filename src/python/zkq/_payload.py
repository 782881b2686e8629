# SPDX-License-Identifier: Apache-2.0
"""What an Executor sends to a worker: the pickled calls, _runner.py, cloudpickle and the local modules that they need.

A local module is one that is neither part of Python nor installed in site-packages, such as a file next to the script.
"""
from __future__ import annotations

import ast
import dis
import functools
import importlib.machinery
import io
import os
import site
import sys
import sysconfig
import types
import zlib
from pathlib import Path
from typing import Any, Iterator

from . import _archive, _runner
from ._errors import TooLarge
from ._upload import INPUT_MAX

Files = frozenset[tuple[str, bytes]]  # names and contents

RUNNER = "zkq_runner.py"
# A package above this size is not read, because it would not fit into the sent files even after compression.
PACKAGE_MAX = 8 * _archive.SENT_MAX


def import_cloudpickle() -> Any:
    """Return cloudpickle, which only the Executor needs."""
    try:
        import cloudpickle
    except ImportError:
        raise ImportError(
            "zkq.Executor needs cloudpickle on this machine: apt-get install python3-cloudpickle, or pip install "
            "cloudpickle",
            name="cloudpickle",
        ) from None
    return cloudpickle


def pickle_calls(calls: tuple[Any, ...], modules: set[str]) -> bytes:
    """Return the input that _runner.py describes, and add the modules that it refers to. Raise TooLarge."""
    buffer = io.BytesIO()
    _get_pickler_class()(buffer, modules).dump(calls)
    data = zlib.compress(buffer.getvalue())
    if len(data) > INPUT_MAX:
        raise TooLarge(
            f"the function, its global variables and its arguments take {len(data) >> 10} KiB after compression, but "
            f"a task can carry {INPUT_MAX >> 10} KiB; store the data in a shared file, and pass its path or URL"
        )
    return data


@functools.lru_cache(maxsize=None)
def _get_pickler_class() -> Any:
    base: Any = import_cloudpickle().CloudPickler

    class Pickler(base):  # type: ignore[misc]
        def __init__(self, file: io.BytesIO, modules: set[str]) -> None:
            super().__init__(file, _runner.PROTOCOL)
            self.modules = modules

        def reducer_override(self, value: object) -> Any:
            if isinstance(value, types.ModuleType):
                self.modules.add(value.__name__)
            elif isinstance(value, types.CodeType):
                self.modules.update(_find_imports(value))
            elif callable(value):
                self.modules.add(str(getattr(value, "__module__", "")))
            return super().reducer_override(value)

    return Pickler


@functools.lru_cache(maxsize=1024)
def _find_imports(code: types.CodeType) -> set[str]:
    """Return the modules that code and its nested functions import."""
    names = {step.argval for step in dis.get_instructions(code) if step.opname == "IMPORT_NAME"}
    return names.union(*(_find_imports(inner) for inner in code.co_consts if isinstance(inner, types.CodeType)))


def pack_files(modules: set[str], extra: dict[str, bytes]) -> tuple[str, list[str]]:
    """Return the field files_base64, and the names of the local modules that are left out because of their size.

    The files are read each time, because they may have changed. Only the compression is cached.
    """
    packages = frozenset((name, frozenset(files.items())) for name, files in _read_local_packages(modules).items())
    return _pack_contents(packages, frozenset(extra.items()))


@functools.lru_cache(maxsize=16)
def _pack_contents(contents: frozenset[tuple[str, Files]], extra: Files) -> tuple[str, list[str]]:
    packages = {name: dict(files) for name, files in contents}
    sent = sorted(filter(packages.get, packages), key=lambda name: sum(map(len, packages[name].values())))
    while True:
        files = {path: data for name in sent for path, data in packages[name].items()}
        try:
            return _archive.pack({**files, **dict(extra), **_read_support_files()}), sorted(packages.keys() - sent)
        except TooLarge:
            if not sent:
                raise
            sent.pop()


def _read_local_packages(modules: set[str]) -> dict[str, dict[str, bytes]]:
    """Return the files of the local top-level modules among these and their imports; none if a package is too large."""
    packages: dict[str, dict[str, bytes]] = {}
    pending, seen = set(modules), {"", "__main__", "cloudpickle"}
    while pending:
        name = pending.pop().partition(".")[0]
        path = None if name in seen else _find_local(name)
        seen.add(name)
        if path:
            packages[name] = _read_package(path)
            for file, data in packages[name].items():
                pending |= _parse_imports(data) if file.endswith(".py") else set()
    return packages


@functools.lru_cache(maxsize=1024)
def _parse_imports(source: bytes) -> set[str]:
    try:
        nodes = list(ast.walk(ast.parse(source)))
    except (SyntaxError, ValueError):  # the file fails only if something imports it
        return set()
    names = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    return names | {node.module or "" for node in nodes if isinstance(node, ast.ImportFrom) and not node.level}


def _find_local(name: str) -> Path | None:
    """Return the file or directory of a top-level module, if it is local."""
    spec = getattr(sys.modules.get(name), "__spec__", None) or importlib.machinery.PathFinder.find_spec(name)
    places = list(spec.submodule_search_locations or [spec.origin] * spec.has_location) if spec else []
    if not places:
        return None
    path = Path(os.path.abspath(places[0]))
    if {"site-packages", "dist-packages"} & set(path.parts) or any(map(path.is_relative_to, _get_installed())):
        return None
    return path if path.exists() else None


@functools.lru_cache(maxsize=None)
def _get_installed() -> list[str]:
    return [sysconfig.get_path("stdlib"), sysconfig.get_path("platstdlib"), *site.getsitepackages()]


def _read_package(top: Path) -> dict[str, bytes]:
    files: dict[str, bytes] = {}
    size = 0
    for path in _walk(top):
        size += path.stat().st_size
        if size > PACKAGE_MAX:
            return {}
        files[str(path.relative_to(top.parent))] = path.read_bytes()
    return files


def _walk(path: Path) -> Iterator[Path]:
    if path.is_file():
        yield path
    elif path.is_dir():
        for child in path.iterdir():
            if child.name != "__pycache__" and not child.name.startswith("."):
                yield from _walk(child)


@functools.lru_cache(maxsize=None)
def _read_support_files() -> dict[str, bytes]:
    """Return the runner and cloudpickle. Sending cloudpickle also guarantees that both sides have the same version."""
    directory = Path(import_cloudpickle().__file__).parent
    paths = {RUNNER: Path(_runner.__file__), **{f"cloudpickle/{path.name}": path for path in directory.glob("*.py")}}
    return {name: _strip_comments(path.read_bytes()) for name, path in paths.items()}


def _strip_comments(source: bytes) -> bytes:
    """Remove comments and docstrings, which are two thirds of what every task would otherwise store in ZooKeeper."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            node.value.value = ""
    return ast.unparse(tree).encode()
