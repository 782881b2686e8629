# SPDX-License-Identifier: Apache-2.0
"""This version beside earlier releases: clients, zkq-web and daemons in each combination, and a rolling upgrade."""
