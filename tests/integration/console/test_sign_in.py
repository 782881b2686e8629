# SPDX-License-Identifier: Apache-2.0
"""Signing in to the console with an access key. The tests follow the list of threats in src/web/README."""
import contextlib
import http.server
import json
import pathlib
import tarfile
import threading
import time

from harness import browser, stories, teamcase, usersfile
from harness.httpclient import Events, Web

import cases  # in tests/cli

MARKUP = "<html><script>window.pwned = true</script>"
LOGINS_PER_KEY = 256


@contextlib.contextmanager
def other_port():
    """Yields the address of another server on the console's host, and the headers that it has received."""
    received = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            received.append(self.headers)
            self.send_error(404)

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield "http://127.0.0.1:%d/" % server.server_port, received
        server.shutdown()


class SignInCase(teamcase.TeamCase):
    def key(self, name):
        return "digest:" + self.secret(name)

    def run_task(self):
        self.start()
        return self.submit(
            "render", "render", "-w", "-n", "frames", "--return=out", "--shell", "echo '%s' | tee out" % MARKUP
        )

    def restart(self, web, *options):
        web.kill()
        return Web(self.cluster, *options, port=web.port)

    def assert_reset(self, events):
        with contextlib.closing(events), self.assertRaises(ConnectionResetError):
            events.until(lambda: False, 25)


