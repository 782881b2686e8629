# SPDX-License-Identifier: Apache-2.0
"""Patterns of file names. Those of the option "exclude" follow src/files/manifest_path.c.

The module fnmatch would not do, because it knows neither the backslash nor the character classes of glob(7).
This file is also sent with _runner.py, and needs only Python.
"""
from __future__ import annotations

import functools
import os
import re
from typing import Iterable, Sequence

# An element of a pattern: a set in brackets, or a character that may be escaped.
ELEMENT = re.compile(
    r"\[(?P<negation>[!^]|(?![!^]))" r"(?P<set>(?:\]|(?!\]))(?:\[:\w+:\]|\\.|(?!\[:\w+:\])[^]\\])*)\]|\\?.", re.S
)
# An element of a set: a class, a character or a range.
SET_ELEMENT = re.compile(r"\[:(\w+):\]|\\?(.)(?:-\\?(.))?", re.S)
CLASSES = {
    "alnum": r"[^\W_]",
    "alpha": r"[^\W0-9_]",
    "blank": r"[ \t]",
    "cntrl": r"[\0-\x1f\x7f]",
    "digit": "[0-9]",
    "graph": r"[^\0- \x7f\udc80-\udcff]",
    "print": r"[^\0-\x1f\x7f\udc80-\udcff]",
    "punct": r"[^\0- \x7f\udc80-\udcff\w]|_",
    "space": r"\s",
    "xdigit": "[0-9A-Fa-f]",
}
CASED_MAX = 0x20000  # no later character has a case
NOTHING = "(?!)"


def split_path(path: str) -> tuple[str, ...]:
    """Like PurePosixPath(path).parts, which is too slow to use several times for each file of a large tree."""
    parts = path.split("/")
    if "" not in parts and "." not in parts:
        return tuple(parts)
    return ("/",) * path.startswith("/") + tuple(part for part in parts if part not in ("", "."))


def is_excluded(patterns: Iterable[str], name: str) -> bool:
    """Return whether a pattern matches a normalized path, or a directory above it."""
    parts = name.split("/")
    for pattern in patterns:
        wanted = [part for part in pattern.split("/") if part not in ("", ".")]
        for start in range(1 if "/" in pattern.rstrip("/") else len(parts)):
            if 0 < len(wanted) <= len(parts) - start and matches_parts(parts[start:], wanted):
                return True
            if parts[start] == ".git":  # a repository needs all of its files
                break
    return False


def covers(pattern: str, name: str) -> bool:
    """Return whether a pattern of "returns" matches a normalized path, or a directory above it."""
    wanted, parts = split_path(pattern), split_path(name)
    if wanted == parts[: len(wanted)]:
        return True
    needs_dot = any(part.startswith(".") and not one.startswith((".", "\\.")) for part, one in zip(parts, wanted))
    return len(wanted) <= len(parts) and not needs_dot and matches_parts(parts, wanted)


def matches_parts(names: Sequence[str], patterns: Sequence[str]) -> bool:
    """Return whether each pattern matches its name. Like fnmatch(3) of glibc, try characters and then bytes."""
    pairs = list(zip(names, patterns))
    if all(_compile(pattern).fullmatch(name) for name, pattern in pairs):
        return True
    return all(_compile(_to_bytes(pattern)).fullmatch(_to_bytes(name)) for name, pattern in pairs)


def _to_bytes(text: str) -> str:
    """Return a text with one character for each byte. Those beyond ASCII belong to no class."""
    return text if text.isascii() else os.fsencode(text).decode("ascii", "surrogateescape")


@functools.lru_cache(maxsize=1024)
def _compile(pattern: str) -> re.Pattern[str]:
    runs = [""]  # the expressions between the asterisks
    for element in ELEMENT.finditer(pattern):
        if element[0] == "*":
            runs.append("")
        else:
            runs[-1] += _translate_element(element)
    if len(runs) == 1:
        return re.compile(runs[0], re.S)
    # Each inner run keeps its first match. Backtracking would take exponential time with a pattern from a worker.
    inner = "".join(f"(?=(?P<run{number}>.*?{run}))(?P=run{number})" for number, run in enumerate(runs[1:-1]))
    return re.compile(f"{runs[0]}{inner}.*{runs[-1]}", re.S)


def _translate_element(element: re.Match[str]) -> str:
    if element["set"]:
        choices = "|".join(_translate_set_element(*groups) for groups in SET_ELEMENT.findall(element["set"]))
        return f"(?!{choices})." if element["negation"] else f"(?={choices})."
    return {"?": ".", "\\": NOTHING}.get(element[0], re.escape(element[0][-1]))


def _translate_set_element(class_name: str, first: str, last: str) -> str:
    if class_name in ("lower", "upper"):
        has_case = str.islower if class_name == "lower" else str.isupper
        return "[%s]" % "".join(filter(has_case, map(chr, range(CASED_MAX))))
    if class_name:
        return CLASSES.get(class_name, NOTHING)
    if not last:
        return re.escape(first)
    return f"[{re.escape(first)}-{re.escape(last)}]" if first <= last else NOTHING
