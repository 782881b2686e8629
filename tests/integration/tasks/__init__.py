# SPDX-License-Identifier: Apache-2.0
"""The life of a task: start times, holds, cancellation, retries, hooks and notifications."""