@stories.sanitized
class Server(SignInCase):
    def test_rights_and_caches(self):
        with self.begin("render.read", "worker") as cluster:
            self.start()
            tasks = {queue: self.submit(queue, queue, "--hold", "true") for queue in ("render", "sales")}
            web, read_only = Web(cluster, "--allow-actions"), Web(cluster)
            cancel = "/v1/tasks/%s/cancel" % tasks["render"]
            # The same watch stays open for all keys, beginning with the one that sees everything.
            for name, queue in ("admin", None), ("render", "render"), ("sales", "sales"), ("render.read", "render"):
                console = web.sign_in(self.key(name))
                events = Events(web, ("task.list", {}), **console)
                self.addCleanup(events.close)
                events.until(lambda events=events: events.replies)
                self.assertCountEqual(
                    [item["id"] for item in events.replies[0]["items"]], [tasks[queue]] if queue else tasks.values()
                )
                self.assertEqual(
                    [events.status.get(member) for member in ("key", "queue", "allow_actions")],
                    [name, queue, name != "render.read"],
                )
                self.assertEqual(web("GET", "/", **console).body, web("GET", "/", token=None).body)
                read_only("GET", "/v1/tasks", token=self.key(name))  # opens a handle that may write
                self.assertEqual(
                    read_only("POST", cancel, status=403, **read_only.sign_in(self.key(name))).code, "ReadOnly"
                )
            for name in "sales", "render.read":
                web("POST", cancel, status=403, **web.sign_in(self.key(name)))
            for key in self.key("worker"), self.key("render") + " " + self.key("sales"):
                web("POST", "/v1/session", {"key": key}, 403, token=None)
            cancelled = web(
                "POST",
                cancel,
                Authorization="Basic cHJveHk6eA==",
                **web.sign_in("digest:admin:forged " + self.key("render")),
            )
            self.assertRegex(cancelled["items"][0]["task"]["cancelled_by"], r"^render@\S+ \(HTTP console\)$")

    def test_forgery_guessing_and_flooding(self):
        with self.begin() as cluster:
            web = Web(cluster, "--log-level=debug")
            sales, render = web.sign_in(self.key("sales")), web.sign_in(self.key("render"))
            token = sales["Zkq_Session"]
            for verb, path in ("POST", "/v1/session"), ("DELETE", "/v1/session"), ("POST", "/v1/session/ticket"):
                web(verb, path, {"key": self.key("sales")}, 403, Origin="http://127.0.0.1:1", **sales)
            for guess in "", "session.", token[:-1], token + "a":
                web("GET", "/v1/tasks", status=401, token=None, Zkq_Session=guess)
            for guess in "", token, self.key("sales")[:-1]:
                web("POST", "/v1/session", {"key": guess}, 401, token=None)
            began = time.monotonic()
            for connection in [
                web.send("POST", "/v1/session", {"key": "digest:sales:%d" % n}, token=None) for n in range(100)
            ]:
                with contextlib.closing(connection):
                    self.assertEqual(connection.getresponse().status, 401)
            self.assertGreater(time.monotonic() - began, 0.3, "guesses are paced")
            for _ in range(LOGINS_PER_KEY):
                web.sign_in(self.key("render"))
            web("GET", "/v1/tasks", status=401, **render)
            web("GET", "/v1/tasks", **sales)
            for secret in token, self.secret("sales"):
                self.assertNotIn(secret, web.log())

    def test_sign_out_restart_and_expiry(self):
        with self.begin() as cluster:
            task = self.submit("render", "render", "true")
            web = self.restart(Web(cluster))
            leaving, staying = (web.sign_in(self.key("render")) for _ in range(2))
            poll = web.send("GET", "/v1/tasks/%s?wait=1h" % task, **leaving)
            ended, kept = (Events(web, ("task.list", {}), **console) for console in (leaving, staying))
            web("DELETE", "/v1/session", **leaving)
            self.assert_reset(ended)
            with contextlib.closing(poll), self.assertRaises(ConnectionResetError):
                poll.getresponse()
            self.submit("render", "render", "true")
            kept.until(lambda: kept.replies and len(kept.replies[0]["items"]) == 2).close()
            web("GET", "/v1/tasks", status=401, **leaving)
            web = self.restart(web, "--allow-actions")
            web("GET", "/v1/tasks", status=401, **staying)
            web = self.restart(web)
            web("GET", "/v1/tasks", status=401, **leaving)
            web("GET", "/v1/tasks", **staying)

            (file,) = pathlib.Path(cluster.folder).glob("zkq/web-sessions-*")
            self.assertEqual(file.stat().st_mode & 0o777, 0o600)
            for secret in self.secret("render"), self.secret("render").encode().hex(), staying["Zkq_Session"][-32:]:
                self.assertNotIn(secret, file.read_text())
            file.write_text(
                json.dumps({name: dict(login, expires=1) for name, login in json.loads(file.read_text()).items()})
            )
            self.restart(web)("GET", "/v1/tasks", status=401, **staying)

    def test_rotation(self):
        with self.begin_with_short_sessions() as cluster:
            self.submit("render", "render", "true")
            web, old_key = Web(cluster), self.key("render")
            old, idle = web.sign_in(old_key), web.sign_in(old_key + " digest:another:handle")
            events = Events(web, ("task.list", {}), **old)
            self.zkq(None, "admin", "key", "render", "--new")
            new = web.sign_in(self.key("render") + " " + old_key)
            for console in old, idle, new:
                web("GET", "/v1/tasks", **console)
            self.zkq(None, "admin", "key", "render", "--revoke-old")
            self.assert_reset(events)
            self.assertIn(web("GET", "/v1/tasks", status=None, **idle).status, (401, 403))
            for console in old, idle:
                web("GET", "/v1/tasks", status=401, **console)
            web("POST", "/v1/session", {"key": old_key}, 401, token=None)
            web("GET", "/v1/tasks", **new)

    def test_downloads(self):
        with self.begin() as cluster:
            task = "/v1/tasks/" + self.run_task()
            web = Web(cluster)
            render = web.sign_in(self.key("render"))

            def with_ticket(path, console=render):
                return path + "?ticket=" + web("POST", "/v1/session/ticket", {"path": path}, **console)["ticket"]

            for path, header, value in (
                ("/output", "Content-Type", "text/plain; charset=utf-8"),
                ("/files", "Content-Disposition", "attachment"),
            ):
                address = with_ticket(task + path)
                response = web("GET", address, token=None)
                self.assertIn(MARKUP.encode(), response.body)
                self.assertEqual(
                    [response.headers[name] for name in (header, "X-Content-Type-Options", "Cache-Control")],
                    [value, "nosniff", "no-store"],
                )
                web("GET", address, status=401, token=None)
                web("GET", with_ticket(task + path, web.sign_in(self.key("sales"))), status=403, token=None)
            for address in (
                task + "/output",
                task + "/output?ticket=" + render["Zkq_Session"],
                with_ticket(task),
                with_ticket(task + "/output").replace("/output", "/files"),
            ):
                web("GET", address, status=401, token=None)
            web("POST", with_ticket(task + "/retry"), status=401, token=None)
            address = with_ticket(task + "/output")
            web("DELETE", "/v1/session", **render)
            web("GET", address, status=401, token=None)

    def test_link_of_a_submission(self):
        with self.begin() as cluster:
            cluster.dispatcher("d1", extra=["--console-url=https://zkq.example.org/"])
            cluster.ready(0)
            submit = cluster.program("zkq") + ["submit", "--auth-file=" + self.keys + "render", "-Q", "render"]
            for option, view in ("--hold", "task"), ("--array=1-2", "job"):
                shown = cases.on_terminal(submit + [option, "true"], cluster.environment, b"", b"").stdout.decode()
                self.assertRegex(shown, r"(?s)(render\.\S+)\s.*https://zkq\.example\.org/%s/\1\s" % view)
            done = self.run_with("render", "submit", "-Q", "render", "true")
            self.assertNotIn("https:", done.stdout + done.stderr)


