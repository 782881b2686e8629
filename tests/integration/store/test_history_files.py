# SPDX-License-Identifier: Apache-2.0
"""Tests for how long the records of a history keep the output and the returned files of their tasks."""
import concurrent.futures
import contextlib
import dataclasses
import gzip
import hashlib
import itertools
import json
import os
import random
import signal
import time
import unittest

from kazoo.client import KazooClient

from harness import backends, historyfiles, proxy, storeclient, stories, userdir
from harness.stories import QUEUE, Cluster

DEADLINE_S = historyfiles.DEADLINE_S
HOUR_S = 3600
KEEP_HOURS = 48
# Some ages are just below and above the limit, and so usually share a file.
AGES_HOURS = (1, 30, 47.5, 48.5, 60, 100, 140, 2000)
OBJECT_COST = 16384
needs_directory = unittest.skipIf(backends.BUCKET, "S3 cannot set the time of an object")


class Case(unittest.TestCase):
    maxDiff = None

    def start(self, *options):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.cluster = stack.enter_context(Cluster())
        self.objects = self.cluster.objects
        self.dispatcher = self.cluster.dispatcher("d1", extra=options)
        self.store = self.cluster.ready(0).store(twin=False)
        self.cluster.wait(lambda: "cleanup: finished" in self.store.log(), DEADLINE_S, "the first cleanup")
        self.space = "default." + self.cluster.record(QUEUE + "/storekeys")["id"]
        self.client = userdir.Client(self.cluster, "desk")
        self.zkq = self.client.zkq

    def age(self, seconds):
        for name in self.objects.names():
            path = os.path.join(self.objects.path, name)
            os.utime(path, (0, os.path.getmtime(path) - seconds))

    def clean(self):
        before = self.store.log().count("cleanup: finished")
        self.store.signal(signal.SIGHUP)
        self.cluster.wait(lambda: self.store.log().count("cleanup: finished") > before, DEADLINE_S, "a cleanup")

    def list_objects(self, directory):
        return {name for name in self.objects.names() if name.startswith("%s/%s/" % (self.space, directory))}


@dataclasses.dataclass(eq=False)
class Task:
    """A task, a member or a job. Its place is "tree", "history", "both", "lost" or, for a job, "live"."""

    segment: int
    token: str
    place: str
    age_hours: float
    files: bytes = b""
    job: "Task" = None  # of a member
    members: list = dataclasses.field(default_factory=list)
    earlier: "Task" = None  # the try that a job continues
    later: "Task" = None

    @property
    def id(self):
        return "default.%d.%s" % (self.segment, self.token)

    @property
    def digest(self):
        return hashlib.sha256(self.files).hexdigest()

    def is_in_tree(self):
        return self.place in ("tree", "both")

    def is_current(self):
        """Returns whether less than --keep has passed since the end of the task, or of a job's last known try."""
        if self.place == "lost":
            return False
        following = self.job or self.later
        return self.place == "live" or self.age_hours < KEEP_HOURS or bool(following and following.is_current())

    def keeps_files(self):
        return self.is_in_tree() or self.is_current()

    def keeps_output(self):
        return self.keeps_files() or bool(self.job and self.job.is_in_tree())


def generate_tasks(source, count):
    """Returns count single tasks, and as many chains of jobs with their members."""
    numbers = itertools.count()

    def make(token=None, **fields):
        token = token or "t%011d" % next(numbers)
        place = source.choices(("history", "tree", "both", "lost"), (12, 2, 1, 1))[0]
        return Task(source.randrange(100, 140), token, place, **fields)

    def make_files():
        """Some tasks return the same files."""
        return b"files %d" % (source.randrange(4) if source.random() < 0.1 else 4 + next(numbers))

    tasks = [make(age_hours=source.choice(AGES_HOURS), files=make_files()) for _ in range(count)]
    for _ in range(count):
        job = None
        for age_hours in sorted(source.choices(AGES_HOURS, k=source.randint(1, 4)), reverse=True):
            job = make(age_hours=age_hours, earlier=job)
            if job.earlier:
                job.earlier.later = job
            for number in range(1, source.randint(2, 3)):
                older = source.choice([age for age in AGES_HOURS if age >= age_hours])
                job.members.append(make("%s_%d" % (job.token, number), age_hours=older, files=make_files(), job=job))
            tasks += [job, *job.members]
        if source.random() < 0.25:
            job.place = "live"
    return tasks


