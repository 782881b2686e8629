# SPDX-License-Identifier: Apache-2.0
"""Generated programs give the same values, exceptions, output and numbers of executions as with a process pool.

A seed selects where the function is defined, where its data comes from, how it is called, and when the data changes.
The reference is a pool that is forked when the calls are submitted. The only other outcome that is accepted is a
failure that zkq-python(7) describes for that combination, with a message that names the cause. The programs
avoid the effects of the script on other modules that, according to that page, a call silently lacks.

ZKQ_TEST_SEEDS=FIRST-LAST selects other seeds. The program of a seed that fails stays in pytest's temporary directory.
"""
import json
import os
import random
import re
import subprocess
import sys
import textwrap
from typing import NamedTuple

import pytest


class Data(NamedTuple):
    """Fragments of a program. In the client, "home" is the module of the function, and HERE is its directory."""

    read: str  # an expression in the function
    define: str = ""
    change: str = "pass"
    function: str = "home.work"
    argument: str = "None"
    options: str = ""
    compare: str = "values"  # the property of the values that must be equal
    failure: str = ""  # a pattern for the message with which the call may fail
    fails_in: tuple = ("module", "package")
    fails_unchanged: bool = False
    places: tuple = ("main", "notebook", "module", "package")  # in which the function may be defined


EDITABLE = """
    RATE = 1
    TABLE = {"a": 1 + 0}
    def scale(x, offset=1):
        return math.floor(x * RATE) + offset
    """
EDITS = ["'RATE = 1', 'RATE = 22'", "'x * RATE', 'x  + RATE'", "'offset=1', 'offset=22'", "'1 + 0', '22 + 0'"]
CODE = {"define": EDITABLE, "read": "scale(item), TABLE"}
FILE_FAILURE = {"failure": r"data\b.*was not sent.*send=", "fails_unchanged": True}
WRITE = "(HERE / 'data/a.txt').write_text('changed')"
READ_FILES = {
    "glob": "sorted(path.read_text() for path in (HERE / 'data').glob('*.txt'))",
    "nested glob": "sorted(path.name for path in HERE.glob('data/*.txt'))",
    "glob module": "len(glob.glob(f'{HERE}/data/*'))",
    "walk": "[names for _, _, names in os.walk(HERE / 'data')]",
    "open": "read_or_default(HERE / 'data/a.txt')",
}