class Page(SignInCase):
    def test_link_from_a_colleague(self):
        with self.begin(own_server=True) as cluster, browser.Browser() as page:
            task = self.run_task()
            web = self.restart(Web(cluster))
            page.origin = web.url
            page.open("/#key=" + self.key("sales"), "Sign in.")
            address = "/task/%s?next=//evil.example#L1" % task
            page.open(address, "Sign in.")
            page.enter_key("digest:render:wrong")
            page.wait_for_text("This key is not valid here.")
            self.assertEqual(page.layout_problems([320, 1440]), [])
            page.enter_key(self.key("render"))
            page.wait_for_text("frames", MARKUP, "Sign out (render)")
            self.assertEqual(page.layout_problems([320, 1000]), [])
            self.assertEqual(page.driver.current_url, web.url + address)
            (token,) = page.run("return Object.values({ ...localStorage, ...sessionStorage })")
            self.assertRegex(token, r"^session\.\w{32}$")

            self.check_downloads(page, task)
            with other_port() as (url, received):
                page.driver.get(url)
                self.assertEqual((received[0]["Cookie"], page.run("return localStorage.length")), (None, 0))

            # An outage is not taken for the end of the session, and does not prevent signing out.
            page.open(address, "frames")
            first_tab = page.driver.current_window_handle
            page.driver.switch_to.new_window()
            cluster.ensemble.kill_server(cluster.ensemble.servers[0])
            web = self.restart(web)
            page.open("/jobs", "ZooKeeper is not responding.")
            page.click(".signout")
            page.wait(lambda: web("GET", "/v1/tasks", status=None, token=token).status == 401, "the token is refused")
            page.driver.switch_to.window(first_tab)
            page.wait_for_text("Sign in.")
            self.assertNotIn("frames", page.driver.page_source)
            cluster.ensemble.start()

    def check_downloads(self, page, task):
        directory = pathlib.Path(self.cluster.folder)
        page.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(directory))
        page.run(
            "document.body.appendChild(Object.assign(document.createElement('a'), arguments[0])).click()",
            {"href": "/v1/tasks/%s/files" % task, "download": "saved.tar"},
        )
        saved = page.wait(
            lambda: next((file for file in directory.glob("*.tar") if file.stat().st_size), None), "the download"
        )
        self.assertEqual(saved.name, "saved.tar")
        with tarfile.open(saved) as archive:
            self.assertEqual(archive.getnames(), ["out"])
        page.open("/v1/tasks/%s/output" % task, MARKUP)
        page.driver.refresh()  # with a used ticket
        page.wait_for_text(MARKUP)
        self.assertEqual(page.run("return [document.contentType, window.pwned]"), ["text/plain", None])


class Users(usersfile.UsersCase):
    def test_token_shows_name_and_rights(self):
        browser.skip_unless_installed()
        with self.serve(), browser.Browser() as page:
            tasks = {queue: self.hold_task("both", queue, name="in-" + queue) for queue in ("render", "sales")}
            self.set_users(alice=self.line("alice", "render,sales.read"), bob=self.line("bob", None, "2020-01-01"))
            page.origin = self.web.url
            page.open("/task/" + tasks["render"])
            page.enter_key(self.tokens["bob"])
            page.wait_for_text("has expired")
            self.assertNotIn("single sign-on", page.text())
            page.enter_key(self.tokens["alice"])
            page.wait_for_text("Sign out (alice@example.org)", "in-render")
            self.assertEqual(page.texts("main .verb"), ["Release", "Cancel", "Change priority"])
            self.assertEqual(page.layout_problems((320, 1000, 1440)), [])
            page.visit("/task/" + tasks["sales"], "in-sales", " cancel sales.")
            self.assertEqual(page.texts("main .verb"), [])
            self.set_users(alice=None)
            page.wait_for_text("Access key or personal token")
