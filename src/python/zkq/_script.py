# SPDX-License-Identifier: Apache-2.0
"""Finds the local script that a command runs, by the rules of FILES in zkq-submit(1).

Only the zkq command applies "#ZKQ" lines, so a script that has them is refused. src/base/directive.c has the same rules.
"""
from __future__ import annotations

import os
import re
import shutil
import warnings
from typing import Any, Iterator

from ._errors import Invalid
from ._upload import Files

PEEK_BYTES = 64 << 10
# A word that is not certainly executed is usually data, of which a job may have a lot, so the search is bounded.
DATA_PEEK_BYTES = 4096
ITEMS_MAX = 10000
# The scripts below these directories are installed programs, which need the files around them.
INSTALLED = re.compile(r"/(bin|etc|lib|nix|opt|sbin|snap|usr)/")
# A directive, or a comment that resembles one.
DIRECTIVE = re.compile(r"\s*#(ZKQ(?![A-Za-z0-9_])|\s*[ZKQzkq]{3}[\s:]+-)")
# The words of a command that can precede the program or script.
LAUNCHER = re.compile(
    r"[-\d].*|.*=.*|(.*/)?(\.|ash|bash|csh|dash|do|env|exec|fish|julia|ksh|nice|node|nohup|perl|php|pipefail|python"
    r"|Rscript|ruby|setsid|sh|source|stdbuf|sudo|tcsh|then|time|timeout|zsh)(\d.*)?"
)
SLURM = re.compile(r"^[ \t]*(#SBATCH)|^[^#\n]*?(SLURMD?_[A-Z_]+)", re.MULTILINE)


def _peek(path: str, size: int) -> str:
    if not os.path.isfile(path) or not os.access(path, os.R_OK):
        return ""
    with open(path, "rb") as file:
        return os.fsdecode(file.read(size).partition(b"\0")[0])


def _is_script(path: str) -> bool:
    return _peek(path, 2).startswith("#!")


def find(program: str, cwd: str | None) -> str | None:
    """Return the path of the local file that must be sent for the program, if any."""
    if os.path.isabs(program):
        return program if not INSTALLED.match(program) and _is_script(program) else None
    if "/" not in program:
        return program if _is_script(program) and not shutil.which(program) else None
    if cwd is None:
        return program if os.path.isfile(program) else None
    other = os.path.join(cwd, program)
    if not _is_script(program):
        return other if _is_script(other) else None
    if os.path.exists(other) and not os.path.samefile(program, other):
        raise Invalid(f"{program} exists both here and in {cwd}; give the absolute path of one")
    return program


def _has_directives(text: str) -> bool:
    for line in text.split("\n"):
        if DIRECTIVE.match(line):
            return True
        if "<<" in line and not line.lstrip().startswith("#"):  # a here-document may be the text of another script
            break
    return False


def _check_text(name: str, text: str, executed: bool = True) -> None:
    if _has_directives(text):
        message = (f"{name} has #ZKQ lines, which only the zkq command reads; remove them, and give their options as "
                   "arguments, such as cpus=4")
        if executed:
            raise Invalid(message)
        warnings.warn(message)
    found = SLURM.search(text) if executed or text.startswith("#!") else None
    if found and "ZKQ_" not in text:
        warnings.warn(f"{name}: zkq does not support {found[1] or found[2]}; zkq-cookbook(7) has the equivalents")


def _find_words(argv: list[str], stdin: str) -> Iterator[tuple[str, bool]]:
    """Yield each word of a command, and whether it is certainly executed. Check the code in the command itself."""
    at_program = True  # all words of the current command so far are launchers and their options
    for argument in argv:
        is_code, directory, previous = at_program, "", ""
        if is_code:
            _check_text("the command", argument)
        for word in re.findall(r"[;|&\n]|[^;|&\s'\"`()<>]+", argument):
            if word in ";|&\n":
                at_program |= is_code
                continue
            path = os.path.expanduser(os.path.expandvars(re.sub(r"^\$\{?PWD\}?/", "./", word.split("=", 1)[-1])))
            yield os.path.join(directory, path) if directory else path, at_program and "=" not in word
            if previous in ("cd", "pushd"):
                directory = os.path.join(directory, path)
            at_program, previous = at_program and bool(LAUNCHER.fullmatch(word)), word
    if argv and at_program:
        _check_text("input", stdin)


def check(argv: list[str], items: list[Any], cwd: str | None, stdin: str, files: Files) -> None:
    """Raise Invalid if the command runs a script that has directives.

    Warn if it only names such a script, and about the remains of Slurm.
    """
    words = dict.fromkeys(_find_words(argv, stdin))
    for item in items[:ITEMS_MAX]:
        if isinstance(item, str):
            expanded = [argument.replace("{}", item) for argument in argv]
            words.update(dict.fromkeys(_find_words(expanded if expanded != argv else [*argv, item], "")))
    for word, executed in words:
        _check_text(word, os.fsdecode(files.peek(os.path.normpath(word), PEEK_BYTES).partition(b"\0")[0]), executed)
        installed = shutil.which(word) if executed and "/" not in word else None
        for path in [installed] if installed else {word, os.path.join(cwd or "", word)}:
            _check_text(word, _peek(path, PEEK_BYTES if executed else DATA_PEEK_BYTES), executed)
