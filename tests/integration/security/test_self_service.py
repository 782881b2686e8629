# SPDX-License-Identifier: Apache-2.0
"""A user with entries QUEUE/JOB can start these stored jobs and follow their own runs, and can do nothing else."""
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import re
import signal
import socket
import threading

from harness import SOURCE, historyfiles, proxy, stories
from harness.selfservice import DEADLINE_S, SelfServiceCase, job_path
from harness.stories import schema
from harness.usersfile import proof
from security.test_users import PYTHON, read_methods

SECRET = "s3cr3t_marker"
ORDER = {"ORDER": "300001"}
ANY_TEXT = {"T": {"pattern": ".*"}}
WAITING_MAX = 20


def read_routes():
    """Returns the verb, the path and the other fields of each row in the table of zkq-web."""
    text = pathlib.Path(SOURCE, "src/web/routes.c").read_text("utf-8")
    table = re.search(r"(?s)struct route routes\[\] = {\n(.*?)\n};", text)[1]
    rows = re.findall(r'{ "(\w+)", (API )?"([^"]+)",([^}]*)}', table)
    assert len(rows) == table.count("serve_"), "a row of routes.c has another form"
    return [(verb, "/v1" * bool(prefix) + path, fields) for verb, prefix, path, fields in rows]


def list_closed_requests(run):
    """Returns a verb and a path for each route that needs a credential and is not for self-service, with each method."""
    values = {"id": run, "queue": "render", "name": "refund", "worker": "w1", "sha256": "0" * 64}
    return [
        (verb, path.format(**values, method=method))
        for verb, path, fields in read_routes()
        if ".public = true" not in fields and not re.match("/v1/start(/|$)", path)
        for method in (read_methods() if "{method}" in path else [None])
    ]


def in_parallel(function, count):
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        return list(pool.map(function, range(count)))


