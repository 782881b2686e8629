# SPDX-License-Identifier: Apache-2.0
"""Fixtures for the tests of zkq-web: the server, and a client that validates every response against openapi.json."""
import contextlib
import functools
import http.client
import json
import re
import socket
import subprocess
import unittest
import urllib.parse

from harness import SOURCE, manpages, stories
from harness.stories import Cluster, schema

KEY = "digest:ci:secret-of-the-tests"
TIMEOUT_S = 60


def find_operation(verb, path):
    """Returns the operation of openapi.json for a request, or None."""
    for template, operations in schema.SPEC["paths"].items():
        if re.fullmatch("/v1" + re.sub(r"{\w+}", "[^/]+", template), path.partition("?")[0]):
            return operations.get(verb.lower())
    return None


def validator(one):
    return schema.jsonschema.Draft202012Validator(dict(schema.resolve(one), components=schema.SPEC["components"]))


@functools.cache
def error_validator():
    return validator(schema.ERROR)


class Response:
    def __init__(self, response):
        self.status, self.headers, self.complete = response.status, response.headers, True
        try:
            self.body = response.read()
        except http.client.IncompleteRead as error:
            self.body, self.complete = error.partial, False
        self.json = json.loads(self.body) if self.body and self.headers["Content-Type"] == "application/json" else None

    def __getitem__(self, name):
        return self.json[name]

    @property
    def code(self):
        return self["error"]["code"]

    def validate(self, operation):
        if self.status >= 400:
            error_validator().validate(self.json)
            assert self["error"]["message"]
        elif operation:
            content = operation["responses"][str(self.status)]["content"][self.headers.get_content_type()]
            if self.json is not None:
                validator(content["schema"]).validate(self.json)


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path):
        super().__init__("localhost")
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(TIMEOUT_S)
        self.sock.connect(self.path)


