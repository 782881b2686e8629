# SPDX-License-Identifier: Apache-2.0
"""Which task runs where: priorities, resources, fair sharing, drains and autoscaling."""
