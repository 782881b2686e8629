# SPDX-License-Identifier: Apache-2.0
"""The exceptions of the package, and their relation to the error codes of zkq-api(7)."""
from __future__ import annotations

from typing import TYPE_CHECKING, Any, Dict

if TYPE_CHECKING:
    from ._task import Task

Json = Dict[str, Any]


def escape(text: str) -> str:
    """Escape line breaks, control and invisible characters, so that text from the cluster cannot forge output."""
    return "".join(character if character.isprintable() else ascii(character)[1:-1] for character in text)


class Error(Exception):
    """The base class of all errors of zkq.

    Attributes:
        code: the stable error code of zkq-api(7), such as "NoQueue".
        hint: the suggested next step, or None.
        id: the id of the task concerned, or None.
        retry_safe: whether the request can be repeated without the risk of applying it twice.
        items: the items that Client.call() had received before the error.
    """

    def __init__(self, message: str) -> None:
        super().__init__(escape(str(message)))
        self.code = type(self).__name__
        self.hint: str | None = None
        self.id: str | None = None
        self.retry_safe = False
        self.items: list[Json] = []


class Unreachable(Error, ConnectionError):
    """ZooKeeper or the HTTP server cannot be reached. Nothing was changed."""


class OutcomeUnknown(Error):
    """A change was sent but not confirmed, so it may or may not have been made.

    After a submission, Client.task(error.id) shows whether the task exists. If the connection to the HTTP server broke,
    id is None; repeat the submission with key=error.key. That cannot create a second task, unless ten minutes have
    passed and the result of the first has been removed.
    """

    key: str | None = None


class Timeout(Error, TimeoutError):
    """The timeout has passed. Tasks are not affected."""


class NotFound(Error, LookupError):
    """There is no such task, queue, schedule or worker."""


class Invalid(Error, ValueError):
    """A task, a schedule or a request is invalid. Nothing was changed."""


class TooLarge(Invalid):
    """A task, its input or its files exceed a limit."""


class NotAllowed(Error, PermissionError):
    """The access key is missing or wrong, or does not permit the operation."""


class QueueFull(Error):
    """The queue or the file store has no room at present. Nothing was submitted."""


class Conflict(Error):
    """The state of an object does not allow the operation, or an idempotency key belongs to another task.

    In the second case, the attribute existing_id is the id of that task.
    """

    existing_id: str | None = None


class ConfigError(Error):
    """The configuration, a key file, the URL or the installation is unusable."""


class OutputIncomplete(Error):
    """Output or returned files are missing, for example because the worker is down.

    The attribute output has the part that Task.output() could read, and files has that of Task.files().
    """

    output = b""
    files: dict[str, bytes] = {}


class TaskFailed(Error):
    """A task has ended in a state other than done. The attribute task is that Task."""

    task: Task

    def __reduce__(self) -> tuple[Any, ...]:
        # A Task refers to a connection, which cannot be sent to another process.
        return type(self), self.args, {**vars(self), "task": None}


class RemoteError(Error):
    """A call of an Executor could not be loaded on the worker, or its outcome could not be brought back."""


_CODES: dict[type[Error], str] = {
    ConfigError: "Config ForeignTree IO NoInput NoTree OtherFormat SaslRequired",
    Conflict: "AlreadyRunning Blocked Busy Changed Contested Deleting Ended Exists Incomplete InUse KeyReused NotDrained "
    "NotEnded NotRunning NotWaiting Paused Stopping Superseded ValuesChanged",
    Invalid: "Ambiguous Invalid InvalidValue InvalidWorkers NoSuchDate Usage",
    NotAllowed: "Forbidden NotAllowed ReadOnly Unauthorized Untrusted",
    NotFound: "NoQueue NotFound",
    OutcomeUnknown: "OutcomeUnknown",
    QueueFull: "QueueFull Quota StoreFull TooManyWaiting",
    Timeout: "NoAnswer",
    TooLarge: "NoStore TooLarge",
    Unreachable: "Overloaded StoreDown Unreachable",
}
_CLASSES = {code: kind for kind, codes in _CODES.items() for code in codes.split()}


def make_error(fields: Json, kind: type[Error] | None = None) -> Error:
    """Return the exception for an error object of zkq-api(7). By default, its code selects the class."""
    message = "; ".join(fields[name] for name in ("message", "hint") if fields.get(name))
    if kind is None:
        kind = _CLASSES.get(fields["code"], Error)
    error = kind(message)
    error.code = fields["code"]
    error.hint = fields.get("hint")
    error.id = fields.get("id")
    error.retry_safe = fields.get("retry_safe", False)
    if isinstance(error, Conflict):
        error.existing_id = fields.get("existing_id")
    return error


def check_item(item: Json) -> Json:
    """Return an item of a reply, or raise its error."""
    if "error" in item:
        raise make_error({"id": item.get("unconfirmed_id", item.get("id")), **item["error"]})
    return item