class Planted(Case):
    """The tests write results, records and objects themselves, because a task cannot end in the past."""

    def setUp(self):
        self.start()
        self.dispatcher.terminate()
        self.now_s = time.time()
        self.set_history(400 * 86400)

    def set_history(self, value):
        settings = {"v": 1, "retain_age": KEEP_HOURS * HOUR_S} | ({} if value is None else {"keep_history": value})
        self.cluster.client.set(QUEUE, json.dumps(settings).encode())

    def format_end(self, task):
        return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(self.now_s - task.age_hours * HOUR_S))

    def make_job_data(self, job):
        data = {"parts": [[member.segment, number] for number, member in enumerate(job.members, 1)]}
        return data | ({"retry_of": job.earlier.id} if job.earlier else {})

    def make_result(self, task):
        result = {"v": 1, "id": task.id, "result_hash": "0" * 16, "state": "done", "at": self.format_end(task)}
        if task.members:
            result["job"] = {"size": len(task.members), "data": self.make_job_data(task)}
        else:
            result |= {"attempt": 1, "ended": result["at"], "files_bytes": 1, "files_sha256": task.digest}
        return json.dumps(result, separators=(",", ":")).encode()

    def name_piece(self, task):
        return "%s/in/%s/%s" % (self.space, task.digest[:2], task.digest)

    def name_output(self, task):
        return "%s/out/%d/%s/1/stdout.001" % (self.space, task.segment, task.token)

    def name_file(self, task):
        return "%s/history/%d/%s.0.jsonl.gz" % (self.space, task.segment, self.format_end(task)[:10])

    def plant(self, tasks):
        objects, files = {}, {}
        for task in tasks:
            if task.files:
                objects |= {self.name_piece(task): task.files, self.name_output(task): b"output"}
            if task.place in ("history", "both"):
                files.setdefault(self.name_file(task), []).append(self.make_result(task) + b"\n")
            if task.is_in_tree():
                path = "%s/done/%d/%s" % (QUEUE, task.segment, task.token)
                self.cluster.client.create(path, self.make_result(task), makepath=True)
            if task.place == "live":
                data = json.dumps({"v": 1, "segment": task.segment} | self.make_job_data(task))
                self.cluster.client.create("%s/jobs/%s.data" % (QUEUE, task.token), data.encode())
        objects |= {name: gzip.compress(b"".join(lines)) for name, lines in files.items()}
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(self.objects.write, objects, objects.values()))

    def prune(self, *given, dry_run=False, unused_s=0):
        """Returns the status and the text of the store's answer."""
        client = storeclient.Client(self.cluster, self.store)
        tokens = [task.token for task in given]
        body = json.dumps({"at": time.time(), "unused": unused_s, "tasks": tokens, "dry_run": dry_run}).encode()

        def ask():
            status, text = client.request("PUT", "/prune/default", body)
            return status != 202 and (status, text.decode())

        return self.cluster.wait(ask, DEADLINE_S, "the prune")

    def list_marked(self):
        return {name.rpartition("/")[2] for name in self.list_objects("unused")}

    @stories.seeded
    def test_generated_tasks(self):
        count = 200 if stories.OPTIONS.all and not backends.BUCKET else 40
        everything = generate_tasks(random.Random(stories.seed()), count)
        self.plant(everything)
        tasks = [task for task in everything if task.files]
        pieces = {self.name_piece(task) for task in tasks if task.keeps_files()}
        outputs = {self.name_output(task) for task in tasks if task.keeps_output()}
        unused = {task.digest for task in tasks if self.name_piece(task) not in pieces}

        # A record keeps its files for as long as it exists, whatever has become of the setting.
        for setting in 400 * 86400, None, "unreadable", 0:
            with self.subTest(setting=setting):
                self.set_history(setting)
                self.clean()
                self.assertEqual(self.list_marked(), unused)
                reply = json.loads(self.prune(dry_run=True)[1])
                found = (reply["deleted_bytes"] + reply["recent_bytes"]) / OBJECT_COST
                self.assertEqual(found, len(unused) + len(tasks) - len(outputs))
        if backends.BUCKET:
            return

        # The times of the files do not matter, even if all are far older than --keep.
        self.set_history(400 * 86400)
        self.age(100 * 86400)
        self.clean()
        self.assertEqual((self.list_objects("in"), self.list_objects("out")), (pieces, outputs))
        self.assertEqual(self.prune()[0], 200)
        self.assertEqual((self.list_objects("in"), self.list_objects("out")), (pieces, outputs))

    def make_retried_job(self):
        """Returns an old job, its member, and its recent retry."""
        first = Task(100, "f" * 12, "history", 100)
        retry = Task(102, "r" * 12, "history", 1, earlier=first)
        first.members = [Task(101, first.token + "_1", "history", 140, b"first")]
        retry.members = [Task(102, retry.token + "_2", "history", 1, b"retry")]
        self.plant([first, retry, *first.members, *retry.members])
        return first, first.members[0], retry

    @needs_directory
    def test_given_records(self):
        first, member, retry = self.make_retried_job()
        expired, shared, other = (Task(103, letter * 12, "history", 1, b"shared") for letter in "eso")
        expired.age_hours, expired.files = 100, b"expired"
        self.plant([expired, shared, other])
        self.age(HOUR_S)
        for given in first, member:
            status, text = self.prune(given)
            self.assertEqual((status, text.partition(",")[0]), (412, first.token + " is in use"))
        self.assertEqual(self.prune(first, retry, expired, shared, unused_s=1000 * HOUR_S)[0], 200)
        self.assertEqual(self.list_objects("in"), {self.name_piece(other)})
        self.assertEqual(self.list_objects("out"), {self.name_output(other)})

    def test_damage(self):
        """Only the files that can keep something are read, and each of them must be intact."""
        first, member, retry = self.make_retried_job()
        unrelated = Task(99, "u" * 12, "history", 100, b"unused")
        self.plant([unrelated])
        self.objects.write(self.name_file(unrelated), b"damaged")
        invalid = gzip.compress(self.make_result(retry).replace(b'"done"', b"1") + b"\n")
        for task, damaged in (first, None), (member, None), (retry, None), (retry, invalid):
            name = self.name_file(task)
            intact = self.objects.read(name)
            self.objects.write(name, damaged or intact[:-1])
            message = "cannot read the history, so nothing was deleted: %s is damaged" % name
            seen = len(self.store.log())
            self.clean()
            self.assertIn(message, self.store.log()[seen:])
            self.assertEqual(self.list_marked(), set())
            status, text = self.prune()
            self.assertEqual((status, text.partition(";")[0]), (412, message))
            self.objects.write(name, intact)
        self.clean()
        self.assertEqual(self.list_marked(), {unrelated.digest})

    def test_results_move_during_the_scan(self):
        """The store and the test share a slow connection, so both are still at work when they meet."""
        tasks = [Task(100 + number, "t%011d" % number, "tree", 1, b"%d" % number) for number in range(20)]
        self.plant(tasks)
        self.set_history(None)  # the store must not record the results itself
        self.store.terminate()
        with proxy.Forwarder(self.cluster.ensemble.address) as slow:
            hosts = slow.endpoint + self.cluster.ensemble.chroot
            self.store = self.cluster.store("s2", hosts=hosts, twin=False)
            self.cluster.wait(lambda: "cleanup: finished" in self.store.log(), DEADLINE_S, "the first cleanup")
            leader = KazooClient(hosts)
            self.addCleanup(leader.close)
            leader.start(DEADLINE_S)
            slow.delay(0.01)
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                cleanup = pool.submit(self.clean)
                for task in tasks:
                    path = "%s/done/%d/%s" % (QUEUE, task.segment, task.token)
                    self.objects.write(self.name_file(task), gzip.compress(leader.get(path)[0] + b"\n"))
                    leader.delete(path)
                cleanup.result()
            leader.stop()
        self.assertEqual(self.list_marked(), set())


