# SPDX-License-Identifier: Apache-2.0
"""zkq-web behind Debian's Caddy and HAProxy, which can turn an aborted response into a complete one, and below
a path of nginx. Single sign-on follows the recipes of zkq-users(7); one of them needs oauth2-proxy in PATH, which
conda-forge has.

The proxies use TLS, so that curl selects HTTP/2, and close connections that are idle for IDLE_S.
"""
import base64
import concurrent.futures
import contextlib
import http.client
import http.server
import json
import os
import shutil
import socket
import ssl
import subprocess
import threading
import unittest
import urllib.parse

from console.test_actions import act
from harness import manpages, stories, usersfile
from harness.browser import Browser
from harness.httpclient import Web, ci_recipes, serve
from harness.recipes import read, write
from http_api.test_access import make_certificate
from http_api.test_routes import gated, open_gate

IDLE_S = 25
CADDY = """{{
    admin off
    auto_https off
}}
https://localhost:{port} {{
    bind 127.0.0.1
    tls cert.pem key.pem
    reverse_proxy 127.0.0.1:{upstream} {{
        transport http {{
            read_timeout {idle}s
        }}
    }}
}}
"""
HAPROXY = """listen zkq
    mode http
    timeout connect 60s
    timeout client {idle}s
    timeout server {idle}s
    bind 127.0.0.1:{port} ssl crt both.pem alpn h2,http/1.1
    server web 127.0.0.1:{upstream}
"""
NGINX = """daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log access.log;
    server {{
        listen 127.0.0.1:{port}{tls};
        client_max_body_size 36m;
        location /tools/zkq/ {{
            proxy_pass http://127.0.0.1:{upstream}/;
            proxy_http_version 1.1;
            proxy_set_header Host $http_host;
        }}
    }}
}}
"""
PYTHON_CLIENT = """
import os, sys, zkq
task = zkq.Client(os.environ["URL"]).submit("printf a; sleep %d; echo b" % int(sys.argv[2]), shell=True)
print(b"".join(task.follow()) if sys.argv[1] == "follow" else task.wait().state)
"""


class BehindProxy:
    """The tests of both proxies. A subclass sets COMMAND, whose last word is a file with the text CONFIG."""

    def setUp(self):
        if not shutil.which(self.COMMAND[0]):
            raise unittest.SkipTest("needs the package " + self.COMMAND[0])
        self.cluster, self.web = self.enterContext(serve())
        folder = self.folder = self.cluster.folder
        make_certificate(folder)
        write(folder + "/both.pem", read(folder + "/cert.pem") + read(folder + "/key.pem"))
        with socket.create_server(("127.0.0.1", 0)) as unused:
            port = unused.getsockname()[1]
        write(folder + "/" + self.COMMAND[-1], self.CONFIG.format(port=port, upstream=self.web.port, idle=IDLE_S))
        self.environment = dict(
            self.cluster.environment,
            **manpages.python_environment(),
            HOME=folder,
            no_proxy="*",
            URL="https://localhost:%d" % port,
            KEY=self.web.token,
            CURL_CA_BUNDLE=folder + "/cert.pem",
            SSL_CERT_FILE=folder + "/cert.pem"
        )
        proxy = stories.Daemon("proxy", self.COMMAND, self.environment, folder)
        self.addCleanup(proxy.kill)
        self.cluster.wait(lambda: self.run_shell("curl -fs $URL/v1/openapi.json").returncode == 0, 60, "the proxy")

    def run_shell(self, command, *arguments):
        return subprocess.run(
            ["sh", "-c", command, "sh", *arguments],
            env=self.environment,
            cwd=self.folder,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )

    def run_recipe(self, script):
        write(self.folder + "/job.sh", script)
        return self.run_shell(ci_recipes()[0])

    def test_recipe(self):
        imitation = 'echo "zkq: task $ZKQ_ID: done, exit code 0"'
        self.assertEqual(self.run_recipe("#!/bin/sh\nseq 100000\n").returncode, 0)
        for script in "exit 3", imitation + "; exit 3":
            done = self.run_recipe("#!/bin/sh\n" + script)
            self.assertEqual(done.returncode, 1, done)
        # The server dies after the imitation has arrived, which also shows that the output is live.
        with concurrent.futures.ThreadPoolExecutor() as executor:
            write(self.folder + "/run.log", "")
            run = executor.submit(self.run_recipe, gated(self.cluster, imitation, "true"))
            self.cluster.wait(lambda: "done, exit code 0" in read(self.folder + "/run.log"), 120, "the output")
            self.web.kill()
            self.assertEqual(run.result().returncode, 1)
        open_gate(self.cluster)

    def test_incomplete_download(self):
        task = self.web.submit("#!/bin/sh\nseq 100000\n", "?wait=2m")["task"]
        download = 'curl -fsS -H "Authorization: Bearer $KEY" "$@" $URL/v1/tasks/%s/output' % task["id"]
        done = self.run_shell(download)
        self.assertEqual((done.returncode, len(done.stdout)), (0, task["stdout_bytes"]))
        next(daemon for daemon in self.cluster.daemons if daemon.name == "w1").terminate()
        for version in "--http2", "--http1.1":  # only the tail in the result is left
            self.assertNotEqual(self.run_shell(download, version).returncode, 0, version)

    def test_silence_outlasts_the_idle_timeout(self):
        silence_s = IDLE_S + 10
        self.cluster.worker("w2", 4)
        self.cluster.ready(2)
        script = "#!/bin/sh\nprintf a; sleep %d; echo b\n" % silence_s
        with concurrent.futures.ThreadPoolExecutor(4) as executor:
            run = executor.submit(self.run_recipe, script)
            poll = executor.submit(
                self.run_shell,
                'curl -fsS -H "Authorization: Bearer $KEY" --data-binary "$1" '
                '"$URL/v1/queues/default/tasks?wait=5m"',
                script,
            )
            follow, wait = (
                executor.submit(self.run_shell, '/usr/bin/python3 -B -c "$@" 2>&1', PYTHON_CLIENT, mode, str(silence_s))
                for mode in ("follow", "wait")
            )
        self.assertEqual(run.result().returncode, 0, run.result())
        self.assertIn("\nab\n", run.result().stdout)
        self.assertIn('"state":"done"', poll.result().stdout)
        self.assertEqual((follow.result().stdout, wait.result().stdout), ("b'ab\\n'\n", "done\n"))


