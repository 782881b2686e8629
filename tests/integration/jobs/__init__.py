# SPDX-License-Identifier: Apache-2.0
"""Arrays, pipelines, and jobs on every worker."""
