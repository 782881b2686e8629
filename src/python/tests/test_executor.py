# SPDX-License-Identifier: Apache-2.0
"""Executor. The functions are local, so that they are pickled by value."""
import asyncio
import concurrent.futures
import importlib
import itertools
import os
import pathlib
import pickle
import sys
import threading
import time

import pytest

import zkq


@pytest.fixture
def executor(client, name):
    with zkq.Executor(client=client, name=name) as executor:
        yield executor


@pytest.fixture
def plain(cluster):
    """An executor for the tests whose outcome does not depend on the transport."""
    with zkq.Executor() as executor:
        yield executor


@pytest.mark.short
def test_values(executor):
    offset = 5
    small = executor.submit(lambda x, fn: x + fn + offset, 1, fn=2)
    large = executor.submit(os.urandom, 5_000_000)
    assert isinstance(executor, concurrent.futures.Executor) and isinstance(small, concurrent.futures.Future)
    assert (small.result(), len(large.result())) == (8, 5_000_000)
    assert small.task.ok and small.task.result_data and not large.task.result_data


@pytest.mark.short
def test_own_exception_with_the_remote_traceback(executor):
    class Problem(Exception):
        pass

    def fail():
        print("working")
        raise Problem("no input", 3)

    future = executor.submit(fail)
    with pytest.raises(Problem) as caught:
        future.result()
    assert caught.value.args == ("no input", 3)
    assert "in fail" in str(caught.value.__cause__) and future.task.id in str(caught.value.__cause__)
    assert (future.task.state, future.task.output()) == ("failed", b"working\n")


def test_exceptions_are_not_blamed_on_the_worker(executor):
    """Workers ignore exit code 65, and count the other failures of each function as those of a separate command."""
    raising, other = executor.submit(int, "a typo"), executor.submit(os._exit, 1)
    assert isinstance(raising.exception(), ValueError) and other.exception()
    assert (raising.task.exit_code, other.task.exit_code) == (65, 1)
    assert raising.task.refresh().info["task"]["argv"] != other.task.refresh().info["task"]["argv"]


def test_exception_after_the_last_retry(cluster):
    with zkq.Executor(retries=1, retry_delay=0.01) as executor:
        future = executor.submit(divmod, 1, 0)
    assert isinstance(future.exception(), ZeroDivisionError) and future.task.refresh().state == "failed"


def test_second_attempt_finds_no_remains(cluster):
    def call():
        found = os.path.exists("partial"), os.path.getsize("zkq-values"), os.path.getsize(os.environ["ZKQ_RESULT_FILE"])
        if os.environ["ZKQ_ATTEMPT"] == "1":
            for path in ("partial", "zkq-values", os.environ["ZKQ_RESULT_FILE"]):
                with open(path, "w", encoding="ascii") as file:
                    file.write("half")
            os._exit(1)
        return found

    with zkq.Executor(retries=1, retry_delay=0.01) as executor:
        assert executor.submit(call).result() == (False, 0, 0)


def test_outcomes_that_cannot_come_back(plain):
    class Picky(Exception):
        def __init__(self, first, second):
            super().__init__(first + second)

    def fail():
        raise Picky("a", "b")

    lock, picky, crash = plain.submit(lambda: threading.Lock()), plain.submit(fail), plain.submit(os._exit, 9)
    for future, kind, text in (
        (lock, zkq.RemoteError, "value that cannot be pickled"),
        (picky, zkq.RemoteError, "Picky: ab"),
        (crash, zkq.TaskFailed, "exit code 9"),
        (plain.submit(os._exit, 0), zkq.RemoteError, "before the function returned"),
    ):
        with pytest.raises(kind, match=text):
            future.result()


@pytest.mark.parametrize("kind", ["thread", "pool"])
def test_remaining_threads_finish_their_work(cluster, tmp_path, monkeypatch, kind):
    def write_after_the_call():
        threading.main_thread().join()
        with open("late", "w") as file:
            file.write("written")

    def start():
        if kind == "thread":
            threading.Thread(target=write_after_the_call).start()
        else:
            sys.pool = concurrent.futures.ThreadPoolExecutor(1)
            sys.pool.submit(lambda: time.sleep(0.5) or print("written", end="", file=open("late", "w"), flush=True))
        threading.Thread(target=threading.Event().wait, daemon=True).start()
        return 1

    monkeypatch.chdir(tmp_path)
    with zkq.Executor(returns="late") as executor:
        future = executor.submit(start)
        assert future.result(60) == 1
    future.task.download("copy")
    assert (tmp_path / "copy/late").read_text() == "written"


def test_endless_thread_fails_its_call(plain, monkeypatch):
    monkeypatch.setattr(zkq._batch, "THREADS_WAIT_S", 0.1)
    future = plain.submit(lambda: threading.Thread(target=threading.Event().wait, name="uploader").start())
    with pytest.raises(zkq.RemoteError, match="were killed: uploader; join them"):
        future.result(60)
    assert future.task.wait().state == "failed"


