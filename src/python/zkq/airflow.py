# SPDX-License-Identifier: Apache-2.0
"""ZkqOperator: an operator for Airflow 3 that runs a command as a zkq task; see zkq-workflows(7).

Airflow keeps no state between the tries of a task instance, so the state is kept in zkq. The zkq tasks of an instance
have the idempotency keys PREFIX/1, PREFIX/2 and so on, and their names end with the number of the try that submitted
them. Each try submits these keys in order until it reaches a task that it can use: a new one, one that is still live,
or one that has succeeded without Airflow noticing. A key is submitted only after the task of the previous key has
ended, so an instance never has two live tasks.
"""
from __future__ import annotations

import codecs
import functools
import itertools
import re
import threading
import time
from datetime import datetime
from typing import Any, Mapping

from airflow.sdk import BaseOperator, Connection, Context

from ._async import run_blocking
from ._client import Client
from ._definition import Command
from ._errors import Conflict, Error, NotFound, OutcomeUnknown, OutputIncomplete
from ._outage import Backoff, repeat, report_waiting
from ._task import Task

__all__ = ["ZkqOperator"]

# A task name has at most 128 bytes. This many are left for the ids of the DAG and the task.
NAME_MAX = 100
# Output without line breaks is logged in pieces of about this many characters.
LINE_MAX = 65536
# A cancellation is repeated for this long, which outlasts a restart of a server. Airflow may kill the process sooner.
CANCEL_WAIT_S = 60
# Templates render as strings. These options need numbers, or collections of them, and these need booleans.
NUMBERS = {"cpus", "limits", "mem", "nice", "no_retry_on", "priority", "resources", "retries", "retry_on"}
FLAGS = {"hold", "preemptible"}


