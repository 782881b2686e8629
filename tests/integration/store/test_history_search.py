# SPDX-License-Identifier: Apache-2.0
"""Tests when clients search the history unasked, and what they say if they do not.

The tests stop the dispatcher and play its part, so that they need not wait for retention.
"""
import datetime
import json
import signal
import subprocess
import sys
import time
import unittest

from harness import historyfiles, manpages, plantedhistory, stories
from harness.httpclient import KEY, Events, Web, serve
from harness.plantedhistory import make_line
from store.test_history_read import DEADLINE_S, Case

HINT = "the history was left out"
LOSS = "is incomplete"
FAILED, DONE = "default.900.aaaaaaaaaaaa", "default.901.bbbbbbbbbbbb"
STARTED_S = time.time()


def day(days_ago):
    return time.strftime("%Y-%m-%d", time.gmtime(STARTED_S - days_ago * 86400))


class Search(Case):
    def write(self, name, **record):
        self.cluster.client.set(self.cluster.root + "/queues/default/" + name, json.dumps({"v": 1} | record).encode())

    def remove(self, *tasks):
        """Removes results as retention would. The horizon becomes the time of the last one."""
        historyfiles.run_pass(self.cluster)
        client, paths = self.cluster.client, list(map(self.cluster.result_path, tasks))
        self.write("done", horizon_ms=max(client.exists(path).ctime for path in paths))
        for path in paths:
            parent = path.rpartition("/")[0]
            for _ in range(2):
                client.set(parent, client.get(parent)[0] or b"")
            client.delete(path)

    def run_task(self, *arguments):
        return self.zkq("submit", "--wait", *arguments, code=None).stdout.strip()

    def plant_old_tasks(self):
        """Plants a failure of 40 days ago, and a success of 20 days ago. Returns the id of a task in ZooKeeper."""
        recent = self.run_task("--name=recent", "false")
        self.dispatcher.terminate()
        run = {"name": "old", "schedule": "nightly"}
        self.plant("900/%s.0" % day(40), make_line(FAILED, day(40), state="failed", exit=3, **run))
        self.plant("901/%s.0" % day(20), make_line(DONE, day(20), **run))
        self.write("cursors", history_gaps=[])
        historyfiles.set_horizon(self.cluster, day(7))
        historyfiles.run_pass(self.cluster)
        return recent

    def check(self, line, ids, message=None):
        """Checks the ids that a command lists, and that it prints either this message or none."""
        done = self.zkq(*line.split(), "--no-header", "--output=id")
        self.assertEqual(done.stdout.split(), ids, line)
        self.assertRegex(done.stderr, message or r"\A\Z", line)

    def test_lists(self):
        recent = self.plant_old_tasks()
        self.check("status --since=60d", [recent, DONE, FAILED])
        self.check("status --until=30d", [FAILED])
        self.check("results --schedule=nightly", [FAILED, DONE])
        self.check("status --since=60d --no-history", [recent])
        self.check("status --all", [recent], HINT)
        self.check("status --all --count=2", [recent], HINT)
        self.check("status --all --quiet", [recent])
        self.zkq("status", "--history", "--no-history", code=64)
        self.assertRegex(self.zkq("status", "--since=30d").stdout, "TRY +ENDED +TIME(?s:.*)%s 12:00:00" % day(20))
        self.assertRegex(self.zkq("status", "--since=1d").stdout, "TRY +AGE +TIME")

        self.zkq("wait", "--since=60d", "--until=1d", code=3)
        self.assertIn(HINT, self.zkq("wait", "--until=1d").stderr)
        self.assertIn(HINT, self.zkq("wait", "--schedule=nightly", code=125).stderr)
        for command in ["retry"], ["retry", "--dry-run"], ["retry", "--env=A=b"], ["dismiss", "--yes"]:
            self.assertEqual(self.zkq(*command, "--since=60d", "--name=old", code=1).stderr.count(HINT), 1, command)
        self.assertNotIn(HINT, self.zkq("retry", "--dry-run", recent).stderr)
        self.check_programs()
        self.check_without_store(recent)

    def check_programs(self):
        web = Web(self.cluster)
        self.assertTrue(web("GET", "/v1/tasks?scope=all")["history_omitted"])
        for method in "task.get", "failure.list":
            for days_ago in 60, 3:
                reply = web("POST", "/v1/" + method, {"since": day(days_ago) + "T00:00:00Z"})
                self.assertEqual("history_omitted" in reply.json, days_ago == 60)
                self.assertNotIn(FAILED.encode(), reply.body)
        for more in "", "history=False":
            done = subprocess.run(
                [sys.executable, "-c", "import zkq; zkq.Client().tasks(scope='all', %s)" % more],
                env=self.cluster.environment | manpages.python_environment(),
                capture_output=True,
                text=True,
                check=True,
            )
            self.assertEqual(HINT in done.stderr, not more)

    def check_without_store(self, recent):
        self.store.terminate()
        for line in "", "--since=3d", "recent", "--all --count=1", "--since=60d --count=1":
            self.check("status " + line, [recent])
        self.assertIn("older results that may match", self.zkq("status", "--since=60d", "--count=1").stdout)
        done = self.zkq("status", "--quiet", "--since=60d")
        self.assertIn(recent, done.stdout)
        self.assertRegex(done.stderr, "warning: .*cannot read the history")
        for line in "status --json", "status --output=id", "status --history", "results --csv", "logs":
            self.assertNotIn(recent, self.zkq(*line.split(), "--since=60d", code=69).stdout)
        self.zkq("wait", "--since=60d", "--until=1d", code=125)

        self.zkq("queue", "set", "default", "--replace")
        for line in "--since=60d", "--all":
            self.check("status " + line, [recent])

    def test_names(self):
        self.run_task("--name=backup", "false")
        self.run_task("--name=report", "true")
        later = [self.run_task("--name=" + name, "true") for name in ("backup", "report", "gone")]
        self.dispatcher.terminate()
        self.remove(*later)
        self.check("status backup report", later[:2])
        self.assertEqual(self.zkq("status", "--outcome", "--no-history", "backup").stdout, "failed\n")
        self.zkq("wait", "backup")
        self.assertIn("does not apply to the latest task", self.zkq("retry", "backup", code=65).stderr)
        for line in "submit --after=backup true", "submit --receive=report true":
            self.assertIn("only in the history", self.zkq(*line.split(), code=1).stderr, line)
        self.assertIn(HINT, self.zkq("status", "--outcome", "gone", code=1).stderr)
        self.assertEqual(self.zkq("status", "--outcome", "--history", "gone").stdout, "success\n")
        self.check("status --since=30d gone", later[2:])
        self.zkq("logs", "--since=30d", "gone")
        self.zkq("logs", "--since=30d", "--no-history", "gone", code=1)

        self.store.terminate()
        self.assertEqual(self.zkq("status", "--outcome", "backup", code=69).stdout, "")
        self.assertRegex(self.zkq("status", "backup").stderr, "warning: .*cannot read the history")
        self.assertIn("backup: give the id", self.zkq("retry", "backup", code=69).stderr)

    def test_retry_by_name_if_the_later_records_have_other_names(self):
        failed = self.run_task("--name=backup", "false")
        later = self.run_task("true")
        self.dispatcher.terminate()
        self.remove(later)
        done = self.zkq("retry", "--dry-run", "backup")
        self.assertIn(failed, done.stdout)
        self.assertNotIn(HINT, done.stderr)

    def test_schedule_without_runs(self):
        """The schedule has been removed and set again, so its table is empty."""
        self.zkq("cron", "set", "nightly", "--at=never", "true")
        self.plant_old_tasks()
        self.check("status nightly", [DONE])
        self.plant("902/%s.0" % day(50), make_line("default.902.cccccccccccc", day(50), name="x", schedule="older"))
        self.zkq("cron", "set", "older", "--at=never", "true")
        historyfiles.run_pass(self.cluster)
        self.assertRegex(self.zkq("status", "older", code=1).stderr, "last 30 days; add --history")
        for option in "--history", "--since=60d":
            self.check("status older " + option, ["default.902.cccccccccccc"])

    def test_names_in_other_queues(self):
        """Only the queue default has records."""
        self.zkq("queue", "create", "plain")
        self.zkq("queue", "create", "kept", "--keep-history=400d")
        self.cluster.worker("w2", queues="plain,kept")
        for queue in "plain", "kept":
            self.run_task("--queue=" + queue, "--name=in-" + queue, "true")
        for name in "load", "unused":
            self.zkq("cron", "set", name, "--queue=plain", "--at=02:30", "true")
            self.zkq("cron", "pause", name, "--queue=plain")
        self.zkq("cron", "run", "--wait", "--queue=plain", "load")
        self.cluster.wait(lambda: self.cluster.record("/zkq/queues/kept/done"), DEADLINE_S, "the first horizon")
        later = self.run_task("--name=in-plain", "true")
        self.dispatcher.terminate()
        statuses = {
            line: self.zkq(*line.split(), code=None).returncode
            for line in ("logs -Q plain --failed load", "logs unused")
        }
        self.remove(later)
        self.check("status in-plain", [later])
        self.assertIn("only in the history", self.zkq("submit", "--after=in-plain", "true", code=1).stderr)
        self.store.terminate()

        for line, status in statuses.items():
            self.zkq(*line.split(), code=status)
        self.assertEqual(self.zkq("status", "--outcome", "in-plain", code=69).stdout, "")
        self.assertEqual(self.zkq("status", "--outcome", "--no-history", "in-plain").stdout, "success\n")
        for command in ["status", "--outcome"], ["get"]:
            self.assertIn("add --no-history", self.zkq(*command, "in-kept", code=69).stderr)
        self.assertRegex(self.zkq("show", "in-kept", code=69).stderr, "add -Q .* --no-history")
        for option in "-Qkept", "--no-history":
            self.zkq("show", option, "in-kept")

    def test_ties_keep_their_order(self):
        segment = self.run_task("true").rpartition(".")[0]
        self.dispatcher.terminate()
        tasks = [segment + "." + letter * 12 for letter in "cadbe"]
        for task in tasks:
            result = {"v": 1, "id": task, "state": "done", "exit": 0, "at": day(1) + "T12:00:00Z"}
            self.cluster.client.create(self.cluster.result_path(task), json.dumps(result).encode())
        first = self.zkq("results", "--count=4", "--no-header", "--output=id").stdout.split()
        self.assertEqual(len(first), 4)
        for removed in tasks[3:], tasks[:3]:
            self.remove(*removed)
            self.check("results --count=4 --history", first)

    def test_runs(self):
        def run(name, days_ago=None):
            options = ["--date=" + day(days_ago)] if days_ago else []
            task = self.zkq("cron", "run", "--wait", *options, name).stdout.split()[0]
            rows = lambda: json.loads(self.zkq("cron", "show", "--json", name).stdout)["items"][0]["last"]
            self.cluster.wait(lambda: not any(row.get("live") for row in rows()), DEADLINE_S, "the outcome is noted")
            return task

        for name in "load", "mart", "fresh", "manual":
            self.zkq("cron", "set", name, "--at=02:30", "--tz=UTC", "true")
            self.zkq("cron", "pause", name)
        latest, only, backfill, fresh = run("load", 2), run("mart", 2), run("load", 5), run("fresh", 2)
        manual = run("manual")
        self.dispatcher.terminate()
        self.remove(latest, only)
        self.check("status -q load mart", [latest, only])
        self.check("status -q load@%s load@%s" % (day(2), day(5)), [latest, backfill])
        self.assertIn(HINT, self.zkq("retry", "load@" + day(2), code=1).stderr)

        self.store.terminate()
        self.check("status -q fresh manual load@" + day(5), [fresh, manual, backfill])
        self.zkq("status", "load@" + day(2), code=69)

    def test_show_fails_if_the_stages_need_the_store(self):
        job = self.run_task("--array=1-2", "true")
        self.dispatcher.terminate()
        self.remove(job + "_1")
        self.zkq("show", job)
        self.store.terminate()
        self.assertIn("cannot read the history", self.zkq("show", job, code=69).stderr)
        self.zkq("show", "--short", job)

    def test_losses(self):
        def note(first, last, **more):
            gap = {"until": day(last) + "T00:00:00Z"} | ({"from": day(first) + "T00:00:00Z"} if first else {})
            self.write("cursors", history_gaps=[gap | more])

        everything = [self.plant_old_tasks(), DONE, FAILED]
        note(None, 50)
        self.check("status --history", everything)
        note(500, 450, lost=True)
        self.check("status --history", everything)
        note(32, 30)
        self.check("status --history", everything, LOSS)
        note(32, 30, lost=True)
        self.check("status --since=60d", everything, LOSS)
        self.check("status --since=60d --quiet", everything)
        self.check("status --since=25d", everything[:2])
        self.check("status --history --count=2", everything[:2])
        self.check("status --until=35d", [FAILED])

    def test_lost_files_leave_the_horizon(self):
        def count_files():
            historyfiles.compare(self.cluster, self.store)
            return sum(historyfiles.record(self.cluster)["inventory"]["files"])

        recent = self.plant_old_tasks()
        self.cluster.wait(lambda: count_files() == 3, DEADLINE_S, "the files are counted")
        for name in historyfiles.names(self.cluster.objects):
            if day(20) not in name:
                self.cluster.objects.remove(name)
        historyfiles.compare(self.cluster, self.store)
        self.assertEqual(len(historyfiles.losses(self.cluster)), 2)
        self.check("status --since=60d", [recent, DONE], LOSS)
        self.check("status --since=60d --quiet", [recent, DONE])
        self.check("status --since=30d", [recent, DONE])
        self.store.terminate()
        self.check("status --since=1d", [recent])

    def test_restore_that_the_store_notices_raises_the_horizon(self):
        recent, newer = self.plant_old_tasks(), "default.902.cccccccccccc"
        self.plant("902/%s.0" % day(2), make_line(newer, day(2)))
        self.check("status --since=5d", [recent])
        # The store seems to have made comparisons that the tree does not know.
        self.cluster.objects.write(self.name_file("").replace("/history/", "/compared/1000"), b"")
        historyfiles.compare(self.cluster, self.store)
        self.check("status --since=5d", [recent, newer], LOSS)

    def test_each_state_is_found(self):
        states = "done", "failed", "timeout", "cancelled", "lost", "expired", "skipped"
        ids = {state: "default.900." + state.ljust(12, "0") for state in states}
        self.plant("900/%s.0" % day(20), *(make_line(ids[state], day(20), state=state) for state in states))
        for state in states:
            self.check("status --history --state=" + state, [ids[state]])

    def test_restore_before_the_history_is_no_loss(self):
        def note_restore():
            root, now = self.cluster.root, datetime.datetime.now(datetime.timezone.utc)
            record = self.cluster.record(root) | {"restored": now.isoformat(timespec="milliseconds")}
            self.cluster.client.set(root, json.dumps(record).encode())

        self.zkq("queue", "create", "late")
        self.dispatcher.terminate()
        note_restore()
        self.zkq("queue", "set", "late", "--keep-history=400d")
        historyfiles.run_pass(self.cluster, "late")
        self.assertNotIn(LOSS, self.zkq("status", "-Qlate", "--history").stderr)
        note_restore()
        self.assertIn(LOSS, self.zkq("status", "-Qlate", "--history").stderr)
        self.assertNotIn(LOSS, self.zkq("status", "-Qlate", "--until=1d").stderr)

    @stories.direct
    def test_import_and_reset_raise_the_horizon(self):
        self.cluster.wait(lambda: self.cluster.record("/zkq/queues/default/done"), DEADLINE_S, "the first horizon")
        early = self.run_task("true")
        self.zkq("admin", "export", "--file=export")
        late = self.run_task("true")
        historyfiles.run_pass(self.cluster)
        self.check("status --all", [late, early])
        self.store.terminate()
        self.zkq("admin", "reset-store")
        self.check("status --all", [late, early], HINT)

        self.zkq("admin", "import", "--file=export", "--root=/copy")
        self.cluster.root = "/copy"
        self.cluster.store("s2")
        self.check("status --root=/copy --since=1h", [late, early], LOSS)
        self.check("status --root=/copy " + late, [late])

    def test_record_in_a_segment_without_removals(self):
        """A restore leaves such records."""
        task = self.run_task("true").rpartition(".")[0] + ".aaaaaaaaaaaa"
        self.plant("%s/%s.0" % (task.split(".")[1], day(1)), make_line(task, day(1)))
        self.check("status " + task, [task])

    @stories.direct
    @stories.slow
    def test_wait_finds_a_displaced_result(self):
        """A client that has missed a result checks only once a minute whether the task still exists."""
        first, task = self.run_task("true"), self.client.submit("--hold", "true")
        command = self.client.command() + ["wait", "--json", "--queue=default"]
        with subprocess.Popen(command, env=self.cluster.environment, stdout=subprocess.PIPE, text=True) as waiter:
            try:
                self.assertIn(first, waiter.stdout.readline())
                stories.suspend(waiter.pid)
                self.zkq("release", task)
                self.zkq("wait", task)
                self.remove(task)
                waiter.send_signal(signal.SIGCONT)
                self.assertEqual(waiter.wait(DEADLINE_S), 0)
            finally:
                waiter.kill()

    def watch(self, web, request):
        """Returns a function that waits until the reply of task.list meets a condition."""
        events = Events(web, ("task.list", request))
        self.addCleanup(events.close)
        return lambda condition: events.until(lambda: any(map(condition, events.replies.values())))

    def test_watch_notices_a_removal(self):
        tasks = [self.run_task("true") for _ in range(2)]
        self.dispatcher.terminate()
        until = self.watch(Web(self.cluster), {"ids": tasks})
        until(lambda reply: len(reply["items"]) == 2)
        for index, task in enumerate(tasks):
            self.remove(task)
            until(lambda reply: reply["items"][index].get("from_history"))

    def test_watch_reads_each_file_once(self):
        def lists(*ids):
            return lambda reply: [item["id"] for item in reply["items"]] == list(ids)

        recent = self.plant_old_tasks()
        until = self.watch(Web(self.cluster), {"scope": "all", "auto_history": "optional"})
        until(lists(recent, DONE, FAILED))
        name = self.name_file("901/%s.0.jsonl.gz" % day(20))
        self.cluster.objects.write(name, bytes(len(self.cluster.objects.read(name))))

        # A new file is read, and the one that is now damaged is not.
        added = "default.902.cccccccccccc"
        self.plant("902/%s.0" % day(10), make_line(added, day(10)))
        historyfiles.run_pass(self.cluster)
        until(lists(recent, added, DONE, FAILED))

    def test_limited_search(self):
        self.plant_old_tasks()
        self.plant("902/%s.0" % day(30), *(make_line("default.902.%012d" % i, day(30)) for i in range(600)))
        # These stand for the records whose results are still in ZooKeeper.
        self.plant("903/%s.0" % day(2), *(make_line("default.903.%012d" % i, day(2)) for i in range(600)))
        request = {"scope": "all", "name": "*ld", "auto_history": "optional", "max_examined": 10}
        reply = Web(self.cluster)("POST", "/v1/task.list", request)
        self.assertEqual([item["id"] for item in reply["items"]], [DONE])
        self.assertEqual(reply["history_searched_since"][:10], day(29))


class Keys(unittest.TestCase):
    @stories.direct
    def test_sets_of_keys_share_no_downloads(self):
        def watch(token, count):
            """Another count makes another watch."""
            request = {"scope": "all", "auto_history": "optional", "count": count}
            events = Events(web, ("task.list", request), token=token)
            self.addCleanup(events.close)
            (reply,) = events.until(lambda: events.replies).replies.values()
            return [item["id"] for item in reply["items"]], "history_error" in reply

        with serve(workers=0) as (cluster, web):
            cluster.store(twin=False)
            cluster.leader().terminate()
            cluster.zkq("queue", "set", "default", "--keep-history=400d")
            plantedhistory.plant(cluster, "901/%s.0" % day(20), make_line(DONE, day(20)))
            historyfiles.set_horizon(cluster, day(7))
            historyfiles.run_pass(cluster)
            self.assertEqual(watch(KEY, 5), ([DONE], False))
            (name,) = historyfiles.names(cluster.objects)
            cluster.objects.write(name, bytes(len(cluster.objects.read(name))))
            self.assertEqual(watch(KEY, 6), ([DONE], False))
            self.assertEqual(watch(KEY + " digest:other:1", 5), ([], True))
