# SPDX-License-Identifier: Apache-2.0
"""Follows the README, zkq-install(7) and the cookbook on machines that have only what these instructions install.

Each machine is a minimal Debian 12 with systemd, sudo and cgroup v2, where apt installs no recommended packages. The
packages of etc/package are expected in --build. The test needs root, systemd-nspawn, mmdebstrap and a Debian mirror.
"""
import itertools
import shlex
import tempfile
import unittest

from harness import SOURCE, manpages, nspawn, recipes, stories
from install import test_images as images

INSTALL_SECONDS = 1200


def is_apt(command):
    return command.startswith("sudo apt")


class Machine(nspawn.Machine):
    """A copy of the root file system in base, on the private network of the machine peer. Its files survive a
    reboot."""

    def __init__(self, base, name, peer):
        super().__init__()
        self.disk = tempfile.mkdtemp() + "/root"
        self.isolation = "--network-namespace-path=/proc/%s/ns/net" % peer.first()
        self.environment["SYSTEMD_NSPAWN_UNIFIED_HIERARCHY"] = "1"
        # Containers in the machine need the kernel's keyring.
        self.boot_options = ["--system-call-filter=@keyring", "--boot"]
        images.run("cp", "-a", base, self.disk)
        recipes.write(self.disk + "/etc/hostname", name + "\n")
        recipes.write(self.disk + "/etc/hosts", "127.0.0.1 localhost zkq.example.org %s\n" % name)

    def save(self, path, text):
        self.run("printf %%s %s >> %s" % (shlex.quote(text), path))

    def type(self, line):
        """Runs a command line with the real sudo, and returns its output. Only apt can reach the outside."""
        network = [] if is_apt(line) else ["-n"]
        return images.run(
            "nsenter",
            "-t",
            self.first(),
            *network,
            "-m",
            "-u",
            "-i",
            "-p",
            "-r",
            "-w",
            "env",
            "-i",
            "HOME=/root",
            "PATH=/usr/sbin:/usr/bin",
            "bash",
            "-eo",
            "pipefail",
            "-c",
            "cd\n" + line,
            input="",
            timeout=INSTALL_SECONDS
        )

    def follow(self, session):
        """Types the commands of a display, and returns their output. Apart from apt, they share one shell."""
        commands = (command for command, _ in recipes.split_session(session))
        return "".join(self.type("".join(group)) for _, group in itertools.groupby(commands, is_apt))

    def services(self):
        lines = self.run("systemctl list-units --plain --no-legend 'zkq-*.service'").splitlines()
        return [line.partition(".")[0] for line in lines]


def displays(title):
    return [text for _, text in recipes.displays_of(title)]


def installation_step(beginning):
    found, _ = manpages.samples_of(SOURCE + "/man/zkq-install.7.md")
    (text,) = (one.text for one in found if one.text.startswith(beginning))
    return text


@stories.slow
class Pristine(unittest.TestCase):
    def test_instructions(self):
        base = tempfile.mkdtemp() + "/root"
        images.create_root(
            "bookworm",
            base,
            "--include=systemd-sysv,sudo",
            '--aptopt=APT::Install-Recommends "false"',
            '--aptopt=APT::Get::Assume-Yes "true"',
            "--skip=cleanup/apt/lists",
        )
        images.run("sh", "-c", 'cp "$0"/*.deb "$1/root"', stories.OPTIONS.build, base)
        first_machine = installation_step("sudo apt install ./")
        self.assertEqual(first_machine + "\n", nspawn.readme("## Installation")[0])
        install, _, setup = first_machine.partition("\n")

        with nspawn.Machine() as ensemble:
            servers = ensemble.zookeeper()
            head, node = (Machine(base, name, ensemble) for name in ("head", "node07"))
            with head, node:
                head.type(install)
                self.assertIn("Linux head", head.type(setup.replace(nspawn.SERVERS, servers)))
                node.type(install)
                pack, _, ssh = installation_step("sudo tar c").partition("|")
                remote = shlex.quote(shlex.split(ssh)[-1])
                node.type("echo %s | base64 -d | sh -c %s" % (head.type(pack + "| base64 -w0"), remote))
                self.assertEqual(node.services(), ["zkq-runner", "zkq-shutdown", "zkq-worker"])

            with head, node:  # after a reboot
                self.assertEqual(
                    head.services(),
                    ["zkq-dispatcher", "zkq-runner", "zkq-shutdown", "zkq-store", "zkq-web", "zkq-worker"],
                )
                self.assertEqual(node.services(), ["zkq-runner", "zkq-shutdown", "zkq-worker"])
                head.run("systemctl reload zkq-dispatcher zkq-store zkq-web && systemctl stop zkq-worker")
                head.save("/root/words.txt", "b\na\n")
                for check in self.check_script, self.check_python, self.check_https, self.check_containers:
                    with self.subTest(check.__name__):
                        check(head, node)
                ensemble.run("%s -server %s create /new" % (manpages.CLI, servers))
                self.check_move(head, node, servers)

    def check_script(self, head, _):
        script, *sessions = displays("Running a local script")
        head.save("/root/count.sh", script)
        head.follow("".join(sessions))
        self.assertEqual(head.type("cat results/counts.txt").split(), ["1", "a", "1", "b"])

    def check_python(self, head, _):
        program, session = displays("Submitting from Python")
        head.save("/root/primes.py", program)
        self.assertIn("1229 primes", head.follow(session))

    def check_https(self, head, _):
        settings, *sessions = displays("Opening the HTTP API to other machines")
        head.save("/etc/zkq/zkq.conf", settings)
        self.assertIn("zkq.queue.list/1", head.follow("".join(sessions)))

    def check_containers(self, head, node):
        """There is no registry, so a task imports the image."""
        settings, setup, session = displays("Containers")
        node.save("/etc/zkq/zkq.conf", settings)
        node.follow(setup)
        # A user namespace can mount these file systems only if they are fully visible somewhere, as on a real machine.
        node.run("mkdir /run/proc /run/sys && mount -t proc none /run/proc && mount -t sysfs none /run/sys")
        head.type(
            'zkq run --shell \'tar ch /bin/sort $(ldd /bin/sort | grep -o "/[^ ]*") |'
            "podman --cgroup-manager=cgroupfs import -q - registry.example.org/team/tools:1.4'"
        )
        head.follow(session)
        self.assertEqual(head.type("cat sorted.txt"), "a\nb\n")

    def check_move(self, head, node, servers):
        """A chroot on the same server stands for the new ensemble."""
        workers, others, change, copy, start = (
            text.replace(nspawn.SERVERS, servers).replace(manpages.OTHER, servers + "/new")
            for text in displays("Moving to another ensemble")
        )
        task = head.type("zkq submit -qw seq 100000").strip()
        node.follow(workers + change)
        self.assertEqual(head.follow(workers + others + change + copy + start).split()[-1], "100000")
        head.type("zkq logs %s | cmp - <(seq 100000)" % task)
