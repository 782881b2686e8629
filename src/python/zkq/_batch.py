# SPDX-License-Identifier: Apache-2.0
"""The calls of an Executor, and how they are grouped into batches. A batch is one task. This module does no I/O."""
from __future__ import annotations

import collections
import enum
import math
import os
import pickle
import time
import uuid
from typing import Any, Callable, Hashable, NamedTuple, Union

from . import _runner
from ._definition import DURATION_FIELDS, make_random_key, to_seconds
from ._errors import Json
from ._future import STREAMS, CallTask, Future, Outcomes
from ._modules import RUNNER, Bundle, get_script
from ._payload import BLOB_MIN, Blob, Pickled, get_data
from ._state import ScriptState, Setup, find_host

Owner = Union[Future[Any], Outcomes]  # receives the outcome of a call

BATCH_S = 1.0  # several times the cost of a task, and still a short delay for the first value
# A batch is longer if imports and the initializer would otherwise take more than a quarter of its time.
STARTUP_FACTOR, BATCH_MAX_S = 3, 30.0
OVERRUN_FACTOR = 2  # a batch starts no more calls after this multiple of its planned time
TIME_LIMIT_SHARE = 0.25  # nor after this share of the time limit, so that the last call has most of it
WARM_UP_S = 5.0  # the first call of a process may spend this long on imports and caches
PROBE_BACKLOG = 8  # calls for each slot, from which it pays to measure a second call in one process
BATCH_CALLS_MAX = 10_000  # bounds the work that one lost batch repeats
BATCH_BYTES_MAX = 32 << 20  # of the arguments that further calls add to those of the first
VALUES_BYTES_MAX = 256 << 20  # a batch starts no more calls at this size, which bounds the disk space of its result
TASKS_PER_SLOT = 2  # one runs, and one is ready to start
TASKS_MIN = 16  # once tasks stay for a while, this many show an autoscaler that there is work
TASKS_MAX = 10_000  # see also QUEUED_BYTES_MAX in _tracker.py
THREADS_WAIT_S = 120.0  # as for the background processes of a task
DEFAULT_RETRY_DELAY_S = 10  # as in zkq-task(5)
# With these options, the task of a call cannot be shared or repeated without changing their meaning.
SINGLE_OPTIONS = {"limits", "mutex", "no_retry_on", "notify", "on_done", "on_end", "on_fail", "retry_on", "return"}
SINGLE_OPTIONS |= {"hold", "spread", "warn_signal"}
RETRY_OPTIONS = {"retries", "retry_delay", "retry_max_delay"}
# Arguments: the runner, the client's version, the function's name, and the interpreters to try. The name only makes the
# calls of each function a separate command, for which the workers count failures separately.
LAUNCHER = (
    'r=$0 v=$1; shift 2; for p; do command -v "$p" >/dev/null && exec "$p" -Bu "$r" "$v"; done; '
    'echo "no Python interpreter found; tried: $*" >&2; exit 127'
)


class Function(NamedTuple):
    """What the calls of one map() have in common."""

    name: str
    key: Hashable  # calls with the same key are expected to take similar times
    context: bytes  # what the process inherits from the client
    setup: Setup | None
    mapped: Pickled | None  # None after submit(), whose function is pickled with its arguments
    chunksize: int | None
    submitted: float  # by time.monotonic()
    number: int  # counts the executor's uses of submit() and map(), for the random numbers of the calls


class Call:
    """A call is held back while it has no batch. It is finished once it has no owner.

    Attributes:
        pack: pickles the arguments, and returns them with their files and the state of the script. None if they must be
            kept as they are.
    """

    __slots__ = (
        "function",
        "pack",
        "arguments",
        "bundle",
        "script",
        "error",
        "keywords",
        "owner",
        "index",
        "batch",
        "task",
        "alone",
        "attempts",
        "losses",
        "is_cancelled",
    )

    def __init__(
        self,
        function: Function,
        pack: Callable[[], tuple[Pickled, Bundle, ScriptState]],
        keywords: tuple[str, ...],
        owner: Owner,
        index: int,
    ) -> None:
        self.function, self.keywords, self.index = function, keywords, index
        self.pack: Callable[[], tuple[Pickled, Bundle, ScriptState]] | None = pack
        self.arguments: Pickled | None = None
        self.bundle: Bundle | None = None
        self.script: ScriptState | None = None
        self.error: BaseException | None = None  # why it cannot be pickled
        self.owner: Owner | None = owner
        self.batch: Batch | None = None
        self.task: CallTask | None = None
        self.alone = False  # it has failed in a batch, or may have caused a batch to fail
        self.attempts = 0  # failures in batches that count against its retries
        self.losses = 0  # how often its value was lost
        self.is_cancelled = False  # set before the tracker's thread finishes it

    @property
    def finished(self) -> bool:
        return self.owner is None

    @property
    def number(self) -> tuple[int, int]:
        """Identifies the call among those of its executor."""
        return self.function.number, self.index

    @property
    def mapped(self) -> Pickled | None:
        """The function, unless it is pickled with the arguments."""
        return None if self.arguments and self.arguments.has_function else self.function.mapped

    def get_parts(self) -> tuple[bytes | Blob, ...]:
        """Return the data of an unfinished call, apart from its script, and pickle it if necessary."""
        if self.pack and not self.arguments:
            try:
                self.arguments, self.bundle, script = self.pack()
                self.script = self.script or script  # that of map() may have grown, and no longer fit the batch
            except (Exception, SystemExit) as error:
                self.pack, self.error = None, error
        return tuple(part for one in (self.arguments, self.mapped) if one for part in one.parts + one.buffers)