def test_crash_during_the_wait_for_threads_fails_the_call(plain):
    def crash():
        threading.main_thread().join()
        os._exit(9)

    with pytest.raises(zkq.TaskFailed, match="exit code 9"):
        plain.submit(lambda: threading.Thread(target=crash).start()).result(60)


@pytest.mark.parametrize("kind", ["handler", "process"])
def test_files_that_are_written_during_the_exit(cluster, kind):
    def write():
        time.sleep(0.5)
        with open("late", "w") as file:
            file.write("written")

    def start():
        import atexit
        import multiprocessing

        if kind == "handler":
            atexit.register(write)
        else:
            multiprocessing.get_context("fork").Process(target=write).start()

    with pytest.raises(zkq.RemoteError, match="left files .*: late;.*to fetch them: zkq run"):
        zkq.Executor().submit(start).result(60)


@pytest.mark.parametrize("options", [{}, {"exclude": "*"}, {"returns": "./d"}, {"returns": "*.log"}])
def test_files_of_a_background_process_are_kept(cluster, options):
    def start():
        import subprocess

        script = "while kill -0 $PPID; do sleep 0.05; done; mkdir d __pycache__; echo data | tee d/a.log __pycache__/b"
        subprocess.Popen(script, shell=True)

    with zkq.Executor(**options) as executor:
        future = executor.submit(start)
        if options in ({}, {"returns": "*.log"}):
            with pytest.raises(zkq.RemoteError, match="left files .*: d/a.log;"):
                future.result(60)
            with open(future.task.left_files["directory"] + "/d/a.log") as file:
                assert file.read() == "data\n"
        else:
            assert future.result(60) is None and not future.task.left_files


@pytest.mark.parametrize(
    "script, name",
    [
        ("echo data > a; ln a b", "a"),
        ("mkdir d; echo data > d/a; chmod 500 d", "d/a"),
        ("mkdir -p .zkq-left/a/b; echo data > a", "../a"),
    ],
)
def test_late_file_is_kept_although_it_is_hard_to_move(plain, script, name):
    def start():
        import subprocess

        subprocess.Popen("while kill -0 $PPID; do sleep 0.05; done; " + script, shell=True)

    future = plain.submit(start)
    with pytest.raises(zkq.RemoteError, match="left files"):
        future.result(60)
    with open(future.task.left_files["directory"] + "/" + name) as file:
        assert file.read() == "data\n"


def test_file_that_appears_just_after_the_last_search_is_kept(plain):
    def start():
        dumps, later = pickle.dumps, []

        def write_during_last_report(report, *arguments):
            if isinstance(report, dict) and report.get("last") and not later:
                later.append(pathlib.Path("late"))
                later[0].write_text("data")
                while later[0].stat().st_ctime_ns >= os.stat("zkq-values").st_ctime_ns:
                    os.utime("zkq-values")
            return dumps(report, *arguments)

        pickle.dumps = write_during_last_report

    with pytest.raises(zkq.RemoteError, match="left files .*: late;"):
        plain.submit(start).result(60)


def test_idle_process_pool_does_not_outlast_its_call(plain):
    def use_pool():
        sys.pool = concurrent.futures.ProcessPoolExecutor(1)
        return sys.pool.submit(abs, -1).result()

    future = plain.submit(use_pool)
    assert future.result(60) == 1 and future.task.ok and not future.task.orphans_killed


def test_arguments_that_cannot_be_sent(plain):
    future = plain.submit(len, threading.Lock())
    plain.shutdown(wait=False)
    with pytest.raises(TypeError, match="pickle"):
        future.result()


@pytest.mark.parametrize("kind", [SystemExit, asyncio.CancelledError, None])
def test_end_of_the_thread_fails_all_futures(cluster, monkeypatch, until, kind):
    def fail(*_):
        raise kind or MemoryError

    executor = zkq.Executor()
    running, other = executor.submit(time.sleep, 600), executor.submit(time.sleep, 600)
    results = executor.map(time.sleep, [600])
    until(lambda: running.task and other.task)
    if kind:
        other.add_done_callback(fail)
        running.add_done_callback(fail)
        other.task.cancel()
    else:
        monkeypatch.setattr(zkq._tracker.Tracker, "_cancel_calls", fail)
        other.cancel()
    for action in running.result, results.__next__, lambda: executor.submit(int):
        with pytest.raises(concurrent.futures.BrokenExecutor):
            action()
    executor.shutdown()
    assert running.task.wait().state == "cancelled"


def test_map_with_a_buffer(plain):
    numbers = itertools.count()
    results = plain.map(abs, numbers, buffersize=4)
    assert next(numbers) == 4 and list(itertools.islice(results, 6)) == [0, 1, 2, 3, 5, 6]
    assert next(numbers) <= 11
    results.close()


def test_delivered_values_are_released(client, monkeypatch):
    call, released = client._call, []

    async def record(method, request):
        reply = await call(method, request)
        released.extend(request["ids"] if method == "store.prune" else ())
        return reply

    monkeypatch.setattr(client, "_call", record)
    with zkq.Executor(client=client) as plain, zkq.Executor(client=client, returns="*") as returning:
        futures = [executor.submit(os.urandom, 100_000) for executor in (plain, returning)]
    assert released == [futures[0].task.id]


