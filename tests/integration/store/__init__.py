# SPDX-License-Identifier: Apache-2.0
"""zkq-store, and its use by clients and workers."""
