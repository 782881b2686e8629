# SPDX-License-Identifier: Apache-2.0
"""Tests the binary archives and the RPM, which etc/packaging/build-archive has built in --build. Needs root."""
import glob
import os
import shutil
import subprocess
import sys
import tempfile
import unittest

from harness import SOURCE, conditions, nspawn
from harness.stories import OPTIONS
from install import shutdown

HERE = os.path.dirname(os.path.abspath(__file__))
OLD_KERNEL = SOURCE + "/tests/integration/harness/oldkernel.py"
PROGRAMS = "bin/zkq", "bin/zkq-web", "sbin/zkq-dispatcher", "sbin/zkq-store", "sbin/zkq-worker"
HANG_S = 600


def find_built(pattern):
    (path,) = glob.glob(os.path.join(os.path.abspath(OPTIONS.build), pattern))
    return path


def find_sysroot(architecture):
    """Returns a directory with the glibc 2.28 of Enterprise Linux 8."""
    return find_built(architecture + "/compiler/*-conda-linux-gnu/sysroot")


class ArchiveCase(unittest.TestCase):
    def setUp(self):
        if not conditions.succeeds("unshare", "-m", "true"):
            self.skipTest("needs root")
        self.directory = tempfile.mkdtemp(prefix="zkq-archives-")
        self.addCleanup(shutil.rmtree, self.directory)
        os.chmod(self.directory, 0o755)

    def shell(self, script, status=0):
        done = subprocess.run(
            ["sh", "-ec", script],
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=HANG_S,
            check=False,
        )
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def unpack(self, directory, architecture="x86_64"):
        archive = find_built(f"zkq-*-{architecture}.tar.gz")
        self.shell(f"mkdir -p {directory}; tar xf {archive} --strip-components=1 -C {directory}")


class OldSystem(ArchiveCase):
    def check_installation(self, prefix, user):
        """Completes the directory "root" with glibc 2.28, BusyBox, libarchive and Python 3.9, and uses zkq in it."""
        self.shell(
            f"""cd root; mkdir -p usr/lib usr/bin etc dev proc; mkdir -m 1777 tmp
            ln -s usr/bin bin; ln -s usr/lib lib64
            cp -a {find_sysroot("x86_64")}/lib64/*.so* usr/lib; rm -f usr/lib/libgcc_s* usr/lib/libstdc++*
            cp /bin/busybox usr/bin; chroot . /bin/busybox --install -s /usr/bin
            printf '%s:/tmp:/bin/sh\\n' root:x:0:0: anna:x:1000:1000: zkq-task:x:900:900: > etc/passwd
            echo 127.0.0.1 localhost > etc/hosts; cp {HERE}/archive-tour ."""
        )
        # Python's libraries would hide a library that is missing from the archive.
        for program in PROGRAMS:
            self.shell(f"chroot root /lib64/ld-linux-x86-64.so.2 {prefix}/{program} --version")
        self.shell(f"cp -a --remove-destination {find_built('python')}/. root/usr")
        # The root has no Java, so its ZooKeeper server runs outside.
        output = self.shell(
            f"""root{prefix}/bin/zkq dev --dispatchers=0 --workers=0 -- \
            {sys.executable} -B {OLD_KERNEL} linux-4.18 unshare -mpf --kill-child --mount-proc=root/proc sh -ec '
            mount --rbind /dev root/dev
            exec env -i ZKQ_ZK=$ZKQ_ZK ZKQ_AUTH=$ZKQ_AUTH /usr/sbin/chroot --userspec={user} root \
                /bin/sh /archive-tour {prefix}'"""
        )
        self.assertIn("\ntour completed\n", output)
        return output

    def test_archive_in_home_directory(self):
        self.unpack("root/home/anna/zkq")
        self.assertIn("task user: anna\n", self.check_installation("/home/anna/zkq", "1000:1000"))

    def test_rpm(self):
        """The root has no package database or systemd. Systemd.test_rpm runs the scriptlets."""
        self.shell(f"rpm -i --root $PWD/root --nodeps --noscripts {find_built('*.rpm')}")
        self.assertIn("task user: zkq-task\n", self.check_installation("/opt/zkq", "0:0"))


class Unpacked(ArchiveCase):
    def test_dev_manuals_and_licenses(self):
        self.unpack("zkq")
        dev = "ZOOKEEPER_HOME=server zkq/bin/zkq dev -- "
        self.assertIn("no zookeeper*.jar in server", self.shell("mkdir -p server/lib; " + dev + "true", 69))
        self.shell("cp /usr/share/java/zookeeper.jar server/lib/zookeeper-3.jar")
        program = "import zkq; print(zkq.Executor().submit(pow, 2, 10).result())"
        self.assertIn("1024\n", self.shell(f"{dev} {sys.executable} -c '{program}'"))
        self.shell(f"mv server/lib server/libs; {dev} true")
        self.assertIn("ZKQ-INSTALL(7)", self.shell("zkq/bin/zkq help install"))
        self.assertIn("ZKQ-KUBERNETES(7)", self.shell("zkq/bin/zkq help kubernetes"))
        self.assertEqual(self.shell("zkq/bin/zkq help cookbook | true"), "")
        for package in "inih jansson libcsv libcurl libevent libzlib nettle openssl uthash yaml zookeeper".split():
            self.shell(f"ls zkq/share/doc/zkq/licenses/{package}*/*")
        # A library must not load its configuration or modules from a directory that another user could create.
        self.shell(f"grep -rlF {find_built('x86_64')} zkq", 1)

    def test_install_copies_only_the_files_of_the_archive(self):
        self.unpack("original")
        self.shell(
            """cp -a original 'in use'; mkdir 'in use/keys'; touch 'in use/keys/admin' 'in use/bin/ls'
            DESTDIR=root 'in use/install'; diff -r --no-dereference original root/opt/zkq"""
        )

    def test_install_refuses_files_that_others_can_change(self):
        self.unpack("zkq")
        for change in "chmod 777 opt/zkq/sbin", "chmod g+w opt", "chown nobody opt", "chown nobody opt/zkq/install":
            self.shell(f"rm -rf root; DESTDIR=root zkq/install; cd root; {change}")
            self.assertIn(change.split()[-1] + " can be changed", self.shell("DESTDIR=root zkq/install", 78))


