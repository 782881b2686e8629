# SPDX-License-Identifier: Apache-2.0
"""The keyword arguments that describe a task, for editors and type checkers. This module is never imported."""
from __future__ import annotations

from datetime import datetime
from os import PathLike
from typing import Any, Iterable, Mapping, TypedDict, Union

from ._definition import Duration
from ._task import Task

Text = Union[str, "PathLike[str]", None]
Texts = Union[Text, int, Task, Iterable[Union[Text, int, Task]]]  # also exit codes, and tasks for their ids


class Fields(TypedDict, total=False):
    # BEGIN options: written by "make field-reference"
    name: Text
    description: Text
    cwd: Text
    env: Mapping[str, Text] | None
    secrets: Texts
    image: Text
    receive: Texts
    receive_each: Texts
    receive_optional: Texts
    stdout: Text
    stderr: Text
    time_limit: Duration | None
    job_time_limit: Duration | None
    kill_grace: Duration | None
    orphans: Text
    pause_limit: Duration | None
    nice: int | None
    umask: Text
    warn_signal: Text
    warn_before: Duration | None
    restart: Text
    retries: int | None
    retry_on: Texts
    no_retry_on: Texts
    retry_delay: Duration | None
    retry_max_delay: Duration | None
    skip_on: int | None
    on_fail: Text
    on_done: Text
    on_end: Text
    notify: Texts
    mode: Text
    on_lost: Text
    cpus: float | None
    resources: Mapping[str, float] | None
    gpus: float | None
    where: Texts
    not_on: Texts
    on: Text
    spread: Mapping[str, float] | None
    group: Text
    limits: Mapping[str, float] | None
    mutex: Texts
    policy: Text
    near: Text
    preemptible: bool | None
    affinity: Text
    priority: int | None
    hold: bool | None
    date: Text
    start_at: datetime | str | None
    start_in: Duration | None
    start_by: datetime | str | None
    after: Texts
    after_any: Texts
    after_fail: Texts
    # END options


class CommonOptions(Fields, total=False):
    """Those of Executor()."""

    mem: int | str | None
    returns: Texts
    send: Texts
    share: Texts
    exclude: Texts
    files: Mapping[str, str | bytes] | None


class Options(CommonOptions, total=False):
    """Those of Client.submit()."""

    key: str | None
    input: str | bytes | None
    shell: bool | None
    ignore_directives: bool | None


class RunOptions(Options, total=False):
    queue: str


class JobOptions(Options, total=False):
    max_running: int | None
    max_fails: int | str | None


class ScheduleOptions(JobOptions, total=False):
    zone: str | None
    overlap: str | None
    catch_up: Any
    start_within: Duration | None
    follows: Any
    parameters: Mapping[str, Mapping[str, Any]] | None
    all_workers: bool
    drained: bool
    items: Iterable[Any]
    array: Iterable[int] | str
