# SPDX-License-Identifier: Apache-2.0
"""The guarantees hold when daemons, servers or the network fail."""
