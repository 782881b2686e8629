# SPDX-License-Identifier: Apache-2.0
"""A container with its own systemd, on an overlay of this machine's root file system. Needs root and systemd-nspawn."""
import contextlib
import ctypes
import glob
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import unittest

from harness import SOURCE, conditions
from harness.stories import OPTIONS
from harness.zkserver import wait_until

SERVERS = "zk1:2181,zk2:2181,zk3:2181"  # of the README
PR_SET_PDEATHSIG = 1
CLONE_NEWNET = 0x40000000
INSTALL = """set -e
install -D -t /usr/local/sbin /opt/build/zkq-dispatcher /opt/build/zkq-store /opt/build/zkq-worker
install -D -t /usr/local/bin /opt/build/.libs/zkq /opt/build/.libs/zkq-web
install -D -m 644 -t /usr/local/share/zkq /opt/source/src/lib/api/openapi.json
install -t /usr/local/share/zkq /opt/source/etc/zkq-tunnel /opt/source/etc/zkq-web-socket
cp -r /opt/source/src/web/console /usr/local/share/zkq
cp -P /opt/build/.libs/libzkq.so* /usr/local/lib && ldconfig
install -D -m 644 -t /usr/local/lib/systemd/system /opt/build/etc/systemd/*.service /opt/build/etc/systemd/*.socket
sed -i "/sbin.zkq-/s|^ExecStart=[^ ]*/|ExecStart=/usr/local/sbin/|" /usr/local/lib/systemd/system/zkq-*.service
cp -r /opt/source/etc/systemd/*.d /usr/local/lib/systemd/system
systemd-sysusers /opt/source/etc/systemd/zkq.sysusers
systemd-tmpfiles --create /opt/source/etc/systemd/zkq.tmpfiles
systemctl daemon-reload
"""


