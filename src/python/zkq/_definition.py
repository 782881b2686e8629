# SPDX-License-Identifier: Apache-2.0
"""Turns commands and keyword arguments into the JSON objects of zkq-task(5) and zkq-jobs(7).

Only the representation is converted here. libzkq validates the fields, so new ones need no change to this package.
"""
from __future__ import annotations

import base64
import os
import re
import sys
from datetime import datetime, timedelta, timezone
from typing import Any, Iterable, Iterator, Mapping, Sequence, TypeVar, Union

from . import _archive, _script
from ._environment import separate_inherited
from ._errors import Invalid, Json
from ._upload import INPUT_MAX, TEMPLATE, Files
from ._zone import check_local_zone

Argument = Union[str, bytes, int, float, "os.PathLike[str]"]
Command = Union[str, Sequence[Argument]]
Duration = Union[float, str, timedelta]
T = TypeVar("T")

VALUES_MAX = 1_000_000  # the tasks of the largest job
VALUES_BYTES_MAX = 512 << 20

# "return" is a keyword of Python, and "input" is the name that subprocess uses.
RENAMED = {"key": "idempotency_key", "input": "stdin", "returns": "return"}
# Arguments of subprocess.run() that a task does not have.
ALTERNATIVES = {
    "capture_output": "the output is always kept, and Task.output() returns it",
    "text": "use Task.output().decode()",
    "timeout": "time_limit limits the run time, and Task.wait(timeout) the time that you wait",
}
# BEGIN fields: written by "make field-reference"
LIST_FIELDS = {
    "secrets",
    "return",
    "receive",
    "receive_each",
    "receive_optional",
    "retry_on",
    "no_retry_on",
    "notify",
    "not_on",
    "after",
    "after_any",
    "after_fail",
}
DURATION_FIELDS = {
    "time_limit",
    "job_time_limit",
    "kill_grace",
    "pause_limit",
    "warn_before",
    "retry_delay",
    "retry_max_delay",
    "start_in",
}
CONTENT_FIELDS = {
    "stdin",
    "stdin_base64",
    "files_digest",
    "files_base64",
    "send_each",
    "send_each_base64",
    "share",
    "excluded",
    "exclude",
}
# END fields
LISTS = LIST_FIELDS | {"exclude", "from", "ids", "send", "share", "states"}
DATA_FIELDS = CONTENT_FIELDS | {"idempotency_key", "inputs", "send"}
FILE_OPTIONS = {"exclude", "files", "send", "share"}
SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
NUMBER = r"(\d+(?:\.\d+)?)"


def _measure(value: Any) -> int:
    return sys.getsizeof(value) + (sum(map(_measure, value)) if isinstance(value, (list, tuple)) else 0)


def limit_count(values: Iterable[T], advice: str = "split it") -> Iterator[T]:
    """Yield the values. Raise Invalid if there are too many, so that an endless iterable cannot exhaust the memory."""
    for count, value in enumerate(values):
        if count == VALUES_MAX:
            raise Invalid(f"an iterable can have at most {VALUES_MAX:,} elements; {advice}")
        yield value


def to_list(values: Iterable[T]) -> list[T]:
    """Like list(), within the limits of zkq-limits(7)."""
    taken, size = [], 0
    for value in limit_count(values):
        taken.append(value)
        size += _measure(value)
        if size > VALUES_BYTES_MAX:
            raise Invalid(f"the elements of an iterable can take at most {VALUES_BYTES_MAX >> 20} MiB; split it")
    return taken


def to_json(value: Any) -> Any:
    """Convert the Python objects within a value: times, durations, paths, collections, and tasks to their ids."""
    if value is None or isinstance(value, (str, bytes, int, float)):
        return value
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            check_local_zone()
        return value.astimezone(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, Mapping):
        return {name: to_json(member) for name, member in value.items()}
    if hasattr(value, "__iter__"):
        return [to_json(element) for element in (value if isinstance(value, list) else to_list(value))]
    return getattr(value, "id", value)


def to_request(options: Mapping[str, Any]) -> Json:
    """Convert keyword arguments. None means absent, and a single value may stand for a list."""
    request = {}
    for name, value in options.items():
        if value is not None:
            name, value = RENAMED.get(name, name), to_json(value)
            request[name] = [value] if name in LISTS and not isinstance(value, list) else value
    return request


def to_seconds(name: str, value: Any) -> Any:
    """Convert a duration such as "1h30m" to seconds."""
    if not isinstance(value, str):
        return value
    part = NUMBER + "(ms|s|m|h|d)"
    if not re.fullmatch(f"(?:{part})+", value):
        raise Invalid(f"{name}: {value!r} is not a duration; use seconds, a timedelta, or a string such as '1h30m'")
    return sum(float(number) * SECONDS[unit] for number, unit in re.findall(part, value))


