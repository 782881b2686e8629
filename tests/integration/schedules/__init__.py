# SPDX-License-Identifier: Apache-2.0
"""Schedules, their files and their runs."""
