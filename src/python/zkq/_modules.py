# SPDX-License-Identifier: Apache-2.0
"""The files that an Executor sends: _runner.py and its modules, cloudpickle, local modules, and those of its options.

A local module is one that is neither part of Python nor installed in site-packages, such as a file next to the script.
The scratch directory of a task stands for the client's current directory, and for each directory outside it that has
local modules. A module thus has the same place relative to the files of the option "send" on both machines.
"""
from __future__ import annotations

import ast
import collections
import dis
import functools
import glob
import importlib.util
import json
import mmap
import os
import pkgutil
import subprocess
import sys
import tempfile
import time
import types
from pathlib import Path
from typing import Any, Iterable, Iterator, Mapping, NamedTuple

from . import _patterns, _runner, _streams
from ._archive import name_of
from ._imports import ImportedPackage, is_installed, parse
from ._outage import log
from ._patterns import is_excluded
from ._upload import Files

RUNNER = "zkq_runner.py"
IN_MEMORY_MAX = 16 << 20  # a larger archive is kept in a temporary file
# File times advance in ticks, so a second change within this time may not be visible in them.
CLOCK_TICK_NS = 20_000_000
# A data file of a package, such as a log, is no longer sent after so many changes, because each needs a new bundle.
CHANGES_MAX = 3
NEVER_SENT = {"", "__main__", "__mp_main__", "cloudpickle", "zkq"}
CODE_SUFFIXES = {".py", ".pyc", ".so"}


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
    directory: str  # absolute; the names on the worker are relative to it
    exclude: list[str]
    share: list[str]  # absolute paths

    def list_places(self) -> dict[str, str]:
        """Return the name on the worker for each path of send and share, also with its links resolved."""
        places = {path: name_of(path, self.directory) for path in self.send + self.share}
        return {**{os.path.realpath(path): name for path, name in places.items()}, **places}


class Bundle:
    """An immutable copy of the files as they were when a call was submitted."""

    def __init__(self, files: Files, names: list[str], roots: set[str], places: dict[str, str]) -> None:
        """roots are the directories for which the scratch directory stands. places is FileOptions.list_places()."""
        self.places = places
        self.names, self._roots = names, roots  # names are for messages
        self._sent = {str(part) for name in files.list_names() for part in [name, *Path(name).parents]}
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

    def _find_copy(self, path: str) -> str | None:
        for top, name in self.places.items():
            if Path(path).is_relative_to(top) and (copy := str(name / Path(path).relative_to(top))) in self._sent:
                return copy
        return None

    def _is_near_input(self, path: str) -> bool:
        """Libraries look for optional files elsewhere, for example in the home directory."""
        script = get_script()
        tops = [*self.places, *([os.path.dirname(script)] if script else [])]
        return any(Path(path).is_relative_to(top) for top in tops)

    def _describe_copy(self, path: str) -> str | None:
        """Describe the sent file that is at or below this absolute path."""
        for one in [path, *(top for top in self.places if Path(top).is_relative_to(path))]:
            if copy := self._find_copy(one):
                return (
                    f"the call has looked for {one}, which the worker has as {copy!r} in $ZKQ_SCRATCH, "
                    "its default directory; pass that relative path"
                )
        return None

    def find_unsent(self, patterns: Iterable[str], exclude: list[str]) -> str | None:
        """Describe a local path that a call has looked for in vain. The patterns come from _runner.PathObserver."""
        for pattern in patterns:
            for root in self._roots:
                for path in glob.iglob(os.path.join(glob.escape(root), pattern), recursive=True):
                    name, path = os.path.relpath(path, root), os.path.normpath(path)
                    if os.path.isabs(pattern) and (description := self._describe_copy(path)):
                        return description
                    if os.path.isabs(pattern) and not self._is_near_input(path):
                        continue
                    is_sent = name in self._sent and not os.path.isabs(pattern) or path == get_script()
                    if not is_sent and not is_excluded([*exclude, "__pycache__"], name):
                        top = next((one for one in reversed(Path(name).parents) if str(one) not in self._sent), name)
                        return (
                            f"the call has looked for {path}, which exists on the client but was not sent; use "
                            f"Executor(send={os.path.join(root, top)!r}), or exclude=... if calls do not need it"
                        )
        return None


