# SPDX-License-Identifier: Apache-2.0
"""A field of a task means the same in every way to submit or retry it."""
