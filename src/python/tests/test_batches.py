# SPDX-License-Identifier: Apache-2.0
"""Batches and shared data. The tests that need a certain batch get it from chunksize or the fixture "together"."""
import atexit
import concurrent.futures
import functools
import math
import os
import pathlib
import pickle
import re
import signal
import subprocess
import sys
import threading
import time
import tracemalloc

import pytest

import zkq
from zkq import _batch, _payload

MIB = 1 << 20


def make_planner(count, may_batch=True, key="f", calls_max=_batch.BATCH_CALLS_MAX):
    planner, function = _batch.Planner(may_batch, calls_max), _batch.Function("f", key, b"", None, None, None, 0, 0)
    planner.capacity = 2
    packed = _payload.Pickled(1, (), ()), None, None
    planner.held += (_batch.Call(function, lambda: packed, (), key, number) for number in range(count))
    return planner


def get_sizes(batches):
    return [len(batch.calls) for batch in batches]


@pytest.mark.parametrize("count, seconds, sizes", [(1000, 1 / 64, [64] * 4), (202, 0, [101, 99]), (4, 0, [1, 1])])
def test_batches_follow_the_measurements(count, seconds, sizes):
    planner = make_planner(count)
    first = planner.take(0, 100)
    assert get_sizes(first) == [1, 1]
    planner.measure(first[0], [seconds], 0)
    assert get_sizes(planner.take(0, 100)) == sizes


@pytest.mark.parametrize("calls_max", [1, 7])
def test_batches_respect_max_tasks_per_child(calls_max):
    planner = make_planner(1000, calls_max=calls_max)
    planner.measure(planner.take(0, 1)[0], [0], 0)
    assert get_sizes(planner.take(0, 3)) == [calls_max] * 3


def test_batches_do_not_shrink_at_the_end():
    planner = make_planner(101)
    planner.measure(planner.take(0, 1)[0], [0], 0)
    assert get_sizes(planner.take(1, 100) + planner.take(1, 100)) == [51, 49]


def test_slow_first_call_does_not_prevent_batches():
    planner = make_planner(1000)
    planner.measure(planner.take(0, 1)[0], [3], 0)
    planner.measure(planner.take(0, 1)[0], [3, 1 / 64], 0)
    assert get_sizes(planner.take(0, 1)) == [64]


def test_long_calls_are_submitted_ahead_up_to_the_limit():
    planner = make_planner(1000)
    planner.tasks_max = 500
    for _ in range(20):
        planner.measure(planner.take(0, 1)[0], [60], 0)
    assert get_sizes(planner.take(0, 1000)) == [1] * 500


def test_unmeasured_function_joins_no_batch():
    planner = make_planner(4)
    planner.held += make_planner(100, key="g").held
    planner.measure(planner.take(0, 1)[0], [0], 0)
    assert get_sizes(planner.take(0, 100)) == [3, 1]


@pytest.mark.parametrize("options", [{"mode": "at-most-once"}, {"mutex": ["m"]}, {"limits": {"l": 2}}])
def test_options_that_forbid_batches(cluster, options):
    with zkq.Executor(**options) as executor:
        assert len(set(executor.map(os.getenv, ["ZKQ_ID"] * 2, chunksize=2))) == 2


def test_many_submits_share_tasks(client):
    with zkq.Executor(2, client=client) as executor:
        futures = [executor.submit(pow, number, exp=2) for number in range(1000)]
    assert [future.result() for future in futures] == [number**2 for number in range(1000)]
    assert len({future.task.id for future in futures}) < 500


@pytest.fixture
def together(cluster, monkeypatch, tmp_path):
    """A function that submits functions as one batch. It returns their futures, and a counter of their runs."""
    executors, take = [], _batch.Planner.take

    def submit(*functions, budget_s=math.inf, **options):
        def take_all(planner, active, most):
            if len(planner.held) < len(functions):
                return []
            monkeypatch.setattr(_batch.Planner, "take", take)
            return [_batch.Batch([planner.held.popleft() for _ in functions], budget_s)]

        def run(number):
            with open(tmp_path / "runs", "a") as file:
                file.write(str(number))
            return functions[number]()

        monkeypatch.setattr(_batch.Planner, "take", take_all)
        executors.append(zkq.Executor(**options))
        numbers = range(len(functions))
        (tmp_path / "runs").touch()
        futures = [executors[-1].submit(run, number) for number in numbers]
        return futures, lambda: [(tmp_path / "runs").read_text().count(str(number)) for number in numbers]

    yield submit
    for executor in executors:
        executor.__exit__(KeyboardInterrupt)