class Web(stories.Daemon):
    """zkq-web for a cluster. Calling it makes a request, by default with a bearer token that may do everything."""

    def __init__(self, cluster, *options, port=0, context=None, socket_path=None):
        if not schema.jsonschema:
            raise unittest.SkipTest("python3-jsonschema is missing")
        self.socket_path = socket_path
        address = "unix:" + socket_path if socket_path else "127.0.0.1:%d" % port
        super().__init__(
            "web",
            cluster.program("zkq-web") + ["--http-address=" + address, *options],
            dict(cluster.environment, XDG_STATE_HOME=cluster.folder),
            cluster.folder,
        )
        cluster.daemons.append(self)
        link = cluster.wait(lambda: re.search(r"^(https?://\S+)/#key=(\S+)\n", self.log(), re.M), 60, "the link")
        if not socket_path:
            self.port = int(cluster.wait(lambda: re.search(r"listening on \S+:(\d+)", self.log()), 60, "the port")[1])
        self.url, self.link_key, self.context = link[1], link[2], context
        self.token = cluster.environment.get("ZKQ_AUTH", self.link_key)

    def send(self, verb, path, body=None, token=True, **headers):
        """Returns the connection without waiting for the response. token: a bearer token, or None for none."""
        if self.socket_path:
            connection = UnixConnection(self.socket_path)
        elif self.context:
            connection = http.client.HTTPSConnection("localhost", self.port, timeout=TIMEOUT_S, context=self.context)
        else:
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_S)
        if token:
            headers["Authorization"] = "Bearer " + (self.token if token is True else token)
        if body is not None and not isinstance(body, (str, bytes)):
            body = json.dumps(body)
        connection.request(verb, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
        return connection

    def __call__(self, verb, path, body=None, status=200, **more):
        """Returns the response, which must have that status unless it is None."""
        with contextlib.closing(self.send(verb, path, body, **more)) as connection:
            response = Response(connection.getresponse())
        assert status in (None, response.status), (verb, path, response.status, response.body[:1000])
        response.validate(find_operation(verb, path) if response.status < 400 else None)
        return response

    def submit(self, body, query="", status=201, **more):
        return self("POST", "/v1/queues/default/tasks" + query, body, status, **more)

    def sign_in(self, key=None):
        """Returns the arguments with which a request is made as the console makes it."""
        token = self("POST", "/v1/session", {"key": key or self.link_key}, token=None)["token"]
        return {"token": None, "Zkq_Session": token}

    def raw(self, data):
        """Sends bytes on a new connection, and returns the validated response."""
        with socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S) as sock:
            sock.sendall(data)
            response = http.client.HTTPResponse(sock)
            response.begin()
            response = Response(response)
        response.validate(None)
        return response

    def curl(self, path, *options, text=None):
        done = subprocess.run(
            [
                "curl",
                "-sSN",
                "--fail-with-body",
                "--noproxy",
                "*",
                "-H",
                "Authorization: Bearer " + self.token,
                *options,
                self.url + path,
            ],
            input=text,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        done.stdout = manpages.drop_heartbeats(done.stdout)
        return done

    def is_sanitized(self):
        with open("/proc/%d/maps" % self.pid, encoding="utf-8") as file:
            return "libasan" in file.read()

    def peak_memory_kb(self):
        with open("/proc/%d/status" % self.pid, encoding="ascii") as file:
            return int(re.search(r"VmHWM:\s*(\d+)", file.read())[1])


def ci_recipes():
    """Returns the documented commands that run a script with curl, beginning with that of zkq-http(7)."""
    texts = (
        sample.text
        for page in ("man/zkq-http.7.md", "man/zkq-cookbook.7.md")
        for sample in manpages.samples_of(SOURCE + "/" + page)[0]
    )
    commands = (match[1] for text in texts for match in re.finditer(r"(?ms)^\$ (curl .*?[^\\])$", text))
    return [command for command in commands if "/default/run" in command]


def apply_patch(document, patch):
    """Applies the operations of RFC 6902 that the server uses."""
    for step in patch:
        *parents, last = [part.replace("~1", "/").replace("~0", "~") for part in step["path"].split("/")[1:]]
        target = document
        for part in parents:
            target = target[int(part) if isinstance(target, list) else part]
        last = int(last) if isinstance(target, list) else last
        if step["op"] != "add":
            del target[last]
        if step["op"] != "remove" and isinstance(target, list):
            target.insert(last, step["value"])
        elif step["op"] != "remove":
            target[last] = step["value"]


def events_path(*watches):
    """Each watch is a method and its request."""
    return "/v1/events?watch=" + urllib.parse.quote(
        json.dumps([{"method": one[0], "request": one[1]} for one in watches])
    )


class Events:
    """An event stream, and the state that it has described so far."""

    def __init__(self, web, *watches, **more):
        self.connection = web.send("GET", events_path(*watches), **more)
        self.response = self.connection.getresponse()
        assert self.response.status == 200, self.response.read()
        self.status, self.replies, self.ends, self.output, self.names = None, {}, {}, "", []

    def until(self, condition, limit=200):
        """Reads at most limit events, of which one comes at least every two seconds."""
        for _ in range(limit):
            if condition():
                return self
            name, data, _ = (self.response.readline().decode().partition(": ")[2].strip() for _ in range(3))
            data = json.loads(data)
            self.names.append(name)
            if name == "status":
                self.status = data
            elif name == "patch":
                apply_patch(self.replies[data["watch"]], data["patch"])
            elif name == "item":
                self.output += data["item"].get("data", "")
            else:
                {"reply": self.replies, "end": self.ends}[name][data["watch"]] = data["reply"]
        raise AssertionError("the condition was not met: %s %s %s" % (self.status, self.replies, self.ends))

    def close(self):
        self.response.close()
        self.connection.close()


@contextlib.contextmanager
def serve(*options, key=KEY, workers=1, **cluster_options):
    """Yields a running cluster and its server. With key=None, the tree is open."""
    with Cluster(**cluster_options) as cluster:
        if key:
            cluster.environment["ZKQ_AUTH"] = key
            cluster.client.add_auth("digest", key.partition(":")[2])
            assert cluster.zkq("admin", "init").returncode == 0
        cluster.dispatcher("d1")
        cluster.ready(0)
        for number in range(workers):
            cluster.worker("w%d" % (number + 1))
        web = Web(cluster, *options)
        cluster.ready(workers)
        yield cluster, web
        assert web.expected or web.terminate() == 0, web.log()
