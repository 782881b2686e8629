# SPDX-License-Identifier: Apache-2.0
"""Tests zkq with ensembles of three servers that accept only TLS, only Kerberos, or both.

The tests need root. Those of Kerberos also need a build with Kerberos support, as made by "sh tests/run kerberos".
"""
import ctypes
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import time
import unittest

from harness import SOURCE, nspawn, stories, zkserver
from harness.stories import OPTIONS
from harness.zkserver import wait_until
from security import securedservers as servers
from security.securedservers import host_name, read, write

TUNNEL = SOURCE + "/etc/zkq-tunnel"
TUNNEL_TIMEOUT = "no reply through the TLS tunnel in time"
TICKET_S = 10  # lifetime of the daemons' tickets


def has_kerberos():
    return "#define HAVE_KERBEROS" in read(OPTIONS.build + "/config.h")


class SecuredCluster(stories.Cluster):
    """A cluster whose programs take the servers from zkq.conf. It has no kazoo client, which the servers would
    reject."""

    def __init__(self, count=3, tls=False, kerberos=False):
        super().__init__(count, session_s=30, lost_after_s=300, own_server=True)
        os.chmod(self.folder, 0o755)
        servers.use_private_names(self.folder)
        self.tls, self.kdc, self.tunnel = tls, None, None
        self.settings = {}
        self.environment["ZKQ_CONFIG"] = self.folder + "/zkq.conf"
        if tls:
            servers.require("stunnel4", "stunnel4")
            self.authority = servers.Authority(self.folder, "authority")
            servers.require_tls(self.ensemble, self.authority)
            os.mkdir(self.folder + "/tls")
            shutil.copy(self.authority.certificate, self.folder + "/tls/ca.pem")
            self.authority.issue("client", self.folder + "/tls/client")
        if kerberos:
            self.kdc = servers.Kdc(self.folder)
            self.environment.update(self.kdc.environment)
            servers.require_kerberos(self.ensemble, self.kdc)
            self.keytab = self.folder + "/zkq.keytab"
            self.kdc.add("zkq", self.keytab, "-maxlife", "%ds" % TICKET_S)
            shutil.chown(self.keytab, group="zkq-keytab")
            os.chmod(self.keytab, 0o640)
            self.settings = {"kerberos-service": "zookeeper", "kerberos-keytab": self.keytab}

    def __enter__(self):
        if self.kdc:
            self.kdc.start()
        self.ensemble.start()
        self.hosts = ",".join(map(self.name_of, self.ensemble.servers))
        self.configure()
        if self.tls:
            self.start_tunnel()
        return self

    def name_of(self, server):
        return "%s%s:%d" % ("tls:" if self.tls else "", host_name(server), server.port)

    def configure(self):
        write(
            self.folder + "/zkq.conf",
            "[zookeeper]\nzk = %s\n" % self.hosts.replace(",", ",\n    ")
            + "".join("%s = %s\n" % setting for setting in self.settings.items()),
        )

    def start_tunnel(self):
        if self.tunnel:
            self.tunnel.kill()
        self.tunnel = stories.Daemon("tunnel", [TUNNEL, self.folder], self.environment, self.folder)
        self.daemons.append(self.tunnel)
        printed = subprocess.check_output([TUNNEL, "--print", self.folder], env=self.environment, text=True)

        def listens(address):
            with socket.socket() as probe:
                return probe.connect_ex((address, 281)) == 0

        self.wait(lambda: all(map(listens, re.findall(r"accept = (.*):281", printed))), 10, "the tunnel listens")

    def expect(self, code, *arguments):
        """Runs zkq, checks its exit status, and returns its output and errors."""
        done = self.zkq(*arguments)
        if done.returncode != code:
            raise AssertionError(
                "zkq %s: exit %d: %s%s" % (" ".join(arguments), done.returncode, done.stdout, done.stderr)
            )
        print("$ zkq %s\n%s" % (" ".join(arguments), done.stdout + done.stderr))
        return done.stdout + done.stderr

    def start_daemons(self):
        """Creates a tree with an access key, and starts a dispatcher and a worker whose tasks run as nobody."""
        self.expect(0, "admin", "init")
        self.d1 = self.dispatcher("d1", self.hosts)
        self.w1 = self.worker("w1", hosts=self.hosts, extra=["--user=nobody"])
        shutil.chown(self.w1.work_dir, "nobody")
        self.expect(0, "ping", "--wait", "--timeout=120s")

    def submit_long_task(self):
        """Returns a running task, which ends after finish_long_task()."""
        (task,) = self.submit("sh", "-c", "until [ -e %s/go ]; do sleep 0.1; done" % self.folder)
        self.wait(lambda: "RUNNING" in self.zkq("show", task).stdout, 30, "the task runs")
        return task

    def finish_long_task(self, task):
        write(self.folder + "/go", "")
        self.expect(0, "wait", task)
        (item,) = json.loads(self.zkq("show", "--json", task).stdout)["items"]
        if item["attempt"] != 1:
            raise AssertionError("the task was restarted")

    def kill_each_server(self):
        """Forces every client to reconnect to another server at least once."""
        for server in self.ensemble.servers:
            self.ensemble.kill_server(server)
            self.ensemble.wait_serving(everyone=False)
            self.expect(0, "run", "--timeout=120s", "true")
            self.ensemble.start()

    def finding(self, subject):
        """Returns the line of zkq doctor about the subject, with the advice below it."""
        report = self.zkq("doctor", "-v", "--timeout=5s").stdout
        print(report)
        return re.search(r"(?m)^.*%s.*(\n .*)*" % re.escape(subject), report)[0]

    def finding_without_timeout(self, subject):
        """Like finding(), but repeats zkq doctor while the TLS handshake is too slow for it, as on a busy machine."""
        return self.wait(
            lambda: TUNNEL_TIMEOUT not in (text := self.finding(subject)) and text, 120, "a reply about " + subject
        )


