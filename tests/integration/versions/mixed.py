# SPDX-License-Identifier: Apache-2.0
"""A cluster in which each program can be of the preceding release or of the version under test.

ZKQ_TEST_RELEASES names a directory that has the source of that release in VERSION, and its build in VERSION/build.
"sh tests/run mixed-versions" makes that directory from the Git history.
"""
import os
import re
import subprocess
import unittest

from harness import proxy, stories, userdir

OLD, NEW = "the preceding release", "the version under test"
# The replies of zkq-web to a request member and to a method that it does not know.
REFUSAL = re.compile(rb"([a-z]+\.[a-z_]+)(?: has no parameter '(\w+)'|: no such method)")
DEADLINE_S = 120


def build_of(version):
    """Returns the build directory of OLD or NEW, or skips the test."""
    if version == NEW:
        return stories.OPTIONS.build
    releases = os.environ.get("ZKQ_TEST_RELEASES")
    if not releases:
        raise unittest.SkipTest("ZKQ_TEST_RELEASES is not set; use 'sh tests/run mixed-versions'")
    # The directory may still have the builds that an earlier checkout has needed.
    newest = max(os.listdir(releases), key=lambda name: [int(part) for part in name.split(".")])
    return os.path.abspath(os.path.join(releases, newest, "build"))


class RefusalRecorder(proxy.Forwarder):
    """A proxy in front of zkq-web. It records every refusal, including those that a client does not report."""

    def __init__(self, target):
        self.refusals = set()
        super().__init__(target)

    def pass_on(self, pair, way, data):
        if way == proxy.DOWN:
            # A reply can be split between two reads.
            text = getattr(pair, "tail", b"") + data
            pair.tail = text[-200:]
            self.refusals |= {(method.decode(), member.decode() or None) for method, member in REFUSAL.findall(text)}
        return super().pass_on(pair, way, data)


class Cluster(stories.Cluster):
    """New daemons are of the version in the attribute "version", which a test may change at any time."""

    log_level = "info"

    def __init__(self, version, **options):
        build_of(OLD)
        super().__init__(**options)
        self.version = version
        self.recorder = self.url = None

    def program(self, name, build=None):
        return super().program(name, build or build_of(self.version))

    def start_all(self, slots=4):
        """Starts one of each daemon, with the worker w1."""
        self.dispatcher("d1")
        self.worker("w1", slots, extra=["--label=zone=eu"])
        self.ready(1)
        self.store()
        self.start_web()
        return self

    def start_web(self):
        """Starts zkq-web, and returns it. self.url stays valid when a later call replaces that server."""
        web = stories.Daemon(
            "web",
            self.program("zkq-web") + ["--http-address=127.0.0.1:0", "--allow-actions"],
            dict(self.environment, XDG_STATE_HOME=self.folder + "/web"),
            self.folder,
        )
        self.daemons.append(web)
        link = self.wait(lambda: re.search(r"(?m)^http://(\S+):(\d+)/(#key=\S+)\n", web.log()), 60, "the link")
        address = (link[1], int(link[2]))
        self.recorder = self.recorder or RefusalRecorder(address)
        self.recorder.target = address
        self.url = "http://%s/%s" % (self.recorder.endpoint, link[3])
        return web

    def refusals(self):
        """Returns the pairs of a method and a member (None for the method itself) that zkq-web has not known."""
        return self.recorder.refusals


class Client(userdir.Client):
    """A user's directory, with the command, the library and the Python package of one version."""

    def __init__(self, cluster, name, version, by_url):
        super().__init__(cluster, name)
        self.build = build_of(version)
        self.by_url = by_url

    def command(self):
        return self.cluster.program("zkq", self.build)

    def environment(self):
        environment = dict(self.cluster.environment, ZKQ_LAST=self.directory + ".last")
        if self.by_url:
            del environment["ZKQ_ZK"]
            environment["ZKQ_URL"] = self.cluster.url
        return environment

    def start(self, *arguments):
        """Starts the command in the background, with a pipe for its standard output."""
        return subprocess.Popen(
            self.command() + list(arguments),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            cwd=self.directory,
            env=self.environment(),
        )

    def run(self, *command, **variables):
        """Runs another program in the directory, which must succeed. Returns its standard output."""
        done = subprocess.run(
            command,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            cwd=self.directory,
            env={**self.environment(), **variables},
            timeout=DEADLINE_S,
            check=False,
        )
        assert done.returncode == 0, "%s: exit %d: %s" % (command[0], done.returncode, done.stderr)
        return done.stdout
