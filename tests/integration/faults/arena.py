# SPDX-License-Identifier: Apache-2.0
"""The environment of a fault run: servers, daemons and clients that connect only through forwarders.

This module also writes the history of a run; see HISTORY in the README.
"""
import contextlib
import glob
import json
import os
import resource
import shutil
import signal
import struct
import subprocess
import threading
import time

from harness import diskimage, stories, zkserver
from harness.proxy import Forwarder
from harness.stories import Dispatcher, Store, Worker

DISPATCHERS = ("d1", "d2")
WORKERS = ("w1", "w2", "w3")
STORES = ("st1", "st2")  # on one directory
FREEZABLE_WORKER = "w2"  # its state directory is on a disk image if a planned fault needs that
ZONES = {"w1": "a", "w2": "b", "w3": "a"}
SLOTS = 5
TICK_MS = 200
SERVER_DISK = "192m"  # of the server with a small disk
WORKER_DISK = "64m"  # what is filled in a moment, and never by the output of all loud tasks
# The log of a server that comes back must have no hole: it gets what it missed, never a snapshot; and nothing is
# purged.
WHOLE_LOGS = (
    "-Dzookeeper.commitLogCount=1000000",
    "-Dzookeeper.snapshotSizeFactor=1",
    "-Dzookeeper.snapCount=1000000000",
    "-XX:TieredStopAtLevel=1",
)


class History:
    """Appends the lines of one run."""

    def __init__(self, path):
        self.file = open(path, "a", encoding="utf-8")  # pylint: disable=consider-using-with
        self.lock = threading.Lock()
        self.last = 0
        self.lines = []

    def number(self):
        with self.lock:
            self.last += 1
            return self.last

    def tell(self, who, op, event, n, **more):
        line = {
            "boottime": time.clock_gettime_ns(time.CLOCK_BOOTTIME),
            "walltime": time.time_ns(),
            "who": who,
            "op": op,
            "type": event,
            "n": n,
            **more,
        }
        with self.lock:
            self.lines.append(line)
            self.file.write(json.dumps(line) + "\n")
            self.file.flush()
        return line

    def close(self):
        self.file.close()


class LogWatch:
    """Sees what each server writes into its log, while it does: what a majority has written and acknowledged is
    committed, whatever becomes of it. Servers before 3.8.5 and 3.9.4 can cut committed transactions off when they come
    back."""

    def __init__(self, servers):
        self.servers = servers
        self.holders = {}  # (zxid, checksum): numbers of the servers that have had it
        self.at = {}  # file: how far it is read
        self.lock = threading.Lock()
        self.closing = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def _run(self):
        while not self.closing.wait(0.1):
            self.look()

    def stop(self):
        self.closing.set()
        self.thread.join()

    def look(self):
        with self.lock:
            for server in self.servers:
                for path in glob.glob(server.data + "/log.*"):
                    try:
                        self._read(server.number, path)
                    except OSError:
                        pass  # it is being removed

    def _read(self, number, path):
        with open(path, "rb") as file:
            file.seek(self.at.get(path, 16))
            data = file.read()
        at = 0
        while at + 12 <= len(data):
            checksum, size = struct.unpack_from(">qi", data, at)
            if size <= 0 or data[at + 12 + size : at + 13 + size] != b"B":
                break
            (zxid,) = struct.unpack_from(">q", data, at + 12 + 12)
            self.holders.setdefault((zxid, checksum), set()).add(number)
            at += 13 + size
        self.at[path] = self.at.get(path, 16) + at

    def forget(self):
        """What was written before now is not asked for any more."""
        self.look()
        with self.lock:
            self.holders.clear()

    def start_over(self):
        """The logs have been replaced."""
        with self.lock:
            self.at.clear()
        self.forget()

    def committed(self):
        """The zxids that a majority has written until now. Whoever compares them with a history reads that
        afterwards."""
        self.look()
        with self.lock:
            return {zxid for (zxid, _), holders in self.holders.items() if 2 * len(holders) > len(self.servers)}


