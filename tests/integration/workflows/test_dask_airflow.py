# SPDX-License-Identifier: Apache-2.0
"""zkq-workflows(7) with the real Dask and Airflow. The stage "workflows" of tests/run installs them.

ZKQ_TEST_TOOLS names a Python environment that has dask-jobqueue and Airflow 3.
"""
import glob
import json
import os
import re
import signal
import textwrap
import unittest
import urllib.request

from harness import daemonhttp, stories
from harness.stories import Ledger
from harness.zkserver import free_port
from workflows import test_snakemake
from workflows.test_snakemake import example

PREFIX = os.environ.get("ZKQ_TEST_TOOLS", "")


@stories.slow
@unittest.skipUnless(PREFIX, "ZKQ_TEST_TOOLS is not set; use 'sh tests/run workflows'")
class PythonWorkflow(test_snakemake.Workflow):
    def setUp(self):
        super().setUp()
        self.environment.update(
            PATH="%s/bin:%s" % (PREFIX, self.environment["PATH"]),
            HOME=self.cluster.folder,
            PYTHONPATH=stories.OPTIONS.build + "/python",
        )
        self.web_command = [
            "zkq",
            "web",
            "--http-address=127.0.0.1:%d" % free_port("127.0.0.1"),
            "--allow-actions",
            "--link-key-file=%s/link-key" % self.cluster.folder,
        ]

    def web_link(self):
        """Returns the URL with its key, and leaves the server stopped."""
        server = self.start_web()
        link = self.wait(lambda: re.search(r"(http://\S+#key=\S+)\s", server.log()), "the link is printed")[1]
        server.kill()
        return link

    def start_web(self):
        server = self.start(*self.web_command)
        self.addCleanup(server.kill)
        return server

    def wait_log(self, tool, text):
        self.wait(lambda: text in tool.log() or not tool.alive(), "the log has '%s'" % text)
        self.assertIn(text, tool.log())

    def replace_worker(self, meanwhile=lambda: None):
        """Scales in and out again."""
        self.cluster.zkq("worker", "drain", "--mode=requeue", "w1")
        self.wait(lambda: not self.cluster.claims(), "the worker has returned its tasks")
        self.worker.terminate()
        meanwhile()
        self.cluster.worker("w2", 4, extra=["--resource=mem(16G)"])


