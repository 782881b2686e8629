# SPDX-License-Identifier: Apache-2.0
"""Finds the local script that a command runs, by the rules of SCRIPTS in zkq-submit(1).

Only the zkq command applies "#ZKQ" lines, so a script that has them is refused.
src/definition/text/directive.c has the same rules.
"""
from __future__ import annotations

import os
import re
import shutil
import warnings
from collections.abc import Iterator

from ._errors import Invalid
from ._upload import Files

PEEK_BYTES = 64 << 10
# The scripts below these directories are installed programs, which need the files around them.
INSTALLED = re.compile(r"/(bin|etc|lib|nix|opt|sbin|snap|usr)/")
# A directive, or a comment that resembles one.
DIRECTIVE = re.compile(r"\s*#(ZKQ(?![A-Za-z0-9_])|\s*[ZKQzkq]{3}[\s:]+-)")
# These are followed by a program or script; see src/definition/text/directive.c.
# A launcher may have other arguments first.
INTERPRETER = re.compile(
    r"(.*/)?(\.|ash|bash|csh|dash|do|elif|else|exec|fish|if|julia|ksh|node|perl|php|pipefail|python"
    r"|Rscript|ruby|sh|source|tcsh|then|zsh)(\d[\d.]*)?"
)
LAUNCHER = re.compile(
    r"(.*/)?(chrt|doas|env|flock|ionice|mpiexec|mpirun|nice|nohup|numactl|runuser|setsid|srun|stdbuf"
    r"|strace|su|sudo|taskset|time|timeout|xargs)"
)
OPTION = re.compile(r"-.*|\d[\d.]*.?|.*=.*", re.DOTALL)
SBATCH = re.compile(r"^[ \t]*#SBATCH", re.MULTILINE)
SLURM_VARIABLE = re.compile(r"^[^#\n]*?(SLURMD?_[A-Z_]+)", re.MULTILINE)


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
        raise Invalid(
            f"{name} has #ZKQ lines, which only the zkq command reads; remove them, and give their options as "
            "arguments, such as cpus=4; if it is only data, add ignore_directives=True"
        )
    if SBATCH.search(text):
        warnings.warn(
            f"{name}: #SBATCH lines are ignored; give their options as arguments, such as cpus=4, or convert the "
            "script for the zkq command with zkq-from-sbatch; see zkq-cookbook(7)"
        )
    found = SLURM_VARIABLE.search(text)
    if found and "ZKQ_" not in text:
        warnings.warn(f"{name}: zkq does not support {found[1]}; zkq-cookbook(7) has the equivalents")


def _find_programs(words: list[str]) -> Iterator[tuple[str, bool]]:
    """Yield the words of a command that may be programs, and whether they may also be data."""
    expected, has_program, launches, is_code = True, False, False, False
    for word in words:
        if os.path.basename(word) in ("zkq", "zkq-submit"):
            return
        if is_code and not word.startswith("-"):
            _check_text("the command", word)
            yield word, True
            for command in re.split(
                r"[;|&\n`()]", re.sub(r"(?m)^\s*#.*", "", re.sub(r"(?s)(<<[^\n]*).*", r"\1", word))
            ):
                yield from _find_programs(re.findall(r"[^\s'\"<>]+", command))
            expected, has_program = False, True
        elif LAUNCHER.fullmatch(word) or INTERPRETER.fullmatch(word):
            expected, launches = True, launches or bool(LAUNCHER.fullmatch(word))
        elif not OPTION.fullmatch(word):
            yield word, has_program
            expected, has_program = False, True
        is_code = word.startswith("-") and (
            is_code or ((expected or launches) and bool(re.fullmatch(r"-\w*c\w*", word)))
        )


def check(argv: list[str], cwd: str | None, stdin: str, files: Files) -> None:
    """Raise Invalid if the command may run a script that has directives. Warn about the remains of Slurm."""
    programs = list(_find_programs(argv))
    if argv and not programs:
        _check_text("input", stdin)
    for program, may_be_data in programs:
        texts = [os.fsdecode(files.peek(os.path.normpath(program), PEEK_BYTES).partition(b"\0")[0])]
        paths = os.path.join(cwd or "", program), program, "" if may_be_data else shutil.which(program) or ""
        texts += [_peek(path, PEEK_BYTES) for path in paths if os.path.isfile(path)][:1]
        for text in texts:
            if not may_be_data or text.startswith("#!"):
                _check_text(program, text)
