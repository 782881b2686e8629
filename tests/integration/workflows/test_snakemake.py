# SPDX-License-Identifier: Apache-2.0
"""zkq-workflows(7) with the real Snakemake: that of ZKQ_TEST_TOOLS, or else Debian's."""
import glob
import json
import os
import shutil
import signal
import subprocess
import unittest

from harness import SOURCE, stories
from harness.proxy import Forwarder
from workflows import tools
from workflows.tools import SECONDS, example

TOOLS = SOURCE + "/etc/workflows"
# The major version.
INSTALLED = glob.glob(tools.PREFIX + "/lib/python*/site-packages/snakemake-*.dist-info") if tools.PREFIX else []
VERSION = int(INSTALLED[0].rpartition("/snakemake-")[2].partition(".")[0]) if INSTALLED else 7


@stories.slow
@unittest.skipUnless(tools.PREFIX or shutil.which("snakemake"), "Snakemake is missing (apt-get install snakemake)")
class Snakemake(tools.Workflow):
    SLOW = (
        'rule slow:\n    output: "{n}.out"\n    threads: 2\n    resources: mem_mb=500, runtime=90, zkq_options="--nice 7"\n'
        '    shell: "touch {output}; echo $ZKQ_ID >> started; until [ -e go ]; do sleep 0.1; done"\n'
    )

    def setUp(self):
        super().setUp()
        os.makedirs(self.cluster.folder + "/xdg/snakemake")
        os.symlink(TOOLS + "/snakemake", self.cluster.folder + "/xdg/snakemake/zkq")
        # With CI=true, Snakemake 7 polls every second instead of every ten.
        self.environment.update(XDG_CONFIG_DIRS=self.cluster.folder + "/xdg", CI="true")
        self.environment["TMPDIR"] = self.cluster.folder

    def snakemake(self, *arguments):
        polling = ["--seconds-between-status-checks=1"] if VERSION >= 8 else []
        return self.start("snakemake", *polling, "--profile", "zkq", *arguments)

    def wait_for_sidecar(self):
        self.wait(lambda: not glob.glob(self.cluster.folder + "/zkq-snakemake.*"), "the sidecar has ended")

    def test_success(self):
        self.write("Snakefile", example("rule all:"))
        self.write("a.txt", "b\na\n")
        self.write("b.txt", "c\n")
        self.finish(self.start("sh", "-c", example("snakemake --profile zkq")), 0)
        self.assertEqual(self.read("a.sorted") + self.read("b.sorted"), "a\nb\nc\n")
        self.assertEqual([(task["name"], task["state"]) for task in self.tasks()], [("sort", "done")] * 2)

    def check_interrupted_job(self, interrupt):
        """The first task leaves half of its output. Snakemake must remove that before the job runs again."""
        self.write(
            "Snakefile",
            'rule table:\n    output: "out"\n    shell: "trap \'\' TERM; echo first >> out; echo $ZKQ_ID >> started; '
            '[ $ZKQ_WORKER = w2 ] || sleep 1000; echo second >> out"\n',
        )
        self.cluster.zkq("queue", "create", "other")
        worker = self.cluster.worker("doomed", queues="other")
        snakemake = self.snakemake(
            "--retries=1", "--default-resources", "zkq_queue=other", "zkq_options='--kill-grace 0'"
        )
        self.wait_started(1)
        interrupt(worker)
        self.cluster.worker("w2", queues="other")
        self.finish(snakemake, 0)
        self.assertEqual((self.read("out"), self.states()), ("first\nsecond\n", ["done", "lost"]))

    def test_lost_worker(self):
        self.check_interrupted_job(lambda worker: worker.kill())

    def test_drain_with_deadline(self):
        self.check_interrupted_job(lambda _: self.cluster.zkq("worker", "drain", "--deadline=1s", "doomed"))

    def requested_memory(self, *arguments):
        """Returns the MiB that the task of each rule requests, and Snakemake's output."""
        rules = {
            "plain": "",
            "grouped": 'group: "grouped"',
            "large": 'input: "large.in"',
            "many": 'input: ["empty.in"] * 120',
            "own": "resources: mem_mb=1500",
            "same": "resources: mem_mb=1000",
            "mib": "resources: mem_mib=600",
            "text": 'resources: mem="2GB"',
        }
        self.write("empty.in", "")
        self.write("large.in", "")
        os.truncate(self.directory + "/large.in", 700_300_000)
        self.write(
            "Snakefile",
            "".join(
                'rule %s:\n    output: "%s.out"\n    %s\n    shell: "echo ${{ZKQ_MEM-0}} > {output}"\n'
                % (name, name, line)
                for name, line in rules.items()
            ),
        )
        output = self.finish(self.snakemake(*rules, *arguments), 0)
        return {name: int(self.read(name + ".out")) >> 20 for name in rules}, output

    # Snakemake 9 converts mem_mib to mem_mb.
    MEMORY = dict(plain=0, grouped=0, large=0, many=0, own=1500, same=1000, mib=629 if VERSION >= 9 else 600, text=2000)

    def test_default_memory_is_no_limit(self):
        memory, output = self.requested_memory()
        self.assertEqual(memory, self.MEMORY)
        self.assertNotIn("warning: mem_mb", output)

    def test_default_memory_turned_off(self):
        memory, output = self.requested_memory("--default-resources", "mem_mb=0", "zkq_queue=default")
        self.assertEqual(memory, self.MEMORY)
        self.assertNotIn("warning: mem_mb", output)

    def test_default_memory_with_other_default_resources(self):
        """The option brings Snakemake's default back."""
        memory, output = self.requested_memory("--default-resources", "zkq_options='--nice 7'", "zkq_queue=default")
        self.assertEqual(memory, dict(self.MEMORY, same=0))
        self.assertEqual(output.count("add mem_mb=0 to --default-resources"), 1)

    def test_default_memory_that_cannot_be_recognized(self):
        """A limit that may be Snakemake's default has a warning."""
        rule = 'rule r:\n    output: "out"\n    %s\n    shell: "echo ${{ZKQ_MEM-0}} > {output}"\n'
        for line, defaults in ('group: "g"\n    resources: disk_mb=7', ["zkq_queue=default"]), ("", []):
            self.write("Snakefile", rule % line)
            output = self.finish(self.snakemake("--force", "--default-resources", *defaults), 0)
            is_limit = int(self.read("out")) > 0
            self.assertIn("is a hard limit" if is_limit else "is not requested", output)

    def test_background_process(self):
        """The output is complete when the next rule reads it, and temporary files cause no warning."""
        self.write(
            "Snakefile",
            'rule copy:\n    input: "a"\n    output: "b"\n    shell: "cp a b"\n'
            'rule slow:\n    output: "a"\n    shell: "date > $(mktemp); touch a; '
            '(until [ -e go ]; do sleep 0.1; done; echo complete > a) > /dev/null 2>&1 &"\n',
        )
        snakemake = self.snakemake()
        self.wait(lambda: "background" in json.dumps(self.tasks()), "the task waits for its background process")
        self.write("go", "")
        self.finish(snakemake, 0)
        self.assertEqual(self.read("b"), "complete\n")
        self.assertNotIn(
            "left_files", self.cluster.zkq("show", "--json", *(task["id"] for task in self.tasks())).stdout
        )

    def test_failure(self):
        self.write("Snakefile", 'rule broken:\n    output: "out"\n    shell: "echo $((6 * 7)) errors >&2; exit 3"\n')
        output = self.finish(self.snakemake("--retries=1"), 1)
        self.assertIn("42 errors", output)
        self.assertEqual(self.states(), ["failed"] * 2)
        self.assertIn("42 errors", self.read(".snakemake/zkq/broken/%s.log" % self.tasks()[0]["id"]))

    def test_rule_that_fits_on_no_worker(self):
        self.write("Snakefile", 'rule wide:\n    output: "out"\n    threads: 8\n    shell: "touch {output}"\n')
        snakemake = self.snakemake(*(["--cores=8"] if VERSION == 8 else []))
        self.wait(lambda: "needs 8" in snakemake.log(), "the explanation")
        self.cluster.worker("w2", 8, extra=["--resource=mem(16G)"])
        self.assertEqual(self.finish(snakemake, 0).count("no worker can run"), 1)

    def test_interrupt(self):
        self.write("Snakefile", self.SLOW)
        snakemake = self.snakemake("1.out", "2.out", "3.out")
        self.wait_started(2)
        self.wait(lambda: snakemake.log().count("Submitted job") == 3, "three jobs are submitted")
        os.killpg(snakemake.pid, signal.SIGINT)
        self.finish(snakemake, 1)
        self.wait(lambda: self.states() == ["cancelled"] * 3, "the tasks are cancelled")

    def check_interrupt_during_status_check(self, kill):
        """Snakemake 8 and later forget their jobs while they check them. A "zkq" that waits prolongs the check."""
        os.mkdir(self.directory + "/bin")
        self.write(
            "bin/zkq",
            '#!/bin/sh\nif [ "$1" = status ] && [ -e hold ]; then\n'
            "    touch checking; while [ -e hold ]; do sleep 0.1; done\n"
            'fi\nexec %s "$@"\n' % shutil.which("zkq", path=self.environment["PATH"]),
        )
        os.chmod(self.directory + "/bin/zkq", 0o755)
        self.environment["PATH"] = self.directory + "/bin:" + self.environment["PATH"]
        self.write("Snakefile", self.SLOW)
        snakemake = self.snakemake("1.out", "2.out", "3.out")
        self.wait(lambda: snakemake.log().count("with external jobid") == 3, "three jobs are submitted")
        self.write("hold", "")
        self.wait(lambda: self.exists("checking"), "Snakemake checks a job")
        kill(snakemake.pid, signal.SIGINT)
        self.wait(lambda: "Terminating processes" in snakemake.log(), "Snakemake has noticed the signal")
        os.remove(self.directory + "/hold")
        self.finish(snakemake, 1)
        self.wait(lambda: self.states() == ["cancelled"] * 3, "the tasks are cancelled")
        self.wait_for_sidecar()

    def test_interrupt_during_status_check(self):
        self.check_interrupt_during_status_check(os.killpg)

    def test_interrupt_of_snakemake_alone(self):
        self.check_interrupt_during_status_check(os.kill)

    def test_immediate_submit(self):
        """These tasks are meant to outlive Snakemake."""
        self.write("Snakefile", self.SLOW)
        self.finish(self.snakemake("--immediate-submit", "--notemp", "1.out"), 0)
        self.wait_for_sidecar()
        (task_id,) = self.wait_started(1)
        self.write("go", "")
        self.assertEqual(self.cluster.result(task_id, SECONDS)["state"], "done")

    def test_interrupt_during_submission(self):
        with Forwarder(self.cluster.ensemble.address) as proxy:
            proxy.delay(0.5)
            self.write("Snakefile", self.SLOW)
            self.environment["ZKQ_ZK"] = proxy.endpoint + self.cluster.ensemble.chroot
            snakemake = self.snakemake("1.out")
            self.wait(self.cluster.live, "the task is stored")
            os.killpg(snakemake.pid, signal.SIGINT)
            self.finish(snakemake, 1)
            self.wait(lambda: self.states() == ["cancelled"], "the task is cancelled")

    def test_resources_and_cancel_from_outside(self):
        self.write("Snakefile", self.SLOW)
        snakemake = self.snakemake("1.out")
        (task_id,) = self.wait_started(1)
        task = self.definition(task_id)
        self.assertEqual(
            [task["cpus"], task["resources"], task["time_limit"], task["nice"]], [2, {"mem": 500 << 20}, 5400, 7]
        )
        self.cancel(task_id)
        self.assertIn("CANCELLED", self.finish(snakemake, 1))
        self.assertFalse(self.exists("1.out"))

    def test_outage_and_removed_result(self):
        """Snakemake outlasts an outage, and recognizes success although the result has been removed meanwhile."""
        with Forwarder(self.cluster.ensemble.address) as proxy:
            self.write("Snakefile", self.SLOW)
            self.environment["ZKQ_ZK"] = proxy.endpoint + self.cluster.ensemble.chroot
            snakemake = self.snakemake("1.out")
            (task_id,) = self.wait_started(1)
            proxy.cut()
            self.wait(lambda: "cannot reach ZooKeeper" in snakemake.log(), "a status query fails")
            self.write("go", "")
            self.cluster.result(task_id, SECONDS)
            self.cluster.client.delete(self.cluster.result_path(task_id))
            proxy.forward()
            self.assertIn("no such task", self.finish(snakemake, 0))
        self.assertTrue(self.exists("1.out"))
        # The output of a job is no proof of success.
        self.write(".snakemake/zkq/slow/default.0.zzzzzzzzzzzz.log", "zkq: job succeeded\n")
        unknown = subprocess.run(
            [TOOLS + "/snakemake/zkq-snakemake-status", "default.0.zzzzzzzzzzzz"],
            cwd=self.directory,
            env=self.cluster.environment,
            stdout=subprocess.PIPE,
            text=True,
            check=True,
        )
        self.assertEqual(unknown.stdout, "failed\n")
