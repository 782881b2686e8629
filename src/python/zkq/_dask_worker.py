# SPDX-License-Identifier: Apache-2.0
"""Starts a Dask worker that imports the client's version of each local module. It is sent as a file.

usage: python3 zkq_dask_worker.py MODULE [ARGUMENT]...

A module whose files are the same at the client's path is imported from there, because it may use other files of that
shared directory. Otherwise the sent copy is used, or the import fails. The choice is made when the task starts. The
worker processes inherit it, and multiprocessing imports this module in each of them.
"""
from __future__ import annotations

import base64
import contextlib
import hashlib
import itertools
import json
import os
import runpy
import sys
import zlib
from importlib.machinery import ModuleSpec, PathFinder
from typing import Any

# Both variables are encoded dictionaries, with an entry for each local module of the client.
MODULES_VARIABLE = "PYTHON_ZKQ_MODULES"  # see _LocalModules in dask.py
ROOTS_VARIABLE = "PYTHON_ZKQ_ROOTS"  # the directories from which the module is imported
FINGERPRINT_DIGITS = 16  # rules out an accidental match, and keeps the task small


def encode(value: object) -> str:
    """Return the text for a variable. It is compressed, because a directory may have hundreds of scripts."""
    return base64.b64encode(zlib.compress(json.dumps(value).encode())).decode()


def decode(text: str) -> Any:
    return json.loads(zlib.decompress(base64.b64decode(text)))


def make_fingerprint(tops: list[str], with_data: bool) -> str:
    """Return a digest of the names, sizes and times of these files, and of those below these directories."""
    paths, states = [top for top in tops if not os.path.isdir(top)], []
    for top in tops:
        for directory, children, names in os.walk(top):
            children[:] = [name for name in children if name != "__pycache__" and not name.startswith(".")]
            paths += (os.path.join(directory, name) for name in names if not name.startswith("."))
    for path in sorted(paths):
        if with_data or path.endswith((".py", ".so")):
            with contextlib.suppress(OSError):
                status = os.stat(path)
                states.append((path, status.st_size, status.st_mtime_ns))
    return hashlib.sha256(json.dumps(states).encode()).hexdigest()[:FINGERPRINT_DIGITS]


def choose_roots() -> dict[str, list[str]]:
    roots = {}
    for name, module in decode(os.environ.pop(MODULES_VARIABLE)).items():
        roots[name] = [os.path.normpath(os.path.join(os.path.dirname(__file__), place)) for place in module["places"]]
        if make_fingerprint(module["paths"], module["needed"]) == module["fingerprint"]:
            roots[name][:0] = map(os.path.dirname, module["paths"])
    return roots


class LocalFinder:
    """Finds the client's local modules, and never an installed or outdated copy."""

    def __init__(self) -> None:
        self._roots = decode(os.environ[ROOTS_VARIABLE])
        self._search_path = set(sys.path)

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        if name not in self._roots:
            return None
        # Client.upload_file() and calls put directories in front of sys.path, in order to replace modules.
        added = itertools.takewhile(lambda entry: entry not in self._search_path, sys.path)
        spec = PathFinder.find_spec(name, [*added, *self._roots[name]])
        if spec is None:
            raise ModuleNotFoundError(
                f"the local module {name!r} was not sent, and is missing or different on this worker; import it before "
                "you scale the cluster, and start zkq-store if it is large"
            )
        if not spec.origin:  # a namespace package may have further parts that are installed
            installed = [os.path.join(entry, name) for entry in sys.path if entry.endswith("-packages")]
            spec.submodule_search_locations = [*(spec.submodule_search_locations or []), *installed]
        return spec


if __name__ == "__main__":
    sys.path.insert(0, os.getcwd())  # as with "python3 -m"
    os.environ[ROOTS_VARIABLE] = encode(choose_roots())
    sys.meta_path.insert(0, LocalFinder())
    runpy.run_module(sys.argv.pop(1), run_name="__main__")
elif __name__ == "__mp_main__":
    sys.meta_path.insert(0, LocalFinder())
