# SPDX-License-Identifier: Apache-2.0
"""Tests the OCI image, and the packages on Debian 13, in root file systems that mmdebstrap creates.

The packages are built by etc/package and expected in --build. The tests need root and a Debian mirror.
"""
import glob
import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest

from harness import SOURCE, conditions, stories, zkserver
from harness.stories import OPTIONS
from harness.zkserver import wait_until


def run(*command, **options):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options)
    if done.returncode:
        raise AssertionError("%s: exit %d: %s" % (" ".join(command), done.returncode, done.stdout[-4000:]))
    return done.stdout


def create_root(suite, target, *options):
    """Installs a minimal Debian into the directory or tar file. options: of mmdebstrap."""
    conditions.require_mounts()
    if not shutil.which("mmdebstrap"):
        raise unittest.SkipTest("needs the package mmdebstrap")
    try:
        run("mmdebstrap", "--mode=root", "--variant=apt", "--dpkgopt=force-unsafe-io", *options, suite, target)
    except AssertionError as error:
        if "apt-get update" in str(error):
            raise unittest.SkipTest("no Debian mirror is reachable") from None
        raise


@stories.slow
class Image(unittest.TestCase):
    def setUp(self):
        if not shutil.which("podman") or not shutil.which("crun"):
            self.skipTest("needs the packages podman and crun")
        self.directory = tempfile.mkdtemp()
        create_root("bookworm", self.directory + "/base.tar")
        # podman gets private storage and mounts. crun refuses the hybrid cgroup layout, so it sees only version 2.
        conditions.use_private_mounts()
        run("sh", "-ec", "mount -t tmpfs none /run; mount -t tmpfs none /dev/shm; mount -t cgroup2 none /sys/fs/cgroup")
        self.addCleanup(self.podman, "rm", "--all", "--force", "--time=0")

    def podman(self, *arguments):
        return run(
            "podman",
            "--root=%s/storage" % self.directory,
            "--storage-driver=overlay",
            "--runtime=crun",
            "--cgroup-manager=cgroupfs",
            "--events-backend=none",
            *arguments,
        )

    def container(self, *arguments):
        """Runs a container with the options of zkq-install(7), and those that a nested container needs."""
        return self.podman(
            "run",
            "--network=host",
            "--volume=%s/etc:/etc/zkq" % self.directory,
            "--cgroups=disabled",
            "--ulimit=nofile=4096:4096",
            "--ulimit=nproc=4096:4096",
            *arguments,
        )

    def zkq(self, line):
        return self.container("--rm", "zkq", "sh", "-c", line)

    def test_cluster_in_containers(self):
        """The daemons run in containers, tasks cannot read the key, and "podman stop" lets a task finish."""
        self.podman("import", self.directory + "/base.tar", "localhost/base")
        self.podman(
            "build",
            "--isolation=chroot",
            "--network=host",
            "--build-arg=BASE=localhost/base",
            "--tag=zkq",
            "--file=%s/etc/packaging/Containerfile" % SOURCE,
            OPTIONS.build,
        )
        os.mkdir(self.directory + "/etc")
        shutil.copy(SOURCE + "/etc/packaging/debian/zkq.conf", self.directory + "/etc")
        with zkserver.Ensemble() as ensemble:
            self.assertIn("usage", self.container("--rm", "zkq").lower())
            self.zkq("zkq admin init --zk=" + ensemble.connect_string)
            self.container("--detach", "--name=dispatcher", "zkq", "zkq-dispatcher")
            self.container("--detach", "--name=worker", "zkq", "zkq-worker", "--name=w1", "--http-address=127.0.0.1")
            port = zkserver.free_port("127.0.0.1")
            self.container("--detach", "--name=web", "zkq", "zkq-web", "--http-address=127.0.0.1:%d" % port)
            said = self.zkq(
                "zkq ping --wait --timeout=60s && zkq run --shell 'id; touch file; ! cat /etc/zkq/keys/admin'"
            )
            self.assertRegex(said, r"(?s)uid=60900\(zkq-task\) gid=60900.*admin: Permission denied")
            self.assertNotIn("touch", said)
            self.assertNotIn("keeps running as root", self.podman("logs", "worker"))
            self.zkq("curl -fsS --retry 20 --retry-connrefused 127.0.0.1:%d/console/style.css" % port)

            task = self.zkq("zkq submit --shell 'until [ -e /tmp/go ]; do sleep 0.1; done'").strip()
            wait_until(lambda: "RUNNING" in self.zkq("zkq show " + task), 30, "the task runs")
            self.podman("kill", "--signal=TERM", "worker")
            wait_until(lambda: "drain" in self.podman("logs", "worker"), 20, "the worker drains")
            open(
                "/proc/%s/root/tmp/go" % self.podman("inspect", "--format={{.State.Pid}}", "worker").strip(), "wb"
            ).close()
            self.assertEqual(self.podman("wait", "worker"), "0\n")
            (item,) = json.loads(self.zkq("zkq show --json " + task))["items"]
            self.assertEqual((item["state"], item["attempt"]), ("done", 1))


@stories.slow
class Debian13(unittest.TestCase):
    def test_build_and_install(self):
        """The packages of Debian 12 work on Debian 13, and so do packages that etc/package builds there."""
        root = tempfile.mkdtemp() + "/root"
        create_root("trixie", root)
        conditions.use_private_mounts()
        for name in "proc", "dev", "sys":
            run("mount", "--rbind", "/" + name, "%s/%s" % (root, name))
        for name in "zkq", "debian12":
            os.mkdir("%s/opt/%s" % (root, name))
        run(
            "sh",
            "-c",
            'tar c --exclude=./.git --exclude="./build*" --exclude=./autom4te.cache . | tar x -C "$0"',
            root + "/opt/zkq",
            cwd=SOURCE,
        )
        run("cp", *glob.glob(OPTIONS.build + "/*.deb"), root + "/opt/debian12")
        shutil.copy("/etc/hosts", root + "/etc")

        def shell(line):
            return run(
                "chroot",
                root,
                "sh",
                "-ec",
                line,
                env={
                    "PATH": "/usr/sbin:/usr/bin",
                    "HOME": "/root",
                    "DEBIAN_FRONTEND": "noninteractive",
                    "DEB_BUILD_OPTIONS": "noopt noautodbgsym",
                },
            )

        def install_and_run(directory):
            shell("apt-get install -qy --no-install-recommends --allow-downgrades --reinstall %s/*.deb" % directory)
            self.assertRegex(shell("zkq dev -- zkq run -q -- cat /etc/debian_version"), re.compile(r"^13\.", re.M))
            shell("zkq-web --version; id zkq-task")

        shell(
            "printf '#!/bin/sh\\nexit 101\\n' > /usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d; "
            "sh /opt/zkq/etc/packaging/install-packages run"
        )
        install_and_run("/opt/debian12")
        shell("nice -n 19 sh /opt/zkq/etc/package /opt/debian13")
        install_and_run("/opt/debian13")
