# SPDX-License-Identifier: Apache-2.0
"""zkq-workflows(7) with the real make and Snakemake. workflowspy.py covers Dask and Airflow."""
import json
import os
import shutil
import signal
import subprocess
import unittest

import samples
import stories
from proxy import Forwarder
from stories import Cluster, Daemon, Ledger

TOOLS = samples.TOP + "/etc/workflows"
# A loaded machine needs several seconds to start Snakemake, Dask or Airflow.
SECONDS = 180


def example(first_words):
    """Returns the example of zkq-workflows(7) that starts with these words."""
    found, _ = samples.samples_of(samples.TOP + "/man/zkq-workflows.7")
    text, = (sample.text for sample in found if sample.text.startswith(first_words))
    return text + "\n"


class Workflow(unittest.TestCase):
    """A cluster with one worker of four slots, and a project directory from which a tool is run."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.cluster.dispatcher("d1")
        self.worker = self.cluster.worker("w1", 4, extra=["--resource=mem(16G)"])
        self.cluster.ready(1)
        self.directory = self.cluster.folder + "/my project"
        os.mkdir(self.directory)
        self.environment = {name: value for name, value in self.cluster.environment.items()
                            if not name.startswith(("MAKE", "MFLAGS"))}
        self.environment["PATH"] = TOOLS + ":" + self.environment["PATH"]

    def write(self, name, text):
        with open(os.path.join(self.directory, name), "w", encoding="utf-8") as file:
            file.write(text)

    def read(self, name):
        with open(os.path.join(self.directory, name), encoding="utf-8") as file:
            return file.read()

    def exists(self, name):
        return os.path.exists(os.path.join(self.directory, name))

    def start(self, *command):
        """Starts a command in its own process group, as an interactive shell does."""
        tool = Daemon("tool", ["setsid", "env", "--default-signal=INT", *command], self.environment, self.directory)
        tool.expected = True
        self.addCleanup(lambda: print(tool.log()[-6000:]))
        return tool

    def finish(self, tool, status):
        """Waits for the tool, checks its exit status, and returns its output."""
        self.assertEqual(tool.process.wait(SECONDS), status, tool.log()[-3000:])
        return tool.log()

    def wait(self, condition, what):
        return self.cluster.wait(condition, SECONDS, what)

    def wait_started(self, count):
        """Waits until this many tasks have written their ids to the file "started", and returns the ids."""
        ledger = Ledger(self.directory, "started")
        self.wait(lambda: len(ledger.lines()) >= count, "%d tasks have started" % count)
        return [line[0] for line in ledger.lines()]

    def tasks(self):
        return json.loads(self.cluster.zkq("status", "--all", "--json").stdout)["items"]

    def states(self):
        return sorted(task["state"] for task in self.tasks())

    def definition(self, task_id):
        return json.loads(self.cluster.zkq("show", "--json", task_id).stdout)["items"][0]["task"]

    def cancel(self, task_id):
        self.assertEqual(self.cluster.zkq("cancel", task_id).returncode, 0)


@unittest.skipUnless(shutil.which("make"), "make is missing")
class Make(Workflow):
    SLOW = "%.out:\n\techo partial > $@; echo $$ZKQ_ID >> started; sleep 600\n"
    WRITES_LATE = "%.out:\n\ttrap 'echo partial > $@; exit 1' TERM; echo $$ZKQ_ID >> started; while :; do sleep 0.1; done\n"

    def make(self, *arguments):
        return self.start("zkq-make", *arguments)

    def test_build(self):
        self.write("Makefile", example("all: "))
        self.write("a.txt", "b\na\n")
        self.write("b.txt", "c\n")
        self.finish(self.start("sh", "-c", example("zkq-make")), 0)
        self.assertEqual(self.read("merged.txt"), "a\nb\nc\n")
        self.assertEqual(self.states(), ["done"] * 3)

        # The two recipes of the recursive make finish only if they run at the same time.
        os.mkdir(self.directory + "/sub")
        self.write("Makefile", "export A = from make\nall:\n\tcd sub && $(MAKE) x y\n"
                   "fail:\n\techo partial > $@; echo broken >&2; exit 3\n")
        self.write("sub/Makefile", "x y:\n\t@$(SHELL) -c 'echo $$ZKQ_WORKER, $$A, $$B, $$C' > $@; "
                   "until [[ -e x && -e y ]]; do sleep 0.1; done\n")
        self.environment.update(B="from the environment", ZKQ_SH_SHELL="bash")
        self.assertNotIn("jobserver", self.finish(self.make("-j2", "C=from the command line"), 0))
        self.assertEqual(self.read("sub/x"), "w1, from make, from the environment, from the command line\n")
        self.assertEqual(self.states(), ["done"] * 5)
        self.assertRegex(self.finish(self.make("fail"), 2), r"(?m)^broken\n.*fail\] Error 3$")

    def interrupt(self, send, number, *command):
        """Interrupts a build of six targets: four run, one waits for a slot, and one has not been submitted."""
        self.write("started", "")
        make = self.start(*command, "-j5", *("%d-%d.out" % (number, n) for n in range(6)))
        self.wait_started(4)
        self.wait(lambda: len(self.cluster.live()) == 5, "one task waits")
        send(make.pid, number)
        self.finish(make, -number)
        self.assertEqual(self.cluster.live(), [])

    def test_interrupt(self):
        """When make exits, no task is left, and no incomplete target, although the tasks write until they end."""
        self.write("Makefile", self.WRITES_LATE)
        for send, number, option in ((os.killpg, signal.SIGINT, "-S"), (os.kill, signal.SIGTERM, "-k"),
                                     (os.killpg, signal.SIGHUP, "-i")):
            self.interrupt(send, number, "zkq-make", option)
            self.assertEqual([name for name in os.listdir(self.directory) if name.endswith(".out")], [])
        self.assertEqual(self.states(), ["cancelled"] * 15)

    def test_interrupt_of_plain_make(self):
        self.write("Makefile", self.SLOW)
        for send, number in (os.killpg, signal.SIGINT), (os.kill, signal.SIGTERM):
            self.interrupt(send, number, "make", "SHELL=zkq-sh")
        self.assertEqual(self.states(), ["cancelled"] * 10)

    def test_interrupt_of_recursive_make(self):
        self.write("Makefile", "all:\n\t+if env A=1 zkq-make a.out b.out; then :; fi\n.PRECIOUS: b.out\n"
                   + self.WRITES_LATE)
        make = self.make("-j2")
        self.wait_started(2)
        os.killpg(make.pid, signal.SIGINT)
        self.finish(make, -signal.SIGINT)
        self.assertEqual((self.exists("a.out"), self.exists("b.out")), (False, True))
        self.assertEqual(self.states(), ["cancelled"] * 2)

    def test_interrupt_with_closed_pipe(self):
        """In "zkq-make 2>&1 | tee log", Ctrl-C kills tee before make reports that it deletes the target."""
        self.write("Makefile", self.WRITES_LATE)
        make = subprocess.Popen(["zkq-make", "a.out"], env=self.environment, cwd=self.directory,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.wait_started(1)
        make.stdout.close()
        make.terminate()
        self.assertEqual(make.wait(SECONDS), -signal.SIGTERM)
        self.assertFalse(self.exists("a.out"))

    def test_interrupt_while_suspended(self):
        """Ctrl-Z, followed by "kill %1"."""
        self.write("Makefile", self.WRITES_LATE)
        make = self.make("a.out")
        self.wait_started(1)
        make.signal(signal.SIGTSTP)
        os.waitid(os.P_PID, make.pid, os.WSTOPPED)
        make.signal(signal.SIGTERM)
        make.signal(signal.SIGCONT)
        self.finish(make, -signal.SIGTERM)
        self.assertFalse(self.exists("a.out"))

    def test_second_interrupt(self):
        """zkq-make exits without waiting, but the target is deleted only after the task has ended."""
        self.write("Makefile", "a.out: export ZKQ_SH_OPTIONS = --kill-grace=10m\n"
                   "a.out:\n\ttrap '' TERM; touch $@; echo $$ZKQ_ID >> started; until [ -e go ]; do sleep 0.1; done\n")
        make = self.make()
        self.wait_started(1)
        self.wait(lambda: make.signal(signal.SIGINT) or not make.alive(), "zkq-make exits")
        self.assertTrue(self.exists("a.out"))
        self.write("go", "")
        self.wait(lambda: not self.exists("a.out"), "the target is deleted")

    def test_interrupt_during_submission(self):
        """The task is cancelled even if the signal arrives before the client has learned its id."""
        with Forwarder(self.cluster.ensemble.address) as proxy:
            proxy.delay(0.2)
            self.write("Makefile", self.SLOW)
            self.environment["ZKQ_ZK"] = proxy.endpoint + self.cluster.ensemble.chroot
            make = self.make("a.out")
            self.wait(self.cluster.live, "the task is stored")
            os.killpg(make.pid, signal.SIGINT)
            self.finish(make, -signal.SIGINT)
        self.assertEqual(self.states(), ["cancelled"])

    def test_cancel_from_outside(self):
        self.write("Makefile", self.SLOW + "a.out: export ZKQ_SH_OPTIONS = --cpus=2 --name=big\n")
        make = self.make("a.out")
        task_id, = self.wait_started(1)
        self.assertEqual(self.definition(task_id)["cpus"], 2)
        self.cancel(task_id)
        self.assertIn(task_id + ": CANCELLED", self.finish(make, 2))
        self.assertFalse(self.exists("a.out"))


@stories.slow
@unittest.skipUnless(shutil.which("snakemake"), "Snakemake is missing (apt-get install snakemake)")
class Snakemake(Workflow):
    SLOW = ('rule slow:\n    output: "{n}.out"\n    threads: 2\n    resources: mem_mb=500, runtime=90, zkq_options="--nice 7"\n'
            '    shell: "touch {output}; echo $ZKQ_ID >> started; until [ -e go ]; do sleep 0.1; done"\n')

    def setUp(self):
        super().setUp()
        os.makedirs(self.cluster.folder + "/xdg/snakemake")
        os.symlink(TOOLS + "/snakemake", self.cluster.folder + "/xdg/snakemake/zkq")
        # With CI=true, Snakemake polls every second instead of every ten.
        self.environment.update(XDG_CONFIG_DIRS=self.cluster.folder + "/xdg", CI="true")

    def snakemake(self, *arguments):
        return self.start("snakemake", "--profile", "zkq", *arguments)

    def test_success(self):
        self.write("Snakefile", example("rule all:"))
        self.write("a.txt", "b\na\n")
        self.write("b.txt", "c\n")
        self.finish(self.start("sh", "-c", example("snakemake --profile zkq")), 0)
        self.assertEqual(self.read("a.sorted") + self.read("b.sorted"), "a\nb\nc\n")
        self.assertEqual([(task["name"], task["state"]) for task in self.tasks()], [("sort", "done")] * 2)

    def test_failure(self):
        self.write("Snakefile", 'rule broken:\n    output: "out"\n    shell: "echo $((6 * 7)) errors >&2; exit 3"\n')
        output = self.finish(self.snakemake("--retries=1"), 1)
        self.assertIn("42 errors", output)
        self.assertEqual(self.states(), ["failed"] * 2)
        self.assertIn("42 errors", self.read(".snakemake/zkq/broken/%s.log" % self.tasks()[0]["id"]))

    def test_interrupt(self):
        self.write("Snakefile", self.SLOW)
        snakemake = self.snakemake("1.out", "2.out", "3.out")
        self.wait_started(2)
        self.wait(lambda: snakemake.log().count("Submitted job") == 3, "three jobs are submitted")
        os.killpg(snakemake.pid, signal.SIGINT)
        self.finish(snakemake, 1)
        self.wait(lambda: self.states() == ["cancelled"] * 3, "the tasks are cancelled")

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
        task_id, = self.wait_started(1)
        task = self.definition(task_id)
        self.assertEqual([task["cpus"], task["resources"], task["time_limit"], task["nice"]],
                         [2, {"mem": 500 << 20}, 5400, 7])
        self.cancel(task_id)
        self.assertIn("CANCELLED", self.finish(snakemake, 1))
        self.assertFalse(self.exists("1.out"))

    def test_outage_and_removed_result(self):
        """Snakemake outlasts an outage, and recognizes success although the result has been removed meanwhile."""
        with Forwarder(self.cluster.ensemble.address) as proxy:
            self.write("Snakefile", self.SLOW)
            self.environment["ZKQ_ZK"] = proxy.endpoint + self.cluster.ensemble.chroot
            snakemake = self.snakemake("1.out")
            task_id, = self.wait_started(1)
            proxy.cut()
            self.wait(lambda: "cannot reach ZooKeeper" in snakemake.log(), "a status query fails")
            self.write("go", "")
            self.cluster.result(task_id, SECONDS)
            self.cluster.client.delete(self.cluster.result_path(task_id))
            proxy.forward()
            self.assertIn("no such task", self.finish(snakemake, 0))
        self.assertTrue(self.exists("1.out"))
        unknown = subprocess.run([TOOLS + "/snakemake/zkq-snakemake-status", "default.0.zzzzzzzzzzzz"],
                                 env=self.cluster.environment, stdout=subprocess.PIPE, text=True, check=True)
        self.assertEqual(unknown.stdout, "failed\n")
