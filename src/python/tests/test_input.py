# SPDX-License-Identifier: Apache-2.0
"""Input of any size, and the attributes of sent and returned files."""
import hashlib
import os
import random
import re
import subprocess

import pytest

import zkq
from zkq import _upload
from zkq._async import run_blocking
from zkq._definition import make_task
from zkq._errors import make_error


@pytest.fixture(autouse=True)
def in_temporary_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def describe(top):
    return sorted(subprocess.check_output(["find", top, "-printf", r"%P %y %m %T@ %l\n"]).splitlines())


@pytest.mark.parametrize("size", [10, (8 << 20) + 1])
def test_files_keep_their_attributes(client, tmp_path, name, size, request):
    request.addfinalizer(lambda mask=os.umask(0o002): os.umask(mask))
    data = random.Random(size).randbytes(size)
    (tmp_path / "data").write_bytes(data)
    subprocess.run(
        "mkdir -p in/empty; mv data in; cd in; chmod 664 data; ln -s data link; ln -s gone broken; "
        "touch -hd @1000000000 . *",
        shell=True,
        check=True,
    )
    options = dict(command=["cp", "-a", "in", "out"], send="in", returns="out", key=name)
    task = client.run(**options, check=True)
    task.download()
    assert describe("out") == describe("in")
    assert task.files() == {"out/data": data, "out/link": data}
    os.utime("in/data")
    assert client.submit(**options).id == task.id


@pytest.mark.parametrize("count, size", [(3, 10), (3, 1000), (600, 1000), (1, (8 << 20) + 1)])
def test_python_sends_the_same_trees_as_libzkq(client, count, size):
    subprocess.run(
        "mkdir -p lib/empty lib/.git in; cd lib; echo '#!/bin/sh' >tool; touch a.o .git/x 'e\u0301 %'; "
        "ln -s /etc out; ln -s ../in kept; ln -s lib ../named; mkfifo pipe",
        shell=True,
        check=True,
    )
    items = [f"in/{i}.dat" for i in range(count - 1)] + [os.fsdecode(b"in/\xff.dat")]
    for item in items:
        for path in item, item[:-4] + ".idx":
            with open(path, "wb") as file:
                file.write(random.Random(os.fsencode(path)).randbytes(size))
    options = dict(send=["lib", "named", "{}", "{.}.idx"], exclude=["*.o", "lib/.git"])
    with pytest.warns(UserWarning, match="pipe was not sent"):
        task = make_task(dict(items=items, **options))
        job = client.map(
            ["sh", "-c", "find . -mindepth 1 -printf '%P %y %m %T@ %l\\n'", "sh", "{}"], items, hold=True, **options
        )
    assert "send" not in task or max(map(len, task["send"].generate_pieces())) <= _upload.PIECE_BYTES
    with zkq.Client() as native:
        attached = native.call(
            "task.attach",
            task={},
            files=options["send"],
            exclude=options["exclude"],
            member={"items": task["items"]},
            dry_run=True,
        )["task"]
    fields = task["send"].fields if "send" in task else task
    assert all(attached[name] == fields[name] for name in ("files_digest", "send_each", "excluded"))

    if count > 3:
        client.call("task.cancel", ids=[f"{job.id}[1-{count - 1}]"])
    job.release()
    seen = client.task(f"{job.id}[{count}]").wait(check=True).output().splitlines()
    local = [line for line in describe(".") if re.match(rb"in/\xff|lib(/(e|tool|out|kept)| )", line)]
    assert sorted(line for line in seen if not line.startswith((b"named", b"in "))) == local
    assert any(line.startswith(b"named/tool f 644") for line in seen)


def test_large_input_of_jobs_and_schedules(client, name):
    data = random.Random(1).randbytes(2 << 20)
    options = dict(command="cat data - | sha256sum", shell=True, files={"data": data}, input="é" * 40_000)
    expected = hashlib.sha256(data + "é".encode() * 40_000).hexdigest().encode() + b"  -\n"
    job = client.array(indexes=[1], **options).wait(check=True)
    assert client.task(job.id + "[1]").output() == expected
    schedule = client.set_schedule(name, "@yearly", **options)
    assert schedule.run().wait().output() == expected
    schedule.remove()


def test_retry_replaces_single_files(client):
    """The old and the new files are inline or stored, in every combination."""
    task = client.run("cat * | wc -c; false", shell=True, files={"a": "x", "b": "y"})
    for size in 2, 100_000, 200_000, 3, 4, 100_000:
        task = task.retry(files={"a": random.Random(size).randbytes(size)}).wait()
        assert int(task.output().split()[-1]) == size


def test_bytes_become_a_file(client):
    inputs = [
        run_blocking(_upload.upload_bytes(client, "default", data, name))
        for name, data in (("a", b"x" * 600_000), ("empty", b""))
    ]
    assert client.run("cat a empty | wc -c", shell=True, inputs=inputs).output() == b"600000\n"
    with pytest.raises(zkq.Invalid, match="input a: missing"):
        client.submit(["true"], inputs=[{**inputs[0], "sha256": "0" * 64}])


def test_file_that_changes_is_refused(tmp_path):
    (tmp_path / "data").write_bytes(bytes(2 << 20))
    os.utime("data", (1, 1))
    pieces = _upload.Files(["data"], {}).generate_pieces()
    next(pieces)
    (tmp_path / "data").write_bytes(b"x" * (2 << 20))
    with pytest.raises(zkq.Invalid, match="changed while"):
        list(pieces)


def test_shared_files_are_read_only(client, tmp_path):
    (tmp_path / "ref").write_bytes(random.Random(1).randbytes(100_000))
    os.chmod("ref", 0o644)
    assert client.run(["stat", "-c%a %h", "ref"], share=[tmp_path / "ref"]).output() == b"444 2\n"


@pytest.mark.parametrize("code", [None, "Overloaded", "Unreachable", "StoreFull"])
def test_pieces_are_sent_together_until_the_server_is_busy(code):
    class Store:
        pieces, sizes, refusal = {}, [], code

        async def _call_all(self, method, requests):
            assert sum(len(request.get("data", b"")) for request in requests) <= _upload.GROUP_BYTES_MAX
            if self.refusal and self.pieces:
                self.refusal, self.sizes = None, []
                raise make_error({"code": code, "message": "refused"})
            self.sizes.append(len(requests))
            self.pieces.update((request["sha256"], request["data"]) for request in requests if "data" in request)
            return [{"stored": request["sha256"] in self.pieces} for request in requests]

    pieces = [b"%d" % number for number in range(20)] + [bytes([number]) * (4 << 20) for number in range(3)]
    expected, store = {hashlib.sha256(piece).hexdigest(): piece for piece in pieces}, Store()
    if code == "StoreFull":
        with pytest.raises(zkq.Error, match="refused"):
            run_blocking(_upload.put_pieces(store, "default", pieces, "input"))
        return
    listed = run_blocking(_upload.put_pieces(store, "default", pieces, "input"))
    assert listed == [(sha256, len(piece)) for sha256, piece in expected.items()]
    assert store.pieces == expected
    assert max(store.sizes) == (1 if code else 8)
