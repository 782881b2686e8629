# SPDX-License-Identifier: Apache-2.0
"""zkq-workflows(7) with the real Airflow. ZKQ_TEST_TOOLS names a Python environment that has Airflow 3.4 or later."""
import glob
import json
import os
import re
import signal
import urllib.request

from harness import daemonhttp, stories
from harness.stories import Ledger
from harness.zkserver import free_port
from workflows import tools
from workflows.tools import SECONDS, example


class Airflow(tools.PythonWorkflow):
    """One test, because Airflow's scheduler and API server take long to start."""

    DAGS = """
import os, zkq
from datetime import timedelta
from airflow.sdk import DAG, task_group
from zkq.airflow import ZkqOperator

def record_pid(context):
    with open(DIRECTORY + "/" + context["ti"].dag_id + ".pids", "a") as file:
        print(os.getpid(), file=file)

def lose_first_reply(context):
    def fail(*args, **options):
        zkq.Client.submit = submit
        args[0].submit(*args[1:], **options).wait()
        raise zkq.OutcomeUnknown("no reply")
    submit, zkq.Client.submit = vars(zkq.Client)["submit"], fail

def define(name, command, **options):
    with DAG(name) as globals()[name]:
        ZkqOperator(task_id="t", command="echo $ZKQ_ID >> {{ dag.dag_id }}.started; " + command,
                    task_options={"cwd": DIRECTORY, "cpus": "{{ 1 / 4 }}", "time_limit": "{{ 60 * 60 }}",
                                  "priority": "{{ 10 / 2 }}", "hold": "{{ 1 > 2 }}", "umask": "022"},
                    retry_delay=timedelta(0), on_execute_callback=record_pid, **options)

WAIT = "echo first line; until [ -e {{ dag.dag_id }}.go ]; do sleep 0.1; done; printf 'last line'"
define("flaky", "echo try $TRY; [ $TRY != 1 ] || exit 3", env={"TRY": "{{ ti.try_number }}"}, retries=1, conn_id="zkq")
define("reattach", WAIT, retries=1)
define("unnoticed", WAIT, retries=1)
define("outage", WAIT, conn_id="web")
define("unconfirmed", "true", pre_execute=lose_first_reply)
define("stopped", WAIT)
define("cancelled", WAIT)
define("timeout", WAIT, execution_timeout=timedelta(seconds=20))

with DAG("loop"):
    @task_group
    def body():
        ZkqOperator.partial(
            task_id="t", env={"I": "{{ loop.index }}", "TRY": "{{ ti.try_number }}"}, task_options={"cwd": DIRECTORY},
            retries=1, retry_delay=timedelta(0), key_prefix="zkq-request-airflow",
        ).expand(command=["[ $I.$TRY != 2.1 ] || exit 3; echo %s$I >> loop.started" % name for name in "ab"])
    body.loop(max_iterations=2)

with DAG("defaults"):
    ZkqOperator(task_id="t", command="[[ a ]] && (sleep 1; echo late > $ZKQ_RESULT_FILE) &")
    ZkqOperator(task_id="left", command=[DIRECTORY + "/leave"])
"""

    def setUp(self):
        super().setUp()
        port = free_port("127.0.0.1")
        self.address = "127.0.0.1:%d" % port
        settings = {
            "CORE__DAGS_FOLDER": self.directory,
            "CORE__LOAD_EXAMPLES": "False",
            "CORE__PARALLELISM": "3",
            "CORE__DAGS_ARE_PAUSED_AT_CREATION": "False",
            "CORE__SIMPLE_AUTH_MANAGER_ALL_ADMINS": "True",
            "CORE__HOSTNAME_CALLABLE": "socket.gethostname",
            "API__HOST": "127.0.0.1",
            "API__PORT": str(port),
            "API__WORKERS": "1",
            "API__BASE_URL": "http://" + self.address,
            "CORE__EXECUTION_API_SERVER_URL": "http://%s/execution/" % self.address,
        }
        self.environment.update(
            {"AIRFLOW__" + name: value for name, value in settings.items()},
            AIRFLOW_HOME=self.cluster.folder + "/airflow",
            AIRFLOW_CONN_ZKQ=json.dumps({"conn_type": "generic", "extra": {"timeout": 60}}),
        )
        self.environment["AIRFLOW_CONN_WEB"] = json.dumps({"conn_type": "generic", "extra": {"url": self.web_link()}})
        self.write("dags.py", "DIRECTORY = %r\n%s" % (self.directory, self.DAGS))
        self.write("leave", "#!/bin/sh\necho data > forgotten\n")
        os.chmod(self.directory + "/leave", 0o755)
        self.write("example.py", example("from airflow.sdk"))
        self.finish(self.start("airflow", "db", "migrate"), 0)
        self.finish(self.start("airflow", "dags", "reserialize"), 0)
        self.scheduler = self.start("airflow", "scheduler", "--skip-serve-logs")
        for server in self.start("airflow", "api-server"), self.scheduler:
            self.addCleanup(os.killpg, server.pid, signal.SIGKILL)
        self.wait(lambda: daemonhttp.ask(self.address, "/api/v2/version")[0] == 200, "the API server is up")
        self.token = json.loads(daemonhttp.ask(self.address, "/auth/token", seconds=60)[1])["access_token"]

    def api(self, path, body=None, method=None):
        request = urllib.request.Request(
            "http://%s/api/v2/dags/%s" % (self.address, path),
            body and json.dumps(body).encode(),
            method=method,
            headers={"Authorization": "Bearer " + self.token, "Content-Type": "application/json"},
        )
        with urllib.request.urlopen(request, timeout=SECONDS) as response:
            return json.loads(response.read() or "null")

    def trigger(self, dag):
        self.api(dag + "/dagRuns", {"dag_run_id": "r1", "logical_date": "2020-01-02T00:00:00Z"})

    def wait_state(self, dag, state, try_number):
        def has_ended():
            instance.update(self.api(dag + "/dagRuns/r1/taskInstances")["task_instances"][0])
            return instance["state"] in ("success", "failed") and instance["try_number"] >= try_number

        instance = {}
        self.wait(has_ended, "the task of %s has ended" % dag)
        self.assertEqual((instance["state"], instance["try_number"]), (state, try_number), self.log(dag, try_number))
        self.wait(lambda: self.api(dag + "/dagRuns/r1")["state"] == state, "the run of %s has ended" % dag)

    def log(self, dag, try_number):
        text = ""
        for path in glob.glob("%s/airflow/logs/dag_id=%s/*/*/attempt=%d.log" % (self.cluster.folder, dag, try_number)):
            text += self.read(path)
        return text

    def started(self, dag):
        """The ids of the zkq tasks that have run for the DAG."""
        return [line[0] for line in Ledger(self.directory, dag + ".started").lines()]

    def run_until_output(self, dag):
        """Returns the id of the zkq task and the process id of the Airflow task, once output has reached the log."""
        self.trigger(dag)
        self.wait(lambda: '"first line"' in self.log(dag, 1), "the output of %s is logged" % dag)
        return self.started(dag)[0], int(self.read(dag + ".pids"))

    def test_operator(self):
        for scenario in (
            self.check_example,
            self.check_retry_and_clear,
            self.check_loop,
            self.check_defaults_of_tasks,
            self.check_restart,
            self.check_success_while_down,
            self.check_cancels,
            self.check_lost_reply,
            self.check_outages,
        ):
            with self.subTest(scenario.__name__):
                scenario()
        self.assertEqual(self.cluster.live(), [])

    def check_example(self):
        self.trigger("report")
        self.wait_state("report", "success", 1)
        self.assertIn('"report for 2020-01-02"', self.log("report", 1))
        self.assertEqual(self.api("report/dagRuns/r1/taskInstances/build/xcomEntries/return_value")["value"], "42")

    def wait_reported(self, tries):
        """The executor reports the end of a try seconds after its state has changed. A clear at that moment crashes the
        scheduler (StaleDataError). After a deletion, it would attribute the report to the try with the same number in
        the new run, and fail it with "state mismatch"."""
        report = re.compile(r"executor event with state success for task instance .*dag_id='flaky'")
        self.wait(lambda: len(report.findall(self.scheduler.log())) == tries, "%d tries are reported" % tries)
        # The scheduler logs a report before it commits it, and sends its next heartbeat afterwards.
        heartbeat = self.scheduler_heartbeat()
        self.wait(lambda: self.scheduler_heartbeat() != heartbeat, "the scheduler has sent a heartbeat")

    def scheduler_heartbeat(self):
        health = json.loads(daemonhttp.ask(self.address, "/api/v2/monitor/health", seconds=60)[1])
        return health["scheduler"]["latest_scheduler_heartbeat"]

    def check_retry_and_clear(self):
        """A failure, a clear, and a new run with the id of a deleted one each start a new task."""
        self.trigger("flaky")
        self.wait_state("flaky", "success", 2)
        self.assertIn("exit code 3", self.log("flaky", 1))
        self.wait_reported(2)
        self.api("flaky/clearTaskInstances", {"dry_run": False, "only_failed": False, "dag_run_id": "r1"})
        self.wait_state("flaky", "success", 3)
        self.assertIn('"try 3"', self.log("flaky", 3))
        self.wait_reported(3)
        self.api("flaky/dagRuns/r1", method="DELETE")
        self.trigger("flaky")
        self.wait_state("flaky", "success", 2)
        self.assertEqual(len(set(self.started("flaky"))), 5)

    def wait_run(self, dag):
        self.wait(lambda: self.api(dag + "/dagRuns/r1")["state"] in ("success", "failed"), "the run has ended")
        self.assertEqual(self.api(dag + "/dagRuns/r1")["state"], "success")

    def check_loop(self):
        """The first try of the second iteration fails. Its retry must not take the result of the first iteration."""
        self.trigger("loop")
        self.wait_run("loop")
        self.assertEqual(sorted(self.started("loop")), ["a1", "a2", "b1", "b2"])

    def check_defaults_of_tasks(self):
        """A text runs in bash, the result of its background process counts, and the log names left files."""
        self.trigger("defaults")
        self.wait_run("defaults")
        self.assertEqual(self.api("defaults/dagRuns/r1/taskInstances/t/xcomEntries/return_value")["value"], "late")
        self.assertIn("forgotten", self.log("defaults", 1))

    def check_restart(self):
        task_id, pid = self.run_until_output("reattach")
        os.kill(pid, signal.SIGKILL)
        self.wait(lambda: "Found zkq task " + task_id in self.log("reattach", 2), "the second try finds the task")
        self.write("reattach.go", "")
        self.wait_state("reattach", "success", 2)
        self.assertRegex(self.log("reattach", 2), '(?s)"first line".*"last line"')
        self.assertEqual(self.started("reattach"), [task_id])

    def check_success_while_down(self):
        task_id, pid = self.run_until_output("unnoticed")
        stories.suspend(pid)
        self.write("unnoticed.go", "")
        self.cluster.result(task_id)
        os.kill(pid, signal.SIGKILL)
        self.wait_state("unnoticed", "success", 2)
        self.assertEqual(self.started("unnoticed"), [task_id])

    def check_cancels(self):
        self.trigger("timeout")
        task_id, _ = self.run_until_output("stopped")
        self.api("stopped/dagRuns/r1/taskInstances/t", {"new_state": "failed"}, "PATCH")
        self.assertEqual(self.cluster.result(task_id, SECONDS)["state"], "cancelled")

        task_id, _ = self.run_until_output("cancelled")
        self.cancel(task_id)
        self.wait_state("cancelled", "failed", 1)
        self.assertIn("ended in the state cancelled", self.log("cancelled", 1))

        self.wait_state("timeout", "failed", 1)
        self.assertEqual(self.cluster.result(self.started("timeout")[0])["state"], "cancelled")

    def check_lost_reply(self):
        self.trigger("unconfirmed")
        self.wait_state("unconfirmed", "success", 1)
        self.assertIn("no reply", self.log("unconfirmed", 1))
        self.assertEqual(len(self.started("unconfirmed")), 1)

    def check_outages(self):
        def wait_log(text, count=1):
            self.wait(lambda: self.log("outage", 1).count(text) >= count, "the log has '%s'" % text)

        self.trigger("outage")
        wait_log("cannot submit the task at present")
        server = self.start_web()
        wait_log('"first line"')
        server.kill()
        self.start_web()
        self.replace_worker(lambda: wait_log("task %s: " % self.started("outage")[0]))
        wait_log('"first line"', 2)
        self.write("outage.go", "")
        self.wait_state("outage", "success", 1)
        self.assertEqual([self.log("outage", 1).count(line) for line in ('"first line"', '"last line"')], [2, 1])
