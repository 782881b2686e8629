# SPDX-License-Identifier: Apache-2.0
"""Tests the manifest of zkq-kubernetes(7) with a real API server, and runs its containers' commands without a kubelet.

The stage "kubernetes" of tests/run puts etcd, kube-apiserver and kubectl into PATH.
"""
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import tempfile
import unittest

from harness import SOURCE, conditions, stories, zkserver

PACKAGING = pathlib.Path(SOURCE) / "etc/packaging"
MANIFEST = (PACKAGING / "zkq-kubernetes.yaml").read_text()
# The default capabilities of a container.
CAPABILITIES = (
    "-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+net_bind_service,+net_raw,"
    "+sys_chroot,+mknod,+audit_write,+setfcap"
)
# Imitates the image in a mount namespace.
IMAGE_SCRIPT = """
mount -t tmpfs -o mode=755 none /run
mount -t tmpfs -o mode=755 none /var/lib
cp -a /etc /run/etc
rm -rf /run/etc/zkq
mount --bind /run/etc /etc
sed -i /^zkq/d /etc/passwd /etc/group
echo zkq-task:x:60900:60900::/var/lib/zkq-task:/bin/sh >> /etc/passwd
echo zkq-task:x:60900: >> /etc/group
systemd-sysusers {packaging}/../systemd/zkq.sysusers
install -d -o 60900 /var/lib/zkq-task
install -D -m 644 {packaging}/debian/zkq.conf /etc/zkq/zkq.conf
""".format(
    packaging=shlex.quote(str(PACKAGING))
)


def volume_commands(volume, path, group, keys):
    """Yields shell commands that create a volume with the layout and modes of the kubelet."""
    yield "mkdir -p %s; cd %s" % (path, path)
    if "secret" in volume:
        yield "chmod 1777 .; mkdir -m 755 ..version; ln -s ..version ..data"
        for item in volume["secret"]["items"]:
            yield "install -m %o -g %d %s/%s ..data/%s" % (
                volume["secret"]["defaultMode"],
                group,
                keys,
                item["key"],
                item["path"],
            )
            yield "ln -s ..data/%s ." % item["path"]
        yield "mount --bind -o ro %s %s" % (path, path)
    elif "emptyDir" in volume:
        yield "chmod 777 ."
    else:
        yield "mkdir -m 770 lost+found; chgrp -R %d .; chmod 2775 ." % group


def start_pod(cluster, pod):
    """Runs the containers of a pod on a free loopback port. Returns the daemon and the URL of its readiness probe."""
    (container,) = pod["containers"]
    user, probe = pod["securityContext"], container["readinessProbe"]["httpGet"]
    group, address = user.get("fsGroup", 0), "127.0.0.1:%d" % zkserver.free_port("127.0.0.1")
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    program, *options = [word.replace("0.0.0.0:%d" % probe["port"], address) for word in container["args"]]
    script = [IMAGE_SCRIPT, shlex.join(["install", cluster.program(program)[-1], "/run"])]
    script += ["mount -o remount,bind,ro " + path for path in conditions.cgroup_mounts()]
    for mount in container["volumeMounts"]:
        script += volume_commands(volumes.get(mount["name"], {}), mount["mountPath"], group, cluster.folder + "/keys")
    script += ["cd /", *(shlex.join(init["args"]) for init in pod.get("initContainers", ()))]
    script.append(
        shlex.join(
            [
                "exec",
                "setpriv",
                "--no-new-privs",
                "--bounding-set=" + CAPABILITIES,
                "--groups=%d" % group,
                "--reuid=%d" % user["runAsUser"],
                "--regid=%d" % user["runAsGroup"],
                "/run/" + program,
                *options,
            ]
        )
    )
    environment = dict(cluster.environment, ZKQ_CONFIG="/etc/zkq/zkq.conf")
    daemon = stories.Daemon(program, ["unshare", "-m", "sh", "-ec", "\n".join(script)], environment, cluster.folder)
    cluster.daemons.append(daemon)
    return daemon, "http://" + address + probe["path"]


