# SPDX-License-Identifier: Apache-2.0
"""Imitates an old kernel or a restrictive container for this process and its descendants.

usage: oldkernel.py PROFILE COMMAND...      exit 77 = the privileges for that are missing
"""
import ctypes
import errno
import os
import platform
import struct
import subprocess
import sys
import tempfile
import unittest

if __name__ == "__main__":
    sys.path[0] = os.path.dirname(sys.path[0])  # the imports below start at tests/integration

from harness import conditions

# The calls added after Linux 4.18 have the same numbers on all architectures.
NEW_CALLS = range(424, 512)
CLONE3 = 435
OLD_CALLS = {
    "x86_64": {"mount": 165, "getrandom": 318, "memfd_create": 319},
    "aarch64": {"mount": 40, "getrandom": 278, "memfd_create": 279},
}
BPF_LOAD, BPF_JUMP_IF_EQUAL, BPF_RETURN = 0x20, 0x15, 0x06
SECCOMP_RET_ERRNO, SECCOMP_RET_ALLOW, SECCOMP_MODE_FILTER = 0x50000, 0x7FFF0000, 2
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS = 22, 38


def call_number(name):
    if platform.machine() not in OLD_CALLS:
        raise unittest.SkipTest("needs the system call numbers of " + platform.machine())
    return OLD_CALLS[platform.machine()][name]


def refuse(numbers, error):
    """Makes system calls fail with an errno value. A later refusal of the same call takes precedence."""

    def prctl(*arguments):
        return ctypes.CDLL(None).prctl(*map(ctypes.c_ulong, (*arguments, 0, 0, 0))) == 0

    code = [(BPF_LOAD, 0, 0, 0)]
    for number in numbers:
        code += [(BPF_JUMP_IF_EQUAL, 0, 1, number), (BPF_RETURN, 0, 0, SECCOMP_RET_ERRNO | error)]
    code.append((BPF_RETURN, 0, 0, SECCOMP_RET_ALLOW))
    instructions = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in code))
    program = ctypes.create_string_buffer(struct.pack("HP", len(code), ctypes.addressof(instructions)))
    install = PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(program)
    if not prctl(*install) and not (prctl(PR_SET_NO_NEW_PRIVS, 1) and prctl(*install)):
        raise unittest.SkipTest("needs seccomp filters")


def refuse_like_old_container():
    refuse(NEW_CALLS, errno.EPERM)
    refuse([CLONE3], errno.ENOSYS)  # otherwise no program could create a thread


def unmount_cgroup2():
    """Enters a mount namespace that has no cgroup2 file system, and an empty /run."""
    conditions.use_private_mounts()
    for mount in reversed(conditions.cgroup_mounts()):
        subprocess.run(["umount", "--lazy", mount], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "none", "/run"], check=True)


def hide_cgroup_files(directory, names):
    """Builds hide_files.c in directory. Returns the environment variables that hide these files from a program."""
    library = directory + "/hide_files.so"
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "hide_files.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True)
    return {"LD_PRELOAD": library, "ZKQ_TEST_HIDDEN_FILES": names}


def imitate(profile, directory):
    if profile == "linux-4.18":
        unmount_cgroup2()
        os.environ.update(hide_cgroup_files(directory, "cgroup.kill,cgroup.freeze"))
        refuse(NEW_CALLS, errno.ENOSYS)
    elif profile == "linux-5.2":
        os.environ.update(hide_cgroup_files(directory, "cgroup.kill"))
        refuse(NEW_CALLS, errno.ENOSYS)
    elif profile == "container":
        unmount_cgroup2()
        refuse([call_number("mount")], errno.EPERM)
        refuse_like_old_container()
    else:
        sys.exit("oldkernel.py: unknown profile %s; use linux-4.18, linux-5.2 or container" % profile)


def main(profile, *command):
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        try:
            imitate(profile, directory)
        except unittest.SkipTest as reason:
            print("reason: %s: %s" % (profile, reason))
            return 77
        return subprocess.run(command, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