class Systemd(unittest.TestCase):
    def check_life_cycle(self, install, remove):
        """A running task and the configuration survive an upgrade. Removal leaves the keys, and nothing in /usr.
        At shutdown, tasks stop first."""
        with nspawn.Machine() as machine:
            self.assertIn("zkq admin init", machine.run(install))
            servers = machine.zookeeper()
            machine.run(
                f"""set -e; zkq admin init --zk={servers}
                systemctl enable --now zkq-dispatcher zkq-worker zkq-web zkq-store; zkq ping --wait"""
            )
            self.assertEqual(machine.run("zkq run -q -- id -un"), "zkq-task\n")
            task = machine.submit("sh -c 'until [ -e /run/go ]; do sleep 0.1; done'")
            pids = {unit: machine.pid(unit) for unit in ("zkq-dispatcher", "zkq-store", "zkq-web", "zkq-worker")}
            machine.run(install)
            for unit, pid in pids.items():
                self.assertNotIn(machine.pid(unit), (pid, "0"), unit)
            self.assertIn(servers, machine.run("cat /etc/zkq/zkq.conf"))
            machine.run("touch /run/go; zkq wait " + task)
            self.assertEqual(machine.end(task), ("done", 1))
            machine.run(remove + " && test -s /etc/zkq/keys/admin")
            self.assertEqual({machine.pid(unit) for unit in pids}, {"0"})
            self.assertEqual(
                machine.run(
                    "ls -d /opt/zkq* /usr/*bin/zkq* /usr/share/zkq /usr/share/man/*/zkq* "
                    "/usr/lib/systemd/system/zkq* /etc/systemd/system/*/zkq*",
                    check=False,
                ),
                "",
            )
            shutdown.check_removed(machine)

            machine.run(
                f"""set -e; {install}; zkq admin init --zk={servers}
                systemctl enable --now zkq-dispatcher zkq-worker"""
            )
            shutdown.check_power_off(self, machine, lambda: machine.run(install))

    def test_install_script(self):
        self.check_life_cycle(
            "cd /srv && tar xf /opt/build/zkq-*-x86_64.tar.gz && chown -R nobody zkq-* && "
            "umask 077 && zkq-*/install",
            "/opt/zkq/install --remove",
        )

    def test_rpm(self):
        self.check_life_cycle("rpm -U --replacepkgs --nodeps /opt/build/*.rpm", "rpm -e zkq")


class Arm64(ArchiveCase):
    """Boots Debian's kernel, because qemu's user mode lacks system calls that the worker requires."""

    MODULES = "virtio_ring virtio virtio_mmio failover net_failover virtio_net"
    INIT = f"""#!/bin/busybox sh
        /bin/busybox --install -s /bin
        mount -t proc none /proc; mount -t devtmpfs none /dev
        for module in {MODULES}; do insmod /$module.ko; done
        ifconfig lo up; ifconfig eth0 10.0.2.15; hostname guest
        export PATH=/zkq/bin:/zkq/sbin:/bin
        zkq admin init
        zkq-worker --user=root --state-dir=/worker --session-timeout=40s &
        zkq-store --version && zkq-web --version && zkq-dispatcher --session-timeout=40s &
        zkq run -- sh -c 'echo task on $(uname -m)'
        echo "exit status $?"
        poweroff -f
        """

    def test_runs_task(self):
        download = f"sh {SOURCE}/etc/packaging/download . arm64"
        self.unpack("root/zkq", "aarch64")
        with open(self.directory + "/root/init", "w", encoding="ascii") as file:
            file.write(self.INIT)
        self.shell(
            f"""{download} busybox-static linux-image-cloud-arm64
            {download} $(dpkg-deb -f linux-image-cloud-arm64_*.deb Depends | grep -o 'linux-image[^ ,]*')
            for package in *.deb; do dpkg-deb -x $package debian; done
            for module in {self.MODULES}; do find debian -name $module.ko -exec cp {{}} root ';'; done
            cd root; mkdir bin dev etc lib64 proc tmp; ln -s lib64 lib; chmod +x init
            cp ../debian/bin/busybox bin; cp -a {find_sysroot("aarch64")}/lib64/*.so* lib64
            echo root:x:0:0::/:/bin/sh > etc/passwd
            find . | busybox cpio -o -H newc > ../initrd"""
        )
        self.unpack("host")
        # The kernel passes unknown parameters to init as variables. 10.0.2.2 is the host's loopback address.
        output = self.shell(
            """host/bin/zkq dev --dispatchers=0 --workers=0 -- sh -c 'exec timeout %d \
            qemu-system-aarch64 -M virt -cpu cortex-a57 -m 1024 -nographic -no-reboot \
            -netdev user,id=net -device virtio-net-device,netdev=net -kernel debian/boot/vmlinuz-* -initrd initrd \
            -append "quiet panic=-1 ZKQ_ZK=10.0.2.2:${ZKQ_ZK#*:} ZKQ_AUTH=$ZKQ_AUTH"'"""
            % (HANG_S // 2)
        )
        self.assertIn("task on aarch64", output)
        self.assertIn("exit status 0", output)
