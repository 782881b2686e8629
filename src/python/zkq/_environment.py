# SPDX-License-Identifier: Apache-2.0
"""The environment variables of this process, as far as they concern tasks."""
from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Mapping

from ._errors import Json
from ._outage import log

# These describe the machine, session or user, as in add_own_environment() of src/cli/define/task_options.c.
OWN_NAMES = re.compile(
    r"_|DBUS_SESSION_BUS_ADDRESS|DISPLAY|HOME|HOSTNAME|LOGNAME|(OLD)?PWD|SHLVL|TERM|TMPDIR|USER|"
    r"XDG_RUNTIME_DIR|(CUDA|HIP|NVIDIA|ROCR)_VISIBLE_DEVICES|(SSH|ZKQ)_.*"
)
VARIABLE = re.compile(r"[A-Za-z_][A-Za-z0-9_]*=[^\ud800-\udfff]*")  # surrogates stand for bytes that are not UTF-8

try:  # this includes the changes that the program has made before it imported zkq
    _initial = set(os.fsdecode(Path("/proc/self/environ").read_bytes()).split("\0"))
except OSError:
    _initial = {f"{name}={value}" for name, value in os.environ.items()}
_reported = {"LC_CTYPE", "PYTEST_CURRENT_TEST", "PYTEST_VERSION"}  # Python and pytest set these


def _is_passed(name: str, value: str) -> bool:
    return bool(VARIABLE.fullmatch(f"{name}={value}")) and not OWN_NAMES.fullmatch(name)


def separate_inherited(task: Json) -> None:
    """If the field env includes all of os.environ, pass those variables as "zkq submit --here" does."""
    given = task.get("env")
    if isinstance(given, dict) and given.keys() >= os.environ.keys():
        task["env"] = {name: value for name, value in given.items() if value != os.environ.get(name)}
        task["inherited_env"] = {name: value for name, value in os.environ.items() if _is_passed(name, value)}


def find_changed(task: Json) -> dict[str, str]:
    """Return the variables that the program has set, except for those that a task has, or overrides."""
    return {
        name: value
        for name, value in dict(os.environ).items()
        if _is_passed(name, value)
        and f"{name}={value}" not in _initial
        and name not in task.get("env", ())
        and task.get("inherited_env", {}).get(name) != value
    }


def warn_of_changes(variables: Mapping[str, str]) -> None:
    """Name each variable once."""
    if names := sorted(variables.keys() - _reported):
        _reported.update(names)
        log.warning(
            "calls do not inherit the environment variables that this program has set: %s; pass them with "
            "Executor(env={NAME: VALUE})",
            ", ".join(names),
        )
