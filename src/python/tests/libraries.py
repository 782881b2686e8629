# SPDX-License-Identifier: Apache-2.0
"""Numerical libraries give the same results with zkq.Executor as with a process pool.

pytest runs this file only when it is named. "sh tests/run libraries" installs the libraries and does that.
"""
import asyncio
import concurrent.futures
import dataclasses
import functools
import multiprocessing
import re
import subprocess
import sys

import numpy as np
import pytest

import zkq


def rosenbrock(x):
    return float(np.sum(100 * (x[1:] - x[:-1] ** 2) ** 2 + (1 - x[:-1]) ** 2))


def log_probability(theta, data):
    return -0.5 * np.sum((data - theta[0]) ** 2 / theta[1] ** 2) - len(data) * np.log(abs(theta[1]))


def summarize(frame):
    return frame.x.mean()


def use_asyncio(executor):
    async def main():
        loop = asyncio.get_running_loop()
        return await asyncio.gather(*(loop.run_in_executor(executor, abs, -number) for number in range(20)))

    return asyncio.run(main())


def use_tqdm(executor):
    from tqdm import tqdm

    futures = [executor.submit(abs, -number) for number in range(20)]
    return sorted(future.result() for future in tqdm(concurrent.futures.as_completed(futures), total=20))


def use_dask_delayed(executor):
    from dask import delayed

    return delayed(sum)([delayed(abs)(number) for number in range(12)]).compute(scheduler=executor)


def make_dask_array(shape, chunks):
    import dask.array

    return dask.array.random.default_rng(0).random(shape, chunks=chunks)


def use_dask_reduction(executor):
    return make_dask_array((2000, 2000), 1000).mean().compute(scheduler=executor)


def use_dask_transpose(executor):
    x = make_dask_array((1000, 1000), 500)
    return (x + x.T).mean().compute(scheduler=executor)


def use_xarray(executor):
    import xarray

    field = xarray.DataArray(make_dask_array((120, 90, 180), (30, 90, 180)), dims=("t", "y", "x"))
    return float((field - field.mean("t")).std().compute(scheduler=executor))


def use_pandas(executor):
    import pandas

    frame = pandas.DataFrame({"k": np.arange(100_000) % 4, "x": np.random.default_rng(0).random(100_000)})
    return list(executor.map(summarize, [group for _, group in frame.groupby("k")]))


def use_scipy(executor):
    from scipy.optimize import differential_evolution

    options = {"updating": "deferred", "maxiter": 4, "seed": 1, "polish": False}
    return differential_evolution(rosenbrock, [(0, 2)] * 3, workers=executor.map, **options).fun


def use_emcee(executor, points):
    import emcee

    np.random.seed(0)
    generator = np.random.default_rng(0)
    sampler = emcee.EnsembleSampler(8, 2, log_probability, args=[generator.normal(size=points)], pool=executor)
    state = sampler.run_mcmc(1 + generator.random((8, 2)), 3)
    return state.coords.tolist(), state.log_prob.tolist()


def use_sklearn(executor, data_set):
    import joblib
    from sklearn import datasets, model_selection, svm

    class Backend(joblib.ParallelBackendBase):
        supports_retrieve_callback = True

        def effective_n_jobs(self, n_jobs):
            return 2

        def submit(self, func, callback=None):
            future = executor.submit(func)
            future.add_done_callback(callback)
            return future

        def retrieve_result_callback(self, future):
            return future.result()

    data = getattr(datasets, "load_" + data_set)(return_X_y=True)
    with joblib.parallel_config(backend=Backend(nesting_level=0)):
        return model_selection.cross_val_score(svm.SVC(), *data, cv=3, n_jobs=2).tolist()


CASES = [(use, ()) for use in (use_asyncio, use_tqdm, use_dask_delayed, use_dask_reduction, use_dask_transpose)]
CASES += [(use, ()) for use in (use_xarray, use_pandas, use_scipy)]
CASES += [(use_emcee, (points,)) for points in (1000, 10_000)]
CASES += [(use_sklearn, (data_set,)) for data_set in ("iris", "digits", "breast_cancer")]


@pytest.fixture(scope="session")
def get_expected():
    with concurrent.futures.ProcessPoolExecutor(2, multiprocessing.get_context("spawn")) as pool:
        yield functools.cache(lambda use, arguments: use(pool, *arguments))


@pytest.mark.parametrize("use, arguments", CASES)
def test_same_result(client, get_expected, use, arguments):
    with zkq.Executor(2, client=client) as executor:
        assert use(executor, *arguments) == get_expected(use, arguments)


def test_global_generator_of_numpy_is_fresh(cluster):
    normal = np.random.normal
    with zkq.Executor(1) as executor:
        assert len({future.result() for future in [executor.submit(lambda: normal()) for _ in range(20)]}) == 20


def test_generators_of_numpy_give_each_call_its_own_numbers(script):
    source = """
        import numpy as np, zkq
        MODERN, OTHER = np.random.default_rng(1), np.random.Generator(np.random.Philox(2))
        LEGACY, MIXED = np.random.RandomState(3), np.random.RandomState(np.random.PCG64(4))
        def draw(_):
            child = MODERN.spawn(1)[0]
            return [generator.normal() for generator in (np.random, MODERN, child, OTHER, LEGACY, MIXED)]
        def run(**options):
            with zkq.Executor(initializer=np.random.seed, initargs=[0]) as executor:
                return sum(executor.map(draw, range(3), **options), [])
        values = run(chunksize=1)
        assert values == run(chunksize=3) and len(set(values)) == 18
        """
    assert script(source).communicate() == ("", "")


def test_dataclass_with_slots(cluster):
    @dataclasses.dataclass(slots=True)
    class Point:
        x: int

    with zkq.Executor() as executor:
        assert executor.submit(dataclasses.replace, Point(1), x=2).result() == Point(2)


def test_autoreload_of_ipython(cluster, tmp_path):
    """Each edit is a pair of strings. After it, the client and the worker must agree, unless the call fails."""
    (tmp_path / "model.py").write_text(
        "import math\nRATE = 1\nTABLE = {'a': abs(1)}\ndef score(offset=1):\n    return math.floor(RATE + offset)\n"
        "class Model(dict):\n    def run(self):\n        return score(), TABLE, super().__len__() + math.ceil(1)\n"
    )
    edits = [
        ("+ offset", "* 5 * offset"),
        ("RATE = 1", "RATE = 2"),
        ("ceil(1)", "ceil(7)"),
        ("offset=1", "offset=3"),
        ("import math", "import math, os\nif os: pass"),
        ("abs(1)", "abs(4)"),
    ]
    cells = [
        "%load_ext autoreload",
        "%autoreload 2",
        "import os, pathlib, model, zkq",
        "executor = zkq.Executor()",
        "path = pathlib.Path('model.py')",
    ]
    for number, edit in enumerate(edits, 1):
        cells += [
            f"_ = path.write_text(path.read_text().replace{edit}); os.utime(path, (0, 4e9 + 10 * {number}))",
            "future = executor.submit(model.Model().run)",
            "print('outcome:', future.exception() or future.result() == model.Model().run())",
        ]
    command = [sys.executable, "-m", "IPython", "--simple-prompt", "--no-confirm-exit", f"--ipython-dir={tmp_path}"]
    output = subprocess.check_output(command, input="\n".join(cells) + "\n", cwd=tmp_path, text=True)
    *outcomes, last = re.findall("outcome: (.*)", output)
    assert outcomes == ["True"] * 5 and (last == "True" or "importlib.reload()" in last), output