def test_environment(script, monkeypatch):
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "7")
    source = """
        import os, subprocess
        os.environ["EARLY"] = os.environ["PASSED"] = "1"
        import zkq
        with zkq.Executor(env={"PASSED": "1"}) as executor:
            os.environ["LATE"] = "1"
            print([executor.submit(os.getenv, name).result() for name in ("PASSED", "LATE")])
        tasks = zkq.Client().submit(["true"], env={**os.environ, "HOME": "/x"}, hold=True), zkq.Client().task(
            subprocess.check_output(["zkq", "submit", "--hold", "--here", "--env=HOME=/x", "true"], text=True).strip())
        ours, theirs = (task.refresh().info["task"]["env"] for task in tasks)
        different = {name for name, _ in ours.items() ^ theirs.items()}
        assert "LATE" in ours and different <= {"BIN_SH", "DUALCASE", "LD_LIBRARY_PATH"}, different  # from libtool
        """
    output, errors = script(source).communicate()
    assert output == "['1', None]\n" and errors.count("\n") == 1 and ": EARLY, LATE; pass them" in errors, errors
    assert "os.environ" not in errors  # that would put the user's secrets into the task


def test_large_arguments(executor):
    data, items = os.urandom(5_000_000), [os.urandom(1000) for _ in range(2000)]
    assert executor.submit(lambda: data[::-1]).result() == data[::-1]
    assert list(executor.map(bytes, items, chunksize=2000)) == items


@pytest.mark.short
def test_map_with_chunks(executor):
    results = executor.map(pow, range(100), [2] * 100, chunksize=40)
    assert list(results) == [x * x for x in range(100)]
    assert len({task.id for task in results.tasks}) == 3
    assert list(executor.map(abs, [])) == []


def test_max_workers_follows_the_slots(cluster):
    slots = zkq.Client().call("queue.list", queue="default")["items"][0]["slots"]
    executors = zkq.Executor(), zkq.Executor(cpus=2), zkq.Executor(100)
    assert [executor._max_workers for executor in executors] == [slots, slots // 2, 100]


def test_map_stops_at_the_first_exception(executor, until):
    results = executor.map(lambda x: time.sleep(x - 1) or x, [1, 0, 600], chunksize=2)
    assert next(results) == 1 and until(lambda: results.tasks[2])
    with pytest.raises(ValueError):
        next(results)
    assert [task.wait().state for task in results.tasks[1:]] == ["failed", "cancelled"]


@pytest.mark.short
def test_cancel_stops_the_task(executor, until):
    early, running = executor.submit(time.sleep, 600), executor.submit(time.sleep, 600)
    assert early.cancel()
    until(running.running)
    assert running.cancel() and not running.running()
    assert not concurrent.futures.wait([early, running], 60).not_done
    assert running.task.wait().state == "cancelled"


def test_task_cancelled_by_an_operator(plain, until):
    future = plain.submit(time.sleep, 600)
    until(lambda: future.task).cancel("maintenance")
    assert future.exception().task.state == "cancelled"


def test_shutdown_cancels_only_what_has_not_started(client, tmp_path, until, name):
    def wait_for(path):
        while not path.exists():
            time.sleep(0.01)
        return "finished"

    executor = zkq.Executor(client=client, mutex=name)
    first = executor.submit(wait_for, tmp_path / "go")
    until(first.running)
    others = [executor.submit(abs, 1) for _ in range(3)]
    until(lambda: others[0].task)
    executor.shutdown(wait=False, cancel_futures=True)
    until(lambda: all(future.cancelled() for future in others))
    (tmp_path / "go").touch()
    executor.shutdown()
    assert first.result(0) == "finished" and others[0].task.wait().state == "cancelled"
    with pytest.raises(RuntimeError, match="after shutdown"):
        executor.submit(abs, 1)


def test_as_completed_and_asyncio(executor):
    async def main():
        return await asyncio.get_running_loop().run_in_executor(executor, abs, -4)

    slow, fast = executor.submit(time.sleep, 600), executor.submit(abs, -1)
    assert next(concurrent.futures.as_completed([slow, fast])) is fast
    assert asyncio.run(main()) == 4
    slow.cancel()


def test_rejected_submission_fails_the_futures(client):
    with zkq.Executor(client=client, queue="nowhere") as executor:
        assert isinstance(executor.submit(abs, 1).exception(), zkq.NotFound)
        with pytest.raises(zkq.NotFound):
            list(executor.map(abs, [1, 2]))


def test_options_apply_to_the_tasks(cluster):
    def read():
        assert os.environ["ZKQ_ATTEMPT"] == "2"
        return open("a").read() + os.environ["X"]

    with zkq.Executor(files={"a": "1"}, env={"X": "2"}, retries=1, retry_delay=0.01) as executor:
        assert executor.submit(read).result() == "12"


def test_changed_modules_and_files_are_sent(cluster, tmp_path, monkeypatch, name):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / "data").touch()
    with zkq.Executor(send="data") as executor:
        monkeypatch.chdir("/")
        futures = []
        for text in "12":
            (tmp_path / "data").write_text(text)
            (tmp_path / f"{name}.py").write_text(f"def read(): return '{text}' + open('data').read()")
            importlib.invalidate_caches()
            futures.append(executor.submit(importlib.reload(importlib.import_module(name)).read))
    assert [future.result() for future in futures] == ["11", "22"]


