# SPDX-License-Identifier: Apache-2.0
"""How a worker runs processes: users, cgroups, containers, GPUs and orphans."""
