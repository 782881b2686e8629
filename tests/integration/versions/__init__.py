# SPDX-License-Identifier: Apache-2.0
"""This version beside the preceding release: clients, zkq-web and daemons in each combination, and an upgrade."""
