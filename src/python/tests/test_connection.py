# SPDX-License-Identifier: Apache-2.0
"""Wrong settings, unreachable servers and lost replies."""
import asyncio
import concurrent.futures
import contextlib
import http.server
import socket
import subprocess
import threading
import time
import urllib.parse

import pytest

import zkq


@pytest.fixture
def closed_port():
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        yield "127.0.0.1:%d" % unused.getsockname()[1]


class Proxy:
    """Forwards TCP connections. From a request that contains the trigger on, it drops replies until heal()."""

    def __init__(self, address, trigger, hang_up):
        host, port = address.split(":")
        self.target, self.trigger, self.hang_up = (host, int(port)), trigger, hang_up
        self.triggered = threading.Event()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def heal(self):
        self.trigger = None

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                near, far = self.listener.accept()[0], socket.create_connection(self.target)
                for arguments in (near, far, True), (far, near, False):
                    threading.Thread(target=self.forward, args=arguments, daemon=True).start()

    def forward(self, source, target, is_request):
        with contextlib.suppress(OSError), source:
            while data := source.recv(65536):
                if is_request and self.trigger and self.trigger in data:
                    self.triggered.set()
                if is_request or not (self.trigger and self.triggered.is_set()):
                    target.sendall(data)
                elif self.hang_up:
                    break
            target.shutdown(socket.SHUT_RDWR)


@pytest.mark.parametrize("stream", ["stdout", "files"])
def test_download_is_checked_against_the_result(client, monkeypatch, stream):
    task = client.submit("seq 50000 | tee out", shell=True, returns=["out"]).wait(check=True)
    put, dropped = zkq._transport.Call.put, []

    def drop_first_piece(call, message):
        if message.get("stream") == stream and not dropped:
            dropped.append(message)
        else:
            put(call, message)

    monkeypatch.setattr(zkq._transport.Call, "put", drop_first_piece)
    with pytest.raises(zkq.OutputIncomplete, match="the result records"):
        task.files() if stream == "files" else task.output()


def test_unreachable(cluster, closed_port):
    for settings in {"hosts": closed_port}, {"url": "http://" + closed_port}:
        with zkq.Client(timeout=0.2, **settings) as client, pytest.raises(zkq.Unreachable) as caught:
            client.submit(["true"])
        assert caught.value.retry_safe and closed_port in str(caught.value)


def test_wrong_settings(cluster):
    with pytest.raises(zkq.ConfigError, match="/missing"):
        zkq.Client(auth_file="/missing")
    with pytest.raises(zkq.ConfigError, match="expected http"):
        zkq.Client("localhost:8642")
    with pytest.raises(zkq.NotAllowed):
        zkq.Client(cluster.url, auth="digest:zkq:wrong").submit(["true"])


def test_link_of_the_console_is_a_url_with_a_key(cluster, monkeypatch):
    monkeypatch.delenv("ZKQ_AUTH")
    assert zkq.Client(cluster.link).call("cluster.ping")["ready"]


def test_body_too_large_for_the_server(cluster):
    client = zkq.Client(cluster.url)
    with pytest.raises(zkq.TooLarge, match="max-body"):
        client.map(["true"], ["x" * 1000] * 40_000)
    with pytest.raises(zkq.TooLarge, match="too many values"):
        client.call("job.submit", job={"tasks": [{}] * 1_000_000})


def test_job_may_exceed_the_body_of_other_requests(client):
    job = client.map(["true"], [f"{number:01000}" for number in range(1200)], hold=True)
    assert job.size == 1200


def test_http_needs_neither_libzkq_nor_cloudpickle(script, cluster, monkeypatch):
    monkeypatch.setenv("ZKQ_LIBRARY", "/missing")
    source = """
        import sys
        sys.modules["cloudpickle"] = None
        import zkq
        print(zkq.Client(sys.argv[1]).submit(["true"]).wait().state)
        for make in zkq.Client, zkq.Executor:
            try:
                make()
            except (zkq.ConfigError, ImportError) as error:
                print(error)
        """
    state, library, executor = script(source, cluster.url).communicate()[0].splitlines()
    assert state == "done" and "install zkq and add it to PATH" in library and "python3-cloudpickle" in executor


