# SPDX-License-Identifier: Apache-2.0
"""Tests zkq retry with corrected options, scripts and pipelines, and for the runs of a schedule."""
import json
import os
import time
import unittest

import stories
from files import Client
from stories import Cluster

PIPELINE = """name: etl
stages:
  extract: {command: ./extract.sh}
  transform: {after: extract, command: ./transform.sh one}
  load: {after: transform, shell: 'echo load >>$LOG; exit %d'}
  clean: {final: true, shell: 'echo failed=$ZKQ_JOB_FAILED >>$LOG'}
"""
# Fails until $0/fixed exists. Then it records any overlap, and runs until $0/finish exists.
RUN = """cd "$0"; [ -e fixed ] || exit 3; mkdir lock || touch overlap; echo $ZKQ_ID >>log
until [ -e finish ]; do sleep 0.05; done; rmdir lock"""


class Corrections(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.cluster.dispatcher("d1")
        self.cluster.worker("w1", 4)
        self.cluster.ready(1)
        self.client = Client(self.cluster, "user")
        self.client.write("log", "")

    def edit(self, name, text):
        """File times follow a coarse clock, which can lag behind the time of a submission."""
        self.client.write(name, text)
        os.utime(self.client.path(name), (time.time(),) * 2)

    def logged(self):
        return self.client.read("log").split()

    @stories.sanitized
    def test_pipeline(self):
        client, zkq, log = self.client, self.client.zkq, "--env=LOG=" + self.client.path("log")
        client.write("etl.yaml", PIPELINE % 4)
        client.write("extract.sh", "#!/bin/sh\necho extract >>$LOG\n")
        client.write("transform.sh", "#!/bin/sh\nexit 3\n")
        zkq("run", log, "--file=etl.yaml", code=3)
        self.edit("transform.sh", "#!/bin/sh\necho transform-$1 >>$LOG\n")
        self.assertIn("final stage 'clean' has run", zkq("retry", "last", code=1).stderr)
        self.assertIn("add --send=transform.sh", zkq("retry", "--from=clean", "last", code=1).stderr)
        self.assertIn("would run transform (1), load (1), clean (1)",
                      zkq("retry", "--from=clean", "--as-submitted", "--dry-run", "last").stdout)
        zkq("retry", "-w", "--from=clean", "--send=transform.sh", "last", code=4)
        zkq("retry", "-w", "--from=extract", "last", code=4)
        self.edit("etl.yaml", PIPELINE % 0)
        self.assertIn("add --file=" + client.path("etl.yaml"), zkq("retry", "--from=load", "last", code=1).stderr)
        self.assertIn("keeping the results of extract, transform;",
                      zkq("retry", "-w", "--from=load", log, "--file=etl.yaml", "last").stderr)
        self.assertEqual(" ".join(self.logged()), "extract failed=1 transform-one load failed=1 "
                                                  "extract transform-one load failed=1 load failed=0")
        self.assertIn("are not kept", zkq("retry", "--from=extract", "last", code=1).stderr)
        self.cluster.audit()

    @stories.sanitized
    def test_changed_successful_stage(self):
        client, zkq = self.client, self.client.zkq
        self.cluster.store()
        pipeline = """{send: data, time-limit: 1m, env: {A: a}, stages: {
            make: {command: ./make.sh data/, return: made}, copy: {receive: make, shell: cp made copy, return: copy},
            use: {receive: copy, shell: cat copy; exit 3}}}"""
        for size in 1, 100000:
            files = {"p.yaml": pipeline, "make.sh": "#!/bin/sh\necho old >made\n", "data/in": "old" + os.urandom(size).hex()}
            for name, text in files.items():
                client.write(name, text)
            zkq("run", "--file=p.yaml", code=3)
            for name, old, new, stage in (("p.yaml", "A: a", "A: b", "make"), ("p.yaml", "cp ", "mv ", "copy"),
                                          ("make.sh", "old", "new", "make"), ("data/in", "old", "new", "make")):
                self.edit(name, files[name].replace(old, new))
                self.assertIn("add --from=" + stage, zkq("retry", "--file=p.yaml", "last", code=1).stderr)
                zkq("retry", "--dry-run", "--as-submitted", "--file=p.yaml", "last")
                self.edit(name, files[name])
            # New modification times and limits do not change a result.
            self.edit("p.yaml", pipeline.replace("1m", "2m").replace("exit 3", "exit 4"))
            zkq("retry", "-w", "--file=p.yaml", "last", code=4)
            self.edit("make.sh", files["make.sh"].replace("old", "new"))
            self.assertIn("make.sh has changed; add --from=make", zkq("retry", "--send=make.sh", "last", code=1).stderr)
            zkq("retry", "-w", "--send=make.sh", "--from=make", "last", code=4)
            self.assertEqual(zkq("logs", "--no-header", "last").stdout, "new\n")

    def test_script_of_several_stages(self):
        self.client.write("p.yaml", "stages: {a: {command: ./job.sh 0}, b: {after: a, command: ./job.sh 3}}")
        self.client.write("job.sh", "#!/bin/sh\nexit $1\n")
        self.client.zkq("run", "--file=p.yaml", code=3)
        self.edit("job.sh", "#!/bin/sh\n")
        self.assertIn("stage a keeps its result from the old job.sh", self.client.zkq("retry", "-w", "--send=job.sh", "last").stderr)

    def test_pipeline_in_another_directory(self):
        os.mkdir(self.client.path("etl"))
        self.client.write("etl/job.yaml", "stages:\n  only: {command: ./work.sh}\n")
        self.client.write("etl/work.sh", "#!/bin/sh\nexit 3\n")
        self.client.zkq("run", "--file=etl/job.yaml", code=3)
        self.edit("etl/work.sh", "#!/bin/sh\n")
        for options in [], ["--send=etl/work.sh"]:
            self.assertIn("add --file=", self.client.zkq("retry", *options, "last", code=1).stderr)
        for selector in "--failed", "--name=*", "--members --since=1h":
            self.assertIn("add --file=", self.client.zkq("retry", *selector.split(), code=1).stderr)
        self.client.zkq("retry", "-w", "--file=etl/job.yaml", "last")
        self.assertEqual(self.client.zkq("retry", "--failed").stdout, "")

    @stories.sanitized
    def test_script_keeps_arguments_and_files(self):
        client, zkq = self.client, self.client.zkq
        self.cluster.store()
        client.write("old.sh", "#!/bin/sh\nexit 3\n")
        client.write("new.sh", "#!/bin/sh\n#ZKQ --name x --array 1-9 -e B=b\necho $1 $A $B $(cat small) $(wc -c <data)\n")
        client.write("small", "kept")
        for options, before, after in ([], 1, 100000), (["--array=1"], 100000, 100001), ([], 100000, 1):
            client.write("data", os.urandom(before).hex())
            zkq("run", *options, "-e", "A=a", "--send=small", "--send=data", "./old.sh", "word", code=3)
            self.edit("data", os.urandom(after).hex())
            self.assertIn("add --send=data", zkq("retry", "last", code=1).stderr)
            zkq("retry", "-w", "--script=new.sh", "--send=data", "last")
            self.assertEqual(zkq("logs", "--no-header", "last").stdout, "word a b kept %d\n" % (2 * after))

    def test_sent_paths_are_replaced(self):
        """No old version stays in the task, whether the old and the new one are inline or in the store."""
        client, zkq = self.client, self.client.zkq
        self.cluster.store()
        client.write("other", "")
        for before, after in (1, 1), (1, 100000), (100000, 1), (100000, 100000):
            old, new = "old%d-%d/data" % (before, after), "new%d-%d/data" % (before, after)
            client.write(old + "/deleted", os.urandom(before).hex())
            client.write(new + "/added", os.urandom(after).hex())
            zkq("run", "--send=other", "--send=%s/../data" % old, "--shell", "echo o* data/*; test -e data/added", code=1)
            zkq("retry", "-w", "--as-submitted", "--send=%s/../data" % new, "last")
            self.assertEqual(zkq("logs", "--no-header", "last").stdout, "other data/added\n")
        zkq("cron", "set", "s", "--at=@yearly", "--send=other", "--send=" + old, "true")
        for _ in range(2):
            client.write(old + "/deleted", os.urandom(100000).hex())
            zkq("cron", "set", "s", "--send=" + old)
        self.assertIn(" other, %s\n" % old, zkq("cron", "show", "s").stdout)

    def test_memory_for_some_members(self):
        zkq = self.client.zkq
        job = self.client.submit("--array=1-3", "--mem=50M", "--shell", """case {}-$ZKQ_MEM-$FIXED in
            1-52428800-) echo out of memory; exit 3;; 2-*-) echo bad input; exit 3;; esac""")
        zkq("wait", job, code=3)
        memory, other = (item["error_hash"] for item in json.loads(zkq("show", "--json", job + "[1-2]").stdout)["items"])
        partial = self.cluster.result(zkq("retry", "--error", memory, "--mem=100M").stdout.strip())
        self.assertEqual((partial["state"], partial["job"]["counts"]), ("failed", {"done": 1, "skipped": 1}))
        rest = zkq("retry", "-w", "--error", other, "-e", "FIXED=1").stdout.strip()
        self.assertEqual(self.cluster.result(rest)["job"]["counts"], {"done": 1})
        self.assertEqual(json.loads(zkq("status", "--json").stdout)["problems"], [])
        self.cluster.audit()

    @stories.sanitized
    def test_output_includes_earlier_members(self):
        zkq = self.client.zkq
        zkq("submit", "-w", "--array=1-5", "--return=out", "-eTRY=0", "--shell",
            "echo {}-$TRY | tee out; [ $TRY -ge $(({} % 3)) ]", code=1)
        zkq("retry", "-w", "-eTRY=1", "last", code=1)
        self.assertIn("zkq get last", zkq("retry", "-w", "-eTRY=2", "last").stderr)
        expected = ["1-1\n", "2-2\n", "3-0\n", "4-1\n", "5-2\n"]
        zkq("get", "last")
        self.assertEqual([self.client.read("%d/out" % number) for number in range(1, 6)], expected)
        for members, lines in ("", expected), ("[3]", expected[2:3]), ("[4-9]", expected[3:]):
            self.assertEqual(zkq("logs", "--no-header", "last" + members).stdout, "".join(lines))
        self.assertEqual(zkq("results", "last").stdout.count(",done,"), 5)
        zkq("results", "-s", "failed", "last", code=1)
        zkq("get", "last[6]", code=1)

    def fail_runs(self, *options):
        self.client.zkq("cron", "set", "dump", "--at=0 0 1 1 *", *options, "--", "sh", "-c", RUN, self.client.directory)
        for _ in range(3):
            self.client.zkq("cron", "run", "--wait", "dump", code=3)
        self.client.write("fixed", "")

    def test_only_the_latest_run(self):
        zkq = self.client.zkq
        self.fail_runs("--array=1")
        self.client.write("finish", "")
        for _ in range(2):
            self.assertIn("--all-runs to include 2 more", zkq("retry", "-w", "--members", "--schedule=dump").stderr)
        self.assertEqual(len(self.logged()), 1)
        self.assertEqual(json.loads(zkq("status", "--json").stdout)["problems"], [])

    @stories.sanitized
    def test_runs_take_turns(self):
        zkq = self.client.zkq
        self.fail_runs()
        first, second, third = zkq("retry", "--all-runs", "--schedule=dump").stdout.split()
        self.cluster.wait(self.logged, 60, "the first retry runs")
        self.assertIn("must not overlap", zkq("explain", third).stdout)
        zkq("cancel", second)
        zkq("cron", "set", "dump", "--every=1s")
        self.cluster.wait(lambda: first + " had not ended" in zkq("cron", "show", "dump").stdout, 60, "a run is skipped")
        zkq("cron", "pause", "dump")
        self.client.write("finish", "")
        zkq("wait", third)
        self.assertEqual(self.logged()[0], first)
        self.assertFalse(os.path.exists(self.client.path("overlap")))
        self.cluster.audit()

    def test_manual_runs_take_turns(self):
        zkq = self.client.zkq
        self.fail_runs()
        runs = zkq("cron", "run", "dump").stdout.split()
        self.cluster.wait(self.logged, 60, "the manual run has started")
        runs += zkq("retry", "--schedule=dump").stdout.split() + zkq("cron", "run", "dump").stdout.split()
        zkq("cron", "set", "dump", "--array=1")
        runs += zkq("cron", "run", "dump").stdout.split()
        for run in runs[1:]:
            self.assertIn("must not overlap", zkq("explain", run).stdout)
        self.client.write("finish", "")
        zkq("wait", *runs)
        self.assertEqual([task.partition("_")[0] for task in self.logged()], runs)
        self.assertFalse(os.path.exists(self.client.path("overlap")))
        self.cluster.audit()

    def test_schedule_is_removed(self):
        self.fail_runs()
        first, second, _ = self.client.zkq("retry", "--all-runs", "--schedule=dump").stdout.split()
        self.cluster.wait(self.logged, 60, "the first retry runs")
        self.client.zkq("cron", "remove", "dump")
        self.assertEqual(self.cluster.result(second)["state"], "skipped")
        self.client.write("finish", "")
        self.client.zkq("wait", first)
        self.cluster.audit()
