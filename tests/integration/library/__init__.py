# SPDX-License-Identifier: Apache-2.0
"""libzkq, and other ZooKeeper clients."""
