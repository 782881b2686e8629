# SPDX-License-Identifier: Apache-2.0
"""Tests the systemd units on a real systemd.

The container uses this machine's root file system under an overlay that receives all writes. The tests need root and
systemd-nspawn.
"""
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

import conditions
import stories
from stories import OPTIONS
from zkserver import wait_until

SOURCE = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
SERVERS = "zk1:2181,zk2:2181,zk3:2181"      # of the README
PR_SET_PDEATHSIG = 1
INSTALL = """set -e
install -D -t /usr/local/sbin /opt/build/zkq-dispatcher /opt/build/zkq-store /opt/build/zkq-worker
install -D -t /usr/local/bin /opt/build/.libs/zkq /opt/build/.libs/zkq-web
install -D -m 644 -t /usr/local/share/zkq /opt/source/src/lib/api/openapi.json
install -t /usr/local/share/zkq /opt/source/etc/zkq-tunnel
cp -r /opt/source/src/web/console /usr/local/share/zkq
cp -P /opt/build/.libs/libzkq.so* /usr/local/lib && ldconfig
install -D -m 644 -t /usr/local/lib/systemd/system /opt/build/etc/systemd/*.service
sed -i "/zkq-web\\|zkq-tunnel/!s|^ExecStart=[^ ]*/|ExecStart=/usr/local/sbin/|" /usr/local/lib/systemd/system/zkq-*.service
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
        self.before = ""    # what each command line begins with
        self.folder = tempfile.mkdtemp(prefix="zkq-units-")
        self.root = self.folder + "/root"
        os.mkdir(self.root)
        if not shutil.which("systemd-nspawn") or not conditions.succeeds("unshare", "-m", "true"):
            shutil.rmtree(self.folder)
            raise unittest.SkipTest("systemd-nspawn is missing, or a mount is not permitted")
        # Two machines in one control group would meet each other's processes there.
        with open("/proc/mounts", encoding="utf-8") as file:
            mounts = [line.split() for line in file]
        self.groups = ["%s/%s" % (mount[1], os.path.basename(self.folder)) for mount in mounts
                       if (mount[2] == "cgroup2" or "name=systemd" in mount[3]) and os.access(mount[1], os.W_OK)]
        for group in self.groups:
            os.mkdir(group)
        with open(self.folder + "/console", "wb") as console:
            self.process = subprocess.Popen(
                # Nobody else sees the mount: it is this machine's own root, and might be taken for a folder that can be removed.
                ["unshare", "-m", "sh", "-c", 'mount --bind "$0" "$1" && shift && exec "$@"', self.disk, self.root,
                 "systemd-nspawn", "-q", "--register=no", "--keep-unit", self.isolation, "-D", self.root,
                 "--bind-ro=%s:/opt/build" % OPTIONS.build, "--bind-ro=%s:/opt/source" % SOURCE,
                 *("--bind=%s:%s" % pair for pair in self.writable.items()), *self.boot_options],
                stdin=subprocess.DEVNULL, stdout=console, stderr=console, env=self.environment, preexec_fn=self.join)
        try:
            wait_until(lambda: self.first() or self.process.poll() is not None, 20, "the container has started")
            wait_until(lambda: self.process.poll() is not None or
                       self.run("systemctl is-system-running", check=False).strip() in ("running", "degraded"), 30, "systemd has started")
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
            self.process.terminate()    # nspawn powers it off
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
        return ["nsenter", "-t", self.first() or "0", "-m", "-u", "-i", "-n", "-p", "-r", "-w", "sh", "-c",
                'sudo() { "$@"; }; ' + self.before + line]

    def run(self, line, check=True, seconds=120):
        """What a shell's command line prints in the container."""
        done = subprocess.run(self.command(line), capture_output=True, text=True, check=False, timeout=seconds)
        if check and done.returncode:
            raise AssertionError("%s: exit %d: %s%s" % (line, done.returncode, done.stdout, done.stderr))
        return done.stdout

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
        item, = json.loads(self.run("zkq show --json " + task))["items"]
        return item["state"], item["attempt"]

    def install(self):
        """zkq as make install leaves it, and a ZooKeeper; its address."""
        self.run(INSTALL)
        return self.zookeeper()

    def zookeeper(self):
        """A ZooKeeper that has started; its address."""
        self.run("systemd-run -q --unit=zookeeper /usr/bin/python3 -B /opt/source/tests/integration/zkserver.py run -- "
                 "sh -c 'echo $ZKQ_ZK > /run/servers; exec sleep infinity'")
        return wait_until(lambda: self.run("cat /run/servers", check=False).strip(), 30, "ZooKeeper has started")