class RealTasks(Case):
    def displace(self, *tasks):
        def is_in_tree():
            tokens = {name for one in self.cluster.children(done) for name in self.cluster.children(done + "/" + one)}
            return any(task.rpartition(".")[2] == token[:12] for task in tasks for token in tokens)

        def flood():
            # The queue refuses tasks while the leader is making room.
            self.assertIn(self.zkq("submit", "--stream=-", text='{"noop":true}\n' * 200, code=None).returncode, (0, 75))
            self.cluster.wait(lambda: not self.cluster.live(), DEADLINE_S, "the flood has ended")
            return not is_in_tree()

        done = QUEUE + "/done"
        self.cluster.wait(flood, DEADLINE_S, "the results are displaced")

    @needs_directory
    def test_displaced_results(self):
        self.start("--tree-memory=1M")
        worker = self.cluster.worker("w1", 4)
        self.zkq("queue", "set", "default", "--keep-history=400d")
        flag = self.client.path("flag")
        task = self.client.submit("--wait", "--return=out", "--shell", "seq 400000 | tee out")
        script = "seq {}00000 | tee out{}; test {} = 1 -o -e " + flag
        first = self.client.submit("--array=1-2", "--retries=0", "--return=out{}", "--shell", script)
        self.cluster.result(first)
        self.client.write("flag", "")
        retry = self.zkq("retry", first).stdout.strip()
        self.cluster.result(retry)
        self.displace(task, first, retry)
        worker.terminate()

        self.age(3 * 86400)
        self.clean()
        self.age(2 * 86400)
        self.clean()
        self.zkq("prune", "--unused-for=1m")
        self.assertEqual(self.zkq("logs", task).stdout.count("\n"), 400000)
        self.assertEqual(self.zkq("logs", first + "[1]").stdout.count("\n"), 100000)
        for one in task, retry:
            self.zkq("get", "--directory=got", one)
        lines = [self.client.read("got/" + name).count("\n") for name in ("out", "out1", "out2")]
        self.assertEqual(lines, [400000, 100000, 200000])

        # The store may accept the first piece of the next upload before it has read the limit.
        stored = self.list_objects("in") | self.list_objects("out")
        self.assertTrue(stored)
        self.zkq("queue", "set", "default", "--max-stored=1M")
        self.client.write("large", random.Random(0).randbytes(1 << 20))
        self.assertIn("shorten --keep", self.zkq("submit", "--send=large", "true", code=None).stderr)

        self.zkq("prune", task, first)
        self.assertEqual((self.list_objects("in") | self.list_objects("out")) & stored, set())
        self.zkq("show", task)

        for name in historyfiles.names(self.objects):
            self.objects.write(name, b"damaged")
        self.assertIn("damaged", self.zkq("prune", task, code=74).stderr)
        self.objects.write(self.space + "/out/0/%s/1/stdout" % ("a" * 12), b"")  # something that a prune could delete
        self.assertIn("restore that file of the store", self.zkq("prune", code=65).stderr)
