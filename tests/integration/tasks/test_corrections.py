# SPDX-License-Identifier: Apache-2.0
"""Tests zkq retry with corrected options, scripts and pipelines, and for the runs of a schedule."""
import contextlib
import json
import os
import pathlib
import pty
import re
import shlex
import subprocess
import unittest

from harness import stories
from harness.stories import Cluster
from harness.userdir import Client

PIPELINE = """env: {TARGET: staging}
stages:
  extract: {command: ./job.sh extract}
  transform: {after: extract, command: ./job.sh transform}
  report: {after: transform, shell: 'echo %s-$TARGET >>$LOG'}
  clean: {final: true, shell: 'true'}
"""
SCRIPT = "#!/bin/sh\n[ $1 != %s ] && echo $1-$TARGET >>$LOG\n"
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

    def logged(self):
        return self.client.read("log").split()

    def proposals(self, *arguments):
        """Returns the arguments of the commands that a refused retry proposes."""
        lines = self.client.zkq("retry", *arguments, code=1).stderr.splitlines()
        return [shlex.split(line.partition(": zkq ")[2]) for line in lines if ": zkq retry " in line]

    def fail_pipeline(self):
        self.client.write("p.yaml", PIPELINE % "old")
        self.client.write("job.sh", SCRIPT % "transform")
        self.client.zkq("run", "-eTARGET=prod", "-eLOG=" + self.client.path("log"), "--file=p.yaml", code=1)
        self.client.write("job.sh", SCRIPT % "none")

    @stories.sanitized
    def test_pipeline(self):
        zkq = self.client.zkq
        self.fail_pipeline()
        warnings = zkq("retry", "-q", "--as-submitted", "--dry-run", "last").stderr
        self.assertIn("as they were submitted", warnings)
        self.assertIn("final stage clean has run", warnings)
        again, keep = self.proposals("--reread", "last")
        self.assertIn("extract (1)", zkq(*again, "--dry-run").stdout)
        zkq(*keep, "--wait")
        self.assertRegex(zkq("show", "last").stdout, "Kept +the results of 1 member of stage extract")
        self.client.write("p.yaml", PIPELINE % "new")
        self.assertIn("add --from=STAGE", zkq("retry", "last", code=1).stderr)
        zkq("retry", "-w", "--from=report", "last")
        self.assertEqual(self.logged(), ["extract-prod", "transform-prod", "old-prod", "new-prod"])
        self.cluster.audit()

    def test_dependents_keep_their_files_unless_selected(self):
        for count, output in (1, "new\nold\n"), (2, "new\nnew\n"):
            self.client.write("job.sh", "#!/bin/sh\necho old; exit $1")
            ids = [self.client.submit("./job.sh", "1"), self.client.submit("--after=last", "./job.sh", "0")]
            self.cluster.result(ids[1])
            self.client.write("job.sh", "#!/bin/sh\necho new")
            done = self.client.zkq("retry", "-qf", "--reread", "--as-submitted", *ids[:count])
            self.assertEqual((done.stdout, "as they were submitted" in done.stderr), (output, "old" in output))

    def test_reread_never_ignores_an_edit_silently(self):
        zkq = self.client.zkq
        self.client.write("vars", "A=1")
        zkq("run", "--env-file=vars", "false", os.fsdecode(b"caf\xe9"), code=1)
        self.assertIn("not UTF-8", zkq("retry", "--reread", "last", code=1).stderr)
        zkq("cron", "set", "s", "--at=@yearly", "--env-file=vars", "false")
        zkq("cron", "run", "-w", "s", code=1)
        self.assertIn("stored with the schedule s", zkq("retry", "--reread", "last").stderr)

    def test_forged_member_numbers(self):
        job = self.client.zkq("submit", "-w", "--array=1-5", "test", "{}", "=", "5", code=1).stdout.strip()
        for field in "kept", "digests":
            for lists in [",".join(["0-9999999"] * 1000)], ["0-999999"] * 1000, ["0-9999999"], ["5,5"], ["5", "5"]:
                result = self.cluster.result(job)
                result["task"]["lineage"] = {field: [{"numbers": numbers} for numbers in lists]}
                self.cluster.client.set(self.cluster.result_path(job), json.dumps(result).encode())
                self.assertIn("stages are invalid", self.client.zkq("retry", "--unsigned", job, code=1).stderr)

    def test_retry_starts_nothing_early(self):
        """Each way to keep work waiting survives two retries, until the command that the retry proposes ends it."""
        zkq = self.client.zkq
        self.client.write("p.yaml", "stages: {a: {shell: 'true'}, b: {shell: 'true', after: a}}")
        self.client.write("later.yaml", "stages: {b: {shell: 'true', start-at: 6h}}")
        for submission, changes, part, state in (
            ("--start-at=6h true", [], "", "delayed"),
            ("--hold true", [], "", "held"),
            ("--hold true", ["update --start-at=6h ID", "release ID"], "", "delayed"),
            ("--start-at=6h p.yaml", [], "", "delayed"),
            ("--start-at=6h p.yaml", ["hold ID", "update --start-at=now ID"], "", "held"),
            ("--hold p.yaml", ["hold ID/b", "release ID", "wait ID/a"], "/b", "held"),
            ("later.yaml", [], "/b", "delayed"),
        ):
            with self.subTest(submission=submission, changes=changes):
                task = self.client.submit(*submission.split())
                for change in changes:
                    zkq(*change.replace("ID", task).split())
                for correction in "--time-limit=2h", "--reread":
                    zkq("cancel", task)
                    self.cluster.result(task)
                    retry = zkq("retry", correction, task)
                    task = retry.stdout.strip()
                    self.assertEqual(json.loads(zkq("show", "--json", task + part).stdout)["items"][0]["state"], state)
                (proposal,) = (
                    line.partition(": zkq ")[2] for line in retry.stderr.splitlines() if "; to start " in line
                )
                zkq(*shlex.split(proposal))
                zkq("wait", task)

        task = self.client.submit("--hold", "--start-at=6h", "true")
        zkq("cancel", task)
        zkq("retry", "--no-deps", "--wait", task)

    def test_skipped_members_keep_their_holds_and_times(self):
        """They neither keep their job from ending, nor lose these in a retry that leaves them out."""
        zkq = self.client.zkq
        self.client.write(
            "p.yaml",
            "stages: {a: {shell: 'test $FIXED'}, b: {shell: 'test $FIXED'},\n"
            "  held: {shell: 'true', after: b}, delayed: {shell: 'true', after: b}}",
        )
        job = self.client.submit("--hold", "p.yaml")
        zkq("hold", job + "/held")
        zkq("update", "--start-at=6h", job + "/delayed", code=None)
        zkq("release", job)
        self.assertEqual(self.cluster.result(job)["state"], "failed")
        job = zkq("retry", job + "/a").stdout.strip()
        self.cluster.result(job)
        job = zkq("retry", "--env=FIXED=1", job).stdout.strip()
        zkq("wait", job + "/b")
        for state in "held", "delayed":
            self.assertEqual(json.loads(zkq("show", "--json", f"{job}/{state}").stdout)["items"][0]["state"], state)

    def test_overlapping_dependencies_are_shown(self):
        self.client.write(
            "p.yaml",
            "stages: {a: {shell: 'true', start-at: 1h}, b: {shell: 'true', after: a},\n"
            "  c: {shell: 'true', final: true, after-any: a}}",
        )
        job = self.client.zkq("submit", "p.yaml").stdout.strip()
        shown = json.loads(self.client.zkq("show", "--json", job + "/c").stdout)
        self.assertEqual(shown["items"][0]["needs_any"], "a, b")

    def test_forged_stage_names_are_not_run(self):
        self.client.write("p.yaml", "stages: {a: {shell: 'true'}, b: {shell: 'echo mine; false'}}")
        job = self.client.zkq("submit", "-w", "p.yaml", code=1).stdout.strip()
        for name in "b'`echo x`'", "b $(echo x)", 'b";echo x':
            result = self.cluster.result(job)
            result["task"]["lineage"]["digests"][1]["stage"] = name
            self.cluster.client.set(self.cluster.result_path(job), json.dumps(result).encode())
            operand = self.client.zkq("wait", job, code=1).stderr.partition(": zkq logs ")[2].splitlines()[0]
            words = subprocess.check_output("printf '%s\\n' " + operand, shell=True, text=True).splitlines()
            self.assertEqual(self.client.zkq("logs", *words).stdout, "mine\n")

    def test_lowered_limits_are_named(self):
        self.client.write(
            "p.yaml",
            "stages: {a: {shell: 'false', time-limit: 1m, mem: 50M}, b: {after: a, shell: 'true'},\n"
            "  c: {after: a, shell: 'true', time-limit: 1h, mem: 90M}}",
        )
        self.client.zkq("run", "p.yaml", code=1)
        for options, lowered in (
            (["-t2m", "--mem=90M"], [("time limit", "c", "1h", "2m")]),
            (["-t1h", "--mem=60M"], [("memory", "c", "90 MiB", "60 MiB")]),
        ):
            messages = self.client.zkq("retry", "-q", "--dry-run", *options, "last").stderr
            self.assertEqual(re.findall(r"lowers the (.*) of stage (.) from (.*) to (.*);", messages), lowered)

    def test_summary_proposes_the_correction(self):
        client, zkq = self.client, self.client.zkq
        client.write("p.yaml", "env: {A: $ZKQ_QUEUE}\nstages: [{command: [test, $A, =, '$${zkq:A}']}]")
        zkq("cron", "set", "etl", "--at=@yearly", "p.yaml")
        summaries = [zkq(*start, code=1).stderr for start in (["run", "p.yaml"], ["cron", "run", "-f", "etl"])]
        self.assertIn("[test, '${A}', '=', '$${zkq:A}']", zkq("cron", "show", "etl").stdout)
        for shown in summaries:
            self.assertRegex(shown, r"test '\${A}' = '\$?\${zkq:A}'")
        client.write("p.yaml", "stages: [{command: echo corrected}]")
        zkq("cron", "set", "etl", "p.yaml")
        for summary in summaries:
            self.assertEqual(zkq(*summary.splitlines()[-1].partition(": zkq ")[2].split(), "-f").stdout, "corrected\n")

    def test_from_repeats_the_stage_or_fails(self):
        client, zkq = self.client, self.client.zkq
        client.write(
            "p.yaml", "stages: [{name: load, shell: echo 1}, {name: report, shell: echo 2}, {shell: test $OK}]"
        )
        zkq("cron", "set", "etl", "--at=@yearly", "p.yaml")
        zkq("cron", "run", "--wait", "etl", code=1)
        self.assertEqual(
            zkq("retry", "-f", "-eOK=1", "--keep-results", "--from=report", "--schedule=etl").stdout, "2\n"
        )
        self.assertIn("repeated nothing", zkq("retry", "--from=report", "--schedule=etl", code=1).stderr)
        zkq("retry", "--from=report", "--failed")

    def test_terminal_asks(self):
        self.fail_pipeline()
        for answers, code in (b"n\nn\n", 125), (b"n\ny\n", 0):
            ours, theirs = pty.openpty()
            os.write(ours, answers)
            done = subprocess.run(
                self.cluster.program("zkq") + ["retry", "-w", "--reread", "last"],
                stdin=theirs,
                stderr=theirs,
                stdout=subprocess.PIPE,
                cwd=self.client.directory,
                env=self.cluster.environment,
                check=False,
            )
            os.close(ours)
            os.close(theirs)
            self.assertEqual(done.returncode, code)
        self.assertEqual(self.logged(), ["extract-prod", "extract-prod", "transform-prod", "old-prod"])

    @stories.sanitized
    def test_task_keeps_its_options_and_input(self):
        client, zkq = self.client, self.client.zkq
        client.write("old.sh", "#!/bin/sh\n#ZKQ -e GONE=1\nexit 3\n")
        client.write("new.sh", "#!/bin/sh\n#ZKQ -e B=b\necho $1 $A $B $C $GONE $(cat - data)\n")
        for job in [], ["--array=1"]:
            client.write("data", "old")
            zkq("run", *job, "-eA", "--send=data", "./old.sh", "word", env={"A": "a"}, text="piped ", code=3)
            zkq("retry", "-w", "-eC=c", "--shell=exit 4", "last", code=4)
            zkq("retry", "-w", "--reread", "last", code=4)
            client.write("data", "new")
            zkq("retry", "-w", "--script=new.sh", "last", env={"A": "other"})
            self.assertEqual(zkq("logs", "--no-header", "last").stdout, "word a b c piped new\n")

    @stories.sanitized
    def test_large_job_with_piped_items(self):
        """The items exceed what the result of the job holds."""
        client, zkq = self.client, self.client.zkq
        items = "".join("%d %s\n" % (number, "x" * 900) for number in range(80))
        for has_store in False, True:
            if has_store:
                self.cluster.store()
            client.write("job.sh", "#!/bin/sh\n[ ${1% *} != 7 ]\n")
            zkq("run", "--each=-", "./job.sh", text=items, code=1)
            client.write("job.sh", "#!/bin/sh\necho ${1% *}\n")
            again, keep = self.proposals("--reread", "last")
            if has_store:
                self.assertIn("(80)", zkq(*again, "--dry-run").stdout)
            else:
                self.assertIn("give all items again", zkq(*again, code=1).stderr)
                self.assertIn("(80)", zkq(*again, "--dry-run", "--each=-", text=items).stdout)
            zkq(*keep, "--wait")
            self.assertEqual(zkq("logs", "--no-header", "last").stdout, "7\n")

    @stories.sanitized
    def test_own_files_count_for_one_member(self):
        """The files are inline, or in the store together with the items."""
        client, zkq = self.client, self.client.zkq
        self.cluster.store()
        client.write("convert.sh", "#!/bin/sh\ngrep -v BAD $1\n")
        for top, count in ("small", 4), ("large" + ("/" + "x" * 200) * 4, 90):
            names = ["%s/%d" % (top, number) for number in range(1, count + 1)]
            for name in names:
                client.write(name, "BAD" if name == names[1] else os.urandom(len(top)).hex())
            zkq("run", "--each=-", "--send={}", "./convert.sh", "{}", text="\n".join(names), code=1)
            client.write(names[1], "good")
            client.write(names[2], "edited")
            self.assertIn(
                "convert.sh[3] succeeded with other items or files", zkq("retry", "--reread", "last", code=1).stderr
            )
            self.assertEqual(
                sorted(zkq("retry", "-f", "--reread", "--rerun-changed", "last").stdout.split()), ["edited", "good"]
            )

    def test_one_item_or_file_changes_after_a_success(self):
        """The result has only the sums of the digests, or the store still has the items of a large job."""
        client, zkq = self.client, self.client.zkq
        self.cluster.store()
        for top, count, sending in (
            ("plain", 3, []),
            ("small", 40, ["--send={}"]),
            ("large" + ("/" + "x" * 200) * 4, 90, ["--send={}"]),
        ):
            names = ["%s/%d" % (top, number) for number in range(1, count + 1)]
            for name in *names, "other":
                client.write(name, name)
            client.write("list", "\n".join(names))
            job = zkq("submit", "-w", "--each=list", *sending, "true").stdout.strip()
            client.write("list", "\n".join(["other", *names[1:]]))
            self.assertIn("would run true (1)", zkq("retry", "--dry-run", "--rerun-changed", job).stdout)
            if sending:
                client.write("list", "\n".join(names))
                client.write(names[-2], "edited")
                self.assertIn("would run true (1)", zkq("retry", "--dry-run", "--rerun-changed", job).stdout)

    def test_kept_members_can_be_repeated_later(self):
        zkq = self.client.zkq
        zkq(
            "run",
            "--array=1-3",
            "-eTRY=1",
            "--shell=echo {}-$TRY; [ {} -le $TRY ] || [ -s %s ]" % self.client.path("log"),
            code=1,
        )
        zkq("retry", "-w", "-eTRY=2", "--keep-results", "last", code=1)
        self.client.write("log", "fixed")
        self.assertEqual(sorted(zkq("retry", "-f", "--rerun-changed", "last").stdout.split()), ["1-2", "3-2"])
        self.assertNotIn("Kept", zkq("show", "last").stdout)

    @stories.sanitized
    def test_one_pipe_corrects_several_tasks(self):
        client, zkq = self.client, self.client.zkq
        client.write("job.sh", "#!/bin/sh\ngrep new\n")
        commands = ["./job.sh"], ["./job.sh"], ["./job.sh", "other"], ["grep", "new"]
        tasks = [zkq("submit", "-w", *command, code=1).stdout.strip() for command in commands]
        self.assertEqual(zkq("retry", "-f", "--stdin=-", *tasks, text="new\n").stdout, "new\n" * 4)

    def test_file_that_a_pipe_has_replaced_is_not_needed(self):
        client, zkq = self.client, self.client.zkq
        for job in [], ["--array=1"]:
            client.write("job.sh", "#!/bin/sh\nexit 3\n")
            client.write("input", "old")
            zkq("run", *job, "--stdin=input", "./job.sh", code=3)
            # Without the script, the retry can only correct the stored definition.
            os.unlink(client.path("job.sh"))
            os.unlink(client.path("input"))
            zkq("retry", "-w", "--as-submitted", "--stdin=-", "last", text="new", code=3)
            for version in "12":
                client.write("job.sh", "#!/bin/sh\necho %s $(cat); exit 3\n" % version)
                zkq("retry", "-w", "--reread", "last", code=3)
                self.assertEqual(zkq("logs", "--no-header", "last").stdout, version + " new\n")

    def test_redirection_is_kept_with_a_warning(self):
        self.client.zkq("run", "grep", "new", text="old\n", code=1)
        self.assertIn("--stdin=FILE", self.client.zkq("retry", "-q", "--reread", "last").stderr)

    def test_large_environment_is_stored_once(self):
        self.client.zkq("run", "--here", "--shell=echo ${#LONG}; exit 3", env={"LONG": "x" * 40000}, code=3)
        self.assertEqual(self.client.zkq("retry", "-f", "--reread", "last", code=3).stdout, "40000\n")

    def test_relative_output_file(self):
        client, zkq = self.client, self.client.zkq
        client.write("job.sh", "#!/bin/sh\necho text; exit 3\n")
        os.mkdir(client.path("sub"))
        for place, options in (".", []), ("sub", ["--chdir=./sub"]):
            zkq("run", *options, "./job.sh", code=3)
            zkq("retry", "-w", "--stdout=plain", "last", code=3)
            zkq("retry", "-w", "--reread", "--stdout=reread", "last", code=3)
            zkq("cron", "set", "s", "--replace", "--at=@yearly", *options, "./job.sh")
            zkq("cron", "set", "s", "--stdout=run")
            zkq("cron", "run", "-w", "s", code=3)
            self.assertEqual([client.read(place + name) for name in ("/plain", "/reread", "/run")], ["text\n"] * 3)

    def test_program_of_a_virtual_environment(self):
        client = self.client
        client.write(".venv/main", "false")
        os.symlink("/bin/sh", client.path(".venv/python"))
        client.zkq("run", "--send=.", ".venv/python", ".venv/main", code=1)
        client.write(".venv/main", "true")
        client.zkq("retry", "-w", "--reread", "last")

    def test_schedule_from_a_file_is_replaced_only_as_a_whole(self):
        self.client.write("s.yaml", "schedules: {s: {at: '@yearly', command: cat log, send: log}}")
        self.client.zkq("cron", "apply", "s.yaml")
        self.assertIn("--replace", self.client.zkq("cron", "set", "s", "wc", "log", code=64).stderr)
        self.client.zkq("cron", "set", "s", "--mem=50M")
        self.client.zkq("cron", "run", "-w", "s")

    def test_default_is_no_change(self):
        self.client.zkq("run", "--array=0-1", "--shell=exit {}", code=1)
        self.client.zkq("retry", "--umask=22", "last")

    def test_edited_script_outside_the_directory(self):
        client, zkq = self.client, self.client.zkq
        client.write("../job.sh", "#!/bin/sh\nexit 3\n")
        job = zkq("submit", "-w", "../job.sh", code=3).stdout.strip()
        self.assertNotIn("warning", zkq("retry", "--dry-run", job).stderr)
        client.write("../job.sh", "#!/bin/sh\necho new\n")
        self.assertIn("changed or removed ../job.sh since", zkq("retry", "--dry-run", job, code=1).stderr)
        self.assertIn("as they were submitted", Client(self.cluster, "other").zkq("retry", "--dry-run", job).stderr)
        self.assertEqual(zkq("retry", "-f", "--reread", "--trust-file", job).stdout, "new\n")

    def test_reread_after_a_plain_retry(self):
        zkq = self.client.zkq
        for name, *options in ("task",), ("job", "--array=1-1"):
            zkq("cron", "set", name, "--at=@yearly", *options, "false")
            first = zkq("cron", "run", "--wait", name, code=1).stdout.strip()
            zkq("cron", "set", name, "--shell", "echo new")
            self.assertIn("--reread uses the new ones", zkq("retry", "-w", "--as-submitted", first, code=1).stderr)
            self.assertEqual(zkq("retry", "-f", "--reread", first).stdout, "new\n")
            self.assertIn("already retried", zkq("retry", "--reread", first, code=1).stderr)

    def test_name_means_the_latest_run(self):
        client, zkq = self.client, self.client.zkq
        client.write("p.yaml", "stages: [{label: load, shell: echo load}, {label: report, shell: 'false'}]")
        zkq("cron", "set", "etl", "--at=@yearly", "p.yaml")
        for year in "2025", "2026":
            zkq("cron", "run", "--wait", "--date=%s-01-01" % year, "etl", code=1)
        latest = zkq("status", "--no-header", "-oid", "last").stdout.strip()
        zkq("run", "p.yaml", code=1)
        client.write("p.yaml", "stages: [{label: load, shell: echo load}, {label: report, shell: echo report}]")
        zkq("cron", "set", "etl", "p.yaml")
        self.assertEqual(zkq("retry", "-f", "--reread", "etl").stdout, "report\n")
        self.assertIn("already retried", zkq("retry", latest, code=1).stderr)
        zkq("run", "p.yaml")
        for name in "etl", "p.yaml":
            self.assertEqual(zkq("retry", "-f", "--from=report", name).stdout, "report\n")

    def test_mutex_is_refused_for_a_pipeline(self):
        self.fail_pipeline()
        self.client.zkq("cron", "set", "etl", "--at=@yearly", "p.yaml")
        for command, operand in (["submit"], "p.yaml"), (["retry"], "last"), (["cron", "set"], "etl"):
            self.assertIn("--limit=NAME:1", self.client.zkq(*command, "--mutex=db", operand, code=64).stderr)

    @stories.sanitized
    def test_lost_files_name_their_stage(self):
        """The contents are lost, but the manifest that lists them is not."""
        self.cluster.store()
        self.client.write(
            "p.yaml",
            "stages: {make: {shell: echo precious-$((6 * 7)) >rows, return: rows},"
            " use: {receive: make, shell: 'test -s $LOG && cat rows'}}",
        )
        self.client.zkq("run", "-eLOG=" + self.client.path("log"), "--file=p.yaml", code=1)
        self.client.write("log", "fixed")
        for path in list(pathlib.Path(self.cluster.folder).rglob("*")):
            with contextlib.suppress(OSError):
                if path.is_file() and path.stat().st_size < 65536 and b"precious-42" in path.read_bytes():
                    path.unlink()
        summary = self.client.zkq("retry", "-w", "last", code=125).stderr
        self.assertIn("cannot get its files", summary)
        self.assertRegex(summary, r"(?s)zkq retry --from=make .*zkq retry --reread --from=make ")
        (again,) = self.proposals("last")
        self.assertEqual(self.client.zkq(*again, "-f").stdout, "precious-42\n")

    @stories.sanitized
    def test_run_with_the_corrected_schedule(self):
        client, zkq = self.client, self.client.zkq
        client.write("p.yaml", PIPELINE % "old")
        client.write("job.sh", SCRIPT % "transform")
        zkq("cron", "set", "etl", "--at=@yearly", "-eLOG=" + client.path("log"), "--file=p.yaml")
        zkq("cron", "run", "--wait", "-eTARGET=prod", "etl", code=1)
        instant = json.loads(zkq("show", "--json", "last").stdout)["items"][0]["scheduled_time"][:19]
        client.write("p.yaml", PIPELINE % "$ZKQ_INSTANT")
        client.write("job.sh", SCRIPT % "none")
        self.assertIn("correct the schedule", zkq("retry", "--file=p.yaml", "last", code=1).stderr)
        zkq("cron", "set", "etl", "--file=p.yaml")
        zkq("retry", "-w", "--reread", "--keep-results", "last")
        zkq("retry", "-w", "--from=report", "last")
        self.assertRegex(" ".join(self.logged()), r"^extract-prod transform-prod( %s\S*Z-prod)\1$" % instant)
        zkq("cron", "set", "one", "--at=@yearly", "false")
        zkq("cron", "run", "--wait", "one", "--", "word", code=1)
        zkq("cron", "set", "one", "echo")
        self.assertEqual(zkq("retry", "-f", "--reread", "last").stdout, "word\n")
        self.cluster.audit()

    def test_memory_for_some_members(self):
        zkq = self.client.zkq
        job = self.client.submit(
            "--array=1-3",
            "--mem=50M",
            "--shell",
            """case {}-$ZKQ_MEM-$FIXED in
            1-52428800-) echo out of memory; exit 3;; 2-*-) echo bad input; exit 3;; esac""",
        )
        zkq("wait", job, code=3)
        memory, other = (
            item["error_hash"] for item in json.loads(zkq("show", "--json", job + "[1-2]").stdout)["items"]
        )
        partial = self.cluster.result(zkq("retry", "--error", memory, "--mem=100M").stdout.strip())
        self.assertEqual((partial["state"], partial["job"]["counts"]), ("failed", {"done": 1, "skipped": 1}))
        rest = zkq("retry", "-w", "--error", other, "-e", "FIXED=1", "--keep-results").stdout.strip()
        self.assertEqual(self.cluster.result(rest)["job"]["counts"], {"done": 1})
        self.assertEqual(json.loads(zkq("status", "--json").stdout)["problems"], [])
        self.cluster.audit()

    @stories.sanitized
    def test_output_includes_earlier_members(self):
        zkq = self.client.zkq
        zkq(
            "submit",
            "-w",
            "--array=1-5",
            "--return=out",
            "-eTRY=0",
            "--shell",
            "echo {}-$TRY | tee out; [ $TRY -ge $(({} % 3)) ]",
            code=1,
        )
        zkq("retry", "-w", "-eTRY=1", "--keep-results", "last", code=1)
        self.assertIn("zkq get --apply last", zkq("retry", "-w", "-eTRY=2", "--keep-results", "last").stderr)
        expected = ["1-1\n", "2-2\n", "3-0\n", "4-1\n", "5-2\n"]
        zkq("get", "--directory={}", "last")
        self.assertEqual([self.client.read("%d/out" % number) for number in range(1, 6)], expected)
        for members, lines in ("", expected), ("[3]", expected[2:3]), ("[4-9]", expected[3:]):
            self.assertEqual(zkq("logs", "--no-header", "last" + members).stdout, "".join(lines))
        self.assertEqual(zkq("results", "last").stdout.count(",done,"), 5)
        zkq("results", "-s", "failed", "last", code=1)
        zkq("get", "last[6]", code=1)

    def fail_runs(self, *options):
        self.client.zkq("cron", "set", "dump", "--at=0 0 1 1 *", *options, "--", "sh", "-c", RUN, self.client.directory)
        runs = [self.client.zkq("cron", "run", "--wait", "dump", code=3).stdout.strip() for _ in range(3)]
        self.client.write("fixed", "")
        return runs

    @stories.sanitized
    def test_runs_take_turns(self):
        zkq = self.client.zkq
        runs = self.fail_runs()
        first, second, third = zkq("retry", *runs).stdout.split()
        self.cluster.wait(self.logged, 60, "the first retry runs")
        explanation = zkq("explain", third).stdout
        self.assertRegex(explanation, "must not overlap; 'zkq cron show dump -Q default' shows")
        self.assertNotIn("follows", explanation)
        zkq("cancel", second)
        zkq("cron", "set", "dump", "--every=1s")
        self.cluster.wait(lambda: " had not ended" in zkq("cron", "show", "dump").stdout, 60, "a run is skipped")
        self.assertNotIn(first + " had not ended", zkq("cron", "show", "dump").stdout)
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
        self.assertEqual(len(runs), 6)
        self.assertCountEqual([task.partition("_")[0] for task in self.logged()], runs)
        self.assertEqual([task.partition("_")[0] for task in self.logged()[-2:]], runs[-2:])
        self.assertFalse(os.path.exists(self.client.path("overlap")))
        self.cluster.audit()

    def test_schedule_is_removed(self):
        first, second, _ = self.client.zkq("retry", *self.fail_runs()).stdout.split()
        self.cluster.wait(self.logged, 60, "the first retry runs")
        self.client.zkq("cron", "remove", "dump")
        self.assertEqual(self.cluster.result(second)["state"], "skipped")
        self.client.write("finish", "")
        self.client.zkq("wait", first)
        self.cluster.audit()
