# SPDX-License-Identifier: Apache-2.0
"""What the features and repairs of later versions do while some programs are still of 1.0.0."""
import json
import os
import unittest

from console import test_submit
from harness import stories
from harness.browser import Browser
from versions import mixed
from versions.mixed import NEW, V1_0


def list_findings(client):
    return {item["code"] for item in json.loads(client.zkq("doctor", "--json", code=None).stdout)["items"]}


class Features(unittest.TestCase):
    def test_new_option_names_the_upgrade(self):
        with mixed.Cluster(V1_0) as cluster:
            cluster.start_all()
            client = mixed.Client(cluster, "user", NEW, by_url=True)
            before = cluster.record(stories.QUEUE)
            done = client.zkq("queue", "set", "--weight=2", "--max-priority=5", "default", code=64)
            self.assertIn("too old for the parameter 'max_priority'; upgrade zkq-web", done.stderr)
            self.assertEqual(cluster.record(stories.QUEUE), before)
            self.assertEqual(cluster.unexpected_refusals(), {("queue.set", "max_priority")})

    def test_usage(self):
        """Whatever version 1.0 has recorded is stated as such, and both versions read the other's records."""
        with mixed.Cluster(V1_0) as cluster:
            cluster.dispatcher("d1")
            cluster.worker("old")
            cluster.start_web()
            cluster.version = NEW
            cluster.worker("new")
            cluster.ready(2)
            new, old = (mixed.Client(cluster, name, version, False) for name, version in (("new", NEW), ("old", V1_0)))
            ledger = stories.Ledger(cluster.folder)
            script = "echo $ZKQ_ID $ZKQ_WORKER >> %s; [ $ZKQ_ATTEMPT = %%d ] || sleep 600" % ledger.path

            for route in ["old"], ["new"], ["old", "new"], ["new", "old"], ["new", "old", "new"]:
                task = new.submit("--hold", "--name=" + "-".join(route), "--cpus=2", "--shell", script % len(route))
                for step, worker in enumerate(route):
                    new.zkq("migrate", "--to=" + worker, task)
                    if step == 0:
                        new.zkq("release", task)
                    cluster.wait(
                        lambda: sum(line[0] == task for line in ledger.lines()) > step, mixed.DEADLINE_S, "an attempt"
                    )
                old.zkq("wait", task)

            groups = json.loads(new.zkq("usage", "--by=name", "--json").stdout)["groups"]
            self.assertEqual(
                {group["key"]: (group["old_results"], group["unknown_attempts"]) for group in groups},
                {
                    "old": (1, 0),
                    "new": (0, 0),
                    "old-new": (0, 1),
                    "new-old": (1, 0),
                    "new-old-new": (0, 2),
                },
            )
            self.assertIn("2 old results: written by version 1.0", new.zkq("usage").stderr)
            done = mixed.Client(cluster, "remote", NEW, by_url=True).zkq("usage", code=78)
            self.assertRegex(done.stderr, "if zkq-web is older than version .*, upgrade it")

    def test_max_priority(self):
        """An old client keeps the limit, an old standby is reported, and an old worker obeys a new leader."""
        with mixed.Cluster(NEW) as cluster:
            cluster.dispatcher("leader")
            cluster.ready(0)
            cluster.version = V1_0
            standby = cluster.dispatcher("standby")
            cluster.wait(lambda: len(cluster.candidates()) == 2, mixed.DEADLINE_S, "the standby is there")
            new, old = (mixed.Client(cluster, name, version, False) for name, version in (("new", NEW), ("old", V1_0)))
            new.zkq("queue", "create", "--max-priority=4", "limited")
            old.zkq("queue", "set", "--weight=2", "limited")
            self.assertIn("MaxPriorityIgnored", list_findings(new))
            standby.terminate()
            self.assertNotIn("MaxPriorityIgnored", list_findings(new))

            # Tasks that state their memory are not prefetched, so only the leader decides their order.
            ledger = stories.Ledger(cluster.folder)
            tasks = [
                old.submit("-Q", queue, "-p", priority, "--mem=64M", "--shell", "echo %s >> %s" % (queue, ledger.path))
                for queue, priority in (("limited", "9"), ("default", "5"))
            ]
            cluster.worker("w1", 1, queues="default,limited")
            old.zkq("wait", *tasks)
            self.assertEqual(ledger.lines(), [["default"], ["limited"]])

    def test_shares_are_shown_to_both_clients(self):
        """No client or standby fails on what the other version's leader or server reports while two queues compete."""
        for server_version, client_version in (V1_0, NEW), (NEW, V1_0):
            with self.subTest(server=server_version), mixed.Cluster(server_version) as cluster:
                leader = cluster.dispatcher("d1")
                cluster.worker("w1", queues="default,other")
                cluster.ready(1)
                cluster.start_web()
                cluster.version = client_version
                cluster.dispatcher("d2")
                cluster.zkq("queue", "create", "other")
                jobs = [cluster.submit("-Q", queue, "--array=1-4", "sleep", "600")[0] for queue in ("default", "other")]
                cluster.wait(lambda: len(cluster.claims()) == 2, mixed.DEADLINE_S, "the worker is full")
                for name, by_url in ("direct", False), ("remote", True):
                    client = mixed.Client(cluster, name, client_version, by_url)
                    self.assertIn("other", client.zkq("queue", "list").stdout)
                    self.assertIn("Shares", client.zkq("explain", jobs[1] + "[4]").stdout)
                    client.zkq("status")
                self.assertEqual(cluster.unexpected_refusals(), set())
                leader.terminate()
                client.zkq("cancel", "--yes", *jobs)

    def test_apply_refuses_the_submission_of_an_old_client(self):
        """The notes of 1.0.0 lack the exclusions, so applying could overwrite an excluded file."""
        with mixed.Cluster(V1_0) as cluster:
            cluster.start_all()
            client = mixed.Client(cluster, "user", V1_0, by_url=False)
            task = client.submit("--wait", "--return=out", "touch", "out")
            client.build = mixed.build_of(NEW)
            self.assertIn("zkq 1.0 leave none", client.zkq("get", "--apply", task, code=1).stderr)
            self.assertFalse(os.path.exists(client.path("out")))

    def test_cron_apply_refuses_before_its_first_change(self):
        with mixed.Cluster(V1_0) as cluster:
            cluster.start_all()
            client = mixed.Client(cluster, "user", NEW, by_url=True)
            top = {"queue": "default", "tz": "UTC", "shell": "true"}
            report = {"at": "0 2 1 1 *", "follows": "load"}
            client.write("s.yaml", json.dumps({**top, "schedules": {"load": {"at": "0 1 1 1 *"}, "report": report}}))
            client.zkq("cron", "apply", "s.yaml")
            before = client.zkq("cron", "export").stdout
            client.write("s.yaml", json.dumps({**top, "schedules": {"first": {"at": "@yearly"}, "report": report}}))
            self.assertIn("report follows load", client.zkq("cron", "apply", "--prune", "s.yaml", code=65).stderr)
            self.assertEqual(client.zkq("cron", "export").stdout, before)
            self.assertIn("report follows load", client.zkq("cron", "remove", "load").stderr)

    def test_run_continues_without_the_problems_of_the_store(self):
        with mixed.Cluster(V1_0) as cluster:
            cluster.start_all()
            client = mixed.Client(cluster, "user", NEW, by_url=True)
            script = "until [ -e %s ]; do sleep 0.1; done; echo text > out" % client.path("go")
            with client.start("run", "--return=out", "--shell", script) as process:
                try:
                    cluster.wait(lambda: ("store.problems", None) in cluster.recorder.refusals, 60, "the query fails")
                finally:
                    client.write("go", "")
                self.assertEqual(process.wait(mixed.DEADLINE_S), 0)
            self.assertEqual(client.read("out"), "text\n")

    def test_sigkill_ends_a_stopping_task_on_an_old_worker(self):
        with mixed.Cluster(NEW) as cluster:
            cluster.dispatcher("d1")
            cluster.version = V1_0
            worker = cluster.worker("w1")
            cluster.ready(1)
            client = mixed.Client(cluster, "user", NEW, by_url=False)
            script = "trap '' TERM; touch %s; exec sleep 600" % client.path("started")
            task = client.submit("--kill-grace=1h", "sh", "-c", script)
            cluster.wait(lambda: os.path.exists(client.path("started")), mixed.DEADLINE_S, "the task runs")
            client.zkq("cancel", "--no-wait", task)
            cluster.wait(lambda: "stopping it" in worker.log(), mixed.DEADLINE_S, "the task is being stopped")
            client.zkq("cancel", "--timeout=60s", "--signal=KILL", task)
            self.assertEqual(cluster.result(task)["state"], "cancelled")

    def test_show_without_the_figures_of_a_process(self):
        """An old worker or an old zkq-web leaves dashes, and causes no error. An old client is not affected."""
        for worker_version, web_version in (V1_0, NEW), (NEW, V1_0):
            with self.subTest(worker=worker_version), mixed.Cluster(worker_version) as cluster:
                cluster.dispatcher("d1")
                cluster.worker("w1")
                cluster.ready(1)
                cluster.version = web_version
                cluster.start_web()
                direct, remote, old = (
                    mixed.Client(cluster, *arguments)
                    for arguments in (("direct", NEW, False), ("remote", NEW, True), ("old", V1_0, True))
                )
                tasks = [direct.submit("sleep", "600") for _ in range(2)]
                cluster.wait(lambda: all("process" in direct.show(task) for task in tasks), 60, "the tasks run")
                done = remote.zkq("show", *tasks)
                self.assertEqual((done.stdout.count("Process   pid -  cpu -  memory -\n"), done.stderr), (2, ""))
                self.assertEqual(remote.show(tasks[0])["process"], {})
                if worker_version == NEW:
                    cluster.wait(lambda: "pid" in direct.show(tasks[0])["process"], 60, "the worker responds")
                else:
                    self.assertEqual(direct.show(tasks[0])["process"], {})
                self.assertEqual(old.show(tasks[0])["state"], "running")
                self.assertEqual(cluster.recorder.refusals, {("task.measure", None)} if web_version == V1_0 else set())

    def test_console_with_old_daemons(self):
        """The console of a new zkq-web submits to an old cluster, and shows dashes for the process."""
        with mixed.Cluster(V1_0) as cluster, Browser() as page:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            cluster.version = NEW
            cluster.start_web()
            page.sign_in(cluster.url)
            test_submit.submit(page, shell="sleep 600", time_limit="1h")
            page.wait_for_text("Running", "Process ID")
            page.wait(lambda: test_submit.count_calls(page, "task.measure"), "the worker has been asked")
            self.assertEqual(test_submit.read_figures(page), ["–"] * 3)
            self.assertEqual(page.texts(".notice, .outcomes div"), [])

    def test_submission_in_several_transactions(self):
        """Each transaction now checks a znode of the previous one, which old daemons must not mind."""
        with mixed.Cluster(V1_0) as cluster:
            cluster.start_all()
            client = mixed.Client(cluster, "user", NEW, by_url=False)
            ids = client.zkq("submit", "--stream=-", text='{"noop":true}\n' * 1000).stdout.split()
            cluster.wait_ended(1000, mixed.DEADLINE_S)
            cluster.judge(ids, {"done"})

    def test_old_leader_ends_back_pressure(self):
        """A leader can be lost while a queue is throttled. An old successor runs the tasks, and removes the mark."""
        with mixed.Cluster(V1_0) as cluster:
            first = cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            first.terminate()
            path = stories.ROOT + "/queues"
            usage = {"queue": "default", "throttled": True}
            budget = {"v": 1, "tree_memory": 64 << 20, "used": 72 << 20, "queue_count": 1, "queues": [usage]}
            cluster.client.set(path, json.dumps(budget).encode())
            client = mixed.Client(cluster, "user", NEW, by_url=False)
            task = client.submit("true")
            cluster.dispatcher("d2")
            client.zkq("wait", task)
            cluster.wait(lambda: "throttled" not in str(cluster.record(path)), mixed.DEADLINE_S, "the mark is gone")