def readme(heading):
    """The samples below a heading of the README, down to the next one."""
    with open(SOURCE + "/README", encoding="utf-8") as file:
        section = file.read().partition("\n%s\n" % heading)[2].partition("\n##")[0]
    return re.findall(r"(?ms)^```\n(.*?)^```$", section)


@stories.slow
class Units(unittest.TestCase):
    def test_readme_and_stop(self):
        """Following the README gives a working, closed cluster. systemctl stop waits for a worker's tasks however long
        they take; a machine shutdown does not."""
        commands = readme("## Beside your ensemble")[0]
        with Machine() as machine:
            servers = machine.install()
            # A build with the default prefix looks for it below that.
            machine.run("mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq && cp /opt/source/etc/packaging/debian/zkq.conf /etc/zkq")
            machine.run("set -e\n" + commands.partition("\n")[2].replace(SERVERS, servers))     # the first one installs packages
            self.assertNotRegex(machine.run("zkq doctor -v"), "everybody|any client")   # may change the tree
            task = machine.run("zkq submit -- sh -c 'until [ -e /run/go ]; do sleep 0.1; done; echo attempt $ZKQ_ATTEMPT'").strip()
            wait_until(lambda: "RUNNING" in machine.run("zkq show " + task), 30, "the task runs")
            machine.run("systemctl stop --no-block zkq-worker")
            wait_until(lambda: "draining" in machine.run("systemctl show -p StatusText zkq-worker"), 10, "it drains")
            self.assertIn("with no time limit; tasks: 1", machine.run("systemctl show -p StatusText zkq-worker"))
            self.assertIn("ActiveState=deactivating", machine.run("systemctl show -p ActiveState zkq-worker"))
            # Nobody waits here for as long as a task may take.
            self.assertIn("TimeoutStopUSec=infinity", machine.run("systemctl show -p TimeoutStopUSec zkq-worker"))
            machine.run("touch /run/go")
            wait_until(lambda: "inactive" in machine.run("systemctl show -p ActiveState zkq-worker"), 20, "it has ended")
            item, = json.loads(machine.run("zkq show --json " + task))["items"]
            self.assertEqual((item["state"], item["attempt"]), ("done", 1))

            machine.run("systemctl start zkq-worker")
            task = machine.submit("""sh -c 'trap "sleep 4; touch /tmp/saved; exit 1" TERM; sleep 1000 & wait'""")
            # Stopped after the worker and before ZooKeeper.
            machine.run("systemd-run -q -r --unit=witness -p After=zookeeper.service -p Before=zkq-worker.service "
                        "-p 'ExecStop=/bin/sh -c \"(zkq show %s; ls /tmp/saved) > /dev/console 2>&1\"' true" % task)
            machine.run("systemctl poweroff")
            wait_until(lambda: machine.process.poll() is not None, 30, "the machine is down")
            self.assertIn("returned", machine.console().partition(task)[2][:300])
            self.assertRegex(machine.console(), r"(?m)^/tmp/saved")

    def test_daemons_read_only_their_own_keys(self):
        """Also after a rotation, which replaces the files, and inside as well as outside the units."""
        with Machine() as machine:
            machine.run("""set -e
                mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq
                printf '[zookeeper]\nzk = %s\n[worker]\nuser = zkq-task\n' > /etc/zkq/zkq.conf
                zkq admin init
                systemctl start zkq-dispatcher zkq-worker zkq-store zkq-web
                zkq queue create store --timeout=60s
                for key in default default.read default.worker store.read read admin store worker; do zkq admin key $key --new; done
                systemctl reload zkq-dispatcher zkq-worker zkq-store zkq-web
                for key in admin store worker; do zkq admin key $key --revoke-old --timeout=60s; done
                head -c 1M /dev/urandom > /srv/input; cd /srv; zkq run --send=input -- test -s input""" % machine.install())
            readable = "grep -rls ^digest: /etc/zkq/keys | sort | xargs -rn1 basename"
            for unit, keys in (("zkq-worker", "default.worker worker"), ("zkq-store", "store"),
                               ("zkq-web", "read")):
                status = dict(line.split(":", 1) for line in machine.run("cat /proc/%s/status" % machine.pid(unit)).splitlines())
                identity = status["Uid"].split()[0], status["Gid"].split()[0], ",".join(status["Groups"].split())
                self.assertEqual(machine.run("setpriv --reuid=%s --regid=%s --groups=%s " % identity + readable).split(), keys.split())
            self.assertEqual(machine.run("runuser -u zkq-worker -- " + readable).split(), ["default.worker", "worker"])
            self.assertEqual(machine.run("runuser -u zkq-store -- " + readable).split(), ["store"])

    def test_dispatcher_killed(self):
        """The parent process restarts the dispatcher and reports its status to systemd. Watchdog, reload and stop
        work."""
        with Machine() as machine:
            servers = machine.install()
            machine.run("mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq\n"
                        "printf '[zookeeper]\\nzk = %s\\n' > /etc/zkq/zkq.conf\n"
                        "mkdir -p /run/systemd/system/zkq-dispatcher.service.d\n"
                        "printf '[Service]\\nWatchdogSec=2\\n' > /run/systemd/system/zkq-dispatcher.service.d/short.conf\n"
                        "systemctl daemon-reload; zkq admin init && systemctl start zkq-dispatcher" % servers)
            parent = machine.pid("zkq-dispatcher")
            wait_until(lambda: "default" in machine.run("zkq queue list", check=False), 20, "there is a queue")
            machine.run("kill -9 $(cat /proc/%s/task/%s/children)" % (parent, parent))
            wait_until(lambda: "restarted after being killed" in machine.run("journalctl -u zkq-dispatcher"), 20, "there is another one")
            wait_until(lambda: machine.run("zkq ping", check=False), 20, "it leads")
            self.assertIn("connected to ZooKeeper", machine.run("systemctl show -P StatusText zkq-dispatcher"))
            machine.run("systemctl reload zkq-dispatcher")
            wait_until(lambda: "reloading the configuration" in machine.run("journalctl -u zkq-dispatcher"), 20, "it is reloaded")
            machine.run("sleep 5")      # more than twice the time of the watchdog
            self.assertEqual(machine.pid("zkq-dispatcher"), parent)
            machine.run("systemctl stop zkq-dispatcher")
            self.assertEqual(machine.run("systemctl show -P Result zkq-dispatcher").strip(), "success")

            # One that hangs is ended by the watchdog, and the unit starts both anew.
            machine.run("systemctl start zkq-dispatcher")
            parent = machine.pid("zkq-dispatcher")
            machine.run("kill -STOP $(cat /proc/%s/task/%s/children)" % (parent, parent))
            wait_until(lambda: machine.pid("zkq-dispatcher") not in (parent, "0"), 60, "another one")

    def test_worker_restart_keeps_tasks(self):
        """Running tasks are unaffected by a restart of zkq-worker, and the new process uses the current zkq.conf. If
        the runner dies, its tasks die too, and the worker recovers automatically."""
        with Machine() as machine:
            conf = "[zookeeper]\nzk = %s\n[worker]\nname = w1\nuser = zkq-task\n" % machine.install()
            configure = "printf '%%s' '%s' > /etc/zkq/zkq.conf\n"
            machine.run("mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq\n" + configure % (conf + "slots = 2") +
                        "zkq admin init && systemctl start zkq-dispatcher zkq-worker")
            wait_until(lambda: "default" in machine.run("zkq queue list", check=False), 20, "there is a queue")
            task = machine.submit("sh -c 'until [ -e /run/go ]; do sleep 0.1; done'")
            runner, first = machine.pid("zkq-runner"), machine.pid("zkq-worker")
            machine.run(configure % (conf + "slots = 3\nqueues = default,other") + "systemctl restart zkq-worker")
            wait_until(lambda: "1/3" in machine.run("zkq worker list"), 20, "it has other slots")
            self.assertIn("default,other", machine.run("zkq worker list"))
            self.assertNotEqual(machine.pid("zkq-worker"), first)

            machine.run("systemctl kill -s KILL --kill-whom=main zkq-worker")
            machine.run(configure % (conf + "slotz = 3") + "! systemctl restart zkq-worker")
            # The runner goes on by itself meanwhile, or the lease of what runs would end.
            wait_until(lambda: "no coordinator has attached" in machine.run("journalctl -u zkq-runner"), 20, "it has a coordinator of its own")
            # It is not up yet when the next one comes: no ZooKeeper there.
            machine.run(configure % conf.replace("zk = ", "zk = 127.0.0.1:1 ; ") + "systemctl restart --no-block zkq-worker")
            wait_until(lambda: "connecting" in machine.run("systemctl show -P StatusText zkq-worker"), 20, "it looks for ZooKeeper")
            machine.run(configure % conf + "for i in 1 2 3; do systemctl restart zkq-worker; done")
            self.assertEqual(machine.pid("zkq-runner"), runner)
            machine.run("touch /run/go")
            self.assertEqual(machine.end(task), ("done", 1))

            # An upgrade: the old version goes on with its tasks, the new one comes when nothing runs.
            old = machine.run("zkq-worker --version").split()[2]
            new = re.sub("[0-9]", "9", old)     # as long as the old one
            machine.run("rm /run/go")
            task = machine.submit("sh -c 'until [ -e /run/go ]; do sleep 0.1; done'")
            machine.run("cd /usr/local/sbin && sed 's/%s/%s/g' zkq-worker > new && chmod 755 new && mv new zkq-worker\n"
                        "systemctl restart zkq-worker" % (re.escape(old), new))
            self.assertEqual(machine.pid("zkq-runner"), runner)
            self.assertNotIn(new, machine.run("zkq worker list"))
            machine.run("touch /run/go")
            self.assertEqual(machine.end(task), ("done", 1))
            wait_until(lambda: new in machine.run("zkq worker list"), 20, "the worker is of the new version")

            task = machine.submit("sh -c '[ $ZKQ_ATTEMPT = 2 ] || sleep 1000'")
            machine.run("systemctl kill -s KILL --kill-whom=main zkq-runner")
            self.assertEqual(machine.end(task), ("done", 2))

    def test_service_and_idle_exit(self):
        """Neither an upgrade nor systemctl stop waits for a service. After idle-exit both units stay down."""
        with Machine() as machine:
            conf = "[zookeeper]\nzk = %s\n[worker]\nname = w1\nuser = zkq-task\n" % machine.install()
            machine.run("mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq\n"
                        "printf '%%s' '%s' > /etc/zkq/zkq.conf\n"
                        "zkq admin init && systemctl start zkq-dispatcher zkq-worker" % conf)
            wait_until(lambda: "default" in machine.run("zkq queue list", check=False), 20, "there is a queue")
            service = machine.run("zkq submit --restart=always -- sleep infinity").strip()

            def wait_for_attempt(number):
                wait_until(lambda: re.search("RUNNING .* attempt %d\\b" % number, machine.run("zkq show " + service)), 60,
                           "attempt %d runs" % number)

            wait_for_attempt(1)
            runner = machine.pid("zkq-runner")
            machine.run("cd /usr/local/sbin && cp zkq-worker new && mv new zkq-worker")
            wait_for_attempt(2)
            self.assertNotEqual(machine.pid("zkq-runner"), runner)
            machine.run("systemctl stop zkq-worker")
            self.assertIn("WAITING", machine.run("zkq show " + service))
            machine.run("echo 'idle-exit = 2s' >> /etc/zkq/zkq.conf; systemctl start zkq-worker")
            wait_for_attempt(3)
            machine.run("zkq cancel " + service)
            # A unit that is going to be restarted is "activating", never "inactive".
            wait_until(lambda: machine.run("systemctl is-active zkq-worker zkq-runner", check=False).split() == ["inactive"] * 2,
                       30, "both units have stopped")
            self.assertEqual(machine.run("systemctl show -P Result zkq-worker zkq-runner").split(), ["success"] * 2)
