# SPDX-License-Identifier: Apache-2.0
"""A certificate authority, a KDC, and ensembles that accept only TLS or only Kerberos."""
import os
import shutil
import ssl
import subprocess
import unittest

from harness import conditions, zkserver
from harness.zkserver import wait_until

REALM = "ZKQ.TEST"


def write(path, text, mode=0o644):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    os.chmod(path, mode)


def read(path):
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read()


def run(*command, **options):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options)
    if done.returncode:
        raise AssertionError("%s: exit %d: %s" % (" ".join(command), done.returncode, done.stdout))


def require(program, package):
    if not shutil.which(program):
        raise unittest.SkipTest("%s is missing (apt-get install %s)" % (program, package))


def host_name(server):
    return "zk%d.zkq.test" % server.number


def use_private_names(folder):
    """Adds hosts and users, for this process and its children only.

    The hosts are zk1.zkq.test to zk3.zkq.test, whose reverse lookups give other names. The user zkq-worker is in the
    group zkq-keytab, as after an installation."""
    conditions.use_private_mounts()
    added = {
        "hosts": "".join("127.0.0.{0} reverse{0}\n127.0.0.{0} zk{0}.zkq.test\n".format(number) for number in (1, 2, 3)),
        "passwd": "zkq-worker:x:54100:54100::/:/bin/false\n",
        "group": "zkq-keytab:x:54101:zkq-worker\n",
    }
    for name, lines in added.items():
        write("%s/%s" % (folder, name), lines + read("/etc/" + name))
        run("mount", "--bind", "%s/%s" % (folder, name), "/etc/" + name)


class Authority:
    """A certificate authority. Its certificate is the file self.certificate."""

    NEW_KEY = "openssl req -x509 -days 2 -nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1".split()

    def __init__(self, folder, name):
        self.certificate, self.key = "%s/%s.pem" % (folder, name), "%s/%s.key" % (folder, name)
        run(*self.NEW_KEY, "-subj", "/CN=" + name, "-out", self.certificate, "-keyout", self.key)

    def issue(self, name, stem):
        """Writes a certificate for the host name to STEM.pem, and its private key to STEM.key."""
        run(
            *self.NEW_KEY,
            "-subj",
            "/CN=" + name,
            "-CA",
            self.certificate,
            "-CAkey",
            self.key,
            "-out",
            stem + ".pem",
            "-keyout",
            stem + ".key",
            "-addext",
            "subjectAltName=DNS:" + name,
            "-addext",
            "basicConstraints=CA:FALSE",
        )


def require_tls(ensemble, authority):
    """Configures the servers, before they start, to accept only TLS with a client certificate of the authority."""
    authority.issue("probe", ensemble.folder + "/probe")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(ensemble.folder + "/probe.pem", ensemble.folder + "/probe.key")
    for server in ensemble.servers:
        set_certificate(server, authority, host_name(server))
        server.tls = context
        server.jars = [*server.jars, zkserver.JAVA + "/netty-codec.jar"]  # missing from Debian's class path
        server.settings += [
            "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
            "ssl.keyStore.location=%s/keystore.pem" % server.folder,
            "ssl.clientAuth=need",
            "ssl.trustStore.location=" + authority.certificate,
        ]


def set_certificate(server, authority, name):
    stem = server.folder + "/server"
    authority.issue(name, stem)
    write(server.folder + "/keystore.pem", read(stem + ".key") + read(stem + ".pem"))


class Kdc:
    """MIT's KDC on a free loopback port. Programs find it through self.environment."""

    def __init__(self, folder):
        for program, package in ("krb5kdc", "krb5-kdc"), ("kadmin.local", "krb5-admin-server"), ("kinit", "krb5-user"):
            require(program, package)
        self.folder, self.process = folder, None
        address = "127.0.0.1:%d" % zkserver.free_port("127.0.0.1")
        write(
            folder + "/krb5.conf",
            f"""[libdefaults]
default_realm = {REALM}
dns_lookup_kdc = false
dns_canonicalize_hostname = false
rdns = false
[realms]
{REALM} = {{
kdc = {address}
}}
""",
        )
        write(
            folder + "/kdc.conf",
            f"""[realms]
{REALM} = {{
kdc_listen = {address}
kdc_tcp_listen = {address}
database_name = {folder}/principals
key_stash_file = {folder}/stash
}}
[logging]
kdc = FILE:{folder}/kdc.log
""",
        )
        self.environment = {
            "KRB5_CONFIG": folder + "/krb5.conf",
            "KRB5_KDC_PROFILE": folder + "/kdc.conf",
            "KRB5CCNAME": "FILE:%s/tickets" % folder,
        }
        self.run("kdb5_util", "create", "-s", "-P", "master")

    def run(self, *command):
        run(*command, env={**os.environ, **self.environment})

    def start(self):
        write(self.folder + "/kdc.log", "")
        self.process = subprocess.Popen(
            ["krb5kdc", "-n"], env={**os.environ, **self.environment}, stderr=subprocess.DEVNULL
        )
        wait_until(lambda: "commencing operation" in self.log(), 10, "the KDC has started")

    def stop(self):
        self.process.kill()
        self.process.wait()

    def log(self):
        return read(self.folder + "/kdc.log")

    def add(self, principal, keytab, *options):
        """Creates a principal, with options of kadmin's addprinc, and writes its key to the keytab."""
        self.run("kadmin.local", "addprinc", "-randkey", *options, principal)
        self.run("kadmin.local", "ktadd", "-k", keytab, principal)


def require_kerberos(ensemble, kdc):
    """Configures the servers, before they start, to accept only Kerberos. Each has a principal of its own."""
    # The servers run in their own directories.
    ensemble.properties += [
        "-Djava.security.auth.login.config=jaas.conf",
        "-Djava.security.krb5.conf=" + kdc.environment["KRB5_CONFIG"],
    ]
    for server in ensemble.servers:
        principal, keytab = "zookeeper/" + host_name(server), server.folder + "/keytab"
        kdc.add(principal, keytab)
        write(
            server.folder + "/jaas.conf",
            "Server { com.sun.security.auth.module.Krb5LoginModule required "
            'useKeyTab=true storeKey=true keyTab="%s" principal="%s@%s"; };\n' % (keytab, principal, REALM),
        )
        server.settings += [
            "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
            "sessionRequireClientSASLAuth=true",
        ]
