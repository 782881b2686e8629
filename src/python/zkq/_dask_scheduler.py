# SPDX-License-Identifier: Apache-2.0
"""Checks the calls that Dask makes if an Executor is its scheduler, as in compute(scheduler=executor)."""
from __future__ import annotations

from typing import Any, Sequence

from ._errors import Invalid

# The names of the tasks that create the directory of a shuffle, for bags and for data frames.
DIRECTORY_TASKS = "partd-", "zpartd-"


def check_call(function: object, arguments: Sequence[Any]) -> None:
    """Raise Invalid for a shuffle through temporary files. Dask takes a file on another machine for an empty one."""
    name = getattr(function, "__module__", None), getattr(function, "__name__", None)
    if name != ("dask.local", "batch_execute_tasks"):
        return
    for key, *_ in arguments[0]:
        if type(key) is tuple and len(key) == 1 and str(key[0]).startswith(DIRECTORY_TASKS):
            raise Invalid(
                "Dask would shuffle through temporary files, which the workers do not share, and lose rows; call "
                "dask.config.set({'dataframe.shuffle.method': 'tasks'}) before you define the computation, also for a "
                "bag, and do not select the method 'disk'"
            )
