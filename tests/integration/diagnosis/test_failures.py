# SPDX-License-Identifier: Apache-2.0
"""Error lines and their selectors, failure.list, cluster.history and numbered output, with real programs."""
import json
import sys
import unittest

from harness.libclient import Client
from harness.stories import Cluster

RAISE = "import sys; print('loading'); raise LookupError('table orders_%s is missing' % sys.argv[1])"
FLAKY = '[ "$ZKQ_ATTEMPT" = 2 ] || { echo "connection to 10.0.0.7:$$ reset by peer" >&2; echo bye; exit 75; }'


def lines_of(reply):
    """Applies the items as a viewer does: a line replaces an earlier one with its number."""
    lines = {line["number"]: line for item in reply["items"] for line in item["lines"]}
    return [(number, line["stream"], line["text"]) for number, line in sorted(lines.items())]


class Failures(unittest.TestCase):
    maxDiff = None

    def test_failures_and_output(self):
        self.called, self.problems = set(), []
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            worker = cluster.worker("w1", 4)
            cluster.ready(1)
            with Client(self, cluster, cluster.root) as call:
                self.check_groups(cluster, call)
                self.check_lines(cluster, call, worker)
        self.assertEqual(self.problems, [])

    def check_groups(self, cluster, call):
        def run(*words):
            done = cluster.zkq(*words)
            self.assertEqual(done.returncode, 0, done.stderr)
            return done.stdout

        run("cron", "set", "import", "--at=0 0 1 1 *", "--array=1-3", "--", sys.executable, "-c", RAISE, "{}")
        job = run("cron", "run", "import").strip()
        single = run("submit", "--name=single", "--", sys.executable, "-c", RAISE, "77").strip()
        flaky = run("submit", "--name=flaky", "--retries=1", "--retry-delay=10ms", "--", "sh", "-c", FLAKY).strip()
        slow = run("submit", "--time-limit=100ms", "--retries=1", "--retry-delay=10ms", "--", "sleep", "60").strip()
        cluster.zkq("wait", job, single, flaky, slow)
        self.assertEqual(cluster.result(single)["error_line"], "LookupError: table orders_77 is missing")

        reply = call("failure.list")
        self.assertEqual(
            [(group["title"], group["count"], group["schedules"]) for group in reply["groups"]],
            [("LookupError: table orders_… is missing", 4, ["import"]), ("time limit exceeded", 1, [])],
        )
        self.assertEqual([(group["names"], group["done"]) for group in reply["retried"]], [(["flaky"], 1)])
        self.assertRegex(run("show", flaky), r"connection to 10\.0\.0\.7:\d+ reset by peer")
        group = reply["groups"][0]
        self.assertIn("is missing  (--error %s)" % group["error_hash"], run("show", single))
        history = call("cluster.history")
        self.assertEqual((history["done"], history["failed"], "partial" in history), (1, 5, False))

        for options, count in (
            (["--error", group["error_hash"][:4]], 4),
            (["--schedule=import"], 1),
            (["--schedule=import", "--members"], 3),
            (["--schedule=other"], 0),
        ):
            self.assertEqual(len(json.loads(run("status", "--json", *options))["items"]), count, options)
        self.assertIn("hexadecimal", cluster.zkq("retry", "--error=7").stderr)

        # A failure counts while its retry waits, but is retried only once: first the job, then the rest of the group.
        run("queue", "pause", "default")
        self.assertEqual(len(run("retry", "--failed", "--schedule=import").split()), 1)
        self.assertEqual(call("failure.list")["tasks"], 5)
        self.assertEqual(group["command"][:4], ["zkq", "retry", "--error", group["error_hash"]])
        self.assertEqual(len(run(*call("failure.list")["groups"][0]["command"][1:]).split()), 1)
        run("dismiss", slow, job, single)
        self.assertEqual(call("failure.list")["groups"], [])
        run("cancel", "--queue=default")
        run("queue", "resume", "default")

        # The proposed retry includes the skipped members.
        stopped = run("submit", "--array=1-3", "--max-running=1", "--max-fails=0", "--", "false").strip()
        cluster.zkq("wait", stopped)
        (group,) = call("failure.list")["groups"]
        self.assertEqual(run(*group["command"][1:], "--dry-run"), stopped + "  would run false (3)\n")

        # A time range also limits the proposed retry.
        cluster.zkq("run", "--", "false")
        (both,) = call("failure.list")["groups"]
        (earlier,) = call("failure.list", since="2000-01-01T00:00:00Z", until=both["last"]["ended"])["groups"]
        self.assertEqual((earlier["count"], sum(earlier["histogram"])), (1, 1))
        self.assertEqual(run(*earlier["command"][1:], "--dry-run"), stopped + "  would run false (3)\n")

    def check_lines(self, cluster, call, worker):
        # The kernel reports the order of writes but not their sizes, so the order is exact only with one line in each.
        script = r"""echo 1; echo 2; echo 3; echo warning >&2; printf '10%%\r99%%\r\n'
                     i=5; while [ $((i += 1)) -le 300 ]; do echo $i; done; printf end"""
        task = cluster.zkq("submit", "--", "sh", "-c", script).stdout.strip()
        followed = lines_of(call("task.output", id=task, numbered=True, follow=True))
        self.assertEqual(
            followed[2:6], [(3, "stdout", "3"), (4, "stderr", "warning"), (5, "stdout", "99%"), (6, "stdout", "6")]
        )
        self.assertEqual(followed[-2:], [(300, "stdout", "300"), (301, "stdout", "end")])
        last = call("task.output", id=task, numbered=True, lines=2)
        self.assertEqual(lines_of(last), followed[-2:])
        self.assertEqual({"time", "partial"} - set(last["items"][-1]["lines"][-1]), set())
        self.assertEqual(lines_of(call("task.output", id=task, numbered=True, first_line=4, lines=3)), followed[3:6])
        for search, expected in (
            ({"find": "WARN"}, [4]),
            ({"find_stream": "stderr"}, [4]),
            ({"find": "10%"}, []),
            ({"find": "00", "lines": 2}, [100, 200]),
            ({"find": "n", "find_stream": "stdout"}, [301]),
        ):
            found = lines_of(call("task.output", id=task, numbered=True, first_line=1, **search))
            self.assertEqual(found, [followed[number - 1] for number in expected], search)
        skipped = call("task.output", id=task, stream="stderr", **{"from": 4})
        self.assertEqual([item["data"] for item in skipped["items"]], ["ing\n"])
        worker.terminate()
        stored = call("task.output", id=task, numbered=True, lines=2)
        self.assertEqual((stored["source"], [text for _, _, text in lines_of(stored)]), ("tail", ["300", "end"]))
