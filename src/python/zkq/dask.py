# SPDX-License-Identifier: Apache-2.0
"""ZkqCluster: a Dask cluster whose workers run as zkq tasks. Requires dask-jobqueue; see zkq-workflows(7)."""
from __future__ import annotations

import asyncio
import functools
import logging
import os
import re
import shlex
import signal
import sys
import uuid
import weakref
from pathlib import Path
from typing import Any, Mapping

import dask.config
from distributed.core import Status
from distributed.deploy.spec import ProcessInterface

from . import _dask_worker
from ._client import Client
from ._definition import make_task, to_request
from ._errors import Error, Json, OutcomeUnknown, TooLarge, check_item, escape
from ._imports import is_installed
from ._modules import FileOptions, Snapshot
from ._outage import EXPLAIN_MAX_S, EXPLAIN_MIN_S, Backoff, explain_wait, is_temporary, repeat
from ._task import Task, make_failure
from ._upload import put_tree

# Importing dask-jobqueue installs a handler that makes Ctrl-C exit silently with status 0. Keep the previous one.
_interrupt_handler = signal.getsignal(signal.SIGINT)
from dask_jobqueue.core import Job, JobQueueCluster

if _interrupt_handler not in (None, signal.getsignal(signal.SIGINT)):
    signal.signal(signal.SIGINT, _interrupt_handler)

__all__ = ["ZkqCluster"]

# A worker that was killed starts again before Dask gives up on it, which it does after 15 seconds. One that exits does
# not: it has been retired, cannot start, or has lost its scheduler.
RETRY_OPTIONS = {"retries": 3, "retry_on": ["SIGKILL"], "retry_delay": 1}
# Closing a job blocks all scaling, so after this time the cancellation continues in the background.
CLOSE_WAIT_S = 15
# How often wait_for_workers() looks for jobs that cannot be submitted.
ERROR_CHECK_S = 0.2
# A Dask worker that exits after an error has logged it within this many last lines.
LOG_LINES = 200
# Its shutdown can raise further errors, so this many different ones are shown.
ERRORS_MAX = 4
# With these options, the user has chosen the working directory of the task.
DIRECTORY_OPTIONS = {"cwd", "files", "receive", "returns", "send", "share"}
LAUNCHER = "zkq_dask_worker.py"  # the name of _dask_worker.py on the worker

log = logging.getLogger("zkq.dask")

# dask-jobqueue requires all of these settings. Users can override them under jobqueue.zkq in Dask's configuration.
dask.config.update_defaults(
    {
        "jobqueue": {
            "zkq": {
                **dict.fromkeys(
                    [
                        "cores",
                        "memory",
                        "processes",
                        "python",
                        "interface",
                        "local-directory",
                        "log-directory",
                        "shared-temp-directory",
                        "extra",
                        "env-extra",
                        "job-extra",
                        "walltime",
                    ]
                ),
                "name": "dask-worker",
                "queue": None,
                "death-timeout": 60,
                "shebang": "#!/bin/sh",
                "worker-command": "distributed.cli.dask_worker",
                "worker-extra-args": [],
                "job-script-prologue": [],
                "scheduler-options": {},
            }
        }
    }
)


class _LocalModules:
    """Sends the local modules that this process has imported, for workers that do not share its file system."""

    def __init__(self) -> None:
        self._snapshot: Snapshot | None = None
        self._lock: asyncio.Lock | None = None
        self._warned = False

    async def attach(self, client: Client, options: Json) -> Json:
        """Return the options of a job with one archive that has the modules, and the files of "send" and "files"."""
        task = to_request(options)
        files = {**task.pop("files", {}), LAUNCHER: Path(_dask_worker.__file__).read_bytes()}
        sent, shared = ([os.path.abspath(path) for path in task.pop(name, [])] for name in ("send", "share"))
        own = FileOptions(sent, files, os.getcwd(), task.pop("exclude", []), shared)
        modules = {name.partition(".")[0] for name in list(sys.modules)}
        if not self._snapshot or not self._snapshot.covers(modules):
            self._snapshot = Snapshot(modules, own, self._snapshot)
        bundle, queue, name = self._snapshot.bundle, options["queue"], "Python modules"
        task["env"] = {**task.get("env", {}), _dask_worker.MODULES_VARIABLE: self._describe(self._snapshot)}
        if bundle.inline:
            return {**task, **bundle.inline}
        self._lock = self._lock or asyncio.Lock()  # in Python 3.9, only the thread of the loop can create it
        try:
            async with self._lock:  # so that only the first job uploads
                archive = await put_tree(client, queue, map(bytes, bundle.pieces), name, bundle.size)
        except TooLarge as error:
            if not self._warned:
                names = ", ".join(sorted(self._snapshot.packages) + own.send)
                log.warning("cannot send %s, so Dask workers need a shared file system: %s", names, error)
            self._warned = True
            return {**task, "send": own.send, "share": own.share, "exclude": own.exclude, "files": files}
        return {**task, **bundle.share, "inputs": [*task.get("inputs", []), archive]}

    @staticmethod
    def _describe(snapshot: Snapshot) -> str:
        """Return the data from which a worker decides whether it shares each local module with this process."""
        modules = {}
        for name, tops in snapshot.local_paths.items():
            paths, needed = list(map(str, tops)), name in snapshot.packages
            fingerprint = None if name in snapshot.edited.values() else _dask_worker.make_fingerprint(paths, needed)
            places = list(map(snapshot.get_place, tops))
            modules[name] = {"paths": paths, "places": places, "needed": needed, "fingerprint": fingerprint}
        return _dask_worker.encode(modules)


