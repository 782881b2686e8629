# SPDX-License-Identifier: Apache-2.0
"""Ctrl-C, threads, fork, and the end of a client."""
import concurrent.futures
import gc
import signal
import threading

import pytest

import zkq


def test_ctrl_c_interrupts_a_wait_and_keeps_the_client(script, url):
    process = script(
        """
        import signal, sys, threading, zkq
        client = zkq.Client(sys.argv[1] or None)
        task = client.submit(["echo", "survived"], hold=True)
        for block in task.wait, lambda: list(task.follow()):
            try:
                # The timer's thread receives the signal, so the system call of the main thread is not interrupted.
                threading.Timer(0.05, signal.raise_signal, [signal.SIGINT]).start()
                block()
            except KeyboardInterrupt:
                print("interrupted")
        task.release()
        print(task.wait().output().decode(), end="")
        """,
        url,
    )
    assert process.communicate() == ("interrupted\ninterrupted\nsurvived\n", "")


@pytest.mark.parametrize(
    "use",
    [
        "with executor: future.result()",
        "with executor: pass",
        "future.result()",
        "with client: future.result()",
        "asyncio.run(main())",
    ],
)
def test_ctrl_c_cancels_the_calls_of_an_executor(script, cluster, name, until, use):
    process = script(
        f"""
        import asyncio, sys, time, zkq
        async def main():
            with executor:
                await asyncio.sleep(600)
        client = zkq.Client()
        executor = zkq.Executor(client=client, name=sys.argv[1], mutex=sys.argv[1])
        future = executor.submit(time.sleep, 600)
        executor.map(time.sleep, [600])
        {use}
        """,
        name,
    )
    with zkq.Client() as client:
        until(lambda: len(client.tasks(name=name)) == 2 and client.tasks(name=name, states="running"))
        tasks = client.tasks(name=name)
        process.send_signal(signal.SIGINT)
        assert process.communicate(timeout=60)[1].endswith("KeyboardInterrupt\n")
        assert not any(task.ok for task in client.as_completed(tasks, 60))


def test_exit_waits_for_the_calls_of_an_executor(script, tmp_path):
    process = script("import os, zkq; zkq.Executor().submit(os.mkdir, os.path.abspath('made'))")
    assert process.communicate() == ("", "") and (tmp_path / "made").exists()


def test_threads_share_a_client(client):
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        outputs = pool.map(lambda number: client.submit(["echo", number]).wait().output(), range(16))
        assert list(map(int, outputs)) == list(range(16))


def test_fork(script, url):
    process = script(
        """
        import logging, os, sys, warnings, zkq
        # On a slow machine, the held call waits long enough to be reported.
        logging.getLogger("zkq").addFilter(lambda record: "have not started" not in record.msg)
        warnings.filterwarnings("ignore", ".*multi-threaded")  # from Python 3.12 on
        client = zkq.Client(sys.argv[1] or None)
        executor = zkq.Executor(client=client)
        held = client.submit(["echo", "held"], hold=True)
        waiting = zkq.Executor(client=client, after=held).submit(abs, -1)
        assert executor.submit(abs, -2).result() == 2
        if os.fork() == 0:
            assert held.refresh().state == "held" and executor.submit(abs, -3).result() == 3
            sys.exit(7)  # a normal exit must neither wait for the parent's call nor close its session
        assert os.waitstatus_to_exitcode(os.wait()[1]) == 7
        held.release()
        print(waiting.result())
        """,
        url,
    )
    assert process.communicate() == ("1\n", "")


def test_import_without_fork(script, cluster):
    source = """
        import asyncio, concurrent.futures, logging, os, random, sys, uuid
        del os.fork, os.register_at_fork
        sys.modules.update(dict.fromkeys(["fcntl", "grp", "pwd", "resource", "termios"]))
        import zkq
        print(zkq.Executor(client=zkq.Client(sys.argv[1])).submit(abs, -1).result())
        """
    assert script(source, cluster.url).communicate() == ("1\n", "")


def test_close_ends_the_calls_of_other_threads(url):
    client = zkq.Client(url)
    task = client.submit(["true"], hold=True)
    items = iter(client.stream("task.wait", ids=[task], announce=True))
    next(items)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        future = pool.submit(list, items)
        client.close()
        assert future.exception().code == "Cancelled"
    with pytest.raises(zkq.Error, match="closed"):
        task.refresh()


def test_unreferenced_objects_release_their_threads(cluster, until):
    before = set(threading.enumerate())
    zkq.Client().call("cluster.ping")
    assert zkq.Executor().submit(abs, -1).result() == 1

    def are_released():
        gc.collect()  # repeatedly, because the thread that delivers the result still refers to it for a moment
        return set(threading.enumerate()) <= before

    until(are_released)


def test_no_calls_after_the_end_of_the_program(script):
    process = script("import atexit, zkq; atexit.register(zkq.Executor().submit, abs, 1)")
    assert "RuntimeError: cannot schedule new futures" in process.communicate()[1]


@pytest.mark.slow
def test_second_executor_under_gevent(script):
    pytest.importorskip("gevent")
    source = """
        from gevent import monkey; monkey.patch_all()
        import concurrent.futures, zkq
        with zkq.Executor() as first, zkq.Executor() as second:
            first.submit(int).result()
            try:
                second.submit(int)
            except concurrent.futures.BrokenExecutor as error:
                print(error)
            first.shutdown()
            print(second.submit(int).result())
        """
    output, errors = script(source).communicate()
    assert output.endswith("shut the other one down first\n0\n"), errors
