# SPDX-License-Identifier: Apache-2.0
"""Tests how a worker downloads the input of tasks: its cache, and failures before the command starts."""
import glob
import hashlib
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess

from harness import conditions, stories
from harness.stories import QUEUE, Cluster
from harness.teamcase import TeamCase

MIB = 1 << 20


def sha256(data):
    return hashlib.sha256(data).hexdigest()


def random_bytes(size):
    return random.Random(size).randbytes(size)


class StoreWorker(TeamCase):
    def start_daemons(self, cluster, slots=2, extra=()):
        self.cluster = cluster
        cluster.dispatcher("d1")
        self.worker = cluster.worker("w1", slots, extra=extra)
        cluster.ready(1)
        self.store = cluster.store()
        cluster.wait(lambda: cluster.children(QUEUE + "/storekeys"), 60, "the tokens of the store")

    def object_name(self, piece):
        digest = sha256(piece)
        return "default.%s/in/%s/%s" % (self.cluster.record(QUEUE + "/storekeys")["id"], digest[:2], digest)

    def put(self, data, kind="file"):
        """Writes data to the backend in pieces of 1 MiB, and returns its entry for the field "inputs"."""
        pieces = [data[at : at + MIB] for at in range(0, len(data), MIB)]
        listing = "".join("%s %d\n" % (sha256(piece), len(piece)) for piece in pieces).encode()
        for piece in pieces + [listing]:
            self.cluster.objects.write(self.object_name(piece), piece)
        return {"name": "data", "as": kind, "size": len(data), "sha256": sha256(listing)}

    def put_forged_tree(self):
        root = b"zkq-tree 1\nf - 644 0.0 1 %s - data %s:0:1\n" % (sha256(b"a").encode(), sha256(b"b").encode())
        for piece in b"b", root:
            self.cluster.objects.write(self.object_name(piece), piece)
        return {"name": "data", "as": "archive", "size": 1, "sha256": sha256(root)}

    def submit_input(self, entry, *options, command="sha256sum <data", count=1, **fields):
        return self.cluster.submit_many(
            [{"argv": ["sh", "-c", command], "inputs": [entry], **fields}] * count, *options
        )

    def expect_data(self, tasks, data):
        for task in tasks:
            result = self.cluster.result(task, 120)
            self.assertEqual((result["state"], result.get("tail", "")[:64]), ("done", sha256(data)), result)

    def await_text(self, text, *command):
        self.cluster.wait(lambda: text in self.cluster.zkq(*command).stdout, 90, text)

    def suspend_stager(self):
        self.expect_data(self.submit_input(self.put(b"first")), b"first")
        pid = self.worker.helper_pid(b"zkq-stager")
        stories.suspend(pid)
        return pid

    @stories.sanitized
    def test_cache(self):
        with Cluster() as cluster:
            self.start_daemons(cluster, slots=4)
            cluster.result(*cluster.submit("true"))
            self.assertIsNone(self.worker.helper_pid(b"zkq-stager"))
            data = random_bytes(3 * MIB + 1)
            entry = self.put(data)
            self.expect_data(self.submit_input(entry, command="sha256sum <data && echo changed >data", count=12), data)
            self.assertEqual(self.worker.log().count("stager: downloading"), 5)
            (cached,) = glob.glob("%s/cache/*%s" % (self.worker.state_dir, sha256(data[:MIB])))
            pathlib.Path(cached).write_bytes(bytes(MIB))
            for command in "sha256sum", "sha256sum /dev/stdin":
                self.expect_data(self.submit_input({**entry, "as": "stdin"}, command=command), data)
            self.assertEqual(self.worker.log().count("stager: downloading"), 6)

    def count_stager_reads(self):
        text = pathlib.Path("/proc/%d/io" % self.worker.helper_pid(b"zkq-stager")).read_text()
        return int(re.search(r"rchar: (\d+)", text)[1])

    @stories.sanitized
    def test_member_reads_only_its_file(self):
        """Consecutive members need different pieces, and there are more pieces than the stager keeps in memory."""
        piece_count, files_per_piece, file_bytes = 20, 2, 20000
        generator, lines, expected = random.Random(1), [], {}
        with Cluster() as cluster:
            self.start_daemons(cluster)
            pieces = [generator.randbytes(MIB // 2) for _ in range(piece_count)]
            for offset in range(0, files_per_piece * file_bytes, file_bytes):
                for piece in pieces:
                    name = "f%02d" % len(expected)
                    expected[name] = piece[offset : offset + file_bytes]
                    extent = "%s:%d:%d" % (sha256(piece), offset, file_bytes)
                    lines.append("f m 644 0.0 %d %s - %s %s\n" % (file_bytes, sha256(expected[name]), name, extent))
            root = ("zkq-tree 1\n" + "".join(lines)).encode()
            for piece in *pieces, root:
                cluster.objects.write(self.object_name(piece), piece)
            entry = {"name": "data", "as": "archive", "size": len(expected) * file_bytes, "sha256": sha256(root)}

            def run_members():
                tasks = [{"argv": ["sha256sum", name], "inputs": [entry], "send_each": [name]} for name in expected]
                for task, data in zip(cluster.submit_many(tasks), expected.values()):
                    self.expect_data([task], data)

            run_members()
            before = self.count_stager_reads()
            run_members()
            self.assertLess(self.count_stager_reads() - before, 2 * entry["size"])

            for cached in glob.glob(self.worker.state_dir + "/cache/*"):
                pathlib.Path(cached).write_bytes(bytes(os.path.getsize(cached)))
            run_members()
            self.assertIn("is incomplete or damaged; downloading it again", self.worker.log())

    @stories.sanitized
    def test_bad_input_fails_before_the_command(self):
        with Cluster() as cluster:
            self.start_daemons(cluster)
            missing, damaged = random_bytes(MIB + 10), random_bytes(MIB + 20)
            entries = self.put(missing), self.put(damaged), self.put_forged_tree()
            tasks = [self.submit_input(entry, "--hold")[0] for entry in entries]
            cluster.objects.remove(self.object_name(missing[MIB:]))
            cluster.objects.write(self.object_name(damaged[MIB:]), bytes(20))
            cluster.zkq("release", *tasks)
            expected = (
                ("InputLost", "data is missing"),
                ("InputLost", "data is damaged"),
                ("Invalid", "match its checksum"),
            )
            for task, (code, text) in zip(tasks, expected):
                result = cluster.result(task, 120)
                self.assertEqual((result["state"], result["reason_code"], result["exit"]), ("failed", code, None))
                self.assertIn(text, result["reason"])

    def test_other_user(self):
        """A task owns its input, and cannot enter the cache, even after the state directory has been recreated."""
        conditions.require_other_users(65534)
        conditions.use_private_mounts()
        with Cluster() as cluster:
            os.chmod(cluster.folder, 0o755)
            passwd = pathlib.Path(cluster.folder, "passwd")
            passwd.write_text("root:x:0:0::/:\nnobody:x:65534:65534::/:\nzkq-worker:x:65533:65533::/:\n")
            subprocess.run(["mount", "--bind", passwd, "/etc/passwd"], check=True)
            self.start_daemons(cluster, extra=["--user=nobody"])
            state = self.worker.state_dir
            self.expect_data(self.submit_input(self.put(b"input", "stdin"), command="sha256sum /dev/stdin"), b"input")
            status = pathlib.Path("/proc/%d/status" % self.worker.helper_pid(b"zkq-stager"))
            self.assertIn("Uid:\t65533\t65533", status.read_text())
            shutil.rmtree(state)
            command = "sha256sum <data && test -O data && test -d {0} && ! test -x {0}".format(state + "/cache")
            self.expect_data(self.submit_input(self.put(b"input"), command=command), b"input")

    def test_separate_coordinator(self):
        """As under systemd. A download survives a restart of the coordinator, and the stager gets its new keys."""
        with self.begin() as cluster:
            socket = cluster.folder + "/socket"
            runner = cluster.worker("w1", extra=["--runner=" + socket])
            self.start_daemons(cluster, extra=["--attach=" + socket])
            coordinator, self.worker = self.worker, runner
            stager = self.suspend_stager()
            tasks = self.submit_input(self.put(b"input"))
            self.await_text("waiting for its files", "status")
            coordinator.terminate()
            coordinator = cluster.worker("w1", extra=["--attach=" + socket])
            cluster.result(*cluster.submit("true"))
            os.kill(stager, signal.SIGCONT)
            self.expect_data(tasks, b"input")
            self.assertEqual(cluster.result(*tasks)["attempt"], 1)

            self.zkq(None, "admin", "key", "worker", "--new")
            coordinator.signal(signal.SIGHUP)
            cluster.wait(
                lambda: cluster.zkq("admin", "key", "worker", "--revoke-old").returncode == 0, 90, "revocation"
            )
            self.expect_data(self.submit_input(self.put(b"other")), b"other")

    def test_store_is_down(self):
        """Tasks and members with stored input are not assigned, and others pass them."""
        with Cluster() as cluster:
            self.start_daemons(cluster, slots=1)
            entry = self.put(b"input")
            tasks = self.submit_input(entry, "--hold", count=4) + self.submit_input(
                entry, "--hold", mode="at-most-once"
            )
            path = pathlib.Path(cluster.folder, "data")
            path.write_bytes(random_bytes(MIB))
            (job,) = cluster.submit("--hold", "--array=1-3", "--send", str(path), "true")
            self.store.terminate()
            self.assertEqual(cluster.result(*cluster.submit("true"))["state"], "done")
            cluster.zkq("release", job, *tasks)
            for task in tasks[-1], job:
                self.await_text("StoreDown", "explain", "--json", task)
            self.assertEqual(cluster.result(*cluster.submit("true"))["state"], "done")
            self.assertNotIn("cannot get its files", self.worker.log())
            cluster.store("s2")
            self.expect_data(tasks, b"input")
            self.assertEqual(cluster.result(job)["state"], "done")

    def test_store_does_not_answer(self):
        """A task waits without a slot, even one that may start only once, and the worker stays healthy."""
        with Cluster() as cluster:
            self.start_daemons(cluster, slots=1)
            self.store.terminate()
            unreachable = cluster.store("s2", extra=["--announce-address=127.0.0.1:1"], twin=False)
            task = {"argv": ["sha256sum"], "inputs": [self.put(b"input", "stdin")], "mode": "at-most-once"}
            cluster.client.create(QUEUE + "/inbox/t-", json.dumps(task).encode(), sequence=True)
            self.await_text("(InputUnavailable)", "status", "--verbose")
            unreachable.terminate()
            cluster.store("s3")
            self.await_text("DONE", "status", "-a")
            self.assertNotRegex(self.worker.log(), "takes no new tasks|times in a row")

    def test_interrupted_download(self):
        with Cluster() as cluster:
            self.start_daemons(cluster, slots=3)
            stager = self.suspend_stager()
            cancelled, other = self.submit_input(self.put(b"input"), mode="at-most-once", count=2)
            self.await_text("waiting for its files", "status")
            cluster.zkq("cancel", cancelled)
            self.assertEqual(cluster.result(cancelled)["state"], "cancelled")
            os.kill(stager, signal.SIGKILL)
            self.expect_data([other], b"input")
            self.assertNotIn("message", cluster.result(other))

            self.suspend_stager()
            tasks = self.submit_input(self.put(b"other"), mode="at-most-once")
            self.await_text("waiting for its files", "status")
            self.assertEqual(cluster.zkq("worker", "drain", "--mode=requeue", "w1").returncode, 0)
            cluster.worker("w2")
            self.expect_data(tasks, b"other")
            cluster.judge(tasks, {"done"})

    @stories.slow
    def test_download_outlasts_lease_and_time_limit(self):
        with Cluster(session_s=10, lost_after_s=20) as cluster:
            self.start_daemons(cluster)
            stager = self.suspend_stager()
            tasks = self.submit_input(self.put(b"input"), time_limit=20)
            self.await_text("waiting for its files", "status")
            cluster.result(*cluster.submit("sleep", "35"), 120)
            os.kill(stager, signal.SIGCONT)
            self.expect_data(tasks, b"input")
            self.assertNotIn("lease expired", self.worker.log())

    @stories.slow
    def test_hung_stager_is_replaced(self):
        with Cluster() as cluster:
            self.start_daemons(cluster)
            self.suspend_stager()
            self.expect_data(self.submit_input(self.put(b"input")), b"input")

    def test_small_disk(self):
        """Input needs room only once. Input that does not fit is not downloaded, and waits for another worker."""
        conditions.use_private_mounts()
        with Cluster() as cluster:
            state = cluster.folder + "/state-w1"
            os.mkdir(state)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m,mode=700", "none", state], check=True)
            try:
                self.start_daemons(cluster)
                data = random_bytes(24 * MIB)
                self.expect_data(self.submit_input(self.put(data)), data)
                tasks = self.submit_input(self.put(data * 2))
                self.await_text("MiB free", "show", *tasks)
                cluster.worker("w2")
                self.expect_data(tasks, data * 2)
            finally:
                self.worker.terminate()
                subprocess.run(["umount", "--lazy", state], check=True)
