# SPDX-License-Identifier: Apache-2.0
"""The default queue of a client without libzkq, by the rule of choose_queue() in src/lib/api/open.c."""
from __future__ import annotations

import codecs
import contextlib
import glob
import os
import re
from typing import Iterator

from ._errors import ConfigError, Json

SYSTEM_FILE = "/etc/zkq/zkq.conf"
FILE_BYTES_MAX = 256 << 10  # FILE_MAX in src/base/conf.c
NOT_QUEUES = {"read", "store", "worker"}  # the access keys of readers and daemons, like those with a dot
TOKEN_PREFIX = "digest:token.user:limited-"  # see src/base/credential.h
KEY_FILE_BYTES_MAX = 4096  # CREDENTIAL_SIZE there


def find_defaults(keys: str) -> Json:
    """Return what the method client.defaults would reply for a URL and these access keys."""
    configured = os.environ.get("ZKQ_QUEUE") or _find_configured_queue()
    return {
        "queue": configured or _find_only_queue(keys) or "default",
        "queue_configured": bool(configured),
        "has_token": any(key.startswith(TOKEN_PREFIX) for key in keys.split()),
        "key_files": list(_find_key_files()),
    }


def _list_configuration_files() -> list[str]:
    if named := os.environ.get("ZKQ_CONFIG"):
        return [named]
    directory = os.environ.get("XDG_CONFIG_HOME", "")
    if not os.path.isabs(directory):
        directory = os.path.expanduser("~/.config")
    return [os.path.join(directory, "zkq", "zkq.conf"), SYSTEM_FILE]


def _find_key_files() -> Iterator[str]:
    """Like key_files_find() in src/base. This client does not read them, but the user's token usually is in one."""
    for configuration in _list_configuration_files():
        for path in glob.glob(glob.escape(os.path.dirname(os.path.abspath(configuration))) + "/keys/*"):
            if os.path.isfile(path):
                with contextlib.suppress(OSError), open(path, "rb") as file:
                    if file.read(KEY_FILE_BYTES_MAX).removeprefix(codecs.BOM_UTF8).lstrip().startswith(b"digest:"):
                        yield path


def _find_configured_queue() -> str | None:
    if named := os.environ.get("ZKQ_CONFIG"):
        return _read_queue(named)
    for path in _list_configuration_files():
        if os.path.exists(path) and (queue := _read_queue(path)):
            return queue
    return None


def split_lines(name: str, data: bytes) -> Iterator[str]:
    """Yield the lines of a text by the rule of src/base/text_line.h, or raise ConfigError."""
    for number, line in enumerate(data.split(b"\n"), 1):
        line = line.removeprefix(codecs.BOM_UTF8).removesuffix(b"\r")
        if line.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            problem = "the text is in UTF-16; convert it with 'iconv -f UTF-16 -t UTF-8'"
        elif b"\0" in line:
            problem = "contains a NUL byte; if the text is in UTF-16, convert it with 'iconv -f UTF-16LE -t UTF-8'"
        elif b"\r" in line:
            problem = "contains a carriage return (CR); if the lines end in CR, convert them with \"tr '\\r' '\\n'\""
        else:
            yield os.fsdecode(line)
            continue
        raise ConfigError(f"{name}:{number}: {problem}")


def _read_configuration(path: str) -> list[str]:
    try:
        with open(path, "rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise ConfigError(f"{path}: cannot open this configuration file: {error.strerror}") from None
    if len(data) > FILE_BYTES_MAX:
        raise ConfigError(f"{path}: larger than {FILE_BYTES_MAX >> 10} kB")
    return list(split_lines(path, data))


def _read_queue(path: str) -> str | None:
    section = None
    for line in _read_configuration(path):
        if header := re.match(r"\s*\[(.*?)\]", line):
            section = header[1]
        elif section == "client" and (setting := re.fullmatch(r"\s*queue\s*[=:](.*?)(\s;.*)?", line)):
            if re.search(r"[ \t]#", setting[1]):
                raise ConfigError(f"{path}: the value of 'queue' contains ' #'; move a comment to its own line")
            return setting[1].strip()
    return None


def _find_only_queue(keys: str) -> str | None:
    queues: set[str] = set()
    for key in keys.split():
        limited = re.match("digest:([^:]+):limited-", key)
        if not limited:
            return None
        if "." not in limited[1] and limited[1] not in NOT_QUEUES:
            queues.add(limited[1])
    return queues.pop() if len(queues) == 1 else None
