# SPDX-License-Identifier: Apache-2.0
"""A shuffle of Dask through zkq.Executor gives all rows, or is refused with the setting that works.

pytest runs this file only when it is named. It needs dask[dataframe], which "sh tests/run libraries" installs.
"""
import re
import sys

import dask
import dask.bag
import dask.dataframe
import pandas
import pytest

import zkq

ROWS = pandas.DataFrame({"key": [number % 10 for number in range(100)], "x": range(100)})


def shuffle(**options):
    return sorted(dask.dataframe.from_pandas(ROWS, 2).shuffle("key").compute(**options).x)


def merge(**options):
    left, right = dask.dataframe.from_pandas(ROWS, 2), dask.dataframe.from_pandas(ROWS.head(10), 2)
    return sorted(left.merge(right, on="key", broadcast=False).compute(**options).x_x)


def group(**options):
    groups = dask.bag.from_sequence(range(100), npartitions=2).groupby(lambda number: number % 10).compute(**options)
    return sorted((key, sorted(numbers)) for key, numbers in groups)


@pytest.fixture
def executor(cluster, tmp_path):
    """Each task has its own temporary directory, which is gone afterwards, as if each had its own machine."""
    python = tmp_path / "python"
    python.write_text(
        f'#!/bin/sh\nexport TMPDIR=$(mktemp -d -p {tmp_path})\ntrap \'rm -rf "$TMPDIR"\' EXIT\n{sys.executable} "$@"\n'
    )
    python.chmod(0o755)
    with zkq.Executor(2, python=python) as executor:
        yield executor


@pytest.mark.parametrize("compute", [shuffle, merge, group])
def test_refusal_names_the_setting_that_gives_all_rows(executor, compute):
    with pytest.raises(zkq.Invalid) as caught:
        compute(scheduler=executor)
    name, value = re.search(r"dask.config.set\({'(.*)': '(.*)'}\)", str(caught.value)).groups()
    with dask.config.set({name: value}):
        actual = compute(scheduler=executor)
    assert actual == compute(scheduler="synchronous")


@pytest.mark.parametrize("scheduler", ["threads", "processes"])
def test_executor_as_the_pool_of_a_local_scheduler(executor, scheduler):
    with dask.config.set(pool=executor), pytest.raises(zkq.Invalid, match="shuffle"):
        shuffle(scheduler=scheduler)
