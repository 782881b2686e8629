# SPDX-License-Identifier: Apache-2.0
"""Gives times their zones, and refuses those whose zone is not installed. The C library would silently use UTC."""
from __future__ import annotations

import os
import re
from datetime import timezone, tzinfo
from zoneinfo import ZoneInfo

from ._errors import Invalid

MACHINE_ZONE = "/etc/localtime"
UTC_NAMES = {"utc", "uct", "universal", "zulu", "gmt", "gmt0", "gmt+0", "gmt-0", "greenwich"}
POSIX_RULE = re.compile(r"([A-Za-z]{3,}|<[^>]+>)[+-]?[0-9]")  # the start of "JST-9" or "<+03>-3", which need no file


def _is_utc(name: str) -> bool:
    return os.path.basename(name).lower() in UTC_NAMES


def _make_error(name: str) -> Invalid:
    return Invalid(
        f"the time zone '{name}' is not known to this machine; install the package tzdata (or tzdata-legacy for old "
        "names such as US/Eastern), or give a datetime with tzinfo"
    )


def _is_zone_file(path: str) -> bool:
    try:
        with open(path, "rb") as file:
            return file.read(4) == b"TZif"
    except OSError:
        return False


def load_zone(name: str) -> tzinfo:
    """Return a zone such as "Europe/Berlin", or raise Invalid."""
    if _is_utc(name):
        return timezone.utc
    try:
        return ZoneInfo(name)
    except (KeyError, OSError, ValueError):
        raise _make_error(name) from None


def check_local_zone() -> None:
    """Raise Invalid if $TZ or /etc/localtime names a zone that is missing. See timestamp_check_zone() in libzkq."""
    name = os.environ.get("TZ", MACHINE_ZONE).removeprefix(":")
    if name != MACHINE_ZONE:
        path = os.path.join(os.environ.get("TZDIR") or "/usr/share/zoneinfo", name)
    else:
        name = os.readlink(MACHINE_ZONE) if os.path.islink(MACHINE_ZONE) else ""
        path = MACHINE_ZONE
    if name and not (_is_utc(name) or POSIX_RULE.match(name) or _is_zone_file(path)):
        raise _make_error(name)