class Machine:
    """A systemd of its own, without a network but loopback."""

    def __init__(self, share=None, writable=()):
        """share: a directory to mount at /opt/share. The machine then uses the host's network, to reach its servers.
        writable: files and directories that the machine shares with the host, under the same paths."""
        self.writable = {path: "/opt/writable/%d" % number for number, path in enumerate(writable)}
        self.isolation = "--bind-ro=%s:/opt/share" % share if share else "--private-network"
        self.disk, self.environment = "/", dict(os.environ)
        self.boot_options = ["--volatile=overlay", "--boot", "systemd.unit=basic.target"]

    def __enter__(self):
        self.before = ""  # what each command line begins with
        self.folder = tempfile.mkdtemp(prefix="zkq-units-")
        self.root = self.folder + "/root"
        os.mkdir(self.root)
        if not shutil.which("systemd-nspawn") or not conditions.succeeds("unshare", "-m", "true"):
            shutil.rmtree(self.folder)
            raise unittest.SkipTest("systemd-nspawn is missing, or a mount is not permitted")
        # Two machines in one control group would meet each other's processes there.
        with open("/proc/mounts", encoding="utf-8") as file:
            mounts = [line.split() for line in file]
        self.groups = [
            "%s/%s" % (mount[1], os.path.basename(self.folder))
            for mount in mounts
            if (mount[2] == "cgroup2" or "name=systemd" in mount[3]) and os.access(mount[1], os.W_OK)
        ]
        for group in self.groups:
            os.mkdir(group)
        with open(self.folder + "/console", "wb") as console:
            self.process = subprocess.Popen(
                # Nobody else sees the mount: it is this machine's own root, and might be taken for a folder that can be
                # removed.
                [
                    "unshare",
                    "-m",
                    "sh",
                    "-c",
                    'mount --bind "$0" "$1" && shift && exec "$@"',
                    self.disk,
                    self.root,
                    "systemd-nspawn",
                    "-q",
                    "--register=no",
                    "--keep-unit",
                    "--timezone=off",  # the host's zone would be mounted where the package tzdata must create a link
                    self.isolation,
                    "-D",
                    self.root,
                    "--bind-ro=%s:/opt/build" % OPTIONS.build,
                    "--bind-ro=%s:/opt/source" % SOURCE,
                    *("--bind=%s:%s" % pair for pair in self.writable.items()),
                    *self.boot_options,
                ],
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=console,
                env=self.environment,
                preexec_fn=self.join,
            )
        try:
            wait_until(lambda: self.first() or self.process.poll() is not None, 20, "the container has started")
            wait_until(
                lambda: self.process.poll() is not None
                or self.run("systemctl is-system-running", check=False).strip() in ("running", "degraded"),
                30,
                "systemd has started",
            )
        except TimeoutError:
            self.__exit__(None, None, None)
            raise
        if self.process.poll() is not None:
            why = self.console()[-300:]
            self.__exit__(None, None, None)
            raise unittest.SkipTest("no container can be started here: " + why)
        # These may be below /tmp, so they are put in place only after the boot has emptied that directory.
        for path, source in self.writable.items():
            create = "mkdir -p" if os.path.isdir(path) else "install -D /dev/null"
            self.run("[ -e {0} ] || {1} {0}; mount --bind {2} {0}".format(shlex.quote(path), create, source))
        return self

    def __exit__(self, kind, value, trace):
        if self.process.poll() is None:
            self.process.terminate()  # nspawn powers it off
            try:
                self.process.wait(120)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        shutil.rmtree(self.folder)
        wait_until(self.ungrouped, 10, "its control groups can be removed")

    def ungrouped(self):
        """Whether its control groups are gone: each is busy until its last process has been waited for."""
        for group in self.groups:
            for path, _, _ in os.walk(group, topdown=False):
                try:
                    os.rmdir(path)
                except OSError:
                    return False
        return True

    def join(self):
        """For the container's process: its control groups; and it powers the machine off when we are killed."""
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
        for group in self.groups:
            with open(group + "/cgroup.procs", "w", encoding="ascii") as file:
                file.write("0")

    def first(self):
        """Process id of the container's first process, or None."""
        try:
            with open("/proc/%d/task/%d/children" % (self.process.pid, self.process.pid), encoding="ascii") as file:
                return file.read().split()[0]
        except (OSError, IndexError):
            return None

    def command(self, line):
        return [
            "nsenter",
            "-t",
            self.first() or "0",
            "-m",
            "-u",
            "-i",
            "-n",
            "-p",
            "-r",
            "-w",
            "sh",
            "-c",
            'sudo() { "$@"; }; ' + self.before + line,
        ]

    def run(self, line, check=True, seconds=120):
        """What a shell's command line prints in the container."""
        done = subprocess.run(self.command(line), capture_output=True, text=True, check=False, timeout=seconds)
        if check and done.returncode:
            raise AssertionError("%s: exit %d: %s%s" % (line, done.returncode, done.stdout, done.stderr))
        return done.stdout

    @contextlib.contextmanager
    def network(self):
        """Moves this thread, and the programs that it starts meanwhile, into the container's network."""

        def enter(namespace):
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "cannot enter a network namespace")

        with open("/proc/thread-self/ns/net", "rb") as own, open("/proc/%s/ns/net" % self.first(), "rb") as other:
            enter(other)
            try:
                yield
            finally:
                enter(own)

    def console(self):
        with open(self.folder + "/console", encoding="utf-8", errors="replace") as console:
            return console.read()

    def start_logind(self):
        """Makes su open a login session, as on an ordinary server, or skips the test."""
        if not shutil.which("dbus-daemon") or not glob.glob("/lib/*/security/pam_systemd.so"):
            raise unittest.SkipTest("dbus or libpam-systemd is missing")
        self.run("systemctl start dbus systemd-logind systemd-user-sessions")

    def pid(self, unit):
        return self.run("systemctl show -P MainPID " + unit).strip()

    def submit(self, command):
        """A task that runs now."""
        task = self.run("zkq submit -- " + command).strip()
        wait_until(lambda: "RUNNING" in self.run("zkq show " + task), 30, "the task runs")
        return task

    def end(self, task):
        """How it ended: state, attempt."""
        self.run("zkq wait " + task, check=False)
        (item,) = json.loads(self.run("zkq show --json " + task))["items"]
        return item["state"], item["attempt"]

    def install(self):
        """zkq as make install leaves it, and a ZooKeeper; its address."""
        self.run(INSTALL)
        return self.zookeeper()

    def zookeeper(self):
        """A ZooKeeper that has started; its address."""
        self.run(
            "systemd-run -q --unit=zookeeper /usr/bin/python3 -B "
            "/opt/source/tests/integration/harness/zkserver.py run -- "
            "sh -c 'echo $ZKQ_ZK > /run/servers; exec sleep infinity'"
        )
        return wait_until(lambda: self.run("cat /run/servers", check=False).strip(), 30, "ZooKeeper has started")


def readme(heading):
    """The samples below a heading of the README, down to the next one."""
    with open(SOURCE + "/README", encoding="utf-8") as file:
        section = file.read().partition("\n%s\n" % heading)[2].partition("\n##")[0]
    return re.findall(r"(?ms)^```\n(.*?)^```$", section)
