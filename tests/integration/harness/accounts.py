# SPDX-License-Identifier: Apache-2.0
"""Unix users and groups that only the workers of one test know."""
import os

from harness.stories import Cluster, Worker

SECRET = "open-sesame-4711"
OWN, ANNA, BERT = 54000, 54001, 54002
PEOPLE = (
    "root:x:0:0::/root:/bin/sh\nzkq-worker:x:%d:%d::/:/bin/false\nanna:x:%d:%d::%%s/anna:/bin/bash\nbert:x:%d:%d::/nowhere:/bin/sh\n"
    "dora:x:54004:%d::/:/bin/sh\n" % (OWN, OWN, ANNA, ANNA, BERT, BERT, ANNA)
)
CARL = "carl:x:54003:54003::/:/bin/sh\n"
GROUPS = (
    "root:x:0:\nzkq-worker:x:%d:\nanna:x:%d:\nbert:x:%d:\nstudio:x:54010:anna\nzkq:x:54020:\nzkq-store:x:54021:\nzkq-web:x:54022:\n"
    % (OWN, ANNA, BERT)
)
CONFIG = """[worker]
user = bert

[queue studio]
user = anna

[queue twins]
user = dora

[queue later]
user = carl
"""
PID_MAX = 400  # as the worker sees it, so that a fork bomb reaches its limit at once
ROOMS = (
    'mount --bind "$1/passwd" /etc/passwd && mount --bind "$1/group" /etc/group && '
    'mount --bind "$1/pid_max" /proc/sys/kernel/pid_max && shift && exec "$@"'
)


class Machine(Cluster):
    """A closed tree, and workers with people of their own."""

    def __init__(self):
        super().__init__()
        self.environment["ZKQ_AUTH"] = "digest:zkq:" + SECRET
        os.chmod(self.folder, 0o711)
        for name, text in (
            ("passwd", PEOPLE % self.folder),
            ("group", GROUPS),
            ("zkq.conf", CONFIG),
            ("pid_max", "%d\n" % PID_MAX),
        ):
            with open("%s/%s" % (self.folder, name), "w", encoding="ascii") as file:
                file.write(text)
        os.mkdir(self.folder + "/anna", 0o700)
        os.chown(self.folder + "/anna", ANNA, ANNA)

    def connect(self):
        client = super().connect()
        client.add_auth("digest", "zkq:" + SECRET)
        return client

    def program(self, name):
        before = ["unshare", "-m", "sh", "-c", ROOMS, "sh", self.folder] if name == "zkq-worker" else []
        return before + super().program(name)

    def worker(self, name, slots=2, queues="default", extra=(), config=None):
        config = config or self.folder + "/zkq.conf"
        state = "%s/state-%s" % (self.folder, name)
        daemon = Worker(
            name,
            self.program("zkq-worker")
            + [
                "--config=" + config,
                "--zk=" + self.ensemble.connect_string,
                "--name=" + name,
                "--slots=%d" % slots,
                "--queues=" + queues,
                "--lost-after=%ds" % self.lost_after_s,
                "--session-timeout=%ds" % self.session_s,
                "--state-dir=" + state,
                "-v",
                *extra,
            ],
            self.environment,
            self.folder,
        )
        daemon.state_dir = state
        self.daemons.append(daemon)
        return daemon

    def write_people(self, text):
        """Written in place: the worker's mount is of this file."""
        with open(self.folder + "/passwd", "r+", encoding="ascii") as file:
            file.truncate()
            file.write(text)
