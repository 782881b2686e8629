# SPDX-License-Identifier: Apache-2.0
"""Tasks with an image run through the worker's image-command.

The tests of the installed commands use the real runtimes, as an unprivileged user, with an image that they build from
busybox. They need root and busybox-static, and podman or apptainer in PATH."""
import contextlib
import glob
import os
import shutil
import subprocess
import unittest

from harness import SOURCE, conditions, stories
from harness.heartbeats import PAUSE_LOST_AFTER_S
from harness.proxy import Forwarder
from harness.secretfile import write
from harness.stories import Cluster, Worker

COMMANDS = SOURCE + "/etc/containers"
# The worker has its own users, and the runtime keeps its state in private directories.
PRIVATE = (
    'for name in passwd group subuid subgid; do mount --bind "$1/$name" /etc/$name || exit; done; shift; '
    "mount -t tmpfs none /dev/shm && mount -t tmpfs -o mode=755 none /run && "
    'install -d -m 700 -o {0} /run/user/{0} && {1} && mount --make-rshared / && exec "$@"'
)
# Ignores SIGTERM, and has a process in another session.
STUBBORN = 'trap "" TERM; trap "echo warned" USR1; setsid sleep 1000 & echo ready; while :; do sleep 0.1; done'


class Prefix(unittest.TestCase):
    def test_podman_names_the_version_of_util_linux(self):
        """true(1) stands in for an unshare without --map-auto."""
        conditions.require_mounts()
        conditions.require_other_users(65534)
        script = (
            'mount --bind /bin/true "$(command -v unshare)" && '
            'exec setpriv --reuid=65534 --regid=65534 --clear-groups sh -c "$0" run-podman image true'
        )
        variables = {"ZKQ_IMAGE": "image", "ZKQ_VARIABLES": "", "ZKQ_MESSAGE_FILE": "/", "ZKQ_RESULT_FILE": "/"}
        with open(COMMANDS + "/run-podman", encoding="utf-8") as file:
            command = ["unshare", "-m", "sh", "-c", script, file.read()]
        done = subprocess.run(command, env=os.environ | variables, cwd="/", capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 126, done.stderr)
        self.assertIn("util-linux 2.38", done.stderr)

    def test_image_command(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("plain")
            cluster.ready(1)
            (task,) = cluster.submit(
                "--image=/usr", "-e", "A=1", "--", "sh", "-c", 'pwd; echo "$FROM|$0|$ZKQ_VARIABLES"', "$(a) b"
            )
            cluster.wait(
                lambda: "it has no image-command" in cluster.zkq("explain", task).stdout, 30, "explain names it"
            )
            self.assertIn("set image-command in its zkq.conf", cluster.zkq("explain", task).stdout)
            # The "image" is the argument of --chdir.
            cluster.worker("boxed", extra=['--image-command=env -- FROM="$ZKQ_WORKER" env --chdir'])
            self.assertEqual(cluster.result(task)["state"], "done")
            self.assertRegex(cluster.zkq("logs", task).stdout, r"^/usr\nboxed\|\$\(a\) b\|(ZKQ_\w+ )+A\n$")
            done = cluster.zkq("run", "--image=/usr", "--shell", "cat; exit 3", text="input", seconds=60)
            self.assertEqual((done.returncode, done.stdout), (3, "input"))
            self.assertEqual(
                cluster.zkq("run", "--where=worker==boxed", "--shell", "echo ${FROM-direct}").stdout, "direct\n"
            )
            self.assertEqual(cluster.zkq("submit", "--image=--version", "true").returncode, 64)
            cluster.judge([task], {"done"})


class Fixture:
    """A worker with a real runtime. A subclass has a uid of its own, programs, image_command() and create_image()."""

    mounts = "true"
    user = "boxer"

    def setUp(self):
        conditions.require_other_users(self.uid)
        conditions.require_mounts()
        conditions.require_pausing()
        if not shutil.which("busybox") or conditions.succeeds("ldd", shutil.which("busybox")):
            self.skipTest("needs the package busybox-static")
        for program in self.programs:
            if not shutil.which(program):
                self.skipTest("needs %s in PATH" % program)
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.cluster = cluster = stack.enter_context(Cluster(short_timeouts=True, lost_after_s=PAUSE_LOST_AFTER_S))
        self.proxy = stack.enter_context(Forwarder(cluster.ensemble.address))
        stack.callback(cluster.stop)
        self.create_files(cluster.folder)
        cluster.dispatcher("d1")
        self.worker = Worker(
            "w1",
            ["unshare", "-m", "sh", "-c", PRIVATE.format(self.uid, self.mounts), "sh", cluster.folder]
            + cluster.program("zkq-worker")
            + [
                "--zk=" + self.proxy.endpoint + cluster.ensemble.chroot,
                "--name=w1",
                "--slots=4",
                "--user=" + self.user,
                "--lost-after=%ds" % cluster.lost_after_s,
                "--state-dir=%s/state" % cluster.folder,
                "--resource=gpu[3]",
                "--secrets=DB=%s/db" % cluster.folder,
                "--image-command=" + self.image_command(),
            ],
            cluster.environment,
            cluster.folder,
        )
        cluster.daemons.append(self.worker)
        cluster.ready(1)
        self.image = "--image=" + self.create_image(cluster.folder + "/image")

    def create_files(self, folder):
        os.chmod(folder, 0o755)
        for name, text in (
            ("passwd", "root:x:0:0::/root:/bin/sh\nboxer:x:%d:%d::%s/home:/bin/sh\n" % (self.uid, self.uid, folder)),
            ("group", "root:x:0:\nboxer:x:%d:\n" % self.uid),
            ("subuid", "boxer:5410000:65536\n"),
            ("subgid", "boxer:5410000:65536\n"),
        ):
            write("%s/%s" % (folder, name), text)
            os.chmod("%s/%s" % (folder, name), 0o644)
        write(folder + "/db", "first $(line)\nsecond\n")
        shutil.copytree(COMMANDS, folder + "/commands")
        subprocess.run(
            [
                "sh",
                "-ec",
                'install -d -o %d home "home/a,b:\\"c d"; mkdir image; cd image; '
                "mkdir -p bin dev etc proc sys tmp var/tmp; touch etc/passwd etc/group; cp $(command -v busybox) bin; "
                "for name in $(busybox --list); do [ $name = busybox ] || ln -s busybox bin/$name; done" % self.uid,
            ],
            cwd=folder,
            check=True,
        )

    def run_task(self, *arguments, **options):
        return self.cluster.zkq("run", *arguments, seconds=90, **options)

    def test_container_is_killed_first_for_memory(self):
        done = self.run_task(self.image, "cat", "/proc/self/oom_score_adj")
        self.assertEqual(done.stdout, "1000\n", done.stderr)

    def check_programs(self):
        """--here keeps the PATH of the image, and a missing program is named."""
        directory = self.cluster.folder + "/home"
        done = self.run_task(self.image, "--here", "-C", directory, "--shell", "echo $PATH")
        self.assertEqual(done.stdout, "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\n", done.stderr)
        for missing in ("no-such-tool", "/usr/bin/dpkg"):
            done = self.run_task("-q", self.image, "--", missing)
            self.assertIn(missing, done.stderr)
            self.assertIn(done.returncode, self.missing_codes, done.stderr)


class Runtime(Fixture):
    """The tests for each runtime."""

    def processes(self):
        """Returns the cgroup of each live process that the worker has started as the user or in its containers."""
        found = {}
        for path in glob.glob("/proc/[0-9]*"):
            with contextlib.suppress(OSError), open(
                path + "/status", encoding="utf-8", errors="replace"
            ) as status, open(path + "/cgroup", encoding="utf-8") as cgroup:
                if "\nUid:\t%d\t" % self.uid in status.read() and stories.running(int(path[6:])):
                    found[int(path[6:])] = cgroup.read().split("0::")[1].strip()
        return found

    def wait_ready(self, task):
        cluster = self.cluster
        cluster.wait(
            lambda: cluster.record(cluster.result_path(task)) or "ready" in cluster.zkq("logs", task).stdout,
            60,
            "it runs",
        )
        self.assertIsNone(cluster.record(cluster.result_path(task)))

    def start_stubborn(self, *options):
        """Returns the id of a running task, and the cgroup that holds all processes of the user."""
        (task,) = self.cluster.submit(self.image, "--kill-grace=1s", *options, "--shell", STUBBORN)
        self.wait_ready(task)
        (group,) = set(self.processes().values())
        self.assertRegex(group, r"zkq.*/\d+$")
        return task, group

    def check_task(self):
        cluster, directory = self.cluster, self.cluster.folder + '/home/a,b:"c d'
        done = self.run_task(
            self.image,
            "-C",
            directory,
            "--secret=DB",
            "--gpus=1",
            "-e",
            "A=$(x) 'y'",
            "-e",
            "PATH=/bin:/x",
            "-e",
            "HOME=/y",
            "-e",
            "XDG_RUNTIME_DIR=/z",
            "--shell",
            'cat; pwd; echo "$A|$DB|$CUDA_VISIBLE_DEVICES|$ZKQ_QUEUE|$PATH|$HOME|$XDG_RUNTIME_DIR"; '
            'ls "${ZKQ_MESSAGE_FILE%/*}/.."; test -e /etc/subuid || touch made; echo hello > "$ZKQ_MESSAGE_FILE"; exit 3',
            text="input\n",
        )
        self.assertEqual(
            (done.returncode, done.stdout),
            (3, "input\n%s\n$(x) 'y'|first $(line)\nsecond|3|default|/bin:/x|/y|/z\nscratch\n" % directory),
            done.stderr,
        )
        self.assertEqual(os.stat(directory + "/made").st_uid, self.uid)
        self.assertIn("hello", cluster.zkq("show", "last").stdout)
        self.assertEqual(self.run_task(self.image, "--shell", 'echo "${CUDA_VISIBLE_DEVICES-unset}"').stdout, "\n")
        script = '#!/bin/sh\necho "$1" >out; echo "$1" >"$ZKQ_RESULT_FILE"'
        for word, options in (("scratch", []), ("elsewhere", ["-C", directory])):
            done = self.run_task(self.image, *options, "--return=out", "--script=-", word, text=script)
            self.assertEqual(
                (done.returncode, cluster.zkq("get", "--result", "last").stdout), (0, word + "\n"), done.stderr
            )
            with open(cluster.folder + "/out", encoding="ascii") as file:
                self.assertEqual(file.read(), word + "\n")
        write(cluster.folder + "/job.sh", '#!/bin/sh\ntest -e /etc/subuid || echo "$1"\n')
        self.assertEqual(self.run_task(self.image, "./job.sh", "inside").stdout, "inside\n")
        self.assertNotEqual(self.run_task("--image=/no/such/image", "true").returncode, 0)

    def check_many(self):
        tasks = self.cluster.submit_many(
            [{"argv": ["sleep", "0.%d" % (i % 5)], "image": self.image[8:]} for i in range(24)]
        )
        results = [self.cluster.result(task, 120) for task in tasks]
        self.assertEqual([result for result in results if result["state"] != "done"], [])

    def check_stops(self):
        cluster = self.cluster
        (task,) = cluster.submit(
            self.image, "--shell", 'trap "sleep 0.5; ls /bin/sh; exit" TERM; echo ready; while :; do sleep 0.1; done'
        )
        self.wait_ready(task)
        cluster.zkq("cancel", task)
        self.assertRegex(cluster.result(task)["tail"], "ready\n/bin/sh\n$")
        task, _ = self.start_stubborn("--secret=DB")
        for pid in self.processes():
            with contextlib.suppress(OSError), open("/proc/%d/cmdline" % pid, "rb") as file:
                self.assertNotIn(b"first $(line)", file.read())
        cluster.zkq("cancel", task)
        self.assertEqual((cluster.result(task)["state"], self.processes()), ("cancelled", {}))
        task, _ = self.start_stubborn("--time-limit=20s", "--warn-signal=USR1@1s")
        self.assertEqual((cluster.result(task)["state"], self.processes()), ("timeout", {}))
        self.assertIn("warned", cluster.result(task)["tail"])

    def check_lease(self):
        cluster = self.cluster
        task, group = self.start_stubborn("--pause-limit=3s", "--on-lost=fail")
        with open("/proc/mounts", encoding="utf-8") as file:
            events = (
                next(fields[1] for fields in map(str.split, file) if fields[2] == "cgroup2") + group + "/cgroup.events"
            )

        def frozen():
            with open(events, encoding="ascii") as file:
                return "frozen 1" in file.read()

        self.proxy.cut()
        cluster.wait(frozen, 60, "the container is paused")
        self.assertEqual(set(self.processes().values()), {group})
        cluster.wait(lambda: not self.processes(), 30, "the container is killed")
        self.proxy.forward()
        self.assertEqual(cluster.result(task, 60)["state"], "lost")

    def check_cleanup(self):
        pass

    def test_container_lifecycle(self):
        self.check_task()
        self.check_programs()
        self.check_many()
        self.check_stops()
        self.check_lease()
        self.check_cleanup()
        self.start_stubborn()
        self.worker.kill()
        self.cluster.wait(lambda: not self.processes(), 30, "the container dies with the runner")


class PodmanFixture(Fixture):
    programs = ("podman", "crun", "runc", "catatonit", "newuidmap")
    missing_codes = (127,)

    def image_command(self):
        return self.cluster.folder + "/commands/run-podman"

    def create_image(self, directory, name="localhost/test", options=""):
        done = self.run_task(
            "--shell",
            "tar -C %s -c . | podman --cgroup-manager=cgroupfs import -q %s - %s" % (directory, options, name),
        )
        self.assertEqual(done.returncode, 0, done.stderr)
        return name

    def test_image_with_user(self):
        """The command runs as the image's user, who owns the task's files. The host sees the task's user."""
        cluster, directory = self.cluster, self.cluster.folder + "/home"
        write(cluster.folder + "/image/etc/passwd", "root:x:0:0::/:/bin/sh\napp:x:1000:100::/tmp:/bin/sh\n")
        os.chmod(cluster.folder + "/image/etc/passwd", 0o644)
        write(cluster.folder + "/in", "sent\n")
        script = (
            '#!/bin/sh -e\numask 077; mkdir -p private; cat "$ZKQ_SCRATCH/in" >private/out; test -n "$DB"\n'
            'echo hello >"$ZKQ_MESSAGE_FILE"; echo "$(id -u):$(id -g) $PATH" >"$ZKQ_RESULT_FILE"'
        )
        for user, ids, options in (("70000:0", "70000:0", ["-C", directory]), ("app", "1000:100", [])):
            image = self.create_image(
                cluster.folder + "/image", "localhost/user", "-c USER=%s -c ENV=PATH=/bin:/opt" % user
            )
            done = self.run_task(
                "--image=" + image,
                *options,
                "--secret=DB",
                "--send=in",
                "--return=private/out",
                "--script=-",
                text=script,
            )
            self.assertEqual(
                (done.returncode, cluster.zkq("get", "--result", "last").stdout), (0, ids + " /bin:/opt\n"), done.stderr
            )
            with open(cluster.folder + "/private/out", encoding="ascii") as file:
                self.assertEqual(file.read(), "sent\n")
            shutil.rmtree(cluster.folder + "/private")
        created, owner = os.stat(directory + "/private/out"), 0 if self.user == "root" else self.uid
        self.assertEqual((created.st_uid, created.st_gid), (owner, owner))
        done = self.run_task("--image=" + image, "--script=-", text="#!/bin/bash -e\ntrue\n")
        self.assertEqual(done.returncode, 127, done.stderr)
        self.assertIn("/bin/bash: not found in the image localhost/user", done.stderr)
        cluster.wait(
            lambda: not glob.glob(cluster.folder + "/state/scratch/*/"), 60, "the scratch directories are removed"
        )


@stories.slow
class Podman(PodmanFixture, Runtime, unittest.TestCase):
    uid = 54100

    def test_files_of_subordinate_ids_are_removed(self):
        done = self.run_task(self.image, "--script=-", text="#!/bin/sh -e\nmkdir d; : >d/f; busybox chown -R 5:5 d\n")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.cluster.wait(
            lambda: not glob.glob(self.cluster.folder + "/state/scratch/*/"), 60, "the directory is removed"
        )

    def check_cleanup(self):
        (task,) = self.cluster.submit(self.image, "true")
        self.assertNotIn("orphans_killed", self.cluster.result(task, 60))
        self.assertEqual(self.run_task("podman", "--cgroup-manager=cgroupfs", "ps", "--all", "--quiet").stdout, "")


class PodmanUnified(Podman):
    """With only cgroup v2, whatever the layout of this host."""

    uid = 54101
    mounts = "umount -R /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup"


@stories.slow
class PodmanRoot(PodmanFixture, unittest.TestCase):
    """Tasks run as root, with a private image store."""

    uid = 54104
    user = "root"
    mounts = (
        PodmanUnified.mounts + " && mkdir -p /var/lib/containers && mount -t tmpfs -o mode=755 none /var/lib/containers"
    )

    def image_command(self):
        # Root's podman raises these limits by default, which the test machine may forbid.
        return super().image_command() + " --ulimit nofile=1024:1024 --ulimit nproc=4096:4096"


@stories.slow
class Apptainer(Runtime, unittest.TestCase):
    uid = 54102
    programs = ("apptainer",)
    missing_codes = (127, 255)

    def image_command(self):
        return "env ZKQ_APPTAINER_DIR=%s %s/commands/run-apptainer" % (
            os.path.dirname(shutil.which("apptainer")),
            self.cluster.folder,
        )

    def create_image(self, directory):
        subprocess.run(
            ["apptainer", "--quiet", "build", directory + ".sif", directory],
            check=True,
            env={"PATH": os.environ["PATH"], "HOME": self.cluster.folder},
        )
        return directory + ".sif"


class ApptainerFuse(Apptainer):
    """The user may open /dev/fuse, as on most hosts, so the image is mounted instead of unpacked."""

    uid = 54103
    mounts = "mknod -m 666 /run/fuse c 10 229 && mount --bind /run/fuse /dev/fuse"
