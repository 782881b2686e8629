# SPDX-License-Identifier: Apache-2.0
"""The backends of zkq-store, as a test sees them: a directory, or a bucket on a real S3 server (SeaweedFS).

usage: backends.py WEED COMMAND...      runs the command with an S3 server, which Cluster.store() then uses
"""
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import urllib.parse
import uuid

if __name__ == "__main__":
    sys.path[0] = os.path.dirname(sys.path[0])  # the imports below start at tests/integration

from harness.zkserver import wait_until

BUCKET = os.environ.get("ZKQ_TEST_BUCKET")  # its URL


class Directory:
    def __init__(self, path):
        self.path, self.option = path, "--directory=" + path

    def names(self):
        """Returns the objects of all queues."""
        return of_queues(
            os.path.relpath(os.path.join(parent, name), self.path)
            for parent, _, names in os.walk(self.path)
            for name in names
        )

    def read(self, name):
        with open(os.path.join(self.path, name), "rb") as file:
            return file.read()

    def write(self, name, data):
        os.makedirs(os.path.dirname(os.path.join(self.path, name)), exist_ok=True)
        with open(os.path.join(self.path, name), "wb") as file:
            file.write(data)

    def remove(self, name):
        os.remove(os.path.join(self.path, name))

    def modified(self, name):
        """Returns a value that changes with the modification time."""
        return os.path.getmtime(os.path.join(self.path, name))


class Bucket:
    """Like Directory, for a new prefix in BUCKET."""

    def __init__(self):
        self.prefix = uuid.uuid4().hex
        self.url = "%s/%s/" % (BUCKET, self.prefix)
        self.option = "--bucket=" + self.url

    def names(self):
        keys, after = [], ""
        while page := re.findall(
            "<Key>(.*?)</Key>", s3("%s?list-type=2&prefix=%s%%2F%s" % (BUCKET, self.prefix, after)).decode()
        ):
            keys += page
            after = "&start-after=" + urllib.parse.quote(page[-1], safe="")
        return of_queues(key.partition("/")[2] for key in keys if not key.endswith("/"))

    def read(self, name):
        return s3(self.url + name)

    def write(self, name, data):
        s3(self.url + name, "-XPUT", "-HContent-Type: application/octet-stream", "--data-binary", "@-", data=data)

    def remove(self, name):
        s3(self.url + name, "-XDELETE")

    def modified(self, name):
        return re.search(b"Last-Modified: .*", s3(self.url + name, "--head"))[0]


def of_queues(names):
    return sorted(name for name in names if "." in name.partition("/")[0])


def s3(url, *options, data=b""):
    return subprocess.run(
        [
            "curl",
            "-fsS",
            "-m60",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "-Hx-amz-content-sha256: UNSIGNED-PAYLOAD",
            "-u%(AWS_ACCESS_KEY_ID)s:%(AWS_SECRET_ACCESS_KEY)s" % os.environ,
            *options,
            url,
        ],
        input=data,
        capture_output=True,
        check=True,
    ).stdout


def try_put(url, *options):
    try:
        return s3(url, "-XPUT", *options) is not None
    except subprocess.CalledProcessError:
        return False


def run_with_server(weed, *command):
    os.environ.update(AWS_ACCESS_KEY_ID="test", AWS_SECRET_ACCESS_KEY=uuid.uuid4().hex, no_proxy="127.0.0.1")
    identity = {
        "name": "test",
        "actions": ["Admin"],
        "credentials": [{"accessKey": "test", "secretKey": os.environ["AWS_SECRET_ACCESS_KEY"]}],
    }
    sockets = {
        "%s.%s" % (part, kind): socket.create_server(("127.0.0.1", 0))
        for part in ("master", "volume", "filer", "s3")
        for kind in ("port", "port.grpc")
    }
    ports = {name: one.getsockname()[1] for name, one in sockets.items()}
    for one in sockets.values():
        one.close()
    with tempfile.TemporaryDirectory(prefix="zkq-s3-") as directory, open(
        directory + "/log", "w+", encoding="utf-8"
    ) as log:
        with open(directory + "/s3.json", "w", encoding="ascii") as file:
            json.dump({"identities": [identity]}, file)
        # By default, the first write creates seven volumes, which blocks the second write for 20 s on a new server.
        os.environ["WEED_MASTER_VOLUME_GROWTH_COPY_1"] = "1"
        server = subprocess.Popen(
            [
                os.path.abspath(weed),
                "server",
                "-ip=127.0.0.1",
                "-ip.bind=127.0.0.1",
                "-dir=.",
                "-s3",
                "-s3.config=s3.json",
                "-s3.port.iceberg=0",
                "-master.telemetry=false",
                "-volume.max=100",
                *("-%s=%d" % item for item in ports.items()),
            ],
            cwd=directory,
            stdout=log,
            stderr=log,
        )
        try:
            url = "http://127.0.0.1:%d/zkq" % ports["s3.port"]
            wait_until(lambda: try_put(url), 120, "the S3 server has created the bucket")
            wait_until(
                lambda: all(try_put(url + name, "--json", "{}") for name in ("/1", "/2")),
                120,
                "the S3 server accepts objects",
            )
            return subprocess.call(command, env=dict(os.environ, ZKQ_TEST_BUCKET=url))
        except TimeoutError:
            log.seek(0)
            print(log.read()[-4000:])
            raise
        finally:
            server.kill()
            server.wait()


if __name__ == "__main__":
    sys.exit(run_with_server(*sys.argv[1:]))
