# SPDX-License-Identifier: Apache-2.0
"""zkq-workflows(7) with the real Dask. ZKQ_TEST_TOOLS names a Python environment that has dask-jobqueue."""
import json
import os
import signal
import textwrap

from workflows import tools
from workflows.tools import example


class Dask(tools.PythonWorkflow):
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
