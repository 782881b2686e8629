# SPDX-License-Identifier: Apache-2.0
"""Tests that control groups enforce the resource limits of a task.

Few test machines allow the creation of control groups, so the worker runs in a qemu guest with a Debian kernel. The
guest delegates a group to the worker, as systemd does for a service with Delegate=yes.
"""
import glob
import os
import platform
import re
import shutil
import subprocess
import unittest

from harness import stories
from harness.stories import Cluster, Daemon

WANTED = "apt-get install qemu-system-x86 linux-image-cloud-amd64 busybox-static"
TOOLS = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"
LIMIT = 64 << 20
# The guest's first process. 10.0.2.2 is the loopback of the machine that emulates it.
INIT = """#!/bin/sh
export PATH=/bin
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t cgroup2 -o nsdelegate cgroup2 /sys/fs/cgroup
%(modules)s
ifconfig lo up
ifconfig eth0 10.0.2.15 up
cd /sys/fs/cgroup
mkdir -p system.slice/zkq-worker.service
echo "+memory +cpu +pids" > cgroup.subtree_control
echo "+memory +cpu +pids" > system.slice/cgroup.subtree_control
cd system.slice/zkq-worker.service
chown %(user)s . cgroup.procs cgroup.subtree_control cgroup.threads
chown %(user)s /home
(
	echo 0 > cgroup.procs
	cd /home
	exec su -s /bin/sh %(user)s -c "exec /bin/zkq-worker --name=guest --slots=1 --state-dir=/home/state --work-dir=/home -v %(options)s"
)
echo "the worker ended: exit $?"
poweroff -f
"""


def kernel():
    """The newest kernel with modules: its file and release."""
    found = [(path, path.partition("-")[2]) for path in glob.glob("/boot/vmlinuz-*") if os.access(path, os.R_OK)]
    found = [one for one in found if os.path.exists("/lib/modules/%s/modules.dep" % one[1])]
    return max(found, key=lambda one: [int(part) for part in re.findall(r"\d+", one[1])], default=None)


def missing():
    """What is absent on this machine, or None."""
    if platform.machine() != "x86_64":
        return "an x86_64 machine"
    for tool in ("qemu-system-x86_64", "busybox", "modprobe"):
        if not shutil.which(tool, path=TOOLS):
            return tool
    return None if kernel() else "a kernel that we may read, with modules,"


