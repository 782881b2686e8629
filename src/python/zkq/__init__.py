# SPDX-License-Identifier: Apache-2.0
"""Run commands and Python functions on a zkq cluster. The manual is zkq-python(7).

    with zkq.Client() as client:
        print(client.run(["uname", "-a"], check=True).output())

    with zkq.Executor() as executor:
        print(list(executor.map(abs, [-1, -2])))
"""
from ._async import Stream
from ._client import Client
from ._dev import Cluster, dev
from ._errors import (
    ConfigError,
    Conflict,
    Error,
    Invalid,
    NotAllowed,
    NotFound,
    OutcomeUnknown,
    OutputIncomplete,
    QueueFull,
    RemoteError,
    TaskFailed,
    Timeout,
    TooLarge,
    Unreachable,
)
from ._executor import Executor
from ._future import Future
from ._schedule import Schedule
from ._task import Job, Task

__version__ = "2.0.0"

__all__ = [
    "Client",
    "Cluster",
    "ConfigError",
    "Conflict",
    "Error",
    "Executor",
    "Future",
    "Invalid",
    "Job",
    "NotAllowed",
    "NotFound",
    "OutcomeUnknown",
    "OutputIncomplete",
    "QueueFull",
    "RemoteError",
    "Schedule",
    "Stream",
    "Task",
    "TaskFailed",
    "Timeout",
    "TooLarge",
    "Unreachable",
    "dev",
]

# Tracebacks and help() should show the public names.
for _name in __all__:
    globals()[_name].__module__ = __name__
