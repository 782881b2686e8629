# SPDX-License-Identifier: Apache-2.0
"""Schedule: a handle for a schedule of zkq-cron(1)."""
from __future__ import annotations

import datetime
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any
from zoneinfo import ZoneInfo

from ._async import operation
from ._definition import to_item, to_request
from ._errors import Json, NotFound, check_item
from ._task import Task

if TYPE_CHECKING:
    from ._client import Client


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
        self, *, date: datetime.date | None = None, env: Mapping[str, str] | None = None, args: Sequence[Any] = ()
    ) -> Task:
        """Submit the task or job of the schedule now, and return it.

        Args:
            date: the run to repeat, which the task gets in ZKQ_INSTANT: a datetime, or a date with exactly one run.
                Without a time zone, it is in that of the schedule.
            env: variables for this run.
            args: arguments to append to the command.
        """
        if isinstance(args, (str, bytes)):
            raise TypeError(f"args must be a list such as ['--draft']: {args!r}")
        request: Json = {"env": env, "args": to_item(list(args)) or None}
        if isinstance(date, datetime.datetime):
            request["scheduled_time"] = date if date.tzinfo else date.replace(tzinfo=await self._read_zone())
        elif date is not None:
            request["day"] = datetime.datetime.combine(date, datetime.time(), await self._read_zone())
        return await self._client.task.aio((await self._call("schedule.run", **to_request(request)))["id"])

    @operation
    async def remove(self) -> None:
        """Remove the schedule. The tasks that it has created continue."""
        await self._call("schedule.remove")

    async def _read_zone(self) -> ZoneInfo:
        await self.refresh.aio()
        return ZoneInfo(self.info.get("zone") or "UTC")

    async def _call(self, method: str, **request: Any) -> Json:
        return await self._client._call(method, {"name": self.name, "queue": self.queue, **request})