@stories.slow
class Manifest(unittest.TestCase):
    def setUp(self):
        if not all(map(shutil.which, ("etcd", "kube-apiserver", "kubectl"))):
            self.skipTest("needs etcd, kube-apiserver and kubectl")
        self.directory = self.enterContext(tempfile.TemporaryDirectory())
        self.port = zkserver.free_port("127.0.0.1")
        self.token = os.urandom(16).hex()
        etcd, peer = ("http://127.0.0.1:%d" % zkserver.free_port("127.0.0.1") for _ in range(2))
        pathlib.Path(self.directory, "tokens").write_text(self.token + ",admin,1,system:masters\n")
        subprocess.run(["openssl", "genrsa", "-out", self.directory + "/key"], check=True)
        self.start(
            "etcd",
            "--listen-client-urls=" + etcd,
            "--advertise-client-urls=" + etcd,
            "--listen-peer-urls=" + peer,
            "--unsafe-no-fsync",
        )
        self.start(
            "kube-apiserver",
            "--etcd-servers=" + etcd,
            "--bind-address=127.0.0.1",
            "--secure-port=%d" % self.port,
            "--advertise-address=192.0.2.1",
            "--cert-dir=.",
            "--token-auth-file=tokens",
            "--service-account-issuer=test",
            "--service-account-key-file=key",
            "--service-account-signing-key-file=key",
        )
        zkserver.wait_until(
            lambda: self.kubectl("get", "namespace", "default").returncode == 0, 60, "the API server is ready"
        )

    def start(self, *command):
        self.addCleanup(stories.Daemon(command[0], command, os.environ, self.directory).kill)

    def kubectl(self, *arguments, text=""):
        return subprocess.run(
            [
                "kubectl",
                "--kubeconfig=/dev/null",
                "--server=https://127.0.0.1:%d" % self.port,
                "--certificate-authority=apiserver.crt",
                "--token=" + self.token,
                "--cache-dir=cache",
                *arguments,
            ],
            input=text,
            capture_output=True,
            text=True,
            cwd=self.directory,
            check=False,
        )

    def apply(self, level, text=MANIFEST):
        """Applies text in a namespace that warns about violations of a Pod Security level."""
        namespace = {
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {"name": level, "labels": {"pod-security.kubernetes.io/warn": level}},
        }
        self.kubectl("apply", "--filename=-", text=json.dumps(namespace)).check_returncode()
        return self.kubectl(
            "apply", "--namespace=" + level, "--validate=strict", "--output=json", "--filename=-", text=text
        )

    def pods(self):
        """Returns the pod specifications by name, with the defaults of the API server."""
        items = json.loads(self.apply("baseline").stdout)["items"]
        return {item["metadata"]["name"]: item["spec"]["template"]["spec"] for item in items if "spec" in item}

    def test_validation(self):
        """The manifest is valid and meets the level "baseline". Only the worker violates "restricted"."""
        done = self.apply("baseline")
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        (warning,) = self.apply("restricted").stderr.splitlines()
        self.assertRegex(warning, 'would violate PodSecurity.*"worker"')
        self.assertIn(
            "unknown field", self.apply("privileged", MANIFEST.replace("readinessProbe", "readyProbe")).stderr
        )

    def test_pods(self):
        """The pods become ready and run a task with large input, which cannot read the key. Unsafe volumes are
        refused."""
        conditions.require_mounts()
        pods = self.pods()
        with stories.Cluster(own_server=True) as cluster:
            cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/zkq.conf"
            pathlib.Path(cluster.folder, "zkq.conf").touch()
            cluster.zkq("admin", "init", "--zk=" + cluster.ensemble.connect_string).check_returncode()
            self.kubectl(
                "create", "secret", "generic", "zkq-keys", "--from-file=%s/keys" % cluster.folder
            ).check_returncode()
            for pod in pods.values():
                daemon, url = start_pod(cluster, pod)
                cluster.wait(
                    lambda: subprocess.call(["curl", "-fs", "--noproxy", "*", url]) == 0, 30, daemon.name + " is ready"
                )
            pathlib.Path(cluster.folder, "input").write_bytes(os.urandom(1000000))
            done = cluster.zkq("run", "--send=input", "--shell", "id -un; wc -c < input; ! cat /etc/zkq/keys/worker")
            self.assertEqual((done.returncode, done.stdout), (0, "zkq-task\n1000000\n"), done.stderr)
            self.assertIn("Permission denied", done.stderr)
            self.assertEqual(daemon.terminate(), 0)

            worker = pods["zkq-worker"]
            self.expect_refusal(cluster, dict(worker, initContainers=[]), "emptyDir, in an init container)")
            worker["volumes"][0]["secret"]["defaultMode"] = 0o644
            self.expect_refusal(cluster, worker, "set defaultMode: 0440)")

    def expect_refusal(self, cluster, pod, advice):
        daemon, _ = start_pod(cluster, pod)
        daemon.expected = True
        self.assertNotEqual(daemon.process.wait(120), 0)
        self.assertIn(advice, daemon.log())
