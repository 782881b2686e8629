# SPDX-License-Identifier: Apache-2.0
"""Stored jobs and parameters beside earlier releases, including sentence 10 of the contract in zkq-runbooks(7)."""
import unittest

from schedules.storedjobs import REFUND, WORK, TeamCommands
from versions import mixed
from versions.mixed import NEW, V1_0, V1_1
from versions.test_skip_on import replace_leader

REPORT = {"at": "@yearly", "parameters": {"ORDER": {"default": "all"}, "MODE": {"default": "x"}}, "shell": WORK}
RESTART = {"all-workers": "true", "parameters": {"ORDER": None}, "shell": WORK}


class Team(TeamCommands, mixed.Client):
    pass


class StoredJobs(unittest.TestCase):
    def test_old_clients(self):
        with mixed.Cluster(NEW) as cluster:
            cluster.start_all()
            team = Team(cluster, "team", NEW, by_url=False)
            team.apply(refund=REFUND, report=REPORT, restart=RESTART)
            for order, version in enumerate((V1_0, V1_1)):
                old = mixed.Client(cluster, "old%d" % order, version, by_url=False)
                for name in "refund", "restart":
                    before = team.schedule(name)["schedule"]
                    for arguments in ["run", "-eORDER=1"], ["set", "--at=02:00"], ["set", "--at=02:00", "true"]:
                        refused = old.zkq("cron", arguments[0], name, *arguments[1:], code=65)
                        self.assertIn("newer version", refused.stderr)
                    self.assertEqual(team.schedule(name)["schedule"], before)
                self.assertIn("newer version", old.zkq("cron", "list").stdout)
                old.zkq("cron", "export", code=65)

                # The defaults and the rules of a schedule with times survive a change.
                old.zkq("cron", "set", "report", "--time-limit=%dh" % (order + 1))
                old.zkq("cron", "run", "--wait", "report")
                self.assertEqual(team.ledger()[-1], "all x")
                team.start("report", code=65, OTHER=1)

                team.start("refund", "--wait", ORDER=order)
                self.assertIn("refund ORDER=%d" % order, old.zkq("status", "--all", "-o", "name").stdout)
                remote = mixed.Client(cluster, "remote%d" % order, version, by_url=True)
                refused = remote.zkq("cron", "run", "refund", code=None)
                self.assertTrue(refused.returncode and "ORDER is required" in refused.stderr, refused)
                remote.zkq("cron", "run", "--wait", "refund", "-eORDER=9")
                self.assertNotEqual(remote.zkq("cron", "run", "restart", "-eORDER=9", code=None).returncode, 0)

    def test_retry_of_an_old_client_does_not_run(self):
        with mixed.Cluster(NEW) as cluster:
            cluster.start_all()
            team = Team(cluster, "team", NEW, by_url=False)
            team.apply(refund=REFUND, restart=RESTART)
            for order, version in enumerate((V1_0, V1_1)):
                old = mixed.Client(cluster, "old%d" % order, version, by_url=False)
                for name, *options in ["refund"], ["restart", "--all-workers"]:
                    failed = team.fail_run(name, *options, ORDER=order)
                    team.start(name, "--wait", *options, ORDER=order)
                    before = team.ledger()
                    retry = old.zkq("retry", failed).stdout.strip()
                    self.assertNotEqual(team.zkq("wait", retry, code=None).returncode, 0)
                    self.assertIn("zkq 1.2 or later", team.task(retry)["reason"])
                    self.assertIn("has succeeded", team.refusal("retry", retry, code=1))
                    self.assertEqual(team.ledger(), before)

                # If the work remains to be done, a new client can still do it.
                retry = old.zkq("retry", team.fail_run("refund", ORDER=10 + order)).stdout.strip()
                team.await_state(retry, "skipped")
                team.zkq("retry", "--wait", retry)
                self.assertEqual(team.open_failures("refund"), [])

    def test_old_web_stores_nothing_partly(self):
        for version in V1_0, V1_1:
            with mixed.Cluster(NEW) as cluster:
                cluster.dispatcher("d1")
                cluster.worker("w1")
                cluster.ready(1)
                cluster.version = version
                cluster.start_web()
                team = Team(cluster, "team", NEW, by_url=True)
                for jobs in {"refund": REFUND}, {"report": REPORT}, {"plain": {"command": "true"}}:
                    self.assertNotEqual(team.apply(code=None, **jobs).returncode, 0)
                self.assertEqual(team.zkq("cron", "list").stdout, "")

    def test_old_dispatchers(self):
        for version in V1_0, V1_1:
            with mixed.Cluster(NEW) as cluster:
                leader = cluster.dispatcher("d1")
                cluster.version = version
                cluster.worker("w1", 4)
                cluster.ready(1)
                team = Team(cluster, "team", NEW, by_url=False)
                team.apply(refund=REFUND, restart=RESTART)
                team.start("restart", "--wait", "--all-workers", ORDER=1)  # the workers need no upgrade
                failed = team.fail_run("refund", ORDER=2)

                leader = replace_leader(cluster, leader, version, "old")
                message = "old has %s; upgrade it" % version
                self.assertIn(message, team.apply(code=65, other={"command": "true"}).stderr)
                self.assertIn(message, team.refusal("cron", "run", "refund", "-eORDER=3"))
                self.assertIn(message, team.refusal("retry", failed, code=1))
                team.zkq("cron", "remove", "restart")
                team.apply(report={**REPORT, "at": "@every 1s"})
                cluster.wait(lambda: "all x" in team.ledger(), mixed.DEADLINE_S, "a regular run with the defaults")
                team.zkq("cron", "remove", "report")

                replace_leader(cluster, leader, NEW, "new")
                team.zkq("retry", "--wait", failed)
                self.assertIn("2 preview", team.ledger())
