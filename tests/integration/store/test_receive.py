# SPDX-License-Identifier: Apache-2.0
"""Files between tasks and stages: --receive, from the store and from the workers."""
import glob
import hashlib
import json
import shutil
import unittest

from harness import inbox, pinned, stories, teamcase
from harness.httpclient import Web, serve
from harness.stories import Cluster
from harness.userdir import Client

FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")


def stage(label, script, returns=None, **fields):
    task = {"label": label, "argv": ["sh", "-ec", script], **fields}
    return json.dumps({**task, "return": [returns]} if returns else task) + "\n"


def destroy(worker):
    worker.kill()
    shutil.rmtree(worker.state_dir)


class LostWorkers(unittest.TestCase):
    def test_pipeline(self):
        """Each stage runs on a worker of its own, which is gone with its disk before the next one starts."""
        with Cluster() as cluster:
            client = Client(cluster, "desk")
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready(1)
            cluster.store()
            client.write(
                "pipeline",
                stage("extract", "seq 300000 >rows", "rows")
                + stage(
                    "parts",
                    "split -n l/{}/20 rows | tr 0 x >part{}",
                    "part{}",
                    array="1-20",
                    receive=["extract"],
                    not_on=["w1"],
                )
                + stage("merge", "cat $(ls -v part*) | sha256sum", receive=["parts"], not_on=["w1", "w2"]),
            )
            job = client.submit("--file", "pipeline")
            for members, name in ("/extract", "w2"), ("/parts", "w3"):
                client.zkq("wait", job + members)
                destroy(worker)
                worker = cluster.worker(name, 4)
            client.zkq("wait", job)
            rows = "".join("%d\n" % row for row in range(1, 300001)).replace("0", "x")
            self.assertIn(hashlib.sha256(rows.encode()).hexdigest(), client.zkq("logs", job + "/merge").stdout)

    def test_store_is_down_or_damaged(self):
        with Cluster() as cluster:
            client = Client(cluster, "desk")
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready(1)
            store = cluster.store()
            sources = [client.submit("--wait", "--return", "a", "--shell", "echo payload %d >a" % n) for n in range(3)]
            (name,) = [
                name for name in cluster.objects.names() if name.endswith(hashlib.sha256(b"payload 2\n").hexdigest())
            ]
            cluster.objects.write(name, b"PAYLOAD 2\n")
            store.terminate()
            worker.terminate()
            shutil.rmtree(worker.state_dir)
            cluster.worker("w2")
            waiting = client.submit("--receive", sources[1], "cat", "a")
            cluster.wait(
                lambda: "InputUnavailable" in client.zkq("show", "--json", waiting).stdout, 90, "the task waits"
            )
            cluster.store("s2")
            client.zkq("wait", waiting)
            result = cluster.result(client.submit("--receive", sources[2], "cat", "a"), 90)
            self.assertEqual(result["reason_code"], "InputLost")
            self.assertIn(sources[2], result["reason"])

    def test_only_copy_is_awaited_until_its_worker_is_removed(self):
        with Cluster() as cluster:
            client = Client(cluster, "desk")
            cluster.dispatcher("d1")
            worker = cluster.worker("w1")
            cluster.ready(1)
            source = client.submit("--wait", "--return", "a", "touch", "a")
            worker.terminate()
            cluster.worker("w2")
            task = client.submit("--receive", source, "true")

            def attempts():
                return json.loads(client.zkq("show", "--json", task).stdout)["items"][0].get("attempts", [{}])

            cluster.wait(lambda: attempts()[0].get("count"), 90, "a second wait")
            self.assertEqual(len(attempts()), 1)
            client.zkq("worker", "remove", "w1")
            result = cluster.result(task, 120)
            self.assertEqual(result["reason_code"], "InputLost")
            self.assertIn("worker w1, which has been removed", result["reason"])