@stories.direct
@stories.sanitized
class Service(SelfServiceCase):
    @stories.short
    def test_start_and_follow(self):
        with self.serve_jobs(workers=3):
            self.store(private={"command": "true"}, s_timed={"at": "02:00", "command": "true"})
            self.check_list()
            self.check_run()
            self.check_machines()
            self.check_other_clients()

    def check_list(self):
        listed = self.ask("anna", "/v1/start")
        self.assertEqual(([job["name"] for job in listed["items"]], listed["has_keys"]), (["refund", "restart"], False))
        self.assertEqual([one["name"] for one in listed["items"][0]["parameters"]], ["ORDER", "MODE", "NOTE"])
        self.assertNotRegex(listed.body.decode(), "echo|hidden-host|DB_HOST|bob")
        self.assertEqual(
            [job["name"] for job in self.ask("wide", "/v1/start")["items"]], ["private", "refund", "restart"]
        )

    def check_run(self):
        started = self.ask("anna", job_path("refund"), {"env": {"ORDER": "200001"}}, 201)
        run, values = started["id"], {"ORDER": "200001", "MODE": "preview", "NOTE": ""}
        self.assertEqual((started["name"], started["values"]), ("refund ORDER=200001", values))
        self.assertEqual(self.output("anna", "refund", run, "?follow=1"), "preview refund of 200001 \n")
        self.cluster.result(run)
        self.assertEqual(self.list_runs("anna", "refund")[run]["name"], "refund ORDER=200001")
        self.assertEqual(self.ask("anna", job_path("refund", "runs", run))["state"], "done")
        (task,) = self.list_tasks(submitter="anna")
        self.assertEqual((task["id"], task["submitter"]), (run, "anna (self-service)"))
        last = self.audit()[-1]
        self.assertEqual((last["user"], last["keys"], last["changed"][0]["values"]), ("anna", "render/refund", values))

        refusal = self.ask("anna", job_path("refund"), {"env": {"ORDER": "17"}}, 400)["error"]
        self.assertEqual((refusal["code"], refusal["field"]), ("InvalidValue", "ORDER"))
        self.assertNotIn("id", self.ask("anna", job_path("refund"), {"env": ORDER, "dry_run": True}).json)
        self.run_as("bob", "cron", "pause", "refund")
        self.assertTrue(self.ask("anna", job_path("refund"))["paused"])
        self.assertEqual(self.ask("anna", job_path("refund"), {"env": ORDER}, 409).code, "Paused")
        self.run_as("bob", "cron", "resume", "refund")

    def check_machines(self):
        run = self.finish_job("anna", "restart", ["w1", "w3"], SERVICE="web")
        self.assertEqual(self.audit()[-1]["changed"][0]["workers"], ["w1", "w3"])
        members = self.ask("anna", job_path("restart", "runs", run))["members"]
        outputs = [self.output("anna", "restart", run, "?member=%d" % one["member"]) for one in members]
        self.assertEqual([one["worker"] for one in members], ["w1", "w3"])
        self.assertEqual(outputs, ["restarting web on w1\n", "restarting web on w3\n"])
        for query, status in ("", 400), ("?member=9", 404), ("?member=1,2", 400), ("?member=1&stream=result", 400):
            self.ask("anna", job_path("restart", "runs", run, "output") + query, status=status)

        self.run_as("ops", "worker", "drain", "w3", "--reason=" + SECRET)
        workers = self.ask("anna", job_path("restart"))["workers"]
        self.assertEqual([one["available"] for one in workers], [True, True, False])
        self.assertEqual(workers[2], {"name": "w3", "available": False, "reason": "draining"})
        self.store(s_one={"all-workers": "true", "not-on": "w2", "command": "true"})
        for job, selection in (
            ("restart", {}),
            ("restart", {"workers": []}),
            ("restart", {"workers": ["w9"]}),
            ("restart", {"workers": ["w3"]}),
            ("restart", {"all_workers": True}),
            ("s-one", {"workers": ["w2"]}),
        ):
            body = {"env": {"SERVICE": "api"} if job == "restart" else {}, **selection}
            self.assertNotIn(SECRET, self.ask("anna", job_path(job), body, 400).body.decode())
        self.run_as("ops", "worker", "resume", "w3")
        everywhere = self.ask("anna", job_path("restart"), {"env": {"SERVICE": "api"}, "all_workers": True}, 201)
        self.assertEqual(everywhere["workers"], ["w1", "w2", "w3"])

    def check_other_clients(self):
        self.assertTrue(self.ask("mixed", "/v1/start")["has_keys"])
        self.start_job("mixed", "refund", ORDER="200002")
        self.hold_task("mixed", "sales")
        for arguments in ["status"], ["cron", "run", "refund", "-eORDER=200003"], ["run", "true"]:
            self.assertRegex(self.run_as("anna", *arguments, code=None), "page /start .* curl")

    def test_task_knows_its_submitter(self):
        script = 'echo "${ZKQ_SUBMITTER-nobody}" >>%s; false'
        with self.serve_jobs() as cluster:

            def log(name):
                return script % (cluster.folder + "/" + name)

            def logged(name, count):
                path = pathlib.Path(cluster.folder, name)
                cluster.wait(lambda: path.exists() and len(path.read_text().split("\n")) > count, DEADLINE_S, name)
                return path.read_text().splitlines()[:count]

            self.store(
                s_task={"shell": log("task"), "on-fail": log("hook")},
                s_job={"stages": {"a": {"shell": log("job")}}},
                s_each={"all-workers": "true", "shell": log("each")},
            )
            for name, workers in ("task", None), ("job", None), ("each", ["w1"]):
                retry = self.retry(self.finish_job("anna", "s-" + name, workers))
                self.zkq(None, "retry", "--wait", retry, code=1)
                (submitter,) = [one["submitter"] for one in self.list_tasks(schedule="s-" + name)[:1]]
                self.assertEqual(logged(name, 3), ["anna", "bob", submitter])
            self.run_as("alice", "submit", "-Qrender", "--array=1-2", "--shell", log("array"))
            self.assertEqual(logged("array", 2), ["alice@example.org"] * 2)
            self.assertEqual(logged("hook", 1), ["nobody"])
            self.run_as(
                "bob", "cron", "set", "-Qrender", "tick", "--every=1s", "--overlap=skip", "--shell", log("tick")
            )
            self.run_as(
                "bob",
                "cron",
                "set",
                "-Qrender",
                "tock",
                "--every=1s",
                "--overlap=skip",
                "--array=1-2",
                "--shell",
                log("tock"),
            )
            self.assertEqual(logged("tick", 1) + logged("tock", 1), ["nobody"] * 2)

    def test_retries_and_history(self):
        """The user sees only the state of the team's latest retry, also after the results have left ZooKeeper."""
        script = 'echo "n=$N x=$X"; test "$X" = good-%s' % SECRET
        parameters = {"N": {}, "X": {"default": "none"}}
        with self.serve_jobs() as cluster:
            store = cluster.store(twin=False)
            self.run_as("ops", "queue", "set", "render", "--keep-history=400d")
            self.store(
                s_task={"parameters": parameters, "shell": script},
                s_job={"parameters": parameters, "stages": {"a": {"shell": script}}},
            )
            chains = {}
            for job in "s-task", "s-job":
                chain = chains[job] = [self.finish_job("anna", job, N="1")]
                for value, state in ("bad-" + SECRET, "failed"), ("good-" + SECRET, "done"):
                    # The last retry is by the same person, who has joined the team for a moment.
                    self.set_entries(anna="render")
                    chain.append(self.retry(chain[-1], "-eX=" + value, who="anna" if state == "done" else "bob"))
                    self.assertEqual(self.audit()[-1]["changed"][0]["values"], {"N": "1", "X": value})
                    self.set_entries()
                    self.check_chain(job, chain, state)

            # The leader's first note of a history comes with a write of done, which would replace the one below.
            cluster.wait(lambda: cluster.record(cluster.root + "/queues/render/cursors"), 30, "the leader has a note")
            historyfiles.remove_results(cluster, queue="render")
            cluster.client.set(cluster.root + "/queues/render/done", b'{"v":1,"removed":[[0,0,"age"]]}')
            self.assertTrue(self.ask("bob", "/v1/tasks/" + chains["s-task"][0])["from_history"])
            for job, chain in chains.items():
                self.check_chain(job, chain, "done")
            self.check_missing_records(store, chains["s-task"][0])

    def check_missing_records(self, store, recorded):
        """If the history has lost records or cannot be read, no list looks complete, and no run or member is denied."""
        cluster, runs = self.cluster, job_path("s-task", "runs")
        self.store(s_pair={"array": "1-2", "shell": "echo {}"}, s_live={"array": "1-2", "shell": "sleep 600"})
        pair, live = self.finish_job("anna", "s-pair"), self.start_job("anna", "s-live")
        historyfiles.remove_results(cluster, pair.split(".")[-1] + "_1", queue="render")

        for gaps, is_incomplete in ([{"until": "2999-01-01T00:00:00Z", "lost": True}], True), ([], None):
            note = json.dumps({"v": 1, "history_gaps": gaps})
            cluster.client.set(cluster.root + "/queues/render/cursors", note.encode())
            self.assertEqual(json.loads(self.ask("anna", runs).body).get("incomplete"), is_incomplete)

        store.terminate()
        self.assertTrue(self.ask("anna", runs)["incomplete"])
        self.ask("anna", job_path("s-task", "runs", recorded), status=503)
        self.ask("anna", job_path("s-pair", "runs", pair), status=503)
        self.ask("anna", job_path("s-pair", "runs", pair, "output") + "?member=1", status=503)
        self.assertEqual(self.output("anna", "s-pair", pair, "?member=2"), "2\n")
        self.assertEqual(len(self.ask("anna", job_path("s-live", "runs", live))["members"]), 2)

    def check_chain(self, job, chain, retry_state):
        own, *retries = chain
        query = "?follow=1" + "&member=1" * (job == "s-job")
        self.replies.clear()
        self.assertEqual(
            {id: run["retry_state"] for id, run in self.list_runs("anna", job).items()}, {own: retry_state}
        )
        shown = self.ask("anna", job_path(job, "runs", own))
        self.assertEqual((shown["state"], shown["retry_state"]), ("failed", retry_state))
        self.assertEqual(self.output("anna", job, own, query), "n=1 x=none\n")
        self.assertEqual(self.list_runs("wide", job), {})
        for who, run in ("wide", own), *(("anna", retry) for retry in retries):
            self.ask(who, job_path(job, "runs", run), status=404)
            self.ask(who, job_path(job, "runs", run, "output") + query, status=404)
        self.assertNotRegex("".join(self.replies), "|".join([SECRET, *retries]))

    def test_limits(self):
        with self.serve_jobs() as cluster:
            self.store(s_slow={"parameters": {"N": {}}, "shell": self.await_file("never")})
            self.check_bursts()
            self.run_as("bob", "cancel", "--yes", "--schedule=s-slow")
            cluster.wait(lambda: not cluster.live("render"), DEADLINE_S, "the runs are cancelled")
            self.check_audit()
            self.check_connections()

    def check_bursts(self):
        def start(value):
            return self.ask("anna", job_path("s-slow"), {"env": {"N": str(value)}}, None)

        others = self.start_job("wide", "s-slow", N="same")
        self.cluster.wait(lambda: self.cluster.state(others) == "claimed", DEADLINE_S, "the first run starts")
        refusal = start("same")
        self.assertEqual((refusal.status, refusal.code), (409, "AlreadyRunning"))
        self.assertNotRegex(refusal.body.decode(), others + "|wide")
        self.assertEqual([one.status for one in in_parallel(lambda _: start("click"), 6)].count(201), 1)
        for number in range(WAITING_MAX - 2):
            self.assertEqual(start(number).status, 201)
        burst = in_parallel(lambda number: start("burst%d" % number), 20)
        self.assertEqual([one.status for one in burst].count(201), 1)
        self.assertEqual({one.status for one in burst}, {201, 429})
        self.assertEqual(start("more").code, "TooManyWaiting")
        self.finish_job("anna", "refund", **ORDER)  # the limit applies to each job

    def check_audit(self):
        """The file has the longest values in full, even if the client hangs up, and has no refused value."""
        parameters = {"P%d" % number: {"pattern": ".*", "default": "default"} for number in range(20)}
        self.store(s_long={"parameters": parameters, "command": "true"})
        given = {name: "é" * 512 for name in list(parameters)[1:]}
        self.finish_job("anna", "s-long", **given)
        self.assertEqual(self.audit()[-1]["changed"][0]["values"], {"P0": "default", **given})

        self.cluster.leader().suspend()
        count = len(self.audit())
        connection = self.web.send("POST", job_path("refund"), {"env": ORDER}, self.tokens["anna"])
        with contextlib.closing(connection):
            while len(self.audit()) == count:
                self.assertTrue(self.web.alive())
        self.cluster.wait(lambda: "outcome" in self.audit()[-1], DEADLINE_S, "the last line of the call")
        self.assertEqual(self.audit()[-1]["changed"][0]["values"]["ORDER"], ORDER["ORDER"])
        self.cluster.leader().signal(signal.SIGCONT)

        for who, path, job in ("anna", job_path("refund"), {}), (
            "bob",
            "/v1/schedule.run",
            {"name": "refund", "queue": "render"},
        ):
            for env in {"PASSWORD": SECRET, **ORDER}, {"ORDER": SECRET}, {"ORDER": "17", "NOTE": SECRET}:
                self.ask(who, path, {"env": env, **job}, 400)
            self.ask(who, path, {"env": {"ORDER": "300002", "NOTE": SECRET}, "dry_run": True, **job})
        self.assertNotIn(SECRET, json.dumps(self.audit()) + self.web.log())

    def hold_connections(self, stack, who):
        """Leaves requests unfinished until the user gets no more. Returns their number."""
        head = "POST %s HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 9\r\nExpect: 100-continue\r\n" % job_path(
            "refund"
        )
        for count in itertools.count():
            sock = stack.enter_context(socket.create_connection(("127.0.0.1", self.web.port), DEADLINE_S))
            sock.sendall(("%sAuthorization: Bearer %s\r\n\r\n" % (head, self.tokens[who])).encode())
            status = sock.recv(4096).split()[1]
            if status != b"100":
                self.assertEqual(status, b"503")
                sock.close()
                return count

    def check_connections(self):
        """Unfinished requests of one user once locked out the team, and later the other self-service users."""
        crowd = ["user%d" % number for number in range(40)]
        self.set_entries(**dict.fromkeys(crowd, "render/refund"))
        with contextlib.ExitStack() as stack:
            self.assertGreater(self.hold_connections(stack, "anna"), 6)
            self.start_job("wide", "refund", ORDER="300003")
            held = [self.hold_connections(stack, who) for who in crowd]
            self.assertEqual(held[-1], 0, held)
            self.ask("bob", "/v1/queues/render")
            self.hold_task("bob")