class ZkqOperator(BaseOperator):
    """Run a command on a zkq cluster, and copy its output to the task log.

    The operator returns what the command has written to $ZKQ_RESULT_FILE, if anything. The XCom "zkq_id" has the id of
    the zkq task. command, env, zkq_queue and task_options are templated.

    Args:
        command: a list of arguments, or a shell text.
        env: environment variables for the command.
        zkq_queue: the zkq queue, by default that of zkq.Client. The argument queue belongs to Airflow.
        task_options: further options of Client.submit(), such as {"cpus": 4, "mem": "8G"}.
        conn_id: an Airflow connection whose extra field has the arguments of zkq.Client. By default, the settings of
            the zkq command are used.
        key_prefix: distinguishes Airflow installations that run DAGs with the same ids in one zkq queue. If it begins
            with "zkq-request-", a queue has room for far more tasks a day. Change it only while no task is running.
    """

    template_fields = ("command", "env", "zkq_queue", "task_options")
    template_fields_renderers = {"env": "json", "task_options": "json"}

    def __init__(
        self,
        *,
        command: Command,
        env: Mapping[str, str] | None = None,
        zkq_queue: str | None = None,
        task_options: Mapping[str, Any] | None = None,
        conn_id: str | None = None,
        key_prefix: str = "airflow",
        **options: Any,
    ) -> None:
        super().__init__(**options)
        self.command = command
        self.env = env
        self.zkq_queue = zkq_queue
        self.task_options = task_options
        self.conn_id = conn_id
        self.key_prefix = key_prefix
        self._settings: dict[str, Any] = {}
        self._zkq_id: str | None = None
        self._killed = False

    def execute(self, context: Context) -> str | None:
        """Find or submit the zkq task, and wait for it. Raise TaskFailed unless it succeeds."""
        if reserved := {"name", "key", "idempotency_key", "queue"} & set(self.task_options or ()):
            raise ValueError(f"task_options must not contain {', '.join(sorted(reserved))}, which the operator sets")
        self._settings = Connection.get(self.conn_id).extra_dejson if self.conn_id else {}
        with Client(**self._settings) as client:
            task = self._find_or_submit(client, context)
            self._zkq_id = task.id
            if self._killed:
                self.on_kill()
            context["ti"].xcom_push("zkq_id", task.id)
            reporter = report_waiting(task, lambda text: self.log.warning("%s", text))
            threading.Thread(target=run_blocking, args=[reporter], name="zkq-explain", daemon=True).start()
            self._log_output(task)
            result = task.wait(check=True).result_data
        try:
            return None if result is None else result.decode().rstrip("\n")
        except UnicodeDecodeError:
            raise ValueError(f"task {task.id}: $ZKQ_RESULT_FILE is not UTF-8, which an XCom needs; encode it") from None

    def on_kill(self) -> None:
        """Cancel the zkq task."""
        self._killed = True
        if not self._zkq_id:
            return
        # This is a signal handler, which may have interrupted a call of the other client.
        with Client(**self._settings) as client:
            task = Task(client, {"id": self._zkq_id})
            cancel = functools.partial(task.cancel.aio, "stopped by Airflow", wait=False)
            try:
                run_blocking(repeat(client, f"cancel task {task.id}", cancel, time.monotonic() + CANCEL_WAIT_S))
            except Error as error:
                self.log.error("The zkq task may still be running; use 'zkq cancel %s': %s", task.id, error)
                raise

    def _submit(self, client: Client, key: str, options: Mapping[str, Any]) -> tuple[Task, bool]:
        """Return the task of a key, and whether an unconfirmed submission of this try may have created it."""
        backoff, unconfirmed = Backoff(client), False
        while not self._killed or unconfirmed:
            try:
                shell = isinstance(self.command, str)
                return client.submit(self.command, shell=shell, queue=self.zkq_queue, key=key, **options), unconfirmed
            except Error as error:
                unconfirmed |= isinstance(error, OutcomeUnknown)
                run_blocking(backoff.pause("submit the task", error))
        raise Error("Airflow has stopped the task instance before its zkq task was submitted")

    def _find_or_submit(self, client: Client, context: Context) -> Task:
        instance = context["ti"]
        prefix = f"{self.key_prefix}/{instance.dag_id}/{instance.run_id}/{instance.task_id}/{instance.map_index}"
        # The iterations of a loop (Airflow 3.4) have the same ids, and each counts its tries from 1. So do the
        # iterations that replace them after a clear, which are in another region.
        if loop := getattr(instance, "loop", None):
            prefix += f"/{loop.region_id}/{loop.index}"
        name = f"{instance.dag_id}.{instance.task_id}".encode()[-NAME_MAX:].decode(errors="ignore")
        options = {"env": self.env, **(self.task_options or {}), "name": f"{name}#{instance.try_number}"}
        options = {option: _convert_rendered(option, value) for option, value in options.items()}
        keys = (f"{prefix}/{number}" for number in itertools.count(1))
        while True:
            try:
                task, unconfirmed = self._submit(client, next(keys), options)
                if not task.existed:
                    self.log.info("Submitted zkq task %s", task.id)
                    return task
                task_id = task.id
            except Conflict as error:
                # The key belongs to an earlier try, whose task has another name.
                if not error.existing_id:
                    raise
                task_id, unconfirmed = error.existing_id, False
            try:
                task = run_blocking(repeat(client, f"read task {task_id}", lambda: client.task.aio(task_id)))
            except NotFound:
                continue  # retention has removed the result
            if unconfirmed and not _precedes_run(task, context):
                self.log.info("Submitted zkq task %s", task.id)
                return task
            if task.state == "stopping" or task.info.get("reason_code") == "Cancelling":
                self.log.info("Waiting for the end of zkq task %s, which is being stopped", task.id)
                task.wait()
            if not task.ended or self._is_unnoticed_success(task, context):
                self.log.info("Found zkq task %s of an earlier try; its state is %s", task.id, task.state)
                return task

    def _is_unnoticed_success(self, task: Task, context: Context) -> bool:
        """Whether an earlier try of this DAG run submitted the successful task, and nobody has cleared it since."""
        if not task.ok:
            return False
        instance = context["ti"]
        # Clearing an instance sets max_tries to the number of its past tries plus retries.
        first_try = instance.max_tries - (self.retries or 0) + 1
        submitting_try = int(str(task.name).rpartition("#")[2])
        return bool(first_try <= submitting_try < instance.try_number and not _precedes_run(task, context))

    def _log_output(self, task: Task) -> None:
        decoder, rest = codecs.getincrementaldecoder("utf-8")("replace"), ""
        try:
            for piece in task.follow():
                *lines, rest = (rest + decoder.decode(piece)).split("\n")
                if len(rest) >= LINE_MAX:
                    lines, rest = [*lines, rest], ""
                for line in lines:
                    self.log.info("%s", line)
        except OutputIncomplete as error:
            # Missing output is no reason to run a successful command again.
            self.log.warning("%s", error)
        if rest:
            self.log.info("%s", rest)


def _precedes_run(task: Task, context: Context) -> bool:
    """Whether the task ended before the DAG run began. A run that was deleted and created again has the same id."""
    if not task.ended:
        return False
    return bool(datetime.fromisoformat(task.info["ended"].replace("Z", "+00:00")) < context["dag_run"].start_date)


def _convert_rendered(option: str, value: Any) -> Any:
    """Give a rendered template the type that an option needs. Invalid values are left for the submission to refuse."""
    if isinstance(value, Mapping):
        return {name: _convert_rendered(option, member) for name, member in value.items()}
    if isinstance(value, (list, tuple)):
        return [_convert_rendered(option, element) for element in value]
    if option == "env" and isinstance(value, (int, float)):  # from render_template_as_native_obj
        return str(value)
    if option in FLAGS and isinstance(value, str):
        return {"true": True, "false": False}.get(value.strip().lower(), value)
    if option in NUMBERS and isinstance(value, str) and re.fullmatch(r"-?\d+(\.\d+)?", value.strip()):
        number = float(value)
        return int(number) if number.is_integer() else number
    return value
