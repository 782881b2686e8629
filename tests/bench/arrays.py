# SPDX-License-Identifier: Apache-2.0
"""The parts of tests/bench/run that measure arrays: the cost of a short member, and a job with a million members."""
import json
import statistics
import subprocess
import time

import large
from arena import Arena
from verdict import HIGHER

SLOTS = 4  # as many as the processes that "load spawn" and xargs run at once
BLOCKED_SHARE = 10  # one member in so many waits for another


def timed(function, *arguments, **options):
    """Returns the seconds that a successful command took, and its output."""
    begun = time.monotonic()
    done = function(*arguments, **options)
    assert done.returncode == 0, done.stderr
    return time.monotonic() - begun, done.stdout.strip()


def array(table, quick):
    count = 2000 if quick else 20000
    rates = {"spawn": [], "xargs": [], "array": []}
    with Arena(workers=0) as arena:
        arena.worker("w1", SLOTS)
        arena.ready(1)
        for _ in range(4):
            rates["spawn"].append(arena.load("spawn", count)["rate"])
            rates["xargs"].append(
                count
                / timed(
                    subprocess.run,
                    ["xargs", "-n1", "-P%d" % SLOTS, "/bin/true"],
                    input="x\n" * count,
                    text=True,
                    capture_output=True,
                )[0]
            )
            rates["array"].append(
                count / timed(arena.zkq, "submit", "--wait", "--array=1-%d" % count, "/bin/true", seconds=600)[0]
            )
    # The first round warms up the server.
    spawn, xargs, members = (statistics.median(values[1:]) for values in rates.values())
    table.part("an array of %s x /bin/true on four slots, from submit to result" % format(count, ",d"))
    table.add("posix_spawn, four at a time", spawn, "/s")
    table.add("xargs -P4", xargs, "/s")
    table.add("members", members, "/s")
    table.ratio("members ÷ posix_spawn", members / spawn, HIGHER, 0.5)
    table.ratio("members ÷ xargs -P4", members / xargs, HIGHER)


def million(table, quick):
    count = 20000 if quick else 1000000
    blocked = count // BLOCKED_SHARE
    graph = [{"label": "first", "array": "1-%d" % (count - blocked)}, {"array": "1-%d" % blocked, "after": ["first"]}]
    lines = "".join(json.dumps({"argv": ["true"], "where": "nowhere", **stage}) + "\n" for stage in graph)
    with Arena() as arena:
        arena.configure(waiting_max=2 * count)
        accepted, job = timed(arena.zkq, "submit", "--array=1-%d" % count, "--where=nowhere", "true", seconds=600)
        cancelled, _ = timed(arena.zkq, "cancel", "--timeout=20m", job, seconds=1200)
        arena.result(job, 1200)
        timed(arena.zkq, "submit", "--file=-", text=lines, seconds=600)
        large.stop_dispatchers(arena)
        takeover = large.cold_start(arena)
    table.part("a job of %s members" % format(count, ",d"))
    table.add("an array is accepted after", accepted, "s")
    table.add("zkq cancel returns after", cancelled, "s")
    table.add("with a tenth of them blocked, a new leader has a task done after", takeover, "s", most=3)
