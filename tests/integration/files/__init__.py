# SPDX-License-Identifier: Apache-2.0
"""The files that a task is sent and returns, and their write-back to the user's directory."""
