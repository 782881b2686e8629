# SPDX-License-Identifier: Apache-2.0
"""The files that an Executor sends: _runner.py, cloudpickle, local modules, and those of its options.

A local module is one that is neither part of Python nor installed in site-packages, such as a file next to the script.
"""
from __future__ import annotations

import ast
import contextlib
import dis
import functools
import importlib.util
import mmap
import os
import pkgutil
import site
import sys
import sysconfig
import tempfile
import time
import types
from pathlib import Path
from typing import Any, Iterator, Mapping, NamedTuple

from . import _archive, _runner
from ._outage import log
from ._upload import Files

RUNNER = "zkq_runner.py"
IN_MEMORY_MAX = 16 << 20  # a larger archive is kept in a temporary file
# File times advance in ticks, so a second change within this time may not be visible in them.
CLOCK_TICK_NS = 20_000_000
NEVER_SENT = {"", "__main__", "__mp_main__", "cloudpickle"}


def import_cloudpickle() -> Any:
    """Return cloudpickle, which only the Executor needs."""
    try:
        import cloudpickle
    except ImportError:
        raise ImportError(
            "zkq.Executor needs cloudpickle on this machine: install the package python3-cloudpickle, or run "
            "'pip install cloudpickle'",
            name="cloudpickle",
        ) from None
    return cloudpickle


class FileOptions(NamedTuple):
    send: list[str]  # absolute paths
    files: Mapping[str, str | bytes]
    directory: str  # to which the names on the worker are relative
    exclude: list[str]
    share: list[str]  # absolute paths


class Bundle:
    """An immutable copy of the files as they were when a call was submitted."""

    def __init__(self, files: Files, names: list[str]) -> None:
        self.names = names  # for messages
        self.inline = files.pack_inline()
        with tempfile.TemporaryFile() as file:
            spans = [(file.tell(), file.write(piece)) for piece in files.generate_pieces()]
            is_small = file.tell() <= IN_MEMORY_MAX
            file.seek(0)
            data = memoryview(file.read() if is_small else mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ))
        self.pieces = [data[start : start + size] for start, size in spans]
        fields = files.fields
        self.digest, self.size = fields["files_digest"], files.size
        self.share = {"share": fields["share"]} if "share" in fields else {}  # for a task with the stored pieces


class Imported(NamedTuple):
    """The source of an imported module, as it was when this package first saw the module."""

    name: str
    spec: object  # importlib.reload() replaces it
    source: bytes


_imported: dict[Path, Imported] = {}


def _get_spec(name: str) -> Any:
    """Return the spec of an imported module or None, without triggering a lazy import."""
    module = sys.modules.get(name)
    if not issubclass(type(module), types.ModuleType):
        return None
    return object.__getattribute__(module, "__dict__").get("__spec__")


def _record_imports() -> dict[Path, Imported]:
    """Return the local modules that are imported, and remember the sources of new and reloaded ones."""
    current = {}
    for name in list(sys.modules):
        spec = _get_spec(name)
        origin = str(getattr(spec, "origin", ""))
        if origin.endswith(".py") and spec.name == name and not is_installed(origin):
            path = Path(os.path.abspath(origin))
            with contextlib.suppress(OSError):
                if path not in _imported or _imported[path].spec is not spec:
                    _imported[path] = Imported(name, spec, path.read_bytes())
                current[path] = _imported[path]
    return current


class Snapshot:
    """A bundle for a set of modules, and the state of the files from which it was made."""

    def __init__(self, modules: set[str], options: FileOptions, old: Snapshot | None = None) -> None:
        """The bundle of old is reused if it has the same contents."""
        sent, contents, directory, exclude, share = options
        began = time.time_ns()
        self.modules, self._search_path = modules, list(sys.path)
        self._sources: dict[str, Path] = {}
        self._contents = {**contents, **_read_support_files()}
        self._watched: list[str] = []
        self._imported = _record_imports()
        self.edited: dict[Path, Imported] = {}  # these files differ from the modules that this process uses
        self.data_files: dict[str, set[str]] = {}  # those that the sources of each top-level module name
        self.packages = packages = self._add_modules(modules)
        self.local_paths = {name: _find_local(name) for name in sorted(_list_local_names().union(packages))}
        for path in self.edited.keys() - (old.edited if old else {}).keys():
            log.warning("%s has changed since it was imported; workers use the imported version until you reload it "
                        "with importlib.reload()", path)
        self._contents[_runner.LOCAL_NAMES_FILE] = "\n".join(self.local_paths)
        files = Files(sent, self._contents, directory=directory, exclude=exclude, share=share)
        for name, path in sorted(self._sources.items()):
            files.add_missing(name, self.edited[path].source if path in self.edited else str(path))
        self._watched += files.list_paths()
        self._states = list(map(_get_state, self._watched))
        now = time.time_ns()
        self._is_settled = not any(state and began - CLOCK_TICK_NS < state[0] <= now for state in self._states)
        bundle = Bundle(files, [*packages, *sent, *contents])
        self.bundle: Bundle = old.bundle if old and old.bundle.digest == bundle.digest else bundle

    def covers(self, modules: set[str]) -> bool:
        """Return whether the bundle has the current files for these modules."""
        if not self._is_settled or sys.path != self._search_path:
            return False
        if any(_get_spec(module.name) is not module.spec for module in self.edited.values()):
            return False
        if any(_find_local(name.partition(".")[0]) for name in modules - self.modules):
            return False
        self.modules = self.modules | modules
        return self._states == list(map(_get_state, self._watched))

    def _add_modules(self, modules: set[str]) -> list[str]:
        """Add the local top-level modules among these and their imports, and return their names."""
        pending, seen, found = set(modules), set(), set()
        while pending:
            name = pending.pop().partition(".")[0]
            for top in [] if name in seen else _find_local(name):
                found.add(name)
                base = Path(name if top.is_dir() else name + top.suffix)
                for path in self._walk(top, []):
                    self._sources.setdefault(str(base / path.relative_to(top)), path)
                    if path.suffix == ".py":
                        pending |= self._scan_source(name, path, top.parent)
            seen.add(name)
        return sorted(found)

    def _scan_source(self, package: str, path: Path, root: Path) -> set[str]:
        """Add the data files and the metadata that a source file names, and return its imports."""
        source = path.read_bytes()
        if path in self._imported and self._imported[path].source != source:
            self.edited[path] = self._imported[path]
            source = self.edited[path].source
        imports, strings = _parse(source)
        for name in strings if b"__file__" in source else ():
            if _archive.is_below(name) and "/." not in "/" + name and os.path.isfile(root / name):
                self._sources[os.path.normpath(name)] = root / name
                self.data_files.setdefault(package, set()).add(str(root / name))
        if b"importlib" in source and b"metadata" in source:
            from importlib import metadata  # slow to import, and rarely needed

            for distribution in list(metadata.distributions(name=package))[:1]:
                text = distribution.read_text("METADATA") or distribution.read_text("PKG-INFO")
                self._contents[f"{package}.dist-info/METADATA"] = text or ""
                entry_points = distribution.read_text("entry_points.txt")
                self._contents[f"{package}.dist-info/entry_points.txt"] = entry_points or ""
        return imports

    def _walk(self, path: Path, above: list[Path]) -> Iterator[Path]:
        if path.is_file():
            yield path
        elif path.is_dir() and path.resolve() not in above:
            self._watched.append(str(path))
            above = [*above, path.resolve()]
            for child in path.iterdir():
                if child.name != "__pycache__" and not child.name.startswith("."):
                    yield from self._walk(child, above)