def test_lost_reply_of_zookeeper_gives_the_id(cluster, name, until):
    proxy = Proxy(cluster.hosts, name.encode(), False)
    with contextlib.closing(proxy), zkq.Client(hosts=proxy.address) as client:
        client.call("cluster.ping")
        with pytest.raises(zkq.OutcomeUnknown) as caught:
            client.call("task.submit", tasks=[{"argv": ["echo", name]}], timeout_seconds=3)
        proxy.heal()
        assert not caught.value.retry_safe
        assert zkq.Client().task(caught.value.id).wait().output() == name.encode() + b"\n"


def test_lost_response_of_the_http_server_gives_a_key(cluster, name):
    address = urllib.parse.urlsplit(cluster.url).netloc
    with contextlib.closing(Proxy(address, name.encode(), True)) as proxy:
        client = zkq.Client("http://" + proxy.address)
        with pytest.raises(zkq.OutcomeUnknown) as caught:
            client.submit(["echo", name])
        proxy.heal()
        assert client.submit(["echo", name], key=caught.value.key).existed


def test_executor_repeats_a_cancel_after_an_outage(client, monkeypatch, until):
    call, outages = client._call, [zkq.Unreachable("outage"), zkq.OutcomeUnknown("no answer")]

    async def disturb(method, request):
        if method == "task.cancel" and outages:
            raise outages.pop()
        return await call(method, request)

    monkeypatch.setattr(client, "_call", disturb)
    with zkq.Executor(client=client) as executor:
        future = executor.submit(time.sleep, 20)
        until(lambda: future.task)
        assert future.cancel()
    assert client.task(future.task.id).wait().state == "cancelled"


@pytest.mark.parametrize("case", ["accepted", "lost", "cancelled", "job"])
def test_executor_resolves_an_unknown_outcome(client, url, name, monkeypatch, until, case):
    """The first submission is not confirmed, and the next call finds the cluster unreachable."""
    executor = zkq.Executor(client=client, name=name)
    call, methods, futures = client._call, [], []

    async def disturb(method, request):
        if method != "task.submit":
            return await call(method, request)
        methods.append(method)
        if len(methods) == 2:
            raise zkq.Unreachable("outage")
        if len(methods) > 2:
            return await call(method, request)
        items = [{"id": "default.0.aaaaaaaaaaaa"}] if case == "lost" else (await call(method, request))["items"]
        if case == "cancelled":
            until(lambda: futures)[0].cancel()
        error = zkq.OutcomeUnknown("no answer")
        if not url:
            error.items = [{**item, "error": {"code": "OutcomeUnknown", "message": "no answer"}} for item in items]
        raise error

    monkeypatch.setattr(client, "_call", disturb)
    with executor:
        if case == "cancelled":
            futures.append(executor.submit(time.sleep, 600))
        elif case == "job":
            assert list(executor.map(abs, [-1])) == [1]
        else:
            assert executor.submit(abs, -1).result() == 1
    [task] = client.tasks(name=name, scope="all")
    assert task.wait(60).state == ("cancelled" if case == "cancelled" else "done")


def test_wait_continues_after_a_broken_connection(cluster, caplog, until):
    address = urllib.parse.urlsplit(cluster.url).netloc
    with contextlib.closing(Proxy(address, b"task.wait", True)) as proxy:
        task = zkq.Client("http://" + proxy.address).submit(["true"])
        threading.Thread(target=lambda: (until(lambda: caplog.records), proxy.heal())).start()
        assert task.wait().ok and "will try again" in caplog.text


def test_wait_needs_no_reply_after_the_last_item(cluster, monkeypatch):
    task = zkq.Client().submit(["true"]).wait()
    put = zkq._transport.Call.put
    lost = {"schema": "zkq.error/1", "error": {"code": "Unreachable", "message": "the connection broke"}}
    monkeypatch.setattr(zkq._transport.Call, "put", lambda call, item: put(call, lost if "schema" in item else item))
    assert task.wait().ok


