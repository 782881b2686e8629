# SPDX-License-Identifier: Apache-2.0
"""Helpers for table-like tests of the zkq command, shared by tests/cli/commands and tests/integration/cli.

A mismatch does not raise an exception. It is appended to "failures", so that one run reports all mismatches.
"""
import os
import pty
import re
import subprocess
import sys

import schema

SOURCE = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
with open(SOURCE + "/include/zkq.h", encoding="utf-8") as header:
    ERRORS = dict(re.findall(r"\bZKQ_(E[A-Z]+) = (-\d+)", header.read()))

EXIT_UNUSED = 99  # See inject.c.

failures = []
checks = 0


def program(build, name):
    """Returns the path of a program, bypassing libtool's slow wrapper script."""
    direct = os.path.join(build, os.path.dirname(name), ".libs", os.path.basename(name))
    return os.path.abspath(direct if os.access(direct, os.X_OK) else os.path.join(build, name))


def environment(build, inherited):
    """Returns a minimal environment. Only PATH and the sanitizer options are inherited."""
    kept = {name: value for name, value in inherited.items() if name.startswith(("ASAN_", "LSAN_", "UBSAN_"))}
    return dict(
        kept,
        PATH=inherited["PATH"],
        LD_LIBRARY_PATH=os.path.abspath(build + "/.libs"),
        TZ="UTC",
        HOME="/",
        ZKQ_CONFIG="/dev/null",
    )


def execute(build, arguments, env, inject="", stdin="", redirect="", columns=0, until="", **more):
    """Runs zkq and returns a CompletedProcess.

    inject: failures such as "task.submit.each=EFULL from=3"; see inject.c. stdin: text, bytes, or a file. redirect:
    shell redirections. columns: run on a terminal of this width; stdin is typed, and stdout holds all that was shown.
    until: kill the command when the terminal shows this text.
    """
    command = [program(build, "tests/cli/zkq_inject" if inject else "zkq"), *arguments]
    if inject:
        env = dict(env, ZKQ_INJECT=re.sub("E[A-Z]+", lambda name: ERRORS[name[0]], inject))
    if redirect:
        command = ["sh", "-c", 'exec "$@" ' + redirect, "sh", *command]
    if columns:
        return on_terminal(command, dict(env, COLUMNS=str(columns), TERM="xterm"), until.encode(), stdin.encode())
    stdin = stdin.encode() if isinstance(stdin, str) else stdin
    if isinstance(stdin, bytes) and 0 < len(stdin) <= 4096:  # Already in the pipe when the command starts.
        reader, writer = os.pipe()
        os.write(writer, stdin)
        os.close(writer)
        with open(reader, "rb") as pipe:
            return run_to_end(command, env, pipe, more)
    return run_to_end(command, env, stdin or subprocess.DEVNULL, more)


def run_to_end(command, env, stdin, more):
    more = {"input" if isinstance(stdin, bytes) else "stdin": stdin, "stdout": subprocess.PIPE, **more}
    done = subprocess.run(command, stderr=subprocess.PIPE, env=env, timeout=120, check=False, **more)
    done.stdout = done.stdout or b""
    if done.returncode == EXIT_UNUSED and "ZKQ_INJECT" in env:
        failures.append("%s: %r" % (" ".join(command), done.stderr))
    return done


def on_terminal(command, env, until, typed):
    master, slave = pty.openpty()
    os.write(master, typed)
    shown = b""
    with subprocess.Popen(command, stdin=slave, stdout=slave, stderr=slave, env=env) as process:
        os.close(slave)
        try:
            while part := os.read(master, 65536):
                shown += part
                if until and until in shown:
                    process.kill()
        except OSError:  # Linux reports the end of a terminal as EIO.
            pass
    os.close(master)
    return subprocess.CompletedProcess(command, process.returncode, shown, b"")


def expect(title, done, code=0, out=None, err=None, out_has=(), err_has=()):
    """Checks the exit code and the output. out and err are complete texts; out_has and err_has are substrings."""
    global checks
    checks += 1
    stdout, stderr = done.stdout.decode("utf-8", "replace"), done.stderr.decode("utf-8", "replace")
    wrong = [] if done.returncode == code else ["exit %d instead of %d" % (done.returncode, code)]
    for name, text, whole, parts in (("stdout", stdout, out, out_has), ("stderr", stderr, err, err_has)):
        if whole is not None and text != whole:
            wrong.append("%s is not %r" % (name, whole[:2000]))
        wrong += [
            "%s has no %r" % (name, part) for part in ([parts] if isinstance(parts, str) else parts) if part not in text
        ]
    wrong += schema.output_problems(stdout)
    if "Sanitizer" in stderr or "runtime error:" in stderr:
        wrong.append("a sanitizer reported an error")
    if wrong:
        failures.append(
            "line %d: %s: %s\nstdout: %r\nstderr: %r"
            % (sys._getframe(1).f_lineno, title, "; ".join(wrong), stdout[:2000], stderr[:2000])
        )


def table(run, rows):
    """Each row holds arguments, an exit code, a substring of stderr, and optionally keyword arguments for run()."""
    for arguments, code, err, *more in rows:
        expect(" ".join(arguments), run(arguments, **(more[0] if more else {})), code, err_has=err)
