# SPDX-License-Identifier: Apache-2.0
"""Schedule: a handle for a schedule of zkq-cron(1)."""
from __future__ import annotations

import datetime
import os
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ._async import operation
from ._definition import to_item, to_list, to_request
from ._errors import Error, Invalid, Json, NotFound, check_item
from ._task import Task
from ._zone import load_zone

if TYPE_CHECKING:
    from ._client import Client


def _to_time(date: datetime.date, zone: str) -> datetime.datetime:
    """Return a datetime with a time zone. A date stands for the start of its day."""
    if not isinstance(date, datetime.datetime):
        return datetime.datetime.combine(date, datetime.time(), load_zone(zone))
    return date if date.tzinfo else date.replace(tzinfo=load_zone(zone))


def _parse_scheduled_time(run: Json) -> datetime.datetime:
    return datetime.datetime.fromisoformat(run["scheduled_time"].replace("Z", "+00:00"))


def to_parameters(parameters: Any) -> list[Json]:
    """Return the member "parameters" of schedule.set for a mapping from each name to its fields."""
    if not isinstance(parameters, Mapping) or not all(isinstance(each, Mapping) for each in parameters.values()):
        raise TypeError(f"parameters must map names to fields, as in {{'N': {{'default': '1'}}}}: {parameters!r}")
    return [{**fields, "name": name} for name, fields in parameters.items()]


def refuse_ledger(task: Json) -> None:
    """Raise Invalid if a file that is sent by name is also returned, as src/cli/cron/ledger.c does."""
    patterns = {os.path.normpath(pattern) for pattern in task.get("return", []) if isinstance(pattern, str)}
    for path in task.get("send", []):
        name = os.path.relpath(path)
        if (os.path.basename(name) if name.startswith("../") else name) in patterns and os.path.isfile(path):
            raise Invalid(
                f"send: {path} is also returned, but each run would start from the stored copy, without the changes "
                "of earlier runs; keep the file on shared storage and use cwd, or give the output another name"
            )


class Schedule:
    """A schedule, as Client.set_schedule(), Client.schedule() and Client.schedules() return it.

    Attributes:
        name, queue: identify the schedule.
        info: its fields at the last refresh(), such as "times", "paused" and "next"; see schedule.list in zkq-api(7).
    """

    def __init__(self, client: Client, info: Json) -> None:
        self._client = client
        self.name: str = info["name"]
        self.queue: str = info["queue"]
        self.info = info

    def __repr__(self) -> str:
        return f"<zkq.Schedule {self.name} in {self.queue}: {self.info.get('times')}>"

    @operation
    async def refresh(self) -> Schedule:
        """Read the current state, and return self."""
        items = (await self._call("schedule.list"))["items"]
        if not items:
            raise NotFound(f"queue {self.queue} has no schedule {self.name}")
        self.info = check_item(items[0])
        return self

    @operation
    async def pause(self, reason: str | None = None) -> None:
        """Stop creating tasks until resume()."""
        await self._call("schedule.pause", reason=reason)

    @operation
    async def resume(self) -> None:
        """Continue creating tasks."""
        await self._call("schedule.resume")

    @operation
    async def run(
        self,
        *,
        date: datetime.date | None = None,
        env: Mapping[str, str] | None = None,
        args: Sequence[Any] = (),
        ignore_follows: bool = False,
        workers: Sequence[str] | None = None,
        all_workers: bool = False,
    ) -> Task:
        """Submit the task or job of the schedule now, and return it.

        Without arguments, it counts as a retry of the latest time if that has failed today; see zkq-schedules(7).

        Args:
            date: the run to repeat, which the task gets in ZKQ_DATE: a datetime, or a date with exactly one run.
                Without a time zone, it is in that of the schedule.
            env: the values of the parameters, or variables if the schedule has no parameters; not with date.
            args: arguments to append to the command; not with date.
            ignore_follows: do not wait for the followed schedule, and cancel the runs for this date that do.
            workers: for a stored job for all workers: the names of those on which to run it; see workers().
            all_workers: run such a job on each of its workers instead.
        """
        if isinstance(workers, (str, bytes)):
            raise TypeError(f"workers must be a list such as ['node1']: {workers!r}")
        if isinstance(args, (str, bytes)):
            raise TypeError(f"args must be a list such as ['--draft']: {args!r}")
        request: Json = {"env": env, "args": to_item(to_list(args)) or None}
        if workers is not None:
            request["workers"] = to_list(workers)
        if all_workers:
            request["all_workers"] = True
        if date is not None:
            key = "scheduled_time" if isinstance(date, datetime.datetime) else "day"
            request[key] = _to_time(date, await self._read_zone())
            request["ignore_follows"] = ignore_follows
        reply = await self._call("schedule.run", **to_request(request))
        if reply.get("replaced"):
            await self._client._call("task.cancel", {"ids": reply["replaced"], "reason": "replaced by a new run"})
        return await self._client.task.aio(reply["id"])

    @operation
    async def workers(self) -> list[Json]:
        """Return the workers of a stored job for all workers, each with "name", "available" and perhaps "reason"."""
        workers: list[Json] = (await self._call("schedule.workers"))["workers"]
        return workers

    @operation
    async def backfill(
        self,
        first: datetime.date,
        last: datetime.date,
        *,
        max_running: int = 1,
        again: bool = False,
    ) -> list[Task]:
        """Submit the runs from first to last that have not succeeded, and return them, the oldest first.

        The list includes the runs that were already waiting or running, so the range is complete once all have
        succeeded. If no task can show the outcome of some time, Error is raised after the others were submitted.

        Args:
            first, last: dates or datetimes, which are both included. Without a time zone, they are in that of the
                schedule.
            max_running: how many of these runs may overlap each other.
            again: also run the times that have succeeded or are no longer remembered.
        """
        zone = await self._read_zone()
        if isinstance(last, datetime.datetime):  # adding to a local time would lose its fold
            until = _to_time(last, zone).astimezone(datetime.timezone.utc) + datetime.timedelta(seconds=1)
        else:
            until = _to_time(last + datetime.timedelta(days=1), zone)
        request = {"since": _to_time(first, zone), "until": until}
        reply = await self._call("schedule.run", max_running=max_running, again=again, **to_request(request))
        unfinished = reply.get("unfinished_runs", [])
        unknown = reply.get("forgotten", 0) + reply.get("unfinished", 0) - len(unfinished)
        if unknown:
            raise Error(
                f"{self.name}: submitted {len(reply['runs'])} of the runs, but the outcome of {unknown} more is "
                f"unknown; see 'zkq cron show {self.name}', or pass again=True for times that are not remembered"
            )
        runs = sorted(unfinished + reply["runs"], key=_parse_scheduled_time)
        return [await self._client.task.aio(run["id"]) for run in runs]

    @operation
    async def remove(self) -> None:
        """Remove the schedule. The tasks that it has created continue."""
        await self._call("schedule.remove")

    async def _read_zone(self) -> str:
        await self.refresh.aio()
        return str(self.info.get("zone") or "UTC")

    async def _call(self, method: str, **request: Any) -> Json:
        return await self._client._call(method, {"name": self.name, "queue": self.queue, **request})
