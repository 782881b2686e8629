# SPDX-License-Identifier: Apache-2.0
"""Python follows the rules of the command line. Each table of cases is applied to both."""
import asyncio
import ctypes
import http.server
import itertools
import json
import locale
import os
import random
import re
import subprocess
import threading
from pathlib import PurePosixPath

import pytest

import zkq
from zkq._patterns import matches_parts, split_path

LIST_FILES = ["find", "-L", ".", "-type", "f"]


def run_command(*arguments):
    return subprocess.run(["zkq", *arguments], text=True, capture_output=True, stdin=subprocess.DEVNULL)


def parse_files(output):
    return {name.removeprefix("./") for name in os.fsdecode(output).split()}


def limited(*names):
    return "\n".join(f"digest:{name}:limited-secret" for name in names)


@pytest.fixture
def recorder():
    """A server that refuses all requests, and records their queues."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"])).decode()
            server.queues += re.findall('"queue":"(.*?)"', body)
            self.send_error(404)

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.url, server.queues = f"http://127.0.0.1:{server.server_port}", []
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


# ZKQ_QUEUE, the user's configuration file, the access keys, and the expected queue.
QUEUES = [
    ("", "", "digest:admin:secret", "default"),
    ("", "", limited("data"), "data"),
    ("", "", limited("data", "sales"), "default"),
    ("", "", limited("data", "sales.read", "read", "worker", "store"), "data"),
    ("", "", limited("data") + "\ndigest:admin:secret", "default"),
    ("", "[client]\n; queue = old\nqueue = file ; a comment\n", limited("data"), "file"),
    ("", "\ufeff[client]\r\nqueue = file\r\n", limited("data"), "file"),
    ("", "", "\ufeff" + limited("data") + "\r\n", "data"),
    ("", "[worker]\nqueues = other\n", limited("data"), "data"),
    ("variable", "[client]\nqueue=file\n", limited("data"), "variable"),
]


@pytest.mark.parametrize("variable, configuration, keys, expected", QUEUES)
def test_default_queue(recorder, tmp_path, monkeypatch, variable, configuration, keys, expected):
    (tmp_path / "zkq").mkdir()
    (tmp_path / "zkq/zkq.conf").write_text(configuration)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("ZKQ_CONFIG", "" if expected == "file" else str(tmp_path / "zkq/zkq.conf"))
    monkeypatch.setenv("ZKQ_QUEUE", variable)
    monkeypatch.setenv("ZKQ_AUTH", keys)
    run_command("submit", "--url", recorder.url, "true")
    monkeypatch.setenv("ZKQ_URL", recorder.url)
    clients = [zkq.Client(), zkq.Client(recorder.url)]
    monkeypatch.setenv("ZKQ_AUTH", limited("unused"))
    for client in *clients, zkq.Client(auth=keys), zkq.Client(recorder.url, auth=keys):
        with client, pytest.raises(zkq.Error):
            client.submit(["true"])
    assert recorder.queues == [expected] * 5


CONFIGURATION = "[client]\nqueue = a\n"
REFUSED_CONFIGURATIONS = {
    "iconv -f UTF-16 ": CONFIGURATION.encode("utf-16"),
    "NUL byte": CONFIGURATION.encode("utf-16-le"),
    "carriage return": CONFIGURATION.replace("\n", "\r").encode(),
    "contains ' #'": b"[client]\nqueue = a # why\n",
    "larger than 256 kB": b";\n" * 200000,
}


@pytest.mark.parametrize("cause", REFUSED_CONFIGURATIONS)
def test_refused_configuration(recorder, tmp_path, monkeypatch, cause):
    (tmp_path / "zkq.conf").write_bytes(REFUSED_CONFIGURATIONS[cause])
    monkeypatch.setenv("ZKQ_CONFIG", str(tmp_path / "zkq.conf"))
    monkeypatch.setenv("ZKQ_QUEUE", "")
    assert cause in run_command("--check-config").stderr
    with pytest.raises(zkq.ConfigError, match=cause):
        zkq.Client(recorder.url, auth=limited("data"))


def test_endless_iterables(monkeypatch):
    monkeypatch.setattr("zkq._definition.VALUES_MAX", 1000)
    monkeypatch.setattr("zkq._definition.VALUES_BYTES_MAX", 1 << 20)
    with zkq.Client(hosts="127.0.0.1:1") as client, zkq.Executor(client=client) as executor:
        for call in (
            lambda: client.array(["true"], range(10**10)),
            lambda: client.map(["true"], itertools.count()),
            lambda: client.graph(itertools.repeat({"command": ["true"]})),
            lambda: executor.map(abs, itertools.count()),
        ):
            with pytest.raises(zkq.Invalid, match="at most 1,000 elements"):
                call()
        with pytest.raises(zkq.Invalid, match="at most 1 MiB"):
            client.map(["true"], itertools.repeat(("a", "b" * 60000)))


@pytest.mark.parametrize("indexes", ["08-11", "1,05", "7-010"])
def test_leading_zeros(indexes):
    with zkq.Client(hosts="127.0.0.1:1") as client, pytest.raises(zkq.Invalid, match="no leading zeros"):
        client.array(["true"], indexes)


def test_queue_of_a_token_does_not_block_the_event_loop(monkeypatch):
    """The server runs in the loop of the client, so it can answer only if the client yields."""
    monkeypatch.setenv("ZKQ_CONFIG", "/dev/null")
    monkeypatch.setenv("ZKQ_QUEUE", "")
    paths = []

    async def refuse(reader, writer):
        paths.append((await reader.readuntil(b"}")).decode().split()[1])
        writer.write(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    async def submit():
        async with await asyncio.start_server(refuse, "127.0.0.1", 0) as server:
            url = "http://127.0.0.1:%d" % server.sockets[0].getsockname()[1]
            async with zkq.Client(url, auth=limited("token.user")) as client:
                with pytest.raises(zkq.Error):
                    await client.submit.aio(["true"])
                assert paths[:1] == ["/v1/identity.get"]

    asyncio.run(submit())


def test_every_submission_uses_the_default_queue(url, name, monkeypatch, until):
    monkeypatch.setenv("ZKQ_QUEUE", name)
    with zkq.Client(url) as client, zkq.Executor(client=client) as executor:
        client.call("queue.create", queue=name)
        future = executor.submit(int)
        tasks = [
            until(lambda: future.task),
            client.submit(["true"]),
            client.map(["true"], [1]),
            client.array(["true"], [1]),
            client.graph([{"command": ["true"]}]),
        ]
        future.cancel()
        assert {task.id.partition(".")[0] for task in tasks} == {name}
        assert client.set_schedule(name, "@yearly", ["true"]).queue == name
        client.schedule(name).remove()
        assert client.run(["true"], queue="default").ok


URLS = {
    "http://localhost:1": "",
    "http://127.9.9.9:1/zkq/": "",
    "http://[::1]:1": "",
    "https://127.0.0.1:1/#key=secret": "",
    "http://192.0.2.1": "unencrypted",
    "http://localhost.invalid": "unencrypted",
    "http://[fd00::1]": "unencrypted",
    "http://127.0.0.1.invalid/#key=secret": "unencrypted",
    "http://0.0.0.0": "unencrypted",
    "http://localhost:secret@192.0.2.1": "a user",
    "https://localhost/?secret": "a query",
    "localhost:1": "expected https",
    "ftp://localhost": "expected https",
    "https://": "expected https",
}


@pytest.mark.parametrize("address, problem", URLS.items())
def test_url(monkeypatch, address, problem):
    monkeypatch.setenv("ZKQ_AUTH", limited("data"))
    errors = run_command("ping", "--timeout=1ms", "--url", address).stderr
    assert ("cannot use the URL" in errors) == bool(problem)
    if problem:
        with pytest.raises(zkq.ConfigError, match=problem) as caught:
            zkq.Client(address)
        assert str(caught.value) in errors and "secret" not in errors
    else:
        zkq.Client(address).close()


@pytest.mark.parametrize("library", ["", "/missing"])
def test_url_from_the_environment(script, cluster, library):
    source = """
        import os, sys, zkq
        os.environ.update(ZKQ_URL=sys.argv[1], ZKQ_LIBRARY=sys.argv[2], ZKQ_ZK="127.0.0.1:1")
        print(zkq.Executor().submit(abs, -1).result())
        """
    assert script(source, cluster.url, library).communicate() == ("1\n", "")


FILES = {
    "app/main",
    "app/a.key",
    "app/conf/B.key",
    "app/conf/[1]",
    "app/7",
    "app/é",
    "common/c.key",
    "common/d",
    ".git/conf",
}


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in FILES:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()


def test_unsupported_exclusion_is_refused_everywhere(cluster, project):
    assert "is not supported" in run_command("submit", "--send=.", "--exclude=**/*.key", "true").stderr
    for attempt in (
        lambda: zkq.Executor(exclude="**/*.key"),
        lambda: zkq.Client().call("task.attach", task={}, files=[{"path": "."}], exclude=["**/*.key"]),
    ):
        with pytest.raises(zkq.Invalid, match="is not supported"):
            attempt()


def test_attributes_that_nfs_has_cached(cluster, project, tmp_path, monkeypatch):
    (tmp_path / "edited").write_text("new")
    cached, real_stat, real_open = {"edited": os.stat(tmp_path / "edited")}, os.stat, os.open
    (tmp_path / "edited").write_text("newer")

    def open_and_refresh(path, *arguments, **options):
        cached.pop(path, None)
        return real_open(path, *arguments, **options)

    monkeypatch.setattr(os, "stat", lambda path, **options: cached.get(path) or real_stat(path, **options))
    monkeypatch.setattr(os, "open", open_and_refresh)
    assert zkq.Client().run(["cat", "edited"], send="edited").output() == b"newer"


def test_patterns_match_as_in_the_c_library(request):
    request.addfinalizer(lambda old=locale.setlocale(locale.LC_CTYPE): locale.setlocale(locale.LC_CTYPE, old))
    locale.setlocale(locale.LC_CTYPE, "C.UTF-8")
    generator, libc = random.Random(1), ctypes.CDLL(None)
    elements = r"a B 1 . - ] ! * * ? \* \a \[ [a-c] [!a] [^1.] []a] [a-] [\]] [c-a] [[:alpha:]1] [![:punct:]]".split()
    elements += "? é [é] [!é] [[:graph:]] [[:print:]] [[:lower:]]".split()
    for _ in range(1000):
        pattern = "".join(generator.choices(elements, k=generator.randint(1, 4))) + generator.choice(["", "", "["])
        for _ in range(20):
            name = "".join(generator.choices("aaB1.-]*[éÜ€", k=generator.randint(1, 4)))
            expected = libc.fnmatch(pattern.encode(), name.encode(), 0) == 0
            assert matches_parts([name], [pattern]) == expected, (pattern, name)


# The options of a graph, those of its stage, and the files that the stage gets.
GRAPHS = [
    ({"send": "common", "exclude": "*.key"}, {"send": "app/conf"}, "common/d app/conf/[1]"),
    ({"send": "common"}, {"exclude": "*.key"}, "common/d"),
    ({"exclude": "*.key"}, {"send": ["common", "app/conf"], "exclude": "d"}, "app/conf/[1]"),
    ({"share": "common"}, {"share": "app/conf", "exclude": "*.key"}, "common/d app/conf/[1]"),
    ({"send": "common/d"}, {"send": "common/d"}, "common/d"),
    ({"send": "app/{}"}, {"array": "7"}, "app/7"),
]


@pytest.mark.parametrize("options, stage, expected", GRAPHS)
def test_files_of_a_graph_add_up(cluster, project, tmp_path, options, stage, expected):
    client, stage = zkq.Client(), {"command": LIST_FILES, **stage}
    (tmp_path / "graph.yaml").write_text(json.dumps({**options, "stages": {"a": stage}}))
    from_command = client.task(run_command("submit", "graph.yaml").stdout.strip())
    for job in from_command, client.graph([{"label": "a", **stage}], **options):
        assert parse_files(job.wait(check=True).member("a").output()) == set(expected.split())


def test_random_idempotency_keys_are_the_short_lived_kind(cluster, monkeypatch):
    client, keys = zkq.Client(cluster.url), []
    start = client._messages

    def record(method, request):
        if method.endswith(".submit") and not request.get("dry_run"):
            keys.extend(one["idempotency_key"] for one in request.get("tasks") or [request["job"]])
        return start(method, request)

    monkeypatch.setattr(client, "_messages", record)
    client.submit(["true"])
    client.map(["true"], [1])
    with zkq.Executor(client=client) as executor:
        executor.submit(int)
    assert len(set(keys)) == 3 and all(key.startswith("zkq-request-") for key in keys)


def test_paths_are_split_as_by_pathlib():
    for count in range(1, 5):
        for path in map("/".join, itertools.product(["", ".", "..", "a", ".b"], repeat=count)):
            assert split_path(path) == PurePosixPath(re.sub("^/+", "/", path)).parts, path