@stories.direct
class PythonClient(SelfServiceCase):
    """This is not among the sanitized tests, because Python cannot load a library that was built with ASan."""

    def test_error_names_the_page(self):
        with self.serve_jobs():
            for arguments in "", "os.environ['ZKQ_URL']":
                program = "import os, zkq; zkq.Client(%s).run(['true'])" % arguments
                self.assertRegex(self.run_as("anna", program, program=PYTHON, code=1), "page /start .* curl")


@stories.direct
@stories.sanitized
class Withdrawal(SelfServiceCase):
    def withdraw(self, job, run, status=200, who="anna"):
        return self.ask(who, job_path(job, "runs", run, "withdraw"), {}, status)

    def await_state(self, run, *states):
        self.cluster.wait(lambda: self.ask("bob", "/v1/tasks/" + run)["state"] in states, DEADLINE_S, "its state")

    def test_only_unstarted_runs(self):
        with self.serve_jobs():
            wait = self.await_file("go")
            self.store(
                s_task={"parameters": {"N": {}}, "shell": wait},
                s_job={
                    "parameters": {"N": {}},
                    "stages": {"a": {"shell": wait}, "b": {"final": "true", "command": "true"}},
                },
                s_again={"command": "false", "retries": "1", "retry-delay": "1h"},
                s_between={"stages": {"a": {"command": "true"}, "b": {"after": "a", "command": "true", "cpus": "99"}}},
            )
            started = {}
            for job in "s-task", "s-job":
                started[job] = self.start_job("anna", job, N="1")
                self.await_state(started[job], "running")
                self.check_waiting_runs(job)
            self.assertEqual(self.ask("bob", "/v1/cluster.overview", {})["problems"], [])
            started["s-again"] = self.start_job("anna", "s-again")
            self.await_state(started["s-again"], "delayed")
            started["s-between"] = self.start_job("anna", "s-between")
            self.await_state(started["s-between"] + "_1", "done")

            for job, run in started.items():
                self.assertEqual(self.withdraw(job, run, 409).code, "NotWaiting")
            self.assertLessEqual(set(started.values()), {task["id"] for task in self.list_tasks(scope="live")})
            self.create_file("go")
            for job in "s-task", "s-job":
                self.assertEqual(self.cluster.result(started[job])["state"], "done")
                self.withdraw(job, started[job], 409)

    def check_waiting_runs(self, job):
        for change in [], ["hold"], ["update", "--start-at=2099-01-01"]:
            run = self.start_job("anna", job, N="2")
            if change:
                self.run_as("bob", *change, run)
            self.assertTrue(self.list_runs("anna", job)[run]["can_withdraw"])
            self.withdraw(job, run, 404, who="wide")
            earlier_lines = len(self.audit())
            self.assertTrue(self.withdraw(job, run)["withdrawn"])
            # An interrupted withdrawal must not leave the run with an earlier start time than the team has given it.
            methods = {line["method"] for line in self.audit()[earlier_lines:]}
            self.assertEqual("task.update" in methods, "update" not in change)
            shown = self.ask("anna", job_path(job, "runs", run))
            self.assertEqual((shown["state"], shown["withdrawn"]), ("cancelled", True))
            self.assertFalse([one for one in [shown.json, *shown.json.get("members", ())] if "started" in one])
            last = self.audit()[-1]
            self.assertEqual((last["user"], last["method"], last["changed"]), ("anna", "task.cancel", [{"id": run}]))

    def test_race_with_the_start(self):
        """The leader learns of a free worker and of a withdrawal at once, after zkq-web has seen the run waiting."""
        with self.serve_jobs() as cluster, concurrent.futures.ThreadPoolExecutor(1) as pool:
            shapes = {"s_task": {"command": "sleep 0.2"}, "s_job": {"array": "1-2", "command": "sleep 0.2"}}
            self.store(**{name: {"overlap": "allow", **shape} for name, shape in shapes.items()})
            outcomes = []
            for job, is_late in itertools.product(("s-task", "s-job"), (False, True, True, True)):
                self.run_as("bob", "queue", "pause", "render")
                run = self.start_job("anna", job)
                self.await_state(run, "waiting")
                cluster.leader().suspend()
                if is_late:
                    self.run_as("bob", "queue", "resume", "render")
                withdrawal = pool.submit(self.withdraw, job, run, None)
                cluster.wait(
                    lambda: cluster.children(cluster.root + "/queues/render/requests"), DEADLINE_S, "a request"
                )
                cluster.leader().signal(signal.SIGCONT)
                outcomes.append((job, withdrawal.result().status))
                self.run_as("bob", "queue", "resume", "render")
                if outcomes[-1][1] != 200:
                    self.run_as("bob", "update", "--start-at=now", run, code=None)
                state = cluster.result(run, DEADLINE_S)["state"]
                attempts = [one["id"] for one in self.list_tasks(ids=[run], members=True) if "attempt" in one]
                expected = [(200, "cancelled", False)] + [(409, "done", True)] * is_late
                self.assertIn((outcomes[-1][1], state, bool(attempts)), expected, job)
            print("  outcomes: %s" % outcomes)

    def test_team_ends_the_delay(self):
        """The team removes the delay that zkq-web has just set, before zkq-web reads the run for the last time."""
        with self.serve_jobs() as cluster, proxy.Forwarder(cluster.ensemble.address) as forwarder:
            self.store(s_task={"shell": self.await_file("go"), "overlap": "allow"})
            self.web.terminate()
            self.web = self.start_web("--zk=" + forwarder.endpoint + cluster.ensemble.chroot)
            self.zkq("render", "queue", "pause", "render")
            waiting, started = (self.start_job("anna", "s-task") for _ in range(2))

            self.assertEqual(self.withdraw_without_delay(forwarder, waiting, starts=False), (503, "Overloaded"))
            self.assertEqual(self.withdraw_without_delay(forwarder, started, starts=True), (409, "NotWaiting"))
            self.create_file("go")
            self.assertEqual([cluster.result(run, DEADLINE_S)["state"] for run in (waiting, started)], ["done"] * 2)

    def withdraw_without_delay(self, forwarder, run, starts):
        earlier_lines = len(self.audit())

        def is_delayed(_):
            return any(line["method"] == "task.update" and "outcome" in line for line in self.audit()[earlier_lines:])

        def end_delay():
            self.zkq("render", "update", "--start-at=now", run)
            if starts:
                self.zkq("render", "queue", "resume", "render")
                self.cluster.wait(lambda: self.cluster.state(run) == "claimed", DEADLINE_S, "the run starts")

        interference = forwarder.hold(is_delayed, end_delay)
        response = self.withdraw("s-task", run, None)
        interference.result(DEADLINE_S)
        return response.status, response.json.get("error", {}).get("code")