def get_script() -> str | None:
    """Return the path of the main script, if there is one."""
    path = getattr(sys.modules.get("__main__"), "__file__", None)
    return str(os.path.normpath(path)) if path else None


class Snapshot:
    """A bundle for a set of modules, and the state of the files and modules from which it was made.

    Attributes:
        packages: the top-level modules that are sent.
        edited: for each file that differs from the module that this process uses, the name of that top-level module.
        local_paths: the file or the directories of each local top-level module, whether it is sent or not.
    """

    def __init__(self, modules: set[str], options: FileOptions, old: Snapshot | None = None) -> None:
        """The bundle of old is reused if it has the same contents."""
        sent, contents, directory, exclude, share = self._options = options
        began = time.time_ns()
        self.modules, self._search_path = modules, list(sys.path)
        self._sources: dict[str, str | bytes] = {}  # by their names on the worker: a path, or the contents
        self._contents = {**contents, **_read_support_files()}
        self._watched: list[str] = []
        self._changes: collections.Counter[str] = collections.Counter(old._list_changed() if old else ())
        self._changes.update(old._changes if old else ())
        self.packages: dict[str, ImportedPackage] = {}
        self.edited: dict[Path, str] = {}
        self._add_modules(modules)
        self.local_paths = {name: _find_local(name) for name in sorted(_list_local_names().union(self.packages))}
        for path in self.edited.keys() - (old.edited if old else {}).keys():
            log.warning(
                "%s has changed since it was imported; calls do not use the new version until you reload it "
                "with importlib.reload()",
                path,
            )
        places = {name: list(map(self.get_place, tops)) for name, tops in self.local_paths.items()}
        expected = sorted(entry for package in self.packages.values() for entry in package.expected)
        self._contents[_runner.LOCAL_FILE] = json.dumps([places, expected, self._list_copies()])
        files = Files(sent, self._contents, directory=directory, exclude=exclude, share=share)
        for name, source in sorted(self._sources.items()):
            files.add_missing(name, source, replace=isinstance(source, bytes))
        self._states = {path: _get_state(path) for path in self._watched + files.list_paths()}
        now = time.time_ns()
        self._is_settled = not any(state and began - CLOCK_TICK_NS < state[0] <= now for state in self._states.values())
        tops = [top for name in self.packages for top in self.local_paths[name]]
        roots = {directory, *(str(top.parent) for top in tops if self.get_place(top) == ".")}
        for path in map(Path, sent + share):  # a script outside the current directory looks beside these files
            if not path.is_relative_to(directory) and path.parent == Path(get_script() or "").parent:
                roots.add(str(path.parent))
        bundle = Bundle(files, [*sorted(self.packages), *sent, *contents], roots, options.list_places())
        self.bundle: Bundle = old.bundle if old and old.bundle.digest == bundle.digest else bundle

    def get_place(self, top: Path) -> str:
        """Return the directory on the worker that has a top-level module, relative to the scratch directory."""
        directory = self._options.directory
        return top.parent.relative_to(directory).as_posix() if top.parent.is_relative_to(directory) else "."

    def _locate_copy(self, name: str, top: Path) -> Path:
        return Path(self.get_place(top), name if top.is_dir() else name + top.suffix)

    def _list_copies(self) -> dict[str, str]:
        """Return the name on the worker for the file or the directories of each top-level module that is sent."""
        sent = self._options.send + self._options.share
        return {
            str(top): self._locate_copy(name, top).as_posix()
            for name, tops in self.local_paths.items()
            for top in tops
            if name in self.packages or any(map(top.is_relative_to, sent))
        }

    def covers(self, modules: set[str]) -> bool:
        """Return whether the bundle has the current code and files for these modules."""
        if not self._is_settled or sys.path != self._search_path:
            return False
        for name, old in self.packages.items():
            if not old.is_current():
                new = ImportedPackage(name)
                if (new.texts, new.expected) != (old.texts, old.expected):
                    return False
                self.packages[name] = new
        if any(_find_local(name.partition(".")[0]) for name in modules - self.modules):
            return False
        self.modules = self.modules | modules
        return not self._list_changed()

    def _list_changed(self) -> list[str]:
        return [path for path, state in self._states.items() if _get_state(path) != state]

    def _add_modules(self, modules: set[str]) -> None:
        """Add the local top-level modules among these and their imports."""
        pending, seen = set(modules), set()
        while pending:
            name = pending.pop().partition(".")[0]
            for top in [] if name in seen else _find_local(name):
                self.packages[name] = ImportedPackage(name)
                base = self._locate_copy(name, top)
                unignored = _list_unignored(top) if top.is_dir() else None
                for path in self._walk(top, []):
                    target = (base / path.relative_to(top)).as_posix()
                    if path.suffix in CODE_SUFFIXES or self._should_send(path, target, unignored):
                        self._sources.setdefault(target, str(path))
                    if path.suffix == ".py":
                        pending |= self._scan_source(name, path, target)
            seen.add(name)

    def _should_send(self, path: Path, target: str, unignored: set[Path] | None) -> bool:
        """Return whether a data file of a package is sent."""
        if is_excluded(self._options.exclude, target):
            return False
        if any(map(path.is_relative_to, self._options.send + self._options.share)):
            return True
        return (unignored is None or path in unignored) and self._changes[str(path)] < CHANGES_MAX

    def _scan_source(self, package: str, path: Path, target: str) -> set[str]:
        """Select the version of a source file, add the metadata that it may read, and return its imports."""
        in_file = path.read_bytes()
        source = self.packages[package].texts.get(path, in_file)
        if source != in_file:
            self.edited[path], self._sources[target] = package, source
            self._watched.append(str(path))
        if b"importlib" in source and b"metadata" in source:
            from importlib import metadata  # slow to import, and rarely needed

            for distribution in list(metadata.distributions(name=package))[:1]:
                text = distribution.read_text("METADATA") or distribution.read_text("PKG-INFO")
                self._contents[f"{package}.dist-info/METADATA"] = text or ""
                entry_points = distribution.read_text("entry_points.txt")
                self._contents[f"{package}.dist-info/entry_points.txt"] = entry_points or ""
        return _find_source_imports(source)

    def _walk(self, path: Path, above: list[Path]) -> Iterator[Path]:
        if path.is_file():
            yield path
        elif path.is_dir() and path.resolve() not in above:
            self._watched.append(str(path))
            above = [*above, path.resolve()]
            for child in path.iterdir():
                if child.name != "__pycache__" and not child.name.startswith("."):
                    yield from self._walk(child, above)


