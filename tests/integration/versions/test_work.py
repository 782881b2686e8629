# SPDX-License-Identifier: Apache-2.0
"""Ordinary work gives the right results when the client and the servers have different versions."""
import datetime
import json
import os
import unittest

from harness import SOURCE, stories
from stored import test_old_defaults as old_defaults
from versions import mixed
from versions.mixed import NEW, OLD

# Larger than what fits into a task's znode, so that the file goes through the store.
LARGE_FILE_BYTES = 300000

PIPELINE = """
name: sums
stages:
  split:
    send: numbers
    shell: head -n 2 numbers > a; tail -n 2 numbers > b
    return: [a, b]
  add:
    receive: split
    items: [a, b]
    command: ./add.sh {}
    return: '{}.sum'
  report:
    receive: add
    shell: cat a.sum b.sum > report
    return: report
"""
ADD_SCRIPT = """#!/bin/sh -e
test "$1" != %s
awk '{ sum += $1 } END { print sum }' "$1" > "$1.sum"
"""

SCHEDULES = """
queue: default
tz: UTC
schedules:
  %(name)s-load: {at: '0 1 1 1 *', shell: 'echo load $ZKQ_DATE >> %(ledger)s'}
  %(name)s-report: {at: '0 2 1 1 *', follows: %(name)s-load, shell: 'echo report $ZKQ_DATE >> %(ledger)s'}
"""

STORED_JOB = """
queue: default
schedules:
  %(name)s: {at: never, parameters: {ORDER: {pattern: '[0-9]+'}}, shell: 'test -e %(flag)s && echo order $ORDER'}
"""

PYTHON_PROGRAM = """
import os, zkq

with zkq.Client(os.environ.get("ZKQ_URL")) as client:
    data = os.urandom(300000)
    task = client.run("cp in out; echo copied", shell=True, files={"in": data}, returns=["out"], check=True)
    assert (task.output(), task.files()) == (b"copied\\n", {"out": data})
    task.download("downloaded")
    assert open("downloaded/out", "rb").read() == data

    job = client.map(["test", "{}", "=", "a"], ["a", "b"]).wait()
    assert job.state == "failed" and job.retry().wait().state == "failed"
    held = client.submit(["true"], hold=True, name="held")
    assert held.id in [task.id for task in client.tasks(name="held")]
    held.cancel()
    assert held.wait().state == "cancelled"

    schedule = client.set_schedule("python", "@yearly", ["true"], zone="UTC")
    assert schedule.run().wait().state == "done"
    schedule.pause()
    schedule.resume()
    schedule.remove()

    with zkq.Executor(client=client) as executor:
        assert list(executor.map(lambda number: number * number, range(20))) == [n * n for n in range(20)]
"""

C_PROGRAM = r"""
#include <stdio.h>
#include <zkq.h>

int
main(void)
{
	const char *argv[] = { "sh", "-c", "exit 3", NULL };
	struct zkq_task task = { .argv = argv };
	struct zkq_info *info = NULL;
	struct zkq *zkq;
	char id[ZKQ_ID_SIZE];

	if (zkq_open(NULL, &zkq) || zkq_submit(zkq, &task, id) || zkq_wait(zkq, id, 0, &info)) {
		fprintf(stderr, "%s\n", zkq_last_error());
		return 1;
	}
	printf("%s %d\n", info->state, info->exit_code);
	zkq_close(zkq);
	return 0;
}
"""


def python_variables(package_version, library_version):
    return {
        "PYTHONPATH": mixed.build_of(package_version) + "/python",
        "ZKQ_LIBRARY": mixed.build_of(library_version) + "/.libs/libzkq.so",
    }


def compile_program(client, header_version):
    """Builds C_PROGRAM with the header and the library of a version."""
    build = mixed.build_of(header_version)
    source = SOURCE if header_version == NEW else os.path.dirname(build)
    client.write("program.c", C_PROGRAM)
    client.run("cc", "-I", source + "/include", "program.c", "-L", build + "/.libs", "-lzkq", "-o", "program")


PATCHED = """stages:
  patch: {send: conf, return: conf, shell: echo release >conf, write-back: false}
  build: {receive: patch, shell: cat conf}
"""

WHOLE_DIRECTORY = """send: .
stages:
  generate: {return: [replaced, added], shell: echo new | tee replaced >added}
  check: {after: generate, shell: 'true'}
  show: {after: check, shell: cat replaced added kept}
"""

