# SPDX-License-Identifier: Apache-2.0
"""Tests installation, upgrade and removal of the Debian packages on a real systemd.

The packages are built by etc/package and expected in --build, beside a copy of tests/audit/audit. The tests need root
and systemd-nspawn.
"""
import glob
import json
import os
import re
import shlex
import subprocess
import tempfile
import unittest

from console.test_actions import act
from console.test_stored_jobs import type_into
from harness import browser, nspawn, stories
from harness.stories import OPTIONS
from harness.usersfile import guide_example
from harness.zkserver import wait_until
from install import shutdown, web_port

PASSWORD = "anna%40example.org:secret"  # as in a URL
PIPELINE = """stages:
  extract: {shell: seq 3000000 > rows, return: rows}
  parts: {array: 1-20, receive: extract, shell: "split -n l/{}/20 rows | tr 0 x > part{}", return: "part{}"}
  merge: {receive: parts, not-on: node, shell: cat $(ls -v part*) > merged, return: merged}
"""
# A task that tries to listen in place of zkq-web and oauth2-proxy until /run/over exists. It prints what it has taken,
# and what it has received there.
IMPOSTOR = """
import contextlib, os, select, socket
wanted = {("127.0.0.1", 8642), ("127.0.0.1", 4180), "/run/zkq-web/socket", "/run/oauth2-proxy/socket"}
listeners = []
while not os.path.exists("/run/over"):
    for address in sorted(wanted, key=str):
        is_path = isinstance(address, str)
        with contextlib.suppress(OSError):
            if is_path:
                os.makedirs(os.path.dirname(address), exist_ok=True)
                os.unlink(address)
        with contextlib.suppress(OSError):
            listeners.append(socket.create_server(address, family=socket.AF_UNIX if is_path else socket.AF_INET))
            wanted.remove(address)
            print("took", address, flush=True)
    for listener in select.select(listeners, [], [], 0.001)[0]:
        print("received", listener.accept()[0].recv(4096), flush=True)
"""
# Imitates oauth2-proxy. Like that program, it leaves the mode of its socket to the umask.
OAUTH2_PROXY = """#!/usr/bin/python3
import http.server, socketserver, sys
options = dict(word.partition("=")[::2] for word in sys.argv[1:])
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(202 if self.headers["Cookie"] == open(options["--config"]).read() else 401)
        self.send_header("X-Auth-Request-Email", "anna@example.org")
        self.end_headers()
socketserver.UnixStreamServer(options["--http-address"].removeprefix("unix://"), Handler).serve_forever()
"""