def _get_state(path: str) -> tuple[int, int, int] | None:
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_ctime_ns, status.st_size, status.st_ino


@functools.lru_cache(maxsize=1024)
def find_imports(code: types.CodeType) -> set[str]:
    """Return the modules that code and its nested functions may import."""
    names = {step.argval for step in dis.get_instructions(code) if step.opname == "IMPORT_NAME"}
    if "import_module" in code.co_names or "__import__" in code.co_names:
        names |= _select_modules({text for text in code.co_consts if isinstance(text, str)})
    return names.union(*(find_imports(inner) for inner in code.co_consts if isinstance(inner, types.CodeType)))


@functools.lru_cache(maxsize=4096)
def _parse(source: bytes) -> tuple[set[str], set[str]]:
    """Return the modules that a source file may import, and its strings."""
    try:
        nodes = list(ast.walk(ast.parse(source)))
    except (SyntaxError, ValueError):  # the file fails only if something imports it
        return set(), set()
    strings = {node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str)}
    names = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    names |= {node.module or "" for node in nodes if isinstance(node, ast.ImportFrom) and not node.level}
    if b"import_module" in source or b"__import__" in source:
        names |= _select_modules(strings)
    return names, strings


def _select_modules(strings: set[str]) -> set[str]:
    """Return the local modules that these strings name, but no directory that merely has such a name."""
    return {text.partition(".")[0] for text in strings} & _list_local_names()


def _find_local(name: str) -> list[Path]:
    """Return the file or the directories of a top-level module, as far as they are local."""
    try:
        spec = None if name in NEVER_SENT else importlib.util.find_spec(name)
    except (ImportError, ValueError):  # a module that was made at run time
        return []
    if not spec:
        return []
    places = spec.submodule_search_locations or [str(spec.origin)] * spec.has_location
    return [Path(os.path.abspath(path)) for path in places if not is_installed(path)]


def _list_local_names() -> set[str]:
    """Return the local top-level modules that this process has imported or could import."""
    directories = [os.path.abspath(path) for path in sys.path if not is_installed(path)]
    names = {module.name for module in pkgutil.iter_modules(directories)}.union(list(sys.modules))
    return {name for name in names if name.isidentifier() and _find_local(name)}


def is_installed(path: str) -> bool:
    """Return whether a path belongs to Python or to an installed package."""
    path = os.path.abspath(path) + "/"
    return "/site-packages/" in path or "/dist-packages/" in path or path.startswith(_get_installed())


@functools.lru_cache(maxsize=None)
def _get_installed() -> tuple[str, ...]:
    paths = sysconfig.get_path("stdlib"), sysconfig.get_path("platstdlib"), *site.getsitepackages()
    return tuple(os.path.abspath(path) + "/" for path in paths)


@functools.lru_cache(maxsize=None)
def _read_support_files() -> dict[str, bytes]:
    """Return the runner and cloudpickle. Sending cloudpickle also guarantees that both sides have the same version."""
    directory = Path(import_cloudpickle().__file__).parent
    paths = {RUNNER: Path(_runner.__file__), **{f"cloudpickle/{path.name}": path for path in directory.glob("*.py")}}
    return {name: _strip_comments(path.read_bytes()) for name, path in paths.items()}


def _strip_comments(source: bytes) -> bytes:
    """Remove comments and docstrings. Without a file store, they would be two thirds of each task in ZooKeeper."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            node.value.value = ""
    return ast.unparse(tree).encode()
