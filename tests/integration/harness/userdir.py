# SPDX-License-Identifier: Apache-2.0
"""A user's directory in which zkq runs, and files to send from it."""
import base64
import io
import json
import os
import pathlib
import subprocess
import tarfile

from harness.stories import schema

TRASH = ".zkq-trash"


def archive(*entries):
    """Returns the field files_base64 for (name, type, contents or target of a link) entries."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w:gz") as tar:
        for name, kind, value in entries:
            info = tarfile.TarInfo(name)
            info.type, info.mode = kind, 0o6755
            info.size, info.linkname = (len(value), "") if kind == tarfile.REGTYPE else (0, value)
            tar.addfile(info, io.BytesIO(value) if kind == tarfile.REGTYPE else None)
    return base64.b64encode(data.getvalue()).decode()


def read_trash(top):
    """Returns the sorted pairs of an original path and its bytes, or the target of a link, in the trash of a
    directory."""
    found = []
    for directory in pathlib.Path(top, TRASH).glob("*"):
        for path in directory.rglob("*.deleted") if directory.is_dir() else []:
            if path.is_symlink() or path.is_file():
                data = os.fsencode(os.readlink(path)) if path.is_symlink() else path.read_bytes()
                found.append((str(path.relative_to(directory)).removesuffix(".deleted"), data))
    return sorted(found)


class Client:
    """A user's directory, in which zkq runs."""

    def __init__(self, cluster, name):
        self.cluster, self.directory = cluster, "%s/%s" % (cluster.folder, name)
        os.makedirs(self.directory)

    def path(self, name):
        return os.path.join(self.directory, name)

    def write(self, name, data):
        os.makedirs(os.path.dirname(self.path(name)), exist_ok=True)
        with open(self.path(name), "wb") as file:
            file.write(data if isinstance(data, bytes) else data.encode())

    def read(self, name):
        with open(self.path(name), encoding="utf-8") as file:
            return file.read()

    def command(self):
        return self.cluster.program("zkq")

    def environment(self):
        return self.cluster.environment

    def zkq(self, *arguments, code=0, text="", env=None, timeout_s=120):
        done = subprocess.run(
            self.command() + list(arguments),
            input=text,
            capture_output=True,
            text=True,
            errors="replace",
            cwd=self.directory,
            env={**self.environment(), **(env or {})},
            timeout=timeout_s,
            check=False,
        )
        assert code in (None, done.returncode), "zkq %s: exit %d: %s" % (
            " ".join(arguments),
            done.returncode,
            done.stderr,
        )
        assert not schema.output_problems(done.stdout), schema.output_problems(done.stdout)
        return done

    def show(self, task):
        """Returns the JSON object of a task."""
        return json.loads(self.zkq("show", "--json", task).stdout)["items"][0]

    def submit(self, *arguments):
        return self.zkq("submit", *arguments).stdout.strip()


def check_round_trip(test, client, data):
    """Sends a tree with a file that has this data, and compares the copy that the task returns."""

    def describe(top):
        return sorted(
            subprocess.check_output(["find", client.path(top), "-printf", r"%P %y %m %Ts %l\n"], text=True).splitlines()
        )

    test.addCleanup(os.umask, os.umask(0))
    for name, mode in ("shared", 0o666), ("read-only", 0o444), ("sub/tool", 0o4750):
        client.write("in/" + name, data)
        os.chmod(client.path("in/" + name), mode)
    os.chmod(client.path("in/sub"), 0o775)
    for name, text in (
        ("latest", "sub"),
        ("sub/up", "../shared"),
        ("chain", "latest/up"),
        ("unbuilt", "build/x"),
        ("self", "."),
    ):
        os.symlink(text, client.path("in/" + name))
    subprocess.run("find in -exec touch -hd @1000000000 {} +", shell=True, cwd=client.directory, check=True)
    os.symlink("in/shared", client.path("alias"))
    for _ in range(2):
        client.zkq(
            "run",
            "--send=alias",
            "--send=in",
            "--return=best",
            "--return=out",
            "--shell",
            "test ! -L alias && test ! -u in/sub/tool && cp -a in out && ln -s out/shared best",
        )
    os.chmod(client.path("in/sub/tool"), 0o750)
    os.utime(client.path("out"), (0, 1000000000))  # the second run has replaced their files
    os.utime(client.path("out/sub"), (0, 1000000000))
    client.zkq("get", "--directory=new", "last")
    test.assertEqual((describe("out"), describe("new/out")), (describe("in"),) * 2)
    test.assertEqual(os.readlink(client.path("best")), "out/shared")
    test.assertEqual(
        client.zkq("run", "--send=in", "--send=in/latest/tool", "stat", "-c%s", "in/latest/tool").stdout,
        "%d\n" % len(data),
    )
