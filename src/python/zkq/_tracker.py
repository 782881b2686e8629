# SPDX-License-Identifier: Apache-2.0
"""The background thread of an Executor: it submits batches, waits for them, cancels them, and finishes their calls.

An unfinished call is either held back by the planner, or in exactly one batch. When the task of a batch has ended:

    the call has a record           it is finished; if it raised an exception and has retries, it is repeated alone
    the runner ended before it      it is held back again, as it is if the executor has cancelled the task
    the runner died in it           it is repeated alone, and fails if it was alone; later calls are held back again
    the runner survived SIGTERM     as if the runner had died in it, because its value may be partial
    the outcome is lost             it is held back again, unless it must not run twice

If a running batch reports an overrun, its records are handled in the same way, and only its slow call stays in it.

Every request is repeated for as long as its error is temporary.
"""
from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import json
import math
import signal
import threading
import time
from typing import Any, Coroutine, Iterable

from ._async import run_blocking
from ._batch import TASKS_MAX, Batch, Call, Owner, Planner, Settings, State
from ._client import Client
from ._errors import Error, Invalid, Json, NotFound, OutcomeUnknown, OutputIncomplete, check_item
from ._future import CallTask
from ._outage import EXPLAIN_MAX_S, EXPLAIN_MIN_S, Backoff, explain_wait, is_temporary, log, repeat
from ._runner import OVERRUN_S
from ._task import Task, make_failure
from ._transfer import Outcome, Sender, fetch_outcome, fetch_overrun, make_exception
from ._transfer import reject_calls_with_left_files, reject_calls_with_running_threads, reject_incomplete_calls
from ._transport import SIGNAL_CHECK_S

REQUEST_BYTES_MAX = 512 << 10  # half of the default --max-body of zkq-web
REQUEST_TASKS_MAX = 100  # a larger request would hardly be cheaper for each task
REQUEST_DELAY_S = 1.0  # how long a task waits for the uploads of the others in its request
QUEUED_BYTES_MAX = 8 << 20  # of the tasks in ZooKeeper, so that most of a queue's room remains for other users
DOWNLOADS_MAX = 4  # at a time, to spare the workers and the connections of zkq-web
# How long a value is awaited from an unreachable worker: for a restart, or for a reboot if the call must not run again.
RESTART_S, REBOOT_S = 10, 600
DOWNLOAD_PAUSE_S = 1.0
LOSSES_MAX = 3  # a value that is lost more often points to a lasting problem, such as a firewall
SURVEY_INTERVAL_S = 3.0  # of reading the number of slots while calls are held back
# The output of an overdue batch is read after pauses of this share of its age, within these bounds.
POLL_SHARE, POLL_MIN_S, POLL_MAX_S = 0.125, 1.0, 60.0
RELEASED_MIN = 16 << 10  # smaller values take less space in the store than the other files of their task
NOT_STARTED = "waiting", "held", "blocked", "delayed"
CRASHED = "done", "failed", "timeout", "lost"  # the states that a call can cause by ending its process


