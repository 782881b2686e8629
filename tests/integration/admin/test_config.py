# SPDX-License-Identifier: Apache-2.0
"""Tests the configuration of running daemons: --check-config, SIGHUP, and notifications to the service manager."""
import json
import os
import signal
import socket
import subprocess
import threading
import unittest

from harness import stories
from harness.stories import Cluster, Ledger, running
from harness.zkserver import wait_until

KEPT = "keeping the previous configuration"


def configure(cluster, text):
    path = cluster.folder + "/zkq.conf"
    with open(path + ".new", "w", encoding="utf-8") as file:
        file.write(text)
    os.chmod(path + ".new", 0o644)
    os.rename(path + ".new", path)
    cluster.environment["ZKQ_CONFIG"] = path
    return path


class Reload(unittest.TestCase):
    def test_empty_queue_section(self):
        """Follows the advice of zkq queue create, in the sample configuration."""
        with open(stories.schema.SOURCE + "/etc/zkq.conf", encoding="utf-8") as file:
            sample = file.read()
        with Cluster() as cluster:
            configure(cluster, sample)
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", 1)
            cluster.ready(1)
            created = cluster.zkq("queue", "create", "data")
            self.assertIn("add [queue data] to zkq.conf", created.stdout + created.stderr)
            configure(cluster, sample + "[queue data]\n")
            worker.signal(signal.SIGHUP)
            self.assertEqual(cluster.zkq("run", "--queue=data", "echo", "served").stdout, "served\n")
            self.assertEqual(cluster.zkq("worker", "list", "--no-header", "-oqueues").stdout, "default,data\n")

    @stories.sanitized
    def test_sighup_reloads_configuration(self):
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            configure(cluster, "[worker]\ndrain-deadline = 1h\n")
            dispatcher = cluster.dispatcher("d1")
            worker = cluster.worker("w1", 2)
            cluster.ready(1)
            (one,) = cluster.submit("sh", "-c", 'echo $$ >> "$1"; exec sleep 1000', "sh", ledger.path)
            cluster.wait(ledger.lines, 20, "the task runs")

            path = configure(cluster, "[worker]\ndrain-deadline = 10x\n[log]\nlog-format = xml\n")
            for daemon, line in ((dispatcher, 4), (worker, 2)):
                daemon.signal(signal.SIGHUP)
                cluster.wait(lambda d=daemon: KEPT in d.log(), 20, "%s refuses the file" % daemon.name)
                said = [one for one in daemon.log().splitlines() if KEPT in one]
                self.assertEqual(len(said), 1)
                self.assertIn("%s:%d: " % (path, line), said[0])
            # A coordinator that is started now does not depend on the file either.
            os.kill(cluster.coordinator_pid("w1"), signal.SIGKILL)
            done = cluster.zkq("submit", "-w", "-c", "/dev/null", "--", "true")
            self.assertEqual(done.returncode, 0, done.stderr)
            done = cluster.zkq("status")
            self.assertEqual(done.returncode, 0, done.stderr)  # [worker] and [log] are not for commands

            configure(cluster, "[worker]\ndrain-deadline = 1s\nhttp-address = 127.0.0.9:0\n[log]\nlog-format = json\n")
            for daemon in (dispatcher, worker):
                daemon.signal(signal.SIGHUP)
                cluster.wait(lambda d=daemon: "changed: log-format = json" in d.log(), 20, "%s reads it" % daemon.name)
            cluster.wait(lambda: "changed: drain-deadline = 1s" in worker.log(), 20, "the deadline changes")
            cluster.wait(
                lambda: "http-address = 127.0.0.9:0 needs a restart" in worker.log(), 20, "it says what cannot change"
            )
            self.assertTrue(running(int(ledger.lines()[0][0])))
            self.assertEqual(worker.terminate(), 0)
            self.assertFalse(running(int(ledger.lines()[0][0])))
            self.assertEqual(cluster.state(one), "waiting")
            self.assertEqual(dispatcher.terminate(), 0)
            last = json.loads(worker.log().splitlines()[-1])
            self.assertEqual((last["program"], last["level"]), ("zkq-worker", "info"))
            self.assertTrue(last["time"].endswith("Z") and last["message"], last)
            # The coordinator said so, too, in the new form.
            self.assertIn('"message":"worker w1: draining', worker.log())

    def test_sighup_during_start(self):
        """A FIFO as the key file holds each daemon in its start. The signal must not kill it there."""
        with Cluster() as cluster:
            fifo = cluster.folder + "/fifo"
            os.mkfifo(fifo, 0o600)
            for start in cluster.dispatcher, cluster.worker:
                daemon = start(start.__name__, extra=["--auth-file=" + fifo])
                with open(fifo, "w", encoding="ascii") as file:
                    daemon.signal(signal.SIGHUP)
                    file.write("not a key\n")
                self.assertEqual(daemon.process.wait(120), 78, daemon.log())

    def test_check_config(self):
        with Cluster() as cluster:
            path = configure(cluster, "[zookeeper]\nzk = a:1,\n  b:2\n[worker]\nslots = 3\n[client]\ntimeout = 5s\n")
            for program, line in (
                ("zkq", "timeout = 5s ; %s:7" % path),
                ("zkq-worker", "slots = 3 ; %s:5" % path),
                ("zkq-dispatcher", "session-timeout = 10s ; default"),
            ):
                environment = dict(cluster.environment)
                environment.pop("ZKQ_ZK")
                done = self.check(cluster, program, environment)
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertIn("\n%s\n" % line, done.stdout)
                self.assertIn("\nzk = a:1,b:2 ; %s:2\n" % path, done.stdout)
                with open(path, encoding="utf-8") as file:
                    good = file.read()
                configure(cluster, good + "[zookeeper]\nrooot = /x\n")
                done = self.check(cluster, program, environment)
                self.assertEqual((done.returncode, done.stdout), (78, ""))
                self.assertEqual(
                    done.stderr,
                    "%s: %s:9: unknown key 'rooot' in [zookeeper]; did you mean 'root'?\n" % (program, path),
                )
                configure(cluster, good)

    @staticmethod
    def check(cluster, program, environment):
        return subprocess.run(
            cluster.program(program) + ["--check-config"],
            env=environment,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )


