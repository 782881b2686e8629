# SPDX-License-Identifier: Apache-2.0
"""Decides whether LeakSanitizer can check the daemons.

LeakSanitizer stops a process with ptrace(2). The daemons make themselves non-dumpable to protect their access keys, so
that needs CAP_SYS_PTRACE. Without it the leak check is turned off; all other sanitizer checks still run.
"""
CAP_SYS_PTRACE = 19


def is_possible():
    with open("/proc/self/status", encoding="utf-8") as status:
        capabilities = next(int(line.split()[1], 16) for line in status if line.startswith("CapEff:"))
    return bool(capabilities >> CAP_SYS_PTRACE & 1)


def asan_option():
    """Returns the setting for ASAN_OPTIONS."""
    return "detect_leaks=%d" % is_possible()
