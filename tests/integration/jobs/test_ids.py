# SPDX-License-Identifier: Apache-2.0
"""The id of a job, and the numbers of its members, in the commands that take ids."""
import json
import os
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import stories
from harness.stories import Cluster, Ledger
from harness.userdir import Client

# Arguments: the ledger and the index. Runs until the file LEDGER.go exists.
GATED = 'trap \'echo usr1 $1 >> "$0"\' USR1; echo start $1 >> "$0"; until [ -e "$0.go" ]; do sleep 0.05; done'


class JobIds(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster().__enter__()
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def setUp(self):
        self.client = Client(self.cluster, self.id())

    def items(self, *arguments):
        return json.loads(self.client.zkq(*arguments, "--json").stdout)["items"]

    def wait_for_counts(self, job, **counts):
        self.cluster.wait(
            lambda: counts.items() <= self.items("show", job)[0]["job"]["counts"].items(), 30, str(counts)
        )

    @stories.sanitized
    def test_control_of_a_running_job(self):
        zkq, ledger = self.client.zkq, Ledger(self.client.directory)
        job = self.client.submit(
            "--hold", "-n", "gated", "--array", "1-8%1", "--", "sh", "-c", GATED, ledger.path, "{}"
        )
        self.assertIn("zkq release " + job, zkq("explain", job).stdout)
        zkq("release", job)
        self.wait_for_counts(job, running=1)
        self.assertRegex(
            zkq("status", "--no-header", "--name=gated").stdout,
            r"^%s .* RUNNING .* 0 of 8 done, 1 running, 7 waiting\n$" % job,
        )
        self.assertIn(job + "[2]", zkq("explain", job).stdout)
        self.assertEqual(len(self.items("explain", job + "[*]")), 8)
        zkq("update", "-j", "2", "last")
        self.cluster.wait(lambda: len(ledger.lines()) == 2, 30, "two members run")
        self.assertEqual(zkq("cancel", "--signal=USR1", job).stdout, job + "  2 members signalled\n")
        self.cluster.wait(lambda: len(ledger.lines()) == 4, 30, "both have received the signal")
        self.assertIn("6 members changed; 2 unchanged", zkq("update", "-p", "7", job).stdout)
        self.assertEqual([item["priority"] for item in self.items("status", job + "[2-3]")], [5, 7])
        self.assertEqual(zkq("cancel", "last[8]").stdout, job + "[8]  cancelled\n")
        self.assertIn("5 members have not started yet", zkq("logs", job, code=1).stderr)
        self.assertIn("has not ended", zkq("retry", job, code=1).stderr)
        zkq("hold", "--name=gated")
        self.client.write("ledger.go", "")
        self.wait_for_counts(job, done=2, running=0, waiting=5)
        zkq("admin", "fsck")
        zkq("cancel", job)
        self.assertEqual(self.items("show", job)[0]["job"]["members"], {"cancelled": "3-8"})
        again = zkq("retry", job).stdout.strip()
        self.assertIn("HELD", zkq("show", again).stdout)
        zkq("release", again)
        zkq("wait", again)
        self.assertEqual(sorted(int(line[1]) for line in ledger.lines() if line[0] == "start"), list(range(1, 9)))

    @stories.sanitized
    def test_output_files_and_retry(self):
        client, zkq = self.client, self.client.zkq
        client.write(
            "work.sh",
            '#!/bin/sh\necho out $1; [ $1 != 2 ] || [ -e "$2" ] || exit 3\n'
            'echo $1 > out.txt; printf r$1 > "$ZKQ_RESULT_FILE"\n',
        )
        job = client.submit("--array", "1-3", "--return", "out.txt", "./work.sh", "{}", client.path("fixed"))
        merge = client.submit("--after", job, "true")
        self.assertEqual(self.cluster.result(job)["state"], "failed")
        self.assertEqual(
            zkq("logs", job + "[2-3]").stdout,
            "==> %s[2] (work.sh 2) <==\nout 2\n\n==> %s[3] (work.sh 3) <==\nout 3\n" % (job, job),
        )
        self.assertEqual(
            zkq("results", "--no-header", "-o", "id,state", job).stdout.split(),
            [job + "[1]", "DONE", job + "[2]", "FAILED", job + "[3]", "DONE"],
        )
        self.assertIn("failed: 2\n", zkq("show", job).stdout)
        done = zkq("get", "--directory", "all/{}", job, code=1)
        self.assertEqual(done.stdout, "1/out.txt\n3/out.txt\n")
        self.assertIn("1 of 3 members did not succeed", done.stderr)
        self.assertEqual(zkq("get", job + "[3]").stdout, "out.txt\n")
        self.assertEqual(zkq("get", "--result", job + "[1,3]").stdout, "r1\nr3\n")
        # The retry of a member gets the script of its job, and fails again.
        job, merge = zkq("retry", job + "[2]").stdout.split()
        zkq("wait", job, code=3)
        client.write("fixed", "")
        again, new_merge = zkq("retry", job).stdout.split()
        zkq("wait", new_merge)
        self.assertEqual(self.items("show", merge)[0]["retried_as"], new_merge)
        zkq("get", "--directory", "all/{}", again)
        self.assertEqual(
            [client.read("all/%s/out.txt" % name) for name in sorted(os.listdir(client.path("all")))],
            ["1\n", "2\n", "3\n"],
        )

    def test_conditions_of_job_and_members_are_separate(self):
        zkq = self.client.zkq
        job = self.client.submit("--hold", "--array=1-2", "true")
        self.assertIn("its job is held; run 'zkq release %s'" % job, zkq("release", job + "[1]", code=1).stderr)
        zkq("hold", job + "[2]")
        zkq("release", job)
        zkq("wait", job + "[1]")
        self.assertIn("zkq release --members " + job, zkq("release", job, code=1).stderr)
        zkq("release", "--members", job)
        zkq("wait", job)
        later = self.client.submit("--start-at=1h", "--array=1-2", "true")
        self.assertIn("its job starts later", zkq("update", "--start-at=now", later + "[1]", code=1).stderr)
        blocked = self.client.submit("--after", later, "--array=1-2", "true")
        self.assertIn("its job waits for other tasks", zkq("update", "--no-deps", blocked + "[1]", code=1).stderr)
        zkq("update", "--start-at=now", later)
        zkq("wait", blocked)

    def test_command_shows_the_item_in_its_place(self):
        """Only an item that the shell would interpret shows the variable that protects it."""
        self.client.write("list", "ns:table1\na;b\n")
        long = "echo {} " + "x" * 5000
        for words, shown in (
            (["--", "sh", "-c", "echo {} {}"], "Command +sh -c 'echo ns:table1 ns:table1'\n"),
            (["--shell", "echo {}"], "Shell +echo ns:table1\n"),
            (["--shell", long], "x{5000}"),
        ):
            job = self.client.submit("--hold", "--each", "list", *words)
            self.assertRegex(self.client.zkq("show", job + "[1]").stdout, shown)
            self.client.zkq("release", job)
            self.client.zkq("wait", job)
            commands = [self.items("status", "%s[%d]" % (job, index))[0]["command"] for index in (1, 2)]
            self.assertEqual(["zkq_1" in command for command in commands], [False, True])

    def test_items(self):
        """The list is too long for the job's result, so the retry takes the items from the results of the members."""
        zkq, bad = self.client.zkq, ["bad/box 0/it's %d" % number for number in range(9)]
        self.client.write("list", "\n".join(["good one", "x" * 40000, "y" * 40000] + bad) + "\n")
        job = self.client.submit("--hold", "--each", "list", "--shell", "case {} in bad*) echo broken; exit 3; esac")
        self.assertEqual(self.items("status", job + "[1]")[0]["item"], "good one")
        zkq("release", job)
        summary = zkq("wait", job, code=3).stderr
        self.assertIn("[5] on w1: %s\n" % bad[1], summary)
        self.assertIn("output of [4]: broken\n", summary)
        self.assertIn("to list all failed items: zkq results " + job, summary)
        self.assertNotIn("zkq_1", summary)
        self.assertEqual(
            zkq("results", job + "[1-2]", "-o", "item", "--no-header").stdout, "good one\n%s...\n" % ("x" * 1021)
        )
        again = zkq("retry", job).stdout.strip()
        zkq("wait", again, code=3)
        for each in job, again:
            self.assertEqual(zkq("results", each, "-s", "failed", "-o", "item", "--no-header").stdout.splitlines(), bad)
        array = self.client.submit("--array=7-8", "test", "{}", "=", "7")
        zkq("wait", array, code=1)
        self.assertEqual(zkq("results", array, "-o", "item", "--no-header").stdout, "7\n8\n")
        with open(self.client.path("list"), "wb") as binary:
            binary.write(b"caf\xe9\n")
        job = self.client.submit("--each", "list", "true")
        zkq("wait", job)
        self.assertEqual(self.items("status", job + "[1]")[0]["item_base64"], "Y2Fm6Q==")

    def test_reason_for_waiting_without_a_terminal(self):
        def run_with_log(name, command):
            with open(self.client.path(name), "a", encoding="utf-8") as log:
                return subprocess.call(
                    self.cluster.program("zkq") + command,
                    stdin=subprocess.DEVNULL,
                    stderr=log,
                    cwd=self.client.directory,
                    env=self.cluster.environment,
                    timeout=120,
                )

        def has_printed(reason):
            return all("waiting because %s: " % reason in self.client.read(name) for name in commands)

        blocker = self.client.submit("--array=1-4", "sleep", "1000")
        self.wait_for_counts(blocker, running=4)
        self.client.write("list", "a\nb\n")
        commands = {
            "task": ["run", "true"],
            "job": ["run", "--each=list", "true"],
            "wait": ["wait", self.client.submit("true")],
        }
        with ThreadPoolExecutor(len(commands)) as pool:
            for name in commands:
                self.client.write(name, "")
            runs = [pool.submit(run_with_log, name, command) for name, command in commands.items()]
            try:
                self.cluster.wait(
                    lambda: has_printed("all suitable slots are in use"), 30, "each command has printed the reason"
                )
            finally:
                self.client.zkq("cancel", blocker)
        self.assertEqual([run.result() for run in runs], [0, 0, 0])
        self.assertEqual(
            [self.client.read(name).count("all suitable slots are in use") for name in commands], [1, 1, 1]
        )

    def test_sent_script_needs_no_execute_permission(self):
        self.client.write("etl.sh", "#!/bin/sh\nexit 3\n")
        os.chmod(self.client.path("etl.sh"), 0o644)
        self.client.write("graph", '{"argv":["./etl.sh"]}\n')
        for options in ["--file=graph"], ["--shell=sh etl.sh"]:
            task = self.client.submit("--send=etl.sh", *options)
            self.client.zkq("wait", task, code=3)
            self.assertIn("uses the script and files as they were submitted", self.client.zkq("retry", task).stderr)

    def test_retry_and_wait(self):
        zkq = self.client.zkq
        job = self.client.submit("--array=1-2", "sh", "-c", '[ -e "$0" ] || exit 3', self.client.path("fixed"))
        self.assertIn("zkq retry " + job, zkq("wait", job, code=3).stderr)
        second = zkq("retry", "--wait", job, code=3).stdout.strip()
        self.assertIn("zkq retry " + second, zkq("wait", job, code=3).stderr)
        self.assertIn("already retried", zkq("retry", "--wait", job, code=125).stderr)
        self.client.write("fixed", "")
        third = zkq("retry", "-w", "-s", "failed", second).stdout.strip()
        self.assertEqual(self.items("show", third)[0]["state"], "done")
        self.assertRegex(zkq("wait", job, code=3).stderr, "it was retried as %s, which is DONE\n$" % third)

    def test_logs_of_a_graph(self):
        self.client.write(
            "graph",
            '{"label":"split","array":"0-1","argv":["true"]}\n'
            '{"label":"load","after":["split"],"argv":["echo","loaded"]}\n',
        )
        job = self.client.submit("--file=graph")
        self.client.zkq("wait", job)
        self.assertRegex(self.client.zkq("logs", job).stdout, r"^==> \S+/load <==\nloaded\n$")

    def test_after_a_list_of_members(self):
        job = self.client.submit("--array=1-4", "--shell", "test {} != 2")
        self.client.zkq("wait", self.client.submit("--after", "%s[1,3],%s[4]" % (job, job), "true"))

    @stories.sanitized
    def test_job_and_member_are_not_both_retried(self):
        def failed_job():
            ledger = Ledger(self.client.directory, "ledger%d" % len(ledgers))
            ledgers.append(ledger)
            job = self.client.submit("--array=1", "--", "sh", "-c", 'echo run >> "$0"; [ -e "$0.go" ]', ledger.path)
            self.cluster.result(job)
            self.client.write(ledger.path + ".go", "")
            return job

        ledgers = []
        job = failed_job()
        created = self.client.zkq("retry", job + "[1]", job).stdout.split()
        job = failed_job()
        with ThreadPoolExecutor() as pool:
            for done in pool.map(lambda target: self.cluster.zkq("retry", target), (job, job + "[1]")):
                created += done.stdout.split()
        self.client.zkq("wait", *created)
        self.assertEqual([len(ledger.lines()) for ledger in ledgers], [2, 2])
        self.cluster.audit()

    def test_start_time_of_a_member(self):
        zkq = self.client.zkq
        job = self.client.submit("--hold", "--array=1-2", "true")
        zkq("update", "--start-at=1h", job + "[2]")
        self.assertIn("zkq update --start-at now --members " + job, zkq("update", "--start-at=now", job, code=1).stderr)
        zkq("update", "--start-at=now", "--members", job)
        zkq("update", "--start-at=now", job)
        zkq("release", job)
        zkq("wait", job)

    @stories.sanitized
    def test_retry_resumes_dependents_of_members(self):
        client, zkq = self.client, self.client.zkq
        first, second = (
            client.submit("--array=1-3", "--", "sh", "-c", '[ $1 = 1 ] || [ -e "$0$1" ]', client.path("fixed"), "{}")
            for _ in range(2)
        )
        one, both = client.submit("--after", first + "[2]", "true"), client.submit(
            "--after", "%s[2],%s[2]" % (first, second), "true"
        )
        zkq("wait", first, second, one, both, code=1)
        client.write("fixed2", "")
        # Member 3 fails again, so a dependency on the whole new job would not be met.
        for job, dependent in ((first, one), (second, both)):
            _, resumed = zkq("retry", job).stdout.split()
            zkq("wait", resumed)
            self.assertEqual(self.items("show", dependent)[0]["retried_as"], resumed)

    def test_command_of_a_job(self):
        job = self.client.submit("--hold", "--array=260-261", "echo", "n{}")
        self.assertIn("Command   (first member) echo n260\n", self.client.zkq("show", job).stdout)
        self.client.zkq("release", job)
        self.client.zkq("wait", job)
        self.assertEqual(self.items("show", job)[0]["job"]["first_command"], "echo n260")

    def test_members_are_named_by_their_job(self):
        zkq = self.client.zkq
        job = self.client.submit("--hold", "-n", "named", "--array=1-2", "false")
        zkq("hold", job + "[2]")
        zkq("release", job)
        zkq("wait", job + "[1]", code=1)
        self.assertIn("zkq release '%s[2]'" % job, zkq("explain", job + "[2]").stdout)
        self.assertEqual(
            zkq("status", "--members", "--name=named", "-s", "held,failed", "--no-header", "-o", "id").stdout.split(),
            [job + "[2]", job + "[1]"],
        )
        self.assertCountEqual(
            zkq("status", "--members", job, "--no-header", "-o", "state").stdout.split(), ["FAILED", "HELD"]
        )
        self.assertIn(job + "[500]: ", zkq("submit", "--after", job + "[500]", "true", code=1).stderr)
        zkq("cancel", job)

    def test_after_too_many_members(self):
        job = self.client.submit("--hold", "--array=1-101", "true")
        self.assertIn(
            "wait for their whole job", self.client.zkq("submit", "--after", job + "[*]", "true", code=65).stderr
        )
        self.client.zkq("cancel", job)

    def test_nonexistent_member_number(self):
        job = self.client.submit("--array=0-4:2", "true")
        for command, code in (("show", 1), ("logs", 1), ("cancel", 1), ("wait", 125)):
            self.assertIn(
                job + "[3]: the job has no such member", self.client.zkq(command, job + "[3]", code=code).stderr
            )

    def test_final_task_of_a_held_job(self):
        zkq = self.client.zkq
        job = zkq(
            "submit", "--file=-", text='{"argv":["sleep","600"]}\n{"final":true,"argv":["true"]}\n'
        ).stdout.strip()
        self.wait_for_counts(job, running=1)
        zkq("hold", job)
        zkq("cancel", job)
        self.assertEqual(self.cluster.result(job)["job"]["counts"], {"done": 1, "cancelled": 1})

    def test_member_dependencies_cannot_be_removed(self):
        job = self.client.zkq(
            "submit", "--hold", "--file=-", text='{"label":"a","noop":true}\n{"label":"b","after":["a"],"noop":true}\n'
        ).stdout.strip()
        self.assertIn("cannot be removed", self.client.zkq("update", "--no-deps", job + "/b", code=1).stderr)
        self.client.zkq("cancel", job)


class DamagedJob(unittest.TestCase):
    def test_entry_deleted_by_hand(self):
        with Cluster() as cluster:
            leader = cluster.dispatcher("d1")
            cluster.ready(0)
            zkq = Client(cluster, "user").zkq
            job = zkq("submit", "--array=1-2", "true").stdout.strip()
            queue = stories.ROOT + "/queues/default"
            segment = "%s/tasks/%s" % (queue, job.split(".")[1])
            (entry,) = (name for name in cluster.children(segment) if name[1] == "j")
            cluster.client.delete(segment + "/" + entry)
            self.assertIn("the entry of the job was deleted", " ".join(zkq("explain", job + "[1]").stdout.split()))
            self.assertIn("the entry of the job was deleted", zkq("explain", job, code=1).stderr)
            self.assertIn("has no entry in tasks/", zkq("admin", "fsck", code=1).stdout)
            cluster.zkq("admin", "fsck", "--delete=%s/jobs" % queue)
            leader.terminate()
            cluster.dispatcher("d2")
            cluster.wait(
                lambda: not any(name[0].isdigit() for name in cluster.children(segment)), 30, "the members are removed"
            )


class LargeJob(unittest.TestCase):
    @stories.slow
    def test_several_pages(self):
        """More members than one page has. No worker is needed."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            client = Client(cluster, "user")
            job = client.submit("--array", "1-25000", "--", "echo", "{}")
            self.assertEqual(client.zkq("update", "-p", "7", job).stdout, job + "  25000 members changed\n")
            self.assertEqual(client.zkq("cancel", job + "[2-22001]").stdout.count("  cancelled\n"), 22000)
            client.zkq("cancel", "--timeout=2m", job)
            self.assertIn("25000 of 25000 tasks did not succeed", client.zkq("wait", job + "[*]", code=125).stderr)
            self.assertEqual(
                client.zkq("results", "--no-header", "-o", "id", job).stdout.split(),
                ["%s[%d]" % (job, number) for number in range(1, 25001)],
            )
            again = client.zkq("retry", job).stdout.strip()
            self.assertEqual(
                client.zkq("status", "--no-header", "-o", "command", again + "[24999]").stdout, "echo 24999\n"
            )

    @stories.slow
    def test_export_and_import(self):
        """A job continues in another tree, and a failure from before the export still counts."""
        with Cluster() as old, Cluster() as new:
            old.dispatcher("d1")
            old.worker("w1", 2)
            old.ready(1)
            client = Client(old, "user")
            job = client.submit(
                "--array",
                "1-4%1",
                "--",
                "sh",
                "-c",
                '[ $1 != 1 ] || exit 1; until [ $1 = 2 ] || [ -e "$0" ]; do sleep 0.05; done',
                client.path("go"),
                "{}",
            )
            client.zkq("wait", job + "[2]")
            client.zkq("admin", "export", "--file=export")
            old.stop()
            self.assertEqual(new.zkq("admin", "import", "--file=" + client.path("export")).returncode, 0)
            client.write("go", "")
            new.dispatcher("d2")
            new.worker("w2", 2)
            self.assertEqual(new.result(job)["job"]["counts"], {"done": 3, "failed": 1})
            self.assertEqual(new.zkq("admin", "fsck").returncode, 0)
