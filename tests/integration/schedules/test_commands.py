# SPDX-License-Identifier: Apache-2.0
"""Tests the zkq cron commands on a real ensemble, with and without a dispatcher."""
import json
import unittest

from harness import stories
from harness.stories import Cluster


class Cron(unittest.TestCase):
    def test_overlapping_runs_need_their_own_output_files(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)

            def assert_refused(*arguments):
                done = cluster.zkq("cron", "set", "report", "--overlap=allow", *arguments)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn("several runs would write /o/", done.stderr)

            for options in ["--stdout=/o/out"], ["--stderr=/o/{name}"], ["--array=1-2", "--stdout=/o/{}"]:
                assert_refused("--replace", "--at=@yearly", *options, "true")
                self.assertEqual(
                    cluster.zkq("cron", "set", "report", "--replace", "--at=@yearly", *options, "true").returncode, 0
                )
                assert_refused()
            for options in ["--stdout=/o/{id}", "--stderr=/dev/null"], ["--array=1-2", "--stdout=/o/%A-%a"]:
                done = cluster.zkq(
                    "cron", "set", "report", "--replace", "--at=@yearly", "--overlap=allow", *options, "true"
                )
                self.assertEqual(done.returncode, 0, done.stderr)

    @stories.sanitized
    @stories.short
    def test_schedule_lifecycle(self):
        """A schedule is created without a dispatcher, changed, paused, run manually and imported. It is removed once
        there is a leader."""
        with Cluster(session_s=stories.SESSION_S) as cluster:

            def zkq(*words, code=0, **more):
                done = cluster.zkq("cron", *words, **more)
                self.assertEqual(done.returncode, code, done.stderr)
                return done

            first = cluster.dispatcher("d1")
            cluster.worker("w1", 1)
            cluster.ready(1)
            first.kill()
            nightly = ["set", "nightly", "--at=30 2 * * *", "--tz=Europe/Berlin", "--", "echo", "hello"]
            cluster.wait(
                lambda: "no dispatcher is the leader" in zkq(*nightly).stderr, 20, "the dispatcher's session is over"
            )
            self.assertIn("nightly: unchanged; next in Europe/Berlin: ", zkq(*nightly).stderr)
            self.assertIn("nightly: changed: times; ", zkq("set", "nightly", "--at=31 2 * * *", *nightly[3:]).stderr)
            zkq("set", "yearly", "--at=@yearly", "--tz=UTC", "-n", "x", "--", "true")
            zkq("pause", "yearly", "--reason=budget")
            listed = json.loads(zkq("list", "--json").stdout)["items"]
            self.assertEqual([(one["name"], one["paused"]) for one in listed], [("nightly", False), ("yearly", True)])
            self.assertIn("there is no leader", zkq("remove", "yearly").stderr)
            cluster.dispatcher("d2")
            cluster.wait(lambda: "yearly" not in zkq("list").stdout, 30, "the new leader has removed the schedule")
            self.assertIn("    command: [echo, hello]\n", zkq("show", "nightly").stdout)
            task = zkq("run", "--wait", "nightly").stdout.strip()
            self.assertEqual(cluster.result(task)["state"], "done")
            self.assertEqual(cluster.zkq("logs", "nightly").stdout, "hello\n")
            self.assertEqual(
                len(json.loads(zkq("show", "nightly", "--count=5", "--json").stdout)["items"][0]["upcoming"]), 5
            )
            zkq("set", "broken", "--at=@yearly", "--retries=1", "--retry-delay=10ms", "--shell=echo no disk; exit 3")
            failed = zkq("run", "--wait", "broken", code=3).stdout.strip()
            self.assertEqual(cluster.zkq("logs", "--failed", "nightly").returncode, 1)
            advice = zkq("show", "broken").stdout.partition("See also")[2]
            self.assertIn(failed, cluster.zkq(*advice.split("'")[1].split()[1:]).stdout)
            # The name stands for the latest run that has the wanted output.
            zkq("set", "broken", "--shell=echo fixed")
            zkq("run", "--wait", "broken")
            zkq("set", "broken", "--where=nowhere")
            waiting = zkq("run", "broken").stdout.strip()
            self.assertEqual(
                [cluster.zkq("logs", *words, "broken").stdout for words in ([], ["--failed"])], ["fixed\n", "no disk\n"]
            )
            cluster.zkq("cancel", waiting)
            zkq("remove", "broken")
            self.assertEqual(cluster.zkq("queue", "create", "other").returncode, 0)
            self.assertIn(
                "a worker must serve the queue", zkq("set", "o", "-Q", "other", "--at=@yearly", "true").stderr
            )
            done = cluster.zkq("queue", "remove", "other")
            self.assertEqual(done.returncode, 1)
            self.assertIn("0 results, 1 schedule;", done.stderr)
            zkq("remove", "o")
            self.assertEqual(cluster.zkq("queue", "remove", "other").returncode, 0)

            def apply(crontab):
                return zkq("apply", "-", text=zkq("import", text=crontab).stdout).stdout

            crontab = "@yearly true\nPATH=/bin\n@yearly true 'é'%input\n"
            self.assertRegex(apply(crontab), "(?s)^true: new.*true-2: new")
            self.assertEqual(apply(crontab), "")
            self.assertEqual(
                apply(crontab.replace("'é'", "b")),
                "true-2: changed\n  - command: [/bin/sh, -c, true 'é']\n  + command: [/bin/sh, -c, true b]\n",
            )
            # A task that waits for background processes keeps their output and the shell's exit code.
            apply("# background\n@yearly ( (while kill -0 $$; do sleep .05; done; echo late) 2>&- & ); exit 3\n")
            self.assertTrue(zkq("run", "-f", "background", code=3).stdout.endswith("late\n"))
            for name in ("nightly", "true", "true-2", "background"):
                self.assertIn(name + ": removed", zkq("remove", name).stderr)
            self.assertEqual(zkq("list").stdout, "")