def test_edited_module_takes_effect_when_it_is_reloaded(cluster, tmp_path, monkeypatch, name, caplog):
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / f"{name}.py").write_text("def read(): return 'imported'")
    module = importlib.import_module(name)
    with zkq.Executor() as executor:
        (tmp_path / f"{name}.py").write_text("def read(): return 'edited'")
        assert [executor.submit(module.read).result() for _ in range(2)] == ["imported"] * 2
        assert executor.submit(importlib.reload(module).read).result() == "edited"
    assert caplog.text.count("has changed since it was imported") == 1


def test_module_that_keeps_an_old_function(cluster, tmp_path, monkeypatch, name):
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / f"{name}.py").write_text("def get(): return 1")
    (tmp_path / f"{name}_user.py").write_text(f"from {name} import get\ndef use(): return get()")
    user = importlib.import_module(f"{name}_user")
    (tmp_path / f"{name}.py").write_text("def get(): return 22")
    importlib.reload(sys.modules[name])
    with zkq.Executor() as executor:
        assert f"{name}_user.get differs" in str(executor.submit(user.use).exception())
        assert executor.submit(importlib.reload(user).use).result() == 22


def test_modules_that_change_themselves_are_accepted(script, tmp_path):
    """These objects differ from the text of their module, but that is no reason to fail."""
    (tmp_path / "overrides.py").write_text("DEBUG = True")
    (tmp_path / "lib.py").write_text(
        """
import enum, functools, os
PID = os.getpid()
DEBUG = False
from overrides import *
SEEN = []
INDEX = {"all": {}}
TOTAL = 0
class Color(enum.Enum):
    RED = 1
class Model:
    instances = 0
    def __init__(self):
        Model.instances += 1
    @functools.cached_property
    def size(self): return 1
    @property
    def name(self): return "a"
    @name.setter
    def name(self, value): pass
@functools.lru_cache
def work(x, memo={}):
    global TOTAL
    TOTAL += 1
    INDEX["all"][x] = 1
    memo[x] = SEEN.append(Model())
    return DEBUG
"""
    )
    source = "import lib, zkq; lib.work(1); print(zkq.Executor().submit(lib.work, 2).result())"
    assert script(source).communicate() == ("True\n", "")


def test_container_that_the_script_changes_in_place(script, tmp_path):
    (tmp_path / "config.py").write_text("OPTIONS = {'rates': [1]}\ndef get(): return OPTIONS['rates']")
    source = """
        import config, zkq
        with zkq.Executor() as executor:
            print(executor.submit(config.get).result())
            config.OPTIONS["rates"].append(2)
            print(executor.submit(config.get).exception())
            config.OPTIONS["rates"].pop()
            print(executor.submit(config.get).result())
        """
    before, changed, restored = script(source).communicate()[0].splitlines()
    assert before == restored == "[1]" and "config.OPTIONS differs" in changed


def test_definitions_of_the_script_behave_as_in_the_client(script):
    source = """
        import enum, functools, multiprocessing, pickle, sys, typing, zkq

        class Point(typing.NamedTuple):
            x: int
            y: int = 2
            def add(self):
                return self.x + self.y

        class Row(typing.TypedDict):
            x: int

        class Planet(enum.Enum):
            EARTH = 6, 1
            def __init__(self, mass, moons):
                self.mass = mass

        class Slotted:
            __slots__ = ("x",)
            def __init__(self):
                self.x = 1
            def __eq__(self, other):
                return self.x == other.x

        class Model:
            class Part: ...
            @functools.cached_property
            def size(self):
                return 4

        @functools.lru_cache(maxsize=50)
        def fibonacci(n):
            return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)

        @functools.singledispatch
        def describe(value):
            return "other"
        describe.register(int, lambda value: "int")

        def depth(n):
            return n and 1 + depth(n - 1)

        def use_pool():
            with multiprocessing.get_context("fork").Pool(1) as pool:
                return pool.map(depth, [3])

        def work():
            return (Point(1), Point(1).add(), Row(x=1), Planet.EARTH.mass, Model().size, fibonacci(60), describe(1),
                    describe(""), depth(2000), pickle.loads(pickle.dumps(Point(3))), use_pool(), Slotted(),
                    Model.Part.__qualname__)

        sys.setrecursionlimit(3000)
        with zkq.Executor() as executor:
            futures = executor.submit(work), executor.submit(fibonacci, 10)
            assert [future.result() for future in futures] == [work(), 55]
        """
    assert script(source).communicate() == ("", "")


