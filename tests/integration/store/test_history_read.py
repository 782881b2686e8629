# SPDX-License-Identifier: Apache-2.0
"""Tests how clients read the history. The tests remove results themselves, so that they need not wait for retention."""
import contextlib
import functools
import gzip
import json
import os
import re
import socket
import subprocess
import sys
import unittest
import unittest.mock

from harness import historyfiles, libclient, manpages, plantedhistory, proxy, storeclient, userdir
from harness.httpclient import Events, Web
from harness.plantedhistory import make_line
from harness.stories import Cluster, schema

DEADLINE_S = historyfiles.DEADLINE_S
SECRET = "s3cr3t-of-the-definition"
PIPELINE = {
    "env": {"TOKEN": SECRET},
    "stages": {
        "make": {"items": ["a", "b"], "shell": "echo {} | tee {}", "return": "{}"},
        "check": {"receive": "make", "shell": "cat a b; test -e FLAG", "retries": 0},
        "last": {"after": "check", "shell": "echo end | tee end", "return": "end"},
    },
}
# The stage "probe" has nothing to do, and the second member of "part" fails until it is given up.
PARTIAL = {
    "stages": {
        "probe": {"skip-on": 99, "shell": "sleep 0.01; exit 99"},
        "load": {"after": "probe", "shell": "echo load"},
        "part": {
            "array": "1-2",
            "retries": 0,
            "shell": "sleep 0.01; test {} = 1 && echo {} | tee part{}",
            "return": "part{}",
        },
    }
}
# The first is the one change that accepts a record. The second asks a worker about a running attempt.
EXEMPT = "store.prune", "task.measure"
# The members of a request without which a changing method refuses it.
ARGUMENTS = {"task.migrate": {"to": "w1"}, "task.signal": {"signal": "HUP"}, "task.update": {"priority": 1}}
USUAL_OPTIONS = {"earlier_members": True, "service": True, "totals_up_to": 100}


def list_parameters(method):
    return schema.OPERATIONS[method]["requestBody"]["content"]["application/json"]["schema"].get("properties", {})


def list_variants(method):
    """Returns the usual options of a request, followed by a copy for each boolean parameter, which inverts it."""
    parameters = list_parameters(method)
    usual = {name: value for name, value in USUAL_OPTIONS.items() if name in parameters}
    variants = [usual]
    for name, parameter in parameters.items():
        if schema.resolve(parameter).get("type") == "boolean":
            variants.append(usual | {name: not usual.get(name)})
    return variants


def list_methods(changing):
    """Returns the methods that take the id of a task."""
    return [
        method
        for method, operation in schema.OPERATIONS.items()
        if {"id", "ids"} & set(list_parameters(method))
        and (operation.get("tags") == ["Changing tasks"]) == changing
        and method not in EXEMPT
    ]


def list_requests(method, options, texts, members):
    """Returns the requests with which a method reads the tasks. Each of the members names several tasks."""
    if "id" in list_parameters(method):
        return [options | {"id": text} for text in texts]
    if options.get("any"):  # of several results, any may come first
        return [options | {"ids": [text]} for text in texts]
    return [options | {"ids": texts + members}]


def comparable(value):
    """Returns a reply without the members in which a record differs from its result."""
    if isinstance(value, list):
        return list(map(comparable, value))
    if not isinstance(value, dict):
        return value
    omitted = {"time", "from_history", "paths"} | ({"task"} if "state" in value else set())
    # Like "task", this member of a job's reply comes from the definition, which the history does not keep.
    omitted |= {"shell"} if "stages" in value else set()
    return {key: comparable(member) for key, member in value.items() if key not in omitted}