class Variables(unittest.TestCase):
    """The env-file of a worker."""

    def save(self, cluster, text):
        self.path = cluster.folder + "/task.env"
        with open(self.path, "wb") as file:
            file.write(text)
        os.chmod(self.path, 0o600)
        configure(cluster, "[worker]\nenv-file = %s\n" % self.path)

    def printenv(self, cluster, *names, options=()):
        return cluster.zkq("run", *options, "--", "printenv", *names).stdout.splitlines()

    @stories.sanitized
    def test_variables_and_reload(self):
        with Cluster() as cluster:
            lines = [b"\xef\xbb\xbfA=first", b"# comment", b"", b'AB="a b"', b"A='$x' ", b"PATH=/no", b"PATH=/opt/x"]
            self.save(cluster, b"\r\n".join([*lines, b"LANG=other", b"PASSWORD=public"]))
            with open(cluster.folder + "/password", "w", encoding="utf-8") as file:
                file.write("secret")
            os.chmod(file.name, 0o600)
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", extra=["--image-command=env --chdir", "--secrets=PASSWORD=" + file.name])
            cluster.ready(1)
            path = cluster.environment["PATH"]
            self.assertEqual(
                self.printenv(cluster, "A", "AB", "LANG", "PATH"), ["$x", "a b", "other", "/opt/x:" + path]
            )
            own = ["-eA=own", "-ePATH=/usr/bin", "--secret=PASSWORD"]
            self.assertEqual(
                self.printenv(cluster, "A", "PATH", "PASSWORD", options=own), ["own", "/usr/bin", "secret"]
            )
            self.assertEqual(self.printenv(cluster, "A", "PATH", options=["--image=/usr"]), [path])
            pipeline = 'stages:\n  a: {env: {B: $AB/c}, shell: \'test "$B" = "a b/c"\'}\n'
            done = cluster.zkq("submit", "--wait", "--file=-", text=pipeline)
            self.assertEqual(done.returncode, 0, done.stderr)

            self.save(cluster, b"A=second\nB\n")
            worker.signal(signal.SIGHUP)
            cluster.wait(lambda: "keep getting the previous variables" in worker.log(), 30, "the error is logged")
            self.assertIn("task.env, line 2: not of the form NAME=VALUE", worker.log())
            self.assertEqual(self.printenv(cluster, "A"), ["$x"])

            self.save(cluster, b"A=third\nPATH=\n")
            worker.signal(signal.SIGHUP)
            cluster.wait(lambda: self.printenv(cluster, "A", "AB", "PATH") == ["third", path], 30, "the reload")
            configure(cluster, "")
            worker.signal(signal.SIGHUP)
            cluster.wait(lambda: self.printenv(cluster, "A", "PATH") == [path], 30, "the variables are gone")

    def test_notification_passes_the_proxy(self):
        with Cluster() as cluster, socket.create_server(("127.0.0.1", 0)) as proxy:
            address = "127.0.0.1:%d" % proxy.getsockname()[1]
            self.save(cluster, b"https_proxy=http://%s\nPATH=/opt/x\n" % address.encode())
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            cluster.submit("--notify=https://%s/hook" % address, "false")
            proxy.settimeout(60)
            with proxy.accept()[0] as connection, connection.makefile("rb") as request:
                self.assertEqual(request.readline().split()[:2], [b"CONNECT", address.encode()])

    def test_invalid_file_prevents_the_start(self):
        def assert_refused(message):
            done = Reload.check(cluster, "zkq-worker", cluster.environment)
            self.assertEqual(done.returncode, 78)
            self.assertIn("env-file " + self.path + message, done.stderr)
            self.assertNotIn("hunter2", done.stderr)

        with Cluster() as cluster:
            most = b"".join(b"V%d=1\n" % number for number in range(256))
            self.save(cluster, most + b"V0=again\n")
            self.assertEqual(Reload.check(cluster, "zkq-worker", cluster.environment).returncode, 0)
            for text, message in (
                (most + b"A=1\n", ", line 257: the file can have at most 256 variables"),
                (b"ZKQ_ID=1\n", ", line 1: ZKQ_ID: a name must not begin with ZKQ_"),
                (b"#\nPATH=/hunter2:$PATH\n", ", line 2: PATH: variables are not expanded"),
                (b"export A=hunter2\n", ", line 1: not of the form NAME=VALUE; remove the word export"),
                (b'A="hunter2\n', ", line 1: A: the closing quote is missing"),
                ("A=hunter2\n".encode("utf-16"), ", line 1: "),
                (b"#\n" * (2**19 + 1), ", line 524289: the input is too large"),
            ):
                self.save(cluster, text)
                assert_refused(message)
            if os.geteuid() == 0:
                self.save(cluster, b"A=1\n")
                os.chmod(self.path, 0o666)
                assert_refused(": ")
            os.remove(self.path)
            assert_refused(": ")
            os.mkfifo(self.path, 0o600)
            assert_refused(": not a regular file")
            worker = cluster.worker("w1")
            worker.expected = True
            self.assertEqual(worker.process.wait(60), 78)