@pytest.mark.parametrize("method", ["forkserver", "spawn"])
def test_process_pool_within_a_call(script, method):
    source = """
        import dataclasses, multiprocessing, sys, threading, zkq
        FACTOR = 2
        @dataclasses.dataclass
        class Box:
            value: int
        def scale(box):
            return Box(FACTOR * box.value)
        def locked():
            return LOCK.locked()
        def work():
            global LOCK
            LOCK = threading.Lock()
            multiprocessing.set_start_method(sys.argv[1])
            with multiprocessing.Pool(1) as pool:
                try:
                    pool.apply(locked)
                except Exception as error:
                    return pool.map(scale, [Box(3)]), type(error).__name__
        print(*zkq.Executor().submit(work).result())
        """
    assert script(source, method).communicate() == ("[Box(value=6)] PicklingError\n", "")


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_process_pool_of_the_initializer(script, method):
    source = """
        import multiprocessing, sys, zkq
        def late():
            return 2
        def start():
            global POOL
            POOL = multiprocessing.get_context(sys.argv[1]).Pool(1)
        def work():
            with POOL, multiprocessing.get_context(sys.argv[1]).Pool(1) as new:
                try:
                    POOL.apply_async(late).get(60)
                except Exception as error:
                    return POOL.apply(abs, [-1]), new.apply(late), error
        print(*zkq.Executor(initializer=start).submit(work).result())
        """
    output, errors = script(source, method).communicate()
    assert output.startswith("1 2 the pool was started before late was sent"), errors


def test_files_beside_a_script_that_the_worker_cannot_see(script, tmp_path):
    """The directory is hidden while the call runs, as on a worker with a file system of its own."""
    (tmp_path / "home").mkdir()
    (tmp_path / "home/a.txt").touch()
    source = """
        import glob, os, zkq
        __file__ = os.path.abspath("home/main.py")
        def count():
            home = os.path.dirname(__file__)
            os.rename(home, home + "-hidden")
            found = glob.glob(home + "/*.txt")
            os.rename(home + "-hidden", home)
            return found
        print(zkq.Executor().submit(count).exception())
        """
    assert "home/a.txt, which exists on the client but was not sent" in script(source).communicate()[0]


@pytest.mark.parametrize(
    "directory, data", [("home/src", "data"), ("home", "data"), ("home", "../data"), ("other", "data")]
)
def test_absolute_path_of_a_sent_file_is_refused(script, tmp_path, directory, data):
    """However the path reaches the call. The interpreter of the worker hides the project while it runs."""
    for path in "other", "home/src", f"home/src/{data}":
        (tmp_path / path).mkdir(parents=True)
    (tmp_path / f"home/src/{data}/a.txt").write_text("a")
    home = tmp_path / "home"
    (tmp_path / "python").write_text(f'#!/bin/sh\nmv {home} {home}2; {sys.executable} "$@"; mv {home}2 {home}\n')
    (tmp_path / "python").chmod(0o755)
    source = """
        import os, pathlib, sys, zkq
        __file__, python = os.path.abspath("home/src/main.py"), os.path.abspath("python")
        os.chdir(sys.argv[1])
        DATA = (pathlib.Path(__file__).parent / sys.argv[2]).resolve()
        FILE, HELD_OUT = os.path.join(DATA, "a.txt"), {DATA / "a.txt"}
        calls = [lambda _: open(FILE).read(),
                 lambda _: [path for path in DATA.glob("*") if path not in HELD_OUT],
                 lambda _: os.path.isfile(FILE),
                 lambda path: (path / "a.txt").exists(),
                 lambda path: list(path.parent.rglob("*.txt")),
                 lambda path: list(os.walk(path))]
        with zkq.Executor(send=DATA, python=python) as executor:
            for call in calls:
                print(error := executor.submit(call, DATA).exception())
            print(executor.submit(lambda path: open(path).read(), str(error).split("'")[1]).result())
            print(type(executor.submit(lambda: (DATA / "out").write_text("")).exception()).__name__)
        """
    output, errors = script(source, directory, data).communicate()
    assert output.count("' in $ZKQ_SCRATCH") == 6 and output.endswith("\na\nFileNotFoundError\n"), errors


def test_initializer_has_the_variables_of_each_submission(script):
    source = """
        import zkq
        RATE = 1
        def score():
            return 10 * RATE
        with zkq.Executor(1, initializer=lambda: print(RATE)) as executor:
            futures = []
            for RATE in 2, 3:
                futures += [executor.submit(score) for _ in range(20)]
        assert [future.result() for future in futures] == [20] * 20 + [30] * 20
        assert len({future.task.id for future in futures}) < 40
        """
    assert script(source).communicate() == ("", "")


