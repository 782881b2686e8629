# SPDX-License-Identifier: Apache-2.0
"""Shell completion of the names in a cluster. tests/cli/completion tests everything that needs no server."""
import os
import re
import unittest

from harness import stories
from harness.stories import Cluster

import shells  # in tests/cli


class Completion(unittest.TestCase):
    def start(self):
        self.cluster = self.enterContext(Cluster())
        self.cluster.dispatcher("d1")
        self.cluster.worker("w1")
        self.cluster.ready(1)
        self.environment = dict(self.cluster.environment, ZKQ_COMPLETE_TIMEOUT="2m")
        self.zkq("queue", "create", "render")  # no worker serves it

    def zkq(self, *arguments):
        done = self.cluster.zkq(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def offered(self, line, following=0, **variables):
        return set(shells.candidates(dict(self.environment, **variables), *line.split(" "), following=following)[1])

    @stories.short
    def test_names(self):
        self.start()
        (done,) = self.cluster.submit("--wait", "-n", "backup", "true")
        (held,) = self.cluster.submit("--hold", "-n", "a[1]", "true")
        (waiting,) = self.cluster.submit("-Q", "render", "-n", "frame", "true")
        self.zkq("cron", "set", "nightly", "--at=@yearly", "true")
        self.zkq("cron", "set", "weekly", "-Q", "render", "--at=@yearly", "true")
        self.zkq("limit", "set", "db", "1")
        queues, schedules, token = {"default", "render"}, {"nightly", "weekly"}, waiting.split(".")[2]
        for line, wanted in {
            "zkq queue pause ": queues,
            "zkq submit -Q r": {"render"},
            "zkq-worker --queues=default,r": {"render"},
            "zkq worker drain w1 ": {"w1"},
            "zkq migrate --to=": {"w1"},
            "zkq run --not-on ": {"w1"},
            "zkq cron set ": schedules,
            "zkq cron show -Q render ": {"weekly"},
            "zkq cron run n": {"nightly"},
            "zkq limit remove ": {"db"},
            "zkq submit --limit ": {"db:"},
            "zkq submit --mutex=": {"db"},
            "zkq logs ": {"last", "backup", "a[1]", "frame"},
            "zkq show -Q render ": {"last", "frame"},
            "zkq logs d": {done, held},
            "zkq cancel d": {held},
            "zkq logs b": {"backup"},
            "zkq cancel ": {"last", "a[1]", "frame"},
            "zkq release ": {"last", "a[1]"},
            "zkq retry ": {"last"},
            "zkq submit -Q render --after last,def": {done, held},
            "zkq show " + token[:6]: {token},
            "zkq status --name ": {"backup", "a\\[1]", "frame"},
            "zkq logs --name=b": {"backup"},
            "zkq cancel --name=b": set(),
        }.items():
            self.assertEqual(self.offered(line), wanted, line)
        self.assertIn(held, self.zkq("status", "--name", "a\\[1]"))

        # Every command completes these options, whichever table they come from.
        for name in re.findall(r"(?m)^  ([a-z]+(?: [a-z-]+)?)  ", self.zkq("--help-all")):
            options = self.offered("zkq %s --" % name)
            for option, wanted in {"--queue=": queues, "--worker=": {"w1"}, "--schedule=": schedules}.items():
                if option in options:
                    self.assertEqual(self.offered("zkq %s %s" % (name, option)), wanted, (name, option))

        # Options before and after the cursor select the cluster.
        hosts, config = self.environment["ZKQ_ZK"], self.cluster.folder + "/other.conf"
        with open(config, "w", encoding="utf-8") as file:
            file.write("[zookeeper]\nzk = %s\n" % hosts)
        self.assertEqual(self.offered("zkq queue show -z %s " % hosts, ZKQ_ZK="127.0.0.1:1"), queues)
        self.assertEqual(self.offered("zkq queue show r --config=" + config, following=1, ZKQ_ZK=""), {"render"})
        self.assertEqual(self.offered("zkq queue show --root=/other "), set())

        self.cluster.submit_many(
            [{"argv": ["true"], "name": "n%02d%s" % pair} for pair in enumerate(shells.AWKWARD)]
            + [{"argv": ["true"], "name": "n\u202e"}],
            "-Q",
            "render",
        )
        self.assertEqual(len(self.offered("zkq status --name n")), len(shells.AWKWARD))
        with shells.Shell("bash", self.environment, self.cluster.folder) as shell:
            self.assertEqual(shell.complete("zkq cron show --zk=%s ni\t" % hosts)[-1], "nightly")
            for number, name in enumerate(shells.AWKWARD):
                self.assertEqual(shell.complete("zkq logs --name n%02d\t" % number)[-1], "n%02d%s" % (number, name))
        self.assertFalse(os.path.exists(self.cluster.folder + "/hacked"))

    def test_queues_take_turns(self):
        """Each long queue has more tasks than are offered, all of them in its open segment."""
        self.start()
        for queue, count in ("first", 250), ("middle", 2), ("third", 250):
            self.zkq("queue", "create", queue)
            self.cluster.submit_many(
                [{"noop": True, "name": "%s-%d" % (queue, number)} for number in range(count)], "-Q", queue
            )
        newest = {"%s-%d" % (queue, number) for queue in ("first", "third") for number in range(151, 250)}
        self.assertEqual(self.offered("zkq logs --name "), newest | {"middle-0", "middle-1"})

    def test_many_tasks(self):
        self.start()
        tasks = [{"noop": True, "name": "task-%d" % number} for number in range(2500)]
        ended = self.cluster.submit_many(tasks)
        waiting = self.cluster.submit_many([{"noop": True, "name": "needle"}] + tasks, "-Q", "render")
        self.zkq("queue", "create", "small")
        self.cluster.submit("-Q", "small", "-n", "newest", "true")
        self.cluster.wait_ended(len(ended), 120)
        for line in ("zkq logs ", "zkq logs --name ", "zkq logs --name=task"):
            self.assertIn(len(self.offered(line)), (200, 201), line)
        self.assertIn("newest", self.offered("zkq logs "), "a long queue must not hide the others")
        self.assertIn("ren", self.offered("zkq logs ren"), "the shell must not extend the prefix of an incomplete list")
        self.assertEqual(self.offered("zkq logs --name nee"), {"needle"})
        for task in ended[0], ended[-1], waiting[0], waiting[-1]:
            prefix = task[: task.rindex(".") + 2]
            wanted = {other for other in ended + waiting if other.startswith(prefix)}
            found = self.offered("zkq logs " + prefix) - {prefix}
            self.assertLessEqual(found, wanted)
            self.assertEqual(len(found), min(len(wanted), 200))
            self.assertIn(task, self.offered("zkq logs " + task))