DATA = {
    "global": Data("VALUE", "VALUE = 1", "home.VALUE = 2", failure=r"VALUE differs"),
    "class attribute": Data("Model.rate", "class Model: rate = 1", "home.Model.rate = 2", failure="rate differs"),
    "replaced function": Data("get()", "def get(): return 1", "home.get = lambda: 2", failure=r"get differs"),
    "closure": Data("extra", change="BOX.append(2)", function="by_fork(home.enclose(BOX))"),
    "callable with state": Data("extra", change="BOX.append(2)", function="home.Counter(len(BOX))"),
    "argument": Data("extra.append(0) or extra", change="BOX.append(2)", argument="list(BOX)"),
    "unpicklable argument": Data("extra", argument="threading.Lock() if item == LAST else 1"),
    "dataclass": Data(
        "dataclasses.asdict(extra), dataclasses.replace(extra, rate=item), dataclasses.fields(Point)[0].default is "
        "dataclasses.MISSING",
        "@dataclasses.dataclass(frozen=True)\nclass Point:\n    rate: float\n"
        "    tags: list = dataclasses.field(default_factory=list)\n    unit: typing.ClassVar[str] = 'm'",
        "BOX.append(2)",
        argument="home.Point(len(BOX))",
    ),
    "initializer": Data(
        "STATE",
        "STATE = None\ndef prepare(value):\n    global STATE\n    STATE = value",
        "home.prepare(3)",
        options="initializer=home.prepare, initargs=[2]",
    ),
    "command line": Data("FIRST_ARGUMENT, sys.argv[2:]", "FIRST_ARGUMENT = sys.argv[1]", "sys.argv.append('--rate=5')"),
    "decimal": Data("str(decimal.Decimal(1) / 7)", change="decimal.getcontext().prec = 50"),
    "environment": Data("os.getenv('RATE')", change="os.environ['RATE'] = '5'", options="env=os.environ"),
    "hash": Data("hash('word')", compare="len(set(values))"),
    "random": Data(
        "random(), gauss(0, 1)",
        "from random import gauss, random",
        "__import__('random').seed(1)",
        compare="len(set(values))",
    ),
    "import of zkq": Data("1", "import zkq\nfrom zkq import Future\ndef run(on: zkq.Executor) -> Future[int]: ..."),
    "edit": Data(**CODE, change="edit({edit})", failure="(differs|has changed).*reload"),
    "reload": Data(**CODE, change="edit({edit}); reload()"),
    "autoreload": Data(**CODE, change="edit({edit}); patch()", failure="has changed.*reload"),
    "file beside the module": Data("{files}", change=WRITE, fails_in=("main", "notebook", "module"), **FILE_FAILURE),
    "ignored file": Data("{files}", change=WRITE, fails_in=("main", "notebook", "module", "package"), **FILE_FAILURE),
    "sent file": Data("{files}", change=WRITE, options="send=HERE / 'data'"),
    # The pool cannot return a function by value, so there the call applies it.
    "returned function": Data(
        "fit(item)(100) if parent_process() else fit(item)",
        "from multiprocessing import parent_process\nMEAN = 0\ndef center(x): return x - MEAN\n"
        "def fit(mean):\n    global MEAN\n    MEAN = mean + 1\n    return lambda x: center(x)",
        "home.MEAN = 50",
        compare="[value(100) if callable(value) else value for value in values]",
        places=("main", "notebook"),
    ),
    "read by the initializer": Data(
        "CONFIG, Model.rate",
        "CONFIG = {'rate': 1}\nclass Model: rate = 1\ndef prepare(): CONFIG['scale'] = 2 * Model.rate",
        "home.CONFIG['rate'] = home.Model.rate = 5",
        options="initializer=home.prepare",
        places=("main", "notebook"),
    ),
    "helper of the initializer": Data(
        "load(item) or MODEL",
        "MODEL = None\ndef load(size):\n    global MODEL\n    MODEL = 10 * size\n" "def prepare(): load(7)",
        options="initializer=home.prepare",
    ),
    "function as an argument": Data(
        "PARAMS.update(rate=item) or extra(), extra is model",
        "PARAMS = {}\ndef model(): return PARAMS.get('rate')",
        argument="home.model",
    ),
    "shared file": Data(
        "{files}, (HERE / 'data/b.txt').exists(), str(HERE.resolve())", change=WRITE, options="cwd='.'"
    ),
    "shared file in a child": Data(
        "ask_child() if item == 0 else None",
        "import multiprocessing\ndef locate(): return str(HERE)\ndef ask_child():\n"
        "    with multiprocessing.get_context('fork' if multiprocessing.parent_process() else 'spawn').Pool(1) as pool:\n"
        "        return pool.apply(locate)",
        options="cwd='.'",
        places=("module", "package"),
    ),
    "edit in a shared project": Data(
        **CODE, change="edit({edit})", options="cwd='.'", failure="(differs|has changed).*reload"
    ),
}
PLACES = "main", "notebook", "module", "package"
# The number of calls, the options of the executor, and those of map(), or None for submit().
STYLES = {
    "submit": (2, "max_workers=2", None),
    "submit in batches": (20, "max_workers=1", None),
    "submit alone": (2, "max_workers=2, max_tasks_per_child=1", None),
    "map in batches": (20, "max_workers=1", ""),
    "map in chunks": (3, "max_workers=2", "chunksize=2"),
    "map with a buffer": (5, "max_workers=2", "chunksize=2, buffersize=1"),
}
TIMES = "never", "before importing zkq", "before the executor", "before the calls", "between the calls"

