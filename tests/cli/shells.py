# SPDX-License-Identifier: Apache-2.0
"""Helpers for the tests of shell completion, shared by tests/cli/completion and tests/integration/cli."""
import os
import pty
import re
import select
import signal
import subprocess

SCRIPTS = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))) + "/etc/completion"
SECONDS = 12
# Each name must arrive unchanged. If the shell evaluates one of them, it creates the file "hacked".
AWKWARD = [
    "a b",
    "it's",
    'say "x" y',
    "$(touch hacked)",
    "`touch hacked`",
    "'; touch hacked; 'x",
    '"; touch hacked; "x',
    "$HOME",
    "!!x",
    "a;b|c&d>e",
    "k=v:w@h",
    "{a,b}",
    "#c ~",
    "é",
]
# The function "words" prints its arguments, so that a test sees the line as a program would receive it.
WORDS = r"""words() { printf '<<<'; printf '%s\037' "$@"; printf '>>>\n'; }"""
SHELLS = {
    "bash": (["bash", "--norc", "--noprofile", "-i"], ". %s/zkq.bash"),
    "zsh": (["zsh", "-f", "-i"], "bindkey -e; fpath=(%s $fpath); autoload -U compinit; compinit -u -D"),
}


def candidates(environment, *words, following=0):
    """Runs the program words[0] as the scripts do. Returns the action and {candidate: description}."""
    done = subprocess.run(
        [words[0], "--complete=%d" % following, *words[1:]],
        env=environment,
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
        timeout=SECONDS,
        check=False,
    )
    if done.returncode != 0 or done.stderr:
        raise AssertionError("%r: exit %d: %s" % (words, done.returncode, done.stderr))
    first, *lines = done.stdout.split("\n")
    return first.partition("\t")[0], dict(line.split("\t") for line in lines if line)


class Shell:
    """An interactive bash or zsh on a terminal, with zkq's completion loaded."""

    def __init__(self, name, environment, directory):
        command, load = SHELLS[name]
        self.screen = ""  # what the terminal showed for the last line
        self.pid, self.terminal = pty.fork()
        if self.pid == 0:
            try:
                os.chdir(directory)
                os.execvpe(
                    command[0],
                    command,
                    dict(
                        environment,
                        HOME=directory,
                        HISTFILE="/dev/null",
                        TERM="xterm",
                        INPUTRC="/dev/null",
                        LC_ALL="C.UTF-8",
                        COLUMNS="200",
                        LINES="200",
                    ),
                )
            finally:
                os._exit(127)
        self.enter("%s; %s; words" % (load % SCRIPTS, WORDS))

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        os.kill(self.pid, signal.SIGKILL)
        os.waitpid(self.pid, 0)
        os.close(self.terminal)

    def read_until(self, pattern):
        data = b""
        while not (found := re.search(pattern, data, re.S)):
            if not select.select([self.terminal], [], [], SECONDS)[0]:
                raise AssertionError("the shell does not respond; it showed %r" % data)
            data += os.read(self.terminal, 65536)
        self.screen = data.decode(errors="replace")
        return found

    def enter(self, keys):
        os.write(self.terminal, keys.encode() + b"\n")
        # Wait for the next prompt too, because the terminal itself interprets the keys that are typed before it.
        return self.read_until(rb"<<<([^<]*)\x1f>>>.*\x1b\[\?2004h")[1].decode().split("\x1f")

    def complete(self, keys):
        """Types keys, which include tabs, and returns the words of the resulting command line without running it."""
        return self.enter(keys + "\x01words ")
