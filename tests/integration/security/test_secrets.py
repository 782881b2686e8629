# SPDX-License-Identifier: Apache-2.0
"""Tasks get the secrets of their queue from files on the worker, and the values never reach ZooKeeper."""
import glob
import os
import signal
import unittest

from harness.secretfile import write
from harness.stories import Cluster

VALUE = "Zq7x'Kp2$Wm9v"


class Secrets(unittest.TestCase):
    def start(self, cluster):
        """Queue default has the secrets DB and GONE, and queue other has KEY."""
        write(cluster.folder + "/db", VALUE + "\n")
        write(cluster.folder + "/key", "of-other\n")
        self.config = "[worker]\nsecrets = DB={0}/db,\n  GONE={0}/gone\n[queue other]\nsecrets = KEY={0}/key\n".format(
            cluster.folder
        )
        write(cluster.folder + "/zkq.conf", self.config)
        cluster.dispatcher("d1")
        worker = cluster.worker("w1", extra=["--config=%s/zkq.conf" % cluster.folder])
        cluster.ready(1)
        return worker

    def test_only_workers_and_queues_that_have_it(self):
        with Cluster() as cluster:
            worker = self.start(cluster)
            cluster.zkq("queue", "create", "other")

            def run(*options):
                return cluster.zkq("run", *options, "--shell", 'echo "${DB-unset} ${KEY-unset}"', seconds=60)

            self.assertEqual(run().stdout, "unset unset\n")
            self.assertEqual(run("--secret=DB", "-e", "DB=submitted").stdout, VALUE + " unset\n")
            self.assertEqual(run("-Q", "other", "--secret=KEY").stdout, "unset of-other\n")
            write(cluster.folder + "/db", "rotated")
            self.assertEqual(run("--secret=DB").stdout, "rotated unset\n")
            done = run("--secret=GONE")
            self.assertEqual((done.returncode, done.stdout), (126, ""))
            self.assertIn("worker w1 cannot read secret GONE from %s/gone: No such file" % cluster.folder, done.stderr)
            if os.geteuid() == 0:
                os.symlink(cluster.folder + "/key", cluster.folder + "/gone")
                os.lchown(cluster.folder + "/gone", 54001, 54001)
                self.assertEqual(run("--secret=GONE").returncode, 126)

            (task,) = cluster.submit("-Q", "other", "--secret=DB", "true")
            cluster.wait(
                lambda: "has no secret DB for queue other" in cluster.zkq("explain", task).stdout,
                30,
                "explain names it",
            )
            self.assertIn("'secrets = DB=FILE' under [queue other]", cluster.zkq("explain", task).stdout)
            self.assertIn("other:secret:KEY", cluster.zkq("worker", "show", "w1").stdout)
            write(cluster.folder + "/zkq.conf", self.config.replace("KEY=", "DB="))
            worker.signal(signal.SIGHUP)
            self.assertEqual(cluster.result(task)["state"], "done")

    def test_masked_text_is_never_data(self):
        with Cluster() as cluster:
            worker = self.start(cluster)
            command = ("--secret=DB", "--shell", 'echo "row $DB" | tee "$ZKQ_RESULT_FILE"')
            row = "row %s\n" % VALUE
            for option, members, tag in (
                ("--array=1-2", 2, ""),
                ("--all-workers", 1, "w1\t"),
                ("--idempotency-key=key", 1, ""),
            ):
                done = cluster.zkq("run", option, *command, seconds=60)
                self.assertEqual((done.returncode, done.stdout), (0, tag + row * members))
                task = done.stderr.split()[2]
                self.assertEqual(cluster.zkq("get", "--result", task).stdout, row * members)
            worker.expected = True
            worker.signal(signal.SIGTERM)
            worker.process.wait(60)
            for arguments, code in (
                (["run", "--idempotency-key=key", *command], 125),
                (["logs", task], 1),
                (["get", "--result", task], 69),
                (["results", task], 1),
            ):
                done = cluster.zkq(*arguments, seconds=60)
                self.assertEqual(done.returncode, code, done.stderr)
                self.assertNotIn("row", done.stdout)

    def test_value_stays_on_the_worker(self):
        with Cluster() as cluster:
            worker = self.start(cluster)
            (traced,) = cluster.submit(
                "--secret=DB",
                "--",
                "bash",
                "-xc",
                'echo "uses $DB" | tee "$ZKQ_RESULT_FILE" > "$ZKQ_MESSAGE_FILE"; false "$DB"',
            )
            # The tail has 4096 bytes, and so begins with the last five of the value.
            (cut,) = cluster.submit("--secret=DB", "--shell", 'printf "%s%4091s" "$DB" end; exit 1')
            (named,) = cluster.submit("--secret=DB", "--return=*", "--shell", 'mkfifo "$DB"; touch x')
            (filed,) = cluster.submit(
                "--secret=DB", "--stdout=%s/out" % cluster.folder, "--shell", 'echo "bad $DB"; exit 1'
            )
            self.assertEqual(cluster.result(filed)["error_line"], "bad ****'********")
            self.assertIn("**** is a socket, a pipe or a device", cluster.result(named)["reason"])
            self.assertIn("+ false '****", cluster.result(traced)["tail"])
            self.assertEqual(cluster.result(traced)["message"], "uses ****'********")
            self.assertNotIn("result", cluster.result(traced))
            self.assertEqual(cluster.zkq("get", "--result", traced).stdout, "uses %s\n" % VALUE)
            self.assertTrue(cluster.result(cut)["tail"].endswith("end"))
            self.assertIn("Wm9v", cluster.zkq("logs", cut).stdout)
            self.assertEqual(cluster.result(named)["state"], "done")
            cluster.judge([traced, cut, filed], {"failed"})
            stored = worker.log().encode()
            with cluster.ensemble.stable_logs() as (directory,):
                for path in glob.glob(directory + "/log.*"):
                    with open(path, "rb") as file:
                        stored += file.read()
            self.assertTrue(b"+ false '****" in stored)
            self.assertEqual([part for part in (b"Zq7x'", b"Kp2$", b"$Wm9v") if part in stored], [])
