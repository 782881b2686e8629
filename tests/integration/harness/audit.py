# SPDX-License-Identifier: Apache-2.0
"""Runs the checker of transaction logs, and evaluates its report. tests/audit/README lists the rules."""
import json
import os
import subprocess


def run(build, root, directories, options=(), environment=None):
    """Returns the checker's JSON report on the logs of all servers. root includes the chroot."""
    done = subprocess.run(
        [os.path.join(build, "tests/audit/audit"), "--root=" + root, *options, *directories],
        capture_output=True,
        text=True,
        timeout=120,
        env=environment,
        check=False,
    )
    if done.returncode not in (0, 1, 75):
        raise AssertionError("audit: exit %d: %s" % (done.returncode, done.stderr))
    return json.loads(done.stdout)


def violations(report, test_sessions=()):
    """Returns a message for each violation in a report.

    The checker cannot distinguish a program of zkq that owns no znode from an operator, and permits manual changes.
    Here they are violations, unless they come from test_sessions, the sessions of the test's own ZooKeeper clients.
    """
    exempt = {"0x%x" % (session & 2**64 - 1) for session in test_sessions}
    found = []
    for server in report["servers"]:
        found += [
            "%s: %s at %s (session %s)" % (one["rule"], one["text"], one["zxid"], one["session"])
            for one in server["findings"]
            if one["session"] not in exempt
        ]
        found += [
            "manual change by %s %s: %s" % (one["role"], one["name"], one["by_hand_sample"])
            for one in server["sessions"]
            if one["by_hand"] and one["id"] not in exempt
        ]
        counted = sum(server["totals"][blame] for blame in ("faults", "server_faults", "notes"))
        if 0 < len(server["findings"]) < counted:
            found.append("only %d of %d findings are listed" % (len(server["findings"]), counted))
    if report["verdict"] in ("unknown", "server"):
        reasons = [server[key] for server in report["servers"] for key in ("why_unknown", "damage") if server[key]]
        found.append("the verdict is %s: %s" % (report["verdict"], "; ".join(reasons)))
    return found


def totals(report):
    """Returns the counters of the most complete log."""
    return max((server["totals"] for server in report["servers"]), key=lambda counters: counters["ours"])
