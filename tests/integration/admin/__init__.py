# SPDX-License-Identifier: Apache-2.0
"""Administration of a tree: export, import, fsck, retention, and the configuration of daemons."""