@stories.slow
class Tls(unittest.TestCase):
    def test_tasks_survive_failures(self):
        """Tasks run, and keep running while each server and then the tunnel is killed."""
        with SecuredCluster(tls=True) as cluster:
            cluster.start_daemons()
            self.assertIn("hello", cluster.expect(0, "run", "echo", "hello"))
            self.assertRegex(cluster.expect(0, "ping", "--json"), r"tls:zk\d\.zkq\.test")
            for server in cluster.ensemble.servers:
                self.assertRegex(cluster.finding_without_timeout(cluster.name_of(server)), "^ok .*(leader|follower)")
            self.assertNotRegex(read("/proc/%d/status" % cluster.tunnel.pid), r"Uid:\s+0\s")
            # The worker connects over loopback, but must serve output as if it connected to the servers directly.
            if subprocess.check_output(["hostname", "-I"]).strip():
                self.assertNotIn("other machines cannot reach", cluster.w1.log())

            task = cluster.submit_long_task()
            cluster.kill_each_server()
            cluster.tunnel.kill()
            self.assertIn("systemctl restart zkq-tunnel", cluster.expect(69, "status"))
            cluster.wait(lambda: "no TLS tunnel" in cluster.d1.log(), 30, "the dispatcher logs the cause")
            cluster.start_tunnel()
            cluster.finish_long_task(task)
            cluster.judge([task])

    def test_certificates_are_verified(self):
        """A server is refused if its certificate has another name or authority, even one that the system trusts."""
        with SecuredCluster(tls=True) as cluster:
            good, misnamed, foreign = cluster.ensemble.servers
            other = servers.Authority(cluster.folder, "other")
            cluster.environment["SSL_CERT_FILE"] = other.certificate
            cluster.start_tunnel()
            servers.set_certificate(misnamed, cluster.authority, host_name(good))
            servers.set_certificate(foreign, other, host_name(foreign))
            for server in misnamed, foreign:
                cluster.ensemble.kill_server(server)
            cluster.ensemble.start()
            cluster.expect(0, "admin", "init", "--timeout=60s")
            for server, reason in (misnamed, "Subject checks failed"), (foreign, "verify error|Pre-verification error"):
                said = cluster.expect(69, "status", "--timeout=3s", "--zk=" + cluster.name_of(server))
                self.assertIn("a certificate was rejected; see journalctl -u zkq-tunnel", said)
                self.assertRegex(cluster.tunnel.log(), reason)
                self.assertIn(
                    "a certificate was rejected", cluster.finding_without_timeout(cluster.name_of(server) + ":")
                )

            os.remove(cluster.folder + "/tls/client.pem")
            os.remove(cluster.folder + "/tls/client.key")
            cluster.start_tunnel()
            self.assertIn(
                "a certificate was rejected",
                cluster.expect(69, "status", "--timeout=3s", "--zk=" + cluster.name_of(good)),
            )

    def test_mistakes_are_explained(self):
        with SecuredCluster(1, tls=True) as cluster:
            (server,) = cluster.ensemble.servers
            self.assertIn(
                "requires TLS (write tls:HOST:PORT)",
                cluster.expect(69, "status", "--timeout=3s", "--zk=" + server.endpoint),
            )
            self.assertIn(
                "write tls:HOST:PORT", cluster.zkq("doctor", "--timeout=3s", "--zk=" + server.endpoint).stdout
            )
            self.assertIn("no TLS tunnel to this server", cluster.expect(69, "status", "--zk=tls:other.zkq.test:2281"))
            self.assertIn(
                "write every server as tls:", cluster.expect(78, "status", "--zk=%s,zk2:2281" % cluster.hosts)
            )
            cluster.ensemble.pause_server(server)
            self.assertIn(TUNNEL_TIMEOUT, cluster.finding(cluster.name_of(server) + ":"))
            cluster.ensemble.resume_server(server)

            def tunnel_error():
                done = subprocess.run(
                    [TUNNEL, cluster.folder], env=cluster.environment, capture_output=True, text=True, check=False
                )
                self.assertEqual(done.returncode, 78)
                return done.stderr

            os.remove(cluster.folder + "/tls/ca.pem")
            self.assertIn("ca.pem is missing", tunnel_error())
            cluster.hosts = server.endpoint
            cluster.configure()
            self.assertIn("names no TLS server", tunnel_error())