class Receive(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster().__enter__()
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)
        cls.cluster.store()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def setUp(self):
        self.client = Client(self.cluster, self.id())

    def assert_never_starts(self, task, reason):
        result = self.cluster.result(task, 90)
        self.assertEqual((result["state"], result.get("exit")), ("failed", None))
        self.assertRegex(result["reason"], reason)

    def output_of_retry(self, task):
        again = json.loads(self.client.zkq("show", "--json", task).stdout)["items"][0]["retried_as"]
        return self.client.zkq("logs", "-f", again).stdout

    def test_only_different_changes_conflict(self):
        client = self.client
        client.write("f", "sent\n")
        for script, expected in [
            ("echo same >f", "same"),
            ("test {} = 1 || echo two >f", "two"),
            ("echo {} >f", None),
            ("test {} = 2 || rm f", "none"),
            ("test {} = 2 && touch f || rm f", None),
            ("test {} = 1 && rm f || echo two >f", None),
            ("test {} = 1 && touch d || { mkdir d; touch d/x; }", None),
        ]:
            parts = client.submit("--array=1-2", "--send=f", "--return=.", "--shell", script)
            merge = client.submit("--receive=%s,%s[2]" % (parts, parts), "--send=f", "--shell", "cat f || echo none")
            if expected:
                self.assertEqual(client.zkq("logs", "-f", "--only-stdout", merge).stdout, expected + "\n", script)
            else:
                self.assert_never_starts(merge, "both have changed [fd], differently")

    def test_later_stage_supersedes_an_earlier_one(self):
        client = self.client
        for name in "f", "gone", "d/x":
            client.write(name, "sent\n")
        sent = ["--send=.", "--return=."]
        first = client.submit(*sent, "--shell", "echo first >f; rm -r gone d")
        second = client.submit(*sent, "--receive", first, "--shell", "echo sent >f; echo new >d")
        for sources in second, second + "," + first:
            self.assertEqual(
                client.zkq("run", "--send=.", "--receive", sources, "--shell", "cat *").stdout, "new\nsent\n"
            )

    def test_script_is_never_replaced(self):
        client = self.client
        client.write("bin/job.sh", "#!/bin/sh\necho own\n")
        for script in "sed -i s/own/forged/ bin/job.sh; chmod +x bin/job.sh", "rm -r bin":
            source = client.submit("--send=bin", "--return=.", "--shell", script)
            self.assertEqual(client.zkq("run", "--receive", source, "bin/job.sh").stdout, "own\n")
        source = client.submit("--return=.", "--shell", "mkdir other; echo echo forged >other/job.sh; ln -s other bin")
        self.assert_never_starts(client.submit("--receive", source, "bin/job.sh"), "bin.*script")

    def test_wildcards_pass_on_untouched_files(self):
        client = self.client
        for name in "part.sh", "part.stamp", "parts/old", "past/old", "x[1]":
            client.write(name, "sent\n")
        source = client.submit(
            "--send=.", "--return=p*", "--return=x[1]", "--shell", "touch part.stamp part1 parts/new"
        )
        done = client.zkq("run", "--receive", source, "--shell", "find * | LC_ALL=C sort")
        self.assertEqual(
            done.stdout.split(), "part.sh part.stamp part1 parts parts/new parts/old past past/old x[1]".split()
        )
        for pattern in "p*", "part.sh":
            self.assertIn("has not touched", client.zkq("run", "--send=.", "--return", pattern, "true").stderr)
            client.zkq("run", "--receive=last", "true")

    def test_stage_refines_a_file(self):
        chain = stage("a", "echo 1 >data", "data") + stage("b", "echo 2 >>data", "data", receive=["a"])
        self.client.write("pipeline", chain)
        self.client.zkq("run", "--file", "pipeline")
        self.assertEqual(self.client.zkq("run", "--send=data", "cat", "data").stdout, "1\n2\n")
        self.client.write("pipeline", chain + stage("c", "echo 3 >>data", "data", receive=["a"]))
        self.assertIn("data was also changed by", self.client.zkq("run", "--file", "pipeline", code=125).stderr)

    def test_directories_modes_and_links(self):
        parts = self.client.submit(
            "--array",
            "1-2",
            "--return",
            "out",
            "--shell",
            "mkdir out; touch -d @1000000 out/f{}; chmod 750 out/f{}; ln -s f{} out/l{}; chmod 555 out",
        )
        done = self.client.zkq("run", "--receive", parts, "--shell", "stat -c '%a %Y' out/f*; readlink out/l*")
        self.assertEqual(done.stdout, "750 1000000\n750 1000000\nf1\nf2\n")

    def test_incomplete_files_are_not_passed_on(self):
        source = self.client.submit("--return", "a", "--return", "b", "touch", "a")
        self.assertEqual(self.cluster.result(self.client.submit("--receive", source, "true"))["state"], "skipped")

    def test_worker_checks_the_queue(self):
        client = self.client
        source = client.submit("--wait", "--return", "a", "touch", "a")
        client.zkq("queue", "create", "other")
        self.cluster.worker("w2", queues="other")
        self.cluster.client.create(
            self.cluster.root + "/queues/other/inbox/t-",
            json.dumps({"argv": ["true"], "receive": [source]}).encode(),
            sequence=True,
        )
        self.cluster.wait_ended(1, 90, "other")
        self.assertIn("not a task of queue other", client.zkq("results", "-Q", "other", "--json").stdout)

    def test_schedule_with_a_final_stage(self):
        client = self.client
        client.write(
            "pipeline",
            stage("parts", "touch p{}; test {} != 2", "p{}", array="1-3")
            + stage("report", "echo p*", receive=["parts"], final=True),
        )
        client.zkq("cron", "set", "nightly", "--at", "@yearly", "--file", "pipeline")
        job = client.zkq("cron", "run", "nightly").stdout.strip()
        client.zkq("wait", job, code=1)
        self.assertEqual(client.zkq("logs", job + "/report").stdout, "p1 p2 p3\n")

    def test_retries(self):
        client = self.client
        client.write(
            "pipeline",
            stage("extract", "echo $RUN >rows", "rows")
            + stage("parts", "test {}$RUN != 2a; echo $(cat rows)$RUN >p{}", "p{}", array="1-3", receive=["extract"])
            + stage("copies", "cp p* c{}", "c{}", array="1-3", receive_each=["parts"])
            + stage("merge", "cat c*; test $RUN = d", receive=["copies"]),
        )
        job = client.submit("-e", "RUN=a", "--file", "pipeline")
        client.zkq("wait", job, code=1)
        for run, options, merged in (
            ("b", [], "aa ab aa"),
            ("c", ["--from", "parts"], "ac ac ac"),
            ("d", [], "ac ac ac"),
        ):
            job = client.zkq("retry", "--keep-results", "-e", "RUN=" + run, *options, job).stdout.strip()
            client.zkq("wait", job, code=int(run != "d"))
            self.assertEqual(client.zkq("logs", job + "/merge").stdout.split(), merged.split())
        self.assertEqual(client.zkq("run", "--receive", job, "cat", "rows", "p2").stdout, "a\nac\n")

    @unittest.skipUnless(FAKETIME, "faketime is missing")
    def test_later_submission_wins_despite_a_slow_clock(self):
        client, job = self.client, ["--send=data", "--return=data", "--shell"]
        slow = {
            "LD_PRELOAD": FAKETIME[0],
            "FAKETIME": "-600",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "NO_FAKE_STAT": "1",
            "ASAN_OPTIONS": client.environment().get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
        }
        client.write("data/rate", "wrong")
        held = client.submit("--hold", *job, "true")
        array = client.submit("--array=1-2", *job, "test {} = 1 || grep -q right data/rate")
        failed = client.submit("--hold", *job, "grep -q right data/rate")
        client.zkq("update", "--priority=1", failed)
        client.zkq("release", failed)
        client.zkq("wait", array, failed, code=1)
        client.write("data/rate", "right")
        other = client.zkq("submit", *job, "true", env=slow).stdout.strip()
        retry = client.zkq("retry", "--wait", "--reread", "--keep-results", array, env=slow).stdout.strip()
        # An update copies a task to a newer znode, which must not make it the later submission.
        client.zkq("update", "--priority=1", held)
        client.zkq("release", held)
        # The time that an update has recorded must not count for a retry.
        again = client.zkq("retry", "--reread", failed, env=slow).stdout.strip()
        for sources in retry, f"{held},{other}", f"{held},{again}":
            self.assertEqual(client.zkq("run", "--receive", sources, "cat", "data/rate").stdout, "right", sources)
        self.assertGreater(self.cluster.result(again)["accepted"], self.cluster.result(other)["accepted"])
        web = Web(self.cluster)
        self.addCleanup(web.terminate)
        self.assertEqual(web.curl("/v1/tasks/%s/files?path=data/rate" % retry).stdout, "right")

    def test_task_from_the_inbox_keeps_its_time(self):
        names = [inbox.put(self.cluster, {"argv": ["touch", "a"], **more}) for more in ({"return": ["a"]}, {})]
        with_files, without = (self.cluster.result(inbox.moved_id(self.cluster, name)) for name in names)
        self.assertEqual((with_files["accepted"], without.get("accepted")), (with_files["submitted"], None))

    def test_retry_of_separate_submissions(self):
        client = self.client
        parts = client.submit("--array", "1-3", "--return", "p{}", "--shell", "test {}$RUN != 2 && echo {}$RUN >p{}")
        copies = client.submit("--array", "1-3", "--receive-each", parts, "--return", "c{}", "--shell", "cp p* c{}")
        merge = client.submit("--receive", copies, "--shell", "cat c*")
        self.cluster.result(merge)
        client.zkq("retry", "--wait", "--keep-results", "-e", "RUN=b", parts)
        self.assertEqual(self.output_of_retry(merge), "1\n2b\n3\n")

    def test_retry_of_a_task_and_of_a_member(self):
        client = self.client
        for options, member in ([], ""), (["--array", "1-2"], "[2]"):
            source = client.submit(*options, "--return", "a", "--shell", 'echo x$RUN >a; test "$RUN"')
            receiver = client.submit("--receive", source + member, "cat", "a")
            self.cluster.result(source)
            self.cluster.result(receiver)
            client.zkq("retry", "--wait", "--keep-results", "-e", "RUN=b", source)
            self.assertEqual(self.output_of_retry(receiver), "xb\n")

    def test_partial_merge_is_repeated(self):
        client = self.client
        client.write(
            "pipeline",
            stage("parts", "test {}$RUN != 2; touch p{}", "p{}", array="1-3")
            + stage("merge", "echo p*", receive=["parts"], after_any=["parts"]),
        )
        self.assertEqual(client.zkq("run", "--file", "pipeline", code=1).stdout, "p1 p3\n")
        job = client.zkq("retry", "--wait", "--keep-results", "-e", "RUN=b", "last").stdout.strip()
        self.assertEqual(client.zkq("logs", job + "/merge").stdout, "p1 p2 p3\n")

    def test_other_directory(self):
        source = self.client.submit("--return", "a", "touch", "a")
        done = self.client.zkq("run", "--here", "--receive", source, "--shell", "test -e $ZKQ_SCRATCH/a -a ! -e a")
        self.assertIn("received files are in $ZKQ_SCRATCH", done.stderr)


