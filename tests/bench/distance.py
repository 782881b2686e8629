#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the same work with and without network delay. A proxy on loopback adds the delay, and no limit on bandwidth.

Run it in a private cluster, of which it uses only ZooKeeper:  BUILD/zkq dev -- tests/bench/distance.py

    laptop      50 ms between the client and zkq web
    store       20 ms between all processes and zkq-store
    bucket      20 ms between zkq-store and an imitated S3 bucket
    zookeeper   5 ms between all processes and ZooKeeper, as with servers in three zones

The columns after the times without and with the delay are:

    added       their difference, divided by the delay. It needs an idle machine.
    chain       the longest series of round trips in the proxy of which each began after the previous one had ended.
                It is an upper bound for the round trips that the work has waited for, even on a busy machine, and
                approaches their number as --delay-ms grows.
    MiB         the peak memory of the largest client process, as GNU time reports it

Every result is checked. For the link "zookeeper", the row "start" counts the round trips from the submission of a task
to its start, for a client that is already connected. The rows "tree-..." move 8,000 files of 10 kB, and have goals for
the chain with --links store --delay-ms=200.
"""
import argparse
import asyncio
import collections
import contextlib
import math
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
import types

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "integration"))
from harness import imitatedbucket
from harness.zkserver import wait_until

DELAYS_MS = {"laptop": 50, "store": 20, "bucket": 20, "zookeeper": 5}
READ_BYTES = 1 << 20
READS_QUEUED_MAX = 64
TIMEOUT_S = 3600
START_ROUND_TRIPS_GOAL = 5  # the submission, the leader's listing, the assignment, the worker's listing and its read
START_DELAY_S = 0.5  # so long that all other work takes less than one round trip
# 8,000 files of 10 kB
MAKE_TREE = "rm -rf tree copy; mkdir tree; head -c 80000000 /dev/urandom | split -a3 -b 10000 - tree/f"

# prepare runs before each measurement of command. A row that reads the last job names the row that submits it.
Row = collections.namedtuple("Row", "command prepare source", defaults=("", None))
ROWS = {
    "status": Row("zkq status"),
    "run": Row("zkq run -q -- true"),
    "array": Row("test $(zkq run -q --array 1-$N -- echo {} | wc -l) = $N"),
    "output": Row("test $(zkq run -q --array 1-$N -- seq 5000 | wc -l) = $((N * 5000))"),
    "logs": Row("test $(zkq logs --no-header last | wc -l) = $((N * 5000))", source="output"),
    "convert": Row(
        "ls in/* | zkq run -q --each - --send {} --return 'out/{/}' -- install -D {} out/{/}" " && diff -r in out",
        "rm -rf in out; mkdir in; head -c ${N}0000 /dev/urandom | split -a4 -b 10000 - in/f",
    ),
    "get": Row("zkq get -q --directory=got last && diff -r in got/out", "rm -rf got", "convert"),
    "archive": Row(
        'curl -fsS --oauth2-bearer "$ZKQ_AUTH" "$WEB/v1/tasks/$(cat id)/files"' " | tar -xC got && diff -r in got/out",
        "rm -rf got; mkdir got; zkq status --no-header -o id last >id",
        "convert",
    ),
    "files": Row("$PYTHON files.py $(cat id)", "zkq status --no-header -o id last >id", "convert"),
    "map": Row("$PYTHON map.py"),
    "make": Row("zkq submit -q -w --array 1-$N --return 'p{}' --shell 'head -c 10000 /dev/urandom >p{}'"),
    "gather": Row("test $(zkq run -q gather.yaml) = ${N}0000"),
    "send": Row("zkq run -q --send big -- true", "head -c 64M /dev/urandom >big"),
    "return": Row("zkq run -q --return made --shell 'head -c 64M /dev/urandom >made'", "rm -f made"),
    "tree-send": Row("zkq run -q --send tree -- diff -r tree $PWD/tree", MAKE_TREE),
    "tree-again": Row("zkq run -q --send tree -- true", source="tree-send"),
    "tree-return": Row("zkq run -q --return copy -- cp -r $PWD/tree copy && diff -r tree copy", MAKE_TREE),
}
# The longest chain on the link "store", if the delay is so long that the work takes little time in comparison.
CHAIN_GOALS, GOAL_DELAY_MS = {"tree-send": 110, "tree-again": 45, "tree-return": 110}, 200
SCRIPTS = {
    # Its first stage is the row "make", which shows what the slots spend on their own uploads.
    "gather.yaml": """
