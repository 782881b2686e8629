# SPDX-License-Identifier: Apache-2.0
"""A small private file system that a test can freeze, so that every write to it blocks like one to a hung disk."""
import contextlib
import os
import tempfile
import unittest

from harness.conditions import succeeds

SIZE = 320 << 20  # of a sparse file; XFS needs 300 MiB


def mount(directory, kind="ext4", options=()):
    """Mounts a new file system on the directory. options are for mkfs. Returns False if that is not possible here."""
    with tempfile.NamedTemporaryFile(prefix="zkq-image-") as image:
        image.truncate(SIZE)
        is_made = succeeds("mkfs." + kind, "-q", *options, image.name)
        return is_made and succeeds("mount", "-o", "loop", image.name, directory)


def freeze(directory):
    """Returns False if it is frozen already."""
    assert os.path.ismount(directory), "this would freeze the machine's own file system"
    return succeeds("fsfreeze", "--freeze", directory)


def thaw(directory):
    succeeds("fsfreeze", "--unfreeze", directory)


@contextlib.contextmanager
def mounted(kind="ext4", options=()):
    """Yields the mount point of a new file system, or skips the test."""
    with tempfile.TemporaryDirectory(prefix="zkq-disk-") as directory:
        if not mount(directory, kind, options):
            raise unittest.SkipTest("needs mkfs.%s and permission to mount a loop device (root)" % kind)
        try:
            yield directory
        finally:
            succeeds("umount", "--lazy", directory)


@contextlib.contextmanager
def frozen(directory):
    try:
        if not freeze(directory):
            raise unittest.SkipTest("needs fsfreeze and permission to use it (CAP_SYS_ADMIN)")
        yield
    finally:
        thaw(directory)
