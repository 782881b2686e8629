# SPDX-License-Identifier: Apache-2.0
"""Tests that every daemon recovers from a fault without a restart.

Other modules cover the loss of the whole ensemble (test_outage.py), disconnection (test_lease.py) and crashes
(test_kills.py).
"""
import fcntl
import os
import pty
import re
import select
import shutil
import signal
import subprocess
import threading
import time
import unittest
import unittest.mock

from harness import conditions, proxy, stories, zkserver
from harness.heartbeats import BEAT, assert_no_overlap
from harness.stories import ROOT, Cluster, Ledger

HOUR_S = 3600


def pause(seconds):
    """Time that must pass, because what must not happen would happen in it."""
    threading.Event().wait(seconds)


def touch(path):
    with open(path, "w", encoding="ascii"):
        pass


def child_with(pid, word):
    """Pid of the child process of pid that has word among its arguments."""
    for entry in os.listdir("/proc"):
        try:
            with open("/proc/%s/stat" % entry, "rb") as file:
                parent = int(file.read().rpartition(b")")[2].split()[1])
            with open("/proc/%s/cmdline" % entry, "rb") as file:
                if parent == pid and word.encode() in file.read().split(b"\0"):
                    return int(entry)
        except (OSError, ValueError, IndexError):
            continue
    return None