DEFINITIONS = """
import dataclasses, decimal, glob, math, os, pathlib, sys, typing
HERE = {here}
{define}

class Problem(Exception):
    pass

class Counter:
    def __init__(self, count):
        self.count = count
    def __call__(self, item, _):
        self.count += 1
        return work(item, self.count)

def enclose(box):
    return lambda item, _: work(item, box)

def read_or_default(path):
    try:
        return path.read_text()
    except Exception:
        return "default"

def work(item, extra):
    with open({log!r}, "a") as log:
        print(item, file=log)
    print(f"output of {{item}}\\n", end="")
    if item == {raising}:
        raise Problem(item)
    return {read}
"""
PROGRAM = """
import ast, concurrent.futures, decimal, importlib, json, multiprocessing, os, pathlib, sys, threading
sys.path.insert(0, {root!r})
{imports}
HERE, BOX, LAST = home.HERE, [1], {count} - 1
is_pool, results = False, []

def edit(old, new):
    if home.__name__ != "__main__":
        path = pathlib.Path(home.__file__)
        path.write_text(path.read_text().replace(old, new))

def reload():
    if home.__name__ != "__main__":
        importlib.reload(home)

def patch():
    "Like IPython, compiles each definition separately, and changes the functions in place."
    for node in ast.parse(pathlib.Path(home.__file__).read_text()).body if home.__name__ != "__main__" else ():
        namespace = {{}}
        if isinstance(node, ast.Assign):
            exec(ast.unparse(node), vars(home))
        elif getattr(node, "name", "") == "scale":
            exec(ast.unparse(node), namespace)
            home.scale.__code__, home.scale.__defaults__ = namespace["scale"].__code__, namespace["scale"].__defaults__

def by_fork(function):
    "The pool cannot pickle a closure, but inherits it."
    global INHERITED
    INHERITED = function
    return call_inherited if is_pool else function

def call_inherited(*args):
    return INHERITED(*args)

def call(executor, **map_options):
    pathlib.Path({log!r}).write_text("")
    function, items, values, errors = {function}, range({count}), [], []
    extras = [{argument} for item in items]
    if {uses_map}:
        iterator = executor.map(function, items, extras, **map_options)
        getters, get_tasks = [iterator.__next__] * len(items), lambda: iterator.tasks
    else:
        futures = [executor.submit(function, item, extra) for item, extra in zip(items, extras)]
        getters, get_tasks = [future.result for future in futures], lambda: [future.task for future in futures]
    for get in getters:
        try:
            values.append(get())
        except StopIteration:
            break
        except Exception as error:
            errors.append(f"{{type(error).__name__}}: {{error}}")
    executions = sorted(pathlib.Path({log!r}).read_text().split(), key=lambda item: {is_ordered} or int(item))
    return {{"values": repr({compare}), "errors": errors, "executions": executions}}, get_tasks

def redirect_output(initializer=int, initargs=()):
    os.dup2(os.open({log!r} + ".out", os.O_WRONLY | os.O_APPEND), 1)
    initializer(*initargs)

def compare():
    global is_pool
    is_pool, output = True, pathlib.Path({log!r} + ".out")
    output.write_text("")
    setup = [options[name] for name in ("initializer", "initargs") if name in options]
    context = multiprocessing.get_context("fork")
    with concurrent.futures.ProcessPoolExecutor(options["max_workers"], context, redirect_output, setup) as pool:
        expected, _ = call(pool, chunksize=dict({map_options}).get("chunksize", 1))
    expected["output"] = sorted(output.read_text().splitlines(True), key=lambda line: int(line.split()[-1]))
    is_pool = False
    actual, get_tasks = call(executor, {map_options})
    actual["output"] = [task.output().decode() for task in get_tasks() if task]
    if "buffersize" in {map_options!r}:  # such an iterator forgets its tasks
        del actual["output"], expected["output"]
    results.append((expected, actual))

def reach(time):
    if time == {time!r}:
        {change}

reach("before importing zkq")
import zkq
reach("before the executor")
options = dict({options})
with zkq.Executor(python={python!r}, **options) as executor:
    reach("before the calls")
    compare()
    if {time!r} == "between the calls":
        reach("between the calls")
        compare()
print(json.dumps(results))
"""


