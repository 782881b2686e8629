# SPDX-License-Identifier: Apache-2.0
"""A cluster of the preceding release is upgraded one daemon at a time, while clients of both versions use it."""
import concurrent.futures
import itertools
import json
import os
import threading
import unittest

from harness import stories
from versions import mixed
from versions.mixed import NEW, OLD

# Larger than what fits into a task's znode, so that every job needs the store.
INPUT_BYTES = 100000
MEMBERS = 4
QUEUES = ("default", "other")
# A client must outlast the restart of zkq-web or of the store on a busy machine.
PATIENCE = "--timeout=%ds" % mixed.DEADLINE_S


class User:
    """Runs one job after another, and compares the files that it returns. Each member adds a line to the ledger."""

    def __init__(self, client, queue, ledger):
        self.client, self.queue, self.ledger = client, queue, ledger
        self.finished = []  # the lines that the ledger must have
        self.jobs = 0

    def run_job(self):
        label = "%s-%d" % (os.path.basename(self.client.directory), self.jobs)
        text = os.urandom(INPUT_BYTES // 2).hex()
        self.client.write("input", text)
        script = "echo %s $ZKQ_INDEX >> %s; cp input out$ZKQ_INDEX" % (label, self.ledger.path)
        options = ["-Q", self.queue, "--array=1-%d" % MEMBERS, "--send=input", "--return=out{}", "--shell", script]
        self.client.zkq("run", PATIENCE, *options, timeout_s=2 * mixed.DEADLINE_S)
        for index in range(1, MEMBERS + 1):
            assert self.client.read("out%d" % index) == text, label
            self.finished.append([label, str(index)])
        self.jobs += 1

    def work_until(self, over):
        while not over.is_set():
            self.run_job()


class Upgrade(unittest.TestCase):
    def test_rolling_upgrade(self):
        """Every job succeeds with the right files, each member runs once, and the transaction log is valid."""
        with mixed.Cluster(OLD, own_server=True) as cluster:
            # In the order of "Upgrading" in zkq-install(7).
            starters = {
                "s1": lambda: cluster.store("s1", wait=False),
                "d1": lambda: cluster.dispatcher("d1"),
                "d2": lambda: cluster.dispatcher("d2"),
                "w1": lambda: cluster.worker("w1", queues=",".join(QUEUES)),
                "w2": lambda: cluster.worker("w2", queues=",".join(QUEUES)),
                "web": cluster.start_web,
            }
            daemons = {name: start() for name, start in starters.items()}
            cluster.ready(2)
            cluster.wait(lambda: daemons["s1"].address, mixed.DEADLINE_S, "the store is ready")
            self.assertEqual(cluster.zkq("queue", "create", QUEUES[1], "--keep-history=400d").returncode, 0)

            ledger = stories.Ledger(cluster.folder)
            users = [
                User(mixed.Client(cluster, "user%d" % number, version, by_url), QUEUES[number % 2], ledger)
                for number, (version, by_url) in enumerate(itertools.product((OLD, NEW), (False, True)))
            ]
            doctor = mixed.Client(cluster, "doctor", NEW, by_url=False)
            findings = json.loads(doctor.zkq("doctor", "--json", code=None).stdout)["items"]
            self.assertEqual([one for one in findings if one["level"] == "error"], [])
            over = threading.Event()
            with concurrent.futures.ThreadPoolExecutor(len(users)) as pool:
                futures = [pool.submit(user.work_until, over) for user in users]
                try:
                    cluster.version = NEW
                    for name, start in starters.items():
                        self.await_progress(cluster, users, futures)
                        self.assertEqual(daemons[name].terminate(), 0)
                        daemons[name] = start()
                    self.await_progress(cluster, users, futures)
                finally:
                    over.set()
            for future in futures:
                future.result()

            self.assertCountEqual(ledger.lines(), [line for user in users for line in user.finished])
            self.assertEqual(cluster.refusals(), set())
            cluster.judge()

    @staticmethod
    def await_progress(cluster, users, futures):
        """Waits until each user has run a whole job on the present daemons. Raises the error of a user."""
        goals = [user.jobs + 2 for user in users]

        def has_progressed():
            for future in filter(concurrent.futures.Future.done, futures):
                future.result()
            return all(user.jobs >= goal for user, goal in zip(users, goals))

        cluster.wait(has_progressed, 3 * mixed.DEADLINE_S, "each user has run another job")


class Daemons(unittest.TestCase):
    def test_pause_recalls_the_tasks_of_an_old_worker(self):
        """Short tasks become slow while the worker has prefetched many. None starts during the pause."""
        tasks = 600
        with mixed.Cluster(NEW) as cluster:
            cluster.dispatcher("d1")
            cluster.version = OLD
            cluster.worker("w1", 1)
            cluster.version = NEW
            cluster.ready(1)
            ledger, go = stories.Ledger(cluster.folder), cluster.folder + "/go"
            script = "echo $ZKQ_INDEX >>%s; while [ $ZKQ_INDEX = 300 -a ! -e %s ]; do sleep 0.1; done"
            (job,) = cluster.submit("--array=1-%d" % tasks, "--shell", script % (ledger.path, go))
            cluster.wait(lambda: ["300"] in ledger.lines(), mixed.DEADLINE_S, "the slow task runs")
            started = ledger.lines()
            self.assertGreater(len(cluster.claims("w1")), 1)

            self.assertEqual(cluster.zkq("queue", "pause", "default").returncode, 0)
            cluster.wait(lambda: len(cluster.claims("w1")) == 1, 30, "only the running task is claimed")
            open(go, "w", encoding="utf-8").close()
            cluster.wait(lambda: not cluster.claims("w1"), 30, "the slow task has ended")
            self.assertEqual(ledger.lines(), started)

            self.assertEqual(cluster.zkq("queue", "resume", "default").returncode, 0)
            self.assertEqual(cluster.zkq("wait", job).returncode, 0)
            self.assertCountEqual(ledger.lines(), [[str(index)] for index in range(1, tasks + 1)])
            cluster.judge()

    def test_duplicate_worker_name_beside_old_programs(self):
        """They do not know the znode of the second worker, and neither stumble over it nor copy it."""
        with mixed.Cluster(OLD) as cluster:
            cluster.dispatcher("d1")
            first = cluster.worker("w1")
            cluster.ready(1)
            cluster.version = NEW
            cluster.worker("w1", extra=["--state-dir=%s/state-clone" % cluster.folder, "--session-timeout=2s"])
            cluster.wait(lambda: len(cluster.children(cluster.root + "/workers")) == 2, 60, "it is announced")
            self.assertIn("a second worker", cluster.zkq("run", "--all-workers", "true").stderr)

            cluster.version = OLD
            cluster.daemons[0].terminate()
            cluster.dispatcher("d2")
            for words in ["run", "true"], ["worker", "list"], ["doctor"]:
                self.assertEqual(cluster.zkq(*words).returncode, 0, words)
            dump = cluster.zkq("admin", "export").stdout
            self.assertEqual(cluster.zkq("admin", "import", "--root=/copy", text=dump).returncode, 0)
            self.assertEqual(cluster.children("/copy/workers"), [])
            self.assertIn("does not belong to zkq", cluster.zkq("admin", "fsck", "--repair").stdout)
            self.assertEqual(len(cluster.children(cluster.root + "/workers")), 2)

            first.terminate()
            self.assertEqual(cluster.zkq("run", "true").returncode, 0)
            self.assertEqual(cluster.zkq("admin", "fsck").returncode, 0)
            cluster.judge()