class Case(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        self.cluster = self.stack.enter_context(Cluster())
        self.dispatcher = self.cluster.dispatcher("d1")
        self.worker = self.cluster.worker("w1", 4)
        self.store = self.cluster.ready(1).store(twin=False)
        self.client = userdir.Client(self.cluster, "desk")
        self.zkq = self.client.zkq
        self.zkq("queue", "set", "default", "--keep-history=400d")
        self.name_file = functools.partial(plantedhistory.name_file, self.cluster)
        self.plant = functools.partial(plantedhistory.plant, self.cluster)

    def list_ids(self, *options):
        return self.zkq("status", "--history", "--no-header", "--output=id", *options).stdout.split()

    def find_error(self, task):
        done = self.zkq("show", "--json", task, code=None)
        return json.loads(done.stdout)["items"][0]["error"]["code"], done.returncode


class RealRecords(Case):
    def run_work(self):
        """Returns the texts that name tasks, jobs and members of every kind."""
        flag = self.client.path("flag")
        self.client.write("p.yaml", json.dumps(PIPELINE).replace("FLAG", flag))
        self.client.write("items", "x\ny\n")
        self.done = self.client.submit("--return=out", "--shell", "echo hello | tee out $ZKQ_RESULT_FILE")
        self.failed = self.client.submit(
            "--env=TOKEN=" + SECRET, "--retries=1", "--retry-delay=0", "--return=out", "--shell", "date >out; ls none"
        )
        self.array = self.client.submit("--each=items", "--retries=0", "--env=TOKEN=" + SECRET, "test", "{}", "=", "x")
        self.pipeline = self.client.submit("p.yaml")
        self.zkq("wait", self.done, self.failed, self.array, self.pipeline, code=None)
        self.client.write("flag", "")
        self.retry = self.zkq("retry", self.pipeline).stdout.strip()
        self.again = self.zkq("retry", self.failed).stdout.strip()
        self.zkq("wait", self.retry, self.again, code=None)
        members = [self.array + "_2", self.retry + "/make[1]", self.pipeline + "/check"]
        self.jobs = [self.array, self.pipeline, self.retry]
        return [self.done, self.failed, *members, *self.run_partial_job(), *self.jobs]

    def run_partial_job(self):
        """Adds a job that succeeds with skipped members and a given-up one. Returns the texts that name these."""
        self.client.write("partial.yaml", json.dumps(PARTIAL))
        first = self.client.submit("--name=partial", "partial.yaml")
        self.zkq("wait", first, code=1)
        self.partial = self.zkq("retry", "--skip=part[2]", first).stdout.strip()
        self.zkq("wait", self.partial)
        self.jobs += [first, self.partial]
        return [self.partial + member for member in ("/probe", "/load", "/part[2]")]

    def connect(self):
        """Returns a handle for ZooKeeper, and one for a URL."""
        web = Web(self.cluster, "--allow-actions")
        return [
            self.stack.enter_context(libclient.Client(self, self.cluster, self.cluster.root, url=url))
            for url in (None, "%s/#key=%s" % (web.url, web.link_key))
        ]

    def read_all(self, handles, texts):
        replies, members = {}, [job + "[*]" for job in self.jobs]
        for way, call in enumerate(handles):
            for method in list_methods(changing=False):
                usual, *others = list_variants(method)
                requests = list_requests(method, usual, texts, members)
                # To save time, the other options are tried only with a task, a kept member and its job.
                for options in others:
                    requests += list_requests(method, options, [self.done, self.retry + "/make[1]", self.retry], [])
                for request in requests:
                    reply = comparable(call(method, error=unittest.mock.ANY, **request))
                    if method == "task.wait":
                        reply["items"].sort(key=lambda item: item.get("id", ""))
                    replies[way, method, json.dumps(request)] = reply
            replies[way, "usage"] = comparable(call("cluster.usage", by="name")["groups"])
            for of_members in False, True:
                listed = call("task.list", history=True, members=of_members, totals_up_to=100)["items"]
                replies[way, "list", of_members] = sorted(comparable(listed), key=lambda item: item["id"])
        return replies

    def test_records_read_like_results_and_cannot_be_changed(self):
        libclient.require_library(self)
        self.called, self.problems = set(), []
        texts, handles = self.run_work(), self.connect()
        self.dispatcher.terminate()
        before = self.read_all(handles, texts)
        historyfiles.remove_results(self.cluster)
        self.assertFalse(self.cluster.ended())
        for key, reply in self.read_all(handles, texts).items():
            with self.subTest(key):
                self.assertEqual(reply, before[key])
        self.assertNotIn(SECRET, json.dumps(historyfiles.lines(self.cluster.objects)))
        self.check_commands()
        self.check_partial_job()
        self.check_refusals(handles)
        self.check_expired_files()
        self.assertEqual(self.problems, [])

    def test_retry_reports_an_unreadable_history(self):
        """The retry keeps a member of the first try, whose record is in a damaged file."""
        script = "test {} = 1 -o -e %s && echo {} >out{}" % self.client.path("flag")
        first = self.client.submit("--array=1-2", "--retries=0", "--return=out{}", "--shell", script)
        self.zkq("wait", first, code=1)
        second = self.zkq("retry", first).stdout.strip()
        self.zkq("wait", second, code=1)
        historyfiles.remove_results(self.cluster, only=first.split(".")[-1])
        files = {name: self.cluster.objects.read(name) for name in self.cluster.objects.names() if "/history/" in name}
        for name, data in files.items():
            self.cluster.objects.write(name, data[:-4])
        self.client.write("flag", "")

        printed = self.zkq("retry", "--follow", second, code=125).stderr
        self.assertRegex(printed, "cannot read the results of 1 member .*damaged")
        self.assertNotIn("retention", printed)
        for name, data in files.items():
            self.cluster.objects.write(name, data)
        self.zkq(*re.search("'zkq (get --apply .*?)'", printed)[1].split())
        self.assertEqual((self.client.read("out1"), self.client.read("out2")), ("1\n", "2\n"))

    def check_commands(self):
        self.assertRegex(self.zkq("show", self.failed).stdout, "Source +the queue's history(?s:.*)Command .*ls none")
        for options in [], ["--follow"]:
            self.assertEqual(self.zkq("logs", *options, self.done).stdout, "hello\n")
        self.assertEqual(self.zkq("logs", "--follow", self.retry).stdout, self.zkq("logs", self.retry).stdout)
        for command in "show", "logs", "get":
            self.assertIn("add --history", self.zkq(command, "partial", code=1).stderr)
        self.zkq("wait", self.done, self.retry)
        self.zkq("get", "--apply", self.done)
        self.zkq("get", "--directory=got", self.retry)
        self.assertEqual((self.client.read("out"), os.listdir(self.client.path("got"))), ("hello\n", ["end"]))
        self.assertEqual(self.zkq("status", "--all", "--no-header").stdout, "")
        items = self.zkq("results", "--history", "--name=test", "--no-header", "--output=item").stdout
        self.assertCountEqual(items.split(), ["x", "y"])
        program = (
            "import sys, zkq; client = zkq.Client(); task = client.task(sys.argv[1]);"
            "print(task.output(), list(task.follow()), len(client.tasks(history=True)))"
        )
        environment = self.cluster.environment | manpages.python_environment()
        printed = subprocess.check_output([sys.executable, "-c", program, self.done], env=environment, text=True)
        self.assertRegex(printed, r"hello(?s:.*)hello.* 6\n")

    def check_partial_job(self):
        job, given_up = json.loads(self.zkq("show", "--json", self.partial, self.partial + "/part[2]").stdout)["items"]
        self.assertEqual((job["job"]["given_up_members"], given_up["reason_code"]), ("part[2]", "GivenUp"))
        self.assertEqual(job["reason"], "nothing to do for probe, load")
        shown = self.zkq("show", self.partial).stdout
        self.assertRegex(shown, r"Retry of +%s\nGiven up +part\[2\]; chosen by " % self.jobs[-2])
        groups = json.loads(self.zkq("usage", "--json", "--by=name").stdout)["groups"]
        counts = {group["key"]: (group["tasks"], group["failures"], group["slot_hours"] > 0) for group in groups}
        # Both tries have skipped the two stages. The given-up member is a task besides the one that has failed.
        expected = {"probe": (2, 0, True), "load": (2, 0, False), "part": (3, 1, True)}
        self.assertEqual({name: counts[name] for name in expected}, expected)

    def check_refusals(self, handles):
        tasks = [self.done, self.again, self.array, self.array + "[2]", self.array + "_2"]
        for call in handles:
            for method in list_methods(changing=True):
                items = call(method, ids=tasks, **ARGUMENTS.get(method, {}))["items"]
                self.assertEqual(len(items), len(tasks), (method, items))
                for item in items:
                    self.assertIn("only in the history", item.get("error", {}).get("message", ""), (method, item))
        for option in "--after=", "--after-fail=", "--receive=":
            for task in self.done, self.retry, self.retry + "/last":
                self.assertIn("only in the history", self.zkq("submit", option + task, "true", code=1).stderr)
        self.assertIn("only in the history", self.zkq("retry", self.array, code=1).stderr)
        self.assertIn("no such task", self.zkq("retry", "default.0.aaaaaaaaaaaa", code=1).stderr)
        self.assertFalse(self.cluster.live())

    def check_expired_files(self):
        self.worker.terminate()
        for name in self.cluster.objects.names():
            if "/history/" not in name:
                self.cluster.objects.remove(name)
        os.remove(self.client.path("out"))
        for options in [], ["--apply"]:
            self.assertIn("its files have expired", self.zkq("get", *options, self.done, code=1).stderr)
        self.assertFalse(os.path.exists(self.client.path("out")))


class PlantedRecords(Case):
    OLD, OLDER, OTHER = "default.900.aaaaaaaaaaaa", "default.900.bbbbbbbbbbbb", "default.901.cccccccccccc"

    def test_each_task_is_listed_once_and_in_order(self):
        ended = self.client.submit("--wait", "true")
        live = self.client.submit("--hold", "true")
        self.plant(live.split(".")[1] + "/2001-01-01.0", make_line(live, "2001-01-01"), make_line(ended, "2001-01-01"))
        self.plant("900/2026-03-01.0", make_line(self.OLD, "2026-03-01"), make_line(self.OLDER, "2026-03-01"))
        self.plant("901/2026-03-02.0", make_line(self.OTHER, "2026-03-02", worker="first", attempt=1))
        # After a restore of ZooKeeper, these tasks have run again.
        self.plant("901/2026-03-02.10", make_line(self.OTHER, "2026-03-02", worker="last", attempt=1))
        self.plant("901/2026-03-02.9", make_line(self.OTHER, "2026-03-02", worker="second", attempt=1))
        self.plant("900/2026-04-01.0", make_line(self.OLD, "2026-04-01", state="failed"))

        self.assertEqual(self.list_ids(), [live, ended, self.OLD, self.OTHER, self.OLDER])
        self.assertEqual(self.list_ids("--count=3"), [live, ended, self.OLD])
        self.assertEqual(self.list_ids("--state=done"), [ended, self.OTHER, self.OLDER])
        self.assertEqual(self.list_ids("--since=2026-03-01", "--until=2026-04-01"), [self.OTHER, self.OLDER])
        self.assertEqual((self.list_ids("--worker=last"), self.list_ids("--worker=first")), ([self.OTHER], []))
        states = self.zkq("status", "--no-header", "--output=state", live, self.OLD).stdout.split()
        self.assertEqual(states, ["HELD", "FAILED"])
        self.assertEqual(self.find_error("default.900.zzzzzzzzzzzz"), ("NotFound", 1))
        pages = Web(self.cluster)("GET", "/v1/tasks?history=true&until=2026-03-02T00:00:00Z")
        self.assertEqual([task["id"] for task in pages["items"]], [self.OLDER])
        self.check_conditions()

    def check_conditions(self):
        """A search skips the records that lack the text of a condition, however JSON has spelled it."""
        task = "default.902.dddddddddddd"
        facts = {"name": 'caf\u00e9 "x"', "submitter": "zo\u00eb@desk", "task_excerpt": {"schedule": "nightly"}}
        self.plant("902/2026-03-03.0", make_line(task, "2026-03-03", state="timeout", **facts))
        for option in "--name=" + facts["name"], "--name=*x?", "--name=ca[f]*", "--user=zo\u00eb", "--schedule=nightly":
            self.assertEqual(self.list_ids(option), [task], option)
        self.assertEqual(self.list_ids("--state=failed,timeout"), [self.OLD, task])

    def test_job_of_a_member_is_not_denied(self):
        """The search for the job can reach its limit, or fail. Neither means that the job does not exist."""
        libclient.require_library(self)
        self.called, self.problems = set(), []
        call = self.stack.enter_context(libclient.Client(self, self.cluster, self.cluster.root))
        self.plant("900/2026-03-01.0", make_line(self.OLD + "_1", "2026-03-01"))
        self.assertIn(
            "give the id of the job", call("job.get", error=unittest.mock.ANY, id=self.OLD + "_1")["error"]["message"]
        )
        self.store.terminate()
        for member in "_1", "[1]":
            call("job.get", error="StoreDown", id=self.OLD + member)

    def test_watch_downloads_a_record_once(self):
        self.plant("900/2026-03-01.0", make_line(self.OLD, "2026-03-01"))
        live = self.client.submit("--hold", "true")
        events = Events(Web(self.cluster), ("task.get", {"ids": [self.OLD, live]}))
        self.addCleanup(events.close)

        def list_states():
            return [task.get("state") for reply in events.replies.values() for task in reply["items"]]

        events.until(lambda: list_states() == ["done", "held"])
        self.store.terminate()
        self.zkq("cancel", live)
        events.until(lambda: list_states() == ["done", "cancelled"])

    def test_file_expires_during_a_search(self):
        """The client reads ZooKeeper between the listing and the downloads, so the proxy can stop it there."""
        tasks = {day: "default.900.%012d" % day for day in range(4, 0, -1)}
        for day, task in tasks.items():
            filler = os.urandom(600000 * (day == 3)).hex()  # that file needs two downloads
            self.plant("900/2026-03-0%d.0" % day, make_line(task, "2026-03-0%d" % day, unknown=filler))
        store = storeclient.Client(self.cluster, self.store)

        def has_listed(data):
            return b"/default/done" in data and store.metric('zkq_store_transferred_bytes_total{direction="sent"}') > 0

        def expire():
            for day in 3, 1:
                self.cluster.objects.remove(self.name_file("900/2026-03-0%d.0.jsonl.gz" % day))

        with proxy.Forwarder(self.cluster.ensemble.address) as forwarder:
            expiry = forwarder.hold(has_listed, expire)
            self.assertEqual(
                self.list_ids("--zk=" + forwarder.endpoint + self.cluster.ensemble.chroot), [tasks[4], tasks[2]]
            )
            expiry.result(DEADLINE_S)

    def test_large_and_damaged_files(self):
        # This file needs several downloads, and has more text than a lookup keeps of a segment.
        tasks = ["default.900.%012d" % number for number in range(24)]
        filler = {task: os.urandom(30000).hex() + "." * 900000 for task in tasks}
        self.plant("900/2026-03-01.0", *(make_line(task, "2026-03-01", unknown=filler[task]) for task in tasks))
        self.assertEqual(self.list_ids(), tasks[::-1])
        self.assertEqual(self.list_ids(tasks[-1], tasks[0]), [tasks[-1], tasks[0]])

        line, name = make_line(self.OTHER, "2026-03-02"), self.name_file("901/2026-03-02.0.jsonl.gz")
        damaged = {
            "empty": b"",
            "not compressed": line,
            "truncated": gzip.compress(line)[:-4],
            "no newline": gzip.compress(line[:-1]),
            "endless line": gzip.compress(line[:-1]) + gzip.compress(bytes(1 << 20)) * 2000,
            "another queue": gzip.compress(line + make_line("other.901.cccccccccccc", "2026-03-02")),
            "invalid record": gzip.compress(make_line(self.OTHER, "2026-03-02", state=7)),
        }
        for damage, data in damaged.items():
            with self.subTest(damage):
                self.cluster.objects.write(name, data)
                self.assertEqual(self.find_error(self.OTHER)[0], "Damaged")
                self.assertIn("damaged", self.zkq("status", "--history", "--since=2026-03-02", code=None).stderr)
                usage = self.zkq("usage", "--since=2026-03-02", code=None)
                self.assertEqual((usage.returncode > 0, usage.stdout, "damaged" in usage.stderr), (True, "", True))
        self.assertEqual(self.list_ids(tasks[0]), tasks[:1])

    def test_unavailable_store(self):
        self.zkq("queue", "create", "plain")
        self.plant("900/2026-03-01.0", make_line(self.OLD, "2026-03-01"))
        self.plant("900/2026-03-01.0", make_line("plain.900.aaaaaaaaaaaa", "2026-03-01"), queue="plain")
        job = self.client.submit("--array=1-2", "--shell", "test {} = 1 || sleep 600")
        self.zkq("wait", job + "[1]")
        self.assertEqual(self.find_error("plain.900.aaaaaaaaaaaa"), ("NotFound", 1))
        self.assertIn("no selected queue has a history", self.zkq("status", "--history", "-Q", "plain").stderr)

        # The first member has left ZooKeeper. Then the store's address gets a socket that never answers.
        historyfiles.run_pass(self.cluster)
        self.dispatcher.terminate()
        member = self.cluster.result_path(job + "_1")
        for _ in range(2):
            self.cluster.client.set(os.path.dirname(member), b"")
        self.cluster.client.delete(member)
        self.assertEqual(self.list_ids(job + "[*]"), [job + "[1]", job + "[2]"])
        self.store.terminate()
        with socket.create_server(("127.0.0.1", 0)) as silent:
            silent.setblocking(False)
            self.store = self.cluster.store(
                extra=["--announce-address=127.0.0.1:%d" % silent.getsockname()[1]], wait=False
            )
            for queue in "default", "plain":
                parent = "%s/queues/%s/storekeys" % (self.cluster.root, queue)
                self.cluster.wait(lambda: self.cluster.children(parent), DEADLINE_S, "the tokens")
            for command in "show", "status", "explain":
                self.zkq(command, job, job + "[2]")
            self.zkq("status", "--all", "--members")
            self.zkq("submit", "--after=" + job, "--after-any=" + self.OLD, "true")
            self.assertEqual(self.find_error("plain.900.aaaaaaaaaaaa"), ("NotFound", 1))
            self.assertRaises(BlockingIOError, silent.accept)

        self.assertEqual(self.find_error(self.OLD), ("StoreDown", 69))
        readers = ["logs", self.OLD], ["logs", "--follow", self.OLD], ["get", self.OLD], ["results", job + "[1]"]
        for command in ["status", "--history"], *readers:
            self.assertIn("cannot read the history of queue default", self.zkq(*command, code=69).stderr)
        for command in "wait", "explain", "retry", "cancel":
            done = self.zkq(command, self.OLD, code=None)
            self.assertNotEqual(done.returncode, 0, command)
            self.assertIn("cannot read the history", done.stderr, command)
            self.assertNotIn("no such task", done.stderr, command)
        self.assertIn(job, self.zkq("status", self.OLD, job, code=69).stdout)

    def test_rights(self):
        self.zkq("queue", "create", "other", "--keep-history=400d")
        data = gzip.compress(make_line(self.OLD, "2026-03-01"))
        name = "900/2026-03-01.0.jsonl.gz"
        self.cluster.objects.write(self.name_file(name), data)
        whole = "%s?offset=0&size=%d" % (name, len(data))

        def get(path, right="read", queue="default"):
            client = storeclient.Client(self.cluster, self.store, right, queue)
            self.cluster.wait(lambda: client.request("GET", "/history/")[0] != 401, DEADLINE_S, "the token is valid")
            return client.request("GET", "/history/" + path)

        for right in "read", "input":
            self.assertEqual(get("default/900/", right), (200, b"%s %d\n" % (name.encode(), len(data))))
            self.assertEqual(get("default/" + whole, right), (200, data))
        for path in "default/", "default/900/", "default/" + whole:
            self.assertEqual(get(path, "output")[0], 403)
            for right in "read", "input", "output":
                self.assertEqual(get(path, right, "other")[0], 403)
        self.assertEqual((get("other/", queue="other"), get("other/" + whole, queue="other")[0]), ((200, b""), 404))
        for path in "../../" + self.name_file(whole), "../../" + self.name_file(""), "900/../", "900", name:
            self.assertEqual(get("other/" + path, queue="other")[0], 400, path)
        self.assertEqual(get("default/%s?offset=1&size=%d" % (name, len(data)))[0], 404)
