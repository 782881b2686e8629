# SPDX-License-Identifier: Apache-2.0
"""dev(): a private cluster for experiments and tests, run by zkq-dev(1)."""
from __future__ import annotations

import contextlib
import dataclasses
import json
import os
import shutil
import subprocess
import sys
import tempfile
import urllib.parse
from typing import Iterator, Mapping

from ._errors import ConfigError, Error
from ._registry import cancel_calls

VARIABLES = (
    "ZKQ_AUTH",
    "ZKQ_CONFIG",
    "ZKQ_LAST",
    "ZKQ_QUEUE",
    "ZKQ_ROOT",
    "ZKQ_URL",
    "ZKQ_WEB_LINK",
    "ZKQ_WEB_URL",
    "ZKQ_ZK",
)
# The command of "zkq dev". It exits when its input is closed, so the cluster also stops if this process is killed.
REPORT_AND_WAIT = "import json, os, sys; print(json.dumps(dict(os.environ)), flush=True); sys.stdin.read()"


@dataclasses.dataclass(frozen=True)
class Cluster:
    """A private cluster.

    Attributes:
        hosts: the address of its ZooKeeper server.
        auth: its access key.
        url: the address of its HTTP API, or None if zkq-web is not installed.
        link: the link that opens its web console, or None.
    """

    hosts: str
    auth: str = dataclasses.field(repr=False)
    url: str | None
    link: str | None = dataclasses.field(repr=False)


@contextlib.contextmanager
def dev(*, workers: int = 1, slots: int | None = None, dispatchers: int = 1) -> Iterator[Cluster]:
    """Run a private cluster on this machine for the duration of a "with" block.

    Within the block, os.environ points to it, so Client(), Executor() and zkq commands use it. slots is the number of
    slots of each worker; the default is the number of CPUs. The zkq programs and ZooKeeper must be installed.

    Calls of executors that are unfinished at the end of the block are cancelled.
    """
    program = shutil.which("zkq")
    if not program:
        raise ConfigError("the zkq command is not in PATH; install zkq, zkq-dispatcher, zkq-worker and zookeeper")
    command = [program, "dev", f"--workers={workers}", f"--dispatchers={dispatchers}"]
    command += [] if slots is None else [f"--slots={slots}"]
    command += ["--", sys.executable, "-I", "-S", "-c", REPORT_AND_WAIT]
    owner = os.getpid()
    addresses: list[str] = []
    saved = {name: os.environ[name] for name in VARIABLES if name in os.environ}
    with tempfile.TemporaryFile("w+") as log:
        # In a session of its own, the cluster survives a Ctrl-C that the program handles.
        process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, start_new_session=True
        )
        assert process.stdout
        try:
            line = process.stdout.readline()
            if not line:
                process.wait()
                log.seek(0)
                raise Error(f"cannot start a private cluster: {'; '.join(log.read().splitlines())}")
            found = json.loads(line)
            _set_variables(found)
            addresses += found["ZKQ_ZK"], urllib.parse.urlsplit(found.get("ZKQ_WEB_URL", "")).netloc
            yield Cluster(found["ZKQ_ZK"], found["ZKQ_AUTH"], found.get("ZKQ_WEB_URL"), found.get("ZKQ_WEB_LINK"))
        finally:
            _set_variables(saved)
            if os.getpid() == owner:  # a forked child leaves the cluster to its parent
                try:  # the futures would otherwise wait forever for the cluster to return
                    cancel_calls(lambda client: client._address in addresses)
                finally:
                    process.terminate()
                    process.communicate()


def _set_variables(values: Mapping[str, str]) -> None:
    for name in VARIABLES:
        if name in values:
            os.environ[name] = values[name]
        else:
            os.environ.pop(name, None)
