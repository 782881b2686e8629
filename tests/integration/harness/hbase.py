#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Runs a real HBase on loopback and on the local file system: a master, three region servers and a table.

Tests use the class HBase. The file is also a command:

    hbase.py fetch DIRECTORY

downloads the jars that tests/environments/hbase/pom.xml pins, and exits with 77 if it cannot.

    hbase.py run DIRECTORY

also starts HBase with a ZooKeeper server of its own, prints their addresses, and runs until SIGINT or SIGTERM.
"""
import argparse
import contextlib
import filecmp
import http.client
import http.server
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import urllib.request

if __name__ == "__main__":
    sys.path[0] = os.path.dirname(sys.path[0])  # the imports below start at tests/integration

from harness import SOURCE, zkserver
from harness.zkserver import free_port, wait_until

POM = SOURCE + "/tests/environments/hbase/pom.xml"
COPY = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
# Debian's Java 17. HBase 2.6 does not support later versions.
JAVA = "/usr/lib/jvm/default-java/bin/java"
JAVA_OPTIONS = [
    "-Xmx400m",
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-Djava.net.preferIPv4Stack=true",
    "--add-opens=java.base/java.nio=ALL-UNNAMED",
    "--add-opens=java.base/java.lang=ALL-UNNAMED",
    "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
    "--add-exports=java.base/jdk.internal.misc=ALL-UNNAMED",
]
MASTER = "127.0.0.1"
# As on real machines, the region servers have the same ports and different addresses, which are also their names.
SERVERS = ("127.0.0.11", "127.0.0.12", "127.0.0.13")
LOG_SETTINGS = """log4j.rootLogger=INFO, OUT
log4j.logger.org.apache.zookeeper=WARN
log4j.appender.OUT=org.apache.log4j.ConsoleAppender
log4j.appender.OUT.target=System.err
log4j.appender.OUT.layout=org.apache.log4j.PatternLayout
log4j.appender.OUT.layout.ConversionPattern=%d{ISO8601} %p %c{1}: %m%n
"""
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def fetch(directory):
    """Downloads the jars into DIRECTORY/lib, unless it has those of the current pin. Returns an exit status."""
    directory = os.path.abspath(directory)
    if os.path.exists(directory + "/pom.xml") and filecmp.cmp(POM, directory + "/pom.xml", shallow=False):
        return 0
    shutil.rmtree(directory + "/lib", ignore_errors=True)
    options = ["-DincludeScope=runtime", "-DoutputDirectory=%s/lib" % directory]
    if not shutil.which("mvn") or subprocess.call(["mvn", "-q", "-B", "-f", POM, COPY, *options]):
        print("cannot download HBase with mvn")
        return zkserver.SKIP
    shutil.copy(POM, directory)
    return 0


def write(path, text, mode=0o644):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    os.chmod(path, mode)


def get(url):
    """Returns the body of a page, or an empty string if it is not served."""
    try:
        with DIRECT.open(url, timeout=60) as reply:
            return reply.read().decode()
    except (OSError, http.client.HTTPException):
        return ""


class Supervisor(http.server.BaseHTTPRequestHandler):
    """Takes the place of systemd, because a task must not start a daemon itself. The path is /VERB/SERVER."""

    def do_POST(self):
        verb, _, server = self.path[1:].partition("/")
        is_valid = verb in ("restart", "stop") and server in SERVERS
        if is_valid:
            getattr(self.server.hbase, verb)(server)
        self.send_response(204 if is_valid else 404)
        self.end_headers()

    def log_message(self, *_):
        pass


class HBase:
    """A context manager. jars: the directory of fetch(). zookeeper: a connect string. folder: for data and logs.

    launcher is a stand-in for bin/hbase, and "control restart|stop SERVER" one for systemctl. Any user can run them.
    restarts lists the servers that restart() was called for. settings[SERVER] has further ones for its next start.
    """

    def __init__(self, jars, zookeeper, folder):
        self.jars, self.zookeeper, self.folder = (os.path.abspath(jars), zookeeper, folder)
        self.launcher, self.control = folder + "/hbase", folder + "/control"
        self.port, self.info_port = free_port(SERVERS[0]), free_port(SERVERS[0])
        self.master_port, self.master_info_port = free_port(MASTER), free_port(MASTER)
        self.master_url = "http://%s:%d" % (MASTER, self.master_info_port)
        self.status_url = "http://HOST:%d/rs-status" % self.info_port
        self.processes, self.restarts, self.settings = ({}, [], {server: {} for server in SERVERS})
        self.exits = contextlib.ExitStack()

    def __enter__(self):
        with self.exits:
            supervisor = self.exits.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Supervisor))
            supervisor.hbase = self
            threading.Thread(target=supervisor.serve_forever, daemon=True).start()
            self.write_files(supervisor.server_port)
            self.exits.callback(lambda: [self.kill(name) for name in self.processes])
            self.spawn(MASTER, "master.HMaster", {})
            for server in SERVERS:
                self.start(server)
            self.wait_until_live(*SERVERS)
            self.call_client("create")
            self.exits = self.exits.pop_all()
        return self

    def __exit__(self, kind, value, trace):
        self.exits.close()

    def write_files(self, supervisor_port):
        settings = {
            "hbase.cluster.distributed": "true",
            "hbase.zookeeper.quorum": self.zookeeper,
            "hbase.rootdir": "file://%s/data" % self.folder,
            "hbase.tmp.dir": self.folder + "/tmp",
            "hbase.unsafe.stream.capability.enforce": "false",
            "hbase.wal.provider": "filesystem",
            "hbase.master.hostname": MASTER,
            "hbase.master.ipc.address": MASTER,
            "hbase.master.port": self.master_port,
            "hbase.master.info.bindAddress": MASTER,
            "hbase.master.info.port": self.master_info_port,
            "hbase.master.wait.on.regionservers.mintostart": len(SERVERS),
            "hbase.regionserver.port": self.port,
            "hbase.regionserver.info.port": self.info_port,
            "hbase.regionserver.handler.count": 5,
            "hbase.regionserver.msginterval": 500,
        }
        for name in ("master", "regionserver", "static"):
            os.makedirs("%s/conf/hbase-webapps/%s" % (self.folder, name))
        properties = ("<property><name>%s</name><value>%s</value></property>\n" % pair for pair in settings.items())
        write(self.folder + "/conf/hbase-site.xml", "<configuration>\n%s</configuration>\n" % "".join(properties))
        write(self.folder + "/conf/log4j.properties", LOG_SETTINGS)
        self.class_path = ":".join([self.folder + "/conf", self.jars + "/lib/*"])
        write(
            self.launcher,
            '#!/bin/sh\nexec %s "$@"\n' % shlex.join([JAVA, *JAVA_OPTIONS, "-cp", self.class_path]),
            0o755,
        )
        curl = 'curl -fsS --noproxy "*" -X POST "http://127.0.0.1:%d/$1/$2"' % supervisor_port
        write(self.control, "#!/bin/sh\nexec %s\n" % curl, 0o755)
        source = os.path.dirname(__file__) + "/HBaseClient.java"
        subprocess.run(
            [JAVA + "c", "-proc:none", "-cp", self.class_path, "-d", self.folder + "/conf", source], check=True
        )

    def spawn(self, name, main, settings):
        options = ["-D%s=%s" % pair for pair in settings.items()]
        with open(self.log_path(name), "ab") as log:
            self.processes[name] = subprocess.Popen(
                [self.launcher, "org.apache.hadoop.hbase." + main, *options, "start"],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.folder,
            )

    def log_path(self, name):
        return "%s/%s.log" % (self.folder, name)

    def start(self, server):
        names = ("unsafe.regionserver.hostname", "regionserver.ipc.address", "regionserver.info.bindAddress")
        settings = {"hbase." + name: server for name in names}
        self.spawn(server, "regionserver.HRegionServer", settings | self.settings[server])

    def stop(self, server):
        self.processes[server].terminate()
        self.processes[server].wait()

    def kill(self, name):
        self.processes[name].kill()
        self.processes[name].wait()

    def restart(self, server):
        self.restarts.append(server)
        self.stop(server)
        self.start(server)

    def is_running(self, server):
        return self.processes[server].poll() is None

    def live_servers(self):
        """Returns the names of the region servers that the master lists."""
        reply = get(self.master_url + "/jmx?qry=Hadoop:service=HBase,name=Master,sub=Server") or "{}"
        entries = [bean.get("tag.liveRegionServers", "") for bean in json.loads(reply).get("beans", [])]
        return sorted(entry.partition(",")[0] for entry in ";".join(entries).split(";") if entry)

    def wait_until_live(self, *servers):
        def are_live():
            for name in (MASTER, *servers):
                if not self.is_running(name):
                    with open(self.log_path(name), encoding="utf-8", errors="replace") as log:
                        raise ChildProcessError("%s has exited: %s" % (name, log.read()[-4000:]))
            pages = (get(self.status_url.replace("HOST", server)) for server in servers)
            return self.live_servers() == sorted(servers) and all("Server Metrics" in page for page in pages)

        wait_until(are_live, 150, "the live region servers are " + ", ".join(servers))

    def call_client(self, verb):
        """Returns the output of HBaseClient.java."""
        with open(self.log_path("client"), "ab") as log:
            return subprocess.check_output([self.launcher, "HBaseClient", verb], stderr=log, text=True)

    def regions(self):
        """Returns the server of each region of the table, in the order of their keys."""
        return self.call_client("regions").split()

    @contextlib.contextmanager
    def traffic(self):
        """Writes and reads in every region meanwhile. Raises an error if a request fails or a row is lost."""
        with open(self.log_path("client"), "ab") as log, subprocess.Popen(
            [self.launcher, "HBaseClient", "traffic"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log
        ) as client:
            client.stdout.readline()
            try:
                yield
            except BaseException:
                client.kill()
                raise
            output = client.communicate()[0].decode()
        if client.returncode != 0:
            raise AssertionError("HBase has not kept serving: " + output)
        print(output, end="")


def run(jars):
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(0))
    with tempfile.TemporaryDirectory(prefix="zkq-hbase-") as folder:
        os.chmod(folder, 0o755)
        ensemble = zkserver.Ensemble(tick_ms=2000, folder=folder + "/zk", heap="512m")
        # The checklist of zkq-ensemble(7), because the user cannot restart this server.
        ensemble.four_letter_words += ",conf"
        ensemble.servers[0].settings = ["maxClientCnxns=300", "autopurge.purgeInterval=1"]
        with ensemble, HBase(jars, ensemble.connect_string, folder) as hbase:
            print("ZooKeeper        %s (%s/zoo.cfg)" % (ensemble.connect_string, ensemble.servers[0].folder))
            print("master           " + hbase.master_url)
            print("region servers   " + " ".join(SERVERS))
            print("status page      " + hbase.status_url)
            print("HBase's launcher " + hbase.launcher)
            print("restart command  %s restart SERVER (also: stop)" % hbase.control)
            print("logs             %s/*.log" % folder)
            print("to stop it all   kill %d" % os.getpid(), flush=True)
            signal.pause()


def main():
    parser = argparse.ArgumentParser(description="a private HBase for tests")
    parser.add_argument("verb", choices=["fetch", "run"])
    parser.add_argument("directory", help="where the jars are kept")
    options = parser.parse_args()
    return fetch(options.directory) or (run(options.directory) if options.verb == "run" else 0)


if __name__ == "__main__":
    sys.exit(main())
