# SPDX-License-Identifier: Apache-2.0
"""Workers detect GPUs and restrict each task to its own. Each worker has fake devices in a mount namespace."""
import os
import unittest

from harness import conditions
from harness.stories import Cluster, Ledger

PRIVATE_DEV = (
    "mount -t tmpfs -o mode=755 none /sys/class && cp -a /dev/null /dev/urandom /sys/class && "
    "mount --bind /sys/class /dev && "
    'mount -t tmpfs none /sys/class && (cd /dev && %s) && exec "$@"'
)
NVIDIA = "for name in nvidia2 nvidia5 nvidiactl nvidia-uvm; do cp -a null $name; done"
# Node 0 is the CPU, and the render device of node 2 is not accessible.
AMD = (
    "mkdir dri && for name in kfd dri/renderD128 dri/renderD130; do cp -a null $name; done && n=0 && "
    "for minor in 0 128 129 130; do node=/sys/class/kfd/kfd/topology/nodes/$n; n=$((n + 1)); mkdir -p $node; "
    "printf 'simd_count 4\\ndrm_render_minor %d\\nhive_id 0\\n' $minor > $node/properties; done"
)
PRINT = (
    "echo ${CUDA_VISIBLE_DEVICES+cuda=$CUDA_VISIBLE_DEVICES} ${ROCR_VISIBLE_DEVICES+rocr=$ROCR_VISIBLE_DEVICES} "
    "${HIP_VISIBLE_DEVICES+hip=$HIP_VISIBLE_DEVICES}"
)


class Machines(Cluster):
    devices = "true"  # shell command that creates the devices of the next worker
    variables = ""  # its NAME=VALUE settings

    def program(self, name):
        prefix = ["unshare", "-m", "sh", "-c", PRIVATE_DEV % self.devices, "sh", "env", *self.variables.split()]
        return (prefix if name == "zkq-worker" else []) + super().program(name)

    def worker_with(self, devices, name, *extra, variables=""):
        self.devices, self.variables = devices, variables
        return self.worker(name, 4, extra=extra)

    def visible(self, worker, *options):
        return self.zkq("run", "--where=worker==" + worker, *options, "--shell", PRINT, seconds=60).stdout.strip()

    def offered(self, worker):
        return self.record("%s/workers/%s" % (self.root, worker))["resources"].get("gpu")


class Gpus(unittest.TestCase):
    def setUp(self):
        conditions.require_mounts()
        if not conditions.succeeds("unshare", "-m", "sh", "-c", PRIVATE_DEV % "true", "sh", "true"):
            self.skipTest("needs permission to create device nodes")

    def test_detection(self):
        with Machines() as cluster:
            cluster.dispatcher("d1")
            cluster.worker_with(NVIDIA, "nvidia")
            cluster.worker_with(AMD, "amd")
            cluster.worker_with(NVIDIA, "named", "--resource=gpu[GPU-5f3a]")
            cluster.worker_with("true", "none")
            cluster.ready(4)
            self.assertEqual([cluster.offered(name) for name in ("nvidia", "amd", "named", "none")], [2, 2, 1, None])
            self.assertEqual(cluster.visible("nvidia", "--gpus=2"), "cuda=0,1")
            self.assertEqual(cluster.visible("amd", "--gpus=2"), "rocr=0,1 hip=0,1")
            self.assertEqual(cluster.visible("named", "--gpus=1"), "cuda=GPU-5f3a")
            submitted = ("-e", "CUDA_VISIBLE_DEVICES=1", "-e", "ROCR_VISIBLE_DEVICES=1")
            self.assertEqual(cluster.visible("nvidia", *submitted), "cuda= rocr=1")
            self.assertEqual(cluster.visible("amd", *submitted), "cuda=1 rocr= hip=")
            self.assertEqual(cluster.visible("none"), "")
            self.assertEqual(cluster.visible("none", *submitted), "cuda=1 rocr=1")
            for worker, held, second in ("nvidia", "cuda=0", "cuda=1"), ("amd", "rocr=0 hip=0", "rocr=1 hip=0"):
                first = Ledger(cluster.folder, worker)
                (task,) = cluster.submit(
                    "--where=worker==" + worker, "--gpus=1", "--shell", "%s > %s; exec sleep 1000" % (PRINT, first.path)
                )
                self.assertEqual(cluster.wait(first.lines, 30, "the first task runs"), [held.split()])
                self.assertEqual(cluster.visible(worker, "--gpus=1"), second)
                cluster.zkq("cancel", task)

    def test_only_given_devices(self):
        with Machines() as cluster:
            cluster.dispatcher("d1")
            cluster.worker_with(NVIDIA, "second", variables="CUDA_VISIBLE_DEVICES=1")
            cluster.worker_with(NVIDIA, "hidden", variables="CUDA_VISIBLE_DEVICES=")
            cluster.worker_with(AMD, "rocr", variables="ROCR_VISIBLE_DEVICES=1 CUDA_VISIBLE_DEVICES=1")
            cluster.worker_with(AMD, "hip", variables="ROCR_VISIBLE_DEVICES=1,0 HIP_VISIBLE_DEVICES=0")
            cluster.ready(4)
            self.assertEqual([cluster.offered(name) for name in ("second", "hidden", "rocr", "hip")], [1, None, 1, 1])
            self.assertEqual(cluster.visible("second", "--gpus=1", "-e", "CUDA_VISIBLE_DEVICES=0"), "cuda=1")
            self.assertEqual(cluster.visible("hidden", "-e", "CUDA_VISIBLE_DEVICES=0"), "cuda=")
            self.assertEqual([cluster.visible(name, "--gpus=1") for name in ("rocr", "hip")], ["rocr=1 hip=0"] * 2)

    def test_coordinator_sees_no_devices(self):
        """As with the systemd units, whose coordinator has PrivateDevices=yes."""
        with Machines() as cluster:
            cluster.dispatcher("d1")
            socket = cluster.folder + "/socket"
            cluster.worker_with(NVIDIA, "w1", "--runner=" + socket, variables="CUDA_VISIBLE_DEVICES=1,0")
            cluster.wait(lambda: os.path.exists(socket), 30, "the runner listens")
            cluster.worker_with("true", "w1", "--attach=" + socket)
            cluster.ready(1)
            self.assertEqual(cluster.visible("w1", "--gpus=2"), "cuda=1,0")