class Dask(PythonWorkflow):
    own_server = True
    PROLOGUE = """\
import os, signal, subprocess, time
import distributed, zkq
from zkq.dask import ZkqCluster

def start(**options):
    cluster = ZkqCluster(cores=1, memory="1GiB", **options)
    return cluster, distributed.Client(cluster)

def wait(condition):
    while not condition():
        time.sleep(0.1)

def workers(client):
    return client.run(lambda: (os.environ["ZKQ_ID"], int(os.environ["ZKQ_ATTEMPT"]), os.getpid(), os.getppid()))

def slow_square(x):
    time.sleep(0.05)
    return x * x

tasks = zkq.Client()
"""

    def setUp(self):
        super().setUp()
        os.makedirs(self.cluster.folder + "/.config/dask")
        self.write(
            "../.config/dask/test.json",
            json.dumps(
                {
                    "distributed": {"deploy": {"lost-worker-timeout": "10m"}},  # a restart is slow on a loaded machine
                    "jobqueue": {
                        "zkq": {
                            "scheduler-options": {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"},
                            "local-directory": self.cluster.folder,
                            "worker-extra-args": ["--no-dashboard"],
                        }
                    },
                }
            ),
        )

    def python(self, program):
        self.write("program.py", self.PROLOGUE + textwrap.dedent(program))
        return self.start("python", "program.py")

    def test_example(self):
        self.write("program.py", example("from dask.distributed"))
        self.assertIn("328350\n", self.finish(self.start("python", "program.py"), 0))
        self.assertEqual((len(self.tasks()), self.cluster.live()), (2, []))

    def test_example_of_an_executor(self):
        self.write("program.py", example("from dask.distributed", "zkq-python.7.md"))
        self.assertIn("[1, 2]\n", self.finish(self.start("python", "program.py"), 0))

    def test_scale_and_adapt(self):
        output = self.finish(
            self.python(
                """
            cluster, client = start(walltime="01:30:00", task_options={"env": {"COLOUR": "red"}, "cwd": "/"})
            cluster.scale(5)
            client.wait_for_workers(4)
            wait(lambda: len(tasks.tasks()) == 5)
            task = tasks.task(tasks.tasks()[0].id).info["task"]
            assert (task["time_limit"], task["resources"]) == (5400, {"mem": 1 << 30}), task
            assert client.submit(os.getenv, "COLOUR").result() == "red"
            assert set(client.nthreads().values()) == {1} and client.submit(os.getcwd).result() == "/"
            assert isinstance(client.submit(divmod, 1, 0).exception(), ZeroDivisionError)
            cluster.scale(0)
            wait(lambda: not tasks.tasks())

            cluster.adapt(minimum=0, maximum=2, interval="200ms")
            assert sum(client.gather(client.map(slow_square, range(100)))) == 328350
            wait(lambda: not tasks.tasks())
            client.close()
            cluster.close()
            """
            ),
            0,
        )
        self.assertNotIn("Dask worker", output)

    def test_killed_and_cancelled_workers(self):
        """zkq restarts a killed worker. Dask reports a cancelled one, and adaptive scaling replaces it."""
        output = self.finish(
            self.python(
                """
            cluster, client = start(n_workers=1)
            client.wait_for_workers(1)
            (first, _, worker, nanny), = workers(client).values()
            futures = client.map(slow_square, range(100))
            distributed.wait(futures, return_when="FIRST_COMPLETED")
            os.kill(nanny, signal.SIGKILL)
            assert sum(client.gather(futures)) == 328350
            assert [one[:2] for one in workers(client).values()] == [(first, 2)]

            cluster.adapt(minimum=1, maximum=1, interval="200ms")
            (second, *_), = workers(client).values()
            subprocess.run(["zkq", "cancel", second], check=True)
            assert client.submit(os.getenv, "ZKQ_ID").result() != second
            client.close()
            cluster.close()
            assert not tasks.tasks()
            """
            ),
            0,
        )
        self.assertRegex(output, "Dask worker .* ended in the state cancelled")

    def test_worker_cannot_start(self):
        output = self.finish(
            self.python(
                """
            cluster, client = start(n_workers=1, python="/no/such/python")
            wait(lambda: tasks.tasks(states=["failed"]) and not cluster.workers)
            """
            ),
            0,
        )
        self.assertRegex(output, "Dask worker .* failed.*/no/such/python")

    def test_refused_submission_is_raised(self):
        output = self.finish(
            self.python(
                """
            import concurrent.futures, unittest
            raises = unittest.TestCase().assertRaises
            raises(zkq.NotFound, start, queue="nowhere")
            raises(zkq.Invalid, start, task_options={"cpu": 1})
            open("data", "w").close()
            cluster, client = start(task_options={"send": "data"})
            os.remove("data")
            with raises(FileNotFoundError), cluster:
                future = client.submit(abs, -1)
                cluster.scale(1)
                raises(FileNotFoundError, client.wait_for_workers, 1)
                raises(concurrent.futures.CancelledError, future.result)
                print("all have raised")
            """
            ),
            0,
        )
        self.assertRegex(output, "cannot submit Dask worker .*data")
        self.assertIn("all have raised", output)

    def test_other_copies_of_a_module_are_not_used(self):
        """The files change while the task is held, as if the worker had its own file system."""
        program = """
            from pathlib import Path
            os.makedirs("installed", exist_ok=True)
            for name in "stale", "absent", "shared":
                Path(name + ".py").write_text("VALUE = 'right' # " + os.urandom(%d).hex())
            import absent, shared, stale
            options = {"hold": True, "env": {"PYTHONPATH": os.path.abspath("installed")}}
            cluster, client = start(n_workers=1, task_options=options)
            wait(tasks.tasks)
            os.remove("absent.py")
            for path in "stale.py", "installed/absent.py":
                Path(path).write_text("VALUE = 'wrong'")
            tasks.tasks()[0].release()
            assert client.submit(lambda: shared.__file__).result() == shared.__file__
            for future in client.map(lambda name: __import__(name).VALUE, ["stale", "absent"]):
                print("outcome:", future.exception() or future.result())
            Path("installed/shared.py").write_text("VALUE = 'uploaded'")
            client.upload_file("installed/shared.py")
            assert client.submit(lambda: shared.VALUE).result() == "uploaded"
            """
        for size, outcome in (1, "right"), (100000, "the local module"):
            output = self.finish(self.python(program % size), 0)
            self.assertEqual(output.count("outcome: " + outcome), 2, output)

    def test_local_modules(self):
        """A module reaches the worker within the task, through a shared directory, or through the store."""
        program = """
            import shutil, sys
            os.makedirs("private")
            with open("private/project.py", "w") as file:
                print("def answer(): return 42 #", os.urandom(%d).hex(), file=file)
            sys.path.insert(0, "private")
            import project
            cluster, client = start(n_workers=1, task_options={"hold": True})
            wait(tasks.tasks)
            if %r:
                os.remove("private/project.py")
            tasks.tasks()[0].release()
            assert client.submit(project.answer).result() == 42
            assert client.submit(os.getcwd).result() == os.getcwd()
            shutil.rmtree("private")
            """
        self.assertNotIn("Dask worker", self.finish(self.python(program % (1, True)), 0))
        self.assertIn("cannot send project", self.finish(self.python(program % (100000, False)), 0))
        self.cluster.store()
        self.assertNotIn("Dask worker", self.finish(self.python(program % (100000, True)), 0))

    def test_missing_module_fails_the_call(self):
        output = self.finish(
            self.python(
                """
            import dask, sys, types
            sys.modules["nowhere"] = module = types.ModuleType("nowhere")
            exec("def answer(): return 42", vars(module))
            dask.config.set({"distributed.scheduler.allowed-failures": 1})
            cluster, client = start(n_workers=1)
            assert client.submit(module.answer).exception()
            assert client.submit(abs, -1).result() == 1
            """
            ),
            0,
        )
        self.assertRegex(output, "Dask worker .*No module named 'nowhere'")

    def test_adapt_replaces_every_ended_job(self):
        self.finish(
            self.python(
                """
            cluster, client = start(walltime=0.1, job_script_prologue=["exec sleep 600"])
            cluster.adapt(minimum=1, maximum=1, interval="1ms")
            wait(lambda: len(tasks.tasks(states=["timeout"])) >= 10)

            # Scale up between the end of a job and its closing, which the lock delays.
            cluster, client = start(n_workers=1, task_options={"name": "held", "hold": True})
            wait(lambda: tasks.tasks(name="held"))
            cluster.sync(cluster._lock.acquire)
            tasks.tasks(name="held")[0].cancel()
            wait(lambda: not cluster.worker_spec)
            cluster.scale(1)
            cluster.loop.add_callback(cluster._lock.release)
            wait(lambda: tasks.tasks(name="held"))
            """
            ),
            0,
        )

    def test_outage_and_scale_in(self):
        program = self.python(
            """
            import dask
            dask.config.set({"distributed.deploy.lost-worker-timeout": "1s"})
            cluster, client = start(n_workers=1, client=zkq.Client(%r))
            command = "echo $ZKQ_ID >> '{0}/started'; until [ -e '{0}/go' ]; do sleep 0.1; done".format(os.getcwd())
            assert client.submit(subprocess.call, command, shell=True).result() == 0
            print("computed", flush=True)
            wait(lambda: os.path.exists("close"))
            cluster.scale(0)
            wait(lambda: not cluster.workers)
            print("scaled", flush=True)
            wait(lambda: not tasks.tasks())
            """
            % self.web_link()
        )
        self.wait_log(program, "cannot submit a Dask job at present")
        server = self.start_web()
        self.wait_started(1)
        self.replace_worker(lambda: self.wait_log(program, "1 Dask jobs have not started"))
        self.write("go", "")
        self.wait_log(program, "computed\n")
        server.kill()
        self.write("close", "")
        self.wait_log(program, "scaled\n")
        self.start_web()
        self.finish(program, 0)

    def test_zookeeper_outage(self):
        program = self.python(
            """
            cluster, client = start(n_workers=1)
            client.wait_for_workers(1)
            print("connected", flush=True)
            wait(lambda: os.path.exists("halted"))
            cluster.scale(2)
            client.wait_for_workers(2)
            assert client.submit(abs, -1).result() == 1
            """
        )
        self.wait_log(program, "connected\n")
        self.cluster.ensemble.halt()
        self.write("halted", "")
        self.wait_log(program, "cannot submit a Dask job at present")
        self.cluster.ensemble.start()
        self.finish(program, 0)

    def test_interrupt(self):
        """Ctrl-C cancels the running and the waiting tasks, even if the program never closes the cluster."""
        program = self.python(
            """
            cluster, client = start(n_workers=5)
            client.submit(os.system, "echo $ZKQ_ID >> '%s/started'; sleep 600" % os.getcwd()).result()
            """
        )
        self.wait_started(1)
        os.killpg(program.pid, signal.SIGINT)
        self.finish(program, -signal.SIGINT)
        self.wait(lambda: not self.cluster.live(), "no task is left")


class Airflow(PythonWorkflow):
    """One test, because Airflow's scheduler and API server take long to start."""

    DAGS = """
import os, zkq
from datetime import timedelta
from airflow.sdk import DAG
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
        with urllib.request.urlopen(request, timeout=test_snakemake.SECONDS) as response:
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
        report = "executor event with state success for task instance TaskInstanceKey(dag_id='flaky'"
        self.wait(lambda: self.scheduler.log().count(report) == tries, "the executor has reported %d tries" % tries)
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
        self.assertEqual(self.cluster.result(task_id, test_snakemake.SECONDS)["state"], "cancelled")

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