def generate(seed, directory):
    """Write the files of a program. Return a description, its command, and the pattern of an acceptable failure."""
    choose = random.Random(seed).choice
    kind = list(DATA)[seed % len(DATA)]
    data, style, time = DATA[kind], choose(list(STYLES)), choose(TIMES[seed < len(DATA) :])
    has_files = "file" in kind
    # The few fixed seeds use the places in which their data is most likely to go wrong.
    is_local = has_files or data.failure or kind in ("reload", "import of zkq", "command line")
    place = choose(data.places if seed >= len(DATA) else PLACES[2:] if is_local else PLACES[:2])
    has_module = place in PLACES[2:]
    cwd = directory / "project"
    root = choose([cwd, cwd / "src", directory / "elsewhere"]) if has_module else cwd
    here = root / "pkg" if place == "package" else root
    count, options, map_options = STYLES[style]
    fields = {"log": str(directory / "log"), "count": count, "time": time, "root": str(root)}
    definitions = DEFINITIONS.format(
        here="pathlib.Path(__file__).parent" if has_module else "pathlib.Path()",
        define=textwrap.dedent(data.define),
        raising=choose([None, count - 1]),
        read=data.read.format(files=choose(list(READ_FILES.values()))),
        **fields,
    )
    imports = {"module": "import lib as home", "package": "import pkg.lib as home"}
    program = PROGRAM.format(
        imports=imports.get(place, definitions + "home = sys.modules[__name__]"),
        options=f"{options}, {data.options}",
        change=data.change.format(edit=choose(EDITS)),
        function=data.function,
        argument=data.argument,
        compare=data.compare,
        uses_map=map_options is not None,
        map_options=map_options or "",
        is_ordered=options == "max_workers=1",
        python=str(directory / "python"),
        **fields,
    )
    files = {cwd / "main.py": program, here / "data/a.txt": "1", here / "data/b.txt": "2"}
    files[directory / "python"] = f'#!/bin/sh\nunset PYTHONPATH\nexec {sys.executable} -S "$@"\n'
    files.update({here / "lib.py": definitions} if has_module else {})
    files.update({here / "__init__.py": ""} if place == "package" else {})
    for path, text in files.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    (directory / "python").chmod(0o755)
    if kind in ("ignored file", "sent file"):
        (directory / ".gitignore").write_text("data/\n")
        subprocess.run(["git", "init", "-q", directory], check=True)
    may_fail = place in data.fails_in and (data.fails_unchanged or time != "never")
    # The manual lists this difference: most edits are noticed without the earlier text of the module, but not this one.
    is_known = kind.startswith("edit") and time == "before importing zkq" and "'22 + 0'" in program
    command = [sys.executable, "-u", *(["-c", program] if place == "notebook" else ["main.py"]), "first"]
    return f"{kind}, in {place}, {style}, changed {time}", command, ".*" if is_known else may_fail and data.failure


def list_seeds():
    first, _, last = os.environ.get("ZKQ_TEST_SEEDS", "").partition("-")
    if first:
        return range(int(first), int(last or first) + 1)
    return [pytest.param(seed, marks=[pytest.mark.slow] * (seed >= len(DATA))) for seed in range(10 * len(DATA))]


@pytest.mark.parametrize("seed", list_seeds())
def test_same_as_the_process_pool(cluster, tmp_path, seed):
    description, command, failure = generate(seed, tmp_path)
    result = subprocess.run(command, cwd=tmp_path / "project", text=True, capture_output=True)
    assert result.returncode == 0, f"{description}\n{result.stderr}"
    for expected, actual in json.loads(result.stdout):
        errors = set(actual["errors"]) - set(expected["errors"])
        if failure and actual["values"] == "[]" and errors and all(re.search(failure, error) for error in errors):
            continue
        assert actual == expected or failure == ".*", description


# ---- state that outlasts a call ----


class Case(NamedTuple):
    """A program whose calls change their process. Its result does not depend on how the calls are distributed."""

    script: str  # defines work(item), and perhaps prepare(), which becomes the initializer
    module: str = ""  # the text of lib.py
    items: str = "[1, 2, 2, 3] * 25"
    result: str = "values"


