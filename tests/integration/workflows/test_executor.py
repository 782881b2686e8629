# SPDX-License-Identifier: Apache-2.0
"""zkq.Executor without a store, and while servers and workers come and go. src/python/tests has its other tests."""
import importlib.util
import sys
import textwrap
import unittest

from harness import stories
from harness.httpclient import Web
from workflows import tools

PROLOGUE = """\
import os, sys, threading, time, zkq

def pause(name):
    open(name, "w").close()
    while not os.path.exists(name + ".go"):
        time.sleep(0.05)

def pause_before_download():
    fetch = zkq._tracker.fetch_outcome
    zkq._tracker.fetch_outcome = lambda task: pause("ended") or fetch(task)
"""


@unittest.skipUnless(importlib.util.find_spec("cloudpickle"), "python3-cloudpickle is missing")
class Executor(tools.Workflow):
    def start_program(self, source, *arguments):
        self.environment.update(PYTHONPATH=stories.OPTIONS.build + "/python")
        self.write("main.py", PROLOGUE + textwrap.dedent(source))
        return self.start(sys.executable, "-B", "main.py", *arguments)

    def reach(self, program, name):
        self.wait(lambda: self.exists(name) or not program.alive(), "the program has reached " + name)
        self.assertTrue(program.alive(), program.log())

    def test_without_a_store(self):
        program = self.start_program(
            """
            open("large.py", "w").write(f"DATA = {os.urandom(99_000)!r}\\ndef f(): pass")
            import large
            with zkq.Executor() as executor:
                for attempt in lambda: executor.submit(large.f), lambda: executor.map(len, [b"", large.DATA]):
                    try:
                        attempt()
                    except zkq.TooLarge as error:
                        print(error)
                assert not zkq.Client().tasks(scope="all")
                assert executor.submit(len, bytes(1 << 20)).result() == 1 << 20
                assert len(executor.submit(os.urandom, 1 << 20).result()) == 1 << 20
                assert sum(executor.map(len, [os.urandom(30_000) for _ in range(4)], chunksize=4)) == 120_000
                pause("small")
                assert executor.submit(len, large.DATA).result() == 99_000
            """
        )
        self.reach(program, "small")
        self.cluster.store()
        self.write("small.go", "")
        self.assertRegex(self.finish(program, 0), r"\(large\).*zkq-store.*\nlen\(\).*zkq-store")

    def test_lost_value_is_computed_again(self):
        program = self.start_program(
            """
            zkq._tracker.RESTART_S = zkq._tracker.REBOOT_S = 0
            pause_before_download()
            call = lambda: (os.environ["ZKQ_WORKER"], os.urandom(10_000))
            futures = [zkq.Executor(mode=mode).submit(call) for mode in (None, "at-most-once")]
            assert futures[0].result()[0] == "w2" and isinstance(futures[1].exception(), zkq.OutputIncomplete)
            """
        )
        self.wait(lambda: self.states() == ["done", "done"], "both calls have ended")
        self.worker.kill()
        self.cluster.worker("w2")
        self.write("ended.go", "")
        self.assertIn("values are lost", self.finish(program, 0))

    def test_calls_wait_for_room_for_their_idempotency_keys(self):
        self.dispatcher.terminate()
        small = self.cluster.dispatcher("d2", extra=["--tree-memory=1M"])
        program = self.start_program(
            """
            client = zkq.Client()
            try:
                while True:
                    tasks = [{"noop": True, "idempotency_key": zkq._definition.make_random_key()} for _ in range(50)]
                    for item in client.call("task.submit", tasks=tasks)["items"]:
                        last = zkq._errors.check_item(item)
                    client.task(last["id"]).wait()
            except zkq.QueueFull as error:
                assert "for ten minutes" in str(error), error
            with zkq.Executor() as executor:
                future = executor.submit(abs, -1)
                while "--tree-memory" not in future.reason():
                    time.sleep(0.05)
                pause("full")
                assert future.result() == 1
            """
        )
        self.reach(program, "full")
        small.terminate()
        self.cluster.dispatcher("d3")
        self.write("full.go", "")
        self.assertRegex(self.finish(program, 0), "will try again: .*no room for more random idempotency keys")

    @stories.slow
    def test_restarts_of_the_store_and_the_web_server(self):
        store, web = self.cluster.store(), Web(self.cluster, "--allow-actions")
        program = self.start_program(
            """
            zkq._outage.WARNING_INTERVAL_S = 0
            pause_before_download()
            data = os.urandom(3 << 20)
            with zkq.Executor(client=zkq.Client(sys.argv[1], auth=sys.argv[2])) as executor:
                pause("connected")
                assert executor.submit(bytes.lower, data).result() == data.lower()
            """,
            web.url,
            web.token,
        )
        for step in "connected", "ended":
            self.reach(program, step)
            for daemon in [store, web] + [self.worker] * (step == "ended"):
                daemon.kill()
            seen = len(program.log())
            self.write(step + ".go", "")
            self.wait(lambda: web.url in program.log()[seen:], "a warning about the web server")
            web = Web(self.cluster, "--allow-actions", port=web.port)
            self.wait(lambda: "store" in program.log()[seen:], "a warning about the store")
            store = self.cluster.store("s-" + step)
        self.finish(program, 0)
        self.assertEqual(self.states(), ["done"])