def test_plain_items_do_not_pickle_the_function_again(script):
    source = """
        import collections, dataclasses, zkq
        class Large:
            def __reduce__(self):
                print("pickled")
                return int, ()
        @dataclasses.dataclass
        class Item:
            size: int
        DATA, Pair = Large(), collections.namedtuple("Pair", "size")
        print(*zkq.Executor().map(lambda item: DATA + Item(item.size).size, [Item(1), Pair(2)]))
        """
    assert script(source).communicate() == ("pickled\n1 2\n", "")


def test_local_function_as_an_item_shares_its_variables(script):
    source = """
        import zkq
        def main():
            settings = {}
            def model():
                return settings.get("rate")
            def fit(function):
                settings["rate"] = 5
                return function()
            print(*zkq.Executor().map(fit, [model]), *map(fit, [model]))
        main()
        """
    assert script(source).communicate() == ("5 5\n", "")


def test_outcomes_do_not_change_the_classes_of_the_script(script):
    source = """
        import zkq
        class Model(Exception):
            def get_rate(self):
                return RATE
            def fail(self):
                raise self
        with zkq.Executor() as executor:
            for RATE in 1, 2:
                rate, model = executor.submit(lambda: (Model().get_rate(), Model())).result()
                print(rate, model.get_rate(), executor.submit(model.fail).exception().get_rate())
        """
    assert script(source).communicate() == ("1 1 1\n2 2 2\n", "")


def test_output_of_a_child_that_outlasts_its_batch(plain):
    def start_child(_):
        import atexit
        import subprocess

        child = subprocess.Popen("read line; seq 50000", shell=True, stdin=subprocess.PIPE)
        atexit.register(child.communicate)

    assert list(plain.map(start_child, range(2), chunksize=2, timeout=60)) == [None, None]


def test_invalid_options(cluster):
    for kind, options in (
        (zkq.Invalid, {"cpu": 1}),
        (TypeError, {"cpus": print}),
        (TypeError, {"input": "a"}),
        (ValueError, {"send": "../data"}),
    ):
        with pytest.raises(kind):
            zkq.Executor(**options)
    with pytest.raises(TypeError, match="does not accept files_base64"):
        zkq.Executor(files_base64="")
    with pytest.raises(ValueError, match="stdout: all calls would overwrite the same file"):
        zkq.Executor(stdout="/shared/out")
    with pytest.raises(zkq.Invalid, match="removed with the task's scratch directory"):
        zkq.Executor(stderr="{id}.err")


def test_files_that_a_call_writes(cluster, tmp_path, recwarn):
    def save():
        os.mkdir("models")
        with open("models/1", "w") as file:
            file.write("weights")

    for options in {}, {"cwd": tmp_path}:
        with zkq.Executor(returns="models/*", **options) as executor:
            future = executor.submit(save)
        assert future.result() is None and future.task.files() == {"models/1": b"weights"}
    assert os.listdir(tmp_path) == ["models"] and not recwarn
    with zkq.Executor(returns="models/*") as executor:
        future = executor.submit(lambda: save() or os.urandom(100000))  # a large value is a returned file too
    assert future.task.download(tmp_path / "new") == [tmp_path / "new/models/1"]
    with pytest.raises(zkq.RemoteError, match="the call has left files .*: models/1;"):
        zkq.Executor(returns="other").submit(lambda: save() or open("other", "w").close()).result()
    excluded = zkq.Executor(exclude="models").submit(save)
    assert excluded.result() is None and not excluded.task.left_files
    with pytest.raises(zkq.TaskFailed, match="nothing"):
        zkq.Executor(returns="nothing").submit(int).result()
    with pytest.raises(zkq.RemoteError, match="cwd /missing: No such"):
        zkq.Executor(cwd="/missing").submit(int).result()


def test_file_that_the_process_flushes_on_its_exit(cluster):
    def write():
        sys.log = open("log", "w")
        sys.log.write("text")

    with pytest.raises(zkq.RemoteError, match="left files .*: log;.*to fetch them: zkq run"):
        zkq.Executor().submit(write).result()


def test_map_refuses_too_many_items(plain):
    for iterables in [range(10**10)], [range(10**30), range(10**10)]:
        with pytest.raises(zkq.Invalid, match="at most 10,000,000 elements.*buffersize"):
            plain.map(max, *iterables)
    assert list(plain.map(max, range(10**30), iter([1]))) == [1]
    results = plain.map(abs, range(10**10), buffersize=1)
    assert next(results) == 0
    results.close()


def test_seeded_numbers_do_not_depend_on_the_batches(script):
    source = """
        import random, zkq
        OWN = random.Random(1)
        def main():
            enclosed = random.Random(2)
            draw = lambda _: (random.gauss(0, 1), OWN.random(), enclosed.random())
            def run(seed, **options):
                with zkq.Executor(initializer=random.seed, initargs=[seed]) as executor:
                    return [*executor.map(draw, range(4), **options), executor.submit(draw, 0).result()]
            values = run(0, chunksize=1)
            assert values == run(0, chunksize=4) != run(1, chunksize=4) and len(set(sum(values, ()))) == 15
        main()
        """
    assert script(source).communicate() == ("", "")