class ZkqJob(Job):
    """One zkq task that runs Dask workers."""

    config_name = "zkq"

    def __init__(
        self,
        scheduler: str | None = None,
        name: str | None = None,
        *,
        owner: weakref.ref[ZkqCluster],
        modules: _LocalModules,
        client: Client,
        queue: str | None = None,
        walltime: Any = None,
        task_options: Mapping[str, Any] | None = None,
        **options: Any,
    ) -> None:
        super().__init__(scheduler, name, **options)
        # With another worker_command, dask-jobqueue would omit the options for threads and memory.
        command = options.get("worker_command") or dask.config.get(f"jobqueue.{self.config_name}.worker-command")
        launch = f' "$ZKQ_SCRATCH/{LAUNCHER}" {command}'
        self._command_template: str = self._command_template.replace(f" -m {command}", launch, 1)
        if self.job_extra_directives:
            raise ValueError("job_extra_directives is not supported; use task_options, such as {'where': 'ssd'}")
        self.job_header = _make_header(change_directory=DIRECTORY_OPTIONS.isdisjoint(task_options or {}))
        self.task: Task | None = None
        self.error: Exception | None = None  # why the task cannot be submitted
        self.removal: Mapping[str, Any] = {}  # the scheduler's event for the last of its workers that has left
        self._owner, self._modules, self._client = owner, modules, client
        self._runner: asyncio.Task[None] | None = None
        settings = dask.config.get(f"jobqueue.{self.config_name}")
        self._options = {
            "name": self.job_name,
            "queue": client._get_queue(queue or settings.get("queue")),
            "cpus": self.worker_cores,
            "mem": self.worker_memory,
            "time_limit": _convert_walltime(walltime or settings.get("walltime")),
            **RETRY_OPTIONS,
        }
        if self.log_directory:
            path = os.path.join(os.path.abspath(self.log_directory), "{name}-{id}.log")
            self._options.update(stdout=path, stderr=path)
        self._options.update(task_options or {})
        if reserved := {"key", "idempotency_key"} & self._options.keys():
            raise ValueError(f"task_options must not contain {min(reserved)}, because each job needs its own")

    async def validate(self) -> None:
        """Raise the error for invalid options or a missing queue, unless an outage prevents the check."""
        task = make_task({**self._options, "command": ["true"]})
        queue = task.pop("queue")
        try:
            check_item((await self._client.call.aio("queue.list", queue=queue))["items"][0])
            if "send" not in task and not isinstance(task.get("stdin"), bytes):  # these would need an upload
                await self._client.call.aio("task.submit", tasks=[task], queue=queue, dry_run=True)
        except Error as error:
            if not is_temporary(error):
                raise

    async def start(self) -> None:
        """Submit the task in the background, because Dask can neither scale nor close until this method returns."""
        await ProcessInterface.start(self)
        self._runner = asyncio.create_task(self._run())

    async def close(self) -> None:
        """Cancel the task, and wait for its end for at most CLOSE_WAIT_S."""
        if self.status == Status.closed:
            return
        await ProcessInterface.close(self)
        # Dask closes a job whose worker has been away for 15 seconds, but does not start another.
        if (cluster := self._owner()) and cluster._is_planned(self):
            log.warning("Dask worker %s has not returned; replacing task %s", self.name, self.job_id)
            cluster._remove_job(self, replace=True)
        if self._runner:
            await asyncio.wait([self._runner], timeout=CLOSE_WAIT_S)
            if not self._runner.done():
                log.warning(
                    "Dask worker %s is not cancelled yet; if this program ends first, use 'zkq cancel %s'",
                    self.name,
                    self.job_id or self._options["name"],
                )

    async def _run(self) -> None:
        try:
            task = self.task = await self._submit()
        except Exception as error:
            # The job stays in the cluster, because adapt() would otherwise repeat the error in every interval.
            log.error("cannot submit Dask worker %s: %s", self.name, error)
            self.error = error
            return
        if not task:
            return
        self.job_id = task.id
        watcher = asyncio.create_task(self._watch(task))
        await self.finished()
        watcher.cancel()
        try:
            if not task.ended:
                cancel = functools.partial(task.cancel.aio, "Dask has closed this worker")
                await repeat(self._client, f"cancel task {task.id}", cancel)
        except Error as error:
            log.warning("Dask worker %s: %s; cancel it with 'zkq cancel %s'", self.name, error, task.id)

    async def _submit(self) -> Task | None:
        """Return the task, or None if the job was closed and certainly has none."""
        command = [*shlex.split(self.shebang.removeprefix("#!")), "-c", self.job_script()]
        key, backoff, may_exist = uuid.uuid4().hex, Backoff(self._client), False
        while self.status == Status.running or may_exist:
            try:
                if not may_exist:  # the same key requires the same files
                    options = await self._modules.attach(self._client, self._options)
                return await self._client.submit.aio(command, key=key, **options)
            except Error as error:
                may_exist |= isinstance(error, OutcomeUnknown)
                await backoff.pause("submit a Dask job", error)
        return None

    async def _watch(self, task: Task) -> None:
        """Report a task that ends by itself, and remove the job from the cluster."""
        try:
            await task.wait.aio()
            problem = await self._explain_exit(task) if task.ok else str(make_failure(task))
        except Error as error:
            problem = f"cannot watch task {task.id}: {error}"
        cluster = self._owner()
        if not cluster or not cluster._is_planned(self):
            return
        is_retired = task.ok and self.removal.get("expected")
        if not is_retired:
            log.error("Dask worker %s: %s", self.name, escape(problem))
        # Dask fails a call only after it has crashed several workers, so without replacements it would wait forever.
        has_crashed = task.state in ("done", "failed") and not is_retired and bool(self.removal.get("processing-tasks"))
        cluster._remove_job(self, replace=has_crashed or task.state == "lost")

    async def _explain_exit(self, task: Task) -> str:
        """A Dask worker also exits with status 0 after an error, such as a missing module."""
        reply = await self._client.call.aio("task.output", id=task.id, lines=LOG_LINES)
        errors = re.findall(r"^[\w.]+Error: .*", "".join(item.get("data", "") for item in reply["items"]), re.MULTILINE)
        detail = " after " + "; ".join(list(dict.fromkeys(errors))[-ERRORS_MAX:]) if errors else ""
        return f"task {task.id} has exited{detail}; see 'zkq logs {task.id}'"


