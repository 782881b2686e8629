#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Starts one or three ZooKeeper servers from the system's package on free loopback ports.

Tests use the class Ensemble. The file is also a command:

    zkserver.py run [-n 1|3] [--tick MS] [-- COMMAND...]

prints the connect string on one line and runs until standard input is closed. With COMMAND, it runs the command with
ZKQ_ZK set and exits with the command's status. It exits with 77 if Java or ZooKeeper is missing.

    zkserver.py fetch DIRECTORY [--suite NAME]

downloads the ZooKeeper of a Debian release (default: trixie) into DIRECTORY unless it is already there, and exits with
77 without a network.
If ZKQ_TEST_ZOOKEEPER names such a directory, all users of this module run that version instead of the system's.
"""
import argparse
import contextlib
import glob
import os
import random
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

if __name__ == "__main__":
    sys.path[0] = os.path.dirname(sys.path[0])  # the imports below start at tests/integration

from harness import txnlog

SKIP = 77
TICK_MS = 200  # of the shared server and of most private ones
PATIENCE = 4  # a busy machine is so much slower
JAVA = "/usr/share/java"
APT_SOURCE = "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian %s main\n"
NO_FSYNC = "-Dzookeeper.forceSync=no"
# Must exceed the largest transaction. Otherwise ZooKeeper 3.9 can overwrite a byte of that transaction with padding
# when it logs several at once, and the log then fails its checksum.
PRE_ALLOC_KB = 4096
MAIN = "org.apache.zookeeper.server.quorum.QuorumPeerMain"


def jars(folder):
    """The class path of the ZooKeeper in a folder. Its own parts go first: it names others by the system's paths."""
    jute = glob.glob(glob.escape(folder) + "/zookeeper-jute.jar")  # part of zookeeper.jar before 3.5
    return [
        *jute,
        "%s/zookeeper.jar" % folder,
        JAVA + "/slf4j-api.jar",
        JAVA + "/slf4j-log4j12.jar",
        JAVA + "/log4j-1.2.jar",
    ]


JARS = jars(os.environ.get("ZKQ_TEST_ZOOKEEPER", JAVA))


def fetch(folder, suite):
    """Downloads the ZooKeeper of a Debian release, without its dependencies. Returns an exit status."""
    if os.path.exists(folder + "/zookeeper.jar"):
        return 0
    with tempfile.TemporaryDirectory(prefix="zkq-apt-") as work:
        os.makedirs(work + "/lists/partial")
        with open(work + "/sources.list", "w", encoding="ascii") as file:
            file.write(APT_SOURCE % suite)
        options = [
            "-o",
            "Dir::Etc::SourceList=%s/sources.list" % work,
            "-o",
            "Dir::Etc::SourceParts=/dev/null",
            "-o",
            "Dir::State::Lists=%s/lists" % work,
            "-o",
            "Dir::Cache=%s" % work,
            "-o",
            "APT::Sandbox::User=root",
            "-qq",
        ]
        for command in (["update"], ["download", "libzookeeper-java/" + suite]):
            if subprocess.call(["apt-get", *options, *command], cwd=work):
                return SKIP
        subprocess.run(["dpkg", "-x", *glob.glob(work + "/*.deb"), work + "/unpacked"], check=True)
        os.makedirs(os.path.dirname(os.path.abspath(folder)), exist_ok=True)
        shutil.move(work + "/unpacked" + JAVA, folder)
    return 0


def missing():
    """What is absent on this machine, or None."""
    if not shutil.which("java"):
        return "java"
    for jar in JARS:
        if not os.path.exists(jar):
            return jar
    return None


def skip_unless_present():
    what = missing()
    if what:
        print("skipped: %s is missing (apt-get install zookeeper libzookeeper-java default-jre-headless)" % what)
        sys.exit(SKIP)


def wait_until(condition, seconds, what):
    """Polls condition() until it is true and returns what it gave; TimeoutError when it hangs. seconds: what a quiet
    machine needs at most; no promise is held to it."""
    seconds *= PATIENCE
    deadline = time.monotonic() + seconds
    pause = 0.01
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() >= deadline:
            raise TimeoutError("not within %g s: %s" % (seconds, what))
        select.select([], [], [], pause)
        pause = min(pause * 1.5, 0.2)