@stories.slow
class WithoutKerberos(unittest.TestCase):
    def test_setting_is_rejected(self):
        if has_kerberos():
            self.skipTest("this build has Kerberos support")
        with stories.Cluster() as cluster:
            done = cluster.zkq("status", "--kerberos-service=zookeeper")
            self.assertEqual(done.returncode, 78)
            self.assertIn("this build of zkq has no Kerberos support", done.stderr)
            dispatcher = cluster.dispatcher("d1", extra=["--kerberos-service=zookeeper"])
            self.assertEqual(dispatcher.process.wait(60), 64)
            self.assertIn("this build of zkq has no Kerberos support", dispatcher.log())


@stories.slow
class Kerberos(unittest.TestCase):
    def setUp(self):
        if not has_kerberos():
            self.skipTest("this build has no Kerberos support; see sh tests/run kerberos")

    def test_library_names_its_dependencies(self):
        """A program that does not link the Kerberos libraries itself, such as Python, can load libzkq."""
        ctypes.CDLL(OPTIONS.build + "/.libs/libzkq.so", os.RTLD_NOW)

    def test_reconnect_after_tickets_have_expired(self):
        """The daemons get new tickets from the keytab, for each server's own principal, and keep their sessions."""
        with SecuredCluster(kerberos=True) as cluster:
            cluster.start_daemons()
            self.assertIn("Permission denied", cluster.expect(1, "run", "cat", cluster.keytab))
            task = cluster.submit_long_task()
            expiry = time.time() + TICKET_S + 1
            wait_until(lambda: time.time() > expiry, TICKET_S, "the daemons' tickets have expired")
            cluster.kill_each_server()
            for server in cluster.ensemble.servers:
                cluster.expect(0, "ping", "--zk=" + cluster.name_of(server))
            cluster.finish_long_task(task)
            for daemon in cluster.d1, cluster.w1:
                self.assertNotRegex(daemon.log(), "Kerberos|expired|keeps running as root")
            cluster.judge([task])

    def test_kdc_outage(self):
        """A daemon that must reconnect while the KDC is down logs why it cannot, and recovers when the KDC does."""
        with SecuredCluster(1, kerberos=True) as cluster:
            cluster.start_daemons()
            task = cluster.submit_long_task()
            cluster.kdc.stop()
            expiry = time.time() + TICKET_S + 1
            wait_until(lambda: time.time() > expiry, TICKET_S, "the daemons' tickets have expired")
            cluster.ensemble.pause_server(cluster.ensemble.servers[0])
            cluster.wait(
                lambda: all("cannot be reached" in daemon.log() for daemon in (cluster.d1, cluster.w1)),
                60,
                "the daemons have lost their connections",
            )
            cluster.ensemble.resume_server(cluster.ensemble.servers[0])
            cluster.wait(
                lambda: all("the KDC is down" in daemon.log() for daemon in (cluster.d1, cluster.w1)),
                60,
                "the daemons log the cause",
            )
            cluster.kdc.start()
            cluster.expect(0, "run", "--timeout=200s", "true")
            cluster.finish_long_task(task)
            cluster.judge([task])

    def test_ticket_cache_and_mistakes(self):
        with SecuredCluster(1, kerberos=True) as cluster:
            cluster.start_daemons()
            for service in "zookeeper/_HOST@" + servers.REALM, "zookeeper/zk1.zkq.test":
                cluster.expect(0, "status", "--kerberos-service=" + service)
            self.assertIn("not found in Kerberos database", cluster.expect(78, "status", "--kerberos-service=zk"))
            cluster.kdc.add("other/zk1.zkq.test", cluster.folder + "/other.keytab")
            self.assertIn(
                "the server rejected the ticket for other@zk1", cluster.expect(78, "status", "--kerberos-service=other")
            )
            self.assertIn("not a service name", cluster.expect(78, "status", "--kerberos-service=a@b"))
            self.assertIn(
                "cannot get a ticket with the keytab", cluster.expect(78, "status", "--kerberos-keytab=keys/admin")
            )
            with zkserver.Ensemble() as plain:
                self.assertIn(
                    "does not offer Kerberos", cluster.expect(78, "status", "--zk=zk1.zkq.test:%d" % plain.address[1])
                )
            stories.suspend(cluster.kdc.process.pid)
            self.assertIn("the KDC does not answer", cluster.expect(69, "status"))
            cluster.kdc.process.send_signal(signal.SIGCONT)
            os.chmod(cluster.keytab, 0o644)
            self.assertIn("chmod o=", cluster.expect(78, "status"))

            # A user who cannot read the keytab.
            cluster.settings["kerberos-keytab"] = cluster.folder + "/missing"
            cluster.configure()
            self.assertRegex(cluster.expect(78, "status"), "no valid ticket.*run kinit .*/missing")
            self.assertIn("run kinit", cluster.finding("session: none"))
            cluster.kdc.add("anna", cluster.folder + "/anna.keytab")
            cluster.kdc.run("kinit", "-kt", cluster.folder + "/anna.keytab", "anna")
            cluster.expect(0, "run", "true")
            cluster.kdc.run("kinit", "-l", "2s", "-kt", cluster.folder + "/anna.keytab", "anna")
            wait_until(lambda: cluster.zkq("status").returncode, 10, "the ticket has expired")
            self.assertRegex(cluster.expect(78, "submit", "true"), "expired.*run kinit")

            cluster.settings = {}
            cluster.configure()
            self.assertIn("set kerberos-service in zkq.conf", cluster.expect(78, "status"))

    def test_with_tls_under_systemd(self):
        """The steps of zkq-install(7) work with the units, whose sandboxed users read the keytab through their
        group."""
        with SecuredCluster(1, tls=True, kerberos=True) as cluster, nspawn.Machine(share=cluster.folder) as machine:
            cluster.tunnel.kill()
            machine.run(nspawn.INSTALL)
            machine.run(
                """set -e; cd /opt/share
                mkdir -p /etc/zkq /usr/local/etc && ln -sfT /etc/zkq /usr/local/etc/zkq
                cat hosts > /etc/hosts; cp krb5.conf /etc; cp -r tls /etc/zkq
                install -m 640 -g zkq-keytab zkq.keytab /etc/zkq
                sed 's|^kerberos-keytab.*|kerberos-keytab = /etc/zkq/zkq.keytab|' zkq.conf > /etc/zkq/zkq.conf
                printf '[worker]\\nname = w1\\nuser = zkq-task\\nhttp-address = 127.0.0.1\\n' >> /etc/zkq/zkq.conf
                systemctl restart zkq-tunnel
                zkq admin init --timeout=60s
                systemctl start zkq-dispatcher zkq-worker zkq-web
                zkq ping --wait --timeout=60s"""
            )
            self.assertIn(
                "Permission denied", machine.run("! zkq run cat /etc/zkq/zkq.keytab /etc/zkq/tls/client.key 2>&1")
            )
            self.assertEqual(machine.run("ps -o user:20= -p " + machine.pid("zkq-tunnel")), "zkq-tunnel\n")
            self.assertIn(
                "default",
                machine.run(
                    "curl -fsS --noproxy '*' -H \"Authorization: Bearer $(cat /etc/zkq/keys/admin)\" 127.0.0.1:8642/v1/queues"
                ),
            )
            task = machine.submit("sh -c 'until [ -e /run/go ]; do sleep 0.1; done'")
            tunnel = machine.pid("zkq-tunnel")
            machine.run("kill -9 " + tunnel)
            wait_until(lambda: machine.pid("zkq-tunnel") not in (tunnel, "0"), 20, "the tunnel is restarted")
            machine.run("zkq ping --timeout=60s && touch /run/go")
            self.assertEqual(machine.end(task), ("done", 1))

            machine.run("systemctl stop zkq-worker; sed -i s/tls://g /etc/zkq/zkq.conf; systemctl restart zkq-tunnel")
            self.assertEqual(machine.run("systemctl is-active zkq-tunnel", check=False), "inactive\n")