def test_crash_fails_only_its_call(together):
    (before, guilty, after), count_runs = together(lambda: 1, lambda: os.kill(os.getpid(), 9), lambda: 3)
    assert (before.result(), after.result(), guilty.exception().task.exit_code) == (1, 3, -9)
    assert count_runs() == [1, 2, 1]


def test_call_runs_again_if_a_crash_has_killed_its_thread(together, tmp_path):
    def write():
        threading.main_thread().join()
        (tmp_path / "late").touch()

    calls = lambda: 1, lambda: threading.Thread(target=write).start(), lambda: os._exit(9)
    (before, threaded, guilty), count_runs = together(*calls)
    assert (before.result(), threaded.result(), guilty.exception().task.exit_code) == (1, None, 9)
    assert (tmp_path / "late").exists() and count_runs() == [1, 2, 2]


@pytest.mark.slow
def test_overrun_neither_delivers_nor_repeats_a_call_with_a_thread(together, tmp_path):
    def wait():
        while not (tmp_path / "go").exists():
            time.sleep(0.05)

    calls = lambda: threading.Thread(target=wait).start(), wait, lambda: 3
    (threaded, slow, last), count_runs = together(*calls, budget_s=1)
    assert last.result(60) == 3 and not threaded.done()
    (tmp_path / "go").touch()
    assert (threaded.result(60), slow.result(60), count_runs()) == (None, None, [1, 1, 1])


@pytest.mark.slow
def test_time_limit_applies_to_each_call(together):
    calls = [int, lambda: print("epoch 1") or time.sleep(600), *[lambda: time.sleep(2)] * 6]
    (first, guilty, *others), _ = together(*calls, time_limit=10)
    assert guilty.exception().task.state == "timeout" and guilty.task.output() == b"epoch 1\n"
    assert not any(future.exception() for future in [first, *others])
    with zkq.Executor(time_limit="10s") as executor:
        assert list(executor.map(time.sleep, [2] * 6, chunksize=6)) == [None] * 6


@pytest.mark.parametrize("retries", [0, 1, 2])
def test_retries_apply_to_each_call(together, retries):
    options = {"retries": retries, "retry_delay": 0.01} if retries else {}
    (bad, good), count_runs = together(lambda: {}[os.environ["ZKQ_ATTEMPT"]], lambda: 1, **options)
    assert (bad.exception().args, good.result(), count_runs()) == ((str(retries + 1),), 1, [retries + 1, 1])


@pytest.mark.parametrize("ending", ["exception", "crash"])
def test_left_files_fail_only_their_calls(together, tmp_path, ending):
    def write(name, text):
        return lambda: pathlib.Path(name).write_text(text)

    last = {"exception": lambda: 1 / 0, "crash": lambda: os._exit(1)}[ending]
    calls = write("a.log", "1"), write("result", "2"), write("sent", "3"), write("empty", ""), last
    futures, count_runs = together(*calls, exclude="*.log", files={"sent": "old"})
    assert [futures[0].result(), futures[3].result()] == [1, 0] and count_runs()[:4] == [1] * 4
    assert ": result;" in str(futures[1].exception()) and ": sent;" in str(futures[2].exception())
    assert not isinstance(futures[4].exception(), zkq.RemoteError)
    kept = pathlib.Path(futures[1].task.left_files["directory"])
    assert {path.name: path.read_text() for path in kept.iterdir() if path.name != "empty"} == {
        "result": "2",
        "sent": "3",
    }
    assert os.listdir(kept.parent) == [kept.name]


def test_output_belongs_to_each_call(together):
    futures, _ = together(lambda: print("one"), lambda: os.system("echo two; echo error >&2"), int)
    concurrent.futures.wait(futures)
    assert [future.task.output() for future in futures] == [b"one\n", b"two\n", b""]
    assert futures[1].task.output("stderr") == b"error\n"
    assert zkq.Client().task(futures[0].task.id).output() == b"one\ntwo\n"


def test_child_that_opens_a_stream_loses_no_output(together):
    futures, _ = together(
        lambda: os.system("echo one >/dev/stderr"),
        lambda: os.system("echo two >/dev/stderr; seq 100000 >/dev/stdout"),
        lambda: os.system("echo three >/dev/stderr"),
    )
    concurrent.futures.wait(futures)
    assert [future.task.output("stderr") for future in futures] == [b"one\n", b"two\n", b"three\n"]
    assert futures[1].task.output().split() == [b"%d" % number for number in range(1, 100001)]
    whole = zkq.Client().task(futures[0].task.id)
    assert whole.output("stderr") == b"one\ntwo\nthree\n" and not whole.info.get("orphans_killed")


