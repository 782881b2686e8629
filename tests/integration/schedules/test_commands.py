# SPDX-License-Identifier: Apache-2.0
"""Tests the zkq cron commands on a real ensemble, with and without a dispatcher."""
import json
import os
import re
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

    def test_advice_removes_a_restriction(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            options = ["--at=@yearly", "--retries=2", "--where=ssd", "--not-on=w2"]
            self.assertIn("omit it", cluster.zkq("cron", "set", "a", "--at=@yearly", "--where=", "true").stderr)
            self.assertEqual(cluster.zkq("cron", "set", "a", *options, "true").returncode, 0)
            for option in "where", "not-on":
                done = cluster.zkq("cron", "set", "a", "--%s=" % option)
                self.assertEqual(done.returncode, 64)
                self.assertRegex(done.stderr, "an empty --%s does not remove .*'zkq cron export'" % option)
                lines = cluster.zkq("cron", "export").stdout.splitlines(True)
                kept = "".join(line for line in lines if option + ":" not in line)
                self.assertEqual(cluster.zkq("cron", "apply", "-", text=kept).returncode, 0)
                self.assertNotIn(option, cluster.zkq("cron", "export").stdout)
            self.assertIn("retries: 2", cluster.zkq("cron", "export").stdout)

    @stories.sanitized
    def test_maintenance_window(self):
        """pause --all and resume --all change only the schedules of their own window."""
        with Cluster() as cluster:

            def zkq(*words, code=0):
                done = cluster.zkq("cron", *words)
                self.assertEqual(done.returncode, code, done.stderr)
                return done

            def outcomes(*words, code=0):
                items = json.loads(zkq(*words, "--json", code=code).stdout)["items"]
                return {"%(queue)s/%(name)s" % item: item["outcome"] for item in items}

            def paused():
                items = json.loads(zkq("list", "--json").stdout)["items"]
                return {"%(queue)s/%(name)s" % item: item.get("paused_reason") for item in items if item["paused"]}

            leader = cluster.dispatcher("d1")
            cluster.ready(0)
            window = ["--all", "--reason=the upgrade"]
            self.assertIn("0 schedules paused", zkq("pause", *window).stderr)
            cluster.zkq("queue", "create", "other")
            for queue, name in ("default", "a"), ("other", "a"), ("default", "broken"), ("default", "silent"):
                zkq("set", name, "-Q", queue, "--at=@yearly", "true")
            zkq("set", "stored", "--at=never", "true")
            zkq("pause", "broken", "--reason=bug")
            zkq("pause", "silent")
            earlier = paused()
            others = dict.fromkeys(earlier, "other_reason")

            self.assertEqual(outcomes("pause", *window, "-Qother"), {"other/a": "paused"})
            self.assertEqual(outcomes("pause", *window), {"default/a": "paused", "other/a": "unchanged", **others})
            self.assertEqual(paused(), {"default/a": "the upgrade", "other/a": "the upgrade", **earlier})
            self.assertEqual(
                outcomes("resume", "--all", "--reason=typo", "-Qother", code=1), {"other/a": "other_reason"}
            )
            self.assertEqual(
                zkq("resume", *window).stderr.splitlines(),
                [
                    "zkq cron: broken in queue default: stays paused for another reason: bug",
                    "zkq cron: silent in queue default: stays paused for another reason: none was given",
                    "zkq cron: 2 schedules resumed; runs that were due during the pause are skipped",
                ],
            )
            self.assertEqual(paused(), earlier)
            self.assertIn("no schedule is paused with the reason", zkq("resume", *window, code=1).stderr)

            # An error that every schedule would have is reported once.
            done = zkq("pause", "--all", "-q", "--reason=" + "x" * 257, code=64)
            self.assertEqual(len(done.stderr.splitlines()), 2, done.stderr)
            self.assertIn("correct the command", done.stderr)
            for words in ["--all"], ["--all", "--reason="], [*window, "a"], [], ["a", "b"]:
                zkq("pause", *words, code=64)
            zkq("resume", "broken", "--reason=bug", code=64)
            self.assertEqual(paused(), earlier)

            leader.terminate()
            self.assertEqual(zkq("pause", "-q", *window).stderr, "")
            self.assertIn("2 schedules resumed; there is no leader", zkq("resume", *window).stderr)

    @stories.direct
    def test_maintenance_window_with_few_rights(self):
        """The schedules that the keys may change are paused, and the others are reported."""
        with Cluster() as cluster:
            cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/zkq.conf"
            open(cluster.environment["ZKQ_CONFIG"], "w", encoding="utf-8").close()
            self.assertEqual(cluster.zkq("admin", "init").returncode, 0)
            cluster.dispatcher("d1")
            cluster.wait(lambda: cluster.zkq("queue", "show", "default").returncode == 0, 30, "the default queue")
            self.assertEqual(cluster.zkq("queue", "create", "team").returncode, 0)
            self.assertEqual(cluster.zkq("admin", "key", "team", "--new").returncode, 0)
            for queue in "default", "team":
                self.assertEqual(cluster.zkq("cron", "set", "a", "-Q", queue, "--at=@yearly", "true").returncode, 0)
            with open(cluster.folder + "/two", "w", encoding="utf-8") as two:
                for key in "read", "team":
                    with open(cluster.folder + "/keys/" + key, encoding="utf-8") as file:
                        two.write(file.read())
            os.chmod(two.name, 0o600)
            done = cluster.zkq("cron", "pause", "--all", "--reason=r", "--json", "--auth-file=" + two.name)
            self.assertEqual(done.returncode, 77, done.stderr)
            self.assertIn("not all schedules were paused", done.stderr)
            self.assertEqual(
                [(item["queue"], item["outcome"], "error" in item) for item in json.loads(done.stdout)["items"]],
                [("default", "failed", True), ("team", "paused", False)],
            )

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
            second = cluster.dispatcher("d2")
            cluster.wait(lambda: "yearly" not in zkq("list").stdout, 30, "the new leader has removed the schedule")
            earlier = r"schedule yearly created by .+ \d+ s before this leader"
            cluster.wait(lambda: re.search(earlier, second.log()), 30, "it has logged the earlier changes as such")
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