class Manager:
    """The service manager's end of NOTIFY_SOCKET."""

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(path)
        self.heard = []
        self.thread = threading.Thread(target=self.listen, daemon=True)
        self.thread.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        """What was sent before has been heard afterwards."""
        self.socket.shutdown(socket.SHUT_RDWR)
        self.thread.join()
        self.socket.close()

    def listen(self):
        """All the time: where ten messages lie unread the next one is lost."""
        while said := self.socket.recv(4096):
            self.heard += said.decode().splitlines()

    def wait(self, line, count=1):
        wait_until(lambda: self.heard.count(line) >= count, 30, "the service manager hears " + line)


class Notify(unittest.TestCase):
    def start(self, cluster, which, name, **more):
        with_manager = Manager("%s/%s.notify" % (cluster.folder, name))
        cluster.environment.update(NOTIFY_SOCKET="%s/%s.notify" % (cluster.folder, name), WATCHDOG_USEC="200000")
        daemon = getattr(cluster, which)(name, **more)
        for variable in ("NOTIFY_SOCKET", "WATCHDOG_USEC"):
            del cluster.environment[variable]
        return with_manager, daemon

    def test_readiness_notification(self):
        with Cluster() as cluster:
            for which in ("dispatcher", "worker"):
                manager, daemon = self.start(cluster, which, "early-" + which, hosts="127.0.0.1:1")
                with manager:
                    manager.wait("WATCHDOG=1", 5)
                    self.assertIn("STATUS=connecting to ZooKeeper", manager.heard)
                    self.assertNotIn("READY=1", manager.heard)
                    self.assertEqual(daemon.terminate(), 0)
                self.assertNotIn("READY=1", manager.heard)
            for which in ("dispatcher", "worker"):
                manager, daemon = self.start(cluster, which, which + "1")
                with manager:
                    manager.wait("READY=1")
                    manager.wait("WATCHDOG=1", 3)
                    self.assertEqual(manager.heard.count("READY=1"), 1)
                    if which == "worker":
                        cluster.ready(1)
                        done = cluster.zkq("run", "sh", "-c", "env | grep -c -e NOTIFY -e WATCHDOG")
                        self.assertEqual(done.stdout, "0\n", done.stderr)
                        self.assertEqual(daemon.terminate(), 0)
                        manager.wait("STOPPING=1")