class State(enum.Enum):
    """The states of a batch, in their order."""

    NEW = enum.auto()  # there is certainly no task
    UNCONFIRMED = enum.auto()  # the task may exist, so the same definition must be submitted until that is known
    LIVE = enum.auto()
    CANCELLING = enum.auto()  # its task is being cancelled
    ENDED = enum.auto()  # its outcome is being downloaded


class Batch:
    def __init__(self, calls: list[Call], budget_s: float = math.inf, script: ScriptState | None = None) -> None:
        """script is a state that all the calls can use. The default is that of the first."""
        self.calls, self.budget_s, self.script = calls, budget_s, script
        self.unfinished = len(calls)  # and not held back again
        self.is_held: bool | None = None  # whether an attempt to keep its task from starting has succeeded
        self.state = State.NEW
        self.definition: Json = {}
        self.size = 0  # of the definition as JSON
        self.info: Json = {}  # shared with the handles of its task

    def list_open(self, calls: slice = slice(None)) -> list[Call]:
        """Return those of these calls that still depend on the batch."""
        return [call for call in self.calls[calls] if call.batch is self]


class Settings:
    """The options of an executor, and the tasks that follow from them."""

    def __init__(
        self,
        task: Json,
        pythons: list[str],
        max_workers: int | None,
        calls_max: int | None,
        exclude: list[str],
    ) -> None:
        self.calls_max = min(calls_max or BATCH_CALLS_MAX, BATCH_CALLS_MAX)  # of an automatic batch
        self.task, self.max_workers, self._pythons = dict(task), max_workers, pythons
        self.task.update({name: to_seconds(name, task[name]) for name in DURATION_FIELDS & task.keys()})
        self.may_repeat = task.get("mode") != "at-most-once" and task.get("on_lost", "requeue") == "requeue"
        # A batch reports an overrun through an output stream that does not go to a file.
        self.report_stream = int("stdout" in task)
        self.may_batch = self.may_repeat and not any(map(task.get, SINGLE_OPTIONS)) and not task.keys() >= {*STREAMS}
        seed = os.environ.get("PYTHONHASHSEED", "")
        seed = seed if seed.isdigit() else str(uuid.uuid4().time_low)
        self.task["env"] = {"PYTHONHASHSEED": seed, **task.get("env", {})}
        # The task stays in its scratch directory, from which the values are returned, and the runner leaves it.
        self._cwd = self.task.pop("cwd", None)
        for stream in task.keys() & STREAMS if self._cwd else ():
            self.task[stream] = os.path.join(self._cwd.replace("%", "%%"), task[stream])
        self.task["lineage"] = {"calls": True}  # see "Left files" in PROTOCOL.md
        self.returns, self._exclude = task.get("return", []), exclude
        self.unwanted = exclude + self.returns  # patterns of the local files that calls are not meant to find
        if exclude:
            self.task["excluded"] = exclude  # for the files that only the worker can find
        self.task["return"] = [*self.returns, _runner.VALUES_FILE]
        if max_workers:
            self.task["limits"] = {**task.get("limits", {}), f"python-{uuid.uuid4().hex[:12]}": max_workers}

    def get_capacity(self, slots: float) -> int:
        """Return how many tasks can run at once in a queue with these slots, but at least 1."""
        count = max(1, int(slots / (self.task.get("cpus") or 1)))
        return min(count, self.max_workers or count)

    def make_command(self, name: str) -> list[str]:
        return ["/bin/sh", "-c", LAUNCHER, RUNNER, _runner.get_version(), name, *self._pythons]

    def make_task(self, batch: Batch) -> Json:
        """Return the task of a batch, without its input and files."""
        first = batch.calls[0]
        task: Json = {"name": first.function.name, **self.task, "argv": self.make_command(first.function.name)}
        # The key makes it safe to repeat an unconfirmed submission. A lookup by id would not do: HTTP may lose the id,
        # and the transaction of an earlier session may still be in flight.
        task["idempotency_key"] = make_random_key()
        delay = task.pop("start_in", 0) + max(call.function.submitted for call in batch.calls) - time.monotonic()
        if first.attempts:
            task["retries"] -= first.attempts
            delay = min(task.get("retry_delay", DEFAULT_RETRY_DELAY_S), task.get("retry_max_delay", math.inf))
        if round(delay, 3) > 0:
            task["start_in"] = round(delay, 3)
        if len(batch.calls) > 1 or task.get("retries") == 0:
            return {name: value for name, value in task.items() if name not in RETRY_OPTIONS}
        return task

    def make_input(self, batch: Batch) -> list[bytes | Blob]:
        """Return the parts of the input that _runner.py describes."""
        places: dict[bytes | Blob, Any] = {}
        end = 0

        def place(part: bytes | Blob) -> Any:
            nonlocal end
            if isinstance(part, Blob) and part.size < BLOB_MIN:
                part = part.data
            if isinstance(part, Blob) and part not in places:
                places[part] = end, end + part.size
                end += len(part.data)
            return places.setdefault(part, part)  # equal bytes become one object, which is pickled once

        def refer(pickled: Pickled | None) -> Any:
            return pickled and (pickled.objects, tuple(map(place, pickled.parts)), tuple(map(place, pickled.buffers)))

        first = batch.calls[0]
        script, setup = batch.script if len(batch.calls) > 1 and batch.script else first.script, first.function.setup
        assert script
        needs = {one: script.locate(one) for one in {call.script for call in batch.calls} if one}
        spans: dict[Any, tuple[int, ...]] = {one: tuple(needs[one] or ()) for one in needs}
        has_futures = any(isinstance(call.owner, Future) for call in batch.calls)
        plan = {
            "context": first.function.context,
            "script": get_script(),
            "sent": list(first.bundle.places) if first.bundle else [],
            "is_chunk": bool(first.function.chunksize),
            "layers": list(map(refer, script.layers[: max(spans.values())[0]])),
            "is_union": script.members is not None,
            "setup": setup and ((int(bool(setup.roots)), 0), refer(setup.pickled)),
            "calls": [
                (spans[call.script], refer(call.mapped), refer(call.arguments), call.keywords, call.number)
                for call in batch.calls
            ],
            "exclude": self._exclude,
            "cwd": self._cwd,
            "returns": self.returns,
            "earlier_attempts": first.attempts,
            "budget_s": batch.budget_s,
            "threads_wait_s": THREADS_WAIT_S,
            "report_stream": self.report_stream,
            # A future must not depend on the others. The iterator of map() would wait for a slow call in any case.
            "values_bytes_max": _runner.OVERRUN_BYTES_MAX if has_futures else VALUES_BYTES_MAX,
            "warm_up_s": WARM_UP_S,
            "latest_start_s": TIME_LIMIT_SHARE * self.task.get("time_limit", math.inf),
        }
        data = pickle.dumps(plan, _runner.PROTOCOL)
        return [*(part for part in places if isinstance(part, Blob)), data + _runner.PLAN_SIZE.pack(len(data))]