class WiredEnsemble(zkserver.Ensemble):
    """Three servers that find each other, and are found by daemons, only through forwarders."""

    def __init__(self, folder):
        os.makedirs(folder)
        self.peers, self.links = {}, {}
        self.small_disk = self.watch = None
        self.lock = threading.Lock()
        super().__init__(3, TICK_MS, folder=folder, properties=WHOLE_LOGS)
        for server in self.servers:
            for peer in self.servers:
                if peer is not server:
                    self.peers[server.number, peer.number] = (
                        Forwarder(lambda peer=peer: (peer.address, peer.quorum_port), peer.address),
                        Forwarder(
                            lambda peer=peer: (peer.address, peer.election_port),
                            peer.address,
                            lambda server=server, peer=peer: [self.election_addresses(server, peer)],
                        ),
                    )

    def election_addresses(self, server, peer):
        """A server tells the peer it calls under which address it is called back: that must be the forwarder's, too."""
        return (
            ("%s:%d" % (server.address, server.election_port)).encode(),
            self.peers[peer.number, server.number][1].endpoint.encode(),
        )

    def peer_ports(self, server, peer):
        if server is peer:
            return super().peer_ports(server, peer)
        quorum, election = self.peers[server.number, peer.number]
        return quorum.port, election.port

    def start(self, seconds=60):
        last = self.servers[2]
        if mount(last.folder, SERVER_DISK):
            self.small_disk = last
            with open(os.path.join(last.folder, "myid"), "w", encoding="ascii") as file:
                file.write("%d\n" % last.number)
        super().start(seconds)
        self.watch = LogWatch(self.servers)

    def start_server(self, server):
        with self.lock:  # two faults may both want it back
            if not server.alive():
                super().start_server(server)

    def stop(self):
        if self.watch:
            self.watch.stop()
        self.halt()
        for forwarder in [one for pair in self.peers.values() for one in pair] + [
            one for link in self.links.values() for one in link
        ]:
            forwarder.stop()

    def restore(self):
        """The servers keep their newest epoch. With an older one, they would refuse the clients for half a minute."""
        lost = super().restore()
        for server, directory in zip(self.servers, lost):
            shutil.copy(directory + "/acceptedEpoch", server.data)
        self.watch.start_over()
        return lost

    def unmount(self):
        """When its logs are read."""
        if self.small_disk:
            subprocess.run(["umount", self.small_disk.folder], check=False)

    def link(self, name):
        """The forwarders of one daemon, to each of the servers."""
        if name not in self.links:
            self.links[name] = [
                Forwarder(lambda server=server: (server.address, server.port), server.address)
                for server in self.servers
            ]
        return self.links[name]

    def hosts(self, name):
        return ",".join(forwarder.endpoint for forwarder in self.link(name))

    def heal(self):
        """Every connection as if nothing had been, every server running."""
        for forwarder in [one for pair in self.peers.values() for one in pair] + [
            one for link in self.links.values() for one in link
        ]:
            forwarder.forward()
        for server in self.servers:
            if server.alive() and server.paused:
                self.resume_server(server)
            elif not server.alive():
                self.start_server(server)


def mount(folder, size):
    """A small disk at folder; whether that is possible here."""
    return (
        subprocess.run(
            ["mount", "-t", "tmpfs", "-o", "size=" + size, "none", folder], capture_output=True, check=False
        ).returncode
        == 0
    )


def children(pid):
    """All descendants of a process."""
    found = []
    for path in glob.glob("/proc/%d/task/*/children" % pid):
        try:
            with open(path, encoding="ascii") as file:
                found += [int(word) for word in file.read().split()]
        except OSError:
            pass
    return found + [one for child in found for one in children(child)]


def listening_port(pid):
    """Returns the TCP port on which the process listens, or 1, where nothing does."""
    sockets = set()
    for path in glob.glob("/proc/%d/fd/*" % pid):
        with contextlib.suppress(OSError):
            sockets.add(os.readlink(path))
    with open("/proc/net/tcp", encoding="ascii") as file:
        rows = map(str.split, file)
        return next(
            (int(row[1].partition(":")[2], 16) for row in rows if row[3] == "0A" and "socket:[%s]" % row[9] in sockets),
            1,
        )