def modules(release):
    """The lines that load what the network needs, each module after those that it needs."""
    lines = []
    for name in ("virtio_pci", "virtio_net"):
        shown = subprocess.run(
            [shutil.which("modprobe", path=TOOLS), "-S", release, "--show-depends", name],
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        lines += [
            line.strip() for line in shown.splitlines() if line.startswith("insmod ") and line.strip() not in lines
        ]
    return lines


def libraries(program):
    shown = subprocess.run(["ldd", program], capture_output=True, text=True, check=True).stdout
    return re.findall(r"(/\S+) \(0x", shown)


def pack(path, files):
    """Writes an initramfs: an archive of cpio's format "newc". files: what is in it by path, as bytes; str is the
    target of a link; None a directory."""
    entries = {}
    for name, content in files.items():
        parts = name.strip("/").split("/")
        for i in range(1, len(parts)):
            entries.setdefault("/".join(parts[:i]), None)
        entries[name.strip("/")] = content
    entries["TRAILER!!!"] = b""
    with open(path, "wb") as out:
        for number, (name, content) in enumerate(entries.items(), 1):
            mode = 0o40755 if content is None else 0o120777 if isinstance(content, str) else 0o100755
            data = content.encode() if isinstance(content, str) else content or b""
            fields = (number, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(name) + 1, 0)
            head = b"070701" + b"".join(b"%08X" % field for field in fields) + name.encode() + b"\0"
            out.write(head + bytes(-len(head) % 4) + data + bytes(-len(data) % 4))


def boot(cluster, user="zkq-worker"):
    """Starts the guest with a worker of the cluster, which it calls guest."""
    image, release = kernel()
    worker = cluster.program("zkq-worker")[-1]
    load = modules(release)
    options = "--zk=10.0.2.2:%d --root=%s --session-timeout=%gs --lost-after=%gs" % (
        cluster.ensemble.servers[0].port,
        cluster.root,
        cluster.session_s,
        cluster.lost_after_s,
    )
    options += " --user=nobody" * (user == "root")
    files = {
        "init": (INIT % {"modules": "\n".join(load), "options": options, "user": user}).encode(),
        "bin/sh": "busybox",
        "etc/passwd": b"root:x:0:0::/:/bin/sh\nzkq-worker:x:100:100::/home:/bin/sh\nnobody:x:99:99::/:/bin/sh\n",
        "etc/group": b"root:x:0:\nzkq-worker:x:100:\n",
        "proc": None,
        "sys": None,
        "dev": None,
        "home": None,
        "tmp": None,
    }
    copies = {path: path for path in [line.split()[1] for line in load] + libraries(worker)}
    for target, source in {**copies, "bin/busybox": shutil.which("busybox"), "bin/zkq-worker": worker}.items():
        with open(source, "rb") as file:
            files[target] = file.read()
    pack(cluster.folder + "/initramfs", files)
    guest = Daemon(
        "guest",
        [
            "qemu-system-x86_64",
            "-accel",
            "tcg",
            "-m",
            "2048",
            "-nodefaults",
            "-no-reboot",
            "-display",
            "none",
            "-serial",
            "stdio",
            "-netdev",
            "user,id=net",
            "-device",
            "virtio-net-pci,netdev=net,romfile=",
            "-kernel",
            image,
            "-initrd",
            cluster.folder + "/initramfs",
            "-append",
            "console=ttyS0 loglevel=4 panic=-1 no_timer_check",
        ],
        cluster.environment,
        cluster.folder,
    )
    cluster.daemons.append(guest)
    return guest


@stories.slow
class Guest(unittest.TestCase):
    def setUp(self):
        absent = missing()
        if absent:
            self.skipTest("%s is missing (%s)" % (absent, WANTED))

    def test_memory_is_limited(self):
        # Emulated, everything takes ten times as long.
        with Cluster(session_s=8, lost_after_s=12, own_server=True) as cluster:
            cluster.dispatcher("d1")
            boot(cluster)
            cluster.ready(1, 45)
            before = cluster.record(cluster.root + "/workers/guest")
            takes = "dd if=/dev/zero of=/dev/null count=1 bs=%dM"
            # Each of these two holds 40 MiB until somebody reads what it writes.
            pair = "dd if=/dev/zero count=1 bs=40M | sleep 100"
            small, large, child, together, after = cluster.submit_many(
                [
                    {"argv": argv, "resources": {"mem": LIMIT}}
                    for argv in (
                        (takes % 32).split(),
                        (takes % 200).split(),
                        ["sh", "-c", takes % 200 + "; sleep 100"],
                        ["sh", "-c", "%s & %s" % (pair, pair)],
                        ["true"],
                    )
                ]
            )
            for one in (large, child, together):
                result = cluster.result(one, 40)
                self.assertEqual(
                    (result["state"], result.get("reason_code"), result.get("signal")),
                    ("failed", "OutOfMemory", 9),
                    result,
                )
                self.assertIn("out of memory", cluster.zkq("show", one).stdout)
            for one in (small, after):
                self.assertEqual(cluster.result(one)["state"], "done")
            now = cluster.record(cluster.root + "/workers/guest")
            self.assertEqual((before["inc"], before["pid"]), (now["inc"], now["pid"]))
            cluster.judge([small, large, child, together, after])

    def test_task_can_reset_its_oom_score(self):
        """Podman fails if it cannot. Unlike on many test machines, root has CAP_SYS_RESOURCE here."""
        with Cluster(session_s=8, lost_after_s=12, own_server=True) as cluster:
            cluster.dispatcher("d1")
            boot(cluster, "root")
            cluster.ready(1, 45)
            done = cluster.zkq("run", "--", "sh", "-c", "cd /proc/self; cat oom_score_adj; echo 0 > oom_score_adj")
            self.assertEqual((done.returncode, done.stdout), (0, "1000\n"), done.stderr)

    @stories.alone
    def test_fork_bomb(self):
        """A task that forks too often reaches its limit; the worker kills its processes, and runs the next task.

        Emulating 4,096 processes takes a whole CPU for a minute. With less, the runner misses its deadlines.
        """
        with Cluster(session_s=8, lost_after_s=12, own_server=True) as cluster:
            cluster.dispatcher("d1")
            boot(cluster)
            cluster.ready(1, 45)
            before = cluster.record(cluster.root + "/workers/guest")
            # The shell that cannot fork ends with its message; what it has forked lives on and is the worker's to kill.
            # Without a limit it would end well.
            forks = "i=0; while [ $i -lt 5000 ]; do sleep 1000 & i=$((i + 1)); done"
            bomb, after = cluster.submit_many([{"argv": ["sh", "-c", forks]}, {"argv": ["true"]}])
            result = cluster.result(bomb, 120)
            self.assertEqual(result["state"], "failed", result)
            self.assertIn("fork", result["tail"])
            self.assertEqual(cluster.result(after, 60)["state"], "done")
            now = cluster.record(cluster.root + "/workers/guest")
            self.assertEqual((before["inc"], before["pid"]), (now["inc"], now["pid"]))
            cluster.judge([bomb, after])
