# SPDX-License-Identifier: Apache-2.0
"""Tests the systemd units on a real systemd.

The container uses this machine's root file system under an overlay that receives all writes. The tests need root and
systemd-nspawn.
"""
import json
import re
import unittest

from harness import stories
from harness.nspawn import SERVERS, Machine, readme
from harness.zkserver import wait_until
from install import shutdown, web_port


@stories.slow
class Units(unittest.TestCase):
    def test_readme_and_stop(self):
        """Following the README gives a working, closed cluster. systemctl stop waits for a worker's tasks however long
        they take; a machine shutdown does not."""
        commands = readme("## Installation")[0]
        with Machine() as machine:
            servers = machine.install()
            # A build with the default prefix looks for it below that.
            machine.run(
                "mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq && cp /opt/source/etc/packaging/debian/zkq.conf /etc/zkq"
            )
            machine.run(
                "set -e\n" + commands.partition("\n")[2].replace(SERVERS, servers)
            )  # the first one installs packages
            self.assertNotRegex(machine.run("zkq doctor -v"), "everybody|any client")  # may change the tree
            task = machine.run(
                "zkq submit -- sh -c 'until [ -e /run/go ]; do sleep 0.1; done; echo attempt $ZKQ_ATTEMPT'"
            ).strip()
            wait_until(lambda: "RUNNING" in machine.run("zkq show " + task), 30, "the task runs")
            machine.run("systemctl stop --no-block zkq-worker")
            wait_until(lambda: "draining" in machine.run("systemctl show -p StatusText zkq-worker"), 10, "it drains")
            self.assertIn("with no time limit; tasks: 1", machine.run("systemctl show -p StatusText zkq-worker"))
            self.assertIn("ActiveState=deactivating", machine.run("systemctl show -p ActiveState zkq-worker"))
            # Nobody waits here for as long as a task may take.
            self.assertIn("TimeoutStopUSec=infinity", machine.run("systemctl show -p TimeoutStopUSec zkq-worker"))
            machine.run("touch /run/go")
            wait_until(
                lambda: "inactive" in machine.run("systemctl show -p ActiveState zkq-worker"), 20, "it has ended"
            )
            (item,) = json.loads(machine.run("zkq show --json " + task))["items"]
            self.assertEqual((item["state"], item["attempt"]), ("done", 1))

            # This unit stands for a network file system that is still being mounted.
            wait_until(
                lambda: "inactive" in machine.run("systemctl show -p ActiveState zkq-runner"), 20, "the runner ends"
            )
            machine.run(
                """set -e
                systemctl stop remote-fs.target
                systemd-run -q --no-block --unit=mounting -p Type=oneshot -p Before=remote-fs.target \
                    sh -c 'until [ -e /run/mounted ]; do sleep 0.1; done'
                systemctl start --no-block remote-fs.target zkq-worker"""
            )
            self.assertIn("waiting", machine.run("systemctl list-jobs zkq-runner.service"))
            machine.run("touch /run/mounted; systemctl start zkq-worker")
            task = machine.submit("""sh -c 'trap "sleep 4; touch /tmp/saved; exit 1" TERM; sleep 1000 & wait'""")
            # Stopped after the worker and before ZooKeeper.
            machine.run(
                "systemd-run -q -r --unit=witness -p After=zookeeper.service -p Before=zkq-worker.service "
                "-p 'ExecStop=/bin/sh -c \"(zkq show %s; ls /tmp/saved) > /dev/console 2>&1\"' true" % task
            )
            machine.run("systemctl poweroff")
            wait_until(lambda: machine.process.poll() is not None, 30, "the machine is down")
            self.assertIn("returned", machine.console().partition(task)[2][:300])
            self.assertRegex(machine.console(), r"(?m)^/tmp/saved")

    def check_power_off(self, prepare):
        with Machine() as machine:
            machine.run(
                """set -e
                mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq
                printf '[zookeeper]\nzk = %s\n[worker]\nuser = zkq-task\n' > /etc/zkq/zkq.conf
                zkq admin init
                systemctl enable --now zkq-dispatcher zkq-worker; zkq ping --wait"""
                % machine.install()
            )
            shutdown.check_power_off(self, machine, lambda: prepare(machine))

    def test_tasks_stop_first_at_shutdown(self):
        """Outside a shutdown, stopping the unit that provides the order does nothing to the tasks."""
        self.check_power_off(lambda machine: machine.run("systemctl restart zkq-shutdown zkq-worker"))

    def test_shutdown_during_a_drain(self):
        """Logins do not wait for the drain, and the tasks still get their grace period."""

        def drain(machine):
            machine.run("systemctl stop --no-block zkq-worker")
            wait_until(lambda: "draining" in machine.run("systemctl show -P StatusText zkq-worker"), 20, "it drains")
            shutdown.check_login(machine)

        self.check_power_off(drain)

    def test_daemons_read_only_their_own_keys(self):
        """Also after a rotation, which replaces the files, and inside as well as outside the units."""
        with Machine() as machine:
            machine.run(
                """set -e
                mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq
                printf '[zookeeper]\nzk = %s\n[worker]\nuser = zkq-task\n' > /etc/zkq/zkq.conf
                zkq admin init
                systemctl start zkq-dispatcher zkq-worker zkq-store zkq-web
                zkq queue create store --timeout=60s
                for key in default default.read default.worker store.read read admin store worker; do zkq admin key $key --new; done
                systemctl reload zkq-dispatcher zkq-worker zkq-store zkq-web
                for key in admin store worker; do zkq admin key $key --revoke-old --timeout=60s; done
                head -c 1M /dev/urandom > /srv/input; cd /srv; zkq run --send=input -- test -s input"""
                % machine.install()
            )
            readable = "grep -rls ^digest: /etc/zkq/keys | sort | xargs -rn1 basename"
            for unit, keys in (("zkq-worker", "default.worker worker"), ("zkq-store", "store"), ("zkq-web", "read")):
                status = dict(
                    line.split(":", 1) for line in machine.run("cat /proc/%s/status" % machine.pid(unit)).splitlines()
                )
                identity = status["Uid"].split()[0], status["Gid"].split()[0], ",".join(status["Groups"].split())
                self.assertEqual(
                    machine.run("setpriv --reuid=%s --regid=%s --groups=%s " % identity + readable).split(),
                    keys.split(),
                )
            self.assertEqual(machine.run("runuser -u zkq-worker -- " + readable).split(), ["default.worker", "worker"])
            self.assertEqual(machine.run("runuser -u zkq-store -- " + readable).split(), ["store"])

    def test_env_file(self):
        """Only root can read the file. A reload and a restart of the coordinator both reach the runner."""
        with Machine() as machine:
            machine.run(
                """set -e
                mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq
                printf '[zookeeper]\nzk = %s\n[worker]\nuser = zkq-task\nenv-file = /etc/zkq/env\n' > /etc/zkq/zkq.conf
                echo JAVA_HOME=start | install -m 600 /dev/stdin /etc/zkq/env
                zkq admin init
                systemctl start zkq-dispatcher zkq-worker; zkq ping --wait"""
                % machine.install()
            )
            self.assertEqual(machine.run("zkq run -q printenv JAVA_HOME"), "start\n")
            runner = machine.pid("zkq-runner")
            for action in "reload", "restart":
                machine.run("echo JAVA_HOME={0} > /etc/zkq/env; systemctl {0} zkq-worker".format(action))
                wait_until(lambda: machine.run("zkq run -q printenv JAVA_HOME").strip() == action, 30, action)
            self.assertEqual(machine.pid("zkq-runner"), runner)
            self.assertNotIn("env-file", machine.run("journalctl -u zkq-worker -u zkq-runner"))

    def test_port_of_web_is_never_free(self):
        with Machine() as machine:
            machine.run(
                """set -e
                mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq
                printf '[zookeeper]\nzk = %s\n' > /etc/zkq/zkq.conf
                zkq admin init
                systemctl enable --now zkq-web"""
                % machine.install()
            )
            web_port.check_held(self, machine)
            web_port.check_addresses(self, machine)

    def test_dispatcher_killed(self):
        """The parent process restarts the dispatcher and reports its status to systemd. Watchdog, reload and stop
        work."""
        with Machine() as machine:
            servers = machine.install()
            machine.run(
                "mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq\n"
                "printf '[zookeeper]\\nzk = %s\\n' > /etc/zkq/zkq.conf\n"
                "mkdir -p /run/systemd/system/zkq-dispatcher.service.d\n"
                "printf '[Service]\\nWatchdogSec=2\\n' > /run/systemd/system/zkq-dispatcher.service.d/short.conf\n"
                "systemctl daemon-reload; zkq admin init && systemctl start zkq-dispatcher" % servers
            )
            parent = machine.pid("zkq-dispatcher")
            wait_until(lambda: "default" in machine.run("zkq queue list", check=False), 20, "there is a queue")
            machine.run("kill -9 $(cat /proc/%s/task/%s/children)" % (parent, parent))
            wait_until(
                lambda: "restarted after being killed" in machine.run("journalctl -u zkq-dispatcher"),
                20,
                "there is another one",
            )
            wait_until(lambda: machine.run("zkq ping", check=False), 20, "it leads")
            self.assertIn("connected to ZooKeeper", machine.run("systemctl show -P StatusText zkq-dispatcher"))
            machine.run("systemctl reload zkq-dispatcher")
            wait_until(
                lambda: "reloading the configuration" in machine.run("journalctl -u zkq-dispatcher"),
                20,
                "it is reloaded",
            )
            machine.run("sleep 5")  # more than twice the time of the watchdog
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
            machine.run(
                "mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq\n"
                + configure % (conf + "slots = 2")
                + "zkq admin init && systemctl start zkq-dispatcher zkq-worker"
            )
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
            wait_until(
                lambda: "no coordinator has attached" in machine.run("journalctl -u zkq-runner"),
                20,
                "it has a coordinator of its own",
            )
            # It is not up yet when the next one comes: no ZooKeeper there.
            machine.run(
                configure % conf.replace("zk = ", "zk = 127.0.0.1:1 ; ") + "systemctl restart --no-block zkq-worker"
            )
            wait_until(
                lambda: "connecting" in machine.run("systemctl show -P StatusText zkq-worker"),
                20,
                "it looks for ZooKeeper",
            )
            machine.run(configure % conf + "for i in 1 2 3; do systemctl restart zkq-worker; done")
            self.assertEqual(machine.pid("zkq-runner"), runner)
            machine.run("touch /run/go")
            self.assertEqual(machine.end(task), ("done", 1))

            # An upgrade: the old version goes on with its tasks, the new one comes when nothing runs.
            old = machine.run("zkq-worker --version").split()[2]
            new = re.sub("[0-9]", "9", old)  # as long as the old one
            machine.run("rm /run/go")
            task = machine.submit("sh -c 'until [ -e /run/go ]; do sleep 0.1; done'")
            # A symbol version of a library, such as ZLIB_1.2.0, can have the same number, and must stay.
            machine.run(
                "cd /usr/local/sbin && sed 's/\\b%s/%s/g' zkq-worker > new && chmod 755 new && mv new zkq-worker\n"
                "systemctl restart zkq-worker" % (re.escape(old), new)
            )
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
            machine.run(
                "mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq\n"
                "printf '%%s' '%s' > /etc/zkq/zkq.conf\n"
                "zkq admin init && systemctl start zkq-dispatcher zkq-worker" % conf
            )
            wait_until(lambda: "default" in machine.run("zkq queue list", check=False), 20, "there is a queue")
            service = machine.run("zkq submit --restart=always -- sleep infinity").strip()

            def wait_for_attempt(number):
                wait_until(
                    lambda: re.search("RUNNING .* attempt %d\\b" % number, machine.run("zkq show " + service)),
                    60,
                    "attempt %d runs" % number,
                )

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
            wait_until(
                lambda: machine.run("systemctl is-active zkq-worker zkq-runner", check=False).split()
                == ["inactive"] * 2,
                30,
                "both units have stopped",
            )
            self.assertEqual(machine.run("systemctl show -P Result zkq-worker zkq-runner").split(), ["success"] * 2)