def test_call_leaves_no_stream_non_blocking(together):
    futures, _ = together(lambda: os.set_blocking(1, False), lambda: os.get_blocking(1))
    assert [future.result(timeout=60) for future in futures] == [None, True]


def test_call_can_signal_its_process_group(together):
    def stop_children():
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        os.killpg(0, signal.SIGTERM)
        print("x" * 100000)

    futures, count_runs = together(stop_children, int)
    assert [future.result(timeout=60) for future in futures] == [None, 0]
    assert len(futures[0].task.output()) == 100001 and count_runs() == [1, 1]


def test_background_child_can_write_after_the_calls(together, tmp_path):
    """It writes more than a pipe holds while the runner exits, and must neither block nor get SIGPIPE."""

    def start_child():
        child = subprocess.Popen(
            f"read line; seq 100000 && touch {tmp_path}/written", shell=True, stdin=subprocess.PIPE
        )
        atexit.register(child.communicate, b"\n", timeout=60)

    futures, _ = together(start_child, int)
    assert [future.result() for future in futures] == [None, 0]
    assert (tmp_path / "written").exists()


def wait_for(path):
    """Return a function that waits until a path exists."""

    def wait():
        while not path.exists():
            time.sleep(0.01)

    return wait


def test_calls_of_a_running_batch_cannot_be_cancelled(together, until, tmp_path):
    futures, count_runs = together(int, wait_for(tmp_path / "go"), int)
    until(lambda: count_runs()[1])
    assert [future.cancel() for future in futures] == [False] * 3
    (tmp_path / "go").touch()
    assert ([future.result() for future in futures], count_runs()) == ([0, None, 0], [1, 1, 1])


def test_call_of_a_waiting_batch_can_be_cancelled(together, until):
    with zkq.Client() as client:
        first = client.submit(["true"], hold=True)
        (before, cancelled, after), count_runs = together(lambda: 1, int, lambda: 3, after=first)
        until(lambda: cancelled.task)
        assert cancelled.cancel()
        first.release()
    assert (before.result(), after.result(), count_runs()) == (1, 3, [1, 0, 1])


@pytest.mark.parametrize(
    "ending", ["cancel", pytest.param("return", marks=pytest.mark.slow), pytest.param("file", marks=pytest.mark.slow)]
)
def test_slow_call_does_not_hold_up_its_batch(together, cluster, tmp_path, ending):
    wait = wait_for(tmp_path / "go")

    def be_slow():
        print("slow")
        return re.match("(a+)+b", "a" * 99) if ending == "cancel" else wait()  # no other thread can run during a match

    options = {"file": {"stdout": os.devnull}, "return": {"client": zkq.Client(cluster.url)}}.get(ending, {})
    calls = lambda: print("first") or os.urandom(MIB), lambda: 1 / 0, be_slow, lambda: print("last")
    (first, failing, slow, last), count_runs = together(*calls, budget_s=2, **options)
    assert (len(first.result()), type(failing.exception()), last.result()) == (MIB, ZeroDivisionError, None)
    assert slow.running() and count_runs() == [1, 1, 1, 1]
    if ending == "cancel":
        assert slow.cancel() and slow.task.wait().state == "cancelled"
    else:
        (tmp_path / "go").touch()
        assert slow.result() is None
    if ending != "file":
        assert [future.task.output() for future in (first, slow, last)] == [b"first\n", b"slow\n", b"last\n"]
    assert slow.task.output("stderr") == b"" and count_runs() == [1, 1, 1, 1]


@pytest.mark.slow
def test_one_worker_keeps_the_order(cluster):
    with zkq.Executor(1) as executor:
        starts = list(executor.map(lambda n: (time.monotonic(), time.sleep(2.5 * (n == 50)))[0], range(25_000)))
    assert starts == sorted(starts)


def test_call_that_waits_for_all_its_children(together):
    futures, _ = together(os.wait, int)
    assert isinstance(futures[0].exception(), ChildProcessError)


@pytest.mark.parametrize("end, status", [(int, 0), (lambda: sys.exit(3), 3), (lambda: 1 / 0, 1)])
def test_forked_child_does_not_continue_the_batch(together, end, status):
    futures, count_runs = together(lambda: os.wait()[1] >> 8 if os.fork() else end(), lambda: "next")
    assert ([future.result() for future in futures], count_runs()) == ([status, "next"], [1, 1])


