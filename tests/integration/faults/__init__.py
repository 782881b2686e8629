# SPDX-License-Identifier: Apache-2.0
"""Fault runs: random traffic and faults, and the checks of their outcome."""