@stories.direct
@stories.sanitized
class Attacks(SelfServiceCase):
    def refuse(self, who, path, body=None, **more):
        response = self.request(who, path, body, **more)
        self.assertIn(response.status, range(400, 500), (who, path, str(body)[:100], response.body))
        return response

    @stories.short
    def test_every_other_route_refuses(self):
        """The requests come from the tables of routes and methods, so those that are added later are covered."""
        with self.serve_jobs():
            run = self.finish_job("anna", "refund", **ORDER)
            self.set_users(anna="anna render/* never " + proof(self.tokens["anna"]), carol="carol render/* never proxy")
            by_token = self.ask(None, "/v1/session", {"key": self.tokens["anna"]})
            by_proxy = self.ask(None, "/v1/session", {"key": ""}, Zkq_Sign_In=self.tokens["proxy"] + " carol")
            requests, count = list_closed_requests(run), len(self.audit())
            self.assertGreater(len(requests), 150)
            for who, (verb, path) in itertools.product(("anna", by_token["token"], by_proxy["token"]), requests):
                response = self.request(who, path, None if verb == "GET" else {}, verb)
                if response.status == 404:  # the server offers this method to no one
                    self.assertEqual(self.request("ops", path, {}, verb).status, 404, path)
                else:
                    self.assertEqual((response.status, response["error"].get("self_service")), (403, True), path)
            self.assertEqual(len(self.audit()), count)

            for verb, path, fields in read_routes():
                self.assertEqual(".self_service = true" in fields, bool(re.match("/v1/start(/|$)", path)), path)
                if ".public = true" in fields and verb == "GET":
                    page = self.request("anna", re.sub(r"{\w+}", run, path), Accept="text/plain")
                    self.assertNotIn(b"ORDER=300001", page.body, path)
            self.check_key_of_another_queue(run)

    def check_key_of_another_queue(self, run):
        """The entry adds nothing to what the other key on the same line can do, and a key opens no self-service."""
        self.set_entries(plain="sales")
        for verb, path in list_closed_requests(run):
            if verb == "GET" and path != "/v1/events":
                self.assertEqual(self.request("mixed", path).status, self.request("plain", path).status, path)
        self.refuse("mixed", "/v1/tasks/" + run)
        self.refuse("mixed", "/v1/queues/render/tasks", {"argv": ["id"]})
        self.refuse("mixed", "/v1/schedule.run", {"queue": "render", "name": "refund", "env": ORDER})
        for verb, path, fields in read_routes():
            for who in "bob", "ops", "digest:" + self.secret("admin"), self.web.link_key, None:
                if ".self_service = true" in fields:
                    self.refuse(who, path.format(queue="render", name="refund", run=run), verb=verb)

    def test_requests(self):
        with self.serve_jobs():
            self.store(
                s_word={"parameters": {"W": {}}, "shell": "echo $W"},
                s_none={"command": "env"},
                s_text={"parameters": ANY_TEXT, "env": {"HIDDEN": SECRET}, "array": "1-2", "command": ["echo", "$T"]},
                s_timed={"at": "02:00", "command": "true"},
                private={"command": "true"},
            )
            self.replies.clear()
            self.check_values()
            self.check_members()
            self.check_jobs()
            self.check_entries()
            self.check_two_queues()
            self.assertEqual(self.list_tasks(), [])
            self.assertNotIn(SECRET, "".join(self.replies))

            text = "$HIDDEN $$ `id` %j"
            run = self.finish_job("anna", "s-text", T=text)
            self.assertEqual(self.output("anna", "s-text", run, "?member=1"), text + "\n")
            self.check_changing_definition()

    def check_values(self):
        for name in "LD_PRELOAD", "BASH_ENV", "PATH", "ZKQ_DATE", "DB_HOST", "order", "ORDER=1", "", "ORDER\0X":
            self.refuse("anna", job_path("refund"), {"env": {**ORDER, name: "x"}})
        self.refuse("anna", job_path("s-none"), {"env": {"BASH_ENV": "x"}})
        for value in "$(id)", "a b", "a;id", "-rf", "../x", "a/b", "*", "", "a'", "a[x]", "é":
            self.refuse("anna", job_path("s-word"), {"env": {"W": value}})
        texts = "{}", "{#}", "${zkq:HIDDEN}", "a\nb", "a\0b", "\x1b[2J", "x" * 1025, "x" * 900000
        for value in *texts, None, 1, ["a"], {"a": "b"}:
            self.refuse("anna", job_path("s-text"), {"env": {"T": value}})
        self.refuse("anna", job_path("refund"), {"env": {"ORDER": "300001\n"}})

    def check_members(self):
        """No member of schedule.run is passed on, other than those that the route declares."""
        path = job_path("refund")
        members = schema.schema_of("schedule.run", "request")["properties"]
        declared = {"env", "expected_values", "workers", "all_workers", "dry_run"}
        for name in {*members, "restricted", "by", "task"} - declared:
            self.assertIn("can have only", self.refuse("anna", path, {"env": ORDER, name: None})["error"]["message"])
        for name, value in ("workers", ["w1"]), ("workers", "w1"), ("all_workers", True), ("dry_run", "no"):
            self.refuse("anna", path, {"env": ORDER, name: value})
        self.refuse("anna", path, {"env": ORDER, "expected_values": {"ORDER": 1}})
        for body in b'{"env":{"ORDER":"300001","ORDER":"300002"}}', b"[]", b"{", {"env": ["ORDER=300001"]}:
            self.refuse("anna", path, body)
        self.assertEqual(self.refuse("anna", path, b"null")["error"], self.refuse("anna", path, b"{}")["error"])
        self.refuse("anna", path, {"env": ORDER}, Idempotency_Key="k")
        self.refuse("anna", path + "?name=private", {"env": ORDER})

    def check_jobs(self):
        longest = "s-" + "x" * 62
        self.store(refund2={"command": "true"}, **{longest: {"command": "true"}})
        self.ask("anna", job_path(longest))
        for job in longest + "x", "s-%2A":
            self.ask("anna", job_path(job), status=404)
        for job in (
            "private",
            "s-timed",
            "s-..%2Fprivate",
            "s-x%00",
            "%2A",
            "s-%2A",
            "../sales/refund",
            "refund2",
            "s-.",
        ):
            self.refuse("anna", job_path(job), {})
        self.refuse("wide", "/v1/start/sales/refund", {})
        self.run_as("bob", "cron", "pause", "s-timed")
        for body in None, {}, {"env": {"A": "1"}}:
            refusals = [self.refuse("anna", job_path(job), body) for job in ("s-timed", "s-missing", "private")]
            self.assertEqual({(one.status, one.body) for one in refusals}, {(404, refusals[0].body)})

    def check_entries(self):
        """An entry names a key file, so it must not reach the keys of the whole tree. An invalid line grants nothing."""
        invalid = (
            "admin/x read/* worker/x store/x render.read/x ../render/x render/ /x */x render/a*b render/a/b render/**"
        )
        for entry in invalid.split() + ["render/" + "x" * 65, "render/" + "x" * 2000, "q" * 33 + "/x", "-q/x", "_q/x"]:
            self.set_entries(anna="render/refund," + entry)
            self.ask("anna", "/v1/start", status=401)
        check = ["--check-config", "--users-file=" + self.users_file]
        self.assertIn("grants nothing", self.run_as("bob", *check, program=self.cluster.program("zkq-web"), code=None))
        self.set_entries(anna="render/refund,%s/x" % ("q" * 32))
        self.ask("anna", "/v1/start")
        self.set_entries(anna=",".join("render/%s%d*" % ("x" * 63, number) for number in range(7)) + ",render/refund")
        self.assertEqual([job["name"] for job in self.ask("anna", "/v1/start")["items"]], ["refund"])
        self.set_entries()
        self.run_as(
            "bob",
            *check,
            program=self.cluster.program("zkq-web"),
            ZKQ_URL="",
            ZKQ_ZK=self.cluster.environment["ZKQ_ZK"]
        )

    def check_two_queues(self):
        """The list is read with the access keys of both queues, but an entry covers only the jobs of its own."""
        for job in "refund", "report":
            self.run_as("both", "cron", "set", "-Q", "sales", job, "--at=never", "true")
        self.set_entries(anna="render/refund,sales/report")
        listed = [(job["queue"], job["name"]) for job in self.ask("anna", "/v1/start")["items"]]
        self.assertEqual(listed, [("render", "refund"), ("sales", "report")])
        self.ask("anna", "/v1/start/sales/refund", {}, 404)
        self.set_entries()

    def check_changing_definition(self):
        """Each run has the command of the definition whose rules its values have passed."""
        shapes = itertools.cycle(
            [
                {"parameters": [{"name": "V", "pattern": ".*"}], "task": {"argv": ["true"], "description": "safe"}},
                {"parameters": [{"name": "V", "choices": ["ok"]}], "task": {"argv": ["true"], "description": "strict"}},
                {"times": "@yearly", "task": {"argv": ["true"], "description": "timed"}},
            ]
        )
        stop = threading.Event()

        def change():
            while not stop.is_set():
                body = {"times": "@never", "overlap": "allow", "zone": "UTC", **next(shapes)}
                self.assertIn(self.request("bob", "/v1/queues/render/schedules/s-race", body, "PUT").status, (200, 201))

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            changes, accepted = pool.submit(change), 0
            try:
                while accepted < 10 and not changes.done():
                    accepted += self.request("anna", job_path("s-race"), {"env": {"V": "evil"}}).status == 201
            finally:
                stop.set()
            changes.result()
        self.assertEqual({task["description"] for task in self.list_tasks(schedule="s-race")}, {"safe"})

    def test_runs_of_others(self):
        with self.serve_jobs() as cluster:
            own = self.finish_job("anna", "refund", ORDER="300002")
            self.finish_job("anna@example.org", "refund", ORDER="300003", NOTE=SECRET)
            self.run_as("bob", "cron", "run", "-w", "refund", "-eORDER=300004", "-eNOTE=" + SECRET)
            self.leave_work_as_member()
            self.store(s_hook={"command": "false", "on-fail": "echo " + SECRET})
            failed = self.finish_job("anna", "s-hook")
            cluster.wait(lambda: any("hook_of" in task for task in self.list_tasks()), DEADLINE_S, "the hook has run")

            ids = [task["id"] for task in self.list_tasks()]
            names = [
                "refund",
                "refund@today",
                own[:-4],
                own + "%2Cx",
                own + "_0",
                own + "%5B*%5D",
                "render.0.",
                "render.",
            ]
            self.replies.clear()
            for job, expected in ("refund", [own]), ("s-hook", [failed]), ("s-former", []):
                self.assertEqual(list(self.list_runs("anna", job)), expected)
                for run in set(ids + names) - set(expected):
                    for parts, body in ((), None), (("output",), None), (("withdraw",), {}):
                        self.ask("anna", job_path(job, "runs", run, *parts), body, 404)
            self.assertEqual(len({reply for reply in self.replies if "zkq.error" in reply}), 1)
            self.assertNotIn(SECRET, "".join(self.replies))
            self.check_forged_result()
            self.check_concealed_error()

            session = self.ask(None, "/v1/session", {"key": self.tokens["anna"]})["token"]
            self.output(session, "refund", own)
            self.set_entries(anna="render/restart")
            for who in "anna", session:
                self.ask(who, job_path("refund", "runs", own, "output"), status=404)
                self.ask(who, job_path("refund"), {"env": ORDER}, 404)

    def leave_work_as_member(self):
        """The user was once a member of the team, and has set a schedule, run it, and forged a run of a stored job."""
        self.set_entries(anna="render")
        self.run_as("anna", "cron", "set", "s-former", "--every=1s", "--overlap=skip", "echo", SECRET)
        self.cluster.wait(lambda: self.list_tasks(schedule="s-former", states=["done"]), DEADLINE_S, "a regular run")
        self.run_as("anna", "cron", "set", "s-former", "--at=never")
        self.run_as("anna", "cron", "run", "-w", "s-former")
        self.hold_task("anna", schedule="refund", by="anna (self-service)")
        self.set_entries()

    def check_forged_result(self):
        """A worker can write a result for a task that is still live. That must not let the user withdraw the task."""
        self.run_as("bob", "queue", "pause", "render")
        run = self.start_job("wide", "refund", **ORDER)
        owner = {"person": "anna", "submitter": "anna (self-service)", "schedule": "refund"}
        result = {"v": 1, "id": run, "state": "failed", **owner}
        self.cluster.client.create(self.cluster.result_path(run), json.dumps(result).encode())
        self.refuse("anna", job_path("refund", "runs", run, "withdraw"), {})
        self.assertFalse([line for line in self.audit() if line["method"] in ("task.update", "task.cancel")])

    def check_concealed_error(self):
        """The message of an unexpected error is only in the log. Here, the job is too large for its queue."""
        self.store(s_large={"array": "1-37", "command": "true"})
        path = self.cluster.root + "/queues/render"
        self.cluster.client.set(path, json.dumps(dict(self.cluster.record(path), waiting_max=20)).encode())
        real = self.refuse("bob", "/v1/schedule.run", {"queue": "render", "name": "s-large"})["error"]
        shown = self.refuse("anna", job_path("s-large"), {})["error"]
        self.assertEqual((set(shown), shown["code"]), ({"code", "message"}, real["code"]))
        self.assertIn("ask the team", shown["message"])
        logged = "user anna: POST %s: %s: %s" % (job_path("s-large"), real["code"], real["message"])
        self.cluster.wait(lambda: logged in self.web.log(), DEADLINE_S, "the log has the reason")


@stories.direct
class Lists(SelfServiceCase):
    def begin(self, *keys, **options):
        return super().begin(*keys, own_server=True, **options)

    def test_lists_use_the_cache_and_show_a_new_run(self):
        results = 500
        with self.serve_jobs() as cluster:

            def count_requests():
                return int(re.search(r"Received: (\d+)", cluster.ensemble.servers[0].ask("srvr"))[1])

            tasks = self.ask("bob", "/v1/task.submit", {"queue": "render", "tasks": [{"noop": True}] * results})
            self.run_as("bob", "wait", *(task["id"] for task in tasks["items"]))
            self.list_runs("wide", "refund")
            before = count_requests()
            for _ in range(8):
                self.assertEqual(self.list_runs("wide", "refund"), {})
            self.assertLess(count_requests() - before, results)

            for order in range(400000, 400005):
                run = self.start_job("anna", "refund", ORDER=str(order))
                self.assertIn(run, self.list_runs("anna", "refund"))
                self.assertEqual(self.ask("anna", job_path("refund", "runs", run))["id"], run)
