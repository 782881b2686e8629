# SPDX-License-Identifier: Apache-2.0
"""The part of tests/bench/run that sends one large file from the client through zkq-store to a task."""
import concurrent.futures
import contextlib
import os
import re
import shutil
import socket
import subprocess
import time

import stories
from arena import Arena, family
from verdict import LOWER

ROUNDS = 3
NGINX = shutil.which("nginx", path=os.environ["PATH"] + ":/usr/sbin")
NGINX_CONF = """daemon off; master_process off; pid nginx.pid; error_log stderr;
events {}
http { access_log off; sendfile on; server { listen 127.0.0.1:%d; root .; } }
"""


@contextlib.contextmanager
def run_nginx(arena):
    """Serves the directory of the arena, and yields its URL."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    with open(arena.folder + "/nginx.conf", "w", encoding="ascii") as file:
        file.write(NGINX_CONF % port)
    with subprocess.Popen([NGINX, "-p", arena.folder, "-c", "nginx.conf"]) as server:
        try:
            arena.wait(lambda: os.path.exists(arena.folder + "/nginx.pid"), 30, "nginx has started")
            yield "http://127.0.0.1:%d" % port
        finally:
            server.terminate()


def record_peaks(pids, peaks):
    """Raises the peak resident size in MB, by process name, for these processes and their descendants."""
    for pid in pids:
        with contextlib.suppress(OSError, TypeError):       # a process may exit at any time
            for member in {pid, *family(pid)}:
                with open("/proc/%d/status" % member, encoding="utf-8") as file:
                    status = file.read()
                name = status.split()[1]
                peaks[name] = max(peaks.get(name, 0), int(re.search(r"VmHWM:\s*(\d+)", status)[1]) / 1000)


def measure(arena, peaks, *command):
    """Returns the seconds that the command takes. The writes of earlier commands are completed first."""
    os.sync()
    began = time.monotonic()
    with subprocess.Popen(command, cwd=arena.folder, env=arena.environment, stdin=subprocess.DEVNULL,
                          stdout=subprocess.DEVNULL) as process, concurrent.futures.ThreadPoolExecutor() as pool:
        ended = pool.submit(process.wait)
        while concurrent.futures.wait([ended], 0.2).not_done:
            record_peaks([process.pid] + [daemon.pid for daemon in arena.daemons], peaks)
    assert process.returncode == 0, command
    return time.monotonic() - began


def run_round(arena, url, mebibytes, peaks):
    with open(arena.folder + "/data", "wb") as file:
        for _ in range(mebibytes):
            file.write(os.urandom(1 << 20))
    send = (stories.OPTIONS.build + "/zkq", "run", "-q", "--send=data", "--shell", "test $(stat -c %%s data) = %d" % (mebibytes << 20))
    seconds = {"curl from nginx": measure(arena, {}, "curl", "-fsS", "--noproxy", "*", "-o", "copy", url + "/data"),
               "sha256sum": measure(arena, {}, "sha256sum", "data"),
               "zkq run --send": measure(arena, peaks, *send),
               "the same again": measure(arena, peaks, *send)}
    os.remove(arena.folder + "/copy")
    return seconds


def transfer(table, quick):
    mebibytes, peaks = 128 if quick else 2048, {}
    table.part("transfer: %d MiB of random bytes from the client to a task" % mebibytes)
    if not NGINX:
        table.text("skipped", ["needs the package nginx"])
        return
    with Arena() as arena, run_nginx(arena) as url:
        arena.store()
        rounds = {number: run_round(arena, url, mebibytes, peaks) for number in range(1, ROUNDS + 1)}
    table.steps("round", rounds)
    for what in rounds[1]:
        table.add(what, {number: row[what] for number, row in rounds.items()}, "s")
    table.ratio("zkq ÷ (curl + 3 x sha256sum)", {
        number: row["zkq run --send"] / (row["curl from nginx"] + 3 * row["sha256sum"]) for number, row in rounds.items()}, LOWER, 1)
    table.note("peak resident size, MB", **peaks)