class Recovery(unittest.TestCase):
    def all_alive(self, cluster):
        self.assertEqual([one.name for one in cluster.daemons if not one.alive()], [])

    def works(self, cluster, count=20, seconds=40):
        """What is submitted now runs."""
        ids = cluster.submit_many([{"argv": ["true"]}] * count)
        cluster.wait(lambda: all(cluster.state(one) == "done" for one in ids), seconds, "%d tasks are done" % count)
        self.all_alive(cluster)
        return ids

    def beating(self, cluster):
        """An exclusive task that writes down when it runs, and where; it ends when told."""
        ledger = Ledger(cluster.folder)
        (one,) = cluster.submit_many([{"argv": ["sh", "-c", BEAT, "sh", ledger.path]}])
        cluster.wait(lambda: len(ledger.lines()) > 5, 20, "the task beats")
        return ledger, one

    # ---- a process is stopped for longer than session and lost_after ----

    def stopped_s(self, cluster):
        return cluster.session_s + cluster.lost_after_s + 2.5

    def test_leader_stopped(self):
        """Another dispatcher takes over. The stopped leader is unaware of that, and its writes are rejected."""
        with Cluster(session_s=stories.SESSION_S) as cluster:
            first = cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            cluster.dispatcher("d2")
            cluster.wait(lambda: len(cluster.candidates()) == 2, 20, "two candidates")
            first.suspend()
            try:
                ids = cluster.submit_many([{"argv": ["true"]}] * 20)
                cluster.wait(lambda: cluster.ended() >= 20, 30, "the other leads")
            finally:
                first.signal(signal.SIGCONT)
            cluster.wait(lambda: len(cluster.candidates()) == 2, 20, "it stands again")
            cluster.judge(ids + self.works(cluster), {"done"})

    def worker_stopped(self, cluster):
        """The worker of a beating task is stopped until another has the task; then it goes on."""
        cluster.dispatcher("d1")
        first = cluster.worker("w1", 1)
        cluster.ready(1)
        ledger, one = self.beating(cluster)
        cluster.worker("w2", 1)
        cluster.ready(2)
        pids = [child_with(first.pid, "--coordinator"), first.pid]
        self.assertTrue(all(pids))
        for pid in pids:
            stories.suspend(pid)
        try:
            cluster.wait(
                lambda: "w2" in {line[1] for line in ledger.lines() if len(line) == 3},
                self.stopped_s(cluster) + 20,
                "the other has it",
            )
        finally:
            for pid in reversed(pids):
                try:
                    os.kill(pid, signal.SIGCONT)
                except ProcessLookupError:
                    pass
        return ledger, one

    @stories.slow
    def test_worker_stopped(self):
        """While runner and coordinator are stopped, the watchdog stops the task before another worker starts it."""
        with Cluster(short_timeouts=True) as cluster:
            ledger, one = self.worker_stopped(cluster)
            beats = len(ledger.lines())
            cluster.wait(lambda: len(ledger.lines()) > beats + 60, 20, "it beats on")
            self.assertEqual({line[1] for line in ledger.lines()[-20:]}, {"w2"}, "the copy on the first worker is dead")
            cluster.wait(lambda: len(cluster.children(ROOT + "/workers")) == 2, 30, "it is back")
            touch(ledger.path + ".go")
            self.assertEqual(cluster.result(one)["worker"], "w2")
            self.assertEqual(assert_no_overlap(ledger), 2)
            cluster.judge([one] + self.works(cluster), {"done"})

    @stories.slow
    def test_runner_stopped(self):
        """The coordinator and the watchdog go on without the runner: the task keeps its lease, and the worker is
        unhealthy."""
        with Cluster(session_s=4, lost_after_s=10) as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", 1)
            cluster.ready(1)
            ledger, one = self.beating(cluster)
            cluster.worker("w2", 1)
            cluster.ready(2)
            worker.suspend()
            # One that hangs would be killed then.
            cluster.wait(
                lambda: "its runner is not responding" in cluster.zkq("worker", "list", "--json").stdout,
                60,
                "the worker is unhealthy",
            )
            pause(self.stopped_s(cluster))
            beats = len(ledger.lines())
            cluster.wait(lambda: len(ledger.lines()) > beats, 20, "the task still runs")
            worker.signal(signal.SIGCONT)
            cluster.wait(
                lambda: "unhealthy" not in cluster.zkq("worker", "list", "--json").stdout, 30, "the worker is healthy"
            )
            touch(ledger.path + ".go")
            self.assertEqual(cluster.result(one)["attempt"], 1)
            cluster.judge([one] + self.works(cluster), {"done"})

    @stories.slow
    def test_http_stopped(self):
        """Stopped HTTP processes do not affect tasks or leases, and the daemons serve HTTP again afterwards."""
        with Cluster(short_timeouts=True) as cluster:
            daemon = cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready(1)
            ledger, one = self.beating(cluster)
            pids = [child_with(daemon.pid, "--http-server"), child_with(worker.pid, "--http-server")]
            self.assertTrue(all(pids))
            for pid in pids:
                stories.suspend(pid)
            ids = cluster.submit_many([{"argv": ["sh", "-c", "echo x; sleep 0.02"]}] * 100)
            cluster.wait(lambda: cluster.ended() >= 100, 60, "tasks end")
            pause(self.stopped_s(cluster))
            for pid in pids:
                try:
                    os.kill(pid, signal.SIGCONT)
                except ProcessLookupError:
                    pass  # it was replaced
            self.assertEqual(cluster.zkq("logs", ids[-1]).stdout, "x\n")
            touch(ledger.path + ".go")
            self.assertEqual(cluster.result(one)["state"], "done")
            self.assertEqual(assert_no_overlap(ledger), 1)
            cluster.judge(ids + [one], {"done"})

    def test_blocked_log_does_not_stop_work(self):
        """The log reader blocks: the leader's terminal after Ctrl-S, and the worker's pipe. Tasks continue to run."""
        terminal, of_leader = pty.openpty()
        reader, of_worker = os.pipe()
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.close, reader)
        fcntl.fcntl(reader, fcntl.F_SETPIPE_SZ, 4096)
        with Cluster() as cluster:
            os.write(terminal, b"\x13")
            cluster.dispatcher("d1", err=of_leader)
            worker = cluster.worker("w1", err=of_worker)
            os.close(of_leader)
            os.close(of_worker)
            cluster.ready(1)
            ids = self.works(cluster)
            # The coordinator of a runner that was killed has something to say, too, and ends.
            coordinator = cluster.coordinator_pid("w1")
            worker.kill()
            cluster.wait(lambda: not stories.running(coordinator), 10, "its coordinator ends")
            cluster.daemons.remove(worker)
            second = cluster.worker("w2", extra=("--http-address=192.0.2.1",))
            cluster.ready(1)
            ids += self.works(cluster)
            # A name server may stand still, too: the address is looked up before there is a coordinator that waits for
            # the runner.
            self.assertLess(second.log().index("cannot serve logs"), second.log().index("started the coordinator"))
            os.write(terminal, b"\x11")
            said = b""
            while b"elected leader" not in said:
                self.assertTrue(select.select([terminal], [], [], 60)[0], said)
                said += os.read(terminal, 65536)
            cluster.judge(ids, {"done"})

    @stories.slow
    def test_submitters_stopped(self):
        """zkq submit -w, run and wait lose their sessions while stopped; each then reports the result of its task."""
        with Cluster(short_timeouts=True) as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 4)
            cluster.ready(1)
            script = 'while ! [ -e "$1" ]; do sleep 0.05; done; exit 3'
            go = cluster.folder + "/go"
            (waited,) = cluster.submit("sh", "-c", script, "sh", go)
            # It may be stopped before it is connected, and that has a time limit.
            commands = [
                ["wait", "--timeout=100s", waited],
                ["submit", "-w", "sh", "-c", script, "sh", go],
                ["run", "sh", "-c", script, "sh", go],
            ]
            running = []
            for command in commands:
                running.append(
                    subprocess.Popen(
                        cluster.program("zkq") + command,
                        stdin=subprocess.DEVNULL,
                        stdout=subprocess.PIPE,
                        stderr=subprocess.STDOUT,
                        env=cluster.environment,
                        cwd=cluster.folder,
                        text=True,
                    )
                )
            cluster.wait(lambda: len(cluster.claims()) == 3, 20, "all three run")
            for one in running:
                stories.suspend(one.pid)
            pause(12)  # a session of theirs lasts 10 s
            touch(go)
            cluster.wait(lambda: cluster.ended() == 3, 20, "the tasks end")
            for one in running:
                one.send_signal(signal.SIGCONT)
            for one, command in zip(running, commands):
                said, _ = one.communicate(timeout=60)
                self.assertEqual(one.returncode, 3, "%s: %s" % (command[0], said))
            cluster.judge([waited], {"failed"})

    # ---- ZooKeeper refuses, or moves ----

    def test_too_many_connections(self):
        """maxClientCnxns is reached when the daemons start. They log that, back off, and connect when the server allows
        it."""
        cluster = Cluster(own_server=True, short_timeouts=True)
        cluster.ensemble.max_connections = 5
        with cluster:
            others = [cluster.connect() for _ in range(4)]
            daemons = [cluster.dispatcher("d1"), cluster.worker("w1")]
            for daemon in daemons:
                cluster.wait(lambda one=daemon: "maxClientCnxns" in one.log(), 15, "%s says why" % daemon.name)
            begun, refused = time.monotonic(), self.refusals(cluster)
            # A busy machine may not refuse the command even once within its time.
            cluster.wait(lambda: "maxClientCnxns" in self.ping_in_vain(cluster), 30, "a command says why")
            rate = (self.refusals(cluster) - refused) / (time.monotonic() - begun)
            print("  refused %.0f times a second, of four processes" % rate)
            self.assertLess(rate, 4 * 40)  # a 60th of the session time-out each, of 2 s
            for other in others:
                other.stop()
                other.close()
            cluster.ready(1, 20)
            cluster.judge(self.works(cluster), {"done"})

    def ping_in_vain(self, cluster):
        done = cluster.zkq("ping", "--timeout=2s")
        self.assertEqual(done.returncode, 69)
        return done.stderr

    def refusals(self, cluster):
        with open(cluster.ensemble.servers[0].folder + "/server.log", encoding="utf-8", errors="replace") as file:
            return file.read().count("Too many connections")

    @stories.slow
    def test_too_many_connections_after_outage(self):
        """Other clients have used up maxClientCnxns when the daemons reconnect after an outage."""
        cluster = Cluster(own_server=True, short_timeouts=True)
        with cluster:
            daemons = [cluster.dispatcher("d1"), cluster.worker("w1")]
            cluster.ready(1)
            ids = self.works(cluster)
            cluster.ensemble.halt()
            cluster.ensemble.max_connections = 6
            for daemon in daemons:
                cluster.wait(lambda one=daemon: "cannot be reached" in one.log(), 30, "%s notices" % daemon.name)
                self.assertNotIn("maxClientCnxns", daemon.log())
            for daemon in daemons:
                daemon.suspend()
            for pid in [child_with(daemons[1].pid, "--coordinator")]:
                stories.suspend(pid)
            cluster.ensemble.start()
            others = [cluster.connect() for _ in range(5)]
            stories.wait_until(lambda: cluster.client.connected, 20, "our own client is back")
            os.kill(pid, signal.SIGCONT)
            for daemon in daemons:
                daemon.signal(signal.SIGCONT)
            for daemon in daemons:
                cluster.wait(lambda one=daemon: "maxClientCnxns" in one.log(), 30, "%s says why" % daemon.name)
            cluster.wait(
                lambda: "maxClientCnxns" in cluster.zkq("doctor", "--timeout=2s").stdout, 30, "doctor does, too"
            )
            for other in others:
                other.stop()
                other.close()
            cluster.ready(1, 30)
            cluster.judge(ids + self.works(cluster), {"done"})

    def in_namespace(self, script, command):
        """The command in a mount namespace of its own, in which the script has run."""
        return ["unshare", "-m", "sh", "-c", "mount --make-rprivate / && " + script + ' && exec "$@"', "sh", *command]

    @stories.slow
    def test_unresolvable_host_names(self):
        """Server names fail to resolve, at startup and again later. The daemons log the failure and retry."""
        conditions.require_mounts()
        with Cluster(own_server=True, short_timeouts=True) as cluster:
            hosts = cluster.folder + "/hosts"
            port = cluster.ensemble.servers[0].port
            for name, text in (
                ("hosts", "127.0.0.1 localhost\n"),
                ("resolv.conf", "nameserver 127.0.0.9\noptions timeout:1 attempts:1\n"),
            ):
                with open("%s/%s" % (cluster.folder, name), "w", encoding="ascii") as file:
                    file.write(text)
            script = "mount --bind '%s' /etc/hosts && mount --bind '%s/resolv.conf' /etc/resolv.conf" % (
                hosts,
                cluster.folder,
            )
            plain, cluster.program = cluster.program, lambda name: self.in_namespace(script, plain(name))
            daemons = [cluster.dispatcher("d1", "zk.story:%d" % port), cluster.worker("w1", hosts="zk.story:%d" % port)]
            cluster.program = plain
            for daemon in daemons:
                cluster.wait(
                    lambda one=daemon: re.search(r"cannot be reached at zk\.story:\d+ for 3 s: \w", one.log()),
                    20,
                    "%s says that the name is not known" % daemon.name,
                )
            self.set_hosts(hosts, "127.0.0.1 localhost zk.story\n")
            cluster.ready(1, 45)
            ids = self.works(cluster)
            # A name that is lost while there is a session costs nothing, nor does an outage in the meantime.
            self.set_hosts(hosts, "127.0.0.1 localhost\n")
            ids += self.works(cluster)
            cluster.ensemble.halt()
            pause(cluster.session_s + 2)
            cluster.ensemble.start()
            self.set_hosts(hosts, "127.0.0.1 localhost zk.story\n")
            cluster.ready(1, 60)
            cluster.judge(ids + self.works(cluster), {"done"})

    @stories.slow
    def test_servers_move_one_by_one(self):
        """Sessions survive two rolling restarts in which each server gets a new address, and the old one is silent."""
        conditions.require_mounts()
        with Cluster(own_server=True, session_s=6, lost_after_s=20) as cluster:
            hosts, port, pods = cluster.folder + "/hosts", zkserver.free_port("0.0.0.0"), {}
            names = ("zk1.test", "zk2.test", "zk3.test")
            addresses = ("127.0.77.%d" % number for number in range(1, 255))

            def start_pod(name):
                pods[name] = self.enterContext(proxy.Forwarder(cluster.ensemble.address, next(addresses), port=port))
                self.set_hosts(hosts, "".join("%s %s\n" % (pods[one].endpoint.partition(":")[0], one) for one in pods))

            def sessions():
                return cluster.candidates(), cluster.client.exists(ROOT + "/workers/w1").ephemeralOwner

            open(hosts, "wb").close()
            for name in names:
                start_pod(name)
            servers = ",".join("%s:%d" % (name, port) for name in names)
            script = "mount --bind '%s' /etc/hosts" % hosts
            plain, cluster.program = cluster.program, lambda name: self.in_namespace(script, plain(name))
            cluster.dispatcher("d1", servers)
            cluster.worker("w1", hosts=servers)
            cluster.program = plain
            cluster.ready(1)
            before, ids, stopped = sessions(), [], []
            for name in 2 * names:
                with proxy.Forwarder.loop.lock:
                    pods[name].cut()
                    pods[name].forward()
                    pods[name].swallow()
                stopped.append(pods[name])
                ids += self.works(cluster)
                start_pod(name)
                pause(cluster.session_s)  # a session that was not restored expires in this time
                self.assertEqual(sessions(), before)
            self.assertEqual([pod.swallowed for pod in stopped], [0] * len(stopped), "a stopped server was tried")
            cluster.judge(ids, {"done"})

    @staticmethod
    def set_hosts(path, text):
        """In place: what is mounted is the file, not its name."""
        with open(path, "r+", encoding="ascii") as file:
            file.write(text)
            file.truncate()

    @stories.slow
    def test_leader_of_ensemble_killed(self):
        """Sessions survive a ZooKeeper election, so there is no failover and no task restarts."""
        with Cluster(3, session_s=6, lost_after_s=12) as cluster:
            cluster.dispatcher("d1")
            cluster.dispatcher("d2")
            cluster.worker("w1", 1)
            cluster.worker("w2", 4)
            cluster.ready(2)
            ledger, one = self.beating(cluster)
            leads = cluster.leader_pid()
            ids = cluster.submit_many([{"argv": ["sleep", "0.02"]} for _ in range(200)])
            killed = cluster.ensemble.leader()
            cluster.ensemble.kill_server(killed)
            cluster.ensemble.wait_serving(30, everyone=False)
            cluster.wait(lambda: cluster.ended() >= 200, 60, "all have ended")
            self.assertEqual(cluster.leader_pid(), leads)
            cluster.ensemble.start()
            touch(ledger.path + ".go")
            self.assertEqual(cluster.result(one)["attempt"], 1)
            ids += self.works(cluster)
            self.assertEqual(cluster.leader_pid(), leads)
            # A prefetched task may move to a free slot before it starts, so attempts count, not assignments.
            self.assertEqual({cluster.result(task)["attempt"] for task in ids}, {1})
            self.assertEqual(cluster.judge(ids + [one], {"done"}).totals["revoked"], 0)

    # ---- clocks ----

    @stories.slow
    @stories.timed
    def test_wall_clock_jumps(self):
        """The wall clocks of leader, worker and CLI are an hour off in either direction, and jump. No decision depends
        on them: a time limit is enforced, no lease expires, and no worker is considered lost."""
        if not shutil.which("faketime"):
            self.skipTest("faketime is missing")
        with Cluster(short_timeouts=True) as cluster:
            clock = cluster.folder + "/clock"
            touch(clock)
            self.set_hosts(clock, "+0\n")
            plain = dict(cluster.environment)
            cluster.environment.update(
                LD_PRELOAD=self.faketime(),
                FAKETIME_TIMESTAMP_FILE=clock,
                FAKETIME_NO_CACHE="1",
                FAKETIME_DONT_FAKE_MONOTONIC="1",
                FAKETIME_DONT_RESET="1",
            )
            cluster.dispatcher("d1")
            cluster.worker("w1", 3)
            cluster.ready(1)
            jumping, cluster.environment = cluster.environment, plain
            ledger, one = self.beating(cluster)
            (limited,) = cluster.submit("-t", "4s", "sleep", "1000")
            ids = []
            for offset in ("+1h", "-1h", "+1h", "+0"):
                self.set_hosts(clock, offset + "\n")
                ids += self.works(cluster, 10)
                pause(0.7)
            cluster.environment = dict(jumping, FAKETIME_TIMESTAMP_FILE=clock)
            self.set_hosts(clock, "+1h\n")
            self.assertEqual(cluster.zkq("run", "sh", "-c", "exit 5").returncode, 5)
            cluster.environment = plain
            result = cluster.result(limited)
            self.assertEqual(result["state"], "timeout")
            self.assertGreaterEqual(result["run_seconds"], 4)
            self.assertLess(result["run_seconds"], HOUR_S / 2)
            stories.report_figure("run time with a limit of 4 s", result["run_seconds"], "s", 5.5)
            pause(cluster.lost_after_s)
            touch(ledger.path + ".go")
            self.assertEqual(cluster.result(one)["attempt"], 1)
            self.assertEqual(assert_no_overlap(ledger), 1)
            hours = [
                float(hour) + float(minute) / 60
                for daemon in cluster.daemons
                for hour, minute in re.findall(r"(?m)^\S+T(\d\d):(\d\d):", daemon.log())
            ]
            self.assertGreater(max(hours) - min(hours), 1.5, "the clocks did jump")
            found = cluster.judge(ids + [one])
            self.assertEqual((found.totals["leaders"], found.totals["revoked"]), (1, 0))

    @stories.slow
    def test_server_clock_jumps(self):
        """The server's clock determines ages, but a jump affects neither sessions nor leases."""
        if not shutil.which("faketime"):
            self.skipTest("faketime is missing")
        cluster = Cluster(session_s=6, lost_after_s=20, own_server=True)  # a server is slow with it
        clock = cluster.folder + "/clock"
        touch(clock)
        self.set_hosts(clock, "+0\n")
        # The file is read once a second: a server asks for the time so often that it would do nothing else.
        java = {
            "LD_PRELOAD": self.faketime(),
            "FAKETIME_TIMESTAMP_FILE": clock,
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_DONT_RESET": "1",
        }
        with unittest.mock.patch.dict(os.environ, java), cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 2)
            cluster.ready(1)
            ledger, one = self.beating(cluster)
            ids, times = [], []
            cluster.client.create("/clock")

            def read_offset_in_hours():
                return round((cluster.client.set("/clock", b"").mtime / 1000 - time.time()) / HOUR_S)

            for hours in (1, -1, 0):
                self.set_hosts(clock, "%+dh\n" % hours)
                cluster.wait(lambda: read_offset_in_hours() == hours, 30, "the server has read the new offset")
                ids += self.works(cluster, 10)
                times.append(cluster.client.exists(cluster.result_path(ids[-1])).ctime)
            self.assertGreater(times[0] - times[1], HOUR_S * 1000, "the clock did jump")
            touch(ledger.path + ".go")
            self.assertEqual(cluster.result(one)["attempt"], 1)
            found = cluster.judge(ids + [one], {"done"})
            self.assertEqual(found.totals["revoked"], 0)

    @staticmethod
    def faketime():
        """The library that it preloads."""
        done = subprocess.run(
            ["faketime", "-f", "+1s", "sh", "-c", "echo $LD_PRELOAD"], capture_output=True, text=True, check=True
        )
        return done.stdout.split()[-1]

    # ---- the tree is another one ----

    def test_fencing_tokens_increase_after_restore(self):
        """A store that rejects lower fencing tokens keeps accepting tasks after an old data directory is restored, the
        tree is moved to another ensemble, and the server is emptied."""
        with Cluster(own_server=True, session_s=stories.SESSION_S) as cluster:
            (server,) = cluster.ensemble.servers
            for _ in range(50):  # an ensemble that has done something
                cluster.client.ensure_path("/other")
                cluster.client.delete("/other")
            fences = []

            def work():
                """Daemons come, do a task, and go."""
                daemons = [cluster.dispatcher("d1"), cluster.worker("w1")]
                cluster.ready(1)
                (one,) = cluster.submit("true")
                fences.append(cluster.result(one)["fence"])
                self.assertEqual(fences, sorted(set(fences)))
                for daemon in daemons:
                    daemon.terminate()

            def restart(data):
                """The server, with these data."""
                cluster.client.stop()
                cluster.client.close()
                cluster.ensemble.halt()
                shutil.rmtree(server.data)
                if data:
                    shutil.copytree(data, server.data)
                cluster.ensemble.start()
                cluster.client = cluster.connect()

            work()
            yesterday, export = cluster.folder + "/yesterday", cluster.folder + "/export"
            with cluster.ensemble.stable_logs() as (data,):
                shutil.copytree(data, yesterday)
            work()
            self.assertEqual(cluster.zkq("admin", "export", "--file=" + export).returncode, 0)
            restart(yesterday)
            work()
            restart(None)
            self.assertEqual(cluster.zkq("admin", "import", "--file=" + export).returncode, 0)
            work()
            restart(None)
            work()

    # ---- full disks ----

    @stories.slow
    def test_worker_disk_full(self):
        """Results are unaffected. The worker reports itself unhealthy and accepts no tasks until there is free
        space."""
        conditions.require_mounts()
        with Cluster(short_timeouts=True) as cluster:
            cluster.dispatcher("d1")
            state = cluster.folder + "/state-w1"
            os.mkdir(state)
            plain = cluster.program
            cluster.program = lambda name: self.in_namespace("mount -t tmpfs -o size=4m none '%s'" % state, plain(name))
            worker = cluster.worker("w1", 2)
            cluster.program = plain
            cluster.ready(1)
            inside = "/proc/%d/root%s" % (worker.pid, state)
            go = cluster.folder + "/go"
            (one,) = cluster.submit(
                "sh", "-c", 'while ! [ -e "$1" ]; do sleep 0.1; done; head -c 100000 /dev/zero; exit 4', "sh", go
            )
            cluster.wait(cluster.claims, 20, "it runs")
            with open(inside + "/fill", "wb", buffering=0) as file:
                try:
                    while True:
                        file.write(bytes(65536))
                except OSError:
                    pass
            cluster.wait(
                lambda: "unhealthy" in cluster.zkq("worker", "list").stdout, 20, "it says that it is unhealthy"
            )
            self.assertRegex(cluster.zkq("doctor").stdout, r"Worker w1 is unhealthy: its disk is full")
            waits = cluster.submit_many([{"argv": ["true"]}] * 5)
            touch(go)
            result = cluster.result(one)
            self.assertEqual((result["state"], result["exit"], result["stdout_bytes"]), ("failed", 4, 100000))
            self.assertFalse(result["log_complete"])
            pause(2)
            self.assertEqual([cluster.state(task) for task in waits], ["waiting"] * 5)
            self.assertIn("workers are unhealthy", cluster.zkq("status").stdout)
            os.unlink(inside + "/fill")
            cluster.wait(
                lambda: all(cluster.state(task) == "done" for task in waits), 30, "they run when there is room"
            )
            self.assertNotIn("unhealthy", cluster.zkq("worker", "list").stdout)
            self.assertIn("disk space is available again", worker.log())
            cluster.judge([one] + waits)

    @stories.slow
    def test_server_disk_full(self):
        """While the server cannot write its log, a submission is reported as not sent or as unknown, never as accepted.
        After space is freed and the server is restarted, every accepted task runs."""
        conditions.require_mounts()
        cluster = Cluster(own_server=True, short_timeouts=True)
        data = cluster.ensemble.servers[0].folder
        if (
            subprocess.run(
                ["mount", "-t", "tmpfs", "-o", "size=8m", "none", data], capture_output=True, check=False
            ).returncode
            != 0
        ):
            shutil.rmtree(cluster.folder, ignore_errors=True)
            self.skipTest("no mounts can be made here")
        try:
            with cluster:
                cluster.dispatcher("d1")
                cluster.worker("w1")
                cluster.ready(1)
                ids = self.works(cluster)
                fill = os.path.join(data, "fill")
                with open(fill, "wb", buffering=0) as file:
                    try:
                        while True:
                            file.write(bytes(4096))
                    except OSError:
                        pass
                accepted, codes = [], set()
                for _ in range(60):
                    done = cluster.zkq("submit", "--timeout=2s", "--stdin=-", "true", text="x" * 30000)
                    codes.add(done.returncode)
                    if done.returncode == 0:
                        accepted += done.stdout.split()
                    if codes - {0} and not cluster.ensemble.servers[0].alive():
                        break
                    if len(codes - {0}) and len(accepted) < 60 and done.returncode != 0:
                        break
                print("  exit codes of submit: %s, %d accepted" % (sorted(codes), len(accepted)))
                self.assertTrue(codes <= {0, 69, 75}, codes)
                self.assertTrue(codes - {0}, "the disk was never full")
                os.unlink(fill)
                cluster.ensemble.halt()
                cluster.ensemble.start()
                cluster.ready(1, 40)
                cluster.wait(
                    lambda: all(cluster.state(task) == "done" for task in accepted), 60, "what was accepted has run"
                )
                ids += self.works(cluster)
                self.all_alive(cluster)
                for task in ids + accepted:
                    self.assertEqual(cluster.state(task), "done")
                cluster.stop()
        finally:
            subprocess.run(["umount", "-l", data], capture_output=True, check=False)

    # ---- numbers that leave no room ----

    def test_smallest_lost_after(self):
        """A worker whose lost-after is too short for lease renewal refuses to start. The value that it suggests
        works."""
        with Cluster(session_s=1, short_timeouts=True) as cluster:
            cluster.dispatcher("d1")
            cluster.lost_after_s = 0.1
            refused = cluster.worker("w0")
            refused.expected = True
            self.assertEqual(refused.process.wait(120), 64)
            smallest = re.search(r"the minimum is (\d+)ms", refused.log())
            self.assertTrue(smallest, refused.log())
            cluster.lost_after_s = (int(smallest.group(1)) - 1) / 1000
            refused = cluster.worker("w0")
            refused.expected = True
            self.assertEqual(refused.process.wait(120), 64)
            cluster.lost_after_s = int(smallest.group(1)) / 1000
            cluster.worker("w1", 1)
            cluster.ready(1)
            ledger, one = self.beating(cluster)
            begun = time.monotonic()
            cluster.wait(lambda: time.monotonic() > begun + 2, 20, "many leases")
            touch(ledger.path + ".go")
            result = cluster.result(one)
            print(
                "  with lost_after %s ms: state %s, attempt %d"
                % (smallest.group(1), result["state"], result["attempt"])
            )
            self.assertEqual(result["state"], "done")
            assert_no_overlap(ledger)
            cluster.judge([one], {"done"})