@contextlib.contextmanager
def start_server(directory, *options, port=0):
    """Runs another zkq-web, and yields its port."""
    command = ["zkq-web", f"--http-address=127.0.0.1:{port}", f"--link-key-file={directory}/key", *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            yield urllib.parse.urlsplit(next(line for line in server.stdout if "/#key=" in line).strip()).port
        finally:
            server.terminate()


def test_timeout_applies_to_a_silent_server(cluster, monkeypatch, until):
    monkeypatch.setattr(zkq._http, "SILENCE_MAX_S", 86400)  # so that only the timeout can end the call
    # Like a stopped process, this socket accepts connections and never responds.
    with socket.create_server(("127.0.0.1", 0)) as silent:
        client = zkq.Client("http://127.0.0.1:%d" % silent.getsockname()[1], timeout=0.1)
        executor = concurrent.futures.ThreadPoolExecutor()
        call = executor.submit(client.submit, ["true"])
        executor.shutdown(wait=False)
        until(call.done)
        assert isinstance(call.exception(), zkq.OutcomeUnknown)


def test_more_calls_than_the_server_admits(cluster, caplog):
    async def main(client):
        tasks = await asyncio.gather(*(client.submit.aio(["true"], hold=True) for _ in range(3)))
        waits = [asyncio.ensure_future(task.wait.aio()) for task in [tasks[0]] * 150 + tasks[1:]]
        await asyncio.gather(*(tasks[0].refresh.aio() for _ in range(150)))
        await tasks[2].release.aio()
        assert (await asyncio.wait_for(waits[-1], 60)).ok and not any(wait.done() for wait in waits[:-1])
        await tasks[0].release.aio()
        assert all(task.ok for task in await asyncio.gather(*waits[:150]))
        client.close()
        with pytest.raises(zkq.Error, match="closed"):
            await waits[-2]

    asyncio.run(main(zkq.Client(cluster.url)))
    assert not [record for record in caplog.records if record.name == "zkq"]


def test_small_submission_does_not_overtake_a_large_one(cluster, name):
    """Validating the large one takes many time slices of the library."""
    task = {"argv": ["true", *"x" * 200], "name": name, "where": "worker==none"}

    async def main(client):
        await client.call.aio("cluster.ping")
        return await asyncio.gather(*(client.call.aio("task.submit", tasks=[task] * count) for count in (300, 1)))

    with zkq.Client() as client:
        ids = [item["id"] for reply in asyncio.run(main(client)) for item in reply["items"]]
        assert [task.id for task in client.tasks(name=name)] == ids


def test_one_warning_for_many_waits(cluster, closed_port, caplog):
    async def main(client):
        tasks = [zkq.Task(client, {"id": f"default.0.{number:012}", "state": "waiting"}) for number in range(20)]
        return await asyncio.gather(*(task.wait.aio(0.3) for task in tasks), return_exceptions=True)

    assert all(isinstance(error, zkq.Timeout) for error in asyncio.run(main(zkq.Client("http://" + closed_port))))
    assert caplog.text.count("will try again") <= 1


def test_stopping_server_counts_as_unreachable(cluster, tmp_path):
    with start_server(tmp_path) as port:
        client = zkq.Client(f"http://127.0.0.1:{port}")
        items = iter(client.stream("task.wait", ids=[client.submit(["true"], hold=True)], announce=True))
        next(items)
    with pytest.raises(zkq.Unreachable):
        next(items)


def test_https_verifies_the_certificate(cluster, tmp_path, monkeypatch):
    request = "openssl req -x509 -newkey ed25519 -nodes -keyout tls.key -out tls.crt -subj /CN=test"
    subprocess.run([*request.split(), "-addext", "subjectAltName=IP:127.0.0.1"], cwd=tmp_path, check=True)
    with start_server(tmp_path, f"--tls-cert={tmp_path}/tls.crt", f"--tls-key={tmp_path}/tls.key") as port:
        with pytest.raises(zkq.ConfigError, match="SSL_CERT_FILE"):
            zkq.Client(f"https://127.0.0.1:{port}").call("cluster.ping")
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "tls.crt"))
        assert zkq.Client(f"https://127.0.0.1:{port}").submit(["echo", "a"]).wait().output() == b"a\n"


def test_reader_may_stop_waiting_during_a_delivery():
    call = zkq._transport.Call("task.list", {})

    class Wake:
        """Does what the reader's thread does when its wait ends, at the worst moment."""

        def __bool__(self):
            call._wake = None
            return True

        def __call__(self):
            pass

    call._wake = Wake()
    call.put({})


@pytest.mark.parametrize("status, kind", [(502, zkq.Unreachable), (404, zkq.ConfigError)])
def test_error_of_a_gateway_as_json(status, kind):
    class Gateway(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(b'{"message":"no route"}')

    with http.server.HTTPServer(("127.0.0.1", 0), Gateway) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with zkq.Client(f"http://127.0.0.1:{server.server_port}", auth="key") as client:
            with pytest.raises(kind, match="not from zkq"):
                client.call("worker.list")
        server.shutdown()
