# SPDX-License-Identifier: Apache-2.0
"""Batches and shared data. The tests that need a certain batch get it from chunksize or the fixture "together"."""
import concurrent.futures
import functools
import os
import pickle
import signal
import sys
import time

import pytest

import zkq
from zkq import _batch, _payload

MIB = 1 << 20


def make_planner(count, may_batch=True, key="f"):
    planner, function = _batch.Planner(may_batch), _batch.Function("f", key, None, None, None, 0)
    planner.capacity = 2
    planner.held += (_batch.Call(function, _payload.Pickled(1, (), ()), (), None, n) for n in range(count))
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

    def submit(*functions, **options):
        def take_all(planner, active, most):
            if len(planner.held) < len(functions):
                return []
            monkeypatch.setattr(_batch.Planner, "take", take)
            return [_batch.Batch([planner.held.popleft() for _ in functions])]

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


def test_output_belongs_to_each_call(together):
    futures, _ = together(lambda: print("one"), lambda: os.system("echo two; echo error >&2"), int)
    concurrent.futures.wait(futures)
    assert [future.task.output() for future in futures] == [b"one\n", b"two\n", b""]
    assert futures[1].task.output("stderr") == b"error\n"
    assert zkq.Client().task(futures[0].task.id).output() == b"one\ntwo\n"


def test_cancel_affects_only_its_call(together, until):
    (before, running, waiting, after), count_runs = together(lambda: 1, lambda: time.sleep(600), int, lambda: 4)
    until(lambda: count_runs()[1])
    assert waiting.cancel() and running.cancel()
    assert (before.result(), after.result()) == (1, 4)
    assert count_runs() == [1, 1, 0, 1]


@pytest.mark.parametrize("end, status", [(int, 0), (lambda: sys.exit(3), 3), (lambda: 1 / 0, 1)])
def test_forked_child_does_not_continue_the_batch(together, end, status):
    futures, count_runs = together(lambda: os.wait()[1] >> 8 if os.fork() else end(), lambda: "next")
    assert ([future.result() for future in futures], count_runs()) == ([status, "next"], [1, 1])


def test_call_interrupted_by_another_cancellation_runs_again(together, until, tmp_path):
    def train():
        if (tmp_path / "started").exists():
            return "complete"
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        try:
            (tmp_path / "started").touch()
            while True:
                time.sleep(0.01)
        except KeyboardInterrupt:
            return "partial"

    (running, waiting), _ = together(train, int)
    until((tmp_path / "started").exists)
    assert waiting.cancel() and running.result() == "complete"


@pytest.mark.parametrize("options", [{}, pytest.param({"retries": 1, "retry_delay": 0.01}, marks=pytest.mark.slow)])
def test_value_after_the_time_limit_is_not_delivered(cluster, options):
    def train():
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        return signal.sigwait([signal.SIGTERM])

    with zkq.Executor(time_limit=2, **options) as executor:
        assert isinstance(executor.submit(train).exception(), zkq.TaskFailed)


def test_each_call_gets_its_own_callable(cluster):
    items = [1, 2]
    with zkq.Executor() as executor:
        for function in items.pop, functools.partial(list.pop, items), lambda index: items.pop(index):
            assert list(executor.map(function, [0, 0], chunksize=2)) == [1, 1]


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
    call, sizes = client._call, []

    async def record(method, request):
        assert "data_base64" not in request and not any("files_base64" in task for task in request.get("tasks", []))
        sizes.append(len(request.get("data", "")))
        return await call(method, request)

    monkeypatch.setattr(client, "_call", record)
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
