# SPDX-License-Identifier: Apache-2.0
"""Servers, clusters, clients and checkers that the tests of several subjects use."""
import pathlib
import sys

# The top of the source tree.
SOURCE = str(pathlib.Path(__file__).resolve().parents[3])

# The modules cases, schema and shells are shared with the tests that need no server. Import them after the harness.
sys.path.append(SOURCE + "/tests/cli")