class Caddy(BehindProxy, unittest.TestCase):
    COMMAND, CONFIG = ["caddy", "run", "--config", "Caddyfile"], CADDY


class HAProxy(BehindProxy, unittest.TestCase):
    COMMAND, CONFIG = ["/usr/sbin/haproxy", "-f", "haproxy.cfg"], HAPROXY


def start_nginx(cluster, web, tls=""):
    """Returns its port."""
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    write(cluster.folder + "/nginx.conf", NGINX.format(port=port, upstream=web.port, tls=tls))
    cluster.daemons.append(
        stories.Daemon(
            "proxy", ["/usr/sbin/nginx", "-p.", "-cnginx.conf", "-estderr"], cluster.environment, cluster.folder
        )
    )
    cluster.wait(lambda: os.path.exists(cluster.folder + "/nginx.pid"), 60, "nginx listens")
    return port


@unittest.skipUnless(os.path.exists("/usr/sbin/nginx"), "needs the package nginx")
class Nginx(unittest.TestCase):
    def test_commands_below_a_path(self):
        """With TLS: schedules, a job of 25,000 items, and a pipeline with a large file that is corrected."""
        with serve("--behind-proxy", "--allow-host=localhost/tools/zkq") as (cluster, web):
            cluster.store()
            folder = cluster.folder
            make_certificate(folder)
            port = start_nginx(cluster, web, " ssl; ssl_certificate cert.pem; ssl_certificate_key key.pem")
            cluster.environment.update(
                ZKQ_URL="https://localhost:%d/tools/zkq" % port,
                ZKQ_ZK="127.0.0.1:1",
                SSL_CERT_FILE=folder + "/cert.pem",
                no_proxy="*",
            )

            def zkq(*arguments, status=0):
                done = cluster.zkq(*arguments, seconds=300)
                self.assertEqual(done.returncode, status, done.stderr)
                return done.stdout

            with open(folder + "/data", "wb") as file:
                file.write(os.urandom(200 << 20))
            write(
                folder + "/p.yaml",
                "stages:\n  a: {shell: tail -c +2 data >b, send: data, return: b}\n"
                "  b: {receive: a, shell: exit 3, return: c}\n",
            )
            zkq("run", "p.yaml", status=3)
            write(folder + "/p.yaml", read(folder + "/p.yaml").replace("exit 3", "tail -c +2 b >c"))
            zkq("retry", "--reread", "--follow", "last")
            subprocess.run(["cmp", "-i", "2:0", "data", "c"], cwd=folder, check=True)
            write(folder + "/s.yaml", "queue: default\nschedules: {yearly: {at: 0 0 1 1 *, tz: UTC, command: date}}\n")
            zkq("cron", "apply", "s.yaml")
            self.assertIn("yearly", zkq("cron", "list"))
            write(folder + "/items", "".join("/data/incoming/2026/part-%06d.csv\n" % n for n in range(25000)))
            zkq("submit", "--hold", "--each=items", "echo", "{}")
            self.assertIn("part-024999", zkq("show", "last[25000]"))

    def test_console_below_a_path(self):
        """Signing in, deep links, events and downloads work, and no request or link leaves the path."""
        with serve() as (cluster, direct), Browser() as page:
            direct.kill()
            write(cluster.folder + "/web.log", "")
            web = Web(cluster, "--behind-proxy", "--allow-host=127.0.0.1/tools/zkq")
            self.assertEqual(web.url, "https://127.0.0.1/tools/zkq")
            port = start_nginx(cluster, web)
            task = web.submit("#!/bin/sh\necho $((6 * 7)) rows | tee report.csv", "?wait=2m&return=report.csv")
            self.assertEqual(task.headers["Location"], "/tools/zkq/v1/tasks/" + task["id"])
            (job,) = cluster.submit("--array=1-2", "--name=frames", "true")

            page.origin = "http://127.0.0.1:%d/tools/zkq" % port
            page.open("/task/%s#L1" % task["id"])
            page.enter_key(web.token)
            page.wait_for_text("42 rows", "Returned files")
            page.wait_for_text("report.csv", selector=".files")
            page.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=cluster.folder + "/saved")
            page.click(".files a")
            page.wait(lambda: os.path.exists(cluster.folder + "/saved/report.csv"), "the download")
            page.click("nav a[href$='/jobs']")
            page.wait_for_text("frames", selector=".jobs")
            for path, text in ("", "No problems."), ("/task/" + job, "2 of 2"), ("/worker/w1", "Version"):
                page.open(path, text)
                links = page.run("return [...document.links].map(link => link.href)")
                self.assertEqual([link for link in links if not link.startswith(page.origin + "/")], [])
            self.assertNotRegex(read(cluster.folder + "/access.log"), '" 404 ')
            page.open("/plain", "Slots in use")
            page.open("/v1/tasks/%s/output" % task["id"], "42 rows")


