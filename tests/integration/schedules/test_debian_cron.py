# SPDX-License-Identifier: Apache-2.0
"""Runs one crontab under Debian's cron and, after zkq cron import, under zkq, and compares what the jobs did."""
import datetime
import json
import os
import subprocess
import unittest

from harness import conditions, stories
from harness.stories import Cluster

CRON = "/usr/sbin/cron"

# The machine's own crontabs and cron's pid file are hidden in a private mount namespace. cron exits when the test does.
PRIVATE_CRON = (
    """set -e
mount --make-rprivate /
for directory in /run /var/spool/cron /etc/cron.d; do mount -t tmpfs none $directory; done
mount --bind /dev/null /etc/crontab
mkdir /var/spool/cron/crontabs
crontab -
exec setpriv --pdeathsig KILL %s -f -L 0
"""
    % CRON
)

VARIABLES = """PLAIN = a b # c
QUOTED=" x "
LITERAL=$HOME/~
EMPTY=""
LOGNAME=ignored
MAILTO=nobody@localhost
"""

# Each job writes the file that is named after it into its working directory, which is HOME.
JOBS = {
    "backslash": r"echo x.y | sed 's/\\./_/' >backslash",
    "escapes": r"printf '\%s\n' 'a\b' 'c\\d' 'e\\\\f' 'g\\\%h' >escapes",
    "split": r"cat >split; : \\%input",
    "input": r"cat >input%a\\b\%c\\%d\x%%e",
    "variables": r'echo "[$PLAIN][$QUOTED][$LITERAL][${EMPTY-unset}][$MAILTO][$SHELL][${LOGNAME#ignored}]" '
    r'| sed "s/\[[a-z_-][a-z_-]*\]$/[user]/" >variables',
    "comment": "echo a >comment # b",
    # These outlast the grace that a worker gives to orphaned processes.
    "final": "nohup sh -c 'sleep 12; echo ran >final' >/dev/null 2>&1 &",
    "subshell": "( (sleep 12; echo ran >subshell) & ); true",
    "redirection": "sh -c 'sleep 12; echo ran >redirection' &>/dev/null",
    "nested": "bash -c '(sleep 12; echo ran >nested) & disown'",
}


def time_cases(today):
    """Returns expressions that match every minute of today, or none."""
    weekday, other_weekday, other_day = today.isoweekday(), today.isoweekday() % 7 + 1, today.day % 28 + 1
    return [
        "* * %s * %s" % days
        for days in (
            (today.day, other_weekday),
            (other_day, weekday),
            (other_day, other_weekday),
            ("*/1", other_weekday),
            (today.day, "*/7"),
            ("*/2", weekday),
            ("*/40", "*"),
            ("%d-31/40" % today.day, "*"),
            ("*", weekday % 7),
            ("*", today.strftime("%a").upper()),
        )
    ]


def read_files(directory):
    found = {}
    for name in os.listdir(directory):
        with open(os.path.join(directory, name), encoding="utf-8") as file:
            found[name] = file.read()
    return found


class DebianCron(unittest.TestCase):
    @stories.slow
    def test_same_effects(self):
        if os.geteuid() != 0 or not os.path.exists(CRON):
            self.skipTest("needs root and Debian's package cron")
        conditions.require_mounts()
        # Use a zone in which it is about noon, so that the date does not change during the test.
        now = datetime.datetime.now(datetime.timezone.utc)
        zone = "Etc/GMT%+d" % (now.hour - 12)
        times = time_cases(now)
        with Cluster() as cluster:

            def crontab(name):
                home = os.path.join(cluster.folder, name)
                os.mkdir(home)
                os.chmod(home, 0o777)
                return home, "HOME=%s\n%s%s%s" % (
                    home,
                    VARIABLES,
                    "".join("* * * * * %s\n" % job for job in JOBS.values()),
                    "".join("%s echo ran >times%d\n" % (text, index) for index, text in enumerate(times)),
                )

            def all_jobs_wrote(home):
                return all(map(read_files(home).get, JOBS))

            os.chmod(cluster.folder, 0o755)
            cluster.dispatcher("d1")
            cluster.worker("w1", len(JOBS) + len(times))
            cluster.ready(1)
            cron_home, text = crontab("cron")
            with subprocess.Popen(
                ["unshare", "-m", "sh", "-c", PRIVATE_CRON],
                stdin=subprocess.PIPE,
                text=True,
                env={"PATH": "/usr/sbin:/usr/bin:/bin", "TZ": zone},
            ) as cron:
                try:
                    cron.stdin.write(text)
                    cron.stdin.close()
                    zkq_home, text = crontab("zkq")
                    done = cluster.zkq("cron", "import", "--tz=" + zone, text=text)
                    self.assertEqual(done.returncode, 0, done.stderr)
                    done = cluster.zkq("cron", "apply", "--json", "-", text=done.stdout)
                    self.assertEqual(done.returncode, 0, done.stderr)
                    self.assertEqual(len(json.loads(done.stdout)["items"]), len(JOBS) + len(times))
                    cluster.wait(lambda: all_jobs_wrote(cron_home), 150, "cron has run all jobs")
                    cluster.wait(lambda: all_jobs_wrote(zkq_home), 150, "zkq has run all jobs")
                finally:
                    cron.terminate()
            # A job of the next minute may have truncated its file for a moment.
            try:
                cluster.wait(lambda: read_files(cron_home) == read_files(zkq_home), 70, "the files are equal")
            except TimeoutError:
                self.assertEqual(read_files(cron_home), read_files(zkq_home))
