# SPDX-License-Identifier: Apache-2.0
"""Finds the local script that a command runs, by the rules of FILES in zkq-submit(1).

Only the zkq command applies "#ZKQ" lines, so a script that has them is refused. src/base/directive.c has the same rules.
"""
from __future__ import annotations

import os
import re
import shutil
import warnings

from ._errors import Invalid
from ._upload import Files

PEEK_BYTES = 64 << 10
# The scripts below these directories are installed programs, which need the files around them.
INSTALLED = re.compile(r"/(bin|etc|lib|nix|opt|sbin|snap|usr)/")
# A directive, or a comment that resembles one.
DIRECTIVE = re.compile(r"\s*#(ZKQ(?![A-Za-z0-9_])|\s*[ZKQzkq]{3}[\s:]+-)")
# The words of a command that can precede the program or script.
LAUNCHER = re.compile(
    r"-.*|\d[\d.]*.?|.*=.*|(.*/)?(\.|ash|bash|csh|dash|do|env|exec|fish|julia|ksh|nice|node|nohup|perl|php|pipefail|python"
    r"|Rscript|ruby|setsid|sh|source|stdbuf|sudo|tcsh|then|time|timeout|zsh)(\d[\d.]*)?"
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


def _check_text(name: str, text: str) -> None:
    if _has_directives(text):
        raise Invalid(f"{name} has #ZKQ lines, which only the zkq command reads; remove them, and give their options as "
                      "arguments, such as cpus=4")
    found = SLURM.search(text)
    if found and "ZKQ_" not in text:
        warnings.warn(f"{name}: zkq does not support {found[1] or found[2]}; zkq-cookbook(7) has the equivalents")


def check(argv: list[str], cwd: str | None, stdin: str, files: Files) -> None:
    """Raise Invalid if the program of the command is a script that has directives. Warn about the remains of Slurm."""
    for option, code in zip(argv, argv[1:]):
        if not LAUNCHER.fullmatch(option):
            break
        if re.fullmatch(r"-\w*c\w*", option):
            _check_text("the command", code)
            argv, stdin = re.findall(r"[^;|&\s'\"`()<>]+", code), ""
            break
    program = next((word for word in argv if not LAUNCHER.fullmatch(word)), None)
    if program is None:
        _check_text("input", stdin if argv else "")
        return
    _check_text(program, os.fsdecode(files.peek(os.path.normpath(program), PEEK_BYTES).partition(b"\0")[0]))
    for path in os.path.join(cwd or "", program), program, shutil.which(program) or "":
        if os.path.isfile(path):
            _check_text(program, _peek(path, PEEK_BYTES))
            break