RELEASE = """send: VERSION
stages:
  bump: {return: VERSION, shell: echo 1.1 >VERSION}
  package: {after: bump, shell: cat VERSION}
  publish: {after: package, shell: 'false'}
"""


class Work(unittest.TestCase):
    def check_files(self, client):
        data = os.urandom(LARGE_FILE_BYTES)
        client.write("data/old", data)
        done = client.zkq("run", "--send=data", "--return=data", "--shell", "mv data/old data/new; echo moved")
        self.assertEqual((done.stdout, os.listdir(client.path("data"))), ("moved\n", ["new"]))
        client.zkq("get", "--directory=copy", "last")
        for path in "data/new", "copy/data/new":
            with open(client.path(path), "rb") as file:
                self.assertEqual(file.read(), data)
        self.assertEqual(client.zkq("logs", "last").stdout, "moved\n")

    def check_apply(self, client):
        client.write("in/1", os.urandom(LARGE_FILE_BYTES))
        client.write("in/2", "small")
        client.submit("--wait", "--array=1-2", "--send=in/{}", "--return=in", "mv", "in/{}", "in/{}.done")
        client.zkq("get", "--apply", "last")
        self.assertEqual(sorted(os.listdir(client.path("in"))), ["1.done", "2.done"])

    def check_stage_without_write_back(self, client):
        """The daemons need not know the field."""
        name = os.path.basename(client.directory) + "-patched"
        client.write("conf", "debug")
        client.write("patched.yaml", PATCHED)
        client.zkq("cron", "set", name, "--at=@yearly", "patched.yaml")
        for command in ["run", "patched.yaml"], ["cron", "run", "--follow", name]:
            self.assertEqual(client.zkq(*command).stdout, "release\n")
            client.zkq("get", "--apply", "last")
        self.assertEqual(client.read("conf"), "debug")

    def check_whole_directory(self, client):
        """A stage that is sent "." gets the earlier results in place of the local files."""
        client.write("replaced", "old\n")
        client.write("kept", "local\n")
        client.write("whole.yaml", WHOLE_DIRECTORY)
        self.assertEqual(client.zkq("run", "whole.yaml").stdout, "new\nnew\nlocal\n")
        self.assertEqual((client.read("replaced"), client.read("added")), ("new\n", "new\n"))

    def check_corrected_pipeline(self, client, retry_version):
        client.write("numbers", "1\n2\n3\n4\n")
        client.write("sums.yaml", PIPELINE)
        client.write("add.sh", ADD_SCRIPT % "b")
        os.chmod(client.path("add.sh"), 0o755)
        client.zkq("run", "sums.yaml", code=1)
        client.write("add.sh", ADD_SCRIPT % "none")
        client.build = mixed.build_of(retry_version)
        client.zkq("retry", "--reread", "--keep-results", "--follow", "last")
        self.assertEqual(client.read("report"), "3\n7\n")

    def check_schedules(self, client):
        name = os.path.basename(client.directory)
        ledger = stories.Ledger(client.directory)
        client.write("schedules.yaml", SCHEDULES % {"name": name, "ledger": ledger.path})
        client.zkq("cron", "apply", "--dry-run", "--prune", "schedules.yaml", code=1)  # it has differences
        client.zkq("cron", "apply", "--prune", "schedules.yaml")
        # The last New Year's Day that is over: a follower cannot use runs that are much more than a year old.
        date = "%d-01-01" % (datetime.date.today() - datetime.timedelta(days=2)).year
        for schedule in "-load", "-report":
            client.zkq("cron", "run", name + schedule, "--date=" + date, "--wait")
        self.assertEqual([line for line in ledger.lines() if date in line], [["load", date], ["report", date]])
        for schedule in "-load", "-report":
            client.zkq("cron", "remove", name + schedule)

    def check_stored_job(self, client):
        """A leader skips the runs of a client that has not marked them as checked."""
        name = os.path.basename(client.directory) + "-stored"
        client.write("stored.yaml", STORED_JOB % {"name": name, "flag": client.path("flag")})
        client.zkq("cron", "apply", "stored.yaml")
        client.zkq("cron", "run", name, "--wait", "--env=ORDER=7", code=1)
        client.write("flag", "")
        self.assertEqual(client.zkq("retry", "--follow", "last").stdout, "order 7\n")
        client.zkq("cron", "remove", name)

    def check_watch(self, client):
        task = client.submit("--hold", "true")
        with client.start("status", "--watch", "--json", task) as process:
            try:
                self.assertEqual(json.loads(process.stdout.readline())["items"][0]["state"], "held")
            finally:
                process.terminate()
        client.zkq("explain", task)
        client.zkq("release", task)
        client.zkq("wait", task)

    def check_programs(self, client, header_version, library_version):
        """The Python package and a C program of header_version use the library of library_version."""
        client.write("program.py", PYTHON_PROGRAM)
        client.run("/usr/bin/python3", "program.py", **python_variables(header_version, library_version))
        compile_program(client, header_version)
        libraries = mixed.build_of(library_version) + "/.libs"
        self.assertEqual(client.run("./program", LD_LIBRARY_PATH=libraries), "failed 3\n")

    def check_work(self, client_version, server_version):
        with mixed.Cluster(server_version) as cluster:
            cluster.start_all()
            for name, by_url in ("direct", False), ("remote", True):
                client = mixed.Client(cluster, name, client_version, by_url)
                self.check_files(client)
                self.check_apply(client)
                if client_version == NEW and not by_url:
                    self.check_stage_without_write_back(client)
                    self.check_whole_directory(mixed.Client(cluster, "whole", NEW, by_url))
                self.check_corrected_pipeline(client, retry_version=client_version)
                self.check_schedules(client)
                self.check_stored_job(client)
                self.check_watch(client)
                self.check_programs(client, client_version, client_version)
            self.assertEqual(cluster.refusals(), set())
            cluster.judge()

    def test_new_client_with_old_servers(self):
        self.check_work(NEW, OLD)

    def test_old_client_with_new_servers(self):
        self.check_work(OLD, NEW)

    def test_old_programs_with_new_library(self):
        with mixed.Cluster(OLD) as cluster:
            cluster.start_all()
            self.check_programs(mixed.Client(cluster, "user", OLD, by_url=False), OLD, NEW)

    def test_added_sources_do_not_change_a_definition(self):
        """Only the new version lets "package" receive from "bump"."""
        with mixed.Cluster(NEW) as cluster:
            cluster.start_all()
            client = mixed.Client(cluster, "user", OLD, by_url=False)
            client.write("VERSION", "1.0")
            client.write("p.yaml", RELEASE)
            job = client.zkq("submit", "--wait", "--idempotency-key=release", "p.yaml", code=1).stdout
            client.build = mixed.build_of(NEW)
            self.assertEqual(client.zkq("submit", "--idempotency-key=release", "p.yaml").stdout, job)
            client.zkq("retry", "--dry-run", "--reread", job.strip())

    def test_stored_schedules_keep_their_defaults(self):
        """Under a new leader, they run as before on a worker of either version."""
        with mixed.Cluster(NEW) as cluster:
            cluster.dispatcher("d1")
            cluster.version = OLD
            worker = cluster.worker("w1", 4)
            cluster.ready(1)
            client = mixed.Client(cluster, "user", OLD, by_url=False)
            schedules = old_defaults.define_schedules(client, worker.work_dir)
            client.build = mixed.build_of(NEW)
            self.assertEqual(old_defaults.run(client, "stages"), {old_defaults.OLD})
            worker.terminate()
            cluster.version = NEW
            cluster.worker("w1", 4)
            cluster.ready(1)
            old_defaults.check_old_schedules(self, client, schedules)

    def test_retry_that_reads_files_keeps_old_defaults(self):
        with mixed.Cluster(NEW) as cluster:
            cluster.start_all()
            client = mixed.Client(cluster, "user", OLD, by_url=False)
            probe = 'echo {a,b}; [ -n "${FIXED-}" ]'
            client.write("job.yaml", "stages: {one: {shell: %s}}\n" % json.dumps(probe))
            client.write("fixed.env", "FIXED=1\n")
            tasks = [client.zkq("submit", form).stdout.strip() for form in ("--file=job.yaml", "--shell=" + probe)]
            client.zkq("wait", *tasks, code=1)
            client.build = mixed.build_of(NEW)
            for task in tasks:
                self.assertEqual(client.zkq("retry", "--follow", "--env-file=fixed.env", task).stdout, "{a,b}\n")

    def test_client_is_upgraded_between_tries(self):
        """The new client continues a pipeline with the notes that the old one has left, and the reverse."""
        with mixed.Cluster(OLD) as cluster:
            cluster.start_all()
            for name, first, second in ("up", OLD, NEW), ("down", NEW, OLD):
                client = mixed.Client(cluster, name, first, by_url=False)
                self.check_corrected_pipeline(client, retry_version=second)
