# SPDX-License-Identifier: Apache-2.0
"""Downloads continue after outages, and HTTP proxies are used."""
import contextlib
import os
import socket
import subprocess
import urllib.parse
import zlib

import pytest
from test_connection import Proxy, start_server

import zkq

NUMBERS = b"".join(b"%d\n" % number for number in range(1, 50001))


@pytest.fixture
def break_downloads(client, monkeypatch):
    """A function that makes the next calls of task.output fail, each after one more piece than the previous one."""

    def install(count, during_outage=lambda: None):
        messages, limits = client._messages, list(range(count, 0, -1))

        async def disturb(method, request):
            left = limits.pop() if limits and method in ("task.files", "task.output") else -1
            async for message in messages(method, request):
                yield message
                left -= "stream" in message
                if left == 0:
                    during_outage()
                    raise zkq.Unreachable("outage")

        monkeypatch.setattr(client, "_messages", disturb)

    return install


def test_downloads_continue(client, break_downloads):
    task = client.run("seq 50000 | tee out; echo end >&2", shell=True, returns="out")
    for read, expected in [
        (task.output, NUMBERS),
        (task.files, {"out": NUMBERS}),
        (lambda: b"".join(task.follow()), task.output("both")),
    ]:
        break_downloads(3)
        assert read() == expected


class CuttingProxy(Proxy):
    """Ends each connection after a part of the response, so that only a download that resumes can finish."""

    RESPONSE_MAX = 3 << 19

    def forward(self, source, target, is_request):
        if is_request:
            return super().forward(source, target, is_request)
        left = self.RESPONSE_MAX
        with contextlib.suppress(OSError), source:
            while left and (data := source.recv(min(left, 65536))):
                target.sendall(data)
                left -= len(data)
            target.shutdown(socket.SHUT_RDWR)


def test_downloads_do_not_start_again(cluster):
    expected = subprocess.check_output(["seq", "500000"])
    with contextlib.closing(CuttingProxy(urllib.parse.urlsplit(cluster.url).netloc, None, False)) as proxy:
        task = zkq.Client("http://" + proxy.address).run("seq 500000 | tee out", shell=True, returns="out")
        assert task.files()["out"] == task.output("both") == b"".join(task.follow()) == expected


def test_libzkq_resumes_a_resumed_download(cluster, monkeypatch):
    expected = subprocess.check_output(["seq", "300000"])
    task = zkq.Client().run(["seq", "300000"])
    resume = {"stdout": {"bytes": 10, "crc32": zlib.crc32(expected[:10])}}
    proxy = CuttingProxy(urllib.parse.urlsplit(cluster.url).netloc, None, False)
    with contextlib.closing(proxy), monkeypatch.context() as patch:
        patch.delenv("ZKQ_ZK")
        patch.setenv("ZKQ_URL", "http://" + proxy.address)
        items = zkq.Client().call("task.output", id=task.id, raw=True, resume=resume)["items"]
    assert b"".join(zkq._definition.decode(item, "data") or b"" for item in items) == expected[10:]


def test_changed_output_is_not_joined(client, break_downloads, monkeypatch):
    task = client.run("seq 50000 | tee out", shell=True, returns="out")
    monkeypatch.setattr(zkq._download.Prefix, "to_json", lambda prefix: {"bytes": prefix.size, "crc32": 1})
    for read in task.output, task.files:
        break_downloads(1)
        with pytest.raises(zkq.OutputIncomplete, match="has changed"):
            read()


def test_follow_reads_the_attempts_that_ended_during_an_outage(client, break_downloads, tmp_path):
    script = "echo start $ZKQ_ATTEMPT; until [ -e go ]; do sleep 0.1; done; echo end; [ $ZKQ_ATTEMPT = 3 ]"
    task = client.submit(script, shell=True, cwd=tmp_path, retries=2, retry_delay=0.01)
    break_downloads(1, lambda: ((tmp_path / "go").touch(), task.wait()))
    assert b"".join(task.follow()) == b"start 1\nend\nstart 2\nend\nstart 3\nend\n"


def test_follow_survives_a_restart_of_the_server(cluster, tmp_path):
    with start_server(tmp_path) as port:
        script = "echo a; until [ -e go ]; do sleep 0.1; done; echo b >&2"
        pieces = iter(zkq.Client(f"http://127.0.0.1:{port}").submit(script, shell=True, cwd=tmp_path).follow())
        assert next(pieces) == b"a\n"
    (tmp_path / "go").touch()
    with start_server(tmp_path, port=port):
        assert list(pieces) == [b"b\n"]


class HttpProxy(Proxy):
    """Sends all requests of the user "me" with the password "p@ss" to one server, whatever host they name."""

    def forward(self, source, target, is_request):
        if is_request:
            with source.makefile("rb", buffering=0) as file:
                head = b"".join(iter(lambda: file.readline() or b"\r\n", b"\r\n"))
            if b"Proxy-Authorization: Basic bWU6cEBzcw==" not in head:
                source.sendall(b"HTTP/1.1 407 Denied\r\n\r\n")
            elif head.startswith(b"CONNECT 192.0.2.1:443 ") and b"Bearer" not in head:
                source.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        super().forward(source, target, is_request)


@pytest.fixture
def environment(monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    return monkeypatch


def test_proxy(cluster, tmp_path, environment):
    request = "openssl req -x509 -newkey ed25519 -nodes -keyout tls.key -out tls.crt -subj /CN=test"
    subprocess.run([*request.split(), "-addext", "subjectAltName=IP:192.0.2.1"], cwd=tmp_path, check=True)
    environment.setenv("SSL_CERT_FILE", str(tmp_path / "tls.crt"))
    options = [f"--tls-cert={tmp_path}/tls.crt", f"--tls-key={tmp_path}/tls.key"]
    url, variable = "https://192.0.2.1", "HTTPS_PROXY"
    with start_server(tmp_path, "--allow-host=192.0.2.1", *options) as port:
        with contextlib.closing(HttpProxy(f"127.0.0.1:{port}", None, False)) as proxy:
            environment.setenv(variable, f"http://me:p%40ss@{proxy.address}")
            task = zkq.Client(url).run("seq 50000 | tee out", shell=True, returns="out")
            assert task.output() == task.files()["out"] == NUMBERS
            environment.setenv(variable, f"me:wrong@{proxy.address}")
            with pytest.raises(zkq.ConfigError, match=f"proxy {proxy.address}.*407"):
                zkq.Client(url).call("cluster.ping")


def test_no_proxy(environment):
    environment.setenv("HTTPS_PROXY", "proxy:3128")
    environment.setenv("NO_PROXY", "Example.org, .lan,10.0.0.0/8,[fd00::1],a:443,b:8443")
    direct = ["example.org", "x.example.org", "x.lan", "10.1.2.3", "fd00::1", "a", "localhost", "127.0.0.2"]
    hosts = [*direct, "badexample.org", "11.1.2.3", "b"]
    assert [host for host in hosts if not zkq._proxy.find_proxy(host, 443)] == direct
    environment.setenv("https_proxy", "socks5://proxy")
    with pytest.raises(zkq.ConfigError, match="HTTPS_PROXY"):
        zkq.Client("https://b", auth="x")