def suspend(pid):
    """Sends SIGSTOP, and waits until all threads have stopped. On a busy machine, they can serve more requests
    first."""

    def is_stopped(path):
        try:
            with open(path, "rb") as file:
                return file.read().rpartition(b")")[2].split()[0] in (b"T", b"Z", b"X")
        except (FileNotFoundError, ProcessLookupError):
            return True

    os.kill(pid, signal.SIGSTOP)
    wait_until(
        lambda: all(map(is_stopped, glob.glob("/proc/%d/task/*/stat" % pid))), 30, "process %d has stopped" % pid
    )


_port_reservations = []  # sockets that stay open until this process exits


def free_port(address):
    """Returns an unused port, and reserves it until this process exits.

    A server does not hold its ports before it starts or while it is down. The port is therefore below the range that
    the kernel assigns to outgoing connections, and other tests skip it because an abstract socket of its name exists.
    """
    with open("/proc/sys/net/ipv4/ip_local_port_range", encoding="ascii") as file:
        first = int(file.read().split()[0])
    while True:
        port = random.randrange(min(10000, first // 2), first)
        reservation = socket.socket(socket.AF_UNIX)
        try:
            reservation.bind("\0zkq-test-port-%d" % port)
            with socket.socket() as probe:
                probe.bind((address, port))
        except OSError:
            reservation.close()
            continue
        _port_reservations.append(reservation)
        return port


class Server:
    """One server: its directory, ports and process."""

    def __init__(self, number, folder, address):
        self.number = number
        self.folder = folder
        self.address = address
        self.process = None
        self.paused = False
        self.jars = JARS
        self.settings = []  # additional lines of zoo.cfg
        self.tls = None  # if the port accepts only TLS, the ssl.SSLContext with which to connect
        os.makedirs(folder)
        with open(os.path.join(folder, "myid"), "w", encoding="ascii") as file:
            file.write("%d\n" % number)
        self.draw_ports()

    def draw_ports(self):
        self.port = free_port(self.address)
        self.quorum_port = free_port(self.address)
        self.election_port = free_port(self.address)

    @property
    def pid(self):
        return self.process.pid if self.process else None

    @property
    def endpoint(self):
        return "%s:%d" % (self.address, self.port)

    @property
    def data(self):
        """Where its transaction logs lie."""
        return os.path.join(self.folder, "version-2")

    def ask(self, word, timeout=2.0):
        """The answer to a four-letter word, or None when there is none."""
        try:
            link = socket.create_connection((self.address, self.port), timeout)
            with self.tls.wrap_socket(link) if self.tls else link as link:
                link.settimeout(timeout)
                link.sendall(word.encode())
                parts = []
                while True:
                    part = link.recv(65536)
                    if not part:
                        break
                    parts.append(part)
        except OSError:
            return None
        return b"".join(parts).decode("utf-8", "replace")

    def mode(self):
        """ "leader", "follower", "standalone", or None while it does not serve."""
        for line in (self.ask("srvr") or "").splitlines():
            if line.startswith("Mode: "):
                return line[6:].strip()
        return None

    def counters(self):
        """What mntr says: a dictionary, numbers as numbers."""
        values = {}
        for line in (self.ask("mntr", 60.0) or "").splitlines():
            name, tab, text = line.partition("\t")
            if not tab:
                continue
            try:
                values[name] = float(text) if "." in text else int(text)
            except ValueError:
                values[name] = text
        return values

    def alive(self):
        return self.process is not None and self.process.poll() is None


class Ensemble:
    """A private ensemble. Use as a context manager, or call start() and stop()."""

    init_limit, sync_limit = 20, 4  # in ticks
    chroot = ""
    always_quorum = False  # a single server also begins a new epoch at each start
    four_letter_words = "srvr,mntr,ruok,cons,wchs,dump"

    def __init__(
        self,
        servers=1,
        tick_ms=500,
        folder=None,
        max_session_ms=600000,
        heap="256m",
        pre_alloc_kb=PRE_ALLOC_KB,
        properties=(),
    ):
        self.keep = folder is not None
        self.folder = folder or tempfile.mkdtemp(prefix="zkq-zk-")
        self.tick_ms = tick_ms
        self.max_session_ms = max_session_ms
        self.max_connections = 0  # of one address; 0 = any number
        self.heap = heap
        self.properties = ["-Dzookeeper.preAllocSize=%d" % pre_alloc_kb, *properties]
        # Distinct addresses: the C client takes servers with the same address for one.
        self.servers = [
            Server(i + 1, os.path.join(self.folder, "zk%d" % (i + 1)), "127.0.0.%d" % (i + 1)) for i in range(servers)
        ]
        with open(os.path.join(self.folder, "log4j.properties"), "w", encoding="ascii") as file:
            file.write(
                "log4j.rootLogger=WARN, OUT\n"
                "log4j.appender.OUT=org.apache.log4j.ConsoleAppender\n"
                "log4j.appender.OUT.layout=org.apache.log4j.PatternLayout\n"
                "log4j.appender.OUT.layout.ConversionPattern=%d{ISO8601} %p %c{1}: %m%n\n"
            )

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, kind, value, trace):
        self.stop()

    @property
    def connect_string(self):
        return ",".join(server.endpoint for server in self.servers)

    @property
    def address(self):
        """Host and port of the first server."""
        return self.servers[0].address, self.servers[0].port

    @property
    def log_directories(self):
        """The servers' version-2 directories. A running server's log can have a half-written record."""
        if any(server.alive() for server in self.servers):
            raise AssertionError("a server is still writing its log; call halt() first, or use stable_logs()")
        return [server.data for server in self.servers]

    @contextlib.contextmanager
    def stable_logs(self):
        """Yields a directory for each server, with a log that no longer changes. Pauses the servers to copy them."""
        if not any(server.alive() for server in self.servers):
            yield self.log_directories
            return
        running = [server for server in self.servers if server.alive() and not server.paused]
        with tempfile.TemporaryDirectory() as directory:
            try:
                for server in running:
                    self.pause_server(server)
                copies = [shutil.copytree(server.data, "%s/%d" % (directory, server.number)) for server in self.servers]
            finally:
                for server in running:
                    self.resume_server(server)
            yield copies

    def has_logged(self, path):
        """Whether a transaction log contains this path. This is much faster than reading the history."""
        return txnlog.contains([server.data for server in self.servers], self.chroot + path)

    def history(self):
        """Returns the committed transactions."""
        with self.stable_logs() as directories:
            return txnlog.whole_history(directories)

    def peer_ports(self, server, peer):
        """The quorum and election port at which server finds peer. For ensembles whose servers are joined otherwise."""
        return peer.quorum_port, peer.election_port

    def _write_config(self, server):
        kind = "secureClient" if server.tls else "client"
        lines = [
            "tickTime=%d" % self.tick_ms,
            "initLimit=%d" % self.init_limit,
            "syncLimit=%d" % self.sync_limit,
            "dataDir=%s" % server.folder,
            "%sPort=%d" % (kind, server.port),
            "%sPortAddress=%s" % (kind, server.address),
            "maxClientCnxns=%d" % self.max_connections,
            "maxSessionTimeout=%d" % self.max_session_ms,
            "admin.enableServer=false",
            "4lw.commands.whitelist=" + self.four_letter_words,
            "autopurge.purgeInterval=0",
            *server.settings,
        ]
        if len(self.servers) > 1 or self.always_quorum:
            lines += ["standaloneEnabled=false"] * self.always_quorum
            lines += [
                "server.%d=%s:%d:%d" % (peer.number, peer.address, *self.peer_ports(server, peer))
                for peer in self.servers
            ]
        path = os.path.join(server.folder, "zoo.cfg")
        with open(path, "w", encoding="ascii") as file:
            file.write("\n".join(lines) + "\n")
        return path

    def start_server(self, server):
        """Starts one server without waiting for it."""
        config = self._write_config(server)
        with open(os.path.join(server.folder, "server.log"), "ab") as log:
            server.process = subprocess.Popen(
                [
                    "java",
                    "-Xms64m",
                    "-Xmx" + self.heap,
                    "-XX:+UseSerialGC",
                    "-XX:TieredStopAtLevel=1",
                    "-Dfile.encoding=UTF-8",
                    *self.properties,
                    "-Dlog4j.configuration=file:%s/log4j.properties" % self.folder,
                    "-cp",
                    ":".join(server.jars),
                    MAIN,
                    config,
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=server.folder,
            )
        server.paused = False

    def start(self, seconds=40):
        """Starts what is not running and waits until a majority serves, a lost port race included."""
        for attempt in range(5):
            for server in self.servers:
                if not server.alive():
                    self.start_server(server)
            try:
                self.wait_serving(seconds)
                return
            except ChildProcessError:
                if attempt == 4 or any(
                    os.path.isdir(server.data) and os.listdir(server.data) and server.mode() for server in self.servers
                ):
                    self.stop()
                    raise
                for server in self.servers:
                    self.kill_server(server)
                    server.draw_ports()
            except BaseException:
                self.stop()
                raise

    def wait_serving(self, seconds=40, everyone=True):
        def serving():
            for server in self.servers:
                if server.process is not None and server.process.poll() is not None and everyone:
                    raise ChildProcessError("server %d ended: %s" % (server.number, self.last_words(server)))
            modes = [server.mode() for server in self.servers]
            count = sum(mode is not None for mode in modes)
            leads = len(self.servers) == 1 or "leader" in modes
            return leads and count >= (len(self.servers) if everyone else len(self.servers) // 2 + 1)

        wait_until(serving, seconds, "ZooKeeper serves on %s" % self.connect_string)

    def last_words(self, server):
        try:
            with open(os.path.join(server.folder, "server.log"), "rb") as file:
                return file.read()[-2000:].decode("utf-8", "replace")
        except OSError:
            return ""

    def leader(self):
        """The server that leads (the only one of one), or None."""
        for server in self.servers:
            if server.alive() and not server.paused and server.mode() in ("leader", "standalone"):
                return server
        return None

    def kill_server(self, server, how=signal.SIGKILL):
        if server.alive():
            if server.paused:
                os.kill(server.pid, signal.SIGCONT)
                server.paused = False
            server.process.send_signal(how)
        if server.process is not None:
            server.process.wait()

    def pause_server(self, server):
        suspend(server.pid)
        server.paused = True

    def resume_server(self, server):
        os.kill(server.pid, signal.SIGCONT)
        server.paused = False

    def halt(self):
        """Kills every server; the data stays for start()."""
        for server in self.servers:
            self.kill_server(server)

    def back_up(self):
        """Copies the data of the server that has the most."""
        with self.stable_logs() as directories:
            shutil.copytree(max(directories, key=lambda one: txnlog.read_folder(one)[-1].zxid), self.folder + "/backup")

    def restore(self):
        """Kills every server, and puts back the data of back_up() for start(). Returns the directories with the old
        data."""
        self.halt()
        lost = [shutil.move(server.data, "%s/lost-%d" % (self.folder, server.number)) for server in self.servers]
        for server in self.servers:
            shutil.copytree(self.folder + "/backup", server.data)
        return lost

    def stop(self):
        """Kills every server and removes the data, unless the folder was given by the caller."""
        self.halt()
        if not self.keep:
            shutil.rmtree(self.folder, ignore_errors=True)

    def counters(self):
        """Sum of the numbers that mntr gives, over the servers that answer."""
        total = {}
        for server in self.servers:
            for name, value in server.counters().items():
                if isinstance(value, (int, float)):
                    total[name] = total.get(name, 0) + value
        return total


def main():
    parser = argparse.ArgumentParser(description="private ZooKeeper servers for tests")
    parser.add_argument("verb", choices=["run", "fetch"])
    parser.add_argument("folder", nargs="?")
    parser.add_argument("-n", type=int, choices=[1, 3], default=1, help="servers")
    parser.add_argument("--tick", type=int, default=500, help="tickTime in ms")
    parser.add_argument("--suite", default="trixie", help="the Debian release to fetch from")
    arguments, command = sys.argv[1:], []
    if "--" in arguments:
        at = arguments.index("--")
        arguments, command = arguments[:at], arguments[at + 1 :]
    options = parser.parse_args(arguments)
    if options.verb == "fetch":
        return fetch(options.folder, options.suite)
    skip_unless_present()
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(1))
    with Ensemble(options.n, options.tick) as ensemble:
        if command:
            return subprocess.call(command, env=dict(os.environ, ZKQ_ZK=ensemble.connect_string))
        print(ensemble.connect_string, flush=True)
        while os.read(0, 4096):
            pass
    return 0


if __name__ == "__main__":
    sys.exit(main())