def _list_unignored(directory: Path) -> set[Path] | None:
    """Return the files that git does not ignore, or None outside a work tree. If git fails, there are none."""
    if not any((parent / ".git").exists() for parent in (directory.resolve() / "file").parents):
        return None
    try:
        command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        output = subprocess.run(command, cwd=directory, capture_output=True).stdout
    except OSError:
        return set()
    return {directory / name for name in os.fsdecode(output).split("\0")}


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
def _find_source_imports(source: bytes) -> set[str]:
    """Return the modules that a source file may import."""
    try:
        nodes = list(ast.walk(parse(source)))
    except (SyntaxError, ValueError):  # the file fails only if something imports it
        return set()
    names = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    names |= {node.module or "" for node in nodes if isinstance(node, ast.ImportFrom) and not node.level}
    if b"import_module" in source or b"__import__" in source:
        names |= _select_modules({str(node.value) for node in nodes if isinstance(node, ast.Constant)})
    return names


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


@functools.lru_cache(maxsize=None)
def _read_support_files() -> dict[str, bytes]:
    """Return the runner and cloudpickle. Sending cloudpickle also guarantees that both sides have the same version."""
    directory = Path(import_cloudpickle().__file__).parent
    paths = {f"cloudpickle/{path.name}": path for path in directory.glob("*.py")}
    for name, module in (RUNNER, _runner), ("zkq_patterns.py", _patterns), ("zkq_streams.py", _streams):
        paths[name] = Path(str(module.__file__))
    return {name: _strip_comments(path.read_bytes()) for name, path in paths.items()}


def _strip_comments(source: bytes) -> bytes:
    """Remove comments and docstrings. Without a file store, they would be two thirds of each task in ZooKeeper."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            node.value.value = ""
    return ast.unparse(tree).encode()
