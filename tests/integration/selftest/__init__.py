# SPDX-License-Identifier: Apache-2.0
"""Tests of the harness and of the checkers of fault runs."""