DRAWS = {"result": "len(set(values))", "items": "range(4)"}
STATES = {
    "variable describes the initializer's table": Case(
        """
        def prepare():
            global current, table
            current, table = 1, {"rate": 10}
        def work(item):
            global current
            if item != current:
                current, table["rate"] = item, 10 * item
            return table["rate"]
        """
    ),
    "flag and class attribute": Case(
        """
        is_loaded = False
        class Model:
            weights = None
        def prepare():
            assert Model.weights is None
        def work(item):
            global is_loaded
            if not is_loaded:
                is_loaded, Model.weights = True, [10]
            return Model.weights[0] * item
        """
    ),
    "variable describes a module": Case(
        """
        import lib
        current = 1
        def work(item):
            global current
            if item != current:
                current = lib.SETTINGS["rate"] = item
            return lib.get_rate()
        """,
        "SETTINGS = {}\nSETTINGS['rate'] = 1\ndef get_rate(): return SETTINGS['rate']",
    ),
    "item sees an assignment": Case(
        """
        import math
        transform = math.floor
        class Item:
            def apply(self):
                return transform(2.5)
        def work(item):
            global transform
            transform = math.ceil
            return item.apply()
        """,
        items="[Item() for _ in range(40)]",
    ),
    "variables and defaults keep their identity": Case(
        """
        MISSING, TABLE = [], {}
        VIEW = {"table": TABLE}
        def prepare():
            TABLE["ready"] = True
        def work(item, default=MISSING):
            TABLE["item"] = item
            return default is MISSING, VIEW["table"]["item"], VIEW["table"]["ready"]
        """
    ),
    "argument is a copy of a variable": Case(
        """
        ROWS = [[1], [2]]
        def work(row):
            row.append(0)
            return row, [len(row) for row in ROWS]
        """,
        items="ROWS * 20",
    ),
    "alternating functions": Case(
        """
        MISSING, TABLE, current = [], {"rate": 10}, 1
        def convert(item, default=MISSING):
            global current
            if item != current:
                current, TABLE["rate"] = item, 10 * item
            return TABLE["rate"], default is MISSING
        def check(item, default=MISSING):
            return TABLE["rate"] == 10 * current, default is MISSING
        def work(pair):
            return pair[0](pair[1])
        """,
        items="[(function, item) for item in [1, 2, 3] * 20 for function in (convert, check, abs)]",
    ),
    "seed in the initializer": Case(
        "import random\ndef prepare(): random.seed(0)\ndef work(_): return random.random()", **DRAWS
    ),
    "seed in a module": Case(
        "import lib\ndef work(_): return lib.random.random()", "import random\nrandom.seed(0)", **DRAWS
    ),
    "seeds in a module that the call imports": Case(
        "def work(_):\n    import lib\n    return lib.random.random(), lib.OWN.random(), lib.CONSTANT",
        "import random\nrandom.seed(0)\nOWN, CONSTANT = random.Random(1), random.random()",
        items="range(4)",
        result="[len(set(column)) for column in zip(*values)]",
    ),
    "generators in the script": Case(
        """
        import random
        class Noise:
            shared = random.Random(1)
            def __init__(self):
                self.own = random.Random()
        UNSEEDED, NOISE, STATE, draw = random.Random(), Noise(), {}, random.Random().random
        def prepare():
            STATE["generator"] = random.Random(2)
        def work(_):
            return UNSEEDED.random(), NOISE.own.random(), Noise.shared.random(), STATE["generator"].random(), draw()
        """,
        items="range(4)",
        result="[len(set(column)) for column in zip(*values)]",
    ),
    "streams that the program selects": Case(
        """
        import random
        STREAMS = [random.Random(number) for number in range(40)]
        def work(item):
            random.seed(item[0])
            import lib
            return random.random(), STREAMS[item[0]].random(), item[1].random()
        """,
        "import random",
        items="[(number, random.Random(number)) for number in range(40)]",
    ),
}
STATE_PROGRAM = """
import concurrent.futures, json, multiprocessing, zkq
{script}

def run(executor, uses_map):
    with executor:
        if uses_map:
            values = list(executor.map(work, {items}))
        else:
            values = [future.result() for future in [executor.submit(work, item) for item in {items}]]
    return repr({result})

options = dict(max_workers=1, initializer=globals().get("prepare"))
expected = run(concurrent.futures.ProcessPoolExecutor(mp_context=multiprocessing.get_context("fork"), **options), True)
# Many calls share processes, which shows a reset. A few calls get one each, which shows repeated random numbers.
options["max_tasks_per_child"] = 1 if len({items}) < 10 else None
actual = [run(zkq.Executor(**options), uses_map) for uses_map in (False, True)]
print(json.dumps([expected, actual]))
"""


@pytest.mark.parametrize("case", STATES.values(), ids=list(STATES))
def test_state_as_in_a_worker_of_the_process_pool(script, tmp_path, case):
    (tmp_path / "lib.py").write_text(case.module)
    program = STATE_PROGRAM.format(**case._replace(script=textwrap.dedent(case.script))._asdict())
    output, errors = script(program).communicate()
    assert output, errors
    expected, actual = json.loads(output)
    assert set(actual) == {expected}


def test_written_file_survives_as_with_the_process_pool(script, tmp_path):
    source = """
        import concurrent.futures, multiprocessing, os, pathlib, subprocess, zkq
        def save():
            os.mkdir("out")
            pathlib.Path("out/result.csv").write_text("42")
        def list_files():
            return {str(path): path.read_text() for path in pathlib.Path().rglob("*") if path.is_file()}
        os.mkdir("pool"), os.mkdir("executor"), os.chdir("pool")
        with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
            pool.submit(save).result()
        expected, _ = list_files(), os.chdir("../executor")
        message = str(zkq.Executor().submit(save).exception())
        assert "has left files in its scratch directory: out/result.csv;" in message, message
        subprocess.run(message.partition("to fetch them: ")[2], shell=True, check=True)
        assert list_files() == expected == {"out/result.csv": "42"}, list_files()
        """
    process = script(source)
    errors = process.communicate()[1]
    assert process.returncode == 0, errors