def test_generators_inside_enclosed_variables_differ_between_calls(script):
    source = """
        import random, types, zkq
        def main():
            model, options = types.SimpleNamespace(noise=random.Random(1)), {"noise": random.Random(2)}
            enclosed, chosen = random.Random(3), [random.Random(4)]
            helper = lambda: enclosed.random()
            def draw_default(_, noise=random.Random(5)):
                return noise.random()
            with zkq.Executor() as executor:
                assert len(set(executor.map(draw_default, range(4), chunksize=2))) == 4
            draw = lambda _: (model.noise.random(), options["noise"].random(), helper(), chosen[0].random())
            def run(chunksize):
                with zkq.Executor() as executor:
                    return list(zip(*executor.map(draw, range(4), chunksize=chunksize)))
            *columns, listed = run(1)
            assert columns == run(4)[:3] and len(set(sum(columns, ()))) == 12
            assert set(listed) == {chosen[0].random()}
        main()
        """
    assert script(source).communicate() == ("", "")


def test_local_definitions_share_objects_with_the_script(script):
    """A process pool cannot send these functions, so the reference is a local call."""
    source = """
        import zkq
        MISSING, MARKER = [], object()
        def main():
            log, options = [], {}
            class Logger:
                def add(self, item):
                    log.append(item)
            def prepare():
                options["rate"] = 2
            def work(item, marker, default=MISSING):
                Logger().add(item)
                return log[-1] * options["rate"], default is MISSING, marker is MARKER
            with zkq.Executor(1, initializer=prepare) as executor:
                futures = [executor.submit(work, item, MARKER) for item in range(50)]
                values = [*executor.map(work, range(50), [MARKER] * 50), *(future.result() for future in futures)]
            prepare()
            assert values == [work(item, MARKER) for item in range(50)] * 2
            assert len({future.task.id for future in futures}) < 25
        main()
        """
    assert script(source).communicate() == ("", "")


def test_closure_lasts_as_long_as_the_variables(script):
    source = """
        import zkq
        TABLE = {"rate": 1}
        def main():
            current, seen = 1, [1]
            def assign(item):
                nonlocal current
                if item != current:
                    current = TABLE["rate"] = item
                return TABLE["rate"]
            def change(item):
                if item != seen[0]:
                    seen[0] = TABLE["rate"] = item
                return TABLE["rate"]
            items = [2, 1] * 20
            with zkq.Executor(1) as executor:
                futures = [executor.submit(assign, item) for item in items]
                assert [future.result() for future in futures] == list(executor.map(change, items)) == items
        main()
        """
    assert script(source).communicate() == ("", "")


def test_changed_variable_starts_a_new_process(script):
    source = """
        import functools, zkq
        @functools.cache
        def get_factor():
            return 10 * RATE
        def scale(item):
            return get_factor() * item
        with zkq.Executor(1) as executor:
            futures, expected = [], []
            for RATE in 1, 2, 1:
                for item in range(20):
                    futures += [executor.submit(scale, item), executor.submit(lambda: RATE)]
                    expected += [10 * RATE * item, RATE]
        assert [future.result() for future in futures] == expected
        assert len({future.task.id for future in futures}) < 30
        """
    assert script(source).communicate() == ("", "")


def test_function_that_cannot_be_loaded_fails_no_other(script):
    source = """
        import zkq
        class Broken:
            def __reduce__(self):
                return int, ("broken",)
        BROKEN = Broken()
        def bad():
            return BROKEN
        def good():
            return 1
        with zkq.Executor(1) as executor:
            futures = [executor.submit(function) for function in [bad, good] * 4]
        assert [type(future.exception()) for future in futures] == [zkq.RemoteError, type(None)] * 4
        """
    assert script(source).communicate() == ("", "")


def test_initializer_runs_once_even_if_it_fails(script):
    source = """
        import zkq
        is_ready = False
        def prepare():
            global is_ready
            if not is_ready:
                is_ready = True
                raise KeyError
        with zkq.Executor(1, initializer=prepare) as executor:
            futures = [executor.submit(int) for _ in range(20)]
        assert {type(future.exception()) for future in futures} == {KeyError}
        """
    assert script(source).communicate() == ("", "")


def test_threads_follow_the_cpus(cluster):
    with zkq.Executor(cpus=2, env={"MKL_NUM_THREADS": "5"}) as executor:
        assert list(executor.map(os.getenv, ["OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS"], chunksize=2)) == ["2", "5"]


