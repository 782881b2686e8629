# SPDX-License-Identifier: Apache-2.0
"""ZkqCluster: a Dask cluster whose workers run as zkq tasks. Requires dask-jobqueue; see zkq-workflows(7)."""
from __future__ import annotations

import asyncio
import logging
import os
import shlex
import signal
from typing import Any, Mapping

import dask.config
from distributed.core import Status
from distributed.deploy.spec import ProcessInterface

from ._client import Client
from ._errors import Error, TaskFailed
from ._task import Task

# Importing dask-jobqueue installs a handler that makes Ctrl-C exit silently with status 0. Keep the previous one.
_interrupt_handler = signal.getsignal(signal.SIGINT)
from dask_jobqueue.core import Job, JobQueueCluster

if _interrupt_handler not in (None, signal.getsignal(signal.SIGINT)):
    signal.signal(signal.SIGINT, _interrupt_handler)

__all__ = ["ZkqCluster"]

# A worker that was killed starts again before Dask gives up on it, which it does after 15 seconds. One that exits does
# not: it has been retired, cannot start, or has lost its scheduler.
RETRY_OPTIONS = {"retries": 3, "retry_on": ["SIGKILL"], "retry_delay": 1}

log = logging.getLogger("zkq.dask")

# dask-jobqueue requires all of these settings. Users can override them under jobqueue.zkq in Dask's configuration.
dask.config.update_defaults({"jobqueue": {"zkq": {
    **dict.fromkeys(["cores", "memory", "processes", "python", "interface", "local-directory", "log-directory",
                     "shared-temp-directory", "extra", "env-extra", "job-extra", "walltime"]),
    "name": "dask-worker",
    "queue": "default",
    "death-timeout": 60,
    "shebang": "#!/bin/sh",
    "worker-command": "distributed.cli.dask_worker",
    "worker-extra-args": [],
    "job-script-prologue": [],
    "scheduler-options": {},
}}})


class ZkqJob(Job):
    """One zkq task that runs Dask workers."""

    config_name = "zkq"

    def __init__(
        self,
        scheduler: str | None = None,
        name: str | None = None,
        *,
        client: Client,
        queue: str | None = None,
        walltime: Any = None,
        task_options: Mapping[str, Any] | None = None,
        **options: Any,
    ) -> None:
        super().__init__(scheduler, name, **options)
        if self.job_extra_directives:
            raise ValueError("job_extra_directives is not supported; use task_options, such as {'where': 'ssd'}")
        self.job_header = ""
        self._client = client
        self._task: Task | None = None
        self._watcher: asyncio.Task[None] | None = None
        settings = dask.config.get(f"jobqueue.{self.config_name}")
        self._options = {
            "name": self.job_name,
            "queue": queue or settings.get("queue") or "default",
            "cpus": self.worker_cores,
            "mem": self.worker_memory,
            "time_limit": _convert_walltime(walltime or settings.get("walltime")),
            **RETRY_OPTIONS,
        }
        if self.log_directory:
            path = os.path.join(os.path.abspath(self.log_directory), "{name}-{id}.log")
            self._options.update(stdout=path, stderr=path)
        self._options.update(task_options or {})

    async def start(self) -> None:
        """Submit the task."""
        command = [*shlex.split(self.shebang.removeprefix("#!")), "-c", self.job_script()]
        try:
            self._task = await self._client.submit.aio(command, **self._options)
        except Error as error:
            # Dask scales in the background, where an exception would go unnoticed.
            log.error("cannot submit Dask worker %s: %s", self.name, error)
            self.status = Status.failed
            raise
        self.job_id = self._task.id
        self._watcher = asyncio.create_task(self._watch(self._task))
        await ProcessInterface.start(self)

    async def _watch(self, task: Task) -> None:
        """Report a task that ends by itself, and remove it from the cluster so that scaling can replace it."""
        try:
            await task.wait.aio(check=True)
        except TaskFailed as error:
            log.error("Dask worker %s: %s", self.name, error)
        except Error as error:
            log.warning("Dask worker %s: cannot watch task %s: %s", self.name, task.id, error)
            return
        self._watcher = None
        cluster = self._cluster() if hasattr(self, "_cluster") else None
        if cluster is not None and cluster.status == Status.running:
            await cluster.scale_down([self.name])

    async def close(self) -> None:
        """Cancel the task, and wait for its end for at most the client's timeout."""
        if self._watcher:
            self._watcher.cancel()
        if self._task and not self._task.ended:
            try:
                await self._task.cancel.aio("Dask has closed this worker")
            except Error as error:
                log.warning("Dask worker %s: %s; cancel it with 'zkq cancel %s'", self.name, error, self._task.id)
        await ProcessInterface.close(self)


class ZkqCluster(JobQueueCluster):
    """A Dask cluster whose scheduler runs in this process, and whose workers run as zkq tasks.

    It takes the arguments of the other clusters of dask-jobqueue, of which cores and memory are required, and these:

        queue         the zkq queue
        walltime      the time limit of each task, such as "2h" or "02:00:00"; by default there is none
        task_options  further options of Client.submit(), such as {"gpus": 1, "where": "ssd"}
        client        the zkq.Client to use; by default, a new one with the settings of the zkq command
    """

    job_cls = ZkqJob

    def __init__(self, *args: Any, client: Client | None = None, **options: Any) -> None:
        self.status = Status.created  # the finalizer of the base class reads it if Client() raises an exception
        super().__init__(*args, client=client or Client(), **options)


def _convert_walltime(walltime: Any) -> Any:
    """Convert "HH:MM:SS", the usual form in dask-jobqueue, to a duration that Client.submit() accepts."""
    if isinstance(walltime, str) and walltime.count(":") == 2:
        return "{}h{}m{}s".format(*walltime.split(":"))
    return walltime