def _to_size(text: str) -> int:
    match = re.fullmatch(NUMBER + "([KMGT])(?:i?B)?", text, re.IGNORECASE)
    if not match:
        raise Invalid(f"mem: {text!r} is not a size; use bytes, or a string such as '4G'")
    return int(float(match[1]) * (1024 << 10 * "KMGT".index(match[2].upper())))


def _to_bytes(argument: Any) -> bytes:
    return os.fsencode(str(argument) if isinstance(argument, (int, float)) else argument)


def encode(data: bytes) -> str:
    """Return data in Base64."""
    return base64.b64encode(data).decode()


def decode(fields: Json, name: str) -> bytes | None:
    """Return the bytes of a field of a reply, which has the suffix _base64 if they are not UTF-8."""
    if name + "_base64" in fields:
        return base64.b64decode(fields[name + "_base64"])
    return str(fields[name]).encode() if name in fields else None


def to_item(item: Any) -> Any:
    """Convert an item of a job. A list or a tuple gives its columns."""
    if isinstance(item, (list, tuple)):
        return [to_item(column) for column in item]
    try:
        return _to_bytes(item).decode()
    except UnicodeDecodeError:
        return {"base64": encode(_to_bytes(item))}


def _add_command(task: Json, command: Any, defaults: Json) -> list[str]:
    """Set argv or shell, and add a local script to the files to send. Return the words of the command."""
    if callable(command):
        raise TypeError("a Client runs commands; to run a Python function, use zkq.Executor")
    if task.pop("shell", False):
        if not isinstance(command, str):
            raise TypeError("with shell=True, the command must be a string")
        try:
            task["shell"] = _to_bytes(command).decode()
        except UnicodeDecodeError:
            task["shell_base64"] = encode(_to_bytes(command))
        return ["/bin/sh", "-c", command]
    if not isinstance(command, list):
        raise TypeError(f"the command must be a list such as ['ls', '-l'], or a string with shell=True: {command!r}")
    argv = [_to_bytes(argument) for argument in command]
    script = _script.find(os.fsdecode(argv[0]), task.get("cwd", defaults.get("cwd"))) if argv else None
    if script:
        task["send"] = [*task.get("send", []), script]
        task["script"] = True
        argv[0] = os.fsencode("./" + _archive.name_of(script))
    try:
        task["argv"] = [argument.decode() for argument in argv]
    except UnicodeDecodeError:
        task["argv_base64"] = [encode(argument) for argument in argv]
    return [os.fsdecode(argument) for argument in argv]


def _sends_member_files(options: Json) -> bool:
    return any(TEMPLATE.search(path) for path in options.get("send", []))


def _add_default_files(task: Json, defaults: Json) -> None:
    """Add the files of the job to a stage that needs its own archive, which replaces that of the job."""
    if FILE_OPTIONS.isdisjoint(task) and not _sends_member_files(defaults):
        return
    for name in "exclude", "send", "share":
        task[name] = list(dict.fromkeys(defaults.get(name, []) + task.get(name, [])))
    task["files"] = {**defaults.get("files", {}), **task.get("files", {})}


def make_task(options: Mapping[str, Any], defaults: Mapping[str, Any] | None = None) -> Json:
    """Return a task of zkq-task(5). options are as for Client.submit(), and may include the command.

    defaults are the options of the task's job, which affect where its script is found and what is sent with it.
    If the options have input or files, the result must pass through _upload.upload_input().
    """
    task = to_request(options)
    inherited = to_request({name: (defaults or {}).get(name) for name in ("cwd", *FILE_OPTIONS)})
    for name in ALTERNATIVES.keys() & task.keys():
        raise TypeError(f"there is no option {name}; {ALTERNATIVES[name]}")
    separate_inherited(task)
    argv = _add_command(task, task.pop("command"), inherited) if "command" in task else []
    _add_default_files(task, inherited)
    if isinstance(task.get("cwd"), str) and task["cwd"] != "~" and not os.path.isabs(task["cwd"]):
        task["cwd"] = os.path.join(os.getcwd(), task["cwd"])
    if isinstance(task.get("mem"), str):
        task["mem"] = _to_size(task["mem"])
    for name in "after", "after_any", "receive", "receive_each", "receive_optional":
        if task.get(name) == []:
            del task[name]
    data = task.get("stdin")
    raw = data.encode(errors="surrogateescape") if isinstance(data, str) else data
    if isinstance(raw, bytes) and len(raw) > INPUT_MAX:
        task["stdin"] = raw
    elif isinstance(data, bytes):
        task["stdin_base64"] = encode(task.pop("stdin"))
    if "items" in task:
        if not isinstance(task["items"], list):
            raise TypeError("items must be a collection, not a single string")
        task["items"] = [to_item(item) for item in task["items"]]
    if isinstance(task.get("array"), list):
        task["array"] = _format_indexes(task["array"])
    elif re.search(r"(^|[,-])0\d", str(task.get("array", ""))):
        raise Invalid("array: an index has no leading zeros; remove them, or give padded texts to map()")
    script = os.path.normpath(argv[0]) if argv and task.get("script") else None
    members = _list_members(task) if any("{" in path for path in task.get("send", [])) else []
    exclude = task.pop("exclude", [])
    files = Files(
        task.pop("send", []),
        task.pop("files", {}),
        script,
        exclude=exclude,
        members=members,
        share=task.pop("share", []),
    )
    text = os.fsdecode(raw[:INPUT_MAX]) if isinstance(raw, bytes) else ""
    if not task.pop("ignore_directives", (defaults or {}).get("ignore_directives")):
        _script.check(argv, task.get("cwd", inherited.get("cwd")), text, files)
    if files.description:
        task.update(files.pack())
    elif exclude:
        task["excluded"] = exclude
    return task


