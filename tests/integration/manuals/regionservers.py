# SPDX-License-Identifier: Apache-2.0
"""The fixtures of the tests of etc/examples/zkq-restart-regionserver."""
import http.server
import json
import os
import re
import threading

from harness import SOURCE
from harness.hbase import SERVERS
from harness.recipes import read, write
from harness.zkserver import free_port

SCRIPT = SOURCE + "/etc/examples/zkq-restart-regionserver"
ONLINE, INITIALIZING = "<h2>Server Metrics</h2>", "The RegionServer is initializing!"


def edit_settings(script, settings):
    """Returns the text of the script, in which each line NAME=VALUE of settings has replaced the one of that name."""
    for line in settings.splitlines():
        script, count = re.subn(r"(?m)^%s=.*" % line.partition("=")[0], lambda _: line, script, count=1)
        assert count == 1, "the script has no setting for " + line
    return script


def follow_recipe(site, hbase, settings="settle_s=0"):
    """Uses the displays of "A rolling restart of region servers" up to the run. rs1 to rs3 get the SERVERS of hbase."""
    machines = site.workers("rs1", "rs2", "rs3")
    site.configure(*machines)
    site.run(*machines)
    for machine, server in zip(machines, SERVERS):
        os.chmod(machine.root + "/etc/sudoers.d/zkq-hbase", 0o444)  # the stand-in for sudo has no privileges
        os.chmod(machine.task_home, 0o777)
        machine.install("hostname", "echo " + server)
        machine.install("hbase", 'exec %s "$@"' % hbase.launcher)
        machine.install("systemctl", "exec %s $1 %s" % (hbase.control, server))
    site.run()
    # The first master is down. The tasks' user may have no home directory.
    shown = site.take().replace("master1:16010", "127.0.0.1:%d" % free_port("127.0.0.1"))
    shown = shown.replace("http://master2:16010", hbase.master_url)
    local = "status_url=%s\ndirectory=%s/$ZKQ_WORKER/task/lists\n" % (hbase.status_url, site.folder)
    path = site.desk.home + "/restart.sh"
    write(path, edit_settings(read(path), shown + local + settings))


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        status, text = self.server.answer(self.path)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


def serve(address, answer):
    """Starts a web server. answer takes the path of a request, and returns the status and the text of the reply."""
    server = http.server.HTTPServer(address, Handler)
    server.answer = answer
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    return server


def close(server):
    server.shutdown()
    server.server_close()


class ImitatedHBase:
    """Imitates what the script uses of harness.hbase.HBase. A context manager; folder gets the programs.

    listed maps the servers that the master lists to their start times, and pages those that listen to their replies.
    regions has the regions of each server, which at first is one with the server's name. calls lists the requests
    (VERB, SERVER). after[VERB, SERVER] is called once after that request, which fails if it returns False.
    """

    def __init__(self, folder):
        self.launcher, self.control = folder + "/hbase", folder + "/control"
        self.port = free_port(SERVERS[0])
        self.status_url = "http://HOST:%d/rs-status" % self.port
        self.listed, self.pages, self.listeners, self.calls, self.after, self.starts = ({}, {}, {}, [], {}, 0)
        self.regions = {server: [server] for server in SERVERS}

    def __enter__(self):
        self.master = serve(("127.0.0.1", 0), self.answer)
        self.master_url = "http://127.0.0.1:%d" % self.master.server_port
        curl = 'curl -fsS --noproxy "*" ' + self.master_url
        write(self.control, "#!/bin/sh\nexec %s/$1/$2/\n" % curl, 0o755)
        # The arguments are: CLASS -r SERVER:PORT -o VERB -f FILE
        moves = 'case $5 in\nunload) {0}/unload/$host/ >"$7" ;;\nload) {0}/load/$host/"$(cat "$7")" ;;\nesac\n'
        write(self.launcher, "#!/bin/sh\nhost=${3%:16020}\n" + moves.format(curl), 0o755)
        for server in SERVERS:
            self.start(server)
        return self

    def __exit__(self, kind, value, trace):
        for listener in self.master, *self.listeners.values():
            close(listener)

    @property
    def restarts(self):
        return [server for verb, server in self.calls if verb == "restart"]

    def start(self, server):
        self.kill(server)
        self.starts += 1
        self.listed[server], self.pages[server] = self.starts, (200, ONLINE)
        self.listeners[server] = serve((server, self.port), lambda _: self.pages[server])

    def kill(self, server):
        """The master still lists the server."""
        if server in self.listeners:
            close(self.listeners.pop(server))

    def stop(self, server):
        self.kill(server)
        del self.listed[server]

    def answer(self, path):
        if "/jmx?" in path:
            is_active = not path.startswith("/backup/")
            entries = ";".join("%s,16020,%d" % entry for entry in self.listed.items()) * is_active
            bean = {"tag.liveRegionServers": entries, "tag.isActiveMaster": json.dumps(is_active)}
            return 200, json.dumps({"beans": [bean]}, indent=2, separators=(",", " : "))
        _, verb, server, regions = path.split("/")
        self.calls.append((verb, server))
        if verb == "restart":
            self.start(server)
        elif verb == "unload":
            regions, self.regions[server] = ",".join(self.regions[server]), []
        else:
            self.regions[server] = sorted({*self.regions[server], *filter(None, regions.split(","))})
        has_failed = self.after.pop((verb, server), lambda: None)() is False
        return 500 if has_failed else 200, regions * (verb == "unload")