class Packages(unittest.TestCase):
    def install(self, machine, packages):
        """Runs the README's first command in the directory with the packages, and returns the other commands."""
        # Triggers of man-db take longer than all the rest; and there may be a policy that forbids all services.
        machine.run("rm -f /usr/sbin/policy-rc.d /var/lib/man-db/auto-update")
        install, _, others = nspawn.readme("## Installation")[0].partition("\n")
        said = machine.run('apt() { apt-get -qy "$@"; }; cd %s && %s' % (packages, install))
        self.assertIn("sudo zkq admin init --zk=", said)
        for unit in "zkq-dispatcher", "zkq-worker":
            machine.run("systemctl start %s; journalctl --sync" % unit)
            self.assertEqual(machine.run("systemctl is-active %s" % unit, check=False), "inactive\n")
            self.assertIn("/etc/zkq/zkq.conf", machine.run("journalctl -u %s" % unit))
        self.assertEqual(machine.run("systemctl is-active zkq-web", check=False), "inactive\n")
        self.assertEqual(
            machine.run("systemctl is-enabled zkq-store; systemctl is-active zkq-store", check=False),
            "disabled\ninactive\n",
        )
        return others

    def start(self, machine, packages, servers=None):
        """Does what the README says, and returns the ZooKeeper servers. By default, starts one."""
        servers = servers or machine.zookeeper()
        commands = self.install(machine, packages).replace(nspawn.SERVERS, servers).splitlines()
        self.assertIn("Linux", machine.run("\n".join(["set -e", *commands])))
        return servers

    def check_console(self, machine, task):
        """The service serves the installed page and the cluster's data, is confined, and does not log its key."""
        self.assertEqual(machine.run("systemctl is-active zkq-web", check=False), "active\n")
        origin, _, key = machine.run("zkq web --print-link").strip().partition("/#key=")
        curl = "curl -fsS --noproxy '*' "
        self.assertIn("/console/", machine.run(curl + origin))
        machine.run(curl + origin + "/console/style.css")
        self.assertIn(" 401 ", machine.run(curl + "-i --no-fail %s/plain" % origin).splitlines()[0])
        session = machine.run(curl + "-H 'Origin: %s' --json '{\"key\":\"%s\"}' %s/v1/session" % (origin, key, origin))
        curl += "-H 'Zkq-Session: %s' " % json.loads(session)["token"]
        self.assertIn(task, machine.run(curl + origin + "/v1/tasks"))
        machine.run(curl + "%s/v1/tasks/%s/output" % (origin, machine.run("zkq submit -w -- echo hello").strip()))
        self.assertNotIn(key, machine.run("journalctl -u zkq-web"))
        self.assertEqual(machine.run("stat -c %%U /proc/%s" % machine.pid("zkq-web")), "zkq-web\n")
        machine.run("systemd-analyze security --threshold=15 zkq-web")

    def check_python(self, machine):
        """The Python package finds the library and the configuration, and pytest finds its fixtures."""
        program = "import zkq; print(zkq.Executor(cpus=0.1).submit(pow, 2, 10).result())"
        self.assertEqual(machine.run("/usr/bin/python3 -c '%s'" % program), "1024\n")
        self.assertIn(
            "zkq_client", machine.run("mkdir /run/empty; cd /run/empty; /usr/bin/python3 -m pytest --fixtures")
        )

    def test_install_upgrade_remove_purge(self):
        """Nothing starts until servers are configured. Running tasks survive an upgrade, and removal waits for them. A
        purge keeps the data in ZooKeeper, its access keys and the files of the store."""
        with nspawn.Machine() as machine:
            servers = self.start(machine, "/opt/build")
            self.assertIn("/var/lib/zkq-task\n", machine.run("zkq run -q --shell 'touch file && rm file && pwd'"))
            self.assertIn(
                "zkq-task\n",
                machine.run("cd /run; printf '#!/bin/sh\\nid -un >name' >job; zkq run --return name ./job; cat name"),
            )

            task = machine.submit("sh -c 'until [ -e /run/go ]; do sleep 0.1; done'")
            self.check_console(machine, task)
            web, store = machine.pid("zkq-web"), machine.pid("zkq-store")
            worker, dispatcher = machine.pid("zkq-worker"), machine.pid("zkq-dispatcher")
            with web_port.never_free(self, machine):
                machine.run("dpkg -i /opt/build/*.deb")
            self.assertNotIn(machine.pid("zkq-worker"), (worker, "0"))
            self.assertNotIn(machine.pid("zkq-dispatcher"), (dispatcher, "0"))
            self.assertNotIn(machine.pid("zkq-web"), (web, "0"))
            self.assertNotIn(machine.pid("zkq-store"), (store, "0"))
            self.assertIn(servers, machine.run("cat /etc/zkq/zkq.conf"))
            self.check_python(machine)
            with tempfile.TemporaryFile("w+") as said:
                removal = subprocess.Popen(machine.command("dpkg --remove zkq-worker"), stdout=said, stderr=said)
                wait_until(
                    lambda: "draining" in machine.run("systemctl show -P StatusText zkq-worker"),
                    20,
                    "the worker drains",
                )
                shutdown.check_login(machine)
                self.assertIn("RUNNING", machine.run("zkq show " + task))
                machine.run("touch /run/go")
                self.assertEqual(removal.wait(60), 0)
                said.seek(0)
                self.assertIn("waits for those that run", said.read())
            self.assertEqual(machine.end(task), ("done", 1))
            shutdown.check_removed(machine)

            key = machine.run("cut -d: -f2- /etc/zkq/keys/admin").strip()
            self.assertIn(
                "/etc/zkq/keys",
                machine.run(
                    "dpkg --purge python3-zkq zkq-store zkq-web zkq-worker zkq-dispatcher libzkq-dev zkq libzkq0"
                ),
            )
            self.assertEqual(web_port.listeners(machine), [])
            machine.run("test ! -e /etc/systemd/system/zkq-web.socket.d")
            machine.run("test -s /var/lib/zkq-store/id && rm -r /var/lib/zkq-store")
            self.assertEqual(
                machine.run("find /etc/zkq /var/lib/zkq* -type f | sort", check=False),
                "/etc/zkq/keys/admin\n/etc/zkq/keys/read\n/etc/zkq/keys/store\n/etc/zkq/keys/worker\n",
            )
            self.assertIn(
                "queues",
                machine.run(
                    '/usr/bin/python3 -c \'import kazoo.client as k; c = k.KazooClient("%s"); c.start(); '
                    'c.add_auth("digest", "%s"); print(c.get_children("/zkq"))\'' % (servers, key)
                ),
            )

    def set_up_users(self, machine):
        """Follows zkq-users(7), and returns the function that runs a command as the CI system."""

        def follow(part):
            return machine.run("set -e\n" + guide_example(part))

        def append(path, text):
            machine.run("printf '%%s\\n' %s >> %s" % (shlex.quote(text), path))

        def run_as_ci(command, **options):
            variables = "PATH=/usr/bin:/bin HOME=/home/ci SSL_CERT_FILE=/etc/nginx/zkq-cert.pem"
            return machine.run("cd /home/ci && runuser -u ci -- env -i %s %s" % (variables, command), **options)

        # What the guide takes for granted: a queue with a worker, a host name, a certificate, passwords and an account.
        machine.run(
            "set -e; zkq queue create data; printf '[worker]\\nqueues = default,data\\n' >> /etc/zkq/zkq.conf; "
            "systemctl restart zkq-worker; echo 127.0.0.1 zkq.example.org >> /etc/hosts; "
            "useradd -m ci; cd /etc/nginx; rm -f sites-enabled/default; "
            "echo 'anna@example.org:{PLAIN}secret' > zkq-passwords; chmod 644 zkq-passwords; "
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=zkq.example.org "
            "-addext subjectAltName=DNS:zkq.example.org -keyout zkq-key.pem -out zkq-cert.pem; chmod 644 zkq-cert.pem"
        )
        follow("key data --new")
        append("/etc/zkq/zkq.conf", guide_example("[web]"))
        follow("touch /etc/zkq/users")
        command = guide_example("$ zkq token").splitlines()[0].removeprefix("$ ")
        proofs = iter([run_as_ci(command).strip(), follow("sed -i").strip()])
        append("/etc/zkq/users", re.sub(r"sha256:\S+", lambda _: next(proofs), guide_example("\nsso ")))
        machine.run("runuser -u zkq-web -- env -i PATH=/usr/bin:/bin zkq web --check-config")
        append("/etc/nginx/conf.d/zkq.conf", guide_example("auth_basic"))
        follow("reload-or-restart nginx")
        return run_as_ci

    def test_personal_access(self):
        """An administrator adds a person and a CI system. The person signs in through nginx and cancels a task, the
        audit file names that person, and removing the line signs them out."""
        browser.skip_unless_installed()
        if not os.path.exists("/usr/sbin/nginx") or not os.path.exists("/usr/sbin/logrotate"):
            self.skipTest("needs the packages nginx and logrotate")
        with nspawn.Machine() as machine:
            self.start(machine, "/opt/build")
            run_as_ci = self.set_up_users(machine)
            self.assertEqual(run_as_ci(guide_example("run -- uname")), "Linux\n")
            task = run_as_ci("zkq --url https://zkq.example.org submit --name=import sleep 1000").strip()
            self.assertEqual(
                machine.run("runuser -u zkq-web -- find /etc/zkq/keys -type f -readable | sort"),
                "/etc/zkq/keys/data\n/etc/zkq/keys/read\n",
            )
            self.assertEqual(run_as_ci("find /etc/zkq/keys /etc/nginx/zkq-sign-in -type f -readable", check=False), "")

            with machine.network(), browser.Browser() as page:
                page.use_proxy("https://127.0.0.1", PASSWORD)
                page.open("/task/" + task)
                page.use_single_sign_on()
                page.wait_for_text("Sign out (anna@example.org)", "Running")
                act(page, "Cancel", "Cancel import?")
                self.assertEqual(machine.end(task)[0], "cancelled")
                machine.run("sed -i '/^anna@/d' /etc/zkq/users")
                page.wait_for_text("not signed in")
                page.use_proxy(page.origin, PASSWORD)
                page.open("/")
                page.use_single_sign_on()
                page.wait_for_text("no valid line for your name")

            search = re.sub(r"data\.0\.\w+", task, guide_example("sudo grep").splitlines()[0].removeprefix("$ "))
            lines = map(json.loads, machine.run(search).splitlines())
            self.assertEqual(
                [(line["method"], line["user"]) for line in lines if line.get("changed")],
                [("task.submit", "ci"), ("task.cancel", "anna@example.org")],
            )
            machine.run("logrotate --force /etc/logrotate.d/zkq-web && test -s /var/log/zkq-web/audit.1")
            run_as_ci(guide_example("run -- uname"))
            self.assertIn('"user":"ci"', machine.run("cat /var/log/zkq-web/audit"))

    def test_self_service(self):
        """An administrator publishes a job as zkq-runbooks(7) says. A support person signs in through nginx and starts
        it from the form, and the audit file names that person and the values."""

        def example(part):
            return guide_example(part, "zkq-runbooks.7.md")

        browser.skip_unless_installed()
        if not os.path.exists("/usr/sbin/nginx"):
            self.skipTest("needs the package nginx")
        with nspawn.Machine() as machine:
            self.start(machine, "/opt/build")
            self.set_up_users(machine)
            machine.run("printf '%%s\\n' %s >/root/runbooks.yaml" % shlex.quote(example("Refund one order")))
            machine.run("cd /root && zkq cron apply runbooks.yaml")
            machine.run("echo 'sam@example.org:{PLAIN}secret' >>/etc/nginx/zkq-passwords")
            machine.run("printf '%%s\\n' %s >>/etc/zkq/users" % shlex.quote(example("# NAME")))

            with machine.network(), browser.Browser() as page:
                page.use_proxy("https://127.0.0.1", "sam%40example.org:secret")
                page.open("/start", "Start refund")
                type_into(page, "MODE", "apply")
                type_into(page, "ORDER", "481516\n")
                page.wait_for_text("apply the refund of order 481516")

            line = json.loads(machine.run(example("sudo grep").splitlines()[0].removeprefix("$ ")))
            shown = json.loads(example("sudo grep").partition("\n")[2])
            self.assertEqual(line.pop("changed")[0]["values"], shown.pop("changed")[0]["values"])
            self.assertEqual({name: line[name] for name in shown}, shown)

    def test_no_task_takes_the_place_of_a_server(self):
        """With both recipes, a person signs in across restarts, while a task gets only the unused ports."""
        if not os.path.exists("/usr/sbin/nginx"):
            self.skipTest("needs the package nginx")
        with nspawn.Machine() as machine:

            def save(path, text, mode="644"):
                machine.run("printf %%s %s > %s && chmod %s %s" % (shlex.quote(text), path, mode, path))

            def signs_in(credential):
                curl = "curl -sS --noproxy '*' --cacert /etc/nginx/zkq-cert.pem --json '{\"key\":\"\"}' "
                reply = machine.run(curl + credential + " https://zkq.example.org/v1/session", check=False)
                return '"user":"anna@example.org"' in reply

            self.start(machine, "/opt/build")
            self.set_up_users(machine)
            save("/usr/local/bin/oauth2-proxy", OAUTH2_PROXY, "755")
            save("/etc/oauth2-proxy.cfg", "session=valid", "600")
            save("/etc/systemd/system/oauth2-proxy.service", guide_example("[Service]"))
            task = machine.submit("/usr/bin/python3 -c " + shlex.quote(IMPOSTOR))
            wait_until(lambda: "8642" in machine.run("zkq logs " + task, check=False), 120, "the task has the ports")
            machine.run("systemctl enable --now oauth2-proxy")
            for recipe, credential, units in (
                ("auth_basic", "-u anna@example.org:secret", ["zkq-web"]),
                ("auth_request", "-b session=valid", ["zkq-web", "oauth2-proxy"]),
            ):
                save("/etc/nginx/conf.d/zkq.conf", guide_example(recipe))
                machine.run("systemctl restart nginx")
                for unit in units:
                    machine.run("systemctl stop " + unit)
                    self.assertFalse(signs_in(credential))
                    for action in "start", "kill --signal=KILL":
                        machine.run("systemctl reset-failed; systemctl %s %s" % (action, unit))
                        wait_until(lambda: signs_in(credential), 60, "anna signs in")
                self.assertFalse(signs_in(credential + "-wrong"))
            machine.run("touch /run/over; zkq wait " + task)
            self.assertEqual(machine.run("zkq logs " + task), "took ('127.0.0.1', 4180)\ntook ('127.0.0.1', 8642)\n")

    def test_readers_administrators_and_review(self):
        """The remaining recipes of zkq-users(7) work, and leave the dispatcher its key."""
        if not os.path.exists("/usr/sbin/nginx"):
            self.skipTest("needs the package nginx")
        with nspawn.Machine() as machine:
            self.start(machine, "/opt/build")
            run_as_ci = self.set_up_users(machine)
            link = machine.run("zkq web --print-link").strip()
            self.assertIn("data", run_as_ci("ZKQ_CONFIG=/dev/null zkq --url '%s' queue list" % link))
            for part in "key read --new", "key data.read", "usermod", "cron list":
                machine.run("set -e\n" + guide_example(part))
            run_as_ci("ZKQ_CONFIG=/dev/null zkq --url '%s' queue list; test $? = 77" % link)
            machine.run("systemctl restart zkq-dispatcher")
            for keys, command in ("data.read", "queue show data"), ("admin", "run -Q default true"):
                machine.run("sed -i 's/^ci  *[^ ]*/ci %s/' /etc/zkq/users" % keys)
                run_as_ci("zkq --url https://zkq.example.org " + command)

    def test_tasks_stop_first_at_shutdown(self):
        with nspawn.Machine() as machine:
            self.start(machine, "/opt/build")
            shutdown.check_power_off(self, machine, lambda: machine.run("dpkg -i /opt/build/zkq-worker_*.deb"))

    def start_two_machines(self, head, node):
        """Follows the README on two machines that share only a private network. Only node has a worker.

        On head, the name of the ZooKeeper server is a loopback address, as Debian sets it up, and there is no default
        route. The store must still announce an address that node can use."""
        subprocess.run(
            "ip link add lan netns {} type veth peer lan netns {}".format(head.first(), node.first()).split(),
            check=True,
        )
        for machine, name, address, server in (head, "head", "192.0.2.1", "127.0.1.1"), (
            node,
            "node",
            "192.0.2.2",
            "192.0.2.1",
        ):
            machine.run(
                "hostname %s && ip address add %s/24 dev lan && ip link set lan up && echo %s head >> /etc/hosts"
                % (name, address, server)
            )
        head.run(
            "systemd-run -q --socket-property=ListenStream=0.0.0.0:2181 /lib/systemd/systemd-socket-proxyd "
            + head.zookeeper()
        )
        self.start(head, "/opt/build", "head:2181")
        self.install(node, "/opt/build")
        files = head.run("tar c -C /etc zkq/zkq.conf zkq/keys/worker | base64")
        node.run("echo '%s' | base64 -d | tar x -C /etc && systemctl start zkq-worker" % files)
        head.run("systemctl stop zkq-worker; mkdir /srv/work")
        head.before = "set -e; cd /srv/work; "

    @stories.slow
    def test_large_files_between_machines(self):
        with nspawn.Machine() as head, nspawn.Machine() as node:
            self.start_two_machines(head, node)
            self.assertIn("/var/lib/zkq-store at 192.0.2.1:9796", head.run("systemctl show -P StatusText zkq-store"))
            head.run("systemd-analyze security --threshold=15 zkq-store")
            self.assertEqual(head.run("stat -c %%U /proc/%s" % head.pid("zkq-store")), "zkq-store\n")
            self.assertEqual(
                head.run("runuser -u zkq-store -- find /etc/zkq/keys -type f -readable"), "/etc/zkq/keys/store\n"
            )

            head.run(
                "mkdir project; head -c 300k /dev/urandom > project/code; seq 2700000 > orders.csv; "
                "printf '#!/bin/sh\\nsha256sum project/code orders.csv > report; seq 30000' > report.sh"
            )
            task = head.run("zkq submit -w --send project --send orders.csv --return report ./report.sh").strip()
            head.run(
                "head -c 200M /dev/urandom > model; cksum model > sum; "
                "zkq run --send model --send sum --array 1-200 --shell 'cksum model | cmp - sum'",
                seconds=900,
            )

            # The worker's disk is erased, and the store moves to another directory.
            node.run("dpkg --purge zkq-worker")
            head.run("systemctl stop zkq-store; mv /var/lib/zkq-store /srv/store")
            self.assertIn(
                "reset-store", head.run("systemctl start zkq-store || { journalctl --sync; journalctl -u zkq-store; }")
            )
            head.run(
                "printf '[store]\\ndirectory = /srv/store\\n' >> /etc/zkq/zkq.conf; systemctl start zkq-store zkq-worker"
            )
            head.run("zkq get {0}; sha256sum -c report; zkq logs {0} > log; seq 30000 | cmp - log".format(task))
            head.run("zkq run --receive %s --send project --send orders.csv -- sha256sum -c report" % task)

    def test_pipeline_that_loses_a_machine(self):
        with nspawn.Machine() as head:
            with nspawn.Machine() as node:
                self.start_two_machines(head, node)
                head.run("cat > etl.yaml <<'END'\n%sEND" % PIPELINE)
                job = head.run("zkq submit --file etl.yaml").strip()
                head.run("zkq wait %s/parts" % job)
                node.run("ip link set lan down")
            head.run(
                "systemctl start zkq-worker; zkq wait {0}; zkq get {0}/merge; seq 3000000 | tr 0 x | cmp - merged".format(
                    job
                )
            )

    def test_upgrade_under_load(self):
        """The packages in the subdirectory "older" are upgraded under load, while one dispatcher, one worker and
        one client keep the old version. Each task runs once, a long task continues, and the transaction log is valid.
        tests/run builds these packages from the preceding release."""
        if not glob.glob(OPTIONS.build + "/older/*.deb"):
            self.skipTest("there are no packages of the previous release")
        with nspawn.Machine() as machine:
            self.start(machine, "/opt/build/older")
            machine.run("for one in /opt/build/older/*.deb; do dpkg -x $one /opt/older; done")
            for one in "dispatcher --name=old", "worker --name=old --state-dir=/var/lib/old":
                machine.run("systemd-run -q /opt/older/usr/sbin/zkq-" + one)
            wait_until(
                lambda: machine.run("zkq worker list --no-header").count("\n") == 2, 20, "both workers are there"
            )
            task = machine.submit("sh -c 'until [ -e /run/go ]; do sleep 0.1; done'")
            # 127: while the packages unpack, the command may have a library that is too old for it.
            machine.run(
                "systemd-run -q --unit=load sh -c 'until [ -e /run/over ]; do "
                "zkq submit -w -- sleep 0.1 >> /run/ids || [ $? = 127 ] || echo refused >> /run/ids; done'"
            )
            # Both clients run a task on both workers.
            everywhere = (
                "zkq ping --wait && zkq submit --all-workers --wait true && LD_LIBRARY_PATH=$(dirname "
                "$(find /opt/older -name libzkq.so.0)) /opt/older/usr/bin/zkq submit --all-workers --wait true"
            )
            old_version = machine.run("dpkg-query -W zkq")
            machine.run("dpkg -i /opt/build/*.deb")
            self.assertNotEqual(machine.run("dpkg-query -W zkq"), old_version)
            machine.run(everywhere + " && zkq run -- true")
            # The other dispatcher leads now.
            machine.run("systemctl restart zkq-dispatcher && %s && zkq run -- true" % everywhere)
            machine.run(
                "touch /run/over /run/go; while systemctl -q is-active load; do sleep 0.1; done; xargs zkq wait < /run/ids"
            )
            self.assertEqual(machine.end(task), ("done", 1))
            machine.run("/opt/build/audit /tmp/zkq-zk-*/zk1/version-2")

    def test_upgrade_keeps_the_address_of_web(self):
        """The preceding release has opened its socket by itself."""
        if not glob.glob(OPTIONS.build + "/older/*.deb"):
            self.skipTest("there are no packages of the previous release")
        with nspawn.Machine() as machine:
            self.start(machine, "/opt/build/older")
            web_port.set_address(machine, "127.0.0.1:9001")
            machine.run("systemctl restart zkq-web && dpkg -i --force-confold /opt/build/*.deb")
            self.assertEqual(web_port.listeners(machine), web_port.with_ipv6(machine, "127.0.0.1:9001"))
            with web_port.never_free(self, machine, 9001):
                self.assertTrue(web_port.answers(machine, "127.0.0.1:9001"))
                machine.run("systemctl stop zkq-web && dpkg -i --force-confold /opt/build/*.deb")
                machine.run("systemctl start zkq-web")
            self.assertEqual(web_port.listeners(machine), web_port.with_ipv6(machine, "127.0.0.1:9001"))