class Tracker:
    """Runs an event loop in a thread. Any thread may call its public methods, which pass the work to that one."""

    def __init__(self, client: Client, queue: str, settings: Settings) -> None:
        self.client, self._queue, self._settings = client, queue, settings
        self._planner, self._sender = Planner(settings.may_batch, settings.calls_max), Sender(client, queue)
        self._open: dict[Owner, dict[int, Call]] = {}  # the unfinished calls
        self._added: list[Call] = []  # those that the planner has not got yet
        self._lock = threading.RLock()  # for changes of _open, _added and _broken, and for the start of a submission
        self._broken: BaseException | None = None  # for all calls, once the thread has failed
        self._defect: BaseException | None = None  # an exception that no coroutine or callback has handled
        self._last_input: object = None  # while the next batch is pickled, so that it finds the same blobs
        self._unsent: list[Batch] = []  # NEW and UNCONFIRMED
        self._live: dict[str, Batch] = {}  # LIVE and CANCELLING, the oldest first
        self._live_bytes = 0
        self._ended_batches: set[Batch] = set()
        self._to_cancel: list[str] = []
        self._to_release: list[str] = []
        self._waits: list[tuple[set[str], asyncio.Task[None]]] = []
        self._activities: set[asyncio.Task[None]] = set()
        self._closing = self._cancel_waiting = self._cancel_all = False
        self._obstacle: str | None = None  # why nothing has advanced since _advanced_at
        self._advanced_at = self._next_survey = time.monotonic()
        self._backoff = Backoff(client)
        self._loop = asyncio.new_event_loop()
        self._loop.set_exception_handler(self._on_defect)
        self._ready, self._ended = threading.Event(), threading.Event()
        self._thread = threading.Thread(target=self._run, name="zkq-executor", daemon=True)
        self._thread.start()
        self._ready.wait()
        if self._broken:  # the executor does not keep this tracker, so its next call tries again
            raise self._broken

    def add(self, owner: Owner, calls: list[Call]) -> None:
        """Run calls of a future or of a map(). Raise BrokenExecutor if the thread has failed."""
        with self._lock:
            if self._broken:
                raise self._broken
            owner._tracker = self
            if not self._open:
                self._note_progress()
            self._open.setdefault(owner, {}).update((call.index, call) for call in calls)
            is_first = not self._added
            self._added += calls
        if is_first:  # waking the thread costs more than pickling a small call
            self._post(self._take_added)

    def _take_added(self) -> None:
        with self._lock:
            self._planner.held.extend(self._added)
            self._added.clear()

    def cancel(self, owner: Owner) -> None:
        """Cancel those of them that are unfinished. A batch that has other calls continues, unless it is held."""
        self._post(lambda: self._cancel_calls(self._open.get(owner, {}).values()))

    def allow_cancel(self, future: Owner) -> bool:
        """Return whether the call of a future can be stopped alone. If so, cancel() must follow. May block."""
        call = self._open.get(future, {}).get(0)
        if not call:
            return False
        batch = call.batch
        if batch and batch.state is State.LIVE and batch.unfinished > 1 and batch.is_held is None:
            batch.is_held = self._hold(Task(self.client, batch.info))
        with self._lock:
            batch = call.batch
            call.is_cancelled |= bool(not batch or batch.state is State.NEW or batch.unfinished == 1 or batch.is_held)
            return call.is_cancelled

    def _hold(self, task: Task) -> bool:
        """Keep a task from starting, and return whether that has succeeded. Runs in the thread that cancels."""
        try:
            if run_blocking(task._call("task.get"))["state"] not in NOT_STARTED:
                return False
            task.hold("one of its futures is being cancelled")
            return True
        except Error:
            self._post(lambda: self._spawn(self._undo_hold(task)))
            return False

    async def _undo_hold(self, task: Task) -> None:
        """The hold may still take effect, for example if the task is requeued."""
        with contextlib.suppress(Error):
            await repeat(self.client, f"release task {task.id}", task.release.aio)

    def explain_delay(self) -> str:
        """Return why calls wait in the executor."""
        return self._obstacle or f"waiting in the executor, which has {len(self._live)} tasks in queue {self._queue}"

    def close(self, cancel_waiting: bool = False, cancel_all: bool = False) -> None:
        """Let the thread end when all calls are finished."""
        self._post(self._begin_closing, cancel_waiting, cancel_all)

    def join(self) -> None:
        """Wait for the end of the thread. Thread.join() cannot be repeated after Ctrl-C has interrupted it."""
        if threading.current_thread() is self._thread:
            raise RuntimeError("the callback of a future cannot wait for its executor; use shutdown(wait=False)")
        while not self._ended.wait(SIGNAL_CHECK_S):
            pass

    def _post(self, function: Any, *args: Any) -> None:
        def run() -> None:
            function(*args)
            self._notify()

        with contextlib.suppress(RuntimeError):  # the loop has ended, so all calls are finished
            self._loop.call_soon_threadsafe(run)

    def _notify(self) -> None:
        self._may_submit.set()
        if self._closing or self._to_cancel or self._to_release or self._defect:
            self._changed.set()

    def _run(self) -> None:
        if _has_running_loop():
            self._broken = concurrent.futures.BrokenExecutor(
                "threads share one asyncio event loop here, as under gevent, and it is in use; "
                "use one executor, or shut the other one down first"
            )
            self._loop.close()
            self._ended.set()
            self._ready.set()
            return
        try:
            self._loop.run_until_complete(self._serve())
        except BaseException as error:
            self._break(error)
        self._activities.clear()
        try:
            self._loop.run_until_complete(self._stop_activities())
        finally:
            self._loop.close()
            self._ended.set()

    def _on_defect(self, loop: object, context: Json) -> None:
        self._defect = context.get("exception")
        self._notify()

    def _break(self, cause: BaseException) -> None:
        """Fail all calls, including later ones, and cancel their tasks."""
        error = concurrent.futures.BrokenExecutor(f"the executor's thread has ended with {cause!r}; create a new one")
        error.__cause__ = cause
        with self._lock:
            self._broken = error
        for call in self._list_calls():
            with contextlib.suppress(BaseException):  # from a callback of the future
                self._fail([call], error)
        self._to_cancel, self._cancel_all = list(self._live), True
        with contextlib.suppress(Exception):
            run_blocking(self._cancel_tasks())

    async def _serve(self) -> None:
        self._changed, self._may_submit = asyncio.Event(), asyncio.Event()
        self._downloads = asyncio.Semaphore(DOWNLOADS_MAX)
        self._ready.set()
        self._spawn(self._keep_submitting())
        self._spawn(self._keep_checking())
        while True:
            self._changed.clear()
            if self._defect:
                raise self._defect
            if self._to_cancel:
                await self._cancel_tasks()
            elif self._to_release:
                ids, self._to_release = self._to_release[:REQUEST_TASKS_MAX], self._to_release[REQUEST_TASKS_MAX:]
                with contextlib.suppress(Error):  # the values then expire with the results
                    await self.client._call("store.prune", {"ids": ids, "deferred": True})
            elif self._closing and not self._open and all(batch.state is State.NEW for batch in self._unsent):
                return
            else:
                await self._changed.wait()

    async def _stop_activities(self) -> None:
        activities = asyncio.all_tasks() - {asyncio.current_task()}
        for activity in activities:
            activity.cancel()
        await asyncio.gather(*activities, return_exceptions=True)
        await self._loop.shutdown_asyncgens()
        self._planner.held.clear()
        self._last_input = None

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        activity = self._loop.create_task(coroutine)
        self._activities.add(activity)
        activity.add_done_callback(self._on_activity_done)
        return activity

    def _on_activity_done(self, activity: asyncio.Task[None]) -> None:
        if activity in self._activities:  # otherwise it was cancelled on purpose
            self._activities.remove(activity)
            activity.result()  # passes an exception to _on_defect()

    # ---- reporting delays ----

    def _should_repeat(self, error: Exception) -> bool:
        """Whether the cause of an error can pass. Ctrl-C ends the repetitions, so that it always works."""
        return is_temporary(error) and not self._cancel_all

    async def _pause(self, error: Exception) -> None:
        self._obstacle = str(error)
        await self._backoff.pause("submit or cancel calls", error)

    def _note_progress(self) -> None:
        self._obstacle, self._advanced_at, self._planner.is_stalled = None, time.monotonic(), False

    async def _keep_checking(self) -> None:
        reported = None
        while True:
            # The longer nothing happens, the less often it is checked.
            idle_s = time.monotonic() - self._advanced_at if self._live else 0
            await asyncio.sleep(min(max(EXPLAIN_MIN_S, idle_s), EXPLAIN_MAX_S))
            if not self._live or time.monotonic() - self._advanced_at < EXPLAIN_MIN_S:
                continue
            self._planner.is_stalled = True
            self._notify()
            oldest = Task(self.client, next(iter(self._live.values())).info)
            reason = await explain_wait(oldest)
            self._obstacle = reason and f"task {oldest.id}: {reason}"
            if reason and reason != reported:
                log.warning("the calls of an executor have not started: %s", self._obstacle)
                reported = reason

    # ---- calls ----

    def _list_calls(self) -> list[Call]:
        with self._lock:
            return [call for calls in self._open.values() for call in calls.values()]

    def _release(self, call: Call) -> Owner:
        """Mark a call as finished, and return its owner, which still needs the outcome."""
        owner, call.owner, call.pack, call.arguments, call.bundle = call.owner, None, None, None, None
        call.script = None
        assert owner
        with self._lock:
            del self._open[owner][call.index]
            if not self._open[owner]:
                del self._open[owner]
        self._detach(call)
        return owner

    def _detach(self, call: Call) -> None:
        if call.batch:
            batch, call.batch = call.batch, None
            batch.unfinished -= 1
        self._notify()

    def _fail(self, calls: Iterable[Call], error: BaseException) -> None:
        for call in calls:
            if not call.finished:
                self._release(call)._set_outcome(call.index, None, error)

    def _hold_back(self, calls: list[Call]) -> None:
        """Take calls out of their batch, and make them the next to be submitted."""
        for call in reversed(calls):
            if call.owner:
                self._detach(call)
                call.task = None
                call.owner._set_task(call.index, None)
                self._planner.held.appendleft(call)
        if self._cancel_waiting:
            self._cancel_calls(call for call in calls if not call.alone and not call.losses)
        self._notify()

    # ---- submitting ----

    async def _keep_submitting(self) -> None:
        while True:
            self._may_submit.clear()
            try:
                await self._plan()
            except Exception as error:
                if self._should_repeat(error):
                    await self._pause(error)
                    continue
                while self._planner.held:
                    self._fail([self._planner.held.popleft()], error)
            if self._unsent:
                await self._submit()
            else:
                await self._may_submit.wait()

    async def _plan(self) -> None:
        planner = self._planner
        if self._unsent or not planner.held:
            return
        if time.monotonic() >= self._next_survey:
            queue = check_item((await self.client._call("queue.list", {"queue": self._queue}))["items"][0])
            planner.capacity = self._settings.get_capacity(queue.get("slots", 0))
            planner.tasks_max = min(TASKS_MAX, max(1, (queue.get("max_waiting") or 2 * TASKS_MAX) // 2))
            if self._settings.max_workers == 1:  # a second task would overtake the calls that the first has left
                planner.tasks_max = 1
            if not self._sender.has_store:
                await self._sender.probe_store()
            self._next_survey = time.monotonic() + SURVEY_INTERVAL_S
        if self._live_bytes < QUEUED_BYTES_MAX:
            self._unsent = planner.take(len(self._live) + len(self._ended_batches), REQUEST_TASKS_MAX)
        for batch in self._unsent:
            for call in batch.calls:
                call.batch = batch

    async def _prepare(self, batch: Batch) -> None:
        """Make the definition of a new batch, and upload its input."""
        for call in batch.calls:
            call.get_parts()
            if call.error:
                self._fail([call], call.error)
        self._apply_cancellations(batch)
        if batch not in self._unsent:
            return
        parts = self._settings.make_input(batch)
        while not self._sender.has_store and len(batch.calls) > 1 and not self._sender.compress(parts):
            half = len(batch.calls) // 2
            batch.calls, rest = batch.calls[:half], batch.calls[half:]
            self._hold_back(rest)
            parts = self._settings.make_input(batch)
        bundle = batch.calls[0].bundle
        assert bundle
        batch.definition = await self._sender.attach(self._settings.make_task(batch), bundle, parts)
        batch.size = len(json.dumps(batch.definition))
        for call in batch.calls:
            if call.pack:
                call.arguments, self._last_input = None, parts if self._planner.held else None

    async def _prepare_request(self) -> list[Batch]:
        """Return the first unsent batches. A cancellation may remove any new one while another is uploaded."""
        batches: list[Batch] = []
        deadline = time.monotonic() + REQUEST_DELAY_S
        for batch in list(self._unsent):
            try:
                if not batch.definition and batch in self._unsent:
                    await self._prepare(batch)
            except Exception as error:
                if self._should_repeat(error):
                    await self._pause(error)
                    break
                self._reject(batch, error)
            batches.append(batch)
            if sum(one.size for one in batches) > REQUEST_BYTES_MAX or time.monotonic() > deadline:
                break
        return [batch for batch in batches if batch in self._unsent]

    async def _submit(self) -> None:
        had_uploads = bool(self._sender.uploaded)
        batches = await self._prepare_request()
        states = [batch.state for batch in batches]
        with self._lock:
            cancelled = [call for batch in batches for call in batch.list_open() if call.is_cancelled]
            for batch in () if cancelled else batches:
                batch.state = State.UNCONFIRMED
        if cancelled:
            self._cancel_calls(cancelled)
            return
        failure: Exception = Error("the reply is incomplete")
        request = {"queue": self._queue, "tasks": [batch.definition for batch in batches]}
        try:
            items = (await self.client._call("task.submit", request))["items"] if batches else []
        except Exception as error:
            failure, items = error, error.items if isinstance(error, Error) else []
        obstacle = None
        for number, batch in enumerate(batches):
            try:
                if number >= len(items):
                    raise failure
                self._adopt(batch, check_item(items[number])["id"])
            except Exception as error:
                if not isinstance(error, OutcomeUnknown):
                    batch.state = states[number]
                if self._should_repeat(error):
                    obstacle = error
                elif isinstance(error, Invalid) and had_uploads and batch.state is State.NEW:
                    self._sender.uploaded.clear()  # the store deletes input that no task has needed for some time
                    batch.definition = {}
                else:
                    self._reject(batch, error)
            self._apply_cancellations(batch)
        self._start_wait({batch.info["id"] for batch in batches if batch.info})
        self._notify()
        if obstacle:
            await self._pause(obstacle)

    def _reject(self, batch: Batch, error: Exception) -> None:
        if batch.state is State.UNCONFIRMED:
            log.warning("the task of a call may have been accepted, but cannot be followed: %s", error)
        if batch in self._unsent:
            self._unsent.remove(batch)
            self._fail(batch.calls, error)

    def _adopt(self, batch: Batch, id: str) -> None:
        self._unsent.remove(batch)
        batch.state, batch.definition, batch.info = State.LIVE, {}, {"id": id, "state": "waiting"}
        self._backoff.reset()
        self._live[id] = batch
        self._live_bytes += batch.size
        for call in batch.calls:
            if call.owner:
                call.task = CallTask(self.client, batch.info, returns=self._settings.task["return"])
                call.owner._set_task(call.index, call.task)
        if len(batch.calls) > 1 and batch.budget_s < math.inf:
            self._spawn(self._await_overrun(batch))

    # ---- waiting ----

    def _start_wait(self, ids: set[str]) -> None:
        # Over HTTP, each wait is a connection. Absorbing the waits that are not much larger keeps their number
        # logarithmic, and restarts the wait for a task only a logarithmic number of times.
        while self._waits and len(self._waits[-1][0]) <= 2 * len(ids):
            absorbed, activity = self._waits.pop()
            self._activities.discard(activity)
            activity.cancel()
            ids |= absorbed
        if ids:
            self._waits.append((ids, self._spawn(self._wait(ids))))

    def _end(self, id: str) -> Batch:
        batch = self._live.pop(id)
        self._live_bytes -= batch.size
        self._note_progress()
        return batch

    async def _wait(self, ids: set[str]) -> None:
        try:
            async for item in self.client._await_ends(ids):
                batch = self._end(item["id"])
                self._spawn(self._complete(batch, item, batch.state is State.CANCELLING))
                batch.state = State.ENDED
                self._ended_batches.add(batch)
        except Exception as error:
            while ids:
                self._fail(self._end(ids.pop()).list_open(), error)

    async def _await_overrun(self, batch: Batch) -> None:
        task, began, overrun = Task(self.client, batch.info), time.monotonic(), None
        await asyncio.sleep(batch.budget_s + OVERRUN_S)
        while batch.state is State.LIVE and not overrun:
            await asyncio.sleep(min(max(POLL_MIN_S, POLL_SHARE * (time.monotonic() - began)), POLL_MAX_S))
            with contextlib.suppress(Error):
                handles = [call.task if call.batch is batch else None for call in batch.calls]
                overrun = await fetch_overrun(task, self._settings.report_stream, handles)
        if overrun and task.id in self._live:
            count, outcome = overrun
            self._deliver(batch, task, outcome)
            to_retry = [call for call in batch.list_open(slice(len(outcome.calls))) if call.alone]
            self._hold_back(to_retry + batch.list_open(slice(count + 1, None)))
            self._apply_cancellations(batch)

    async def _complete(self, batch: Batch, item: Json, was_cancelled: bool) -> None:
        try:
            task = Task(self.client, check_item(item))
            for call in batch.calls:
                if call.task and call.task.id == task.id:
                    call.task.info = item
            outcome = await self._download(batch, task)
            if self._sender.has_store and not self._settings.returns and item.get("files_bytes", 0) >= RELEASED_MIN:
                self._to_release.append(task.id)
            self._deliver(batch, task, outcome)
            if "startup" not in (outcome.last or {}) and not was_cancelled:
                self._handle_crash(batch, task, outcome)
        except (NotFound, OutputIncomplete) as error:
            for call in batch.list_open():
                call.losses += 1
                if call.losses > LOSSES_MAX or not self._settings.may_repeat:
                    self._fail([call], error)
            if batch.unfinished:
                log.warning("running %d calls again, because their values are lost: %s", batch.unfinished, error)
        except Exception as error:
            self._fail(batch.list_open(), error)
        self._hold_back(batch.list_open())
        self._ended_batches.remove(batch)
        self._notify()

    async def _download(self, batch: Batch, task: Task) -> Outcome:
        patience_s = RESTART_S if self._settings.may_repeat else REBOOT_S
        deadline = None
        while batch.unfinished and not _has_survived_stop(task):
            try:
                async with self._downloads:
                    return await fetch_outcome(task)
            except OutputIncomplete as error:
                if error.code != "WorkerUnreachable" or deadline and time.monotonic() > deadline:
                    raise
                if deadline is None:
                    deadline = time.monotonic() + patience_s
                    log.warning("waiting up to %d s for the values of task %s: %s", patience_s, task.id, error)
            await asyncio.sleep(DOWNLOAD_PAUSE_S)
        return Outcome()

    def _deliver(self, batch: Batch, task: Task, outcome: Outcome) -> None:
        """Finish the calls that have a record, unless they must be repeated."""
        last, is_shared = outcome.last or {}, len(batch.calls) > 1
        self._planner.measure(batch, [report["seconds"] for report, _, _ in outcome.calls], last.get("startup", 0))
        for call in batch.list_open()[:1]:
            assert call.bundle
            reject_incomplete_calls(task, outcome, call.bundle, self._settings.unwanted)
        reject_calls_with_running_threads(task, outcome)
        reject_calls_with_left_files(task, outcome)
        for call, (report, value, error) in zip(batch.calls, outcome.calls):
            if call.batch is not batch:
                continue
            assert call.task
            call.task._output, call.task._offsets = report["output"], ()
            if report["failure"] and is_shared and self._settings.task.get("retries"):
                call.alone, call.attempts = True, 1
            elif error is None and report["has_threads"] and not last:
                if batch.state is not State.ENDED:
                    continue  # this is an overrun, and the threads may still be killed
                if is_shared and task.state in CRASHED:
                    call.alone = True
                else:
                    self._fail([call], make_failure(task))
            elif error is None and task.info.get("reason_code") == "ReturnFailed":
                self._fail([call], make_failure(task))
            else:
                self._release(call)._set_outcome(call.index, value, error)

    def _handle_crash(self, batch: Batch, task: Task, outcome: Outcome) -> None:
        """Deal with the calls without a record, after a task that has not ended regularly."""
        rest = batch.list_open(slice(len(outcome.calls), None))
        if len(batch.calls) > 1 and task.state in CRASHED:
            # Without records, the position of the runner may be unknown.
            is_known = outcome.calls or task.info.get("files_bytes") and not task.info.get("files_incomplete")
            for call in rest[:1] if is_known and not _has_survived_stop(task) else rest:
                call.alone = True
        elif outcome.last:
            self._fail(rest, make_exception(task, outcome.last["failure"]))
        elif task.ok:
            message = "the process exited with code 0 before the function returned"
            self._fail(rest, make_exception(task, (None, message, "")))
        else:
            self._fail(rest, make_failure(task))

    # ---- cancelling ----

    def _cancel_calls(self, calls: Iterable[Call]) -> None:
        unfinished = [call for call in list(calls) if not call.finished]
        batches = {call.batch for call in unfinished if call.batch}
        for call in unfinished:
            self._release(call)._set_cancelled(call.index)
        for batch in batches:
            self._apply_cancellations(batch)

    def _apply_cancellations(self, batch: Batch) -> None:
        """Stop a batch that has lost a call, unless that could interrupt another. The others are held back again."""
        if batch.unfinished == len(batch.calls):
            return
        if batch.state is State.NEW and batch in self._unsent:
            self._unsent.remove(batch)
            self._hold_back(batch.calls)
        elif batch.state is State.LIVE and (batch.is_held or not batch.unfinished):
            batch.state = State.CANCELLING
            self._to_cancel.append(batch.info["id"])
            self._notify()

    def _begin_closing(self, cancel_waiting: bool, cancel_all: bool) -> None:
        self._closing = True
        self._cancel_waiting |= cancel_waiting
        self._cancel_all |= cancel_all
        if cancel_all:
            self._cancel_calls(self._list_calls())
        elif cancel_waiting:
            self._cancel_calls([*self._planner.held, *(call for batch in self._unsent for call in batch.calls)])
            self._spawn(self._cancel_waiting_tasks())

    async def _cancel_waiting_tasks(self) -> None:
        ids = list(self._live)
        try:
            items = (await self.client._call("task.get", {"ids": ids, "literal_ids": True}))["items"] if ids else []
        except Error as error:
            log.warning("cannot find the calls that have not started, so they are not cancelled: %s", error)
            items = []
        for id, item in zip(ids, items):
            if id in self._live and item.get("state") in NOT_STARTED:
                self._cancel_calls(self._live[id].list_open())

    async def _cancel_tasks(self) -> None:
        ids, self._to_cancel = self._to_cancel, []
        request = {"ids": ids, "literal_ids": True, "brief": True, "reason": "its future was cancelled"}
        try:
            for item in (await self.client._call("task.cancel", request))["items"]:
                if item.get("error", {}).get("code") != "Ended":
                    check_item(item)
        except Error as error:
            if self._should_repeat(error):
                self._to_cancel += ids
                await self._pause(error)
                return
            log.warning("cannot cancel %d tasks, such as %s; use 'zkq cancel': %s", len(ids), ids[0], error)


def _has_running_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _has_survived_stop(task: Task) -> bool:
    """Whether the task was stopped, but SIGTERM did not end it. Any call may have handled that, and returned early."""
    return task.state in ("timeout", "cancelled") and task.exit_code != -signal.SIGTERM