class Estimate(NamedTuple):
    call_s: float
    batch_s: float
    is_warm: bool  # call_s is not only that of the first call of a process

    @property
    def is_long(self) -> bool:
        return 2 * self.call_s > self.batch_s


class Planner:
    """Holds calls back in their order, and decides when they are submitted, and in which batches.

    Only a few tasks are submitted ahead, so that the later calls profit from the measurements. That window grows
    exponentially while the calls are too long for batches.
    """

    def __init__(self, may_batch: bool, calls_max: int) -> None:
        self.held: collections.deque[Call] = collections.deque()  # may contain finished calls
        self.capacity = 1  # the tasks that can run at once
        self.tasks_max = TASKS_MAX
        self.is_stalled = False  # no task has ended for a while
        self._may_batch, self._calls_max = may_batch, calls_max
        self._taken_bytes = 0  # of the arguments that the current call of take() has pickled
        self._estimates: dict[Hashable, Estimate] = {}
        self._share = 0  # the most calls for each slot since the backlog began
        self._long_calls = 0  # consecutive ones

    def measure(self, batch: Batch, seconds: list[float], startup_s: float) -> None:
        """Record the durations of the first calls of a batch."""
        batch_s = min(max(BATCH_S, STARTUP_FACTOR * startup_s), BATCH_MAX_S)
        durations = collections.defaultdict(list)
        for call, duration in zip(batch.calls, seconds):
            durations[call.function.key].append(duration)
        for key, times in durations.items():
            times = times[1:] or times
            new = Estimate(sum(times) / len(times), batch_s, len(batch.calls) > 1 or times[0] > WARM_UP_S)
            old = self._estimates.get(key, new)
            if old.is_warm and not new.is_warm:
                new = old._replace(call_s=min(old.call_s, new.call_s))
            self._estimates[key] = new
            self._long_calls = self._long_calls + 1 if new.is_warm and new.is_long else 0

    def take(self, active: int, most: int) -> list[Batch]:
        """Return at most that many batches to submit now, while a number of tasks are waiting or running."""
        batches: list[Batch] = []
        # Dividing only the remaining calls each time would end with ever smaller batches.
        share = math.ceil(len(self.held) / self.capacity)
        share = self._share = max(share, self._share) if share > 1 else share
        most, self._taken_bytes = min(most, self.tasks_max - active), 0
        while self.held and len(batches) < most and self._taken_bytes < BATCH_BYTES_MAX:
            if self.held[0].finished:
                self.held.popleft()
                continue
            batch = self._propose(share, active + len(batches))
            if batch is None:
                break
            while self.held.popleft() is not batch.calls[-1]:
                pass
            batches.append(batch)
        if not self.held:
            self._share = 0
        return batches

    def _propose(self, share: int, active: int) -> Batch | None:
        """Return the next batch, or None if it should wait. share is the number of held calls for each slot."""
        first = self.held[0]
        if first.alone or not self._may_batch:
            return Batch([first])
        if first.function.chunksize:
            return self._select(first.function.chunksize - first.index % first.function.chunksize, math.inf, math.inf)
        if self._calls_max == 1:
            return Batch([first])
        estimate = self._estimates.get(first.function.key)
        if active >= self._get_window(estimate, share):
            return None
        if estimate is None:
            return Batch([first])
        seconds = estimate.batch_s
        if estimate.is_long:
            if not estimate.is_warm and share >= PROBE_BACKLOG:
                share, seconds = 2, 2 * WARM_UP_S
        elif share * estimate.call_s <= OVERRUN_FACTOR * seconds:  # a remainder is not worth a further task
            seconds *= OVERRUN_FACTOR
        return self._select(min(share, self._calls_max), seconds, OVERRUN_FACTOR * estimate.batch_s)

    def _get_window(self, estimate: Estimate | None, share: int) -> int:
        """Return the number of active tasks at which the next batch waits."""
        window = TASKS_PER_SLOT * self.capacity
        if estimate and estimate.is_long and estimate.is_warm:
            window <<= min(self._long_calls // self.capacity, TASKS_MAX.bit_length())
        if self.is_stalled:
            return max(window, TASKS_MIN)
        if estimate is None or share < self._calls_max and share * estimate.call_s < estimate.batch_s:
            return self.capacity  # the batch can still grow, so it waits for a free slot
        return window

    def _select(self, count: int, seconds: float, budget_s: float) -> Batch:
        """Return a batch of the first call, and of those after it that fit."""
        first = self.held[0]
        function, parts, size = first.function, set(first.get_parts()), 0
        calls: list[Call] = []
        script, scripts = first.script, set[ScriptState]()
        for call in self.held:
            if call.finished:
                continue
            if function.chunksize or call.function.chunksize:
                fits = call.function is function
            else:
                estimate = self._estimates.get(call.function.key)
                seconds -= estimate.call_s if estimate else math.inf
                fits = seconds >= 0 and call.function.context == function.context
            if calls and (not fits or call.alone or len(calls) == count):
                break
            for part in call.get_parts():
                size += 0 if part in parts else len(get_data(part))
                parts.add(part)
            if call.bundle is not first.bundle and not call.error or size > BATCH_BYTES_MAX:
                break
            if call.script and call.script not in scripts:
                scripts.add(call.script)
                if not (host := find_host(scripts, script, call.script, call.script.union)):
                    break  # a process has only one copy of each variable
                script = host
            calls.append(call)
        self._taken_bytes += sum(len(get_data(part)) for part in parts) if first.pack else 0
        return Batch(calls, budget_s, script)
