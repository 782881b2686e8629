# SPDX-License-Identifier: Apache-2.0
"""Input of any size, and the attributes of sent and returned files."""
import hashlib
import os
import random
import subprocess

import pytest

import zkq
from zkq import _upload
from zkq._async import run_blocking


@pytest.fixture(autouse=True)
def in_temporary_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def describe(top):
    return sorted(subprocess.check_output(["find", top, "-printf", r"%P %y %m %Ts %l\n"]).splitlines())


@pytest.mark.parametrize("size", [10, (8 << 20) + 1])
def test_files_keep_their_attributes(client, tmp_path, name, size):
    data = random.Random(size).randbytes(size)
    (tmp_path / "data").write_bytes(data)
    subprocess.run("mkdir -p in/empty; mv data in; cd in; chmod 664 data; ln -s data link; ln -s gone broken; "
                   "touch -hd @1000000000 . *", shell=True, check=True)
    options = dict(command=["cp", "-a", "in", "out"], send="in", returns="out", key=name)
    task = client.run(**options, check=True)
    task.download()
    assert describe("out") == describe("in")
    assert task.files() == {"out/data": data, "out/link": data}
    os.utime("in/data")
    assert client.submit(**options).id == task.id

    files = _upload.Files(["in"], {})
    assert max(map(len, files.generate_pieces())) <= _upload.PIECE_BYTES
    with zkq.Client() as native:
        assert native.call("task.attach", task={}, files=["in"], dry_run=True)["task"]["files_digest"] == files.digest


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
    inputs = [run_blocking(_upload.upload_bytes(client, "default", data, name))
              for name, data in (("a", b"x" * 600_000), ("empty", b""))]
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