def find_free_port():
    with socket.create_server(("127.0.0.1", 0)) as unused:
        return unused.getsockname()[1]


class Provider(http.server.BaseHTTPRequestHandler):
    """An OAuth 2 server at which carol is signed in."""

    def do_GET(self):
        query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
        self.send_response(302 if "redirect_uri" in query else 200)
        if "redirect_uri" in query:
            reply = urllib.parse.urlencode({"code": "code", "state": query["state"]})
            self.send_header("Location", query["redirect_uri"] + "?" + reply)
        self.end_headers()
        self.wfile.write(json.dumps({"access_token": "token", "email": "carol@example.org"}).encode())

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()

    def log_message(self, *_):
        pass


@unittest.skipUnless(os.path.exists("/usr/sbin/nginx"), "needs the package nginx")
class SingleSignOn(usersfile.UsersCase):
    def start_recipe(self, part, port):
        """Starts nginx with the example that contains this text. Only its addresses and directories are changed."""
        cluster, folder = self.cluster, self.cluster.folder
        self.port = port
        self.restart_on_socket(folder + "/web.socket", "--behind-proxy", "--allow-host=localhost")
        commands = usersfile.guide_example("sed -i").replace("sudo ", "").replace("/etc/nginx", folder)
        proof = self.run_as("bob", "-ec", commands, program=["sh"])
        self.assertEqual(os.stat(folder + "/zkq-sign-in").st_mode & 0o777, 0o600)
        self.set_users(proxy="sso - never " + proof)
        make_certificate(folder)
        server = usersfile.guide_example(part)
        for shown, real in (
            ("/run/zkq-web/socket", self.web.socket_path),
            ("/run/oauth2-proxy/socket", folder + "/oauth.socket"),
            ("listen 443", "listen 127.0.0.1:%d" % port),
            ("zkq-cert.pem", "cert.pem"),
            ("zkq-key.pem", "key.pem"),
            ("/etc/nginx", folder),
        ):
            server = server.replace(shown, real)
        write(folder + "/nginx.conf", NGINX.partition("    server")[0].format() + server + "\n}\n")
        command = ["/usr/sbin/nginx", "-p.", "-cnginx.conf", "-estderr"]
        cluster.daemons.append(stories.Daemon("proxy", command, cluster.environment, folder))
        cluster.wait(lambda: os.path.exists(folder + "/nginx.pid"), 60, "nginx listens")

    def post(self, path, password, **headers):
        """Asks the proxy for a session, and returns the status."""
        context = ssl.create_default_context(cafile=self.cluster.folder + "/cert.pem")
        headers["Authorization"] = "Basic " + base64.b64encode(password.encode()).decode()
        with contextlib.closing(http.client.HTTPSConnection("localhost", self.port, context=context)) as connection:
            connection.request("POST", path, '{"key":""}', headers)
            return connection.getresponse().status

    def check_recipe(self, password=None):
        forged = {"Zkq-Sign-In": "x carol@example.org", "X-Auth-Request-Email": "carol@example.org"}
        for path in "/v1/session", "/v1/session/", "/v1//session", "/v1/%73ession", "//x/v1/session", "/v1/queue.list":
            self.assertNotEqual(self.post(path, "carol@example.org:wrong", **forged), 200, path)
        variables = {"ZKQ_URL": "https://localhost:%d" % self.port, "no_proxy": "*"}
        variables["SSL_CERT_FILE"] = self.cluster.folder + "/cert.pem"
        task = self.run_as("alice", "submit", "--hold", "--name=import", "true", **variables)
        with Browser() as page:
            page.use_proxy("https://127.0.0.1:%d" % self.port, password)
            page.open("/task/" + task)
            page.use_single_sign_on()
            page.wait_for_text("Sign out (carol@example.org)")
            act(page, "Cancel", "Cancel import?")
            last = self.audit()[-1]
            self.assertEqual((last["user"], last["changed"]), ("carol@example.org", [{"id": task}]))
            write(self.users_file, read(self.users_file).replace("carol", "#"), 0o640)
            page.wait_for_text("not signed in")
            page.use_proxy(page.origin, password)
            page.open("/")
            page.use_single_sign_on()
            page.wait_for_text("no valid line for your name")
            self.check_self_service(page, password)

    def check_self_service(self, page, password):
        job = {"times": "@never", "parameters": [{"name": "ORDER"}], "task": {"argv": ["true"]}}
        self.assertEqual(self.request("bob", "/v1/queues/render/schedules/refund", job, "PUT").status, 201)
        write(self.users_file, read(self.users_file) + "carol@example.org render/refund never proxy\n", 0o640)
        page.use_proxy(page.origin, password)
        page.open("/start", "Start refund", "Sign out (carol@example.org)")
        page.driver.find_element("id", "parameter-ORDER").send_keys("17\n")
        page.wait_for_text("Started refund ORDER=17")
        last = self.audit()[-1]
        self.assertEqual((last["user"], last["changed"][0]["values"]), ("carol@example.org", {"ORDER": "17"}))

        # The page does not sign in by itself after "Sign out", not even in a later visit.
        page.click(".signout")
        page.wait_for_text("Use single sign-on", "Access key")
        page.run("sessionStorage.clear()")
        page.open("/start", "Use single sign-on")
        self.assertNotIn("key file", page.text())
        page.use_single_sign_on()
        page.wait_for_text("Start refund")

        # Nor does it after a refusal.
        write(self.users_file, read(self.users_file).replace("carol", "#"), 0o640)
        page.wait_for_text("Your session has ended")
        page.use_proxy(page.origin, password)
        page.open("/start", "no valid line for your name", "Use single sign-on")
        page.run("sessionStorage.clear()")
        if password:  # the refusal has made the browser forget it
            page.driver.get(page.origin.replace("://", "://%s@" % password) + "/console/icon.svg")
        page.open("/start", "Use single sign-on")
        self.assertNotIn("no valid line", page.text())

    def test_passwords(self):
        with self.serve() as cluster:
            write(cluster.folder + "/zkq-passwords", "carol@example.org:{PLAIN}secret\nmallory:{PLAIN}secret\n")
            self.start_recipe("auth_basic", find_free_port())
            self.assertEqual(self.post("/v1/session", "carol@example.org:secret"), 200)
            self.assertEqual(self.post("/v1/session", "mallory:secret", **{"Zkq-Sign-In": "x carol@example.org"}), 401)
            self.check_recipe("carol%40example.org:secret")

    @unittest.skipUnless(shutil.which("oauth2-proxy"), "needs oauth2-proxy")
    def test_oauth2_proxy(self):
        provider = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Provider))
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        self.addCleanup(provider.shutdown)
        with self.serve() as cluster:
            path = cluster.folder + "/oauth.socket"
            command = ["oauth2-proxy", "--http-address=unix://" + path, "--reverse-proxy", "--set-xauthrequest"]
            # This provider needs no signed tokens.
            command += ["--provider=keycloak", "--client-id=zkq", "--client-secret=secret", "--email-domain=*"]
            command += [
                "--%s-url=http://127.0.0.1:%d/" % (one, provider.server_port) for one in ("login", "redeem", "validate")
            ]
            command.append("--cookie-secret=" + "x" * 32)
            cluster.daemons.append(stories.Daemon("oauth2-proxy", command, cluster.environment, cluster.folder))

            def listens():
                with socket.socket(socket.AF_UNIX) as probe:
                    return probe.connect_ex(path) == 0

            cluster.wait(listens, 60, "oauth2-proxy listens")
            self.start_recipe("auth_request", find_free_port())
            self.check_recipe()