def test_installed_copy_never_replaces_a_local_module(script, tmp_path):
    files = {f"old/{name}.py": "VALUE = 'old'" for name in ("named", "computed", "spaced/__init__", "spaced/part")}
    files |= {f"{name}.py": "VALUE = 'new'" for name in ("named", "computed", "spaced/part", "app/sibling")}
    files |= {
        "rates.py": "VALUE = 'new'",
        "app-2.dist-info/METADATA": "Name: app\nVersion: 2\n",
        "app/__init__.py": "import importlib.metadata\nVERSION = importlib.metadata.version('app')",
        "app/__main__.py": """if True:
            import importlib, os, zkq
            def read():
                import rates, spaced.part
                from . import VERSION, sibling
                return VERSION, *(one.VALUE for one in (rates, spaced.part, sibling, importlib.import_module("named")))
            with zkq.Executor(env={"PYTHONPATH": os.path.abspath("old")}) as executor:
                print(*executor.submit(read).result())
                print(executor.submit(importlib.import_module, "COMPUTED".lower()).exception())
            """,
    }
    for path, text in files.items():
        (tmp_path / path).parent.mkdir(exist_ok=True)
        (tmp_path / path).write_text(text)
    output, errors = script("import runpy; runpy.run_module('app', run_name='__main__')").communicate()
    assert output.startswith("2 new new new new\nthe local module 'computed' was not sent"), errors


def test_initializer(cluster):
    with zkq.Executor(initializer=os.chdir, initargs=["/usr"]) as executor:
        assert list(executor.map(os.path.abspath, ["a"])) == ["/usr/a"]


def test_other_python_version(cluster, monkeypatch):
    monkeypatch.setattr(zkq._runner, "get_version", lambda: "cpython-3.1")
    with zkq.Executor() as other, zkq.Executor(python="/missing/python") as missing:
        futures = other.submit(abs, 1), missing.submit(abs, 1)
    assert "on worker w1" in str(futures[0].exception()) and "client uses cpython-3.1" in str(futures[0].exception())
    assert "no Python interpreter found; tried: /missing/python" in str(futures[1].exception())


def test_main_and_local_modules_on_a_worker_with_only_python(script, tmp_path):
    files = {
        "python": f'#!/bin/sh\nexec {sys.executable} -S "$@"\n',
        "helper.py": "from shapes import square\nclass Box:\n    def __init__(self, x): self.area = square.area(x)",
        "shapes/__init__.py": "",
        "shapes/square.py": "def area(x): return x * x",
        "lazy.py": "ONE = 1",
        "large.py": f"DATA = {os.urandom(70_000)!r}\ndef f(): pass",
        "site-packages/installed.py": "def f(): pass",
    }
    for path, text in files.items():
        (tmp_path / path).parent.mkdir(exist_ok=True)
        (tmp_path / path).write_text(text)
    (tmp_path / "python").chmod(0o755)
    source = """
        import dataclasses, os, sys, zkq
        sys.path.append("site-packages")
        import helper, installed, large

        @dataclasses.dataclass
        class Pair:
            box: helper.Box
            one: int

        def make(x):
            import lazy
            return Pair(helper.Box(x), lazy.ONE)

        with zkq.Executor(python=os.path.abspath("python")) as executor:
            pair, *failures = executor.submit(make, 3), executor.submit(installed.f), executor.submit(large.f)
        print(type(pair.result()) is Pair, pair.result().box.area, pair.result().one)
        print(*(future.exception() for future in failures), sep="\\n")
        """
    output, errors = script(source).communicate()
    assert errors == ""
    value, missing, large = output.splitlines()
    assert value == "True 9 1"
    assert "has no module 'installed'; install it there" in missing
    assert large == "None"


@pytest.mark.slow
def test_more_futures_than_the_server_has_connections(client):
    with zkq.Executor(client=client, mode="at-most-once") as executor:
        futures = [executor.submit(abs, -number) for number in range(300)]
    assert [future.result() for future in futures] == list(range(300))


@pytest.mark.parametrize(
    "child, start",
    [
        ("multiprocessing", "multiprocessing.get_context('spawn').Pool(1).apply(describe)"),
        (
            "multiprocessing",
            "os.chdir('common') or multiprocessing.set_forkserver_preload(['model'])"
            " or multiprocessing.forkserver.ensure_running()"
            " or multiprocessing.get_context('forkserver').Pool(1).apply(describe)",
        ),
        ("joblib", "in_loky(in_loky, describe)"),
    ],
    ids=["spawn", "forkserver", "loky"],
)
def test_cwd_gives_no_process_other_modules(script, tmp_path, child, start):
    """Neither an edit of the shared project nor a file with the name of a standard module takes effect."""
    pytest.importorskip(child)
    (tmp_path / "common").mkdir()
    (tmp_path / "common/statistics.py").write_text("def mean(values): return 0")
    (tmp_path / "common/model.py").write_text(
        f"import {child}, os, statistics\n"
        "def in_loky(f, *args): return joblib.Parallel(2, backend='loky')([joblib.delayed(f)(*args)])[0]\n"
        "def describe(): return statistics.mean([1, 3]), __file__\n"
        "def run():\n"
        "    with open(__file__, 'w') as file: file.write('def describe(): pass')\n"
        f"    return describe(), {start}\n"
    )
    program = """
        import os, sys, zkq
        sys.path.append(os.path.abspath("common"))
        import model
        values = zkq.Executor(cwd=".").submit(model.run).result()
        assert values == (model.describe(),) * 2, values
    """
    process = script(program)
    errors = process.communicate(timeout=120)[1]
    assert process.returncode == 0, errors