@pytest.mark.parametrize("options", [{}, pytest.param({"retries": 1, "retry_delay": 0.01}, marks=pytest.mark.slow)])
def test_value_after_the_time_limit_is_not_delivered(cluster, options):
    def train():
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        return signal.sigwait([signal.SIGTERM])

    with zkq.Executor(time_limit=2, **options) as executor:
        assert isinstance(executor.submit(train).exception(), zkq.TaskFailed)


def test_each_chunk_gets_its_own_callable(cluster):
    items = [1, 2]
    with zkq.Executor(1) as executor:
        for function in items.pop, functools.partial(list.pop, items), lambda index: items.pop(index):
            assert list(executor.map(function, [0] * 3, chunksize=2)) == [1, 2, 1]
        assert list(executor.map(items.pop, [0] * 9)) == [1] * 9


def test_waiting_calls_take_little_memory(cluster, name):
    zkq.Client().call("queue.create", queue=name)
    table, executor = os.urandom(30_000), zkq.Executor(1, queue=name)
    tracemalloc.start()
    try:
        futures = [executor.submit(lambda n: table[n], n) for n in range(500)]
        assert tracemalloc.get_traced_memory()[0] < 500 * len(table) / 4
        data = os.urandom(MIB)
        executor.map(len, [pickle.PickleBuffer(memoryview(data)[start:]) for start in range(200)])
        assert tracemalloc.get_traced_memory()[0] < 30 * MIB
    finally:
        tracemalloc.stop()
        executor.shutdown(cancel_futures=True)
    assert all(future.cancelled() for future in futures)


def test_late_items_are_pickled_when_they_are_sent(cluster):
    with zkq.Executor(2) as executor:
        results = executor.map(abs, [*range(2000), (number for number in ())])
    assert [next(results) for _ in range(2000)] == list(range(2000))
    with pytest.raises(TypeError, match="pickle"):
        next(results)


def test_calls_see_what_the_initializer_has_set(script):
    source = """
        import zkq
        TABLE, NUMBER = [], None
        class Model:
            weight = None
        def prepare():
            global NUMBER
            NUMBER, Model.weight = 1, 2
            TABLE.append(3)
        def read(_):
            return NUMBER, Model.weight, TABLE
        with zkq.Executor(initializer=prepare) as executor:
            print(executor.submit(read, 0).result(), *executor.map(read, "ab", chunksize=2))
        """
    assert script(source).communicate() == ("(1, 2, [3]) (1, 2, [3]) (1, 2, [3])\n", "")


def test_shared_data_is_uploaded_once_and_may_change(client, monkeypatch):
    transport, sizes = client._get_transport(), []
    start = transport.start

    def record(method, request):
        assert "data_base64" not in request and not any("files_base64" in task for task in request.get("tasks", []))
        sizes.append(len(request.get("data", "")))
        return start(method, request)

    monkeypatch.setattr(transport, "start", record)
    data, words = bytearray(os.urandom(MIB)), [os.urandom(50).hex() for _ in range(10_000)]
    with zkq.Executor(2, client=client) as executor:
        futures = []
        for number in range(12):
            data[1] = number // 6
            futures.append(executor.submit(lambda _, data, words: (data[1], words[-1]), "x" * number, data, words))
    assert [future.result() for future in futures] == [(number // 6, words[-1]) for number in range(12)]
    assert 2 * MIB < sum(sizes) < 4 * MIB


@pytest.mark.parametrize("size", [100_001, 17 * MIB])
def test_each_call_gets_its_own_buffers(cluster, size):
    def change(first, second, one, same):
        first[0] += 1
        return first[0], second[0], len(first), one is same

    items = []
    arguments = [pickle.PickleBuffer(bytearray(size)) for _ in range(2)] + [items, items]
    with zkq.Executor() as executor:
        assert list(executor.map(change, *([one] * 2 for one in arguments), chunksize=2)) == [(1, 0, size, True)] * 2


def test_waiting_calls_say_why(client, name, until, caplog, monkeypatch):
    client.call("queue.create", queue=name)
    monkeypatch.setattr(zkq._tracker, "TASKS_MAX", 1)
    executor = zkq.Executor(client=client, queue=name)
    first, second = executor.submit(abs, 1), executor.submit(abs, 2)
    until(lambda: "have not started" in caplog.text)
    assert second.task is None and first.task.id in second.reason() and "worker" in first.reason()
    executor.shutdown(cancel_futures=True)