stages:
  make: {array: 1-MEMBERS, shell: "head -c 10000 /dev/urandom >p{}", return: "p{}"}
  sum: {receive: make, shell: cat p* | wc -c}
""",
    "files.py": """
import pathlib, sys, zkq
expected = {"out/" + path.name: path.read_bytes() for path in pathlib.Path("in").iterdir()}
assert zkq.Client().task(sys.argv[1]).files() == expected
""",
    "start.py": """
import pathlib, time, zkq
client, times = zkq.Client(), []
for _ in range(4):  # the first task also registers its class
    time.sleep(2)  # the requests that follow the end of the previous task are over
    began = time.time()
    times.append(float(client.submit(["date", "+%s.%N"]).output()) - began)
pathlib.Path("seconds").write_text(str(min(times)))
""",
    "map.py": """
import os, zkq
with zkq.Executor() as executor:
    assert sum(map(len, executor.map(os.urandom, [10000] * MEMBERS))) == 10000 * MEMBERS
""",
}


class Link:
    """Forwards connections, and delays each direction by half of round_trip_s."""

    def __init__(self):
        self.round_trip_s = 0
        self.chain = 0  # a logical clock, which a request carries to the server, and its reply back
        self.connections = set()  # the event loop has only weak references to its tasks
        self.loop = asyncio.new_event_loop()
        self.loop.set_exception_handler(lambda *_: None)
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def listen(self, port):
        """Returns a new port that leads to this one."""
        start = asyncio.start_server(lambda *near: self.serve(port, *near), "127.0.0.1", 0, limit=READ_BYTES)
        return asyncio.run_coroutine_threadsafe(start, self.loop).result().sockets[0].getsockname()[1]

    async def serve(self, port, reader, writer):
        self.connections.add(asyncio.current_task())
        server = types.SimpleNamespace(chain=self.chain + 1)
        await asyncio.sleep(self.round_trip_s)  # the TCP handshake
        self.chain = max(self.chain, server.chain)
        with contextlib.closing(writer), contextlib.suppress(OSError):
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port, limit=READ_BYTES)
            await asyncio.gather(
                self.forward(reader, far_writer, self, server), self.forward(far_reader, writer, server, self)
            )
        self.connections.remove(asyncio.current_task())

    async def forward(self, reader, writer, sender, receiver):
        """Copies one direction. sender and receiver have the logical clocks, to which it adds half a round trip."""
        queue = asyncio.Queue(READS_QUEUED_MAX)

        async def receive():
            while data := await reader.read(READ_BYTES):
                await queue.put((self.loop.time() + self.round_trip_s / 2, sender.chain + 0.5, data))
            await queue.put(None)

        async def deliver():
            while item := await queue.get():
                due, chain, data = item
                await asyncio.sleep(due - self.loop.time())
                receiver.chain = max(receiver.chain, chain)
                writer.write(data)
                await writer.drain()

        with contextlib.closing(writer), contextlib.suppress(OSError):
            await asyncio.gather(deliver(), receive())


def find_free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def is_listening(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


class Site:
    """A cluster with four slots in the directory top, in which the link with this name can be delayed."""

    def __init__(self, name, members, top, stack):
        self.name, self.top, self.stack, self.link = name, top, stack, Link()
        self.environment = dict(
            os.environ,
            N=str(members),
            PYTHON=sys.executable,
            ZKQ_CONFIG=top + "/zkq.conf",
            ZKQ_LAST=top + "/last",
            ZKQ_ROOT="/distance-%d-%s" % (os.getpid(), name),
            ZKQ_ZK=self.route("zookeeper", int(os.environ["ZKQ_ZK"].split(":")[1])),
            **imitatedbucket.VARIABLES,
        )
        os.chmod(top, 0o755)
        os.mkdir(top + "/work")
        for script, text in SCRIPTS.items():
            with open("%s/work/%s" % (top, script), "w", encoding="ascii") as file:
                file.write(text.replace("MEMBERS", str(members)))
        self.start_daemons()
        if name == "laptop":
            del self.environment["ZKQ_ZK"]
            self.environment["ZKQ_URL"] = self.environment["WEB"]

    def route(self, name, port):
        """Returns the address of a server that is at the end of the link with this name."""
        return "127.0.0.1:%d" % (self.link.listen(port) if name == self.name else port)

    def start(self, command):
        with open(self.top + "/log", "ab") as log:
            daemon = subprocess.Popen("exec " + command, shell=True, env=self.environment, stdout=log, stderr=log)
        self.stack.callback(daemon.wait)
        self.stack.callback(daemon.terminate)

    def start_backend(self):
        """Returns the option of zkq-store."""
        if self.name != "bucket":
            return "--directory=%s/store" % self.top
        bucket = self.stack.enter_context(imitatedbucket.Bucket())
        bucket.page_size = 1000
        return "--bucket=http://%s/bucket" % self.route("bucket", bucket.server_port)

    def start_daemons(self):
        store, web = find_free_port(), find_free_port()
        self.run("touch $ZKQ_CONFIG; zkq admin init")
        self.start("zkq-dispatcher")
        self.start(
            "zkq-store %s --http-address=127.0.0.1:%d --announce-address=%s"
            % (self.start_backend(), store, self.route("store", store))
        )
        self.start(
            "zkq-worker --user=$(id -un) --slots=4 --state-dir=%s/worker --http-address=127.0.0.1:%d"
            % (self.top, find_free_port())
        )
        self.start("zkq web --http-address=127.0.0.1:%d" % web)
        wait_until(lambda: is_listening(store) and is_listening(web), 60, "the servers listen")
        self.environment["WEB"] = "http://" + self.route("laptop", web)
        self.run("timeout 60 zkq ping --wait && zkq submit -q -w --array 1-1000 -- true")  # warms up the JVM

    def run(self, command):
        """Returns the seconds and the peak memory in MiB."""
        began = time.monotonic()
        done = subprocess.run(
            ["time", "-f%M", "sh", "-c", command],
            cwd=self.top + "/work",
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        if done.returncode:
            sys.exit("%s: %s" % (command, done.stderr[-2000:]))
        return time.monotonic() - began, int(done.stderr.split()[-1]) / 1024

    def measure(self, row, delay_s):
        """Returns the seconds, the peak memory in MiB, and the chain."""
        self.link.round_trip_s = 0
        self.run(row.prepare)
        self.link.round_trip_s = delay_s
        chain = self.link.chain
        return *self.run(row.command), self.link.chain - chain

    def count_start_round_trips(self):
        self.link.round_trip_s = START_DELAY_S
        self.run("$PYTHON start.py")
        with open(os.path.join(self.top, "work", "seconds"), encoding="ascii") as file:
            return math.floor(float(file.read()) / START_DELAY_S)


def print_table(site, options):
    names, delay_ms = options.rows, options.delay_ms or DELAYS_MS[site.name]
    print("%-20s  near, s   far, s    added    chain      MiB" % ("%s, %d ms" % (site.name, delay_ms)))
    sources = [row.source for name, row in ROWS.items() if name in names]
    for name, row in ROWS.items():
        if name in names:
            near_s = math.nan if options.far_only else site.measure(row, 0)[0]
            far_s, mebibytes, chain = site.measure(row, delay_ms / 1000)
            added = (far_s - near_s) * 1000 / delay_ms
            goal = CHAIN_GOALS.get(name) if site.name == "store" and delay_ms >= GOAL_DELAY_MS else None
            verdict = "  ≤ %d%s" % (goal, "  MISSED" if chain > goal else "") if goal else ""
            figures = name, near_s, far_s, added, chain, mebibytes, verdict
            print("  %-18s%9.2f%9.2f%9.0f%9.0f%9.1f%s" % figures, flush=True)
        elif name in sources:
            site.measure(row, 0)
    if "start" in names and site.name == "zookeeper":
        count = site.count_start_round_trips()
        missed = "  MISSED" if count > START_ROUND_TRIPS_GOAL else ""
        print("  %-45s%9d  ≤ %d%s" % ("start", count, START_ROUND_TRIPS_GOAL, missed))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--links", nargs="+", choices=DELAYS_MS, default=DELAYS_MS, metavar="LINK")
    rows = [*ROWS, "start"]
    parser.add_argument("--rows", nargs="+", choices=rows, default=rows, metavar="ROW", help=", ".join(rows))
    parser.add_argument("--members", type=int, default=200)
    parser.add_argument("--delay-ms", type=int, help="the round-trip time of every link")
    parser.add_argument("--far-only", action="store_true", help="omit the runs without delay")
    options = parser.parse_args()
    if "ZKQ_ZK" not in os.environ:
        parser.error("ZKQ_ZK is not set; run this script with 'zkq dev --'")
    for name in options.links:
        with tempfile.TemporaryDirectory(prefix="zkq-distance-") as top, contextlib.ExitStack() as stack:
            print_table(Site(name, options.members, top, stack), options)


if __name__ == "__main__":
    main()
