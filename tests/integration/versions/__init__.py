# SPDX-License-Identifier: Apache-2.0
"""This version beside release 1.0.0: clients, zkq-web and daemons in each combination, and a rolling upgrade."""