class ZkqCluster(JobQueueCluster):
    """A Dask cluster whose scheduler runs in this process, and whose workers run as zkq tasks.

    It takes the arguments of the other clusters of dask-jobqueue, of which cores and memory are required, and these:

        queue         the zkq queue
        walltime      the time limit of each task, such as "2h" or "02:00:00"; by default there is none
        task_options  further options of Client.submit(), such as {"resources": {"gpu": 1}, "where": "ssd"}
        client        the zkq.Client to use; by default, a new one with the settings of the zkq command
    """

    job_cls = ZkqJob

    def __init__(self, *args: Any, client: Client | None = None, **options: Any) -> None:
        self.status = Status.created  # the finalizer of the base class reads it if Client() raises an exception
        self._reporter: asyncio.Task[None] | None = None
        self._error: Exception | None = None  # why the cluster has closed itself
        super().__init__(*args, owner=weakref.ref(self), modules=_LocalModules(), client=client or Client(), **options)

    def new_worker_spec(self) -> Any:
        """Never reuse a name, because Dask would take a job that it has not closed yet for the new one."""
        spec = super().new_worker_spec()
        self._i += 1
        return spec

    def scale(self, *args: Any, **options: Any) -> Any:
        if self._error and self.status == Status.closed:
            raise self._error
        return super().scale(*args, **options)

    def __exit__(self, *details: Any) -> None:
        super().__exit__(*details)
        if self._error:
            raise self._error

    async def _wait_for_workers(self, n_workers: int = 0, timeout: Any = None) -> None:
        """Raise the error of a job that cannot be submitted, if the others do not have enough workers."""
        waiter = asyncio.create_task(super()._wait_for_workers(n_workers, timeout))
        try:
            while not self._error:
                jobs = self.workers.values()
                errors = [job.error for job in jobs if job.error]
                if errors and sum(job.worker_processes for job in jobs if not job.error) < n_workers:
                    raise errors[0]
                if waiter.done():
                    waiter.result()
                    return
                await asyncio.wait([waiter], timeout=ERROR_CHECK_S)
            raise self._error
        finally:
            waiter.cancel()

    async def _start(self) -> None:
        if self.status == Status.created:
            await self._dummy_job.validate()
        await super()._start()
        self._reporter = self._reporter or asyncio.create_task(self._report_waiting())

    async def _close(self) -> None:
        if self._reporter:
            self._reporter.cancel()
        await super()._close()

    def _is_planned(self, job: ZkqJob) -> bool:
        return bool(self.status == Status.running and job.name in self.worker_spec)

    def _remove_job(self, job: ZkqJob, replace: bool) -> None:
        del self.worker_spec[job.name]
        if replace:
            self.worker_spec.update(self.new_worker_spec())
        elif not self.worker_spec and not getattr(self, "_adaptive", None):
            log.warning("the Dask cluster has no workers left; computations wait until you call scale() or adapt()")
        self.loop.add_callback(self._correct_state)

    def _find_job(self, worker: Mapping[str, Any]) -> ZkqJob | None:
        """The workers of a job with several processes are named JOB-0, JOB-1 and so on."""
        name = str(worker["name"])
        job: ZkqJob | None = self.workers.get(name) or self.workers.get(name.rpartition("-")[0])
        return job

    def _update_worker_status(self, op: str, msg: Any) -> None:
        if op == "remove" and (job := self._find_job(self.scheduler_info["workers"][msg])):
            for _, event in self.scheduler.get_events(msg):
                if isinstance(event, dict) and event.get("action") == "remove-worker":
                    job.removal = event
        super()._update_worker_status(op, msg)

    def _close_if_refused(self) -> None:
        """Close a cluster that cannot get any worker, so that its computations fail instead of waiting forever."""
        errors = [job.error for job in self.workers.values()]
        if errors and all(errors) and not self.scheduler_info["workers"]:
            self._error = errors[0]
            log.error("closing the Dask cluster, because none of its jobs can be submitted: %s", self._error)
            self.loop.add_callback(self._close)

    async def _report_waiting(self) -> None:
        """Log why jobs do not start. All have the same requirements, so the newest one stands for the others."""
        reported = None
        while True:
            await asyncio.sleep(EXPLAIN_MAX_S if reported else EXPLAIN_MIN_S)
            self._close_if_refused()
            connected = {self._find_job(worker) for worker in self.scheduler_info["workers"].values()}
            tasks = [job.task for job in self.workers.values() if job.task and job not in connected]
            reason = await explain_wait(tasks[-1]) if tasks else None
            if reason and reason != reported:
                log.warning("%d Dask jobs have not started; task %s: %s", len(tasks), tasks[-1].id, reason)
            reported = reason


def _make_header(change_directory: bool) -> str:
    """Return the shell commands that give a worker the directory and the local modules of this process."""
    paths = [os.path.abspath(path) for path in sys.path]
    search_path = shlex.quote(":".join(path for path in paths if not is_installed(path)) or ".")
    header = f'export PYTHONPATH={search_path}"${{ZKQ_SCRATCH:+:$ZKQ_SCRATCH}}${{PYTHONPATH:+:$PYTHONPATH}}"'
    return header + (f"\ncd {shlex.quote(os.getcwd())} 2>/dev/null || :" if change_directory else "")


def _convert_walltime(walltime: Any) -> Any:
    """Convert "HH:MM:SS", the usual form in dask-jobqueue, to a duration that Client.submit() accepts."""
    if isinstance(walltime, str) and walltime.count(":") == 2:
        return "{}h{}m{}s".format(*walltime.split(":"))
    return walltime
