# SPDX-License-Identifier: Apache-2.0
"""Finds the local files that a stage has changed only for later stages, as src/cli/returned/unapplied.c does."""
from __future__ import annotations

import os
import re
from pathlib import Path

from ._errors import Json, OutputIncomplete, make_error
from ._manifest import DIRECTORY
from ._patterns import covers, is_excluded
from ._plan import ABSENT, Change, read_status, read_version


class Stages:
    """What the submitter of a graph knows, and the cluster does not keep after a success."""

    def __init__(self, job: Json) -> None:
        """job is a result of make_graph()."""
        try:
            self._directory = Path.cwd()
        except FileNotFoundError:  # the job has been accepted, so the caller must get it
            self._directory = Path()  # equals no resolved path
        tasks = [{**job["defaults"], **task} for task in job["tasks"]]
        self._excluded = {one.get("label"): one.get("excluded", []) for one in tasks if one.get("write_back", True)}

    def select(self, members: list[Json], directory: Path) -> list[Json]:
        """Return the intermediate members whose manifests check() needs after a download to a directory."""
        if directory.resolve() != self._directory:
            return []
        return [one for one in members if _get_label(one) in self._excluded and self._may_return_local_file(one)]

    def check(self, members: list[Json], manifests: list[dict[str, Change]], delivered: dict[str, Change]) -> None:
        """Raise OutputIncomplete if one of these members has left a local file outdated."""
        written: dict[str, list[tuple[Json, Change]]] = {}
        for member, changes in zip(members, manifests):
            for change in changes.values():
                if change.is_written and not change.is_bytecode and not self._is_excluded(member, change.name):
                    written.setdefault(change.name, []).append((member, change))
        for name, versions in written.items():
            final = [delivered[name]] if name in delivered and delivered[name].history else []
            for member, change in versions:
                if self._leaves_outdated(change, final, [other for _, other in versions]):
                    raise _make_error(member, name)

    def _may_return_local_file(self, member: Json) -> bool:
        """Most stages return only new paths, and reading their manifests would cost a request for each member."""
        tops = (re.sub(r"(?s)[^/]*[*?[].*", "", pattern) for pattern in member["return_spec"]["return"])
        return any(os.path.lexists(self._directory / top) for top in tops)

    def _is_excluded(self, member: Json, name: str) -> bool:
        """A pattern of "return" that is itself excluded requests its files nevertheless."""
        excluded, patterns = self._excluded[_get_label(member)], member["return_spec"]["return"]
        requests = (os.path.normpath(one) for one in patterns if covers(one, name))
        return is_excluded(excluded, name) and not any(one != "." and is_excluded(excluded, one) for one in requests)

    def _leaves_outdated(self, change: Change, final: list[Change], others: list[Change]) -> bool:
        # Stages can use one name for unrelated new files, of which only the delivered one matters.
        matters = not change.is_rewrite if change.has_base else not final and change.returned.kind != ABSENT
        path = self._directory / change.name
        status = read_status(path) if matters else None
        if not status or any(other.supersedes(change) for other in final + others):
            return False
        local = read_version(path, status)
        return local.kind != DIRECTORY and not local.equals(change.returned, ignored_mode=0o777)


def _get_label(member: Json) -> str:
    return str(member["member_name"]).partition("[")[0]


def _make_error(member: Json, name: str) -> Exception:
    label = _get_label(member)
    message = f"job {member['job_id']}: stage {label} has changed your file {name} only for later stages"
    hint = (
        f"member({member['member_name']!r}).download(DIRECTORY) fetches the new version; let the later stages return "
        "it too, give the stage write_back=False, or remove your file if it is an old output"
    )
    fields = {"id": member["job_id"], "code": "OutputIncomplete", "message": message, "hint": hint}
    return make_error(fields, OutputIncomplete)
