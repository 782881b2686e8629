# SPDX-License-Identifier: Apache-2.0
"""--follow of submit, retry and cron run does what zkq run does."""
import os
import signal
import subprocess
import unittest

from files import Client
from stories import Cluster

# A task fails while the file "broken" exists, which gives zkq retry something to repeat.
GUARD = "[ ! -e %s ] || exit 3; "
PIPELINE = """stages:
  - {label: a, array: 1-2, shell: '%s echo a; echo a > {}.txt', return: '{}.txt'}
  - {label: b, array: 1-2, receive-each: a, shell: 'echo a; echo b >> {}.txt', return: '{}.txt'}
"""


class Following(unittest.TestCase):
    def test_same_as_run(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            broken = cluster.folder + "/broken"
            guard = GUARD % broken
            Client(cluster, "files").write("p.yaml", PIPELINE % guard)
            kinds = {"task": ["--return=1.txt", "--shell=%s echo out; echo b > 1.txt; exit 4" % guard],
                     "pipeline": ["--file=%s/files/p.yaml" % cluster.folder]}

            def observe(kind, *words):
                client = Client(cluster, "%s-%s" % (kind, words[0]))
                done = client.zkq(*words, code=4 if kind == "task" else 0)
                return done.stdout, {name: client.read(name) for name in os.listdir(client.directory)}

            for kind, options in kinds.items():
                open(broken, "w", encoding="ascii").close()
                failed = cluster.zkq("submit", "--wait", *options).stdout.strip()
                os.remove(broken)
                cluster.zkq("cron", "set", kind, "--at=@yearly", *options)
                wanted = observe(kind, "run", *options)
                self.assertTrue(wanted[0] and wanted[1]["1.txt"].endswith("b\n"), wanted)
                for words in ["submit", "-f", *options], ["retry", "-f", failed], ["cron", "run", "-f", kind]:
                    self.assertEqual(observe(kind, *words), wanted, words)
            self.check_several_retries(cluster, broken)
            self.check_interrupt(cluster)

    def check_several_retries(self, cluster, broken):
        shell = "--shell=" + GUARD % broken + "echo x"
        open(broken, "w", encoding="ascii").close()
        failed = [cluster.zkq("submit", "--wait", *options, shell).stdout.strip()
                  for options in ([], ["--all-workers"], [], ["--array=1-2"])]
        os.remove(broken)
        done = cluster.zkq("retry", "-f", *failed)
        self.assertEqual((done.returncode, sorted(done.stdout.splitlines())), (0, ["w1\tx"] + ["x"] * 4), done.stderr)

    def check_interrupt(self, cluster):
        shell = "--shell=echo started; exec sleep 600"
        cluster.zkq("cron", "set", "endless", "--at=@yearly", shell)
        task = None
        for words in ["submit", shell], ["retry"], ["cron", "run", "endless"]:
            command = cluster.program("zkq") + words + ["-f"] + [task] * (words == ["retry"])
            with subprocess.Popen(command, env=cluster.environment, text=True, stdin=subprocess.DEVNULL,
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
                self.assertEqual(process.stdout.readline(), "started\n")
                process.send_signal(signal.SIGINT)
                messages = process.communicate(timeout=60)[1]
            self.assertEqual((process.returncode, "the task continues" in messages), (130, True), messages)
            task = messages.split()[2]
            self.assertEqual(cluster.zkq("status", "--no-header", "--output=state", task).stdout, "RUNNING\n")
            cluster.zkq("cancel", task)
            cluster.result(task)
