# SPDX-License-Identifier: Apache-2.0
"""--follow of submit, retry and cron run does what zkq run does."""
import itertools
import os
import signal
import subprocess
import unittest

from harness.stories import Cluster
from harness.userdir import Client

# A task fails while the file "broken" exists, which gives zkq retry something to repeat.
GUARD = "[ ! -e %s ] || exit 3; "
PIPELINE = """stages:
  - {label: a, array: 1-2, shell: '%s echo a; echo a > {}.txt', return: '{}.txt'}
  - {label: b, array: 1-2, receive-each: a, shell: 'echo a; echo b >> {}.txt', return: '{}.txt'}
"""


class Following(unittest.TestCase):
    def test_members_are_shown_after_their_predecessors(self):
        cluster = self.enterContext(Cluster())
        cluster.dispatcher("d1")
        cluster.worker("w1", 4)
        cluster.ready(1)
        client = Client(cluster, "user")
        stages = [
            "s%d: {shell: 'echo %d; : {}', array: '1,3', %s: s%d}" % (i, i, "after-any" if i % 2 else "after", i - 1)
            for i in range(5, 0, -1)
        ]
        client.write("p.yaml", "stages: {%s, s0: {shell: echo 0}}" % ", ".join(stages))
        for _ in range(2):  # the second command finds all results at once
            self.assertEqual(client.zkq("run", "--idempotency-key=once", "p.yaml").stdout.split(), list("01122334455"))

    def test_same_as_run(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.store(wait=True)
            cluster.worker("w1")
            cluster.ready(1)
            broken = cluster.folder + "/broken"
            guard = GUARD % broken
            Client(cluster, "files").write("p.yaml", PIPELINE % guard)
            kinds = {
                "task": ["--return=1.txt", "--shell=%s echo out; echo b > 1.txt" % guard],
                "pipeline": ["--file=%s/files/p.yaml" % cluster.folder],
            }

            def observe(kind, *words):
                client = Client(cluster, "%s-%s" % (kind, words[0]))
                done = client.zkq(*words)
                return done.stdout, {name: client.read(name) for name in os.listdir(client.directory)}

            for kind, options in kinds.items():
                open(broken, "w", encoding="ascii").close()
                failed = cluster.zkq("submit", "--wait", *options).stdout.strip()
                os.remove(broken)
                cluster.zkq("cron", "set", kind, "--at=@yearly", *options)
                wanted = observe(kind, "run", *options)
                self.assertTrue(wanted[0] and wanted[1]["1.txt"].endswith("b\n"), wanted)
                for words in (
                    ["submit", "-f", *options],
                    ["retry", "-f", "--trust-file", failed],
                    ["cron", "run", "-f", "--trust-file", kind],
                ):
                    self.assertEqual(observe(kind, *words), wanted, words)
            self.check_several_retries(cluster, broken)
            self.check_earlier_members(cluster, broken)
            self.check_collisions(cluster, broken)
            self.check_edited_files(cluster, broken)
            self.check_interrupt(cluster)

    @staticmethod
    def submit_failing(client, broken, *options):
        open(broken, "w", encoding="ascii").close()
        failed = client.zkq("submit", *options).stdout.strip()
        client.cluster.zkq("wait", failed)
        os.remove(broken)
        return failed

    def check_earlier_members(self, cluster, broken):
        client = Client(cluster, "earlier")
        shell = "--shell=[ {} = 1 ] || " + GUARD % broken + "echo {} | tee o{}"
        done = client.zkq("retry", "-f", self.submit_failing(client, broken, "--array=1-2", "--return=o{}", shell))
        self.assertEqual((done.stdout, sorted(os.listdir(client.directory))), ("2\n", ["o1", "o2"]))

    def check_collisions(self, cluster, broken):
        client = Client(cluster, "collisions")
        task = ["--return=*", "--shell=" + GUARD % broken + "echo $$ > 'why?'"]
        for group in [task, task], [task, ["--array=1"] + task]:
            failed = [self.submit_failing(client, broken, *options) for options in group]
            self.assertIn("was also changed by", client.zkq("retry", "-f", *failed, code=125).stderr)
        # A task may return a new version of a file that it has received.
        (gate,) = cluster.submit("--hold", "true")
        first = cluster.zkq("submit", "--after=" + gate, *task).stdout.strip()
        second = cluster.zkq("submit", "--receive=" + first, *task).stdout.strip()
        cluster.zkq("cancel", first)
        cluster.result(second)
        cluster.zkq("release", gate)
        Client(cluster, "versions").zkq("retry", "-f", "--trust-file", first)
        # Names that differ only in bytes that are not UTF-8 do not collide.
        client.zkq("run", "--array=1-2", "--return=*", r"--shell=touch $(printf '\37{}')")

    def check_edited_files(self, cluster, broken):
        """A sent file that returns unchanged does not replace the local one, whether it was inline or in the store."""
        for index, (kind, size) in enumerate([([], 10), (["--array=1"], 10), ([], 100000), (["--array=1"], 100000)]):
            name = "edited%d" % index
            client = Client(cluster, name)
            client.write("sent", os.urandom(size))
            options = kind + ["--send=sent", "--return=*", "--shell=" + GUARD % broken + "echo new > new"]
            failed = self.submit_failing(client, broken, *options)
            client.zkq("cron", "set", name, "--at=@yearly", *options)
            client.write("sent", "edited")
            for words in ["retry", "-f", "--as-submitted", failed], ["cron", "run", "-f", name]:
                client.write("new", "old")
                self.assertNotIn("not downloaded", client.zkq(*words).stderr)
                self.assertEqual((client.read("sent"), client.read("new")), ("edited", "new\n"), words)

    def check_several_retries(self, cluster, broken):
        shell = "--shell=" + GUARD % broken + "echo x"
        open(broken, "w", encoding="ascii").close()
        failed = [
            cluster.zkq("submit", "--wait", *options, shell).stdout.strip()
            for options in ([], ["--all-workers"], [], ["--array=1-2"])
        ]
        os.remove(broken)
        done = cluster.zkq("retry", "-f", *failed)
        self.assertEqual((done.returncode, sorted(done.stdout.splitlines())), (0, ["w1\tx"] + ["x"] * 4), done.stderr)

    def check_interrupt(self, cluster):
        shell = "--shell=while echo started; do sleep 0.05; done"
        cluster.zkq("cron", "set", "endless", "--at=@yearly", shell)
        task = None
        commands = ["submit", shell], ["retry"], ["cron", "run", "endless"]
        for words, number in itertools.product(commands, (signal.SIGINT, signal.SIGPIPE)):
            command = cluster.program("zkq") + words + ["-f"] + [task] * (words == ["retry"])
            with subprocess.Popen(
                command,
                env=cluster.environment,
                text=True,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
            ) as process:
                self.assertEqual(process.stdout.readline(), "started\n")
                if number == signal.SIGPIPE:
                    process.stdout.close()
                else:
                    process.send_signal(number)
                process.wait(timeout=60)
                messages = process.stderr.read()
            self.assertEqual((process.returncode, "the task continues" in messages), (128 + number, True), messages)
            task = messages.split()[2]
            self.assertEqual(cluster.zkq("status", "--no-header", "--output=state", task).stdout, "RUNNING\n")
            cluster.zkq("cancel", task)
            cluster.result(task)
