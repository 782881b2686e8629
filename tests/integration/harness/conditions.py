# SPDX-License-Identifier: Apache-2.0
"""Helpers that keep tests independent of the machine's load, the time of day, and the privileges of their user."""
import ctypes
import datetime
import os
import subprocess
import tempfile
import unittest

# The longest session timeout that the test servers grant. It exceeds every deadline of a test, so an event that comes
# in time cannot have waited for such a session to expire.
LONG_SESSION_S = 600


def with_short_timeout(run, is_conclusive):
    """Runs a command whose timeout is meant to expire, and returns its result.

    On a busy machine, the timeout can expire before the command has reached the state that the test is about. This
    function therefore calls run("2s"), and repeats that with longer timeouts until is_conclusive(result) is true.
    """
    for timeout in "2s", "10s", "60s":
        result = run(timeout)
        if is_conclusive(result):
            break
    return result


def succeeds(*command, env=None):
    """Returns whether a command exists and exits with status 0."""
    try:
        return (
            subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, env=env, check=False).returncode == 0
        )
    except OSError:
        return False


def require_mounts():
    """Skips the test unless this process can create a mount namespace and mount file systems in it."""
    with tempfile.TemporaryDirectory() as directory:
        if not succeeds("unshare", "-m", "sh", "-c", 'mount -t tmpfs none "$0" && mount --bind /etc "$0"', directory):
            raise unittest.SkipTest("needs permission to create a mount namespace and to mount (CAP_SYS_ADMIN)")


def use_private_mounts():
    """Moves this process into a mount namespace of its own, or skips the test."""
    require_mounts()
    clone_newns = 0x20000
    if ctypes.CDLL(None).unshare(clone_newns) != 0:
        raise OSError("cannot create a mount namespace")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)


def cgroup_mounts():
    """Returns the directories at which cgroup2 is mounted."""
    with open("/proc/mounts", encoding="utf-8") as file:
        return [fields[1] for fields in map(str.split, file) if fields[2] == "cgroup2"]


def can_create_cgroup(control="cgroup.procs"):
    """Returns whether this process can create a version 2 cgroup below its own, and that has this control file."""
    with open("/proc/self/cgroup", encoding="utf-8") as file:
        own = [line[3:].strip() for line in file if line.startswith("0::")]
    try:
        group = tempfile.mkdtemp(prefix="zkq-probe-", dir=cgroup_mounts()[0] + own[0])
    except (IndexError, OSError):
        return False
    has_control = control in os.listdir(group) and control not in os.environ.get("ZKQ_TEST_HIDDEN_FILES", "")
    os.rmdir(group)
    return has_control


def require_pausing():
    """Skips the test unless a worker that this process starts can pause its tasks."""
    if not can_create_cgroup("cgroup.freeze"):
        raise unittest.SkipTest("needs permission to create cgroups (version 2), and cgroup.freeze")


def require_other_users(uid):
    """Skips the test unless this process can run a program under the given user id."""
    if not succeeds("setpriv", "--reuid=%d" % uid, "--regid=%d" % uid, "--clear-groups", "true"):
        raise unittest.SkipTest("needs permission to run programs as other users (root)")


def daily(hours_ago):
    """Returns the options for a daily schedule that does not fall due during a test."""
    now = datetime.datetime.now(datetime.timezone.utc)
    return "--tz=UTC", "--at=" + (now - datetime.timedelta(hours=hours_ago)).strftime("%H:%M")