def _list_members(task: Json) -> list[tuple[int, Any]]:
    """Return the index and the item of each member of an array. libzkq reports an invalid one."""

    def decode_item(item: Any) -> Any:
        if isinstance(item, list):
            return list(map(decode_item, item))
        return os.fsdecode(base64.b64decode(item["base64"]) if isinstance(item, dict) else item.encode())

    ranges = re.findall(r"(\d{1,7})(?:-(\d{1,7}))?(?::([1-9]\d*))?", str(task.get("array", "")))
    indexes = (i for first, last, step in ranges for i in range(int(first), int(last or first) + 1, int(step or 1)))
    return [*enumerate(map(decode_item, task.get("items", [])), 1), *((index, None) for index in indexes)]


def _format_indexes(indexes: list[int]) -> str:
    if not indexes:
        raise Invalid("array: there are no indexes")
    step = indexes[1] - indexes[0] if len(indexes) > 1 else 0
    if step > 0 and indexes == list(range(indexes[0], indexes[-1] + 1, step)):
        return f"{indexes[0]}-{indexes[-1]}:{step}"
    return ",".join(map(str, indexes))


def make_job(tasks: list[Json], defaults: Json) -> Json:
    """Return a job of zkq-jobs(7). The arguments are results of make_task()."""
    # libzkq gives the job the defaults that apply to it as a whole. The client itself may add an idempotency key.
    key = {name: defaults.pop(name) for name in {"idempotency_key"} & defaults.keys()}
    return {**key, "tasks": tasks, "defaults": defaults}


def _sends_top(options: Json) -> bool:
    return any(os.path.normpath(path) == "." for name in ("send", "share") for path in options.get(name, []))


def make_graph(tasks: Iterable[Mapping[str, Any]], options: Mapping[str, Any], origin: Json | None = None) -> Json:
    """Return the job for the arguments of Client.graph(). origin is that of an earlier job, whose options stay."""
    origin, options = origin or {}, dict(options)
    # Each stage reads these, so an iterator such as Path.glob() must become a list first.
    file_options = to_request({name: options.get(name) for name in FILE_OPTIONS})
    options.update(file_options)
    shell = options.pop("shell", origin.get("shell"))
    members = []
    for task in list(limit_count(tasks)):
        paths = to_request({name: task.get(name) for name in ("send", "share")})
        member = make_task({"shell": shell, **task, **paths}, {"cwd": origin.get("defaults", {}).get("cwd"), **options})
        if _sends_top(paths) or _sends_top(file_options):
            member["lineage"] = {**member.get("lineage", {}), "sends_top": True}  # see "Jobs" in PROTOCOL.md
        members.append(member)
    common = dict(options)
    if _sends_member_files(file_options):  # every stage has packed them for its own items
        common.update(dict.fromkeys(FILE_OPTIONS))
    defaults = {**origin.get("defaults", {}), **make_task(common)}
    data = [name for name in ("send", "share", "exclude", "files", "input", "stdin", "stdin_base64") if name in options]
    for name in origin.get("data", ()):
        if name not in data:
            raise Invalid(f"the job was submitted with the option {name}, which is not stored; add it to defaults")
    kept = {name: value for name, value in defaults.items() if name not in DATA_FIELDS}
    return {**make_job(members, defaults), "lineage": {"origin": {"defaults": kept, "shell": shell, "data": data}}}


def make_single_stage_job(options: Mapping[str, Any]) -> Json:
    """Return a job that runs one command for each of the "items" or for each index of the "array"."""
    defaults = make_task(options)
    stage = {name: defaults.pop(name) for name in {"array", "items"} & defaults.keys()}
    return make_job([stage], defaults)


def make_random_key() -> str:
    """Return an idempotency key for one submission. Its prefix gives it a minimum lifetime of ten minutes."""
    return "zkq-request-" + os.urandom(16).hex()
