# SPDX-License-Identifier: Apache-2.0
"""Fixtures for pytest, which finds them through the entry point of this package."""
from __future__ import annotations

from typing import Iterator

import pytest

from . import Client, Cluster, dev


@pytest.fixture(scope="session")
def zkq_cluster() -> Iterator[Cluster]:
    """A private zkq cluster for the whole session. Client(), Executor() and zkq commands use it."""
    with dev() as cluster:
        yield cluster


@pytest.fixture
def zkq_client(zkq_cluster: Cluster) -> Iterator[Client]:
    """A zkq.Client for the private cluster."""
    with Client(hosts=zkq_cluster.hosts, auth=zkq_cluster.auth) as client:
        yield client