def preload():
    """faketime's library, or None."""
    return next(iter(glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")), None)


class Arena(stories.Cluster):
    """The daemons of one run, under a root of their own."""

    def __init__(self, ensemble, seed, folder, needs=()):
        """needs: what the planned faults need: "clock", "disk", "image"."""
        super().__init__(ensemble=ensemble, root="/run-%d" % seed, folder=folder, short_timeouts=True)
        self.needs = needs
        self.history = History(folder + "/history.jsonl")
        self.ledger = folder + "/ledger"
        self.environment["ZKQ_ZK"] = ensemble.hosts("cli")
        self.now = {}  # name: the daemon that bears it
        self.boots = {}  # worker: file with another boot id
        self.lock = threading.RLock()
        self.mounted = []
        self.freezable = None  # mount point of the disk image
        self.ended = False
        # Clients and workers reach each store through one of these.
        self.store_links = {
            name: Forwarder(lambda name=name: ("127.0.0.1", listening_port(self.now[name].pid))) for name in STORES
        }

    # ---- daemons ----

    def clock_file(self, name):
        return "%s/clock-%s" % (self.folder, name)

    def daemon_environment(self, name):
        if "clock" not in self.needs or not preload():
            return self.environment
        with open(self.clock_file(name), "w", encoding="ascii") as file:
            file.write("+0\n")
        return dict(
            self.environment,
            LD_PRELOAD=preload(),
            FAKETIME_TIMESTAMP_FILE=self.clock_file(name),
            FAKETIME_NO_CACHE="1",
            FAKETIME_DONT_FAKE_MONOTONIC="1",
            ASAN_OPTIONS=self.environment["ASAN_OPTIONS"] + ":verify_asan_link_order=0",
        )

    def command(self, name):
        common = [
            "--zk=" + self.ensemble.hosts(name),
            "--root=" + self.root,
            "--session-timeout=%gs" % self.session_s,
            "-v",
        ]
        if name in STORES:
            return (
                self.program("zkq-store")
                + common
                + [
                    "--open",
                    "--directory=%s/state-store" % self.folder,
                    "--http-address=127.0.0.1:0",
                    "--announce-address=" + self.store_links[name].endpoint,
                ]
            )
        common.append("--name=" + name)
        if name in DISPATCHERS:
            return self.program("zkq-dispatcher") + common + ["--open"]
        return (
            self.program("zkq-worker")
            + common
            + [
                "--slots=%d" % SLOTS,
                "--resource=licence(2)",
                "--label=zone=" + ZONES[name],
                "--lost-after=%gs" % self.lost_after_s,
                "--state-dir=%s/state-%s" % (self.folder, name),
                "--work-dir=%s/work-%s" % (self.folder, name),
            ]
            + stories.USER
        )

    def before(self, name):
        """A machine that has started anew has another boot id; only its worker sees it."""
        if name not in self.boots:
            return []
        # systemd-nspawn covers the boot id with a deleted file, on which nothing can be mounted.
        return [
            "unshare",
            "-m",
            "sh",
            "-c",
            'umount "$0" 2>/dev/null; mount --bind "$1" "$0" && shift && exec "$@"',
            "/proc/sys/kernel/random/boot_id",
            self.boots[name],
        ]

    def start(self, name):
        """Starts the daemon of that name unless it runs."""
        with self.lock:
            if name in self.now and self.now[name].alive() or self.ended:
                return
            kind = Store if name in STORES else Dispatcher
            if name in WORKERS:
                kind = Worker
                for folder in ("work-", "state-"):
                    os.makedirs(self.folder + "/" + folder + name, exist_ok=True)
                state = "%s/state-%s" % (self.folder, name)
                if (
                    "disk" in self.needs
                    and name == WORKERS[-1]
                    and state not in self.mounted
                    and mount(state, WORKER_DISK)
                ):
                    self.mounted.append(state)
                if "image" in self.needs and name == FREEZABLE_WORKER and not self.freezable and diskimage.mount(state):
                    self.mounted.append(state)
                    self.freezable = state
            daemon = kind(name, self.before(name) + self.command(name), self.daemon_environment(name), self.folder)
            self.now[name] = daemon
            self.daemons.append(daemon)

    def start_all(self):
        for name in DISPATCHERS + WORKERS + STORES:
            self.start(name)

    def kill(self, name, number=signal.SIGKILL):
        """Ends the daemon of that name; the exit code, or None when it goes on."""
        with self.lock:
            daemon = self.now[name]
        daemon.expected = True
        if number == signal.SIGKILL:
            daemon.kill()
        elif daemon.alive():
            daemon.signal(number)
        try:
            return daemon.process.wait(10)
        except subprocess.TimeoutExpired:
            return None

    def fell(self):
        """The daemons that ended though nobody asked them to."""
        return [
            "%s ended by itself with %d" % (daemon.name, daemon.process.returncode)
            for daemon in self.daemons
            if not daemon.expected and not daemon.alive()
        ]

    def leader_name(self):
        leader = self.leader()
        return leader.name if leader else None

    def unmount(self):
        for folder in self.mounted:
            subprocess.run(["umount", folder], check=False)
        self.mounted = []

    def stop(self):
        self.ended = True
        if self.freezable:
            diskimage.thaw(self.freezable)
            self.freezable = None
        super().stop()
        for link in self.store_links.values():
            link.stop()
        self.unmount()
        self.history.close()


def limit_files(pid, more):
    """Lets a process open so many files more than it has, None: as many as before; what was its limit."""
    soft, hard = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    highest = max(int(fd) for fd in os.listdir("/proc/%d/fd" % pid))
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (highest + 1 + more, hard))
    return soft, hard