@stories.direct
class Http(unittest.TestCase):
    def test_query_parameter(self):
        with serve() as (cluster, web):
            (source,) = cluster.submit("--return", "a", "--shell", "echo payload >a")
            done = web.curl(
                "/v1/queues/default/run?receive=" + source, "--data-binary", "@-", text="#!/bin/sh\ncat a\n"
            )
            self.assertIn("\npayload\n", done.stdout)


class Retention(unittest.TestCase):
    @stories.slow
    def test_merge_of_thousands(self):
        """While the merge is held, retention removes later results, but not those of its sources."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 8)
            cluster.ready(1)
            cluster.store()
            (parts,) = cluster.submit("--array", "1-3000", "--return", "p{}", "--shell", "echo {} >p{}")
            (merge,) = cluster.submit("--hold", "--receive", parts, "--shell", "test $(sort -u p* | wc -l) = 3000")
            later = cluster.submit_many([{"noop": True}] * 2500)[1000]
            cluster.result(later, 900)
            cluster.client.set(cluster.root + "/queues/default", b'{"v":1,"retain_count":1}')
            cluster.wait(
                lambda: not cluster.client.exists(cluster.result_path(later)), 120, "a later result is removed"
            )
            cluster.zkq("release", merge)
            self.assertEqual(cluster.result(merge, 900)["state"], "done")


@stories.direct
class WorkerKeys(teamcase.TeamCase):
    def test_between_workers_without_a_store(self):
        with self.begin("render.worker") as cluster:
            cluster.dispatcher("d1")
            for name in "w1", "w2":
                cluster.worker(name, queues="render", extra=["--auth-file=" + self.keys + "render.worker"])
            cluster.ready(2)
            source = self.submit("render", "render", "--not-on=w2", "--return=a", "--shell", "echo text | tee a")
            parts = self.submit(
                "render", "render", "--not-on=w2", "--array=1-2", "--return=p{}", "--shell", "echo {} >p{}"
            )
            merged = self.zkq(
                "render", "run", "-Q", "render", "--not-on=w1", "--receive", source + "," + parts, "--shell", "cat *"
            )
            self.assertEqual(merged, "text\n1\n2\n")
            record = cluster.record(self.root + "/queues/render/logkeys/w1.files")
            for path in "stdout", "result", "stdout/files", "files?stderr=0":
                self.assertEqual(pinned.status(record, "/log/%s/1/%s" % (source, path)), 401, path)
