# SPDX-License-Identifier: Apache-2.0
"""Definitions without the mark of 2.0 in their lineage keep the defaults of 1.2, and all new ones get the present."""
import json
import unittest

from harness import stories, userdir
from harness.stories import Cluster

# Prints what each default does: the shell, the directory of a stage, and the wait for background processes.
PROBE = (
    'echo {a,b}; [ "$PWD" = "$WORK" ] && echo home || echo empty; '
    '{ sleep 1; echo waited >"$ZKQ_RESULT_FILE"; } & [ -z "${FAIL-}" ]'
)
PIPELINE = """
schedules:
  stages:
    at: '@yearly'
    kill-grace: 0s
    env: {WORK: '%s'}
    stages:
      one: {shell: %s}
      many: {array: 1-2, shell: %s}
"""
OLD, NEW = ("{a,b}", "home", False), ("a b", "empty", True)


def remove_marks(value):
    """Turns a record into the one that 1.2.0 stores."""
    for member in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        remove_marks(member)
    if isinstance(value, dict):
        value.pop("reports_overlap", None)
        if value.get("lineage") == {"defaults": 2}:
            del value["lineage"]
    return value


def observe(client, task):
    """Returns the set of the behaviors of a task, or of the members of a job."""
    client.zkq("wait", task, code=None)
    results = [json.loads(line) for line in client.zkq("results", "--json", task, code=None).stdout.splitlines()]
    return {(*result["tail"].splitlines(), "result" in result) for result in results}


def run(client, name, *options):
    return observe(client, client.zkq("cron", "run", name, *options).stdout.strip())


def define_schedules(client, work_dir):
    """Returns the names of schedules of each kind, with their old and new behavior."""
    client.write("all.yaml", PIPELINE % (work_dir, json.dumps(PROBE), json.dumps(PROBE)))
    client.zkq("cron", "apply", "all.yaml")
    common = ["--kill-grace=0", "-eWORK=" + work_dir, "--shell", PROBE]
    client.zkq("cron", "set", "single", "--at=@yearly", *common)
    client.zkq("cron", "set", "everywhere", "--at=never", "--all-workers", *common)
    return {
        "stages": (OLD, NEW),
        "single": (OLD, ("a b", "home", True)),
        "everywhere": (OLD, ("a b", "home", False)),
    }


def check_old_schedules(test, client, schedules):
    """Edits, exports and applies schedules that 1.2.0 has stored, with the present client."""

    def check_all(version):
        for name, behaviors in schedules.items():
            options = ["--all-workers", "--again"] if name == "everywhere" else []
            test.assertEqual(run(client, name, *options), {behaviors[version]}, name)

    check_all(0)
    for name in schedules:
        reply = json.loads(client.zkq("cron", "set", "--json", name, "--nice=1").stdout)
        test.assertEqual((reply["changes"], reply["removed_fields"]), (["nice"], []), name)
    check_all(0)

    client.zkq("cron", "export", "export.yaml")
    for text, count in ("orphans: kill", 4), ("#!/bin/sh", 4), ("overlap: skip", 3), ("chdir: ", 2):
        test.assertEqual(client.read("export.yaml").count(text), count, text)
    differences = client.zkq("cron", "apply", "--dry-run", "all.yaml", code=1).stdout
    for field in "overlap", "stages.one.orphans", "stages.one.chdir", "stages.many.shell":
        test.assertIn(field, differences)

    for name in schedules:
        client.zkq("cron", "remove", name)
    client.zkq("cron", "apply", "export.yaml")
    check_all(0)
    client.zkq("cron", "apply", "all.yaml")
    test.assertEqual(run(client, "stages"), {NEW})


class OldDefaults(unittest.TestCase):
    def start(self, cluster):
        cluster.dispatcher("d1")
        self.work_dir = cluster.worker("w1", 4).work_dir
        cluster.ready(1)
        return userdir.Client(cluster, "user")

    def age(self, cluster, name):
        path = cluster.root + "/queues/default/schedules/" + name
        cluster.client.set(path, json.dumps(remove_marks(cluster.record(path))).encode())

    @stories.direct
    def test_schedules(self):
        with Cluster() as cluster:
            client = self.start(cluster)
            schedules = define_schedules(client, self.work_dir)
            for name in schedules:
                self.age(cluster, name)
            check_old_schedules(self, client, schedules)

    @stories.direct
    def test_change_that_reads_the_files_again(self):
        with Cluster() as cluster:
            client = self.start(cluster)
            client.write("stages.yaml", "stages: {one: {shell: %s}}\n" % json.dumps(PROBE))
            client.write("work.env", "WORK=%s\n" % self.work_dir)
            client.zkq("cron", "set", "job", "--at=never", "--kill-grace=0", "--file=stages.yaml")
            self.age(cluster, "job")
            client.zkq("cron", "set", "job", "--env-file=work.env")
            self.assertEqual(run(client, "job"), {OLD})
            client.zkq("cron", "set", "job", "--file=stages.yaml")
            self.assertEqual(run(client, "job", "--again"), {NEW})

    @stories.direct
    def test_retries(self):
        with Cluster() as cluster:
            client = self.start(cluster)
            schedules = define_schedules(client, self.work_dir)
            for name in "single", "stages":
                old, new = schedules[name]
                self.age(cluster, name)
                self.assertEqual(run(client, name, "-eFAIL=1"), {old})
                task = json.loads(client.zkq("show", "--json", "last").stdout)["items"][0]["id"]

                def retry(*options):
                    nonlocal task
                    task = client.zkq("retry", *options, task).stdout.strip()
                    return observe(client, task)

                self.assertEqual(retry(), {old})
                self.assertEqual(retry("--reread"), {old})
                self.assertEqual(retry("--nice=2"), {old})
                self.assertEqual(retry("--shell", PROBE), {(new[0], *old[1:])})
                define_schedules(client, self.work_dir)
                self.assertEqual(retry("--reread", "-eFAIL="), {new})

    @stories.direct
    def test_new_tasks(self):
        task = {"shell": PROBE, "kill_grace": 0, "env": {"WORK": ""}}
        with Cluster() as cluster:
            client = self.start(cluster)
            for name, extra in ("plain", {}), ("with-lineage", {"lineage": {"origin": False}}):
                text = json.dumps({"name": name, **task, **extra})
                cluster.client.create(cluster.root + "/queues/default/inbox/t-", text.encode(), sequence=True)
            tasks = cluster.submit_many([task])
            cluster.wait_ended(3, 60)
            for name in "plain", "with-lineage", *tasks:
                self.assertEqual(observe(client, name), {NEW}, name)

    @stories.direct
    def test_values_that_a_run_may_have_inherited(self):
        with Cluster() as cluster:
            client = self.start(cluster)
            options = ["--at=never", "--chdir=/", "-ePATH=/usr/bin:/bin", "-eTOKEN=t0ken", "false"]
            for name, is_old in ("old", True), ("new", False):
                client.zkq("cron", "set", name, *options)
                if is_old:
                    self.age(cluster, name)
                task = client.zkq("cron", "run", "--wait", name, code=1).stdout.strip()
                shown = client.zkq("show", task).stdout
                self.assertEqual(("TOKEN" in shown, "t0ken" in shown), (True, not is_old), name)
